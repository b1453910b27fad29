//! Lists ids and update times, and asks the server whether its replicas agree on them.
//!
//! A listing above level ONE makes the server repair the listed objects. Its reply still has the old contents, and a
//! repaired update counts as consistent; so the objects are read only afterwards. It never shows an object that the
//! answering replica lacks (1.40).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::json;

use crate::error::{Reaction, Result};
use crate::model::{CollectionName, Key, ObjectId};
use crate::weaviate::Capability;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::Method as GrpcMethod;
use crate::weaviate::read::search_page::{GrpcSearchPage, RequestedParts, with_id_filter};
use crate::weaviate::replicas::options::ConsistencyLevel;
use crate::weaviate::replicas::state::ReplicatedCollection;

/// The update time of each listed object; `None` if the replicas disagree.
pub(in crate::weaviate) type UpdateTimesById = BTreeMap<ObjectId, Option<i64>>;

impl Client {
    /// The consistency level that reaches every replica that must answer.
    pub(in crate::weaviate) fn highest_consistency_level(&self) -> ConsistencyLevel {
        self.degraded()
            .map_or(ConsistencyLevel::All, |_| ConsistencyLevel::Quorum)
    }

    /// The consistency level of a write: ALL, or QUORUM if the job continues without a replica; `None` if replicas are
    /// not checked. Below that level, the server would not tell if one replica has stored objects and not indexed them.
    pub(in crate::weaviate) fn write_consistency_level(
        &self,
        name: &CollectionName,
    ) -> Option<ConsistencyLevel> {
        self.collection_if_replicas_checked(name)
            .map(|_| self.highest_consistency_level())
    }

    /// Adds the consistency level of [`Client::write_consistency_level`] to the path of a request.
    pub(in crate::weaviate) fn with_write_consistency(
        &self,
        name: &CollectionName,
        path: String,
    ) -> String {
        let mark = if path.contains('?') { '&' } else { '?' };
        match self.write_consistency_level(name) {
            Some(level) => format!("{path}{mark}consistency_level={}", level.name()),
            None => path,
        }
    }

    /// True if this collection may safely be listed at a consistency level above ONE. The server repairs replicas
    /// during such a listing, which can do harm in older versions, and if the collection deletes objects on a conflict.
    pub(in crate::weaviate) fn may_list_above_level_one(
        &self,
        collection: &CollectionName,
    ) -> bool {
        let deletes = |it: Arc<ReplicatedCollection>| it.settings().deletes_on_conflict;
        Capability::WholeRepairs.is_in(self.version())
            && !self.replicated.get(collection).is_some_and(deletes)
    }

    /// The collections whose replicas must be compared object by object, each with the reason. Returns each only once.
    pub(crate) fn take_slow_comparison_warnings(&self) -> Vec<(CollectionName, &'static str)> {
        let is_news = |it: &Arc<ReplicatedCollection>| {
            self.checks_replicas(&it.name)
                && !self.has_node_urls()
                && !self.may_list_above_level_one(&it.name)
                && !it.is_cost_reported.swap(true, Ordering::Relaxed)
        };
        let with_reason = |it: Arc<ReplicatedCollection>| {
            let why = if it.settings().deletes_on_conflict {
                "with `DeleteOnConflict`"
            } else {
                "on this version of Weaviate"
            };
            (it.name.clone(), why)
        };
        self.replicated
            .all()
            .into_iter()
            .filter(is_news)
            .map(with_reason)
            .collect()
    }

    /// The ids and update times of a page at this consistency level, or those of `keys` if it is not empty. `None` if
    /// the level would do harm, or if neither gRPC nor GraphQL can list them: a REST listing has no level.
    pub(in crate::weaviate) async fn update_times_at_level(
        &self,
        level: ConsistencyLevel,
        request: &PageRequest<'_>,
        keys: &[Key],
    ) -> Result<Option<UpdateTimesById>> {
        let is_alone = self
            .replicated
            .has_single_replica(request.collection, request.tenant);
        let level = if is_alone {
            ConsistencyLevel::One
        } else {
            level
        };
        if level != ConsistencyLevel::One && !self.may_list_above_level_one(request.collection) {
            return Ok(None);
        }
        let Some(grpc) = self.confirmed_grpc_for(request.collection) else {
            return self.update_times_over_graphql(level, request, keys).await;
        };
        let mut search = request.encode_grpc_search(RequestedParts::KeysAt(level));
        if !keys.is_empty() {
            search = with_id_filter(&search, keys);
        }
        let reply = self.call(grpc, GrpcMethod::Search, search).await?;
        let found = GrpcSearchPage::parse(reply, request.tenant)?;
        let stamp = |at| (is_alone || found.is_consistent(at)).then(|| found.times(at).updated);
        let stamps = (0..found.len()).map(|at| (found.key(at).id, stamp(at)));
        Ok(Some(stamps.collect()))
    }

    async fn update_times_over_graphql(
        &self,
        level: ConsistencyLevel,
        request: &PageRequest<'_>,
        keys: &[Key],
    ) -> Result<Option<UpdateTimesById>> {
        if self.count_methods.has_no_graphql.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let body = json!({"query": graphql_update_times_query(level, request, keys)});
        let reply = match self.graphql(&body).await {
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => return Ok(None),
            Ok(reply) => reply,
        };
        // If the page itself cannot be read, its own request reports why.
        let reply = serde_json::from_slice::<GraphqlReply>(&reply.body).ok();
        let objects = reply.and_then(|reply| reply.data.get.into_values().next());
        Ok(objects.and_then(|objects| {
            objects
                .iter()
                .map(|it| it.additional.id_and_agreed_update_time(level))
                .collect()
        }))
    }

    /// The ids and update times of one page, from the address of each node that is up. The replies hold the
    /// properties too, and one of more than `max_bytes` fails as too large.
    pub(in crate::weaviate) async fn update_times_per_node(
        &self,
        request: &PageRequest<'_>,
        max_bytes: usize,
    ) -> Result<Vec<UpdateTimesById>> {
        let pages = self.nodes.iter().map(|node| {
            self.tolerate_down_node(|| node.list_page_up_to(request, false, max_bytes))
        });
        let mut all = Vec::new();
        for page in join_all(pages).await {
            if let Some(page) = page? {
                let stamp = |(at, key): (usize, &Key)| (key.id, Some(page.times(at).updated));
                all.push(page.keys().enumerate().map(stamp).collect());
            }
        }
        Ok(all)
    }

    /// Like [`Client::update_times_at_level`] for chosen objects; empty if they cannot be listed, for example because one of them is
    /// unreadable.
    pub(in crate::weaviate) async fn update_times_of_keys(
        &self,
        level: ConsistencyLevel,
        request: &PageRequest<'_>,
        keys: &[Key],
    ) -> Result<UpdateTimesById> {
        match self.update_times_at_level(level, request, keys).await {
            Err(error) if matches!(error.reaction(), Reaction::Suspect | Reaction::TooLarge) => {
                Ok(UpdateTimesById::new())
            }
            stamps => stamps.map(Option::unwrap_or_default),
        }
    }
}

fn graphql_update_times_query(
    level: ConsistencyLevel,
    request: &PageRequest<'_>,
    keys: &[Key],
) -> String {
    let mut arguments = vec![format!(
        "limit:{},consistencyLevel:{}",
        request.limit,
        level.name()
    )];
    arguments.extend(
        request
            .tenant
            .name()
            .map(|name| format!("tenant:\"{name}\"")),
    );
    arguments.extend(request.after.map(|id| format!("after:\"{id}\"")));
    if !keys.is_empty() {
        let ids = json!(
            keys.iter()
                .map(|key| key.id.to_string())
                .collect::<Vec<_>>()
        );
        arguments.push(format!(
            "where:{{path:[\"id\"],operator:ContainsAny,valueText:{ids}}}"
        ));
    }
    let name = request.collection;
    let arguments = arguments.join(",");
    format!("{{Get{{{name}({arguments}){{_additional{{id lastUpdateTimeUnix isConsistent}}}}}}}}")
}

#[derive(Deserialize)]
struct GraphqlReply {
    data: GraphqlData,
}

#[derive(Deserialize)]
struct GraphqlData {
    #[serde(rename = "Get")]
    get: BTreeMap<String, Vec<GraphqlObject>>,
}

#[derive(Deserialize)]
struct GraphqlObject {
    #[serde(rename = "_additional")]
    additional: Additional,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Additional {
    id: String,
    last_update_time_unix: String,
    is_consistent: Option<bool>,
}

impl Additional {
    fn id_and_agreed_update_time(
        &self,
        level: ConsistencyLevel,
    ) -> Option<(ObjectId, Option<i64>)> {
        let updated = self.last_update_time_unix.parse().ok()?;
        let is_agreed = level == ConsistencyLevel::One || self.is_consistent == Some(true);
        Some((
            ObjectId::parse(&self.id).ok()?,
            is_agreed.then_some(updated),
        ))
    }
}
