//! Sets members of the `report.json` of a job.
//!
//! A report can have lines for 100,000 tenants, and a parsed tree of them takes many times the memory of their text.
//! So the old members stay text, and the new report goes straight to its file.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;

/// The value of a top-level member of a report.
#[derive(Serialize)]
#[serde(untagged)]
enum Member<'a, V> {
    Stored(&'a RawValue),
    New(V),
}

/// Adds or replaces top-level members of the report of the job in `folder`. Does nothing if the job has no report.
pub(super) fn set_report_members<'a, V: Serialize>(
    folder: &JobFolder,
    new: impl IntoIterator<Item = (&'a str, V)>,
) -> Result<()> {
    let Some(text) = folder.report()? else {
        return Ok(());
    };
    let stored: BTreeMap<String, &RawValue> =
        serde_json::from_str(&text).map_err(damaged_report_error)?;
    let stored = stored
        .into_iter()
        .map(|(name, value)| (name, Member::Stored(value)));
    let mut members = BTreeMap::from_iter(stored);
    members.extend(
        new.into_iter()
            .map(|(name, value)| (name.to_owned(), Member::New(value))),
    );
    folder.stream_report(&|file| {
        serde_json::to_writer_pretty(&mut *file, &members)?;
        file.write_all(b"\n")
    })
}

fn damaged_report_error(cause: serde_json::Error) -> Error {
    Error::new(Kind::Failed, "the report of the job is damaged").with_cause(cause)
}
