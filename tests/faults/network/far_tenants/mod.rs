//! The small tenants of a server with a long round trip wait together, and every rule of their jobs still holds.
//!
//! The rules of a single page are tested beside `weaviate/read/source/small_tenants/mod.rs`.

mod costs;
pub(super) mod sweep;
mod trouble;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, RequestInfo, Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::World;
use support::status;

use crate::network::relay::Relay;

/// The first request for a tenant of a group that was counted with ten objects.
const GROUPED: &str = "/v1/objects?class=Article&limit=14&after=&";
/// The request with which a merge looks for ten objects in a tenant of `Copy`.
const LOOKUP: &str = "/v1/objects?class=Copy&limit=74&";
const MERGE: &str =
    "col restore --from backups --latest Article --name Copy --merge --on-conflict skip --force";

/// A local server on which `Article` has tenants with this many objects each. A read activates an inactive tenant.
fn world_with(settings: Settings, tenants: usize, objects: usize) -> World {
    let world = World::new(settings);
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantActivation": true});
    world.store().create(&definition).unwrap();
    for at in 0..tenants {
        world
            .store()
            .add_tenant("Article", &format!("t{at:03}"), Activity::Hot);
    }
    world.store().fill("Article", tenants * objects, 4, 1);
    world
}

fn world_of_small(tenants: usize) -> World {
    world_with(Settings::default(), tenants, 10)
}

/// Backs up `Article` to the folder `backups`, and restores it as `Copy`.
fn make_copy(world: &World) {
    world.run("col backup Article").succeeds();
    world
        .run("col restore --from backups --latest Article --name Copy")
        .succeeds();
}

/// Requires that the newest archive has the objects of `Article`.
#[track_caller]
fn assert_archived(world: &World) {
    world.sandbox.faults().clear();
    world.sandbox.set_round_trip(Duration::ZERO);
    world
        .run("col restore --from backups --latest Article --name Back")
        .succeeds();
    world.assert_equal("Article", "Back");
}

/// Measures how many requests of one kind the server has at the same time. It delays them, so that they overlap.
#[derive(Clone, Default)]
pub(super) struct Crowd(Arc<Mutex<CrowdState>>);

#[derive(Default)]
struct CrowdState {
    /// The limit of each request that has arrived and is not served, by its number.
    open: BTreeMap<u64, usize>,
    most_requests: usize,
    most_objects: usize,
}

impl Crowd {
    pub fn of(world: &World, method: &'static str, path: &'static str) -> Crowd {
        let late = Fault::Stall(Some(Duration::from_millis(150)));
        world
            .sandbox
            .faults()
            .add(Rule::new(method, path, When::Always, late));
        let crowd = Crowd::default();
        let shared = crowd.clone();
        world.sandbox.on_request(move |request| {
            if request.matches(method, path) {
                shared.note(request);
            }
        });
        crowd
    }

    fn note(&self, request: &RequestInfo) {
        let mut state = self.0.lock().unwrap();
        if request.status.is_some() {
            state.open.remove(&request.seq);
            return;
        }
        let limit = request
            .path
            .split('&')
            .find_map(|it| it.strip_prefix("limit="));
        state
            .open
            .insert(request.seq, limit.map_or(0, |it| it.parse().unwrap()));
        state.most_requests = state.most_requests.max(state.open.len());
        state.most_objects = state.most_objects.max(state.open.values().sum());
    }

    pub fn most_requests(&self) -> usize {
        self.0.lock().unwrap().most_requests
    }

    /// The most objects that the requests have asked for together.
    fn most_objects(&self) -> usize {
        self.0.lock().unwrap().most_objects
    }
}

/// The number of tenants of `collection` whose end a group has proven by an empty page.
fn ends_proven_in_groups(world: &World, collection: &str) -> usize {
    let start = format!("/v1/objects?class={collection}&limit=1&after=");
    let is_proof = |it: &&RequestInfo| it.matches("GET", &start) && !it.path.contains("after=&");
    world.sandbox.requests().iter().filter(is_proof).count()
}

#[test]
fn a_backup_reads_the_small_tenants_of_a_remote_server_together() {
    let world = world_of_small(12).far_away();
    let pages = Crowd::of(&world, "GET", GROUPED);
    world.run("col backup Article --workers 1").succeeds();
    assert!(pages.most_requests() > 1);
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn listings_that_check_a_read_are_grouped_and_end_each_tenant_with_an_empty_page() {
    for (words, collections) in [
        ("col backup Article", &["Article"][..]),
        ("col check Article", &["Article"]),
        ("col clear Article --where views<0 --force", &["Article"]),
        ("col copy Article Copy", &["Article", "Copy"]),
    ] {
        let world = world_of_small(20).far_away();
        // A backup lists the ids only if the counts have changed, and a clear only if it has something to delete.
        let store = world.store().clone();
        let first = store.dump("Article").remove(0);
        let mut chosen = (*store.object("Article", &first.tenant, first.id).unwrap()).clone();
        chosen.properties = json!({"views": -1}).to_string().into();
        store.put("Article", &first.tenant, first.id, Some(chosen));
        if words.contains("backup") {
            world.at_request(1, ("GET", GROUPED), move || {
                store.put("Article", &first.tenant, first.id, None)
            });
        }

        world.run(words).succeeds();
        for collection in collections {
            let proven = ends_proven_in_groups(&world, collection);
            assert!(proven >= 18, "{words}: {proven} in `{collection}`");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_check_goes_on_without_sizes_and_never_lists_objects_to_get_them() {
    let world = world_of_small(10).far_away();
    let count = Rule::new("POST", "/v1/graphql", When::Nth(1..=1), status(500));
    world.sandbox.faults().add(count);
    world
        .run("col check Article")
        .succeeds()
        .assert_has("100 objects");
    assert_eq!(world.sandbox.count("GET", GROUPED), 0);

    let settings = Settings {
        graphql: false,
        ..Settings::default()
    };
    let world = world_with(settings, 10, 10).far_away();
    world
        .sandbox
        .faults()
        .add(Rule::grpc("Aggregate", When::Always, status(501)));
    world
        .run("col check Article")
        .succeeds()
        .assert_has("100 objects");
    assert_eq!(
        world
            .sandbox
            .count("GET", "/v1/objects?class=Article&limit=1000&"),
        0
    );
}

#[test]
#[ignore = "thorough"]
fn no_group_activates_a_tenant_that_was_deactivated_before_its_page() {
    for flag in ["--skip-inactive", "--activate-tenants"] {
        let world = world_of_small(24).far_away();
        let store = world.store().clone();
        store.set_activity("Article", "t013", Activity::Cold);
        world.at_request(1, ("GET", GROUPED), move || {
            store.set_activity("Article", "t019", Activity::Cold);
        });
        let ended = world.run(&format!(
            "col backup Article --workers 1 --batch-size 60 {flag}"
        ));

        let mut inactive = world.store().tenants("Article");
        inactive.retain(|_, activity| *activity == Activity::Cold);
        assert_eq!(
            Vec::from_iter(inactive.keys()),
            ["t013", "t019"],
            "{flag}: {ended:#?}"
        );
        assert!(world.sandbox.count("GET", GROUPED) >= 16, "{flag}");
        ended.succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_looks_up_eight_tenants_of_a_remote_server_at_once_and_one_of_a_local_server() {
    for (is_far, expected) in [(false, 1..=1), (true, 5..=8)] {
        let world = world_of_small(12);
        make_copy(&world);
        if is_far {
            world.move_far_away();
        }
        let lookups = Crowd::of(&world, "GET", LOOKUP);
        world.run(&format!("{MERGE} --workers 1")).succeeds();
        assert!(
            expected.contains(&lookups.most_requests()),
            "{}",
            lookups.most_requests()
        );
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_keeps_what_is_written_to_one_tenant_while_the_lookup_of_another_is_late() {
    let world = world_of_small(6);
    make_copy(&world);
    let store = world.store();
    let missing = store.dump("Copy").remove(0);
    let mut theirs = (*store.object("Copy", &missing.tenant, missing.id).unwrap()).clone();
    store.put("Copy", &missing.tenant, missing.id, None);
    world.move_far_away();
    let writes = world.sandbox.count("POST", "/v1/batch/objects");

    let running = world.start_held(&format!("{MERGE} --workers 1"), 6, ("GET", LOOKUP));
    // The other lookups end, and become older than a second.
    assert!(!running.ends_within(Duration::from_millis(1_500)));
    assert_eq!(world.sandbox.count("POST", "/v1/batch/objects"), writes);
    theirs.properties = json!({"title": "of an application"}).to_string().into();
    theirs.updated = jiff::Timestamp::now().as_millisecond();
    store.put("Copy", &missing.tenant, missing.id, Some(theirs.clone()));
    world.sandbox.faults().clear();

    running.wait().succeeds();
    let kept = store.object("Copy", &missing.tenant, missing.id).unwrap();
    assert_eq!(kept.properties, theirs.properties);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_deleted_during_the_lookups_of_a_merge_is_reported_as_on_a_local_server() {
    let [near, far] = [false, true].map(|is_far| {
        let world = world_of_small(6);
        make_copy(&world);
        if is_far {
            world.move_far_away();
        }
        let store = world.store().clone();
        let third = "/v1/objects?class=Copy&limit=74&after=";
        world.at_request(1, ("GET", third), move || {
            store.remove_tenant("Copy", "t003")
        });
        let ended = world.run(&format!("{MERGE} --workers 1"));
        let lines = ended.stderr.lines().chain(ended.stdout.lines());
        let about = Vec::from_iter(lines.filter(|it| it.contains("t003")).map(str::to_owned));
        (ended.code, about, world.store().dump("Copy"))
    });
    assert!(!near.1.is_empty());
    assert_eq!(near, far);
}

#[test]
#[ignore = "thorough"]
fn a_failed_lookup_begins_no_other_and_waits_for_those_that_have_begun() {
    let world = world_of_small(20);
    make_copy(&world);
    world.move_far_away();
    let faults = world.sandbox.faults();
    let lookups = faults.add(Rule::new(
        "GET",
        LOOKUP,
        When::Nth(2..=8),
        Fault::Stall(None),
    ));
    let failures = faults.add(Rule::new("GET", LOOKUP, When::Always, status(403)));

    let running = world.start(&format!("{MERGE} --workers 1"));
    world.wait_until_struck(lookups);
    assert!(!running.ends_within(Duration::from_secs(1)));
    faults.release();
    assert_ne!(running.wait().code, Some(0));
    // The lookups that have begun go on to read the objects, with the same limit.
    assert!(faults.struck(failures) <= 8, "{}", faults.struck(failures));
}

#[test]
#[ignore = "thorough"]
fn more_than_eight_tenants_are_flushed_at_once_only_if_they_are_remote_and_small() {
    for (is_far, objects, expected) in [(false, 10, 1..=8), (true, 10, 9..=32), (true, 201, 1..=8)]
    {
        let world = world_with(Settings::default(), 16, objects);
        world.run("col backup Article").succeeds();
        if is_far {
            world.move_far_away();
        }
        let flushes = Crowd::of(&world, "DELETE", "/v1/batch/objects");
        world
            .run("col restore --from backups --latest Article --name Copy")
            .succeeds();
        let most = flushes.most_requests();
        assert!(expected.contains(&most), "{is_far}, {objects}: {most}");
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_check_searches_more_remote_tenants_at_once_but_reads_the_objects_of_only_eight() {
    for (is_far, expected) in [(false, 1..=8), (true, 9..=32)] {
        let world = world_of_small(40);
        if is_far {
            world.move_far_away();
        }
        let reads = Crowd::of(&world, "GET", "/v1/objects?class=Article&limit=100&");
        let searches = Crowd::of(&world, "POST", "/v1/graphql");
        world.run("col check Article").succeeds();
        assert!(
            (2..=8).contains(&reads.most_requests()),
            "{}",
            reads.most_requests()
        );
        assert!(
            expected.contains(&searches.most_requests()),
            "{}",
            searches.most_requests()
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_group_asks_for_no_more_than_the_rate_allows_one_request() {
    let world = world_of_small(30).far_away();
    let pages = Crowd::of(&world, "GET", GROUPED);
    world
        .run("col backup Article --workers 1 --rate 200/s")
        .succeeds();
    // One request may take half a second of the rate.
    assert!(
        (28..=100).contains(&pages.most_objects()),
        "{}",
        pages.most_objects()
    );
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn a_gateway_that_refuses_a_group_gets_fewer_requests_at_once_and_no_page_twice() {
    let world = world_of_small(64).far_away();
    let refusal = Rule::new("GET", GROUPED, When::Nth(1..=32), status(429));
    world.sandbox.faults().add(refusal);
    let pages = Crowd::of(&world, "GET", GROUPED);
    world
        .run("col backup Article --workers 1 --batch-size 1000 --transport rest")
        .succeeds();
    assert!(pages.most_requests() < 28, "{}", pages.most_requests());
    assert_eq!(world.sandbox.count("GET", GROUPED), 32 + 64);
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn no_reply_of_a_group_times_out_on_a_slow_connection() {
    let world = world_of_small(32);
    let store = world.store();
    for object in store.dump("Article") {
        let mut large = (*store.object("Article", &object.tenant, object.id).unwrap()).clone();
        large.properties = json!({"body": "x".repeat(2_500)}).to_string().into();
        store.put("Article", &object.tenant, object.id, Some(large));
    }
    world.move_far_away();
    // All tenants together need 17 seconds.
    let slow = Relay::narrow(&world.sandbox.url(), 50_000).url;
    let words = format!(
        "col backup Article --workers 1 --retry-for 1s --timeout 8s --transport rest --url {slow}"
    );
    let ended = world.run(&words).succeeds();
    assert!(!ended.has("timed out") && !ended.has("retry"), "{ended:#?}");
    let grouped = world.sandbox.count("GET", GROUPED);
    assert!((20..=32).contains(&grouped), "{grouped}");
    assert_archived(&world);
}
