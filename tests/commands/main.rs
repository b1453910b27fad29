//! What each command does to collections and archives.

mod clear;
mod diff;
mod drill;
mod identity;
mod nights;
mod reads;
mod recovery;
mod rollback;
mod sync;
