//! Indexing, the second step of a write, and what tests may do to the indexes.
//!
//! The server stores the objects of a request, then indexes them, and stops if the request is cancelled. It skips an
//! object that arrives again with the same vectors and coordinates, so repeating a write does not make it findable.

use std::sync::Arc;

use uuid::Uuid;

use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::memory::Store;
use crate::sandbox::store::object::{Holes, NodeSet, Object};

/// An object that a request has stored and not yet indexed.
#[derive(Debug)]
pub(in crate::sandbox) struct Unindexed {
    pub class: String,
    pub tenant: String,
    pub id: Uuid,
    /// See [`Holes::version`].
    pub version: u64,
    /// The nodes that got the write.
    pub nodes: NodeSet,
}

impl Store {
    /// Takes objects out of the vector and geo indexes of one node, or of all. `tenant` is `""` without tenants.
    pub fn unindex(&self, collection: &str, tenant: &str, ids: &[Uuid], node: Option<usize>) {
        let nodes = node.map_or(NodeSet::ALL, |node| NodeSet::of([node]));
        self.edit_holes(collection, tenant, ids, |holes| {
            holes.vectors = holes.vectors.with(nodes)
        });
    }

    /// Takes objects out of all indexes on all nodes. Filters and batch deletes miss them; cursors and calls by id do not.
    pub fn unindex_ids(&self, collection: &str, tenant: &str, ids: &[Uuid]) {
        self.unindex(collection, tenant, ids, None);
        self.edit_holes(collection, tenant, ids, |holes| holes.in_filters = true);
    }

    /// Makes vector searches without a filter miss these objects, like a graph that does not lead to them. Writing them again
    /// does not help.
    pub fn cut_off(&self, collection: &str, tenant: &str, ids: &[Uuid]) {
        self.edit_holes(collection, tenant, ids, |holes| holes.is_cut_off = true);
    }

    /// Splits the graph, as an interrupted insertion can. A search without a filter finds only the objects on the `island`
    /// if its nearest object is one of them or one of the `hidden` ones, and otherwise only the others.
    pub fn split_graph(&self, collection: &str, tenant: &str, island: &[Uuid], hidden: &[Uuid]) {
        self.edit_holes(collection, tenant, island, |holes| {
            holes.is_on_island = true
        });
        self.edit_holes(collection, tenant, hidden, |holes| {
            holes.leads_to_island = true
        });
    }

    /// Makes a search without a filter find only these objects if its nearest one is among them. Any other search finds
    /// them too. Writing an object again frees it.
    pub fn trap(&self, collection: &str, tenant: &str, ids: &[Uuid]) {
        self.edit_holes(collection, tenant, ids, |holes| {
            holes.is_on_island = true;
            holes.is_in_trap = true;
        });
    }

    /// Trains PQ and SQ in every active tenant that has a vector, as an application's update of the definition does.
    pub fn train(&self, collection: &str) {
        if let Some(class) = self.write().class_mut(collection) {
            class.train();
        }
    }

    /// A node of a cluster is killed and restarts. Its indexes lose the vectors of each tenant's last write, unless a batch
    /// delete has flushed their shard, and those that a queue has added to a flat index since.
    pub fn crash(&self, node: usize) {
        self.write().nodes.restarted.push(node);
        let unflushed = self.read().nodes.unflushed.clone();
        for ((class, tenant), ids) in unflushed {
            self.unindex(&class, &tenant, &ids, Some(node));
        }
    }

    /// The tenant and id of each object that some index of some node lacks, including queued ones.
    pub fn unfindable(&self, collection: &str) -> Vec<(String, Uuid)> {
        let data = self.read();
        let Some(class) = data.class(collection) else {
            return Vec::new();
        };
        let is_missed = |object: &Object| {
            let is_hidden = data.nodes.all().any(|node| object.holes.hide_from(node));
            object.holes.in_filters || (is_hidden && class.has_index_for(object))
        };
        let mut missed = Vec::new();
        for (tenant, partition) in &class.partitions {
            let objects = partition.objects.iter().filter(|(_, it)| is_missed(it));
            missed.extend(objects.map(|(id, _)| (tenant.clone(), *id)));
        }
        missed
    }

    /// Queues the vectors of later requests, like `ASYNC_INDEXING`. Each request for the state of a collection's shards
    /// first indexes this many objects in each tenant; 0 stalls the queue.
    pub fn queue_vectors(&self, per_poll: usize) {
        self.write().indexed_per_poll = Some(per_poll);
    }

    /// The names of the shards whose PQ or SQ is trained.
    pub fn compressed_shards(&self, collection: &str) -> Vec<String> {
        let data = self.read();
        let shards = data
            .class(collection)
            .into_iter()
            .flat_map(|it| it.shards.iter());
        shards
            .filter(|it| it.is_trained)
            .map(|it| it.name.clone())
            .collect()
    }

    /// Indexes or queues objects, unless a later write has replaced their vectors.
    pub(in crate::sandbox) fn index(&self, stored: Vec<Unindexed>) {
        let is_queued = self.read().indexed_per_poll.is_some();
        if !is_queued && self.read().nodes.others > 0 {
            for some in stored.chunk_by(|one, two| one.tenant == two.tenant) {
                let place = (some[0].class.clone(), some[0].tenant.clone());
                self.write()
                    .nodes
                    .unflushed
                    .insert(place, some.iter().map(|it| it.id).collect());
            }
        }
        for it in stored {
            self.edit_holes(&it.class, &it.tenant, &[it.id], |holes| {
                if holes.version == it.version {
                    holes.vectors = holes.vectors.without(it.nodes);
                    holes.is_queued = is_queued;
                }
            });
        }
    }

    /// Works off a part of the queues of a collection, as a request for the state of its shards does.
    pub fn drain_queues(&self, collection: &str) {
        let mut data = self.shared().write();
        let (Some(count), Some(class)) = (data.indexed_per_poll, data.class_mut(collection)) else {
            return;
        };
        let mut unflushed = Vec::new();
        for (tenant, partition) in &mut class.partitions {
            let queued = partition
                .objects
                .iter_mut()
                .filter(|(_, object)| object.holes.is_queued);
            for (id, object) in queued.take(count) {
                Arc::make_mut(object).holes.is_queued = false;
                if class.definition["vectorIndexType"] == "flat" {
                    unflushed.push(((class.name.to_string(), tenant.clone()), *id));
                }
            }
        }
        for (place, id) in unflushed {
            data.nodes.unflushed.entry(place).or_default().push(id);
        }
    }

    fn edit_holes(&self, collection: &str, tenant: &str, ids: &[Uuid], edit: impl Fn(&mut Holes)) {
        let mut data = self.write();
        let Some(partition) = data
            .class_mut(collection)
            .and_then(|it| it.partitions.get_mut(tenant))
        else {
            return;
        };
        for id in ids {
            if let Some(object) = partition.objects.get_mut(id) {
                edit(&mut Arc::make_mut(object).holes);
            }
        }
    }
}

impl Class {
    /// The number of queued objects in a shard. Without tenants, the first shard has them all.
    pub(in crate::sandbox) fn queue_length(&self, shard: &str) -> usize {
        let is_first = self.shards.first().is_some_and(|it| it.name == shard);
        let whole = if is_first {
            self.partitions.get("")
        } else {
            None
        };
        let objects = whole
            .or(self.partitions.get(shard))
            .into_iter()
            .flat_map(|it| it.objects.values());
        objects
            .filter(|it| it.holes.is_queued && self.has_index_for(it))
            .count()
    }

    /// Trains PQ, SQ and centred RQ in the active shards that have vectors, as an update of the definition does.
    pub(in crate::sandbox) fn train(&mut self) {
        let needs_training = self
            .named_vectors()
            .map(|(_, it)| it)
            .chain([&self.definition])
            .any(|vector| {
                let config = &vector["vectorIndexConfig"];
                config["pq"]["enabled"] == true
                    || config["sq"]["enabled"] == true
                    || config["rq"]["enabled"] == true && config["rq"]["centering"] == true
            });
        if !needs_training {
            return;
        }
        let has_tenants = self.has_tenants();
        for shard in self.shards.iter_mut() {
            let tenant = if has_tenants { shard.name.as_str() } else { "" };
            let partition = self.partitions.get(tenant);
            shard.is_trained |= partition
                .is_some_and(|it| it.activity == Activity::Hot && !it.dimensions.is_empty());
        }
    }

    /// True if the object has something for a vector or geo index.
    fn has_index_for(&self, object: &Object) -> bool {
        let skipped = self.skipped_indexes();
        let named = object.vectors.iter().map(|(name, _)| &**name);
        let mut names = named.chain(object.vector.as_ref().map(|_| ""));
        names.any(|name| !skipped.contains(&name.into()))
            || self.coordinates(object).iter().any(|it| !it.is_null())
    }
}
