//! `--block-writes` for backups and clears: the archive holds exactly what was there, and nothing stays blocked.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::json;
use support::program::{Exit, Moment, World};
use support::sample;

const SHARDS: (&str, &str) = ("PUT", "/v1/schema/Article/shards/");
const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Article");
const DELETION: (&str, &str) = ("DELETE", "/v1/schema/Article");
const BACKUP: &str = "col backup Article -o out --block-writes --batch-size 20 --workers 1";
const CLEAR: &str = "col clear Article --force --backup-to out --block-writes";

fn blocked(world: &World) -> usize {
    world.store().read_only_shards("Article").len()
}

/// The number of objects in the only archive.
fn archived(world: &World) -> u64 {
    let ended = world.run("backups ls --from out --json").succeeds();
    let [archive] = &ended.json()[..1] else {
        panic!("{ended:#?}")
    };
    archive["objects"].as_u64().unwrap()
}

#[test]
#[ignore = "thorough"]
fn a_killed_backup_continues_only_if_writes_were_blocked_all_the_time() {
    for is_restarted in [false, true] {
        let world = World::with_objects(120);
        world.run_killed(BACKUP, 4, LISTING, Moment::Before);
        assert_eq!(blocked(&world), 1);
        if is_restarted {
            world.store().set_read_only("Article", false);
            world.store().fill("Article", 5, 4, 9);
        }
        let ended = world.run(&format!("{BACKUP} --resume")).succeeds();
        assert_eq!(
            ended.stderr.contains("starts over"),
            is_restarted,
            "{ended:#?}"
        );
        assert_eq!(blocked(&world), 0);
        let archive = ended.path();
        let restore = format!("col restore {} --name Copy", archive.display());
        world.run(&restore).succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn a_backup_whose_block_was_lost_is_not_called_exact() {
    let world = World::with_objects(120);
    let store = world.store().clone();
    world.at_request(4, LISTING, move || store.set_read_only("Article", false));
    let ended = world.run(BACKUP).exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("not an exact point in time"),
        "{ended:#?}"
    );
    let archive = std::fs::read_to_string(world.path().join(ended.path())).unwrap();
    assert!(archive.contains("not an exact point in time"));
}

#[test]
fn a_clear_archives_what_was_written_after_its_plan() {
    let world = World::with_objects(60);
    let store = world.store().clone();
    // An application writes until the shard is blocked.
    world.at_request(1, SHARDS, move || store.fill("Article", 7, 4, 9));
    world.run(CLEAR).succeeds();
    assert_eq!((world.store().count("Article"), blocked(&world)), (0, 0));
    assert_eq!(archived(&world), 67);
    world
        .run(&format!("{CLEAR} --method by-id"))
        .exits(Exit::Usage);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_is_killed_at_any_point_continues_or_can_be_cancelled() {
    let endings = [false, true];
    let kills = [
        (1, SHARDS, Moment::After),
        (3, LISTING, Moment::After),
        (1, ("POST", "/v1/schema"), Moment::Before),
        (1, DELETION, Moment::Before),
        (1, DELETION, Moment::After),
    ];
    for ((number, kind, moment), endings) in sample::table(2, kills, endings) {
        for is_cancelled in endings {
            let world = with_tenants();
            let before = world.store().definition("Article");
            let ended = world.run_killed(CLEAR, number, kind, moment);
            assert!(ended.signal.is_some(), "{kind:?} {moment:?} {ended:#?}");
            if is_cancelled {
                for job in world.jobs() {
                    // A backup that is done has nothing to cancel if the clear has taken the block over.
                    world.run(&format!("jobs cancel {}", job.job));
                }
            } else {
                world.run(&format!("{CLEAR} --resume")).succeeds();
                assert_eq!(world.store().count("Article"), 0);
            }
            assert_eq!(blocked(&world), 0, "{kind:?} {moment:?} {is_cancelled}");
            let after = world.store().definition("Article");
            let tenancy = |definition: &Option<serde_json::Value>| {
                definition.as_ref().unwrap()["multiTenancyConfig"].clone()
            };
            assert_eq!(
                tenancy(&after),
                tenancy(&before),
                "{kind:?} {moment:?} {is_cancelled}"
            );
        }
    }
}

pub fn with_tenants() -> World {
    let world = World::over(Settings::default(), Store::new());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": true});
    world.store().create(&definition).unwrap();
    for tenant in ["amber", "blue"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 40, 4, 1);
    world
}

/// A clear that cannot start because the backup is incomplete does not leave the collection blocked.
#[test]
fn a_clear_that_is_refused_after_its_backup_allows_writes_again() {
    let world = World::with_objects(60);
    let store = world.store().clone();
    world.at_request(3, LISTING, move || store.set_read_only("Article", false));
    let ended = world.run(CLEAR).exits(Exit::Difference);
    assert!(ended.stderr.contains("nothing was deleted"), "{ended:#?}");
    assert_eq!((world.store().count("Article"), blocked(&world)), (60, 0));
}

#[test]
fn a_backup_that_takes_too_long_allows_writes_again() {
    let world = World::with_objects(2_100);
    world
        .run(&format!("{BACKUP} --block-writes-at-most 1us"))
        .exits(Exit::Usage);
    assert_eq!(world.writes().len(), 0);
    // Too small for an estimate.
    let world = World::with_objects(120);
    let stall = Rule::new(LISTING.0, LISTING.1, When::Nth(4..=4), Fault::Stall(None));
    world.sandbox.faults().add(stall);
    let ended = world
        .run(&format!("{BACKUP} --block-writes-at-most 2s"))
        .exits(Exit::Exhausted);
    assert_eq!(
        (blocked(&world), world.archives("out").len()),
        (0, 0),
        "{ended:#?}"
    );
}

#[test]
fn a_block_that_was_lost_for_a_while_after_a_restart_is_noticed() {
    let world = World::with_objects(240);
    let reset = Rule::new(
        LISTING.0,
        LISTING.1,
        When::Nth(4..=5),
        support::unavailable(),
    );
    world.sandbox.faults().add(reset);
    for (number, is_blocked) in [(4, false), (10, true)] {
        let store = world.store().clone();
        world.at_request(number, LISTING, move || {
            store.set_read_only("Article", is_blocked)
        });
    }
    world.run(BACKUP).exits(Exit::Incomplete);
}

/// The server refuses the write, but auto-schema adds its new property without an index.
#[test]
#[ignore = "thorough"]
fn a_property_that_is_added_during_the_block_is_named_with_its_cure() {
    let moved = "col copy Article Copy --block-writes";
    for words in [BACKUP, moved] {
        let world = World::with_objects(120);
        let plan = world.run(&format!("{words} --dry-run")).succeeds();
        let shown = format!("{}{}", plan.stdout, plan.stderr);
        assert!(shown.contains("auto-schema"), "{plan:#?}");
        let running = world.start_held(words, 1, SHARDS);
        // The next listing belongs to the blocked read.
        let stall = Rule::new(LISTING.0, LISTING.1, When::Nth(1..=1), Fault::Stall(None));
        let stall = world.sandbox.faults().add(stall);
        world.sandbox.faults().release();
        world.wait_until_struck(stall);
        assert_eq!(blocked(&world), 1);
        let object = json!({"class": "Article", "properties": {"colour": "red"}});
        support::post(world.sandbox.addr(), "/v1/objects", &object.to_string());
        world.sandbox.faults().clear();
        let ended = running.wait().exits(Exit::Incomplete);
        for part in ["property `colour`", "restart every node"] {
            assert!(ended.stderr.contains(part), "{ended:#?}");
        }
        assert_eq!((world.store().count("Article"), blocked(&world)), (120, 0));
    }
}
