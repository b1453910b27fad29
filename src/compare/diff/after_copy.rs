//! Compares the source and the target at the end of a copy, allowing for changes that applications have made to either.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::after_backup::is_object_new_since;
use super::after_restore::{IsKept, KEPT};
use super::end::InspectedEnd;
use super::judge::{ComputedVectors, Judge, Judgement, PartsJudge};
use super::live::{NAMED, as_target_error};
use super::undone::UndoneWrites;
use super::{ComparisonOptions, compare_ends};
use crate::archive::Selection;
use crate::compare::diff::report::{Change, Comparison};
use crate::error::Result;
use crate::format::{ObjectConversion, ProtectedParts};
use crate::journal::StageProgress;
use crate::live::tenants::activation::TenantsToActivate;
use crate::live::tenants::presence::TenantStateTracker;
use crate::model::{CollectionName, Key, Renames, Times};
use crate::pipe::TenantMove;
use crate::session::Session;
use crate::weaviate::Client;
use crate::weaviate::with_names;

/// Says whether the job's records prove that an object of the source, which has these times, is older than the
/// cut-over and was never copied.
type WasNeverCopied<'a> = &'a (dyn Fn(&Key, Times) -> bool + Sync);

/// The source and the target of a finished copy, with all that `--verify` must know about what was copied.
pub(crate) struct CopiedPart<'a> {
    pub source: &'a Client,
    pub source_name: &'a CollectionName,
    pub target: &'a Client,
    pub target_name: &'a CollectionName,
    /// The tenants, objects, properties and vectors that the job has copied.
    pub selection: Selection,
    /// Maps the source name of each collection that the job has copied to its name in the target.
    pub renames: Renames,
    /// The names of the tenant in the source and in the target, if one tenant was copied into a tenant of another name.
    pub moved: Option<TenantMove>,
    pub conversion: Option<Arc<ObjectConversion>>,
    /// The keys of the objects that the target server has rejected during the copy.
    pub rejected: BTreeSet<Key>,
    /// True if the copy has merged into an existing collection, so that the target may hold objects that the source
    /// lacks.
    pub merged: bool,
    /// The parts that existing objects keep wherever the source says nothing about them.
    pub protected: Arc<ProtectedParts>,
    pub is_kept: IsKept<'a>,
    /// The start of the copy, in Unix milliseconds by the source's clock.
    pub began: i64,
    /// The time just before the copy's last pass with blocked writes (the cut-over), in Unix milliseconds by the clocks
    /// of the target and the source. Applications may have changed both collections since. `None` without a cut-over.
    pub cut_over: Option<(i64, i64)>,
    /// True if applications keep writing to the source after the cut-over.
    pub is_source_left_in_use: bool,
    pub was_never_copied: WasNeverCopied<'a>,
    /// The inactive tenants of the source that the comparison activates in order to read them.
    pub to_activate: TenantsToActivate,
    /// The tracker of the source's tenant states, if the comparison should follow what applications do to them. The
    /// caller must then check the source's identity afterwards.
    pub presence: Option<&'a Arc<TenantStateTracker>>,
    /// The inactive tenants of the target that the comparison activates in order to read them.
    pub to_activate_in_target: TenantsToActivate,
    /// Like `presence`, for a target that applications may use.
    pub presence_in_target: Option<Arc<TenantStateTracker>>,
    pub progress: StageProgress,
    /// If set, contents differ only if a power cut has undone their write.
    pub undone: Option<&'a UndoneWrites>,
}

/// Compares every object of the target with the source, before the tenants of the target get their final states.
pub(crate) async fn verify_copy(session: &Session, mut part: CopiedPart<'_>) -> Result<Comparison> {
    // The source is the second end, because the times of the second end decide whether a difference is explained.
    let one = InspectedEnd::from_live_collection(session, part.target, part.target_name).await;
    let mut one = one.map_err(as_target_error)?;
    match &part.presence_in_target {
        Some(presence) => one.adapt_to_tenant_changes(presence, &part.to_activate.folder),
        None => one.allow_tenant_activation(part.to_activate_in_target),
    }

    let mut two =
        InspectedEnd::from_live_collection(session, part.source, part.source_name).await?;
    match part.presence {
        Some(presence) => two.adapt_to_tenant_changes(presence, &part.to_activate.folder),
        None => two.allow_tenant_activation(part.to_activate),
    }

    two.limit_to_selection(&part.selection);
    if let Some(moved) = part.moved {
        part.selection.tenants = Some([moved.to.clone()].into());
        two.read_tenant_renamed(moved);
    }
    if let Some(conversion) = part.conversion {
        two.set_conversion(conversion);
        one.mark_objects_as_converted();
    }
    // The objects are compared as the target has stored them.
    two.definition = with_names(&one.definition, &part.renames.reversed())?;

    let has_no_rejects = part.rejected.is_empty();
    let judge = CopyJudge {
        rejected: part.rejected,
        merged: part.merged,
        protected: part.protected,
        is_kept: part.is_kept,
        computed: ComputedVectors {
            names: one.definition.computed_vectors()?,
            is_target_first: true,
        },
        began: part.began,
        // A cut-over with rejected objects explains nothing, because the ends were never equal and no alias was
        // switched.
        cut_over: if has_no_rejects { part.cut_over } else { None },
        is_source_left_in_use: part.is_source_left_in_use,
        was_never_copied: part.was_never_copied,
        undone: part.undone,
        is_filtered: !part.selection.filters.is_empty(),
    };

    let wanted = ComparisonOptions {
        limit: NAMED,
        skip_inactive: true,
        selection: part.selection,
        is_archive_the_measure: true,
        may_be_empty: false,
        is_definition_compared: false,
        renames: Some(part.renames.reversed()),
        is_change_told: false,
        progress: part.progress,
    };
    let found = compare_ends(session, one, two, &wanted, &judge).await?;
    Ok(Comparison {
        ends: ["the target", "the source"],
        ..found
    })
}

struct CopyJudge<'a> {
    was_never_copied: WasNeverCopied<'a>,
    computed: ComputedVectors,
    rejected: BTreeSet<Key>,
    merged: bool,
    protected: Arc<ProtectedParts>,
    is_kept: IsKept<'a>,
    began: i64,
    cut_over: Option<(i64, i64)>,
    is_source_left_in_use: bool,
    is_filtered: bool,
    undone: Option<&'a UndoneWrites>,
}

const SINCE_CUT_OVER: &str = "objects that applications have changed since the cut-over";
const LATER_WRITES: &str = "later writes to the source that are missing in the target";
const ADDED_TO_SOURCE: &str = "objects added to the source after the start of the copy";
const CHANGED_IN_SOURCE: &str = "objects changed in the source after the start of the copy";
const DELETED_FROM_SOURCE: &str = "objects deleted from the source after the start of the copy";

/// True if [`verify_copy`] has explained a difference by a change in the source, which the target may lack.
pub(crate) fn has_seen_source_change(found: &Comparison) -> bool {
    [ADDED_TO_SOURCE, CHANGED_IN_SOURCE, DELETED_FROM_SOURCE]
        .iter()
        .any(|why| found.counts.explained.contains_key(why))
}

impl Judge for CopyJudge<'_> {
    fn vectors_target_may_compute(&self) -> Option<&ComputedVectors> {
        Some(&self.computed)
    }

    fn judge_of_parts(&self) -> Option<&dyn PartsJudge> {
        self.undone.map(|it| it as &dyn PartsJudge)
    }

    fn parts_target_may_keep(&self) -> Option<&ProtectedParts> {
        (!self.protected.is_empty()).then_some(&*self.protected)
    }

    /// Decides how a difference between target and source counts. After a cut-over, both had the same ids, so a missing
    /// or extra object is explained; different contents are explained only if one side was updated since.
    /// Nothing explains a write that the cut-over has missed.
    fn classify_with_both_times(
        &self,
        change: Change,
        key: &Key,
        times: [Option<Times>; 2],
    ) -> Judgement {
        let [target, source] = times.map(Option::unwrap_or_default);
        let Some((target_time, source_time)) = self.cut_over else {
            return match self.classify_difference(change, key, times[1]) {
                Judgement::Differs
                    if change == Change::Different && (self.is_kept)(key, target, source) =>
                {
                    Judgement::Explained(KEPT)
                }
                judgement => judgement,
            };
        };
        let is_newer = target.updated >= target_time || source.updated >= source_time;
        match change {
            Change::Extra | Change::Different if (self.was_never_copied)(key, source) => {
                Judgement::Differs
            }
            Change::Different if !is_newer => Judgement::Differs,
            Change::Missing if self.merged => Judgement::Ignored,
            Change::Different | Change::Extra
                if self.is_source_left_in_use && source.updated >= source_time =>
            {
                Judgement::Explained(LATER_WRITES)
            }
            Change::Different | Change::Missing | Change::Extra => {
                Judgement::Explained(SINCE_CUT_OVER)
            }
            _ => Judgement::Differs,
        }
    }

    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement {
        let times = times.unwrap_or_default();
        match change {
            Change::Missing if self.merged => Judgement::Ignored,
            Change::Missing => Judgement::Explained(DELETED_FROM_SOURCE),
            Change::Extra | Change::Different if self.rejected.contains(key) => {
                Judgement::Explained("objects that were rejected")
            }
            Change::Extra if is_object_new_since(times, self.began, self.is_filtered) => {
                Judgement::Explained(ADDED_TO_SOURCE)
            }
            Change::Different if times.updated >= self.began => {
                Judgement::Explained(CHANGED_IN_SOURCE)
            }
            _ => Judgement::Differs,
        }
    }
}
