//! The REST calls. Each checks the format of its reply.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{CollectionName, Definition, Key, ObjectId, Tenant};
use crate::weaviate::api::restrictions::hint_for_schema_limit;
use crate::weaviate::api::schema_comparison::SettingDifference;
use crate::weaviate::checks::replicas::Shard;
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::Reply;
use crate::weaviate::replicas::options::ConsistencyLevel;
pub use crate::weaviate::tenant_memory::{TenantState, TenantStatus};

/// The server's information about itself.
#[derive(Clone, Debug, Deserialize)]
pub struct Meta {
    /// The version, such as `1.40.0`.
    pub version: String,
    /// The maximum size of a gRPC message, in bytes.
    #[serde(rename = "grpcMaxMessageSize")]
    pub grpc_max_message_size: Option<u64>,
    /// The enabled modules by name; `None` if the server does not report them.
    pub modules: Option<serde_json::Map<String, Value>>,
}

/// The earlier names that a server still accepts for its modules, each with the name that it lists (1.27 to 1.39).
const RENAMED_MODULES: [(&str, &str); 4] = [
    ("generative-palm", "generative-google"),
    ("text2vec-palm", "text2vec-google"),
    ("multi2vec-palm", "multi2vec-google"),
    ("text2colbert-jinaai", "text2multivec-jinaai"),
];

impl Meta {
    /// True if the server lists its modules, and this one is not among them under any of its names.
    pub(crate) fn lacks_module(&self, name: &str) -> bool {
        let renamed = RENAMED_MODULES.iter().filter(|(old, _)| *old == name);
        let mut names = renamed.map(|(_, listed)| *listed).chain([name]);
        let modules = self.modules.as_ref();
        modules.is_some_and(|all| !names.any(|it| all.contains_key(it)))
    }

    /// The major and minor version; `None` if the version has another form.
    pub fn version_numbers(&self) -> Option<(u32, u32)> {
        crate::weaviate::api::features::version_numbers(&self.version)
    }
}

/// The result of a request for a collection by name.
#[derive(Clone, Debug)]
pub enum Collection {
    /// The collection exists and has this definition.
    Found(Definition),
    /// The name is an alias of this collection.
    Alias(CollectionName),
    /// No collection or alias has the name.
    Missing,
}

/// The server's texts for an object in a tenant that the collection does not have (1.40: status 422).
const MISSING_TENANT_TEXTS: [&str; 3] = [
    "tenant not found",
    "has multi-tenancy enabled, but request was without tenant",
    "has multi-tenancy disabled, but request was with tenant",
];

impl Client {
    /// Fetches the server's version and limits. This is the first call of a run, so it also distinguishes an
    /// unreachable server from a refusal.
    pub async fn meta(&self) -> Result<Meta> {
        if let Some(meta) = self.reuse_cached_meta() {
            return Ok(meta);
        }
        let reply = self.get("meta").await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Err(self.http.missing_route_error(&reply));
        }
        let meta: Meta = self.parse("return its version", &reply)?;
        *self.version.lock() = meta.version.as_str().into();
        self.answers.meta.get_or_init(|| reply.body.clone());
        Ok(meta)
    }

    /// The reply that an earlier client got from [`Client::meta`]; `None` if there is none, or if it may be out of
    /// date.
    fn reuse_cached_meta(&self) -> Option<Meta> {
        let is_doubted = self.answers.are_doubted.load(Ordering::Relaxed);
        if !self.is_successor || is_doubted {
            return None;
        }
        let body = self.answers.meta.get()?;
        let meta: Meta = serde_json::from_slice(body).ok()?;
        *self.version.lock() = meta.version.as_str().into();
        Some(meta)
    }

    /// True if the server reports that it is ready.
    pub async fn is_ready(&self) -> bool {
        self.get(".well-known/ready")
            .await
            .is_ok_and(|reply| reply.status == StatusCode::OK)
    }

    /// The nodes of the cluster with their status.
    pub async fn nodes(&self) -> Result<Vec<(String, String)>> {
        #[derive(Deserialize)]
        struct Node {
            name: String,
            status: String,
        }
        #[derive(Deserialize)]
        struct Nodes {
            nodes: Vec<Node>,
        }
        let reply = self.get("nodes").await?;
        let nodes: Nodes = self.parse("list nodes", &reply)?;
        Ok(nodes
            .nodes
            .into_iter()
            .map(|node| (node.name, node.status))
            .collect())
    }

    /// The server's clock in Unix milliseconds; `None` if the reply has no time.
    pub async fn server_time(&self) -> Result<Option<i64>> {
        let reply = self.get("meta").await?;
        let since = reply
            .server_time
            .and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
        Ok(since.map(|since| since.as_millis() as i64))
    }

    /// Like [`Client::server_time`], as the last reply over REST has shown it.
    pub(crate) fn server_time_of_last_reply(&self) -> Option<i64> {
        let time = (*self.http.last_reply.lock())?;
        Some(time.duration_since(std::time::UNIX_EPOCH).ok()?.as_millis() as i64)
    }

    /// A time by the server's clock that is later than its last reply over REST, which shows only whole seconds.
    pub(crate) fn server_time_after_last_reply(&self) -> Option<i64> {
        self.server_time_of_last_reply().map(|time| time + 1_000)
    }

    /// The definition of a collection. The server resolves aliases, so an alias is reported as such.
    pub async fn collection(&self, name: &CollectionName) -> Result<Collection> {
        let reply = self.get(&format!("schema/{name}")).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(Collection::Missing);
        }
        self.expect_ok("show a schema", &reply)?;
        let definition = self.parse_and_record_definition(&reply)?;
        let real = definition.name()?;
        Ok(if real == *name {
            Collection::Found(definition)
        } else {
            Collection::Alias(real)
        })
    }

    /// The definitions of all collections, sorted by name.
    pub async fn collections(&self) -> Result<Vec<Definition>> {
        #[derive(Deserialize)]
        struct Schema {
            classes: Option<Vec<Definition>>,
        }
        let reply = self.get("schema").await?;
        let schema: Schema = self.parse("list collections", &reply)?;
        let mut named = Vec::new();
        for definition in schema.classes.unwrap_or_default() {
            named.push((definition.name()?, definition));
        }
        named.sort_by(|one, two| one.0.cmp(&two.0));
        Ok(named
            .into_iter()
            .map(|(_, definition)| definition)
            .collect())
    }

    /// Creates a collection and returns the definition that the server stored.
    pub async fn create(&self, definition: &Value) -> Result<Definition> {
        let reply = self.post("schema", definition).await?;
        self.expect_schema_accepted("create a collection", &reply, definition)?;
        let stored = self.parse_and_record_definition(&reply)?;
        self.replicated.note_new_collection(stored.name()?);
        self.replicated
            .update_from_definition(&stored)
            .map(|()| stored)
    }

    /// The difference in the background repair of replicas between the definition that was `asked` for and the one that
    /// this server has `made`, if any.
    pub(crate) fn async_replication_difference(
        &self,
        asked: &Definition,
        made: &Definition,
    ) -> Result<Option<SettingDifference>> {
        SettingDifference::in_async_replication(asked, made, &[self.version()])
    }

    /// Fails if the server has refused the definition, with a hint if one of its limits is the reason.
    fn expect_schema_accepted(&self, doing: &str, reply: &Reply, class: &Value) -> Result<()> {
        let accepted = self.expect_ok(doing, reply);
        accepted.map_err(|error| match hint_for_schema_limit(reply, class) {
            Some((option, hint)) => error.with_hint(hint).advising(&[option]),
            None => error,
        })
    }

    /// Changes the settings of a collection.
    pub async fn update(&self, name: &CollectionName, definition: &Value) -> Result<()> {
        let reply = self.put(&format!("schema/{name}"), definition).await?;
        self.expect_schema_accepted("change a collection", &reply, definition)?;
        // The reply contains the definition. An empty reply with status 200 means that nothing changed.
        self.parse_and_record_definition(&reply).map(drop)
    }

    /// Adds a property to a collection. False if a property with this name exists, whatever its type.
    pub async fn add_property(&self, name: &CollectionName, property: &Value) -> Result<bool> {
        let path = format!("schema/{name}/properties");
        let reply = self.post(&path, property).await?;
        let is_taken = reply.status == StatusCode::UNPROCESSABLE_ENTITY
            && reply.server_message().contains("conflict for property");
        if is_taken {
            return Ok(false);
        }
        self.expect_json("add a property", &reply)?;
        Ok(true)
    }

    /// Deletes a collection. A missing one is not an error, like for the server. An alias is not resolved, so nothing
    /// is deleted.
    pub async fn delete(&self, name: &CollectionName) -> Result<()> {
        let reply = self
            .send(
                Method::DELETE,
                &format!("schema/{name}"),
                None,
                TimeoutKind::Write,
            )
            .await?;
        self.expect_ok("delete a collection", &reply)
    }

    /// The shards of a collection, sorted by name, with all that the server says about them.
    pub(in crate::weaviate) async fn available_shards(
        &self,
        name: &CollectionName,
        replicas: usize,
    ) -> Result<Vec<Shard>> {
        let reply = self.get(&format!("schema/{name}/shards")).await?;
        let mut shards: Vec<Shard> = self.parse("list shards", &reply)?;
        self.require_shard_replicas_available(name, &shards, replicas)
            .await?;
        shards.sort_by(|one, two| one.name.cmp(&two.name));
        Ok(shards)
    }

    /// The next objects of a collection, as the server returned them.
    pub(in crate::weaviate) async fn fetch_raw_page(
        &self,
        of: &PageRequest<'_>,
        with_vectors: bool,
    ) -> Result<Bytes> {
        self.fetch_raw_page_with_timeout(TimeoutKind::Read, of, with_vectors)
            .await
    }

    pub(in crate::weaviate) async fn fetch_raw_page_with_timeout(
        &self,
        patience: TimeoutKind,
        of: &PageRequest<'_>,
        with_vectors: bool,
    ) -> Result<Bytes> {
        let reply = self
            .send(Method::GET, &of.path(with_vectors), None, patience)
            .await?;
        match reply.status {
            StatusCode::OK => Ok(reply.body),
            StatusCode::NOT_FOUND => Err(self.http.missing_collection_error(of.collection)),
            _ if reply
                .server_message()
                .contains("query maximum results exceeded") =>
            {
                Err(self
                    .http
                    .unexpected_reply_error("list objects", &reply)
                    .with_reaction(Reaction::TooLarge))
            }
            _ => Err(self.http.unexpected_reply_error("list objects", &reply)),
        }
    }

    /// Stores a batch and returns the reply, which the caller must evaluate. If the whole batch is refused, the error
    /// asks to split it.
    pub(in crate::weaviate) async fn post_batch(&self, body: Bytes) -> Result<Bytes> {
        self.post_batch_with_consistency(None, body).await
    }

    /// Like [`Client::post_batch`], at this consistency level; `None` is the server's default.
    pub(in crate::weaviate) async fn post_batch_with_consistency(
        &self,
        level: Option<ConsistencyLevel>,
        body: Bytes,
    ) -> Result<Bytes> {
        let query = level.map(|it| format!("?consistency_level={}", it.name()));
        let path = format!("batch/objects{}", query.unwrap_or_default());
        let reply = self
            .send(Method::POST, &path, Some(body), TimeoutKind::Write)
            .await?;
        match reply.status {
            StatusCode::OK => Ok(reply.body),
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Err(self
                .http
                .unexpected_reply_error("store a batch", &reply)
                .with_reaction(Reaction::Split)),
            _ => Err(self.http.unexpected_reply_error("store a batch", &reply)),
        }
    }

    /// One object, as the server returned it; `None` if it does not exist. `replicas` is the part of the query that says
    /// which replicas answer; without it a quorum does, and repairs the others.
    pub(in crate::weaviate) async fn fetch_raw_object(
        &self,
        of: ObjectRequest<'_>,
        replicas: &str,
    ) -> Result<Option<Bytes>> {
        let reply = self.get(&of.path(replicas)).await?;
        match reply.status {
            StatusCode::OK if !reply.body.is_empty() => Ok(Some(reply.body)),
            StatusCode::NOT_FOUND => Ok(None),
            // A missing tenant has no objects.
            _ if MISSING_TENANT_TEXTS
                .iter()
                .any(|words| reply.server_message().contains(words)) =>
            {
                Ok(None)
            }
            _ => Err(self.http.unexpected_reply_error("show an object", &reply)),
        }
    }

    pub(in crate::weaviate) async fn post(&self, path: &str, body: &Value) -> Result<Reply> {
        self.send_json(Method::POST, path, body, TimeoutKind::Write)
            .await
    }

    pub(in crate::weaviate) async fn put(&self, path: &str, body: &Value) -> Result<Reply> {
        self.send_json(Method::PUT, path, body, TimeoutKind::Write)
            .await
    }

    /// Sends a GraphQL request, which only reads.
    pub(in crate::weaviate) async fn graphql(&self, body: &Value) -> Result<Reply> {
        self.send_json(Method::POST, "graphql", body, TimeoutKind::Read)
            .await
    }

    /// Sends a GraphQL request. Returns `None` if GraphQL is not available to this client, which then sends no more.
    pub(in crate::weaviate) async fn graphql_unless_refused(
        &self,
        query: &Value,
    ) -> Result<Option<Reply>> {
        let is_refused = &self.count_methods.has_no_graphql;
        if is_refused.load(Ordering::Relaxed) {
            return Ok(None);
        }
        match self.graphql(query).await {
            Err(error) if is_forbidden(&error) => {}
            Ok(reply) if is_graphql_disabled(&reply) => {}
            reply => return reply.map(Some),
        }
        is_refused.store(true, Ordering::Relaxed);
        Ok(None)
    }

    /// Like [`Client::send`], with a JSON value as the body.
    pub(in crate::weaviate) async fn send_json(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        patience: TimeoutKind,
    ) -> Result<Reply> {
        self.send(method, path, Some(body.to_string().into()), patience)
            .await
    }

    pub(in crate::weaviate) fn expect_ok(&self, doing: &str, reply: &Reply) -> Result<()> {
        if reply.status.is_success() {
            Ok(())
        } else {
            Err(self.http.unexpected_reply_error(doing, reply))
        }
    }

    /// Fails unless the reply is a success with JSON, for calls whose reply repeats what was done. Status 200 without
    /// that content is not a success.
    pub(in crate::weaviate) fn expect_json(&self, doing: &str, reply: &Reply) -> Result<()> {
        let _: serde::de::IgnoredAny = self.parse(doing, reply)?;
        Ok(())
    }

    pub(in crate::weaviate) fn parse<T: DeserializeOwned>(
        &self,
        doing: &str,
        reply: &Reply,
    ) -> Result<T> {
        self.expect_ok(doing, reply)?;
        serde_json::from_slice(&reply.body)
            .map_err(|_| self.http.unexpected_reply_error(doing, reply))
    }

    fn parse_and_record_definition(&self, reply: &Reply) -> Result<Definition> {
        let text = String::from_utf8(reply.body.to_vec())
            .map_err(|_| self.http.unexpected_reply_error("show a schema", reply))?;
        let definition = Definition::parse(text.trim().to_owned())
            .map_err(|_| self.http.unexpected_reply_error("show a schema", reply))?;
        self.replicated.update_from_definition(&definition)?;
        Ok(definition)
    }
}

/// True if a request has failed for lack of a permission, which the other protocols may not need. GraphQL requires
/// permission to read all definitions (1.40).
fn is_forbidden(error: &Error) -> bool {
    error.kind() == Kind::Unauthorised
}

/// True if GraphQL was disabled by the operator, because of namespaces, or by a proxy.
fn is_graphql_disabled(reply: &Reply) -> bool {
    match reply.status {
        StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::GONE => true,
        StatusCode::UNPROCESSABLE_ENTITY => {
            reply.server_message().contains("graphql api is disabled")
        }
        _ => false,
    }
}

/// True if [`Client::create`] was refused because a collection or an alias has the name.
pub(crate) fn is_name_taken(error: &Error) -> bool {
    !error.is_transient() && error.message().contains("already exists")
}

/// A request for one object over REST.
#[derive(Clone, Copy)]
pub(in crate::weaviate) struct ObjectRequest<'a> {
    pub collection: &'a CollectionName,
    pub key: &'a Key,
    pub with_vectors: bool,
}

impl<'a> ObjectRequest<'a> {
    /// A request for the object with its vectors.
    pub fn including_vectors(collection: &'a CollectionName, key: &'a Key) -> Self {
        ObjectRequest {
            collection,
            key,
            with_vectors: true,
        }
    }

    /// A request for the smallest reply that has the object's creation and update times.
    pub fn for_timestamps(collection: &'a CollectionName, key: &'a Key) -> Self {
        ObjectRequest {
            collection,
            key,
            with_vectors: false,
        }
    }

    /// The REST path of the request. `more` is a further part of the query, or empty.
    pub fn path(&self, more: &str) -> String {
        let vectors = self.with_vectors.then(|| "include=vector".to_owned());
        let tenant = self.key.tenant.name().map(|name| format!("tenant={name}"));
        let more = (!more.is_empty()).then(|| more.to_owned());
        let query: Vec<String> = [vectors, tenant, more].into_iter().flatten().collect();
        let mark = if query.is_empty() { "" } else { "?" };
        format!(
            "objects/{}/{}{mark}{}",
            self.collection,
            self.key.id,
            query.join("&")
        )
    }
}

/// A request for a page of objects of one tenant, over REST or gRPC.
pub(in crate::weaviate) struct PageRequest<'a> {
    pub collection: &'a CollectionName,
    pub tenant: &'a Tenant,
    /// The id after which the page starts; `None` starts at the first possible id, including the nil id.
    pub after: Option<ObjectId>,
    pub limit: u32,
}

impl PageRequest<'_> {
    fn path(&self, with_vectors: bool) -> String {
        let after = self.after.map(|id| id.to_string()).unwrap_or_default();
        let mut path = format!(
            "objects?class={}&limit={}&after={after}",
            self.collection, self.limit
        );
        if with_vectors {
            path.push_str("&include=vector");
        }
        if let Some(tenant) = self.tenant.name() {
            // Tenant names consist of letters, digits, `_` and `-`, so they need no escaping.
            path.push_str("&tenant=");
            path.push_str(tenant);
        }
        path
    }
}
