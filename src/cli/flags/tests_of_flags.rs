//! Tests that hold for every flag of every command.

use std::collections::BTreeSet;

use super::collections::ColCommand;
use super::environment::{
    COMMAND_LINE_ONLY_FLAGS, FLAGS_FAILING_WITHOUT_PREREQUISITES, IGNORED_VARIABLES_BY_COMMAND,
    ignores_variable, variable_name_for_flag,
};
use super::requirements::missing_arguments;
use super::tests::{error_of, typed, typed_with};
use super::*;

/// The commands without commands below them, with their words.
pub(super) fn leaves() -> Vec<(String, clap::Command)> {
    let mut program = command();
    program.build();
    let mut open = vec![(String::new(), &program)];
    let mut found = Vec::new();
    while let Some((path, command)) = open.pop() {
        let below = command
            .get_subcommands()
            .filter(|it| it.get_name() != "help");
        open.extend(below.map(|it| (format!("{path} {}", it.get_name()), it)));
        if !command.has_subcommands() {
            found.push((path.trim().to_owned(), command.clone()));
        }
    }
    found
}

/// The source code below `folder`, without tests.
fn sources(folder: &std::path::Path) -> String {
    let read = |entry: std::fs::DirEntry| match entry.path() {
        path if path.is_dir() => sources(&path),
        _ if entry.file_name().to_string_lossy().contains("tests") => String::new(),
        path => {
            let file = std::fs::read_to_string(path).unwrap();
            file.split("mod tests {").next().unwrap().to_owned()
        }
    };
    std::fs::read_dir(folder)
        .unwrap()
        .flatten()
        .map(read)
        .collect()
}

/// The compiler cannot tell, because the code that clap derives touches every member.
#[test]
fn every_flag_is_used_by_the_program() {
    let sources = sources(concat!(env!("CARGO_MANIFEST_DIR"), "/src/cli").as_ref());
    fn word(text: &str) -> &str {
        text.split(|it: char| !it.is_alphanumeric() && it != '_')
            .next()
            .unwrap()
    }
    let read: BTreeSet<&str> = sources.split('.').map(word).collect();
    // They are used before the flags are parsed, or request what the run does by default.
    let excused = "help env_file include_data include_vectors keep_schema";
    for (path, leaf) in leaves() {
        for id in leaf.get_arguments().map(|it| it.get_id().as_str()) {
            let is_used = read.contains(id) || excused.split(' ').any(|it| it == id);
            assert!(is_used, "`{id}` of `{path}` is read by nobody");
        }
    }
}

/// The shortest valid line of a command that changes something.
pub(super) fn line_of(path: &str) -> String {
    let rest = match path {
        "col copy" | "col diff" => "A B",
        "col check" => "A --repair",
        "col create" => "--name A",
        "jobs finish" => "--run-id a --checkpoint b",
        "completions" => "bash",
        "jobs ls" | "jobs watch" | "jobs prune" | "config show" | "config init" => "",
        path if path.contains(' ') => "A",
        _ => "",
    };
    format!("{path} {rest}")
}

#[test]
fn every_flag_of_every_command_reads_its_variable_or_is_an_exception() {
    let program = command();
    let mut ignored = 0;
    for (path, leaf) in leaves() {
        let line = format!("elysiactl {}", line_of(&path));
        let parse = |variables: &Environment| {
            let words = line.split_whitespace().map(OsString::from).collect();
            environment::parse_with_environment(&program, words, variables)
        };
        assert!(parse(&Environment::default()).is_ok(), "{line}");
        for flag in leaf.get_arguments().filter_map(clap::Arg::get_long) {
            // A typed word takes precedence, also over a flag that conflicts with it.
            if ["help", "all", "retry-rejects"].contains(&flag) && !ignores_variable(&path, flag)
                || line.contains(&format!("--{flag} "))
            {
                continue;
            }
            let variables = Environment::of([(variable_name_for_flag(flag).as_str(), "1")]);
            let parsed = parse(&variables);
            let is_read = parsed.map_or(true, |it| it.variables.contains_key(flag));
            let is_exception = ignores_variable(&path, flag);
            let lacks_other_flag = |word: &String| {
                let words = line.split_whitespace().chain([word.as_str()]);
                !missing_arguments(&program.clone().try_get_matches_from(words)).is_empty()
            };
            let is_of_no_use = !is_read
                && !FLAGS_FAILING_WITHOUT_PREREQUISITES.contains(&flag)
                && [format!("--{flag}"), format!("--{flag}=1")]
                    .iter()
                    .any(lacks_other_flag);
            assert_ne!(is_read, is_exception || is_of_no_use, "{path} --{flag}");
            ignored += usize::from(is_exception);
        }
    }
    let listed = IGNORED_VARIABLES_BY_COMMAND
        .iter()
        .flat_map(|(_, flags)| flags.split(' '));
    assert_eq!(listed.count(), ignored, "an exception names no flag");
}

#[test]
fn variables_that_protect_or_report_hold_for_every_command_with_the_flag() {
    let all = "dry-run cluster-label keep-tag report metrics-listen metrics-file on-success on-failure hook-timeout ping-url";
    for (path, leaf) in leaves() {
        assert!(
            !all.split(' ').any(|it| ignores_variable(&path, it)),
            "{path}"
        );
        let check = |flag, has_effect: fn(Command) -> bool| {
            if leaf.get_arguments().any(|it| it.get_long() == Some(flag)) {
                let line = typed_with(&line_of(&path), &[(&variable_name_for_flag(flag), "1")]);
                assert!(has_effect(line.unwrap().command), "{path} --{flag}");
            }
        };
        check("dry-run", |it| it.is_dry_run());
        check("checkpoint", |it| it.checkpoint_location().is_some());
        check("decrypt-with", |it| it.encryption_key_settings().is_some());
        check("on-failure", |it| it.monitoring().is_some());
    }
}

/// Somebody may have set the variable for the other command.
#[test]
fn a_command_that_gets_the_flag_of_another_one_shares_its_variable_only_on_purpose() {
    const SHARED: [&str; 7] = [
        "append-only",
        "decrypt-with",
        "passphrase-file",
        "encrypt-to",
        "backup-to",
        "keep-tag",
        "index-key",
    ];
    let released = include_str!("../../../tests/project/released/interface/commands.txt");
    for (path, leaf) in leaves() {
        let Some((_, rest)) = released.split_once(&format!("\n{path}\n")) else {
            continue;
        };
        let own: String = rest.lines().take_while(|it| it.starts_with(' ')).collect();
        let flags = leaf.get_arguments().filter(|it| !it.is_global_set());
        for flag in flags.filter_map(clap::Arg::get_long) {
            let has = |text: &str| {
                text.split([' ', ',', '\n'])
                    .any(|it| it.strip_prefix("--") == Some(flag))
            };
            let is_decided = SHARED.contains(&flag)
                || COMMAND_LINE_ONLY_FLAGS.contains(&flag)
                || ignores_variable(&path, flag);
            assert!(
                has(&own) || !has(released) || is_decided,
                "add `{path} --{flag}` to IGNORED_VARIABLES_BY_COMMAND or to SHARED"
            );
        }
    }
}

/// These commands got the flag after another command had been released with it.
#[test]
fn a_command_that_was_released_without_a_shared_variable_still_ignores_it() {
    for (path, flag) in [
        ("col restore", "all"),
        ("col restore", "switch-alias"),
        ("col copy", "coerce-dates"),
    ] {
        assert!(ignores_variable(path, flag), "{path} --{flag}");
    }
}

#[test]
fn flags_that_confirm_or_override_cannot_be_set_by_variables() {
    for (flag, words) in [
        ("force", "col clear A"),
        ("restart", "col backup A"),
        ("moved", "col ls"),
        ("remove-target", "jobs cancel 7"),
        ("revectorize", "col restore f"),
        ("insecure-skip-verify", "health"),
        ("activate-tenants", "col backup A"),
        ("with-inactive", "col clear A"),
        ("with-new", "col rm A"),
        ("block-writes", "col copy A B"),
        ("leave-blocked", "col copy A B"),
    ] {
        let variable = format!("ELYSIACTL_{}", flag.replace('-', "_").to_uppercase());
        for value in ["1", "x"] {
            assert_eq!(
                error_of(typed_with(words, &[(&variable, value)])),
                format!(
                    "error: `{variable}` is set, but --{flag} is accepted on the command line only\n  \
                     kept: nothing was changed\n  hint: unset `{variable}` and pass --{flag} to the command that needs it"
                )
            );
        }
        for off in ["", "0"] {
            assert!(typed_with(words, &[(&variable, off)]).is_ok(), "{flag}");
        }
    }
}

#[test]
fn aliases_of_commands_and_several_collections_are_accepted() {
    for words in [
        "col list",
        "collection ls",
        "col delete A B --force",
        "col remove A",
        "col describe A B",
        "job list",
    ] {
        assert!(typed(words).is_ok(), "{words}");
    }
    let Command::Col(ColCommand::Rm(args)) = typed("col rm A,B C").unwrap().command else {
        panic!("not a removal")
    };
    assert_eq!(args.names, ["A", "B", "C"]);
}

#[test]
fn the_help_of_a_command_has_one_short_section_of_global_options() {
    let mut command = command().term_width(100);
    let root = command.render_long_help().to_string();
    assert!(
        root.contains("--ca-cert") && root.contains("--log-format"),
        "{root}"
    );
    let backup = command.find_subcommand_mut("col").unwrap();
    backup.build();
    let backup = backup.find_subcommand_mut("backup").unwrap();
    let help = backup.render_long_help().to_string();
    let (_, globals) = help.split_once("Global options").expect("a section");
    assert!(
        globals.contains("--url") && !help.contains("--ca-cert"),
        "{help}"
    );
    assert!(
        help.contains("parquet: A folder of Parquet files"),
        "{help}"
    );
}
