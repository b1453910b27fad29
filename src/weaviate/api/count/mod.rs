//! Counts objects exactly.
//!
//! The counts are used to detect lost objects, so they must come from the server that REST reaches. There are three
//! methods, and a server may support only the last one. The first is gRPC's Aggregate, if gRPC is confirmed (1.27
//! does not have it). The second is GraphQL; an operator can disable it (`DISABLE_GRAPHQL`, and always with
//! namespaces), and it needs more permissions than a count (1.40). The third is listing every id over REST. A missing
//! count is an error, never 0.
//!
//! A listing shows one replica, so the client records that such a count is not the majority's.

use std::collections::BTreeMap;
use std::slice;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{CollectionName, ObjectId, Tenant};
use crate::sync::erased;
use crate::weaviate::api::aggregate::{
    CountRequest, CountedIdRange, CountedReplicas, is_plausible_count, read_count,
};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::api::tenants::TENANTS_AT_ONCE;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::client::Client;
use crate::weaviate::client::server_facts::{
    COUNT_BY_LISTING_REPORTED, COUNT_BY_LISTING_UNUSED, COUNT_BY_LISTING_USED,
};
use crate::weaviate::grpc::{GrpcClient, Method as GrpcMethod};
use crate::weaviate::read::list_page::invalid_page_error;

/// The number of tenants in one GraphQL request. For a thousand tenants, GraphQL uses 200 ms of the server's CPU in
/// 250 ms. Aggregate counts one tenant at a time and uses as much CPU in 300 to 500 ms (1.40).
pub(in crate::weaviate) const TENANTS_IN_QUERY: usize = 100;
/// The number of GraphQL requests in parallel. A server that has just started loads each tenant when it is first
/// used. Within a query it loads them one after another, and each takes 3 to 10 ms of mostly waiting.
const QUERIES_AT_ONCE: usize = 4;
/// The number of parallel gRPC calls that take the place of one GraphQL request, unless they are sent as a group.
const GRPC_CALLS_AT_ONCE: usize = 4;
/// The page size for counting by listing.
const LISTING_PAGE_SIZE: u32 = 1_000;

/// The calls that count objects exactly.
#[derive(Clone, Copy)]
pub struct CountCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl CountCalls<'_> {
    /// The number of objects. If gRPC is confirmed, gRPC counts them. To check objects that were read over gRPC, use
    /// [`CountCalls::of_tenants`] instead.
    pub async fn of(self, name: &CollectionName, tenant: &Tenant) -> Result<u64> {
        let count = erased(async move {
            self.client.detect_node_in_maintenance(name, tenant).await?;
            self.count_by_any_method(&self.request_to_count_all(name, tenant))
                .await
        });
        self.client
            .count_or_fail_if_unloaded(name, slice::from_ref(tenant), count)
            .await
    }

    /// The request that counts all objects of a tenant. It has a filter while a node is in maintenance, to avoid that
    /// node. The server asks every replica for a count without a filter, and only one for a count with a filter (1.39).
    fn request_to_count_all<'a>(
        self,
        name: &'a CollectionName,
        tenant: &'a Tenant,
    ) -> CountRequest<'a> {
        let avoids_node = self
            .client
            .missing
            .is_in_maintenance
            .load(Ordering::Relaxed);
        let after = None;
        let until = ObjectId::MAX;
        CountRequest {
            ids: avoids_node.then_some(CountedIdRange { after, until }),
            ..CountRequest::all(name, tenant)
        }
    }

    /// The number of objects with an id after `after` and up to `until`. Only ids are evaluated, so this also works
    /// for objects that cannot be read, unless they have to be listed.
    pub(in crate::weaviate) async fn in_id_range(
        self,
        name: &CollectionName,
        tenant: &Tenant,
        after: Option<ObjectId>,
        until: ObjectId,
    ) -> Result<u64> {
        let range = CountRequest {
            ids: Some(CountedIdRange { after, until }),
            ..CountRequest::all(name, tenant)
        };
        self.count_by_any_method(&range).await
    }

    /// The total number of objects in these tenants, which must all be active; [`Tenant::NONE`] stands for a
    /// collection without tenants.
    pub async fn total_of(self, name: &CollectionName, tenants: &[Tenant]) -> Result<u64> {
        Ok(self.of_tenants(name, tenants).await?.into_iter().sum())
    }

    /// The number of objects in each of these tenants. GraphQL is preferred here: it is as fast for many tenants, and
    /// its counts are an independent check of what was read over gRPC.
    pub async fn of_tenants(self, name: &CollectionName, tenants: &[Tenant]) -> Result<Vec<u64>> {
        erased(async move {
            // The first part shows which methods the server supports.
            let size = TENANTS_IN_QUERY * self.queries_in_part(name);
            let (first, rest) = tenants.split_at(tenants.len().min(size));
            let first = self.count_each(name, first).await?;

            let queries = self.queries_in_part(name);
            let rest = rest.chunks(TENANTS_IN_QUERY * queries);
            let rest: Vec<_> = rest.map(|some| self.count_each(name, some)).collect();
            let rest = stream::iter(rest).buffered(QUERIES_AT_ONCE / queries);
            let rest: Vec<Vec<u64>> = rest.try_collect().await?;
            Ok([first, rest.concat()].concat())
        })
        .await
    }

    /// The number of GraphQL requests for whose tenants one part of a count stands. If a remote server counts over gRPC,
    /// all that would run in parallel are one part, so that a single group limits their calls.
    pub(in crate::weaviate) fn queries_in_part(self, name: &CollectionName) -> usize {
        let methods = &self.client.count_methods;
        let counts_over_grpc = methods.has_no_graphql.load(Ordering::Relaxed)
            && !methods.has_no_aggregate.load(Ordering::Relaxed)
            && self.client.confirmed_grpc_for(name).is_some();
        if counts_over_grpc && self.client.has_high_latency() {
            QUERIES_AT_ONCE
        } else {
            1
        }
    }

    /// Counts active tenants of a remote server, only to choose those whose requests wait together. A tenant has no
    /// entry if its count fails or would need a listing, and none has one on a local server.
    pub(crate) async fn tenant_sizes_if_remote(
        self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> BTreeMap<Tenant, u64> {
        let mut sizes = BTreeMap::new();
        if !self.client.has_high_latency() || tenants.len() < 2 {
            return sizes;
        }
        for some in tenants.chunks(TENANTS_IN_QUERY) {
            let counts = erased(self.count_without_listing(name, some, CountedReplicas::Majority));
            // A lasting cause also fails the requests for which the sizes were wanted, and those report it.
            let Ok(Some(counts)) = self
                .client
                .count_or_fail_if_unloaded(name, some, counts)
                .await
            else {
                break;
            };
            sizes.extend(some.iter().cloned().zip(counts));
        }
        sizes
    }

    /// Returns true once, after objects had to be listed in order to count them, which takes much longer.
    pub fn has_news_of_listing(self) -> bool {
        self.client
            .count_methods
            .advance_listing_fallback_state(COUNT_BY_LISTING_USED, COUNT_BY_LISTING_REPORTED)
    }

    async fn count_each(self, name: &CollectionName, tenants: &[Tenant]) -> Result<Vec<u64>> {
        let mut counts = Vec::with_capacity(tenants.len());
        while let left @ [_, ..] = &tenants[counts.len()..] {
            // Another method may become available after the first tenants.
            let some = erased(self.count_leading_tenants(name, left));
            counts.extend(
                self.client
                    .count_or_fail_if_unloaded(name, left, some)
                    .await?,
            );
        }
        Ok(counts)
    }

    /// Counts at least the first of these tenants, and possibly more.
    async fn count_leading_tenants(
        self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> Result<Vec<u64>> {
        let counts = self.count_without_listing(name, tenants, CountedReplicas::Majority);
        if let Some(counts) = counts.await? {
            return Ok(counts);
        }
        let first = self.request_to_count_all(name, &tenants[0]);
        Ok(vec![self.count_by_any_method(&first).await?])
    }

    /// Counts all these tenants over GraphQL or gRPC; `None` if neither can count now.
    pub(in crate::weaviate) async fn count_without_listing(
        self,
        name: &CollectionName,
        tenants: &[Tenant],
        replicas: CountedReplicas,
    ) -> Result<Option<Vec<u64>>> {
        self.client
            .detect_node_in_maintenance(name, &tenants[0])
            .await?;
        let some = tenants.iter().map(|tenant| CountRequest {
            replicas,
            ..self.request_to_count_all(name, tenant)
        });
        let some: Vec<CountRequest<'_>> = some.collect();
        if let Some(counts) = self.count_over_graphql(&some).await? {
            return Ok(Some(counts));
        }
        let messages = some.iter().map(CountRequest::to_grpc_message).collect();
        self.count_each_over_grpc(name, messages).await
    }

    async fn count_by_any_method(self, of: &CountRequest<'_>) -> Result<u64> {
        if let Some(count) = self
            .count_over_grpc(of.collection, of.to_grpc_message())
            .await?
        {
            return Ok(count);
        }
        if let Some([count]) = self
            .count_over_graphql(slice::from_ref(of))
            .await?
            .as_deref()
        {
            return Ok(*count);
        }
        if self.confirm_grpc_for_count(of).await?
            && let Some(count) = self
                .count_over_grpc(of.collection, of.to_grpc_message())
                .await?
        {
            return Ok(count);
        }
        let count = self.count_by_rest_listing(of).await?;
        // An empty collection cannot confirm gRPC, and its listing costs no more than a count.
        if count > 0 {
            self.client
                .count_methods
                .advance_listing_fallback_state(COUNT_BY_LISTING_UNUSED, COUNT_BY_LISTING_USED);
        }
        if self.asks_for_majority(of) {
            if count == 0
                && let Some(majority) = self.count_over_unconfirmed_grpc(of).await?
            {
                return Ok(majority);
            }
            self.client.note_count_by_listing(of.collection);
        }
        Ok(count)
    }

    /// True if the server would answer this request with the count of the majority of the replicas, and the caller
    /// compares replicas. A listing is then no substitute for it.
    fn asks_for_majority(self, of: &CountRequest<'_>) -> bool {
        of.ids.is_none()
            && self.client.checks_replicas(of.collection)
            && Capability::MajorityCount.is_in(self.client.version())
    }
}

/// Counting over gRPC.
impl CountCalls<'_> {
    /// Sends an encoded count over gRPC. `None` if gRPC is not confirmed or cannot count.
    async fn count_over_grpc(self, name: &CollectionName, message: Bytes) -> Result<Option<u64>> {
        match self.client.confirmed_grpc_for(name) {
            Some(grpc) => self.call_aggregate(grpc, message).await,
            None => Ok(None),
        }
    }

    /// Counts over gRPC although no object has confirmed it, because the replica that answers lists none. That replica
    /// may have missed them all. `None` if gRPC is not reached, cannot count, or belongs to another server.
    async fn count_over_unconfirmed_grpc(self, of: &CountRequest<'_>) -> Result<Option<u64>> {
        let Some(grpc) = self.client.grpc.get() else {
            return Ok(None);
        };
        if self.client.confirmations.other_server.get().is_some() {
            return Ok(None);
        }
        match self.call_aggregate(grpc, of.to_grpc_message()).await {
            Err(error) if !error.is_transient() => Ok(None),
            count => count,
        }
    }

    async fn call_aggregate(self, grpc: &GrpcClient, message: Bytes) -> Result<Option<u64>> {
        if self
            .client
            .count_methods
            .has_no_aggregate
            .load(Ordering::Relaxed)
        {
            return Ok(None);
        }
        let asked = self
            .client
            .call_if_supported(grpc, GrpcMethod::Aggregate, message);
        let Some(reply) = asked.await? else {
            self.client
                .count_methods
                .has_no_aggregate
                .store(true, Ordering::Relaxed);
            return Ok(None);
        };
        read_count(&reply).map(Some)
    }

    /// Sends the encoded counts of one part, to a remote server as a group. `None` if gRPC is not confirmed or cannot
    /// count.
    async fn count_each_over_grpc(
        self,
        name: &CollectionName,
        messages: Vec<Bytes>,
    ) -> Result<Option<Vec<u64>>> {
        // The first GraphQL request of a count runs alone, so it adds no parallel calls.
        let queries = (messages.len().saturating_sub(1) / TENANTS_IN_QUERY).max(1);
        let usual = GRPC_CALLS_AT_ONCE * queries;
        let count = |message| erased(self.count_over_grpc(name, message));
        let counts = self
            .client
            .run_as_group(usual, TENANTS_AT_ONCE, messages, count)
            .await?;
        Ok(counts.into_iter().collect())
    }

    /// Prepares gRPC for counting when GraphQL is disabled. Connects unless that was tried, and uses the objects to
    /// count to confirm that gRPC reaches the same server. True if it is confirmed.
    async fn confirm_grpc_for_count(self, of: &CountRequest<'_>) -> Result<bool> {
        if self.client.is_grpc_untried() {
            let limit = self.client.meta().await?.grpc_max_message_size;
            // An error is ignored here, because REST can count too.
            let _ = self.client.reach_grpc(limit).await;
        }
        let confirmed = if self.asks_for_majority(of) {
            // Two replicas need not list the same objects, so this is the comparison that precedes a read.
            let compared = erased(self.client.grpc_check().confirm(of.collection, of.tenant)).await;
            compared.map(|()| self.client.confirmed_grpc_for(of.collection).is_some())
        } else {
            self.client
                .grpc_check()
                .confirm_at_several_cursors(of.collection, of.tenant)
                .await
        };
        match confirmed {
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(false),
            confirmed => confirmed,
        }
    }
}

/// Counting with GraphQL.
impl CountCalls<'_> {
    /// The count for each request; `None` if GraphQL is not available to this client.
    async fn count_over_graphql(self, each: &[CountRequest<'_>]) -> Result<Option<Vec<u64>>> {
        let fields: Vec<String> = each
            .iter()
            .enumerate()
            .map(|(at, request)| graphql_count_field(at, request))
            .collect();
        let query = json!({"query": format!("{{Aggregate{{{}}}}}", fields.join(" "))});
        let Some(reply) = self.client.graphql_unless_refused(&query).await? else {
            return Ok(None);
        };
        let value: Value = self.client.parse("count objects", &reply)?;
        if let Some(message) = value.pointer("/errors/0/message").and_then(Value::as_str) {
            let name = each.first().map_or("", |of| of.collection.as_str());
            let refused = self.count_refused_error(name, message);
            return Err(self.client.reclassify_error_by_server_state(refused).await);
        }
        let count = |at: usize| {
            let count = value.pointer(&format!("/data/Aggregate/t{at}/0/meta/count"));
            count
                .and_then(Value::as_u64)
                .filter(|count| is_plausible_count(*count))
        };
        let counts: Option<Vec<u64>> = (0..fields.len()).map(count).collect();
        let counts = counts.ok_or_else(|| {
            self.client
                .http
                .unexpected_reply_error("count objects", &reply)
        })?;
        Ok(Some(counts))
    }

    /// The error for a refused count. GraphQL reports it in a reply with status 200.
    fn count_refused_error(self, name: &str, said: &str) -> Error {
        let message = format!("{} cannot count `{name}`: {said}", self.client.address());
        // The server's texts if a node is down.
        const NODE_DOWN_TEXTS: [&str; 3] = [
            "no read replica found",
            "leader not found",
            "resolve node name",
        ];
        if NODE_DOWN_TEXTS.iter().any(|words| said.contains(words)) {
            return Error::transient(message);
        }
        if said.contains("authorization, forbidden action") {
            Error::new(Kind::Unauthorised, message).with_hint(self.client.http.permissions_hint())
        } else {
            self.client.http.refusal_error(message)
        }
    }
}

/// The GraphQL field for one count. Its alias is `t` followed by the number `at`.
fn graphql_count_field(at: usize, of: &CountRequest<'_>) -> String {
    let tenant = of
        .tenant
        .name()
        .map(|tenant| format!("tenant:\"{tenant}\""));
    let limit = (of.replicas == CountedReplicas::Answering).then(|| "limit:1".to_owned());
    let arguments: Vec<String> = tenant
        .into_iter()
        .chain(limit)
        .chain(of.ids.as_ref().map(graphql_id_filter))
        .collect();
    let arguments = if arguments.is_empty() {
        String::new()
    } else {
        format!("({})", arguments.join(","))
    };
    format!("t{at}:{}{arguments}{{meta{{count}}}}", of.collection)
}

/// The bounds as a GraphQL filter.
fn graphql_id_filter(ids: &CountedIdRange) -> String {
    let bound = |operator: &str, id: ObjectId| {
        format!("{{path:[\"id\"],operator:{operator},valueText:\"{id}\"}}")
    };
    let mut bounds = vec![bound("LessThanEqual", ids.until)];
    bounds.extend(ids.after.map(|after| bound("GreaterThan", after)));
    format!("where:{{operator:And,operands:[{}]}}", bounds.join(","))
}

/// Counting by listing.
impl CountCalls<'_> {
    async fn count_by_rest_listing(self, of: &CountRequest<'_>) -> Result<u64> {
        let (mut after, until) = match of.ids {
            Some(ids) => (ids.after, ids.until),
            None => (None, ObjectId::MAX),
        };
        let mut count = 0;
        let mut limit = LISTING_PAGE_SIZE;
        loop {
            let request = PageRequest {
                collection: of.collection,
                tenant: of.tenant,
                after,
                limit,
            };
            let page = match self.client.list_page(&request, false).await {
                Err(error) if error.reaction() == Reaction::TooLarge && limit > 1 => {
                    limit /= 2;
                    continue;
                }
                page => page?,
            };
            let mut ended = page.len() == 0;
            for key in page.keys() {
                if after.is_some_and(|after| key.id <= after) {
                    return Err(invalid_page_error("its ids are out of order"));
                }
                after = Some(key.id);
                ended |= key.id > until;
                count += u64::from(key.id <= until);
            }
            if ended {
                return Ok(count);
            }
        }
    }
}

#[cfg(test)]
mod tests;
