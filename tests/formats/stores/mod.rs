//! Archives on a local disk and in an object store: the same commands, the same result, whatever happens on the way.

mod append_only;
mod azure;
mod backups;
mod conformance;
mod desk;
mod faults;
mod foreign_keys;
mod marks;
mod official_tools;
mod probe;
mod recovery;
mod refusals;
mod settings;
mod tags;
mod thousands;

use support::object_store;
