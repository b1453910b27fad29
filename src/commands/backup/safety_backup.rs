//! `--backup-to`: the verified archive that is made before a job deletes or overwrites objects.

use std::path::Path;
use std::sync::Arc;

use crate::archive::{Archive, Format, ReplicaReadGuarantee};
use crate::commands::backup::safety_archive::SafetyArchive;
use crate::commands::backup::{FollowUpBackup, back_up, map_destination_error};
use crate::commands::driver::Driver;
use crate::commands::request::{BackupOptions, Request, Work};
use crate::error::{Error, Kind, Result};
use crate::inventory::new_archives::NewArchives;
use crate::inventory::record;
use crate::job::{Identity, JobKind};
use crate::journal::State;
use crate::listing::reconcile;
use crate::live::assurance::check_completeness_provable;
use crate::live::lookup::absolute_path;
use crate::recorded::unfinished;
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::{Client, CollectionSource};
use crate::{printed, storage};

pub(in crate::commands) struct SafetyBackup {
    pub path: String,
    /// The number of objects that were added or changed while the archive was made.
    pub unarchived: u64,
    /// The time up to which the archive has every update, in Unix milliseconds by the server's clock.
    pub last_update: i64,
    /// Protects the archive, and has the proof that it is intact.
    pub kept: Arc<SafetyArchive>,
    archive: Archive,
}

impl SafetyBackup {
    /// Makes and verifies the archive of `--backup-to` in a job of its own. `verb` names the job that follows the
    /// backup, for messages.
    pub async fn create_and_verify(
        driver: &Driver<'_>,
        server: &Server,
        client: &Client,
        mut wanted: BackupOptions,
        verb: &str,
    ) -> Result<Self> {
        let session = driver.session;
        let unsaved = |error| backup_failed_error(error, verb);

        // An archive that is a single file is appended to, which object stores do not support.
        let needs_folder = storage::is_remote(&wanted.destination)
            || wanted.encrypt_to.is_some()
            || wanted.is_append_only
            || session.state.checkpoint().is_some();
        wanted.format = if needs_folder {
            Format::Jsonl
        } else {
            Format::Json
        };
        wanted.verify = true;

        let blocks_writes = wanted.block_writes.is_some();
        check_completeness_provable(
            session,
            client,
            &wanted.collection,
            "--backup-to",
            blocks_writes,
        )
        .await?;
        let storage = wanted.open_destination_storage(session).map_err(unsaved)?;

        let own = NewArchives::default();
        let new = driver.new_archives.unwrap_or(&own);
        let driver = Driver {
            new_archives: Some(new),
            ..driver.clone()
        };
        let outcome = back_up(&driver, server, &wanted, storage, FollowUpBackup::Always).await;
        let outcome = outcome.map_err(unsaved)?;

        let proof = outcome.archive.as_ref().and_then(|it| new.take_proof(it));
        let (0, Some(proof)) = (outcome.exit_code, proof) else {
            let found = outcome
                .notes
                .first()
                .map_or("it is incomplete", String::as_str);
            return Err(unsaved(Error::new(Kind::Difference, found)));
        };

        let policy = session.context().policy;
        let path = proof.path().display().to_string();
        let archive = Archive::open_by(proof.path(), &policy).map_err(unsaved)?;
        let kept = SafetyArchive::protect_new(session, proof).map_err(unsaved)?;

        if archive
            .replica_read_guarantee()
            .is_some_and(|it| it != ReplicaReadGuarantee::Proven)
        {
            let message = format!("it is not proven that {path} has the objects of all replicas");
            return Err(unsaved(Error::new(Kind::Difference, message).with_hint(
                "stop all writes to the collection, or pass the address of each node with --node-url",
            )));
        }

        let last_update = reconcile::latest_update_in_archive(&policy, &archive).await;
        Ok(SafetyBackup {
            last_update: last_update.inspect_err(|_| mark_if_found_damaged(&archive))?,
            kept,
            unarchived: outcome.unarchived,
            path,
            archive,
        })
    }

    /// True if the backup began in an earlier command, and so before the plan of the job that it protects.
    pub fn was_resumed(&self) -> bool {
        self.archive.header().resumed > 0
    }

    /// Lowers `last_update` to just before the earliest change in the `live` collection that the archive lacks.
    pub async fn lower_cutoff_before_unarchived_changes(
        &mut self,
        session: &Session,
        live: &CollectionSource,
    ) -> Result<()> {
        let policy = session.context().policy;
        let unarchived = reconcile::count_unarchived_objects(&policy, live, &self.archive).await;
        let unarchived = unarchived.inspect_err(|_| mark_if_found_damaged(&self.archive))?;
        let first = unarchived.earliest.unwrap_or(i64::MAX);
        self.last_update = self.last_update.min(first - 1);
        Ok(())
    }

    /// The names of the tenants that the archive holds, or `None` if it has left no tenant out. A restore that does not
    /// select exactly these tenants reports the others as missing.
    pub fn archived_tenants_if_partial(&self) -> Option<Vec<&str>> {
        let skipped = self.archive.skipped_tenants();
        let names = self.archive.tenants().iter().map(|it| &it.name);
        let held = names.filter(|it| !skipped.contains(it)).map(String::as_str);
        (!skipped.is_empty()).then(|| held.collect())
    }

    pub fn announce_archive_path(&self, session: &Session) {
        let note = format!("backed up and verified: {}", self.path);
        session.emit_note(&note);
    }

    /// Adds to the `error` of a clear's plan how to end its unfinished backup of `collection` to `destination`, if there is one.
    /// The command cannot continue that backup without its plan.
    pub fn with_way_to_end_unfinished(
        error: Error,
        session: &Session,
        collection: &str,
        destination: Option<&Path>,
    ) -> Error {
        let state = &session.state;
        let find = || {
            let backup = Identity::of(
                JobKind::Backup,
                collection,
                &absolute_path(destination?).ok()?,
            );
            let jobs = unfinished::stopped_with_same_ends(state, &backup).ok()?;
            let is_step_of_clear = |it: &State| {
                let request = Request::load(&state.folder(&it.job), |file| {
                    state.read_about(&it.job, file)
                });
                request.is_ok_and(|recorded| {
                    recorded.is_some_and(|it| matches!(it.work, Work::Clear(_)))
                })
            };
            jobs.into_iter().find(is_step_of_clear)
        };
        match find() {
            Some(backup) if error.kind() == Kind::NotFound => {
                let cancel = printed::jobs_cancel(&backup.job);
                error
                    .with_further_hint(&format!("to give up the unfinished backup, run `{cancel}`"))
            }
            _ => error,
        }
    }

    /// Fails if the user has no permission to write to the `destination` of `--backup-to`. It writes nothing, so a dry
    /// run can call it.
    pub fn check_destination_permissions(
        session: &Session,
        destination: Option<&Path>,
        verb: &str,
    ) -> Result<()> {
        let Some(destination) = destination else {
            return Ok(());
        };
        let storage = storage::open(destination, &session.context().policy)?;
        map_destination_error(storage.check_permitted(), "--backup-to")
            .map_err(|error| backup_failed_error(error, verb))
    }
}

fn mark_if_found_damaged(archive: &Archive) {
    // A failure is ignored, because the error of the read reports the damage.
    let _ = record::mark_damage_found_by_reads(archive);
}

fn backup_failed_error(error: Error, verb: &str) -> Error {
    let is_resumable = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    let error = error
        .within(format!("the backup before the {verb} failed"))
        .with_nothing_deleted();
    if is_resumable {
        return error.with_hint(format!(
            "run the same command with --resume to continue the backup and then {verb}"
        ));
    }
    error
}
