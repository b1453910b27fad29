//! A dry run decides as the real run does: the plan has everything it found, the exit code is that of the refusal, and
//! nothing is changed.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use elysiactl::sandbox::{Activity, Settings};
use serde_json::{Value, json};
use support::program::words::named;
use support::program::{Exit, Moment, World};

use crate::plans::plan;

/// Requires that the dry run changes nothing and ends like the real run; returns the plan and the error.
#[track_caller]
fn refused(world: &World, words: &str, code: Exit) -> (String, String) {
    let writes = world.writes();
    let jobs = world.jobs();
    let ended = world.run(&format!("{words} --dry-run")).exits(code);
    assert_eq!(world.writes(), writes, "`{words}` changed something");
    assert_eq!(world.jobs(), jobs, "`{words}` touched a job");
    let real = world.run(words).exits(code);
    let of = |text: &str| text[text.find("error: ").unwrap()..].to_owned();
    let dry = of(&ended.stderr);
    let real = of(&real.stderr);
    let first = |text: &str| text.lines().next().unwrap().to_owned();
    assert_eq!(first(&dry), first(&real));
    (named(world, &ended.stdout), dry)
}

/// Adds a tenant with its objects to `Rented`.
fn add_tenant(world: &World, tenant: &str, numbers: std::ops::Range<u32>) {
    world.store().add_tenant("Rented", tenant, Activity::Hot);
    let object = |number: u32| {
        let id = uuid::Uuid::from_u128(u128::from(number));
        json!({"class": "Rented", "tenant": tenant, "id": id, "properties": {"n": number}})
    };
    let objects: Vec<Value> = numbers.map(object).collect();
    post(world, "/v1/batch/objects", &json!({"objects": objects}));
}

/// Sends a request as another program would.
fn ask(world: &World, method: &str, path: &str, body: &str) -> String {
    let address = world.sandbox.addr();
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(head.as_bytes()).unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).unwrap();
    assert!(reply.starts_with("HTTP/1.1 2"), "{reply}");
    reply
}

fn post(world: &World, path: &str, body: &Value) {
    let reply = ask(world, "POST", path, &body.to_string());
    assert!(!reply.contains("FAILED"), "{reply}");
}

/// A server with the collection `Rented` and its tenants `a`, `b` and `empty`.
fn rented() -> World {
    let world = World::new(Settings::default());
    let definition = json!({"class": "Rented", "vectorizer": "none", "multiTenancyConfig": {"enabled": true},
        "vectorIndexConfig": {"skip": true}, "properties": [{"name": "n", "dataType": ["int"]}]});
    world.store().create(&definition).unwrap();
    for (tenant, count) in [("a", 5), ("b", 7), ("empty", 0)] {
        world.store().add_tenant("Rented", tenant, Activity::Hot);
        if count > 0 {
            add_tenant(&world, tenant, 0..count);
        }
    }
    world
}

#[test]
fn the_dry_run_of_a_restore_into_an_existing_collection_ends_like_the_real_run() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let archive = archive.display();
    let (plan, error) = refused(
        &world,
        &format!("col restore {archive}"),
        Exit::TargetRefused,
    );
    assert!(plan.contains("exists              yes\n"), "{plan}");
    assert!(!plan.contains("the collection is new"), "{plan}");
    assert!(
        plan.contains(
            "conflicts           the collection exists; pass --merge, or choose another name\n"
        ),
        "{plan}"
    );
    assert!(
        error.contains("already exists and holds 30 objects"),
        "{error}"
    );
    post(
        &world,
        "/v1/aliases",
        &json!({"alias": "Other", "class": "Article"}),
    );
    let (plan, _) = refused(
        &world,
        &format!("col restore {archive} --name Other"),
        Exit::TargetRefused,
    );
    assert!(
        plan.contains("exists              no, but an alias has this name\n"),
        "{plan}"
    );
    assert!(!plan.contains("the collection is new"), "{plan}");
}

#[test]
fn the_dry_run_of_a_merge_counts_new_equal_and_different_objects() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let merge = format!("col restore {} --merge", archive.display());
    let says = |words: &str| {
        let plan = plan(&world, &merge);
        assert!(
            plan.contains(&format!("conflicts           {words}\n")),
            "{plan}"
        );
    };
    says("different: 0 existing objects (overwritten); equal: 30; new: 0");
    let mut objects = world.store().dump("Article");
    let last = objects.pop().unwrap();
    let id = last.id;
    ask(&world, "DELETE", &format!("/v1/objects/Article/{id}"), "");
    let id = objects.pop().unwrap().id;
    let changed = json!({"class": "Article", "id": id, "properties": {"title": "changed"}});
    post(&world, "/v1/batch/objects", &json!({"objects": [changed]}));
    says("different: 1 existing object (overwritten); equal: 28; new: 1");
}

#[test]
fn the_dry_run_of_a_merge_into_another_definition_ends_like_the_real_run() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    world
        .store()
        .create(&json!({"class": "Other", "vectorizer": "none", "properties": []}))
        .unwrap();
    let words = format!("col restore {} --merge --name Other", archive.display());
    let (_, error) = refused(&world, &words, Exit::Incompatible);
    assert!(
        error.contains("lacks properties of the archive: `title` (text)"),
        "{error}"
    );
    world
        .run(&format!("{words} --force-schema --dry-run"))
        .succeeds();
}

#[test]
fn the_dry_run_of_a_merge_of_vectors_of_another_length_ends_like_the_real_run() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let mut definition = world.store().definition("Article").unwrap();
    definition["class"] = json!("Other");
    world.store().create(&definition).unwrap();
    let object = json!({"class": "Other", "id": uuid::Uuid::from_u128(1), "vector": [1, 2, 3]});
    post(&world, "/v1/batch/objects", &json!({"objects": [object]}));
    let words = format!(
        "col restore {} --merge --force --name Other",
        archive.display()
    );
    let (_, error) = refused(&world, &words, Exit::Incompatible);
    assert!(
        error.contains("no object matches the vector dimensions"),
        "{error}"
    );
}

#[test]
fn the_dry_run_of_a_restore_that_would_compute_vectors_ends_like_the_real_run() {
    let world = World::new(Settings {
        modules: vec!["text2vec-openai".to_owned()],
        ..Settings::default()
    });
    let document = json!({
        "schema": {"class": "Costly", "vectorizer": "text2vec-openai", "properties": [{"name": "n", "dataType": ["int"]}]},
        "objects": [{"id": uuid::Uuid::from_u128(1), "class": "Costly", "properties": {"n": 1}}],
    });
    std::fs::write(world.at("costly.json"), document.to_string()).unwrap();
    let words = "col restore costly.json --name Copy";
    let ended = world
        .run(&format!("{words} --dry-run"))
        .exits(Exit::Declined);
    assert!(ended.stderr.contains("vectors of 1 object\n"), "{ended:#?}");
    world.run(words).exits(Exit::Declined);
    world
        .run(&format!("{words} --revectorize --dry-run"))
        .succeeds();
}

#[test]
fn the_dry_run_of_a_merge_into_inactive_tenants_ends_like_the_real_run() {
    let world = rented();
    let archive = world.run("col backup Rented -o out").succeeds().path();
    world.store().set_activity("Rented", "a", Activity::Cold);
    let words = format!("col restore {} --merge --force", archive.display());
    let shown = world.run(&format!("{words} --dry-run")).succeeds();
    assert!(shown.stdout.contains("deactivated afterwards: a"));
    world.run(&words).succeeds();
    let plan = plan(&world, &format!("{words} --tenant b"));
    assert!(plan.contains("equal: 7"), "{plan}");
    assert_eq!(world.store().tenants("Rented")["a"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn the_plan_of_a_restore_lists_the_tenants_that_it_creates() {
    let world = rented();
    let whole = world.run("col backup Rented -o whole").succeeds().path();
    let says = |words: &str, tenants: &str| {
        let plan = plan(&world, words);
        assert!(
            plan.contains(&format!("tenants             {tenants}\n")),
            "{plan}"
        );
        plan
    };
    let copy = format!("col restore {} --name Copy", whole.display());
    says(&copy, "3");
    let plan = says(
        &format!("{copy} --tenant b,em*"),
        "2 of 3, selected by `b`, `em*`",
    );
    assert!(plan.contains("objects             7\n"), "{plan}");
    let part = world
        .run("col backup Rented -o part --tenant a*")
        .succeeds()
        .path();
    let copy = format!("col restore {} --name Copy", part.display());
    says(
        &copy,
        "1 (the collection had 2 other tenants, which are not part of the backup)",
    );
    refused(&world, &format!("{copy} --tenant b"), Exit::NotFound);
    assert_eq!(
        says("col backup Rented -o out --tenant a*", "1 of 3")
            .matches("exists")
            .count(),
        1
    );
    refused(
        &world,
        "col backup Rented -o out --tenant x*",
        Exit::NotFound,
    );
}

#[test]
fn an_empty_list_of_tenants_does_not_mean_all_tenants() {
    let world = rented();
    let archive = world.run("col backup Rented -o first").succeeds().path();
    std::fs::write(world.at("none"), "# nobody\n\n").unwrap();
    for list in ["", ",", "@none"] {
        for words in [
            "col backup Rented -o out".to_owned(),
            format!("col restore {} --name Copy", archive.display()),
            "col clear Rented --force".to_owned(),
        ] {
            let ended = world
                .run(&format!("{words} --tenant={list}"))
                .exits(Exit::Usage);
            assert!(ended.stderr.contains("--tenant is empty"), "{ended:#?}");
        }
    }
    assert_eq!(world.store().collections(), ["Rented"]);
    assert_eq!(world.store().count("Rented"), 12);
}

#[test]
#[ignore = "thorough"]
fn a_dry_run_ends_with_8_if_an_unfinished_job_exists() {
    let world = World::with_objects(230);
    let killed = |words: &str, kind: (&str, &str), number: u64| {
        let ended = world.run_killed(words, number, kind, Moment::Before);
        assert_eq!(ended.signal, Some(9), "{ended:#?}");
        let (_, error) = refused(&world, words, Exit::Mismatch);
        assert!(error.contains("hint: pass --resume"), "{error}");
        plan(&world, &format!("{words} --resume"));
        plan(&world, &format!("{words} --restart"));
        world.run(&format!("{words} --resume")).succeeds().stdout
    };
    let archive = killed(
        "col backup Article -o out --batch-size 40 --workers 1",
        ("GET", "/v1/objects?class=Article&limit=40"),
        3,
    );
    let restore = format!(
        "col restore {} --name Copy --batch-size 40 --workers 1",
        archive.trim()
    );
    killed(&restore, ("POST", "/v1/batch/objects"), 3);
    killed(
        "col clear Copy --force --method by-id --batch-size 40",
        ("DELETE", "/v1/batch/objects"),
        2,
    );
}

#[test]
fn the_dry_run_of_a_backup_to_a_read_only_folder_ends_like_the_real_run() {
    let world = World::with_objects(3);
    std::fs::write(world.at("file"), "").unwrap();
    refused(&world, "col backup Article -o file", Exit::TargetRefused);
    refused(
        &world,
        "col backup Article -o file/below",
        Exit::TargetRefused,
    );
    plan(&world, "col backup Article -o new/below");
    assert!(!world.path().join("new").exists());
}

#[test]
fn the_dry_run_of_a_restore_into_a_definition_that_lacks_a_property_ends_like_the_real_run() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let properties = json!({"properties": [{"name": "title", "dataType": ["text"]}]});
    std::fs::write(world.at("patch.json"), properties.to_string()).unwrap();
    let restore = format!("col restore {} --name Copy", archive.display());
    let (_, error) = refused(
        &world,
        &format!("{restore} --schema-patch patch.json"),
        Exit::Incompatible,
    );
    assert!(
        error.contains("objects have the property `body`"),
        "{error}"
    );
}
