//! The REST calls, answered like the real server.

pub(super) mod access;
pub(super) mod aliases;
pub(super) mod batch;
pub(super) mod batch_delete;
pub(super) mod filter;
pub(super) mod graphql;
pub(super) mod incoming;
pub(super) mod listing;
pub(super) mod meta;
pub(super) mod query;
pub(super) mod references;
pub(super) mod schema;
pub(super) mod single;
pub(super) mod tenants;
