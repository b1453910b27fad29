//! The check of the indexes continues where a killed run has left it, and shows how far it is.

use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use elysiactl::event::{Event, Reporter};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use support::program::World;
use support::sample;
use support::{Fixture, api};

use super::{back_up, world_with};

const SEARCH: (&str, &str) = ("POST", "/v1/graphql");
/// Two steps of the check.
const OBJECTS: usize = 4_100;

fn has_recorded_search(job: &Path) -> bool {
    let files = std::fs::read_dir(job.join("facts"))
        .into_iter()
        .flatten()
        .flatten();
    let mut texts = files.filter_map(|it| std::fs::read_to_string(it.path()).ok());
    texts.any(|it| it.contains(r#""finished":[]"#))
}

/// Kills the command at its first search after it has saved a position. Then the object at this place in the order of ids
/// vanishes from the index, as only a crash of the server could make it.
fn killed_in_the_check(is_copy: bool, hole: usize) -> (World, String) {
    let world = world_with(&json!({"vectorIndexType": "flat"}));
    world.store().fill("Article", OBJECTS, 2, 1);
    let words = if is_copy {
        "col copy Article Copy".to_owned()
    } else {
        back_up(&world, "")
    };
    // A rate limit makes a job check its indexes, and costs less than a comparison.
    let words = format!("{words} --rate 1000000/s --resume");
    let victim = Arc::new(OnceLock::new());
    for number in 1..100 {
        let jobs = world.state_dir().join("jobs");
        let victim = victim.clone();
        world.at_request(number, SEARCH, move || {
            let mut jobs = std::fs::read_dir(jobs).into_iter().flatten().flatten();
            let pid: &Mutex<Option<Pid>> = victim.wait();
            if jobs.any(|job| has_recorded_search(&job.path()))
                && let Some(pid) = pid.lock().unwrap().take()
            {
                kill_process(pid, Signal::KILL).unwrap();
            }
        });
    }
    let running = world.start(&words);
    victim.get_or_init(|| Mutex::new(Pid::from_raw(running.pid())));
    assert_eq!(running.wait().code, None);
    let id = world.store().dump("Copy")[hole].id;
    world.store().unindex("Copy", "", &[id], None);
    (world, words)
}

#[test]
#[ignore = "thorough"]
fn the_check_continues_after_a_kill() {
    // The first step has 4,000 objects, and is not repeated.
    let holes = [(3_999, 1), (4_000, 0)];
    for (is_copy, holes) in sample::table(2, [false, true], holes) {
        for (hole, left) in holes {
            let (world, words) = killed_in_the_check(is_copy, hole);
            world.run(&words).succeeds();
            let missed = world.store().unfindable("Copy");
            assert_eq!(missed.len(), left, "{words}: {hole}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_check_starts_over_if_the_server_has_restarted() {
    let (world, words) = killed_in_the_check(false, 0);
    world.store().crash(1);
    world.run(&words).succeeds();
    assert_eq!(world.store().unfindable("Copy"), []);
}

/// The progress of the check of the indexes.
#[derive(Default)]
struct Steps(Mutex<(bool, Vec<Progress>)>);

/// The objects that are checked, and their total.
type Progress = (u64, Option<u64>);

impl Reporter for Steps {
    fn event(&self, event: &Event<'_>) {
        let (is_checking, steps) = &mut *self.0.lock().unwrap();
        match event {
            Event::Stage { doing } => *is_checking = doing.starts_with("check that searches"),
            Event::Compared { objects, total } if *is_checking => steps.push((*objects, *total)),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn the_check_knows_its_total() {
    let fixture = Fixture::with_objects(4_500).start().await;
    let mut request = fixture.restore_request(&fixture.archive().await, "Copy");
    let mut session = fixture.session("state");
    let steps = Arc::new(Steps::default());
    request.verify = true;
    session.reporter = steps.clone();
    api::restore(&session, &request).await.unwrap();
    let expected = [4_000, 4_500].map(|done| (done, Some(4_500)));
    assert_eq!(steps.0.lock().unwrap().1, expected);
}
