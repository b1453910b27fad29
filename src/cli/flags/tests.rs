//! Tests for the command line.

use std::time::Duration;

use super::backup::{BackupArgs, Compression, Format};
use super::clear::ClearMethod;
use super::collections::ColCommand;
use super::globals::{Transport, When};
use super::receiver::OnConflict;
use super::restore::{RestoreArgs, parse_renames};
use super::*;
use crate::cli::output::Paint;
use crate::cli::render::render_error;

pub(super) fn typed_with(words: &str, variables: &[(&str, &str)]) -> Result<CommandLine, Refusal> {
    let words = std::iter::once("elysiactl")
        .chain(words.split_whitespace())
        .map(OsString::from);
    CommandLine::parse(words, &Environment::of(variables.iter().copied()))
}

pub(super) fn typed(words: &str) -> Result<CommandLine, Refusal> {
    typed_with(words, &[])
}

pub(super) fn error_of(refused: Result<CommandLine, Refusal>) -> String {
    match refused {
        Err(Refusal::Usage(error)) => {
            assert_eq!(error.kind(), Kind::Usage);
            render_error(&error, Paint::OFF)
        }
        other => panic!("{other:?}"),
    }
}

fn backup(words: &str) -> BackupArgs {
    match typed(words).unwrap().command {
        Command::Col(ColCommand::Backup(args)) => *args,
        other => panic!("{other:?}"),
    }
}

fn restore(words: &str) -> RestoreArgs {
    match typed(words).unwrap().command {
        Command::Col(ColCommand::Restore(args)) => *args,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_command_is_well_formed() {
    command().debug_assert();
}

#[test]
fn every_help_has_valid_examples_before_its_flags() {
    fn check(command: &mut clap::Command, path: &str) {
        let path = format!("{path} {}", command.get_name());
        let help = command.render_long_help().to_string();
        let (before, _) = help.split_once("\n\nUsage:").unwrap();
        let mut paragraphs = before.split("\n\n");
        let examples = paragraphs.find(|text| text.starts_with("Example"));
        let examples: Vec<&str> = examples.expect(&path).lines().skip(1).collect();
        assert!(!examples.is_empty(), "{path}");
        for example in examples.into_iter().map(str::trim) {
            assert!(example.starts_with("elysiactl "), "{path}: {example}");
            assert!(typed_example(example).is_ok(), "{path}: {example}");
        }
        // clap's own `help` has no example.
        let below = command.get_subcommands_mut();
        for below in below.filter(|below| below.get_name() != "help") {
            check(below, &path);
        }
    }
    // Removes the part that a shell would interpret.
    fn typed_example(example: &str) -> Result<(), Refusal> {
        let words = example.split(['|', '>']).next().unwrap_or_default();
        let words = words.split_whitespace().map(OsString::from);
        CommandLine::parse(words, &Environment::of([("", ""); 0])).map(|_| ())
    }
    for width in [20, 80, 200] {
        check(&mut command().term_width(width), "");
    }
}

#[test]
fn default_values_are_unchanged() {
    let args = backup("col backup Article");
    assert_eq!(
        (args.names.as_slice(), args.archive.output.as_str()),
        (["Article".to_owned()].as_slice(), "./backups")
    );
    assert_eq!(
        (
            args.archive.chosen_format(),
            args.archive.chosen_compression()
        ),
        (Format::Json, Compression::None)
    );
    assert!(!args.schema_only && !args.archive.compress && !args.dry_run && !args.resume.resume);
    assert_eq!(args.resume_within, Duration::from_secs(86400));
    let tuning = args.job.tuning.tuning();
    assert_eq!(
        (tuning.batch_size, tuning.workers, tuning.max_memory),
        (None, None, 256 << 20)
    );
    assert_eq!(args.job.tuning.patience(), Some(Duration::from_secs(900)));
    let cli = typed("health").unwrap();
    assert_eq!(
        (cli.globals.connection.transport, cli.output.color),
        (Transport::Auto, When::Auto)
    );
    assert_eq!(
        (cli.globals.connection.url, cli.globals.connection.timeout),
        (None, None)
    );
}

#[test]
fn short_flags_are_unchanged() {
    let args = backup("col backup A B -o /srv/b -z --include-data --batch-size 500 --resume");
    assert_eq!(
        (args.names.len(), args.archive.output.as_str()),
        (2, "/srv/b")
    );
    assert!(args.archive.compress && args.include_data && args.resume.resume);
    assert_eq!(args.job.tuning.tuning().batch_size, Some(500));
    let cli = typed("col ls -q -vv -P prod").unwrap();
    assert_eq!(
        (
            cli.output.quiet,
            cli.output.verbose,
            cli.globals.connection.profile.as_deref()
        ),
        (true, 2, Some("prod"))
    );
    let before = typed("-P prod col ls").unwrap();
    assert_eq!(before.globals.connection.profile.as_deref(), Some("prod"));
}

#[test]
fn compression_depends_on_the_format_unless_given() {
    let chosen = |words: &str| {
        backup(&format!("col backup A {words}"))
            .archive
            .chosen_compression()
    };
    assert_eq!(chosen("-z"), Compression::Gzip);
    assert_eq!(chosen("--format jsonl"), Compression::Zstd);
    assert_eq!(chosen("--format jsonl -z"), Compression::Zstd);
    assert_eq!(chosen("--compression lz4"), Compression::Lz4);
}

#[test]
fn every_argument_for_an_archive_accepts_the_same_forms() {
    for place in ["gcs://b/a", "sftp://b", "http://h/a", "s3:b"] {
        let scheme = &place[..place.find(':').unwrap()];
        for words in [
            format!("col backup A -o {place}"),
            format!("col clear A --backup-to {place}"),
            format!("col restore {place}"),
            format!("col restore a.json {place}"),
            format!("col verify {place}"),
            format!("col create {place}"),
        ] {
            let said = error_of(typed(&words));
            let expected = format!("error: archives at `{scheme}:");
            assert!(said.starts_with(&expected), "{words}: {said}");
        }
    }

    for words in [
        "col clear A --backup-to -",
        "col verify a -",
        "col verify - --reseal",
        "col restore a -",
    ] {
        error_of(typed(words));
    }

    for place in ["~", "~/x"] {
        for words in [
            "col backup A -o",
            "col clear A --backup-to",
            "col restore",
            "col verify",
        ] {
            error_of(typed(&format!("{words} {place}")));
        }
    }

    for place in ["backup.json", "a.json.gz", "b.zst", "c.lz4", "d.parquet"] {
        for words in ["col backup A -o", "col clear A --backup-to"] {
            let said = error_of(typed(&format!("{words} {place}")));
            assert!(said.contains("must be a folder"), "{said}");
        }
    }

    assert_eq!(restore("col restore file:./a.json").files, ["./a.json"]);
}

#[test]
fn a_batch_size_of_zero_is_a_usage_error_with_a_hint() {
    for command in ["col backup A", "col restore f.json", "col clear A"] {
        assert_eq!(
            error_of(typed(&format!("{command} --batch-size 0"))),
            "error: invalid value `0` for `--batch-size <N>`: the batch size must be at least 1\n  \
             hint: leave --batch-size out, and the size is chosen automatically"
        );
    }
}

#[test]
fn limits_for_objects_and_bytes_may_be_combined() {
    for words in ["--rate 500/s --rate 20MB/s", "--rate 500/s,20MB/s"] {
        let tuning = backup(&format!("col backup A {words}")).job.tuning.tuning();
        assert_eq!(
            (tuning.objects_per_second, tuning.bytes_per_second),
            (Some(500.0), Some(20e6))
        );
    }
    let tuning = &backup("col backup A --retry-for 0").job.tuning;
    assert_eq!(tuning.patience(), None);
}

#[test]
fn a_restore_renames_one_or_several() {
    let args = restore("col restore a.json --name New");
    assert_eq!(parse_renames(&args.names), [(None, "New".to_owned())]);
    assert_eq!(args.write.on_conflict, OnConflict::Overwrite);
    let args = restore("col restore a.json b.json --name A=X --name B=Y --merge");
    assert_eq!(parse_renames(&args.names).len(), 2);
    assert!(args.write.merge);
    let said = error_of(typed("col restore A_full_1.json A_full_2.json --name New"));
    assert!(said.contains("--latest"), "{said}");
    let said = error_of(typed("col restore a.json b.json --name New"));
    for words in [
        "one new name cannot",
        "--name OLD=NEW",
        "`cat a.json b.json | ",
    ] {
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn clear_keeps_the_schema_by_default() {
    let Command::Col(ColCommand::Clear(args)) =
        typed("col clear A --force --method by-id").unwrap().command
    else {
        panic!("not a clear")
    };
    assert_eq!(
        (args.force, args.delete_schema, args.method),
        (true, false, ClearMethod::ById)
    );
    assert!(matches!(
        typed("col clear A --keep-schema --delete-schema"),
        Err(Refusal::Usage(_))
    ));
}

#[test]
fn a_mistake_in_a_filter_is_shown_with_a_caret() {
    let words = [
        "elysiactl",
        "col",
        "backup",
        "A",
        "--where",
        "year > x and y = 1",
    ];
    let parsed = CommandLine::parse(words.map(OsString::from), &Environment::default());
    assert_eq!(
        error_of(parsed),
        "error: --where: expected a value, found `x`\n  year > x and y = 1\n         ^\n  \
         kept: nothing was changed\n  hint: put text in quotes: \"x\""
    );
}

#[test]
fn variables_replace_missing_flags() {
    let variables = [
        ("ELYSIACTL_WORKERS", "3"),
        ("ELYSIACTL_OUTPUT", "/from/env"),
        ("ELYSIACTL_RESUME", "1"),
        ("ELYSIACTL_COMPRESS", "no"),
        ("ELYSIACTL_VERBOSE", "2"),
        ("ELYSIACTL_URL", "http://env:8080"),
        ("ELYSIACTL_QUIET", ""),
    ];
    let line = typed_with("col backup A -o /typed", &variables).unwrap();
    let Command::Col(ColCommand::Backup(args)) = &line.command else {
        panic!("not a backup")
    };
    assert_eq!(
        (
            args.archive.output.as_str(),
            args.resume.resume,
            args.archive.compress
        ),
        ("/typed", true, false)
    );
    assert_eq!(args.job.tuning.tuning().workers, Some(3));
    assert_eq!((line.output.verbose, line.output.quiet), (2, false));
    assert_eq!(
        line.globals.connection.url.as_deref(),
        Some("http://env:8080")
    );
    let names: Vec<&str> = line.globals.variables.keys().map(String::as_str).collect();
    assert_eq!(names, ["resume", "url", "verbose", "workers"]);
}

#[test]
fn a_flag_overrides_a_conflicting_variable() {
    let variables = [
        ("ELYSIACTL_SCHEMA_ONLY", "1"),
        ("ELYSIACTL_URL", "http://env:8080"),
    ];
    let line = typed_with(
        "--url http://typed:8080 col backup A --include-data",
        &variables,
    )
    .unwrap();
    assert!(line.globals.variables.is_empty());
    assert_eq!(
        line.globals.connection.url.as_deref(),
        Some("http://typed:8080")
    );
}

#[test]
fn a_variable_is_ignored_if_its_flag_needs_one_that_the_command_lacks() {
    let variables = [
        ("ELYSIACTL_RETRY_FOR", "1m"),
        ("ELYSIACTL_ON_CONFLICT", "skip"),
        ("ELYSIACTL_FULL_EVERY", "7d"),
        ("ELYSIACTL_DIFFERENTIAL", "1"),
        ("ELYSIACTL_NAME_SUFFIX", "Copy"),
    ];
    for (words, used) in [
        ("col verify f", ""),
        ("col verify f --live", "retry-for"),
        ("col restore f", "name-suffix retry-for"),
        ("col restore f --merge", "name-suffix on-conflict retry-for"),
        ("col copy A B", "retry-for"),
        ("col backup A", "differential full-every retry-for"),
    ] {
        let line = typed_with(words, &variables).unwrap();
        let names = Vec::from_iter(line.globals.variables.keys().map(String::as_str));
        assert_eq!(names.join(" "), used, "{words}");
    }
    assert!(error_of(typed("col verify f --retry-for 1m")).contains("--live"));
    let half = typed_with("col backup A", &[("ELYSIACTL_PARTITION", "1/2")]);
    assert!(error_of(half).contains("--run-id"));
}

#[test]
fn arguments_after_two_hyphens_are_names() {
    let line = typed_with("col backup -- A", &[("ELYSIACTL_WORKERS", "3")]).unwrap();
    let Command::Col(ColCommand::Backup(args)) = &line.command else {
        panic!("not a backup")
    };
    assert_eq!(
        (args.names.as_slice(), args.job.tuning.tuning().workers),
        (["A".to_owned()].as_slice(), Some(3))
    );
}

#[test]
fn an_invalid_variable_is_reported_by_name() {
    assert_eq!(
        error_of(typed_with("col backup A", &[("ELYSIACTL_WORKERS", "many")])),
        "error: invalid value `many` for `--workers <N>`: not a number of at least 1\n  \
         hint: --workers is set by `ELYSIACTL_WORKERS` in the environment"
    );
    assert_eq!(
        error_of(typed_with("col backup A", &[("ELYSIACTL_RESUME", "maybe")])),
        "error: `ELYSIACTL_RESUME` has the invalid value `maybe`\n  hint: use 1 or 0"
    );
}

#[test]
fn an_invalid_command_line_is_an_error_with_a_hint() {
    for (words, expected) in [
        (
            "backup A",
            "unknown command `backup`\n  hint: did you mean `elysiactl col backup`?",
        ),
        (
            "col lst",
            "unknown command `lst`\n  hint: did you mean `elysiactl col ls`?",
        ),
        (
            "key nonsense",
            "unknown command `nonsense`\n  hint: the commands of `elysiactl key` are: new",
        ),
        (
            "health now",
            "unknown argument `now`\n  hint: usage: elysiactl health [OPTIONS]",
        ),
        (
            "col backup A --format jsno",
            "invalid value `jsno` for `--format <FORMAT>` [possible values: json, jsonl, parquet]\n  \
             hint: did you mean `json`?",
        ),
    ] {
        assert_eq!(
            error_of(typed(words)),
            format!("error: {expected}"),
            "{words}"
        );
    }
    assert_eq!(
        error_of(typed("col backup A --btach-size 5")),
        "error: unknown flag `--btach-size`\n  hint: did you mean `--batch-size`?"
    );
    assert_eq!(
        error_of(typed("col show")),
        "error: missing argument: <NAME>...\n  \
         hint: usage: elysiactl col show <NAME>..."
    );
    assert_eq!(
        error_of(typed("col backup A --resume --restart")),
        "error: the argument `--resume` cannot be used with `--restart`\n  \
         hint: run `elysiactl col backup --help`"
    );
}

#[test]
fn help_exits_0_and_a_missing_command_exits_2() {
    for (words, expected) in [
        ("--help", 0),
        ("--version", 0),
        ("col backup -h", 0),
        ("help", 0),
        ("help col backup", 0),
        ("", 2),
        ("col", 2),
    ] {
        match typed(words) {
            Err(Refusal::Text { code, text }) => {
                assert_eq!((code.0, text.is_empty()), (expected, false), "{words}")
            }
            other => panic!("{words}: {other:?}"),
        }
    }
}

#[test]
fn an_invalid_command_line_with_json_gets_a_json_error() {
    let wants = |words: &str, variables: &[(&str, &str)]| {
        let words: Vec<OsString> = words.split_whitespace().map(OsString::from).collect();
        wants_json(&words, &Environment::of(variables.iter().copied()))
    };
    assert!(wants("elysiactl col backup --json --nonsense", &[]));
    assert!(!wants("elysiactl col backup -- --json", &[]));
    assert!(wants("elysiactl", &[("ELYSIACTL_JSON", "true")]));
    assert!(!wants("elysiactl", &[]));
}

#[test]
fn manual_pages_contain_all_flags() {
    let page = String::from_utf8(pages::manual(&["col".into(), "backup".into()]).unwrap()).unwrap();
    assert!(
        page.contains("elysiactl\\-col\\-backup") && page.contains("batch\\-size"),
        "{page}"
    );
    assert_eq!(
        pages::manual(&["nonsense".into()]).unwrap_err().kind(),
        Kind::Usage
    );
    let folder = tempfile::tempdir().unwrap();
    let written = pages::write_manuals(folder.path()).unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), written);
    assert!(folder.path().join("elysiactl-jobs-resume.1").exists());
}
