//! The calls that write references, and the meaning of their replies (1.27 to 1.40).

use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::{Error, Reaction, Result};
use crate::model::{CollectionName, Key};
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::Reply;
use crate::weaviate::http::text::sanitize_and_truncate;
use crate::weaviate::references::links::{ObjectReferences, ReferenceList};
use crate::weaviate::write::outcomes::{
    ObjectWriteOutcome, StoredResult, is_transient_reason, outcome_from_rest_result,
};

/// The result of a request that writes the references of one object.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReferenceWriteOutcome {
    Done,
    /// The object does not exist.
    Missing,
    /// The target of a reference does not exist.
    Dangling,
    /// Nothing was changed, for this reason.
    Refused(String),
}

/// The vectors of a stored object, as the server has sent them; null if it has none.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StoredVectors {
    vector: Value,
    vectors: Value,
}

impl StoredVectors {
    /// Takes the vectors from the JSON of the object with this key.
    pub fn parse(key: &Key, object: &[u8]) -> Result<Self> {
        serde_json::from_slice(object).map_err(|cause| {
            Error::transient(format!("cannot read object {key}")).with_cause(cause)
        })
    }
}

/// True if a refusal is about an inactive tenant. No call writes a reference into such a tenant.
pub(crate) fn is_inactive_tenant_message(words: &str) -> bool {
    words.contains("tenant not active")
}

/// True if a refusal is about the missing target of a reference, or about its deleted tenant. The server finds that
/// before it stores anything.
pub(crate) fn is_missing_target_message(words: &str) -> bool {
    words.contains("no object with id") || is_deleted_tenant_message(words)
}

/// True if a refusal is about a deleted tenant. It does not say in which collection.
pub(super) fn is_deleted_tenant_message(words: &str) -> bool {
    words.contains("tenant not found")
}

impl Client {
    /// The REST path for a write to an object, followed by `rest`, with the tenant and the consistency level of writes.
    fn object_write_path(&self, name: &CollectionName, key: &Key, rest: &str) -> String {
        let tenant = key.tenant.name().map(|tenant| format!("?tenant={tenant}"));
        let path = format!(
            "objects/{name}/{}{rest}{}",
            key.id,
            tenant.unwrap_or_default()
        );
        self.with_write_consistency(name, path)
    }

    /// Replaces the references of a property, whatever their previous value. Order, duplicates and an empty list are
    /// kept. The server's reply is empty, also after a panic, so only reading back proves the effect.
    pub(super) async fn replace_references(
        &self,
        name: &CollectionName,
        key: &Key,
        list: &ReferenceList,
    ) -> Result<ReferenceWriteOutcome> {
        let path = self.object_write_path(name, key, &format!("/references/{}", list.property));
        let targets = list.targets.iter();
        let beacons: Value = targets.map(|target| json!({"beacon": target})).collect();
        let reply = self.put(&path, &beacons).await?;
        self.interpret_write_reply("replace references", &reply, StatusCode::OK)
    }

    /// Removes all references in one property of an object, by setting the property to null. A vectorizer computes
    /// each vector again that `kept` lacks.
    pub(super) async fn remove_references(
        &self,
        name: &CollectionName,
        key: &Key,
        property: &str,
        kept: StoredVectors,
    ) -> Result<ReferenceWriteOutcome> {
        let mut object = json!({"class": name.as_str(), "id": key.id.to_string(), "properties": {property: null}});
        if let Some(tenant) = key.tenant.name() {
            object["tenant"] = tenant.into();
        }
        for (member, vectors) in [("vector", kept.vector), ("vectors", kept.vectors)] {
            if !vectors.is_null() {
                object[member] = vectors;
            }
        }

        let path = self.object_write_path(name, key, "");
        let reply = self
            .send_json(Method::PATCH, &path, &object, TimeoutKind::Write)
            .await?;
        Ok(
            match self.interpret_write_reply("remove references", &reply, StatusCode::NO_CONTENT)? {
                // This request names no other object, so the tenant of this one is deleted.
                ReferenceWriteOutcome::Dangling
                    if is_deleted_tenant_message(&reply.server_message()) =>
                {
                    ReferenceWriteOutcome::Missing
                }
                answer => answer,
            },
        )
    }

    /// Replaces a whole object.
    pub(super) async fn replace_object(
        &self,
        name: &CollectionName,
        key: &Key,
        object: Vec<u8>,
    ) -> Result<ReferenceWriteOutcome> {
        let doing = "replace an object";
        let path = self.object_write_path(name, key, "");
        let reply = self
            .send(Method::PUT, &path, Some(object.into()), TimeoutKind::Write)
            .await?;
        if reply.status.is_success() {
            // After a panic the reply is empty.
            self.expect_json(doing, &reply)?;
        }
        self.interpret_write_reply(doing, &reply, StatusCode::OK)
    }

    fn interpret_write_reply(
        &self,
        doing: &str,
        reply: &Reply,
        done: StatusCode,
    ) -> Result<ReferenceWriteOutcome> {
        let words = reply.server_message();
        match reply.status {
            status if status == done => Ok(ReferenceWriteOutcome::Done),
            status if status.is_success() => Err(self.http.unexpected_reply_error(doing, reply)),
            StatusCode::NOT_FOUND => Ok(ReferenceWriteOutcome::Missing),
            _ if is_inactive_tenant_message(&words) => {
                Err(self.http.unexpected_reply_error(doing, reply))
            }
            _ if is_deleted_tenant_message(&words) => Ok(ReferenceWriteOutcome::Dangling),
            _ if is_transient_reason(&words) => Err(Error::transient(format!(
                "the server cannot {doing} now: {words}"
            ))),
            _ if is_missing_target_message(&words) => Ok(ReferenceWriteOutcome::Dangling),
            _ => Ok(ReferenceWriteOutcome::Refused(words)),
        }
    }

    /// Appends the references of several objects in one call, and returns each reference's refusal, if any, in order.
    /// Without tenants, the server does not check whether the target exists. A refused reference may be stored
    /// nevertheless. Repeating the call duplicates the references.
    pub(super) async fn append_references(
        &self,
        name: &CollectionName,
        links: &[&ObjectReferences],
    ) -> Result<Vec<Option<String>>> {
        #[derive(Deserialize)]
        struct Appended {
            result: StoredResult,
        }
        let references: Vec<Value> = links
            .iter()
            .flat_map(|links| references_to_send(name, links))
            .collect();
        let count = references.len();
        let path = &self.with_write_consistency(name, "batch/references".to_owned());
        let reply = self.post(path, &references.into()).await?;
        let appended: Vec<Appended> = self.parse("append references", &reply)?;
        if appended.len() != count {
            let unexpected = self
                .http
                .unexpected_reply_error("append references", &reply);
            return Err(unexpected.with_reaction(Reaction::Suspect));
        }
        let outcomes = appended.iter().map(|appended| {
            Ok(match outcome_from_rest_result(&appended.result)? {
                ObjectWriteOutcome::Accepted | ObjectWriteOutcome::Skipped => None,
                ObjectWriteOutcome::Rejected(words) | ObjectWriteOutcome::Postponed(words) => {
                    Some(sanitize_and_truncate(&words))
                }
            })
        });
        outcomes.collect()
    }
}

fn references_to_send<'a>(
    name: &'a CollectionName,
    links: &'a ObjectReferences,
) -> impl Iterator<Item = Value> + 'a {
    let id = links.key.id.to_string();
    let tenant = links.key.tenant.name();
    links.lists.iter().flat_map(move |list| {
        let from = format!("weaviate://localhost/{name}/{id}/{}", list.property);
        list.targets.iter().map(move |target| {
            let mut reference = json!({"from": from, "to": target});
            if let Some(tenant) = tenant {
                reference["tenant"] = tenant.into();
            }
            reference
        })
    })
}
