//! The program's parser fills the released structs as their own derived parser does.

use std::ffi::OsString;

use clap::{CommandFactory, FromArgMatches, Parser};
use elysiactl::cli::args::{self, Cli, Environment, Refusal};

use crate::released::lists::{sections, spellings};

fn words(line: &str) -> impl Iterator<Item = OsString> {
    ["elysiactl"]
        .into_iter()
        .chain(line.split_whitespace())
        .map(OsString::from)
}

/// True if the line leaves out something that `74c35ea` required and that has a default today.
fn omits_what_was_required(line: &str) -> bool {
    let has = |word: &str| line.split([' ', '=']).any(|it| it == word);
    let lacks_place = has("--latest") && !has("--from");
    line.starts_with("col restore") && lacks_place || has("--resume") && !has("A")
}

/// The structs have the flags of `74c35ea`. Pairs show which flags need or exclude each other.
#[test]
#[ignore = "thorough"]
fn both_parsers_agree_on_every_flag_and_every_pair_of_flags() {
    let mut parsers = [Cli::command(), args::command()];
    let mut differing = Vec::new();
    let mut accept = |line: &str| {
        let [released, live] = parsers.each_mut().map(|parser| {
            let matches = parser.try_get_matches_from_mut(words(line)).ok()?;
            Some(format!("{:?}", Cli::from_arg_matches(&matches).ok()?))
        });
        if live != released && !(released.is_none() && omits_what_was_required(line)) {
            differing.push(line.to_owned());
        }
        released.is_some()
    };
    let mut accepted = 0;
    for command in sections("74c35ea/commands.txt") {
        let head = command.head.replace("elysiactl", "health");
        let mut lines = ["", "A", "A B", "bash"]
            .into_iter()
            .map(|it| format!("{head} {it}"));
        let Some(line) = lines.find(|it| accept(it)) else {
            assert!(command.items.is_empty(), "{head}");
            continue;
        };
        let flags = Vec::from_iter(command.items.iter().map(|it| spellings(it)));
        for (at, all) in flags.iter().enumerate() {
            let alone = all
                .iter()
                .flat_map(|it| [format!("{head} {it}"), format!("{line} {it}")]);
            let pairs = flags[..at]
                .iter()
                .map(|it| format!("{line} {} {}", all[0], it[0]));
            accepted += alone.chain(pairs).filter(|it| accept(it)).count();
        }
    }
    assert!(accepted > 2000, "{accepted}");
    assert!(accept(
        "col copy A B --block-writes --switch-alias C --drain 1s"
    ));
    assert_eq!(differing, [""; 0]);
}

#[test]
fn the_released_parse_expands_every_list() {
    for line in [
        "col ls A,B",
        "col show A,B",
        "col rm A,B",
        "col backup A,B --exclude=A,B --tag=A,B --tenant=A,B --property=A,B",
        "col restore A,B --from=x --latest --name=A,B --tenant=A,B --property=A,B",
        "col clear A,B --tenant=A,B",
        "col copy A,B --to=: --exclude=A,B --name=A,B --tenant=A,B --property=A,B",
        "col verify A,B --from=x",
        "backups ls A,B --tag=A,B",
        "backups check A,B",
        "backups prune A,B --keep-tag=A,B",
    ] {
        let parsed = args::parse(words(line), &Environment::default()).unwrap();
        let typed = format!("{:?}", Cli::try_parse_from(words(line)).unwrap());
        assert_eq!(
            format!("{:?}", parsed.cli),
            typed.replace("A,B", "A\", \"B")
        );
    }
}

#[test]
fn the_released_parse_accepts_later_flags_and_refuses_later_commands() {
    let parse = |line| args::parse(words(line), &Environment::default());
    let restore = parse("col restore --from x --run latest").unwrap();
    assert!(format!("{restore:?}").contains("latest: true"));
    for line in ["backups drill", "key new a", "col check A"] {
        assert!(matches!(parse(line), Err(Refusal::Usage(_))), "{line}");
    }
}
