//! The work of a job grows with the size of its file, even if the ids are in random order.
//!
//! Work is the number of the program's read calls, which Linux adds to those of the shell that has waited for it.

#![cfg(target_os = "linux")]

use elysiactl::sandbox::Settings;
use serde_json::json;
use support::program::{World, start};
use uuid::Uuid;

const BATCH: usize = 3;

/// A server with the empty collection `Doc`, and the ids of a job in random order.
struct Scene {
    world: World,
    ids: Vec<Uuid>,
    has_references: bool,
}

impl Scene {
    fn new(batches: usize, has_references: bool) -> Self {
        let world = World::new(Settings::default());
        let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
        properties.extend(has_references.then(|| json!({"name": "same", "dataType": ["Doc"]})));
        let schema = json!({"class": "Doc", "vectorizer": "none", "properties": properties});
        std::fs::write(world.at("schema.json"), schema.to_string()).unwrap();
        world.store().create(&schema).unwrap();
        let mut random = fastrand::Rng::with_seed(3);
        let ids = (0..batches * BATCH)
            .map(|_| Uuid::from_u128(random.u128(..)))
            .collect();
        Scene {
            world,
            ids,
            has_references,
        }
    }

    /// Restores a file with these `ids`, and returns the number of read calls.
    fn restore(&self, ids: &[Uuid], flags: &str) -> u64 {
        let line = |id: &Uuid| {
            let mut properties = json!({"title": "text"});
            if self.has_references {
                properties["same"] = json!([{"beacon": format!("weaviate://localhost/Doc/{id}")}]);
            }
            let object = json!({"id": id, "properties": properties, "vector": id.as_bytes()[..4], "lastUpdateTimeUnix": 1_700_000_000_000_i64});
            format!("{object}\n")
        };
        std::fs::write(
            self.world.at("feed.jsonl"),
            String::from_iter(ids.iter().map(line)),
        )
        .unwrap();
        let program = self.world.command(&format!(
            "col restore feed.jsonl --workers 1 --force {flags}"
        ));
        let mut shell = self.world.command_of("/bin/sh");
        shell.args(["-c", r#""$0" "$@" && grep syscr /proc/$$/io && true"#]);
        shell.arg(program.get_program()).args(program.get_args());
        let ended = start(shell).wait().succeeds();
        ended
            .stdout
            .trim_start_matches("syscr:")
            .trim()
            .parse()
            .unwrap()
    }

    fn merge(&self, ids: &[Uuid], policy: &str) -> u64 {
        self.restore(
            ids,
            &format!("--name Doc --merge --on-conflict {policy} --batch-size {BATCH}"),
        )
    }

    /// Writes one in `step` of the objects.
    fn fill(&self, step: usize) {
        self.restore(
            &Vec::from_iter(self.ids.iter().copied().step_by(step)),
            "--name Doc --merge",
        );
    }
}

#[track_caller]
fn assert_linear(has_references: bool, job: impl Fn(&Scene) -> u64) {
    assert_linear_from(30, has_references, job);
}

/// Compares this number of `batches` with ten times as many.
#[track_caller]
fn assert_linear_from(batches: usize, has_references: bool, job: impl Fn(&Scene) -> u64) {
    let [small, large] = [batches, 10 * batches].map(|batches| {
        let scene = Scene::new(batches, has_references);
        let reads = job(&scene);
        assert_eq!(scene.world.store().count("Doc"), batches * BATCH);
        reads
    });
    assert!(
        small < large && large <= 15 * small,
        "{small} and {large} reads"
    );
}

#[test]
#[ignore = "thorough"]
fn a_merge_of_objects_that_are_all_new_or_all_exist() {
    for policy in ["skip", "newer"] {
        assert_linear(false, |it| it.merge(&it.ids, policy));
        assert_linear(false, |scene| {
            scene.fill(1);
            scene.merge(&scene.ids, policy)
        });
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_of_objects_of_which_half_exist() {
    // The first dozens of batches have hardly any records to look up, so they are no measure for later ones.
    for (policy, batches) in [("skip", 60), ("fail", 100)] {
        assert_linear_from(batches, false, |scene| {
            scene.fill(2);
            scene.merge(&scene.ids, policy)
        });
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_with_references() {
    assert_linear(true, |scene| {
        scene.fill(2);
        scene.merge(&scene.ids, "overwrite")
    });
}

#[test]
#[ignore = "thorough"]
fn a_sorted_merge_after_an_unsorted_one() {
    assert_linear(false, |scene| {
        scene.restore(
            &scene.ids,
            "--name Doc --merge --on-conflict newer --batch-size 30",
        );
        let mut sorted = scene.ids.clone();
        sorted.sort();
        scene.merge(&sorted, "newer")
    });
}

/// The tests of `listing::versions` count the steps of this job's walk over its keys.
#[test]
#[ignore = "thorough"]
fn a_verified_import() {
    assert_linear(false, |scene| {
        scene.world.run("col rm Doc --force").succeeds();
        scene.restore(
            &scene.ids,
            &format!("--schema schema.json --verify --batch-size {BATCH}"),
        )
    });
}

#[test]
#[ignore = "thorough"]
fn a_merge_reads_the_times_of_its_scattered_writes_together() {
    let scene = Scene::new(1_000, false);
    let (new, old) = scene.ids.split_at(100);
    scene.restore(old, "--name Doc --merge");
    scene.restore(
        new,
        "--name Doc --merge --on-conflict skip --batch-size 100",
    );
    let requests = scene.world.sandbox.requests();
    let is_found_alone = |id: &&Uuid| {
        let path = format!("/v1/objects/Doc/{id}");
        requests
            .iter()
            .any(|it| it.path.starts_with(&path) && it.status == Some(200))
    };
    // A few objects are read to identify the collection.
    assert!(new.iter().filter(is_found_alone).count() < 20);
    assert_eq!(scene.world.store().count("Doc"), scene.ids.len());
}
