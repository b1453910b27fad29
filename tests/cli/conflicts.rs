//! Conflicts between runs, and jobs whose files, server or collection changed between two runs.

use std::path::Path;

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::words::{fails_at_last, named};
use support::program::{Exit, Moment, World};

const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
const BACKUP: &str = "col backup Article -o out --batch-size 40 --workers 1";

/// A backup that was killed after two of its six pages.
fn killed() -> World {
    let world = World::with_objects(230);
    let ended = world.run_killed(BACKUP, 3, PAGES, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    world
}

/// A finished archive, and a restore of it as `Copy` that was killed at its third batch. The first request of a job
/// stores one object, to check where gRPC leads.
fn killed_restore() -> (World, String) {
    let world = World::with_objects(230);
    let archive = world.run("col backup Article -o first").succeeds().path();
    let words = format!(
        "col restore {} --name Copy --batch-size 40 --workers 1",
        archive.display()
    );
    let ended = world.run_killed(&words, 4, BATCHES, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    (world, words)
}

#[test]
#[ignore = "thorough"]
fn an_unfinished_job_exits_8_and_can_be_resumed_or_restarted() {
    let world = killed();
    let ended = world.run(BACKUP).exits(Exit::Mismatch);
    let text = named(&world, &ended.stderr);
    // The number of objects that were committed before the third page differs from run to run.
    let (before, after) = text.split_once("  kept: ").unwrap();
    let (kept, after) = after.split_once(' ').unwrap();
    assert!(["0", "40", "80"].contains(&kept), "{text}");
    assert_eq!(
        (before, after),
        (
            "error: an earlier backup of `Article` into `DIR/out` is unfinished (job JOB)\n",
            "of 230 objects in the unfinished archive\n  \
             hint: pass --resume to continue, or --restart to start over\n"
        )
    );

    let job = world.unfinished().unwrap();
    let ended = world.run(&format!("{BACKUP} --restart")).succeeds();
    assert!(
        ended
            .stderr
            .contains(&format!("job {job} and its unfinished archive are deleted"))
    );
    assert_eq!(
        (world.archives("out").len(), world.hidden("out").len()),
        (1, 0)
    );

    let (world, words) = killed_restore();
    let kept = "error: an earlier restore of `DIR/first/";
    let ended = world.run(&words).exits(Exit::Mismatch);
    assert!(named(&world, &ended.stderr).starts_with(kept), "{ended:#?}");
    fails_at_last(
        &world,
        &format!("{words} --restart"),
        Exit::Declined,
        "error: not confirmed: standard input is not a terminal\n  kept: nothing was changed\n  \
         hint: pass --force to confirm in advance\n",
    );
    assert_eq!(world.store().count("Copy"), 80);

    world.run(&format!("{words} --restart --force")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_resume_with_other_settings_exits_8_with_a_table_of_the_differences() {
    let world = killed();
    for (flags, name, then, now) in [
        ("-z", "compression", "none", "gzip"),
        (
            "--format jsonl --compression none",
            "format",
            "json",
            "jsonl",
        ),
        ("--skip-vectors", "vectors", "yes", "no"),
    ] {
        let ended = world
            .run(&format!("{BACKUP} --resume {flags}"))
            .exits(Exit::Mismatch);
        let text = named(&world, &ended.stderr);
        let row = text
            .lines()
            .find(|line| line.trim_start().starts_with(name));
        let row = row.unwrap_or_else(|| panic!("no row `{name}`: {text}"));
        let words: Vec<&str> = row.split_whitespace().collect();
        assert_eq!(words[words.len() - 2..], [then, now], "{text}");
        assert!(
            text.contains(&format!(
                "error: job JOB was started with different settings: `{name}`"
            )),
            "{text}"
        );
    }
    // Tuning options may change.
    world
        .run("col backup Article -o out --batch-size 10 --workers 3 --rate 5000/s --resume")
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_resume_with_another_archive_exits_8() {
    let (world, words) = killed_restore();
    let archive = words.split(' ').nth(2).unwrap();
    world.store().fill("Article", 40, 4, 9);
    let other = world.run("col backup Article -o other").succeeds().path();
    std::fs::copy(world.path().join(other), world.path().join(archive)).unwrap();
    let ended = world
        .run(&format!("{words} --resume"))
        .exits(Exit::Mismatch);
    assert!(
        named(&world, &ended.stderr)
            .contains("error: job JOB was started with different settings: "),
        "{ended:#?}"
    );
    assert_eq!(world.store().count("Copy"), 80);
}

#[test]
fn a_second_run_at_the_same_time_exits_11() {
    let world = World::with_objects(230);
    let running = world.start_held(BACKUP, 3, PAGES);
    let pid = running.pid();
    for flags in ["", "--resume", "--restart"] {
        let ended = world.run(&format!("{BACKUP} {flags}")).exits(Exit::Locked);
        assert!(
            ended
                .stderr
                .contains("error: the backup of `Article` into ")
                && ended.stderr.contains(&format!("process {pid}")),
            "{ended:#?}"
        );
    }
    let job = world.unfinished().unwrap();
    for words in [format!("jobs resume {job}"), format!("jobs cancel {job}")] {
        world.run(&words).exits(Exit::Locked);
    }
    world.sandbox.faults().clear();
    running.wait().succeeds();
    assert_eq!(world.archives("out").len(), 1);
}

fn job_folder(world: &World) -> std::path::PathBuf {
    world
        .state_dir()
        .join("jobs")
        .join(world.unfinished().unwrap())
}

fn garble(folder: &Path) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            garble(&path)
        } else {
            std::fs::write(&path, [0x5a; 700]).unwrap()
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_missing_or_damaged_journal_exits_9_and_a_restart_works() {
    for is_deleted in [true, false] {
        let world = killed();
        let journal = job_folder(&world).join("journal");
        if is_deleted {
            std::fs::remove_dir_all(&journal).unwrap()
        } else {
            garble(&journal)
        }
        let ended = world
            .run(&format!("{BACKUP} --resume"))
            .exits(Exit::JournalDamaged);
        assert!(ended.stderr.contains("error: "), "{ended:#?}");
        assert!(
            ended
                .stderr
                .contains("hint: start the backup over with `--restart`"),
            "{ended:#?}"
        );
        assert_eq!(world.archives("out"), [""; 0]);
        let archive = world.run(&format!("{BACKUP} --restart")).succeeds().path();
        world
            .run(&format!("col verify {}", archive.display()))
            .succeeds();
    }
    let (world, words) = killed_restore();
    std::fs::remove_dir_all(job_folder(&world).join("journal")).unwrap();
    let ended = world
        .run(&format!("{words} --resume"))
        .exits(Exit::JournalDamaged);
    let hint = "`--restart`, which deletes a collection that the job has created";
    assert!(ended.stderr.contains(hint), "{ended:#?}");
    world.run(&format!("{words} --restart --force")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_job_with_an_unreadable_state_file_is_listed_and_never_counts_as_finished() {
    let world = killed();
    std::fs::write(job_folder(&world).join("state.json"), "{").unwrap();
    let ended = world.run("jobs ls").succeeds();
    assert!(ended.stdout.contains("unreadable"), "{ended:#?}");
    assert_eq!(world.archives("out"), [""; 0]);
    let elsewhere = BACKUP.replace("out", "other");
    world.run(&format!("{elsewhere} --resume")).succeeds();
    assert_eq!(
        (world.archives("out").len(), world.archives("other").len()),
        (0, 1)
    );
}

#[test]
fn a_refusal_before_the_first_batch_leaves_nothing_behind() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o first").succeeds().path();
    let refused = Fault::Status {
        status: 422,
        retry_after: None,
        body: r#"{"error":[{"message":"no such module"}]}"#.to_owned(),
    };
    let rule = Rule::new("POST", "/v1/schema", When::Always, refused);
    world.sandbox.faults().add(rule);
    let words = format!("col restore {} --name Copy", archive.display());
    let ended = world.run(&words);
    assert!(matches!(ended.code, Some(7 | 14)), "{ended:#?}");
    assert!(
        ended
            .stderr
            .contains("kept: nothing was written, and the job is deleted"),
        "{ended:#?}"
    );
    assert_eq!(
        (world.unfinished(), world.store().collections()),
        (None, vec!["Article".to_owned()])
    );
    world.sandbox.faults().clear();
    world.run(&words).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_backup_of_a_recreated_collection_is_not_resumed() {
    let world = World::with_objects(230);
    // Without a finished archive, the hint would depend on whether a batch was committed before the kill.
    world.run(BACKUP).succeeds();
    let ended = world.run_killed(BACKUP, 3, PAGES, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    let empty = elysiactl::sandbox::Store::new().snapshot();
    world.store().restore(&empty);
    world.store().fill("Article", 230, 4, 1);
    fails_at_last(
        &world,
        &format!("{BACKUP} --resume"),
        Exit::Mismatch,
        "error: job JOB cannot continue: collection `Article` was deleted and re-created\n  \
         kept: the job is unchanged\n  \
         hint: pass --restart to start over with the current collection; if there is none, run `elysiactl jobs cancel JOB --state-dir STATE`\n",
    );
    world.run(&format!("{BACKUP} --restart")).succeeds();
}

#[test]
fn an_unfinished_backup_that_is_too_old_starts_over() {
    let world = killed();
    let job = world.unfinished().unwrap();
    let ended = world
        .run(&format!("{BACKUP} --resume --resume-within 0s"))
        .succeeds();
    assert!(
        ended.stderr.contains(&format!(
            "warning: job {job} is too old to be resumed (--resume-within); the backup starts over; \
             if it needs several days, raise --resume-within"
        )),
        "{ended:#?}"
    );
    assert_eq!(
        (world.archives("out").len(), world.hidden("out").len()),
        (1, 0)
    );
}

#[test]
fn a_repeated_restore_has_nothing_to_do_or_exits_8_if_the_target_has_changed() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o first").succeeds().path();
    let words = format!("col restore {} --name Copy --resume", archive.display());
    world.run(&words).succeeds();
    let ended = world.run(&words).succeeds();
    assert!(
        ended
            .stderr
            .contains("already restored this archive; nothing to do"),
        "{ended:#?}"
    );
    world.store().fill("Copy", 5, 4, 77);
    let ended = world.run(&words).exits(Exit::Mismatch);
    assert!(
        ended
            .stderr
            .contains("may have changed since: it holds 35 objects"),
        "{ended:#?}"
    );
}

/// A world in which another program has created `Article` during its re-creation, and the unfinished job.
fn created_by_another_program() -> (World, String) {
    let world = World::new(elysiactl::sandbox::Settings::default());
    let mut definition = elysiactl::sandbox::sample_definition("Article");
    definition["description"] = "the real one".into();
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 230, 4, 1);
    let store = world.store().clone();
    world.at_request(2, ("POST", "/v1/schema"), move || {
        store.fill("Article", 4, 4, 5)
    });
    let ended = world
        .run("col clear Article --force")
        .exits(Exit::TargetRefused);
    let words = "another program created a new collection `Article`";
    assert!(ended.stderr.contains(words), "{ended:#?}");
    let job = world.unfinished().expect("its definition is kept");
    (world, job)
}

/// The only copy of the definition.
fn kept_definition(world: &World, job: &str) -> String {
    let folder = world.state_dir().join("jobs").join(job);
    std::fs::read_to_string(folder.join("definition.json")).unwrap()
}

#[test]
fn a_collection_that_another_program_creates_during_a_clear_is_never_deleted() {
    let (world, job) = created_by_another_program();
    for (words, code) in [
        (format!("jobs cancel {job}"), Exit::TargetRefused),
        (
            "col clear Article --force --resume".into(),
            Exit::TargetRefused,
        ),
        (
            "col clear Article --force --restart".into(),
            Exit::TargetRefused,
        ),
        ("col rm Article --force".into(), Exit::Mismatch),
    ] {
        world.run(&words).exits(code);
        assert_eq!(world.store().count("Article"), 4, "{words}");
        assert!(kept_definition(&world, &job).contains("the real one"));
    }
}

#[test]
#[ignore = "thorough"]
fn the_user_can_keep_a_collection_that_another_program_created_during_a_clear() {
    for (words, left) in [
        ("jobs cancel JOB --moved", 4),
        ("col clear Article --force --restart --moved", 0),
    ] {
        let (world, job) = created_by_another_program();
        world.run(&words.replace("JOB", &job)).succeeds();
        assert_eq!(
            (world.store().count("Article"), world.unfinished()),
            (left, None),
            "{words}"
        );
        assert!(kept_definition(&world, &job).contains("the real one"));
        world.run("col rm Article --force").succeeds();
    }
}

#[test]
fn objects_written_after_a_killed_re_creation_are_kept_and_counted() {
    let world = World::with_objects(230);
    let words = "col clear Article --force";
    // The second creation is that of the collection; the job does not learn that it succeeded.
    let ended = world.run_killed(words, 2, ("POST", "/v1/schema"), Moment::After);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    world.store().fill("Article", 4, 4, 5);
    let ended = world
        .run(&format!("{words} --resume"))
        .exits(Exit::Incomplete);
    assert!(ended.stderr.contains("4 objects created"), "{ended:#?}");
    assert_eq!(
        (world.store().count("Article"), world.unfinished()),
        (4, None)
    );
}

#[test]
fn the_json_error_of_a_resume_lists_the_different_settings() {
    let world = killed();
    let ended = world
        .run(&format!("{BACKUP} --resume -z --json"))
        .exits(Exit::Mismatch);
    let lines = ended.json();
    let error = lines.iter().find(|line| line["type"] == "error").unwrap();
    let expected = serde_json::json!([{"name": "compression", "then": "none", "now": "gzip"}]);
    assert_eq!(error["differences"], expected, "{ended:#?}");
}

#[test]
fn the_same_command_finishes_a_killed_removal() {
    let world = World::with_objects(30);
    let words = "col rm Article --force";
    for (number, moment) in [(1, Moment::Before), (1, Moment::After)] {
        let ended = world.run_killed(words, number, ("DELETE", "/v1/schema/Article"), moment);
        assert_eq!(ended.signal, Some(9), "{ended:#?}");
    }
    assert!(world.unfinished().is_some() && world.store().collections().is_empty());
    // The first run was already confirmed.
    world.run("col rm Article").succeeds();
    assert_eq!(world.unfinished(), None);
    world.run("col rm Article --force").exits(Exit::NotFound);
}

#[test]
fn a_removal_lists_the_choices_for_an_unfinished_clear() {
    let world = World::with_objects(30);
    let clear = "col clear Article --force";
    world.run_killed(clear, 1, ("DELETE", "/v1/schema/Article"), Moment::Before);
    let ended = world.run("col rm Article --force").exits(Exit::Mismatch);
    let hint = "hint: find the unfinished job with `elysiactl jobs ls --state-dir STATE`, then run \
                `elysiactl jobs resume ID --state-dir STATE` or `elysiactl jobs cancel ID --state-dir STATE`\n";
    let said = support::program::words::named(&world, &ended.stderr);
    assert!(said.ends_with(hint), "{ended:#?}");
    assert_eq!(world.store().count("Article"), 30);
}

#[test]
#[ignore = "thorough"]
fn the_hint_for_a_damaged_record_of_a_restore_leads_out() {
    for file in ["identity.json", "obligations.json", "doubts-Copy"] {
        let (world, words) = killed_restore();
        let job = world.unfinished().unwrap();
        let path = job_folder(&world).join(file);
        std::fs::write(&path, "junk").unwrap();
        let said = world
            .run(&format!("{words} --resume"))
            .exits(Exit::JournalDamaged)
            .stderr;
        let (error, hint) = said.split_once("hint: ").expect(&said);
        assert!(error.contains(file) && hint.contains("delete "), "{said}");
        std::fs::remove_file(path).unwrap();
        world.run(&format!("jobs cancel {job} --force")).succeeds();
        world.run(&format!("{words} --merge --force")).succeeds();
        world.assert_equal("Article", "Copy");
    }
}
