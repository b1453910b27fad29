//! The connection of a resumed or cancelled job: as recorded by the job, independent of the environment.
//!
//! Only a typed `--url` changes the server, and the job's secrets are not sent there. A key from the environment is
//! used only if the job's key came from there and the environment is still about the job's server. Jobs of earlier
//! versions recorded only their address.

use std::collections::BTreeSet;

use secrecy::SecretString;

use super::super::config::address::Address;
use super::super::config::secrets::Header;
use super::super::config::{KeyScope, OfJob, Purpose};
use super::connect::{self, ResolvedConnection};
use crate::cli::flags::globals::HeaderArg;
use crate::cli::flags::{Environment, GlobalConnectionFlags};
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::Endpoint;
use crate::error::{Error, Kind, Result};
use crate::journal::{KeyFrom, Reached};

/// The connection flags whose values a resumed job takes from its record, and not from environment variables.
const RECORDED_CONNECTION_FLAGS: [&str; 9] = [
    "url",
    "grpc-url",
    "api-key-file",
    "token-file",
    "header",
    "profile",
    "ca-cert",
    "client-cert",
    "client-key",
];

pub(super) fn connect(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
    job: &Endpoint,
    purpose: Purpose,
) -> Result<ResolvedConnection> {
    let mut run = JobConnectionSettings {
        globals: globals.clone(),
        environment: environment.clone(),
        job: OfJob {
            id: job.id.to_string(),
            flags: BTreeSet::new(),
            is_kept: job.reached.is_some(),
            uses_weaviate_cli: false,
        },
    };
    match (&job.reached, &job.address) {
        (Some(reached), _) => run.use_recorded_connection(reached)?,
        (None, Some(address)) => run.use_address_of_legacy_job(address)?,
        (None, None) => {}
    }
    connect::connect(&run.globals, &run.environment, purpose, Some(&run.job))
}

struct JobConnectionSettings {
    globals: GlobalConnectionFlags,
    environment: Environment,
    job: OfJob,
}

impl JobConnectionSettings {
    fn use_recorded_connection(&mut self, reached: &Reached) -> Result<()> {
        // Checked before the flags from the environment are removed.
        let allowed = KeyScope::at(&self.environment, &reached.url)?;
        let headers_of_environment = self.clear_flags_set_by_environment();
        self.use_recorded_profile(reached)?;
        let is_moved = self.use_recorded_address(reached)?;
        if self.globals.connection.ca_cert.is_none() {
            self.globals.connection.ca_cert.clone_from(&reached.ca_cert);
            self.job.flags.insert("ca-cert");
        }
        let mut variable = None;
        if !is_moved {
            variable = self.use_recorded_key(reached, &allowed)?;
            let usable = if allowed.environment {
                headers_of_environment
            } else {
                None
            };
            self.use_recorded_headers(reached, usable.unwrap_or_default())?;
            self.use_recorded_certificate(reached);
        }
        let is_of_server = |name: &str| name.starts_with("WEAVIATE_") || name.starts_with("WCD_");
        self.environment = self
            .environment
            .without(|name| is_of_server(name) && variable.as_deref() != Some(name));
        Ok(())
    }

    /// Removes flags that were set by variables. Returns the headers among them.
    fn clear_flags_set_by_environment(&mut self) -> Option<Vec<HeaderArg>> {
        let mut headers = None;
        for flag in RECORDED_CONNECTION_FLAGS {
            if self.globals.variables.remove(flag).is_none() {
                continue;
            }
            let args = &mut self.globals.connection;
            match flag {
                "url" => args.url = None,
                "grpc-url" => args.grpc_url = None,
                "api-key-file" => args.api_key_file = None,
                "token-file" => args.token_file = None,
                "header" => headers = Some(std::mem::take(&mut args.headers)),
                "profile" => args.profile = None,
                "ca-cert" => args.ca_cert = None,
                "client-cert" => args.client_cert = None,
                _ => args.client_key = None,
            }
        }
        headers
    }

    fn use_recorded_profile(&mut self, reached: &Reached) -> Result<()> {
        let args = &mut self.globals.connection;
        if let Some(typed) = args
            .profile
            .as_ref()
            .filter(|typed| Some(*typed) != reached.profile.as_ref())
        {
            let began = match &reached.profile {
                Some(name) => format!("with profile `{name}`"),
                None => "without a profile".to_owned(),
            };
            return Err(Error::new(
                Kind::Mismatch,
                format!(
                    "job {} was started {began}, not with profile `{typed}`",
                    self.job.id
                ),
            )
            .with_kept("nothing was changed")
            .with_hint("leave --profile out; the job uses the connection of its first attempt"));
        }
        args.profile.clone_from(&reached.profile);
        self.job.flags.insert("profile");
        Ok(())
    }

    /// Uses the job's recorded addresses unless others are typed. Returns true if the user typed the address of another
    /// server.
    fn use_recorded_address(&mut self, reached: &Reached) -> Result<bool> {
        let args = &mut self.globals.connection;
        let is_moved = match &args.url {
            None => {
                args.url = Some(reached.url.clone());
                self.job.flags.insert("url");
                false
            }
            Some(typed) => !Address::parse(typed)?.is_same_server(&Address::parse(&reached.url)?),
        };
        if args.grpc_url.is_none() && !is_moved && reached.guessed_grpc_url().is_none() {
            args.grpc_url.clone_from(&reached.grpc_url);
            self.job.flags.insert("grpc-url");
        }
        Ok(is_moved)
    }

    /// Uses the job's recorded source of the API key, unless a key or token file is typed. Returns the variable with
    /// the key, if the key comes from the environment.
    fn use_recorded_key(
        &mut self,
        reached: &Reached,
        allowed: &KeyScope,
    ) -> Result<Option<String>> {
        let args = &mut self.globals.connection;
        if args.api_key_file.is_some() || args.token_file.is_some() {
            return Ok(None);
        }
        match &reached.key {
            KeyFrom::KeyFile(path) => {
                args.api_key_file = Some(path.clone());
                self.job.flags.insert("api-key-file");
            }
            KeyFrom::TokenFile(path) => {
                args.token_file = Some(path.clone());
                self.job.flags.insert("token-file");
            }
            KeyFrom::Variable(name) => {
                let is_allowed = match name.as_str() {
                    "WCD_API_KEY" => allowed.cloud,
                    _ => allowed.environment,
                };
                if self.environment.get(name).is_none() || !is_allowed {
                    return Err(self.missing_key_error(name, &reached.url));
                }
                return Ok(Some(name.clone()));
            }
            KeyFrom::WeaviateCli => self.job.uses_weaviate_cli = true,
            KeyFrom::Profile | KeyFrom::Nowhere => {}
        }
        Ok(None)
    }

    fn missing_key_error(&self, name: &str, url: &str) -> Error {
        let why = match self.environment.get(name) {
            None => "which is not set",
            Some(_) => "which now belongs to another server",
        };
        usage_error_nothing_changed(format!(
            "job {} needs the key in `{name}`, {why}",
            self.job.id
        ))
        .with_hint(format!(
            "set `{name}` for {url} as in the first attempt, or pass --api-key-file"
        ))
    }

    fn use_recorded_headers(
        &mut self,
        reached: &Reached,
        of_environment: Vec<HeaderArg>,
    ) -> Result<()> {
        let mut known = self.globals.connection.headers.clone();
        let mut names = Vec::new();
        for typed in &known {
            names.push(Header::parse(&typed.0)?.name.to_ascii_lowercase());
        }
        for kept in &reached.headers {
            if names.contains(&kept.name.to_ascii_lowercase()) {
                continue;
            }
            if let Some(file) = &kept.file {
                let text = format!("{}=@{}", kept.name, file.display());
                known.push(HeaderArg(SecretString::from(text)));
                continue;
            }
            let named = |header: &&HeaderArg| {
                Header::parse(&header.0)
                    .is_ok_and(|header| header.name.eq_ignore_ascii_case(&kept.name))
            };
            match of_environment.iter().find(named) {
                Some(header) => known.push(header.clone()),
                None => {
                    return Err(usage_error_nothing_changed(format!(
                        "job {} needs the header `{}`, whose value is not stored",
                        self.job.id, kept.name
                    ))
                    .with_hint(format!("pass --header '{}=@FILE'", kept.name)));
                }
            }
        }
        self.globals.connection.headers = known;
        Ok(())
    }

    fn use_recorded_certificate(&mut self, reached: &Reached) {
        let args = &mut self.globals.connection;
        if args.client_cert.is_none() && args.client_key.is_none() {
            args.client_cert.clone_from(&reached.client_cert);
            args.client_key.clone_from(&reached.client_key);
            self.job.flags.extend(["client-cert", "client-key"]);
        }
    }

    /// Chooses the server for a job of an earlier version, which recorded only its address.
    fn use_address_of_legacy_job(&mut self, address: &str) -> Result<()> {
        let args = &mut self.globals.connection;
        let variable = self.globals.variables.get("url").map(String::as_str);
        if args.url.is_some() && variable.is_none() {
            return Ok(());
        }
        let at = Address::parse(address)?;
        let set = ["ELYSIACTL_URL", "WEAVIATE_URL", "WCD_URL"]
            .into_iter()
            .find_map(|name| Some((name, self.environment.get(name)?)));
        if let Some((name, text)) = set
            && !Address::parse(text)?.is_same_server(&at)
        {
            return Err(Error::new(
                Kind::Mismatch,
                format!(
                    "job {} belongs to {address}, but `{name}` names another server",
                    self.job.id
                ),
            )
            .with_kept("nothing was changed")
            .with_hint(format!(
                "unset `{name}`, or pass the address of the job's server with --url"
            )));
        }
        args.url = Some(address.to_owned());
        self.globals.variables.remove("url");
        self.job.flags.insert("url");
        Ok(())
    }
}
