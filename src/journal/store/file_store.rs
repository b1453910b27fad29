//! A journal in one append-only file: a header, then one frame for each commit.
//!
//! A frame is `length u32 ‖ CRC32(length) ‖ CRC32(payload) ‖ payload`, little-endian. The payload holds the changes
//! of the commit. Each commit is one write and one fdatasync. So only the last frame can be incomplete after a crash;
//! it was never acknowledged and is cut off. A damaged frame before an intact one is reported as damage. Removed
//! records stay in the file. It grows by about 16 bytes for each id, and is deleted when the job is done.

use std::fs::{File, TryLockError};
use std::io::{BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};
use crate::job::{Job, JobId};
use crate::journal::store::ledger::{Changes, Ledger, Medium, RecordReceiver};
use crate::journal::store::record::{
    Bytes, damaged_journal_error, decode, encode, other_version_error,
};
use crate::journal::{KeptIds, Store};

const MAGIC: [u8; 8] = *b"elysijnl";
const VERSION: u8 = 1;
const HEADER_BYTES: usize = 13;
const FRAME_HEADER_BYTES: usize = 12;
const SCAN_BYTES: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Change<'a>(
    #[serde(borrow)] Bytes<'a>,
    #[serde(borrow)] Option<Bytes<'a>>,
);

/// Opens and reads the file in `dir`, or creates it. The caller must hold the lock of the job.
pub(in crate::journal) fn open(dir: &Path, id: &JobId) -> Result<(Box<dyn Store>, Job, KeptIds)> {
    let (ledger, job, ids) = Ledger::open(FileMedium::open(dir)?, id)?;
    Ok((Box::new(ledger), job, ids))
}

/// The open file of a journal in the append-only file format. Once the journal is loaded, the file position is at the
/// end.
pub(in crate::journal) struct FileMedium {
    pub(in crate::journal) file: File,
    path: PathBuf,
}

impl FileMedium {
    pub(in crate::journal) fn open(dir: &Path) -> Result<Self> {
        let path = dir.join("log");
        let file = crate::disk::open_private(&path)
            .doing(|| format!("cannot open `{}`", path.display()))?;
        lock_file(&file, &path)?;
        Ok(FileMedium { file, path })
    }

    fn failure_message(&self, what: &str) -> String {
        format!("cannot {what} `{}`", self.path.display())
    }

    /// Writes the header of a new file, or checks that of an existing one.
    fn write_or_check_header(&mut self) -> Result<()> {
        let mut start = Vec::new();
        (&self.file)
            .take(HEADER_BYTES as u64)
            .read_to_end(&mut start)
            .doing(|| self.failure_message("read"))?;
        match header_version(&start) {
            Some(VERSION) => Ok(()),
            Some(version) => Err(other_version_error(
                "journal files",
                version.into(),
                VERSION,
            )),
            // A file that ends within its header has no acknowledged commits.
            None if self.length()? <= HEADER_BYTES as u64 => self.write_header(),
            None => Err(damaged_journal_error(format!(
                "`{}` is not a journal file",
                self.path.display()
            ))),
        }
    }

    fn write_header(&mut self) -> Result<()> {
        self.truncate_at(0)?;
        self.append_bytes(&encode_header(VERSION))?;
        self.sync_data()
    }

    fn append_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        self.file
            .write_all(bytes)
            .doing(|| format!("cannot write `{}`", self.path.display()))
    }

    fn length(&self) -> Result<u64> {
        let metadata = self
            .file
            .metadata()
            .doing(|| self.failure_message("read"))?;
        Ok(metadata.len())
    }

    /// Truncates the journal file at the offset `end`, and moves the file position there.
    fn truncate_at(&mut self, end: u64) -> Result<()> {
        self.file
            .set_len(end)
            .and_then(|()| self.file.seek(SeekFrom::Start(end)))
            .doing(|| format!("cannot truncate `{}`", self.path.display()))?;
        Ok(())
    }

    /// Passes every record to `take` up to the first damaged or incomplete frame, and returns the offset of that
    /// frame.
    fn read_frames(&self, take: &mut RecordReceiver<'_>) -> Result<u64> {
        let mut end = HEADER_BYTES as u64;
        let length = self.length()?;
        let mut reader = BufReader::new(&self.file);
        let mut next = || read_frame(&mut reader).doing(|| self.failure_message("read"));
        while end < length
            && let Some(payload) = next()?
        {
            end += (FRAME_HEADER_BYTES + payload.len()) as u64;
            for Change(address, value) in decode::<Vec<Change<'_>>>(&payload)? {
                take(address.0, value.map(|value| value.0))?;
            }
        }
        Ok(end)
    }

    /// Fails if an intact frame follows after `end`: the bytes at `end` are then damage, not an incomplete commit.
    fn check_no_frames_after(&self, end: u64) -> Result<()> {
        let mut at = end + 1;
        let mut window = vec![0; SCAN_BYTES];
        loop {
            let count = read_until_full(&self.file, &mut window, at)
                .doing(|| self.failure_message("read"))?;
            let starts = window[..count].windows(FRAME_HEADER_BYTES);
            for (offset, start) in starts.enumerate() {
                if payload_length(start).is_some() && self.has_frame_at(at + offset as u64) {
                    return Err(damaged_journal_error(format!(
                        "commits follow after damage at byte {end} of `{}`",
                        self.path.display()
                    )));
                }
            }
            if count < window.len() {
                return Ok(());
            }
            at += (count - FRAME_HEADER_BYTES + 1) as u64;
        }
    }

    fn has_frame_at(&self, at: u64) -> bool {
        let found = (&self.file)
            .seek(SeekFrom::Start(at))
            .and_then(|_| read_frame(&mut &self.file));
        matches!(found, Ok(Some(_)))
    }
}

impl Drop for FileMedium {
    fn drop(&mut self) {
        // A child process that is just starting shares the file, so closing it may not release the lock.
        let _ = self.file.unlock();
    }
}

impl Medium for FileMedium {
    fn load(&mut self, take: &mut RecordReceiver<'_>) -> Result<()> {
        self.write_or_check_header()?;
        let end = self.read_frames(take)?;
        let is_torn = end < self.length()?;
        if is_torn {
            self.check_no_frames_after(end)?;
        }
        self.truncate_at(end)?;
        if is_torn { self.sync_data() } else { Ok(()) }
    }

    fn write(&mut self, changes: &Changes) -> Result<()> {
        let addresses: Vec<Vec<u8>> = changes.keys().map(|address| address.to_bytes()).collect();
        let values = changes.values().map(|value| value.as_deref().map(Bytes));
        let changes: Vec<Change<'_>> = addresses
            .iter()
            .zip(values)
            .map(|(address, value)| Change(Bytes(address), value))
            .collect();
        self.append_bytes(&encode_frame(&encode(&changes)?)?)
    }

    /// Does nothing, because `write` has already passed everything to the operating system.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }

    fn sync_data(&mut self) -> Result<()> {
        self.file
            .sync_contents()
            .doing(|| format!("cannot sync `{}`", self.path.display()))
    }
}

fn lock_file(file: &File, path: &Path) -> Result<()> {
    match file.try_lock() {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(Error::new(
            Kind::Locked,
            format!("the journal `{}` is open already", path.display()),
        )),
        Err(TryLockError::Error(cause)) => {
            Err(cause).doing(|| format!("cannot lock `{}`", path.display()))
        }
    }
}

fn encode_header(version: u8) -> [u8; HEADER_BYTES] {
    let mut bytes = [0; HEADER_BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8] = version;
    let sum = crc32fast::hash(&bytes[..9]);
    bytes[9..].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// The version in the header, if the header is intact.
fn header_version(start: &[u8]) -> Option<u8> {
    let version = *start.get(8)?;
    (start == encode_header(version)).then_some(version)
}

fn encode_frame(payload: &[u8]) -> Result<Vec<u8>> {
    let length = u32::try_from(payload.len())
        .map_err(|_| Error::new(Kind::Failed, "a commit is too large for the journal"))?
        .to_le_bytes();
    Ok([
        &length[..],
        &crc32fast::hash(&length).to_le_bytes(),
        &crc32fast::hash(payload).to_le_bytes(),
        payload,
    ]
    .concat())
}

/// The payload length in a frame header, if the header is intact.
fn payload_length(start: &[u8]) -> Option<u32> {
    let (length, rest) = start.split_first_chunk::<4>()?;
    let (sum, _) = rest.split_first_chunk::<4>()?;
    (crc32fast::hash(length) == u32::from_le_bytes(*sum)).then_some(u32::from_le_bytes(*length))
}

/// The payload of the next frame; `None` if the frame is damaged or incomplete.
fn read_frame(reader: &mut impl Read) -> std::io::Result<Option<Vec<u8>>> {
    let mut start = Vec::new();
    reader
        .take(FRAME_HEADER_BYTES as u64)
        .read_to_end(&mut start)?;
    let (Some(length), Some(sum)) = (payload_length(&start), start.last_chunk::<4>()) else {
        return Ok(None);
    };
    let mut payload = Vec::new();
    reader.take(length.into()).read_to_end(&mut payload)?;
    let is_sound = payload.len() == length as usize
        && start.len() == FRAME_HEADER_BYTES
        && crc32fast::hash(&payload) == u32::from_le_bytes(*sum);
    Ok(is_sound.then_some(payload))
}

fn read_until_full(file: &File, window: &mut [u8], at: u64) -> std::io::Result<usize> {
    let mut count = 0;
    while count < window.len() {
        match file.read_at(&mut window[count..], at + count as u64)? {
            0 => break,
            more => count += more,
        }
    }
    Ok(count)
}

/// Wraps any payload in a frame with correct checksums, for the fuzz tests.
#[cfg(test)]
pub(in crate::journal) fn fuzzed_frame(payload: &[u8]) -> Vec<u8> {
    encode_frame(payload).unwrap()
}

/// True if all bytes are valid frames.
#[cfg(test)]
pub(in crate::journal) fn read_changes(mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        let Ok(Some(payload)) = read_frame(&mut bytes) else {
            return false;
        };
        if decode::<Vec<Change<'_>>>(&payload).is_err() {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Step;

    fn append_to(device: &str) -> Error {
        let dir = tempfile::tempdir().unwrap();
        let (mut ledger, ..) =
            Ledger::open(FileMedium::open(dir.path()).unwrap(), &JobId::random()).unwrap();
        ledger.medium_mut().file = File::options().write(true).open(device).unwrap();
        let error = ledger.append(&[Step::Planned.into()]).unwrap_err();
        let closed = ledger.append(&[Step::Planned.into()]).unwrap_err();
        assert!(closed.message().contains("closed by an earlier error"));
        error
    }

    #[test]
    fn every_commit_syncs_the_file() {
        // /dev/null accepts every write but cannot be synced, so the commit fails if it tries to sync.
        let error = append_to("/dev/null");
        assert!(error.message().contains("cannot sync"), "{error}");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_full_disk_can_be_resumed_and_closes_the_handle() {
        assert_eq!(append_to("/dev/full").kind(), Kind::Exhausted);
    }

    #[test]
    fn a_file_of_a_newer_release_is_refused_by_its_version() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("log"), encode_header(9)).unwrap();
        let error = open(dir.path(), &JobId::random()).err().unwrap();
        assert_eq!(error.kind(), Kind::Incompatible);
        assert!(error.message().contains("version 9"), "{error}");
    }
}
