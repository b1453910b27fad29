//! An operator's weeks: seeded commands of the real program, under faults and while applications write.
//!
//! A seed gives a [`plan`] of [`commands`] and [`faults`]. The [`operator`] carries out each step at the [`sites`], and
//! recovers as the program tells. The [`judge`] then compares servers and archives with the [`model`].
//!
//! A seed repeats its plan. It does not repeat the order in which the threads of the program make their requests.
#![cfg(target_os = "linux")]
#![allow(clippy::print_stdout, reason = "the figures are the result")]

mod activations;
mod application;
mod archives;
mod campaign;
mod commands;
mod disasters;
mod faults;
mod findings;
mod judge;
mod model;
mod months;
mod nights;
mod operator;
mod plan;
mod races;
mod rollbacks;
mod run;
mod seeds;
mod sites;
mod surprises;
mod tasks;
mod writers;

use std::collections::BTreeSet;

use support::sample;

use crate::faults::Fault;
use crate::plan::Plan;
use crate::seeds::seeds;

#[test]
#[ignore = "thorough"]
fn every_history_keeps_the_promises() {
    assert_no_finding(Plan::new, sample::size(2, 32));
}

#[test]
#[ignore = "thorough"]
fn every_history_on_a_remote_server_keeps_the_promises() {
    assert_no_finding(Plan::remote, sample::size(1, 16));
}

#[test]
#[ignore = "thorough"]
fn no_night_has_a_false_alarm() {
    assert_no_finding(nights::plan, sample::size(2, 32));
}

#[test]
#[ignore = "thorough"]
fn every_rollback_keeps_the_promises() {
    assert_no_finding(rollbacks::plan, sample::size(2, 32));
}

/// `ELYSIACTL_TEST_COMMAND` leaves out the steps with other commands.
fn assert_no_finding(plan_of: fn(u64) -> Plan, usual_seeds: u64) {
    let seeds = seeds(usual_seeds);
    let are_usual = seeds.are_usual(usual_seeds);
    let verb = std::env::var("ELYSIACTL_TEST_COMMAND").ok();
    let plan = |seed| match &verb {
        Some(verb) => plan_of(seed).only(verb),
        None => plan_of(seed),
    };
    let mut figures = campaign::run(seeds.map(plan));
    println!("{figures}");
    if are_usual && !figures.has_harm {
        // A refusal that a busy machine has caused does not come again.
        figures = campaign::run(figures.findings.into_values().flatten().map(plan));
    }
    assert!(figures.findings.is_empty(), "{figures}");
}

#[test]
#[ignore = "thorough"]
fn writes_of_applications_survive_every_command_that_writes() {
    // In this order, the first half of the cases has every command twice, and every fault.
    let shuffled = |at: u64| at - at % writers::CASES + at * 11 % writers::CASES;
    let seeds = seeds(sample::size(writers::CASES / 2, 10 * writers::CASES));
    let is_single = seeds.is_single();
    let seeds = seeds.map(|it| if is_single { it } else { shuffled(it) });
    let findings = Vec::from_iter(seeds.filter_map(|it| writers::run(it).err()));
    assert!(findings.is_empty(), "{}", findings.join("\n\n"));
}

/// In these cases an application creates or updates an object between two readings of the comparison.
#[test]
#[ignore = "thorough"]
fn a_replace_keeps_writes_from_a_comparison_that_is_repeated() {
    for seed in [77, 133] {
        writers::run(seed).unwrap_or_else(|findings| panic!("{findings}"));
    }
}

#[test]
fn a_seed_repeats_its_plan_and_the_plans_have_every_fault() {
    assert_eq!(Plan::new(7), Plan::new(7));
    let steps = (0..300).flat_map(|seed| Plan::new(seed).steps);
    let strikes = steps.flat_map(|it| it.attempts).flat_map(|it| it.strikes);
    let planned: BTreeSet<Fault> = strikes.map(|it| it.fault).collect();
    assert_eq!(planned, faults::all().collect());
}
