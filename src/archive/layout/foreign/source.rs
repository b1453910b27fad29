//! The text of a file: JSON as it is; of tables, one object for each row.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};
use std::sync::Arc;

use super::by_columns::{self, ByColumns};
use super::cells::Origin;
use super::convert::Row;
use super::export::{Export, ParquetFile};
use super::reading::Told;
use super::table::{self, Table};
use super::text::{Shape, Text, next_object};
use super::values::{MAX_COLUMNS, some_of, too_many_columns};
use crate::archive::layout::Location;
use crate::archive::layout::document::bytes::recognise;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::ForeignReader;
use crate::format::{Codec, Decoder, Scanner};
use crate::storage::Stream;
use crate::sync::Mutex;

/// How a Parquet file begins.
const PARQUET: [u8; 4] = *b"PAR1";

/// Where the text of objects comes from.
#[derive(Clone)]
pub(super) struct Source {
    at: Location,
    pub sort: Sort,
    pub codec: Codec,
    /// The hash of the bytes from the start of the file that were read so far, until it is measured.
    hasher: Arc<Mutex<Option<blake3::Hasher>>>,
}

#[derive(Clone)]
pub(super) enum Sort {
    Json,
    Csv,
    Parquet,
    ByColumns(Arc<ByColumns>),
    /// The tables in a folder, in the order of their names, and the names of its other files.
    Folder(Vec<String>, Vec<String>),
    /// Files of the server's own export, and what it says of them.
    Export(Export),
}

impl Source {
    pub fn of(at: &Location, told: &Told) -> Result<Self> {
        if let Some(export) = Export::find(at)? {
            return Ok(Source::new(at, Sort::Export(export), Codec::None));
        }
        match at.storage.is_folder(&at.key)? {
            true => Ok(Source::new(at, tables_in(at)?, Codec::None)),
            false => Source::of_file(at, told),
        }
    }

    fn new(at: &Location, sort: Sort, codec: Codec) -> Self {
        Source {
            at: at.clone(),
            sort,
            codec,
            hasher: Arc::new(Mutex::new(Some(blake3::Hasher::new()))),
        }
    }

    fn of_file(at: &Location, told: &Told) -> Result<Self> {
        let mut source = Source::new(at, Sort::Json, recognise(&*at.storage, &at.key)?);
        let start = source.beginning()?;
        let unsupported = |what: &str, hint: &str| {
            Err(Error::new(Kind::Incompatible, format!("the file is {what}")).with_hint(hint))
        };
        source.sort = match start[..] {
            _ if start.starts_with(&PARQUET) && source.codec == Codec::None => Sort::Parquet,
            _ if start.starts_with(&PARQUET) => {
                return unsupported("compressed Parquet", "decompress it first");
            }
            [b'P', b'A', b'R', b'E', ..] if table::extension(&at.key) == "parquet" => {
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
            _ if table::is_csv(&start, &at.key, &told.reading) => Sort::Csv,
            _ => Sort::Json,
        };
        Ok(source)
    }

    /// The same file as a table, if its JSON has one member for each column.
    pub fn by_columns(&self) -> Result<Option<Self>> {
        let mut text = String::new();
        let read = self
            .decoded()?
            .take(by_columns::LONGEST)
            .read_to_string(&mut text);
        let table = read.ok().and_then(|_| ByColumns::parse(text));
        Ok(table.map(|table| Source {
            sort: Sort::ByColumns(Arc::new(table)),
            ..self.clone()
        }))
    }

    /// True if the name of the file says that it has one object in each line.
    pub fn has_name_of_lines(&self) -> bool {
        matches!(table::extension(&self.at.key).as_str(), "jsonl" | "ndjson")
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

    /// How its objects are read: the cells of a table are the properties.
    pub fn told(&self, told: &Told) -> Told {
        let mut told = told.clone();
        let (reading, columns) = (&mut told.reading, &mut told.columns);
        match &self.sort {
            Sort::Json => {}
            // The path has chosen the collection of an export.
            Sort::Export(_) => {
                (
                    reading.collections,
                    reading.id_column,
                    reading.vector_column,
                ) = (Vec::new(), None, None)
            }
            Sort::ByColumns(table) if table.has("ids") => {
                // These are the names of Chroma.
                let present = |name: &str| table.has(name).then(|| name.to_owned());
                reading.id_column = reading.id_column.take().or(present("ids"));
                reading.vector_column = reading.vector_column.take().or(present("embeddings"));
                columns.properties_from = columns.properties_from.take().or(present("metadatas"));
                reading.flat = true;
            }
            _ => reading.flat = true,
        }
        told
    }

    /// The rows of a table.
    pub fn rows(&self) -> Rows {
        Rows {
            source: self.clone(),
            files: self.files().into_iter(),
            current: None,
            names: BTreeSet::new(),
        }
    }

    /// Opens the text in front of its first value.
    pub fn open(&self) -> Result<Text> {
        self.open_beginning(u64::MAX)
    }

    /// Opens the first `length` bytes of the text.
    pub fn open_beginning(&self, length: u64) -> Result<Text> {
        let mut text: Text = Scanner::new(Box::new(self.decoded()?.take(length)));
        // A byte order mark is no part of the text.
        if text.peek()? == Some(0xef) {
            [0xef, 0xbb, 0xbf]
                .into_iter()
                .try_for_each(|byte| text.byte(byte))?;
        }
        match text.peek_token()? {
            Some(b'{' | b'[') => Ok(text),
            None if length == u64::MAX => Err(Error::new(Kind::Incompatible, "the file is empty")),
            _ => Err(Error::new(Kind::Incompatible, "this is not an archive").with_hint(
                "an archive is a JSON document, plain or compressed, or a folder with a `manifest.json`; files of other programs may be JSON, `.csv` or Parquet",
            )),
        }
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
            Sort::Folder(tables, _) => tables.clone(),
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

/// The tables in a folder. Hidden files and marks such as `_SUCCESS` do not count.
fn tables_in(at: &Location) -> Result<Sort> {
    let (mut tables, mut others, mut folders) = (Vec::new(), Vec::new(), Vec::new());
    for (name, _) in at.storage.list(&at.key)? {
        let key = at.within(&name);
        match table::extension(&name).as_str() {
            _ if matches!(name.as_str(), "backup_config.json" | "backup.json") => {
                return Err(Error::new(
                    Kind::Incompatible,
                    "the folder is a backup of the server itself, with its internal files",
                )
                .with_hint(
                    "only a server can restore it, with `POST /v1/backups/BACKEND/ID/restore`",
                ));
            }
            _ if name.starts_with(['.', '_']) => {}
            _ if at.storage.is_folder(&key)? => folders.push(name),
            "parquet" | "csv" | "tsv" | "jsonl" | "ndjson" => tables.push(key),
            _ => others.push(name),
        }
    }
    if tables.is_empty() {
        let message = "the folder is not an archive: it has no `metadata.json`";
        return Err(Error::new(Kind::Incompatible, message));
    }
    if !folders.is_empty() {
        let message = format!(
            "the folder has tables and other folders: {}",
            some_of(folders.iter())
        );
        return Err(Error::new(Kind::Incompatible, message)
            .with_hint("put the tables into a folder of their own"));
    }
    tables.sort();
    Ok(Sort::Folder(tables, others))
}

/// The rows of one or several tables, one file after another.
pub(super) struct Rows {
    source: Source,
    files: std::vec::IntoIter<String>,
    current: Option<Reader>,
    /// The names of the columns in the files so far, also of those without values.
    pub names: BTreeSet<String>,
}

enum Reader {
    Csv(Box<Table<Box<dyn Read + Send>>>),
    Parquet(Box<ForeignReader>),
    Lines(Text),
    ByColumns(Arc<ByColumns>),
}

impl Rows {
    /// Takes the next row; false at the end. `row` is the previous one.
    pub fn next(&mut self, row: &mut Row) -> Result<bool> {
        self.advance(row).map_err(|error| match row.file.as_str() {
            "" => error,
            file => error.within(format_args!("`{file}`")),
        })
    }

    fn advance(&mut self, row: &mut Row) -> Result<bool> {
        loop {
            if let Some(reader) = &mut self.current
                && reader.next(row)?
            {
                return Ok(true);
            }
            let Some(key) = self.files.next() else {
                return Ok(false);
            };
            *row = Row::default();
            let source = match self.source.sort {
                Sort::Folder(..) | Sort::Export(_) => {
                    row.file = key.rsplit('/').next().unwrap_or_default().to_owned();
                    Source::of_file(
                        &Location::new(&self.source.at.storage, &key),
                        &Told::default(),
                    )?
                }
                _ => self.source.clone(),
            };
            self.current = Some(self.open(&source)?);
            if self.names.len() > MAX_COLUMNS {
                return Err(too_many_columns());
            }
        }
    }

    fn open(&mut self, source: &Source) -> Result<Reader> {
        Ok(match &source.sort {
            Sort::Csv => {
                let table = Table::open(Box::new(source.decoded()?) as Box<dyn Read + Send>)?;
                self.names.extend(table.names.iter().cloned());
                Reader::Csv(Box::new(table))
            }
            Sort::Parquet => {
                let file = ParquetFile::new(source.at.storage.read(&source.at.key)?)?;
                let reader = ForeignReader::open_table(file)?;
                self.names.extend(reader.cell_names().map(str::to_owned));
                Reader::Parquet(Box::new(reader))
            }
            Sort::ByColumns(table) => Reader::ByColumns(table.clone()),
            _ => Reader::Lines(source.open()?),
        })
    }
}

impl Reader {
    fn next(&mut self, row: &mut Row) -> Result<bool> {
        let text = match self {
            Reader::Csv(table) => return table.next(row),
            Reader::Lines(text) => return next_object(text, Shape::Lines, row.number, row),
            Reader::ByColumns(table) => table.row(row.number as usize),
            Reader::Parquet(reader) => {
                row.origin = reader
                    .collection()
                    .map_or(Origin::Parquet, |_| Origin::Server);
                reader.next_line()?.map(str::to_owned)
            }
        };
        row.number += 1;
        Ok(text.map(|text| row.text = text).is_some())
    }
}
