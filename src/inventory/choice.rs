//! Asks the catalogue for the archives of a restore or a drill, and answers `--latest`.
//!
//! The user is told whenever a collection is left out or taken from another time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;

use crate::catalog::{
    self, Absence, Choice, CollectionChoice, Condition, Expected, Gap, RunMember,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::Status;
use crate::inventory::chooser::{
    ArchiveChoice, Chooser, ChosenArchives, Paths, WantedState, cluster_choice_hint,
    nothing_selected_error,
};
use crate::inventory::freshness::is_awaiting_running_backup;
use crate::inventory::listing::no_archives_error;
use crate::inventory::loss::outdated_archives;
use crate::inventory::replacement::Replacement;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stand_ins::StandIns;
use crate::inventory::stock::DestinationContents;
use crate::inventory::{describe_run_briefly, format_to_minute, record};
use crate::model::{Selector, is_meant};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;

/// Chooses one archive for each collection. Blocks while it reads the destination.
pub(crate) fn choose_archives(
    session: &Session,
    from: &Path,
    wanted: &ArchiveChoice,
) -> Result<ChosenArchives> {
    let selector = Selector {
        names: wanted.scope.collections.clone(),
        all: wanted.scope.collections.is_empty(),
        exclude: wanted.exclude.clone(),
        with_references: false,
    };
    let until = match wanted.point {
        WantedState::At(time) => Some(time),
        WantedState::Everything(time) => time,
        WantedState::Latest | WantedState::Run(_) => None,
    };

    let mut stock = DestinationContents::read_for_choice(session, from)?;
    stock.listing.warn_of_unusable_archives(session);
    for (name, error) in &stock.listing.unreadable {
        if error.kind() == Kind::Difference && !session.is_dry_run {
            record::remove_from_catalogue(&stock.storage.path(name));
        }
    }
    stock
        .listing
        .check_cluster_has_archives(wanted.scope.cluster.as_deref())?;

    stock.load_aliases_and_references(until, |entry| {
        let mut names = entry
            .alias_used_for_backup()
            .into_iter()
            .chain([entry.collection.as_str()]);
        names.any(|name| selector.selects(name))
    })?;
    stock.load_aliases_for_unknown_names(until, selector.names.iter().map(String::as_str))?;
    let own = wanted.own_server.as_deref();
    let own = own.filter(|it| stock.holdings.servers().contains(it));
    let server = wanted.scope.cluster.as_deref().or(own);
    let then = until.map(|time| {
        let mut then = stock.holdings.snapshot_at_earlier_time(time);
        then.reported = stock.reported_last_archives(&then, until);
        then
    });
    let holdings = then.as_ref().unwrap_or(&stock.holdings);

    let chooser = Chooser {
        session,
        stock: &stock,
        holdings,
        until,
        choices: match server {
            Some(server) => vec![catalog::choose_archives_to_restore(holdings, server)],
            None => catalog::choose_archives_for_each_server(holdings),
        },
        server,
        selector,
        replacements: Replacement::read_all_at_destination(session, &stock, &wanted.replacements)?,
        flags_for_left_out: &wanted.flags_for_left_out,
        is_for_drill: wanted.is_for_drill,
    };
    let unmatched_excludes = chooser.warn_of_unmatched_excludes();
    chooser.warn_of_narrowly_excluded_backup();

    let mut chosen = ChosenArchives {
        unmatched_excludes,
        ..ChosenArchives::default()
    };
    let paths = match &wanted.point {
        WantedState::Everything(_) => chooser.choose_archives_of_server(&mut chosen),
        point => chooser
            .choose_run_to_restore(point)
            .and_then(|run| match run {
                Some(run) => chooser.choose_archives_of_run(run, &mut chosen),
                None => chooser.choose_latest_archives(&mut chosen),
            }),
    };
    let paths = paths.map_err(|it| stock.listing.hint_at_unlisted(&*stock.storage, it))?;
    (chosen.collections, chosen.paths) = paths.into_iter().unzip();
    let mut unused = chooser.replacements.iter();
    if let Some(unused) = unused.find(|it| !chosen.paths.contains(&it.path)) {
        return Err(unused.collection_not_selected_error());
    }

    let files = BTreeSet::from_iter(
        chosen
            .paths
            .iter()
            .filter_map(|it| it.file_name()?.to_str()),
    );
    for group in GroupHistory::for_all_groups(&stock.listing, &*stock.storage, Timestamp::now()) {
        if group.any_archive_satisfies(|it| files.contains(it.file.as_str())) {
            group.warn_of_shared_cluster_name(session);
        }
    }
    chosen.outdated = outdated_archives(&stock.holdings, &chosen.paths);
    let is_everything = matches!(wanted.point, WantedState::Everything(_));
    chooser.report_on_chosen_archives(&mut chosen, is_everything);

    if matches!(&wanted.point, WantedState::Run(id) if id != "latest") {
        chosen.stand_ins = StandIns::default();
    }
    if is_everything {
        stock.listing.mention_unlisted(session, &*stock.storage);
    }
    chosen.points.extend(chosen.paths.iter().cloned());
    Ok(chosen)
}

impl Chooser<'_> {
    /// Warns of each `--exclude` pattern that matches no collection, because a misspelled one would restore what was to
    /// be left out. Returns those patterns.
    fn warn_of_unmatched_excludes(&self) -> Vec<String> {
        let holdings = &self.stock.holdings;
        let members = holdings.runs.iter().flat_map(|run| &run.collections);
        let mut known = BTreeSet::from_iter(members.flat_map(RunMember::requested_and_saved_names));
        let entries = holdings.archives.iter().map(|it| &it.entry);
        for entry in entries.chain(&holdings.reported) {
            known.extend(
                entry
                    .alias_used_for_backup()
                    .into_iter()
                    .chain([entry.collection.as_str()]),
            );
        }
        let mut unmatched = self.selector.exclude.clone();
        unmatched.retain(|pattern| !known.iter().any(|name| is_meant(pattern, name)));
        for pattern in &unmatched {
            let warning = format!("--exclude `{pattern}` matches no collection");
            self.session.warn(&warning);
        }
        unmatched
    }

    /// Warns if a backup that started in the minute of `--at` is not used. Lists show only that minute, which as the
    /// value of `--at` is a time before the backup. A time with seconds does not mean a backup that started after it.
    fn warn_of_narrowly_excluded_backup(&self) {
        let Some(until) = self.until else { return };
        let holdings = &self.stock.holdings;
        let is_whole_minute = until.as_second() % 60 == 0;
        let is_meant = |cluster: &str, started: Timestamp| {
            self.server.is_none_or(|it| it == cluster)
                && format_to_minute(started) == format_to_minute(until)
                && (is_whole_minute || started <= until)
        };
        let archives = holdings.archives.iter().filter(|archive| {
            archive.is_usable_for_restore()
                && is_meant(&archive.entry.cluster, archive.entry.timestamp)
                && self.selector.selects(&archive.entry.collection)
        });
        let runs = holdings.runs.iter().filter(|run| {
            is_meant(&run.cluster, run.started)
                && run
                    .collections
                    .iter()
                    .flat_map(RunMember::requested_and_saved_names)
                    .any(|name| self.selector.selects(name))
        });
        let ends = archives
            .map(|it| it.finished)
            .chain(runs.filter_map(|it| Some(it.end.filter(|end| end.exit_code == 0)?.time)));
        let last = ends.max().filter(|end| *end >= until);
        if let Some(after) = last.and_then(|end| Timestamp::from_second(end.as_second() + 1).ok()) {
            self.session.warn(&format!("the backup of {} is not used, because it had not ended at {until}; to use it, pass --at {after}", format_to_minute(until)));
        }
    }

    /// Returns the path of the last complete archive of each selected collection, even of a collection that was deleted
    /// since.
    fn choose_latest_archives(&self, result: &mut ChosenArchives) -> Result<Paths> {
        let mut names = BTreeSet::new();
        let mut gaps = BTreeMap::new();
        for choice in &self.choices {
            for Expected { name, chosen, gap } in choice.expected_collections(&self.selector) {
                if let Some(gap) = gap
                    && chosen.archives.is_empty()
                {
                    if !(self.is_for_drill && is_awaiting_running_backup(self.session, choice, gap))
                    {
                        gaps.insert(name, (choice, gap));
                    }
                } else if self.is_deleted_and_lost(name, chosen) {
                    continue;
                } else if !(self.selector.all && choice.has_name_moved(chosen)) {
                    if self.replacement_archive_path([name].into_iter()).is_none() {
                        self.stock
                            .check_any_archive_readable(self.holdings, chosen)?;
                    }
                    names.insert(name);
                }
            }
        }

        if let Some(error) = self.no_archive_before_time_error()
            && names.is_empty()
        {
            return Err(error);
        }
        self.stock
            .refuse_unmatched_patterns(&self.choices, &self.selector.names)?;
        if names.is_empty() {
            return Err(if self.selector.exclude.is_empty() {
                no_archives_error(&*self.stock.storage)
            } else {
                nothing_selected_error()
            });
        }

        if let Some(until) = self.until {
            self.emit_note(&format!(
                "the last archive of each collection from before {until} is used"
            ));
        }
        let mut paths = Paths::new();
        for name in names {
            let behind = self
                .choices
                .iter()
                .filter_map(|it| Some(it.collection_by_name_or_alias(name)?.collection));
            let path = match self.replacement_archive_path([name].into_iter().chain(behind)) {
                Some(path) => path,
                None => self.archive_path(self.latest_archive_index(name)?),
            };
            paths.insert(name.to_owned(), path);
        }

        gaps.retain(|name, _| !paths.contains_key(*name));
        for (name, (choice, gap)) in gaps {
            let mut error = self.gap_error(choice, name, gap);
            if !self.is_for_drill && matches!(gap, Gap::NotSaved(_)) {
                error = error.with_kind(Kind::NotFound);
            }
            result.held.push((name.to_owned(), error));
        }
        Ok(paths)
    }

    /// The error for the expected collection `name`, whose last archive is missing or was never written. Its hint
    /// offers the running command without that collection.
    pub(super) fn gap_error(&self, choice: &Choice<'_>, name: &str, gap: Gap<'_>) -> Error {
        let mut without = PrintedCommand::same().with([Flag::Exclude(name.to_owned())]);
        if !self.is_for_drill {
            // The other collections are restored by then.
            without = without.resuming();
        }
        let has_others = self.choices.iter().any(|choice| {
            let expected = choice.expected_collections(&self.selector);
            expected.iter().any(|it| it.chosen.collection != name)
        });
        let Some(until) = self.until else {
            let without = has_others.then_some(without);
            return self.stock.gap_error(choice, name, gap, without);
        };
        // The collection may have later archives, so it must not be retired.
        let message = format!("there is no complete archive of `{name}` from before {until}");
        let mut hint = format!("`{}` lists its archives", printed::backups_ls());
        if has_others {
            hint += &format!("; to do without it, run `{without}`");
        }
        Error::new(Kind::NotFound, message).with_hint(hint)
    }

    /// True if a drill has the collection `name` only because it takes all collections, or by a pattern.
    pub(super) fn is_drilled_unnamed(&self, name: &str) -> bool {
        let is_typed = |word: &String| !word.contains(['*', '?']) && is_meant(word, name);
        self.is_for_drill && !self.selector.names.iter().any(is_typed)
    }

    /// True if a drill leaves the collection `name` out, because it was deleted and damage has left it no usable archive.
    fn is_deleted_and_lost(&self, name: &str, chosen: &CollectionChoice<'_>) -> bool {
        let is_damaged = |at: &usize| {
            let condition = self.holdings.archives[*at].condition;
            matches!(condition, Condition::Damaged | Condition::Unreadable)
        };
        self.is_drilled_unnamed(name)
            && matches!(chosen.absence, Some(Absence::Deleted { .. }))
            && chosen.newest.is_none()
            && chosen.archives.iter().any(is_damaged)
    }

    fn latest_archive_index(&self, name: &str) -> Result<usize> {
        let found = catalog::find_latest_archive(&self.choices, name);
        let (choice, chosen, place) =
            found.map_err(|error| self.add_archive_choice_hint(error, name))?;
        self.stock
            .refuse_unreadable_newer_archive(choice, chosen, place)?;
        if self.until.is_none() {
            self.mention_archive_older_than_run(choice, chosen, place);
        }
        Ok(place)
    }

    /// Tells the user if the archive at index `place` is older than the last run.
    fn mention_archive_older_than_run(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        place: usize,
    ) {
        let name = chosen.collection;
        let file = &self.holdings.entry_of_archive(place).file;
        if let Some(Absence::Deleted { run, .. }) = chosen.absence {
            return self.emit_note(&format!(
                "`{file}` is older than the last run: `{name}` was not on the server during {}; pass --exclude {name} if it was deleted on purpose",
                describe_run_briefly(&self.holdings.runs[run])
            ));
        }
        let has_ended = |at: &usize| self.holdings.runs[*at].end.is_some();
        let last = chosen.meant_by.iter().copied().rfind(has_ended);
        let last = last.or_else(|| {
            choice
                .unfiltered_backup_runs_of_server()
                .map(|(rank, _)| rank)
                .rfind(has_ended)
        });
        if let Some(run) = last.filter(|run| {
            self.holdings
                .timeline
                .is_archive_older_than_run(place, *run)
        }) {
            let run = describe_run_briefly(&self.holdings.runs[run]);
            self.emit_note(&format!("`{file}` is older than the last run, {run}"));
        }
    }

    /// The start of a hint that says how to lift the mark from the last damaged archive of the collection `name`; empty
    /// if no archive has such a mark.
    pub(super) fn advice_on_marked_archive(&self, name: &str) -> String {
        let all = self.stock.listing.archives.iter();
        let marked = all.filter(|it| it.entry.collection == name && it.status() == Status::Bad);
        let Some(last) = marked.max_by_key(|it| it.entry.timestamp) else {
            return String::new();
        };
        let file = &last.entry.file;
        let path = printed::absolute(&self.stock.storage.path(file));
        format!(
            "`{file}` is marked as damaged; once an undamaged copy is in its place, run `{}`, which \
             lifts the mark; otherwise ",
            PrintedCommand::of(Verb::Verify, path)
        )
    }

    /// The error for the collection `name` if all its archives are backups of the schema alone.
    pub(super) fn only_schema_error(&self, name: &str) -> Option<Error> {
        let chosen = self.choices.iter();
        let chosen = chosen.filter_map(|it| it.collection_by_name_or_alias(name));
        let all = Vec::from_iter(chosen.flat_map(|it| it.archives.iter().copied()));
        let has_objects = |at: &usize| self.holdings.entry_of_archive(*at).has_objects();
        let last = all.last()?;
        if all.iter().any(has_objects) {
            return None;
        }
        let path = printed::absolute(&self.archive_path(*last));
        let restore = PrintedCommand::of(Verb::Restore, path);
        let mut hint = format!("to create it without objects, run `{restore}`");
        if self.selector.names != [name] {
            hint += &format!("; to restore the others, pass --exclude {name}");
        }
        let message = format!("only the schema of `{name}` is saved");
        Some(Error::new(Kind::NotFound, message).with_hint(hint))
    }

    /// Adds to `error` a hint with the flags that help if the collection `name` has no single last archive.
    fn add_archive_choice_hint(&self, error: Error, name: &str) -> Error {
        let with_last = |it: &Choice<'_>| it.collection_by_name_or_alias(name)?.newest;
        let mut last = Vec::from_iter(self.choices.iter().filter_map(with_last));
        self.holdings.timeline.sort_oldest_first(&mut last);
        let cluster = |at: usize| &self.holdings.entry_of_archive(at).cluster;
        match (error.kind(), &last[..]) {
            (Kind::NotFound, _) => self.only_schema_error(name).unwrap_or_else(|| {
                error.with_hint(format!(
                    "{}name the collections that you want, or pass --exclude {name}",
                    self.advice_on_marked_archive(name)
                ))
            }),
            (Kind::Usage, &[.., other, last]) => {
                error.with_hint(cluster_choice_hint(cluster(last), cluster(other)))
            }
            _ => error,
        }
    }
}
