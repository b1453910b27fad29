//! Makes sure that searches find what a job has written.
//!
//! A server can store an object and leave it out of its indexes. These modules wait for the indexes, search for the
//! written objects, have the missed ones indexed again, and train the vector compression. `restarts` deals with the
//! damage of a crash that no search shows, and `thinned` with that of the deletions of a copy.

mod early_results;
mod findability;
mod geo;
mod restarts;
mod search_progress;
pub(super) mod searchable;
pub(super) mod state;
mod thinned;
pub(super) mod training;
mod vanished_objects;
mod windows;
mod written_keys;
