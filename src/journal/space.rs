//! Checks the free disk space for the journal.

use std::path::Path;

use crate::error::{Error, IoContext, Kind, Result};

/// The free disk space without which no job is started, because sled needs space to open its database.
const MIN_FREE_BYTES: u64 = 64 << 20;

/// The free bytes on the file system of `path`.
pub(super) fn free_bytes(path: &Path) -> Result<u64> {
    let found = rustix::fs::statvfs(path).map_err(std::io::Error::from);
    let found = found.doing(|| format!("cannot read the free space of `{}`", path.display()))?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Fails with [`Kind::Exhausted`] if `free`, the number of free bytes for the journal at `path`, is less than 64 MB.
pub(super) fn check_enough_free(free: u64, path: &Path) -> Result<()> {
    if free >= MIN_FREE_BYTES {
        return Ok(());
    }
    let message = format!(
        "only {} MB are free for the journal at `{}`, {} MB are needed",
        free >> 20,
        path.display(),
        MIN_FREE_BYTES >> 20
    );
    Err(Error::new(Kind::Exhausted, message)
        .with_hint("free disk space there, or use another folder with `--state-dir`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn less_than_64_mb_of_free_space_is_refused() {
        assert!(check_enough_free(64 << 20, Path::new("/s")).is_ok());
        let error = check_enough_free((64 << 20) - 1, Path::new("/s")).unwrap_err();
        assert_eq!(error.kind(), Kind::Exhausted);
        assert!(error.message().contains("63 MB") && error.hint().unwrap().contains("--state-dir"));
    }
}
