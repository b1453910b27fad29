//! Months of scheduled backups of tenants that wake, change, sleep, go and return, with accidents and their repairs.
//!
//! A month is a script, which [`draw`] makes from a seed, or which is one of the written [`histories`]. [`month`] plays it
//! at a [`site`], where the [`application`] changes the [`server`] and the [`operator`] runs what the program has
//! [`printed`]. The [`judge`] compares the servers and the [`vault`] with the [`ledger`]. README.md has the steps.

mod application;
mod draw;
mod histories;
mod judge;
mod ledger;
mod month;
mod operator;
mod printed;
mod recorded;
mod server;
mod setup;
mod site;
mod vault;

use std::collections::BTreeMap;
use std::sync::Mutex;

use elysiactl::api::Connection;
use support::sample;

use crate::seeds::seeds;
use month::{Failure, play};

/// The number of months that run at the same time on sandboxes.
const AT_ONCE: usize = 2;

#[test]
#[ignore = "thorough"]
fn every_month_keeps_the_promises() {
    assert_no_failure(sample::size(1, 1_000), None);
}

#[test]
#[ignore = "needs a real server at ELYSIACTL_TEST_URL"]
fn on_a_real_server_every_month_keeps_the_promises() {
    assert_no_failure(30, Some(&real_server()));
}

fn real_server() -> Connection {
    support::real_server("ELYSIACTL_TEST_URL", "ELYSIACTL_TEST_GRPC_URL")
}

fn assert_no_failure(usual_count: u64, real: Option<&Connection>) {
    let only = std::env::var("ELYSIACTL_TEST_SETUP").unwrap_or_default();
    let scripts =
        seeds(usual_count).map(|seed| (seed, draw::script(seed, site::old_program().is_some())));
    let scripts = Mutex::new(scripts.filter(|(_, script)| script[0].contains(&only)));
    let endings = Mutex::new(BTreeMap::<&str, Vec<u64>>::new());
    let next = || scripts.lock().unwrap().next();
    let work = || {
        while let Some((seed, script)) = next() {
            let ending = match play(&script, real) {
                Ok(_) => "passed",
                Err(failure) => {
                    let rule = failure.finding.rule;
                    println!("seed {seed}: {}", report(script, failure, real));
                    rule
                }
            };
            println!("seed {seed} has ended: {ending}");
            endings
                .lock()
                .unwrap()
                .entry(ending)
                .or_default()
                .push(seed);
        }
    };
    let threads = if real.is_some() { 1 } else { AT_ONCE };
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let mut endings = endings.into_inner().unwrap();
    println!(
        "{} months have passed",
        endings.remove("passed").map_or(0, |it| it.len())
    );
    assert!(endings.is_empty(), "{endings:?}");
}

/// Describes a failure. With `ELYSIACTL_TEST_REDUCE`, it first drops every step without which the same rule breaks.
fn report(mut script: Vec<String>, mut failure: Failure, real: Option<&Connection>) -> String {
    script.truncate(failure.lines);
    if std::env::var_os("ELYSIACTL_TEST_REDUCE").is_some() {
        for at in (2..script.len() - 1).rev() {
            if at >= script.len() || script[at].starts_with("moment") {
                continue;
            }
            let mut shorter = script.clone();
            shorter.remove(at);
            if let Some(again) = play(&shorter, real)
                .err()
                .filter(|it| it.finding.rule == failure.finding.rule)
            {
                shorter.truncate(again.lines);
                script = shorter;
                failure = again;
            }
        }
    }
    let Failure {
        finding,
        transcript,
        ..
    } = failure;
    format!(
        "{}\n{}\nscript: {}\n{transcript}",
        finding.rule,
        finding.details,
        script.join("; ")
    )
}
