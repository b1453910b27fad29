//! What a client knows about a replicated collection, and what its reads have shown.

use std::collections::{BTreeMap, BTreeSet};
use std::num::Wrapping;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::model::{CollectionName, Definition, Key, ObjectId, Tenant};
use crate::sync::Mutex;

/// The maximum number of remembered objects on which blocked replicas disagreed.
const MAX_DISPUTED_OBJECTS: usize = 10_000;

/// The replication settings of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplicationSettings {
    /// Every shard has at least this many replicas.
    pub factor: usize,
    /// The largest number of replicas that a shard has.
    pub most: usize,
    /// True if a repair deletes a live object for which any replica has an older tombstone. Then nothing may be read
    /// above level ONE.
    pub deletes_on_conflict: bool,
    /// True if the server repairs its replicas by itself.
    pub repairs_in_background: bool,
}

impl ReplicationSettings {
    fn of(definition: &Definition) -> Result<Self> {
        let settings = &definition.value()?["replicationConfig"];
        Ok(ReplicationSettings {
            factor: definition.replicas()?,
            most: definition.replicas()?,
            deletes_on_conflict: settings["deletionStrategy"] == "DeleteOnConflict",
            repairs_in_background: settings["asyncEnabled"] == true,
        })
    }

    pub fn majority(self) -> usize {
        self.factor / 2 + 1
    }
}

/// What the pages that were read from a collection have shown about whether its replicas are complete and agree.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Evidence {
    /// The number of objects that were read in each tenant, before any selection.
    pub listed: BTreeMap<Tenant, u64>,
    /// The sum of the ids of the objects that were read.
    #[serde(skip)]
    pub ids: Wrapping<u128>,
    /// The sum of the ids in the read before this one.
    #[serde(skip)]
    pub earlier_ids: Option<Wrapping<u128>>,
    /// The latest creation time that any read of this run has seen.
    pub newest: i64,
    /// True if some page had only the ids of the replica that answered, so that only a count can show missing objects.
    pub needs_count: bool,
    /// Set if pages had the ids from the address of each node: how many of these ids belong to deleted objects.
    pub deleted: Option<u64>,
    /// True if the versions of some page could not be compared with those of other replicas.
    pub is_unchecked: bool,
    /// True if a replica had missed a write from before this run.
    pub was_stale: bool,
    /// True if any read of this run has found a replica that had missed a write, even one that cannot repair the
    /// replica.
    pub was_ever_stale: bool,
    /// Set if a replica still lacks objects, with the reason. Then the count of the majority may be too low.
    pub lacking: Option<String>,
}

impl Evidence {
    /// True if every listed object already existed when the collection was counted. The count must have been made after
    /// `time`, by the server's clock, and before this read. Otherwise an inserted object may make up for one that the
    /// replica lacks, and a deletion may keep the count unchanged.
    pub fn all_objects_predate_count(&self, time: Option<i64>) -> bool {
        time.is_some_and(|time| self.newest < time) || self.earlier_ids == Some(self.ids)
    }

    /// True if the `count` of the majority exceeds what was `listed` through the addresses of the nodes. Then some of
    /// these addresses lead to the same node, and another node was left out.
    pub fn count_reveals_omitted_node(&self, listed: u64, count: u64) -> bool {
        self.deleted.is_some_and(|deleted| count > listed + deleted)
    }
}

/// A collection with more than one replica.
pub(in crate::weaviate) struct ReplicatedCollection {
    pub name: CollectionName,
    pub settings: Mutex<ReplicationSettings>,
    pub evidence: Mutex<Evidence>,
    pub block: Mutex<WriteBlockState>,
    /// The names of the nodes that may hold a replica; empty until they are needed.
    pub nodes: Mutex<Vec<String>>,
    pub is_cost_reported: AtomicBool,
    /// True if objects were counted by listing them. Such a count is that of the replica that answered.
    pub is_counted_by_listing: AtomicBool,
    /// The tenants in which a measurement has found that no replica lacks objects.
    pub without_gap: Mutex<BTreeSet<Tenant>>,
}

/// Whether this run blocks writes to a replicated collection, and what it has learned about the replicas meanwhile.
#[derive(Default)]
pub(in crate::weaviate) struct WriteBlockState {
    /// True while every replica refuses writes.
    pub is_on: bool,
    /// True if the server does not count the ids of all replicas for this key.
    pub is_search_refused: bool,
    /// The ids that a search has found during the current block.
    pub unlisted: BTreeSet<Key>,
    /// The objects on which the replicas disagreed. They cannot be repaired during the block.
    pub disputed: BTreeSet<Key>,
}

impl ReplicatedCollection {
    pub fn settings(&self) -> ReplicationSettings {
        *self.settings.lock()
    }

    pub fn are_writes_blocked(&self) -> bool {
        self.block.lock().is_on
    }

    /// Remembers an object on which the replicas disagree while writes are blocked. Later pages must read it by its id.
    pub fn record_replica_disagreement(&self, key: &Key) {
        let mut block = self.block.lock();
        if block.is_on && block.disputed.len() < MAX_DISPUTED_OBJECTS {
            block.disputed.insert(key.clone());
        }
    }
}

/// The ids of the keys in a range of one tenant.
pub(in crate::weaviate) fn tenant_ids_in_range(
    keys: &BTreeSet<Key>,
    tenant: &Tenant,
    ids: &RangeInclusive<ObjectId>,
) -> Vec<ObjectId> {
    let key = |id: &ObjectId| Key {
        tenant: tenant.clone(),
        id: *id,
    };
    let within = keys.range(key(ids.start())..=key(ids.end()));
    within.map(|key| key.id).collect()
}

/// The number of replicas of shards, by their names.
pub(in crate::weaviate) type ReplicaCounts = BTreeMap<String, usize>;

/// The replicated collections whose definitions a client has seen. Clones share them.
#[derive(Clone, Default)]
pub(in crate::weaviate) struct ReplicatedCollections {
    all: Arc<Mutex<BTreeMap<CollectionName, Arc<ReplicatedCollection>>>>,
    /// The shards with more replicas than the factor, for each collection that was examined.
    added: Arc<Mutex<BTreeMap<CollectionName, ReplicaCounts>>>,
}

impl ReplicatedCollections {
    pub fn get(&self, name: &CollectionName) -> Option<Arc<ReplicatedCollection>> {
        self.all.lock().get(name).cloned()
    }

    pub fn all(&self) -> Vec<Arc<ReplicatedCollection>> {
        self.all.lock().values().cloned().collect()
    }

    pub fn has_replica_counts(&self, name: &CollectionName) -> bool {
        self.added.lock().contains_key(name)
    }

    /// Records the shards that have more replicas than the factor in the definition.
    pub fn record_extra_replicas(
        &self,
        name: &CollectionName,
        definition: &Definition,
        mut counts: ReplicaCounts,
    ) -> Result<()> {
        let factor = definition.replicas()?;
        counts.retain(|_, count| *count > factor);
        let has_added = !counts.is_empty();
        self.added.lock().insert(name.clone(), counts);
        if has_added {
            self.update_from_definition(definition)?;
        }
        Ok(())
    }

    /// Records that a collection was created a moment ago, so that no shard has additional replicas.
    pub fn note_new_collection(&self, name: CollectionName) {
        self.added.lock().insert(name, ReplicaCounts::new());
    }

    /// True for a tenant with one replica, in a collection where others have got more.
    pub fn has_single_replica(&self, name: &CollectionName, tenant: &Tenant) -> bool {
        let has_added = |tenant: &str| {
            self.added
                .lock()
                .get(name)
                .is_some_and(|it| it.contains_key(tenant))
        };
        self.get(name).is_some_and(|it| it.settings().factor == 1)
            && !tenant.name().is_none_or(has_added)
    }

    /// Takes the settings from a definition that the server has returned.
    pub fn update_from_definition(&self, definition: &Definition) -> Result<()> {
        let name = definition.name()?;
        let mut settings = ReplicationSettings::of(definition)?;
        if let Some(added) = self.added.lock().get(&name) {
            settings.most = added.values().copied().fold(settings.most, usize::max);
        }
        let mut all = self.all.lock();
        if settings.most < 2 {
            all.remove(&name);
            return Ok(());
        }
        let new = || ReplicatedCollection {
            name: name.clone(),
            settings: Mutex::new(settings),
            evidence: Mutex::default(),
            block: Mutex::default(),
            nodes: Mutex::default(),
            is_cost_reported: AtomicBool::new(false),
            is_counted_by_listing: AtomicBool::new(false),
            without_gap: Mutex::default(),
        };
        let known = all.entry(name.clone()).or_insert_with(|| Arc::new(new()));
        *known.settings.lock() = settings;
        Ok(())
    }
}
