//! Every way to write a collection gives each reference once, and leaves the server's indexes right, although the
//! server treats an append differently from every other write.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, Store, When};
use rustix::process::Signal;
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

const APPEND: (&str, &str) = ("POST", "/v1/batch/references");
const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Copy");
const OUTDATED: &str = "of `Copy` got a reference to a missing object";
/// The objects up to this one have no references, and are the targets of the others.
const LAST_PLAIN: u128 = 3;
const LAST: u128 = 7;
const MISSING: u128 = 999;

/// The ways to fill `Copy` with the objects of `Doc`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Restore,
    Merge,
    Replacement,
    Copy,
    MergingCopy,
    Sync,
}

const WAYS: [Way; 6] = [
    Way::Restore,
    Way::Merge,
    Way::Replacement,
    Way::Copy,
    Way::MergingCopy,
    Way::Sync,
];

/// `Doc`, in which four objects have the same list, and the command that writes it to `Copy`.
struct Scene {
    world: World,
    tenant: &'static str,
    command: String,
}

fn beacons(class: &str, targets: &[u128]) -> Value {
    let beacon = |id: &u128| json!({"beacon": format!("weaviate://localhost/{class}/{}", Uuid::from_u128(*id))});
    targets.iter().map(beacon).collect()
}

impl Scene {
    /// With tenants in the `schema`, the objects are in the tenant `a`. The object [`MISSING`] is deleted.
    fn new(way: Way, schema: &Value, targets: &[u128]) -> Self {
        Scene::over(Store::new(), way, schema, targets)
    }

    /// Like [`Scene::new`], on a server with this empty store.
    fn over(store: Store, way: Way, schema: &Value, targets: &[u128]) -> Self {
        let settings = Settings {
            modules: vec!["text2vec-ollama".to_owned()],
            ..Settings::default()
        };
        let world = World::over(settings, store);
        let has_tenants = schema["multiTenancyConfig"].is_object();
        let tenant = if has_tenants { "a" } else { "" };
        let create = |class: &str| {
            let mut schema = schema.clone();
            schema["class"] = class.into();
            if schema["vectorizer"].is_null() {
                schema["vectorizer"] = "none".into();
            }
            schema["properties"] = json!([{"name": "next", "dataType": [class]}]);
            let reply = support::post(world.sandbox.addr(), "/v1/schema", &schema.to_string());
            assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
            if has_tenants {
                world.store().add_tenant(class, tenant, Activity::Hot);
            }
        };

        create("Doc");
        for id in [MISSING].into_iter().chain(1..=LAST) {
            let mut object = json!({"class": "Doc", "tenant": tenant, "id": Uuid::from_u128(id), "vector": [1, id]});
            if (LAST_PLAIN + 1..=LAST).contains(&id) {
                object["properties"] = json!({"next": beacons("Doc", targets)});
            }
            let body = json!({"objects": [object]}).to_string();
            let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
            assert!(reply.contains("SUCCESS"), "{reply}");
        }
        let missing = Uuid::from_u128(MISSING);
        world.store().put("Doc", tenant, missing, None);
        // A copy reads objects that were just written once more.
        world.store().advance_clock(Duration::from_mins(10));

        if matches!(way, Way::Merge | Way::Replacement | Way::MergingCopy) {
            create("Copy");
        }
        let restore = || {
            let archive = world.run("col backup Doc -o out").path();
            format!("col restore {} --name Copy", archive.display())
        };
        let command = match way {
            Way::Restore => restore() + " --resume",
            Way::Merge => restore() + " --merge --force --resume",
            Way::Replacement => restore() + " --replace --force --resume",
            Way::Copy => "col copy Doc Copy --resume".to_owned(),
            Way::MergingCopy => "col copy Doc Copy --merge --force --resume".to_owned(),
            Way::Sync => "col copy Doc Copy --sync".to_owned(),
        } + " --workers 1";
        Scene {
            world,
            tenant,
            command,
        }
    }

    fn run(&self) -> Ended {
        self.world.run(&self.command)
    }

    /// Runs the job on lists with a missing target, in a collection that indexes null states. A tenant gets no append,
    /// and any other target is incomplete.
    #[track_caller]
    fn run_with_missing_target(&self) {
        if self.tenant.is_empty() {
            let ended = self.run().exits(Exit::Incomplete);
            ended.assert_has_words(&format!("because 4 objects {OUTDATED}"));
        } else {
            self.run().succeeds();
            assert_eq!(self.world.sandbox.count(APPEND.0, APPEND.1), 0);
        }
    }

    /// Makes the first append continue for longer than a retry or a resume needs, after its connection was cut. With
    /// `is_killed`, also runs the job up to that append and kills it.
    fn lose_first_append(&self, is_killed: bool) {
        let pace = Duration::from_millis(200);
        self.world.sandbox.faults().slow_down_cut_appends(pace);
        if is_killed {
            self.world
                .run_killed(&self.command, 1, APPEND, Moment::After);
        } else {
            self.cut_first_append(Fault::ResetAfter);
        }
    }

    fn cut_first_append(&self, fault: Fault) {
        let rule = Rule::new(APPEND.0, APPEND.1, When::Nth(1..=1), fault);
        self.world.sandbox.faults().add(rule);
    }

    /// Checks the lists and the vectors of `Copy`, once the server has finished every append.
    #[track_caller]
    fn assert_lists(&self, expected: &[u128]) {
        let since = Instant::now();
        while self.world.sandbox.faults().is_appending() {
            assert!(since.elapsed().as_secs() < 60, "an append is stuck");
            std::thread::sleep(Duration::from_millis(5));
        }
        for id in LAST_PLAIN + 1..=LAST {
            let store = self.world.store();
            let object = store.object("Copy", self.tenant, Uuid::from_u128(id));
            let object = object.unwrap();
            let properties: Value = serde_json::from_str(&object.properties).unwrap();
            let references = properties["next"].as_array().into_iter().flatten();
            let ids = references.filter_map(|it| it["beacon"].as_str()?.rsplit('/').next());
            let ids = Vec::from_iter(ids.map(|id| Uuid::parse_str(id).unwrap().as_u128()));
            assert_eq!(ids, expected, "object {id} after {}", self.command);
            assert_eq!(object.vector.as_deref(), Some(&[1.0, id as f32][..]));
        }
    }

    /// Checks that the server's filter for a null list matches only the objects without references.
    #[track_caller]
    fn assert_null_filter_is_right(&self) {
        let filter = json!({"operator": "IsNull", "path": ["next"], "valueBoolean": true});
        let body = json!({"match": {"class": "Copy", "where": filter}, "dryRun": true});
        let path = format!("/v1/batch/objects?tenant={}", self.tenant);
        let reply = support::send(
            self.world.sandbox.addr(),
            "DELETE",
            &path,
            &body.to_string(),
        );
        let expected = format!("\"matches\":{LAST_PLAIN},");
        assert!(reply.contains(&expected), "{}: {reply}", self.command);
    }

    /// Writes an object to `Doc` as an application does.
    fn write_to_source(&self, id: u128, targets: &[u128]) {
        let store = self.world.store();
        let template = store.object("Doc", self.tenant, Uuid::from_u128(LAST));
        let mut object = (*template.unwrap()).clone();
        object.properties = json!({"next": beacons("Doc", targets)}).to_string().into();
        object.vector = Some([1.0, id as f32].into());
        object.updated += 1_000;
        store.put("Doc", self.tenant, Uuid::from_u128(id), Some(object));
    }

    /// Lets an application change a list of `Copy` before each listing. Returns the number of listings.
    fn keep_changing_a_list(&self) -> Arc<AtomicU64> {
        let store = self.world.store().clone();
        let listings = Arc::new(AtomicU64::new(0));
        let count = listings.clone();
        self.world.sandbox.on_request(move |request| {
            let id = Uuid::from_u128(LAST);
            if request.status.is_none()
                && request.matches(LISTING.0, LISTING.1)
                && let Some(object) = store.object("Copy", "", id)
            {
                let target = 1_000 + count.fetch_add(1, Ordering::Relaxed);
                let mut object = (*object).clone();
                let properties = json!({"next": beacons("Copy", &[target.into()])});
                object.properties = properties.to_string().into();
                store.put("Copy", "", id, Some(object));
            }
        });
        listings
    }
}

fn with_null_states() -> Value {
    json!({"invertedIndexConfig": {"indexNullState": true}})
}

fn check_null_filter(way: Way) {
    let scene = Scene::new(way, &with_null_states(), &[1, 2]);
    assert!(!scene.run().succeeds().has(OUTDATED));
    scene.assert_lists(&[1, 2]);
    scene.assert_null_filter_is_right();
}

#[test]
fn a_restored_list_is_not_null_for_a_filter() {
    check_null_filter(Way::Restore);
}

#[test]
fn a_long_list_is_replaced_and_a_short_one_appended() {
    for (length, appends) in [(100, 1), (101, 0)] {
        let targets = vec![1; length];
        let scene = Scene::new(Way::Merge, &json!({}), &targets);
        scene.run().succeeds();
        scene.assert_lists(&targets);
        assert_eq!(scene.world.sandbox.count(APPEND.0, APPEND.1), appends);
    }
}

fn with_tenants() -> Value {
    json!({"multiTenancyConfig": {"enabled": true}})
}

/// The number of appends with which four lists of 40 references are written.
fn count_appends(store: Store, way: Way, schema: &Value) -> usize {
    let targets = [1; 40];
    let scene = Scene::over(store, way, schema, &targets);
    scene.run().succeeds();
    scene.assert_lists(&targets);
    scene.world.sandbox.count(APPEND.0, APPEND.1)
}

#[test]
fn only_with_tenants_on_a_cluster_an_append_is_short() {
    let cluster = || Store::cluster(2);
    assert_eq!(count_appends(cluster(), Way::Restore, &with_tenants()), 2);
    assert_eq!(count_appends(cluster(), Way::Restore, &json!({})), 1);
    assert_eq!(
        count_appends(Store::new(), Way::Restore, &with_tenants()),
        1
    );
}

#[test]
#[ignore = "thorough"]
fn every_way_that_appends_keeps_it_short_with_tenants_on_a_cluster() {
    for way in [Way::Merge, Way::Copy, Way::MergingCopy, Way::Sync] {
        let appends = count_appends(Store::cluster(2), way, &with_tenants());
        assert_eq!(appends, 2, "{way:?}");
    }
}

#[test]
#[ignore = "thorough"]
fn an_append_is_short_if_the_server_does_not_show_its_nodes() {
    for status in [403, 503] {
        let scene = Scene::new(Way::Restore, &with_tenants(), &[1; 40]);
        let body = "refused".to_owned();
        let fault = Fault::Proxy { status, body };
        let rule = Rule::new("GET", "/v1/cluster/statistics", When::Always, fault);
        scene.world.sandbox.faults().add(rule);
        scene.run().succeeds();
        scene.assert_lists(&[1; 40]);
        assert_eq!(scene.world.sandbox.count(APPEND.0, APPEND.1), 2);
    }
}

/// Restores four lists with a missing target into a tenant on a cluster, while the `fault` strikes the third append.
/// That is the first of two objects whose lists are replaced together. Returns the events from its arrival on: `(` when
/// an append arrives, `)` when it has taken effect, and `r` for a read of the lists.
fn events_after_third_append(fault: Fault) -> String {
    let scene = Scene::over(
        Store::cluster(2),
        Way::Restore,
        &with_tenants(),
        &[1, MISSING],
    );
    let sandbox = &scene.world.sandbox;
    let rule = Rule::new(APPEND.0, APPEND.1, When::Nth(3..=3), fault);
    sandbox.faults().add(rule);
    let events = Arc::new(Mutex::new(String::new()));
    let log = events.clone();
    sandbox.on_request(move |request| {
        let has_arrived = request.status.is_none();
        if request.matches(APPEND.0, APPEND.1) {
            log.lock()
                .unwrap()
                .push(if has_arrived { '(' } else { ')' });
        } else if request.matches(LISTING.0, LISTING.1) && has_arrived {
            log.lock().unwrap().push('r');
        }
    });

    scene.run().succeeds();
    scene.assert_lists(&[1]);
    let events = events.lock().unwrap();
    let (third, _) = events.match_indices('(').nth(2).unwrap();
    events[third..].to_owned()
}

#[test]
#[ignore = "thorough"]
fn with_tenants_on_a_cluster_the_lists_with_a_missing_target_are_appended_one_at_a_time() {
    // A simultaneous append would arrive during the delay.
    let slow = events_after_third_append(Fault::Stall(Some(Duration::from_millis(300))));
    assert!(slow.starts_with("()()"), "{slow}");
    let lost = events_after_third_append(Fault::ResetAfter);
    assert!(lost.starts_with("()r"), "{lost}");
}

#[test]
fn an_object_with_a_missing_target_is_indexed_again_and_counted() {
    let scene = Scene::new(Way::Restore, &with_null_states(), &[1, MISSING]);
    let ended = scene.run().exits(Exit::Incomplete);
    ended.assert_has_words(&format!("because 4 objects {OUTDATED}"));
    scene.assert_lists(&[1, MISSING]);
    scene.assert_null_filter_is_right();
}

#[test]
#[ignore = "thorough"]
fn every_way_reports_a_list_with_a_missing_target_or_replaces_it_in_a_tenant() {
    let mut with_tenants = with_null_states();
    with_tenants["multiTenancyConfig"] = json!({"enabled": true});
    let without = with_null_states();
    for (schema, expected) in [(&without, &[1, MISSING][..]), (&with_tenants, &[1])] {
        for way in WAYS {
            let scene = Scene::new(way, schema, &[1, MISSING]);
            scene.run_with_missing_target();
            scene.assert_lists(expected);
            scene.assert_null_filter_is_right();
        }
    }
}

#[test]
fn a_missing_target_gets_no_warning_with_default_indexes() {
    let scene = Scene::new(Way::Restore, &json!({}), &[1, MISSING]);
    assert!(!scene.run().succeeds().has(OUTDATED));
    assert_eq!(scene.world.sandbox.count("PATCH", "/v1/objects/"), 0);
}

/// Checks the filter for null lists, and the lists after a cut append and after a kill with an immediate resume.
fn check_answers_and_lost_appends(way: Way) {
    check_null_filter(way);

    for is_killed in [false, true] {
        let scene = Scene::new(way, &json!({}), &[1, 2, 3]);
        scene.lose_first_append(is_killed);
        scene.run().succeeds();
        scene.assert_lists(&[1, 2, 3]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::Restore);
}

#[test]
#[ignore = "thorough"]
fn a_merge_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::Merge);
}

#[test]
#[ignore = "thorough"]
fn a_replacement_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::Replacement);
}

#[test]
#[ignore = "thorough"]
fn a_copy_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::Copy);
}

#[test]
#[ignore = "thorough"]
fn a_merging_copy_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::MergingCopy);
}

#[test]
#[ignore = "thorough"]
fn a_sync_answers_as_its_source_and_overtakes_no_append() {
    check_answers_and_lost_appends(Way::Sync);
}

#[test]
#[ignore = "thorough"]
fn a_list_with_a_missing_target_is_not_sent_again_while_the_server_appends_it() {
    let targets = [1, 2, 3, MISSING, 1, 2, 3, 1, 2, 3];
    for (way, is_killed) in [(Way::Restore, false), (Way::Merge, true)] {
        let scene = Scene::new(way, &with_null_states(), &targets);
        scene.lose_first_append(is_killed);
        let ended = scene.run().exits(Exit::Incomplete);
        ended.assert_has_words(&format!("because 4 objects {OUTDATED}"));
        scene.assert_lists(&targets);
        scene.assert_null_filter_is_right();
        assert_eq!(scene.world.sandbox.count(APPEND.0, APPEND.1), 4);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_overwrite_waits_for_its_list_with_a_missing_target() {
    let targets = [1, 2, 3, MISSING].repeat(6);
    let scene = Scene::new(Way::Merge, &json!({}), &targets);
    let older = |id| json!({"class": "Copy", "id": Uuid::from_u128(id), "vector": [9, 9]});
    let body = json!({"objects": Vec::from_iter((1..=LAST).map(older))});
    let world = &scene.world;
    support::post(world.sandbox.addr(), "/v1/batch/objects", &body.to_string());

    scene.lose_first_append(true);
    scene.run().succeeds();
    scene.assert_lists(&targets);
}

#[test]
fn an_append_that_has_never_arrived_is_awaited_once_and_not_repeated() {
    let listings = [Fault::ResetAfter, Fault::ResetBefore].map(|fault| {
        let scene = Scene::new(Way::Restore, &json!({}), &[1, 2]);
        scene.cut_first_append(fault);
        scene.run().succeeds();
        scene.assert_lists(&[1, 2]);
        assert_eq!(scene.world.sandbox.count(APPEND.0, APPEND.1), 1);
        scene.world.sandbox.count(LISTING.0, LISTING.1)
    });
    assert_eq!(listings[1], listings[0] + 1);
}

#[test]
#[ignore = "thorough"]
fn a_signal_ends_the_wait_for_a_list_that_keeps_changing() {
    let scene = Scene::new(Way::Restore, &json!({}), &[1, 2]);
    let world = &scene.world;
    world.run_killed(&scene.command, 1, APPEND, Moment::Before);
    let listings = scene.keep_changing_a_list();

    let running = world.start(&scene.command);
    while listings.load(Ordering::Relaxed) < 3 {
        assert!(!running.ends_within(Duration::from_millis(5)));
    }
    running.signal(Signal::TERM);
    running.wait().exits(Exit::Interrupted);
    assert_eq!(world.sandbox.count("PUT", "/v1/objects/"), 0);
    assert!(listings.load(Ordering::Relaxed) < 10);
}

#[test]
#[ignore = "thorough"]
fn an_attempt_that_is_stopped_in_its_first_pause_still_writes_its_batch() {
    let scene = Scene::new(Way::Restore, &json!({}), &[1, 2]);
    let world = &scene.world;
    world.run_killed(&scene.command, 1, APPEND, Moment::Before);

    let lists = format!(
        "{}&limit=4&after={}",
        LISTING.1,
        Uuid::from_u128(LAST_PLAIN)
    );
    let running = world.start_held(&scene.command, 1, (LISTING.0, &lists));
    running.signal(Signal::TERM);
    world.sandbox.faults().clear();
    running.wait().exits(Exit::Interrupted);
    scene.assert_lists(&[1, 2]);
}

#[test]
fn removing_a_list_with_a_missing_target_keeps_the_vector() {
    let schema = json!({"vectorizer": "text2vec-ollama", "multiTenancyConfig": {"enabled": true}});
    let scene = Scene::new(Way::Restore, &schema, &[1, MISSING]);
    scene.run().succeeds();
    scene.assert_lists(&[1]);
}

#[test]
fn a_later_sync_appends_no_list_whose_target_it_writes_afterwards() {
    let scene = Scene::new(Way::Sync, &with_null_states(), &[1, 2]);
    scene.run().succeeds();
    scene.write_to_source(20, &[21]);
    scene.write_to_source(21, &[20]);

    let ended = scene
        .world
        .run(&format!("{} --batch-size 1", scene.command));
    assert!(!ended.succeeds().has(OUTDATED));
    assert_eq!(scene.world.sandbox.count(APPEND.0, APPEND.1), 0);
    scene.assert_null_filter_is_right();
}

#[test]
#[ignore = "thorough"]
fn a_later_sync_still_writes_a_list_whose_target_stays_missing() {
    let mut with_tenants = with_null_states();
    with_tenants["multiTenancyConfig"] = json!({"enabled": true});
    for (schema, expected) in [
        (with_null_states(), &[1, MISSING][..]),
        (with_tenants, &[1]),
    ] {
        let scene = Scene::new(Way::Sync, &schema, &[1, 2]);
        scene.run().succeeds();
        (LAST_PLAIN + 1..=LAST).for_each(|id| scene.write_to_source(id, &[1, MISSING]));

        scene.run_with_missing_target();
        scene.assert_lists(expected);
        // The next sync writes no such list.
        scene.run().succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_later_sync_waits_for_its_list_whose_target_was_missing() {
    let scene = Scene::new(Way::Sync, &json!({}), &[1, 2]);
    scene.run().succeeds();
    let targets = [1, 2, 3, MISSING].repeat(6);
    (LAST_PLAIN + 1..=LAST).for_each(|id| scene.write_to_source(id, &targets));

    scene.lose_first_append(true);
    scene.write_to_source(MISSING, &[1]);
    scene
        .world
        .run(&format!("{} --resume", scene.command))
        .succeeds();
    scene.assert_lists(&targets);
}
