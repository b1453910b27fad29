//! Tenants that end inactive are active only a few at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::{Exit, Moment};

use super::partitions::{FINISH, task};
use super::site::Site;
use super::*;

const NAMES: [&str; 2] = ["Author", ARTICLE];
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
/// A window, two tenants with witnesses, and the one that ends active.
const FEW: usize = 11;

/// `Article` refers to `Author`. Both have 30 tenants with objects and an empty one; only `t20` is active.
fn library(store: Store, factor: usize) -> World {
    for name in NAMES {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": true});
        definition["replicationConfig"] = json!({"factor": factor});
        if name == ARTICLE {
            let properties = definition["properties"].as_array_mut().unwrap();
            properties.push(json!({"name": "by", "dataType": ["Author"]}));
        }
        store.create(&definition).unwrap();
        for number in 0..30 {
            store.add_tenant(name, &format!("t{number:02}"), Activity::Cold);
        }
        store.fill(name, 60, 4, 1);
        store.add_tenant(name, "empty", Activity::Cold);
        store.set_activity(name, "t20", Activity::Hot);
    }
    for (article, author) in store.dump(ARTICLE).iter().zip(store.dump("Author")) {
        let path = format!("Author/{}", author.id);
        let beacon = format!("weaviate://localhost/{path}");
        let href = format!("/v1/objects/{path}");
        set_property(
            &store,
            article,
            "by",
            json!([{"beacon": beacon, "href": href}]),
        );
    }
    store.advance_clock(std::time::Duration::from_mins(10));
    World::over(Settings::default(), store)
}

fn archive(source: &World, name: &str) -> String {
    let words = format!("col backup {name} -o out --activate-tenants");
    let path = source.path().join(source.run(&words).succeeds().path());
    path.display().to_string()
}

fn active(store: &Store, name: &str) -> usize {
    let states = store.tenants(name).into_values();
    states.filter(|it| *it == Activity::Hot).count()
}

/// Tells the most tenants that were active in one collection from now on.
fn watch(world: &World) -> impl Fn() -> usize + use<> {
    let most = Arc::new(AtomicUsize::new(0));
    let store = world.store().clone();
    let seen = most.clone();
    world.sandbox.on_request(move |_| {
        for name in store.collections() {
            seen.fetch_max(active(&store, &name), Ordering::Relaxed);
        }
    });
    move || most.load(Ordering::Relaxed)
}

#[track_caller]
fn assert_same(source: &World, target: &World, names: &[&str]) {
    for name in names {
        assert!(source.store().dump(name) == target.store().dump(name));
        assert_eq!(source.store().tenants(name), target.store().tenants(name));
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_with_references_activates_few_tenants_wherever_it_is_killed() {
    let source = library(Store::new(), 1);
    let archives = NAMES.map(|name| archive(&source, name)).join(" ");
    let words = format!("col restore {archives} --verify --resume");
    for kind in [BATCH, ("PUT", "/v1/schema")] {
        for number in points(21, 8) {
            let target = World::new(Settings::default());
            let most = watch(&target);
            let first = target.run_killed(&words, number as u64, kind, Moment::After);
            let was_killed = first.code.is_none();
            if was_killed {
                target.run(&words)
            } else {
                first
            }
            .succeeds();
            assert_same(&source, &target, &NAMES);
            assert!(most() <= FEW, "{} at {kind:?} {number}", most());
            if !was_killed {
                break;
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn copies_syncs_and_drills_activate_few_tenants() {
    let source = library(Store::new(), 1);
    let most = watch(&source);
    for (name, flags) in [
        ("Plain", "--verify"),
        ("Standby", "--sync --verify"),
        ("Moved", "--block-writes --verify --force"),
    ] {
        let words = format!("col copy Author {name} --activate-tenants {flags}");
        source.run_killed(&words, 3, BATCH, Moment::After);
        source.run(&format!("{words} --resume")).succeeds();
        source.assert_equal("Author", name);
        assert_eq!(
            source.store().tenants(name),
            source.store().tenants("Author")
        );
    }
    archive(&source, "Author");
    source
        .run("backups drill --from out --same-cluster")
        .succeeds();
    assert!(most() <= FEW, "{}", most());
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_activated_in_the_source_is_caught_up() {
    let source = library(Store::new(), 1);
    let words = "col copy Author Copy --activate-tenants --catch-up --resume";
    source.run_killed(words, 3, BATCH, Moment::After);
    source.store().set_activity("Author", "t03", Activity::Hot);
    let deleted = source
        .store()
        .dump("Author")
        .into_iter()
        .find(|it| it.tenant == "t03");
    source
        .store()
        .put("Author", "t03", deleted.unwrap().id, None);
    source.run(words).succeeds();
    source.assert_equal("Author", "Copy");
}

#[test]
#[ignore = "thorough"]
fn replicas_of_inactive_tenants_get_every_object() {
    let source = library(Store::cluster(3), 3);
    let most = watch(&source);
    let archive = archive(&source, "Author");
    source.store().set_deaf(3, true);
    let store = source.store().clone();
    source.at_request(3, BATCH, move || store.set_deaf(3, false));
    source
        .run(&format!("col restore {archive} --name Copy"))
        .succeeds();
    assert_eq!(source.store().replica(3).count("Copy"), 60);
    assert!(most() <= FEW, "{}", most());
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_merge_never_deactivates_a_tenant_of_applications() {
    let source = library(Store::new(), 1);
    let restore = format!("col restore {}", archive(&source, "Author"));
    let merge = format!("{restore} --merge --force --verify");
    for way in ["--resume", "--restart", "cancel"] {
        let target = World::new(Settings::default());
        target.run(&format!("{restore} --tenant t03")).succeeds();
        let store = target.store();
        let most = watch(&target);
        store.set_activity("Author", "t03", Activity::Hot);
        target.run_killed(&merge, 3, BATCH, Moment::After);
        if way == "cancel" {
            let job = target.unfinished().unwrap();
            target.run(&format!("jobs cancel {job}")).succeeds();
        } else {
            target.run(&format!("{merge} {way}")).succeeds();
            assert!(store.dump("Author") == source.store().dump("Author"));
        }
        assert_eq!(store.tenants("Author")["t03"], Activity::Hot);
        // A new job cannot tell whether applications use what the earlier one has left active.
        if way != "--restart" {
            assert_eq!(active(store, "Author"), 2);
            assert!(most() <= FEW, "{}", most());
        }
    }
}

#[test]
#[ignore = "thorough"]
fn shares_deactivate_the_tenants_that_they_have_filled() {
    let source = library(Store::new(), 1);
    let backup = "col backup Author -o b --format jsonl --activate-tenants --batch-size 5";
    let archive = source.path().join(source.run(backup).succeeds().path());
    let words = format!("col restore {} --verify", archive.display());
    let site = Site::of(World::new(Settings::default()));
    let most = watch(&site.world);
    for index in 0..2 {
        site.run(&task(&words, index, 2)).succeeds();
    }
    site.run(FINISH).succeeds();
    assert_same(&source, &site.world, &["Author"]);
    assert!(most() <= FEW + 3, "{}", most());
}

#[test]
#[ignore = "thorough"]
fn a_group_copy_that_partly_fails_can_still_activate_the_tenants_that_its_references_need() {
    // Few inactive tenants stay active, and many are activated in turn.
    for tenants in ["--tenant t01,t02", ""] {
        let source = library(Store::new(), 1);
        let target = World::new(Settings::default());
        let faults = source.sandbox.faults().clone();
        target.at_request(1, ("POST", "/v1/schema"), move || {
            faults.add(Rule::new(
                "GET",
                "/v1/objects?class=Article",
                When::Always,
                support::status(422),
            ));
        });
        let url = target.sandbox.url();
        // With more workers, the failure can interrupt the reading of `Author`, which then counts some pages twice.
        let copy = format!(
            "col copy Article Author --to {url} --activate-tenants --resume --workers 1 {tenants}"
        );
        let failed = source.run(&copy).exits(Exit::SourceRefused);
        failed.assert_says("1 of 2 collections are complete");

        source.sandbox.faults().clear();
        let store = target.store().clone();
        let needed = Arc::new(AtomicUsize::new(0));
        let seen = needed.clone();
        target.at_request(1, ("POST", "/v1/batch/references"), move || {
            let is_active = store.tenants("Author")["t01"] == Activity::Hot;
            seen.store(is_active.into(), Ordering::Relaxed);
        });
        source.run(&copy).succeeds();
        assert_eq!(needed.load(Ordering::Relaxed), 1, "{tenants}");
        for name in NAMES {
            assert_eq!(
                active(target.store(), name),
                usize::from(tenants.is_empty())
            );
        }
    }
}

#[test]
fn tenants_that_identify_the_target_of_a_copy_are_deactivated_after_a_kill() {
    const SET: (&str, &str) = ("PUT", "/v1/schema/Copy/tenants");
    for way in ["cancel", "resume"] {
        let world = library(Store::new(), 1);
        let copy = "col copy Author Copy --activate-tenants --tenant t01,t02 --resume";
        world.run_killed(copy, 1, SET, Moment::After);
        assert_eq!(active(world.store(), "Copy"), 0);
        world.run_killed(copy, 1, SET, Moment::After);
        assert_ne!(active(world.store(), "Copy"), 0);
        world
            .run(&format!("jobs {way} {}", world.unfinished().unwrap()))
            .succeeds();
        assert_eq!(active(world.store(), "Copy"), 0, "{way}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_activated_to_put_vectors_back_is_deactivated_after_a_kill() {
    let source = library(Store::new(), 1);
    let restore = format!(
        "col restore {} --tenant t20 --workers 1",
        archive(&source, "Author")
    );
    let target = World::new(Settings::default());
    let cut = Rule::new(BATCH.0, BATCH.1, When::Nth(1..=1), Fault::ResetAfter);
    target.sandbox.faults().add(cut);
    target.run_killed(&restore, 2, BATCH, Moment::After);
    target.store().set_activity("Author", "t20", Activity::Cold);

    let cancel = format!("jobs cancel {}", target.unfinished().unwrap());
    target.run_killed(
        &cancel,
        1,
        ("PUT", "/v1/schema/Author/tenants"),
        Moment::After,
    );
    assert_eq!(active(target.store(), "Author"), 1);
    target.run(&cancel).succeeds();
    assert_eq!(active(target.store(), "Author"), 0);
}

#[test]
#[ignore = "thorough"]
fn a_restart_has_a_job_wherever_it_is_killed() {
    let world = library(Store::new(), 1);
    world
        .run("col copy Author Copy --activate-tenants --tenant t20")
        .succeeds();
    let copy = "col copy Author Copy --activate-tenants --merge --force";
    world.run_killed(copy, 1, BATCH, Moment::After);
    let old = world.unfinished().unwrap();
    let folder = world.state_dir().join("jobs").join(&old);
    let saved = world.path().join("saved");
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&folder, &saved])
        .status();
    assert!(copied.unwrap().success());
    // This run deactivates the tenants of the source, so all later ones send the same requests.
    world.run_killed(
        &format!("{copy} --restart"),
        1,
        ("GET", "/v1/schema/Copy"),
        Moment::Before,
    );
    for number in 1.. {
        world.run_killed(
            &format!("{copy} --restart"),
            number,
            ("", ""),
            Moment::Before,
        );
        if world
            .unfinished()
            .expect("the record of the tenants is lost")
            != old
        {
            break;
        }
    }

    // As after a kill between the creation of the new job and the deletion of the old one.
    std::fs::rename(saved, folder).unwrap();
    world.run(&format!("{copy} --resume")).succeeds();
    assert_eq!(world.unfinished(), None);
    assert!(world.jobs().iter().all(|it| it.job.to_string() != old));
    assert!(world.store().dump("Copy") == world.store().dump("Author"));
}
