//! `backups check`: does every collection have a good archive that is new enough, and has the last run saved it?

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::{
    self, Absence, Choice, CollectionChoice, Gap, MAX_FALLBACK_SECONDS, is_far_in_future,
    runs_not_superseded,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::Archived;
use crate::inventory::listing::no_archives_error;
use crate::inventory::loss::Shrinkage;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stock::DestinationContents;
use crate::inventory::{Scope, accept_loss_command, describe_run_briefly};
use crate::job::JobId;
use crate::model::Selector;
use crate::printed;
use crate::session::Session;

/// The last good archive of one collection, and whether that archive is recent enough.
pub(crate) struct Freshness {
    /// The name of the collection.
    pub collection: String,
    /// The label or the address of the collection's cluster; empty if no archive names it.
    pub cluster: String,
    /// The last archive that holds the whole collection; `None` if there is none.
    pub last: Option<Archived>,
    /// True if the last archive is new enough.
    pub is_fresh: bool,
    /// The names of the collections in the checked archives. They differ from the checked name if that is an alias.
    pub archived: BTreeSet<String>,
    /// The id of the last run that was to save the collection, if there is no good archive from that run or from a
    /// later time.
    pub missed_by: Option<String>,
    /// A description of the damage in the roles and users that the last run for this collection has saved.
    pub damage: Option<String>,
}

/// The collections and the cluster that `backups check` judges.
#[derive(Default)]
pub(crate) struct CheckedScope {
    pub scope: Scope,
    /// The cluster whose archives are checked if `scope` names no cluster, provided that the destination has archives
    /// of it.
    pub own_server: Option<String>,
    pub exclude: Vec<String>,
}

/// The result of `backups check` for each collection and cluster in the scope. An archive is fresh if it is at most
/// `max_age` old at the time `now`.
pub(crate) fn check_fresh(
    session: &Session,
    from: &Path,
    CheckedScope {
        scope,
        own_server,
        exclude,
    }: &CheckedScope,
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<Freshness>> {
    let mut stock = DestinationContents::read_for_choice(session, from)?;
    stock.load_aliases_for_unknown_names(None, scope.collections.iter().map(String::as_str))?;
    let holdings = &stock.holdings;
    stock.listing.warn_of_unusable_archives(session);
    if holdings.archives.is_empty() && holdings.runs.is_empty() && scope.collections.is_empty() {
        let error = no_archives_error(&*stock.storage);
        return Err(stock.listing.hint_at_unlisted(&*stock.storage, error));
    }

    let selector = Selector {
        names: scope.collections.clone(),
        all: scope.collections.is_empty(),
        exclude: exclude.clone(),
        with_references: false,
    };
    let mut servers = BTreeSet::from_iter(holdings.servers());
    servers.extend(holdings.runs.iter().map(|run| run.cluster.as_str()));
    let own = own_server.as_deref().filter(|it| servers.contains(it));
    if let Some(server) = scope.cluster.as_deref().or(own) {
        servers = BTreeSet::from([server]);
    }
    let choices = Vec::from_iter(
        servers
            .iter()
            .map(|it| catalog::choose_archives_to_restore(holdings, it)),
    );

    // A collection that was never backed up has no fresh archive.
    let as_stale = |error: Error| match error.kind() {
        Kind::NotFound => error.with_kind(Kind::Difference),
        _ => error,
    };
    stock
        .listing
        .check_cluster_has_archives(scope.cluster.as_deref())
        .map_err(as_stale)?;
    stock
        .refuse_unmatched_patterns(&choices, &scope.collections)
        .map_err(|error| as_stale(stock.listing.hint_at_unlisted(&*stock.storage, error)))?;
    let mut all = BTreeMap::new();
    let mut files = BTreeSet::new();
    for choice in &choices {
        let mut selected = choice.selected_collections(&selector);
        selected.retain(|(_, chosen)| !(selector.all && choice.has_name_moved(chosen)));
        for (name, chosen) in &selected {
            stock.check_any_archive_readable(holdings, chosen)?;
            let archives = choice.archives_by_name_or_alias(name).into_iter();
            files.extend(archives.map(|at| &holdings.entry_of_archive(at).file));
            if let Some(Absence::Deleted { run, .. }) = chosen.absence {
                let run = describe_run_briefly(&holdings.runs[run]);
                session.warn(&format!("`{name}` was not on the server during {run}"));
            }
        }

        for it in judge_collection_freshness(session, &stock, choice, &selected, max_age, now)? {
            all.insert((it.collection.clone(), it.cluster.clone()), it);
        }
    }

    // Archives of earlier versions do not name their cluster: any newer one is about the same collection.
    let named = all.keys().filter(|(_, cluster)| !cluster.is_empty());
    let named = BTreeSet::from_iter(named.map(|(collection, _)| collection.clone()));
    all.retain(|(collection, cluster), _| !cluster.is_empty() || !named.contains(collection));

    for group in GroupHistory::for_all_groups(&stock.listing, &*stock.storage, now) {
        if group.any_archive_satisfies(|it| files.contains(&it.file)) {
            group.warn_of_shared_cluster_name(session);
        }
    }
    warn_of_unaccepted_losses(session, &stock, &files);

    if all.is_empty() {
        return Err(
            Error::new(Kind::Difference, "no collection is left to check").with_hint(format!(
                "run `{}` for a list of archives",
                printed::backups_ls()
            )),
        );
    }
    Ok(all.into_values().collect())
}

/// Warns of each loss of objects that nobody has accepted, and that shows in one of the archives with these `files`.
fn warn_of_unaccepted_losses(
    session: &Session,
    stock: &DestinationContents,
    files: &BTreeSet<&String>,
) {
    let mut losses = Vec::from_iter(stock.holdings.losses.losses_protected_from_prune());
    losses.dedup_by_key(|it| it.before);
    for shrinkage in losses
        .into_iter()
        .map(|it| Shrinkage::from_loss(&stock.holdings, it))
    {
        if files.contains(&shrinkage.later.file) {
            let accept = accept_loss_command(&*stock.storage, [&shrinkage.earlier]);
            session.warn(&format!(
                "{shrinkage}; that archive is kept until you run `{accept}`"
            ));
        }
    }
}

pub(crate) fn is_within_max_age(start: Timestamp, max_age: Duration, now: Timestamp) -> bool {
    let age = now.duration_since(start);
    !is_far_in_future(start, now) && (age.is_negative() || age.unsigned_abs() <= max_age)
}

/// Decides for each of the `selected` collections whether its last archive is at most `max_age` old, and whether a run
/// has missed it.
pub(super) fn judge_collection_freshness(
    session: &Session,
    stock: &DestinationContents,
    choice: &Choice<'_>,
    selected: &[(&str, &CollectionChoice<'_>)],
    max_age: Duration,
    now: Timestamp,
) -> Result<Vec<Freshness>> {
    let holdings = &stock.holdings;
    let runs = &stock.holdings.runs;
    let is_recent = |start| is_within_max_age(start, max_age, now);
    let over = ended_or_abandoned_runs(session, choice, is_recent);

    let mut damage = BTreeMap::new();
    for run in runs_not_superseded(over.iter().rev().map(|at| &runs[*at]), |_| true) {
        match run.check_attachments(&*stock.storage) {
            Err(error) if error.kind() == Kind::Difference => {
                damage.insert(&run.id, error.to_string());
            }
            checked => checked?,
        }
    }

    let everything = Selector {
        all: true,
        ..Selector::default()
    };
    let expected = choice.expected_collections(&everything);
    let expected = BTreeSet::from_iter(expected.iter().map(|it| it.chosen.collection));
    // The check also judges the runs: a recent one must have left its archives, and none may name a wrong collection.
    let is_checked = |(name, chosen): &&(&str, &CollectionChoice<'_>)| {
        expected.contains(chosen.collection)
            || chosen.expected_by.map(|at| &runs[at]).is_some_and(|run| {
                is_recent(run.started)
                    || run
                        .find_collection(name)
                        .is_some_and(|it| it.archive.is_none())
            })
    };

    let judge = |(name, chosen): &(&str, &CollectionChoice<'_>)| {
        let archives = choice.archives_by_name_or_alias(name);
        let entries = || {
            archives
                .iter()
                .chain(&chosen.archives)
                .map(|at| holdings.entry_of_archive(*at))
        };
        let meant = chosen.meant_by.iter().rfind(|it| over.contains(it));
        let missed = meant.filter(|run| {
            chosen
                .newest
                .is_none_or(|at| holdings.timeline.is_archive_older_than_run(at, **run))
        });
        let last = chosen.newest.map(|at| stock.listing.archives[at].clone());
        let names_server = !chosen.meant_by.is_empty()
            || chosen.reported_loss.is_some()
            || entries().any(|it| !it.cluster.is_empty());

        Freshness {
            archived: entries().map(|it| it.collection.clone()).collect(),
            missed_by: missed.map(|at| runs[*at].id.clone()),
            damage: meant.and_then(|at| damage.get(&runs[*at].id).cloned()),
            collection: (*name).to_owned(),
            cluster: if names_server { choice.server } else { "" }.to_owned(),
            is_fresh: missed.is_none()
                && last
                    .as_ref()
                    .is_some_and(|it| is_recent(it.entry.timestamp)),
            last,
        }
    };
    Ok(selected.iter().filter(is_checked).map(judge).collect())
}

/// True if the `gap` only means that a run which may still be working has not come to its collection yet. That fails no
/// check of the archives.
pub(super) fn is_awaiting_running_backup(
    session: &Session,
    choice: &Choice<'_>,
    gap: Gap<'_>,
) -> bool {
    let Gap::NotSaved(run) = gap else {
        return false;
    };
    let longest = Duration::from_secs(MAX_FALLBACK_SECONDS.unsigned_abs());
    let is_recent = |start| is_within_max_age(start, longest, Timestamp::now());
    !ended_or_abandoned_runs(session, choice, is_recent).contains(&run)
}

/// Returns the indexes of the runs that will save nothing more unless they are resumed. A run without a recorded end
/// may still work on another machine, so it counts only once the next run has started, it is too old, or it was killed
/// on this machine.
fn ended_or_abandoned_runs(
    session: &Session,
    choice: &Choice<'_>,
    is_recent: impl Fn(Timestamp) -> bool,
) -> BTreeSet<usize> {
    let was_killed_here = |id: &str| {
        let own = JobId::parse(id).ok();
        let own = own.filter(|id| session.state.run_folder_path(id).exists());
        own.is_some_and(|id| matches!(session.state.is_run_locked(&id), Ok(false)))
    };
    let mut over = BTreeSet::new();
    let mut later = BTreeSet::new();
    for (rank, run) in choice.unfiltered_backup_runs_of_server().rev() {
        let is_last = later.insert(&run.selector);
        if run.end.is_some() || !is_last || !is_recent(run.started) || was_killed_here(&run.id) {
            over.insert(rank);
        }
    }
    over
}
