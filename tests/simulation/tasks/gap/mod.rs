//! Tasks with a gap: the job is killed, interrupted or only held at one of its requests, and one thing changes.
//!
//! A seed gives a task and a gap ([`draw`]). The task is first rehearsed without a gap, which shows how many requests it
//! has; four seeds share one task and its rehearsal. The [`watch`] in the relays records the [`requests`] and stops the
//! job. The [`event`] changes the server or the [`archives`], and the [`operator`] resumes the job and follows its hints.
//! The [`judge`] then reads the [`history`]. It knows nothing of stages, and accepts only the [`excuses`].
//! Gaps that change the target's schema have their own operator and judge, in [`schemas`].

mod archives;
mod draw;
mod event;
mod excuses;
mod history;
mod judge;
mod operator;
mod requests;
mod schemas;
mod signals;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use elysiactl::api::Connection;
use support::sample;

use super::draw::Draw;
use super::shell::Judged;
use super::{assert_all_pass, has_aliases, is_wanted};
use crate::seeds::{Seeds, seeds};
use draw::{Gap, SEEDS_OF_TASK, Stop, VERBS};

/// The usual run has one task for each verb, and half of its seeds.
const USUAL_SEEDS: u64 = SEEDS_OF_TASK * VERBS.len() as u64;

fn is_in_usual_run(seed: u64) -> bool {
    let earlier = &VERBS[..(seed / SEEDS_OF_TASK) as usize];
    seed % SEEDS_OF_TASK < SEEDS_OF_TASK / 2 && !earlier.contains(&draw::verb(seed))
}

#[test]
#[ignore = "thorough"]
fn no_change_in_a_gap_makes_a_job_lie_or_destroy() {
    assert_no_failure(seeds(sample::size(USUAL_SEEDS, 5_000)), None);
}

#[test]
#[ignore = "thorough"]
fn after_a_change_of_the_schema_the_job_or_its_hint_brings_every_object() {
    let seeds = seeds(sample::size(USUAL_SEEDS, 5_000));
    let is_usual = seeds.are_usual(USUAL_SEEDS);
    let rehearsals = Rehearsals::default();
    let cases = seeds
        .filter(|seed| !is_usual || is_in_usual_run(*seed))
        .filter(|seed| schemas::concerns(draw::verb(*seed)) && is_wanted(draw::verb(*seed)))
        .map(|seed| (seed, (seed, draw::task(seed))));
    assert_all_pass(cases, |(seed, task)| {
        let setting = operator::Setting {
            task,
            real: None,
            is_alone: false,
        };
        let events = schemas::SchemaEvent::ALL;
        let event = events[(seed % events.len() as u64) as usize];
        let requests = rehearsals.request_count(&setting)?;
        schemas::carry_out(task, &Gap::new(*seed, task), event, requests)
    });
}

#[test]
#[ignore = "needs a real server at ELYSIACTL_TEST_URL"]
fn on_a_real_server_every_task_gets_through() {
    let server = support::real_server("ELYSIACTL_TEST_URL", "ELYSIACTL_TEST_GRPC_URL");
    assert_no_failure(seeds(200), Some(&server));
}

#[test]
fn every_verb_is_stopped_in_every_way_both_early_and_late() {
    let task = draw::task(0);
    let case = |seed| {
        let gap = Gap::new(seed, &task);
        (draw::verb(seed), gap.stop, gap.share < 0.5)
    };
    let met: BTreeSet<(_, Stop, _)> = (0..10_000).map(case).collect();
    assert_eq!(met.len(), BTreeSet::from(VERBS).len() * 6 * 2);
}

/// `ELYSIACTL_TEST_DRAW` keeps the seeds whose draws contain each of its texts, such as `Hold,--verify,share: 0.9`.
fn is_chosen(gap: &Gap, task: &Draw) -> bool {
    let texts = std::env::var("ELYSIACTL_TEST_DRAW").unwrap_or_default();
    let draws = format!("{gap:?} {task:?}");
    texts.split(',').all(|it| draws.contains(it))
}

/// The result of each task without a gap, by the seed of the task.
#[derive(Default)]
struct Rehearsals(Mutex<BTreeMap<u64, Arc<OnceLock<Judged<usize>>>>>);

impl Rehearsals {
    /// The number of requests that the task makes. Only the first seed that asks runs it.
    fn request_count(&self, setting: &operator::Setting<'_>) -> Judged<usize> {
        let mut all = self.0.lock().unwrap();
        let rehearsal = all.entry(setting.task.seed).or_default().clone();
        drop(all);
        rehearsal.get_or_init(|| setting.rehearse()).clone()
    }
}

fn assert_no_failure(seeds: Seeds, real: Option<&Connection>) {
    let has_aliases = has_aliases(real);
    let is_alone = seeds.is_single();
    let rehearsals = Rehearsals::default();
    let case = |seed| {
        let task = draw::task(seed).for_server(has_aliases)?;
        let gap = Gap::new(seed, &task);
        is_chosen(&gap, &task).then_some((seed, (gap, task)))
    };
    let is_usual = seeds.are_usual(USUAL_SEEDS);
    let cases = seeds
        .filter(|seed| !is_usual || is_in_usual_run(*seed))
        .filter(|seed| is_wanted(draw::verb(*seed)))
        .filter_map(case);
    let excuses = Mutex::new(excuses::ExcuseCounts::default());
    assert_all_pass(cases, |(gap, task)| {
        let setting = operator::Setting {
            task,
            real,
            is_alone,
        };
        let requests = rehearsals.request_count(&setting)?;
        let ending = setting.carry_out(gap, requests);
        excuses.lock().unwrap().add_last_gap();
        ending
    });
}
