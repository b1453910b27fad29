//! The text of a file: JSON as it is; of a table, one object in each line.

use std::io::{self, BufReader, Read};
use std::sync::Arc;

use super::Reading;
use super::export::{Export, ParquetFile};
use super::quotes::CheckedQuotes;
use super::table;
use super::values::quoted;
use crate::archive::layout::Location;
use crate::archive::layout::document::bytes::recognise;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::{ColumnNames, ForeignReader};
use crate::format::{Codec, Decoder, Scanner};
use crate::storage::Stream;
use crate::sync::Mutex;

pub(super) type Text = Scanner<Box<dyn Read + Send>>;

/// How a Parquet file begins.
const PARQUET: [u8; 4] = *b"PAR1";

/// Where the text of objects comes from.
#[derive(Clone)]
pub(super) struct Source {
    at: Location,
    pub sort: Sort,
    pub codec: Codec,
    columns: ColumnNames,
    /// The hash of the bytes from the start of the file that were read so far, until it is measured.
    hasher: Arc<Mutex<Option<blake3::Hasher>>>,
}

#[derive(Clone)]
pub(super) enum Sort {
    Json,
    Csv,
    Parquet,
    /// Files of the server's own export, and what it says of them.
    Export(Export),
}

impl Source {
    pub fn of(at: &Location, reading: &Reading) -> Result<Self> {
        let source = |sort, codec| Source {
            at: at.clone(),
            sort,
            codec,
            hasher: Arc::new(Mutex::new(Some(blake3::Hasher::new()))),
            columns: ColumnNames {
                id: reading.id_column.clone(),
                vector: reading.vector_column.clone(),
            },
        };
        if let Some(export) = Export::find(at)? {
            return Ok(source(Sort::Export(export), Codec::None));
        }
        let codec = recognise(&*at.storage, &at.key)?;
        let mut start = [0; 4];
        let handle = at.storage.read(&at.key)?;
        let is_parquet = handle.length()? > 4 && {
            handle.read_exact_at(&mut start, 0)?;
            start == PARQUET
        };
        if is_parquet {
            return Ok(source(Sort::Parquet, codec));
        }
        let json = source(Sort::Json, codec);
        let is_csv = table::is_csv(&json.beginning()?, &at.key, reading);
        Ok(match is_csv {
            true => source(Sort::Csv, codec),
            false => json,
        })
    }

    /// The beginning of the text, as far as it can be decoded: those who read it report what is wrong.
    fn beginning(&self) -> Result<Vec<u8>> {
        let mut start = Vec::new();
        let _ = self.decoded()?.take(64 << 10).read_to_end(&mut start);
        Ok(start)
    }

    /// True if every line is an object.
    pub fn is_table(&self) -> bool {
        !matches!(self.sort, Sort::Json)
    }

    /// How its objects are read: a table knows its columns already, and its cells are the properties.
    pub fn reading(&self, reading: &Reading) -> Reading {
        match self.sort {
            Sort::Json => reading.clone(),
            Sort::Csv => Reading {
                flat: true,
                ..reading.clone()
            },
            // The path has chosen the collection of an export.
            Sort::Export(_) => Reading {
                collections: Vec::new(),
                id_column: None,
                vector_column: None,
                ..reading.clone()
            },
            Sort::Parquet => Reading {
                id_column: None,
                vector_column: None,
                ..reading.clone()
            },
        }
    }

    /// Opens the text in front of its first value.
    pub fn open(&self) -> Result<Text> {
        self.open_beginning(u64::MAX)
    }

    /// Opens the first `length` bytes of the text.
    pub fn open_beginning(&self, length: u64) -> Result<Text> {
        let mut text: Text = Scanner::new(Box::new(self.text()?.take(length)));
        // A byte order mark is no part of the text.
        if text.peek()? == Some(0xef) {
            [0xef, 0xbb, 0xbf]
                .into_iter()
                .try_for_each(|byte| text.byte(byte))?;
        }
        match text.peek_token()? {
            Some(b'{' | b'[') => Ok(text),
            None if self.is_table() => Ok(text),
            _ => Err(Error::new(Kind::Incompatible, "this is not an archive").with_hint(
                "an archive is a JSON document, plain or compressed, or a folder with a `manifest.json`; files of other programs may be JSON, `.csv` or Parquet",
            )),
        }
    }

    fn text(&self) -> Result<Box<dyn Read + Send>> {
        Ok(match &self.sort {
            Sort::Json => Box::new(self.decoded()?),
            Sort::Csv => Box::new(Rows::of_csv(self.decoded()?)?),
            Sort::Parquet => Box::new(Rows::of_parquet(self, vec![self.at.key.clone()])),
            Sort::Export(export) => Box::new(Rows::of_parquet(self, export.files.clone())),
        })
    }

    fn decoded(&self) -> Result<Decoder<BufReader<Hashed>>> {
        let input = Hashed {
            stream: Stream::new(self.at.storage.read(&self.at.key)?),
            offset: 0,
            hasher: self.hasher.clone(),
        };
        Decoder::new(self.codec, BufReader::with_capacity(64 << 10, input))
    }

    fn files(&self) -> Vec<String> {
        match &self.sort {
            Sort::Export(export) => export.files.clone(),
            _ => vec![self.at.key.clone()],
        }
    }

    /// The size and the hash of all its bytes. Reads only those that were not read as text. Call this once.
    pub fn measure(&self) -> Result<(u64, String)> {
        let mut hasher = self.hasher.lock().take().unwrap_or_default();
        // Only a single file is read as text.
        let mut offset = hasher.count();
        for file in self.files() {
            let rest =
                Stream::starting_at(self.at.storage.read(&file)?, std::mem::take(&mut offset));
            hasher
                .update_reader(rest)
                .map_err(|cause| Error::new(Kind::Failed, "cannot read it").with_cause(cause))?;
        }
        Ok((hasher.count(), hasher.finalize().to_hex().to_string()))
    }
}

/// Reads a file from its start, and adds the bytes to its hash that nobody has read before.
struct Hashed {
    stream: Stream,
    offset: u64,
    hasher: Arc<Mutex<Option<blake3::Hasher>>>,
}

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read(buffer)?;
        if let Some(hasher) = &mut *self.hasher.lock() {
            let known = (hasher.count() - self.offset).min(count as u64);
            hasher.update(&buffer[known as usize..count]);
        }
        self.offset += count as u64;
        Ok(count)
    }
}

/// Takes the next row of a table, as a line of JSON; false at the end.
type NextRow = Box<dyn FnMut(&mut Vec<u8>) -> Result<bool> + Send>;

/// The rows of a table as text.
struct Rows {
    next: NextRow,
    line: Vec<u8>,
    at: usize,
}

impl Rows {
    fn of(next: NextRow) -> Self {
        Rows {
            next,
            line: Vec::new(),
            at: 0,
        }
    }

    /// The rows of these files, one file after another.
    fn of_parquet(source: &Source, files: Vec<String>) -> Self {
        let (storage, columns) = (source.at.storage.clone(), source.columns.clone());
        let mut files = files.into_iter();
        let mut current: Option<ForeignReader> = None;
        Rows::of(Box::new(move |line| {
            loop {
                if let Some(reader) = &mut current
                    && let Some(row) = reader.next_line()?
                {
                    line.extend_from_slice(row.as_bytes());
                    return Ok(true);
                }
                let Some(file) = files.next() else {
                    return Ok(false);
                };
                let opened = ParquetFile::new(storage.read(&file)?);
                let opened = opened.and_then(|file| ForeignReader::open(file, &columns));
                current = Some(opened.map_err(|error| {
                    error.within(format_args!("`{}`", storage.path(&file).display()))
                })?);
            }
        }))
    }

    /// The rows of a table with a header, whose fields are separated by commas, semicolons or tabs.
    fn of_csv(input: impl Read + Send + 'static) -> Result<Self> {
        let mut input = BufReader::with_capacity(64 << 10, input);
        let separator = table::separator(io::BufRead::fill_buf(&mut input).map_err(|cause| {
            Error::new(Kind::Difference, format!("cannot read the header: {cause}"))
        })?);
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(separator)
            .from_reader(CheckedQuotes::new(input, separator));
        let mut names = Vec::new();
        for name in reader.headers().map_err(not_csv)? {
            let name = name.trim_start_matches('\u{feff}').trim();
            if names.contains(&quoted(name)) {
                let message = format!("the header has the column `{name}` twice");
                return Err(Error::new(Kind::Incompatible, message));
            }
            names.push(quoted(name));
        }
        let mut record = csv::StringRecord::new();
        Ok(Rows::of(Box::new(move |line| {
            if !reader.read_record(&mut record).map_err(not_csv)? {
                return Ok(false);
            }
            line.push(b'{');
            // An empty cell has no value.
            let cells = names
                .iter()
                .zip(&record)
                .filter(|(_, cell)| !cell.is_empty());
            for (number, (name, cell)) in cells.enumerate() {
                let comma = if number == 0 { "" } else { "," };
                line.extend_from_slice(format!("{comma}{name}:{}", quoted(cell)).as_bytes());
            }
            line.push(b'}');
            Ok(true)
        })))
    }
}

fn not_csv(cause: csv::Error) -> Error {
    Error::new(Kind::Difference, format!("the table is damaged: {cause}")).with_cause(cause)
}

impl Read for Rows {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.at == self.line.len() {
            self.line.clear();
            self.at = 0;
            if !(self.next)(&mut self.line).map_err(io::Error::other)? {
                return Ok(0);
            }
            self.line.push(b'\n');
        }
        let count = buffer.len().min(self.line.len() - self.at);
        buffer[..count].copy_from_slice(&self.line[self.at..self.at + count]);
        self.at += count;
        Ok(count)
    }
}
