//! Reads what `status` needs to know about the Weaviate server: its version, nodes, schemas, aliases, shards and object
//! counts.
//!
//! It also produces the findings about the server's health and about read-only shards. No request changes data or
//! activates a tenant. `counts.rs` compares the counts with the archives.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};

use super::StatusRequest;
use super::active_tenants::ActiveTenants;
use super::counts::{LiveCount, TenantStates, compare_count_with_archive};
use super::finding::{Finding, join_first_few_names};
use crate::catalog::Halving;
use crate::commands::restore::scratch::is_scratch_collection;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::inventory::{DestinationContents, quoted};
use crate::live::read_only::{self, ReadOnlyShards};
use crate::live::{lookup, permissions};
use crate::model::{CollectionName, Definition, Tenant};
use crate::printed::{PrintedCommand, Verb};
use crate::session::Session;
use crate::weaviate::{Client, TenantStatus};

/// The greatest number of read-only shards that one suggested `curl` command sets to `READY`.
const MAX_SHARDS_PER_COMMAND: usize = 20;

/// The number of collections that `status` counts, or checks for unloaded shards, at the same time.
const COLLECTIONS_AT_ONCE: usize = 8;

/// What `status` has read from the Weaviate server: its version, collections, aliases, tenants and object counts, and
/// the health of its nodes and shards.
pub(super) struct ServerState {
    pub version: String,
    /// The schema of each collection on the server, by the collection's name.
    pub schemas: BTreeMap<String, Definition>,
    /// The tenants and their states, for each multi-tenant collection whose objects `status` has counted.
    pub tenants: BTreeMap<String, TenantStates>,
    /// The names of the collections on the server, without the scratch collections of drills.
    pub collections: BTreeSet<String>,
    /// The aliases on the server, each with the name of the collection that it points to.
    pub aliases: BTreeMap<String, String>,
    /// True if `aliases` is the server's own list, and not the result of single lookups.
    pub are_aliases_listed: bool,
    /// The number of objects on the server for each collection or alias that has an archive, or the error of counting
    /// them. With tenants the number is `None` if the active ones alone have more than half of the restore point,
    /// or if the objects of inactive tenants could not be estimated.
    pub counts: BTreeMap<String, Result<Option<u64>>>,
    /// The collections or aliases that have lost half of their newest restore point or more, or whose active tenants
    /// have a loss that is a problem, each with the numbers.
    pub halvings: BTreeMap<String, Halving>,
    /// The comparison of the active tenants, for each multi-tenant collection whose objects `status` has counted.
    active_tenants: BTreeMap<String, ActiveTenants>,
    /// The archived collections that the server does not list, and that the key may not read.
    pub forbidden: BTreeSet<String>,
    /// The collections that the server lists in its schema but has not loaded, each with the error that says so.
    pub unloaded: BTreeMap<String, Error>,
    /// The names of the cluster's nodes whose status is not `HEALTHY`. Empty if the API key may not list the nodes.
    unhealthy_nodes: Vec<String>,
    /// The read-only shards of each collection, or the error of listing them.
    read_only: Result<ReadOnlyShards>,
}

impl ServerState {
    /// Reads the server's version, schemas, node states and read-only shards. Aliases, object counts and unloaded
    /// collections stay empty until other methods read them.
    pub async fn read_version_schemas_and_health(
        session: &Session,
        client: &Client,
    ) -> Result<Self> {
        let version = lookup::connect_and_check_version(session, client).await?;
        permissions::warn_of_hidden_collections(session, client).await?;
        client.stop_waiting_for_shards();
        let policy = session.context().policy;
        let all = session
            .server_handle(client)
            .collections_unless_hidden()
            .await?;
        let names = all
            .iter()
            .map(Definition::name)
            .collect::<Result<Vec<_>>>()?;
        let mut nodes = match session.server_handle(client).node_states().await {
            Err(error) if error.kind() == Kind::Unauthorised => Vec::new(),
            nodes => nodes?,
        };
        nodes.retain(|(_, status)| status != "HEALTHY");
        Ok(ServerState {
            counts: BTreeMap::new(),
            halvings: BTreeMap::new(),
            active_tenants: BTreeMap::new(),
            forbidden: BTreeSet::new(),
            unloaded: BTreeMap::new(),
            tenants: BTreeMap::new(),
            schemas: names.iter().map(ToString::to_string).zip(all).collect(),
            version,
            collections: names
                .iter()
                .filter(|it| !is_scratch_collection(it))
                .map(ToString::to_string)
                .collect(),
            aliases: BTreeMap::new(),
            are_aliases_listed: false,
            unhealthy_nodes: nodes.into_iter().map(|(name, _)| name).collect(),
            read_only: policy
                .run("list shards", || read_only::list_read_only_shards(client))
                .await,
        })
    }

    /// Finds the collections that the server lists but has not loaded, and records them in `unloaded`. If the user has
    /// narrowed the request, only the selected collections are checked.
    pub async fn record_unloaded_collections(
        &mut self,
        session: &Session,
        client: &Client,
        request: &StatusRequest,
    ) -> Result<()> {
        let asked = self.collections.iter();
        let asked = asked.filter(|it| !request.is_narrowed || request.selector.selects(it));
        let asked = Vec::from_iter(asked.flat_map(|it| CollectionName::parse(it)));
        let policy = session.context().policy;
        let suspects = policy
            .run("list shards", || {
                client.possibly_unloaded_collections(asked.clone())
            })
            .await?;
        let check_loaded =
            |name| policy.run("list shards", move || client.expect_loaded(name, None));
        let requests = Vec::from_iter(suspects.iter().map(check_loaded));
        let found: Vec<Result<()>> = stream::iter(requests)
            .buffered(COLLECTIONS_AT_ONCE)
            .collect()
            .await;
        for (name, found) in suspects.iter().zip(found) {
            match found {
                Err(error) if error.unloaded().is_some() => {
                    self.unloaded.insert(name.to_string(), error);
                }
                Err(error) if error.kind() == Kind::Exhausted => return Err(error),
                // The key may not see the tenants, or the collection was deleted meanwhile.
                _ => {}
            }
        }
        Ok(())
    }

    /// The collection behind the alias `name`, or `name` itself if it is no alias.
    pub fn resolve_alias<'a>(&'a self, name: &'a str) -> &'a str {
        self.aliases.get(name).map_or(name, String::as_str)
    }

    /// The number of objects in the collection or alias `name`; `None` unless it was counted exactly.
    pub fn object_count(&self, name: &str) -> Option<u64> {
        *self.counts.get(name)?.as_ref().ok()?
    }

    /// How the active tenants of the collection or alias `name` compare with its restore point, if they were counted.
    pub fn active_tenants_of(&self, name: &str) -> Option<&ActiveTenants> {
        self.active_tenants.get(self.resolve_alias(name))
    }

    /// True if the counted collection or alias `name` has a tenant that is not active.
    pub fn has_inactive_tenants(&self, name: &str) -> bool {
        let mut tenants = self
            .tenants
            .get(self.resolve_alias(name))
            .into_iter()
            .flatten();
        tenants.any(|(_, status)| *status != TenantStatus::Hot)
    }

    /// True if an alias, or a reference property of one of the server's collections, leads to the collection `name`.
    pub fn leads_to(&self, name: &str) -> bool {
        let schemas = self
            .collections
            .iter()
            .filter_map(|it| self.schemas.get(it));
        let mut targets = schemas.flat_map(|it| it.referred_collections().unwrap_or_default());
        self.aliases.values().any(|it| it == name) || targets.any(|it| it.as_str() == name)
    }

    /// True if the server has a collection called `name`, or an alias of that name whose collection exists.
    pub fn has_collection_or_alias(&self, name: &str) -> bool {
        self.collections.contains(self.resolve_alias(name))
    }

    /// Reads all aliases of the server into `aliases`. If the API key may not list them, looks up each of `names` that
    /// is no collection. The backup of an alias that cannot be read does not count as a backup of its collection.
    pub async fn read_aliases(&mut self, client: &Client, names: Vec<&str>) {
        if let Ok(all) = client.aliases().all().await {
            self.aliases = all;
            self.are_aliases_listed = true;
            return;
        }
        let unknown = names
            .into_iter()
            .filter(|it| !self.collections.contains(*it));
        for name in Vec::from_iter(unknown.flat_map(CollectionName::parse)) {
            match client.aliases().target_of(&name).await {
                Ok(target) => self
                    .aliases
                    .extend(target.map(|it| (name.to_string(), it.to_string()))),
                Err(_) => return,
            }
        }
    }

    /// Counts the objects of each collection or alias in `all` that exists on the server and is loaded, and records the
    /// counts and the tenants. Each name comes with the index of its newest archive in `stock`.
    pub async fn read_object_counts(
        &mut self,
        client: &Client,
        stock: &DestinationContents,
        mut all: Vec<(&str, usize)>,
    ) {
        let is_unloaded = |name: &str| {
            let real = self.resolve_alias(name);
            self.unloaded.contains_key(real)
        };
        all.retain(|(name, _)| self.has_collection_or_alias(name) && !is_unloaded(name));
        let requests = Vec::from_iter(
            all.iter()
                .map(|(name, last)| self.read_count_and_tenants(client, name, stock, *last)),
        );
        let found: Vec<Result<_>> = stream::iter(requests)
            .buffered(COLLECTIONS_AT_ONCE)
            .collect()
            .await;
        for ((name, _), found) in all.iter().zip(found) {
            let count = found.map(|(count, tenants)| {
                let real = self.resolve_alias(name).to_owned();
                self.active_tenants
                    .extend(count.active.map(|it| (real.clone(), it)));
                self.tenants.extend(tenants.map(|it| (real, it)));
                self.halvings
                    .extend(count.halving.map(|it| ((*name).to_owned(), it)));
                count.objects
            });
            let unloaded = count.as_ref().err().and_then(Error::unloaded);
            match (unloaded.map(|it| it.collection.clone()), count) {
                (Some(real), Err(error)) => drop(self.unloaded.insert(real, error)),
                (_, count) => drop(self.counts.insert((*name).to_owned(), count)),
            }
        }
    }

    /// Counts the objects of the collection or alias `name`, and compares the count with its newest restore point. Also
    /// returns the collection's tenants, if it is multi-tenant. `place` is the index of the collection's newest
    /// archive in `stock`.
    async fn read_count_and_tenants(
        &self,
        client: &Client,
        name: &str,
        stock: &DestinationContents,
        place: usize,
    ) -> Result<(LiveCount, Option<TenantStates>)> {
        let name = CollectionName::parse(self.resolve_alias(name))?;
        let tenants = self.read_tenant_states(client, &name).await?;
        let count =
            compare_count_with_archive(client, &name, tenants.as_ref(), stock, place).await?;
        Ok((count, tenants))
    }

    /// Reads the tenants of the collection `name` and their states from the server. `None` if the collection is not
    /// multi-tenant.
    async fn read_tenant_states(
        &self,
        client: &Client,
        name: &CollectionName,
    ) -> Result<Option<TenantStates>> {
        let schema = self.schemas.get(name.as_str());
        if !schema.map_or(Ok(false), Definition::has_tenants)? {
            return Ok(None);
        }
        let all = client.tenants().list(name).await?.into_iter();
        Ok(Some(all.map(|it| (it.name, it.status)).collect()))
    }

    /// True if no collection on the server has an object or a tenant; false if a request fails. Empty collections are
    /// allowed, because applications may have created them on a new server already.
    pub async fn has_no_objects_or_tenants(&self, client: &Client) -> bool {
        for name in &self.collections {
            let Ok(name) = CollectionName::parse(name) else {
                return false;
            };
            let is_empty = match self.read_tenant_states(client, &name).await {
                Ok(None) => matches!(client.counts().of(&name, &Tenant::NONE).await, Ok(0)),
                tenants => matches!(tenants, Ok(Some(all)) if all.is_empty()),
            };
            if !is_empty {
                return false;
            }
        }
        true
    }

    /// The findings about read-only shards: one problem for each collection that refuses writes. The collections in
    /// `blocked` are left out, because a job has made them read-only on purpose and has a finding of its own.
    pub fn read_only_shard_findings(
        &self,
        client: &Client,
        blocked: &BTreeSet<String>,
    ) -> Vec<Finding> {
        let all = match &self.read_only {
            Ok(all) if all.is_empty() && !self.unloaded.is_empty() => return Vec::new(),
            Ok(all) if all.is_empty() => {
                return vec![Finding::good_news("shards", "none is read-only")];
            }
            Ok(all) => all,
            Err(error) if error.kind() == Kind::Unauthorised => {
                return vec![Finding::neutral_note(
                    "shards",
                    "not checked: the key lacks `read_tenants`",
                )];
            }
            Err(error) => {
                return vec![Finding::problem_from_error(
                    "shards",
                    error,
                    "read the log of the server",
                )];
            }
        };
        let problem = |(name, shards): (&String, &BTreeSet<String>)| {
            let named = Vec::from_iter(
                shards
                    .iter()
                    .take(MAX_SHARDS_PER_COMMAND)
                    .map(String::as_str),
            );
            let url = quoted(&format!(
                "{}/v1/schema/{name}/shards/{{{}}}",
                client.address(),
                named.join(",")
            ));
            let message = format!(
                "`{name}` refuses writes: {}",
                counted(shards.len() as u64, "read-only shard")
            );
            let remedy = format!(
                "free the server's disk if it is full, then run `curl -X PUT -H 'Content-Type: \
                 application/json' -d '{{\"status\":\"READY\"}}' {url}`, with your key"
            );
            Finding::problem("shards", message, remedy).with_collections(&[name])
        };
        all.iter()
            .filter(|(name, _)| !blocked.contains(*name))
            .map(problem)
            .collect()
    }
}

/// The finding about the server itself: its address, version and number of collections, or else the problem that it
/// cannot be read or has unhealthy nodes.
pub(super) fn server_health_finding(client: &Client, state: &Result<ServerState>) -> Finding {
    let health = format!("then run `{}`", PrintedCommand::new(Verb::Health));
    match state {
        Err(error) if error.kind() == Kind::Exhausted => Finding::problem(
            "server",
            error.to_string(),
            format!("start the server or correct its address, {health}"),
        ),
        Err(error) => Finding::problem_from_error(
            "server",
            error,
            &format!("check the address and the key, {health}"),
        ),
        Ok(state) if state.unhealthy_nodes.is_empty() => {
            let count = counted(state.collections.len() as u64, "collection");
            Finding::good_news(
                "server",
                format!("{}, Weaviate {}, {count}", client.address(), state.version),
            )
        }
        Ok(state) => {
            let nodes = join_first_few_names(&Vec::from_iter(
                state.unhealthy_nodes.iter().map(String::as_str),
            ));
            Finding::problem(
                "server",
                format!("nodes that are not healthy: {nodes}"),
                format!("start them, {health}"),
            )
        }
    }
}
