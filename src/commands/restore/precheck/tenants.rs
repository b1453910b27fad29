//! Checks that the objects have tenants if the collection has tenants, and only then.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::{Archive, Selection, is_tenant_name};
use crate::commands::restore::precheck::Precheck;
use crate::commands::restore::precheck::contents::Contents;
use crate::error::{AdvisedOption, Error, Kind, Result};
use crate::live::lookup;
use crate::model::Tenant;
use crate::receiver::incompatible_error;
use crate::weaviate::{TenantState, TenantStatus};

impl Precheck<'_> {
    /// Fails if the objects have tenants and the target has none, or the reverse. For a file of another program, which
    /// may name its tenants only in its objects, also stores the selected tenants in `selection`.
    pub(super) fn check_and_select_tenants(
        &self,
        contents: &Contents,
        selection: &mut Selection,
    ) -> Result<()> {
        if !self.definition.has_tenants()? {
            return self.refuse_objects_with_tenants(contents);
        }
        self.require_some_valid_tenant(contents)?;
        if self.archive.is_ours() {
            return Ok(());
        }
        let listed = self
            .archive
            .tenants()
            .iter()
            .map(|tenant| tenant.name.as_str());
        let names = contents
            .tenants
            .keys()
            .filter_map(Tenant::name)
            .chain(listed);
        let chosen: BTreeSet<Tenant> = if self.request.tenants.is_empty() {
            // Includes objects without a tenant, so that each of them is reported as rejected.
            let all = contents.tenants.keys().cloned();
            all.chain(names.map(Tenant::named)).collect()
        } else {
            lookup::tenants_matching_patterns(&self.request.tenants, names, self.name.as_str())?
                .iter()
                .map(|name| Tenant::named(name))
                .collect()
        };
        selection.tenants = Some(chosen);
        selection.tenants_only = true;
        Ok(())
    }

    /// Fails if a file of another program has no object of the tenant that is to be moved. Only its objects show that,
    /// because such a file need not list its tenants.
    pub(super) fn require_moved_tenant(&self, contents: &Contents) -> Result<()> {
        let is_empty = contents.count == 0
            && !self.archive.is_ours()
            && !self.request.subset.selects_objects();
        match self.archive.tenant_move() {
            Some(moved) if is_empty => {
                let message = format!("the file has no object of tenant `{}`", moved.from);
                Err(
                    incompatible_error(message, "correct the name after --tenant")
                        .advising(&[AdvisedOption::Tenant]),
                )
            }
            _ => Ok(()),
        }
    }

    /// True if `--schema-patch` can be used. It cannot for a file without a schema, which takes the one of the
    /// collection to merge into.
    fn is_schema_patch_usable(&self) -> bool {
        self.request.reshape.schema.is_some()
            || self.archive.foreign().is_none_or(|it| !it.lacks_definition)
    }

    /// Fails if any object has a tenant, because it cannot be written to a collection without tenants.
    fn refuse_objects_with_tenants(&self, contents: &Contents) -> Result<()> {
        let Some(first) = contents.tenants.keys().find(|it| **it != Tenant::NONE) else {
            return Ok(());
        };
        if self.request.reshape.disables_multi_tenancy() {
            let message = format!(
                "collection `{}` would have no tenants, but objects of the archive have tenants, such as `{first}`",
                self.name
            );
            return Err(incompatible_error(
                message,
                "name exactly one tenant with --tenant <NAME>",
            )
            .advising(&[AdvisedOption::Tenant]));
        }
        let message = format!(
            "collection `{}` has no tenants, but objects of the archive have tenants, \
             such as `{first}`",
            self.name
        );
        if !self.is_schema_patch_usable() {
            let hint = "--column tenant=PROPERTY stores the column as a property, \
                        and --column tenant= leaves it out";
            return Err(incompatible_error(message, hint));
        }
        let hint = "pass --schema-patch <FILE> with a file that holds \
                    {\"multiTenancyConfig\":{\"enabled\":true}} to restore them as tenants, \
                    or remove `tenant` from the objects";
        Err(incompatible_error(message, hint).advising(&[AdvisedOption::SchemaPatch]))
    }

    /// Fails if there are objects and none has a valid tenant, because they cannot be written to a collection with
    /// tenants.
    fn require_some_valid_tenant(&self, contents: &Contents) -> Result<()> {
        let mut names = contents.tenants.keys().filter_map(Tenant::name);
        if contents.count == 0 || names.any(is_tenant_name) {
            return Ok(());
        }
        let first = contents.tenants.keys().find_map(Tenant::name);
        Err(match first {
            None => {
                let message = format!(
                    "collection `{}` has tenants, but no object of the archive has one",
                    self.name
                );
                if self.is_schema_patch_usable() {
                    let hint = "pass --tenant-for-all NAME, give each object a member `tenant`, \
                                or pass --schema-patch <FILE> with a file that holds \
                                {\"multiTenancyConfig\":{\"enabled\":false}} \
                                to restore them without tenants";
                    incompatible_error(message, hint).advising(&[AdvisedOption::SchemaPatch])
                } else {
                    let hint = "pass --tenant-for-all NAME, \
                                or --column NAME=tenant for the column that has the tenants";
                    incompatible_error(message, hint)
                }
            }
            Some(first) => incompatible_error(
                format!("no object has a valid tenant name: `{first}` is invalid"),
                "use letters, digits, `_` and `-`, at most 64 characters",
            ),
        })
    }
}

/// The selected tenants of a file of another program, with their states: those that the file lists, and those that only
/// its objects name. Fails for an unknown state.
pub(in crate::commands::restore) fn foreign_file_tenant_states(
    archive: &Archive,
    selection: &Selection,
) -> Result<Vec<TenantState>> {
    let mut tenants = BTreeMap::new();
    for listed in archive.tenants() {
        if selection.has(&Tenant::named(&listed.name)) {
            tenants.insert(listed.name.as_str(), parse_tenant_status(&listed.status)?);
        }
    }
    let named = selection.tenants.iter().flatten().filter_map(Tenant::name);
    for name in named.filter(|name| is_tenant_name(name)) {
        tenants.entry(name).or_insert(TenantStatus::Hot);
    }
    let state = |(name, status): (&str, TenantStatus)| TenantState {
        name: name.to_owned(),
        status,
    };
    Ok(tenants.into_iter().map(state).collect())
}

pub(in crate::commands::restore) fn parse_tenant_status(word: &str) -> Result<TenantStatus> {
    match word {
        "" => Ok(TenantStatus::Hot),
        word => serde_json::from_value(word.into()).map_err(|_| {
            Error::new(
                Kind::Incompatible,
                format!("the archive has a tenant with the unknown status `{word}`"),
            )
        }),
    }
}
