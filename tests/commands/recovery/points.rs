//! A backup that skips inactive tenants is restored whole, together with the older archives that hold them.

use elysiactl::sandbox::Activity::{Cold, Hot};
use serde_json::json;
use support::budget;
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

use super::shop::{
    archives, contents, counts, damage, flip, follow, lines, new_machine, newest, problems,
    tenanted, write_profiles,
};

pub(super) const ALL: &str = "col restore --all --from out --verify --resume";
const WRITES: (&str, &str) = ("POST", "/v1/batch/objects");

/// A server whose tenants have ten objects each. Its profile skips inactive tenants, and has these further keys.
fn site(tenants: &[&str], keys: &str) -> World {
    let world = tenanted(tenants);
    let keys = format!("skip_inactive = true\nformat = 'jsonl'\n{keys}");
    write_profiles(&world, &[("default", &world, &keys)]);
    world
}

/// Backs the server up while exactly the tenants with these initials are active.
pub(super) fn night(world: &World, active: &str) {
    for name in world.store().tenants("Doc").into_keys() {
        let state = if active.contains(&name) { Hot } else { Cold };
        world.store().set_activity("Doc", &name, state);
    }
    // A name that a prune has freed is used again within its second, and would then not sort last.
    let second = jiff::Timestamp::now().as_second();
    let last = world.archives("out").pop().unwrap_or_default();
    let stamp = jiff::Timestamp::now().strftime("%Y%m%d_%H%M%S").to_string();
    while last.contains(&stamp) && jiff::Timestamp::now().as_second() == second {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    world.run("col backup -q").succeeds();
}

/// Adds an object to a tenant, which need not be active.
pub(super) fn write(world: &World, tenant: &str, id: u128) {
    let store = world.store();
    let model = store.dump("Doc").pop().unwrap();
    let object = store.object("Doc", &model.tenant, model.id).unwrap();
    store.put("Doc", tenant, Uuid::from_u128(id), Some((*object).clone()));
}

pub(super) fn objects_in(world: &World, tenant: &str) -> usize {
    let all = world.store().dump("Doc");
    all.iter().filter(|it| it.tenant == tenant).count()
}

/// Runs the first command after these words.
#[track_caller]
fn follow_after(world: &World, ended: &Ended, words: &str) -> Ended {
    let rest = ended.stderr.split_once(words);
    follow(
        world,
        rest.unwrap_or_else(|| panic!("{ended:#?}")).1,
        0,
        "--force",
    )
}

/// Three nights: `a` and `b` have changed since the first, and each was last read in another archive than `c`.
fn three_nights(keys: &str) -> World {
    let world = site(&["a", "b", "c", "d"], keys);
    night(&world, "abcd");
    write(&world, "b", 1);
    let deleted = world.store().dump("Doc").remove(0);
    world.store().put("Doc", "a", deleted.id, None);
    night(&world, "ab");
    write(&world, "a", 2);
    night(&world, "a");
    world
}

#[test]
fn one_job_restores_each_tenant_from_the_last_archive_that_has_read_it() {
    let world = three_nights("keep_last = 1");
    let new = new_machine(&world);
    let planned = new.run(&format!("{ALL} --dry-run")).succeeds().stdout;
    assert!(
        planned.contains("3 inactive tenants from 2 older archives"),
        "{planned}"
    );
    let restored = new.run(ALL).succeeds();
    restored.assert_says("restored 3 inactive tenants from 2 older archives, the oldest of");
    assert_eq!(contents(&new), contents(&world));
    assert_eq!(new.jobs().len(), 1);
    new.run(ALL).succeeds();
    let status = world.run("status").succeeds().stdout;
    assert!(
        status.contains("takes 3 inactive tenants from older archives"),
        "{status}"
    );
    let holder = &archives(&world, "Doc")[1];
    world
        .run(&format!("backups rm {holder} --force"))
        .exits(Exit::Usage)
        .assert_says("left out some");
}

#[test]
#[ignore = "thorough"]
fn every_way_to_select_an_archive_means_its_restore_point() {
    let world = three_nights("");
    let last = archives(&world, "Doc").pop().unwrap();
    for words in [
        "--latest Doc".to_owned(),
        "latest".to_owned(),
        "latest:Doc".to_owned(),
        "--run latest".to_owned(),
        "--at 2999-01-01".to_owned(),
        format!("--all --use-archive out/{last}"),
        format!("--all --use-archive ./out/../out/{last}"),
        format!("--latest Doc --use-archive {last}"),
    ] {
        let new = new_machine(&world);
        new.run(&format!("col restore {words} --from out --verify"))
            .succeeds();
        assert_eq!(contents(&new), contents(&world), "{words}");
    }
    let new = new_machine(&world);
    let drilled = new.run("backups drill --from out --json").succeeds().json();
    assert!(drilled.iter().any(|it| it["objects"] == 41), "{drilled:?}");
    new.run("col restore --latest Doc --from out --tenant b --tenant-for-all x --verify")
        .succeeds();
    assert_eq!(
        (counts(&new), objects_in(&new, "x")),
        ("Doc=11".to_owned(), 11)
    );
}

#[test]
fn an_archive_that_is_named_by_its_path_is_restored_alone_and_its_tenants_are_awaited() {
    budget::raise_to(16);
    let world = three_nights("keep_last = 1");
    let before = contents(&world);
    let path = newest(&world, "Doc");
    world.run("col rm Doc --force").succeeds();
    let restored = world
        .run(&format!("col restore {}", path.display()))
        .exits(Exit::Incomplete);
    assert_eq!(counts(&world), "Doc=10");
    // Neither the loss of the jobs nor the next backups make anybody forget the other tenants.
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    (0..2).for_each(|_| night(&world, "a"));
    let is_awaited = |world: &World| {
        let status = world.run("status").stdout;
        status.contains("in other archives: b, c, d")
    };
    assert!(is_awaited(&world));
    follow_after(&world, &restored, "to add them").succeeds();
    assert_eq!(contents(&world), before);
    assert!(!is_awaited(&world));
}

#[test]
fn the_deletion_of_many_inactive_tenants_is_a_loss_and_the_day_before_stays_whole() {
    budget::raise_to(14);
    let world = site(&["a", "b", "c", "d"], "keep_last = 1");
    ["b", "c", "d", "a"].iter().for_each(|it| night(&world, it));
    let before = contents(&world);
    ["b", "c", "d"]
        .iter()
        .for_each(|it| world.store().remove_tenant("Doc", it));
    assert!(
        problems(&world)[0]["message"]
            .to_string()
            .contains("10 objects")
    );
    night(&world, "a");
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    follow(&world, &remedy, 0, "--force").succeeds();
    assert_eq!(contents(&world), before);
}

#[test]
#[ignore = "thorough"]
fn the_good_copy_of_a_tenant_stays_with_the_night_before_its_bad_import() {
    let world = site(&["a", "b", "c"], "keep_last = 2");
    ["ab", "ac", "ac", "ac"]
        .iter()
        .for_each(|it| night(&world, it));
    let before = world.store().dump("Doc");
    let yesterday = newest(&world, "Doc");
    (1..5).for_each(|id| write(&world, "b", id));
    night(&world, "abc");
    night(&world, "ab");
    let undo = format!(
        "col restore --latest Doc --use-archive {} --tenant b --replace --force",
        yesterday.display()
    );
    world.run(&undo).succeeds();
    assert_eq!(world.store().dump("Doc"), before);
}

#[test]
fn a_merge_uses_a_holder_for_an_existing_tenant_only_if_it_is_named() {
    budget::raise_to(14);
    let world = three_nights("");
    // `b` wakes, changes and sleeps before the next backup.
    write(&world, "b", 3);
    write(&world, "a", 4);
    world.store().remove_tenant("Doc", "c");
    let replace = "col restore --latest Doc --replace --force --verify";
    let left = world.run(replace).exits(Exit::Incomplete);
    left.assert_says("may be newer than their older archives: b, d");
    let objects = || ["a", "b", "c"].map(|it| objects_in(&world, it));
    assert_eq!(objects(), [10, 12, 10]);
    for pattern in ["b*", "?"] {
        world
            .run(&format!("{replace} --tenant {pattern}"))
            .exits(Exit::Incomplete);
        assert_eq!(objects(), [10, 12, 10]);
    }
    world.run(&format!("{replace} --tenant a")).succeeds();
    follow_after(&world, &left, "name them").succeeds();
    assert_eq!(objects(), [10, 11, 10]);
    assert_eq!(world.store().tenants("Doc")["b"], Cold);
    let cleared = world
        .run("col clear Doc --with-inactive --force")
        .succeeds();
    cleared.assert_says("a restore brings their objects back");
}

#[test]
fn a_holder_that_is_gone_gives_3_although_an_older_copy_is_left() {
    budget::raise_to(14);
    let world = three_nights("");
    let all = archives(&world, "Doc");
    let remove = |name: &str| std::fs::remove_dir_all(world.at(&format!("out/{name}"))).unwrap();
    remove(&all[1]);
    let new = new_machine(&world);
    new.run(ALL).exits(Exit::Incomplete).assert_says(&format!(
        "later changes, because `{}` is missing: b",
        all[1]
    ));
    assert_eq!(counts(&new), "Doc=40");
    new.run(ALL).exits(Exit::Incomplete);
    world.run("status").exits(Exit::Difference);
    remove(&all[0]);
    let new = new_machine(&world);
    new.run(ALL)
        .exits(Exit::Incomplete)
        .assert_says("is missing: c, d");
    assert_eq!(counts(&new), "Doc=10");
    new.run(ALL).exits(Exit::Incomplete);
    let switch = "col restore --latest Doc --name Next --switch-alias Live --force";
    world
        .run(switch)
        .exits(Exit::Incompatible)
        .assert_says("lacks inactive tenants");
    assert_eq!(world.store().collections(), ["Doc"]);
}

#[test]
#[ignore = "thorough"]
fn a_damaged_holder_is_marked_and_the_next_older_one_takes_its_place() {
    let world = three_nights("keep_last = 1");
    let holder = world.path().join("out").join(&archives(&world, "Doc")[1]);
    flip(
        &std::fs::read_dir(holder.join("objects"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path(),
    );
    for _ in 0..2 {
        let new = new_machine(&world);
        new.run(ALL)
            .exits(Exit::Incomplete)
            .assert_says("is damaged: b");
        assert_eq!(objects_in(&new, "b"), 10);
        world.run("backups prune --force").succeeds();
    }
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    follow(&world, &remedy, 0, "").succeeds();
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_drill_fails_if_the_newest_archive_is_damaged() {
    let world = three_nights("");
    damage(&world, "Doc");
    new_machine(&world)
        .run("backups drill --from out")
        .exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn a_holder_that_does_not_fit_or_has_another_key_leaves_only_its_tenants_out() {
    let world = site(&["a", "b", "c"], "");
    let keys = ["old", "new"].map(|it| world.run(&format!("key new {it}")).succeeds().stdout);
    let night_for = |key: &str, inactive: &str| {
        world.store().set_activity("Doc", inactive, Cold);
        world
            .run(&format!("col backup --encrypt-to {key}"))
            .succeeds();
    };
    night_for(&keys[0], "c");
    night_for(&keys[1], "b");
    let new = new_machine(&world);
    let with_new = format!("{ALL} --decrypt-with {}", world.at("new"));
    let restored = new.run(&with_new).exits(Exit::Incomplete);
    restored.assert_says("does not open it): b");
    restored.assert_says("in no archive and are not restored: c");
    let adding = restored.stderr.split_once("to add them").unwrap().1;
    follow(
        &new,
        adding,
        0,
        &format!("--force --decrypt-with {}", world.at("old")),
    )
    .succeeds();
    assert_eq!(counts(&new), "Doc=20");

    let world = site(&["a", "b"], "");
    night(&world, "ab");
    let mut schema = json!({"class": "Doc", "multiTenancyConfig": {"enabled": true}});
    schema["properties"] = json!([{"name": "title", "dataType": ["int"]}]);
    world.run("col rm Doc --force").succeeds();
    world.store().create(&schema).unwrap();
    world.store().add_tenant("Doc", "b", Cold);
    night(&world, "");
    let restored = new_machine(&world)
        .run("col restore --latest Doc --from out")
        .exits(Exit::Incomplete);
    restored.assert_says("does not fit the newest schema");
}

#[test]
#[ignore = "thorough"]
fn a_new_tenant_does_not_get_the_objects_of_a_deleted_one() {
    let world = site(&["a", "b", "c", "z"], "keep_last = 1");
    night(&world, "abcz");
    world.store().remove_tenant("Doc", "b");
    night(&world, "ac");
    world.store().add_tenant("Doc", "b", Cold);
    (0..2).for_each(|_| night(&world, "ac"));
    let new = new_machine(&world);
    new.run(ALL)
        .exits(Exit::Incomplete)
        .assert_says("in no archive and are not restored: b");
    assert_eq!(counts(&new), "Doc=30");
}

#[test]
fn a_killed_restore_keeps_its_holders_and_protects_them() {
    budget::raise_to(16);
    let world = three_nights("keep_last = 1");
    let before = world.store().dump("Doc");
    let restore =
        "col restore --latest Doc --name Copy --verify --resume --batch-size 4 --workers 1";
    world.run_killed(restore, 4, WRITES, Moment::After);
    let point = archives(&world, "Doc").len();
    // Now only the state directory knows of the job.
    std::fs::remove_dir_all(world.at("out/.readers")).unwrap();
    write(&world, "c", 5);
    world.run("col backup Doc --activate-tenants").succeeds();
    world.run("col backup Doc").succeeds();
    let kept = || lines(&world, "backups ls", "backup", Exit::Done).len();
    assert_eq!(kept(), point + 2);
    world.run(restore).succeeds();
    assert_eq!(world.store().dump("Copy"), before);
    world.run("backups prune Doc --force").succeeds();
    assert_eq!(kept(), 2);
}

#[test]
#[ignore = "thorough"]
fn the_shares_of_a_partitioned_restore_cover_the_whole_point() {
    let world = three_nights("");
    let new = new_machine(&world);
    let place = "--run-id one --checkpoint shared";
    for share in 0..3 {
        new.run(&format!(
            "col restore --latest Doc --from out --verify --partition {share}/3 {place}"
        ))
        .succeeds();
    }
    new.run(&format!("jobs finish {place}")).succeeds();
    assert_eq!(contents(&new), contents(&world));
}

#[test]
#[ignore = "thorough"]
fn a_deleted_tenant_that_was_restored_keeps_its_holder() {
    let world = site(&["a", "b", "c", "d"], "keep_last = 2");
    ["a", "ab", "a"].iter().for_each(|it| night(&world, it));
    let before = world.store().dump("Doc");
    let yesterday = newest(&world, "Doc");
    world.store().remove_tenant("Doc", "b");
    night(&world, "acd");
    let undo = format!("--use-archive {} --tenant b", yesterday.display());
    world
        .run(&format!("col restore --latest Doc {undo} --merge --force"))
        .succeeds();
    (0..3).for_each(|_| night(&world, "a"));
    let new = new_machine(&world);
    new.run(ALL).succeeds();
    assert_eq!(new.store().dump("Doc"), before);
}

#[test]
#[ignore = "thorough"]
fn the_tenants_of_a_restore_that_never_ends_are_awaited() {
    let world = three_nights("");
    let before = world.store().dump("Doc");
    world.run("col rm Doc --force").succeeds();
    let slow = format!("{ALL} --batch-size 4 --workers 1");
    world.run_killed(&slow, 8, WRITES, Moment::After);
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    follow(&world, &remedy, 0, "--force").succeeds();
    assert_eq!(world.store().dump("Doc"), before);
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn an_empty_tenant_that_a_merge_has_left_alone_is_awaited() {
    let world = three_nights("keep_last = 1");
    let before = world.store().dump("Doc");
    world.store().remove_tenant("Doc", "b");
    world.store().add_tenant("Doc", "b", Hot);
    world
        .run("col restore --latest Doc --merge --force")
        .exits(Exit::Incomplete);
    (0..2).for_each(|_| night(&world, "ab"));
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    follow(&world, &remedy, 0, "--force").succeeds();
    assert_eq!(world.store().dump("Doc"), before);
}

#[test]
fn a_night_without_active_tenants_is_a_whole_restore_point() {
    let world = site(&["a", "b"], "keep_last = 1");
    ["ab", "", ""].iter().for_each(|it| night(&world, it));
    world.run("status").succeeds();
    let new = new_machine(&world);
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&world));
}
