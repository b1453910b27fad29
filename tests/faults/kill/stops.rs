//! After a stop, no deletion and no switch begins, what has begun is completed, and the exit says what is left.

use elysiactl::sandbox::{Activity, Fault, Rule, When, sample_definition};
use rustix::process::Signal;
use serde_json::json;
use support::program::{Ended, Exit, Moment, Running, World};

type Request<'a> = (&'a str, &'a str);

const DELETION: Request = ("DELETE", "/v1/schema/Article");
const SWITCH: Request = ("PUT", "/v1/aliases/");
const BLOCK: Request = ("PUT", "/v1/schema/Article/shards/");
const BATCH: Request = ("POST", "/v1/batch/objects");
const CLEAR: &str = "col clear Article --force";
const MIGRATION: &str = "col copy Article Copy --switch-alias Live";

fn with_alias() -> World {
    let world = World::with_objects(30);
    world.store().add_alias("Live", "Article");
    world
}

fn with_tenants() -> World {
    let world = World::new(Default::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 30, 4, 1);
    world
}

/// Sends SIGINT while the job waits for the reply to a request.
fn stopped_at(world: &World, words: &str, number: u64, request: Request) -> Ended {
    interrupt(world, world.start_held(words, number, request))
}

fn interrupt(world: &World, running: Running) -> Ended {
    running.signal(Signal::INT);
    running.says("stopping");
    world.sandbox.faults().release();
    running.wait().exits(Exit::Interrupted)
}

/// Stops a job at its last look at what `act` changes, which a rehearsal finds, and requires that the act is not sent.
fn stopped_before(scene: impl Fn() -> World, words: &str, act: Request) -> (World, Ended) {
    let rehearsal = scene();
    let earlier = rehearsal.sandbox.requests().len();
    rehearsal.run(words).succeeds();
    let requests = rehearsal.sandbox.requests();
    let before = requests[earlier..]
        .iter()
        .take_while(|it| !it.matches(act.0, act.1));
    // The number of these requests does not depend on timing.
    let last = if act == SWITCH {
        ("GET", "/v1/aliases/")
    } else {
        ("GET", act.1)
    };
    let number = before.filter(|it| it.matches(last.0, last.1)).count();
    let world = scene();
    let ended = stopped_at(&world, words, number as u64, last);
    assert_eq!(world.sandbox.count(act.0, act.1), 0, "{ended:#?}");
    (world, ended)
}

fn fail_once(world: &World, number: u64, (method, path): Request) {
    let rule = Rule::new(
        method,
        path,
        When::Nth(number..=number),
        support::status(503),
    );
    world.sandbox.faults().add(rule);
}

fn is_blocked(world: &World) -> bool {
    !world.store().read_only_shards("Article").is_empty()
}

/// Runs the command that follows these words in the output.
#[track_caller]
fn follow_advice(world: &World, ended: &Ended, words: &str) {
    let (_, rest) = ended.stderr.rsplit_once(words).expect(&ended.stderr);
    let command = rest.split('`').find_map(|it| it.strip_prefix("elysiactl "));
    world.run(command.unwrap()).succeeds();
}

#[test]
fn no_deletion_begins_after_a_signal() {
    for flags in ["", "--with-new", "--delete-schema"] {
        let (world, ended) = stopped_before(with_alias, &format!("{CLEAR} {flags}"), DELETION);
        ended.assert_says("kept: 0 of 30 objects deleted so far");
        follow_advice(&world, &ended, "to continue");
        assert_eq!(world.store().count("Article"), 0);
    }
}

#[test]
#[ignore = "thorough"]
fn a_stopped_restart_keeps_the_target() {
    let copy = "col copy Article Copy --batch-size 10 --workers 1";
    let scene = || {
        let world = World::with_objects(30);
        world.run_killed(copy, 3, BATCH, Moment::Before);
        world
    };
    let restart = format!("{copy} --restart --force");
    let (_, ended) = stopped_before(scene, &restart, ("DELETE", "/v1/schema/Copy"));
    assert!(!ended.stderr.contains("is deleted"), "{ended:#?}");
}

#[test]
fn a_deleted_collection_is_recreated_despite_a_signal_and_a_fault() {
    let world = World::with_objects(30);
    let definition = world.store().definition("Article");
    // The first creation is that of the scratch collection.
    fail_once(&world, 2, ("POST", "/v1/schema"));
    let ended = stopped_at(&world, CLEAR, 1, DELETION);
    assert_eq!(world.store().definition("Article"), definition);
    ended.assert_says("was deleted with all its objects, and is re-created");
    follow_advice(&world, &ended, "to continue");
}

#[test]
#[ignore = "thorough"]
fn a_refused_clear_does_not_deny_the_deletion_of_an_unfinished_one() {
    let world = World::with_objects(30);
    let store = world.store().clone();
    world.at_request(2, ("POST", "/v1/schema"), move || {
        store.create(&json!({"class": "Article"})).unwrap();
    });
    world.run(CLEAR).exits(Exit::TargetRefused);
    world
        .run(CLEAR)
        .exits(Exit::Mismatch)
        .assert_says("kept: collection `Article` was deleted");
    for flags in ["", "--delete-schema"] {
        let world = World::with_objects(30);
        let words = format!("{CLEAR} {flags}");
        world.run_killed(&words, 1, DELETION, Moment::After);
        world
            .run(&words)
            .exits(Exit::Mismatch)
            .assert_says("may already be deleted");
    }
}

#[test]
#[ignore = "thorough"]
fn no_switch_begins_after_a_signal() {
    let scene = || {
        let world = with_alias();
        world.run("col backup Article -o out").succeeds();
        world
    };
    let restore = "col restore --from out latest --name Copy --switch-alias Live --force";
    for words in [
        MIGRATION,
        &format!("{MIGRATION} --block-writes --drain 1ms"),
        restore,
    ] {
        let (world, ended) = stopped_before(scene, words, SWITCH);
        assert!(!is_blocked(&world));
        follow_advice(&world, &ended, "to continue");
        assert_eq!(world.store().aliases()["Live"], "Copy");
    }
}

#[test]
fn a_stopped_cut_over_allows_writes_without_a_drain() {
    // These requests follow the last pass, counted from the block.
    for (flags, number, path) in [
        ("--leave-blocked", 2, "/v1/schema/Article/shards"),
        ("--switch-alias Live --drain 10m", 1, "/v1/aliases/"),
    ] {
        let world = with_alias();
        let words = format!("col copy Article Copy --block-writes {flags}");
        let running = world.start_held(&words, 1, BLOCK);
        let faults = world.sandbox.faults();
        let late = faults.add(Rule::new(
            "GET",
            path,
            When::Nth(number..=number),
            Fault::Stall(None),
        ));
        faults.release();
        world.wait_until_struck(late);
        let ended = interrupt(&world, running);
        assert!(!is_blocked(&world), "{ended:#?}");
        assert_eq!(world.store().aliases()["Live"], "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn the_other_aliases_of_a_group_follow_despite_a_signal_and_a_fault() {
    for flags in ["", "--block-writes --drain 1ms"] {
        let world = with_alias();
        let reference = json!({"name": "about", "dataType": ["Article"]});
        world
            .store()
            .create(&json!({"class": "Note", "vectorizer": "none", "properties": [reference]}))
            .unwrap();
        world.store().add_alias("Notes", "Note");
        fail_once(&world, 2, SWITCH);
        let aliases = "--switch-alias Live=Article --switch-alias Notes=Note";
        let words = format!("col copy Article Note --to : --name-suffix 2 {aliases} {flags}");
        let ended = stopped_at(&world, &words, 1, SWITCH);
        let targets = Vec::from_iter(world.store().aliases().into_values());
        assert_eq!(targets, ["Article2", "Note2"], "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_source_that_stays_blocked_after_the_switch_is_named() {
    for flags in ["--leave-blocked", "--drain 10m --grace 50ms"] {
        let world = with_alias();
        let ended = stopped_at(
            &world,
            &format!("{MIGRATION} --block-writes {flags}"),
            1,
            SWITCH,
        );
        assert!(is_blocked(&world), "{ended:#?}");
        let job = world.unfinished().unwrap();
        ended.assert_says(&format!(
            "still blocked, because job {job} was interrupted; `elysiactl jobs cancel {job}"
        ));
    }
}

#[test]
#[ignore = "thorough"]
fn a_second_signal_names_what_it_leaves() {
    let tenants = ("PUT", "/v1/schema/Article/tenants");
    for (flags, cleanup, left) in [
        ("--block-writes --skip-inactive", BLOCK, "are still blocked"),
        ("--activate-tenants --quiet", tenants, "are still active"),
    ] {
        let world = with_tenants();
        world.store().set_activity("Article", "b", Activity::Cold);
        let running = world.start_held(
            &format!("col backup Article --grace 5m {flags}"),
            2,
            cleanup,
        );
        running.insist(Signal::INT);
        let ended = running.wait().exits(Exit::SecondInterrupt);
        ended.assert_says("to continue instead, run `elysiactl jobs resume ");
        follow_advice(&world, &ended, left);
        assert!(!is_blocked(&world));
        assert_eq!(world.store().tenants("Article")["b"], Activity::Cold);
    }
}

#[test]
#[ignore = "thorough"]
fn a_refused_takeover_names_the_block() {
    let world = World::with_objects(30);
    let words = format!("{CLEAR} --backup-to out --block-writes --checkpoint shared --resume");
    world.run_killed(&words, 1, ("POST", "/v1/schema"), Moment::Before);
    let ended = world
        .run(&format!("{words} --state-dir other"))
        .exits(Exit::Mismatch);
    assert!(is_blocked(&world));
    follow_advice(&world, &ended, "are still blocked");
    assert!(!is_blocked(&world));
}

#[test]
#[ignore = "thorough"]
fn a_refused_resume_names_the_block_and_gives_advice_that_works() {
    for cancels in [true, false] {
        let world = with_tenants();
        let words = format!("{CLEAR} --backup-to out --block-writes --batch-size 7 --resume");
        let pages = ("GET", "/v1/objects?class=Article&limit=7");
        world.run_killed(&words, 4, pages, Moment::Before);
        world.store().set_activity("Article", "b", Activity::Cold);
        let ended = world.run(&words).exits(Exit::TargetRefused);
        assert!(is_blocked(&world));
        ended.assert_says("hint: activate the inactive tenants");
        if cancels {
            follow_advice(&world, &ended, "are still blocked");
        } else {
            world.store().set_activity("Article", "b", Activity::Hot);
            world.run(&words).succeeds();
        }
        assert!(!is_blocked(&world));
    }
}

#[test]
fn a_stopped_clear_names_no_total_that_lacks_its_inactive_tenants() {
    let world = with_tenants();
    world.store().set_activity("Article", "b", Activity::Cold);
    world.store().fill("Article", 60, 4, 2);
    let words = format!("{CLEAR} --method by-id --activate-tenants --batch-size 5 --workers 1");
    let ended = stopped_at(&world, &words, 2, ("DELETE", "/v1/batch/objects"));
    let gone = 90 - world.store().count("Article");
    ended.assert_says(&format!("kept: {gone} objects deleted so far"));
}
