//! The round trips, activations and listings that many small tenants cost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use elysiactl::testing::archive::Archive;
use serde_json::json;
use support::program::{Exit, World};

const NAME: &str = "Article";
const BACKUP: &str = "col backup Article -o b --activate-tenants --verify";
/// With this many tenants, a window has up to 32 small ones.
const MANY: usize = 528;

fn tenant(number: usize) -> String {
    format!("t{number:04}")
}

/// A server whose collection has `count` inactive tenants with two objects each. The first `large` have 201 more.
fn world_with(count: usize, large: usize) -> World {
    world_with_automation(count, large, true)
}

/// Like `world_with`, with or without `autoTenantActivation`.
fn world_with_automation(count: usize, large: usize, is_automatic: bool) -> World {
    let world = World::new(Settings::default());
    let store = world.store();
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] =
        json!({"enabled": true, "autoTenantActivation": is_automatic});
    store.create(&definition).unwrap();
    for (tenants, objects) in [(0..large, 201 * large), (large..count, 2 * count)] {
        let seed = tenants.end as u64;
        tenants.for_each(|it| store.add_tenant(NAME, &tenant(it), Activity::Cold));
        if objects > 0 {
            store.fill(NAME, objects, 2, seed);
        }
    }
    store.advance_clock(Duration::from_mins(10));
    world
}

/// What the requests to a server have cost so far.
#[derive(Default)]
struct Costs {
    in_flight: usize,
    /// The requests that have arrived while no other one was being served.
    round_trips: usize,
    active: BTreeSet<String>,
    activations: BTreeMap<String, usize>,
    /// The active tenants after each change.
    windows: Vec<BTreeSet<String>>,
}

/// Records the costs from now on, with the activations in the collection `name`.
fn watch(world: &World, name: &'static str) -> Arc<Mutex<Costs>> {
    let shared = Arc::<Mutex<Costs>>::default();
    let store = world.store().clone();
    let costs = shared.clone();
    world.sandbox.on_request(move |request| {
        let mut costs = costs.lock().unwrap();
        if request.status.is_none() {
            costs.round_trips += usize::from(costs.in_flight == 0);
            costs.in_flight += 1;
            return;
        }
        costs.in_flight -= 1;
        if request.method != "GET" && request.path.ends_with(&format!("/{name}/tenants")) {
            let states = store.tenants(name).into_iter();
            let active = BTreeSet::from_iter(
                states
                    .filter(|(_, activity)| *activity == Activity::Hot)
                    .map(|(tenant, _)| tenant),
            );
            for tenant in &active - &costs.active {
                *costs.activations.entry(tenant).or_default() += 1;
            }
            costs.windows.push(active.clone());
            costs.active = active;
        }
    });
    shared
}

/// Delays every request, so that those which are sent together overlap.
fn move_away(world: &World) {
    let delay = Fault::Stall(Some(Duration::from_millis(5)));
    let rule = Rule::new("", "/", When::Always, delay);
    world.sandbox.faults().add(rule);
}

fn listings(world: &World) -> usize {
    let requests = world.sandbox.requests().into_iter();
    (requests.filter(|it| it.method == "GET" && it.path.ends_with("/tenants"))).count()
}

#[test]
#[ignore = "thorough"]
fn a_verified_backup_takes_less_than_a_round_trip_for_each_tenant_and_pass() {
    for transport in ["auto", "rest"] {
        let world = world_with(MANY, 0);
        world.store().set_activity(NAME, &tenant(0), Activity::Hot);
        let before = world.store().tenants(NAME);
        let costs = watch(&world, NAME);
        move_away(&world);
        world
            .run(&format!("{BACKUP} --transport {transport}"))
            .succeeds();
        let round_trips = costs.lock().unwrap().round_trips;
        assert!(round_trips <= 2 * MANY, "{round_trips} over {transport}");
        assert!(world.sandbox.count("GET", "/v1/meta") <= MANY / 8);
        assert_eq!(world.store().tenants(NAME), before);
    }
}

#[test]
#[ignore = "thorough"]
fn a_verified_restore_activates_each_tenant_twice() {
    let source = world_with(MANY, 0);
    let archive = source.path().join(source.run(BACKUP).succeeds().path());
    let target = World::new(Settings::default());
    let costs = watch(&target, NAME);
    move_away(&target);
    target
        .run(&format!("col restore {} --verify", archive.display()))
        .succeeds();
    let costs = costs.lock().unwrap();
    assert_eq!(costs.activations.values().max(), Some(&2));
    assert!(costs.round_trips <= 2 * MANY, "{}", costs.round_trips);
    assert!(target.sandbox.count("GET", "/v1/nodes/Article") <= 2);
    // Only the two tenants that identify the collection need a flush, and a change of their states at the end.
    assert!(target.sandbox.count("DELETE", "/v1/batch/objects") <= 2);
    let last_changes = costs.windows.iter().rev().take_while(|it| it.len() <= 2);
    assert!(last_changes.count() <= 2);
    assert!(source.store().dump(NAME) == target.store().dump(NAME));
    assert_eq!(source.store().tenants(NAME), target.store().tenants(NAME));
}

#[test]
#[ignore = "thorough"]
fn the_checks_that_share_an_activation_each_find_their_fault() {
    let source = world_with(40, 0);
    let archive = source.path().join(source.run(BACKUP).succeeds().path());
    let object = |tenant: &str| {
        source
            .store()
            .dump(NAME)
            .into_iter()
            .find(|it| it.tenant == tenant)
            .unwrap()
    };
    let victim = tenant(20);
    let id = object(&tenant(20)).id;

    for (fault, code, words) in [
        ("unindexed", Exit::Done, "index lacked 1 object;"),
        (
            "deleted",
            Exit::Incomplete,
            "another program has deleted them: 1 object",
        ),
        ("changed", Exit::Difference, "t0020"),
    ] {
        let target = World::new(Settings::default());
        let store = target.store().clone();
        let victim = victim.clone();
        let costs = watch(&target, NAME);
        let is_struck = AtomicBool::new(false);
        // The fault strikes when the tenant is activated for its checks.
        target.sandbox.on_request(move |_| {
            let is_due = costs.lock().unwrap().activations.get(&victim) == Some(&2);
            if is_due && !is_struck.swap(true, Ordering::SeqCst) {
                match fault {
                    "unindexed" => store.unindex(NAME, &victim, &[id], None),
                    "deleted" => store.put(NAME, &victim, id, None),
                    _ => {
                        let mut changed = (*store.object(NAME, &victim, id).unwrap()).clone();
                        changed.vector = Some([0.6, 0.8].into());
                        store.put(NAME, &victim, id, Some(changed));
                    }
                }
            }
        });

        let ended = target
            .run(&format!("col restore {} --verify", archive.display()))
            .exits(code);
        assert!(
            ended.stderr.contains(words) || ended.stdout.contains(words),
            "{fault}: {ended:#?}"
        );
        assert_eq!(target.store().unfindable(NAME), []);
    }
}

#[test]
#[ignore = "thorough"]
fn only_small_tenants_widen_a_window() {
    let source = world_with(MANY, 20);
    let target = World::new(Settings::default());
    let read = watch(&source, NAME);
    let written = watch(&target, NAME);
    let archive = source.path().join(source.run(BACKUP).succeeds().path());
    target
        .run(&format!("col restore {} --verify", archive.display()))
        .succeeds();
    // Two tenants of the target stay active, because they identify the collection.
    for (costs, witnesses) in [(read, 0), (written, 2)] {
        let windows = &costs.lock().unwrap().windows;
        let large = windows.iter().map(|it| it.range(..tenant(20)).count());
        assert!(large.max().unwrap() <= 8 + witnesses);
        let widest = windows.iter().map(BTreeSet::len).max().unwrap();
        assert!((32..=32 + witnesses).contains(&widest), "{widest}");
    }
    assert!(source.store().dump(NAME) == target.store().dump(NAME));
}

#[test]
#[ignore = "thorough"]
fn a_tenant_of_a_wide_window_stays_active_after_an_application_has_written_to_it() {
    let world = world_with(MANY, 0);
    let store = world.store().clone();
    let used = tenant(300);
    let object = store.dump(NAME).into_iter().find(|it| it.tenant == used);
    let object = Mutex::new(object);
    // The write comes after the count of the activated tenant.
    world.sandbox.on_request(move |request| {
        if request.status.is_some()
            && request.path.starts_with("/v1/objects?")
            && request.path.contains(&used)
            && let Some(object) = object.lock().unwrap().take()
        {
            store.put(NAME, &used, object.id, None);
        }
    });
    world
        .run("col backup Article -o b --activate-tenants --transport rest")
        .succeeds();
    let mut states = world.store().tenants(NAME);
    states.retain(|_, state| *state == Activity::Hot);
    assert_eq!(Vec::from_iter(states.into_keys()), [tenant(300)]);
}

#[test]
#[ignore = "thorough"]
fn the_pages_of_a_few_active_tenants_do_not_list_all_tenants() {
    let listings_with = |batch_size: usize| {
        let world = world_with(MANY, 1);
        world.store().set_activity(NAME, &tenant(0), Activity::Hot);
        world
            .run(&format!(
                "col backup Article -o b --skip-inactive --batch-size {batch_size}"
            ))
            .succeeds();
        listings(&world)
    };
    assert_eq!(listings_with(10), listings_with(1_000));
}

#[test]
#[ignore = "thorough"]
fn one_tenant_is_brought_back_with_one_listing() {
    let world = world_with(MANY, 0);
    world.store().set_activity(NAME, &tenant(0), Activity::Hot);
    let lost = tenant(7);
    let archive = world
        .run(&format!("{BACKUP} --tenant {lost}"))
        .succeeds()
        .path();
    let before = (world.store().dump(NAME), world.store().tenants(NAME));
    world.store().remove_tenant(NAME, &lost);
    let earlier = listings(&world);
    world
        .run(&format!(
            "col restore {} --tenant {lost} --merge --verify --force",
            archive.display()
        ))
        .succeeds();
    assert_eq!(listings(&world) - earlier, 1);
    assert!((world.store().dump(NAME), world.store().tenants(NAME)) == before);
}

#[test]
#[ignore = "thorough"]
fn no_command_lists_all_tenants_for_each_window() {
    let listings_with = |count: usize| {
        // With automatic activation, a short list is read before each page.
        let world = world_with_automation(count, 0, false);
        world.store().set_activity(NAME, &tenant(0), Activity::Hot);
        let restore = "col restore --from b --latest Article --name Back --verify --force";
        [
            BACKUP,
            &format!("{restore} --transport rest"),
            &format!("{restore} --replace"),
            "col copy Article Standby --activate-tenants --sync --verify",
            "col copy Article Standby --activate-tenants --sync --verify",
            "backups drill --from b --same-cluster",
            "col clear Back --activate-tenants --force",
        ]
        .map(|words| {
            world.run(words).succeeds();
            listings(&world)
        })
    };
    assert_eq!(listings_with(17), listings_with(41));
}

#[test]
#[ignore = "thorough"]
fn the_training_of_more_than_a_thousand_activated_tenants_is_recorded() {
    let world = World::new(Settings::default());
    let store = world.store();
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    definition["vectorIndexConfig"] = json!({"sq": {"enabled": true}});
    store.create(&definition).unwrap();
    let tenants = Vec::from_iter((0..1_100).map(tenant));
    tenants
        .iter()
        .for_each(|it| store.add_tenant(NAME, it, Activity::Hot));
    store.fill(NAME, tenants.len(), 2, 1);
    store.train(NAME);
    store.advance_clock(Duration::from_mins(10));
    tenants
        .iter()
        .for_each(|it| store.set_activity(NAME, it, Activity::Cold));
    let ended = world
        .run("col backup Article -o b --activate-tenants")
        .succeeds();
    let archive = Archive::open(&world.path().join(ended.path())).unwrap();
    let mut notes = archive.trailer().unwrap().notes.clone();
    notes.retain(|it| it.starts_with("quantizer"));
    assert_eq!(notes, ["quantizer: trained"]);
}

/// A server of this version with `active` tenants and then `inactive` ones, each with one object. With `has_sq`, they
/// have a trained vector compression.
fn mixed_world(version: &str, active: usize, inactive: usize, has_sq: bool) -> World {
    let world = World::new(Settings {
        version: version.to_owned(),
        ..Settings::default()
    });
    let store = world.store();
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    definition["vectorIndexConfig"] = json!({"sq": {"enabled": has_sq}});
    store.create(&definition).unwrap();
    let all = active + inactive;
    (0..all).for_each(|it| store.add_tenant(NAME, &tenant(it), Activity::Hot));
    store.fill(NAME, all, 2, 1);
    if has_sq {
        store.train(NAME);
    }
    store.advance_clock(Duration::from_mins(10));
    (active..all).for_each(|it| store.set_activity(NAME, &tenant(it), Activity::Cold));
    world
}

/// The numbers of requests to the nodes for all shards of the collection, and for one of them.
fn shard_requests(world: &World) -> (usize, usize) {
    let one = (world.sandbox).count("GET", "/v1/nodes/Article?output=verbose&shardName=");
    (world.sandbox.count("GET", "/v1/nodes/Article") - one, one)
}

#[test]
#[ignore = "thorough"]
fn a_window_beside_many_active_tenants_asks_for_its_own_shards_if_the_server_can() {
    let requests_to = |version: &str| {
        let world = mixed_world(version, MANY, 40, true);
        let ended = world
            .run("col backup Article -o b --activate-tenants")
            .succeeds();
        let archive = Archive::open(&world.path().join(ended.path())).unwrap();
        let mut notes = archive.trailer().unwrap().notes.clone();
        notes.retain(|it| it.starts_with("quantizer"));
        assert_eq!(notes, ["quantizer: trained"], "{version}");
        shard_requests(&world)
    };
    assert_eq!(requests_to("1.39.0"), (1, 40));
    assert_eq!(requests_to("1.30.23"), (6, 1));
}

#[test]
#[ignore = "thorough"]
fn a_restore_waits_for_the_queues_of_a_window_without_asking_for_all_shards() {
    let source = mixed_world("1.39.0", MANY, 40, false);
    let backup = source.run("col backup Article -o b --activate-tenants");
    let archive = source.path().join(backup.succeeds().path());
    let target = World::new(Settings::default());
    target.store().queue_vectors(1);
    target
        .run(&format!("col restore {}", archive.display()))
        .succeeds();
    let (all, by_name) = shard_requests(&target);
    // Two of the inactive tenants may be checked with the active ones, because they identify the collection.
    assert!(all <= 2 && by_name >= 38, "{all} {by_name}");
    // What the queue has added is flushed, also in the tenants that were inactive in between.
    assert!(target.sandbox.count("DELETE", "/v1/batch/objects") >= 2 * (MANY + 40));
    assert_eq!(target.store().unfindable(NAME), []);
}

#[test]
#[ignore = "thorough"]
fn the_training_of_a_window_does_not_list_all_tenants() {
    let listings_with = |has_sq: bool| {
        let source = mixed_world("1.39.0", 1, MANY, has_sq);
        let backup = source.run("col backup Article -o b --activate-tenants");
        let archive = source.path().join(backup.succeeds().path());
        let target = World::new(Settings::default());
        target
            .run(&format!(
                "col restore {} --transport grpc",
                archive.display()
            ))
            .succeeds();
        assert_eq!(
            target.store().compressed_shards(NAME),
            source.store().compressed_shards(NAME)
        );
        listings(&target)
    };
    let plain = listings_with(false);
    let trained = listings_with(true);
    assert!(trained <= plain + 4, "{plain} {trained}");
}
