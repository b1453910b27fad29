//! Keeps the remaining objects searchable in the inactive tenants from which a clear has deleted a selection.
//!
//! Until the server's cleanup, searches pass through the deleted nodes of a graph index. A tenant that is loaded again
//! no longer allows that, so the clear's own deactivation can cut the remaining objects off. Only the next activation
//! shows it. Therefore the clear activates these tenants once more, and repairs them as `col check --repair` does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::commands::check::repair_tenants_within_job;
use crate::commands::clear::facts::SearchOutcome;
use crate::count::counted;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::handle::CollectionHandle;
use crate::live::tenants::temporary_activation::tenants_to_deactivate;
use crate::model::Tenant;
use crate::recorded::notes::RESUME_COUNT;
use crate::session::{Session, is_missing_permission_error};

/// The tenants that the job has activated, and that may have lost some of their objects but not all. `before` has the
/// counts after their activation in this attempt, and `after` those at the end.
pub(super) fn thinned_tenants(
    live: &CollectionHandle,
    folder: &JobFolder,
    before: Option<&BTreeMap<Tenant, u64>>,
    after: &BTreeMap<Tenant, u64>,
) -> Result<BTreeSet<String>> {
    // An earlier attempt may have deleted objects before they were counted.
    let is_resumed = RESUME_COUNT.is_in(&folder.state()?);
    let is_thinned = |name: &String| {
        let tenant = Tenant::named(name);
        let left = after.get(&tenant);
        left.is_some_and(|it| *it > 0)
            && (is_resumed || before.and_then(|it| it.get(&tenant)) != left)
    };
    let activated = tenants_to_deactivate(folder, &live.client, &live.name)?;
    Ok(activated.into_iter().filter(is_thinned).collect())
}

/// Searches for every object of these `tenants`, which the job has deactivated, and has the missed ones indexed again.
/// Safe to repeat.
pub(super) async fn make_tenants_searchable(
    session: &Session,
    live: &CollectionHandle,
    folder: &Arc<JobFolder>,
    tenants: &BTreeSet<String>,
) -> Result<SearchOutcome> {
    let mut outcome = SearchOutcome::default();
    match repair_tenants_within_job(session, live, folder, tenants).await {
        Ok(report) => {
            if report.mended > 0 {
                outcome.notes.push(format!(
                    "indexed again, because searches missed them after the deletion: {}",
                    counted(report.mended, "object")
                ));
            }
            outcome.notes.extend(report.describe_what_is_left());
            outcome.is_incomplete = report.has_unrepaired_faults();
        }
        // A resume with the same key could never end the job.
        Err(error) if is_missing_permission_error(&error) => {
            outcome.notes.push(format!(
                "the indexes of the inactive tenants cannot be repaired: {}",
                error.message()
            ));
            outcome.is_incomplete = true;
        }
        Err(error) => return Err(error),
    }
    Ok(outcome)
}
