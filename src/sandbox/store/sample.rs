//! Sample collections with realistic objects. The same seed gives the same objects, which are stored without
//! requests.

use std::fmt::Write as _;
use std::sync::Arc;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::sandbox::schema::Purpose;
use crate::sandbox::schema::definition;
use crate::sandbox::schema::vector_config::asks_for_unnamed_vector;
use crate::sandbox::server::settings::Settings;
use crate::sandbox::server::write;
use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::memory::{Data, Store};
use crate::sandbox::store::object::Object;

const WORDS: [&str; 40] = [
    "harbour", "lantern", "winter", "engine", "paper", "river", "signal", "garden", "copper",
    "window", "market", "island", "letter", "mountain", "bridge", "shadow", "orchard", "station",
    "velvet", "thunder", "café", "Größe", "naïve", "Łódź", "東京", "música", "tide", "anchor",
    "meadow", "granite", "ember", "quartz", "willow", "compass", "feather", "canvas", "hollow",
    "summit", "marble", "drift",
];

/// The definition that `Store::fill` uses for a collection without tenants.
pub fn sample_definition(collection: &str) -> Value {
    json!({
        "class": collection, "vectorizer": "none",
        "properties": [
            {"name": "title", "dataType": ["text"]}, {"name": "body", "dataType": ["text"]},
            {"name": "views", "dataType": ["int"]}, {"name": "score", "dataType": ["number"]},
            {"name": "published", "dataType": ["date"]}, {"name": "tags", "dataType": ["text[]"]},
        ],
    })
}

impl Store {
    /// Adds `count` sample objects to a collection, with unit vectors of `dims` dimensions (0 for none). A missing
    /// collection is created. Equal names, counts and seeds give equal ids and contents; the ids are UUIDv5 of name,
    /// seed and position. In a collection with tenants, the objects are distributed over the existing tenants in
    /// turn.
    pub fn fill(&self, collection: &str, objects: usize, dimensions: usize, seed: u64) {
        let mut data = self.write();
        if data.class(collection).is_none()
            && create(&mut data, sample_definition(collection)).is_none()
        {
            return;
        }
        let time = data.now();
        let missing = data.nodes_missing(collection);
        let Some(class) = data.class_mut(collection) else {
            return;
        };
        let mut random = fastrand::Rng::with_seed(seed);
        let sentences: Vec<String> = (0..64).map(|_| sentence(&mut random, 9)).collect();
        let names: Vec<String> = class.partitions.keys().cloned().collect();
        let name = class.name.clone();
        for at in 0..objects {
            let id = sample_id(&name, seed, at);
            let object = sample_object(&mut random, &sentences, dimensions, time);
            let tenant = names
                .get(at % names.len().max(1))
                .and_then(|name| class.partitions.get_mut(name));
            if let Some(partition) = tenant {
                if dimensions > 0 {
                    partition.dimensions.entry("".into()).or_insert(dimensions);
                }
                partition.write(id, Some(Arc::new(object)), missing.as_ref());
            }
        }
    }

    /// Creates a collection from a definition in a request, with all defaults. A definition that configures no vector
    /// gets an unnamed one in every version. The error is the server's reply.
    pub fn create(&self, definition: &Value) -> Result<(), String> {
        let mut data = self.write();
        let defined = with_defaults(definition, &data)?;
        let name = defined["class"].as_str().unwrap_or_default().to_owned();
        if data.classes.contains_key(&name) {
            return Err(format!("class name {name} already exists"));
        }
        data.classes
            .insert(name.clone(), Class::new(&name, defined));
        Ok(())
    }

    /// Adds a tenant to a collection with tenants. An existing one is not changed.
    pub fn add_tenant(&self, collection: &str, tenant: &str, activity: Activity) {
        if let Some(class) = self
            .write()
            .class_mut(collection)
            .filter(|class| class.has_tenants())
        {
            class.add_tenant(tenant, activity);
        }
    }

    /// Changes the activity of an existing tenant.
    pub fn set_activity(&self, collection: &str, tenant: &str, activity: Activity) {
        let mut data = self.write();
        if let Some(class) = data.class_mut(collection) {
            class.set_activity(tenant, activity);
        }
    }

    /// Deletes a tenant and its objects.
    pub fn remove_tenant(&self, collection: &str, tenant: &str) {
        if let Some(class) = self.write().class_mut(collection) {
            class.remove_tenant(tenant);
        }
    }

    /// Points an alias to a collection.
    pub fn add_alias(&self, alias: &str, collection: &str) {
        self.write()
            .aliases
            .insert(alias.to_owned(), collection.to_owned());
    }
}

/// The definition with a vector, and with the defaults of the version that serves the data.
fn with_defaults(definition: &Value, data: &Data) -> Result<Value, String> {
    let mut settings = Settings::default();
    if let Some(version) = &data.version {
        settings.version.clone_from(version);
    }
    let mut sent = definition.clone();
    if sent.is_object() && sent["vectorConfig"].is_null() && !asks_for_unnamed_vector(&sent) {
        sent["vectorizer"] = "none".into();
    }
    definition::define(&sent, data, &settings, Purpose::Creation).map_err(|refusal| refusal.body)
}

fn create(data: &mut Data, definition: Value) -> Option<()> {
    let defined = with_defaults(&definition, data).ok()?;
    let name = defined["class"].as_str()?.to_owned();
    data.classes
        .insert(name.clone(), Class::new(&name, defined));
    Some(())
}

/// The id of the sample object at this position.
pub fn sample_id(collection: &str, seed: u64, position: usize) -> Uuid {
    Uuid::new_v5(
        &Uuid::NAMESPACE_URL,
        format!("sandbox/{collection}/{seed}/{position}").as_bytes(),
    )
}

fn sample_object(
    random: &mut fastrand::Rng,
    sentences: &[String],
    dimensions: usize,
    time: i64,
) -> Object {
    let mut text = String::with_capacity(480);
    text.push_str("{\"body\":\"");
    // The words need no escaping in JSON.
    for _ in 0..random.usize(2..6) {
        text.push_str(&sentences[random.usize(..sentences.len())]);
        text.push_str(". ");
    }
    text.push('"');
    let day = (
        random.u32(0..28) + 1,
        random.u32(0..12) + 1,
        random.u32(2001..2026),
    );
    let clock = (random.u32(0..24), random.u32(0..60), random.u32(0..60));
    let _infallible = write!(
        text,
        ",\"published\":\"{:04}-{:02}-{:02}T{:02}:{:02}:{:02}Z\",\"score\":",
        day.2, day.1, day.0, clock.0, clock.1, clock.2
    );
    write::float64(&mut text, (random.f64() * 10_000.0).round() / 100.0);
    text.push_str(",\"tags\":");
    let tags: Vec<&str> = (0..random.usize(0..4))
        .map(|_| WORDS[random.usize(..WORDS.len())])
        .collect();
    write::list(&mut text, tags, write::string);
    text.push_str(",\"title\":");
    write::string(&mut text, &sentence(random, 4));
    let _infallible = write!(text, ",\"views\":{}}}", random.u32(0..1_000_000));
    Object {
        created: time,
        updated: time,
        properties: text.into(),
        vector: (dimensions > 0).then(|| unit_vector(random, dimensions)),
        vectors: Vec::new(),
        indexed: None,
        holes: Default::default(),
        indexed_as_null: Vec::new(),
        unreadable: None,
    }
}

fn sentence(random: &mut fastrand::Rng, words: usize) -> String {
    let chosen: Vec<&str> = (0..words)
        .map(|_| WORDS[random.usize(..WORDS.len())])
        .collect();
    chosen.join(" ")
}

fn unit_vector(random: &mut fastrand::Rng, dimensions: usize) -> Box<[f32]> {
    let raw: Vec<f32> = (0..dimensions).map(|_| random.f32() - 0.5).collect();
    let length = raw
        .iter()
        .map(|value| value * value)
        .sum::<f32>()
        .sqrt()
        .max(f32::MIN_POSITIVE);
    raw.into_iter().map(|value| value / length).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_objects() {
        let filled = |seed| {
            let store = Store::new();
            store.fill("Article", 50, 4, seed);
            store.dump("Article")
        };
        assert_eq!(filled(1), filled(1));
        assert_ne!(filled(1), filled(2));
        assert_eq!(filled(1).len(), 50);
    }

    #[test]
    fn sample_objects_have_every_property_of_their_definition() {
        let store = Store::new();
        store.fill("Article", 20, 3, 1);
        for object in store.dump("Article") {
            let properties: Value = serde_json::from_str(&object.properties).expect("JSON");
            assert_eq!(properties.as_object().map(serde_json::Map::len), Some(6));
            assert_eq!(object.vector.len(), 3);
        }
    }

    #[test]
    fn a_snapshot_is_not_changed_by_writes_and_can_be_restored() {
        let store = Store::new();
        store.fill("Article", 5, 0, 1);
        let snapshot = store.snapshot();
        let before = store.dump("Article");
        store.fill("Article", 5, 0, 2);
        assert_eq!(store.count("Article"), 10);
        store.restore(&snapshot);
        assert_eq!(store.dump("Article"), before);
    }
}
