//! Runs the program with `recorder.c`, and pairs each of its calls with the data of the server at that time.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use elysiactl::sandbox::Snapshot;
use support::program::{Ended, World, start};

use crate::power::disk::{self, Call, Disk, Files, Loss};

/// For one run, which takes about a second on an idle machine.
const TIME_LIMIT: Duration = Duration::from_mins(3);

/// What happens to a call; they are counted from 1.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    None,
    /// This sync fails with `EIO`.
    SyncFails(usize),
    /// The program is killed before this sync. The page cache stays.
    Killed(usize),
    /// This write fails with `ENOSPC`.
    WriteFails(usize),
    /// This write and all later ones fail with `ENOSPC`.
    DiskFull(usize),
}

/// The files of the machine and the data of the server.
#[derive(Clone)]
pub struct State {
    pub files: Files,
    pub server: Arc<Snapshot>,
}

/// A time at which the power can fail.
#[derive(Clone)]
pub struct Moment {
    /// The number of calls so far, and those of two kinds among them.
    pub calls: usize,
    pub syncs: usize,
    pub writes: usize,
    server: Arc<Snapshot>,
}

/// The calls of one or more runs.
pub struct Recording {
    pub disk: Disk,
    /// One after each call, and one after each request that changed the server.
    pub moments: Vec<Moment>,
}

impl Recording {
    pub fn cut(&self, moment: &Moment, loss: Loss) -> State {
        State {
            files: self.disk.after_cut(moment.calls, loss),
            server: moment.server.clone(),
        }
    }

    /// The moment after the first call whose description has this text.
    pub fn after(&self, text: &str) -> &Moment {
        let mut moments = self.moments.iter().filter(|it| it.syncs + it.writes > 0);
        let found = moments.find(|it| self.disk.describe(it.calls - 1).contains(text));
        found.unwrap_or_else(|| panic!("there is no call `{text}`"))
    }

    pub fn end(&self) -> &Moment {
        self.moments.last().unwrap()
    }
}

/// The data of the server after a request, and the length of the log before the reply was sent.
type Served = (usize, Arc<Snapshot>);

/// A machine with its server.
pub struct Machine {
    pub world: World,
    /// Variables for each run.
    pub variables: &'static [(&'static str, &'static str)],
    /// Syncs of these paths are left out of recordings, as if the program had forgotten them.
    pub forgets: fn(&str) -> bool,
    /// A folder that is not recorded.
    pub outside: tempfile::TempDir,
    start: Files,
    served: Arc<Mutex<Vec<Served>>>,
}

impl Machine {
    pub fn new(world: World) -> Machine {
        let outside = support::memory_folder();
        let served = Arc::<Mutex<Vec<_>>>::default();
        let log = outside.path().join("log");
        let store = world.store().clone();
        let list = served.clone();
        world.sandbox.on_request(move |request| {
            if request.status.is_some() {
                let mut list = list.lock().unwrap();
                // In this order, the log has every call that came before a request whose effect is in the snapshot.
                let server = Arc::new(store.snapshot());
                let length = log.metadata().map_or(0, |log| log.len() as usize);
                list.push((length, server));
            }
        });
        Machine {
            world,
            variables: &[],
            forgets: |_| false,
            outside,
            start: Files::new(),
            served,
        }
    }

    fn log(&self) -> PathBuf {
        self.outside.path().join("log")
    }

    pub fn state(&self) -> State {
        State {
            files: disk::read(self.world.path()),
            server: Arc::new(self.world.store().snapshot()),
        }
    }

    /// Starts the machine in this state, and begins a new recording.
    pub fn boot(&mut self, state: &State) {
        disk::write(self.world.path(), &state.files);
        self.world.store().restore(&state.server);
        std::fs::write(self.log(), "").unwrap();
        self.start = state.files.clone();
        *self.served.lock().unwrap() = vec![(0, state.server.clone())];
    }

    pub fn run(&self, words: &str, fault: Fault) -> Ended {
        let usual = self.world.command(words);
        let other = std::env::var_os("ELYSIACTL_TEST_PROGRAM");
        let fault = match fault {
            Fault::None => String::new(),
            Fault::SyncFails(number) => format!("e{number}"),
            Fault::Killed(number) => format!("k{number}"),
            Fault::WriteFails(number) => format!("n{number}"),
            Fault::DiskFull(number) => format!("f{number}"),
        };
        let mut command = Command::new(other.as_deref().unwrap_or(usual.get_program()));
        command
            .args(usual.get_args())
            .current_dir(self.world.path())
            .env_clear()
            .envs(
                usual
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("ELYSIACTL_TRANSPORT", "auto")
            .envs(self.variables.iter().copied())
            // A space in a path would split `LD_PRELOAD`.
            .env("LD_LIBRARY_PATH", recorder().parent().unwrap())
            .env("LD_PRELOAD", recorder().file_name().unwrap())
            .env("POWER_FOLDER", self.world.path())
            .env("POWER_LOG", self.log())
            .env("POWER_FAULT", fault)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let running = start(command);
        assert!(running.ends_within(TIME_LIMIT), "`{words}` does not end");
        let ended = running.wait();
        self.world.wait_until_idle();
        ended
    }

    /// All calls since the machine was started.
    pub fn recording(&self) -> Recording {
        let mut served = self.served.lock().unwrap().clone();
        served.dedup_by_key(|(_, server)| format!("{server:?}"));
        let mut disk = Disk::with(&self.start);
        let mut moments = Vec::new();
        let mut now = Moment {
            calls: disk.calls(),
            syncs: 0,
            writes: 0,
            server: served[0].1.clone(),
        };
        let mut served = served.into_iter().peekable();
        let log = std::fs::read(self.log()).unwrap();
        let mut rest = log.as_slice();
        loop {
            let record = read_record(&mut rest, self.world.path());
            let is_earlier =
                |(offset, _): &Served| record.is_none() || *offset < log.len() - rest.len();
            while let Some((_, changed)) = served.next_if(is_earlier) {
                now.server = changed;
                moments.push(now.clone());
            }
            let Some((path, call)) = record else { break };
            match call {
                Call::Sync if (self.forgets)(path.to_str().unwrap()) => continue,
                Call::Sync => now.syncs += 1,
                Call::Write(..) | Call::CreateFile | Call::CreateFolder => now.writes += 1,
                _ => {}
            }
            disk.push(&path, call);
            now.calls += 1;
            moments.push(now.clone());
        }
        let is_whole = disk.after_cut(disk.calls(), Loss::NOTHING) == self.state().files;
        assert!(is_whole, "the program makes a call that `recorder.c` lacks");
        Recording { disk, moments }
    }
}

fn read_record(log: &mut &[u8], top: &Path) -> Option<(PathBuf, Call)> {
    let head = log.split_off(..32)?.as_chunks().0;
    let [kind, number, path, data] = [0, 1, 2, 3].map(|at| u64::from_ne_bytes(head[at]) as usize);
    let path = log.split_off(..path)?;
    let data = log.split_off(..data)?;
    let relative = |bytes| {
        let path = Path::new(std::str::from_utf8(bytes).unwrap());
        path.strip_prefix(top).unwrap().iter().collect::<PathBuf>()
    };
    let call = match kind as u8 {
        b'c' => Call::CreateFile,
        b'm' => Call::CreateFolder,
        b'w' => Call::Write(number, data.to_vec()),
        b't' => Call::Resize(number),
        b'r' => Call::Rename(relative(data)),
        b'd' => Call::Delete,
        b's' => Call::Sync,
        b'e' => Call::FailedSync,
        other => panic!("unknown record {other}"),
    };
    Some((relative(path), call))
}

/// The compiled library.
fn recorder() -> &'static Path {
    static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
    LIBRARY.get_or_init(|| {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
        // Another test process may be using the library, so it is replaced and not overwritten.
        let new = folder.join(format!("power-recorder-{}.so", std::process::id()));
        let source = new.with_extension("c");
        std::fs::write(&source, include_str!("recorder.c")).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-pthread", "-o"]);
        assert!(compiler.args([&new, &source]).status().unwrap().success());
        std::fs::remove_file(source).unwrap();
        let library = folder.join("power-recorder.so");
        std::fs::rename(new, &library).unwrap();
        library
    })
}
