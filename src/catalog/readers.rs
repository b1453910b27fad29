//! Keeps a prune from deleting an archive that a run is reading. Readers and prunes each announce themselves with a
//! small file in `.readers/ARCHIVE/` at the destination.
//!
//! A reader writes its file first, renews it while it runs, and then looks for files of prunes. A prune writes its file
//! first and then looks for readers. So at least one of them notices the other, in whatever order they run. Every run
//! has a file of its own, because one that gives up deletes its file.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::deletion_mark::{DELETION_TIMEOUT, archive_exists};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::printed;
use crate::retry::pause_before_second_reading;
use crate::storage::Storage;
use crate::storage::small_file::{read_json_if_valid, to_bytes};
use crate::sync::Heartbeat;

/// How often the reader of an archive rewrites the file that protects the archive from a prune. The interval is much
/// shorter than the time for which the file is valid.
const RENEWAL_INTERVAL: Duration = Duration::from_hours(1);

/// How many times the write of a reader's or a prune's file is tried while others keep removing its empty folder. The
/// number is high because a prune deletes several archives at a time.
const MAX_WRITE_TRIES: u32 = 100;

/// How many times a new reader pauses for a prune that has announced the deletion of the archive, but may still decide
/// to keep it.
const MAX_PAUSES_FOR_PRUNE: u32 = 20;
/// The pause between two checks whether a prune still announces the deletion of an archive.
const PAUSE: Duration = Duration::from_millis(100);

/// The prefix of the name of the file by which a prune announces a deletion. The names of readers' files are
/// hexadecimal.
const PRUNE_PREFIX: &str = "prune-";

/// The suffix of the name of a file that cancels a prune's announcement. A prune writes it if it may not delete the
/// announcement itself.
const WITHDRAWN_SUFFIX: &str = "-withdrawn";

/// The longest remaining validity that is believed of a prune's announcement. A longer one comes from a wrong clock,
/// and would keep readers out for ever.
const MAX_ANNOUNCEMENT_VALIDITY: SignedDuration = SignedDuration::from_hours(24);

/// The content of a file in `.readers/ARCHIVE/`: who reads the archive or is about to delete it, and until when that
/// holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ReaderOrPruneFile {
    version: u32,
    /// A description of the reader or the prune for the user, such as "restore into `Article` on host a".
    reader: String,
    /// The time at which the file expires. A reader's file protects the archive from deletion until then.
    until: Timestamp,
}

/// A run's registration as the reader of an archive, which keeps prunes from deleting that archive. Its file at the
/// destination is renewed until this value is dropped, and removed by [`Reading::end`].
pub struct Reading {
    storage: Arc<dyn Storage>,
    folder: String,
    key: String,
    heart: Option<Heartbeat>,
}

/// The folder at the destination that holds the files of the readers and prunes of `archive`.
fn readers_folder(archive: &str) -> String {
    format!(".readers/{archive}")
}

/// True if two readings do not find `archive`.
fn is_archive_gone(storage: &dyn Storage, archive: &str) -> Result<bool> {
    if archive_exists(storage, archive)? {
        return Ok(false);
    }
    pause_before_second_reading();
    Ok(!archive_exists(storage, archive)?)
}

impl Reading {
    /// Registers a reader of `archive`, so that no prune deletes it. `id` tells the readers of an archive apart, and
    /// `reader` describes this one for the user. If the run is killed, the archive stays protected for the duration
    /// `kept`.
    ///
    /// Fails with [`Kind::NotFound`] if the archive is gone or is being deleted.
    pub fn begin(
        storage: &Arc<dyn Storage>,
        archive: &str,
        (id, reader): (&str, &str),
        kept: SignedDuration,
    ) -> Result<Reading> {
        let folder = readers_folder(archive);
        let key = format!("{folder}/{id}");
        write_reader_or_prune_file(&**storage, &folder, &key, reader, Timestamp::now() + kept)?;
        let mut reading = Reading {
            storage: storage.clone(),
            folder,
            key,
            heart: None,
        };
        // A prune that finds the reader's file keeps the archive, and withdraws its announcement.
        for _ in 0..MAX_PAUSES_FOR_PRUNE {
            if !is_deletion_announced(&**storage, archive, Timestamp::now())? {
                break;
            }
            std::thread::sleep(PAUSE);
        }
        // The announcement is checked before the archive, because a prune withdraws it only after deleting the archive.
        let is_free = !is_deletion_announced(&**storage, archive, Timestamp::now())?;
        if !is_free || is_archive_gone(&**storage, archive)? {
            reading.end()?;
            let path = storage.path(archive);
            return Err(Error::new(
                Kind::NotFound,
                format!("`backups prune` deletes `{}`", path.display()),
            )
            .with_hint(format!(
                "choose another archive; `{}` lists them",
                printed::backups_ls()
            )));
        }
        reading.heart = Some(reading.start_renewal_thread(reader.to_owned(), kept)?);
        Ok(reading)
    }

    /// Starts the thread that regularly rewrites the reader's file, each time valid for the duration `kept`.
    fn start_renewal_thread(&self, reader: String, kept: SignedDuration) -> Result<Heartbeat> {
        let storage = self.storage.clone();
        let folder = self.folder.clone();
        let key = self.key.clone();
        let heart = Heartbeat::start("reader", RENEWAL_INTERVAL, move || {
            // A missed renewal does no harm: the file is valid for much longer.
            let _ = write_reader_or_prune_file(
                &*storage,
                &folder,
                &key,
                &reader,
                Timestamp::now() + kept,
            );
            ControlFlow::Continue(())
        });
        heart.doing(|| "cannot start the thread of a reader".to_owned())
    }

    /// Ends the registration as a reader and removes its file, so that a prune may delete the archive.
    pub fn end(mut self) -> Result<()> {
        self.heart = None;
        remove_reader_or_prune_file(&*self.storage, &self.folder, &self.key)
    }

    /// Removes the registration that the killed reader with this `id` has left for `archive`.
    pub fn forget(storage: &dyn Storage, archive: &str, id: &str) -> Result<()> {
        let folder = readers_folder(archive);
        remove_reader_or_prune_file(storage, &folder, &format!("{folder}/{id}"))
    }
}

/// Removes the file of a reader or a prune, and then its folder and `.readers` if they are empty.
fn remove_reader_or_prune_file(storage: &dyn Storage, folder: &str, key: &str) -> Result<()> {
    storage.remove(key)?;
    storage.remove_empty(folder)?;
    storage.remove_empty(".readers")
}

/// Writes the file `key` of a reader or a prune, valid until `until`, and creates its `folder` if necessary.
pub(super) fn write_reader_or_prune_file(
    storage: &dyn Storage,
    folder: &str,
    key: &str,
    reader: &str,
    until: Timestamp,
) -> Result<()> {
    let note = to_bytes(&ReaderOrPruneFile {
        version: 1,
        reader: reader.to_owned(),
        until,
    })?;
    let mut tries = MAX_WRITE_TRIES;
    loop {
        tries -= 1;
        // Another reader may have removed the folder in between, because it was empty.
        match storage
            .make_folder(folder)
            .and_then(|()| storage.put(key, &note))
        {
            Err(error) if error.kind() == Kind::NotFound && tries > 0 => {}
            outcome => return outcome,
        }
    }
}

/// The names of the archives that have a folder in `.readers`, and so may have readers.
pub fn used(storage: &dyn Storage) -> Result<BTreeSet<String>> {
    let folders = storage.list(".readers")?.into_iter();
    Ok(folders.map(|(archive, _)| archive).collect())
}

/// Describes, for the user, a run that reads `archive` or may still resume reading it. Returns `None` if no reader's
/// registration is valid at `now`.
pub fn reader_of(storage: &dyn Storage, archive: &str, now: Timestamp) -> Result<Option<String>> {
    let folder = readers_folder(archive);
    for (name, _) in storage.list(&folder)? {
        // A hidden file is one that is still being written, so its run has yet to look for prunes.
        if name.starts_with(PRUNE_PREFIX) || name.starts_with('.') {
            continue;
        }
        // `None` if the file is not completely written yet, or is gone by now.
        let note: Option<ReaderOrPruneFile> =
            read_json_if_valid(storage, &format!("{folder}/{name}"))?;
        match note {
            Some(note) if note.until < now => {}
            Some(note) => return Ok(Some(note.reader)),
            None if !storage.exists(&format!("{folder}/{name}"))? => {}
            // A later release may have written the file.
            None => return Ok(Some("an unknown process".to_owned())),
        }
    }
    Ok(None)
}

/// A prune's announcement that it is about to delete an archive: a file at the destination that keeps new readers away.
pub(super) struct DeletionAnnouncement {
    folder: String,
    key: String,
}

impl DeletionAnnouncement {
    /// Prepares the announcement that one prune will delete `archive`, under a unique file name. Nothing is written
    /// yet.
    pub fn new(archive: &str) -> Self {
        let folder = readers_folder(archive);
        let key = format!("{folder}/{PRUNE_PREFIX}{}", uuid::Uuid::new_v4().simple());
        DeletionAnnouncement { folder, key }
    }

    /// Writes the announcement to the destination. It keeps new readers away until `DELETION_TIMEOUT` after `now`.
    pub fn write(&self, storage: &dyn Storage, now: Timestamp) -> Result<()> {
        write_reader_or_prune_file(
            storage,
            &self.folder,
            &self.key,
            "a prune",
            now + DELETION_TIMEOUT,
        )
    }

    /// Takes back the announcement of the deletion by removing its file. If the storage refuses that, a second file is
    /// written that cancels the first.
    pub fn withdraw(&self, storage: &dyn Storage) -> Result<()> {
        remove_reader_or_prune_file(storage, &self.folder, &self.key).or_else(|error| {
            let key = format!("{}{WITHDRAWN_SUFFIX}", self.key);
            let past = Timestamp::UNIX_EPOCH;
            if error.is_inconclusive() {
                return Err(error);
            }
            write_reader_or_prune_file(storage, &self.folder, &key, "a prune", past)
        })
    }
}

/// True if a prune has announced that it is about to delete `archive`. The announcement of a killed prune counts for a
/// short time only.
pub(super) fn is_deletion_announced(
    storage: &dyn Storage,
    archive: &str,
    now: Timestamp,
) -> Result<bool> {
    let folder = readers_folder(archive);
    let files = storage.list(&folder)?.into_iter();
    let names: BTreeSet<String> = files.map(|(name, _)| name).collect();
    for name in &names {
        if !name.starts_with(PRUNE_PREFIX) || names.contains(&format!("{name}{WITHDRAWN_SUFFIX}")) {
            continue;
        }
        let note: Option<ReaderOrPruneFile> =
            read_json_if_valid(storage, &format!("{folder}/{name}"))?;
        let left = note.map(|note| note.until.duration_since(now));
        if left.is_some_and(|left| left.is_positive() && left < MAX_ANNOUNCEMENT_VALIDITY) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the files of all readers and prunes of an archive that is deleted.
pub(super) fn remove_readers_folder_of_archive(storage: &dyn Storage, archive: &str) -> Result<()> {
    storage.remove(&readers_folder(archive))?;
    storage.remove_empty(".readers")
}
