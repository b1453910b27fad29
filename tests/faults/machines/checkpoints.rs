//! Each verb is killed at each request to the server or the store, and continues on a machine without its state folder.

use std::sync::mpsc::channel;
use std::time::Duration;

use rustix::process::Signal;
use support::object_store::StoreFault;
use support::program::{Exit, Running, start};

use super::site::{ARCHIVES, CHECKPOINT, Site};
use super::*;

/// Kills the command at each request of a sample, until it finishes first, and finishes it by its id.
fn sweep(site: &Site, words: &str, latest_start: usize, prepare: impl Fn(), check: impl Fn()) {
    let words = format!("{words} {CHECKPOINT} --resume");
    for (done, request) in points(131, latest_start).enumerate() {
        prepare();
        let first = site.run_until(&words, request, Signal::KILL);
        if first.code.is_some() {
            println!("{done} of {done} crash points: {words}");
            assert!(request > 30, "{first:#?}");
            first.succeeds();
            return check();
        }
        let again = match site.unfinished() {
            Some(job) => format!("jobs resume {job} {CHECKPOINT}"),
            None => words.clone(),
        };
        let ended = site.run(&again);
        assert_eq!(ended.code, Some(0), "request {request}: {ended:#?}");
        check();
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_with_inactive_tenants_continues_on_any_machine() {
    let site = Site::of(shop(36));
    let expected = site.expected_digest();
    let words =
        format!("col backup Article -o {ARCHIVES} --activate-tenants --batch-size 9 --verify");
    let check = || {
        for archive in site.archives() {
            assert_eq!(site.digest(&archive, ""), expected);
        }
        assert!(!site.archives().is_empty());
        assert_eq!(site.world.store().tenants(ARTICLE)["b"], Activity::Cold);
    };
    sweep(&site, &words, 12, || site.empty_bucket(), check);
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_differential_continues_on_any_machine() {
    let site = Site::of(World::with_objects(40));
    for name in ["a", "index"] {
        let public = site.run(&format!("key new {name}.key")).succeeds().stdout;
        std::fs::write(site.world.at(&format!("{name}.pub")), public).unwrap();
    }
    let words = format!(
        "col backup Article -o {ARCHIVES} --differential --encrypt-to @a.pub --index-key index.key --batch-size 2"
    );
    site.run(&format!("{words} {CHECKPOINT}")).succeeds();
    for old in &site.world.store().dump(ARTICLE)[..6] {
        set_property(site.world.store(), old, "title", "changed".into());
    }
    let expected = site.expected_digest();
    let check = || {
        // A command that is killed after its job has ended makes a second differential when it is repeated.
        let added = site.archives().split_off(1);
        assert!(matches!(added.len(), 1 | 2), "{added:?}");
        for archive in added {
            assert!(archive.contains("_diff_"), "{archive}");
            assert_eq!(site.digest(&archive, "--decrypt-with a.key"), expected);
            site.delete(archive.strip_prefix("s3://backups/").unwrap());
        }
        // Leftovers would add requests to each later run, so the sweep would never reach the last one.
        for key in site.store.keys() {
            if key.starts_with("b/.Article_diff_") {
                std::fs::remove_file(site.store.file(&key)).unwrap();
            }
        }
    };
    sweep(&site, &words, 20, || site.delete("jobs"), check);
}

#[test]
#[ignore = "thorough"]
fn a_restore_with_references_continues_on_any_machine() {
    let source = shop(24);
    let archive = source.run("col backup Article -o b --activate-tenants");
    let archive = source.path().join(archive.succeeds().path());
    let site = Site::of(World::new(Settings::default()));
    let store = site.world.store();
    let empty = site.world.store().snapshot();
    let prepare = || {
        site.empty_bucket();
        store.restore(&empty);
    };
    let check = || {
        assert!(store.dump(ARTICLE) == source.store().dump(ARTICLE));
        assert_eq!(store.tenants(ARTICLE), source.store().tenants(ARTICLE));
    };
    let words = format!("col restore {} --batch-size 9", archive.display());
    sweep(&site, &words, 28, prepare, check);
}

#[test]
#[ignore = "thorough"]
fn a_copy_that_blocks_writes_continues_on_any_machine() {
    let site = Site::of(World::with_objects(30));
    let store = site.world.store();
    let before = site.world.store().snapshot();
    let prepare = || {
        site.empty_bucket();
        store.restore(&before);
    };
    let check = || {
        site.world.assert_equal(ARTICLE, "Copy");
        assert_eq!(store.read_only_shards(ARTICLE), [""; 0]);
    };
    let words = "col copy Article Copy --batch-size 10 --catch-up --block-writes --force";
    sweep(&site, words, 36, prepare, check);
}

#[test]
#[ignore = "thorough"]
fn a_clear_continues_on_any_machine_by_either_method() {
    let site = Site::of(World::with_objects(30));
    let store = site.world.store();
    let before = site.world.store().snapshot();
    let definition = store.definition(ARTICLE);
    let prepare = || {
        site.empty_bucket();
        store.restore(&before);
    };
    let check = || {
        assert_eq!(
            (store.count(ARTICLE), store.definition(ARTICLE)),
            (0, definition.clone())
        )
    };
    for method in ["by-id", "recreate"] {
        let words = format!("col clear Article --force --method {method} --batch-size 10");
        sweep(&site, &words, 44, prepare, check);
    }
}

/// Runs the command again and again, killed a little later each time, until `is_far_enough`.
fn kill_until(site: &Site, words: &str, is_far_enough: impl Fn() -> bool) {
    let before = site.world.store().snapshot();
    for request in (4..).step_by(4) {
        site.empty_bucket();
        site.world.store().restore(&before);
        let ended = site.run_until(words, request, Signal::KILL);
        assert_eq!(ended.code, None, "{ended:#?}");
        if is_far_enough() {
            return;
        }
    }
}

#[test]
#[ignore = "thorough"]
fn anybody_can_unblock_a_collection_whose_machine_is_gone() {
    let site = Site::of(World::with_objects(200));
    let store = site.world.store();
    let words =
        format!("col backup Article -o {ARCHIVES} --block-writes --batch-size 10 {CHECKPOINT}");
    kill_until(&site, &words, || {
        !store.read_only_shards(ARTICLE).is_empty()
    });
    let job = site.unfinished().unwrap();
    let shown = site
        .run(&format!("jobs show {job} {CHECKPOINT}"))
        .succeeds();
    assert!(
        shown.stdout.contains("writes to `Article` are blocked"),
        "{shown:#?}"
    );
    site.run(&format!("jobs cancel {job} {CHECKPOINT}"))
        .succeeds();
    assert_eq!(store.read_only_shards(ARTICLE), [""; 0]);
    assert_eq!(site.jobs(), [Value::Null; 0]);
    site.run(&format!("jobs prune {CHECKPOINT}")).succeeds();
    let mut keys = site.store.keys();
    keys.retain(|key| key.starts_with("jobs/") || key.contains("_full_"));
    assert_eq!(keys, [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_killed_clear_by_re_creation_is_taken_over_only_by_its_id() {
    let site = Site::of(World::with_objects(30));
    let words = format!("col clear Article --force --resume {CHECKPOINT}");
    kill_until(&site, &words, || site.unfinished().is_some());
    let before = site.bucket();
    let refused = site.run(&words).exits(Exit::Mismatch);
    assert!(site.bucket() == before && site.world.store().count(ARTICLE) == 30);
    site.run(&printed(&refused, "jobs resume")).succeeds();
    assert_eq!(site.world.store().count(ARTICLE), 0);
}

#[test]
#[ignore = "thorough"]
fn the_printed_command_continues_where_the_job_has_stopped_and_runs_no_recorded_hook() {
    let site = Site::of(World::new(Settings {
        api_key: Some("s3cret".to_owned()),
        ..Settings::default()
    }));
    site.world.store().fill(ARTICLE, 400, 4, 1);
    std::fs::write(site.world.at("key"), "s3cret").unwrap();
    let words = "col backup Article -o b --checkpoint shared --batch-size 5 --api-key-file key";
    let mut command = site.command(words);
    command.args(["--on-success", "touch hook-with-s3cret"]);
    let stopped = site
        .signal_at(command, 40, Signal::TERM)
        .exits(Exit::Interrupted);
    let world = &site.world;
    let resumed = site.run(&printed(&stopped, "jobs resume")).succeeds();
    resumed.assert_says("resumed: ");
    assert!(!resumed.stderr.contains(", 0 of 400"), "{resumed:#?}");
    assert_eq!(
        site.digest(&resumed.path().display().to_string(), ""),
        Site::of(World::with_objects(400)).expected_digest()
    );
    assert!(!world.path().join("hook-with-s3cret").exists());
    let found = std::process::Command::new("grep")
        .args(["-r", "s3cret", &world.at("shared")])
        .status();
    assert_eq!(found.unwrap().code(), Some(1));
    assert_eq!(world.archives("machine-0/elysiactl/scratch"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_run_continues_on_any_machine_and_its_nights_do_not_pile_up() {
    let site = Site::of(World::with_objects(20));
    site.world.store().fill("Book", 200, 4, 2);
    let night = format!("col backup --all -o {ARCHIVES} --batch-size 10 --resume {CHECKPOINT}");
    let has_one = || {
        site.store
            .keys()
            .iter()
            .any(|key| key.starts_with("b/Book_full"))
    };
    let before = site.world.store().snapshot();
    for request in (40..).step_by(20) {
        site.empty_bucket();
        site.world.store().restore(&before);
        assert_eq!(site.run_until(&night, request, Signal::KILL).code, None);
        if has_one() {
            break;
        }
    }
    site.run(&night)
        .succeeds()
        .assert_says("`Article` is skipped");
    assert_eq!(site.archives().len(), 2);
    let in_checkpoint = || {
        site.store
            .keys()
            .iter()
            .filter(|key| key.starts_with("jobs/"))
            .count()
    };
    site.run(&night).succeeds();
    let after_two = (in_checkpoint(), site.jobs().len());
    site.run(&night).succeeds();
    assert_eq!((in_checkpoint(), site.jobs().len()), after_two);
    assert_eq!(site.archives().len(), 6);
}

/// A slow backup that has blocked writes, and whose checkpoint has just met this fault.
fn blocking_while_the_store_fails(site: &Site, flags: &str, fault: StoreFault) -> Running {
    let store = site.world.store();
    let (tell, told) = channel();
    let words = "col backup Article -o b --block-writes --rate 5/s --batch-size 5";
    let running = start(site.command(&format!("{words} {flags} {CHECKPOINT}")));
    while store.read_only_shards(ARTICLE).is_empty() {
        assert!(!running.has_ended(), "{:#?}", running.wait());
        std::thread::sleep(Duration::from_millis(1));
    }
    site.store.fail(move |_, _| {
        let _ = tell.send(());
        Some(fault)
    });
    told.recv().unwrap();
    running
}

#[test]
fn a_signal_ends_the_block_although_the_store_is_silent() {
    let site = Site::of(World::with_objects(2000));
    let running = blocking_while_the_store_fails(&site, "", StoreFault::Silence);
    running.signal(Signal::TERM);
    running.wait().exits(Exit::Interrupted);
    assert_eq!(site.world.store().read_only_shards(ARTICLE), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_job_gives_up_on_its_checkpoint_and_ends_the_block() {
    let site = Site::of(World::with_objects(2000));
    let running = blocking_while_the_store_fails(&site, "--retry-for 1s", StoreFault::SlowDown);
    let ended = running.wait().exits(Exit::Exhausted);
    assert_eq!(site.world.store().read_only_shards(ARTICLE), [""; 0]);
    site.store.heal();
    site.run(&format!(
        "{} --rate 9000/s --batch-size 500",
        printed(&ended, "jobs resume")
    ))
    .succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_backup_without_the_flag_leaves_the_archive_and_names_the_checkpoint() {
    let site = Site::of(World::with_objects(200));
    let words = format!("col backup Article -o {ARCHIVES} --batch-size 10");
    let has_parts = || site.store.keys().iter().any(|key| key.contains("/part-"));
    kill_until(&site, &format!("{words} {CHECKPOINT}"), has_parts);
    let other = site.run(&words).succeeds();
    let resumed = site.run(&printed(&other, "jobs resume")).succeeds();
    resumed.assert_says("resumed: ");
    assert_eq!(site.archives().len(), 2);
}
