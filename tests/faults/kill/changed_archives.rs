//! An archive is damaged, removed or pruned while a job that relies on it is stopped or slow. Nothing is destroyed, pruned
//! or called verified on an old check, the archive is marked, and the printed commands lead on.

use std::path::{Path, PathBuf};

use elysiactl::sandbox::{Activity, Settings, sample_definition};
use serde_json::json;
use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, Moment, World, start};

const DELETION: (&str, &str) = ("DELETE", "/v1/batch/objects");
const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const CREATION: (&str, &str) = ("POST", "/v1/schema");
const LISTING: (&str, &str) = ("GET", "/v1/objects");
/// The pages of a backup's comparison; the backups here use pages of 40 objects.
const COMPARED: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=100");
const SMALL: &str = "--batch-size 40 --workers 1";
const CLEAR: &str = "col clear Article --force --method by-id --backup-to saved --resume";
const REPLACE: &str =
    "col restore --from out --latest Article --replace --force --backup-to saved --resume";
const DRILL: &str = "backups drill --from out --same-cluster --resume";
const RECIPIENT: &str = "age1r6drar03zxfz2rrar9tm05lyx2c770tfxcuhfkfarzenuvpd04aqwwguea";

/// Flips one bit in the objects of an archive. A second call repairs it.
fn flip(archive: &Path) {
    let mut file = archive.to_owned();
    if let Ok(parts) = std::fs::read_dir(archive.join("objects")) {
        file = parts.map(|it| it.unwrap().path()).min().unwrap();
    }
    let mut bytes = std::fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// The last archive in `folder` whose name starts like this.
fn last_archive(world: &World, folder: &str, start: &str) -> PathBuf {
    let mut names = world.archives(folder).into_iter();
    let name = names.rfind(|it| it.starts_with(start)).unwrap();
    world.path().join(folder).join(name)
}

/// True if the last verification of the archive says that it is good.
fn is_marked_good(archive: &Path) -> Option<bool> {
    let name = archive.file_name().unwrap().display();
    let mark = std::fs::read(archive.with_file_name(format!(".{name}.verified.json"))).ok()?;
    serde_json::from_slice::<serde_json::Value>(&mark).unwrap()["is_good"].as_bool()
}

/// The words of the printed command that starts like this, without the name of the program.
#[track_caller]
fn printed(ended: &Ended, start: &str) -> String {
    let text = format!("{}{}", ended.stdout, ended.stderr);
    let mut commands = text
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "));
    let found = commands.find(|it| it.starts_with(start));
    found
        .unwrap_or_else(|| panic!("no `{start}`: {ended:#?}"))
        .to_owned()
}

#[track_caller]
fn kill(world: &World, words: &str, number: u64, kind: (&str, &str)) {
    let killed = world.run_killed(words, number, kind, Moment::Before);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
}

/// A server whose collection differs in every object from its archive in `out`, and has 60 more.
fn after_bad_import() -> World {
    let world = World::with_objects(120);
    world.run("col backup Article -o out").succeeds();
    world.store().fill("Article", 120, 0, 1);
    world.store().fill("Article", 60, 0, 2);
    world
}

/// Stops a job that destroys objects, changes its safety archive, and requires that a resume refuses and that both of its
/// ways lead on. `left` is the number of objects in the end.
fn check_safety_archive(world: &World, words: &str, at: (&str, &str), left: usize, is_gone: bool) {
    let words = &format!("{words} {SMALL}");
    // The deletion of a replace needs only one request.
    kill(world, words, 1 + u64::from(left == 0 || at == WRITE), at);
    let archive = last_archive(world, "saved", "");
    let aside = world.path().join("aside");
    if is_gone {
        std::fs::rename(&archive, &aside).unwrap();
    } else {
        flip(&archive);
    }
    let before = world.store().dump("Article");
    let refused = world.run(words).exits(if is_gone {
        Exit::NotFound
    } else {
        Exit::Difference
    });
    assert!(world.store().dump("Article") == before, "{refused:#?}");
    if is_gone {
        let cancel = printed(&refused, "jobs cancel");
        assert_eq!(printed(&world.run("status"), "jobs cancel"), cancel);
        world.run(&cancel).succeeds();
        world.run(words).succeeds();
        let new = last_archive(world, "saved", "").display().to_string();
        world
            .run(&format!("col restore {new} --name Saved"))
            .succeeds();
        assert_eq!(world.store().count("Saved"), before.len());
    } else {
        assert_eq!(is_marked_good(&archive), Some(false));
        flip(&archive);
        world.run(&printed(&refused, "jobs resume")).succeeds();
        assert_eq!(is_marked_good(&archive), Some(true));
    }
    assert_eq!(world.store().count("Article"), left);
    assert_eq!((world.unfinished(), world.hidden("saved")), (None, vec![]));
}

#[test]
fn a_clear_by_id_deletes_nothing_more_without_its_safety_archive() {
    for is_gone in [true, false] {
        check_safety_archive(&World::with_objects(130), CLEAR, DELETION, 0, is_gone);
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_destroys_nothing_more_without_its_safety_archive() {
    for (at, is_gone) in [
        (WRITE, true),
        (WRITE, false),
        (DELETION, true),
        (DELETION, false),
    ] {
        check_safety_archive(&after_bad_import(), REPLACE, at, 120, is_gone);
    }
}

#[test]
#[ignore = "thorough"]
fn another_archive_at_the_path_of_the_safety_archive_does_not_count() {
    let world = World::with_objects(130);
    let words = format!("{CLEAR} {SMALL}");
    kill(&world, &words, 2, DELETION);
    let other = world.run("col backup Article -o out").succeeds().path();
    std::fs::rename(world.path().join(other), last_archive(&world, "saved", "")).unwrap();
    let before = world.store().count("Article");
    world.run(&words).exits(Exit::Difference);
    assert_eq!(world.store().count("Article"), before);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_recreates_marks_a_damaged_safety_archive_and_allows_writes_again() {
    let world = World::with_objects(130);
    let words = format!("{} --block-writes", CLEAR.replace("by-id", "recreate"));
    kill(&world, &words, 1, CREATION);
    let archive = last_archive(&world, "saved", "");
    flip(&archive);
    world.run(&words).exits(Exit::Difference);
    assert_eq!(is_marked_good(&archive), Some(false));
    assert_eq!(world.store().count("Article"), 130);
    world
        .run("col clear Article --force --method by-id")
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_deleted_collection_is_recreated_without_the_safety_archive() {
    let world = World::with_objects(130);
    let words = CLEAR.replace("by-id", "recreate");
    kill(&world, &words, 2, CREATION);
    assert_eq!(world.store().definition("Article"), None);
    std::fs::remove_file(last_archive(&world, "saved", "")).unwrap();
    world.run(&words).succeeds();
    assert_eq!(world.store().collections(), ["Article"]);
}

#[test]
#[ignore = "thorough"]
fn a_slow_replace_deletes_nothing_once_its_safety_archive_is_gone() {
    let world = after_bad_import();
    let saved = world.path().join("saved");
    world.at_request(1, WRITE, move || std::fs::remove_dir_all(saved).unwrap());
    world.run(REPLACE).exits(Exit::NotFound);
    assert_eq!(world.store().count("Article"), 180);
}

#[test]
#[ignore = "thorough"]
fn the_prune_of_another_machine_spares_a_safety_archive_until_its_job_ends() {
    let world = after_bad_import();
    kill(&world, REPLACE, 1, WRITE);
    let archive = last_archive(&world, "saved", "");
    let elsewhere = "--state-dir elsewhere";
    let backup = format!("col backup Article -o saved --verify {elsewhere}");
    let prune = format!("backups prune --from saved --keep-last 1 --force {elsewhere}");
    world.run(&backup).succeeds();
    world.run(&prune).succeeds();
    assert!(archive.exists());
    world.run(REPLACE).succeeds();
    world.run(&prune).succeeds();
    assert!(!archive.exists());
}

#[test]
#[ignore = "thorough"]
fn a_safety_archive_keeps_its_mark_while_a_job_cannot_be_read() {
    let world = after_bad_import();
    let unreadable = world.path().join("own/jobs/0123abcd");
    std::fs::create_dir_all(&unreadable).unwrap();
    std::fs::write(unreadable.join("state.json"), "{").unwrap();
    world.run(&format!("{REPLACE} --state-dir own")).succeeds();
    let archive = last_archive(&world, "saved", "");
    world.run("col backup Article -o saved --verify").succeeds();
    world
        .run("backups prune --from saved --keep-last 1 --force")
        .succeeds();
    assert!(archive.exists());
}

/// Release 0.1.6 has recorded neither the path nor the seal for a replace.
#[test]
#[ignore = "thorough"]
fn a_replace_of_an_earlier_release_finds_its_safety_archive_or_refuses() {
    for (removed, code) in [
        ("", Exit::Done),
        ("archive", Exit::NotFound),
        ("backup job", Exit::NotFound),
    ] {
        let world = after_bad_import();
        kill(&world, REPLACE, 1, WRITE);
        for job in world.jobs() {
            let folder = world.state_dir().join("jobs").join(job.job.as_str());
            let mut state = serde_json::to_value(&job).unwrap();
            let notes = state["extra"].as_object_mut().unwrap();
            notes.retain(|name, _| !name.starts_with("saved"));
            std::fs::write(folder.join("state.json"), state.to_string()).unwrap();
            if removed == "backup job" && job.archives[0].contains("saved/") {
                std::fs::remove_dir_all(folder).unwrap();
            }
        }
        if removed == "archive" {
            std::fs::remove_file(last_archive(&world, "saved", "")).unwrap();
        }
        let before = world.store().dump("Article");
        let ended = world.run(REPLACE).exits(code);
        if code != Exit::Done {
            assert!(world.store().dump("Article") == before, "{removed}");
            world.run(&printed(&ended, "jobs cancel")).succeeds();
            world.run(REPLACE).succeeds();
        }
        assert_eq!(world.store().count("Article"), 120);
    }
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_archive_that_is_damaged_during_its_verification_replaces_no_other() {
    for is_found_by_another in [true, false] {
        let world = World::with_objects(230);
        let words = format!(
            "col backup Article -o out {SMALL} --encrypt-to {RECIPIENT} --verify --keep-last 1 --resume"
        );
        let good = world.path().join(world.run(&words).succeeds().path());
        let start = good.file_name().unwrap().to_str().unwrap();
        // Only a resumed attempt records the progress of so short a comparison.
        kill(&world, &words, 1, COMPARED);
        kill(&world, &words, 1, COMPARED);
        let new = world.archives("out").into_iter().find(|it| it != start);
        let new = world.path().join("out").join(new.unwrap());
        flip(&new);
        if is_found_by_another {
            world
                .run(&format!("col verify {}", new.display()))
                .exits(Exit::Difference);
        }
        world.run(&words).exits(Exit::Difference);
        assert_eq!(is_marked_good(&new), Some(false));
        assert!(good.join("manifest.json").exists());
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_does_not_lift_a_mark_that_was_set_after_it_read_the_archive() {
    let world = World::with_objects(30);
    let words = "col backup Article -o out --verify";
    let undisturbed = World::with_objects(30);
    undisturbed.run(words).succeeds();
    let last = undisturbed.sandbox.count("", "") as u64;
    let out = world.path().join("out");
    let mut verify = world.command("col verify");
    world.at_request(last, ("", ""), move || {
        let files = std::fs::read_dir(out).unwrap().map(|it| it.unwrap().path());
        let archive = files.max().unwrap();
        flip(&archive);
        verify.arg(archive);
        start(verify).wait();
    });
    world.run(words).exits(Exit::Difference);
    assert_eq!(
        is_marked_good(&last_archive(&world, "out", "")),
        Some(false)
    );
}

/// A server with a verified archive of several parts, and the number of requests of this `kind` that a drill makes.
fn before_drill(objects: usize, dimensions: usize, kind: (&str, &str)) -> (World, u64) {
    let world = World::new(Settings::default());
    world.store().fill("Article", objects, dimensions, 1);
    let backup = "col backup Article -o out --format jsonl --part-size 10KB --workers 1 --verify";
    world.run(backup).succeeds();
    let before = world.sandbox.count(kind.0, kind.1);
    world.run(DRILL).succeeds();
    let requests = world.sandbox.count(kind.0, kind.1) - before;
    (world, requests as u64)
}

#[track_caller]
fn assert_drill_failed(world: &World, archive: &Path) {
    assert_eq!(is_marked_good(archive), Some(false));
    let name = archive.file_name().unwrap().display();
    let mark = std::fs::read(archive.with_file_name(format!(".{name}.drilled.json"))).unwrap();
    let mark: serde_json::Value = serde_json::from_slice(&mark).unwrap();
    assert_eq!(mark["exit_code"], 13);
    assert_eq!(world.store().collections(), ["Article"]);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_drill_fails_if_a_file_that_it_has_compared_is_damaged() {
    let removal = ("DELETE", "/v1/schema");
    for (objects, dimensions, kind) in [(4500, 0, LISTING), (50, 2, LISTING), (50, 2, removal)] {
        let (world, last) = before_drill(objects, dimensions, kind);
        kill(&world, DRILL, last, kind);
        let archive = last_archive(&world, "out", "");
        flip(&archive);
        world.run(DRILL).exits(Exit::Difference);
        assert_drill_failed(&world, &archive);
    }
}

#[test]
#[ignore = "thorough"]
fn damage_late_in_a_drill_is_marked() {
    let (world, last) = before_drill(50, 2, LISTING);
    let archive = last_archive(&world, "out", "");
    let damaged = archive.clone();
    world.at_request(last, LISTING, move || flip(&damaged));
    world.run(DRILL).exits(Exit::Difference);
    assert_drill_failed(&world, &archive);
}

#[test]
fn damage_that_a_comparison_finds_is_marked() {
    let world = World::with_objects(130);
    world.run("col backup Article -o out --verify").succeeds();
    let archive = last_archive(&world, "out", "");
    flip(&archive);
    let words = format!("col diff {} Article", archive.display());
    world.run(&words).exits(Exit::Difference);
    assert_eq!(is_marked_good(&archive), Some(false));
}

#[test]
#[ignore = "thorough"]
fn damage_that_a_resumed_restore_finds_in_a_holder_is_marked() {
    let world = World::with_objects(0);
    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Shop", tenant, Activity::Hot);
    }
    world.store().fill("Shop", 20, 4, 1);
    let back_up = || {
        let words = "col backup Shop -o out --skip-inactive --verify";
        world.path().join(world.run(words).path())
    };
    let holder = back_up();
    world.store().set_activity("Shop", "b", Activity::Cold);
    let newest = back_up();
    let words = "col restore --from out --latest Shop --name Copy --verify --resume";
    kill(&world, words, 1, WRITE);
    flip(&holder);
    world.run(words).exits(Exit::Mismatch);
    assert_eq!(is_marked_good(&holder), Some(false));
    assert_ne!(is_marked_good(&newest), Some(false));
}

const NIGHT: &str = "col backup Article Book --verify --keep-last 1 --resume";
const SECOND_COLLECTION: (&str, &str) = ("GET", "/v1/objects?class=Book");

#[test]
fn a_resumed_run_prunes_only_for_archives_that_are_still_intact() {
    let world = World::with_objects(130);
    let words = format!("{NIGHT} -o out");
    world.store().fill("Book", 10, 4, 1);
    world.run(&words).succeeds();
    let old = ["Article", "Book"].map(|name| last_archive(&world, "out", name));
    kill(&world, &words, 1, SECOND_COLLECTION);
    let mut all = world.archives("out").into_iter();
    let new = all.find(|it| it.starts_with("Article") && !old[0].ends_with(it));
    let new = world.path().join("out").join(new.unwrap());
    flip(&new);
    world.run(&words).exits(Exit::Difference);
    assert_eq!(old.each_ref().map(|it| it.exists()), [true, false]);
    assert_eq!(is_marked_good(&new), Some(false));
    // The run does not count the damaged archive as done.
    let ended = world.run(&words).succeeds();
    assert!(ended.stdout.contains("Article"), "{ended:#?}");
    assert!(
        !ended
            .stdout
            .contains(new.file_name().unwrap().to_str().unwrap())
    );
}

#[test]
#[ignore = "thorough"]
fn a_resumed_run_reads_an_archive_only_to_prune_and_skips_the_prune_if_it_cannot() {
    let world = World::with_objects(30);
    let bucket = ObjectStore::start();
    world.store().fill("Book", 10, 4, 1);
    let command = || {
        let mut command = world.command(&format!("{NIGHT} -o s3://backups/b --format jsonl"));
        command.envs(bucket.environment());
        command
    };
    let is_part = |path: &str| path.contains("/Article_") && path.contains("/part-");
    // The first night has nothing to prune, the second cannot read its archive, and the third prunes for both.
    for (can_read, has_note, archives) in [(false, false, 1), (false, true, 2), (true, false, 1)] {
        world.kill_command(command(), 1, SECOND_COLLECTION, Moment::Before);
        bucket.fail(move |method, path| {
            let is_refused = !can_read && method.as_str() == "GET" && is_part(path);
            is_refused.then_some(StoreFault::Answer(403, "AccessDenied"))
        });
        let ended = start(command()).wait().succeeds();
        bucket.heal();
        assert_eq!(
            ended.stderr.contains("are not pruned"),
            has_note,
            "{ended:#?}"
        );
        let is_archive =
            |key: &&String| key.contains("/Article_") && key.ends_with("/manifest.json");
        assert_eq!(
            bucket.keys().iter().filter(is_archive).count(),
            archives,
            "{ended:#?}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_whose_archive_is_gone_is_named_with_both_ways_on() {
    for (words, is_put_back) in [
        ("col restore ARCHIVE --name Copy --resume", true),
        (
            "col restore --from out --latest Article --name Copy --resume",
            false,
        ),
        ("col restore --from out ID --name Copy --resume", false),
        (
            "col restore --from out --all --name-suffix Copy --resume",
            true,
        ),
        ("col restore ARCHIVE --merge --force --resume", false),
        ("col restore ARCHIVE --replace --force --resume", true),
        (DRILL, true),
        (DRILL, false),
    ] {
        let world = World::with_objects(130);
        if words.contains("--all") {
            world.store().fill("Book", 10, 4, 1);
        }
        world.run("col backup --all -o out").succeeds();
        world.store().fill("Article", 130, 0, 1);
        let archive = last_archive(&world, "out", "Article");
        let aside = world.path().join("aside");
        let words = words.replace("ARCHIVE", archive.to_str().unwrap());
        let words = words.replace("ID", world.jobs()[0].job.as_str());
        kill(&world, &words, 1, WRITE);
        std::fs::rename(&archive, &aside).unwrap();
        let job = world.unfinished().unwrap();
        // A drill fails if the newest archive is lost.
        let exit = if words == DRILL {
            Exit::Difference
        } else {
            Exit::NotFound
        };
        let refused = world.run(&words).exits(exit);
        let cancel = printed(&refused, &format!("jobs cancel {job}"));
        for other in [
            world
                .run(&format!("jobs resume {job}"))
                .exits(Exit::NotFound),
            world.run("status"),
        ] {
            assert_eq!(printed(&other, "jobs cancel"), cancel, "{words}");
        }
        if is_put_back {
            std::fs::rename(&aside, &archive).unwrap();
            world.run(&printed(&refused, "jobs resume")).succeeds();
        } else {
            world.run(&cancel).succeeds();
        }
        assert_eq!(world.unfinished(), None, "{words}");
    }
}

#[test]
fn the_hints_after_damage_name_the_command_that_lifts_the_mark() {
    let world = World::with_objects(130);
    world.run("col backup Article -o out").succeeds();
    let archive = last_archive(&world, "out", "");
    flip(&archive);
    let words = "col restore --from out --latest Article --name Copy --resume";
    let verify = printed(&world.run(words).exits(Exit::Difference), "col verify /");
    flip(&archive);
    assert_eq!(
        printed(&world.run(words).exits(Exit::NotFound), "col verify"),
        verify
    );
    world.run(&verify).succeeds();
    world.run(words).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_resume_that_asks_for_another_flag_prints_how_to_use_it() {
    let world = World::with_objects(30);
    world.run("col backup Article -o out").succeeds();
    let archive = last_archive(&world, "out", "");
    let restore = &format!("col restore {} --name Copy --resume", archive.display());
    // The damage stops the job before it creates its collection.
    flip(&archive);
    world.run(restore).exits(Exit::Difference);
    flip(&archive);
    world.store().fill("Copy", 5, 4, 2);
    let refused = world.run(restore).exits(Exit::TargetRefused);
    world.run(&printed(&refused, "jobs cancel")).succeeds();
    world.run(&format!("{restore} --merge --force")).succeeds();

    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Shop", tenant, Activity::Hot);
    }
    world.store().fill("Shop", 200, 4, 1);
    let clear = format!("col clear Shop --force --method by-id {SMALL} --resume");
    kill(&world, &clear, 2, DELETION);
    world.store().set_activity("Shop", "b", Activity::Cold);
    let refused = world.run(&clear).exits(Exit::TargetRefused);
    world.run(&printed(&refused, "jobs cancel")).succeeds();
    world.run(&format!("{clear} --activate-tenants")).succeeds();
    assert_eq!(world.store().dump("Shop"), []);
}
