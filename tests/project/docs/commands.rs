//! Writes `docs/commands.md` from the parser, and checks the length and order of the help.

use clap::{Arg, Command};
use support::program::{World, start};

use crate::docs::pages;

const HEAD: &str = "# Commands\n\n\
    <!-- Written by `UPDATE_DOCS=1 cargo test --test project docs::` from the program's own help. -->\n\n\
    Each command has examples and its flags, in the groups of its `--help`; `-h` shows only the flags that most people need.\n\
    The flags that [every job](#flags-of-every-job) takes, such as `--rate`, and those of\n\
    [every command](#flags-of-every-command), such as `--url`, are at the end.\n\
    Most flags can also be set [in the environment](settings.md#environment).\n\n\
    `elysiactl help -k PAGE` prints a page of this manual, `help -k PAGE#SECTION` one section, and `help -k` their list.\n";

/// The commands that run jobs.
const JOBS: [&str; 7] = [
    "col backup",
    "col restore",
    "col copy",
    "col clear",
    "backups drill",
    "jobs resume",
    "jobs finish",
];

/// The group of the arguments without a heading, which comes first.
const UNGROUPED: &str = "argument";

/// An argument in a table.
#[derive(Clone)]
struct Row {
    /// The heading under which `--help` lists the argument.
    group: String,
    line: String,
}

impl Row {
    /// True if one of the rows has the same argument and meaning, in whatever group.
    fn is_among(&self, rows: &[Row]) -> bool {
        rows.iter().any(|row| row.line == self.line)
    }
}

/// The commands without commands below them, with their words.
fn leaves<'a>(command: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
    if !command.has_subcommands() {
        return vec![(path.trim().to_owned(), command)];
    }
    let below = command.get_subcommands();
    below
        .filter(|below| below.get_name() != "help")
        .flat_map(|below| leaves(below, &format!("{path} {}", below.get_name())))
        .collect()
}

fn row(arg: &Arg) -> Row {
    let short = arg.get_short().map(|short| format!("-{short}, "));
    let help = arg.get_long_help().or(arg.get_help());
    let mut meaning = help.expect("a help text").to_string().replace("\n\n", ". ");
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        if values.len() > 1 {
            meaning.push_str(&format!(" [values: {}]", values.join(", ")));
        }
        if let ([default], false) = (arg.get_default_values(), arg.is_hide_default_value_set()) {
            meaning.push_str(&format!(" [default: {}]", default.display()));
        }
    }
    let meaning = meaning.replace('|', "\\|");
    let usage = arg.to_string().replace('|', "\\|");
    Row {
        group: arg.get_help_heading().unwrap_or(UNGROUPED).to_lowercase(),
        line: format!("| `{}{usage}` | {meaning} |\n", short.unwrap_or_default()),
    }
}

fn rows(command: &Command, is_global: bool) -> Vec<Row> {
    let all = command.get_arguments().filter(|arg| {
        arg.is_global_set() == is_global && !matches!(arg.get_id().as_str(), "help" | "version")
    });
    all.map(row).collect()
}

/// A table for each group of the rows, in the order in which the groups first occur.
fn tables(rows: &[Row]) -> String {
    let mut groups: Vec<&str> = Vec::new();
    for row in rows {
        if !groups.contains(&row.group.as_str()) {
            groups.push(&row.group);
        }
    }
    groups.sort_by_key(|group| *group != UNGROUPED);

    let mut text = String::new();
    for group in groups {
        text.push_str(&format!("\n| {group} | meaning |\n|---|---|\n"));
        let members = rows.iter().filter(|row| row.group == group);
        text.extend(members.map(|row| row.line.as_str()));
    }
    text
}

/// The examples in the help of a command, one in each line.
fn examples(command: &Command) -> String {
    let help = command.clone().render_help().to_string();
    let paragraph = help.split("\n\n").find(|text| text.starts_with("Example"));
    let lines = paragraph.expect("an example").lines().skip(1);
    Vec::from_iter(lines.map(str::trim)).join("\n")
}

/// The description of a command, its examples and its arguments.
fn section(path: &str, command: &Command, rows: &[Row]) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let about = about.to_string().replacen("\n\n", ". ", 1);
    // The examples name made-up jobs and servers, so they are no `sh` block. A test of the flags parses them.
    format!(
        "\n## {path}\n\n{}.\n\n```text\n{}\n```\n{}",
        about.trim_end_matches('.'),
        examples(command),
        tables(rows)
    )
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let mut program = elysiactl::testing::cli::command();
    program.build();
    let leaves = leaves(&program, "");
    let jobs = leaves.iter().filter(|(path, _)| JOBS.contains(&&**path));
    let jobs: Vec<Vec<Row>> = jobs.map(|(_, job)| rows(job, false)).collect();
    assert_eq!(jobs.len(), JOBS.len());
    let mut of_every_job = jobs[0].clone();
    of_every_job.retain(|row| jobs.iter().all(|rows| row.is_among(rows)));

    let mut text = HEAD.to_owned();
    for (path, command) in &leaves {
        let mut own = rows(command, false);
        own.retain(|row| !(JOBS.contains(&&**path) && row.is_among(&of_every_job)));
        text.push_str(&section(path, command, &own));
    }
    text.push_str(&format!(
        "\n## Flags of every job\n\nThese apply to `{}`.\n{}\n## Flags of every command\n{}",
        JOBS.join("`, `"),
        tables(&of_every_job),
        tables(&rows(&program, true))
    ));
    pages::is_current(&pages::root().join("docs/commands.md"), &text);
}

#[test]
fn the_short_help_of_a_job_fits_on_two_screens_and_the_long_one_has_groups() {
    let world = World::with_objects(0);
    for command in &JOBS[..4] {
        let mut narrow = world.command(&format!("{command} -h"));
        narrow.env("COLUMNS", "80");
        let short = start(narrow).wait().succeeds().stdout;
        assert!(short.lines().count() <= 2 * 24, "{short}");
        assert!(short.contains("--resume") && !short.contains("--grace"));

        let long = world.run(&format!("{command} --help")).succeeds().stdout;
        assert!(long.contains("--grace"), "{long}");
        let (_, rest) = long.split_once("\nOptions:\n").unwrap();
        let (ungrouped, _) = rest.split_once("\nSelection:\n").unwrap();
        let flags = ungrouped
            .lines()
            .filter(|line| line.starts_with("      --"));
        assert!(flags.count() <= 5, "flags without a heading: {ungrouped}");
    }
}
