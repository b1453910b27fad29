//! Decides what a comparison covers: the tenants, vectors and objects that both ends can have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::archive::{Archive, Contents, Selection};
use crate::compare::diff::end::InspectedEnd;
use crate::compare::diff::report::EndTally;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::model::{Filter, Tenant};

/// The tenants, vectors and objects that a comparison covers, which are those that both ends can have.
#[derive(Clone, Debug)]
pub(in crate::compare::diff) struct Scope {
    /// The tenants and vectors that are read at both ends.
    pub selection: Selection,
    /// The tenants that are not compared, because they are inactive or were inactive during the backup.
    /// Each reader has a copy of the scope, so the names are shared.
    without: Arc<BTreeSet<String>>,
    pub objects: bool,
    /// Descriptions of what is not compared, because an archive was not meant to hold it or the API key may not see it.
    /// Each is a sentence fragment for the user.
    pub narrowed: Vec<String>,
    /// Descriptions of the inactive tenants that the comparison leaves out, with one sentence fragment for each end
    /// that has some.
    pub inactive: Vec<String>,
}

impl Default for Scope {
    /// Returns the scope that covers all tenants, vectors and objects.
    fn default() -> Self {
        Scope {
            selection: Selection::default(),
            without: Arc::default(),
            objects: true,
            narrowed: Vec::new(),
            inactive: Vec::new(),
        }
    }
}

impl Scope {
    /// Returns the part of `selection` that both ends can have. Inactive tenants are left out if `skip_inactive` is
    /// set, and are an error otherwise.
    pub fn common_to_both_ends(
        one: &InspectedEnd,
        two: &InspectedEnd,
        selection: &Selection,
        skip_inactive: bool,
    ) -> Result<Self> {
        let mut scope = Scope {
            selection: selection.of_both_ends(),
            ..Scope::default()
        };
        for (seen, other) in [(one, two), (two, one)] {
            scope.narrow_to_archive_contents(seen, other);
        }
        for (seen, other) in [(one, two), (two, one)] {
            scope.refuse_possibly_hidden_tenants(seen, other)?;
        }
        let inactive = [one, two].map(|seen| scope.selected_inactive_tenants(seen));
        for (seen, inactive) in [one, two].into_iter().zip(inactive) {
            scope.skip_or_refuse_inactive_tenants(seen, inactive, skip_inactive)?;
        }
        Ok(scope)
    }

    pub fn includes_tenant(&self, tenant: &Tenant) -> bool {
        self.selection.has(tenant) && !self.without.contains(tenant.as_str())
    }

    /// The tenants that the comparison covers. They are taken from the first of the two ends that lists its tenants.
    pub fn compared_tenants(&self, ends: [&InspectedEnd; 2]) -> BTreeSet<Tenant> {
        let listed = ends.into_iter().find_map(|it| it.tenants.as_ref());
        let tenants = listed.into_iter().flat_map(BTreeMap::keys);
        tenants
            .filter(|it| self.includes_tenant(it))
            .cloned()
            .collect()
    }

    /// Removes from the scope the tenants, properties, vectors and objects that the archive at the end `seen` was not
    /// meant to hold, and notes them for the user. No note is made of a selection that an archive at the `other` end
    /// shares.
    fn narrow_to_archive_contents(&mut self, seen: &InspectedEnd, other: &InspectedEnd) {
        let Some(archive) = seen.archive() else {
            return;
        };
        let other = other.archive();
        let options = &archive.header().options;

        if let Some(selected) = archive.selected_tenants() {
            if other.and_then(Archive::selected_tenants) != Some(selected) {
                self.add_uncompared_part(format!(
                    "tenants other than the {} in {}",
                    counted(selected.len() as u64, "tenant"),
                    seen.title
                ));
            }
            self.selection.narrow(selected);
        }

        let others = other.map(|other| &other.header().options);
        if let Some(filter) = &options.filter
            && others.and_then(|other| other.filter.as_ref()) != Some(filter)
        {
            self.add_uncompared_part(format!(
                "objects that do not match `{}`, the filter of {}",
                Filter::abridged(filter),
                seen.title
            ));
        }
        if !options.ids.is_empty() && others.is_none_or(|other| other.ids != options.ids) {
            self.add_uncompared_part(format!(
                "objects with other ids than those that {} was made of",
                seen.title
            ));
        }

        if !options.properties.is_empty() {
            if others.is_none_or(|other| other.properties != options.properties) {
                self.add_uncompared_part(format!(
                    "properties other than {}, which are not in {}",
                    options.properties.join(", "),
                    seen.title
                ));
            }
            let is_common = |name: &&String| self.selection.has_property(name);
            let names = options.properties.iter().filter(is_common);
            self.selection.properties = Some(names.cloned().collect());
        }

        let skipped = archive.skipped_tenants();
        if !skipped.is_empty() {
            self.add_uncompared_part(format!(
                "{} inactive when {} was made",
                counted(skipped.len() as u64, "tenant"),
                seen.title
            ));
            Arc::make_mut(&mut self.without).extend(skipped.into_iter().cloned());
        }

        if !options.vectors {
            self.selection.without_vectors = true;
            if other.is_none_or(|other| other.header().options.vectors) {
                self.add_uncompared_part(format!("vectors, which are not in {}", seen.title));
            }
        }

        if archive.header().contents == Contents::SchemaOnly {
            self.objects = false;
            self.add_uncompared_part(format!("objects, which are not in {}", seen.title));
        }
    }

    /// If the API key may not see all tenants at the end `seen`, notes that for the user. Fails if the `other` end then
    /// has a tenant that `seen` does not list, because that tenant may be hidden and not missing.
    fn refuse_possibly_hidden_tenants(
        &mut self,
        seen: &InspectedEnd,
        other: &InspectedEnd,
    ) -> Result<()> {
        if !seen.hides_tenants {
            return Ok(());
        }
        let there = seen.tenants.iter().flatten().map(|(name, _)| name);
        let there: BTreeSet<&Tenant> = there.collect();
        let wanted = other.tenants.iter().flatten().map(|(name, _)| name);
        let mut wanted = wanted.filter(|name| self.includes_tenant(name));
        if let Some(hidden) = wanted.find(|name| !there.contains(name)) {
            return Err(Error::new(
                Kind::Unauthorised,
                format!("the key lacks the permission read_tenants for some tenants of {}, so `{hidden}` may be hidden", seen.title),
            )
            .with_hint("grant the key read_tenants on all tenants"));
        }
        if self.selection.tenants.is_none() {
            self.add_uncompared_part(format!(
                "tenants of {} that the key has no permission to see, if there are any",
                seen.title
            ));
        }
        Ok(())
    }

    /// Returns a note if no object was read from an archive that holds objects or left tenants out, because then
    /// nothing was compared. Returns `None` if the archive's table of contents says that the selected tenants are
    /// empty.
    pub fn describe_wholly_uncompared_archive(
        &self,
        seen: &InspectedEnd,
        read: &EndTally,
    ) -> Option<String> {
        if read.objects != 0 {
            return None;
        }
        let archive = seen.archive()?;
        let skipped = archive.skipped_tenants().into_iter();
        let skipped = skipped.filter(|name| self.selection.has(&Tenant::named(name)));
        let is_told = match (archive.object_count(), skipped.count()) {
            (0, skipped) => skipped == 0,
            _ => self.are_selected_tenants_empty(archive),
        };
        let objects = counted(archive.object_count(), "object");
        let title = &seen.title;
        (!is_told).then(|| format!("the {objects} in {title}"))
    }

    fn are_selected_tenants_empty(&self, archive: &Archive) -> bool {
        let (Some(selected), Some(trailer)) = (&self.selection.tenants, archive.trailer()) else {
            return false;
        };
        let named: BTreeSet<Tenant> = archive
            .tenants()
            .iter()
            .map(|tenant| Tenant::named(&tenant.name))
            .collect();
        let entries = trailer.integrity.tenants.iter();
        let mut filled = entries.filter(|entry| entry.count > 0);
        !selected.is_empty()
            && selected.is_subset(&named)
            && !filled.any(|entry| selected.contains(&entry.tenant))
    }

    /// Adds `what` to the descriptions that tell the user which data is not compared.
    fn add_uncompared_part(&mut self, what: String) {
        self.narrowed.push(what);
    }

    fn selected_inactive_tenants(&self, seen: &InspectedEnd) -> Vec<String> {
        let inactive = seen.unreadable_inactive_tenants().iter();
        let is_wanted = |name: &&String| self.objects && self.includes_tenant(&Tenant::named(name));
        inactive.filter(is_wanted).cloned().collect()
    }

    fn skip_or_refuse_inactive_tenants(
        &mut self,
        seen: &InspectedEnd,
        inactive: Vec<String>,
        skip: bool,
    ) -> Result<()> {
        if inactive.is_empty() {
            return Ok(());
        }
        let count = counted(inactive.len() as u64, "inactive tenant");
        if !skip {
            return Err(Error::new(
                Kind::SourceRefused,
                format!("{} has {count}, whose objects cannot be read", seen.title),
            )
            .with_kept("nothing was changed")
            .with_hint(
                "activate them first, or pass --skip-inactive to leave them out of the comparison",
            ));
        }
        self.inactive.push(format!("{count} of {}", seen.title));
        Arc::make_mut(&mut self.without).extend(inactive);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::Format;
    use crate::archive::tests::make;
    use crate::format::Codec;

    fn scope_of(tenants: Option<&[Tenant]>) -> Scope {
        let tenants = tenants.map(|tenants| tenants.iter().cloned().collect());
        Scope {
            selection: Selection {
                tenants,
                ..Selection::default()
            },
            ..Scope::default()
        }
    }

    #[test]
    fn an_archive_whose_objects_were_not_read_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Json, Codec::None, 30, 9);
        let seen = InspectedEnd::from_archive(Archive::open(&path).unwrap());
        let none = EndTally::empty_with_title("none");
        let some = EndTally {
            objects: 1,
            ..EndTally::empty_with_title("some")
        };
        // The table of contents names only the tenant `a`, which holds objects.
        for tenants in [
            None,
            Some(&[][..]),
            Some(&[Tenant::named("a*")]),
            Some(&[Tenant::named("a")]),
        ] {
            let scope = scope_of(tenants);
            assert!(
                scope
                    .describe_wholly_uncompared_archive(&seen, &none)
                    .is_some(),
                "{tenants:?}"
            );
            assert!(
                scope
                    .describe_wholly_uncompared_archive(&seen, &some)
                    .is_none(),
                "{tenants:?}"
            );
        }
        let path = make(folder.path(), Format::Jsonl, Codec::None, 0, 9);
        let empty = InspectedEnd::from_archive(Archive::open(&path).unwrap());
        assert!(
            scope_of(None)
                .describe_wholly_uncompared_archive(&empty, &none)
                .is_none()
        );
    }
}
