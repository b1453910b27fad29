//! Counts the signals of the whole process, on a thread of its own.
//!
//! The first SIGINT, SIGTERM or SIGHUP stops every session, also those that begin later. A second one exits at once, but
//! only if somebody can have meant it: a closed terminal, `timeout` and systemd each send two signals for one stop.
//! Until a command has a session, a signal has its default effect.

use std::process::Command;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use futures_util::future::select_all;
use rustix::process::{Pid, Signal as Number, kill_process_group};
use tokio::process::Child;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

use super::leftovers::PendingCleanupReporter;
use crate::cli::exit::ExitCode;
use crate::cli::screen::Screen;
use crate::cli::spool;
use crate::engine::Stop;
use crate::error::{IoContext, Result};
use crate::event::{Event, Reporter};
use crate::sync::Mutex;

/// A signal that follows the first one within this time belongs to the same stop.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(500);
/// How long output may take after a second signal or the end of the grace period.
const FINAL_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time after the end of `--grace` at which all remaining tasks are dropped. The engine stops within `--grace` by
/// itself.
const EXTRA_TIME_AFTER_GRACE: Duration = Duration::from_secs(1);

/// The state of this process's signal handler. A second signal keeps the lock until the process has exited.
static SIGNALS: Mutex<SignalHandlerState> = Mutex::new(SignalHandlerState {
    is_listening: false,
    first: None,
    grace: Duration::ZERO,
    stops: Vec::new(),
    screen: None,
    leftovers: None,
    hook: None,
});
/// Notified when the first signal arrives, so that the wait for the end of the grace period begins.
static GRACE_PERIOD_STARTED: Notify = Notify::const_new();
/// Wakes the hook or the ping that is running when a first SIGINT or SIGTERM arrives.
static INTERRUPTED: Notify = Notify::const_new();

struct SignalHandlerState {
    is_listening: bool,
    /// When the first signal took effect.
    first: Option<Instant>,
    grace: Duration,
    stops: Vec<Stop>,
    /// Set while the command runs.
    screen: Option<Arc<Screen>>,
    leftovers: Option<PendingCleanupReporter>,
    /// The process group of the running hook.
    hook: Option<Pid>,
}

impl SignalHandlerState {
    /// Starts the thread that receives signals, unless it is running. SIGHUP stays ignored if it was ignored at the
    /// start, for example under `nohup`.
    fn listen(&mut self) -> Result<()> {
        if self.is_listening {
            return Ok(());
        }
        let doing = || "cannot listen for signals".to_owned();
        let mut numbers = vec![Number::INT, Number::TERM];
        numbers.extend((!is_ignored(Number::HUP)).then_some(Number::HUP));
        let (ready, wait) = mpsc::channel();
        let count = move || {
            let Err(error) = receive_signals_forever(&numbers, || _ = ready.send(Ok(())));
            let _ = ready.send(Err(error));
        };
        let thread = std::thread::Builder::new().name("signals".to_owned());
        thread.spawn(count).doing(doing)?;
        wait.recv().map_err(std::io::Error::other).doing(doing)??;
        self.is_listening = true;
        Ok(())
    }

    fn receive(&mut self, number: Number) {
        if let Some(first) = self.first {
            if let Some(code) = second_signal_code(number, first.elapsed()) {
                self.exit_at_once(code);
            }
            return;
        }
        self.stops.iter().for_each(Stop::ask);
        if let Some(screen) = &self.screen {
            screen.event(&Event::Stopping);
        }
        self.first = Some(Instant::now());
        GRACE_PERIOD_STARTED.notify_one();
        if number != Number::HUP {
            INTERRUPTED.notify_waiters();
        }
    }

    fn exit_at_once(&mut self, code: ExitCode) -> ! {
        let began = Instant::now();
        if let Some(group) = self.hook {
            // It may have just ended.
            let _ = kill_process_group(group, Number::KILL);
        }
        if let Some(screen) = self.screen.take() {
            let leftovers = self.leftovers.take();
            let (done, wait) = mpsc::channel();
            let say_last_words = move || {
                leftovers.inspect(|it| _ = it.report(&screen, None, true));
                screen.record_forced_exit(code);
                screen.clear();
                done.send(())
            };
            // A disk that hangs must not hold the exit up.
            let _thread = std::thread::Builder::new().spawn(say_last_words);
            let _ = wait.recv_timeout(FINAL_OUTPUT_TIMEOUT);
        }
        spool::flush(|| began.elapsed() >= FINAL_OUTPUT_TIMEOUT);
        std::process::exit(i32::from(code.0))
    }
}

/// Receives these signals for the rest of the process. Calls `ready` once none can be missed.
fn receive_signals_forever(
    numbers: &[Number],
    ready: impl FnOnce(),
) -> Result<std::convert::Infallible> {
    let runtime = Builder::new_current_thread().enable_io().build();
    let runtime = runtime.doing(|| "cannot listen for signals".to_owned())?;
    runtime.block_on(async {
        let kinds = numbers.iter().map(|it| SignalKind::from_raw(it.as_raw()));
        let mut signals = kinds.map(listen_for).collect::<Result<Vec<_>>>()?;
        ready();
        loop {
            let (_, at, _) = select_all(signals.iter_mut().map(|it| Box::pin(it.recv()))).await;
            SIGNALS.lock().receive(numbers[at]);
        }
    })
}

/// The exit code for a signal that comes this long after the first one; `None` if it is no second signal.
fn second_signal_code(number: Number, since_first: Duration) -> Option<ExitCode> {
    if number == Number::HUP || since_first < DUPLICATE_SIGNAL_WINDOW {
        None
    } else if number == Number::INT {
        Some(ExitCode::SECOND_INTERRUPT)
    } else {
        Some(ExitCode::SECOND_TERMINATE)
    }
}

/// Runs a `command` during which signals are announced on the `screen`.
pub(super) fn with_signals_announced<T>(
    screen: &Arc<Screen>,
    leftovers: Option<PendingCleanupReporter>,
    command: impl FnOnce() -> T,
) -> T {
    SIGNALS.lock().leftovers = leftovers;
    SIGNALS.lock().screen = Some(screen.clone());
    let result = command();
    SIGNALS.lock().screen = None;
    result
}

/// Returns the handle through which a signal stops a new session. Without a `grace` of its own, the session leaves the
/// grace period of an earlier one in force, because the job of that session may still run.
pub(super) fn register_stop_handle(grace: Option<Duration>) -> Result<Stop> {
    let mut signals = SIGNALS.lock();
    signals.listen()?;
    let stop = Stop::new(grace.unwrap_or_default());
    if signals.first.is_some() {
        stop.ask();
    }
    signals.grace = grace.unwrap_or(signals.grace);
    signals.stops.push(stop.clone());
    Ok(stop)
}

/// Returns when a signal has arrived and the command has had its time to stop.
pub(super) async fn wait_until_grace_expires() {
    GRACE_PERIOD_STARTED.notified().await;
    let grace = SIGNALS.lock().grace;
    tokio::time::sleep(grace.saturating_add(EXTRA_TIME_AFTER_GRACE)).await;
}

/// Returns when the first signal arrives from now on, unless it is SIGHUP: a hook or a ping needs no terminal.
pub(super) async fn wait_for_interrupt() {
    let arrival = INTERRUPTED.notified();
    // If the system does not allow to listen, the signal ends the process.
    let _ = SIGNALS.lock().listen();
    arrival.await;
}

/// Starts a hook that has a process group of its own, which a second signal kills until [`untrack_running_hook`] is called.
pub(super) fn spawn_hook(command: &mut tokio::process::Command) -> std::io::Result<Child> {
    let mut signals = SIGNALS.lock();
    let child = command.spawn()?;
    signals.hook = child.id().and_then(|id| Pid::from_raw(id as i32));
    Ok(child)
}

/// Stops tracking the running hook, so that signals no longer kill it. Returns its process group.
pub(super) fn untrack_running_hook() -> Option<Pid> {
    SIGNALS.lock().hook.take()
}

/// Waits until the readers have taken all output; only a signal limits that time. Returns the exit code of the process,
/// which is `code` unless a success has lost a part of its standard output.
pub(super) fn wait_for_output(code: ExitCode) -> ExitCode {
    let began = Instant::now();
    let is_delivered = spool::flush(|| {
        let signals = SIGNALS.lock();
        let limit = signals.grace.saturating_add(FINAL_OUTPUT_TIMEOUT);
        began.elapsed() >= FINAL_OUTPUT_TIMEOUT
            && signals.first.is_some_and(|it| it.elapsed() >= limit)
    });
    // A second signal that is ending the process decides the exit code.
    drop(SIGNALS.lock());
    if code == ExitCode::DONE && !is_delivered {
        return ExitCode::INTERRUPTED;
    }
    code
}

/// Makes a write fail if a file reaches the file size limit. By default, SIGXFSZ would kill the process.
pub(super) fn handle_file_size_signal() -> Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build();
    let runtime = runtime.doing(|| "cannot listen for signals".to_owned())?;
    let _entered = runtime.enter();
    // Listening to a signal disables its default effect for the rest of the process.
    listen_for(SignalKind::from_raw(Number::XFSZ.as_raw())).map(drop)
}

fn listen_for(kind: SignalKind) -> Result<Signal> {
    signal(kind).doing(|| "cannot listen for signals".to_owned())
}

fn is_ignored(signal: Number) -> bool {
    match std::fs::read_to_string("/proc/self/status") {
        Ok(status) => parse_ignored_signals(&status) & (1 << (signal.as_raw() - 1)) != 0,
        Err(_) => child_shell_survives(signal, Command::new("/bin/sh")),
    }
}

/// True if a child shell survives `signal`, which shows that this process ignores it. For systems without `/proc`: a
/// child ignores the signals that its parent ignores.
fn child_shell_survives(signal: Number, mut shell: Command) -> bool {
    shell.args(["-c", &format!("kill -{} $$", signal.as_raw())]);
    shell.output().is_ok_and(|it| it.status.success())
}

/// The set of ignored signals in the text of `/proc/<pid>/status`.
fn parse_ignored_signals(status: &str) -> u64 {
    let mut lines = status.lines();
    let set = lines.find_map(|line| line.strip_prefix("SigIgn:"));
    set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_interrupt_or_termination_is_a_second_signal() {
        let codes = |millis| {
            let time = Duration::from_millis(millis);
            [Number::INT, Number::TERM, Number::HUP].map(|it| second_signal_code(it, time))
        };
        assert_eq!(codes(499), [None; 3]);
        assert_eq!(codes(500), [Some(ExitCode(130)), Some(ExitCode(143)), None]);
    }

    #[test]
    fn a_shell_shows_whether_a_signal_is_ignored() {
        assert!(!child_shell_survives(Number::USR1, Command::new("/bin/sh")));
        let mut ignoring = Command::new("/bin/sh");
        ignoring.args(["-c", r#"trap '' USR1; exec /bin/sh "$@""#, "sh"]);
        assert!(child_shell_survives(Number::USR1, ignoring));
    }

    #[test]
    fn the_set_of_ignored_signals_is_parsed() {
        let status = "Name:\tx\nSigBlk:\t0000000000000001\nSigIgn:\t0000000000001001\nSigCgt:\t0\n";
        assert_eq!(parse_ignored_signals(status), 0x1001);
        assert_eq!(parse_ignored_signals("Name:\tx\n"), 0);
    }
}
