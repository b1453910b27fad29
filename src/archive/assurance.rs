//! How certain it is that a read of a replicated collection has seen every object.
//!
//! An archive records it as one of its notes, so that every release can read it. These texts are part of the format.

use std::fmt;
use std::str::FromStr;

/// How certain it is that a read of a replicated collection has seen all acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaReadGuarantee {
    /// The read has seen every write that a quorum acknowledged before its start.
    Proven,
    /// No replica was seen to be stale, but the one that answered may lack a few objects.
    Unproven,
    /// The read is unproven, and the server gave no way to measure how many objects the replica lacks.
    Unmeasured,
    /// The replicas were not compared.
    OneReplica,
}

impl ReplicaReadGuarantee {
    /// `Unmeasured` precedes `Unproven`, whose note is the end of its own.
    const ALL: [ReplicaReadGuarantee; 4] = [
        ReplicaReadGuarantee::Proven,
        ReplicaReadGuarantee::Unmeasured,
        ReplicaReadGuarantee::Unproven,
        ReplicaReadGuarantee::OneReplica,
    ];

    fn note(self) -> &'static str {
        match self {
            ReplicaReadGuarantee::Proven => "replicas: proven",
            ReplicaReadGuarantee::Unproven => "replicas: unproven",
            // Earlier releases read this as `Unproven`.
            ReplicaReadGuarantee::Unmeasured => "unmeasured replicas: unproven",
            ReplicaReadGuarantee::OneReplica => "replicas: not compared",
        }
    }

    /// Finds the assurance that the notes of an archive or a job record.
    pub fn find_in_notes(notes: &[String]) -> Option<Self> {
        let is_there =
            |mark: &ReplicaReadGuarantee| notes.iter().any(|note| note.ends_with(mark.note()));
        ReplicaReadGuarantee::ALL.into_iter().find(is_there)
    }

    /// The tag with which the archive is listed; `None` if there is nothing to say.
    pub fn tag(self) -> Option<&'static str> {
        match self {
            ReplicaReadGuarantee::Proven => None,
            ReplicaReadGuarantee::Unproven | ReplicaReadGuarantee::Unmeasured => {
                Some("replicas:unproven")
            }
            ReplicaReadGuarantee::OneReplica => Some("replicas:not-compared"),
        }
    }
}

impl fmt::Display for ReplicaReadGuarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.note())
    }
}

impl FromStr for ReplicaReadGuarantee {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        ReplicaReadGuarantee::find_in_notes(&[text.to_owned()]).ok_or("it is not a known mark")
    }
}
