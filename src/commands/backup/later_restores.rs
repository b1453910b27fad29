//! Finds a restore that has written to a collection since its backup began. Such a backup may hold what the restore has
//! undone, so it does not stand for a new one, and no prune follows it. An import of another program's file undoes
//! nothing, and counts like the write of an application.
//!
//! The jobs in the state directory show such a restore, and so do the marks at the destination. Only collections with
//! tenants get marks, so for other collections a restore stays unseen if it has another state directory or was cancelled.

use std::sync::Arc;

use jiff::Timestamp;

use super::tenants::TenantRoster;
use super::{BackupOperation, FILLER, FollowUpBackup};
use crate::archive::{Archive, short_name};
use crate::catalog::RestoreMark;
use crate::error::Result;
use crate::inventory::restore_point_summary;
use crate::job::JobId;
use crate::journal::{JobFolder, State};
use crate::live::identity::IdentityMarks;
use crate::model::CollectionName;
use crate::recorded::notes::{ARCHIVE, IMPORT};
use crate::recorded::{JobSettings, RecordedJob, past};
use crate::session::Session;
use crate::storage::Storage;

/// The restores in the state directory that are unfinished or began since some time.
pub(in crate::commands) struct LaterRestores<'a> {
    session: &'a Session,
    jobs: Vec<State>,
    counts_imports: bool,
}

impl<'a> LaterRestores<'a> {
    pub fn since(session: &'a Session, time: Timestamp) -> Result<Self> {
        let jobs = past::restores_since(&session.state, time)?;
        Ok(LaterRestores {
            session,
            jobs,
            counts_imports: false,
        })
    }

    fn counts(&self, job: &State) -> bool {
        RecordedJob::of(job).kind().reads_archives() && (self.counts_imports || !IMPORT.is_in(job))
    }

    /// A phrase that names a restore since the start of the finished `backup`, whose archive is in `storage`.
    pub fn after_finished(
        &self,
        backup: &State,
        storage: &Arc<dyn Storage>,
    ) -> Result<Option<String>> {
        let has_shards = backup.incarnation.as_ref().is_some_and(|it| !it.is_empty());
        let mut marks = Vec::new();
        if !has_shards {
            marks = RestoreMark::read_all(&**storage, &short_name(backup.collection()))?;
        }
        if let Some(name) = ARCHIVE.of(backup)?
            && !marks.is_empty()
        {
            let summary =
                Archive::find_ours(storage, &name)?.and_then(|it| restore_point_summary(&it));
            marks.retain(|mark| {
                summary
                    .as_ref()
                    .is_some_and(|it| !it.seen_marks.contains(&mark.id))
            });
        }
        self.after(backup, &marks)
    }

    /// A phrase that names a restore since the start of `backup`. The `unseen` marks did not exist at that start.
    fn after(&self, backup: &State, unseen: &[RestoreMark]) -> Result<Option<String>> {
        let name = CollectionName::parse(backup.collection())?;
        let began = RecordedJob::of(backup).local_start_millis();
        let later = self.jobs.iter().filter(|it| self.counts(it)).find(|it| {
            RecordedJob::of(it).local_start_millis() >= began && self.writes_to(it, backup, &name)
        });
        // A restore that was unfinished at the start of the backup has written the rest since.
        let filler = FILLER.of(backup)?.filter(|id| {
            let job = JobId::parse(id)
                .ok()
                .and_then(|it| self.session.state.job(&it));
            let state = job.and_then(|it| it.state.ok());
            state.is_some_and(|it| it.is_done && self.counts(&it))
        });
        let address = backup.address.as_deref().unwrap_or_default();
        let marked = unseen
            .iter()
            .find(|it| it.is_at(address) && (self.counts_imports || !it.is_import))
            .map(RestoreMark::job);
        let restore = later
            .map(|it| it.job.as_str())
            .or(filler.as_deref())
            .or(marked);
        if !backup.spec.identity.with_data {
            return Ok(None);
        }
        Ok(restore.map(|id| {
            format!(
                "job {} began before a restore into `{name}` (job {id})",
                backup.job
            )
        }))
    }

    /// True if `restore` writes to the collection `name` that `backup` reads, or to its successor behind the same alias.
    fn writes_to(&self, restore: &State, backup: &State, name: &CollectionName) -> bool {
        let identity = &restore.spec.identity;
        let alias = Some(RecordedJob::of(backup).requested_name());
        // The restore may know the server by another address.
        let shards = || {
            let key = IdentityMarks::storage_key(identity, name);
            let text = self
                .session
                .state
                .identity_of(&restore.job, key.as_deref())
                .ok()??;
            Some(IdentityMarks::parse(&text).ok()?.shards).filter(|it| !it.is_empty())
        };
        identity
            .targets()
            .any(|it| it == name.as_str() || JobSettings::of(identity).alias_of(it) == alias)
            && (restore.address == backup.address
                || shards().is_some_and(|it| Some(it) == backup.incarnation))
    }
}

impl BackupOperation<'_> {
    /// True if the command makes another backup after a restore.
    pub(super) fn may_follow_restore(&self) -> bool {
        matches!(
            self.follow,
            FollowUpBackup::IfOld | FollowUpBackup::AfterRestore
        ) && self.request.delivery.is_none()
    }

    /// A phrase that names a restore since the start of the job in `folder`. A safety backup has none: it is compared with
    /// its collection, and may be a step of that very restore.
    pub(super) fn restore_since_start(
        &self,
        folder: &JobFolder,
        seen_marks: Option<&[String]>,
    ) -> Result<Option<String>> {
        self.find_restore(folder, seen_marks, false)
    }

    fn find_restore(
        &self,
        folder: &JobFolder,
        seen_marks: Option<&[String]>,
        counts_imports: bool,
    ) -> Result<Option<String>> {
        if self.is_before_clear {
            return Ok(None);
        }
        let state = folder.state()?;
        let mut marks = Vec::new();
        if let Some(seen) = seen_marks {
            marks = RestoreMark::read_all(&*self.storage, &short_name(state.collection()))?;
            marks.retain(|it| !seen.contains(&it.id));
        }
        let mut restores = LaterRestores::since(self.session, state.started_at()?)?;
        restores.counts_imports = counts_imports;
        restores.after(&state, &marks)
    }

    /// True if a restore or an import has written to the collection since the start of the stopped job in `folder`. Either
    /// explains why the job no longer recognises that collection.
    pub(super) fn was_restored_since(&self, folder: &JobFolder) -> Result<bool> {
        let point = TenantRoster::load_from_job(folder)?.and_then(|it| it.point);
        let seen = point.map(|it| it.seen_marks);
        Ok(self.find_restore(folder, seen.as_deref(), true)?.is_some())
    }
}
