//! The names of the program's exit codes.

/// An exit code, named as in the program's `ExitCode`. The numbers are spelled out here, so that the tests fail if the
/// program changes one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    Incomplete = 3,
    Interrupted = 4,
    Exhausted = 5,
    SourceRefused = 6,
    TargetRefused = 7,
    Mismatch = 8,
    JournalDamaged = 9,
    NotFound = 10,
    Locked = 11,
    Unauthorised = 12,
    Difference = 13,
    Incompatible = 14,
    Declined = 15,
    SecondInterrupt = 130,
    SecondTerminate = 143,
}

impl Exit {
    const ALL: [Exit; 18] = [
        Exit::Done,
        Exit::Failed,
        Exit::Usage,
        Exit::Incomplete,
        Exit::Interrupted,
        Exit::Exhausted,
        Exit::SourceRefused,
        Exit::TargetRefused,
        Exit::Mismatch,
        Exit::JournalDamaged,
        Exit::NotFound,
        Exit::Locked,
        Exit::Unauthorised,
        Exit::Difference,
        Exit::Incompatible,
        Exit::Declined,
        Exit::SecondInterrupt,
        Exit::SecondTerminate,
    ];

    /// The number that the process exits with.
    pub fn code(self) -> i32 {
        self as i32
    }

    /// Describes a code for a failed test, such as `exit code 2 (Usage)`.
    pub(super) fn describe(code: i32) -> String {
        match Exit::ALL.into_iter().find(|exit| exit.code() == code) {
            Some(exit) => format!("exit code {code} ({exit:?})"),
            None => format!("exit code {code}"),
        }
    }
}
