//! The checks before a server is used: permissions, replicas, readiness, loaded shards, and that REST and gRPC reach the same
//! server.

pub(super) mod endpoint_check;
pub(super) mod mode;
pub(super) mod permissions;
mod read_only;
pub(super) mod ready;
pub(super) mod replicas;
pub(super) mod unloaded;
