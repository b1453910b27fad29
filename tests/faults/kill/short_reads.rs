//! Jobs on an archive in a bucket that are killed again and again, each time before they have read all its parts once.

use std::sync::{Arc, Mutex};

use elysiactl::sandbox::{Settings, sample_definition};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, World, start};

const PARTS: usize = 120;
const BACKUP: &str = "col backup Article -o s3://backups/b --format jsonl --batch-size 10 --part-size 1KB --workers 1";
const RESTORE: &str = "col restore --from s3://backups/b --latest Article";
const DRILL: &str = "backups drill --from s3://backups/b --same-cluster";

/// A server with the collection `Article`, and a bucket for its archive.
struct Site {
    world: World,
    bucket: ObjectStore,
}

impl Site {
    fn new(vectorizer: &str) -> Self {
        let world = World::new(Settings {
            modules: vec!["text2vec-openai".to_owned()],
            ..Settings::default()
        });
        let mut definition = sample_definition("Article");
        definition["vectorizer"] = vectorizer.into();
        let reply = support::post(world.sandbox.addr(), "/v1/schema", &definition.to_string());
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        world.store().fill("Article", 10 * PARTS, 4, 1);
        let bucket = ObjectStore::start();
        Site { world, bucket }
    }

    /// Runs the program, and kills it if it asks for more than `most` parts. Also returns how many it has got.
    fn attempt(&self, words: &str, most: usize) -> (Ended, usize) {
        let mut command = self.world.command(words);
        command.envs(self.bucket.environment());
        // Requests wait for this lock until the process id is known.
        let shared = Arc::new(Mutex::new((None::<Pid>, 0)));
        let mut holding = shared.lock().unwrap();
        let seen = shared.clone();
        self.bucket.fail(move |method, path| {
            if method.as_str() != "GET" || !path.contains("/part-") {
                return None;
            }
            let (pid, parts) = &mut *seen.lock().unwrap();
            if *parts < most {
                *parts += 1;
                return None;
            }
            if let Some(pid) = pid.take() {
                kill_process(pid, Signal::KILL).unwrap();
            }
            Some(StoreFault::ResetBefore)
        });
        let running = start(command);
        holding.0 = Pid::from_raw(running.pid());
        drop(holding);
        let ended = running.wait();
        shared.lock().unwrap().0 = None;
        self.bucket.wait_until_idle();
        self.world.wait_until_idle();
        let parts = shared.lock().unwrap().1;
        (ended, parts)
    }

    fn run(&self, words: &str) -> Ended {
        self.attempt(words, usize::MAX).0
    }

    /// Resumes a job until it ends, with at most `most` parts in each attempt. It may read the archive `passes` times. Once
    /// the job has said that it checks the archive from its start, it gets an attempt that can read every part once.
    fn finish(&self, words: &str, mut most: usize, passes: usize) -> Ended {
        let mut all = 0;
        loop {
            let (ended, parts) = self.attempt(&format!("{words} --resume"), most);
            all += parts;
            assert!(
                all <= passes * PARTS,
                "`{words}` has read {all} parts: {ended:#?}"
            );
            if ended.signal.is_none() {
                return ended;
            }
            if ended.stderr.contains("` from its start") {
                most = PARTS;
            }
        }
    }

    /// The recall that the last drill has measured, with the objects that it has searched for.
    fn recalls(&self) -> Value {
        let job = self.world.jobs().pop().unwrap().job;
        let report = self
            .world
            .state_dir()
            .join(format!("jobs/{job}/report.json"));
        let mut report: Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
        let recalls = report["drill"][0]["vectors"].take();
        assert_eq!(recalls[0]["searched"].as_array().unwrap().len(), 100);
        recalls
    }
}

#[test]
#[ignore = "thorough"]
fn the_checksums_are_verified_in_short_attempts() {
    // The plan must find out whether the vectorizer would compute vectors, before the job exists.
    let site = Site::new("text2vec-openai");
    site.run(BACKUP).succeeds();
    for more in ["", "--merge --on-conflict skip --force"] {
        site.finish(&format!("{RESTORE} --name Copy {more}"), PARTS / 3, 3)
            .succeeds();
        site.world.assert_equal("Article", "Copy");
        let first = site.world.store().dump("Copy").swap_remove(0);
        site.world
            .store()
            .put("Copy", &first.tenant, first.id, None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_check_finds_damage_before_anything_is_written() {
    let site = Site::new("none");
    site.run(BACKUP).succeeds();
    let last = site
        .bucket
        .keys()
        .into_iter()
        .rfind(|it| it.contains("/part-"));
    let last = site.bucket.file(&last.unwrap());
    let mut bytes = std::fs::read(&last).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(last, bytes).unwrap();
    let ended = site
        .finish(&format!("{RESTORE} --name Copy"), PARTS / 3, 2)
        .exits(Exit::Difference);
    assert!(ended.stderr.contains("is damaged"), "{ended:#?}");
    assert_eq!(site.world.store().collections(), ["Article"]);
}

#[test]
#[ignore = "thorough"]
fn selected_objects_are_checked_in_short_attempts() {
    let site = Site::new("text2vec-openai");
    site.run(BACKUP).succeeds();
    let words = format!("{RESTORE} --where views>30000");
    site.run(&format!("{words} --name Whole")).succeeds();
    site.finish(&format!("{words} --name Copy"), PARTS / 3, 3)
        .succeeds();
    assert!((1..10 * PARTS).contains(&site.world.store().count("Copy")));
    site.world.assert_equal("Whole", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_drill_measures_the_same_recall_in_short_attempts() {
    let site = Site::new("none");
    site.run(BACKUP).succeeds();
    site.run(DRILL).succeeds();
    let expected = site.recalls();
    site.finish(DRILL, PARTS / 2, 8).succeeds();
    assert_eq!(site.recalls(), expected);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_drill_reads_its_sample_of_an_encrypted_archive_again() {
    let site = Site::new("none");
    let public = site.run("key new a.key").succeeds().stdout;
    site.run(&format!("{BACKUP} --encrypt-to {}", public.trim()))
        .succeeds();
    let words = format!("{DRILL} --decrypt-with a.key");
    site.run(&words).succeeds();
    let expected = site.recalls();
    site.finish(&words, PARTS - 10, 13).succeeds();
    assert_eq!(site.recalls(), expected);
}
