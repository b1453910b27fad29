//! JSON with one member for each column, as pandas and Chroma write it. Such a file is held in memory.

use std::ops::Range;

use super::convert::Row;
use super::json_text::JsonScanner;
use super::text::{ListShape, each_member, next_object};
use crate::error::Result;
use crate::format::values::json::{JsonObjectWriter, MAX_COLUMNS, elements_of, members_of};

/// The maximum size of a JSON text that is read as a column-oriented table, in bytes.
pub(super) const MAX_TEXT_BYTES: u64 = 256 << 20;

/// A table whose columns are lists, or objects by row number.
pub(super) struct ColumnOrientedTable {
    text: String,
    /// Where the values of each column are in the text.
    columns: Vec<(String, Vec<Range<usize>>)>,
}

impl ColumnOrientedTable {
    /// Parses JSON with one member for each column; `None` for any other text.
    pub fn parse(text: String) -> Option<Self> {
        let range = |value: &str| {
            let start = value.as_ptr() as usize - text.as_ptr() as usize;
            start..start + value.len()
        };
        let members = members_of(text.trim_start_matches('\u{feff}')).ok()?;
        let is_chroma = members.iter().any(|(name, _)| name == "ids");
        let mut columns = Vec::new();
        let mut row_numbers = None;
        let mut has_scalars = false;
        for (name, column) in members {
            if column == "null" || is_chroma && name == "included" {
                continue;
            }
            let values = match members_of(column) {
                Ok(cells) => {
                    let (numbers, values): (Vec<_>, Vec<_>) = cells.into_iter().unzip();
                    let are_numbers = numbers.iter().all(|it| it.parse::<u64>().is_ok());
                    let first = row_numbers.get_or_insert_with(|| numbers.clone());
                    (are_numbers && *first == numbers).then_some(values)?
                }
                Err(_) => elements_of(column).ok()?,
            };
            has_scalars |= values.first().is_some_and(|it| !it.starts_with(['{', '[']));
            columns.push((
                name.into_owned(),
                values.into_iter().map(range).collect::<Vec<_>>(),
            ));
        }
        let count = columns.first()?.1.len();
        let is_table = has_scalars && columns.iter().all(|(_, values)| values.len() == count);
        (is_table && (2..=MAX_COLUMNS).contains(&columns.len()))
            .then_some(ColumnOrientedTable { text, columns })
    }

    pub fn has_column(&self, name: &str) -> bool {
        self.columns.iter().any(|(column, _)| column == name)
    }

    /// The row as a JSON object; `None` after the last one.
    pub fn row(&self, index: usize) -> Option<String> {
        let mut row = JsonObjectWriter::default();
        for (name, values) in &self.columns {
            row.add_raw_member(name, self.text.get(values.get(index)?.clone()));
        }
        Some(row.close())
    }
}

/// Reads a text that looks like a column-oriented table and is none, and fails for its first cell that is not JSON.
pub(super) fn check_cells_are_json(text: &mut JsonScanner) -> Result<()> {
    each_member(text, |text, _| {
        let (opening, shape) = match text.peek_token()? {
            Some(b'[') => (b'[', ListShape::Array),
            Some(b'{') => (b'{', ListShape::Map),
            _ => return text.value(&mut Vec::new()),
        };
        text.token(opening)?;
        let mut cell = Row::default();
        while next_object(text, shape, cell.number, &mut cell)? {
            if let Some(error) = cell.find_syntax_error() {
                return Err(error);
            }
        }
        Ok(())
    })
}
