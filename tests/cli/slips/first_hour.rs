//! What a new user types and reads first: `--resume` alone, the path of a backup, short help, tables and results.

use elysiactl::sandbox::Activity;
use support::program::{Exit, Moment, Pty, World, start};

use super::{create_with_tenants, printed};

const READS: (&str, &str) = ("GET", "/v1/objects");
const WRITES: (&str, &str) = ("POST", "/v1/batch/objects");

/// Kills the command in the middle of its objects, and returns the id of its job.
fn kill(world: &World, words: &str, request: (&str, &str)) -> String {
    let words = format!("{words} --batch-size 5 --workers 1");
    world.run_killed(&words, 6, request, Moment::Before);
    world.unfinished().expect(&words)
}

#[test]
fn resume_alone_continues_the_only_backup() {
    let world = World::with_objects(50);
    world
        .run("col backup --resume")
        .exits(Exit::Usage)
        .assert_has("no unfinished backup");
    let job = kill(&world, "col backup Article -o out", READS);
    std::fs::write(world.at("nobody"), "").unwrap();
    world
        .run("col backup @nobody --resume")
        .exits(Exit::NotFound);
    world
        .run("col backup --resume -o other")
        .exits(Exit::Usage)
        .assert_has(&format!("jobs resume {job}"));
    world
        .run("col backup --resume -o out --verify")
        .succeeds()
        .assert_has("verified");
    assert_eq!((world.unfinished(), world.jobs().len()), (None, 1));
    assert_eq!(world.archives("out").len(), 1);
}

#[test]
#[ignore = "thorough"]
fn resume_alone_names_a_clear_or_a_copy_and_changes_nothing() {
    for (verb, words, request) in [
        (
            "clear",
            "Article --force --method by-id",
            ("DELETE", "/v1/batch/objects"),
        ),
        ("clear", "Article --force --backup-to safe", READS),
        ("copy", "Article Copy", WRITES),
    ] {
        let world = World::with_objects(50);
        let job = kill(&world, &format!("col {verb} {words}"), request);
        let before = world.writes();
        world.run("col backup --resume").exits(Exit::Usage);
        let said = world
            .run(&format!("col {verb} --resume --force"))
            .exits(Exit::Usage)
            .assert_has(&job)
            .stderr
            .clone();
        assert_eq!(world.writes(), before);
        world.run(&printed(&said, "jobs resume")).succeeds();
        assert_eq!(world.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn resume_with_verify_continues_and_verifies() {
    for flags in ["", "--env-file env"] {
        let world = World::with_objects(50);
        std::fs::write(world.at("env"), "ELYSIACTL_GRACE=5s\n").unwrap();
        world.run("col backup Article").succeeds();
        kill(
            &world,
            &format!("col restore latest --name Copy {flags}"),
            WRITES,
        );
        world
            .run("col restore --resume --verify")
            .succeeds()
            .assert_has("verified");
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn another_server_and_other_settings_lead_to_the_command_that_continues() {
    let world = World::with_objects(50);
    let other = World::with_objects(0);
    let job = kill(&world, "col backup Article", READS);
    let terminal = Pty::open();
    let mut bare = world.command("jobs resume");
    bare.env("WEAVIATE_URL", other.sandbox.url())
        .stdin(terminal.end());
    let elsewhere = start(bare).wait().exits(Exit::Usage).stderr;
    assert!(!elsewhere.contains("no unfinished"), "{elsewhere}");
    let different = world
        .run("col backup Article -z --resume")
        .exits(Exit::Mismatch)
        .stderr;
    let [one, two] = [elsewhere, different].map(|message| {
        printed(
            message.split_once("hint:").unwrap().1,
            &format!("jobs resume {job}"),
        )
    });
    assert_eq!(one, two);
    world.run(&one).succeeds();
}

#[test]
#[ignore = "thorough"]
fn every_reader_takes_the_path_that_a_backup_has_printed() {
    let world = World::with_objects(3);
    let backup = |flags| {
        let ended = world.run(&format!("col backup Article -o out {flags}"));
        ended.succeeds().path().display().to_string()
    };
    let older = backup("");
    let path = backup("--format jsonl");
    world
        .run(&format!("backups show {}", world.at(&older)))
        .succeeds()
        .assert_has(&older);
    for words in [
        "backups show",
        "backups drill --same-cluster",
        "col verify",
        "col diff Article",
        "col create --name Empty",
    ] {
        world.run(&format!("{words} {path}/")).succeeds();
    }
    world
        .run(&format!("backups drill {older} --same-cluster"))
        .exits(Exit::Usage)
        .assert_has("col restore");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "thorough"]
fn tables_take_one_line_a_row_at_80_columns() {
    let world = World::with_objects(0);
    world.store().fill("SupportTicketsOfLastYear", 50, 4, 1);
    world.run("col backup Support*").succeeds();
    kill(&world, "col restore latest --name-suffix Copy", WRITES);

    for (words, rows, piped) in [
        (
            "backups check",
            1,
            "collection last complete archive age status cluster",
        ),
        (
            "backups ls --runs",
            1,
            "run started selection archives objects status cluster lacks",
        ),
        (
            "jobs ls",
            3,
            "job kind collection status objects exit started took",
        ),
        (
            "backups drill --same-cluster",
            1,
            "collection archive objects restore recall@10 result",
        ),
    ] {
        let terminal = Pty::open();
        let mut command = super::in_shell(&world, &format!("stty cols 80 && elysiactl {words}"));
        command.stdin(terminal.end()).stdout(terminal.end());
        assert!(command.output().unwrap().status.success(), "{words}");
        // The command keeps an end of the terminal open, too.
        drop(command);
        let shown = terminal.shows();
        assert_eq!(shown.lines().count(), 1 + rows, "{shown}");
        assert!(shown.lines().all(|it| it.chars().count() <= 80), "{shown}");
        assert!(shown.contains("Support"), "{shown}");

        let table = world.run(words).succeeds().stdout;
        let heading = table.lines().next().unwrap().split_whitespace();
        assert_eq!(Vec::from_iter(heading).join(" "), piped);
    }
}

#[test]
fn short_help_is_short_and_has_the_first_flags() {
    let world = World::with_objects(0);
    let mut command = world.command("-h");
    command.env("COLUMNS", "80");
    let short = start(command).wait().succeeds().stdout;
    assert!(short.lines().count() <= 30, "{short}");
    world.run("--help").succeeds().assert_has("--state-dir");
    for (verb, own) in [("backup", "--schema-only -z,"), ("restore", "--skip-data")] {
        let short = world.run(&format!("col {verb} -h")).succeeds().stdout;
        let mut flags = own.split(' ').chain(["--batch-size", "--retry-for"]);
        assert!(flags.all(|it| short.contains(it)), "{short}");
    }
}

#[test]
fn a_result_names_the_inactive_tenants_that_it_has_not_counted() {
    let uncounted = ": 3 objects, and those of 2 inactive tenants,";
    for (words, is_uncounted) in [
        ("clear --delete-schema --activate-tenants", true),
        ("clear --with-inactive", true),
        ("rm", true),
        ("clear --activate-tenants", false),
        ("clear --skip-inactive", false),
    ] {
        let world = World::with_objects(0);
        create_with_tenants(&world, "Shop", &["a"]);
        for tenant in ["b", "c"] {
            world.store().add_tenant("Shop", tenant, Activity::Cold);
        }
        let said = world
            .run(&format!("col {words} Shop --force"))
            .succeeds()
            .stderr;
        assert_eq!(said.contains(uncounted), is_uncounted, "{said}");
    }
}

#[test]
fn a_job_without_objects_says_schema_only() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    for words in [
        "col backup Article --schema-only -o bare",
        "col restore bare/*.json --name One",
        "col restore latest --skip-data --name Two",
    ] {
        world.run(words).succeeds().assert_has("`: schema only, ");
    }
}

#[test]
fn a_merge_that_writes_nothing_does_not_speak_of_what_it_has_undone() {
    let world = World::with_objects(3);
    let older = world.run("col backup Article").succeeds().path();
    let added = serde_json::json!({"objects": [{"class": "Article", "id": uuid::Uuid::from_u128(1).to_string()}]});
    super::send(&world, "POST", "batch/objects", &added);
    world.run("col backup Article").succeeds();
    for (flag, has_undone) in [
        ("--merge", false),
        ("--replace", true),
        // The later backup still has the object that the first replace has deleted.
        ("--replace", true),
    ] {
        let words = format!("col restore {} {flag} --force", older.display());
        let said = world.run(&words).succeeds().stderr;
        assert_eq!(said.contains("before this restore"), has_undone, "{said}");
    }
}
