//! Writes references to a sandbox and checks the result, the calls that were used, and the effect of failures.
//!
//! The tests without failures can also run against a real server: `ELYSIACTL_TEST_URL=http://127.0.0.1:8080 cargo
//! test --lib references -- --include-ignored`. They create and delete only collections whose names start with
//! `ElysiactlLive`.

pub(super) mod world;

use serde_json::json;

use crate::job::{Bounds, Lane};
use crate::model::{Definition, Key, Renames};
use crate::pipe::Sink;
use crate::sandbox::{Activity, Fault, Rule, When};
use world::*;

/// Every kind of reference; two refer to a missing object.
fn books() -> Given {
    let first = json!({"title": "x", "by": list(&["Author/3", "Author/1", "Author/3"]), "sequel": list(&["Book/1", "Book/2"])});
    let second =
        json!({"sequel": list(&["Book/1"]), "about": list(&["Book/2", "Author/2", "5", "Book/2"])});
    let fourth = json!({"by": list(&["4"]), "once": list(&["Author/1", "Author/2", "Author/1"])});
    let dangling = json!({"sequel": list(&["Book/99", "Book/1", "Book/99"]), "once": []});
    Given::default()
        .with("", 1, first)
        .with("", 2, second)
        .with("", 3, json!({"title": "none"}))
        .with("", 4, fourth)
        .with("", 5, json!({"by": [], "once": list(&["Author/1"])}))
        .with("", 6, dangling)
}

async fn expect_books(world: &World, how: &str) {
    let expected: [(u128, &str, Option<&[&str]>); 12] = [
        (1, "by", Some(&["Author/3", "Author/1", "Author/3"])),
        (1, "sequel", Some(&["Book/1", "Book/2"])),
        (2, "sequel", Some(&["Book/1"])),
        (2, "about", Some(&["Book/2", "Author/2", "5", "Book/2"])),
        (2, "by", None),
        (3, "by", None),
        (4, "by", Some(&["Author/4"])),
        (4, "once", Some(&["Author/1", "Author/2", "Author/1"])),
        (5, "by", Some(&[])),
        (5, "once", Some(&["Author/1"])),
        (6, "sequel", Some(&["Book/99", "Book/1", "Book/99"])),
        (6, "once", Some(&[])),
    ];
    for (number, property, targets) in expected {
        let found = world.found("Book", "", number, property).await;
        let targets = targets.map(|list| list.iter().map(|target| (*target).to_owned()).collect());
        assert_eq!(found, targets, "{property} of {number}, {how}");
    }
}

#[tokio::test]
async fn new_objects_get_their_references_in_one_call_and_others_by_replacing() {
    // Some properties are always replaced: empty lists with the other lists of the object, and duplicates that the
    // server would drop.
    for (is_new, calls) in [(true, [2, 6, 1]), (false, [1, 10, 1])] {
        let world = World::new().await;
        let applied = write(&world.sink("Book", is_new).await, books()).await;
        expect_books(&world, &format!("new: {is_new}")).await;
        assert_eq!((applied.receipt.count, applied.receipt.accepted), (6, 6));
        assert_eq!(applied.rejects, []);
        assert_eq!(world.calls(), calls, "new: {is_new}");
    }
}

fn failure(status: u16) -> Fault {
    Fault::Status {
        status,
        retry_after: None,
        body: "{}".to_owned(),
    }
}

/// Faults before and after a request takes effect.
fn faults() -> [Fault; 8] {
    [
        Fault::ResetBefore,
        Fault::ResetAfter,
        Fault::EmptyBefore,
        Fault::EmptyAfter,
        Fault::Truncate(1),
        Fault::Proxy {
            status: 502,
            body: "<html></html>".to_owned(),
        },
        failure(503),
        failure(500),
    ]
}

#[tokio::test]
#[ignore = "thorough"]
async fn no_failure_of_any_call_doubles_or_loses_a_reference() {
    let objects = format!("/v1/objects/{}/", name("Book"));
    let calls = [
        ("POST", "/v1/batch/references"),
        ("PUT", &objects),
        ("PATCH", &objects),
        ("GET", "/v1/objects"),
    ];
    let mut struck = 0;
    for (method, path) in calls {
        for fault in faults() {
            for nth in 1..=3 {
                let how = format!("{fault:?} on {method} {path} number {nth}");
                let world = World::new().await;
                let rule = Rule::new(method, path, When::Nth(nth..=nth), fault.clone());
                let rule = world.sandbox().faults().add(rule);
                let applied = write(&world.sink("Book", true).await, books()).await;
                struck += world.sandbox().faults().struck(rule);
                world.sandbox().faults().clear();
                assert_eq!(applied.rejects, [], "{how}");
                expect_books(&world, &how).await;
            }
        }
    }
    assert!(struck > 50, "only {struck} requests met a fault");
}

#[tokio::test]
async fn a_batch_that_an_earlier_run_intended_is_never_appended() {
    let world = World::new().await;
    let sink = world.sink("Book", true).await;
    write(&sink, books()).await;
    let appended = world.calls()[0];
    let mut batch = books().into_repeated_batch(&sink);
    assert_eq!(sink.apply(&mut batch).await.unwrap().rejects, []);
    expect_books(&world, "written twice").await;
    assert_eq!(world.calls()[0], appended);
}

#[tokio::test]
async fn a_later_run_appends_only_to_objects_that_show_no_references() {
    let world = World::new().await;
    write(&world.sink("Book", true).await, books()).await;
    let appended = world.calls()[0];
    // The journal has forgotten the batch, its intent included; another object was never written.
    let later = world.sink("Book", true).await.after_an_earlier_run();
    let given = books().with("", 7, json!({"by": list(&["Author/7", "Author/7"])}));
    assert_eq!(write(&later, given).await.rejects, []);
    expect_books(&world, "written by two runs").await;
    let by = world.found("Book", "", 7, "by").await;
    assert_eq!(by.unwrap(), ["Author/7", "Author/7"]);
    assert_eq!(world.calls()[0], appended + 1);
}

async fn check_tenants(world: &World, is_new: bool) {
    world.store("Novel", "b", 20..=20).await;
    let by = list(&["Author/2", "Author/99", "Author/1", "Author/2"]);
    let given = Given::default()
        .with("a", 1, json!({"by": by, "sequel": list(&["Novel/2"])}))
        // The target exists only in the other tenant.
        .with("a", 2, json!({"sequel": list(&["Novel/20"])}))
        .with("b", 2, json!({"sequel": list(&["Novel/20"])}));
    let applied = write(&world.sink("Novel", is_new).await, given).await;
    assert_eq!((applied.receipt.accepted, applied.receipt.rejected), (1, 2));
    let named = applied.rejects.iter().map(|reject| reject.key.to_string());
    let expected = [1, 2].map(|number| format!("{}/a", id(number)));
    assert_eq!(named.collect::<Vec<_>>(), expected);
    let reason = &applied.rejects[0].reason;
    assert!(
        reason.contains("refuses 1 of 4 references in `by`"),
        "{reason}"
    );
    assert!(reason.contains(&id(99).to_string()), "{reason}");
    let found =
        async |tenant, number, property| world.found("Novel", tenant, number, property).await;
    let by = found("a", 1, "by").await;
    assert_eq!(by.unwrap(), ["Author/2", "Author/1", "Author/2"]);
    assert_eq!(found("a", 1, "sequel").await.unwrap(), ["Novel/2"]);
    assert_eq!(found("a", 2, "sequel").await, None);
    assert_eq!(found("b", 2, "sequel").await.unwrap(), ["Novel/20"]);
}

#[tokio::test]
async fn inside_a_tenant_references_without_a_target_are_named_and_the_others_written() {
    for is_new in [true, false] {
        check_tenants(&World::new().await, is_new).await;
    }
}

#[tokio::test]
#[ignore = "needs a server: set ELYSIACTL_TEST_URL"]
async fn a_real_server_takes_references_as_the_sandbox_does() {
    for is_new in [true, false] {
        let world = World::real().await;
        // The second time simulates a lost reply.
        for is_new in [is_new, false] {
            let applied = write(&world.sink("Book", is_new).await, books()).await;
            assert_eq!(applied.rejects, []);
            expect_books(&world, &format!("new: {is_new}")).await;
        }
        check_tenants(&world, is_new).await;
        world.remove().await;
    }
}

#[tokio::test]
async fn an_object_that_is_gone_is_named_and_not_created() {
    for is_new in [true, false] {
        let world = World::new().await;
        let by = || json!({"by": list(&["Author/1"])});
        let given = Given::default().with("", 10, by()).with("", 11, by());
        let applied = write(&world.sink("Book", is_new).await, given).await;
        assert_eq!(applied.rejects.len(), 1);
        assert_eq!(applied.rejects[0].key, Key::of(id(11)));
        assert!(applied.rejects[0].reason.contains("deleted"));
        assert_eq!(
            world.found("Book", "", 10, "by").await.unwrap(),
            ["Author/1"]
        );
        assert_eq!(world.sandbox().store().count(name("Book").as_str()), 10);
    }
}

#[tokio::test]
async fn references_follow_the_new_names_of_a_group() {
    let world = World::new().await;
    let renames = Renames::of([(name("Old"), name("Book")), (name("Book"), name("Author"))]);
    let sink = world.sink_with("Book", renames.unwrap()).await;
    let about = list(&["Book/1", "Old/1", "1"]);
    let properties = json!({"sequel": list(&["Old/1", "Old/2"]), "about": about});
    let given = Given::default().with("", 1, properties);
    assert_eq!(write(&sink, given).await.rejects, []);
    let found = async |property| world.found("Book", "", 1, property).await.unwrap();
    assert_eq!(found("sequel").await, ["Book/1", "Book/2"]);
    assert_eq!(found("about").await, ["Author/1", "Book/1", "1"]);
}

#[tokio::test]
async fn one_object_that_the_server_always_fails_at_is_named_and_the_others_are_written() {
    let world = World::new().await;
    let path = format!("/v1/objects/{}/{}/references/by", name("Book"), id(2));
    let rule = Rule::new("PUT", &path, When::Always, failure(500));
    world.sandbox().faults().add(rule);
    let by = || json!({"by": list(&["Author/1"])});
    let given = Given::default()
        .with("", 1, by())
        .with("", 2, by())
        .with("", 3, by());
    let applied = write(&world.sink("Book", false).await, given).await;
    assert_eq!(applied.rejects.len(), 1, "{:?}", applied.rejects);
    assert_eq!(applied.rejects[0].key, Key::of(id(2)));
    assert_eq!(
        world.found("Book", "", 3, "by").await.unwrap(),
        ["Author/1"]
    );
}

#[tokio::test]
async fn a_tenant_that_falls_asleep_stops_the_job() {
    let world = World::new().await;
    let store = world.sandbox().store();
    store.set_activity(name("Novel").as_str(), "a", Activity::Cold);
    let sink = world.sink("Novel", false).await;
    let given = Given::default().with("a", 1, json!({"by": list(&["Author/1"])}));
    let mut batch = sink.begin(&Lane::alone(Bounds::ALL_KEYS));
    sink.append(&mut batch, &given.page()).unwrap();
    let error = sink.apply(&mut batch).await.unwrap_err();
    assert!(!error.is_transient() && error.hint().is_some(), "{error}");
}

#[test]
fn the_definition_names_what_a_collection_refers_to() {
    let definition = Definition::parse(definition(CLASSES[1]).to_string()).unwrap();
    let references = definition.references().unwrap();
    assert_eq!(references.len(), 4);
    assert_eq!(references[1].name, "about");
    assert_eq!(references[1].targets(), [name("Author"), name("Book")]);
}
