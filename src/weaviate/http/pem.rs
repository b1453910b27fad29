//! Reads the files with certificates and keys.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::sync::Mutex;

/// Reads a file with certificates or a key. Only a regular file is read again. Anything else, such as a pipe, gives its
/// content once, so that is kept for every later client.
pub(super) fn read_pem(path: &Path) -> std::io::Result<Vec<u8>> {
    static PIPE_CONTENTS: Mutex<BTreeMap<(u64, u64), Vec<u8>>> = Mutex::new(BTreeMap::new());
    let file = std::fs::metadata(path)?;
    if file.is_file() {
        return std::fs::read(path);
    }
    let mut piped = PIPE_CONTENTS.lock();
    let id = (file.dev(), file.ino());
    if let Some(pem) = piped.get(&id) {
        return Ok(pem.clone());
    }
    std::fs::read(path).inspect(|pem| _ = piped.insert(id, pem.clone()))
}
