//! After damage: the next backup, what can be saved of a differential, and the marks of repaired archives.

use super::differential::with_base;
use super::*;

fn first_file(world: &World, archive: &Path, folder: &str) -> PathBuf {
    files_below(&world.path().join(archive).join(folder)).remove(0)
}

fn statuses(world: &World) -> Vec<Value> {
    listed(world)
        .iter()
        .map(|it| it["status"].clone())
        .collect()
}

#[test]
#[ignore = "thorough"]
fn a_damaged_base_is_replaced_in_the_same_run_and_counts_again_once_it_is_repaired() {
    let (world, base) = with_base("");
    let differential = world.run(NIGHT).succeeds().path();
    flip(&first_file(&world, &base, "objects"), 40);
    let made = world.run(&format!("{NIGHT} --verify")).succeeds();
    made.assert_says("a full backup and a new base");
    assert!(restored(&world, &made.path(), "") == world.store().dump(ARTICLE));
    assert_eq!(statuses(&world), ["damaged", "incomplete", "verified"]);

    flip(&first_file(&world, &base, "objects"), 40);
    world
        .run(&format!("col verify {}", differential.display()))
        .succeeds();
    assert_eq!(statuses(&world), ["verified", "verified", "verified"]);
}

#[test]
fn an_intact_archive_that_differed_is_good_again_once_it_equals_its_collection() {
    let (world, base) = with_base("--verify");
    let mark = world.at(&format!("b/.{}.verified.json", name_of(&base)));
    let mut found: Value = serde_json::from_slice(&std::fs::read(&mark).unwrap()).unwrap();
    found["is_good"] = false.into();
    found["differs_from_source"] = true.into();
    std::fs::write(mark, found.to_string()).unwrap();
    for (flag, status) in [("", "incomplete"), ("--live", "verified")] {
        world
            .run(&format!("col verify {} {flag}", base.display()))
            .succeeds();
        assert_eq!(statuses(&world), [status]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_differential_without_one_of_its_files_keeps_all_other_objects() {
    for (format, folder, says, current) in [
        ("jsonl", "objects", "7 changes since the base lost", 95),
        ("parquet", "deleted", "2 changes since the base lost", 102),
    ] {
        let flags = format!("--format {format} --workers 1");
        let (world, _) = with_base(&flags);
        change(world.store(), 1);
        let path = world.run(&format!("{NIGHT} {flags}")).succeeds().path();
        std::fs::remove_dir_all(world.path().join(&path).join(folder)).unwrap();
        let saved = world.run(&format!("col verify {} --salvage s", path.display()));
        saved.exits(Exit::Incomplete).assert_says(says);
        world
            .run(&format!(
                "col restore s/{} --name Saved",
                world.archives("s")[0]
            ))
            .exits(Exit::Incomplete);
        let now = world.store().dump(ARTICLE);
        let mut saved = world.store().dump("Saved");
        saved.retain(|it| now.contains(it));
        assert_eq!(saved.len(), current);
    }
}

#[test]
fn the_objects_before_the_damage_in_a_file_of_the_base_are_saved() {
    let (world, base) = with_base("--compression none");
    change(world.store(), 1);
    let path = world.run(NIGHT).succeeds().path();
    let part = first_file(&world, &base, "objects");
    let bytes = std::fs::read(&part).unwrap();
    std::fs::write(part, &bytes[..bytes.len() - 10]).unwrap();
    let saved = world.run(&format!("col verify {} --salvage s --json", path.display()));
    assert_eq!(
        line(&saved.exits(Exit::Incomplete), "verification")["objects"],
        101
    );
}
