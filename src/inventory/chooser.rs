//! The types that all ways to choose archives by collection share: what the user wants, the catalogue's choice, and the
//! result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use jiff::Timestamp;

use crate::catalog::{Choice, Holdings};
use crate::error::{Error, Kind};
use crate::inventory::Scope;
use crate::inventory::loss::Shrinkage;
use crate::inventory::replacement::Replacement;
use crate::inventory::stand_ins::StandIns;
use crate::inventory::stock::DestinationContents;
use crate::model::Selector;
use crate::printed::{self, Flag, PrintedCommand};
use crate::session::Session;

/// The point in time that a restore is to bring back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum WantedState {
    /// The last complete archive of each collection.
    #[default]
    Latest,
    /// The state that one run has saved. The text is the start of the run's id, or `latest`.
    Run(String),
    /// The state that was saved by the last run that had ended by this time.
    At(Timestamp),
    /// The last known state of all collections of one server, as of the given time if there is one.
    Everything(Option<Timestamp>),
}

/// The user's description of the archives to restore from a destination: the point in time, the collections, and any
/// replacements.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveChoice {
    pub point: WantedState,
    pub scope: Scope,
    /// The cluster whose archives are used if `scope` names no cluster, provided that the destination has archives of
    /// it.
    pub own_server: Option<String>,
    /// Names or patterns of collections that are left out.
    pub exclude: Vec<String>,
    /// The archives of `--use-archive`, each of which is restored instead of the archive that would be chosen for its
    /// collection.
    pub replacements: Vec<PathBuf>,
    /// The flags of the printed command that restores a collection which is left out.
    pub flags_for_left_out: Vec<Flag>,
    /// True if the archives are chosen for a drill, which tests the collections that a recovery needs.
    pub is_for_drill: bool,
}

/// The archives that were chosen for an [`ArchiveChoice`], with the warnings and errors about collections that are left
/// out.
#[derive(Debug, Default)]
pub(crate) struct ChosenArchives {
    /// The path of the chosen archive of each collection.
    pub paths: Vec<PathBuf>,
    /// The collection of each archive in `paths`, in the same order.
    pub collections: Vec<String>,
    /// The aliases of each archive that belong to another collection by now.
    pub moved_aliases: BTreeMap<PathBuf, Vec<String>>,
    /// The chosen archives that are restored as restore points, together with their holders. The user has named all
    /// other archives by path or id.
    pub points: BTreeSet<PathBuf>,
    /// The chosen archives that are empty, although an earlier archive of their collection has objects.
    pub emptied: Vec<Shrinkage>,
    /// The archives that may not hold the last state of their collections, although the user has not named them.
    pub stand_ins: StandIns,
    /// For each archive that an unfinished job keeps: what had become of a later archive when the job began.
    pub superseded: BTreeMap<PathBuf, String>,
    /// For each archive that an unfinished job keeps: why it may be that of another cluster.
    pub doubtful_sources: BTreeMap<PathBuf, String>,
    /// The chosen archives whose collection has a later usable backup.
    pub outdated: BTreeSet<PathBuf>,
    /// The collections that are not restored until the user has made a decision, each with the error that asks for it.
    pub held: Vec<(String, Error)>,
    /// The names and patterns of `--exclude` that match no saved collection.
    pub unmatched_excludes: Vec<String>,
    /// The warnings about collections that are not restored.
    pub warnings: Vec<String>,
}

/// The path of the chosen archive, by the name of its collection.
pub(super) type Paths = BTreeMap<String, PathBuf>;

pub(super) struct Chooser<'a> {
    pub session: &'a Session,
    pub stock: &'a DestinationContents,
    /// The archives and runs that the destination held at the time `until`, or that it holds now if there is no such
    /// time.
    pub holdings: &'a Holdings,
    pub until: Option<Timestamp>,
    /// The catalogue's choice for each server that may be meant.
    pub choices: Vec<Choice<'a>>,
    /// The cluster whose archives are wanted; `None` if the archives of any cluster may be meant.
    pub server: Option<&'a str>,
    pub selector: Selector,
    pub replacements: Vec<Replacement>,
    /// The flags of the printed command that restores a collection which is left out.
    pub flags_for_left_out: &'a [Flag],
    pub is_for_drill: bool,
}

impl Chooser<'_> {
    pub fn emit_note(&self, text: &str) {
        self.session.emit_note(text);
    }

    pub fn archive_path(&self, place: usize) -> PathBuf {
        self.stock
            .storage
            .path(&self.holdings.entry_of_archive(place).file)
    }

    /// Returns the path that `--use-archive` gives for a collection with one of these `names`, if it gives any.
    pub fn replacement_archive_path<'n>(
        &self,
        mut names: impl Iterator<Item = &'n str>,
    ) -> Option<PathBuf> {
        let found = names.find_map(|name| {
            self.replacements
                .iter()
                .rfind(|it| it.is_for_collection(name))
        });
        found.map(|it| it.path.clone())
    }

    /// The error that there is no archive from before the time of `--at`; `None` without that flag.
    pub fn no_archive_before_time_error(&self) -> Option<Error> {
        let message = format!("there is no run and no archive from before {}", self.until?);
        let hint = format!(
            "run `{}` for a list of archives; its times are in UTC",
            printed::backups_ls()
        );
        Some(Error::new(Kind::NotFound, message).with_hint(hint))
    }
}

pub(super) fn cluster_choice_hint(last: &str, other: &str) -> String {
    format!(
        "for the cluster that was backed up last, run `{}`; for the other one, pass{}",
        PrintedCommand::same().with([Flag::ClusterLabel(last.to_owned())]),
        Flag::ClusterLabel(other.to_owned())
    )
}

pub(super) fn nothing_selected_error() -> Error {
    Error::new(Kind::NotFound, "--exclude leaves no collection")
}
