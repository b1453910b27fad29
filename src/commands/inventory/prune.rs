//! `backups prune`: deletes the archives that the retention policy does not keep.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;

use crate::catalog::{self, Candidate, Group, Policy, Reason, Removal, RestorePointRole};
use crate::commands::inventory::archived::{Archived, Status};
use crate::commands::inventory::listing::{Listing, map_on_threads};
use crate::commands::inventory::points::remove_obsolete_restore_marks;
use crate::commands::inventory::runs::prune_run_records;
use crate::commands::inventory::source_history::GroupHistory;
use crate::commands::inventory::stock::DestinationContents;
use crate::commands::inventory::{Scope, open_existing_destination, protected};
use crate::commands::session::Session;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::event::Event;
use crate::printed;
use crate::storage::{Storage, is_locked, old_revisions};

/// What `backups prune` was asked for.
#[derive(Clone, Debug)]
pub struct PruneRequest {
    /// The destination whose archives are pruned.
    pub from: PathBuf,
    /// The archives that are judged; all others are kept.
    pub scope: Scope,
    /// The names of archives whose groups are pruned; empty means all groups. The named archives themselves are always
    /// kept.
    pub groups_of: Vec<String>,
    /// The policy that says which archives of each group are kept.
    pub policy: Policy,
}

/// What a prune does with an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The policy keeps the archive, for these reasons.
    Kept(Vec<Reason>),
    /// The policy does not keep the archive, but something else still needs it. The text says what.
    Needed(String),
    /// The archive is kept without being judged, because somebody has renamed or copied it.
    Renamed,
    /// The archive is deleted.
    Deleted,
}

/// An archive, and what a prune does with it.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The archive that was judged.
    pub archived: Archived,
    /// Whether the archive is kept or deleted, and why.
    pub fate: Fate,
}

/// The plan of a prune: which archives it would keep and which it would delete.
#[derive(Debug)]
pub struct PrunePlan {
    /// The decision for each archive, sorted by collection and time.
    pub verdicts: Vec<Verdict>,
    /// The names of the archives that earlier prunes have begun to delete, and of which some files are left.
    pub leftovers: Vec<String>,
}

impl PrunePlan {
    /// The archives that are deleted.
    pub fn deleted(&self) -> impl Iterator<Item = &Archived> {
        let deleted = self.verdicts.iter().filter(|it| it.fate == Fate::Deleted);
        deleted.map(|it| &it.archived)
    }
}

/// What a prune has done.
#[derive(Debug, Default)]
pub struct PrunedArchives {
    /// The deleted archives.
    pub deleted: Vec<Archived>,
    /// The number of deleted archives of which some files are left, for a later prune to delete.
    pub later: usize,
    /// The number of archives that another process has deleted at the same time.
    pub by_others: usize,
}

/// Decides what a prune at the time `now` would delete. Deletes nothing.
pub fn plan_prune(session: &Session, request: &PruneRequest, now: Timestamp) -> Result<PrunePlan> {
    plan_prune_with_policy(session, request, Some(&request.policy), now)
}

/// Plans a prune like [`plan_prune`], for collections that no longer exist. No policy applies, so only archives that
/// are renamed or in use are kept.
pub(crate) fn plan_deleted_collections_prune(
    session: &Session,
    request: &PruneRequest,
    now: Timestamp,
) -> Result<PrunePlan> {
    plan_prune_with_policy(session, request, None, now)
}

/// Plans to delete only the archive that a user names. Refuses one that a prune with the policy of `request` must keep.
pub(crate) fn plan_single_archive_removal(
    session: &Session,
    request: &PruneRequest,
    wanted: &str,
    now: Timestamp,
) -> Result<PrunePlan> {
    let mut stock = DestinationContents::read(session, &request.from)?;
    stock.listing.warn_of_unusable_archives(session);
    if stock
        .listing
        .unreadable
        .iter()
        .any(|(file, _)| file == wanted)
    {
        let message = format!(
            "archive `{wanted}` cannot be opened, so it may hold the last copy of something"
        );
        let hint = format!(
            "if nothing of it is needed, delete `{}` by hand",
            stock.storage.path(wanted).display()
        );
        return Err(Error::new(Kind::Usage, message)
            .with_kept("nothing was deleted")
            .with_hint(hint));
    }
    let file = stock
        .find_named_archive(session, wanted)?
        .entry
        .file
        .clone();
    let needed = archives_needed_for_restore(session, &stock)?;
    let (storage, mut listing) = (stock.storage.clone(), stock.take_listing());
    listing.relabel_alias_backups(&[]);
    let named = listing
        .archives
        .iter()
        .find(|it| it.entry.file == file)
        .cloned();
    let named = named.ok_or_else(|| Error::new(Kind::NotFound, "the archive is missing"))?;
    listing
        .archives
        .retain(|it| it.entry.group() == named.entry.group());
    let is_replaced =
        !named.status().is_good() && listing.archives.iter().any(|it| it.status().is_good());
    let mut fates = fates_by_policy(
        session,
        &*storage,
        Some(&request.policy),
        (&listing, &needed),
        now,
    );
    for (archived, fate) in listing.archives.iter().zip(&mut fates) {
        if *archived != named {
            *fate = Fate::Kept(Vec::new());
        } else if is_replaced && *fate == Fate::Kept(vec![Reason::Newest]) {
            *fate = Fate::Deleted;
        }
    }
    keep_needed_holders(&stock, &listing, &mut fates)?;
    let verdicts = decide_final_fates(session, &*storage, request, fates, listing, now)?;
    let why = match verdicts
        .iter()
        .find(|it| it.archived == named)
        .map(|it| &it.fate)
    {
        Some(Fate::Needed(why)) => why.as_str(),
        Some(Fate::Renamed) => "somebody has renamed or copied it",
        Some(Fate::Kept(why)) if why.contains(&Reason::Tag) => "it has a tag that is kept",
        Some(Fate::Kept(_)) => "it is the last complete or the last verified one",
        Some(Fate::Deleted) | None => {
            storage.check_permitted()?;
            return Ok(PrunePlan {
                verdicts,
                leftovers: Vec::new(),
            });
        }
    };
    let message = format!("archive `{}` is protected: {why}", named.entry.file);
    Err(Error::new(Kind::Usage, message).with_kept("nothing was deleted"))
}

fn plan_prune_with_policy(
    session: &Session,
    request: &PruneRequest,
    policy: Option<&Policy>,
    now: Timestamp,
) -> Result<PrunePlan> {
    let mut stock = DestinationContents::read(session, &request.from)?;
    let needed = archives_needed_for_restore(session, &stock)?;
    if let Some(others) = request
        .scope
        .cluster
        .as_ref()
        .and_then(|own| stock.other_clusters_message(own))
    {
        session.reporter.event(&Event::Note(&others));
    }
    let (storage, mut listing) = (stock.storage.clone(), stock.take_listing());
    listing.warn_of_unusable_archives(session);
    listing.warn_if_empty(session, &*storage);
    listing.relabel_alias_backups(&request.scope.collections);
    listing.retain_archives_in_scope(&request.scope)?;
    if !request.groups_of.is_empty() {
        let is_named = |it: &&Archived| request.groups_of.contains(&it.entry.file);
        let named = listing.archives.iter().filter(is_named);
        let groups: BTreeSet<Group> = named.map(|it| it.entry.group()).collect();
        listing
            .archives
            .retain(|it| groups.contains(&it.entry.group()));
    }
    let leftovers = catalog::leftovers(listing.names.keys().map(String::as_str));
    check_keep_tags_exist(session, request, &listing)?;
    let mut fates = fates_by_policy(session, &*storage, policy, (&listing, &needed), now);
    keep_needed_holders(&stock, &listing, &mut fates)?;
    let verdicts = decide_final_fates(session, &*storage, request, fates, listing, now)?;
    if verdicts.iter().any(|verdict| verdict.fate == Fate::Deleted) {
        storage.check_permitted()?;
    }
    Ok(PrunePlan {
        verdicts,
        leftovers,
    })
}

/// Returns the names of the archives that a restore of collections, or of roles and users, needs, each with the reason.
fn archives_needed_for_restore(
    session: &Session,
    stock: &DestinationContents,
) -> Result<BTreeMap<String, String>> {
    let mut needed =
        BTreeMap::from_iter(catalog::archives_of_vanished_access(&stock.holdings.runs));
    needed.extend(stock.archives_to_keep(session)?);
    Ok(needed)
}

/// Warns of each `--keep-tag` that no judged archive has. Fails if no tag matches and the policy has no other rule,
/// because a misspelled tag would then delete every archive but the last.
fn check_keep_tags_exist(
    session: &Session,
    request: &PruneRequest,
    listing: &Listing,
) -> Result<()> {
    let tags = &request.policy.tags;
    let existing = BTreeSet::from_iter(listing.archives.iter().flat_map(|it| &it.entry.tags));
    let unknown = Vec::from_iter(tags.iter().filter(|tag| !existing.contains(tag)));
    let only_tags = Policy {
        tags: tags.clone(),
        ..Policy::default()
    };
    if !tags.is_empty() && unknown.len() == tags.len() && request.policy == only_tags {
        let message = format!(
            "--keep-tag `{}` matches no archive, and there is no other rule",
            tags.join(",")
        );
        return Err(Error::new(Kind::NotFound, message)
            .with_kept("nothing was deleted")
            .with_hint(format!(
                "`{}` shows the tags; to keep archives without a tag, add a rule such as \
                 --keep-last",
                printed::backups_ls()
            )));
    }
    // A scheduled backup names its tags before any archive has them.
    for tag in unknown.iter().filter(|_| request.groups_of.is_empty()) {
        session.warn(&format!("--keep-tag `{tag}` matches no archive"));
    }
    Ok(())
}

/// Decides for each archive of the listing whether the retention policy and the history of its group keep it. `needed`
/// has the archives that a restore needs, which are kept too.
fn fates_by_policy(
    session: &Session,
    storage: &dyn Storage,
    policy: Option<&Policy>,
    (listing, needed): (&Listing, &BTreeMap<String, String>),
    now: Timestamp,
) -> Vec<Fate> {
    let unjudged = |it: &Archived| {
        if it.entry.has_given_name() {
            Fate::Deleted
        } else {
            Fate::Renamed
        }
    };
    let mut fates: Vec<Fate> = listing.archives.iter().map(unjudged).collect();
    if let Some(policy) = policy {
        for (archived, fate) in listing.archives.iter().zip(&mut fates) {
            if let Some(why) = needed
                .get(&archived.entry.file)
                .filter(|_| *fate == Fate::Deleted)
            {
                *fate = Fate::Needed(why.clone());
            }
        }
        for group in GroupHistory::for_all_groups(listing, storage, now) {
            group.warn_of_shared_cluster_name(session);
            let mut held = group.protected_archives(session);
            for places in group.interchangeable_archive_lists() {
                mark_kept_by_policy(listing, &places, policy, &mut fates);
                held.extend(protected::kept_against_key_loss(
                    &listing.archives,
                    &places,
                    &listing.outlines,
                ));
            }
            for (at, why) in held {
                if fates[at] == Fate::Deleted {
                    fates[at] = Fate::Needed(why);
                }
            }
        }
    }
    fates
}

/// Changes `fates` so that the holders of the archives that stay are kept, too, and the earlier copies of tenants that
/// have just shrunk. Archives that are not in the `listing` are not judged, and so they stay.
fn keep_needed_holders(
    stock: &DestinationContents,
    listing: &Listing,
    fates: &mut [Fate],
) -> Result<()> {
    let (holdings, lists) = (&stock.holdings, |at| stock.read_archive_tenants(at));
    let judged = listing.archives.iter().zip(fates);
    let deleted = judged.filter(|it| *it.1 == Fate::Deleted);
    let mut deleted = BTreeMap::from_iter(deleted.map(|(it, fate)| (&it.entry.file, fate)));
    let all = 0..holdings.archives.len();
    let kept = all.filter(|at| !deleted.contains_key(&holdings.entry_of_archive(*at).file));
    let kept = BTreeSet::from_iter(kept);
    for place in holdings.archives_around_recent_shrinkage(&kept) {
        let why = "a tenant may have shrunk, and the resting ones may yet show a loss";
        if let Some(fate) = deleted.get_mut(&holdings.entry_of_archive(place).file) {
            **fate = Fate::Needed(why.to_owned());
        }
    }
    for (place, role) in holdings.archives_needed_by_restore_points(&kept, &lists)? {
        let why = match role {
            RestorePointRole::Holder => "newer archives have left out some of its tenants",
            RestorePointRole::EndsSearch => {
                "it shows that a tenant of an older archive was deleted"
            }
        };
        if let Some(fate) = deleted.get_mut(&holdings.entry_of_archive(place).file) {
            **fate = Fate::Needed(why.to_owned());
        }
    }
    Ok(())
}

/// The final decision for each archive of `listing`. Beyond the `fates` so far, it keeps what is in use, locked, or the
/// base of an archive that stays.
fn decide_final_fates(
    session: &Session,
    storage: &dyn Storage,
    request: &PruneRequest,
    mut fates: Vec<Fate>,
    listing: Listing,
    now: Timestamp,
) -> Result<Vec<Verdict>> {
    let Listing {
        archives,
        outlines,
        unreadable,
        ..
    } = listing;
    let jobs = UnfinishedJobs::read(session)?;
    let used = catalog::used(storage)?;
    for (archived, fate) in archives.iter().zip(&mut fates) {
        if *fate != Fate::Deleted {
            continue;
        }
        let file = &archived.entry.file;
        let needed = match jobs.describe_job_needing_archive(file) {
            Some(job) => Some(job),
            None if request.groups_of.contains(file) => Some("this command has made it".to_owned()),
            None if used.contains(file) => catalog::reader_of(storage, file, now)?,
            None => None,
        };
        if let Some(needed) = needed {
            *fate = Fate::Needed(needed);
        }
    }
    keep_locked_archives(storage, &archives, &mut fates, now)?;
    let deleted = archives
        .iter()
        .zip(&fates)
        .filter(|it| *it.1 == Fate::Deleted);
    let bases = protected::bases_needed_by_differentials(
        &outlines,
        &unreadable,
        &deleted.map(|it| it.0.entry.file.as_str()).collect(),
    );
    for (archived, fate) in archives.iter().zip(&mut fates) {
        if let Some(dependant) = bases.get(archived.entry.file.as_str())
            && *fate == Fate::Deleted
        {
            *fate = Fate::Needed(format!("the base of `{dependant}`"));
        }
    }
    let verdicts = archives.into_iter().zip(fates);
    Ok(verdicts
        .map(|(archived, fate)| Verdict { archived, fate })
        .collect())
}

/// Marks in `fates` those of the archives at the indexes `places` that the retention policy keeps. These archives must
/// be able to replace each other.
fn mark_kept_by_policy(listing: &Listing, places: &[usize], policy: &Policy, fates: &mut [Fate]) {
    let is_repeat = |it: &Archived| listing.has_hidden_file(catalog::REPEATED, &it.entry.file);
    let archives = places.iter().map(|at| &listing.archives[*at]);
    let complete = archives.clone().filter(|it| it.status().is_good());
    let newest_first = Vec::from_iter(complete.rev());
    // A restart loop may make an archive every half hour. Beyond the newest ones, its first and its last one are enough.
    let pairs = newest_first
        .windows(2)
        .skip(policy.last.saturating_sub(1) as usize);
    let in_between = pairs.filter(|pair| pair.iter().copied().all(is_repeat));
    let in_between = BTreeSet::from_iter(in_between.map(|pair| &pair[1].entry.file));
    let policy = Policy {
        last: count_archives_of_last_runs(policy.last, newest_first.iter().copied().map(is_repeat)),
        ..policy.clone()
    };
    let reasons = policy.reasons(&archives.map(to_retention_candidate).collect::<Vec<_>>());
    for (at, mut why) in places.iter().zip(reasons) {
        why.retain(|it| {
            *it != Reason::Last || !in_between.contains(&listing.archives[*at].entry.file)
        });
        if !why.is_empty() {
            fates[*at] = Fate::Kept(why);
        }
    }
}

/// Changes `fates` so that archives under an object lock are kept. A versioned bucket would accept their deletion, hide
/// them, and free nothing.
fn keep_locked_archives(
    storage: &dyn Storage,
    archives: &[Archived],
    fates: &mut [Fate],
    now: Timestamp,
) -> Result<()> {
    let deleted = (0..fates.len()).filter(|at| fates[*at] == Fate::Deleted);
    let deleted: Vec<usize> = deleted.collect();
    let look = |at: usize| catalog::archive_object_lock_expiry(storage, &archives[at].entry.file);
    for (place, until) in map_on_threads(storage, &deleted, look) {
        let why = match until?.filter(|until| *until > now) {
            None => continue,
            Some(until) if until == Timestamp::MAX => "locked by a legal hold".to_owned(),
            Some(until) => format!("locked by the store until {until:.0}"),
        };
        fates[deleted[place]] = Fate::Needed(why);
    }
    Ok(())
}

/// Returns the number of archives that the last `runs` runs have made. `are_repeats` says for each archive, newest
/// first, whether it only repeats an earlier archive of its run or restart loop.
fn count_archives_of_last_runs(runs: u32, are_repeats: impl Iterator<Item = bool>) -> u32 {
    let mut count = runs;
    for (is_repeat, place) in are_repeats.zip(0..) {
        if is_repeat && place < count {
            count = count.saturating_add(1);
        }
    }
    count
}

/// The facts about an archive by which the retention policy judges it.
fn to_retention_candidate(archived: &Archived) -> Candidate {
    let status = archived.status();
    Candidate {
        started: archived.entry.timestamp,
        tags: archived.entry.tags.clone(),
        is_complete: status.is_good(),
        is_verified: status == Status::Verified,
    }
}

/// The unfinished jobs of this state directory, each with the text of its state.
struct UnfinishedJobs(Vec<(String, String)>);

impl UnfinishedJobs {
    fn read(session: &Session) -> Result<Self> {
        let mut jobs = Vec::new();
        for listed in session.state.jobs_with_work_left()? {
            // A state that cannot be parsed may still name the archive.
            if listed.state.is_ok_and(|state| state.is_done) {
                continue;
            }
            let path = session.state.folder(&listed.id).join("state.json");
            // A job that cannot be read protects its archives only at the destination, like that of another machine.
            match std::fs::read(&path).doing(|| format!("cannot read `{}`", path.display())) {
                Ok(text) => {
                    jobs.push((listed.id.to_string(), String::from_utf8_lossy(&text).into()))
                }
                Err(error) if error.kind() == Kind::Exhausted => return Err(error),
                Err(_) if matches!(path.try_exists(), Ok(false)) => {}
                Err(error) => session.warn(&format!(
                    "cannot check whether job {} needs an archive: {error}",
                    listed.id
                )),
            }
        }
        Ok(UnfinishedJobs(jobs))
    }

    /// A phrase that names an unfinished job which needs the archive `file`, if there is one. The whole text of each
    /// state is searched, because a job may name its archives in many places, and the names are unique.
    fn describe_job_needing_archive(&self, file: &str) -> Option<String> {
        let file = serde_json::Value::from(file).to_string();
        let file = file.trim_matches('"');
        let job = self.0.iter().find(|(_, state)| state.contains(file));
        job.map(|(id, _)| format!("unfinished job {id}"))
    }
}

/// Deletes the archives that `plan` does not keep, and the files that earlier prunes have left. The plan may be hours
/// old, so an archive that is needed by now is kept. A whole group is kept if another prune has deleted archives of it
/// that this plan keeps.
pub fn prune(
    session: &Session,
    request: &PruneRequest,
    plan: &PrunePlan,
    now: Timestamp,
) -> Result<PrunedArchives> {
    let storage = open_existing_destination(&request.from, &session.context().policy)?;
    let (jobs, changed) = (
        UnfinishedJobs::read(session)?,
        groups_pruned_by_others(&*storage, plan)?,
    );
    for group in &changed {
        session.warn(&format!(
            "no archive of `{}` is deleted, because another process is deleting its archives; run `elysiactl backups prune` again",
            group.collection
        ));
    }
    let mut pruned = PrunedArchives::default();
    let is_unchanged = |it: &&Archived| !changed.contains(&it.entry.group());
    let is_differential = |it: &&Archived| catalog::is_differential_archive_name(&it.entry.file);
    let (differentials, others): (Vec<&Archived>, Vec<&Archived>) = plan
        .deleted()
        .filter(is_unchanged)
        .partition(is_differential);
    let mut remove_all = |deleted: &[&Archived], bases: BTreeMap<&str, &str>| {
        let remove = |archived: &Archived| {
            session.stop.check()?;
            let file = archived.entry.file.as_str();
            let dependant = bases.get(file).map(|it| format!("the base of `{it}`"));
            match jobs.describe_job_needing_archive(file).or(dependant) {
                Some(reader) => Ok(Removal::Read(reader)),
                None => catalog::remove(&*storage, file, now),
            }
        };
        let mut outcome = Ok(());
        for (place, removal) in map_on_threads(&*storage, deleted, remove) {
            match removal {
                Ok(removal) => pruned.record_removal(session, deleted[place], removal),
                Err(error) if is_locked(&error) => session.warn(&format!(
                    "`{}` is kept, because it is still locked: {error}",
                    deleted[place].entry.file
                )),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    };
    let mut outcome = remove_all(&differentials, BTreeMap::new());
    if !others.is_empty() {
        // A differential may have stayed, or may have been made since the plan.
        let left =
            Listing::read_matching_archives(&storage, &[], catalog::is_differential_archive_name);
        let removed = left.and_then(|it| {
            remove_all(
                &others,
                protected::bases_needed_by_differentials(
                    &it.outlines,
                    &it.unreadable,
                    &BTreeSet::new(),
                ),
            )
        });
        outcome = outcome.and(removed);
    }
    for name in &plan.leftovers {
        outcome = outcome.and_then(|()| {
            session.stop.check()?;
            match catalog::remove_rest(&*storage, name, now) {
                Err(error) if is_locked(&error) => {
                    session.warn(&format!("files of `{name}` are still locked: {error}"));
                    Ok(())
                }
                removed => removed.map(drop),
            }
        });
    }
    remove_from_catalogue(session, &storage, &pruned.deleted);
    if outcome.is_ok() {
        remove_obsolete_records(session, request, &storage);
    }
    match (outcome, pruned.deleted.len()) {
        (Ok(()), _) => Ok(pruned),
        (Err(error), 0) => Err(error.with_kept("no archive was deleted")),
        (Err(error), count) => Err(error.with_kept(format!(
            "all archives except {count} that were deleted before the error"
        ))),
    }
}

/// Deletes the records of runs, the marks of restores and the hidden files that no archive needs any more. A failure is
/// only a warning.
fn remove_obsolete_records(session: &Session, request: &PruneRequest, storage: &Arc<dyn Storage>) {
    if let Err(error) = prune_run_records(session, &**storage) {
        session.warn(&format!("the records of old runs are kept: {error}"));
    }
    if let Err(error) = remove_obsolete_restore_marks(storage) {
        session.warn(&format!("the marks of old restores are kept: {error}"));
    }
    if let Err(error) = remove_old_revisions(session, request, &**storage) {
        session.warn(&format!("old hidden files are kept: {error}"));
    }
}

/// Deletes the leases, marks and other hidden files that commands at an append-only destination had to leave.
fn remove_old_revisions(
    session: &Session,
    request: &PruneRequest,
    storage: &dyn Storage,
) -> Result<()> {
    let old = old_revisions(&request.from, &session.context().policy)?;
    let names = old.names()?;
    let names: Vec<&String> = names.iter().collect();
    let remove = |name: &String| session.stop.check().and_then(|()| old.remove(name));
    let mut removed = map_on_threads(storage, &names, remove).into_iter();
    removed.try_for_each(|(_, outcome)| outcome)
}

/// The groups that have lost an archive which the `plan` keeps, because another process is pruning them.
fn groups_pruned_by_others(storage: &dyn Storage, plan: &PrunePlan) -> Result<BTreeSet<Group>> {
    let names: BTreeSet<String> = storage
        .list("")?
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    let deleted = catalog::leftovers(names.iter().map(String::as_str));
    let mut changed = BTreeSet::new();
    for kept in plan.verdicts.iter().filter(|it| it.fate != Fate::Deleted) {
        let file = &kept.archived.entry.file;
        // A prune that was refused, and a bucket that was undeleted, leave marks beside whole archives.
        if !names.contains(file)
            || deleted.contains(file) && !catalog::archive_exists(storage, file)?
        {
            changed.insert(kept.archived.entry.group());
        }
    }
    Ok(changed)
}

impl PrunedArchives {
    fn record_removal(&mut self, session: &Session, archived: &Archived, removal: Removal) {
        match removal {
            Removal::Read(by) => session.warn(&format!(
                "`{}` is not deleted, because it is needed now: {by}",
                archived.entry.file
            )),
            Removal::Gone => self.by_others += 1,
            Removal::Begun => {
                self.later += 1;
                self.deleted.push(archived.clone());
            }
            Removal::Done => self.deleted.push(archived.clone()),
        }
    }
}

/// Removes deleted archives from the catalogue file.
fn remove_from_catalogue(session: &Session, storage: &Arc<dyn Storage>, deleted: &[Archived]) {
    if deleted.is_empty() {
        return;
    }
    let gone: BTreeSet<&str> = deleted.iter().map(|it| it.entry.file.as_str()).collect();
    let updated = catalog::remember(&**storage, |entries| {
        entries.retain(|entry| !gone.contains(entry.file.as_str()));
    });
    if let Err(error) = updated {
        session.warn(&format!("the catalogue is not updated: {error}"));
    }
}
