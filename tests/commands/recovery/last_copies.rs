//! Retention never deletes the last copy of something: after a loss, of another cluster, or with a tag.

use elysiactl::sandbox::{Activity, Snapshot, Store, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, World};

use crate::recovery::shop::{archives, flip, lines, newest, plain};

const NIGHT: &str = "col backup A -o out --verify --keep-last 1";
const CHECK: &str = "backups check --from out";
const PRUNE: &str = "backups prune --from out --keep-last 1 --force";

/// The numbers of objects in the archives, sorted.
fn kept(world: &World) -> Vec<u64> {
    let all = lines(world, "backups ls --from out", "backup", Exit::Done);
    let mut counts = Vec::from_iter(all.iter().map(|it| it["objects"].as_u64().unwrap()));
    counts.sort_unstable();
    counts
}

/// A name that a prune has freed is used again within its second, and would then not sort last.
fn night(world: &World, flags: &str) -> Ended {
    let second = jiff::Timestamp::now().as_second();
    while jiff::Timestamp::now().as_second() == second {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    world.run(&format!("{NIGHT} {flags}")).succeeds()
}

fn night_with(world: &World, objects: usize) {
    for old in world.store().dump("A") {
        world.store().put("A", "", old.id, None);
    }
    world.store().fill("A", objects, 4, 1);
    night(world, "");
}

/// Runs the first command that a check prints.
fn accept(world: &World) {
    let warned = world.run(CHECK).succeeds().stderr;
    let command = warned
        .split('`')
        .find_map(|it| it.strip_prefix("elysiactl "));
    world.run(command.expect(&warned)).succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_archive_from_before_a_loss_stays_until_the_loss_is_accepted() {
    let world = plain(&["A"]);
    for objects in [10, 1, 2] {
        night_with(&world, objects);
    }
    assert_eq!(kept(&world), [2, 10]);
    night_with(&world, 12);
    world.run(PRUNE).succeeds();
    assert_eq!(kept(&world), [2, 10, 12]);
    world.run(CHECK).succeeds().assert_says("`A` has shrunk");
    accept(&world);
    assert_eq!(kept(&world), [2, 10, 12]);
    let said = world.run(CHECK).succeeds().stderr;
    assert!(
        said.lines()
            .all(|it| it.starts_with("note: this check has read no objects")),
        "{said}"
    );
    world.run(PRUNE).succeeds();
    assert_eq!((kept(&world), world.hidden("out")), (vec![12], vec![]));
}

#[test]
#[ignore = "thorough"]
fn of_many_losses_the_first_the_largest_and_the_last_are_held() {
    let world = plain(&["A"]);
    for objects in [4, 0, 40, 12, 3, 0] {
        night_with(&world, objects);
    }
    // Each with the archive that shows it.
    assert_eq!(kept(&world), [0, 0, 3, 4, 12, 40]);
    for objects in [5, 0] {
        night_with(&world, objects);
    }
    assert!(!kept(&world).contains(&3));
}

/// A server whose collection `A` has this number of objects.
fn cluster(objects: usize, has_tenants: bool) -> Snapshot {
    let store = Store::new();
    let mut definition = sample_definition("A");
    definition["multiTenancyConfig"] = json!({"enabled": has_tenants});
    store.create(&definition).unwrap();
    if has_tenants {
        store.add_tenant("A", "shop", Activity::Hot);
    }
    store.fill("A", objects, 4, objects as u64);
    store.snapshot()
}

fn two_clusters_keep_their_archives(has_tenants: bool) {
    let world = plain(&[]);
    let clusters = [10, 11].map(|it| cluster(it, has_tenants));
    let night_of = |at: usize| {
        world.store().restore(&clusters[at]);
        night(&world, &format!("--state-dir machine-{at}"))
    };
    night_of(0);
    assert!(!night_of(1).stderr.contains("two clusters"));
    for _ in 0..2 {
        night_of(0).assert_says("come from two clusters");
    }
    assert_eq!(kept(&world), [10, 10, 11]);
    accept(&world);
    world.run(PRUNE).succeeds();
    assert_eq!(kept(&world), [10]);
}

#[test]
#[ignore = "thorough"]
fn two_clusters_at_one_address_keep_their_archives() {
    two_clusters_keep_their_archives(false);
}

#[test]
#[ignore = "thorough"]
fn two_clusters_with_the_same_tenants_keep_their_archives() {
    two_clusters_keep_their_archives(true);
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_was_created_again_is_no_second_cluster() {
    let world = plain(&["A"]);
    night(&world, "");
    world.store().restore(&cluster(11, false));
    for _ in 0..2 {
        assert!(!night(&world, "").stderr.contains("warning"));
    }
    // The last archive of the earlier collection stays, without a warning.
    assert_eq!(kept(&world), [10, 11]);
}

#[test]
#[ignore = "thorough"]
fn clusters_with_labels_do_not_lock_each_other() {
    for (both, second) in [
        ("", ""),
        ("", "--state-dir other"),
        ("--checkpoint jobs", ""),
    ] {
        let world = plain(&["A"]);
        let words = format!("col backup --all -o out --batch-size 7 {both} --cluster-label");
        let page = ("GET", "/v1/objects?class=A&limit=7");
        let held = world.start_held(&format!("{words} prod"), 1, page);
        world.run(&format!("{words} staging {second}")).succeeds();
        world.sandbox.faults().clear();
        held.wait().succeeds();
        assert_eq!(kept(&world), [10, 10]);
    }
}

#[test]
fn no_hint_names_the_archive_of_another_cluster() {
    let world = plain(&["A"]);
    for label in ["prod", "staging", "prod"] {
        world
            .run(&format!(
                "col backup A -o out --format jsonl --cluster-label {label}"
            ))
            .succeeds();
    }
    let last = newest(&world, "A");
    flip(&last.join("manifest.json"));
    let failed = world.run(&format!("col restore {} --name B", last.display()));
    failed
        .exits(Exit::Difference)
        .assert_says(&format!("(`{}` of", archives(&world, "A")[0]));
}

#[test]
#[ignore = "thorough"]
fn the_night_keeps_a_tagged_archive() {
    let world = plain(&["A"]);
    assert!(!night(&world, "--keep-tag audit").stderr.contains("warning"));
    night(&world, "--tag audit");
    night(&world, "--keep-tag audit");
    assert_eq!(kept(&world), [10, 10]);
}

#[test]
fn a_folder_that_lacks_a_part_is_not_listed_as_verified() {
    let world = plain(&["A"]);
    world.run(&format!("{NIGHT} --format jsonl")).succeeds();
    std::fs::remove_dir_all(newest(&world, "A").join("objects")).unwrap();
    let listed = world.run("backups ls --from out").succeeds();
    listed.assert_says("is missing");
    assert!(!listed.stdout.contains("verified"));
}
