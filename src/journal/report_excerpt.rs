//! Reads the small members of a job's `report.json`.
//!
//! A report can have lines for 100,000 tenants, so it is read as a stream, and those lines are passed over.

use std::fs::File;
use std::io::BufReader;

use serde::Deserialize;
use serde_json::Value;

use super::StateDir;
use crate::job::JobId;

/// The members of a job's report that commands show again after the job has ended.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ReportExcerpt {
    /// The sentences that the screen has shown below the job's result.
    pub notes: Vec<String>,
    /// The result for each collection, if the job has written several.
    pub collections: Vec<Value>,
}

impl StateDir {
    /// Reads the notes and the collections of a job's report without taking its lock. The excerpt is empty if the
    /// report is missing or cannot be read, so it must not decide whether the job has succeeded.
    pub(crate) fn read_report_excerpt(&self, id: &JobId) -> ReportExcerpt {
        let file = File::open(self.folder(id).join("report.json")).ok();
        let excerpt = file.and_then(|it| serde_json::from_reader(BufReader::new(it)).ok());
        excerpt.unwrap_or_default()
    }
}
