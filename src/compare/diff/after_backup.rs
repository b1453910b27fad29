//! Compares a new archive with the collection that it was read from: the last step of a backup with `--verify`.
//!
//! The collection keeps changing. A difference with a known reason (the object is newer than the backup, or could not
//! be read and is on record) is counted by that reason and is not a loss.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::end::{InspectedCollection, InspectedEnd};
use super::judge::{Judge, Judgement};
use super::late_writes::{LATE, LackingObjects, SLOWEST_WRITE};
use super::live::NAMED;
use super::report::{Change, Comparison};
use super::{ComparisonOptions, compare_ends};
use crate::archive::{Archive, Selection};
use crate::error::{Error, Kind, Result};
use crate::journal::{JobFolder, StageProgress};
use crate::live::obligations::blocked_writes;
use crate::live::tenants::presence::{TenantObstacle, TenantStateTracker};
use crate::model::{IdSet, Key, Times};
use crate::session::Session;
use crate::weaviate::Client;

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

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::model::ObjectId;

    pub fn verdict(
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
}
