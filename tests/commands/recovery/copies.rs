//! Restores from a copy of the destination that lacks something.

use std::fs::{read_dir, remove_dir_all, remove_file};

use support::program::World;

use super::shop::{NIGHT, archives, counts, new_machine, newest, plain};

const ALL: &str = "col restore --all --from out";

/// Removes the hidden files and folders whose names start like this.
fn remove_hidden(world: &World, start: &str) {
    for entry in read_dir(world.at("out")).unwrap().flatten() {
        if entry.file_name().to_string_lossy().starts_with(start) {
            remove_file(entry.path())
                .or_else(|_| remove_dir_all(entry.path()))
                .unwrap();
        }
    }
}

#[test]
#[ignore = "thorough"]
fn an_older_archive_is_not_taken_in_silence() {
    for (hidden, why) in [(".A", "missing"), (".runs", "missing"), (".", "damaged")] {
        let world = plain(&["A"]);
        world.run(NIGHT).succeeds();
        world.run(NIGHT).succeeds();
        let all = archives(&world, "A");
        remove_hidden(&world, hidden);
        match why {
            "missing" => remove_dir_all(newest(&world, "A")).unwrap(),
            _ => remove_file(newest(&world, "A").join("manifest.json")).unwrap(),
        }
        let warning = format!(
            "`{}` is used, because the newer `{}` is {why}",
            all[0], all[1]
        );
        for words in ["--all", "--latest --name B", "latest --name C"] {
            let restore = format!("col restore --from out {words} --dry-run");
            new_machine(&world)
                .run(&restore)
                .succeeds()
                .assert_says(&warning);
        }
    }
}

#[test]
fn without_the_records_of_runs_deleted_collections_come_back_with_a_warning() {
    let world = plain(&["A", "B", "C"]);
    world.run(NIGHT).succeeds();
    world.run("col rm C --force").succeeds();
    world.run(NIGHT).succeeds();
    let new = new_machine(&world);
    assert!(
        !new.run(&format!("{ALL} --dry-run"))
            .succeeds()
            .stderr
            .contains("no records")
    );
    remove_hidden(&world, ".");
    new.run(ALL)
        .succeeds()
        .assert_says("has no records of runs");
    assert_eq!(counts(&new), "A=10 B=10 C=10");
}
