//! What a release accepted, printed or wrote still works. Each release has a folder; see README.md.

mod archives;
mod findings;
mod jobs;
mod lists;
mod members;
mod nights;
mod noted;
mod notes;
mod points;
mod recovery;
mod remains;
mod stages;
mod states;

use std::io::Read;
use std::path::{Path, PathBuf};

use elysiactl::sandbox::{Activity, Settings};
use serde::Deserialize;
use serde_json::{Value, json};
use support::program::World;
use uuid::Uuid;

/// A path below this folder.
fn released(path: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    folder.join(path)
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The entries of a folder, sorted.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Copies a folder. `change` gets the target and the content of each file, and may change both.
fn copy_folder(from: &Path, to: &Path, change: &dyn Fn(&mut PathBuf, &mut Vec<u8>)) {
    std::fs::create_dir_all(to).unwrap();
    for path in entries(from) {
        let mut target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_folder(&path, &target, change);
        } else {
            let mut content = std::fs::read(&path).unwrap();
            change(&mut target, &mut content);
            std::fs::write(target, content).unwrap();
        }
    }
}

/// Copies the recorded files of jobs, and replaces the first text of each pair by the second.
fn unpack(from: &Path, to: &Path, replacements: &[(String, String)]) {
    copy_folder(from, to, &|path, content| {
        let recorded = from.join(path.strip_prefix(to).unwrap());
        let ending = path.extension().unwrap_or_default();
        if ending == "packed" {
            let packed = std::mem::take(content);
            let mut reader = flate2::read::GzDecoder::new(packed.as_slice());
            reader.read_to_end(content).unwrap();
            path.set_extension("");
        } else if ending == "lease"
            || ending == "toml"
            || ending == "awaited"
            || ending == "restored"
            || ending == "json" && path.starts_with(to.join("state"))
        {
            let mut text = String::from_utf8(std::mem::take(content)).unwrap();
            for (then, now) in replacements {
                text = text.replace(then, now);
            }
            *content = text.into_bytes();
        } else if content.starts_with(b"elysiactl checkpoint") {
            content.truncate(content.len() - blake3::OUT_LEN);
            renew(content, &recorded.with_file_name("data"), replacements);
            let checksum = blake3::hash(content);
            content.extend(checksum.as_bytes());
        } else if let Some(blobs) = recorded.parent().filter(|it| it.ends_with("data")) {
            renew(content, blobs, replacements);
        }
    });
}

/// Makes the replacements in a record or a blob of a checkpoint, and renews the hash that follows the name of each blob.
fn renew(content: &mut [u8], blobs: &Path, replacements: &[(String, String)]) {
    let places = |content: &[u8], text: &str| {
        let all = 0..content.len();
        Vec::from_iter(all.filter(|at| content[*at..].starts_with(text.as_bytes())))
    };
    for (then, now) in replacements {
        let then = format!("{then:_<0$}", now.len());
        for at in places(content, &then) {
            content[at..at + then.len()].copy_from_slice(now.as_bytes());
        }
    }
    for path in blobs.exists().then(|| entries(blobs)).into_iter().flatten() {
        let name = path.file_name().unwrap().to_str().unwrap();
        for at in places(content, name) {
            let mut blob = std::fs::read(&path).unwrap();
            renew(&mut blob, blobs, replacements);
            let hash = blake3::hash(&blob);
            content[at + name.len()..][..blake3::OUT_LEN].copy_from_slice(hash.as_bytes());
        }
    }
}

/// A collection as `record.py` describes it.
#[derive(Deserialize)]
struct Collection {
    definition: Value,
    tenants: Vec<String>,
    inactive: Vec<String>,
    objects: Vec<Objects>,
    #[serde(default)]
    shards: Vec<String>,
    #[serde(default)]
    is_blocked: bool,
    #[serde(default)]
    aliases: Vec<String>,
}

/// Objects of one tenant that were created in the same millisecond. An object is made from its number.
#[derive(Deserialize)]
struct Objects {
    tenant: String,
    #[serde(default)]
    created: i64,
    /// If it is recorded, the objects get both times exactly.
    updated: Option<i64>,
    /// Set if the vector is not that of the number, because a repair has changed one bit.
    vector: Option<Value>,
    /// The reference properties that all of these objects have.
    #[serde(default)]
    references: serde_json::Map<String, Value>,
    numbers: Vec<i32>,
}

impl Objects {
    /// Some records know objects by their times: those of a standby and of `--replace`.
    fn set_times(&self, world: &World, collection: &str, updated: i64) {
        let store = world.store();
        for id in self.numbers.iter().copied().map(id) {
            let mut object = (*store.object(collection, &self.tenant, id).unwrap()).clone();
            object.created = self.created;
            object.updated = updated;
            store.put(collection, &self.tenant, id, Some(object));
        }
    }
}

impl Collection {
    fn all_in(file: &Path) -> Vec<Collection> {
        serde_json::from_str(&read(file)).unwrap()
    }

    fn name(&self) -> &str {
        self.definition["class"].as_str().unwrap()
    }

    fn create(&self, world: &World) {
        let store = world.store();
        let name = self.name();
        let mut definition = self.definition.clone();
        if definition["multiTenancyConfig"]["enabled"] == true {
            // The server returns this setting, but refuses it beside tenants.
            definition.as_object_mut().unwrap().remove("shardingConfig");
        }
        // The server accepts named vectors beside an unnamed one only in an update.
        let mut added_vectors = None;
        if definition["vectorIndexType"].is_string() {
            added_vectors = definition.as_object_mut().unwrap().remove("vectorConfig");
        }
        let index = definition["vectorIndexType"].as_str().unwrap_or("hnsw");
        if index == "hnsw" && definition["vectorConfig"].is_null() {
            // The server has been upgraded since the recording, and its collections keep their earlier defaults.
            for quantizer in ["rq", "sq"] {
                let limit = &mut definition["vectorIndexConfig"][quantizer]["rescoreLimit"];
                *limit = limit.as_i64().unwrap_or(20).into();
            }
        }
        if definition["objectTtlConfig"]["enabled"] == true {
            // The store alone does not know that this server allows a time to live.
            let reply = support::post(world.sandbox.addr(), "/v1/schema", &definition.to_string());
            assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        } else {
            store.create(&definition).unwrap();
        }
        if let Some(vectors) = added_vectors {
            let mut updated = store.definition(name).unwrap();
            updated["vectorConfig"] = vectors;
            let path = format!("/v1/schema/{name}");
            let reply = support::send(world.sandbox.addr(), "PUT", &path, &updated.to_string());
            assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        }
        for tenant in &self.tenants {
            store.add_tenant(name, tenant, Activity::Hot);
        }

        let mut with_references = Vec::new();
        // Objects that had the same creation time get the same one again.
        let mut batches = std::collections::BTreeMap::<i64, Vec<Value>>::new();
        for objects in &self.objects {
            for number in &objects.numbers {
                let tenant = Some(&objects.tenant).filter(|tenant| !tenant.is_empty());
                let vector = objects.vector.clone().unwrap_or(json!([number, 0.5]));
                let mut object = json!({
                    "class": name, "id": id(*number), "tenant": tenant,
                    "properties": {"title": number.to_string()}, "vector": vector,
                });
                batches
                    .entry(objects.created)
                    .or_default()
                    .push(object.clone());
                if !objects.references.is_empty() {
                    let properties = object["properties"].as_object_mut().unwrap();
                    properties.extend(objects.references.clone());
                    with_references.push(object);
                }
            }
        }

        let write = |objects: &[Value]| {
            let body = json!({"objects": objects}).to_string();
            let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
            assert!(
                reply.contains("SUCCESS") && !reply.contains("FAILED"),
                "{reply}"
            );
        };
        batches.values().for_each(|objects| write(objects));
        // The server refuses a reference to an object that does not exist yet.
        if !with_references.is_empty() {
            write(&with_references);
        }
        assert_eq!(store.count(name), batches.values().flatten().count());

        for objects in &self.objects {
            if let Some(updated) = objects.updated {
                objects.set_times(world, name, updated);
            }
        }

        for alias in &self.aliases {
            store.add_alias(alias, name);
        }
    }

    fn set_states(&self, world: &World) {
        let store = world.store();
        let name = self.name();
        for tenant in &self.inactive {
            store.set_activity(name, tenant, Activity::Cold);
        }
        store.set_read_only(name, self.is_blocked);
    }
}

/// A negative number is another version of the object with the positive number.
fn id(number: i32) -> Uuid {
    Uuid::from_u128(number.unsigned_abs().into())
}

/// A server with the collections in this file.
fn server(file: &Path) -> World {
    let world = World::new(Settings {
        ttl_schedule: true,
        ..Settings::default()
    });
    let mut collections = Collection::all_in(file);
    // `Doc` refers to `User`, which must exist first.
    collections.sort_by_key(|it| it.name() == "Doc");
    for collection in &collections {
        collection.create(&world);
    }
    // The server refuses a reference to an inactive tenant, so the states come last.
    for collection in &collections {
        collection.set_states(&world);
    }
    world
}
