//! The archives that one job restores together: their new names, their job identity and their references.

use std::collections::BTreeSet;

use crate::archive::Archive;
use crate::commands::restore::job_identity::{ArchiveToRestore, build_restore_job_identity};
use crate::commands::restore::replacement_checks::require_whole_archive;
use crate::commands::restore::tenant_move::renamed_tenant_view;
use crate::commands::restore::{ArchivePlan, RestoreOperation, RestoreOptions};
use crate::error::{Error, Kind, Result};
use crate::inventory::record;
use crate::job::Identity;
use crate::model::Renames;
use crate::printed;
use crate::receiver::check_reference_properties;
use crate::session::Session;
use crate::storage::is_remote;
use crate::weaviate::{with_multi_tenancy_enabled, with_names, without_references};

/// The opened archives of one restore job, as they are known before any request to the server.
pub(super) struct Group {
    pub parts: Vec<ArchiveToRestore>,
    /// The archive of each entry of `parts` as it was opened, before any tenant is renamed.
    pub stored: Vec<Archive>,
    pub renames: Renames,
    pub identity: Identity,
}

impl Group {
    /// Opens the archives of the `requests`, and derives the name and the schema of each target and the identity of the
    /// job.
    pub fn open_archives(session: &Session, requests: &[RestoreOptions]) -> Result<Self> {
        let policy = session.context().policy;
        let mut archives = Vec::new();
        let mut pairs = Vec::new();
        for request in requests {
            let archive = match &request.opened {
                Some(archive) => archive.clone(),
                None => {
                    let told = request.foreign_file_options();
                    Archive::open_with(&request.archive, &policy, &told).inspect_err(|it| {
                        record::forget_if_damaged(session, &request.archive, it)
                    })?
                }
            };
            // The check, both passes and --verify each read the archive, so downloads are kept in a scratch file. If
            // there is no room for it, each of them downloads the archive again.
            if is_remote(&request.archive)
                && !session.is_dry_run
                && let Ok(file) = session.state.scratch_file()
            {
                archive.place().0.keep_downloads(file);
            }

            require_whole_archive(request, &archive)?;
            let name = request.target_name(&archive);
            pairs.push((archive.header().collection.clone(), name.clone()));
            archives.push((archive, name));
        }

        let mut seen = BTreeSet::new();
        if let Some((old, _)) = pairs.iter().find(|(old, _)| !seen.insert(old.clone())) {
            let parts = archives
                .iter()
                .map(|(archive, _)| archive)
                .filter(|it| it.header().collection == *old);
            let hint = if parts.clone().any(Archive::is_ours) {
                "name only one of them; a second restore can put the other under another --name, or add it with --merge".to_owned()
            } else {
                let paths = Vec::from_iter(parts.map(|it| it.path().display().to_string()));
                let join = printed::hint_to_join_files(&printed::shell_words(&paths));
                format!("if the files are backups, name one of them; {join}")
            };
            return Err(Error::new(
                Kind::Usage,
                format!("two of the archives contain collection `{old}`"),
            )
            .with_hint(hint));
        }

        let renames = Renames::of(pairs)?;
        let stored = archives
            .iter()
            .map(|(archive, _)| archive.clone())
            .collect();
        let mut parts = Vec::new();
        for (request, (archive, name)) in requests.iter().zip(archives) {
            let mut definition = with_names(archive.last_definition(), &renames)?;
            let archive = renamed_tenant_view(request, archive)?;
            if request.reading.tenant_for_all.is_some() {
                definition = with_multi_tenancy_enabled(definition)?;
            }

            let mut wanted = request
                .reshape
                .derive_target_schema(&definition, &name, &renames)?;
            if request.skip_references {
                wanted.definition = without_references(&wanted.definition)?;
            }
            let lacks_definition = archive.foreign().is_some_and(|it| it.lacks_definition);
            if lacks_definition && let Some(schema) = &request.reshape.schema {
                let is_renamed = !request.reshape.property_patches().is_empty();
                request.subset.check_selected_properties(if is_renamed {
                    schema
                } else {
                    &wanted.definition
                })?;
            }
            wanted.definition = request.reshape.keep_selected_properties(
                &request.subset,
                &definition,
                wanted.definition,
            )?;

            parts.push(ArchiveToRestore {
                archive,
                name,
                wanted,
            });
        }

        let mut identity = build_restore_job_identity(requests, &parts)?;
        // Each request has only those values of `--tenant` that fit its collection, and the identity needs all of them.
        let mut known = BTreeSet::from_iter(identity.tenants.clone());
        let words = requests.iter().flat_map(|it| it.tenants.clone());
        identity
            .tenants
            .extend(words.filter(|it| known.insert(it.clone())));
        Ok(Group {
            identity,
            parts,
            stored,
            renames,
        })
    }
}

/// Refuses `--tenant` if no collection of the group has tenants, because it would then select everything. A group may
/// include collections without tenants that the others refer to.
pub(super) fn check_tenant_flag_applies(group: &[ArchivePlan]) -> Result<()> {
    let Some(first) = group.first().filter(|it| !it.request.tenants.is_empty()) else {
        return Ok(());
    };
    for planned in group {
        if planned.target.wanted.definition.has_tenants()? {
            return Ok(());
        }
    }
    let name = &first.target.name;
    Err(Error::new(
        Kind::Usage,
        format!("collection `{name}` has no tenants; --tenant does not apply"),
    ))
}

impl RestoreOperation<'_> {
    /// The archives whose collections refer, directly or through others, to one that is neither restored with them nor
    /// on the server. Each is returned as its index in the job, with the error. Such archives are left out if other
    /// archives of the same command cannot be read.
    pub async fn archives_lacking_reference_targets(&self) -> Result<Vec<(usize, Error)>> {
        let mut group = self.plan_targets().await?;
        let mut found = Vec::new();
        while let Err(error) =
            check_reference_properties(self.session, &super::target_plans(&group)).await
        {
            let Some(member) = error.member() else {
                return Err(error);
            };
            group.retain(|planned| planned.target.member != member);
            found.push((member as usize, error));
        }
        Ok(found)
    }
}
