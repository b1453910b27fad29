//! Which collections the user means by names and patterns.

use crate::commands;
use crate::commands::request::LeftOut;
use crate::commands::run::unlisted_collections::EarlierBackups;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::model::{CollectionName, Definition, Selector, is_meant, is_pattern};
use crate::printed;
use crate::session::Session;
use crate::weaviate::Connection;

/// The collections that a [`Selector`] matches on a server, and its patterns that match none.
pub(super) struct ChosenCollections {
    pub names: Vec<CollectionName>,
    /// All collections of the server, if the choice needed their list.
    pub existing: Option<Vec<CollectionName>>,
    /// The patterns that match no collection. The command must fail for each of them as it does for a missing name.
    pub unmatched: Vec<LeftOut>,
    /// Those of the `names` that earlier backups have saved, and that the key may no longer read.
    pub forbidden: Vec<CollectionName>,
}

/// The collections that are named or match a pattern, without the excluded ones. Fails if none is left.
pub(super) async fn choose_collections(
    session: &Session,
    connection: &Connection,
    choice: &Selector,
) -> Result<ChosenCollections> {
    choose_collections_to_save(session, connection, choice, None).await
}

/// Like [`choose_collections`], but a pattern also matches the collections of the `earlier` backups that the key may no
/// longer read.
pub(super) async fn choose_collections_to_save(
    session: &Session,
    connection: &Connection,
    choice: &Selector,
    earlier: Option<EarlierBackups>,
) -> Result<ChosenCollections> {
    let typed = choice.names.iter().filter(|it| !is_pattern(it));
    let typed = Vec::from_iter(typed.flat_map(|it| CollectionName::parse(it)));
    let mut idle = Vec::from_iter(choice.exclude.iter().filter(|it| !matches_any(it, &typed)));
    let needs_list = choice.all
        || choice.with_references
        || choice.names.iter().any(|it| is_pattern(it))
        || !idle.is_empty();
    let definitions = if needs_list {
        commands::definitions(session, connection).await?
    } else {
        Vec::new()
    };
    let there = definitions.iter().map(Definition::name);
    let mut there = there.collect::<Result<Vec<CollectionName>>>()?;
    let mut forbidden = Vec::new();
    if choice.has_pattern()
        && let Some(earlier) = earlier
    {
        let found = earlier.find_forbidden_collections(session, connection, choice, &there);
        forbidden = Box::pin(found).await?;
        there.extend(forbidden.iter().cloned());
    }

    idle.retain(|it| !matches_any(it, &there));
    for pattern in idle {
        let warning = format!("--exclude `{pattern}` matches no collection");
        session.reporter.event(&Event::Warning(&warning));
    }

    let mut names = Vec::new();
    let mut unmatched = Vec::new();
    for wanted in &choice.names {
        if !is_pattern(wanted) {
            names.push(CollectionName::parse(wanted)?);
        } else if matches_any(wanted, &there) {
            let matching = there.iter().filter(|it| is_meant(wanted, it.as_str()));
            names.extend(matching.cloned());
        } else {
            let error =
                Error::new(Kind::NotFound, format!("no collection matches `{wanted}`")).with_hint(
                    format!("run `{}` for a list of collections", printed::col_ls()),
                );
            unmatched.push(LeftOut::from_error(wanted, &error));
        }
    }
    if choice.all {
        names.extend(there.clone());
    }
    if choice.with_references {
        commands::add_referenced(&mut names, &definitions)?;
    }

    let mut seen = std::collections::HashSet::new();
    names.retain(|name| {
        seen.insert(name.clone())
            && !choice
                .exclude
                .iter()
                .any(|pattern| is_meant(pattern, name.as_str()))
    });

    if names.is_empty() {
        if let Some(first) = unmatched.first() {
            return Err(first.to_error());
        }
        let hint = if needs_list && there.is_empty() {
            "the server has no collections; if it should have some, check --url and --profile"
                .to_owned()
        } else {
            format!(
                "--exclude leaves none; run `{}` for a list of collections",
                printed::col_ls()
            )
        };
        return Err(Error::new(Kind::NotFound, "no collection is selected").with_hint(hint));
    }

    Ok(ChosenCollections {
        names,
        existing: needs_list.then_some(there),
        unmatched,
        forbidden,
    })
}

fn matches_any(pattern: &str, names: &[CollectionName]) -> bool {
    names.iter().any(|it| is_meant(pattern, it.as_str()))
}
