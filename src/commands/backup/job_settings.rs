//! Records the request of a backup in the state of its job: the identity, and the options that hold for all later
//! attempts.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::Options;
use crate::commands::backup::blocked_writes::{record_block_time_limit, recorded_block_time_limit};
use crate::commands::backup::sidecar_files::write_sidecar_file;
use crate::commands::backup::{BackupOptions, BlockedUntil, KEEP_LAST};
use crate::commands::request::{EncryptTo, Labels};
use crate::compare::verify::stage;
use crate::error::Result;
use crate::job::{Identity, JobKind};
use crate::journal::State;
use crate::live::lookup;
use crate::recorded::setting_names::{
    APPEND_ONLY, CLUSTER_LABEL, NOTE, OUTPUT, READERS, TAGS, WRITES,
};
use crate::recorded::{ExactKind, JobSettings};
use crate::retry::Policy;
use crate::storage::{self, Storage, StorageWriteOptions};

const DIFFERENTIAL: &str = "differential";
const ENCRYPTION: &str = "encrypted for";

/// The separator between the tags, or between the public keys, in a setting of a job's identity. Neither tags nor keys
/// contain a comma.
const COMMA: &str = ",";

pub(in crate::commands) fn backup_job_identity(request: &BackupOptions) -> Result<Identity> {
    request.refuse_append_only_conflicts()?;

    // Every option is named, so that a new one does not compile until it is decided here.
    let BackupOptions {
        collection,
        destination,
        format,
        codec,
        schema_only,
        skip_vectors,
        tenants,
        inactive,
        activate_every,
        subset,
        is_group_readable,
        is_append_only,
        labels,
        block_writes,
        delivery,
        differential,
        encrypt_to,
        // A later attempt may change these.
        verify: _,
        keep_last: _,
        keep_tags: _,
        keep_periods: _,
        // The first attempt records what these have led to, in the archive and in the list of its tenants.
        group: _,
        skips_offloaded: _,
    } = request;

    let destination = lookup::absolute_path(destination)?;
    let append_only = (APPEND_ONLY.to_owned(), "append-only".to_owned());
    let group = (READERS.to_owned(), "group".to_owned());
    let readers = is_group_readable.then_some(group);
    let blocked = (WRITES.to_owned(), "blocked".to_owned());
    let piped = (OUTPUT.to_owned(), "pipe".to_owned());

    let identity = Identity {
        tenants: tenants.clone(),
        with_data: !*schema_only,
        with_vectors: !*skip_vectors,
        format: format.name().to_owned(),
        compression: codec.name().to_owned(),
        settings: inactive
            .to_identity_setting()
            // The job records which tenants are due, so a later attempt may have another time.
            .map(|(name, word)| (name, word + activate_every.map_or("", |_| " when due")))
            .into_iter()
            .chain(readers)
            .chain(is_append_only.then_some(append_only))
            .chain(delivery.as_ref().map(|_| piped))
            .chain(block_writes.map(|_| blocked))
            .chain(labels.to_job_identity_settings())
            .chain(differential.map(|_| (DIFFERENTIAL.to_owned(), "yes".to_owned())))
            .chain(encrypt_to.iter().map(EncryptTo::to_job_identity_setting))
            .collect(),
        ..Identity::of(JobKind::Backup, collection.as_str(), &destination)
    };
    Ok(subset.add_to_job_identity(identity))
}

/// Opens the destination of the job with this `identity`.
pub(super) fn open_job_destination(
    identity: &Identity,
    policy: &Policy,
) -> Result<Arc<dyn Storage>> {
    let settings = JobSettings::of(identity);
    let writing = StorageWriteOptions {
        is_group_readable: settings.is_group_readable(),
        is_append_only: settings.is_append_only(),
    };
    storage::open_with_write_options(Path::new(&identity.target), policy, writing)
}

/// Writes `bytes` to the hidden file `.ARCHIVE.WHAT` beside the finished archive of a backup job, where its report also
/// lies. Returns the path of the file, or `None` if the job has no such archive.
pub fn put_beside_archive(state: &State, what: &str, bytes: &[u8]) -> Result<Option<PathBuf>> {
    let identity = &state.spec.identity;
    if ExactKind::of(identity) != ExactKind::Backup || !state.is_done {
        return Ok(None);
    }
    let archive = state.archives.first().map(Path::new);
    let Some(name) = archive.and_then(Path::file_name).and_then(OsStr::to_str) else {
        return Ok(None);
    };
    let storage = open_job_destination(identity, &storage::hurried())?;
    // An archive for standard output is deleted at the end.
    if !storage.exists(name)? && !storage.is_folder(name)? {
        return Ok(None);
    }
    write_sidecar_file(&*storage, state, name, what, bytes).map(Some)
}

impl EncryptTo {
    /// The setting in a job's identity that says for whom the archive is encrypted.
    fn to_job_identity_setting(&self) -> (String, String) {
        let who = if self.keys.is_empty() {
            "a passphrase".to_owned()
        } else {
            self.keys.join(COMMA)
        };
        let index = self
            .index_key
            .iter()
            .map(|key| format!(", the index also for {key}"));
        (ENCRYPTION.to_owned(), who + &index.collect::<String>())
    }
}

/// Records `--verify`, `--keep-last` and the limit of a write block in the job's state, so that they hold for whichever
/// attempt finishes the backup.
pub(super) fn record_options_for_resume(request: &BackupOptions, state: &mut State) {
    if request.verify {
        stage::WANTED.set(state);
    }
    record_block_time_limit(request, state);
    if let Some(last) = &request.keep_last {
        KEEP_LAST.set(state, last);
    }
}

/// Adds to `request` the `--verify`, `--keep-last` and limit of a write block that an attempt of the job has recorded.
pub(in crate::commands) fn apply_recorded_options(
    request: &mut BackupOptions,
    state: &State,
) -> Result<()> {
    request.verify |= stage::WANTED.is_in(state);
    request.keep_last = KEEP_LAST.of(state)?;
    if let Some(BlockedUntil::Read(limit)) = &mut request.block_writes {
        *limit = recorded_block_time_limit(state)?;
    }
    Ok(())
}

impl Labels {
    /// Returns the tags, the note and the cluster label as settings for a job's identity, without the empty ones.
    fn to_job_identity_settings(&self) -> impl Iterator<Item = (String, String)> {
        let all = [
            (TAGS, self.tags.join(COMMA)),
            (NOTE, self.note.clone()),
            (CLUSTER_LABEL, self.cluster.clone()),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        given.map(|(name, value)| (name.to_owned(), value))
    }

    /// Adds the labels to the `options` in the header of an archive. `address` is that of the server, which stands in
    /// for a missing cluster label.
    pub(super) fn copy_to_header_options(&self, options: &mut Options, address: &str) {
        options.tags.clone_from(&self.tags);
        options.note.clone_from(&self.note);
        options.cluster = self.cluster_label_or_address(address).to_owned();
    }

    /// The name by which archives identify the cluster at this `address`: its label, or else the address.
    pub(in crate::commands) fn cluster_label_or_address<'a>(&'a self, address: &'a str) -> &'a str {
        match self.cluster.as_str() {
            "" => address,
            label => label,
        }
    }
}
