//! Servers that do not answer, or not yet.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use support::program::{Exit, World};

/// Commands that only read give up within 5 s, and a job would retry for 15 minutes; the limit leaves time for a busy
/// machine.
const SOON: Duration = Duration::from_secs(45);

const READING_COMMANDS: [&str; 5] = [
    "col ls",
    "col show Article",
    "health",
    "col backup Article --dry-run",
    "col clear Article --dry-run",
];

#[test]
#[ignore = "thorough"]
fn commands_that_only_read_report_a_missing_server_within_seconds() {
    let world = World::with_objects(3);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = format!("http://{}", silent.local_addr().unwrap());
    // Nothing listens on port 1.
    let closed = "http://127.0.0.1:1".to_owned();
    for (url, why) in [(&silent, "no answer within 4s 500ms"), (&closed, "refused")] {
        let began = Instant::now();
        let started = READING_COMMANDS.map(|words| world.start(&format!("{words} --url {url}")));
        for running in started {
            let ended = running.wait().exits(Exit::Exhausted);
            assert!(ended.stderr.contains(why), "{ended:#?}");
            assert!(ended.stderr.contains("--wait-for-server"), "{ended:#?}");
        }
        assert!(began.elapsed() < SOON, "{url}: {:?}", began.elapsed());
    }
    assert_eq!(world.jobs().len(), 0);
}

#[test]
fn a_job_waits_for_a_server_that_is_still_starting() {
    for words in [
        "col backup Article --retry-for 120s",
        "col backup Article --retry-for 1s --wait-for-server 120s",
        "col backup Article --dry-run --wait-for-server 0",
        "col ls --wait-for-server 120s",
        "health --wait-for-server 120s",
        "col rm Article --force --wait-for-server 120s",
    ] {
        let world = World::with_objects(3);
        world.sandbox.refuse_connections(Duration::from_secs(3600));
        let running = world.start(words);
        running.says("cannot reach Weaviate");
        world.sandbox.refuse_connections(Duration::ZERO);
        running.wait().succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_retries_for_the_whole_retry_period() {
    let world = World::with_objects(3);
    world.sandbox.refuse_connections(Duration::from_secs(3600));
    for (flags, least) in [
        ("--retry-for 3s", 3),
        ("--retry-for 1h --wait-for-server 2s", 2),
    ] {
        let began = Instant::now();
        let ended = world
            .run(&format!("col backup Article {flags}"))
            .exits(Exit::Exhausted);
        let took = began.elapsed();
        assert!(took >= Duration::from_secs(least), "{flags}: {took:?}");
        assert!(ended.stderr.contains("cannot reach Weaviate"), "{ended:#?}");
    }
    assert_eq!(world.jobs().len(), 0);
}
