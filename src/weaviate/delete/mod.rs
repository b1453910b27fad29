//! Deletes objects: the source and the sink of a job that clears a collection, and single objects.

mod deletion_time;
pub(super) mod eraser;
pub(super) mod ids;
mod single;
