//! The archives that one job restores together: their new names, their job identity and their references.

use std::collections::BTreeSet;

use crate::archive::Archive;
use crate::commands::receiver::bad_reference;
use crate::commands::restore::request::{Part, identity};
use crate::commands::restore::rollback::check_archive;
use crate::commands::restore::tenant_move::moved;
use crate::commands::restore::{ArchivePlan, RestoreOperation, RestoreOptions};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::job::Identity;
use crate::model::{CollectionName, Definition, Renames};
use crate::storage::is_remote;
use crate::weaviate::{with_names, with_tenants, without_references};

/// The opened archives, before any request to the server.
pub(super) struct Group {
    pub parts: Vec<Part>,
    pub renames: Renames,
    pub identity: Identity,
}

impl Group {
    /// Opens the archives.
    pub fn of(session: &Session, requests: &[RestoreOptions]) -> Result<Self> {
        let policy = session.context().policy;
        let (mut archives, mut pairs) = (Vec::new(), Vec::new());
        for request in requests {
            let archive = match &request.opened {
                Some(archive) => archive.clone(),
                None => Archive::open_with(&request.archive, &policy, &request.told())?,
            };
            // The check, the objects, the references and --verify each read the archive. Without room they download it.
            if is_remote(&request.archive)
                && !session.is_dry_run
                && let Ok(file) = session.state.scratch_file()
            {
                archive.place().0.keep_downloads(file);
            }
            check_archive(request, &archive)?;
            let name = request.name_for(&archive);
            pairs.push((archive.header().collection.clone(), name.clone()));
            archives.push((archive, name));
        }
        let mut seen = BTreeSet::new();
        if let Some((old, _)) = pairs.iter().find(|(old, _)| !seen.insert(old.clone())) {
            return Err(Error::new(
                Kind::Usage,
                format!("two of the archives contain collection `{old}`"),
            )
            .with_hint("restore them one after another: the second one under another --name, or with --merge into the same collection"));
        }
        let renames = Renames::of(pairs)?;
        let mut parts = Vec::new();
        for (request, (archive, name)) in requests.iter().zip(archives) {
            let mut definition = with_names(archive.last_definition(), &renames)?;
            let archive = moved(request, archive)?;
            if request.reading.tenant_for_all.is_some() {
                definition = with_tenants(definition)?;
            }
            let mut wanted = request.reshape.apply(&definition, &name, &renames)?;
            if request.skip_references {
                wanted.definition = without_references(&wanted.definition)?;
            }
            let lacks_definition = archive.foreign().is_some_and(|it| it.lacks_definition);
            if lacks_definition && let Some(schema) = &request.reshape.schema {
                let is_renamed = !request.reshape.by_name().is_empty();
                request.subset.check_properties(if is_renamed {
                    schema
                } else {
                    &wanted.definition
                })?;
            }
            wanted.definition =
                request
                    .reshape
                    .narrow(&request.subset, &definition, wanted.definition)?;
            parts.push(Part {
                archive,
                name,
                wanted,
            });
        }
        Ok(Group {
            identity: identity(requests, &parts)?,
            parts,
            renames,
        })
    }
}

/// Refuses `--tenant` if it would select everything. A group may include collections without tenants that the others refer
/// to.
pub(super) fn check_has_tenants(group: &[ArchivePlan]) -> Result<()> {
    let Some(first) = group.first().filter(|it| !it.request.tenants.is_empty()) else {
        return Ok(());
    };
    for planned in group {
        if planned.wanted.definition.has_tenants()? {
            return Ok(());
        }
    }
    let name = &first.name;
    Err(Error::new(
        Kind::Usage,
        format!("collection `{name}` has no tenants; --tenant does not apply"),
    ))
}

/// Refuses references to missing collections. The server accepts neither such objects nor a definition with such a
/// property.
pub(super) async fn check_references(session: &Session, group: &[ArchivePlan]) -> Result<()> {
    let others = group.iter();
    let others: Vec<(&CollectionName, &Definition)> = others
        .map(|planned| (&planned.name, &planned.fitted.definition))
        .collect();
    for planned in group {
        Box::pin(planned.check_referred_tenants(session, group)).await?;
        let definition = &planned.fitted.definition;
        let bad = bad_reference(session, &planned.client, definition, &others);
        let Some(bad) = bad.await? else { continue };
        let (target, name) = (&bad.target, &planned.name);
        let why = match bad.is_there {
            true => format!("`{target}`, which has tenants, and `{name}` has none"),
            false => format!("`{target}`, which is neither restored with it nor on the server"),
        };
        return Err(Error::new(
            Kind::Incompatible,
            format!("property `{}` of `{name}` refers to {why}", bad.property),
        )
        .of_member(planned.member)
        .with_kept("nothing was written")
        .with_hint(match bad.meant_type() {
            Some(hint) => hint,
            None => format!(
                "restore the archive of `{target}` in the same command, or pass --skip-references{}",
                without_target(definition, target)?
            ),
        }));
    }
    Ok(())
}

/// The end of a hint that keeps the references to other collections than `target`, if there are any.
fn without_target(definition: &Definition, target: &CollectionName) -> Result<String> {
    let mut kept = definition.properties()?;
    kept.retain(|property| !property.targets().contains(target));
    if !kept.iter().any(|property| property.is_reference()) {
        return Ok(String::new());
    }
    let names: Vec<&str> = kept.iter().map(|property| property.name.as_str()).collect();
    Ok(format!(
        "; to leave out only the references to `{target}`, pass --property {}",
        names.join(",")
    ))
}

impl RestoreOperation<'_> {
    /// The archives whose collections refer to one that is neither restored with them nor on the server, directly or
    /// through others, by their places. They have to wait where other archives of the same command cannot be read.
    pub async fn without_targets(&self) -> Result<Vec<(usize, Error)>> {
        let (mut group, mut found) = (self.look().await?, Vec::new());
        while let Err(error) = check_references(self.session, &group).await {
            let Some(member) = error.member() else {
                return Err(error);
            };
            group.retain(|planned| planned.member != member);
            found.push((member as usize, error));
        }
        Ok(found)
    }
}
