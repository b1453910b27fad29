//! Which tenants take part, and inactive ones that are activated for a while.

pub(crate) mod activation;
pub(crate) mod inactive;
pub(crate) mod presence;
pub(crate) mod record;
pub(crate) mod sink;
mod window;
