//! Answers the questions about the jobs and runs that a state directory has recorded.
//!
//! `state.json` has four kinds of job, settings that are pairs of strings, and lists that are joined into one text.
//! [`RecordedJob`] is the typed view of that: its [`ExactKind`], its [`JobSettings`], its members and its server.
//!
//! | question | module |
//! |---|---|
//! | Which job does this command continue? | [`continued`] |
//! | Which job may a refused command with `--resume` have meant? | [`meant`] |
//! | Which unfinished jobs use this collection, archive or destination? | [`unfinished`] |
//! | What have earlier jobs done? | [`past`] |
//! | Which job does a `jobs` command mean? | [`named`] |
//! | Which jobs belong to a run, and which are shown? | [`RunState`], [`JobList`] |
//!
//! A query skips a job whose state cannot be read, unless its comment says otherwise. It sends no request to Weaviate
//! and changes no job. `clippy.toml` keeps the raw lists and settings out of the other modules.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_fields,
    reason = "this module owns the raw lists and settings"
)]

pub(crate) mod continued;
mod job;
mod kind;
mod list;
pub(crate) mod meant;
pub(crate) mod named;
pub(crate) mod notes;
pub(crate) mod past;
mod runs;
pub(crate) mod setting_names;
mod settings;
#[cfg(test)]
mod tests;
pub(crate) mod unfinished;

pub(crate) use job::RecordedJob;
pub(crate) use kind::ExactKind;
pub(crate) use list::JobList;
pub use list::list_jobs;
pub(crate) use runs::{RunState, RunStatus, is_resumable_exit_code, is_verdict_exit_code};
pub(crate) use settings::{InactiveTenants, JobSettings};
