//! The summary of the objects in an archive, and the criteria against which they are checked.
//!
//! `summary` builds the summary, and the other checks judge it. Memory is constant: only counts and the first few keys
//! of problems are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::archive::{Selection, TenantEntry};
use crate::commands::restore::precheck::affected_objects::AffectedObjects;
use crate::commands::restore::precheck::dimensions::DimensionCounts;
use crate::commands::restore::precheck::duplicates::RepeatedIds;
use crate::count::counted;
use crate::format::{PartNames, ProtectedParts};
use crate::journal::{StageProgress, StateDir};
use crate::model::{Definition, Tenant};
use crate::retry::Policy;

/// A summary of the objects in an archive, with everything that a restore needs to know.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::commands::restore) struct Contents {
    /// The number of objects.
    pub count: u64,
    /// The number of objects in each tenant.
    pub tenants: BTreeMap<Tenant, u64>,
    /// With `--ids`, the number of the selected ids that occur in the archive.
    #[serde(skip)]
    pub distinct_ids: Option<u64>,
    /// How often each number of dimensions occurs, by tenant and vector.
    pub lengths: DimensionCounts,
    /// The objects with vectors that the target's schema lacks, by vector name.
    pub strange_vectors: BTreeMap<String, AffectedObjects>,
    /// The objects with properties that the target's schema lacks, by property name.
    pub strange_properties: BTreeMap<String, AffectedObjects>,
    /// The objects of an unedited archive with properties or nested members that both the target's schema and the
    /// archived schema lack, by the path of the member.
    pub undeclared: BTreeMap<String, AffectedObjects>,
    /// The properties that the target's schema lacks and that are null in some object.
    pub undeclared_nulls: BTreeSet<String>,
    /// Objects with values of the wrong type, by property name and type.
    pub unfit_values: BTreeMap<String, AffectedObjects>,
    /// Objects with values that cannot get their new type, by property name and type, with the first reason.
    pub misfits: BTreeMap<String, (AffectedObjects, String)>,
    /// The number of objects with at least one value that cannot get its new type.
    pub misfit_objects: u64,
    /// The protected parts of existing objects about which some row of another program's file says nothing.
    #[serde(skip)]
    pub unstated: PartNames,
    /// The paths of the protected properties that some row of another program's file names.
    #[serde(skip)]
    pub named: BTreeSet<String>,
    /// Ids that occur more than once in a document of another program, by tenant.
    #[serde(skip)]
    pub repeated: BTreeMap<Tenant, RepeatedIds>,
    /// True if the objects of each repeated id are equal, so that nothing is lost by keeping one.
    #[serde(skip)]
    pub are_repeats_equal: bool,
    /// The number of objects that have expired by the time to live of the target.
    #[serde(skip)]
    pub expired: u64,
    /// The number of objects that are left out, because the source hid them as expired. They are not in `count`.
    #[serde(skip)]
    pub hidden: u64,
    /// Set once the checksums of the summarised objects are verified.
    #[serde(skip)]
    pub verified: OnceCell<()>,
}

impl Contents {
    /// The [`Contents::named`] paths of a summary; none before the archive has been read.
    pub fn named_paths(found: Option<&Contents>) -> BTreeSet<String> {
        found.map(|it| it.named.clone()).unwrap_or_default()
    }

    /// The number of objects for which the server must compute a vector, as text; `None` if there are none. `names` are
    /// the names that the vector may have in the archive, and an archived vector in `outdated` counts as missing.
    pub fn describe_count_needing_vector(
        &self,
        names: &[String],
        outdated: &BTreeSet<String>,
    ) -> Option<String> {
        let kept = names.iter().filter(|name| !outdated.contains(*name));
        let kept = kept
            .map(|name| self.lengths.count_objects_with_vector(name))
            .sum();
        let count = self.count.saturating_sub(kept);
        (count > 0).then(|| counted(count, "object"))
    }

    /// Adds the counts from a tenant's `entry` in the archive's table of contents to this summary. Returns the names of
    /// its selected vectors, or `None` if the entry does not list them.
    pub(super) fn add_tenant_entry_counts<'e>(
        &mut self,
        entry: &'e TenantEntry,
        selection: &Selection,
    ) -> Option<Vec<&'e str>> {
        let vectors = entry.vectors.as_ref()?;
        let mut names = Vec::new();
        self.count += entry.count;
        self.tenants.insert(entry.tenant.clone(), entry.count);
        for one in vectors.iter().filter(|one| selection.has_vector(&one.name)) {
            self.lengths
                .count_vectors(&entry.tenant, &one.name, one.dimensions, one.count);
            names.push(one.name.as_str());
        }
        Some(names)
    }

    /// Adds the summary of a later part of the archive.
    pub(super) fn merge(&mut self, later: Contents) {
        // Every member is named, so that a new one does not compile until it is decided here.
        let Contents {
            count,
            tenants,
            lengths,
            strange_vectors,
            strange_properties,
            undeclared,
            undeclared_nulls,
            unfit_values,
            misfits,
            misfit_objects,
            unstated,
            named,
            // These are known only for the whole archive.
            distinct_ids: _,
            repeated: _,
            are_repeats_equal: _,
            expired: _,
            hidden: _,
            verified: _,
        } = later;
        self.count += count;
        for (tenant, count) in tenants {
            *self.tenants.entry(tenant).or_default() += count;
        }
        self.lengths.merge(&lengths);
        AffectedObjects::merge_maps(&mut self.strange_vectors, strange_vectors);
        AffectedObjects::merge_maps(&mut self.strange_properties, strange_properties);
        AffectedObjects::merge_maps(&mut self.undeclared, undeclared);
        AffectedObjects::merge_maps(&mut self.unfit_values, unfit_values);
        self.undeclared_nulls.extend(undeclared_nulls);
        for (what, (some, reason)) in misfits {
            let all = self.misfits.entry(what);
            all.or_insert((AffectedObjects::default(), reason))
                .0
                .merge(some);
        }
        self.misfit_objects += misfit_objects;
        self.unstated.properties.extend(unstated.properties);
        self.unstated.vectors.extend(unstated.vectors);
        self.named.extend(named);
    }

    pub(super) fn count_object(&mut self, tenant: &Tenant) {
        self.count += 1;
        match self.tenants.get_mut(tenant) {
            Some(count) => *count += 1,
            None => drop(self.tenants.insert(tenant.clone(), 1)),
        }
    }
}

/// The schemas and options against which the objects of an archive are checked.
pub(in crate::commands::restore) struct CheckCriteria<'a> {
    /// The schema that the objects must match.
    pub definition: &'a Definition,
    /// The schema of the collection to merge into. Its properties need not be in `definition`.
    pub there: Option<&'a Definition>,
    /// The archived schema, under which a server has accepted the objects, with the new names of its properties. `None`
    /// unless the archive is an unedited one of this program.
    pub accepted: Option<&'a Definition>,
    /// The parts of existing objects that a merge of another program's file protects.
    pub protected: Arc<ProtectedParts>,
    /// The part of the archive that is restored.
    pub selection: &'a Selection,
    /// True to check the types of values, too.
    pub with_types: bool,
    /// The state directory, in which the ids of a large file are kept in scratch files.
    pub state: &'a StateDir,
    pub policy: &'a Policy,
    /// Where the read of the objects records how far it has come.
    pub progress: &'a StageProgress,
}
