//! Somebody has deleted a collection, and perhaps it was created again: what `status`, a plan and `jobs cancel` say.

use elysiactl::sandbox::{Activity, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::shop::{
    archives, column, contents, fix, follow, lines, plain, problems, saved, tenanted,
};

const RUNBOOK: &str = "`elysiactl help -k recover#one-collection-was-deleted`";

#[track_caller]
fn send(world: &World, method: &str, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::send(world.sandbox.addr(), method, &path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

fn product(nth: usize, sku: &str) -> Value {
    let id = sample_id("Product", 1, nth);
    json!({"class": "Product", "id": id, "properties": {"sku": sku, "stock": nth}, "vector": [1, nth]})
}

/// Writes a product as an application does, so that the server creates a missing collection.
pub fn write_product(world: &World, nth: usize, sku: &str) {
    send(world, "POST", "objects", &product(nth, sku));
}

pub fn delete_product(world: &World) {
    send(world, "DELETE", "schema/Product", &Value::Null);
}

/// A backed-up server whose `Product` has four objects, the alias `Live`, references from `Review`, and a schema that
/// the server would not guess. Its `vector` has this name, or none.
pub fn catalogue(vector: Option<&str>) -> World {
    let world = plain(&["Other"]);
    let mut schema = json!({"class": "Product", "properties": [
        {"name": "sku", "dataType": ["text"], "tokenization": "field"},
        {"name": "stock", "dataType": ["int"]},
    ]});
    let index = json!({"distance": "dot"});
    match vector {
        Some(name) => {
            schema["vectorConfig"][name] = json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": index});
        }
        None => schema["vectorIndexConfig"] = index,
    }
    send(&world, "POST", "schema", &schema);
    for nth in 0..4 {
        let mut object = product(nth, "saved");
        if let Some(name) = vector {
            object["vectors"][name] = object["vector"].take();
        }
        send(&world, "POST", "objects", &object);
    }
    world.store().add_alias("Live", "Product");

    let about = json!({"name": "about", "dataType": ["Product"]});
    let schema = json!({"class": "Review", "properties": [about]});
    send(&world, "POST", "schema", &schema);
    let beacon = format!(
        "weaviate://localhost/Product/{}",
        sample_id("Product", 1, 1)
    );
    let review = json!({"class": "Review", "properties": {"about": [{"beacon": beacon}]}});
    send(&world, "POST", "objects", &review);
    saved(world, "")
}

fn guessed_catalogue(vector: Option<&str>) -> World {
    let world = catalogue(vector);
    delete_product(&world);
    write_product(&world, 99, "added");
    world
}

/// The remedy of the only note with this topic.
#[track_caller]
fn remedy_of_note(world: &World, topic: &str) -> String {
    let mut all = lines(world, "status", "finding", Exit::Done);
    all.retain(|it| it["topic"] == topic && !it["remedy"].is_null());
    assert_eq!(all.len(), 1, "{all:#?}");
    column(&all, "remedy")
}

#[test]
fn status_names_the_differences_of_a_guessed_schema_and_prints_no_command() {
    for (vector, start) in [
        (None, "the vector is `default` instead of unnamed"),
        (Some("default"), "the tokenization"),
    ] {
        let world = guessed_catalogue(vector);
        let check = || {
            let remedy = column(&problems(&world), "remedy");
            for words in [
                &format!("differs from the archived one: {start}"),
                "the distance of `default` is `cosine` instead of `dot`",
                "the type of `stock` is `number` instead of `int`",
                "the tokenization of `sku` is `word` instead of `field`",
                "a merge would keep the new schema",
                RUNBOOK,
            ] {
                assert!(remedy.contains(words), "{words}: {remedy}");
            }
            assert!(
                !remedy.replace(RUNBOOK, "").contains("elysiactl"),
                "{remedy}"
            );
        };
        check();
        world.run("col backup").succeeds();
        check();
    }
}

/// Requires that the fixes of all problems name this `difference` and the runbook, and have no other command.
#[track_caller]
fn assert_only_runbook(world: &World, difference: &str) {
    let remedy = column(&problems(world), "remedy");
    assert!(
        remedy.contains(difference)
            && remedy.contains(RUNBOOK)
            && !remedy.replace(RUNBOOK, "").contains("elysiactl"),
        "{remedy}"
    );
}

#[test]
fn a_guessed_schema_gets_no_command_when_the_collection_has_its_size_again() {
    let world = guessed_catalogue(Some("default"));
    world.run("col backup").succeeds();
    (0..4).for_each(|nth| write_product(&world, nth, "again"));
    assert!(column(&problems(&world), "message").contains("has its size again"));
    assert_only_runbook(&world, "the type of `stock`");
    let earlier = &archives(&world, "Product")[0];
    assert_only_runbook(&world, earlier.rsplit('/').next().unwrap());
}

#[test]
fn a_collection_that_has_lost_its_multi_tenancy_gets_no_merge() {
    let world = saved(tenanted(&["a", "b"]), "");
    send(&world, "DELETE", "schema/Doc", &Value::Null);
    world.store().fill("Doc", 1, 4, 1);
    assert_only_runbook(&world, "it lacks multi-tenancy");
}

#[test]
fn collections_that_are_linked_with_a_guessed_one_wait_for_it() {
    let world = guessed_catalogue(Some("default"));
    world.run("col clear Review --force").succeeds();
    assert_eq!(problems(&world).len(), 2);
    assert_only_runbook(&world, "the schema of `Product`");

    send(&world, "DELETE", "schema/Review", &Value::Null);
    let said = world.run("status").exits(Exit::Difference);
    said.assert_has("not on the server: Review");
    assert!(!said.has("--merge"), "{said:#?}");
}

#[test]
fn the_fix_of_another_loss_leads_to_no_backup_of_a_guessed_schema() {
    let world = guessed_catalogue(Some("default"));
    world.run("col clear Other --force").succeeds();
    let remedy = column(&problems(&world), "remedy");
    assert!(
        remedy.contains("a backup once the other losses are solved")
            && !remedy.contains("col backup"),
        "{remedy}"
    );
    fix(&world, "--force");
    assert_eq!(world.store().count("Other"), 10);
}

#[test]
fn a_wiped_server_gets_no_restore_that_refuses_a_changed_schema() {
    let world = saved(plain(&["Note", "Other"]), "");
    for name in ["Note", "Other"] {
        send(&world, "DELETE", &format!("schema/{name}"), &Value::Null);
    }
    let mut schema = sample_definition("Note");
    schema["vectorIndexConfig"] = json!({"distance": "dot"});
    world.store().create(&schema).unwrap();
    fix(&world, "");
    assert_eq!(world.store().count("Other"), 10);
    assert_only_runbook(&world, "the distance is `dot`");
}

#[test]
fn a_guessed_schema_that_a_backup_has_saved_is_not_restored() {
    let world = catalogue(Some("default"));
    let schema = world.store().definition("Product");
    delete_and_save_guessed_product(&world, &["Product"]);

    let remedy = column(&problems(&world), "remedy");
    let earlier = &archives(&world, "Product")[0];
    let restore = format!("`elysiactl col restore {earlier} --verify`");
    assert!(remedy.starts_with(&restore), "{remedy}");
    assert!(remedy.contains(&format!("step 4 of {RUNBOOK}")), "{remedy}");
    assert!(!remedy.contains("--merge"), "{remedy}");
    let newest = archives(&world, "Product").pop().unwrap();
    let newest = newest.rsplit('/').next().unwrap();
    assert!(
        remedy.contains(&format!("intended, restore {newest}")),
        "{remedy}"
    );
    follow(&world, &remedy, 0, "").succeeds();
    assert_eq!(world.store().definition("Product"), schema);
    assert_eq!(world.store().count("Product"), 4);
}

/// Deletes these collections. An application creates `Product` again, a backup saves it, and it is deleted once more.
fn delete_and_save_guessed_product(world: &World, names: &[&str]) {
    for name in names {
        send(world, "DELETE", &format!("schema/{name}"), &Value::Null);
    }
    write_product(world, 99, "added");
    world.run("col backup").succeeds();
    delete_product(world);
}

#[test]
#[ignore = "thorough"]
fn every_restore_for_a_wiped_server_with_a_saved_guessed_schema_works() {
    let world = catalogue(Some("default"));
    let expected = contents(&world);
    delete_and_save_guessed_product(&world, &["Other", "Product", "Review"]);

    let remedies = column(&problems(&world), "remedy");
    for (number, command) in remedies.split("`elysiactl ").skip(1).enumerate() {
        if command.starts_with("col restore") {
            follow(&world, &remedies, number, "").succeeds();
        }
    }
    assert_eq!(contents(&world), expected, "{remedies}");
}

#[test]
fn a_server_whose_only_collection_was_guessed_and_saved_is_not_restored_as_a_whole() {
    let world = saved(plain(&["Product"]), "");
    let expected = contents(&world);
    delete_and_save_guessed_product(&world, &["Product"]);
    assert_eq!(problems(&world).len(), 1);
    fix(&world, "");
    assert_eq!(contents(&world), expected);
}

#[test]
fn a_plan_abridges_objects_and_counts_descriptions_except_in_json() {
    let world = plain(&[]);
    let schema = |name: &str, description: &str| {
        let text = |name| json!({"name": name, "dataType": ["text"], "description": description});
        json!({"class": name, "properties": [text("sku"), text("title")], "vectorIndexConfig": {"ef": 77}})
    };
    send(&world, "POST", "schema", &schema("Old", "guessed"));
    let mut new = schema("New", "chosen");
    new.as_object_mut().unwrap().remove("vectorIndexConfig");
    new["vectorConfig"] =
        json!({"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    send(&world, "POST", "schema", &new);
    std::fs::write(
        world.at("patch.json"),
        r#"{"vectorConfig": {"default": {}}}"#,
    )
    .unwrap();
    for name in ["Old", "New"] {
        let object = json!({"class": name, "properties": {"sku": name}});
        send(&world, "POST", "objects", &object);
    }
    world.run("col backup Old").succeeds();

    let merge = "col restore --latest Old --name New --merge --schema-patch patch.json";
    let asked = world.run(merge).exits(Exit::Declined);
    asked
        .assert_has_words("/vectorIndexConfig from {…} to null")
        .assert_has_words("/ef: expected 77, found -1; 2 descriptions");
    assert!(!asked.has("guessed") && !asked.has("{\""), "{asked:#?}");

    let plans = lines(&world, &format!("{merge} --dry-run"), "plan", Exit::Done);
    assert!(column(&plans, "definition_changed").contains(r#""ef":77"#));
    assert!(column(&plans, "settings_kept").contains(r#"expected "guessed", found "chosen""#));
    assert!(!plans[0].to_string().contains("{…}"), "{plans:#?}");
    assert!(
        !plans[0].to_string().contains("2 descriptions"),
        "{plans:#?}"
    );
    let merged = world.run(&format!("{merge} --force")).succeeds();
    merged.assert_has("; 2 descriptions");
}

#[test]
fn a_further_property_is_a_reason_for_the_flag_but_not_for_the_runbook() {
    let world = saved(plain(&["Note"]), "");
    world.run("col clear Note --force").succeeds();
    let remedy = column(&problems(&world), "remedy");
    assert!(!remedy.contains("schema"), "{remedy}");

    let colour = json!({"name": "colour", "dataType": ["text"]});
    send(&world, "POST", "schema/Note/properties", &colour);
    let remedy = column(&problems(&world), "remedy");
    assert!(remedy.ends_with("further properties `colour`"), "{remedy}");
    assert!(!remedy.contains(RUNBOOK), "{remedy}");
}

#[test]
fn the_command_for_a_tenant_says_why_it_forces_the_schema() {
    let world = saved(tenanted(&["a", "b", "c"]), "");
    world.store().remove_tenant("Doc", "a");
    assert!(!remedy_of_note(&world, "tenants").contains("schema"));
    world.run("col backup").succeeds();
    let remedy = remedy_of_note(&world, "tenants");
    assert!(
        remedy.contains("--force-schema is a precaution"),
        "{remedy}"
    );

    let mut schema = sample_definition("Doc");
    schema["multiTenancyConfig"] = json!({"enabled": true});
    schema["vectorIndexConfig"] = json!({"distance": "dot"});
    send(&world, "DELETE", "schema/Doc", &Value::Null);
    world.store().create(&schema).unwrap();
    for tenant in ["b", "c"] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
    }
    world.store().fill("Doc", 20, 4, 1);
    let remedy = remedy_of_note(&world, "tenants");
    assert!(
        remedy.contains("the distance is `dot` instead of `cosine`") && remedy.contains(RUNBOOK),
        "{remedy}"
    );
}

#[test]
fn a_plan_shows_the_differences_of_the_schemas_above_its_question() {
    let world = guessed_catalogue(Some("default"));
    let restore = "col restore --latest Product --merge --force-schema";
    let dry_run = world.run(&format!("{restore} --dry-run")).succeeds().stderr;
    let (_, warned) = dry_run.split_once("differs from the archive: ").unwrap();
    let differences = warned.lines().next().unwrap();
    assert!(differences.contains(r#"expected "dot", found "cosine""#));
    let line = format!("schema differs {differences}");
    world
        .run(restore)
        .exits(Exit::Declined)
        .assert_has_words(&line);

    world
        .run("col restore --latest Product --name Old")
        .succeeds();
    let copy = world.run("col copy Old Product --merge --force-schema");
    copy.exits(Exit::Declined).assert_has_words(&line);
    let equal = world.run("col restore --latest Product --name Old --merge");
    assert!(!equal.exits(Exit::Declined).has("schema differs"));
}

#[test]
fn a_collection_that_has_vanished_since_the_last_backup_is_a_note_with_its_restore() {
    let world = catalogue(None);
    world.store().fill("Scratch", 1, 4, 1);
    world.store().fill("Draft", 4, 4, 1);
    world.run("col backup").succeeds();
    world.run("col rm Scratch --force").succeeds();
    world.run("col backup").succeeds();
    assert!(!world.run("status").succeeds().has("only if"));

    send(&world, "DELETE", "schema/Draft", &Value::Null);
    let remedy = remedy_of_note(&world, "backups");
    assert!(!remedy.contains("Scratch"), "{remedy}");
    follow(&world, &remedy, 0, "").succeeds();
    assert_eq!(world.store().count("Draft"), 4);
}

/// Kills a restore of the first backup of `name` into `Copy`, deletes `Copy`, and restores a later backup into it.
fn restore_over_a_stopped_job(world: &World, name: &str, flags: &str) {
    let restore = format!("col restore --latest {name} --name Copy");
    let slowly = format!("{restore} --batch-size 1 --workers 1 {flags}");
    world.run_killed(&slowly, 3, ("POST", "/v1/batch/objects"), Moment::After);
    assert!(column(&problems(world), "remedy").starts_with("`elysiactl jobs resume"));
    world.run(&format!("col backup {name}")).succeeds();
    send(world, "DELETE", "schema/Copy", &Value::Null);
    world.run(&restore).succeeds();
}

/// Runs the fix for the stopped job, which must be a cancellation, and returns what that prints.
#[track_caller]
fn cancel_by_status(world: &World) -> String {
    let problem = problems(world).remove(0);
    let remedy = problem["remedy"].as_str().unwrap();
    assert!(remedy.starts_with("`elysiactl jobs cancel"), "{problem}");
    assert!(problem["message"].as_str().unwrap().contains("re-created"));
    let ended = follow(world, remedy, 0, "--force").succeeds();
    assert_eq!(world.unfinished(), None);
    ended.stderr
}

#[test]
fn a_job_whose_collection_was_created_again_is_cancelled_without_a_word_about_that() {
    let world = saved(plain(&["Note"]), "");
    restore_over_a_stopped_job(&world, "Note", "");
    let said = cancel_by_status(&world);
    assert!(
        !said.contains("kept") && !said.contains("col check"),
        "{said}"
    );
    world.assert_equal("Note", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_merge_whose_collection_was_created_again_is_cancelled_too() {
    let world = saved(plain(&["Note"]), "");
    world.store().create(&sample_definition("Copy")).unwrap();
    restore_over_a_stopped_job(&world, "Note", "--merge --force");
    let said = cancel_by_status(&world);
    assert!(!said.contains("col check"), "{said}");
}

#[test]
#[ignore = "thorough"]
fn a_job_whose_tenants_were_created_again_is_cancelled_too() {
    let world = saved(tenanted(&["a"]), "");
    restore_over_a_stopped_job(&world, "Doc", "");
    cancel_by_status(&world);
    assert_eq!(world.store().count("Copy"), 10);
}
