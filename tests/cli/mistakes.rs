//! Mistakes of an operator with flags, files and settings. None ends with 0 and a result that was not meant.

use support::program::World;

fn backup(world: &World, flags: &str) -> String {
    let ended = world
        .run(&format!("col backup Article -o out {flags}"))
        .with(0);
    ended.path().display().to_string()
}

#[test]
fn a_restore_refuses_flags_that_would_have_no_effect() {
    let world = World::with(5);
    let file = backup(&world, "");
    for (words, says) in [
        (
            format!("{file} --merge --force --tenant a"),
            "has no tenants",
        ),
        (format!("{file} --name Article=A --name article=B"), "twice"),
        (
            "--retry-rejects abcdef --where views=1".to_owned(),
            "--where",
        ),
    ] {
        let ended = world.run(&format!("col restore {words}")).with(2);
        assert!(ended.stderr.contains(says), "{ended:#?}");
    }
    assert!(world.writes().is_empty());
}

#[test]
fn a_repeated_restore_with_verify_notices_changed_objects() {
    let world = World::with(5);
    let words = format!(
        "col restore {} --merge --force --resume --verify",
        backup(&world, "")
    );
    world.run(&words).with(0);
    world.run(&words).with(0);
    // The same ids, with other vectors.
    world.store().fill("Article", 5, 0, 1);
    world.run(&words).with(13);
    assert!(world.jobs().iter().all(|job| job.exit_code == Some(0)));
}

#[test]
fn a_dry_run_warns_of_what_applications_would_lose() {
    let world = World::with(5);
    for (words, says) in [
        (
            format!("restore {} --merge --skip-vectors", backup(&world, "")),
            "lose their vectors",
        ),
        (
            "copy Article Copy --where views=1 --switch-alias Current".to_owned(),
            "will not see the rest",
        ),
    ] {
        let ended = world.run(&format!("col {words} --dry-run")).with(0);
        assert!(ended.stderr.contains(says), "{ended:#?}");
    }
}
