//! An archive of `col backup ALIAS` has the name of its collection, and the alias in a tag.

use crate::catalog::Entry;
use crate::commands::inventory::archived::split_name;

/// Begins that tag.
pub(in crate::commands) const ALIAS_TAG: &str = "by-alias:";

/// The name of the archived collection as its file has it, also after the archive was filed under an alias.
pub(super) fn stored_name(entry: &Entry) -> &str {
    let of_file = split_name(&entry.file).filter(|_| entry.has_given_name());
    of_file.map_or(&entry.collection, |it| it.0)
}

pub(super) fn alias_of(entry: &Entry) -> Option<&str> {
    entry
        .tags
        .iter()
        .find_map(|tag| tag.strip_prefix(ALIAS_TAG))
}
