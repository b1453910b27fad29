//! Copies the state directory, the destination and the server's data at one moment, as a crash would leave them.
//!
//! Effects and commits hold the gate shared, and the camera holds it exclusively. So no picture combines an
//! incomplete commit with a later state of the archive. Summaries and the lines of rejected objects are written
//! without the gate. They are written before or after the commits that depend on them, so a crash may leave them in
//! any state.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, RwLock};

use elysiactl::error::Result;
use elysiactl::event::{Event, Reporter};
use elysiactl::job::LaneId;
use elysiactl::sandbox::{Sandbox, Snapshot};
use elysiactl::testing::journal::{Entry, Store};
use elysiactl::testing::storage::{AppendFile, Handle, Storage, Written};

/// A batch: the number of its lane and its sequence number there.
pub type BatchId = (LaneId, u64);

/// One moment of a run.
#[derive(Clone)]
pub struct Picture {
    /// A description of the moment.
    pub moment: String,
    /// The copy of the live folder.
    pub folder: PathBuf,
    pub server: Snapshot,
    /// The address of the server.
    pub url: String,
    pub told: Told,
}

/// What the run had reported until then.
#[derive(Clone, Debug, Default)]
pub struct Told {
    pub applied: BTreeSet<BatchId>,
    pub committed: BTreeSet<BatchId>,
    /// The number of times that each batch was applied.
    pub applications: usize,
    /// True if the job was finished.
    pub is_finished: bool,
}

impl Told {
    pub fn hear(&mut self, event: &Event<'_>) {
        match event {
            Event::Applied { lane, seq, .. } => {
                self.applied.insert((*lane, *seq));
                self.applications += 1;
            }
            Event::Committed { lane, seq, .. } => {
                self.committed.insert((*lane, *seq));
            }
            Event::Finished { .. } => self.is_finished = true,
            _ => {}
        }
    }
}

pub struct Camera {
    /// The folder that is copied.
    live: PathBuf,
    album: PathBuf,
    gate: RwLock<()>,
    server_gate: Arc<tokio::sync::RwLock<()>>,
    server: elysiactl::sandbox::Store,
    url: String,
    told: Mutex<Told>,
    pictures: Mutex<Vec<Picture>>,
}

impl Camera {
    /// Copies the folder `live` and the data of the sandbox to folders below `album`.
    pub fn aim(live: &Path, album: &Path, sandbox: &Sandbox) -> Arc<Self> {
        Arc::new(Camera {
            live: live.to_owned(),
            album: album.to_owned(),
            gate: RwLock::default(),
            server_gate: sandbox.gate(),
            server: sandbox.store().clone(),
            url: sandbox.url(),
            told: Mutex::default(),
            pictures: Mutex::default(),
        })
    }

    pub fn take_pictures(&self) -> Vec<Picture> {
        std::mem::take(&mut self.pictures.lock().unwrap())
    }

    pub fn shoot(&self, moment: String) {
        // Called from async tasks and from plain threads. Both may wait here without blocking other tasks.
        tokio::task::block_in_place(|| self.shoot_alone(moment));
    }

    fn shoot_alone(&self, moment: String) {
        let _alone = self.gate.write().unwrap();
        let _server = self.server_gate.blocking_write();
        let mut pictures = self.pictures.lock().unwrap();
        let folder = self.album.join(pictures.len().to_string());
        copy_all(&self.live, &folder);
        pictures.push(Picture {
            moment,
            folder,
            server: self.server.snapshot(),
            url: self.url.clone(),
            told: self.told.lock().unwrap().clone(),
        });
    }

    /// Takes a picture before a change, and none during it.
    fn change<T>(&self, moment: impl FnOnce() -> String, change: impl FnOnce() -> T) -> T {
        self.shoot(moment());
        tokio::task::block_in_place(|| {
            let _shared = self.gate.read().unwrap();
            change()
        })
    }
}

impl Reporter for Camera {
    fn event(&self, event: &Event<'_>) {
        self.told.lock().unwrap().hear(event);
        let moment = format!("{event:?}");
        self.shoot(moment.chars().take(90).collect());
    }
}

/// A journal that takes a picture around every commit.
pub struct WatchedStore(pub Arc<Camera>, pub Box<dyn Store>);

impl Store for WatchedStore {
    fn append(&mut self, entries: &[Entry]) -> Result<()> {
        let WatchedStore(camera, inner) = self;
        camera.change(|| "before a commit".to_owned(), || inner.append(entries))?;
        camera.shoot("after a commit".to_owned());
        Ok(())
    }

    fn last_number(&self) -> u64 {
        self.1.last_number()
    }
}

/// A storage that takes a picture before every change.
pub struct WatchedStorage(pub Arc<Camera>, pub Arc<dyn Storage>);

impl WatchedStorage {
    fn change<T>(&self, what: &str, key: &str, change: impl FnOnce(&dyn Storage) -> T) -> T {
        self.0
            .change(|| format!("before {what} of {key}"), || change(&*self.1))
    }
}

impl Storage for WatchedStorage {
    fn make_folder(&self, key: &str) -> Result<()> {
        self.change("the making", key, |inner| inner.make_folder(key))
    }

    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        self.change("the put", key, |inner| inner.put(key, bytes))
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        self.change("the writing", key, |inner| inner.write(key, bytes))
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        let file = self.change("the opening", key, |inner| inner.append_file(key))?;
        Ok(Box::new(WatchedFile(self.0.clone(), file)))
    }

    fn read(&self, key: &str) -> Result<Box<dyn Handle>> {
        self.1.read(key)
    }

    fn exists(&self, key: &str) -> Result<bool> {
        self.1.exists(key)
    }

    fn is_folder(&self, key: &str) -> Result<bool> {
        self.1.is_folder(key)
    }

    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        self.1.list(folder)
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.change("the renaming", from, |inner| inner.rename(from, to))
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        self.change("the replacement", from, |inner| inner.replace(from, to))
    }

    fn remove(&self, key: &str) -> Result<()> {
        self.change("the removal", key, |inner| inner.remove(key))
    }

    fn remove_empty(&self, folder: &str) -> Result<()> {
        self.change("the removal", folder, |inner| inner.remove_empty(folder))
    }

    fn sync_folder(&self, key: &str) -> Result<()> {
        self.1.sync_folder(key)
    }

    fn check_writable(&self) -> Result<Option<String>> {
        self.1.check_writable()
    }

    fn check_permitted(&self) -> Result<()> {
        self.1.check_permitted()
    }

    fn free_bytes(&self) -> Result<u64> {
        self.1.free_bytes()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.1.path(key)
    }
}

struct WatchedFile(Arc<Camera>, Box<dyn AppendFile>);

impl Handle for WatchedFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        self.1.read_exact_at(buffer, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> std::io::Result<usize> {
        self.1.read_at(buffer, offset)
    }

    fn length(&self) -> Result<u64> {
        self.1.length()
    }
}

impl AppendFile for WatchedFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        self.0.change(
            || format!("before {} bytes are written at {offset}", bytes.len()),
            || self.1.write_at(bytes, offset),
        )
    }

    fn truncate(&self, length: u64) -> Result<()> {
        self.0.change(
            || format!("before a cut at {length}"),
            || self.1.truncate(length),
        )
    }

    fn sync(&self) -> Result<()> {
        self.1.sync()
    }
}

/// Copies a folder with its content. Files that are renamed or deleted during the copy are left out; a crash may have
/// the same result.
pub fn copy_all(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        match entry.file_type().map(|sort| sort.is_dir()) {
            Ok(true) => copy_all(&entry.path(), &to),
            _ => match std::fs::copy(entry.path(), &to) {
                Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied.unwrap()),
            },
        }
    }
}

/// The pictures to resume from, with their numbers.
pub fn sample(pictures: &[Picture]) -> Vec<(usize, &Picture)> {
    let numbers = support::sample::one_in(30, 0..pictures.len());
    numbers.map(|it| (it, &pictures[it])).collect()
}
