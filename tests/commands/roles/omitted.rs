//! A restore of a whole server is incomplete without the saved roles.

use serde_json::json;
use support::program::{Ended, Exit, Moment, World, start};

use super::{BACKUP, NEW, add_reader, source, target};

const ALL: &str = "col restore --all --from n --resume";

/// A server with a role and the collections `Doc` and `Note`, which are backed up in `n`.
fn saved() -> World {
    let world = source(NEW);
    world.store().fill("Note", 3, 4, 1);
    add_reader(&world, "shop", &[json!({"collection": "Doc"})]);
    world.run(BACKUP).succeeds();
    world
}

fn follow_hint(world: &World, ended: &Ended) -> Ended {
    let (_, rest) = ended
        .stderr
        .split_once("afterwards, run `elysiactl ")
        .unwrap();
    let mut command = world.command("");
    command.args(shlex::split(rest.split('`').next().unwrap()).unwrap());
    start(command).wait()
}

#[test]
fn a_recovery_without_the_saved_roles_is_incomplete_until_its_command_has_added_them() {
    let old = saved();
    let new = target(NEW, &old);
    new.run(ALL).exits(Exit::Incomplete);
    assert_eq!(new.store().count("Doc"), 3);
    let repeated = new.run(ALL).exits(Exit::Incomplete);
    repeated.assert_says("`ELYSIACTL_WITH_ACCESS=0`, or `with_access = false`");

    follow_hint(&new, &repeated).succeeds();
    assert!(!new.run(ALL).succeeds().has("leaves out"));
}

#[test]
#[ignore = "thorough"]
fn the_variable_and_the_profile_do_without_the_saved_roles() {
    let old = saved();
    let new = target(NEW, &old);
    let mut command = new.command(ALL);
    command.env("ELYSIACTL_WITH_ACCESS", "0");
    start(command).wait().succeeds();
    new.run(ALL).exits(Exit::Incomplete);

    let profile = "[profile.default.backup]\noutput = '/elsewhere'\nwith_access = false\n";
    std::fs::create_dir_all(new.at("config/elysiactl")).unwrap();
    std::fs::write(new.at("config/elysiactl/config.toml"), profile).unwrap();
    new.run(ALL).succeeds();
}

#[test]
#[ignore = "thorough"]
fn omitted_roles_fail_neither_a_selection_nor_a_drill_nor_a_target_that_needs_none() {
    let old = saved();
    for words in [
        "col restore --all --from n --exclude Note",
        "col restore --all --from n --skip-vectors",
        "col restore --all --from n --dry-run",
        "col restore --latest --from n",
        "backups drill --from n",
    ] {
        target(NEW, &old).run(words).succeeds();
    }
    old.run("col restore --all --from n --replace --force")
        .succeeds();

    let without_rbac = World::with_objects(1);
    std::os::unix::fs::symlink(old.at("n"), without_rbac.at("n")).unwrap();
    without_rbac.run(ALL).succeeds().assert_says("leaves out");
}

#[test]
#[ignore = "thorough"]
fn a_killed_recovery_without_the_saved_roles_is_incomplete_when_its_job_is_resumed() {
    let old = saved();
    let new = target(NEW, &old);
    new.run_killed(ALL, 1, ("POST", "/v1/batch/objects"), Moment::Before);
    let resume = format!("jobs resume {}", new.unfinished().unwrap());
    let ended = new.run(&resume).exits(Exit::Incomplete);
    follow_hint(&new, &ended).succeeds();
    new.run(ALL).succeeds();
}

#[test]
#[ignore = "thorough"]
fn omitted_roles_do_not_hide_the_exit_code_of_a_collection_that_is_held_back() {
    let old = saved();
    let new = target(NEW, &old);
    new.store().fill("Note", 1, 4, 2);
    new.run(ALL)
        .exits(Exit::TargetRefused)
        .assert_says("leaves out");
}
