//! What applications do to a new server before or while `col restore --all` fills it.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Object, Rule, Store, When, sample_definition};
use rustix::process::Signal;
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

use super::scene::{Scene, Verb, WRITE, document};

const RUNBOOK: &str = "col restore --from all --all --verify --resume";

fn back_up_and_lose(world: &World) {
    world.run("col backup --all -o all").succeeds();
    world.store().restore(&Store::new().snapshot());
}

#[test]
fn another_tokenization_is_the_decision_of_the_operator() {
    let world = World::with_objects(3);
    back_up_and_lose(&world);
    let mut definition = sample_definition("Article");
    definition["properties"][0]["tokenization"] = "field".into();
    world.store().create(&definition).unwrap();
    world
        .run(RUNBOOK)
        .exits(Exit::Incompatible)
        .assert_has_words("tokenization");
    assert_eq!(world.store().count("Article"), 0);
}

#[test]
fn a_missing_training_is_named() {
    let world = World::new(Default::default());
    let mut definition = sample_definition("Article");
    definition["vectorIndexConfig"] = json!({"sq": {"enabled": true, "trainingLimit": 5}});
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 10, 4, 1);
    world.store().train("Article");
    back_up_and_lose(&world);
    world.store().create(&definition).unwrap();
    world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("not compressed as in the archive");
}

#[test]
fn references_into_a_deleted_tenant_are_left_out() {
    let scene = Scene::new(Verb::Copy);
    scene.store().add_alias("Live", "Doc");
    scene.store().remove_tenant("User", "b");
    back_up_and_lose(&scene.world);
    scene
        .world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("left out in 3 objects");
    assert_eq!(scene.store().dump("Doc")[..3], scene.expected[..3]);
    assert_eq!(scene.store().aliases()["Live"], "Doc");
}

#[test]
#[ignore = "thorough"]
fn references_into_a_tenant_that_the_backup_has_skipped_are_a_loss() {
    let scene = Scene::new(Verb::Copy);
    scene.store().set_activity("User", "b", super::Cold);
    scene
        .world
        .run("col backup --all -o all --skip-inactive")
        .succeeds();
    scene.store().restore(&Store::new().snapshot());
    scene
        .world
        .run(RUNBOOK)
        .exits(Exit::Incomplete)
        .assert_has_words("references not written");
}

#[test]
#[ignore = "thorough"]
fn a_collection_with_the_name_of_an_alias_is_refused_at_once() {
    let world = World::with_objects(3);
    world.store().add_alias("Live", "Article");
    back_up_and_lose(&world);
    let store = world.store().clone();
    world.at_request(1, WRITE, move || store.fill("Live", 1, 4, 1));
    world
        .run(&format!("{RUNBOOK} --retry-for 5s"))
        .exits(Exit::TargetRefused)
        .assert_has_words("col rm Live");
    world.run("col rm Live --force").succeeds();
    world.run(RUNBOOK).succeeds();
    assert_eq!(world.store().aliases()["Live"], "Article");
}

#[test]
#[ignore = "thorough"]
fn a_restored_collection_with_tenants_may_grow() {
    let scene = Scene::new(Verb::Copy);
    back_up_and_lose(&scene.world);
    scene.world.run(RUNBOOK).succeeds();
    scene.put("Doc", "a", 9, &document("later"));
    scene
        .world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("has already restored `Doc`");
}

#[test]
fn a_rate_limit_does_not_bring_deleted_objects_back() {
    let world = World::with_objects(30);
    back_up_and_lose(&world);
    let store = world.store().clone();
    world.at_request(3, WRITE, move || {
        store.put("Article", "", store.dump("Article")[5].id, None)
    });
    world
        .run(&format!(
            "{RUNBOOK} --rate 1000/s --batch-size 10 --workers 1"
        ))
        .exits(Exit::Incomplete);
    assert_eq!(world.store().count("Article"), 29);
}

/// Runs the first restore that a command has printed.
#[track_caller]
fn merge_as_printed(world: &World, ended: &Ended) -> Ended {
    let mut commands = ended.stderr.split('`');
    let merge = commands.find_map(|it| it.strip_prefix("elysiactl col restore "));
    world.run(&format!("col restore {} --force", merge.unwrap()))
}

const UNVERIFIED: &str = "col restore --from all --all --resume";

#[test]
fn a_later_verify_excuses_only_the_writes_after_the_restore() {
    let world = World::with_objects(3);
    back_up_and_lose(&world);
    world.run(UNVERIFIED).succeeds();
    world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("compared `Article` with 3 archived objects");
    let store = world.store();
    let id = store.dump("Article")[2].id;
    let mut object = Object::clone(&store.object("Article", "", id).unwrap());
    object.properties = json!({"title": "other"}).to_string().into();
    store.put("Article", "", id, Some(object.clone()));
    world
        .run(RUNBOOK)
        .exits(Exit::TargetRefused)
        .assert_has_words(&id.to_string());
    object.updated += 3_600_000;
    store.put("Article", "", id, Some(object));
    world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("objects changed after the restore: 1");
}

#[test]
#[ignore = "thorough"]
fn a_later_verify_is_incomplete_for_tenants_that_nobody_has_compared() {
    for (first, code) in [(UNVERIFIED, Exit::Incomplete), (RUNBOOK, Exit::Done)] {
        for has_holder in [false, true] {
            let scene = Scene::new(Verb::Copy);
            let world = &scene.world;
            scene.set_b(super::Cold);
            world
                .run("col backup --all -o all --activate-tenants")
                .succeeds();
            if has_holder {
                world
                    .run("col backup --all -o all --skip-inactive")
                    .succeeds();
            }
            scene.store().restore(&Store::new().snapshot());
            world.run(first).succeeds();
            let ended = world.run(RUNBOOK).exits(code);
            assert_eq!(
                ended.stderr.contains("`Doc` is not wholly verified"),
                code == Exit::Incomplete
            );
            if code == Exit::Incomplete {
                let merged = merge_as_printed(world, &ended).exits(if has_holder {
                    Exit::Incomplete
                } else {
                    Exit::Done
                });
                if has_holder {
                    world.run(RUNBOOK).exits(Exit::Incomplete);
                    merge_as_printed(world, &merged).succeeds();
                }
                world.run(RUNBOOK).succeeds();
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn after_a_signal_a_restore_finishes_its_request_and_creates_no_further_collection() {
    let world = World::with_objects(3);
    world.store().fill("Author", 3, 4, 2);
    back_up_and_lose(&world);
    let delay = Fault::Stall(Some(Duration::from_secs(3)));
    let rule = world
        .sandbox
        .faults()
        .add(Rule::new("POST", "/v1/schema", When::Always, delay));
    let running = world.start(&format!("{RUNBOOK} --grace 5m"));
    world.wait_until_struck(rule);
    running.signal(Signal::INT);
    let ended = running.wait().exits(Exit::Interrupted);
    assert!(!ended.stderr.contains("--grace"), "{ended:#?}");
    assert_eq!(world.store().collections(), ["Article"]);
    let cancel = format!("jobs cancel {} --force", world.unfinished().unwrap());
    world
        .run(&cancel)
        .succeeds()
        .assert_has_words("col check Article --url");
}

#[test]
fn a_verified_merge_settles_the_only_collection() {
    let world = World::with_objects(3);
    back_up_and_lose(&world);
    world.store().fill("Article", 1, 4, 2);
    let refused = world.run(RUNBOOK).exits(Exit::TargetRefused);
    assert!(!refused.stderr.contains("--exclude"), "{refused:#?}");
    world
        .run("col restore --latest --from all --merge --force")
        .succeeds();
    world.run(RUNBOOK).exits(Exit::TargetRefused);
    merge_as_printed(&world, &refused).succeeds();
    world
        .run(RUNBOOK)
        .succeeds()
        .assert_has_words("has already restored `Article`");
    let store = world.store();
    store.put("Article", "", store.dump("Article")[3].id, None);
    world.run(RUNBOOK).exits(Exit::TargetRefused);
}

#[test]
#[ignore = "thorough"]
fn a_collection_with_only_inactive_tenants_is_recognised_unless_it_is_another_one() {
    assert_inactive_collection_is_recognised("");
}

#[test]
#[ignore = "thorough"]
fn a_collection_with_only_inactive_tenants_is_recognised_at_a_checkpoint() {
    assert_inactive_collection_is_recognised("--checkpoint kept");
}

fn assert_inactive_collection_is_recognised(flags: &str) {
    let runbook = &format!("{RUNBOOK} {flags}");
    let world = World::new(Default::default());
    let mut definition = sample_definition("Doc");
    let store = world.store();
    definition["multiTenancyConfig"] = json!({"enabled": true});
    let create = |objects| {
        store.create(&definition).unwrap();
        store.add_tenant("Doc", "a", Activity::Hot);
        store.fill("Doc", objects, 4, 1);
        store.set_activity("Doc", "a", Activity::Cold);
    };
    create(3);
    world
        .run("col backup --all -o all --activate-tenants")
        .succeeds();
    store.restore(&Store::new().snapshot());
    world.run(&format!("{UNVERIFIED} {flags}")).succeeds();
    merge_as_printed(&world, &world.run(runbook).exits(Exit::Incomplete)).succeeds();
    let planned = world
        .run(&format!("{runbook} --dry-run"))
        .exits(Exit::TargetRefused);
    planned.assert_has_words("only the command itself can tell");
    let repeated = world.run(runbook).succeeds();
    assert_eq!(store.tenants("Doc")["a"], Activity::Cold);

    let activation = ("PUT", "/v1/schema/Doc/tenants");
    world.run_killed(runbook, 1, activation, Moment::After);
    let job = repeated
        .stderr
        .split(" has already restored")
        .next()
        .unwrap();
    let job = job.rsplit(' ').next().unwrap();
    world.run(&format!("jobs cancel {job} {flags}")).succeeds();
    assert_eq!(store.tenants("Doc")["a"], Activity::Cold);

    store.restore(&Store::new().snapshot());
    create(0);
    world.run(runbook).exits(Exit::TargetRefused);
}
