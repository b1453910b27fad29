//! What `status` asks the server.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};

use super::RemedyWords;
use super::finding::{Finding, few};
use crate::commands::inventory::quoted;
use crate::commands::live::read_only::{self, ReadOnlyShards};
use crate::commands::live::{lookup, permissions};
use crate::commands::restore::drill::is_scratch;
use crate::commands::session::Session;
use crate::count::counted;
use crate::error::{Kind, Result};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::Client;

/// The number of shards that one printed command sets ready.
const MOST_SHARDS: usize = 20;

/// The number of collections that are counted at the same time.
const AT_ONCE: usize = 8;

pub(super) struct ServerState {
    version: String,
    pub collections: BTreeSet<String>,
    /// The aliases that have archives, each with its collection.
    pub aliases: BTreeMap<String, String>,
    /// The objects of archived collections and aliases; `None` if they are in tenants, which may be inactive.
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
        let all = policy
            .run("list collections", || client.collections())
            .await?;
        let names = all
            .iter()
            .map(Definition::name)
            .collect::<Result<Vec<_>>>()?;
        let mut nodes = match policy.run("list nodes", || client.nodes()).await {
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

    /// Finds the aliases among these names. One that cannot be read does not count as a backup of its collection.
    pub async fn add_aliases(&mut self, client: &Client, names: Vec<&str>) {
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

    /// Counts those of these collections and aliases that exist.
    pub async fn add_counts(&mut self, client: &Client, mut names: Vec<&str>) {
        names.retain(|it| self.collections.contains(*it) || self.aliases.contains_key(*it));
        let looks = Vec::from_iter(names.iter().map(|name| self.count(client, name)));
        let counts: Vec<_> = stream::iter(looks).buffered(AT_ONCE).collect().await;
        self.counts = names.into_iter().map(str::to_owned).zip(counts).collect();
    }

    async fn count(&self, client: &Client, name: &str) -> Result<Option<u64>> {
        let name = CollectionName::parse(self.aliases.get(name).map_or(name, String::as_str))?;
        if self.with_tenants.contains(name.as_str()) {
            return Ok(client.tenants(&name).await?.is_empty().then_some(0));
        }
        client.count(&name, &Tenant::NONE).await.map(Some)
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
