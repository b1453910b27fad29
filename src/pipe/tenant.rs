//! The objects of one tenant in another one. Either may be that of a collection without tenants.

use std::sync::Arc;

use super::{Page, Visit, Walk, is_tenant_name, with_begin};
use crate::error::{AdvisedOption, Error, Kind, Result};
use crate::model::{Definition, Tenant};

/// The tenant that is read, and the one in which its objects appear.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TenantMove {
    pub from: Tenant,
    pub to: Tenant,
}

impl TenantMove {
    /// Moves the objects of a source to the tenant with this name, or out of their tenant. Of a source with tenants,
    /// exactly one must be `selected`, because the same id may occur in several.
    pub fn of(source: &Definition, selected: &[String], name: Option<&str>) -> Result<Self> {
        if let Some(name) = name.filter(|it| !is_tenant_name(it)) {
            let message = format!("--tenant-for-all: `{name}` is not a valid tenant name");
            return Err(Error::new(Kind::Usage, message)
                .with_hint("use letters, digits, `_` and `-`, at most 64 characters"));
        }
        let to = Tenant::named(name.unwrap_or_default());
        if !source.has_tenants()? {
            return Ok(TenantMove {
                from: Tenant::NONE,
                to,
            });
        }
        if let Some(from) = TenantMove::only_one(selected) {
            return Ok(TenantMove { from, to });
        }
        let collection = source.name()?;
        let (kind, what) = match name {
            Some(name) => (Kind::Usage, format!("only one of them can become `{name}`")),
            None => (
                Kind::Incompatible,
                "only one of them can become a collection with no tenants".to_owned(),
            ),
        };
        let message =
            format!("`{collection}` has tenants, and {what}: the same id may occur in several");
        Err(Error::new(kind, message)
            .with_nothing_written()
            .with_hint("name exactly one tenant with --tenant <NAME>")
            .advising(&[AdvisedOption::Tenant]))
    }

    /// The tenant that these values of `--tenant` select, if they are one name and no pattern.
    pub fn only_one(selected: &[String]) -> Option<Tenant> {
        match selected {
            [name] if is_tenant_name(name) => Some(Tenant::named(name)),
            _ => None,
        }
    }

    /// What becomes of the tenant, for a plan.
    pub fn words(&self) -> String {
        match (self.from.name(), self.to.name()) {
            (Some(from), Some(to)) => format!("`{from}` becomes `{to}`"),
            (Some(from), None) => format!("none; the collection gets the objects of `{from}`"),
            (None, _) => format!("`{}` gets all objects", self.to),
        }
    }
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
