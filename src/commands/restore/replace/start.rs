//! The steps of `--replace` between the user's confirmation and the job: makes the backup of `--backup-to`, and stores
//! the result of the comparison in the new job.

use std::collections::BTreeSet;
use std::path::Path;

use crate::commands::backup::safety_backup::SafetyBackup;
use crate::commands::driver::Driver;
use crate::commands::live::handle::{CollectionHandle, Fields};
use crate::commands::live::identity::{IdentityMarks, IsSameCollection, identify_collection};
use crate::commands::live::source::Inactive;
use crate::commands::receiver::{compared_update_times_path, seen_keys_path};
use crate::commands::request::BackupOptions;
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::replace::survey::{Survey, find_witnesses};
use crate::commands::restore::replace::{
    OVERWRITE_UNTIL, deletion_list_path, equal_objects_list_path,
};
use crate::commands::session::server::Server;
use crate::error::{Error, Kind, Result};
use crate::job::Identity;
use crate::journal::{JobFolder, State};
use crate::model::Tenant;
use crate::weaviate::Collection;

/// What a new job must know about a collection that it replaces.
pub(in crate::commands::restore) struct ReplaceStart<'a> {
    planned: &'a ArchivePlan,
    survey: &'a Survey,
    live: CollectionHandle,
    marks: IdentityMarks,
    overwrite_until: i64,
}

impl<'a> ReplaceStart<'a> {
    /// Makes the backup of `--backup-to` with `driver`, and identifies the collection. Returns `None` if no existing
    /// collection is replaced.
    pub async fn back_up_and_identify_target(
        driver: &Driver<'_>,
        server: &Server,
        job: &Identity,
        planned: &'a ArchivePlan,
    ) -> Result<Option<Self>> {
        let (Some(survey), Collection::Found(found)) =
            (&planned.survey, &planned.target.current_collection)
        else {
            return Ok(None);
        };
        let mut start = ReplaceStart {
            planned,
            survey,
            live: CollectionHandle::new(
                driver.session,
                &planned.target.client,
                &planned.target.name,
                found,
            ),
            marks: IdentityMarks::from_shard_names(survey.shards.clone()),
            overwrite_until: survey.seen_until,
        };
        start.marks.of = IdentityMarks::storage_key(job, &planned.target.name);
        if let Some(destination) = &planned.request.backup_to
            && !survey.replaced.is_empty()
        {
            let saved_until = start
                .make_safety_backup(driver, server, destination)
                .await?;
            start.overwrite_until = saved_until.min(survey.seen_until);
        }
        let active = start.live.fetch_active_tenants().await?;
        start.check_identity_and_add_witnesses(&active).await?;
        Ok(Some(start))
    }

    /// Backs up the tenants that are replaced to `destination`. Returns the time up to which that archive has every
    /// update.
    async fn make_safety_backup(
        &self,
        driver: &Driver<'_>,
        server: &Server,
        destination: &Path,
    ) -> Result<i64> {
        let (request, live, tenants) = (&self.planned.request, &self.live, &self.survey.replaced);
        let named = tenants.iter().filter(|_| self.survey.has_other_tenants);
        let wanted = BackupOptions {
            tenants: named.map(ToString::to_string).collect(),
            inactive: Inactive::Activate,
            encrypt_to: request.encrypt_to.clone(),
            is_append_only: request.is_append_only,
            ..BackupOptions::new(live.name.clone(), destination)
        };
        let mut saved =
            SafetyBackup::create_and_verify(driver, server, &live.client, wanted, "restore")
                .await?;
        if saved.unarchived > 0 {
            // A backup leaves a tenant active that others have written to.
            let active = &BTreeSet::from_iter(live.fetch_active_tenants().await?)
                & &BTreeSet::from_iter(tenants.clone());
            let source = live.new_object_source(Fields::KeysOverRest, active);
            saved
                .lower_cutoff_before_unarchived_changes(driver.session, &source)
                .await?;
        }
        saved.announce_archive_path(driver.session);
        Ok(saved.last_update)
    }

    async fn check_identity_and_add_witnesses(&mut self, active: &[Tenant]) -> Result<()> {
        let CollectionHandle {
            policy,
            client,
            name,
            ..
        } = &self.live;
        if let IsSameCollection::No(why) =
            identify_collection(policy, client, name, &self.marks).await?
        {
            return Err(
                Error::new(Kind::Mismatch, format!("{why} after the comparison"))
                    .with_kept("nothing was changed")
                    .with_hint("run the command again to see and confirm the new plan"),
            );
        }
        if !self.marks.relies_on_witnesses() {
            return Ok(());
        }
        let files = self.survey.files.as_ref();
        self.marks
            .add_witnesses(find_witnesses(&self.live, active, files).await?);
        self.marks.add_witnesses(self.survey.witnesses.clone());
        Ok(())
    }

    pub fn save_lists_and_identity(&self, folder: &JobFolder) -> Result<()> {
        if let Some(files) = &self.survey.files {
            let member = self.planned.target.member;
            files.surplus.copy_to(&deletion_list_path(folder, member))?;
            files.common.copy_to(&seen_keys_path(folder, member)?)?;
            files
                .common
                .copy_to(&compared_update_times_path(folder, member)?)?;
            let archive = &self.planned.archive;
            files
                .equal
                .copy_to(&equal_objects_list_path(folder, member, archive)?)?;
        }

        // Saving the marks syncs the folder, which also makes the names of the copied lists durable.
        self.marks.save(folder)
    }

    /// Stores in the job's `state` the latest update time of the objects that `--replace` may overwrite.
    pub fn record_latest_overwritable_update_time(&self, state: &mut State) {
        OVERWRITE_UNTIL
            .of_member(self.planned.target.member)
            .set(state, &self.overwrite_until);
    }
}
