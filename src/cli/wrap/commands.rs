//! Finds the commands in a message, and lays them out so that they can be pasted from a terminal.
//!
//! A message has its commands between backticks. A shell would run the output of such a command, so a terminal shows
//! it without them, on a line of its own.

use console::measure_text_width;

/// The beginnings of the commands that messages tell the user to run.
const COMMAND_PREFIXES: [&str; 4] = ["elysiactl ", "curl ", "cat ", "rm "];

/// The indentation of a command that is too long to stay in the column of its message.
const NARROW_INDENT: usize = 6;

/// Ends each line of a command except the last.
const CONTINUATION: &str = " \\";

/// A command, and the text around its backticks.
pub(super) struct CommandInText<'a> {
    pub before: &'a str,
    pub command: &'a str,
    pub after: &'a str,
}

impl CommandInText<'_> {
    /// True if the sentence only names a subcommand, as in "`elysiactl col diff` finds them".
    fn only_mentions_subcommand(&self) -> bool {
        let Some(words) = self.command.strip_prefix("elysiactl ") else {
            return false;
        };
        if words.split(' ').count() > 2 || words.contains('-') || words.ends_with(" ls") {
            return false;
        }
        let is_order = self.before.ends_with("run ") || self.before.ends_with("Run ");
        let lacks_flags = self
            .after
            .trim_start_matches(" again")
            .starts_with(" with ");
        let stands_alone = self.before.ends_with(": ") && self.after.is_empty();
        lacks_flags || !(is_order || stands_alone)
    }
}

/// The first command in `line` that the user may want to paste.
pub(super) fn find_pasteable_command(line: &str) -> Option<CommandInText<'_>> {
    line.match_indices('`').find_map(|(start, _)| {
        let rest = &line[start + 1..];
        if !COMMAND_PREFIXES.iter().any(|it| rest.starts_with(it)) {
            return None;
        }
        let (command, after) = rest.split_once(matches_outside_quotes('`'))?;
        let found = CommandInText {
            before: &line[..start],
            command,
            after,
        };
        (!found.only_mentions_subcommand()).then_some(found)
    })
}

/// The lines of a command, continued as in a shell if one line of `width` columns is too short. A longer word stays
/// whole.
pub(in crate::cli) fn wrap_shell_command(command: &str, indent: usize, width: usize) -> String {
    for indent in [indent, NARROW_INDENT] {
        if indent + measure_text_width(command) <= width {
            return format!("{:indent$}{command}", "");
        }
    }
    let mut lines: Vec<String> = Vec::new();
    let room = width - CONTINUATION.len();
    for argument in split_keeping_flags_with_values(command, room - NARROW_INDENT - 2) {
        match lines.last_mut() {
            Some(line) if measure_text_width(line) + measure_text_width(&argument) < room => {
                line.push(' ');
                line.push_str(&argument);
            }
            Some(_) => lines.push(format!("{:NARROW_INDENT$}  {argument}", "")),
            None => lines.push(format!("{:NARROW_INDENT$}{argument}", "")),
        }
    }
    lines.join(&format!("{CONTINUATION}\n"))
}

/// The words of a command. A flag and its value are one item, if they fit into `room` columns.
fn split_keeping_flags_with_values(command: &str, room: usize) -> Vec<String> {
    let mut arguments: Vec<String> = Vec::new();
    for word in command.split(matches_outside_quotes(' ')) {
        if let Some(flag) = arguments.last_mut()
            && flag.starts_with('-')
            && !word.starts_with('-')
            && measure_text_width(flag) + measure_text_width(word) < room
        {
            flag.push(' ');
            flag.push_str(word);
        } else {
            arguments.push(word.to_owned());
        }
    }
    arguments
}

/// A pattern that matches `wanted` where a shell sees it neither quoted nor escaped. It must read a command from its
/// start.
fn matches_outside_quotes(wanted: char) -> impl FnMut(char) -> bool {
    let mut open_quote = None;
    let mut is_escaped = false;
    move |letter| {
        match (open_quote, letter) {
            _ if is_escaped => is_escaped = false,
            (None | Some('"'), '\\') => is_escaped = true,
            (None, '\'' | '"') => open_quote = Some(letter),
            (None, _) => return letter == wanted,
            (Some(quote), _) if quote == letter => open_quote = None,
            (Some(_), _) => {}
        }
        false
    }
}
