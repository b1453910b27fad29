//! Mistakes get a clear error, and change neither the checkpoint nor the archives.

use support::object_store::ObjectStore;
use support::program::Exit;

use super::partitions::{FINISH, task};
use super::site::{ARCHIVES, CHECKPOINT, Site};
use super::*;

#[track_caller]
fn assert_refused(site: &Site, words: &str, code: Exit, expected: &str) {
    let before = site.bucket();
    site.run(words).exits(code).assert_says(expected);
    assert!(site.bucket() == before, "{words}");
}

#[test]
#[ignore = "thorough"]
fn flags_that_need_one_machine_are_refused_by_name() {
    let site = Site::of(World::with_objects(10));
    let one = format!("--partition 0/2 --run-id x {CHECKPOINT}");

    for (words, expected) in [
        (
            format!("col backup Article -o b --format json {CHECKPOINT}"),
            "--format jsonl",
        ),
        (
            format!("col backup Article -o - {CHECKPOINT}"),
            "excludes a pipe",
        ),
        (format!("col restore - {CHECKPOINT}"), "excludes a pipe"),
        (
            format!("col copy Article B --sync {CHECKPOINT}"),
            "excludes --sync",
        ),
        (
            format!("col backup Article --block-writes {one}"),
            "excludes --block-writes",
        ),
        (format!("col backup --all {one}"), "one collection"),
        (format!("col backup Article --restart {one}"), "--restart"),
        (task("col backup Article", 2, 2), "numbers 0 to 1"),
        (task("col backup Article", 0, 0), "1 to 10000 shares"),
        (
            format!("col backup Article --partition 1 --run-id x {CHECKPOINT}"),
            "such as 0/8",
        ),
        (
            format!("col backup Article --partition 0/2 --run-id ../x {CHECKPOINT}"),
            "letters",
        ),
        (
            format!("col backup Article --partition 0/2 {CHECKPOINT}"),
            "--run-id",
        ),
        (
            "col backup Article --partition 0/2 --run-id x".to_owned(),
            "--checkpoint",
        ),
    ] {
        assert_refused(&site, &words, Exit::Usage, expected);
    }

    assert_refused(&site, FINISH, Exit::NotFound, "no task has started");
    assert_eq!(site.world.writes(), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_task_must_match_the_job_with_its_run_id() {
    let site = Site::of(World::with_objects(20));
    site.world.store().fill("Book", 5, 4, 2);
    let words = format!("col backup Article -o {ARCHIVES}");
    site.run(&task(&words, 0, 2)).succeeds();
    let archive = site.run("col backup Book -o plain").succeeds().path();

    for (other, expected) in [
        (task(&words, 1, 3), "`partitions`"),
        (
            task(&format!("{words} --skip-vectors"), 1, 2),
            "`skip vectors`",
        ),
        (task(&format!("{words} --verify"), 0, 2), "`verify`"),
        (
            task(&words.replace("Article", "Book"), 1, 2),
            "`collection`",
        ),
        (
            task("col backup Article -o elsewhere", 1, 2),
            "`destination`",
        ),
        (
            task(
                &format!("col restore {} --name New", archive.display()),
                1,
                2,
            ),
            "`job`",
        ),
        (
            task(&format!("{words} --url http://localhost:1"), 1, 2),
            "it belongs to",
        ),
    ] {
        assert_refused(&site, &other, Exit::Mismatch, expected);
    }

    assert_refused(
        &site,
        &format!("jobs resume night --restart {CHECKPOINT}"),
        Exit::Usage,
        "jobs cancel",
    );

    site.run(&task(&format!("{words} --rate 9000/s"), 1, 2))
        .succeeds();
    assert_refused(
        &site,
        &task(&words, 0, 2),
        Exit::Mismatch,
        "pass another --run-id",
    );
}

#[test]
#[ignore = "thorough"]
fn a_damaged_or_foreign_checkpoint_is_refused_and_stops_no_other_job() {
    let site = Site::of(World::with_objects(20));
    site.world.store().fill("Book", 5, 4, 2);
    let backup = |name: &str| format!("col backup {name} -o {ARCHIVES} --resume {CHECKPOINT}");
    let records = || {
        Vec::from_iter(
            site.store
                .keys()
                .into_iter()
                .filter(|it| it.starts_with("jobs/")),
        )
    };
    site.run(&backup("Article")).succeeds();
    let record = site.store.file(&records()[0]);
    site.run(&backup("Book")).succeeds();
    let files = records().into_iter().map(|key| site.store.file(&key));
    let of_book = std::fs::read(files.into_iter().find(|it| *it != record).unwrap()).unwrap();
    let mut flipped = std::fs::read(&record).unwrap();
    flipped[200] ^= 1;
    for (bytes, expected) in [
        (flipped, "does not match its checksum"),
        (b"{}".to_vec(), "another program"),
        (of_book, "belongs to another job"),
    ] {
        std::fs::write(&record, bytes).unwrap();
        assert_refused(&site, &backup("Article"), Exit::JournalDamaged, expected);
        assert_refused(
            &site,
            &format!("jobs resume 12345678 {CHECKPOINT}"),
            Exit::JournalDamaged,
            expected,
        );
    }
    site.run(&backup("Book"))
        .succeeds()
        .assert_says("warning: cannot use the checkpoint");
    std::fs::remove_dir_all(record.parent().unwrap()).unwrap();
    site.run(&backup("Article")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_share_whose_log_is_lost_is_not_taken_for_done() {
    let site = Site::of(World::with_objects(20));
    let words = format!("col backup Article -o {ARCHIVES}");
    site.run(&task(&words, 0, 2)).succeeds();
    let find = |part: &str| {
        site.store
            .keys()
            .into_iter()
            .find(|key| key.contains(part))
            .unwrap()
    };
    std::fs::remove_file(site.store.file(&find("/share-0/"))).unwrap();
    site.run(&task(&words, 1, 2))
        .exits(Exit::JournalDamaged)
        .assert_says("share 0 is marked as done");
    assert_eq!(site.archives(), [""; 0]);
    std::fs::remove_file(site.store.file(&find("/done/0"))).unwrap();
    let archive = site
        .run(&task(&format!("{words} --batch-size 3"), 0, 2))
        .succeeds()
        .stdout;
    assert_eq!(site.digest(archive.trim(), ""), site.expected_digest());
}

#[test]
fn a_store_that_ignores_conditions_is_refused() {
    let mut site = Site::of(World::with_objects(10));
    site.store = ObjectStore::without_conditions();
    let words = "col backup Article -o b";
    assert_refused(
        &site,
        &format!("{words} {CHECKPOINT}"),
        Exit::Incompatible,
        "ignores conditions",
    );
    assert_refused(
        &site,
        &task(words, 0, 2),
        Exit::Incompatible,
        "ignores conditions",
    );
    assert_eq!(site.world.archives("b"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_task_with_another_passphrase_is_refused_with_a_remedy_that_works() {
    let site = Site::of(World::with_objects(10));
    site.run("key new index.key").succeeds();
    let backup = "col backup Article -o b --passphrase-file secret --index-key index.key";
    let words = task(backup, 0, 2);
    std::fs::write(site.world.at("secret"), "old").unwrap();
    let first = site.run(&format!("{words} --json")).succeeds();
    assert_eq!(lines(&first, "shares")[0]["missing"], json!([1]));
    assert_eq!(
        lines(&first, "summary")[0]["jobs"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    std::fs::write(site.world.at("secret"), "new").unwrap();
    let refused = site.run(&words.replace("0/2", "1/2")).exits(Exit::Mismatch);
    refused.assert_says("another passphrase");
    site.run(&printed(&refused, "jobs cancel")).succeeds();
    assert_eq!(site.jobs(), [Value::Null; 0]);
}
