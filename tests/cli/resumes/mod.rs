//! The command that is printed after an interruption does what the first command was asked to do.

mod history;
mod restores;

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use elysiactl::sandbox::{Rule, Settings, When};
use support::program::{Ended, Exit, Moment, World, start};

const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Article");
const BACKUP: &str = "col backup Article -o out --batch-size 20 --workers 1";

fn three_collections() -> World {
    let world = World::new(Settings::default());
    for name in ["NightA", "NightB", "NightC"] {
        world.store().fill(name, 50, 4, 1);
    }
    world
}

/// Runs a command while the server refuses to list a collection after two pages; it ends with 5.
#[track_caller]
fn interrupted(world: &World, collection: &str, command: Command) -> Ended {
    let listing = format!("/v1/objects?class={collection}");
    let rule = Rule::new(
        "GET",
        &listing,
        When::Nth(4..=u64::MAX),
        support::unavailable(),
    );
    world.sandbox.faults().add(rule);
    let mut command = command;
    command.args(["--retry-for", "1ms"]);
    let ended = start(command).wait().exits(Exit::Exhausted);
    world.sandbox.faults().clear();
    ended
}

/// Pastes the last printed command that starts with these words into a new shell in another folder.
#[track_caller]
fn paste(world: &World, ended: &Ended, words: &str) -> Ended {
    let printed = ended
        .stderr
        .rsplit('`')
        .find(|text| text.starts_with(words));
    let printed = printed.unwrap_or_else(|| panic!("`{words}` is not printed: {ended:#?}"));
    let program = world.command("");
    let folder = std::path::Path::new(program.get_program())
        .parent()
        .unwrap();
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", printed])
        .current_dir("/")
        .env_clear()
        .env("PATH", folder)
        .env("HOME", world.at("another home"))
        .stdin(std::process::Stdio::null())
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped());
    start(shell).wait()
}

#[test]
#[ignore = "thorough"]
fn the_printed_command_finishes_all_collections() {
    let world = three_collections();
    let words = "col backup Night* -o out --batch-size 10 --workers 1 --fail-fast";
    let ended = interrupted(&world, "NightB", world.command(words));
    assert_eq!(world.archives("out").len(), 1);
    let listed = world.run("jobs ls --unfinished --json").succeeds().json();
    let run = listed.iter().find(|line| line["type"] == "run").unwrap();
    let member = listed.iter().find(|line| line["type"] == "job").unwrap();
    assert_eq!(member["run"], run["run"]);
    for line in &listed {
        support::program::schema::check_line(&support::program::schema::schema(), line);
    }
    let shown = world.run(&format!("jobs show {}", run["run"].as_str().unwrap()));
    assert!(shown.succeeds().stdout.contains("NightC"));

    let printed = paste(&world, &ended, "elysiactl jobs resume")
        .succeeds()
        .stdout;
    assert_eq!(
        printed.lines().filter(|path| path.starts_with('/')).count(),
        3
    );
    let archives = world.archives("out");
    let collections: Vec<&str> = archives.iter().map(|name| &name[..6]).collect();
    assert_eq!(collections, ["NightA", "NightB", "NightC"]);
    paste(&world, &ended, "elysiactl jobs resume").exits(Exit::Usage);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_run_backs_up_again_what_is_too_old_for_tonight() {
    for (hours, archives) in [(11, 3), (13, 4)] {
        let world = three_collections();
        let words = "col backup Night* -o out --batch-size 10 --workers 1 --fail-fast --resume";
        interrupted(&world, "NightB", world.command(words));
        world.pass_hours(hours);
        world.run(words).succeeds();
        let all = world.archives("out");
        let of_first = all.iter().filter(|name| name.starts_with("NightA"));
        assert_eq!(of_first.count(), archives - 2, "{all:?}");
    }
}

#[test]
fn the_limits_hold_after_a_resume_unless_others_are_typed() {
    let world = World::with_objects(200);
    let limits = "--rate 90000/s --max-memory 200MiB";
    interrupted(
        &world,
        "Article",
        world.command(&format!("{BACKUP} {limits}")),
    );
    let job = world.unfinished().unwrap();
    let resume = world.command(&format!("jobs resume {job} --batch-size 25"));
    interrupted(&world, "Article", resume);
    let before = world.sandbox.requests().len();
    world.run(&format!("jobs resume {job}")).succeeds();
    let requests = world.sandbox.requests();
    assert!(
        requests[before..]
            .iter()
            .any(|it| it.path.contains("limit=25"))
    );
    // Every process records the limits that it works with.
    let request = std::fs::read(world.state_dir().join(format!("jobs/{job}/request.json")));
    let request: serde_json::Value = serde_json::from_slice(&request.unwrap()).unwrap();
    let tuning = &request["limits"]["tuning"];
    assert_eq!(tuning["objects_per_second"], 90_000.0);
    assert_eq!(tuning["workers"], 1);
    assert_eq!(tuning["max_memory"], 200 << 20);
}

#[test]
#[ignore = "thorough"]
fn a_job_continues_for_as_long_as_its_first_command_has_allowed() {
    for (more, continues) in [("", true), ("--resume-within 1d", false)] {
        let world = World::with_objects(200);
        world.run_killed(
            &format!("{BACKUP} --resume-within 7d"),
            5,
            LISTING,
            Moment::Before,
        );
        let job = world.unfinished().unwrap();
        world.pass_hours(25);
        world.run(&format!("jobs resume {job} {more}")).succeeds();
        assert_eq!(world.jobs()[0].job.as_str() == job, continues, "{more}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_that_starts_over_is_verified_before_it_prunes() {
    let world = World::with_objects(200);
    let old = world.run(BACKUP).succeeds().path();
    let words = format!("{BACKUP} --block-writes --verify --keep-last 1");
    world.run_killed(&words, 5, LISTING, Moment::Before);
    // A restart of the server lifts the block.
    world.store().set_read_only("Article", false);
    let job = world.unfinished().unwrap();
    let ended = world.run(&format!("jobs resume {job}")).succeeds();
    assert!(ended.stderr.contains("starts over"), "{ended:#?}");
    assert!(!world.path().join(old).exists());
    let [archive] = &world.archives("out")[..] else {
        panic!("{ended:#?}")
    };
    assert!(
        world
            .path()
            .join(format!("out/.{archive}.verified.json"))
            .exists()
    );
}

/// A backup whose hook writes the file `ran`.
fn with_hook(world: &World) -> Command {
    let mut command = world.command(BACKUP);
    command.args(["--on-success", "/bin/sh -c :>ran"]);
    command
}

#[test]
fn the_hook_runs_and_the_metrics_show_the_success() {
    let world = World::with_objects(200);
    let mut command = with_hook(&world);
    command.args(["--metrics-file", "job.prom"]);
    let ended = interrupted(&world, "Article", command);
    let metrics = || std::fs::read_to_string(world.at("job.prom")).unwrap();
    let succeeded = |line: &str| line.starts_with("elysiactl_last_success");
    assert!(!metrics().lines().any(succeeded), "{}", metrics());
    paste(&world, &ended, "elysiactl jobs resume").succeeds();
    assert!(world.path().join("ran").exists());
    assert!(metrics().lines().any(succeeded), "{}", metrics());
}

#[test]
fn a_hook_that_others_could_have_written_does_not_run() {
    let world = World::with_objects(200);
    world.kill_command(with_hook(&world), 5, LISTING, Moment::Before);
    let job = world.unfinished().unwrap();
    let folder = world.state_dir().join("jobs").join(&job);
    std::fs::set_permissions(folder, PermissionsExt::from_mode(0o770)).unwrap();
    let ended = world.run(&format!("jobs resume {job}")).succeeds();
    assert!(
        ended.stderr.contains("others may write to it"),
        "{ended:#?}"
    );
    assert!(!world.path().join("ran").exists());
}

#[test]
fn secrets_are_not_recorded_and_the_resume_says_so() {
    let world = World::new(Settings {
        api_key: Some("secret-key".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Article", 200, 4, 1);
    let ping = format!("--ping-url {}/secret-path", world.sandbox.url());
    let mut command = world.command(&format!("{BACKUP} {ping}"));
    command.env("WEAVIATE_API_KEY", "secret-key");
    world.kill_command(command, 5, LISTING, Moment::Before);
    let job = world.unfinished().unwrap();
    for name in ["request.json", "state.json"] {
        let text = std::fs::read_to_string(world.state_dir().join("jobs").join(&job).join(name));
        assert!(!text.unwrap().contains("secret-"), "{name}");
    }
    let mut command = world.command(&format!("jobs resume {job}"));
    command.env("WEAVIATE_API_KEY", "secret-key");
    let ended = start(command).wait().succeeds();
    assert!(
        ended.stderr.contains("started with --ping-url"),
        "{ended:#?}"
    );
}

#[test]
fn a_profile_that_has_become_read_only_refuses_to_block_writes() {
    let world = World::with_objects(200);
    let write_profile = |more: &str| {
        std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
        let text = format!("[profile.p]\nurl = \"{}\"\n{more}", world.sandbox.url());
        std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
    };
    write_profile("");
    world.run_killed(
        &format!("{BACKUP} --block-writes -P p"),
        5,
        LISTING,
        Moment::Before,
    );
    world.store().set_read_only("Article", false);
    write_profile("access = \"read\"\n");
    let before = world.writes();
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .exits(Exit::Usage);
    assert_eq!(world.writes(), before);
}

#[test]
#[ignore = "thorough"]
fn printed_commands_name_the_state_folder() {
    for (words, jobs) in [("elysiactl jobs resume", 1), ("elysiactl jobs cancel", 0)] {
        let world = World::with_objects(200);
        let command = || {
            let mut command = world.command(&format!("{BACKUP} --block-writes"));
            command.args(["--state-dir", "it's my $state"]);
            command
        };
        world.kill_command(command(), 5, LISTING, Moment::Before);
        assert_eq!(world.store().read_only_shards("Article").len(), 1);
        let mut elsewhere = command();
        elsewhere.env(
            "WEAVIATE_URL",
            world.sandbox.url().replace("127.0.0.1", "localhost"),
        );
        let refused = start(elsewhere).wait().exits(Exit::Mismatch);
        paste(&world, &refused, words).succeeds();
        assert_eq!(world.store().read_only_shards("Article"), [""; 0]);
        assert_eq!(world.archives("out").len(), jobs);
    }
}

#[test]
fn a_question_that_cannot_be_asked_is_shown() {
    let world = World::with_objects(20);
    let ended = world.run("col clear Article").exits(Exit::Declined);
    for words in ["objects", "20", "no terminal to ask: "] {
        assert!(ended.stderr.contains(words), "{ended:#?}");
    }
}

const CLEAR: &str = "col clear NightA NightB --force --method by-id --batch-size 10 --workers 1";

/// Kills a clear in its first collection, and returns the command that resumes it.
fn killed_clear(world: &World, words: &str) -> String {
    world.run_killed(words, 2, ("DELETE", "/v1/batch/objects"), Moment::Before);
    format!("jobs resume {}", world.unfinished().unwrap())
}

#[test]
#[ignore = "thorough"]
fn a_refused_command_does_not_change_what_an_interrupted_run_does() {
    for mistake in ["", "--resume", "--delete-schema"] {
        let world = three_collections();
        let resume = killed_clear(&world, &format!("{CLEAR} --backup-to out"));
        let refused = world.run(&format!("col clear NightA NightB {mistake}"));
        assert_ne!(refused.code, Some(0), "{refused:#?}");
        world.run(&resume).succeeds();
        assert_eq!(world.archives("out").len(), 2, "{mistake}");
        assert_eq!(world.store().count("NightB"), 0);
        assert!(world.store().definition("NightB").is_some());
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_with_other_options_does_not_change_an_interrupted_run() {
    for mistake in ["", "--resume --format jsonl"] {
        let world = three_collections();
        let words = "col backup Night* -o out --batch-size 10 --workers 1 --fail-fast --verify --metrics-file job.prom";
        let ended = interrupted(&world, "NightA", world.command(words));
        world
            .run(&format!("col backup Night* -o out {mistake}"))
            .exits(Exit::Mismatch);
        std::fs::remove_file(world.at("job.prom")).unwrap();
        paste(&world, &ended, "elysiactl jobs resume").succeeds();
        let listed = world.run("backups ls --from out").succeeds().stdout;
        assert_eq!(listed.matches("verified").count(), 3, "{listed}");
        assert!(world.path().join("job.prom").exists());
        assert_eq!(
            world
                .run("jobs ls --unfinished --json")
                .succeeds()
                .json()
                .len(),
            1
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_clear_does_not_touch_a_collection_that_was_created_again() {
    let world = three_collections();
    let resume = killed_clear(&world, CLEAR);
    world.run("col rm NightB --force").succeeds();
    world.store().fill("NightB", 7, 4, 2);
    let ended = world.run(&resume).exits(Exit::Mismatch);
    assert_eq!(
        (world.store().count("NightA"), world.store().count("NightB")),
        (0, 7)
    );
    paste(&world, &ended, "elysiactl jobs cancel").succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_job_of_a_deleted_collection_is_not_called_done() {
    let world = three_collections();
    let words = "col backup Night* -o out --batch-size 10 --workers 1 --fail-fast --resume";
    let first = interrupted(&world, "NightA", world.command(words));
    world.run("col rm NightA --force").succeeds();
    let ended = world.run(words).succeeds();
    assert!(
        ended.stderr.contains("`NightA` is no longer selected"),
        "{ended:#?}"
    );
    let refused = paste(&world, &first, "elysiactl jobs resume").exits(Exit::Mismatch);
    paste(&world, &refused, "elysiactl jobs cancel").succeeds();
    assert_eq!(world.unfinished(), None);
}

#[test]
fn a_run_waits_for_a_lost_server_only_once() {
    let world = three_collections();
    let faults = world.sandbox.faults().clone();
    world.at_request(1, ("GET", "/v1/objects?class=NightA"), move || {
        faults.add(Rule::new(
            "GET",
            "/v1/",
            When::Always,
            support::unavailable(),
        ));
    });
    let ended = world
        .run("col backup Night* -o out --retry-for 1ms")
        .exits(Exit::Exhausted);
    assert!(!ended.stderr.contains("NightB"), "{ended:#?}");
    world.sandbox.faults().clear();
    paste(&world, &ended, "elysiactl jobs resume").succeeds();
    assert_eq!(world.archives("out").len(), 3);
}

#[test]
#[ignore = "thorough"]
fn a_run_with_a_refused_collection_says_what_is_finished_and_is_listed_as_failed() {
    let world = three_collections();
    let words = "col backup NightB -o out --batch-size 10 --workers 1";
    interrupted(&world, "NightB", world.command(words));
    let ended = world
        .run("col backup Night* -o out --verify -v")
        .exits(Exit::Mismatch);
    for words in [
        "(`NightB`); finished: NightA, NightC\n",
        "verifying the archive of `NightA`\n",
        "comparing objects of `NightC`\n",
    ] {
        assert!(ended.stderr.contains(words), "{words}: {ended:#?}");
    }
    let listed = world.run("jobs ls --json").succeeds().json();
    let run = listed.iter().find(|line| line["type"] == "run").unwrap();
    assert_eq!(run["status"], "failed");
}

#[test]
#[ignore = "thorough"]
fn a_job_that_was_killed_at_its_last_moment_gets_its_report_and_loses_its_lease() {
    for is_resumed in [true, false] {
        let world = three_collections();
        let out = world.path().join("out");
        let (send, lease) = std::sync::mpsc::channel();
        let folder = out.clone();
        world.at_request(4, ("GET", "/v1/objects?class=NightA"), move || {
            let mut paths = std::fs::read_dir(folder)
                .unwrap()
                .map(|it| it.unwrap().path());
            let path = paths.find(|path| path.extension().is_some_and(|it| it == "lease"));
            send.send(path.map(|path| (std::fs::read(&path).unwrap(), path)))
                .unwrap();
        });
        let words = "col backup Night* -o out --batch-size 10 --workers 1 --fail-fast --verify";
        let ended = interrupted(&world, "NightB", world.command(words));
        let (bytes, lease) = lease.recv().unwrap().unwrap();
        let archive = &world.archives("out")[0];
        let papers = ["report", "verified"].map(|it| out.join(format!(".{archive}.{it}.json")));
        let report = std::fs::read_to_string(&papers[0]).unwrap();
        std::fs::write(&lease, bytes).unwrap();
        papers
            .iter()
            .for_each(|it| std::fs::remove_file(it).unwrap());
        if is_resumed {
            paste(&world, &ended, "elysiactl jobs resume").succeeds();
        } else {
            world.run("col backup NightA -o out").succeeds();
        }
        assert!(!lease.exists() && papers[1].exists(), "{is_resumed}");
        assert_eq!(std::fs::read_to_string(&papers[0]).unwrap(), report);
    }
}

#[test]
#[ignore = "thorough"]
fn a_refused_restart_shows_all_its_questions() {
    let world = three_collections();
    world.run("col backup Night* -o out").succeeds();
    let words = "col restore out/Night* --name-suffix Copy --batch-size 10 --workers 1";
    world.run_killed(words, 16, ("POST", "/v1/batch/objects"), Moment::Before);
    let ended = world
        .run(&format!("{words} --restart"))
        .exits(Exit::Declined);
    assert_eq!(
        ended.stderr.matches("no terminal to ask:").count(),
        3,
        "{ended:#?}"
    );
}

#[test]
fn a_deleted_folder_is_not_blamed_on_another_run() {
    let world = World::with_objects(200);
    let ended = interrupted(&world, "Article", world.command(BACKUP));
    std::fs::remove_dir_all(world.path().join("out")).unwrap();
    paste(&world, &ended, "elysiactl jobs resume").exits(Exit::NotFound);
    std::fs::create_dir(world.path().join("out")).unwrap();
    let ended = paste(&world, &ended, "elysiactl jobs resume").succeeds();
    assert!(
        ended.stderr.contains("was deleted; the backup starts over"),
        "{ended:#?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_job_that_has_moved_with_its_source_belongs_to_the_new_address() {
    for verb in ["backup Article", "copy Article Copy --target-url TARGET"] {
        let world = World::with_objects(120);
        let target = World::new(Settings::default());
        let moved = World::like(&world.store().snapshot());
        let verb = verb.replace("TARGET", &target.sandbox.url());
        let at_old = format!("col {verb} --batch-size 20 --workers 1 --resume");
        let at_new = format!("{at_old} --url {}", moved.sandbox.url());
        world.run_killed(&at_old, 5, LISTING, Moment::Before);
        let vouched = world.command(&format!("{at_new} --moved"));
        moved.kill_command(vouched, 3, LISTING, Moment::Before);
        world.run(&at_old).exits(Exit::Mismatch);
        world.run(&at_new).succeeds();
    }
}
