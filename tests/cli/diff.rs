//! `col diff` and `col verify --live` on the command line: output and exit codes.

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use support::program::{Exit, World};

fn changed(world: &World) -> World {
    let other = World::like(&world.store().snapshot());
    other.store().fill("Article", 2, 4, 9);
    other
}

#[test]
fn a_collection_equals_its_archive_and_quiet_prints_nothing() {
    let world = World::with_objects(120);
    let path = world.run("col backup Article -o out").succeeds().path();
    let words = format!("col diff Article {}", world.at(&path.display().to_string()));
    let ended = world.run(&words).succeeds();
    assert!(ended.stdout.contains("identical"), "{ended:#?}");
    assert!(ended.stdout.contains("120"), "{ended:#?}");
    let quiet = world.run(&format!("{words} -q")).succeeds();
    assert_eq!((quiet.stdout.as_str(), quiet.stderr.as_str()), ("", ""));
    // The comparison has created no job that could be resumed; the only one is the backup.
    assert_eq!(world.jobs().len(), 1);
}

#[test]
fn differences_are_json_lines_and_the_last_line_is_the_summary() {
    let world = World::with_objects(120);
    let other = changed(&world);
    let words = format!(
        "col diff Article Article --target-url {} --limit 1 --json",
        other.sandbox.url()
    );
    let lines = world.run(&words).exits(Exit::Difference).json();
    let of = |kind: &str| lines.iter().filter(|line| line["type"] == kind).count();
    assert_eq!((of("difference"), of("comparison")), (1, 1), "{lines:#?}");
    let found = lines.iter().find(|line| line["type"] == "difference");
    assert_eq!(found.unwrap()["what"], "object");
    assert_eq!(found.unwrap()["change"], "extra");
    let totals = lines.iter().find(|line| line["type"] == "comparison");
    assert_eq!(totals.unwrap()["objects_only_in_b"], 2);
    let last = lines.last().unwrap();
    assert_eq!(
        (&last["type"], &last["exit_code"]),
        (&"summary".into(), &13.into())
    );
}

#[test]
fn differences_are_listed_by_id() {
    let world = World::with_objects(120);
    let other = changed(&world);
    let words = format!(
        "col diff Article Article --target-url {}",
        other.sandbox.url()
    );
    let ended = world.run(&words).exits(Exit::Difference);
    let extra = ended
        .stdout
        .lines()
        .filter(|line| line.starts_with("only in B: "));
    assert_eq!(extra.count(), 2, "{ended:#?}");
    assert!(ended.stdout.contains("different"), "{ended:#?}");
}

fn locked(key: &str) -> World {
    World::new(Settings {
        api_key: Some(key.to_owned()),
        ..Settings::default()
    })
}

/// The key of one server must not be sent to the other.
#[test]
fn each_side_uses_the_key_of_its_own_server() {
    let world = locked("of-the-first");
    let other = locked("of-the-other");
    world.store().fill("Article", 40, 4, 1);
    other.store().restore(&world.store().snapshot());
    let url = other.sandbox.url();
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("key"), "of-the-other").unwrap();
    let profile = format!("[profile.other]\nurl = \"{url}\"\napi_key_file = \"key\"\n");
    std::fs::write(folder.join("config.toml"), profile).unwrap();
    let key = folder.join("key").display().to_string();
    for (words, code) in [
        ("col diff Article other:Article".to_owned(), 0),
        ("col diff other:Article Article".to_owned(), 0),
        (
            format!("col diff Article Article --target-url {url} --target-api-key-file {key}"),
            0,
        ),
        (format!("col diff Article Article --target-url {url}"), 12),
    ] {
        let mut command = world.command(&words);
        let output = command.env("WEAVIATE_API_KEY", "of-the-first").output();
        let output = output.unwrap();
        assert_eq!(output.status.code(), Some(code), "{words}: {output:?}");
    }
}

#[test]
fn invalid_sides_are_refused_and_missing_ones_are_not_found() {
    let world = World::with_objects(10);
    for (words, code) in [
        ("col diff Article Nine", Exit::NotFound),
        ("col diff Article ./nine.json", Exit::NotFound),
        ("col diff Article nine.json", Exit::Usage),
        ("col diff Article sftp://host/a", Exit::Usage),
        (
            "col diff Article ./a.json --target-url http://localhost:1",
            Exit::Usage,
        ),
        ("col diff Article nobody:Article", Exit::Usage),
        ("col diff Article", Exit::Usage),
    ] {
        world.run(words).exits(code);
    }
}

#[test]
#[ignore = "thorough"]
fn a_verification_against_the_live_collection_exits_0_or_13() {
    let world = World::with_objects(120);
    let path = world
        .run("col backup Article -o out --verify")
        .succeeds()
        .path();
    let path = world.at(&path.display().to_string());
    let ended = world.run(&format!("col verify {path} --live")).succeeds();
    assert!(
        ended.stdout.contains("complete") && ended.stdout.contains("identical"),
        "{ended:#?}"
    );
    world
        .run(&format!("col restore {path} --name Copy --verify"))
        .succeeds();
    world
        .run(&format!("col verify {path} --live Copy"))
        .succeeds();
    world.store().fill("Copy", 1, 4, 77);
    let ended = world
        .run(&format!("col verify {path} --live Copy"))
        .exits(Exit::Difference);
    assert!(ended.stdout.contains("objects only in B"), "{ended:#?}");
    world
        .run(&format!("col verify {path} --live Nine"))
        .exits(Exit::NotFound);
}

#[test]
fn a_verification_gives_up_after_retry_for() {
    let world = World::with_objects(20);
    let path = world.run("col backup Article -o out").succeeds().path();
    let path = world.at(&path.display().to_string());
    world.sandbox.faults().add(Rule::new(
        "GET",
        "/v1/objects",
        When::Nth(1..=u64::MAX),
        Fault::ResetBefore,
    ));
    let words = format!("col verify {path} --live --retry-for 1ms");
    world.run(&words).exits(Exit::Exhausted);
    let ended = world
        .run(&format!("col verify {path} --retry-for 1ms"))
        .exits(Exit::Usage);
    assert!(ended.stderr.contains("--live"), "{ended:#?}");
}

/// Two servers with different data, and the profiles `one` and `other` for them.
fn profiled() -> (World, World) {
    let world = World::with_objects(40);
    let other = changed(&world);
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    let profiles = format!(
        "[profile.one]\nurl = \"{}\"\n[profile.other]\nurl = \"{}\"\n[profile.nowhere]\n",
        world.sandbox.url(),
        other.sandbox.url()
    );
    std::fs::write(folder.join("config.toml"), profiles).unwrap();
    (world, other)
}

#[track_caller]
fn diff_without_environment(world: &World, words: &str) -> support::program::Ended {
    let mut command = world.command(words);
    command
        .env_remove("WEAVIATE_URL")
        .env_remove("WEAVIATE_GRPC_URL");
    support::program::start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn a_profile_before_a_collection_selects_its_server_whatever_url_contains() {
    let (world, other) = profiled();
    let url = world.sandbox.url();
    let url_of_other = other.sandbox.url();
    for (words, code) in [
        (
            format!("col diff Article other:Article --url {url}"),
            Exit::Difference,
        ),
        (
            format!("col diff other:Article Article --url {url}"),
            Exit::Difference,
        ),
        (
            format!("col diff one:Article Article --url {url}"),
            Exit::Done,
        ),
        (
            format!("col diff Article other:Article --url {url_of_other}"),
            Exit::Done,
        ),
        (format!("col diff Article Article --url {url}"), Exit::Done),
        (
            format!("col diff one:Article Article --target-url {url_of_other}"),
            Exit::Difference,
        ),
        (
            "col diff one:Article other:Article".to_owned(),
            Exit::Difference,
        ),
    ] {
        let ended = diff_without_environment(&world, &words);
        assert_eq!(ended.code, Some(code.code()), "{words}: {ended:#?}");
    }
}

#[test]
fn the_environment_applies_only_to_sides_without_a_profile() {
    let (world, _other) = profiled();
    // `WEAVIATE_URL` is the first server.
    world
        .run("col diff Article other:Article")
        .exits(Exit::Difference);
    world
        .run("col diff other:Article Article")
        .exits(Exit::Difference);
    world.run("col diff one:Article Article").succeeds();
}

#[test]
fn an_ambiguous_server_is_refused_with_both_interpretations() {
    let (world, other) = profiled();
    let url = other.sandbox.url();
    for (words, said) in [
        (
            "col diff other:Article Article".to_owned(),
            "the server of `Article` is ambiguous: either profile `other`, as for `other:Article`, or the default http://localhost:8080",
        ),
        (
            format!("col diff one:Article other:Article --target-url {url}"),
            "the server of `other:Article` is ambiguous: either profile `other`, or --target-url",
        ),
        (
            format!("col diff one:Article other:Article --url {url}"),
            "--url applies neither to A nor to B",
        ),
        (
            format!("col diff one:Article Article --target-url {url} --url {url}"),
            "--url applies neither to A nor to B",
        ),
        (
            format!("col diff nowhere:Article Article --url {url}"),
            "profile `nowhere` has no `url`",
        ),
    ] {
        let ended = diff_without_environment(&world, &words).exits(Exit::Usage);
        assert!(ended.stderr.contains(said), "{words}: {ended:#?}");
    }
    assert!(other.sandbox.requests().is_empty() && world.sandbox.requests().is_empty());
}

#[test]
fn the_plan_of_a_comparison_shows_both_addresses_and_their_origins() {
    let (world, other) = profiled();
    let url = world.sandbox.url();
    let url_of_other = other.sandbox.url();
    let words = format!("col diff Article other:Article --url {url} -v");
    let ended = diff_without_environment(&world, &words).exits(Exit::Difference);
    for said in [
        format!("`Article` at {url}"),
        "flag --url".to_owned(),
        format!("`Article` at {url_of_other}"),
        "profile other".to_owned(),
    ] {
        assert!(ended.stderr.contains(&said), "{said}: {ended:#?}");
    }
}
