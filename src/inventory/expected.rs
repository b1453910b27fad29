//! Finds the collections whose last archive is gone, and words the error for an expected collection without an archive.
//!
//! `catalog/choice/expected.rs` says which collections are expected. This module gives it the reports that have outlived
//! their archives.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;

use crate::archive::short_name;
use crate::catalog::{
    self, Choice, Condition, Entry, Gap, Holdings, REPORT, order_in_archive_name,
    split_collection_from_archive_name,
};
use crate::error::{Error, Kind, Remedy};
use crate::inventory::describe_run_briefly;
use crate::inventory::stand_ins::Report;
use crate::inventory::stock::DestinationContents;
use crate::model::is_meant;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage::Staging;

/// Turns the `error` that no archive was found into a failed check, if a collection has lost its last archive at `from`.
/// `names` has the collections that may be meant, or is empty if all are. Blocks while it reads the destination.
pub(crate) fn as_loss_of_last_archive(
    session: &Session,
    from: &Path,
    names: &[String],
    error: Error,
) -> Error {
    if error.kind() != Kind::NotFound {
        return error;
    }
    let Ok(stock) = DestinationContents::read(session, from) else {
        return error;
    };
    let Some(file) = stock.lost_last_archive(names) else {
        return error;
    };
    let message = format!("`{file}` is damaged or missing, and no older archive is left");
    let loss = Error::new(Kind::Difference, message);
    if error.remedy() == Some(&Remedy::PutArchiveBack) {
        // That hint names the stopped job which waits for the archive.
        return loss.with_hint_of(&error);
    }
    let path = printed::absolute(&stock.storage.path(file));
    loss.with_hint(format!(
        "put an undamaged copy in its place and run `{}`, or make a new backup",
        PrintedCommand::of(Verb::Verify, path)
    ))
}

/// The command that gives up the collection `name` of `cluster` at the destination `from`.
pub(crate) fn retire_command(from: &Path, name: &str, cluster: &str) -> PrintedCommand {
    let label = (!cluster.is_empty()).then(|| Flag::ClusterLabel(cluster.to_owned()));
    PrintedCommand::of(Verb::Prune, name)
        .with([Flag::Retire, Flag::From(printed::absolute(from))])
        .with(label)
}

impl DestinationContents {
    /// The error for the collection `name` of `choice`, whose last archive is missing or was never written. It has the
    /// exit code of a failed check. `without` is the running command with that collection excluded, if it can be.
    pub(super) fn gap_error(
        &self,
        choice: &Choice<'_>,
        name: &str,
        gap: Gap<'_>,
        without: Option<PrintedCommand>,
    ) -> Error {
        let is_shared = choice.holdings.servers().len() > 1;
        let cluster = (is_shared && matches!(gap, Gap::NotSaved(_))).then_some(choice.server);
        let (message, repair) = match gap {
            Gap::Missing(file) => (
                format!(
                    "the archive `{file}` of `{name}` is missing, and no older archive is left"
                ),
                format!("bring its files back, or back `{name}` up again"),
            ),
            Gap::NotSaved(rank) => {
                let run = &choice.holdings.runs[rank];
                let code = run.find_collection(name).and_then(|it| it.exit_code);
                let code = code.map(|it| format!(" (exit code {it})"));
                let source = cluster.map(|it| format!(" from `{it}`"));
                (
                    format!(
                        "`{name}` has no archive{}, because {} has not saved it{}",
                        source.unwrap_or_default(),
                        describe_run_briefly(run),
                        code.unwrap_or_default()
                    ),
                    format!("back `{name}` up"),
                )
            }
            Gap::Unusable => (
                format!("there is no complete archive of `{name}`"),
                format!("back `{name}` up again"),
            ),
        };
        let mut steps = vec![repair];
        steps.extend(without.map(|it| format!("to do without it, run `{it}`")));
        let retire = retire_command(&self.storage.path(""), name, choice.server);
        let unused = cluster.map(|it| format!(" or backups no longer use `{it}`"));
        steps.push(format!(
            "or, if it was deleted on purpose{}, run `{retire}`",
            unused.unwrap_or_default()
        ));
        Error::new(Kind::Difference, message).with_hint(steps.join("; "))
    }

    /// The last missing archive of each collection that may have no usable one in `holdings`, which are those of the time
    /// `until` if there is one. Reads the reports of those archives.
    pub(super) fn reported_last_archives(
        &self,
        holdings: &Holdings,
        until: Option<Timestamp>,
    ) -> Vec<Entry> {
        let mut by_collection: BTreeMap<String, Vec<Entry>> = BTreeMap::new();
        for entry in self.missing_reported_archives() {
            if until.is_none_or(|end| entry.timestamp.as_second() < end.as_second()) {
                let own = by_collection.entry(entry.collection.clone()).or_default();
                own.push(entry);
            }
        }
        let usable = holdings.archives.iter();
        let usable = usable.filter(|it| it.is_usable_for_restore());
        let saved = BTreeSet::from_iter(usable.map(|it| short_name(&it.entry.collection)));
        if holdings.servers().len() == 1 {
            by_collection.retain(|collection, _| !saved.contains(collection));
        }

        let last_whole = |mut all: Vec<Entry>| {
            all.sort_by_key(|it| order_in_archive_name(&it.file));
            let mut newest_first = all.into_iter().rev();
            newest_first.find_map(|it| self.described_if_whole(it))
        };
        // A report that shows no server may belong to the one that has other archives of the collection.
        let is_loss = |it: &Entry| !it.cluster.is_empty() || !saved.contains(&it.collection);
        let last = by_collection.into_values().filter_map(last_whole);
        last.filter(is_loss).collect()
    }

    /// The archives that have left a report, and that no prune is deleting. Only their names are known.
    pub(super) fn missing_reported_archives(&self) -> impl Iterator<Item = Entry> + use<'_> {
        let listed = &self.listing.names;
        let missing = self.files_with_report().filter(move |file| {
            !listed.contains_key(*file) && !listed.contains_key(&catalog::deletion_mark_name(file))
        });
        missing.filter_map(Entry::from_archive_name)
    }

    /// The names of the archives whose reports are listed.
    pub(super) fn files_with_report(&self) -> impl DoubleEndedIterator<Item = &str> + use<'_> {
        let names = self.listing.names.keys();
        names.filter_map(|it| REPORT.stem_of(it.trim_end_matches(catalog::ENCRYPTED_ENDING)))
    }

    /// Completes the `entry` of a missing archive from its report. Returns `None` if the archive held only a part.
    fn described_if_whole(&self, mut entry: Entry) -> Option<Entry> {
        // An append-only destination still lists a report that was removed.
        let has_report = Staging::of(&*self.storage, &entry.file).has_report_file();
        let report = self.read_report(&entry.file).unwrap_or_default();
        if matches!(has_report, Ok(false)) || self.held_only_part(&entry.file, &report) {
            return None;
        }
        entry.cluster = self.cluster_of_missing_archive(&entry.file, &report);
        entry.timestamp = report.start().unwrap_or(entry.timestamp);
        Some(entry)
    }

    /// The label or the address of the server that the missing archive `file` was of; empty if nothing shows that. Its
    /// `report` has only an address, so it is compared with the report of each server's last archive.
    pub(super) fn cluster_of_missing_archive(&self, file: &str, report: &Report) -> String {
        let mut runs = self.holdings.runs.iter();
        if let Some(run) = runs.find(|run| run.archives().any(|it| it.file == file)) {
            return run.cluster.clone();
        }
        let Some(address) = &report.address else {
            return String::new();
        };
        let has_address = |server: &str| {
            let entries = self.holdings.archives.iter().map(|it| &it.entry);
            let own = entries.filter(|it| it.cluster == server);
            let last = own.max_by_key(|it| it.timestamp);
            let last = last.and_then(|it| self.read_report(&it.file));
            server == address || last.is_some_and(|it| it.address == report.address)
        };
        let servers = self.holdings.servers();
        match Vec::from_iter(servers.iter().copied().filter(|it| has_address(it)))[..] {
            [server] => server.to_owned(),
            // Only a server with a label keeps its name when its address changes.
            [] if servers.iter().all(|it| it.contains("://")) => address.clone(),
            _ => String::new(),
        }
    }

    /// A damaged or missing archive of a collection that has no usable one. `names` has the collections that may be
    /// meant, or is empty if all are.
    fn lost_last_archive(&self, names: &[String]) -> Option<&str> {
        let listed = &self.listing.names;
        let archives = &self.holdings.archives;
        let is_lost = |file: &str| {
            let Some((collection, _)) = split_collection_from_archive_name(file) else {
                return false;
            };
            let is_named = |name: &String| is_meant(&short_name(name), collection);
            let is_wanted = names.is_empty() || names.iter().any(is_named);
            let mut usable = archives.iter().filter(|it| it.is_usable_for_restore());
            if !is_wanted || usable.any(|it| short_name(&it.entry.collection) == collection) {
                return false;
            }
            let is_damaged = archives.iter().any(|it| {
                it.entry.file == file
                    && matches!(it.condition, Condition::Damaged | Condition::Unreadable)
            });
            (is_damaged || !listed.contains_key(file))
                && !listed.contains_key(&catalog::deletion_mark_name(file))
                && !self.held_only_part(file, &self.read_report(file).unwrap_or_default())
        };
        self.files_with_report().rfind(|it| is_lost(it))
    }
}
