//! The archive that `--backup-to` makes before a clear. The clear deletes only objects that this archive holds.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::archive::Archive;
use crate::commands::backup::safety_archive::{SafetyArchive, SafetyCheck};
use crate::count::counted;
use crate::error::{Error, Kind, Restart, Result};
use crate::journal::{JobFolder, State};
use crate::listing::reconcile;
use crate::live::assurance::ReadCompletenessCheck;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::obligations::blocked_writes::is_write_block;
use crate::live::obligations::definition;
use crate::live::tenants::activation::ActivatingSource;
use crate::model::{Definition, Tenant};
use crate::proof::SafetyPromise;
use crate::recorded::notes::LAST_COVERED_UPDATE;
use crate::weaviate::{TenantState, TenantStatus};

/// The archive of `--backup-to`, which must hold every object that the clear deletes.
#[derive(Clone)]
pub(in crate::commands) struct ArchivedCopy {
    pub path: String,
    /// Set if this attempt has made the archive.
    pub made: Option<Arc<SafetyArchive>>,
    /// The latest update time that the archive covers, in Unix milliseconds by the server's clock. Objects that were
    /// updated later are not in it.
    pub last_update: i64,
    /// True if inactive tenants are activated, so that their objects can be compared with the archive.
    pub activates: bool,
    pub live: CollectionHandle,
}

impl ArchivedCopy {
    /// Returns the archive of `--backup-to` that an earlier attempt has recorded in the job's state; `None` if there is
    /// none.
    pub fn from_job_state(
        state: &State,
        activates: bool,
        live: &CollectionHandle,
    ) -> Result<Option<Self>> {
        let promise = SafetyPromise::of_job(state, 0)?;
        let Some(path) = promise.path() else {
            return Ok(None);
        };
        let last_update = LAST_COVERED_UPDATE.of(state)?.ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                format!("job {} has no record of its archive", state.job),
            )
            .with_restart_hint(Restart::pass_to("make a new archive"))
        })?;
        Ok(Some(ArchivedCopy {
            path: path.display().to_string(),
            made: None,
            last_update,
            activates,
            live: live.clone(),
        }))
    }

    /// Checks right before a deletion that the archive holds every object with the same update time.
    pub async fn check_holds_all_objects(
        &self,
        safety: &SafetyCheck,
        definition: &Definition,
        tenants: &[TenantState],
        folder: &Arc<JobFolder>,
        delete_schema: bool,
    ) -> Result<()> {
        let client = &self.live.client;
        let name = &self.live.name;
        let policy = self.live.policy.apart();

        let (all, to_activate): (Vec<Tenant>, BTreeSet<Tenant>) = if definition.has_tenants()? {
            let cold = tenants.iter().filter(|it| it.status == TenantStatus::Cold);
            let cold = cold.map(|tenant| Tenant::named(&tenant.name));
            let to_activate: BTreeSet<Tenant> = if self.activates {
                cold.collect()
            } else {
                BTreeSet::new()
            };
            let active = definition::active_tenants_among(tenants).into_iter();
            (
                active.chain(to_activate.iter().cloned()).collect(),
                to_activate,
            )
        } else {
            (vec![Tenant::NONE], BTreeSet::new())
        };
        let source = self.live.new_object_source(Fields::Properties, all.clone());
        let source = ActivatingSource::new(source, &self.live, folder, &all, &to_activate);

        if client.checks_replicas(name) && folder.obligations()?.iter().any(is_write_block) {
            let shards = client.shards().states(name).await?;
            if !shards.iter().any(|shard| shard.status.accepts_writes()) {
                client.note_writes_blocked(name);
            }
        }

        let archive = Archive::open_by(Path::new(&self.path), &policy);
        let archive = archive.map_err(|error| safety.explain_failed_read(error))?;

        let active = all.iter().filter(|tenant| !to_activate.contains(tenant));
        let mut counts =
            ReadCompletenessCheck::new(&policy, client, name, active.cloned().collect());
        counts.reset_and_count_before_read().await?;
        let unarchived = reconcile::count_unarchived_objects(&policy, &source, &archive).await;
        let unarchived = unarchived.map_err(|error| safety.explain_failed_read(error))?;
        if unarchived.count > 0 {
            return Err(changed_since_backup_error(
                unarchived.count,
                &self.path,
                !delete_schema && to_activate.is_empty(),
            ));
        }

        counts
            .require_proven_complete_read()
            .await
            .map_err(|error| {
                error.with_kept(format!("nothing was deleted; the archive is {}", self.path))
            })
    }

    /// Records the archive in the job's state, for an attempt that resumes the job.
    pub fn record_in_state(&self, state: &mut State) {
        if let Some(made) = &self.made {
            made.record_in_state(state, 0);
        }
        LAST_COVERED_UPDATE.set(state, &self.last_update);
    }
}

/// The error for a clear whose backup lacks `count` objects, because they have changed since that backup.
/// `can_spare` is true if a clear by id could keep them.
pub(super) fn changed_since_backup_error(count: u64, archive: &str, can_spare: bool) -> Error {
    let mut hint = "stop all writes to the collection, then run the command again".to_owned();
    hint.extend(
        can_spare.then_some("; or pass --method by-id, which keeps what is not in the archive"),
    );
    let what = format!(
        "the archive lacks {} added or changed after the backup",
        counted(count, "object")
    );
    Error::new(Kind::Difference, what)
        .with_kept(format!("nothing was deleted; the archive is {archive}"))
        .with_hint(hint)
}
