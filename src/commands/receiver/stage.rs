//! The stages of a restore and a copy, and the results that both record.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::commands::compare::verify::stage::Verification;
use crate::commands::receiver::creation::Made;
use crate::commands::session::facts::learned_by;
use crate::count::some_of;
use crate::engine;
use crate::error::Result;
use crate::job::Verdict;
use crate::model::Tenant;

/// The stages in their order. The passes over the objects come after [`Stage::FindIds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::commands) enum Stage {
    /// A sync that creates a standby first refuses what the sync of the existing ones would refuse.
    CheckStandbys,
    /// The job creates the collections, or checks those to merge into.
    Create,
    /// With `--on-conflict fail`, the job compares both ends before it writes.
    CheckConflicts,
    /// The job creates the tenants that are active throughout.
    CreateTenants,
    /// A copy with `--ids` counts the ids that any tenant of the source has.
    FindIds,
    /// A restore with `--replace` deletes what the archive lacks.
    Delete,
    /// A copy makes the written objects reach every replica.
    CheckReplicas,
    /// A copy with `--catch-up` copies what has changed in the source in the meantime.
    CatchUp,
    /// A copy with `--block-writes` makes its last pass while the source refuses writes, and switches the aliases.
    CutOver,
    /// The job makes sure that searches find the objects.
    MakeSearchable,
    /// A restore counts the objects.
    Count,
    /// A copy compares the ids of both ends, and the objects that have changed in the source.
    Compare,
    /// With `--verify`, the job compares every object.
    Verify,
    /// A sync makes the record of a new standby.
    RecordStandby,
    /// The job sets the states of tenants, and creates aliases.
    Settle,
    /// A copy with `--switch-alias` points the aliases at its targets.
    SwitchAlias,
    /// The job hands the collections over to the user, so a restart no longer deletes them.
    Release,
    /// A restore with `--switch-alias` points the aliases at its targets.
    Switch,
    /// A sync brings every standby to the state of its source.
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

/// The results that every job records for each target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::commands) struct Shared {
    pub verification: Option<Verification>,
    /// True once the collection is handed over to the user.
    pub is_released: bool,
    /// True if an earlier release has handed it over with its tenants active, for the references of another collection.
    pub is_kept_active: bool,
    /// The tenants that others have deleted while a merge was writing to them.
    pub deleted_tenants: BTreeSet<Tenant>,
}

impl Shared {
    /// True if the stage has something to do for a target that has not failed.
    pub fn is_due(&self, stage: Stage) -> bool {
        !self.is_released
            || match stage {
                // A later attempt may be the first to ask for the comparison.
                Stage::Verify => self.verification.is_none(),
                Stage::Settle => self.is_kept_active,
                _ => matches!(stage, Stage::CheckStandbys | Stage::Sync),
            }
    }

    /// Adds the findings to `notes` and returns the verdict.
    pub fn judge(&self, is_verified: bool, notes: &mut Vec<String>) -> Result<Verdict> {
        let mut verdict = Verdict::Complete;
        if !self.deleted_tenants.is_empty() {
            let names = Vec::from_iter(self.deleted_tenants.iter().map(Tenant::as_str));
            let names = some_of(&names);
            notes.push(format!("tenants that were deleted during the job: {names}"));
            verdict = Verdict::Incomplete;
        }
        if is_verified {
            let found = learned_by(Stage::Verify, self.verification.as_ref())?;
            notes.extend(found.findings.iter().cloned());
            verdict = verdict.max(found.verdict);
        }
        Ok(verdict)
    }

    /// The digests of both ends, if they were compared.
    pub fn digests(&self) -> Option<&[String; 2]> {
        self.verification.as_ref()?.digests.as_ref()
    }
}

/// The results of the stages for one target. Restore and copy each have their released form in the journal.
pub(in crate::commands) trait TargetFacts: Send + Sync {
    /// The result of [`Stage::Create`].
    fn made(&self) -> Result<&Made>;
    fn shared(&self) -> &Shared;
    fn shared_mut(&mut self) -> &mut Shared;
}
