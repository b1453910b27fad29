//! A limit that cannot be read stops the command. A backup still saves, and deletes nothing.

use support::program::{Ended, Exit, Moment, World, start};

/// Runs the program with a `variable`, which is written as `NAME=VALUE`.
fn run_with(world: &World, variable: &str, words: &str) -> Ended {
    let mut command = world.command(words);
    command.envs(variable.split_once('='));
    start(command).wait()
}

fn write_profiles(world: &World, text: &str) {
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
}

#[test]
fn an_empty_or_misspelt_limit_changes_nothing() {
    let world = World::with_objects(3);
    let url = world.sandbox.url();
    write_profiles(&world, &format!("[profile.default]\nurl = \"{url}\"\n"));
    world.run("col backup Article --tag audit").succeeds();
    world.run("col backup Article").succeeds();
    let clear = "col clear Article --force";
    let restore = "col restore --latest Article --force";
    for (variable, words) in [
        ("ELYSIACTL_KEEP_TAG=", "backups prune --keep-last 1 --force"),
        ("ELYSIACTL_PROFILE=", clear),
        ("WEAVIATE_URL=", clear),
        ("ELYSIACTL_DRYRUN=1", clear),
        ("ELYSIACTL_ON_CONFLICT=", &format!("{restore} --merge")),
        ("ELYSIACTL_NAME=", &format!("{restore} --replace")),
        ("ELYSIACTL_ENCRYPT=key", "col backup Article"),
    ] {
        let (name, _) = variable.split_once('=').unwrap();
        let refused = run_with(&world, variable, words).exits(Exit::Usage);
        refused.assert_says(&format!("error: `{name}` is "));
    }
    assert_eq!(world.writes(), [""; 0]);
    assert_eq!(world.archives("backups").len(), 2);
}

#[test]
fn a_backup_with_an_unreadable_limit_saves_and_prunes_nothing() {
    let world = World::with_objects(3);
    let table = "output = \"~/n\"\nverify = true\nkeep_last = 1\ncluster_label = \"main\"";
    write_profiles(&world, &format!("[profile.default.backup]\n{table}\n"));
    world.run("col backup").succeeds();
    let variables = [
        "ELYSIACTL_KEEP_TAGS=audit",
        "ELYSIACTL_KEEP_DAILY=",
        "ELYSIACTL_KEEP_LAST=",
    ];
    for (count, variable) in (2..).zip(variables) {
        run_with(&world, variable, "col backup -q")
            .exits(Exit::Incomplete)
            .assert_says("this backup deletes no old archives");
        assert_eq!(world.archives("n").len(), count);
    }
    let planned = run_with(&world, variables[0], "col backup --dry-run").exits(Exit::Incomplete);
    assert!(!planned.has("afterwards"), "{planned:#?}");

    run_with(&world, "ELYSIACTL_PING_URL=", "col backup").succeeds();
    assert!(world.archives("n").len() < 4);
}

#[test]
fn a_resume_does_not_prune_for_a_backup_that_could_not_read_its_limit() {
    let world = World::with_objects(30).over_rest();
    world.run("col backup Article --tag audit").succeeds();
    let mut command = world.command("col backup Article --verify --keep-last 1 --batch-size 10");
    command.env("ELYSIACTL_KEEP_TAG", "");
    let pages = ("GET", "/v1/objects?class=Article");
    world.kill_command(command, 3, pages, Moment::Before);
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .exits(Exit::Incomplete)
        .assert_says("`ELYSIACTL_KEEP_TAG` is empty");
    assert_eq!(world.archives("backups").len(), 2);
}

#[test]
fn a_mistyped_exclusion_stops_only_a_command_that_overwrites() {
    let world = World::with_objects(3);
    world.store().fill("Orders", 3, 4, 1);
    world.run("col backup --all").succeeds();
    world.store().fill("Unsaved", 1, 4, 1);
    for words in [
        "col restore --all --replace",
        "col restore --all --merge",
        "col copy * --to : --name-suffix Copy --merge",
    ] {
        world
            .run(&format!("{words} --force --exclude Order"))
            .exits(Exit::Usage)
            .assert_says("did you mean --exclude Orders?");
    }
    assert_eq!(world.writes(), [""; 0]);

    for flags in [
        "--replace --exclude orders,Unsaved,Scratch*",
        "--merge --on-conflict skip --exclude Order",
    ] {
        world
            .run(&format!("col restore --all --force {flags}"))
            .succeeds();
    }
}

#[test]
fn a_variable_with_another_server_stops_backups_and_restores_but_no_drill() {
    let staging = World::with_objects(3);
    let production = World::with_objects(5);
    let url = production.sandbox.url();
    let table = "[profile.prod.backup]\noutput = \"~/backups\"";
    write_profiles(
        &staging,
        &format!("[profile.prod]\nurl = \"{url}\"\n{table}\n"),
    );
    std::fs::write(staging.at("prod"), format!("WEAVIATE_URL={url}\n")).unwrap();
    staging
        .run(&format!("col backup -P prod --url {url}"))
        .succeeds();

    for words in [
        "col backup -P prod",
        "col backup Article -P prod",
        "col backup Article --env-file prod",
        "col restore --latest Article --name New -P prod",
        "col restore --latest Article --name New --env-file prod",
    ] {
        let refused = staging.run(words).exits(Exit::Usage);
        refused.assert_says("hint: unset `WEAVIATE_URL`");
    }
    assert_eq!(staging.writes(), [""; 0]);
    assert_eq!(staging.archives("backups").len(), 1);

    for words in ["backups drill", "backups ls", "config show"] {
        staging.run(&format!("{words} -P prod")).succeeds();
    }
    assert_eq!(production.writes(), [""; 0]);
}
