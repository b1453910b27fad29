//! Restore points at a destination: where the tenants come from that a backup has left out, and which of them a server lacks.
//!
//! The record of an archive names its holders. This module opens them, because only that shows whether a
//! holder can be used.

mod awaited;
mod command;
mod lists;
mod marks;
mod missing_holders;
mod record;
mod search;

pub(crate) use awaited::{AwaitedTenants, update_awaited_tenant_marks};
pub(crate) use command::{
    MAX_PRINTED_TENANTS, TenantRestore, restore_command_for_archive, restore_command_for_points,
};
pub(super) use marks::remove_obsolete_restore_marks;
pub(crate) use marks::{
    has_unfinished_archive, is_newest_backup_of_server, was_found_deleted_since,
};
pub(crate) use record::TenantSources;
pub(crate) use record::{Gap, GapCause, HOLDERS};
pub(crate) use search::{HolderCheck, HolderSearch};
