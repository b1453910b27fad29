//! Commands that messages print are built in `src/printed`, because only there do they get the flags that they need.

use crate::layers::product;

/// The places that may spell a command out: the help and the guesses for a wrong command line, which have no running
/// command, the code that folds lines, and the demo, which names the commands that it has run.
const EXEMPT: [&str; 4] = [
    "printed/",
    "cli/flags/",
    "cli/wrap/mod.rs",
    "commands/demo.rs",
];

/// The texts that only say which command to use, and are not meant to be run as they stand, or need no flag to work.
const MENTIONS: [&str; 14] = [
    "backups prune",
    "backups rekey",
    "col backup",
    "col check",
    "col clear",
    "col copy",
    "col diff",
    "col restore",
    "col verify --decrypt-with FILE",
    "col {command} … --resume",
    "config show",
    "config show --help",
    "key new",
    "key new FILE",
];

/// The commands that a source spells out outside its comments and its tests, without the name of the program.
fn spelled_commands(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code
        .lines()
        .map(str::trim)
        .filter(|it| !it.starts_with("//"));
    let code = Vec::from_iter(lines).join("\n").replace("\\\n", "");
    let starts = [
        "`elysiactl ",
        "\"elysiactl col ",
        "\"elysiactl jobs ",
        "\"elysiactl backups ",
    ];
    let found = starts
        .into_iter()
        .flat_map(|start| code.match_indices(start));
    let rests = found.map(|(at, _)| &code[at + "`elysiactl ".len()..]);
    rests
        .map(|rest| rest.split(['`', '"']).next().unwrap().to_owned())
        .collect()
}

#[test]
fn no_message_spells_out_a_command_to_run() {
    let mut found = Vec::new();
    for (path, source) in product() {
        if !EXEMPT.iter().any(|it| path.starts_with(it)) {
            let mut commands = spelled_commands(&source);
            // A page of the manual is the same whatever the flags are.
            commands.retain(|it| !MENTIONS.contains(&it.as_str()) && !it.starts_with("help -k "));
            found.extend(commands.iter().map(|it| format!("{path}: {it}")));
        }
    }
    assert!(found.is_empty(), "build these with `printed`: {found:#?}");
}

#[test]
fn a_command_is_found_across_lines_and_without_backticks() {
    let source = "// `elysiactl status`\n\"run `elysiactl \\\n  jobs cancel {id}`\";\n\"elysiactl col rm {}\"";
    assert_eq!(spelled_commands(source), ["jobs cancel {id}", "col rm {}"]);
}
