//! The history of each group of archives: which of them may be the last copy of something, and so outlast retention.
//!
//! These are the archives from before a loss of objects, those of another source, and those whose age is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use crate::catalog::{Entry, Group, Loss, Sources, accepted_key, is_in_future, losses};
use crate::commands::inventory::alias_tag::{alias_of, stored_name};
use crate::commands::inventory::earlier::Shrinkage;
use crate::commands::inventory::listing::Listing;
use crate::commands::inventory::protected::Reasons;
use crate::commands::inventory::{open, quoted, quoted_path};
use crate::commands::session::Session;
use crate::error::Result;
use crate::job::JobId;
use crate::storage::Storage;

/// A source that still exists has another backup within this time.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_hours(8 * 24);

/// The number of earlier sources whose last archive waits for that.
const MOST_AWAITED: usize = 3;

/// The archives of one group that have the names which their backups gave them, as places in a listing.
pub(super) struct GroupHistory<'a> {
    listing: &'a Listing,
    storage: &'a dyn Storage,
    /// Oldest first.
    dated: Vec<usize>,
    /// Those from the future.
    misdated: Vec<usize>,
    sources: Sources,
}

/// A loss, with the places that its numbers stand for.
struct LossAmong {
    loss: Loss,
    places: Vec<usize>,
}

impl LossAmong {
    fn before(&self) -> usize {
        self.places[self.loss.before]
    }
}

fn is_accepted(listing: &Listing, place: usize) -> bool {
    let key = accepted_key(&listing.archives[place].entry.file);
    listing.names.contains_key(&key)
}

impl<'a> GroupHistory<'a> {
    pub fn all(listing: &'a Listing, storage: &'a dyn Storage, now: Timestamp) -> Vec<Self> {
        let entry = |at: usize| &listing.archives[at].entry;
        let mut groups: BTreeMap<Group, Vec<usize>> = BTreeMap::new();
        for at in (0..listing.archives.len()).filter(|at| entry(*at).has_given_name()) {
            groups.entry(entry(at).group()).or_default().push(at);
        }
        let history = |places: Vec<usize>| {
            let is_misdated = |at: &usize| is_in_future(entry(*at).timestamp, now);
            let (misdated, dated): (Vec<usize>, Vec<usize>) =
                places.into_iter().partition(is_misdated);
            let with_traits = dated.iter().map(|&at| {
                let traits = (!is_accepted(listing, at)).then(|| listing.traits(entry(at)));
                (at, traits.unwrap_or_default())
            });
            let sources = Sources::of(with_traits);
            GroupHistory {
                listing,
                storage,
                dated,
                misdated,
                sources,
            }
        };
        groups.into_values().map(history).collect()
    }

    fn entry(&self, place: usize) -> &'a Entry {
        &self.listing.archives[place].entry
    }

    fn is_good(&self, place: usize) -> bool {
        self.listing.archives[place].status().is_good()
    }

    /// The lists of archives that can replace each other, each with the oldest one first.
    pub fn of_each_source(&self) -> Vec<Vec<usize>> {
        if self.is_switched() {
            return vec![self.dated.clone()];
        }
        self.sources.histories()
    }

    /// True if each source has another name. Then an alias has moved between them, perhaps back and forth.
    fn is_switched(&self) -> bool {
        let ends = self.sources.ends();
        let by_alias = ends
            .iter()
            .map(|at| self.entry(*at))
            .filter(|it| alias_of(it).is_some());
        ends.len() > 1 && BTreeSet::from_iter(by_alias.map(stored_name)).len() == ends.len()
    }

    /// The losses of one source that nobody has accepted.
    fn losses_in(&self, mut places: Vec<usize>) -> Vec<LossAmong> {
        places.retain(|at| self.is_good(*at) && self.entry(*at).contents == "full");
        // An accepted archive can still be the one that shows an earlier loss.
        let counts: Vec<u64> = places
            .iter()
            .map(|at| self.entry(*at).object_count)
            .collect();
        let open = losses(&counts)
            .into_iter()
            .filter(|it| !is_accepted(self.listing, places[it.before]));
        open.map(|loss| LossAmong {
            loss,
            places: places.clone(),
        })
        .collect()
    }

    /// The first, the largest and the last loss of each source. A collection may be emptied every other day.
    fn held_losses(&self) -> Vec<LossAmong> {
        let held = |places: Vec<usize>| {
            let mut all = self.losses_in(places);
            let largest = all
                .iter()
                .max_by_key(|it| self.entry(it.before()).object_count);
            let chosen = [all.first(), largest, all.last()].map(|it| it.map(LossAmong::before));
            all.retain(|it| chosen.contains(&Some(it.before())));
            all
        };
        self.of_each_source().into_iter().flat_map(held).collect()
    }

    /// The last good archives of sources that may only seem to be replaced, because their next backup is still to come.
    fn awaited(&self, session: &Session) -> Vec<usize> {
        let Some(newest) = self.dated.last().copied() else {
            return Vec::new();
        };
        let is_made_here = |at: usize| {
            JobId::parse(&self.entry(at).id).is_ok_and(|id| session.state.folder(&id).exists())
        };
        let may_return = |end: &usize| {
            // One machine that meets another collection at its address has most likely seen it created again.
            if is_made_here(*end) && is_made_here(newest) {
                return self.dated.iter().nth_back(1) == Some(end);
            }
            self.entry(newest)
                .timestamp
                .duration_since(self.entry(*end).timestamp)
                < RETURNS_WITHIN
        };
        let last_good = |end: usize| {
            let mut own = self.sources.of_archive(end).iter().copied();
            own.rfind(|at| self.is_good(*at) && !is_accepted(self.listing, *at))
        };
        let ends = self.sources.ends().into_iter().skip(1).take(MOST_AWAITED);
        ends.filter(may_return).filter_map(last_good).collect()
    }

    /// The archives that no policy deletes.
    pub fn held(&self, session: &Session) -> Reasons {
        let until_accepted = |at: usize, why: &str| {
            (
                at,
                format!("{why}; to let it go, run `{}`", self.accept_command(at)),
            )
        };
        let (losses, mut held) = (self.held_losses(), Reasons::new());
        for it in &losses {
            held.push(until_accepted(
                it.before(),
                "half of its objects or more were lost after it",
            ));
        }
        for it in &losses {
            let why = format!("it shows the loss since `{}`", self.entry(it.before()).file);
            held.push((it.places[it.loss.proof], why));
        }
        for at in self
            .sources
            .proofs()
            .into_iter()
            .filter(|_| !self.is_switched())
        {
            held.push((at, "it shows that two clusters share its name".to_owned()));
        }
        for at in self.awaited(session) {
            let why = if self.is_switched() {
                "the alias now leads to another collection"
            } else {
                "newer archives are of a collection that was created again, or of another cluster"
            };
            held.push((at, why.to_owned()));
        }
        for &at in &self.misdated {
            if self.dated.is_empty() || !is_accepted(self.listing, at) {
                held.push(until_accepted(at, "it is dated in the future"));
            }
        }
        held
    }

    fn accept_command(&self, place: usize) -> String {
        format!(
            "elysiactl backups prune --from {} --accept-loss {}",
            quoted_path(&self.storage.path("")),
            quoted(&self.entry(place).file)
        )
    }

    /// The losses that hold an archive, each with the command that accepts it.
    pub fn shrinkages(&self) -> Vec<(Shrinkage, String)> {
        let describe = |it: LossAmong| {
            let shrinkage = Shrinkage {
                later: self.entry(it.places[it.loss.proof]).clone(),
                earlier: self.entry(it.before()).clone(),
            };
            (shrinkage, self.accept_command(it.before()))
        };
        self.held_losses().into_iter().map(describe).collect()
    }

    pub fn warn_of_losses(&self, session: &Session) {
        for (shrinkage, accept) in self.shrinkages() {
            session.warn(&format!(
                "{shrinkage}; that archive is kept until you run `{accept}`"
            ));
        }
    }

    pub fn warn_of_sources(&self, session: &Session) {
        let histories = self.of_each_source();
        let ends: BTreeSet<usize> = histories
            .iter()
            .filter_map(|it| it.last().copied())
            .collect();
        if let [earlier, .., later] = Vec::from_iter(ends)[..] {
            let (one, two) = (self.entry(earlier), self.entry(later));
            session.warn(&format!(
                "`{}` and `{}` come from two clusters that are both named {}; the archives of both are kept; give each its own --cluster-label, or, if the first one is gone, run `{}`",
                one.file, two.file, one.cluster, self.accept_command(earlier)
            ));
        }
    }

    /// The archives that would be held in the place of this one.
    fn substitutes(&self, place: usize) -> Vec<usize> {
        let histories = self.of_each_source();
        let Some(own) = histories.iter().find(|it| it.contains(&place)) else {
            return Vec::new();
        };
        if histories.len() > 1 && own.last() == Some(&place) {
            return own.clone();
        }
        let loss = self
            .losses_in(own.clone())
            .into_iter()
            .find(|it| it.before() == place);
        loss.map_or(Vec::new(), |it| {
            it.places[it.loss.since..it.loss.after].to_vec()
        })
    }
}

/// `backups prune --accept-loss`: leaves these archives to the policy of later prunes. Returns their names.
pub(crate) fn accept_losses(
    session: &Session,
    from: &Path,
    wanted: &[String],
) -> Result<Vec<String>> {
    let storage = open(from, &session.context().policy)?;
    let mut listing = Listing::read(&storage)?;
    listing.file_under_aliases(&[]);
    let find = |wanted: &String| Ok(listing.find(session, wanted)?.entry.file.clone());
    let files = wanted.iter().map(find).collect::<Result<Vec<String>>>()?;
    if session.is_dry_run {
        return Ok(files);
    }
    let now = Timestamp::now();
    let groups = GroupHistory::all(&listing, &*storage, now);
    let file = |at: usize| &listing.archives[at].entry.file;
    for named in (0..listing.archives.len()).filter(|at| files.contains(file(*at))) {
        let others = groups.iter().flat_map(|group| group.substitutes(named));
        // The named one comes last, so that an interrupted command can be repeated.
        for at in others.filter(|at| *at != named).chain([named]) {
            storage.put(&accepted_key(file(at)), format!("{now}\n").as_bytes())?;
        }
    }
    Ok(files)
}
