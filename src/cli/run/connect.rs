//! Connects to the server, with the origin of each setting, and finds the state directory.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::config::address::Address;
use super::super::config::profile::Profile;
use super::super::config::secrets::Credential;
use super::super::config::{
    self, KeyScope, OfJob, Origin, Purpose, Request, Settings, Sourced, places,
};
use crate::cli::flags::globals::HeaderArg;
use crate::cli::flags::servers::TargetArgs;
use crate::cli::flags::{Environment, GlobalConnectionFlags, variable_name_for_flag};
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::Result;
use crate::journal::{Reached, StoreKind};
use crate::weaviate::{
    CHECK_GRPC_URL_HINT, Connection, KEY_HINT, PASS_GRPC_URL_HINT, TOKEN_FILE_HINT,
};

/// A connection with the origin of its address.
pub(super) struct ResolvedConnection {
    pub connection: Connection,
    /// The origin of the address, as text.
    pub origin: String,
    /// True if the address is the default.
    pub is_default: bool,
    /// What a job records about the connection.
    pub reached: Reached,
    /// The addresses that the profile has for the nodes of this server.
    pub node_urls: Vec<String>,
    /// Names that the profile protects.
    pub protect: Vec<String>,
    /// Warnings for the user, one sentence fragment each.
    pub warnings: Vec<String>,
    /// Maps the default wording of a hint to the wording that names the settings of this server.
    pub hints: BTreeMap<&'static str, String>,
}

impl ResolvedConnection {
    /// Lets hints name this profile as the place for the gRPC address.
    fn point_grpc_hints_to_profile(&mut self, name: &str) {
        let setting = format!("`grpc_url` in profile `{name}`");
        self.hints
            .insert(PASS_GRPC_URL_HINT, format!("as {setting}"));
        self.hints
            .insert(CHECK_GRPC_URL_HINT, format!("check {setting}"));
    }

    /// Makes the hints of connection errors name the `--target-…` flags, for the second server of a command.
    fn point_hints_to_target_flags(&mut self) {
        let hints = [
            (KEY_HINT, "pass a valid key with --target-api-key-file"),
            (TOKEN_FILE_HINT, "a token with --target-token-file"),
            (PASS_GRPC_URL_HINT, "with --target-grpc-url"),
            (CHECK_GRPC_URL_HINT, "check --target-grpc-url"),
        ];
        self.hints
            .extend(hints.map(|(usual, own)| (usual, own.to_owned())));
    }

    /// Lets hints say where to set the gRPC address for one server of a copy that is resumed by its id. The commands of
    /// `jobs` take no address for a job with two servers.
    pub fn set_resumed_copy_grpc_hints(&mut self, recorded: Option<&Reached>, flag: &str) {
        let is_of_profile = |it: &&Reached| {
            it.profile
                .clone()
                .is_some_and(|name| Origin::Profile(name).to_string() == it.origin)
        };
        match recorded
            .filter(is_of_profile)
            .and_then(|it| it.profile.as_ref())
        {
            Some(name) => self.point_grpc_hints_to_profile(name),
            None => {
                let words =
                    format!("as {flag} when you run `elysiactl col copy` again with --resume");
                self.hints.insert(PASS_GRPC_URL_HINT, words);
            }
        }
    }
}

/// The connection for a command with this purpose, which the profile may forbid. `job` is the resumed job, if any.
pub(super) fn connect(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
    purpose: Purpose,
    job: Option<&OfJob>,
) -> Result<ResolvedConnection> {
    connect_with_settings(
        resolve_settings(globals, environment, purpose, job)?,
        environment,
    )
}

/// The connection for a command that only reads, if it needs no question and no message. A key that comes from a command
/// may need a passphrase.
pub(super) fn connect_without_prompting(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
) -> Option<Connection> {
    let settings = resolve_settings(globals, environment, Purpose::Read, None).ok()?;
    let key = settings.credential.as_ref().map(|key| &key.value);
    if matches!(key, Some(Credential::Command(_))) {
        return None;
    }
    connect_with_settings(settings, environment)
        .ok()
        .map(|found| found.connection)
}

/// The hint that says where to correct or set the API key: the place from which these settings take it. A key in any
/// other place would be ignored.
fn api_key_location_hint(settings: &Settings, environment: &Environment) -> String {
    let reads_variable =
        || KeyScope::at(environment, &settings.url.value).is_ok_and(|it| it.environment);
    match (
        settings.credential.as_ref().map(|it| &it.origin),
        &settings.url.origin,
    ) {
        (Some(Origin::Profile(name)), _) => format!("correct the key of profile `{name}`"),
        (Some(Origin::Environment(name)), _) => format!("correct the key that `{name}` gives"),
        (Some(Origin::Flag(flag)), _) => format!("correct the key in the file of --{flag}"),
        (None, Origin::Profile(name)) => {
            format!("set `api_key_file` in profile `{name}` to a file with a valid key")
        }
        (None, Origin::Flag(_) | Origin::Environment(_) | Origin::Default) if reads_variable() => {
            KEY_HINT.to_owned()
        }
        _ => "pass a valid key with --api-key-file".to_owned(),
    }
}

fn connect_with_settings(
    settings: Settings,
    environment: &Environment,
) -> Result<ResolvedConnection> {
    Ok(ResolvedConnection {
        hints: BTreeMap::from([(KEY_HINT, api_key_location_hint(&settings, environment))]),
        reached: settings.reached(),
        node_urls: node_urls_of_profile(&settings, environment)?,
        connection: settings.connect()?,
        origin: settings.url.origin.to_string(),
        is_default: settings.url.origin == Origin::Default,
        protect: settings.protect,
        warnings: settings.warnings,
    })
}

/// The `node_urls` of the profile in `settings`; empty unless these settings reach the profile's own server. A profile
/// without `url` is about the server of the environment or the default one, and not about an address in a flag.
fn node_urls_of_profile(settings: &Settings, environment: &Environment) -> Result<Vec<String>> {
    let Some(name) = &settings.profile else {
        return Ok(Vec::new());
    };
    let profile = config::require_profile_if_named(Some(&name.value), environment)?;
    let is_own_server = match &profile.url {
        Some(url) => Address::parse(url)?.is_same_server(&Address::parse(&settings.url.value)?),
        None => !matches!(settings.url.origin, Origin::Flag(_) | Origin::Job(_)),
    };
    let mut nodes = Vec::new();
    if is_own_server {
        override_node_addresses(&mut nodes, &profile.node_urls)?;
    }
    Ok(nodes)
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

/// The settings that choose the server for one side of a copy or a comparison. A profile in front of the name, or
/// `--target-url`, decides the server and its key; other flags and the environment are then about another server and
/// are ignored.
pub(super) struct ServerChoice<'a> {
    /// The profile in front of the name.
    pub profile: Option<&'a str>,
    /// The flags about the server of the second end; without any for the first.
    pub target: &'a TargetArgs,
    /// Headers for the second end alone.
    pub headers: &'a [HeaderArg],
    pub purpose: Purpose,
}

impl ServerChoice<'_> {
    /// The flags and the variables that hold for this side.
    fn own_settings(
        &self,
        globals: &GlobalConnectionFlags,
        environment: &Environment,
    ) -> (GlobalConnectionFlags, Environment) {
        let mut globals = globals.clone();
        let mut environment = environment.clone();
        let target = self.target;
        if self.profile.is_some() || target.target_url.is_some() {
            environment = environment
                .without_server()
                .without(|name| name == "ELYSIACTL_URL");
            clear_server_flags(&mut globals);
        }

        let args = &mut globals.connection;
        if let Some(profile) = self.profile {
            args.profile = Some(profile.to_owned());
        }
        if let Some(url) = &target.target_url {
            args.url = Some(url.clone());
            args.grpc_url.clone_from(&target.target_grpc_url);
        }
        if target.target_api_key_file.is_some() || target.target_token_file.is_some() {
            args.api_key_file.clone_from(&target.target_api_key_file);
            args.token_file.clone_from(&target.target_token_file);
            globals.variables.remove("api-key-file");
            globals.variables.remove("token-file");
        }
        if !self.headers.is_empty() {
            // Those of a variable must not pass for typed ones, which go to any address.
            if globals.variables.remove("header").is_some() {
                args.headers.clear();
            }
            args.headers.extend_from_slice(self.headers);
        }
        if target.target_client_cert.is_some() {
            args.client_cert.clone_from(&target.target_client_cert);
            args.client_key.clone_from(&target.target_client_key);
        }
        (globals, environment)
    }

    /// The addresses that the profile has for the nodes of this side's server. Reads no secret.
    pub fn node_urls(
        &self,
        globals: &GlobalConnectionFlags,
        environment: &Environment,
    ) -> Result<Vec<String>> {
        let (globals, environment) = self.own_settings(globals, environment);
        let settings = resolve_settings(&globals, &environment, self.purpose, None)?;
        node_urls_of_profile(&settings, &environment)
    }

    pub fn connect(
        &self,
        globals: &GlobalConnectionFlags,
        environment: &Environment,
    ) -> Result<ResolvedConnection> {
        let (globals, environment) = self.own_settings(globals, environment);
        let mut connected = connect(&globals, &environment, self.purpose, None)?;
        if let Some(profile) = self.profile {
            connected.point_grpc_hints_to_profile(profile);
        } else if self.target.target_url.is_some() {
            connected.point_hints_to_target_flags();
        }

        match (self.profile, connected.is_default) {
            (Some(profile), true) => Err(usage_error_nothing_changed(format!(
                "profile `{profile}` has no `url`, so it names no server"
            ))
            .with_hint(format!(
                "add `url` to the profile, or leave `{profile}:` out and pass --url"
            ))),
            _ => Ok(connected),
        }
    }
}

/// Flags that are about one server: its address, and everything that is sent to it.
const SERVER_FLAGS: [&str; 8] = [
    "url",
    "grpc-url",
    "api-key-file",
    "token-file",
    "header",
    "profile",
    "client-cert",
    "client-key",
];

/// Clears the flags that are about one server, because a key must not be sent to a server that it does not belong to.
fn clear_server_flags(globals: &mut GlobalConnectionFlags) {
    for flag in SERVER_FLAGS {
        globals.variables.remove(flag);
    }
    let args = &mut globals.connection;
    args.url = None;
    args.grpc_url = None;
    args.profile = None;
    args.api_key_file = None;
    args.token_file = None;
    args.client_cert = None;
    args.client_key = None;
    args.headers.clear();
}

/// The first typed flag that is about a server.
pub(super) fn typed_server_flag(globals: &GlobalConnectionFlags) -> Option<&'static str> {
    let args = &globals.connection;
    let is_given = [
        args.url.is_some(),
        args.grpc_url.is_some(),
        args.api_key_file.is_some(),
        args.token_file.is_some(),
        !args.headers.is_empty(),
        args.profile.is_some(),
        args.client_cert.is_some(),
        args.client_key.is_some(),
    ];
    let typed = SERVER_FLAGS
        .into_iter()
        .zip(is_given)
        .filter(|(flag, is_given)| *is_given && !globals.variables.contains_key(*flag));
    typed.map(|(flag, _)| flag).next()
}

pub(super) fn resolve_settings(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
    purpose: Purpose,
    job: Option<&OfJob>,
) -> Result<Settings> {
    let args = &globals.connection;
    config::resolve(Request {
        args,
        variables: &globals.variables,
        environment,
        purpose,
        allows_two_addresses: globals.allows_two_addresses,
        job,
    })
}

fn state_dir_with_origin(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
) -> Result<Sourced<PathBuf>> {
    let origin = match globals.variables.get("state-dir") {
        Some(variable) => Origin::Environment(variable.clone()),
        None => Origin::Flag("state-dir"),
    };
    places::state_dir(globals.connection.state_dir.as_deref(), origin, environment)
}

/// The state directory.
pub(super) fn state_dir(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
) -> Result<PathBuf> {
    state_dir_with_origin(globals, environment).map(|found| found.value)
}

/// The state directory, if a flag or a variable has chosen it. Another shell finds the default by itself.
pub(super) fn explicit_state_dir(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
) -> Option<PathBuf> {
    let found = state_dir_with_origin(globals, environment).ok()?;
    (found.origin != Origin::Default)
        .then(|| std::path::absolute(&found.value).unwrap_or(found.value))
}

/// The journal format that `ELYSIACTL_JOURNAL_STORE` selects, or the default. The value `file` is a fallback in case
/// sled fails.
pub(super) fn journal_store(environment: &Environment) -> Result<StoreKind> {
    environment
        .get("ELYSIACTL_JOURNAL_STORE")
        .map_or(Ok(StoreKind::default()), StoreKind::parse)
}

/// Every setting with its value and origin, without secrets.
pub(super) fn setting_rows_with_origins(
    globals: &GlobalConnectionFlags,
    environment: &Environment,
    profile: &Profile,
) -> Result<Vec<Vec<String>>> {
    let settings = resolve_settings(globals, environment, Purpose::Read, None)?;
    let mut rows = config::settings_rows(
        &settings,
        state_dir_with_origin(globals, environment).ok().as_ref(),
    );
    let mut nodes = node_urls_of_profile(&settings, environment)?;
    if let Some(name) = settings.profile.map(|profile| profile.value) {
        if !nodes.is_empty() {
            let mut origin = Origin::Profile(name.clone());
            let variable = variable_name_for_flag("node-url");
            if let Some(value) = environment.get(&variable) {
                let typed = Vec::from_iter(value.split(',').map(str::to_owned));
                override_node_addresses(&mut nodes, &typed)?;
                origin = Origin::Environment(variable);
            }
            rows.push(["node-urls".to_owned(), nodes.join(", "), origin.to_string()]);
        }
        if profile.append_only {
            let origin = Origin::Profile(name.clone()).to_string();
            rows.push(["append-only".to_owned(), "yes".to_owned(), origin]);
        }
        rows.extend(
            profile
                .backup
                .iter()
                .flat_map(|it| it.rows(&name, environment)),
        );
    }
    Ok(rows.into_iter().map(Vec::from).collect())
}
