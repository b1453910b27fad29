//! What a server holds for one task, as plain values. Collections and aliases have their short names, such as `Doc`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

#[derive(Clone, Debug, Default)]
pub struct Model {
    pub collections: BTreeMap<String, Collection>,
    /// The collection that the alias `Live` leads to.
    pub alias: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Collection {
    /// The type of each property. That of a reference is the name of a collection.
    pub properties: BTreeMap<String, String>,
    pub has_tenants: bool,
    pub activates_automatically: bool,
    pub creates_automatically: bool,
    /// A collection without tenants has one with an empty name, which is active.
    pub tenants: BTreeMap<String, Tenant>,
}

#[derive(Clone, Debug, Default)]
pub struct Tenant {
    pub is_active: bool,
    /// By their rank, from which the id follows. So tenants have the same ids.
    pub objects: BTreeMap<u64, Object>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Object {
    pub values: BTreeMap<String, Value>,
    /// Sorted. A reference that was written twice is here twice.
    pub references: Vec<Reference>,
    /// The unnamed vector has an empty name.
    pub vectors: BTreeMap<String, Vec<f32>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    pub property: String,
    pub collection: String,
    pub rank: u64,
}

impl Object {
    /// Of two versions of an object, the one with the greater edition was written later.
    pub fn edition(&self) -> u64 {
        self.values["edition"].as_u64().unwrap()
    }
}

impl Collection {
    pub fn objects_mut(&mut self) -> impl Iterator<Item = &mut Object> {
        self.tenants
            .values_mut()
            .flat_map(|it| it.objects.values_mut())
    }

    /// The same collection, whose references follow the new names of collections.
    pub fn renamed(mut self, new_name: impl Fn(&str) -> String) -> Self {
        self.properties
            .values_mut()
            .for_each(|it| *it = new_name(it));
        for reference in self.objects_mut().flat_map(|it| &mut it.references) {
            reference.collection = new_name(&reference.collection);
        }
        self
    }
}

impl Model {
    pub fn object(&self, collection: &str, tenant: &str, rank: u64) -> Option<&Object> {
        self.collections
            .get(collection)?
            .tenants
            .get(tenant)?
            .objects
            .get(&rank)
    }

    /// True if the object exists that a reference in this tenant leads to.
    pub fn has_target(&self, tenant: &str, reference: &Reference) -> bool {
        let tenants = &self.collections[&reference.collection].tenants;
        let tenant = tenants.get(tenant).or(tenants.get(""));
        tenant.is_some_and(|it| it.objects.contains_key(&reference.rank))
    }

    pub fn without_inactive_objects(mut self) -> Self {
        let tenants = self
            .collections
            .values_mut()
            .flat_map(|it| it.tenants.values_mut());
        tenants
            .filter(|it| !it.is_active)
            .for_each(|it| it.objects.clear());
        self
    }

    /// Each setting, tenant and object in words, by its place.
    pub fn facts(&self) -> BTreeMap<String, String> {
        let mut facts = BTreeMap::from_iter(self.alias.clone().map(|it| ("alias".to_owned(), it)));
        for (name, it) in &self.collections {
            let tenancy = [
                it.has_tenants,
                it.activates_automatically,
                it.creates_automatically,
            ];
            facts.insert(
                format!("schema {name}"),
                format!("{:?} {tenancy:?}", it.properties),
            );
            for (tenant, it) in &it.tenants {
                let state = if it.is_active { "active" } else { "inactive" };
                facts.insert(format!("tenant {name}/{tenant}"), state.to_owned());
                for (rank, object) in &it.objects {
                    facts.insert(
                        format!("object {name}/{tenant}/{rank}"),
                        format!("{object:?}"),
                    );
                }
            }
        }
        facts
    }

    /// One line for each place at which this model equals none of the `allowed` ones.
    pub fn differences(&self, allowed: &[&Model]) -> Vec<String> {
        let found = self.facts();
        let allowed = Vec::from_iter(allowed.iter().map(|it| it.facts()));
        let places = BTreeSet::from_iter(allowed.iter().chain([&found]).flat_map(BTreeMap::keys));
        let differs =
            |place: &&String| allowed.iter().all(|it| it.get(*place) != found.get(*place));
        let line = |place: &String| {
            let [expected, found] =
                [&allowed[0], &found].map(|it| it.get(place).map_or("nothing", String::as_str));
            format!("{place}: expected {expected}, found {found}")
        };
        places.into_iter().filter(differs).map(line).collect()
    }
}
