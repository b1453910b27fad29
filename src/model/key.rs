//! The key and the times of an object.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ObjectId, Tenant};

/// The tenant and the id of an object. Unique within a collection. Keys are ordered by tenant and then by the bytes of
/// the id, which is the order in which the server lists objects.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Key {
    /// The tenant, or none.
    pub tenant: Tenant,
    /// The id. Different tenants may have objects with the same id.
    pub id: ObjectId,
}

impl Key {
    /// The key of an object without a tenant.
    pub fn of(id: ObjectId) -> Self {
        Key {
            tenant: Tenant::NONE,
            id,
        }
    }

    /// The highest possible key in a tenant. A cursor after this key has passed the whole tenant.
    pub(crate) fn last_in(tenant: &Tenant) -> Self {
        Key::of(ObjectId::MAX).in_tenant(tenant)
    }

    /// The same id in another tenant.
    pub(crate) fn in_tenant(&self, tenant: &Tenant) -> Self {
        Key {
            tenant: tenant.clone(),
            id: self.id,
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.tenant.name() {
            Some(tenant) => write!(f, "{}/{tenant}", self.id),
            None => self.id.fmt(f),
        }
    }
}

/// When the server created and last updated the object, in milliseconds since 1970; 0 if an archive does not say.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Times {
    /// Creation time in Unix milliseconds.
    pub created: i64,
    /// Time of the last update in Unix milliseconds.
    pub updated: i64,
}
