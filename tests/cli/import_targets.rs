//! Which collection gets the objects of another program's file, if the file and `--schema` have different names for it.

use elysiactl::sandbox::{Settings, Store};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

const RESTORE: &str = "col restore herbs.json --schema herb.json --properties-from payload";
const COUNT: usize = 12;

fn points() -> Vec<Value> {
    let point = |number| {
        let id = format!("00000000-0000-4000-8000-{number:012}");
        json!({"id": id, "payload": {"shelf": number}, "vector": [1, number]})
    };
    (0..COUNT).map(point).collect()
}

/// A saved reply of Qdrant.
fn scroll() -> Value {
    json!({"result": {"points": points(), "next_page_offset": null}, "status": "ok"})
}

/// An empty server, with the schema of `Herb` and this file beside it.
fn world(file: &Value) -> World {
    let world = World::over(Settings::default(), Store::new());
    let schema = json!({"class": "Herb", "properties": [{"name": "shelf", "dataType": ["int"]}]});
    std::fs::write(world.at("herb.json"), schema.to_string()).unwrap();
    std::fs::write(world.at("herbs.json"), file.to_string()).unwrap();
    world
}

#[track_caller]
fn assert_only_collection(world: &World, name: &str) {
    assert_eq!(world.store().dump(name).len(), COUNT);
    let listed = world.run("col ls").succeeds().stdout;
    assert_eq!(listed.lines().count(), 2, "{listed}");
}

#[test]
fn the_schema_names_the_collection_of_a_list_in_lower_case() {
    for (flags, name) in [("", "Herb"), ("--name-suffix Old", "HerbOld")] {
        let world = world(&scroll());
        let ended = world.run(&format!("{RESTORE} --verify {flags}")).succeeds();
        assert!(!ended.has("Points"), "{ended:#?}");
        assert_only_collection(&world, name);
    }
}

#[test]
fn a_list_in_lower_case_is_merged_into_the_collection_of_the_schema() {
    let world = world(&scroll());
    world.run("col create herb.json").succeeds();
    world.run(&format!("{RESTORE} --merge --force")).succeeds();
    assert_only_collection(&world, "Herb");
}

#[test]
fn a_list_in_lower_case_that_gives_no_name_goes_to_the_schema_too() {
    let hyphenated = world(&json!({"saved-points": points()}));
    hyphenated.run(RESTORE).succeeds();
    assert_only_collection(&hyphenated, "Herb");
}

#[test]
fn a_list_without_ids_under_a_name_of_its_own_is_not_taken_for_the_objects() {
    let restore = "col restore herbs.json --schema herb.json --flat --derive-ids";
    let others = json!([{"shelf": 1}]);
    for file in [
        json!({"error": others}),
        json!({"points": [], "warnings": others}),
    ] {
        world(&file).run(restore).exits(Exit::Incompatible);
    }
}

#[test]
fn a_list_of_cells_with_nan_is_refused_as_incompatible_and_not_as_damaged() {
    let world = world(&json!({}));
    let columns = r#"{"id":["00000000-0000-4000-8000-000000000001"],"shelf":[NaN]}"#;
    std::fs::write(world.at("herbs.json"), columns).unwrap();
    let ended = world.run("col restore herbs.json --schema herb.json");
    ended.exits(Exit::Incompatible);
}

#[test]
fn the_aliases_of_a_list_that_takes_the_name_of_the_schema_are_not_dropped_silently() {
    let world = world(&json!({"points": points(), "aliases": ["Live"]}));
    let ended = world.run(RESTORE).succeeds();
    ended.assert_says("its aliases are not created: `Live`");
}

#[test]
fn a_name_in_the_file_that_wins_over_the_schema_gets_a_warning() {
    let mut classed = points();
    for point in &mut classed {
        point["class"] = json!("Spice");
    }
    for file in [
        json!({"Spice": points()}),
        json!({"points": classed}),
        json!({"class": "Spice", "objects": points()}),
    ] {
        let world = world(&file);
        let named = world.run(&format!("{RESTORE} --name Spice --dry-run"));
        assert!(!named.succeeds().has("--name Herb"), "{file}");
        world
            .run(RESTORE)
            .succeeds()
            .assert_says("warning: the objects go into `Spice`")
            .assert_says("--name Herb");
        assert_only_collection(&world, "Spice");
    }
}

/// Kills the restore among its objects, and returns the id of its job.
fn kill(world: &World, flags: &str) -> String {
    let words = format!("{RESTORE} {flags} --batch-size 2 --workers 1");
    world.run_killed(&words, 3, ("POST", "/v1/batch/objects"), Moment::Before);
    world.unfinished().unwrap()
}

/// Leaves the unfinished job that 0.1.11 has for [`RESTORE`]: it fills `Points`, and its request has no name.
fn kill_as_earlier_release(world: &World) -> String {
    let job = kill(world, "--name Points");
    let path = world
        .state_dir()
        .join("jobs")
        .join(&job)
        .join("request.json");
    let text = std::fs::read_to_string(&path).unwrap();
    let text = text.replace(r#""name": "Points""#, r#""name": null"#);
    assert_eq!(text.matches(r#""Points""#).count(), 1, "{text}");
    std::fs::write(path, text.replace(r#""Points""#, "")).unwrap();
    job
}

#[test]
fn the_same_command_continues_the_job_of_an_earlier_release_in_its_collection() {
    let world = world(&scroll());
    let job = kill_as_earlier_release(&world);
    world.run(RESTORE).exits(Exit::Mismatch);
    world
        .run(&format!("{RESTORE} --resume --verify"))
        .succeeds()
        .assert_says(&format!("job {job} restores this file into `Points`"));
    assert_only_collection(&world, "Points");
    assert_eq!(world.unfinished(), None);

    world.run(&format!("{RESTORE} --resume")).succeeds();
    assert_eq!(world.store().dump("Herb").len(), COUNT);
}

#[test]
fn a_job_that_is_resumed_by_its_id_keeps_its_collection() {
    let earlier = world(&scroll());
    let job = kill_as_earlier_release(&earlier);
    earlier.run(&format!("jobs resume {job}")).succeeds();
    assert_only_collection(&earlier, "Points");

    let world = world(&scroll());
    let job = kill(&world, "");
    world.run(&format!("jobs resume {job}")).succeeds();
    assert_only_collection(&world, "Herb");
}
