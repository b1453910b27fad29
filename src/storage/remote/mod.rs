//! A bucket of S3, Google Cloud Storage or Azure, or a prefix in it.
//!
//! Objects are written whole: they exist with all their bytes or not at all. There are no renames and no real
//! folders; a folder is the part of a key before a `/`.

pub(super) mod address;
mod azure;
mod client;
mod conditions;
mod download;
mod foreign_replies;
mod kept;
mod listing;
mod lost_route;
pub(super) mod meaning;
mod profile;
mod removal;
mod renewal;
mod reply;
mod requests;
pub(super) mod service;
mod settings;
mod transport;

use std::collections::HashSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use jiff::Timestamp;
use object_store::list::PaginatedListOptions;
use object_store::path::Path;
use object_store::{
    GetOptions, GetResult, ListResult, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutPayload,
};

use self::address::BucketAddress;
use self::client::BucketClient;
use self::download::DownloadRequest;
use self::kept::DownloadCache;
use self::meaning::StoreOperation;
use self::reply::StoreErrorReply;
use self::requests::RequestRunner;
use self::transport::{InArchiveTier, LockedUntil};
use super::{
    AlreadyDurable, AppendFile, Handle, Storage, Swapped, Written, file_too_long_error,
    none_if_not_found,
};
use crate::error::{Error, Kind, Reaction, Result};
use crate::retry::{Policy, pause_before_second_reading};
use crate::sync::Mutex;

/// The minimum number of bytes that a read of a large object requests.
const READ_AHEAD_BYTES: u64 = 4 << 20;

/// How often a read is retried if the store does not find an object that this process has written.
const NOT_FOUND_RETRIES: u32 = 3;

/// How long a client is reused for new jobs. A new client picks up credentials that were renewed in their file.
const CLIENT_REUSE_TIME: Duration = Duration::from_mins(5);

/// The key of the test object for write checks. If a killed run leaves the object behind, the next run removes it.
const WRITE_PROBE_KEY: &str = ".elysiactl-probe";

/// A prefix of a bucket, used as a destination. Cheap to clone.
#[derive(Clone)]
pub(super) struct RemoteStorage {
    client: Arc<BucketClient>,
    requests: RequestRunner,
    /// Hashes of the keys that this process has put and not removed.
    written: Arc<Mutex<HashSet<u64>>>,
    /// Whether the store honours conditions, once that is known.
    has_conditions: Arc<Mutex<Option<bool>>>,
    /// True if an upload that is cut or times out is not retried; see [`Storage::impatient`].
    is_impatient: bool,
    kept: Arc<OnceLock<DownloadCache>>,
}

impl RemoteStorage {
    pub fn open(address: &BucketAddress, policy: &Policy) -> Result<Self> {
        Ok(RemoteStorage {
            client: Arc::new(BucketClient::new(address)?),
            requests: RequestRunner::new(policy.clone())?,
            written: Arc::default(),
            has_conditions: Arc::default(),
            is_impatient: false,
            kept: Arc::default(),
        })
    }

    /// A storage for another job that shares these connections; `None` if the client is too old to be reused.
    pub fn reuse_connections_if_recent(&self, policy: &Policy) -> Option<Self> {
        (self.client.created.elapsed() < CLIENT_REUSE_TIME).then(|| RemoteStorage {
            requests: self.requests.with_policy(policy.clone()),
            written: Arc::default(),
            kept: Arc::default(),
            ..self.clone()
        })
    }

    fn object_path(&self, key: &str) -> Result<Path> {
        let whole = format!("{}/{key}", self.client.address.prefix);
        Path::parse(whole.trim_matches('/')).map_err(|cause| {
            let message = format!("`{key}` cannot be the name of an object");
            Error::new(Kind::Usage, message).with_cause(cause)
        })
    }

    /// Sends a request about the object `key`.
    fn send<T, F>(
        &self,
        action: StoreOperation,
        key: &str,
        request: impl Fn(Arc<dyn ObjectStore>, Path) -> F + Send + Sync + 'static,
    ) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let client = self.client.clone();
        let location = self.object_path(key)?;
        let doing = format!("cannot {} `{}`", action.verb(), self.path(key).display());
        let is_impatient = self.is_impatient && action == StoreOperation::Write;
        let shared = Arc::new((client, location, doing, request));
        self.requests
            .run_blocking_with_retries("use the object store", move || {
                let shared = shared.clone();
                async move {
                    let (client, location, doing, request) = &*shared;
                    let request = |store| request(store, location.clone());
                    match client.send_with_fallbacks(action, doing, request).await {
                        Err(error) if is_impatient && meaning::is_broken_or_timed_out(&error) => {
                            Ok(Err(error.with_reaction(Reaction::TimedOut { after: None })))
                        }
                        outcome => outcome.map(Ok),
                    }
                }
            })?
    }

    /// Sends a read request with [`RemoteStorage::send`]. Retries "not found" for an object that this process has written,
    /// because some stores show a new object only after a moment.
    fn send_read_awaiting_own_writes<T, F>(
        &self,
        key: &str,
        request: impl Fn(Arc<dyn ObjectStore>, Path) -> F + Send + Sync + 'static,
    ) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let is_ours = self.written.lock().contains(&key_hash(key));
        let looks = Arc::new(AtomicU32::new(if is_ours { NOT_FOUND_RETRIES } else { 0 }));
        self.send(StoreOperation::Read, key, move |store, location| {
            let outcome = request(store, location);
            let looks = looks.clone();
            let take_one = |left: u32| left.checked_sub(1);
            async move {
                match outcome.await {
                    Err(object_store::Error::NotFound { .. })
                        if looks
                            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, take_one)
                            .is_ok() =>
                    {
                        Err(not_yet_visible_error())
                    }
                    outcome => outcome,
                }
            }
        })
    }

    /// Downloads an object of at most `limit` bytes, or a range of it. All bytes come from one version of the object.
    /// After a broken connection, the download continues at its offset.
    fn download(&self, key: &str, range: Option<Range<u64>>, limit: u64) -> Result<Vec<u8>> {
        let attempt = |range, may_continue| {
            let wanted = DownloadRequest {
                range,
                limit,
                may_continue,
            };
            self.send_read_awaiting_own_writes(key, move |store, location| {
                let wanted = wanted.clone();
                async move { download::download_once(&*store, &location, wanted).await }
            })
        };
        let mut all = attempt(range.clone(), true)?;
        while !all.rest.is_empty() {
            match attempt(Some(all.rest.clone()), true) {
                Ok(more) if (&more.tag, more.length) == (&all.tag, all.length) => {
                    all.bytes.extend(more.bytes);
                    all.rest = more.rest;
                }
                Err(error) if error.kind() != Kind::Failed => return Err(error),
                // The object was replaced, perhaps by one that ends before the offset.
                _ => all = attempt(range.clone(), false)?,
            }
        }
        if all.length > limit {
            return Err(file_too_long_error(&self.path(key), all.length));
        }
        Ok(all.bytes)
    }

    /// True if the store honours conditional writes. Asks the store once; the answer holds for all clones.
    fn supports_conditional_writes(&self) -> Result<bool> {
        if let Some(known) = *self.has_conditions.lock() {
            return Ok(known);
        }
        let probe = |key: &str| {
            let are_honoured = self.send(
                StoreOperation::Write,
                key,
                conditions::probe_conditional_write_support,
            )?;
            self.remove_file(key).map(|()| are_honoured)
        };
        // Another run may remove the common probe at any moment, which makes a store look careless.
        let own = format!("{WRITE_PROBE_KEY}-{}", uuid::Uuid::new_v4().simple());
        let are_honoured = probe(WRITE_PROBE_KEY)? || probe(&own)?;
        *self.has_conditions.lock() = Some(are_honoured);
        Ok(are_honoured)
    }
}

/// Calls `read`, and once more after a pause if it does not find the file `key` of a folder archive. One wrong answer
/// would otherwise mark that archive as damaged, and `latest` would mean an older one.
fn confirm_if_not_found<T>(key: &str, read: impl Fn() -> Result<T>) -> Result<T> {
    let is_in_archive = key.contains('/') && !key.starts_with('.');
    match read() {
        Err(error) if error.kind() == Kind::NotFound && is_in_archive => {
            pause_before_second_reading();
            read()
        }
        outcome => outcome,
    }
}

/// The names of the files and subfolders in the listing `pages` of `folder`, sorted, with their lengths in bytes.
fn listing_entries(pages: &[ListResult], folder: &Path) -> Vec<(String, u64)> {
    let name = |path: &Path| path.filename().unwrap_or_default().to_owned();
    // Some tools mark a folder with an empty object whose key ends in a slash.
    let objects = pages
        .iter()
        .flat_map(|it| &it.objects)
        .filter(|it| it.location != *folder);
    let objects = objects.map(|object| (name(&object.location), object.size));
    let folders = pages
        .iter()
        .flat_map(|it| &it.common_prefixes)
        .map(|path| (name(path), 0));
    let mut found: Vec<(String, u64)> = objects.chain(folders).collect();
    found.sort();
    found.dedup();
    found
}

/// Requests the metadata of an object. A refused HEAD has no body, so a GET follows, which gives the reason or
/// succeeds.
async fn head_with_get_fallback(
    store: &dyn ObjectStore,
    location: &Path,
) -> object_store::Result<GetResult> {
    let options = GetOptions::new().with_head(true);
    match store.get_opts(location, options).await {
        Err(cause)
            if StoreErrorReply::from_client_error(&cause)
                .is_some_and(|it| matches!(it.status, 400 | 403)) =>
        {
            store.get(location).await
        }
        outcome => outcome,
    }
}

/// Requests the metadata of an object like [`head_with_get_fallback`], but fails as a download would if the object is
/// in an archive tier. Unlike a download, this does not count as an access, which would keep the object out of that
/// tier.
async fn head_rejecting_archive_tier(
    store: &dyn ObjectStore,
    location: &Path,
) -> object_store::Result<ObjectMeta> {
    let about = head_with_get_fallback(store, location).await?;
    if about.extensions.get::<InArchiveTier>().is_none() {
        return Ok(about.meta);
    }
    Err(object_store::Error::Generic {
        store: "store",
        source: Box::new(StoreErrorReply {
            status: 403,
            code: "InvalidObjectState".to_owned(),
            ..StoreErrorReply::default()
        }),
    })
}

/// A 64-bit hash of a key. An archive has many parts, and their hashes take less memory than their keys.
fn key_hash(key: &str) -> u64 {
    let hash = blake3::hash(key.as_bytes());
    hash.as_bytes()[..8]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// The transient error for an object that was written but is not visible yet.
fn not_yet_visible_error() -> object_store::Error {
    let why = std::io::Error::other("the store does not show the object yet");
    object_store::Error::Generic {
        store: "store",
        source: Box::new(why),
    }
}

impl Storage for RemoteStorage {
    fn make_folder(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        let payload = PutPayload::from(Bytes::copy_from_slice(bytes));
        self.send(StoreOperation::Write, key, move |store, location| {
            let payload = payload.clone();
            async move { store.put(&location, payload).await.map(drop) }
        })?;
        self.written.lock().insert(key_hash(key));
        Ok(())
    }

    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        if *self.has_conditions.lock() != Some(false) {
            let content = Bytes::copy_from_slice(bytes);
            let created = self.send(StoreOperation::Write, key, move |store, location| {
                conditions::create_if_absent(store, location, content.clone())
            })?;
            match created {
                Swapped::Yes => {
                    self.written.lock().insert(key_hash(key));
                    return Ok(true);
                }
                Swapped::No(_) => return Ok(false),
                Swapped::Unsupported => *self.has_conditions.lock() = Some(false),
            }
        }
        self.put(key, bytes).map(|()| true)
    }

    fn swap(&self, key: &str, from: Option<&[u8]>, to: &[u8]) -> Result<Swapped> {
        if !self.supports_conditional_writes()? {
            return Ok(Swapped::Unsupported);
        }
        let from = from.map(Bytes::copy_from_slice);
        let to = Bytes::copy_from_slice(to);
        let swapped = self.send(StoreOperation::Write, key, move |store, location| {
            conditions::compare_and_swap(store, location, from.clone(), to.clone())
        })?;
        if swapped == Swapped::Yes {
            self.written.lock().insert(key_hash(key));
        }
        Ok(swapped)
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        self.put(key, bytes)?;
        Ok(Box::new(AlreadyDurable))
    }

    fn impatient(&self) -> Option<Arc<dyn Storage>> {
        Some(Arc::new(RemoteStorage {
            is_impatient: true,
            ..self.clone()
        }))
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        let message = format!(
            "cannot append to `{}`: object stores do not support this",
            self.path(key).display()
        );
        Err(Error::new(Kind::Usage, message).with_hint("choose --format jsonl"))
    }

    fn read(&self, key: &str) -> Result<Box<dyn Handle>> {
        let about = confirm_if_not_found(key, || {
            self.send_read_awaiting_own_writes(key, |store, location| async move {
                head_rejecting_archive_tier(&*store, &location).await
            })
        })?;
        Ok(Box::new(RemoteObject {
            length: about.size,
            version: format!(
                "{} {} {}",
                about.size,
                about.last_modified,
                about.e_tag.unwrap_or_default()
            ),
            remote: self.clone(),
            key: key.to_owned(),
            window: Mutex::default(),
        }))
    }

    fn keep_downloads(&self, file: std::fs::File) {
        self.kept.get_or_init(|| DownloadCache::new(file));
    }

    /// Downloads a whole object. Does not ask for the length first, because a small object may be replaced at any time.
    fn read_whole(&self, key: &str, limit: u64) -> Result<Vec<u8>> {
        self.download(key, None, limit)
    }

    fn exists(&self, key: &str) -> Result<bool> {
        Ok(self.has_file(key)? || self.is_folder(key)?)
    }

    fn has_file(&self, key: &str) -> Result<bool> {
        let about = self.send_read_awaiting_own_writes(key, |store, location| async move {
            head_with_get_fallback(&*store, &location).await.map(drop)
        });
        Ok(none_if_not_found(about)?.is_some())
    }

    fn is_folder(&self, key: &str) -> Result<bool> {
        self.send(StoreOperation::List, key, |store, location| async move {
            let mut objects = store.list(Some(&location));
            objects
                .next()
                .await
                .transpose()
                .map(|first| first.is_some())
        })
    }

    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        self.send(StoreOperation::List, folder, |store, location| async move {
            let listed = store.list_with_delimiter(Some(&location)).await?;
            Ok(listing_entries(&[listed], &location))
        })
    }

    fn list_starting(&self, start: &str) -> Result<Vec<(String, u64)>> {
        // These begin names, but are no names themselves. MinIO refuses a dot as the last segment even of a prefix.
        if matches!(start, "" | "." | "..") {
            let mut entries = self.list("")?;
            entries.retain(|(name, _)| name.starts_with(start));
            return Ok(entries);
        }
        let client = self.client.clone();
        let start = self.object_path(start)?.to_string();
        self.send(StoreOperation::List, "", move |_, location| {
            let bucket = client.bucket();
            let start = start.clone();
            async move {
                let mut pages = Vec::new();
                let mut page_token = None;
                loop {
                    let options = PaginatedListOptions {
                        delimiter: Some("/".into()),
                        page_token,
                        ..PaginatedListOptions::default()
                    };
                    let page = bucket.list_paginated(Some(&start), options).await?;
                    pages.push(page.result);
                    page_token = page.page_token.filter(|it| !it.is_empty());
                    if page_token.is_none() {
                        return Ok(listing_entries(&pages, &location));
                    }
                }
            }
        })
    }

    fn can_rename(&self) -> bool {
        false
    }

    fn rename(&self, from: &str, _: &str) -> Result<()> {
        let path = self.path(from);
        Err(Error::new(
            Kind::Failed,
            format!("`{}` cannot be renamed", path.display()),
        ))
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        self.rename(from, to)
    }

    fn remove(&self, key: &str) -> Result<()> {
        self.written.lock().remove(&key_hash(key));
        let service = self.client.address.service;
        let progress = self.requests.progress();
        self.send(StoreOperation::Remove, key, move |store, location| {
            removal::remove_recursively(store, location, service, progress.clone())
        })
    }

    fn remove_file(&self, key: &str) -> Result<()> {
        self.written.lock().remove(&key_hash(key));
        self.send(StoreOperation::Remove, key, |store, location| async move {
            removal::ignore_missing(store.delete(&location).await)
        })
    }

    fn locked_until(&self, key: &str) -> Result<Option<Timestamp>> {
        let lock = self.send_read_awaiting_own_writes(key, |store, location| async move {
            let about = head_with_get_fallback(&*store, &location).await?;
            Ok(about.extensions.get::<LockedUntil>().map(|lock| lock.0))
        });
        Ok(none_if_not_found(lock)?.flatten())
    }

    fn remove_empty(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn sync_folder(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn check_writable(&self) -> Result<Option<String>> {
        Ok((!self.supports_conditional_writes()?).then(|| {
            format!(
                "`{}` ignores conditions on writes; a backup waits 5 seconds for others that start at the same time",
                self.client.address
            )
        }))
    }

    fn check_permitted(&self) -> Result<()> {
        self.is_folder("").map(drop)
    }

    fn free_bytes(&self) -> Result<u64> {
        Ok(u64::MAX)
    }

    fn path(&self, key: &str) -> PathBuf {
        match key {
            "" => PathBuf::from(self.client.address.to_string()),
            key => PathBuf::from(format!("{}/{key}", self.client.address)),
        }
    }
}

struct RemoteObject {
    remote: RemoteStorage,
    key: String,
    length: u64,
    /// Identifies the version of the object; it differs after the object was replaced.
    version: String,
    /// The bytes that were read last, and their offset.
    window: Mutex<(u64, Bytes)>,
}

impl RemoteObject {
    /// Downloads the bytes from `from` up to `to`. A request for the whole object has no range, because a store may
    /// answer that one with status 200, which the client refuses.
    fn download_range(&self, from: u64, to: u64) -> Result<Vec<u8>> {
        if from > 0 || to < self.length {
            return self.remote.download(&self.key, Some(from..to), u64::MAX);
        }
        let mut bytes = self
            .remote
            .download(&self.key, None, to.max(READ_AHEAD_BYTES))?;
        // The object may have been replaced by a longer one.
        bytes.truncate(to as usize);
        Ok(bytes)
    }

    fn read_range_with_cache(&self, from: u64, to: u64) -> Result<Bytes> {
        // Hidden files, such as leases, change at any time.
        let kept = if self.key.starts_with('.') {
            None
        } else {
            self.remote.kept.get()
        };
        let name = format!("{from} {to} {} {}", self.version, self.key);
        let name = blake3::hash(name.as_bytes());
        if let Some(bytes) = kept.and_then(|kept| kept.get(&name)) {
            return Ok(bytes);
        }
        let bytes = confirm_if_not_found(&self.key, || self.download_range(from, to))?;
        if let Some(kept) = kept {
            kept.put(name, &bytes);
        }
        Ok(bytes.into())
    }
}

impl Handle for RemoteObject {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let end = offset.saturating_add(buffer.len() as u64);
        if end > self.length {
            let path = self.remote.path(&self.key);
            let message = format!("`{}` is truncated before byte {end}", path.display());
            return Err(Error::new(Kind::Difference, message));
        }
        if buffer.is_empty() {
            return Ok(());
        }
        let bytes = self.read_range_with_cache(offset, end)?;
        if bytes.len() == buffer.len() {
            buffer.copy_from_slice(&bytes)
        } else {
            return Err(Error::new(
                Kind::Difference,
                "the object store sent other bytes than requested",
            ));
        }
        Ok(())
    }

    /// Reads from the buffered range, and downloads a new range if `offset` is outside it. The new range is not cut to
    /// the known length: a small object may be replaced at any time, so it is read with one request.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> std::io::Result<usize> {
        let mut window = self.window.lock();
        let end = window.0 + window.1.len() as u64;
        if !(window.0..end).contains(&offset) {
            if offset >= self.length || buffer.is_empty() {
                return Ok(0);
            }
            let to = offset + READ_AHEAD_BYTES.max(buffer.len() as u64);
            let bytes = self.read_range_with_cache(offset, to);
            *window = (offset, bytes.map_err(std::io::Error::other)?);
        }
        let rest = window.1.slice((offset - window.0) as usize..);
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        Ok(count)
    }

    fn length(&self) -> Result<u64> {
        Ok(self.length)
    }

    fn version(&self) -> Result<Option<String>> {
        Ok(Some(self.version.clone()))
    }
}
