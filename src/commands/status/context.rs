//! The facts that `status` compares: the archives that a restore would choose, the state of the server, and the local
//! jobs.
//!
//! [`StatusContext`] holds these facts once they are read, and answers the questions that several checks share, such as
//! which collections should have a backup. The checks that produce findings are further methods of that type, in the
//! neighbouring modules.

use std::collections::{BTreeMap, BTreeSet};

use super::StatusRequest;
use super::finding::join_first_few_names;
use super::job_history::JobHistory;
use super::recovery::RestoreAllForecast;
use super::server::ServerState;
use crate::catalog::{Choice, CollectionChoice, Entry};
use crate::inventory::{Freshness, Overview};
use crate::model::CollectionName;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::weaviate::TenantStatus;

/// Everything that `status` has read about the destination, the server and the local jobs. Its methods compare these
/// facts and produce the findings about backups.
pub(super) struct StatusContext<'a> {
    pub request: &'a StatusRequest,
    /// The archives and the records of drills at the backup destination. `None` if the destination does not exist.
    pub overview: Option<&'a Overview>,
    /// The archive that a restore would take for each collection of the checked server.
    pub choice: &'a Choice<'a>,
    /// The address of the server that `status` checks.
    pub address: &'a str,
    /// The collections, aliases and object counts of the checked server. `None` if the server could not be read.
    pub server: Option<&'a ServerState>,
    /// The collections that an unfinished restore or copy writes to. Objects that these collections lack are a symptom
    /// of the unfinished job, and are not reported as a loss.
    pub unfinished_targets: &'a BTreeSet<String>,
    pub has_unfinished_backup: bool,
    /// What the finished restores and copies in the state directory have done to the server.
    pub history: &'a JobHistory,
    /// The forecast of a restore from the chosen archives, which also builds the restore commands for remedies.
    pub recovery: &'a RestoreAllForecast<'a>,
}

impl<'a> StatusContext<'a> {
    /// The collections and aliases that the request selects by their exact names, and not by a pattern.
    pub fn explicitly_named_collections(&self) -> BTreeSet<String> {
        let names = self.request.selector.names.iter();
        let names = names.flat_map(|it| CollectionName::parse(it));
        let names = names.map(|it| it.to_string());
        names
            .filter(|it| self.request.selector.selects(it))
            .collect()
    }

    /// The names of the collections and aliases that the next backup should save, and which therefore need a recent
    /// archive. If the server could not be read, the archives say which collections exist.
    pub fn collections_expected_in_backups(&self) -> BTreeSet<String> {
        let selector = &self.request.selector;
        let mut all = self.explicitly_named_collections();
        match self.server {
            Some(server) => {
                let behind =
                    BTreeSet::from_iter(all.iter().filter_map(|it| server.aliases.get(it)));
                let own = server.collections.iter().filter(|it| !behind.contains(it));
                all.extend(own.filter(|it| selector.selects(it)).cloned());
            }
            None => {
                let selected = self.choice.selected_collections(selector).into_iter();
                all.extend(
                    selected
                        .filter(|(_, chosen)| chosen.absence.is_none())
                        .map(|(name, _)| name.to_owned()),
                );
            }
        }
        all
    }

    /// The result of the freshness check for each selected collection. A collection that is backed up by an alias is
    /// found both under the alias and under its own name.
    pub fn backup_freshness_by_collection(&self) -> BTreeMap<&'a str, &'a Freshness> {
        let all = || self.overview.into_iter().flat_map(|it| &it.collections);
        let by_own = all().filter_map(|it| Some((&it.last.as_ref()?.entry.collection, it)));
        let by_name = all().map(|it| (&it.collection, it));
        by_own
            .chain(by_name)
            .map(|(name, it)| (name.as_str(), it))
            .collect()
    }

    /// The collections for which `status` checks whether a restore would work: the selected ones if the user has
    /// narrowed the request, and otherwise all that the destination knows, because `col restore --all` ignores the
    /// profile's list.
    pub fn collections_to_check_for_restore(&self) -> Vec<&'a CollectionChoice<'a>> {
        if self.request.is_narrowed {
            Vec::from_iter(
                self.choice
                    .selected_collections(&self.request.selector)
                    .into_iter()
                    .map(|(_, chosen)| chosen),
            )
        } else {
            self.choice.collections.values().collect()
        }
    }

    /// The catalog entry of the archive at index `place` in the destination's `Holdings`.
    pub fn catalog_entry_at(&self, place: usize) -> &'a Entry {
        self.choice.holdings.entry_of_archive(place)
    }

    /// The name of the collection in the archive at index `place`.
    pub fn collection_at(&self, place: usize) -> &'a str {
        &self.catalog_entry_at(place).collection
    }

    /// The names of the tenants of the collection `name` that are inactive on the server, but not offloaded.
    pub fn inactive_tenants(&self, name: &str) -> Vec<&'a str> {
        let states = self.server.and_then(|it| it.tenants.get(name));
        let all = states.into_iter().flatten();
        let inactive = all.filter(|(_, status)| **status == TenantStatus::Cold);
        inactive.map(|(tenant, _)| tenant.as_str()).collect()
    }

    /// True if an unfinished restore or copy writes to the collection `name`, or to the collection behind the alias
    /// `name`.
    pub fn is_unfinished_job_target(&self, name: &str) -> bool {
        let behind = self.server.and_then(|it| it.aliases.get(name));
        self.unfinished_targets
            .contains(behind.map_or(name, String::as_str))
    }

    /// The step that takes the collections with these `names` out of the backups and of `status`.
    pub fn advice_to_exclude(&self, names: &[&str]) -> String {
        let names = join_first_few_names(names);
        if self.request.is_of_profile {
            format!("add {names} to `exclude` in the profile")
        } else {
            format!("pass `--exclude` with {names} to this command and to the backups")
        }
    }

    /// The `col backup` command that makes a verified backup of all selected collections.
    pub fn suggested_backup_command(&self) -> PrintedCommand {
        self.add_suggested_backup_flags(self.request.remedy_flags.backup.clone())
    }

    /// The `col backup` command that makes one verified backup of the collections in `names`.
    pub fn suggested_backup_command_for(&self, names: &[&str]) -> PrintedCommand {
        self.add_suggested_backup_flags(PrintedCommand::new(Verb::Backup).operands(names))
    }

    /// Completes a suggested `backup` command with the flags for the destination, the cluster label and the encryption.
    /// If the server has offloaded tenants, also adds the flags without which the backup would exit with 3.
    fn add_suggested_backup_flags(&self, backup: PrintedCommand) -> PrintedCommand {
        let flags = &self.request.remedy_flags;
        let offloaded = self
            .has_offloaded_tenants()
            .then(|| flags.offloaded.clone());
        backup
            .with(flags.output.clone())
            .with(offloaded.unwrap_or_default())
            .with(flags.label.clone())
            .with(
                self.encryption_flags_like_newest_archive()
                    .unwrap_or_default(),
            )
    }

    /// The flags that make a suggested backup use the same format and encryption as the newest archive. `None` if that
    /// archive is not encrypted, or if the destination is the one of the user's profile.
    fn encryption_flags_like_newest_archive(&self) -> Option<Vec<Flag>> {
        let newest = self.choice.newest_chosen_archive();
        if self.request.is_of_profile {
            return None;
        }
        let entry = self.catalog_entry_at(newest?);
        let recipients = self.overview?.stock.encryption_recipients(entry)?;
        // The user fills in the key, because whoever can write to the destination could add one to an archive.
        let key = if recipients.is_passphrase() {
            Flag::Open("passphrase-file", "FILE")
        } else {
            Flag::Open("encrypt-to", "KEY")
        };
        let format = Flag::Repeated("format".to_owned(), entry.format.to_string());
        Some(vec![format, key])
    }

    /// True if a counted collection has a tenant that is neither active nor inactive: one that is offloaded, or on its
    /// way to or from cloud storage.
    pub fn has_offloaded_tenants(&self) -> bool {
        let tenants = self.server.into_iter().flat_map(|it| it.tenants.values());
        let mut states = tenants.flatten();
        states.any(|(_, status)| !matches!(status, TenantStatus::Hot | TenantStatus::Cold))
    }
}
