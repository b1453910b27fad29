//! Files on disk: names, permissions, times, symbolic links, and files that other people changed.

use std::os::unix::fs::{PermissionsExt as _, symlink};

use elysiactl::sandbox::sample_definition;
use jiff::Timestamp;
use serde_json::Value;
use support::program::{Exit, World};
use support::sample;

fn document(world: &World, path: &std::path::Path) -> Value {
    serde_json::from_slice(&std::fs::read(world.path().join(path)).unwrap()).unwrap()
}

fn time(value: &Value) -> Timestamp {
    value.as_str().unwrap().parse().unwrap()
}

#[test]
#[ignore = "thorough"]
fn collections_with_names_as_long_as_the_server_allows_are_backed_up_and_restored() {
    let variants = ["", "--format jsonl", "--schema-only"];
    for (length, variants) in sample::table(3, [180, 181, 210, 230, 255], variants) {
        for flags in variants {
            let name = format!("N{}", "n".repeat(length - 1));
            let world = World::with_objects(0);
            world.store().create(&sample_definition(&name)).unwrap();
            world.store().fill(&name, 25, 4, 1);
            let words = format!("col backup {name} -o out {flags} --verify");
            let path = world.run(&words).succeeds().path();
            let restored = world.run(&format!("col restore {} --name Copy", path.display()));
            restored.succeeds();
            if flags != "--schema-only" {
                world.assert_equal(&name, "Copy");
            }
            assert_eq!(world.unfinished(), None);
            assert_eq!(world.hidden("out"), Vec::<String>::new());
            assert_eq!(world.archives("out").len(), 1);
        }
    }
}

#[test]
fn an_interrupted_backup_of_a_long_name_is_resumed() {
    let name = format!("N{}", "n".repeat(254));
    let world = World::with_objects(0);
    world.store().create(&sample_definition(&name)).unwrap();
    world.store().fill(&name, 230, 4, 1);
    let words = format!("col backup {name} -o out --batch-size 40 --workers 1");
    let pages = format!("/v1/objects?class={name}&limit=40");
    let moment = support::program::Moment::Before;
    world.run_killed(&words, 3, ("GET", &pages), moment);
    assert!(world.unfinished().is_some());
    world.run(&format!("{words} --resume")).succeeds();
    assert_eq!(world.hidden("out"), Vec::<String>::new());
}

#[test]
fn archives_of_the_same_second_are_numbered_and_have_true_times() {
    let world = World::with_objects(25);
    std::fs::create_dir(world.path().join("out")).unwrap();
    let now = Timestamp::now();
    // Takes every name that the backup could have, because the second in which it starts is unknown.
    for second in 0..300 {
        let time = now + jiff::SignedDuration::from_secs(second);
        let name = format!("Article_full_{}.json", time.strftime("%Y%m%d_%H%M%S"));
        std::fs::write(world.path().join("out").join(name), "").unwrap();
    }
    let mut names = Vec::new();
    for number in [2, 3] {
        let path = world.run("col backup Article -o out").succeeds().path();
        let metadata = document(&world, &path)["metadata"].clone();
        let started = time(&metadata["started"]);
        let finished = time(&metadata["finished"]);
        assert!(started <= finished, "{metadata}");
        assert!(finished <= Timestamp::now(), "{metadata}");
        assert_eq!(metadata["timestamp"], metadata["started"]);
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let began = started.strftime("%Y%m%d_%H%M%S").to_string();
        assert!(
            name.starts_with(&format!("Article_full_{began}_")),
            "{name}"
        );
        names.push((number, name));
    }
    // If both backups started in the same second, the second one has the next number.
    assert!(names[0].1.ends_with("_2.json"), "{names:?}");
    assert!(names[1].1.ends_with("_2.json") || names[1].1.ends_with("_3.json"));
    assert_ne!(names[0].1, names[1].1);
}

#[test]
fn an_archive_follows_the_highest_number_of_its_second_in_any_format() {
    let world = World::with_objects(5);
    std::fs::create_dir(world.path().join("out")).unwrap();
    let now = Timestamp::now();
    // Every second in which the backup could start has an archive of another format, and no lower numbers.
    for second in 0..300 {
        let time = now + jiff::SignedDuration::from_secs(second);
        let name = format!("Article_full_{}_3.json.gz", time.strftime("%Y%m%d_%H%M%S"));
        std::fs::write(world.path().join("out").join(name), "").unwrap();
    }
    let path = world.run("col backup Article -o out").succeeds().path();
    assert!(path.to_string_lossy().ends_with("_4.json"), "{path:?}");
}

#[test]
#[ignore = "thorough"]
fn the_header_has_the_batch_size_and_no_padding() {
    for (objects, flags, size) in [
        (25, "", 100),
        (1_500, "", 500),
        (25, "--schema-only", 100),
        (25, "--batch-size 40", 40),
        (0, "", 100),
    ] {
        let world = World::with_objects(objects);
        let words = format!("col backup Article -o out {flags}");
        let path = world.run(&words).succeeds().path();
        let metadata = document(&world, &path)["metadata"].clone();
        assert_eq!(metadata["batch_size"], size, "{objects} {flags}");
        for (name, value) in metadata.as_object().unwrap() {
            if let Some(text) = value.as_str() {
                assert_eq!(text, text.trim(), "{name}");
            }
        }
    }
}

#[test]
fn resealing_a_file_in_the_current_folder_leaves_no_other_file() {
    let world = World::with_objects(25);
    let path = world.run("col backup Article -o .").succeeds().path();
    let name = path.file_name().unwrap().to_str().unwrap();
    let text = std::fs::read_to_string(world.path().join(name)).unwrap();
    let edited = text.replacen("\"title\":\"", "\"title\":\"edited ", 1);
    assert_ne!(text, edited);
    std::fs::write(world.path().join(name), edited).unwrap();
    world
        .run(&format!("col verify {name}"))
        .exits(Exit::Difference);
    world.run(&format!("col verify --reseal {name}")).succeeds();
    world.run(&format!("col verify {name}")).succeeds();
    let left = world.hidden(".");
    assert!(
        left.iter().all(|name| !name.ends_with(".partial")),
        "{left:?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_destination_and_its_files_are_private_and_links_are_not_followed() {
    let world = World::with_objects(25);
    let victim = world.path().join("victim");
    std::fs::write(&victim, "victim").unwrap();
    std::fs::create_dir(world.path().join("planted")).unwrap();
    let now = Timestamp::now();
    for second in 0..300 {
        let time = now + jiff::SignedDuration::from_secs(second);
        let archive = format!(".Article_full_{}.json", time.strftime("%Y%m%d_%H%M%S"));
        for ending in ["partial.tmp", "report.json.tmp"] {
            let link = world.path().join(format!("planted/{archive}.{ending}"));
            symlink(&victim, link).unwrap();
        }
    }

    world.run("col backup Article -o planted").succeeds();
    assert_eq!(std::fs::read(&victim).unwrap(), b"victim");

    for flags in ["", "--format jsonl"] {
        let words = format!("col backup Article -o new/deep {flags}");
        world.run(&words).succeeds();
    }

    let mode = |path: &std::path::Path| {
        let about = std::fs::symlink_metadata(path).unwrap();
        (about.is_dir(), about.permissions().mode() & 0o777)
    };
    let mut open = vec![world.path().join("new")];
    let mut seen = 0;
    while let Some(path) = open.pop() {
        let (is_folder, mode) = mode(&path);
        assert_eq!(
            mode,
            if is_folder { 0o700 } else { 0o600 },
            "{}",
            path.display()
        );
        seen += 1;
        if is_folder {
            open.extend(
                std::fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        }
    }
    assert!(seen > 8, "{seen}");
    assert_eq!(std::fs::read(&victim).unwrap(), b"victim");

    // A link as the destination itself is the user's choice.
    symlink(world.path().join("new/deep"), world.path().join("linked")).unwrap();
    world.run("col backup Article -o linked").succeeds();
}

#[test]
fn messages_about_a_job_contain_its_id_once() {
    let world = World::with_objects(25);
    world.run("col backup Article -o out").succeeds();
    let id = world.jobs()[0].job.to_string();
    for words in ["jobs ls --json", "jobs prune --older-than 0s --json"] {
        let ended = world.run(words).succeeds();
        let line = ended.stdout.lines().next().unwrap();
        assert_eq!(line.matches("\"job\":").count(), 1, "{line}");
        assert_eq!(ended.json()[0]["job"], id.as_str(), "{line}");
    }
}

#[test]
#[ignore = "thorough"]
fn prune_lists_the_jobs_that_it_cannot_read_and_removes_the_others() {
    let world = World::with_objects(25);
    for _ in 0..5 {
        world.run("col backup Article -o out").succeeds();
    }
    let jobs = world.state_dir().join("jobs");
    let ids: Vec<String> = world.jobs().iter().map(|job| job.job.to_string()).collect();
    // Oldest first: there are unreadable jobs at the beginning, in the middle and at the end.
    let state = |id: &str| jobs.join(id).join("state.json");
    std::fs::write(state(&ids[0]), "{").unwrap();
    let text = std::fs::read_to_string(state(&ids[2])).unwrap();
    let (before, rest) = text.split_once("\"started\": \"").unwrap();
    let (_, after) = rest.split_once('"').unwrap();
    std::fs::write(
        state(&ids[2]),
        format!("{before}\"started\": \"never\"{after}"),
    )
    .unwrap();
    let lock = jobs.join(&ids[4]).join("lock");
    std::fs::remove_file(&lock).unwrap();
    std::fs::create_dir(&lock).unwrap();

    let ended = world.run("jobs prune --older-than 0s");
    assert!(!matches!(ended.code, None | Some(0)), "{ended:#?}");
    assert_eq!(
        ended.stdout,
        format!("{}\n{}\n", ids[1], ids[3]),
        "{ended:#?}"
    );
    for id in [&ids[0], &ids[2], &ids[4]] {
        assert!(
            ended.stderr.contains(&format!("job {id} is kept: ")),
            "{ended:#?}"
        );
        assert!(jobs.join(id).exists());
    }
    assert!(!jobs.join(&ids[1]).exists() && !jobs.join(&ids[3]).exists());
}

#[test]
#[ignore = "thorough"]
fn the_demo_works_in_a_private_folder_with_a_random_name() {
    let world = World::with_objects(0);
    let running = world.start("demo --objects 10000 --color never");
    running.prints();
    let pid = running.pid().to_string();
    let entries = std::fs::read_dir(world.path()).unwrap();
    let mut folders = entries.map(|entry| entry.unwrap().path());
    let folder = folders.find(|path| path.to_string_lossy().contains("elysiactl-demo-"));
    let folder = folder.expect("no folder");
    let name = folder.file_name().unwrap().to_str().unwrap();
    let random = name.strip_prefix("elysiactl-demo-").unwrap();
    assert!(random.len() >= 16 && random != pid, "{name}");
    let mode = std::fs::metadata(&folder).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    running.wait().succeeds();
    assert!(!folder.exists());
}

#[test]
fn a_large_file_that_is_not_an_archive_is_not_read_into_memory() {
    let world = World::with_objects(0);
    let file = std::fs::File::create(world.path().join("large")).unwrap();
    // The file is sparse and takes no space on disk.
    file.set_len(1 << 43).unwrap();
    std::fs::write(world.path().join("flat.json"), "[{\"id\": 1}]").unwrap();
    for words in [
        "col create large",
        "col restore flat.json --name A --schema large",
    ] {
        let ended = world.run(words);
        assert!(!matches!(ended.code, None | Some(0)), "{ended:#?}");
        assert!(!ended.stderr.contains("memory"), "{ended:#?}");
    }
}
