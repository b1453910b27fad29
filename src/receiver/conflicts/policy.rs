//! Applies `--on-conflict` to one object that already exists in the target of a merge.
//!
//! The decision depends on the policy, on how the object compares with the source's, and on what is known about who
//! wrote it and when. This module does no I/O: `decision` gathers these facts, and the sinks carry the decision out.

use crate::job::ConflictPolicy;
use crate::pipe::reject_reasons::{
    CHANGED_WITHOUT_REFERENCES, LACKS_REFERENCES, WOULD_LOSE_PROPERTY, WOULD_LOSE_UNSTATED,
};
use crate::receiver::conflicts::content_hashes::ContentMatch;

/// What a merge does with an object that exists in the target, or that existed there and was deleted during the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConflictDecision {
    /// The existing object equals the source's, so nothing is written.
    AlreadyEqual,
    /// The existing object counts as written by this job, so only its references are written.
    Adopt,
    /// The existing object is to be overwritten but lacks only references, so only these are written.
    AddReferences,
    /// The existing object is replaced with the source's.
    Overwrite,
    /// The existing object differs from the source's, and stays as it is.
    Keep,
    /// The target is not changed, and the source's object is reported as rejected with this reason.
    Reject(&'static str),
    /// The first pass does not write the object, and the second pass decides about it.
    DeferToSecondPass,
}

impl ConflictDecision {
    /// True if the job changes the existing object.
    pub fn is_overwrite(self) -> bool {
        matches!(
            self,
            ConflictDecision::Overwrite | ConflictDecision::AddReferences
        )
    }

    /// True if the object is rejected because it lacks references and differs in nothing else. A merge with
    /// `--on-conflict overwrite` would add these references.
    pub fn is_missing_references_rejection(self) -> bool {
        self == ConflictDecision::Reject(LACKS_REFERENCES)
    }

    /// True if the current pass must not write the object, because it is kept, rejected or deferred to the second pass.
    /// False for an object that is already equal.
    pub fn is_kept_rejected_or_deferred(self) -> bool {
        matches!(
            self,
            ConflictDecision::Keep
                | ConflictDecision::Reject(_)
                | ConflictDecision::DeferToSecondPass
        )
    }
}

/// What a merge knows about an existing object besides its comparison with the source: who wrote it, when, and what
/// overwriting it would erase.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ConflictFacts {
    /// True if this job, or the job whose rejects it sends again, has written the object and has not added all its
    /// references.
    pub is_own: bool,
    /// True if this job may have written the object without its references, and an application may have changed it
    /// before the job could add them.
    pub is_left_unlinked: bool,
    /// True if the object must be kept whatever the policy is, because it was written after the user confirmed
    /// `--replace`, or since the start of the job whose rejects are sent again.
    pub is_protected: bool,
    /// True if the existing object was last updated before the source's version of it.
    pub is_older: bool,
    /// True if the existing object has a value in a property that the job does not write, and that overwriting would
    /// erase.
    pub has_other_values: bool,
}

/// Decides what a merge does with one existing object, from the conflict policy, the comparison with the source
/// (`found`) and the object's history. `None` if the job must stop because of `--on-conflict fail`.
pub(super) fn apply_conflict_policy(
    policy: ConflictPolicy,
    found: ContentMatch,
    past: ConflictFacts,
) -> Option<ConflictDecision> {
    let keeps = match policy {
        _ if found == ContentMatch::Equal => return Some(ConflictDecision::AlreadyEqual),
        _ if past.is_own => return Some(ConflictDecision::Adopt),
        _ if past.is_protected => true,
        ConflictPolicy::Overwrite => false,
        ConflictPolicy::Skip => true,
        ConflictPolicy::Newer => !past.is_older,
        ConflictPolicy::Fail => return None,
    };
    let is_intact = found == ContentMatch::LacksReferences && !past.has_other_values;
    // Only a write after the user's confirmation is known to come from an application.
    let may_be_unfinished = past.is_left_unlinked || !past.is_protected;
    Some(match (keeps, found) {
        (true, _) if is_intact && may_be_unfinished => ConflictDecision::Reject(LACKS_REFERENCES),
        (true, _) if past.is_left_unlinked => ConflictDecision::Reject(CHANGED_WITHOUT_REFERENCES),
        (true, _) => ConflictDecision::Keep,
        (false, ContentMatch::LacksReferences) => ConflictDecision::AddReferences,
        (false, _) if past.has_other_values => ConflictDecision::Reject(WOULD_LOSE_PROPERTY),
        (false, ContentMatch::Protected) => ConflictDecision::Reject(WOULD_LOSE_UNSTATED),
        (false, _) => ConflictDecision::Overwrite,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ConflictPolicy::{Fail, Newer, Overwrite, Skip};
    use ContentMatch::{Different, Equal, LacksReferences, Protected};

    #[test]
    fn each_policy_decides_by_the_past_of_the_object() {
        let lacks = ConflictDecision::Reject(LACKS_REFERENCES);
        let loses = ConflictDecision::Reject(WOULD_LOSE_PROPERTY);
        let loses_unstated = ConflictDecision::Reject(WOULD_LOSE_UNSTATED);
        for (policy, found, words, expected) in [
            (Overwrite, Protected, "", Some(loses_unstated)),
            (Newer, Protected, "older", Some(loses_unstated)),
            (Newer, Protected, "older values", Some(loses)),
            (Newer, Protected, "values", Some(ConflictDecision::Keep)),
            (Fail, Equal, "values", Some(ConflictDecision::AlreadyEqual)),
            (Fail, Different, "", None),
            (Fail, LacksReferences, "own", Some(ConflictDecision::Adopt)),
            (Skip, Different, "older", Some(ConflictDecision::Keep)),
            (Skip, LacksReferences, "", Some(lacks)),
            (
                Skip,
                LacksReferences,
                "values",
                Some(ConflictDecision::Keep),
            ),
            (Skip, LacksReferences, "unlinked", Some(lacks)),
            (Newer, Different, "values", Some(ConflictDecision::Keep)),
            (Newer, Different, "older", Some(ConflictDecision::Overwrite)),
            (Newer, Different, "older values", Some(loses)),
            (
                Newer,
                Different,
                "unlinked",
                Some(ConflictDecision::Reject(CHANGED_WITHOUT_REFERENCES)),
            ),
            (Newer, LacksReferences, "", Some(lacks)),
            (
                Newer,
                LacksReferences,
                "older values",
                Some(ConflictDecision::AddReferences),
            ),
            (Overwrite, Different, "", Some(ConflictDecision::Overwrite)),
            (
                Overwrite,
                Different,
                "protected",
                Some(ConflictDecision::Keep),
            ),
            (
                Overwrite,
                LacksReferences,
                "unlinked",
                Some(ConflictDecision::AddReferences),
            ),
            (
                Overwrite,
                LacksReferences,
                "protected",
                Some(ConflictDecision::Keep),
            ),
            (
                Overwrite,
                LacksReferences,
                "protected unlinked",
                Some(lacks),
            ),
        ] {
            let past = ConflictFacts {
                is_own: words.contains("own"),
                is_left_unlinked: words.contains("unlinked"),
                is_protected: words.contains("protected"),
                is_older: words.contains("older"),
                has_other_values: words.contains("values"),
            };
            assert_eq!(
                apply_conflict_policy(policy, found, past),
                expected,
                "{policy:?} {found:?} {words}"
            );
        }
    }
}
