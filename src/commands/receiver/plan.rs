//! The lines of a plan that describe the target collection.

use crate::commands::live::lookup;
use crate::commands::receiver::Rules;
use crate::commands::receiver::compatibility::lacking;
use crate::commands::receiver::conflicts::{OTHER_WRITERS, conflicts_by, fate_of_conflicts};
use crate::commands::receiver::definition::Wanted;
use crate::commands::receiver::properties::Additions;
use crate::count::{counted, grouped};
use crate::event::Plan;
use crate::job::ConflictPolicy;
use crate::model::Definition;
use crate::weaviate::{Collection, Fitted};

const IS_ALIAS: &str = "no, but an alias has this name";

/// Adds whether the collection exists.
pub(in crate::commands) fn describe_existence(plan: &mut Plan, there: &Collection) {
    match there {
        Collection::Found(_) => plan.flag("exists", true),
        Collection::Alias(_) => plan.typed("exists", IS_ALIAS, false),
        Collection::Missing => plan.flag("exists", false),
    };
}

impl Rules {
    /// The definition of the collection to merge into, if there is one.
    pub fn merged_into<'a>(&self, there: &'a Collection) -> Option<&'a Definition> {
        match there {
            Collection::Found(found) if self.merge => Some(found),
            _ => None,
        }
    }

    /// True if existing objects that differ may be overwritten.
    pub fn replaces(&self) -> bool {
        let policy = self.on_conflict;
        self.merge && matches!(policy, ConflictPolicy::Overwrite | ConflictPolicy::Newer)
    }

    /// Adds the definition, its changes, and what the server or the collection to merge into lacks.
    pub fn describe_definition(
        &self,
        plan: &mut Plan,
        wanted: &Wanted,
        fitted: &Fitted,
        there: &Collection,
    ) {
        lookup::describe_definition(plan, &wanted.definition);
        if !wanted.changes.is_empty() {
            plan.field("definition changed", wanted.changes.join("; "));
        }
        if !fitted.lacks.is_empty() {
            plan.field("unknown to this server", lacking(fitted));
        }
        if let Collection::Found(found) = there
            && let Ok(missing) = Additions::of(&fitted.definition, found)
            && self.merge
            && !missing.is_empty()
        {
            let field = if self.force_schema {
                "properties added"
            } else {
                "missing properties"
            };
            plan.field(field, missing.words());
        }
        if matches!(there, Collection::Found(_))
            && self.merge
            && self.on_conflict != ConflictPolicy::Overwrite
        {
            plan.words(OTHER_WRITERS.0, OTHER_WRITERS.1);
        }
    }

    /// The possible conflicts, as far as they are known without a comparison.
    pub fn conflicts(&self, there: &Collection) -> &'static str {
        match there {
            Collection::Alias(_) => IS_ALIAS,
            Collection::Found(_) if !self.merge => {
                "the collection exists; pass --merge, or choose another name"
            }
            Collection::Found(_) if self.retried_since.is_some() => {
                "objects that were changed since are kept"
            }
            Collection::Found(_) => conflicts_by(self.on_conflict),
            Collection::Missing => "none: the collection is new",
        }
    }
}

/// The objects of a merge, compared with those in the collection.
pub(in crate::commands) struct ConflictCounts {
    pub different: u64,
    pub equal: u64,
    pub new: u64,
}

impl ConflictCounts {
    pub fn words(&self, policy: ConflictPolicy) -> String {
        format!(
            "different: {}{}; equal: {}; new: {}",
            counted(self.different, "existing object"),
            fate_of_conflicts(policy),
            grouped(self.equal),
            grouped(self.new)
        )
    }
}
