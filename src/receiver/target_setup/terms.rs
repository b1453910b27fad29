//! Says which changes of its target's schema each kind of restore or copy accepts.
//!
//! `live::identity` applies the answer to a running job, and `plan/resumed_target.rs` to a resumed one.

use crate::journal::State;
use crate::live::identity::{MergeAdvice, SchemaTolerance, TargetTerms};
use crate::receiver::TargetRules;
use crate::receiver::aliases::switch::AliasSwitch;
use crate::recorded::RecordedJob;
use crate::recorded::notes::{CATCH_UP, JOURNAL_LOST};

/// The advice for the job with this `state`, if it must stop. `None` for a drill and a sync.
pub(in crate::receiver) fn merge_advice_for(state: &State) -> Option<MergeAdvice> {
    MergeAdvice::for_job(state, AliasSwitch::job_switches_any_alias(state))
}

/// The terms on which the job with this `state` continues in a changed target. `merge_overwrites` is `None` unless the
/// job merges into that target. There are no terms for a drill and a sync, which every change stops.
pub(crate) fn target_terms(state: &State, merge_overwrites: Option<bool>) -> Option<TargetTerms> {
    let is_copy = RecordedJob::of(state).kind().has_source_server();
    let is_migration =
        CATCH_UP.is_in(state) || is_copy && AliasSwitch::job_switches_any_alias(state);
    // A job that has lost its journal does not look for the objects of applications.
    let overwrites = is_migration || merge_overwrites.unwrap_or_else(|| JOURNAL_LOST.is_in(state));
    let tolerance = if overwrites {
        SchemaTolerance::Settings
    } else if is_copy {
        SchemaTolerance::TopLevelAdditions
    } else {
        SchemaTolerance::Additions
    };
    let advice = merge_advice_for(state)?;
    Some(TargetTerms { tolerance, advice })
}

impl TargetRules {
    /// The terms on which the job with these rules and this `state` continues in a changed target.
    pub fn target_terms(&self, state: &State) -> Option<TargetTerms> {
        target_terms(state, self.merge.then(|| self.may_overwrite_existing()))
    }
}
