//! What the names of files say about their collections.
//!
//! Export scripts write one file for each collection of a schema, and the objects in it name no collection. A folder is read
//! as one data set, so such files must not be in it together.

use std::collections::BTreeMap;

use crate::error::{Error, Kind, Remedy, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::model::CollectionName;

/// Finds the collection in `all` that `file` is named after, ignoring extensions and case. If several match, only the
/// exact spelling counts.
pub(super) fn collection_named_like<'a>(
    file: &str,
    all: &'a [CollectionName],
) -> Option<&'a CollectionName> {
    let stem = file.split('.').next()?;
    let exact = all.iter().find(|it| it.as_str() == stem);
    let mut similar = all
        .iter()
        .filter(|it| it.as_str().eq_ignore_ascii_case(stem));
    match (similar.next(), similar.next()) {
        (Some(only), None) => Some(only),
        _ => exact,
    }
}

/// The collection with the longest name that is a word of this path, as `Pear` is in `export_pear_01.csv`.
fn collection_named_in_path<'a>(
    path: &str,
    all: &'a [CollectionName],
) -> Option<&'a CollectionName> {
    let stem = path
        .rsplit_once('.')
        .map_or(path, |(stem, _)| stem)
        .to_lowercase();
    let is_word = |name: &&CollectionName| {
        stem.match_indices(&name.as_str().to_lowercase())
            .any(|(at, word)| {
                !stem[..at].ends_with(char::is_alphabetic)
                    && !stem[at + word.len()..].starts_with(char::is_alphabetic)
            })
    };
    let longest = all
        .iter()
        .filter(is_word)
        .max_by_key(|it| it.as_str().len());
    collection_named_like(path, all).or(longest)
}

/// Refuses the `paths` of one folder if they are named after several of these collections.
pub(super) fn refuse_mixed_collections<'a>(
    paths: impl Iterator<Item = &'a str>,
    all: &[CollectionName],
) -> Result<()> {
    let mut first_files = BTreeMap::new();
    for path in paths {
        if let Some(name) = collection_named_in_path(path, all) {
            first_files.entry(name).or_insert_with(|| path.to_owned());
        }
    }
    if first_files.len() < 2 {
        return Ok(());
    }
    let message = format!(
        "a folder is read as one collection, but its files are named after several collections of the schema: {}",
        list_first_names_for_message(first_files.values())
    );
    let are_namesakes = first_files
        .values()
        .all(|it| collection_named_like(it, all).is_some());
    let hint = if are_namesakes {
        "pass each file in the place of the folder; it goes to the collection whose name it has"
    } else {
        "pass each file in a command of its own, with the --name of its collection, and with --merge if that exists"
    };
    Err(Error::new(Kind::Incompatible, message)
        .with_nothing_written()
        .with_remedy(Remedy::DescribeFile, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_are_named_after_several_collections_are_refused() {
        let all = ["Pear", "Plum", "Pear_tree"].map(|it| CollectionName::parse(it).unwrap());
        for (paths, is_refused) in [
            ("Pear.jsonl Plum.jsonl", true),
            ("pear.csv.gz PLUM.csv.gz", true),
            ("export_Pear_01.csv export-plum2.csv", true),
            ("Pear/0.parquet Plum/0.parquet", true),
            ("Pear.csv Pear_tree_1.csv", true),
            ("Pear_1.csv Pear_2.csv more.csv", false),
            ("Pear_tree_1.csv Pear_tree_2.csv", false),
            ("pearl.csv plumber.csv", false),
        ] {
            let checked = refuse_mixed_collections(paths.split(' '), &all);
            assert_eq!(checked.is_err(), is_refused, "{paths}");
        }
    }
}
