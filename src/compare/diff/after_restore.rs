//! Compares an archive with the collection that a restore writes to: for `--verify` after the restore, and before it
//! to learn what `--replace` or a deletion would lose.
//!
//! For `--verify`, a difference with a known reason (the job has reported the object, or has kept the existing one) is
//! counted by that reason and is not a loss. The other comparisons permit deletions, so they explain nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::end::InspectedEnd;
use super::judge::{ComputedVectors, Judge, Judgement, PartsJudge};
use super::live::NAMED;
use super::report::{Change, Comparison};
use super::surplus::{KeyWriter, SurveyFiles};
use super::undone::UndoneWrites;
use super::{ComparisonOptions, compare_ends};
use crate::archive::{Archive, Selection};
use crate::error::Result;
use crate::format::ProtectedParts;
use crate::journal::StageProgress;
use crate::listing::versions::Version;
use crate::live::tenants::activation::TenantsToActivate;
use crate::model::{CollectionName, Definition, Key, Renames, Times};
use crate::session::Session;
use crate::sync::Mutex;
use crate::weaviate::{Client, with_names};

/// Says whether an object may differ because the job has kept it. It gets the times in the target and in the source.
pub(super) type IsKept<'a> = &'a (dyn Fn(&Key, Times, Times) -> bool + Sync);

/// The part of an archive that a restore has written, and the collection to which it was written.
pub(crate) struct RestoredPart<'a> {
    pub archive: Archive,
    /// The tenants, objects, properties and vectors that the job has restored from the archive.
    pub selection: Selection,
    /// The schema of the restored collection.
    pub definition: Definition,
    pub client: &'a Client,
    pub name: &'a CollectionName,
    /// Maps the archived name of each collection that the job has restored, including this collection, to its new name.
    pub renames: Renames,
    /// The objects that the job has reported as rejected or missing.
    pub rejected: BTreeSet<Key>,
    /// True if the restore has merged into an existing collection, which may therefore hold objects that the archive
    /// lacks.
    pub merged: bool,
    /// The parts that existing objects keep wherever the archive says nothing about them.
    pub protected: Arc<ProtectedParts>,
    pub is_kept: IsKept<'a>,
    /// For a finished job, the time from which every write is that of another program, in Unix milliseconds by the
    /// server's clock. An object that was updated since may differ from the archive.
    pub ended: Option<i64>,
}

/// Compares the restored objects with the archive, before activated tenants are deactivated.
pub(crate) async fn verify_restore(
    session: &Session,
    part: RestoredPart<'_>,
) -> Result<Comparison> {
    verify_restore_activating_tenants(session, part, None, StageProgress::unrecorded(), None).await
}

/// Compares the restored objects with the archive like [`verify_restore`], but activates the tenants in `to_activate`
/// in order to read them, and continues from the steps recorded in `progress`. With `undone`, contents differ only if a
/// power cut has undone their write.
pub(crate) async fn verify_restore_activating_tenants(
    session: &Session,
    mut part: RestoredPart<'_>,
    to_activate: Option<TenantsToActivate>,
    progress: StageProgress,
    undone: Option<&UndoneWrites>,
) -> Result<Comparison> {
    let judge = RestoreJudge {
        rejected: std::mem::take(&mut part.rejected),
        merged: part.merged,
        protected: part.protected.clone(),
        is_kept: part.is_kept,
        ended: part.ended,
        undone,
        computed: ComputedVectors {
            names: part.definition.computed_vectors()?,
            is_target_first: false,
        },
    };
    compare_archive_with_target(session, part, &judge, to_activate, progress).await
}

async fn compare_archive_with_target(
    session: &Session,
    part: RestoredPart<'_>,
    judge: &dyn Judge,
    to_activate: Option<TenantsToActivate>,
    progress: StageProgress,
) -> Result<Comparison> {
    let mut one = InspectedEnd::from_archive(part.archive);
    // The objects in the archive refer to the old names.
    one.definition = with_names(&part.definition, &part.renames.reversed())?;
    one.limit_to_selection(&part.selection);
    let mut two = InspectedEnd::from_live_collection(session, part.client, part.name).await?;
    if let Some(to_activate) = to_activate {
        two.allow_tenant_activation(to_activate);
    }
    if one.archive().and_then(Archive::conversion).is_some() {
        two.mark_objects_as_converted();
    }
    let wanted = ComparisonOptions {
        limit: NAMED,
        skip_inactive: true,
        selection: part.selection,
        is_archive_the_measure: true,
        may_be_empty: false,
        // The restore checks the schema before the data, and states and aliases afterwards.
        is_definition_compared: false,
        renames: Some(part.renames),
        is_change_told: false,
        progress,
    };
    compare_ends(session, one, two, &wanted, judge).await
}

/// True if the archive holds every object of the collection, unchanged.
pub(crate) async fn archive_contains_whole_collection(
    session: &Session,
    part: RestoredPart<'_>,
) -> Result<bool> {
    let found = compare_archive_with_target(
        session,
        part,
        &SubsetJudge,
        None,
        StageProgress::unrecorded(),
    )
    .await?;
    Ok(found.counts.objects() == 0 && found.counts.unreadable == 0)
}

/// Compares an archive with the collection for `--replace`, and records in `files` which objects only the collection
/// has (the surplus), which both have, and which are equal. Returns the comparison, and the latest update time of the
/// objects that differ. `began` is the start of the comparison by the server's clock.
pub(crate) async fn compare_and_record_surplus(
    session: &Session,
    part: RestoredPart<'_>,
    files: Option<&SurveyFiles>,
    to_activate: Option<TenantsToActivate>,
    began: Option<i64>,
) -> Result<(Comparison, i64)> {
    let writer = |file| KeyWriter::new(file, &session.state).map(Mutex::new);
    let judge = ReplaceJudge {
        last_update: Mutex::new(0),
        began,
        is_repeated: AtomicBool::new(false),
        surplus: files.map(|it| writer(&it.surplus)).transpose()?,
        common: files.map(|it| writer(&it.common)).transpose()?,
        equal: files.map(|it| writer(&it.equal)).transpose()?,
    };
    // No recorded progress is used, because the result permits deletions.
    let progress = StageProgress::unrecorded();
    let found = compare_archive_with_target(session, part, &judge, to_activate, progress).await?;
    judge
        .key_writers()
        .try_for_each(|it| it.lock().write_remaining_keys())?;
    let last_update = if found.counts.unreadable == 0 {
        *judge.last_update.lock()
    } else {
        i64::MAX
    };
    Ok((found, last_update))
}

struct ReplaceJudge<'a> {
    last_update: Mutex<i64>,
    began: Option<i64>,
    /// True once the whole collection was read and is being read again.
    is_repeated: AtomicBool,
    surplus: Option<Mutex<KeyWriter<'a>>>,
    common: Option<Mutex<KeyWriter<'a>>>,
    equal: Option<Mutex<KeyWriter<'a>>>,
}

impl<'a> ReplaceJudge<'a> {
    /// Returns the writers of the surplus, common and equal keys, without those for which no file was given.
    fn key_writers(&self) -> impl Iterator<Item = &Mutex<KeyWriter<'a>>> {
        self.surplus.iter().chain(&self.common).chain(&self.equal)
    }

    /// Returns the version to record for an object. In a repeated read, a recent object counts as uncertain, because it
    /// was either missed by a stale replica or created in the meantime.
    fn certain_or_uncertain_version(&self, times: Times) -> Version {
        match self.began {
            Some(began) if self.is_repeated.load(Ordering::Relaxed) => {
                Version::from_update_time(times.updated, began)
            }
            _ => Version::Updated(times.updated),
        }
    }
}

impl Judge for ReplaceJudge<'_> {
    fn reset_for_new_read(&self) {
        for file in self.key_writers() {
            file.lock().stash_previous_keys();
        }
    }

    fn on_read_repeated(&self) {
        self.is_repeated.store(true, Ordering::Relaxed);
    }

    fn on_object_in_both(&self, key: &Key, times: Times) {
        if let Some(common) = &self.common {
            common
                .lock()
                .add_key(key, self.certain_or_uncertain_version(times));
        }
    }

    fn on_equal_object(&self, key: &Key, times: Times) {
        if let (Some(equal), Some(began)) = (&self.equal, self.began) {
            let version = Version::from_update_time(times.updated, began);
            equal.lock().add_key(key, version);
        }
    }

    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement {
        if let (Change::Extra, Some(times), Some(surplus)) = (change, times, &self.surplus) {
            surplus
                .lock()
                .add_key(key, self.certain_or_uncertain_version(times));
        }
        if let (Change::Different, Some(times)) = (change, times) {
            let mut last = self.last_update.lock();
            *last = times.updated.max(*last);
        }
        Judgement::Differs
    }
}

struct SubsetJudge;

impl Judge for SubsetJudge {
    fn classify_difference(&self, change: Change, _: &Key, _: Option<Times>) -> Judgement {
        match change {
            Change::Missing => Judgement::Ignored,
            _ => Judgement::Differs,
        }
    }
}

pub(super) const KEPT: &str = "existing objects that differ and were kept";

struct RestoreJudge<'a> {
    computed: ComputedVectors,
    rejected: BTreeSet<Key>,
    merged: bool,
    protected: Arc<ProtectedParts>,
    is_kept: IsKept<'a>,
    ended: Option<i64>,
    undone: Option<&'a UndoneWrites>,
}

impl Judge for RestoreJudge<'_> {
    fn allows_repeated_objects(&self) -> bool {
        true
    }

    fn vectors_target_may_compute(&self) -> Option<&ComputedVectors> {
        Some(&self.computed)
    }

    fn judge_of_parts(&self) -> Option<&dyn PartsJudge> {
        self.undone.map(|it| it as &dyn PartsJudge)
    }

    fn parts_target_may_keep(&self) -> Option<&ProtectedParts> {
        (!self.protected.is_empty()).then_some(&*self.protected)
    }

    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement {
        self.classify_with_both_times(change, key, [None, times])
    }

    fn classify_with_both_times(
        &self,
        change: Change,
        key: &Key,
        times: [Option<Times>; 2],
    ) -> Judgement {
        let [source, target] = times.map(Option::unwrap_or_default);
        let is_later = times[1]
            .zip(self.ended)
            .is_some_and(|(it, ended)| it.updated >= ended);
        match change {
            Change::Extra if self.merged => Judgement::Ignored,
            Change::Missing | Change::Different if self.rejected.contains(key) => {
                Judgement::Explained("objects that the job has reported")
            }
            Change::Different if is_later => {
                Judgement::Explained("objects changed after the restore")
            }
            Change::Different if (self.is_kept)(key, target, source) => Judgement::Explained(KEPT),
            _ => Judgement::Differs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::diff::after_backup::tests::verdict;
    use crate::model::ObjectId;

    #[test]
    fn after_a_restore_only_rejected_objects_are_explained() {
        let judge = |merged| RestoreJudge {
            rejected: BTreeSet::from([Key::of(ObjectId::from_u128(9))]),
            merged,
            protected: Arc::default(),
            is_kept: &|_, _, _| false,
            ended: None,
            undone: None,
            computed: ComputedVectors::default(),
        };
        for (merged, change, id, expected) in [
            (false, Change::Missing, 1, "differs"),
            (true, Change::Missing, 1, "differs"),
            (true, Change::Different, 1, "differs"),
            (false, Change::Missing, 9, "explained"),
            (false, Change::Extra, 9, "differs"),
            (true, Change::Extra, 1, "ignored"),
        ] {
            assert_eq!(
                verdict(&judge(merged), change, id, None),
                expected,
                "{merged} {change} {id}"
            );
        }
    }
}
