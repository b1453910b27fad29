//! Intact archives stay usable whatever other tools, an undelete or a refused prune leave around them.

use std::fs;

use axum::http::Method;
use serde_json::json;
use support::program::Exit;

use crate::stores::backups::{file_name, places};
use crate::stores::desk::Desk;
use crate::stores::object_store::{DENIED, StoreFault};

const NIGHTS: [&str; 2] = ["2026-01-01T02:00:00Z", "2026-01-02T02:00:00Z"];
const PRUNE: &str = "backups prune --from s3://backups/nightly --keep-last 1 --force";

#[test]
#[ignore = "thorough"]
fn files_that_cannot_be_parts_are_ignored_and_a_stray_part_is_an_error() {
    let desk = Desk::with(30);
    for place in places(&desk) {
        let backup = format!("col backup Article -o {} --format jsonl", place.address);
        let archive = desk.run(&backup).succeeds().path();
        let parts = place.folder.join(file_name(&archive)).join("objects");
        let verify = format!("col verify {}", archive.display());
        for stray in [".DS_Store", "Thumbs.db", "._part-0.jsonl.zst", "_SUCCESS"] {
            fs::write(parts.join(stray), "\0\0\0\u{1}Bud1").unwrap();
        }
        desk.run(&verify).succeeds();
        desk.run(&format!("{verify} --reseal")).succeeds();
        desk.run(&format!("{verify} --live")).succeeds();

        fs::write(parts.join("more.jsonl.zst"), "").unwrap();
        let refused = desk.run(&verify).exits(Exit::Difference);
        let why = "`objects/more.jsonl.zst` is not in the manifest";
        assert!(refused.stderr.contains(why), "{refused:#?}");
    }
}

#[test]
fn a_finished_archive_that_lost_its_header_does_not_vanish_silently() {
    let desk = Desk::with(3);
    let archive = desk.run("col backup Article -o s3://backups").succeeds();
    let name = file_name(&archive.path());
    fs::remove_file(desk.store.file(&format!("{name}/metadata.json"))).unwrap();
    let shown = desk.run("backups show latest --from s3://backups");
    let why = format!("{name}` is damaged");
    assert!(shown.stderr.contains(&why), "{shown:#?}");
}

#[test]
#[ignore = "thorough"]
fn an_undeleted_bucket_restores_and_the_next_backup_keeps_its_archives() {
    let desk = Desk::with(30);
    let backup = "col backup Article -o s3://backups";
    let name = file_name(&desk.run(backup).succeeds().path());
    // What the backup had deleted at its end; its host is gone.
    let an_hour_ago = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(1);
    let lease = json!({"version": 1, "job": "0123abcd", "collection": "Article", "archive": name,
        "host": "gone", "pid": 1, "among": "elsewhere", "heartbeat": an_hour_ago.to_string(), "is_at_work": true});
    for (key, text) in [
        (&*format!("{name}/_UNFINISHED"), "unfinished"),
        (".Article.0123abcd.lease", &*lease.to_string()),
        (".Article.writer", "0123abcd"),
    ] {
        fs::write(desk.store.file(key), text).unwrap();
    }
    desk.run("col restore --from s3://backups --latest --name Copy")
        .succeeds();
    desk.world.assert_equal("Article", "Copy");
    let next = desk.run(backup).succeeds();
    assert!(!next.stderr.contains("warning"), "{next:#?}");
    desk.run(&format!("col verify {name} --from s3://backups"))
        .succeeds();

    // Without its report, the archive was never published.
    fs::remove_file(desk.store.file(&format!(".{name}.report.json"))).unwrap();
    desk.run(&format!("backups show {name} --from s3://backups"))
        .exits(Exit::NotFound);
}

#[test]
#[ignore = "thorough"]
fn an_archive_is_usable_right_after_a_prune_was_denied() {
    let desk = Desk::with(0);
    let [_, place] = places(&desk);
    let [old, _] = NIGHTS.map(|night| place.add("Article", night, |_, _| {}));
    desk.store
        .fail(|method, _| matches!(*method, Method::POST | Method::DELETE).then_some(DENIED));
    let denied = desk.run(PRUNE).exits(Exit::Unauthorised);
    assert!(denied.stderr.contains("may delete"), "{denied:#?}");
    let restore = format!("col restore {old} --from {} --name Copy", place.address);
    desk.store.heal();
    desk.run(&restore).succeeds();
    assert_eq!(desk.run(PRUNE).succeeds().stdout.trim(), old);
}

#[test]
#[ignore = "thorough"]
fn a_prune_keeps_and_reports_what_the_store_has_locked() {
    let desk = Desk::with(0);
    let [_, place] = places(&desk);
    let [old, _] = NIGHTS.map(|night| place.add("Article", night, |_, _| {}));
    let until = "x-amz-object-lock-retain-until-date";
    let refusal = "<Error><Code>RetentionPolicyNotMet</Code></Error>";
    for (method, fault, said) in [
        (
            Method::HEAD,
            StoreFault::Header(until, "2999-01-01T00:00:00.000Z"),
            "locked by the store until 2999-01-01T00:00:00Z",
        ),
        (
            Method::HEAD,
            StoreFault::Header("x-amz-object-lock-legal-hold", "ON"),
            "legal hold",
        ),
        (
            Method::POST,
            StoreFault::Answer(403, refusal),
            "still locked",
        ),
    ] {
        desk.store
            .fail(move |asked, _| (*asked == method).then_some(fault));
        let pruned = desk.run(PRUNE).succeeds();
        assert!(pruned.stderr.contains(said), "{pruned:#?}");
        assert!(pruned.stderr.contains("0 archives deleted, 2 kept"));
        desk.store.heal();
        desk.run(&format!(
            "col restore {old} --from {} --name Copy",
            place.address
        ))
        .succeeds();
        desk.run("col rm Copy --force").succeeds();
    }
    let ended = StoreFault::Header(until, "2020-01-01T00:00:00.000Z");
    desk.store.fail(move |_, _| Some(ended));
    assert_eq!(desk.run(PRUNE).succeeds().stdout.trim(), old);
}
