//! Servers that give no count of the majority. Through one address, nobody can tell what a replica lacks.

use std::sync::Arc;

use elysiactl::api::{Codec, Format};
use elysiactl::model::Definition;
use elysiactl::testing::archive::{Contents, Ending, Header, SinkOptions, UnfinishedArchive};
use elysiactl::testing::storage::Local;
use support::program::{Exit, Moment, World};

use super::{Cluster, Setup, USUAL, WITHOUT_GRAPHQL};

const OLD: Setup = Setup {
    version: "1.32.0",
    ..USUAL
};

#[test]
fn an_unmeasured_backup_exits_3_and_names_the_cure() {
    for (setup, flags) in [(OLD, ""), (WITHOUT_GRAPHQL, "--transport rest")] {
        let (cluster, all) = Cluster::with_gap(setup);
        let backup = format!("col backup Article {flags} -q -o lacking");
        let ended = cluster.world.run(&backup).exits(Exit::Incomplete);
        ended.assert_has("--node-url").assert_has("node_urls");

        let cured = format!("col backup Article {flags} {}", cluster.node_urls());
        cluster.world.run(&cured).succeeds();
        assert_eq!(cluster.archived().len(), all.len());
    }
}

#[test]
#[ignore = "thorough"]
fn an_unmeasured_archive_is_the_latest_and_its_restore_or_verification_exits_3() {
    for format in ["json", "jsonl", "parquet"] {
        let cluster = Cluster::new(OLD);
        let world = &cluster.world;
        let proven = format!("col backup Article {}", cluster.node_urls());
        world.run(&proven).succeeds();
        cluster.store().fill("Article", 5, 4, 2);
        let backup = format!("col backup Article --verify --format {format}");
        world.run(&backup).exits(Exit::Incomplete);
        let listed = world.run("backups ls").succeeds();
        listed
            .assert_has("replicas:unproven")
            .assert_has("verified");

        for words in [
            "col verify latest:Article",
            "col verify latest:Article --live",
            "col restore --latest Article --name Copy --verify",
            "col restore --latest Article --replace --force",
            "backups drill --same-cluster",
        ] {
            let ended = world.run(words).exits(Exit::Incomplete);
            ended.assert_has_words("the archive may lack objects");
        }
        assert_eq!(cluster.store().count("Copy"), 65);
    }
}

#[test]
fn fail_fast_saves_the_collections_after_an_unmeasured_one() {
    let cluster = Cluster::new(OLD);
    let other = elysiactl::sandbox::sample_definition("Note");
    cluster.store().create(&other).unwrap();
    let backup = "col backup Article Note --fail-fast";
    cluster.world.run(backup).exits(Exit::Incomplete);
    assert_eq!(cluster.world.archives("backups").len(), 2);
}

/// Writes an empty, unmeasured archive of `collection` from this day of January 2020, and returns its name.
fn add_earlier_night(world: &World, collection: &str, day: u8) -> String {
    let started = format!("2020-01-{day:02}T02:00:00Z").parse().unwrap();
    let definition = Definition::parse(format!(r#"{{"class":"{collection}"}}"#)).unwrap();
    let mut header = Header::new(definition, Contents::Full, started).unwrap();
    header.options.cluster = world.sandbox.url();
    let ending = Ending {
        finished: started,
        notes: vec!["unmeasured replicas: unproven".to_owned()],
        ..Ending::default()
    };
    std::fs::create_dir_all(world.at("backups")).unwrap();
    let storage = Arc::new(Local::at(world.at("backups")));
    let archive = UnfinishedArchive::new(storage, header, Format::Jsonl, Codec::Zstd);
    archive.create(SinkOptions::default()).unwrap();
    archive.seal(&[], &ending, true).unwrap();
    let name = archive.name().to_owned();
    archive.publish().unwrap();
    name
}

/// True if no prune has begun to delete the archive `name`.
fn is_kept(world: &World, name: &str) -> bool {
    let folder = world.path().join("backups");
    folder.join(name).exists() && !folder.join(format!(".{name}.deleted")).exists()
}

#[test]
#[ignore = "thorough"]
fn retention_counts_unmeasured_archives() {
    let world = Cluster::new(OLD).world;
    let nights = [1, 2, 3].map(|day| add_earlier_night(&world, "Article", day));
    let backup = "col backup Article --keep-last 2 --verify --resume";
    world.run(backup).exits(Exit::Incomplete);
    assert_eq!(nights.map(|it| is_kept(&world, &it)), [false, false, true]);
}

/// An old cluster with the further collection `Note`, which has one replica.
fn with_notes() -> Cluster {
    let cluster = Cluster::new(OLD);
    cluster.store().fill("Note", 5, 4, 1);
    cluster
}

#[test]
#[ignore = "thorough"]
fn each_unmeasured_backup_of_a_frequent_schedule_is_a_run_of_its_own() {
    let world = with_notes().world;
    for runs in 1..=5 {
        let backup = "col backup --all --keep-last 3 --verify --resume";
        world.run(backup).exits(Exit::Incomplete);
        // Besides the newest three, the first one stays, because the others may be its retries.
        assert_eq!(world.archives("backups").len(), 2 * runs.min(4));
        world.pass_minutes(10);
    }
}

#[test]
fn retries_on_other_machines_do_not_push_out_an_earlier_night() {
    for (selection, collection) in [("--all", "Note"), ("Article", "Article")] {
        let world = with_notes().world;
        let night = add_earlier_night(&world, collection, 1);
        for nth in 0..2 {
            let flags =
                format!("--keep-last 2 --verify --resume --state-dir pod{nth} --note {nth}");
            let backup = format!("col backup {selection} {flags}");
            world.run(&backup).exits(Exit::Incomplete);
        }
        assert!(is_kept(&world, &night), "{selection}");
    }
}

#[test]
#[ignore = "thorough"]
fn an_unmeasured_backup_is_no_retry_of_one_of_another_collection() {
    let cluster = Cluster::new(OLD);
    let mut definition = elysiactl::sandbox::sample_definition("Note");
    definition["replicationConfig"] = serde_json::json!({"factor": 3});
    cluster.store().create(&definition).unwrap();
    cluster.store().fill("Note", 5, 4, 1);
    let world = &cluster.world;
    let nights = [1, 2].map(|day| add_earlier_night(world, "Note", day));
    for name in ["Article", "Note", "Note", "Note"] {
        let backup = format!("col backup {name} --keep-last 2 --verify --resume");
        world.run(&backup).exits(Exit::Incomplete);
    }
    assert_eq!(nights.map(|it| is_kept(world, &it)), [false, true]);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_run_saves_an_unmeasured_collection_again_only_with_the_nodes() {
    for has_nodes in [false, true] {
        let cluster = with_notes();
        let world = &cluster.world;
        let backup = "col backup Article Note --transport rest --resume";
        world.run_killed(backup, 1, ("GET", "/v1/objects?class=Note"), Moment::Before);
        assert_eq!(world.archives("backups").len(), 1);

        if has_nodes {
            let cured = format!("{backup} {}", cluster.node_urls());
            world.run(&cured).succeeds();
        } else {
            let ended = world.run(backup).exits(Exit::Incomplete);
            ended.assert_has("--node-url");
        }
        assert_eq!(world.archives("backups").len(), 2 + usize::from(has_nodes));
    }
}

#[test]
#[ignore = "thorough"]
fn with_fail_fast_the_backup_after_an_old_unmeasured_one_waits_for_the_others() {
    let world = with_notes().world;
    let backup =
        "col backup Article Note --transport rest --batch-size 10 --workers 1 --fail-fast --resume";
    let listing = ("GET", "/v1/objects?class=Article");
    world.run_killed(backup, 6, listing, Moment::Before);
    assert!(world.unfinished().is_some());
    world.pass_hours(13);

    let ended = world.run(backup).exits(Exit::Incomplete);
    ended.assert_has_words("a new backup of `Article` follows after the other collections");
    assert_eq!(world.archives("backups").len(), 3);
}

#[test]
#[ignore = "thorough"]
fn an_unmeasured_repetition_deletes_the_archive_that_it_replaces() {
    let world = Cluster::new(OLD).world;
    let backup = "col backup Article --differential --verify";
    world.run(backup).exits(Exit::Incomplete);
    let base = world.archives("backups").remove(0);
    let objects = std::fs::read_dir(world.at(&format!("backups/{base}/objects")));
    let part = objects.unwrap().next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&part).unwrap();
    bytes[40] ^= 1;
    std::fs::write(&part, bytes).unwrap();

    // The differential on the damaged base fails its verification, and a full backup replaces it.
    let ended = world.run(backup).exits(Exit::Incomplete);
    ended.assert_has_words("of the first reading is deleted");
    let mut kept = world.archives("backups");
    kept.retain(|it| std::fs::exists(world.at(&format!("backups/{it}/manifest.json"))).unwrap());
    assert_eq!(kept.len(), 2, "{kept:?}");
}

#[test]
#[ignore = "thorough"]
fn a_repeated_recovery_from_an_unmeasured_archive_still_exits_3() {
    let world = Cluster::new(OLD).world;
    world.run("col backup --all").exits(Exit::Incomplete);
    let recovery = "col restore --all --name-suffix Copy --verify --resume";
    for _ in 0..2 {
        let ended = world.run(recovery).exits(Exit::Incomplete);
        ended.assert_has_words("the archive may lack objects");
    }
}

#[test]
#[ignore = "thorough"]
fn an_unmeasured_copy_or_sync_exits_3() {
    let cluster = Cluster::new(OLD);
    let nodes = cluster.node_urls();
    let sync = "col copy Article Standby --sync";
    for words in ["col copy Article Copy", sync, sync] {
        let ended = cluster.world.run(words).exits(Exit::Incomplete);
        ended.assert_has("--node-url");
    }
    for words in ["col copy Article Proven", sync] {
        cluster.world.run(&format!("{words} {nodes}")).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn the_nodes_prove_a_finished_copy_that_was_only_unmeasured() {
    let cluster = Cluster::new(OLD);
    let copy = "col copy Article Copy --verify --resume";
    for _ in 0..2 {
        let ended = cluster.world.run(copy).exits(Exit::Incomplete);
        ended.assert_has("--node-url");
    }
    let cured = format!("{copy} {}", cluster.node_urls());
    assert!(!cluster.world.run(&cured).succeeds().has("may be missing"));
}

#[test]
#[ignore = "thorough"]
fn the_nodes_show_what_a_finished_unmeasured_copy_lacks() {
    let (cluster, all) = Cluster::with_gap(OLD);
    let world = &cluster.world;
    let copy = "col copy Article Copy --resume";
    world.run(copy).exits(Exit::Incomplete);

    let cured = format!("{copy} {}", cluster.node_urls());
    let ended = world.run(&cured).exits(Exit::Mismatch);
    ended.assert_has("--merge");
    world.run(&format!("{cured} --merge --force")).succeeds();
    assert_eq!(cluster.store().count("Copy"), all.len());
}

#[test]
#[ignore = "thorough"]
fn the_restore_of_an_empty_unmeasured_archive_exits_3() {
    let cluster = Cluster::new(OLD);
    let mut definition = elysiactl::sandbox::sample_definition("Note");
    definition["replicationConfig"] = serde_json::json!({"factor": 3});
    cluster.store().create(&definition).unwrap();
    cluster.miss(|store| store.fill("Note", 20, 4, 2));
    cluster.world.run("col backup Note").exits(Exit::Incomplete);

    let restore = "col restore --latest Note --name Copy --verify";
    let ended = cluster.world.run(restore).exits(Exit::Incomplete);
    ended.assert_has_words("the archive may lack objects");
}

#[test]
#[ignore = "thorough"]
fn a_job_that_needs_no_measurement_succeeds_on_an_old_cluster() {
    let cluster = Cluster::new(OLD);
    let world = &cluster.world;
    for words in [
        "col backup Article --schema-only -o schema",
        "col backup Article --consistency one",
        "col restore --latest Article --name Copy --verify",
        "col diff Article Copy",
    ] {
        world.run(words).succeeds();
    }
    let strict = "col diff Article Copy --consistency all";
    world.run(strict).exits(Exit::Incomplete);
}
