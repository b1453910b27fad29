//! The replicas of a cluster in memory.
//!
//! All nodes share the schema and the newest version of each object. A node that has missed a write keeps what it had
//! before, as a lag, until a later write or a repair reaches it. Every node has a replica of each collection with more than
//! one; the others are the same on all nodes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use crate::sandbox::store::object::Object;

/// The objects of one tenant or of a class without tenants, ordered by the bytes of their ids.
pub(in crate::sandbox) type Objects = BTreeMap<Uuid, Arc<Object>>;

/// The nodes of a cluster, numbered from 1.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Nodes {
    /// The number of nodes besides the first.
    pub others: usize,
    pub down: BTreeSet<usize>,
    /// Nodes that answer and get no writes, like the first one to apply a block.
    pub deaf: BTreeSet<usize>,
    /// The node of each crash so far.
    pub restarted: Vec<usize>,
    /// For each class and tenant, the objects that were indexed since the last flush.
    pub unflushed: BTreeMap<(String, String), Vec<Uuid>>,
}

impl Nodes {
    pub fn all(&self) -> impl Iterator<Item = usize> + use<> {
        1..=1 + self.others
    }

    pub fn up(&self) -> impl Iterator<Item = usize> {
        self.all().filter(|node| !self.down.contains(node))
    }

    /// The nodes that a read of this level through `node` asks; only that node for an unknown level.
    pub fn asked(&self, node: usize, level: &str) -> Vec<usize> {
        let count = match level {
            "ALL" => usize::MAX,
            "QUORUM" => self.up().count() / 2 + 1,
            _ => 1,
        };
        let others = self.up().filter(|other| *other != node);
        [node].into_iter().chain(others).take(count).collect()
    }
}

/// What a node has in place of the newest version.
#[derive(Debug, Clone)]
enum Lag {
    Older(Arc<Object>),
    Nothing,
    Tombstone,
}

impl Lag {
    /// The update time of the version, if there is one.
    fn updated(&self) -> Option<i64> {
        match self {
            Lag::Older(object) => Some(object.updated),
            Lag::Nothing | Lag::Tombstone => None,
        }
    }
}

/// How the replicas of one partition differ from its newest objects.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Lags {
    of: BTreeMap<Uuid, BTreeMap<usize, Lag>>,
    /// The objects that were deleted last.
    deleted: BTreeSet<Uuid>,
    /// The times that clients have given to deletions. Any other deletion is later than its object.
    deletion_times: BTreeMap<Uuid, i64>,
}

/// The result of a read that compares replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sandbox) enum Repair {
    /// They have the same version now, or all lack the object.
    Done,
    /// One has a tombstone, and the deletion strategy resolves nothing.
    Conflict,
    /// The shard is read-only.
    Refused { is_deletion: bool },
}

/// The settings of a shard that a repair follows.
#[derive(Clone, Copy)]
pub(in crate::sandbox) struct RepairRules<'a> {
    pub strategy: &'a str,
    pub is_read_only: bool,
}

impl Lags {
    pub fn is_empty(&self) -> bool {
        self.of.is_empty()
    }

    /// The objects on which some node lags.
    pub fn ids(&self) -> Vec<Uuid> {
        self.of.keys().copied().collect()
    }

    /// Stores or deletes an object on all nodes except those that miss it.
    pub fn write(
        &mut self,
        objects: &mut Objects,
        id: Uuid,
        object: Option<Arc<Object>>,
        missing: &BTreeSet<usize>,
    ) {
        let was_deleted = self.deleted.remove(&id);
        self.deletion_times.remove(&id);
        let before = match object {
            Some(object) => objects.insert(id, object),
            None => {
                self.deleted.insert(id);
                objects.remove(&id)
            }
        };
        let before = before.map_or(
            if was_deleted {
                Lag::Tombstone
            } else {
                Lag::Nothing
            },
            Lag::Older,
        );
        let mut earlier = self.of.remove(&id).unwrap_or_default();
        let lag = |node: &usize| {
            (
                *node,
                earlier.remove(node).unwrap_or_else(|| before.clone()),
            )
        };
        let mut lags: BTreeMap<usize, Lag> = missing.iter().map(lag).collect();
        lags.retain(|_, lag| objects.contains_key(&id) || matches!(lag, Lag::Older(_)));
        if !lags.is_empty() {
            self.of.insert(id, lags);
        }
    }

    /// Records the time of deletions that some node has missed.
    pub fn date_deletions(&mut self, ids: &[Uuid], time: i64) {
        let missed = ids.iter().filter(|id| self.of.contains_key(id));
        self.deletion_times.extend(missed.map(|id| (*id, time)));
    }

    /// Turns the newest objects into those of one node.
    pub fn apply(&self, objects: &mut Objects, node: usize) {
        for (id, lags) in &self.of {
            match lags.get(&node) {
                Some(Lag::Older(object)) => objects.insert(*id, object.clone()),
                Some(Lag::Nothing | Lag::Tombstone) => objects.remove(id),
                None => None,
            };
        }
    }

    /// The number of objects on one node.
    pub fn count(&self, objects: &Objects, node: usize) -> usize {
        let lagging = self
            .of
            .iter()
            .filter_map(|(id, lags)| Some((id, lags.get(&node)?)));
        lagging.fold(objects.len(), |count, (id, lag)| {
            count + usize::from(matches!(lag, Lag::Older(_)))
                - usize::from(objects.contains_key(id))
        })
    }

    /// The objects that any node has.
    pub fn union<'a>(&self, objects: &'a Objects) -> Cow<'a, Objects> {
        let mut all = Cow::Borrowed(objects);
        for (id, lag) in self
            .of
            .iter()
            .flat_map(|(id, lags)| lags.values().map(move |lag| (id, lag)))
        {
            if let Lag::Older(object) = lag {
                all.to_mut().entry(*id).or_insert_with(|| object.clone());
            }
        }
        all
    }

    /// Compares an object on these nodes and repairs it. Unless they agree, they are assumed to include one with the
    /// newest version.
    pub fn repair(
        &mut self,
        objects: &mut Objects,
        id: Uuid,
        asked: &[usize],
        rules: RepairRules<'_>,
    ) -> Repair {
        let Some(lags) = self
            .of
            .get_mut(&id)
            .filter(|lags| asked.iter().any(|node| lags.contains_key(node)))
        else {
            return Repair::Done;
        };

        let version = |node: &usize| lags.get(node).map(Lag::updated);
        if asked
            .windows(2)
            .all(|pair| version(&pair[0]) == version(&pair[1]))
        {
            return Repair::Done;
        }

        let has_tombstone = asked
            .iter()
            .any(|node| matches!(lags.get(node), Some(Lag::Tombstone)));
        let is_deleted = !objects.contains_key(&id);
        if (is_deleted || has_tombstone) && rules.strategy == "NoAutomatedResolution" {
            return Repair::Conflict;
        }
        let destroys = has_tombstone && rules.strategy == "DeleteOnConflict";
        if rules.is_read_only {
            let is_deletion = is_deleted || destroys;
            return Repair::Refused { is_deletion };
        }

        let deleted_at = if rules.strategy == "TimeBasedResolution" {
            self.deletion_times.get(&id)
        } else {
            None
        };
        let survivor = asked.iter().find_map(|node| match lags.get(node)? {
            Lag::Older(object) if object.updated >= *deleted_at? => Some(object.clone()),
            _ => None,
        });

        lags.retain(|node, _| !asked.contains(node));
        if destroys || survivor.is_some() {
            self.write(objects, id, survivor, &BTreeSet::new());
        } else if lags.is_empty() {
            self.of.remove(&id);
        }
        Repair::Done
    }
}
