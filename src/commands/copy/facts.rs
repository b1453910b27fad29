//! The results of the stages of a copy.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::commands::copy::changes::Changes;
use crate::engine;
use crate::error::Result;
use crate::model::Key;
use crate::pipe::Reject;
use crate::receiver::{CommonTargetFacts, PreparedCollection, SkippedAliases, Stage, TargetFacts};
use crate::session::facts::require_stage_result;
use crate::weaviate::TenantState;

/// The results of a copy's finished stages, which the journal keeps.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct CopyFacts {
    /// The results for each collection of the job, in order.
    pub members: Vec<MemberFacts>,
}

impl engine::Learned for CopyFacts {
    const VERSION: u32 = 3;
}

/// The results of a copy's finished stages for one of its collections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberFacts {
    pub created: Option<Created>,
    pub changes: Option<Changes>,

    pub settled: Option<Settled>,
    caught_up: Option<CaughtUp>,
    /// The attempt that has last caught up with the source; `None` if that must be done again.
    #[serde(default)]
    pub caught_up_by: Option<Uuid>,
    /// Whether the alias was switched. It is false if the copy was incomplete, and `None` before that stage or without
    /// `--switch-alias`.
    is_switched: Option<bool>,
    cut_over: Option<CutOver>,
    #[serde(flatten)]
    pub shared: CommonTargetFacts,
    /// True if the source was deleted during the job. The job survives that only if a pattern had selected the source.
    #[serde(default)]
    pub is_source_deleted: bool,
    /// The number of ids of `--ids` that exist in any copied tenant, as [`Stage::FindIds`] has counted them.
    pub distinct_ids: Option<u64>,
    /// The rejected objects that lack only references to missing objects.
    #[serde(default)]
    pub dangling: BTreeSet<Key>,
    /// True if `--verify` has met objects that applications had changed in the source, so that the ids must be compared
    /// again.
    #[serde(default)]
    pub saw_source_change: bool,
    /// When a copy that switches an alias had written its objects, in Unix milliseconds by the target's clock. An object
    /// with a later update time may have been overwritten by another program.
    #[serde(default)]
    pub written_until: Option<i64>,
    /// What [`Stage::Sync`] has changed in the standby; `None` until that stage has finished.
    #[serde(default)]
    pub synced: Option<Synced>,
}

/// What [`Stage::Sync`] has copied to one standby, deleted from it, and left out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Synced {
    pub copied: u64,
    /// The number of objects that were deleted from the standby, including those in deleted tenants.
    pub deleted: u64,
    pub tenants_created: u64,
    pub tenants_deleted: u64,
    /// The number of inactive tenants that the sync has left unchanged because of `--skip-inactive`.
    pub tenants_skipped: u64,
    /// The number of objects that lack only references to objects that the source does not have either.
    #[serde(default)]
    pub dangling: u64,
    /// The objects that could not be copied, sorted. The next sync tries them again.
    pub rejects: Vec<Reject>,
    /// What the standby lacks besides the rejected objects, one sentence each.
    pub left_out: Vec<String>,
}

/// The result of [`Stage::Create`] for one collection: the prepared target, and the tenants that are copied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Created {
    pub made: PreparedCollection,
    /// The tenants that are copied, with their final states.
    pub tenants: Vec<TenantState>,
    /// The names of all tenants of the source at the start.
    pub known: BTreeSet<String>,
    /// Properties of the source that the user has removed from the schema.
    pub removed: BTreeSet<String>,
}

/// The result of [`Stage::CatchUp`]: what its passes over the source's changes have done, and what is still rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CaughtUp {
    /// The result of each pass over the source's changes, in the attempt that finished the stage.
    pub passes: Vec<PassResult>,
    pub tenants: FollowedTenants,
    /// The objects that could not be copied in the end, sorted. Every earlier reject was tried again.
    pub rejects: Vec<Reject>,
}

/// The result of one pass of a catch-up: how many objects it has copied and deleted, and how long it took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PassResult {
    pub copied: u64,
    /// The number of objects that the pass has found in the source for the first time.
    #[serde(default)]
    pub added: u64,
    pub deleted: u64,
    pub milliseconds: u64,
    /// True if the source refused writes during this pass.
    pub writes_blocked: bool,
}

/// The tenants that the copy has created and deleted in the target because the source has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FollowedTenants {
    pub created: BTreeSet<String>,
    pub deleted: BTreeSet<String>,
}

impl FollowedTenants {
    /// True if the target has the named tenant now. `was_copied` says whether it had the tenant before the catch-up.
    pub fn target_has_tenant(&self, name: &str, was_copied: bool) -> bool {
        self.created.contains(name) || was_copied && !self.deleted.contains(name)
    }

    pub fn mark_created(&mut self, names: impl Iterator<Item = String>) {
        for name in names {
            self.deleted.remove(&name);
            self.created.insert(name);
        }
    }

    pub fn mark_deleted(&mut self, names: &[String]) {
        for name in names {
            self.created.remove(name);
            self.deleted.insert(name.clone());
        }
    }
}

/// The result of [`Stage::CutOver`], which copies the last changes while writes are blocked and then switches the
/// alias.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CutOver {
    pub caught_up: CaughtUp,
    /// The differences between source and target that remained when writes were allowed again.
    pub changes: Changes,
    /// Whether the alias was switched; `None` without `--switch-alias`.
    pub is_switched: Option<bool>,
    /// How long the source refused writes, in milliseconds.
    pub blocked_ms: u64,
    /// How much longer the source refuses writes after an alias is switched, in milliseconds.
    #[serde(default)]
    pub drain_ms: u64,
    /// The time just before writes were blocked, in Unix milliseconds by the source's clock.
    pub source_time: i64,
    /// The time just before writes were blocked, in Unix milliseconds by the target's clock.
    pub target_time: i64,
    /// If applications leave the source, the end of the second of the last pass, in Unix milliseconds by the source's
    /// clock. Inactive tenants cannot be blocked, but the target must have what was written to them until then.
    #[serde(default)]
    pub promised_until: Option<i64>,
    /// The size of the file of copied versions after the last pass, when it listed every object of the target.
    #[serde(default)]
    pub versions_bytes: Option<u64>,
}

impl CutOver {
    /// True if the cut-over has left no difference between source and target, and no rejected object.
    pub fn is_complete(&self) -> bool {
        self.changes.is_empty() && self.caught_up.rejects.is_empty()
    }
}

/// The result of [`Stage::Settle`]: the aliases that the target did not get, and the number of expired objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Settled {
    /// The aliases of the source that could not be created for the target.
    pub aliases: SkippedAliases,
    /// Why the aliases of the source could not be listed.
    pub unlisted: Option<String>,
    /// The number of objects that were left out because they had expired.
    #[serde(default)]
    pub expired: u64,
}

impl MemberFacts {
    /// Returns the recorded result of [`Stage::Create`]: the target and the tenants to copy. Fails if there is none.
    pub fn full_create_stage_result(&self) -> Result<&Created> {
        require_stage_result(Stage::Create, self.created.as_ref())
    }

    pub fn record_catch_up(&mut self, done: CaughtUp) {
        self.caught_up = Some(done);
    }

    /// The tenants that `--catch-up` has created and deleted in the target.
    pub fn followed_tenant_changes(&self) -> FollowedTenants {
        let done = self.caught_up.as_ref();
        done.map(|done| done.tenants.clone()).unwrap_or_default()
    }

    /// Returns the result of `--catch-up`; `None` if no catch-up has finished.
    pub fn catch_up_result(&self) -> Option<&CaughtUp> {
        self.caught_up.as_ref()
    }

    /// Stores the result of the cut-over, which also counts as the result of the catch-up, of the comparison and of the
    /// alias switch.
    pub fn record_cut_over(&mut self, done: CutOver) {
        self.caught_up = Some(done.caught_up.clone());
        self.changes = Some(done.changes);
        self.is_switched = done.is_switched;
        self.cut_over = Some(done);
    }

    /// Returns the result of the cut-over, in which `--block-writes` copies the last changes; `None` if no cut-over has
    /// finished.
    pub fn cut_over_result(&self) -> Option<&CutOver> {
        self.cut_over.as_ref()
    }

    /// Returns the differences that [`Stage::Compare`] has found between source and target. Fails before that stage.
    pub fn compare_stage_result(&self) -> Result<&Changes> {
        require_stage_result(Stage::Compare, self.changes.as_ref())
    }

    pub fn settle_stage_result(&self) -> Result<&Settled> {
        require_stage_result(Stage::Settle, self.settled.as_ref())
    }
}

impl TargetFacts for MemberFacts {
    fn result_of_create_stage(&self) -> Result<&PreparedCollection> {
        Ok(&self.full_create_stage_result()?.made)
    }

    fn common_facts(&self) -> &CommonTargetFacts {
        &self.shared
    }

    fn common_facts_mut(&mut self) -> &mut CommonTargetFacts {
        &mut self.shared
    }

    fn is_alias_switched(&self) -> Option<bool> {
        self.is_switched
    }

    fn record_alias_switch(&mut self, is_switched: bool) {
        self.is_switched = Some(is_switched);
    }
}
