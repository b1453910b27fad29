//! How certain it is that a read of a replicated collection has seen every object.
//!
//! An archive records it as one of its notes, so that every release can read it. These texts are part of the format.

use std::fmt;
use std::str::FromStr;

/// What a read of a replicated collection has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Assurance {
    /// The read has seen every write that a quorum acknowledged before its start.
    Proven,
    /// No replica was seen to be stale, but the one that answered may lack objects.
    Unproven,
    /// The replicas were not compared.
    OneReplica,
}

impl Assurance {
    const ALL: [Assurance; 3] = [
        Assurance::Proven,
        Assurance::Unproven,
        Assurance::OneReplica,
    ];

    fn note(self) -> &'static str {
        match self {
            Assurance::Proven => "replicas: proven",
            Assurance::Unproven => "replicas: unproven",
            Assurance::OneReplica => "replicas: not compared",
        }
    }

    /// Finds the assurance that the notes of an archive or a job record.
    pub fn among(notes: &[String]) -> Option<Self> {
        let is_there = |mark: &Assurance| notes.iter().any(|note| note.ends_with(mark.note()));
        Assurance::ALL.into_iter().find(is_there)
    }

    /// The tag with which the archive is listed; `None` if there is nothing to say.
    pub fn tag(self) -> Option<&'static str> {
        match self {
            Assurance::Proven => None,
            Assurance::Unproven => Some("replicas:unproven"),
            Assurance::OneReplica => Some("replicas:not-compared"),
        }
    }
}

impl fmt::Display for Assurance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.note())
    }
}

impl FromStr for Assurance {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Assurance::among(&[text.to_owned()]).ok_or("it is not a known mark")
    }
}
