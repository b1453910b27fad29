//! Writes a folder of version 2.0. Except for a repeated part where objects can be replaced, no file is ever written with other bytes than before.

use std::sync::Arc;

use super::opening::{self, OpeningFiles};
use super::{
    DELETED_KEYS_FIRST_LINE, DELETED_KEYS_FOLDER, INDEX_FOLDER, IndexHead, LockedArchive, MANIFEST,
    Manifest, TableOfContents, file_name,
};
use crate::archive::encryption::{ENCRYPTED_EXTENSION, Encryption};
use crate::archive::features::{Base, Changes};
use crate::archive::header::{Contents, Header, VERSION_2, format_time};
use crate::archive::index::{IndexWriter, ObjectIndexEntry};
use crate::archive::layout::encrypted::EncryptedPartFormat;
use crate::archive::layout::folder::FolderLayout;
use crate::archive::layout::folder::manifest::{not_an_archive, read_folder_header};
use crate::archive::layout::folder::part_format::PartFormat;
use crate::archive::layout::folder::parts::{
    check_part_lengths, frames_from_receipts, remove_unlisted,
};
use crate::archive::layout::{
    ArchiveContents, Encoder, Layout, Location, SealInputs, Sealed, UnitPlacement, UnitUploader,
    UnitWriter,
};
use crate::archive::trailer::{self, Frame, KeyText, Trailer, hex};
use crate::archive::vector_hashes;
use crate::archive::workspace::{DifferentialListKind, Workspace};
use crate::error::{Error, Kind, Result};
use crate::format::{Codec, Digest, Tallies};
use crate::job::{LaneId, Receipt};
use crate::model::Key;
use crate::storage::small_file::to_bytes;
use crate::storage::{Local, Storage as _, Written};
use crate::sync::Mutex;

/// The number of deleted keys in a full file.
const DELETED_KEYS_PER_FILE: usize = 20_000;

/// Writes one folder archive of version 2.0: a base, a differential or an encrypted archive.
pub(in crate::archive) struct Version2Layout {
    plain: Arc<dyn PartFormat>,
    /// The folder layout of the parts as they are stored, with their encryption if they have one.
    parts: FolderLayout,
    opening: OpeningFiles,
    /// The text of `metadata.json`, and the hash of the header in it.
    metadata: String,
    shown_hash: String,
    /// The local files of the job, which bases and differentials need.
    workspace: Option<Workspace>,
}

impl Version2Layout {
    pub fn new(
        plain: FolderLayout,
        opening: OpeningFiles,
        workspace: Option<Workspace>,
    ) -> Result<Self> {
        let shown = opening::public_header(&opening.header()?, &opening.features)?;
        let parts = match opening.features.encryption.clone() {
            None => FolderLayout(plain.0.clone()),
            Some(encryption) => FolderLayout(Arc::new(EncryptedPartFormat {
                plain: plain.0.clone(),
                encryption,
                key: None,
            })),
        };
        Ok(Version2Layout {
            plain: plain.0,
            parts,
            metadata: opening::metadata_json_text(&shown, &opening.features)?,
            shown_hash: shown.hash(),
            opening,
            workspace,
        })
    }

    fn workspace(&self) -> Result<&Workspace> {
        let missing = || Error::new(Kind::Failed, "the archive was written without an index");
        self.workspace.as_ref().ok_or_else(missing)
    }

    /// The parts of the receipts. An archive without objects gets an empty one, so that other programs find a part.
    fn collect_parts_or_write_empty(
        &self,
        files: &mut FinalFileWriter<'_>,
        header: &Header,
        end: &SealInputs<'_>,
    ) -> Result<Vec<Frame>> {
        let format = &*self.parts.0;
        let mut parts = frames_from_receipts(files.at, end.receipts, format);
        check_part_lengths(files.at, format.folder(), &parts)?;
        files.all.extend(parts.iter().cloned());
        if parts.is_empty() && header.contents == Contents::Full {
            let mut encoder = self.plain.encoder(header, 0)?;
            let stem = format!("{}/part", format.folder());
            parts.push(files.put(&stem, &self.plain.extension(), encoder.finish()?)?);
        }
        Ok(parts)
    }

    /// Writes the index files of a base archive. Returns the path of the head file, which lists the others.
    fn put_index(
        &self,
        files: &mut FinalFileWriter<'_>,
        header: &Header,
        end: &SealInputs<'_>,
    ) -> Result<String> {
        let workspace = self.workspace()?;
        // Without an index key, a writer that has only public keys could not read it again.
        let needs_copy = files.encryption.is_some_and(|it| it.index_key.is_none());
        let copy = needs_copy.then(|| Local::at(workspace.index_copy_path()));
        if let Some(copy) = &copy {
            copy.remove("")?;
            copy.make_folder("")?;
        }
        files
            .at
            .storage
            .make_folder(&files.at.key_of_file(INDEX_FOLDER))?;
        let mut put = |stem: &str, extension: &str, bytes: &[u8]| {
            let path = files
                .put_with_encryption(Encryption::encrypt_index, stem, extension, bytes)?
                .path;
            if let Some(copy) = &copy {
                copy.put(file_name(&path), bytes)?;
            }
            Ok::<_, Error>(path)
        };
        let mut writer =
            IndexWriter::new(|_, bytes| put(&format!("{INDEX_FOLDER}/part"), "", bytes));
        for entry in workspace.stored_index_entries(end.receipts) {
            writer.add(entry?)?;
        }
        let is_unchanged = end.ending.definition_at_end.is_none();
        let head = IndexHead {
            read_after: self.opening.read_after,
            definition: is_unchanged.then(|| header.definition.clone()),
            omits_stamps: true,
            files: writer.finish()?,
        };
        put(&format!("{INDEX_FOLDER}/head"), ".json", &to_bytes(&head)?)
    }

    /// Builds the table of contents of all objects that a differential restores, including the unchanged ones. Its
    /// frames are key ranges that are about as large as the parts of the base.
    fn trailer_including_unchanged_objects(
        &self,
        base: &Base,
        end: &SealInputs<'_>,
    ) -> Result<Trailer> {
        let per_range = (base.objects / base.files.max(1)).max(1);
        let mut tallies = Tallies::default();
        let mut ranges = Vec::<Frame>::new();
        for entry in self.workspace()?.all_index_entries(end.receipts, true)? {
            let ObjectIndexEntry { key, hash, .. } = entry?;
            tallies.add(&key.tenant, 1, Digest(hash), None);
            match ranges.last_mut().filter(|range| range.count < per_range) {
                Some(range) => {
                    range.count += 1;
                    range.last = Some(KeyText(key));
                }
                None => ranges.push(with_key_range(Frame::of_file(String::new(), &[]), &[key])),
            }
        }
        Ok(Trailer::of(tallies, ranges, end.ending, true))
    }

    /// Writes the keys of the base that the differential neither keeps nor stores. There is at least one file.
    fn put_deleted_keys(
        &self,
        files: &mut FinalFileWriter<'_>,
        end: &SealInputs<'_>,
    ) -> Result<Vec<Frame>> {
        let workspace = self.workspace()?;
        files
            .at
            .storage
            .make_folder(&files.at.key_of_file(DELETED_KEYS_FOLDER))?;
        let mut put = |keys: &[Key]| {
            let lines = keys.iter().map(|key| format!("{key}\n"));
            let text = DELETED_KEYS_FIRST_LINE.to_owned() + &lines.collect::<String>();
            let file = files.put(
                &format!("{DELETED_KEYS_FOLDER}/part"),
                ".csv",
                text.as_bytes(),
            )?;
            Ok::<_, Error>(with_key_range(file, keys))
        };
        let mut written = Vec::new();
        let mut keys = Vec::new();
        let mut stored = workspace.stored_index_entries(end.receipts);
        let mut next = stored.next().transpose()?;
        for outdated in workspace
            .load_list(DifferentialListKind::Outdated)?
            .after(None)
        {
            let key = outdated?.key;
            while next.as_ref().is_some_and(|next| next.key < key) {
                next = stored.next().transpose()?;
            }
            if next.as_ref().is_none_or(|next| next.key != key) {
                keys.push(key);
            }
            if keys.len() == DELETED_KEYS_PER_FILE {
                written.push(put(&std::mem::take(&mut keys))?);
            }
        }
        if !keys.is_empty() || written.is_empty() {
            written.push(put(&keys)?);
        }
        Ok(written)
    }

    fn write_contents_and_manifest(
        &self,
        at: &Location,
        header: &Header,
        end: &SealInputs<'_>,
    ) -> Result<()> {
        let features = &self.opening.features;
        let opened = self.opening.files.iter();
        let mut files = FinalFileWriter {
            at,
            encryption: features.encryption.as_ref(),
            all: opened
                .map(|(path, it)| Frame::of_file(path.clone(), it))
                .collect(),
        };
        let parts = self.collect_parts_or_write_empty(&mut files, header, end)?;

        let mut contents = TableOfContents {
            options: header.options.clone(),
            state: Trailer::new(end.receipts, parts, end.ending, end.has_digest),
            parts: Vec::new(),
            deleted: Vec::new(),
        };

        let mut index = None;
        let mut changes = None;
        if let Some(base) = &features.base {
            let own = std::mem::replace(
                &mut contents.state,
                self.trailer_including_unchanged_objects(base, end)?,
            );
            contents.state.integrity.rejected = own.integrity.rejected;
            contents.parts = own.integrity.frames;
            contents.deleted = self.put_deleted_keys(&mut files, end)?;
            changes = Some(Changes {
                stored: own.object_count,
                deleted: contents.deleted.iter().map(|file| file.count).sum(),
                unchanged: contents.state.object_count - own.object_count,
            });
        } else if features.is_base() {
            index = Some(self.put_index(&mut files, header, end)?);
        }

        let path = files.put("contents", ".json", &to_bytes(&contents)?)?.path;
        let folders = [
            Some(self.plain.folder()),
            index.as_ref().map(|_| INDEX_FOLDER),
            changes.map(|_| DELETED_KEYS_FOLDER),
        ];
        for folder in folders.into_iter().flatten() {
            remove_unlisted(at, folder, &files.all)?;
        }
        if let Some(workspace) = &self.workspace {
            workspace.save_trailer_and_changes(&contents.state, changes)?;
        }

        let mut outline = opening::public_trailer(&contents.state, files.all, features);
        // Otherwise `metadata.json` shows the vectors.
        let at_end = end.ending.definition_at_end.as_ref();
        if features.encryption.is_some() || at_end.is_some() {
            let note = vector_hashes::note(at_end.unwrap_or(&header.definition))?;
            outline.notes.push(note);
        }

        // The manifest completes the archive, so it is written last.
        let manifest = to_bytes(&Manifest {
            version: VERSION_2.to_owned(),
            finished: format_time(&end.ending.finished),
            resumed: end.ending.resumed,
            contents: path,
            index,
            changes,
            outline,
        })?;

        let body = &manifest[..manifest.len() - 1];
        let seal = trailer::compute_seal_hash(&[self.metadata.as_bytes()], &[], body);
        let end = format!(",\"seal\":\"{}\"}}\n", hex(&seal));
        at.storage
            .put(&at.key_of_file(MANIFEST), &[body, end.as_bytes()].concat())
    }

    fn add_indexing_if_needed(&self, parts: Box<dyn UnitWriter>) -> Box<dyn UnitWriter> {
        match self.workspace.clone() {
            None => parts,
            Some(workspace) => Box::new(IndexingWriter {
                parts,
                workspace,
                unsynced: Mutex::default(),
            }),
        }
    }
}

impl Layout for Version2Layout {
    fn name(&self) -> &'static str {
        self.parts.name()
    }

    fn codec(&self) -> Codec {
        self.parts.codec()
    }

    fn extension(&self) -> String {
        self.parts.extension()
    }

    fn is_differential(&self) -> bool {
        self.opening.features.base.is_some()
    }

    fn header_hash(&self, _: &Header) -> String {
        self.shown_hash.clone()
    }

    fn begin(&self, at: &Location, header: &Header) -> Result<Box<dyn UnitWriter>> {
        let storage = &at.storage;
        storage.make_folder(&at.key_of_file(self.plain.folder()))?;
        for (path, bytes) in &self.opening.files {
            storage.put(&at.key_of_file(path), bytes)?;
        }
        // Written last, because this file marks the folder as ours.
        storage.put(&at.key_of_file("metadata.json"), self.metadata.as_bytes())?;
        storage.sync_folder("")?;
        self.reopen(at, header, &[])
    }

    fn is_begun(&self, at: &Location) -> Result<bool> {
        self.parts.is_begun(at)
    }

    fn reopen(
        &self,
        at: &Location,
        header: &Header,
        receipts: &[&Receipt],
    ) -> Result<Box<dyn UnitWriter>> {
        Ok(self.add_indexing_if_needed(self.parts.reopen(at, header, receipts)?))
    }

    /// Writes the end of the archive, unless its manifest already exists, and returns the seal.
    fn seal(&self, at: &Location, header: &Header, end: &SealInputs<'_>) -> Result<Sealed> {
        if !at.storage.exists(&at.key_of_file(MANIFEST))? {
            self.write_contents_and_manifest(at, header, end)?;
        }
        let found = self.open(at)?;
        Ok(Sealed {
            seal: found.hash,
            object_count: found.object_count,
            bytes: found.bytes,
        })
    }

    /// Opens only what needs neither a key nor a base. The objects of the result cannot be read.
    fn open(&self, at: &Location) -> Result<ArchiveContents> {
        let head = read_folder_header(at)?.ok_or_else(not_an_archive)?;
        let envelope = LockedArchive::read(at, head, FolderLayout(self.plain.clone()))?;
        Ok(envelope.require_all_files_present()?.into_contents())
    }
}

/// Writes the last files of an archive that is being sealed, encrypted if the archive is, and collects their entries
/// for the manifest.
struct FinalFileWriter<'a> {
    at: &'a Location,
    encryption: Option<&'a Encryption>,
    all: Vec<Frame>,
}

impl FinalFileWriter<'_> {
    fn put(&mut self, stem: &str, extension: &str, plain: &[u8]) -> Result<Frame> {
        self.put_with_encryption(Encryption::encrypt, stem, extension, plain)
    }

    /// Writes a file durably, through `encrypt` if the archive is encrypted. Its checksum is a part of its name, between
    /// the stem and the extension.
    fn put_with_encryption(
        &mut self,
        encrypt: fn(&Encryption, &[u8]) -> Result<Vec<u8>>,
        stem: &str,
        extension: &str,
        plain: &[u8],
    ) -> Result<Frame> {
        let encrypted = self.encryption.map(|it| encrypt(it, plain)).transpose()?;
        let ending = encrypted.as_ref().map_or("", |_| ENCRYPTED_EXTENSION);
        let stored = encrypted.as_deref().unwrap_or(plain);
        let mut file = Frame::of_file(String::new(), stored);
        file.path = format!("{stem}-{}{extension}{ending}", &hex(&file.blake3.0)[..16]);
        self.at.check_space(file.length)?;
        self.at
            .storage
            .put(&self.at.key_of_file(&file.path), stored)?;
        self.all.push(file.clone());
        Ok(file)
    }
}

fn with_key_range(file: Frame, keys: &[Key]) -> Frame {
    Frame {
        count: keys.len() as u64,
        first: keys.first().cloned().map(KeyText),
        last: keys.last().cloned().map(KeyText),
        ..file
    }
}

/// Writes parts to the archive, and their index to the workspace.
struct IndexingWriter {
    parts: Box<dyn UnitWriter>,
    workspace: Workspace,
    unsynced: Mutex<Vec<Box<dyn Written>>>,
}

impl UnitWriter for IndexingWriter {
    fn encoder(&self, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        self.parts.encoder(part_bytes)
    }

    fn place(&self, lane: LaneId, seq: u64, stored: &[u8]) -> Result<UnitPlacement> {
        self.parts.place(lane, seq, stored)
    }

    fn uploader(&self) -> Option<&dyn UnitUploader> {
        self.parts.uploader()
    }

    fn wants_index(&self) -> bool {
        true
    }

    fn index(&self, lane: LaneId, seq: u64, entries: &[ObjectIndexEntry]) -> Result<()> {
        let written = self.workspace.write_batch(lane, seq, entries)?;
        self.unsynced.lock().push(written);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        let files = std::mem::take(&mut *self.unsynced.lock());
        files.iter().try_for_each(|file| file.sync())?;
        if !files.is_empty() {
            self.workspace.sync()?;
        }
        self.parts.sync()
    }
}
