//! Describes one archive as a row of a table and as the members of a JSON line. `backups ls` and `backups prune` both
//! use these, and the table of `backups ls` then describes the archive's whole restore point.

use serde_json::{Value, json};

use crate::catalog::is_differential_archive_name;
use crate::cli::numbers;
use crate::count::grouped;
use crate::inventory::Archived;

pub(super) const HEADING: [&str; 7] = [
    "id",
    "collection",
    "started",
    "holds",
    "objects",
    "size",
    "status",
];

/// The columns with numbers.
pub(super) const NUMERIC_COLUMNS: [usize; 2] = [4, 5];

/// The table cells of an archive. `last` is the text of the last column, which depends on the command.
pub(super) fn archive_row_cells(archived: &Archived, last: &str) -> Vec<String> {
    let entry = &archived.entry;
    vec![
        entry.id.clone(),
        entry.collection.clone(),
        numbers::format_to_minute(entry.timestamp),
        contents_label(archived).to_owned(),
        grouped(entry.object_count),
        numbers::bytes(entry.size),
        last.to_owned(),
    ]
}

pub(super) fn contents_label(archived: &Archived) -> &str {
    if !archived.entry.selection.is_empty() {
        "a selection"
    } else if is_differential_archive_name(&archived.entry.file) {
        "differential"
    } else {
        &archived.entry.contents
    }
}

pub(super) fn archive_as_json(archived: &Archived) -> Value {
    let entry = &archived.entry;
    let status = archived.status();
    let verified = archived.verification.as_ref().map(|it| it.time.to_string());
    json!({
        "id": entry.id,
        "collection": entry.collection,
        "started": entry.timestamp.to_string(),
        "file": entry.file,
        "contents": entry.contents,
        "selection": entry.selection,
        "objects": entry.object_count,
        "bytes": entry.size,
        "format": entry.format,
        "compression": entry.compression,
        "cluster": entry.cluster,
        "weaviate_version": entry.weaviate_version,
        "tags": entry.tags,
        "note": entry.note,
        "status": status.name(),
        "verified": verified,
    })
}
