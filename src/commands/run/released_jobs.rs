//! Rebuilds the options of a job without a `request.json`, as far as its state tells them. The names here are those
//! that the releases wrote.

use std::path::PathBuf;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::archive::{Format, Reading};
use crate::commands::copy::decode_definitions;
use crate::commands::request::{
    BackupOptions, BlockedUntil, ClearInactive, ClearMethod, ClearOptions, CopyOptions, Labels,
    RestoreOptions, Work,
};
use crate::error::{Error, Kind, Restart, Result};
use crate::format::Codec;
use crate::job::{Identity, JobKind};
use crate::journal::{Note, NoteName, State, StateDir};
use crate::live::source::Inactive;
use crate::model::{CollectionName, Definition, IdSet};
use crate::receiver::Reshape;
use crate::recorded::notes::FORCE_SCHEMA;
use crate::recorded::{ExactKind, InactiveTenants, JobSettings};
use crate::session::subset::Subset;

/// The verb and the options of `job`, rebuilt from its state. The caller adds the options that its notes record, as for
/// every job.
pub(in crate::commands) fn rebuild_job_options(jobs: &StateDir, job: &State) -> Result<Work> {
    let identity = &job.spec.identity;
    let subset = rebuild_object_selection(jobs, job)?;
    Ok(match identity.kind {
        JobKind::Backup => Work::Backup(vec![rebuild_backup_options(identity, subset)?]),
        JobKind::Restore => Work::Restore(rebuild_restore_options(jobs, job, &subset)?),
        JobKind::Copy => Work::Copy(rebuild_copy_options(identity, &subset)?),
        JobKind::Clear => Work::Clear(vec![rebuild_clear_options(identity, subset)?]),
    })
}

/// Rebuilds the `--where`, `--ids` and `--property` of `job` from its identity and its stored ids.
fn rebuild_object_selection(jobs: &StateDir, job: &State) -> Result<Subset> {
    let identity = &job.spec.identity;
    let ids = JobSettings::of(identity).selects_ids().then(|| {
        let ids = jobs
            .ids_of(&job.job)?
            .as_deref()
            .and_then(IdSet::from_bytes);
        ids.ok_or_else(|| {
            damaged_job_error(format!("the ids that job {} recorded are missing", job.job))
        })
    });
    Ok(Subset {
        filter: identity.filter.clone(),
        ids: ids.transpose()?,
        may_lack_ids: false,
        properties: identity.properties.clone(),
    })
}

fn rebuild_inactive_tenant_option(identity: &Identity) -> Inactive {
    match JobSettings::of(identity).inactive_tenants() {
        InactiveTenants::Refused => Inactive::Refuse,
        InactiveTenants::Activated | InactiveTenants::Woken => Inactive::Activate,
        InactiveTenants::ActivatedWhenDue | InactiveTenants::Kept | InactiveTenants::Unread => {
            Inactive::Skip
        }
    }
}

fn rebuild_backup_options(identity: &Identity, subset: Subset) -> Result<BackupOptions> {
    let settings = JobSettings::of(identity);
    Ok(BackupOptions {
        format: Format::parse(&identity.format)?,
        codec: Codec::parse(&identity.compression)?,
        schema_only: !identity.with_data,
        skip_vectors: !identity.with_vectors,
        tenants: identity.tenants.clone(),
        inactive: rebuild_inactive_tenant_option(identity),
        subset,
        is_group_readable: settings.is_group_readable(),
        block_writes: settings.blocks_writes().then_some(BlockedUntil::Read(None)),
        labels: Labels {
            tags: settings.tags().map(str::to_owned).collect(),
            note: settings.note().unwrap_or_default().to_owned(),
            cluster: settings.cluster_label().unwrap_or_default().to_owned(),
        },
        ..BackupOptions::new(CollectionName::parse(&identity.source)?, &identity.target)
    })
}

/// The note in which earlier releases listed each [`NamedArchive`] of a restore, as JSON.
const ARCHIVES: Note<String> = Note::new(NoteName::ARCHIVES);

/// One archive of a restore, as earlier releases recorded it, with the new name of its collection.
#[derive(Deserialize)]
struct NamedArchive {
    archive: PathBuf,
    name: Option<String>,
}

fn rebuild_restore_options(
    jobs: &StateDir,
    job: &State,
    subset: &Subset,
) -> Result<Vec<RestoreOptions>> {
    let identity = &job.spec.identity;
    let archives = match ARCHIVES.of(job)? {
        Some(archives) => parse_recorded_json(&archives)?,
        None => vec![NamedArchive {
            archive: PathBuf::from(&identity.source),
            name: Some(identity.target.clone())
                .filter(|name| identity.collections != [name.clone()]),
        }],
    };

    let settings = JobSettings::of(identity);
    let reading: Reading = settings
        .reading_as_json()
        .map(parse_recorded_json)
        .transpose()?
        .unwrap_or_default();
    // The changed definitions are recorded, not the user's changes.
    let changed = jobs.read_about(&job.job, "definition.json")?;
    let mut definitions = match changed {
        Some(text) if settings.schema_change_hash().is_some() => {
            decode_definitions(String::from_utf8_lossy(&text).into(), identity)?.into_iter()
        }
        _ => Vec::new().into_iter(),
    };

    let mut archived = identity
        .collections
        .iter()
        .map(|name| CollectionName::parse(name));
    let options = |NamedArchive { archive, name }| {
        let schema = definitions.next().map(Definition::parse).transpose()?;
        Ok(RestoreOptions {
            name: name.as_deref().map(CollectionName::parse).transpose()?,
            skip_data: !identity.with_data,
            skip_vectors: !identity.with_vectors,
            skip_references: settings.skips_references(),
            tenants: identity.tenants.clone(),
            subset: subset.clone(),
            merge: identity.merge,
            on_conflict: identity.conflict,
            force_schema: FORCE_SCHEMA.is_in(job),
            reading: Reading {
                definitions: Vec::from_iter(schema.clone()),
                collections: Vec::from_iter(archived.next().transpose()?),
                ..reading.clone()
            },
            reshape: Reshape {
                schema,
                ..Reshape::default()
            },
            // The job exists, so the user has confirmed its cost.
            revectorize: true,
            ..RestoreOptions::new(archive)
        })
    };
    archives.into_iter().map(options).collect()
}

fn rebuild_copy_options(identity: &Identity, subset: &Subset) -> Result<Vec<CopyOptions>> {
    let settings = JobSettings::of(identity);
    let options = |(source, target)| {
        Ok(CopyOptions {
            tenants: identity.tenants.clone(),
            inactive: rebuild_inactive_tenant_option(identity),
            subset: subset.clone(),
            skip_vectors: !identity.with_vectors,
            skip_references: settings.skips_references(),
            merge: identity.merge,
            on_conflict: identity.conflict,
            reshape_hash: settings.schema_change_hash().map(str::to_owned),
            ..CopyOptions::new(
                CollectionName::parse(source)?,
                CollectionName::parse(target)?,
            )
        })
    };
    settings
        .sources()
        .zip(identity.targets())
        .map(options)
        .collect()
}

/// The options of a clear with this `identity`. They have no `--backup-to`, because that backup was done before the job
/// was created.
fn rebuild_clear_options(identity: &Identity, subset: Subset) -> Result<ClearOptions> {
    let settings = JobSettings::of(identity);
    Ok(ClearOptions {
        delete_schema: ExactKind::of(identity) == ExactKind::Deletion,
        method: settings
            .clear_method()
            .map_or(Ok(ClearMethod::Auto), ClearMethod::parse)?,
        tenants: identity.tenants.clone(),
        subset,
        inactive: match settings.inactive_tenants() {
            InactiveTenants::Refused => ClearInactive::Refuse,
            InactiveTenants::Activated => ClearInactive::Activate,
            InactiveTenants::Kept => ClearInactive::Skip,
            InactiveTenants::ActivatedWhenDue
            | InactiveTenants::Woken
            | InactiveTenants::Unread => ClearInactive::Delete,
        },
        with_new: settings.deletes_new_objects(),
        block_writes: settings.blocks_writes(),
        ..ClearOptions::new(CollectionName::parse(&identity.source)?)
    })
}

/// Parses JSON that a job has recorded about its archives. Invalid JSON is reported as a damaged job.
fn parse_recorded_json<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|cause| {
        damaged_job_error("the job's record of its archives is damaged").with_cause(cause)
    })
}

fn damaged_job_error(message: impl Into<String>) -> Error {
    Error::new(Kind::JournalDamaged, message).with_restart_hint(Restart::pass_to("start over"))
}
