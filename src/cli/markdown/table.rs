//! Lays out a table as columns with wrapped cells or, if the terminal is too narrow for that, row by row.

use std::iter::once;

use console::{Alignment, measure_text_width, pad_str};

use super::{indent, wrap_text};

const GAP: &str = "  ";

/// Text that is wrapped into a narrower column is hard to read.
const MIN_WRAPPED_COLUMNS: usize = 18;

/// The indentation of the further cells of a row that has lines of its own.
const CELL_INDENT: usize = 4;

/// The table for a terminal of `width` columns. Each row has a cell for each heading.
pub(super) fn lay_out(heading: &[String], rows: &[Vec<String>], width: usize) -> String {
    let Some(widths) = column_widths(heading, rows, width) else {
        let rows = rows.iter().map(|row| labelled_cells(heading, row, width));
        return Vec::from_iter(rows).join("\n\n");
    };
    let rule = Vec::from_iter(widths.iter().map(|it| "-".repeat(*it))).join(GAP);
    let rows = Vec::from_iter(rows.iter().map(|row| aligned_cells(row, &widths)));
    let is_wrapped = rows.iter().any(|it| it.contains('\n'));
    let rows = rows.join(if is_wrapped { "\n\n" } else { "\n" });
    format!("{}\n{rule}\n{rows}", aligned_cells(heading, &widths))
}

/// Narrows the widest columns until the table fits. `None` if that would break a word or make a column too narrow.
fn column_widths(heading: &[String], rows: &[Vec<String>], width: usize) -> Option<Vec<usize>> {
    let mut widths = vec![0; heading.len()];
    let mut limits = vec![MIN_WRAPPED_COLUMNS; heading.len()];
    for row in once(heading).chain(rows.iter().map(Vec::as_slice)) {
        for ((cell, width), limit) in row.iter().zip(&mut widths).zip(&mut limits) {
            *width = measure_text_width(cell).max(*width);
            *limit = cell
                .split(' ')
                .map(measure_text_width)
                .fold(*limit, usize::max);
        }
    }

    let gaps = GAP.len() * heading.len().saturating_sub(1);
    while widths.iter().sum::<usize>() + gaps > width {
        let can_shrink = (0..widths.len()).filter(|at| widths[*at] > limits[*at]);
        let widest = can_shrink.max_by_key(|at| widths[*at])?;
        widths[widest] -= 1;
    }
    Some(widths)
}

/// The lines of a row whose cells stand side by side.
fn aligned_cells(row: &[String], widths: &[usize]) -> String {
    let cells = row.iter().zip(widths);
    let cells = Vec::from_iter(cells.map(|(cell, width)| wrap_text(cell, *width)));
    let height = cells.iter().map(Vec::len).max().unwrap_or(0);

    let mut lines = Vec::new();
    for at in 0..height {
        let mut line = String::new();
        for (cell, width) in cells.iter().zip(widths) {
            let text = cell.get(at).map_or("", String::as_str);
            line += &pad_str(text, *width, Alignment::Left, None);
            line += GAP;
        }
        lines.push(line.trim_end().to_owned());
    }
    lines.join("\n")
}

/// The lines of a row whose cells stand one below the other, each after its heading.
fn labelled_cells(heading: &[String], row: &[String], width: usize) -> String {
    let mut cells = Vec::new();
    for (label, cell) in heading.iter().zip(row) {
        if cell.is_empty() {
            continue;
        }
        let colon = if label.is_empty() { "" } else { ": " };
        let columns = if cells.is_empty() { 0 } else { CELL_INDENT };
        let text = format!("{label}{colon}{cell}");
        let lines = wrap_text(&text, width.saturating_sub(columns));
        cells.push(indent(&lines.join("\n"), columns));
    }
    cells.join("\n")
}
