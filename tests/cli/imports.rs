//! First imports, bulk edits and deletions by a list: they work, or the message names a step that does.

use elysiactl::sandbox::{Settings, Store};
use serde_json::{Value, json};
use support::program::{Exit, World};

const RINGS: &str = "col restore rings.csv --schema bird.json --derive-ids";
const MERGE: &str = "--name Bird --merge --force --verify";

fn id(number: u32) -> String {
    format!("00000000-0000-4000-8000-{number:012}")
}

fn schema(properties: &[(&str, &str)]) -> Value {
    let properties = properties
        .iter()
        .map(|(name, kind)| json!({"name": name, "dataType": [kind]}));
    json!({"class": "Bird", "properties": Value::from_iter(properties)})
}

fn bird() -> Value {
    schema(&[("name", "text")])
}

fn document(schema: &Value, vector: &[u8]) -> Value {
    let object =
        |number, name| json!({"id": id(number), "properties": {"name": name}, "vector": vector});
    json!({"schema": schema, "objects": [object(1, "wren"), object(2, "rook")]})
}

/// An empty server, with a schema, a table and a document beside it.
fn world() -> World {
    let world = World::over(Settings::default(), Store::new());
    write(&world, "bird.json", bird());
    write(&world, "birds.json", document(&bird(), &[1, 0, 0]));
    write(&world, "rings.csv", "ring,name\n007,wren\n");
    world
}

fn write(world: &World, name: &str, text: impl ToString) {
    std::fs::write(world.path().join(name), text.to_string()).unwrap();
}

fn stored(world: &World) -> Vec<Value> {
    let objects = world.store().dump("Bird");
    objects
        .iter()
        .map(|it| it.properties.parse().unwrap())
        .collect()
}

#[test]
fn a_key_that_only_gives_the_id_is_named() {
    let world = world();
    let keyed = format!("{RINGS} --id-column ring");
    let ended = world
        .run(&format!("{keyed} --column ring= --dry-run"))
        .succeeds();
    assert!(!ended.stderr.contains("stored nowhere"), "{ended:#?}");
    world
        .run(&format!("{keyed} --column name=other"))
        .exits(Exit::Incompatible)
        .assert_says("also lacks `ring`");
    world
        .run(&keyed)
        .succeeds()
        .assert_says("`ring` is stored nowhere");
}

#[test]
fn the_advice_for_a_key_with_a_reserved_name_keeps_it() {
    for (file, text) in [
        ("a.csv", "id\nwren\n"),
        ("a.json", r#"[{"id":"wren","properties":{}}]"#),
    ] {
        let world = world();
        write(&world, file, text);
        let restore = RINGS.replace("rings.csv", file);
        world
            .run(&format!("{restore} --dry-run"))
            .succeeds()
            .assert_says("--id-column id --column id=PROPERTY");
        let ended = world
            .run(&format!("{restore} --id-column id --column id=name"))
            .succeeds();
        assert!(!ended.stderr.contains("stored nowhere"), "{ended:#?}");
        assert_eq!(stored(&world), [json!({"name": "wren"})]);
    }
}

#[test]
fn ids_that_are_derived_from_all_values_get_a_warning() {
    world()
        .run(&format!("{RINGS} --column ring="))
        .succeeds()
        .assert_says("a corrected row becomes a second object");
}

#[test]
fn a_schema_may_spell_its_numbers_otherwise_than_the_server() {
    let world = world();
    let mut schema = bird();
    schema["invertedIndexConfig"] = json!({"bm25": {"b": 0.75, "k1": 2}});
    write(&world, "bird.json", &schema);
    world.run("col create bird.json").succeeds();
    schema["invertedIndexConfig"]["bm25"]["k1"] = json!(2.0);
    write(&world, "birds.json", document(&schema, &[1]));
    world
        .run(&format!("col restore birds.json {MERGE}"))
        .succeeds();
}

#[test]
fn force_schema_adds_the_columns_that_a_collection_lacks() {
    let world = world();
    world.run("col create --name Bird").succeeds();
    let merge = format!("col restore rings.csv --derive-ids --id-column ring {MERGE}");
    world
        .run(&merge)
        .exits(Exit::Incompatible)
        .assert_says("pass --force-schema to add them");
    world.run(&format!("{merge} --force-schema")).succeeds();
    assert_eq!(stored(&world), [json!({"ring": "007", "name": "wren"})]);

    write(
        &world,
        "a.json",
        json!([{"id": id(1), "eggs": 2, "embedding": [0.5]}]),
    );
    let merge = format!("col restore a.json --flat --force-schema {MERGE}");
    world
        .run(&merge)
        .exits(Exit::Incompatible)
        .assert_says("--vector-column embedding");
    world
        .run(&format!("{merge} --vector-column embedding"))
        .succeeds();
    let properties = &world.store().definition("Bird").unwrap()["properties"];
    assert_eq!(properties[2]["dataType"], json!(["int"]), "{properties}");
}

#[test]
fn objects_under_their_keys_are_refused_briefly_with_a_step_that_works() {
    let world = world();
    let keyed = Value::from_iter(
        (0..100).map(|key| (key.to_string(), json!({"name": "wren", "vector": [1, key]}))),
    );
    write(&world, "a.json", &keyed);
    let restore = "col restore a.json --schema bird.json --flat --derive-ids";
    assert!(
        world
            .run(restore)
            .exits(Exit::Incompatible)
            .assert_says("jq '{objects: .}'")
            .stderr
            .len()
            < 400
    );
    write(&world, "a.json", json!({"objects": keyed}));
    world
        .run(restore)
        .succeeds()
        .assert_says("the keys of the objects are stored nowhere");
    assert_eq!(stored(&world).len(), 100);
}

#[test]
fn a_clear_takes_a_list_of_thousands_and_does_not_print_it() {
    let world = world();
    world.run("col restore birds.json").succeeds();
    world
        .run("col clear Bird --force --where meta.source='a'")
        .exits(Exit::Usage)
        .assert_says("cannot test a nested property");
    let names = Value::from_iter((0..3_000).map(id).chain(["wren".to_owned()]));
    let ended = world
        .run(&format!(
            "col clear Bird --force --backup-to b --where `name`in{names}"
        ))
        .succeeds();
    assert!(ended.stdout.len() + ended.stderr.len() < 5_000);
    assert_eq!(stored(&world), [json!({"name": "rook"})]);
}

#[test]
fn a_rejection_says_that_an_emptied_index_keeps_its_dimensions() {
    let world = world();
    world.run("col restore birds.json").succeeds();
    world
        .run("col clear Bird --method by-id --force")
        .succeeds();
    write(&world, "wide.json", document(&bird(), &[1, 0, 0, 0]));
    world
        .run("col restore wide.json --merge --force")
        .exits(Exit::Incomplete)
        .assert_says("after a clear by id");
}

#[test]
fn a_table_with_the_columns_of_an_archive_needs_no_flags() {
    let world = world();
    let mut schema = schema(&[("seen", "date"), ("update_time", "text"), ("late", "int")]);
    schema["vectorConfig"] =
        json!({"song": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    write(&world, "bird.json", schema);
    world.run("col create bird.json").succeeds();
    let time = "2026-01-01T00:00:00Z";
    let offset = "2020-01-01T00:00:00+02:00";
    let rows = [
        "id,creation_time,update_time,tenant,vector,seen,property:update_time,vector:song,exact:seen,extra".to_owned(),
        format!(r#"{},{time},{time},,,,dawn,[1. 2.],"""{offset}""","#, id(1)),
        format!(r#"{},{time},{time},,,{time},,,"""{offset}""","{{""properties"":{{""late"":1}}}}""#, id(2)),
    ];
    write(&world, "a.csv", rows.join("\n"));
    world
        .run(&format!("col restore a.csv {MERGE}"))
        .succeeds()
        .assert_says("`creation_time`, `update_time`");
    assert_eq!(
        stored(&world),
        [
            json!({"seen": offset, "update_time": "dawn"}),
            json!({"seen": time, "late": 1})
        ]
    );
    assert_eq!(
        world.store().dump("Bird")[0].vectors["song"],
        [[1.0, 2.0].map(f32::to_bits)]
    );
    world
        .run(&format!(
            "col restore a.csv {MERGE} --column seen= --force-schema"
        ))
        .succeeds();
    assert_eq!(stored(&world)[0], json!({"update_time": "dawn"}));
}

#[test]
fn the_hint_of_create_makes_the_missing_collections() {
    let world = world();
    world.run("col restore birds.json").succeeds();
    write(
        &world,
        "two.json",
        json!({"classes": [bird(), {"class": "Nest"}]}),
    );
    let restore = "col restore two.json --skip-data --merge";
    world
        .run("col create two.json")
        .exits(Exit::TargetRefused)
        .assert_says(restore);
    world.run(&format!("{restore} --force")).succeeds();
    assert!(world.store().definition("Nest").is_some());
    assert_eq!(stored(&world).len(), 2);
}

#[test]
fn create_makes_all_collections_as_they_are_written_or_none() {
    let world = world();
    write(
        &world,
        "two.json",
        json!({"classes": [bird(), {"class": "Nest", "vectorizer": "text2vec-absent"}]}),
    );
    world
        .run("col create two.json")
        .exits(Exit::TargetRefused)
        .assert_says("--skip-data --vectorizer none");
    assert_eq!(world.store().definition("Bird"), None);
    let tenants =
        json!({"enabled": true, "autoTenantCreation": true, "autoTenantActivation": true});
    write(
        &world,
        "a.json",
        json!({"class": "A", "multiTenancyConfig": tenants}),
    );
    world.run("col create a.json").succeeds();
    assert_eq!(
        world.store().definition("A").unwrap()["multiTenancyConfig"],
        tenants
    );
}

#[test]
fn a_replace_with_other_dimensions_advises_a_clear() {
    let world = world();
    world.run("col restore birds.json").succeeds();
    world.run("col clear Bird --backup-to b --force").succeeds();
    write(&world, "wide.json", document(&bird(), &[1, 0, 0, 0]));
    world
        .run("col restore wide.json --merge --force")
        .succeeds();
    let replace = "col restore --from b --latest Bird --replace --force";
    let said = world
        .run(replace)
        .exits(Exit::Incompatible)
        .assert_says("col clear")
        .stderr
        .clone();
    assert!(!said.contains("--skip-vectors"), "{said}");
    for command in said
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "))
    {
        world
            .run(&format!("{} --force", command.replace("<DEST>", "b")))
            .succeeds();
    }
    assert_eq!(world.store().dump("Bird")[0].vector.len(), 3);
}

#[test]
fn a_hint_says_if_its_flag_needs_another_kind_of_restore() {
    let world = world();
    write(
        &world,
        "two.json",
        json!([{"class": "Nest"}, schema(&[("nest", "Nest")])]),
    );
    world.run("col create two.json").succeeds();
    world.run("col backup Bird -o b").succeeds();
    world.run("col rm Bird Nest --force").succeeds();
    let restore = "col restore --from b --latest Bird --force";
    world
        .run(&format!("{restore} --replace"))
        .exits(Exit::Incompatible)
        .assert_says("to use --skip-references, pass --merge in the place of --replace");
    world
        .run(&format!("{restore} --merge --skip-references"))
        .succeeds();
}

#[test]
fn a_dry_run_refuses_more_replicas_than_nodes() {
    let world = world();
    let mut schema = bird();
    schema["replicationConfig"] = json!({"factor": 3});
    write(&world, "bird.json", &schema);
    write(&world, "birds.json", document(&schema, &[1]));
    for (command, hint) in [
        ("restore birds.json", "pass --replication-factor 1"),
        ("restore birds.json --merge", "pass --replication-factor 1"),
        (
            "create bird.json",
            "bird.json --skip-data --replication-factor 1`",
        ),
        (
            "create --name A --replication-factor 2",
            "pass --replication-factor 1",
        ),
    ] {
        for flag in ["--dry-run", ""] {
            world
                .run(&format!("col {command} {flag}"))
                .exits(Exit::TargetRefused)
                .assert_says(hint);
        }
    }
}

#[test]
fn a_dry_run_refuses_properties_that_the_server_refuses() {
    let world = world();
    for property in [
        ("Air Date", "text"),
        ("id", "text"),
        ("a", "float"),
        ("a", "object"),
    ] {
        write(&world, "a.json", json!({"classes": [schema(&[property])]}));
        for command in ["create a.json", "restore a.json --skip-data"] {
            world
                .run(&format!("col {command} --dry-run"))
                .exits(Exit::TargetRefused)
                .assert_says("in the schema");
        }
    }
}

#[test]
fn create_does_not_advise_the_flags_of_a_restore() {
    let world = world();
    world
        .run("col create rings.csv")
        .exits(Exit::Incompatible)
        .assert_says("hint: pass a file with only the schema");
    write(
        &world,
        "a.json",
        json!({"schema": bird(), "objects": [{"name": "without an id"}]}),
    );
    world.run("col create a.json").succeeds();
}

#[test]
fn many_undeclared_columns_make_one_list_and_ragged_lists_are_no_vectors() {
    let world = world();
    write(&world, "rings.csv", "a;b;genres\nx;y;[1,2]\nx;y;[1,2,3]\n");
    let ended = world.run(RINGS).exits(Exit::Incompatible);
    ended.assert_says("the schema lacks: `a`, `b`, `genres`");
    assert!(!ended.stderr.contains("--vector-column"), "{ended:#?}");
}

#[test]
fn a_merged_table_with_a_column_of_tenants_is_advised_to_rename_it() {
    let world = world();
    world.run("col create bird.json").succeeds();
    write(&world, "a.csv", format!("id,tenant\n{},wren\n", id(1)));
    let merge = format!("col restore a.csv {MERGE}");
    world
        .run(&merge)
        .exits(Exit::Incompatible)
        .assert_says("hint: --column tenant=PROPERTY");
    world
        .run(&format!("{merge} --column tenant=name"))
        .succeeds();
}

#[test]
fn a_sorted_table_of_an_archive_names_its_exact_values_and_not_its_index_as_keys() {
    let world = world();
    write(
        &world,
        "rings.csv",
        format!(",id,name,exact:name\n7,{},,12\n", id(1)),
    );
    let ended = world.run(RINGS).succeeds();
    ended.assert_says("values of `name` come from `exact:name`");
    assert!(!ended.stderr.contains("may hold keys"), "{ended:#?}");
}

#[test]
fn a_row_without_an_id_whose_values_are_all_left_out_is_rejected() {
    let world = world();
    let bulk = r#"{"index": {"_id": "a1"}}
{"name": "wren"}
{"index": {}}
{"name": "rook", "index": 7}
{"id": "kept", "index": 8}"#;
    write(&world, "bulk.ndjson", bulk);
    world
        .run("col restore bulk.ndjson --schema bird.json --verify --derive-ids --flat --column index=")
        .exits(Exit::Incomplete)
        .assert_says("2 objects cannot be restored")
        .assert_says("--column leaves out all its values (line 1)");
    assert_eq!(stored(&world).len(), 3);

    write(&world, "rings.csv", "ring,name\n007,\n008,tit\n");
    world
        .run(&format!("{RINGS} --column ring= --name Ring"))
        .exits(Exit::Incomplete)
        .assert_says("line 2: it has no id");
    assert_eq!(world.store().dump("Ring").len(), 1);
}
