//! The rule for one existing object, as a function of what is known about it.

use crate::commands::receiver::contents::Match;
use crate::job::ConflictPolicy;

/// The reason for an object that an interrupted job may have left, or an application. The policy forbids completing it.
pub(super) const LACKS_REFERENCES: &str =
    "it exists without some of its references, and --on-conflict does not allow adding them";

/// The reason for an object that an application has changed between the two passes. Overwriting it would undo that.
const CHANGED_WITHOUT_REFERENCES: &str =
    "it exists without some of its references, and another program has changed it, so it is kept";

/// The reason for an object that the job has seen in the target, and that is gone.
pub(in crate::commands) const STAYS_DELETED: &str =
    "another program has deleted it during the job, so it stays deleted";

/// The reason for an object that has a value of a property which the job does not write.
const WOULD_LOSE: &str = "it is kept, because it would lose the value of a property that only the collection has; --force-schema overwrites it";

/// What happens to an object that exists, or that did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// It is equal; nothing is written.
    Leave,
    /// It counts as written by this job; only its references are written.
    Adopt,
    /// It is overwritten, for which only its references must be written.
    Complete,
    Overwrite,
    Keep,
    /// It stays as it is, and is reported with this reason.
    Reject(&'static str),
    /// The second pass decides.
    Later,
}

impl Decision {
    /// True if the object stays without references that a merge with `overwrite` would add, and nothing else differs.
    pub fn lacks_only_references(self) -> bool {
        self == Decision::Reject(LACKS_REFERENCES)
    }

    pub fn is_for_others(self) -> bool {
        matches!(self, Decision::Keep | Decision::Reject(_) | Decision::Later)
    }
}

/// What is known about an existing object.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Past {
    /// This job, or the one whose rejects it sends again, has written it and has not added all its references.
    pub is_own: bool,
    /// An application has changed it before this job could add its references.
    pub is_left_unlinked: bool,
    /// It was written after the user confirmed the replace, or after the job whose rejects are sent again.
    pub is_protected: bool,
    /// The source has a later version.
    pub is_older: bool,
    /// It has a value of a property that the job spares.
    pub has_other_values: bool,
}

/// `None` if the job must stop.
pub(super) fn decide(policy: ConflictPolicy, found: Match, past: Past) -> Option<Decision> {
    let keeps = match policy {
        _ if found == Match::Equal => return Some(Decision::Leave),
        _ if past.is_own => return Some(Decision::Adopt),
        _ if past.is_protected => true,
        ConflictPolicy::Overwrite => false,
        ConflictPolicy::Skip => true,
        ConflictPolicy::Newer => !past.is_older,
        ConflictPolicy::Fail => return None,
    };
    let is_intact = found == Match::LacksReferences && !past.has_other_values;
    // Only a write after the confirmation is known to be that of an application.
    let may_be_unfinished = past.is_left_unlinked || !past.is_protected;
    Some(match (keeps, found) {
        (true, _) if is_intact && may_be_unfinished => Decision::Reject(LACKS_REFERENCES),
        (true, _) if past.is_left_unlinked => Decision::Reject(CHANGED_WITHOUT_REFERENCES),
        (true, _) => Decision::Keep,
        (false, Match::LacksReferences) => Decision::Complete,
        (false, _) if past.has_other_values => Decision::Reject(WOULD_LOSE),
        (false, _) => Decision::Overwrite,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ConflictPolicy::{Fail, Newer, Overwrite, Skip};
    use Match::{Different, Equal, LacksReferences};

    #[test]
    fn each_policy_decides_by_the_past_of_the_object() {
        let (lacks, loses) = (
            Decision::Reject(LACKS_REFERENCES),
            Decision::Reject(WOULD_LOSE),
        );
        for (policy, found, words, expected) in [
            (Fail, Equal, "values", Some(Decision::Leave)),
            (Fail, Different, "", None),
            (Fail, LacksReferences, "own", Some(Decision::Adopt)),
            (Skip, Different, "older", Some(Decision::Keep)),
            (Skip, LacksReferences, "", Some(lacks)),
            (Skip, LacksReferences, "values", Some(Decision::Keep)),
            (Skip, LacksReferences, "unlinked", Some(lacks)),
            (Newer, Different, "values", Some(Decision::Keep)),
            (Newer, Different, "older", Some(Decision::Overwrite)),
            (Newer, Different, "older values", Some(loses)),
            (
                Newer,
                Different,
                "unlinked",
                Some(Decision::Reject(CHANGED_WITHOUT_REFERENCES)),
            ),
            (Newer, LacksReferences, "", Some(lacks)),
            (
                Newer,
                LacksReferences,
                "older values",
                Some(Decision::Complete),
            ),
            (Overwrite, Different, "", Some(Decision::Overwrite)),
            (Overwrite, Different, "protected", Some(Decision::Keep)),
            (
                Overwrite,
                LacksReferences,
                "unlinked",
                Some(Decision::Complete),
            ),
            (
                Overwrite,
                LacksReferences,
                "protected",
                Some(Decision::Keep),
            ),
            (
                Overwrite,
                LacksReferences,
                "protected unlinked",
                Some(lacks),
            ),
        ] {
            let past = Past {
                is_own: words.contains("own"),
                is_left_unlinked: words.contains("unlinked"),
                is_protected: words.contains("protected"),
                is_older: words.contains("older"),
                has_other_values: words.contains("values"),
            };
            assert_eq!(
                decide(policy, found, past),
                expected,
                "{policy:?} {found:?} {words}"
            );
        }
    }
}
