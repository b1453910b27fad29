//! The files that objects are read from: what each is, and the hash of all their bytes, which costs no pass of its own.

use std::io::{self, BufReader, Read as _};
use std::sync::{Arc, OnceLock};

use super::hash::OutOfOrderHasher;
use super::hinted_files::{ANY_FILE, JOINED_DOCUMENT, QUOTED_TABLE};
use super::opened_file::OpenedFile;
use super::reading::ForeignFileOptions;
use super::table;
use crate::archive::layout::Location;
use crate::archive::layout::document::bytes::detect_codec;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::Input;
use crate::format::{Codec, Decoder, none_if_malformed, unreadable_text_error};
use crate::printed;
use crate::storage::{Handle, Stream, is_remote};
use crate::sync::Mutex;

/// The extensions of files with one object in each row.
pub(super) const TABLE_EXTENSIONS: [&str; 5] = ["parquet", "csv", "tsv", "jsonl", "ndjson"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InputFileFormat {
    Json,
    Csv,
    Parquet,
}

pub(super) struct InputFile {
    pub at: Location,
    pub opened: OpenedFile,
    pub syntax: InputFileFormat,
    pub codec: Codec,
    length: u64,
    /// The file's path in the folder that is read.
    name: String,
}

impl InputFile {
    /// Recognises a file by its first bytes. Refuses a known format that cannot be read, and names it in the error.
    pub fn of(at: Location, file_options: &ForeignFileOptions) -> Result<Self> {
        let codec = detect_codec(&*at.storage, &at.key)?;
        let handle: Arc<dyn Handle> = at.storage.read(&at.key)?.into();
        let opened = OpenedFile::new(&at, &handle)?;
        let length = handle.length()?;
        let extension = table::extension_without_compression(&at.key);

        // Without the name of a table, its whole header is needed.
        let size = if TABLE_EXTENSIONS.contains(&extension.as_str()) {
            2 << 10
        } else {
            64 << 10
        };
        let text = Decoder::new(
            codec,
            BufReader::with_capacity(size, Stream::shared(handle)),
        )?;
        let mut start = Vec::new();
        // Those who read the text report what is wrong with it.
        let read = text.take(size as u64).read_to_end(&mut start);
        none_if_malformed(read.map_err(|cause| unreadable_text_error(cause, 0)))?;

        let unsupported = |what: &str, hint: &str| {
            Err(Error::new(Kind::Incompatible, format!("the file is {what}")).with_hint(hint))
        };
        let syntax = match start[..] {
            [b'P', b'A', b'R', b'1', ..] if codec == Codec::None => InputFileFormat::Parquet,
            [b'P', b'A', b'R', b'1', ..] => {
                return unsupported("compressed Parquet", "decompress it first");
            }
            [b'P', b'A', b'R', b'E', ..] if extension == "parquet" => {
                return unsupported("encrypted Parquet", "decrypt it first");
            }
            [0xff, 0xfe, ..]
            | [0xfe, 0xff, ..]
            | [1..=255, 0, 1..=255, 0, ..]
            | [0, 1..=255, 0, 1..=255, ..] => {
                return unsupported("UTF-16", "save it as UTF-8");
            }
            [b'P', b'K', 3, 4, ..] => {
                return unsupported(
                    "a workbook or another ZIP file",
                    "save the table as CSV in UTF-8, or unpack the file",
                );
            }
            _ if is_server_backup_file(&at.key) && start.starts_with(b"{\"startedAt\":") => {
                return Err(server_backup_error("the file belongs to"));
            }
            _ if table::is_csv(&start, &at.key, &file_options.reading) => {
                table::refuse_lines_above_header(&start, file_options)?;
                InputFileFormat::Csv
            }
            _ => InputFileFormat::Json,
        };

        Ok(InputFile {
            name: at.key.rsplit('/').next().unwrap_or_default().to_owned(),
            at,
            opened,
            syntax,
            codec,
            length,
        })
    }

    pub fn named(self, name: &str) -> Self {
        InputFile {
            name: name.to_owned(),
            ..self
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// The path of the file as a word for a shell. It is [`ANY_FILE`] if `jq` or `sed` cannot read the file as it is, or if
    /// the command of a hint would overwrite it.
    pub fn word_for_shell(&self) -> String {
        let path = self.at.path();
        let extension = table::extension_without_compression(&self.name);
        let is_text = matches!(extension.as_str(), "json" | "csv" | "tsv" | "txt");
        let is_output = path.ends_with(JOINED_DOCUMENT) || path.ends_with(QUOTED_TABLE);
        if !is_text || is_output || self.codec != Codec::None || is_remote(&path) {
            return ANY_FILE.to_owned();
        }
        let path = path.strip_prefix(".").unwrap_or(&path);
        printed::quoted(&path.display().to_string())
    }
}

/// True for the names of the files that describe a server's physical backup.
pub(super) fn is_server_backup_file(key: &str) -> bool {
    matches!(
        key.rsplit('/').next(),
        Some("backup_config.json" | "backup.json")
    )
}

pub(super) fn server_backup_error(subject: &str) -> Error {
    let message = format!("{subject} a backup of the server itself, with its internal files");
    Error::new(Kind::Incompatible, message)
        .with_hint("only a server can restore it, with `POST /v1/backups/BACKEND/ID/restore`")
}

/// The input files of another program, which are hashed as one sequence of bytes while they are read.
pub(super) struct HashedInputFiles {
    pub all: Vec<InputFile>,
    /// Where each file starts in the sequence, and where the last one ends.
    starts: Vec<u64>,
    tree: Mutex<OutOfOrderHasher>,
    hash: OnceLock<String>,
}

impl HashedInputFiles {
    pub fn new(all: Vec<InputFile>) -> Arc<Self> {
        let mut starts = vec![0];
        let mut end = 0;
        for file in &all {
            end += file.length;
            starts.push(end);
        }
        Arc::new(HashedInputFiles {
            all,
            starts,
            tree: Mutex::new(OutOfOrderHasher::new(end)),
            hash: OnceLock::new(),
        })
    }

    /// The size of all files, in bytes.
    pub fn length(&self) -> u64 {
        self.starts[self.all.len()]
    }

    /// Opens a file. What is read from it is added to the hash.
    pub fn open(self: &Arc<Self>, index: usize) -> Result<HashingFileHandle> {
        Ok(HashingFileHandle {
            handle: self.all[index].opened.handle()?,
            files: self.clone(),
            index,
        })
    }

    /// The hash of all bytes; hexadecimal. Reads only those that nobody has read yet.
    pub fn hash(&self) -> Result<String> {
        if let Some(hash) = self.hash.get() {
            return Ok(hash.clone());
        }
        let hash = self
            .tree
            .lock()
            .finish(&|offset, count| self.read(offset, count))?;
        Ok(self.hash.get_or_init(|| hash.to_hex().to_string()).clone())
    }

    fn read(&self, mut offset: u64, count: u64) -> Result<Vec<u8>> {
        let mut bytes = vec![0; count as usize];
        let mut rest = &mut bytes[..];
        while !rest.is_empty() {
            let index = self.starts.partition_point(|start| *start <= offset) - 1;
            let count = (self.starts[index + 1] - offset).min(rest.len() as u64);
            let (part, others) = rest.split_at_mut(count as usize);
            let handle = self.all[index].opened.handle()?;
            handle.read_exact_at(part, offset - self.starts[index])?;
            offset += count;
            rest = others;
        }
        Ok(bytes)
    }
}

/// An open file of the [`HashedInputFiles`] that adds what is read to their hash. It reports the length that the file
/// had when it was recognised.
pub(super) struct HashingFileHandle {
    handle: Arc<dyn Handle>,
    files: Arc<HashedInputFiles>,
    index: usize,
}

impl HashingFileHandle {
    fn add_to_hash(&self, offset: u64, bytes: &[u8]) {
        let files = &self.files;
        // The file may have grown.
        let left = Input::length(self).saturating_sub(offset);
        if files.hash.get().is_none() {
            let bytes = &bytes[..left.min(bytes.len() as u64) as usize];
            files
                .tree
                .lock()
                .add(files.starts[self.index] + offset, bytes);
        }
    }
}

impl Handle for HashingFileHandle {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        self.handle.read_exact_at(buffer, offset)?;
        self.add_to_hash(offset, buffer);
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = self.handle.read_at(buffer, offset)?;
        self.add_to_hash(offset, &buffer[..count]);
        Ok(count)
    }

    fn length(&self) -> Result<u64> {
        self.handle.length()
    }
}

impl Input for HashingFileHandle {
    fn length(&self) -> u64 {
        self.files.all[self.index].length
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        Handle::read_exact_at(self, buffer, offset)
    }
}
