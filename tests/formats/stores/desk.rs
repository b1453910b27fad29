//! The program between a server and an object store.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use axum::http::Method;
use rustix::process::{Pid, Signal, kill_process};
use support::program::{Ended, Moment, World, is_lasting, start};

use crate::stores::object_store::{BUCKET, ObjectStore, StoreFault};

pub struct Desk {
    pub world: World,
    pub store: ObjectStore,
    /// More variables for the program.
    pub variables: Vec<(String, String)>,
}

impl Desk {
    /// One collection `Article` with `objects` objects, and an empty bucket.
    pub fn with(objects: usize) -> Desk {
        Desk {
            world: World::with_objects(objects),
            store: ObjectStore::start(),
            variables: Vec::new(),
        }
    }

    pub fn command(&self, words: &str) -> Command {
        let mut command = self.world.command(words);
        command
            .envs(self.store.environment())
            .envs(self.variables.clone());
        command
    }

    #[track_caller]
    pub fn run(&self, words: &str) -> Ended {
        start(self.command(words)).wait()
    }

    /// Runs the program and kills it right after the server has done what it asked for.
    #[track_caller]
    pub fn run_killed(&self, words: &str, number: u64, kind: (&str, &str)) {
        let command = self.command(words);
        let ended = self
            .world
            .kill_command(command, number, kind, Moment::After);
        assert_eq!(ended.code, None, "it was not killed: {ended:?}");
    }

    /// Runs the program while requests to the object store fail as `plan` says, and kills it at the next request but `number` that
    /// `is_counted`. `None` if it was killed: it may end before.
    pub fn run_among_faults(
        &self,
        words: &str,
        number: usize,
        is_counted: fn(&Method) -> bool,
        plan: impl Fn(&Method, &str) -> Option<StoreFault> + Send + Sync + 'static,
    ) -> Option<Ended> {
        let left = AtomicUsize::new(number);
        let victim: Arc<OnceLock<Pid>> = Arc::default();
        let killer = victim.clone();
        self.store.fail(move |method, path| {
            if is_counted(method) && left.fetch_sub(1, Ordering::SeqCst) == 0 {
                let _ = kill_process(*killer.wait(), Signal::KILL);
            }
            plan(method, path)
        });
        let running = start(self.command(words));
        victim.set(Pid::from_raw(running.pid()).unwrap()).unwrap();
        let ended = running.wait();
        self.store.heal();
        ended.code.is_some().then_some(ended)
    }

    /// All archives of the bucket are whole, and nothing else is there.
    #[track_caller]
    pub fn assert_whole(&self, archive: &str) {
        self.run(&format!("col verify {archive} --live")).succeeds();
        let keys = self.store.keys();
        let archives: Vec<&str> = keys
            .iter()
            .filter_map(|key| key.strip_suffix("manifest.json"))
            .collect();
        assert!(!archives.is_empty());
        for key in &keys {
            let is_beside = is_lasting(key);
            let is_of_an_archive = archives.iter().any(|archive| key.starts_with(archive));
            let is_unfinished = key.ends_with("_UNFINISHED");
            assert!(
                is_beside || is_of_an_archive && !is_unfinished,
                "`{key}` is left over"
            );
        }
        for archive in archives {
            self.run(&format!("col verify s3://{BUCKET}/{archive}"))
                .succeeds();
        }
    }
}
