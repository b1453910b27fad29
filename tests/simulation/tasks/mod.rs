//! Ordinary tasks, one for each seed, on the sandbox or on a real server.
//!
//! A seed gives a [`draw`]: collections, what an application has done since the backup, a command with its flags, and
//! perhaps a signal. Each is drawn without regard to the others. The [`scene`] is set up on the [`server`], and the
//! [`operator`] runs the dry run, the job, and every resume or undo that the program prints. After each of them, the server
//! must equal the [`model`] that is [`expected`]. A refusal is a failure unless [`refusals`] gives its reason.

pub mod draw;
mod expected;
mod model;
mod operator;
mod refusals;
pub mod relay;
mod scene;
mod server;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Mutex;

use elysiactl::sandbox::Settings;
use elysiactl::weaviate::Connection;
use support::program::World;
use support::sample;

use draw::{Draw, VERBS};
use server::Server;

/// The number of seeds that run at the same time. Each has its own collections.
const AT_ONCE: usize = 4;

#[test]
#[ignore = "thorough"]
fn every_ordinary_task_gets_through() {
    assert_no_failure(seeds(sample::size(24, 600)), None);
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

/// `ELYSIACTL_TEST_SEED` is the first seed, and the only one unless `ELYSIACTL_TEST_COUNT` gives their number.
pub fn seeds(usual_count: u64) -> Range<u64> {
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|it| it.parse::<u64>().unwrap())
    };
    let first = number("ELYSIACTL_TEST_SEED");
    let count = number("ELYSIACTL_TEST_COUNT").or(first.map(|_| 1));
    first.unwrap_or(0)..first.unwrap_or(0) + count.unwrap_or(usual_count)
}

fn assert_no_failure(seeds: Range<u64>, real: Option<&Connection>) {
    let only = std::env::var("ELYSIACTL_TEST_COMMAND").unwrap_or_default();
    let is_wanted = |it: &Draw| format!("{:?}", it.verb).to_lowercase().starts_with(&only);
    let has_aliases = real.is_none_or(|it| Server::new(&Draw::new(0), &it.url).has_aliases());
    let possible = |seed| Draw::new(seed).for_server(has_aliases);
    let count = seeds.clone().count();
    let draws = (seeds.start..).filter_map(possible).take(count);
    let draws = Mutex::new(draws.filter(is_wanted));
    let (endings, failed) = (Mutex::new(BTreeMap::new()), Mutex::new(BTreeSet::new()));
    let next = || draws.lock().unwrap().next();
    let work = || {
        while let Some(draw) = next() {
            let world = World::new(Settings::default());
            let sandbox = world.sandbox.connection();
            match operator::carry_out(&draw, &world, real.unwrap_or(&sandbox)) {
                Ok(ending) => *endings.lock().unwrap().entry(ending).or_insert(0) += 1,
                Err(failure) => {
                    println!(
                        "seed {} ({:?}): {failure}\n{draw:?}\n",
                        draw.seed, draw.verb
                    );
                    failed.lock().unwrap().insert(draw.seed);
                }
            }
        }
    };
    std::thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    println!("{:#?}", endings.into_inner().unwrap());
    let failed = failed.into_inner().unwrap();
    assert!(
        failed.is_empty(),
        "{} seeds have failed: {failed:?}",
        failed.len()
    );
}
