//! Ordinary tasks, one for each seed, on the sandbox or on a real server.
//!
//! A seed gives a [`draw`]: collections, what an application has done since the backup, a command with its flags, and
//! perhaps a signal. Each is drawn without regard to the others. The [`scene`] is set up on the [`server`], and the
//! [`operator`] runs the dry run, the job, and every resume or undo that the program prints. After each of them, the server
//! must equal the [`model`] that is [`expected`]. A refusal is a failure unless [`refusals`] gives its reason.
//!
//! Some draws have a [`clone`] of the server in the place of an address for gRPC. In a task with a [`gap`], something
//! changes while the job is stopped.

mod clone;
mod command;
pub mod draw;
mod expected;
mod gap;
mod model;
mod operator;
mod refusals;
pub mod relay;
mod scene;
mod server;
mod shell;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use elysiactl::api::Connection;
use elysiactl::sandbox::Settings;
use support::program::World;
use support::sample;

use crate::seeds::{Seeds, seeds};
use draw::{Draw, VERBS, Verb};
use server::Server;
use shell::Judged;

/// The number of seeds that run at the same time. Each has its own collections.
const AT_ONCE: usize = 4;

#[test]
#[ignore = "thorough"]
fn every_ordinary_task_gets_through() {
    let usual = VERBS.len() as u64;
    let seeds = seeds(sample::size(usual, 600));
    if seeds.are_usual(usual) {
        // Consecutive seeds would leave out some verbs.
        let mut draws = (0..).map(Draw::new);
        let of_each_verb = VERBS.map(|verb| draws.find(|it| it.verb == verb).unwrap());
        assert_all_get_through(of_each_verb.into_iter(), None);
    } else {
        assert_no_failure(seeds, None);
    }
}

#[test]
#[ignore = "needs a real server at ELYSIACTL_TEST_URL"]
fn on_a_real_server_every_task_gets_through() {
    let server = support::real_server("ELYSIACTL_TEST_URL", "ELYSIACTL_TEST_GRPC_URL");
    assert_no_failure(seeds(300), Some(&server));
}

#[test]
fn every_verb_meets_references_to_an_inactive_tenant_and_a_signal() {
    let is_hard = |it: &Draw| {
        let is_inactive = it.schema.users_have_tenants && it.active_now.users.contains(&false);
        it.schema.refers_to_users && is_inactive && it.interruption.is_some()
    };
    let met = BTreeSet::from_iter((0..2_000).map(Draw::new).filter(is_hard).map(|it| it.verb));
    assert_eq!(met, BTreeSet::from(VERBS));
}

/// `ELYSIACTL_TEST_COMMAND` keeps the verbs whose names begin with it, such as `copyandswitch`.
fn is_wanted(verb: Verb) -> bool {
    let only = std::env::var("ELYSIACTL_TEST_COMMAND").unwrap_or_default();
    format!("{verb:?}").to_lowercase().starts_with(&only)
}

fn has_aliases(real: Option<&Connection>) -> bool {
    real.is_none_or(|it| Server::new(&Draw::new(0), &it.url).has_aliases())
}

fn assert_no_failure(seeds: Seeds, real: Option<&Connection>) {
    let has_aliases = has_aliases(real);
    let possible = |seed| Draw::new(seed).for_server(has_aliases);
    let draws = (seeds.first()..).filter_map(possible).zip(seeds);
    assert_all_get_through(draws.map(|(draw, _)| draw), real);
}

fn assert_all_get_through(draws: impl Iterator<Item = Draw> + Send, real: Option<&Connection>) {
    let draws = draws.filter(|it| is_wanted(it.verb));
    assert_all_pass(draws.map(|it| (it.seed, it)), |draw| {
        let world = World::new(Settings::default());
        let ending = operator::carry_out(draw, &world, real);
        let ending = ending.map_err(|why| format!("{:?}: {why}\n{draw:?}", draw.verb));
        ending.map(str::to_owned)
    });
}

/// Runs all cases, each with its seed. Prints every failure, and how often the others have each ending.
fn assert_all_pass<T>(
    cases: impl Iterator<Item = (u64, T)> + Send,
    run: impl Fn(&T) -> Judged<String> + Sync,
) {
    let cases = Mutex::new(cases);
    let endings = Mutex::new(BTreeMap::new());
    let failed = Mutex::new(BTreeMap::new());
    let next = || cases.lock().unwrap().next();
    let work = || {
        while let Some((seed, case)) = next() {
            let ending = catch_unwind(AssertUnwindSafe(|| run(&case)));
            match ending.unwrap_or_else(|_| Err("the test has panicked".to_owned())) {
                Ok(ending) => *endings.lock().unwrap().entry(ending).or_insert(0) += 1,
                Err(failure) => {
                    println!("=== seed {seed}: {failure}\n");
                    let headline = failure.lines().next().unwrap_or_default().to_owned();
                    failed.lock().unwrap().insert(seed, headline);
                }
            }
        }
    };
    std::thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    println!("{:#?}", endings.into_inner().unwrap());
    let failed = failed.into_inner().unwrap();
    assert!(
        failed.is_empty(),
        "{} seeds have failed: {failed:#?}",
        failed.len()
    );
}
