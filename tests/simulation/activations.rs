//! Jobs that are stopped while they have activated a tenant, and the undo that a clear prints.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use elysiactl::sandbox::Activity::{self, Cold, Hot};
use elysiactl::sandbox::{Settings, Store, sample_definition};
use rustix::process::Signal;
use serde_json::json;
use support::program::{Ended, Exit, Moment, World, start};
use support::sample;

const NAME: &str = "Article";
const CHANGE_OF_STATE: (&str, &str) = ("PUT", "/v1/schema/Article/tenants");
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const CLEAR_OF_B: &str = "col clear Article --tenant b --activate-tenants --force";

/// Creates the tenants `a` and `b` in these states, with three objects each.
fn create(store: &Store, states: [Activity; 2]) {
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantActivation": true});
    store.create(&definition).unwrap();
    store.add_tenant(NAME, "a", states[0]);
    store.add_tenant(NAME, "b", states[1]);
    store.fill(NAME, 6, 2, 1);
}

fn world_with(states: [Activity; 2]) -> World {
    let world = World::new(Settings::default());
    create(world.store(), states);
    world
}

fn states(world: &World, name: &str) -> Vec<Activity> {
    world.store().tenants(name).into_values().collect()
}

/// Runs `jobs resume` or `jobs cancel` for the unfinished job.
fn jobs(world: &World, verb: &str) -> Ended {
    world.run(&format!("jobs {verb} {}", world.unfinished().unwrap()))
}

fn printed_undo(ended: &Ended) -> String {
    let (_, rest) = ended
        .stderr
        .split_once("to undo the clear, run `elysiactl ")
        .unwrap();
    format!("{} --force", rest.split('`').next().unwrap())
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_is_killed_at_its_first_activation_is_resumed_or_cancelled() {
    for (verb, left) in [("resume", 3), ("cancel", 6)] {
        for moment in [Moment::Before, Moment::After] {
            let world = world_with([Cold, Cold]);
            world.run_killed(CLEAR_OF_B, 1, CHANGE_OF_STATE, moment);
            jobs(&world, verb).succeeds();
            assert_eq!(world.store().count(NAME), left);
            assert_eq!(states(&world, NAME), [Cold, Cold]);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_has_seen_no_object_leaves_a_recreated_collection_alone() {
    for clear in [CLEAR_OF_B, "col clear Article --activate-tenants --force"] {
        let world = world_with([Cold, Cold]);
        world.run_killed(clear, 1, CHANGE_OF_STATE, Moment::After);
        support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
        create(world.store(), [Hot, Hot]);
        jobs(&world, "resume").exits(Exit::Mismatch);
        jobs(&world, "cancel").exits(Exit::Mismatch);
        assert_eq!(world.store().count(NAME), 6);
        assert_eq!(states(&world, NAME), [Hot, Hot]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_clear_does_not_take_the_activations_of_its_backup_for_a_change() {
    let clear = "col clear Article --backup-to saved --activate-tenants --force --resume";
    for (number, is_by_id) in (1..=sample::size(1, 12)).flat_map(|it| [(it, false), (it, true)]) {
        let world = world_with([Cold, Cold]);
        let killed = world.run_killed(clear, number, CHANGE_OF_STATE, Moment::After);
        assert_eq!(killed.code, None);
        if is_by_id {
            jobs(&world, "resume")
        } else {
            world.run(clear)
        }
        .succeeds();
        assert_eq!(world.store().count(NAME), 0);
        assert_eq!(states(&world, NAME), [Cold, Cold]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_later_sync_that_is_killed_among_inactive_tenants_is_resumed_or_cancelled() {
    let sync = "col copy Article Standby --sync --activate-tenants";
    for verb in ["resume", "cancel"] {
        let world = world_with([Cold, Cold]);
        world.run(sync).succeeds();
        world.store().fill(NAME, 2, 2, 2);
        world.run_killed(sync, 1, BATCH, Moment::Before);
        assert_eq!(
            [NAME, "Standby"].map(|it| states(&world, it)),
            [[Hot, Hot]; 2]
        );
        jobs(&world, verb).succeeds();
        assert_eq!(
            [NAME, "Standby"].map(|it| states(&world, it)),
            [[Cold, Cold]; 2]
        );
        assert_eq!(
            world.store().count("Standby"),
            if verb == "resume" { 8 } else { 6 }
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_slow_request_activates_no_tenant_after_an_interrupted_job_has_ended() {
    const LATENCY: Duration = Duration::from_millis(400);
    let read = ("GET", "/v1/objects?");
    for ((method, path), transport) in [(CHANGE_OF_STATE, "auto"), (read, "auto"), (read, "rest")] {
        let world = world_with([Hot, Cold]);
        let (arrive, arrived) = std::sync::mpsc::channel();
        let changes = AtomicU32::new(0);
        let has_struck = AtomicBool::new(false);
        // The sandbox would drop a request that a fault has stalled, as soon as its client leaves.
        world.sandbox.on_request(move |request| {
            if request.status.is_some() {
                return;
            }
            // The job looks at the tenant once before the reader activates it with the third change.
            changes.fetch_add((request.method == "PUT").into(), Ordering::SeqCst);
            if changes.load(Ordering::SeqCst) == 3
                && request.matches(method, path)
                && !has_struck.swap(true, Ordering::SeqCst)
            {
                arrive.send(()).unwrap();
                tokio::task::block_in_place(|| std::thread::sleep(LATENCY));
            }
        });
        let backup = world.start(&format!(
            "col backup Article -o b --activate-tenants --transport {transport}"
        ));
        arrived.recv_timeout(Duration::from_secs(600)).unwrap();
        backup.signal(Signal::INT);
        backup.wait().exits(Exit::Interrupted);
        world.wait_until_idle();
        assert_eq!(states(&world, NAME), [Hot, Cold], "{path} over {transport}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_undo_of_a_clear_does_not_miss_the_tenants_that_the_clear_has_skipped() {
    let world = world_with([Hot, Cold]);
    let objects = world.store().dump(NAME);
    let cleared = world
        .run("col clear Article --backup-to saved --skip-inactive --force")
        .succeeds();
    world.run(&printed_undo(&cleared)).succeeds();
    assert_eq!(world.store().dump(NAME), objects);
    assert_eq!(states(&world, NAME), [Hot, Cold]);
}

#[test]
#[ignore = "thorough"]
fn the_undo_of_a_resumed_clear_reaches_the_server_of_the_job() {
    let world = World::with_objects(6);
    let other = World::new(Settings::default());
    let objects = world.store().dump(NAME);
    let clear = "col clear Article --backup-to saved --force --batch-size 1";
    world.run_killed(clear, 5, ("GET", "/v1/objects?"), Moment::Before);
    let mut undo = world.command(&printed_undo(&jobs(&world, "resume").succeeds()));
    undo.env("WEAVIATE_URL", other.sandbox.url())
        .env("WEAVIATE_GRPC_URL", other.sandbox.grpc_url());
    start(undo).wait().succeeds();
    assert_eq!(world.store().dump(NAME), objects);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_skips_all_tenants_has_nothing_to_save_or_to_undo() {
    let world = world_with([Cold, Cold]);
    let cleared = world.run("col clear Article --backup-to saved --skip-inactive --force");
    assert!(!cleared.succeeds().stderr.contains("to undo"));
    assert_eq!(world.store().count(NAME), 6);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_is_killed_before_it_creates_the_tenants_again_can_be_restarted() {
    let world = world_with([Hot, Hot]);
    let clear = "col clear Article --force";
    let killed = world.run_killed(clear, 1, ("POST", CHANGE_OF_STATE.1), Moment::Before);
    assert_eq!((killed.code, states(&world, NAME)), (None, vec![]));
    world.run(&format!("{clear} --restart")).succeeds();
    assert_eq!(
        (world.store().count(NAME), states(&world, NAME)),
        (0, vec![Hot, Hot])
    );
}

#[test]
#[ignore = "thorough"]
fn a_copy_of_some_objects_is_resumed_inside_an_activated_tenant() {
    let world = world_with([Cold, Cold]);
    world.store().fill(NAME, 40, 2, 1);
    let all = world.store().dump(NAME);
    let ids = Vec::from_iter(all.iter().step_by(2).map(|it| it.id.to_string()));
    let copy = format!(
        "col copy Article Next --ids {} --activate-tenants --batch-size 2 --workers 1 --resume",
        ids.join(",")
    );
    let killed = world.run_killed(&copy, 5, BATCH, Moment::After);
    assert_eq!(killed.code, None);
    world.run(&copy).succeeds();
    assert_eq!(
        (world.store().count("Next"), states(&world, NAME)),
        (ids.len(), vec![Cold, Cold])
    );
}

#[test]
#[ignore = "thorough"]
fn a_conflict_in_an_inactive_tenant_of_the_source_stops_a_copy_before_it_writes() {
    let world = world_with([Hot, Cold]);
    let copy = "col copy Article Next --activate-tenants";
    world.run(&format!("{copy} --tenant b")).succeeds();
    world.store().fill(NAME, 6, 0, 1);
    let before = world.store().dump("Next");
    world
        .run(&format!(
            "{copy} --merge --on-conflict fail --force --batch-size 2 --workers 1"
        ))
        .exits(Exit::TargetRefused);
    assert!(world.store().dump("Next") == before);
    assert_eq!(states(&world, NAME), [Hot, Cold]);
}

#[test]
#[ignore = "thorough"]
fn a_job_that_is_killed_in_its_first_batch_restarts_unless_others_have_written() {
    for (objects_of_others, code) in [(0, Exit::Done), (8, Exit::Mismatch)] {
        let world = world_with([Hot, Hot]);
        let copy = "col copy Article Next --force";
        world.run_killed(copy, 1, BATCH, Moment::After);
        world.store().fill("Next", objects_of_others, 2, 2);
        let before = world.store().count("Next");
        world.run(&format!("{copy} --restart")).exits(code);
        assert_eq!(world.store().count("Next"), before.max(6));
    }
}
