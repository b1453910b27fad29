//! Finds the lines of a CSV or TSV table that have two readings: a row that may be a second header, and a quote that may be
//! text.

use super::columns::Ambiguity;
use super::hinted_files::QUOTED_TABLE;

/// What the rows of one table have shown so far.
#[derive(Default)]
pub(super) struct TableAmbiguityFinder {
    /// The cells of the header, as [`names_in`] returns them.
    names: Vec<String>,
    /// The number of cells in the header, if tabs separate them.
    tab_separated_cells: Option<usize>,
    /// The first line that holds the names of the header.
    second_header: Option<u64>,
    /// The first row with several lines, each of which would be a whole row if quotes were text.
    swallowing_row: Option<u64>,
    /// True if a row is whole only because of its quotes, which shows that the table uses quoting.
    needs_quoting: bool,
}

impl TableAmbiguityFinder {
    pub fn new(header: &[&str], separator: u8) -> Self {
        TableAmbiguityFinder {
            names: names_in(header),
            tab_separated_cells: (separator == b'\t').then_some(header.len()),
            ..TableAmbiguityFinder::default()
        }
    }

    /// Looks at the `cells` of the row that begins in `line`.
    pub fn add_row(&mut self, cells: &[&str], line: u64) {
        if self.second_header.is_none() && self.is_header(cells) {
            self.second_header = Some(line);
        }

        let has_delimiter =
            |cell: &&str| memchr::memchr3(b'\t', b'\r', b'\n', cell.as_bytes()).is_some();
        if let Some(wanted) = self.tab_separated_cells
            && !self.needs_quoting
            && cells.iter().any(has_delimiter)
        {
            let text = cells.join("\t");
            let lines = text.split(['\r', '\n']);
            let mut lines = lines.filter(|it| !it.trim_matches(' ').is_empty());
            if !lines.clone().all(|it| it.split('\t').count() == wanted) {
                self.needs_quoting = cells.len() == wanted;
            } else if lines.nth(1).is_some() {
                self.swallowing_row.get_or_insert(line);
            }
        }
    }

    fn is_header(&self, cells: &[&str]) -> bool {
        // Almost every row fails at its first cell.
        let is_name = |cell: &str| self.names.iter().any(|it| it.eq_ignore_ascii_case(cell));
        let first = cells.iter().map(|it| bare(it)).find(|it| !it.is_empty());
        first.is_some_and(is_name) && names_in(cells) == self.names
    }

    /// What the whole table leaves open. `file` is its path, as a word for a shell.
    pub fn ambiguity(&self, file: &str) -> Option<Ambiguity> {
        if let Some(line) = self.swallowing_row
            && !self.needs_quoting
        {
            return Some(Ambiguity {
                message: format!(
                    "a quote in line {line} joins several lines into one cell, although each line has the cells of a whole row"
                ),
                hint: format!(
                    "{}; if the cell has several lines, export the table with commas",
                    hint_to_keep_quotes(file)
                ),
                concerns_only_vectors: false,
            });
        }
        self.second_header.map(|line| Ambiguity {
            message: format!(
                "line {line} has the names of the columns again, so it may begin a second table"
            ),
            hint: "keep each table in a file of its own, and pass their folder; if the line is a row, \
                   give a column another name in the header, and pass --column NEW=OLD"
                .to_owned(),
            concerns_only_vectors: false,
        })
    }
}

/// The hint for a table with tabs whose quotes are text. The command quotes only the cells that have a quote, so it leaves
/// the line ends and the byte order mark of Windows as they are.
pub(super) fn hint_to_keep_quotes(file: &str) -> String {
    let script = r#"s/"/""/g; s/[^\t\r]*"[^\t\r]*/"&"/g"#;
    format!(
        "if the quotes are text, run `sed '{script}' {file} > {QUOTED_TABLE}` with GNU sed, and restore `{QUOTED_TABLE}` in its place"
    )
}

/// The cells that are not empty, in lower case and sorted.
fn names_in(cells: &[&str]) -> Vec<String> {
    let names = cells.iter().map(|it| bare(it)).filter(|it| !it.is_empty());
    let mut names = Vec::from_iter(names.map(str::to_ascii_lowercase));
    names.sort();
    names
}

/// A cell without what may surround a name in the header of an appended file: blanks, a byte order mark, and the quotes
/// after that mark.
fn bare(cell: &str) -> &str {
    cell.trim_matches(|it: char| it.is_whitespace() || matches!(it, '\u{feff}' | '"'))
}
