//! `col copy --block-writes`: a collection moves while an application writes to it, and nothing stays blocked.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};

const SHARDS: (&str, &str) = ("PUT", "/v1/schema/Article/shards/");
const ALIAS: (&str, &str) = ("PUT", "/v1/aliases/");
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Article");
const COPY: &str = "col copy Article Copy --block-writes --batch-size 20 --workers 1";

/// An application that inserts, changes and deletes objects through the alias `Current`. It repeats what is refused.
struct Application {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    thread: JoinHandle<BTreeMap<String, u64>>,
}

impl Application {
    /// `known` are the titles of the objects, by id.
    fn start(world: &World, mut known: BTreeMap<String, u64>) -> Application {
        let address = world.sandbox.addr();
        let stop = Arc::<AtomicBool>::default();
        let acknowledged = Arc::<AtomicU64>::default();
        let stopped = stop.clone();
        let counter = acknowledged.clone();

        let thread = std::thread::spawn(move || {
            let mut line = TcpStream::connect(address).unwrap();
            let mut random = fastrand::Rng::with_seed(7);
            for number in 1.. {
                if stopped.load(Ordering::Relaxed) {
                    break;
                }
                let ids: Vec<String> = known.keys().cloned().collect();
                let id = ids[random.usize(..ids.len())].clone();
                let new = uuid::Uuid::from_u128(random.u128(..)).to_string();
                let (method, path, id) = match number % 3 {
                    0 => ("POST", "/v1/objects".to_owned(), new),
                    1 => ("PUT", format!("/v1/objects/Current/{id}"), id),
                    _ => ("DELETE", format!("/v1/objects/Current/{id}"), id),
                };
                let object = json!({
                    "class": "Current", "id": id, "properties": {"views": number}, "vector": [number, 1, 1, 1],
                });
                // Refused while the collection is blocked.
                while !send(&mut line, method, &path, &object) {
                    std::thread::sleep(Duration::from_millis(1));
                }
                match method {
                    "DELETE" => drop(known.remove(&id)),
                    _ => drop(known.insert(id, number)),
                }
                counter.fetch_add(1, Ordering::Relaxed);
                // Without a pause, the application and its server would take a whole core.
                std::thread::sleep(Duration::from_millis(2));
            }
            known
        });

        Application {
            stop,
            acknowledged,
            thread,
        }
    }

    /// Waits until some more writes were acknowledged.
    fn wait(&self) {
        let before = self.acknowledged.load(Ordering::Relaxed);
        while self.acknowledged.load(Ordering::Relaxed) < before + 10 {
            assert!(!self.thread.is_finished(), "the application has failed");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// The last acknowledged version of each object.
    fn end(self) -> BTreeMap<String, u64> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap()
    }
}

/// Sends a request; true if it was acknowledged, false if the shard is read-only.
fn send(line: &mut TcpStream, method: &str, path: &str, body: &Value) -> bool {
    let body = body.to_string();
    let text = format!(
        "{method} {path} HTTP/1.1\r\nhost: sandbox\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    line.write_all(text.as_bytes()).unwrap();
    let mut reader = BufReader::new(line);
    let mut head = String::new();
    let mut length = 0;
    while !head.ends_with("\r\n\r\n") {
        let from = head.len();
        reader.read_line(&mut head).unwrap();
        let (name, value) = head[from..].split_once(':').unwrap_or_default();
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().unwrap();
        }
    }
    let mut reply = vec![0; length];
    reader.read_exact(&mut reply).unwrap();
    let reply = String::from_utf8(reply).unwrap();
    let is_refused = reply.contains("store is read-only");
    assert!(
        is_refused || head.starts_with("HTTP/1.1 20"),
        "{method} {path}: {head}{reply}"
    );
    !is_refused
}

/// The number of views of each object, which the application changes.
fn views(store: &Store, collection: &str) -> BTreeMap<String, u64> {
    let objects = store.dump(collection).into_iter().map(|object| {
        let properties: Value = serde_json::from_str(&object.properties).unwrap();
        let views = properties["views"].as_u64().unwrap();
        (object.id.to_string(), views)
    });
    objects.collect()
}

#[test]
#[ignore = "thorough"]
fn no_acknowledged_write_is_lost_when_a_busy_collection_moves_and_the_copy_is_killed() {
    let world = World::with_objects(150);
    world.store().add_alias("Current", "Article");
    let application = Application::start(&world, views(world.store(), "Article"));
    let words = format!("{COPY} --switch-alias Current --resume");
    for (number, kind, moment) in [
        (3, BATCH, Moment::Before),
        (5, BATCH, Moment::After),
        (1, SHARDS, Moment::Before),
        (1, SHARDS, Moment::After),
        (1, ALIAS, Moment::Before),
        (1, ALIAS, Moment::After),
    ] {
        let ended = world.run_killed(&words, number, kind, moment);
        assert!(ended.signal.is_some(), "{kind:?} {moment:?}: {ended:#?}");
        if kind == BATCH {
            application.wait();
        }
    }
    world.run(&words).succeeds();
    // The application has switched to the copy.
    application.wait();
    let acknowledged = application.end();
    assert!(views(world.store(), "Copy") == acknowledged);
    assert_eq!(world.store().aliases()["Current"], "Copy");
    assert!(world.store().read_only_shards("Article").is_empty());
    assert!(world.unfinished().is_none());
}

/// Without another run, `jobs cancel` undoes the block after a kill at each request for it.
#[test]
#[ignore = "thorough"]
fn a_cancelled_copy_allows_writes_again() {
    for (number, moment) in [
        (1, Moment::Before),
        (1, Moment::After),
        (2, Moment::Before),
        (2, Moment::After),
    ] {
        let world = World::with_objects(40);
        let ended = world.run_killed(COPY, number, SHARDS, moment);
        let is_blocked = !world.store().read_only_shards("Article").is_empty();
        assert_eq!(
            is_blocked,
            (number, moment) == (1, Moment::After) || (number, moment) == (2, Moment::Before)
        );
        let job = world.unfinished().unwrap();
        let command = format!("jobs cancel {job}");
        assert!(ended.stderr.contains(&command), "{ended:#?}");
        // Any other job says so.
        let other = world.run("col backup Article").succeeds();
        let warning = "writes to `Article` at";
        assert!(other.stderr.contains(warning), "{other:#?}");
        world.run(&command).succeeds();
        assert!(world.store().read_only_shards("Article").is_empty());
    }
}

#[test]
#[ignore = "thorough"]
fn the_source_stays_blocked_on_request_until_the_job_is_cancelled() {
    let world = World::with_objects(40);
    let ended = world
        .run(&format!("{COPY} --leave-blocked --verify"))
        .succeeds();
    assert_eq!(world.store().read_only_shards("Article").len(), 1);
    let job = world.jobs()[0].job.to_string();
    let command = format!("jobs cancel {job}");
    assert!(ended.stderr.contains(&command), "{ended:#?}");
    let other = world.run("col backup Article").succeeds();
    assert!(!other.stderr.contains("blocked"), "{other:#?}");
    world.run(&command).succeeds();
    assert!(world.store().read_only_shards("Article").is_empty());
}

#[test]
fn a_shard_that_was_read_only_before_stays_so() {
    let world = World::with_objects(40);
    world.store().set_read_only("Article", true);
    world.run(COPY).succeeds();
    assert_eq!(world.store().read_only_shards("Article").len(), 1);
    world.assert_equal("Article", "Copy");
}

/// Runs `change` at the first listing after the source was blocked.
fn copy_with_change_while_blocked(
    world: &World,
    change: impl Fn(&Store) + Send + Sync + 'static,
) -> Ended {
    let store = world.store().clone();
    let is_due = Mutex::new(None);
    world.sandbox.on_request(move |request| {
        let mut is_due = is_due.lock().unwrap();
        let is_block = request.path.starts_with(SHARDS.1) && request.status.is_some();
        if is_block && is_due.is_none() {
            *is_due = Some(true);
        }
        if request.path.starts_with(LISTING.1) && *is_due == Some(true) {
            *is_due = Some(false);
            change(&store);
        }
    });
    world.run(&format!("{COPY} --switch-alias Current"))
}

#[test]
fn writes_after_a_restart_of_the_server_are_copied_by_another_pass() {
    let world = World::with_objects(40);
    let ended = copy_with_change_while_blocked(&world, |store| {
        // The server sets every shard ready when it starts.
        store.set_read_only("Article", false);
        store.fill("Article", 5, 4, 9);
    });
    let ended = ended.succeeds();
    assert!(
        ended.stderr.contains("accepted writes in the meantime"),
        "{ended:#?}"
    );
    assert_eq!(world.store().count("Article"), 45);
    world.assert_equal("Article", "Copy");
    assert_eq!(world.store().aliases()["Current"], "Copy");
}

#[test]
#[ignore = "thorough"]
fn tenants_that_are_created_and_deleted_while_writes_are_blocked_are_followed() {
    let world = World::over(Settings::default(), Store::new());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": true});
    world.store().create(&definition).unwrap();
    for tenant in ["amber", "blue"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 40, 4, 1);
    let ended = copy_with_change_while_blocked(&world, |store| {
        store.remove_tenant("Article", "blue");
        store.add_tenant("Article", "coral", Activity::Hot);
        store.fill("Article", 6, 4, 9);
    });
    ended.succeeds();
    let tenants = world.store().tenants("Copy");
    assert_eq!(tenants, world.store().tenants("Article"));
    assert!(tenants.contains_key("coral") && !tenants.contains_key("blue"));
    assert!(world.store().dump("Article") == world.store().dump("Copy"));
    assert!(world.store().read_only_shards("Article").is_empty());
    let definition = world.store().definition("Article").unwrap();
    assert_eq!(definition["multiTenancyConfig"]["autoTenantCreation"], true);
}

#[test]
fn a_copy_that_takes_too_long_allows_writes_and_does_not_switch() {
    let world = World::with_objects(40);
    world.store().add_alias("Current", "Article");
    let faults = world.sandbox.faults().clone();
    world.sandbox.on_request(move |request| {
        let is_blocked = request.path.starts_with(SHARDS.1) && request.status.is_some();
        if is_blocked && request.method == SHARDS.0 {
            // No listing is answered any more.
            let always = When::Always;
            faults.add(Rule::new(LISTING.0, LISTING.1, always, Fault::Stall(None)));
        }
    });
    let words = format!("{COPY} --switch-alias Current");
    let ended = world.run(&format!("{words} --block-writes-at-most 300ms"));
    let ended = ended.exits(Exit::Exhausted);
    assert!(
        ended.stderr.contains("--block-writes-at-most"),
        "{ended:#?}"
    );
    assert!(world.store().read_only_shards("Article").is_empty());
    assert_eq!(world.store().aliases()["Current"], "Article");
    assert!(world.unfinished().is_some());
}

#[test]
fn a_copy_that_would_refuse_writes_for_too_long_is_refused() {
    let world = World::with_objects(40);
    for rest in ["", "--dry-run"] {
        let ended = world.run(&format!("{COPY} --block-writes-at-most 1us {rest}"));
        let ended = ended.exits(Exit::Usage);
        assert!(
            ended.stderr.contains("--block-writes-at-most allows"),
            "{ended:#?}"
        );
        assert!(world.writes().is_empty());
    }
}

/// An old server confirms writes that a blocked shard does not store.
#[test]
fn an_old_server_that_loses_batches_needs_a_confirmation() {
    let settings = Settings {
        version: "1.39.0".to_owned(),
        ..Settings::default()
    };
    let world = World::over(settings, Store::new());
    world.store().fill("Article", 40, 4, 1);
    let ended = world.run(COPY).exits(Exit::Declined);
    assert!(ended.stderr.contains("--force"), "{ended:#?}");
    world
        .run("col backup Article --block-writes")
        .exits(Exit::Incompatible);
    assert!(world.writes().is_empty());
    world.run(&format!("{COPY} --force")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_target_that_applications_use_is_neither_deleted_nor_overwritten() {
    let world = World::with_objects(30);
    world.store().add_alias("Current", "Article");
    let words = format!("{COPY} --switch-alias Current --force");
    world.run_killed(&words, 1, ALIAS, Moment::After);
    let job = world.unfinished().unwrap();
    world.store().fill("Copy", 3, 4, 9);
    let written = world.store().dump("Copy");
    for (words, code) in [
        (
            format!("jobs cancel {job} --remove-target --force"),
            Exit::Mismatch,
        ),
        (format!("{words} --restart"), Exit::Mismatch),
        (format!("jobs resume {job}"), Exit::Done),
        (format!("{words} --resume"), Exit::Mismatch),
        (format!("{words} --merge"), Exit::Mismatch),
    ] {
        let ended = world.run(&words).exits(code);
        assert!(!ended.stderr.contains("--merge"), "{ended:#?}");
        assert!(world.store().dump("Copy") == written, "{words}");
    }
}

#[test]
fn no_change_is_followed_after_the_alias_was_switched_by_hand() {
    let world = World::with_objects(60);
    let words = format!("{COPY} --switch-alias Current --resume");
    world.run_killed(&words, 1, SHARDS, Moment::Before);
    world.store().add_alias("Current", "Copy");
    world.store().fill("Copy", 3, 4, 9);
    world.run(&words).exits(Exit::Mismatch);
    assert_eq!(world.store().count("Copy"), 63);
}

#[test]
fn an_alias_of_a_third_collection_needs_a_confirmation() {
    let world = World::with_objects(5);
    world.store().fill("Third", 5, 4, 1);
    world.store().add_alias("Current", "Third");
    let words = "col copy Article Copy --switch-alias";
    world
        .run(&format!("{words} Third --retry-for 1s"))
        .exits(Exit::TargetRefused);
    world.run(&format!("{words} Current")).exits(Exit::Declined);
    assert_eq!(world.writes().len(), 0);
    world.run(&format!("{words} Current --force")).succeeds();
}

/// A slow machine makes the measured time only longer.
#[test]
#[ignore = "thorough"]
fn the_source_stays_blocked_for_the_drain_time_after_the_switch_also_after_a_kill() {
    for is_killed in [false, true] {
        let world = World::with_objects(40);
        world.store().add_alias("Current", "Article");
        let words = format!("{COPY} --switch-alias Current --drain 2s --resume");
        if is_killed {
            let ended = world.run_killed(&words, 1, ALIAS, Moment::After);
            assert!(ended.signal.is_some(), "{ended:#?}");
        }
        let drained = Arc::new(Mutex::new(Duration::ZERO));
        let switched = Mutex::new(Instant::now());
        let seen = drained.clone();
        world.sandbox.on_request(move |request| {
            if request.method != "PUT" || request.status.is_some() {
                return;
            }
            if request.path.starts_with(ALIAS.1) {
                *switched.lock().unwrap() = Instant::now();
            } else if request.path.starts_with(SHARDS.1) {
                *seen.lock().unwrap() = switched.lock().unwrap().elapsed();
            }
        });
        let ended = world.run(&words).succeeds();
        assert!(*drained.lock().unwrap() >= Duration::from_secs(2));
        assert_eq!(ended.stderr.matches("for another 2 s").count(), 1);
        assert!(world.store().read_only_shards("Article").is_empty());
    }
}

/// A slow machine makes the measured time only longer.
#[test]
#[ignore = "thorough"]
fn the_report_includes_the_time_for_which_a_killed_run_left_writes_blocked() {
    const PAUSE: Duration = Duration::from_millis(300);
    for killed_at in [None, Some(SHARDS), Some(ALIAS)] {
        let world = World::with_objects(40);
        world.store().add_alias("Current", "Article");
        let words = format!("{COPY} --switch-alias Current --drain 1ms --resume");
        if let Some(request) = killed_at {
            world.run_killed(&words, 1, request, Moment::After);
            std::thread::sleep(PAUSE);
        }
        let ended = world.run(&words).succeeds();
        let says_so = ended
            .stderr
            .contains("had left writes to `Article` blocked");
        assert_eq!(says_so, killed_at.is_some(), "{ended:#?}");
        let job = world.jobs().remove(0).job;
        let report = world.state_dir().join(format!("jobs/{job}/report.json"));
        let report: Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
        let time = report["collections"][0]["writes_left_blocked_ms"].as_u64();
        let is_long = time.map(|millis| Duration::from_millis(millis) >= PAUSE);
        assert_eq!(is_long, killed_at.map(|_| true), "{report}");
    }
}
