//! Finds the archive that a user names on the command line: by its file name, by the start of its id, or as `latest`.
//!
//! A name that matches no archive or several is an error, with a hint on how to name one archive. Which archive is the
//! latest one of a collection is decided by `choice`, as for a restore.

use super::choice::{Choice, CollectionChoice, choose_archives_for_each_server};
use super::entry::Entry;
use super::history_key::{are_different_clusters, noun_for_clusters};
use super::holdings::Holdings;
use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::printed;

/// The index in `holdings.archives` of the archive that a user names with `wanted`, in any form that [`select`]
/// accepts. Archives that could not be opened are not found.
pub(crate) fn find_archive_named_by_user(holdings: &Holdings, wanted: &str) -> Result<usize> {
    let mut opened = Vec::from_iter(0..holdings.archives.len());
    opened.retain(|at| holdings.archives[*at].could_be_opened());
    let entries = || {
        opened
            .iter()
            .map(|at| (*at, holdings.entry_of_archive(*at)))
    };
    if let Some((place, _)) = entries().find(|(_, entry)| entry.file == wanted) {
        return Ok(place);
    }
    let name = match wanted {
        "latest" => Some(sole_collection_of_archives(
            entries().map(|(_, entry)| entry),
        )?),
        _ => wanted.strip_prefix("latest:"),
    };
    if let Some(name) = name {
        return find_latest_archive(&choose_archives_for_each_server(holdings), name)
            .map(|(_, _, place)| place);
    }
    let found = entries().filter(|(_, entry)| !wanted.is_empty() && entry.id.starts_with(wanted));
    match Vec::from_iter(found)[..] {
        [(place, _)] => Ok(place),
        [] => Err(archive_not_found_error(format!(
            "there is no archive `{wanted}`"
        ))),
        [(_, first), (_, second), ..] => Err(Error::new(
            Kind::Usage,
            format!(
                "`{wanted}` matches several archives, such as `{}` and `{}`",
                first.file, second.file
            ),
        )
        .with_hint("type more characters of the id, or the name of the file")),
    }
}

/// The collection that all `entries` belong to, which a plain `latest` refers to. Fails if there is no entry, or if
/// they belong to several collections.
fn sole_collection_of_archives<'a>(
    mut entries: impl Iterator<Item = &'a Entry>,
) -> Result<&'a str> {
    let first = entries.next();
    let first = first.ok_or_else(|| archive_not_found_error("there is no archive".to_owned()))?;
    let one = first.collection.as_str();
    match entries.find(|it| it.collection != one) {
        None => Ok(one),
        Some(Entry { collection, .. }) => Err(Error::new(
            Kind::Usage,
            format!("`latest` is ambiguous: there are archives of `{one}` and of `{collection}`"),
        )
        .with_hint(format!("name the collection: latest:{one}"))),
    }
}

/// Finds the newest usable archive of the collection or alias `name`. Returns the choice for its server, the choice for
/// its collection, and the index of the archive. Fails if there is no such archive, or if several servers have one.
pub(crate) fn find_latest_archive<'c, 'a>(
    choices: &'c [Choice<'a>],
    name: &str,
) -> Result<(&'c Choice<'a>, &'c CollectionChoice<'a>, usize)> {
    let parsed = CollectionName::parse(name);
    let name = parsed.as_ref().map_or(name, CollectionName::as_str);
    let known = Vec::from_iter(
        choices
            .iter()
            .flat_map(|it| Some((it, it.collection_by_name_or_alias(name)?))),
    );
    if known.iter().all(|(_, chosen)| chosen.archives.is_empty()) {
        return Err(archive_not_found_error(format!(
            "there is no archive of `{name}`"
        )));
    }

    let with_latest = known
        .iter()
        .flat_map(|&(choice, chosen)| Some((choice, chosen, chosen.newest?)));
    let mut found = Vec::from_iter(with_latest);
    found.sort_by_key(|&(choice, _, place)| {
        choice
            .holdings
            .timeline
            .chronological_sort_key_of_archive(place)
    });
    let Some((choice, chosen, place)) = found.pop() else {
        return Err(archive_not_found_error(format!(
            "there is no complete archive of `{name}`"
        )));
    };

    let holdings = choice.holdings;
    let own = holdings.entry_of_archive(place);
    let others = found.iter().flat_map(|(_, other, _)| &other.archives);
    let others = others
        .map(|at| &holdings.archives[*at])
        .filter(|it| it.is_usable_for_restore());
    let mut others = others.map(|it| &it.entry);
    // Archives of earlier releases do not name their cluster, so they cause no ambiguity.
    match others.rfind(|it| are_different_clusters(&it.cluster, &own.cluster)) {
        None => Ok((choice, chosen, place)),
        Some(other) => Err(Error::new(
            Kind::Usage,
            format!(
                "`{name}` was backed up from several {}: {} and {}",
                noun_for_clusters(&[&own.cluster, &other.cluster]),
                own.cluster,
                other.cluster
            ),
        )
        .with_hint(format!(
            "name the archive by its id: {} (from {}), or {} (from {})",
            own.id, own.cluster, other.id, other.cluster
        ))),
    }
}

/// An error of kind `NotFound` with this message, and the hint to list the archives.
fn archive_not_found_error(message: String) -> Error {
    Error::new(Kind::NotFound, message).with_hint(format!(
        "run `{}` for a list of archives",
        printed::backups_ls()
    ))
}

#[cfg(test)]
pub(super) mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::catalog::entry::tests::entry;
    use crate::catalog::holdings::{CatalogArchive, Condition};

    /// Finds the entry of the archive that a user names with `wanted`: `latest`, `latest:COLLECTION`, the start of an id,
    /// or the name of a file.
    ///
    /// `is_good` says whether an archive is sound enough to count as the latest one of its collection.
    pub(in crate::catalog) fn select<'a>(
        entries: &'a [Entry],
        wanted: &str,
        is_good: impl Fn(&Entry) -> bool,
    ) -> Result<&'a Entry> {
        let holding = |entry: &Entry| {
            if is_good(entry) {
                CatalogArchive::new(entry.clone(), Condition::Good)
            } else {
                CatalogArchive::new(entry.clone(), Condition::Incomplete)
            }
        };
        let all = entries.iter().map(holding).collect();
        let holdings = Holdings::new(all, Vec::new(), Timestamp::MAX);
        find_archive_named_by_user(&holdings, wanted).map(|place| &entries[place])
    }

    fn found(entries: &[Entry], wanted: &str) -> Result<u32, Kind> {
        let found = select(entries, wanted, |entry| entry.is_complete);
        let number = |entry: &Entry| u32::from_str_radix(&entry.id, 16).unwrap();
        found.map(number).map_err(|error| error.kind())
    }

    #[test]
    fn latest_is_the_last_complete_archive_of_one_collection_and_cluster() {
        let mut entries = vec![entry("A", "x", 3), entry("A", "x", 1), entry("A", "", 2)];
        assert_eq!(found(&entries, "latest"), Ok(3));
        assert_eq!(found(&entries, "latest:A"), Ok(3));
        assert_eq!(found(&entries, "latest:B"), Err(Kind::NotFound));
        // None of these holds the whole collection.
        let mut partial = [4, 5, 6].map(|id| entry("A", "x", id));
        partial[0].is_complete = false;
        partial[1].selection = "tenants: a".to_owned();
        partial[2].contents = "schema-only".to_owned();
        assert_eq!(found(&partial, "latest"), Err(Kind::NotFound));
        entries.extend(partial);
        assert_eq!(found(&entries, "latest"), Ok(3));
        entries.push(entry("A", "y", 0));
        assert_eq!(found(&entries, "latest"), Err(Kind::Usage));
        entries.pop();
        entries.push(entry("B", "x", 7));
        assert_eq!(found(&entries, "latest"), Err(Kind::Usage));
        assert_eq!(found(&entries, "latest:A"), Ok(3));
    }

    #[test]
    fn an_archive_is_named_by_the_start_of_its_id_or_by_its_file() {
        let entries = [entry("A", "x", 0x12), entry("A", "x", 0x0100_0000)];
        assert_eq!(found(&entries, "01"), Ok(0x0100_0000));
        assert_eq!(found(&entries, "00000012"), Ok(0x12));
        assert_eq!(found(&entries, "A_full_18.json"), Ok(0x12));
        assert_eq!(found(&entries, "0"), Err(Kind::Usage));
        for missing in ["", "2", "A_full"] {
            assert_eq!(found(&entries, missing), Err(Kind::NotFound), "{missing}");
        }
    }
}
