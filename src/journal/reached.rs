//! The connection settings of a job. A later attempt uses them to reach the same server, even if its environment has
//! changed. They hold only the names of files and variables, never a key, a token or the value of a header.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::journal::store::record::other_version_error;
use crate::model::Address;

const VERSION: u8 = 1;

/// The connection settings of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    version: u8,
    /// The REST address.
    pub url: String,
    /// The gRPC address.
    pub grpc_url: Option<String>,
    /// True if the user has given a gRPC address that earlier releases would have guessed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_grpc_url_given: bool,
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
            is_grpc_url_given: false,
            origin: origin.to_owned(),
            profile: None,
            key: KeyFrom::Nowhere,
            headers: Vec::new(),
            ca_cert: None,
            client_cert: None,
            client_key: None,
        }
    }

    /// Records the gRPC address that this release uses.
    pub(crate) fn set_grpc_url(&mut self, grpc_url: Option<String>) {
        self.grpc_url = grpc_url;
        self.is_grpc_url_given = self.has_dropped_guess();
    }

    /// The gRPC address, if an earlier release may have guessed it and this one would not.
    pub(crate) fn guessed_grpc_url(&self) -> Option<&str> {
        let is_guessed = !self.is_grpc_url_given && self.has_dropped_guess();
        if is_guessed {
            self.grpc_url.as_deref()
        } else {
            None
        }
    }

    fn has_dropped_guess(&self) -> bool {
        let both = Address::parse(&self.url).ok().zip(self.grpc_url.as_ref());
        both.is_some_and(|(url, grpc_url)| url.is_dropped_guess(grpc_url))
    }
}

/// Fails if stored connection settings have another `version` than this release reads. Call this before their fields
/// are parsed.
pub(super) fn check_version(version: u64) -> Result<()> {
    if version == u64::from(VERSION) {
        Ok(())
    } else {
        Err(other_version_error("connections of jobs", version, VERSION))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_of_an_earlier_release_counts_as_guessed() {
        let usual = Some("http://db:50051".to_owned());
        let mut reached = Reached::at("http://db:8081", "flag --url");
        reached.grpc_url.clone_from(&usual);
        assert_eq!(reached.guessed_grpc_url(), usual.as_deref());
        reached.set_grpc_url(usual);
        let stored = serde_json::to_string(&reached).unwrap();
        let read: Reached = serde_json::from_str(&stored).unwrap();
        assert_eq!(read.guessed_grpc_url(), None);
    }
}
