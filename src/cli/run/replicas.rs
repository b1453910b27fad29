//! The flags about the replicas of a cluster, and the `node_urls` of a profile, which stand in for `--node-url`.

use crate::api::Limits;
use crate::cli::config::Purpose;
use crate::cli::flags::servers::{ConsistencyLevel, ReplicaFlags, TargetArgs};
use crate::cli::run::CommandContext;
use crate::cli::run::connect::{ServerChoice, override_node_addresses};
use crate::cli::run::ends::SideArgument;
use crate::cli::run::request::Connections;
use crate::compare::diff::End;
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

impl Connections {
    /// Gives `limits` the nodes that the profiles name, for each server whose nodes no flag and no earlier attempt has
    /// named.
    pub(super) fn add_nodes_of_profiles(&self, limits: &mut Limits) {
        let first = self.source.as_ref().unwrap_or(&self.main);
        if limits.replicas.node_urls.is_empty() {
            limits.replicas.node_urls.clone_from(&first.node_urls);
        }
        // A copy within one server gives its target the nodes of its source.
        let is_same_server = first.connection.url == self.main.connection.url;
        let shares_nodes = is_same_server && !limits.replicas.node_urls.is_empty();
        if self.source.is_some() && !shares_nodes && limits.target_node_urls.is_empty() {
            limits.target_node_urls.clone_from(&self.main.node_urls);
        }
    }
}

impl CommandContext {
    /// The replica settings that the profile has for one `end` of a comparison, which the user has typed as `word`.
    /// `target` has the `--target-…` flags that apply to this end.
    pub(super) fn replicas_of_profile(
        &self,
        word: &str,
        end: &End,
        target: &TargetArgs,
    ) -> Result<Replicas> {
        if matches!(end, End::Archive(_)) {
            return Ok(Replicas::default());
        }
        let written = SideArgument::parse(word)?;
        let server = ServerChoice {
            profile: written.profile(),
            target,
            headers: &[],
            purpose: Purpose::Read,
        };
        Ok(Replicas {
            node_urls: server.node_urls(&self.line.globals, &self.environment)?,
            ..Replicas::default()
        })
    }
}
