//! Finds what `col restore --all` would lack or refuse, even if every backup has succeeded.
//!
//! That happens if the newest archive cannot be read, if a collection or the target of a reference has no archive, or
//! if an alias has moved since the backup. `catalog` and the restore's own checks detect the obstacles; this module
//! turns them into findings with remedies. Lost objects are left to `losses/mod.rs`.

use std::collections::{BTreeMap, BTreeSet};

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::catalog::Obstacle;
use crate::error::Error;
use crate::inventory::quoted;
use crate::printed::{Flag, PrintedCommand, Verb};

impl StatusContext<'_> {
    /// The findings about what would stop `col restore --all`: a newest archive that cannot be read, a collection
    /// without a complete archive, or a reference to such a collection. Also notes collections that refer to each other
    /// but come from different runs.
    ///
    /// A missing archive of one of the `expected` collections is not reported here, because it has a finding of its
    /// own.
    pub fn restore_obstacle_findings(&self, expected: &BTreeSet<String>) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut targets = BTreeMap::new();
        for chosen in self.collections_to_check_for_restore() {
            let name = chosen.collection;
            let lacking = self.recovery.forecast.lacking_targets.get(name);
            let lacking =
                lacking.filter(|it| chosen.is_included_in_restore() && !expected.contains(*it));
            targets.extend(lacking.map(|target| (target.as_str(), name)));

            let (message, remedy) = match self.choice.obstacle_to_restore(chosen) {
                Some(Obstacle::Refused(at)) => {
                    let error = self.overview.and_then(|overview| {
                        overview
                            .stock
                            .error_from_opening_archive(self.catalog_entry_at(at))
                    });
                    let why = error.map_or_else(
                        || format!("`{}`", self.catalog_entry_at(at).file),
                        Error::to_string,
                    );
                    let default_hint = "check the access to it; if a later release has \
                                        written it, upgrade this one";
                    let hint = error.and_then(Error::hint).unwrap_or(default_hint);
                    (
                        format!("the newest archive of `{name}` cannot be read: {why}"),
                        hint.to_owned(),
                    )
                }
                Some(Obstacle::NoArchive)
                    if !expected.contains(name) && !self.is_unfinished_job_target(name) =>
                {
                    let retire = PrintedCommand::of(Verb::Prune, name)
                        .with([Flag::Retire])
                        .with(self.request.remedy_flags.from.clone());
                    let remedy = if self
                        .server
                        .is_none_or(|it| it.has_collection_or_alias(name))
                    {
                        format!("`{}`", self.suggested_backup_command_for(&[name]))
                    } else if chosen.archives.is_empty() && chosen.reported_loss.is_none() {
                        format!(
                            "if it was deleted on purpose, run `{}` once",
                            self.suggested_backup_command()
                                .with([Flag::Exclude(name.to_owned())])
                        )
                    } else {
                        format!("if it was deleted on purpose, delete its archives with `{retire}`")
                    };
                    (
                        format!(
                            "a restore of everything would fail: `{name}` has no complete archive"
                        ),
                        remedy,
                    )
                }
                _ => continue,
            };
            findings.push(Finding::problem("backups", message, remedy).with_collections(&[name]));
        }

        for (target, name) in targets {
            let message = format!(
                "`{name}` cannot be restored: it refers to `{target}`, which has no archive"
            );
            let remedy = if self
                .server
                .is_none_or(|it| it.has_collection_or_alias(target))
            {
                format!(
                    "`{}`, and add it to the nightly backup",
                    self.suggested_backup_command_for(&[target])
                )
            } else {
                format!(
                    "create `{target}` again and back it up; or restore `{name}` with \
                     --skip-references"
                )
            };
            findings.push(
                Finding::problem("backups", message, remedy).with_collections(&[name, target]),
            );
        }

        for group in &self.choice.mixed {
            let message = format!(
                "they refer to each other, and are not saved by one run: {}",
                join_first_few_names(group)
            );
            findings.push(Finding::neutral_note("backups", message).with_collections(group));
        }
        findings
    }

    /// The problems about backups that still save an old collection, although its alias now points to another
    /// collection that is not backed up. Applications that use the alias write to the unsaved one.
    pub fn unsaved_alias_target_problems(&self, expected: &BTreeSet<String>) -> Vec<Finding> {
        let Some(server) = self.server else {
            return Vec::new();
        };
        let is_saved = |name: &str| {
            let newest = self.choice.collections.get(name).and_then(|it| it.newest);
            expected.contains(name)
                || newest.is_some_and(|at| {
                    self.request
                        .is_within_max_age(self.catalog_entry_at(at).timestamp)
                })
        };
        if server
            .aliases
            .iter()
            .all(|(alias, new)| expected.contains(alias) || is_saved(new))
        {
            return Vec::new();
        }

        let archives = &self.choice.holdings.archives;
        let switched = self.history.switched_aliases.iter();
        let mut had = BTreeSet::from_iter(
            switched.map(|(alias, collection)| (alias.as_str(), collection.as_str())),
        );
        for chosen in self.choice.collections.values() {
            let aliases = chosen
                .archives
                .iter()
                .flat_map(|at| archives[*at].aliases());
            had.extend(aliases.map(|alias| (alias, chosen.collection)));
        }

        let judge = |(alias, old): (&str, &str)| {
            let new = server.aliases.get(alias)?;
            let is_left = expected.contains(old) && !expected.contains(alias) && !is_saved(new);
            let message = format!(
                "the backups save `{old}`, but alias `{alias}` leads to `{new}`, which they do \
                 not save"
            );
            let remedy = format!(
                "`{}`, and let the nightly backup name {} in the place of `{old}`",
                self.suggested_backup_command_for(&[alias]),
                quoted(alias)
            );
            is_left
                .then(|| Finding::problem("backups", message, remedy).with_collections(&[old, new]))
        };
        had.into_iter().filter_map(judge).collect()
    }

    /// A note that lists the aliases of backed-up collections that were created or switched since the last backup, and
    /// which a restore would therefore not set as they are now. `None` if there are none.
    pub fn changed_aliases_note(&self) -> Option<Finding> {
        let archives = &self.choice.holdings.archives;
        let is_changed = |(alias, target): &(&String, &String)| {
            let archive = self
                .choice
                .collections
                .get(target.as_str())
                .and_then(|it| it.archive);
            match self.choice.aliases.get(alias.as_str()) {
                Some(saved) => saved != target,
                None => archive.is_some_and(|at| archives[at].links.is_some()),
            }
        };
        let changed = self.server?.aliases.iter().filter(is_changed);
        let changed = changed.filter(|(_, target)| {
            self.server
                .is_some_and(|server| server.has_collection_or_alias(target))
        });
        let names = Vec::from_iter(changed.map(|(alias, _)| alias.as_str()));
        let message = format!(
            "until the next backup, a restore would not set these aliases as they are now: {}",
            join_first_few_names(&names)
        );
        (!names.is_empty()).then(|| Finding::neutral_note("backups", message))
    }
}
