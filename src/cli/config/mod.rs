//! The connection settings, each with its origin. Precedence: flag, environment, profile, default.
//!
//! Keys, headers, certificates and the gRPC address of a profile are used only with the profile's server. So a key is
//! never sent to another host because a flag or a variable changed the address. `access` and `protect` always apply.
//! Only [`Settings::connect`] reads secrets.

/// Server addresses.
pub mod address {
    pub use crate::model::address::Address;
}
pub(crate) mod backups;
pub(crate) mod edit;
#[cfg(test)]
mod fuzz_tests;
mod key_scope;
pub mod places;
pub mod profile;
mod request;
mod resolve;
pub mod secrets;
mod show;
mod sources;
mod weaviate_cli;

use std::fmt;
use std::path::{Path, PathBuf};

use secrecy::SecretString;

pub use key_scope::KeyScope;
pub use request::{OfJob, Request};
pub use resolve::resolve;
pub(crate) use resolve::{
    DEFAULT_PROFILE, find_named_or_default_profile, require_profile_if_named,
};
pub use show::settings_rows;

use crate::cli::flags::globals::Transport;
use crate::cli::flags::values::Timeouts;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::Result;
use crate::journal::{HeaderFrom, KeyFrom, Reached};
use crate::weaviate::{self, Connection};

/// The header with the cluster's URL. The vectorizer Weaviate Embeddings needs it, and the official clients send it.
const CLUSTER_HEADER: &str = "X-Weaviate-Cluster-Url";
use profile::Access;
pub use profile::HookSettings;
use secrets::{Credential, Header};

/// The origin of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A typed flag, without its hyphens.
    Flag(&'static str),
    /// An environment variable.
    Environment(String),
    /// A profile.
    Profile(String),
    /// The settings of weaviate-cli.
    WeaviateCli,
    /// The resumed or cancelled job.
    Job(String),
    /// Derived from the URL.
    Url,
    /// The default.
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Flag(name) => write!(f, "flag --{name}"),
            Origin::Environment(name) => write!(f, "environment {name}"),
            Origin::Profile(name) => write!(f, "profile {name}"),
            Origin::WeaviateCli => f.write_str("weaviate-cli, ~/.config/weaviate/config.json"),
            Origin::Job(id) => write!(f, "job {id}"),
            Origin::Url => f.write_str("from the URL"),
            Origin::Default => f.write_str("default"),
        }
    }
}

/// A value with its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sourced<T> {
    /// The value.
    pub value: T,
    /// Where the value was set.
    pub origin: Origin,
}

/// What a command does to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The command changes nothing.
    Read,
    /// The command adds something.
    Write,
    /// The command may delete or overwrite something: clear, rm, restore --merge.
    Destroy,
}

/// The settings for one server.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The address of REST.
    pub url: Sourced<String>,
    /// The address of gRPC; empty if it is neither given nor guessed.
    pub grpc_url: Sourced<String>,
    /// The key or the token.
    pub credential: Option<Sourced<Credential>>,
    /// Headers, each name once.
    pub headers: Vec<Sourced<Header>>,
    /// A certificate authority to trust in addition to the system's.
    pub ca_cert: Option<Sourced<PathBuf>>,
    /// The client certificate.
    pub client_cert: Option<Sourced<PathBuf>>,
    /// The private key of the client certificate.
    pub client_key: Option<Sourced<PathBuf>>,
    /// True if the server's certificate is not verified.
    pub insecure: Sourced<bool>,
    /// How long to wait for a server that does not answer.
    pub timeouts: Sourced<Timeouts>,
    /// The protocol for objects.
    pub transport: Sourced<Transport>,
    /// The profile in use.
    pub profile: Option<Sourced<String>>,
    /// What the profile allows.
    pub access: Access,
    /// Names that the profile protects.
    pub protect: Vec<String>,
    /// Warnings for the user, one sentence fragment each.
    pub warnings: Vec<String>,
}

impl Settings {
    /// The address with its origin, for plans and prompts: `http://localhost:8080 (default)`.
    pub fn address(&self) -> String {
        format!("{} ({})", self.url.value, self.url.origin)
    }

    fn known_grpc_url(&self) -> Option<String> {
        Some(self.grpc_url.value.clone()).filter(|it| !it.is_empty())
    }

    /// Fails if a command with this `purpose` is not allowed: a write with a read-only profile, or a deletion or
    /// overwrite at an address from weaviate-cli's settings.
    pub fn allow(&self, purpose: Purpose) -> Result<()> {
        if purpose != Purpose::Read && self.access == Access::Read {
            let name = self
                .profile
                .as_ref()
                .map_or("", |profile| profile.value.as_str());
            return Err(usage_error_nothing_changed(format!(
                "profile `{name}` allows only commands that read (`access = \"read\"`)"
            ))
            .with_hint(
                "change `access` in the profile, or start the command with another --profile",
            ));
        }
        if purpose == Purpose::Destroy && self.url.origin == Origin::WeaviateCli {
            return Err(usage_error_nothing_changed(format!("the address `{}` comes from the settings of weaviate-cli, which are not used to delete or overwrite data", self.url.value))
            .with_hint("pass --url or --profile"));
        }
        Ok(())
    }

    /// What a job records, so that a later run reaches the same server: names of files and variables, but no secrets.
    pub fn reached(&self) -> Reached {
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let path =
            |path: &Option<Sourced<PathBuf>>| path.as_ref().map(|path| absolute(&path.value));

        let key = match &self.credential {
            None => KeyFrom::Nowhere,
            Some(Sourced {
                origin: Origin::Profile(_),
                ..
            }) => KeyFrom::Profile,
            Some(Sourced {
                origin: Origin::WeaviateCli,
                ..
            }) => KeyFrom::WeaviateCli,
            Some(found) => match (&found.value, &found.origin) {
                (Credential::KeyFile(file), _) => KeyFrom::KeyFile(absolute(file)),
                (Credential::TokenFile(file), _) => KeyFrom::TokenFile(absolute(file)),
                (_, Origin::Environment(name)) => KeyFrom::Variable(name.clone()),
                _ => KeyFrom::Nowhere,
            },
        };

        let is_kept = |header: &&Sourced<Header>| {
            !matches!(header.origin, Origin::Profile(_) | Origin::WeaviateCli)
        };
        let headers = self
            .headers
            .iter()
            .filter(is_kept)
            .map(|header| HeaderFrom {
                name: header.value.name.clone(),
                file: header.value.file().map(|file| absolute(&file)),
            });

        let mut reached = Reached::at(&self.url.value, &self.url.origin.to_string());
        reached.set_grpc_url(self.known_grpc_url());
        reached.profile = self.profile.as_ref().map(|profile| profile.value.clone());
        reached.key = key;
        reached.headers = headers.collect();
        reached.ca_cert = path(&self.ca_cert);
        reached.client_cert = path(&self.client_cert);
        reached.client_key = path(&self.client_key);
        reached
    }

    /// Builds the connection and reads its secrets. May run the profile's `api_key_command`, which may ask for a
    /// passphrase.
    pub fn connect(&self) -> Result<Connection> {
        let credential = self.credential.as_ref().map(|credential| &credential.value);
        let headers = self
            .headers
            .iter()
            .map(|header| Ok((header.value.name.clone(), header.value.read()?)));
        let mut headers: Vec<(String, SecretString)> = headers.collect::<Result<_>>()?;
        let is_cluster = |(name, _): &(String, _)| name.eq_ignore_ascii_case(CLUSTER_HEADER);
        if let Some(url) = address::Address::parse(&self.url.value)?.cloud_url()
            && !headers.iter().any(is_cluster)
        {
            headers.push((CLUSTER_HEADER.to_owned(), url.into()));
        }

        let path = |path: &Option<Sourced<PathBuf>>| path.as_ref().map(|path| path.value.clone());
        let connection = Connection {
            url: self.url.value.clone(),
            grpc_url: self.known_grpc_url(),
            api_key: credential.map(Credential::read).transpose()?,
            key_file: credential.and_then(Credential::file).map(PathBuf::from),
            headers,
            ca_cert: path(&self.ca_cert),
            client_cert: path(&self.client_cert),
            client_key: path(&self.client_key),
            insecure: self.insecure.value,
            connect_timeout: self.timeouts.value.connect,
            read_timeout: self.timeouts.value.read,
            write_timeout: self.timeouts.value.write,
            transport: match self.transport.value {
                Transport::Auto => weaviate::Transport::Auto,
                Transport::Grpc => weaviate::Transport::Grpc,
                Transport::Rest => weaviate::Transport::Rest,
            },
            allow_degraded: false,
        };

        if let Some(source) = credential
            .filter(|it| !matches!(it, Credential::Key(_)))
            .cloned()
        {
            connection.renew_key_with(move || source.read().ok());
        }
        Ok(connection)
    }
}

#[cfg(test)]
mod tests;
