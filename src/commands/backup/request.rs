//! Rebuilds the request of a backup from its job, to resume or to cancel it.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::{Format, Options};
use crate::commands::backup::blocked_writes::limit_of;
use crate::commands::backup::discard::discard_loudly;
use crate::commands::backup::{BackupRequest, BlockedUntil, Follow, backup_and_follow};
use crate::commands::identity::check_address;
use crate::commands::session::cancel::forget;
use crate::commands::session::{Outcome, Session};
use crate::commands::source::Inactive;
use crate::commands::subset::Subset;
use crate::commands::{lookup, obligations};
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::job::{Identity, JobKind};
use crate::journal::{JobFolder, State};
use crate::model::CollectionName;
use crate::storage;
use crate::weaviate::{Client, Connection, Role};

/// The setting of an archive that the group may read.
const READERS: &str = "readers";

/// The setting of a backup that blocks writes.
const WRITES: &str = "writes";

/// The setting of a backup to a pipe.
const OUTPUT: &str = "output";

const TAGS: &str = "tags";
const NOTE: &str = "note";
const CLUSTER: &str = "cluster label";

/// Between tags, which contain no comma.
const COMMA: &str = ",";

pub(super) fn identity(request: &BackupRequest) -> Result<Identity> {
    let destination = lookup::absolute(&request.destination)?;
    let group = (READERS.to_owned(), "group".to_owned());
    let readers = request.is_group_readable.then_some(group);
    let blocked = (WRITES.to_owned(), "blocked".to_owned());
    let piped = (OUTPUT.to_owned(), "pipe".to_owned());
    let identity = Identity {
        tenants: request.tenants.clone(),
        with_data: request.with_data,
        with_vectors: request.with_vectors,
        format: request.format.name().to_owned(),
        compression: request.codec.name().to_owned(),
        settings: request
            .inactive
            .setting()
            .into_iter()
            .chain(readers)
            .chain(request.delivery.as_ref().map(|_| piped))
            .chain(request.block_writes.map(|_| blocked))
            .chain(request.labels.settings())
            .collect(),
        ..Identity::of(JobKind::Backup, request.collection.as_str(), &destination)
    };
    Ok(request.subset.identify(identity))
}

/// Writes a hidden file beside the finished archive of a backup, as its report, and returns its path. `None` if the job
/// has no such archive.
pub fn put_beside_archive(state: &State, what: &str, bytes: &[u8]) -> Result<Option<PathBuf>> {
    let identity = &state.spec.identity;
    if identity.kind != JobKind::Backup || !state.is_done {
        return Ok(None);
    }
    let archive = state.archives.first().map(Path::new);
    let Some(name) = archive.and_then(Path::file_name).and_then(OsStr::to_str) else {
        return Ok(None);
    };
    let destination = Path::new(&identity.target);
    let storage = match identity.settings.iter().any(|(name, _)| name == READERS) {
        true => storage::open_for_group(destination, &storage::hurried())?,
        false => storage::open(destination, &storage::hurried())?,
    };
    // An archive for standard output is deleted at the end.
    if !storage.exists(name)? && !storage.is_folder(name)? {
        return Ok(None);
    }
    let key = format!(".{name}.{what}");
    storage.put(&key, bytes)?;
    Ok(Some(storage.path(&key)))
}

/// The request as the job recorded it. The job itself knows whether to verify.
fn request(session: &Session, state: &State, connection: &Connection) -> Result<BackupRequest> {
    let identity = &state.spec.identity;
    Ok(BackupRequest {
        connection: connection.clone(),
        collection: CollectionName::parse(&identity.source)?,
        // Only the header of a new archive names it.
        group: Vec::new(),
        destination: PathBuf::from(&identity.target),
        format: Format::parse(&identity.format)?,
        codec: Codec::parse(&identity.compression)?,
        with_data: identity.with_data,
        verify: false,
        with_vectors: identity.with_vectors,
        tenants: identity.tenants.clone(),
        inactive: Inactive::of(identity),
        subset: Subset::of(session, state)?,
        is_group_readable: identity.settings.iter().any(|(name, _)| name == READERS),
        block_writes: identity
            .settings
            .iter()
            .any(|(name, _)| name == WRITES)
            .then_some(BlockedUntil::Read(limit_of(state)?)),
        labels: Labels::of(identity),
        delivery: None,
        keep_last: None,
    })
}

fn is_piped(state: &State) -> bool {
    state
        .spec
        .identity
        .settings
        .iter()
        .any(|(name, _)| name == OUTPUT)
}

/// Cancels killed backups of this collection to a pipe. Nobody can resume them, and they may still block writes.
pub(super) async fn cancel_killed_pipes(
    session: &Session,
    request: &BackupRequest,
    client: &Client,
) -> Result<()> {
    let stopped = session
        .state
        .jobs()?
        .into_iter()
        .filter(|job| !job.is_running);
    for state in stopped.filter_map(|job| job.state.ok()) {
        let is_same = state.collection() == request.collection.as_str()
            && state.address.as_deref() == Some(client.address());
        if is_same && is_piped(&state) && !state.is_done {
            let cancelled = async {
                cancel(
                    session,
                    session.state.open_job(&state.job)?,
                    &state,
                    &request.connection,
                )
                .await
            };
            if let Err(error) = cancelled.await {
                session.warn(&format!("job {} is kept: {error}", state.job));
            }
        }
    }
    Ok(())
}

/// Continues an unfinished backup.
pub(in crate::commands) async fn resume(
    session: &Session,
    state: &State,
    connection: &Connection,
) -> Result<Outcome> {
    if is_piped(state) {
        let id = &state.job;
        return Err(Error::new(
            Kind::Usage,
            format!("job {id} wrote to standard output and cannot be resumed"),
        )
        .with_hint(format!(
            "run `elysiactl jobs cancel {id}`, then start the backup again"
        )));
    }
    let request = request(session, state, connection)?;
    backup_and_follow(session, &request, Follow::Never).await
}

/// Cancels an unfinished backup: deactivates tenants and deletes the unfinished archive.
pub(in crate::commands) async fn cancel(
    session: &Session,
    folder: JobFolder,
    state: &State,
    connection: &Connection,
) -> Result<()> {
    if !folder.obligations()?.is_empty() {
        let client = Client::new(connection, Role::Target)?;
        check_address(session, state, &client)?;
        obligations::put_back(session, (&folder, state), &client).await?;
    }
    forget(Arc::new(folder), state, |folder| {
        discard_loudly(session, folder, state)
    })
}

/// What the user says about an archive. Its header keeps it, so it is a part of the job's identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    /// Words to select archives by.
    pub tags: Vec<String>,
    /// Any text.
    pub note: String,
    /// The name of the cluster; empty to use its address.
    pub cluster: String,
}

impl Labels {
    /// The settings in a job's identity.
    fn settings(&self) -> impl Iterator<Item = (String, String)> {
        let all = [
            (TAGS, self.tags.join(COMMA)),
            (NOTE, self.note.clone()),
            (CLUSTER, self.cluster.clone()),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        given.map(|(name, value)| (name.to_owned(), value))
    }

    /// Reads the settings back from a job's identity.
    fn of(identity: &Identity) -> Self {
        let setting = |wanted: &str| {
            let mut settings = identity.settings.iter();
            let found = settings.find(|(name, _)| name == wanted);
            found.map(|(_, value)| value.clone()).unwrap_or_default()
        };
        let tags = setting(TAGS);
        let tags = tags.split(COMMA).filter(|tag| !tag.is_empty());
        Labels {
            tags: tags.map(str::to_owned).collect(),
            note: setting(NOTE),
            cluster: setting(CLUSTER),
        }
    }

    /// Adds them to the header of an archive; `address` is that of the server.
    pub(super) fn write(&self, options: &mut Options, address: &str) {
        options.tags.clone_from(&self.tags);
        options.note.clone_from(&self.note);
        options.cluster = match self.cluster.as_str() {
            "" => address.to_owned(),
            label => label.to_owned(),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::JobKind;

    #[test]
    fn a_job_keeps_the_labels() {
        let labels = Labels {
            tags: vec!["a".to_owned(), "b c".to_owned()],
            note: "before, the upgrade".to_owned(),
            cluster: "prod".to_owned(),
        };
        for labels in [labels, Labels::default()] {
            let mut identity = Identity::of(JobKind::Backup, "A", "/b");
            identity.settings.extend(labels.settings());
            assert_eq!(Labels::of(&identity), labels);
        }
    }
}
