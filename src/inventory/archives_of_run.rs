//! Chooses exactly the archives of one run, for `--run` and `--at`.
//!
//! A run that lacks an archive is refused, and the error has the command that fills the gap.

use std::collections::BTreeSet;

use crate::catalog::{self, Absence, Choice, RunMember, RunRecord, runs_not_superseded};
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::inventory::chooser::{
    Chooser, ChosenArchives, Paths, WantedState, cluster_choice_hint, nothing_selected_error,
};
use crate::inventory::runs::{ArchiveFate, ArchivesBySeal};
use crate::inventory::{describe_run_briefly, format_to_minute};
use crate::model::is_meant;
use crate::printed::{self, Flag, PrintedCommand};

impl<'a> Chooser<'a> {
    /// The run whose archives make up the wanted `point`; `None` if the last archive of each collection is wanted
    /// instead.
    pub(super) fn choose_run_to_restore(
        &self,
        point: &WantedState,
    ) -> Result<Option<&'a RunRecord>> {
        Ok(match point {
            WantedState::Run(id) if id == "latest" => Some(
                self.choose_last_ended_run()?
                    .ok_or_else(|| self.no_run_error())?,
            ),
            WantedState::Run(id) => Some(self.find_run_by_prefix(id)?),
            WantedState::At(_) => self
                .choose_last_ended_run()?
                .filter(|run| !self.collection_saved_after_run(run)),
            WantedState::Latest | WantedState::Everything(_) => None,
        })
    }

    /// The runs of the server that the user has named, or of all servers, oldest first.
    fn runs_of_wanted_server(&self) -> impl DoubleEndedIterator<Item = &'a RunRecord> + use<'a> {
        let all = self.holdings.runs.iter();
        let server = self.server;
        all.filter(move |run| server.is_none_or(|it| run.cluster == it))
    }

    /// The catalogue's choice of archives for the server that `run` has backed up, if there is one.
    fn choice_for_run_server(&self, run: &RunRecord) -> Option<&Choice<'a>> {
        self.choices.iter().find(|it| it.server == run.cluster)
    }

    fn is_collection_selected(&self, member: &RunMember) -> bool {
        let is_among = |words: &[String]| {
            let mut names = member.requested_and_saved_names();
            names.any(|name| words.iter().any(|it| is_meant(it, name)))
        };
        (self.selector.all || is_among(&self.selector.names)) && !is_among(&self.selector.exclude)
    }

    fn find_run_by_prefix(&self, id: &str) -> Result<&'a RunRecord> {
        let is_named = |run: &&RunRecord| !id.is_empty() && run.id.starts_with(id);
        match Vec::from_iter(self.runs_of_wanted_server().filter(is_named))[..] {
            [run] => Ok(run),
            [] => Err(
                Error::new(Kind::NotFound, format!("there is no run `{id}`")).with_hint(format!(
                    "run `{}` for a list of runs",
                    printed::backups_ls().with([Flag::Runs])
                )),
            ),
            _ => Err(
                Error::new(Kind::Usage, format!("several runs begin with `{id}`"))
                    .with_hint("type more characters of the id"),
            ),
        }
    }

    fn no_run_error(&self) -> Error {
        if let Err(error) = self
            .stock
            .refuse_unmatched_patterns(&self.choices, &self.selector.names)
        {
            return error;
        }
        let path = self.stock.storage.path("");
        let message = format!(
            "no run in `{}` has backed up these collections",
            path.display()
        );
        Error::new(Kind::NotFound, message).with_hint(format!(
            "{}pass --latest for the last archive of each collection, or choose a run from `{}`",
            offer_of_all(&self.selector.names),
            printed::backups_ls().with([Flag::Runs])
        ))
    }

    /// Returns the first of the user's collection names or patterns that matches no collection of the run.
    fn first_unmatched_pattern(&self, run: &RunRecord) -> Option<&String> {
        let saved = || {
            run.collections
                .iter()
                .flat_map(RunMember::requested_and_saved_names)
        };
        let mut names = self.selector.names.iter();
        names.find(|name| !saved().any(|it| is_meant(name, it)))
    }

    /// Chooses the last ended run that has the wanted collections. A later run that has saved fewer of those
    /// collections is passed over with a note.
    fn choose_last_ended_run(&self) -> Result<Option<&'a RunRecord>> {
        let fits = |run: &&RunRecord| {
            !run.is_partial
                && self.first_unmatched_pattern(run).is_none()
                && run
                    .collections
                    .iter()
                    .any(|it| self.is_collection_selected(it))
        };
        let (ended, open): (Vec<&RunRecord>, Vec<&RunRecord>) = self
            .runs_of_wanted_server()
            .rev()
            .filter(fits)
            .partition(|run| run.end.is_some());

        let all = self.choices.iter().flat_map(|it| it.collections.values());
        let gone = all.filter(|it| it.absence.is_some() || it.has_lost_alias);
        let gone = BTreeSet::from_iter(gone.map(|it| it.collection));
        let is_wanted = |it: &RunMember| {
            self.is_collection_selected(it)
                && it
                    .requested_and_saved_names()
                    .last()
                    .is_none_or(|name| !gone.contains(name))
        };
        let last = runs_not_superseded(ended.into_iter(), is_wanted);
        let Some(newest) = last.first() else {
            return Ok(None);
        };
        if let Some(other) = last.iter().find(|it| it.cluster != newest.cluster) {
            return Err(several_clusters_error(&newest.cluster, &other.cluster));
        }

        let has_most = |run: &&&RunRecord| {
            last.iter()
                .all(|other| run.covers_collections_of_other_run(other, is_wanted))
        };
        let chosen = last.iter().find(has_most);
        let chosen = chosen.or_else(|| last.iter().find(|it| it.selector.all));
        let chosen =
            *chosen.ok_or_else(|| several_selections_error(&last, &self.selector.names))?;

        if newest.id != chosen.id {
            self.emit_note(&format!(
                "the later {} has only `{}`",
                describe_run_briefly(newest),
                newest.selector
            ));
        }
        if let Some(run) = open
            .first()
            .filter(|it| it.chronological_sort_key() > chosen.chronological_sort_key())
        {
            let why = self.until.map_or("has not ended".to_owned(), |it| {
                format!("had not ended at {it}")
            });
            self.session.warn(&format!(
                "the later {} is not used, because it {why}",
                describe_run_briefly(run)
            ));
        }
        Ok(Some(chosen))
    }

    /// True if only one collection is wanted, and that collection was backed up on its own after the run.
    fn collection_saved_after_run(&self, run: &RunRecord) -> bool {
        let ([_], false) = (&self.selector.names[..], self.selector.has_pattern()) else {
            return false;
        };
        let selected = self
            .choice_for_run_server(run)
            .map(|it| it.selected_collections(&self.selector));
        let last = selected.and_then(|it| it.first()?.1.newest);
        last.is_some_and(|at| {
            self.holdings.timeline.run_that_made_archive(at).is_none()
                && self.holdings.entry_of_archive(at).timestamp > run.started
        })
    }

    /// The paths of the archives that `run` has made of the selected collections. Fails if one of them is missing or
    /// damaged, unless `--use-archive` replaces it.
    pub(super) fn choose_archives_of_run(
        &self,
        run: &RunRecord,
        chosen: &mut ChosenArchives,
    ) -> Result<Paths> {
        if let Some(name) = self.first_unmatched_pattern(run) {
            let message = format!("{} has no collection `{name}`", describe_run_briefly(run));
            return Err(Error::new(Kind::NotFound, message).with_hint(format!(
                "run `{}` with this name for the runs that have it",
                printed::backups_ls().with([Flag::Runs])
            )));
        }

        let archives = ArchivesBySeal::from_listing(&self.stock.listing);
        let mut paths = Paths::new();
        let mut gaps = Vec::new();
        for member in run
            .collections
            .iter()
            .filter(|it| self.is_collection_selected(it))
        {
            let path = match (
                self.replacement_archive_path(member.requested_and_saved_names()),
                archives.fate_of_run_member(member),
            ) {
                (Some(path), _) => path,
                (None, ArchiveFate::Archive(it))
                    if !it.has_failed_verification()
                        && it.entry.job_still_filling_collection().is_none() =>
                {
                    self.stock.storage.path(&it.entry.file)
                }
                (None, remains) => {
                    gaps.push((member, remains));
                    continue;
                }
            };
            paths.insert(member.name.clone(), path);
        }

        if !gaps.is_empty() {
            return Err(self.missing_archives_error(run, &gaps, !paths.is_empty()));
        }
        if paths.is_empty() {
            return Err(nothing_selected_error());
        }

        let count = counted(paths.len() as u64, "collection");
        self.emit_note(&format!(
            "{} is used: {count} of {}",
            describe_run_briefly(run),
            run.cluster
        ));
        self.warn_of_collections_outside_run(run, chosen);
        Ok(paths)
    }

    /// Adds warnings to `chosen` that name the selected collections which have archives and are not in the run.
    fn warn_of_collections_outside_run(&self, run: &RunRecord, chosen: &mut ChosenArchives) {
        let Some(choice) = self.choice_for_run_server(run) else {
            return;
        };
        if run.is_partial {
            return;
        }
        let saved = BTreeSet::from_iter(
            run.collections
                .iter()
                .flat_map(RunMember::requested_and_saved_names),
        );
        let mut others = choice.selected_collections(&self.selector);
        others.retain(|(name, it)| {
            it.archive.is_some() && !saved.contains(name) && !saved.contains(it.collection)
        });
        let (deleted, mut present): (Vec<_>, Vec<_>) = others
            .into_iter()
            .map(|(_, collection)| collection)
            .partition(|it| matches!(it.absence, Some(Absence::Deleted { .. })));
        present.retain(|it| it.absence.is_none() && !choice.has_name_moved(it));
        let left_out = format!("not in {}", describe_run_briefly(run));
        chosen
            .warnings
            .extend(self.not_restored_warning(choice, &present, &left_out));
        chosen.warnings.extend(self.not_restored_warning(
            choice,
            &deleted,
            "deleted before a later backup",
        ));
    }

    /// The error for a run that lacks usable archives of some collections. Its hint has the command that restores them
    /// from the archives nearest in time.
    fn missing_archives_error(
        &self,
        run: &RunRecord,
        gaps: &[(&RunMember, ArchiveFate)],
        has_others: bool,
    ) -> Error {
        let mut reasons = Vec::new();
        let mut remedies = Vec::new();
        let mut flags = Vec::new();
        // The nearest archive may be later than the time that was asked for.
        let choice = catalog::choose_archives_to_restore(&self.stock.holdings, &run.cluster);
        let mut can_be_filled = has_others;

        for (member, remains) in gaps {
            let name = &member.name;
            let code = member.exit_code.filter(|code| *code != 0);
            let code = code.map(|code| format!(", exit code {code}"));
            reasons.push(format!(
                "`{name}` ({}{})",
                remains.name(),
                code.unwrap_or_default()
            ));
            match archive_nearest_to_run(&choice, run, name)
                .map(|at| choice.holdings.entry_of_archive(at))
            {
                Some(entry) => {
                    remedies.push(format!(
                        "`{name}` as of {}",
                        format_to_minute(entry.timestamp)
                    ));
                    flags.push(Flag::use_archive(&self.stock.storage.path(&entry.file)));
                    can_be_filled = true;
                }
                None => {
                    remedies.push(format!("without `{name}`"));
                    flags.push(Flag::Exclude(name.clone()));
                }
            }
        }

        let kind = if gaps.iter().any(|(_, remains)| remains.is_damaged()) {
            Kind::Difference
        } else {
            Kind::NotFound
        };
        let list = |texts: &[String]| some_of(&Vec::from_iter(texts.iter().map(String::as_str)));
        let message = format!(
            "{} has no usable archive of {}",
            describe_run_briefly(run),
            list(&reasons)
        );
        let hint = if can_be_filled {
            format!(
                "to restore it with the nearest archives ({}), run `{}`",
                list(&remedies),
                PrintedCommand::same().with(flags)
            )
        } else {
            "there is no other archive of these collections; check the destination, or bring its files back".to_owned()
        };
        Error::new(kind, message)
            .with_kept("nothing was changed")
            .with_hint(hint)
    }
}

/// Returns the index of the last good archive of a collection up to the end of the run, or else of the first one after
/// the run.
fn archive_nearest_to_run(choice: &Choice<'_>, run: &RunRecord, name: &str) -> Option<usize> {
    let holdings = choice.holdings;
    let next = holdings
        .runs
        .iter()
        .position(|it| it.started > run.started && it.find_collection(name).is_some());
    let is_in_time = |at: &usize| {
        run.end
            .is_none_or(|end| holdings.entry_of_archive(*at).timestamp <= end.time)
            && next.is_none_or(|next| holdings.timeline.is_archive_older_than_run(*at, next))
    };
    let all = choice.archives_by_name_or_alias(name);
    let mut usable = all
        .iter()
        .copied()
        .filter(|at| holdings.archives[*at].is_usable_for_restore());
    usable.clone().rfind(is_in_time).or(usable.next())
}

fn several_clusters_error(last: &str, other: &str) -> Error {
    let noun = catalog::noun_for_clusters(&[last, other]);
    let message = format!("there are runs from several {noun}: {last} and {other}");
    Error::new(Kind::Usage, message).with_hint(cluster_choice_hint(last, other))
}

/// The start of a hint that offers `--all`. It is empty if the user has named collections, because a restore with
/// `--replace` would then delete objects of others.
fn offer_of_all(names: &[String]) -> &'static str {
    if names.is_empty() {
        "pass --all for everything, "
    } else {
        ""
    }
}

fn several_selections_error(runs: &[&RunRecord], names: &[String]) -> Error {
    let each = runs
        .iter()
        .map(|run| format!("{} (`{}`)", describe_run_briefly(run), run.selector));
    let each: Vec<String> = each.collect();
    let each: Vec<&str> = each.iter().map(String::as_str).collect();
    let message = format!(
        "the last runs have different collections: {}",
        some_of(&each)
    );
    Error::new(Kind::Usage, message).with_hint(format!(
        "{}pass --run with an id, or name the collections of one run",
        offer_of_all(names)
    ))
}
