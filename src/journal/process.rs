//! Tells whether the process that has written a record has ended, where this machine can know that.

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use serde::{Deserialize, Serialize};

/// Identifies a process, which may run on another machine, well enough to tell whether it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub pid: u32,
    /// The ids of the machine's boot and of the process namespace in which `pid` is valid. Containers may share a host
    /// name but not processes.
    pub among: Option<String>,
}

impl Process {
    pub fn current() -> Self {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
        let space = std::fs::read_link("/proc/self/ns/pid").ok();
        let among = boot.zip(space);
        Process {
            pid: std::process::id(),
            among: among.map(|(boot, space)| format!("{} {}", boot.trim(), space.display())),
        }
    }

    /// True if the process ran on this machine in this process namespace, and a process with its id exists there now.
    pub fn is_running_here(&self) -> bool {
        // `/proc` may hide the processes of other users, as it does in the shipped systemd units.
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        self.shares_our_pid_namespace()
            && pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
    }

    /// True if the process is known to have ended, which only its own machine can tell. Call this only for another
    /// process: a `pid` equal to that of the current process is taken to be that of an earlier, ended one.
    pub fn has_ended(&self) -> bool {
        self.shares_our_pid_namespace()
            && (self.pid == std::process::id() || !self.is_running_here())
    }

    /// True if the process is known to have the same machine boot and process namespace as the current one, so that its
    /// id is valid here.
    fn shares_our_pid_namespace(&self) -> bool {
        self.among.is_some() && self.among == Process::current().among
    }
}
