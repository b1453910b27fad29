//! Plans a prune: decides for each archive whether it is kept or deleted, and why. Nothing is changed.
//!
//! An archive is deleted unless a rule keeps it. The retention policy and the needs of a restore come first, and then the
//! last copies. The holders of the archives that stay follow, then the archives that are in use or locked, and last the
//! bases of differentials.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::last_copies::keep_last_copies;
use super::needed::{UnfinishedJobs, archives_needed_for_restore};
use super::retries::unmarked_retries;
use super::{Fate, PrunePlan, PruneRequest, Verdict};
use crate::catalog::{self, Candidate, Group, Policy, Reason, RestorePointRole};
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::{Archived, Status};
use crate::inventory::listing::{Listing, map_on_threads};
use crate::inventory::protected;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stock::DestinationContents;
use crate::printed;
use crate::session::Session;
use crate::storage::Storage;

/// Decides what a prune at the time `now` would delete. Deletes nothing.
pub fn plan_prune(session: &Session, request: &PruneRequest, now: Timestamp) -> Result<PrunePlan> {
    let stock = DestinationContents::read(session, &request.from)?;
    plan_prune_with_policy(session, request, Some(&request.policy), stock, now)
}

/// Plans a prune like [`plan_prune`], for collections that no longer exist. No policy applies, so only archives that
/// are renamed or in use are kept.
pub(crate) fn plan_deleted_collections_prune(
    session: &Session,
    request: &PruneRequest,
    now: Timestamp,
) -> Result<PrunePlan> {
    let stock = DestinationContents::read(session, &request.from)?;
    plan_prune_with_policy(session, request, None, stock, now)
}

/// Plans to delete only the archive that a user names. Refuses one that a prune with the policy of `request` must keep,
/// but a stray encrypted archive may be the newest.
pub(crate) fn plan_single_archive_removal(
    session: &Session,
    request: &PruneRequest,
    wanted: &str,
    now: Timestamp,
) -> Result<PrunePlan> {
    let mut stock = DestinationContents::read(session, &request.from)?;
    stock.listing.warn_of_unusable_archives(session);
    if stock.listing.opening_error(wanted).is_some() {
        let message = format!(
            "archive `{wanted}` cannot be opened, so it may hold the last copy of something"
        );
        let hint = format!(
            "if nothing of it is needed, delete `{}` by hand",
            stock.storage.path(wanted).display()
        );
        return Err(Error::new(Kind::Usage, message)
            .with_nothing_deleted()
            .with_hint(hint));
    }

    let entry = stock.find_named_archive(session, wanted)?.entry.clone();
    let is_stray = stock
        .listing
        .stray_encrypted_archives(&entry)
        .contains(&&entry);
    let file = entry.file;
    let needed = archives_needed_for_restore(session, &stock, is_stray.then_some(file.as_str()))?;
    let storage = stock.storage.clone();
    let mut listing = stock.take_listing();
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
        &listing,
        &needed,
        now,
    );
    keep_last_copies(&stock, &listing, now, &mut fates);
    let is_tagged = (named.entry.tags.iter()).any(|it| request.policy.tags.contains(it));
    for (archived, fate) in listing.archives.iter().zip(&mut fates) {
        if *archived != named {
            *fate = Fate::Kept(Vec::new());
        } else if is_stray && !is_tagged && *fate != Fate::Renamed {
            *fate = needed
                .get(&file)
                .cloned()
                .map_or(Fate::Deleted, Fate::Needed);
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
    Err(Error::new(Kind::Usage, message).with_nothing_deleted())
}

pub(super) fn plan_prune_with_policy(
    session: &Session,
    request: &PruneRequest,
    policy: Option<&Policy>,
    mut stock: DestinationContents,
    now: Timestamp,
) -> Result<PrunePlan> {
    let needed = archives_needed_for_restore(session, &stock, None)?;
    if let Some(others) = request
        .scope
        .cluster
        .as_ref()
        .and_then(|own| stock.other_clusters_message(own))
    {
        session.emit_note(&others);
    }
    let storage = stock.storage.clone();
    let mut listing = stock.take_listing();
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

    let mut marks: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in unmarked_retries(&stock, &listing, now) {
        let mark = catalog::REPEATED.name(&file);
        // The policy already counts with the mark that the prune will write.
        listing.names.insert(mark.clone(), 0);
        marks.entry(file).or_default().push(mark);
    }
    let mut fates = fates_by_policy(session, &*storage, policy, &listing, &needed, now);
    let mut with_last_copies = fates.clone();
    if policy.is_some() {
        keep_last_copies(&stock, &listing, now, &mut with_last_copies);
    }
    let has_last_copies = with_last_copies != fates;
    keep_needed_holders(&stock, &listing, &mut fates)?;
    if has_last_copies {
        keep_needed_holders(&stock, &listing, &mut with_last_copies)?;
        for file in spare_archives(&listing, with_last_copies, &mut fates) {
            let mark = catalog::SPARED.name(file);
            if !listing.names.contains_key(&mark) {
                marks.entry(file.to_owned()).or_default().push(mark);
            }
        }
    }

    let mut verdicts = decide_final_fates(session, &*storage, request, fates, listing, now)?;
    for verdict in verdicts.iter_mut().filter(|it| it.fate != Fate::Deleted) {
        verdict.new_marks = marks
            .remove(&verdict.archived.entry.file)
            .unwrap_or_default();
    }
    if verdicts.iter().any(|verdict| verdict.fate == Fate::Deleted) {
        storage.check_permitted()?;
    }
    Ok(PrunePlan {
        verdicts,
        leftovers,
    })
}

/// Changes `fates` so that they also keep what `with_last_copies` keeps. Returns the names of the archives that stay
/// only for that reason: the last copies, their holders and their bases.
fn spare_archives<'a>(
    listing: &'a Listing,
    mut with_last_copies: Vec<Fate>,
    fates: &mut [Fate],
) -> Vec<&'a str> {
    keep_bases(listing, fates);
    keep_bases(listing, &mut with_last_copies);
    let mut spared = Vec::new();
    for (at, fate) in with_last_copies.into_iter().enumerate() {
        if fates[at] == Fate::Deleted && fate != Fate::Deleted {
            fates[at] = fate;
            spared.push(listing.archives[at].entry.file.as_str());
        }
    }
    spared
}

/// Changes `fates` so that the bases of the differentials that stay are kept, too.
fn keep_bases(listing: &Listing, fates: &mut [Fate]) {
    let judged = listing.archives.iter().zip(fates.iter());
    let deleted = judged.filter(|(_, fate)| **fate == Fate::Deleted);
    let deleted = BTreeSet::from_iter(deleted.map(|(archived, _)| archived.entry.file.as_str()));
    let bases =
        protected::bases_needed_by_differentials(&listing.outlines, &listing.unreadable, &deleted);
    for (archived, fate) in listing.archives.iter().zip(fates) {
        if let Some(dependant) = bases.get(archived.entry.file.as_str())
            && *fate == Fate::Deleted
        {
            *fate = Fate::Needed(format!("the base of `{dependant}`"));
        }
    }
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
            .with_nothing_deleted()
            .with_hint(format!(
                "`{}` shows the tags; to keep archives without a tag, add a rule such as \
                 --keep-last",
                printed::backups_ls()
            )));
    }
    // A scheduled backup names its tags before any archive has them.
    if request.groups_of.is_empty() {
        for tag in &unknown {
            session.warn(&format!("--keep-tag `{tag}` matches no archive"));
        }
    }
    Ok(())
}

/// Decides for each archive of the listing whether the retention policy and the history of its group keep it. `needed`
/// has the archives that a restore needs, which are kept too.
fn fates_by_policy(
    session: &Session,
    storage: &dyn Storage,
    policy: Option<&Policy>,
    listing: &Listing,
    needed: &BTreeMap<String, String>,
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
            if let Some(why) = needed.get(&archived.entry.file)
                && *fate == Fate::Deleted
            {
                *fate = Fate::Needed(why.clone());
            }
        }
        for group in GroupHistory::for_all_groups(listing, storage, now) {
            group.warn_of_shared_cluster_name(session);
            let mut held = group.protected_archives();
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
    let holdings = &stock.holdings;
    let lists = |at| stock.read_archive_tenants(at);
    let judged = listing.archives.iter().zip(fates);
    let deleted = judged.filter(|(_, fate)| **fate == Fate::Deleted);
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
            RestorePointRole::EndedHolder => {
                "it may have the last copy of an inactive tenant, until a backup reads that tenant"
            }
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
    let archives = &listing.archives;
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

    keep_locked_archives(storage, archives, &mut fates, now)?;
    keep_bases(&listing, &mut fates);

    let verdict = |(archived, fate)| Verdict {
        archived,
        fate,
        new_marks: Vec::new(),
    };
    Ok(listing
        .archives
        .into_iter()
        .zip(fates)
        .map(verdict)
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
