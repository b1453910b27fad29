//! Maps tenant names when a copy puts one tenant of the source into another tenant of the target. Either side may be a
//! collection without tenants.
//!
//! The keys of objects have the tenant of the target wherever they are read, written and recorded. Lists of tenants
//! have the names of the source.

use std::collections::BTreeSet;

use crate::commands::request::CopyOptions;
use crate::error::{Error, Kind, Result};
use crate::model::{Definition, Tenant};
use crate::pipe::TenantMove;

impl CopyOptions {
    /// Returns the options with `moved` set, if `--tenant-for-all` or the schema patch puts the objects of this
    /// `source` into another tenant or into none.
    pub(super) fn with_derived_tenant_move(&self, source: &Definition) -> Result<CopyOptions> {
        let name = self.tenant_for_all.as_deref();
        let mut request = self.clone();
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

    /// Returns the target's tenant that `--tenant-for-all` names, if that flag was given.
    pub(super) fn single_target_tenant(&self) -> Option<Tenant> {
        self.tenant_for_all.as_deref().map(Tenant::named)
    }

    /// The tenant of the target that gets the objects of this tenant of the source.
    pub(super) fn tenant_in_target(&self, tenant: &Tenant) -> Tenant {
        self.moved.as_ref().map_or(tenant, |it| &it.to).clone()
    }

    /// Returns the target's tenants that get the objects of these tenants of the source.
    pub(super) fn tenants_in_target(&self, tenants: &[Tenant]) -> BTreeSet<Tenant> {
        tenants.iter().map(|it| self.tenant_in_target(it)).collect()
    }

    /// Returns the source's tenant whose objects go into this tenant of the target.
    pub(super) fn tenant_in_source<'a>(&'a self, tenant: &'a Tenant) -> &'a Tenant {
        self.moved.as_ref().map_or(tenant, |it| &it.from)
    }

    /// Returns the source's tenant whose objects go into another tenant or into none; `None` if there is no such
    /// change, or if the source has no tenants.
    pub(super) fn moved_source_tenant(&self) -> Option<&Tenant> {
        self.moved
            .as_ref()
            .map(|it| &it.from)
            .filter(|it| **it != Tenant::NONE)
    }
}
