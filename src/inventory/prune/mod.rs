//! `backups prune` and `backups rm`: delete the archives that the retention policy does not keep.
//!
//! A prune has two steps, between which the user may be asked. `plan.rs` gives each archive its [`Fate`] and changes
//! nothing. `deletion.rs` carries that plan out. `needed.rs` and `last_copies.rs` tell them which archives must stay
//! whatever the policy says, and `retries.rs` which archives count as one.

mod deletion;
mod last_copies;
mod needed;
mod plan;
mod retries;
mod run_marks;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use crate::catalog::{Policy, Reason};
use crate::inventory::Scope;
use crate::inventory::archived::Archived;

pub use deletion::{PrunedArchives, prune};
pub use plan::plan_prune;
pub(crate) use plan::{plan_deleted_collections_prune, plan_single_archive_removal};

/// What `backups prune` was asked for.
#[derive(Clone, Debug)]
pub struct PruneRequest {
    /// The destination whose archives are pruned.
    pub from: PathBuf,
    /// The archives that are judged; all others are kept.
    pub scope: Scope,
    /// The names of archives whose groups are pruned; empty means all groups. The named archives themselves are always
    /// kept.
    pub groups_of: Vec<String>,
    /// The policy that says which archives of each group are kept.
    pub policy: Policy,
}

/// What a prune does with an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The policy keeps the archive, for these reasons.
    Kept(Vec<Reason>),
    /// The policy does not keep the archive, but something else still needs it. The text says what.
    Needed(String),
    /// The archive is kept without being judged, because somebody has renamed or copied it.
    Renamed,
    /// The archive is deleted.
    Deleted,
}

/// An archive, and what a prune does with it.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The archive that was judged.
    pub archived: Archived,
    /// Whether the archive is kept or deleted, and why.
    pub fate: Fate,
    /// The names of the hidden files that the prune writes beside the archive, because it deletes the evidence for them.
    pub(crate) new_marks: Vec<String>,
}

/// The plan of a prune: which archives it would keep and which it would delete.
#[derive(Debug)]
pub struct PrunePlan {
    /// The decision for each archive, sorted by collection and time.
    pub verdicts: Vec<Verdict>,
    /// The names of the archives that earlier prunes have begun to delete, and of which some files are left.
    pub leftovers: Vec<String>,
}

impl PrunePlan {
    /// The archives that are deleted.
    pub fn deleted(&self) -> impl Iterator<Item = &Archived> {
        let deleted = self.verdicts.iter().filter(|it| it.fate == Fate::Deleted);
        deleted.map(|it| &it.archived)
    }
}
