//! The routes for references: those of a single object, and batches.

use std::sync::Arc;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::sandbox::rest::incoming;
use crate::sandbox::server::call::{Call, Shape, path_id, strict_id};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::server::write;
use crate::sandbox::store::class::{Class, Property};
use crate::sandbox::store::memory::Data;
use crate::sandbox::store::object::Object;
use crate::sandbox::value::beacon::{self, Target};
use crate::sandbox::value::json::Json;
use crate::sandbox::value::values::unknown_property;

const ONE: Shape = Shape::object("models.SingleRef");
const MANY: Shape = Shape::list("models.MultipleRef");
const BATCH: Shape = Shape::list("[]*models.BatchReference");

/// The operation of a single write on a list of references.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sandbox) enum Verb {
    Append,
    Replace,
    Remove,
}

/// Writes references of one object.
pub(in crate::sandbox) fn write_single(
    call: &Call<'_>,
    verb: Verb,
    class: &str,
    id: &str,
    name: &str,
) -> Answer {
    let id = path_id(id)?;
    let body = call.json(if verb == Verb::Replace { &MANY } else { &ONE })?;
    call.check_consistency_level()?;
    let sent = body.array().unwrap_or(std::slice::from_ref(&body));
    let mut data = call.store.write();
    check_source(&mut data, class, call.tenant(), id)?;
    let beacons = check_targets(call, &data, verb, class, name, sent)?;
    if verb != Verb::Remove {
        beacon::wake_targets(&mut data, &beacons, call.tenant());
    }
    let time = data.now();
    let class = data.class_mut(class).ok_or_else(Reply::not_found)?;
    let tenant = call.tenant();
    edit(class, tenant, id, name, time, |list| match verb {
        Verb::Append => list.extend(beacons),
        Verb::Replace => *list = beacons,
        Verb::Remove => list.retain(|beacon| !beacons.contains(beacon)),
    })
    .map_err(|text| {
        let place = format!("import into index {}: put local object", class_index(class));
        Reply::error(
            500,
            format!("msg:repo.putobject code:500 err:{place}: {text}"),
        )
    })?;
    Ok(Reply::empty(if verb == Verb::Remove { 204 } else { 200 }))
}

fn class_index(class: &Class) -> String {
    class.name.to_ascii_lowercase()
}

/// The server reads the object before it checks the references.
fn check_source(data: &mut Data, class: &str, tenant: &str, id: Uuid) -> Result<(), Reply> {
    let class = data.class_mut(class).ok_or_else(Reply::not_found)?;
    let index = class_index(class);
    let partition = class.awake(tenant).map_err(|text| {
        let place = format!("repo: object by id: search index {index}");
        Reply::error(
            422,
            format!("msg:source object code:422 err:{place}: determine shard: {text}"),
        )
    })?;
    if partition.objects.contains_key(&id) {
        Ok(())
    } else {
        Err(Reply::not_found())
    }
}

/// The reference property that is written.
fn property_of<'d>(class: &'d Class, name: &str) -> Result<&'d Property, Reply> {
    let refused = |text: String| Reply::error(422, format!("msg:bad inputs code:400 err:{text}"));
    match class.property(name) {
        None => Err(refused(unknown_property(name, &class.name))),
        Some(property) if property.targets.is_empty() => Err(refused(format!(
            "property '{name}' is not a reference-type"
        ))),
        Some(property) => Ok(property),
    }
}

fn check_targets(
    call: &Call<'_>,
    data: &Data,
    verb: Verb,
    class: &str,
    name: &str,
    sent: &[Json<'_>],
) -> Result<Vec<String>, Reply> {
    let class = data.class(class).ok_or_else(Reply::not_found)?;
    let property = property_of(class, name)?;
    let mut beacons = Vec::new();
    for item in sent {
        let target =
            Target::parse(item.text_of("beacon")).map_err(|text| Reply::error(422, text))?;
        let target = target.completed(Some(property));
        if verb != Verb::Remove {
            check_target(data, property, &target, call.tenant()).map_err(|text| {
                Reply::error(422, format!("msg:validate existence code:400 err:{text}"))
            })?;
        }
        beacons.push(target.beacon());
    }
    Ok(beacons)
}

fn check_target(
    data: &Data,
    property: &Property,
    target: &Target,
    tenant: &str,
) -> Result<(), String> {
    let class = target.class.as_ref().and_then(|class| data.class(class));
    if let Some(class) = class.filter(|class| class.has_tenants() && tenant.is_empty()) {
        return class
            .partition(tenant)
            .map(drop)
            .map_err(|text| format!("determine shard: {text}"));
    }
    beacon::check_tenant(data, target, tenant)?;
    if beacon::exists(data, property, target, tenant) {
        Ok(())
    } else {
        Err(format!(
            "validate reference: no object with id {} found",
            target.id
        ))
    }
}

/// Changes the list under `name` in a stored object, whatever its previous value.
fn edit(
    class: &mut Class,
    tenant: &str,
    id: Uuid,
    name: &str,
    time: i64,
    change: impl FnOnce(&mut Vec<String>),
) -> Result<(), String> {
    if class.is_read_only(tenant, id) {
        return Err("store is read-only due to: manually set by user".to_owned());
    }
    let partition = class.awake(tenant)?;
    let object = partition
        .objects
        .get_mut(&id)
        .ok_or_else(|| format!("ref batch: object with id {id} not found"))?;
    let mut members: serde_json::Map<String, Value> =
        serde_json::from_str(&object.properties).unwrap_or_default();
    let mut list: Vec<String> = members
        .get(name)
        .map(|old| beacon::beacons(&old.to_string()))
        .unwrap_or_default();
    change(&mut list);
    let mut text = String::new();
    beacon::write_links(&mut text, &list);
    members.insert(
        name.to_owned(),
        serde_json::from_str(&text).unwrap_or_default(),
    );
    let object = Arc::make_mut(object);
    object.properties = properties_text(members);
    object.updated = time;
    Ok(())
}

fn properties_text(members: serde_json::Map<String, Value>) -> Box<str> {
    let mut text = String::new();
    write::value(&mut text, &Value::Object(members));
    text.into()
}

/// One reference of a batch, as far as it could be parsed.
struct Link {
    class: String,
    id: Uuid,
    property: String,
}

impl Link {
    fn parse(from: &str) -> Result<Link, String> {
        let path = beacon::path_of(from);
        let long =
            "must use long-form: path must be of format '/<className>/<uuid>/<propertyName>'";
        let [class, id, property] = path.split('/').collect::<Vec<_>>()[..] else {
            return Err(format!("invalid cref URI: {long}, but got '/{path}'"));
        };
        if !class.starts_with(|letter: char| letter.is_ascii_uppercase()) {
            return Err(format!(
                "className must start with an uppercase letter, but got {class}"
            ));
        }
        // The real server shows the segment after the invalid one.
        let refuse =
            || format!("invalid cref URI: 2nd path segment must be uuid, but got '{property}'");
        let id = strict_id(id).ok_or_else(refuse)?;
        Ok(Link {
            class: class.to_owned(),
            id,
            property: property.to_owned(),
        })
    }

    fn shown(&self) -> String {
        format!(
            "weaviate://localhost/{}/{}/{}",
            self.class, self.id, self.property
        )
    }
}

pub(in crate::sandbox) fn batch(call: &Call<'_>) -> Answer {
    let body = call.json(&BATCH)?;
    let items = body.array().unwrap_or_default();
    for item in items {
        for name in ["from", "to"] {
            BATCH.check_text(item.get(name), &format!("BatchReference.{name}"))?;
            let text = item.text_of(name);
            if !beacon::is_uri(text) {
                return Err(Reply::framework(
                    601,
                    format!("{name} in body must be of type uri: \"{text}\""),
                ));
            }
        }
    }
    call.check_consistency_level()?;
    if items.is_empty() {
        let text = "invalid params: length cannot be 0, need at least one reference for batching";
        return Err(Reply::error(422, text));
    }
    let mut data = call.store.write();
    let replies: Vec<Value> = items
        .iter()
        .map(|item| one_of_batch(&mut data, item))
        .collect();
    Ok(Reply::ok(&Value::Array(replies)))
}

/// Adds a reference between two beacons. The error is the server's text.
pub(in crate::sandbox) fn append(
    data: &mut Data,
    from: &str,
    to: &str,
    tenant: &str,
) -> Result<(), String> {
    let link = Link::parse(from)?;
    let property = data
        .class(&link.class)
        .and_then(|class| class.property(&link.property))
        .cloned();
    let target = Target::parse(to)?.completed(property.as_ref());
    apply(data, &link, &target, tenant)
}

fn one_of_batch(data: &mut Data, item: &Json<'_>) -> Value {
    let link = Link::parse(item.text_of("from"));
    let property = link
        .as_ref()
        .ok()
        .and_then(|link| data.class(&link.class)?.property(&link.property))
        .cloned();
    let target =
        Target::parse(item.text_of("to")).map(|target| target.completed(property.as_ref()));
    let mut reply = json!({});
    if let Ok(link) = &link {
        reply["from"] = link.shown().into();
    }
    if let Ok(target) = &target {
        reply["to"] = target.beacon().into();
    }
    let outcome = link.and_then(|link| apply(data, &link, &target?, item.text_of("tenant")));
    reply["result"] = incoming::result(&outcome);
    reply
}

/// Adds a reference. An invalid property is reported as an error and written nevertheless, like in the real server.
/// That does not update its index of null states either.
fn apply(data: &mut Data, link: &Link, target: &Target, tenant: &str) -> Result<(), String> {
    check_batch_target(data, link, target, tenant)?;
    let time = data.now();
    let class = data
        .class_mut(&link.class)
        .ok_or_else(|| no_class("source", &link.class))?;
    let property = class.property(&link.property).cloned();
    let stored = class
        .partitions
        .get(tenant)
        .and_then(|partition| partition.objects.get(&link.id));
    let plain = stored.and_then(|object| plain_value(object, &link.property));
    let was_null = stored.is_some_and(|object| object.property(&link.property).is_null());
    let beacon = target.beacon();
    let unique = property.as_ref().is_some_and(|property| property.unique);
    edit(class, tenant, link.id, &link.property, time, |list| {
        if !(unique && list.contains(&beacon)) {
            list.push(beacon);
        }
    })?;
    if was_null && let Some(object) = class.awake(tenant)?.objects.get_mut(&link.id) {
        let name = link.property.as_str().into();
        Arc::make_mut(object).indexed_as_null.push(name);
    }

    match (property, plain) {
        (None, _) => Err(format!(
            "ref batch: property '{}' not found in schema",
            link.property
        )),
        (Some(_), Some(kind)) => Err(format!(
            "ref batch: prop {} is present, but not a ref, got: {kind}",
            link.property
        )),
        _ => Ok(()),
    }
}

fn no_class(side: &str, class: &str) -> String {
    format!("{side} class \"{class}\" not found in schema")
}

/// The type of a stored value that the server does not accept as a list of references. An empty list is such a value
/// too.
fn plain_value(object: &Object, name: &str) -> Option<&'static str> {
    match object.property(name) {
        Value::String(_) => Some("string"),
        Value::Number(_) => Some("float64"),
        Value::Bool(_) => Some("bool"),
        Value::Object(_) => Some("map[string]interface {}"),
        Value::Array(list) if list.is_empty() => Some("[]interface {}"),
        _ => None,
    }
}

fn check_batch_target(
    data: &mut Data,
    link: &Link,
    target: &Target,
    tenant: &str,
) -> Result<(), String> {
    let unknown = target
        .class
        .as_ref()
        .filter(|class| data.class(class).is_none());
    let class = data
        .class_mut(&link.class)
        .ok_or_else(|| no_class("source", &link.class))?;
    if let Some(name) = unknown {
        return Err(no_class("target", name));
    }

    let with_tenants = class.has_tenants();
    class.awake(tenant).map(drop).map_err(|text| {
        if with_tenants {
            format!(
                "source: get object {}/{}: determine shard: {text}",
                link.class, link.id
            )
        } else {
            text
        }
    })?;

    let is_in_tenants = |class: &String| data.class(class).is_some_and(Class::has_tenants);
    if !with_tenants && target.class.as_ref().is_some_and(is_in_tenants) {
        return Err("invalid reference: cannot reference a multi-tenant enabled class from a non multi-tenant enabled class".to_owned());
    }
    if !with_tenants {
        return Ok(());
    }
    let Some(class) = &target.class else {
        return Ok(());
    };

    beacon::wake_targets(data, &[target.beacon()], tenant);
    beacon::check_tenant(data, target, tenant)
        .map_err(|text| format!("target: get object {class}/{}: {text}", target.id))?;
    let tenant = if data.class(class).is_some_and(Class::has_tenants) {
        tenant
    } else {
        ""
    };
    if data.holds(class, tenant, target.id) {
        Ok(())
    } else {
        Err(format!(
            "target: object {class}/{} not found for tenant \"{tenant}\"",
            target.id
        ))
    }
}
