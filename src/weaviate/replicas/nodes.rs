//! The nodes that hold the replicas of a collection: which they are, whether all are up, and which of them are listed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::try_join_all;

use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::api::calls::Collection;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::checks::replicas::Shard;
use crate::weaviate::client::Client;
use crate::weaviate::replicas::options::Consistency;
use crate::weaviate::replicas::state::{Evidence, ReplicatedCollection, ReplicationSettings};

impl Client {
    /// The replication settings of a collection whose definition this client has read; `None` if it has one replica.
    pub(crate) fn replication(&self, name: &CollectionName) -> Option<ReplicationSettings> {
        self.replicated.get(name).map(|it| it.settings())
    }

    /// The client's state for a replicated collection; `None` unless its pages are checked against other replicas.
    pub(in crate::weaviate) fn collection_if_replicas_checked(
        &self,
        name: &CollectionName,
    ) -> Option<Arc<ReplicatedCollection>> {
        if self.replicas().consistency == Consistency::One {
            return None;
        }
        self.replicated.get(name)
    }

    /// True if the collection has several replicas and they are compared.
    pub(crate) fn checks_replicas(&self, name: &CollectionName) -> bool {
        self.collection_if_replicas_checked(name).is_some()
    }

    /// What the pages of a collection have shown about its replicas since [`Client::clear_replica_evidence`].
    pub(crate) fn replica_evidence(&self, name: &CollectionName) -> Evidence {
        let collection = self.replicated.get(name);
        collection
            .map(|it| it.evidence.lock().clone())
            .unwrap_or_default()
    }

    /// Like [`Client::replica_evidence`], without the counts of the tenants; `None` for a collection with one replica.
    pub(crate) fn replica_evidence_without_counts(
        &self,
        name: &CollectionName,
    ) -> Option<Evidence> {
        let collection = self.replicated.get(name)?;
        let mut evidence = collection.evidence.lock();
        let listed = std::mem::take(&mut evidence.listed);
        let rest = evidence.clone();
        evidence.listed = listed;
        Some(rest)
    }

    /// Replaces the collection's [`Evidence`] by that which another process has gathered. Later pages add to it.
    pub(crate) fn replace_replica_evidence(&self, name: &CollectionName, evidence: Evidence) {
        if let Some(collection) = self.replicated.get(name) {
            *collection.evidence.lock() = evidence;
        }
    }

    pub(crate) fn clear_replica_evidence(&self, name: &CollectionName) {
        if let Some(collection) = self.replicated.get(name) {
            let mut evidence = collection.evidence.lock();
            *evidence = Evidence {
                was_ever_stale: evidence.was_ever_stale,
                earlier_ids: Some(evidence.ids),
                newest: evidence.newest,
                ..Evidence::default()
            };
        }
    }

    /// Records in the collection's [`Evidence`] that the replica which answered lacks objects, and `why`.
    pub(crate) fn note_replica_lacks_objects(&self, name: &CollectionName, why: String) {
        if let Some(collection) = self.replicated.get(name) {
            collection.evidence.lock().lacking = Some(why);
        }
    }

    /// Records that every replica refuses writes, until this client sets the status of a shard.
    pub(crate) fn note_writes_blocked(&self, name: &CollectionName) {
        if let Some(collection) = self.replicated.get(name) {
            collection.block.lock().is_on = true;
        }
    }

    /// True if every replica is known to refuse writes; see [`Client::note_writes_blocked`].
    pub(crate) fn are_writes_blocked(&self, name: &CollectionName) -> bool {
        self.replicated
            .get(name)
            .is_some_and(|it| it.are_writes_blocked())
    }

    /// True if the counts of a collection are those of the majority of its replicas. That needs a server that counts
    /// this way, and no count by listing since [`Client::forget_counts_by_listing`].
    pub(crate) fn counts_by_replica_majority(&self, name: &CollectionName) -> bool {
        let collection = self.replicated.get(name);
        Capability::MajorityCount.is_in(self.version())
            && !collection.is_some_and(|it| it.is_counted_by_listing.load(Ordering::Relaxed))
    }

    /// Records that the objects of a collection were counted by listing those of one replica.
    pub(in crate::weaviate) fn note_count_by_listing(&self, name: &CollectionName) {
        if let Some(collection) = self.replicated.get(name) {
            collection
                .is_counted_by_listing
                .store(true, Ordering::Relaxed);
        }
    }

    /// Makes [`Client::counts_by_replica_majority`] judge only later counts, because gRPC may have returned. The caller
    /// must not rely on an earlier count afterwards.
    pub(crate) fn forget_counts_by_listing(&self, name: &CollectionName) {
        if let Some(collection) = self.replicated.get(name) {
            collection
                .is_counted_by_listing
                .store(false, Ordering::Relaxed);
        }
    }

    /// Why the counts of a replicated collection are not those of the majority of its replicas; `None` if they are.
    pub(crate) fn why_counts_are_not_by_majority(&self, name: &CollectionName) -> Option<String> {
        if self.counts_by_replica_majority(name) {
            return None;
        }
        Some(if Capability::MajorityCount.is_in(self.version()) {
            "without GraphQL and gRPC, only one of them can be counted".to_owned()
        } else {
            let since = Capability::MajorityCount.first_release();
            format!("servers before {since} count only one of them")
        })
    }

    /// True if the replicas of a collection are compared, but a count comes from any one replica instead of the
    /// majority.
    pub(crate) fn counts_by_single_replica(&self, name: &CollectionName) -> bool {
        self.checks_replicas(name) && !self.counts_by_replica_majority(name)
    }

    /// True if the client has the address of each node, so that a read can list the ids of every replica.
    pub(crate) fn has_node_urls(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Refuses addresses of nodes that lead to another cluster, or that may leave out a majority of some shard's replicas.
    pub(crate) async fn check_node_urls(&self, name: &CollectionName) -> Result<()> {
        if !self.has_node_urls() {
            return Ok(());
        }
        let Some(settings) = self.replication(name) else {
            return Ok(());
        };
        let members = self.node_addresses().await?;
        let needed = members.len().max(settings.factor) - settings.factor + settings.majority();
        let given = self.count_distinct_nodes().await;
        if given < needed {
            let address = self.address();
            let message = format!(
                "a majority of the replicas of `{name}` at {address} needs the addresses of {needed} different nodes, not {given}"
            );
            return Err(
                Error::new(Kind::Usage, message).with_hint("pass the address of every node")
            );
        }
        let shards = self.shard_names(name).await?;
        for node in &self.nodes {
            let look = || async {
                let is_same = node.node_addresses().await? == members;
                Ok(is_same && node.shard_names(name).await? == shards)
            };
            if self.tolerate_down_node(look).await? == Some(false) {
                let node = node.address();
                let address = self.address();
                let message = format!("{node} is not a node of the cluster at {address}");
                return Err(
                    Error::new(Kind::Usage, message).with_hint("check the addresses of the nodes")
                );
            }
        }
        Ok(())
    }

    /// The number of addresses of nodes, where names with a socket address in common count once.
    async fn count_distinct_nodes(&self) -> usize {
        let mut seen = BTreeSet::new();
        let mut count = 0;
        for node in &self.nodes {
            let sockets = node.http.resolve_direct_socket_addresses().await;
            count += usize::from(seen.is_disjoint(&sockets));
            seen.extend(sockets);
        }
        count
    }

    /// The names of the shards; empty if they are tenants, or if the key may not list them.
    async fn shard_names(&self, name: &CollectionName) -> Result<BTreeSet<String>> {
        if !matches!(self.collection(name).await?, Collection::Found(found) if !found.has_tenants()?)
        {
            return Ok(BTreeSet::new());
        }
        let shards = self.shards_of(name, &Tenant::NONE).await?;
        Ok(shards.into_iter().map(|shard| shard.name).collect())
    }

    /// Calls `ask` for the answer of one node; `None` if the node is down and the client may continue without it.
    pub(in crate::weaviate) async fn tolerate_down_node<T, F>(
        &self,
        ask: impl Fn() -> F,
    ) -> Result<Option<T>>
    where
        F: Future<Output = Result<T>>,
    {
        let mut answer = ask().await;
        // Nobody else would retry, and one lost reply does not mean that the node is down.
        for _ in 0..2 {
            let is_first_loss = self.allows_degraded() && self.degraded().is_none();
            if is_first_loss && answer.as_ref().is_err_and(Error::is_unavailable) {
                answer = ask().await;
            }
        }
        match answer {
            Err(error) if error.is_unavailable() => self
                .fail_unless_degraded_allowed(error.message().to_owned())
                .map(|()| None),
            answer => answer.map(Some),
        }
    }

    /// The shards that hold a tenant; empty if the key may not list them.
    async fn shards_of(&self, name: &CollectionName, tenant: &Tenant) -> Result<Vec<Shard>> {
        let query = tenant.name().map(|tenant| format!("?tenant={tenant}"));
        let path = format!("schema/{name}/shards{}", query.unwrap_or_default());
        let mut shards: Vec<Shard> = match self.get(&path).await {
            Err(error) if error.kind() == Kind::Unauthorised => Vec::new(),
            reply => self.parse("list shards", &reply?)?,
        };
        shards.retain(|shard| tenant.name().is_none_or(|tenant| shard.name == tenant));
        Ok(shards)
    }

    /// The names of the nodes that may hold a replica in this tenant; empty if the key may not read them.
    pub(in crate::weaviate) async fn node_names(
        &self,
        collection: &ReplicatedCollection,
        tenant: &Tenant,
    ) -> Result<Vec<String>> {
        let known = collection.nodes.lock().clone();
        if !known.is_empty() {
            return Ok(known);
        }
        let mut names = self.cluster_member_names().await?;
        if names.is_empty() {
            let shards = self.shards_of(&collection.name, tenant).await?;
            names.extend(shards.iter().flat_map(Shard::nodes).cloned());
            // Other tenants may be on other nodes, and a node that is down is not named.
            if *tenant != Tenant::NONE || names.len() < collection.settings().factor {
                return Ok(names.into_iter().collect());
            }
        }
        let names: Vec<String> = names.into_iter().collect();
        collection.nodes.lock().clone_from(&names);
        Ok(names)
    }

    /// Fails with a transient error if a node with a replica in this tenant may be down, unless that is allowed. A
    /// request at level ALL would not fail, because ALL means all nodes that are up. Returns false if the server does
    /// not tell this key whether the nodes are up.
    pub(in crate::weaviate) async fn check_replica_nodes_up(
        &self,
        collection: &ReplicatedCollection,
        tenant: &Tenant,
    ) -> Result<bool> {
        let name = &collection.name;
        let factor = collection.settings().factor;
        if Capability::ReplicaStatus.is_in(self.version()) {
            let shards = self.shards_of(name, tenant).await?;
            if !shards.is_empty() {
                return self
                    .require_shard_replicas_available(name, &shards, factor)
                    .await
                    .map(|()| true);
            }
        }
        if self
            .require_nodes_up_if_replicated(name, collection.settings().most)
            .await?
        {
            return Ok(true);
        }
        for node in &self.nodes {
            self.tolerate_down_node(|| node.check_ready()).await?;
        }
        Ok(self.nodes.len() >= factor)
    }

    /// Why no read of this collection can be verified against its other replicas with this server and key; `None` if a
    /// read can be verified. If `blocks_writes`, the read can search for the ids of all replicas instead of counting them.
    pub(crate) async fn why_reads_are_unverifiable(
        &self,
        name: &CollectionName,
        blocks_writes: bool,
    ) -> Result<Option<String>> {
        let Some(collection) = self.replicated.get(name) else {
            return Ok(None);
        };
        if self.replicas().consistency == Consistency::One {
            return Ok(Some("--consistency one reads only one of them".to_owned()));
        }
        if self.has_node_urls() {
            return Ok(None);
        }
        let needs_no_count = blocks_writes && Capability::MajorityCount.is_in(self.version());
        if !needs_no_count && let Some(why) = self.why_counts_are_not_by_majority(name) {
            return Ok(Some(why));
        }
        if Capability::ReplicaStatus.is_in(self.version()) {
            return Ok(None);
        }
        let names = self.cluster_member_names().await?;
        let why = "the key lacks the permission read_cluster, so the nodes are not known";
        Ok((names.len() < collection.settings().factor).then(|| why.to_owned()))
    }

    /// Returns the shards that a node still reports as writable after writes were blocked. Where the nodes are not
    /// asked one by one, it fails with a transient error until every node has applied the block. From 1.40 on the list
    /// of shards has the status of each replica, so that nothing is asked here. `are_replicas_listed` is true if the
    /// caller has their states from the list of nodes.
    pub(crate) async fn shards_still_writable(
        &self,
        name: &CollectionName,
        are_replicas_listed: bool,
    ) -> Result<Vec<String>> {
        if self.replication(name).is_none() || Capability::ReplicaStatus.is_in(self.version()) {
            return Ok(Vec::new());
        }
        if are_replicas_listed || !self.has_node_urls() {
            return self.check_schema_applied().await.map(|()| Vec::new());
        }
        let states = self.nodes.iter().map(|node| node.shards().states(name));
        let states = try_join_all(states).await?.concat().into_iter();
        let writable = states.filter(|shard| shard.status.accepts_writes());
        Ok(writable.map(|shard| shard.name).collect())
    }
}
