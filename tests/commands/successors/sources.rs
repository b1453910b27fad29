//! The last archive of another collection with the same name stays, without an alarm.

use support::program::World;

use super::{STATUS, follow};

const NIGHT: &str = "col backup Article -o n --verify --keep-last 1";

/// Backs up a collection `Article` that is new, and has this number of objects.
fn back_up_new_source(world: &World, objects: usize) {
    let other = World::with_objects(0);
    other.store().fill("Article", objects, 4, objects as u64);
    world.store().restore(&other.store().snapshot());
    world.run(NIGHT).succeeds();
}

#[test]
fn the_last_archive_of_another_cluster_stays_until_it_is_released() {
    let world = World::with_objects(30);
    world.run(NIGHT).succeeds();
    let production = world.archives("n").remove(0);
    back_up_new_source(&world, 20);
    assert!(!world.run(NIGHT).succeeds().has("warning"));
    assert!(world.archives("n").contains(&production));

    // Half of the other cluster's objects, but no loss against this one's 20.
    for object in world.store().dump("Article").into_iter().skip(14) {
        world.store().put("Article", "", object.id, None);
    }
    world.run(NIGHT).succeeds();
    world.run(STATUS).succeeds();

    let prune = "backups prune --from n --keep-last 1";
    let plan = world.run(&format!("{prune} --dry-run")).succeeds();
    plan.assert_has_words("or of another cluster");
    follow(&world, &plan, "backups prune", "").succeeds();
    world.run(&format!("{prune} --force")).succeeds();
    assert_eq!(world.archives("n").len(), 1);
}

#[test]
fn a_collection_that_is_rebuilt_each_night_keeps_three_more_archives() {
    let world = World::with_objects(0);
    for night in 1..=5 {
        back_up_new_source(&world, 10 + night);
        assert_eq!(world.archives("n").len(), night.min(4));
    }
    world.run(STATUS).succeeds();
}
