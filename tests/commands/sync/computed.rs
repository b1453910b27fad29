//! Vectors that the target computes: centroids arrive, and `--verify` tells them from real differences.

use std::time::Duration;

use elysiactl::sandbox::{Fault, Object, Rule, Settings, When, sample_id};
use serde_json::{Value, json};
use support::post;
use support::program::{Exit, Moment, World};
use support::sample;

const MOVE: &str = "col copy Bed Copy --block-writes --switch-alias Live --drain 1ms --verify";
const SYNC: &str = "col copy Bed Copy --sync --verify";
const PUT: (&str, &str) = ("PUT", "/v1/objects/Copy");

/// Two objects in `Bed`, each with the centroid of two objects in `Plant`.
fn garden() -> World {
    let world = World::new(Settings {
        modules: vec!["ref2vec-centroid".to_owned()],
        ..Settings::default()
    });
    world.store().fill("Plant", 4, 4, 1);
    let definition = json!({
        "class": "Bed", "vectorizer": "ref2vec-centroid",
        "moduleConfig": {"ref2vec-centroid": {"referenceProperties": ["plants"]}},
        "properties": [{"name": "plants", "dataType": ["Plant"]}],
    });
    create(&world, "/v1/schema", &definition);
    (0..2).for_each(|at| add_bed(&world, at));
    world.store().add_alias("Live", "Bed");
    world
}

fn create(world: &World, path: &str, body: &Value) {
    let reply = post(world.sandbox.addr(), path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

fn add_bed(world: &World, at: usize) {
    let beacon = |at| format!("weaviate://localhost/Plant/{}", sample_id("Plant", 1, at));
    let plants = [at, at + 1].map(|at| json!({"beacon": beacon(at)}));
    let id = sample_id("Bed", 1, at).to_string();
    create(
        world,
        "/v1/objects",
        &json!({"class": "Bed", "id": id, "properties": {"plants": plants}}),
    );
    world.store().advance_clock(Duration::from_mins(2));
}

/// Gives the first bed another vector than its references would.
fn set_vector(world: &World, vector: Option<[f32; 4]>) {
    let id = sample_id("Bed", 1, 0);
    let mut bed = Object::clone(&world.store().object("Bed", "", id).unwrap());
    bed.vector = vector.map(Into::into);
    world.store().put("Bed", "", id, Some(bed));
}

fn restore(world: &World) -> String {
    let archive = world.run("col backup Bed -o out").succeeds().path();
    format!("col restore {} --name Copy --resume", archive.display())
}

#[track_caller]
fn assert_copied(world: &World) {
    let copied = world.store().dump("Copy");
    assert!(copied.iter().all(|it| it.vector.len() == 4), "{copied:?}");
    assert_eq!(copied, world.store().dump("Bed"));
    assert_eq!(world.store().unfindable("Copy"), []);
}

#[test]
#[ignore = "thorough"]
fn centroids_are_copied_and_indexed_after_a_lost_reply() {
    for words in ["col copy Bed Copy", MOVE, SYNC] {
        let world = garden();
        world
            .sandbox
            .faults()
            .add(Rule::new(PUT.0, PUT.1, When::Nth(1..=1), Fault::ResetAfter));
        world.run(words).succeeds();
        assert_copied(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn centroids_are_restored_after_two_kills() {
    for second in sample::one_in(2, 1..=4) {
        let world = garden();
        let words = restore(&world);
        for number in [1, second] {
            assert_eq!(
                world.run_killed(&words, number, PUT, Moment::After).code,
                None
            );
        }
        world.run(&words).succeeds();
        assert_copied(&world);
    }
}

#[test]
fn a_merge_that_keeps_existing_objects_copies_centroids() {
    let world = garden();
    world.run("col copy Bed Copy").succeeds();
    add_bed(&world, 2);
    world
        .run("col copy Bed Copy --merge --force --on-conflict skip")
        .succeeds();
    assert_copied(&world);
}

#[test]
#[ignore = "thorough"]
fn a_sync_that_is_killed_around_a_centroid_continues() {
    for moment in [Moment::Before, Moment::After] {
        let world = garden();
        world.run(SYNC).succeeds();
        add_bed(&world, 2);
        assert_eq!(world.run_killed(SYNC, 2, PUT, moment).code, None);
        world.run(SYNC).succeeds();
        assert_copied(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn verify_fails_if_the_target_stores_something_else() {
    for words in [MOVE, SYNC] {
        let world = garden();
        set_vector(&world, Some([9.0; 4]));
        let ended = world.run(words).exits(Exit::Difference);
        ended.assert_has("other contents than were written");
        assert!(!ended.stderr.contains("since the cut-over"), "{ended:#?}");
        assert_eq!(world.store().aliases()["Live"], "Bed");
    }
}

#[test]
#[ignore = "thorough"]
fn verify_accepts_a_computed_vector_only_where_the_original_has_none() {
    let commands = [
        None,
        Some("col copy Bed Copy --verify"),
        Some(MOVE),
        Some(SYNC),
    ];
    for ((vector, code), commands) in sample::table(2, [(None, 0), (Some([9.0; 4]), 13)], commands)
    {
        for words in commands {
            let world = garden();
            set_vector(&world, vector);
            let words = words.map_or_else(|| restore(&world) + " --verify", str::to_owned);
            world
                .run(&format!("{words} --revectorize"))
                .exits_with_code(code);
        }
    }
}
