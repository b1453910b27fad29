//! A restore or a copy switches no alias, and reports no success, on a check from before a change.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::sandbox::{
    Activity, Fault, ObjectFault, Rule, Settings, Store, When, sample_definition, sample_id,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use support::program::{Exit, Moment, World};
use support::sample;

type Request = (&'static str, &'static str);

const ANY: Request = ("", "");
const SWITCH: Request = ("PUT", "/v1/aliases/");
/// The block of the cut-over, which is the only one for the active tenant `x`.
const BLOCK: Request = ("PUT", "/v1/schema/Article/shards/x");
const WRITE: Request = ("POST", "/v1/batch/objects");
const LIST_COPY: Request = ("GET", "/v1/objects?class=Copy");
const SET_TENANTS: Request = ("PUT", "/v1/schema/Copy/tenants");
const MOVE: &str = "col copy Article Copy --switch-alias Live --resume";
const RESTORE: &str = "col restore --from out --latest Article --name Copy --force --resume";

/// `Article` with 30 objects behind the alias `Live`.
fn plain() -> World {
    let world = World::with_objects(30);
    world.store().add_alias("Live", "Article");
    world.store().advance_clock(Duration::from_hours(1));
    world
}

/// `Article` behind the alias `Live`, with the inactive tenants `t00` to `t13`, the active tenant `x`, and two objects
/// in each.
fn with_tenants() -> World {
    let store = Store::new();
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for number in 0..14 {
        store.add_tenant("Article", &format!("t{number:02}"), Activity::Cold);
    }
    store.add_tenant("Article", "x", Activity::Hot);
    store.fill("Article", 30, 4, 1);
    store.add_alias("Live", "Article");
    store.advance_clock(Duration::from_hours(1));
    World::over(Settings::default(), store)
}

fn backed_up(world: World) -> World {
    let backup = "col backup Article -o out --activate-tenants";
    world.run(backup).succeeds();
    world
}

/// The number of requests of this kind that an undisturbed job makes.
fn count_requests(world: World, words: &str, (method, path): Request) -> u64 {
    let before = world.sandbox.count(method, path);
    world.run(words).succeeds();
    (world.sandbox.count(method, path) - before) as u64
}

/// Returns a world in which the job was killed before its last request of this kind.
fn killed_at_last(world: impl Fn() -> World, words: &str, kind: Request) -> World {
    let last = count_requests(world(), words, kind);
    let world = world();
    let ended = world.run_killed(words, last, kind, Moment::Before);
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    world
}

/// Returns a world in which a job on inactive tenants was killed after its checks: at the request that deactivates the
/// tenant of its first witness, which stays active to the end.
fn killed_after_checks(words: &str) -> World {
    let world = backed_up(with_tenants());
    let victim = Arc::new(Mutex::new(None));
    let store = world.store().clone();
    let seen = victim.clone();
    world.sandbox.on_request(move |_| {
        let is_due =
            store.count("Copy") == 30 && store.tenants("Copy").get("t00") == Some(&Activity::Cold);
        if let Some(pid) = seen.lock().unwrap().take_if(|_| is_due) {
            kill_process(pid, Signal::KILL).unwrap();
        }
    });
    let running = world.start(words);
    *victim.lock().unwrap() = Pid::from_raw(running.pid());
    let ended = running.wait();
    assert_eq!(ended.signal, Some(9), "{ended:#?}");
    world.wait_until_idle();
    world
}

fn write_more(store: &Store, collection: &str) {
    store.advance_clock(Duration::from_secs(5));
    store.fill(collection, 25, 4, 9);
}

/// Deletes the objects of one tenant, or with `""` the first ten of a collection without tenants.
fn delete_objects(world: &World, collection: &str, tenant: &str) {
    let all = world.store().dump(collection).into_iter();
    for object in all.filter(|it| it.tenant == tenant).take(10) {
        world.store().put(collection, tenant, object.id, None);
    }
}

fn live(world: &World) -> String {
    world.store().aliases()["Live"].clone()
}

#[test]
#[ignore = "thorough"]
fn the_objects_that_a_merge_keeps_hide_no_change_in_the_source() {
    let retitle = |world: &World, collection: &str, id| {
        world.store().advance_clock(Duration::from_millis(5));
        let object = json!({"class": collection, "id": id, "properties": {"title": collection}, "vector": [1, 2, 3, 4]});
        let body = json!({"objects": [object]}).to_string();
        support::post(world.sandbox.addr(), WRITE.1, &body);
    };
    // The merge adds the first ten objects, and keeps the next three.
    for (hours, policy, changed, code) in [
        (0, "skip", None, Exit::Done),
        (1, "newer", None, Exit::Done),
        (0, "newer", Some(0), Exit::Incomplete),
        (1, "skip", Some(0), Exit::Incomplete),
        (0, "skip", Some(10), Exit::Done),
        (0, "newer", Some(10), Exit::Incomplete),
    ] {
        let world = World::with_objects(30);
        let ids = Vec::from_iter(world.store().dump("Article").iter().map(|it| it.id));
        world.run("col copy Article Copy").succeeds();
        delete_objects(&world, "Copy", "");
        ids[10..13]
            .iter()
            .for_each(|id| retitle(&world, "Copy", *id));
        world.store().advance_clock(Duration::from_hours(hours));
        let merge = format!("col copy Article Copy --merge --force --on-conflict {policy}");
        let running = world.start_held(&merge, 1, WRITE);
        if let Some(at) = changed {
            retitle(&world, "Article", ids[at]);
        }
        world.sandbox.faults().clear();
        let ended = running.wait().exits(code);
        ended.assert_says("3 kept");
        assert_eq!(
            ended.has("not up to date in the target: 1 object"),
            code == Exit::Incomplete
        );
    }
}

#[test]
fn a_resumed_copy_does_not_switch_to_a_target_that_lacks_writes() {
    let world = killed_at_last(plain, MOVE, SWITCH);
    write_more(world.store(), "Article");
    let ended = world.run(MOVE).exits(Exit::Incomplete);
    ended.assert_says("25 objects added to the source");
    ended.assert_says("start again after each interruption\n");
    assert_eq!(live(&world), "Article");
}

#[test]
#[ignore = "thorough"]
fn a_copy_switches_only_if_nothing_was_written_since_any_of_its_late_requests() {
    for flags in ["--verify", "--verify --catch-up"] {
        let words = format!("{MOVE} {flags}");
        let listings = count_requests(plain(), &words, LIST_COPY);
        assert!(listings > 2, "{listings}");
        let points =
            |row, is_killed| sample::of_row(row, 4, 1..listings).map(move |it| (it, is_killed));
        for (number, is_killed) in points(0, true).chain(points(1, false)) {
            let world = plain();
            let store = world.store().clone();
            if is_killed {
                world.run_killed(&words, number, LIST_COPY, Moment::Before);
                write_more(&store, "Article");
            } else {
                world.at_request(number, LIST_COPY, move || write_more(&store, "Article"));
            }
            let ended = world.run(&words);
            let is_whole = world.store().count("Copy") == 55;
            let expected = if is_whole { "Copy" } else { "Article" };
            assert_eq!(live(&world), expected, "{flags} {number}: {ended:#?}");
            ended.exits(if is_whole {
                Exit::Done
            } else {
                Exit::Incomplete
            });
        }
    }
}

#[test]
#[ignore = "thorough"]
fn no_merge_is_advised_for_a_target_with_a_tenant_that_the_source_has_deleted() {
    let world = with_tenants();
    let words = format!("{MOVE} --activate-tenants");
    world.run_killed(&words, 1, SWITCH, Moment::Before);
    world.store().remove_tenant("Article", "t07");
    world
        .run(&words)
        .exits(Exit::Incomplete)
        .assert_says("a merge deletes nothing");
    assert_eq!(live(&world), "Article");
}

#[test]
fn a_copy_that_is_resumed_in_its_verification_catches_up_again() {
    let words = format!("{MOVE} --catch-up --verify");
    let before_verification =
        count_requests(plain(), "col copy Article Copy --catch-up", LIST_COPY);
    let world = plain();
    world.run_killed(&words, before_verification + 1, LIST_COPY, Moment::Before);
    delete_objects(&world, "Article", "");
    write_more(world.store(), "Article");
    world.run(&words).succeeds();
    assert_eq!(live(&world), "Copy");
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_copy_without_a_switch_keeps_what_applications_write_after_its_catch_up() {
    let words = "col copy Article Copy --catch-up --resume";
    let in_verification = count_requests(plain(), words, LIST_COPY) + 1;
    let words = format!("{words} --verify");
    for is_killed in [true, false] {
        let world = plain();
        let store = world.store().clone();
        if is_killed {
            world.run_killed(&words, in_verification, LIST_COPY, Moment::Before);
            write_more(&store, "Copy");
        } else {
            world.at_request(in_verification, LIST_COPY, move || {
                write_more(&store, "Copy")
            });
        }
        let ended = world.run(&words);
        assert_eq!(world.store().count("Copy"), 55, "{ended:#?}");
        ended.exits(Exit::Incomplete);
    }
}

#[test]
fn a_merge_counts_the_objects_that_only_its_target_has() {
    let world = plain();
    world.run("col copy Article Copy").succeeds();
    delete_objects(&world, "Article", "");
    let ended = world.run(&format!("{MOVE} --merge --force --verify"));
    ended
        .succeeds()
        .assert_says("other objects that stay in the collection: 10");
}

#[test]
fn a_lasting_block_is_checked_and_renewed_at_the_end() {
    let words = "col copy Article Copy --block-writes --leave-blocked --verify";
    let last = count_requests(plain(), words, LIST_COPY);
    for is_written in [true, false] {
        let world = plain();
        let store = world.store().clone();
        world.at_request(last, LIST_COPY, move || {
            store.set_read_only("Article", false);
            if is_written {
                write_more(&store, "Article");
            }
        });
        let ended = world.run(words).exits(if is_written {
            Exit::Incomplete
        } else {
            Exit::Done
        });
        assert_eq!(
            ended.stderr.contains("has writes that were not copied"),
            is_written
        );
        assert!(!world.store().read_only_shards("Article").is_empty());
    }
}

#[test]
fn an_object_that_was_overwritten_in_the_target_prevents_the_switch() {
    let world = killed_at_last(plain, MOVE, SWITCH);
    world.store().advance_clock(Duration::from_secs(5));
    let id = world.store().dump("Copy")[0].id;
    let patch = json!({"class": "Copy", "properties": {"title": "other"}}).to_string();
    let path = format!("/v1/objects/Copy/{id}");
    support::send(world.sandbox.addr(), "PATCH", &path, &patch);
    world
        .run(MOVE)
        .exits(Exit::Incomplete)
        .assert_says("overwritten by another program");
    assert_eq!(live(&world), "Article");
}

#[test]
#[ignore = "thorough"]
fn an_inactive_tenant_that_the_target_loses_during_the_block_prevents_the_switch() {
    let world = with_tenants();
    let store = world.store().clone();
    world.at_request(1, BLOCK, move || store.remove_tenant("Copy", "t07"));
    let ended = world.run(&format!("{MOVE} --activate-tenants --block-writes"));
    ended
        .exits(Exit::Incomplete)
        .assert_says("deleted during the job: t07");
    assert_eq!(live(&world), "Article");
}

#[test]
#[ignore = "thorough"]
fn a_new_tenant_of_the_source_makes_a_copy_incomplete_unless_it_is_empty() {
    let words = "col copy Article Copy --skip-inactive --resume";
    for (objects, code) in [(0, Exit::Done), (1, Exit::Incomplete)] {
        let world = with_tenants();
        world.run_killed(words, 1, WRITE, Moment::Before);
        world.store().add_tenant("Article", "y", Activity::Hot);
        let object = json!({"class": "Article", "tenant": "y"}).to_string();
        for _ in 0..objects {
            support::send(world.sandbox.addr(), "POST", "/v1/objects", &object);
        }
        let ended = world.run(words).exits(code);
        ended.assert_says("1 tenant created in the source");
        world
            .run(words)
            .exits(Exit::Mismatch)
            .assert_says("lacks the tenant `y`");
    }
}

#[test]
fn a_switch_that_has_failed_is_not_retried_on_the_same_comparison() {
    let world = plain();
    let store = world.store().clone();
    let first = When::Nth(1..=1);
    let cut = Rule::new(SWITCH.0, SWITCH.1, first, Fault::ResetBefore);
    world.sandbox.faults().add(cut);
    world.at_request(1, SWITCH, move || write_more(&store, "Article"));
    world.run(MOVE).exits(Exit::Incomplete);
    assert_eq!(live(&world), "Article");
}

#[test]
#[ignore = "thorough"]
fn a_resumed_copy_compares_the_inactive_tenants_before_it_switches_or_blocks() {
    for (flags, kind) in [("", SWITCH), ("--block-writes", BLOCK)] {
        let words = format!("{MOVE} --activate-tenants {flags}");
        for is_changed in [false, true] {
            let world = with_tenants();
            world.run_killed(&words, 1, kind, Moment::Before);
            if is_changed {
                delete_objects(&world, "Article", "t07");
            }
            // `--block-writes` copies the change.
            let is_refused = is_changed && flags.is_empty();
            let ended = world.run(&words).exits(if is_refused {
                Exit::Incomplete
            } else {
                Exit::Done
            });
            assert_eq!(live(&world) == "Article", is_refused, "{ended:#?}");
            assert_eq!(
                world.store().dump("Article") != world.store().dump("Copy"),
                is_refused
            );
            let states = ["Article", "Copy"].map(|it| world.store().tenants(it));
            assert_eq!(states[0], with_tenants().store().tenants("Article"));
            assert_eq!(states[0], states[1]);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_copy_lists_its_source_again() {
    for flags in ["", "--verify", "--verify --block-writes --leave-blocked"] {
        let words = format!("col copy Article Copy --resume {flags}");
        let short = || {
            let world = plain();
            let pages = Rule::any(When::Always, Fault::ShortPage(10));
            world.sandbox.faults().add(pages);
            world
        };
        let world = killed_at_last(short, &words, LIST_COPY);
        // A restart of the server allows writes.
        world.store().set_read_only("Article", false);
        write_more(world.store(), "Article");
        let ended = world.run(&words).exits(Exit::Incomplete);
        ended.assert_says("25 objects added to the source");
        ended.assert_says("the comparison of the ids starts again");
    }
}

#[test]
#[ignore = "thorough"]
fn a_copy_whose_verification_has_seen_a_write_is_incomplete() {
    let words = "col copy Article Copy --verify";
    let world = plain();
    let store = world.store().clone();
    // The comparison of the ids ends by counting the target, and `--verify` then reads both schemas.
    let listings = count_requests(plain(), "col copy Article Copy", LIST_COPY);
    let seen = Mutex::new((0, false));
    world.sandbox.on_request(move |request| {
        let (count, is_done) = &mut *seen.lock().unwrap();
        let is_new = request.status.is_none();
        *count += u64::from(is_new && request.matches(LIST_COPY.0, LIST_COPY.1));
        let is_due = *count >= listings && request.matches("GET", "/v1/schema/Article");
        if is_due && !std::mem::replace(is_done, true) {
            write_more(&store, "Article");
        }
    });
    world
        .run(words)
        .exits(Exit::Incomplete)
        .assert_says("25 objects added to the source");
}

#[test]
#[ignore = "thorough"]
fn nothing_is_checked_again_in_a_target_that_applications_use() {
    let restore = format!("{RESTORE} --switch-alias Live");
    for words in [MOVE, &restore] {
        let world = backed_up(plain());
        let words = format!("{words} --verify");
        world.run_killed(&words, 1, SWITCH, Moment::After);
        delete_objects(&world, "Copy", "");
        write_more(world.store(), "Copy");
        let used = world.store().dump("Copy");
        world
            .run(&words)
            .succeeds()
            .assert_says("is not checked again");
        assert!(live(&world) == "Copy" && world.store().dump("Copy") == used);
    }
}

#[test]
#[ignore = "thorough"]
fn the_pending_alias_of_a_half_switched_group_is_checked_again() {
    let aliases =
        "--switch-alias Live=Article --switch-alias Writer=Author --name-suffix 2 --force --resume";
    for verb in ["copy * --to :", "restore --from out --latest"] {
        for is_changed in [false, true] {
            let world = plain();
            let words = format!("col {verb} {aliases}");
            world.store().fill("Author", 30, 4, 1);
            world.store().add_alias("Writer", "Author");
            world.run("col backup --all -o out").succeeds();
            world.run_killed(&words, 2, SWITCH, Moment::Before);
            delete_objects(&world, "Article2", "");
            if is_changed {
                delete_objects(&world, "Author2", "");
            }
            let ended = world.run(&words);
            // A copy writes the objects again, because it has not handed its target over yet.
            let is_whole = world.store().count("Author2") == 30;
            assert!(is_whole || is_changed, "{ended:#?}");
            let expected = ["Article2", if is_whole { "Author2" } else { "Author" }];
            assert!(world.store().aliases().values().eq(expected), "{ended:#?}");
            assert_eq!(ended.code == Some(0), is_whole, "{ended:#?}");
            assert_eq!(world.store().count("Article2"), 20);
            assert!(!ended.stderr.contains("alias `Live` was not changed"));
        }
    }
}

#[test]
#[ignore = "thorough"]
fn an_alias_that_was_moved_by_hand_to_an_incomplete_target_lets_no_other_follow() {
    let world = plain();
    world.store().fill("Author", 30, 4, 1);
    world.store().add_alias("Writer", "Author");
    let refused = ObjectFault::Says("invalid object");
    (world.sandbox.faults()).fail_object(sample_id("Article", 1, 2), refused);
    let store = world.store().clone();
    let list_last = ("GET", "/v1/objects?class=Author2");
    world.at_request(1, list_last, move || store.add_alias("Live", "Article2"));
    let aliases = "--switch-alias Live=Article --switch-alias Writer=Author";
    let words = format!("col copy * --to : --name-suffix 2 {aliases}");
    world.run(&words).exits(Exit::Incomplete);
    assert!(world.store().aliases().values().eq(["Article2", "Author"]));
}

#[test]
fn a_resumed_restore_does_not_switch_to_a_target_that_has_lost_objects() {
    let world = backed_up(plain());
    let words = format!("{RESTORE} --switch-alias Live --verify");
    world.run_killed(&words, 1, SWITCH, Moment::Before);
    delete_objects(&world, "Copy", "");
    world
        .run(&words)
        .exits(Exit::Incomplete)
        .assert_says("alias `Live` was not changed");
    assert_eq!(live(&world), "Article");
}

#[test]
#[ignore = "thorough"]
fn a_pending_switch_is_verified_again() {
    let restore = format!("{RESTORE} --switch-alias Live");
    for words in [MOVE, &restore] {
        let world = backed_up(plain());
        let words = format!("{words} --verify");
        world.run_killed(&words, 1, SWITCH, Moment::Before);
        let all = world.store().dump("Copy");
        let mut object = (*world.store().object("Copy", "", all[0].id).unwrap()).clone();
        object.properties = json!({"title": "edited"}).to_string().into();
        world.store().put("Copy", "", all[0].id, Some(object));
        world.run(&words).exits(Exit::Difference);
        assert_eq!(live(&world), "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn a_resume_checks_a_re_created_tenant_again_and_says_how_many_it_has_not() {
    let copy = "col copy Article Copy --activate-tenants --resume";
    for words in [RESTORE, copy] {
        let words = format!("{words} --verify");
        let killed = || killed_after_checks(&words);
        let world = killed();
        let ended = world.run(&words).succeeds();
        ended.assert_says("checked by an earlier attempt, and not again: ");
        world.assert_equal("Article", "Copy");

        let world = killed();
        world.store().remove_tenant("Copy", "t07");
        world.store().add_tenant("Copy", "t07", Activity::Hot);
        // This attempt deactivates the tenant, and is killed before it has checked it.
        world.run_killed(&words, 1, SET_TENANTS, Moment::After);
        let ended = world.run(&words);
        let is_whole = world.store().count("Copy") == 30;
        assert_eq!(ended.code == Some(0), is_whole, "{ended:#?}");
        assert!(world.unfinished().is_none(), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_names_an_inactive_tenant_that_was_deleted_while_it_was_stopped() {
    let words = format!("{RESTORE} --batch-size 4 --workers 1");
    let early = backed_up(with_tenants());
    early.run_killed(&words, 4, WRITE, Moment::Before);
    for world in [early, killed_after_checks(&words)] {
        assert!(world.store().tenants("Copy").contains_key("t09"));
        world.store().remove_tenant("Copy", "t09");
        world
            .run(&words)
            .exits(Exit::Incomplete)
            .assert_says("deleted during the job: t09");
        assert_eq!(world.store().count("Copy"), 28);
    }
}

#[test]
fn a_job_whose_source_is_gone_names_the_way_to_end_it() {
    let delete = ("DELETE", "/v1/batch/objects");
    for (words, kind) in [
        ("col copy Article Copy", WRITE),
        ("col clear Article --method by-id --force", delete),
    ] {
        let world = plain();
        world.run_killed(words, 1, kind, Moment::After);
        let job = world.unfinished().unwrap();
        support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
        let cancel = format!("jobs cancel {job}");
        world
            .run(&format!("{words} --resume"))
            .exits(Exit::NotFound)
            .assert_says(&cancel);
        world.run(&cancel).succeeds();
    }
}

#[test]
fn a_job_that_the_server_refuses_halfway_names_the_ways_to_end_it() {
    let world = plain();
    let later = When::Nth(3..=u64::MAX);
    let forbidden = Fault::Status {
        status: 403,
        retry_after: None,
        body: "{}".to_owned(),
    };
    let refusal = Rule::new(WRITE.0, WRITE.1, later, forbidden);
    world.sandbox.faults().add(refusal);
    let ended = world.run("col copy Article Copy --batch-size 10 --workers 1");
    let job = world.unfinished().unwrap();
    ended
        .exits(Exit::Unauthorised)
        .assert_says(&format!("jobs cancel {job}"));
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(world.unfinished(), None);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_copy_that_needs_another_flag_names_a_way_that_works() {
    let world = with_tenants();
    let words = "col copy Article Copy --tenant x --resume";
    world.run_killed(words, 1, WRITE, Moment::Before);
    world.store().set_activity("Article", "x", Activity::Cold);
    let ended = world.run(words).exits(Exit::SourceRefused);
    ended.assert_says("--restart");
    ended.assert_says("--activate-tenants");
    let again = words.replace("--resume", "--restart --activate-tenants");
    world.run(&again).succeeds();
    assert_eq!(world.store().count("Copy"), 2);
}

#[test]
#[ignore = "thorough"]
fn a_restore_ends_if_only_its_inactive_tenants_still_identify_the_target() {
    let world = with_tenants();
    world.store().set_activity("Article", "t00", Activity::Hot);
    let world = backed_up(world);
    let words = format!("{RESTORE} --switch-alias Live");
    world.run_killed(&words, 1, SWITCH, Moment::Before);
    for tenant in ["t00", "x"] {
        delete_objects(&world, "Copy", tenant);
    }
    world
        .run(&words)
        .exits(Exit::Incomplete)
        .assert_says("alias `Live` was not changed");
}

#[test]
#[ignore = "thorough"]
fn a_restore_of_only_inactive_tenants_ends_after_a_kill_at_its_last_requests() {
    let world = || {
        let world = with_tenants();
        world.store().set_activity("Article", "x", Activity::Cold);
        backed_up(world)
    };
    let words = format!("{RESTORE} --switch-alias Live");
    let all = count_requests(world(), &words, ANY);
    for number in sample::one_in(5, all - 9..=all) {
        let world = world();
        world.run_killed(&words, number, ANY, Moment::Before);
        world.run(&words).succeeds();
        world.assert_equal("Article", "Copy");
        let states = ["Article", "Copy"].map(|it| world.store().tenants(it));
        assert_eq!(states[0], states[1], "{number} of {all}");
    }
}
