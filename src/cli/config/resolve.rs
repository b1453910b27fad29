//! Collects the sources of the settings: the profile, the URL, and the settings of weaviate-cli.

use super::address::Address;
use super::profile::{self, Profile};
use super::request::{ChosenProfile, Request};
use super::sources::SettingSources;
use super::weaviate_cli::{self, WeaviateCliSettings};
use super::{Origin, Settings, Sourced, places};
use crate::cli::flags::{Environment, env_file};
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Kind, Result};

pub(crate) const DEFAULT_PROFILE: &str = "default";

/// Resolves every setting and checks whether the command may use them. Reads config.toml, and weaviate-cli's settings
/// if there is neither a URL nor a profile. Reads no secrets.
pub fn resolve(request: Request<'_>) -> Result<Settings> {
    let chosen = choose_profile(&request)?;
    let given = url_from_flag_or_environment(&request)?;
    if !request.allows_two_addresses
        && let Some(url) = &given
    {
        refuse_ambiguous_server(&request, url, chosen.as_ref())?;
    }
    let fallback = match (&given, &chosen) {
        (None, None) => read_weaviate_cli_fallback(&request)?,
        (Some(url), None) if request.job.is_some_and(|job| job.uses_weaviate_cli) => {
            let is_same = |found: &WeaviateCliSettings| found.url.is_same_server(&url.value);
            read_weaviate_cli_fallback(&request)?.filter(is_same)
        }
        _ => None,
    };
    let is_named = |it: &ChosenProfile| it.name.origin != Origin::Default && it.address.is_some();
    let is_given = given.is_some() || chosen.as_ref().is_some_and(is_named);
    let from = SettingSources::new(request, given, chosen, fallback)?;
    let settings = from.resolve_settings()?;
    if !is_given {
        refuse_ignored_env_file_server(request.environment, &settings)?;
    }
    settings.allow(request.purpose)?;
    Ok(settings)
}

/// Refuses a default address if the file of `--env-file` names another server in variables that are not followed.
fn refuse_ignored_env_file_server(environment: &Environment, settings: &Settings) -> Result<()> {
    let (Some(path), Some(unfollowed)) = (
        environment.get(env_file::USED_PATH_VARIABLE),
        environment.get(env_file::IGNORED_SERVER_VARIABLE),
    ) else {
        return Ok(());
    };
    let mut words = unfollowed.split(' ');
    let variable = words.next().unwrap_or_default();
    let url = words.next();
    let grpc_url = words.next();
    let used = Address::parse(&settings.url.value)?;
    if url.is_some_and(|url| Address::parse(url).is_ok_and(|named| named.is_same_place(&used))) {
        return Ok(());
    }
    let hint = match (url, grpc_url) {
        (Some(url), Some(grpc_url)) => {
            format!("to use that server, pass --url {url} --grpc-url {grpc_url}")
        }
        (Some(url), None) => format!("to use that server, pass --url {url}"),
        (None, _) => "pass the address of the server with --url".to_owned(),
    };
    let message = format!(
        "`{path}` names its server with `{variable}`, which is not followed; the command would use {}",
        settings.address()
    );
    Err(usage_error_nothing_changed(message).with_hint(hint))
}

/// Refuses an address from the environment if the command names a profile or a file with another address.
fn refuse_ambiguous_server(
    request: &Request<'_>,
    url: &Sourced<Address>,
    chosen: Option<&ChosenProfile>,
) -> Result<()> {
    let Origin::Environment(variable) = &url.origin else {
        return Ok(());
    };
    let is_elsewhere = |it: &&ChosenProfile| {
        it.name.origin != Origin::Default
            && it
                .address
                .as_ref()
                .is_some_and(|own| !own.is_same_server(&url.value))
    };
    let other = match (
        chosen.filter(is_elsewhere),
        request.environment.get(env_file::OVERRIDDEN),
    ) {
        (Some(profile), _) => format!("profile `{}`", profile.name.value),
        (None, Some(path)) => format!("`{path}`"),
        (None, None) => return Ok(()),
    };
    Err(usage_error_nothing_changed(format!(
        "`{variable}` in the environment names {}, but {other} names another server",
        url.value
    ))
    .with_hint(format!("unset `{variable}` to use the other server")))
}

/// The named profile, or the default one, if it exists.
pub(crate) fn find_named_or_default_profile(
    name: Option<&str>,
    environment: &Environment,
) -> Result<Option<Profile>> {
    Ok(find_profile_and_names(name.unwrap_or(DEFAULT_PROFILE), environment)?.0)
}

/// Like [`find_named_or_default_profile`], but a name without a profile is an error.
pub(crate) fn require_profile_if_named(
    name: Option<&str>,
    environment: &Environment,
) -> Result<Profile> {
    match (
        find_profile_and_names(name.unwrap_or(DEFAULT_PROFILE), environment)?,
        name,
    ) {
        ((None, names), Some(name)) => Err(unknown_profile_error(name, &names, environment)),
        ((found, _), _) => Ok(found.unwrap_or_default()),
    }
}

/// The profile with this name, and the names of all.
fn find_profile_and_names(
    name: &str,
    environment: &Environment,
) -> Result<(Option<Profile>, Vec<String>)> {
    match places::config_file(environment) {
        Some(path) => profile::load_profile_and_names(&path, name, environment),
        None => Ok((None, Vec::new())),
    }
}

fn choose_profile(request: &Request<'_>) -> Result<Option<ChosenProfile>> {
    let (name, origin) = match &request.args.profile {
        Some(name) => (name.as_str(), request.origin_of_flag("profile")),
        // A job that started without a profile continues without one.
        None if request.job.is_some_and(|job| job.is_kept) => return Ok(None),
        None => (DEFAULT_PROFILE, Origin::Default),
    };
    match find_profile_and_names(name, request.environment)? {
        (Some(profile), _) => {
            let address = profile.url.as_deref().map(Address::parse).transpose()?;
            Ok(Some(ChosenProfile {
                name: Sourced {
                    value: name.to_owned(),
                    origin,
                },
                profile,
                address,
            }))
        }
        (None, _) if origin == Origin::Default => Ok(None),
        (None, names) => Err(unknown_profile_error(name, &names, request.environment)),
    }
}

fn unknown_profile_error(name: &str, names: &[String], environment: &Environment) -> Error {
    let hint = match (places::config_file(environment), names.is_empty()) {
        (Some(path), true) => format!(
            "profiles are defined in `{}` as `[profile.{name}]`",
            path.display()
        ),
        (Some(path), false) => format!("profiles in `{}`: {}", path.display(), names.join(", ")),
        (None, _) => "set HOME or XDG_CONFIG_HOME, so that config.toml can be found".to_owned(),
    };
    Error::new(Kind::Usage, format!("there is no profile `{name}`")).with_hint(hint)
}

fn url_from_flag_or_environment(request: &Request<'_>) -> Result<Option<Sourced<Address>>> {
    let typed = request.args.url.as_deref().map(|value| Sourced {
        value,
        origin: request.origin_of_flag("url"),
    });
    typed
        .or_else(|| request.first_set_variable(&["WEAVIATE_URL", "WCD_URL"]))
        .map(|url| {
            Ok(Sourced {
                value: Address::parse(url.value)?,
                origin: url.origin,
            })
        })
        .transpose()
}

fn read_weaviate_cli_fallback(request: &Request<'_>) -> Result<Option<WeaviateCliSettings>> {
    match places::weaviate_cli_file(request.environment) {
        Some(path) => weaviate_cli::read(&path),
        None => Ok(None),
    }
}
