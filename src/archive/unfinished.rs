//! An unfinished archive, from its creation to its publication.
//!
//! Until it is published, an archive is marked as unfinished in a way that depends on the storage. Creating, reopening,
//! sealing, publishing and discarding may each be repeated after a crash at any point, even after the step has
//! succeeded. The layout decides about the bytes. A published archive is never changed.

use std::path::PathBuf;
use std::sync::Arc;

use super::ends::sink::{ArchiveSink, SinkOptions};
use super::formats::{Format, find_unfinished, folder_layout_of};
use super::header::{Contents, Header};
use super::layout::folder::manifest::read_folder_header;
use super::layout::folder::version_2::{OpeningFiles, Version2Layout};
use super::layout::{Layout, Location, SealInputs, Sealed};
use super::open::Archive;
use super::trailer::Ending;
use super::workspace::Workspace;
use crate::disk;
use crate::error::{Error, Kind, Restart, Result};
use crate::format::Codec;
use crate::job::Receipt;
use crate::storage::{Staging, Storage, is_remote};

/// An unfinished archive. Cheap to clone; holds no open file.
#[derive(Clone)]
pub struct UnfinishedArchive {
    storage: Arc<dyn Storage>,
    header: Header,
    layout: Arc<dyn Layout>,
    name: String,
    /// True if this process has created the archive and keeps it for its later steps. See [`UnfinishedArchive::keep_if_sole_remote_writer`].
    is_held: bool,
}

impl UnfinishedArchive {
    /// Plans a new archive and its name; writes nothing.
    pub fn new(storage: Arc<dyn Storage>, header: Header, format: Format, codec: Codec) -> Self {
        UnfinishedArchive::of_layout(storage, header, format.layout(codec))
    }

    /// Like [`UnfinishedArchive::new`], for any layout.
    pub(crate) fn of_layout(
        storage: Arc<dyn Storage>,
        header: Header,
        layout: Arc<dyn Layout>,
    ) -> Self {
        let header = header.for_new_archive(layout.name(), layout.codec());
        UnfinishedArchive {
            name: file_name(&header, &*layout, 1),
            is_held: false,
            storage,
            header,
            layout,
        }
    }

    /// Like [`UnfinishedArchive::new`], for a folder of version 2.0. A base and a differential need a workspace.
    pub(crate) fn new_version_2(
        storage: Arc<dyn Storage>,
        opening: OpeningFiles,
        workspace: Option<Workspace>,
    ) -> Result<Self> {
        let header = opening.header()?;
        let layout = Version2Layout::new(folder_layout_of(&header)?, opening, workspace)?;
        Ok(UnfinishedArchive::of_layout(
            storage,
            header,
            Arc::new(layout),
        ))
    }

    /// Like [`UnfinishedArchive::resume`], but keeps the header and layout of `self`. It is for an archive whose header
    /// cannot be read back.
    pub(crate) fn resume_with_known_header(self, name: &str) -> Result<Self> {
        UnfinishedArchive::resume(self.storage.clone(), name, &self.header_hash())?;
        Ok(self.with_name(name))
    }

    /// The same archive with a numbered name: number 2 adds `_2` before the extension.
    #[must_use]
    pub fn numbered(self, number: u32) -> Self {
        let name = file_name(&self.header, &*self.layout, number);
        UnfinishedArchive { name, ..self }
    }

    /// The same archive under the given `name`, for example to replace an existing archive.
    pub(crate) fn with_name(self, name: &str) -> Self {
        let name = name.to_owned();
        UnfinishedArchive { name, ..self }
    }

    /// Finds the archive `name` of an earlier run, under its hidden or its final name. Its header must have the hash
    /// from [`UnfinishedArchive::header_hash`]; otherwise the error is `Mismatch`.
    pub fn resume(storage: Arc<dyn Storage>, name: &str, header_hash: &str) -> Result<Self> {
        let staging = Staging::of(&*storage, name);
        let key = if staging.is_unfinished()? {
            staging.key()
        } else {
            name.to_owned()
        };
        if !storage.exists(&key)? {
            return Err(vanished_error(&Location::new(&storage, staging.key())));
        }
        let at = Location::new(&storage, key);
        match find_unfinished(&at)? {
            Some((header, layout)) if header.hash() == header_hash => Ok(UnfinishedArchive {
                storage,
                header: header.without_final_fields(),
                layout,
                name: name.to_owned(),
                is_held: false,
            }),
            _ => Err(Error::new(
                Kind::Mismatch,
                format!(
                    "`{}` is not the archive that this job started",
                    at.path().display()
                ),
            )
            .with_restart_hint(Restart::start_over())),
        }
    }

    /// The final name of the archive.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The final path of the archive.
    pub fn path(&self) -> PathBuf {
        self.storage.path(&self.name)
    }

    /// The hash of the archive's initial header. It identifies the archive from its creation, and is needed to resume
    /// it.
    pub fn header_hash(&self) -> String {
        self.layout.header_hash(&self.header)
    }

    /// The current header.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// True if an archive with this name exists, finished or not.
    pub fn is_taken(&self) -> Result<bool> {
        // There an archive is a folder, and has its final name from the start.
        if self.is_in_object_store() {
            return self.storage.is_folder(&self.name);
        }
        Ok(self.storage.exists(&self.name)? || self.staging().is_unfinished()?)
    }

    /// The highest number that a finished archive of the same collection, contents and second has in its name, in any
    /// format; 0 if there is none. A later archive needs a higher number, because nothing else shows the order.
    pub(crate) fn highest_existing_name_number(&self) -> Result<u32> {
        highest_name_number(&*self.storage, &name_stem(&self.header, &*self.layout))
    }

    /// True if an unfinished archive will get this name. A listing does not show such an archive in a local folder, where
    /// it has a hidden name until it is finished.
    pub(crate) fn is_reserved_by_hidden_archive(&self) -> Result<bool> {
        Ok(!self.is_in_object_store() && self.staging().is_unfinished()?)
    }

    fn is_in_object_store(&self) -> bool {
        is_remote(&self.path())
    }

    /// Returns the archive for reuse in the later steps of the process that has just created it, which saves requests
    /// to an object store. `None` if each step should find the archive again: that costs nothing in a local folder, and
    /// in some stores another process may take over a checkpoint.
    pub(crate) fn keep_if_sole_remote_writer(self) -> Option<Self> {
        let is_held = self.is_in_object_store()
            && !self.storage.is_append_only()
            && !self.storage.has_late_writers();
        is_held.then_some(UnfinishedArchive { is_held, ..self })
    }

    fn is_unfinished(&self) -> Result<bool> {
        // It has no report yet.
        if self.is_held {
            return self.staging().has_unfinished_marker();
        }
        self.staging().is_unfinished()
    }

    /// Fails if the stored header is no longer that of this archive, which means that something has replaced the
    /// archive since this process created it.
    fn check_not_replaced(&self) -> Result<()> {
        let hash = self.header_hash();
        match read_folder_header(&self.staging_location()) {
            Ok(Some(head)) if head.header.hash() == hash => Ok(()),
            Err(error) if error.kind() != Kind::NotFound => Err(error),
            _ => UnfinishedArchive::resume(self.storage.clone(), &self.name, &hash).map(drop),
        }
    }

    fn staging(&self) -> Staging<'_> {
        Staging::of(&*self.storage, &self.name)
    }

    /// The location of the archive until it is published.
    pub(crate) fn staging_location(&self) -> Location {
        Location::new(&self.storage, self.staging().key())
    }

    /// Creates the archive with its header, durably. Overwrites what an earlier try wrote.
    pub fn create(&self, options: SinkOptions) -> Result<ArchiveSink> {
        let staging = self.staging();
        let is_taken = self.is_taken()?;
        if is_taken && staging.is_published()? {
            return Err(name_taken_error(&self.path()));
        }
        if is_taken && staging.is_unfinished()? {
            // It may come from an earlier try of this job, or from another job that started in the same second.
            if self.layout.is_begun(&self.staging_location())? {
                UnfinishedArchive::resume(self.storage.clone(), &self.name, &self.header_hash())?;
            }
            staging.discard()?;
        }
        self.staging_location().check_space(0)?;
        staging.begin()?;
        self.begin(options)
    }

    /// Writes the header and opens the archive for units.
    pub(crate) fn begin(&self, options: SinkOptions) -> Result<ArchiveSink> {
        let writer = self.layout.begin(&self.staging_location(), &self.header)?;
        ArchiveSink::new(writer, &self.header.definition, &options)
    }

    /// Opens the archive again and removes everything that was not committed.
    pub fn reopen(&self, receipts: &[&Receipt], options: SinkOptions) -> Result<ArchiveSink> {
        let place = self.staging_location();
        if !self.is_unfinished()? {
            return Err(vanished_error(&place));
        }
        let writer = self.layout.reopen(&place, &self.header, receipts)?;
        ArchiveSink::new(writer, &self.header.definition, &options)
    }

    /// Writes the end of the archive and makes all of it durable. `receipts` are those of the objects pass.
    pub fn seal(&self, receipts: &[&Receipt], ending: &Ending, has_digest: bool) -> Result<Sealed> {
        if !self.is_unfinished()? {
            return self.read_published_seal();
        }
        if self.is_held {
            self.check_not_replaced()?;
        }
        let mut header = self.header.clone();
        header.finished = Some(ending.finished);
        header.resumed = ending.resumed;
        if header.contents == Contents::Full {
            let counts = receipts.iter().map(|receipt| u64::from(receipt.count));
            header.object_count = counts.sum();
        }
        let end = SealInputs {
            receipts,
            ending,
            has_digest,
        };
        self.layout.seal(&self.staging_location(), &header, &end)
    }

    /// The seal of an archive that an earlier run published.
    fn read_published_seal(&self) -> Result<Sealed> {
        if !self.storage.exists(&self.name)? {
            return Err(vanished_error(&self.staging_location()));
        }
        let archive = self.open_and_check_header(&self.name)?;
        Ok(Sealed {
            seal: archive.hash().to_owned(),
            object_count: archive.object_count(),
            bytes: archive.bytes(),
        })
    }

    fn open_and_check_header(&self, key: &str) -> Result<Archive> {
        let archive = Archive::open_with_layout(&*self.layout, &Location::new(&self.storage, key))?;
        if archive.header().hash() != self.header_hash() {
            return Err(name_taken_error(&self.path()));
        }
        Ok(archive)
    }

    /// Opens the archive after it was sealed, whether or not it has its final name yet.
    pub fn sealed(&self) -> Result<Archive> {
        if self.staging().is_unfinished()? {
            Archive::open_with_layout(&*self.layout, &self.staging_location())
        } else {
            Archive::open_with_layout(&*self.layout, &Location::new(&self.storage, &*self.name))
        }
    }

    /// Gives the complete archive its final name, durably, and returns its path.
    pub fn publish(&self) -> Result<PathBuf> {
        self.publish_and_open().map(|_| self.path())
    }

    /// Like [`UnfinishedArchive::publish`]. If this process keeps the archive (see
    /// [`UnfinishedArchive::keep_if_sole_remote_writer`]), also returns it as it was just read back from the store;
    /// otherwise `None`.
    pub(crate) fn publish_and_open(&self) -> Result<Option<Archive>> {
        let staging = self.staging();
        if self.is_unfinished()? {
            let archive = self.open_and_check_header(&staging.key())?;
            staging.publish()?;
            return Ok(self.is_held.then_some(archive));
        }
        self.read_published_seal()?;
        // After a crash, the new name may not be durable yet.
        self.storage.sync_folder("").map(|()| None)
    }

    /// Removes the unfinished archive, if it exists.
    pub fn discard(&self) -> Result<()> {
        self.staging().discard()
    }
}

/// The highest number among the names in a storage that consist of `stem`, a number and an extension. A name without a
/// number counts as 1, and no name as 0.
fn highest_name_number(storage: &dyn Storage, stem: &str) -> Result<u32> {
    let number = |(name, _): &(String, u64)| match name.strip_prefix(stem)?.split('.').next()? {
        "" => Some(1),
        suffix => suffix.strip_prefix('_')?.parse().ok(),
    };
    let names = storage.list_starting(stem)?;
    Ok(names.iter().filter_map(number).max().unwrap_or(0))
}

fn file_name(header: &Header, layout: &dyn Layout, number: u32) -> String {
    let number = match number {
        0 | 1 => String::new(),
        number => format!("_{number}"),
    };
    format!(
        "{}{number}{}",
        name_stem(header, layout),
        layout.extension()
    )
}

/// The name of an archive without its number and its extension: `{collection}_{full|diff|schema}_{YYYYmmdd_HHMMSS}` in
/// UTC. The full name adds `_2` and so on for further archives of the same second, and the extension of the layout.
fn name_stem(header: &Header, layout: &dyn Layout) -> String {
    let contents = match header.contents {
        Contents::Full if layout.is_differential() => "diff",
        Contents::Full => "full",
        Contents::SchemaOnly => "schema",
    };
    let time = header.started.strftime("%Y%m%d_%H%M%S");
    let collection = short_name(header.collection.as_str());
    format!("{collection}_{contents}_{time}")
}

/// The maximum length of a collection's name within the name of an archive. A collection's name may be as long as a
/// file name can be, so it is shortened to leave room for the rest.
const MAX_COLLECTION_NAME_LENGTH: usize = 180;

/// Shortens a collection's name, if necessary, so that it fits into the file name of an archive.
pub fn short_name(collection: &str) -> String {
    disk::fitting(collection, MAX_COLLECTION_NAME_LENGTH)
}

fn vanished_error(place: &Location) -> Error {
    let path = place.path();
    Error::new(
        Kind::Mismatch,
        format!("the unfinished archive `{}` is missing", path.display()),
    )
    .with_restart_hint(Restart::start_over().preceded_by("restore it, or "))
}

fn name_taken_error(path: &std::path::Path) -> Error {
    Error::new(
        Kind::Mismatch,
        format!("`{}` already exists and is not replaced", path.display()),
    )
    .with_hint("move it to another place, then run the command again")
}
