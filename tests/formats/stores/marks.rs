//! A prune removes the same marks of restores from a bucket as from a folder.

use std::collections::BTreeSet;

use elysiactl::sandbox::{Activity, sample_definition};
use serde_json::json;
use support::program::{Exit, World};

use crate::stores::backups::{Place, places};
use crate::stores::desk::Desk;

/// The names of the marks that count. An append-only destination keeps the file of a removed mark, and adds an empty
/// revision of it.
fn marks(place: &Place) -> BTreeSet<String> {
    let entries = std::fs::read_dir(&place.folder).unwrap();
    let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
    let is_removed = |name: &String| {
        let revisions = std::fs::read_dir(place.folder.join(".revisions").join(name));
        let mut revisions = revisions.into_iter().flatten();
        revisions.any(|it| it.unwrap().metadata().unwrap().len() == 0)
    };
    names
        .filter(|it| it.ends_with(".restored") && !is_removed(it))
        .collect()
}

/// `Doc` has the tenants `a` and `b`, and `Article` gets its first backup.
fn desk() -> Desk {
    let desk = Desk::with(50);
    let store = desk.world.store();
    let mut definition = sample_definition("Doc");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in ["a", "b"] {
        store.add_tenant("Doc", tenant, Activity::Hot);
    }
    store.fill("Doc", 4, 4, 1);
    desk
}

/// Leaves a mark of each kind at the `place`, with backups that have these `flags`, and prunes.
fn assert_only_obsolete_marks_go(desk: &Desk, place: &Place, flags: &str) {
    let store = desk.world.store();
    let address = place.address;
    let backup = |name: &str| format!("col backup {name} -o {address} --skip-inactive {flags}");
    let first = desk.run(&backup("Doc")).succeeds().path();
    store.fill("Doc", 4, 4, 2);
    desk.run(&backup("Doc")).succeeds();
    let mark_of_restore = |tenant: &str| {
        let archive = first.display();
        let before = marks(place);
        let words = format!("col restore {archive} --tenant {tenant} --replace --force");
        desk.run(&words).succeeds();
        marks(place).difference(&before).next().unwrap().clone()
    };
    let spent = mark_of_restore("a");
    let counting = mark_of_restore("b");
    let content = std::fs::read(place.folder.join(&spent)).unwrap();
    let put = |name: &str| std::fs::write(place.folder.join(name), &content).unwrap();

    // This backup sees both marks, and reads only `a`. It removes that mark itself, unless it is killed before.
    store.set_activity("Doc", "b", Activity::Cold);
    desk.run(&backup("Doc")).succeeds();
    put(&spent);
    let _ = std::fs::remove_dir_all(place.folder.join(".revisions").join(&spent));
    let unseen = ".Doc_job-1.restored";
    let awaited = ".Article_job-1.restored";
    for name in [unseen, awaited, ".Gone_job-1.restored"] {
        put(name);
    }
    let unfinished = backup("Article") + " --batch-size 10 --workers 1";
    desk.run_killed(&unfinished, 4, ("GET", "/v1/objects?class=Article"));
    assert_eq!(marks(place).len(), 5);

    let prune = format!("backups prune --from {address} --keep-last 9 --force");
    let pruned = desk.run(&prune).succeeds();
    // Without a marker file, an unfinished backup cannot be told from an interrupted copy, which must not stay unseen.
    let warnings = Vec::from_iter(pruned.stderr.lines().filter(|it| it.contains("warning")));
    assert_eq!(
        warnings.len(),
        usize::from(!flags.is_empty()),
        "{pruned:#?}"
    );
    assert!(warnings.iter().all(|it| it.contains("or unfinished")));
    let kept = BTreeSet::from([counting.as_str(), unseen, awaited].map(str::to_owned));
    assert_eq!(marks(place), kept, "{address}");
}

fn assert_both_places_keep_the_same_marks(flags: &str) {
    for at in 0..2 {
        let desk = desk();
        assert_only_obsolete_marks_go(&desk, &places(&desk)[at], flags);
    }
}

#[test]
#[ignore = "thorough"]
fn a_prune_removes_only_obsolete_marks_from_a_folder_and_from_a_bucket() {
    assert_both_places_keep_the_same_marks("");
}

#[test]
#[ignore = "thorough"]
fn a_prune_keeps_the_marks_that_an_unfinished_append_only_backup_needs() {
    assert_both_places_keep_the_same_marks("--append-only");
}

#[test]
fn a_half_copied_archive_at_an_append_only_destination_stops_a_replacement() {
    let world = World::with_objects(30);
    let backup = "col backup Article -o out --append-only --format jsonl";
    world.run(backup).succeeds();
    world.store().fill("Article", 10, 4, 2);
    let newest = world.path().join(world.run(backup).succeeds().path());
    let name = newest.file_name().unwrap().to_str().unwrap();
    std::fs::remove_file(newest.join("manifest.json")).unwrap();
    std::fs::remove_file(newest.with_file_name(format!(".{name}.report.json"))).unwrap();
    let replace = "col restore --latest Article --from out --replace --force";
    world.run(replace).exits(Exit::Incompatible);
    assert_eq!(world.store().count("Article"), 40);
}
