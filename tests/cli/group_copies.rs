//! `col copy --to`: collections that refer to each other are copied and moved by one job.

use elysiactl::sandbox::{Activity, Fault, Rule, When, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use crate::copies::{empty, request};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const APPEND: (&str, &str) = ("POST", "/v1/batch/references");
const COPY: &str = "col copy Book Author --to : --name-suffix 2 --batch-size 10 --workers 1";
const MOVE: &str = "--block-writes --switch-alias Books=Book --switch-alias Authors=Author";

/// Writes object number `at` of a collection, with a reference to the same number of another one.
fn write(world: &World, name: &str, at: usize, mut properties: Value, to: Option<&str>) {
    if let Some(to) = to {
        let beacon = format!("weaviate://localhost/{to}/{}", sample_id(to, 1, at));
        properties["to"] = json!([{"beacon": beacon}]);
    }
    let object = json!({"class": name, "tenant": "amber", "id": sample_id(name, 1, at), "properties": properties});
    request(
        world,
        BATCH.0,
        BATCH.1,
        &json!({"objects": [object]}).to_string(),
    );
}

/// Adds a book and an author that refer to each other.
fn add_pair(world: &World, at: usize) {
    for (name, to) in [
        ("Book", None),
        ("Author", Some("Book")),
        ("Book", Some("Author")),
    ] {
        write(
            world,
            name,
            at,
            json!({"title": format!("{name} {at}")}),
            to,
        );
    }
}

fn add_property(world: &World, collection: &str, name: &str, kind: &str) {
    let property = json!({"name": name, "dataType": [kind]}).to_string();
    request(
        world,
        "POST",
        &format!("/v1/schema/{collection}/properties"),
        &property,
    );
}

/// Books and authors in a tenant, where the server refuses a reference to a missing object.
fn library() -> World {
    let world = empty();
    for name in ["Book", "Author"] {
        let definition = json!({"class": name, "multiTenancyConfig": {"enabled": true}});
        world.store().create(&definition).unwrap();
        world.store().add_tenant(name, "amber", Activity::Hot);
    }
    for (name, to) in [("Book", "Author"), ("Author", "Book")] {
        add_property(&world, name, "to", to);
        add_property(&world, name, "title", "text");
    }
    (0..25).for_each(|at| add_pair(&world, at));
    world
}

/// Requires equal objects and properties, with references that lead to the new names.
#[track_caller]
fn assert_copied(world: &World, name: &str, to: &str) {
    let text = |name: &str| {
        let objects = world.store().dump(name).into_iter();
        let objects: Vec<_> = objects.map(|it| (it.id, it.properties)).collect();
        format!(
            "{} {objects:?}",
            world.store().definition(name).unwrap()["properties"]
        )
    };
    assert_eq!(
        text(&format!("{name}2")),
        text(name).replace(to, &format!("{to}2"))
    );
}

#[track_caller]
fn assert_all_copied(world: &World) {
    assert_copied(world, "Book", "Author");
    assert_copied(world, "Author", "Book");
}

fn report(world: &World) -> Value {
    let job = world.jobs()[0].job.to_string();
    let path = world.state_dir().join("jobs").join(job).join("report.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

#[test]
#[ignore = "thorough"]
fn a_cycle_is_copied_to_another_server() {
    let world = library();
    let other = empty();
    let words = format!("col copy Book --to {} --resume", other.sandbox.url());
    world.run(&words).exits(Exit::Incompatible);
    let words = format!("{words} --with-references --verify");
    world.run(&format!("{words} --dry-run")).succeeds();
    assert_eq!(other.writes().len(), 0);
    world.run(&words).succeeds();
    for name in ["Book", "Author"] {
        assert!(world.store().dump(name) == other.store().dump(name));
        assert_eq!(
            world.store().definition(name),
            other.store().definition(name)
        );
    }
    let book = &report(&world)["collections"][1];
    assert_eq!(
        book["source_digest"].as_str().unwrap(),
        book["target_digest"]
    );
    assert!(
        world
            .run(&words)
            .succeeds()
            .stderr
            .contains("nothing to do")
    );
    write(&world, "Book", 99, json!({}), None);
    world.run(&words).exits(Exit::Mismatch);
}

#[test]
#[ignore = "thorough"]
fn a_killed_group_continues_by_its_id() {
    let create = ("POST", "/v1/schema");
    for (number, kind) in [
        (1, create),
        (3, create),
        (2, BATCH),
        (6, BATCH),
        (1, APPEND),
        (4, APPEND),
    ] {
        let world = library();
        let killed = world.run_killed(COPY, number, kind, Moment::After);
        assert_eq!(killed.signal, Some(9), "{kind:?}");
        let job = world.unfinished().unwrap();
        world.run(&format!("jobs resume {job}")).succeeds();
        assert_all_copied(&world);
    }
}

#[test]
fn a_refused_collection_stops_only_those_that_refer_to_it() {
    let world = library();
    world.store().fill("Draft", 5, 4, 1);
    let refusal = Rule::new(
        "POST",
        "/v1/schema/Book2/tenants",
        When::Always,
        Fault::Status {
            status: 422,
            retry_after: None,
            body: r#"{"error":[{"message":"no"}]}"#.to_owned(),
        },
    );
    world.sandbox.faults().add(refusal);
    let ended = world
        .run("col copy * --to : --name-suffix 2")
        .exits(Exit::TargetRefused);
    assert!(
        ended
            .stderr
            .contains("1 of 3 collections are complete: Draft2"),
        "{ended:#?}"
    );
    world.assert_equal("Draft", "Draft2");
    assert_eq!(world.store().count("Author2"), 0);
}

#[test]
#[ignore = "thorough"]
fn new_objects_that_refer_to_each_other_are_followed() {
    // Before the references are written, and right before writes are blocked.
    for (number, kind) in [(6, BATCH), (1, ("PUT", "/v1/schema/Author/shards/"))] {
        let world = library();
        let running = world.start_held(&format!("{COPY} {MOVE}"), number, kind);
        (25..40).for_each(|at| add_pair(&world, at));
        world.sandbox.faults().clear();
        running.wait().succeeds();
        assert_eq!(world.store().count("Book2"), 40);
        assert_all_copied(&world);
        assert_eq!(world.store().aliases()["Books"], "Book2");
        let report = report(&world);
        let passes = report["collections"][0]["passes"].as_array().unwrap();
        assert_eq!(passes.last().unwrap()["writes_blocked"], true);
        assert_eq!(report["rejects"]["by_reason"], json!([]));
    }
}

#[test]
#[ignore = "thorough"]
fn a_new_property_is_followed_or_reported() {
    for (flags, used, code) in [
        ("--catch-up", 8, Exit::Done),
        (MOVE, 8, Exit::Done),
        ("", 0, Exit::Done),
        ("", 8, Exit::Incomplete),
    ] {
        let world = library();
        let running = world.start_held(&format!("{COPY} {flags} --verify"), 1, BATCH);
        add_property(&world, "Book", "pages", "int");
        (0..used).for_each(|at| write(&world, "Book", at, json!({"pages": at}), Some("Author")));
        world.sandbox.faults().clear();
        let ended = running.wait().exits(code);
        if flags.is_empty() {
            let words = "missing in the target: 1 property definition";
            assert!(ended.stderr.contains(words), "{ended:#?}");
        } else {
            assert_all_copied(&world);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_crash_between_two_aliases_loses_no_write_to_either_end() {
    let world = library();
    world.store().add_alias("Authors", "Author");
    world.store().add_alias("Books", "Book");
    let words = format!("{COPY} {MOVE} --resume");
    world.run_killed(&words, 2, ("PUT", "/v1/aliases/"), Moment::Before);
    assert_eq!(world.store().aliases()["Authors"], "Author2");
    write(&world, "Author2", 70, json!({}), None);
    world.store().set_read_only("Book", false);
    write(&world, "Book", 71, json!({}), None);
    world.run(&words).succeeds();
    assert_eq!(
        (world.store().count("Author2"), world.store().count("Book2")),
        (26, 26)
    );
    assert_eq!(world.store().aliases()["Books"], "Book2");
    assert!(world.store().read_only_shards("Author").is_empty());
}

#[test]
fn unclear_names_are_refused_before_anything_is_written() {
    let world = library();
    let before = world.writes().len();
    for words in [
        "Book",
        "Book Author Third",
        "Book Author --to :",
        "Book Author --to new",
        "Book old:Author --to :",
        "Book Author --to : --name Book=Author --name Author=Book --merge --force",
        "Book Author --to : --name Book=Same --name Author=Same",
        "Book Author --to : --name Boook=Novel",
        "Book Author --to : --name-suffix 2 --switch-alias Current",
        "Book Author --to : --name-suffix 2 --switch-alias A=Book --switch-alias A=Author",
    ] {
        world.run(&format!("col copy {words}")).exits(Exit::Usage);
    }
    assert_eq!(world.writes().len(), before);
}

#[test]
#[ignore = "thorough"]
fn a_pattern_does_not_match_the_targets_of_its_first_run() {
    let world = library();
    let words = COPY.replace("Book Author", "* --resume");
    world.run_killed(&words, 2, BATCH, Moment::After);
    world.run(&words).succeeds();
    assert_eq!(world.store().collections().len(), 4);
}

#[test]
fn references_into_a_skipped_tenant_are_refused_before_anything_is_written() {
    let world = library();
    world.store().add_tenant("Book", "blue", Activity::Hot);
    world.store().add_tenant("Author", "blue", Activity::Cold);
    world
        .run(&format!("{COPY} --skip-inactive"))
        .exits(Exit::Incompatible);
    assert_eq!(world.store().collections().len(), 2);
}
