//! Decides what a new archive builds on and who can decrypt it, from the request and the archives at the destination.
//!
//! These two answers are the archive's *lineage*. A *series* is the archives that have the same settings, so that one
//! can be the base of another.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::archive::encryption::Recipients;
use crate::archive::{Archive, Base, BaseIndex, Format, Workspace, tenants_hash};
use crate::catalog::is_differential_archive_name;
use crate::commands::request::{BackupOptions, Differential, EncryptTo};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{Archived, Listing};
use crate::journal::JobFolder;
use crate::live::lookup;
use crate::session::Session;
use crate::storage::{Storage, is_cold_storage_error};

const FILE: &str = "lineage";

/// The base that the archive of one job builds on, and the recipients who can decrypt that archive. The default is an
/// unencrypted full archive in version 1 of the format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Lineage {
    /// The hash of the backup options that a base and its differentials have in common; `None` without
    /// `--differential`.
    pub series: Option<String>,
    /// The archive that a differential builds on.
    pub base: Option<Base>,
    /// The reason why a new base is written although a differential was asked for.
    pub why_full: Option<String>,
    pub recipients: Option<Recipients>,
    /// True if the archive is for an append-only destination. Such an archive needs version 2.0 of the format, because
    /// version 1 writes its metadata and its manifest twice.
    pub is_append_only: bool,
}

/// Returns the job's workspace: the local files from which it builds an archive of version 2.0. The files are deleted
/// with the journal.
pub(super) fn archive_workspace_of_job(folder: &JobFolder) -> Workspace {
    Workspace::at(&folder.archive_workspace_path())
}

/// The facts about the collection that decide whether an earlier archive can be the base of its backup.
pub(super) struct BaseRequirements<'a> {
    /// The label of the collection's cluster, or the server's address if the cluster has no label.
    pub cluster: &'a str,
    pub shards: &'a [String],
    /// True if the previous job has missed objects, so that the new backup must read all objects and cannot be a
    /// differential.
    pub reads_again: bool,
}

impl Lineage {
    pub fn needs_archive_version_2(&self) -> bool {
        *self != Lineage::default()
    }

    pub fn load_from_job(folder: &JobFolder) -> Result<Self> {
        Ok(archive_workspace_of_job(folder)
            .load(FILE)?
            .unwrap_or_default())
    }

    pub fn save_unless_default(&self, folder: &JobFolder) -> Result<()> {
        if self.needs_archive_version_2() {
            archive_workspace_of_job(folder).save(FILE, self)
        } else {
            Ok(())
        }
    }

    pub fn choose_base_and_keys(
        session: &Session,
        request: &BackupOptions,
        storage: &Arc<dyn Storage>,
        origin: &BaseRequirements<'_>,
        shared: &NewArchives,
    ) -> Result<Self> {
        let mut lineage = Lineage {
            is_append_only: request.is_append_only,
            ..Lineage::default()
        };
        if request.differential.is_none() && request.encrypt_to.is_none() {
            return Ok(lineage);
        }
        if request.format == Format::Json {
            let message = "a differential or encrypted archive is a folder, not a document";
            return Err(Error::new(Kind::Usage, message));
        }
        let mut earlier =
            shared.list_archives_of_collection(storage, request.collection.as_str())?;
        let archives = &mut earlier.archives;
        archives.retain(|it| it.entry.cluster == origin.cluster);
        if let Some(wanted) = &request.encrypt_to {
            lineage.recipients = Some(choose_recipients(session, wanted, &earlier, storage)?);
        }
        if let Some(differential) = &request.differential {
            let series = differential_series_hash(request, origin, lineage.recipients.as_ref());
            let found = match find_latest_base(&earlier, &series, differential) {
                Ok(_) if origin.reads_again => {
                    Err("objects were missed in the last try".to_owned())
                }
                Ok(base) => match earlier
                    .archives_in_cold_storage(&**storage, &[&base.entry.file])
                    .pop()
                {
                    Some((name, _)) => Err(format!("the base `{name}` is in cold storage")),
                    None => try_open_as_base(storage, base, origin)?,
                },
                Err(why) => Err(why),
            };
            lineage.base = found.clone().ok();
            lineage.why_full = found.err();
            lineage.series = Some(series);
        }
        Ok(lineage)
    }

    pub fn add_to_plan(&self, plan: &mut Plan) {
        if let Some(base) = &self.base {
            let types = plan.fields.iter_mut().filter(|(name, _)| name == "type");
            types.for_each(|(_, words)| *words = "differential".to_owned());
            let words = format!("{}; only what differs from it is stored", base.name);
            plan.typed("base", words, base.name.as_str());
        }
        if let Some(why) = &self.why_full {
            plan.words("base", format!("none: {why}; this archive becomes one"))
                .member("why_full", why.as_str());
        }
        if let Some(recipients) = &self.recipients {
            plan.typed("encrypted for", recipients, recipients.names());
        }
    }

    /// Reads the index of the objects in the `base` archive. The inner error is the reason why the base or its index
    /// cannot be used, which makes the backup a full one.
    pub fn read_base_index(
        &self,
        session: &Session,
        storage: &Arc<dyn Storage>,
        base: &Base,
    ) -> Result<Result<BaseIndex, String>> {
        let archive = match open_base(storage, base)? {
            Ok(archive) => archive,
            Err(why) => return Ok(Err(why)),
        };
        let copy = self.local_base_index_path(session, &**storage)?;
        match archive.load_base_index(&copy) {
            Err(error) if error.kind() == Kind::Unauthorised && archive.is_encrypted() => {
                Ok(Err(format!(
                    "the index of `{}` is encrypted, and the state directory has no copy of it; keep that directory, or pass --index-key",
                    base.name
                )))
            }
            Err(error) if is_cold_storage_error(&error) => Ok(Err(error.to_string())),
            index => index.map(Ok),
        }
    }

    /// The path in the state directory at which the index of this series' last base is kept as a copy. A backup needs
    /// the copy if it cannot decrypt the index in the archive.
    pub fn local_base_index_path(
        &self,
        session: &Session,
        storage: &dyn Storage,
    ) -> Result<PathBuf> {
        let destination = lookup::absolute_path(&storage.path(""))?;
        let series = self.series.as_deref().unwrap_or_default();
        let name = tenants_hash([destination.as_str(), series]);
        Ok(session
            .state
            .persistent_dir_path()
            .join("indexes")
            .join(name))
    }
}

/// Opens the `base` archive without decrypting it. The inner error is the reason why the base cannot be used.
pub(super) fn open_base(
    storage: &Arc<dyn Storage>,
    base: &Base,
) -> Result<Result<Archive, String>> {
    let name = &base.name;
    Ok(match Archive::find_ours(storage, name) {
        Ok(Some(archive)) if archive.hash() == base.seal => Ok(archive),
        Ok(Some(_)) => Err(format!("the base `{name}` was replaced")),
        Ok(None) => Err(format!("the base `{name}` is gone")),
        Err(error) if matches!(error.kind(), Kind::Difference | Kind::NotFound) => {
            Err(format!("the base is damaged: {error}"))
        }
        Err(error) => return Err(error),
    })
}

/// Chooses the recipients for whom the new archive is encrypted. Warns if the last encrypted archive had other
/// recipients, because the new key or passphrase may be mistyped.
fn choose_recipients(
    session: &Session,
    wanted: &EncryptTo,
    earlier: &Listing,
    storage: &Arc<dyn Storage>,
) -> Result<Recipients> {
    let encrypted = |it: &Archived| {
        let outline = earlier.outline_of_archive(it);
        Some((
            it.entry.file.clone(),
            outline.features.encryption?,
            outline.key_files,
        ))
    };
    let last = earlier.archives.iter().rev().find_map(encrypted);
    let new = match &last {
        _ if !wanted.keys.is_empty() => Recipients::of_keys(&wanted.keys)?,
        Some((file, last, _))
            if last.recipients.is_passphrase() && passphrase_opens_key_file(storage, file)? =>
        {
            last.recipients.clone()
        }
        _ => Recipients::for_keyring_passphrase(),
    };
    if let Some((file, last, key_files)) = last
        && last.recipients != new
        && !key_files.contains(&new.key_file_name())
    {
        let old = last.recipients;
        let what = new.to_string();
        let what = if new.is_passphrase() {
            "another passphrase"
        } else {
            &what
        };
        session.warn(&format!(
            "the new archive is encrypted for {what}, and `{file}` for {old}; try the new key with `elysiactl col verify --decrypt-with FILE`"
        ));
    }
    Ok(new)
}

fn passphrase_opens_key_file(storage: &Arc<dyn Storage>, file: &str) -> Result<bool> {
    let archive = Archive::find_ours(storage, file)?;
    match archive
        .as_ref()
        .and_then(Archive::locked_archive)
        .map(|it| it.unlock_private_key())
    {
        Some(Err(error)) if error.kind() == Kind::Exhausted => Err(error),
        key => Ok(matches!(key, Some(Ok(_)))),
    }
}

/// A hash of everything that a base and its differentials must have in common.
fn differential_series_hash(
    request: &BackupOptions,
    origin: &BaseRequirements<'_>,
    recipients: Option<&Recipients>,
) -> String {
    let subset = &request.subset;
    let index_key = request.encrypt_to.as_ref().map(|it| &it.index_key);
    let common = serde_json::json!([
        (request.collection.as_str(), origin.cluster, request.format),
        (
            &request.tenants,
            &subset.filter,
            subset.ids_count_and_hash()
        ),
        (
            &subset.properties,
            request.skip_vectors,
            recipients,
            index_key
        ),
    ]);
    tenants_hash([common.to_string().as_str()])[..16].to_owned()
}

/// The archive that a new differential of this `series` builds on, or the reason why there is none.
fn find_latest_base<'a>(
    earlier: &'a Listing,
    series: &str,
    wanted: &Differential,
) -> Result<&'a Archived, String> {
    let now = Timestamp::now();
    // An archive dated in the future is passed over, because it would stay the newest one for as long as the clock was
    // wrong.
    let is_related = |it: &&Archived| {
        it.entry.timestamp <= now
            && it.entry.has_given_name()
            && earlier.outline_of_archive(it).features.series.as_deref() == Some(series)
    };
    let mut related = earlier.archives.iter().filter(is_related);
    let is_base =
        |it: &&Archived| it.entry.is_complete && earlier.outline_of_archive(it).features.is_base();
    let base = related.clone().rfind(is_base);

    if let Some((file, error)) = earlier.unreadable.last().filter(|(file, _)| {
        !is_differential_archive_name(file) && base.is_none_or(|base| *file > base.entry.file)
    }) {
        return Err(match error.kind() {
            Kind::Difference => format!("`{file}` is damaged"),
            _ => format!("`{file}` cannot be read"),
        });
    }

    let base = base.ok_or("there is no complete base that was made with these flags")?;
    let name = &base.entry.file;
    let age = now.duration_since(base.entry.timestamp);
    if age.unsigned_abs() >= wanted.full_every {
        let limit = humantime::format_duration(wanted.full_every);
        return Err(format!(
            "the base `{name}` is older than {limit} (--full-every)"
        ));
    }

    // A failed verification of a differential also rules out its base: the cause may lie in the base, or in a change
    // without a new update time.
    let is_on_it = |it: &Archived| {
        earlier
            .outline_of_archive(it)
            .features
            .base
            .is_some_and(|it| it.name == *name)
    };
    match related.find(|it| it.has_failed_verification() && (*it == base || is_on_it(it))) {
        Some(bad) => Err(format!("`{}` has failed a verification", bad.entry.file)),
        None => Ok(base),
    }
}

/// Opens the `archived` backup and returns it as the base of a differential. The inner error is the reason why it
/// cannot be the base.
fn try_open_as_base(
    storage: &Arc<dyn Storage>,
    archived: &Archived,
    origin: &BaseRequirements<'_>,
) -> Result<Result<Base, String>> {
    let entry = &archived.entry;
    let base = Base {
        name: entry.file.clone(),
        seal: entry.seal.clone(),
        objects: entry.object_count,
        bytes: entry.size,
        files: 0,
    };
    Ok(open_base(storage, &base)?.and_then(|archive| {
        let then = archive.header().options.shards();
        let is_shared = |shard: &String| origin.shards.contains(shard);
        if !then.is_empty() && !origin.shards.is_empty() && !then.iter().any(is_shared) {
            return Err("the collection was created again".to_owned());
        }
        let files = archive
            .locked_archive()
            .map_or(0, |it| it.files().len() as u64);
        Ok(Base { files, ..base })
    }))
}
