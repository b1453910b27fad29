//! Warns of losses, where a collection's archive has half of the objects of an earlier one or fewer, and records that
//! the user has accepted a loss.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::catalog::{
    self, ACCEPTED, Entry, Halving, Holdings, OpenLoss, RELEASED, RunRecord,
    split_collection_from_archive_name,
};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::inventory::listing::Listing;
use crate::inventory::parent_folder;
use crate::inventory::source_history::GroupHistory;
use crate::inventory::stock::DestinationContents;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage::{self, Storage};

/// A loss of objects: an archive whose restore point has at most half the size of an earlier archive's. The two entries
/// count the objects of their restore points, as far as those are known.
#[derive(Clone, Debug)]
pub(crate) struct Shrinkage {
    pub later: Entry,
    pub earlier: Entry,
    /// The counts before and after the loss, with the name of what is counted.
    pub halving: Halving,
}

impl Shrinkage {
    pub(crate) fn from_loss(holdings: &Holdings, loss: OpenLoss) -> Self {
        let [before, after] = [loss.before, loss.proof].map(|at| holdings.point_size(at));
        Shrinkage {
            later: holdings.restore_point_entry(loss.proof),
            earlier: holdings.restore_point_entry(loss.before),
            halving: before.halving(&after).unwrap_or(Halving {
                noun: "object",
                before: before.at_least,
                after: after.at_least,
            }),
        }
    }

    /// Describes the `loss` by comparing the archive before it with the archive at index `taken`. If the collection has
    /// grown again by then, the archive that first showed the loss is compared instead.
    pub(super) fn from_loss_up_to_archive(
        holdings: &Holdings,
        mut loss: OpenLoss,
        taken: usize,
    ) -> Self {
        let before = holdings.point_size(loss.before);
        if before.halving(&holdings.point_size(taken)).is_some() {
            loss.proof = taken;
        }
        Shrinkage::from_loss(holdings, loss)
    }

    /// The name by which the collection was backed up.
    fn name(&self) -> &str {
        self.later
            .alias_used_for_backup()
            .unwrap_or(&self.later.collection)
    }
}

impl fmt::Display for Shrinkage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shrinkage {
            later,
            earlier,
            halving,
        } = self;
        write!(
            f,
            "`{}` has shrunk: `{}` holds {}, and the earlier `{}` holds {}",
            self.name(),
            later.file,
            counted(halving.after, halving.noun),
            earlier.file,
            grouped(halving.before)
        )
    }
}

/// True if the restore point of the archive at index `later` has at least as many objects as that at index `before`.
pub(super) fn has_size_again(holdings: &Holdings, before: usize, later: usize) -> bool {
    holdings.point_size(later).at_least >= holdings.point_size(before).at_most
}

/// Warns of each loss that nobody has accepted and that comes before the archive at index `taken`.
pub(super) fn warn_of_unaccepted_losses(
    session: &Session,
    storage: &dyn Storage,
    holdings: &Holdings,
    taken: usize,
) {
    for loss in holdings.losses.main_losses_until(taken) {
        let shrinkage = Shrinkage::from_loss_up_to_archive(holdings, loss, taken);
        let flag = Flag::use_archive(&storage.path(&shrinkage.earlier.file));
        let advice = format!("to restore that one, give `col restore` the flag{flag}");
        let chosen = &holdings.entry_of_archive(taken).file;
        let size = holdings.point_size(taken);
        let warning = if *chosen == shrinkage.later.file {
            format!("{shrinkage}; {advice}")
        } else if !has_size_again(holdings, loss.before, taken) {
            format!("{shrinkage}; {advice}; the chosen `{chosen}` holds {size}")
        } else {
            format!(
                "`{}` had shrunk, and has its size again in the chosen archive: {size}; if the lost \
                 objects are not among these, they are in `{}`",
                shrinkage.name(),
                shrinkage.earlier.file
            )
        };
        session.warn(&warning);
    }
}

/// Warns of the losses that nobody has accepted and that come before the `archives` with these paths. A destination
/// that cannot be read is skipped without a warning. Returns the [`outdated_archives`] among them.
pub(crate) fn warn_of_earlier_unaccepted_losses(
    session: &Session,
    archives: &[PathBuf],
) -> BTreeSet<PathBuf> {
    let mut outdated = BTreeSet::new();
    let mut folders: BTreeMap<&Path, BTreeSet<&str>> = BTreeMap::new();
    for path in archives {
        let name = path.file_name().and_then(|it| it.to_str());
        folders.entry(parent_folder(path)).or_default().extend(name);
    }

    for (folder, files) in folders {
        let collections = BTreeSet::from_iter(
            files
                .iter()
                .filter_map(|it| Some(split_collection_from_archive_name(it)?.0)),
        );
        let is_related = |name: &str| {
            split_collection_from_archive_name(name)
                .is_some_and(|(collection, _)| collections.contains(collection))
        };

        // A warning is not worth a long wait.
        let Ok(storage) = storage::open(folder, &session.with_short_retries().context().policy)
        else {
            continue;
        };
        let names = BTreeMap::from_iter(storage.list("").unwrap_or_default());
        if names
            .keys()
            .all(|it| !is_related(it) || files.contains(it.as_str()))
        {
            continue;
        }
        let Ok(listing) = Listing::read_from_listed_names(&storage, names, &[], is_related) else {
            continue;
        };
        let Ok(DestinationContents { holdings, .. }) =
            DestinationContents::from_listing(storage.clone(), listing, Vec::new())
        else {
            continue;
        };

        for place in 0..holdings.archives.len() {
            if files.contains(holdings.entry_of_archive(place).file.as_str()) {
                warn_of_unaccepted_losses(session, &*storage, &holdings, place);
            }
        }
        outdated.extend(outdated_archives(&holdings, archives));
    }
    outdated
}

/// Those of the archives at these `paths` whose collection has a later usable backup in `holdings`.
pub(super) fn outdated_archives(holdings: &Holdings, paths: &[PathBuf]) -> BTreeSet<PathBuf> {
    let by_file = BTreeMap::from_iter(
        paths
            .iter()
            .filter_map(|it| Some((it.file_name()?.to_str()?, it))),
    );
    let timeline = &holdings.timeline;
    let mut saved = BTreeSet::new();
    let mut newest_first = Vec::from_iter(0..holdings.archives.len());
    timeline.sort_newest_first(&mut newest_first);
    let mut outdated = BTreeSet::new();
    for at in newest_first {
        let archive = &holdings.archives[at];
        let history = catalog::HistoryKey::of(&archive.entry);
        let path = by_file.get(archive.entry.file.as_str());
        if saved.contains(&history) {
            outdated.extend(path.map(|it| (*it).clone()));
        }
        if archive.is_usable_for_restore() && !timeline.is_dated_in_future(at) {
            saved.insert(history);
        }
    }
    outdated
}

impl RunRecord {
    /// The command that accepts the loss of this run's roles and users.
    pub(crate) fn accept_loss_command(&self, storage: &dyn Storage) -> PrintedCommand {
        let from = Flag::From(printed::absolute(&storage.path("")));
        PrintedCommand::new(Verb::Prune).with([from, Flag::AcceptLoss(self.id.clone())])
    }
}

/// Records that the user accepts the loss of the roles and users that the run `id` has saved, so that prunes may delete
/// that run. Returns false if no run with roles and users has this id.
fn accept_loss_of_roles(session: &Session, stock: &DestinationContents, id: &str) -> Result<bool> {
    let mut runs = stock.holdings.runs.iter();
    let Some(run) = runs.find(|it| it.id == id && it.has_attachments()) else {
        return Ok(false);
    };
    if !session.is_dry_run {
        // Once the run is pruned, an earlier one would be the last with roles. A loss of its own stays open.
        for earlier in stock.holdings.runs.iter().take_while(|it| it.id != id) {
            let is_unmarked = !earlier.is_access_settled() && !earlier.has_vanished_access();
            if earlier.cluster == run.cluster && earlier.has_restorable_access() && is_unmarked {
                earlier.mark_access_settled(&*stock.storage)?;
            }
        }
        run.mark_access_settled(&*stock.storage)?;
    }
    let verb = if session.is_dry_run { "could" } else { "may" };
    let note = format!("later prunes {verb} delete the roles and users of run {id}");
    session.emit_note(&note);
    Ok(true)
}

/// Carries out `backups prune --accept-loss`: marks the `wanted` archives, so that later prunes may delete them by
/// their policy. Returns their names.
pub(crate) fn accept_losses(
    session: &Session,
    from: &Path,
    wanted: &[String],
) -> Result<Vec<String>> {
    let mut stock = DestinationContents::read(session, from)?;
    let mut archives = Vec::new();
    for id in wanted {
        if !accept_loss_of_roles(session, &stock, id)? {
            archives.push(id);
        }
    }
    let find = |wanted: &String| {
        Ok(stock
            .find_named_archive(session, wanted)?
            .entry
            .file
            .clone())
    };
    let files = archives
        .into_iter()
        .map(find)
        .collect::<Result<Vec<String>>>()?;
    if session.is_dry_run {
        return Ok(files);
    }

    stock.listing.relabel_alias_backups(&[]);
    let DestinationContents {
        storage,
        listing,
        holdings,
    } = &stock;
    let now = Timestamp::now();
    let groups = GroupHistory::for_all_groups(listing, &**storage, now);
    let choices = catalog::choose_archives_for_each_server(holdings);

    for file in &files {
        let named = catalog::find_archive_named_by_user(holdings, file)?;
        let mut places = holdings.losses.archives_to_mark_accepted(named);
        let possible = holdings.possible_losses.iter();
        places.extend(possible.flat_map(|it| it.archives_to_mark_accepted(named)));
        places.extend(
            choices
                .iter()
                .flat_map(|it| it.archives_of_collections_deleted_together(named)),
        );

        let mut all = choices.iter().flat_map(|it| it.collections.values());
        if all.any(|it| it.newest == Some(named) && it.absence.is_none()) {
            session.warn(&format!("no backup has followed `{file}`; if the next one shows a loss, that counts as accepted, and this archive may be deleted"));
        }

        let mut others = BTreeSet::from_iter(
            places
                .into_iter()
                .map(|at| &holdings.entry_of_archive(at).file),
        );
        let of_source = groups
            .iter()
            .flat_map(|it| it.source_history_ending_at(file));
        others.extend(of_source.map(|at| &listing.archives[at].entry.file));
        others.remove(file);

        for place in holdings.archives_released_with(named) {
            let archive = &holdings.archives[place];
            if !archive.is_released {
                let mark = RELEASED.name(&archive.entry.file);
                storage.put(&mark, format!("{now}\n").as_bytes())?;
            }
        }
        // The archive that the user has named is marked last, so that an interrupted command can be repeated.
        for file in others.into_iter().chain([file]) {
            storage.put(&ACCEPTED.name(file), format!("{now}\n").as_bytes())?;
        }
    }
    Ok(files)
}
