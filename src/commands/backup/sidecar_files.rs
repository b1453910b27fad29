//! The hidden files beside an archive, such as its report.
//!
//! Such a file is called a *sidecar*. `catalog/hidden_file.rs` declares the names.

use std::path::PathBuf;

use crate::archive::encryption::encrypt_for;
use crate::catalog::{ENCRYPTED_ENDING, REPEATED, hidden_file_name};
use crate::commands::backup::ARCHIVE_KEY;
use crate::error::Result;
use crate::journal::State;
use crate::storage::Storage;

/// Writes a hidden file beside an archive, and returns its path. It is encrypted if the archive is, unless it is a mere mark.
pub(super) fn write_sidecar_file(
    storage: &dyn Storage,
    state: &State,
    archive: &str,
    what: &str,
    bytes: &[u8],
) -> Result<PathBuf> {
    let mut name = hidden_file_name(archive, what);
    match ARCHIVE_KEY.of(state)? {
        Some(key) if what != REPEATED.suffix => {
            name += ENCRYPTED_ENDING;
            storage.put(&name, &encrypt_for(&[key], bytes)?)?;
        }
        _ => storage.put(&name, bytes)?,
    }
    Ok(storage.path(&name))
}
