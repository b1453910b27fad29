//! Reads and writes the stored files of a checkpoint: a folder for each log, with its numbered records and, in `data`,
//! the blobs that are too large for a record.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::cipher::{Cipher, KeyName, Keys};
use super::packs::{Files, Packs};
use super::record::{self, Blob, Content, EncryptedFolders, Folder, Folders, Head, Segment};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::journal::store::record::{decode, encode};
use crate::retry::Policy;
use crate::storage::small_file::read_bytes;
use crate::storage::{self, Storage};
use crate::sync::Mutex;

/// The most bytes that are read of a record or a blob.
const LONGEST: u64 = 1 << 30;

/// The size, in bytes, of the longest file that a checkpoint record stores inline. A longer file becomes a separate
/// blob, so that records stay small.
const LONGEST_INLINE: usize = 32 << 10;

/// How long a process waits for the checkpoint's store when it checks whether it still owns a log.
const LOOK: Duration = Duration::from_secs(3);

/// The folder with the logs of all jobs and runs that are not partitioned.
pub(super) const JOBS: &str = "jobs";

/// The suffix of the name of an encrypted blob.
const ENCRYPTED: &str = ".encrypted";

/// The name of the file with which a process tests whether an append-only store honours conditional writes.
const PROBE: &str = ".conditions";

pub(super) struct CheckpointStore {
    pub place: PathBuf,
    storage: Mutex<Arc<dyn Storage>>,
    /// The checkpoint's storage with a short retry limit, for checking whether this process still owns a log. It is
    /// opened on first use, because most processes never need it.
    hasty: OnceLock<Arc<dyn Storage>>,
    has_conditions: AtomicBool,
    /// True if the checkpoint is append-only, so that this process neither deletes nor replaces a file there.
    pub is_append_only: AtomicBool,
    pub keys: Mutex<Option<Keys>>,
    /// The encryption key of each job whose last record was encrypted, by the prefix of the job's logs.
    found_keys: Mutex<BTreeMap<String, KeyName>>,
    /// The encryption key for the logs that have none, if this process has no key of its own.
    pub fallback_key: OnceLock<KeyName>,
    /// True if this process can do without the finished jobs whose wrapped keys it cannot open.
    pub ignores_wrapped_keys: AtomicBool,
}

impl CheckpointStore {
    /// Opens the storage of the checkpoint at `place`, without sending a request.
    pub fn open(place: &Path) -> Result<Self> {
        Ok(CheckpointStore {
            place: place.to_owned(),
            storage: Mutex::new(storage::open_without_append_only_guard(
                place,
                &storage::hurried(),
                false,
            )?),
            hasty: OnceLock::new(),
            has_conditions: AtomicBool::new(!storage::is_remote(place)),
            is_append_only: AtomicBool::new(false),
            keys: Mutex::default(),
            found_keys: Mutex::default(),
            fallback_key: OnceLock::new(),
            ignores_wrapped_keys: AtomicBool::new(false),
        })
    }

    pub fn set_retry_policy(&self, policy: &Policy) -> Result<()> {
        *self.storage.lock() = storage::open_without_append_only_guard(&self.place, policy, false)?;
        Ok(())
    }

    pub fn storage(&self) -> Arc<dyn Storage> {
        self.storage.lock().clone()
    }

    /// Lists the names in a folder of the checkpoint.
    pub fn list_names(&self, folder: &str) -> Result<Vec<String>> {
        let listed = self.storage().list(folder)?.into_iter();
        Ok(listed.map(|(name, _)| name).collect())
    }

    /// The numbers of the records of a log, in order.
    pub fn list_record_numbers(&self, log: &str) -> Result<Vec<u64>> {
        let names = self.list_names(log)?;
        let mut numbers: Vec<u64> = names.iter().filter_map(|it| it.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads and decrypts one record of a log; `None` if there is no record with this number.
    pub fn read_record(&self, log: &str, number: u64) -> Result<Option<(Head, Folders)>> {
        self.read_record_from_storage(&*self.storage(), log, number, |it| {
            self.decrypt_folders(log, it)
        })
    }

    fn decrypt_folders(&self, log: &str, folders: EncryptedFolders) -> Result<Folders> {
        let starts_jobs = self.keys.lock().as_ref().is_some_and(|it| it.starts_jobs);
        let is_ignored =
            folders.key.is_wrapped() && self.ignores_wrapped_keys.load(Ordering::Relaxed);
        let is_finished = folders.are_finished && log.starts_with(JOBS);
        let is_dispensable = (starts_jobs || is_ignored) && is_finished;
        let cipher = self.cipher()?;
        match cipher.decrypt(&folders.key, &folders.stored, !is_finished) {
            Err(error) if error.kind() == Kind::Unauthorised && is_dispensable => {
                Ok(Folders::new())
            }
            Err(error) => Err(error),
            Ok(plain) => {
                self.found_keys
                    .lock()
                    .insert(log_name_job_prefix(log), folders.key);
                record::decode_folders(&plain)
            }
        }
    }

    fn cipher(&self) -> Result<&'static dyn Cipher> {
        let cipher = self.keys.lock().as_ref().map(|it| it.cipher);
        cipher.ok_or_else(|| Error::new(Kind::Incompatible, "it is encrypted"))
    }

    /// Encrypts bytes for a log, and returns the name of the key with the result; `None` if the log is not encrypted.
    fn encrypt_if_key_known(&self, log: &str, plain: &[u8]) -> Result<Option<(KeyName, Vec<u8>)>> {
        let Some(key) = self.key_of_log(log) else {
            return Ok(None);
        };
        let stored = self.cipher()?.encrypt(&key, plain)?;
        Ok(Some((key, stored)))
    }

    /// The key with which this process encrypts a log: its own, that of the log's last record, or the fallback.
    pub fn key_of_log(&self, log: &str) -> Option<KeyName> {
        let found = || {
            self.found_keys
                .lock()
                .get(&log_name_job_prefix(log))
                .cloned()
        };
        let fallback = || self.fallback_key.get().cloned();
        self.own_key().or_else(found).or_else(fallback)
    }

    pub fn own_key(&self) -> Option<KeyName> {
        self.keys.lock().as_ref().and_then(|it| it.own.clone())
    }

    /// Reads only the head of a record, which needs no encryption key; `None` if there is no such record. It gives up
    /// on the store after [`LOOK`].
    pub fn read_record_head(&self, log: &str, number: u64) -> Result<Option<Head>> {
        let hasty = match self.hasty.get() {
            Some(hasty) => hasty,
            None => {
                let policy = Policy {
                    patience: Some(LOOK),
                    ..Policy::default()
                };
                let opened = storage::open_without_append_only_guard(&self.place, &policy, false)?;
                self.hasty.get_or_init(|| opened)
            }
        };
        Ok(self
            .read_record_from_storage(&**hasty, log, number, |_| Ok(Folders::new()))?
            .map(|(head, _)| head))
    }

    /// Reads and decodes one record of a log through `storage`; `None` if there is no record with this number.
    /// `decrypt` is called for encrypted folders.
    fn read_record_from_storage(
        &self,
        storage: &dyn Storage,
        log: &str,
        number: u64,
        decrypt: impl FnOnce(EncryptedFolders) -> Result<Folders>,
    ) -> Result<Option<(Head, Folders)>> {
        let key = record_storage_key(log, number);
        let bytes = read_bytes(storage, &key, LONGEST)?;
        let record = bytes.map(|bytes| record::decode_record(&bytes, log, number, decrypt));
        record
            .transpose()
            .map_err(|error| self.unusable_file_error(log, &key, error))
    }

    /// Stores a new record under the number in `head`. Returns false if a record with that number exists.
    pub fn try_create_record(&self, head: &Head, folders: &Folders) -> Result<bool> {
        let storage = self.storage();
        let key = record_storage_key(&head.log, head.number);
        let bytes = match self.encrypt_if_key_known(&head.log, &record::encode_folders(folders)?)? {
            Some((key, stored)) => record::encode_encrypted_record(head, folders, key, stored)?,
            None => record::encode_record(head, folders)?,
        };
        if storage::is_remote(&self.place) {
            self.check_conditional_writes_work()?;
            return storage.create(&key, &bytes);
        }
        // The record is created through a hard link, because only that is exclusive on network file systems, too.
        let own = format!("{}/.{}.tmp", head.log, uuid::Uuid::new_v4().simple());
        storage.make_folder(&head.log)?;
        let linked = storage.write(&own, &bytes).and_then(|file| {
            file.sync()?;
            match fs::hard_link(storage.path(&own), storage.path(&key)) {
                Err(cause) if cause.kind() == ErrorKind::AlreadyExists => Ok(false),
                linked => linked
                    .map(|()| true)
                    .doing(|| format!("cannot create the link `{}`", storage.path(&key).display()))
                    .map_err(|error| match error.kind() {
                        Kind::Failed => error.with_hint("--checkpoint needs a file system with hard links, or an object store such as s3://BUCKET/PREFIX"),
                        _ => error,
                    }),
            }
        });
        storage.remove(&own)?;
        storage.sync_folder(&head.log).and(linked)
    }

    /// Fails if the checkpoint's store ignores conditions on writes, so that two processes could both create the same
    /// record.
    pub fn check_conditional_writes_work(&self) -> Result<()> {
        if self.has_conditions.load(Ordering::Relaxed) {
            return Ok(());
        }
        let storage = self.storage();
        let create = || storage.create(PROBE, uuid::Uuid::new_v4().as_bytes());
        let ignores_them = if self.is_append_only.load(Ordering::Relaxed) {
            create()? && create()?
        } else {
            storage.check_writable()?.is_some()
        };
        if ignores_them {
            let message = format!(
                "`{}` ignores conditions on writes, so it cannot keep two processes of a job apart",
                self.place.display()
            );
            return Err(Error::new(Kind::Incompatible, message)
                .with_kept("nothing was changed")
                .with_hint("pass another store, or a shared folder, with --checkpoint"));
        }
        self.has_conditions.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub fn delete_record(&self, log: &str, number: u64) -> Result<()> {
        self.delete_unless_append_only(&record_storage_key(log, number))
    }

    /// Deletes a file or a folder of the checkpoint that is no longer needed. It does nothing if the checkpoint is
    /// append-only.
    pub fn delete_unless_append_only(&self, key: &str) -> Result<()> {
        if self.is_append_only.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.storage().remove(key)
    }

    /// Stores `bytes` as a new blob of the log, encrypted if the log is, and returns the reference to that blob. The
    /// blob's name begins with `start`.
    pub fn put_blob(&self, log: &str, start: &str, bytes: &[u8]) -> Result<Blob> {
        let storage = self.storage();
        let folder = blob_folder(log);
        let key = format!("{folder}/{start}{}", uuid::Uuid::new_v4().simple());
        storage.make_folder(&folder)?;
        let encrypted = self
            .encrypt_if_key_known(log, bytes)?
            .map(|it| encode(&it))
            .transpose()?;
        let key = key + encrypted.as_ref().map_or("", |_| ENCRYPTED);
        storage.put(&key, encrypted.as_deref().unwrap_or(bytes))?;
        let hash = *blake3::hash(bytes).as_bytes();
        Ok(Blob { key, hash })
    }

    /// Prepares the bytes of a file for a record: short ones inline, and long ones as a blob whose name begins with
    /// `start`. The `known` blob is reused if it has the same bytes.
    pub fn store_inline_or_as_blob(
        &self,
        log: &str,
        start: &str,
        bytes: Vec<u8>,
        known: Option<&Content>,
    ) -> Result<Content> {
        Ok(match known {
            _ if bytes.len() <= LONGEST_INLINE => Content::Inline(bytes),
            Some(Content::Blob(blob)) if blob.hash == *blake3::hash(&bytes).as_bytes() => {
                Content::Blob(blob.clone())
            }
            _ => Content::Blob(self.put_blob(log, start, &bytes)?),
        })
    }

    pub fn read_inline_or_blob(&self, log: &str, content: &Content) -> Result<Vec<u8>> {
        match content {
            Content::Inline(bytes) => Ok(bytes.clone()),
            Content::Blob(blob) => self.read_blob(log, blob),
        }
    }

    pub fn read_history_segment(&self, log: &str, blob: &Blob) -> Result<Segment> {
        decode(&self.read_blob(log, blob)?)
            .map_err(|error| self.unusable_file_error(log, &blob.key, error))
    }

    /// Reads the packs of a recorded folder.
    pub fn read_packs(&self, log: &str, folder: &Folder) -> Result<Packs> {
        Packs::read(folder, |blob| {
            let unusable = |error| self.unusable_file_error(log, &blob.key, error);
            let files: Files = decode(&self.read_blob(log, blob)?).map_err(unusable)?;
            if !files.keys().all(|name| record::is_safe_file_name(name)) {
                let why = "it names a file outside of its job";
                return Err(unusable(Error::new(Kind::JournalDamaged, why)));
            }
            Ok(files)
        })
    }

    fn read_blob(&self, log: &str, Blob { key, hash }: &Blob) -> Result<Vec<u8>> {
        let is_inside = key.split('/').all(record::is_safe_file_name);
        let bytes = is_inside.then(|| read_bytes(&*self.storage(), key, LONGEST));
        let plain = |stored: Vec<u8>| {
            if !key.ends_with(ENCRYPTED) {
                return Ok(stored);
            }
            let (name, stored): (KeyName, Vec<u8>) = decode(&stored)?;
            self.cipher()?.decrypt(&name, &stored, false)
        };
        let bytes = bytes.transpose()?.flatten().map(plain).transpose();
        let why = match bytes.map_err(|error| self.unusable_file_error(log, key, error))? {
            Some(bytes) if blake3::hash(&bytes).as_bytes() == hash => return Ok(bytes),
            Some(_) => "it does not match its checksum",
            None => "it is missing",
        };
        Err(self.unusable_file_error(log, key, Error::new(Kind::JournalDamaged, why)))
    }

    /// Adds to an error which file of the checkpoint cannot be used, and how to start its job over.
    pub fn unusable_file_error(&self, log: &str, key: &str, error: Error) -> Error {
        let storage = self.storage();
        let start_over = format!(
            "to start over, delete `{}`; blocked writes and activated tenants of its job are then not undone",
            storage.path(log).display()
        );
        let error = if error.hint().is_some() {
            error
        } else {
            error.with_hint(start_over)
        };
        let path = storage.path(key);
        error
            .within(format!("cannot use the checkpoint `{}`", path.display()))
            .with_kept("nothing was changed")
    }
}

/// The folder with the blobs of a log.
pub(super) fn blob_folder(log: &str) -> String {
    format!("{log}/data")
}

fn record_storage_key(log: &str, number: u64) -> String {
    format!("{log}/{number:010}")
}

/// Returns the prefix that the names of the logs of a job and of its shares have in common.
fn log_name_job_prefix(log: &str) -> String {
    log.split_inclusive('/').take(2).collect()
}
