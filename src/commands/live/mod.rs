//! A collection on a server: how it is found, recognised, read and left as it was.

pub(super) mod assurance;
pub(super) mod handle;
pub(super) mod health;
pub(super) mod identity;
pub(super) mod indexes;
pub(super) mod lookup;
pub(super) mod obligations;
pub(super) mod permissions;
pub(super) mod quantizers;
pub(super) mod read_only;
pub(super) mod server;
pub(super) mod source;
pub(super) mod tenants;
