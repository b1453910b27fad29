//! Tests that every flag of every command is read by the program.

use super::tests::{error_of, typed, typed_with};
use super::*;

/// The source code that reads flags, without tests.
fn sources() -> String {
    fn gather(folder: &std::path::Path, text: &mut String) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                gather(&path, text);
            } else if path
                .file_name()
                .is_some_and(|name| !name.to_string_lossy().starts_with("tests"))
            {
                let file = std::fs::read_to_string(&path).unwrap();
                text.push_str(file.split("#[cfg(test)]").next().unwrap());
            }
        }
    }
    let mut text = String::new();
    gather(
        &std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cli"),
        &mut text,
    );
    text
}

/// The struct of the command itself, if the argument is one of its fields: `col clear` has `ClearArgs`.
fn struct_of(sources: &str, path: &str, id: &str) -> Option<String> {
    let word = path.split(' ').next_back()?;
    let (first, rest) = word.split_at(1);
    let word = format!("{}{rest}", first.to_uppercase());
    let names = [
        format!("{word}Args"),
        format!("Jobs{word}Args"),
        "JobArgs".to_owned(),
    ];
    names.into_iter().find(|name| {
        let (_, body) = sources
            .split_once(&format!("pub struct {name} {{"))
            .unwrap_or_default();
        let fields = body.split("\n}").next().unwrap_or_default();
        fields.contains(&format!("pub {id}:"))
    })
}

/// The text with `args.id` in one piece, however its line is broken.
fn closed_up(text: &str) -> String {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    words.replace(" .", ".")
}

/// True if an item that knows the struct reads the field: another command may have a flag of the same name.
fn is_read_of(sources: &str, owner: &str, id: &str) -> bool {
    let variant = owner.trim_end_matches("Args");
    let of_variant = format!("{variant}(args) => args.{id}");
    let mut items = sources.split("\n}\n").filter(|item| item.contains(owner));
    items.any(|item| is_read(&closed_up(item), id)) || closed_up(sources).contains(&of_variant)
}

/// True if the code reads the field of this argument.
fn is_read(sources: &str, id: &str) -> bool {
    [
        "args",
        "added",
        "self",
        "typed",
        "flags",
        "foreign",
        "tuning",
        "resume",
        "connection",
        "output",
    ]
    .iter()
    .any(|holder| {
        let field = format!("{holder}.{id}");
        sources.match_indices(&field).any(|(at, _)| {
            let next = sources[at + field.len()..].chars().next();
            !next.is_some_and(|next| next.is_alphanumeric() || next == '_')
        })
    })
}

#[test]
fn every_flag_is_used_by_the_program() {
    fn leaves<'a>(
        command: &'a clap::Command,
        path: &str,
        found: &mut Vec<(String, &'a clap::Command)>,
    ) {
        for below in command.get_subcommands() {
            leaves(below, &format!("{path} {}", below.get_name()), found);
        }
        if !command.has_subcommands() {
            found.push((path.trim().to_owned(), command));
        }
    }
    let mut command = command();
    command.build();
    let mut all = Vec::new();
    leaves(&command, "", &mut all);
    let (sources, mut count) = (sources(), 0);
    let whole = closed_up(&sources);
    for (path, leaf) in all {
        for arg in leaf.get_arguments() {
            let Some(long) = arg
                .get_long()
                .filter(|long| !["help", "version"].contains(long))
            else {
                continue;
            };
            count += 1;
            // The last one is used before the flags are parsed; the others request what the run does by default.
            if ["include-data", "include-vectors", "keep-schema", "env-file"].contains(&long) {
                continue;
            }
            let id = arg.get_id().as_str();
            let is_read = match struct_of(&sources, &path, id) {
                Some(owner) => is_read_of(&sources, &owner, id),
                // A flag of several commands may be read by its name.
                None => is_read(&whole, id) || sources.contains(&format!("(\"{id}\")")),
            };
            assert!(is_read, "{path} --{long} is read by nobody");
        }
    }
    assert!(count > 200, "{count} flags");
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
        for value in ["1", "0", "x"] {
            assert_eq!(
                error_of(typed_with(words, &[(&variable, value)])),
                format!(
                    "error: `{variable}` is set, but --{flag} is accepted on the command line only\n  \
                     kept: nothing was changed\n  hint: unset `{variable}` and pass --{flag} to the command that needs it"
                )
            );
        }
        assert!(typed_with(words, &[(&variable, "")]).is_ok(), "{flag}");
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
    let Command::Col(ColCommand::Rm(args)) = typed("col rm A,B C").unwrap().cli.command else {
        panic!("not a removal")
    };
    assert_eq!(args.names, ["A", "B", "C"]);
}

#[test]
fn the_help_of_a_command_has_one_short_section_of_global_options() {
    let mut command = command();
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
