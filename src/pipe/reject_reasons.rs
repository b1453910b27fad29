//! The reasons with which a job itself rejects an object, and what they mean to a later decision.
//!
//! A job stores a reason as text, and a later release may continue that job. So these texts are stored data, and only
//! [`RejectCause::of`] reads them. It must recognise every wording that a release has written.

/// The reason for rejecting an existing object that lacks only references, when the conflict policy forbids adding
/// them. Either an interrupted job or an application may have written the object that way.
pub(crate) const LACKS_REFERENCES: &str =
    "it exists without some of its references, and --on-conflict does not allow adding them";

/// The reason for rejecting an object that an application has changed between the job's two passes, before its
/// references were written. Overwriting the object would undo that change.
pub(crate) const CHANGED_WITHOUT_REFERENCES: &str =
    "it exists without some of its references, and another program has changed it, so it is kept";

/// The reason for rejecting an object that another program has deleted from the target during the job. The job does not
/// write such an object again.
pub(crate) const STAYS_DELETED: &str =
    "another program has deleted it during the job, so it stays deleted";

/// The reason for rejecting an object whose existing version has a value in a property that the job does not write.
/// Overwriting the object would erase that value.
pub(crate) const WOULD_LOSE_PROPERTY: &str = "it is kept, because it would lose the value of a property \
    that only the collection has; --force-schema overwrites it";

/// The reason for rejecting an object whose existing version has a value or a vector about which the source says
/// nothing.
pub(crate) const WOULD_LOSE_UNSTATED: &str = "it is kept, because it would lose the value of a \
    property or a vector that the source lacks; merge a source that has them all, or pass \
    --force-schema to erase them";

/// The reason for rejecting an object that `--verify` reads back from the target of a copy with other contents.
pub(crate) const ALTERED: &str = "the target has stored other contents than were written";

/// What all wordings of [`WOULD_LOSE_PROPERTY`] and [`WOULD_LOSE_UNSTATED`] have in common.
const WOULD_LOSE: &str = "it is kept, because it would lose the value of a property";

/// Why an object was rejected, as far as a decision depends on that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejectCause {
    /// The object exists, and lacks only references that the conflict policy forbids adding.
    LacksReferences,
    /// Another program has deleted the object during the job.
    StaysDeleted,
    /// The existing object was kept whole, because overwriting it would erase a value.
    PreventedLoss,
    /// The target has stored other contents than were written.
    Altered,
    /// Any other reason, such as an error of the server.
    Other,
}

impl RejectCause {
    /// Reads the cause from the stored `reason` of a reject.
    pub fn of(reason: &str) -> Self {
        match reason {
            LACKS_REFERENCES => RejectCause::LacksReferences,
            ALTERED => RejectCause::Altered,
            _ if reason.contains(STAYS_DELETED) => RejectCause::StaysDeleted,
            _ if reason.contains(WOULD_LOSE) => RejectCause::PreventedLoss,
            _ => RejectCause::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every wording that a release has stored. If a reason is reworded, add the new text and keep the old one.
    const STORED: [(&str, RejectCause); 7] = [
        (
            "it exists without some of its references, and --on-conflict does not allow adding them",
            RejectCause::LacksReferences,
        ),
        (
            "it exists without some of its references, and another program has changed it, so it is kept",
            RejectCause::Other,
        ),
        (
            "another program has deleted it during the job, so it stays deleted",
            RejectCause::StaysDeleted,
        ),
        (
            "it is kept, because it would lose the value of a property that only the collection has; \
             --force-schema overwrites it",
            RejectCause::PreventedLoss,
        ),
        // This is the wording of 0.1.11 to 0.1.13.
        (
            "it is kept, because it would lose the value of a property or a vector that the source lacks; \
             to change it, merge a source that has them all, such as the edited table of a Parquet archive",
            RejectCause::PreventedLoss,
        ),
        (
            "it is kept, because it would lose the value of a property or a vector that the source lacks; \
             merge a source that has them all, or pass --force-schema to erase them",
            RejectCause::PreventedLoss,
        ),
        (
            "the target has stored other contents than were written",
            RejectCause::Altered,
        ),
    ];

    #[test]
    fn every_stored_wording_keeps_its_cause() {
        for (reason, cause) in STORED {
            assert_eq!(RejectCause::of(reason), cause, "{reason}");
        }
        assert_eq!(RejectCause::of("tenant not found"), RejectCause::Other);
    }

    #[test]
    fn todays_wordings_are_among_the_stored_ones() {
        for reason in [
            LACKS_REFERENCES,
            CHANGED_WITHOUT_REFERENCES,
            STAYS_DELETED,
            WOULD_LOSE_PROPERTY,
            WOULD_LOSE_UNSTATED,
            ALTERED,
        ] {
            assert!(STORED.iter().any(|(it, _)| *it == reason), "{reason}");
        }
    }
}
