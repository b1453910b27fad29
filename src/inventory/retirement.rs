//! The part of `backups prune --retire` that ends the expectation of a collection.
//!
//! The prune deletes the archives. The records of runs and the reports of missing archives would still make the collection
//! expected, so this module marks the former and deletes the latter.

use crate::archive::short_name;
use crate::catalog::{Entry, RunMember, RunRecord};
use crate::error::Result;
use crate::inventory::prune::PruneRequest;
use crate::inventory::stock::DestinationContents;
use crate::model::is_meant;
use crate::session::Session;
use crate::storage::Staging;

/// What a destination has of the collections that are retired.
pub(crate) struct Retirement {
    stock: DestinationContents,
    /// The label or the address of the cluster whose collections are retired; `None` for all clusters.
    cluster: Option<String>,
}

impl Retirement {
    /// Reads the destination of the `request`. Does blocking I/O.
    pub fn read(session: &Session, request: &PruneRequest) -> Result<Self> {
        Ok(Retirement {
            stock: DestinationContents::read(session, &request.from)?,
            cluster: request.scope.cluster.clone(),
        })
    }

    /// True if the name or pattern `word` matches no archive, but a collection that a run or a report names.
    pub fn has_only_traces(&self, word: &str) -> bool {
        let mut entries = self.stock.listing.archives.iter().map(|it| &it.entry);
        let has_archive = entries.any(|entry| {
            self.is_in_scope(&entry.cluster)
                && entry.collection_and_alias().any(|it| is_meant(word, it))
        });
        let has_traces =
            || !self.run_members(word).is_empty() || !self.missing_archives(word).is_empty();
        !has_archive && has_traces()
    }

    /// Marks the collections that the `words` match in the records of their runs, and deletes the reports of their
    /// missing archives. Does blocking I/O.
    pub fn forget(&self, words: &[String]) -> Result<()> {
        let storage = &*self.stock.storage;
        for word in words {
            for entry in self.missing_archives(word) {
                for key in Staging::of(storage, &entry.file).report_file_keys() {
                    storage.remove_file(&key)?;
                }
            }
            for (run, member) in self.run_members(word) {
                run.mark_retired(storage, member)?;
            }
        }
        Ok(())
    }

    fn is_in_scope(&self, cluster: &str) -> bool {
        self.cluster.as_deref().is_none_or(|it| it == cluster)
    }

    /// The collections of runs that `word` matches and that are not retired yet, each with its run.
    fn run_members(&self, word: &str) -> Vec<(&RunRecord, &RunMember)> {
        let runs = self.stock.holdings.runs.iter();
        let runs = runs.filter(|run| !run.is_partial && self.is_in_scope(&run.cluster));
        let members = runs.flat_map(|run| run.collections.iter().map(move |it| (run, it)));
        let is_wanted = |(run, member): &(&RunRecord, &RunMember)| {
            let mut names = member.requested_and_saved_names();
            names.any(|it| is_meant(word, it)) && !run.is_retired(member)
        };
        members.filter(is_wanted).collect()
    }

    /// The archives of the collections that `word` matches, of which only a report is left.
    fn missing_archives(&self, word: &str) -> Vec<Entry> {
        let stock = &self.stock;
        let members = self.run_members(word);
        let saved = Vec::from_iter(members.iter().flat_map(|(_, member)| &member.archive));
        let is_own = |entry: &Entry| {
            let report = stock.read_report(&entry.file).unwrap_or_default();
            let cluster = stock.cluster_of_missing_archive(&entry.file, &report);
            if !cluster.is_empty() {
                return self.is_in_scope(&cluster);
            }
            // The report may show the loss of an archive to another cluster that saves such a collection.
            let mut others = stock.listing.archives.iter().map(|it| &it.entry);
            !others.any(|it| it.collection == entry.collection && !self.is_in_scope(&it.cluster))
        };
        let is_wanted = |entry: &Entry| {
            saved.iter().any(|it| it.file == entry.file)
                || is_meant(&short_name(word), &entry.collection) && is_own(entry)
        };
        stock
            .missing_reported_archives()
            .filter(is_wanted)
            .collect()
    }
}
