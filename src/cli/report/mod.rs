//! What has happened to a job, for people: the lines of `jobs show`, and the page of `--report`.
//!
//! A [`JobHistoryRecorder`] turns the events of the process into the history of each job. The page combines that with
//! `report.json`, and needs no other file and no script. Names, reasons and ids in it come from servers and archives, so
//! all text is escaped.

pub(super) mod account;
pub(super) mod overview;
mod page;
mod plot;
mod recorder;
mod tables;

pub(super) use page::write_html_report;
pub use recorder::{JobHistoryRecorder, News};
