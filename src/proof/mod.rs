//! The proofs for acts that cannot be undone, or that others rely on.
//!
//! The engine never repeats a finished stage, and anything may change while a job is stopped. So a recorded result
//! permits none of these acts. Each takes a proof, which only a check in the same attempt can make:
//!
//! | act | proof |
//! |---|---|
//! | the switch of an alias | [`ReadyForSwitch`] |
//! | the deletion of a collection | [`Deletion`] |
//! | a deletion or an overwrite for which `--backup-to` has promised a safety archive | [`SafetyProof`] |
//! | the marks "verified" and "drilled", and the lifting of a mark of damage | [`IntactArchive`] |
//! | the prune after a backup | [`IntactArchive`] |
//!
//! A proof has private fields, and must never implement `Default`, `Serialize` or `Deserialize`. Give a new act of this
//! kind a proof as a parameter, and add it to the table. A check that makes a proof records no progress, so it needs
//! one whole attempt.
//!
//! After a stop was asked for, no deletion of a collection and no switch of an alias begins. What has begun is completed
//! within the grace period, and cleanup still runs. `clippy.toml` keeps other modules from sending these requests.

mod archive;
mod deletion;
mod switch;

pub(crate) use archive::{IntactArchive, SafetyPromise, SafetyProof, announce_check_from_start};
pub(crate) use deletion::{BegunDeletion, Deletion};
pub(crate) use switch::ReadyForSwitch;
