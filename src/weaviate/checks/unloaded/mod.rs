//! Recognises a collection that the server lists and has not loaded, and tells it from an outage and from a deletion.
//!
//! A shard whose files are damaged does not load, and the server is ready all the same (1.39). Without lazy loading, the
//! node then has no index of the whole collection: objects give 404 like deleted ones, and other requests say "non-existing
//! index". With lazy loading, only requests for that shard fail. In both cases a count may get no reply, because the node
//! keeps asking the damaged replica. A server that is still starting can look the same, so the error is transient.
//!
//! Only this module decides that a collection is listed but not loaded.

mod signs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::count::some_of;
use crate::error::{Error, Reaction, Result, Unloaded};
use crate::model::{CollectionName, Definition, Tenant};
use crate::printed::{PrintedCommand, Verb};
use crate::sync::erased;
use crate::weaviate::api::calls::{Collection, TenantStatus};
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::Reply;
use crate::weaviate::index::state::ShardIndexes;
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue};
pub(in crate::weaviate) use signs::UnloadedPart;

/// The time after which a count is slow. A count that takes longer may be waiting for a shard that does not load.
const SLOW_COUNT_THRESHOLD: Duration = Duration::from_secs(3);
/// The shortest time in which a server can restart. An index that it had within this time is still there.
const MIN_SERVER_RESTART_TIME: Duration = Duration::from_secs(2);
/// The maximum number of tenants that one check makes the server load.
const MAX_TENANTS_TO_LOAD: usize = 1_000;
const PARALLEL_REQUESTS: usize = 8;

/// The flags that a hint recommends for leaving out inactive tenants.
const SKIP_INACTIVE_ADVICE: &str = "with --skip-inactive and without --activate-tenants, and with --restart if a job is unfinished";
const UNLOADED_COLLECTION_HINT: &str = "let the server finish starting; if that does not help, a shard is \
                           damaged: copy the server's data folder, which may have writes that no \
                           archive holds";

#[derive(Deserialize)]
struct Nodes {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    #[serde(default)]
    name: String,
    #[serde(default)]
    status: String,
    shards: Option<Vec<Replica>>,
}

#[derive(Deserialize)]
struct Replica {
    #[serde(default)]
    class: String,
    #[serde(flatten)]
    shard: ShardIndexes,
}

impl Node {
    fn shards_of(&self, name: &CollectionName) -> impl Iterator<Item = &ShardIndexes> {
        let all = self.shards.iter().flatten();
        all.filter(move |it| it.class == name.as_str())
            .map(|it| &it.shard)
    }
}

/// What has shown that a collection is not loaded.
enum UnloadedEvidence {
    /// A node has no index of the collection.
    NoIndex,
    /// These shards have failed to load; with the server's words about the first one.
    Failed(Vec<String>, String),
    /// These shards stay unloaded on other nodes, although a count has asked for them.
    Silent(Vec<String>),
}

impl Client {
    /// The hint that tells the user what to try first if a collection is not loaded. Nothing may be deleted before
    /// these steps.
    pub(crate) const FIRST_STEPS_IF_UNLOADED: &str = UNLOADED_COLLECTION_HINT;

    /// From now on, a collection that is not loaded gives a permanent error.
    pub(crate) fn stop_waiting_for_shards(&self) {
        self.loading.is_final.store(true, Ordering::Relaxed);
    }

    /// Those of these collections of which a shard may not be loaded. Takes one request for all.
    pub(crate) async fn possibly_unloaded_collections(
        &self,
        all: Vec<CollectionName>,
    ) -> Result<Vec<CollectionName>> {
        let nodes = self.fetch_verbose_nodes("nodes").await?.unwrap_or_default();
        let mut seen: BTreeMap<&str, (BTreeSet<&str>, bool)> = BTreeMap::new();
        for node in &nodes {
            for replica in node.shards.iter().flatten() {
                let (holders, is_lazy) = seen.entry(&replica.class).or_default();
                holders.insert(&node.name);
                *is_lazy |= !replica.shard.is_loaded();
            }
        }
        let is_loaded = |name: &CollectionName| {
            let seen = seen.get(name.as_str());
            seen.is_some_and(|(holders, is_lazy)| holders.len() == nodes.len() && !is_lazy)
        };
        Ok(all.into_iter().filter(|it| !is_loaded(it)).collect())
    }

    /// Fails if the collection is listed and a node has not loaded one of the `chosen` tenants, or else one of the active
    /// ones. [`Tenant::NONE`] stands for a collection without tenants. The server is made to load them.
    pub(crate) fn expect_loaded<'a>(
        &'a self,
        name: &'a CollectionName,
        chosen: Option<&'a [Tenant]>,
    ) -> BoxFuture<'a, Result<()>> {
        erased(async move {
            let evidence = self.find_unloaded_evidence(name, chosen).await?;
            self.fail_as_unloaded_unless_deleted(name, evidence).await
        })
    }

    /// Fails if the collection is listed and the node has no index of it. The node then says that no object exists.
    pub(crate) fn require_collection_index<'a>(
        &'a self,
        name: &'a CollectionName,
    ) -> BoxFuture<'a, Result<()>> {
        erased(async move {
            let asked = self.age();
            if self.node_lacks_collection_index(name).await? == Some(true) {
                return self
                    .fail_as_unloaded_unless_deleted(name, Some(UnloadedEvidence::NoIndex))
                    .await;
            }
            self.loading.last_seen.lock().insert(name.clone(), asked);
            Ok(())
        })
    }

    /// Fails if these words of a node say that it has no index of a collection which is listed.
    pub(in crate::weaviate) async fn fail_on_missing_index_message(
        &self,
        said: &str,
    ) -> Result<()> {
        match signs::collection_without_index(said).map(CollectionName::parse) {
            Some(Ok(name)) => {
                self.fail_as_unloaded_unless_deleted(&name, Some(UnloadedEvidence::NoIndex))
                    .await
            }
            _ => Ok(()),
        }
    }

    /// Replaces the answer to a REST request by the error for a collection that is not loaded, if that is its cause.
    pub(in crate::weaviate) async fn explain_reply_if_unloaded(
        &self,
        path: &str,
        answer: Result<Reply>,
    ) -> Result<Reply> {
        let Some(Ok(name)) = signs::collection_in_path(path).map(CollectionName::parse) else {
            return answer;
        };
        let reply = match answer {
            Ok(reply) => reply,
            Err(error) => return Err(self.explain_error_if_unloaded(&name, error).await),
        };
        let mut evidence = UnloadedEvidence::from_message(&reply.server_message());
        if evidence.is_none() && reply.status == StatusCode::NOT_FOUND {
            let last_seen = self.loading.last_seen.lock().get(&name).copied();
            let is_stale = self.age() > last_seen.unwrap_or_default() + MIN_SERVER_RESTART_TIME;
            // A list gives 404 only if the index is missing.
            if path.starts_with("objects?")
                && self.node_lacks_collection_index(&name).await? != Some(false)
            {
                evidence = Some(UnloadedEvidence::NoIndex);
            } else if path.starts_with("objects/") && is_stale {
                self.require_collection_index(&name).await?;
            }
        }
        self.fail_as_unloaded_unless_deleted(&name, evidence)
            .await
            .map(|()| reply)
    }

    /// Like [`Client::explain_reply_if_unloaded`], for the error of a gRPC call. Searches and counts have the
    /// collection as the first field of their message.
    pub(in crate::weaviate) async fn explain_call_if_unloaded(
        &self,
        message: &[u8],
        error: Error,
    ) -> Error {
        let Some(Ok((1, WireValue::Bytes(name)))) = ProtobufFields::of(message).next() else {
            return error;
        };
        match CollectionName::parse(&String::from_utf8_lossy(name)) {
            Ok(name) => self.explain_error_if_unloaded(&name, error).await,
            Err(_) => error,
        }
    }

    /// Like [`Client::explain_reply_if_unloaded`], for any error about this collection that quotes the server.
    pub(in crate::weaviate) async fn explain_error_if_unloaded(
        &self,
        name: &CollectionName,
        error: Error,
    ) -> Error {
        if error.unloaded().is_some() {
            return error;
        }
        let evidence = UnloadedEvidence::from_message(error.message());
        let explained = self.fail_as_unloaded_unless_deleted(name, evidence).await;
        explained.err().unwrap_or(error)
    }

    /// Runs a count of these tenants, and ends it once it is known to wait for a shard that is not loaded.
    pub(in crate::weaviate) async fn count_or_fail_if_unloaded<T>(
        &self,
        name: &CollectionName,
        tenants: &[Tenant],
        count: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let cause = async || {
            let error = self.expect_loaded(name, Some(tenants)).await.err()?;
            error.unloaded().is_some().then_some(error)
        };
        let if_late = async {
            tokio::time::sleep(SLOW_COUNT_THRESHOLD).await;
            // The other replicas may still answer.
            let may_succeed = self.allows_degraded() && self.replication(name).is_some();
            if may_succeed && !self.loading.is_final.load(Ordering::Relaxed) {
                return None;
            }
            cause().await
        };
        let counted = tokio::select! {
            biased;
            counted = count => counted,
            Some(error) = if_late => Err(error),
        };
        match counted {
            Err(error) if error.is_time_out() => Err(cause().await.unwrap_or(error)),
            Err(error) => Err(self.explain_error_if_unloaded(name, error).await),
            counted => counted,
        }
    }

    async fn find_unloaded_evidence(
        &self,
        name: &CollectionName,
        chosen: Option<&[Tenant]>,
    ) -> Result<Option<UnloadedEvidence>> {
        if self.node_lacks_collection_index(name).await? == Some(true) {
            return Ok(Some(UnloadedEvidence::NoIndex));
        }
        let Collection::Found(definition) = self.collection(name).await? else {
            return Ok(None);
        };
        let reply = self
            .http
            .get_unchecked(&format!("nodes/{name}?output=verbose"))
            .await?;
        // One node without the index makes the whole list fail.
        if reply.status == StatusCode::NOT_FOUND && reply.server_message().starts_with("class \"") {
            return Ok(Some(UnloadedEvidence::NoIndex));
        }
        let (loaded, lazy) =
            loaded_and_unloaded_shards(&parse_nodes(&reply).unwrap_or_default(), name);
        let mut suspects = match chosen {
            Some(chosen) => chosen.to_vec(),
            None => self.active_tenants(name, &definition).await?,
        };
        suspects.retain(|tenant| match tenant.name() {
            Some(shard) => lazy.contains(shard) || !loaded.contains(shard),
            None => !lazy.is_empty() || loaded.is_empty(),
        });
        suspects.truncate(MAX_TENANTS_TO_LOAD);
        if let Some(evidence) = self.probe_tenant_loading(name, &suspects).await? {
            return Ok(Some(evidence));
        }
        if definition.replicas()? < 2 || lazy.is_empty() {
            return Ok(None);
        }
        self.probe_replica_loading(name, &suspects).await
    }

    async fn active_tenants(
        &self,
        name: &CollectionName,
        definition: &Definition,
    ) -> Result<Vec<Tenant>> {
        if !definition.has_tenants()? {
            return Ok(vec![Tenant::NONE]);
        }
        let mut all = self.tenants().list(name).await?;
        all.retain(|it| it.status == TenantStatus::Hot);
        Ok(all.iter().map(|it| Tenant::named(&it.name)).collect())
    }

    /// Lists one object of each of these tenants, which makes the server load one of its replicas. Returns evidence if
    /// a reply says that loading has failed.
    async fn probe_tenant_loading(
        &self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> Result<Option<UnloadedEvidence>> {
        let list = |tenant: &Tenant| {
            let tenant = tenant.name().map(|it| format!("&tenant={it}"));
            let path = format!("objects?class={name}&limit=1{}", tenant.unwrap_or_default());
            erased(async move {
                let reply = self.http.get_unchecked(&path).await?;
                let has_failed = !reply.status.is_success();
                Ok::<_, Error>(
                    has_failed
                        .then(|| UnloadedEvidence::from_message(&reply.server_message()))
                        .flatten(),
                )
            })
        };
        let lists = Vec::from_iter(tenants.iter().map(list));
        let found: Vec<_> = stream::iter(lists)
            .buffered(PARALLEL_REQUESTS)
            .try_collect()
            .await?;
        Ok(found.into_iter().flatten().reduce(|mut first, next| {
            if let (UnloadedEvidence::Failed(all, _), UnloadedEvidence::Failed(more, _)) =
                (&mut first, next)
            {
                all.extend(more);
            }
            first
        }))
    }

    /// Counts these tenants, which makes the server load every replica, and looks for shards that stay unloaded. No
    /// reply says why another node fails to load one, so a count that gets no answer is the only sign.
    async fn probe_replica_loading(
        &self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> Result<Option<UnloadedEvidence>> {
        let mut silent = Vec::new();
        for some in tenants.chunks(PARALLEL_REQUESTS) {
            let is_counted = |tenant: &Tenant| {
                let tenant = tenant.name().map(|it| format!("(tenant:\"{it}\")"));
                let query = format!(
                    "{{Aggregate{{{name}{}{{meta{{count}}}}}}}}",
                    tenant.unwrap_or_default()
                );
                let body = Some(json!({"query": query}).to_string().into());
                let count = self.http.send_with_rate_limit_retries(
                    &Method::POST,
                    "graphql",
                    body,
                    TimeoutKind::Read,
                );
                async {
                    tokio::time::timeout(SLOW_COUNT_THRESHOLD, count)
                        .await
                        .is_ok()
                }
            };
            let answers = futures_util::future::join_all(some.iter().map(is_counted)).await;
            for (tenant, has_answered) in some.iter().zip(answers) {
                if !has_answered {
                    silent.push(tenant);
                }
            }
            if !silent.is_empty() {
                break;
            }
        }

        if silent.is_empty() {
            return Ok(None);
        }

        let nodes = self.fetch_verbose_nodes(&format!("nodes/{name}")).await?;
        let (_, mut lazy) = loaded_and_unloaded_shards(&nodes.unwrap_or_default(), name);
        lazy.retain(|shard| {
            silent
                .iter()
                .any(|tenant| tenant.name().is_none_or(|name| name == shard))
        });
        Ok((!lazy.is_empty()).then(|| UnloadedEvidence::Silent(lazy.into_iter().collect())))
    }

    /// Whether the node has no index of the collection; `None` if the key may not ask.
    async fn node_lacks_collection_index(&self, name: &CollectionName) -> Result<Option<bool>> {
        // The name of a missing tenant keeps the server from loading any shard for this.
        let reply = self
            .http
            .get_unchecked(&format!("schema/{name}/shards?tenant=-"))
            .await?;
        let is_told = reply.status != StatusCode::FORBIDDEN;
        let is_missing = !reply.status.is_success()
            && UnloadedPart::of(&reply.server_message()) == Some(UnloadedPart::NoIndex);
        Ok(is_told.then_some(is_missing))
    }

    async fn fetch_verbose_nodes(&self, path: &str) -> Result<Option<Vec<Node>>> {
        Ok(parse_nodes(
            &self
                .http
                .get_unchecked(&format!("{path}?output=verbose"))
                .await?,
        ))
    }

    /// Fails with the error for this evidence, unless the collection was deleted.
    fn fail_as_unloaded_unless_deleted<'a>(
        &'a self,
        name: &'a CollectionName,
        evidence: Option<UnloadedEvidence>,
    ) -> BoxFuture<'a, Result<()>> {
        erased(async move {
            let Some(evidence) = evidence else {
                return Ok(());
            };

            let reply = self.http.get_unchecked(&format!("schema/{name}")).await?;
            if reply.status.is_server_error() {
                let address = self.address();
                let message = format!(
                    "{address} cannot tell whether `{name}` still exists: {}",
                    reply.status
                );
                return Err(Error::transient(message));
            }
            if !reply.status.is_success() {
                return Ok(());
            }
            let listed = Definition::parse(String::from_utf8_lossy(&reply.body).trim().to_owned());
            let Ok(definition) = listed else {
                return Ok(());
            };

            let has_tenants = definition.has_tenants()?;
            let name = definition.name()?;
            let nodes = self.fetch_verbose_nodes("nodes").await?;
            let nodes = nodes.unwrap_or_default();
            let tenants = match &evidence {
                UnloadedEvidence::Failed(shards, _) | UnloadedEvidence::Silent(shards)
                    if has_tenants =>
                {
                    shards.clone()
                }
                _ => Vec::new(),
            };

            let members = self.members().await?;
            // A key may be shown nodes without their shards.
            let is_shown = nodes.iter().any(|node| {
                node.shards
                    .as_ref()
                    .is_some_and(|shards| !shards.is_empty())
            });
            let is_known = members.are_all_up()
                && nodes.iter().all(|it| it.status == "HEALTHY")
                && (is_shown
                    || members.is_single() && matches!(evidence, UnloadedEvidence::NoIndex));
            let unloaded = Unloaded {
                server: self.address().to_owned(),
                collection: name.to_string(),
                is_whole: is_known
                    && tenants.is_empty()
                    && loaded_and_unloaded_shards(&nodes, &name).0.is_empty(),
                tenants,
            };

            let message = evidence.describe(&unloaded, &name, &nodes);
            let hint = match &evidence {
                UnloadedEvidence::Failed(_, said) if signs::says_restart_needed(said) => format!(
                    "restart the server, which still holds files from an earlier attempt to load `{name}`; if a restore has \
                     just created it, run `{}` before that, and afterwards the restore with --restart",
                    PrintedCommand::of(Verb::Remove, &name)
                ),
                _ => self.unloaded_recovery_hint(&unloaded, has_tenants),
            };
            let mut error = Error::transient(message).with_hint(hint);
            if self.loading.is_final.load(Ordering::Relaxed) {
                error = error.with_reaction(Reaction::Permanent);
            }
            Err(error.of_unloaded(Some(unloaded)))
        })
    }

    fn unloaded_recovery_hint(&self, unloaded: &Unloaded, has_tenants: bool) -> String {
        let way_back = format!(
            "`{}` and `elysiactl help -k recover#a-collection-is-not-loaded` show the way back",
            PrintedCommand::new(Verb::Status)
        );
        match self.deactivation_command(unloaded) {
            Some(command) => format!(
                "{UNLOADED_COLLECTION_HINT}; after {command}, backups and copies take the other tenants {SKIP_INACTIVE_ADVICE}; {way_back}"
            ),
            None if has_tenants => format!(
                "{UNLOADED_COLLECTION_HINT}; if the server's log names tenants, deactivate these and restart \
                 it, so that backups and copies take the others {SKIP_INACTIVE_ADVICE}; {way_back}"
            ),
            None => format!("{UNLOADED_COLLECTION_HINT}; then {way_back}"),
        }
    }

    /// The command that deactivates the tenants which do not load, between backticks; `None` if none is known.
    pub(crate) fn deactivation_command(&self, unloaded: &Unloaded) -> Option<String> {
        // The server changes at most 100 tenants in one request.
        let tenants = unloaded.tenants.iter().take(100);
        let body =
            Vec::from_iter(tenants.map(|it| json!({"name": it, "activityStatus": "INACTIVE"})));
        if body.is_empty() {
            return None;
        }
        let url = format!(
            "{}/v1/schema/{}/tenants",
            self.address(),
            unloaded.collection
        );
        let url = shlex::try_quote(&url).ok()?;
        Some(format!(
            "`curl -X PUT {url} -H 'Content-Type: application/json' -d '{}'`, with your key",
            json!(body)
        ))
    }
}

impl UnloadedEvidence {
    fn from_message(said: &str) -> Option<Self> {
        Some(match UnloadedPart::of(said)? {
            UnloadedPart::NoIndex => UnloadedEvidence::NoIndex,
            UnloadedPart::Shard(name) => {
                // What precedes the last of these words only repeats names.
                let why = said
                    .rsplit_once("init shard \"")
                    .and_then(|(_, rest)| rest.split_once(": "));
                UnloadedEvidence::Failed(
                    vec![name.to_owned()],
                    why.map_or(said, |(_, cause)| cause).to_owned(),
                )
            }
        })
    }

    fn describe(&self, unloaded: &Unloaded, name: &CollectionName, nodes: &[Node]) -> String {
        let named = |word: &str, names: &[String]| {
            let names = Vec::from_iter(names.iter().map(|it| format!("`{it}`")));
            let plural = if names.len() == 1 { "" } else { "s" };
            let names = some_of(&Vec::from_iter(names.iter().map(String::as_str)));
            format!("{word}{plural} {names}")
        };
        let shards = match self {
            UnloadedEvidence::NoIndex => &[][..],
            UnloadedEvidence::Failed(shards, _) | UnloadedEvidence::Silent(shards) => shards,
        };
        let what = match (shards, &unloaded.tenants[..]) {
            ([], _) => "it".to_owned(),
            (shards, []) => named("its shard", shards),
            (_, tenants) => named("its tenant", tenants),
        };
        let lacks_it = |node: &&Node| match shards {
            [] => node.shards_of(name).next().is_none(),
            _ => node
                .shards_of(name)
                .any(|it| !it.is_loaded() && shards.contains(&it.name)),
        };
        let lacking = Vec::from_iter(nodes.iter().filter(lacks_it).map(|it| it.name.clone()));
        let mut text = format!(
            "{} lists collection `{name}`, but has not loaded {what}",
            unloaded.server
        );
        if (1..nodes.len()).contains(&lacking.len()) {
            text += &format!(" on {}", named("node", &lacking));
        }
        if let UnloadedEvidence::Failed(_, why) = self {
            text += &format!(": {why}");
        }
        text
    }
}

fn parse_nodes(reply: &Reply) -> Option<Vec<Node>> {
    let listed: Nodes = serde_json::from_slice(&reply.body).ok()?;
    Some(listed.nodes)
}

/// The names of the shards of a collection that have a loaded replica, and of those that have one which is not loaded.
fn loaded_and_unloaded_shards(
    nodes: &[Node],
    name: &CollectionName,
) -> (BTreeSet<String>, BTreeSet<String>) {
    let names = |is_loaded: bool| {
        let all = nodes.iter().flat_map(|it| it.shards_of(name));
        all.filter(|it| it.is_loaded() == is_loaded)
            .map(|it| it.name.clone())
            .collect()
    };
    (names(true), names(false))
}
