//! Flags for the nodes of a cluster, and for the second server of a command.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// The flags that say how the replicas of a collection are read.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Clusters")]
pub(crate) struct ReplicaFlags {
    /// Address of one node of the cluster; name every node to prove that all replicas were read
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub node_url: Vec<String>,
    /// How strictly to check that a read has missed no object of any replica [default: quorum]
    #[arg(long, value_enum, value_name = "LEVEL")]
    pub consistency: Option<ConsistencyLevel>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ConsistencyLevel {
    /// Believe the replica that answers
    One,
    /// Compare the replicas; warn if nothing proves that every object was read
    Quorum,
    /// Like quorum, but exit with 3 instead of warning
    All,
}

/// The `--target-…` flags: the server of the second side of a copy or a comparison, if it is not that of the first.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Server of B")]
pub struct TargetArgs {
    /// Address of B's server [default: that of B's profile, else the same as --url]
    #[arg(long, value_name = "URL", group = "target_server")]
    pub target_url: Option<String>,
    /// gRPC address of the target server [default: derived from --target-url]
    #[arg(long, value_name = "URL", requires = "target_server")]
    pub target_grpc_url: Option<String>,
    /// Read the API key for the target server from this file
    #[arg(long, value_name = "FILE")]
    pub target_api_key_file: Option<PathBuf>,
    /// Read an OIDC token for the target server from this file
    #[arg(long, value_name = "FILE", conflicts_with = "target_api_key_file")]
    pub target_token_file: Option<PathBuf>,
    /// Client certificate for the target server (PEM)
    #[arg(long, value_name = "FILE", requires = "target_client_key")]
    pub target_client_cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "target_client_cert")]
    pub target_client_key: Option<PathBuf>,
}

impl TargetArgs {
    /// The name of the first `--target-…` flag that was given; `None` if there is none.
    pub fn given(&self) -> Option<&'static str> {
        let flags = [
            ("--target-url", self.target_url.is_some()),
            ("--target-grpc-url", self.target_grpc_url.is_some()),
            ("--target-api-key-file", self.target_api_key_file.is_some()),
            ("--target-token-file", self.target_token_file.is_some()),
            ("--target-client-cert", self.target_client_cert.is_some()),
            ("--target-client-key", self.target_client_key.is_some()),
        ];
        let mut given = flags.into_iter().filter(|(_, is_given)| *is_given);
        given.next().map(|(flag, _)| flag)
    }
}
