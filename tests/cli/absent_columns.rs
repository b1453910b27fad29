//! A merge from another program's file erases nothing for which the file has no column, unless the user consents.

use std::fs::{self, File};
use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, StringArray};
use elysiactl::sandbox::{Activity, Settings, Store};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World, start};

const POPPY: &str = "00000000-0000-4000-8000-000000000001";
const FLAX: &str = "00000000-0000-4000-8000-000000000002";
const MERGE: &str = "--name Seed --merge --force --verify";
/// An update time in the year 2100, which makes a row newer than its object.
const LATER: &str = "4102444800000";

fn schema(properties: &[&str]) -> Value {
    let declare = |name| json!({"name": name, "dataType": ["text"]});
    let properties = Vec::from_iter(properties.iter().map(declare));
    json!({"class": "Seed", "vectorizer": "none", "properties": properties})
}

/// A server whose collection `Seed` has this schema and this object.
fn world_with(schema: &Value, object: &Value) -> World {
    let world = World::over(Settings::default(), Store::new());
    let document = json!({"schema": schema, "objects": [object]});
    fs::write(world.at("seeds.json"), document.to_string()).unwrap();
    world.run("col restore seeds.json").succeeds();
    world
}

fn poppy() -> Value {
    json!({"id": POPPY, "properties": {"name": "poppy", "shelf": "top"}, "vector": [1, 2]})
}

/// A server with the poppy, which has no `note`.
fn seeds() -> World {
    world_with(&schema(&["name", "shelf", "note"]), &poppy())
}

/// A server with the poppy in the tenant `north`.
fn seeds_in_tenant(activity: Activity) -> World {
    let mut schema = schema(&["name", "shelf"]);
    schema["multiTenancyConfig"] = json!({"enabled": true});
    let mut object = poppy();
    object["tenant"] = json!("north");
    let world = world_with(&schema, &object);
    world.store().set_activity("Seed", "north", activity);
    world
}

/// Merges a file with this text, in which `@` is the id of the poppy and `#` a new id.
fn merge(world: &World, file: &str, text: &str, flags: &str) -> Ended {
    fs::write(world.at(file), text.replace('@', POPPY).replace('#', FLAX)).unwrap();
    world.run(format!("col restore {file} {MERGE} {flags}").trim())
}

/// The properties of the poppy on the server, and whether it has its unnamed vector.
fn stored(world: &World) -> (Value, bool) {
    let object = world.store().dump("Seed").remove(0);
    (
        serde_json::from_str(&object.properties).unwrap(),
        !object.vector.is_empty(),
    )
}

fn write_parquet(world: &World, batch: &RecordBatch) {
    let file = File::create(world.at("a.parquet")).unwrap();
    let mut writer = ArrowWriter::try_new(file, batch.schema(), None).unwrap();
    writer.write(batch).unwrap();
    writer.close().unwrap();
}

/// Merges one row from `a.csv`, `a.parquet`, `a.jsonl` or `-`.
fn merge_row(world: &World, file: &str, row: &[(&str, &str)], flags: &str) -> Ended {
    let (names, cells): (Vec<_>, Vec<_>) = row.iter().copied().unzip();
    let table = format!("{}\n\"{}\"\n", names.join(","), cells.join("\",\""));
    fs::write(world.at("a.csv"), table).unwrap();
    let column = |cell: &&str| Arc::new(StringArray::from(vec![*cell])) as ArrayRef;
    let columns = names.iter().zip(cells.iter().map(column));
    write_parquet(world, &RecordBatch::try_from_iter(columns).unwrap());
    let mut line = json!({});
    for (name, cell) in row {
        line[*name] = serde_json::from_str(cell).unwrap_or_else(|_| json!(cell));
    }
    fs::write(world.at("a.jsonl"), line.to_string()).unwrap();
    let mut command = world.command(&format!("col restore {file} --flat {MERGE} {flags}"));
    command.stdin(File::open(world.at("a.jsonl")).unwrap());
    start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn no_merge_erases_an_absent_column_without_consent() {
    for (activity, code_of_overwrite) in [
        (Activity::Hot, Exit::Incompatible),
        (Activity::Cold, Exit::Incomplete),
    ] {
        for file in ["a.csv", "a.jsonl", "a.parquet", "-"] {
            for absent in ["name", "vector"] {
                let world = seeds_in_tenant(activity);
                let before = world.store().dump("Seed");
                let mut row = vec![
                    ("id", POPPY),
                    ("tenant", "north"),
                    ("name", "poppy"),
                    ("shelf", "cellar"),
                    ("vector", "[1,2]"),
                    ("lastUpdateTimeUnix", LATER),
                ];
                row.retain(|(name, _)| *name != absent);
                for (policy, code) in [
                    ("overwrite", code_of_overwrite),
                    ("newer", Exit::Incomplete),
                    ("skip", Exit::Done),
                    ("fail", Exit::TargetRefused),
                ] {
                    let case = format!("{activity:?}, {file} without {absent}, {policy}");
                    let ended = merge_row(&world, file, &row, &format!("--on-conflict {policy}"));
                    assert_eq!(world.store().dump("Seed"), before, "{case}");
                    assert_eq!(world.store().tenants("Seed")["north"], activity, "{case}");
                    assert_eq!(world.unfinished(), None, "{case}");
                    ended.exits(code);
                }
                merge_row(&world, file, &row, "--force-schema").succeeds();
                let (properties, has_vector) = stored(&world);
                assert_eq!(properties["shelf"], "cellar");
                assert_eq!(properties["name"].is_null(), absent == "name");
                assert_eq!(has_vector, absent != "vector");
            }
        }
    }
}

#[track_caller]
fn assert_offers_parquet_before_loss(ended: &Ended, lost: &str) {
    let (_, hint) = ended.stderr.split_once("hint: ").unwrap();
    let (before, after) = hint.split_once("--force-schema").unwrap();
    assert!(before.contains("--format parquet"), "{hint}");
    assert!(after.contains(&format!("lose their {lost}")), "{hint}");
}

#[test]
fn a_table_with_fewer_columns_is_refused_before_any_write() {
    let world = seeds();
    let before = world.store().dump("Seed");
    for flags in ["--dry-run", "-q"] {
        let ended =
            merge(&world, "a.csv", "id,shelf\n#,top\n@,cellar", flags).exits(Exit::Incompatible);
        ended.assert_says("would lose their vectors and values of `name`, for which");
        ended.assert_says("--on-conflict skip");
        assert_offers_parquet_before_loss(&ended, "vectors and values of `name`");
    }
    assert_eq!(world.store().dump("Seed"), before);
}

#[test]
#[ignore = "thorough"]
fn other_faults_come_first_and_their_hints_name_what_force_erases() {
    let world = seeds();
    let before = world.store().dump("Seed");
    for (file, properties) in [
        ("price.json", &["price"][..]),
        ("shelf.json", &["shelf"]),
        ("all.json", &["name", "shelf", "note"]),
    ] {
        fs::write(world.at(file), schema(properties).to_string()).unwrap();
    }
    let both = "vectors and values of `name`";

    for (text, flags, says, lost) in [
        ("id,price\n@,3", "", "--force-schema to add them", both),
        ("id,price\n@,3", "--on-conflict newer", "`price`", both),
        (
            "id,price\n@,3",
            "--schema price.json",
            "lacks properties",
            both,
        ),
        ("id,shelf\n@,a", "--schema shelf.json", "differs from", both),
        ("id,shelf\n@,a", "--schema all.json", "such as", both),
        ("id,name,shelf\n@,a,b", "--column name=", "such as", both),
        (
            "id,nmae,shelf,vector\n@,a,b,[1 2]",
            "",
            "hint: --column nmae=PROPERTY",
            "values of `name`",
        ),
        (
            "id,name,shelf,emb\n@,a,b,[0.5 2]",
            "",
            "hint: pass --vector-column emb",
            "vectors",
        ),
    ] {
        let ended = merge(&world, "a.csv", text, flags).exits(Exit::Incompatible);
        assert_offers_parquet_before_loss(ended.assert_says(says), lost);
    }

    let ended =
        merge(&world, "a.csv", "id,price\n@,3", "--on-conflict skip").exits(Exit::Incompatible);
    assert!(!ended.has("lose"), "{ended:#?}");
    assert_eq!(world.store().dump("Seed"), before);
}

#[test]
#[ignore = "thorough"]
fn a_file_erases_only_what_it_names_or_the_user_allows() {
    let unchanged = json!({"name": "poppy", "shelf": "top"});
    let moved = json!({"name": "poppy", "shelf": "low"});
    let nameless = json!({"shelf": "low"});
    let nulls = r#"{"id":"@","properties":{"name":null,"shelf":"low"},"vector":[1,2]}"#;
    let only_new = format!("--ids {FLAX}");

    for (file, text, flags, properties, has_vector) in [
        ("a.csv", "id,shelf\n#,low", "", &unchanged, true),
        ("a.csv", "id,shelf\n#,low\n@,top", "", &unchanged, true),
        (
            "a.csv",
            "id,shelf\n#,low\n@,low",
            only_new.as_str(),
            &unchanged,
            true,
        ),
        (
            "a.csv",
            "id,NAME,shelf,vector\n@,poppy,low,[1 2]",
            "",
            &moved,
            true,
        ),
        (
            "a.csv",
            "id,name,shelf\n@,poppy,low",
            "--skip-vectors",
            &moved,
            false,
        ),
        (
            "a.csv",
            "id,name,shelf,vector\n@,,low,[1 2]",
            "",
            &nameless,
            true,
        ),
        ("a.jsonl", nulls, "", &nameless, true),
    ] {
        let world = seeds();
        merge(&world, file, text, flags).succeeds();
        assert_eq!(stored(&world), (properties.clone(), has_vector), "{text}");
    }
}

#[test]
fn an_empty_cell_erases_no_vector() {
    let world = seeds();
    let null = r#"{"id":"@","properties":{"name":"poppy","shelf":"low"},"vector":null}"#;
    let table = "id,name,shelf,vector\n#,flax,low,[3 4]\n@,poppy,low,";
    for (file, text) in [("a.csv", table), ("a.jsonl", null)] {
        merge(&world, file, text, "")
            .exits(Exit::Incompatible)
            .assert_says("would lose their vectors,");
    }
    assert_eq!(stored(&world), (poppy()["properties"].clone(), true));
}

#[test]
#[ignore = "thorough"]
fn an_object_without_a_vector_loses_none() {
    let object = json!({"id": POPPY, "properties": {"shelf": "top"}});
    let world = world_with(&schema(&["name", "shelf"]), &object);
    merge(&world, "a.csv", "id,shelf\n@,low", "").succeeds();
    merge(&world.over_rest(), "a.csv", "id,shelf\n@,high", "").succeeds();
}

#[test]
#[ignore = "thorough"]
fn each_named_vector_is_a_column() {
    let vector = json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"});
    let schema = json!({"class": "Seed", "vectorConfig": {"a": vector, "b": vector}});
    let object = |vectors: Value| json!({"id": POPPY, "properties": {}, "vectors": vectors});
    let world = world_with(&schema, &object(json!({"a": [1, 2], "b": [3, 4]})));
    let only_a = object(json!({"a": [5, 6]})).to_string();
    for (file, text) in [("a.csv", "id,a\n@,[5 6]"), ("a.jsonl", only_a.as_str())] {
        merge(&world, file, text, "")
            .exits(Exit::Incompatible)
            .assert_says("lose their vectors `b`,");
    }
    let null_b = object(json!({"a": [5, 6], "b": null})).to_string();
    merge(&world, "a.jsonl", &null_b, "").exits(Exit::Incompatible);
    merge(&world, "a.jsonl", &null_b, "--force-schema").succeeds();
    assert_eq!(world.store().dump("Seed")[0].vectors.len(), 1);
}

#[test]
#[ignore = "thorough"]
fn references_are_a_column_unless_they_are_skipped() {
    let mut schema = schema(&["shelf", "parent"]);
    schema["properties"][1]["dataType"] = json!(["Seed"]);
    let parent = json!([{"beacon": format!("weaviate://localhost/Seed/{POPPY}")}]);
    let object = json!({"id": POPPY, "properties": {"shelf": "top", "parent": parent}});
    let world = world_with(&schema, &object);
    let before = world.store().dump("Seed");
    let table = format!("id,shelf,lastUpdateTimeUnix\n@,low,{LATER}");
    merge(&world, "a.csv", &table, "")
        .exits(Exit::Incompatible)
        .assert_says("lose their values of `parent`");
    merge(&world, "a.csv", &table, "--on-conflict newer").exits(Exit::Incomplete);
    merge(&world, "b.csv", "id,shelf\n@,top", "").succeeds();
    assert_eq!(world.store().dump("Seed"), before);
    world
        .run("col restore a.csv --name Seed --merge --force --skip-references")
        .succeeds();
    assert_eq!(stored(&world), (json!({"shelf": "low"}), false));
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_not_selected_refuses_nothing() {
    let world = seeds_in_tenant(Activity::Hot);
    let table = "id,tenant,shelf\n@,north,low\n@,south,low";
    merge(&world, "a.csv", table, "--tenant north").exits(Exit::Incompatible);
    merge(&world, "a.csv", table, "--tenant south").succeeds();
    assert_eq!(stored(&world), (poppy()["properties"].clone(), true));
}

#[test]
#[ignore = "thorough"]
fn selected_properties_erase_no_vector_in_an_inactive_tenant() {
    let world = seeds_in_tenant(Activity::Cold);
    let before = world.store().dump("Seed");
    let table = "id,tenant,name,shelf\n@,north,poppy,low";
    let ended = merge(&world, "a.csv", table, "--property name,shelf").exits(Exit::Incomplete);
    ended.assert_has_words("it is kept");
    assert!(!ended.has("lose their vectors"), "{ended:#?}");
    assert_eq!(world.store().dump("Seed"), before);
}

#[test]
#[ignore = "thorough"]
fn a_copy_of_selected_properties_erases_no_vector_in_an_inactive_tenant() {
    let document = |class: &str, name: &str, vectors: &[&str]| {
        let mut schema = schema(&["name", "shelf"]);
        schema["class"] = json!(class);
        schema["multiTenancyConfig"] = json!({"enabled": true});
        schema.as_object_mut().unwrap().remove("vectorizer");
        let mut poppy = json!({"id": POPPY, "tenant": "north", "properties": {"name": name}});
        for vector in vectors {
            schema["vectorConfig"][vector] =
                json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"});
            poppy["vectors"][vector] = json!([1, 2]);
        }
        let mut flax = poppy.clone();
        flax["id"] = json!(FLAX);
        flax["vectors"] = json!({"colour": [1, 2]});
        json!({"schema": schema, "objects": [poppy, flax]}).to_string()
    };
    let world = World::over(Settings::default(), Store::new());
    fs::write(
        world.at("a.json"),
        document("Seed", "old", &["colour", "smell"]),
    )
    .unwrap();
    fs::write(world.at("b.json"), document("Bag", "new", &["colour"])).unwrap();
    world.run("col restore a.json b.json").succeeds();
    let before = world.store().dump("Seed");
    let copy = "col copy Bag Seed --merge --force --property name";
    world.run(copy).exits(Exit::Incompatible);

    world.store().set_activity("Seed", "north", Activity::Cold);
    let ended = world.run(copy).exits(Exit::Incomplete);
    ended.assert_has_words("it is kept");
    assert!(!ended.has("lose their vectors"), "{ended:#?}");
    let after = world.store().dump("Seed");
    assert_eq!(after[0], before[0]);
    assert!(after[1].properties.contains("new"), "{after:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_resumed_merge_keeps_the_absent_columns() {
    for is_by_id in [false, true] {
        let world = seeds_in_tenant(Activity::Cold);
        let table = format!("id,tenant,shelf\n{FLAX},north,low\n{POPPY},north,low");
        fs::write(world.at("a.csv"), table).unwrap();
        let words = format!("col restore a.csv {MERGE} --batch-size 1 --workers 1 --resume");
        world.run_killed(&words, 1, ("POST", "/v1/batch/objects"), Moment::After);
        let job = world.unfinished().unwrap();
        let resume = if is_by_id {
            format!("jobs resume {job}")
        } else {
            words
        };
        world.run(&resume).exits(Exit::Incomplete);
        assert_eq!(stored(&world), (poppy()["properties"].clone(), true));
    }
}

#[test]
#[ignore = "thorough"]
fn the_edited_table_of_a_parquet_archive_changes_one_column() {
    let world = seeds();
    let archive = world
        .run("col backup Seed -o b --format parquet")
        .succeeds()
        .path();
    let parts = world.path().join(archive).join("objects.parquet");
    let part = fs::read_dir(parts).unwrap().next().unwrap().unwrap().path();
    let reader = ParquetRecordBatchReaderBuilder::try_new(File::open(part).unwrap()).unwrap();
    let table = reader.build().unwrap().next().unwrap().unwrap();
    let mut columns = table.columns().to_vec();
    columns[table.schema().index_of("shelf").unwrap()] = Arc::new(StringArray::from(vec!["low"]));
    write_parquet(
        &world,
        &RecordBatch::try_new(table.schema(), columns).unwrap(),
    );
    let ended = world
        .run(&format!("col restore a.parquet {MERGE}"))
        .succeeds();
    assert!(!ended.has("has no column"), "{ended:#?}");
    assert_eq!(
        stored(&world),
        (json!({"name": "poppy", "shelf": "low"}), true)
    );
}

#[test]
fn an_empty_column_for_the_unnamed_vector_removes_no_named_one() {
    for vector in ["default", "shape"] {
        let mut schema = schema(&["shelf"]);
        schema.as_object_mut().unwrap().remove("vectorizer");
        schema["vectorConfig"] =
            json!({vector: {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
        let object =
            json!({"id": POPPY, "properties": {"shelf": "top"}, "vectors": {vector: [1, 2]}});
        let world = world_with(&schema, &object);
        let before = world.store().dump("Seed");
        let row = json!({"id": "@", "properties": {"shelf": "low"}, "vector": null});
        merge(&world, "a.jsonl", &row.to_string(), "").exits(Exit::Incompatible);
        assert_eq!(world.store().dump("Seed"), before);
        merge(&world, "a.csv", "id,shelf,vector\n@,low,\"[3,4]\"", "").succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn the_check_of_new_rows_reads_ranges_where_the_merge_does() {
    let world = World::with_objects(2_000).over_rest();
    let id = |number: u32| uuid::Uuid::new_v5(&uuid::Uuid::NAMESPACE_DNS, &number.to_le_bytes());
    let rows = String::from_iter((0..500).map(|number| format!("{},new\n", id(number))));
    fs::write(world.at("a.csv"), format!("id,title\n{rows}")).unwrap();
    world
        .run("col restore a.csv --name Article --merge --force")
        .succeeds();
    assert_eq!(world.store().count("Article"), 2_500);
    let requests = world.sandbox.requests().len();
    assert!(requests < 100, "{requests}");
}

#[test]
fn one_hint_supplies_both_the_ids_and_the_vectors() {
    let world = seeds();
    let table = ",name,shelf,embeddings\n0,dill,top,\"[0.5, 1]\"";
    let flags = "--vector-column embeddings --derive-ids";
    merge(&world, "a.csv", table, "")
        .exits(Exit::Incompatible)
        .assert_says(flags);
    merge(&world, "a.csv", table, flags).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_finished_merge_is_not_repeated_because_of_absent_columns() {
    let world = seeds();
    merge(&world, "a.csv", "id,shelf\n@,top", "--resume").succeeds();
    let jobs = world.jobs().len();
    merge(&world, "a.csv", "id,shelf\n@,top", "--resume").succeeds();
    assert_eq!(world.jobs().len(), jobs);
}

#[test]
#[ignore = "thorough"]
fn a_kept_object_gets_no_advice_about_missing_references() {
    let mut schema = schema(&["name", "shelf", "parent"]);
    schema["properties"][2]["dataType"] = json!(["Seed"]);
    let world = world_with(&schema, &poppy());
    let table = format!("id,shelf,lastUpdateTimeUnix\n@,low,{LATER}");
    let ended = merge(&world, "a.csv", &table, "--on-conflict newer").exits(Exit::Incomplete);
    ended.assert_says("it is kept, because it would lose");
    assert!(!ended.has("to add missing references"), "{ended:#?}");
}
