//! The connection settings of a job. A later attempt uses them to reach the same server, even if its environment has
//! changed. They hold only the names of files and variables, never a key, a token or the value of a header.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::journal::store::record::other_version_error;

const VERSION: u8 = 1;

/// The connection settings of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    version: u8,
    /// The REST address.
    pub url: String,
    /// The gRPC address.
    pub grpc_url: Option<String>,
    /// The flag, variable or profile that the address came from, for display.
    pub origin: String,
    /// The profile that was used.
    pub profile: Option<String>,
    /// The source of the API key.
    pub key: KeyFrom,
    /// The HTTP headers that were sent in addition to those of the profile.
    pub headers: Vec<HeaderFrom>,
    /// The file of `--ca-cert`, with the certificates that the client trusts.
    pub ca_cert: Option<PathBuf>,
    /// The file of `--client-cert`, with the client's own certificate.
    pub client_cert: Option<PathBuf>,
    /// The file of `--client-key`, with the private key of the client's certificate.
    pub client_key: Option<PathBuf>,
}

/// The source of an API key or token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyFrom {
    /// No API key was used.
    #[default]
    Nowhere,
    /// A file with an API key.
    KeyFile(PathBuf),
    /// The token for the server was read from this file.
    TokenFile(PathBuf),
    /// The key comes from the environment variable with this name.
    Variable(String),
    /// The key comes from the profile, which names a command or a file.
    Profile,
    /// The key comes from the configuration of weaviate-cli.
    WeaviateCli,
}

/// A header and the source of its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderFrom {
    /// The name of the header.
    pub name: String,
    /// The file that holds the value; `None` if the value was typed or came from a variable. Such values are not
    /// stored.
    pub file: Option<PathBuf>,
}

impl Reached {
    /// Creates connection settings that have only the REST address `url`, which came from the setting `origin`.
    pub fn at(url: &str, origin: &str) -> Self {
        Reached {
            version: VERSION,
            url: url.to_owned(),
            grpc_url: None,
            origin: origin.to_owned(),
            profile: None,
            key: KeyFrom::Nowhere,
            headers: Vec::new(),
            ca_cert: None,
            client_cert: None,
            client_key: None,
        }
    }
}

/// Fails if stored connection settings have another `version` than this release reads. Call this before their fields
/// are parsed.
pub(super) fn check_version(version: u64) -> Result<()> {
    match version == u64::from(VERSION) {
        true => Ok(()),
        false => Err(other_version_error("connections of jobs", version, VERSION)),
    }
}
