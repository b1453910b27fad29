//! What `status` asks the server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::{StreamExt as _, stream};

use super::RemedyWords;
use super::finding::{Finding, few};
use crate::archive::Archive;
use crate::catalog::{Entry, is_loss};
use crate::commands::inventory::quoted;
use crate::commands::live::read_only::{self, ReadOnlyShards};
use crate::commands::live::{lookup, permissions};
use crate::commands::restore::drill::is_scratch;
use crate::commands::session::{Session, apart};
use crate::count::counted;
use crate::error::{Kind, Result};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::{Client, TenantStatus};

/// The number of shards that one printed command sets ready.
const MOST_SHARDS: usize = 20;

/// The number of collections that are counted at the same time.
const AT_ONCE: usize = 8;

/// The number of tenants after which the count may already be enough.
const TENANTS_AT_ONCE: usize = 500;

pub(super) struct ServerState {
    version: String,
    pub collections: BTreeSet<String>,
    /// The aliases, each with its collection.
    pub aliases: BTreeMap<String, String>,
    /// The objects of archived collections and aliases; `None` if there are enough, or if inactive tenants hide them.
    pub counts: BTreeMap<String, Result<Option<u64>>>,
    with_tenants: BTreeSet<String>,
    unhealthy_nodes: Vec<String>,
    read_only: Result<ReadOnlyShards>,
}

impl ServerState {
    pub async fn read(session: &Session, client: &Client) -> Result<Self> {
        let version = lookup::version(session, client).await?;
        permissions::warn_of_hidden_collections(session, client).await?;
        let policy = session.context().policy;
        let all = session.at(client).collections().await?;
        let names = all
            .iter()
            .map(Definition::name)
            .collect::<Result<Vec<_>>>()?;
        let mut nodes = match session.at(client).node_states().await {
            Err(error) if error.kind() == Kind::Unauthorised => Vec::new(),
            nodes => nodes?,
        };
        nodes.retain(|(_, status)| status != "HEALTHY");
        let has_tenants = |it: &&Definition| {
            it.value()
                .is_ok_and(|it| it["multiTenancyConfig"]["enabled"] == true)
        };
        Ok(ServerState {
            counts: BTreeMap::new(),
            with_tenants: all
                .iter()
                .filter(has_tenants)
                .flat_map(Definition::name)
                .map(|it| it.to_string())
                .collect(),
            version,
            collections: names
                .iter()
                .filter(|it| !is_scratch(it))
                .map(ToString::to_string)
                .collect(),
            aliases: BTreeMap::new(),
            unhealthy_nodes: nodes.into_iter().map(|(name, _)| name).collect(),
            read_only: policy
                .run("list shards", || read_only::shards(client))
                .await,
        })
    }

    /// True for a collection, and for an alias whose collection exists.
    pub fn has(&self, name: &str) -> bool {
        self.collections
            .contains(self.aliases.get(name).map_or(name, String::as_str))
    }

    /// Reads all aliases, or those among these names if the key may not list them. One that cannot be read does not count
    /// as a backup of its collection.
    pub async fn add_aliases(&mut self, client: &Client, names: Vec<&str>) {
        if let Ok(all) = client.all_aliases().await {
            self.aliases = all;
            return;
        }
        let unknown = names
            .into_iter()
            .filter(|it| !self.collections.contains(*it));
        for name in Vec::from_iter(unknown.flat_map(CollectionName::parse)) {
            match client.alias_target(&name).await {
                Ok(target) => self
                    .aliases
                    .extend(target.map(|it| (name.to_string(), it.to_string()))),
                Err(_) => return,
            }
        }
    }

    /// Counts those of these collections and aliases that exist. Each has its last archive at `from`.
    pub async fn add_counts(&mut self, client: &Client, from: &Path, mut all: Vec<(&str, &Entry)>) {
        all.retain(|it| self.has(it.0));
        let looks = Vec::from_iter(
            all.iter()
                .map(|(name, last)| self.count(client, name, from, last)),
        );
        let counts: Vec<_> = stream::iter(looks).buffered(AT_ONCE).collect().await;
        self.counts = all.iter().map(|it| it.0.to_owned()).zip(counts).collect();
    }

    /// No request activates a tenant. An inactive one is taken to hold what the archive has of it.
    async fn count(
        &self,
        client: &Client,
        name: &str,
        from: &Path,
        last: &Entry,
    ) -> Result<Option<u64>> {
        let name = CollectionName::parse(self.aliases.get(name).map_or(name, String::as_str))?;
        if !self.with_tenants.contains(name.as_str()) {
            return client.count(&name, &Tenant::NONE).await.map(Some);
        }
        let (mut active, mut inactive, mut sum) = (Vec::new(), BTreeSet::new(), 0u64);
        for tenant in client.tenants(&name).await? {
            match tenant.status {
                TenantStatus::Hot => active.push(Tenant::named(&tenant.name)),
                _ => drop(inactive.insert(Tenant::named(&tenant.name))),
            }
        }
        for some in active.chunks(TENANTS_AT_ONCE) {
            let counts = client.counts_of(&name, some).await?;
            sum = counts.into_iter().fold(sum, u64::saturating_add);
            if sum > 0 && !is_loss(last.object_count, sum) {
                return Ok(None);
            }
        }
        if inactive.is_empty() {
            return Ok(Some(sum));
        }
        let path = from.join(&last.file);
        let Ok(archive) = apart(move || Archive::open(&path)).await else {
            return Ok(None);
        };
        let archived = archive
            .trailer()
            .into_iter()
            .flat_map(|it| &it.integrity.tenants);
        let hidden = archived.filter(|it| inactive.contains(&it.tenant));
        Ok(Some(
            hidden.map(|it| it.count).fold(sum, u64::saturating_add),
        ))
    }

    /// Leaves out the collections that a job has `blocked`.
    pub fn judge_shards(&self, client: &Client, blocked: &BTreeSet<String>) -> Vec<Finding> {
        let all = match &self.read_only {
            Ok(all) if all.is_empty() => return vec![Finding::fact("shards", "none is read-only")],
            Ok(all) => all,
            Err(error) if error.kind() == Kind::Unauthorised => {
                return vec![Finding::note(
                    "shards",
                    "not checked: the key lacks `read_tenants`",
                )];
            }
            Err(error) => {
                return vec![Finding::failure(
                    "shards",
                    error,
                    "read the log of the server",
                )];
            }
        };
        let problem = |(name, shards): (&String, &BTreeSet<String>)| {
            let named = Vec::from_iter(shards.iter().take(MOST_SHARDS).map(String::as_str));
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
                r#"free the server's disk if it is full, then run `curl -X PUT -H 'Content-Type: application/json' -d '{{"status":"READY"}}' {url}`, with your key"#
            );
            Finding::problem("shards", message, remedy).about(&[name])
        };
        all.iter()
            .filter(|(name, _)| !blocked.contains(*name))
            .map(problem)
            .collect()
    }
}

pub(super) fn describe(
    client: &Client,
    state: &Result<ServerState>,
    words: &RemedyWords,
) -> Finding {
    let health = format!(
        "then run `elysiactl health{}{}`",
        words.profile, words.server
    );
    match state {
        Err(error) if error.kind() == Kind::Exhausted => Finding::problem(
            "server",
            error.to_string(),
            format!("start the server or correct its address, {health}"),
        ),
        Err(error) => Finding::failure(
            "server",
            error,
            &format!("check the address and the key, {health}"),
        ),
        Ok(state) if state.unhealthy_nodes.is_empty() => {
            let count = counted(state.collections.len() as u64, "collection");
            Finding::fact(
                "server",
                format!("{}, Weaviate {}, {count}", client.address(), state.version),
            )
        }
        Ok(state) => {
            let nodes = few(&Vec::from_iter(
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
