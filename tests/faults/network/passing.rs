//! Transient faults over both protocols: resets, truncation, stalls, slow, short and partial replies. The result must
//! be that of a clean run.

use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::sandbox::{Fault, When};
use support::{Fixture, sample, status};

use crate::network::calls::{BATCHES, CALLS, PAGES, SEARCHES, shown};
use crate::network::grpc::SHORT;

/// The protocol for objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wire {
    Rest,
    Grpc,
}

impl Wire {
    pub fn transport(self) -> Transport {
        match self {
            Wire::Rest => Transport::Rest,
            Wire::Grpc => Transport::Grpc,
        }
    }

    /// The requests for pages and for batches.
    pub fn kinds(self) -> [(&'static str, &'static str); 2] {
        match self {
            Wire::Rest => [PAGES, BATCHES],
            Wire::Grpc => [SEARCHES, CALLS],
        }
    }
}

/// The affected requests, and the expected text of the retry; `None` if no retry is needed.
type Struck = (When, Option<&'static str>);

/// Name, fault, and the expectations over REST and gRPC; `None` if the fault does not exist there.
type Case = (&'static str, fn() -> Fault, Option<Struck>, Option<Struck>);

const LOST: &str = "lost the connection";
const AWAY: &str = "not available";
const EMPTY: &str = "empty";
const TIMED_OUT: &str = "timed out";
/// A retry with any text.
const ANY: &str = "";

const fn at(first: u64, last: u64, why: &'static str) -> Option<Struck> {
    Some((When::Nth(first..=last), Some(why)))
}

fn page_of_html(status: u16) -> Fault {
    Fault::Proxy {
        status,
        body: "<html>try again</html>".to_owned(),
    }
}

fn slow() -> Fault {
    Fault::Slow {
        latency: Duration::from_millis(20),
        bytes_per_second: Some(200_000),
    }
}

const OFTEN: When = When::Every(2);
const SHORT_PAGES: &str = "short pages";

#[rustfmt::skip]
const CASES: [Case; 19] = [
    ("reset before", || Fault::ResetBefore, at(2, 3, LOST), at(3, 4, AWAY)),
    ("reset after", || Fault::ResetAfter, at(2, 3, LOST), at(3, 4, AWAY)),
    ("reset often", || Fault::ResetAfter, Some((OFTEN, Some(LOST))), Some((OFTEN, Some(AWAY)))),
    ("cut at once", || Fault::Truncate(0), at(1, 1, LOST), at(1, 2, ANY)),
    ("cut later", || Fault::Truncate(700), at(2, 3, LOST), at(3, 4, ANY)),
    ("500, UNKNOWN", || status(500), at(2, 3, "500"), at(3, 4, "failed")),
    ("502", || status(502), at(1, 4, "502"), None),
    ("503, UNAVAILABLE", || status(503), at(2, 6, "503"), at(2, 6, AWAY)),
    ("504, DEADLINE_EXCEEDED", || status(504), at(3, 3, "504"), at(3, 3, AWAY)),
    ("429, RESOURCE_EXHAUSTED", || status(429), at(1, 2, "429"), at(1, 2, AWAY)),
    ("empty before", || Fault::EmptyBefore, at(2, 3, EMPTY), at(2, 3, ANY)),
    ("empty after", || Fault::EmptyAfter, at(2, 3, EMPTY), at(2, 3, ANY)),
    ("a page of HTML", || page_of_html(200), None, at(2, 3, ANY)),
    ("a proxy's 502", || page_of_html(502), None, at(2, 3, ANY)),
    ("a proxy's 404", || page_of_html(404), at(2, 4, "404"), None),
    ("stall", || Fault::Stall(None), at(2, 2, TIMED_OUT), at(3, 3, TIMED_OUT)),
    ("slow", slow, Some((When::Nth(2..=2), None)), Some((When::Nth(3..=3), None))),
    ("restart", || Fault::Restart(Duration::from_millis(20)), at(3, 3, "the connection"), at(3, 3, ANY)),
    (SHORT_PAGES, || Fault::ShortPage(7), Some((When::Always, None)), Some((When::Always, None))),
];

/// Runs a verb with each fault that exists for this protocol.
async fn under_each(wire: Wire, is_backup: bool) {
    let cases = CASES
        .iter()
        .filter_map(|(name, fault, over_rest, over_grpc)| {
            let struck = match wire {
                Wire::Rest => over_rest,
                Wire::Grpc => over_grpc,
            };
            (is_backup || *name != SHORT_PAGES).then_some((name, fault, struck.as_ref()?))
        });
    for ((name, fault, (when, why)), worker_counts) in sample::table(2, cases, [1, 4]) {
        for workers in worker_counts {
            let what = format!("{name} over {wire:?} with {workers} workers");
            let mut fixture = Fixture::with_objects(400)
                .workers(workers)
                .transport(wire.transport())
                .start()
                .await;
            // On a busy machine, a short limit also ends other requests.
            if *why == Some(TIMED_OUT) {
                fixture.timeout = SHORT;
            }
            if is_backup {
                let when = after_probe_of_ids(when, wire, workers.into());
                back_up_under(&mut fixture, wire, when, fault(), &what).await
            } else {
                restore_under(&mut fixture, wire, when.clone(), fault(), &what).await
            }
            assert_told(&fixture, wire, *why, &what);
            fixture.sandbox.stop().await;
        }
    }
}

/// Moves a fault behind the probe of ids, whose repetition is not reported. Over gRPC, the probe is a search after the
/// comparison with REST and the first page of one or more workers.
fn after_probe_of_ids(when: &When, wire: Wire, workers: u64) -> When {
    match when {
        When::Nth(numbers) if wire == Wire::Grpc && *numbers.start() > 2 => {
            When::Nth(numbers.start() + workers..=numbers.end() + workers)
        }
        _ => when.clone(),
    }
}

fn assert_told(fixture: &Fixture, wire: Wire, why: Option<&str>, what: &str) {
    let retries = fixture.recorder.retries();
    match why {
        None => assert!(retries.is_empty(), "{what}: {retries:?}"),
        Some(why) => assert!(
            retries.iter().any(|(_, message)| message.contains(why)),
            "{what}: no retry says `{why}`: {retries:?}"
        ),
    }
    if wire == Wire::Grpc {
        assert_eq!(fixture.recorder.warnings(), Vec::<String>::new(), "{what}");
    }
}

async fn back_up_under(fixture: &mut Fixture, wire: Wire, when: When, fault: Fault, what: &str) {
    let rule = fixture.fault(wire.kinds()[0], when, fault);
    let saved = fixture.back_up().await;
    let saved = saved.unwrap_or_else(|error| panic!("{what}: {}", shown(&error)));
    assert!(fixture.struck(rule) > 0, "{what}: nothing was struck");
    let over_rest = fixture.sandbox.count(PAGES.0, PAGES.1) > 0;
    assert_eq!(over_rest, wire == Wire::Rest, "{what}: the other wire");
    let end = (saved.exit_code, saved.tally.accepted, saved.tally.rejected);
    assert_eq!(end, (0, 400, 0), "{what}");
    fixture.assert_archived(&saved, &[], what).await;
}

async fn restore_under(fixture: &mut Fixture, wire: Wire, when: When, fault: Fault, what: &str) {
    fixture.batch_size = 20;
    let archive = fixture.archive().await;
    fixture.batch_size = 50;
    let before = fixture.sandbox.count(BATCHES.0, BATCHES.1);
    let rule = fixture.fault(wire.kinds()[1], when, fault);
    let back = fixture.restore(&archive, "Copy").await;
    let back = back.unwrap_or_else(|error| panic!("{what}: {}", shown(&error)));
    assert!(fixture.struck(rule) > 0, "{what}: nothing was struck");
    // The first object is always sent over REST, to check that both addresses belong to one server.
    let over_rest = fixture.sandbox.count(BATCHES.0, BATCHES.1) > before + 1;
    assert_eq!(over_rest, wire == Wire::Rest, "{what}: the other wire");
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!(end, (0, 400, 0), "{what}");
    fixture.assert_equal("Copy", &[], what);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_with_a_transient_fault_has_the_same_result_as_a_clean_one() {
    under_each(Wire::Rest, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_with_a_transient_fault_has_the_same_result_as_a_clean_one() {
    under_each(Wire::Rest, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_over_grpc_with_a_transient_fault_has_the_same_result_as_a_clean_one() {
    under_each(Wire::Grpc, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_over_grpc_with_a_transient_fault_has_the_same_result_as_a_clean_one() {
    under_each(Wire::Grpc, false).await;
}
