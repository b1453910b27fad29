//! The stages of a restore and a copy, and the results that both record for each target collection.
//!
//! The order of the variants of [`Stage`] is the order in which the stages run, and each job runs only those that it
//! needs. The journal records finished stages, so that a resumed job skips them; `last_check` decides which checks it
//! repeats. The work of the stages is done by `Receiver`, and by the restore or the copy itself.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::compare::verify::stage::Verification;
use crate::count::some_of;
use crate::engine;
use crate::error::Result;
use crate::job::Verdict;
use crate::model::Tenant;
use crate::receiver::target_setup::creation::PreparedCollection;
use crate::session::facts::require_stage_result;

/// The stages of a restore or a copy, in the order in which they run. The passes that write the objects come after
/// [`Stage::FindIds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// Before a copy with `--sync` creates a new standby, it checks the existing standbys, and stops if their sync
    /// would be refused.
    CheckStandbys,
    /// The job creates the target collections, or checks the existing ones that it will merge into.
    Create,
    /// With `--on-conflict fail`, the job compares source and target before it writes, and stops if an existing object
    /// differs.
    CheckConflicts,
    /// The job creates those tenants of the target that stay active throughout the job.
    CreateTenants,
    /// A copy with `--ids` counts how many of the requested ids exist in any tenant of the source.
    FindIds,
    /// A restore with `--replace` deletes the target's objects that the archive lacks.
    Delete,
    /// A copy makes sure that every replica of the target has the written objects.
    CheckReplicas,
    /// A copy with `--catch-up` copies the objects that have changed in the source since they were first copied.
    CatchUp,
    /// A copy with `--block-writes` copies the last changes while the source refuses writes, and switches the aliases
    /// to the targets.
    CutOver,
    /// The job makes sure that searches find the written objects, and has those indexed again that are missed.
    MakeSearchable,
    /// A restore counts the objects in the target.
    Count,
    /// A copy compares the ids of source and target, and the objects that have changed in the source.
    Compare,
    /// With `--verify`, the job compares every object of the target with the source.
    Verify,
    /// A copy with `--sync` records what a newly created standby holds.
    RecordStandby,
    /// The job gives the target's tenants their final states, and creates the aliases.
    Settle,
    /// A copy with `--switch-alias` points the aliases at its targets.
    SwitchAlias,
    /// The job hands the collections over to the user, so a restart no longer deletes them.
    Release,
    /// A restore with `--switch-alias` points the aliases at its targets.
    Switch,
    /// A copy with `--sync` makes every standby equal to its source.
    Sync,
}

impl engine::Stage for Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::CheckStandbys => "check standbys",
            Stage::Create => "create",
            Stage::CheckConflicts => "check conflicts",
            Stage::CreateTenants => "create tenants",
            Stage::FindIds => "find ids",
            Stage::Delete => "delete",
            Stage::CheckReplicas => "check replicas",
            Stage::CatchUp => "catch up",
            Stage::CutOver => "cut over",
            Stage::MakeSearchable => "make searchable",
            Stage::Count => "count",
            Stage::Compare => "compare",
            Stage::Verify => "verify",
            Stage::RecordStandby => "record standby",
            Stage::Settle => "settle",
            Stage::SwitchAlias => "switch alias",
            Stage::Release => "release",
            Stage::Switch => "switch aliases",
            Stage::Sync => "sync",
        }
    }

    fn activity(self) -> &'static str {
        match self {
            Stage::Create => "prepare the target",
            Stage::MakeSearchable => "check the indexes",
            Stage::Count => "count the objects",
            Stage::Settle | Stage::Release => "finish the target",
            _ => self.name(),
        }
    }
}

/// The results of stages that both a restore and a copy record in the journal for each target collection.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CommonTargetFacts {
    /// The result of `--verify`; `None` until the target has been compared with the source.
    pub verification: Option<Verification>,
    /// True once the target collection is handed over to the user, so that a restart no longer deletes it.
    pub is_released: bool,
    /// True if an earlier release of elysiactl has handed the target over with its tenants still active, so that the
    /// references of another collection could be written.
    pub is_kept_active: bool,
    /// The target's tenants that another program has deleted during the job.
    pub deleted_tenants: BTreeSet<Tenant>,
    /// The attempt that has last counted the target, or compared its ids with the source.
    pub checked_by: Option<Uuid>,
    /// The attempt that has finished `--verify`.
    pub verified_by: Option<Uuid>,
}

impl CommonTargetFacts {
    /// True if the stage has work to do for this target, provided that the target has not failed. Most stages skip a
    /// target that is already handed over to the user.
    pub fn target_still_needs_stage(&self, stage: Stage) -> bool {
        !self.is_released
            || match stage {
                // A later attempt may be the first one with `--verify`.
                Stage::Verify => self.verification.is_none(),
                Stage::Settle => self.is_kept_active,
                Stage::CheckStandbys | Stage::Sync => true,
                Stage::Create
                | Stage::CheckConflicts
                | Stage::CreateTenants
                | Stage::FindIds
                | Stage::Delete
                | Stage::CheckReplicas
                | Stage::CatchUp
                | Stage::CutOver
                | Stage::MakeSearchable
                | Stage::Count
                | Stage::Compare
                | Stage::RecordStandby
                | Stage::SwitchAlias
                | Stage::Release
                | Stage::Switch => false,
            }
    }

    /// True if `--verify` has a result, and another attempt than this `attempt` has found it.
    pub fn has_old_verification(&self, attempt: Uuid) -> bool {
        self.verification.is_some() && self.verified_by != Some(attempt)
    }

    /// Returns the target's verdict as far as deleted tenants and, if `is_verified`, the result of `--verify` decide
    /// it. Adds a sentence for each finding to `notes`.
    pub fn judge_deleted_tenants_and_verification(
        &self,
        is_verified: bool,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let mut verdict = Verdict::Complete;
        if !self.deleted_tenants.is_empty() {
            let names = Vec::from_iter(self.deleted_tenants.iter().map(Tenant::as_str));
            let names = some_of(&names);
            notes.push(format!("tenants that were deleted during the job: {names}"));
            verdict = Verdict::Incomplete;
        }
        if is_verified {
            let found = require_stage_result(Stage::Verify, self.verification.as_ref())?;
            notes.extend(found.findings.iter().cloned());
            verdict = verdict.max(found.verdict);
        }
        Ok(verdict)
    }

    /// The digests that `--verify` has computed of the source and the target; `None` if there are none.
    pub fn source_and_target_digests(&self) -> Option<&[String; 2]> {
        self.verification.as_ref()?.digests.as_ref()
    }
}

/// Gives access to the results that the stages have recorded for one target. It is a trait because restore and copy
/// each store these results in their own released format in the journal.
pub(crate) trait TargetFacts: Send + Sync {
    /// The result of [`Stage::Create`]: the target's schema, and what the target held before the job. Fails if that
    /// stage has not recorded a result.
    fn result_of_create_stage(&self) -> Result<&PreparedCollection>;
    /// The results that restore and copy record in the same form.
    fn common_facts(&self) -> &CommonTargetFacts;
    fn common_facts_mut(&mut self) -> &mut CommonTargetFacts;
    /// Whether the alias of `--switch-alias` leads to the target; `None` until that is decided, and without an alias.
    fn is_alias_switched(&self) -> Option<bool>;
    fn record_alias_switch(&mut self, is_switched: bool);
}
