//! A child process: its output, signals for it, and its end.

use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, Once, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::Exit;

/// Any wait longer than this means that the child is stuck.
pub(super) const STUCK: Duration = Duration::from_secs(600);

/// How a child ended, and its whole output.
#[derive(Debug, Clone)]
pub struct Ended {
    /// `None` if a signal ended it.
    pub code: Option<i32>,
    pub signal: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Requires exit code 0.
    #[track_caller]
    pub fn succeeds(self) -> Ended {
        self.exits(Exit::Done)
    }

    /// Requires this exit code.
    #[track_caller]
    pub fn exits(self, exit: Exit) -> Ended {
        self.exits_with_code(exit.code())
    }

    /// Requires the exit code with this number, for a test that computes the code or pins its number.
    #[track_caller]
    pub fn exits_with_code(self, code: i32) -> Ended {
        assert!(
            self.code == Some(code),
            "expected {}, found {}: {self:#?}",
            Exit::describe(code),
            self.code.map_or("no exit code".to_owned(), Exit::describe)
        );
        self
    }

    /// Whether standard output or standard error has this text.
    pub fn has(&self, text: &str) -> bool {
        self.stdout.contains(text) || self.stderr.contains(text)
    }

    /// Both streams, with one space for each run of spaces and line breaks.
    pub fn words(&self) -> String {
        let both = [&self.stdout, &self.stderr].map(|it| it.split_whitespace());
        Vec::from_iter(both.into_iter().flatten()).join(" ")
    }

    /// Requires this text on standard error.
    #[track_caller]
    pub fn assert_says(&self, text: &str) -> &Ended {
        assert!(self.stderr.contains(text), "no `{text}` in {self:#?}");
        self
    }

    /// Requires this text on one of the two streams.
    #[track_caller]
    pub fn assert_has(&self, text: &str) -> &Ended {
        assert!(self.has(text), "no `{text}` in {self:#?}");
        self
    }

    /// Like [`Self::assert_has`], but ignores the layout, as [`Self::words`] does.
    #[track_caller]
    pub fn assert_has_words(&self, words: &str) -> &Ended {
        assert!(self.words().contains(words), "no `{words}` in {self:#?}");
        self
    }

    /// The lines of standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Vec<Value> {
        let parsed = |line: &str| {
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}: {self:#?}"))
        };
        self.stdout.lines().map(parsed).collect()
    }

    /// The path on standard output, which must be its only line.
    #[track_caller]
    pub fn path(&self) -> PathBuf {
        let path = self.stdout.strip_suffix('\n').unwrap_or_default();
        assert!(!path.is_empty() && !path.contains('\n'), "{self:#?}");
        PathBuf::from(path)
    }
}

/// The output of a child so far on one of its streams.
#[derive(Default)]
struct Said {
    text: String,
    is_closed: bool,
}

type Stream = Arc<(Mutex<Said>, Condvar)>;

/// A running child process.
pub struct Running {
    pub(super) child: Arc<Mutex<Child>>,
    pid: Pid,
    stdout: Stream,
    stderr: Stream,
}

impl Running {
    /// The process id.
    pub fn pid(&self) -> i32 {
        self.pid.as_raw_nonzero().get()
    }

    /// Whether it has closed standard error, which it does only at its end.
    pub fn has_ended(&self) -> bool {
        self.stderr.0.lock().unwrap().is_closed
    }

    /// False if it is still running after this time.
    pub fn ends_within(&self, limit: Duration) -> bool {
        let (said, changed) = &*self.stderr;
        let waited = changed.wait_timeout_while(said.lock().unwrap(), limit, |it| !it.is_closed);
        waited.unwrap().0.is_closed
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid, signal).unwrap();
    }

    /// Waits until these words appear on standard error, and returns everything printed there so far.
    #[track_caller]
    pub fn says(&self, words: &str) -> String {
        let said = self.says_or_ends(words);
        assert!(said.contains(words), "never said `{words}`: {said}");
        said
    }

    /// Like [`Self::says`], but the child may also end without these words.
    #[track_caller]
    pub fn says_or_ends(&self, words: &str) -> String {
        wait_for(&self.stderr, |said| {
            said.is_closed || said.text.contains(words)
        })
    }

    /// Repeats a signal until the child ends, as an impatient user does. The first repetitions do not count.
    pub fn insist(&self, signal: Signal) {
        while !self.ends_within(Duration::from_millis(50)) {
            self.signal(signal);
        }
    }

    /// Waits until the child has printed a line, and returns everything printed so far.
    pub fn prints(&self) -> String {
        wait_for(&self.stdout, |said| {
            said.is_closed || said.text.contains('\n')
        })
    }

    /// Waits until these words appear on standard output, and returns everything printed so far.
    #[track_caller]
    pub fn shows(&self, words: &str) -> String {
        let said = wait_for(&self.stdout, |said| {
            said.is_closed || said.text.contains(words)
        });
        assert!(said.contains(words), "never printed `{words}`: {said}");
        said
    }

    /// Waits until the child has closed standard output and standard error. Its process id stays valid.
    #[track_caller]
    pub fn wait_for_output(&self) -> [String; 2] {
        [&self.stdout, &self.stderr].map(|stream| wait_for(stream, |said| said.is_closed))
    }

    /// Waits for the end of the child.
    #[track_caller]
    pub fn wait(self) -> Ended {
        let [stdout, stderr] = self.wait_for_output();
        // Both streams are closed, so the child is about to end, and other threads hold the lock only briefly.
        let status = self.child.lock().unwrap().wait().unwrap();
        Ended {
            code: status.code(),
            signal: status.signal(),
            stdout,
            stderr,
        }
    }
}

#[track_caller]
fn wait_for(stream: &Stream, is_enough: impl Fn(&Said) -> bool) -> String {
    let (said, changed) = &**stream;
    let waited = changed.wait_timeout_while(said.lock().unwrap(), STUCK, |said| !is_enough(said));
    let (said, timeout) = waited.unwrap();
    assert!(!timeout.timed_out(), "a child is stuck: {}", said.text);
    said.text.clone()
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut child = self.child.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = child.kill();
        let _ = child.wait();
    }
}

/// Starts a command.
pub fn start(mut command: Command) -> Running {
    crate::budget::spend();
    let_children_hear_hangups();
    let mut child = command.spawn().unwrap();
    let pid = Pid::from_child(&child);
    let stdout = read(child.stdout.take());
    let stderr = read(child.stderr.take());
    Running {
        child: Arc::new(Mutex::new(child)),
        pid,
        stdout,
        stderr,
    }
}

/// Under `nohup` this process ignores SIGHUP, and a child would inherit that. A handler that does nothing is not inherited.
fn let_children_hear_hangups() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
        let ignored = ignored.map_or(0, |set| u64::from_str_radix(set.trim(), 16).unwrap());
        if ignored & 1 << (Signal::HUP.as_raw() - 1) != 0 {
            // A runtime cannot be dropped in a task of another one, so it gets a thread.
            let handle = || {
                let mut runtime = tokio::runtime::Builder::new_current_thread();
                let runtime = runtime.enable_io().build().unwrap();
                let _entered = runtime.enter();
                drop(signal(SignalKind::hangup()).unwrap());
            };
            std::thread::spawn(handle).join().unwrap();
        }
    });
}

/// Runs the test with this name in a process of its own, and requires that it passes. False in that process.
pub fn has_passed_alone(test: &str) -> bool {
    const ALONE: &str = "ELYSIACTL_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return false;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--include-ignored"]).env(ALONE, "1");
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let ended = start(command).wait().succeeds();
    assert!(ended.stdout.contains(" 1 passed"), "{ended:#?}");
    true
}

fn read(stream: Option<impl Read + Send + 'static>) -> Stream {
    let told = Stream::default();
    let shared = told.clone();
    let mut stream = stream.unwrap();
    std::thread::spawn(move || {
        let (said, changed) = &*shared;
        let mut buffer = [0; 4096];
        // Reading fails when the child is killed; the rest of its output is not needed.
        while let Ok(length @ 1..) = stream.read(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            said.lock().unwrap().text.push_str(&text);
            changed.notify_all();
        }
        said.lock().unwrap().is_closed = true;
        changed.notify_all();
    });
    told
}

/// The program under test: `ELYSIACTL_TEST_PROGRAM` or cargo names it; if a test is started by hand, it is in the parent
/// folder.
pub(super) fn executable() -> PathBuf {
    let other = std::env::var_os("ELYSIACTL_TEST_PROGRAM");
    match other.or_else(|| std::env::var_os("CARGO_BIN_EXE_elysiactl")) {
        Some(path) => path.into(),
        None => {
            let test = std::env::current_exe().unwrap();
            test.parent().unwrap().with_file_name("elysiactl")
        }
    }
}
