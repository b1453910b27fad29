//! Runs the real program against a sandbox in this process, as a user would, and signals or kills it at a chosen
//! request.
//!
//! A child inherits no variable of the machine: it has its own home, state folder and server address. It is killed when
//! its handle is dropped; a test fails if it waits for longer than ten minutes.

mod child;
mod exit;
mod pty;
pub mod schema;
mod triggers;
pub mod words;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Fault, RequestInfo, Rule, Sandbox, Settings, Snapshot, Store, When};
use elysiactl::testing::journal::{State, StateDir};
use elysiactl::testing::recorded::list_jobs;
use serde_json::Value;
use tokio::runtime::Runtime;

pub use child::{Ended, Running, has_passed_alone, start};
pub use exit::Exit;
pub use pty::Pty;

use child::{STUCK, executable};
use triggers::{Trigger, Triggers};

/// When a child is killed, relative to the request that triggers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// The server does not process the request.
    Before,
    /// The server processes the request, but the child gets no reply. Objects are stored and not indexed.
    After,
}

/// True for the hidden files that stay beside finished archives.
pub fn is_lasting(name: &str) -> bool {
    let ends = [
        ".report.json",
        ".report.html",
        ".verified.json",
        // A backup that is killed in its verification cannot know who has deactivated a tenant, and marks it as due.
        ".restored",
        ".backup_catalog.json",
    ];
    let name = name.trim_end_matches(".age");
    ends.iter().any(|end| name.ends_with(end)) || name.split('/').any(|it| it == ".runs")
}

/// A server, a folder, and the settings to run the program with both.
pub struct World {
    pub sandbox: Sandbox,
    triggers: Triggers,
    transport: Option<&'static str>,
    folder: tempfile::TempDir,
    /// Serves the sandbox for as long as the world exists.
    _runtime: Runtime,
}

impl World {
    pub fn new(settings: Settings) -> World {
        World::over(settings, Store::new())
    }

    /// A server with `objects` objects in the collection `Article`.
    pub fn with_objects(objects: usize) -> World {
        let world = World::new(Settings::default());
        world.store().fill("Article", objects, 4, 1);
        world
    }

    /// A server with the data of `snapshot`.
    pub fn like(snapshot: &Snapshot) -> World {
        let world = World::new(Settings::default());
        world.store().restore(snapshot);
        world
    }

    pub fn over(settings: Settings, store: Store) -> World {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let sandbox = runtime
            .block_on(Sandbox::start_with(settings, store))
            .unwrap();
        // A trigger or a fault that names a REST request also matches the gRPC call that does the same.
        sandbox.name_calls_as_routes();
        let triggers = Triggers::default();
        let listener = triggers.clone();
        sandbox.on_request(move |request| listener.on_request(request));
        World {
            sandbox,
            triggers,
            transport: None,
            folder: crate::memory_folder(),
            _runtime: runtime,
        }
    }

    /// Limits the program to REST. By default it uses gRPC, as it does for users.
    pub fn over_rest(self) -> World {
        World {
            transport: Some("rest"),
            ..self
        }
    }

    /// Delays every reply for so long that the program takes the server for a remote one.
    pub fn far_away(self) -> World {
        self.move_far_away();
        self
    }

    /// Like [`World::far_away`], from now on.
    pub fn move_far_away(&self) {
        self.sandbox.set_round_trip(Duration::from_millis(31));
    }

    pub fn store(&self) -> &Store {
        self.sandbox.store()
    }

    /// The folder in which the program runs.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The full path of a file or folder in it.
    pub fn at(&self, name: &str) -> String {
        self.path().join(name).display().to_string()
    }

    /// The folder in which the program keeps its jobs.
    pub fn state_dir(&self) -> PathBuf {
        self.path().join("state/elysiactl")
    }

    /// All jobs, oldest first.
    pub fn jobs(&self) -> Vec<State> {
        if !self.state_dir().exists() {
            return Vec::new();
        }
        let jobs = list_jobs(&StateDir::open(&self.state_dir()).unwrap()).unwrap();
        jobs.into_iter().map(|job| job.state.unwrap()).collect()
    }

    /// Lets time pass for all jobs and runs, by moving their times back.
    pub fn pass_hours(&self, hours: i64) {
        self.pass_minutes(60 * hours);
    }

    /// The same in minutes.
    pub fn pass_minutes(&self, minutes: i64) {
        for (kind, name) in [("jobs", "state.json"), ("runs", "run.json")] {
            let folders = std::fs::read_dir(self.state_dir().join(kind));
            for folder in folders.into_iter().flatten() {
                let path = folder.unwrap().path().join(name);
                let Ok(text) = std::fs::read(&path) else {
                    continue;
                };
                let mut state: Value = serde_json::from_slice(&text).unwrap();
                for member in ["started", "updated"] {
                    if let Some(time) = state[member].as_str() {
                        let time: jiff::Timestamp = time.parse().unwrap();
                        let earlier = time - jiff::SignedDuration::from_mins(minutes);
                        state[member] = earlier.to_string().into();
                    }
                }
                std::fs::write(path, state.to_string()).unwrap();
            }
        }
    }

    /// The id of the only unfinished job, if there is one.
    pub fn unfinished(&self) -> Option<String> {
        let mut unfinished: Vec<State> = self.jobs();
        unfinished.retain(|job| !job.is_done);
        assert!(unfinished.len() < 2, "{unfinished:#?}");
        unfinished.pop().map(|job| job.job.to_string())
    }

    /// The names in a folder without hidden ones, sorted; none if the folder does not exist.
    pub fn archives(&self, folder: &str) -> Vec<String> {
        self.names(folder, |name| !name.starts_with('.'))
    }

    /// The hidden names in a folder that a finished run must not leave behind, such as unfinished archives.
    pub fn hidden(&self, folder: &str) -> Vec<String> {
        self.names(folder, |name| name.starts_with('.') && !is_lasting(name))
    }

    fn names(&self, folder: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let Ok(entries) = std::fs::read_dir(self.path().join(folder)) else {
            return Vec::new();
        };
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| is_wanted(name))
            .collect();
        names.sort();
        names
    }

    /// The size of a file, or of all files in a folder.
    pub fn size(&self, path: &Path) -> u64 {
        let path = self.path().join(path);
        match std::fs::read_dir(&path) {
            Err(_) => std::fs::metadata(&path).unwrap().len(),
            Ok(entries) => entries.map(|entry| self.size(&entry.unwrap().path())).sum(),
        }
    }

    /// The command to run the program with these arguments, which are separated by spaces. Spaces in the path of the
    /// clone separate nothing.
    pub fn command(&self, words: &str) -> Command {
        let mut command = self.command_of(executable());
        let clone = env!("CARGO_MANIFEST_DIR").trim_end_matches("tests/support");
        let words = words.replace(clone, "\0");
        command.args(words.split_whitespace().map(|it| it.replace('\0', clone)));
        command
    }

    /// The command to run another program in the same folder and with the same variables.
    pub fn command_of(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.path())
            .env_clear()
            .env("HOME", self.path())
            .env("XDG_STATE_HOME", self.path().join("state"))
            .env("XDG_CONFIG_HOME", self.path().join("config"))
            .env("TMPDIR", self.path())
            // Only the first delay of a retry is shorter than for users. Leases and time-outs stay real.
            .env("ELYSIACTL_TEST_RETRY_DELAY", "20ms")
            // A coverage run needs the profile of the child, too.
            .envs(std::env::vars_os().filter(|(name, _)| name == "LLVM_PROFILE_FILE"))
            .env("WEAVIATE_URL", self.sandbox.url())
            .env("WEAVIATE_GRPC_URL", self.sandbox.grpc_url())
            .envs(self.transport.map(|it| ("ELYSIACTL_TRANSPORT", it)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Starts the program.
    pub fn start(&self, words: &str) -> Running {
        start(self.command(words))
    }

    /// Runs the program to its end.
    #[track_caller]
    pub fn run(&self, words: &str) -> Ended {
        self.start(words).wait()
    }

    /// Runs `action` when request number `number` of this kind arrives from now on, before the server processes it.
    pub fn at_request(
        &self,
        number: u64,
        (method, path): (&str, &str),
        action: impl FnOnce() + Send + 'static,
    ) {
        self.triggers.0.lock().unwrap().push(Trigger {
            method: method.to_owned(),
            path: path.to_owned(),
            left: number,
            action: Box::new(action),
        });
    }

    /// Runs the program and kills it at request number `number` of this kind.
    #[track_caller]
    pub fn run_killed(
        &self,
        words: &str,
        number: u64,
        kind: (&str, &str),
        moment: Moment,
    ) -> Ended {
        self.kill_command(self.command(words), number, kind, moment)
    }

    /// Like `run_killed`, with a command that the test has prepared.
    #[track_caller]
    pub fn kill_command(
        &self,
        command: Command,
        number: u64,
        kind: (&str, &str),
        moment: Moment,
    ) -> Ended {
        self.sandbox.faults().add(Rule {
            method: Some(kind.0.to_owned()).filter(|method| !method.is_empty()),
            path: kind.1.to_owned(),
            when: When::Nth(number..=number),
            fault: match moment {
                Moment::Before => Fault::ResetBefore,
                Moment::After => Fault::ResetAfter,
            },
        });
        // Requests of the child wait for this lock until the trigger has the handle of the child.
        let slot: Arc<Mutex<Option<Arc<Mutex<Child>>>>> = Arc::default();
        let mut holding = slot.lock().unwrap();
        let victim = slot.clone();
        self.at_request(number, kind, move || {
            if let Some(child) = &*victim.lock().unwrap() {
                let _ = child.lock().unwrap().kill();
            }
        });
        let running = start(command);
        *holding = Some(running.child.clone());
        drop(holding);
        let ended = running.wait();
        // The sandbox is still processing the last request, with its fault and its effect.
        self.wait_until_idle();
        self.triggers.0.lock().unwrap().clear();
        self.sandbox.faults().clear();
        ended
    }

    /// Waits until the sandbox has processed every request that has arrived.
    #[track_caller]
    pub fn wait_until_idle(&self) {
        let since = Instant::now();
        while !self.sandbox.is_idle() {
            assert!(since.elapsed() < STUCK, "a request is stuck");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Starts the program and waits until it has made this request, which gets no answer before the faults are cleared.
    #[track_caller]
    pub fn start_held(&self, words: &str, number: u64, kind: (&str, &str)) -> Running {
        let rule = self.sandbox.faults().add(Rule::new(
            kind.0,
            kind.1,
            When::Nth(number..=number),
            Fault::Stall(None),
        ));
        let running = self.start(words);
        let since = Instant::now();
        // Its arrival is not enough: until the rule was applied, a request of the test could be held instead.
        while self.sandbox.faults().struck(rule) == 0 {
            assert!(
                since.elapsed() < STUCK,
                "never came so far: {:#?}",
                running.wait()
            );
            std::thread::sleep(Duration::from_millis(1));
        }
        running
    }

    /// Waits until a fault was applied to a request.
    #[track_caller]
    pub fn wait_until_struck(&self, rule: usize) {
        let since = Instant::now();
        while self.sandbox.faults().struck(rule) == 0 {
            assert!(since.elapsed() < STUCK, "the request never came");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// All requests so far that may have changed something.
    pub fn writes(&self) -> Vec<String> {
        let reads = [
            "/v1/graphql",
            "/grpc.health",
            "/weaviate.v1.Weaviate/TenantsGet",
        ];
        let is_write = |request: &RequestInfo| {
            request.method != "GET" && !reads.iter().any(|it| request.matches("POST", it))
        };
        let requests = self.sandbox.requests();
        let writes = requests.iter().filter(|request| is_write(request));
        writes
            .map(|request| format!("{} {}", request.method, request.path))
            .collect()
    }

    /// Requires that two collections are equal in every object, every bit of every vector and every setting, and that
    /// searches find the objects of the second.
    #[track_caller]
    pub fn assert_equal(&self, one: &str, other: &str) {
        assert!(
            self.store().dump(one) == self.store().dump(other),
            "{one} holds {}, {other} holds {} objects",
            self.store().count(one),
            self.store().count(other)
        );
        crate::assert_findable(self.store(), other, "equal objects");
        let nameless = |name: &str| {
            let mut definition = self.store().definition(name).expect("there");
            definition["class"] = Value::Null;
            definition
        };
        assert_eq!(nameless(one), nameless(other));
    }
}
