//! A server with collections that refer to each other, and the references of their objects.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::sync::RwLock;

use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::model::{Beacon, CollectionName, Key, ObjectId, Renames, Tenant, Times};
use crate::pipe::{Applied, Page, Sink, Visit, Walk};
use crate::sandbox::{Sandbox, Settings};
use crate::weaviate::references::ReferenceSink;
use crate::weaviate::references::batch::ReferenceBatch;
use crate::weaviate::{Client, Collection, Connection, Recognise, Role};

/// The prefix of every collection name; omitted in the tests.
pub const PREFIX: &str = "ElysiactlLive";

pub fn name(name: &str) -> CollectionName {
    CollectionName::parse(&format!("{PREFIX}{name}")).unwrap()
}

pub fn id(number: u128) -> ObjectId {
    ObjectId::from_u128(number)
}

/// An identity that never changes.
pub struct Known;

impl Recognise for Known {
    fn check_if_stale(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    fn distrust(&self) {}

    fn wants_written(&self) -> bool {
        false
    }

    fn knows_any(&self, _: &mut dyn Iterator<Item = &Key>) -> bool {
        false
    }

    fn writes(&self) -> &RwLock<()> {
        static UNUSED: RwLock<()> = RwLock::const_new(());
        &UNUSED
    }

    fn wrote(&self, _: Vec<Key>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// A list of references to `Class/number`, or to a number without a class.
pub fn list(targets: &[&str]) -> Value {
    let reference = |target: &&str| {
        let (class, number) = target.rsplit_once('/').unwrap_or(("", target));
        let id = id(number.parse().unwrap());
        let path = match class {
            "" => id.to_string(),
            class => format!("{}/{id}", name(class)),
        };
        json!({"beacon": format!("weaviate://localhost/{path}"), "href": "/"})
    };
    targets.iter().map(reference).collect()
}

/// The objects that a source returns.
#[derive(Clone, Default)]
pub struct Given(Vec<(Key, Value)>);

impl Given {
    pub fn with(mut self, tenant: &str, number: u128, properties: Value) -> Self {
        let key = Key {
            tenant: Tenant::named(tenant),
            id: id(number),
        };
        self.0.push((key, properties));
        self
    }

    /// The batch of these objects, as if an earlier attempt had begun it.
    pub fn into_repeated_batch(self, sink: &ReferenceSink) -> ReferenceBatch {
        let mut lane = Lane::alone(Bounds::ALL_KEYS);
        lane.intent = Some(Intent {
            seq: 0,
            end: Cursor::Start,
            count: self.0.len() as u32,
            hash: [0; 32],
        });
        let mut batch = sink.begin(&lane);
        sink.append(&mut batch, &self.page()).unwrap();
        batch
    }

    pub fn page(self) -> Page {
        Page {
            keys: self.0.iter().map(|(key, _)| key.clone()).collect(),
            objects: Arc::new(self),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: Cursor::Start,
            bytes: 0,
            is_last: true,
        }
    }
}

impl Walk for Given {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        for (key, properties) in &self.0 {
            visit.object(key, Times::default())?;
            for (name, value) in properties.as_object().unwrap() {
                visit.property(name, &value.to_string())?;
            }
            visit.end()?;
        }
        Ok(())
    }
}

/// A server with ten authors, ten books, and ten novels in each of two tenants.
pub struct World {
    sandbox: Option<Sandbox>,
    client: Arc<Client>,
}

/// The name, whether it has tenants, and the targets of its properties.
pub type Class = (
    &'static str,
    bool,
    &'static [(&'static str, &'static [&'static str])],
);

pub const CLASSES: [Class; 3] = [
    ("Author", false, &[]),
    (
        "Book",
        false,
        &[
            ("by", &["Author"]),
            ("about", &["Author", "Book"]),
            ("sequel", &["Book"]),
            ("once", &["Author"]),
        ],
    ),
    (
        "Novel",
        true,
        &[("by", &["Author"]), ("sequel", &["Novel"])],
    ),
];

pub fn definition((class, has_tenants, references): Class) -> Value {
    let reference = |(property, targets): &(&str, &[&str])| {
        let targets = targets.iter().map(|target| name(target).to_string());
        let targets: Vec<String> = targets.collect();
        json!({"name": property, "dataType": targets, "disableDuplicatedReferences": *property == "once"})
    };
    let mut properties: Vec<Value> = references.iter().map(reference).collect();
    properties.push(json!({"name": "title", "dataType": ["text"]}));
    json!({"class": name(class).as_str(), "properties": properties, "vectorizer": "none",
        "multiTenancyConfig": {"enabled": has_tenants}})
}

impl World {
    pub async fn new() -> Self {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        let connection = sandbox.connection();
        World::at(&connection, Some(sandbox)).await
    }

    pub async fn real() -> Self {
        let url = std::env::var("ELYSIACTL_TEST_URL").expect("ELYSIACTL_TEST_URL names the server");
        World::at(&Connection::to(&url), None).await
    }

    pub async fn at(connection: &Connection, sandbox: Option<Sandbox>) -> Self {
        let client = Arc::new(Client::new(connection, Role::Target).unwrap());
        let world = World { sandbox, client };
        world.remove().await;
        for class in CLASSES {
            world.client.create(&definition(class)).await.unwrap();
        }
        let path = format!("schema/{}/tenants", name("Novel"));
        let tenants = json!([{"name": "a"}, {"name": "b"}]);
        world.client.post(&path, &tenants).await.unwrap();
        for (class, tenant) in [("Author", ""), ("Book", ""), ("Novel", "a"), ("Novel", "b")] {
            world.store(class, tenant, 1..=10).await;
        }
        world
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "the test has created the collection"
    )]
    pub async fn remove(&self) {
        for (class, ..) in CLASSES {
            self.client.delete(&name(class)).await.unwrap();
        }
    }

    pub async fn store(&self, class: &str, tenant: &str, numbers: std::ops::RangeInclusive<u128>) {
        let object = |number| {
            let mut object = json!({"class": name(class).as_str(), "id": id(number).to_string(), "properties": {"title": "x"}});
            if !tenant.is_empty() {
                object["tenant"] = tenant.into();
            }
            object
        };
        let objects: Value = numbers.map(object).collect();
        let body = json!({"objects": objects});
        let reply = self.client.post("batch/objects", &body).await.unwrap();
        assert!(
            !reply.server_message().contains("FAILED"),
            "{}",
            reply.server_message()
        );
    }

    /// A sink that appends if the objects are new.
    pub async fn sink(&self, class: &str, is_new: bool) -> ReferenceSink {
        let sink = self.sink_with(class, Renames::default()).await;
        if is_new {
            sink.appending_to_new_objects()
        } else {
            sink
        }
    }

    pub async fn sink_with(&self, class: &str, renames: Renames) -> ReferenceSink {
        let collection = self.client.collection(&name(class)).await.unwrap();
        let Collection::Found(definition) = collection else {
            panic!("no collection {class}");
        };
        ReferenceSink::new(self.client.clone(), &definition, renames, Arc::new(Known)).unwrap()
    }

    /// The references of a property as `Class/number`; `None` if it is absent.
    pub async fn found(
        &self,
        class: &str,
        tenant: &str,
        number: u128,
        property: &str,
    ) -> Option<Vec<String>> {
        let key = Key {
            tenant: Tenant::named(tenant),
            id: id(number),
        };
        let object = self
            .client
            .fetch_object_with_vectors(&name(class), &key)
            .await
            .unwrap();
        let object: Value = serde_json::from_slice(&object.unwrap()).unwrap();
        let list = object["properties"].get(property)?.as_array().unwrap();
        let target = |reference: &Value| {
            let beacon = Beacon::parse(reference["beacon"].as_str().unwrap()).unwrap();
            let number = ObjectId::parse(beacon.id).unwrap().to_u128();
            match beacon.collection {
                Some(class) => format!("{}/{number}", class.strip_prefix(PREFIX).unwrap()),
                None => number.to_string(),
            }
        };
        Some(list.iter().map(target).collect())
    }

    pub fn sandbox(&self) -> &Sandbox {
        self.sandbox.as_ref().unwrap()
    }

    /// The number of calls that append, replace and remove.
    pub fn calls(&self) -> [usize; 3] {
        let objects = format!("/v1/objects/{PREFIX}");
        [
            ("POST", "/v1/batch/references"),
            ("PUT", &objects),
            ("PATCH", &objects),
        ]
        .map(|(method, path)| self.sandbox().count(method, path))
    }
}

/// Applies one page like the engine, and retries after every transient failure.
pub async fn write(sink: &ReferenceSink, given: Given) -> Applied {
    let mut batch = sink.begin(&Lane::alone(Bounds::ALL_KEYS));
    sink.append(&mut batch, &given.page()).unwrap();
    for _ in 0..20 {
        match sink.apply(&mut batch).await {
            Ok(applied) => return applied,
            Err(error) => assert!(error.is_transient(), "{error}"),
        }
    }
    panic!("it does not come to an end");
}
