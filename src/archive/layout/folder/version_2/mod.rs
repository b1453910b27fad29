//! Folders of version 2.0: bases, differentials and encrypted archives.
//!
//! Two files are always in the clear. `metadata.json` is written at the start and never again. `manifest.json` is written
//! once, at the end: it lists every other file with its checksum, and it alone says which files count. That is enough to
//! list an archive and to check every stored byte. The definition, the table of contents and all files with keys or objects
//! are inside this [`LockedArchive`], and are encrypted if the archive is.

mod envelope;
mod opening;
mod writing;

use serde::{Deserialize, Serialize};

pub(crate) use envelope::{BaseIndex, LockedArchive};
pub(in crate::archive) use envelope::{UnlockedArchive, read_key_files};
pub(crate) use opening::OpeningFiles;
pub(in crate::archive) use writing::Version2Layout;

use crate::archive::features::Changes;
use crate::archive::header::Options;
use crate::archive::index::IndexFile;
use crate::archive::trailer::{Frame, Trailer};
use crate::model::Definition;

const MANIFEST: &str = "manifest.json";
const SCHEMA_FILE: &str = "schema.json";

/// The subfolder with the index of a base.
const INDEX_FOLDER: &str = "index";

/// The subfolder with the deleted keys of a differential.
const DELETED_KEYS_FOLDER: &str = "deleted";
/// The first line of each file with deleted keys.
const DELETED_KEYS_FIRST_LINE: &str = "key\n";

/// `manifest.json`, without its seal.
#[derive(Serialize, Deserialize)]
struct Manifest {
    version: String,
    finished: String,
    resumed: u32,
    /// The path of the [`TableOfContents`].
    contents: String,
    /// The path of the [`IndexHead`] of a base.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    changes: Option<Changes>,
    /// The table of contents without anything secret. Its frames are all files, and only parts have a count.
    outline: Trailer,
}

#[derive(Serialize, Deserialize)]
struct TableOfContents {
    /// The options of the backup. Those in `metadata.json` hide what they name if the archive is encrypted.
    options: Options,
    /// Describes all objects that the archive restores. The frames of a differential are ranges of keys, and no files.
    state: Trailer,
    /// The parts of a differential.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    parts: Vec<Frame>,
    /// A differential's files with deleted keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    deleted: Vec<Frame>,
}

#[derive(Serialize, Deserialize)]
struct IndexHead {
    /// The server's time before the first object was read, in Unix milliseconds.
    read_after: i64,
    /// The definition that the hashes belong to; `None` if it changed during the backup.
    definition: Option<Definition>,
    /// True if the hashes leave out stray time stamps. False in the bases of earlier releases, whose hashes include
    /// stray time stamps.
    #[serde(default)]
    omits_stamps: bool,
    files: Vec<IndexFile>,
}

/// The name of a file without its folder.
fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
