//! The line that `config init` prints works in the environment of cron, also after an upgrade.

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use elysiactl::sandbox::Settings;
use support::program::{Ended, World, start};

/// Runs a line of the shell in the folder of the world, with its variables.
fn shell(world: &World, line: &str) -> Ended {
    let mut command = world.command_of("/bin/sh");
    command.env("PATH", "/usr/bin:/bin").args(["-c", line]);
    start(command).wait().succeeds()
}

/// Puts the program at `v1/elysiactl`, behind the links `current` and `bin/elysiactl`.
fn install(world: &World) {
    for folder in ["v1", "bin"] {
        std::fs::create_dir(world.at(folder)).unwrap();
    }
    symlink(world.command("").get_program(), world.at("v1/elysiactl")).unwrap();
    symlink("v1", world.at("current")).unwrap();
    symlink("../current/elysiactl", world.at("bin/elysiactl")).unwrap();
}

fn command_in(init: &Ended) -> &str {
    let line = init.stdout.lines().last().unwrap();
    line.strip_prefix("30 2 * * * ").unwrap()
}

#[track_caller]
fn run_as_cron(init: &Ended) {
    let mut cron = Command::new("/bin/sh");
    cron.args(["-c", command_in(init)]).current_dir("/");
    let night = cron
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .output()
        .unwrap();
    assert!(
        night.status.success() && night.stderr.is_empty(),
        "{night:?}"
    );
}

#[test]
#[ignore = "thorough"]
fn the_line_keeps_the_links_by_which_the_program_was_started() {
    let world = World::with_objects(3);
    install(&world);
    for (typed, kept) in [
        ("PATH=/nowhere:$HOME/bin elysiactl", "bin/elysiactl"),
        ("$HOME/current/elysiactl", "current/elysiactl"),
        ("./bin/elysiactl", "bin/elysiactl"),
        ("cd current && ./elysiactl", "current/elysiactl"),
        ("bin/elysiactl --env-file /dev/null", "bin/elysiactl"),
    ] {
        let init = shell(&world, &format!("{typed} config init -o ~/vault --force"));
        let program = format!("/{kept} col backup");
        assert!(command_in(&init).contains(&program), "{typed}: {init:#?}");
        run_as_cron(&init);
    }
}

#[test]
fn the_line_finds_the_programs_of_key_commands_and_hooks() {
    for keys in [
        "api_key_command = 'own-tool'",
        "hooks.on_success = 'own-tool'",
    ] {
        let api_key = keys.starts_with("api_key").then(|| "key".to_owned());
        let world = World::new(Settings {
            api_key,
            ..Settings::default()
        });
        world.store().fill("Article", 3, 4, 1);
        install(&world);
        let tool = world.at("bin/own-tool");
        let ran = world.at("ran");
        std::fs::write(&tool, format!("#!/bin/sh\necho key | tee {ran}")).unwrap();
        std::fs::set_permissions(&tool, std::fs::Permissions::from_mode(0o700)).unwrap();
        let profile = format!("[profile.default]\nurl = '{}'\n{keys}", world.sandbox.url());
        std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
        std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        let init = shell(&world, "PATH=bin:$PATH elysiactl config init -o vault");
        let _ = std::fs::remove_file(&ran);
        run_as_cron(&init);
        assert!(std::fs::exists(&ran).unwrap(), "{keys}");
    }
}

#[test]
fn the_line_carries_certificates_and_proxies_but_no_password() {
    let world = World::with_objects(3);
    install(&world);
    let authority = include_str!("certificates/authority.pem");
    std::fs::write(world.at("own.pem"), authority).unwrap();
    // `NO_PROXY` keeps it unused.
    let proxy = world.sandbox.addr();
    let secret = format!("HTTPS_PROXY=http://me:hush@{proxy}");
    let init = |more: &str| {
        let variables = format!(
            "SSL_CERT_FILE=own.pem SSL_CERT_DIR=state:config http_proxy={proxy} NO_PROXY=127.0.0.1"
        );
        let ended = shell(
            &world,
            &format!("{variables} {more} config init -o vault --force"),
        );
        assert!(!format!("{ended:?}").contains("hush"), "{ended:#?}");
        ended
    };
    let ended = init(&format!("{secret} bin/elysiactl"));
    assert!(
        ended.stderr.contains("`HTTPS_PROXY` has credentials"),
        "{ended:#?}"
    );
    let root = world.path().canonicalize().unwrap();
    let carried = format!(
        " SSL_CERT_FILE={0}/own.pem SSL_CERT_DIR={0}/state:{0}/config http_proxy={proxy} NO_PROXY=127.0.0.1 /",
        root.display()
    );
    assert!(command_in(&ended).contains(&carried), "{ended:#?}");

    std::fs::write(world.at("variables"), secret).unwrap();
    let ended = init("bin/elysiactl --env-file variables");
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    assert!(command_in(&ended).contains(" --env-file /"), "{ended:#?}");
}

#[test]
fn a_key_that_cron_lacks_is_named_beside_the_lines_with_a_command_that_stores_it() {
    let world = World::new(Settings {
        api_key: Some("hush".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Article", 3, 4, 1);
    install(&world);
    let program = "WEAVIATE_API_KEY=hush bin/elysiactl";
    let init = shell(&world, &format!("{program} config init -o vault 2>&1"));
    let (before, warning) = init.stdout.split_once("warning: ").unwrap();
    assert!(before.contains("30 2 * * * "), "{init:#?}");
    let advised = "config init --force --api-key-file FILE";
    assert!(warning.contains(advised), "{init:#?}");

    let init = shell(&world, &format!("echo hush > FILE; {program} {advised}"));
    assert!(!init.has("warning"), "{init:#?}");
    run_as_cron(&init);
}
