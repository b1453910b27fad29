//! What an archive records about its restore point, and how each backup derives that record from the one before.
//!
//! A backup may leave tenants out. The *holder* of such a tenant is the archive that has its last saved state, and an
//! archive with its holders is a *restore point*. The backup finds the holders once, and stores two things in its
//! archive: the `record`, which has a line for each tenant, and the `summary`, which only names the holders and gives
//! the totals. Neither needs a key. `succession` has the rules by which a record follows from the earlier archives,
//! `size` compares two restore points, and `shrinkage` keeps the earlier copies of tenants that have shrunk.
//!
//! Only this module decides who holds a tenant, and `commands/backup/point.rs` stores the result. Restores read the
//! record, and retention and `status` read the summary.

mod record;
mod schema_shape;
mod shrinkage;
mod size;
mod succession;
mod summary;
#[cfg(test)]
mod tests;

pub(crate) use record::{ArchiveRef, LastCopy, Outdated, PointRecord, ReadTenant, RecordedTenant};
pub(crate) use schema_shape::SchemaShape;
pub(super) use shrinkage::LONGEST_LOSS_ONSET;
pub(crate) use size::{Halving, PointSize, is_half_or_more_lost};
pub(crate) use summary::{BackupContext, PointSummary};
