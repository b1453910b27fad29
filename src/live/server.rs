//! Sends the common requests to a server, and retries each of them by itself.
//!
//! [`ServerHandle`] offers requests that only read, and changes that are safe to repeat after a lost reply. A write
//! whose outcome can be unknown goes through a sink instead. Code that is retried as a whole, such as a stage, calls
//! the [`Client`] directly.

use std::collections::BTreeSet;

use crate::error::{Kind, Result};
use crate::model::{AccessRules, CollectionName, Definition, Key, Tenant};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, Collection, Meta, ShardIndexes, ShardState, TenantState, Uptime};

/// A client for a Weaviate server together with a retry policy. Its methods send the client's request of the same name,
/// and retry it.
#[derive(Clone)]
pub(crate) struct ServerHandle<'a> {
    pub client: &'a Client,
    pub policy: Policy,
}

impl<'a> ServerHandle<'a> {
    pub fn new(policy: &Policy, client: &'a Client) -> Self {
        let policy = policy.clone();
        ServerHandle { client, policy }
    }

    /// The collections that reference properties on the server lead to, as far as the API key may read the schemas.
    pub async fn visible_reference_targets(self) -> Result<BTreeSet<CollectionName>> {
        let all = match self.collections().await {
            Err(error) if error.kind() == Kind::Unauthorised => Vec::new(),
            listed => listed?,
        };
        let mut targets = BTreeSet::new();
        for definition in all {
            targets.extend(definition.referred_collections()?);
        }
        Ok(targets)
    }
}

impl Session {
    /// Returns a handle that sends requests through `client` and retries them by the policy of this session.
    pub(crate) fn server_handle<'a>(&self, client: &'a Client) -> ServerHandle<'a> {
        let policy = self.context().policy;
        ServerHandle { client, policy }
    }
}

/// Defines methods of [`ServerHandle`] that call the [`Client`] method of the same name with retries. Each line has the
/// words that describe the request in messages about retries, and then the method's signature.
macro_rules! retried {
    ($($doing:literal: $call:ident($($name:ident: $kind:ty),*) -> $answer:ty;)*) => {
        // The methods take `self` by value, so that a caller can keep the future of a call on a temporary handle.
        #[allow(clippy::wrong_self_convention)]
        impl ServerHandle<'_> {
            $(
                pub async fn $call(self, $($name: $kind),*) -> Result<$answer> {
                    self.policy.run($doing, || self.client.$call($($name),*)).await
                }
            )*
        }
    };
}

retried! {
    "find the collection": collection(name: &CollectionName) -> Collection;
    "list collections": collections() -> Vec<Definition>;
    "list collections": collections_unless_hidden() -> Vec<Definition>;
    "list tenants": tenants(name: &CollectionName) -> Vec<TenantState>;
    "list tenants": states_of(name: &CollectionName, tenants: &[String]) -> Vec<TenantState>;
    "list tenants":
        fetch_selected_tenant_states(name: &CollectionName, tenants: &BTreeSet<String>) -> Vec<TenantState>;
    "count objects": count(name: &CollectionName, tenant: &Tenant) -> u64;
    "count objects": count_in(name: &CollectionName, tenants: &[Tenant]) -> u64;
    "count objects": counts_of(name: &CollectionName, tenants: &[Tenant]) -> Vec<u64>;
    "find an object": created(name: &CollectionName, key: &Key) -> Option<i64>;
    "list aliases": aliases(name: &CollectionName) -> Vec<String>;
    "find the alias": alias_target(alias: &CollectionName) -> Option<CollectionName>;
    "check the shards": shard_states(name: &CollectionName) -> Vec<ShardState>;
    "list shards": is_indexing(name: &CollectionName, tenants: &BTreeSet<Tenant>) -> bool;
    "ask for the state of the indexes":
        shard_index_states(name: &CollectionName) -> Option<Vec<ShardIndexes>>;
    "ask for the state of the indexes":
        shard_index_states_of(name: &CollectionName, tenants: &BTreeSet<Tenant>) -> Option<Vec<ShardIndexes>>;
    "check the replicas":
        why_reads_are_unverifiable(name: &CollectionName, blocks_writes: bool) -> Option<String>;
    "ask for the version": meta() -> Meta;
    "read the server's time": server_time() -> Option<i64>;
    "check the permissions of the key": sees_aliases(name: &CollectionName) -> bool;
    "check the permissions of the key": check_reads_objects(name: &CollectionName) -> ();
    "check the permissions of the key": check_sees_tenants(name: &CollectionName) -> ();
    "update the collection": update(name: &CollectionName, definition: &serde_json::Value) -> ();
    "create tenants": create_tenants(name: &CollectionName, tenants: &[TenantState]) -> ();
    "delete tenants": delete_tenants(name: &CollectionName, tenants: &[String]) -> ();
    "list aliases": visible_aliases(name: &CollectionName) -> (Vec<String>, Option<String>);
    "find an object": has_object(name: &CollectionName, key: &Key) -> bool;
    "list the nodes": node_addresses() -> BTreeSet<String>;
    "list the nodes": all_nodes_index_synchronously() -> bool;
    "list the nodes": cluster_restart_state() -> Option<Uptime>;
    "list the nodes": is_single_node() -> bool;
    "list the nodes": is_in_read_only_mode() -> bool;
    "list the nodes": node_states() -> Vec<(String, String)>;
    "list aliases": may_have_alias(name: &CollectionName) -> bool;
    "add a reference": add_property(name: &CollectionName, property: &serde_json::Value) -> bool;
    "list objects": first_keys(name: &CollectionName, tenant: &Tenant, limit: u32) -> Vec<Key>;
    "delete an object": delete_on_all_replicas(name: &CollectionName, key: &Key) -> ();
    "check the permissions of the key": may_hide_collections() -> bool;
    "check the permissions of the key":
        actions_denied_to_key(name: &str, actions: &[&'static str]) -> Vec<&'static str>;
    "read roles and users": access_rules() -> AccessRules;
    "read roles and users": has_database_users() -> bool;
    "list roles": access_rules_of_roles() -> AccessRules;
    "create a user": deactivate_user(name: &str) -> ();
}
