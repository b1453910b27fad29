//! Tables of text with a header, whose cells are separated by commas, semicolons, tabs or bars.
//!
//! Quotes follow RFC 4180, and are checked: after one that is never closed, all following rows would be one cell. Rows
//! without any value are skipped. A row with a wrong number of cells is handed out with its fault.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};

use super::columns::Ambiguity;
use super::convert::Row;
use super::hinted_files::ANY_FILE;
use super::reading::{ForeignFileOptions, Reading};
use super::table_ambiguity::{TableAmbiguityFinder, hint_to_keep_quotes};
use crate::error::{Error, Kind, Result};
use crate::format::values::cells::ValueOrigin;
use crate::format::values::json::{MAX_COLUMNS, quoted, short_excerpt, too_many_columns_error};
use crate::format::{damaged, unreadable_text_error};

/// The maximum size of a row with the empty rows before it, in bytes.
const MAX_ROW_BYTES: usize = 128 << 20;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// True if the file `key`, which begins with the bytes `start`, is a CSV or TSV table. A file with another extension
/// must have a header with an id column, or with names of properties if the user lets ids be derived.
pub(super) fn is_csv(start: &[u8], key: &str, reading: &Reading) -> bool {
    let start = start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(start);
    if let Some(b'{' | b'[') = start.trim_ascii_start().first() {
        return false;
    }
    matches!(extension_without_compression(key).as_str(), "csv" | "tsv")
        || starts_with_csv_header(start, reading)
}

/// The extension of a file in lower case, before that of its compression.
pub(super) fn extension_without_compression(key: &str) -> String {
    let mut parts = key.rsplit('.').take(key.matches('.').count());
    let found = parts.find(|part| !matches!(*part, "gz" | "zst" | "lz4"));
    found.unwrap_or_default().to_ascii_lowercase()
}

fn starts_with_csv_header(start: &[u8], reading: &Reading) -> bool {
    let Ok(CsvReader { names, .. }) = CsvReader::open(start, ANY_FILE) else {
        return false;
    };
    let is_property = |name: &String| {
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        name.chars().all(is_letter)
    };
    names.iter().any(|name| is_id_column(name, reading))
        || reading.derive_ids && names.len() > 1 && names.iter().all(is_property)
}

/// Refuses a table with a title, comments or a second header above the names of its columns. These are recognised by
/// the name of the ids, or by two properties if no ids are needed.
pub(super) fn refuse_lines_above_header(
    start: &[u8],
    file_options: &ForeignFileOptions,
) -> Result<()> {
    let reading = &file_options.reading;
    let renames = &file_options.columns.renames;
    let mut declared = BTreeSet::from_iter(renames.keys().map(|name| name.to_lowercase()));
    for definition in &reading.definitions {
        declared.extend(
            definition
                .properties()?
                .iter()
                .map(|it| it.name.to_lowercase()),
        );
    }

    let needs_ids = !reading.derive_ids || reading.id_column.is_some();
    let is_known = |name: &&str| {
        if !needs_ids {
            return declared.contains(&name.to_lowercase());
        }
        is_id_column(name, reading)
            || renames
                .get(*name)
                .is_some_and(|new| is_id_column(new, reading))
    };

    let text = String::from_utf8_lossy(start).replace("\r\n", "\n");
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').split(['\r', '\n']));
    let mut lines = lines
        .filter(|(_, line)| !line.starts_with("sep=") && non_empty_cells(line).next().is_some());
    let known = |line: &str| non_empty_cells(line).filter(is_known).count();
    // A name in quotes may have several lines.
    let is_title = |line: &str| known(line) == 0 && line.matches('"').count().is_multiple_of(2);
    let Some((first, title)) = lines.next().filter(|(_, line)| is_title(line)) else {
        return Ok(());
    };
    match lines.find(|(_, line)| known(line) > usize::from(!needs_ids)) {
        Some((header, _)) => Err(not_a_header_error(
            first,
            non_empty_cells(title).next().unwrap_or_default(),
        )
        .with_hint(format!(
            "remove the lines above line {header}, which has the names of the columns"
        ))),
        None => Ok(()),
    }
}

/// The cells of a line that are not empty, whatever separates them.
fn non_empty_cells(line: &str) -> impl Iterator<Item = &str> {
    let cells = line
        .split([',', ';', '\t', '|'])
        .map(|cell| cell.trim().trim_matches('"').trim());
    cells.filter(|cell| !cell.is_empty())
}

fn not_a_header_error(line: u64, title: &str) -> Error {
    let message = format!("line {line} (`{}`) is not a header", short_excerpt(title));
    Error::new(Kind::Incompatible, message)
}

fn is_id_column(name: &str, reading: &Reading) -> bool {
    match &reading.id_column {
        Some(column) => name == column,
        None => name.eq_ignore_ascii_case("id") || name.eq_ignore_ascii_case("uuid"),
    }
}

/// Guesses the cell separator of a table (comma, semicolon, tab or `|`) from its first lines. Looks past a line that
/// seems to be a title.
fn detect_separator(start: &[u8]) -> u8 {
    let lines = start.split(|byte| matches!(byte, b'\n' | b'\r'));
    for line in lines.filter(|line| !line.trim_ascii().is_empty()).take(3) {
        let outside = || line.split(|byte| *byte == b'"').step_by(2).flatten();
        let count = |separator: &u8| outside().filter(|byte| *byte == separator).count();
        // The comma wins a draw.
        let best = b"|\t;,".iter().copied().max_by_key(count).unwrap_or(b',');
        if count(&best) > 0 || !line.trim_ascii().contains(&b' ') {
            return best;
        }
    }
    b','
}

/// Reads the rows of a CSV or TSV file.
pub(super) struct CsvReader<R> {
    input: BufReader<R>,
    separator: u8,
    /// True if a blank follows every separator of the header; such blanks are no part of the cells.
    is_padded: bool,
    pub names: Vec<String>,
    /// The line of the header.
    header: u64,
    /// The number of the line that is being read.
    line: u64,
    /// The number of the line in which the last row began.
    row_line: u64,
    /// The cells of the last row, one after another, and where each ends.
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The size of the row so far, with the empty rows before it.
    size: usize,
    is_first: bool,
    /// The path of the file for hints, as a word for a shell.
    file: String,
    finder: TableAmbiguityFinder,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CellParserState {
    CellStart,
    Unquoted,
    Quoted,
    /// After a quote in a quoted cell: it ends the cell, unless another one follows.
    AfterQuote,
    /// Among blanks after a quoted cell.
    Closed,
}

impl<R: Read> CsvReader<R> {
    /// Starts to read a table: detects its separator and reads its header. Hints name the table as `file`.
    pub fn open(input: R, file: &str) -> Result<Self> {
        let mut input = BufReader::with_capacity(64 << 10, input);
        let start = input
            .fill_buf()
            .map_err(|cause| unreadable_text_error(cause, 0).within("line 1"))?;
        let text = start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(start);
        // Excel understands a first line that names the separator.
        let (separator, rest) = match text {
            [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => (*separator, &text[5..]),
            _ => (detect_separator(text), text),
        };
        let skipped = start.len() - rest.len();
        input.consume(skipped);
        let mut table = CsvReader {
            input,
            separator,
            is_padded: false,
            names: Vec::new(),
            header: 0,
            line: 1,
            row_line: 1,
            bytes: Vec::new(),
            ends: Vec::new(),
            size: 0,
            is_first: true,
            file: file.to_owned(),
            finder: TableAmbiguityFinder::default(),
        };
        if table.read_non_empty_row()? {
            table.read_header_row()?;
        }
        Ok(table)
    }

    fn read_header_row(&mut self) -> Result<()> {
        let cells = split_cells(&self.bytes, &self.ends, self.row_line)?;
        let is_padded = cells.len() > 1 && cells[1..].iter().all(|cell| cell.starts_with(' '));
        let mut names = Vec::new();
        let mut seen = BTreeSet::new();
        for (index, cell) in cells.iter().enumerate() {
            let name = match cell.trim() {
                "" if index > 0 => format!("column {}", index + 1),
                name if is_padded => name.trim_matches('"').to_owned(),
                name => name.to_owned(),
            };
            if !seen.insert(name.clone()) {
                let message = format!(
                    "line {}: the header has the column `{}` twice",
                    self.row_line,
                    short_excerpt(&name)
                );
                return Err(Error::new(Kind::Incompatible, message));
            }
            names.push(name);
        }
        // Only a header with a single name may be a title.
        self.is_first = cells[1..].iter().all(|cell| cell.trim().is_empty());
        self.finder = TableAmbiguityFinder::new(&cells, self.separator);
        self.names = names;
        self.is_padded = is_padded;
        self.header = self.row_line;
        Ok(())
    }

    /// Takes the next row as a JSON object of texts; false at the end. An empty cell has no value.
    pub fn next(&mut self, row: &mut Row) -> Result<bool> {
        if !self.read_non_empty_row()? {
            return Ok(false);
        }
        let may_follow_title = std::mem::take(&mut self.is_first);
        let cells = split_cells(&self.bytes, &self.ends, self.row_line)?;
        let header = self.header;
        let filled = cells
            .iter()
            .rposition(|cell| !cell.trim().is_empty())
            .map_or(0, |at| at + 1);
        if may_follow_title && filled > 1 {
            return Err(not_a_header_error(header, &self.names[0])
                .with_hint("remove the lines above the names of the columns"));
        }
        self.finder.add_row(&cells, self.row_line);
        let count = cells.len();
        let wanted = self.names.len();
        row.fault = (count < wanted || filled > wanted).then(|| {
            format!("the row has {count} cells, but the header in line {header} has {wanted}")
        });
        row.origin = ValueOrigin::Text(self.separator);
        row.number = self.row_line;
        row.text.clear();
        row.text.push('{');
        for (name, cell) in self
            .names
            .iter()
            .zip(cells)
            .filter(|(_, cell)| !cell.is_empty())
        {
            row.text.push_str(if row.text.len() > 1 { "," } else { "" });
            row.text.push_str(&quoted(name));
            row.text.push(':');
            row.text.push_str(&quoted(cell));
        }
        row.text.push('}');
        Ok(true)
    }

    /// What the lines of the table leave open, once all rows are read.
    pub fn ambiguity(&self) -> Option<Ambiguity> {
        self.finder.ambiguity(&self.file)
    }

    fn read_non_empty_row(&mut self) -> Result<bool> {
        self.size = 0;
        loop {
            let has_more = self.read_row()?;
            // Old programs end a file with Ctrl-Z.
            let is_empty = matches!(self.bytes.trim_ascii(), [] | [0x1a]);
            if !is_empty || !has_more {
                return Ok(!is_empty);
            }
            // An empty row takes as long as many bytes of a cell.
            self.size += 16;
        }
    }

    /// Reads the cells of the next row into the reader's buffer. Returns false if the input ends with this row.
    fn read_row(&mut self) -> Result<bool> {
        self.bytes.clear();
        self.ends.clear();
        self.row_line = self.line;
        let mut place = CellParserState::CellStart;
        let mut opened = self.line;

        loop {
            if self.size > MAX_ROW_BYTES {
                let message = format!(
                    "the row in line {} is longer than {} MiB, or follows millions of empty rows",
                    self.row_line,
                    MAX_ROW_BYTES >> 20
                );
                return Err(Error::new(Kind::Incompatible, message));
            }

            if matches!(place, CellParserState::Quoted | CellParserState::Unquoted) {
                self.copy_until_delimiter(if place == CellParserState::Quoted {
                    b'"'
                } else {
                    self.separator
                })?;
            }

            let Some(byte) = self.peek()? else {
                self.ends.push(self.bytes.len());
                return if place == CellParserState::Quoted {
                    Err(self.unclosed_quote_error(opened))
                } else {
                    Ok(false)
                };
            };

            self.input.consume(1);
            self.size += 1;
            let ends_line = byte == b'\n' || byte == b'\r' && self.peek()? != Some(b'\n');
            self.line += u64::from(ends_line);

            place = match (place, byte) {
                (CellParserState::CellStart, b'"') => {
                    opened = self.line;
                    CellParserState::Quoted
                }
                (CellParserState::Quoted, b'"') => CellParserState::AfterQuote,
                (CellParserState::Quoted, _) | (CellParserState::AfterQuote, b'"') => {
                    self.bytes.push(byte);
                    CellParserState::Quoted
                }
                _ if ends_line || byte == self.separator => {
                    self.ends.push(self.bytes.len());
                    if self.ends.len() > MAX_COLUMNS {
                        let line = self.row_line;
                        return Err(too_many_columns_error().within(format_args!("line {line}")));
                    }
                    if ends_line {
                        return Ok(true);
                    }
                    CellParserState::CellStart
                }
                (_, b'\r') => place,
                (CellParserState::CellStart, b' ') if self.is_padded => place,
                (CellParserState::AfterQuote | CellParserState::Closed, b' ') => {
                    CellParserState::Closed
                }
                (CellParserState::AfterQuote | CellParserState::Closed, _) => {
                    return Err(self.unclosed_quote_error(opened));
                }
                _ => {
                    self.bytes.push(byte);
                    CellParserState::Unquoted
                }
            };
        }
    }

    /// Copies the buffered bytes before the next `end` or line end.
    fn copy_until_delimiter(&mut self, end: u8) -> Result<()> {
        self.peek()?;
        let buffer = self.input.buffer();
        let count = memchr::memchr3(end, b'\r', b'\n', buffer).unwrap_or(buffer.len());
        self.bytes.extend_from_slice(&buffer[..count]);
        // A zero byte takes six bytes in JSON.
        self.size += count + 5 * memchr::memchr_iter(0, &buffer[..count]).count();
        self.input.consume(count);
        Ok(())
    }

    fn peek(&mut self) -> Result<Option<u8>> {
        let line = self.row_line;
        let buffer = self.input.fill_buf().map_err(|cause| {
            unreadable_text_error(cause, self.size as u64).within(format_args!("line {line}"))
        })?;
        Ok(buffer.first().copied())
    }

    fn unclosed_quote_error(&self, line: u64) -> Error {
        let error = damaged(format!(
            "a cell in line {line} starts with a quote and does not end with one; quotes within a quoted cell must be doubled"
        ));
        if self.separator == b'\t' {
            error.with_hint(hint_to_keep_quotes(&self.file))
        } else {
            error
        }
    }
}

/// Splits the `bytes` of the row in `line` at the `ends` of its cells.
fn split_cells<'a>(bytes: &'a [u8], ends: &[usize], line: u64) -> Result<Vec<&'a str>> {
    let starts = std::iter::once(&0).chain(ends);
    let cells = starts
        .zip(ends)
        .map(|(start, end)| std::str::from_utf8(&bytes[*start..*end]));
    cells.collect::<Result<_, _>>().map_err(|_| {
        Error::new(Kind::Incompatible, format!("line {line} is not UTF-8"))
            .with_hint("save the file as UTF-8; Excel calls that `CSV UTF-8`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_cell_must_end_with_a_quote() {
        for (text, wrong_line) in [
            ("a,'b,\n''c'' '\r\n'',5' disk,'d'", None),
            ("a,b\n1,'b\n2,c\n", Some(2)),
            ("a,b\n1,'b\n2,'c'\n", Some(2)),
            ("'Hi' she said", Some(1)),
            ("a\n\n'b''", Some(3)),
        ] {
            let message = read(text).err().map(|it| it.message().to_owned());
            let expected = wrong_line.map(|line| {
                format!("a cell in line {line} starts with a quote and does not end with one")
            });
            let start = message.as_deref().and_then(|it| it.split(';').next());
            assert_eq!(start, expected.as_deref(), "{text}");
        }
    }

    /// Reads a table in which `'` stands for a quote, and returns what it leaves open.
    fn read(text: &str) -> Result<Option<Ambiguity>> {
        let text = text.replace('\'', "\"");
        let mut table = CsvReader::open(text.as_bytes(), ANY_FILE)?;
        while table.next(&mut Row::default())? {}
        Ok(table.ambiguity())
    }

    #[test]
    fn lines_with_two_readings_are_found() {
        let quote = Some("a quote in line 2");
        let header = Some("line 3 has the names");
        for (text, expected) in [
            ("a\tb\n1\t'x\n2\ty'\n", quote),
            ("a\tb\r\n1\t'x\r\n\r\n2\ty'\r\n3\n", quote),
            ("a\tb\tc\n'1\tx\tx\n2\ty'\ty\n", quote),
            ("a\tb\n1\t'x\ny'\n", None),
            ("a\tb\n1\t'x\n'\n", None),
            // Another row shows that the table uses quoting.
            ("a\tb\n1\t'x\n\ty'\n2\t'x\ny'\n", None),
            ("a\tb\n1\t'x\n\ty'\n2\t'x\ty'\n", None),
            ("a,b\n1,'x\n2,y'\n", None),
            ("a,b\n1,2\nb,a\n", header),
            ("\u{feff}'a','b'\r\n1,2\r\n\u{feff}'A','B'\r\n", header),
            (",a,b\n0,1,2\n,a,b\n", header),
            ("a\n1\na\n", header),
            ("a,b\na,a\nb,c\na,\n", None),
        ] {
            let message = read(text).unwrap().map(|it| it.message);
            let is_right = match (&message, expected) {
                (Some(message), Some(start)) => message.starts_with(start),
                (message, expected) => message.is_none() && expected.is_none(),
            };
            assert!(is_right, "{text}: {message:?}");
        }
    }

    #[test]
    fn tables_are_recognised_by_their_header_or_their_name() {
        let plain = Reading::default();
        let named = Reading {
            id_column: Some("key".to_owned()),
            ..Reading::default()
        };
        let derived = Reading {
            derive_ids: true,
            ..Reading::default()
        };
        for (text, key, reading, expected) in [
            ("id,title\n1,a\n", "archive", &plain, true),
            ("\u{feff}title\tuuid\n", "archive", &plain, true),
            ("title;\"id\"\r\n", "archive", &plain, true),
            ("key,title\n", "archive", &plain, false),
            ("key,title\n", "archive", &named, true),
            ("title,n\n", "archive", &plain, false),
            ("title,n\n", "archive", &derived, true),
            ("no such bucket, try another\n", "archive", &derived, false),
            ("<html>", "archive", &derived, false),
            ("", "archive", &derived, false),
            ("title,n\n", "a.csv.gz", &plain, true),
            ("", "a.TSV", &plain, true),
            (" {\"id\":1,\"a\":2}", "a.csv", &plain, false),
        ] {
            assert_eq!(
                is_csv(text.as_bytes(), key, reading),
                expected,
                "{text} {key}"
            );
        }
    }
}
