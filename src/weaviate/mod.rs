//! The client for a Weaviate server, and the ends of jobs that read and write collections.
//!
//! All knowledge about Weaviate's routes, JSON formats and behaviour is in this module; `/v1` appears nowhere else.
//! Calls repeat only a request that a limit has refused. Otherwise an error tells how the caller may react, and the engine
//! or the verb retries. Comments about the server's behaviour name the version on which it was observed (1.40.0-dev unless
//! stated otherwise).
//!
//! The transport, `http` and `grpc`, imports nothing from `client`, `api` or `checks`, so it cannot call a check.
//! `client/parts.rs` lists the parts of the client.

mod api;
mod capabilities;
mod checks;
mod client;
mod delete;
#[cfg(test)]
mod fuzz_tests;
mod grpc;
mod hints;
mod http;
mod id_spelling;
mod index;
mod read;
mod references;
mod replicas;
#[cfg(test)]
mod retries;
mod tenant_memory;
mod wire;
mod write;

pub(crate) use api::calls::is_name_taken;
pub use api::calls::{Collection, Meta, TenantState, TenantStatus};
pub use api::features::{Fitted, Loss, version_numbers};
pub use api::incarnation::{Incarnation, Recognise};
pub use api::quantization::declining_quantization;
pub(crate) use api::restrictions::{refused_index_settings, reserved_suffix};
pub(crate) use api::schema::{
    CreationRequests, abandoned_vectors, creation_requests_with_final_settings, is_vectorless,
    stays_vectorless,
};
pub use api::schema::{
    automation, creatable, dropped_vectors, unindexed_vectors, with_automation,
    without_default_vectorizer,
};
pub(crate) use api::schema_comparison::abridged;
pub use api::schema_comparison::{SettingDifference, definition_holds, definitions_match};
pub use api::shards::{ShardState, ShardStatus, reports_refused_batches};
pub(crate) use capabilities::{Capability, NEWEST_TESTED};
pub(crate) use checks::mode::is_read_only_mode_error;
pub use client::Client;
pub(crate) use client::PreWriteCheck;
pub(crate) use client::contact::{SharedContact, new_client_for_comparison};
pub(crate) use client::groups::may_repeat_now;
pub(crate) use client::id_spellings::SharedIdSpelling;
pub use delete::eraser::{CollectionEraser, is_closed};
pub use delete::ids::IdSource;
pub use grpc::Method as GrpcMethod;
pub(crate) use hints::{CHECK_GRPC_URL_HINT, KEY_HINT, PASS_GRPC_URL_HINT, TOKEN_FILE_HINT};
pub use http::Role;
pub use http::connection::{Connection, Transport};
pub(crate) use http::group_pause::GroupPause;
pub use http::secret::{usable_header_value, usable_key};
pub(crate) use http::shared::SharedServerState;
pub(crate) use index::doubts::Doubts;
pub(crate) use index::flush::FlushIds;
pub(crate) use index::kinds::{CollectionIndexSettings, Index, VectorIndex};
pub(crate) use index::outages::Uptime;
pub(crate) use index::points::{Embedding, ObjectEmbeddings};
pub(crate) use index::quantizers::TrainableQuantizers;
pub(crate) use index::reindexer::Reindexer;
pub(crate) use index::search::{Hit, IndexQuery};
pub(crate) use index::state::ShardIndexes;
pub use read::page::{ReadPlan, Wanted};
pub use read::source::CollectionSource;
pub(crate) use read::source::ExistenceCheck;
pub(crate) use read::times::{MAX_CLOCK_SKEW_MS, TenantWriteCheck};
pub(crate) use references::with_multi_tenancy_enabled;
pub(crate) use references::{
    DeadListJudge, DeadListWay, ReferenceRenamer, is_inactive_tenant_message,
    is_missing_target_message,
};
pub use references::{
    ReferenceSink, referring, split_references, with_name, with_names, with_properties,
    without_references,
};
pub(crate) use replicas::gap::CountRound;
pub use replicas::options::{Consistency, Replicas};
pub(crate) use replicas::spread::ObjectChangeKind;
pub(crate) use replicas::state::Evidence;
pub(crate) use write::lookout::ConcurrentWriteLookout;
pub(crate) use write::model_errors::is_refused_by_model;
pub(crate) use write::reasons::is_search_length_mismatch;
pub use write::reasons::reason_of;
pub use write::request::Requirements;
pub use write::sink::CollectionSink;
