//! What each command does to collections and archives.

mod appends;
mod application_writes;
mod block_limit;
mod clear;
mod diff;
mod drill;
mod growth;
mod identity;
mod indexed_references;
mod indexes;
mod kept_objects;
mod last_checks;
mod many;
mod moves;
mod nights;
mod orchard;
mod reads;
mod recovery;
mod repeated;
mod rollback;
mod scattered_ids;
mod situations;
mod sleeping_tenants;
mod spellings;
mod sync;
mod vector_schemas;
