//! Searches, over gRPC if it is confirmed and otherwise with GraphQL. The node that is asked answers from its own indexes.

use bytes::Bytes;
use serde_json::{Value, json};

use crate::error::{Error, Reaction, Result};
use crate::model::{CollectionName, ObjectId, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::Method as GrpcMethod;
use crate::weaviate::hints::CHECK_GRPC_URL_HINT;
use crate::weaviate::http::throttle::TOO_MANY_QUERIES;
use crate::weaviate::index::IndexCalls;
use crate::weaviate::index::kinds::Index;
use crate::weaviate::index::points::Embedding;
use crate::weaviate::read::search_page::{GrpcSearchPage, RequestedParts, add_id_filter};
use crate::weaviate::wire::protobuf::WriteProtobufFields;

/// The radius of a search by coordinates, in metres.
const GEO_SEARCH_RADIUS_METRES: f32 = 1.0;

/// A search in one tenant.
#[derive(Clone, Copy)]
pub(crate) struct IndexQuery<'a> {
    pub collection: &'a CollectionName,
    pub tenant: &'a Tenant,
    pub index: &'a Index,
    /// The vector or the coordinates; ignored for [`Index::CountedIdRange`].
    pub near: &'a Embedding,
    /// Only objects with these ids, unless it is empty; ignored for [`Index::Geo`].
    pub among: &'a [String],
    pub limit: u32,
    /// True to request the distances of the hits. GraphQL fails if a distance is infinite, so they are requested only
    /// where they matter.
    pub with_distances: bool,
}

/// An object that a search has found.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hit {
    pub id: ObjectId,
    /// The distance to the vector of the search; 0 unless it was requested.
    pub distance: f32,
}

impl IndexQuery<'_> {
    /// Encodes a SearchRequest, in the fields that every supported version knows.
    fn encode_search_request(&self) -> Bytes {
        const MULTI_FP32: u64 = 2;
        const WITHIN_GEO_RANGE: u64 = 9;
        const FIXED_32: u32 = 5;

        let page = PageRequest {
            collection: self.collection,
            tenant: self.tenant,
            after: None,
            limit: self.limit,
        };
        let mut message = page.encode_grpc_search(RequestedParts::Keys).to_vec();
        if self.with_distances {
            // The parts of a repeated message are merged.
            message.add_message(21, |metadata| metadata.add_bool(5, true));
        }

        if let Index::Geo(property) = self.index {
            message.add_message(40, |filter| {
                filter.add_number(1, WITHIN_GEO_RANGE);
                filter.add_message(13, |range| {
                    for (field, number) in
                        (1..).zip(self.near.numbers.iter().chain(&[GEO_SEARCH_RADIUS_METRES]))
                    {
                        range.tag(field, FIXED_32);
                        range.extend(number.to_le_bytes());
                    }
                });
                filter.add_message(20, |target| target.add_bytes(1, property.as_bytes()));
            });
        } else if !self.among.is_empty() {
            add_id_filter(&mut message, self.among);
        }

        if let Index::Vector(name) = self.index {
            let bytes = self.near.bytes();
            message.add_message(43, |near| {
                match self.near.row_length {
                    None => near.add_bytes(4, &bytes),
                    Some(length) => near.add_message(9, |vectors| {
                        vectors.add_pieces(3, &[&(length as u16).to_le_bytes(), &bytes]);
                        vectors.add_number(4, MULTI_FP32);
                    }),
                }
                if !name.is_empty() {
                    near.add_bytes(5, name.as_bytes());
                }
            });
        }

        message.into()
    }

    fn graphql(&self) -> Value {
        let mut arguments = Vec::new();
        if let Index::Vector(name) = self.index {
            let mut near = format!("vector:{}", json!(self.near));
            if !name.is_empty() {
                near += &format!(",targetVectors:{}", json!([name]));
            }
            arguments.push(format!("nearVector:{{{near}}}"));
        }
        if let Index::Geo(property) = self.index {
            let path = json!([property]);
            let at = self.near.coordinates();
            let at = format!(
                "latitude:{},longitude:{}",
                json!(at.latitude),
                json!(at.longitude)
            );
            arguments.push(format!(
                "where:{{path:{path},operator:WithinGeoRange,valueGeoRange:{{geoCoordinates:{{{at}}},distance:{{max:{GEO_SEARCH_RADIUS_METRES:.1}}}}}}}"
            ));
        } else if !self.among.is_empty() {
            let ids = json!(self.among);
            arguments.push(format!(
                "where:{{path:[\"id\"],operator:ContainsAny,valueText:{ids}}}"
            ));
        }
        arguments.push(format!("limit:{}", self.limit));
        arguments.extend(self.tenant.name().map(|it| format!("tenant:{}", json!(it))));
        let name = self.collection;
        let arguments = arguments.join(",");
        let fields = if self.with_distances {
            "id distance"
        } else {
            "id"
        };
        json!({"query": format!("{{Get{{found:{name}({arguments}){{_additional{{{fields}}}}}}}}}")})
    }
}

impl<'a> IndexCalls<'a> {
    /// The objects that a search finds, the nearest first. The reaction is [`Reaction::Forbidden`] if the server
    /// answers no searches for this client.
    pub(crate) async fn search(self, query: IndexQuery<'_>) -> Result<Vec<Hit>> {
        self.client
            .grpc_check()
            .confirm_late(query.collection, query.tenant)
            .await?;
        if let Some(grpc) = self.client.confirmed_grpc_for(query.collection) {
            let reply = self
                .client
                .call(grpc, GrpcMethod::Search, query.encode_search_request());
            let page = GrpcSearchPage::parse(reply.await?, query.tenant)?;
            let hit = |at| Hit {
                id: page.key(at).id,
                distance: page.distance(at),
            };
            return Ok((0..page.len()).map(hit).collect());
        }

        let reply = self.client.graphql(&query.graphql()).await?;
        if reply.status.is_client_error() {
            return Err(self
                .client
                .http
                .unexpected_reply_error("search", &reply)
                .with_reaction(Reaction::Forbidden)
                .with_hint(format!(
                    "a search needs GraphQL or gRPC; {CHECK_GRPC_URL_HINT}"
                )));
        }

        let value: Value = self.client.parse("search", &reply)?;
        if let Some(said) = value.pointer("/errors/0/message").and_then(Value::as_str) {
            let address = self.client.address();
            let name = query.collection;
            let message = format!("{address} cannot search `{name}`: {said}");
            let error = if said == TOO_MANY_QUERIES {
                Error::transient(message).of_request_limit(true)
            } else {
                self.client
                    .http
                    .refusal_error(message)
                    .with_reaction(reaction_to_search_error(said))
            };
            return Err(self.client.reclassify_error_by_server_state(error).await);
        }

        let hit = |it: &Value| {
            let it = &it["_additional"];
            Some(Hit {
                id: ObjectId::parse(it["id"].as_str()?).ok()?,
                distance: it["distance"].as_f64().unwrap_or(0.0) as f32,
            })
        };
        let found = value.pointer("/data/Get/found").and_then(Value::as_array);
        let hits = found.and_then(|found| found.iter().map(hit).collect());
        hits.ok_or_else(|| self.client.http.unexpected_reply_error("search", &reply))
    }

    /// The client, and that of each given node if the collection has replicas.
    pub(crate) fn replica_search_clients(self, name: &CollectionName) -> Vec<&'a Client> {
        let mut clients = vec![self.client];
        if self.client.replication(name).is_some() {
            clients.extend(&self.client.nodes);
        }
        clients
    }

    /// True if the collection has more replicas than the client has addresses of nodes.
    pub(crate) fn has_unsearchable_replicas(self, name: &CollectionName) -> bool {
        self.client
            .replication(name)
            .is_some_and(|it| self.client.nodes.len() < it.factor)
    }

    /// Like [`IndexCalls::search`] at one of [`IndexCalls::replica_search_clients`]; `None` if it is a node that may be
    /// down.
    pub(crate) async fn search_at_node(
        self,
        node: &Client,
        query: IndexQuery<'_>,
    ) -> Result<Option<Vec<Hit>>> {
        if std::ptr::eq(self.client, node) {
            return self.search(query).await.map(Some);
        }
        self.client
            .tolerate_down_node(|| node.indexes().search(query))
            .await
    }
}

/// How to react to an error of a GraphQL search. GraphQL has only texts for its errors. It does not know a collection
/// without properties.
fn reaction_to_search_error(said: &str) -> Reaction {
    if said.contains("maximum results exceeded") {
        Reaction::TooLarge
    } else if said.contains("forbidden") || said.contains("Cannot query field") {
        Reaction::Forbidden
    } else {
        Reaction::Permanent
    }
}
