//! A pseudoterminal in which the tests run the program.
//!
//! macOS drops unread output when the program's end is closed for the last time, so only Linux can show or pause it.

use std::io::Write;
use std::process::Stdio;

/// A terminal: tests type the input and read the output.
pub struct Pty {
    master: std::fs::File,
    slave: std::path::PathBuf,
}

impl Pty {
    pub fn open() -> Pty {
        use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        // A child that inherited this end would keep the terminal open.
        rustix::io::fcntl_setfd(&master, rustix::io::FdFlags::CLOEXEC).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let slave = ptsname(&master, Vec::new()).unwrap();
        Pty {
            master: master.into(),
            slave: slave.into_string().unwrap().into(),
        }
    }

    /// The program's end of the terminal.
    pub fn end(&self) -> Stdio {
        let mut options = std::fs::File::options();
        options
            .read(true)
            .write(true)
            .open(&self.slave)
            .unwrap()
            .into()
    }

    /// Types a line.
    pub fn types(&mut self, line: &str) {
        self.master.write_all(line.as_bytes()).unwrap();
    }

    /// Stops or continues the output, as Ctrl-S and Ctrl-Q do. It has taken effect on return.
    #[cfg(target_os = "linux")]
    pub fn set_paused(&self, is_paused: bool) {
        use rustix::termios::{Action, tcflow};
        let action = if is_paused { Action::OOff } else { Action::OOn };
        tcflow(std::fs::File::open(&self.slave).unwrap(), action).unwrap();
    }

    /// Returns everything that was shown, after all processes have closed the terminal.
    #[cfg(target_os = "linux")]
    pub fn shows(mut self) -> String {
        let mut shown = Vec::new();
        let mut buffer = [0; 4096];
        // Reading fails once the last process has closed the terminal.
        while let Ok(length @ 1..) = std::io::Read::read(&mut self.master, &mut buffer) {
            shown.extend_from_slice(&buffer[..length]);
        }
        String::from_utf8_lossy(&shown).into_owned()
    }
}
