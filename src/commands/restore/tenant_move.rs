//! Restores one tenant of an archive under another name, or as a collection without tenants.

use crate::archive::Archive;
use crate::commands::request::RestoreOptions;
use crate::commands::restore::precheck::selection::selected_backed_up_tenants;
use crate::error::Result;
use crate::live::lookup;
use crate::model::Tenant;
use crate::pipe::{Selection, TenantMove};
use crate::printed;
use crate::receiver::incompatible_error;

/// A view of `archive` that has only the tenant which the request moves, under its new name. If the request moves no
/// tenant, the archive is returned as it is.
pub(super) fn renamed_tenant_view(request: &RestoreOptions, archive: Archive) -> Result<Archive> {
    let definition = archive.last_definition();
    let name = request.reading.tenant_for_all.as_deref();
    if name.is_none() && !request.reshape.disables_multi_tenancy() {
        return Ok(archive);
    }

    // The objects of another program's file may lack the tenants that its definition has, and the reverse.
    if !archive.is_ours() {
        let to = Tenant::named(name.unwrap_or_default());
        return Ok(match TenantMove::only_one(&request.tenants) {
            Some(from) if from != to => archive.narrowed_to_moved_tenant(TenantMove { from, to }),
            _ => archive,
        });
    }
    if !definition.has_tenants()? {
        return Ok(archive);
    }

    let moved = TenantMove::of(definition, &request.tenants, name)?;
    let names = archive.tenants().iter().map(|tenant| tenant.name.as_str());
    lookup::tenants_matching_patterns(
        &request.tenants,
        names,
        archive.header().collection.as_str(),
    )?;
    let is_read =
        selected_backed_up_tenants(&archive, &Selection::default())?.contains(&moved.from);
    if !is_read && !request.is_holder_search_pending(&archive) {
        let message = format!(
            "the archive lacks the objects of tenant `{}`, which was not active",
            moved.from
        );
        return Err(incompatible_error(
            message,
            format!(
                "choose another archive from `{}`; with --latest, the tenant is searched in the \
                 older archives",
                printed::backups_ls()
            ),
        ));
    }

    Ok(archive.narrowed_to_moved_tenant(moved))
}

impl RestoreOptions {
    /// These options with the new name of the moved tenant in `tenants`, because `archive` shows it under that name.
    pub(super) fn with_renamed_tenant_selected(&self, archive: &Archive) -> RestoreOptions {
        let mut request = self.clone();
        if let Some(moved) = archive.tenant_move().filter(|it| it.from != Tenant::NONE) {
            request.tenants = Vec::from_iter(moved.to.name().map(str::to_owned));
        }
        request
    }
}
