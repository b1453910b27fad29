//! The lasting record of a standby: where it comes from, and the versions of both ends.
//!
//! Before objects are written or deleted, the record durably says so. After a crash at any moment, every version that a
//! sync has left in the standby is therefore known: by its update time, or by the contents that were about to be written.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::Created;
use crate::commands::copy::{CopyOptions, job_settings};
use crate::error::{Error, IoContext, Kind, Result};
use crate::event::Event;
use crate::job::Identity;
use crate::journal::{Claim, StandbyFolder};
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::{Version, Versions};
use crate::live::source::Inactive;
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::session::Session;
use crate::weaviate::{Client, Uptime};

const VERSION: u32 = 1;
const SOURCE: &str = "source-versions";
const STANDBY: &str = "standby-versions";
const INTENTS: &str = "intents";
const LIFETIMES: &str = "lifetimes";
const REPLACED: &str = "replaced";
const FORMER: &str = "former-versions";
const COMPACTED: &str = "compacted";
/// The number of versions that an [`Appender`] buffers before it adds them to its file.
const AT_ONCE: usize = 2_000;

/// The hint that tells the user how to create a new standby when the existing one cannot be used.
pub(super) const START_OVER: &str =
    "for a new standby, delete the collection or name another target";

/// The content of a standby's `record.json`: its source, its settings, its tenants and its last complete sync.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StandbyDescription {
    version: u32,
    pub source_address: String,
    pub standby_address: String,
    /// The options of the first sync that decide the contents of the standby. Every later sync must have the same.
    pub settings: Identity,
    /// The schema that the source had when its versions were recorded.
    pub source_definition: Definition,
    pub source_shards: Vec<String>,
    /// The shard names that identify the standby. The list is empty if they cannot, as with tenants; its recorded
    /// versions always identify it.
    pub standby_shards: Vec<String>,
    /// Properties of the source that the user has removed from the schema.
    pub removed: BTreeSet<String>,
    /// The tenants that a sync has created, or was about to.
    pub tenants: BTreeSet<Tenant>,
    /// The tenants that the last sync has deleted, or was about to.
    pub deleted_tenants: BTreeSet<Tenant>,
    /// When the last complete sync started, in Unix seconds.
    pub synced: Option<i64>,
    /// The latest creation time that a sync has seen in the source.
    #[serde(default)]
    pub last_created: Option<i64>,
    /// True if a sync has found that another program has written to the standby, and no sync has finished since.
    #[serde(default)]
    pub is_promoted: bool,
    /// The paths of the source's settings that the standby should have and may lack; `None` if no sync has looked.
    #[serde(default)]
    pub lacking_settings: Option<BTreeSet<String>>,
    /// The source's schema before its time to live was changed to delete more, while the standby keeps its own.
    #[serde(default)]
    pub accepted_expiry: Option<Definition>,
    /// True if the standby's own time to live may have deleted objects that no scan has missed yet.
    #[serde(default)]
    pub may_lack_expired: bool,
    /// Set from the first change of a sync until that sync has ended without an outage of the standby's server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<UnconfirmedWrites>,
}

/// What is known about the standby's server since a sync began to write to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UnconfirmedWrites {
    /// The server's uptime before the writes; `None` if it is unknown.
    pub uptime: Option<Uptime>,
    /// True if the sync has found that the server may have restarted since.
    pub has_met_outage: bool,
}

impl StandbyDescription {
    /// Builds the description of a request's standby, without any tenants or shard names yet.
    pub fn new(
        request: &CopyOptions,
        [source, standby]: [&Client; 2],
        source_definition: &Definition,
    ) -> Result<Self> {
        Ok(StandbyDescription {
            version: VERSION,
            source_address: source.address().to_owned(),
            standby_address: standby.address().to_owned(),
            settings: fixed_sync_settings(request)?,
            source_definition: source_definition.clone(),
            source_shards: Vec::new(),
            standby_shards: Vec::new(),
            removed: BTreeSet::new(),
            tenants: BTreeSet::new(),
            deleted_tenants: BTreeSet::new(),
            synced: None,
            last_created: None,
            is_promoted: false,
            lacking_settings: None,
            accepted_expiry: None,
            may_lack_expired: false,
            unconfirmed: None,
        })
    }

    /// Describes a new standby that the job has created, with its tenants and shards.
    pub fn for_new_standby(member: &CollectionCopy<'_>, created: &Created) -> Result<Self> {
        let ends = [&*member.source, &*member.target.client];
        Ok(StandbyDescription {
            source_shards: member.seen.incarnation.shards.clone(),
            standby_shards: member.target.guard.current_identity_marks().shards,
            removed: created.removed.clone(),
            tenants: created
                .tenants
                .iter()
                .map(|it| Tenant::named(&it.name))
                .collect(),
            ..StandbyDescription::new(&member.request, ends, &member.source_definition)?
        })
    }

    /// Reads the `record.json` in a standby's folder; `None` if the folder has none.
    pub fn read(folder: &StandbyFolder) -> Result<Option<Self>> {
        let Some(text) = folder.read_record()? else {
            return Ok(None);
        };
        let unreadable = |why: String| {
            let path = folder.file_path("");
            let message = format!("cannot read the record in `{}`: {why}", path.display());
            mismatch_error(message, "delete that folder, and pass --adopt")
        };
        let about: StandbyDescription =
            serde_json::from_slice(&text).map_err(|why| unreadable(why.to_string()))?;
        if about.version != VERSION {
            return Err(unreadable(format!("it has version {}", about.version)));
        }
        Ok(Some(about))
    }

    fn save(&self, folder: &StandbyFolder) -> Result<()> {
        let text = serde_json::to_vec(self).map_err(|cause| {
            Error::new(Kind::Failed, "cannot record the standby").with_cause(cause)
        })?;
        folder.save_record(&text)
    }

    /// Returns when the last complete sync started; `None` if no sync was complete.
    pub fn last_complete_sync(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.synced?).ok()
    }

    /// True if the syncs copy vectors to the standby.
    pub fn syncs_vectors(&self) -> bool {
        self.settings.with_vectors
    }

    /// True if a sync has created this tenant in the standby, so that its recorded versions count. It is always true
    /// without tenants.
    pub fn has_tenant(&self, tenant: &Tenant) -> bool {
        *tenant == Tenant::NONE || self.tenants.contains(tenant)
    }
}

/// Returns the options that every sync of a standby must share. The choice of tenants is not among them, because each
/// sync may select others.
fn fixed_sync_settings(request: &CopyOptions) -> Result<Identity> {
    job_settings::job_identity_of_copy(&[CopyOptions {
        tenants: Vec::new(),
        inactive: Inactive::Refuse,
        ..request.clone()
    }])
}

/// Builds an error of the kind `Mismatch` that also tells the user that nothing was changed.
fn mismatch_error(message: String, hint: &str) -> Error {
    Error::new(Kind::Mismatch, message)
        .with_kept("nothing was changed")
        .with_hint(hint)
}

/// The records of the standbys with this name, at any server.
fn read_standby_records(
    session: &Session,
    name: &CollectionName,
) -> Result<Vec<(StandbyFolder, StandbyDescription)>> {
    let mut all = Vec::new();
    for folder in session.state.standby_folders_of_collection(name)? {
        all.extend(StandbyDescription::read(&folder)?.map(|about| (folder, about)));
    }
    Ok(all)
}

/// Fails if an existing target is not the recorded standby of this request and is not being adopted.
pub(in crate::commands::copy) fn require_recorded_standby(
    session: &Session,
    request: &CopyOptions,
    ends: [&Client; 2],
) -> Result<()> {
    find_standby_record(session, request, ends).map(drop)
}

/// Returns the description of the named collection on the server `standby`, if it is recorded as a standby of the
/// server `source`.
fn find_standby_between_servers(
    session: &Session,
    name: &CollectionName,
    [source, standby]: [&Client; 2],
) -> Result<Option<StandbyDescription>> {
    let mut all = read_standby_records(session, name)?
        .into_iter()
        .map(|(_, about)| about);
    Ok(all.find(|it| {
        it.source_address == source.address() && it.standby_address == standby.address()
    }))
}

/// True if the named collection is recorded as a standby on the second server of `ends`, with its source on the first.
pub(super) fn is_recorded_standby(
    session: &Session,
    name: &CollectionName,
    ends: [&Client; 2],
) -> Result<bool> {
    Ok(find_standby_between_servers(session, name, ends)?.is_some())
}

/// Warns before a first sync whose source is itself a standby of the target's server, as after a failover. Writes there
/// since the last complete sync are not in the new copy.
pub(in crate::commands::copy) fn warn_if_source_was_standby(
    session: &Session,
    request: &CopyOptions,
    [source, target]: [&Client; 2],
) -> Result<()> {
    let name = &request.collection;
    let leads_back = |it: &StandbyDescription| {
        source.address() != target.address() || it.settings.source == request.name.as_str()
    };
    if let Some(about) =
        find_standby_between_servers(session, name, [target, source])?.filter(leads_back)
    {
        let time = about.last_complete_sync();
        let time = time.map(|time| format!(" ({time})")).unwrap_or_default();
        let old = &about.settings.source;
        let address = target.address();
        session.warn(&format!(
            "`{name}` was the standby of `{old}` at {address}; what was written there after the \
             last complete sync{time} is not in this copy"
        ));
    }
    Ok(())
}

/// Finds the record of an existing target, or returns `None` if it has none and `--adopt` was given. Fails if it has
/// none otherwise, or if the record has other settings or another source.
fn find_standby_record(
    session: &Session,
    request: &CopyOptions,
    [source, standby]: [&Client; 2],
) -> Result<Option<(StandbyFolder, StandbyDescription)>> {
    let name = &request.name;
    let address = standby.address();
    let mut all = read_standby_records(session, name)?;
    // After a failover, the source has a record with the same name.
    all.retain(|(_, it)| it.standby_address != source.address() || *name != request.collection);

    let position = all
        .iter()
        .position(|(_, about)| about.standby_address == address);
    let Some(position) = position.or((session.is_moved && all.len() == 1).then_some(0)) else {
        if request.adopts {
            return Ok(None);
        }
        let state = session.state.path().display();
        let message =
            format!("`{name}` exists at {address}, and `{state}` has no record of it as a standby");
        let hint = match &all[..] {
            [(_, other)] => format!(
                "pass --moved if it is the standby that was at {}",
                other.standby_address
            ),
            _ => "pass the --state-dir of the earlier syncs".to_owned(),
        };
        return Err(mismatch_error(
            message,
            &format!("{hint}, or --adopt to compare it with the source and keep it; {START_OVER}"),
        ));
    };

    let (folder, about) = all.swap_remove(position);
    let differences = about.settings.differences(&fixed_sync_settings(request)?);
    if !differences.is_empty() {
        session.reporter.event(&Event::Differences(&differences));
        let names: Vec<String> = differences
            .iter()
            .map(|(name, ..)| format!("`{name}`"))
            .collect();
        let message = format!(
            "standby `{name}` was created with different settings: {}",
            names.join(", ")
        );
        return Err(mismatch_error(
            message,
            &format!("use the settings of the first sync; {START_OVER}"),
        ));
    }

    if about.source_address != source.address() && !session.is_moved {
        let then = &about.source_address;
        let now = source.address();
        let message = format!("standby `{name}` follows {then}, and this command reads from {now}");
        return Err(mismatch_error(
            message,
            "pass --moved if the source has a new address",
        ));
    }
    Ok(Some((folder, about)))
}

/// The open record of a standby, with the versions of its objects. No other process can open it meanwhile.
pub(super) struct StandbyRecord {
    pub about: StandbyDescription,
    /// The update times in the source of the objects that the standby has.
    pub source: Versions,
    /// The update times that the standby's objects have in the standby itself.
    pub standby: Versions,
    /// What a sync is about to do to each object. For a write, it holds the hash of the new contents in the place of a
    /// time; for a deletion, [`Version::Uncertain`].
    intents: Versions,
    /// When each object's time to live has started in the source, if it counts from the creation or update time.
    pub lifetimes: Versions,
    /// The hash of the contents that a sync has last overwritten in each object. It is kept only if no shard names
    /// identify the source, to recognise a source that was restored.
    pub replaced: Versions,
    /// The versions that the objects had in the standby before the last sync wrote or deleted them. A new object is
    /// [`Version::Uncertain`].
    pub former: Versions,
    /// True while `--adopt` builds this record and has not saved it yet. It then accepts whatever versions the
    /// collection has.
    pub is_adopted: bool,
    folder: StandbyFolder,
    _claim: Option<Claim>,
}

impl Drop for StandbyRecord {
    fn drop(&mut self) {
        if self.is_adopted {
            // A failure is ignored, because a folder without its `record.json` does not count.
            let _ = self.remove();
        }
    }
}

/// What the record expects of one object in the standby: its last confirmed version, and the change that a sync was
/// about to make.
pub(super) struct ExpectedVersion {
    pub version: Option<Version>,
    pub intent: Option<Version>,
}

impl StandbyRecord {
    /// Creates an empty record for a new standby, and deletes that of an earlier standby with the same name and
    /// address. The new record counts once it is saved.
    pub fn create(member: &CollectionCopy<'_>, about: StandbyDescription) -> Result<Self> {
        let session = member.session;
        let request = &member.request;
        for (folder, earlier) in read_standby_records(session, &request.name)? {
            if earlier.standby_address == about.standby_address {
                let _claim = folder.lock_record(&session.state)?;
                folder.remove()?;
            }
        }
        let folder = session
            .state
            .folder_for_new_standby(&request.name, member.target.folder.id());
        let claim = folder.lock_record(&session.state)?;
        folder.create_empty()?;
        StandbyRecord::open_version_files(folder, Some(claim), about)
    }

    /// Locks and opens the record of the request's standby; `None` if the target is to be adopted. It fails where
    /// [`find_standby_record`] does.
    pub fn open(
        session: &Session,
        request: &CopyOptions,
        ends: [&Client; 2],
    ) -> Result<Option<Self>> {
        let found = find_standby_record(session, request, ends)?;
        let claim = found
            .map(|(folder, _)| folder.lock_record(&session.state))
            .transpose()?;
        // Read the record again, because another process may have changed it before the claim.
        let found = find_standby_record(session, request, ends)?;
        found
            .map(|(folder, about)| StandbyRecord::open_version_files(folder, claim, about))
            .transpose()
    }

    /// Creates an empty record for an existing collection that `--adopt` turns into a standby. Dropping the record
    /// deletes it, unless it was saved.
    pub fn create_for_adopted_collection(
        session: &Session,
        name: &CollectionName,
        about: StandbyDescription,
    ) -> Result<Self> {
        let folder = session.state.folder_for_adopted_standby(name);
        let claim = (!session.is_dry_run)
            .then(|| folder.lock_record(&session.state))
            .transpose()?;
        folder.create_empty()?;
        let mut record = StandbyRecord::open_version_files(folder, claim, about)?;
        record.is_adopted = true;
        Ok(record)
    }

    /// Opens the record of earlier syncs in the opposite direction, from the target of this request to its source;
    /// `None` if there were none.
    pub fn open_for_reverse_sync(
        session: &Session,
        request: &CopyOptions,
        [source, target]: [&Client; 2],
    ) -> Result<Option<Self>> {
        match find_standby_between_servers(session, &request.collection, [target, source])? {
            Some(about) if about.settings.source == request.name.as_str() => {
                StandbyRecord::open_by_name_and_address(
                    session,
                    &request.collection,
                    source.address(),
                )
            }
            _ => Ok(None),
        }
    }

    /// Opens the record of the standby with this name and address, whatever its source.
    pub fn open_by_name_and_address(
        session: &Session,
        name: &CollectionName,
        address: &str,
    ) -> Result<Option<Self>> {
        let mut all = read_standby_records(session, name)?.into_iter();
        let Some((folder, _)) = all.find(|(_, about)| about.standby_address == address) else {
            return Ok(None);
        };
        let claim = folder.lock_record(&session.state)?;
        let about = StandbyDescription::read(&folder)?;
        about
            .map(|about| StandbyRecord::open_version_files(folder, Some(claim), about))
            .transpose()
    }

    fn open_version_files(
        folder: StandbyFolder,
        claim: Option<Claim>,
        about: StandbyDescription,
    ) -> Result<Self> {
        Ok(StandbyRecord {
            about,
            source: Versions::open(&folder.file_path(SOURCE))?,
            standby: Versions::open(&folder.file_path(STANDBY))?,
            intents: Versions::open(&folder.file_path(INTENTS))?,
            lifetimes: Versions::open(&folder.file_path(LIFETIMES))?,
            replaced: Versions::open(&folder.file_path(REPLACED))?,
            former: Versions::open(&folder.file_path(FORMER))?,
            is_adopted: false,
            folder,
            _claim: claim,
        })
    }

    /// Writes the standby's versions, intents and description durably to disk. From then on, the record of an adopted
    /// collection is kept.
    pub fn save(&mut self) -> Result<()> {
        self.make_durable()?;
        self.is_adopted = false;
        self.about.save(&self.folder)
    }

    /// Notes in the saved `record.json`, if there is one, that another program has written to the standby. It saves
    /// nothing else.
    pub fn record_foreign_write(&self) -> Result<()> {
        let Some(mut about) = StandbyDescription::read(&self.folder)? else {
            return Ok(());
        };
        about.is_promoted = true;
        about.save(&self.folder)
    }

    /// Deletes the standby's record, with all its files, from the state directory.
    pub fn remove(&self) -> Result<()> {
        self.folder.remove()
    }

    fn make_durable(&self) -> Result<()> {
        let all = [&self.source, &self.standby, &self.intents, &self.former];
        all.into_iter().try_for_each(Versions::make_durable)
    }

    /// Rewrites the files of versions with only the latest entry of each object in a known tenant, so that their size
    /// and the memory for them stay bounded.
    pub async fn compact(&mut self) -> Result<()> {
        for (name, versions) in [
            (SOURCE, &mut self.source),
            (STANDBY, &mut self.standby),
            (INTENTS, &mut self.intents),
            (LIFETIMES, &mut self.lifetimes),
            (REPLACED, &mut self.replaced),
        ] {
            let compacted = Versions::open(&self.folder.file_path(COMPACTED))?;
            compacted.clear()?;
            let mut old = versions.reader_for_range(None, None);
            let mut new = Appender::for_file(&compacted);
            while let Some((key, version)) = old.next().await? {
                if self.about.has_tenant(&key.tenant) {
                    new.push(key, version)?;
                }
            }
            new.flush()?;
            compacted.make_durable()?;
            self.folder.rename_file(COMPACTED, name)?;
            *versions = Versions::open(&self.folder.file_path(name))?;
        }
        Ok(())
    }

    /// Returns the recorded version in the standby and the recorded intent for each of these keys, which must be
    /// sorted.
    pub fn recorded_versions_and_intents(&self, keys: &[Key]) -> Result<Vec<ExpectedVersion>> {
        let mut versions = self.standby.reader_for_keys(keys);
        let mut intents = self.intents.reader_for_keys(keys);
        let expected = |key: &Key| {
            Ok(ExpectedVersion {
                version: versions.version_of_key(key)?,
                intent: intents.version_of_key(key)?,
            })
        };
        keys.iter().map(expected).collect()
    }

    /// Durably records the writes or deletions that are about to happen to these objects, and marks their source
    /// versions as uncertain.
    pub fn record_intents(&self, intents: Vec<(Key, Version)>) -> Result<()> {
        let unknown = intents
            .iter()
            .map(|(key, _)| (key.clone(), Version::Uncertain));
        self.source.add(unknown)?;
        self.record_former_versions(&intents.iter().map(|(key, _)| key.clone()).collect())?;
        self.intents.add(intents)?;
        self.make_durable()
    }

    /// Records the versions that these objects have in the standby now, unless this sync has changed them already.
    fn record_former_versions(&self, keys: &BTreeSet<Key>) -> Result<()> {
        let keys = Vec::from_iter(keys - &self.former.keys_with_version(keys)?);
        let mut versions = self.standby.reader_for_keys(&keys);
        let mut former = Vec::new();
        for key in keys.iter().cloned() {
            let version = versions.version_of_key(&key)?;
            former.push((key, version.unwrap_or(Version::Uncertain)));
        }
        self.former.add(former)
    }

    /// Records the versions that these objects now have in the standby, and forgets their intents.
    pub fn record_versions_and_clear_intents(&self, versions: Vec<(Key, Version)>) -> Result<()> {
        let keys: Vec<Key> = versions.iter().map(|(key, _)| key.clone()).collect();
        for file in [&self.lifetimes, &self.replaced] {
            let deleted = versions
                .iter()
                .filter(|(_, version)| *version == Version::Deleted);
            file.add(deleted.cloned())?;
        }
        self.standby.add(versions)?;
        self.standby.make_durable()?;
        self.intents.set_version_of_keys(&keys, Version::Deleted)
    }

    /// Returns a temporary file with the `keys` and their recorded versions in the standby. An object that the standby
    /// lacks is [`Version::Uncertain`]. Unlike a listing, the record does not depend on the replica that answers.
    pub async fn standby_versions_of(&self, keys: &Versions) -> Result<Versions> {
        let versions = self.create_temporary_key_file()?;
        let mut appender = Appender::for_file(&versions);
        let mut recorded = self.standby.reader_for_range(None, None);
        let mut keys = keys.reader_for_range(None, None);
        while let Some((key, _)) = keys.next().await? {
            let version = recorded.version_of_key(&key)?;
            appender.push(key, version.unwrap_or(Version::Uncertain))?;
        }
        appender.flush()?;
        Ok(versions)
    }

    /// Creates an empty temporary file for a set of keys. It has no name, so it is gone when the process ends.
    pub fn create_temporary_key_file(&self) -> Result<Versions> {
        let path = self.folder.file_path("scratch");
        let keys = Versions::open(&path)?;
        std::fs::remove_file(&path).doing(|| format!("cannot delete `{}`", path.display()))?;
        keys.clear()?;
        Ok(keys)
    }
}

/// A buffer that takes versions one by one, and adds them to a file in groups of [`AT_ONCE`].
pub(super) struct Appender<'a> {
    versions: &'a Versions,
    waiting: Vec<(Key, Version)>,
}

impl<'a> Appender<'a> {
    pub fn for_file(versions: &'a Versions) -> Self {
        let waiting = Vec::new();
        Appender { versions, waiting }
    }

    pub fn push(&mut self, key: Key, version: Version) -> Result<()> {
        self.waiting.push((key, version));
        if self.waiting.len() == AT_ONCE {
            self.versions.add(self.waiting.drain(..))?;
        }
        Ok(())
    }

    /// Adds the buffered versions to the file.
    pub fn flush(self) -> Result<()> {
        self.versions.add(self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> Identity {
        Identity::of(crate::job::JobKind::Copy, "A", "B")
    }

    fn record() -> String {
        let record = serde_json::json!({
            "version": VERSION, "source_address": "a", "standby_address": "b", "settings": identity(),
            "source_definition": Definition::parse(r#"{"class":"A"}"#.to_owned()).unwrap(),
            "source_shards": ["s"], "standby_shards": [], "removed": ["p"], "tenants": ["t"], "deleted_tenants": [], "synced": 1,
        });
        record.to_string()
    }

    fn read_record(input: &[u8]) -> bool {
        let about = serde_json::from_slice::<StandbyDescription>(input);
        about.is_ok_and(|about| about.settings.differences(&identity()).is_empty())
    }

    crate::fuzz::fuzz!(records_of_standbys, [record()], read_record);
}
