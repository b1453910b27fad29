//! Writes a model to a server and reads one from it, over plain REST and without the code of the program.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};
use uuid::Uuid;

use super::draw::{Draw, Vectors};
use super::model::{Collection, Model, Object, Reference, Tenant};
use super::relay::authority;

/// Each collection comes after those that it may refer to.
const COLLECTIONS: [&str; 4] = ["User", "UserNext", "Doc", "DocNext"];

/// The collections of one task. They are deleted when it is dropped.
pub struct Server<'a> {
    draw: &'a Draw,
    address: String,
    /// False if the server may refuse a request.
    is_strict: bool,
    owns_collections: bool,
    /// Begins the name of each collection and alias, so that tasks can share a server.
    pub prefix: String,
}

pub fn id(rank: u64) -> Uuid {
    Uuid::from_u64_pair((rank * 37 % 256) << 56 | 0x4000, 1 << 63 | rank)
}

pub fn rank(id: &str) -> u64 {
    Uuid::parse_str(id).unwrap().as_u64_pair().1 & 0xffff
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn in_tenant(tenant: &str) -> String {
    if tenant.is_empty() {
        String::new()
    } else {
        format!("tenant={tenant}")
    }
}

impl<'a> Server<'a> {
    pub fn new(draw: &'a Draw, url: &str) -> Self {
        static TASKS: AtomicU64 = AtomicU64::new(0);
        let number = TASKS.fetch_add(1, Ordering::Relaxed);
        Server {
            draw,
            address: authority(url).to_owned(),
            is_strict: true,
            owns_collections: true,
            prefix: format!("Task{number}p{}", std::process::id()),
        }
    }

    /// The same collections for an application, whose requests the server may refuse.
    pub fn for_application(&self) -> Self {
        self.for_application_at(&self.address)
    }

    /// Like `for_application`, on another server.
    pub fn for_application_at(&self, url: &str) -> Self {
        Server {
            draw: self.draw,
            address: authority(url).to_owned(),
            is_strict: false,
            owns_collections: false,
            prefix: self.prefix.clone(),
        }
    }

    /// `@` in the path and the body stands for the prefix, which is removed from the reply. The reply to a 404 is `null`.
    fn send(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let [path, body] = [path, &body].map(|it| it.replace('@', &self.prefix));
        // A reply in HTTP/1.0 has no chunks.
        let request = format!(
            "{method} /v1/{path} HTTP/1.0\r\nhost: {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            self.address,
            body.len()
        );
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let mut reply = String::new();
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut reply).unwrap();
        let status = &reply[9..12];
        let body = reply.split_once("\r\n\r\n").unwrap().1;
        let is_done = status.starts_with('2') && !body.contains("FAILED");
        assert!(
            is_done || status == "404" || !self.is_strict,
            "{request}\n{reply}"
        );
        if !is_done || body.is_empty() {
            return Value::Null;
        }
        serde_json::from_str(&body.replace(&self.prefix, "")).unwrap()
    }

    fn get(&self, path: &str) -> Value {
        self.send("GET", path, &Value::Null)
    }

    fn delete(&self, path: &str) {
        self.send("DELETE", path, &Value::Null);
    }

    /// Gives this status to the tenants that are inactive in the model.
    fn set_inactive(&self, model: &Model, status: &str) {
        for (name, collection) in &model.collections {
            let inactive = collection
                .tenants
                .iter()
                .filter(|(_, tenant)| !tenant.is_active);
            let states = Vec::from_iter(
                inactive.map(|(tenant, _)| json!({"name": tenant, "activityStatus": status})),
            );
            if !states.is_empty() {
                self.send("PUT", &format!("schema/@{name}/tenants"), &states.into());
            }
        }
    }

    /// Writes only what differs, so that all other objects keep their times.
    pub fn change(&self, from: &Model, to: &Model) {
        self.set_inactive(from, "HOT");
        for name in COLLECTIONS {
            match (from.collections.get(name), to.collections.get(name)) {
                (Some(old), Some(new)) => self.change_collection(name, old, new),
                (None, Some(new)) => {
                    self.create(name, new);
                    let empty = Collection {
                        tenants: [].into(),
                        ..new.clone()
                    };
                    self.change_collection(name, &empty, new);
                }
                (Some(_), None) => self.delete(&format!("schema/@{name}")),
                (None, None) => {}
            }
        }
        match (&from.alias, &to.alias) {
            (None, Some(name)) => {
                _ = self.send(
                    "POST",
                    "aliases",
                    &json!({"alias": "@Live", "class": format!("@{name}")}),
                )
            }
            (Some(_), None) => self.delete("aliases/@Live"),
            (Some(old), Some(name)) if old != name => {
                _ = self.send(
                    "PUT",
                    "aliases/@Live",
                    &json!({"class": format!("@{name}")}),
                )
            }
            _ => {}
        }
        self.set_inactive(to, "COLD");
    }

    /// Updates the settings of a collection.
    pub fn edit_schema(&self, name: &str, edit: impl FnOnce(&mut Value)) {
        let path = format!("schema/@{name}");
        let mut schema = self.get(&path);
        schema["class"] = format!("@{name}").into();
        for property in schema["properties"].as_array_mut().unwrap() {
            let of = text(&property["dataType"][0]).to_owned();
            if COLLECTIONS.contains(&of.as_str()) {
                property["dataType"][0] = format!("@{of}").into();
            }
        }
        edit(&mut schema);
        assert!(!self.send("PUT", &path, &schema).is_null(), "{schema}");
    }

    /// The shards of a collection that refuse writes.
    pub fn blocked_shards(&self, name: &str) -> Vec<String> {
        let shards = self.get(&format!("schema/@{name}/shards"));
        let blocked = list(&shards).filter(|it| it["status"] == "READONLY");
        blocked.map(|it| text(&it["name"]).to_owned()).collect()
    }

    pub fn unblock(&self, name: &str) {
        for shard in self.blocked_shards(name) {
            let path = format!("schema/@{name}/shards/{shard}");
            self.send("PUT", &path, &json!({"status": "READY"}));
        }
    }

    /// True if a collection has this full name, which need not begin with the prefix.
    pub fn has_collection(&self, name: &str) -> bool {
        !self.get(&format!("schema/{name}")).is_null()
    }

    /// Deletes the collection with this full name.
    pub fn delete_collection(&self, name: &str) {
        self.delete(&format!("schema/{name}"));
    }

    fn create(&self, name: &str, collection: &Collection) {
        let schema = &self.draw.schema;
        let mut definition = json!({
            "class": format!("@{name}"),
            "properties": Vec::from_iter(collection.properties.iter().map(|(name, of)| property(name, of))),
            "multiTenancyConfig": {
                "enabled": collection.has_tenants,
                "autoTenantActivation": collection.activates_automatically,
                "autoTenantCreation": collection.creates_automatically,
            },
        });
        if schema.vectors == Vectors::Named {
            definition["vectorConfig"]["body"] =
                json!({"vectorizer": {"none": {}}, "vectorIndexType": schema.index});
        } else {
            definition["vectorizer"] = "none".into();
            definition["vectorIndexType"] = schema.index.into();
        }
        self.send("POST", "schema", &definition);
    }

    fn change_collection(&self, name: &str, old: &Collection, new: &Collection) {
        for (added, of) in new
            .properties
            .iter()
            .filter(|&(key, _)| !old.properties.contains_key(key))
        {
            self.send(
                "POST",
                &format!("schema/@{name}/properties"),
                &property(added, of),
            );
        }

        let tenants = format!("schema/@{name}/tenants");
        for deleted in old
            .tenants
            .keys()
            .filter(|it| !new.tenants.contains_key(*it))
        {
            self.send("DELETE", &tenants, &json!([deleted]));
        }
        let added = new
            .tenants
            .keys()
            .filter(|it| !old.tenants.contains_key(*it));
        let added = Vec::from_iter(added.map(|it| json!({"name": it})));
        if new.has_tenants && !added.is_empty() {
            self.send("POST", &tenants, &added.into());
        }

        // The other objects may refer to that of rank 0, so it is written first.
        let mut batches = [Vec::new(), Vec::new()];
        for (tenant, Tenant { objects, .. }) in &new.tenants {
            let old = old.tenants.get(tenant).cloned().unwrap_or_default().objects;
            for rank in old.keys().filter(|it| !objects.contains_key(it)) {
                self.delete(&format!(
                    "objects/@{name}/{}?{}",
                    id(*rank),
                    in_tenant(tenant)
                ));
            }
            for (rank, object) in objects
                .iter()
                .filter(|&(rank, object)| old.get(rank) != Some(object))
            {
                batches[usize::from(*rank > 0)].push(encode(name, tenant, *rank, object));
            }
        }
        for objects in batches.iter().filter(|it| !it.is_empty()) {
            self.send("POST", "batch/objects", &json!({"objects": objects}));
        }
    }

    /// False for a version without aliases.
    pub fn has_aliases(&self) -> bool {
        !self.get("aliases").is_null()
    }

    /// Everything but the objects of inactive tenants.
    pub fn read_active(&self) -> Model {
        let collection = |name: &str| Some((name.to_owned(), self.read_collection(name)?));
        Model {
            collections: COLLECTIONS.into_iter().filter_map(collection).collect(),
            alias: self.get("aliases/@Live")["class"]
                .as_str()
                .map(str::to_owned),
        }
    }

    /// Everything. Inactive tenants are active for a moment.
    pub fn read(&self) -> Model {
        let mut model = self.read_active();
        self.set_inactive(&model, "HOT");
        for (name, collection) in &mut model.collections {
            for (tenant, it) in collection
                .tenants
                .iter_mut()
                .filter(|(_, tenant)| !tenant.is_active)
            {
                it.objects = self.read_tenant(name, tenant).objects;
            }
        }
        self.set_inactive(&model, "COLD");
        model
    }

    fn read_collection(&self, name: &str) -> Option<Collection> {
        let definition = self.get(&format!("schema/@{name}"));
        let is_on = |flag: &str| definition["multiTenancyConfig"][flag] == true;
        let property = |it: &Value| {
            (
                text(&it["name"]).to_owned(),
                text(&it["dataType"][0]).to_owned(),
            )
        };
        let properties = list(definition.get("properties")?).map(property).collect();
        let tenants = if is_on("enabled") {
            self.get(&format!("schema/@{name}/tenants"))
        } else {
            json!([{"name": "", "activityStatus": "HOT"}])
        };
        let tenant = |it: &Value| {
            let read =
                (it["activityStatus"] == "HOT").then(|| self.read_tenant(name, text(&it["name"])));
            (text(&it["name"]).to_owned(), read.unwrap_or_default())
        };
        Some(Collection {
            properties,
            has_tenants: is_on("enabled"),
            activates_automatically: is_on("autoTenantActivation"),
            creates_automatically: is_on("autoTenantCreation"),
            tenants: list(&tenants).map(tenant).collect(),
        })
    }

    fn read_tenant(&self, name: &str, tenant: &str) -> Tenant {
        let page = self.get(&format!(
            "objects?class=@{name}&limit=1000&include=vector&{}",
            in_tenant(tenant)
        ));
        let objects = list(&page["objects"]).map(|it| (rank(text(&it["id"])), decode(it)));
        Tenant {
            is_active: true,
            objects: objects.collect(),
        }
    }
}

impl Drop for Server<'_> {
    fn drop(&mut self) {
        // The server may be the cause of a panic, and a second one would hide the message.
        if self.owns_collections && !std::thread::panicking() {
            self.delete("aliases/@Live");
            for name in COLLECTIONS.iter().rev() {
                self.delete(&format!("schema/@{name}"));
            }
        }
    }
}

/// Only the title has an inverted index, because each index makes a real server slower to open a tenant.
fn property(name: &str, of: &str) -> Value {
    if COLLECTIONS.contains(&of) {
        return json!({"name": name, "dataType": [format!("@{of}")]});
    }
    json!({"name": name, "dataType": [of], "indexFilterable": false, "indexSearchable": name == "title"})
}

fn encode(name: &str, tenant: &str, rank: u64, object: &Object) -> Value {
    let mut value = json!({"class": format!("@{name}"), "id": id(rank).to_string(), "properties": object.values});
    if !tenant.is_empty() {
        value["tenant"] = tenant.into();
    }
    for same in object
        .references
        .chunk_by(|one, other| one.property == other.property)
    {
        let beacon = |it: &Reference| json!({"beacon": format!("weaviate://localhost/@{}/{}", it.collection, id(it.rank))});
        value["properties"][&same[0].property] = same.iter().map(beacon).collect();
    }
    for (name, vector) in &object.vectors {
        match name.as_str() {
            "" => value["vector"] = json!(vector),
            name => value["vectors"][name] = json!(vector),
        }
    }
    value
}

fn decode(value: &Value) -> Object {
    let members = |name: &str| value[name].as_object().cloned().unwrap_or_default();
    let mut object = Object::default();
    for (property, value) in members("properties") {
        for reference in list(&value) {
            let mut parts = text(&reference["beacon"]).rsplit('/');
            object.references.push(Reference {
                property: property.clone(),
                rank: rank(parts.next().unwrap()),
                collection: parts.next().unwrap().to_owned(),
            });
        }
        if !value.is_array() {
            object.values.insert(property, value);
        }
    }
    object.references.sort();
    let unnamed = value.get("vector").map(|it| (String::new(), it.clone()));
    for (name, vector) in members("vectors").into_iter().chain(unnamed) {
        object
            .vectors
            .insert(name, serde_json::from_value(vector).unwrap());
    }
    object
}
