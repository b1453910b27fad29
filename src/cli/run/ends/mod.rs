//! Commands with two ends, `col diff`, `col copy` and `col verify`: finds the server of each end.

pub(super) mod copy;
pub(super) mod diff;
mod names;
pub(super) mod verify;

use std::fmt;
use std::path::PathBuf;

use super::CommandContext;
use super::connect::{self, ResolvedConnection, ServerChoice};
use crate::cli::config::Purpose;
use crate::cli::flags::globals::HeaderArg;
use crate::cli::flags::servers::TargetArgs;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Result};
use crate::model::CollectionName;
use crate::storage::Destination;

/// One side of a copy or a comparison, as the user typed it.
pub(super) enum SideArgument {
    Archive(PathBuf),
    /// The server of several collections, by its profile.
    Server(Option<String>),
    Collection {
        profile: Option<String>,
        name: CollectionName,
    },
}

impl SideArgument {
    pub fn parse(text: &str) -> Result<Self> {
        let is_path = text.starts_with("file:") || text.contains('/');
        // An address of an unsupported kind is refused, with or without a slash.
        if is_path || Destination::parse(text).is_err() {
            let parsed = Destination::parse(text)?;
            return Ok(SideArgument::Archive(parsed.path().to_owned()));
        }
        let (profile, name) = match text.split_once(':') {
            Some((profile, name)) => (Some(profile.to_owned()), name),
            None => (None, text),
        };
        let name = CollectionName::parse(name).map_err(|error| {
            error.with_hint(format!(
                "write a collection as [PROFILE:]NAME, and the path of an archive with a `/`: ./{text}"
            ))
        })?;
        Ok(SideArgument::Collection { profile, name })
    }

    pub fn profile(&self) -> Option<&str> {
        match self {
            SideArgument::Archive(_) => None,
            SideArgument::Server(profile) | SideArgument::Collection { profile, .. } => {
                profile.as_deref()
            }
        }
    }
}

impl fmt::Display for SideArgument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SideArgument::Archive(path) => write!(f, "{}", path.display()),
            SideArgument::Collection {
                profile: Some(profile),
                name,
            } => write!(f, "{profile}:{name}"),
            SideArgument::Server(profile) => {
                write!(f, "{}:", profile.as_deref().unwrap_or_default())
            }
            SideArgument::Collection { name, .. } => write!(f, "{name}"),
        }
    }
}

/// The settings that only the second side of a copy or a comparison needs.
pub(super) struct SecondSideSettings<'a> {
    pub typed: &'a str,
    /// The profile of the first end, and that end as typed.
    pub first: Option<(&'a str, &'a str)>,
    /// The values of `--target-header`.
    pub headers: &'a [HeaderArg],
}

/// Connects to the server of one side of a copy or a comparison. That is the server of the side's profile; else that of
/// `--target-url` for the second side; else that of the flags, the environment or the default.
pub(super) struct SideConnector<'a> {
    pub run: &'a CommandContext,
    pub target: &'a TargetArgs,
}

impl SideConnector<'_> {
    /// Refuses a connection flag that applies to neither end, because it would be ignored.
    pub fn refuse_unused_connection_flags(&self, ends: &[&SideArgument]) -> Result<()> {
        let takes_flags = |(at, end): (usize, &&SideArgument)| {
            matches!(
                end,
                SideArgument::Collection { profile: None, .. } | SideArgument::Server(None)
            ) && (at == 0 || self.target.target_url.is_none())
        };
        if ends.iter().enumerate().any(takes_flags) {
            return Ok(());
        }
        let Some(flag) = connect::typed_server_flag(&self.run.line.globals) else {
            return Ok(());
        };
        Err(
            usage_error_nothing_changed(format!("--{flag} applies neither to A nor to B"))
                .with_hint(
                    "connection flags apply to a collection without a profile in front of its name",
                ),
        )
    }

    /// Connects to the server of a collection.
    pub fn connect(
        &self,
        written: &SideArgument,
        second: Option<SecondSideSettings<'_>>,
        purpose: Purpose,
    ) -> Result<ResolvedConnection> {
        let is_second = second.is_some();
        let no_flags = TargetArgs::default();
        let named = ServerChoice {
            profile: written.profile(),
            target: if is_second { self.target } else { &no_flags },
            headers: second.as_ref().map_or(&[][..], |it| it.headers),
            purpose,
        };
        if let (Some(profile), Some(_)) = (named.profile, &named.target.target_url) {
            return Err(ambiguous_server_error(
                &written.to_string(),
                &format!("profile `{profile}`"),
                "--target-url",
            )
            .with_hint("name the server either by profile or by URL"));
        }

        let connected = named.connect(&self.run.line.globals, &self.run.environment)?;
        self.run
            .screen
            .names
            .set_hint_replacements(&connected.connection, &connected.hints);

        if let Some(SecondSideSettings {
            typed,
            first: Some((profile, first)),
            ..
        }) = &second
            && connected.is_default
        {
            let url = &connected.connection.url;
            return Err(ambiguous_server_error(
                typed,
                &format!("profile `{profile}`, as for `{first}`"),
                &format!("the default {url}"),
            )
            .with_hint(format!(
                "write `{profile}:{typed}`, or pass --target-url {url}"
            )));
        }

        for warning in &connected.warnings {
            self.run.screen.warn(warning);
        }
        let side = if is_second { "B" } else { "A" };
        self.run.screen.name_origin_of(side, &connected.origin);
        Ok(connected)
    }
}

fn ambiguous_server_error(end: &str, one: &str, other: &str) -> Error {
    usage_error_nothing_changed(format!(
        "the server of `{end}` is ambiguous: either {one}, or {other}"
    ))
}
