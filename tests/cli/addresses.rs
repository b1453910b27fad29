//! No guess decides which server a command reads or changes.
//!
//! A sandbox has a random port, so the program may not guess its gRPC address.

use std::process::Command;
use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World, start};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// The command without a gRPC address in its environment.
fn without_grpc(world: &World, words: &str) -> Command {
    let mut command = world.command(words);
    command.env_remove("WEAVIATE_GRPC_URL");
    command
}

#[track_caller]
fn run(world: &World, words: &str) -> Ended {
    start(without_grpc(world, words)).wait()
}

#[track_caller]
fn assert_has(text: &str, words: &str) {
    assert!(text.contains(words), "`{words}` is not in: {text}");
}

fn unknown(world: &World) -> String {
    format!("the gRPC address of {} is not known", world.sandbox.url())
}

fn write_profile(world: &World, settings: &str) {
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("config.toml"), settings).unwrap();
}

#[test]
fn without_a_grpc_address_a_job_uses_rest_and_names_the_flag() {
    let world = World::with_objects(30);
    let saved = run(&world, "col backup Article -o b --verify").succeeds();
    assert_has(&saved.stderr, &unknown(&world));
    assert_has(&saved.stderr, "pass it with --grpc-url");
    assert_eq!(world.jobs()[0].reached.as_ref().unwrap().grpc_url, None);
    let quiet = run(&world, "col backup Article -o b --transport rest").succeeds();
    assert!(!quiet.stderr.contains("gRPC"), "{quiet:?}");
    let refused = run(&world, "col backup Article -o c --transport grpc").exits(Exit::Usage);
    assert_has(&refused.stderr, &unknown(&world));
    assert!(world.archives("c").is_empty());
}

#[test]
fn the_commands_that_check_a_setup_say_that_grpc_has_no_address() {
    let world = World::with_objects(3);
    run(&world, "col backup Article -o b --verify").succeeds();
    for (words, code) in [
        ("health", Exit::Usage),
        ("status --from b", Exit::Difference),
        ("config init -o b", Exit::Usage),
    ] {
        let refused = run(&world, &format!("{words} --transport grpc")).exits(code);
        let noted = run(&world, words).succeeds();
        for said in [refused, noted].map(|it| it.stdout + &it.stderr) {
            assert_has(&said, &unknown(&world));
            assert_has(&said, "pass it with --grpc-url");
        }
    }
    let profile = std::fs::read_to_string(world.at("config/elysiactl/config.toml")).unwrap();
    assert!(!profile.contains("grpc_url"), "{profile}");
}

#[test]
fn the_warning_names_the_setting_of_the_end_that_lacks_the_address() {
    let world = World::with_objects(30);
    let other = World::new(Settings::default());
    let url = other.sandbox.url();
    write_profile(&world, &format!("[profile.new]\nurl = '{url}'\n"));
    for (words, advice) in [
        (format!("col copy * --to {url}"), "with --target-grpc-url"),
        (
            format!("col diff Article Article --target-url {url}"),
            "with --target-grpc-url",
        ),
        (
            "col diff new:Article Article".to_owned(),
            "as `grpc_url` in profile `new`",
        ),
    ] {
        let said = world.run(&words).succeeds().stderr;
        assert_has(&said, &unknown(&other));
        assert_has(&said, &format!("pass it {advice}"));
        assert!(!said.contains("--grpc-url"), "{said}");
    }
    assert!(world.store().dump("Article") == other.store().dump("Article"));
}

/// Gives the unfinished job the gRPC address that an earlier release would have recorded for its server, and returns
/// the job's id. Nothing connects to that address.
fn record_guess(world: &World) -> String {
    let id = world.unfinished().unwrap();
    let path = world.state_dir().join(format!("jobs/{id}/state.json"));
    let mut state: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    state["reached"]["grpc_url"] = "http://127.0.0.1:50051".into();
    std::fs::write(path, state.to_string()).unwrap();
    id
}

/// An unfinished restore of `Article` into `Copy` with a guessed address, which was killed at this request.
fn restore_with_guess(number: u64, request: (&str, &str)) -> (World, String, String) {
    let world = World::with_objects(60);
    let archive = world.run("col backup Article -o b").succeeds().path();
    let words = format!(
        "col restore {} --name Copy --batch-size 10 --workers 1",
        archive.display()
    );
    world.kill_command(
        without_grpc(&world, &words),
        number,
        request,
        Moment::Before,
    );
    let id = record_guess(&world);
    (world, id, words)
}

#[test]
fn a_job_that_has_moved_objects_with_a_guessed_address_continues_only_once_that_is_confirmed() {
    let (world, id, words) = restore_with_guess(3, BATCH);
    let before = world.writes().len();
    for again in [format!("jobs resume {id}"), format!("{words} --resume")] {
        let said = run(&world, &again).exits(Exit::Mismatch).stderr;
        assert_has(&said, "gRPC address with --grpc-url; otherwise");
        assert_has(&said, "--restart");
    }
    assert_eq!(world.writes().len(), before);
    let confirmed = format!("jobs resume {id} --grpc-url {}", world.sandbox.grpc_url());
    let killed = world.kill_command(without_grpc(&world, &confirmed), 2, BATCH, Moment::Before);
    assert_has(&killed.stderr, "if another server was there");
    run(&world, &format!("jobs resume {id}")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_job_with_a_guessed_address_starts_over_without_it() {
    let (world, id, _) = restore_with_guess(3, BATCH);
    let restarted = run(&world, &format!("jobs resume {id} --restart --force")).succeeds();
    assert_has(&restarted.stderr, &unknown(&world));
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_job_that_has_moved_nothing_continues_without_its_guessed_address() {
    let (world, id, _) = restore_with_guess(1, BATCH);
    let resumed = run(&world, &format!("jobs resume {id}")).succeeds();
    assert_has(&resumed.stderr, &unknown(&world));
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_copy_with_a_guessed_target_names_a_command_that_takes_the_address() {
    let world = World::with_objects(60);
    let other = World::new(Settings::default());
    let url = other.sandbox.url();
    let words = format!("col copy Article --to {url} --batch-size 10 --workers 1");
    other.kill_command(world.command(&words), 3, BATCH, Moment::Before);
    let id = record_guess(&world);
    let said = world
        .run(&format!("jobs resume {id}"))
        .exits(Exit::Mismatch)
        .stderr;
    assert_has(
        &said,
        "as --target-grpc-url when you run `elysiactl col copy` again with --resume",
    );
    let said = world
        .run(&format!("{words} --resume"))
        .exits(Exit::Mismatch)
        .stderr;
    assert_has(&said, "gRPC address with --target-grpc-url;");
    let grpc = other.sandbox.grpc_url();
    let confirmed = format!("{words} --resume --target-grpc-url {grpc}");
    world.run(&confirmed).succeeds();
    assert!(world.store().dump("Article") == other.store().dump("Article"));
}

/// Two servers with an empty `Cache`, and with an `Article` whose objects have the same ids and other contents.
fn two_servers_with_an_empty_collection() -> (World, World) {
    let first = World::with_objects(20);
    let second = World::with_objects(20);
    // Objects with the same ids and the same times would confirm the wrong server.
    second.store().advance_clock(Duration::from_secs(1));
    second.store().fill("Article", 20, 0, 1);
    for world in [&first, &second] {
        world.store().create(&sample_definition("Cache")).unwrap();
    }
    assert!(first.store().dump("Article") != second.store().dump("Article"));
    (first, second)
}

#[test]
fn an_empty_collection_does_not_confirm_grpc_for_the_reading_of_another() {
    let (first, second) = two_servers_with_an_empty_collection();
    let wrong = first.sandbox.grpc_url();
    let words = format!("col copy Cache Article --to : --name-suffix Copy --grpc-url {wrong}");
    assert_has(
        &second.run(&words).succeeds().stderr,
        "belongs to another server",
    );
    second.assert_equal("Article", "ArticleCopy");
}

#[test]
fn an_empty_collection_does_not_confirm_grpc_for_the_comparisons_of_a_merge() {
    let (first, second) = two_servers_with_an_empty_collection();
    let url = second.sandbox.url();
    let wrong = first.sandbox.grpc_url();
    let before = first.store().dump("Article");
    let words =
        format!("col copy Cache Article --to {url} --target-grpc-url {wrong} --merge --force");
    let refused = first
        .run(&format!("{words} --transport grpc"))
        .exits(Exit::TargetRefused);
    assert_has(&refused.stderr, "this server with --target-grpc-url");
    first.run(&format!("{words} --resume")).succeeds();
    assert!(second.store().dump("Article") == before);
    assert!(first.store().dump("Article") == before);
}

/// A server whose `Article` has the inactive tenant `full` and the active tenant `empty`.
fn with_tenants(seed: u64) -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world.store().add_tenant("Article", "full", Activity::Hot);
    world.store().fill("Article", 60, 4, seed);
    world
        .store()
        .set_activity("Article", "full", Activity::Cold);
    world.store().add_tenant("Article", "empty", Activity::Hot);
    world
}

#[test]
fn a_collection_confirms_grpc_at_its_first_objects_and_not_by_an_empty_tenant() {
    let first = with_tenants(1);
    let second = with_tenants(2);
    first.store().set_activity("Article", "full", Activity::Hot);
    let words = "col backup Article --activate-tenants --batch-size 10 --workers 1";
    let wrong = first.sandbox.grpc_url();
    let misled = second.run(&format!("{words} -o misled --grpc-url {wrong}"));
    let archive = std::fs::read_to_string(second.path().join(misled.succeeds().path())).unwrap();
    let saved = |seed| {
        let ids = (0..60).map(|at| sample_id("Article", seed, at).to_string());
        ids.filter(|id| archive.contains(id)).count()
    };
    assert_eq!((saved(1), saved(2)), (0, 60));
    // With the right address, the pages after the first one come over gRPC.
    second.run(&format!("{words} -o right")).succeeds();
    assert!(second.sandbox.count_calls("Search") >= 5);
}

#[test]
fn a_wrong_grpc_address_that_shows_only_after_the_first_page_is_reported() {
    for (activity, reason) in [
        (Activity::Hot, "belongs to another server"),
        (Activity::Cold, "tenant not active"),
    ] {
        let other = with_tenants(1);
        let world = with_tenants(2);
        other.store().set_activity("Article", "full", activity);
        let words = format!(
            "col backup Article --activate-tenants --batch-size 10 --workers 1 --grpc-url {}",
            other.sandbox.grpc_url()
        );
        let warned = world.run(&format!("{words} -o warned")).succeeds().stderr;
        assert_has(&warned, reason);
        assert_eq!(warned.matches("using REST for").count(), 1, "{warned}");
        let refused = world.run(&format!("{words} -o refused --transport grpc"));
        assert_has(&refused.exits(Exit::SourceRefused).stderr, reason);
    }
}

#[test]
fn a_collection_that_only_the_grpc_address_lacks_is_not_called_deleted() {
    let other = World::new(Settings::default());
    let world = World::with_objects(20);
    let wrong = other.sandbox.grpc_url();
    let saved = world.run(&format!("col backup Article -o b --grpc-url {wrong}"));
    let said = saved.succeeds().stderr;
    assert_has(&said, "belongs to another server");
    assert_has(&said, "it has no collection `Article`; using REST");
    assert_eq!(said.matches("using REST for").count(), 1, "{said}");
    assert!(!said.contains("no longer exists"), "{said}");
}

#[test]
fn a_file_that_names_another_server_keeps_a_command_from_the_default_one() {
    let first = World::with_objects(5);
    let second = World::with_objects(5);
    let url = second.sandbox.url();
    let grpc = second.sandbox.grpc_url();
    let profiles = format!(
        "[profile.default]\nurl = '{}'\n[profile.named]\nurl = '{url}'\n",
        first.sandbox.url()
    );
    write_profile(&first, &profiles);
    let with_file = |text: &str, words: &str| {
        std::fs::write(first.at("app.env"), text).unwrap();
        let mut command = without_grpc(&first, &format!("{words} --env-file app.env"));
        command.env_remove("WEAVIATE_URL");
        start(command).wait()
    };
    let elysia = |is_custom: &str, host: &str, world: &World| {
        let port = world.sandbox.addr().port();
        format!(
            "WEAVIATE_IS_CUSTOM={is_custom}\nCUSTOM_HTTP_HOST={host}\nCUSTOM_HTTP_PORT={port}\n"
        )
    };
    let dify = format!("WEAVIATE_ENDPOINT={url}\nWEAVIATE_GRPC_ENDPOINT={grpc}\n");
    let flags = format!("--url {url} --grpc-url {grpc}");
    let refused = with_file(&dify, "col clear Article --force").exits(Exit::Usage);
    assert_has(&refused.stderr, &flags);
    let refused = with_file(
        &elysia("True", "127.0.0.1", &second),
        "col backup --all -o b",
    );
    assert_has(&refused.exits(Exit::Usage).stderr, &format!("--url {url}"));
    assert!(first.sandbox.requests().is_empty() && second.sandbox.requests().is_empty());

    with_file(&elysia("False", "127.0.0.1", &second), "col ls").succeeds();
    with_file(&elysia("True", "localhost", &first), "col ls").succeeds();
    let named = with_file(&dify, "col ls --profile named").succeeds();
    assert!(!named.stderr.contains("warning"), "{named:?}");
    with_file(&dify, &format!("col clear Article --force {flags}")).succeeds();
    assert_eq!(
        [&first, &second].map(|it| it.store().count("Article")),
        [5, 0]
    );
}

#[test]
fn a_bare_resume_at_a_new_address_names_the_flags_that_continue_the_job_there() {
    let world = World::with_objects(30);
    world.run("col backup Article").succeeds();
    world.run_killed(
        "col restore latest --name B --batch-size 10",
        2,
        BATCH,
        Moment::Before,
    );
    let job = world.unfinished().unwrap();
    let moved = World::like(&world.store().snapshot());
    let address = format!(
        "--url {} --grpc-url {}",
        moved.sandbox.url(),
        moved.sandbox.grpc_url()
    );

    let refused = world
        .run(&format!("col restore --resume {address}"))
        .exits(Exit::Usage);
    refused.assert_says(&format!("jobs resume {job}"));
    refused.assert_says(
        "if that server now has this address, also pass --url, --grpc-url and --moved",
    );
    let at_home = world.run("col restore --resume --merge").exits(Exit::Usage);
    assert!(!at_home.has("--moved"), "{at_home:#?}");

    world
        .run(&format!("jobs resume {job} {address} --moved"))
        .succeeds();
    moved.assert_equal("Article", "B");
}
