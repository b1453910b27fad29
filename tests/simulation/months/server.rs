//! Reads and changes a server as an application does, over plain REST and without the code of the program.
//!
//! `Doc` and `User` have the same tenants, and each object of `Doc` refers to the object of `User` with its number.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;

use elysiactl::api::Connection;
use elysiactl::sandbox::{Activity, Store};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::tasks::relay::authority;

/// The collection that is referred to comes first.
pub const COLLECTIONS: [&str; 2] = ["User", "Doc"];

/// A tenant of one collection. The name of a tenant is one letter.
pub type Place = (&'static str, char);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object {
    /// No two writes have the same title.
    pub title: i64,
    pub has_reference: bool,
}

/// The objects of a tenant by their numbers.
pub type Objects = BTreeMap<u32, Object>;

pub type Contents = BTreeMap<Place, Objects>;

pub struct Server {
    pub connection: Connection,
    /// Only a sandbox has a store, which can offload tenants and have roles.
    pub store: Option<Store>,
}

pub fn number_of(id: &str) -> u32 {
    Uuid::parse_str(id).unwrap().as_u128() as u32
}

pub fn letter_of(tenant: &Value) -> char {
    tenant.as_str().unwrap().parse().unwrap()
}

pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn id(number: u32) -> Uuid {
    Uuid::from_u128(number.into())
}

impl Server {
    /// The reply to a 404 is `null`.
    fn send(&self, method: &str, path: &str, body: &Value) -> Value {
        let address = authority(&self.connection.url);
        let body = Some(body).filter(|it| !it.is_null());
        let body = body.map(Value::to_string).unwrap_or_default();
        // A reply in HTTP/1.0 has no chunks.
        let request = format!(
            "{method} /v1/{path} HTTP/1.0\r\nhost: {address}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(address).unwrap();
        let mut reply = String::new();
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut reply).unwrap();
        let status = &reply[9..12];
        let body = reply.split_once("\r\n\r\n").unwrap().1;
        let is_done = status.starts_with('2') && !body.contains("FAILED");
        assert!(is_done || status == "404", "{request}\n{reply}");
        if status == "404" || body.is_empty() {
            return Value::Null;
        }
        serde_json::from_str(body).unwrap()
    }

    fn get(&self, path: &str) -> Value {
        self.send("GET", path, &Value::Null)
    }

    pub fn collections(&self) -> Vec<String> {
        let schema = self.get("schema");
        let names = list(&schema["classes"]).filter_map(|it| it["class"].as_str());
        names.map(str::to_owned).collect()
    }

    /// Creates those of the two collections that are missing.
    pub fn create_collections(&self) {
        let existing = self.collections();
        let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
        for name in COLLECTIONS {
            let schema = json!({
                "class": name, "properties": properties, "vectorizer": "none", "vectorIndexType": "flat",
                "multiTenancyConfig": {"enabled": true},
            });
            if !existing.iter().any(|it| it == name) {
                self.send("POST", "schema", &schema);
            }
            properties.push(json!({"name": "owner", "dataType": ["User"]}));
        }
    }

    /// Deletes both collections, and on a sandbox also the roles.
    pub fn wipe(&self, has_roles: bool) {
        match &self.store {
            Some(store) => {
                store.restore(&Store::new().snapshot());
                if has_roles {
                    store.enable_roles();
                }
            }
            None => COLLECTIONS
                .iter()
                .rev()
                .for_each(|it| self.delete_collection(it)),
        }
    }

    pub fn delete_collection(&self, name: &str) {
        self.send("DELETE", &format!("schema/{name}"), &Value::Null);
    }

    pub fn activities(&self) -> BTreeMap<Place, Activity> {
        let existing = self.collections();
        let mut all = BTreeMap::new();
        for name in COLLECTIONS {
            if !existing.iter().any(|it| it == name) {
                continue;
            }
            for tenant in list(&self.get(&format!("schema/{name}/tenants"))) {
                let activity = match tenant["activityStatus"].as_str().unwrap() {
                    "HOT" | "ACTIVE" => Activity::Hot,
                    "FROZEN" | "OFFLOADED" => Activity::Frozen,
                    _ => Activity::Cold,
                };
                all.insert((name, letter_of(&tenant["name"])), activity);
            }
        }
        all
    }

    /// A real server deactivates a tenant in place of offloading it.
    pub fn set_activity(&self, (name, tenant): Place, activity: Activity) {
        if let Some(store) = &self.store {
            return store.set_activity(name, &tenant.to_string(), activity);
        }
        let is_active = activity == Activity::Hot;
        let states =
            json!([{"name": tenant, "activityStatus": if is_active { "HOT" } else { "COLD" }}]);
        self.send("PUT", &format!("schema/{name}/tenants"), &states);
    }

    pub fn create_tenant(&self, (name, tenant): Place) {
        self.send(
            "POST",
            &format!("schema/{name}/tenants"),
            &json!([{"name": tenant}]),
        );
    }

    pub fn delete_tenant(&self, (name, tenant): Place) {
        self.send(
            "DELETE",
            &format!("schema/{name}/tenants"),
            &json!([tenant]),
        );
    }

    pub fn write(&self, (name, tenant): Place, objects: &Objects) {
        let sent = objects.iter().map(|(number, object)| {
            let mut properties = json!({"title": object.title.to_string()});
            if object.has_reference {
                properties["owner"] = json!([{"beacon": format!("weaviate://localhost/User/{}", id(*number))}]);
            }
            let vector = json!([object.title, 0.5]);
            json!({"class": name, "tenant": tenant, "id": id(*number), "properties": properties, "vector": vector})
        });
        if !objects.is_empty() {
            self.send(
                "POST",
                "batch/objects",
                &json!({"objects": Vec::from_iter(sent)}),
            );
        }
    }

    pub fn delete_object(&self, (name, tenant): Place, number: u32) {
        let path = format!("objects/{name}/{}?tenant={tenant}", id(number));
        self.send("DELETE", &path, &Value::Null);
    }

    /// The objects of an active tenant.
    pub fn objects(&self, (name, tenant): Place) -> Objects {
        let page = self.get(&format!(
            "objects?class={name}&tenant={tenant}&limit=1000&include=vector"
        ));
        let read = |it: &Value| {
            let title: i64 = it["properties"]["title"].as_str().unwrap().parse().unwrap();
            assert_eq!(it["vector"][0].as_f64(), Some(title as f64), "{it}");
            let references = Vec::from_iter(list(&it["properties"]["owner"]));
            let own = it["id"].as_str().unwrap();
            let is_right =
                |reference: &&Value| reference["beacon"].as_str().unwrap().ends_with(own);
            assert!(
                references.len() < 2 && references.iter().all(is_right),
                "{it}"
            );
            let has_reference = !references.is_empty();
            (
                number_of(own),
                Object {
                    title,
                    has_reference,
                },
            )
        };
        list(&page["objects"]).map(read).collect()
    }

    /// The objects of all tenants. Inactive ones are active for the moment of their reading.
    pub fn contents(&self) -> Contents {
        let read = |(place, activity)| {
            if activity == Activity::Hot {
                return (place, self.objects(place));
            }
            self.set_activity(place, Activity::Hot);
            let objects = self.objects(place);
            self.set_activity(place, activity);
            (place, objects)
        };
        self.activities().into_iter().map(read).collect()
    }

    pub fn create_role(&self, name: &str) {
        let permission = json!({"action": "read_data", "data": {"collection": "Doc"}});
        self.send(
            "POST",
            "authz/roles",
            &json!({"name": name, "permissions": [permission]}),
        );
    }

    pub fn roles(&self) -> BTreeSet<String> {
        let roles = self.get("authz/roles");
        let names = list(&roles).filter_map(|it| it["name"].as_str());
        names.map(str::to_owned).collect()
    }
}
