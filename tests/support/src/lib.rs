//! Code that the test programs share; it is compiled once for all of them.
//!
//! - [`Fixture`]: a sandbox with one collection, folders for jobs and archives, and the session and requests for its
//!   jobs. Start here.
//! - [`program`]: runs the real program against a sandbox, and signals or kills it at a chosen request.
//! - [`api`]: runs a request in this process, by the path that the program takes.
//! - [`budget`]: limits the processes of a quick test.
//! - [`sample`]: chooses the cases of a long sweep.
//! - [`object_store`]: an S3 API with faults.
//! - [`matrix`]: one table for the sandbox and for real servers: every kind of collection in every layout.
//!
//! The other functions are the parts of a fixture, for tests that need two servers or an unusual job.

pub mod api;
pub mod budget;
mod checks;
pub mod compare;
mod fixture;
pub mod matrix;
pub mod object_store;
pub mod program;
pub mod python;
mod recorder;
mod requests;
pub mod sample;
mod server;
mod session;

pub use checks::{assert_findable, report_skipped};
pub use fixture::{Builder, COLLECTION, Fixture};
pub use recorder::Recorder;
pub use requests::{
    BackupRequest, ClearRequest, CopyRequest, RestoreRequest, backup_request, clear_request,
    copy_request, restore_request,
};
pub use server::{post, real_server, rest, sandbox_with, send, status, unavailable};
pub use session::{
    fast_retries, folder_and_session, memory_folder, session, session_for_real_server,
    session_reporting_to,
};
