//! The files that hold the progress of the stages for one collection: lines with checksums, which are only appended.
//!
//! The lines are spread over small numbered files in `facts/`, so that a checkpoint uploads only the last one again. An
//! appended line survives the end of the process at once, and a power failure after the next flush.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{IoContext as _, Result};
use crate::journal::{InheritedFile, JobFolder, durable};

/// The size, in bytes, from which a file of the progress log is full, so that further lines go into the next file.
const FULL_FILE_BYTES: u64 = 32 << 10;
/// The number of hexadecimal digits in the checksum before each line of the progress log.
const CHECKSUM_DIGITS: usize = 16;

/// The append-only log in which the stages of a job record their progress for one collection.
pub(super) struct ProgressLog {
    folder: Arc<JobFolder>,
    /// The common start of the names of the log's files, which is followed by each file's number.
    stem: String,
    /// The number of the log's last file that this handle has seen. Other handles may have added later files.
    last: AtomicU64,
}

/// Returns a short hash of `bytes`, in hexadecimal digits.
pub(super) fn checksum(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..CHECKSUM_DIGITS].to_owned()
}

impl ProgressLog {
    pub fn for_collection(folder: &Arc<JobFolder>, collection: &str) -> Self {
        ProgressLog {
            folder: folder.clone(),
            stem: format!("facts/progress-{}", checksum(collection.as_bytes())),
            last: AtomicU64::new(0),
        }
    }

    fn file_name(&self, number: u64) -> String {
        format!("{}-{number}", self.stem)
    }

    fn has_file(&self, number: u64) -> Result<bool> {
        let path = self.folder.path().join(self.file_name(number));
        let found = path.try_exists();
        found.doing(|| format!("cannot read `{}`", path.display()))
    }

    pub fn is_empty(&self) -> Result<bool> {
        Ok(!self.has_file(0)?)
    }

    /// Reads all files of the progress log, so that a job that replaces this one can inherit them.
    pub fn read_files_to_inherit(&self) -> Result<Vec<InheritedFile>> {
        let mut files = Vec::new();
        loop {
            let name = self.file_name(files.len() as u64);
            match self.folder.read_bytes(&name)? {
                Some(bytes) => files.push(InheritedFile { name, bytes }),
                None => return Ok(files),
            }
        }
    }

    /// Calls `each` for every line in order, with `None` for a damaged one. An unfinished last line is left out.
    pub fn for_each_line(&self, mut each: impl FnMut(Option<&[u8]>)) -> Result<()> {
        for number in 0.. {
            let Some(bytes) = self.folder.read_bytes(&self.file_name(number))? else {
                break;
            };
            let whole = without_unfinished_line(&bytes);
            for line in whole.split_inclusive(|byte| *byte == b'\n') {
                let parts = line.split_at_checked(CHECKSUM_DIGITS);
                let intact = parts.filter(|(sum, text)| *sum == checksum(text).as_bytes());
                each(intact.map(|(_, text)| text));
            }
            if (whole.is_empty() || whole.len() < bytes.len()) && self.has_file(number + 1)? {
                each(None);
            }
        }
        Ok(())
    }

    /// Appends a line to the progress log. With `flushes`, that line and all earlier ones are durable on return, also
    /// at a checkpoint.
    pub fn append(&self, text: &str, flushes: bool) -> Result<()> {
        let text = format!(" {text}\n");
        let line = checksum(text.as_bytes()) + &text;
        let _alone = self.folder.lock_record_updates();
        let mut number = self.last.load(Ordering::Relaxed);
        while self.has_file(number + 1)? {
            number += 1;
        }
        if number == 0 {
            durable::create_folder(&self.folder.path().join("facts"))?;
        }
        let (mut file, mut length) = self.open_file(number)?;
        if length >= FULL_FILE_BYTES {
            // Flush the full file first, because no later line may become durable before its lines.
            self.flush(number)?;
            number += 1;
            (file, length) = self.open_file(number)?;
        }
        self.last.store(number, Ordering::Relaxed);
        let written = file.write_all_at(line.as_bytes(), length);
        written.doing(|| format!("cannot write `{}`", self.file_name(number)))?;
        if flushes {
            self.flush(number)?;
        }
        Ok(())
    }

    /// Opens or creates the log's file with this `number`, removes an unfinished last line, and returns the file with
    /// its length.
    fn open_file(&self, number: u64) -> Result<(File, u64)> {
        let path = self.folder.path().join(self.file_name(number));
        let open = || {
            let file = crate::disk::open_private(&path)?;
            let mut length = file.metadata()?.len();
            let mut last = [b'\n'];
            if length > 0 {
                file.read_exact_at(&mut last, length - 1)?;
            }
            if last != [b'\n'] {
                length = without_unfinished_line(&std::fs::read(&path)?).len() as u64;
                file.set_len(length)?;
            }
            std::io::Result::Ok((file, length))
        };
        open().doing(|| format!("cannot write `{}`", path.display()))
    }

    /// Makes the log's file with this `number` durable, and reports it to a checkpoint, by replacing the file with its
    /// own content.
    fn flush(&self, number: u64) -> Result<()> {
        let name = self.file_name(number);
        let bytes = self.folder.read_bytes(&name)?.unwrap_or_default();
        self.folder.save_file(&name, &bytes)
    }
}

/// Returns the start of `bytes`, up to and including the last line break.
fn without_unfinished_line(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().rposition(|byte| *byte == b'\n');
    &bytes[..end.map_or(0, |at| at + 1)]
}
