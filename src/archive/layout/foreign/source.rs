//! The text of a file: JSON as it is; of tables, one object for each row.

use std::collections::BTreeSet;
use std::io::{BufReader, Read};
use std::sync::Arc;

use super::by_columns::{self, ColumnOrientedTable};
use super::columns::Ambiguity;
use super::convert::Row;
use super::export::ExportedCollection;
use super::files::{HashedInputFiles, InputFile, InputFileFormat};
use super::folder::list_tables_and_other_files;
use super::json_text::JsonScanner;
use super::opened_file::OpenedFile;
use super::reading::ForeignFileOptions;
use super::table::{self, CsvReader};
use super::text::{BROKEN_LINE_HINT, ListShape, next_object};
use crate::archive::layout::Location;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::{ArchiveColumnRecognizer, ForeignReader};
use crate::format::values::cells::ValueOrigin;
use crate::format::values::json::{MAX_COLUMNS, too_many_columns_error};
use crate::format::{Codec, Decoder, Scanner, none_if_malformed, unreadable_text_error};
use crate::storage::Stream;

/// The input that another program wrote, and how it is read: a single file, a folder of tables, or a server's export.
#[derive(Clone)]
pub(super) struct ForeignSource {
    pub kind: SourceKind,
    pub files: Arc<HashedInputFiles>,
}

#[derive(Clone)]
pub(super) enum SourceKind {
    File(InputFileFormat),
    ColumnOrientedTable(Arc<ColumnOrientedTable>),
    /// The tables in a folder, in the order of their names. With the names of its other files.
    Folder(Vec<String>),
    /// Files of the server's own export, and what it says of them.
    Export(ExportedCollection),
}

impl ForeignSource {
    pub fn of(at: &Location, file_options: &ForeignFileOptions) -> Result<Self> {
        let (keys, kind) = if let Some(export) = ExportedCollection::find(at)? {
            (export.files.clone(), SourceKind::Export(export))
        } else if at.storage.is_folder(&at.key)? {
            let (tables, others) = list_tables_and_other_files(at)?;
            (tables, SourceKind::Folder(others))
        } else {
            let file = InputFile::of(at.clone(), file_options)?;
            return Ok(ForeignSource {
                kind: SourceKind::File(file.syntax),
                files: HashedInputFiles::new(vec![file]),
            });
        };
        let file = |key: &String| {
            let name = key.strip_prefix(&at.key_of_file("")).unwrap_or(key);
            let file = InputFile::of(Location::new(&at.storage, key), file_options);
            file.map(|it| it.named(name))
                .map_err(|error| error.within(format_args!("`{name}`")))
        };
        let files = HashedInputFiles::new(keys.iter().map(file).collect::<Result<_>>()?);
        Ok(ForeignSource { kind, files })
    }

    /// The only file of the source; `None` for a folder or an export.
    pub fn file(&self) -> Option<&InputFile> {
        match self.kind {
            SourceKind::Folder(_) | SourceKind::Export(_) => None,
            _ => self.files.all.first(),
        }
    }

    pub fn codec(&self) -> Codec {
        self.file().map_or(Codec::None, |file| file.codec)
    }

    /// The same file as a table, if its JSON has one member for each column.
    pub fn read_as_column_oriented_table(&self) -> Result<Option<Self>> {
        let mut text = String::new();
        let read = self
            .open_decompressed(0)?
            .take(by_columns::MAX_TEXT_BYTES)
            .read_to_string(&mut text);
        let read = none_if_malformed(read.map_err(|cause| unreadable_text_error(cause, 0)))?;
        self.files.all[0].opened.check_unchanged()?;
        let is_whole = read.is_some_and(|length| (length as u64) < by_columns::MAX_TEXT_BYTES);
        let table = read.and_then(|_| ColumnOrientedTable::parse(text));
        if is_whole && table.is_none() {
            by_columns::check_cells_are_json(&mut self.open()?)?;
        }
        Ok(table.map(|table| ForeignSource {
            kind: SourceKind::ColumnOrientedTable(Arc::new(table)),
            ..self.clone()
        }))
    }

    /// True if the name of the file says that it has one object in each line.
    pub fn has_jsonl_extension(&self) -> bool {
        let extension = self
            .file()
            .map(|file| table::extension_without_compression(file.name()));
        matches!(extension.as_deref(), Some("jsonl" | "ndjson"))
    }

    /// True if the source is read row by row, as everything but a single file of ordinary JSON is.
    pub fn is_table(&self) -> bool {
        !matches!(self.kind, SourceKind::File(InputFileFormat::Json))
    }

    /// Returns the user's options adjusted to this kind of source. For example, the cells of a table are always read as
    /// properties, and an export ignores the options for id and vector columns.
    pub fn adapt_file_options(&self, file_options: &ForeignFileOptions) -> ForeignFileOptions {
        let mut file_options = file_options.clone();
        let reading = &mut file_options.reading;
        let columns = &mut file_options.columns;
        match &self.kind {
            SourceKind::File(InputFileFormat::Json) => {}
            // The path has chosen the collection of an export.
            SourceKind::Export(_) => {
                reading.collections = Vec::new();
                reading.id_column = None;
                reading.vector_column = None;
            }
            SourceKind::ColumnOrientedTable(table) if table.has_column("ids") => {
                // These are the names of Chroma.
                let present = |name: &str| table.has_column(name).then(|| name.to_owned());
                reading.id_column = reading.id_column.take().or(present("ids"));
                reading.vector_column = reading.vector_column.take().or(present("embeddings"));
                columns.properties_from = columns.properties_from.take().or(present("metadatas"));
                reading.flat = true;
            }
            _ => reading.flat = true,
        }
        file_options
    }

    /// The rows of a table.
    pub fn rows(&self) -> MultiFileRowReader {
        MultiFileRowReader {
            source: self.clone(),
            files: 0..self.files.all.len(),
            current: None,
            names: BTreeSet::new(),
            ambiguity: None,
        }
    }

    /// Opens a scanner at the start of the source's JSON text.
    pub fn open(&self) -> Result<JsonScanner> {
        self.open_json_scanner(0, u64::MAX)
    }

    /// Opens the first `length` bytes of the text.
    pub fn scan_first_bytes(&self, length: u64) -> Result<Scanner<Box<dyn Read + Send>>> {
        Ok(self.open_json_scanner(0, length)?.into_plain())
    }

    fn open_json_scanner(&self, index: usize, length: u64) -> Result<JsonScanner> {
        let mut text = JsonScanner::open(self.open_decompressed(index)?.take(length))?;
        let first = text.peek_token()?;
        let line = text.last().line;
        match first {
            Some(b'{' | b'[') => Ok(text),
            None if length == u64::MAX => Err(Error::new(Kind::Incompatible, "the file is empty")),
            Some(b'`') => Err(Error::new(
                Kind::Incompatible,
                format!("the file starts with a Markdown fence, in line {line}"),
            )
            .with_hint("remove the lines with ``` around the JSON")),
            _ if self.is_tar(index) => Err(Error::new(
                Kind::Incompatible,
                "this is not an archive of objects, but a tar file",
            )
            .with_hint("unpack the tar file first, and pass the file or the folder from it")),
            Some(b'/' | b'#') => Err(Error::new(
                Kind::Incompatible,
                format!("this is not an archive: it starts with a comment, in line {line}"),
            )
            .with_hint("JSON has no comments; remove them")),
            _ if self.has_line_with_object(index) => Err(Error::new(
                Kind::Incompatible,
                format!("this is not an archive: line {line} is not a JSON object"),
            )
            .with_hint(BROKEN_LINE_HINT)),
            _ => Err(
                Error::new(Kind::Incompatible, "this is not an archive").with_hint(
                    "an archive is a JSON document, plain or compressed, or a folder with a \
                     `manifest.json`; files of other programs may be JSON, `.csv` or Parquet",
                ),
            ),
        }
    }

    /// True if the file, once it is decompressed, begins with the header of a tar file.
    fn is_tar(&self, index: usize) -> bool {
        let mut header = [0; 262];
        let is_read = self
            .open_decompressed(index)
            .is_ok_and(|mut it| it.read_exact(&mut header).is_ok());
        is_read && header.ends_with(b"ustar")
    }

    /// True if one of the first lines of the file, once it is decompressed, begins like a JSON object.
    fn has_line_with_object(&self, index: usize) -> bool {
        let mut start = Vec::new();
        if let Ok(text) = self.open_decompressed(index) {
            // The file is refused in any case, so the bytes before an error are enough.
            let _ = text.take(64 << 10).read_to_end(&mut start);
        }
        let mut lines = start.split(|byte| *byte == b'\n');
        lines.any(|line| line.starts_with(b"{\"") || line.trim_ascii_end() == b"{")
    }

    fn open_decompressed(&self, index: usize) -> Result<Decoder<BufReader<Stream>>> {
        let input = Stream::new(Box::new(self.files.open(index)?));
        Decoder::new(
            self.files.all[index].codec,
            BufReader::with_capacity(64 << 10, input),
        )
    }
}

/// The rows of one or several tables, one file after another.
pub(super) struct MultiFileRowReader {
    source: ForeignSource,
    /// The indexes of the files that are left.
    files: std::ops::Range<usize>,
    current: Option<FileRowReader>,
    /// The names of the columns in the files so far, also of those without values.
    pub names: BTreeSet<String>,
    /// The first thing that the lines of the finished files leave open.
    pub ambiguity: Option<Ambiguity>,
}

enum FileRowReader {
    Csv(Box<CsvReader<Decoder<BufReader<Stream>>>>),
    Parquet(Box<ForeignReader>),
    Lines(JsonScanner),
    ColumnOrientedTable(Arc<ColumnOrientedTable>),
}

impl MultiFileRowReader {
    /// Reads the next row into `row`, which must still hold the previous row. Returns false after the last file.
    pub fn next(&mut self, row: &mut Row) -> Result<bool> {
        self.advance(row).map_err(|error| row.within_file(error))
    }

    /// The file that is being read; `None` before the first row, and for a table that is held in memory.
    pub fn current_file(&self) -> Option<&OpenedFile> {
        if let SourceKind::ColumnOrientedTable(_) = self.source.kind {
            return None;
        }
        let index = self.files.start.checked_sub(1)?;
        Some(&self.source.files.all[index].opened)
    }

    fn advance(&mut self, row: &mut Row) -> Result<bool> {
        loop {
            if let Some(reader) = &mut self.current
                && reader.next(row)?
            {
                return Ok(true);
            }
            if self.ambiguity.is_none()
                && let Some(FileRowReader::Csv(table)) = &self.current
            {
                self.ambiguity = table.ambiguity().map(|mut found| {
                    if !row.file.is_empty() {
                        found.message = format!("`{}`: {}", row.file, found.message);
                    }
                    found
                });
            }
            if let Some(file) = self.current_file() {
                file.check_unchanged()?;
            }
            let Some(index) = self.files.next() else {
                return Ok(false);
            };
            *row = Row::default();
            if self.source.file().is_none() {
                row.file = self.source.files.all[index].name().to_owned();
            }
            let reader = self.open(index)?;
            row.own_names = reader.archive_column_recognizer();
            row.header = reader.header().into();
            self.current = Some(reader);
            if self.names.len() > MAX_COLUMNS {
                return Err(too_many_columns_error());
            }
        }
    }

    fn open(&mut self, index: usize) -> Result<FileRowReader> {
        let source = &self.source;
        if let SourceKind::ColumnOrientedTable(table) = &source.kind {
            return Ok(FileRowReader::ColumnOrientedTable(table.clone()));
        }
        Ok(match source.files.all[index].syntax {
            InputFileFormat::Csv => {
                let file = source.files.all[index].word_for_shell();
                let table = CsvReader::open(source.open_decompressed(index)?, &file)?;
                self.names.extend(table.names.iter().cloned());
                FileRowReader::Csv(Box::new(table))
            }
            InputFileFormat::Parquet => {
                let reader = ForeignReader::open(source.files.open(index)?)?;
                self.names
                    .extend(reader.flat_table_column_names().map(str::to_owned));
                FileRowReader::Parquet(Box::new(reader))
            }
            InputFileFormat::Json => {
                FileRowReader::Lines(source.open_json_scanner(index, u64::MAX)?)
            }
        })
    }
}

impl FileRowReader {
    /// The names of the columns in the table's header; none for a file without a header.
    fn header(&self) -> Vec<String> {
        match self {
            FileRowReader::Csv(table) => table.names.clone(),
            FileRowReader::Parquet(reader) => {
                Vec::from_iter(reader.flat_table_column_names().map(str::to_owned))
            }
            FileRowReader::Lines(_) | FileRowReader::ColumnOrientedTable(_) => Vec::new(),
        }
    }

    /// Recognises, from the table's header, which columns have the special names that our own archives use. `None` for
    /// a file without a header.
    fn archive_column_recognizer(&self) -> Option<ArchiveColumnRecognizer> {
        match self {
            FileRowReader::Csv(table) => Some(ArchiveColumnRecognizer::from_column_names(
                table.names.iter().map(String::as_str),
            )),
            FileRowReader::Parquet(reader) => Some(ArchiveColumnRecognizer::from_column_names(
                reader.flat_table_column_names(),
            )),
            FileRowReader::Lines(_) | FileRowReader::ColumnOrientedTable(_) => None,
        }
    }

    fn next(&mut self, row: &mut Row) -> Result<bool> {
        let text = match self {
            FileRowReader::Csv(table) => return table.next(row),
            FileRowReader::Lines(text) => {
                return next_object(text, ListShape::Lines, row.number, row);
            }
            FileRowReader::ColumnOrientedTable(table) => table.row(row.number as usize),
            FileRowReader::Parquet(reader) => {
                row.origin = reader
                    .collection()
                    .map_or(ValueOrigin::Parquet, |_| ValueOrigin::Server);
                row.has_index = reader.has_pandas_range_index();
                reader.next_line()?.map(str::to_owned)
            }
        };
        row.number += 1;
        Ok(text.map(|text| row.text = text).is_some())
    }
}
