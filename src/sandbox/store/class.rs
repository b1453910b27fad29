//! A class in memory: its definition, its properties prepared for checking values, its tenants or shards, and its
//! objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use uuid::Uuid;

use crate::sandbox::store::object::Object;
use crate::sandbox::store::replicas::Lags;
pub(in crate::sandbox) use crate::sandbox::store::replicas::Objects;
use crate::sandbox::store::shards::Shards;
use crate::sandbox::value::json::{items_of, texts};

/// The data type of a property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sandbox) enum Kind {
    Text,
    Texts,
    Int,
    Ints,
    Number,
    Numbers,
    Boolean,
    Booleans,
    Date,
    Dates,
    Uuid,
    Uuids,
    Geo,
    Phone,
    Blob,
    BlobHash,
    Object,
    Objects,
    Reference,
}

impl Kind {
    /// The primitive type with this name; `None` for a class name or an unknown word.
    pub(in crate::sandbox) fn primitive(name: &str) -> Option<Kind> {
        Some(match name {
            "text" | "string" => Kind::Text,
            "text[]" | "string[]" => Kind::Texts,
            "int" => Kind::Int,
            "int[]" => Kind::Ints,
            "number" => Kind::Number,
            "number[]" => Kind::Numbers,
            "boolean" => Kind::Boolean,
            "boolean[]" => Kind::Booleans,
            "date" => Kind::Date,
            "date[]" => Kind::Dates,
            "uuid" => Kind::Uuid,
            "uuid[]" => Kind::Uuids,
            "geoCoordinates" => Kind::Geo,
            "phoneNumber" => Kind::Phone,
            "blob" => Kind::Blob,
            "blobHash" => Kind::BlobHash,
            "object" => Kind::Object,
            "object[]" => Kind::Objects,
            _ => return None,
        })
    }
}

/// A property, prepared for checking values.
#[derive(Debug, Clone)]
pub(in crate::sandbox) struct Property {
    pub(in crate::sandbox) name: String,
    pub(in crate::sandbox) kind: Kind,
    pub(in crate::sandbox) nested: Vec<Property>,
    /// The classes that a reference may refer to.
    pub(in crate::sandbox) targets: Vec<String>,
    /// `disableDuplicatedReferences`.
    pub(in crate::sandbox) unique: bool,
}

impl Property {
    fn read(source: &Value) -> Property {
        let types = texts(items_of(&source["dataType"]));
        let kind = types
            .first()
            .and_then(|name| Kind::primitive(name))
            .unwrap_or(Kind::Reference);
        Property {
            name: source["name"].as_str().unwrap_or_default().to_owned(),
            kind,
            nested: Property::read_all(&source["nestedProperties"]),
            targets: if kind == Kind::Reference {
                types
            } else {
                Vec::new()
            },
            unique: source["disableDuplicatedReferences"] == true,
        }
    }

    /// The properties of a class or of an object property.
    pub(in crate::sandbox) fn read_all(list: &Value) -> Vec<Property> {
        items_of(list).iter().map(Property::read).collect()
    }
}

/// Whether a tenant can be read and written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// Active.
    Hot,
    /// Inactive: reads and writes are refused.
    Cold,
    /// Offloaded: like inactive. Only the test can set this state, through the store.
    Frozen,
}

impl Activity {
    /// The word in the server's replies.
    pub(in crate::sandbox) fn word(self) -> &'static str {
        match self {
            Activity::Hot => "HOT",
            Activity::Cold => "COLD",
            Activity::Frozen => "FROZEN",
        }
    }
}

/// The data of one tenant. A class without tenants has one partition with the name `""`.
#[derive(Debug, Clone)]
pub(in crate::sandbox) struct Partition {
    pub(in crate::sandbox) activity: Activity,
    /// The newest version of each object.
    pub(in crate::sandbox) objects: Objects,
    pub(in crate::sandbox) lags: Lags,
    /// The number of dimensions of each vector index, set by its first vector. The unnamed index has the name `""`.
    pub(in crate::sandbox) dimensions: BTreeMap<Box<str>, usize>,
}

impl Partition {
    pub(in crate::sandbox) fn new(activity: Activity) -> Partition {
        Partition {
            activity,
            objects: Objects::new(),
            lags: Lags::default(),
            dimensions: BTreeMap::new(),
        }
    }

    /// Stores or deletes an object. `missing` are the nodes that miss it; `None` if there is one replica.
    pub(in crate::sandbox) fn write(
        &mut self,
        id: Uuid,
        object: Option<Arc<Object>>,
        missing: Option<&BTreeSet<usize>>,
    ) {
        match (missing, object) {
            (Some(missing), object) => self.lags.write(&mut self.objects, id, object, missing),
            (None, Some(object)) => _ = self.objects.insert(id, object),
            (None, None) => _ = self.objects.remove(&id),
        }
    }
}

/// A class with its data.
#[derive(Debug, Clone)]
pub(in crate::sandbox) struct Class {
    pub(in crate::sandbox) name: String,
    pub(in crate::sandbox) definition: Value,
    pub(in crate::sandbox) properties: Vec<Property>,
    pub(in crate::sandbox) shards: Shards,
    pub(in crate::sandbox) partitions: BTreeMap<String, Partition>,
    /// The names of the partitions whose shards fail to load.
    pub(in crate::sandbox) damaged: BTreeSet<String>,
    /// True if replica movement has copied its shards to the other nodes.
    pub(in crate::sandbox) has_copies: bool,
}

impl Class {
    /// A new class with new shard names.
    pub(in crate::sandbox) fn new(name: &str, definition: Value) -> Class {
        let mut class = Class {
            name: name.to_owned(),
            definition: Value::Null,
            properties: Vec::new(),
            shards: Shards::default(),
            partitions: BTreeMap::new(),
            damaged: BTreeSet::new(),
            has_copies: false,
        };
        class.define(definition);
        if !class.has_tenants() {
            let count = class.definition["shardingConfig"]["actualCount"]
                .as_u64()
                .unwrap_or(1)
                .clamp(1, 64);
            (0..count).for_each(|_| class.shards.add(&shard_name()));
            class
                .partitions
                .insert(String::new(), Partition::new(Activity::Hot));
        }
        class
    }

    /// Replaces the definition and everything derived from it.
    pub(in crate::sandbox) fn define(&mut self, definition: Value) {
        self.properties = Property::read_all(&definition["properties"]);
        self.definition = definition;
    }

    pub(in crate::sandbox) fn property(&self, name: &str) -> Option<&Property> {
        self.properties
            .iter()
            .find(|property| property.name == name)
    }

    pub(in crate::sandbox) fn has_tenants(&self) -> bool {
        self.tenancy("enabled")
    }

    pub(in crate::sandbox) fn is_replicated(&self) -> bool {
        self.has_copies || self.definition["replicationConfig"]["factor"].as_u64() > Some(1)
    }

    /// A flag in `multiTenancyConfig`.
    pub(in crate::sandbox) fn tenancy(&self, flag: &str) -> bool {
        self.definition["multiTenancyConfig"][flag] == true
    }

    /// The named vectors in the definition: name and settings.
    pub(in crate::sandbox) fn named_vectors(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.definition["vectorConfig"]
            .as_object()
            .into_iter()
            .flatten()
    }

    /// True if the class has an unnamed vector index.
    pub(in crate::sandbox) fn has_legacy_vector(&self) -> bool {
        self.definition["vectorIndexType"].is_string()
    }

    /// The vectors without an index, which have no fixed dimensions. The unnamed one has the name `""`.
    pub(in crate::sandbox) fn skipped_indexes(&self) -> Vec<Box<str>> {
        let is_skipped = |config: &Value| config["vectorIndexConfig"]["skip"] == true;
        let named = self.named_vectors();
        let named = named.filter(|(_, config)| is_skipped(config));
        let mut skipped: Vec<Box<str>> = named.map(|(name, _)| name.as_str().into()).collect();
        if is_skipped(&self.definition) {
            skipped.push("".into());
        }
        skipped
    }

    /// The value of each geo property of an object.
    pub(in crate::sandbox) fn coordinates(&self, object: &Object) -> Vec<Value> {
        let geo = self.properties.iter().filter(|it| it.kind == Kind::Geo);
        geo.map(|it| object.property(&it.name)).collect()
    }

    /// The position of the shard of `id` among the shards of its tenant.
    pub(in crate::sandbox) fn shard_position(&self, id: Uuid) -> usize {
        if self.has_tenants() {
            return 0;
        }
        (id.as_u128() % self.shards.len().max(1) as u128) as usize
    }

    /// True if the shard of `id` refuses writes.
    pub(in crate::sandbox) fn is_read_only(&self, tenant: &str, id: Uuid) -> bool {
        let shard = if self.has_tenants() {
            self.shards.get(tenant)
        } else {
            self.shards.iter().nth(self.shard_position(id))
        };
        shard.is_some_and(|shard| shard.read_only)
    }

    /// Adds a tenant if it does not exist.
    pub(in crate::sandbox) fn add_tenant(&mut self, name: &str, activity: Activity) {
        if !self.partitions.contains_key(name) {
            self.partitions
                .insert(name.to_owned(), Partition::new(activity));
            self.shards.add(name);
        }
    }

    /// Activates or deactivates a tenant. A shard that was unloaded accepts writes again.
    pub(in crate::sandbox) fn set_activity(&mut self, name: &str, activity: Activity) {
        let Some(partition) = self.partitions.get_mut(name) else {
            return;
        };
        // A status that was set while the tenant was inactive outlasts its activation (1.39).
        let is_unloaded = partition.activity != activity && activity != Activity::Hot;
        partition.activity = activity;
        if let Some(shard) = self.shards.get_mut(name) {
            shard.read_only &= !is_unloaded;
        }
    }

    /// Removes a tenant and its objects.
    pub(in crate::sandbox) fn remove_tenant(&mut self, name: &str) {
        self.partitions.remove(name);
        self.shards.remove(name);
        self.damaged.remove(name);
    }

    /// The partition of `tenant`. The error is the server's text.
    pub(in crate::sandbox) fn partition(&self, tenant: &str) -> Result<&Partition, String> {
        match (self.has_tenants(), tenant) {
            (true, "") => {
                return Err(format!(
                    "class {} has multi-tenancy enabled, but request was without tenant",
                    self.name
                ));
            }
            (false, name) if !name.is_empty() => {
                return Err(format!(
                    "class {} has multi-tenancy disabled, but request was with tenant",
                    self.name
                ));
            }
            _ => {}
        }
        let partition = self
            .partitions
            .get(tenant)
            .ok_or_else(|| format!("tenant not found: \"{tenant}\""))?;
        match partition.activity {
            Activity::Cold | Activity::Frozen => Err(format!("tenant not active: '{tenant}'")),
            Activity::Hot => Ok(partition),
        }
    }

    /// Like `partition`, but first activates an inactive tenant if the class allows it.
    pub(in crate::sandbox) fn awake(&mut self, tenant: &str) -> Result<&mut Partition, String> {
        if self.tenancy("autoTenantActivation")
            && let Some(partition) = self.partitions.get(tenant)
            && partition.activity == Activity::Cold
        {
            self.set_activity(tenant, Activity::Hot);
        }
        self.partition(tenant)?;
        self.partitions
            .get_mut(tenant)
            .ok_or_else(|| format!("tenant not found: \"{tenant}\""))
    }
}

/// A shard name like the server generates it: twelve random letters and digits.
fn shard_name() -> String {
    (0..12).map(|_| fastrand::alphanumeric()).collect()
}
