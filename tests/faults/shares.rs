//! Folders on network shares work, or the error names the remedy. `shares.c` stands in for the mount.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::Command;

use support::program::{Ended, Exit, Moment, World, start};

struct Share {
    world: World,
    /// The mode of all files; none for a mounted object store.
    mode: Option<&'static str>,
    /// The kind of share whose rule about folders applies.
    rule: Option<&'static str>,
}

impl Share {
    fn new(mode: Option<&'static str>) -> Share {
        let world = World::with_objects(3);
        std::fs::write(world.at("shares.c"), include_str!("shares.c")).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o", "shares.so", "shares.c"]);
        assert!(
            compiler
                .current_dir(world.path())
                .status()
                .unwrap()
                .success()
        );
        std::fs::create_dir(world.at("share")).unwrap();
        Share {
            world,
            mode,
            rule: None,
        }
    }

    fn with_rule(rule: &'static str) -> Share {
        Share {
            rule: Some(rule),
            ..Share::new(Some("755"))
        }
    }

    /// `@` stands for the share.
    fn run(&self, words: &str) -> Ended {
        start(self.command(words)).wait()
    }

    fn command(&self, words: &str) -> Command {
        let mut command = self
            .world
            .command(&words.replace('@', &self.world.at("share")));
        command.env("LD_PRELOAD", self.world.at("shares.so"));
        command.envs(self.mode.map(|mode| ("SHARE_MODE", mode)));
        command.envs(self.rule.map(|rule| ("SHARE_RULE", rule)));
        command
    }
}

#[test]
fn a_share_with_fixed_modes_holds_verified_archives_jobs_and_metrics() {
    let share = Share::new(Some("755"));
    share.run("config init --output @/vault").succeeds();
    let flags = "--state-dir @/state --group-readable --metrics-file @/metrics.prom";
    let ended = share.run(&format!("col backup {flags}")).succeeds();
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    assert!(share.world.path().join("share/metrics.prom").exists());
    share.run("status").succeeds();
}

#[test]
fn a_share_that_keeps_the_group_out_refuses_group_readable() {
    let share = Share::new(Some("700"));
    share
        .run("col backup Article -o @/vault --group-readable")
        .exits(Exit::TargetRefused);
    share
        .run("col backup Article -o @/vault --verify")
        .succeeds();
}

#[test]
fn a_mounted_object_store_names_what_works_before_anything_is_left() {
    let share = Share::new(None);
    for (flags, code, remedy) in [
        ("-o @/vault", Exit::TargetRefused, "--format jsonl"),
        ("-o local --state-dir @/state", Exit::Failed, "--state-dir"),
        (
            "-o local --checkpoint @/checkpoints",
            Exit::Failed,
            "--checkpoint",
        ),
    ] {
        let ended = share
            .run(&format!("col backup Article {flags}"))
            .exits(code);
        let (_, hint) = ended.stderr.split_once("hint:").unwrap();
        assert!(hint.contains(remedy), "{ended:#?}");
        assert_eq!(share.world.unfinished(), None);
    }
    assert_eq!(
        std::fs::read_dir(share.world.at("share/vault"))
            .unwrap()
            .count(),
        0
    );
    share
        .run("col backup Article -o @/vault --format jsonl --verify")
        .succeeds();
}

#[test]
fn a_mount_that_renames_no_folder_is_refused_before_an_object_is_read() {
    let share = Share::with_rule("gcsfuse");
    let ended = share
        .run("col backup Article -o @/vault --format jsonl")
        .exits(Exit::TargetRefused);
    let (_, hint) = ended.stderr.split_once("hint:").unwrap();
    assert!(hint.contains("gs://"), "{ended:#?}");
    assert!(share.world.jobs().is_empty());
    let left = std::fs::read_dir(share.world.at("share/vault")).unwrap();
    assert_eq!(left.count(), 0);
}

/// Runs, restarts, cancels and prunes jobs and runs with the state directory on a share that has this `rule`.
fn jobs_live_and_end_on(rule: &'static str) {
    let share = Share::with_rule(rule);
    let world = &share.world;
    let store = share.world.store();
    let run = |words: &str| {
        share
            .run(&format!("{words} --state-dir @/state"))
            .succeeds()
    };
    let folders = |kind: &str| {
        let folder = format!("share/state/{kind}");
        let mut names = [world.archives(&folder), world.hidden(&folder)].concat();
        // A killed process leaves the file of its claim.
        names.retain(|it| !it.starts_with(".claim-"));
        names
    };
    let mut definition = elysiactl::sandbox::sample_definition("Doc");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    store.create(&definition).unwrap();
    store.add_tenant("Doc", "a", elysiactl::sandbox::Activity::Hot);
    store.fill("Doc", 3, 4, 1);
    run("col backup --all -o @/vault --format jsonl --verify");
    store.fill("Doc", 2, 4, 2);
    store.set_activity("Doc", "a", elysiactl::sandbox::Activity::Cold);
    run("col restore latest:Doc --from @/vault --replace --force");
    assert_eq!(store.count("Doc"), 3);

    let restore = "col restore latest:Article --from @/vault --name Copy";
    let kill = |words: &str| {
        let before = folders("jobs");
        let command = share.command(&format!("{words} --state-dir @/state"));
        world.kill_command(command, 1, ("POST", "/v1/batch/objects"), Moment::Before);
        let mut new = folders("jobs").into_iter();
        new.find(|it| !before.contains(it) && !it.starts_with('.'))
            .unwrap()
    };
    kill(restore);
    let job = kill(&format!("{restore} --restart"));
    run(&format!("jobs cancel {job} --force"));
    run("jobs prune --older-than 0s");
    for kind in ["jobs", "runs"] {
        assert_eq!(folders(kind), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn jobs_end_on_a_share_that_keeps_open_files() {
    jobs_live_and_end_on("nfs");
}

#[test]
#[ignore = "thorough"]
fn jobs_run_on_a_share_that_renames_no_folder_with_an_open_file() {
    jobs_live_and_end_on("smb");
}
