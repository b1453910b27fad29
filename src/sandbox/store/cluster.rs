//! A store as a cluster: its nodes, what each of them answers, and what tests may do to them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use uuid::Uuid;

use crate::sandbox::store::class::Class;
use crate::sandbox::store::memory::{Answering, Data, Store};
use crate::sandbox::store::object::{Holes, Object};
use crate::sandbox::store::replicas::{Repair, RepairRules};
use crate::sync::RwLock;

impl Store {
    /// An empty store of a cluster. A sandbox that is started with it is the first node; see [`Store::node`].
    pub fn cluster(nodes: usize) -> Store {
        let store = Store::new();
        store.write().nodes.others = nodes.saturating_sub(1);
        store
    }

    /// The same store for a sandbox that is another node, numbered from 1.
    pub fn node(&self, number: usize) -> Store {
        Store {
            answering: Answering::Node(number),
            ..self.clone()
        }
    }

    /// The same store for a sandbox that sends each request to the next node that is up.
    pub fn balancer(&self) -> Store {
        Store {
            answering: Answering::InTurn(Arc::new(AtomicUsize::new(0))),
            ..self.clone()
        }
    }

    /// A node that is down answers nothing and misses all writes. It returns with what it had.
    pub fn set_down(&self, node: usize, is_down: bool) {
        set(&mut self.write().nodes.down, node, is_down);
    }

    /// A deaf node answers and misses all writes, like the first node to apply a block.
    pub fn set_deaf(&self, node: usize, is_deaf: bool) {
        set(&mut self.write().nodes.deaf, node, is_deaf);
    }

    /// Copies the shards of a collection to every node, as replica movement does: its factor stays.
    pub fn add_replicas(&self, collection: &str) {
        if let Some(class) = self.write().class_mut(collection) {
            class.has_copies = true;
        }
    }

    /// A copy of what one node holds.
    pub fn replica(&self, node: usize) -> Store {
        let mut data = self.shared().read().clone();
        for partition in data
            .classes
            .values_mut()
            .flat_map(|it| it.partitions.values_mut())
        {
            std::mem::take(&mut partition.lags).apply(&mut partition.objects, node);
        }
        Store {
            data: Arc::new(RwLock::new(data)),
            origin: Some(self.shared().clone()),
            answering: Answering::Node(node),
        }
    }

    /// One round of the server's background repair.
    pub fn repair_replicas(&self) {
        let data = &mut *self.write();
        let up: Vec<usize> = data.nodes.up().collect();
        for class in data.classes.values_mut() {
            let lagging = class
                .partitions
                .iter()
                .map(|(tenant, it)| (tenant.clone(), it.lags.ids()));
            for (tenant, ids) in lagging.collect::<Vec<_>>() {
                ids.into_iter()
                    .for_each(|id| _ = repair(class, &tenant, id, &up));
            }
        }
    }

    /// Stores and indexes an object with exactly these times, or deletes it, on the nodes that get writes. `tenant` is `""` in a
    /// collection without tenants.
    pub fn put(&self, collection: &str, tenant: &str, id: Uuid, object: Option<Object>) {
        let mut data = self.write();
        let missing = data.nodes_missing(collection);
        if let Some(partition) = data
            .class_mut(collection)
            .and_then(|it| it.partitions.get_mut(tenant))
        {
            let object = object.map(|object| Object {
                holes: Holes::default(),
                indexed_as_null: Vec::new(),
                ..object
            });
            partition.write(id, object.map(Arc::new), missing.as_ref());
        }
    }

    pub(super) fn shared(&self) -> &Arc<RwLock<Data>> {
        self.origin.as_ref().unwrap_or(&self.data)
    }

    /// The store for one request: a read sees the replica of the node that answers. `None` if that node is down.
    pub(in crate::sandbox) fn for_request(&self, is_read: bool) -> Option<Store> {
        let data = self.read();
        let node = match &self.answering {
            Answering::Node(node) => data.nodes.up().find(|up| up == node)?,
            Answering::InTurn(turn) => {
                let turn = turn
                    .fetch_add(1, Ordering::Relaxed)
                    .checked_rem(data.nodes.up().count())?;
                data.nodes.up().nth(turn)?
            }
        };
        let mut partitions = data.classes.values().flat_map(|it| it.partitions.values());
        let has_lags = is_read && data.nodes.others > 0 && partitions.any(|it| !it.lags.is_empty());
        drop(data);
        Some(if has_lags {
            self.replica(node)
        } else {
            self.node(node)
        })
    }

    pub(in crate::sandbox) fn node_number(&self) -> usize {
        match self.answering {
            Answering::Node(node) => node,
            Answering::InTurn(_) => 1,
        }
    }

    /// True if some replica differs from the others.
    pub(in crate::sandbox) fn has_lags(&self) -> bool {
        self.origin.is_some()
    }

    /// Compares an object on the nodes of a level and repairs it. This store keeps its old contents.
    pub(in crate::sandbox) fn repair(
        &self,
        class: &str,
        tenant: &str,
        id: Uuid,
        level: &str,
    ) -> Repair {
        let Some(origin) = &self.origin else {
            return Repair::Done;
        };
        let mut data = origin.write();
        let asked = data.nodes.asked(self.node_number(), level);
        match data.class_mut(class) {
            Some(class) if asked.len() > 1 => repair(class, tenant, id, &asked),
            _ => Repair::Done,
        }
    }

    /// What a listing at this level says about a listed object. A repaired update counts as consistent.
    pub(in crate::sandbox) fn is_consistent(
        &self,
        class: &str,
        tenant: &str,
        id: Uuid,
        level: &str,
    ) -> bool {
        let is_repaired = self.repair(class, tenant, id, level) == Repair::Done;
        let exists = || {
            self.origin
                .as_ref()
                .is_none_or(|it| it.read().holds(class, tenant, id))
        };
        is_repaired && (!matches!(level, "QUORUM" | "ALL") || exists())
    }

    /// The median of the numbers of objects on the nodes; `None` if they are all the same.
    pub(in crate::sandbox) fn majority_count(&self, class: &str, tenant: &str) -> Option<usize> {
        let data = self.origin.as_ref()?.read();
        let partition = data.class(class)?.partitions.get(tenant)?;
        let count = |node| partition.lags.count(&partition.objects, node);
        let mut counts: Vec<usize> = data.nodes.up().map(count).collect();
        counts.sort_unstable();
        counts.get(counts.len() / 2).copied()
    }
}

impl Data {
    /// The nodes that miss a write to this class; `None` if it has one replica.
    pub(in crate::sandbox) fn nodes_missing(&self, class: &str) -> Option<BTreeSet<usize>> {
        let is_replicated =
            self.nodes.others > 0 && self.class(class).is_some_and(Class::is_replicated);
        is_replicated.then(|| &self.nodes.down | &self.nodes.deaf)
    }
}

fn repair(class: &mut Class, tenant: &str, id: Uuid, asked: &[usize]) -> Repair {
    let rules = RepairRules {
        is_read_only: class.is_read_only(tenant, id),
        strategy: class.definition["replicationConfig"]["deletionStrategy"]
            .as_str()
            .unwrap_or_default(),
    };
    let partition = class.partitions.get_mut(tenant);
    partition.map_or(Repair::Done, |it| {
        it.lags.repair(&mut it.objects, id, asked, rules)
    })
}

fn set(nodes: &mut BTreeSet<usize>, node: usize, is_in: bool) {
    if is_in {
        nodes.insert(node);
    } else {
        nodes.remove(&node);
    }
}
