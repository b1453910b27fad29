//! Knows which tenants a restore has left missing although an archive holds them.
//!
//! They are *awaited* until a later restore adds them or somebody accepts their loss. That a tenant of the same name exists
//! proves nothing, because an application may have created it again.

mod released_merges;

use std::collections::{BTreeMap, BTreeSet};

use super::command::TenantRestore;
use crate::archive::{Archive, short_name};
use crate::catalog::{AWAITED, AwaitedTenantsMark, LastCopy, TenantHash, hidden_prefix};
use crate::error::{Kind, Result};
use crate::inventory::archived::timestamp_in_archive_name;
use crate::inventory::record::storage_with_archive_permissions;
use crate::inventory::stock::DestinationContents;
use crate::inventory::tenants::has_readable_tenant_names;
use crate::journal::StateDir;

/// Tenants that a restore has left missing on one server, although the restore point of the archive at index `place`
/// holds them.
#[derive(Clone, Debug)]
pub(crate) struct AwaitedTenants {
    pub place: usize,
    /// The address of the server; empty if the record is damaged.
    pub address: String,
    pub tenants: BTreeSet<TenantHash>,
}

/// Records at the destination what a restore of `archive` to the server at `address` has done. The `restored` tenants are no
/// longer awaited from this archive or a later one. The `missing` ones are awaited from now on.
pub(crate) fn update_awaited_tenant_marks(
    archive: &Archive,
    address: &str,
    restored: &BTreeSet<TenantHash>,
    missing: &BTreeSet<TenantHash>,
) -> Result<()> {
    let storage = storage_with_archive_permissions(archive)?;
    let own = archive.place().1;
    let collection = archive.header().collection.as_str();
    let listed = storage.list_starting(&hidden_prefix(&short_name(collection)))?;
    let marked = listed
        .iter()
        .filter_map(|(name, _)| AWAITED.file.stem_of(name));
    let is_not_older = |file: &&str| {
        let stamps = timestamp_in_archive_name(file, collection)
            .zip(timestamp_in_archive_name(own, collection));
        stamps.is_some_and(|(theirs, ours)| theirs >= ours)
    };
    let mut files = BTreeSet::from_iter(marked.filter(is_not_older));
    if !missing.is_empty() || timestamp_in_archive_name(own, collection).is_none() {
        files.insert(own);
    }
    for file in files {
        AwaitedTenantsMark::update_file(&*storage, file, |mark| {
            let awaited = mark.awaited.entry(address.to_owned()).or_default();
            awaited.retain(|it| !restored.contains(it));
            if file == own {
                awaited.extend(missing);
            }
        })?;
    }
    Ok(())
}

impl DestinationContents {
    /// Returns all tenants that restores from this destination have left missing on a server. Release 0.1.4 recorded
    /// them only in its jobs, so the state directory `jobs` is read too.
    pub fn awaited_tenants(&self, jobs: &StateDir) -> Result<Vec<AwaitedTenants>> {
        let archives = &self.holdings.archives;
        if !archives.iter().any(|it| it.entry.has_left_out_tenants()) {
            return Ok(Vec::new());
        }
        let mut all = released_merges::legacy_awaited_tenants(self, jobs);
        for (place, it) in archives.iter().enumerate() {
            let file = &it.entry.file;
            if !self.listing.has_hidden_file(AWAITED.file, file) {
                continue;
            }
            let servers = match AwaitedTenantsMark::read(&*self.storage, file) {
                Ok(mark) => mark.awaited,
                Err(error) if error.kind() == Kind::Difference => {
                    let left_out = self
                        .read_archive_tenants(place)?
                        .left_out
                        .clone()
                        .unwrap_or_default();
                    BTreeMap::from([(String::new(), left_out)])
                }
                Err(error) => return Err(error),
            };
            all.extend(
                servers
                    .into_iter()
                    .map(|(address, tenants)| AwaitedTenants {
                        place,
                        address,
                        tenants,
                    }),
            );
        }
        all.retain(|it| !archives[it.place].is_accepted);
        for awaited in &mut all {
            awaited.tenants = self.tenants_in_restore_point(awaited.place, &awaited.tenants)?;
        }
        all.retain(|it| !it.tenants.is_empty());
        Ok(all)
    }

    /// Returns those of the `tenants` that the restore point of the archive at index `place` may hold.
    pub fn tenants_in_restore_point(
        &self,
        place: usize,
        tenants: &BTreeSet<TenantHash>,
    ) -> Result<BTreeSet<TenantHash>> {
        let holdings = &self.holdings;
        let lists = |at| self.read_archive_tenants(at);
        let history = holdings.history_until(place);
        let saved = holdings.last_saved_tenants(&history, tenants.iter().copied(), &lists)?;
        Ok(saved
            .tenants_where(|it| it.copy != LastCopy::None)
            .collect())
    }

    /// Plans the restores that would add `all` these awaited tenants, one for each archive. An encrypted archive whose
    /// tenant names cannot be read is left out.
    pub fn plan_awaited_tenant_restores(&self, all: &[AwaitedTenants]) -> Vec<TenantRestore> {
        let holdings = &self.holdings;
        let mut by_archive: BTreeMap<usize, BTreeSet<TenantHash>> = BTreeMap::new();
        let mut by_run: BTreeMap<Option<usize>, BTreeSet<TenantHash>> = BTreeMap::new();
        for it in all {
            by_archive.entry(it.place).or_default().extend(&it.tenants);
            // The server has refused the references to these tenants, so the collections that have them take part.
            let run = holdings.timeline.run_that_made_archive(it.place);
            by_run.entry(run).or_default().extend(&it.tenants);
            let name = holdings.entry_of_archive(it.place).collection.as_str();
            for (place, other) in holdings.archives.iter().enumerate() {
                if run.is_some()
                    && holdings.timeline.run_that_made_archive(place) == run
                    && other.references().any(|target| target == name)
                {
                    by_archive.entry(place).or_default();
                }
            }
        }

        let restore = |(place, hashes): (usize, BTreeSet<TenantHash>)| {
            let archive = self
                .open_archive(holdings.entry_of_archive(place))
                .ok()
                .filter(has_readable_tenant_names)?;
            let names = archive.tenants().iter().map(|it| &it.name);
            let mut names = Vec::from_iter(names.chain(archive.skipped_tenants()));
            let wanted = by_run.get(&holdings.timeline.run_that_made_archive(place))?;
            names.retain(|it| wanted.contains(&TenantHash::from_name(it)));
            names.first()?;

            let (tenants, shared_tenants) = names
                .into_iter()
                .cloned()
                .partition(|it| hashes.contains(&TenantHash::from_name(it)));
            let references = archive
                .last_definition()
                .referred_collections()
                .unwrap_or_default();
            Some(TenantRestore {
                collection: holdings.entry_of_archive(place).collection.clone(),
                archive: archive.path(),
                new_name: None,
                tenants,
                shared_tenants,
                references: references.iter().map(ToString::to_string).collect(),
            })
        };

        by_archive.into_iter().filter_map(restore).collect()
    }
}
