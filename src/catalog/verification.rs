//! The result of the last verification of an archive, in a hidden file beside it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::storage::Storage;
use crate::storage::small_file::{read, rfc3339, to_bytes};

/// When an archive was verified, and whether it was undamaged and complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    version: u32,
    /// Identifies the content that was verified.
    pub seal: String,
    /// The end of the verification.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    /// False if damage or a difference was found.
    pub is_good: bool,
    /// True if the backup found that the archive differs from its collection. Correct checksums do not change that.
    #[serde(default)]
    pub differs_from_source: bool,
    /// True if this or an earlier verification has decrypted the archive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_decrypted: bool,
    /// True if it differs from its collection although its checksums are correct.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_intact: bool,
}

impl Verification {
    /// The result of a verification that has just ended.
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

    pub(crate) fn decrypted(self, is_decrypted: bool) -> Self {
        Verification {
            is_decrypted,
            ..self
        }
    }

    pub(crate) fn is_decrypted(&self) -> bool {
        self.is_decrypted
    }

    /// The name of the file for an archive.
    pub fn key(archive: &str) -> String {
        format!(".{archive}.verified.json")
    }

    /// The last verification of an archive with this seal. A result for other content does not count.
    pub fn of(storage: &dyn Storage, archive: &str, seal: &str) -> Result<Option<Self>> {
        let found: Option<Verification> = read(storage, &Verification::key(archive))?;
        Ok(found.filter(|found| found.version == 1 && found.seal == seal))
    }

    /// Writes the file.
    pub fn save(&self, storage: &dyn Storage, archive: &str) -> Result<()> {
        storage.put(&Verification::key(archive), &to_bytes(self)?)
    }
}
