//! Tells apart the sources in each group of archives: different collections that had the same name. Archives of another
//! source, and those whose age is unknown, may be the last copy of something, and so outlast retention.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use crate::catalog::{ACCEPTED, ArchivesBySource, Entry, Group, is_far_in_future};
use crate::inventory::accept_loss_command;
use crate::inventory::listing::Listing;
use crate::inventory::protected::Reasons;
use crate::job::JobId;
use crate::session::Session;
use crate::storage::Storage;

/// The time within which a source collection is expected to be backed up again if it still exists.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_hours(8 * 24);

/// The maximum number of earlier source collections of a group whose last archive is kept in case they are backed up
/// again.
const MOST_AWAITED: usize = 3;

/// The archives of one group that still have the names which their backups gave them, as indexes into a listing.
pub(super) struct GroupHistory<'a> {
    listing: &'a Listing,
    storage: &'a dyn Storage,
    /// The archives with a plausible time, oldest first.
    dated: Vec<usize>,
    /// The archives that are dated more than an hour in the future.
    misdated: Vec<usize>,
    sources: ArchivesBySource,
}

fn is_loss_accepted(listing: &Listing, place: usize) -> bool {
    listing.has_hidden_file(ACCEPTED, &listing.archives[place].entry.file)
}

impl<'a> GroupHistory<'a> {
    pub fn for_all_groups(
        listing: &'a Listing,
        storage: &'a dyn Storage,
        now: Timestamp,
    ) -> Vec<Self> {
        let entry = |at: usize| &listing.archives[at].entry;
        let mut groups: BTreeMap<Group, Vec<usize>> = BTreeMap::new();
        for at in (0..listing.archives.len()).filter(|at| entry(*at).has_given_name()) {
            groups.entry(entry(at).group()).or_default().push(at);
        }
        let history = |places: Vec<usize>| {
            let is_misdated = |at: &usize| is_far_in_future(entry(*at).timestamp, now);
            let (misdated, dated): (Vec<usize>, Vec<usize>) =
                places.into_iter().partition(is_misdated);
            let with_traits = dated.iter().map(|&at| {
                let traits =
                    (!is_loss_accepted(listing, at)).then(|| listing.source_shard_names(entry(at)));
                (at, traits.unwrap_or_default())
            });
            let sources = ArchivesBySource::group_by_shared_shard_names(with_traits);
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

    fn archive_entry(&self, place: usize) -> &'a Entry {
        &self.listing.archives[place].entry
    }

    fn is_archive_good(&self, place: usize) -> bool {
        self.listing.archives[place].status().is_good()
    }

    /// The lists of archives that can replace each other, each with the oldest one first.
    pub fn interchangeable_archive_lists(&self) -> Vec<Vec<usize>> {
        self.sources
            .lists_of_interchangeable_archives(|at| self.collection_behind_alias(at))
    }

    fn has_alias_moved(&self) -> bool {
        self.sources
            .has_alias_moved_between_sources(|at| self.collection_behind_alias(at))
    }

    /// Returns the name of the real collection in the archive at index `place`, if the backup was made through an
    /// alias.
    fn collection_behind_alias(&self, place: usize) -> Option<&'a str> {
        let entry = self.archive_entry(place);
        let origin = entry
            .alias_used_for_backup()
            .and(self.listing.origins.get(&entry.file));
        origin.map(|it| it.collection.as_str())
    }

    /// Returns the last good archive of each earlier source collection of the group that may still exist, because its
    /// next backup may be still to come.
    fn archives_awaiting_next_backup(&self, session: &Session) -> Vec<usize> {
        let Some(newest) = self.dated.last().copied() else {
            return Vec::new();
        };
        let is_made_here = |at: usize| {
            JobId::parse(&self.archive_entry(at).id)
                .is_ok_and(|id| session.state.folder(&id).exists())
        };
        let may_return = |end: &usize| {
            // One machine that meets another collection at its address has most likely seen it created again.
            if is_made_here(*end) && is_made_here(newest) {
                return self.dated.iter().nth_back(1) == Some(end);
            }
            self.archive_entry(newest)
                .timestamp
                .duration_since(self.archive_entry(*end).timestamp)
                < RETURNS_WITHIN
        };
        let last_good = |end: usize| {
            let mut own = self.sources.archives_with_same_source(end).iter().copied();
            own.rfind(|at| self.is_archive_good(*at) && !is_loss_accepted(self.listing, *at))
        };
        let ends = self
            .sources
            .newest_archive_of_each_source()
            .into_iter()
            .skip(1)
            .take(MOST_AWAITED);
        ends.filter(may_return).filter_map(last_good).collect()
    }

    /// The archives of this group that no policy deletes, each with the reason.
    pub fn protected_archives(&self, session: &Session) -> Reasons {
        let until_accepted = |at: usize, why: &str| {
            (
                at,
                format!(
                    "{why}; to let it go, run `{}`",
                    self.accept_loss_command(at)
                ),
            )
        };
        let mut held = Reasons::new();
        if !self.has_alias_moved() {
            for at in self.sources.archives_proving_sources_coexisted() {
                held.push((at, "it shows that two clusters share its name".to_owned()));
            }
        }
        for at in self.archives_awaiting_next_backup(session) {
            let why = if self.has_alias_moved() {
                "the alias now leads to another collection"
            } else {
                "newer archives are of a collection that was created again, or of another cluster"
            };
            held.push((at, why.to_owned()));
        }
        for &at in &self.misdated {
            if self.dated.is_empty() || !is_loss_accepted(self.listing, at) {
                held.push(until_accepted(at, "it is dated in the future"));
            }
        }
        held
    }

    fn accept_loss_command(&self, place: usize) -> String {
        accept_loss_command(self.storage, [self.archive_entry(place)]).to_string()
    }

    /// True if `is_meant` is true for the catalogue entry of any dated archive of the group.
    pub fn any_archive_satisfies(&self, is_meant: impl Fn(&Entry) -> bool) -> bool {
        self.dated
            .iter()
            .any(|at| is_meant(self.archive_entry(*at)))
    }

    pub fn warn_of_shared_cluster_name(&self, session: &Session) {
        let histories = self.interchangeable_archive_lists();
        let ends: BTreeSet<usize> = histories
            .iter()
            .filter_map(|it| it.last().copied())
            .collect();
        if let [earlier, .., later] = Vec::from_iter(ends)[..] {
            let one = self.archive_entry(earlier);
            let two = self.archive_entry(later);
            session.warn(&format!(
                "`{}` and `{}` come from two clusters that are both named {}; the archives of \
                 both are kept; give each its own --cluster-label, or, if the first one is gone, \
                 run `{}`",
                one.file,
                two.file,
                one.cluster,
                self.accept_loss_command(earlier)
            ));
        }
    }

    /// If the group has source collections that existed side by side, and `file` is the last archive of one of them,
    /// returns the indexes of all archives of that source. Otherwise returns an empty list.
    pub fn source_history_ending_at(&self, file: &str) -> Vec<usize> {
        let mut histories = self.interchangeable_archive_lists();
        if histories.len() < 2 {
            return Vec::new();
        }
        histories.retain(|history| {
            history
                .last()
                .is_some_and(|at| self.archive_entry(*at).file == file)
        });
        histories.concat()
    }
}
