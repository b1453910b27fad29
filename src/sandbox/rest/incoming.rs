//! Received objects: the checks of the framework, the echo in the reply, and the two steps of a write, preparing and
//! storing.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::sandbox::schema::autoschema;
use crate::sandbox::schema::property::small;
use crate::sandbox::server::call::{Call, Shape};
use crate::sandbox::server::reply::Reply;
use crate::sandbox::server::write;
use crate::sandbox::store::indexes::Unindexed;
use crate::sandbox::store::memory::{Data, capitalised};
use crate::sandbox::store::object::{self, Holes, NodeSet, Object};
use crate::sandbox::value::beacon;
use crate::sandbox::value::centroid;
use crate::sandbox::value::json::Json;
use crate::sandbox::value::values;
use crate::sandbox::value::vectors::Vectors;

/// An object as it was received.
pub(in crate::sandbox) struct Incoming<'v, 'a> {
    pub(in crate::sandbox) source: &'v Json<'a>,
    /// The name of the class, capitalised and with aliases resolved.
    pub(in crate::sandbox) class: String,
    pub(in crate::sandbox) tenant: Cow<'v, str>,
    pub(in crate::sandbox) id: Uuid,
    /// The id as it was sent, or a generated one.
    pub(in crate::sandbox) id_text: String,
    pub(in crate::sandbox) vectors: Vectors,
    pub(in crate::sandbox) time: i64,
}

/// An object that passed all checks except those of the shard.
pub(in crate::sandbox) struct Prepared {
    pub(in crate::sandbox) echo: String,
    stored: String,
    unreadable: Option<String>,
    pub(in crate::sandbox) vectors: Vectors,
}

impl Prepared {
    /// Merges the sent properties into the old object. A null removes a property.
    pub(in crate::sandbox) fn merge(&mut self, old: &Object, sent: Option<&Json<'_>>) {
        let read = |text: &str| {
            serde_json::from_str::<serde_json::Map<String, Value>>(text).unwrap_or_default()
        };
        let mut merged = read(&old.properties);
        merged.append(&mut read(&self.stored));
        if let Some(Json::Object(members)) = sent {
            for (name, _) in members.iter().filter(|(_, value)| *value == Json::Null) {
                merged.remove(&small(name));
            }
        }
        self.stored.clear();
        write::value(&mut self.stored, &Value::Object(merged));
        self.unreadable = self
            .unreadable
            .take()
            .or_else(|| old.unreadable.as_deref().map(str::to_owned));
        self.vectors.legacy = self.vectors.legacy.take().or_else(|| old.vector.clone());
        for (name, vector) in &old.vectors {
            if !self.vectors.named.iter().any(|(other, _)| other == name) {
                self.vectors.named.push((name.clone(), vector.clone()));
            }
        }
        self.vectors
            .named
            .sort_by(|(one, _), (other, _)| one.cmp(other));
    }
}

/// Checks the types of all members of an object. `prefix` is the position of the object in the server's error texts.
pub(in crate::sandbox) fn check_types(
    shape: &Shape,
    object: &Json<'_>,
    prefix: &str,
) -> Result<(), Reply> {
    for name in ["class", "id", "tenant"] {
        shape.check_text(object.get(name), &format!("{prefix}{name}"))?;
    }
    for name in ["creationTimeUnix", "lastUpdateTimeUnix"] {
        let field = format!("{prefix}{name}");
        shape.check(object.get(name), &field, "int64", |value| {
            matches!(value, Json::Number(_))
        })?;
    }
    let field = format!("{prefix}vector");
    shape.check(object.get("vector"), &field, "models.C11yVector", |value| {
        value.array().is_some()
    })?;
    check_floats(shape, object.get("vector"), &field)?;
    if let Some(Json::Object(members)) = object.get("vectors") {
        members.iter().try_for_each(|(_, value)| {
            check_floats(shape, Some(value), &format!("{prefix}vectors"))
        })?;
    }
    Ok(())
}

fn check_floats(shape: &Shape, value: Option<&Json<'_>>, field: &str) -> Result<(), Reply> {
    for item in value.and_then(Json::array).unwrap_or_default() {
        match item {
            Json::Array(_) => check_floats(shape, Some(item), field)?,
            item => shape.check_float(item, field)?,
        }
    }
    Ok(())
}

/// The framework's check of an id in a body.
pub(in crate::sandbox) fn check_id(object: &Json<'_>, place: &str) -> Result<(), Reply> {
    match object.text_of("id") {
        text if text.is_empty() || Uuid::try_parse(text).is_ok() => Ok(()),
        text => Err(Reply::framework(
            601,
            format!("{place}id in body must be of type uuid: \"{text}\""),
        )),
    }
}

impl<'v, 'a> Incoming<'v, 'a> {
    /// Reads an object that passed the framework's checks. A missing id is generated.
    pub(in crate::sandbox) fn read(source: &'v Json<'a>, data: &Data) -> Incoming<'v, 'a> {
        let sent = source.text_of("id");
        let (id, id_text) = match Uuid::try_parse(sent) {
            Ok(id) => (id, sent.to_owned()),
            Err(_) => {
                let id = Uuid::new_v4();
                (id, id.to_string())
            }
        };
        Incoming {
            class: data.resolve(source.text_of("class")),
            tenant: Cow::Borrowed(source.text_of("tenant")),
            id,
            id_text,
            vectors: Vectors::read(source),
            time: data.now(),
            source,
        }
    }

    /// Checks the object against its class, which auto-schema may create or extend. The error is the server's text.
    pub(in crate::sandbox) fn prepare(
        &self,
        data: &mut Data,
        call: &Call<'_>,
    ) -> Result<Prepared, String> {
        if self.class.is_empty() {
            return Err("object has an empty class".to_owned());
        }
        let properties = self.source.get("properties");
        autoschema::ensure(data, call, &self.class, properties)?;
        let class = data
            .classes
            .get_mut(&self.class)
            .ok_or_else(|| missing(&self.class))?;
        class.awake(&self.tenant)?;
        let class = data
            .classes
            .get(&self.class)
            .ok_or_else(|| missing(&self.class))?;
        let checked = values::check(class, data, &self.tenant, properties)?;
        let vectors = self.vectors.clone().placed(class)?;
        if !self.tenant.is_empty() {
            let references = class.properties.iter().filter(|it| !it.targets.is_empty());
            let sent = references.filter_map(|it| properties?.get(&it.name)?.array());
            let beacons = Vec::from_iter(sent.flatten().map(|it| it.text_of("beacon").to_owned()));
            beacon::wake_targets(data, &beacons, &self.tenant);
        }
        Ok(Prepared {
            echo: checked.echo,
            stored: checked.stored,
            unreadable: checked.unreadable,
            vectors,
        })
    }

    /// Stores the object and replaces an existing one with the same id. `created` keeps the creation time of an older
    /// object. Returns what is left to index.
    pub(in crate::sandbox) fn store(
        &self,
        data: &mut Data,
        mut prepared: Prepared,
        created: Option<i64>,
    ) -> Result<Option<Unindexed>, String> {
        if let Some(class) = data.classes.get(&self.class)
            && class.definition["vectorizer"] == centroid::MODULE
        {
            prepared.vectors.legacy = centroid::of(data, class, &self.tenant, &prepared.stored)?;
        }

        let lagging = data.nodes_missing(&self.class);
        let class = data
            .classes
            .get_mut(&self.class)
            .ok_or_else(|| missing(&self.class))?;
        if class.is_read_only(&self.tenant, self.id) {
            return Err("store is read-only due to: manually set by user".to_owned());
        }

        let skipped = class.skipped_indexes();
        let partition = class.awake(&self.tenant)?;
        prepared
            .vectors
            .check_dimensions(self.id, &partition.dimensions)?;
        prepared.vectors.fix_dimensions(&mut partition.dimensions);
        partition
            .dimensions
            .retain(|name, _| !skipped.contains(name));

        let old = partition.objects.get(&self.id).cloned();
        let mut object = Object {
            created: created.unwrap_or(self.time),
            updated: self.time,
            properties: prepared.stored.into(),
            vector: prepared.vectors.legacy,
            vectors: prepared.vectors.named,
            indexed: old.as_ref().and_then(|old| old.indexed.clone()),
            unreadable: prepared.unreadable.map(Into::into),
            holes: old.as_ref().map(|old| old.holes).unwrap_or_default(),
            indexed_as_null: Vec::new(),
        };
        let is_changed = old.as_ref().is_none_or(|old| {
            old.vector != object.vector
                || old.vectors != object.vectors
                || class.coordinates(old) != class.coordinates(&object)
        });
        let nodes = NodeSet::ALL.without(NodeSet::of(lagging.iter().flatten().copied()));
        let version = fastrand::u64(..);
        if is_changed {
            // Replicas store the usual spelling.
            let is_canonical = class.is_replicated() || self.id.to_string() == self.id_text;
            object.indexed = (!is_canonical).then(|| self.id_text.as_str().into());
            object.holes = Holes {
                vectors: object.holes.vectors.with(nodes),
                is_cut_off: object.holes.is_cut_off,
                leads_to_island: object.holes.leads_to_island,
                version,
                ..Holes::default()
            };
        } else if let Some(old) = old {
            // With the same vectors, the server updates its indexes only where a value has changed.
            let stale = old.indexed_as_null.iter().cloned();
            object.indexed_as_null = stale.filter(|it| !object.property(it).is_null()).collect();
        }

        class
            .awake(&self.tenant)?
            .write(self.id, Some(Arc::new(object)), lagging.as_ref());
        Ok(is_changed.then(|| Unindexed {
            class: self.class.clone(),
            tenant: self.tenant.to_string(),
            id: self.id,
            version,
            nodes,
        }))
    }

    /// Appends the object as a write returns it, without the closing brace. `prepared` is `None` if it was refused.
    pub(in crate::sandbox) fn echo(
        &self,
        out: &mut String,
        prepared: Option<(&str, &Vectors)>,
        id_text: &str,
    ) {
        out.push('{');
        self.extra(out, "additional");
        // An object without a class is refused before it gets its times.
        let has_class = !self.class.is_empty();
        if has_class {
            write::member(out, "class");
            write::string(out, &self.class);
            out.push_str(&format!(",\"creationTimeUnix\":{}", self.time));
        }
        write::member(out, "id");
        write::string(out, id_text);
        if has_class {
            out.push_str(&format!(",\"lastUpdateTimeUnix\":{}", self.time));
        }
        out.push_str(",\"properties\":");
        match (prepared, self.source.get("properties")) {
            (Some((echo, _)), _) => out.push_str(echo),
            (None, Some(properties)) => write::raw(out, properties),
            (None, None) => out.push_str("{}"),
        }
        if !self.tenant.is_empty() {
            write::member(out, "tenant");
            write::string(out, &self.tenant);
        }
        let vectors = prepared.map_or(&self.vectors, |(_, vectors)| vectors);
        if let Some(vector) = &vectors.legacy {
            write::member(out, "vector");
            object::row(out, vector);
        }
        self.extra(out, "vectorWeights");
        if !vectors.named.is_empty() {
            write::member(out, "vectors");
            object::named(out, &vectors.named);
        }
    }

    fn extra(&self, out: &mut String, name: &str) {
        if let Some(value) = self.source.get(name) {
            write::member(out, name);
            write::raw(out, value);
        }
    }
}

fn missing(class: &str) -> String {
    format!("class '{}' not present in schema", capitalised(class))
}

/// The result of one object or reference in a batch.
pub(in crate::sandbox) fn result(outcome: &Result<(), String>) -> Value {
    match outcome {
        Ok(()) => json!({"status": "SUCCESS"}),
        Err(text) => json!({"errors": {"error": [{"message": text}]}, "status": "FAILED"}),
    }
}
