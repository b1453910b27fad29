//! Breaks lines between words, where a terminal would break them inside a word.

mod commands;

use console::measure_text_width;

pub(super) use commands::wrap_shell_command;

/// The minimum terminal width at which lines are wrapped. A narrower terminal is left to break lines by itself.
pub(super) const MIN_WRAP_COLUMNS: usize = 40;

/// `text` in lines of at most `width` columns. A longer word stays whole.
///
/// Text in backticks stays on one line, so that it can be copied. A command gets lines of its own. A log file has no
/// limit for its `width`, and keeps each message on one line.
pub(super) fn wrapped(text: &str, width: usize) -> String {
    if width < MIN_WRAP_COLUMNS || width == usize::MAX {
        return text.to_owned();
    }
    let lines: Vec<String> = text.split('\n').map(|it| wrap_line(it, width)).collect();
    lines.join("\n")
}

/// The first words of a text that fit into `width` columns, and at least one.
pub(super) fn first_words_that_fit(text: &str, width: usize) -> String {
    let mut kept = text;
    while measure_text_width(kept) + usize::from(kept != text) > width
        && let Some((start, _)) = kept.rsplit_once(' ')
    {
        kept = start;
    }
    if kept == text {
        text.to_owned()
    } else {
        format!("{kept}…")
    }
}

/// A table in lines of at most `width` columns. The cells that do not fit continue below their row, still aligned.
pub(super) fn fold_table_to_width(table: &str, width: usize) -> String {
    const INDENT: &str = "    ";
    let rows = Vec::from_iter(table.lines().map(|it| Vec::from_iter(it.chars())));
    let longest = rows.iter().map(Vec::len).max().unwrap_or(0);
    if longest <= width || width < MIN_WRAP_COLUMNS {
        return table.to_owned();
    }
    let is_blank = |at: usize| {
        rows.iter()
            .all(|row| row.get(at).is_none_or(|it| *it == ' '))
    };
    let starts = (2..longest).filter(|at| is_blank(at - 2) && is_blank(at - 1) && !is_blank(*at));
    let mut parts = Vec::new();
    let mut from = 0;
    let mut last = 0;
    for next in starts.chain([longest + 2]) {
        let room = if from == 0 {
            width
        } else {
            width - INDENT.len()
        };
        if next - 2 - from > room && last > from {
            parts.push(from..last);
            from = last;
        }
        last = next;
    }
    parts.push(from..longest);
    let mut lines = Vec::new();
    for row in &rows {
        for part in &parts {
            let cells = String::from_iter(row.iter().take(part.end).skip(part.start));
            let indent = if part.start == 0 { "" } else { INDENT };
            lines.push(wrap_line(format!("{indent}{cells}").trim_end(), width));
        }
    }
    lines.retain(|it| !it.is_empty());
    lines.join("\n")
}

fn wrap_line(line: &str, width: usize) -> String {
    let indent = continuation_indent(line, width);
    let mut lines = Vec::new();
    let mut rest = line.to_owned();
    while let Some(found) = commands::find_pasteable_command(&rest) {
        lines.push(wrap_words(found.before.trim_end(), indent, width));
        lines.push(wrap_shell_command(found.command, indent + 2, width));
        // The end of the line takes the place of the punctuation.
        let after = found.after.trim_start_matches([',', ';', ':', '.', '?']);
        rest = format!("{:indent$}{}", "", after.trim_start());
    }
    lines.push(wrap_words(&rest, indent, width));
    lines.retain(|it| !it.trim().is_empty());
    lines.join("\n")
}

/// Breaks a line between words, and indents the further lines by `indent` columns.
fn wrap_words(line: &str, indent: usize, width: usize) -> String {
    let mut text = String::new();
    let mut used = 0;
    let mut separator = "";
    for word in split_outside_backticks(line) {
        let fits = used + separator.len() + measure_text_width(word) <= width;
        if used > indent && !word.is_empty() && !fits {
            text.truncate(text.trim_end_matches(' ').len());
            text += &format!("\n{:indent$}", "");
            used = indent;
            separator = "";
        }
        text += separator;
        text += word;
        used += separator.len() + measure_text_width(word);
        separator = " ";
    }
    text
}

/// Splits at the spaces that are not between two backticks.
fn split_outside_backticks(text: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let is_gap = |letter| {
        is_quoted ^= letter == '`';
        letter == ' ' && !is_quoted
    };
    text.split(is_gap).collect()
}

/// The indentation for the continuation of a wrapped line: the column of the last value in the left half of a line with
/// columns, and otherwise a little more than the line's own indentation.
fn continuation_indent(line: &str, width: usize) -> usize {
    let text = line.trim_start_matches(' ');
    let values = text
        .match_indices("  ")
        .map(|(at, _)| text[at..].trim_start());
    let starts =
        values.map(|value| measure_text_width(line).saturating_sub(measure_text_width(value)));
    let plain = (line.len() - text.len() + 2).min(width / 2);
    starts
        .take_while(|it| *it <= width / 2)
        .last()
        .unwrap_or(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_and_a_name_in_backticks_stays_whole() {
        let text = "\u{1b}[1;31merror:\u{1b}[0m the archive of collection `Article` is in `my old backups`, and is damaged";
        assert_eq!(
            wrapped(text, 42),
            "\u{1b}[1;31merror:\u{1b}[0m the archive of collection `Article`\n  is in `my old backups`, and is damaged"
        );
        assert_eq!(wrapped(text, 200), text);
    }

    #[test]
    fn the_value_of_a_plan_stays_in_its_column() {
        let text = "plan\n  conflicts   existing objects with the same id are overwritten";
        assert_eq!(
            wrapped(text, 40),
            "plan\n  conflicts   existing objects with the\n              same id are overwritten"
        );
    }

    #[test]
    fn a_long_command_can_be_pasted_into_a_shell() {
        for filter in ["title = \"a b c d e f\"", "t = \"it's a b\"", "`in` = 3"] {
            let filter = crate::printed::quoted(filter);
            let command =
                format!("elysiactl col clear Article --where {filter} --backup-to backups --force");
            for width in 40..100 {
                let text = wrapped(&format!("  hint: run `{command}`."), width);
                assert!(
                    text.lines().all(|it| measure_text_width(it) <= width),
                    "{text}"
                );
                let shown = text.strip_prefix("  hint: run\n").unwrap();
                // A shell removes a backslash together with the end of its line.
                let shown = shown.replace("\\\n", "");
                assert_eq!(shlex::split(&shown), shlex::split(&command));
            }
        }
    }

    #[test]
    fn each_command_has_a_line_of_its_own_except_in_a_log() {
        let text = "note: run `elysiactl col backup`, or `elysiactl jobs cancel 7f` to give up";
        assert_eq!(
            wrapped(text, 80),
            "note: run\n    elysiactl col backup\n  or\n    elysiactl jobs cancel 7f\n  to give up"
        );
        assert_eq!(wrapped(text, usize::MAX), text);
    }

    #[test]
    fn the_name_of_a_command_stays_in_its_sentence() {
        for text in [
            "--keep-daily is a flag of `elysiactl backups prune`",
            "run `elysiactl col copy` again with --restart",
        ] {
            assert_eq!(wrapped(text, 80), text);
        }
    }

    #[test]
    fn a_wide_table_is_folded_between_its_columns() {
        let table = "id        collection      started           size\n7f3c9a1b  SupportTickets  2026-02-01 10:30  1 MB";
        assert_eq!(fold_table_to_width(table, 48), table);
        assert_eq!(
            fold_table_to_width(table, 41),
            "id        collection\n    started           size\n7f3c9a1b  SupportTickets\n    2026-02-01 10:30  1 MB"
        );
    }

    #[test]
    fn a_heading_loses_whole_words() {
        let all = [13, 12, 0].map(|width| first_words_that_fit("one two three", width));
        assert_eq!(all, ["one two three", "one two…", "one…"]);
    }
}
