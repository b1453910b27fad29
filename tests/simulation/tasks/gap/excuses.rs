//! The only changes that a job may miss. Each [`Excuse`] quotes the sentence of `docs/guarantees.md` that
//! permits it, and a run prints how many of its gaps have needed each.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::draw::{Edit, Event};
use super::history::{History, Place};
use super::requests::{Kind, Request};
use crate::tasks::draw::Verb;
use crate::tasks::model::Model;
use crate::tasks::server::id;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    AfterLastCheck,
    BetweenTwoLooks,
    NotReadBack,
    ReadOnlyOnce,
    ComparedBeforeResume,
    InactiveAtResume,
    HandedOver,
    AfterCutOver,
    TenantDeletedInSource,
    OwnCollection,
    NotVerified,
    OnlyInTarget,
    AfterStartOfSync,
}

const SENTENCES: [(Excuse, &str); 13] = [
    (
        Excuse::AfterLastCheck,
        "A job can miss a change after its last check.",
    ),
    (
        Excuse::BetweenTwoLooks,
        "A live migration can miss a tenant that is active only for a moment.",
    ),
    (
        Excuse::NotReadBack,
        "Any other copy does not read back the inactive tenants that it has just written.",
    ),
    (
        Excuse::ReadOnlyOnce,
        "It does not look for later changes to them in the source either.",
    ),
    (
        Excuse::ComparedBeforeResume,
        "A resumed `--verify` does not compare an object twice.",
    ),
    (
        Excuse::InactiveAtResume,
        "A resumed job does not check an inactive tenant again, unless it switches an alias or catches up.",
    ),
    (
        Excuse::HandedOver,
        "A job does not check a target again that applications may already use,",
    ),
    (
        Excuse::AfterCutOver,
        "Changes after the alias switch do not fail the verification of a live migration.",
    ),
    (
        Excuse::TenantDeletedInSource,
        "And it keeps a tenant that the source deletes meanwhile,",
    ),
    (
        Excuse::OwnCollection,
        "A job can overwrite a write that coincides with one of its batches,",
    ),
    (
        Excuse::NotVerified,
        "Without `--verify`, edits in the target go unnoticed",
    ),
    (
        Excuse::OnlyInTarget,
        "Objects that only the target has can stay.",
    ),
    (
        Excuse::AfterStartOfSync,
        "A sync promises only the writes from before its start.",
    ),
];

thread_local! {
    /// The excuses for the gap that this thread judges.
    static GRANTED: RefCell<BTreeSet<Excuse>> = RefCell::default();
}

impl Excuse {
    /// Returns `applies`, and notes the use of this excuse if it is true.
    pub fn grant_if(self, applies: bool) -> bool {
        GRANTED.with_borrow_mut(|all| all.extend(applies.then_some(self)));
        applies
    }
}

/// The number of gaps that have needed each excuse.
#[derive(Default)]
pub struct ExcuseCounts(BTreeMap<Excuse, usize>);

impl ExcuseCounts {
    /// Counts the excuses of the gap that this thread has just judged.
    pub fn add_last_gap(&mut self) {
        for excuse in GRANTED.take() {
            *self.0.entry(excuse).or_default() += 1;
        }
    }
}

/// Prints the counts, also after a run that has failed.
impl Drop for ExcuseCounts {
    fn drop(&mut self) {
        println!("gaps that have needed each excuse:");
        for (excuse, sentence) in SENTENCES {
            let count = self.0.get(&excuse).unwrap_or(&0);
            println!("{count:5} {excuse:?}: {sentence}");
        }
    }
}

#[test]
fn the_manual_has_the_sentence_of_each_excuse() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/guarantees.md");
    let page = std::fs::read_to_string(path).unwrap();
    for (excuse, sentence) in SENTENCES {
        assert!(page.contains(sentence), "{excuse:?}: {sentence}");
    }
}

/// The least that a check must do to notice a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Check {
    Count,
    /// A listing of the ids and their update times.
    Listing,
    /// A comparison of the contents, or of the ids where the counts agree.
    Comparison,
}

impl History<'_> {
    /// True if the job may exit with 0 or switch its alias, although it has missed the change of this object.
    pub fn may_miss(&self, place: Place<'_>, check: Check) -> bool {
        let begins_check = |it: &Request| {
            it.concerns(place.collection, place.tenant)
                && (it.begins_listing() || it.kind == Kind::Count && check == Check::Count)
        };
        let is_behind = |it: &Request| {
            it.concerns(place.collection, place.tenant)
                && matches!(it.kind, Kind::Page { after } if after < id(place.rank))
        };
        let lists_target =
            |it: &Request| it.begins_listing() && it.concerns("DocNext", place.tenant);
        let is_inactive = |model: &Model| place.tenant(model).is_some_and(|it| !it.is_active);

        let verb = self.task.verb;
        let flags = &self.task.flags;
        let decision = self
            .switch()
            .or(self.end_of_block())
            .unwrap_or(self.requests.len());
        let is_resumed = !self.is_in_first_attempt(decision);
        let is_plain =
            !verb.switches_alias() && !flags.has("--catch-up") && !flags.has("--block-writes");
        let is_in_source = verb.is_copy() && place.collection == "Doc";
        let is_watched = is_in_source
            && !is_plain
            && is_inactive(&self.stop.server)
            && is_inactive(&self.changed.server);
        let is_late = self.is_after_last_check(place, decision, begins_check);
        let was_checked = self.may_have_begun(begins_check);

        let excuses = [
            (Excuse::HandedOver, self.is_handed_over()),
            (
                Excuse::AfterCutOver,
                self.end_of_block().is_some_and(|at| at < self.gap),
            ),
            (Excuse::AfterLastCheck, is_late && !is_watched),
            // The read that copies a tenant is no comparison, because it does not list the target.
            (
                Excuse::BetweenTwoLooks,
                is_late && is_watched && self.has(0..self.gap, lists_target),
            ),
            (
                Excuse::ComparedBeforeResume,
                is_resumed
                    && !verb.switches_alias()
                    && check == Check::Comparison
                    && self.has(0..self.gap, is_behind),
            ),
            (
                Excuse::NotReadBack,
                is_plain
                    && (is_inactive(&self.stop.server) || is_inactive(&self.end.server))
                    && self.has_only_receipt(place, decision),
            ),
            // A copy reads an inactive tenant again for its references, which is no check.
            (
                Excuse::ReadOnlyOnce,
                is_plain
                    && is_in_source
                    && !is_resumed
                    && was_checked
                    && is_inactive(&self.start.server)
                    && !self.has(self.gap..decision, lists_target),
            ),
            (
                Excuse::InactiveAtResume,
                is_plain
                    && is_resumed
                    && was_checked
                    && place.tenant(&self.changed.server).is_some()
                    && (is_inactive(&self.changed.server) || is_inactive(&self.end.server)),
            ),
            (
                Excuse::TenantDeletedInSource,
                is_plain
                    && is_in_source
                    && self.event == Some(Event::Application("Doc", Edit::DeleteTenant)),
            ),
        ];

        excuses
            .into_iter()
            .any(|(excuse, applies)| excuse.grant_if(applies))
    }

    /// True if a copy had written this object before the change, or never writes it, and has not listed its tenant since.
    /// A list of tenants shows one that is gone.
    fn has_only_receipt(&self, place: Place<'_>, decision: usize) -> bool {
        let in_source = Place {
            collection: "Doc",
            ..place
        };
        let is_gone = place.tenant(&self.changed.server).is_none();
        let notices = |it: &Request| {
            it.begins_listing() && it.concerns(place.collection, place.tenant)
                || is_gone && it.kind == Kind::ListTenants && it.concerns_collection("DocNext")
        };
        self.task.verb.is_copy()
            && place.collection == "DocNext"
            && (place.object(&self.stop.server).is_some()
                || in_source.object(&self.start.server).is_none())
            && !self.has(self.gap..decision, notices)
    }

    /// The request with which a copy without an alias has ended its block, if a single process has run the job.
    fn end_of_block(&self) -> Option<usize> {
        let unblocks = |it: &Request| it.concerns_collection("Doc") && it.sets_shard("READY");
        let applies = self.task.flags.has("--block-writes")
            && self.task.verb == Verb::Copy
            && self.is_held
            && self.exit_codes.len() == 1;
        if !applies {
            return None;
        }
        self.requests.iter().position(unblocks)
    }

    /// True if the job could not yet tell its new collection from another one with the same name. Only objects identify a
    /// collection with tenants, and the job reads the first ones back after a trial write and its first batch.
    pub fn is_before_identity(&self) -> bool {
        let earlier = &self.requests[..self.gap];
        let writes = earlier.iter().filter(|it| it.kind == Kind::Write).count();
        self.task.schema.has_tenants && writes <= 2
    }

    /// True if the job may exit with 0 or switch its alias, although a restart has taken this object out of an index.
    pub fn may_miss_hole(&self, place: Place<'_>) -> bool {
        let decision = self.switch().unwrap_or(self.requests.len());
        let searches = |it: &Request| it.is_search && it.concerns(place.collection, place.tenant);
        Excuse::HandedOver.grant_if(self.is_handed_over())
            || Excuse::AfterLastCheck
                .grant_if(self.is_in_first_attempt(decision) && self.has(0..self.gap, searches))
    }

    /// True if the job could not know of an application's write when it deleted or overwrote the object.
    pub fn may_destroy_unseen(&self, place: Place<'_>) -> bool {
        let id = id(place.rank);
        let is_new = place.object(&self.stop.server).is_none();
        let destroys = |it: &Request| {
            it.kind == Kind::Write && it.names(id)
                || it.kind == Kind::Drop && it.concerns_collection(place.collection)
        };
        let destruction = (self.gap..self.requests.len()).find(|at| destroys(&self.requests[*at]));
        let begins_check = |it: &Request| {
            it.concerns(place.collection, place.tenant)
                && (it.begins_listing()
                    || it.kind == Kind::Count && is_new
                    || it.kind == Kind::Look && it.names(id))
        };
        self.is_touched(place)
            && Excuse::AfterLastCheck.grant_if(
                destruction.is_some_and(|at| self.is_after_last_check(place, at, begins_check)),
            )
    }

    /// No request shows when a job reads an archive. So the check of a held job counts as begun once the archive is finished.
    pub fn may_miss_harm_to_archive(&self) -> bool {
        self.is_held
            && self.exit_codes.len() == 1
            && Excuse::AfterLastCheck
                .grant_if(self.harmed_archive().is_some_and(|it| it.is_finished))
    }

    /// True if only the process that had checked its safety archive before the change has deleted or overwritten objects.
    pub fn has_destroyed_only_on_earlier_check(&self) -> bool {
        let destroys = |it: &Request| matches!(it.kind, Kind::Write | Kind::Drop);
        self.is_held
            && self.harmed_archive().is_some_and(|it| it.is_finished)
            && Excuse::AfterLastCheck
                .grant_if(!self.has(self.first_attempt..self.requests.len(), destroys))
    }

    /// True if the job had switched its alias before the change, or had finished `Doc` or called it complete.
    pub fn is_handed_over(&self) -> bool {
        let mut new_jobs = self
            .stop
            .jobs
            .iter()
            .filter(|it| self.start.jobs.iter().all(|old| old.job != it.job));
        let has_finished = new_jobs.any(|job| {
            let it = &job.spec.identity;
            let is_for_docs = it
                .collections
                .iter()
                .chain([&it.source])
                .any(|it| it.ends_with("Doc"));
            job.exit_code == Some(0) && is_for_docs && !it.target.ends_with("saved")
        });
        has_finished || self.is_called_complete || self.switch().is_some_and(|at| at < self.gap)
    }

    /// The request with which the job has first switched its alias.
    pub fn switch(&self) -> Option<usize> {
        if !self.task.verb.switches_alias() {
            return None;
        }
        self.requests
            .iter()
            .position(|it| it.kind == Kind::SetAlias)
    }

    fn has(&self, range: Range<usize>, is_wanted: impl Fn(&Request) -> bool) -> bool {
        self.requests
            .get(range)
            .is_some_and(|it| it.iter().any(is_wanted))
    }

    /// True if a check has begun before the change. A count beside a test of use may have been one.
    fn may_have_begun(&self, begins_check: impl Fn(&Request) -> bool) -> bool {
        self.has(0..self.gap, |request| {
            let mut count = request.clone();
            count.kind = Kind::Count;
            begins_check(request)
                || request.kind == Kind::CountBesideTestOfUse && begins_check(&count)
        })
    }

    /// True if the request `at`, or the end of the job, belongs to the process that was running during the change.
    fn is_in_first_attempt(&self, at: usize) -> bool {
        self.is_held && (at < self.first_attempt || self.exit_codes.len() == 1)
    }

    /// True if the attempt that has acted at the request `act` has begun a check before the change, and none after it.
    fn is_after_last_check(
        &self,
        place: Place<'_>,
        act: usize,
        begins_check: impl Fn(&Request) -> bool,
    ) -> bool {
        if !self.is_in_first_attempt(act) {
            return false;
        }
        if place.tenant(&self.stop.server).is_some() {
            return self.may_have_begun(&begins_check) && !self.has(self.gap..act, &begins_check);
        }
        // A new tenant shows in the list of tenants with which a check of the collection begins.
        let last = |before: usize, is_wanted: fn(&Request) -> bool| {
            self.requests[..before]
                .iter()
                .rposition(|it| is_wanted(it) && it.concerns_collection(place.collection))
        };
        let last_read = last(act, |it| it.begins_listing() || it.kind == Kind::Count);
        last(last_read.unwrap_or(act), |it| it.kind == Kind::ListTenants)
            .is_some_and(|at| at < self.gap)
    }
}
