//! Variables that protect or report hold for every command that has their flag.

use support::program::{Ended, Exit, World, start};

fn run_with(world: &World, words: &str, name: &str, value: &str) -> Ended {
    let mut command = world.command(words);
    command.env(format!("ELYSIACTL_{name}"), value);
    start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn a_rekey_keeps_to_the_dry_run_and_the_cluster_label() {
    let world = World::with_objects(3);
    let [old, new] = ["old", "new"].map(|it| world.run(&format!("key new {it}")).succeeds().stdout);
    let archives = ["staging", "production"].map(|label| {
        let words = format!("col backup Article --cluster-label {label} --encrypt-to {old}");
        world.run(words.trim()).succeeds().path()
    });
    let opened = || {
        archives.each_ref().map(|path| {
            let words = format!("col verify {} --decrypt-with new", path.display());
            world.run(&words).code == Some(0)
        })
    };
    let rekey = format!("backups rekey --decrypt-with old --encrypt-to {new}");
    run_with(&world, rekey.trim(), "DRY_RUN", "1").succeeds();
    assert_eq!(opened(), [false, false]);
    run_with(&world, rekey.trim(), "CLUSTER_LABEL", "staging").succeeds();
    assert_eq!(opened(), [true, false]);
}

#[test]
fn a_failing_finish_or_drill_runs_the_hook() {
    for words in ["jobs finish --run-id a --checkpoint jobs", "backups drill"] {
        let world = World::with_objects(0);
        run_with(&world, words, "ON_FAILURE", "/bin/sh -c :>failed").exits(Exit::NotFound);
        assert!(world.path().join("failed").exists(), "{words}");
    }
}

#[test]
fn a_drill_keeps_to_the_dry_run() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    run_with(&world, "backups drill --same-cluster", "DRY_RUN", "1").succeeds();
    assert_eq!(world.writes(), [""; 0]);
}

#[test]
fn the_cluster_label_narrows_the_choice_of_a_restore_and_allows_a_named_archive() {
    let world = World::with_objects(3);
    let backup = world.run("col backup Article --cluster-label production");
    let named = backup.succeeds().path().display().to_string();
    for (archive, code) in [
        ("--from backups --latest Article", Exit::NotFound),
        (&named, Exit::Done),
    ] {
        let words = format!("col restore {archive} --name New");
        run_with(&world, &words, "CLUSTER_LABEL", "staging").exits(code);
    }
}
