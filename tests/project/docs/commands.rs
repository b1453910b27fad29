//! Writes `docs/commands.md` from the parser, and checks the length and order of the help.

use std::collections::BTreeMap;

use clap::{Arg, Command};
use support::program::{World, start};

use crate::docs::pages;

const HEAD: &str = "# Commands\n\n\
    <!-- Written by `UPDATE_DOCS=1 cargo test --test project docs::` from the program's own help. -->\n\n\
    `-h` shows the flags of a command that most people need; `--help` shows all, with examples. Most flags can also be\n\
    set [in the environment](settings.md#environment). [Shared flags](#shared-flags) and those of\n\
    [every job](#flags-of-every-job) and [every command](#flags-of-every-command) are described once, at the end.\n\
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

/// An argument in a table.
#[derive(Clone, PartialEq)]
struct Row {
    /// The long name; `None` for a positional argument.
    flag: Option<String>,
    line: String,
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
        flag: arg.get_long().map(str::to_owned),
        line: format!("| `{}{usage}` | {meaning} |\n", short.unwrap_or_default()),
    }
}

fn rows(command: &Command, is_global: bool) -> Vec<Row> {
    let all = command.get_arguments().filter(|arg| {
        arg.is_global_set() == is_global && !matches!(arg.get_id().as_str(), "help" | "version")
    });
    all.map(row).collect()
}

fn table(rows: &[Row]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let lines: String = rows.iter().map(|row| row.line.as_str()).collect();
    format!("\n| argument | meaning |\n|---|---|\n{lines}")
}

/// For each flag, the row that most commands have, if several have it. The rows are sorted by flag.
fn shared_rows(tables: &[Vec<Row>]) -> Vec<Row> {
    let mut by_flag: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in tables.iter().flatten() {
        if let Some(flag) = &row.flag {
            by_flag.entry(flag.as_str()).or_default().push(row);
        }
    }
    let mut shared = Vec::new();
    for rows in by_flag.values() {
        let uses = |row: &Row| rows.iter().filter(|other| other.line == row.line).count();
        let usual = rows.iter().copied().max_by_key(|row| uses(row));
        shared.extend(usual.filter(|row| uses(row) > 1).cloned());
    }
    shared
}

/// The description of a command, the table of its own arguments, and the names of its shared flags.
fn section(path: &str, command: &Command, rows: &[Row], shared: &[Row]) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let about = about.to_string().replacen("\n\n", ". ", 1);
    let mut text = format!("\n## {path}\n\n{}.\n", about.trim_end_matches('.'));

    let (common, own): (Vec<Row>, Vec<Row>) =
        rows.iter().cloned().partition(|row| shared.contains(row));
    text.push_str(&table(&own));
    let flags = common.iter().filter_map(|row| row.flag.as_deref());
    let flags: Vec<String> = flags.map(|flag| format!("`--{flag}`")).collect();
    if !flags.is_empty() {
        let lines: Vec<String> = flags.chunks(8).map(|line| line.join(", ")).collect();
        let list = lines.join(",\n");
        text.push_str(&format!("\n[Shared](#shared-flags): {list}\n"));
    }
    text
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
    of_every_job.retain(|row| jobs.iter().all(|rows| rows.contains(row)));

    let mut tables = Vec::new();
    for (path, command) in &leaves {
        let mut own = rows(command, false);
        own.retain(|row| !(JOBS.contains(&&**path) && of_every_job.contains(row)));
        tables.push(own);
    }
    let shared = shared_rows(&tables);

    let mut text = HEAD.to_owned();
    for ((path, command), own) in leaves.iter().zip(&tables) {
        text.push_str(&section(path, command, own, &shared));
    }
    text.push_str(&format!(
        "\n## Shared flags\n{}\n## Flags of every job\n\nThese apply to `{}`.\n{}\n## Flags of every command\n{}",
        table(&shared),
        JOBS.join("`, `"),
        table(&of_every_job),
        table(&rows(&program, true))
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
