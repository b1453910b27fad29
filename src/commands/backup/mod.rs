//! `col backup`: writes a collection to an archive.

mod blocked_writes;
mod claim;
mod comparison;
mod completeness;
mod discard;
mod facts;
mod header;
mod job;
mod lease;
mod next_backup;
mod plan;
mod request;
mod stream;
mod verb;

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use claim::{Earlier, claim, look_for_earlier};

use super::identity::{Guard, warn_of_unfinished_writers};
use super::session::notes::{ARCHIVE, RESUMED};
use super::session::{Claimed, Outcome, Session, is_published};
use crate::archive::Format;
use crate::commands::lookup;
use crate::commands::lookup::Found;
use crate::commands::pipes::Delivery;
use crate::commands::session::Running;
use crate::commands::source::{Inactive, Reads, Seen};
use crate::commands::subset::Subset;
use crate::commands::verify::stage;
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::journal::{Flag, JobFolder, Note, State};
use crate::model::CollectionName;
use crate::pipe::Selection;
use crate::storage::{self, Storage};
use crate::weaviate::{Client, Connection, Role};
pub use blocked_writes::BlockedUntil;
use discard::discard;
use job::Backup;
use lease::{Lease, LeaseRequest};
pub(super) use next_backup::Follow;
use plan::{describe_size, plan};
use request::identity;
pub use request::{Labels, put_beside_archive};
pub(super) use request::{cancel, resume};

/// The number of missed objects; the next run reads all objects again.
const LACKING: Note<u64> = Note::named("lacking");
/// Set if an earlier run missed some objects.
const READ_AGAIN: Flag = Flag::named("read again");
/// The address of the server at the start of the job, which may have moved since then.
const CLUSTER: Note<String> = Note::named("cluster");
/// The server's version.
const SERVER_VERSION: Note<String> = Note::named("version");

/// The value of `--keep-last`.
const KEEP_LAST: Note<NonZeroU32> = Note::named("keep last");

/// The number of archives that are kept after the backup of this job; `None` if none are deleted.
pub fn kept_after(state: &State) -> Result<Option<NonZeroU32>> {
    KEEP_LAST.of(state)
}

/// What `col backup` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct BackupRequest {
    /// The server.
    pub connection: Connection,
    /// The name of the collection.
    pub collection: CollectionName,
    /// The collections that are backed up by the same command, including itself. Each is a job of its own.
    pub group: Vec<CollectionName>,
    /// The folder for the archive; created if missing.
    pub destination: PathBuf,
    /// The layout.
    pub format: Format,
    /// The compression.
    pub codec: Codec,
    /// False to back up only the definition.
    pub with_data: bool,
    /// True to check the finished archive for damage and compare it with the collection.
    pub verify: bool,
    /// False to leave vectors out.
    pub with_vectors: bool,
    /// The selected tenants; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// The selected objects and properties.
    pub subset: Subset,
    /// Whether the group of the archive's files may read them.
    pub is_group_readable: bool,
    /// What the user says about the archive.
    pub labels: Labels,
    /// Set to block writes while the collection is read.
    pub block_writes: Option<BlockedUntil>,
    /// Who gets the archive as a stream. The destination is then only a folder for working files.
    pub delivery: Option<Delivery>,
    /// The number of archives that the caller keeps after the backup. The job records it for a resume.
    pub keep_last: Option<NonZeroU32>,
}

impl BackupRequest {
    fn reads(&self) -> Reads<'_> {
        Reads {
            collection: &self.collection,
            tenants: &self.tenants,
            inactive: self.inactive,
            with_data: self.with_data,
            with_vectors: self.with_vectors,
        }
    }
}

/// Backs up one collection. The outcome has the path of the archive, which appears there only when it is complete.
pub async fn backup(session: &Session, request: &BackupRequest) -> Result<Outcome> {
    backup_and_follow(session, request, Follow::IfOld).await
}

/// Like [`backup`], with a `storage` whose root is the destination of the request.
pub async fn backup_into(
    session: &Session,
    request: &BackupRequest,
    storage: Arc<dyn Storage>,
) -> Result<Outcome> {
    run(session, request, storage, Follow::IfOld).await
}

/// Like [`backup`], followed by a second backup if `follow` says so.
pub(super) async fn backup_and_follow(
    session: &Session,
    request: &BackupRequest,
    follow: Follow,
) -> Result<Outcome> {
    let open = match request.is_group_readable {
        true => storage::open_for_group,
        false => storage::open,
    };
    let storage = open(&request.destination, &session.context().policy)?;
    run(session, request, storage, follow).await
}

fn run<'a>(
    session: &'a Session,
    request: &'a BackupRequest,
    storage: Arc<dyn Storage>,
    follow: Follow,
) -> Running<'a, Outcome> {
    Box::pin(run_until_complete(session, request, storage, follow))
}

async fn run_until_complete(
    session: &Session,
    request: &BackupRequest,
    storage: Arc<dyn Storage>,
    follow: Follow,
) -> Result<Outcome> {
    let mut ended = run_one(session, request, storage.clone(), follow).await?;
    if matches!(ended, Ended::Lacking(_)) {
        let session = session.resuming();
        ended = run_one(&session, request, storage.clone(), Follow::Never).await?;
    }
    let (outcome, is_followed) = ended.outcome()?;
    if !is_followed {
        return Ok(outcome);
    }
    let next = run_one(session, request, storage, Follow::Never).await?;
    let (next, _) = next.outcome()?;
    Ok(match follow {
        // Only the archive of the current state counts.
        Follow::Always => next,
        Follow::IfOld | Follow::Never => next.after(outcome),
    })
}

/// How a job ended.
enum Ended {
    /// True if another job follows.
    Done(Outcome, bool),
    /// Objects were missing for the first time; the next run reads all objects again.
    Lacking(Error),
}

impl Ended {
    fn outcome(self) -> Result<(Outcome, bool)> {
        match self {
            Ended::Done(outcome, is_followed) => Ok((outcome, is_followed)),
            Ended::Lacking(error) => Err(error),
        }
    }
}

async fn run_one(
    session: &Session,
    request: &BackupRequest,
    storage: Arc<dyn Storage>,
    follow: Follow,
) -> Result<Ended> {
    let client = Arc::new(Client::new(&request.connection, Role::Source)?);
    let identity = identity(request)?;
    let _claim = session.claim(&identity)?;
    if request.delivery.is_some() && !session.is_dry_run {
        Box::pin(request::cancel_killed_pipes(session, request, &client)).await?;
    }
    let earlier = Box::pin(look_for_earlier(session, request, &identity, &client)).await?;
    let found = lookup::find_to_move(session, &client, &request.collection).await?;
    warn_of_unfinished_writers(session, &client, &request.collection).await?;
    let selection = request.subset.selection(&found.definition)?;
    let activated = earlier.as_ref().map(Earlier::activated).unwrap_or_default();
    let seen = Seen::look(session, &client, &found, request.reads(), &activated).await?;
    let found = Found {
        definition: request.subset.narrow(found.definition)?,
        ..found
    };
    let server = (&client, found.version.as_str());
    if session.is_dry_run {
        let (name, all) = (&request.collection, Selection::default());
        let counted = if request.with_data { &selection } else { &all };
        let selected = seen
            .count_selected(session, (&client, name), counted)
            .await?;
        let mut plan = plan(request, &client, &found, (&seen, selected));
        blocked_writes::describe(session, request, server, &seen, &mut plan).await?;
        let sampled = (selected, selection.of_each_object());
        describe_size(session, request, (&client, &seen), sampled, &mut plan).await;
        session.show_plan(&plan);
        check_destination(storage.check_permitted())?;
        session.check_unfinished(&identity, &client)?;
        return Ok(Ended::Done(Outcome::default(), false));
    }
    let mut plan = plan(request, &client, &found, (&seen, None));
    blocked_writes::describe(session, request, server, &seen, &mut plan).await?;
    session.show_plan(&plan);
    if let Some(warning) = check_destination(storage.check_writable())? {
        session.warn(&warning);
    }
    let lease_request = LeaseRequest {
        session,
        storage: &storage,
        collection: &request.collection,
    };
    lease_request.clear().await?;
    let claimed = Box::pin(claim(
        &lease_request,
        request,
        identity,
        &client,
        (&found, &seen),
        earlier,
    ))
    .await?;
    let before = claimed.state.clone();
    let is_followed = follow.is_due(session, &before)?;
    let (claimed, lease) = take_lease(session, &storage, request, claimed).await?;
    let guard = Arc::new(Guard::new(
        client.clone(),
        request.collection.clone(),
        claimed.folder.clone(),
        &claimed.state,
    )?);
    guard.trust()?;
    let verb = Backup {
        guard,
        storage: storage.clone(),
        lease,
        folder: claimed.folder.clone(),
        state: claimed.state.clone(),
        resumed: RESUMED.of(&claimed.state)?.unwrap_or(0),
        request: request.clone(),
        client,
        seen,
        selection,
        unselected: Arc::default(),
        stream: OnceLock::new(),
        session,
    };
    let outcome = session
        .run(&verb, claimed, request.collection.as_str())
        .await;
    verb.put_tenants_back(&outcome).await?;
    if let Ok(summary) = &outcome {
        verb.complete_report(summary)?;
        verb.put_papers_beside()?;
        verb.record(summary)?;
    }
    let Backup {
        lease,
        folder,
        guard,
        ..
    } = verb;
    // The guard holds a reference to the folder.
    drop(guard);
    let outcome = match outcome {
        Err(_) if lease.is_lost() => Err(lease.lost()),
        outcome => outcome,
    };
    // If the run failed, its error is returned instead of this one.
    let ended = lease.end(outcome.is_ok());
    let summary = match outcome {
        Ok(summary) => summary,
        Err(error) if is_lacking(&folder, &error)? => return Ok(Ended::Lacking(error)),
        Err(error) if request.delivery.is_some() => return Err(close_failed(&folder, error)?),
        Err(error) => return Err(session.forget_refused(folder, error, discard)),
    };
    ended?;
    if is_published(&before) {
        next_backup::say(session, &before, is_followed);
    }
    let outcome = Outcome {
        archive: Some(storage.path(&archive_name(&folder)?)),
        unarchived: stage::unarchived(&folder)?,
        ..Outcome::from(summary)
    };
    Ok(Ended::Done(outcome, is_followed))
}

fn is_lacking(folder: &JobFolder, error: &Error) -> Result<bool> {
    Ok(error.kind() == Kind::Exhausted && LACKING.is_in(&folder.state()?))
}

/// Closes a job whose archive could not be delivered: its reader is gone, so nobody can resume it.
fn close_failed(folder: &JobFolder, error: Error) -> Result<Error> {
    folder.update_state(|state| {
        state.is_done = true;
        state.exit_code = Some(error.kind().exit_code());
    })?;
    folder.delete_journal()?;
    Ok(error
        .with_kept("nothing; the reader got at most a part of the archive")
        .with_hint("run the command again, or write to a folder with --output"))
}

/// The name of the job's archive at its destination.
fn archive_name(folder: &JobFolder) -> Result<String> {
    let archives = folder.state()?.archives;
    let name = archives
        .first()
        .and_then(|path| Path::new(path).file_name());
    Ok(name.unwrap_or_default().to_string_lossy().into_owned())
}

/// A job that has just started and must yield to another host is deleted.
async fn take_lease(
    session: &Session,
    storage: &Arc<dyn Storage>,
    request: &BackupRequest,
    claimed: Claimed,
) -> Result<(Claimed, Lease)> {
    let state = &claimed.state;
    let archive = ARCHIVE.of(state)?;
    let (name, job) = (&request.collection, &state.job);
    match Lease::take(session, storage, name, job, archive.as_ref()).await {
        Ok(lease) => Ok((claimed, lease)),
        Err(error) => {
            let folder = Arc::into_inner(claimed.folder).filter(|_| !claimed.is_resumed);
            folder.map_or(Ok(()), |folder| discard(folder, state))?;
            Err(error)
        }
    }
}

/// Refuses a destination that cannot be written, before a job starts. A full disk is an error that a resume can
/// overcome.
pub(super) fn check_destination<T>(checked: Result<T>) -> Result<T> {
    checked.map_err(|error| match error.kind() {
        Kind::Exhausted | Kind::Unauthorised => error,
        _ => {
            let hint = error
                .hint()
                .unwrap_or("choose another folder with --output");
            let hint = hint.to_owned();
            error
                .with_kind(Kind::TargetRefused)
                .within("cannot write archives")
                .with_kept("no job was started")
                .with_hint(hint)
        }
    })
}
