//! The checks of a target before anything is written, and the plan that the user sees.
//!
//! They ask whether the server supports the schema, whether an existing collection may be written to, and what a merge
//! would lose. A dry run makes the same checks. They only read from the server, except that a few inactive tenants may
//! be activated for a moment to identify the collection of an unfinished job.

pub(super) mod absent_columns;
pub(super) mod checks;
pub(super) mod curl_command;
pub(super) mod description;
mod existing_collection;
mod merge_data_loss;
pub(super) mod missing_modules;
mod resumed_target;
pub(super) mod server_compatibility;
pub(super) mod time_to_live;
mod timestamps;
