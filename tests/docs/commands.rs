//! Writes `docs/reference/commands.md` from the parser, and checks the length and order of the help.

use clap::{Arg, Command};
use elysiactl::cli::args;
use support::program::{World, start};

use crate::pages;

const HEAD: &str = "# Commands\n\n\
    <!-- Written by `UPDATE_DOCS=1 cargo test --test docs` from the program's own help. -->\n\n\
    `-h` shows the flags of a command that most people need, and `--help` shows all. Most flags can also be set\n\
    [in the environment](configuration.md#environment). The flags of [every job](#flags-of-every-job) and of\n\
    [every command](#flags-of-every-command) are listed once, at the end.\n";

/// The commands that run jobs.
const JOBS: [&str; 5] = [
    "col backup",
    "col restore",
    "col copy",
    "col clear",
    "jobs resume",
];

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

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, "));
    let mut meaning = arg.get_help().expect("a help text").to_string();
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
    format!("| `{}{arg}` | {meaning} |\n", short.unwrap_or_default())
}

fn rows(command: &Command, is_global: bool) -> Vec<String> {
    let all = command.get_arguments().filter(|arg| {
        arg.is_global_set() == is_global && !matches!(arg.get_id().as_str(), "help" | "version")
    });
    all.map(row).collect()
}

fn table(rows: &[String]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("\n| argument | meaning |\n|---|---|\n{}", rows.concat())
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let mut program = args::command();
    program.build();
    let leaves = leaves(&program, "");
    let jobs = leaves.iter().filter(|(path, _)| JOBS.contains(&&**path));
    let jobs: Vec<Vec<String>> = jobs.map(|(_, job)| rows(job, false)).collect();
    assert_eq!(jobs.len(), JOBS.len());
    let mut shared = jobs[0].clone();
    shared.retain(|row| jobs.iter().all(|rows| rows.contains(row)));

    let mut text = HEAD.to_owned();
    for (path, command) in &leaves {
        let about = command.get_long_about().or(command.get_about()).unwrap();
        let about = about.to_string().replacen("\n\n", ". ", 1);
        let examples = command.get_after_help().unwrap().to_string();
        let examples: Vec<&str> = examples.lines().skip(1).map(str::trim).collect();
        let mut own = rows(command, false);
        own.retain(|row| !(JOBS.contains(&&**path) && shared.contains(row)));
        text.push_str(&format!(
            "\n## {path}\n\n{}.\n\n```text\n{}\n```\n{}",
            about.trim_end_matches('.'),
            examples.join("\n"),
            table(&own)
        ));
    }
    text.push_str(&format!(
        "\n## Flags of every job\n\nThese apply to `{}`.\n{}\n## Flags of every command\n{}",
        JOBS.join("`, `"),
        table(&shared),
        table(&rows(&program, true))
    ));
    pages::is_current(&pages::root().join("docs/reference/commands.md"), &text);
}

#[test]
fn the_short_help_of_a_job_fits_on_two_screens_and_the_long_one_has_groups() {
    let world = World::with(0);
    for command in &JOBS[..4] {
        let mut narrow = world.command(&format!("{command} -h"));
        narrow.env("COLUMNS", "80");
        let short = start(narrow).wait().with(0).stdout;
        assert!(short.lines().count() <= 2 * 24, "{short}");
        assert!(short.contains("--resume") && !short.contains("--grace"));

        let long = world.run(&format!("{command} --help")).with(0).stdout;
        assert!(long.contains("--grace"), "{long}");
        let (_, rest) = long.split_once("\nOptions:\n").unwrap();
        let (ungrouped, _) = rest.split_once("\nSelection:\n").unwrap();
        let flags = ungrouped
            .lines()
            .filter(|line| line.starts_with("      --"));
        assert!(flags.count() <= 5, "see src/cli/args/help.rs: {ungrouped}");
    }
}
