//! Tests that a limit which cannot be read never goes unnoticed, and that nothing else is taken for one.

use super::environment::{COMMAND_LINE_ONLY_FLAGS, parse_with_environment, variable_name_for_flag};
use super::limits::{
    Circumstances, Effect, HARMLESS_FLAGS, UnreadableLimit, find_unreadable_limits, is_harmless,
};
use super::suggestions::is_safe_to_suggest;
use super::tests::{typed, typed_with};
use super::tests_of_flags::{leaves, line_of};
use super::*;

/// A line for each way in which a command deletes or overwrites.
const DESTRUCTIVE_LINES: [&str; 15] = [
    "col clear A",
    "col clear A --backup-to b",
    "col rm A",
    "col restore f --merge",
    "col restore --all --replace --backup-to b",
    "col copy A B --merge",
    "col copy A --to http://b --sync",
    "col check A --repair",
    "col verify f --reseal",
    "col backup A --verify --keep-last 1",
    "backups prune",
    "backups rm A",
    "jobs prune",
    "jobs cancel A --remove-target",
    "config init --force",
];

fn circumstances_of(line: &CommandLine) -> Circumstances {
    Circumstances {
        effect: Effect::of(&line.command),
        has_profile_address: false,
        is_encrypted: false,
        borrowed_flags: Vec::new(),
    }
}

fn find(line: &CommandLine, variables: &[(&str, &str)]) -> Vec<UnreadableLimit> {
    let environment = Environment::of(variables.iter().copied());
    find_unreadable_limits(&line.words, line, &environment, &circumstances_of(line))
}

/// The names of the unreadable limits, with `!` after those that stop the command. `variables` are `NAME=VALUE` pairs.
fn verdict(words: &str, variables: &str) -> String {
    let pairs = variables.split_whitespace().map(|it| it.split_once('='));
    let variables = Vec::from_iter(pairs.map(Option::unwrap));
    let line = typed_with(words, &variables).unwrap();
    let text = |it: UnreadableLimit| format!("{}{}", it.name, if it.stops { "!" } else { "" });
    Vec::from_iter(find(&line, &variables).into_iter().map(text)).join(" ")
}

/// True if the command has `flag`, and takes that setting from elsewhere or does not need it.
fn is_unused(words: &str, flag: &str) -> bool {
    let unused = match words {
        "col clear A" => "encrypt-to passphrase-file",
        "col restore f --merge" => "encrypt-to passphrase-file backup-to",
        "col copy A --to http://b --sync" => "target-url",
        "col verify f --reseal" => "url passphrase-file",
        "jobs cancel A --remove-target" => "url profile env-file passphrase-file",
        "backups prune" | "backups rm A" | "jobs prune" => "url passphrase-file",
        _ => "",
    };
    unused.split(' ').any(|it| it == flag)
}

/// True if the parser takes no value from a proper variable for this `arg`.
fn is_ignored_by_parser(program: &clap::Command, line: &CommandLine, arg: &clap::Arg) -> bool {
    let flag = arg.get_long().unwrap();
    let value = match arg.get_possible_values().first() {
        Some(value) if arg.get_action().takes_values() => value.get_name().to_owned(),
        _ if arg.get_value_names().is_some_and(|it| it[0] == "TIME") => "1h".to_owned(),
        _ => "1".to_owned(),
    };
    let environment = Environment::of([(variable_name_for_flag(flag).as_str(), value.as_str())]);
    let parsed = parse_with_environment(program, line.words.clone(), &environment);
    parsed.is_ok_and(|it| !it.variables.contains_key(flag))
}

#[test]
fn every_empty_or_misspelt_variable_of_a_destructive_command_is_found_or_would_change_nothing() {
    for words in DESTRUCTIVE_LINES {
        let line = typed(words).unwrap();
        // This program has built the chosen command once for all flags.
        let parsed =
            parse_with_environment(&command(), line.words.clone(), &Environment::default());
        let program = parsed.unwrap().program;
        for arg in line.definition.get_arguments() {
            let Some(flag) = arg.get_long() else { continue };
            let variable = variable_name_for_flag(flag);
            let is_found = |name: &str, value| {
                let found = find(&line, &[(name, value)]);
                found.iter().any(|it| it.name == name)
            };
            if is_harmless(flag)
                || COMMAND_LINE_ONLY_FLAGS.contains(&flag)
                || is_unused(words, flag)
            {
                assert!(!is_found(&variable, ""), "{words}: {variable}");
            } else if !is_found(&variable, "") {
                assert!(
                    is_ignored_by_parser(&program, &line, arg),
                    "{words}: {variable}"
                );
            } else if is_safe_to_suggest(flag) {
                // Without one of the other flags, a command only deletes less.
                let lower_case = format!("ELYSIACTL_{}", flag.replace('-', "_"));
                for misspelt in [format!("{variable}X"), lower_case] {
                    assert!(is_found(&misspelt, "1"), "{words}: {misspelt}");
                }
            }
        }
    }
}

#[test]
fn every_command_with_a_confirmation_or_a_dry_run_has_limits_and_every_harmless_flag_exists() {
    let mut flags = Vec::new();
    for (path, leaf) in leaves() {
        let own = Vec::from_iter(leaf.get_arguments().filter_map(clap::Arg::get_long));
        // `jobs resume` has the effect of its job.
        if own.iter().any(|it| ["force", "dry-run"].contains(it)) && path != "jobs resume" {
            let line = typed(&line_of(&path)).unwrap();
            assert_ne!(Effect::of(&line.command), Effect::Reads, "{path}");
        }
        flags.extend(own.into_iter().map(str::to_owned));
    }
    for flag in HARMLESS_FLAGS.iter().flat_map(|it| it.split_whitespace()) {
        assert!(flags.iter().any(|it| it == flag), "{flag}");
    }
}

#[test]
fn an_unreadable_limit_stops_the_command_and_a_backup_only_for_its_address_or_encryption() {
    let pruning = "col backup A --verify --keep-last 1";
    for (words, variables, expected) in [
        ("col restore f --replace --name=", "", "--name!"),
        ("col restore f --replace --name @/dev/null", "", "--name!"),
        ("col restore --all --replace --exclude ,", "", "--exclude!"),
        (
            "col restore f --replace",
            "ELYSIACTL_NAME=,",
            "ELYSIACTL_NAME!",
        ),
        (
            "col restore f",
            "ELYSIACTL_MERGE=1 ELYSIACTL_ON_CONFLICT=",
            "ELYSIACTL_ON_CONFLICT!",
        ),
        ("col restore f", "ELYSIACTL_DRYRUN=1", "ELYSIACTL_DRYRUN!"),
        ("col clear A", "ELYSIACTL_TENANTS=", "ELYSIACTL_TENANTS!"),
        ("col clear A", "WEAVIATE_URL= WCD_URL=a", "WEAVIATE_URL!"),
        ("col copy a:A B --merge", "WCD_URL=", "WCD_URL!"),
        ("col backup A", "WEAVIATE_URL=", "WEAVIATE_URL!"),
        ("col backup A", "ELYSIACTL_PROFILE=", "ELYSIACTL_PROFILE!"),
        ("col backup A", "ELYSIACTL_ENCRYPT=k", "ELYSIACTL_ENCRYPT!"),
        ("col backup A", "ELYSIACTL_TENANTS=x", "ELYSIACTL_TENANTS"),
        (pruning, "ELYSIACTL_KEEP_TAG=", "ELYSIACTL_KEEP_TAG"),
        (pruning, "ELYSIACTL_TENANT=", "ELYSIACTL_TENANT"),
    ] {
        assert_eq!(verdict(words, variables), expected, "{variables} {words}");
    }
}

#[test]
fn a_variable_that_would_limit_nothing_stops_nothing() {
    for (words, variables) in [
        (
            "col clear A --tenant a",
            "ELYSIACTL_TENANT= ELYSIACTL_TENANTS=b",
        ),
        ("col clear A --url http://a", "WEAVIATE_URL= ELYSIACTL_URL="),
        ("col clear A", "WEAVIATE_URL=a WCD_URL="),
        ("col clear A", "WEAVIATE_IS_LOCAL=True WCD_URL="),
        (
            "col clear A",
            "ELYSIACTL_WORKER=1 ELYSIACTL_KEEP_TAGS=a ELYSIACTL_EXCLUDE=",
        ),
        (
            "col restore f --replace",
            "ELYSIACTL_ON_CONFLICT= ELYSIACTL_EXCLUDE=",
        ),
        (
            "col restore f --merge --on-conflict skip",
            "ELYSIACTL_TENANT=",
        ),
        ("col restore f", "ELYSIACTL_NAME="),
        (
            "col copy a:A b:B --sync",
            "WEAVIATE_URL= ELYSIACTL_PROFILE= ELYSIACTL_TARGET_URL=",
        ),
        ("col backup A", "ELYSIACTL_TENANT= ELYSIACTL_KEEP_TAG="),
        ("backups prune", "WEAVIATE_URL="),
        ("status", "ELYSIACTL_MAXAGE=1h ELYSIACTL_PROFILE="),
    ] {
        assert_eq!(verdict(words, variables), "", "{variables} {words}");
    }
}

#[test]
fn the_variables_of_a_kubernetes_service_and_of_a_hook_are_harmless() {
    let endings = "SERVICE_HOST SERVICE_PORT SERVICE_PORT_METRICS PORT PORT_9187_TCP PORT_9187_TCP_PROTO \
        PORT_9187_TCP_PORT PORT_9187_TCP_ADDR BACKUP_PORT METRICS_PORT DRILL_PORT VERSION LOG JOB KIND COLLECTION ARCHIVE";
    let names = Vec::from_iter(
        endings
            .split_whitespace()
            .map(|it| format!("ELYSIACTL_{it}")),
    );
    let variables = Vec::from_iter(names.iter().map(|it| (it.as_str(), "tcp://10.0.0.7:9187")));
    for words in DESTRUCTIVE_LINES.into_iter().chain(["backups drill"]) {
        let found = find(&typed_with(words, &variables).unwrap(), &variables);
        assert!(found.is_empty(), "{words}: {found:?}");
    }
}
