//! Makes `ref2vec-centroid` compute the vectors of objects whose references were written.
//!
//! The module replaces the vector at each write of an object, so the first pass leaves none. The calls for lists and batches
//! of references do not run it, and a PATCH runs it without the tenant. So the object is read and written as a whole.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{Error, Result};
use crate::model::{Centroids, CollectionName};
use crate::weaviate::client::Client;
use crate::weaviate::references::calls::ReferenceWriteOutcome;
use crate::weaviate::references::links::ObjectReferences;

type RawJsonMembers = BTreeMap<String, Box<RawValue>>;

/// An object whose values keep the text that the server has sent.
#[derive(Clone, Serialize, Deserialize)]
struct WholeObject {
    class: String,
    id: String,
    tenant: Option<String>,
    #[serde(default)]
    properties: RawJsonMembers,
    vector: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "RawJsonMembers::is_empty")]
    vectors: RawJsonMembers,
}

impl Client {
    /// Makes the server compute the centroids of an object, by writing the stored object again without them. If it
    /// `is_in_doubt`, its centroid may be stored and not indexed, and only a changed vector is indexed again. Then it
    /// is first written without the references; after an error, write these again.
    pub(super) async fn compute_centroids(
        &self,
        name: &CollectionName,
        links: &ObjectReferences,
        centroids: &Centroids,
        is_in_doubt: bool,
    ) -> Result<ReferenceWriteOutcome> {
        let key = &links.key;
        let Some(body) = self.fetch_object_with_vectors(name, key).await? else {
            return Ok(ReferenceWriteOutcome::Missing);
        };
        let unreadable =
            |cause| Error::transient(format!("cannot read object {key}")).with_cause(cause);
        let mut object: WholeObject = serde_json::from_slice(&body).map_err(unreadable)?;
        object.tenant = key.tenant.name().map(str::to_owned);
        let mut had_centroid = false;
        for vector in &centroids.vectors {
            had_centroid |= match vector.as_str() {
                "" => object.vector.take().is_some(),
                named => object.vectors.remove(named).is_some(),
            };
        }
        if is_in_doubt && had_centroid {
            let mut bare = object.clone();
            bare.properties
                .retain(|name, _| !centroids.properties.contains(name));
            let body = serde_json::to_vec(&bare).map_err(unreadable)?;
            match self.replace_object(name, key, body).await? {
                ReferenceWriteOutcome::Done => {}
                answer => return Ok(answer),
            }
        }
        self.replace_object(name, key, serde_json::to_vec(&object).map_err(unreadable)?)
            .await
    }
}
