//! `col copy` on the command line: to another name and another server, killed and resumed, and with a source that changes.

use std::io::{Read, Write};
use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition, sample_id};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const LAST_PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article");

/// The words that copy `Article` to the server of `target`.
fn to(target: &World, rest: &str) -> String {
    let url = target.sandbox.url();
    format!("col copy Article Article --target-url {url} --batch-size 20 {rest}")
}

pub fn empty() -> World {
    World::over(Settings::default(), Store::new())
}

/// `Article` with three tenants; the last one is inactive.
fn with_tenants() -> World {
    let world = empty();
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["amber", "blue", "coral"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 90, 4, 1);
    world
        .store()
        .set_activity("Article", "coral", Activity::Cold);
    world
}

#[test]
#[ignore = "thorough"]
fn a_copy_under_another_name_is_equal() {
    let world = World::with_objects(120);
    world.store().add_alias("News", "Article");
    let ended = world.run("col copy Article Copy --verify").succeeds();
    world.assert_equal("Article", "Copy");
    assert_eq!(world.store().aliases()["News"], "Article", "{ended:#?}");
    world.run("col diff Article Copy").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_copy_on_another_server_has_the_same_tenants_states_and_aliases() {
    let world = with_tenants();
    let other = empty();
    world.store().add_alias("News", "Article");
    let before = world.store().tenants("Article");
    world.run(&to(&other, "")).exits(Exit::SourceRefused);
    assert!(other.store().collections().is_empty());
    world
        .run(&to(&other, "--activate-tenants --verify"))
        .succeeds();
    assert_eq!(other.store().tenants("Article"), before);
    assert_eq!(world.store().tenants("Article"), before);
    assert_eq!(other.store().aliases()["News"], "Article");
    for store in [world.store(), other.store()] {
        store.set_activity("Article", "coral", Activity::Hot);
    }
    assert!(world.store().dump("Article") == other.store().dump("Article"));
}

#[test]
#[ignore = "thorough"]
fn a_killed_copy_continues_and_repeats_at_most_one_batch() {
    for moment in [Moment::Before, Moment::After] {
        let world = World::with_objects(120);
        let other = empty();
        let words = to(&other, "--workers 1");
        // The target gets the batches, and the source is asked for pages.
        world.run_killed(&words, 5, LAST_PAGES, moment);
        let job = world.unfinished().unwrap();
        world.run(&words).exits(Exit::Mismatch);
        world
            .run(&format!("jobs resume {job} --batch-size 20"))
            .succeeds();
        assert!(world.store().dump("Article") == other.store().dump("Article"));
        let writes = other.writes();
        let batches = writes
            .iter()
            .filter(|it| *it == "POST /v1/batch/objects")
            .count();
        // A batch in doubt is sent twice more: with nudges, and as it is.
        assert!((6..=8).contains(&batches), "{batches} batches");
    }
}

/// Until the first batch is committed, nothing identifies a collection with tenants.
#[test]
#[ignore = "thorough"]
fn a_copy_killed_before_or_after_its_first_write_continues() {
    for (kind, moment) in [
        (("POST", "/v1/schema"), Moment::Before),
        (("POST", "/v1/schema"), Moment::After),
        (("POST", "/v1/schema/Article/tenants"), Moment::Before),
        (("POST", "/v1/schema/Article/tenants"), Moment::After),
        (BATCH, Moment::Before),
        (BATCH, Moment::After),
    ] {
        let world = with_tenants();
        let other = empty();
        let words = to(&other, "--activate-tenants --resume");
        other.kill_command(world.command(&words), 1, kind, moment);
        assert!(world.unfinished().is_some(), "{kind:?} {moment:?}");
        world.run(&words).succeeds();
        assert_eq!(
            world.store().tenants("Article"),
            other.store().tenants("Article")
        );
        assert_eq!(other.store().count("Article"), 90, "{kind:?} {moment:?}");
    }
}

#[test]
#[ignore = "thorough"]
fn changes_of_the_source_during_the_copy_are_counted() {
    let world = World::with_objects(120);
    let other = empty();
    let store = world.store().clone();
    world.at_request(5, LAST_PAGES, move || {
        store.fill("Article", 3, 4, 7);
    });
    let ended = world
        .run(&to(&other, "--workers 1"))
        .exits(Exit::Incomplete);
    let missing = 123 - other.store().count("Article");
    assert!(missing > 0, "{ended:#?}");
    let words = format!("missing in the target: {missing} object");
    assert!(ended.stderr.contains(&words), "{ended:#?}");
}

/// Each way to continue or to end a job whose source or target was deleted and re-created in the meantime.
#[test]
#[ignore = "thorough"]
fn another_source_or_target_with_the_same_name_is_never_taken_for_that_of_the_job() {
    // The last number is the exit code for another source, the one before it for another target.
    for (way, target_code, source_code) in [
        ("COPY --resume", Exit::Mismatch, Exit::Mismatch),
        ("COPY --resume --dry-run", Exit::Mismatch, Exit::Mismatch),
        ("COPY --restart --dry-run", Exit::Mismatch, Exit::Done),
        ("jobs resume JOB", Exit::Mismatch, Exit::Mismatch),
        ("COPY --restart --force", Exit::Mismatch, Exit::Done),
        ("jobs cancel JOB", Exit::Done, Exit::Done),
        (
            "jobs cancel JOB --remove-target --force",
            Exit::Mismatch,
            Exit::Done,
        ),
    ] {
        for (is_source, code) in [(false, target_code), (true, source_code)] {
            let world = World::with_objects(120);
            let other = empty();
            let words = to(&other, "--workers 1");
            world.run_killed(&words, 5, LAST_PAGES, Moment::Before);
            let changed = if is_source { &world } else { &other };
            changed
                .store()
                .restore(&World::with_objects(90).store().snapshot());
            let before = other.writes().len();
            let job = world.unfinished().unwrap();
            let way = way.replace("COPY", &words).replace("JOB", &job);
            let ended = world.run(&way).exits(code);
            if !is_source {
                if !way.contains("--dry-run") {
                    assert!(!ended.stderr.contains("pass --restart"), "{ended:#?}");
                }
                assert_eq!(other.writes().len(), before, "{way}");
                assert_eq!(other.store().count("Article"), 90, "{way}");
            }
        }
    }
}

/// An object that is deleted before its batch is repeated is missing in neither collection.
#[test]
#[ignore = "thorough"]
fn an_object_deleted_before_its_batch_is_repeated_is_no_loss() {
    let world = World::with_objects(60);
    let other = empty();
    let words = to(&other, "--workers 1 --resume");
    other.kill_command(world.command(&words), 2, BATCH, Moment::Before);
    let copied = other.store().dump("Article");
    let left = world.store().dump("Article");
    let next = left.iter().find(|object| !copied.contains(object)).unwrap();
    let path = format!("/v1/objects/Article/{}", next.id);
    request(&world, "DELETE", &path, "");
    let ended = world.run(&words).succeeds();
    assert!(
        ended.stderr.contains("not copied: 1 object deleted"),
        "{ended:#?}"
    );
    assert!(world.store().dump("Article") == other.store().dump("Article"));
}

#[test]
#[ignore = "thorough"]
fn copies_that_cannot_work_are_refused_before_anything_is_written() {
    let world = World::with_objects(10);
    let other = World::with_objects(10);
    let itself = to(&world, "--merge --force").replace("127.0.0.1", "localhost");
    for (words, code) in [
        ("col copy Article Article".to_owned(), Exit::Usage),
        (itself, Exit::Usage),
        ("col copy Article ./a.json".to_owned(), Exit::Usage),
        ("col copy Nine Ten".to_owned(), Exit::NotFound),
        (to(&other, ""), Exit::TargetRefused),
        (to(&other, "--merge"), Exit::Declined),
        (to(&other, "--merge --dry-run"), Exit::Done),
        ("col copy Article Copy --dry-run".to_owned(), Exit::Done),
    ] {
        world.run(&words).exits(code);
        assert_eq!((world.writes().len(), other.writes().len()), (0, 0));
    }
    world.run(&to(&other, "--merge --force")).succeeds();
}

#[test]
fn a_pattern_without_a_target_server_names_the_missing_flag() {
    let ended = World::with_objects(1)
        .run("col copy Art* Copy")
        .exits(Exit::Usage);
    assert!(ended.stderr.contains("needs --to"), "{ended:#?}");
}

#[test]
fn a_merge_into_the_source_under_another_address_is_refused() {
    for world in [World::with_objects(10), with_tenants()] {
        for rest in ["--force", "--dry-run"] {
            let words = to(&world, &format!("--merge --skip-inactive {rest}"));
            // Connections to this address reach the loopback interface.
            let ended = world
                .run(&words.replace("127.0.0.1", "0.0.0.0"))
                .exits(Exit::Usage);
            assert!(ended.stderr.contains("the same collection"), "{ended:#?}");
        }
        assert!(world.writes().is_empty());
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_into_an_earlier_copy_with_tenants_is_allowed() {
    let world = with_tenants();
    let other = empty();
    let ended = world.run(&to(&other, "--skip-inactive")).succeeds();
    let server = format!("writes to {}", other.sandbox.url());
    assert!(ended.stderr.contains(&server), "{ended:#?}");
    world
        .run(&to(&other, "--skip-inactive --merge --force"))
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn references_lead_to_the_new_name_or_to_a_collection_at_the_target() {
    let world = empty();
    let other = empty();
    world.store().fill("Author", 5, 4, 1);
    let id = |name: &str, at| sample_id(name, 1, at);
    let mut definition = sample_definition("Article");
    let properties = definition["properties"].as_array_mut().unwrap();
    properties.push(json!({"name": "by", "dataType": ["Author"]}));
    properties.push(json!({"name": "next", "dataType": ["Article"]}));
    let beacon = |name: &str, at: usize| json!([{"beacon": format!("weaviate://localhost/{name}/{}", id(name, at))}]);
    let objects: Vec<_> = (0..40)
        .map(|at| {
            let properties =
                json!({"by": beacon("Author", at % 5), "next": beacon("Article", (at + 1) % 40)});
            json!({"id": id("Article", at), "properties": properties})
        })
        .collect();
    let document = json!({"schema": definition, "objects": objects}).to_string();
    std::fs::write(world.path().join("made.json"), document).unwrap();
    world.run("col restore ./made.json").succeeds();

    world.run("col copy Article Copy --verify").succeeds();
    world.run("col diff Article Copy").succeeds();

    let ended = world.run(&to(&other, "")).exits(Exit::Incompatible);
    assert!(ended.stderr.contains("`Author`"), "{ended:#?}");

    let url = other.sandbox.url();
    world
        .run(&format!("col copy Author Author --target-url {url}"))
        .succeeds();
    world.run(&to(&other, "--verify")).succeeds();
    world
        .run(&format!("col diff Article Article --target-url {url}"))
        .succeeds();

    // The target's own references are never replaced in objects that it keeps.
    let kept = json!({"class": "Article", "id": id("Article", 0), "properties": {"by": beacon("Author", 3)}});
    let body = json!({"objects": [kept]}).to_string();
    let address = url.replace("http://", "").parse().unwrap();
    support::post(address, "/v1/batch/objects", &body);
    let before = other.store().dump("Article");
    for policy in ["skip", "newer"] {
        request(
            &other,
            "DELETE",
            &format!("/v1/objects/Article/{}", id("Article", 1)),
            "",
        );
        let merge = format!("--merge --force --on-conflict {policy}");
        let ended = world.run(&to(&other, &merge)).succeeds();
        assert!(other.store().dump("Article") == before, "{ended:#?}");
    }
}

#[test]
fn a_cancelled_copy_removes_its_target_on_request() {
    let world = World::with_objects(120);
    let other = empty();
    world.run_killed(&to(&other, "--workers 1"), 5, LAST_PAGES, Moment::Before);
    let job = world.unfinished().unwrap();
    world
        .run(&format!("jobs cancel {job} --remove-target --force"))
        .succeeds();
    assert!(other.store().collections().is_empty());
    assert_eq!(world.store().count("Article"), 120);
    assert!(world.jobs().is_empty());
}

/// Sends a request to the server of `world` as an application would.
pub fn request(world: &World, method: &str, path: &str, body: &str) {
    let address = world.sandbox.url().replace("http://", "");
    let mut stream = std::net::TcpStream::connect(&address).unwrap();
    let text = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(text.as_bytes()).unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).unwrap();
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

/// Holds a copy after its first pages, and adds, changes and deletes objects of the source.
fn copy_of_busy_source(rest: &str) -> (World, World, Ended) {
    let world = World::with_objects(120);
    let other = empty();
    let running = world.start_held(&to(&other, &format!("--workers 1 {rest}")), 6, LAST_PAGES);
    world.store().fill("Article", 3, 4, 7);
    let id = |at| sample_id("Article", 1, at);
    for at in 0..4 {
        let object = json!({"class": "Article", "id": id(at), "properties": {"title": "new"}, "vector": [1, 2, 3, 4]});
        let body = json!({"objects": [object]}).to_string();
        request(&world, "POST", "/v1/batch/objects", &body);
    }
    for at in 4..20 {
        let path = format!("/v1/objects/Article/{}", id(at));
        request(&world, "DELETE", &path, "");
    }
    world.sandbox.faults().clear();
    let ended = running.wait();
    (world, other, ended)
}

#[test]
#[ignore = "thorough"]
fn changes_of_the_source_are_followed_with_catch_up() {
    let (world, other, ended) = copy_of_busy_source("--catch-up --switch-alias Current");
    let ended = ended.succeeds();
    assert!(ended.stderr.contains("copied again"), "{ended:#?}");
    assert!(world.store().dump("Article") == other.store().dump("Article"));
    assert_eq!(other.store().aliases()["Current"], "Article");
}

#[test]
#[ignore = "thorough"]
fn an_incomplete_copy_does_not_change_the_alias() {
    let (_world, other, ended) = copy_of_busy_source("--switch-alias Current");
    let ended = ended.exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("the alias was not changed"),
        "{ended:#?}"
    );
    assert!(other.store().aliases().is_empty());
}

#[test]
fn an_alias_is_moved_to_the_copy() {
    let world = World::with_objects(20);
    world.store().add_alias("Current", "Article");
    world
        .run("col copy Article Copy --switch-alias Current")
        .succeeds();
    assert_eq!(world.store().aliases()["Current"], "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_change_at_either_end_is_noticed_although_the_counts_are_equal() {
    for (method, name, code, words) in [
        (
            "PUT",
            "Article",
            Exit::Incomplete,
            "not up to date in the target: 1",
        ),
        (
            "DELETE",
            "Article",
            Exit::Incomplete,
            "only in the target: 1",
        ),
        (
            "DELETE",
            "Copy",
            Exit::Difference,
            "missing in the target: 1",
        ),
    ] {
        let world = World::with_objects(120);
        world.store().advance_clock(Duration::from_hours(1));
        let id = world.store().dump("Article")[3].id;
        let running = world.start_held(
            "col copy Article Copy --batch-size 20 --workers 1",
            3,
            BATCH,
        );
        let object = json!({"class": name, "id": id, "properties": {"title": "new"}, "vector": [1, 2, 3, 4]});
        request(
            &world,
            method,
            &format!("/v1/objects/{name}/{id}"),
            &object.to_string(),
        );
        if method == "DELETE" {
            world.store().fill(name, 1, 4, 7);
        }
        world.sandbox.faults().clear();
        let ended = running.wait().exits(code);
        assert!(ended.stderr.contains(words), "{ended:#?}");
    }
}
