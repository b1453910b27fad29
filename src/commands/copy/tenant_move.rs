//! One tenant of the source in another tenant of the target. Either may be that of a collection without tenants.
//!
//! The keys of objects have the tenant of the target wherever they are read, written and recorded. Lists of tenants have
//! that of the source.

use std::collections::BTreeSet;

use crate::commands::request::CopyOptions;
use crate::error::{Error, Kind, Result};
use crate::model::{Definition, Tenant};
use crate::pipe::TenantMove;

impl CopyOptions {
    /// The request with the tenant that it moves out of this source, if it moves one.
    pub(super) fn with_move(&self, source: &Definition) -> Result<CopyOptions> {
        let (name, mut request) = (self.tenant_for_all.as_deref(), self.clone());
        if name.is_none() && !(self.reshape.disables_multi_tenancy() && source.has_tenants()?) {
            return Ok(request);
        }
        if self.sync.is_some() && name.is_none() {
            return Err(Error::new(
                Kind::Usage,
                "a standby has the tenants of its source, so the patch cannot remove them",
            )
            .with_nothing_written()
            .with_hint("pass --catch-up instead of --sync"));
        }
        request.moved = Some(TenantMove::of(source, &self.tenants, name)?);
        Ok(request)
    }

    /// The tenant of the target that gets all objects.
    pub(super) fn added_tenant(&self) -> Option<Tenant> {
        self.tenant_for_all.as_deref().map(Tenant::named)
    }

    /// The tenant of the target that gets the objects of this tenant of the source.
    pub(super) fn tenant_in_target(&self, tenant: &Tenant) -> Tenant {
        self.moved.as_ref().map_or(tenant, |it| &it.to).clone()
    }

    /// The same for several tenants.
    pub(super) fn in_target(&self, tenants: &[Tenant]) -> BTreeSet<Tenant> {
        tenants.iter().map(|it| self.tenant_in_target(it)).collect()
    }

    /// The tenant of the source that has the objects with this tenant in their keys.
    pub(super) fn tenant_in_source<'a>(&'a self, tenant: &'a Tenant) -> &'a Tenant {
        self.moved.as_ref().map_or(tenant, |it| &it.from)
    }

    /// The tenant that is moved, unless the source has no tenants.
    pub(super) fn moved_tenant(&self) -> Option<&Tenant> {
        self.moved
            .as_ref()
            .map(|it| &it.from)
            .filter(|it| **it != Tenant::NONE)
    }
}
