//! The roles and users of a server with RBAC. The sandbox keeps them, and enforces none.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

#[derive(Debug, Clone, Default)]
pub(in crate::sandbox) struct Rbac {
    /// The permissions of each role that is not built in.
    pub(in crate::sandbox) roles: BTreeMap<String, Vec<Value>>,
    pub(in crate::sandbox) users: BTreeMap<String, DatabaseUser>,
    /// Each user with one of its roles.
    pub(in crate::sandbox) user_roles: BTreeSet<(String, String)>,
    /// Each OIDC group with one of its roles.
    pub(in crate::sandbox) group_roles: BTreeSet<(String, String)>,
    /// True if users may get an expiry.
    pub(in crate::sandbox) has_licence: bool,
}

#[derive(Debug, Clone)]
pub(in crate::sandbox) struct DatabaseUser {
    pub(in crate::sandbox) key: String,
    pub(in crate::sandbox) is_active: bool,
    /// The expiry as the server lists it.
    pub(in crate::sandbox) expires_at: Option<String>,
}
