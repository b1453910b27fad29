//! Checks the objects of an archive before anything is written. The server would find problems too late: it adds
//! unknown properties by itself, and may store an object that it reports as failed.
//!
//! Archives of this program describe their objects, so usually only the checksums are verified. If something does not
//! match, or the archive does not say that all their members are declared, every object is read once.

use std::collections::BTreeSet;

use tokio::sync::OnceCell;

use crate::archive::{Archive, Selection, Trailer};
use crate::commands::restore::precheck::contents::{CheckCriteria, Contents};
use crate::commands::restore::precheck::duplicates::{RepeatEqualityCheck, RepeatFinder};
use crate::commands::restore::precheck::object_checker::ObjectChecker;
use crate::error::Result;
use crate::format::Shape;
use crate::journal::StageProgress;
use crate::listing::archive_scan::ArchiveScan;
use crate::model::ObjectId;
use crate::retry::Policy;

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
    let is_declared = archive
        .trailer()
        .is_some_and(Trailer::has_only_declared_properties);
    let summary = summary_from_trailer(archive, measure)?;
    Ok(if is_declared { summary } else { None })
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

    let mut all = Contents::default();
    let mut ids = BTreeSet::new();
    let mut new_ids = Vec::new();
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
    let source = archive.source().only(selection);
    let mut count = 0_u64;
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::archive::Format;
    use crate::archive::tests::make;
    use crate::commands::restore::precheck::checksums::verify_unit_checksums;
    use crate::commands::restore::precheck::dimensions::DimensionCounts;
    use crate::error::{Error, Kind};
    use crate::format::Codec;
    use crate::journal::{StateDir, job_for_tests};
    use crate::model::{Definition, Tenant};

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
                protected: Default::default(),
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
                protected: Default::default(),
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
                protected: Default::default(),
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
            let without_lengths = |contents| {
                let lengths = DimensionCounts::default();
                format!(
                    "{:?}",
                    Contents {
                        lengths,
                        ..contents
                    }
                )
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
        let definition = with_all_vectors();
        let selection = Selection::default();
        let measure = CheckCriteria {
            definition: &definition,
            there: None,
            protected: Default::default(),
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
