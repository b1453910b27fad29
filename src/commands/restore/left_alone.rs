//! Decides what a merge does with the tenants that its archive has left out and that the server has.
//!
//! A tenant can be activated, changed and deactivated between two backups, so it may be newer than its holder. A merge
//! therefore leaves it unchanged, unless `--tenant` gives its exact name. There are two exceptions for merges that keep
//! newer objects: they add to an awaited tenant, and to a tenant that may be part of a loss after the restored archive.

use std::collections::{BTreeMap, BTreeSet};

use crate::catalog::{LastCopy, TenantHash, is_half_or_more_lost};
use crate::commands::request::RestoreOptions;
use crate::error::Result;
use crate::inventory::DestinationContents;
use crate::job::ConflictPolicy;
use crate::session::Session;
use crate::weaviate::TenantStatus;

/// The greatest number of inactive tenants that a recovery activates to count them, if most tenants still exist.
const MOST_COUNTED: usize = 1_000;

/// The tenants that an archive has left out, that exist in the target, and that the user has not named with `--tenant`.
#[derive(Default)]
pub(super) struct ExistingTenants {
    pub states: BTreeMap<String, TenantStatus>,
    /// The inactive tenants that no backup has read since a loss of objects. They are only counted, and make the merge
    /// incomplete only if they turn out to have fewer objects than their holders.
    unread: Vec<String>,
    /// The number of offloaded tenants that no backup has read since a loss of objects. They cannot be counted.
    offloaded: u64,
    /// The address of the server.
    pub address: String,
    /// True if the merge restores whole tenants into the collection that they came from, and its conflict policy
    /// changes no object that is newer than its archive.
    keeps_newer: bool,
    /// True if the merge only adds objects, and is not limited to some tenants.
    adds_to_all: bool,
    /// True if the server lacks half of the tenants of the restore point, or more.
    lacks_half: bool,
    /// True if the user restores all collections.
    is_of_everything: bool,
}

impl ExistingTenants {
    /// Describes the existing tenants with these `states`. Of the `listed` tenants of the restore point, the server has
    /// `present`. `is_return` says whether whole tenants are restored into the collection that they came from.
    pub fn new(
        request: &RestoreOptions,
        is_return: bool,
        states: BTreeMap<String, TenantStatus>,
        listed: u64,
        present: u64,
    ) -> Self {
        let policy = (is_return && !request.replace).then_some(request.on_conflict);
        ExistingTenants {
            keeps_newer: matches!(policy, Some(ConflictPolicy::Skip | ConflictPolicy::Newer)),
            adds_to_all: policy == Some(ConflictPolicy::Skip) && request.tenants.is_empty(),
            lacks_half: is_half_or_more_lost(listed, present),
            is_of_everything: request.everything.is_some(),
            states,
            ..Self::default()
        }
    }

    /// Removes and returns the tenants that are merged although they exist. `place` is the index of the restored
    /// archive in `stock`. If that archive is the last one before a loss, the inactive tenants that no later backup has
    /// read are removed without being returned, because nothing shows yet that they are part of the loss.
    pub fn take_tenants_to_merge(
        &mut self,
        session: &Session,
        stock: &DestinationContents,
        place: usize,
    ) -> Result<BTreeSet<String>> {
        let holdings = &stock.holdings;
        let mut merged = BTreeSet::new();
        if self.adds_to_all && !self.states.is_empty() {
            let mut awaited = stock.awaited_tenants(&session.state)?;
            awaited.retain(|it| it.place == place && it.address == self.address);
            let is_awaited = |name: &String, _: &mut TenantStatus| {
                awaited
                    .iter()
                    .any(|it| it.tenants.contains(&TenantHash::from_name(name)))
            };
            merged.extend(self.states.extract_if(.., is_awaited).map(|(name, _)| name));
        }
        if self.keeps_newer && !self.states.is_empty() && holdings.precedes_loss(place) {
            let entry = holdings.entry_of_archive(place);
            let history = holdings.history_of_archive(place);
            let hashes = self.states.keys().map(|it| TenantHash::from_name(it));
            let saved = holdings
                .last_saved_tenants(&history, hashes, &|at| stock.read_archive_tenants(at))?;
            let is_unread = |name: &str| {
                let line = saved.tenants.get(&TenantHash::from_name(name));
                line.is_some_and(|line| match &line.copy {
                    LastCopy::In(holder) => !holder.is_newer_than(entry),
                    copy => *copy == LastCopy::None,
                })
            };
            for (name, status) in std::mem::take(&mut self.states) {
                if status == TenantStatus::Hot || !is_unread(&name) {
                    merged.insert(name);
                } else if status == TenantStatus::Cold {
                    self.unread.push(name);
                } else {
                    self.offloaded += 1;
                }
            }
        }
        Ok(merged)
    }

    /// True if the merge may be a recovery from a loss: the server lacks half of the tenants, all collections are
    /// restored, or no backup has read some inactive tenants since a loss.
    pub fn may_be_loss_recovery(&self) -> bool {
        self.lacks_half || self.is_of_everything || !self.unread.is_empty()
    }

    /// The existing tenants whose objects the job may count at its end, to see whether they have lost so many objects
    /// that they count as missing.
    pub fn tenants_to_check_for_shrinkage(&self) -> impl Iterator<Item = &String> {
        let with_inactive = self.counts_inactive_tenants();
        let counted = self.states.iter().filter(move |(_, status)| match status {
            TenantStatus::Hot => true,
            TenantStatus::Cold => with_inactive,
            _ => false,
        });
        let unread: &[String] = if with_inactive { &self.unread } else { &[] };
        counted.map(|(name, _)| name).chain(unread)
    }

    /// The number of tenants that may be part of a loss, and that the job neither reports as left alone nor counts.
    pub fn count_unreported_and_unchecked(&self) -> u64 {
        let inactive = if self.counts_inactive_tenants() {
            0
        } else {
            self.unread.len()
        };
        self.offloaded + inactive as u64
    }

    /// How many of these `tenants` may be part of a loss, although the job does not report them as left alone.
    pub fn count_unreported_among(&self, tenants: &BTreeSet<String>) -> u64 {
        self.unread
            .iter()
            .filter(|it| tenants.contains(*it))
            .count() as u64
    }

    fn counts_inactive_tenants(&self) -> bool {
        self.lacks_half || self.states.len() + self.unread.len() <= MOST_COUNTED
    }
}
