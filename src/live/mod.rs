//! Works with a live collection, which is a collection on a Weaviate server and not in an archive.
//!
//! The modules here find a collection (`lookup`), decide whether it is still the same one (`identity`), and inspect and
//! read it (`source`, `handle`, `assurance`, `replica_gap`, `progress`). They manage its tenants and indexes, and undo a job's temporary
//! changes to it (`obligations`). All commands share them; the stages of each job and the server's routes are elsewhere.

pub(crate) mod assurance;
pub(crate) mod handle;
pub(crate) mod health;
pub(crate) mod id_spelling;
pub(crate) mod identity;
pub(crate) mod indexes;
pub(crate) mod lookup;
pub(crate) mod obligations;
pub(crate) mod permissions;
pub(crate) mod progress;
pub(crate) mod quantizers;
pub(crate) mod read_only;
mod replica_gap;
pub(crate) mod server;
pub(crate) mod source;
pub(crate) mod tenants;
