//! Who uses an archive: `.readers/ARCHIVE/NAME`, small files of runs that read it and of prunes that may delete it.
//!
//! A reader writes its file first, renews it while it runs, and then looks for files of prunes. A prune writes its file
//! first and then looks for readers. So at least one of them notices the other, in whatever order they run. Every run has
//! a file of its own, because one that gives up deletes its file.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::mark::{STALE, is_there};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::storage::Storage;
use crate::storage::small_file::{read, rfc3339, to_bytes};
use crate::sync::Heartbeat;

/// How often a reader renews its file; much shorter than it is valid.
const RENEWAL: Duration = Duration::from_hours(1);

/// Of the tries to write a file while others remove its empty folder. A prune deletes several archives at a time.
const TRIES: u32 = 100;

/// How long a reader waits for a prune that may keep the archive.
const PATIENCE: u32 = 20;
const PAUSE: Duration = Duration::from_millis(100);

/// The names of files of prunes begin with this. Those of readers are hexadecimal.
const PRUNE: &str = "prune-";

/// A prune that may not delete its file writes a second one, whose name has this ending.
const WITHDRAWN: &str = "-withdrawn";

/// A prune whose file is valid for longer has a wrong clock, and its file would last for ever.
const LONGEST_PRUNE: SignedDuration = SignedDuration::from_hours(24);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Note {
    version: u32,
    /// For people, such as "restore into `Article` on host a".
    reader: String,
    /// The archive is kept until then.
    #[serde(with = "rfc3339")]
    until: Timestamp,
}

/// Says that an archive is being read; renewed until it is dropped.
pub struct Reading {
    storage: Arc<dyn Storage>,
    folder: String,
    key: String,
    heart: Option<Heartbeat>,
}

fn folder(archive: &str) -> String {
    format!(".readers/{archive}")
}

impl Reading {
    /// Records that `reader` reads `archive`. If the run is killed, the archive is kept for the time `kept`. `id` tells the
    /// readers of an archive apart. An archive that is being deleted is [`Kind::NotFound`].
    pub fn begin(
        storage: &Arc<dyn Storage>,
        archive: &str,
        (id, reader): (&str, &str),
        kept: SignedDuration,
    ) -> Result<Reading> {
        let folder = folder(archive);
        let key = format!("{folder}/{id}");
        write(&**storage, &folder, &key, reader, Timestamp::now() + kept)?;
        let mut reading = Reading {
            storage: storage.clone(),
            folder,
            key,
            heart: None,
        };
        // A prune that finds this file keeps the archive, and deletes its own file.
        for _ in 0..PATIENCE {
            if !is_announced(&**storage, archive, Timestamp::now())? {
                break;
            }
            std::thread::sleep(PAUSE);
        }
        // In this order: the file of a prune is deleted after the archive.
        let is_free = !is_announced(&**storage, archive, Timestamp::now())?;
        if !is_free || !is_there(&**storage, archive)? {
            reading.end()?;
            let path = storage.path(archive);
            return Err(Error::new(
                Kind::NotFound,
                format!("`backups prune` deletes `{}`", path.display()),
            )
            .with_hint("choose another archive; `elysiactl backups ls` lists them"));
        }
        reading.heart = Some(reading.beat(reader.to_owned(), kept)?);
        Ok(reading)
    }

    fn beat(&self, reader: String, kept: SignedDuration) -> Result<Heartbeat> {
        let (storage, folder, key) = (self.storage.clone(), self.folder.clone(), self.key.clone());
        let heart = Heartbeat::start("reader", RENEWAL, move || {
            // A missed renewal does no harm: the file is valid for much longer.
            let _ = write(&*storage, &folder, &key, &reader, Timestamp::now() + kept);
            ControlFlow::Continue(())
        });
        heart.doing(|| "cannot start the thread of a reader".to_owned())
    }

    /// The archive is no longer needed.
    pub fn end(mut self) -> Result<()> {
        self.heart = None;
        remove(&*self.storage, &self.folder, &self.key)
    }

    /// Removes what a killed reader has left.
    pub fn forget(storage: &dyn Storage, archive: &str, id: &str) -> Result<()> {
        let folder = folder(archive);
        remove(storage, &folder, &format!("{folder}/{id}"))
    }
}

fn remove(storage: &dyn Storage, folder: &str, key: &str) -> Result<()> {
    storage.remove(key)?;
    storage.remove_empty(folder)?;
    storage.remove_empty(".readers")
}

pub(super) fn write(
    storage: &dyn Storage,
    folder: &str,
    key: &str,
    reader: &str,
    until: Timestamp,
) -> Result<()> {
    let note = to_bytes(&Note {
        version: 1,
        reader: reader.to_owned(),
        until,
    })?;
    let mut tries = TRIES;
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

/// The archives that may have readers.
pub fn used(storage: &dyn Storage) -> Result<BTreeSet<String>> {
    let folders = storage.list(".readers")?.into_iter();
    Ok(folders.map(|(archive, _)| archive).collect())
}

/// A run that reads the archive or can still continue to read it, for people.
pub fn reader_of(storage: &dyn Storage, archive: &str, now: Timestamp) -> Result<Option<String>> {
    let folder = folder(archive);
    for (name, _) in storage.list(&folder)? {
        // A hidden file is one that is being written: its run has not looked at the others yet.
        if name.starts_with(PRUNE) || name.starts_with('.') {
            continue;
        }
        // The file of a write that is not complete yet, or is gone by now.
        let note: Option<Note> = read(storage, &format!("{folder}/{name}"))?;
        match note {
            Some(note) if note.until < now => {}
            Some(note) => return Ok(Some(note.reader)),
            None if !storage.exists(&format!("{folder}/{name}"))? => {}
            // A newer version may have written it.
            None => return Ok(Some("an unknown process".to_owned())),
        }
    }
    Ok(None)
}

/// Says that a prune is about to delete an archive.
pub(super) struct Announcement {
    folder: String,
    key: String,
}

impl Announcement {
    /// The announcement of one prune for one archive; writes nothing.
    pub fn new(archive: &str) -> Self {
        let folder = folder(archive);
        let key = format!("{folder}/{PRUNE}{}", uuid::Uuid::new_v4().simple());
        Announcement { folder, key }
    }

    pub fn write(&self, storage: &dyn Storage, now: Timestamp) -> Result<()> {
        write(storage, &self.folder, &self.key, "a prune", now + STALE)
    }

    pub fn withdraw(&self, storage: &dyn Storage) -> Result<()> {
        remove(storage, &self.folder, &self.key).or_else(|error| {
            let key = format!("{}{WITHDRAWN}", self.key);
            let past = Timestamp::UNIX_EPOCH;
            match error.kind() {
                Kind::Exhausted | Kind::Interrupted => Err(error),
                _ => write(storage, &self.folder, &key, "a prune", past),
            }
        })
    }
}

/// True if a prune is about to delete the archive. The file of a killed prune counts for a short time only.
pub(super) fn is_announced(storage: &dyn Storage, archive: &str, now: Timestamp) -> Result<bool> {
    let folder = folder(archive);
    let files = storage.list(&folder)?.into_iter();
    let names: BTreeSet<String> = files.map(|(name, _)| name).collect();
    for name in &names {
        if !name.starts_with(PRUNE) || names.contains(&format!("{name}{WITHDRAWN}")) {
            continue;
        }
        let note: Option<Note> = read(storage, &format!("{folder}/{name}"))?;
        let left = note.map(|note| note.until.duration_since(now));
        if left.is_some_and(|left| left.is_positive() && left < LONGEST_PRUNE) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes all files about the use of an archive that is deleted.
pub(super) fn forget_all(storage: &dyn Storage, archive: &str) -> Result<()> {
    storage.remove(&folder(archive))?;
    storage.remove_empty(".readers")
}
