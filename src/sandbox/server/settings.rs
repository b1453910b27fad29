//! The settings of a sandbox server. On a real server they are environment variables.

use std::time::Duration;

use crate::weaviate::Capability;

/// The requests that the server accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// All.
    #[default]
    ReadWrite,
    /// Writes are refused with 503.
    ReadOnly,
    /// Reads are refused with 503.
    WriteOnly,
}

/// Limits that are reported with status 429 and `USAGE_LIMIT_EXCEEDED`; `None` means no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UsageLimits {
    /// Classes on the server.
    pub collections: Option<usize>,
    /// Objects on the server.
    pub objects: Option<usize>,
    /// Tenants in one class.
    pub tenants: Option<usize>,
}

/// The settings of a sandbox server. The default is a new server without keys, limits or restrictions.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The REST port on 127.0.0.1; 0 selects a free one.
    pub port: u16,
    /// The gRPC port on 127.0.0.1; 0 selects a free one.
    pub grpc_port: u16,
    /// The API key that every request needs; `None` allows anonymous access and refuses keys.
    pub api_key: Option<String>,
    /// The tenants that the key may read; `None` means all. Lists leave out the others without an error.
    pub readable_tenants: Option<&'static [&'static str]>,
    /// True if the key may not read aliases. Lists leave them out without an error.
    pub hides_aliases: bool,
    /// True if the node that has the shards is away and this server is another node.
    pub is_node_away: bool,
    /// The number of further nodes in the cluster, which are all away. Each has a replica of replicated shards.
    pub lost_nodes: usize,
    /// True if writes create missing classes and properties.
    pub auto_schema: bool,
    /// The maximum size of a page, and the maximum number of objects that one batch delete removes.
    pub query_maximum_results: usize,
    /// The page size of a listing without `limit`.
    pub query_defaults_limit: usize,
    /// Limits on classes, objects and tenants.
    pub usage_limits: UsageLimits,
    /// The allowed vector index types; empty allows all. The first one is the default.
    pub allowed_vector_index_types: Vec<String>,
    /// The default quantization of vectors: `rq`, `pq`, `bq` or `sq`; `None` means no quantization.
    pub default_quantization: Option<&'static str>,
    /// Read-only and write-only modes.
    pub mode: Mode,
    /// The vectorizers that classes may use. They compute nothing.
    pub modules: Vec<String>,
    /// The vectorizer of classes that name none, like `DEFAULT_VECTORIZER_MODULE`. It must be one of the modules.
    /// From 1.40 on, a server ignores it.
    pub default_vectorizer: Option<String>,
    /// True if the index of a named vector can be dropped.
    pub drop_vector_index: bool,
    /// True if classes may have a time to live.
    pub ttl_schedule: bool,
    /// False to refuse GraphQL, like `DISABLE_GRAPHQL`.
    pub graphql: bool,
    /// The version in the replies of `/v1/meta` and `/v1/nodes`.
    pub version: String,
    /// The maximum size of a gRPC message in both directions, in bytes, as `/v1/meta` reports it.
    pub grpc_max_message_size: u64,
    /// How long an idle REST connection is kept open. The real server closes it after 10 s, and never closes gRPC
    /// connections.
    pub idle_timeout: Option<Duration>,
}

impl Settings {
    /// True if a server of this version can do that.
    pub(in crate::sandbox) fn has(&self, capability: Capability) -> bool {
        capability.is_in(self.version.as_str())
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            port: 0,
            grpc_port: 0,
            api_key: None,
            readable_tenants: None,
            hides_aliases: false,
            is_node_away: false,
            lost_nodes: 0,
            auto_schema: true,
            query_maximum_results: 10_000,
            query_defaults_limit: 10,
            usage_limits: UsageLimits::default(),
            allowed_vector_index_types: Vec::new(),
            default_quantization: None,
            mode: Mode::ReadWrite,
            modules: Vec::new(),
            default_vectorizer: None,
            drop_vector_index: true,
            ttl_schedule: false,
            graphql: true,
            version: "1.41.3".to_owned(),
            grpc_max_message_size: 104_858_000,
            idle_timeout: Some(Duration::from_secs(10)),
        }
    }
}
