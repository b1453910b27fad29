//! Checks the objects of an archive before anything is written. The server would find problems too late: it adds
//! unknown properties by itself, and may store an object that it reports as failed.
//!
//! Archives of this program describe their objects, so usually only the checksums are verified. If something does not
//! match, or the archive does not say that all their members are declared, every object is read once. Memory is constant: only counts and the first
//! few keys of problems are kept.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::archive::{Archive, Selection, TenantEntry, Trailer, dimensions};
use crate::commands::listing::archive_scan::ArchiveScan;
use crate::commands::restore::precheck::affected_objects::AffectedObjects;
use crate::commands::restore::precheck::dimensions::DimensionCounts;
use crate::commands::restore::precheck::duplicates::{
    RepeatEqualityCheck, RepeatFinder, RepeatedIds,
};
use crate::commands::restore::precheck::values::json_fits_property;
use crate::count::counted;
use crate::error::Result;
use crate::format::{Declared, Shape, undeclared_members};
use crate::journal::{StageProgress, StateDir};
use crate::model::{Definition, Key, ObjectId, PropertyType, Tenant, Times};
use crate::pipe::{Vector, Visit};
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
    /// Ids that occur more than once in a document of another program, by tenant.
    #[serde(skip)]
    pub repeated: BTreeMap<Tenant, RepeatedIds>,
    /// True if the objects of each repeated id are equal, so that nothing is lost by keeping one.
    #[serde(skip)]
    pub are_repeats_equal: bool,
    /// The number of objects that have expired by the time to live of the target.
    #[serde(skip)]
    pub expired: u64,
    /// Set once the checksums of the summarised objects are verified.
    #[serde(skip)]
    pub verified: OnceCell<()>,
}

impl Contents {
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
    fn add_tenant_entry_counts<'e>(
        &mut self,
        entry: &'e TenantEntry,
        selection: &Selection,
    ) -> Option<Vec<&'e str>> {
        let (vectors, mut names) = (entry.vectors.as_ref()?, Vec::new());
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
    fn merge(&mut self, later: Contents) {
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
            // These are known only for the whole archive.
            distinct_ids: _,
            repeated: _,
            are_repeats_equal: _,
            expired: _,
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
    }

    fn count_object(&mut self, tenant: &Tenant) {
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

impl CheckCriteria<'_> {
    /// The recorded progress of the scan over all objects of `archive`. Only progress that was made with the same
    /// schemas and the same selection counts.
    fn open_object_scan_progress(&self, archive: &Archive) -> Result<StageProgress> {
        // A file of another program is a single unit, and its repeated ids are known only at its end.
        if !archive.is_ours() {
            return Ok(StageProgress::unrecorded());
        }
        let schemas = (self.definition, self.there, self.accepted);
        self.progress
            .with_basis(&("objects", schemas, self.selection, self.with_types))
    }
}

/// The summary of the objects from the archive's table of contents, if the archive states that its schema declares all
/// their members. `None` if the objects must be read. No checksum is verified.
pub(super) fn trailer_summary_if_all_declared(
    archive: &Archive,
    measure: &CheckCriteria<'_>,
) -> Result<Option<Contents>> {
    let is_declared = archive.trailer().is_some_and(Trailer::has_only_declared);
    Ok(summary_from_trailer(archive, measure)?.filter(|_| is_declared))
}

/// The summary of the objects from the archive's table of contents, or `None` if that is incomplete or something does
/// not match. The old server has already accepted the objects for the archived schema, so it is enough that the new
/// schema has the same properties.
fn summary_from_trailer(
    archive: &Archive,
    measure: &CheckCriteria<'_>,
) -> Result<Option<Contents>> {
    let selection = measure.selection;
    let is_whole = !selection.selects_objects() && selection.objects.is_none();
    let is_plain =
        |trailer: &&Trailer| is_whole && !measure.with_types && trailer.definition_at_end.is_none();
    let Some(trailer) = archive.trailer().filter(is_plain) else {
        return Ok(None);
    };
    let mut reader = ObjectChecker::new(measure, false)?;
    let archived = archive.definition().properties()?;
    let selection = measure.selection;
    let mut selected = archived
        .iter()
        .filter(|one| selection.has_property(&one.name));
    let has_all = selected.all(|one| reader.schema_declares_property(one));
    let entries = trailer.integrity.tenants.iter();
    let mut selected = entries.filter(|entry| selection.has(&entry.tenant));
    let tells_all = has_all && selected.all(|entry| reader.count_and_check_entry(entry, selection));
    Ok(tells_all.then_some(reader.found))
}

/// The numbers of objects and vectors in the selected tenants, taken from the archive's table of contents. A selection
/// of objects is ignored. `None` if the table does not have these numbers.
pub(super) fn vector_counts_from_trailer(
    archive: &Archive,
    selection: &Selection,
) -> Option<Contents> {
    let mut found = Contents::default();
    let entries = archive.trailer()?.integrity.tenants.iter();
    for entry in entries.filter(|entry| selection.has(&entry.tenant)) {
        found.add_tenant_entry_counts(entry, selection)?;
    }
    Some(found)
}

/// Builds the summary of the objects by reading every selected object of the archive, which also verifies their
/// checksums. `stop` gets the number of checked objects, and may end the check early.
pub(super) async fn summary_from_objects(
    archive: &Archive,
    measure: &CheckCriteria<'_>,
    mut stop: impl FnMut(u64) -> Result<()>,
) -> Result<Contents> {
    let source = archive.source().only(measure.selection.clone());
    let mut reader = ObjectChecker::new(measure, !archive.is_ours())?;
    let mut repeats = (!archive.is_ours())
        .then(|| RepeatFinder::for_object_count(archive.object_count(), measure.state))
        .transpose()?;
    let (mut all, mut ids, mut new_ids) = (Contents::default(), BTreeSet::new(), Vec::new());
    let add = |(step, of_step): (Contents, Vec<ObjectId>)| {
        all.merge(step);
        ids.extend(of_step);
    };
    let progress = measure.open_object_scan_progress(archive)?;
    let mut scan = ArchiveScan::resume(measure.policy, &source, &progress, add)?;
    stop(scan.objects_read())?;
    while let Some(page) = scan.next().await? {
        page.objects.walk(&mut reader)?;
        if let Some(repeats) = &mut repeats {
            page.keys.iter().try_for_each(|key| repeats.add_key(key))?;
        }
        let unreadable = page.unreadable.iter().map(|reject| &reject.key);
        if measure.selection.ids.is_some() {
            let read = page.keys.iter().chain(unreadable.clone()).map(|key| key.id);
            new_ids.extend(read.filter(|id| ids.insert(*id)));
        }
        unreadable.for_each(|key| reader.found.count_object(&key.tenant));
        if scan.is_step_due() {
            scan.record_step(&(&reader.found, std::mem::take(&mut new_ids)))?;
            all.merge(std::mem::take(&mut reader.found));
        }
        stop(scan.objects_read())?;
    }
    if let Some(repeats) = repeats {
        let passed = scan.objects_read();
        let (repeated, keys) = repeats.into_repeated_ids(|| stop(passed))?;
        all.repeated = repeated;
        if let Some(check) =
            RepeatEqualityCheck::for_repeated_keys(keys, Shape::of(measure.definition)?)
        {
            let again = ArchiveScan::without_recording_progress(measure.policy, &source)?;
            all.are_repeats_equal = are_repeats_identical(again, check, || stop(passed)).await?;
        }
    }
    all.distinct_ids = measure.selection.ids.as_ref().map(|_| ids.len() as u64);
    all.verified = OnceCell::new_with(Some(()));
    Ok(all)
}

/// True if the objects of each repeated id are equal. Reads the archive once more.
async fn are_repeats_identical(
    mut scan: ArchiveScan<'_>,
    mut check: RepeatEqualityCheck,
    mut stop: impl FnMut() -> Result<()>,
) -> Result<bool> {
    while check.are_equal
        && let Some(page) = scan.next().await?
    {
        stop()?;
        page.objects.walk(&mut check)?;
    }
    Ok(check.are_equal)
}

/// Counts the selected objects by reading the archive, continuing from the recorded `progress`.
pub(super) async fn count_selected_objects(
    policy: &Policy,
    archive: &Archive,
    selection: Selection,
    progress: &StageProgress,
    mut stop: impl FnMut() -> Result<()>,
) -> Result<u64> {
    let (source, mut count) = (archive.source().only(selection), 0_u64);
    let mut scan = ArchiveScan::resume(policy, &source, progress, |sum| count = sum)?;
    while let Some(page) = scan.next().await? {
        count += page.keys.len() as u64;
        if scan.is_step_due() {
            scan.record_step(&count)?;
        }
        stop()?;
    }
    Ok(count)
}

/// A visitor that checks each archived object against the target's schema, and builds the summary of the objects.
struct ObjectChecker {
    found: Contents,
    key: Key,
    /// The properties and vectors that the schema of the target declares.
    declared: Declared,
    /// The properties and vectors that [`CheckCriteria::accepted`] declares.
    accepted: Option<Declared>,
    with_types: bool,
    is_foreign: bool,
    /// True if the current object has a value that cannot get its new type.
    has_misfit: bool,
}

impl ObjectChecker {
    fn new(measure: &CheckCriteria<'_>, is_foreign: bool) -> Result<Self> {
        let mut declared = Declared::of(measure.definition)?;
        if let Some(there) = measure.there {
            // If both schemas define a property, the values must match the one of the existing collection.
            declared = declared.with_properties_of(there)?;
        }
        Ok(ObjectChecker {
            found: Contents::default(),
            key: Key::of(ObjectId::NIL),
            declared,
            accepted: measure.accepted.map(Declared::of).transpose()?,
            with_types: measure.with_types,
            is_foreign,
            has_misfit: false,
        })
    }

    /// Adds the counts from a tenant's `entry` in the archive's table of contents to the summary. Returns false if the
    /// entry is incomplete or has a vector that the schema lacks.
    fn count_and_check_entry(&mut self, entry: &TenantEntry, selection: &Selection) -> bool {
        let names = self.found.add_tenant_entry_counts(entry, selection);
        names.is_some_and(|names| names.iter().all(|name| self.declared.has_vector(name)))
    }

    /// True if the target's schema declares the `archived` property with all its nested members.
    fn schema_declares_property(&self, archived: &PropertyType) -> bool {
        let known = self.declared.property(&archived.name);
        known.is_some_and(|known| includes_nested_properties_of(known, archived))
    }

    /// Records that the current object has a property or a nested member, at `path`, that the target's schema lacks.
    fn record_undeclared_member(&mut self, path: String) {
        let all = match &self.accepted {
            Some(accepted) if !accepted.has_path(&path) => &mut self.found.undeclared,
            _ => &mut self.found.strange_properties,
        };
        all.entry(path).or_default().add(&self.key);
    }

    /// True if the values of `property` must be checked against its type. That is not needed if the old server has
    /// accepted them for the same type.
    fn needs_type_check(&self, property: &PropertyType) -> bool {
        let accepted = self.accepted.as_ref();
        self.with_types && accepted.and_then(|it| it.property(&property.name)) != Some(property)
    }
}

/// True if the property `one` has every nested property that `other` has, at any depth. Only names are compared.
fn includes_nested_properties_of(one: &PropertyType, other: &PropertyType) -> bool {
    other.nested.iter().all(|member| {
        let mut known = one.nested.iter();
        known.any(|known| known.name == member.name && includes_nested_properties_of(known, member))
    })
}

impl Visit for ObjectChecker {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.found.count_object(&key.tenant);
        self.key = key.clone();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if json == "null" {
            if self.declared.property(name).is_none() {
                self.found.undeclared_nulls.insert(name.to_owned());
            }
            return Ok(());
        }
        let Some(property) = self.declared.property(name) else {
            self.record_undeclared_member(name.to_owned());
            return Ok(());
        };
        let strangers = undeclared_members(property, json);
        if !strangers.is_empty() {
            strangers
                .into_iter()
                .for_each(|it| self.record_undeclared_member(it));
            return Ok(());
        }
        if self.needs_type_check(property) && !json_fits_property(property, json) {
            let what = format!("`{name}` as {}", property.type_name());
            self.found
                .unfit_values
                .entry(what)
                .or_default()
                .add(&self.key);
        }
        Ok(())
    }

    fn misfit(&mut self, name: &str, _: &str, reason: &str) -> Result<()> {
        let kind = self.declared.property(name).map(PropertyType::type_name);
        let what = format!("`{name}` as {}", kind.unwrap_or_default());
        let first = || (AffectedObjects::default(), reason.to_owned());
        self.found
            .misfits
            .entry(what)
            .or_insert_with(first)
            .0
            .add(&self.key);
        self.has_misfit = true;
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let name = name.unwrap_or_default();
        if !self.declared.has_vector(name) {
            let strange = &mut self.found.strange_vectors;
            strange.entry(name.to_owned()).or_default().add(&self.key);
        }
        let tenant = &self.key.tenant;
        self.found
            .lengths
            .count_vector(tenant, name, dimensions(vector));
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.found.misfit_objects += u64::from(std::mem::take(&mut self.has_misfit));
        Ok(())
    }

    /// True for a file of another program. Its vectors are then decoded, so that invalid numbers are found before
    /// anything is written.
    fn needs_numbers(&self) -> bool {
        self.is_foreign
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::Format;
    use crate::archive::tests::make;
    use crate::commands::restore::precheck::checksums::verify_unit_checksums;
    use crate::error::{Error, Kind};
    use crate::format::Codec;
    use crate::journal::job_for_tests;

    const VECTORS: [&str; 3] = ["", "many \"rows\"", "z"];

    fn definition(vectors: &str) -> Definition {
        let properties = ["count", "title", "nested"]
            .map(|name| format!(r#"{{"name":"{name}","dataType":["text"]}}"#));
        let text = format!(
            r#"{{"class":"Article","properties":[{}],{vectors}}}"#,
            properties.join(",")
        );
        Definition::parse(text).unwrap()
    }

    fn with_all_vectors() -> Definition {
        let named = VECTORS[1..].iter().map(|name| {
            let name = serde_json::to_string(name).unwrap();
            format!(r#"{name}:{{"vectorizer":{{"none":{{}}}},"vectorIndexType":"hnsw"}}"#)
        });
        let named = named.collect::<Vec<_>>().join(",");
        definition(&format!(
            r#""vectorIndexType":"hnsw","vectorConfig":{{{named}}}"#
        ))
    }

    fn essence(
        contents: &Contents,
    ) -> (
        u64,
        BTreeMap<Tenant, u64>,
        crate::commands::restore::precheck::dimensions::DimensionsByTenant,
        [u64; 3],
    ) {
        (
            contents.count,
            contents.tenants.clone(),
            contents
                .lengths
                .required_dimensions(&Default::default(), &[]),
            VECTORS.map(|name| contents.lengths.count_objects_with_vector(name)),
        )
    }

    #[tokio::test]
    async fn the_table_of_contents_agrees_with_the_objects() {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Jsonl, Codec::Zstd, 100, 9);
        let archive = Archive::open(&path).unwrap();
        let definition = with_all_vectors();
        let tenants = [Tenant::NONE, Tenant::named("a")];
        for selection in [
            Selection::default(),
            Selection {
                tenants: Some(tenants.into()),
                ..Selection::default()
            },
            Selection {
                left_out: ["z".to_owned()].into(),
                ..Selection::default()
            },
            Selection {
                without_vectors: true,
                ..Selection::default()
            },
        ] {
            let measure = CheckCriteria {
                definition: &definition,
                there: None,
                accepted: None,
                selection: &selection,
                with_types: false,
                state: &StateDir::look(folder.path()),
                policy: &Policy::default(),
                progress: &StageProgress::unrecorded(),
            };
            let told = summary_from_trailer(&archive, &measure).unwrap().unwrap();
            let read = summary_from_objects(&archive, &measure, |_| Ok(()))
                .await
                .unwrap();
            assert_eq!(essence(&told), essence(&read), "{selection:?}");
        }
    }

    #[tokio::test]
    async fn an_archive_with_undeclared_vectors_or_properties_is_read_completely() {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Json, Codec::None, 30, 9);
        let archive = Archive::open(&path).unwrap();
        let without_z = definition(r#""vectorIndexType":"hnsw""#);
        let text = with_all_vectors()
            .text()
            .replace(r#""name":"title""#, r#""name":"other""#);
        let without_title = Definition::parse(text).unwrap();
        let selection = Selection::default();
        for (definition, strange) in [(without_z, "z"), (without_title, "title")] {
            let measure = CheckCriteria {
                definition: &definition,
                there: None,
                accepted: None,
                selection: &selection,
                with_types: false,
                state: &StateDir::look(folder.path()),
                policy: &Policy::default(),
                progress: &StageProgress::unrecorded(),
            };
            assert!(summary_from_trailer(&archive, &measure).unwrap().is_none());
            let found = summary_from_objects(&archive, &measure, |_| Ok(()))
                .await
                .unwrap();
            let all = found
                .strange_vectors
                .keys()
                .chain(found.strange_properties.keys());
            assert!(
                all.clone().any(|name| name == strange),
                "{strange}: {found:?}"
            );
        }
    }

    #[tokio::test]
    async fn a_check_in_many_attempts_finds_what_one_attempt_finds() {
        let (folder, job) = job_for_tests();
        let path = make(folder.path(), Format::Json, Codec::None, 100, 9);
        let archive = Archive::open(&path).unwrap();
        let without_z = definition(r#""vectorIndexType":"hnsw""#);
        let text = without_z
            .text()
            .replace(r#""name":"title""#, r#""name":"other""#);
        let without_title = Definition::parse(text).unwrap();
        let recorded = StageProgress::for_collection(&job, "Article", "check");
        // The second schema must not get the findings of the first.
        for definition in [without_title, without_z] {
            let measure = CheckCriteria {
                definition: &definition,
                there: None,
                accepted: None,
                selection: &Selection::default(),
                with_types: true,
                state: &StateDir::look(folder.path()),
                policy: &Policy::default(),
                progress: &StageProgress::unrecorded(),
            };
            let whole = summary_from_objects(&archive, &measure, |_| Ok(()))
                .await
                .unwrap();
            assert!(whole.strange_vectors["z"].count > 10 && !whole.unfit_values.is_empty());
            let measure = CheckCriteria {
                progress: &recorded,
                ..measure
            };
            let mut attempts = 0;
            let resumed = loop {
                attempts += 1;
                assert!(attempts <= archive.unit_count() + 1);
                let mut calls = 0;
                let stop_after_a_page = |_| {
                    calls += 1;
                    (calls == 1)
                        .then_some(())
                        .ok_or_else(|| Error::new(Kind::Interrupted, "stopped"))
                };
                if let Ok(found) = summary_from_objects(&archive, &measure, stop_after_a_page).await
                {
                    break found;
                }
            };
            assert!(attempts > 10);
            assert_eq!(essence(&resumed), essence(&whole));
            let without_lengths = |it| {
                let lengths = DimensionCounts::default();
                format!("{:?}", Contents { lengths, ..it })
            };
            assert_eq!(without_lengths(resumed), without_lengths(whole));
        }
    }

    #[tokio::test]
    async fn hashes_are_checked_even_if_the_table_of_contents_has_all_facts() {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Jsonl, Codec::None, 30, 30);
        let archive = Archive::open(&path).unwrap();
        let objects = std::fs::read_dir(path.join("objects")).unwrap();
        let part = objects.last().unwrap().unwrap().path();
        let mut bytes = std::fs::read(&part).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&part, bytes).unwrap();
        let (definition, selection) = (with_all_vectors(), Selection::default());
        let measure = CheckCriteria {
            definition: &definition,
            there: None,
            accepted: None,
            selection: &selection,
            with_types: false,
            state: &StateDir::look(folder.path()),
            policy: &Policy::default(),
            progress: &StageProgress::unrecorded(),
        };
        assert!(summary_from_trailer(&archive, &measure).unwrap().is_some());
        let error = verify_unit_checksums(&archive, &selection, measure.progress, |_| Ok(()))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::Difference);
        assert!(error.to_string().contains("file 0"), "{error}");
    }
}
