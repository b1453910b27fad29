//! What a command with `--resume` does after its job has finished, and what `--verify` then proves.

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use elysiactl::sandbox::{Activity, Object, Settings, Store};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

mod results;
mod table;

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const RESTORE: &str = "col restore --from out --latest Doc --name Copy";
const COPY: &str = "col copy Doc Copy --activate-tenants";
const SMALL: &str = "--workers 1 --batch-size 2";
const UNDONE: &str = "later changes are undone";

fn write(world: &World, collection: &str, tenant: &str, id: u32, title: &str) {
    let mut object = json!({"class": collection, "id": Uuid::from_u128(id.into()), "properties": {"title": title}, "vector": [1, id]});
    if !tenant.is_empty() {
        object["tenant"] = json!(tenant);
    }
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(world.sandbox.addr(), WRITE.1, &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
}

fn create(world: &World, name: &str, has_tenants: bool) {
    let definition = json!({"class": name, "vectorizer": "none", "multiTenancyConfig": {"enabled": has_tenants},
        "properties": [{"name": "title", "dataType": ["text"]}]});
    world.store().create(&definition).unwrap();
}

/// `Doc` with six old objects, and its backup. With an `activity`, each of the tenants `a` and `b` has them.
fn scene(activity: Option<Activity>) -> World {
    let world = World::new(Settings::default()).over_rest();
    create(&world, "Doc", activity.is_some());
    let fill = |tenant| (1..=6).for_each(|id| write(&world, "Doc", tenant, id, "source"));
    match activity {
        None => fill(""),
        Some(activity) => {
            for tenant in ["a", "b"] {
                world.store().add_tenant("Doc", tenant, Activity::Hot);
                fill(tenant);
                world.store().set_activity("Doc", tenant, activity);
            }
        }
    }
    world.store().advance_clock(Duration::from_hours(1));
    world
        .run("col backup Doc -o out --activate-tenants")
        .succeeds();
    world
}

/// Gives the first object another title and keeps its times. False if it does not exist.
fn alter(store: &Store, collection: &str, tenant: &str) -> bool {
    let id = Uuid::from_u128(1);
    let exists = store.collections().iter().any(|it| it == collection)
        && (tenant.is_empty() || store.tenants(collection).contains_key(tenant));
    let Some(object) = exists
        .then(|| store.object(collection, tenant, id))
        .flatten()
    else {
        return false;
    };
    let mut object = Object::clone(&object);
    object.properties = object.properties.replace("source", "altered").into();
    store.put(collection, tenant, id, Some(object));
    true
}

fn is_altered(world: &World, collection: &str, tenant: &str) -> bool {
    let object = world.store().object(collection, tenant, Uuid::from_u128(1));
    object.is_some_and(|it| it.properties.contains("altered"))
}

/// Kills the command at its second request of this kind, and returns the id of its job.
fn kill(world: &World, command: &str, request: (&str, &str)) -> String {
    let killed = world.run_killed(command, 2, request, Moment::After);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    world.unfinished().unwrap()
}

#[derive(Clone, Copy, Debug)]
enum WayIn {
    New,
    Resume,
    JobsResume,
    /// The same command after a job that did not verify.
    Repeated,
    /// The same command after a verified job. The fault comes after that job.
    RepeatedVerified,
}

/// Reaches `--verify` by this way, with or without an altered object in the target.
fn verify_by(way: WayIn, command: &str, activity: Activity, has_fault: bool) -> Ended {
    let world = scene(Some(activity));
    let plain = format!("{command} {SMALL} --resume");
    let mut last = format!("{plain} --verify");
    if matches!(way, WayIn::RepeatedVerified) {
        world.run(&last).succeeds();
    }
    let store = world.store().clone();
    let is_due = AtomicBool::new(has_fault);
    world.sandbox.on_request(move |_| {
        if is_due.load(Relaxed) && alter(&store, "Copy", "a") {
            is_due.store(false, Relaxed);
        }
    });
    match way {
        WayIn::New => last = last.replace(" --resume", ""),
        WayIn::Resume => drop(kill(&world, &last, WRITE)),
        WayIn::JobsResume => last = format!("jobs resume {}", kill(&world, &last, WRITE)),
        WayIn::Repeated => drop(world.run(&plain).succeeds()),
        WayIn::RepeatedVerified => {}
    }
    let ended = world.run(&last);
    assert_eq!(is_altered(&world, "Copy", "a"), has_fault, "{ended:#?}");
    assert_eq!(world.store().tenants("Copy")["a"], activity);
    ended
}

#[test]
#[ignore = "thorough"]
fn no_way_into_a_verification_hides_an_altered_object() {
    use Activity::{Cold, Hot};
    // The exit codes: without the fault, of a restore with it, and of a copy with it.
    let table = [
        (WayIn::New, Hot, [0, 13, 13]),
        (WayIn::New, Cold, [0, 13, 13]),
        (WayIn::Resume, Hot, [0, 13, 13]),
        (WayIn::Resume, Cold, [0, 13, 13]),
        (WayIn::JobsResume, Hot, [0, 13, 13]),
        (WayIn::JobsResume, Cold, [0, 13, 13]),
        (WayIn::Repeated, Hot, [0, 13, 8]),
        (WayIn::Repeated, Cold, [3, 3, 3]),
        (WayIn::RepeatedVerified, Hot, [0, 13, 8]),
        (WayIn::RepeatedVerified, Cold, [0, 0, 0]),
    ];
    let mut failed = Vec::new();
    for (way, activity, [control, of_restore, of_copy]) in table {
        for (command, code) in [(RESTORE, of_restore), (COPY, of_copy)] {
            let cell = catch_unwind(|| {
                verify_by(way, command, activity, false).exits_with_code(control);
                let ended = verify_by(way, command, activity, true).exits_with_code(code);
                assert_eq!(
                    ended.has("not compared: 2 inactive tenants"),
                    code == control
                );
                let limit = "A repeated command does not read inactive tenants.";
                assert!(code != 0 || include_str!("../../../docs/guarantees.md").contains(limit));
            });
            failed.extend(cell.err().map(|_| (way, activity, command)));
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn a_copy_that_did_not_verify_names_its_inactive_tenants_and_stores_nothing() {
    let world = scene(Some(Activity::Cold));
    let copy = format!("{COPY} --resume");
    world.run(&copy).succeeds();
    assert!(alter(world.store(), "Copy", "a"));
    let ended = world
        .run(&format!("{copy} --verify"))
        .exits(Exit::Incomplete);
    ended.assert_has_words("not compared: 2 inactive tenants of `Doc`");
    assert!(!world.run(&copy).succeeds().has("not compared"));
    world
        .run(&format!("{copy} --verify"))
        .exits(Exit::Incomplete);

    for (collection, tenant) in [("Doc", "a"), ("Doc", "b"), ("Copy", "a"), ("Copy", "b")] {
        world
            .store()
            .set_activity(collection, tenant, Activity::Hot);
    }
    ended.assert_has_words("`elysiactl col diff` with the same source and target");
    let writes = world.writes();
    let found = world.run("col diff Doc Copy").exits(Exit::Difference);
    assert!(
        found.stdout.contains(&Uuid::from_u128(1).to_string()),
        "{found:#?}"
    );
    assert_eq!(world.writes(), writes);
}

#[test]
#[ignore = "thorough"]
fn a_copy_with_an_alias_or_new_vectors_is_verified_only_by_its_job() {
    for (flag, way) in [
        ("--switch-alias Live", "col diff"),
        ("--revectorize", "no command compares"),
    ] {
        for (first, code) in [("", Exit::Incomplete), ("--verify", Exit::Done)] {
            let world = scene(None);
            world.store().add_alias("Live", "Doc");
            let copy = format!("{COPY} {flag} --force --resume");
            world.run(&format!("{copy} {first}")).succeeds();
            let ended = world.run(&format!("{copy} --verify")).exits(code);
            assert_eq!(
                ended.has("not compared: the contents"),
                code == Exit::Incomplete
            );
            assert_eq!(
                ended.words().contains(way),
                code == Exit::Incomplete,
                "{ended:#?}"
            );
            world.run(&copy).succeeds();
        }
    }
}

#[test]
#[ignore = "thorough"]
fn skip_inactive_leaves_only_a_copied_tenant_uncompared() {
    let world = scene(Some(Activity::Hot));
    world.store().set_activity("Doc", "b", Activity::Cold);
    let copy = "col copy Doc Copy --skip-inactive --resume";
    world.run(copy).succeeds();
    world.run(&format!("{copy} --verify")).succeeds();
    world.store().set_activity("Doc", "a", Activity::Cold);
    let ended = world
        .run(&format!("{copy} --verify"))
        .exits(Exit::Incomplete);
    ended.assert_has_words("not compared: 1 inactive tenant of `Doc`");
}

#[test]
#[ignore = "thorough"]
fn a_repeated_restore_of_everything_counts_its_inactive_tenants() {
    let world = scene(Some(Activity::Cold));
    world.run("col rm Doc --force").succeeds();
    let restore = "col restore --from out --all --verify --resume";
    assert!(!world.run(restore).succeeds().has("not compared"));
    world
        .run(restore)
        .succeeds()
        .assert_has_words("note: not compared: 2 inactive tenants");
}

#[test]
fn a_repeated_replace_says_first_that_it_undoes_later_changes() {
    let world = scene(None);
    let replace = "col restore --from out --latest Doc --replace";
    let run = |flags| world.run(&format!("{replace} {flags}"));
    assert!(!run("--force --resume").succeeds().has(UNDONE));
    let job = world.jobs().pop().unwrap();
    let time = job.started[..16].replace('T', " ");
    let note = format!("note: job {} of {time} UTC has already restored", job.job);
    write(&world, "Doc", "", 7, "later");

    let writes = world.writes();
    run("--resume --dry-run").succeeds().assert_has_words(&note);
    let unconfirmed = run("--resume");
    unconfirmed.assert_has_words(&note).assert_has("--force");
    assert!(!run("--dry-run").succeeds().has(UNDONE));
    let bare = world.run("col restore --resume").exits(Exit::Usage);
    bare.assert_has_words("`elysiactl jobs ls");
    assert_eq!(world.writes(), writes);

    let again = run("--force --resume").succeeds();
    assert_eq!(again.words().matches(UNDONE).count(), 1);
    assert_eq!(world.store().count("Doc"), 6);
    world.run("col backup Doc -o out").succeeds();
    assert!(!run("--resume --dry-run").succeeds().has(UNDONE));
}

#[test]
#[ignore = "thorough"]
fn the_restore_of_another_tenant_is_no_repetition() {
    let world = scene(Some(Activity::Hot));
    for (tenant, is_repeated) in [("a", false), ("b", false), ("a", true), ("*", true)] {
        let replace = format!(
            "col restore --from out --latest Doc --tenant {tenant} --replace --force --resume"
        );
        assert_eq!(
            world.run(&replace).succeeds().has(UNDONE),
            is_repeated,
            "{tenant}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_behind_its_alias_says_that_it_is_not_compared_again() {
    let world = scene(Some(Activity::Cold));
    world.store().add_alias("Live", "Doc");
    let restore = format!("{RESTORE} --switch-alias Live --verify --force --resume");
    assert!(!world.run(&restore).succeeds().has("not compared"));
    let again = world.run(&restore).succeeds();
    again.assert_has_words("note: not compared: the objects of `Copy`");
    again.assert_has_words("note: not compared: 2 inactive tenants");
}
