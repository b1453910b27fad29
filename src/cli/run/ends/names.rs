//! The names of a copy: its sources, the target of each, and their aliases.

use std::collections::BTreeMap;

use crate::cli::flags::copy::CopyArgs;
use crate::cli::run::ends::SideArgument;
use crate::cli::run::several::choose_collections;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Selector};
use crate::session::Session;
use crate::weaviate::Connection;

/// The names of one collection of a copy: on the source, on the target, and of the alias to switch.
pub(super) struct SourceAndTargetNames {
    pub source: CollectionName,
    pub target: CollectionName,
    pub alias: Option<CollectionName>,
}

/// The source and the target of a copy as typed. With `--to` they name only servers.
pub(super) fn parse_source_and_target(args: &CopyArgs) -> Result<(SideArgument, SideArgument)> {
    if let (None, [source, target]) = (&args.to, &args.ends[..]) {
        if source.contains(['*', '?']) && !source.contains('/') {
            return Err(usage_error_nothing_changed(format!(
                "`{source}` is a pattern, which needs --to"
            ))
            .with_hint("name the target server with --to, or one collection as the source"));
        }
        return Ok((SideArgument::parse(source)?, SideArgument::parse(target)?));
    }
    let mut profiles = args.ends.iter().map(|end| split_profile_and_name(end).0);
    let source = profiles.next().flatten();
    if profiles.any(|other| other != source) {
        return Err(usage_error_nothing_changed(
            "the sources of one copy must be on the same server",
        )
        .with_hint("write the same profile in front of each name"));
    }
    let target = match args.to.as_deref() {
        Some(":") => source,
        Some(profile) if args.server.target_url.is_none() => profile.strip_suffix(':'),
        _ => None,
    };
    let server = |profile: Option<&str>| SideArgument::Server(profile.map(str::to_owned));
    Ok((server(source), server(target)))
}

/// True if the user has written the name of this collection, not only a pattern for it.
pub(super) fn is_named_literally(args: &CopyArgs, name: &CollectionName) -> bool {
    let is_it = |end: &String| {
        CollectionName::parse(split_profile_and_name(end).1).is_ok_and(|it| it == *name)
    };
    args.to.is_none() || args.ends.iter().any(is_it)
}

/// Splits `PROFILE:NAME` into the profile, if there is one, and the name or pattern of the collection.
fn split_profile_and_name(end: &str) -> (Option<&str>, &str) {
    end.split_once(':')
        .map_or((None, end), |(profile, name)| (Some(profile), name))
}

/// The collections to copy, sorted: the order in which they are named is no part of the job.
pub(super) async fn collections_to_copy(
    session: &Session,
    source: &Connection,
    args: &CopyArgs,
) -> Result<Vec<SourceAndTargetNames>> {
    let mut all = match parse_source_and_target(args)? {
        (SideArgument::Archive(path), _) | (_, SideArgument::Archive(path)) => {
            let message = format!("`{}` is not a collection", path.display());
            return Err(Error::new(Kind::Usage, message)
                .with_hint("use `elysiactl col backup` or `elysiactl col restore` for archives"));
        }
        (
            SideArgument::Collection { name: source, .. },
            SideArgument::Collection { name: target, .. },
        ) => {
            vec![SourceAndTargetNames {
                source,
                target,
                alias: None,
            }]
        }
        _ => select_copy_group(session, source, args).await?,
    };
    if all.len() > 1 && args.selection.subset.subset().ids.is_some() {
        return Err(usage_error_nothing_changed(
            "--ids selects objects of one collection, not of several",
        )
        .with_hint("run the command once for each collection"));
    }
    for typed in &args.changes.switch_alias {
        assign_switch_alias(&mut all, typed)?;
    }
    Ok(all)
}

async fn select_copy_group(
    session: &Session,
    source: &Connection,
    args: &CopyArgs,
) -> Result<Vec<SourceAndTargetNames>> {
    let patterns: Vec<String> = args
        .ends
        .iter()
        .map(|end| split_profile_and_name(end).1.to_owned())
        .collect();
    let choice = Selector {
        names: patterns,
        all: false,
        exclude: args.exclude.clone(),
        with_references: args.with_references,
    };
    let chosen = choose_collections(session, source, &choice).await?;
    // A copy is one job, which a missing name stops too.
    if let Some(pattern) = chosen.unmatched.first() {
        return Err(pattern.to_error());
    }
    let mut sources = chosen.names;
    sources.sort();

    let mut renames = BTreeMap::new();
    for typed in &args.names {
        let Some((old, new)) = typed.split_once('=') else {
            return Err(usage_error_nothing_changed(format!(
                "--name `{typed}` lacks the old name"
            ))
            .with_hint("write --name OLD=NEW"));
        };
        let old = CollectionName::parse(old.trim())?;
        if !sources.contains(&old) {
            return Err(not_a_source_error("--name", &old));
        }
        if renames.insert(old.clone(), new.trim().to_owned()).is_some() {
            return Err(usage_error_nothing_changed(format!(
                "--name renames `{old}` twice"
            )));
        }
    }

    let suffix = args.name_suffix.as_deref().unwrap_or_default();
    let names = |source: CollectionName| {
        let target = renames
            .remove(&source)
            .unwrap_or_else(|| format!("{source}{suffix}"));
        Ok(SourceAndTargetNames {
            source,
            target: CollectionName::parse(&target)?,
            alias: None,
        })
    };
    let mut all = sources
        .into_iter()
        .map(names)
        .collect::<Result<Vec<SourceAndTargetNames>>>()?;

    if args.to.as_deref() == Some(":") {
        // When the command is repeated, a pattern may match the targets of its first run.
        let renamed = all.iter().filter(|it| it.source != it.target);
        let targets: Vec<CollectionName> = renamed.map(|it| it.target.clone()).collect();
        all.retain(|it| is_named_literally(args, &it.source) || !targets.contains(&it.source));
    }
    Ok(all)
}

/// Parses a value of `--switch-alias`, `ALIAS` or `ALIAS=SOURCE`, and sets the alias of that collection in `all`.
/// Aliases follow the rules of collection names.
fn assign_switch_alias(all: &mut [SourceAndTargetNames], typed: &str) -> Result<()> {
    let (alias, source) = match (typed.split_once('='), &*all) {
        (Some((alias, source)), _) => (alias, CollectionName::parse(source)?),
        (None, [only]) => (typed, only.source.clone()),
        (None, _) => {
            return Err(usage_error_nothing_changed(format!(
                "--switch-alias `{typed}` does not name its collection"
            ))
            .with_hint(format!("write --switch-alias {typed}=SOURCE")));
        }
    };
    let alias = CollectionName::parse(alias)?;
    if all
        .iter()
        .any(|it| it.target == alias || it.alias.as_ref() == Some(&alias))
    {
        return Err(usage_error_nothing_changed(format!(
            "--switch-alias: `{alias}` is already the name of a target or of another alias"
        )));
    }
    let names = all.iter_mut().find(|names| names.source == source);
    let names = names.ok_or_else(|| not_a_source_error("--switch-alias", &source))?;
    match names.alias.replace(alias) {
        None => Ok(()),
        Some(_) => Err(usage_error_nothing_changed(format!(
            "--switch-alias names two aliases for `{source}`"
        ))),
    }
}

fn not_a_source_error(flag: &str, name: &CollectionName) -> Error {
    usage_error_nothing_changed(format!(
        "{flag}: collection `{name}` is not a source of this copy"
    ))
}
