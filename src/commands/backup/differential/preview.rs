//! What a dry run says about a differential: the changes that the update times of active tenants show.

use super::warrants_full_backup;
use crate::commands::backup::{BackupOperation, BackupPlan};
use crate::error::Result;
use crate::event::Plan;
use crate::listing::key_merge::{KeyMerge, Pair};
use crate::listing::keys::Keys;
use crate::live::handle::Fields;

/// For the dry run of a differential: adds the changes since the base to the plan. Returns the number of objects to
/// store; `None` if the backup would be a full one.
pub(in crate::commands::backup) async fn add_changes_to_plan(
    backup: &BackupOperation<'_>,
    planned: &BackupPlan,
    plan: &mut Plan,
) -> Result<Option<u64>> {
    let session = backup.session;
    let seen = &planned.seen;
    let Some(base) = &planned.lineage.base else {
        return Ok(None);
    };
    let index = match planned
        .lineage
        .read_base_index(session, &backup.storage, base)?
    {
        Ok(index) => index,
        Err(why) => {
            plan.field("becomes a full backup", why);
            return Ok(None);
        }
    };
    let source = seen
        .live
        .new_object_source(Fields::Keys, seen.active_tenants().cloned());
    let source = source.only(planned.selection.clone());
    let live = Keys::of(&seen.live.policy, &source).with_page_size(source.keys_at_once());
    let mut pairs = KeyMerge::new(index.entries.after(None), live);
    let mut stored = 0;
    let mut deleted = 0;
    while let Some((key, pair)) = session.stop.cuts_short(pairs.next()).await? {
        match pair {
            Pair::First(_) => deleted += u64::from(!seen.to_activate.contains(&key.tenant)),
            Pair::Second(_) => stored += 1,
            Pair::Both(old, now) => stored += u64::from(old.updated != now.updated),
        }
    }
    plan.number("new or changed objects", stored)
        .number("deleted objects", deleted);
    if warrants_full_backup(stored + deleted, base) {
        plan.field("becomes a full backup", "more than a quarter has changed");
        return Ok(None);
    }
    Ok(Some(stored))
}
