//! The error type of the whole program.
//!
//! An [`Error`] has a [`Kind`], which determines the exit code, and a lower-case message. It may also say what is
//! already safe (`kept`), what to do next (`hint`), and what caused it. Its [`Reaction`] tells the caller how to
//! continue: retry, send a smaller batch, or give up. `cli` prints errors.
//!
//! No error that bears on a verdict is turned into a default, such as a count of 0. Code passes over an error only
//! where a comment says why. The main cases are records whose loss costs only time (`OnDamage::Ignore`), the tidying
//! after a cancellation, the test for an application's writes before a tenant is deactivated again, and the list of
//! aliases for a key that may not read it.

mod remedy;

use std::fmt;
use std::time::Duration;

pub(crate) use remedy::{AdvisedOption, Remedy, Restart};

/// The meaning of an error for the user. Each kind has its own exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A failure that no other kind describes.
    Failed,
    /// The command line or a configuration file is invalid.
    Usage,
    /// A signal stopped the job; it can be resumed.
    Interrupted,
    /// The retries are used up, or the server cannot be reached; the job can be resumed.
    Exhausted,
    /// The source refused permanently.
    SourceRefused,
    /// The target refused permanently.
    TargetRefused,
    /// The request differs from the unfinished job, or an unfinished job exists.
    Mismatch,
    /// The journal is damaged, and a resume cannot repair it.
    JournalDamaged,
    /// The named collection, archive, job or tenant does not exist.
    NotFound,
    /// Another run holds the lock.
    Locked,
    /// The server does not accept the credentials.
    Unauthorised,
    /// A verification found differences or damage.
    Difference,
    /// A version or a definition is not supported.
    Incompatible,
    /// The user did not confirm, or could not be asked.
    Declined,
}

impl Kind {
    /// The process exit code of this kind (`docs/scripts.md`).
    pub const fn exit_code(self) -> u8 {
        match self {
            Kind::Failed => 1,
            Kind::Usage => 2,
            Kind::Interrupted => 4,
            Kind::Exhausted => 5,
            Kind::SourceRefused => 6,
            Kind::TargetRefused => 7,
            Kind::Mismatch => 8,
            Kind::JournalDamaged => 9,
            Kind::NotFound => 10,
            Kind::Locked => 11,
            Kind::Unauthorised => 12,
            Kind::Difference => 13,
            Kind::Incompatible => 14,
            Kind::Declined => 15,
        }
    }
}

/// How the caller may react to an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    /// A retry does not help.
    Permanent,
    /// Like `Permanent`, because permissions are missing. The caller may have another way that needs fewer
    /// permissions.
    Forbidden,
    /// A retry may help, but not before `after` if the server named a delay.
    Transient {
        /// The delay in the server's `Retry-After` header.
        after: Option<Duration>,
    },
    /// Like `Transient`, for a request that timed out or whose connection broke. If that happens twice, the request
    /// may be too large: halve it.
    TimedOut {
        /// The delay in the server's `Retry-After` header.
        after: Option<Duration>,
    },
    /// Like `Transient`. But if the error repeats while other requests succeed, the request itself causes it: split
    /// it.
    Suspect,
    /// The request or its reply was too large: halve it.
    TooLarge,
    /// The whole request was refused because of one object or value: split it to find out which.
    Split,
}

/// An error with its kind, message, hint and cause.
#[derive(Debug)]
pub struct Error(Box<Details>);

/// Boxed, because the loops over objects return a [`Result`] for every value, and a small one stays in registers.
#[derive(Debug)]
struct Details {
    kind: Kind,
    reaction: Reaction,
    message: String,
    kept: Option<String>,
    /// True if `kept` says that no object was written.
    denies_writes: bool,
    /// True if `kept` says that nothing was deleted.
    denies_deletions: bool,
    hint: Option<String>,
    /// What the hint advises, if code needs to know that.
    remedy: Option<Remedy>,
    cause: Option<Box<dyn std::error::Error + Send + Sync>>,
    member: Option<u32>,
    can_be_salvaged: bool,
    is_object_limit: bool,
    is_request_limit: bool,
    unloaded: Option<Unloaded>,
    refused_standby: Option<String>,
}

/// A collection that a server lists, and of which it has not loaded every shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unloaded {
    /// The address of the server.
    pub server: String,
    pub collection: String,
    /// The tenants that do not load. Empty if the collection has none, or if the server does not tell which they are.
    pub tenants: Vec<String>,
    /// True if it is certain that no node has loaded any shard of the collection.
    pub is_whole: bool,
}

/// The result of every fallible function of the program.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// A permanent error. `message` is one lower-case fragment without a full stop, user values in backticks.
    #[cold]
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Error(Box::new(Details {
            kind,
            reaction: Reaction::Permanent,
            message: message.into(),
            kept: None,
            denies_writes: false,
            denies_deletions: false,
            hint: None,
            remedy: None,
            cause: None,
            member: None,
            can_be_salvaged: false,
            is_object_limit: false,
            is_request_limit: false,
            unloaded: None,
            refused_standby: None,
        }))
    }

    /// An error that may disappear on a retry.
    pub fn transient(message: impl Into<String>) -> Self {
        Error::new(Kind::Exhausted, message).with_reaction(Reaction::Transient { after: None })
    }

    /// A transient error for a request that timed out or whose connection broke.
    pub fn timed_out(message: impl Into<String>) -> Self {
        Error::transient(message).with_reaction(Reaction::TimedOut { after: None })
    }

    /// Sets how a caller may react.
    pub fn with_reaction(mut self, reaction: Reaction) -> Self {
        self.0.reaction = reaction;
        self
    }

    /// Changes the kind and keeps everything else.
    pub fn with_kind(mut self, kind: Kind) -> Self {
        self.0.kind = kind;
        self
    }

    /// Sets what is already safe.
    pub fn with_kept(mut self, kept: impl Into<String>) -> Self {
        self.0.kept = Some(kept.into());
        self.0.denies_writes = false;
        self.0.denies_deletions = false;
        self
    }

    /// Says that the failed step has written nothing at all.
    pub(crate) fn with_nothing_written(self) -> Self {
        self.with_denial_of_writes("nothing was written")
    }

    /// Says that the failed step has written no object, although it may have created a collection.
    pub(crate) fn with_no_object_written(self) -> Self {
        self.with_denial_of_writes("no object was written")
    }

    fn with_denial_of_writes(mut self, kept: &str) -> Self {
        self = self.with_kept(kept);
        self.0.denies_writes = true;
        self
    }

    /// True if the error says that no object was written. That is wrong if an earlier attempt of the job wrote some.
    pub(crate) fn denies_writes(&self) -> bool {
        self.0.denies_writes
    }

    /// Says that the failed step has deleted nothing.
    pub(crate) fn with_nothing_deleted(mut self) -> Self {
        self = self.with_kept("nothing was deleted");
        self.0.denies_deletions = true;
        self
    }

    /// True if the error says that nothing was deleted. That is wrong if an earlier attempt of the job deleted objects.
    pub(crate) fn denies_deletions(&self) -> bool {
        self.0.denies_deletions
    }

    /// Sets what to do next.
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self.0.remedy = None;
        self
    }

    /// Sets what to do next, together with the remedy that the sentence advises.
    pub(crate) fn with_remedy(mut self, remedy: Remedy, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self.0.remedy = Some(remedy);
        self
    }

    /// Sets a hint that advises to start the job over.
    pub(crate) fn with_restart_hint(self, restart: Restart) -> Self {
        let sentence = restart.sentence();
        self.with_remedy(Remedy::Restart(restart), sentence)
    }

    /// Records that the hint advises these options of a restore or a copy. Call this after the hint is set.
    pub(crate) fn advising(mut self, options: &[AdvisedOption]) -> Self {
        self.0.remedy = Some(Remedy::UseOptions(options.to_vec()));
        self
    }

    /// Adds a clause to the hint and keeps its remedy. Without a hint, the clause becomes the hint.
    pub(crate) fn with_further_hint(mut self, clause: &str) -> Self {
        let Some(hint) = &mut self.0.hint else {
            return self.with_hint(clause);
        };
        let addition = format!("; {clause}");
        *hint += &addition;
        self.0.remedy = match self.0.remedy.take() {
            Some(Remedy::Restart(restart)) => Some(Remedy::Restart(restart.followed_by(&addition))),
            other => other,
        };
        self
    }

    /// Replaces the hint and its remedy by those of another error.
    pub(crate) fn with_hint_of(mut self, other: &Error) -> Self {
        self.0.hint.clone_from(&other.0.hint);
        self.0.remedy.clone_from(&other.0.remedy);
        self
    }

    /// Sets the cause. Its chain is printed on separate lines.
    pub fn with_cause(
        mut self,
        cause: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        self.0.cause = Some(cause.into());
        self
    }

    /// Prefixes the message with the operation that failed.
    pub fn within(mut self, doing: impl fmt::Display) -> Self {
        self.0.message = format!("{doing}: {}", self.0.message);
        self
    }

    /// Changes the message, what is kept and the hint.
    pub fn map_texts(mut self, change: impl Fn(&str) -> String) -> Self {
        self.0.message = change(&self.0.message);
        self.0.kept = self.0.kept.as_deref().map(&change);
        self.0.hint = self.0.hint.as_deref().map(&change);
        if let Some(Remedy::Restart(restart)) = &mut self.0.remedy {
            restart.change_words(change);
        }
        self
    }

    /// Sets the collection that the error concerns, unless it is already set.
    pub fn of_member(mut self, member: u32) -> Self {
        self.0.member = self.0.member.or(Some(member));
        self
    }

    /// The number of the collection within its group that the error concerns.
    pub fn member(&self) -> Option<u32> {
        self.0.member
    }

    /// Sets the hint of a damaged archive whose intact objects can be saved.
    pub(crate) fn with_salvage_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.can_be_salvaged = true;
        self.with_hint(hint)
    }

    /// True for a damaged archive whose intact objects can be saved.
    pub(crate) fn can_be_salvaged(&self) -> bool {
        self.0.can_be_salvaged
    }

    /// Sets [`Error::is_object_limit`].
    pub(crate) fn of_object_limit(mut self, is_object_limit: bool) -> Self {
        self.0.is_object_limit = is_object_limit;
        self
    }

    /// True if a server has refused a write because it may hold no more objects.
    pub(crate) fn is_object_limit(&self) -> bool {
        self.0.is_object_limit
    }

    /// Sets [`Error::is_request_limit`].
    pub(crate) fn of_request_limit(mut self, is_request_limit: bool) -> Self {
        self.0.is_request_limit = is_request_limit;
        self
    }

    /// True if the cause may be a limit on the rate or the number of requests.
    pub(crate) fn is_request_limit(&self) -> bool {
        self.0.is_request_limit
    }

    /// Sets [`Error::unloaded`].
    pub(crate) fn of_unloaded(mut self, unloaded: Option<Unloaded>) -> Self {
        self.0.unloaded = unloaded;
        self
    }

    /// Set if the cause is a collection that the server lists and has not loaded.
    pub(crate) fn unloaded(&self) -> Option<&Unloaded> {
        self.0.unloaded.as_ref()
    }

    /// Sets [`Error::refused_standby`].
    pub(crate) fn of_refused_standby(mut self, name: &str) -> Self {
        self.0.refused_standby = Some(name.to_owned());
        self
    }

    /// The name of the standby that a sync has refused, if the sync may continue with its other standbys.
    pub(crate) fn refused_standby(&self) -> Option<&str> {
        self.0.refused_standby.as_deref()
    }

    /// The kind of the error.
    pub fn kind(&self) -> Kind {
        self.0.kind
    }

    /// How a caller may react.
    pub fn reaction(&self) -> Reaction {
        self.0.reaction
    }

    /// True if a retry may help.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.0.reaction,
            Reaction::Transient { .. } | Reaction::TimedOut { .. } | Reaction::Suspect
        )
    }

    /// True if a retry may help and the request itself is not the cause.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.is_transient() && self.reaction() != Reaction::Suspect
    }

    /// True if the retries are used up, or a signal has stopped the work. Such an error says nothing about the thing that
    /// was asked for, so a caller that tolerates damage or absence must still pass it on.
    pub(crate) fn is_inconclusive(&self) -> bool {
        matches!(self.kind(), Kind::Exhausted | Kind::Interrupted)
    }

    /// True if the request timed out or its connection broke.
    pub fn is_time_out(&self) -> bool {
        matches!(self.0.reaction, Reaction::TimedOut { .. })
    }

    /// The message, without `kept`, hint and cause.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// What is already safe.
    pub fn kept(&self) -> Option<&str> {
        self.0.kept.as_deref()
    }

    /// What to do next.
    pub fn hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }

    /// What the hint advises. Decide on this, and never on the words of the hint.
    pub(crate) fn remedy(&self) -> Option<&Remedy> {
        self.0.remedy.as_ref()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.cause.as_deref().map(|cause| cause as _)
    }
}

/// A place in a text that the user typed, as the cause of an error. It is shown with a caret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    text: String,
    /// The position in characters.
    at: usize,
}

impl Place {
    /// The maximum number of characters that are shown.
    const SHOWN: usize = 76;

    /// The place at this byte of the text.
    pub fn new(text: &str, byte: usize) -> Self {
        let before = text.char_indices().take_while(|(at, _)| *at < byte);
        Place {
            text: text.to_owned(),
            at: before.count(),
        }
    }

    /// The text around the place, and a line with a caret under it.
    pub fn lines(&self) -> [String; 2] {
        let first = (self.at + 1).saturating_sub(Self::SHOWN * 2 / 3);
        let shown = self.text.chars().skip(first).take(Self::SHOWN);
        [shown.collect(), " ".repeat(self.at - first) + "^"]
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at character {} of `{}`", self.at + 1, self.text)
    }
}

impl std::error::Error for Place {}

/// Adds the failed operation to an error of the operating system.
pub(crate) trait IoContext<T> {
    /// Converts the error to an [`Error`] whose message is `doing` and the reason of the system.
    fn doing(self, doing: impl FnOnce() -> String) -> Result<T>;
}

impl<T> IoContext<T> for std::io::Result<T> {
    fn doing(self, doing: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|cause| from_io(cause, &doing()))
    }
}

impl Error {
    /// True if a file could not be written for lack of space.
    pub fn is_disk_full(&self) -> bool {
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        let cause =
            std::error::Error::source(self).and_then(|it| it.downcast_ref::<std::io::Error>());
        cause.is_some_and(|cause| matches!(cause.kind(), StorageFull | QuotaExceeded))
    }

    /// The error of the system or the store with which a stream has failed. Any other `cause` comes from a decoder, is
    /// about the data, and is given back.
    pub(crate) fn of_stream(cause: std::io::Error) -> Result<Error, std::io::Error> {
        if cause.raw_os_error().is_some() {
            return Ok(from_io(cause, "cannot read the file"));
        }
        cause.downcast()
    }

    /// For the error of a read: true if the system or the store has failed. The file may be intact, so it is not
    /// damaged, and no older one may take its place. False if its permissions or its type forbid the read.
    pub(crate) fn is_failed_read(&self) -> bool {
        use std::io::ErrorKind::{InvalidInput, IsADirectory, PermissionDenied};
        let cause =
            std::error::Error::source(self).and_then(|it| it.downcast_ref::<std::io::Error>());
        let is_forbidden = cause
            .is_some_and(|it| matches!(it.kind(), PermissionDenied | InvalidInput | IsADirectory));
        self.is_inconclusive() || self.kind() == Kind::Failed && !is_forbidden
    }

    /// Replaces the hint if the process had too many open files. That can fail a file, a connection or a journal alike.
    pub(crate) fn with_hint_about_files(self) -> Self {
        let mut causes =
            std::iter::successors(Some(&self as &dyn std::error::Error), |it| (*it).source());
        if causes.any(lacks_files) {
            self.with_hint(MORE_FILES)
        } else {
            self
        }
    }
}

/// The error for a failed file operation. `doing` says what has failed.
pub(crate) fn from_io(cause: std::io::Error, doing: &str) -> Error {
    // A stream passes on the error of an object store in this way.
    let cause = match cause.downcast::<Error>() {
        Ok(error) => return error,
        Err(cause) => cause,
    };
    let (kind, hint) = match cause.kind() {
        // The job can be resumed after space was freed.
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
            (Kind::Exhausted, Some("free disk space, then resume"))
        }
        std::io::ErrorKind::FileTooLarge => (
            Kind::Exhausted,
            Some(
                "raise the limit on file sizes (`ulimit -f`), then resume; --format jsonl writes smaller files",
            ),
        ),
        std::io::ErrorKind::NotFound => (Kind::NotFound, None),
        std::io::ErrorKind::PermissionDenied if is_in_closed_home(doing) => (
            Kind::Failed,
            Some(
                "`HOME` names a folder that this user may not use; set `HOME` to this user's own folder",
            ),
        ),
        std::io::ErrorKind::PermissionDenied => (
            Kind::Failed,
            Some(
                "check its owner and mode; if root has created it in the folders of this user, give it to this user with `chown -R`",
            ),
        ),
        // The file itself is sound, so no caller may skip it as unreadable.
        _ if lacks_files(&cause) => (Kind::Exhausted, Some(MORE_FILES)),
        _ => (Kind::Failed, None),
    };
    let error = Error::new(kind, format!("{doing}: {}", reason(&cause))).with_cause(cause);
    match hint {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}

/// True if the message names a hidden file in `HOME`, where settings are kept, and this user may not work in that folder.
/// `su` and `sudo` can leave the variable at the folder of the previous user.
fn is_in_closed_home(doing: &str) -> bool {
    use rustix::fs::{Access, access};
    std::env::var("HOME").is_ok_and(|home| {
        doing.contains(&format!("`{}/.", home.trim_end_matches('/')))
            && access(home, Access::WRITE_OK | Access::EXEC_OK) == Err(rustix::io::Errno::ACCESS)
    })
}

const MORE_FILES: &str =
    "raise the limit on open files (`ulimit -n`), then run the command again with --resume";

/// Libraries pass this cause on only as text, and musl has its own words for it.
fn lacks_files(cause: &dyn std::error::Error) -> bool {
    let text = cause.to_string().to_lowercase();
    text.contains("too many open files") || text.contains("no file descriptors available")
}

fn reason(cause: &std::io::Error) -> String {
    let text = cause.to_string();
    match text.split_once(" (os error") {
        Some((words, _)) => words.to_lowercase(),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_own_exit_code() {
        let kinds = [
            Kind::Failed,
            Kind::Usage,
            Kind::Interrupted,
            Kind::Exhausted,
            Kind::SourceRefused,
            Kind::TargetRefused,
            Kind::Mismatch,
            Kind::JournalDamaged,
            Kind::NotFound,
            Kind::Locked,
            Kind::Unauthorised,
            Kind::Difference,
            Kind::Incompatible,
            Kind::Declined,
        ];
        let codes: std::collections::BTreeSet<u8> =
            kinds.iter().map(|kind| kind.exit_code()).collect();
        assert_eq!(codes.len(), kinds.len());
        assert!(
            !codes.contains(&0) && !codes.contains(&3),
            "0 and 3 are not errors"
        );
    }

    #[test]
    fn a_full_disk_can_be_resumed() {
        for reason in [
            std::io::ErrorKind::StorageFull,
            std::io::ErrorKind::QuotaExceeded,
            std::io::ErrorKind::FileTooLarge,
        ] {
            let full: std::io::Result<()> = Err(std::io::Error::from(reason));
            let error = full.doing(|| "cannot write `x`".into()).unwrap_err();
            assert_eq!(error.kind(), Kind::Exhausted, "{reason}");
            assert!(error.hint().is_some_and(|hint| hint.contains("resume")));
        }
    }
}
