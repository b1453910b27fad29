//! The in-memory store: classes, tenants, aliases and objects. It can be used without a server.
//!
//! Every request takes effect under one lock, so a snapshot never has a partial write. Snapshots share the objects,
//! so a snapshot of 100,000 objects copies only the map.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use serde_json::Value;
use uuid::Uuid;

use crate::sandbox::store::access::Rbac;
use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::object::{NamedVector, Object};
use crate::sandbox::store::replicas::Nodes;
use crate::sync::RwLock;

/// All data of a server.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Data {
    pub(in crate::sandbox) classes: BTreeMap<String, Class>,
    pub(in crate::sandbox) aliases: BTreeMap<String, String>,
    pub(in crate::sandbox) nodes: Nodes,
    /// `None` on a server without RBAC.
    pub(in crate::sandbox) rbac: Option<Rbac>,
    /// Set if vectors are queued: see [`Store::queue_vectors`].
    pub(in crate::sandbox) indexed_per_poll: Option<usize>,
    /// True if a damaged shard leaves the other shards of its class intact.
    pub(in crate::sandbox) loads_lazily: bool,
    /// The version of the last sandbox that was started over the data.
    pub(in crate::sandbox) version: Option<String>,
    /// How far the server's clock is ahead of this machine's, in milliseconds.
    clock_ahead: i64,
}

impl Data {
    /// The server's clock, in milliseconds since 1970.
    pub(in crate::sandbox) fn now(&self) -> i64 {
        jiff::Timestamp::now().as_millisecond() + self.clock_ahead
    }

    /// The class with this name or alias. The first letter may be in lower case.
    pub(in crate::sandbox) fn class(&self, name: &str) -> Option<&Class> {
        self.classes.get(&self.resolve(name))
    }

    /// Like `class`, for changes.
    pub(in crate::sandbox) fn class_mut(&mut self, name: &str) -> Option<&mut Class> {
        let name = self.resolve(name);
        self.classes.get_mut(&name)
    }

    /// The name with a capital first letter; an alias is replaced by its target.
    pub(in crate::sandbox) fn resolve(&self, name: &str) -> String {
        let name = capitalised(name);
        self.aliases.get(&name).cloned().unwrap_or(name)
    }

    /// True if `id` is stored in this class and tenant.
    pub(in crate::sandbox) fn holds(&self, class: &str, tenant: &str, id: Uuid) -> bool {
        let partition = self
            .classes
            .get(class)
            .and_then(|class| class.partitions.get(tenant));
        partition.is_some_and(|partition| partition.objects.contains_key(&id))
    }

    /// The number of objects in all classes and tenants.
    pub(in crate::sandbox) fn count(&self) -> usize {
        let partitions = self
            .classes
            .values()
            .flat_map(|class| class.partitions.values());
        partitions.map(|partition| partition.objects.len()).sum()
    }
}

/// Capitalises the first byte like the server does, which damages names in other alphabets.
pub(in crate::sandbox) fn capitalised(name: &str) -> String {
    let mut letters = name.chars();
    match letters.next() {
        None => String::new(),
        Some(first) if first.is_ascii() => {
            format!("{}{}", first.to_ascii_uppercase(), letters.as_str())
        }
        Some(first) => {
            let garbled = "\u{fffd}".repeat(first.len_utf8() - 1);
            format!(
                "{}{garbled}{}",
                name.as_bytes()[0] as char,
                letters.as_str()
            )
        }
    }
}

/// A copy of a store at one moment, which later writes do not change.
#[derive(Debug, Clone)]
pub struct Snapshot(Data);

/// An object as `Store::dump` returns it. Equal values mean that every stored bit is equal, except for the times.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dumped {
    /// The tenant, or `""`.
    pub tenant: String,
    /// The id.
    pub id: Uuid,
    /// The properties as compact JSON with sorted members.
    pub properties: String,
    /// The bits of the unnamed vector; empty without one.
    pub vector: Vec<u32>,
    /// The bits of the rows of each named vector.
    pub vectors: BTreeMap<String, Vec<Vec<u32>>>,
}

/// The shared data of a sandbox; clones see the same data.
#[derive(Debug, Clone, Default)]
pub struct Store {
    pub(super) data: Arc<RwLock<Data>>,
    /// Set if `data` is a copy of one replica: the data of the cluster.
    pub(super) origin: Option<Arc<RwLock<Data>>>,
    pub(super) answering: Answering,
}

/// The node that answers the requests to a sandbox.
#[derive(Debug, Clone)]
pub(super) enum Answering {
    Node(usize),
    /// Each node in turn; with the number of requests so far.
    InTurn(Arc<AtomicUsize>),
}

impl Default for Answering {
    fn default() -> Self {
        Answering::Node(1)
    }
}

impl Store {
    /// An empty store.
    pub fn new() -> Store {
        Store::default()
    }

    pub(in crate::sandbox) fn read(&self) -> RwLockReadGuard<'_, Data> {
        self.data.read()
    }

    pub(in crate::sandbox) fn write(&self) -> RwLockWriteGuard<'_, Data> {
        self.data.write()
    }

    /// A copy of all data, taken between two writes.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot(self.read().clone())
    }

    /// Restores the data of a snapshot and discards later writes. The clock keeps running.
    pub fn restore(&self, snapshot: &Snapshot) {
        let mut data = self.write();
        let clock_ahead = data.clock_ahead.max(snapshot.0.clock_ahead);
        *data = snapshot.0.clone();
        data.clock_ahead = clock_ahead;
    }

    /// Moves the server's clock forward, so that a test does not have to wait.
    pub fn advance_clock(&self, by: Duration) {
        self.write().clock_ahead += by.as_millis() as i64;
    }

    /// The names of all classes, sorted.
    pub fn collections(&self) -> Vec<String> {
        self.read().classes.keys().cloned().collect()
    }

    /// The definition of a class as the server returns it.
    pub fn definition(&self, collection: &str) -> Option<Value> {
        self.read()
            .class(collection)
            .map(|class| class.definition.clone())
    }

    /// All aliases and their classes.
    pub fn aliases(&self) -> BTreeMap<String, String> {
        self.read().aliases.clone()
    }

    /// The names of the shards: the tenants, or random names that are new each time a class is created.
    pub fn shards(&self, collection: &str) -> Vec<String> {
        let data = self.read();
        data.class(collection)
            .map(|class| {
                class
                    .shards
                    .iter()
                    .map(|shard| shard.name.clone())
                    .collect()
            })
            .unwrap_or_default()
    }

    /// The tenants of a class and their activity.
    pub fn tenants(&self, collection: &str) -> BTreeMap<String, Activity> {
        let data = self.read();
        let Some(class) = data.class(collection).filter(|class| class.has_tenants()) else {
            return BTreeMap::new();
        };
        class
            .partitions
            .iter()
            .map(|(name, partition)| (name.clone(), partition.activity))
            .collect()
    }

    /// The number of objects in a class, including those of inactive tenants.
    pub fn count(&self, collection: &str) -> usize {
        let data = self.read();
        data.class(collection).map_or(0, |class| {
            class
                .partitions
                .values()
                .map(|part| part.objects.len())
                .sum()
        })
    }

    /// One object; `tenant` is `""` in a class without tenants.
    pub fn object(&self, collection: &str, tenant: &str, id: Uuid) -> Option<Arc<Object>> {
        self.read()
            .class(collection)?
            .partitions
            .get(tenant)?
            .objects
            .get(&id)
            .cloned()
    }

    /// Every object of a class without its times, sorted by tenant and id.
    pub fn dump(&self, collection: &str) -> Vec<Dumped> {
        let data = self.read();
        let Some(class) = data.class(collection) else {
            return Vec::new();
        };
        let partitions = class.partitions.iter();
        partitions
            .flat_map(|(tenant, part)| {
                part.objects
                    .iter()
                    .map(move |(id, object)| dumped(tenant, *id, object))
            })
            .collect()
    }

    /// The names of the shards that refuse writes.
    pub fn read_only_shards(&self, collection: &str) -> Vec<String> {
        let data = self.read();
        let shards = data
            .class(collection)
            .into_iter()
            .flat_map(|it| it.shards.iter());
        let read_only = shards.filter(|shard| shard.read_only);
        read_only.map(|shard| shard.name.clone()).collect()
    }

    /// Sets or clears the read-only state of every shard of a class.
    pub fn set_read_only(&self, collection: &str, read_only: bool) {
        if let Some(class) = self.write().class_mut(collection) {
            class
                .shards
                .iter_mut()
                .for_each(|shard| shard.read_only = read_only);
        }
    }

    /// Switches on RBAC and database users.
    pub fn enable_roles(&self) {
        self.write().rbac.get_or_insert_default();
    }

    /// Switches on RBAC and database users, with the licence that the expiry of a user needs.
    pub fn enable_licence(&self) {
        self.write().rbac.get_or_insert_default().has_licence = true;
    }

    /// Sets the expiry of a database user to a time in the form of RFC 3339, which may have passed. Does nothing if
    /// there is no such user.
    pub fn set_expiry(&self, user: &str, time: &str) {
        let mut data = self.write();
        if let Some(user) = data.rbac.as_mut().and_then(|it| it.users.get_mut(user)) {
            user.expires_at = Some(time.to_owned());
        }
    }

    /// The current key of a database user.
    pub fn key_of(&self, user: &str) -> Option<String> {
        let data = self.read();
        Some(data.rbac.as_ref()?.users.get(user)?.key.clone())
    }
}

fn dumped(tenant: &str, id: Uuid, object: &Object) -> Dumped {
    let bits = |row: &[f32]| {
        row.iter()
            .map(|value| value.to_bits())
            .collect::<Vec<u32>>()
    };
    let rows = |vector: &NamedVector| vector.rows().into_iter().map(bits).collect();
    Dumped {
        tenant: tenant.to_owned(),
        id,
        properties: object.properties.to_string(),
        vector: object.vector.as_deref().map(bits).unwrap_or_default(),
        vectors: object
            .vectors
            .iter()
            .map(|(name, vector)| (name.to_string(), rows(vector)))
            .collect(),
    }
}
