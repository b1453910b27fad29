//! The objects of a page in another tenant, for `--tenant-for-all`.

use std::sync::Arc;

use super::{Page, Visit, Walk, is_tenant_name, with_begin};
use crate::error::{Error, Kind, Result};
use crate::model::{Definition, Tenant};

/// The tenant with this name, for the objects of a collection. Refuses a collection that has tenants of its own.
pub(crate) fn tenant_for_all(name: &str, source: &Definition) -> Result<Tenant> {
    if source.has_tenants()? {
        let collection = source.name()?;
        let message = format!("`{collection}` has tenants; --tenant-for-all does not apply");
        return Err(Error::new(Kind::Usage, message));
    }
    if !is_tenant_name(name) {
        let message = format!("--tenant-for-all: `{name}` is not a valid tenant name");
        return Err(Error::new(Kind::Usage, message)
            .with_hint("use letters, digits, `_` and `-`, at most 64 characters"));
    }
    Ok(Tenant::named(name))
}

impl Page {
    /// The same objects, all in this tenant. The cursor stays that of their source.
    pub(crate) fn in_tenant(mut self, tenant: &Tenant) -> Page {
        let unreadable = self.unreadable.iter_mut().map(|reject| &mut reject.key);
        let keys = self.keys.iter_mut().chain(&mut self.unselected);
        for key in keys.chain(unreadable) {
            key.tenant = tenant.clone();
        }
        self.objects = Arc::new(InTenant(self.objects, tenant.clone()));
        self
    }
}

struct InTenant(Arc<dyn Walk>, Tenant);

impl Walk for InTenant {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.walk(&mut with_begin(visit, |visit, key, times| {
            visit.object(&key.in_tenant(&self.1), times)
        }))
    }
}
