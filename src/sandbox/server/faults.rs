//! Faults that a test can set while the server runs: rules that match requests, and objects that fail.
//!
//! A rule counts the requests that match its method and path, and applies its fault to those that `When` selects. If
//! several rules apply, the first one wins. Random choices use a seed, so the same requests in the same order get the
//! same faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio_util::task::task_tracker::{TaskTracker, TaskTrackerToken};
use uuid::Uuid;

use crate::sync::Mutex;

/// Selects among the matching requests, which are counted from 1.
#[derive(Debug, Clone, PartialEq)]
pub enum When {
    /// All of them.
    Always,
    /// Those in the range; `1..=1` selects only the first.
    Nth(RangeInclusive<u64>),
    /// Every k-th request.
    Every(u64),
    /// Each request with this probability, from a generator with this seed.
    Chance(f64, u64),
}

/// What happens to a selected request.
#[derive(Debug, Clone, PartialEq)]
pub enum Fault {
    /// The connection is cut before the request takes effect.
    ResetBefore,
    /// The request takes effect, and the connection is cut instead of a reply. Objects are stored and not indexed.
    ResetAfter,
    /// The reply announces its full length but ends after this number of bytes of its body, or of its message over
    /// gRPC.
    Truncate(usize),
    /// The request is delayed by this duration, or until `Faults::release` if `None`; then it is served.
    Stall(Option<Duration>),
    /// The server refuses the request before it takes effect. Over gRPC the status has the corresponding code, for
    /// 503 `UNAVAILABLE`.
    Status {
        /// The HTTP status.
        status: u16,
        /// The header `Retry-After`, in seconds.
        retry_after: Option<u64>,
        /// The body, sent as JSON; over gRPC the text of the status.
        body: String,
    },
    /// Like [`Fault::Status`], with an empty JSON object and any text in the header `Retry-After`.
    AskToWait {
        /// The HTTP status.
        status: u16,
        /// The header `Retry-After`.
        retry_after: String,
    },
    /// A proxy in front of the server replies with an HTML page and this status. The request takes no effect.
    Proxy {
        /// The HTTP status, over gRPC too.
        status: u16,
        /// The page.
        body: String,
    },
    /// Status 200 without a body, and the request takes no effect. An older server does this when a handler panics.
    /// Over gRPC there is no status either.
    EmptyBefore,
    /// The request takes effect, and the reply is status 200 without a body. Over gRPC there is no status either.
    EmptyAfter,
    /// The maximum number of objects in a page, even if more exist.
    ShortPage(usize),
    /// The reply is sent after the latency, and at this number of bytes per second if given.
    Slow {
        /// The delay before the first byte.
        latency: Duration,
        /// The speed of the body.
        bytes_per_second: Option<usize>,
    },
    /// A request that reads, stores or deletes more objects than this takes effect, but gets no reply until
    /// `Faults::release`. Smaller requests are served.
    Overload(usize),
    /// All connections are cut before the request takes effect, and new ones are refused for this duration. The data
    /// is kept.
    Restart(Duration),
}

/// A fault and the requests that it applies to.
#[derive(Debug, Clone)]
pub struct Rule {
    /// The method; `None` matches all methods.
    pub method: Option<String>,
    /// The start of the path, including the query string.
    pub path: String,
    /// Selects among the matching requests.
    pub when: When,
    /// The fault.
    pub fault: Fault,
}

impl Rule {
    /// A rule for one method and all paths that start with `path`.
    pub fn new(method: &str, path: &str, when: When, fault: Fault) -> Rule {
        Rule {
            method: Some(method.to_owned()),
            path: path.to_owned(),
            when,
            fault,
        }
    }

    /// A rule for the gRPC calls of one method, such as `Search`.
    pub fn grpc(method: &str, when: When, fault: Fault) -> Rule {
        let path = format!("/weaviate.v1.Weaviate/{method}");
        Rule::new("POST", &path, when, fault)
    }

    /// A rule for all requests over REST and gRPC.
    pub fn any(when: When, fault: Fault) -> Rule {
        Rule {
            method: None,
            path: String::new(),
            when,
            fault,
        }
    }
}

/// How a batch treats an object for which a test has set a failure. It is always reported as FAILED.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectFault {
    /// The object is not stored.
    Refused,
    /// The object is stored nevertheless, and not indexed.
    Stored,
    /// A module panics: every object of the batch is reported with [`ObjectFault::PANIC`], and none is stored.
    Panics,
    /// The object is not stored, and the error has this text.
    Says(&'static str),
}

impl ObjectFault {
    /// The error text.
    pub const TEXT: &'static str =
        "put object: shard is not ready: the sandbox was told to refuse this object";
    /// The error text for every object of a batch in which a module panics.
    pub const PANIC: &'static str =
        "panic occurred: runtime error: invalid memory address or nil pointer dereference";
}

#[derive(Debug)]
struct Scripted {
    rule: Rule,
    matched: u64,
    struck: u64,
    chance: fastrand::Rng,
}

#[derive(Debug, Default)]
struct ConfiguredFaults {
    rules: Vec<Scripted>,
    failing: BTreeMap<Uuid, ObjectFault>,
    unreadable: BTreeSet<Uuid>,
    /// The number of releases so far.
    releases: u64,
    /// The number of requests that were too large.
    overloads: u64,
    /// The time that each reference takes in an append whose connection was cut.
    append_pace: Option<Duration>,
}

/// The faults of a server; clones share them.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    state: Arc<Mutex<ConfiguredFaults>>,
    released: Arc<Notify>,
    /// Each slow append holds a token until it is finished.
    slow_appends: TaskTracker,
    /// When a slow append should store its next reference; `None` while none runs.
    append_due: Arc<Mutex<Option<Instant>>>,
}

impl Faults {
    fn state(&self) -> MutexGuard<'_, ConfiguredFaults> {
        self.state.lock()
    }

    /// Adds a rule after the existing ones and returns its number for `struck`.
    pub fn add(&self, rule: Rule) -> usize {
        let seed = if let When::Chance(_, seed) = rule.when {
            seed
        } else {
            0
        };
        let mut state = self.state();
        state.rules.push(Scripted {
            rule,
            matched: 0,
            struck: 0,
            chance: fastrand::Rng::with_seed(seed),
        });
        state.rules.len() - 1
    }

    /// Removes all rules and all failures of objects. Stalled requests continue.
    pub fn clear(&self) {
        let mut state = self.state();
        *state = ConfiguredFaults {
            releases: state.releases,
            ..ConfiguredFaults::default()
        };
        drop(state);
        self.release();
    }

    /// The number of requests that a rule was applied to.
    pub fn struck(&self, rule: usize) -> u64 {
        self.state()
            .rules
            .get(rule)
            .map_or(0, |scripted| scripted.struck)
    }

    /// Lets all stalled requests continue.
    pub fn release(&self) {
        self.state().releases += 1;
        self.released.notify_waiters();
    }

    /// The number of requests that got no reply because they had too many objects.
    pub fn overloads(&self) -> u64 {
        self.state().overloads
    }

    /// Delays a request with `weight` objects if at most `most` are served.
    pub(in crate::sandbox) async fn delay_if_overloaded(&self, most: Option<usize>, weight: usize) {
        if most.is_none_or(|most| weight <= most) {
            return;
        }
        let release = {
            let mut state = self.state();
            state.overloads += 1;
            state.releases + 1
        };
        self.stall(None, release).await;
    }

    /// Makes an append of references continue after [`Fault::ResetAfter`] has cut its connection. It stores its first
    /// reference before the cut, and then one at this pace.
    pub fn slow_down_cut_appends(&self, pace: Duration) {
        self.state().append_pace = Some(pace);
    }

    /// True while an append that was slowed down still stores references.
    pub fn is_appending(&self) -> bool {
        !self.slow_appends.is_empty()
    }

    /// The pace of an append whose connection is cut, and a value to hold while it runs. `None` if it is not slowed down.
    pub(in crate::sandbox) fn begin_slow_append(&self) -> Option<(Duration, TaskTrackerToken)> {
        Some((self.state().append_pace?, self.slow_appends.token()))
    }

    pub(in crate::sandbox) fn set_append_due(&self, due: Option<Instant>) {
        *self.append_due.lock() = due;
    }

    /// Waits while a slow append is behind its pace. On a busy machine, two reads could otherwise show the same lists,
    /// as if the append had ended.
    pub(in crate::sandbox) async fn wait_for_overdue_append(&self) {
        while self.is_append_overdue() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    fn is_append_overdue(&self) -> bool {
        let due = *self.append_due.lock();
        due.is_some_and(|due| due < Instant::now())
    }

    /// Makes every batch report this object as FAILED.
    pub fn fail_object(&self, id: Uuid, object_fault: ObjectFault) {
        self.state().failing.insert(id, object_fault);
    }

    /// Makes every page and every single read with this object fail with status 500, like an object that the server
    /// mistakes for coordinates.
    pub fn make_unreadable(&self, id: Uuid) {
        self.state().unreadable.insert(id);
    }

    /// Removes the failures set for one object.
    pub fn clear_object(&self, id: Uuid) {
        let mut state = self.state();
        state.failing.remove(&id);
        state.unreadable.remove(&id);
    }

    /// True if a module panics because of one of these objects.
    pub(in crate::sandbox) fn panics(&self, mut ids: impl Iterator<Item = Uuid>) -> bool {
        let state = self.state();
        ids.any(|id| state.failing.get(&id) == Some(&ObjectFault::Panics))
    }

    pub(in crate::sandbox) fn object_fault(&self, id: Uuid) -> Option<ObjectFault> {
        self.state().failing.get(&id).copied()
    }

    pub(in crate::sandbox) fn is_unreadable(&self, id: Uuid) -> bool {
        self.state().unreadable.contains(&id)
    }

    /// The fault for this request, if any, and the number of the release that a stall waits for. Every matching rule
    /// counts the request.
    pub(in crate::sandbox) fn strike(&self, method: &str, path: &str) -> Option<(Fault, u64)> {
        let mut state = self.state();
        let mut found = None;
        for scripted in state
            .rules
            .iter_mut()
            .filter(|scripted| scripted.rule.matches(method, path))
        {
            if scripted.counts() && found.is_none() {
                scripted.struck += 1;
                found = Some(scripted.rule.fault.clone());
            }
        }
        let next = state.releases + 1;
        found.map(|fault| (fault, next))
    }

    /// Waits for the duration, or without one until the release with this number.
    pub(in crate::sandbox) async fn stall(&self, duration: Option<Duration>, release: u64) {
        let waiting = async {
            loop {
                let released = self.released.notified();
                if self.state().releases >= release {
                    break;
                }
                released.await;
            }
        };
        match duration {
            None => waiting.await,
            Some(duration) => {
                let _either = tokio::time::timeout(duration, waiting).await;
            }
        }
    }
}

impl Rule {
    fn matches(&self, method: &str, path: &str) -> bool {
        let wanted = self.method.as_deref().unwrap_or_default();
        is_named(method, path, wanted, &self.path)
    }
}

/// True if a request has the wanted method, where an empty one stands for all, and the wanted start of a path. The path
/// of a call that is named as a route has its own name after a `#`.
pub(super) fn is_named(method: &str, path: &str, wanted: &str, start: &str) -> bool {
    let call = path.split_once('#').map(|(_, call)| ("POST", call));
    let mut names = [(method, path)].into_iter().chain(call);
    names.any(|(method, path)| (wanted.is_empty() || wanted == method) && path.starts_with(start))
}

impl Scripted {
    /// Counts a matching request; true if the fault applies to it.
    fn counts(&mut self) -> bool {
        self.matched += 1;
        match &self.rule.when {
            When::Always => true,
            When::Nth(range) => range.contains(&self.matched),
            When::Every(step) => *step > 0 && self.matched.is_multiple_of(*step),
            When::Chance(probability, _) => self.chance.f64() < *probability,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn struck(when: When) -> Vec<u64> {
        let faults = Faults::default();
        faults.add(Rule::new("GET", "/v1/objects", when, Fault::ResetBefore));
        (1..=12)
            .filter(|_| faults.strike("GET", "/v1/objects?class=A").is_some())
            .collect()
    }

    #[test]
    fn a_rule_applies_to_the_requests_it_selects() {
        assert_eq!(struck(When::Nth(2..=3)), [2, 3]);
        assert_eq!(struck(When::Every(5)), [5, 10]);
        assert_eq!(struck(When::Always).len(), 12);
        assert_eq!(struck(When::Chance(0.5, 7)), struck(When::Chance(0.5, 7)));
    }

    #[test]
    fn other_methods_and_paths_are_not_affected_or_counted() {
        let faults = Faults::default();
        let rule = faults.add(Rule::new(
            "POST",
            "/v1/batch",
            When::Nth(1..=1),
            Fault::EmptyAfter,
        ));
        assert_eq!(faults.strike("GET", "/v1/batch/objects"), None);
        assert_eq!(faults.strike("POST", "/v1/schema"), None);
        assert_eq!(
            faults.strike("POST", "/v1/batch/objects"),
            Some((Fault::EmptyAfter, 1))
        );
        assert_eq!(faults.struck(rule), 1);
    }

    #[test]
    fn the_first_rule_that_applies_wins() {
        let faults = Faults::default();
        faults.add(Rule::any(When::Nth(2..=2), Fault::ResetBefore));
        faults.add(Rule::any(When::Always, Fault::EmptyBefore));
        assert_eq!(faults.strike("GET", "/"), Some((Fault::EmptyBefore, 1)));
        assert_eq!(faults.strike("GET", "/"), Some((Fault::ResetBefore, 1)));
    }
}
