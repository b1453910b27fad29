//! Makes a table fit into a terminal with one line for each row, by shortening its names and leaving columns out.

use super::render_table;

/// The spaces between two columns.
const GAP: usize = 2;
/// The minimum length of a shortened name.
const MIN_TRUNCATED_NAME_CHARS: usize = 12;

/// The columns of a table by their roles, each given by its position.
pub(in crate::cli) struct NarrowTableLayout<'a> {
    /// The right-aligned columns.
    pub numbers: &'a [usize],
    /// The column whose cells may be shortened.
    pub names: usize,
    /// The columns that are left out, in this order, before a name is shortened to fewer than `wanted_name` letters.
    pub optional: &'a [usize],
    pub wanted_name: usize,
}

/// Those of the `columns` that have the same cell in all rows, so that no row needs them to be told apart.
pub(in crate::cli) fn uniform_columns(rows: &[Vec<String>], columns: &[usize]) -> Vec<usize> {
    let is_uniform = |at: &usize| rows.iter().all(|row| row[*at] == rows[0][*at]);
    columns.iter().copied().filter(is_uniform).collect()
}

impl NarrowTableLayout<'_> {
    /// The table in at most `width` characters a line, as far as the roles of its columns allow.
    pub fn render(&self, heading: &[&str], mut rows: Vec<Vec<String>>, width: usize) -> String {
        let width_of = |column: usize| {
            let cells = rows.iter().map(|row| row[column].chars().count());
            cells.fold(heading[column].len(), usize::max)
        };
        let room_for_names = |shown: &[usize]| {
            let others = shown.iter().filter(|it| **it != self.names);
            width.saturating_sub(others.map(|it| width_of(*it) + GAP).sum())
        };
        let mut shown = Vec::from_iter(0..heading.len());
        for column in self.optional {
            if room_for_names(&shown) < width_of(self.names).min(self.wanted_name) {
                shown.retain(|it| it != column);
            }
        }
        let room = room_for_names(&shown).max(MIN_TRUNCATED_NAME_CHARS);
        for name in rows.iter_mut().map(|row| &mut row[self.names]) {
            if name.chars().count() > room {
                *name = name.chars().take(room - 1).chain(['…']).collect();
            }
        }
        let heading = Vec::from_iter(shown.iter().map(|it| heading[*it]));
        let numbers = (0..shown.len()).filter(|at| self.numbers.contains(&shown[*at]));
        let cells = |row: &Vec<String>| Vec::from_iter(shown.iter().map(|it| row[*it].clone()));
        render_table(&heading, rows.iter().map(cells), &Vec::from_iter(numbers))
    }
}
