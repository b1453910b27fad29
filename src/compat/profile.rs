//! A profile with the members that were released.

use std::path::{Path, PathBuf};

use crate::cli::config::find_named_or_default_profile;
use crate::cli::config::profile::{Access, HookSettings, load_profile_and_names};
use crate::cli::flags::Environment;
use crate::error::Result;

/// One profile. Relative paths start at the folder of config.toml, and `~/` at the home folder.
#[derive(Clone, Default)]
pub struct Profile {
    /// `url`
    pub url: Option<String>,
    /// `grpc_url`
    pub grpc_url: Option<String>,
    /// `api_key_file`
    pub api_key_file: Option<PathBuf>,
    /// `api_key_command`, for `sh -c`
    pub api_key_command: Option<String>,
    /// `token_file`
    pub token_file: Option<PathBuf>,
    /// `headers`: name and value; the file in `@FILE` is read later
    pub headers: Vec<(String, String)>,
    /// `ca_cert`
    pub ca_cert: Option<PathBuf>,
    /// `client_cert`
    pub client_cert: Option<PathBuf>,
    /// `client_key`
    pub client_key: Option<PathBuf>,
    /// `access`
    pub access: Access,
    /// `protect`: globs
    pub protect: Vec<String>,
    /// `hooks`
    pub hooks: HookSettings,
}

/// Reads the profile `name` from the file at `path`, and the names of all profiles. `None` if the file or the profile
/// does not exist. Every profile in the file is checked, so that mistakes are found early.
pub fn read(
    path: &Path,
    name: &str,
    environment: &Environment,
) -> Result<(Option<Profile>, Vec<String>)> {
    let (found, names) = load_profile_and_names(path, name, environment)?;
    let profile = found.map(|stored| Profile {
        url: stored.url,
        grpc_url: stored.grpc_url,
        api_key_file: stored.api_key_file,
        api_key_command: stored.api_key_command,
        token_file: stored.token_file,
        headers: stored.headers,
        ca_cert: stored.ca_cert,
        client_cert: stored.client_cert,
        client_key: stored.client_key,
        access: stored.access,
        protect: stored.protect,
        hooks: stored.hooks,
    });
    Ok((profile, names))
}

/// The hooks of the named profile, or of the default one. A profile that cannot be read has none: the command reports
/// the mistake when it connects.
pub fn hooks(profile: Option<&str>, environment: &Environment) -> Option<HookSettings> {
    Some(
        find_named_or_default_profile(profile, environment)
            .ok()??
            .hooks,
    )
}
