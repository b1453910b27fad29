//! `elysiactl help -k PAGE`: the pages of the manual, which the program carries.
//!
//! clap's own `help` takes only the names of commands, so this form is recognised before a command line is parsed. It
//! reads no profile and no variable, and therefore works while they are wrong. A terminal gets a page laid out for its
//! width, and a pipe gets its Markdown.

use std::ffi::OsString;
use std::io::IsTerminal;

use crate::cli::exit::ExitCode;
use crate::cli::markdown;
use crate::cli::output::ColorChoice;
use crate::cli::screen::Streams;

/// The width of a terminal that does not report one.
const ASSUMED_TERMINAL_COLUMNS: usize = 80;

/// The name and the Markdown text of each page, in the order of `docs/SUMMARY.md`.
const PAGES: [(&str, &str); 23] = [
    ("readme", include_str!("../../../README.md")),
    ("start", include_str!("../../../docs/start.md")),
    ("resuming", include_str!("../../../docs/resuming.md")),
    ("backup", include_str!("../../../docs/backup.md")),
    ("storage", include_str!("../../../docs/storage.md")),
    ("retention", include_str!("../../../docs/retention.md")),
    ("restore", include_str!("../../../docs/restore.md")),
    ("clear", include_str!("../../../docs/clear.md")),
    ("monitor", include_str!("../../../docs/monitor.md")),
    ("recover", include_str!("../../../docs/recover.md")),
    ("copy", include_str!("../../../docs/copy.md")),
    ("schema", include_str!("../../../docs/schema.md")),
    ("standbys", include_str!("../../../docs/standbys.md")),
    ("import", include_str!("../../../docs/import.md")),
    ("schedulers", include_str!("../../../docs/schedulers.md")),
    ("guarantees", include_str!("../../../docs/guarantees.md")),
    ("limits", include_str!("../../../docs/limits.md")),
    ("settings", include_str!("../../../docs/settings.md")),
    ("permissions", include_str!("../../../docs/permissions.md")),
    ("scripts", include_str!("../../../docs/scripts.md")),
    (
        "archive-format",
        include_str!("../../../docs/archive-format.md"),
    ),
    ("commands", include_str!("../../../docs/commands.md")),
    ("changelog", include_str!("../../../CHANGELOG.md")),
];

/// The text and the exit code with which `help -k` answers; `None` if the `words` are another command line.
pub(super) fn answer(words: &[OsString]) -> Option<(String, ExitCode)> {
    let words = Vec::from_iter(words.iter().skip(1).map(|word| word.to_string_lossy()));
    let [command, flag, names @ ..] = words.as_slice() else {
        return None;
    };
    if command != "help" || flag != "-k" {
        return None;
    }

    let Streams { stdout, stderr, .. } = Streams::of_process(ColorChoice::Auto);
    if names.is_empty() {
        let list = stdout.wrap_to_terminal_width(&list_of_pages());
        return Some((list, ExitCode::DONE));
    }
    Some(match linked_text(&names.join(" ")) {
        Ok(text) if std::io::stdout().is_terminal() => {
            let width = stdout.width().unwrap_or(ASSUMED_TERMINAL_COLUMNS);
            let page = markdown::render(&text, width, stdout.paint());
            (page, ExitCode::DONE)
        }
        Ok(text) => (text, ExitCode::DONE),
        Err(choices) => {
            let error = stderr.wrap_to_terminal_width(&format!("error: {choices}"));
            (error, ExitCode::USAGE)
        }
    })
}

/// The page or the section that `link` names, as `restore`, `restore#tenants` or, like a link in a page,
/// `restore.md#tenants`. The error says what is unknown, and lists the choices.
fn linked_text(link: &str) -> Result<String, String> {
    let link = link.to_lowercase();
    let (name, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
    let name = name.trim_start_matches("docs/").trim_end_matches(".md");
    let Some((_, page)) = PAGES.iter().find(|(known, _)| *known == name) else {
        let name = name.escape_debug();
        return Err(format!(
            "the manual has no page `{name}`\n\n{}",
            list_of_pages()
        ));
    };

    // Comments are for the tests, and a terminal shows no picture.
    let is_shown = |line: &&str| {
        let line = line.trim_start();
        !line.starts_with("<!--") && !line.starts_with("![")
    };
    let mut lines = Vec::from_iter(page.lines().filter(is_shown));
    lines.dedup_by(|next, last| next.is_empty() && last.is_empty());
    if anchor.is_empty() {
        return Ok(lines.join("\n"));
    }

    let headings = headings(&lines);
    let Some(at) = headings.iter().position(|it| it.anchor == anchor) else {
        let mut choices = format!(
            "the page `{name}` has no section `{}`; it has these:",
            anchor.escape_debug()
        );
        for heading in headings.iter().skip(1) {
            choices += &format!("\n  {name}#{}", heading.anchor);
        }
        return Err(choices);
    };
    let start = &headings[at];
    let next = headings[at + 1..].iter().find(|it| it.level <= start.level);
    Ok(lines[start.line..next.map_or(lines.len(), |it| it.line)].join("\n"))
}

/// A heading of a page.
struct Heading {
    /// The index of its line.
    line: usize,
    /// The number of its `#` signs.
    level: usize,
    /// The name by which a link finds it.
    anchor: String,
}

/// The headings in the `lines` of a page. A comment in a code block is none.
fn headings(lines: &[&str]) -> Vec<Heading> {
    let mut found = Vec::new();
    let mut is_code = false;
    for (line, text) in lines.iter().enumerate() {
        is_code ^= text.trim_start().starts_with("```");
        let title = text.trim_start_matches('#');
        let level = text.len() - title.len();
        if level > 0 && !is_code {
            let mut anchor = title.trim().to_lowercase().replace(' ', "-");
            anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
            found.push(Heading {
                line,
                level,
                anchor,
            });
        }
    }
    found
}

/// The name and the title of each page.
fn list_of_pages() -> String {
    let mut list = "The pages of the manual:".to_owned();
    for (name, page) in PAGES {
        let title = page.lines().next().unwrap_or_default();
        list += &format!("\n  {name:16}{}", title.trim_start_matches("# "));
    }
    list + "\n\nTo read a page, run `elysiactl help -k PAGE`.\nTo read one of its sections, run `elysiactl help -k PAGE#SECTION`."
}
