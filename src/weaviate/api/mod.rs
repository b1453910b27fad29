//! The calls for everything except objects: schema, tenants, counts, cluster state, and the features of each server
//! version.

pub(super) mod access;
pub(super) mod aggregate;
pub(super) mod aliases;
pub(super) mod calls;
pub(super) mod count;
pub(super) mod features;
pub(super) mod incarnation;
mod node_shards;
pub(super) mod properties;
pub(super) mod quantization;
pub(super) mod restrictions;
pub(super) mod schema;
pub(super) mod schema_comparison;
mod settings;
pub(super) mod shards;
pub(super) mod tenant_lists;
pub(super) mod tenant_states;
pub(super) mod tenants;
