//! Applications create, delete, activate and deactivate tenants at any moment of a night.

use elysiactl::sandbox::{Activity, Dumped, Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};
use support::sample;

const NAME: &str = "Article";
const NIGHT: &str = "col backup --all -o b --format jsonl --activate-tenants --resume --verify --keep-last 1 --batch-size 7 --workers 1";
/// The reads of the backup itself.
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=7&");

/// The tenants `a` to `e` with ten objects each, made an hour ago.
fn world_with(inactive: &[&str], is_automatic: bool) -> World {
    let world = World::new(Settings::default());
    let store = world.store();
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] =
        json!({"enabled": true, "autoTenantActivation": is_automatic});
    store.create(&definition).unwrap();
    for tenant in ["a", "b", "c", "d", "e"] {
        store.add_tenant(NAME, tenant, Activity::Hot);
    }
    store.fill(NAME, 50, 4, 1);
    for old in store.dump(NAME) {
        stamp(store, &old, -3_600_000);
    }
    for tenant in inactive {
        store.set_activity(NAME, tenant, Activity::Cold);
    }
    world
}

/// Stores an object again, this number of milliseconds from now.
fn stamp(store: &Store, old: &Dumped, from_now: i64) {
    let mut object = (*store.object(NAME, &old.tenant, old.id).unwrap()).clone();
    object.created = jiff::Timestamp::now().as_millisecond() + from_now;
    object.updated = object.created;
    store.put(NAME, &old.tenant, old.id, Some(object));
}

fn import(store: &Store, tenant: &str) {
    for old in store.dump(NAME).iter().filter(|it| it.tenant == tenant) {
        stamp(store, old, 0);
    }
}

fn at(world: &World, number: u64, kind: (&str, &str), action: fn(&Store)) {
    let store = world.store().clone();
    world.at_request(number, kind, move || action(&store));
}

fn busy_moment(store: &Store) {
    store.remove_tenant(NAME, "b");
    store.remove_tenant(NAME, "c");
    store.set_activity(NAME, "d", Activity::Cold);
    store.add_tenant(NAME, "new", Activity::Hot);
    store.add_alias("News", NAME);
}

/// Requires one verified archive, which restores all objects that the collection has now.
#[track_caller]
fn assert_good_night(world: &World, ended: Ended) {
    let ended = ended.succeeds();
    let [archive] = world.archives("b").try_into().unwrap();
    assert!(
        world
            .run("backups ls --from b")
            .stdout
            .contains(" verified"),
        "{ended:#?}"
    );
    world
        .run(&format!("col restore b/{archive} --name Copy"))
        .succeeds();
    let restored = world.store().dump("Copy");
    assert!(
        world
            .store()
            .dump(NAME)
            .iter()
            .all(|it| restored.contains(it)),
        "{ended:#?}"
    );
}

#[test]
#[ignore = "thorough"]
fn tenants_may_change_at_any_request() {
    let quiet = world_with(&["c", "e"], false);
    quiet.run(NIGHT).succeeds();
    let requests = quiet.sandbox.requests().len();
    assert!(requests > 23, "{requests}");
    for number in sample::one_in(23, 1..requests as u64) {
        let world = world_with(&["c", "e"], false);
        at(&world, number, ("", ""), busy_moment);
        assert_good_night(&world, world.run(NIGHT));
        let tenants = world.store().tenants(NAME);
        assert_eq!(
            [tenants["d"], tenants["e"]],
            [Activity::Cold; 2],
            "request {number}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn tenants_may_change_between_two_runs() {
    for more in ["", "--tenant *", "--differential"] {
        let world = world_with(&["e"], false);
        let night = format!("{NIGHT} {more}");
        world.run_killed(&night, 4, PAGES, Moment::Before);
        busy_moment(world.store());
        let ended = world.run(&night);
        assert!(
            ended.stderr.contains("2 tenants deleted while"),
            "{ended:#?}"
        );
        assert_good_night(&world, ended);
    }
}

#[test]
#[ignore = "thorough"]
fn every_tenant_ends_as_the_application_has_left_it() {
    for is_automatic in [false, true] {
        let world = world_with(&["e"], is_automatic);
        at(&world, 1, PAGES, |store| {
            store.set_activity(NAME, "d", Activity::Cold);
            store.set_activity(NAME, "e", Activity::Hot);
        });
        assert_good_night(&world, world.run(NIGHT));
        for tenants in [NAME, "Copy"].map(|name| world.store().tenants(name)) {
            assert_eq!(
                [tenants["d"], tenants["e"]],
                [Activity::Cold, Activity::Hot]
            );
        }
    }
}

#[test]
#[ignore = "thorough"]
fn an_activated_tenant_that_is_written_to_stays_active() {
    let world = world_with(&["e"], false);
    world.run_killed(
        NIGHT,
        1,
        ("PUT", "/v1/schema/Article/tenants"),
        Moment::After,
    );
    // Far enough ahead for a clock that is known to a second.
    stamp(
        world.store(),
        world.store().dump(NAME).last().unwrap(),
        60_000,
    );
    assert_good_night(&world, world.run(NIGHT));
    assert_eq!(world.store().tenants(NAME)["e"], Activity::Hot);
}

#[test]
#[ignore = "thorough"]
fn a_time_in_the_future_keeps_no_tenant_active_and_hides_no_write() {
    let world = world_with(&["e"], false);
    let objects = world.store().dump(NAME);
    stamp(world.store(), &objects[49], 3_600_000);
    world.run(NIGHT).succeeds();
    assert_eq!(world.store().tenants(NAME)["e"], Activity::Cold);

    let activation = ("PUT", "/v1/schema/Article/tenants");
    world.run_killed(NIGHT, 1, activation, Moment::After);
    stamp(world.store(), &objects[48], 30_000);
    world.run(NIGHT).succeeds();
    assert_eq!(world.store().tenants(NAME)["e"], Activity::Hot);
}

#[test]
fn an_insertion_behind_the_last_listing_keeps_a_tenant_active() {
    let world = world_with(&["e"], false);
    let store = world.store().clone();
    world.sandbox.on_request(move |request| {
        let is_listing = request.matches("GET", "/v1/objects?class=Article&limit=960&");
        if is_listing && request.status.is_some() {
            let old = store.dump(NAME).pop().unwrap();
            let object = (*store.object(NAME, "e", old.id).unwrap()).clone();
            store.put(NAME, "e", uuid::Uuid::from_u128(1), Some(object));
        }
    });
    world
        .run(&NIGHT.replace("--verify --keep-last 1", ""))
        .succeeds();
    assert_eq!(world.store().tenants(NAME)["e"], Activity::Hot);
}

#[test]
#[ignore = "thorough"]
fn an_import_into_one_tenant_leaves_the_collection_identifiable() {
    for inactive in [&[][..], &["b", "c", "d", "e"]] {
        let world = world_with(inactive, false);
        world.store().fill(NAME, 50, 4, 2);
        world.run_killed(NIGHT, 3, PAGES, Moment::Before);
        import(world.store(), "a");
        assert_good_night(&world, world.run(NIGHT));
    }
}

#[test]
#[ignore = "thorough"]
fn an_archive_without_a_deactivated_tenant_says_so_and_replaces_no_complete_one() {
    let world = world_with(&[], false);
    let key = world.run("key new key").succeeds().stdout;
    let night = NIGHT.replace(
        "--activate-tenants",
        &format!("--skip-inactive --encrypt-to {key}"),
    );
    world.run(&night).succeeds();
    world.run_killed(&night, 3, PAGES, Moment::Before);
    world.store().set_activity(NAME, "e", Activity::Cold);
    let ended = world.run(&night).succeeds();
    assert!(
        ended.stderr.contains("left out: 1 inactive tenant"),
        "{ended:#?}"
    );
    assert_eq!(world.archives("b").len(), 2);
    let restored = world.run(&format!(
        "col restore {} --name Copy --decrypt-with key --verify",
        ended.path().display()
    ));
    assert!(
        restored
            .stderr
            .contains("inactive or offloaded tenants are not in the archive"),
        "{restored:#?}"
    );
    assert_eq!(
        (
            world.store().tenants("Copy").len(),
            world.store().count("Copy")
        ),
        (4, 40)
    );
}

#[test]
#[ignore = "thorough"]
fn half_of_a_deactivated_tenant_never_passes_for_all_of_it() {
    for (flag, code) in [("--skip-inactive", Exit::Done), ("", Exit::SourceRefused)] {
        let world = world_with(&[], false);
        at(&world, 2, PAGES, |store| {
            store.set_activity(NAME, "a", Activity::Cold)
        });
        let ended = world
            .run(&NIGHT.replace("--activate-tenants", flag))
            .exits(code);
        assert_eq!(
            ended.stderr.contains("left out: 1 inactive tenant"),
            code == Exit::Done,
            "{ended:#?}"
        );
    }
}

#[test]
fn a_tenant_is_deleted_only_if_the_server_says_so_and_the_user_has_not_named_it() {
    for (more, is_hidden, code) in [
        ("", true, Exit::Unauthorised),
        ("--tenant a,e", false, Exit::SourceRefused),
    ] {
        let world = world_with(&[], false);
        at(&world, 1, PAGES, |store| store.remove_tenant(NAME, "e"));
        if is_hidden {
            let path = "/v1/schema/Article/tenants/e";
            world
                .sandbox
                .faults()
                .add(Rule::new("GET", path, When::Always, support::status(403)));
        }
        world.run(&format!("{NIGHT} {more}")).exits(code);
        assert_eq!(world.archives("b"), [""; 0]);
    }
}

#[test]
fn a_recreated_collection_does_not_pass_for_deleted_tenants() {
    let world = world_with(&[], false);
    at(&world, 2, PAGES, |store| {
        let mut definition = sample_definition(NAME);
        definition["multiTenancyConfig"] = json!({"enabled": true});
        store.restore(&Store::new().snapshot());
        store.create(&definition).unwrap();
    });
    world.run(NIGHT).exits(Exit::Mismatch);
    assert_eq!(world.archives("b"), [""; 0]);
}

#[test]
fn objects_that_are_never_listed_are_noticed_while_tenants_change() {
    let world = world_with(&["e"], false);
    at(&world, 1, PAGES, |store| store.remove_tenant(NAME, "d"));
    world.sandbox.faults().add(Rule::new(
        "GET",
        "/v1/objects?",
        When::Nth(8..=u64::MAX),
        Fault::ShortPage(0),
    ));
    let ended = world.run(NIGHT).exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("counts but does not list"),
        "{ended:#?}"
    );
}
