//! Refuses a file of another program whose objects could only be restored by a guess, or without data that no flag leaves
//! out, such as a member beside the objects, or a declared property that only the name of its folder has.

use std::path::PathBuf;

use super::ArchivePlan;
use super::foreign_file_gaps::partitions_in;
use crate::error::{Error, Result};
use crate::format::PropertyChange;
use crate::live::lookup;
use crate::model::stored_name;
use crate::printed;
use crate::receiver::incompatible_error;
use crate::session::Session;

/// The value in the name of a partition's folder that stands for no value.
const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";

/// Tells the user what the file leaves open, and refuses it unless the command `has_job` for it already. Such a job
/// keeps the options that it has, so it only gets a warning, as does a job that sends its rejects again.
pub(super) fn check_ambiguous_file(
    session: &Session,
    planned: &ArchivePlan,
    has_job: impl FnOnce() -> Result<bool>,
) -> Result<()> {
    let request = &planned.request;
    let Some(columns) = planned.archive.columns() else {
        return Ok(());
    };
    if !request.restores_objects(&planned.archive) {
        return Ok(());
    }

    if let Some(note) = &columns.left_out_note {
        session.emit_note(&format!("`{}`: {note}", request.archive.display()));
    }
    if request.retry.is_none() && !has_job()? {
        return refuse_ambiguous_file(planned);
    }
    for error in ambiguity_errors(planned) {
        session.warn(error.message());
    }
    Ok(())
}

/// Refuses a new job for an ambiguous file.
pub(super) fn refuse_ambiguous_file(planned: &ArchivePlan) -> Result<()> {
    if !planned.request.restores_objects(&planned.archive) {
        return Ok(());
    }
    match ambiguity_errors(planned).into_iter().next() {
        Some(error) => Err(error),
        None => refuse_declared_partition_column(planned),
    }
}

/// An error for each thing that the file leaves open, and that matters to this restore.
fn ambiguity_errors(planned: &ArchivePlan) -> Vec<Error> {
    let request = &planned.request;
    let Some(columns) = planned.archive.columns() else {
        return Vec::new();
    };
    let mut errors = Vec::new();
    for ambiguity in &columns.ambiguities {
        if !(ambiguity.concerns_only_vectors && request.skip_vectors) {
            let message = format!("`{}`: {}", request.archive.display(), ambiguity.message);
            errors.push(incompatible_error(message, &ambiguity.hint));
        }
    }
    errors
}

/// Refuses a part of a partitioned table, such as the folder `year=2024`, if the schema has a property `year` for which
/// its files have no values.
fn refuse_declared_partition_column(planned: &ArchivePlan) -> Result<()> {
    let request = &planned.request;
    let Some(columns) = planned.archive.columns().filter(|it| !it.lines.is_empty()) else {
        return Ok(());
    };
    // The name of the folder may be that of the working directory, or of a link.
    let mut paths = [
        request.archive.clone(),
        PathBuf::from(lookup::absolute_path(&request.archive)?),
    ];
    // Only folders are partitions, whatever a file is called.
    for path in paths.iter_mut().filter(|it| it.is_file()) {
        path.set_file_name("file");
    }

    let declared = planned.target.fitted.definition.properties()?;
    let conversion = planned.archive.conversion();
    let is_lost = |column: &str| {
        // `--schema-patch` may give that name to a column of the files.
        let is_filled = columns.properties.iter().any(|old| {
            match conversion.and_then(|it| it.properties.get(old)) {
                Some(PropertyChange::Kept { name, .. }) => name.eq_ignore_ascii_case(column),
                _ => old.eq_ignore_ascii_case(column),
            }
        });
        declared
            .iter()
            .any(|it| it.name.eq_ignore_ascii_case(column))
            && !is_filled
            && !request.columns.renames.contains_key(column)
    };
    let mut partitions = paths.iter().flat_map(|path| partitions_in(path));
    let Some((column, value)) =
        partitions.find(|(column, value)| *value != NULL_PARTITION && is_lost(column))
    else {
        return Ok(());
    };

    let message = format!(
        "`{}` is a part of a partitioned table: the schema has `{}`, but only the path has its value, as `{column}={value}`",
        request.archive.display(),
        stored_name(column)
    );
    let mut hint = "export the table with its partition columns in the files".to_owned();
    if !columns.properties.is_empty() {
        let filled = Vec::from_iter(columns.properties.iter().map(String::as_str));
        let filled = printed::quoted(&filled.join(","));
        hint += &format!(", or pass --property {filled} to restore only what they have");
    }
    Err(incompatible_error(message, hint))
}
