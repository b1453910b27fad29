//! The steps of `--replace` between the user's confirmation and the job: makes the backup of `--backup-to`, and stores
//! the result of the comparison in the new job.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::commands::backup::safety_archive::{SafetyArchive, SafetyCheck};
use crate::commands::backup::safety_backup::SafetyBackup;
use crate::commands::driver::Driver;
use crate::commands::request::{BackupOptions, Request, Work};
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::replace::survey::{Survey, find_witnesses};
use crate::commands::restore::replace::{deletion_list_path, equal_objects_list_path};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobKind, Member};
use crate::journal::{JobFolder, State};
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{IdentityMarks, IsSameCollection, identify_collection};
use crate::live::lookup::absolute_path;
use crate::live::source::Inactive;
use crate::model::Tenant;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::proof::SafetyPromise;
use crate::receiver::{compared_update_times_path, seen_keys_path};
use crate::recorded::notes::{DELETE_UNTIL, LAST_COVERED_UPDATE};
use crate::recorded::past;
use crate::session::server::Server;
use crate::session::{ClaimedJob, Session};
use crate::weaviate::Collection;

/// What a new job must know about a collection that it replaces.
pub(in crate::commands::restore) struct ReplaceStart<'a> {
    planned: &'a ArchivePlan,
    survey: &'a Survey,
    live: CollectionHandle,
    marks: IdentityMarks,
    /// The time up to which the safety archive has every update; the latest possible without such an archive.
    archived_until: i64,
    safety_archive: Option<Arc<SafetyArchive>>,
    /// The path of that archive, for the user.
    saved_to: Option<String>,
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
            live: planned
                .target
                .existing_collection_handle(driver.session, found),
            marks: IdentityMarks::from_shard_names(survey.shards.clone()),
            archived_until: i64::MAX,
            safety_archive: None,
            saved_to: None,
        };
        start.marks.of = IdentityMarks::storage_key(job, &planned.target.name);
        if let Some(destination) = &planned.request.backup_to
            && !survey.replaced.is_empty()
        {
            let saved = start
                .make_safety_backup(driver, server, destination)
                .await?;
            start.archived_until = saved.last_update;
            start.safety_archive = Some(saved.kept);
            start.saved_to = Some(saved.path);
        }
        let active = start.live.fetch_active_tenants().await?;
        start.check_identity_and_add_witnesses(&active).await?;
        Ok(Some(start))
    }

    /// Prints the command that puts the safety archives of `all` collections of a job back, if there are any. It is one
    /// command, because the collections may refer to each other.
    pub fn announce_undo(session: &Session, all: &[Self]) {
        let saved = Vec::from_iter(all.iter().filter(|it| it.saved_to.is_some()));
        if saved.is_empty() {
            return;
        }
        let has_selected_tenants = saved.iter().any(|it| it.survey.has_other_tenants);
        let command = PrintedCommand::new(Verb::Restore)
            .operands(saved.iter().flat_map(|it| &it.saved_to))
            .with(has_selected_tenants.then(|| Flag::Tenants(vec!["*".to_owned()])))
            .with([Flag::Replace, Flag::Verify]);
        session.emit_note(&format!("to undo the replacement, run `{command}`"));
    }

    /// Backs up the tenants that are replaced to `destination`.
    async fn make_safety_backup(
        &self,
        driver: &Driver<'_>,
        server: &Server,
        destination: &Path,
    ) -> Result<SafetyBackup> {
        let request = &self.planned.request;
        let live = &self.live;
        let tenants = &self.survey.replaced;
        let named = if self.survey.has_other_tenants {
            tenants.iter().map(ToString::to_string).collect()
        } else {
            Vec::new()
        };
        let wanted = BackupOptions {
            tenants: named,
            inactive: Inactive::Activate,
            encrypt_to: request.encrypt_to.clone(),
            is_append_only: request.is_append_only,
            ..BackupOptions::new(live.name.clone(), destination)
        };
        let mut saved =
            SafetyBackup::create_and_verify(driver, server, &live.client, wanted, "restore")
                .await?;
        if saved.unarchived > 0 {
            // A backup leaves a tenant active that others have written to, unless it was stopped at that time.
            let active = &BTreeSet::from_iter(live.fetch_active_tenants().await?)
                & &BTreeSet::from_iter(tenants.clone());
            if saved.was_resumed() && active.len() < tenants.len() {
                let lacking = counted(saved.unarchived, "object");
                let path = &saved.path;
                let message = format!(
                    "the resumed backup {path} lacks {lacking} that an inactive tenant may have"
                );
                return Err(Error::new(Kind::Difference, message)
                    .with_kept("nothing was changed")
                    .with_hint("run the command again, which makes a new backup"));
            }
            let source = live.new_object_source(Fields::KeysOverRest, active);
            saved
                .lower_cutoff_before_unarchived_changes(driver.session, &source)
                .await?;
        }
        saved.announce_archive_path(driver.session);
        Ok(saved)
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

    /// Stores in the job's `state` the safety archive, and the latest update times of the objects that `--replace` may
    /// overwrite and delete.
    pub fn record_in_state(&self, state: &mut State) {
        let member = self.planned.target.member;
        match &self.safety_archive {
            Some(archive) => archive.record_in_state(state, member),
            None if self.planned.request.backup_to.is_none() => {}
            None => SafetyPromise::record(state, member, None),
        }
        let until = self.archived_until.min(self.survey.seen_until);
        LAST_COVERED_UPDATE.of_member(member).set(state, &until);
        DELETE_UNTIL
            .of_member(member)
            .set(state, &self.archived_until);
    }

    /// The number of the collection in its job, and the safety archive that was made of it.
    pub fn into_safety_archive(self) -> (Member, Option<Arc<SafetyArchive>>) {
        (self.planned.target.member, self.safety_archive)
    }
}

impl ArchivePlan {
    /// Opens the check that allows the `claimed` job to overwrite and delete objects of this collection.
    pub(in crate::commands::restore) fn open_safety_check(
        &self,
        session: &Session,
        claimed: &ClaimedJob,
    ) -> Result<Arc<SafetyCheck>> {
        let member = self.target.member;
        let folder = &claimed.folder;
        let mut state = &claimed.state;
        let completed;
        if SafetyPromise::of_job(state, member)?.lacks_path() {
            // Without that note, the collection did not exist at the start of the job.
            let had_objects = LAST_COVERED_UPDATE.of_member(member).is_in(state);
            let found = self.find_unrecorded_safety_archive(session, state)?;
            let found = if had_objects {
                found.as_deref().map(Path::new)
            } else {
                None
            };
            if found.is_some() || !had_objects {
                let archive = found.map(|path| (path, None));
                completed = folder.update_state(|it| SafetyPromise::record(it, member, archive))?;
                state = &completed;
            }
        }
        SafetyCheck::new(session, state, member, self.safety_archive.clone())
    }

    /// The path of the safety archive that a `job` of release 0.1.6 or earlier has made without recording it. That is the
    /// archive of the last backup that began before the job, and has recorded a restore as its request.
    fn find_unrecorded_safety_archive(
        &self,
        session: &Session,
        job: &State,
    ) -> Result<Option<String>> {
        let (Some(destination), jobs) = (&self.request.backup_to, &session.state) else {
            return Ok(None);
        };
        let name = self.target.name.as_str();
        let backup = Identity::of(JobKind::Backup, name, &absolute_path(destination)?);
        let is_step_of_restore = |state: &State| {
            let request = Request::load(&jobs.folder(&state.job), |file| {
                jobs.read_about(&state.job, file)
            });
            matches!(
                request,
                Ok(Some(Request {
                    work: Work::Restore(_),
                    ..
                }))
            )
        };
        let last = past::successes_before(jobs, &backup, job)?
            .into_iter()
            .find(is_step_of_restore);
        let file = last
            .as_ref()
            .and_then(|it| Path::new(it.archives.first()?).file_name());
        Ok(file.map(|it| destination.join(it).display().to_string()))
    }
}
