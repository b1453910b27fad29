//! `completions`, `man`, `sandbox`, `demo`.

use std::path::PathBuf;

use clap::Args;

/// The arguments of `completions`.
#[derive(Args, Clone, Debug)]
pub struct CompletionsArgs {
    /// The shell
    #[arg(value_name = "SHELL")]
    pub shell: clap_complete::Shell,
}

/// The arguments of `man`.
#[derive(Args, Clone, Debug)]
pub struct ManArgs {
    /// Command, such as `col backup` [default: elysiactl itself]
    #[arg(value_name = "COMMAND")]
    pub command: Vec<String>,
    /// Write the manual pages of all commands into this folder
    #[arg(long, value_name = "DIR", conflicts_with = "command")]
    pub output_dir: Option<PathBuf>,
}

/// The arguments of `sandbox`.
#[derive(Args, Clone, Debug)]
pub struct SandboxArgs {
    /// REST port on 127.0.0.1; 0 takes a free one
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    pub port: u16,
    /// gRPC port [default: 50051, or a free one with --port 0]
    #[arg(long, value_name = "PORT")]
    pub grpc_port: Option<u16>,
    /// Create a collection `Article` with this many objects
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub objects: usize,
    /// Dimensions of the vectors
    #[arg(long, value_name = "D", default_value_t = 128)]
    pub dims: usize,
}

/// The arguments of `demo`.
#[derive(Args, Clone, Debug)]
pub struct DemoArgs {
    /// Objects in the sample collection; a debug build halves the default
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    pub objects: usize,
    /// Keep the archive and the reports in this folder [default: a temporary folder, deleted at the end]
    #[arg(long, value_name = "DIR")]
    pub keep: Option<PathBuf>,
}
