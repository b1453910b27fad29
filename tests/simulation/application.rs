//! The applications: they write through aliases, and keep a ledger of what the server has acknowledged.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, Store, sample_id};
use fastrand::Rng;
use serde_json::{Value, json};
use support::program::World;
use uuid::Uuid;

use crate::model::{self, ADDED, ADDED_SINCE, ANCHOR, Collection, Entry, Key, Ledger, Tenants};
use crate::plan::Setup;

const NAMES: [&str; 2] = ["Article", "Book"];
/// A collection that is deleted during a backup. Its name is between the others.
pub const SHORT_LIVED: &str = "Basket";
const TENANTS: [&str; 4] = ["amber", "blue", "coral", "dune"];
const SLOW_MILLIS: i64 = 600_000;

pub struct Application {
    /// An address of the main site that has no faults.
    server: World,
    definition: Value,
    has_references: bool,
    random: Rng,
    /// The last version that was sent.
    version: u64,
    pub collections: Vec<Collection>,
}

impl Application {
    /// Creates and fills the collections.
    pub fn start(setup: &Setup, settings: Settings, store: &Store, seed: u64) -> Self {
        let mut definition = json!({
            "vectorizer": "none",
            "properties": [{"name": "title", "dataType": ["text"]}, {"name": "views", "dataType": ["int"]}],
            "multiTenancyConfig": {"enabled": setup.has_tenants},
        });
        if let Some(cluster) = &setup.cluster {
            definition["replicationConfig"] =
                json!({"factor": 3, "deletionStrategy": cluster.deletion_strategy});
        }
        let tenants = if setup.has_tenants {
            &TENANTS[..3]
        } else {
            &[]
        };
        let tenants: Tenants = tenants
            .iter()
            .map(|it| (it.to_string(), Activity::Hot))
            .collect();
        let collection = |name: &str| Collection {
            alias: format!("{name}Live"),
            name: name.to_owned(),
            tenants: tenants.clone(),
            ledger: Ledger::default(),
        };
        let settings = Settings {
            auto_schema: false,
            ..settings
        };
        let mut application = Application {
            server: World::over(settings, store.balancer()),
            definition,
            has_references: setup.has_references,
            random: Rng::with_seed(seed),
            version: 0,
            collections: NAMES.map(collection).into(),
        };
        (0..NAMES.len()).for_each(|subject| application.recreate(subject));
        application
    }

    fn send(&self, method: &str, path: &str, body: &Value) -> bool {
        let address = self.server.sandbox.addr();
        let reply = support::send(address, method, path, &body.to_string());
        // Two writes never have the same time.
        self.server.store().advance_clock(Duration::from_millis(2));
        reply.starts_with("HTTP/1.1 20") && !reply.contains("FAILED")
    }

    /// The definition of a collection with this name, as it is sent.
    pub fn definition(&self, name: &str) -> Value {
        let mut definition = self.definition.clone();
        definition["class"] = name.into();
        if self.has_references {
            let properties = definition["properties"].as_array_mut().unwrap();
            properties.push(json!({"name": "parent", "dataType": [name]}));
        }
        definition
    }

    /// Creates what is missing of a collection, and undoes every temporary change.
    pub fn repair(&self, subject: usize) {
        let collection = &self.collections[subject];
        let store = self.server.store();
        let name = &collection.name;
        if store.definition(name).is_none() {
            assert!(self.send("POST", "/v1/schema", &self.definition(name)));
        }
        for (tenant, activity) in &collection.tenants {
            store.add_tenant(name, tenant, *activity);
            store.set_activity(name, tenant, *activity);
        }
        store.set_read_only(name, false);
        if !store.aliases().contains_key(&collection.alias) {
            store.add_alias(&collection.alias, name);
        }
    }

    /// Deletes a collection, and creates one with other objects under its name. Some have the old ids.
    pub fn recreate(&mut self, subject: usize) {
        let old = self.collections[subject].ledger.now.clone();
        self.delete_collection(&self.collections[subject].name);
        self.collections[subject].ledger.record(Entry::Recreation);
        self.repair(subject);
        let mut keys: Vec<Key> = old.into_keys().step_by(2).collect();
        keys.retain(|(tenant, _)| self.active_tenants(subject).contains(tenant));
        self.fill(subject);
        self.put(subject, keys);
    }

    /// Inserts the missing anchors, and enough objects for several batches.
    pub fn fill(&mut self, subject: usize) {
        let now = &self.collections[subject].ledger.now;
        let tenants = self.active_tenants(subject);
        let anchors = tenants.into_iter().map(|tenant| (tenant, ANCHOR));
        let anchors = anchors.filter(|key| !now.contains_key(key)).collect();
        let missing = if now.len() < 8 {
            self.random.usize(10..24)
        } else {
            0
        };
        self.put(subject, anchors);
        let keys = (0..missing).map(|_| self.new_key(subject)).collect();
        self.put(subject, keys);
    }

    /// Inserts, updates or deletes one object. The server may refuse it.
    pub fn write(&mut self, subject: usize) {
        match (self.some_key(subject), self.random.u8(..4)) {
            (Some(key), 0) if key.1 != ANCHOR => self.delete(subject, key),
            (Some(key), 1 | 2) => self.put(subject, vec![key]),
            _ => {
                let key = self.new_key(subject);
                self.put(subject, vec![key]);
            }
        }
    }

    /// Updates an object, which gets times from ten minutes ago. The server may refuse it.
    pub fn write_slowly(&mut self, subject: usize) {
        let Some(key) = self.some_key(subject) else {
            return;
        };
        let store = self.server.store().clone();
        let name = store.aliases().remove(&self.collections[subject].alias);
        let name = name.unwrap_or_default();
        let before = store.object(&name, &key.0, key.1);
        self.put(subject, vec![key.clone()]);
        if let (Some(before), Some(after)) = (before, store.object(&name, &key.0, key.1))
            && after.updated - SLOW_MILLIS > before.updated
        {
            let mut object = (*after).clone();
            object.created -= SLOW_MILLIS;
            object.updated -= SLOW_MILLIS;
            store.put(&name, &key.0, key.1, Some(object));
        }
    }

    /// Some object of an active tenant.
    fn some_key(&mut self, subject: usize) -> Option<Key> {
        let active = self.active_tenants(subject);
        let keys = self.collections[subject].ledger.now.keys();
        let keys: Vec<&Key> = keys.filter(|(tenant, _)| active.contains(tenant)).collect();
        self.random.choice(keys).cloned()
    }

    /// Adds, deletes, activates or deactivates a tenant. The first one always stays active.
    pub fn change_a_tenant(&mut self, subject: usize) {
        let collection = &mut self.collections[subject];
        let store = self.server.store();
        if collection.tenants.is_empty() {
            return;
        }
        let tenant = TENANTS[self.random.usize(1..TENANTS.len())];
        let activity = match collection.tenants.remove(tenant) {
            Some(_) if self.random.u8(..4) == 0 => {
                store.remove_tenant(&collection.name, tenant);
                return collection.ledger.now.retain(|key, _| key.0 != tenant);
            }
            Some(Activity::Hot) => Activity::Cold,
            _ => Activity::Hot,
        };
        collection.tenants.insert(tenant.to_owned(), activity);
        self.repair(subject);
    }

    pub fn add_a_tenant(&mut self, subject: usize) {
        let collection = &mut self.collections[subject];
        let tenant = format!("c{}", self.version);
        if collection.tenants.is_empty() {
            return;
        }
        self.server
            .store()
            .add_tenant(&collection.name, &tenant, Activity::Hot);
        collection.tenants.insert(tenant.clone(), Activity::Hot);
        collection.ledger.changed_tenants.insert(tenant.clone());
        self.put(subject, vec![(tenant, ANCHOR)]);
    }

    pub fn delete_a_tenant(&mut self, subject: usize) {
        let Some(tenant) = self.tenant_to_change(subject, None) else {
            return;
        };
        let collection = &mut self.collections[subject];
        self.server.store().remove_tenant(&collection.name, &tenant);
        collection.tenants.remove(&tenant);
        for key in collection
            .ledger
            .now
            .clone()
            .into_keys()
            .filter(|(owner, _)| *owner == tenant)
        {
            collection.ledger.record(Entry::Write(key, None));
        }
    }

    pub fn deactivate_a_tenant(&mut self, subject: usize) {
        if let Some(tenant) = self.tenant_to_change(subject, Some(Activity::Hot)) {
            self.set_activity(subject, &tenant, Activity::Cold);
        }
    }

    /// `is_racing` is true if the program may have looked at it already, and is just activating it. `is_counted` is
    /// true if it has counted the tenants that it keeps active, and will do so again.
    pub fn activate_a_tenant(&mut self, subject: usize, is_racing: bool, is_counted: bool) {
        let Some(tenant) = self.tenant_to_change(subject, Some(Activity::Cold)) else {
            return;
        };
        let collection = &mut self.collections[subject];
        if is_racing
            || !is_counted
                && self.server.store().tenants(&collection.name)[&tenant] == Activity::Hot
        {
            collection.ledger.contested_tenants.insert(tenant.clone());
        }
        self.set_activity(subject, &tenant, Activity::Hot);
        // More objects than the other writers delete meanwhile.
        let new = (0..4).map(|at| sample_id("Activated", self.version, at));
        let keys = new.map(|id| (tenant.clone(), id)).collect();
        self.put(subject, vec![(tenant, ANCHOR)]);
        self.put(subject, keys);
    }

    fn set_activity(&mut self, subject: usize, tenant: &str, activity: Activity) {
        let collection = &mut self.collections[subject];
        self.server
            .store()
            .set_activity(&collection.name, tenant, activity);
        collection.tenants.insert(tenant.to_owned(), activity);
    }

    /// Takes a tenant in this state. None changes twice in a step, and the first one never.
    fn tenant_to_change(&mut self, subject: usize, state: Option<Activity>) -> Option<String> {
        let collection = &mut self.collections[subject];
        let mut tenants = model::without(&collection.tenants, &collection.ledger.changed_tenants);
        tenants.retain(|name, it| name != TENANTS[0] && state.is_none_or(|state| state == *it));
        let tenant = self.random.choice(tenants.into_keys())?;
        collection.ledger.changed_tenants.insert(tenant.clone());
        Some(tenant)
    }

    /// Adds it to all collections, once.
    pub fn add_the_property(&mut self) {
        if self.version >= ADDED_SINCE {
            return;
        }
        for collection in &self.collections {
            let path = format!("/v1/schema/{}/properties", collection.name);
            assert!(self.send("POST", &path, &json!({"name": ADDED, "dataType": ["int"]})));
        }
        self.version = ADDED_SINCE;
    }

    pub fn add_an_alias(&self, subject: usize) {
        let alias = format!("Alias{}", self.version);
        self.server
            .store()
            .add_alias(&alias, &self.collections[subject].name);
    }

    pub fn delete_collection(&self, name: &str) {
        assert!(self.send("DELETE", &format!("/v1/schema/{name}"), &Value::Null));
    }

    /// Writes every object of the first tenant again.
    pub fn import(&mut self, subject: usize) {
        let first = self.active_tenants(subject).remove(0);
        let keys = self.collections[subject].ledger.now.keys();
        let keys = keys
            .filter(|(tenant, _)| *tenant == first)
            .cloned()
            .collect();
        self.put(subject, keys);
    }

    pub fn activate_all_tenants(&mut self) {
        for subject in 0..self.collections.len() {
            let tenants = self.collections[subject].tenants.values_mut();
            tenants.for_each(|it| *it = Activity::Hot);
            self.repair(subject);
        }
    }

    /// The id of some object.
    pub fn some_id(&mut self, subject: usize) -> Option<Uuid> {
        let keys = self.collections[subject].ledger.now.keys();
        self.random.choice(keys).map(|key| key.1)
    }

    fn active_tenants(&self, subject: usize) -> Vec<String> {
        let tenants = &self.collections[subject].tenants;
        if tenants.is_empty() {
            return vec![String::new()];
        }
        let active = tenants.iter().filter(|(_, it)| **it == Activity::Hot);
        active.map(|(name, _)| name.clone()).collect()
    }

    fn new_key(&mut self, subject: usize) -> Key {
        let tenant = self.random.choice(self.active_tenants(subject)).unwrap();
        (tenant, sample_id("Simulation", self.random.u64(..), 0))
    }

    /// Writes one batch. Several objects are only sent while nothing is blocked.
    fn put(&mut self, subject: usize, keys: Vec<Key>) {
        let writes: Vec<(Key, u64)> = keys.into_iter().zip(self.version + 1..).collect();
        self.version += writes.len() as u64;
        let alias = &self.collections[subject].alias;
        let name = self.server.store().aliases().remove(alias);
        let linked = if self.has_references {
            name.as_deref()
        } else {
            None
        };
        let object = |((tenant, id), version): &(Key, u64)| {
            json!({
                "class": alias, "tenant": tenant, "id": id,
                "properties": model::properties(*id, *version, linked), "vector": model::vector(*version),
            })
        };
        let batch = json!({"objects": writes.iter().map(object).collect::<Vec<_>>()});
        if !writes.is_empty() && self.send("POST", "/v1/batch/objects", &batch) {
            for (key, version) in writes {
                let entry = Entry::Write(key, Some(version));
                self.collections[subject].ledger.record(entry);
            }
        }
    }

    fn delete(&mut self, subject: usize, key: Key) {
        let alias = &self.collections[subject].alias;
        let path = format!("/v1/objects/{alias}/{}?tenant={}", key.1, key.0);
        if self.send("DELETE", &path, &Value::Null) {
            let entry = Entry::Write(key, None);
            self.collections[subject].ledger.record(entry);
        }
    }
}
