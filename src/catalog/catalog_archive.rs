//! Describes one archive at a destination, with what the files beside it say.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::entry::Entry;
use super::point::PointSummary;
use super::tenant_hash::TenantHash;
use super::tenants::TenantsOfArchive;

/// Whether an archive is sound enough to be restored, and if not, what is wrong with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The archive is complete, and no damage is known.
    Good,
    /// The archive lacks objects, or differed from its collection when the backup verified it.
    Incomplete,
    /// A verification has found damage in the archive.
    Damaged,
    /// The archive is so damaged that it cannot be opened, and only its name is known.
    Unreadable,
    /// The archive cannot be opened but may be intact: the store refuses access to it, or a later release wrote it.
    /// Only its name is known.
    Refused,
}

/// The aliases of an archived collection, and the other collections that it refers to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AliasesAndReferences {
    /// The aliases that pointed to the collection at the time of the backup.
    pub aliases: Vec<String>,
    /// The collections that the reference properties of the archived collection point to.
    pub references: Vec<String>,
}

/// One archive at a destination, with all that the rules for restore and retention need to know about it.
#[derive(Clone, Debug)]
pub(crate) struct CatalogArchive {
    pub entry: Entry,
    pub condition: Condition,
    /// The time at which the backup finished, or its start if the archive does not say.
    pub finished: Timestamp,
    /// The shard names of the archived collection, or hashes for a collection with tenants. They tell apart different
    /// collections of the same name. The list is empty if the archive records none.
    pub traits: Vec<String>,
    /// True if somebody has accepted the loss of the objects that only this archive still holds.
    pub is_accepted: bool,
    /// True if somebody has accepted the loss of this archive or of a later one of the same source.
    pub is_released: bool,
    /// True if a prune has kept the archive only as a last copy, so that it shows no loss of objects.
    pub is_spared: bool,
    /// The hashes of the names of the archive's named vectors, if it has vectors and shows them.
    pub vectors: Option<BTreeSet<String>>,
    /// True if the last verification of the archive was successful.
    pub is_verified: bool,
    /// The tenants of an archive that has no summary. Those of other archives are unknown here, and are read only when a
    /// rule needs them.
    pub tenants: Arc<TenantsOfArchive>,
    /// The summary of the archive's restore point. Archives of earlier releases have none, and neither have those of a
    /// collection without tenants.
    pub summary: Option<Arc<PointSummary>>,
    /// The tenants that this archive does not list, and that a restore brought back from older archives after it was
    /// made.
    pub restored: BTreeSet<TenantHash>,
    /// The aliases and references of the archived collection. They are `None` until an encrypted archive of format
    /// version 2.0 is opened with its key.
    pub links: Option<AliasesAndReferences>,
    /// True if the archive is encrypted, and the command has no key.
    pub lacks_key: bool,
}

impl CatalogArchive {
    /// Describes an archive of which only the entry and the condition are known so far.
    pub fn new(entry: Entry, condition: Condition) -> Self {
        CatalogArchive {
            finished: entry.timestamp,
            entry,
            condition,
            traits: Vec::new(),
            is_accepted: false,
            is_released: false,
            is_spared: false,
            vectors: None,
            is_verified: false,
            tenants: Arc::default(),
            summary: None,
            restored: BTreeSet::new(),
            links: None,
            lacks_key: false,
        }
    }

    /// True if the archive could be opened, so that more than its name is known.
    pub fn could_be_opened(&self) -> bool {
        !matches!(self.condition, Condition::Unreadable | Condition::Refused)
    }

    /// True if the archive is in good condition and holds all objects of its collection, with no tenant left out.
    pub fn is_good_and_whole(&self) -> bool {
        self.condition == Condition::Good && self.entry.is_of_everything()
    }

    /// True if the archive was made to hold everything that a backup can read without activating a tenant: it has
    /// objects, and the user has not limited it to a selection.
    pub fn is_unfiltered_backup(&self) -> bool {
        self.entry.has_objects() && self.entry.selection_by_user().is_empty()
    }

    /// True if a restore of the collection may choose this archive: it is in good condition, has objects, and is not
    /// limited to a selection. It may have left out inactive tenants.
    pub fn is_usable_for_restore(&self) -> bool {
        self.condition == Condition::Good && self.is_unfiltered_backup()
    }

    /// The aliases that pointed to the archived collection. If the archive hides them, only the alias by which the
    /// backup was made is known.
    pub fn aliases(&self) -> impl Iterator<Item = &str> {
        let listed = self.links.iter().flat_map(|it| &it.aliases);
        let tagged = if self.links.is_none() {
            self.entry.alias_used_for_backup()
        } else {
            None
        };
        listed.map(String::as_str).chain(tagged)
    }

    /// The collections that the archived collection refers to. There are none if the archive hides them.
    pub fn references(&self) -> impl Iterator<Item = &str> {
        let all = self.links.iter().flat_map(|it| &it.references);
        all.map(String::as_str)
    }
}
