//! Backups and restores beside other users, unreadable jobs, and the limits of their process.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};

use support::program::{Ended, Exit, Moment, World, start};

use super::shop::{NIGHT, archives, contents, new_machine, plain, shop, write_profiles};

/// Runs a line of the shell, in which `$0` is the program.
fn shell(world: &World, line: &str) -> Ended {
    let mut command = world.command_of("/bin/sh");
    command
        .env("PATH", "/usr/bin:/bin:/usr/sbin")
        .args(["-c", line])
        .arg(world.command("").get_program());
    start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn as_root_new_files_get_the_owner_of_the_jobs_and_archives_beside_them() {
    if !rustix::process::geteuid().is_root() {
        return support::report_skipped("root");
    }
    let world = plain(&["A"]);
    let me = 0;
    let owner = 54_321;
    let not_of = |user: u32, places: &str| {
        shell(&world, &format!("find {places} -mindepth 1 ! -user {user}"))
            .succeeds()
            .stdout
    };
    world.run(NIGHT).succeeds();
    shell(
        &world,
        &format!("mkdir empty elsewhere && chown -R {owner} state out empty"),
    )
    .succeeds();
    world
        .run(&format!(
            "{NIGHT} --differential --checkpoint points --log-file state/elysiactl/log"
        ))
        .succeeds();
    let restore = "col restore --from out --latest A --name B --on-success true";
    world.run_killed(restore, 1, ("POST", "/v1/batch/objects"), Moment::After);
    assert_eq!(not_of(owner, "state out"), "");
    let resumed = world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .succeeds();
    resumed.assert_says("the hook --on-success");
    assert_eq!(not_of(owner, "state out"), "");

    world.run("key new out/key").succeeds();
    assert_eq!(fs::metadata(world.at("out/key")).unwrap().uid(), me);
    world.run("col backup A -o empty").succeeds();
    fs::remove_dir_all(world.at("out/.runs")).unwrap();
    symlink("../elsewhere", world.at("out/.runs")).unwrap();
    world
        .run(NIGHT)
        .succeeds()
        .assert_says("still belongs to root");
    assert_eq!(not_of(me, "empty elsewhere"), "");
}

/// The second backup gets a `/proc` as in the shipped systemd units, and loses what would let root see every process.
#[test]
#[ignore = "thorough"]
fn as_root_a_backup_that_proc_hides_is_still_running() {
    let world = World::with_objects(90);
    let hidden = |line: &str| {
        let mount = "mount -t proc -o hidepid=2 proc /proc";
        let blind = "setpriv --regid=54321 --clear-groups --bounding-set=-sys_ptrace";
        let script = format!("{mount} && exec {blind} \"$@\"");
        shell(
            &world,
            &format!("unshare --mount sh -c '{script}' sh {line}"),
        )
    };
    if hidden("test ! -e /proc/$PPID").code != Some(0) {
        return support::report_skipped("the right to mount `/proc`");
    }
    let words = "col backup Article -o out --batch-size 40 --workers 1";
    let first = world.start_held(words, 2, ("GET", "/v1/objects?class=Article&limit=40"));
    hidden(&format!("\"$0\" {words} --state-dir other")).exits(Exit::Locked);
    world.sandbox.faults().clear();
    let archive = first.wait().succeeds().path();
    world
        .run(&format!("col verify {} --live", archive.display()))
        .succeeds();
}

#[test]
fn an_unreadable_job_and_an_unreadable_cache_stop_no_backup() {
    let world = plain(&["A"]);
    fs::create_dir_all(world.state_dir().join("jobs/0badc0de/state.json")).unwrap();
    fs::create_dir_all(world.at("out/.backup_catalog.json")).unwrap();
    let ended = world
        .run(&format!("{NIGHT} --differential --keep-last 1"))
        .succeeds();
    ended.assert_says("job 0badc0de cannot be read");
    assert_eq!(archives(&world, "A").len(), 1);
}

#[test]
#[ignore = "thorough"]
fn a_restore_may_have_more_collections_than_the_soft_limit_on_files() {
    let world = plain(&[]);
    (0..40).for_each(|at| world.store().fill(&format!("C{at}"), 1, 4, 1));
    world.run("col backup --all -o out").succeeds();
    let new = new_machine(&world);
    let restore = |limit| {
        shell(
            &new,
            &format!("ulimit {limit} 40 && \"$0\" col restore --all --from out --resume"),
        )
    };
    restore("-n")
        .exits(Exit::Exhausted)
        .assert_says("`ulimit -n`");
    restore("-S -n").succeeds();
    assert_eq!(contents(&new), contents(&world));
}

#[test]
#[ignore = "thorough"]
fn a_variable_can_turn_the_activation_of_a_profile_off_but_not_on() {
    let world = shop();
    write_profiles(&world, &[("default", &world, "activate_tenants = true")]);
    let backup = |value| {
        shell(
            &world,
            &format!("ELYSIACTL_ACTIVATE_TENANTS={value} \"$0\" col backup --skip-inactive"),
        )
    };
    let writes = world.writes();
    backup(1).exits(Exit::Usage);
    backup(0).succeeds();
    assert_eq!(world.writes(), writes);
}

#[test]
#[ignore = "thorough"]
fn the_cron_line_of_status_prints_only_problems() {
    let world = plain(&["A"]);
    let init = world.run("config init -o out").succeeds();
    let line = init
        .stdout
        .lines()
        .find_map(|it| it.strip_prefix("30 8 * * * "))
        .unwrap();
    assert!(
        shell(&world, line)
            .stdout
            .contains("no complete archive: A")
    );
    world.run("col backup").succeeds();
    let quiet = shell(&world, line).succeeds();
    assert_eq!(quiet.stdout + &quiet.stderr, "");
}
