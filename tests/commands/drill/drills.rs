//! What a drill restores, refuses and reports, and the mark that it leaves.

use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::{Exit, World};

use crate::drill::fixture::{assert_clean, back_up, library, lines, spare};

const CHECK: &str = "backups check --from out --max-drill-age 8d";

#[test]
#[ignore = "thorough"]
fn a_drill_passes_one_group_at_a_time_and_leaves_only_its_marks() {
    let source = library(12);
    source
        .run(CHECK)
        .exits(Exit::Difference)
        .assert_says("`Author` was never drilled");
    let (world, drill) = spare(&source);
    world.run(&format!("{drill} --dry-run")).succeeds();
    assert_eq!(world.writes(), [""; 0]);

    let words = format!("{drill} --min-recall 1 --metrics-file drill.prom --json");
    let found = lines(&world.run(&words).succeeds(), "drill");
    let found = found
        .iter()
        .map(|it| json!([it["collection"], it["objects"], it["recall"], it["result"]]));
    let passed = |name: &str, objects: u64| json!([name, objects, 1.0, "passed"]);
    assert_eq!(
        found.collect::<Vec<_>>(),
        [passed("Author", 12), passed("Book", 12), passed("Shop", 24)]
    );
    assert_clean(&world);
    let mut changes = world.writes();
    changes.retain(|it| it == "POST /v1/schema" || it.starts_with("DELETE /v1/schema"));
    let changes: Vec<&str> = changes.iter().map(|it| &it[..1]).collect();
    assert_eq!(changes.concat(), "PPDDPD");

    let listed = lines(&source.run("backups ls --from out --json"), "backup");
    assert!(listed.iter().all(|it| it["drill"]["result"] == "passed"));
    let table = source.run("backups ls --from out").succeeds().stdout;
    assert_eq!(table.matches("passed").count(), 3, "{table}");
    let checked = lines(
        &source.run(&format!("{CHECK} --json")).succeeds(),
        "freshness",
    );
    assert!(checked[0]["drill"]["restore_seconds"].as_f64().unwrap() > 0.0);
    let old = source.run("backups check --from out --max-drill-age 1ms");
    old.exits(Exit::Difference)
        .assert_says("has no drill from the last 1ms");

    // The numbers of the other collections outlive this run.
    world
        .run(&format!("{drill} Shop --metrics-file drill.prom"))
        .succeeds();
    let metrics = std::fs::read_to_string(world.at("drill.prom")).unwrap();
    for name in [
        "last_success_timestamp_seconds",
        "drill_restore_seconds",
        "drill_recall_ratio",
    ] {
        let series = format!("elysiactl_{name}{{file=\"drill\",kind=\"drill\",");
        assert_eq!(metrics.matches(&series).count(), 3, "{metrics}");
    }
    assert!(!metrics.contains("kind=\"restore\""), "{metrics}");
}

#[test]
#[ignore = "thorough"]
fn the_last_drill_counts_after_its_archive_is_pruned() {
    let source = World::with_objects(3);
    back_up(&source);
    let (world, drill) = spare(&source);
    world.run(&drill).succeeds();
    source
        .run("col backup Article -o out --verify --keep-last 1")
        .succeeds();
    assert_eq!(source.archives("out").len(), 1);
    source.run(CHECK).succeeds();
    world.run(&drill).succeeds();
    let mut marks = source.hidden("out");
    marks.retain(|name| name.ends_with(".drilled.json"));
    let archive = &source.archives("out")[0];
    assert_eq!(marks, [format!(".{archive}.drilled.json")]);
}

#[test]
#[ignore = "thorough"]
fn the_own_cluster_is_recognised_under_a_label_and_needs_the_flag() {
    let source = library(3);
    source
        .run("col backup --all --activate-tenants --cluster-label prod -o labelled")
        .succeeds();
    let writes = source.writes().len();
    for words in ["--from out Book", "--from labelled Book", "--from labelled"] {
        let refused = source
            .run(&format!("backups drill {words}"))
            .exits(Exit::Usage);
        refused.assert_says("--same-cluster");
    }
    assert_eq!(source.writes().len(), writes);
    let ended = source.run("backups drill --from out Book --same-cluster");
    ended.succeeds().assert_says("`Author` is drilled, too");
    assert_eq!(source.store().collections(), ["Author", "Book", "Shop"]);

    // A restored copy is another cluster.
    let (world, _) = spare(&source);
    let from = format!("--from {} Shop", source.at("labelled"));
    world
        .run(&format!("col restore --latest {from}"))
        .succeeds();
    world.run(&format!("backups drill {from}")).succeeds();
}

#[test]
fn scratch_collections_have_no_vectorizer_and_no_time_to_live() {
    let source = World::new(Settings {
        modules: vec!["text2vec-openai".to_owned()],
        ttl_schedule: true,
        ..Settings::default()
    });
    let mut definition = sample_definition("Article");
    definition["vectorizer"] = "text2vec-openai".into();
    definition["objectTtlConfig"] =
        json!({"enabled": true, "deleteOn": "_creationTimeUnix", "defaultTtl": 3600});
    let reply = support::post(source.sandbox.addr(), "/v1/schema", &definition.to_string());
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    source.store().fill("Article", 3, 4, 1);
    back_up(&source);
    // This server refuses both.
    let (world, drill) = spare(&source);
    let ended = world.run(&drill).succeeds();
    ended.assert_says("not proven");
    ended.assert_says("`text2vec-openai` (left out), the time to live");
}

#[test]
#[ignore = "thorough"]
fn a_reference_to_a_collection_without_an_archive_stops_only_its_group() {
    let source = library(3);
    source
        .run("col backup Book Shop --activate-tenants -o some")
        .succeeds();
    let (world, _) = spare(&source);
    let drill = format!("backups drill --from {}", source.at("some"));
    let ended = world.run(&drill).exits(Exit::Incompatible);
    ended.assert_says("`Author`, which has no usable archive");
    assert!(ended.stdout.contains("Shop"), "{ended:#?}");
    world.run(&format!("{drill} --skip-references")).succeeds();
    assert_clean(&world);
}

#[test]
#[ignore = "thorough"]
fn a_damaged_archive_fails_the_drill_and_the_check() {
    let source = World::with_objects(30);
    let archive = source.run("col backup Article -o out").succeeds().path();
    let archive = source.path().join(archive);
    let text = std::fs::read_to_string(&archive).unwrap();
    std::fs::write(&archive, text.replacen("\"views\":", "\"viewz\":", 1)).unwrap();
    let (world, drill) = spare(&source);
    world.run(&drill).exits(Exit::Difference);
    assert_clean(&world);
    let listed = lines(&source.run("backups ls --from out --json"), "backup");
    assert_eq!(listed[0]["drill"]["result"], "failed");
    back_up(&source);
    source
        .run(CHECK)
        .exits(Exit::Difference)
        .assert_says("has not passed its last drill");
    world.run(&drill).succeeds();
    source.run(CHECK).succeeds();
}

#[test]
fn a_server_that_changes_an_object_fails_the_drill() {
    let source = World::with_objects(5);
    back_up(&source);
    let (world, drill) = spare(&source);
    let store = world.store().clone();
    // The first count follows the last write.
    world.at_request(1, ("POST", "/v1/graphql"), move || {
        let name = &store.collections()[0];
        let id = elysiactl::sandbox::sample_id("Article", 1, 4);
        let mut object = (*store.object(name, "", id).unwrap()).clone();
        object.vector = Some([0.5; 4].into());
        store.put(name, "", id, Some(object));
    });
    let ended = world.run(&drill).exits(Exit::Difference);
    assert!(ended.stdout.contains("failed"), "{ended:#?}");
    assert_clean(&world);
}

#[test]
#[ignore = "thorough"]
fn the_time_includes_the_wait_for_the_vector_index() {
    let source = library(2);
    let (world, drill) = spare(&source);
    let shards = json!([{"name": "warm", "vectorQueueLength": 2}]);
    let indexing = Fault::Status {
        status: 200,
        retry_after: None,
        body: json!({"nodes": [{"name": "node1", "shards": shards}]}).to_string(),
    };
    let sandbox = &world.sandbox;
    let planned = world
        .run(&format!("{drill} Shop --dry-run --json"))
        .succeeds();
    let name = lines(&planned, "plan")[0]["scratch_collections"][0].clone();
    let path = format!("/v1/nodes/{}", name.as_str().unwrap());
    // The pauses between these questions add up to more than a second.
    let rule = Rule::new("GET", &path, When::Nth(1..=16), indexing);
    let rule = sandbox.faults().add(rule);
    let ended = world.run(&format!("{drill} Shop --json")).succeeds();
    assert_eq!(sandbox.faults().struck(rule), 16);
    let took = lines(&ended, "drill")[0]["restore_seconds"].as_f64();
    assert!(Duration::from_secs_f64(took.unwrap()) >= Duration::from_secs(1));
}

#[test]
fn a_mark_that_cannot_be_written_is_a_warning() {
    let source = World::with_objects(3);
    back_up(&source);
    let mark = format!("out/.{}.drilled.json/file", source.archives("out")[0]);
    std::fs::create_dir_all(source.at(&mark)).unwrap();
    let (world, drill) = spare(&source);
    world
        .run(&drill)
        .succeeds()
        .assert_says("the drill is not recorded");
}
