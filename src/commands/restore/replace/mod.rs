//! `--replace`: a merge that then deletes what the archive lacks.
//!
//! The `survey` compares both ends before the question, and records the *surplus*: the objects that only the collection
//! has, with their update times. The `start` of the job stores that list. The `deletion` takes only objects that are in
//! the list and still have these times, so no clock decides, and a damaged list deletes less. The survey also
//! records the objects that both ends have: the merge does not bring back those that are deleted afterwards.

pub(super) mod activation;
pub(super) mod deletion;
mod server;
pub(super) mod start;
pub(super) mod survey;

use std::path::PathBuf;

use crate::job::Member;
use crate::journal::{JobFolder, Note};

/// Objects that were updated later are not overwritten: the question has not counted them, or `--backup-to` lacks them.
pub(super) const OVERWRITE_UNTIL: Note<i64> = Note::named("last update archived");

fn surplus_path(folder: &JobFolder, member: Member) -> PathBuf {
    folder.path().join(format!("surplus-{member}"))
}
