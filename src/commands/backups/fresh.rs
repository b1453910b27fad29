//! `backups check`: does every collection have a good archive that is new enough?

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::commands::backups::archived::Archived;
use crate::commands::backups::listing::{Listing, none_at};
use crate::commands::backups::{Scope, open};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};

/// An archive from the future says that a clock is wrong, so that its age is unknown.
const SKEW: SignedDuration = SignedDuration::from_hours(1);

/// The last good archive of a collection.
#[derive(Clone, Debug)]
pub struct Freshness {
    /// The collection.
    pub collection: String,
    /// The label or the address of its cluster; empty if no archive names it.
    pub cluster: String,
    /// The last archive that holds the whole collection; `None` if there is none.
    pub last: Option<Archived>,
    /// True if it is new enough.
    pub is_fresh: bool,
}

/// The last good archive of each collection and cluster, and whether it is at most `max_age` old at the time `now`.
pub fn check_fresh(
    session: &Session,
    from: &Path,
    scope: &Scope,
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<Freshness>> {
    let storage = open(from, &session.context().policy)?;
    let mut listing = Listing::read(&storage)?;
    listing.warn(session);
    listing.check_readable(&scope.collections)?;
    if listing.archives.is_empty() && scope.collections.is_empty() {
        return Err(none_at(&*storage));
    }
    match listing.narrow(scope) {
        // A collection that was never backed up has no fresh archive.
        Err(error) if error.kind() == Kind::NotFound => {
            return Err(error.with_kind(Kind::Difference));
        }
        outcome => outcome?,
    }
    if listing.archives.is_empty() {
        let cluster = scope.cluster.as_deref().unwrap_or_default();
        let message = format!("there is no archive of cluster `{cluster}`");
        return Err(Error::new(Kind::Difference, message)
            .with_hint("run `elysiactl backups ls --json` to see the cluster of each archive"));
    }
    Ok(judge(listing.archives, max_age, now))
}

fn judge(archives: Vec<Archived>, max_age: Duration, now: Timestamp) -> Vec<Freshness> {
    let mut last: BTreeMap<(String, String), Option<Archived>> = BTreeMap::new();
    for archived in archives {
        let entry = &archived.entry;
        let key = (entry.collection.clone(), entry.cluster.clone());
        let slot = last.entry(key).or_default();
        let is_newer = slot
            .as_ref()
            .is_none_or(|it| it.entry.timestamp <= entry.timestamp);
        if is_newer && entry.is_of_everything() && archived.status().is_good() {
            *slot = Some(archived);
        }
    }
    // Archives of earlier versions do not name their cluster: any newer one is about the same collection.
    let named: Vec<String> = last
        .keys()
        .filter(|(_, cluster)| !cluster.is_empty())
        .map(|(collection, _)| collection.clone())
        .collect();
    last.retain(|(collection, cluster), _| !cluster.is_empty() || !named.contains(collection));
    let judged = last.into_iter().map(|((collection, cluster), last)| {
        let age = last
            .as_ref()
            .map(|it| now.duration_since(it.entry.timestamp));
        let is_new = |age: SignedDuration| {
            age >= -SKEW && (age.is_negative() || age.unsigned_abs() <= max_age)
        };
        Freshness {
            collection,
            cluster,
            is_fresh: age.is_some_and(is_new),
            last,
        }
    });
    judged.collect()
}
