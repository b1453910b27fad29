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

/// A client for a Weaviate server together with a retry policy. Each method sends one request of the client, and
/// retries it.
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

/// Like `retried`, for the methods of the client's parts. Each entry has the part and its method before the signature.
macro_rules! retried_in_parts {
    ($($doing:literal: $part:ident().$call:ident as $method:ident($($name:ident: $kind:ty),*) -> $answer:ty;)*) => {
        #[allow(clippy::wrong_self_convention)]
        impl ServerHandle<'_> {
            $(
                pub async fn $method(self, $($name: $kind),*) -> Result<$answer> {
                    self.policy.run($doing, || self.client.$part().$call($($name),*)).await
                }
            )*
        }
    };
}

retried! {
    "find the collection": collection(name: &CollectionName) -> Collection;
    "list collections": collections() -> Vec<Definition>;
    "find an object": created(name: &CollectionName, key: &Key) -> Option<i64>;
    "check the replicas":
        why_reads_are_unverifiable(name: &CollectionName, blocks_writes: bool) -> Option<String>;
    "ask for the version": meta() -> Meta;
    "read the server's time": server_time() -> Option<i64>;
    "update the collection": update(name: &CollectionName, definition: &serde_json::Value) -> ();
    "find an object": has_object(name: &CollectionName, key: &Key) -> bool;
    "list the nodes": node_addresses() -> BTreeSet<String>;
    "list the nodes": is_single_node() -> bool;
    "list the nodes": is_in_read_only_mode() -> bool;
    "list the nodes": node_states() -> Vec<(String, String)>;
    "add a reference": add_property(name: &CollectionName, property: &serde_json::Value) -> bool;
}

retried_in_parts! {
    "read roles and users": access().rules as
        access_rules() -> AccessRules;
    "read roles and users": access().has_database_users as
        has_database_users() -> bool;
    "list roles": access().rules_of_roles as
        access_rules_of_roles() -> AccessRules;
    "create a user": access().deactivate_user as
        deactivate_user(name: &str) -> ();
    "list aliases": aliases().of as
        aliases(name: &CollectionName) -> Vec<String>;
    "find the alias": aliases().target_of as
        alias_target(alias: &CollectionName) -> Option<CollectionName>;
    "list aliases": aliases().visible_of as
        visible_aliases(name: &CollectionName) -> (Vec<String>, Option<String>);
    "list aliases": aliases().may_lead_to as
        may_have_alias(name: &CollectionName) -> bool;
    "count objects": counts().of as
        count(name: &CollectionName, tenant: &Tenant) -> u64;
    "count objects": counts().total_of as
        count_in(name: &CollectionName, tenants: &[Tenant]) -> u64;
    "count objects": counts().of_tenants as
        counts_of(name: &CollectionName, tenants: &[Tenant]) -> Vec<u64>;
    "ask for the state of the indexes": indexes().shard_index_states as
        shard_index_states(name: &CollectionName) -> Option<Vec<ShardIndexes>>;
    "ask for the state of the indexes": indexes().shard_index_states_of as
        shard_index_states_of(name: &CollectionName, tenants: &BTreeSet<Tenant>) -> Option<Vec<ShardIndexes>>;
    "list the nodes": indexes().cluster_restart_state as
        cluster_restart_state() -> Option<Uptime>;
    "list objects": indexes().first_keys as
        first_keys(name: &CollectionName, tenant: &Tenant, limit: u32) -> Vec<Key>;
    "delete an object": indexes().delete_on_all_replicas as
        delete_on_all_replicas(name: &CollectionName, key: &Key) -> ();
    "list collections": permissions().collections_unless_hidden as
        collections_unless_hidden() -> Vec<Definition>;
    "check the permissions of the key": permissions().sees_aliases as
        sees_aliases(name: &CollectionName) -> bool;
    "check the permissions of the key": permissions().check_reads_objects as
        check_reads_objects(name: &CollectionName) -> ();
    "check the permissions of the key": permissions().check_sees_tenants as
        check_sees_tenants(name: &CollectionName) -> ();
    "check the permissions of the key": permissions().may_hide_collections as
        may_hide_collections() -> bool;
    "check the permissions of the key": permissions().actions_denied_to_key as
        actions_denied_to_key(name: &str, actions: &[&'static str]) -> Vec<&'static str>;
    "check the shards": shards().states as
        shard_states(name: &CollectionName) -> Vec<ShardState>;
    "list shards": shards().is_indexing as
        is_indexing(name: &CollectionName, tenants: &BTreeSet<Tenant>) -> bool;
    "list the nodes": shards().all_nodes_index_synchronously as
        all_nodes_index_synchronously() -> bool;
    "list tenants": tenants().list as
        tenants(name: &CollectionName) -> Vec<TenantState>;
    "list tenants": tenants().states_of as
        states_of(name: &CollectionName, tenants: &[String]) -> Vec<TenantState>;
    "list tenants": tenants().fetch_selected_states as
        fetch_selected_tenant_states(name: &CollectionName, tenants: &BTreeSet<String>) -> Vec<TenantState>;
    "create tenants": tenants().create as
        create_tenants(name: &CollectionName, tenants: &[TenantState]) -> ();
    "delete tenants": tenants().delete as
        delete_tenants(name: &CollectionName, tenants: &[String]) -> ();
}
