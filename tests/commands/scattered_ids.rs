//! A merge of ids in random order needs a few requests for each batch, and still overwrites nothing that it must keep.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, RequestInfo, Rule, Settings, Store, When};
use serde_json::{Value, json};
use support::program::{Exit, Moment, Running, World};
use support::sample;
use uuid::Uuid;

use crate::spellings::{COMMON_SPELLINGS, spelled};

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const BATCH: usize = 40;
/// The number of new objects that are read singly to confirm that gRPC writes to the same server as REST.
const PROBED: usize = 1;
const SKIP: &str = "col restore feed.jsonl --name Doc --merge --on-conflict skip --force --workers 1 --batch-size 40";

/// The collection `Doc`, and a shuffled file in which every second object is new.
struct Scene {
    world: World,
    tenant: &'static str,
    /// The ids of the collection.
    old: Vec<Uuid>,
    /// The ids that only the file has, in its order.
    new: Vec<Uuid>,
}

fn schema(name: &str) -> Value {
    json!({"class": name, "vectorizer": "none", "properties": [{"name": "title", "dataType": ["text"]}]})
}

impl Scene {
    fn new(existing: usize, batches: usize) -> Self {
        Scene::over(
            World::new(Settings::default()),
            &schema("Doc"),
            existing,
            batches,
        )
    }

    fn over(world: World, schema: &Value, existing: usize, batches: usize) -> Self {
        support::post(world.sandbox.addr(), "/v1/schema", &schema.to_string());
        let mut tenant = "";
        if schema.get("multiTenancyConfig").is_some() {
            tenant = "acme";
            world.store().add_tenant("Doc", tenant, Activity::Hot);
        }
        let mut random = fastrand::Rng::with_seed(5);
        let mut ids = std::iter::repeat_with(|| Uuid::from_u128(random.u128(..)));
        let old: Vec<Uuid> = ids.by_ref().take(existing).collect();
        let new: Vec<Uuid> = ids.take(batches * BATCH / 2).collect();
        let scene = Scene {
            world,
            tenant,
            old,
            new,
        };
        scene.write("Doc", scene.old.iter().map(Uuid::to_string), "old");
        scene.world.store().advance_clock(Duration::from_hours(1));
        scene.write_file(&[]);
        scene
    }

    fn object(&self, id: &str, title: &str) -> Value {
        let vector = &Uuid::parse_str(id).unwrap().into_bytes()[..4];
        let mut object = json!({"id": id, "properties": {"title": title}, "vector": vector});
        if !self.tenant.is_empty() {
            object["tenant"] = self.tenant.into();
        }
        object
    }

    /// Writes the file, with the `repeated` ids once more at its end.
    fn write_file(&self, repeated: &[Uuid]) {
        let line = |id: &Uuid, title| format!("{}\n", self.object(&id.to_string(), title));
        let ids = self.new.iter().zip(&self.old).flat_map(<[&Uuid; 2]>::from);
        let mut text: String = ids.map(|id| line(id, "file")).collect();
        text.extend(repeated.iter().map(|id| line(id, "again")));
        std::fs::write(self.world.at("feed.jsonl"), text).unwrap();
    }

    /// Writes objects as an application does.
    fn write(&self, collection: &str, ids: impl IntoIterator<Item = String>, title: &str) {
        let mut objects: Vec<Value> = ids.into_iter().map(|id| self.object(&id, title)).collect();
        for object in &mut objects {
            object["class"] = collection.into();
        }
        let body = json!({"objects": objects}).to_string();
        let reply = support::post(self.world.sandbox.addr(), WRITE.1, &body);
        assert!(reply.contains("SUCCESS"), "{reply}");
    }

    /// The new ids of the last batch.
    fn last_new(&self) -> &[Uuid] {
        &self.new[self.new.len() - BATCH / 2..]
    }

    /// Starts the merge and holds its second write, before which it has listed the ids.
    fn start_held(&self) -> Running {
        let running = self.world.start_held(SKIP, 2, WRITE);
        assert_eq!(self.listings(), 1);
        running
    }

    /// The number of listings before the last write. Each asks for the server's uptime, and then starts at the first id.
    fn listings(&self) -> usize {
        let requests = self.world.sandbox.requests();
        let is_write = |it: &RequestInfo| it.matches(WRITE.0, WRITE.1);
        let end = requests.iter().rposition(is_write).unwrap();
        let is_start = |pair: &&[RequestInfo]| {
            let after = pair[1]
                .path
                .strip_prefix("/v1/objects?class=Doc&limit=100&after=");
            pair[0].matches("GET", "/v1/cluster/statistics")
                && after.is_some_and(|rest| rest.starts_with(['#', '&']))
        };
        requests[..end].windows(2).filter(is_start).count()
    }

    /// The number of new ids that a request of their own has found missing.
    fn single_misses(&self) -> usize {
        let mut misses = self.world.sandbox.requests();
        misses.retain(|it| it.status == Some(404));
        let paths = self.new.iter().map(|id| format!("/v1/objects/Doc/{id}"));
        paths
            .filter(|path| misses.iter().any(|it| it.matches("GET", path)))
            .count()
    }

    #[track_caller]
    fn assert_titles(&self, ids: &[Uuid], title: &str) {
        for id in ids {
            let object = self.world.store().object("Doc", self.tenant, *id).unwrap();
            assert_eq!(
                *object.properties,
                json!({"title": title}).to_string(),
                "{id}"
            );
        }
    }

    #[track_caller]
    fn assert_merged(&self) {
        self.assert_titles(&self.old, "old");
        self.assert_titles(&self.new, "file");
        assert_eq!(
            self.world.store().count("Doc"),
            self.old.len() + self.new.len()
        );
    }
}

#[test]
fn a_shuffled_merge_needs_a_few_requests_for_each_batch() {
    let [small, large] = [2, 12].map(|batches| {
        let scene = Scene::new(300, batches);
        scene.world.run(SKIP).succeeds();
        scene.assert_merged();
        assert_eq!((scene.listings(), scene.single_misses()), (1, PROBED));
        scene.world.sandbox.requests().len()
    });
    assert!(large - small <= 10 * 15, "{small} and {large} requests");
}

#[test]
#[ignore = "thorough"]
fn every_policy_and_a_copy_use_the_listing() {
    for (command, title) in [
        (SKIP.replace("skip", "overwrite --verify"), "file"),
        (SKIP.replace("skip", "skip --skip-vectors"), "old"),
        (SKIP.replace("--workers 1", "--workers 4"), "old"),
        (
            "col copy Other Doc --merge --on-conflict newer --force".to_owned(),
            "file",
        ),
    ] {
        let scene = Scene::new(2_400, 4);
        let shared = &scene.old[..scene.new.len()];
        scene.world.store().create(&schema("Other")).unwrap();
        scene.write(
            "Other",
            scene.new.iter().chain(shared).map(Uuid::to_string),
            "file",
        );
        scene.world.run(&command).succeeds();
        scene.assert_titles(shared, title);
        scene.assert_titles(&scene.new, "file");
        assert!(scene.single_misses() <= PROBED, "{command}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_check_of_absent_columns_uses_a_listing_and_names_its_step() {
    let merge = "col restore feed.jsonl --name Doc --merge --force --workers 1 -v";
    let [small, large] = [5, 25].map(|batches| {
        let scene = Scene::new(3_000, batches);
        let line = |id: &Uuid| format!("{}\n", json!({"id": id, "properties": {"title": "file"}}));
        let rows: String = scene.new.iter().map(line).collect();
        let file = scene.world.at("feed.jsonl");
        std::fs::write(&file, rows.clone() + &line(&scene.old[0])).unwrap();
        scene.world.run(merge).exits(Exit::Incompatible);
        std::fs::write(&file, rows).unwrap();
        let ended = scene.world.run(merge).succeeds();
        ended.assert_has("what objects of `Doc` would lose");
        scene.assert_merged();
        assert_eq!(scene.single_misses(), PROBED);
        scene.world.sandbox.requests().len()
    });
    assert!(large <= small + 60, "{small} and {large} requests");
}

#[test]
#[ignore = "thorough"]
fn a_small_file_does_not_list_a_large_target() {
    let scene = Scene::new(10_000, 1);
    scene.world.run(SKIP).succeeds();
    scene.assert_merged();
    assert_eq!(scene.listings(), 0);
    let requests = scene.world.sandbox.requests().len();
    assert!(requests < 6 * BATCH, "{requests}");
}

#[test]
#[ignore = "thorough"]
fn new_ids_are_read_singly_where_a_filter_proves_nothing() {
    let ttl = json!({"enabled": true, "deleteOn": "_creationTimeUnix", "defaultTtl": 864_000});
    for (nodes, setting, value, flags) in [
        (1, "description", json!("plain"), "--transport rest"),
        (1, "objectTtlConfig", ttl, ""),
        (3, "replicationConfig", json!({"factor": 3}), ""),
        (
            3,
            "replicationConfig",
            json!({"factor": 3}),
            "--consistency one",
        ),
    ] {
        let mut schema = schema("Doc");
        schema[setting] = value;
        let settings = Settings {
            ttl_schedule: true,
            ..Settings::default()
        };
        let world = World::over(settings, Store::cluster(nodes));
        let scene = Scene::over(world, &schema, 300, 2);
        scene.world.run(&format!("{SKIP} {flags}")).succeeds();
        scene.assert_merged();
        assert!(
            scene.single_misses() >= scene.new.len(),
            "{setting} {flags}"
        );
    }
}

#[test]
fn objects_from_before_and_after_the_listing_are_kept() {
    let scene = Scene::new(300, 4);
    let (before, after) = scene.last_new().split_at(7);
    let any_spelling = before.iter().enumerate().map(|(at, id)| spelled(*id, at));
    scene.write("Doc", any_spelling, "before");
    let running = scene.start_held();
    let common = after.iter().enumerate();
    scene.write(
        "Doc",
        common.map(|(at, id)| spelled(*id, at % COMMON_SPELLINGS)),
        "after",
    );
    // The job has not seen this listed object, so it adds the object again.
    let deleted = scene.old[scene.new.len() - 1];
    scene.world.store().put("Doc", "", deleted, None);
    scene.world.sandbox.faults().clear();
    running.wait().succeeds();
    scene.assert_titles(before, "before");
    scene.assert_titles(after, "after");
    scene.assert_titles(&[deleted], "file");
}

#[test]
#[ignore = "thorough"]
fn a_short_or_empty_reply_of_the_filter_makes_no_id_new() {
    for (when, fault) in [
        (When::Always, Fault::ShortPage(3)),
        (When::Nth(2..=2), Fault::EmptyBefore),
    ] {
        let scene = Scene::new(300, 3);
        let running = scene.start_held();
        scene.write("Doc", scene.last_new().iter().map(Uuid::to_string), "after");
        let faults = scene.world.sandbox.faults();
        faults.add(Rule::new("POST", "/v1/graphql", when, fault));
        faults.release();
        running.wait().succeeds();
        scene.assert_titles(scene.last_new(), "after");
    }
}

#[test]
#[ignore = "thorough"]
fn an_id_that_the_job_has_sent_or_seen_is_read_singly() {
    let scene = Scene::new(2_400, 4);
    let sent = &scene.new[..5];
    let seen = &scene.new[BATCH..BATCH + 5];
    let repeated = [sent, seen].concat();
    scene.write_file(&repeated);
    let running = scene.start_held();
    scene.write("Doc", seen.iter().map(Uuid::to_string), "after");
    let store = scene.world.store().clone();
    scene
        .world
        .at_request(2, WRITE, move || store.unindex_ids("Doc", "", &repeated));
    scene.world.sandbox.faults().clear();
    running
        .wait()
        .exits(Exit::Incomplete)
        .assert_has("10 ids are in the archive more than once");
    scene.assert_titles(sent, "file");
    scene.assert_titles(seen, "after");
}

#[test]
#[ignore = "thorough"]
fn the_ids_are_listed_again_after_a_restart_or_an_outage() {
    for is_outage in [false, true] {
        let scene = Scene::new(300, 4);
        let running = scene.start_held();
        scene.write("Doc", scene.last_new().iter().map(Uuid::to_string), "after");
        scene.world.store().unindex_ids("Doc", "", scene.last_new());
        let faults = scene.world.sandbox.faults();
        if is_outage {
            faults.add(Rule::any(When::Nth(1..=8), support::unavailable()));
        } else {
            scene.world.store().crash(1);
        }
        faults.release();
        running.wait().succeeds();
        scene.assert_titles(scene.last_new(), "after");
        assert_eq!(scene.listings(), 2);
    }
}

#[test]
#[ignore = "thorough"]
fn single_failures_cause_no_further_listing() {
    let scene = Scene::new(400, 20);
    let faults = scene.world.sandbox.faults();
    let rule = faults.add(Rule::grpc(
        "Search",
        When::Every(17),
        support::unavailable(),
    ));
    scene.world.run(SKIP).succeeds();
    scene.assert_merged();
    assert!(faults.struck(rule) > 3);
    assert_eq!(scene.listings(), 1);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_deleted_after_its_listing_stays_deleted() {
    let mut schema = schema("Doc");
    schema["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": true});
    let scene = Scene::over(World::new(Settings::default()), &schema, 300, 4);
    let running = scene.start_held();
    let store = scene.world.store().clone();
    let next_read = ("GET", "/v1/objects?");
    scene
        .world
        .at_request(1, next_read, move || store.remove_tenant("Doc", "acme"));
    scene.world.sandbox.faults().clear();
    running.wait().exits(Exit::Incomplete);
    assert!(scene.world.store().tenants("Doc").is_empty());
}

#[test]
#[ignore = "thorough"]
fn a_kill_or_a_lost_reply_at_any_request_overwrites_no_kept_object() {
    for number in sample::points(7, 20) {
        let number = number as u64;
        let scene = Scene::new(300, 3);
        let lost_reply = Rule::any(When::Nth(number..=number), Fault::ResetAfter);
        scene.world.sandbox.faults().add(lost_reply);
        scene.world.run(SKIP).succeeds();
        scene.assert_merged();

        let scene = Scene::new(300, 3);
        let killed = scene
            .world
            .run_killed(SKIP, number, ("", ""), Moment::After);
        if killed.code.is_some() {
            killed.succeeds();
            return;
        }
        scene
            .world
            .run(&format!("{SKIP} --resume --verify"))
            .succeeds();
        scene.assert_merged();
    }
}

#[test]
fn the_plan_of_a_merge_names_the_dry_run_and_the_unprotected_time() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    world.run("col copy Article Copy").succeeds();
    for command in ["col restore latest", "col copy Article Copy"] {
        world
            .run(&format!("{command} --merge --on-conflict newer -v"))
            .exits(Exit::Declined)
            .assert_has_words("unless they are newer; --dry-run counts them")
            .assert_has_words("except between the check of an object and its write");
    }
}
