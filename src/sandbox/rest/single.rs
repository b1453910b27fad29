//! The routes for single objects.

use uuid::Uuid;

use crate::sandbox::rest::incoming::{self, Incoming};
use crate::sandbox::rest::listing::{includes_vectors, is_unreadable, unreadable_text, wake};
use crate::sandbox::server::call::{Call, Shape, path_id};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::store::class::Class;
use crate::sandbox::store::memory::{Data, Store, capitalised};
use crate::sandbox::store::object::Object;
use crate::sandbox::store::replicas::Repair;
use crate::sandbox::value::json::Json;
use crate::sandbox::value::values;

const OBJECT: Shape = Shape::object("models.Object");

fn body<'a>(call: &Call<'a>) -> Result<Json<'a>, Reply> {
    let body = call.json(&OBJECT)?;
    incoming::check_types(&OBJECT, &body, "Object.")?;
    incoming::check_id(&body, "")?;
    call.check_consistency_level()?;
    Ok(body)
}

pub(in crate::sandbox) fn create(call: &Call<'_>) -> Answer {
    let body = body(call)?;
    let mut data = call.store.write();
    let mut incoming = readable(&body, &data)?;
    // Unlike a batch, this request indexes the id in lower case.
    incoming.id_text.make_ascii_lowercase();
    let prepared = incoming
        .prepare(&mut data, call)
        .map_err(|text| invalid(&text))?;
    if data.holds(&incoming.class, &incoming.tenant, incoming.id) {
        return Err(Reply::error(
            422,
            format!("id '{}' already exists", incoming.id),
        ));
    }
    let echo = echo(&incoming, &prepared);
    put(call, &mut data, &incoming, prepared, None)?;
    Ok(Reply::text(200, echo))
}

fn readable<'v, 'a>(body: &'v Json<'a>, data: &Data) -> Result<Incoming<'v, 'a>, Reply> {
    match body.text_of("class") {
        "" => Err(Reply::error(
            422,
            "invalid object: the given class is empty",
        )),
        _ => Ok(Incoming::read(body, data)),
    }
}

fn invalid(text: &str) -> Reply {
    let missing = text
        .strip_prefix("class '")
        .and_then(|rest| rest.strip_suffix("' not present in schema"));
    match missing {
        Some(class) => Reply::error(
            422,
            format!("invalid object: class \"{class}\" not found in schema"),
        ),
        None => Reply::error(422, format!("invalid object: {text}")),
    }
}

/// Stores the object. `created` is the creation time of the object that it replaces.
fn put(
    call: &Call<'_>,
    data: &mut Data,
    incoming: &Incoming<'_, '_>,
    prepared: incoming::Prepared,
    created: Option<i64>,
) -> Result<(), Reply> {
    let stored = incoming.store(data, prepared, created).map_err(|text| {
        let index = incoming.class.to_ascii_lowercase();
        let place = format!("put object: import into index {index}: put local object");
        Reply::error(500, format!("{place}: {text}"))
    })?;
    call.exchange.index_later(stored);
    Ok(())
}

/// Single writes return the canonical form of the id.
fn echo(incoming: &Incoming<'_, '_>, prepared: &incoming::Prepared) -> String {
    let mut out = String::new();
    incoming.echo(
        &mut out,
        Some((&prepared.echo, &prepared.vectors)),
        &incoming.id.to_string(),
    );
    out.push('}');
    out
}

pub(in crate::sandbox) fn validate(call: &Call<'_>) -> Answer {
    let body = body(call)?;
    let data = call.store.read();
    let incoming = readable(&body, &data)?;
    let class = data.classes.get(&incoming.class);
    let class = class
        .ok_or_else(|| invalid(&format!("class '{}' not present in schema", incoming.class)))?;
    let checked = values::check(class, &data, &incoming.tenant, body.get("properties"));
    checked.map_err(|text| invalid(&text))?;
    Ok(Reply::empty(200))
}

/// Reads an object. Without a class, it searches all classes without tenants.
pub(in crate::sandbox) fn get(call: &Call<'_>, class: Option<&str>, id: &str) -> Answer {
    let id = path_id(id)?;
    call.check_consistency_level()?;
    let with_vectors = includes_vectors(call)?;
    let tenant = call.tenant();
    if let Some(class) = class {
        wake(call, class, tenant);
    }
    let store = replica_for(call, class, id)?;
    let data = store.read();
    let class = class_of(&data, class, id)?;
    let partition = class
        .partition(tenant)
        .map_err(|text| search_error(422, class, &format!("determine shard: {text}")))?;
    let object = partition.objects.get(&id).ok_or_else(Reply::not_found)?;
    if is_unreadable(call, id, object) {
        let shard = class
            .shards
            .first()
            .map(|shard| shard.name.as_str())
            .unwrap_or_default();
        let text = format!(
            "get local object: shard={shard}: unmarshal object: {}",
            unreadable_text(object)
        );
        return Err(search_error(500, class, &text));
    }
    if with_vectors && object.is_unwritable() {
        return Ok(Reply::empty_json(200));
    }
    let mut out = String::new();
    object.write(
        &mut out,
        &class.name,
        id,
        with_vectors,
        Some(tenant).filter(|tenant| !tenant.is_empty()),
    );
    Ok(Reply::text(200, out))
}

/// The replica that answers for an object: that of the node that the request names, or the own one after a repair.
fn replica_for(call: &Call<'_>, class: Option<&str>, id: Uuid) -> Result<Store, Reply> {
    let data = call.store.read();
    let Some(class) = class
        .and_then(|name| data.class(name))
        .filter(|it| it.is_replicated())
    else {
        return Ok(call.store.clone());
    };
    let mut node = call.store.node_number();
    let level = call.query("consistency_level").unwrap_or("QUORUM");
    if let Some(name) = call.query("node_name") {
        let named = data.nodes.up().find(|node| format!("node{node}") == name);
        node = named.ok_or_else(|| {
            search_error(500, class, &format!("cannot resolve node name: {name}"))
        })?;
    } else {
        let refused = "store is read-only due to: manually set by user";
        let why = match call.store.repair(&class.name, call.tenant(), id, level) {
            Repair::Done => None,
            Repair::Conflict => {
                Some("conflict: object has been deleted on another replica".to_owned())
            }
            Repair::Refused { is_deletion: true } => {
                Some(format!("overwrite deleted object: {refused}"))
            }
            Repair::Refused { is_deletion: false } => {
                Some(format!("overwrite stale object: {refused}"))
            }
        };
        if let Some(why) = why {
            let text =
                format!("cannot achieve consistency level \"{level}\": read repair error: {why}");
            return Err(search_error(500, class, &text));
        }
    }
    Ok(if call.store.has_lags() {
        call.store.replica(node)
    } else {
        call.store.clone()
    })
}

fn class_of<'d>(data: &'d Data, class: Option<&str>, id: Uuid) -> Result<&'d Class, Reply> {
    let found = match class {
        Some(name) => data.class(name),
        None => data
            .classes
            .values()
            .find(|class| data.holds(&class.name, "", id)),
    };
    found.ok_or_else(Reply::not_found)
}

fn search_error(status: u16, class: &Class, text: &str) -> Reply {
    let index = class.name.to_ascii_lowercase();
    Reply::error(
        status,
        format!("repo: object by id: search index {index}: {text}"),
    )
}

pub(in crate::sandbox) fn head(call: &Call<'_>, class: Option<&str>, id: &str) -> Answer {
    let id = path_id(id)?;
    call.check_consistency_level()?;
    let store = replica_for(call, class, id)?;
    let data = store.read();
    let class = class_of(&data, class, id)?;
    let partition = class
        .partition(call.tenant())
        .map_err(|text| Reply::error(422, text))?;
    Ok(Reply::empty(if partition.objects.contains_key(&id) {
        204
    } else {
        404
    }))
}

pub(in crate::sandbox) fn delete(call: &Call<'_>, class: Option<&str>, id: &str) -> Answer {
    let id = path_id(id)?;
    call.check_consistency_level()?;
    let mut data = call.store.write();
    let name = match class {
        Some(name) => data.resolve(name),
        None => class_of(&data, None, id)?.name.clone(),
    };
    let missing = data.nodes_missing(&name);
    let place = "could not delete object from vector repo";
    let Some(class) = data.classes.get_mut(&name) else {
        let text = format!(
            "{place}: delete from non-existing index for {}",
            capitalised(&name)
        );
        return Err(Reply::error(500, text));
    };
    if class.is_read_only(call.tenant(), id) {
        return Err(Reply::error(
            500,
            format!("{place}: store is read-only due to: manually set by user"),
        ));
    }
    let partition = class
        .awake(call.tenant())
        .map_err(|text| Reply::error(422, format!("{place}: {text}")))?;
    partition.write(id, None, missing.as_ref());
    Ok(Reply::empty(204))
}

/// The creation time of the stored object that a write replaces or changes.
fn created(data: &Data, incoming: &Incoming<'_, '_>) -> Result<i64, Reply> {
    let class = data
        .classes
        .get(&incoming.class)
        .ok_or_else(Reply::not_found)?;
    let partition = class
        .partition(&incoming.tenant)
        .map_err(|text| Reply::error(422, text))?;
    partition
        .objects
        .get(&incoming.id)
        .map(|object| object.created)
        .ok_or_else(Reply::not_found)
}

/// The body of a write to a path. Class and id come from the path.
fn addressed<'v, 'a>(
    data: &Data,
    body: &'v Json<'a>,
    class: Option<&str>,
    id: Uuid,
) -> Result<Incoming<'v, 'a>, Reply> {
    let mut incoming = Incoming::read(body, data);
    if body.get("id").is_some() && incoming.id != id {
        return Err(Reply::error(422, "invalid update: field 'id' is immutable"));
    }
    incoming.id = id;
    incoming.id_text = id.to_string();
    if let Some(class) = class {
        incoming.class = data.resolve(class);
    }
    Ok(incoming)
}

pub(in crate::sandbox) fn replace(call: &Call<'_>, class: Option<&str>, id: &str) -> Answer {
    let id = path_id(id)?;
    let body = body(call)?;
    let mut data = call.store.write();
    let incoming = addressed(&data, &body, class, id)?;
    let created = created(&data, &incoming)?;
    let prepared = incoming
        .prepare(&mut data, call)
        .map_err(|text| invalid(&text))?;
    let echo = echo(&incoming, &prepared);
    put(call, &mut data, &incoming, prepared, Some(created))?;
    Ok(Reply::text(200, echo))
}

/// Merges properties and vectors into an object. A null removes a property.
pub(in crate::sandbox) fn patch(call: &Call<'_>, class: Option<&str>, id: &str) -> Answer {
    let id = path_id(id)?;
    let body = body(call)?;
    let mut data = call.store.write();
    let incoming = addressed(&data, &body, class, id)?;
    if let Some(class) = data.classes.get(&incoming.class) {
        class.partition(&incoming.tenant).map_err(|text| {
            let index = class.name.to_ascii_lowercase();
            let place = format!("msg:repo.object code:422 err:search index {index}");
            Reply::error(422, format!("{place}: determine shard: {text}"))
        })?;
    }
    let created = created(&data, &incoming)?;
    let mut prepared = incoming
        .prepare(&mut data, call)
        .map_err(|text| invalid(&text))?;
    let partition = data
        .classes
        .get(&incoming.class)
        .and_then(|class| class.partitions.get(&*incoming.tenant));
    let is_vectorized = !incoming.tenant.is_empty()
        && body.get("vector").is_none()
        && data.class(&incoming.class).is_some_and(|class| {
            let module = class.definition["vectorizer"].as_str();
            module.is_some_and(|it| it != "none")
        });
    if let Some(old) = partition.and_then(|partition| partition.objects.get(&id)) {
        let mut old = Object::clone(old);
        // In a tenant, the real server asks its model again for a vector that is not sent. The sandbox has no model.
        old.vector.take_if(|_| is_vectorized);
        prepared.merge(&old, body.get("properties"));
    }
    put(call, &mut data, &incoming, prepared, Some(created))?;
    Ok(Reply::empty(204))
}
