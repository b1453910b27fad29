//! `--append-only`: a key that may neither delete nor replace an object is enough for everything but a prune.

use std::sync::{Arc, Mutex};

use axum::http::Method;
use support::program::{Ended, Exit};

use crate::stores::backups::{Place, file_name, places};
use crate::stores::desk::Desk;
use crate::stores::object_store::{BUCKET, DENIED, StoreFault};

const FROM: &str = "--from s3://backups/nightly";
const BACKUP: &str = "col backup Article -o s3://backups/nightly --append-only --batch-size 40";

/// A bucket that refuses every deletion and every second write of a key, and remembers the attempts.
struct WriteOnce {
    desk: Desk,
    place: Place,
    attempts: Arc<Mutex<Vec<String>>>,
}

impl WriteOnce {
    fn with(objects: usize) -> Self {
        let desk = Desk::with(objects);
        let [_, place] = places(&desk);
        let attempts = Arc::default();
        WriteOnce {
            desk,
            place,
            attempts,
        }
    }

    fn policy(&self) -> impl Fn(&Method, &str) -> Option<StoreFault> + use<> {
        let bucket = self.desk.store.file("");
        let attempts = self.attempts.clone();
        move |method, path| {
            let key = path.trim_start_matches(&format!("/{BUCKET}/"));
            let is_refused = match *method {
                Method::PUT => bucket.join(key).exists(),
                _ => matches!(*method, Method::POST | Method::DELETE),
            };
            is_refused.then(|| {
                attempts.lock().unwrap().push(format!("{method} {path}"));
                DENIED
            })
        }
    }

    #[track_caller]
    fn run(&self, words: &str) -> Ended {
        self.desk.store.fail(self.policy());
        let ended = self.desk.run(words);
        let attempts = self.attempts.lock().unwrap();
        assert!(attempts.is_empty(), "{words}: {attempts:?}");
        ended
    }

    /// Kills the program at its next upload but `number`; `None` if it was killed.
    fn kill(&self, words: &str, number: usize) -> Option<Ended> {
        let is_put = |method: &Method| method == Method::PUT;
        self.desk
            .run_among_faults(words, number, is_put, self.policy())
    }

    /// Starts a backup, and kills it after its first parts.
    fn interrupt(&self, words: &str) {
        self.desk.store.fail(self.policy());
        let words = format!("{words} --workers 1");
        self.desk
            .run_killed(&words, 3, ("GET", "/v1/objects?class=Article&limit=40"));
    }

    /// Two prunes with a key that may delete, the second one two hours later. Returns the keys that are left.
    fn prune(&self, keep: usize) -> Vec<String> {
        self.desk.store.heal();
        for _ in 0..2 {
            let words =
                format!("backups prune {FROM} --keep-last {keep} --force --state-dir other");
            self.desk.run(&words).succeeds();
            self.place.age_deletions();
        }
        self.desk.store.keys()
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_killed_at_each_upload_is_resumed_without_a_second_write() {
    let backup = format!("{BACKUP} --resume --verify --workers 1");
    for number in support::sample::one_in(6, 0..) {
        let bucket = WriteOnce::with(70);
        if let Some(ended) = bucket.kill(&backup, number) {
            ended.succeeds();
            assert!(number > 10, "only {number} uploads");
            return;
        }
        let archive = bucket.run(&backup).succeeds().path();
        bucket
            .run(&format!("col verify {} --live", archive.display()))
            .succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_repeated_batch_with_other_objects_gets_a_part_of_its_own() {
    let bucket = WriteOnce::with(70);
    let backup = format!("{BACKUP} --resume --workers 1");
    // The first part arrives, and the backup is told that it has not.
    let first = Mutex::new(true);
    let folder = bucket.place.folder.clone();
    bucket.desk.store.fail(move |method, path| {
        let is_part = method == Method::PUT && path.contains("/objects/part-");
        let is_lost = is_part && std::mem::take(&mut *first.lock().unwrap());
        let has_failed = !*first.lock().unwrap() && path.contains("/objects/part-");
        let refusal = has_failed.then_some(DENIED);
        is_lost.then_some(StoreFault::ResetAfter).or(refusal)
    });
    bucket.desk.run(&backup).exits(Exit::Unauthorised);
    // Another size of batch makes it hold other objects.
    let resumed = bucket.run(&backup.replace("40", "30")).succeeds();
    let archive = resumed.path();
    let parts = std::fs::read_dir(folder.join(file_name(&archive)).join("objects")).unwrap();
    let names = parts.map(|part| file_name(&part.unwrap().path()));
    let firsts = names.filter(|name| name.starts_with("part-00000-00000000-"));
    assert_eq!(firsts.count(), 2);
    bucket
        .run(&format!("col restore {} --name Copy", archive.display()))
        .succeeds();
    bucket.desk.world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn readers_need_no_flag_and_another_key_prunes_all_that_is_left() {
    let bucket = WriteOnce::with(130);
    let old = file_name(&bucket.run(&format!("{BACKUP} --verify")).succeeds().path());
    for words in [
        format!("backups ls {FROM}"),
        format!("col verify {old} {FROM}"),
        format!("col restore {FROM} --latest --name Copy --verify"),
    ] {
        let ended = bucket.run(&words).succeeds();
        assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    }
    bucket.interrupt(BACKUP);
    let job = bucket.desk.world.unfinished().unwrap();
    let cancelled = bucket.run(&format!("jobs cancel {job} --force")).succeeds();
    assert!(cancelled.stderr.contains("backups prune"), "{cancelled:#?}");
    // A host that never comes back.
    bucket.interrupt(&format!("{BACKUP} --state-dir lost"));
    std::fs::remove_dir_all(bucket.desk.world.at("lost")).unwrap();
    bucket.interrupt(BACKUP);
    let new = file_name(&bucket.run(&format!("{BACKUP} --restart")).succeeds().path());
    let listed = bucket.run(&format!("backups ls {FROM} --json")).succeeds();
    let statuses: Vec<_> = listed
        .json()
        .iter()
        .map(|it| it["status"].clone())
        .collect();
    assert_eq!(statuses[..2], ["verified", "complete"]);

    bucket.run(&format!("col verify {new} {FROM}")).succeeds();
    let is_expected = |key: &str| {
        key.contains(&new) || key.contains(".backup_catalog.json") || key.ends_with(".append-only")
    };
    let mut left = bucket.prune(1);
    left.retain(|key| !is_expected(key));
    assert_eq!(left, [""; 0]);
    bucket
        .run(&format!("col verify {new} {FROM} --live"))
        .succeeds();
    bucket.run(BACKUP).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_second_host_is_locked_out_and_a_running_restore_keeps_its_archive() {
    let bucket = WriteOnce::with(130);
    let old = file_name(&bucket.run(BACKUP).succeeds().path());
    let restore = format!("col restore {old} {FROM} --name Copy --batch-size 40 --resume");
    bucket
        .desk
        .run_killed(&restore, 2, ("POST", "/v1/batch/objects"));

    let other_host = format!("{BACKUP} --state-dir other");
    let (arrived, arrival) = std::sync::mpsc::channel();
    bucket.desk.store.fail(move |method, path| {
        let is_part = method == Method::PUT && path.contains("/objects/part-");
        (is_part && arrived.send(()).is_ok()).then_some(StoreFault::Silence)
    });
    let running = support::program::start(bucket.desk.command(BACKUP));
    arrival.recv().unwrap();
    bucket.desk.run(&other_host).exits(Exit::Locked);
    running.signal(rustix::process::Signal::KILL);
    running.wait();
    bucket.run(&format!("{BACKUP} --resume")).succeeds();

    // An archive of the same second has the same name with a number.
    let is_there = |keys: Vec<String>| {
        keys.iter()
            .any(|key| key.contains(&old) && !key.contains(&format!("{old}_")))
    };
    assert!(is_there(bucket.prune(1)));
    bucket.run(&restore).succeeds();
    assert!(!is_there(bucket.prune(1)));
}

#[test]
#[ignore = "thorough"]
fn encrypted_differentials_are_written_once_too() {
    let bucket = WriteOnce::with(130);
    let public = bucket.run("key new secret").succeeds().stdout;
    let backup = format!(
        "{BACKUP} --differential --encrypt-to {} --resume",
        public.trim()
    );
    bucket.interrupt(&backup);
    bucket.run(&backup).succeeds();
    let differential = file_name(&bucket.run(&backup).succeeds().path());
    assert!(differential.contains("_diff_"), "{differential}");
    let restore = format!("col restore {FROM} --latest --name Copy --decrypt-with secret");
    bucket.run(&restore).succeeds();
    bucket.desk.world.assert_equal("Article", "Copy");
}

#[test]
fn a_profile_asks_for_it_in_a_folder_too_and_excludes_what_deletes() {
    let desk = Desk::with(30);
    let config = desk.world.path().join("config/elysiactl");
    std::fs::create_dir_all(&config).unwrap();
    let profile = "[profile.default]\nappend_only = true\n";
    std::fs::write(config.join("config.toml"), profile).unwrap();
    for flags in ["--format json", "--verify --keep-last 1"] {
        let refused = desk.run(&format!("col backup Article -o out {flags}"));
        assert!(refused.exits(Exit::Usage).stderr.contains("`append_only`"));
    }
    desk.run("col backup Article -o out --verify").succeeds();
    desk.run("col clear Article --backup-to out --force")
        .succeeds();
    assert!(desk.world.path().join("out/.append-only").exists());
    desk.run("backups prune --from out --keep-last 1 --force")
        .succeeds();
    desk.run("col restore --from out --latest --name Copy")
        .succeeds();
    assert_eq!(desk.world.store().count("Copy"), 30);
}
