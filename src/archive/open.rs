//! Opens archives: recognises the layout and checks the archive before any object is read.
//!
//! Opening reads the header, the seal and the table of contents. Each frame or part is checked when it is read.
//! Documents of other programs have neither mark nor seal, and are read once from start to end.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::assurance::ReplicaReadGuarantee;
use super::encryption::keyring;
use super::features::FeatureOutline;
use super::formats;
use super::header::Header;
use super::layout::folder::version_2::{BaseIndex, LockedArchive};
use super::layout::foreign::{
    ColumnPlan, Foreign, ForeignFileOptions, Reading, collections_in_combined_document,
};
use super::layout::{ArchiveContents, ArchiveUnits, Layout, Location};
use super::tenants;
use super::trailer::{Frame, TenantState, Trailer};
use super::view::{MovedTenant, RestoreView};
use crate::error::{Error, Kind, Result};
use crate::format::{ObjectConversion, damaged};
use crate::model::{CollectionName, Definition};
use crate::pipe::TenantMove;
use crate::printed::{self, PrintedCommand, Verb};
use crate::retry::Policy;
use crate::storage::{self, Storage};
use crate::sync::Mutex;

/// A finished archive. Cheap to clone.
#[derive(Clone)]
pub struct Archive(pub(crate) Arc<SharedArchiveState>, pub(super) RestoreView);

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Archive").field(&self.path()).finish()
    }
}

pub(crate) struct SharedArchiveState {
    at: Location,
    pub(crate) units: Box<dyn ArchiveUnits>,
    header: Header,
    trailer: Option<Arc<Trailer>>,
    /// The names of the tenants that the backup selected; `None` if it selected all.
    selected_tenants: Option<BTreeSet<String>>,
    hash: String,
    object_count: u64,
    bytes: u64,
    doubt: Option<String>,
    foreign: Option<Foreign>,
    /// The units that a source has read to their end, and found as the table of contents describes them.
    pub(super) read_whole: Mutex<BTreeSet<u64>>,
    /// True once a unit was found damaged.
    is_damaged: AtomicBool,
}

impl SharedArchiveState {
    /// The entry of a unit in the table of contents; `None` for a foreign document.
    pub(crate) fn frame(&self, index: u64) -> Option<&Frame> {
        let trailer = self.trailer.as_ref()?;
        trailer.integrity.frames.get(index as usize)
    }

    /// Checks the stored bytes of a unit; an error names the damaged frame.
    pub(super) fn verify_unit_checksum(&self, index: u64) -> Result<()> {
        let checked = self.units.check(index);
        checked.map_err(|error| self.record_and_explain_damage(error, index))
    }

    /// If an error means that a unit is damaged, remembers that, and adds the unit and a hint to the error.
    pub(crate) fn record_and_explain_damage(&self, error: Error, index: u64) -> Error {
        if error.kind() != Kind::Difference {
            return error;
        }
        let Some(frame) = self.frame(index) else {
            return error;
        };
        self.is_damaged.store(true, Ordering::Relaxed);
        let sort = if frame.path.is_empty() {
            "frame"
        } else {
            "file"
        };
        let path = self.at.path();
        error
            .within(format_args!(
                "{sort} {index} of `{}` is damaged",
                path.display()
            ))
            .with_salvage_hint(format!(
                "replace it with an undamaged copy and run `{}`, or save what is intact with `{}`",
                PrintedCommand::of(Verb::Verify, printed::absolute(&path)),
                printed::verify_salvage()
            ))
    }
}

impl Archive {
    /// Whether the backup is known to have read up-to-date replicas, according to the archive's notes. `None` for a
    /// collection with one replica, and in older archives.
    pub(crate) fn replica_read_guarantee(&self) -> Option<ReplicaReadGuarantee> {
        ReplicaReadGuarantee::find_in_notes(&self.trailer()?.notes)
    }

    /// The reason for exit code 3 in a restore or a verification, if the backup could not measure its replicas. Unlike a
    /// [doubt](Archive::doubt), it does not keep the archive from being chosen or from counting for retention.
    pub(crate) fn unmeasured_replicas_reason(&self) -> Option<&'static str> {
        let is_unmeasured = self.replica_read_guarantee() == Some(ReplicaReadGuarantee::Unmeasured);
        is_unmeasured.then_some(
            "the archive may lack objects, because its backup could not check that the replica \
             which it read was complete",
        )
    }

    /// Opens and checks the archive at `path`, file or folder, which may be the address of an object store.
    pub fn open(path: &Path) -> Result<Self> {
        Archive::open_by(path, &storage::hurried())
    }

    /// Like [`Archive::open`]; temporary failures are retried as `policy` says.
    pub fn open_by(path: &Path, policy: &Policy) -> Result<Self> {
        Archive::open_as_told(path, policy, &Reading::default())
    }

    /// Like [`Archive::open_by`]; a file of another program is read as the user says.
    pub fn open_as_told(path: &Path, policy: &Policy, reading: &Reading) -> Result<Self> {
        Archive::open_with(path, policy, &reading.into())
    }

    /// Like [`Archive::open_as_told`], with all of the user's options for a file of another program.
    pub(crate) fn open_with(
        path: &Path,
        policy: &Policy,
        file_options: &ForeignFileOptions,
    ) -> Result<Self> {
        let (storage, name) = split_path(path, policy)?;
        let found = Archive::detect_layout_and_open(storage, name, file_options);
        let archive = found.map_err(|error| with_hint_for_path(error, path, policy))?;
        // The reader of another program's file adds the tenant itself.
        if let Some(name) = &file_options.reading.tenant_for_all
            && archive.is_ours()
            && !archive.definition().has_tenants()?
        {
            let moved = TenantMove::of(archive.definition(), &[], Some(name))?;
            return Ok(archive.narrowed_to_moved_tenant(moved));
        }
        Ok(archive)
    }

    /// The archive as if it held only one of its tenants, under another name or as a collection without tenants.
    pub(crate) fn narrowed_to_moved_tenant(mut self, moved: TenantMove) -> Self {
        self.1.tenant = Some(Arc::new(MovedTenant::new(moved, self.0.trailer.as_deref())));
        self
    }

    /// Marks a file of another program as one of which only the definition, the tenants and the aliases are wanted.
    pub(crate) fn without_objects(mut self) -> Self {
        self.1.skips_objects = !self.is_ours();
        self
    }

    /// The tenant that [`Archive::narrowed_to_moved_tenant`] has moved.
    pub(crate) fn tenant_move(&self) -> Option<&TenantMove> {
        self.1.tenant.as_ref().map(|it| &it.moved)
    }

    /// Returns the archive with a `conversion` that its sources apply to the selected objects.
    pub(crate) fn with_conversion(mut self, conversion: Option<Arc<ObjectConversion>>) -> Self {
        self.1.conversion = conversion;
        self
    }

    /// The conversion that the archive's sources apply to the selected objects.
    pub(crate) fn conversion(&self) -> Option<&ObjectConversion> {
        self.1.conversion.as_deref()
    }

    /// What becomes of each column of a file of another program.
    pub(crate) fn columns(&self) -> Option<&ColumnPlan> {
        self.0.units.columns()
    }

    /// True for a file of another program whose collection has its name only from its one list, such as `points`, which
    /// begins in lower case. A schema that the user gives has the better name.
    pub(crate) fn is_named_after_plain_list(&self) -> bool {
        self.0.units.is_named_after_plain_list()
    }

    /// Reinterprets a file of another program with other definitions and names than it was opened with. It is not read
    /// again.
    pub(crate) fn reinterpret_with_options(
        &self,
        file_options: &ForeignFileOptions,
    ) -> Result<Self> {
        match self.0.units.reinterpret(file_options) {
            Some(found) => Archive::of(&self.0.at, found),
            None => Ok(self.clone()),
        }
    }

    /// The archives at `path`: each collection of a server's export, or `path` itself.
    pub fn all_at(path: &Path, policy: &Policy) -> Result<Vec<PathBuf>> {
        let (storage, name) = split_path(path, policy)?;
        let collections = formats::exported_collections(&*storage, name)?;
        Ok(match collections {
            Some(collections) => collections.iter().map(|name| path.join(name)).collect(),
            None => vec![path.to_owned()],
        })
    }

    /// True if anything that could be opened as an archive is at `path`.
    pub(crate) fn exists_at(path: &Path, policy: &Policy) -> Result<bool> {
        let (storage, name) = split_path(path, policy)?;
        exists(&Location::new(&storage, name))
    }

    /// True if a read has found a damaged unit since the archive was opened. A read that has failed is no damage.
    pub(crate) fn is_found_damaged(&self) -> bool {
        self.0.is_damaged.load(Ordering::Relaxed)
    }

    /// The names of the archives in which a read has found damage: this archive, and the older archives that supply
    /// tenants to it.
    pub(crate) fn damaged_archive_names(&self) -> Vec<String> {
        let mut names = self.0.units.damaged_older_archive_names();
        names.extend(self.is_found_damaged().then(|| self.0.at.key.clone()));
        names
    }

    /// Lists the collections of a file that cannot be opened because it has several. Empty for any other file.
    pub(crate) fn collections_in_combined_file(
        path: &Path,
        policy: &Policy,
        file_options: &ForeignFileOptions,
    ) -> Result<BTreeSet<CollectionName>> {
        let (storage, name) = split_path(path, policy)?;
        collections_in_combined_document(&Location::new(&storage, name), file_options)
    }

    /// Opens and checks the archive `key` of a storage.
    pub fn open_in(storage: Arc<dyn Storage>, key: &str) -> Result<Self> {
        Archive::detect_layout_and_open(storage, key, &ForeignFileOptions::default())
    }

    /// Opens the archive `key` if this program wrote and finished it; `None` for any other file or folder, which is not
    /// read further. Of an archive of version 2.0, only what needs neither a key nor a base is opened: no objects.
    pub fn find_ours(storage: &Arc<dyn Storage>, key: &str) -> Result<Option<Self>> {
        let at = Location::new(storage, key);
        let found = formats::open_if_native_archive(&at).transpose();
        found.map(|found| Archive::of(&at, found)).transpose()
    }

    /// The cluster that the header of a damaged archive names; `None` if the header cannot be read either.
    pub(crate) fn cluster_in_damaged_header(
        storage: &Arc<dyn Storage>,
        key: &str,
    ) -> Option<String> {
        let header = Archive::header_of_unfinished(storage, key).ok()??;
        Some(header.options.cluster)
    }

    /// The header of an unfinished or damaged archive; `None` if it has none of ours.
    pub(crate) fn header_of_unfinished(
        storage: &Arc<dyn Storage>,
        key: &str,
    ) -> Result<Option<Header>> {
        Ok(formats::find_unfinished(&Location::new(storage, key))?.map(|(header, _)| header))
    }

    pub(super) fn detect_layout_and_open(
        storage: Arc<dyn Storage>,
        key: &str,
        file_options: &ForeignFileOptions,
    ) -> Result<Self> {
        let at = Location::new(&storage, key);
        if !exists(&at)? {
            return Err(Error::new(
                Kind::NotFound,
                format!("there is no archive `{}`", at.path().display()),
            ));
        }
        // As a folder of another program's tables it would pass for complete, whatever it lacks.
        if is_folder_of_parts(key) && storage.is_folder(key)? && is_archive(&*storage) {
            let message = format!("`{}` has only the parts of an archive", at.path().display());
            let hint = format!("name its folder, `{}`", storage.path("").display());
            return Err(Error::new(Kind::Incompatible, message).with_hint(hint));
        }
        // As a bare schema, this file would pass for an archive without objects.
        if key == "schema.json" && is_archive(&*storage) {
            let message = format!(
                "`{}` has only the schema of an archive",
                at.path().display()
            );
            return Err(Error::new(Kind::Incompatible, message));
        }
        Archive::of(&at, formats::open(&at, file_options))
    }

    /// Opens an archive for [`Archive::verify`]. An encrypted archive also opens if no key was passed; then only its
    /// stored bytes can be verified.
    pub(crate) fn open_for_verification(path: &Path, policy: &Policy) -> Result<Self> {
        let (storage, name) = split_path(path, policy)?;
        Archive::open_for_verification_in(&storage, name)
            .map_err(|error| with_hint_for_path(error, path, policy))
    }

    /// Like [`Archive::open_for_verification`], for the archive `key` of a storage.
    pub(crate) fn open_for_verification_in(storage: &Arc<dyn Storage>, key: &str) -> Result<Self> {
        match Archive::open_in(storage.clone(), key) {
            Err(error) if error.kind() == Kind::Unauthorised && !keyring::has_user_secrets() => {
                let found = Archive::find_ours(storage, key)?;
                found.filter(Archive::is_encrypted).ok_or(error)
            }
            opened => opened,
        }
    }

    /// What the archive shows without a key; `None` before version 2.0.
    pub(crate) fn locked_archive(&self) -> Option<&Arc<LockedArchive>> {
        self.0.units.envelope()
    }

    pub(crate) fn feature_summary(&self) -> FeatureOutline {
        let outline = self.locked_archive().map(|it| it.outline.clone());
        outline.unwrap_or_default()
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        let envelope = self.locked_archive();
        envelope.is_some_and(|it| it.outline.features.encryption.is_some())
    }

    /// True if the objects can be read; false if only the archive's envelope was opened.
    pub(crate) fn is_readable(&self) -> bool {
        self.0.units.is_readable()
    }

    /// The index of a base: from the folder `copy` if that has it, otherwise from the archive. Without a key for it, the
    /// error is of kind `Unauthorised`.
    pub(crate) fn load_base_index(&self, copy: &Path) -> Result<BaseIndex> {
        let missing = || damaged("it has no index");
        self.locked_archive()
            .ok_or_else(missing)?
            .clone()
            .load_base_index(copy)
    }

    /// The base of a differential, as [`Archive::find_ours`] opens it.
    pub(crate) fn open_base_archive(&self) -> Result<Option<Self>> {
        let Some(base) = self.feature_summary().features.base else {
            return Ok(None);
        };
        let envelope = formats::envelope_of_base(&self.0.at, &base);
        let envelope =
            envelope.map_err(|it| it.within(format_args!("`{}`", self.path().display())))?;
        let at = Location::new(&self.0.at.storage, base.name);
        Archive::of(
            &at,
            envelope
                .require_all_files_present()
                .map(LockedArchive::into_contents),
        )
        .map(Some)
    }

    /// Opens and checks an archive whose layout is known.
    pub(crate) fn open_with_layout(layout: &dyn Layout, at: &Location) -> Result<Self> {
        Archive::of(at, layout.open(at))
    }

    pub(super) fn of(at: &Location, found: Result<ArchiveContents>) -> Result<Self> {
        let opened = found.and_then(|mut found| {
            let options = &found.header.options;
            let selected_tenants = match &mut found.trailer {
                Some(trailer) => tenants::narrow_to_selected_tenants(options, trailer)?,
                None => tenants::selected_tenants_of_foreign_file(options),
            };
            Ok(SharedArchiveState {
                at: at.clone(),
                units: found.units,
                header: found.header,
                trailer: found.trailer,
                selected_tenants,
                hash: found.hash,
                object_count: found.object_count,
                bytes: found.bytes,
                doubt: found.doubt,
                foreign: found.foreign,
                read_whole: Mutex::default(),
                is_damaged: AtomicBool::new(false),
            })
        });
        opened
            .map(|opened| Archive(Arc::new(opened), RestoreView::default()))
            .map_err(|error| error.map_texts(truncate_long_message))
            .map_err(|error| error.within(format_args!("`{}`", at.path().display())))
    }

    /// The archive's header: its collection and definition, and the options and times of the backup.
    pub fn header(&self) -> &Header {
        &self.0.header
    }

    /// The table of contents; `None` for a foreign document.
    pub fn trailer(&self) -> Option<&Trailer> {
        match &self.1.tenant {
            Some(moved) => moved.trailer.as_ref(),
            None => self.0.trailer.as_deref(),
        }
    }

    /// What is special about a file of another program; `None` for our own archives.
    pub fn foreign(&self) -> Option<&Foreign> {
        self.0.foreign.as_ref()
    }

    /// The tenants that the backup selected, or that a file of another program lists, with their states.
    pub fn tenants(&self) -> &[TenantState] {
        if let Some(moved) = &self.1.tenant {
            return &moved.tenants;
        }
        let of_trailer = self.trailer().map(|trailer| trailer.tenants.as_slice());
        let listed = self.foreign().map(|foreign| foreign.tenants.as_slice());
        of_trailer.or(listed).unwrap_or_default()
    }

    /// The inactive tenants that the backup has left out.
    pub(crate) fn skipped_tenants(&self) -> BTreeSet<&String> {
        let later = self
            .tenants()
            .iter()
            .filter(|it| it.status == tenants::SKIPPED_TENANT_STATUS);
        let mut skipped: BTreeSet<&String> = later.map(|it| &it.name).collect();
        if self.tenant_move().is_none() {
            skipped.extend(&self.header().options.skipped_tenants);
        }
        skipped
    }

    /// The names of the tenants that the backup selected; `None` if it selected all.
    pub fn selected_tenants(&self) -> Option<&BTreeSet<String>> {
        if self.tenant_move().is_some() {
            return None;
        }
        self.0.selected_tenants.as_ref()
    }

    /// The number of tenants that were not selected.
    pub fn other_tenants(&self) -> u64 {
        self.trailer().map_or(0, |trailer| trailer.other_tenants)
    }

    /// The aliases of the collection.
    pub fn aliases(&self) -> &[String] {
        let of_trailer = self.trailer().map(|trailer| trailer.aliases.as_slice());
        let listed = self.foreign().map(|foreign| foreign.aliases.as_slice());
        of_trailer.or(listed).unwrap_or_default()
    }

    /// The definition of the collection.
    pub fn definition(&self) -> &Definition {
        &self.0.header.definition
    }

    /// The definition at the end of the backup. Objects may have properties that were added during the backup.
    pub fn last_definition(&self) -> &Definition {
        let trailer = self.trailer();
        let at_end = trailer.and_then(|trailer| trailer.definition_at_end.as_ref());
        at_end.unwrap_or_else(|| self.definition())
    }

    /// Identifies the exact content: the seal, or blake3 of a foreign document; hexadecimal.
    pub fn hash(&self) -> &str {
        &self.0.hash
    }

    /// The number of objects.
    pub fn object_count(&self) -> u64 {
        let moved = self.1.tenant.as_ref().and_then(|it| it.object_count());
        moved.unwrap_or(self.0.object_count)
    }

    /// The archive's size on storage, in bytes.
    pub fn bytes(&self) -> u64 {
        self.0.bytes
    }

    /// False for a document that another program wrote.
    pub fn is_ours(&self) -> bool {
        self.0.trailer.is_some()
    }

    /// True for a file of another program that does not say when it was saved. A file that does is a backup.
    pub(crate) fn is_undated_foreign_file(&self) -> bool {
        !self.is_ours() && self.header().started == jiff::Timestamp::UNIX_EPOCH
    }

    /// The number of objects that existed before the backup started and are missing in the archive.
    pub fn lost(&self) -> u64 {
        self.trailer().map_or(0, |trailer| trailer.lost)
    }

    /// False if the archive lacks objects that the backup was to read, or if another program wrote it.
    pub fn is_complete(&self) -> bool {
        self.trailer().is_some_and(Trailer::is_complete)
    }

    /// Warnings for the user.
    pub fn warnings(&self) -> Vec<String> {
        let foreign = if is_part(&self.path()) {
            "this is one part of an archive; name the archive's folder for all objects and their checksums"
        } else {
            "the document was written by another program and has no checksums; damage cannot be detected"
        };
        let foreign = (!self.is_ours()).then(|| foreign.to_owned());
        let notes = self
            .foreign()
            .into_iter()
            .flat_map(|foreign| &foreign.notes);
        foreign
            .into_iter()
            .chain(notes.cloned())
            .chain(self.doubt().map(str::to_owned))
            .collect()
    }

    /// Why the archive is incomplete or may be: it lacks objects, or it was written by another program and its number
    /// of objects is wrong or some objects belong to another collection.
    pub fn doubt(&self) -> Option<&str> {
        if self.1.skips_objects {
            self.0.units.tenants_or_aliases_warning()
        } else {
            self.0.doubt.as_deref()
        }
    }

    /// The storage of the archive, and its name there.
    pub fn place(&self) -> (&Arc<dyn Storage>, &str) {
        (&self.0.at.storage, &self.0.at.key)
    }

    /// The path or address of the archive.
    pub fn path(&self) -> PathBuf {
        self.0.at.path()
    }
}

fn exists(at: &Location) -> Result<bool> {
    Ok(at.storage.exists(&at.key)? || formats::is_export(at)?)
}

/// Cuts a text after 3,000 characters. A message may quote a file, whose values have any length.
fn truncate_long_message(text: &str) -> String {
    match text.char_indices().nth(3_000) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// Splits a path into the storage of its folder and the name in it.
pub(crate) fn split_path<'a>(
    path: &'a Path,
    policy: &Policy,
) -> Result<(Arc<dyn Storage>, &'a str)> {
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .ok_or_else(|| {
            Error::new(
                Kind::NotFound,
                format!("`{}` is not the name of an archive", path.display()),
            )
        })?;
    let folder = path.parent().unwrap_or(Path::new(""));
    Ok((storage::open(folder, policy)?, name))
}

/// A hint for a file that belongs to a folder archive; `None` for any other path.
pub(super) fn hint_for_file_inside_archive(path: &Path, policy: &Policy) -> Option<String> {
    let is_described = ["manifest.json", "metadata.json", "schema.json"]
        .iter()
        .any(|it| path.ends_with(it));
    if !is_described && !is_part(path) {
        return None;
    }
    let folder = path.ancestors().nth(1 + usize::from(is_part(path)))?;
    let storage = storage::open(folder, policy).ok()?;
    is_archive(&*storage).then(|| {
        let folder = storage.path("");
        format!(
            "this file belongs to an archive; name its folder, `{}`",
            folder.display()
        )
    })
}

/// True if the root of the storage is a folder archive.
fn is_archive(storage: &dyn Storage) -> bool {
    let has = |name| storage.exists(name).unwrap_or(false);
    has("manifest.json") && has("metadata.json")
}

/// Adds a hint to an error: for a file of a folder archive it points to the folder, and for a pipe to standard input.
fn with_hint_for_path(error: Error, path: &Path, policy: &Policy) -> Error {
    if std::fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir()) {
        return error.with_hint("`col restore` and `col verify` read a pipe from standard input: pass `-` in the place of the path; \
             otherwise, save it to a file first");
    }
    match hint_for_file_inside_archive(path, policy) {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}

/// True for a path such as `objects/part-00000-00000001.jsonl.zst`.
fn is_part(path: &Path) -> bool {
    let mut names = path.iter().rev().map(|it| it.to_string_lossy());
    names.next().is_some_and(|it| it.starts_with("part-"))
        && names.next().is_some_and(|it| is_folder_of_parts(&it))
}

fn is_folder_of_parts(name: &str) -> bool {
    name == "objects" || name == "objects.parquet"
}
