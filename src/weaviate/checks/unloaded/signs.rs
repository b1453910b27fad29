//! The words in which a server says that it has not loaded a collection or a shard (1.27 to 1.39).

/// What a text of the server says is not loaded.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum UnloadedPart<'a> {
    /// The node has no index of the collection. It says the same of a collection that does not exist.
    NoIndex,
    /// The shard with this name has failed to load. A tenant's shard has the name of the tenant.
    Shard(&'a str),
}

const MISSING_INDEX_TEXTS: [&str; 3] = [
    "non-existing index",
    "could not find index for class",
    "cannot find index for",
];
/// The texts that precede the name of a shard in the server's errors about loading it.
const SHARD_NAME_PREFIXES: [&str; 2] = ["Unable to load shard ", "init shard "];
/// Texts in the server's errors for a shard that fails to load for a temporary reason. They say nothing about its
/// files.
const TRANSIENT_LOAD_ERRORS: [&str; 4] = [
    "memory pressure",
    "too many open files",
    "context canceled",
    "deadline exceeded",
];

/// True if these words say that the node still holds the files of a shard from an earlier attempt to load its collection. Only
/// a restart releases them (1.34).
pub(super) fn says_restart_needed(said: &str) -> bool {
    said.contains("bucket already registered")
}

impl<'a> UnloadedPart<'a> {
    pub fn of(said: &'a str) -> Option<Self> {
        if MISSING_INDEX_TEXTS.iter().any(|words| said.contains(words)) {
            return Some(UnloadedPart::NoIndex);
        }
        if TRANSIENT_LOAD_ERRORS
            .iter()
            .any(|words| said.contains(words))
        {
            return None;
        }
        let rest = SHARD_NAME_PREFIXES
            .iter()
            .find_map(|it| Some(said.split_once(it)?.1))?;
        let is_of_name = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
        let name = rest.split(|it| !is_of_name(it)).next()?;
        (!name.is_empty()).then_some(UnloadedPart::Shard(name))
    }
}

/// The collection of which a node says that it has no index.
pub(super) fn collection_without_index(said: &str) -> Option<&str> {
    let (_, rest) = said.split_once("non-existing index for ")?;
    let is_of_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    rest.split(|it| !is_of_name(it)).next()
}

/// The collection that a REST path is about.
pub(super) fn collection_in_path(path: &str) -> Option<&str> {
    let prefixes = ["schema/", "objects/", "objects?class="];
    let rest = prefixes.iter().find_map(|it| path.strip_prefix(it))?;
    rest.split(['/', '?', '&']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_texts_name_what_is_not_loaded() {
        let west = || Some(UnloadedPart::Shard("west"));
        for (said, sign) in [
            (
                "tried to browse non-existing index for Apple",
                Some(UnloadedPart::NoIndex),
            ),
            (
                r#"updating db: TYPE_UPDATE_TENANT: cannot find index for "Crate""#,
                Some(UnloadedPart::NoIndex),
            ),
            (
                concat!(
                    r#"shard west: get/init local shard "west", no shutdown: "#,
                    r#"LazyLoadShard::preventShutdown: Unable to load shard west: init shard "#,
                    r#""crate_west": create objects bucket"#,
                ),
                west(),
            ),
            (
                r#"init local shard "west" of index crate: init shard west of index crate: init shard "crate_west": create objects bucket"#,
                west(),
            ),
            ("Unable to load shard west: open: too many open files", None),
            (
                r#"init shard west of index crate: create id property: bucket "crate/west/lsm/property__id": bucket already registered"#,
                west(),
            ),
            ("memory pressure: cannot init shard", None),
            (r#"tenant not found: "west""#, None),
        ] {
            assert_eq!(UnloadedPart::of(said), sign, "{said}");
        }
    }
}
