//! What a differential holds, when it becomes a full backup, and what happens to its base.

use std::path::PathBuf;
use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use serde_json::{Value, json};
use support::program::World;

use super::*;

/// A world with a base of objects that are older than it.
pub fn with_base(flags: &str) -> (World, PathBuf) {
    let world = World::with_objects(100);
    world.store().advance_clock(Duration::from_secs(5));
    let base = world
        .run(&format!("{NIGHT} --batch-size 16 {flags}"))
        .succeeds();
    base.assert_says("a full backup and a new base, because there is no complete base");
    (world, base.path())
}

/// Requires that the next backup is a full one for this reason, and that the one after it builds on it.
#[track_caller]
fn assert_becomes_full(world: &World, flags: &str, reason: &str) {
    let ended = world.run(&format!("{NIGHT} {flags}")).succeeds();
    ended.assert_says(reason);
    assert!(restored(world, &ended.path(), "") == world.store().dump(ARTICLE));
    world.run(NIGHT).succeeds();
    assert_eq!(
        listed(world).pop().unwrap()["differential"]["base"],
        name_of(&ended.path())
    );
}

#[test]
#[ignore = "thorough"]
fn a_differential_stores_the_changes_and_every_reader_gets_the_whole_state() {
    for format in ["--format jsonl", "--format parquet"] {
        let (world, base) = with_base(format);
        change(world.store(), 1);
        let plan = world.run(&format!("{NIGHT} {format} --dry-run --json"));
        let plan = line(&plan.succeeds(), "plan");
        assert_eq!(
            [&plan["new_or_changed_objects"], &plan["deleted_objects"]],
            [7, 2],
            "{plan}"
        );
        let made = world
            .run(&format!("{NIGHT} {format} --verify --metrics-file m.prom"))
            .succeeds();
        made.assert_says("7 objects stored, 2 deleted, 95 unchanged");
        let path = made.path();
        let last = listed(&world).pop().unwrap();
        assert_eq!(
            (&last["objects"], &last["status"]),
            (&json!(102), &json!("verified"))
        );
        assert_eq!(last["differential"]["base"], name_of(&base));
        let report = std::fs::read(world.at(&format!("b/.{}.report.json", name_of(&path))));
        let report: Value = serde_json::from_slice(&report.unwrap()).unwrap();
        assert_eq!(report["differential"], last["differential"]);
        let metrics = std::fs::read_to_string(world.at("m.prom")).unwrap();
        assert!(metrics.contains("state=\"deleted\"} 2\n"), "{metrics}");

        let full = world.run("col backup Article -o plain").succeeds().path();
        assert_eq!(digest(&world, &path, ""), digest(&world, &full, ""));
        world
            .run(&format!("col diff {} {}", path.display(), full.display()))
            .succeeds();
        world
            .run(&format!("col diff {} {}", path.display(), base.display()))
            .exits(Exit::Difference);
        let now = world.store().dump(ARTICLE);
        for flags in ["--verify", "--batch-size 3 --workers 4"] {
            assert!(restored(&world, &path, flags) == now, "{flags}");
        }
        world
            .run("col restore --from b --latest Article --name Last")
            .succeeds();
        world.assert_equal(ARTICLE, "Last");
        let saved = world.run(&format!("col verify {} --salvage s --json", path.display()));
        let saved = line(&saved.succeeds(), "verification");
        assert_eq!(saved["digest"], digest(&world, &full, ""));
        assert_eq!(world.hidden("b"), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn objects_that_were_written_just_before_the_base_are_compared_and_not_stored() {
    let world = World::with_objects(60);
    let all = world.store().dump(ARTICLE);
    // Their times lie after the start of the base.
    all.iter()
        .for_each(|old| rewrite(world.store(), old, "new", 3_600_000));
    world.run(NIGHT).succeeds();
    rewrite(world.store(), &all[7], "again in the same millisecond", 0);
    let made = world.run(NIGHT).succeeds();
    made.assert_says("1 object stored, 0 deleted, 59 unchanged");
    assert!(restored(&world, &made.path(), "") == world.store().dump(ARTICLE));
}

#[test]
#[ignore = "thorough"]
fn a_sample_and_a_comparison_of_contents_find_a_change_without_a_new_time() {
    let (world, _) = with_base("");
    rewrite(world.store(), &world.store().dump(ARTICLE)[3], "silent", 0);
    let made = world.run(&format!("{NIGHT} --compare content")).succeeds();
    made.assert_says("1 object stored");
    assert!(restored(&world, &made.path(), "") == world.store().dump(ARTICLE));
    assert_becomes_full(&world, "", "changed without a new update time");
}

#[test]
#[ignore = "thorough"]
fn it_becomes_a_full_backup_and_says_why() {
    let (world, _) = with_base("");
    assert_becomes_full(&world, "--full-every 0s", "(--full-every)");
    world.store().fill(ARTICLE, 26, 4, 2);
    assert_becomes_full(&world, "", "more than a quarter of the 100 objects");
    world.run("col rm Article --force").succeeds();
    world.store().fill(ARTICLE, 100, 4, 1);
    assert_becomes_full(&world, "", "the collection was created again");
    let other = world.run(&format!("{NIGHT} --skip-vectors")).succeeds();
    other.assert_says("no complete base that was made with these flags");
}

#[test]
#[ignore = "thorough"]
fn a_base_that_is_gone_lacks_a_part_or_was_replaced_is_noticed_before_any_write() {
    for (fault, says) in [
        ("gone", "is missing"),
        ("part", "is missing"),
        ("replaced", "was replaced"),
    ] {
        let (world, base) = with_base("");
        change(world.store(), 1);
        let path = world.run(NIGHT).succeeds().path();
        let base = world.path().join(base);
        match fault {
            "part" => std::fs::remove_file(&files_below(&base.join("objects"))[1]).unwrap(),
            _ => std::fs::remove_dir_all(&base).unwrap(),
        }
        if fault == "replaced" {
            let other = world
                .run("col backup Article -o other --differential")
                .succeeds();
            std::fs::rename(world.path().join(other.path()), &base).unwrap();
        }
        let before = world.writes();
        let refused = world.run(&format!("col restore {} --name New", path.display()));
        refused.exits(Exit::Difference).assert_says(says);
        assert_eq!(world.writes(), before);
        let all = listed(&world);
        let own = all.iter().find(|it| it["file"] == name_of(&path)).unwrap();
        assert_eq!(own["status"], "incomplete", "{fault}");
        let next = world.run(NIGHT).succeeds().path();
        assert!(
            restored(&world, &next, "") == world.store().dump(ARTICLE),
            "{fault}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn damage_in_a_base_is_found_and_costs_only_the_objects_in_its_file() {
    let (world, base) = with_base("");
    change(world.store(), 1);
    let path = world.run(NIGHT).succeeds().path();
    flip(
        &files_below(&world.path().join(&base).join("objects"))[2],
        40,
    );
    let found = world
        .run(&format!("col verify {}", path.display()))
        .exits(Exit::Difference);
    found.assert_says(&format!("{}/objects/part-", name_of(&base)));
    std::fs::remove_file(&files_below(&world.path().join(&base).join("objects"))[2]).unwrap();
    world
        .run(&format!("col verify {} --salvage s", path.display()))
        .exits(Exit::Incomplete);
    let other = World::new(Settings::default());
    let saved = world.archives("s").remove(0);
    other.run(&format!("col restore {}/{saved}", world.at("s")));
    let now = world.store().dump(ARTICLE);
    let saved = other.store().dump(ARTICLE);
    assert!((86..102).contains(&saved.len()) && saved.iter().all(|it| now.contains(it)));
}

#[test]
#[ignore = "thorough"]
fn damage_in_a_base_marks_it_and_the_hint_names_an_archive_that_does_not_need_it() {
    let world = World::with_objects(100);
    let full = world
        .run("col backup Article -o b --format jsonl")
        .succeeds()
        .path();
    world.store().advance_clock(Duration::from_secs(5));
    let [base, _, last] = [(); 3].map(|()| world.run(NIGHT).succeeds().path());
    flip(
        &files_below(&world.path().join(&base).join("objects"))[0],
        40,
    );
    world
        .run(&format!("col verify {}", last.display()))
        .exits(Exit::Difference);
    let states = Vec::from_iter(listed(&world).iter().map(|it| it["status"].clone()));
    assert_eq!(states, ["complete", "damaged", "incomplete", "damaged"]);
    let refused = world.run(&format!("col restore {} --name Back", last.display()));
    refused.exits(Exit::Difference).assert_says(&name_of(&full));
}

#[test]
#[ignore = "thorough"]
fn retention_keeps_the_base_of_an_empty_differential_and_deletes_it_after_the_last_one() {
    let (world, base) = with_base("");
    for _ in 0..2 {
        world
            .run(&format!("{NIGHT} --verify --keep-last 1"))
            .succeeds();
    }
    let left = listed(&world);
    assert_eq!((left.len(), &left[0]["file"]), (2, &json!(name_of(&base))));
    let again = world
        .run("backups prune --from b --keep-last 1 --force")
        .succeeds();
    again.assert_says("the base of `Article_diff_");
    world
        .run(&format!("{NIGHT} --full-every 0s --verify --keep-last 1"))
        .succeeds();
    assert_eq!(listed(&world).len(), 1);
}

#[test]
#[ignore = "thorough"]
fn a_base_that_an_interrupted_backup_needs_is_kept_and_a_failed_backup_is_no_base() {
    let (world, base) = with_base("");
    change(world.store(), 1);
    let words = format!("{NIGHT} --state-dir elsewhere --transport rest");
    world.run_killed(
        &words,
        2,
        ("GET", "/v1/objects/"),
        support::program::Moment::Before,
    );
    let plain = world
        .run("col backup Article -o plain --format jsonl")
        .succeeds()
        .path();
    let later = world.path().join("b").join(name_of(&plain) + "_9");
    std::fs::rename(world.path().join(plain), later).unwrap();
    let pruned = world
        .run("backups prune --from b --keep-last 1 --force")
        .succeeds();
    pruned.assert_says("a backup by");
    let made = world.run(&format!("{words} --resume")).succeeds().path();
    assert!(restored(&world, &made, "") == world.store().dump(ARTICLE));

    // A restart deletes the unfinished archive, and not the base.
    world.run_killed(
        &words,
        2,
        ("GET", "/v1/objects/"),
        support::program::Moment::Before,
    );
    world.run(&format!("{words} --restart")).succeeds();
    assert_eq!(
        listed(&world).pop().unwrap()["differential"]["base"],
        name_of(&base)
    );

    // A base that is deleted by hand meanwhile starts the backup over.
    world.run_killed(
        &words,
        2,
        ("GET", "/v1/objects/"),
        support::program::Moment::Before,
    );
    std::fs::remove_dir_all(world.path().join(base)).unwrap();
    let made = world.run(&format!("{words} --resume")).succeeds().path();
    assert!(restored(&world, &made, "") == world.store().dump(ARTICLE));
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_was_not_read_is_left_out_and_an_object_that_no_longer_matches_is_deleted() {
    let store = Store::new();
    let mut definition = sample_definition(ARTICLE);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    (0..10).for_each(|it| store.add_tenant(ARTICLE, &format!("t{it}"), Activity::Hot));
    store.fill(ARTICLE, 100, 4, 1);
    let world = World::over(Settings::default(), store);
    let flags = "--skip-inactive --where title!=\"hidden\"";
    world.run(&format!("{NIGHT} {flags}")).succeeds();
    world.store().set_activity(ARTICLE, "t3", Activity::Cold);
    rewrite(world.store(), &world.store().dump(ARTICLE)[0], "hidden", 1);
    let made = world.run(&format!("{NIGHT} {flags} --verify")).succeeds();
    made.assert_says("0 objects stored, 11 deleted, 89 unchanged");
    made.assert_says("left out: 1 inactive tenant");
    let full = world
        .run(&format!("col backup Article -o plain {flags}"))
        .succeeds()
        .path();
    assert_eq!(digest(&world, &made.path(), ""), digest(&world, &full, ""));
}

#[test]
#[ignore = "thorough"]
fn an_object_that_one_replica_lacks_is_not_recorded_as_deleted() {
    let store = Store::cluster(3);
    let mut definition = sample_definition(ARTICLE);
    definition["replicationConfig"] = json!({"factor": 3});
    store.create(&definition).unwrap();
    store.fill(ARTICLE, 60, 4, 1);
    let world = World::over(Settings::default(), store);
    let night = format!("{NIGHT} --transport grpc --retry-for 3s");
    world.run(&night).succeeds();
    let lost = &world.store().dump(ARTICLE)[5];
    let object = (*world.store().object(ARTICLE, "", lost.id).unwrap()).clone();
    world.store().put(ARTICLE, "", lost.id, None);
    world.store().set_down(1, true);
    world.store().put(ARTICLE, "", lost.id, Some(object));
    world.store().set_down(1, false);
    let made = world.run(&night).succeeds();
    made.assert_says("0 deleted");
    assert_eq!(
        restored(&world, &made.path(), "--replication-factor 1").len(),
        60
    );
}

#[test]
fn a_document_and_an_unknown_feature_are_refused() {
    let (world, base) = with_base("");
    for flags in ["--format json", "-o -"] {
        let refused = world.run(&format!("col backup Article --differential {flags}"));
        refused
            .exits(Exit::Usage)
            .assert_says("is a folder, not a document");
    }
    let file = world.path().join(&base).join("metadata.json");
    let text = std::fs::read_to_string(&file).unwrap();
    let before = world.writes();
    for (old, new) in [
        ("\"series\"", "\"shards\":2,\"series\""),
        ("\"2.0\"", "\"2.1\""),
    ] {
        std::fs::write(&file, text.replacen(old, new, 1)).unwrap();
        world
            .run(&format!("col restore {} --name New", base.display()))
            .exits(Exit::Incompatible);
    }
    assert_eq!(world.writes(), before);
}
