//! The signals that this program handles.

use std::process::Command;

use rustix::process::Signal as Number;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::super::exit::ExitCode;
use crate::error::{IoContext, Result};

/// The signals that stop a run, each with the exit code after a second signal. SIGHUP (a closed terminal) works like
/// SIGTERM, unless it was ignored at the start, for example by `nohup`.
pub(super) fn listen_for_stop_signals() -> Result<Vec<(Signal, ExitCode)>> {
    let mut kinds = vec![
        (SignalKind::interrupt(), ExitCode::SECOND_INTERRUPT),
        (SignalKind::terminate(), ExitCode::SECOND_TERMINATE),
    ];
    if !is_ignored(Number::HUP) {
        kinds.push((SignalKind::hangup(), ExitCode::SECOND_TERMINATE));
    }
    let listen = |(kind, second)| Ok((listen_for(kind)?, second));
    kinds.into_iter().map(listen).collect()
}

/// Returns when one of these signals arrives. If the system does not allow to listen, never.
pub(super) async fn any() {
    let Ok(signals) = listen_for_stop_signals() else {
        return std::future::pending().await;
    };
    let arrivals = signals.into_iter().map(|(mut signal, _)| {
        Box::pin(async move {
            signal.recv().await;
        })
    });
    futures_util::future::select_all(arrivals).await;
}

/// Makes a write fail if a file reaches the file size limit. By default, SIGXFSZ would kill the process.
pub(super) fn survive_large_files() -> Result<()> {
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
        Err(_) => shell_survives(signal, Command::new("/bin/sh")),
    }
}

/// For systems without `/proc`: a child ignores the signals that its parent ignores.
fn shell_survives(signal: Number, mut shell: Command) -> bool {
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
    fn a_shell_shows_whether_a_signal_is_ignored() {
        assert!(!shell_survives(Number::USR1, Command::new("/bin/sh")));
        let mut ignoring = Command::new("/bin/sh");
        ignoring.args(["-c", r#"trap '' USR1; exec /bin/sh "$@""#, "sh"]);
        assert!(shell_survives(Number::USR1, ignoring));
    }

    #[test]
    fn the_set_of_ignored_signals_is_parsed() {
        let status = "Name:\tx\nSigBlk:\t0000000000000001\nSigIgn:\t0000000000001001\nSigCgt:\t0\n";
        assert_eq!(parse_ignored_signals(status), 0x1001);
        assert_eq!(parse_ignored_signals("Name:\tx\n"), 0);
    }
}
