//! Chooses the archives of one server for `col restore --all`. A collection that needs a decision of the user is held
//! back, and its error has the command for each choice.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::catalog::{Absence, Choice, CollectionChoice, Expected, Obstacle, noun_for_clusters};
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::inventory::chooser::{Chooser, ChosenArchives, Paths, nothing_selected_error};
use crate::inventory::listing::no_archives_error;
use crate::inventory::loss::{Shrinkage, has_size_again};
use crate::inventory::{accept_loss_command, format_to_minute};
use crate::model::ReferenceGraph;
use crate::printed::{self, Flag, PrintedCommand};

impl<'a> Chooser<'a> {
    pub(super) fn choose_archives_of_server(&self, result: &mut ChosenArchives) -> Result<Paths> {
        let choice = self.require_single_server_choice()?;
        let expected = choice.expected_collections(&self.selector);
        if expected.is_empty() {
            return Err(
                if choice.collections.is_empty() || self.selector.exclude.is_empty() {
                    self.no_archive_before_time_error()
                        .unwrap_or_else(|| no_archives_error(&*self.stock.storage))
                } else {
                    nothing_selected_error()
                },
            );
        }

        let mut paths = Paths::new();
        let mut deleted = Vec::new();
        let mut replaced = Vec::new();
        // The archives of the collections that an error has named with the others of their loss.
        let mut told = BTreeSet::new();
        let go_back = self.command_for_state_before_losses(choice);

        for Expected { chosen, gap, .. } in expected {
            let name = chosen.collection;
            let obstacle = choice.obstacle_to_restore(chosen);
            if let Some((name, path)) = self.user_chosen_archive(chosen, obstacle) {
                paths.insert(name, path);
            } else if chosen.archive.is_some_and(|at| told.contains(&at))
                && !chosen.is_included_in_restore()
            {
                continue;
            } else if let Some(gap) = gap
                && chosen.archives.is_empty()
            {
                let error = self.gap_error(choice, name, gap).with_kind(Kind::NotFound);
                let error = error.with_kept("the archives are unchanged");
                result.held.push((name.to_owned(), error));
            } else if let Some(obstacle) = obstacle {
                if let Obstacle::Deleted(last) = obstacle {
                    told.extend(choice.archives_of_collections_deleted_together(last));
                }
                result.held.push((
                    name.to_owned(),
                    self.obstacle_to_restore_error(choice, chosen, obstacle, go_back.as_ref()),
                ));
            } else if let Some(place) = chosen.archive
                && chosen.is_included_in_restore()
            {
                if let Some(other) = chosen.needed_by {
                    self.emit_note(&format!("`{name}` is restored although it was deleted or replaced, because `{other}` refers to it"));
                }
                paths
                    .entry(name.to_owned())
                    .or_insert_with(|| self.archive_path(place));
            } else if matches!(chosen.absence, Some(Absence::Deleted { .. })) {
                deleted.push(chosen);
            } else if chosen.absence.is_some() {
                replaced.push(chosen);
            } else {
                self.session.warn(&format!(
                    "`{name}` is not restored: its archives hold only parts of it; `{}` lists \
                     them",
                    printed::backups_ls()
                ));
            }
        }

        for (left_out, why) in [
            (deleted, "deleted before a later backup"),
            (replaced, "no longer behind the name by which it was saved"),
        ] {
            result
                .warnings
                .extend(self.not_restored_warning(choice, &left_out, why));
        }
        if paths.is_empty() && result.held.is_empty() {
            for warning in &result.warnings {
                self.session.warn(warning);
            }
            let message = "no collection is left to restore";
            return Err(Error::new(Kind::NotFound, message).with_kept("nothing was changed"));
        }

        let count = counted(paths.len() as u64, "collection");
        let server = Some(choice.server).filter(|it| !it.is_empty());
        let server = server.map(|it| format!(" of {it}")).unwrap_or_default();
        if let Some(time) = self.last_backup_time_text(choice)
            && !paths.is_empty()
        {
            self.emit_note(&format!(
                "the backups up to {time} are used: {count}{server}"
            ));
        }
        Ok(paths)
    }

    fn last_backup_time_text(&self, choice: &Choice<'_>) -> Option<String> {
        let last = choice.newest_chosen_archive()?;
        Some(format_to_minute(
            self.holdings.entry_of_archive(last).timestamp,
        ))
    }

    /// Returns the catalogue's choice of archives for the only server that may be meant, and fails if there are
    /// several. Neither the latest backup nor the address of the target can decide between servers: a staging server or
    /// the empty new one may have been backed up last.
    fn require_single_server_choice(&self) -> Result<&Choice<'a>> {
        if let [only] = &self.choices[..] {
            return Ok(only);
        }
        let mut all = Vec::from_iter(
            self.choices
                .iter()
                .map(|it| (it.total_objects_to_restore(), it)),
        );
        all.sort_by_key(|(objects, _)| std::cmp::Reverse(*objects));
        let offers = Vec::from_iter(all.iter().map(|(objects, choice)| {
            let time = self
                .last_backup_time_text(choice)
                .map(|it| format!(", last backup {it}"));
            let same = PrintedCommand::same().with([Flag::ClusterLabel(choice.server.to_owned())]);
            format!(
                "`{same}` ({}{})",
                counted(*objects, "object"),
                time.unwrap_or_default()
            )
        }));
        let names = Vec::from_iter(all.iter().map(|(_, choice)| choice.server));
        let message = format!(
            "there are archives from several {}: {}",
            noun_for_clusters(&names),
            some_of(&names)
        );
        Err(Error::new(Kind::Usage, message)
            .with_kept("nothing was changed")
            .with_hint(format!(
                "name the one that you mean: run {}",
                offers.join(", or ")
            )))
    }

    /// The collection and the path of the archive that `--use-archive` gives for the `chosen` collection. After a
    /// switch of an alias, that can be an archive of another collection.
    fn user_chosen_archive(
        &self,
        chosen: &CollectionChoice<'_>,
        obstacle: Option<Obstacle>,
    ) -> Option<(String, PathBuf)> {
        let offered = match obstacle {
            Some(Obstacle::Shrunk { intact, .. }) => {
                Some(&self.holdings.entry_of_archive(intact).seal)
            }
            _ => None,
        };
        let mut all = self.replacements.iter();
        let found = all.find(|it| {
            it.entry.collection == chosen.collection || Some(&it.entry.seal) == offered
        })?;
        Some((found.entry.collection.clone(), found.path.clone()))
    }

    /// Returns the indexes of the archives from before and after a loss, for the collection whose two archives are
    /// `own` and for each shrunk collection that references tie to it. The user decides about all these collections
    /// with one command.
    fn pairs_around_linked_losses(&self, choice: &Choice<'_>, own: [usize; 2]) -> Vec<[usize; 2]> {
        let selected = choice.selected_collections(&self.selector).into_iter();
        let mut pairs = vec![own];
        pairs.extend(selected.filter_map(|(_, it)| {
            let obstacle = choice.obstacle_to_restore(it);
            let is_decided = self.user_chosen_archive(it, obstacle).is_some();
            match obstacle? {
                Obstacle::Shrunk { intact, chosen } if !is_decided && chosen != own[1] => {
                    Some([intact, chosen])
                }
                _ => None,
            }
        }));
        let collections = pairs.iter().map(|&[_, last]| {
            let targets = self.holdings.archives[last].references().map(str::to_owned);
            (
                &self.holdings.entry_of_archive(last).collection,
                targets.collect(),
            )
        });
        let places = ReferenceGraph::among(&Vec::from_iter(collections)).group_of(0);
        let mut linked = Vec::from_iter(places.into_iter().map(|at| pairs[at]));
        linked.sort_by_key(|it| &self.holdings.entry_of_archive(it[1]).collection);
        linked
    }

    /// The error for a collection that an `obstacle`, such as a loss of objects, keeps from being restored. `go_back`
    /// is the command that restores the state before all losses, if there is one.
    fn obstacle_to_restore_error(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        obstacle: Obstacle,
        go_back: Option<&PrintedCommand>,
    ) -> Error {
        let holdings = self.holdings;
        let name = chosen.collection;
        // Without its only collection, the command would have nothing to do.
        let has_others = choice.expected_collections(&self.selector).len() > 1;
        let offer_exclusion = |words: &str| {
            if !has_others {
                return String::new();
            }
            let without = PrintedCommand::same().with([Flag::Exclude(name.to_owned())]);
            format!("{words} run `{without}`")
        };
        let mut otherwise = String::new();
        if !chosen.is_included_in_restore() {
            otherwise = offer_exclusion(
                "; a later backup has not found it, so if it was deleted on purpose,",
            );
        }

        let error = match obstacle {
            Obstacle::Shrunk { intact, chosen } => {
                self.shrunk_collection_error(choice, intact, chosen, go_back, &otherwise)
            }
            Obstacle::Deleted(last) => self.deleted_collections_error(choice, last, go_back),
            Obstacle::Refused(_) | Obstacle::NoArchive => {
                let newer = chosen.archive.map(|at| {
                    self.stock
                        .refuse_unreadable_newer_archive(choice, chosen, at)
                });
                match newer
                    .unwrap_or_else(|| self.stock.check_any_archive_readable(holdings, chosen))
                {
                    Err(error) if error.kind() != Kind::Difference => error,
                    Err(error) => {
                        error.with_hint(format!("bring its files back{}", offer_exclusion(", or")))
                    }
                    Ok(()) => self.only_schema_error(name).unwrap_or_else(|| {
                        Error::new(
                            Kind::NotFound,
                            format!("there is no complete archive of `{name}`"),
                        )
                        .with_hint(format!(
                            "{}`{}` lists what is left of it{}",
                            self.advice_on_marked_archive(name),
                            printed::backups_ls(),
                            offer_exclusion("; to do without it,")
                        ))
                    }),
                }
            }
        };

        error.with_kept("the archives are unchanged")
    }

    /// The error for a loss of objects between the archives at the indexes `intact` and `chosen`, which nobody has
    /// accepted. Its hint offers both archives and ends with `otherwise`. The earlier archive comes first, unless the
    /// collections have their size again, because it lacks the later writes.
    fn shrunk_collection_error(
        &self,
        choice: &Choice<'_>,
        intact: usize,
        chosen: usize,
        go_back: Option<&PrintedCommand>,
        otherwise: &str,
    ) -> Error {
        let holdings = self.holdings;
        let losses = holdings.losses.main_losses_until(chosen);
        let loss = losses
            .iter()
            .find(|it| it.before == intact)
            .or(losses.last());
        let shrinkage =
            loss.map(|it| Shrinkage::from_loss_up_to_archive(holdings, *it, chosen).to_string());
        let mut message = shrinkage.unwrap_or_default();
        if has_size_again(holdings, intact, chosen) {
            let entry = holdings.entry_of_archive(chosen);
            message = format!(
                "`{}` has its size again: `{}` holds {}; before that, {message}",
                entry.alias_used_for_backup().unwrap_or(&entry.collection),
                entry.file,
                holdings.point_size(chosen)
            );
        }

        let linked = self.pairs_around_linked_losses(choice, [intact, chosen]);
        let mut offers = [(0, intact), (1, chosen)].map(|(side, place)| {
            let flags = linked
                .iter()
                .map(|it| Flag::use_archive(&self.archive_path(it[side])));
            format!(
                "to restore the {} of {}, run `{}`",
                holdings.point_size(place),
                format_to_minute(holdings.entry_of_archive(place).timestamp),
                PrintedCommand::same().with(flags)
            )
        });
        if let Some(command) = go_back {
            offers[0] = format!("for the state before the loss, run `{command}`");
        }
        if linked
            .iter()
            .all(|&[before, later]| has_size_again(holdings, before, later))
        {
            offers.reverse();
        }

        Error::new(
            Kind::Declined,
            format!("{message}; nobody has accepted this loss"),
        )
        .with_hint(offers.join("; ") + otherwise)
    }

    /// The error for a deletion of collections that has lost half of the server's objects, and that nobody has accepted.
    /// `last` is the index of the last archive of one of these collections.
    fn deleted_collections_error(
        &self,
        choice: &Choice<'_>,
        last: usize,
        go_back: Option<&PrintedCommand>,
    ) -> Error {
        let holdings = self.holdings;
        let entry = holdings.entry_of_archive(last);
        let mut all = choice.archives_of_collections_deleted_together(last);
        all.retain(|at| {
            let name = holdings.entry_of_archive(*at).collection.as_str();
            self.selector.selects(name)
                && self.replacement_archive_path([name].into_iter()).is_none()
        });
        let flags = all
            .iter()
            .map(|at| Flag::use_archive(&self.archive_path(*at)));
        let same = go_back
            .cloned()
            .unwrap_or_else(|| PrintedCommand::same().with(flags));
        let names = Vec::from_iter(
            all.iter()
                .map(|at| holdings.entry_of_archive(*at).collection.as_str()),
        );
        let message = format!(
            "the last backup lacks {}, and the server has lost half of its objects or more",
            some_of(&names)
        );
        Error::new(Kind::Declined, message).with_hint(format!(
            "for the state before the loss, run `{same}`; if it was deleted on purpose, run `{}`",
            accept_loss_command(&*self.stock.storage, [entry])
        ))
    }
}
