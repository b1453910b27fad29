//! PQ, SQ and centred RQ are trained in the target where they were in the source.

use std::sync::mpsc;

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Moment, World};
use support::sample;

use super::{back_up, world_with};

const UPDATE: (&str, &str) = ("PUT", "/v1/schema/Copy");
const SMALL: &str = "--batch-size 10 --workers 1";
const COPY: &str = "col copy Article Copy";
const HOW: &str = "send its unchanged schema with `PUT /v1/schema/";

fn sq(limit: u64) -> Value {
    json!({"vectorIndexConfig": {"sq": {"enabled": true, "trainingLimit": limit}}})
}

/// `Article` with 50 objects.
fn source(limit: u64, is_trained: bool) -> World {
    let world = world_with(&sq(limit));
    world.store().fill("Article", 50, 4, 1);
    if is_trained {
        world.store().train("Article");
    }
    world
}

/// `Article` with 30 objects in each tenant. Those whose names end in `t` are trained, and those with an `i` are inactive.
fn with_tenants(limit: u64, tenants: &[&str]) -> World {
    let mut settings = sq(limit);
    settings["multiTenancyConfig"] = json!({"enabled": true});
    let world = world_with(&settings);
    let set_states = |is_active: fn(&str) -> bool| {
        for tenant in tenants {
            let state = [Activity::Cold, Activity::Hot][usize::from(is_active(tenant))];
            world.store().add_tenant("Article", tenant, state);
            world.store().set_activity("Article", tenant, state);
        }
    };
    set_states(|_| true);
    world.store().fill("Article", 30 * tenants.len(), 4, 1);
    set_states(|it| it.ends_with('t'));
    world.store().train("Article");
    set_states(|it| !it.contains('i'));
    world
}

fn is_trained(world: &World) -> bool {
    !world.store().compressed_shards("Copy").is_empty()
}

fn updates(world: &World) -> usize {
    let all = world.writes();
    all.iter().filter(|it| *it == "PUT /v1/schema/Copy").count()
}

#[track_caller]
fn assert_like_source(world: &World) {
    let store = world.store();
    let names = ["Article", "Copy"];
    let [source, copy] = names.map(|name| {
        let mut trained = store.compressed_shards(name);
        trained.sort();
        (trained, store.tenants(name), store.count(name))
    });
    assert_eq!(copy, source);
    assert_eq!(store.unfindable("Copy"), []);
}

#[test]
#[ignore = "thorough"]
fn the_target_is_trained_only_if_the_source_was() {
    let ways = [None, Some(""), Some("--format jsonl --differential")];
    for ((limit, was_trained), ways) in
        sample::table(2, [(20, false), (1_000, false), (1_000, true)], ways)
    {
        for flags in ways {
            let world = source(limit, was_trained);
            let words = flags.map_or(COPY.to_owned(), |it| back_up(&world, it));
            let ended = world.run(&format!("{words} {SMALL}")).succeeds();
            assert_eq!(is_trained(&world), was_trained, "{limit} {words}");
            assert!(!ended.has(HOW), "{ended:#?}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_training_comes_as_soon_as_the_target_holds_the_limit() {
    for is_copy in [false, true] {
        let world = source(20, true);
        let words = if is_copy {
            COPY.to_owned()
        } else {
            back_up(&world, "")
        };
        let store = world.store().clone();
        let (tell, told) = mpsc::channel();
        world.at_request(1, UPDATE, move || tell.send(store.count("Copy")).unwrap());
        world.run(&format!("{words} {SMALL}")).succeeds();
        assert_eq!(told.try_recv(), Ok(20));
        assert_eq!(updates(&world), 1);
        assert!(is_trained(&world));
    }
}

#[test]
fn a_resumed_job_counts_what_the_earlier_run_has_written() {
    let world = source(30, true);
    let words = format!("{} {SMALL} --resume", back_up(&world, ""));
    world.run_killed(&words, 3, ("POST", "/v1/batch/objects"), Moment::Before);
    let store = world.store().clone();
    let (tell, told) = mpsc::channel();
    world.at_request(1, UPDATE, move || tell.send(store.count("Copy")).unwrap());
    world.run(&words).succeeds();
    assert_eq!(told.try_recv(), Ok(30));
}

#[test]
#[ignore = "thorough"]
fn an_unknown_source_is_trained_only_from_the_limit_on() {
    for (limit, is_due) in [(50, true), (51, false)] {
        // The quantizer comes from a patch.
        let world = World::with_objects(50);
        std::fs::write(world.at("patch.json"), sq(limit).to_string()).unwrap();
        let ended = world.run(&format!("{COPY} --schema-patch patch.json"));
        assert_eq!(ended.succeeds().has(HOW), !is_due);
        assert_eq!(is_trained(&world), is_due);

        // The flag of the source has two possible meanings.
        let mut vector = sq(limit);
        vector["vectorizer"] = json!({"none": {}});
        vector["vectorIndexType"] = "hnsw".into();
        let world = World::new(Settings::default());
        let definition = json!({"class": "Article", "vectorConfig": {"a": vector, "b": vector}});
        world.store().create(&definition).unwrap();
        let object = |at: u8| json!({"class": "Article", "vectors": {"a": [1, at], "b": [at, 1]}});
        let body = json!({"objects": Vec::from_iter((0..50).map(object))}).to_string();
        support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
        world.store().train("Article");
        let ended = world.run(&back_up(&world, "")).succeeds();
        assert_eq!(ended.has(HOW), !is_due, "{ended:#?}");
        assert_eq!(is_trained(&world), is_due);
    }
}

#[test]
fn a_few_selected_objects_train_nothing() {
    let world = source(1_000, true);
    let id = world.store().dump("Article")[0].id;
    let ended = world.run(&format!("{} --ids {id}", back_up(&world, "")));
    ended.succeeds().assert_has(HOW);
    assert!(!is_trained(&world));
}

#[test]
fn an_alias_that_has_outlived_its_collection_does_not_prevent_the_training() {
    let world = source(1_000, true);
    let restore = back_up(&world, "");
    world.store().fill("Copy", 1, 4, 1);
    world.store().add_alias("Live", "Copy");
    support::send(world.sandbox.addr(), "DELETE", UPDATE.1, "");
    assert_eq!(world.store().aliases()["Live"], "Copy");
    world.run(&restore).succeeds();
    assert!(is_trained(&world));
}

#[test]
#[ignore = "thorough"]
fn each_tenant_is_trained_as_in_the_source() {
    let many = Vec::from_iter((0..20).map(|at| format!("i{at:02}{}", ["t", "u"][at % 2])));
    let many = Vec::from_iter(many.iter().map(String::as_str).chain(["a", "zt"]));
    let variants = [(20, false), (20, true), (1_000, false), (1_000, true)];
    for (tenants, variants) in sample::table(
        2,
        [&["a", "bt", "c", "di", "eit", "ft"][..], &many],
        variants,
    ) {
        for (limit, is_copy) in variants {
            let world = with_tenants(limit, tenants);
            let words = if is_copy {
                format!("{COPY} --activate-tenants")
            } else {
                back_up(&world, "--activate-tenants")
            };
            let ended = world.run(&format!("{words} --batch-size 10")).succeeds();
            assert!(!ended.has(HOW), "{ended:#?}");
            assert_like_source(&world);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_kill_during_the_training_leaves_no_tenant_inactive_or_wrongly_trained() {
    // The prefix matches the pause of the other tenants, the update, and the end of the pause.
    let variants = [(20, "resume"), (1_000, "resume"), (20, "cancel")];
    for (number, variants) in sample::table(3, 1..=3, variants) {
        for (limit, next) in variants {
            let world = with_tenants(limit, &["a", "b", "c", "dt"]);
            let words = format!("{} {SMALL}", back_up(&world, ""));
            let moment = if number == 3 {
                Moment::Before
            } else {
                Moment::After
            };
            assert_eq!(world.run_killed(&words, number, UPDATE, moment).code, None);
            assert_eq!(world.store().tenants("Copy")["a"], Activity::Cold);
            let job = world.unfinished().unwrap();
            world.run(&format!("jobs {next} {job}")).succeeds();
            assert_eq!(
                world.store().tenants("Copy"),
                world.store().tenants("Article")
            );
            if next == "resume" {
                assert_like_source(&world);
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_standby_follows_the_training_of_its_source() {
    let world = with_tenants(20, &["a", "b", "ct"]);
    let sync = format!("{COPY} --sync --activate-tenants");
    world.run(&sync).succeeds();
    assert_like_source(&world);
    world.store().set_activity("Article", "a", Activity::Cold);
    world.store().train("Article");
    world.store().set_activity("Article", "a", Activity::Hot);
    for _ in 0..2 {
        world.run(&sync).succeeds();
        assert_like_source(&world);
        assert_eq!(updates(&world), 2);
    }
}

#[test]
fn a_clear_warns_only_of_a_compression_that_was_trained() {
    for (method, was_trained) in [("by-id", true), ("auto", true), ("auto", false)] {
        let world = source(20, was_trained);
        let ended = world.run(&format!("col clear Article --force --method {method}"));
        let ended = ended.succeeds();
        let is_lost = was_trained && method == "auto";
        assert_eq!(ended.has("trained SQ compression"), is_lost, "{ended:#?}");
        assert_eq!(ended.has(HOW), is_lost);
    }
}

#[test]
fn a_clear_does_not_train_on_what_applications_write_first() {
    let mut settings = sq(20);
    settings["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": true});
    let world = world_with(&settings);
    world.store().add_tenant("Article", "a", Activity::Hot);
    world.store().fill("Article", 5, 4, 1);
    let before = world.store().definition("Article");
    let store = world.store().clone();
    world.at_request(1, ("PUT", "/v1/schema/Article"), move || {
        store.fill("Article", 1, 4, 2)
    });
    world
        .run("col clear Article --force --method recreate")
        .succeeds();
    assert_eq!(world.store().compressed_shards("Article"), [""; 0]);
    assert_eq!(world.store().definition("Article"), before);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_gets_another_name_keeps_its_state() {
    for (tenants, is_wanted) in [(["at", "b", "c"], true), (["a", "bt", "ct"], false)] {
        let world = with_tenants(1_000, &tenants);
        let restore = back_up(&world, "");
        let moved = tenants[0];
        world
            .run(&format!("{restore} --tenant {moved} --tenant-for-all new"))
            .succeeds();
        assert_eq!(is_trained(&world), is_wanted, "{moved}");
    }
}

#[test]
fn centred_rq_is_trained_by_a_restore_and_not_by_a_backup() {
    let rq = json!({"enabled": true, "bits": 4, "centering": true, "trainingLimit": 20});
    let world = world_with(&json!({
        "vectorIndexConfig": {"rq": rq},
        "multiTenancyConfig": {"enabled": true, "autoTenantCreation": true},
    }));
    world.store().add_tenant("Article", "a", Activity::Hot);
    world.store().fill("Article", 30, 4, 1);
    back_up(&world, "--block-writes");
    assert_eq!(world.store().compressed_shards("Article"), [""; 0]);

    world.store().train("Article");
    world.run(&back_up(&world, "")).succeeds();
    assert!(is_trained(&world));
}

/// A trained `Article` with 1,000 vectors, on a server of this version that acknowledges updates and trains nothing.
fn with_ineffective_updates(version: &str, dimensions: usize) -> World {
    let world = World::new(Settings {
        version: version.to_owned(),
        ..Settings::default()
    });
    let mut definition = sample_definition("Article");
    definition["vectorIndexConfig"] = sq(1_000)["vectorIndexConfig"].clone();
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 1_000, dimensions, 1);
    world.store().train("Article");
    ignore_updates(&world);
    world
}

fn ignore_updates(world: &World) {
    let reply = Fault::Status {
        status: 200,
        retry_after: None,
        body: world.store().definition("Article").unwrap().to_string(),
    };
    let rule = Rule::new(UPDATE.0, UPDATE.1, When::Always, reply);
    world.sandbox.faults().add(rule);
}

#[test]
#[ignore = "thorough"]
fn a_training_that_the_server_does_not_show_is_requested_once() {
    // An older server would be read-only during a training, so it has ignored the update.
    for (version, is_repeated) in [("1.41.3", false), ("1.39.18", true)] {
        let world = with_ineffective_updates(version, 1_024);
        let store = world.store().clone();
        world.at_request(8, ("GET", "/v1/nodes/Copy"), move || store.train("Copy"));
        let ended = world.run(&back_up(&world, "")).succeeds();
        assert!(is_trained(&world) && !ended.has(HOW), "{ended:#?}");
        assert_eq!(updates(&world) > 1, is_repeated, "{version}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_wait_for_a_training_that_never_comes_ends_without_a_limit_on_retries() {
    for (dimensions, flags) in [(4, ""), (1_024, "--skip-vectors")] {
        let world = with_ineffective_updates("1.41.3", dimensions);
        let words = format!("{} --retry-for 0 {flags}", back_up(&world, ""));
        world.run(&words).succeeds().assert_has(HOW);
        assert_eq!(updates(&world), 3, "{flags}");
    }
}

#[test]
#[ignore = "thorough"]
fn no_training_is_awaited_if_enough_objects_have_too_few_vectors() {
    let world = world_with(&json!({"vectorIndexConfig": {"pq": {"enabled": true}}}));
    world.store().fill("Article", 200, 2_048, 1);
    world.store().fill("Article", 100, 0, 2);
    world.store().train("Article");
    let restore = back_up(&world, "");
    ignore_updates(&world);
    world.run(&restore).succeeds().assert_has(HOW);
    // Each of the three updates is followed by two looks, and a wait would add dozens.
    assert!(world.sandbox.count("GET", "/v1/nodes/Copy") < 15);
}
