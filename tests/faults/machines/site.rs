//! A server and an object store. Every process starts with an empty state folder, as on a new machine.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use support::object_store::ObjectStore;
use support::program::{Ended, Running, World, start};

use super::lines;

pub const CHECKPOINT: &str = "--checkpoint s3://backups/jobs";
pub const ARCHIVES: &str = "s3://backups/b";

type Action = Arc<dyn Fn() + Send + Sync>;

pub struct Site {
    pub world: World,
    pub store: ObjectStore,
    machines: AtomicUsize,
    /// Runs at each request to the server.
    on_request: Arc<Mutex<Option<Action>>>,
}

/// A process that is suspended. If its last request went to the store, that request has not arrived yet.
pub struct Suspended {
    running: Running,
    arrive: Sender<()>,
}

impl Suspended {
    pub fn continue_to_its_end(self) -> Ended {
        drop(self.arrive);
        self.running.signal(Signal::CONT);
        self.running.wait()
    }
}

impl Site {
    pub fn of(world: World) -> Site {
        let on_request: Arc<Mutex<Option<Action>>> = Arc::default();
        let listener = on_request.clone();
        world.sandbox.on_request(move |request| {
            let action = listener.lock().unwrap().clone();
            if request.status.is_none()
                && let Some(action) = action
            {
                action();
            }
        });
        Site {
            world,
            store: ObjectStore::start(),
            machines: AtomicUsize::new(0),
            on_request,
        }
    }

    pub fn command(&self, words: &str) -> Command {
        let machine = format!("machine-{}", self.machines.fetch_add(1, Ordering::Relaxed));
        let mut command = self.world.command(words);
        command
            .envs(self.store.environment())
            .env("XDG_STATE_HOME", self.world.at(&machine));
        command
    }

    #[track_caller]
    pub fn run(&self, words: &str) -> Ended {
        start(self.command(words)).wait()
    }

    /// Starts the program, and sends it a signal at its request with this number to the server or the store. A
    /// request to the store waits while the process is suspended. The second value is set once the signal is sent.
    fn start_with(
        &self,
        command: Command,
        number: usize,
        signal: Signal,
    ) -> (Suspended, Arc<OnceLock<()>>) {
        let left = AtomicUsize::new(number);
        let victim = Arc::<OnceLock<Pid>>::default();
        let sent = Arc::<OnceLock<()>>::default();
        let (arrive, arrived) = channel::<()>();
        let pid = victim.clone();
        let was_sent = sent.clone();
        let arrived = Mutex::new(arrived);
        let count = Arc::new(move || {
            let is_due = left.fetch_sub(1, Ordering::SeqCst) == 1;
            if is_due {
                let _ = kill_process(*pid.wait(), signal);
                was_sent.get_or_init(|| ());
            }
            is_due
        });
        let at_server = count.clone();
        *self.on_request.lock().unwrap() = Some(Arc::new(move || _ = at_server()));
        self.store.fail(move |_, _| {
            if count() && signal == Signal::STOP {
                let _ = tokio::task::block_in_place(|| arrived.lock().unwrap().recv());
            }
            None
        });
        let running = start(command);
        victim.get_or_init(|| Pid::from_raw(running.pid()).unwrap());
        (Suspended { running, arrive }, sent)
    }

    fn heal(&self) {
        *self.on_request.lock().unwrap() = None;
        self.store.heal();
    }

    /// The result of the program, which has no exit code if it came as far as this request.
    #[track_caller]
    pub fn run_until(&self, words: &str, number: usize, signal: Signal) -> Ended {
        self.signal_at(self.command(words), number, signal)
    }

    #[track_caller]
    pub fn signal_at(&self, command: Command, number: usize, signal: Signal) -> Ended {
        let ended = self.start_with(command, number, signal).0.running.wait();
        self.heal();
        self.world.wait_until_idle();
        ended
    }

    /// Suspends the program at this request. The error is its result, if it has ended before.
    /// The server need not become idle, because the program may have sent only a part of another request.
    pub fn suspend_at(&self, words: &str, number: usize) -> Result<Suspended, Ended> {
        let (suspended, sent) = self.start_with(self.command(words), number, Signal::STOP);
        while sent.get().is_none() && !suspended.running.has_ended() {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        self.heal();
        match sent.get() {
            Some(()) => Ok(suspended),
            None => Err(suspended.running.wait()),
        }
    }

    /// The jobs in the checkpoint.
    pub fn jobs(&self) -> Vec<Value> {
        lines(
            &self.run(&format!("jobs ls --json {CHECKPOINT}")).succeeds(),
            "job",
        )
    }

    /// The id of an unfinished job.
    pub fn unfinished(&self) -> Option<String> {
        let job = self.jobs().into_iter().find(|it| it["status"] != "done");
        job.map(|it| it["job"].as_str().unwrap().to_owned())
    }

    /// The finished archives, oldest first.
    pub fn archives(&self) -> Vec<String> {
        let listed = self.run(&format!("backups ls --from {ARCHIVES} --json"));
        let path = |it: &Value| format!("{ARCHIVES}/{}", it["file"].as_str().unwrap());
        lines(&listed.succeeds(), "backup")
            .iter()
            .map(path)
            .collect()
    }

    /// The digest of an archive that is whole. A part that is not in the manifest is damage.
    #[track_caller]
    pub fn digest(&self, archive: &str, flags: &str) -> Value {
        let ended = self.run(&format!("col verify {archive} --json {flags}"));
        lines(&ended.succeeds(), "verification")[0]["digest"].clone()
    }

    /// The digest of a backup in one process, without a checkpoint.
    pub fn expected_digest(&self) -> Value {
        let ended = self.run("col backup Article -o plain --activate-tenants");
        self.digest(&ended.succeeds().path().display().to_string(), "")
    }

    /// Deletes the checkpoint and the archives.
    pub fn empty_bucket(&self) {
        self.delete("jobs");
        self.delete("b");
    }

    pub fn delete(&self, folder: &str) {
        self.store.wait_until_idle();
        let _ = std::fs::remove_dir_all(self.store.file(folder));
    }

    /// Every key of the bucket with its bytes.
    pub fn bucket(&self) -> Vec<(String, Vec<u8>)> {
        let with_bytes = |key: String| (key.clone(), std::fs::read(self.store.file(&key)).unwrap());
        self.store.keys().into_iter().map(with_bytes).collect()
    }
}
