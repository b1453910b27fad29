//! Files that other programs wrote: documents in any spelling, lists of objects, saved replies of a server.
//!
//! Such a file is one unit; an object in it is found again by reading from the start, in constant memory. A first pass reads
//! all of it: where the objects are, the definition, the metadata, every object's key, the count, the hash. What is not
//! understood is refused or reported, never left out silently. A document with a mark or a seal of ours that does not have
//! our layout was edited or damaged, and is refused.
//!
//! *Foreign* means made by another program. Other modules also say it of a collection or a write.

mod ambiguity;
mod by_columns;
mod choice;
mod columns;
mod convert;
mod description;
mod export;
mod file_names;
mod files;
mod findings;
mod folder;
#[cfg(test)]
mod fuzz_tests;
mod guess;
mod hash;
mod hinted_files;
mod json_text;
mod mapping;
mod named_columns;
mod objects;
mod opened_file;
mod outline;
mod reading;
mod sequence;
mod source;
mod survey;
mod table;
mod table_ambiguity;
mod text;
mod unused_members;

use std::collections::BTreeSet;

pub(crate) use columns::ColumnPlan;
pub(in crate::archive) use description::locate_schema_only_metadata;
pub(in crate::archive) use export::EXPORT_METADATA_FILE as EXPORT_METADATA;
pub(in crate::archive) use export::collections as exported;
pub(in crate::archive) use folder::is_folder_of_foreign_tables;
pub(in crate::archive) use objects::ForeignObjectReader;
pub use reading::Reading;
pub(crate) use reading::{ColumnMappingOptions, ForeignFileOptions};
use survey::FirstPass;
pub use survey::Foreign;
pub(crate) use survey::ForeignFileAnalysis;

use super::{ArchiveContents, ArchiveUnits, Location, UnitReader};
use crate::archive::trailer::broken_seal_error;
use crate::error::{Kind, Remedy, Result};
use crate::model::CollectionName;
use crate::pipe::Buffers;

/// Opens a file that another program wrote. Refuses an archive of ours that no longer has our layout, for example after
/// an edit.
pub(in crate::archive) fn open_document(
    at: &Location,
    file_options: &ForeignFileOptions,
) -> Result<ArchiveContents> {
    open_after_first_pass(FirstPass::of(at, file_options)?, file_options)
}

/// The collections of a document that has several, if they can be restored together; otherwise none.
pub(in crate::archive) fn collections_in_combined_document(
    at: &Location,
    file_options: &ForeignFileOptions,
) -> Result<BTreeSet<CollectionName>> {
    choice::collections_restorable_together(
        &FirstPass::of(at, file_options)?.outline,
        &file_options.reading,
    )
}

fn open_after_first_pass(
    pass: FirstPass,
    file_options: &ForeignFileOptions,
) -> Result<ArchiveContents> {
    let survey =
        ForeignFileAnalysis::from_first_pass(pass.clone(), file_options).map_err(|error| {
            match choice::hint_for_tenant_lists(&pass.outline, &file_options.reading) {
                Some(hint)
                    if error.kind() == Kind::Incompatible
                        && file_options.reading.tenant_for_all.is_none() =>
                {
                    error.with_remedy(Remedy::DescribeFile, hint)
                }
                _ => error,
            }
        })?;
    if survey.is_ours {
        return Err(broken_seal_error());
    }
    survey
        .wrong_class
        .refuse_if_all_wrong(survey.object_count)?;
    survey.check_first_objects_convertible()?;
    let own = (survey.wrong_class.count > 0).then(|| survey.header.collection.clone());
    Ok(ArchiveContents {
        bytes: pass.source.files.length(),
        trailer: None,
        hash: pass.source.files.hash()?,
        object_count: survey.object_count,
        doubt: survey.doubt.clone(),
        foreign: Some(survey.foreign.clone()),
        header: survey.header.clone(),
        units: Box::new(ForeignFileUnits {
            pass,
            survey,
            own,
            buffers: Buffers::default(),
        }),
    })
}

/// Presents the whole file of another program as a single unit, which has no checksum.
struct ForeignFileUnits {
    pass: FirstPass,
    survey: ForeignFileAnalysis,
    /// If set, objects of another collection than this one are returned as unreadable.
    own: Option<CollectionName>,
    buffers: Buffers,
}

impl ArchiveUnits for ForeignFileUnits {
    fn count(&self) -> u64 {
        1
    }

    fn objects(&self, index: u64) -> Option<u64> {
        (index == 0).then_some(self.survey.object_count)
    }

    fn check(&self, _: u64) -> Result<()> {
        Ok(())
    }

    fn columns(&self) -> Option<&ColumnPlan> {
        Some(&self.survey.columns)
    }

    fn is_named_after_plain_list(&self) -> bool {
        self.survey.is_named_after_plain_list
    }

    fn tenants_or_aliases_warning(&self) -> Option<&str> {
        self.survey.doubt_beside_objects.as_deref()
    }

    fn reinterpret(&self, file_options: &ForeignFileOptions) -> Option<Result<ArchiveContents>> {
        Some(open_after_first_pass(self.pass.clone(), file_options))
    }

    fn read(&self, _: u64) -> Result<Box<dyn UnitReader>> {
        let mut objects = self.survey.open_object_reader()?;
        objects.own = self.own.clone();
        objects.buffers = self.buffers.clone();
        Ok(Box::new(objects))
    }
}
