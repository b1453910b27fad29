//! Formats errors, plans, tables and summaries as text; writes nothing.
//!
//! An error is one line, followed by lines for what is kept, the hint, and each cause. Control characters are removed
//! from the server's texts, so that they cannot move the cursor or hide a line.

pub(super) mod narrow_table;

use std::time::Duration;

use comfy_table::{CellAlignment, ContentArrangement, Table};

use super::numbers;
use super::output::{Out, Paint};
use crate::count::{counted, grouped};
use crate::error::{Error, Place, Result};
use crate::event::Plan;
use crate::job::{JobKind, Summary, Tally, Verdict};

/// An error as the user sees it, without a line end.
///
/// ```text
/// error: cannot reach Weaviate at http://localhost:8080 after 9 retries in 2m 05s: connection refused
///   kept: 41,300 of 120,000 objects of `Article` are in the archive
///   hint: start the server, then run `elysiactl jobs resume 7f3c9a1b`
///   caused by: tcp connect error
/// ```
///
/// If the cause is a [`Place`] in a text that the user typed, the text follows with a caret under the place.
pub fn render_error(error: &Error, paint: Paint) -> String {
    let mut lines = vec![format!(
        "{} {}",
        paint.bad("error:"),
        clean(error.message())
    )];
    let place = std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<Place>());
    if let Some(place) = place {
        let spaced = |line: String| line.replace(|letter| !is_harmless(letter), " ");
        lines.extend(place.lines().map(|line| format!("  {}", spaced(line))));
    }
    if let Some(kept) = error.kept() {
        lines.push(format!("  {} {}", paint.good("kept:"), clean(kept)));
    }
    if let Some(hint) = error.hint() {
        lines.push(format!("  {} {}", paint.helpful("hint:"), clean(hint)));
    }
    lines.extend(
        causes(error)
            .iter()
            .skip(usize::from(place.is_some()))
            .map(|cause| format!("  caused by: {cause}")),
    );
    lines.join("\n")
}

/// The causes of an error, outermost first, without repetitions.
pub fn causes(error: &Error) -> Vec<String> {
    let mut said = error.message().to_lowercase();
    let mut causes = Vec::new();
    let mut next = std::error::Error::source(error);
    while let Some(cause) = next {
        let text = clean(&cause.to_string());
        let words = text
            .split(" (os error")
            .next()
            .unwrap_or(&text)
            .to_lowercase();
        if !words.is_empty() && !said.contains(&words) {
            said.push_str(&words);
            causes.push(text);
        }
        next = cause.source();
    }
    causes
}

/// True if a character is safe to print: it does not move the cursor, start a line or change the text direction.
pub fn is_harmless(letter: char) -> bool {
    let turns = matches!(letter, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    !letter.is_control() && !turns && !matches!(letter, '\u{2028}' | '\u{2029}')
}

/// Puts a text on one line: replaces control characters and spaces by single spaces.
pub fn clean(text: &str) -> String {
    if text.chars().all(is_harmless) {
        return text.trim().to_owned();
    }
    let spaced: String = text
        .chars()
        .map(|letter| if is_harmless(letter) { letter } else { ' ' })
        .collect();
    spaced.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A plan: its title, then names and values in two columns.
pub fn render_plan(plan: &Plan, paint: Paint) -> String {
    let mut lines = vec![paint.strong(&clean(&plan.title))];
    lines.extend(
        render_fields(&plan.fields)
            .lines()
            .map(|line| format!("  {line}")),
    );
    lines.join("\n")
}

/// Names and values, the values aligned.
pub fn render_fields(fields: &[(String, String)]) -> String {
    let width = fields
        .iter()
        .map(|(name, _)| name.chars().count())
        .max()
        .unwrap_or(0);
    let line = |(name, value): &(String, String)| {
        let name = name.replace(|letter| !is_harmless(letter), " ");
        format!("{name:width$}  {}", clean(value))
            .trim_end()
            .to_owned()
    };
    fields.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// A table without borders; the columns in `numbers` are right-aligned.
pub fn render_table(
    heading: &[&str],
    rows: impl IntoIterator<Item = Vec<String>>,
    numbers: &[usize],
) -> String {
    let mut table = Table::new();
    table.load_preset(comfy_table::presets::NOTHING);
    table.set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(heading);
    for row in rows {
        table.add_row(row.iter().map(|cell| clean(cell)));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    for number in numbers {
        if let Some(column) = table.column_mut(*number) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table
        .lines()
        .map(|line| line.trim_end().to_owned())
        .collect::<Vec<_>>()
        .join("\n")
}

/// The size that the result of a job shows. Only a backup has one: other jobs count the bytes that they have sent, which
/// would read as the size of the data.
pub(crate) fn size_text_if_backup(kind: JobKind, bytes: u64) -> Option<String> {
    (kind == JobKind::Backup && bytes > 0).then(|| numbers::bytes(bytes))
}

/// The number of objects of a finished job as text, with the number that earlier attempts have `kept`, if any:
/// `300 objects (80 in earlier attempts)`.
pub(crate) fn result_object_count_text(objects: u64, kept: &Tally) -> String {
    let all = counted(objects, "object");
    match kept.accepted {
        0 => all,
        earlier => format!("{all} ({} in earlier attempts)", grouped(earlier)),
    }
}

/// The figures in the summary line of a finished job: its `objects`, any rejects, the size of a backup, and the time.
pub(crate) fn summary_line_parts(
    kind: JobKind,
    objects: String,
    tally: &Tally,
    took: Duration,
) -> Vec<String> {
    let mut figures = vec![objects];
    if tally.rejected > 0 {
        figures.push(format!("{} rejected", grouped(tally.rejected)));
    }
    figures.extend(size_text_if_backup(kind, tally.bytes));
    figures.push(numbers::duration(took));
    figures
}

/// Like [`render_summary`], with any words for the kind of the job, its subject, and the `details` that follow them.
pub(crate) fn render_custom_summary(
    kind: &str,
    subject: &str,
    details: &[String],
    summary: &Summary,
    paint: Paint,
) -> String {
    let word = match summary.verdict {
        Verdict::Complete => paint.good("done:"),
        Verdict::Incomplete => paint.doubtful("incomplete:"),
        // These also fail if no object differs.
        Verdict::Different if matches!(kind, "drill" | "repair") => paint.bad("failed:"),
        Verdict::Different => paint.bad("difference found:"),
    };
    let mut lines = vec![format!(
        "{word} {kind} of {}: {}",
        clean(subject),
        details.join(", ")
    )];
    lines.extend(
        summary
            .notes
            .iter()
            .map(|note| format!("  note: {}", clean(note))),
    );
    lines.join("\n")
}

/// Prints the path of an archive alone on a line on standard output, at the end of a backup.
pub fn print_archive(out: &Out, archive: &str) -> Result<()> {
    out.data(archive)
}

#[cfg(test)]
mod tests {
    use super::super::output::testing::{CapturedOutput, failing};
    use super::*;
    use crate::error::{IoContext, Kind};

    #[test]
    fn an_error_has_lines_for_kept_data_and_a_hint() {
        let error = Error::new(
            Kind::Exhausted,
            "cannot reach Weaviate at http://localhost:8080 after 9 retries in 2m 05s: connection refused",
        )
        .with_kept("41,300 of 120,000 objects of `Article` are in the archive")
        .with_hint("start the server, then run `elysiactl jobs resume 7f3c9a1b`");
        assert_eq!(
            render_error(&error, Paint::OFF),
            "error: cannot reach Weaviate at http://localhost:8080 after 9 retries in 2m 05s: connection refused\n  \
             kept: 41,300 of 120,000 objects of `Article` are in the archive\n  \
             hint: start the server, then run `elysiactl jobs resume 7f3c9a1b`"
        );
    }

    #[test]
    fn causes_are_printed_last_and_without_repetition() {
        let inner = Error::new(Kind::Failed, "the certificate is from an unknown issuer");
        let middle = Error::new(Kind::Failed, "the TLS handshake failed").with_cause(inner);
        let error = Error::new(Kind::Failed, "cannot connect")
            .with_hint("pass --ca-cert")
            .with_cause(middle);
        assert_eq!(
            render_error(&error, Paint::OFF),
            "error: cannot connect\n  hint: pass --ca-cert\n  caused by: the TLS handshake failed\n  \
             caused by: the certificate is from an unknown issuer"
        );
        let full: std::io::Result<()> = Err(std::io::Error::from_raw_os_error(28));
        let error = full.doing(|| "cannot write `x`".into()).unwrap_err();
        assert_eq!(
            render_error(&error, Paint::OFF),
            "error: cannot write `x`: no space left on device\n  \
             hint: free disk space, then resume"
        );
    }

    #[test]
    fn only_the_labels_are_coloured() {
        let error = Error::new(Kind::Failed, "x").with_kept("y").with_hint("z");
        assert_eq!(
            render_error(&error, Paint { is_on: true }),
            "\u{1b}[1;31merror:\u{1b}[0m x\n  \u{1b}[1;32mkept:\u{1b}[0m y\n  \u{1b}[1;36mhint:\u{1b}[0m z"
        );
    }

    #[test]
    fn texts_of_a_server_cannot_contain_control_characters() {
        let error = Error::new(Kind::Failed, "server said: \u{1b}[2Jgone\r\nerror: fake");
        assert_eq!(
            render_error(&error, Paint::OFF),
            "error: server said: [2Jgone error: fake"
        );
    }

    #[test]
    fn a_plan_is_aligned() {
        let mut plan = Plan::new("back up `Article`");
        plan.field("server", "http://localhost:8080 (flag), 1.34.0")
            .field("objects", "120,000")
            .field("tenants", "");
        assert_eq!(
            render_plan(&plan, Paint::OFF),
            "back up `Article`\n  server   http://localhost:8080 (flag), 1.34.0\n  objects  120,000\n  tenants"
        );
    }

    #[test]
    fn numbers_in_a_table_are_right_aligned() {
        let rows = [
            vec!["Article".to_owned(), "120,000".to_owned()],
            vec!["B".to_owned(), "7".to_owned()],
        ];
        assert_eq!(
            render_table(&["collection", "objects"], rows, &[1]),
            "collection  objects\nArticle     120,000\nB                 7"
        );
    }

    #[test]
    fn the_last_line_shows_the_result() {
        let mut summary = Summary {
            verdict: Verdict::Complete,
            tally: Tally {
                accepted: 120_000,
                rejected: 0,
                bytes: 1_200_000_000,
                batches: 120,
            },
            notes: vec![],
        };
        let took = Duration::from_secs(125);
        let text = |summary: &Summary, kept: u64| {
            let kept = Tally {
                accepted: kept,
                ..Tally::default()
            };
            let objects = result_object_count_text(summary.tally.accepted, &kept);
            let parts = summary_line_parts(JobKind::Backup, objects, &summary.tally, took);
            render_custom_summary("backup", "`Article`", &parts, summary, Paint::OFF)
        };
        assert_eq!(
            text(&summary, 0),
            "done: backup of `Article`: 120,000 objects, 1.2 GB, 2m 05s"
        );
        summary.verdict = Verdict::Incomplete;
        summary.tally.rejected = 3;
        summary.notes.push("2 objects were added meanwhile".into());
        assert_eq!(
            text(&summary, 41_300),
            "incomplete: backup of `Article`: 120,000 objects (41,300 in earlier attempts), 3 rejected, \
             1.2 GB, 2m 05s\n  note: 2 objects were added meanwhile"
        );
        summary.verdict = Verdict::Different;
        assert!(text(&summary, 0).starts_with("difference found: backup of `Article`:"));
    }

    #[test]
    fn the_archive_has_its_own_line_and_a_closed_pipe_is_not_an_error() {
        let captured = CapturedOutput::default();
        print_archive(
            &captured.out(),
            "./backups/Article_full_20260201_103000.json",
        )
        .unwrap();
        assert_eq!(
            captured.text(),
            "./backups/Article_full_20260201_103000.json\n"
        );
        assert!(print_archive(&failing(std::io::ErrorKind::BrokenPipe), "x").is_ok());
    }
}
