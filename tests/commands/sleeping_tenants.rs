//! A live migration keeps the writes and the states of tenants that wake and sleep while it runs.

use std::sync::Mutex;
use std::time::Duration;

use elysiactl::sandbox::Activity::{Cold, Frozen, Hot};
use elysiactl::sandbox::{Object, RequestInfo, Settings, Store, sample_definition, sample_id};
use jiff::Timestamp;
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

type Request = (&'static str, &'static str);

pub const SWITCH: Request = ("PUT", "/v1/aliases/");
/// The block of the cut-over, which is the only one for the active tenant `x`.
pub const BLOCK: Request = ("PUT", "/v1/schema/Article/shards/x");
const SET_STATES: Request = ("PUT", "/v1/schema/Article/tenants");
const LOOK: Request = ("GET", "/v1/schema/Article/tenants");
pub const NODES: Request = ("GET", "/v1/nodes/Article?output=verbose");
pub const COPY: &str = "col copy Article Copy --activate-tenants --resume";
pub const MOVE: &str = "--block-writes --switch-alias Live --drain 1ms";
const LEAVE: &str = "--block-writes --leave-blocked";

/// `Article` behind the alias `Live`, with inactive tenants from `t00` on, the active tenants `x` and `y`, and two
/// objects in each.
pub fn with_inactive(count: usize) -> World {
    let store = Store::new();
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for number in 0..count {
        store.add_tenant("Article", &format!("t{number:02}"), Cold);
    }
    store.add_tenant("Article", "x", Hot);
    store.add_tenant("Article", "y", Hot);
    store.fill("Article", 2 * (count + 2), 4, 1);
    store.add_alias("Live", "Article");
    World::over(Settings::default(), store)
}

pub fn copy(world: &World, flags: &str) -> Ended {
    world.run(&format!("{COPY} {flags}"))
}

/// Adds an object to a tenant. For an inactive one, that looks like a visit between two requests of the job.
fn write(store: &Store, collection: &str, tenant: &str) {
    write_object(store, collection, tenant, 0);
}

fn write_object(store: &Store, collection: &str, tenant: &str, number: usize) {
    let model = &store.dump("Article")[0];
    let mut object = Object::clone(&store.object("Article", &model.tenant, model.id).unwrap());
    // The next millisecond, so that the write is later than all that the job has done.
    std::thread::sleep(Duration::from_millis(2));
    object.created = Timestamp::now().as_millisecond();
    object.updated = object.created;
    store.put(
        collection,
        tenant,
        sample_id(collection, 9, number),
        Some(object),
    );
}

fn wake_and_write(store: &Store, collection: &str, tenant: &str) {
    store.set_activity(collection, tenant, Hot);
    write(store, collection, tenant);
}

/// Acts once, when the first request arrives for which `is_due` is true.
fn when(
    world: &World,
    is_due: impl FnMut(&Store, &RequestInfo) -> bool + Send + 'static,
    act: impl FnOnce(&Store) + Send + 'static,
) {
    let store = world.store().clone();
    let pending = Mutex::new(Some((is_due, act)));
    world.sandbox.on_request(move |request| {
        let mut pending = pending.lock().unwrap();
        if let Some((_, act)) =
            pending.take_if(|(is_due, _)| request.status.is_none() && is_due(&store, request))
        {
            act(&store);
        }
    });
}

pub fn at(world: &World, (method, path): Request, act: impl FnOnce(&Store) + Send + 'static) {
    when(world, move |_, request| request.matches(method, path), act);
}

fn after_objects_pass(world: &World, act: impl FnOnce(&Store) + Send + 'static) {
    let is_due = |store: &Store, request: &RequestInfo| {
        request.matches("GET", "/v1/schema/Copy/tenants")
            && store.count("Copy") == store.count("Article")
    };
    when(world, is_due, act);
}

fn is_listing(request: &RequestInfo, collection: &str, tenant: &str) -> bool {
    request.matches("GET", &format!("/v1/objects?class={collection}"))
        && request.path.contains(&format!("tenant={tenant}"))
}

/// Requires exit code 0, and equal objects and states.
#[track_caller]
pub fn assert_migrates(world: &World, flags: &str) -> Ended {
    let ended = copy(world, flags).succeeds();
    let store = world.store();
    assert!(
        store.dump("Article") == store.dump("Copy"),
        "{flags}: {ended:#?}"
    );
    assert_eq!(
        store.tenants("Article"),
        store.tenants("Copy"),
        "{flags}: {ended:#?}"
    );
    assert_eq!(
        store.aliases()["Live"] == "Copy",
        flags.contains("--switch-alias")
    );
    ended
}

#[test]
fn a_migration_copies_the_write_to_a_tenant_that_sleeps_again() {
    let world = with_inactive(3);
    after_objects_pass(&world, |store| write(store, "Article", "t02"));
    assert_migrates(&world, MOVE).assert_says("can miss the writes");
    assert_eq!(world.store().count("Copy"), 11);
}

#[test]
fn a_blocked_backup_advises_no_flag_that_it_refuses() {
    let ended = with_inactive(1)
        .run("col backup Article --block-writes")
        .exits(Exit::SourceRefused);
    ended.assert_says("activate them on the server first");
    assert!(!ended.stderr.contains("--activate-tenants"), "{ended:#?}");
}

#[test]
fn a_switch_without_a_catch_up_is_refused_after_a_write_to_a_tenant_that_sleeps_again() {
    let world = with_inactive(3);
    after_objects_pass(&world, |store| write(store, "Article", "t02"));
    copy(&world, "--switch-alias Live")
        .exits(Exit::Incomplete)
        .assert_says("1 object added");
    assert_eq!(world.store().aliases()["Live"], "Article");
}

#[test]
fn a_tenant_that_wakes_stays_active_in_the_target() {
    for flags in [MOVE, "--catch-up"] {
        let world = with_inactive(3);
        after_objects_pass(&world, |store| store.set_activity("Article", "t02", Hot));
        let ended = assert_migrates(&world, flags);
        assert!(!ended.stderr.contains("can miss the writes"), "{ended:#?}");
        assert_eq!(world.store().tenants("Copy")["t02"], Hot);
    }
}

#[test]
fn a_tenant_that_falls_asleep_does_not_prevent_the_switch() {
    for flags in [MOVE, "--switch-alias Live"] {
        let world = with_inactive(1);
        after_objects_pass(&world, |store| store.set_activity("Article", "y", Cold));
        assert_migrates(&world, flags);
        assert_eq!(world.store().tenants("Copy")["y"], Cold);
    }
}

#[test]
#[ignore = "thorough"]
fn every_kind_of_migration_follows_tenants_that_wake_sleep_and_appear() {
    for flags in [MOVE, LEAVE, "--catch-up", "--catch-up --switch-alias Live"] {
        let world = with_inactive(10);
        after_objects_pass(&world, |store| {
            store.set_activity("Article", "t05", Hot);
            store.set_activity("Article", "y", Cold);
            store.add_tenant("Article", "z", Cold);
            for tenant in ["t05", "t07", "y", "z"] {
                write(store, "Article", tenant);
            }
        });
        assert_migrates(&world, &format!("{flags} --verify"));
        assert_eq!(world.store().count("Copy"), 28);
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_cannot_be_read_prevents_the_switch_and_is_named() {
    for (flag, tenant, state) in [
        ("--skip-inactive", "y", Cold),
        ("--activate-tenants", "t02", Frozen),
    ] {
        let world = with_inactive(3);
        at(&world, BLOCK, move |store| {
            store.set_activity("Article", tenant, state)
        });
        let ended = world.run(&format!("col copy Article Copy {MOVE} {flag}"));
        ended
            .exits(Exit::Incomplete)
            .assert_says(&format!("could not be compared with the source: {tenant}"));
        assert_eq!(world.store().aliases()["Live"], "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_visited_while_others_are_compared_is_compared_again() {
    let world = with_inactive(10).over_rest();
    // The job waits in its second window, so only its watch sees the visit.
    let plain = with_inactive(10).over_rest();
    copy(&plain, "").succeeds();
    let number = plain.sandbox.count(SET_STATES.0, SET_STATES.1) as u64 + 3;
    let running = world.start_held(&format!("{COPY} {MOVE}"), number, SET_STATES);
    wake_and_write(world.store(), "Article", "t05");
    let (sender, looked) = std::sync::mpsc::channel();
    world.at_request(2, LOOK, move || sender.send(()).unwrap());
    looked.recv_timeout(Duration::from_mins(1)).unwrap();
    world.store().set_activity("Article", "t05", Cold);
    world.sandbox.faults().release();
    running.wait().succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_used_inside_a_window_is_compared_again() {
    for state in [Hot, Cold] {
        let world = with_inactive(3).over_rest();
        // The comparison is over when the job lists the window for writes.
        let is_due = |store: &Store, request: &RequestInfo| {
            store.count("Copy") == 10
                && is_listing(request, "Article", "t02")
                && request.path.contains("limit=960")
        };
        when(&world, is_due, move |store| {
            write(store, "Article", "t02");
            store.set_activity("Article", "t02", state);
        });
        assert_migrates(&world, MOVE);
        assert_eq!(
            (
                world.store().count("Copy"),
                world.store().tenants("Copy")["t02"]
            ),
            (11, state)
        );
    }
}

#[test]
fn no_write_is_accepted_between_the_last_look_into_a_tenant_and_its_deactivation() {
    let world = with_inactive(3);
    let store = world.store().clone();
    let (sender, tries) = std::sync::mpsc::channel();
    world.sandbox.on_request(move |request| {
        let deactivates =
            request.matches(SET_STATES.0, SET_STATES.1) && store.tenants("Article")["t02"] == Hot;
        if deactivates && request.status.is_none() {
            let is_accepted = !store
                .read_only_shards("Article")
                .contains(&"t02".to_owned());
            if is_accepted {
                write_object(&store, "Article", "t02", store.count("Article"));
            }
            sender.send(is_accepted).unwrap();
        }
    });
    assert_migrates(&world, MOVE);
    assert_eq!(tries.try_iter().last(), Some(false));
    assert!(world.store().read_only_shards("Article").is_empty());
}

#[test]
#[ignore = "thorough"]
fn a_job_that_is_killed_at_the_end_of_a_window_leaves_no_tenant_blocked() {
    let block = ("PUT", "/v1/schema/Article/shards/y");
    for (moment, is_cancelled) in [
        (Moment::Before, true),
        (Moment::After, true),
        (Moment::After, false),
    ] {
        // No active tenant identifies this source, and `y` is alone in the second window.
        let world = with_inactive(7);
        let store = world.store();
        store.set_activity("Article", "x", Cold);
        store.set_activity("Article", "y", Cold);
        world.run_killed(&format!("{COPY} {MOVE}"), 1, block, moment);
        if is_cancelled {
            let job = world.unfinished().unwrap();
            world.run(&format!("jobs cancel {job}")).succeeds();
        } else {
            assert_migrates(&world, MOVE);
        }
        assert!(store.read_only_shards("Article").is_empty());
        assert!(store.tenants("Article").values().all(|it| *it == Cold));
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_falls_asleep_as_it_is_blocked_accepts_writes_when_it_wakes() {
    let end_of_window = ("PUT", "/v1/schema/Article/shards/t00");
    for (tenant, block) in [("t00", end_of_window), ("x", BLOCK)] {
        let world = with_inactive(1);
        at(&world, block, move |store| {
            store.set_activity("Article", tenant, Cold)
        });
        // The job activates the tenant again, to compare it.
        let (sender, woken) = std::sync::mpsc::channel();
        let mut was_blocked = false;
        let is_due = move |store: &Store, request: &RequestInfo| {
            was_blocked |= request.matches(block.0, block.1);
            was_blocked && store.tenants("Article")[tenant] == Hot
        };
        when(&world, is_due, move |store| {
            sender.send(store.read_only_shards("Article")).unwrap()
        });
        assert_migrates(&world, MOVE);
        assert!(!woken.try_recv().unwrap().contains(&tenant.to_owned()));
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_wakes_under_the_block_is_blocked_and_compared_alone() {
    let listings = [false, true].map(|wakes| {
        let world = with_inactive(3).over_rest();
        let is_due = move |store: &Store, request: &RequestInfo| {
            wakes
                && is_listing(request, "Article", "y")
                && store.read_only_shards("Article").len() == 2
        };
        when(&world, is_due, |store| {
            wake_and_write(store, "Article", "t02")
        });
        assert_migrates(&world, MOVE);
        assert_eq!(world.store().count("Copy"), 10 + usize::from(wakes));
        let requests = world.sandbox.requests().into_iter();
        let blocked = requests.skip_while(|it| !it.matches(BLOCK.0, BLOCK.1));
        blocked.filter(|it| is_listing(it, "Article", "y")).count()
    });
    assert_eq!(listings[0], listings[1]);
}

#[test]
#[ignore = "thorough"]
fn a_small_remainder_stays_blocked_through_the_switch_and_a_large_one_prevents_it() {
    for count in [2, 33] {
        let world = with_inactive(count);
        let set_all = move |store: &Store, state| {
            (0..count).for_each(|it| store.set_activity("Article", &format!("t{it:02}"), state));
        };
        set_all(world.store(), Hot);
        // The first look at the shards comes after the rounds and before the block.
        at(&world, NODES, move |store| {
            write(store, "Article", "t01");
            set_all(store, Cold);
        });
        let (sender, blocked) = std::sync::mpsc::channel();
        at(&world, SWITCH, move |store| {
            sender
                .send(store.read_only_shards("Article").len())
                .unwrap()
        });
        if count == 2 {
            assert_migrates(&world, MOVE);
            assert_eq!(blocked.try_recv(), Ok(4));
        } else {
            copy(&world, MOVE)
                .exits(Exit::Incomplete)
                .assert_says("(33 in all)");
            assert_eq!(world.sandbox.count(BLOCK.0, BLOCK.1), 0);
            assert_eq!(world.store().aliases()["Live"], "Article");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_wakes_or_sleeps_at_the_switch_is_a_fault_only_after_a_write() {
    for (tenant, state) in [("t02", Hot), ("y", Cold)] {
        for is_written in [false, true] {
            let world = with_inactive(3);
            at(&world, SWITCH, move |store| {
                store.set_activity("Article", tenant, state);
                if is_written {
                    write(store, "Article", tenant);
                }
            });
            let ended = copy(&world, MOVE).exits(if is_written {
                Exit::Incomplete
            } else {
                Exit::Done
            });
            assert_eq!(
                ended.stderr.contains(&format!("tenant `{tenant}` of")),
                is_written,
                "{ended:#?}"
            );
            assert_eq!(world.store().tenants("Copy")[tenant], Hot);
            assert_eq!(world.store().tenants("Article")[tenant], state);
            assert!(world.store().read_only_shards("Article").is_empty());
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_applications_use_in_the_target_after_the_switch_stays_active() {
    let flags = format!("{MOVE} --verify");
    for ending in ["run", "resume", "cancel"] {
        let world = with_inactive(10);
        // The job still keeps `t00` active, because that tenant identifies the target.
        at(&world, SWITCH, |store| {
            wake_and_write(store, "Copy", "t00");
            store.set_activity("Copy", "t07", Hot);
            store.set_activity("Copy", "y", Cold);
        });
        if ending != "run" {
            world.run_killed(&format!("{COPY} {flags}"), 1, SWITCH, Moment::After);
        }
        match ending {
            "cancel" => world
                .run(&format!("jobs cancel {}", world.unfinished().unwrap()))
                .succeeds(),
            _ => copy(&world, &flags).succeeds(),
        };
        let mut active = world.store().tenants("Copy");
        active.retain(|_, state| *state == Hot);
        assert_eq!(
            Vec::from_iter(active.keys()),
            ["t00", "t07", "x"],
            "{ending}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn verify_tells_a_write_that_was_never_copied_from_a_deletion_in_the_target() {
    let flags = format!("{MOVE} --verify");
    let world = with_inactive(3);
    at(&world, BLOCK, |store| write(store, "Article", "t02"));
    copy(&world, &flags)
        .exits(Exit::Difference)
        .assert_says("never copied, and are only in `Article`: t02");

    let world = with_inactive(3);
    at(&world, SWITCH, |store| {
        store.put("Copy", "t02", sample_id("Article", 1, 2), None)
    });
    copy(&world, &flags)
        .succeeds()
        .assert_says("changed since the cut-over");
    assert_eq!(world.store().count("Copy"), 9);
}

#[test]
#[ignore = "thorough"]
fn inactive_tenants_identify_a_source_whose_active_ones_have_only_new_objects() {
    let world = with_inactive(10);
    after_objects_pass(&world, |store| {
        for object in store.dump("Article") {
            if !object.tenant.starts_with('t') {
                store.put("Article", &object.tenant, object.id, None);
            }
        }
        write(store, "Article", "x");
    });
    assert_migrates(&world, MOVE);
    assert_eq!(world.store().count("Copy"), 21);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_sleeps_for_a_moment_fails_no_pass() {
    let world = with_inactive(1).over_rest();
    let is_last_pass = |store: &Store, request: &RequestInfo| {
        is_listing(request, "Article", "y") && !store.read_only_shards("Article").is_empty()
    };
    when(&world, is_last_pass, |store| {
        store.set_activity("Article", "y", Cold)
    });
    let store = world.store().clone();
    world.sandbox.on_request(move |request| {
        if is_listing(request, "Article", "y") && request.status.is_some_and(|it| it != 200) {
            wake_and_write(&store, "Article", "y");
        }
    });
    assert_migrates(&world, MOVE);
    assert_eq!(world.store().count("Copy"), 7);
}

#[test]
fn a_cancelled_migration_deactivates_its_tenants_and_advises_a_merge_that_works() {
    let world = with_inactive(3);
    let batch = ("POST", "/v1/batch/objects");
    world.run_killed(
        &format!("{COPY} {MOVE} --batch-size 2"),
        4,
        batch,
        Moment::Before,
    );
    let ended = world.run(&format!("jobs cancel {}", world.unfinished().unwrap()));
    ended
        .succeeds()
        .assert_says("without --catch-up, --block-writes");
    assert_eq!(world.store().tenants("Copy")["t00"], Cold);
    assert_migrates(&world, "--merge --on-conflict skip --force");
}

#[test]
#[ignore = "thorough"]
fn a_pass_ends_although_each_visit_is_shorter_than_it() {
    let world = with_inactive(2).over_rest();
    let store = world.store().clone();
    let visited = Mutex::new(["t00", "t01"]);
    after_objects_pass(&world, |store| store.set_activity("Article", "t00", Hot));
    // Until the block, the visited tenant falls asleep whenever the job lists it, and the other one wakes.
    world.sandbox.on_request(move |request| {
        let mut visited = visited.lock().unwrap();
        let is_due = store.count("Copy") == 8
            && store.read_only_shards("Article").is_empty()
            && store.aliases()["Live"] == "Article";
        if is_due && request.status.is_none() && is_listing(request, "Article", visited[0]) {
            store.set_activity("Article", visited[0], Cold);
            store.set_activity("Article", visited[1], Hot);
            visited.reverse();
        }
    });
    assert_migrates(&world, MOVE);
}
