//! Refuses a mistyped `--exclude` if the command would overwrite the collection that was to be left out.
//!
//! A pattern may match nothing, and a sync runs unattended while collections come and go, so those get only a warning.

use crate::cli::flags::copy::CopyArgs;
use crate::cli::flags::limits::{merge_of_copy_overwrites, restore_overwrites};
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands;
use crate::error::{Kind, Result};
use crate::inventory::ChosenArchives;
use crate::model::{closest, is_meant, is_pattern};
use crate::session::Session;
use crate::weaviate::Connection;

/// Fails if the restore overwrites, and the server lacks one of the exclusions that no archive has matched.
pub(super) async fn refuse_unknown_exclusions_of_restore(
    session: &Session,
    server: &Connection,
    args: &RestoreArgs,
    chosen: &ChosenArchives,
) -> Result<()> {
    if !restore_overwrites(args) {
        return Ok(());
    }
    refuse_unknown_names(
        session,
        &[server],
        &chosen.unmatched_excludes,
        &chosen.collections,
    )
    .await
}

/// Fails if the copy is a merge that overwrites, and neither of its `servers` has one of the exclusions.
pub(super) async fn refuse_unknown_exclusions_of_copy(
    session: &Session,
    servers: [&Connection; 2],
    args: &CopyArgs,
    copied: &[String],
) -> Result<()> {
    if !merge_of_copy_overwrites(args) {
        return Ok(());
    }
    refuse_unknown_names(session, &servers, &args.exclude, copied).await
}

async fn refuse_unknown_names(
    session: &Session,
    servers: &[&Connection],
    excluded: &[String],
    selected: &[String],
) -> Result<()> {
    let mut unknown = Vec::from_iter(excluded.iter().filter(|it| !is_pattern(it)));
    for server in servers {
        if unknown.is_empty() {
            break;
        }
        let definitions = match commands::definitions(session, server).await {
            // A key that may not list collections cannot show that the name is right.
            Err(error) if error.kind() == Kind::Unauthorised => Vec::new(),
            listed => listed?,
        };
        for definition in definitions {
            let name = definition.name()?;
            unknown.retain(|it| !is_meant(it, name.as_str()));
        }
    }

    let Some(name) = unknown.first() else {
        return Ok(());
    };
    let hint = match closest(name, selected.iter().map(String::as_str)) {
        Some(meant) => {
            format!("did you mean --exclude {meant}? If not, remove `{name}` from --exclude")
        }
        None => format!("correct `{name}`, or remove it from --exclude"),
    };
    let message = format!("--exclude `{name}` names no collection, and this command overwrites");
    Err(usage_error_nothing_changed(message).with_hint(hint))
}
