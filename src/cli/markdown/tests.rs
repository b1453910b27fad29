//! What a terminal shows of each kind of block.

use super::render;
use crate::cli::output::Paint;

/// The lines that a terminal without colours shows.
fn shown(markdown: &str, width: usize) -> Vec<String> {
    let text = render(markdown, width, Paint::OFF);
    text.lines().map(str::to_owned).collect()
}

#[test]
fn text_is_wrapped_without_markup_and_link_targets() {
    let page = "## A `col` page\n\n**Stop** all of the [writers](backup.md#writes), or\n\
        add `--drain 5s` and one more flag, --block-writes <NAME>.";
    let expected = [
        "A col page",
        "----------",
        "",
        "Stop all of the writers, or add",
        "--drain 5s and one more flag,",
        "--block-writes <NAME>.",
    ];
    assert_eq!(shown(page, 40), expected);
}

#[test]
fn a_step_keeps_its_number_and_its_command() {
    let page =
        "3. Restore the collection from the newest archive:\n\n   ```sh\n   a b\n   ```\n4. Look.";
    let expected = [
        "3. Restore the collection from the",
        "   newest archive:",
        "",
        "       a b",
        "",
        "4. Look.",
    ];
    assert_eq!(shown(page, 40), expected);
}

const TABLE: &str = "| flag | meaning |\n|---|---|\n\
    | `--force` | Do **not** ask before the collection is deleted |\n| `a\\|b` | Either |";

#[test]
fn the_cells_of_a_table_are_wrapped_in_their_columns() {
    let expected = [
        "flag     meaning",
        "-------  -------------------------------",
        "--force  Do not ask before the",
        "         collection is deleted",
        "",
        "a|b      Either",
    ];
    assert_eq!(shown(TABLE, 40), expected);
}

#[test]
fn colours_take_no_room() {
    let painted = render(TABLE, 40, Paint { is_on: true });
    assert!(painted.contains("\u{1b}[1mnot\u{1b}[0m"), "{painted}");
    let plain = render(TABLE, 40, Paint::OFF);
    assert_eq!(console::strip_ansi_codes(&painted), plain);
}

#[test]
fn a_table_that_does_not_fit_is_shown_row_by_row() {
    let page = "| | by id | note | default |\n|---|---|---|---|\n\
        | the collection | exists all the time | | is deleted and re-created |";
    let expected = [
        "the collection",
        "    by id: exists all the time",
        "    default: is deleted and re-created",
    ];
    assert_eq!(shown(page, 40), expected);
}

#[test]
fn a_long_command_has_the_same_words_for_a_shell() {
    let script = "elysiactl col clear Article --where 'title = \"a #b\"' \\\n  \
        --backup-to backups --force --verify --tenant acme   # it's saved first, so that you can undo it";
    for width in 40..100 {
        let lines = shown(&format!("```sh,ignore\n{script}\n```"), width);
        assert!(lines.iter().all(|it| it.len() <= width), "{lines:#?}");
        // A shell removes a backslash together with the end of its line.
        let words = |text: &str| shlex::split(&text.replace("\\\n", ""));
        assert_eq!(words(&lines.join("\n")), words(script), "{lines:#?}");
    }
}

#[test]
fn files_here_documents_and_quoted_lines_stay_whole() {
    let long = "one two three four five six seven eight nine ten";
    let file = shown(&format!("```yaml\n{long}\n```"), 40);
    assert_eq!(file, [format!("    {long}")]);
    let document = shown(&format!("```sh\ncat <<END\n{long}\nEND\n```"), 40);
    assert_eq!(document, ["cat <<END", long, "END"]);
    let quoted = shown(&format!("```sh\njq '\n{long}\n'\n```"), 40);
    assert_eq!(quoted[1], format!("    {long}"));
}

#[test]
fn the_output_of_a_command_is_wrapped_without_a_backslash() {
    let page =
        "```console\n$ elysiactl col ls\nnote: one two three four five six seven eight nine\n```";
    let expected = [
        "    $ elysiactl col ls",
        "    note: one two three four five six seven",
        "      eight nine",
    ];
    assert_eq!(shown(page, 44), expected);
}

#[test]
fn a_printed_line_for_a_crontab_stays_whole() {
    let line = "30 2 * * * /home/me/bin/elysiactl col backup -q > /dev/null";
    let page = format!("```console\n$ elysiactl config init\n{line}\n```");
    assert_eq!(shown(&page, 44)[1].trim_start(), line);
}
