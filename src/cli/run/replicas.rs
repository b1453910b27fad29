//! The flags about the replicas of a cluster.

use clap::ValueEnum as _;

use crate::cli::args::added::ConsistencyLevel;
use crate::cli::config::address::Address;
use crate::cli::run::Run;
use crate::error::Result;
use crate::weaviate::{Consistency, Replicas};

impl Run {
    /// `recorded` with what is typed or set by variables.
    pub(super) fn replicas(&self, recorded: Replicas) -> Result<Replicas> {
        let typed = self
            .line
            .given("consistency")
            .and_then(|mut values| values.pop());
        let level = typed.and_then(|word| ConsistencyLevel::from_str(word.to_str()?, true).ok());
        Ok(Replicas {
            node_urls: self.addresses("node_url")?.unwrap_or(recorded.node_urls),
            consistency: match level {
                Some(ConsistencyLevel::One) => Consistency::One,
                Some(ConsistencyLevel::Quorum) => Consistency::Quorum,
                Some(ConsistencyLevel::All) => Consistency::All,
                None => recorded.consistency,
            },
        })
    }

    /// The values of `--target-node-url`, if it is given.
    pub(super) fn target_node_urls(&self) -> Result<Option<Vec<String>>> {
        self.addresses("target_node_url")
    }

    /// Refuses an address with a secret before anything records it.
    fn addresses(&self, id: &str) -> Result<Option<Vec<String>>> {
        let checked =
            |text: std::ffi::OsString| Ok(Address::parse(&text.to_string_lossy())?.to_string());
        let all = self
            .line
            .given(id)
            .map(|values| values.into_iter().map(checked).collect());
        all.transpose()
    }
}
