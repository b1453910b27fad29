//! Tells apart the sources in each group of archives: different collections that had the same name. Archives of another
//! source, and those whose age is unknown, may be the last copy of something, and so outlast retention.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::catalog::{ACCEPTED, ArchivesBySource, Entry, Group, RELEASED, is_far_in_future};
use crate::inventory::accept_loss_command;
use crate::inventory::listing::Listing;
use crate::inventory::protected::Reasons;
use crate::session::Session;
use crate::storage::Storage;

/// The number of previous sources of a group whose last archives are kept. A collection may be created again every night.
const PREVIOUS_SOURCES_KEPT: usize = 3;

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

    /// The last good archive of each previous source, with the reason to keep it until its loss is accepted. Nothing
    /// tells a collection that was created again from that of another cluster.
    pub fn last_archives_of_previous_sources(&self) -> Reasons {
        // In `self.sources`, an accepted archive has joined the source before it, which would then pass for the newest.
        let traits = |at: usize| self.listing.source_shard_names(self.archive_entry(at));
        let with_traits = self.dated.iter().map(|&at| (at, traits(at)));
        let sources = ArchivesBySource::group_by_shared_shard_names(with_traits);
        let is_wanted = |at: &usize| {
            let file = &self.archive_entry(*at).file;
            self.is_archive_good(*at)
                && !is_loss_accepted(self.listing, *at)
                && !self.listing.has_hidden_file(RELEASED, file)
        };
        let last_wanted = |end: usize| {
            let own = sources.archives_with_same_source(end);
            own.iter().copied().rfind(is_wanted)
        };

        let why = if self.has_alias_moved() {
            "the alias now leads to another collection"
        } else {
            "newer archives are of a collection that was created again, or of another cluster"
        };
        let previous = sources.newest_archive_of_each_source().into_iter().skip(1);
        let kept = previous.filter_map(last_wanted).take(PREVIOUS_SOURCES_KEPT);
        kept.map(|at| self.until_accepted(at, why)).collect()
    }

    fn until_accepted(&self, place: usize, why: &str) -> (usize, String) {
        let accept = self.accept_loss_command(place);
        (place, format!("{why}; to let it go, run `{accept}`"))
    }

    /// The archives of this group that show two clusters or have no plausible time, each with the reason to keep it.
    pub fn protected_archives(&self) -> Reasons {
        let mut held = Reasons::new();
        if !self.has_alias_moved() {
            for at in self.sources.archives_proving_sources_coexisted() {
                held.push((at, "it shows that two clusters share its name".to_owned()));
            }
        }
        for &at in &self.misdated {
            if self.dated.is_empty() || !is_loss_accepted(self.listing, at) {
                held.push(self.until_accepted(at, "it is dated in the future"));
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
