//! Compares an archive with a live collection: `verify --live`, and the last step of a backup or a restore.
//!
//! A collection keeps changing. A difference with a known reason (the object is newer than the backup, or was rejected
//! and is on record) is counted by that reason and is not a loss.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::end::{End, InspectedCollection, InspectedEnd};
use super::late_writes::{LATE, LackingObjects, SLOWEST_WRITE};
use super::merge::{ComputedVectors, Judge, Judgement};
use super::surplus::{KeyWriter, SurveyFiles};
use super::{ComparisonOptions, DiffRequest, StrictJudge, compare_ends};
use crate::archive::{Archive, Selection};
use crate::commands::compare::diff::report::{Change, Comparison};
use crate::commands::inventory::read_marks::ArchivesInUse;
use crate::commands::inventory::record;
use crate::commands::listing::versions::Version;
use crate::commands::live::obligations::blocked_writes;
use crate::commands::live::tenants::activation::TenantsToActivate;
use crate::commands::live::tenants::presence::{TenantObstacle, TenantStateTracker};
use crate::commands::session::Session;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::job::Verdict;
use crate::journal::{JobFolder, StageProgress};
use crate::model::{CollectionName, Definition, IdSet, Key, Renames, Times};
use crate::sync::Mutex;
use crate::weaviate::{Client, Replicas, with_names};

/// The maximum number of differences that are listed at the end of a job.
pub(super) const NAMED: usize = 10;

/// Compares an archive with a live collection, limited to what the archive was meant to hold.
pub async fn verify_live(
    session: &Session,
    archive: &Path,
    live: &End,
    skip_inactive: bool,
    limit: usize,
) -> Result<Comparison> {
    let request = DiffRequest {
        one: End::Archive(archive.to_owned()),
        two: live.clone(),
        limit,
        skip_inactive,
    };
    verify_live_with_replicas(session, &request, &Replicas::default()).await
}

/// Compares an archive, the first end of `request`, with a live collection like [`verify_live`]. `replicas` are the
/// options for reading the replicas of that collection.
pub(crate) async fn verify_live_with_replicas(
    session: &Session,
    request: &DiffRequest,
    replicas: &Replicas,
) -> Result<Comparison> {
    let End::Archive(path) = &request.one else {
        return Err(Error::new(Kind::Usage, "only an archive can be verified"));
    };
    let archive = Archive::open_by(path, &session.context().policy)?;
    // Warnings are dropped here, because the earlier check for damage has already reported a destination that cannot be
    // written.
    let _in_use = ArchivesInUse::mark_for_comparison([&archive])?;
    let one = InspectedEnd::from_archive(archive.clone());
    let mut two = InspectedEnd::inspect(session, &request.two, replicas).await?;
    let policy = session.context().policy;
    two.limit_to_other_archive_selection(&one, None, &policy)
        .await?;
    let wanted = ComparisonOptions {
        limit: request.limit,
        skip_inactive: request.skip_inactive,
        selection: Selection::default(),
        is_archive_the_measure: true,
        may_be_empty: false,
        is_definition_compared: true,
        renames: None,
        is_change_told: true,
        progress: StageProgress::unrecorded(),
    };
    let is_source = two.definition.name()? == archive.header().collection;
    let found = compare_ends(session, one, two, &wanted, &StrictJudge).await?;
    // Only a comparison with the archive's own source is recorded, because a collection that was restored from the
    // archive equals it, whatever it lacks.
    if found.exit_code() == 0
        && archive.is_ours()
        && is_source
        && let Err(error) = record::clear_recorded_difference(&archive)
    {
        session.warn(&format!(
            "the comparison is not recorded beside the archive: {error}"
        ));
    }
    Ok(found)
}

/// The options with which a backup compares its archive with the collection.
pub(crate) struct BackupComparison {
    /// True if the schema, aliases and tenants are compared as well as the objects. False if applications may have
    /// changed them since the backup began.
    pub must_be_still: bool,
    pub progress: StageProgress,
}

/// Runs `--verify` for a backup: compares its archive with the collection as it is now, and explains the differences
/// that are newer than the backup.
pub(crate) async fn verify_backup(
    session: &Session,
    archive: Archive,
    client: &Client,
    since: &SinceBackup,
    folder: &Arc<JobFolder>,
    source: Option<InspectedCollection>,
    rules: BackupComparison,
) -> Result<Comparison> {
    let name = archive.header().collection.clone();
    let one = InspectedEnd::from_archive(archive);
    let mut two = match source {
        Some(source) => InspectedEnd::from_inspected_collection(source),
        None => InspectedEnd::from_live_collection(session, client, &name).await?,
    };
    // Undo the block's settings in the schema, because writes may still be blocked for a clear that follows.
    two.definition = blocked_writes::schema_before_block(folder, two.definition)?;
    if let Some(presence) = &since.presence {
        two.adapt_to_tenant_changes(presence, folder);
    }
    let policy = session.context().policy;
    two.limit_to_other_archive_selection(&one, since.ids.as_ref(), &policy)
        .await?;
    let wanted = ComparisonOptions {
        limit: NAMED,
        skip_inactive: true,
        selection: Selection::default(),
        is_archive_the_measure: true,
        may_be_empty: true,
        is_definition_compared: rules.must_be_still,
        renames: None,
        is_change_told: false,
        progress: rules.progress,
    };
    compare_ends(session, one, two, &wanted, since).await
}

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
    /// True if `--on-conflict` may have kept existing objects that differ from those in the archive.
    pub keeps: bool,
    /// For a finished job, the time from which every write is that of another program, in Unix milliseconds by the
    /// server's clock. An object that was updated since may differ from the archive.
    pub ended: Option<i64>,
}

/// Compares the restored objects with the archive, before activated tenants are deactivated.
pub(crate) async fn verify_restore(
    session: &Session,
    part: RestoredPart<'_>,
) -> Result<Comparison> {
    verify_restore_activating_tenants(session, part, None, StageProgress::unrecorded()).await
}

/// Compares the restored objects with the archive like [`verify_restore`], but activates the tenants in `to_activate`
/// in order to read them, and continues from the steps recorded in `progress`.
pub(crate) async fn verify_restore_activating_tenants(
    session: &Session,
    mut part: RestoredPart<'_>,
    to_activate: Option<TenantsToActivate>,
    progress: StageProgress,
) -> Result<Comparison> {
    let judge = RestoreJudge {
        rejected: std::mem::take(&mut part.rejected),
        merged: part.merged,
        keeps: part.keeps,
        ended: part.ended,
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
        match self
            .began
            .filter(|_| self.is_repeated.load(Ordering::Relaxed))
        {
            Some(began) => Version::from_update_time(times.updated, began),
            None => Version::Updated(times.updated),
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

/// Changes the kind of an error from `SourceRefused` to `TargetRefused`, and leaves other errors as they are. A
/// comparison reads every collection as a source, even the target of a restore or a copy.
pub(crate) fn as_target_error(error: Error) -> Error {
    match error.kind() {
        Kind::SourceRefused => error.with_kind(Kind::TargetRefused),
        _ => error,
    }
}

/// The explanation for objects that only the archive has. With every other explanation of a backup, the archive lacks
/// the object or has an earlier version.
pub(crate) const DELETED_SINCE: &str = "objects deleted after the start of the backup";

/// True if an object was created at or after `since`. With a filter, an object that was updated since counts too,
/// because it may match only after that change.
pub(super) fn is_object_new_since(times: Times, since: i64, is_filtered: bool) -> bool {
    times.created >= since || is_filtered && times.updated >= since
}

/// The facts about a backup, such as its start time, by which a comparison explains the differences between the archive
/// and the collection that have arisen since.
#[derive(Default)]
pub(crate) struct SinceBackup {
    /// The ids that the backup has selected with `--ids`, if any.
    pub ids: Option<IdSet>,
    /// True if the backup has selected objects by a filter.
    pub is_filtered: bool,
    /// The objects that the backup could not read.
    pub rejected: BTreeSet<Key>,
    /// When the backup started, in Unix milliseconds by the server's clock.
    pub started: i64,
    /// True if the backup has read the current version of every object; false if it may have read one from a stale
    /// replica.
    pub has_true_versions: bool,
    /// The record of the objects that the archive lacks and whose absence the comparison cannot explain.
    pub lacking: LackingObjects,
    pub presence: Option<Arc<TenantStateTracker>>,
}

/// The error for a collection that was deleted or re-created after the backup: a comparison would prove nothing.
pub(crate) fn recreated_source_error(why: &str) -> Error {
    Error::new(Kind::SourceRefused, why.to_owned())
}

impl SinceBackup {
    /// True if a write with this time may have been stored after the backup started: the time is known, and is not
    /// earlier than [`SLOWEST_WRITE`] before that start.
    fn may_postdate_backup_start(&self, time: i64) -> bool {
        time > 0 && time >= self.started - SLOWEST_WRITE
    }

    fn is_in_unreadable_tenant(&self, key: &Key) -> bool {
        let obstacle = self
            .presence
            .as_ref()
            .and_then(|it| it.obstacle_to_reading_tenant(&key.tenant));
        matches!(obstacle, Some(TenantObstacle::Unreadable(_)))
    }

    /// Returns the reason why a difference is not a fault of the backup; `None` if there is no such reason. `times` are
    /// the object's times in the archive and in the collection.
    pub fn reason_difference_is_harmless(
        &self,
        change: Change,
        key: &Key,
        times: [Option<Times>; 2],
    ) -> Option<&'static str> {
        match self.classify_with_both_times(change, key, times) {
            Judgement::Explained(why) => Some(why),
            Judgement::Differs | Judgement::Ignored => None,
        }
    }
}

impl Judge for SinceBackup {
    fn objects_missing_from_archive(&self) -> Option<&LackingObjects> {
        Some(&self.lacking)
    }

    fn classify_with_both_times(
        &self,
        change: Change,
        key: &Key,
        times: [Option<Times>; 2],
    ) -> Judgement {
        self.lacking.record_difference(key);
        match (self.classify_difference(change, key, times[1]), times) {
            // The backup has read an earlier version, so the recent version in the collection was stored after that
            // read.
            (Judgement::Differs, [Some(then), Some(now)])
                if self.has_true_versions
                    && then.updated != now.updated
                    && self.may_postdate_backup_start(now.updated) =>
            {
                Judgement::Explained(LATE)
            }
            (Judgement::Differs, [None, Some(now)]) => {
                let time = if self.is_filtered {
                    now.updated
                } else {
                    now.created
                };
                self.lacking
                    .record_lacking_object(key, self.may_postdate_backup_start(time));
                Judgement::Differs
            }
            (judgement, _) => judgement,
        }
    }

    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement {
        let times = times.unwrap_or_default();
        match change {
            Change::Missing if self.is_in_unreadable_tenant(key) => Judgement::Explained(
                "objects that were not compared, because their tenant was deactivated",
            ),
            Change::Missing => Judgement::Explained(DELETED_SINCE),
            Change::Extra if self.rejected.contains(key) => {
                Judgement::Explained("objects that the backup could not read")
            }
            Change::Extra if is_object_new_since(times, self.started, self.is_filtered) => {
                Judgement::Explained("objects added after the start of the backup")
            }
            Change::Different if times.updated >= self.started => {
                Judgement::Explained("objects changed after the start of the backup")
            }
            _ => Judgement::Differs,
        }
    }
}

pub(super) const KEPT: &str = "existing objects that differ and were kept because of --on-conflict";

struct RestoreJudge {
    computed: ComputedVectors,
    rejected: BTreeSet<Key>,
    merged: bool,
    keeps: bool,
    ended: Option<i64>,
}

impl Judge for RestoreJudge {
    fn allows_repeated_objects(&self) -> bool {
        true
    }

    fn vectors_target_may_compute(&self) -> Option<&ComputedVectors> {
        Some(&self.computed)
    }

    fn classify_difference(&self, change: Change, key: &Key, times: Option<Times>) -> Judgement {
        let is_later = times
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
            Change::Different if self.keeps => Judgement::Explained(KEPT),
            _ => Judgement::Differs,
        }
    }
}

impl Comparison {
    /// Returns the verdict of a job's `--verify`. It is `Different` if an object is missing or wrong. It is
    /// `Incomplete` if something was not compared, or if anything else differs, because nobody can tell when that
    /// changed.
    pub(crate) fn verdict_for_verify_flag(&self) -> Verdict {
        let counts = &self.counts;
        let is_whole =
            counts.differences() == 0 && counts.unreadable == 0 && self.left_out.is_empty();
        match (counts.objects(), is_whole) {
            (0, true) => Verdict::Complete,
            (0, false) => Verdict::Incomplete,
            _ => Verdict::Different,
        }
    }

    /// Describes the result of the comparison for the user, in sentence fragments: first the listed differences, then
    /// the explained ones, and last what was not compared.
    pub(crate) fn describe_findings(&self) -> Vec<String> {
        let counts = &self.counts;
        let mut sentences: Vec<String> = self
            .shown
            .iter()
            .map(|difference| difference.describe_without_values(self.ends))
            .collect();
        let more = counts.differences().saturating_sub(self.shown.len() as u64);
        if more > 0 {
            sentences.push(format!("and {}", counted(more, "more difference")));
        }
        let explained = counts.explained.iter();
        sentences.extend(explained.map(|(why, count)| format!("{why}: {}", grouped(*count))));
        if counts.unreadable > 0 {
            sentences.push(format!(
                "not compared: {}",
                counted(counts.unreadable, "unreadable object")
            ));
        }
        let left_out = self.left_out.iter();
        sentences.extend(left_out.map(|what| format!("not compared: {what}")));
        sentences
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    fn verdict(
        judge: &dyn Judge,
        change: Change,
        id: u128,
        times: Option<(i64, i64)>,
    ) -> &'static str {
        let times = times.map(|(created, updated)| Times { created, updated });
        match judge.classify_difference(change, &Key::of(ObjectId::from_u128(id)), times) {
            Judgement::Differs => "differs",
            Judgement::Explained(_) => "explained",
            Judgement::Ignored => "ignored",
        }
    }

    #[test]
    fn only_objects_newer_than_the_backup_and_rejected_objects_are_explained() {
        let rejected = BTreeSet::from([Key::of(ObjectId::from_u128(9))]);
        let judge = SinceBackup {
            rejected,
            started: 1_000,
            ..SinceBackup::default()
        };
        for (change, id, times, expected) in [
            (Change::Extra, 1, Some((999, 2_000)), "differs"),
            (Change::Extra, 1, Some((1_000, 2_000)), "explained"),
            (Change::Extra, 9, Some((1, 1)), "explained"),
            (Change::Extra, 1, Some((0, 0)), "differs"),
            (Change::Different, 1, Some((1, 999)), "differs"),
            (Change::Different, 1, Some((1, 1_000)), "explained"),
            (Change::Different, 9, Some((1, 999)), "differs"),
            (Change::Missing, 1, None, "explained"),
            (Change::RepeatedInOne, 1, None, "differs"),
        ] {
            assert_eq!(
                verdict(&judge, change, id, times),
                expected,
                "{change} {id} {times:?}"
            );
        }
    }

    #[test]
    fn after_a_restore_only_rejected_objects_are_explained() {
        let judge = |merged| RestoreJudge {
            rejected: BTreeSet::from([Key::of(ObjectId::from_u128(9))]),
            merged,
            keeps: false,
            ended: None,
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
