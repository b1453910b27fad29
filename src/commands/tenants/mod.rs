//! Which tenants take part, and inactive ones that are activated for a while.

pub(super) mod activation;
pub(super) mod inactive;
pub(super) mod record;
pub(super) mod sink;
