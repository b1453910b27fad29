//! Files of export scripts: the right exit code, and hints that work.

use serde_json::{Value, json};
use support::program::{Exit, World};

use super::{printed, send, shop};

fn write(world: &World, name: &str, value: &Value) {
    std::fs::write(world.at(name), value.to_string()).unwrap();
}

fn read(world: &World, name: &str) -> Value {
    std::fs::read_to_string(world.at(name))
        .unwrap()
        .parse()
        .unwrap()
}

#[test]
fn the_hint_for_a_target_that_only_the_schema_has_creates_it() {
    let world = shop();
    let words = "col restore episodes.json --schema shows.schema.json --name Episode --flat";
    let hint = world.run(words).exits(Exit::Incompatible).stderr;
    world.run(&printed(&hint, "col create")).succeeds();
    let merge = printed(&hint, "col restore");
    world.run(&format!("{merge} --force")).succeeds();
    assert_eq!(world.store().count("Episode"), 2);
}

#[test]
fn a_bare_schema_can_be_restored_without_its_vectorizer() {
    let world = shop();
    let hint = world
        .run("col create poem.schema.json")
        .exits(Exit::TargetRefused)
        .stderr;
    world.run(&printed(&hint, "col restore")).succeeds();
    let made = world.store().definition("Poem").unwrap();
    assert_eq!(made["properties"][0]["name"], "name");
}

#[test]
fn create_does_not_read_the_objects_beside_a_schema() {
    let world = shop();
    let lamps = read(&world, "lamps.json");
    let mut file = lamps["schema"].clone();
    file["objects"] = lamps["objects"].clone();
    write(&world, "both.json", &file);
    let ended = world.run("col create both.json").succeeds();
    ended.assert_has("not read: `objects`");
    assert!(!ended.stderr.contains("lantern"));
    assert_eq!(world.store().count("Lamps"), 0);
}

#[test]
fn collections_that_name_leaves_out_are_no_gap() {
    let world = shop();
    let ended = world.run("col restore toys.json --schema toys.schema.json --name Kite --verify");
    ended.succeeds().assert_has("verified").assert_has("Yoyo");
    assert_eq!(world.store().collections(), ["Kite"]);
}

#[test]
fn only_repeated_rows_that_differ_lose_something() {
    let flags = "--schema toys.schema.json --name Kite --derive-ids";
    let world = shop();
    let ended = world.run(&format!("col restore kites.csv {flags} --verify"));
    ended
        .succeeds()
        .assert_has("the repeated objects are equal");
    assert_eq!(world.store().count("Kite"), 2);
    let world = shop();
    std::fs::write(world.at("other.csv"), "id,name\n7,box kite\n7,red kite\n").unwrap();
    world
        .run(&format!("col restore other.csv {flags}"))
        .exits(Exit::Incomplete)
        .assert_has("2 times");
}

#[test]
fn the_hint_for_lists_of_tenants_names_tenant_for_all() {
    let world = shop();
    let memos = read(&world, "memos.json");
    write(
        &world,
        "users.json",
        &json!({"user-17": memos["north"], "user-18": memos["south"]}),
    );
    let restore =
        |words: &str| world.run(&format!("col restore {words} --schema memo.schema.json"));
    restore("memos.json")
        .exits(Exit::Incompatible)
        .assert_has("--tenant-for-all north");
    restore("users.json")
        .exits(Exit::Incompatible)
        .assert_has("--tenant-for-all user-17");
    for (tenant, flags) in [("north", ""), ("south", "--merge --force")] {
        write(&world, "one.json", &json!({"objects": memos[tenant]}));
        restore(&format!("one.json --tenant-for-all {tenant} {flags}")).succeeds();
    }
    assert_eq!(world.store().count("Memo"), 3);
}

#[test]
fn the_hint_for_a_folder_of_documents_names_them() {
    let world = shop();
    let restore = |what: &str| world.run(&format!("col restore {what} --schema toys.schema.json"));
    restore("dump")
        .exits(Exit::Incompatible)
        .assert_has("dump/*.json");
    restore("dump/*.json").succeeds();
}

#[test]
fn a_saved_reply_keeps_its_references_and_a_refusal_has_no_warning() {
    let world = shop();
    world.run("col create shows.schema.json").succeeds();
    let merge = |words: &str| world.run(&format!("col restore {words} --merge --force"));
    let refused = merge("episodes.json --name Episode").exits(Exit::Incompatible);
    assert!(!refused.stderr.contains("are restored as"), "{refused:#?}");
    merge("shows.json --name Show").succeeds();
    merge("episodes-linked.json --flat --verify").succeeds();
    let episodes = world.store().dump("Episode");
    assert_eq!(episodes.len(), 2);
    assert!(
        episodes
            .iter()
            .all(|it| it.properties.contains("000000000005"))
    );
}

#[test]
fn an_int_that_is_a_number_in_the_target_is_no_change_of_another_program() {
    let world = shop();
    let schema = |kind| json!({"class": "Scale", "vectorizer": "none", "properties": [{"name": "grams", "dataType": [kind]}]});
    let id = |it: u32| format!("00000000-0000-4000-8000-{it:012}");
    let objects =
        Vec::from_iter((1..=20).map(|it| json!({"id": id(it), "properties": {"grams": it}})));
    write(
        &world,
        "scale.json",
        &json!({"schema": schema("int"), "objects": objects}),
    );
    world.run("col restore scale.json").succeeds();
    world.run("col backup Scale -o n").succeeds();
    world.run("col rm Scale --force").succeeds();
    send(&world, "POST", "schema", &schema("number"));
    for it in 1..=20 {
        let object =
            json!({"class": "Scale", "id": id(it), "properties": {"grams": f64::from(it) + 0.5}});
        send(&world, "POST", "objects", &object);
    }
    let ended = world.run("col restore --from n --latest Scale --replace --force-schema --force");
    ended.succeeds().assert_has("20 overwritten");
}
