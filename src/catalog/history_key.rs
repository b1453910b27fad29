//! Decides which archives succeed each other.
//!
//! A *history* is the archives of one collection, cluster and selection. The selection is what the user has chosen, so
//! an archive stays in its history whichever inactive tenants it has left out. [`HistoryKey`] answers two questions,
//! which differ only for the archives of early releases, because those name no cluster:
//!
//! - **Is it the same history?** Only if the keys are equal, so archives without a cluster form a history of their
//!   own. Losses and the marks of restores are followed within one history.
//! - **May an archive hold tenants for a history?** An archive without a cluster may do so for every cluster, because
//!   it may have the last copy of a tenant. The reverse is not true.
//!
//! [`counts_for_cluster`] is the rule for a missing cluster name, and [`are_different_clusters`] applies it both ways.
//!
//! Retention has another key, `Group` in `entry.rs`, because it asks which archives can *replace* each other. An archive
//! with only the schema cannot replace one with objects, nor can one that has left out tenants replace a whole one. So
//! a group also tells these apart, and a history does not.

use super::entry::Entry;

/// The collection, cluster and selection that identify one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistoryKey<'a> {
    pub collection: &'a str,
    /// The label or the address of the cluster; empty for the archives of early releases.
    pub cluster: &'a str,
    /// The part of the collection that the user has selected; empty for all of it.
    pub selection: &'a str,
}

impl<'a> HistoryKey<'a> {
    /// The key of the history that the archive of `entry` belongs to.
    pub fn of(entry: &'a Entry) -> Self {
        HistoryKey {
            collection: &entry.collection,
            cluster: &entry.cluster,
            selection: entry.selection_by_user(),
        }
    }

    /// True if the archive of `entry` belongs to this same history.
    pub fn includes(self, entry: &Entry) -> bool {
        self == HistoryKey::of(entry)
    }

    /// True if the archive of `entry` may hold tenants for this history. Its date and its condition are not considered.
    pub fn may_take_tenants_from(self, entry: &Entry) -> bool {
        entry.collection == self.collection
            && counts_for_cluster(&entry.cluster, self.cluster)
            && entry.selection_by_user() == self.selection
    }
}

/// True if an archive or a drill that has `recorded` this cluster counts for `cluster`. One that names no cluster counts
/// for each.
pub(crate) fn counts_for_cluster(recorded: &str, cluster: &str) -> bool {
    recorded.is_empty() || recorded == cluster
}

/// True if both clusters are named, and their names differ. An archive that names no cluster may be of either.
pub(super) fn are_different_clusters(one: &str, other: &str) -> bool {
    !counts_for_cluster(one, other) && !counts_for_cluster(other, one)
}

/// What a message calls several names of clusters. Only labels tell clusters apart, because one cluster may have several
/// addresses.
pub(crate) fn noun_for_clusters(names: &[&str]) -> &'static str {
    if names.iter().all(|it| it.contains("://")) {
        "addresses"
    } else {
        "clusters"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::entry::describe_left_out_tenants;
    use crate::catalog::entry::tests::entry;

    /// Whether `earlier` is in the same history as `later`, and whether it may hold tenants for that history.
    fn answers(earlier: &Entry, later: &Entry) -> (bool, bool) {
        let key = HistoryKey::of(later);
        (key.includes(earlier), key.may_take_tenants_from(earlier))
    }

    fn with_selection(selection: &str) -> Entry {
        Entry {
            selection: selection.to_owned(),
            ..entry("A", "x", 0)
        }
    }

    #[test]
    fn an_archive_without_a_cluster_has_its_own_history_and_may_hold_tenants_for_each_cluster() {
        for (earlier, later, expected) in [
            ("x", "x", (true, true)),
            ("", "", (true, true)),
            ("", "x", (false, true)),
            ("x", "", (false, false)),
            ("y", "x", (false, false)),
        ] {
            let found = answers(&entry("A", earlier, 0), &entry("A", later, 1));
            assert_eq!(found, expected, "`{earlier}` before `{later}`");
        }
    }

    #[test]
    fn another_collection_or_selection_is_unrelated() {
        for other in [
            entry("B", "x", 0),
            entry("B", "", 0),
            with_selection("tenants: a"),
        ] {
            assert_eq!(answers(&other, &entry("A", "x", 1)), (false, false));
        }
    }

    #[test]
    fn left_out_tenants_do_not_change_the_history() {
        for is_listed in [false, true] {
            let remark = describe_left_out_tenants(2, "0123456789", is_listed);
            let of_part = with_selection(&format!("tenants: a; {remark}"));
            let whole = with_selection("");
            let part = with_selection("tenants: a");
            assert_eq!(answers(&with_selection(&remark), &whole), (true, true));
            assert_eq!(answers(&part, &of_part), (true, true));
            assert_eq!(answers(&whole, &of_part), (false, false));
        }
    }
}
