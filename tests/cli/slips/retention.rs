//! In doubt, retention keeps.

use support::program::{Exit, start};

use super::{filled, use_profile};

#[test]
fn a_bare_m_keeps_for_months_and_warns_despite_quiet() {
    let world = filled(&["Lamps", "Orders"]);
    use_profile(&world, "keep_within = '6m'");
    let advice = "write `6months` or `6min`";
    let run = |words| {
        world.run(words).succeeds().assert_has(advice);
    };
    run("col backup -q");
    run("backups prune -q --force");
    let job = &world.jobs()[0].job;
    let request = world.state_dir().join(format!("jobs/{job}/request.json"));
    let six_months = 6 * 2_630_016;
    let recorded = std::fs::read_to_string(request).unwrap();
    assert!(recorded.contains(&six_months.to_string()), "{recorded}");
    let plain = world.run("backups prune --keep-within 6min -q --force");
    assert_eq!(plain.succeeds().stderr, "");
}

#[test]
fn kept_tags_add_to_those_of_the_profile() {
    let world = filled(&["Lamps", "Orders"]);
    use_profile(&world, "keep_last = 1");
    world.run("col backup Lamps --tag upgrade").succeeds();
    world.run("col backup Lamps --tag audit").succeeds();
    world
        .run("col backup Lamps --keep-last 1 --keep-tag audit")
        .succeeds();
    world
        .run("backups prune Lamps --keep-tag audit --force")
        .succeeds();
    let mut command = world.command("backups prune Lamps --force");
    command.env("ELYSIACTL_KEEP_TAG", "audit");
    start(command).wait().succeeds();
    let all = world.archives("n");
    let removal = format!("backups rm {} --keep-tag audit --force", all[0]);
    world
        .run(&removal)
        .exits(Exit::Usage)
        .assert_has("a tag that is kept");
    assert_eq!(all.len(), 3);
}

#[test]
fn tags_that_no_archive_has_delete_none_of_eight() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps -o n --tag upgrade").succeeds();
    for _ in 0..7 {
        let ended = world.run("col backup Lamps -o n -q --keep-tag upgarde");
        ended.succeeds().assert_has("deletes no archive");
    }
    for mode in ["--force", "--dry-run"] {
        let ended = world.run(&format!("backups prune --from n --keep-tag upgarde {mode}"));
        ended
            .exits(Exit::NotFound)
            .assert_has("`upgarde` matches no archive");
    }
    assert_eq!(world.archives("n").len(), 8);
    world
        .run("backups prune --from n --keep-tag upgrade --force")
        .succeeds();
    assert_eq!(world.archives("n").len(), 2);
}
