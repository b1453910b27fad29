//! Decides what an archive says about its tenants. A backup reads the tenants that existed at its start, in all of its
//! attempts, and settles their states at its end.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::archive::{self, SKIPPED_TENANT_STATUS};
use crate::commands::backup::facts::ArchivedTenants;
use crate::commands::backup::job::Backup;
use crate::commands::backup::point_start::PointStart;
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::Job;
use crate::journal::{Encoding, JobFolder, JobRecord, OnDamage, OnRestart, OneFile};
use crate::live::identity::read_witnesses_across_tenants;
use crate::live::source::{Inactive, InspectedSource};
use crate::live::tenants::activation::TENANT_CUT_SHORT;
use crate::live::tenants::presence::TenantObstacle;
use crate::live::tenants::temporary_activation;
use crate::model::{Tenant, matches_glob};
use crate::weaviate::{TenantState, TenantStatus};

/// The record of the tenants and their counts at the start of a backup.
const ROSTER: JobRecord<OneFile, TenantRoster> = JobRecord {
    file: OneFile("tenants.json"),
    encoding: Encoding::JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

/// The tenants of the collection and their counts at the start of the job. Jobs of earlier releases have no such
/// record.
#[derive(Serialize, Deserialize)]
pub(super) struct TenantRoster {
    pub tenants: Vec<TenantState>,
    /// The number of objects in each active tenant.
    counts: BTreeMap<String, u64>,
    /// True if inactive tenants are left out of the archive, whatever the request says.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_inactive: bool,
    /// What the job has found at its start for the record of the archive's restore point; `None` if the archive gets no
    /// such record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<PointStart>,
}

impl TenantRoster {
    pub fn save(
        seen: &InspectedSource,
        point: Option<&PointStart>,
        folder: &JobFolder,
    ) -> Result<()> {
        let counts = seen
            .counts
            .iter()
            .map(|(it, count)| (it.as_str().to_owned(), *count));
        let roster = TenantRoster {
            tenants: seen.tenants.clone(),
            counts: counts.collect(),
            skips_inactive: skipped_due_tenants(seen, point.and_then(|it| it.due.as_ref()))
                .next()
                .is_some(),
            point: point.cloned(),
        };
        ROSTER.in_folder(folder).save(&roster)
    }

    pub fn load_from_job(folder: &JobFolder) -> Result<Option<Self>> {
        ROSTER.in_folder(folder).read()
    }

    /// Empties the stored list of tenants of a finished job, because that file grows with the number of tenants.
    pub fn clear_stored_record(folder: &JobFolder) -> Result<()> {
        ROSTER.in_folder(folder).clear()
    }

    pub fn object_count_at_start(&self, tenant: &Tenant) -> Option<u64> {
        self.counts.get(tenant.as_str()).copied()
    }
}

/// Returns the names of the inactive tenants that the job leaves out. With `--activate-every`, it returns only those
/// that are `due` to be read.
fn skipped_due_tenants<'a>(
    seen: &'a InspectedSource,
    due: Option<&'a BTreeSet<String>>,
) -> impl Iterator<Item = &'a str> {
    let skipped = seen.skipped.iter().map(String::as_str);
    skipped.filter(move |name| due.is_none_or(|it| it.contains(*name)))
}

impl Backup<'_> {
    /// Activates up to two inactive tenants for a moment, and takes further witnesses from them. It does so only if the
    /// present witnesses are in at most one tenant, whose owner may rewrite or delete it.
    pub(super) async fn add_inactive_tenant_witnesses(&self) -> Result<()> {
        let some = Vec::from_iter(self.seen.to_activate.iter().rev().take(2).cloned());
        let is_needed = self.seen.chosen.len() > 1
            && self
                .guard
                .current_identity_marks()
                .witness_tenant_names()
                .len()
                < 2;
        if !is_needed || some.is_empty() || self.request.schema_only {
            return Ok(());
        }
        let name = &self.request.collection;
        let names = Vec::from_iter(some.iter().map(Tenant::to_string));
        temporary_activation::record_and_activate_tenants(&self.folder, &self.client, name, &names)
            .await?;
        let witnesses = read_witnesses_across_tenants(&self.seen.live, &some).await?;
        temporary_activation::undo_tenant_activations(&self.folder, &self.client, name, &names)
            .await?;
        // The witnesses may be from a collection that has just replaced this one.
        self.guard.require_same_collection().await?;
        self.guard
            .update_and_save_marks(|marks| marks.add_witnesses(witnesses))
    }

    /// Reads the current states of the tenants from the server. Call it between two passes over the tenants, never
    /// during one.
    pub(super) async fn refresh_tenant_states(&self) -> Result<()> {
        let own = temporary_activation::tenants_to_deactivate(
            &self.folder,
            &self.client,
            &self.request.collection,
        )?;
        self.seen
            .presence
            .refresh_states_including_activations(&own)
            .await
    }

    /// The tenants with the states that they had at the start of the job, in the form for the archive.
    pub(super) fn tenant_states_at_start(&self) -> ArchivedTenants {
        let tenants = self
            .seen
            .selected_tenants_and_unselected_count()
            .0
            .into_iter();
        ArchivedTenants {
            states: tenants
                .map(|it| to_archived_tenant_state(&it.name, it.status))
                .collect(),
            ..ArchivedTenants::default()
        }
    }

    /// Decides what the archive says about its tenants, after all objects were read and checked.
    pub(super) async fn decide_archived_tenant_states(
        &self,
        job: &Job,
    ) -> Result<Option<ArchivedTenants>> {
        if !self.seen.live.definition.has_tenants()? || self.request.schema_only {
            return Ok(None);
        }

        let mut now = self.current_tenant_states().await?;
        let mut held = self.archived_counts_by_tenant(job)?;
        let roster = TenantRoster::load_from_job(&self.folder)?;
        let is_cut = TENANT_CUT_SHORT.is_in(&self.folder.state()?);

        let mut states = Vec::new();
        let mut deleted = Vec::new();
        let mut changed = Vec::new();
        let mut unfinished = Vec::new();
        let mut woken = Vec::new();

        for TenantState { name, status } in self.seen.selected_tenants_and_unselected_count().0 {
            let tenant = Tenant::named(name);
            let now = now.remove(name).unwrap_or(*status);
            let objects = held.remove(&tenant).unwrap_or(0);
            let expected = self.expected_objects_in_tenant(roster.as_ref(), &tenant);
            // A tenant that was read is archived as active or inactive, because one that an archive calls offloaded is
            // not restored.
            let mut state = to_archived_tenant_state(
                name,
                if now == TenantStatus::Hot {
                    now
                } else {
                    TenantStatus::Cold
                },
            );

            match self.seen.presence.obstacle_to_reading_tenant(&tenant) {
                _ if self.seen.chosen.binary_search(&tenant).is_err() => {
                    woken.extend((now == TenantStatus::Hot).then(|| name.clone()));
                    state = self.state_of_unread_tenant(name, *status)
                }
                Some(TenantObstacle::Deleted) => {
                    self.refuse_requested_deleted_tenant(name)?;
                    deleted.push(name.as_str());
                    // With --tenant, even an empty deleted tenant stays listed, because the header has a hash of the
                    // selected names.
                    if objects == 0 && self.seen.selected.is_none() {
                        continue;
                    }
                }
                Some(TenantObstacle::Unreadable(why))
                    if objects < expected || objects > 0 && is_cut =>
                {
                    match (objects, why) {
                        (0, TenantStatus::Cold) if self.request.inactive == Inactive::Skip => {
                            SKIPPED_TENANT_STATUS.clone_into(&mut state.status)
                        }
                        (1.., _) | (_, TenantStatus::Cold) => unfinished.push(name.as_str()),
                        (0, offloaded) => state = self.state_of_unread_tenant(name, offloaded),
                    }
                }
                _ => {}
            }

            changed.extend((now != *status).then_some(name.as_str()));
            states.push(state);
        }

        // Without the record of the tenants at its start, the job knows a tenant that was deleted between two attempts
        // only by its objects.
        states.extend(
            held.keys()
                .map(|it| to_archived_tenant_state(it.as_str(), TenantStatus::Hot)),
        );
        let patterns = &self.request.tenants;
        now.retain(|name, _| {
            patterns.is_empty() || patterns.iter().any(|it| matches_glob(it, name))
        });
        let created = Vec::from_iter(now.keys().map(String::as_str));

        // A job that refuses inactive tenants would not even start again.
        if !unfinished.is_empty() && self.request.inactive != Inactive::Refuse {
            self.abort_for_repeat_if_allowed(
                "a tenant was deactivated while it was read".to_owned(),
            )?;
        }

        let notes = [
            count_and_names_message(
                &created,
                "created while the backup ran, and not in the archive",
            ),
            count_and_names_message(&deleted, "deleted while the backup ran"),
            count_and_names_message(&changed, "activated or deactivated while the backup ran"),
        ];
        Ok(Some(ArchivedTenants {
            states,
            woken,
            notes: notes.into_iter().flatten().collect(),
            doubt: count_and_names_message(
                &unfinished,
                "deactivated while the backup ran, and possibly incomplete in the archive",
            ),
        }))
    }

    /// The number of objects that the archive must hold of a tenant which has become unreadable, if it is to count as
    /// complete. One object is expected if the tenant was not counted, and at most one if a filter selects objects.
    fn expected_objects_in_tenant(&self, roster: Option<&TenantRoster>, tenant: &Tenant) -> u64 {
        let counted = roster.and_then(|it| it.object_count_at_start(tenant));
        let expected = counted.unwrap_or(1);
        if self.selection.selects_objects() {
            expected.min(1)
        } else {
            expected
        }
    }

    /// The state that the archive lists for a tenant that the job has not read. In a backup before a clear or a
    /// replace, an offloaded tenant is listed as offloaded and never as skipped, because the clear or replace must know
    /// that.
    fn state_of_unread_tenant(&self, name: &str, status: TenantStatus) -> archive::TenantState {
        let mut state = to_archived_tenant_state(name, status);
        let skips = self.request.skips_offloaded || self.request.inactive == Inactive::Skip;
        if skips
            && !self.is_before_clear
            && !matches!(status, TenantStatus::Hot | TenantStatus::Cold)
        {
            SKIPPED_TENANT_STATUS.clone_into(&mut state.status);
        }
        state
    }

    /// The current state of each tenant, as it would be without the job's own activations.
    async fn current_tenant_states(&self) -> Result<BTreeMap<String, TenantStatus>> {
        let name = &self.request.collection;
        let own = temporary_activation::tenants_to_deactivate(&self.folder, &self.client, name)?;
        let state = |it: TenantState| {
            let status = if own.contains(&it.name) {
                TenantStatus::Cold
            } else {
                it.status
            };
            (it.name, status)
        };
        Ok(self
            .client
            .tenants()
            .list(name)
            .await?
            .into_iter()
            .map(state)
            .collect())
    }

    /// The number of objects that the archive restores in each tenant that has any.
    pub(super) fn archived_counts_by_tenant(&self, job: &Job) -> Result<BTreeMap<Tenant, u64>> {
        let mut counts = BTreeMap::<Tenant, u64>::new();
        if self.change_counts_if_differential()?.is_some() {
            for entry in self.archive_index_entries(job)? {
                *counts.entry(entry?.key.tenant).or_default() += 1;
            }
        } else {
            for tally in job
                .receipts
                .iter()
                .flat_map(|it| &it.tenants)
                .filter(|it| it.count > 0)
            {
                *counts.entry(tally.tenant.clone()).or_default() += tally.count;
            }
        }
        Ok(counts)
    }

    /// Fails if the user has asked by its exact name for this `tenant`, which was deleted during the backup.
    fn refuse_requested_deleted_tenant(&self, tenant: &String) -> Result<()> {
        if !self.request.tenants.contains(tenant) {
            return Ok(());
        }
        let message = format!(
            "tenant `{tenant}` of `{}` was deleted while the backup ran",
            self.request.collection
        );
        Err(Error::new(Kind::SourceRefused, message)
            .with_restart_hint(Restart::pass().preceded_by("take it out of --tenant, and ")))
    }

    /// Adds the number of inactive tenants that were left out to `notes`. Returns sentences about the missing tenants
    /// that make the archive incomplete.
    pub(super) fn describe_missing_tenants(
        &self,
        tenants: &ArchivedTenants,
        notes: &mut Vec<String>,
    ) -> Vec<String> {
        let mut missing = Vec::new();
        let mut skipped = self.seen.skipped.len();
        if self.request.inactive == Inactive::Activate {
            let refused = Vec::from_iter(skipped_due_tenants(&self.seen, self.due.as_ref()));
            missing.extend(count_and_names_message(
                &refused,
                "inactive and not in the archive, because the server's OPERATIONAL_MODE refuses to activate tenants",
            ));
            skipped -= refused.len();
        }
        skipped += tenants
            .states
            .iter()
            .filter(|it| it.status == SKIPPED_TENANT_STATUS)
            .count();
        notes.extend(
            (skipped > 0)
                .then(|| format!("left out: {}", counted(skipped as u64, "inactive tenant"))),
        );

        let offloaded = tenants
            .states
            .iter()
            .filter(|it| !["HOT", "COLD", SKIPPED_TENANT_STATUS].contains(&it.status.as_str()));
        let offloaded = Vec::from_iter(offloaded.map(|it| it.name.as_str()));
        if !self.request.schema_only && !offloaded.is_empty() {
            let count = counted(offloaded.len() as u64, "offloaded tenant");
            let hint = if self.is_before_clear {
                ""
            } else {
                "; add --skip-inactive to accept that"
            };
            missing.push(format!(
                "not in the archive: {count}, which cannot be read: {}{hint}",
                some_of(&offloaded)
            ));
        }

        if self.is_before_clear {
            let absent = self
                .seen
                .chosen
                .iter()
                .filter(|it| self.seen.presence.is_deleted_or_unreadable(it));
            missing.extend(count_and_names_message(
                &Vec::from_iter(absent.map(Tenant::as_str)),
                "not compared with the archive",
            ));
        }
        missing
    }
}

/// Returns the number of tenants in `names`, followed by `what` and some of the names; `None` if there are none.
fn count_and_names_message(names: &[&str], what: &str) -> Option<String> {
    (!names.is_empty()).then(|| {
        format!(
            "{} {what}: {}",
            counted(names.len() as u64, "tenant"),
            some_of(names)
        )
    })
}

fn to_archived_tenant_state(name: &str, status: TenantStatus) -> archive::TenantState {
    archive::TenantState {
        name: name.to_owned(),
        status: serde_json::json!(status)
            .as_str()
            .unwrap_or_default()
            .to_owned(),
    }
}
