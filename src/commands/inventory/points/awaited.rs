//! Knows which tenants a restore has left missing although an archive holds them.
//!
//! They are *awaited* until a later restore adds them or somebody accepts their loss. That a tenant of the same name exists
//! proves nothing, because an application may have created it again.

mod released_merges;

use std::collections::{BTreeMap, BTreeSet};

use super::command::TenantRestore;
use crate::archive::{Archive, short_name};
use crate::catalog::{AwaitedTenantsMark, TenantHash, TenantSearch};
use crate::commands::inventory::archived::stamp_of;
use crate::commands::inventory::record::storage_with_mode;
use crate::commands::inventory::stock::Stock;
use crate::commands::inventory::tenants::{shows_names, tenants};
use crate::commands::session::Session;
use crate::error::{Kind, Result};
use crate::journal::StateDir;

/// Tenants of the restore point of one archive that one server lacks.
#[derive(Clone, Debug)]
pub(in crate::commands) struct AwaitedTenants {
    pub place: usize,
    /// The address of the server; empty if the record is damaged.
    pub address: String,
    pub tenants: BTreeSet<TenantHash>,
}

/// Records at the destination what a restore of `archive` to the server at `address` has done. The `restored` tenants are no
/// longer awaited from this archive or a later one. The `missing` ones are awaited from now on.
pub(in crate::commands) fn note_restored_tenants(
    archive: &Archive,
    address: &str,
    restored: &BTreeSet<TenantHash>,
    missing: &BTreeSet<TenantHash>,
) -> Result<()> {
    let storage = storage_with_mode(archive)?;
    let own = archive.place().1;
    let collection = archive.header().collection.as_str();
    let listed = storage.list_starting(&format!(".{}_", short_name(collection)))?;
    let marked = listed
        .iter()
        .filter_map(|it| AwaitedTenantsMark::archive_of_file_name(&it.0));
    let is_not_older = |file: &&str| {
        let stamps = stamp_of(file, collection).zip(stamp_of(own, collection));
        stamps.is_some_and(|(theirs, ours)| theirs >= ours)
    };
    let mut files = BTreeSet::from_iter(marked.filter(is_not_older));
    if !missing.is_empty() || stamp_of(own, collection).is_none() {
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

/// Records that these tenants were `restored` from `archive`, so that the later archives which do not list them end no search
/// for a holder. Returns the inactive tenants whose holder is a later archive, and so does not have what was restored. Blocks.
pub(in crate::commands) fn link_restored_tenants(
    session: &Session,
    archive: &Archive,
    restored: &BTreeSet<TenantHash>,
) -> Result<BTreeSet<TenantHash>> {
    let storage = storage_with_mode(archive)?;
    let collection = archive.header().collection.as_str();
    let own = stamp_of(archive.place().1, collection);
    let listed = storage.list_starting(&format!("{}_", short_name(collection)))?;
    if listed.iter().all(|it| stamp_of(&it.0, collection) <= own) {
        return Ok(BTreeSet::new());
    }
    let stock = Stock::around(session, std::iter::once(archive))?;
    let Some(place) = stock.place_of(archive) else {
        return Ok(BTreeSet::new());
    };
    let (mut read_later, mut inactive) = (BTreeSet::new(), BTreeSet::new());
    for later in stock.holdings.later_archives_that_may_hold_tenants(place) {
        let holding = &stock.holdings.archives[later];
        let is_hidden = holding.tenants.held.is_none();
        let opened = is_hidden.then(|| stock.open(&holding.entry).ok()).flatten();
        let opened = opened.as_ref().map(tenants);
        let shown = opened.as_ref().unwrap_or(&holding.tenants);
        let mut search = TenantSearch::default();
        search.add_wanted_tenants(restored.iter().copied());
        let met = search.look_for_wanted_tenants_in_archive(shown, &BTreeSet::new());
        read_later.extend(met.held);
        inactive = shown.left_out.clone().unwrap_or_default();
        AwaitedTenantsMark::update_file(&*storage, &holding.entry.file, |mark| {
            mark.restored.extend(met.unlisted);
        })?;
    }
    Ok(&read_later & &inactive)
}

impl Stock {
    /// All tenants that are awaited from this destination. Release 0.1.4 has recorded them only in its `jobs`.
    pub fn awaited_tenants(&self, jobs: &StateDir) -> Result<Vec<AwaitedTenants>> {
        let archives = &self.holdings.archives;
        if !archives.iter().any(|it| it.entry.has_left_out_tenants()) {
            return Ok(Vec::new());
        }
        let mut all = released_merges::awaited(self, jobs);
        for (place, it) in archives.iter().enumerate() {
            let file = &it.entry.file;
            if !self
                .listing
                .names
                .contains_key(&AwaitedTenantsMark::file_name(file))
            {
                continue;
            }
            let servers = match AwaitedTenantsMark::read(&*self.storage, file) {
                Ok(mark) => mark.awaited,
                Err(error) if error.kind() == Kind::Difference => {
                    let left_out = it.tenants.left_out.clone().unwrap_or_default();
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
        for awaited in &mut all {
            awaited.tenants = self.with_a_copy(awaited.place, &awaited.tenants);
        }
        all.retain(|it| !it.tenants.is_empty() && !archives[it.place].is_accepted);
        Ok(all)
    }

    /// Those of these tenants that this archive or an earlier one may hold.
    fn with_a_copy(&self, place: usize, tenants: &BTreeSet<TenantHash>) -> BTreeSet<TenantHash> {
        let mut search = TenantSearch::default();
        search.add_wanted_tenants(tenants.iter().copied());
        let mut found = BTreeSet::new();
        for at in [place]
            .into_iter()
            .chain(self.holdings.earlier_archives_that_may_hold_tenants(place))
        {
            let archive = &self.holdings.archives[at];
            let held = search
                .look_for_wanted_tenants_in_archive(&archive.tenants, &archive.restored)
                .held;
            search.stop_searching_for(&held);
            found.extend(held);
        }
        found
    }

    /// What the commands must restore to add these tenants. An archive whose names are hidden by a key is left out.
    pub fn restores_of(&self, all: &[AwaitedTenants]) -> Vec<TenantRestore> {
        let holdings = &self.holdings;
        let mut by_archive: BTreeMap<usize, BTreeSet<TenantHash>> = BTreeMap::new();
        for it in all {
            by_archive.entry(it.place).or_default().extend(&it.tenants);
            // The server has refused the references to these tenants, so the collections that have them take part.
            let run = holdings.timeline.run_that_made_archive(it.place);
            let name = holdings.entry_of_archive(it.place).collection.as_str();
            for (place, other) in holdings.archives.iter().enumerate() {
                if run.is_some()
                    && holdings.timeline.run_that_made_archive(place) == run
                    && other.references().any(|target| target == name)
                    && it
                        .tenants
                        .iter()
                        .any(|tenant| other.tenants.may_hold_tenant(tenant))
                {
                    by_archive.entry(place).or_default();
                }
            }
        }
        let restore = |(place, hashes): (usize, BTreeSet<TenantHash>)| {
            let archive = self
                .open(holdings.entry_of_archive(place))
                .ok()
                .filter(shows_names)?;
            let names = archive.tenants().iter().map(|it| &it.name);
            let names = names.chain(archive.skipped_tenants());
            let names = names.filter(|it| hashes.contains(&TenantHash::from_name(it)));
            let references = holdings.archives[place].references();
            Some(TenantRestore {
                collection: holdings.entry_of_archive(place).collection.clone(),
                archive: archive.path(),
                new_name: None,
                tenants: names.cloned().collect(),
                references: references.map(str::to_owned).collect(),
            })
        };
        by_archive.into_iter().filter_map(restore).collect()
    }
}
