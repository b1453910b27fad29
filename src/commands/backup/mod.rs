//! `col backup`: writes a collection to an archive.
//!
//! This module starts the backup jobs of one collection, and names the notes in their state. `operation` has the life
//! cycle of one job, and `verb` its stages.

pub(super) mod alias;
mod base_and_keys;
mod blocked_writes;
mod comparison;
mod completeness;
mod destination;
mod differential;
mod discard;
mod encryption;
mod facts;
mod header;
mod job;
mod job_settings;
mod late_use;
mod late_writes;
mod later_restores;
mod lease;
mod next_backup;
mod only_copy;
mod operation;
mod plan;
mod point;
mod point_start;
mod replicas;
pub(super) mod safety_archive;
pub(super) mod safety_backup;
mod second_attempt;
mod shares;
mod sidecar_files;
mod source_fingerprint;
mod stream;
mod tenants;
mod unfinished_job;
mod unmeasured;
mod unrestorable_parts;
mod verb;
mod verify_by_hashes;
mod versions;

use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::driver::Driver;
use super::request::{BackupOptions, BlockedUntil, Request};
use crate::error::{Error, Kind, Result};
use crate::inventory::new_archives::NewArchives;
use crate::job::{Bounds, Identity, JobId};
use crate::journal::{Flag, JobFolder, Note, NoteName, State};
use crate::live::lookup::LiveCollection;
use crate::live::source::{InspectedSource, ReadScope};
use crate::pipe::Selection;
use crate::session::server::Server;
use crate::session::{OperationFuture, Outcome, Session, Unfinished};
use crate::storage::{OpenStorageCache, Storage, StorageWriteOptions};
use crate::weaviate::{Client, Role};
use base_and_keys::Lineage;
pub(crate) use destination::{
    check_destination_not_vanished, check_destination_of_profile, mark_as_backup_destination,
};
pub(super) use destination::{check_destination_of_job, is_destination_gone};
pub(super) use discard::{cancel_unfinished_backup, discard_backup_of_deleted_collection};
pub(super) use job::complete_killed_backup_records;
pub use job_settings::put_beside_archive;
pub(super) use job_settings::{apply_recorded_options, backup_job_identity};
pub(super) use later_restores::LaterRestores;
pub(super) use next_backup::{FollowUpBackup, OldBackup, TurnEnd, is_recent_enough_to_reuse};
pub(super) use only_copy::unfinished_archive_path;
use point_start::PointStart;
pub(super) use unmeasured::{counts_as_complete_backup, is_only_unmeasured};

/// A note with the address that the server had at the start of the job. The server may have moved since then.
const CLUSTER: Note<String> = Note::new(NoteName::CLUSTER);
/// The id of the restore or copy that was still writing to the collection when the backup started.
const FILLER: Note<String> = Note::new(NoteName::FILLER);
/// The version of the server at the start of the job.
const SERVER_VERSION: Note<String> = Note::new(NoteName::VERSION);

/// The public key of an encrypted archive.
const ARCHIVE_KEY: Note<String> = Note::new(NoteName::ARCHIVE_KEY);
/// Set if the verification has decrypted the archive.
const DECRYPTED: Flag = Flag::new(NoteName::DECRYPTED);
/// The name of the base of a differential. A prune keeps every archive that an unfinished job names.
const BASE: Note<String> = Note::new(NoteName::BASE);

/// The value of `--keep-last`.
const KEEP_LAST: Note<NonZeroU32> = Note::new(NoteName::KEEP_LAST);

/// The value of `--keep-last` that a backup job has recorded: how many archives are kept after the backup. `None` if
/// the job has recorded no such value.
pub fn kept_after(state: &State) -> Result<Option<NonZeroU32>> {
    KEEP_LAST.of(state)
}

impl BackupOptions {
    /// Describes which tenants and data the backup reads. `within` limits a share to its ranges of keys.
    fn to_read_scope<'a>(&'a self, within: Option<&'a [Bounds]>) -> ReadScope<'a> {
        ReadScope {
            within,
            collection: &self.collection,
            tenants: &self.tenants,
            inactive: self.inactive,
            is_blocked: self.block_writes.is_some(),
            with_data: !self.schema_only,
            with_vectors: !self.skip_vectors,
        }
    }

    /// Opens the destination of the backup as a storage.
    pub(super) fn open_destination_storage(&self, session: &Session) -> Result<Arc<dyn Storage>> {
        self.open_destination_reusing_connections(session, &OpenStorageCache::default())
    }

    /// Opens the destination of the backup as a storage, and reuses the connections that earlier jobs have left in
    /// `places`.
    pub(super) fn open_destination_reusing_connections(
        &self,
        session: &Session,
        places: &OpenStorageCache,
    ) -> Result<Arc<dyn Storage>> {
        let writing = StorageWriteOptions {
            is_group_readable: self.is_group_readable,
            is_append_only: self.is_append_only,
        };
        let mut storage = places.open(&self.destination, &session.context().policy, writing)?;
        if let Some(wrap) = &session.wrap_destination {
            storage = wrap(storage);
        }
        Ok(match session.state.checkpoint() {
            Some(checkpoint) => checkpoint.wrap_with_ownership_check(storage),
            None => storage,
        })
    }
}

/// Backs up one collection into `storage`. The outcome has the path of the archive, which appears there only when it is
/// complete. A second backup follows if `follow` says so.
pub(super) fn back_up<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    request: &'a BackupOptions,
    storage: Arc<dyn Storage>,
    follow: FollowUpBackup,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        match take_turn(driver, server, request, storage.clone(), follow).await? {
            TurnEnd::Done(outcome) => Ok(outcome),
            TurnEnd::FollowUpDue(old) => {
                let driver = old.begin_follow_up(driver);
                let new =
                    take_turn(&driver, server, request, storage, FollowUpBackup::Never).await?;
                Ok(old.followed_by(new))
            }
        }
    })
}

/// Like [`back_up`], but leaves the backup that follows an old job to the caller, which may save other collections first.
pub(super) fn take_turn<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    request: &'a BackupOptions,
    storage: Arc<dyn Storage>,
    follow: FollowUpBackup,
) -> OperationFuture<'a, TurnEnd> {
    let is_before_clear = follow == FollowUpBackup::Always;
    let destination = storage.clone();
    let operation = move |follow| {
        Ok::<_, Error>(BackupOperation {
            session: driver.session,
            request,
            command: driver.request,
            client: server.new_client(Role::Source)?,
            storage: storage.clone(),
            identity: backup_job_identity(request)?,
            destination_flag: driver
                .enclosing_work
                .as_ref()
                .map_or("--output", |_| "--backup-to"),
            is_confirmed_step: driver.is_resumed_by_id && driver.enclosing_work.is_some(),
            is_resumed_by_id: driver.is_resumed_by_id,
            is_named_by_user: driver.is_resumed_by_id && !driver.request.names_no_job,
            is_earlier_identified: AtomicBool::new(false),
            is_before_clear,
            follow,
            is_repeated: false,
            sequel: None,
            new_archives: driver.new_archives,
            is_catalogued_by_run: driver.run.is_some() && !is_before_clear,
        })
    };
    Box::pin(async move {
        if request.delivery.is_some() && !driver.session.is_dry_run {
            discard::cancel_killed_piped_backups(driver.session, server, &request.collection)
                .await?;
        }
        let mut driver = driver.clone();
        let mut job = operation(follow)?;
        let mut earlier = None;
        let mut replaced = None;
        let outcome = loop {
            let outcome = driver.plan_and_run(&mut job).await;
            let is_repeated = matches!(job.sequel, Some(RepeatReason::ReadAgain(_)));
            match job.sequel {
                None => break outcome?,
                Some(RepeatReason::ReadAgain(archive)) => replaced = archive,
                Some(RepeatReason::NewBackup) => earlier = Some(outcome?),
                Some(RepeatReason::TooOld(note)) => {
                    let outcome = outcome?;
                    return Ok(TurnEnd::FollowUpDue(OldBackup { outcome, note }));
                }
            }
            job = operation(FollowUpBackup::Never)?;
            driver.unfinished = Unfinished::Resume;
            job.is_repeated = is_repeated;
        };
        let new = driver.new_archives;
        if let Some(archive) = replaced
            && new.map_or(outcome.exit_code == 0, |it| it.counts_as_success(&outcome))
            && request.verify
        {
            second_attempt::delete_superseded_archive(driver.session, &*destination, &archive);
        }
        // Before a clear, only the archive of the current state counts.
        Ok(TurnEnd::Done(match earlier {
            Some(earlier) if !is_before_clear => outcome.combined_with(earlier),
            _ => outcome,
        }))
    })
}

/// The reason why another backup job follows in the same command. Each reason applies at most once.
enum RepeatReason {
    /// The next job reads all objects again. The value is the name of the archive that it replaces, if that was
    /// finished.
    ReadAgain(Option<String>),
    /// The job began before a restore, or has only finished an earlier archive before a clear, so a new backup is due at
    /// once.
    NewBackup,
    /// The job began too long ago, so a new backup is due, which may wait. The value is the note that announces it.
    TooOld(String),
}

struct BackupOperation<'a> {
    session: &'a Session,
    request: &'a BackupOptions,
    /// The whole command, which may have further collections.
    command: &'a Request,
    client: Arc<Client>,
    storage: Arc<dyn Storage>,
    identity: Identity,
    /// The command-line flag that names the destination, for hints: `--output` or `--backup-to`.
    destination_flag: &'static str,
    /// True if the backup is part of a clear or a restore that is resumed by its id. The user has confirmed that
    /// command only for the collection that the earlier job saw.
    is_confirmed_step: bool,
    is_resumed_by_id: bool,
    is_named_by_user: bool,
    /// True once the collection on the server has proved to be that of the earlier job.
    is_earlier_identified: AtomicBool,
    is_before_clear: bool,
    follow: FollowUpBackup,
    /// True if this job reads all objects again because of [`RepeatReason::ReadAgain`], however old the job that it
    /// repeats has become.
    is_repeated: bool,
    sequel: Option<RepeatReason>,
    new_archives: Option<&'a NewArchives>,
    is_catalogued_by_run: bool,
}

struct BackupPlan {
    /// The collection on the server. Its schema has only the selected properties.
    found: LiveCollection,
    seen: InspectedSource,
    selection: Selection,
    /// True if the job replaces an earlier backup job that has missed some objects.
    reads_again: bool,
    lineage: Lineage,
    /// What is known at the start about the restore point of the archive; `None` if it records none.
    point: Option<PointStart>,
    filler: Option<JobId>,
}

/// The name of the job's archive at its destination.
fn recorded_archive_name(folder: &JobFolder) -> Result<String> {
    let archives = folder.state()?.archives;
    let name = archives
        .first()
        .and_then(|path| Path::new(path).file_name());
    Ok(name.unwrap_or_default().to_string_lossy().into_owned())
}

/// Turns the error of a `checked` destination into the refusal to start a job. `flag` is the flag that names the
/// destination. A full disk, an outage and a signal keep their kind of error, because a resume can overcome them.
pub(super) fn map_destination_error<T>(checked: Result<T>, flag: &str) -> Result<T> {
    checked.map_err(|error| match error.kind() {
        Kind::Exhausted | Kind::Interrupted | Kind::Unauthorised | Kind::Usage => error,
        _ => {
            let elsewhere = || format!("choose another folder with {flag}");
            let hint = error.hint().map_or_else(elsewhere, str::to_owned);
            error
                .with_kind(Kind::TargetRefused)
                .within("cannot write archives")
                .with_kept("no job was started")
                .with_hint(hint)
        }
    })
}
