//! Vector searches, over gRPC if it is confirmed and otherwise with GraphQL.

use bytes::Bytes;
use reqwest::Method;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::model::{CollectionName, Definition, ObjectId, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::api::schema::{dropped_vectors, unindexed_vectors};
use crate::weaviate::grpc::Method as GrpcMethod;
use crate::weaviate::http::client::Client;
use crate::weaviate::http::connection::Patience;
use crate::weaviate::read::search_page::{FoundPage, Parts};
use crate::weaviate::wire::protobuf::Add;

/// The numbers of a vector or of a multi-vector.
#[derive(Clone, Debug, Default)]
pub(crate) struct Embedding {
    pub numbers: Vec<f32>,
    /// `None` for a single vector.
    pub row_length: Option<usize>,
}

impl Embedding {
    /// The length of a row; at least 1.
    pub fn dimensions(&self) -> usize {
        self.row_length.unwrap_or(self.numbers.len()).max(1)
    }

    pub fn rows(&self) -> impl Iterator<Item = &[f32]> {
        self.numbers.chunks(self.dimensions())
    }
}

/// A search for the objects of one tenant that are nearest to a vector.
pub(crate) struct Nearest<'a> {
    pub collection: &'a CollectionName,
    pub tenant: &'a Tenant,
    /// Empty for the vector without a name.
    pub vector: &'a str,
    pub query: &'a Embedding,
    pub limit: u32,
}

impl Nearest<'_> {
    /// Encodes a SearchRequest with a NearVector, in the fields that every supported version knows.
    fn message(&self) -> Bytes {
        const MULTI_FP32: u64 = 2;
        let page = PageRequest {
            collection: self.collection,
            tenant: self.tenant,
            after: None,
            limit: self.limit,
        };
        let numbers = self.query.numbers.iter();
        let bytes: Vec<u8> = numbers.flat_map(|it| it.to_le_bytes()).collect();
        let mut message = page.search(Parts::Keys).to_vec();
        message.add_message(43, |near| {
            match self.query.row_length {
                None => near.add_bytes(4, &bytes),
                Some(length) => near.add_message(9, |vectors| {
                    vectors.add_pieces(3, &[&(length as u16).to_le_bytes(), &bytes]);
                    vectors.add_number(4, MULTI_FP32);
                }),
            }
            if !self.vector.is_empty() {
                near.add_bytes(5, self.vector.as_bytes());
            }
        });
        message.into()
    }

    fn graphql(&self) -> Value {
        let vector = match self.query.row_length {
            None => json!(self.query.numbers),
            Some(_) => json!(self.query.rows().collect::<Vec<_>>()),
        };
        let mut near = format!("vector:{vector}");
        if !self.vector.is_empty() {
            near += &format!(",targetVectors:{}", json!([self.vector]));
        }
        let mut arguments = format!("nearVector:{{{near}}},limit:{}", self.limit);
        if let Some(tenant) = self.tenant.name() {
            arguments += &format!(",tenant:{}", json!(tenant));
        }
        let name = self.collection;
        json!({"query": format!("{{Get{{found:{name}({arguments}){{_additional{{id}}}}}}}}")})
    }
}

impl Client {
    /// The ids that the search finds, the nearest first.
    pub(crate) async fn nearest(&self, search: &Nearest<'_>) -> Result<Vec<ObjectId>> {
        if let Some(grpc) = self.grpc() {
            let reply = self.call(grpc, GrpcMethod::Search, search.message());
            let page = FoundPage::parse(reply.await?, search.tenant)?;
            return Ok(page.keys().map(|key| key.id).collect());
        }
        let body = Bytes::from(search.graphql().to_string());
        let reply = self.send(Method::POST, "graphql", Some(body), Patience::Read);
        let reply = reply.await?;
        if reply.status.is_client_error() {
            let refused = self.unexpected("search", &reply);
            return Err(refused.with_hint("a search needs GraphQL or gRPC; check --grpc-url"));
        }
        let value: Value = self.parse("search", &reply)?;
        if let Some(said) = value.pointer("/errors/0/message").and_then(Value::as_str) {
            let (address, name) = (self.address(), search.collection);
            let message = format!("{address} cannot search `{name}`: {said}");
            let refused = Error::new(self.role().refused(), message);
            return Err(self.believe(refused).await);
        }
        let id = |it: &Value| ObjectId::parse(it.pointer("/_additional/id")?.as_str()?).ok();
        let found = value.pointer("/data/Get/found").and_then(Value::as_array);
        let ids = found.and_then(|found| found.iter().map(id).collect());
        ids.ok_or_else(|| self.unexpected("search", &reply))
    }
}

/// The name of each vector that has an index, empty for the vector without a name, and the name of its distance.
pub(crate) fn index_distances(definition: &Definition) -> Result<Vec<(String, String)>> {
    let (value, vectors) = (definition.value()?, definition.vectors()?);
    let without_index = [dropped_vectors(definition)?, unindexed_vectors(definition)?].concat();
    let unnamed = vectors.has_legacy.then(String::new);
    let names = unnamed.into_iter().chain(vectors.named);
    let with_distance = |name: String| {
        let settings = match name.as_str() {
            "" => &value,
            name => &value["vectorConfig"][name],
        };
        let distance = settings["vectorIndexConfig"]["distance"].as_str();
        (name, distance.unwrap_or("cosine").to_owned())
    };
    let indexed = names.filter(|name| !without_index.contains(name));
    Ok(indexed.map(with_distance).collect())
}
