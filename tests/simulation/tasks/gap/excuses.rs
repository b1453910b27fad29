//! The only changes that a job may miss. `docs/explanation/guarantees.md` lists them for users.
//!
//! 1. A change after this attempt's last check of that thing began. The requests show when that was. The last check
//!    of an inactive tenant in the target of a copy may be the receipt of a batch.
//! 2. An edit behind a comparison that the attempt has continued.
//! 3. A change after the job has handed its result over, as a copy does with its cut-over.
//! 4. A change in an inactive tenant that an earlier attempt has checked, if no alias is switched.
//! 5. A write into a collection that the job has created, and a tenant that the source of a copy has deleted. A new
//!    collection with tenants that is re-created before the job knows any of its objects counts as such a write.

use std::ops::Range;

use super::draw::{Edit, Event};
use super::history::{History, Place};
use super::requests::{Kind, Request};
use crate::tasks::model::Model;
use crate::tasks::server::id;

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
        let decision = self.switch().unwrap_or(self.requests.len());
        let is_earlier_enough =
            !self.task.verb.switches_alias() && !self.is_in_first_attempt(decision);
        let is_behind = |it: &Request| {
            it.concerns(place.collection, place.tenant)
                && matches!(it.kind, Kind::Page { after } if after < id(place.rank))
        };
        // A copy reads an inactive tenant again for its references. That is no check, unless it lists the target too.
        let lists_target =
            |it: &Request| it.begins_listing() && it.concerns("DocNext", place.tenant);
        let is_earlier_read_enough = self.task.verb.is_copy()
            && !self.task.verb.switches_alias()
            && place.collection == "Doc"
            && !self.has(self.gap..decision, lists_target);
        let is_inactive = |model: &Model| place.tenant(model).is_some_and(|it| !it.is_active);
        self.is_after_last_check(place, decision, begins_check)
            || is_earlier_enough && check == Check::Comparison && self.has(0..self.gap, is_behind)
            || self.is_handed_over()
            || (is_earlier_enough || self.is_in_first_attempt(decision))
                && [&self.stop, &self.end]
                    .iter()
                    .any(|it| is_inactive(&it.server))
                && self.has_only_receipt(place, decision)
            || self.is_in_first_attempt(decision)
                && is_earlier_read_enough
                && is_inactive(&self.start.server)
                && self.may_have_begun(begins_check)
            || self.is_after_block(place.collection == "Doc" && is_inactive(&self.stop.server))
            || is_earlier_enough
                && place.tenant(&self.changed.server).is_some()
                && (is_inactive(&self.changed.server) || is_inactive(&self.end.server))
                && self.may_have_begun(begins_check)
            || self.task.verb.is_copy()
                && place.collection == "Doc"
                && self.event == Some(Event::Application("Doc", Edit::DeleteTenant))
    }

    /// True if a copy had written this object before the change, and has not listed its tenant since. A copy does not list
    /// an inactive tenant that it has just written, so the receipt is its check. A list of tenants shows one that is gone.
    fn has_only_receipt(&self, place: Place<'_>, decision: usize) -> bool {
        let is_gone = place.tenant(&self.changed.server).is_none();
        let notices = |it: &Request| {
            it.begins_listing() && it.concerns(place.collection, place.tenant)
                || is_gone && it.kind == Kind::ListTenants && it.concerns_collection("DocNext")
        };
        self.task.verb.is_copy()
            && place.collection == "DocNext"
            && place.object(&self.stop.server).is_some()
            && !self.has(self.gap..decision, notices)
    }

    /// True if the process had begun its cut-over, after which applications may use either end. Before a switch, that holds
    /// only once the block has ended, or for a place that `cannot_be_blocked`, as in an inactive tenant of the source.
    fn is_after_block(&self, cannot_be_blocked: bool) -> bool {
        let start_counts = cannot_be_blocked || !self.task.verb.switches_alias();
        let counts = |it: &Request| {
            it.concerns_collection("Doc")
                && (it.sets_shard("READY") || start_counts && it.sets_shard("READONLY"))
        };
        self.is_held && self.exit_codes.len() == 1 && self.has(0..self.gap, counts)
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
        self.is_in_first_attempt(decision) && self.has(0..self.gap, searches)
            || self.is_handed_over()
    }

    /// True if the job could not know of an application's write when it deleted or overwrote the object.
    pub fn may_destroy_unseen(&self, place: Place<'_>) -> bool {
        let (id, is_new) = (id(place.rank), place.object(&self.stop.server).is_none());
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
            && destruction.is_some_and(|at| self.is_after_last_check(place, at, begins_check))
    }

    /// No request shows when a job reads an archive. So the check of a held job counts as begun once the archive is finished.
    pub fn may_miss_harm_to_archive(&self) -> bool {
        self.is_held
            && self.exit_codes.len() == 1
            && self.harmed_archive().is_some_and(|it| it.is_finished)
    }

    /// True if only the process that had checked its safety archive before the change has deleted or overwritten objects.
    pub fn has_destroyed_only_on_earlier_check(&self) -> bool {
        let destroys = |it: &Request| matches!(it.kind, Kind::Write | Kind::Drop);
        self.is_held
            && self.harmed_archive().is_some_and(|it| it.is_finished)
            && !self.has(self.first_attempt..self.requests.len(), destroys)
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
        let switch = self
            .requests
            .iter()
            .position(|it| it.kind == Kind::SetAlias);
        switch.filter(|_| self.task.verb.switches_alias())
    }

    fn has(&self, range: Range<usize>, is_wanted: impl Fn(&Request) -> bool) -> bool {
        self.requests
            .get(range)
            .is_some_and(|it| it.iter().any(is_wanted))
    }

    /// True if a check has begun before the change. A count beside a test of use may have been one.
    fn may_have_begun(&self, begins_check: impl Fn(&Request) -> bool) -> bool {
        self.has(0..self.gap, |it| {
            let mut count = it.clone();
            count.kind = Kind::Count;
            begins_check(it) || it.kind == Kind::CountBesideTestOfUse && begins_check(&count)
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
