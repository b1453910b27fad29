//! The requests that one more collection adds to a run.

use elysiactl::sandbox::{Activity, Store, sample_definition};
use serde_json::json;
use support::object_store::ObjectStore;
use support::program::{Exit, start};

use super::world_of;

#[test]
fn a_small_verified_collection_takes_17_requests_to_the_server() {
    let requests = |collections| {
        let world = world_of(collections);
        let mut command = world.command("col backup --all -o b --verify --batch-size 100");
        command.env("ELYSIACTL_TRANSPORT", "grpc");
        start(command).wait().succeeds();
        assert_eq!(world.sandbox.count("POST", "/grpc.health"), 1);
        Vec::from_iter(world.sandbox.requests().into_iter().map(|it| it.path))
    };
    let one = requests(1);
    let three = requests(3);
    assert!(three.len() <= one.len() + 2 * 17, "{one:#?} {three:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_small_verified_collection_takes_at_most_40_requests_to_a_store() {
    let second_night = |collections| {
        let world = world_of(collections);
        let store = ObjectStore::start();
        let night = || {
            let mut command = world.command("col backup --all -o s3://backups/b --verify");
            command.envs(store.environment());
            start(command).wait().succeeds();
            store.requests()
        };
        night();
        // A name that is taken costs one request more, whenever two nights share a second.
        let requests = night();
        let catalogue = std::fs::read(store.file("b/.backup_catalog.json")).unwrap();
        let catalogue: serde_json::Value = serde_json::from_slice(&catalogue).unwrap();
        assert_eq!(
            catalogue["archives"].as_array().unwrap().len(),
            2 * collections
        );
        requests
    };
    let one = second_night(1);
    let three = second_night(3);
    assert!(
        three.len() <= one.len() + 2 * 40,
        "{} {three:#?}",
        one.len()
    );
}

#[test]
#[ignore = "thorough"]
fn the_step_for_one_collection_reads_neither_the_catalogue_nor_the_drills_of_others() {
    let reads_with = |collections| {
        let world = world_of(collections);
        let store = ObjectStore::start();
        let reads = |words: &str, ending: &str| {
            let mut command = world.command(words);
            command.envs(store.environment());
            start(command).wait().succeeds();
            let requests = store.requests().into_iter();
            requests
                .filter(|(method, path)| *method == "GET" && path.ends_with(ending))
                .count()
        };
        [
            reads(
                "col backup --all -o s3://backups/b --differential",
                ".backup_catalog.json",
            ),
            reads(
                "backups drill --from s3://backups/b --same-cluster",
                ".drilled.json",
            ),
        ]
    };
    let [catalogues, drills] = reads_with(1);
    assert!(catalogues > 0 && drills > 0);
    assert_eq!(reads_with(3), [catalogues, 3 * drills]);
}

#[test]
#[ignore = "thorough"]
fn a_drill_of_restore_points_reads_the_runs_once_and_finds_a_renamed_holder() {
    let reads_with = |collections: usize| {
        let world = world_of(0);
        let store = ObjectStore::start();
        let run = |words: &str| {
            let mut command = world.command(words);
            command.envs(store.environment());
            (start(command).wait().succeeds(), store.requests())
        };
        let names = Vec::from_iter((0..collections).map(|it| format!("C{it}")));
        for name in &names {
            let mut definition = sample_definition(name);
            definition["multiTenancyConfig"] = json!({"enabled": true});
            world.store().create(&definition).unwrap();
            world.store().add_tenant(name, "a", Activity::Hot);
            world.store().add_tenant(name, "b", Activity::Hot);
            world.store().fill(name, 4, 2, 1);
        }
        run("col backup --all -o s3://backups/b");
        let mut keys = store.keys().into_iter();
        let part = keys.find(|it| it.starts_with("b/C0_full_")).unwrap();
        let holder = part.split('/').nth(1).unwrap();
        for name in &names {
            world.store().set_activity(name, "b", Activity::Cold);
        }
        run("col backup --all -o s3://backups/b --skip-inactive");
        std::fs::rename(store.file(&format!("b/{holder}")), store.file("b/old")).unwrap();
        let (ended, requests) = run("backups drill --from s3://backups/b --same-cluster --json");
        let drills = ended.json().into_iter().filter(|it| it["type"] == "drill");
        let objects = Vec::from_iter(drills.map(|it| it["objects"].clone()));
        assert_eq!(objects, vec![json!(4); collections], "{ended:#?}");
        let reads = requests.iter().filter(|(method, _)| *method == "GET");
        reads.filter(|(_, path)| path.contains("/.runs/")).count()
    };
    let reads = reads_with(2);
    assert!(reads > 0);
    assert_eq!(reads_with(3), reads);
}

#[test]
fn status_takes_one_request_to_the_server_for_each_collection() {
    let requests = |collections| {
        let world = world_of(collections);
        world.run("col backup --all --verify").succeeds();
        let before = world.sandbox.requests().len();
        world.run("status").succeeds();
        world.sandbox.requests().len() - before
    };
    assert_eq!(requests(3), requests(1) + 2);
}

#[test]
fn ls_counts_only_what_it_shows() {
    let world = world_of(4);
    assert!(world.run("col ls C2").succeeds().stdout.contains("C2"));
    assert_eq!(world.sandbox.count("POST", "/v1/graphql"), 1);
}

#[test]
fn a_collection_that_is_created_again_before_its_comparison_is_not_verified() {
    let world = world_of(1);
    let store = world.store().clone();
    // The last request of the backup itself.
    world.at_request(1, ("GET", "/v1/users/own-info"), move || {
        store.restore(&Store::new().snapshot());
        store.fill("C0", 5, 4, 1);
    });
    let ended = world
        .run("col backup C0 -o b --verify")
        .exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("was deleted and re-created"),
        "{ended:#?}"
    );
}
