//! The live migration, which copies collections while applications write to them: `--catch-up`, `--block-writes` and
//! `--switch-alias`.
//!
//! The collections of a group move together. Their changes are copied in rounds, their writes are blocked at the same
//! time, and aliases are switched only if every collection is complete.

pub(super) mod batch;
mod catch_up;
mod cut_over;
mod late_writes;
pub(super) mod left_blocked;
mod rounds;
pub(super) mod target_in_use;
mod window_end;

pub(super) use cut_over::{DAMAGE, cut_over};
pub(super) use rounds::{Participant, catch_up};
