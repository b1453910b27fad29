//! One job in several shares.

use elysiactl::sandbox::ObjectFault;
use rustix::process::Signal;
use support::program::{Exit, start};

use super::site::{ARCHIVES, CHECKPOINT, Site};
use super::*;

pub const FINISH: &str = "jobs finish --run-id night --checkpoint s3://backups/jobs";

pub fn task(words: &str, index: u32, count: u32) -> String {
    format!("{words} --partition {index}/{count} --run-id night {CHECKPOINT}")
}

/// A folder archive of the shop with several parts.
pub fn archive_of(source: &World) -> String {
    let words = "col backup Article -o b --format jsonl --activate-tenants --batch-size 6";
    let archive = source.path().join(source.run(words).succeeds().path());
    archive.display().to_string()
}

/// Kills the first of two tasks, which plans, and the second, which finishes, at each request of a sample.
fn sweep(site: &Site, words: &str, latest_start: usize, prepare: impl Fn(), check: impl Fn()) {
    for killed in 0..2 {
        for (done, request) in points(131, latest_start).enumerate() {
            prepare();
            let mut was_killed = false;
            for index in 0..2 {
                let words = task(words, index, 2);
                let first =
                    (index == killed).then(|| site.run_until(&words, request, Signal::KILL));
                was_killed |= first.as_ref().is_some_and(|it| it.code.is_none());
                let ended = first.filter(|it| it.code.is_some());
                let ended = ended.unwrap_or_else(|| site.run(&words));
                let is_late = ended.code == Some(8) && ended.stderr.contains("and is finished");
                assert!(
                    ended.code == Some(0) || is_late,
                    "request {request}: {ended:#?}"
                );
            }
            site.run(FINISH).succeeds();
            check();
            if !was_killed {
                println!("{done} of {done} crash points of task {killed}: {words}");
                assert!(request > 30);
                break;
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_is_one_archive_wherever_a_task_is_killed() {
    let site = Site::of(shop(36));
    let expected = site.expected_digest();
    let words = format!("col backup Article -o {ARCHIVES} --activate-tenants --batch-size 9");
    let check = || {
        let [archive] = &site.archives()[..] else {
            panic!("{:?}", site.store.keys());
        };
        assert_eq!(site.digest(archive, ""), expected);
        assert_eq!(site.world.store().tenants(ARTICLE)["b"], Activity::Cold);
    };
    sweep(&site, &words, 26, || site.empty_bucket(), check);
}

#[test]
#[ignore = "thorough"]
fn a_restore_is_one_collection_wherever_a_task_is_killed() {
    let source = shop(24);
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
    let words = format!("col restore {}", archive_of(&source));
    sweep(&site, &words, 38, prepare, check);
}

/// Runs all tasks at the same time.
fn all_at_once(site: &Site, words: &str, count: u32) -> Vec<Ended> {
    let started = (0..count).map(|index| start(site.command(&task(words, index, count))));
    let started: Vec<_> = started.collect();
    let ended = started.into_iter().map(|it| it.wait().succeeds()).collect();
    site.delete("jobs");
    ended
}

#[test]
#[ignore = "thorough"]
fn tasks_that_start_together_make_an_encrypted_base_and_its_differential_and_restore_them() {
    let site = Site::of(shop(90));
    let store = site.world.store();
    for name in ["a", "index"] {
        let public = site.run(&format!("key new {name}.key")).succeeds().stdout;
        std::fs::write(site.world.at(&format!("{name}.pub")), public).unwrap();
    }
    let night = format!(
        "col backup Article -o {ARCHIVES} --differential --encrypt-to @a.pub --index-key index.key --activate-tenants --verify --format parquet"
    );
    all_at_once(&site, &night, 4);
    for old in store.dump(ARTICLE).iter().step_by(9) {
        set_property(store, old, "title", "changed".into());
    }
    let gone = &store.dump(ARTICLE)[1];
    store.put(ARTICLE, &gone.tenant, gone.id, None);
    all_at_once(&site, &night, 3);
    let [_, differential] = &site.archives()[..] else {
        panic!("{:?}", site.store.keys());
    };
    assert!(differential.contains("_diff_"));
    assert_eq!(
        site.digest(differential, "--decrypt-with a.key"),
        site.expected_digest()
    );
    let before = store.dump(ARTICLE);
    let tenants = store.tenants(ARTICLE);
    site.run("col rm Article --force").succeeds();
    all_at_once(
        &site,
        &format!("col restore {differential} --decrypt-with a.key --verify"),
        3,
    );
    assert!(store.dump(ARTICLE) == before && store.tenants(ARTICLE) == tenants);
}

#[test]
#[ignore = "thorough"]
fn shares_that_merge_into_tenants_do_not_take_each_other_for_strangers() {
    let site = Site::of(shop(60));
    let store = site.world.store();
    store.set_activity(ARTICLE, "b", Activity::Hot);
    let archive = archive_of(&site.world);
    let before = store.dump(ARTICLE);
    for old in &before {
        set_property(store, old, "title", "changed".into());
    }
    all_at_once(&site, &format!("col restore {archive} --merge --force"), 3);
    assert!(store.dump(ARTICLE) == before);
}

#[test]
#[ignore = "thorough"]
fn only_the_step_that_finishes_tells_of_success_and_finish_names_the_missing_shares() {
    let site = Site::of(World::with_objects(120));
    std::fs::write(site.world.at("hook"), "echo >> ran\n").unwrap();
    let words =
        format!("col backup Article -o {ARCHIVES} --verify --keep-last 1 --metrics-file m.prom");
    let with_hook = |words: &str| {
        let mut command = site.command(words);
        command.args(["--on-success", "/bin/sh hook"]);
        start(command).wait()
    };
    let read = |name: &str| std::fs::read_to_string(site.world.at(name)).unwrap_or_default();
    site.run(&words).succeeds();
    std::fs::remove_file(site.world.at("m.prom")).unwrap();
    let old = site.archives();
    for index in [2, 0, 2] {
        let ended = with_hook(&task(&words, index, 4)).succeeds();
        ended.assert_says("is not finished");
        assert_eq!(ended.stdout, "");
    }
    let missing = with_hook(FINISH).exits(Exit::Exhausted);
    missing.assert_says("2 of 4 shares are missing: 1, 3");
    let [job] = &site.jobs()[..] else { panic!() };
    let done = job["objects_done"].as_u64().unwrap();
    assert!(
        (55..=65).contains(&done) && job["run_id"] == "night",
        "{job}"
    );
    assert!(read("ran").is_empty() && !read("m.prom").contains("last_success_timestamp_seconds{"));
    assert_eq!(site.archives(), old);

    let watching = start(site.command(&format!("jobs watch --run-id night {CHECKPOINT}")));
    watching.shows("2 of 4 shares done");
    let as_json = start(site.command(&format!("jobs watch night --json {CHECKPOINT}")));
    as_json.prints();
    with_hook(&task(&words, 3, 4)).succeeds();
    let last = with_hook(&task(&words, 1, 4)).succeeds();
    assert!(watching.wait().succeeds().stdout.contains("120 objects"));
    let status = &lines(&as_json.wait().succeeds(), "status")[0];
    assert_eq!(
        json!([
            status["kind"],
            status["shares_done"],
            status["objects_done"],
            status["job"]
        ]),
        json!(["backup", 2, done, job["job"]])
    );
    assert_eq!(site.archives(), [last.stdout.trim()]);
    assert!(read("m.prom").contains("last_success_timestamp_seconds{"));
    assert_eq!(with_hook(FINISH).succeeds().stdout, last.stdout);
    assert_eq!(read("ran"), "\n");
}

#[test]
#[ignore = "thorough"]
fn the_command_that_finish_prints_does_the_missing_shares() {
    let site = Site::of(World::with_objects(50));
    site.run(&task("col backup Article -o b", 1, 3)).succeeds();
    let missing = site.run(FINISH).exits(Exit::Exhausted);
    let archive = site
        .run(&printed(&missing, "jobs resume"))
        .succeeds()
        .path();
    assert_eq!(
        site.digest(&archive.display().to_string(), ""),
        site.expected_digest()
    );
}

#[test]
#[ignore = "thorough"]
fn rejected_objects_of_all_shares_make_the_job_incomplete() {
    let site = Site::of(World::with_objects(24));
    let archive = archive_of(&site.world);
    let store = site.world.store();
    let words = format!("col restore {archive} --name Other");
    for old in store.dump(ARTICLE).iter().skip(3).step_by(6) {
        site.world
            .sandbox
            .faults()
            .fail_object(old.id, ObjectFault::Refused);
    }
    site.run(&task(&words, 0, 2)).succeeds();
    let last = site
        .run(&format!("{} --json", task(&words, 1, 2)))
        .exits(Exit::Incomplete);
    let file = lines(&last, "summary")[0]["rejects_files"][0].clone();
    let rejects = std::fs::read_to_string(file.as_str().unwrap()).unwrap();
    assert_eq!((rejects.lines().count(), store.count("Other")), (4, 20));
    site.run(FINISH).exits(Exit::Incomplete);
}

#[test]
#[ignore = "thorough"]
fn cancelling_undoes_what_a_killed_share_has_changed_and_frees_the_run_id() {
    let site = Site::of(shop(60));
    let store = site.world.store();
    let words = format!("col backup Article -o {ARCHIVES} --activate-tenants --batch-size 2");
    for request in (40..).step_by(10) {
        site.empty_bucket();
        assert_eq!(
            site.run_until(&task(&words, 0, 1), request, Signal::KILL)
                .code,
            None
        );
        if store.tenants(ARTICLE)["b"] == Activity::Hot {
            break;
        }
    }
    site.run(&format!("jobs cancel night {CHECKPOINT}"))
        .succeeds();
    assert_eq!(store.tenants(ARTICLE)["b"], Activity::Cold);
    assert!(site.store.keys().iter().all(|key| !key.contains("_full_")));
    site.run(&task(&words, 1, 2)).succeeds();
    site.run(&task(&words, 0, 2)).succeeds();
    assert_eq!(site.digest(&site.archives()[0], ""), site.expected_digest());
}

#[test]
#[ignore = "thorough"]
fn the_requests_to_the_store_grow_with_the_number_of_shares_and_not_faster() {
    let site = Site::of(World::with_objects(96));
    let requests = |count: u32| {
        site.empty_bucket();
        site.store.requests();
        for index in 0..count {
            let words = task(&format!("col backup Article -o {ARCHIVES}"), index, count);
            site.run(&words).succeeds();
        }
        site.store.requests().len()
    };
    let few = requests(3);
    let many = requests(12);
    assert!(many < 4 * few, "{few} for 3 shares, {many} for 12");
}
