//! Which collections the user means by names and patterns.

use crate::commands::{self, Session};
use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Definition, is_meant, matches_glob};
use crate::weaviate::Connection;

/// The flags that select collections.
pub(super) struct Choice<'a> {
    /// Names and patterns.
    pub names: &'a [String],
    pub all: bool,
    pub exclude: &'a [String],
    pub with_references: bool,
}

/// The result of a [`Choice`].
pub(super) struct ChosenCollections {
    pub names: Vec<CollectionName>,
    /// All collections of the server, if the choice needed their list.
    pub existing: Option<Vec<CollectionName>>,
}

/// The collections that are named or match a pattern, without the excluded ones.
pub(super) async fn choose(
    session: &Session,
    connection: &Connection,
    choice: Choice<'_>,
) -> Result<ChosenCollections> {
    let is_pattern = |name: &String| name.contains(['*', '?']);
    let needs_list = choice.all || choice.with_references || choice.names.iter().any(is_pattern);
    let definitions = match needs_list {
        true => commands::definitions(session, connection).await?,
        false => Vec::new(),
    };
    let there = definitions.iter().map(Definition::name);
    let there = there.collect::<Result<Vec<CollectionName>>>()?;
    let mut names: Vec<CollectionName> = Vec::new();
    for wanted in choice.names {
        let matching: Vec<CollectionName> = match is_pattern(wanted) {
            true => there
                .iter()
                .filter(|name| matches_glob(wanted, name.as_str()))
                .cloned()
                .collect(),
            false => vec![CollectionName::parse(wanted)?],
        };
        if matching.is_empty() {
            return Err(
                Error::new(Kind::NotFound, format!("no collection matches `{wanted}`"))
                    .with_hint("run `elysiactl col ls` for a list of collections"),
            );
        }
        names.extend(matching);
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
        let hint = match needs_list && there.is_empty() {
            true => {
                "the server has no collections; if it should have some, check --url and --profile"
            }
            false => "--exclude leaves none; run `elysiactl col ls` for a list of collections",
        };
        return Err(Error::new(Kind::NotFound, "no collection is selected").with_hint(hint));
    }
    let existing = needs_list.then_some(there);
    Ok(ChosenCollections { names, existing })
}
