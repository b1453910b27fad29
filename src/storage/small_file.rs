//! Reads and writes the small JSON files beside archives.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Kind, Result};
use crate::storage::Storage;

/// The size limit, in bytes, for reading a small JSON file whose number of members is fixed.
pub(crate) const MAX_SMALL_FILE_BYTES: u64 = 64 << 10;

/// Reads a file. Returns `None` if it does not exist, and an empty vector if it is longer than `limit`.
pub(crate) fn read_bytes(storage: &dyn Storage, key: &str, limit: u64) -> Result<Option<Vec<u8>>> {
    // In one request, because another run may replace or delete it at any moment.
    match storage.read_whole(key, limit) {
        Err(error) if error.kind() == Kind::NotFound => Ok(None),
        // Too long, or replaced by a shorter one while it was read.
        Err(error) if error.kind() == Kind::Difference => Ok(Some(Vec::new())),
        bytes => bytes.map(Some),
    }
}

/// Reads and parses a JSON file; `None` if it does not exist or this version cannot parse it.
pub(crate) fn read_json_if_valid<T: DeserializeOwned>(
    storage: &dyn Storage,
    key: &str,
) -> Result<Option<T>> {
    let bytes = read_bytes(storage, key, MAX_SMALL_FILE_BYTES)?;
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

pub(crate) fn to_bytes(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(|cause| {
        Error::new(Kind::Failed, "cannot describe an archive as JSON").with_cause(cause)
    })
}
