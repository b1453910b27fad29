//! Notes and flags: named values that verbs store in a job's `state.json`, where they can be read without opening the
//! journal.
//!
//! A *flag* is a note that is only set or not. In a report, the word *note* means a sentence for the user instead.

use std::fmt::Display;
use std::marker::PhantomData;
use std::str::FromStr;

use super::{NoteName, State};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::Member;

/// The note that holds the start of the job by the local clock, in Unix milliseconds. The job's state otherwise has
/// that time only to the second.
pub(crate) const LOCAL_START_TIME: Note<i64> = Note::new(NoteName::OWN_TIME);

/// The flag that is set once `--verify` was passed to any attempt of the job.
pub(crate) const VERIFY: Flag = Flag::new(NoteName::VERIFY);

/// The id of the run that the job belongs to.
pub(crate) const RUN: Note<String> = Note::new(NoteName::RUN);

/// The declaration of a named value of type `T` in a job's `state.json`.
#[derive(Debug)]
pub struct Note<T> {
    name: NoteName,
    member: Member,
    of: PhantomData<fn() -> T>,
}

impl<T> Note<T> {
    /// Declares the note with this name.
    pub(crate) const fn new(name: NoteName) -> Self {
        Note {
            name,
            member: 0,
            of: PhantomData,
        }
    }

    /// Returns the variant of this note that belongs to one collection (`member`) of a job with several collections.
    pub const fn of_member(self, member: Member) -> Self {
        Note { member, ..self }
    }

    fn storage_key(&self) -> String {
        match self.member {
            0 => self.name.as_str().to_owned(),
            member => format!("{} {member}", self.name.as_str()),
        }
    }

    /// True if the job's state has a value for this note.
    pub fn is_in(&self, state: &State) -> bool {
        state.extra.contains_key(&self.storage_key())
    }

    pub(crate) fn remove(&self, state: &mut State) {
        state.extra.remove(&self.storage_key());
    }
}

impl<T: FromStr + Display> Note<T> {
    /// Reads the value of this note from the job's state, if it has one. An unreadable value is reported as a damaged
    /// journal.
    pub fn of(&self, state: &State) -> Result<Option<T>> {
        let parsed = |noted: &String| {
            noted.parse().map_err(|_| {
                let what = format!(
                    "the summary of job {} cannot be read: `{}` is `{noted}`",
                    state.job,
                    self.name.as_str()
                );
                Error::new(Kind::JournalDamaged, what)
                    .with_restart_hint(Restart::pass_to("start over"))
            })
        };
        state.extra.get(&self.storage_key()).map(parsed).transpose()
    }

    /// Stores the value of this note in the job's state, in the place of the previous one.
    pub fn set(&self, state: &mut State, value: &T) {
        state.extra.insert(self.storage_key(), value.to_string());
    }
}

impl State {
    /// Adds to this state the notes that a share has set or changed. `copy` is the share's state now, and `original`
    /// the state from which it started.
    pub(crate) fn merge_notes_from_share(&mut self, copy: &State, original: &State) {
        let notes = copy.extra.clone().into_iter();
        let is_changed = |(name, value): &(String, String)| original.extra.get(name) != Some(value);
        self.extra.extend(notes.filter(is_changed));
    }
}

/// A note in a job's `state.json` that is only set or not, for example to record that something has happened.
#[derive(Debug)]
pub struct Flag(Note<String>);

impl Flag {
    /// Declares the flag with this name.
    pub(crate) const fn new(name: NoteName) -> Self {
        Flag(Note::new(name))
    }

    /// True if the flag was set.
    pub fn is_in(&self, state: &State) -> bool {
        self.0.is_in(state)
    }

    /// Removes the flag from the job's state, for the rare case that the flag no longer describes the job.
    pub(crate) fn remove(&self, state: &mut State) {
        self.0.remove(state);
    }

    /// Sets the flag.
    pub fn set(&self, state: &mut State) {
        self.0.set(state, &"yes".to_owned());
    }

    /// Sets the flag for one `subject`. Each subject has its own entry, so the entries of several shares add up.
    pub(crate) fn set_for(&self, state: &mut State, subject: &str) {
        let key = format!("{} {subject}", self.0.name.as_str());
        state.extra.insert(key, "yes".to_owned());
    }

    /// True if the flag is set for this `subject` in the job's state.
    pub(crate) fn is_set_for(&self, state: &State, subject: &str) -> bool {
        let key = format!("{} {subject}", self.0.name.as_str());
        state.extra.contains_key(&key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{JobId, JobKind};
    use crate::journal::StoreKind;
    use crate::journal::tests::fixture::spec;

    #[test]
    fn a_note_can_be_read_back_and_an_unreadable_one_is_damage() {
        const COUNT: Note<u64> = Note::new(NoteName::RESUMED);
        const DONE: Flag = Flag::new(NoteName::JOINED);
        let mut state = State::new(JobId::random(), spec(JobKind::Backup), StoreKind::File);
        assert_eq!(COUNT.of(&state).unwrap(), None);
        assert!(!DONE.is_in(&state));
        COUNT.set(&mut state, &7);
        DONE.set(&mut state);
        assert_eq!(COUNT.of(&state).unwrap(), Some(7));
        assert!(DONE.is_in(&state));
        state.extra.insert("resumed".into(), "seven".into());
        assert_eq!(COUNT.of(&state).unwrap_err().kind(), Kind::JournalDamaged);
    }
}
