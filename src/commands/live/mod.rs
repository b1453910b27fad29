//! Works with a live collection, which is a collection on a Weaviate server and not in an archive.
//!
//! The modules here find a collection (`lookup`), decide whether it is still the same one (`identity`), and inspect and
//! read it (`source`, `handle`, `assurance`, `replica_gap`, `progress`). They manage its tenants and indexes, and undo a job's temporary
//! changes to it (`obligations`). All commands share them; the stages of each job and the server's routes are elsewhere.

pub(super) mod assurance;
pub(super) mod handle;
pub(super) mod health;
pub(super) mod identity;
pub(super) mod indexes;
pub(super) mod lookup;
pub(super) mod obligations;
pub(super) mod permissions;
pub(super) mod progress;
pub(super) mod quantizers;
pub(super) mod read_only;
mod replica_gap;
pub(super) mod server;
pub(super) mod source;
pub(super) mod tenants;
