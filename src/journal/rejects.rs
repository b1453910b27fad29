//! `rejects.jsonl`: one line for each object that was refused. Every receipt records the length of the file.
//!
//! Lines after the committed length belong to a batch that will be repeated, so a resume removes them. The order is
//! `append`, `sync`, then the commit of the receipt that records the new length.
//!
//! An object that the server has refused is called a *reject*. The job lists it and continues.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};

/// The `rejects.jsonl` of a job, open for appending.
#[derive(Debug)]
pub struct Rejects {
    file: File,
    path: PathBuf,
    length: u64,
}

impl Rejects {
    pub(super) fn open(path: &Path) -> Result<Self> {
        let doing = || format!("cannot open `{}`", path.display());
        let file = crate::disk::open_private(path).doing(doing)?;
        let appends = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::APPEND);
        appends.map_err(std::io::Error::from).doing(doing)?;
        let length = file.metadata().doing(doing)?.len();
        Ok(Rejects {
            file,
            path: path.to_owned(),
            length,
        })
    }

    /// The length of the file in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The path of the file.
    #[cfg(test)]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends the lines and returns the new length in bytes. They are durable only after [`Rejects::sync`]. After an
    /// error the file is cut back to its previous length if possible.
    pub fn append<L: AsRef<str>>(&mut self, lines: impl IntoIterator<Item = L>) -> Result<u64> {
        let mut text = String::new();
        for line in lines {
            text.push_str(line.as_ref());
            text.push('\n');
        }
        if let Err(cause) = self.file.write_all(text.as_bytes()) {
            // Report the error of the write. If the cut fails too, a resume removes the rest.
            let _ = self.file.set_len(self.length);
            return Err(cause).doing(|| format!("cannot write `{}`", self.path.display()));
        }
        self.length += text.len() as u64;
        Ok(self.length)
    }

    /// Syncs `rejects.jsonl`, so that all appended lines are durable.
    pub fn sync(&self) -> Result<()> {
        self.file
            .sync_contents()
            .doing(|| format!("cannot sync `{}`", self.path.display()))
    }

    /// Truncates the file to its committed length; durable on return. Fails if the file is shorter, because committed
    /// lines are then lost.
    pub fn truncate(&mut self, committed: u64) -> Result<()> {
        if self.length < committed {
            return Err(Error::new(
                Kind::JournalDamaged,
                format!(
                    "`{}` is truncated: it has {} of {committed} bytes",
                    self.path.display(),
                    self.length
                ),
            ));
        }
        self.file
            .set_len(committed)
            .doing(|| format!("cannot truncate `{}`", self.path.display()))?;
        self.length = committed;
        self.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(temp: &tempfile::TempDir) -> Rejects {
        Rejects::open(&temp.path().join("rejects.jsonl")).unwrap()
    }

    #[test]
    fn lines_beyond_the_committed_length_are_cut_off() {
        let temp = tempfile::tempdir().unwrap();
        let mut rejects = at(&temp);
        let committed = rejects.append(["{\"id\":1}", "{\"id\":2}"]).unwrap();
        rejects.append(["{\"id\":3}"]).unwrap();
        rejects.sync().unwrap();
        let mut rejects = at(&temp);
        rejects.truncate(committed).unwrap();
        assert_eq!(rejects.append(["{\"id\":4}"]).unwrap(), committed + 9);
        assert_eq!(
            std::fs::read_to_string(rejects.path()).unwrap(),
            "{\"id\":1}\n{\"id\":2}\n{\"id\":4}\n"
        );
    }

    #[test]
    fn a_file_shorter_than_committed_is_damage() {
        let temp = tempfile::tempdir().unwrap();
        let mut rejects = at(&temp);
        rejects.append(["x"]).unwrap();
        assert_eq!(
            rejects.truncate(3).unwrap_err().kind(),
            Kind::JournalDamaged
        );
        assert_eq!(rejects.length(), 2);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn sync_syncs_the_file_and_a_full_disk_can_be_resumed() {
        let temp = tempfile::tempdir().unwrap();
        let mut rejects = at(&temp);
        // /dev/null cannot be synced, and /dev/full is always full.
        rejects.file = File::open("/dev/null").unwrap();
        assert!(rejects.sync().is_err());
        rejects.file = File::options().write(true).open("/dev/full").unwrap();
        assert_eq!(rejects.append(["x"]).unwrap_err().kind(), Kind::Exhausted);
        assert_eq!(rejects.length(), 0);
    }
}
