//! BatchObjects and BatchReferences. The reply lists only errors, and the call succeeds even if all objects failed.

use std::borrow::Cow;

use md5::{Digest as _, Md5};
use tonic::Status;
use uuid::Uuid;

use crate::sandbox::grpc::calls::incoming::Sent;
use crate::sandbox::grpc::messages::calls::{BatchError, BatchReference, BatchReply};
use crate::sandbox::grpc::messages::objects::BatchObject;
use crate::sandbox::grpc::status::refusal;
use crate::sandbox::rest::batch;
use crate::sandbox::rest::incoming::Incoming;
use crate::sandbox::rest::references;
use crate::sandbox::server::call::Call;
use crate::sandbox::server::faults::ObjectFault;
use crate::sandbox::server::reply::Reply;
use crate::sandbox::store::memory::Data;

/// The failures of a batch: position and error text.
pub(in crate::sandbox::grpc) type Failures = Vec<(usize, String)>;

/// Stores objects like REST does. All objects are checked before the first is stored, so references within a batch
/// find no target.
pub(in crate::sandbox::grpc) fn objects(
    call: &Call<'_>,
    objects: &[BatchObject],
) -> Result<Failures, Status> {
    let mut data = call.store.write();
    let mut failures = Failures::new();
    let mut read = Vec::with_capacity(objects.len());
    for (at, object) in objects.iter().enumerate() {
        match Sent::read(object, &data) {
            Ok(sent) => read.push((at, object, sent)),
            Err(text) => failures.push((at, text)),
        }
    }
    if read.is_empty() {
        return Ok(failures);
    }
    admit(call, &mut data, &read).map_err(|reply| refusal(&reply))?;
    let time = data.now();
    let checked: Vec<_> = read
        .iter()
        .map(|(at, object, sent)| {
            let incoming = incoming(object, sent, &data, time);
            let prepared = incoming.prepare(&mut data, call);
            (*at, incoming, prepared)
        })
        .collect();
    let ids = checked.iter().map(|(_, incoming, _)| incoming.id);
    if call.faults.panics(ids) {
        let failed = checked
            .iter()
            .map(|(at, ..)| (*at, ObjectFault::PANIC.to_owned()));
        failures.extend(failed);
        return Ok(failures);
    }
    for (at, incoming, prepared) in checked {
        let outcome = prepared.and_then(|it| batch::store(call, &mut data, &incoming, it));
        failures.extend(outcome.err().map(|text| (at, text)));
    }
    Ok(failures)
}

type Read<'m> = (usize, &'m BatchObject, Sent<'m>);

/// Checks and prepares the batch as a whole.
fn admit(call: &Call<'_>, data: &mut Data, read: &[Read<'_>]) -> Result<(), Reply> {
    batch::check_limit(call, data, read.len())?;
    let sent = read
        .iter()
        .map(|(_, object, _)| (object.collection.as_str(), object.tenant.as_str()));
    batch::create_tenants(call, data, sent)
}

fn incoming<'v, 'm>(
    object: &'v BatchObject,
    sent: &'v Sent<'m>,
    data: &Data,
    time: i64,
) -> Incoming<'v, 'm> {
    Incoming {
        source: &sent.source,
        class: data.resolve(&object.collection),
        tenant: Cow::Borrowed(&object.tenant),
        id: sent.id,
        id_text: object.uuid.clone(),
        vectors: sent.vectors.clone(),
        time,
    }
}

/// Adds references.
pub(in crate::sandbox::grpc) fn references(
    call: &Call<'_>,
    sent: &[BatchReference],
) -> Result<Failures, Status> {
    if sent.is_empty() {
        let text = "invalid params: length cannot be 0, need at least one reference for batching";
        return Err(Status::unknown(text));
    }
    let mut data = call.store.write();
    let outcomes = sent.iter().enumerate().map(|(at, reference)| {
        let from = source_beacon(reference);
        let outcome = target(&data, reference)
            .and_then(|to| references::append(&mut data, &from, &to, &reference.tenant));
        outcome.err().map(|text| (at, text))
    });
    Ok(outcomes.flatten().collect())
}

/// The name of a reference in the replies of a stream: a UUID of version 3 of all its members.
pub(in crate::sandbox::grpc) fn name_in_stream(reference: &BatchReference) -> String {
    let members = [
        reference.name.as_str(),
        &reference.from_collection,
        &reference.from_uuid,
        reference.to_collection.as_deref().unwrap_or_default(),
        &reference.to_uuid,
        &reference.tenant,
    ];
    let digest = Md5::new_with_prefix(Uuid::nil()).chain_update(members.concat());
    let id = uuid::Builder::from_md5_bytes(digest.finalize().into());
    id.into_uuid().to_string()
}

/// The beacon of the source of a reference.
fn source_beacon(reference: &BatchReference) -> String {
    let class = &reference.from_collection;
    let id = &reference.from_uuid;
    format!("weaviate://localhost/{class}/{id}/{}", reference.name)
}

/// The beacon of the target. Without a class, the property determines it and must exist.
fn target(data: &Data, reference: &BatchReference) -> Result<String, String> {
    let id = &reference.to_uuid;
    if let Some(class) = &reference.to_collection {
        return Ok(format!("weaviate://localhost/{class}/{id}"));
    }
    let name = &reference.name;
    let source = &reference.from_collection;
    match data.class(source) {
        Some(class) if class.property(name).is_none() => {
            Err(format!("property {name} does not exist for class {source}"))
        }
        _ => Ok(format!("weaviate://localhost/{id}")),
    }
}

/// The reply to a unary call with these failures.
pub(in crate::sandbox::grpc) fn reply(failures: Failures) -> BatchReply {
    let errors = failures.into_iter().map(|(at, error)| BatchError {
        index: i32::try_from(at).unwrap_or(i32::MAX),
        error,
    });
    BatchReply {
        took: 0.0,
        errors: errors.collect(),
    }
}
