//! The tenants that an archive was made of.
//!
//! The table of contents lists the tenants that the backup selected, and the header has a hash of their names. The
//! header also keeps the patterns, for people. Archives of earlier versions list every tenant of the collection and
//! have no hash: their patterns are matched again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::header::Options;
use super::trailer::{TenantState, Trailer};
use crate::error::Result;
use crate::format::damaged;
use crate::model::selected_by;

/// In the table of contents: the status of a tenant that was left out because it was deactivated after the header was
/// written.
pub(crate) const SKIPPED_TENANT_STATUS: &str = "SKIPPED";

/// A hash of the names of tenants, in any order.
pub fn tenants_hash<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let sorted: BTreeSet<&str> = names.into_iter().collect();
    let mut hasher = blake3::Hasher::new();
    for name in sorted {
        hasher.update(&(name.len() as u64).to_le_bytes());
        hasher.update(name.as_bytes());
    }
    hasher.finalize().to_hex()[..32].to_owned()
}

pub(super) fn hash_of_tenant_names(tenants: &[TenantState]) -> String {
    tenants_hash(tenants.iter().map(|tenant| tenant.name.as_str()))
}

/// Removes unselected tenants from the table of contents and returns the names of the others; `None` if the backup
/// selected all. Refuses a table of contents whose tenants differ from the header's.
pub(super) fn narrow_to_selected_tenants(
    options: &Options,
    trailer: &mut Arc<Trailer>,
) -> Result<Option<BTreeSet<String>>> {
    if options.tenants.is_empty() {
        return Ok(None);
    }
    match options.tenants_hash.as_str() {
        "" => reapply_tenant_patterns(&options.tenants, Arc::make_mut(trailer)),
        hash if hash == hash_of_tenant_names(&trailer.tenants) => {}
        _ => {
            return Err(damaged(
                "the tenants at the end of the archive differ from those at its beginning",
            ));
        }
    }
    let names = trailer.tenants.iter().map(|tenant| tenant.name.clone());
    Ok(Some(names.collect()))
}

fn reapply_tenant_patterns(patterns: &[String], trailer: &mut Trailer) {
    let names = trailer.tenants.iter().map(|tenant| tenant.name.as_str());
    let selected: BTreeSet<String> = patterns
        .iter()
        .flat_map(|pattern| selected_by(pattern, names.clone()))
        .map(str::to_owned)
        .collect();
    let all = trailer.tenants.len();
    trailer
        .tenants
        .retain(|tenant| selected.contains(&tenant.name));
    // A backup that was started by an earlier version and finished by this one has already counted the others.
    trailer.other_tenants += (all - trailer.tenants.len()) as u64;
}

/// The selected tenants that the options in another program's document name; `None` if they name none or use patterns.
/// Patterns cannot be resolved, because the document does not list all tenants.
pub(super) fn selected_tenants_of_foreign_file(options: &Options) -> Option<BTreeSet<String>> {
    let is_name = |pattern: &String| !pattern.contains(['*', '?']);
    let names = &options.tenants;
    let are_names = !names.is_empty() && names.iter().all(is_name);
    are_names.then(|| names.iter().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::Ending;
    use crate::error::Kind;
    use crate::format::Tallies;

    fn trailer(names: &[&str]) -> Arc<Trailer> {
        let state = |name: &&str| TenantState {
            name: (*name).to_owned(),
            status: "HOT".to_owned(),
        };
        let ending = Ending {
            tenants: names.iter().map(state).collect(),
            ..Ending::default()
        };
        Arc::new(Trailer::of(Tallies::default(), Vec::new(), &ending, true))
    }

    fn options(patterns: &[&str], hash: &str) -> Options {
        Options {
            tenants: patterns.iter().map(|name| (*name).to_owned()).collect(),
            tenants_hash: hash.to_owned(),
            ..Options::default()
        }
    }

    #[test]
    fn patterns_of_earlier_archives_are_matched_again() {
        for (patterns, selected) in [
            (&["ac*"][..], &["acme", "acorn"][..]),
            (&["acme", "acme", "b?x"], &["acme", "b?x"]),
            (&["acme"], &["acme"]),
        ] {
            let mut trailer = trailer(&["acme", "acorn", "b?x", "box"]);
            let found = narrow_to_selected_tenants(&options(patterns, ""), &mut trailer).unwrap();
            assert_eq!(found.unwrap().into_iter().collect::<Vec<_>>(), selected);
            assert_eq!(trailer.tenants.len(), selected.len());
            assert_eq!(trailer.other_tenants, 4 - selected.len() as u64);
        }
    }

    #[test]
    fn without_patterns_all_tenants_are_selected() {
        let mut all = trailer(&["a", "b"]);
        assert_eq!(
            narrow_to_selected_tenants(&options(&[], ""), &mut all).unwrap(),
            None
        );
        assert_eq!((all.tenants.len(), all.other_tenants), (2, 0));
    }

    #[test]
    fn tenants_that_do_not_match_the_header_are_refused() {
        let hash = tenants_hash(["b", "a"]);
        let found =
            narrow_to_selected_tenants(&options(&["*"], &hash), &mut trailer(&["a", "b"])).unwrap();
        assert_eq!(found.unwrap().len(), 2);
        for other in [&["a"][..], &["a", "b", "c"], &["ab"], &["a", "c"]] {
            let error = narrow_to_selected_tenants(&options(&["*"], &hash), &mut trailer(other))
                .unwrap_err();
            assert_eq!(error.kind(), Kind::Difference, "{other:?}");
        }
    }
}
