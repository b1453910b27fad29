//! Edits the `report.json` of a job one member at a time.
//!
//! A report can have lines for 100,000 tenants, and a parsed tree of them takes many times the memory of their text.
//! So the members stay text.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;

/// The top-level members of a report, each as its JSON text.
pub(super) struct ReportMembers(BTreeMap<String, Box<RawValue>>);

impl ReportMembers {
    /// Reads the report of the job in `folder`; `None` if it has none.
    pub fn read(folder: &JobFolder) -> Result<Option<Self>> {
        let members = folder.report()?.map(|text| serde_json::from_str(&text));
        Ok(members
            .transpose()
            .map_err(damaged_report_error)?
            .map(ReportMembers))
    }

    /// Adds or replaces the member `name`.
    pub fn set(&mut self, name: &str, value: &impl Serialize) -> Result<()> {
        let text = serde_json::to_string_pretty(value).map_err(damaged_report_error)?;
        // JSON has no line breaks within strings, so this only indents.
        let indented = text.replace('\n', "\n  ");
        drop(text);
        let value = RawValue::from_string(indented).map_err(damaged_report_error)?;
        self.0.insert(name.to_owned(), value);
        Ok(())
    }

    /// Replaces the report of the job in `folder`.
    pub fn write(self, folder: &JobFolder) -> Result<()> {
        let mut text = serde_json::to_string_pretty(&self.0).map_err(damaged_report_error)?;
        drop(self);
        text.push('\n');
        folder.write_report(&text)
    }
}

fn damaged_report_error(cause: serde_json::Error) -> Error {
    Error::new(Kind::Failed, "the report of the job is damaged").with_cause(cause)
}
