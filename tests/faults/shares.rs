//! Folders on network shares work, or the error names the remedy. `shares.c` stands in for the mount.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::Command;

use support::program::{Ended, World, start};

struct Share {
    world: World,
    /// The mode of all files; none for a mounted object store.
    mode: Option<&'static str>,
}

impl Share {
    fn new(mode: Option<&'static str>) -> Share {
        let world = World::with(3);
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
        Share { world, mode }
    }

    /// `@` stands for the share.
    fn run(&self, words: &str) -> Ended {
        let mut command = self
            .world
            .command(&words.replace('@', &self.world.at("share")));
        command.env("LD_PRELOAD", self.world.at("shares.so"));
        command.envs(self.mode.map(|mode| ("SHARE_MODE", mode)));
        start(command).wait()
    }
}

#[test]
fn a_share_with_fixed_modes_holds_verified_archives_jobs_and_metrics() {
    let share = Share::new(Some("755"));
    share.run("config init --output @/vault").with(0);
    let flags = "--state-dir @/state --group-readable --metrics-file @/metrics.prom";
    let ended = share.run(&format!("col backup {flags}")).with(0);
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    assert!(share.world.path().join("share/metrics.prom").exists());
    share.run("status").with(0);
}

#[test]
fn a_share_that_keeps_the_group_out_refuses_group_readable() {
    let share = Share::new(Some("700"));
    share
        .run("col backup Article -o @/vault --group-readable")
        .with(7);
    share.run("col backup Article -o @/vault --verify").with(0);
}

#[test]
fn a_mounted_object_store_names_what_works_before_anything_is_left() {
    let share = Share::new(None);
    for (flags, code, remedy) in [
        ("-o @/vault", 7, "--format jsonl"),
        ("-o local --state-dir @/state", 1, "--state-dir"),
        ("-o local --checkpoint @/checkpoints", 1, "--checkpoint"),
    ] {
        let ended = share.run(&format!("col backup Article {flags}")).with(code);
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
        .with(0);
}
