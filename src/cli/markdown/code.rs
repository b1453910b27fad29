//! Lays out a block of code, so that what is pasted from the terminal still works.
//!
//! A long command is continued as in a shell, and the output of the program is wrapped as the program does it. The
//! lines of a file stay whole, because a break could change their meaning.

use console::measure_text_width;

use super::{indent, wrap_text};
use crate::cli::wrap::{MIN_WRAP_COLUMNS, wrap_shell_command, wrapped};

const INDENT: usize = 4;
const PROMPT: &str = "$ ";
/// The end of the schedule in a line for a crontab, which cannot be continued.
const EVERY_DAY: &str = " * * * ";

/// The `code` of a block for a terminal of `width` columns.
pub(super) fn lay_out(code: &str, language: &str, width: usize) -> String {
    let is_script = language == "sh" || code.starts_with("elysiactl ");
    if !is_script && !code.starts_with(PROMPT) {
        return indent(code, INDENT);
    }
    // A shell does not find the end of an indented here-document.
    if code.contains("<<") {
        return code.to_owned();
    }

    let room = width.max(MIN_WRAP_COLUMNS) - INDENT;
    let mut parts = Vec::new();
    let mut lines = code.lines();
    while let Some(line) = lines.next() {
        if is_script || line.starts_with(PROMPT) {
            parts.push(wrap_command(&whole_command(line, &mut lines), room));
        } else if line.contains(EVERY_DAY) {
            parts.push(line.to_owned());
        } else {
            parts.push(wrapped(line, room));
        }
    }
    indent(&parts.join("\n"), INDENT)
}

/// The line that begins a command, with the lines that continue it after a backslash or inside quotes.
fn whole_command<'a>(first: &str, rest: &mut impl Iterator<Item = &'a str>) -> String {
    let mut command = first.to_owned();
    while shlex::split(&command).is_none()
        && let Some(next) = rest.next()
    {
        command = format!("{command}\n{next}");
    }
    command
}

/// The `command` in lines of at most `width` columns, as far as its quotes allow. Its comment moves above it.
fn wrap_command(command: &str, width: usize) -> String {
    if command.lines().all(|it| measure_text_width(it) <= width) {
        return command.to_owned();
    }
    let continued = Vec::from_iter(command.split(" \\\n").map(str::trim));
    let line = format!(" {}", continued.join(" "));
    if line.contains('\n') {
        return command.to_owned();
    }

    let mut comment_starts = line.match_indices(" #").map(|(at, _)| at);
    let comment_start = comment_starts.find(|at| shlex::split(&line[..*at]).is_some());
    let (words, comment) = line.split_at(comment_start.unwrap_or(line.len()));
    let mut lines = Vec::new();
    if !comment.is_empty() {
        let text = wrap_text(comment.trim_start_matches([' ', '#']), width - "# ".len());
        lines.extend(text.iter().map(|it| format!("# {it}")));
    }
    if !words.is_empty() {
        let indented = wrap_shell_command(words.trim(), 0, width);
        lines.push(textwrap::dedent(&indented));
    }
    lines.join("\n")
}
