//! Chooses the archives of a restore: the last one of each collection, or those of one run.
//!
//! Nothing is left out or taken from another time without a word. A run that lacks an archive is refused, and the error
//! has the command that fills the gap.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::catalog::{Entry, RunMember, RunRecord};
use crate::commands::inventory::archived::{Archived, entry_at, stamp_of};
use crate::commands::inventory::history::GroupHistory;
use crate::commands::inventory::listing::{Listing, none_at};
use crate::commands::inventory::runs::{BySeal, Remains, Runs, current};
use crate::commands::inventory::{Scope, open, quoted, quoted_path, record};
use crate::commands::session::Session;
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::model::{Selector, is_meant};
use crate::storage::{self, Storage};

/// Stands in a hint for the command as it was typed. The command line fills it in.
pub(crate) const SAME_COMMAND: &str = "elysiactl …";

/// Which state is wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum RestorePoint {
    /// The last complete archive of each collection.
    #[default]
    Latest,
    /// The run whose id starts like this, or `latest`.
    Run(String),
    /// The last run that has ended by this time.
    At(Timestamp),
}

/// Which archives at a destination are wanted.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveChoice {
    pub point: RestorePoint,
    pub scope: Scope,
    /// Names or patterns of collections that are left out.
    pub exclude: Vec<String>,
    /// Archives that take the place of the chosen ones of their collections.
    pub replacements: Vec<PathBuf>,
}

/// The result of an [`ArchiveChoice`].
#[derive(Clone, Debug)]
pub(crate) struct ChosenArchives {
    /// One archive for each collection.
    pub paths: Vec<PathBuf>,
    /// The chosen run. If archives were chosen one by one: the ended runs of their clusters, newest first.
    #[allow(dead_code)]
    pub runs: Vec<RunRecord>,
}

/// The paths of the last complete archives of the collections that names or patterns select, or of all. A collection
/// without a complete archive is an error.
pub fn latest_archives(session: &Session, from: &Path, names: &[String]) -> Result<Vec<PathBuf>> {
    let mut choice = ArchiveChoice::default();
    choice.scope.collections = names.to_vec();
    choose_archives(session, from, &choice).map(|chosen| chosen.paths)
}

/// Chooses one archive for each collection. Blocks while it reads the destination.
pub(crate) fn choose_archives(
    session: &Session,
    from: &Path,
    choice: &ArchiveChoice,
) -> Result<ChosenArchives> {
    let storage = open(from, &session.context().policy)?;
    let mut runs = Runs::read(session, &*storage, choice.scope.cluster.as_deref())?;
    let mut listing = Listing::read(&storage)?;
    // No run has followed these, whatever their dates say.
    for member in current(runs.whole(), |_| true)
        .iter()
        .flat_map(|run| &run.collections)
    {
        if let Some(saved) = &member.archive {
            listing.misdated.remove(&saved.file);
        }
    }
    if matches!(choice.point, RestorePoint::At(_)) {
        runs.0.sort_by_key(|run| run.started);
    }
    listing.warn(session);
    for (name, error) in &listing.unreadable {
        if error.kind() == Kind::Difference && !session.is_dry_run {
            record::unreadable(&storage.path(name));
        }
    }
    listing.check_cluster(choice.scope.cluster.as_deref())?;
    listing.file_under_aliases(&[&choice.scope.collections[..], &choice.exclude[..]]);
    let mut replacements = by_collection(session, &choice.replacements)?;
    for Archived { entry, .. } in &listing.archives {
        if let Some((name, _)) = replacements.iter().find(|it| it.1.ends_with(&entry.file)) {
            let path = replacements.remove(&name.clone());
            replacements.extend(path.map(|path| (entry.collection.clone(), path)));
        }
    }
    let chooser = Chooser {
        session,
        storage: &*storage,
        selector: Selector {
            names: choice.scope.collections.clone(),
            all: choice.scope.collections.is_empty(),
            exclude: choice.exclude.clone(),
            with_references: false,
        },
        replacements,
        runs,
    };
    chooser.warn_of_idle_patterns(&listing);
    listing.exclude(&choice.exclude);
    listing.narrow(&Scope {
        collections: Vec::new(),
        ..choice.scope.clone()
    })?;
    for group in GroupHistory::all(&listing, &*storage, Timestamp::now()) {
        group.warn_of_sources(session);
    }
    let (run, until) = match &choice.point {
        RestorePoint::Latest => (None, None),
        RestorePoint::Run(id) if id == "latest" => (
            Some(chooser.last_run(None)?.ok_or_else(|| chooser.no_run())?),
            None,
        ),
        RestorePoint::Run(id) => (Some(chooser.run_with(id)?), None),
        RestorePoint::At(time) => {
            let run = chooser.last_run(Some(*time))?;
            (
                run.filter(|run| !chooser.has_later_backup(&listing, run, *time)),
                Some(*time),
            )
        }
    };
    let (paths, runs) = match run {
        Some(run) => (chooser.archives_of(run, &listing)?, vec![run.clone()]),
        None => chooser.last_archives(listing, until)?,
    };
    let mut replaced = chooser.replacements.keys();
    if let Some(collection) = replaced.find(|it| !paths.contains_key(*it)) {
        return Err(not_restored(collection));
    }
    let paths = paths.into_values().collect();
    Ok(ChosenArchives { paths, runs })
}

struct Chooser<'a> {
    session: &'a Session,
    storage: &'a dyn Storage,
    selector: Selector,
    replacements: BTreeMap<String, PathBuf>,
    runs: Runs,
}

/// An archive for each collection.
type Paths = BTreeMap<String, PathBuf>;

impl Chooser<'_> {
    fn note(&self, text: &str) {
        self.session.reporter.event(&Event::Note(text));
    }

    /// A misspelled pattern would restore what was to be left out.
    fn warn_of_idle_patterns(&self, listing: &Listing) {
        let members = self.runs.0.iter().flat_map(|run| &run.collections);
        let archived = listing.archives.iter().map(|it| &it.entry.collection);
        let known: BTreeSet<&String> = archived.chain(members.map(|it| &it.name)).collect();
        for pattern in &self.selector.exclude {
            if !known.iter().any(|name| is_meant(pattern, name)) {
                let warning = format!("--exclude `{pattern}` matches no collection");
                self.session.warn(&warning);
            }
        }
    }

    /// The last complete archive of each collection, before `until` if that is given.
    fn last_archives(
        &self,
        mut listing: Listing,
        until: Option<Timestamp>,
    ) -> Result<(Paths, Vec<RunRecord>)> {
        if let Some(until) = until {
            listing.keep_before(until);
            if !listing
                .archives
                .iter()
                .any(|it| self.selector.selects(&it.entry.collection))
            {
                let message = format!("there is no run and no archive from before {until}");
                return Err(Error::new(Kind::NotFound, message).with_hint(
                    "run `elysiactl backups ls` for a list of archives; its times are in UTC",
                ));
            }
            self.note(&format!(
                "the last archive of each collection from before {until} is used"
            ));
        }
        let names = &self.selector.names;
        listing.check_readable(names)?;
        if names.is_empty() {
            listing.exclude(&listing.superseded());
        }
        let chosen = listing.choose(names)?;
        if chosen.is_empty() {
            return Err(match self.selector.exclude.is_empty() {
                true => none_at(self.storage),
                false => nothing_selected(),
            });
        }
        let (mut paths, mut clusters) = (Paths::new(), BTreeSet::new());
        for name in chosen {
            if let Some(path) = self.replacements.get(&name) {
                paths.insert(name, path.clone());
                continue;
            }
            let found = listing.find(self.session, &format!("latest:{name}"));
            let entry = &found
                .map_err(|error| with_remedy(error, &listing, &name))?
                .entry;
            if until.is_none() {
                self.note_age(entry);
            }
            clusters.insert(&entry.cluster);
            paths.insert(name, self.storage.path(&entry.file));
        }
        let mut runs: Vec<&RunRecord> = self.runs.whole().collect();
        runs.retain(|run| clusters.contains(&run.cluster) && has_ended(run, until));
        for run in current(runs.iter().copied(), |_| true) {
            let is_lost = |it: &&RunMember| {
                it.archive.is_none()
                    && self.selector.selects(&it.name)
                    && !paths.contains_key(&it.name)
            };
            for member in run.collections.iter().filter(is_lost) {
                self.session.warn(&format!(
                    "`{}` is not restored: {} did not save it, and it has no archive",
                    member.name,
                    describe(run)
                ));
            }
        }
        Ok((paths, runs.into_iter().cloned().collect()))
    }

    /// Says so if the archive is older than the last run.
    fn note_age(&self, entry: &Entry) {
        let (name, file) = (&entry.collection, &entry.file);
        if let Some(run) = self.runs.vanished_before(entry) {
            return self.note(&format!(
                "`{file}` is older than the last run: `{name}` was not on the server during {}; pass --exclude {name} if it was deleted on purpose",
                describe(run)
            ));
        }
        let ended = || {
            self.runs
                .whole()
                .filter(|it| it.end.is_some() && it.cluster == entry.cluster)
        };
        let last = ended()
            .find(|run| run.member(name).is_some())
            .or_else(|| ended().next());
        if let Some(run) = last.filter(|run| self.runs.is_before(entry, run)) {
            self.note(&format!(
                "`{file}` is older than the last run, {}",
                describe(run)
            ));
        }
    }

    fn run_with(&self, id: &str) -> Result<&RunRecord> {
        let is_named = |run: &&RunRecord| !id.is_empty() && run.id.starts_with(id);
        let found: Vec<&RunRecord> = self.runs.0.iter().filter(is_named).collect();
        match found[..] {
            [run] => Ok(run),
            [] => Err(
                Error::new(Kind::NotFound, format!("there is no run `{id}`"))
                    .with_hint("run `elysiactl backups ls --runs` for a list of runs"),
            ),
            _ => Err(
                Error::new(Kind::Usage, format!("several runs begin with `{id}`"))
                    .with_hint("type more characters of the id"),
            ),
        }
    }

    fn no_run(&self) -> Error {
        let path = self.storage.path("");
        let message = format!(
            "no run in `{}` has backed up these collections",
            path.display()
        );
        Error::new(Kind::NotFound, message).with_hint(
            "pass --latest for the last archive of each collection, or choose a run from `elysiactl backups ls --runs`",
        )
    }

    /// A name or a pattern that matches no collection of the run.
    fn unmatched(&self, run: &RunRecord) -> Option<&String> {
        let mut names = self.selector.names.iter();
        names.find(|name| !run.collections.iter().any(|it| is_meant(name, &it.name)))
    }

    /// The last ended run with the wanted collections. A later run of fewer collections does not hide it.
    fn last_run(&self, until: Option<Timestamp>) -> Result<Option<&RunRecord>> {
        let is_wanted = |name: &str| self.selector.selects(name);
        let fits = |run: &&RunRecord| {
            until.is_none_or(|until| run.started < until)
                && self.unmatched(run).is_none()
                && run.collections.iter().any(|it| is_wanted(&it.name))
        };
        let (ended, open): (Vec<&RunRecord>, Vec<&RunRecord>) = self
            .runs
            .whole()
            .filter(fits)
            .partition(|run| has_ended(run, until));
        let last = current(ended.into_iter(), is_wanted);
        let Some(newest) = last.first() else {
            return Ok(None);
        };
        if let Some(other) = last.iter().find(|it| it.cluster != newest.cluster) {
            return Err(several_clusters(&newest.cluster, &other.cluster));
        }
        let chosen = match (&last[..], last.iter().find(|it| it.selector.all)) {
            ([only], _) | (_, Some(only)) => *only,
            _ => return Err(several_selections(&last)),
        };
        if newest.id != chosen.id {
            self.note(&format!(
                "the later {} has only `{}`",
                describe(newest),
                newest.selector
            ));
        }
        if let Some(run) = open.first().filter(|it| it.order() > chosen.order()) {
            let why = until.map_or("has not ended".to_owned(), |it| {
                format!("had not ended at {it}")
            });
            self.session.warn(&format!(
                "the later {} is not used, because it {why}",
                describe(run)
            ));
        }
        Ok(Some(chosen))
    }

    /// True if only one collection is wanted, and it was backed up alone between the run and `until`.
    fn has_later_backup(&self, listing: &Listing, run: &RunRecord, until: Timestamp) -> bool {
        let [name] = &self.selector.names[..] else {
            return false;
        };
        !self.selector.has_pattern()
            && usable(listing, run, name).any(|entry| {
                listing.has_ended_before(entry, until)
                    && entry.timestamp > run.started
                    && !self.runs.0.iter().any(|run| run.has(entry))
            })
    }

    /// Exactly the archives of the run.
    fn archives_of(&self, run: &RunRecord, listing: &Listing) -> Result<Paths> {
        if let Some(name) = self.unmatched(run) {
            let message = format!("{} has no collection `{name}`", describe(run));
            return Err(Error::new(Kind::NotFound, message).with_hint(
                "run `elysiactl backups ls --runs` with this name for the runs that have it",
            ));
        }
        let (archives, mut paths, mut gaps) = (BySeal::of(listing), Paths::new(), Vec::new());
        for member in run
            .collections
            .iter()
            .filter(|it| self.selector.selects(&it.name))
        {
            let name = member.name.clone();
            match (self.replacements.get(&name), archives.remains(member)) {
                (Some(path), _) => drop(paths.insert(name, path.clone())),
                (None, remains) if remains.is_damaged() => gaps.push((member, remains)),
                (None, Remains::Archive(it)) => {
                    drop(paths.insert(name, self.storage.path(&it.entry.file)))
                }
                (None, remains) => gaps.push((member, remains)),
            }
        }
        if !gaps.is_empty() {
            let error = self.refuse_gaps(run, listing, &gaps);
            let has_other =
                |gap: &(&RunMember, Remains)| self.nearest(listing, run, &gap.0.name).is_some();
            if paths.is_empty() && !gaps.iter().any(has_other) {
                return Err(error.with_hint("there is no other archive of these collections; check the destination, or bring its files back"));
            }
            return Err(error);
        }
        if paths.is_empty() {
            return Err(nothing_selected());
        }
        let count = counted(paths.len() as u64, "collection");
        self.note(&format!(
            "{} is used: {count} of {}",
            describe(run),
            run.cluster
        ));
        Ok(paths)
    }

    /// The error for a run that lacks archives, with the command that takes the nearest others.
    fn refuse_gaps(
        &self,
        run: &RunRecord,
        listing: &Listing,
        gaps: &[(&RunMember, Remains)],
    ) -> Error {
        let (mut reasons, mut remedies, mut flags) = (Vec::new(), Vec::new(), String::new());
        for (
            RunMember {
                name, exit_code, ..
            },
            remains,
        ) in gaps
        {
            let code = exit_code.filter(|code| *code != 0);
            let code = code
                .map(|code| format!(", exit code {code}"))
                .unwrap_or_default();
            reasons.push(format!("`{name}` ({}{code})", remains.name()));
            match self.nearest(listing, run, name) {
                Some(entry) => {
                    remedies.push(format!("`{name}` as of {}", minute(entry.timestamp)));
                    flags += &use_archive(&self.storage.path(&entry.file));
                }
                None => {
                    remedies.push(format!("without `{name}`"));
                    flags += &format!(" --exclude {}", quoted(name));
                }
            }
        }
        let is_damaged = gaps.iter().any(|(_, remains)| remains.is_damaged());
        let kind = if is_damaged {
            Kind::Difference
        } else {
            Kind::NotFound
        };
        let list =
            |texts: &[String]| some_of(&texts.iter().map(String::as_str).collect::<Vec<_>>());
        Error::new(
            kind,
            format!(
                "{} has no usable archive of {}",
                describe(run),
                list(&reasons)
            ),
        )
        .with_kept("nothing was changed")
        .with_hint(format!(
            "to restore it with the nearest archives ({}), run `{SAME_COMMAND}{flags}`",
            list(&remedies)
        ))
    }

    /// The last good archive of a collection up to the end of the run, or else the first one after it.
    fn nearest<'l>(&self, listing: &'l Listing, run: &RunRecord, name: &str) -> Option<&'l Entry> {
        let next = self
            .runs
            .0
            .iter()
            .find(|it| it.started > run.started && it.member(name).is_some());
        let is_in_time = |entry: &&Entry| {
            run.end.is_none_or(|end| entry.timestamp <= end.time)
                && next.is_none_or(|next| self.runs.is_before(entry, next))
        };
        let all: Vec<&Entry> = usable(listing, run, name).collect();
        all.iter()
            .copied()
            .rfind(is_in_time)
            .or(all.first().copied())
    }
}

/// The good archives of a whole collection from the run's cluster, oldest first.
fn usable<'l>(
    listing: &'l Listing,
    run: &RunRecord,
    name: &str,
) -> impl Iterator<Item = &'l Entry> {
    let is_usable = move |it: &&Archived| {
        let entry = &it.entry;
        entry.cluster == run.cluster
            && entry.is_of_everything()
            && it.status().is_good()
            && is_meant(name, &entry.collection)
    };
    listing
        .archives
        .iter()
        .filter(is_usable)
        .map(|it| &it.entry)
}

fn has_ended(run: &RunRecord, until: Option<Timestamp>) -> bool {
    run.end
        .is_some_and(|end| until.is_none_or(|until| end.time <= until))
}

/// Such as "run 7f3c9a01 of 2026-02-01 02:30".
pub(super) fn describe(run: &RunRecord) -> String {
    format!("run {} of {}", run.id, minute(run.started))
}

/// The time without seconds, such as 2026-02-01 10:30.
pub(crate) fn minute(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M").to_string()
}

/// The flag that names this archive, for a printed command that may run in any folder.
pub(in crate::commands) fn use_archive(path: &Path) -> String {
    format!(" --use-archive {}", quoted_path(path))
}

/// Names the flags that help if a collection has no single last archive.
fn with_remedy(error: Error, listing: &Listing, name: &str) -> Error {
    let own = listing.archives.iter().rev().map(|it| &it.entry);
    let own = own.filter(|it| it.collection == name && !it.cluster.is_empty());
    let clusters: Vec<&str> = own.map(|it| it.cluster.as_str()).collect();
    match (error.kind(), clusters.iter().find(|it| **it != clusters[0])) {
        (Kind::NotFound, _) => error.with_hint(format!(
            "name the collections that you want, or pass --exclude {name}"
        )),
        (Kind::Usage, Some(other)) => error.with_hint(choose_cluster(clusters[0], other)),
        _ => error,
    }
}

fn choose_cluster(last: &str, other: &str) -> String {
    format!(
        "for the cluster that was backed up last, run `{SAME_COMMAND} --cluster-label {}`; for the other one, pass --cluster-label {}",
        quoted(last),
        quoted(other)
    )
}

fn several_clusters(last: &str, other: &str) -> Error {
    Error::new(
        Kind::Usage,
        format!("there are runs of several clusters: {last} and {other}"),
    )
    .with_hint(choose_cluster(last, other))
}

fn several_selections(runs: &[&RunRecord]) -> Error {
    let each = runs
        .iter()
        .map(|run| format!("{} (`{}`)", describe(run), run.selector));
    let each: Vec<String> = each.collect();
    let each: Vec<&str> = each.iter().map(String::as_str).collect();
    let message = format!(
        "the last runs have different collections: {}",
        some_of(&each)
    );
    Error::new(Kind::Usage, message)
        .with_hint("pass --run with an id, name the collections, or pass --latest for all of them")
}

fn nothing_selected() -> Error {
    Error::new(Kind::NotFound, "--exclude leaves no collection")
}

fn not_restored(collection: &str) -> Error {
    let message = format!("--use-archive: `{collection}` is not among the restored collections");
    Error::new(Kind::Usage, message).with_kept("nothing was changed")
}

fn collection_of(session: &Session, path: &Path) -> Result<String> {
    let folder = path.parent().unwrap_or(Path::new(""));
    let storage = storage::open(folder, &session.context().policy)?;
    Ok(entry_at(&storage, path)?.collection)
}

/// Of two archives of a collection, the second one counts.
fn by_collection(session: &Session, paths: &[PathBuf]) -> Result<Paths> {
    let pair = |path: &PathBuf| Ok((collection_of(session, path)?, path.clone()));
    paths.iter().map(pair).collect()
}

/// Puts each of the `replacements` in the place of the archive of its collection.
pub(crate) fn replace_archives(
    session: &Session,
    mut archives: Vec<&mut PathBuf>,
    replacements: &[PathBuf],
) -> Result<()> {
    for (collection, replacement) in by_collection(session, replacements)? {
        let holds_it = |path: &Path| match collection_of(session, path) {
            Ok(found) => found == collection,
            // It is damaged or gone, so that only its name tells.
            Err(_) => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                stamp_of(&name, &collection).is_some()
            }
        };
        let place = archives.iter_mut().find(|path| holds_it(path));
        **place.ok_or_else(|| not_restored(&collection))? = replacement;
    }
    Ok(())
}
