//! Writes the lines about the target collection in the plan that a restore or a copy shows to the user.
//!
//! The lines name the server, say whether the collection exists, list the changes to its schema, and say what happens
//! to existing objects in a merge. They are made from what is known already: this module sends no requests.

use serde_json::Value;

use crate::count::{counted, grouped, some_of};
use crate::error::Result;
use crate::event::Plan;
use crate::job::ConflictPolicy;
use crate::live::lookup;
use crate::receiver::TargetPlan;
use crate::receiver::conflicts::{
    OTHER_WRITERS_PLAN_LINE, conflict_error, conflict_outcome_label, describe_conflict_policy,
};
use crate::receiver::plan::server_compatibility::describe_unsupported_settings;
use crate::receiver::schema::merge_compatibility::{
    MissingProperties, describe_differences_needing_force, describe_tolerated_schema_differences,
};
use crate::weaviate::{Collection, abridged};

/// The plan's answer to "does the collection exist?" if the target's name belongs to an alias.
const NAME_IS_ALIAS_TEXT: &str = "no, but an alias has this name";

impl TargetPlan {
    /// Adds lines to the displayed plan that name the target's server and say whether the collection and its tenants
    /// exist there.
    pub fn add_target_to_plan(&self, plan: &mut Plan) {
        plan.server(self.client.address(), &self.version);
        match self.current_collection {
            Collection::Alias(_) => plan.typed("exists", NAME_IS_ALIAS_TEXT, false),
            _ => plan.flag("exists", self.collection_exists()),
        };
        if !self.missing_tenants.is_empty() {
            let names = some_of(&Vec::from_iter(
                self.missing_tenants.iter().map(String::as_str),
            ));
            plan.words("missing tenants", format!("will be created: {names}"));
        }
    }

    /// Adds lines about the target's schema to the displayed plan: a summary, the user's changes, the settings that the
    /// server does not support, and how the collection to merge into differs.
    pub fn add_schema_lines(&self, plan: &mut Plan) {
        let wanted = &self.wanted;
        let fitted = &self.fitted;
        let rules = self.rules;
        lookup::add_schema_summary(plan, &wanted.definition);
        if !wanted.changes.is_empty() {
            let list = |show: fn(&Value) -> String| {
                Vec::from_iter(wanted.changes.iter().map(|it| it.describe(show))).join("; ")
            };
            plan.words("schema changed", list(abridged))
                .member("definition_changed", list(Value::to_string));
        }
        if !fitted.lacks.is_empty() {
            plan.field(
                "unknown to this server",
                describe_unsupported_settings(fitted),
            );
        }

        if let Some(found) = self.schema_to_merge_into()
            && let Ok(missing) = MissingProperties::between_schemas(&fitted.definition, found)
            && !missing.is_empty()
        {
            let field = if rules.force_schema {
                "properties added"
            } else {
                "missing properties"
            };
            plan.field(field, missing.describe_names_and_types());
        }
        if let Some(found) = self.schema_to_merge_into()
            && let Ok(Some(differences)) =
                describe_differences_needing_force(rules, &fitted.definition, found)
        {
            plan.words("schema differs", differences);
        }
        if let Some(found) = self.schema_to_merge_into()
            && let Ok(Some(settings)) =
                describe_tolerated_schema_differences(&fitted.definition, found)
        {
            plan.typed("settings kept", settings.abridged, settings.full);
        }
        if self.schema_to_merge_into().is_some() && rules.on_conflict != ConflictPolicy::Overwrite {
            plan.words(OTHER_WRITERS_PLAN_LINE.0, OTHER_WRITERS_PLAN_LINE.1);
        }
    }

    /// The plan's text about conflicts with an existing collection or its objects, as far as they are known without
    /// comparing any objects.
    pub fn describe_possible_conflicts(&self) -> &'static str {
        match self.current_collection {
            Collection::Alias(_) => NAME_IS_ALIAS_TEXT,
            Collection::Found(_) if !self.rules.merge => {
                "the collection exists; pass --merge, or choose another name"
            }
            Collection::Found(_) if self.rules.retried_since.is_some() => {
                "objects that were changed since are kept"
            }
            Collection::Found(_) if self.fills_only_missing_tenants() => {
                "none: only missing tenants get objects"
            }
            Collection::Found(_) => describe_conflict_policy(self.rules.on_conflict),
            Collection::Missing => "none: the collection is new",
        }
    }

    /// Adds to the plan's line about conflicts that a dry run counts them, if the job is a merge that may have any.
    /// The JSON value of the line stays as it is.
    pub fn advise_counting_conflicts(&self, plan: &mut Plan) {
        if self.schema_to_merge_into().is_some()
            && self.rules.retried_since.is_none()
            && !self.fills_only_missing_tenants()
            && let Some((_, text)) = plan.fields.iter_mut().find(|(name, _)| name == "conflicts")
        {
            text.push_str(match self.rules.on_conflict {
                ConflictPolicy::Fail => "; --dry-run counts such objects",
                _ => "; --dry-run counts them",
            });
        }
    }

    fn fills_only_missing_tenants(&self) -> bool {
        !self.filled.is_empty() && self.missing_tenants.len() == self.filled.len()
    }
}

/// How many of the objects that a merge would write are different from, equal to, or missing in the existing
/// collection.
pub(crate) struct ConflictCounts {
    pub different: u64,
    /// How many of the `different` objects are not overwritten, because they would lose a value or a vector.
    pub protected: u64,
    pub equal: u64,
    pub new: u64,
}

impl ConflictCounts {
    /// Fails with the same error as the real job if existing objects differ and the job has `--on-conflict fail`.
    pub fn fail_on_forbidden_conflicts(&self, target: &TargetPlan) -> Result<()> {
        let name = &target.name;
        let rules = target.rules;
        if self.different > 0 && rules.on_conflict == ConflictPolicy::Fail {
            return Err(conflict_error(name, rules.words, self.different, None));
        }
        Ok(())
    }

    /// The numbers of different, equal and new objects as a line of the plan, which also says what the conflict
    /// `policy` does with the different ones.
    pub fn describe_counts_for_plan(&self, policy: ConflictPolicy) -> String {
        format!(
            "different: {}{}; equal: {}; new: {}",
            counted(self.different, "existing object"),
            conflict_outcome_label(policy, self.protected),
            grouped(self.equal),
            grouped(self.new)
        )
    }
}
