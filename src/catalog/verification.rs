//! Stores the result of the last verification of an archive in the hidden file `.ARCHIVE.verified.json` beside it.
//!
//! So other commands can know that an archive is sound or damaged without reading it again. A result is tied to the
//! archive's seal, and does not count for other content under the same name. The verification itself is done elsewhere.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::hidden_file::{HiddenFile, HiddenRecord, IfDamaged};
use crate::error::Result;
use crate::storage::Storage;
use crate::storage::small_file::MAX_SMALL_FILE_BYTES;

/// The result of the last verification of an archive.
pub(crate) const VERIFIED: HiddenRecord<Verification> = HiddenRecord {
    file: HiddenFile {
        suffix: "verified.json",
    },
    max_bytes: MAX_SMALL_FILE_BYTES,
    is_known_version: |it| it.version == 1,
    if_damaged: IfDamaged::Ignore,
};

/// The stored result of the last verification of an archive: when it ended, and whether the archive was undamaged and
/// complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    version: u32,
    /// The seal (overall checksum) of the archive that was verified. The result holds only for that content.
    pub seal: String,
    /// The time at which the verification ended.
    pub time: Timestamp,
    /// False if the verification found damage in the archive, or a difference from its collection.
    pub is_good: bool,
    /// True if the backup found that the archive differs from its collection. Correct checksums do not change that.
    #[serde(default)]
    pub differs_from_source: bool,
    /// True if this or an earlier verification has decrypted the archive's content.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_decrypted: bool,
    /// True if the archive's checksums are correct, although it differs from its collection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_intact: bool,
}

impl Verification {
    /// Creates the result of a verification that ended at `time`, for the archive with this seal. Nothing is stored
    /// until [`Verification::save`] is called.
    pub fn new(seal: &str, is_good: bool, time: Timestamp) -> Self {
        Verification {
            version: 1,
            seal: seal.to_owned(),
            time,
            is_good,
            differs_from_source: false,
            is_decrypted: false,
            is_intact: false,
        }
    }

    /// Returns this result with a record of whether a verification has decrypted the archive.
    pub(crate) fn with_decrypted(self, is_decrypted: bool) -> Self {
        Verification {
            is_decrypted,
            ..self
        }
    }

    /// True if this or an earlier verification has decrypted the archive's content, which proves that a key can read
    /// it.
    pub(crate) fn is_decrypted(&self) -> bool {
        self.is_decrypted
    }

    /// The name of the hidden file that holds the result of the last verification of `archive`.
    pub fn key(archive: &str) -> String {
        VERIFIED.file.name(archive)
    }

    /// Reads the result of the last verification of `archive`. Returns `None` if there is none, or if it is for content
    /// with another seal.
    pub fn of(storage: &dyn Storage, archive: &str, seal: &str) -> Result<Option<Self>> {
        Ok(VERIFIED
            .read(storage, archive)?
            .filter(|found| found.seal == seal))
    }

    /// Writes this result to the hidden file beside `archive`, replacing an earlier result.
    pub fn save(&self, storage: &dyn Storage, archive: &str) -> Result<()> {
        VERIFIED.save(storage, archive, self)
    }
}
