//! Restore points at a destination: where the tenants come from that a backup has left out, and which of them a server lacks.
//!
//! The catalogue says in which archives a holder is searched. This module opens them, because only that shows whether a
//! holder can be used.

mod awaited;
mod command;
mod missing_holders;
mod record;
mod search;

pub(in crate::commands) use awaited::{
    AwaitedTenants, link_restored_tenants, note_restored_tenants,
};
pub(in crate::commands) use command::{TenantRestore, restore_of_archive, restore_of_points};
pub(crate) use record::TenantSources;
pub(in crate::commands) use record::{Gap, GapCause, HOLDERS};
pub(in crate::commands) use search::{HolderCheck, HolderSearch};
