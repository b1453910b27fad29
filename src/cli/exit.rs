//! Exit codes: the result of a run for scripts.

use std::fmt;

use crate::commands::run::combined_exit_code;
use crate::error::Error;
use crate::recorded::is_resumable_exit_code;

/// The exit code of the process. Treat a code that is not in this table as a failure.
///
/// | code | constant | meaning |
/// |---|---|---|
/// | 0 | [`DONE`](Self::DONE) | done |
/// | 1 | [`FAILED`](Self::FAILED) | failed |
/// | 2 | [`USAGE`](Self::USAGE) | invalid command line or configuration |
/// | 3 | [`INCOMPLETE`](Self::INCOMPLETE) | finished, but incomplete: objects were rejected or could not be checked |
/// | 4 | [`INTERRUPTED`](Self::INTERRUPTED) | interrupted, can be resumed |
/// | 5 | [`EXHAUSTED`](Self::EXHAUSTED) | server unreachable or retries exhausted, can be resumed |
/// | 6 | [`SOURCE_REFUSED`](Self::SOURCE_REFUSED) | the source refused the request permanently |
/// | 7 | [`TARGET_REFUSED`](Self::TARGET_REFUSED) | the target refused the request permanently |
/// | 8 | [`MISMATCH`](Self::MISMATCH) | the settings or the collection differ from the job's, or an unfinished job exists |
/// | 9 | [`JOURNAL_DAMAGED`](Self::JOURNAL_DAMAGED) | journal damaged |
/// | 10 | [`NOT_FOUND`](Self::NOT_FOUND) | not found |
/// | 11 | [`LOCKED`](Self::LOCKED) | locked by another run |
/// | 12 | [`UNAUTHORISED`](Self::UNAUTHORISED) | not authorised |
/// | 13 | [`DIFFERENCE`](Self::DIFFERENCE) | a verification or another check failed |
/// | 14 | [`INCOMPATIBLE`](Self::INCOMPATIBLE) | incompatible version or schema |
/// | 15 | [`DECLINED`](Self::DECLINED) | not confirmed at the prompt |
/// | 130 | [`SECOND_INTERRUPT`](Self::SECOND_INTERRUPT) | second SIGINT |
/// | 143 | [`SECOND_TERMINATE`](Self::SECOND_TERMINATE) | second SIGTERM |
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ExitCode(pub u8);

impl ExitCode {
    /// Done.
    pub const DONE: ExitCode = ExitCode(0);
    /// Failed.
    pub const FAILED: ExitCode = ExitCode(1);
    /// Invalid command line or configuration.
    pub const USAGE: ExitCode = ExitCode(2);
    /// Finished, but objects were rejected or could not be checked.
    pub const INCOMPLETE: ExitCode = ExitCode(3);
    /// Interrupted, can be resumed.
    pub const INTERRUPTED: ExitCode = ExitCode(4);
    /// Server unreachable or retries exhausted, can be resumed.
    pub const EXHAUSTED: ExitCode = ExitCode(5);
    /// The source refused the request permanently.
    pub const SOURCE_REFUSED: ExitCode = ExitCode(6);
    /// The target refused the request permanently.
    pub const TARGET_REFUSED: ExitCode = ExitCode(7);
    /// The settings or the collection differ from the job's, or an unfinished job exists.
    pub const MISMATCH: ExitCode = ExitCode(8);
    /// The journal is damaged.
    pub const JOURNAL_DAMAGED: ExitCode = ExitCode(9);
    /// Not found.
    pub const NOT_FOUND: ExitCode = ExitCode(10);
    /// Locked by another run.
    pub const LOCKED: ExitCode = ExitCode(11);
    /// Not authorised.
    pub const UNAUTHORISED: ExitCode = ExitCode(12);
    /// A verification or another check failed.
    pub const DIFFERENCE: ExitCode = ExitCode(13);
    /// Incompatible version or schema.
    pub const INCOMPATIBLE: ExitCode = ExitCode(14);
    /// Not confirmed at the prompt.
    pub const DECLINED: ExitCode = ExitCode(15);
    /// Stopped by a second SIGINT.
    pub const SECOND_INTERRUPT: ExitCode = ExitCode(130);
    /// Stopped by a second SIGTERM.
    pub const SECOND_TERMINATE: ExitCode = ExitCode(143);

    /// True if the same command with `--resume` continues where this run stopped.
    pub fn can_be_resumed(self) -> bool {
        is_resumable_exit_code(self.0)
    }

    /// The code of a run over several collections. 4 or 5 if any of them can be resumed (4 comes first, because the
    /// user stopped the run). Otherwise the only code other than 0, or 1 if there are several different ones.
    pub fn of_several(codes: impl IntoIterator<Item = ExitCode>) -> ExitCode {
        ExitCode(combined_exit_code(codes.into_iter().map(|code| code.0)))
    }

    /// What the code means, in a few words.
    pub fn meaning(self) -> &'static str {
        match self {
            ExitCode::DONE => "done",
            ExitCode::USAGE => "invalid command line or configuration",
            ExitCode::INCOMPLETE => {
                "finished, but incomplete: objects were rejected or could not be checked"
            }
            ExitCode::INTERRUPTED => "interrupted, can be resumed",
            ExitCode::EXHAUSTED => "server unreachable or retries exhausted, can be resumed",
            ExitCode::SOURCE_REFUSED => "the source refused the request permanently",
            ExitCode::TARGET_REFUSED => "the target refused the request permanently",
            ExitCode::MISMATCH => {
                "the settings or the collection differ from the job's, or an unfinished job exists"
            }
            ExitCode::JOURNAL_DAMAGED => "journal damaged",
            ExitCode::NOT_FOUND => "not found",
            ExitCode::LOCKED => "locked by another run",
            ExitCode::UNAUTHORISED => "not authorised",
            ExitCode::DIFFERENCE => "a verification or another check failed",
            ExitCode::INCOMPATIBLE => "incompatible version or schema",
            ExitCode::DECLINED => "not confirmed at the prompt",
            ExitCode::SECOND_INTERRUPT | ExitCode::SECOND_TERMINATE => "stopped by a second signal",
            _ => "failed",
        }
    }
}

impl From<&Error> for ExitCode {
    fn from(error: &Error) -> Self {
        ExitCode(error.kind().exit_code())
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        std::process::ExitCode::from(code.0)
    }
}

impl fmt::Display for ExitCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn several_exit_codes_are_combined() {
        let cases: [(&[u8], u8); 8] = [
            (&[], 0),
            (&[0, 0], 0),
            (&[0, 3, 3], 3),
            (&[3, 10], 1),
            (&[10, 0, 5], 5),
            (&[5, 4, 13], 4),
            (&[13], 13),
            (&[1, 0], 1),
        ];
        for (codes, expected) in cases {
            let codes_of = codes.iter().copied().map(ExitCode);
            assert_eq!(
                ExitCode::of_several(codes_of),
                ExitCode(expected),
                "{codes:?}"
            );
        }
    }

    #[test]
    fn an_error_exits_with_the_code_of_its_kind_and_every_code_has_a_meaning() {
        let declined = Error::new(Kind::Declined, "no");
        assert_eq!(ExitCode::from(&declined), ExitCode::DECLINED);
        let meanings: std::collections::BTreeSet<&str> =
            (0..=15).map(|code| ExitCode(code).meaning()).collect();
        assert_eq!(meanings.len(), 16);
        assert_eq!(ExitCode(77).meaning(), "failed");
    }
}
