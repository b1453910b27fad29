//! A restore or a plain copy into a new collection keeps the objects that an application has written there meanwhile.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Object, RequestInfo, Rule, Settings, When};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Copy");
const RESTORE: &str = "col restore --from out --latest Doc --name Copy --workers 1 --batch-size 3";
const COPY: &str = "col copy Doc Copy --workers 1 --batch-size 3";
const IMPORT: &str =
    "col restore feed.jsonl --schema schema.json --name Copy --workers 1 --batch-size 3";
const OBJECTS: u128 = 12;
/// An object of the third batch.
const LATE: u128 = 8;
const ONE_KEPT: &str = "0 equal (not written again), 0 overwritten, 1 kept; 11 objects added";
/// The ids of the objects, in no order within each batch.
const SHUFFLED: [u128; 12] = [3, 1, 2, 6, 4, 5, 9, 7, 8, 12, 10, 11];
const COULD_NOT_LOOK: &str = "the job could not look for objects of applications";

/// `Doc` with [`OBJECTS`] objects in each of its tenants, and a backup. With references, each refers to the first `User`.
struct Scene {
    world: World,
    /// The tenant to which the application writes; empty without tenants.
    tenant: &'static str,
    has_references: bool,
}

impl Scene {
    fn plain() -> Self {
        Scene::new(World::new(Settings::default()), "", false)
    }

    fn with_references() -> Self {
        Scene::new(World::new(Settings::default()), "", true)
    }

    /// A scene with a file of the [`SHUFFLED`] ids, on a server with or without GraphQL.
    fn with_shuffled_file(graphql: bool) -> Self {
        let settings = Settings {
            graphql,
            ..Settings::default()
        };
        let scene = Scene::new(World::new(settings), "", false);
        scene.write_file(SHUFFLED.map(|id| (id, "source")));
        scene
    }

    fn new(world: World, tenant: &'static str, has_references: bool) -> Self {
        let scene = Scene {
            world,
            tenant,
            has_references,
        };
        let store = scene.world.store();
        let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
        for name in ["User", "Doc"] {
            let tenants = json!({"enabled": !tenant.is_empty()});
            let schema = json!({"class": name, "vectorizer": "none", "properties": properties, "multiTenancyConfig": tenants});
            store.create(&schema).unwrap();
            if !tenant.is_empty() {
                store.add_tenant(name, tenant, Activity::Hot);
            }
            if has_references {
                properties.push(json!({"name": "by", "dataType": ["User"]}));
            }
        }
        for id in [1, 2] {
            scene.write("User", id, &json!({"title": "user"}));
        }
        for id in 1..=OBJECTS {
            scene.write("Doc", id, &scene.values("source", 1));
        }
        store.advance_clock(Duration::from_hours(1));
        scene.world.run("col backup Doc -o out").succeeds();
        scene
    }

    fn values(&self, title: &str, user: u128) -> Value {
        let mut values = json!({"title": title});
        if self.has_references {
            let beacon = format!("weaviate://localhost/User/{}", Uuid::from_u128(user));
            values["by"] = json!([{"beacon": beacon}]);
        }
        values
    }

    fn write(&self, collection: &str, id: u128, properties: &Value) {
        let mut object = row(id, properties);
        object["class"] = collection.into();
        object["tenant"] = self.tenant.into();
        let body = json!({"objects": [object]}).to_string();
        let reply = support::post(self.world.sandbox.addr(), WRITE.1, &body);
        assert!(reply.contains("SUCCESS"), "{reply}");
    }

    /// Writes an object of the target as an application does, and returns what the server has stored.
    fn write_as_application(&self, id: u128) -> Object {
        self.write("Copy", id, &self.values("application", 2));
        self.stored(id)
    }

    fn write_file(&self, rows: impl IntoIterator<Item = (u128, &'static str)>) {
        let line = |(id, title)| format!("{}\n", row(id, &json!({"title": title})));
        let text: String = rows.into_iter().map(line).collect();
        std::fs::write(self.world.at("feed.jsonl"), text).unwrap();
        let schema = self.world.store().definition("Doc").unwrap();
        std::fs::write(self.world.at("schema.json"), schema.to_string()).unwrap();
    }

    fn stored(&self, id: u128) -> Object {
        let store = self.world.store();
        Object::clone(
            &store
                .object("Copy", self.tenant, Uuid::from_u128(id))
                .unwrap(),
        )
    }

    /// Runs `command`, and does `meanwhile` during its second write request, before it has looked at the third batch.
    fn run_beside<T>(&self, command: &str, meanwhile: impl FnOnce() -> T) -> (Ended, T) {
        let running = self.world.start_held(command, 2, WRITE);
        let done = meanwhile();
        self.world.sandbox.faults().release();
        (running.wait(), done)
    }

    /// Requires that the application's object [`LATE`] is untouched, and that all others are those of the source.
    #[track_caller]
    fn assert_only_kept(&self, written: &Object) {
        let kept = self.stored(LATE);
        assert_eq!(kept.properties, written.properties);
        assert_eq!(kept.created, written.created);
        for id in (1..=OBJECTS).filter(|id| *id != LATE) {
            let store = self.world.store();
            let source = store.object("Doc", self.tenant, Uuid::from_u128(id));
            assert_eq!(self.stored(id).properties, source.unwrap().properties);
        }
    }

    /// Leaves a job that has kept [`LATE`], and was killed while it wrote the other objects of that batch.
    fn kill_after_keeping(&self, command: &str) -> Object {
        let command = format!("{command} --transport rest --resume");
        self.world.run_killed(&command, 2, WRITE, Moment::After);
        let written = self.write_as_application(LATE);
        // The repeated batch is written twice, so that its objects are indexed.
        self.world.run_killed(&command, 3, WRITE, Moment::After);
        assert!(self.stored(LATE + 1).properties.contains("source"));
        assert_eq!(self.world.store().count("Copy"), 9);
        written
    }

    /// The requests of the last command up to its last write of objects.
    fn requests_until_last_write(&self, skipped: usize) -> Vec<RequestInfo> {
        let mut requests = self.world.sandbox.requests().split_off(skipped);
        let last = requests.iter().rposition(|it| it.matches(WRITE.0, WRITE.1));
        requests.truncate(last.unwrap());
        requests
    }
}

fn row(id: u128, properties: &Value) -> Value {
    json!({"id": Uuid::from_u128(id), "properties": properties, "vector": [1, id as u32]})
}

fn keeps_a_write(scene: &Scene, command: &str) {
    let command = format!("{command} --verify --resume");
    let (ended, written) = scene.run_beside(&command, || scene.write_as_application(LATE));
    let ended = ended.succeeds();
    ended.assert_has_words(ONE_KEPT);
    assert!(!ended.has("--on-conflict"), "{ended:#?}");
    scene.assert_only_kept(&written);
    scene.world.run(&command).succeeds();
    scene.assert_only_kept(&written);
}

#[test]
fn a_restore_keeps_an_object_of_an_application_with_its_references() {
    keeps_a_write(&Scene::with_references(), RESTORE);
}

#[test]
fn a_plain_copy_keeps_an_object_of_an_application_with_its_references() {
    keeps_a_write(&Scene::with_references(), COPY);
}

#[test]
#[ignore = "thorough"]
fn a_write_is_kept_over_rest_and_in_a_tenant() {
    for command in [RESTORE, COPY] {
        for (tenant, has_references) in [("", false), ("acme", false), ("acme", true)] {
            let new = || World::new(Settings::default());
            for world in [new(), new().over_rest()] {
                keeps_a_write(&Scene::new(world, tenant, has_references), command);
            }
        }
    }
}

#[test]
fn without_a_writer_each_batch_costs_one_listing() {
    let scene = Scene::with_references();
    let earlier = scene.world.sandbox.requests().len();
    let ended = scene.world.run(RESTORE).succeeds();
    assert!(!ended.has("existing objects"), "{ended:#?}");
    scene.world.assert_equal("Doc", "Copy");

    let requests = scene.requests_until_last_write(earlier);
    let is_look = |it: &&RequestInfo| it.matches(LISTING.0, LISTING.1) && is_after_batch(it);
    assert_eq!(requests.iter().filter(is_look).count(), 3, "{requests:#?}");
}

/// True if the request starts right before one of the later batches.
fn is_after_batch(request: &RequestInfo) -> bool {
    let mut ends = [3, 6, 9].into_iter().map(Uuid::from_u128);
    ends.any(|id| request.path.contains(&format!("after={id}")))
}

#[test]
#[ignore = "thorough"]
fn an_equal_object_and_one_without_references_count_as_in_a_merge() {
    let scene = Scene::with_references();
    let (ended, ()) = scene.run_beside(RESTORE, || {
        scene.write("Copy", LATE, &scene.values("source", 1));
        scene.write("Copy", OBJECTS, &json!({"title": "source"}));
    });
    let ended = ended.exits(Exit::Incomplete);
    ended.assert_has_words("1 equal (not written again), 0 overwritten, 0 kept; 10 objects added");
    ended.assert_has_words("kept in `Copy`: 1 object without some references");
    assert_eq!(scene.stored(LATE).properties, scene.stored(1).properties);
    assert!(!scene.stored(OBJECTS).properties.contains("beacon"));
}

#[test]
fn after_a_kept_object_an_edited_one_still_gets_its_references() {
    for command in [RESTORE, COPY] {
        let scene = Scene::with_references();
        let (ended, written) = scene.run_beside(&format!("{command} --transport rest"), || {
            scene.write("Copy", 1, &json!({"title": "edited"}));
            scene.write("Copy", 2, &scene.values("source", 2));
            scene.write_as_application(LATE)
        });
        ended.succeeds().assert_has_words(ONE_KEPT);
        assert_eq!(scene.stored(LATE).properties, written.properties);

        let properties = |id| serde_json::from_str::<Value>(&scene.stored(id).properties).unwrap();
        assert_eq!(properties(1)["title"], "edited");
        assert_eq!(properties(1)["by"], properties(3)["by"]);
        assert_eq!(properties(2)["by"][0], properties(LATE)["by"][0]);
        assert_eq!(properties(2)["by"][1], properties(3)["by"][0]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_kept_object_does_not_excuse_a_wrong_one_of_the_job() {
    for wrong in [1, OBJECTS] {
        let scene = Scene::plain();
        let store = scene.world.store().clone();
        scene.world.sandbox.on_request(move |_| {
            let id = Uuid::from_u128(wrong);
            if let Some(object) = store.object("Copy", "", id) {
                let mut object = Object::clone(&object);
                object.properties = object.properties.replace("source", "wrong").into();
                store.put("Copy", "", id, Some(object));
            }
        });
        let command = format!("{RESTORE} --verify --transport rest");
        let (ended, _) = scene.run_beside(&command, || scene.write_as_application(LATE));
        let ended = ended.exits(Exit::Difference);
        ended.assert_has_words("only these objects with --ids");
    }
}

#[test]
#[ignore = "thorough"]
fn a_write_stays_kept_across_kills_and_the_interrupted_batch_is_no_conflict() {
    for command in [RESTORE, COPY] {
        let scene = Scene::with_references();
        let written = scene.kill_after_keeping(command);
        let ended = scene.world.run(&format!("{command} --resume --verify"));
        ended.succeeds().assert_has_words(ONE_KEPT);
        scene.assert_only_kept(&written);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_job_without_vectors_keeps_the_vector_of_an_application() {
    for command in [RESTORE, COPY] {
        let scene = Scene::plain();
        let command = format!("{command} --skip-vectors --transport rest --resume");
        scene.world.run_killed(&command, 2, WRITE, Moment::After);
        scene.write("Copy", OBJECTS, &scene.values("source", 1));
        scene.world.run(&command).succeeds();
        assert!(scene.stored(OBJECTS).vector.is_some());
    }
}

#[test]
#[ignore = "thorough"]
fn a_kept_object_is_deleted_only_after_a_question_that_names_it() {
    let scene = Scene::plain();
    let world = &scene.world;
    let written = scene.kill_after_keeping(RESTORE);
    let job = world.unfinished().unwrap();
    let named = format!("such as object {}", Uuid::from_u128(LATE));
    let restart = format!("{RESTORE} --restart");
    for command in [restart, format!("jobs cancel {job} --remove-target")] {
        let ended = world.run(&command).exits(Exit::Declined);
        ended.assert_has_words(&named);
    }
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(scene.stored(LATE).properties, written.properties);
}

#[test]
#[ignore = "thorough"]
fn after_a_kept_object_a_copy_from_a_cluster_leaves_a_deleted_one_deleted() {
    let scene = Scene::plain();
    // A source whose members the API key may not see counts as a cluster.
    let refusal = Fault::Status {
        status: 403,
        retry_after: None,
        body: "{}".to_owned(),
    };
    let rule = Rule::new("GET", "/v1/cluster/statistics", When::Always, refusal);
    scene.world.sandbox.faults().add(rule);

    let deleted = Uuid::from_u128(2);
    let (ended, _) = scene.run_beside(&format!("{COPY} --transport rest"), || {
        scene.world.store().put("Copy", "", deleted, None);
        scene.write_as_application(LATE)
    });
    let ended = ended.exits(Exit::Incomplete);
    ended.assert_has_words("another program has probably deleted there");
    assert!(scene.world.store().object("Copy", "", deleted).is_none());
}

#[test]
#[ignore = "thorough"]
fn after_a_kept_object_a_lost_one_is_not_written_again() {
    for is_kept in [false, true] {
        let scene = Scene::plain();
        let command = format!("{RESTORE} --transport rest --resume");
        scene.world.run_killed(&command, 2, WRITE, Moment::After);
        if is_kept {
            scene.write_as_application(LATE);
        }
        let lost = Uuid::from_u128(2);
        scene.world.store().put("Copy", "", lost, None);
        let code = if is_kept {
            Exit::Incomplete
        } else {
            Exit::Done
        };
        scene.world.run(&command).exits(code);
        let is_back = scene.world.store().object("Copy", "", lost).is_some();
        assert_eq!(is_back, !is_kept);
    }
}

#[test]
#[ignore = "thorough"]
fn a_takeover_keeps_the_write_of_an_application_and_repeats_its_own() {
    for command in [RESTORE, COPY] {
        let scene = Scene::with_references();
        let command =
            format!("{command} --transport rest --resume --checkpoint shared --timeout write=1s");
        scene.world.run_killed(&command, 2, WRITE, Moment::After);
        let written = scene.write_as_application(LATE);
        let ended = scene.world.run(&command);
        ended.succeeds().assert_has_words(ONE_KEPT);
        scene.assert_only_kept(&written);
    }
}

#[test]
#[ignore = "thorough"]
fn the_last_share_verifies_what_another_share_has_kept() {
    let scene = Scene::with_references();
    let task = |share: u32| {
        format!("{RESTORE} --verify --resume --checkpoint shared --run-id a --partition {share}/2")
    };
    let (ended, written) = scene.run_beside(&task(0), || scene.write_as_application(LATE));
    ended.succeeds();
    let ended = scene.world.run(&task(1));
    ended.succeeds().assert_has_words(ONE_KEPT);
    scene.assert_only_kept(&written);
}

#[test]
#[ignore = "thorough"]
fn the_last_row_of_a_repeated_id_wins_unless_an_application_has_the_id() {
    let scene = Scene::plain();
    let first = (1..=OBJECTS).map(|id| (id, "first"));
    scene.write_file(first.chain([(1, "last"), (LATE, "last")]));
    let command = format!("{IMPORT} --transport rest --resume");
    scene.world.run_killed(&command, 2, WRITE, Moment::After);
    let written = scene.write_as_application(LATE);
    let ended = scene.world.run(&command).exits(Exit::Incomplete);
    ended.assert_has_words("2 ids are in the archive more than once");
    assert!(scene.stored(1).properties.contains("last"));
    assert_eq!(scene.stored(LATE).properties, written.properties);
}

#[test]
#[ignore = "thorough"]
fn an_id_that_an_edited_archive_repeats_is_no_conflict() {
    let scene = Scene::plain();
    let world = &scene.world;
    let archive = world.run("col backup Doc -o edited").succeeds().path();
    let file = world.path().join(&archive);
    let [old, new] = [11, 2].map(|id| Uuid::from_u128(id).to_string());
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace(&old, &new)).unwrap();
    let reseal = format!("col verify {} --reseal", archive.display());
    world.run(&reseal).succeeds();

    let ended = world.run(&RESTORE.replace("--from out", "--from edited"));
    let ended = ended.exits(Exit::Difference);
    assert!(!ended.has("existing objects"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_shuffled_file_needs_few_requests_and_keeps_a_write() {
    const ROWS: u128 = 2_000;
    const BATCHES: usize = 20;
    for (transport, graphql) in [("auto", true), ("rest", true), ("auto", false)] {
        let settings = Settings {
            graphql,
            ..Settings::default()
        };
        let scene = Scene::new(World::new(settings), "", false);
        let mut ids = Vec::from_iter(1..=ROWS);
        fastrand::Rng::with_seed(5).shuffle(&mut ids);
        scene.write_file(ids.iter().map(|id| (*id, "file")));
        let last = ids[ids.len() - 1];

        let earlier = scene.world.sandbox.requests().len();
        let command = IMPORT.replace("size 3", "size 100") + " --transport " + transport;
        let (ended, written) = scene.run_beside(&command, || scene.write_as_application(last));
        ended.succeeds().assert_has_words("1 kept; 1,999 objects");
        assert_eq!(scene.stored(last).properties, written.properties);

        let requests = scene.requests_until_last_write(earlier).len();
        assert!(requests < 40 + 3 * BATCHES, "{requests}");
    }
}

#[test]
fn ids_in_no_order_cost_one_filter_for_each_batch_and_no_listing() {
    let scene = Scene::with_shuffled_file(true);
    let earlier = scene.world.sandbox.requests().len();
    let command = format!("{IMPORT} --transport rest");
    let (ended, written) = scene.run_beside(&command, || scene.write_as_application(LATE));
    ended.succeeds().assert_has_words(ONE_KEPT);
    scene.assert_only_kept(&written);

    let requests = scene.requests_until_last_write(earlier);
    let is_listing = |it: &RequestInfo| it.path.contains("&limit=1&") && is_after_batch(it);
    assert!(!requests.iter().any(is_listing), "{requests:#?}");
    let is_write = |it: &&RequestInfo| it.matches(WRITE.0, WRITE.1);
    let later = requests.iter().skip_while(|it| !is_write(it));
    let filters = later.filter(|it| it.matches("POST", "/v1/graphql"));
    assert_eq!(filters.count(), 3, "{requests:#?}");
}

#[test]
fn a_job_whose_filter_is_refused_reads_no_single_objects_and_says_so() {
    let scene = Scene::with_shuffled_file(false);
    let world = &scene.world;
    // These ids lie between those of the first batch, so that no listing answers for them.
    scene.write_file([12, 1, 6, 11, 2, 7].map(|id| (id, "source")));
    let ended = world.run(&format!("{IMPORT} --transport rest"));
    ended.succeeds().assert_has_words(COULD_NOT_LOOK);
    assert_eq!(world.store().count("Copy"), 6);
    let read = format!("/v1/objects/Copy/{}", Uuid::from_u128(11));
    assert_eq!(world.sandbox.count("GET", &read), 0);
}

#[test]
fn without_graphql_a_job_still_looks_over_grpc_or_for_sorted_ids() {
    for command in [IMPORT.to_owned(), format!("{RESTORE} --transport rest")] {
        let scene = Scene::with_shuffled_file(false);
        let (ended, written) = scene.run_beside(&command, || scene.write_as_application(LATE));
        let ended = ended.succeeds();
        assert!(!ended.words().contains(COULD_NOT_LOOK), "{ended:#?}");
        scene.assert_only_kept(&written);
    }
}

#[test]
#[ignore = "thorough"]
fn a_filter_that_fails_once_loses_no_write() {
    let scene = Scene::with_shuffled_file(true);
    let faults = scene.world.sandbox.faults();
    let fault = Fault::Status {
        status: 200,
        retry_after: None,
        body: json!({"errors": [{"message": "not now"}]}).to_string(),
    };
    let command = format!("{IMPORT} --transport rest");
    let (ended, (rule, written)) = scene.run_beside(&command, || {
        // The listing ends at this object, so that only a single read finds the next one.
        scene.write_as_application(LATE - 1);
        let rule = Rule::new("POST", "/v1/graphql", When::Nth(1..=1), fault);
        (faults.add(rule), scene.write_as_application(LATE))
    });
    let ended = ended.succeeds();
    assert_eq!(faults.struck(rule), 1);
    assert!(!ended.words().contains(COULD_NOT_LOOK), "{ended:#?}");
    assert_eq!(scene.stored(LATE).properties, written.properties);
}

#[test]
#[ignore = "thorough"]
fn a_look_that_fails_is_repeated_or_made_in_another_way() {
    for (status, when) in [(503, When::Nth(1..=3)), (500, When::Always)] {
        let scene = Scene::plain();
        let fault = Fault::Status {
            status,
            retry_after: None,
            body: "{}".to_owned(),
        };
        let path = format!("{}&limit=1&after={}", LISTING.1, Uuid::from_u128(6));
        let faults = scene.world.sandbox.faults();
        let rule = faults.add(Rule::new(LISTING.0, &path, when, fault));
        let (ended, written) = scene.run_beside(RESTORE, || scene.write_as_application(LATE));
        ended.succeeds().assert_has_words(ONE_KEPT);
        assert!(faults.struck(rule) > 0);
        scene.assert_only_kept(&written);
    }
}

#[test]
#[ignore = "thorough"]
fn a_sync_and_a_live_migration_do_not_look() {
    for flag in ["--sync", "--catch-up"] {
        let scene = Scene::plain();
        let command = format!("{COPY} {flag}");
        let (ended, _) = scene.run_beside(&command, || scene.write_as_application(LATE));
        ended.succeeds();
        scene.world.assert_equal("Doc", "Copy");
    }
}
