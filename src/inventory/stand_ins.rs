//! Describes the chosen archives that stand in for a lost one, or that may come from another cluster.
//!
//! `catalog/choice/stand_ins.rs` has the rule. This module gives it the traces in the listing, reads what is left of an
//! archive that cannot be opened, and words the result. Each command decides what follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Deserialize;

use crate::archive::Archive;
use crate::catalog::{
    self, Choice, CollectionChoice, Entry, LEASE, LossCause, Lost, REPORT, RunRecord, Traces,
    order_in_archive_name, split_collection_from_archive_name,
};
use crate::error::Result;
use crate::inventory::archived::{describe_backup_filters, timestamp_in_archive_name};
use crate::inventory::listing::Listing;
use crate::inventory::stock::DestinationContents;
use crate::retry::pause_before_second_reading;
use crate::session::Session;
use crate::storage::small_file::{read_bytes, read_json_if_valid};

/// The largest size, in bytes, of a report that is read.
const MAX_REPORT_BYTES: u64 = 256 << 20;

/// How the notes begin by which the reports of 0.1.13 and earlier show a limit on the objects or the properties.
const NOTES_ON_SELECTION: [&str; 4] = [
    "objects with the given id",
    "objects with one of the ",
    "objects that match `",
    "only these properties were selected: ",
];

/// The chosen archives that the user has not named, and that may not hold the last state of their collections.
#[derive(Debug, Default)]
pub(crate) struct StandIns {
    pub older_copies: BTreeMap<PathBuf, OlderCopy>,
    pub shared_names: BTreeMap<PathBuf, SharedName>,
}

/// An archive that is taken because a newer one is lost. It is displayed as what has become of the newer one.
#[derive(Clone, Debug)]
pub(crate) struct OlderCopy {
    pub taken: Entry,
    /// The name of the lost archive.
    pub lost: String,
    pub cause: LossCause,
    /// If the lost archive is only incomplete: the name of the newer archive of this collection that the user may choose.
    pub newer: Option<String>,
    /// True if a backup after the lost one has found the collection deleted.
    pub is_deleted_since: bool,
}

/// An archive that is taken although another cluster with the same name has archives of its collection, too.
#[derive(Clone, Debug)]
pub(crate) struct SharedName {
    pub taken: Entry,
    /// An archive of the other cluster.
    pub other: Entry,
    /// True if the two are the newest archives, so that nothing shows which cluster is meant.
    pub is_in_doubt: bool,
}

/// The members of a backup's report that say what its archive was a backup of.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Report {
    pub address: Option<String>,
    started: serde_json::Value,
    /// The user's limits on the backup. Earlier releases do not report them.
    selection: String,
    notes: Vec<String>,
}

impl Report {
    /// The start of the backup, which the name of its archive has only in whole seconds.
    pub fn start(&self) -> Option<Timestamp> {
        self.started.as_str()?.parse().ok()
    }
}

impl fmt::Display for OlderCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fate = match self.cause {
            LossCause::Damaged | LossCause::Unreadable => "is damaged",
            LossCause::WithoutBase => "has lost its base",
            LossCause::Missing => "is missing",
            LossCause::Incomplete => "is incomplete",
        };
        write!(f, "`{}` {fate}", self.lost)
    }
}

impl fmt::Display for SharedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SharedName { taken, other, .. } = self;
        write!(
            f,
            "`{}` (id {}) and `{}` (id {}) come from two clusters that are both named {}",
            other.file, other.id, taken.file, taken.id, taken.cluster
        )
    }
}

impl StandIns {
    pub fn is_empty(&self) -> bool {
        self.older_copies.is_empty() && self.shared_names.is_empty()
    }

    /// Keeps only the archives whose paths `is_kept` accepts.
    pub fn retain(&mut self, is_kept: impl Fn(&PathBuf) -> bool) {
        self.older_copies.retain(|path, _| is_kept(path));
        self.shared_names.retain(|path, _| is_kept(path));
    }
}

impl DestinationContents {
    /// Like [`DestinationContents::read`], for a command that chooses archives. It also finds the collections whose last
    /// archive is missing.
    pub(super) fn read_for_choice(session: &Session, from: &Path) -> Result<Self> {
        let mut stock = DestinationContents::read_and_confirm_missing(session, from)?;
        stock.holdings.reported = stock.reported_last_archives(&stock.holdings, None);
        Ok(stock)
    }

    /// Reads the destination, and lists it again if an archive seems to be missing, because one listing may be wrong.
    fn read_and_confirm_missing(session: &Session, from: &Path) -> Result<Self> {
        let stock = DestinationContents::read(session, from)?;
        let unlisted = stock.unlisted_archives();
        if unlisted.is_empty() {
            return Ok(stock);
        }
        pause_before_second_reading();
        let names = BTreeMap::from_iter(stock.storage.list("")?);
        if !unlisted.iter().any(|it| names.contains_key(*it)) {
            return Ok(stock);
        }
        let listing = Listing::read_from_listed_names(&stock.storage, names, &[], |_| true)?;
        DestinationContents::from_listing(stock.storage, listing, stock.holdings.runs)
    }

    /// The archives that the listing lacks, although they have a report, or a run names them and no later one is listed.
    fn unlisted_archives(&self) -> BTreeSet<&str> {
        let names = &self.listing.names;
        let position = |file| {
            let (collection, _) = split_collection_from_archive_name(file)?;
            Some((collection, order_in_archive_name(file)?))
        };
        let shown = names.keys().filter(|it| !it.starts_with('.'));
        let shown = BTreeSet::from_iter(shown.filter_map(|it| position(it.as_str())));
        let last = BTreeMap::from_iter(shown);

        let recorded = self.holdings.runs.iter().flat_map(RunRecord::archives);
        let recorded = recorded.map(|it| it.file.as_str()).filter(|file| {
            position(*file).is_some_and(|(collection, order)| last.get(collection) < Some(&order))
        });
        let all = recorded.chain(self.files_with_report());
        all.filter(|it| !names.contains_key(*it)).collect()
    }

    /// Describes the archive at index `taken` if it stands in for a lost one. `until` is the time of `--at`, if `choice`
    /// is that of an earlier time.
    pub fn older_copy(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
        until: Option<Timestamp>,
    ) -> Option<OlderCopy> {
        let listing = &self.listing;
        let entry = choice.holdings.entry_of_archive(taken);
        let reported = self.reported_archives(&entry.collection).filter(|file| {
            timestamp_in_archive_name(file, &entry.collection).is_some()
                && !listing.origins.contains_key(*file)
                && listing.opening_error(file).is_none()
        });
        let traces = Traces {
            reported: reported.collect(),
            is_being_deleted: &|file| {
                listing
                    .names
                    .contains_key(&catalog::deletion_mark_name(file))
            },
            lacks_base: &|file| listing.lacks_base(file),
        };

        let all = choice.lost_archives_after(chosen, taken, &traces, until);
        let lost = all.iter().find(|it| self.may_have_been_whole(it, entry))?;
        Some(OlderCopy {
            taken: entry.clone(),
            lost: lost.file.to_owned(),
            cause: lost.cause,
            newer: (lost.cause == LossCause::Incomplete).then(|| lost.file.to_owned()),
            is_deleted_since: choice.is_deleted_after(chosen, lost),
        })
    }

    /// Describes the archive `file` if its collection has archives of another cluster with the same name. `choice` must
    /// be that of the present, because later archives may be what shows the two clusters.
    pub fn shared_name(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        file: &str,
    ) -> Option<SharedName> {
        let holdings = &self.holdings;
        let mut places = chosen.archives.iter().copied();
        let taken = places.rfind(|at| holdings.entry_of_archive(*at).file == file)?;
        let namesake = choice.namesake_of(chosen, taken)?;
        Some(SharedName {
            taken: holdings.entry_of_archive(taken).clone(),
            other: holdings.entry_of_archive(namesake.place).clone(),
            is_in_doubt: namesake.is_previous,
        })
    }

    /// False if what is left of the `lost` archive shows that it was no whole backup of the server of `taken`. What cannot be
    /// read, such as an encrypted report, shows nothing: a needless alarm is better than a loss that is passed over.
    fn may_have_been_whole(&self, lost: &Lost<'_>, taken: &Entry) -> bool {
        if !matches!(lost.cause, LossCause::Missing | LossCause::Unreadable) {
            return true;
        }
        let report = self.read_report(lost.file).unwrap_or_default();
        if self.held_only_part(lost.file, &report) || self.is_of_other_server(&report, taken) {
            return false;
        }
        if lost.cause == LossCause::Missing {
            return true;
        }
        let header = Archive::header_of_unfinished(&self.storage, lost.file);
        let is_partial =
            matches!(header, Ok(Some(it)) if !describe_backup_filters(&it.options).is_empty());
        !is_partial && !self.is_unfinished_backup(lost.file)
    }

    /// True if its `report` or the catalogue shows that the user had limited the backup of the archive `file`. If 0.1.13
    /// or earlier has written it, only the catalogue shows a limit on the tenants or the vectors.
    pub(super) fn held_only_part(&self, file: &str, report: &Report) -> bool {
        let names_limit = |note: &String| NOTES_ON_SELECTION.iter().any(|it| note.starts_with(*it));
        let is_part = |entry: &Entry| entry.file == file && !entry.selection_by_user().is_empty();
        !report.selection.is_empty()
            || report.notes.iter().any(names_limit)
            || catalog::cached(&*self.storage).is_ok_and(|all| all.iter().any(is_part))
    }

    /// True if the backup of the archive `file` has not finished. With `--append-only` it cannot mark its folder, so only
    /// its lease tells it from an archive that was copied in part.
    fn is_unfinished_backup(&self, file: &str) -> bool {
        #[derive(Deserialize)]
        struct Lease {
            archive: Option<String>,
        }
        let Some((collection, _)) = split_collection_from_archive_name(file) else {
            return false;
        };
        let start = format!(".{collection}.");
        let is_lease = |key: &&String| key.starts_with(&start) && LEASE.stem_of(key).is_some();
        let names_archive = |key: &String| {
            let lease = read_json_if_valid::<Lease>(&*self.storage, key);
            matches!(lease, Ok(Some(it)) if it.archive.as_deref() == Some(file))
        };
        let mut leases = self.listing.names.keys().filter(is_lease);
        !self.listing.has_report(file) && leases.any(names_archive)
    }

    /// True if several servers save the collection of `taken` here, and the `report` is that of another one.
    fn is_of_other_server(&self, report: &Report, taken: &Entry) -> bool {
        let mut entries = self.holdings.archives.iter().map(|it| &it.entry);
        let is_shared =
            entries.any(|it| it.collection == taken.collection && it.cluster != taken.cluster);
        if !is_shared || self.holdings.servers().len() == 1 {
            return false;
        }
        let own = self.read_report(&taken.file).and_then(|it| it.address);
        own.is_some() && report.address.is_some() && own != report.address
    }

    /// The report of the archive `file`; `None` if it is missing, damaged or encrypted.
    pub(super) fn read_report(&self, file: &str) -> Option<Report> {
        let bytes = read_bytes(&*self.storage, &REPORT.name(file), MAX_REPORT_BYTES).ok()??;
        serde_json::from_slice(&bytes).ok()
    }
}
