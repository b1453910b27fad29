//! Tells whether the process that has written a record has ended, where this machine can know that.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// A process on any machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub pid: u32,
    /// The boot and the process namespace in which `pid` is valid. Containers may share a host name but not processes.
    pub among: Option<String>,
}

impl Process {
    pub fn this() -> Self {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
        let space = std::fs::read_link("/proc/self/ns/pid").ok();
        let among = boot.zip(space);
        Process {
            pid: std::process::id(),
            among: among.map(|(boot, space)| format!("{} {}", boot.trim(), space.display())),
        }
    }

    /// True if it is in our namespace, and a process has its id.
    pub fn is_seen(&self) -> bool {
        self.is_among_ours() && Path::new("/proc").join(self.pid.to_string()).exists()
    }

    /// For another process than this one, so our own id belonged to an earlier process.
    pub fn has_ended(&self) -> bool {
        self.is_among_ours() && (self.pid == std::process::id() || !self.is_seen())
    }

    fn is_among_ours(&self) -> bool {
        self.among.is_some() && self.among == Process::this().among
    }
}
