//! Finds what a file of another program lacks: properties that a merge would erase, and columns that only its path has.

use std::path::Path;

use crate::commands::restore::ArchivePlan;
use crate::commands::restore::collection_restore::archived_object_hasher;
use crate::error::Result;
use crate::model::stored_name;
use crate::session::Session;
use crate::weaviate::Collection;

/// A warning that names the properties which existing objects lose, because a merge replaces them by rows without
/// values for them: the column is empty, or the user has consented to the loss. `None` if they lose nothing.
pub(super) fn erased_properties_warning(planned: &ArchivePlan) -> Option<String> {
    let request = &planned.request;
    let archive = &planned.archive;
    let (columns, Collection::Found(there)) =
        (archive.columns()?, &planned.target.current_collection)
    else {
        return None;
    };
    let replaces =
        planned.target.rules.may_overwrite_existing() && !planned.target.rules.is_narrowed;
    let is_merged = request.merge && request.retry.is_none() && request.restores_objects(archive);
    if !(replaces && is_merged && archive.foreign()?.lacks_definition) {
        return None;
    }
    let protected = request.protected_properties(archive, there).ok()?;
    let mut lost = Vec::new();
    for property in there.properties().ok()? {
        if !columns.properties.contains(&stored_name(&property.name))
            && !protected.contains(&property.name)
        {
            lost.push(format!("`{}`", property.name));
        }
    }
    (!lost.is_empty()).then(|| {
        format!(
            "an overwritten object is replaced whole, and loses what the file lacks: {}; --on-conflict skip keeps existing objects",
            lost.join(", ")
        )
    })
}

/// Refuses a merge of selected properties that would erase other properties, or vectors, of existing objects.
pub(super) async fn refuse_erasing_merge(session: &Session, planned: &ArchivePlan) -> Result<()> {
    let target = &planned.target;
    let precheck = planned.new_precheck(session);
    let Some(there) = target.schema_to_merge_into() else {
        return Ok(());
    };
    let contents = precheck.summarise_objects(Some(there)).await?;
    let lacking = precheck.recomputed_and_absent_vectors(contents, Some(there))?;
    let source = Some(planned.archive.source().only(planned.selection.clone()));
    target
        .check_merge_keeps_unselected_properties(session, source, &contents.tenants, lacking)
        .await
}

/// Refuses a merge that would erase what existing objects have in the absent columns. Unknown columns and other
/// differences from the schema come first, because a misspelt column is also an absent one.
pub(super) async fn refuse_loss_of_columns(session: &Session, planned: &ArchivePlan) -> Result<()> {
    let target = &planned.target;
    let Some(there) = target.schema_to_merge_into() else {
        return Ok(());
    };
    if target.absent_columns.is_empty() {
        return Ok(());
    }
    let precheck = planned.new_precheck(session);
    let contents = precheck.summarise_objects(Some(there)).await?;
    let Some(selection) = precheck.selection_unless_refused(contents, there)? else {
        return Ok(());
    };
    target.check_schema_allows_merge(session, there)?;
    // Rejects that would lose a value are rejected again, and must not hold back the others.
    if planned.request.retry.is_some() {
        return Ok(());
    }
    let definition = &target.fitted.definition;
    let mut hasher = archived_object_hasher(definition, &target.renames, &selection)?;
    hasher.protected = planned.protected_parts()?;
    let source = planned.archive.source().only(selection);
    target
        .check_merge_keeps_absent_columns(session, there, source, &contents.tenants, hasher)
        .await
}

/// One warning for each column that only the name of a folder has, such as `year=2024` of a partitioned table. Such a
/// column is not restored.
pub(super) fn partition_column_warnings(planned: &ArchivePlan) -> Vec<String> {
    let Some(columns) = planned.archive.columns().filter(|it| !it.lines.is_empty()) else {
        return Vec::new();
    };
    partitions_in(&planned.request.archive)
        .filter(|(column, _)| !columns.properties.contains(&stored_name(column)))
        .map(|(column, value)| {
            format!("`{column}={value}` in the path is not restored; to keep `{column}`, export the table with its partition columns in the files")
        })
        .collect()
}

/// The columns and values of the names such as `year=2024` at the end of `path`, from the last name upwards.
pub(super) fn partitions_in(path: &Path) -> impl Iterator<Item = (&str, &str)> {
    let names = path.iter().rev().filter_map(|name| name.to_str());
    let pairs = names
        .enumerate()
        .map(|(at, name)| (at, name.split_once('=')));
    // The last part of the path may be the name of a file, so it need not have the form `column=value`.
    let pairs = pairs.filter(|(at, pair)| *at > 0 || pair.is_some());
    pairs.map_while(|(_, pair)| pair)
}
