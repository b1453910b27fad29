//! The flags about the replicas of a cluster.

use crate::cli::config::address::Address;
use crate::cli::flags::servers::{ConsistencyLevel, ReplicaFlags};
use crate::error::Result;
use crate::weaviate::{Consistency, Replicas};

impl ReplicaFlags {
    /// Overrides the `recorded` replica settings with these flags.
    pub(super) fn applied_over(&self, mut recorded: Replicas) -> Result<Replicas> {
        override_node_addresses(&mut recorded.node_urls, &self.node_url)?;
        recorded.consistency = match self.consistency {
            Some(ConsistencyLevel::One) => Consistency::One,
            Some(ConsistencyLevel::Quorum) => Consistency::Quorum,
            Some(ConsistencyLevel::All) => Consistency::All,
            None => recorded.consistency,
        };
        Ok(recorded)
    }
}

/// Replaces the node addresses in `nodes` with the `typed` ones, if there are any. Refuses an address with a secret
/// before anything records it.
pub(super) fn override_node_addresses(nodes: &mut Vec<String>, typed: &[String]) -> Result<()> {
    if !typed.is_empty() {
        let checked = typed.iter().map(|it| Ok(Address::parse(it)?.to_string()));
        *nodes = checked.collect::<Result<_>>()?;
    }
    Ok(())
}
