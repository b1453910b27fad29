//! Writes the lines about the target collection in the plan that a restore or a copy shows to the user.
//!
//! The lines name the server, say whether the collection exists, list the changes to its schema, and say what happens
//! to existing objects in a merge. They are made from what is known already: this module sends no requests.

use crate::commands::live::lookup;
use crate::commands::receiver::TargetPlan;
use crate::commands::receiver::compatibility::lacking;
use crate::commands::receiver::conflicts::{
    OTHER_WRITERS, conflicts_by, fate_of_conflicts, refuse_conflicts,
};
use crate::commands::receiver::properties::{Additions, kept_settings};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::event::Plan;
use crate::job::ConflictPolicy;
use crate::weaviate::Collection;

/// The plan's answer to "does the collection exist?" if the target's name belongs to an alias.
const IS_ALIAS: &str = "no, but an alias has this name";

impl TargetPlan {
    /// Adds lines to the displayed plan that name the target's server and say whether the collection exists there.
    pub fn describe_place(&self, plan: &mut Plan) {
        plan.server(self.client.address(), &self.version);
        match self.there {
            Collection::Alias(_) => plan.typed("exists", IS_ALIAS, false),
            _ => plan.flag("exists", self.exists()),
        };
    }

    /// Adds lines about the target's schema to the displayed plan: a summary, the user's changes, the settings that the
    /// server does not support, and how the collection to merge into differs.
    pub fn describe_definition(&self, plan: &mut Plan) {
        let wanted = &self.wanted;
        let fitted = &self.fitted;
        let rules = self.rules;
        lookup::describe_definition(plan, &wanted.definition);
        if !wanted.changes.is_empty() {
            let changes = wanted.changes.join("; ");
            plan.words("schema changed", &changes)
                .member("definition_changed", changes);
        }
        if !fitted.lacks.is_empty() {
            plan.field("unknown to this server", lacking(fitted));
        }
        if let Some(found) = self.merged_into()
            && let Ok(missing) = Additions::of(&fitted.definition, found)
            && !missing.is_empty()
        {
            let field = if rules.force_schema {
                "properties added"
            } else {
                "missing properties"
            };
            plan.field(field, missing.words());
        }
        if let Some(found) = self.merged_into()
            && let Ok(Some(settings)) = kept_settings(&fitted.definition, found)
        {
            plan.field("settings kept", settings);
        }
        if self.merged_into().is_some() && rules.on_conflict != ConflictPolicy::Overwrite {
            plan.words(OTHER_WRITERS.0, OTHER_WRITERS.1);
        }
    }

    /// The plan's text about conflicts with an existing collection or its objects, as far as they are known without
    /// comparing any objects.
    pub fn conflicts(&self) -> &'static str {
        match self.there {
            Collection::Alias(_) => IS_ALIAS,
            Collection::Found(_) if !self.rules.merge => {
                "the collection exists; pass --merge, or choose another name"
            }
            Collection::Found(_) if self.rules.retried_since.is_some() => {
                "objects that were changed since are kept"
            }
            Collection::Found(_) => conflicts_by(self.rules.on_conflict),
            Collection::Missing => "none: the collection is new",
        }
    }
}

/// How many of the objects that a merge would write are different from, equal to, or missing in the existing
/// collection.
pub(in crate::commands) struct ConflictCounts {
    pub different: u64,
    pub equal: u64,
    pub new: u64,
}

impl ConflictCounts {
    /// Fails with the same error as the real job if existing objects differ and the job has `--on-conflict fail`.
    pub fn check(&self, target: &TargetPlan) -> Result<()> {
        let name = &target.name;
        let rules = target.rules;
        if self.different > 0 && rules.on_conflict == ConflictPolicy::Fail {
            return Err(refuse_conflicts(name, rules.words, self.different, None));
        }
        Ok(())
    }

    /// The numbers of different, equal and new objects as a line of the plan, which also says what the conflict
    /// `policy` does with the different ones.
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
