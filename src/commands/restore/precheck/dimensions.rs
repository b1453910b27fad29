//! Compares the dimensions of the archived vectors with the dimensions that they must have.
//!
//! A vector index accepts only vectors with the dimensions of its first one. Every tenant has its own index, so
//! dimensions may differ between tenants. A skipped index accepts any. In a new collection, the most frequent
//! dimensions are used; in a collection to merge into, those of its existing objects.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use crate::archive::{Archive, Selection, dimensions};
use crate::commands::restore::precheck::affected_objects::AffectedObjects;
use crate::error::Result;
use crate::job::Bounds;
use crate::journal::StageProgress;
use crate::listing::archive_scan::ArchiveScan;
use crate::listing::pages::Pages;
use crate::live::handle::{CollectionHandle, Fields};
use crate::model::{Definition, Key, Tenant, Times};
use crate::pipe::{Budget, Vector, Visit, decode_vector};
use crate::retry::Policy;
use crate::weaviate::unindexed_vectors;

/// The dimensions of vectors, by tenant and vector name.
pub(super) type DimensionsByTenant = BTreeMap<Tenant, BTreeMap<String, usize>>;

/// The maximum number of objects in a tenant that are read to find every vector.
const LOOKED_AT: usize = 1_000;
/// The number of tenants that are checked in parallel.
const AT_ONCE: usize = 8;
const LOOK: Budget = Budget::of(50, 1 << 20);
/// The first object usually has every vector, and the size of the objects is not known yet.
const FIRST_LOOK: Budget = Budget::of(1, LOOK.bytes);

/// How often each number of dimensions occurs in the archive, by tenant and vector. It is stored compactly, because
/// there may be very many tenants.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::commands::restore) struct DimensionCounts {
    names: Vec<String>,
    tenants: BTreeMap<Tenant, Vec<Length>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Length {
    /// The index of the vector's name in `names`.
    name: u16,
    numbers: u32,
    count: u64,
}

impl DimensionCounts {
    pub fn count_vector(&mut self, tenant: &Tenant, name: &str, numbers: usize) {
        let numbers = u32::try_from(numbers).unwrap_or(u32::MAX);
        self.count_vectors(tenant, name, numbers, 1);
    }

    /// Counts `count` objects of `tenant` whose vector `name` has `numbers` dimensions.
    pub fn count_vectors(&mut self, tenant: &Tenant, name: &str, numbers: u32, count: u64) {
        let name = self.intern_vector_name(name);
        if !self.tenants.contains_key(tenant) {
            // Nearly every tenant has one entry.
            self.tenants.insert(tenant.clone(), Vec::with_capacity(1));
        }
        let Some(lengths) = self.tenants.get_mut(tenant) else {
            return;
        };
        let is_it = |length: &&mut Length| (length.name, length.numbers) == (name, numbers);
        match lengths.iter_mut().find(is_it) {
            Some(length) => length.count += count,
            None => lengths.push(Length {
                name,
                numbers,
                count,
            }),
        }
    }

    /// Adds the counts of a later part of the archive.
    pub fn merge(&mut self, later: &DimensionCounts) {
        for (tenant, lengths) in &later.tenants {
            for length in lengths {
                let name = &later.names[usize::from(length.name)];
                self.count_vectors(tenant, name, length.numbers, length.count);
            }
        }
    }

    fn intern_vector_name(&mut self, name: &str) -> u16 {
        let known = self.names.iter().position(|known| known == name);
        let place = known.unwrap_or_else(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        });
        place as u16
    }

    /// The number of archived objects, in all tenants, that have the vector called `name`.
    pub fn count_objects_with_vector(&self, name: &str) -> u64 {
        let all = self.tenants.values().flatten();
        let of_it = all.filter(|length| self.names[usize::from(length.name)] == name);
        of_it.map(|length| length.count).sum()
    }

    /// The dimensions that each vector must have, by tenant. A vector is listed only if some archived objects have
    /// other dimensions. `there` has the dimensions in the existing collection. The `unindexed` vectors may have any.
    pub fn required_dimensions(
        &self,
        there: &DimensionsByTenant,
        unindexed: &[String],
    ) -> DimensionsByTenant {
        let mut wanted = DimensionsByTenant::new();
        for (tenant, lengths) in &self.tenants {
            for (place, name) in self.names.iter().enumerate() {
                let of_it = |length: &&Length| usize::from(length.name) == place;
                let found: Vec<&Length> = lengths.iter().filter(of_it).collect();
                let there = there.get(tenant).and_then(|there| there.get(name));
                let Some(numbers) = dimensions_to_enforce(&found, there.copied()) else {
                    continue;
                };
                if !unindexed.contains(name) {
                    let of_tenant = wanted.entry(tenant.clone()).or_default();
                    of_tenant.insert(name.clone(), numbers);
                }
            }
        }
        wanted
    }
}

/// The dimensions that a vector must have: those `there` in the existing collection, or else the most frequent ones.
/// `None` if all that were `found` have them.
fn dimensions_to_enforce(found: &[&Length], there: Option<usize>) -> Option<usize> {
    let most = found
        .iter()
        .max_by_key(|length| (length.count, length.numbers))?;
    let kept = there.unwrap_or(most.numbers as usize);
    let is_other = |length: &&Length| length.numbers as usize != kept;
    found.iter().any(is_other).then_some(kept)
}

/// Reads the archive again to find the objects with wrong vector dimensions. Returns one line of text for each reason,
/// and the number of those objects.
pub(super) async fn describe_mismatched_objects(
    policy: &Policy,
    archive: &Archive,
    selection: &Selection,
    progress: &StageProgress,
    mut stop: impl FnMut() -> Result<()>,
) -> Result<(Vec<String>, u64)> {
    let mut found = BTreeMap::new();
    let mut step = BTreeMap::<String, AffectedObjects>::new();
    let source = archive.source().only(selection.clone());
    let progress = progress.with_basis(&("dimensions", selection))?;
    let add = |step| AffectedObjects::merge_maps(&mut found, step);
    let mut scan = ArchiveScan::resume(policy, &source, &progress, add)?;
    while let Some(page) = scan.next().await? {
        for unfit in page.unreadable {
            step.entry(unfit.reason).or_default().add(&unfit.key);
        }
        if scan.is_step_due() {
            scan.record_step(&step)?;
            AffectedObjects::merge_maps(&mut found, std::mem::take(&mut step));
        }
        stop()?;
    }
    let words = found
        .iter()
        .map(|(reason, some)| format!("{}: {reason}", some.describe_count_and_keys()));
    Ok((words.collect(), found.values().map(|some| some.count).sum()))
}

/// An existing collection to merge into, with those of its tenants that can be read.
pub(in crate::commands::restore) struct MergeTarget {
    pub live: CollectionHandle,
    /// The active tenants of the existing collection.
    pub tenants: Vec<Tenant>,
}

impl MergeTarget {
    /// The dimensions of the existing vectors, for tenants and vectors that are also in the archive.
    pub async fn existing_dimensions(
        &self,
        policy: &Policy,
        archived: &DimensionCounts,
    ) -> Result<DimensionsByTenant> {
        let names = archived.names.as_slice();
        let is_archived = |tenant: &Tenant| archived.tenants.contains_key(tenant);
        let both: Vec<Tenant> = self
            .tenants
            .iter()
            .filter(|tenant| is_archived(tenant))
            .cloned()
            .collect();
        let looks = both
            .into_iter()
            .map(|tenant| self.read_tenant_dimensions(policy, tenant, names));
        let found = stream::iter(looks).buffer_unordered(AT_ONCE);
        let found: DimensionsByTenant = found.try_collect().await?;
        self.copy_dimensions_to_alternative_name(found)
    }

    async fn read_tenant_dimensions(
        &self,
        policy: &Policy,
        tenant: Tenant,
        names: &[String],
    ) -> Result<(Tenant, BTreeMap<String, usize>)> {
        let source = self.live.new_object_source(Fields::All, [tenant.clone()]);
        let doing = "read existing vectors";
        let mut first = Pages::new(policy, doing, &source, vec![Bounds::ALL_KEYS], FIRST_LOOK);
        if !names.is_empty()
            && let Some(page) = first.next().await?
        {
            let mut seen = FirstDimensions::default();
            page.objects.walk(&mut seen)?;
            if page.is_last || names.iter().all(|name| seen.0.contains_key(name)) {
                return Ok((tenant, seen.0));
            }
        }

        let mut pages = Pages::new(policy, doing, &source, vec![Bounds::ALL_KEYS], LOOK);
        let mut seen = FirstDimensions::default();
        let mut objects = 0;
        while seen.0.len() < names.len() && objects < LOOKED_AT {
            let Some(page) = pages.next().await? else {
                break;
            };
            page.objects.walk(&mut seen)?;
            objects += page.keys.len();
        }
        Ok((tenant, seen.0))
    }

    /// Adds the dimensions in `found` under the second name of a collection's only vector, because the unnamed vector
    /// and the only named vector may each be written with the name of the other.
    fn copy_dimensions_to_alternative_name(
        &self,
        mut found: DimensionsByTenant,
    ) -> Result<DimensionsByTenant> {
        let vectors = self.live.definition.vectors()?;
        let (name, other) = match vectors.named.as_slice() {
            [] => ("", "default"),
            [only] if !vectors.has_legacy => (only.as_str(), ""),
            _ => return Ok(found),
        };
        for lengths in found.values_mut() {
            if let Some(numbers) = lengths.get(name).copied() {
                lengths.insert(other.to_owned(), numbers);
            }
        }
        Ok(found)
    }
}

/// The names of the vectors that have no index, and so may have any dimensions.
pub(super) fn unindexed_vector_names(definition: &Definition) -> Result<Vec<String>> {
    let mut names = unindexed_vectors(definition)?;
    let vectors = definition.vectors()?;
    if let ([only], false) = (vectors.named.as_slice(), vectors.has_legacy)
        && names.contains(only)
    {
        names.push(String::new());
    }
    Ok(names)
}

/// A visitor that records, for each vector name, the dimensions of the first vector that it sees.
#[derive(Default)]
struct FirstDimensions(BTreeMap<String, usize>);

impl Visit for FirstDimensions {
    fn object(&mut self, _: &Key, _: Times) -> Result<()> {
        Ok(())
    }

    fn property(&mut self, _: &str, _: &str) -> Result<()> {
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let mut buffer = Vec::new();
        let vector = match vector {
            Vector::Json(text) => decode_vector(text, &mut buffer)?,
            bytes => Some(bytes),
        };
        if let Some(vector) = vector {
            let name = name.unwrap_or_default().to_owned();
            self.0.entry(name).or_insert(dimensions(vector));
        }
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths(list: &[(&str, &str, usize, u32)]) -> DimensionCounts {
        let mut lengths = DimensionCounts::default();
        for (tenant, name, numbers, count) in list {
            for _ in 0..*count {
                lengths.count_vector(&Tenant::named(tenant), name, *numbers);
            }
        }
        lengths
    }

    fn known(list: &[(&str, &str, usize)]) -> DimensionsByTenant {
        let mut known = DimensionsByTenant::new();
        for (tenant, name, numbers) in list {
            let of_tenant = known.entry(Tenant::named(tenant)).or_default();
            of_tenant.insert((*name).to_owned(), *numbers);
        }
        known
    }

    #[test]
    fn the_most_frequent_length_counts_for_each_tenant_and_vector() {
        let found = lengths(&[("a", "", 3, 5), ("b", "", 4, 2), ("b", "x", 2, 9)]);
        assert!(
            found
                .required_dimensions(&DimensionsByTenant::new(), &[])
                .is_empty()
        );
        let found = lengths(&[("a", "", 3, 5), ("b", "", 4, 2), ("b", "", 3, 1)]);
        assert_eq!(
            found.required_dimensions(&DimensionsByTenant::new(), &[]),
            known(&[("b", "", 4)])
        );
        assert_eq!(
            (
                found.count_objects_with_vector(""),
                found.count_objects_with_vector("x")
            ),
            (8, 0)
        );
    }

    #[test]
    fn a_vector_without_an_index_may_have_any_length() {
        let found = lengths(&[("", "a", 3, 5), ("", "a", 4, 2)]);
        let unindexed = ["a".to_owned()];
        assert!(
            found
                .required_dimensions(&DimensionsByTenant::new(), &unindexed)
                .is_empty()
        );
    }

    #[test]
    fn the_length_in_the_collection_counts_even_if_most_objects_have_another_one() {
        let found = lengths(&[("a", "", 3, 5), ("a", "", 4, 1), ("b", "", 3, 1)]);
        let there = known(&[("a", "", 4), ("b", "", 3)]);
        assert_eq!(
            found.required_dimensions(&there, &[]),
            known(&[("a", "", 4)])
        );
    }
}
