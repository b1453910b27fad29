//! A restore of everything by `9f697fac` that has left the inactive tenant of `Note` in an older archive, and printed a merge.

use support::program::{Ended, Exit, World, start};

use crate::released::jobs::replacements;
use crate::released::{Collection, released, server, unpack};

const RUNBOOK: &str = "col restore --all --verify --resume";

fn recorded() -> World {
    let folder = released("9f697fac/recovery");
    let world = server(&folder.join("server.json"));
    let replacements = replacements(&world, &Collection::all_in(&folder.join("server.json")));
    unpack(&folder.join("files"), world.path(), &replacements);
    std::fs::rename(world.at(".config"), world.at("config")).unwrap();
    world
}

/// Runs the only restore among the commands that are printed in `text`.
fn follow_restore(world: &World, text: &str) -> Ended {
    let spans = text.split('`');
    let restores = spans.filter_map(|it| it.strip_prefix("elysiactl col restore --latest "));
    let [words] = Vec::from_iter(restores)[..] else {
        panic!("{text}");
    };
    let mut command = world.command("col restore --force --latest");
    command.args(shlex::split(words).unwrap());
    start(command).wait()
}

fn assert_has_all_notes(world: &World) {
    let saved = server(&released("9f697fac/recovery/saved.json"));
    assert_eq!(world.store().dump("Note"), saved.store().dump("Note"));
    assert_eq!(world.store().tenants("Note"), saved.store().tenants("Note"));
}

#[test]
fn a_repeated_recovery_prints_one_command_for_the_tenants_that_a_release_has_left() {
    let world = recorded();
    let repeated = world.run(RUNBOOK).exits(Exit::Incomplete);
    follow_restore(&world, &repeated.stderr).succeeds();
    assert_has_all_notes(&world);
    world.run(RUNBOOK).succeeds();
    world.run("status --max-age 100y").succeeds();
}

#[test]
fn backups_and_prunes_keep_the_tenants_that_a_release_has_left() {
    let world = recorded();
    for _ in 0..2 {
        world.run("col backup -q").succeeds();
    }
    world.run("backups prune --keep-last 1 --force").succeeds();
    let status = world.run("status --json").exits(Exit::Difference).json();
    let mut problems = status.iter().filter(|it| it["is_problem"] == true);
    let left = problems.find(|problem| {
        problem["message"]
            .to_string()
            .contains("in other archives: cold")
    });
    follow_restore(&world, left.unwrap()["remedy"].as_str().unwrap()).succeeds();
    assert_has_all_notes(&world);
}
