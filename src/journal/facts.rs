//! The results of the stages of a job. Short results are stored in the journal, long ones in a file of the job
//! folder.
//!
//! Journal records must stay small, because sled moves large values to files that the sync of a commit does not
//! reach. A file is named by the hash of its content, so a later stage never overwrites a file that an earlier record
//! names.

use std::path::PathBuf;

use super::{JobFolder, durable};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::Facts;

/// The most bytes of stage results that the journal holds itself. Longer results go to a file.
const MAX_INLINE_BYTES: usize = 32 << 10;

impl JobFolder {
    /// Stores the encoded results of the stages until the job is done, and returns the value for the journal. A file is
    /// durable on return; inline bytes become durable with the next commit.
    pub fn keep_facts(&self, bytes: Vec<u8>) -> Result<Facts> {
        if bytes.len() <= MAX_INLINE_BYTES {
            return Ok(Facts::Inline(bytes));
        }
        let hash = *blake3::hash(&bytes).as_bytes();
        let path = self.facts_file_path(&hash);
        durable::create_folder(&self.path().join("facts"))?;
        durable::write(&path, &bytes)?;
        durable::sync_folder(self.path())?;
        Ok(Facts::File(hash))
    }

    /// Reads the encoded results of the stages; `None` if no stage has finished. A file that is missing or has changed
    /// is reported as a damaged journal.
    pub fn read_facts(&self, facts: &Facts) -> Result<Option<Vec<u8>>> {
        let hash = match facts {
            Facts::Nothing => return Ok(None),
            Facts::Inline(bytes) => return Ok(Some(bytes.clone())),
            Facts::File(hash) => hash,
        };
        let path = self.facts_file_path(hash);
        match durable::read(&path)? {
            Some(bytes) if blake3::hash(&bytes).as_bytes() == hash => Ok(Some(bytes)),
            found => {
                let what = found.map_or("is missing", |_| "was changed");
                let message = format!("`{}` {what}", path.display());
                Err(Error::new(Kind::JournalDamaged, message)
                    .with_restart_hint(Restart::pass_to("start over")))
            }
        }
    }

    fn facts_file_path(&self, hash: &[u8; 32]) -> PathBuf {
        let name = blake3::Hash::from_bytes(*hash).to_hex();
        self.path().join("facts").join(&name[..16])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::StoreKind;
    use crate::journal::tests::fixture::fixture;

    #[test]
    fn long_results_go_to_a_file_and_damage_to_it_is_a_damaged_journal() {
        let job = fixture(StoreKind::File);
        let folder = &job.folder;
        let short = folder.keep_facts(vec![7; 100]).unwrap();
        assert_eq!(short, Facts::Inline(vec![7; 100]));
        assert_eq!(folder.read_facts(&Facts::Nothing).unwrap(), None);
        let bytes = vec![7; MAX_INLINE_BYTES + 1];
        let long = folder.keep_facts(bytes.clone()).unwrap();
        let Facts::File(hash) = &long else {
            panic!("{long:?}");
        };
        assert_eq!(folder.read_facts(&long).unwrap(), Some(bytes));
        let path = folder.facts_file_path(hash);
        std::fs::write(&path, b"other").unwrap();
        let changed = folder.read_facts(&long).unwrap_err();
        std::fs::remove_file(&path).unwrap();
        let missing = folder.read_facts(&long).unwrap_err();
        for error in [changed, missing] {
            assert_eq!(error.kind(), Kind::JournalDamaged, "{error}");
        }
    }
}
