//! Reads a folder of version 2.0: first what is in the clear, and with a key the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::{
    DELETED_KEYS_FIRST_LINE, DELETED_KEYS_FOLDER, INDEX_FOLDER, IndexHead, MANIFEST, Manifest,
    SCHEMA_FILE, TableOfContents, file_name,
};
use crate::archive::encryption::{ENCRYPTED_EXTENSION, PrivateKey, keyring};
use crate::archive::features::FeatureOutline;
use crate::archive::header::{Contents, Header};
use crate::archive::index::Index;
use crate::archive::layout::differential::{
    BaseAndDifferentialFiles, MergedDifferential, SortedParts,
};
use crate::archive::layout::encrypted::EncryptedPartFormat;
use crate::archive::layout::folder::FolderLayout;
use crate::archive::layout::folder::manifest::{
    FolderHeader, first_missing_or_resized, read_manifest, split_off_seal, total_part_bytes,
};
use crate::archive::layout::folder::part_format::PartFormat;
use crate::archive::layout::folder::parts::list_file_lengths;
use crate::archive::layout::sealed_units::{ChecksummedUnits, OpenUnitReader};
use crate::archive::layout::{ArchiveContents, ArchiveUnits, Location, UnitReader};
use crate::archive::trailer::{
    Frame, MAX_TRAILER_BYTES, Trailer, broken_seal_error, compute_seal_hash, hex,
};
use crate::error::Result;
use crate::format::damaged;
use crate::model::{Definition, Key, ObjectId, Tenant};
use crate::printed;
use crate::storage::small_file::read_bytes;
use crate::storage::{Local, Storage};

/// The maximum size of a key file in bytes; enough for thousands of recipients.
const MAX_KEY_FILE_BYTES: u64 = 1 << 20;

/// The ending of the file with the checksum of a key file that was added after the seal.
const CHECKSUM_EXTENSION: &str = ".blake3";

/// The envelope of a finished archive of version 2.0: the header and the manifest, which can be read without a key.
pub(crate) struct LockedArchive {
    at: Location,
    header: Header,
    format: Arc<dyn PartFormat>,
    manifest: Manifest,
    pub seal: String,
    pub outline: FeatureOutline,
    bytes: u64,
    /// The added key files that have a checksum.
    added: Vec<String>,
    /// The first file that is missing or has another length.
    flaw: Option<String>,
    /// True if a subfolder has files that the manifest does not list.
    pub has_strays: bool,
}

impl LockedArchive {
    /// Reads the manifest and checks the seal.
    pub(in crate::archive) fn read(
        at: &Location,
        head: FolderHeader,
        format: FolderLayout,
    ) -> Result<Self> {
        let text = String::from_utf8(read_manifest(at)?).map_err(|_| broken_seal_error())?;
        let (body, said) = split_off_seal(&text).ok_or_else(broken_seal_error)?;
        // The seal lists no frames, because the manifest has the checksums of all other files.
        if compute_seal_hash(&[&head.metadata], &[], body.as_bytes()) != said {
            return Err(broken_seal_error());
        }

        let mut manifest: Manifest = parse(format!("{body}}}").as_bytes(), MANIFEST)?;
        manifest.outline = manifest.outline.checked()?;
        let mut header = head.header;
        header.finished = manifest.finished.parse().ok();
        header.resumed = manifest.resumed;
        if header.contents == Contents::Full {
            header.object_count = manifest.outline.object_count;
        }

        let files = &manifest.outline.integrity.frames;
        let mut found: BTreeMap<String, u64> = at.storage.list(&at.key)?.into_iter().collect();
        let key_files = filter_key_file_names(found.keys());
        let added = found
            .keys()
            .filter_map(|name| name.strip_suffix(CHECKSUM_EXTENSION));
        let added = added
            .filter(|name| name.starts_with("key-"))
            .map(str::to_owned)
            .collect();

        for folder in [format.0.folder(), INDEX_FOLDER, DELETED_KEYS_FOLDER] {
            if found.remove(folder).is_some() {
                found.extend(list_file_lengths(at, folder)?);
            }
        }
        let flaw = first_missing_or_resized(files, &mut found);

        Ok(LockedArchive {
            at: at.clone(),
            header,
            format: format.0,
            seal: hex(&said),
            outline: FeatureOutline {
                features: head.features.unwrap_or_default(),
                changes: manifest.changes,
                key_files,
            },
            bytes: total_part_bytes(&manifest.outline) + (head.metadata.len() + text.len()) as u64,
            added,
            flaw,
            has_strays: found.keys().any(|path| path.contains('/')),
            manifest,
        })
    }

    /// Refuses an archive that has lost a file.
    pub(in crate::archive) fn require_all_files_present(self) -> Result<Self> {
        match &self.flaw {
            Some(flaw) => Err(damaged(flaw).with_salvage_hint(format!(
                "use an undamaged copy, or save what is intact with `{}`",
                printed::verify_salvage()
            ))),
            None => Ok(self),
        }
    }

    /// All files that the manifest lists.
    pub fn files(&self) -> &[Frame] {
        &self.manifest.outline.integrity.frames
    }

    pub(in crate::archive) fn verify_file_checksum(&self, file: &Frame) -> Result<()> {
        self.read_checked_bytes(file).map(drop)
    }

    /// Adds a key file and its checksum. `storage` is the destination of the archive.
    pub fn add_key_file(&self, storage: &dyn Storage, name: &str, bytes: &[u8]) -> Result<()> {
        let key = self.at.key_of_file(name);
        let hash = blake3::hash(bytes).to_hex();
        storage.put(&key, bytes)?;
        storage.put(&format!("{key}{CHECKSUM_EXTENSION}"), hash.as_bytes())
    }

    /// Compares an added key file with its checksum. Earlier releases wrote none.
    pub fn verify_added_key_file(&self, name: &str) -> Result<()> {
        let read = |name: &str| {
            read_bytes(
                &*self.at.storage,
                &self.at.key_of_file(name),
                MAX_KEY_FILE_BYTES,
            )
        };
        let Some(expected) = read(&format!("{name}{CHECKSUM_EXTENSION}"))? else {
            return Ok(());
        };
        if read(name)?.is_some_and(|it| blake3::hash(&it).to_hex().as_bytes() == expected) {
            return Ok(());
        }
        Err(
            damaged(format!("`{name}` is damaged or missing")).with_hint(format!(
                "delete it and `{name}{CHECKSUM_EXTENSION}`, repeat the rekey, and verify the archive"
            )),
        )
    }

    pub(in crate::archive) fn verify_all_added_key_files(&self) -> Result<()> {
        self.added
            .iter()
            .try_for_each(|name| self.verify_added_key_file(name))
    }

    /// Reads the stored bytes of a file. Fails if the file is missing or its checksum is wrong.
    fn read_checked_bytes(&self, file: &Frame) -> Result<Vec<u8>> {
        let path = &file.path;
        let key = self.at.key_of_file(path);
        match read_bytes(
            &*self.at.storage,
            &key,
            file.length.min(MAX_TRAILER_BYTES as u64),
        )? {
            Some(bytes) if *blake3::hash(&bytes).as_bytes() == file.blake3.0 => Ok(bytes),
            Some(_) => Err(damaged(format!("`{path}` is damaged"))),
            None => Err(damaged(format!("`{path}` is missing"))),
        }
    }

    /// Reads a file that the manifest lists, checks it, and decrypts it if there is a `key`.
    fn read_and_decrypt_file(&self, path: &str, key: Option<&PrivateKey>) -> Result<Vec<u8>> {
        let file = self.files().iter().find(|file| file.path == path);
        let file = file.ok_or_else(|| damaged(format!("`{path}` is not in the manifest")))?;
        let stored = self.read_checked_bytes(file)?;
        let mut plain = Vec::new();
        let Some(key) = key else { return Ok(stored) };
        let decrypted = key.decrypt(&stored, &mut plain);
        decrypted.map_err(|error| error.within(format_args!("`{path}`")))?;
        Ok(plain)
    }

    /// The private key of the archive; `None` if the archive is not encrypted.
    pub fn unlock_private_key(&self) -> Result<Option<PrivateKey>> {
        let Some(encryption) = &self.outline.features.encryption else {
            return Ok(None);
        };
        // A damaged key file must not look like a wrong key.
        let checked = |error| {
            let mut files = self.files().iter();
            let own = files.find(|file| self.outline.key_files.contains(&file.path));
            let damage = own.and_then(|file| self.verify_file_checksum(file).err());
            damage
                .or_else(|| self.verify_all_added_key_files().err())
                .unwrap_or(error)
        };
        let files = || read_key_files(&self.at);
        keyring::unlock_archive_key(encryption, files)
            .map(Some)
            .map_err(checked)
    }

    /// Opens the archive without decrypting it: its units are its files, which can be checked but not read.
    pub(in crate::archive) fn into_contents(self) -> ArchiveContents {
        let outline = Arc::new(self.manifest.outline.clone());
        let decode: OpenUnitReader = Box::new(|_, _, _| Err(keyring::no_matching_key_error()));
        let units = ChecksummedUnits::new(&self.at, &outline, decode);
        let header = self.header.clone();
        UnitsWithLockedArchive::into_contents(
            Arc::new(self),
            header,
            outline,
            Box::new(units),
            false,
        )
    }

    /// Decrypts the definition and the table of contents.
    pub(in crate::archive) fn unlock(self) -> Result<UnlockedArchive> {
        let key = self.unlock_private_key()?;
        let path = &self.manifest.contents;
        let mut contents: TableOfContents =
            parse(&self.read_and_decrypt_file(path, key.as_ref())?, path)?;
        contents.state = contents.state.checked()?;
        let counted: BTreeSet<_> = self.files().iter().map(|it| &it.path).collect();
        let parts = match self.outline.features.base {
            None => &contents.state.integrity.frames,
            Some(_) => &contents.parts,
        };
        if contents.state.objects_in_frames() != self.manifest.outline.object_count
            || contents.state.object_count != self.manifest.outline.object_count
            || parts.iter().any(|part| !counted.contains(&part.path))
        {
            return Err(broken_seal_error());
        }
        let mut header = self.header.clone();
        header.options = contents.options.clone();
        if key.is_some() {
            let schema = self.read_and_decrypt_file(
                &format!("{SCHEMA_FILE}{ENCRYPTED_EXTENSION}"),
                key.as_ref(),
            )?;
            header.definition = Definition::parse(String::from_utf8_lossy(&schema).into_owned())?;
        }
        Ok(UnlockedArchive {
            envelope: Arc::new(self),
            header,
            contents,
            key,
        })
    }

    /// Loads the index of this base archive: from the local folder `copy` if that has it, otherwise from the archive.
    pub(in crate::archive) fn load_base_index(self: Arc<Self>, copy: &Path) -> Result<BaseIndex> {
        type Load = dyn Fn(&str) -> Result<Vec<u8>> + Send + Sync;
        let path = self.manifest.index.clone();
        let path = path.ok_or_else(|| damaged("it has no index"))?;
        let copy = Local::at(copy);
        let encryption = &self.outline.features.encryption;
        let load: Box<Load> = if copy.exists(file_name(&path))? {
            Box::new(move |path| {
                let bytes = read_bytes(&copy, file_name(path), MAX_TRAILER_BYTES as u64)?;
                bytes.ok_or_else(|| damaged(format!("the local copy of `{path}` is missing")))
            })
        } else {
            let index_key = encryption.as_ref().and_then(|it| it.index_key.as_deref());
            let key = match index_key.and_then(keyring::find_by_public_key) {
                Some(key) => Some(key),
                None => self.unlock_private_key()?,
            };
            Box::new(move |path| self.read_and_decrypt_file(path, key.as_ref()))
        };
        let head: IndexHead = parse(&load(&path)?, &path)?;
        Ok(BaseIndex {
            read_after: head.read_after,
            definition: head.definition,
            omits_stamps: head.omits_stamps,
            entries: Index::new(head.files, load),
        })
    }
}

/// The index of a base archive: the update time and hash of each object, against which a differential finds changes.
pub(crate) struct BaseIndex {
    /// The server's time before the first object was read, in Unix milliseconds.
    pub read_after: i64,
    /// The definition that the hashes belong to; `None` if it changed during the backup.
    pub definition: Option<Definition>,
    /// False if the hashes may include stray time stamps, which no source shows any more.
    pub omits_stamps: bool,
    pub entries: Index,
}

fn filter_key_file_names<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    let is_key = |name: &&String| name.starts_with("key") && name.ends_with(ENCRYPTED_EXTENSION);
    names.filter(is_key).cloned().collect()
}

/// The names and contents of the key files of an archive, which may be unfinished.
pub(in crate::archive) fn read_key_files(at: &Location) -> Result<Vec<(String, Vec<u8>)>> {
    let names = at.storage.list(&at.key)?;
    let read = |name: String| {
        let bytes = read_bytes(&*at.storage, &at.key_of_file(&name), MAX_KEY_FILE_BYTES)?;
        Ok((name, bytes.unwrap_or_default()))
    };
    let files = filter_key_file_names(names.iter().map(|(name, _)| name));
    files.into_iter().map(read).collect()
}

/// An archive whose objects can be read.
pub(in crate::archive) struct UnlockedArchive {
    envelope: Arc<LockedArchive>,
    header: Header,
    contents: TableOfContents,
    key: Option<PrivateKey>,
}

impl UnlockedArchive {
    pub fn header(&self) -> &Header {
        &self.header
    }

    pub fn key(&self) -> Option<&PrivateKey> {
        self.key.as_ref()
    }

    fn units(&self, parts: &Arc<Trailer>) -> Box<dyn ArchiveUnits> {
        let header = self.header.clone();
        let plain = self.envelope.format.clone();
        let format: Arc<dyn PartFormat> = match self.envelope.outline.features.encryption.clone() {
            None => plain,
            Some(encryption) => Arc::new(EncryptedPartFormat {
                plain,
                encryption,
                key: self.key.clone(),
            }),
        };
        let decode: OpenUnitReader =
            Box::new(move |_, stored, buffers| format.reader(&header, stored, buffers));
        Box::new(ChecksummedUnits::new(&self.envelope.at, parts, decode))
    }

    fn open_sorted_parts(&self, parts: &[Frame]) -> SortedParts {
        let mut trailer = self.envelope.manifest.outline.clone();
        trailer.integrity.frames = parts.to_vec();
        SortedParts::new(&self.envelope.at.key, parts, self.units(&Arc::new(trailer)))
    }

    /// The contents of the archive, with all objects that it restores. A differential needs its `base`.
    pub fn into_contents(self, base: Option<UnlockedArchive>) -> ArchiveContents {
        self.into_contents_with(base, |sources| sources)
    }

    /// Like [`Self::into_contents`]; `change` may replace how the files of a differential are read.
    pub fn into_contents_with(
        self,
        base: Option<UnlockedArchive>,
        change: impl FnOnce(BaseAndDifferentialFiles) -> BaseAndDifferentialFiles,
    ) -> ArchiveContents {
        let state = Arc::new(self.contents.state.clone());
        let units = match base {
            None => self.units(&state),
            Some(base) => {
                let envelope = self.envelope.clone();
                let key = self.key.clone();
                let mut deleted = self.contents.deleted.clone();
                deleted.retain(|file| file.count > 0);
                let sources = BaseAndDifferentialFiles {
                    base: base.open_sorted_parts(&base.contents.state.integrity.frames),
                    changed: self.open_sorted_parts(&self.contents.parts),
                    deleted,
                    read_keys: Box::new(move |file| {
                        parse_deleted_keys(
                            &envelope.read_and_decrypt_file(&file.path, key.as_ref())?,
                        )
                    }),
                };
                Box::new(MergedDifferential::new(state.clone(), change(sources)))
            }
        };
        UnitsWithLockedArchive::into_contents(self.envelope, self.header, state, units, true)
    }
}

fn parse_deleted_keys(bytes: &[u8]) -> Result<Vec<Key>> {
    let key = |line: &str| {
        let (id, tenant) = line.split_once('/').unwrap_or((line, ""));
        let tenant = Tenant::named(tenant);
        let id = ObjectId::parse(id).ok()?;
        Some(Key { tenant, id })
    };
    let text = std::str::from_utf8(bytes).ok();
    let lines = text.and_then(|text| text.strip_prefix(DELETED_KEYS_FIRST_LINE));
    let keys = lines.and_then(|lines| lines.lines().map(key).collect());
    keys.ok_or_else(|| damaged("a file of deleted keys is invalid"))
}

/// The units of an archive of version 2.0, together with the [`LockedArchive`] that they belong to.
struct UnitsWithLockedArchive {
    envelope: Arc<LockedArchive>,
    units: Box<dyn ArchiveUnits>,
    is_readable: bool,
}

impl UnitsWithLockedArchive {
    fn into_contents(
        envelope: Arc<LockedArchive>,
        header: Header,
        trailer: Arc<Trailer>,
        units: Box<dyn ArchiveUnits>,
        is_readable: bool,
    ) -> ArchiveContents {
        ArchiveContents {
            header,
            hash: envelope.seal.clone(),
            object_count: trailer.object_count,
            bytes: envelope.bytes,
            doubt: trailer.incompleteness_reason(),
            foreign: None,
            trailer: Some(trailer),
            units: Box::new(UnitsWithLockedArchive {
                envelope,
                units,
                is_readable,
            }),
        }
    }
}

impl ArchiveUnits for UnitsWithLockedArchive {
    fn count(&self) -> u64 {
        self.units.count()
    }

    fn objects(&self, index: u64) -> Option<u64> {
        self.units.objects(index)
    }

    fn check(&self, index: u64) -> Result<()> {
        self.units.check(index)
    }

    fn envelope(&self) -> Option<&Arc<LockedArchive>> {
        Some(&self.envelope)
    }

    fn is_readable(&self) -> bool {
        self.is_readable
    }

    fn read(&self, index: u64) -> Result<Box<dyn UnitReader>> {
        self.units.read(index)
    }
}

fn parse<T: DeserializeOwned>(bytes: &[u8], path: &str) -> Result<T> {
    // The parser's message may quote what was decrypted.
    serde_json::from_slice(bytes).map_err(|_| damaged(format!("`{path}` is invalid")))
}
