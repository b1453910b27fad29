//! The ways out of an error that code decides on.
//!
//! A hint is a sentence for people, and may be reworded at any time. Where a caller needs to know what a hint advises,
//! or where `cli` words the advice for the command that is running, the error carries a [`Remedy`] beside the sentence.
//!
//! No decision reads the message or the hint of an error, with one exception that changes only what is printed: before
//! `driver`, `meant_job` and the two `leftovers` modules add how to end a job, they look whether the hint already names that
//! job or that command. The reason of a reject is stored as text, and only `pipe/reject_reasons.rs` reads our own.

/// What the hint of an error advises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// Start the job over.
    Restart(Restart),
    /// Resume or cancel another job, which is still filling the same collection or which the command may have meant.
    FinishOtherJob,
    /// Merge into the target, which exists already, or choose another one.
    MergeOrChooseTarget,
    /// Pass one of these options of a restore or a copy, or change its value.
    UseOptions(Vec<AdvisedOption>),
    /// Pass flags that say how a restore reads the file of another program, or which collection it takes from there.
    DescribeFile,
    /// Correct the name of a collection that has no archive. The `similar` one has archives.
    CorrectName {
        typed: String,
        similar: Option<String>,
    },
    /// End the operational mode in which the server refuses writes.
    EndReadOnlyMode,
    /// Start a node that holds a replica, or continue without that node.
    StartNode,
    /// Put back an archive that an unfinished job needs, or cancel that job.
    PutArchiveBack,
    /// Bring gRPC back, or resume the job without it.
    ResumeOverRest,
    /// Pass the key of the archive for which a restore or a clear has encrypted its checkpoint.
    PassArchiveKey,
}

/// An option that a hint advises, and that not every kind of restore accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AdvisedOption {
    Property,
    SkipVectors,
    SkipReferences,
    OnConflict,
    Schema,
    SchemaPatch,
    Vectorizer,
    ReplicationFactor,
    Tenant,
    Revectorize,
}

impl AdvisedOption {
    /// The flag of the option on the command line.
    pub fn flag(self) -> &'static str {
        match self {
            AdvisedOption::Property => "--property",
            AdvisedOption::SkipVectors => "--skip-vectors",
            AdvisedOption::SkipReferences => "--skip-references",
            AdvisedOption::OnConflict => "--on-conflict",
            AdvisedOption::Schema => "--schema",
            AdvisedOption::SchemaPatch => "--schema-patch",
            AdvisedOption::Vectorizer => "--vectorizer",
            AdvisedOption::ReplicationFactor => "--replication-factor",
            AdvisedOption::Tenant => "--tenant",
            AdvisedOption::Revectorize => "--revectorize",
        }
    }
}

/// A hint that advises to start the job over. Its sentence has a gap for how to do that, because most commands take
/// `--restart`, but some need another command for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Restart {
    before: String,
    phrase: Phrase,
    /// `--restart` as the sentence spells it, with or without backticks.
    flag: &'static str,
    after: String,
}

/// The grammatical form in which a hint names the way to start over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phrase {
    /// "pass --restart", or "run `COMMAND`".
    Imperative,
    /// "start over with --restart", or "start over with `COMMAND`".
    StartOverWith,
}

impl Restart {
    /// The hint "pass --restart".
    pub fn pass() -> Self {
        Restart {
            before: String::new(),
            phrase: Phrase::Imperative,
            flag: "--restart",
            after: String::new(),
        }
    }

    /// The hint "pass --restart to PURPOSE".
    pub fn pass_to(purpose: &str) -> Self {
        Restart::pass().followed_by(&format!(" to {purpose}"))
    }

    /// The hint "start over with --restart".
    pub fn start_over() -> Self {
        Restart {
            phrase: Phrase::StartOverWith,
            ..Restart::pass()
        }
    }

    /// Puts the flag in backticks, for a sentence that does so with its other flags.
    pub fn with_flag_in_backticks(mut self) -> Self {
        self.flag = "`--restart`";
        self
    }

    /// Puts `words` at the start of the sentence. They bring their own punctuation and spaces.
    pub fn preceded_by(mut self, words: impl Into<String>) -> Self {
        self.before = words.into() + &self.before;
        self
    }

    /// Puts `words` at the end of the sentence. They bring their own punctuation and spaces.
    pub fn followed_by(mut self, words: &str) -> Self {
        self.after += words;
        self
    }

    /// The sentence for a command that takes `--restart`.
    pub fn sentence(&self) -> String {
        self.sentence_with("pass", self.flag)
    }

    /// The sentence for a job that only this other `command` starts over.
    pub fn sentence_for_command(&self, command: &str) -> String {
        self.sentence_with("run", &format!("`{command}`"))
    }

    fn sentence_with(&self, imperative: &str, means: &str) -> String {
        let verb = match self.phrase {
            Phrase::Imperative => imperative,
            Phrase::StartOverWith => "start over with",
        };
        format!("{}{verb} {means}{}", self.before, self.after)
    }

    /// Applies `change` to the words on both sides of the gap.
    pub(super) fn change_words(&mut self, change: impl Fn(&str) -> String) {
        self.before = change(&self.before);
        self.after = change(&self.after);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Error, Kind};

    fn for_command(error: &Error) -> Option<String> {
        match error.remedy()? {
            Remedy::Restart(restart) => Some(restart.sentence_for_command("again")),
            _ => None,
        }
    }

    #[test]
    fn a_restart_is_worded_for_a_flag_and_for_a_command() {
        for (restart, flag, command) in [
            (
                Restart::pass_to("see the plan"),
                "pass --restart to see the plan",
                "run `again` to see the plan",
            ),
            (
                Restart::start_over().preceded_by("put it back, or "),
                "put it back, or start over with --restart",
                "put it back, or start over with `again`",
            ),
        ] {
            let error = Error::new(Kind::Mismatch, "x").with_restart_hint(restart);
            assert_eq!(error.hint(), Some(flag));
            assert_eq!(for_command(&error).as_deref(), Some(command));
        }
    }

    #[test]
    fn a_remedy_follows_its_hint_and_ends_with_it() {
        let error = Error::new(Kind::Mismatch, "x")
            .with_restart_hint(Restart::pass().preceded_by("delete FILE, and "))
            .with_further_hint("or keep FILE")
            .map_texts(|text| text.replace("FILE", "a"));
        let copy = Error::new(Kind::Failed, "y").with_hint_of(&error);
        let sentence = "delete a, and pass --restart; or keep a";
        assert_eq!(copy.hint(), Some(sentence));
        let sentence = "delete a, and run `again`; or keep a";
        assert_eq!(for_command(&copy).as_deref(), Some(sentence));
        assert_eq!(copy.with_hint("wait").remedy(), None);
    }
}
