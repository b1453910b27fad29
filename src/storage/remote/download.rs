//! One attempt to download bytes of an object. If the connection breaks, what has arrived is kept.

use std::ops::Range;

use futures_util::StreamExt as _;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, Result};

use crate::retry::Route;

/// The minimum number of bytes after which a broken download continues. A broken attempt with fewer bytes is a failure,
/// so that it is repeated after a delay and not forever.
const MIN_PROGRESS_BYTES_TO_RESUME: usize = 16 << 10;
/// The most memory that is reserved before a download, in bytes. Memory beyond this is taken only for bytes that have
/// arrived.
const MAX_PREALLOCATED_BYTES: u64 = 16 << 20;

pub(super) struct DownloadAttemptResult {
    pub bytes: Vec<u8>,
    /// What is left to download.
    pub rest: Range<u64>,
    /// The length of the whole object.
    pub length: u64,
    pub tag: Option<String>,
}

/// The parameters of one download attempt: the byte range, the size limit, and whether a broken attempt may continue.
#[derive(Clone)]
pub(super) struct DownloadRequest {
    /// `None` for the whole object.
    pub range: Option<Range<u64>>,
    /// The maximum length of the object, in bytes. Nothing of a longer object is downloaded.
    pub limit: u64,
    /// False if a broken attempt is a failure, however far it got.
    pub may_continue: bool,
}

pub(super) async fn download_once(
    store: &dyn ObjectStore,
    location: &Path,
    wanted: DownloadRequest,
) -> Result<DownloadAttemptResult> {
    let options = GetOptions::new().with_range(wanted.range);
    let found = store.get_opts(location, options).await?;
    let Range { start, end } = found.range;
    let mut download = DownloadAttemptResult {
        bytes: Vec::new(),
        rest: end..end,
        length: found.meta.size,
        tag: found.meta.e_tag.clone(),
    };
    if download.length > wanted.limit {
        return Ok(download);
    }
    download
        .bytes
        .reserve_exact(end.saturating_sub(start).min(MAX_PREALLOCATED_BYTES) as usize);
    let may_continue = wanted.may_continue && download.tag.is_some();
    let mut pieces = found.into_stream();
    let _under_way = Route::Store.begin_transfer();
    while let Some(piece) = pieces.next().await {
        match piece {
            Ok(piece) => {
                Route::Store.note_data();
                download.bytes.extend_from_slice(&piece);
            }
            Err(_) if may_continue && download.bytes.len() >= MIN_PROGRESS_BYTES_TO_RESUME => {
                download.rest.start = start.saturating_add(download.bytes.len() as u64);
                break;
            }
            Err(cause) => return Err(cause),
        }
    }
    Ok(download)
}
