//! The data in memory: collections, tenants, objects and snapshots.

pub(super) mod access;
pub(super) mod class;
pub(super) mod cluster;
pub(super) mod indexes;
pub(super) mod memory;
pub(super) mod nearest;
pub(super) mod object;
pub(super) mod replicas;
pub(super) mod sample;
pub(super) mod shards;
pub(super) mod ttl;
