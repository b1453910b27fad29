//! Which server a command uses, and which key it sends: no server ever receives the key of another one.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};

use elysiactl::sandbox::{Settings, Snapshot};
use support::program::{Ended, Exit, Moment, World, start};

fn locked(key: &str) -> World {
    World::new(Settings {
        api_key: Some(key.to_owned()),
        ..Settings::default()
    })
}

#[track_caller]
fn run_with(world: &World, words: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = world.command(words);
    let no_server = ["WEAVIATE_URL", "WEAVIATE_GRPC_URL"];
    no_server.iter().for_each(|name| remove(&mut command, name));
    command.envs(variables.iter().copied());
    start(command).wait()
}

fn remove(command: &mut Command, name: &str) {
    command.env_remove(name);
}

/// Two servers with the same data and different keys.
fn two() -> (World, World) {
    let one = locked("of-one");
    let other = locked("of-other");
    one.store().fill("Article", 60, 4, 1);
    let snapshot: Snapshot = one.store().snapshot();
    other.store().restore(&snapshot);
    (one, other)
}

/// A server that records all requests and accepts no key.
struct RecordingServer {
    url: String,
    heard: Arc<Mutex<String>>,
}

impl RecordingServer {
    fn listen() -> RecordingServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let heard: Arc<Mutex<String>> = Arc::default();
        let ear = heard.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut bytes = vec![0; 65536];
                let count = stream.read(&mut bytes).unwrap_or(0);
                let text = String::from_utf8_lossy(&bytes[..count]).into_owned();
                ear.lock().unwrap().push_str(&text);
                let reply =
                    "HTTP/1.1 401 Unauthorized\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}";
                let _ = stream.write_all(reply.as_bytes());
            }
        });
        RecordingServer { url, heard }
    }

    fn heard(&self) -> String {
        self.heard.lock().unwrap().clone()
    }
}

fn write_profile(world: &World, text: &str) {
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("config.toml"), text).unwrap();
}

#[test]
fn variables_are_read_from_a_file_only_if_it_is_named() {
    let world = locked("$a#b");
    let url = world.sandbox.url();
    let other = "http://127.0.0.1:1";
    let text = format!("# server\nexport WEAVIATE_URL=\"{url}\"\nWEAVIATE_API_KEY='$a#b'\n");
    std::fs::write(world.path().join(".env"), text).unwrap();
    let shown = run_with(&world, "config show", &[]).succeeds().stdout;
    assert!(!shown.contains(&url), "{shown}");
    run_with(&world, "col ls --env-file .env", &[]).succeeds();
    run_with(&world, "col ls", &[("ELYSIACTL_ENV_FILE", ".env")]).succeeds();
    let set = [("WEAVIATE_URL", other)];
    let shown = run_with(&world, "config show --env-file .env", &set)
        .succeeds()
        .stdout;
    assert!(shown.contains(other), "{shown}");
    std::fs::write(world.path().join(".env"), "s3cret").unwrap();
    let refused = run_with(&world, "col ls --env-file .env", &[]).exits(Exit::Usage);
    assert!(
        refused
            .stderr
            .contains("line 1 of `.env` is not NAME=VALUE"),
        "{refused:#?}"
    );
    assert!(!refused.stderr.contains("s3cret"), "{refused:#?}");
}

const READ: (&str, &str) = ("GET", "/v1/objects");

#[test]
fn a_resumed_job_keeps_its_address_profile_and_key_whatever_the_environment_contains() {
    let (one, other) = two();
    std::fs::create_dir_all(one.path().join("config/elysiactl")).unwrap();
    std::fs::write(one.path().join("config/elysiactl/key"), "of-one\n").unwrap();
    let profile = format!(
        "[profile.one]\nurl = \"{}\"\napi_key_file = \"key\"\naccess = \"read\"\n",
        one.sandbox.url()
    );
    write_profile(&one, &profile);
    one.run_killed(
        "col backup Article -P one -o out --batch-size 10",
        3,
        READ,
        Moment::Before,
    );
    let job = one.unfinished().unwrap();
    let url = other.sandbox.url();
    let grpc = other.sandbox.grpc_url();
    let elsewhere = [
        ("WEAVIATE_URL", url.as_str()),
        ("WEAVIATE_GRPC_URL", grpc.as_str()),
        ("WEAVIATE_API_KEY", "of-other"),
        ("ELYSIACTL_URL", url.as_str()),
    ];
    let words = format!("jobs resume {job}");
    run_with(&one, &words, &elsewhere).succeeds();
    assert!(other.sandbox.requests().is_empty());
    assert_eq!(one.archives("out").len(), 1);
}

/// The default address has no gRPC server, so the job would fail.
#[test]
fn a_resumed_job_keeps_its_grpc_address() {
    let world = World::with_objects(60);
    world.run_killed(
        "col backup Article -o out --batch-size 10",
        3,
        READ,
        Moment::Before,
    );
    let words = format!("jobs resume {}", world.unfinished().unwrap());
    run_with(&world, &words, &[("ELYSIACTL_TRANSPORT", "grpc")]).succeeds();
    assert!(world.sandbox.count_calls("Search") > 0);
}

#[test]
fn a_resumed_job_uses_the_key_of_the_environment_only_for_its_own_server() {
    let (one, other) = two();
    let url = one.sandbox.url();
    let url_of_other = other.sandbox.url();
    let key = ("WEAVIATE_API_KEY", "of-one");
    let mut begun = one.command("col backup Article -o out --batch-size 10");
    begun.env("WEAVIATE_API_KEY", "of-one");
    one.kill_command(begun, 3, READ, Moment::Before);
    let job = one.unfinished().unwrap();
    let words = format!("jobs resume {job}");
    let unset = run_with(&one, &words, &[]).exits(Exit::Usage);
    assert!(
        unset
            .stderr
            .contains("`WEAVIATE_API_KEY`, which is not set"),
        "{unset:#?}"
    );
    let moved = [
        ("WEAVIATE_URL", url_of_other.as_str()),
        ("WEAVIATE_API_KEY", "of-other"),
    ];
    let refused = run_with(&one, &words, &moved).exits(Exit::Usage);
    assert!(
        refused.stderr.contains("now belongs to another server"),
        "{refused:#?}"
    );
    assert!(other.sandbox.requests().is_empty());
    run_with(&one, &words, &[("WEAVIATE_URL", &url), key]).succeeds();
    let report =
        std::fs::read_to_string(one.state_dir().join("jobs").join(&job).join("state.json"));
    assert!(!report.unwrap().contains("of-one"));
}

#[test]
fn the_key_of_a_job_is_not_sent_to_an_address_from_the_command_line() {
    let (one, _) = two();
    std::fs::write(one.path().join("key"), "of-one").unwrap();
    one.run_killed(
        "col backup Article -o out --batch-size 10 --api-key-file key",
        3,
        READ,
        Moment::Before,
    );
    let job = one.unfinished().unwrap();
    let elsewhere = RecordingServer::listen();
    let words = format!("jobs resume {job} --url {} --retry-for 1s", elsewhere.url);
    run_with(&one, &words, &[]).exits(Exit::Mismatch);
    run_with(&one, &format!("{words} --moved"), &[]).exits(Exit::Unauthorised);
    assert!(!elsewhere.heard().contains("of-one"));
    // With its own address, the job finds its key file from any folder.
    let mut command = one.command(&format!("jobs resume {job}"));
    command.current_dir("/").env_remove("WEAVIATE_URL");
    start(command).wait().succeeds();
}

#[test]
fn a_resume_with_another_profile_is_refused() {
    let world = World::with_objects(60);
    write_profile(&world, "[profile.p]\nprotect = [\"Nothing\"]\n");
    world.run_killed(
        "col backup Article -o out --batch-size 10",
        3,
        READ,
        Moment::Before,
    );
    let job = world.unfinished().unwrap();
    let ended = world
        .run(&format!("jobs resume {job} -P p"))
        .exits(Exit::Mismatch);
    assert!(
        ended.stderr.contains("was started without a profile"),
        "{ended:#?}"
    );
}

#[test]
fn a_resumed_clear_respects_protection_that_was_added_to_the_profile() {
    let world = World::with_objects(60);
    let url = world.sandbox.url();
    let profile = format!("[profile.p]\nurl = \"{url}\"\n");
    write_profile(&world, &profile);
    let words = "col clear Article -P p --force --method by-id --batch-size 10";
    world.run_killed(words, 2, ("DELETE", "/v1/batch/objects"), Moment::Before);
    let job = world.unfinished().unwrap();
    write_profile(&world, &format!("{profile}protect = [\"Article\"]\n"));
    let before = world.store().count("Article");
    let ended = world.run(&format!("jobs resume {job}")).exits(Exit::Usage);
    assert!(ended.stderr.contains("protected"), "{ended:#?}");
    write_profile(&world, &format!("{profile}access = \"read\"\n"));
    let ended = world.run(&format!("jobs resume {job}")).exits(Exit::Usage);
    assert!(
        ended.stderr.contains("allows only commands that read"),
        "{ended:#?}"
    );
    assert_eq!(world.store().count("Article"), before);
}

#[test]
fn a_job_of_an_earlier_version_is_not_resumed_on_another_server() {
    let one = World::with_objects(60);
    let other = World::with_objects(60);
    one.run_killed(
        "col backup Article -o out --batch-size 10",
        3,
        READ,
        Moment::Before,
    );
    let job = one.unfinished().unwrap();
    let path = one.state_dir().join("jobs").join(&job).join("state.json");
    let mut state: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    state.as_object_mut().unwrap().remove("reached").unwrap();
    std::fs::write(&path, state.to_string()).unwrap();
    let url = other.sandbox.url();
    for verb in ["resume", "cancel"] {
        let words = format!("jobs {verb} {job}");
        let refused = run_with(&one, &words, &[("WEAVIATE_URL", &url)]).exits(Exit::Mismatch);
        assert!(
            refused
                .stderr
                .contains("`WEAVIATE_URL` names another server"),
            "{refused:#?}"
        );
    }
    assert!(other.sandbox.requests().is_empty());
    run_with(&one, &format!("jobs resume {job}"), &[]).succeeds();
}

#[test]
fn the_key_of_the_cloud_is_sent_only_to_the_address_of_the_cloud() {
    let (one, _) = two();
    let elsewhere = RecordingServer::listen();
    let url = one.sandbox.url();
    let typed = format!("col ls --url {}", elsewhere.url);
    for variables in [
        [("WCD_URL", url.as_str()), ("WCD_API_KEY", "s3cret")],
        [
            ("WEAVIATE_URL", url.as_str()),
            ("WEAVIATE_API_KEY", "s3cret"),
        ],
        [
            ("WEAVIATE_URL", url.as_str()),
            ("ELYSIACTL_HEADER", "X-Key=s3cret"),
        ],
    ] {
        let ended = run_with(&one, &typed, &variables).exits(Exit::Unauthorised);
        assert!(ended.stderr.contains("is not used with"), "{ended:#?}");
    }
    let heard = elsewhere.heard();
    assert!(
        heard.contains("GET /v1/") && !heard.contains("s3cret"),
        "{heard}"
    );
    run_with(
        &one,
        "col ls",
        &[("WCD_URL", &url), ("WCD_API_KEY", "of-one")],
    )
    .succeeds();
}

#[test]
fn a_url_that_may_contain_a_key_is_never_shown() {
    let world = World::with_objects(1);
    for words in [
        "col ls --url http://h:1/?key=s3cret",
        "col ls --url http://h:1#s3cret",
        "col ls --url h:1?s3cret",
        "col ls --url http://me:s3cret@h:1",
        "col ls --grpc-url http://h:1/?key=s3cret",
        "col diff A B --target-url http://h:1/?key=s3cret",
    ] {
        let ended = world.run(words).exits(Exit::Usage);
        let said = format!("{}{}", ended.stdout, ended.stderr);
        assert!(!said.contains("s3cret"), "{said}");
    }
}

#[test]
fn commands_that_only_read_work_without_a_home_folder() {
    let world = World::with_objects(5);
    for words in ["col ls", "col show Article", "health", "config show"] {
        let mut command = world.command(words);
        ["HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"]
            .iter()
            .for_each(|name| remove(&mut command, name));
        start(command).wait().succeeds();
    }
}

#[test]
fn an_environment_variable_that_is_not_utf8_is_refused() {
    use std::os::unix::ffi::OsStrExt;
    let world = World::with_objects(5);
    let mut command = world.command("col backup Article");
    command.env("ELYSIACTL_OUTPUT", std::ffi::OsStr::from_bytes(b"out\xff"));
    let ended = start(command).wait().exits(Exit::Usage);
    assert!(ended.stderr.contains("`ELYSIACTL_OUTPUT`"), "{ended:#?}");
    assert!(!world.path().join("backups").exists());
}
