//! Refusals before anything begins: the exact texts, the exit code, and an unchanged server.

use std::path::Path;

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use support::program::words::{fails, named};
use support::program::{Exit, Moment, World, start};

const NO_COLLECTION: &str = "error: there is no collection `Nothing` at URL\n  \
                             hint: run `elysiactl col ls` for a list of collections\n";

#[test]
fn an_unknown_collection_exits_10() {
    let world = World::with_objects(3);
    for words in [
        "col backup Nothing",
        "col backup Nothing --dry-run",
        "col backup Nothing --resume",
        "col clear Nothing --force",
        "col clear Nothing --dry-run",
        "col rm Nothing --force",
        "col show Nothing",
    ] {
        fails(&world, words, Exit::NotFound, NO_COLLECTION);
    }
    let hint = "  hint: run `elysiactl col ls` for a list of collections\n";
    let expected = format!("error: no collection matches `Zoo*`\n{hint}");
    fails(&world, "col backup Zoo*", Exit::NotFound, &expected);
    assert_eq!(world.jobs().len(), 0);
    assert!(!world.path().join("backups").exists());
}

#[test]
fn a_wrong_key_exits_12_and_is_never_shown() {
    let settings = Settings {
        api_key: Some("right-key".to_owned()),
        ..Settings::default()
    };
    let world = World::new(settings);
    world.store().fill("Article", 3, 4, 1);
    std::fs::write(world.path().join("key"), "wrong-key-5e1f\n").unwrap();
    for words in [
        "col ls",
        "col backup Article",
        "col clear Article --force",
        "health",
    ] {
        for key in ["", "--api-key-file key"] {
            let ended = world
                .run(&format!("{words} {key} -vv --log-file log --json"))
                .exits(Exit::Unauthorised);
            assert!(ended.stderr.starts_with("error: "), "{ended:#?}");
            let log = std::fs::read_to_string(world.path().join("log")).unwrap();
            for text in [&ended.stderr, &ended.stdout, &log] {
                assert!(!text.contains("5e1f"), "{ended:#?}");
            }
        }
    }
    assert_eq!(world.writes(), [""; 0]);
    std::fs::write(world.path().join("key"), "right-key").unwrap();
    world
        .run("col backup Article --api-key-file key")
        .succeeds();
    let mut by_variable = world.command("col ls");
    by_variable.env("WEAVIATE_API_KEY", "right-key");
    start(by_variable).wait().succeeds();
}

#[test]
fn a_restore_from_a_moved_archive_names_the_unfinished_job() {
    let world = World::with_objects(230);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let words = |path: &str| format!("col restore {path} --name Copy --batch-size 40 --resume");
    let first = words(archive.to_str().unwrap());
    world.run_killed(&first, 3, ("POST", "/v1/batch/objects"), Moment::After);
    let job = world.unfinished().unwrap();
    std::fs::rename(world.path().join(archive), world.path().join("moved.json")).unwrap();
    let ended = world.run(&words("./moved.json")).exits(Exit::TargetRefused);
    let hint = format!("run `elysiactl jobs resume {job} --state-dir ");
    assert!(ended.stderr.contains(&hint), "{ended:#?}");
}

#[test]
fn a_restore_into_an_existing_collection_is_refused() {
    let world = World::with_objects(3);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let archive = archive.strip_prefix(world.path()).unwrap_or(&archive);
    let refused = "error: collection `Article` already exists and holds 3 objects\n  \
                   hint: pass --merge to restore into it, --replace to make it equal to the archive, or --name <NEW> to restore into a new collection\n";
    for flags in ["", "--resume", "--dry-run", "--force"] {
        let words = format!("col restore {} {flags}", archive.display());
        if flags == "--dry-run" {
            let ended = world.run(&words).exits(Exit::TargetRefused);
            assert_eq!(ended.stderr, refused);
            assert!(
                ended.stdout.contains("exists              yes"),
                "{ended:#?}"
            );
            continue;
        }
        fails(&world, &words, Exit::TargetRefused, refused);
    }
    assert!(world.jobs().iter().all(|job| job.is_done));
}

#[test]
fn a_batch_size_of_zero_exits_2() {
    let world = World::with_objects(3);
    for command in [
        "col backup Article",
        "col restore x.json",
        "col clear Article --force",
    ] {
        fails(
            &world,
            &format!("{command} --batch-size 0"),
            Exit::Usage,
            "error: invalid value `0` for `--batch-size <N>`: the batch size must be at least 1\n  \
             hint: leave --batch-size out, and the size is chosen automatically\n",
        );
    }
    assert_eq!(world.sandbox.requests().len(), 0);
}

#[test]
fn an_invalid_command_line_exits_2_with_a_hint() {
    let world = World::with_objects(3);
    let cases = [
        (
            "col backup Article --btach-size 5",
            "error: unknown flag `--btach-size`\n  hint: did you mean `--batch-size`?\n",
        ),
        (
            "col clear",
            "error: missing argument: <NAME>...\n  \
             hint: usage: elysiactl col clear <NAME>...\n",
        ),
        (
            "col backup Art-icle",
            "error: `Art-icle` is not a collection name\n  \
             hint: use letters, digits and `_`, with a letter first, at most 255 characters\n",
        ),
        (
            "col backup Article --where x",
            "error: --where: expected a comparison such as `=`, `in` or `is null`, \
             found the end of the filter\n  x\n   ^\n  kept: nothing was changed\n",
        ),
        (
            "col backup Article --url localhost:8080",
            "error: `localhost:8080` is not a valid URL\n  \
             hint: start the URL with http:// or https://, such as `http://localhost:8080`\n",
        ),
    ];
    for (words, expected) in cases {
        fails(&world, words, Exit::Usage, expected);
    }
    assert_eq!(world.sandbox.requests().len(), 0);
}

#[test]
fn a_destination_that_cannot_be_written_is_refused_before_a_job_begins() {
    let world = World::with_objects(3);
    std::fs::write(world.path().join("file"), "mine").unwrap();
    std::os::unix::fs::symlink("nowhere", world.at("broken")).unwrap();
    let cases = [
        ("file", "cannot write into `DIR/file`: not a directory"),
        (
            "broken/below",
            "cannot create the folder `broken/below`: no such file or directory",
        ),
    ];
    for (output, why) in cases {
        let expected = format!(
            "error: cannot write archives: {why}\n  kept: no job was started\n  \
             hint: choose another folder with --output\n"
        );
        let ended = world
            .run(&format!("col backup Article -o {output}"))
            .exits(Exit::TargetRefused);
        let text = named(&world, &ended.stderr);
        assert_eq!(text.split("  caused by").next().unwrap(), expected);
    }
    assert_eq!(world.jobs().len(), 0);
    assert_eq!(std::fs::read(world.path().join("file")).unwrap(), b"mine");
}

#[test]
fn only_commands_that_create_jobs_need_a_writable_state_directory() {
    let world = World::with_objects(3);
    // Not even root can create a folder behind a broken link.
    std::os::unix::fs::symlink("nowhere", world.at("broken")).unwrap();
    world
        .run("col backup Article --state-dir broken/state")
        .exits(Exit::Failed);
    assert!(!world.path().join("backups").exists());
    for words in [
        "col ls",
        "col show Article",
        "health",
        "col backup Article --dry-run",
        "jobs ls",
    ] {
        world
            .run(&format!("{words} --state-dir broken/state"))
            .succeeds();
    }
}

/// A server of this version with some objects.
fn at(version: &str) -> World {
    let settings = Settings {
        version: version.to_owned(),
        ..Settings::default()
    };
    let world = World::new(settings);
    world.store().fill("Article", 3, 4, 1);
    world
}

#[test]
#[ignore = "thorough"]
fn an_older_server_is_read_over_rest_and_never_changed() {
    let old = at("1.24.26");
    let new = World::new(Settings::default());
    let calls = old.sandbox.count_calls("");
    old.run("health").succeeds();
    old.run("col ls").succeeds();
    let words = "col backup Article -o out --verify --transport auto";
    let archive = old.run(words).succeeds().path();
    let url = new.sandbox.url();
    let copy = format!("col copy Article Copied --target-url {url} --verify --transport auto");
    old.run(&copy).succeeds();
    old.run(&format!("col diff Article Copied --target-url {url}"))
        .succeeds();
    assert_eq!(old.sandbox.count_calls(""), calls, "only REST is used");
    let before = old.writes();
    let back = format!(
        "col copy Copied Back --url {url} --target-url {}",
        old.sandbox.url()
    );
    for words in [
        "col clear Article --force",
        "col rm Article --force",
        &format!("col restore {} --name Back", archive.display()),
        &format!("col create {} --name Back", archive.display()),
        &back,
    ] {
        let ended = old.run(words).exits(Exit::Incompatible);
        let text = named(&old, &ended.stderr);
        let expected = "error: URL runs Weaviate 1.24.26, which is only read; the oldest version that can be changed is 1.27\n";
        assert!(text.contains(expected), "{words}: {text}");
    }
    assert_eq!(old.writes(), before);
    old.run("col backup Article --transport grpc")
        .exits(Exit::Incompatible);
}

#[test]
fn servers_that_are_too_old_are_refused_and_newer_ones_warned_about() {
    let old = at("1.17.6");
    for words in [
        "col backup Article",
        "col clear Article --force",
        "col ls",
        "health",
    ] {
        fails(
            &old,
            words,
            Exit::Incompatible,
            "error: URL runs Weaviate 1.17.6; the oldest supported version is 1.18\n  \
             hint: upgrade the server\n",
        );
    }
    let new = at("1.50.0");
    let ended = new.run("col backup Article").succeeds();
    let warning = "warning: URL runs Weaviate 1.50.0; the newest tested version is 1.41\n";
    assert!(
        named(&new, &ended.stderr).starts_with(warning),
        "{ended:#?}"
    );
    at("1.27.0").run("col backup Article").succeeds();
    let ended = at("1.41.3").run("col backup Article").succeeds();
    assert!(!ended.has("newest tested version"), "{ended:#?}");
}

#[test]
fn a_redirect_to_another_server_is_not_followed() {
    let world = World::with_objects(3);
    let moved = Fault::Status {
        status: 302,
        retry_after: None,
        body: String::new(),
    };
    world.sandbox.faults().add(Rule::any(When::Always, moved));
    let ended = world.run("col backup Article --retry-for 1s");
    assert!(!matches!(ended.code, Some(0 | 3) | None), "{ended:#?}");
    assert!(ended.stderr.contains("302"), "{ended:#?}");
    assert_eq!(world.jobs().len(), 0);
}

#[test]
#[ignore = "thorough"]
fn protected_collections_are_refused_with_every_flag() {
    let world = World::with_objects(3);
    for name in ["ELYSIACTL_jobs", "Billing_SYSTEM", "Users"] {
        world.store().fill(name, 2, 4, 1);
    }
    let config = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&config).unwrap();
    std::fs::write(
        config.join("config.toml"),
        "[profile.default]\nprotect = [\"Us*\"]\n",
    )
    .unwrap();
    let archive = world.run("col backup Users -o out").succeeds().path();
    let archive = archive.display();
    let system = "collections with such names belong to a system; they are never cleared, deleted or merged into";
    let listed = "to allow it, remove the pattern from the `protect` list of the profile";
    for (name, pattern, hint) in [
        ("ELYSIACTL_jobs", "ELYSIACTL_*", system),
        ("Billing_SYSTEM", "*_SYSTEM", system),
        ("ELYSIACTL_not_there", "ELYSIACTL_*", system),
        ("Users", "Us*", listed),
        ("users", "Us*", listed),
    ] {
        let shown = if name == "users" { "Users" } else { name };
        let expected = format!(
            "error: collection `{shown}` is protected by `{pattern}`\n  kept: nothing was changed\n  hint: {hint}\n"
        );
        for words in [
            format!("col clear {name} --force"),
            format!("col clear {name} --dry-run"),
            format!("col clear {name} --delete-schema --force"),
            format!("col rm {name} --force"),
            format!("col rm {name} --dry-run"),
            format!("col restore {archive} --name {name} --merge --force"),
        ] {
            fails(&world, &words, Exit::Usage, &expected);
        }
    }
    assert_eq!(world.store().count("Users"), 2);
}

#[test]
#[ignore = "thorough"]
fn as_root_a_full_disk_is_reported_and_the_run_can_be_resumed() {
    let world = World::with_objects(400);
    let small = world.path().join("small");
    std::fs::create_dir(&small).unwrap();
    let Some(_mounted) = Mounted::at(&small) else {
        return support::report_skipped("the right to mount a file system");
    };
    let output = small.display();
    let ended = world.run(&format!(
        "col backup Article -o {output} --batch-size 50 --workers 1"
    ));
    assert_eq!(ended.code, Some(5), "{ended:#?}");
    assert!(
        ended.stderr.contains("error: the disk is almost full: "),
        "{ended:#?}"
    );
    assert!(
        ended.stderr.contains("free disk space, then resume"),
        "{ended:#?}"
    );
    std::fs::remove_file(small.join("ballast")).unwrap();
    let job = world.unfinished().unwrap();
    let archive = world.run(&format!("jobs resume {job}")).succeeds().path();
    world
        .run(&format!("col verify {}", archive.display()))
        .succeeds();
}

/// The archive is complete, but the script that reads its path does not get it, so this is a failure.
#[cfg(target_os = "linux")]
#[test]
fn a_path_that_cannot_be_printed_fails_the_backup() {
    let world = World::with_objects(3);
    let mut command = world.command("col backup Article -o elsewhere");
    command.stdout(
        std::fs::File::options()
            .write(true)
            .open("/dev/full")
            .unwrap(),
    );
    let status = command
        .stderr(std::process::Stdio::null())
        .status()
        .unwrap();
    assert_eq!(status.code(), Some(1));
    assert_eq!(world.archives("elsewhere").len(), 1);
}

/// A nearly full file system of 160 MiB; it is unmounted when dropped.
struct Mounted(std::path::PathBuf);

impl Mounted {
    fn at(folder: &Path) -> Option<Mounted> {
        let mut mount = std::process::Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", "size=160m", "none"])
            .arg(folder);
        let is_mounted = mount.output().is_ok_and(|output| output.status.success());
        let mounted = is_mounted.then(|| Mounted(folder.to_owned()))?;
        std::fs::write(folder.join("ballast"), vec![0; 130 << 20]).unwrap();
        Some(mounted)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg(&self.0).output();
    }
}

#[test]
fn a_clean_up_that_fails_does_not_hide_why_the_restore_was_refused() {
    use elysiactl::sandbox::{Rule, When};
    let world = World::with_objects(3);
    let archive = world.run("col backup Article -o out").succeeds().path();
    for (method, path, status) in [
        ("POST", "/v1/batch/objects", 404),
        ("DELETE", "/v1/schema/Copy", 403),
    ] {
        world.sandbox.faults().add(Rule::new(
            method,
            path,
            When::Always,
            support::status(status),
        ));
    }
    let ended = world
        .run(&format!("col restore {} --name Copy", archive.display()))
        .exits(Exit::TargetRefused);
    let (warnings, error) = ended.stderr.split_once("error: ").unwrap();
    assert!(
        warnings.contains("the new collection could not be deleted"),
        "{ended:#?}"
    );
    assert!(error.contains("404"), "{ended:#?}");
}
