//! `backups check`: does every collection have a good archive that is new enough, and has the last run saved it?

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::{Entry, RunMember, RunRecord, is_in_future};
use crate::commands::inventory::alias_tag::stored_name;
use crate::commands::inventory::archived::Archived;
use crate::commands::inventory::choice::describe;
use crate::commands::inventory::history::GroupHistory;
use crate::commands::inventory::listing::{Listing, none_at};
use crate::commands::inventory::runs::{Runs, current};
use crate::commands::inventory::{Scope, open};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::model::Selector;
use crate::storage::Storage;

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

/// A collection as `backups check` judges it.
pub(crate) struct CheckedCollection {
    pub freshness: Freshness,
    /// The collections in its archives, which differ from its name if that is an alias.
    pub archived: BTreeSet<String>,
    /// The id of the last run that has meant it, if there is no good archive from that run or from a later time.
    pub missed_by: Option<String>,
    /// The damage in the roles and users of that run.
    pub damage: Option<String>,
}

/// The last good archive of each collection and cluster, and whether it is at most `max_age` old at the time `now`.
pub fn check_fresh(
    session: &Session,
    from: &Path,
    scope: &Scope,
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<Freshness>> {
    let checked = check_collections(session, from, scope, &[], max_age, now)?;
    Ok(checked.into_iter().map(|it| it.freshness).collect())
}

/// Like [`check_fresh`], without the collections that `exclude` selects.
pub(crate) fn check_collections(
    session: &Session,
    from: &Path,
    scope: &Scope,
    exclude: &[String],
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<CheckedCollection>> {
    let storage = open(from, &session.context().policy)?;
    let runs = Runs::read(session, &*storage, scope.cluster.as_deref())?;
    let mut listing = Listing::read(&storage)?;
    listing.warn(session);
    if listing.archives.is_empty() && runs.0.is_empty() && scope.collections.is_empty() {
        listing.check_readable(&[])?;
        return Err(none_at(&*storage));
    }
    listing.file_under_aliases(&[&scope.collections[..], exclude]);
    let mut exclude = exclude.to_vec();
    if scope.collections.is_empty() {
        exclude.extend(listing.superseded());
    }
    let selector = Selector {
        names: scope.collections.clone(),
        all: scope.collections.is_empty(),
        exclude,
        with_references: false,
    };
    listing.exclude(&selector.exclude);
    listing.check_readable(&scope.collections)?;
    // A collection that was never backed up has no fresh archive.
    let as_stale = |error: Error| match error.kind() {
        Kind::NotFound => error.with_kind(Kind::Difference),
        _ => error,
    };
    listing
        .check_cluster(scope.cluster.as_deref())
        .map_err(as_stale)?;
    listing.narrow(scope).map_err(as_stale)?;
    for group in GroupHistory::all(&listing, &*storage, now) {
        group.warn_of_sources(session);
        group.warn_of_losses(session);
    }
    let all = judge_collections(
        session,
        &*storage,
        &runs,
        listing.archives,
        &selector,
        max_age,
        now,
    )?;
    if all.is_empty() {
        return Err(
            Error::new(Kind::Difference, "no collection is left to check")
                .with_hint("run `elysiactl backups ls` for a list of archives"),
        );
    }
    Ok(all)
}

pub(super) fn is_recent(start: Timestamp, max_age: Duration, now: Timestamp) -> bool {
    let age = now.duration_since(start);
    !is_in_future(start, now) && (age.is_negative() || age.unsigned_abs() <= max_age)
}

/// Judges the collections of these archives, and the selected ones that the runs were to save.
pub(super) fn judge_collections(
    session: &Session,
    storage: &dyn Storage,
    runs: &Runs,
    archives: Vec<Archived>,
    selector: &Selector,
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<CheckedCollection>> {
    let is_recent = |start| is_recent(start, max_age, now);
    let over = runs_that_are_over(session, runs, is_recent);
    let mut damage = BTreeMap::new();
    for run in current(over.iter().copied(), |_| true) {
        match run.check_attachments(storage) {
            Err(error) if error.kind() == Kind::Difference => {
                drop(damage.insert(&run.id, error.to_string()))
            }
            checked => checked?,
        }
    }
    let mut all = good_archives(archives);
    for run in current(runs.whole(), |_| true) {
        // The archives of an old run may have been retired.
        let is_expected = |it: &&RunMember| it.archive.is_none() || is_recent(run.started);
        for member in run.collections.iter().filter(is_expected) {
            if selector.selects(&member.name) {
                all.entry((member.name.clone(), run.cluster.clone()))
                    .or_default();
            }
        }
    }
    let judge = |((collection, cluster), mut archives): ((String, String), Vec<Archived>)| {
        let archived = archives
            .iter()
            .map(|it| stored_name(&it.entry).to_owned())
            .collect();
        // An archive from the future does not hide a recent one.
        let recent = archives
            .iter()
            .rposition(|it| is_recent(it.entry.timestamp));
        archives.truncate(recent.map_or(usize::MAX, |at| at + 1));
        let last = archives.pop();
        let entry = last.as_ref().map(|it| &it.entry);
        if let Some(entry) = entry {
            warn_if_vanished(session, runs, entry);
        }
        let meant = over
            .iter()
            .find(|run| run.cluster == cluster && run.member(&collection).is_some());
        let missed = meant.filter(|run| entry.is_none_or(|entry| runs.is_before(entry, run)));
        let is_fresh = missed.is_none() && entry.is_some_and(|it| is_recent(it.timestamp));
        CheckedCollection {
            archived,
            missed_by: missed.map(|run| run.id.clone()),
            damage: meant.and_then(|run| damage.get(&run.id).cloned()),
            freshness: Freshness {
                collection,
                cluster,
                last,
                is_fresh,
            },
        }
    };
    Ok(all.into_iter().map(judge).collect())
}

/// The runs that will save nothing more unless they are resumed, newest first. A run without an end may still work on
/// another machine, until the next one starts or it is too old.
fn runs_that_are_over<'a>(
    session: &Session,
    runs: &'a Runs,
    is_recent: impl Fn(Timestamp) -> bool,
) -> Vec<&'a RunRecord> {
    let was_killed_here = |run: &RunRecord| {
        let own = JobId::parse(&run.id).ok();
        let own = own.filter(|id| session.state.run_folder(id).exists());
        own.is_some_and(|id| matches!(session.state.is_run_locked(&id), Ok(false)))
    };
    let (mut over, mut later) = (Vec::new(), BTreeSet::new());
    for run in runs.whole() {
        let is_last = later.insert((&run.cluster, &run.selector));
        if run.end.is_some() || !is_last || !is_recent(run.started) || was_killed_here(run) {
            over.push(run);
        }
    }
    over
}

/// The good archives of the whole collection, oldest first, for each collection and cluster that has any archive.
fn good_archives(archives: Vec<Archived>) -> BTreeMap<(String, String), Vec<Archived>> {
    let mut all: BTreeMap<(String, String), Vec<Archived>> = BTreeMap::new();
    for archived in archives {
        let entry = &archived.entry;
        let good = all
            .entry((entry.collection.clone(), entry.cluster.clone()))
            .or_default();
        if entry.is_of_everything() && archived.status().is_good() {
            good.push(archived);
        }
    }
    // Archives of earlier versions do not name their cluster: any newer one is about the same collection.
    let named: Vec<String> = all
        .keys()
        .filter(|(_, cluster)| !cluster.is_empty())
        .map(|(collection, _)| collection.clone())
        .collect();
    all.retain(|(collection, cluster), _| !cluster.is_empty() || !named.contains(collection));
    all
}

fn warn_if_vanished(session: &Session, runs: &Runs, last: &Entry) {
    if let Some(run) = runs.vanished_before(last) {
        let name = &last.collection;
        session.warn(&format!(
            "`{name}` was not on the server during {}",
            describe(run)
        ));
    }
}
