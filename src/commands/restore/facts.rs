//! The results of the stages of a restore.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::catalog::is_half_or_more_lost;
use crate::commands::restore::precheck::SelectedPart;
use crate::engine;
use crate::error::Result;
use crate::job::Job;
use crate::journal::JobFolder;
use crate::model::Tenant;
use crate::receiver::{CommonTargetFacts, PreparedCollection, SkippedAliases, Stage, TargetFacts};
use crate::session::facts::require_stage_result;

/// The results of the stages of a restore, for each collection of the group in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct RestoreFacts {
    pub members: Vec<MemberFacts>,
}

impl engine::Learned for RestoreFacts {
    const VERSION: u32 = 1;
}

/// The number of objects that the restore `job` is to write to each of its collections, once it has checked the archive.
pub(in crate::commands) fn expected_object_counts(
    folder: &JobFolder,
    job: &Job,
) -> Result<Vec<Option<u64>>> {
    let facts: RestoreFacts = engine::decode_facts(folder, job)?;
    let created = facts.members.into_iter().map(|it| it.created);
    Ok(created.map(|it| Some(it?.0.expected)).collect())
}

/// The results of the stages of a restore for one collection.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberFacts {
    pub created: Option<(SelectedPart, PreparedCollection)>,
    counted: Option<u64>,
    /// The tenants that hold fewer objects than the archive, each with the number of objects that it lacks.
    #[serde(default)]
    pub shortfalls: Vec<(Tenant, u64)>,
    /// The tenants that others have deactivated during the restore, so that they could not be counted.
    #[serde(default)]
    pub deactivated: BTreeSet<Tenant>,
    /// The number of rejected objects that lack only references to missing objects.
    #[serde(default)]
    pub dangling: u64,
    /// The collections without tenants that lack objects to which refused references point.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_targets: Vec<MissingTargets>,

    pub aliases: Option<SkippedAliases>,
    #[serde(flatten)]
    pub shared: CommonTargetFacts,
    #[serde(default)]
    pub deleted: DeletionOutcome,
    /// The number of objects in the restored tenants beyond those of the archive.
    #[serde(default)]
    pub others: u64,
    /// The tenants that have more objects than the archive after a merge. It is empty for other restores.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub fuller: BTreeSet<Tenant>,
    /// Whether `--switch-alias` has moved the alias; `None` until that is decided.
    #[serde(default)]
    pub is_switched: Option<bool>,
    /// The existing tenants that a merge has not changed, and that have fewer objects than their holders.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub dwindled: BTreeSet<String>,
}

/// A collection without tenants that lacks objects to which refused references point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct MissingTargets {
    pub collection: String,
    /// The path of its archive that goes with the restored one, if one was found.
    pub archive: Option<String>,
}

/// What has become of the objects that `--replace` was to delete.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct DeletionOutcome {
    pub gone: u64,
    /// The number of objects that are kept, because they were changed after the comparison.
    pub changed: u64,
}

impl MemberFacts {
    /// True once all is written, and the stage [`Stage::Settle`] has ended for this collection.
    pub fn is_settled(&self) -> bool {
        self.aliases.is_some()
    }

    /// The part of the archive that is restored.
    pub fn selected_archive_part(&self) -> Result<&SelectedPart> {
        require_stage_result(Stage::Create, self.created.as_ref()).map(|(taken, _)| taken)
    }

    /// The number of objects to write in each tenant; empty if it is not known.
    pub fn expected_counts_by_tenant(&self) -> Result<&[(Tenant, u64)]> {
        let taken = self.selected_archive_part()?;
        Ok(if taken.repeated == 0 {
            &taken.tenants[..]
        } else {
            &[]
        })
    }

    /// The tenants that should be active but are missing from `counts`. Others have deactivated or deleted them.
    pub fn uncounted_tenants(&self, counts: &BTreeMap<Tenant, u64>) -> Result<BTreeSet<Tenant>> {
        let filled = self
            .selected_archive_part()?
            .tenants
            .iter()
            .filter(|(_, count)| *count > 0);
        let expected = filled
            .map(|(tenant, _)| tenant)
            .chain(&self.result_of_create_stage()?.active);
        Ok(expected
            .filter(|it| !counts.contains_key(it))
            .cloned()
            .collect())
    }

    /// Records the number of objects in each active tenant after all were written.
    pub fn record_counts(
        &mut self,
        counts: &BTreeMap<Tenant, u64>,
        deactivated: BTreeSet<Tenant>,
    ) -> Result<()> {
        let shortfall = |(tenant, expected): &(Tenant, u64)| {
            let found = counts.get(tenant).copied().unwrap_or(0);
            let is_short = found < *expected
                && !deactivated.contains(tenant)
                && !self.shared.deleted_tenants.contains(tenant);
            is_short.then(|| (tenant.clone(), expected - found))
        };
        self.shortfalls = self
            .selected_archive_part()?
            .tenants
            .iter()
            .filter_map(shortfall)
            .collect();
        self.counted = Some(counts.values().sum());
        self.deactivated = deactivated;
        Ok(())
    }

    /// Records by how many objects the `counts` exceed the archive, in these `tenants` and in those that the restore
    /// has filled. Returns the tenants that have more objects than the archive.
    pub fn record_extra_objects(
        &mut self,
        counts: &BTreeMap<Tenant, u64>,
        tenants: BTreeSet<Tenant>,
    ) -> Result<BTreeSet<Tenant>> {
        let taken = self.selected_archive_part()?;
        let mut archived = BTreeMap::from_iter(tenants.into_iter().map(|it| (it, 0)));
        archived.extend(taken.tenants.iter().cloned());
        archived.insert(Tenant::NONE, taken.expected.saturating_sub(taken.repeated));
        let more = |(tenant, own): (Tenant, u64)| {
            let extra = counts.get(&tenant)?.checked_sub(own)?;
            (extra > 0).then_some((tenant, extra))
        };
        let fuller = BTreeMap::from_iter(archived.into_iter().filter_map(more));
        self.others = fuller.values().sum();
        Ok(fuller.into_keys().collect())
    }

    /// The tenants that have half of their archived objects or fewer after the restore, for example because the server
    /// has refused the others.
    pub fn half_restored_tenants(&self) -> Result<BTreeSet<Tenant>> {
        let lacking = BTreeMap::from_iter(
            self.shortfalls
                .iter()
                .map(|(tenant, missing)| (tenant, *missing)),
        );
        let archived = self.selected_archive_part()?.tenants.iter();
        let halved = archived.filter(|(tenant, count)| {
            let missing = lacking.get(tenant).copied().unwrap_or(0);
            is_half_or_more_lost(*count, count.saturating_sub(missing))
        });
        Ok(halved.map(|(tenant, _)| tenant.clone()).collect())
    }

    /// The number of objects in the collection after all were written.
    pub fn final_object_count(&self) -> Result<u64> {
        require_stage_result(Stage::Count, self.counted.as_ref()).copied()
    }

    /// The archived aliases that the restore has not created.
    pub fn skipped_aliases(&self) -> Result<&SkippedAliases> {
        require_stage_result(Stage::Settle, self.aliases.as_ref())
    }
}

impl TargetFacts for MemberFacts {
    fn result_of_create_stage(&self) -> Result<&PreparedCollection> {
        require_stage_result(Stage::Create, self.created.as_ref()).map(|(_, made)| made)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn a_lost_count_is_damage_instead_of_zero() {
        let facts = MemberFacts::default();
        let missing = [
            facts.selected_archive_part().err(),
            facts.result_of_create_stage().err(),
            facts.final_object_count().err(),
            facts
                .shared
                .judge_deleted_tenants_and_verification(true, &mut Vec::new())
                .err(),
            facts.skipped_aliases().err(),
        ];
        for error in missing {
            assert_eq!(error.unwrap().kind(), Kind::JournalDamaged);
        }
    }
}
