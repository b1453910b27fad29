//! Creates, changes and deletes tenants, and reads the states of selected ones. `tenant_lists` lists them.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt;
use futures_util::stream::{self, Buffered, Collect, Iter};
use reqwest::{Method, StatusCode};
use serde_json::json;

use crate::error::{Error, Result};
use crate::model::CollectionName;
use crate::weaviate::api::calls::{TenantState, TenantStatus};
use crate::weaviate::api::tenant_states as told;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::Method as GrpcMethod;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::Reply;

/// The number of requests in flight when each of several tenants needs its own.
pub(in crate::weaviate) const TENANTS_AT_ONCE: usize = 32;

/// Runs requests that are each about one tenant, several at a time, and returns their outcomes in the same order. Every
/// request runs to its end, because one that is abandoned may activate its tenant later.
pub(in crate::weaviate) fn run_tenant_requests_concurrently<F: Future>(
    requests: impl IntoIterator<Item = F>,
) -> TenantRequests<F> {
    let requests = stream::iter(Vec::from_iter(requests));
    requests.buffered(TENANTS_AT_ONCE).collect()
}

/// The future of [`run_tenant_requests_concurrently`].
type TenantRequests<F> = Collect<Buffered<Iter<std::vec::IntoIter<F>>>, Vec<<F as Future>::Output>>;

/// The calls that list, create, change and delete tenants.
#[derive(Clone, Copy)]
pub struct TenantCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl TenantCalls<'_> {
    /// Deletes tenants with their objects. Unknown ones are ignored.
    pub async fn delete(self, name: &CollectionName, tenants: &[String]) -> Result<()> {
        self.client
            .tenant_lists
            .extend_tracked_tenants(name, tenants.iter());
        let body = json!(tenants);
        let path = format!("schema/{name}/tenants");
        let reply = self
            .client
            .send_json(Method::DELETE, &path, &body, TimeoutKind::Write);
        self.client.expect_ok("delete tenants", &reply.await?)
    }

    /// Creates tenants; existing ones are not changed.
    pub async fn create(self, name: &CollectionName, tenants: &[TenantState]) -> Result<()> {
        (self.client.tenant_lists).extend_tracked_tenants(name, tenants.iter().map(|it| &it.name));
        let reply = self
            .client
            .post(&format!("schema/{name}/tenants"), &json!(tenants))
            .await?;
        self.check_tenant_activation_reply("create tenants", &reply)
    }

    /// Sets the status of tenants, at most 100 in each call, which is the server's limit.
    pub async fn set_states(self, name: &CollectionName, tenants: &[TenantState]) -> Result<()> {
        if tenants.iter().any(|it| it.status == TenantStatus::Hot) {
            self.client
                .http
                .shared
                .abandoned
                .keep_running_when_dropped();
        }
        self.client.http.shared.abandoned.wait().await;
        (self.client.tenant_lists).extend_tracked_tenants(name, tenants.iter().map(|it| &it.name));
        for some in tenants.chunks(100) {
            let activated = some
                .iter()
                .filter(|it| it.status == TenantStatus::Hot)
                .count() as u32;
            if activated > 0 {
                self.client
                    .http
                    .shared
                    .activations
                    .wait_for_turn(activated)
                    .await;
            }
            let reply = self
                .client
                .put(&format!("schema/{name}/tenants"), &json!(some))
                .await?;
            self.check_tenant_activation_reply("set the status of tenants", &reply)?;
            self.client.http.shared.activations.note_accepted(activated);
        }
        Ok(())
    }

    /// Waits until tenants may be activated, for a caller that must read their states just before it activates them.
    pub(crate) async fn wait_for_activation_turn(self) {
        self.client.http.shared.activations.wait_for_turn(0).await;
    }

    /// Checks the reply to a request that may activate tenants. If the server has no room to load them, the error is
    /// transient. It lists them as active all the same, and loads them at a later request (1.39).
    fn check_tenant_activation_reply(self, doing: &str, reply: &Reply) -> Result<()> {
        self.client.expect_json(doing, reply).map_err(|error| {
            if !reply.server_message().contains("memory pressure") {
                return error;
            }
            self.client.http.shared.activations.note_refused();
            Error::transient(error.message()).with_hint(
                "deactivate other tenants, or give the server more memory and a higher `vm.max_map_count`; then resume",
            )
        })
    }

    /// The states of these tenants, in any order. Deleted tenants are left out, and no tenant is activated.
    pub async fn states_of(
        self,
        name: &CollectionName,
        tenants: &[String],
    ) -> Result<Vec<TenantState>> {
        self.client.http.shared.abandoned.wait().await;
        let mut states = self.states_over_grpc(name, tenants).await?;
        // A missing tenant may be deleted, or the key may not see it. REST distinguishes the two.
        let others: Vec<&String> = tenants
            .iter()
            .filter(|name| !states.contains_key(*name))
            .collect();
        for state in self.states_over_rest(name, &others).await? {
            states.insert(state.name.clone(), state);
        }
        Ok(states.into_values().collect())
    }

    /// The states of these tenants according to gRPC; empty unless gRPC is confirmed.
    async fn states_over_grpc(
        self,
        name: &CollectionName,
        tenants: &[String],
    ) -> Result<BTreeMap<String, TenantState>> {
        if tenants.is_empty() {
            return Ok(BTreeMap::new());
        }
        let Some(grpc) = self.client.grpc_if_confirmed() else {
            return Ok(BTreeMap::new());
        };
        let request = told::encode_tenants_request(name, tenants);
        let asked = self
            .client
            .call_if_supported(grpc, GrpcMethod::TenantsGet, request);
        let Some(reply) = asked.await? else {
            return Ok(BTreeMap::new());
        };
        let states = told::decode_tenants_reply(&reply)?.into_iter();
        let tenants = BTreeSet::from_iter(tenants);
        let asked_for = states.filter(|state| tenants.contains(&state.name));
        Ok(asked_for.map(|state| (state.name.clone(), state)).collect())
    }

    /// Requests each tenant separately, several at a time. If the server does not support that (up to 1.27), lists all
    /// tenants.
    pub(crate) async fn states_over_rest(
        self,
        name: &CollectionName,
        tenants: &[&String],
    ) -> Result<Vec<TenantState>> {
        let mut states = Vec::new();
        for some in tenants.chunks(4 * TENANTS_AT_ONCE) {
            let paths = Vec::from_iter(some.iter().map(|it| format!("schema/{name}/tenants/{it}")));
            for reply in
                run_tenant_requests_concurrently(paths.iter().map(|path| self.client.get(path)))
                    .await
            {
                let reply = reply?;
                match reply.status {
                    _ if lacks_single_tenant_route(&reply) => {
                        let mut all = self.list_all(name).await?;
                        let tenants = BTreeSet::from_iter(tenants.iter().copied());
                        all.retain(|state| tenants.contains(&state.name));
                        return Ok(all);
                    }
                    StatusCode::NOT_FOUND => {}
                    _ => states.push(self.client.parse("show a tenant", &reply)?),
                }
            }
        }
        Ok(states)
    }
}

/// True if the reply shows that the server cannot return a single tenant. Up to 1.26 no such path exists; in 1.27 it
/// has other methods.
fn lacks_single_tenant_route(reply: &Reply) -> bool {
    match reply.status {
        StatusCode::METHOD_NOT_ALLOWED => true,
        StatusCode::NOT_FOUND => reply.server_message().starts_with("path "),
        _ => false,
    }
}
