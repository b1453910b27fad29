//! Builds the identity of a restore job, which a later attempt must match, and prepares each of its archives for its
//! target.

use serde_json::json;

use crate::archive::{Archive, ColumnMappingOptions, Reading, Selection};
use crate::commands::request::{RestoreAllRequest, RestoreOptions, Retry};
use crate::commands::restore::precheck::tenants::foreign_file_tenant_states;
use crate::compare::verify::stage;
use crate::error::{Error, Kind, Result};
use crate::job::{ConflictPolicy, Identity, JobKind};
use crate::journal::State;
use crate::live::lookup;
use crate::model::{CollectionName, Definition, set_member};
use crate::receiver::{WantedSchema, check_all_distance_metrics, incompatible_error};
use crate::recorded::RecordedJob;
use crate::recorded::setting_names::{
    ALIAS_OF, BACKUP_FIRST, MOVED_TENANT, READING, REFERENCES, REPLACE, SCHEMA,
};
use crate::weaviate::Collection;

/// A setting of the identity: the user's options for the columns of other programs' files, as JSON.
const COLUMNS: &str = "columns";

/// One archive of a restore job, with the name and the schema that its target is to have.
#[derive(Clone)]
pub(super) struct ArchiveToRestore {
    pub archive: Archive,
    /// The name of the collection into which the archive is restored.
    pub name: CollectionName,
    pub wanted: WantedSchema,
}

impl ArchiveToRestore {
    /// Returns a copy that has the final schema of the target, and whose archive converts its objects to that schema. A
    /// file without a schema takes that of the collection `there`, into which it is merged, and is refused if there is
    /// no such collection.
    pub fn converted_to_target_schema(
        &self,
        request: &RestoreOptions,
        there: &Collection,
    ) -> Result<ArchiveToRestore> {
        let mut part = self.clone();
        let archived = self.archive.last_definition();
        let reshape = &request.reshape;
        reshape.complete_and_validate_schema(archived, &mut part.wanted)?;
        let wanted = &part.wanted.definition;
        let coerce_dates = request.reading.coerce_dates;
        if !self.archive.is_ours() || reshape.schema.is_some() {
            check_all_distance_metrics(wanted)?;
        }
        if self.archive.is_ours() {
            reshape.check_references_stay_references(archived, wanted)?;
        }

        // The columns of another program's file are read by the definition that the user gives.
        let source = match &reshape.schema {
            Some(schema) if !self.archive.is_ours() => {
                &schema_with_replaced_properties(archived, schema)?
            }
            _ => archived,
        };
        let conversion = reshape.derive_object_conversion(source, wanted, coerce_dates)?;
        part.wanted
            .cautions
            .extend(reshape.object_conversion_cautions(source, conversion.as_deref())?);
        part.archive = part.archive.with_conversion(conversion);

        let Some(foreign) = self.archive.foreign() else {
            return Ok(part);
        };
        if request.skip_data {
            part.archive = part.archive.without_objects();
        }
        // This call refuses a tenant with an unknown status before anything is written.
        foreign_file_tenant_states(&self.archive, &Selection::default())?;

        if !foreign.lacks_definition || request.reshape.schema.is_some() {
            return Ok(part);
        }
        let Collection::Found(definition) = there else {
            let path = request.archive.display();
            let message = format!("`{path}` has objects and no schema of their collection");
            return Err(incompatible_error(
                message,
                "pass the schema with --schema <FILE>",
            ));
        };
        if request.reshape.patch.is_some() {
            let message = format!(
                "`{}` has no schema that --schema-patch could change",
                request.archive.display()
            );
            return Err(Error::new(Kind::Usage, message)
                .with_nothing_written()
                .with_hint("its values get the types of the collection; rename or drop columns with --column"));
        }

        let mut told = request.foreign_file_options();
        told.reading.definitions = vec![definition.clone()];
        told.reading.collections = vec![self.archive.header().collection.clone()];
        part.archive = self.archive.reinterpret_with_options(&told)?;
        let mut definition = definition.clone();
        if request.force_schema
            && let Some(wider) = schema_with_undeclared_columns(&definition, &part.archive)?
        {
            told.reading.definitions = vec![wider.clone()];
            part.archive = self.archive.reinterpret_with_options(&told)?;
            definition = wider;
        }

        if let Some(moved) = self.archive.tenant_move() {
            part.archive = part.archive.narrowed_to_moved_tenant(moved.clone());
        }
        request.subset.check_selected_properties(&definition)?;
        part.wanted.definition = request.subset.schema_with_selected_properties(definition)?;
        Ok(part)
    }
}

/// The `definition` with a new property for each column of `file` that it lacks; `None` if there is nothing to add.
fn schema_with_undeclared_columns(
    definition: &Definition,
    file: &Archive,
) -> Result<Option<Definition>> {
    let Some(columns) = file.columns().filter(|it| !it.undeclared.is_empty()) else {
        return Ok(None);
    };
    let mut class = definition.value()?;
    let declared = class["properties"]
        .as_array()
        .into_iter()
        .flatten()
        .cloned();
    let added = columns
        .undeclared
        .iter()
        .map(|(name, data_type)| json!({"name": name, "dataType": [data_type]}));
    let all = declared.chain(added).collect();
    set_member(&mut class, &["properties"], all)?;
    Definition::parse(class.to_string()).map(Some)
}

/// A copy of `definition` whose properties are replaced by those of `other`.
fn schema_with_replaced_properties(
    definition: &Definition,
    other: &Definition,
) -> Result<Definition> {
    let mut class = definition.value()?;
    set_member(
        &mut class,
        &["properties"],
        other.value()?["properties"].clone(),
    )?;
    Definition::parse(class.to_string())
}

impl RestoreAllRequest {
    /// The settings for the job's identity that hold the source and the selection of `col restore --all`.
    pub(super) fn job_identity_settings(&self) -> [(String, String); 2] {
        [
            (Identity::EVERYTHING, &self.source),
            ("selection", &self.selection),
        ]
        .map(|(name, value)| (name.to_owned(), value.clone()))
    }
}

/// The identity of the job that restores these `parts`. A later attempt continues the job only if its identity matches.
pub(super) fn build_restore_job_identity(
    requests: &[RestoreOptions],
    parts: &[ArchiveToRestore],
) -> Result<Identity> {
    let [request, ..] = requests else {
        return Err(Error::new(Kind::Usage, "no archive was named"));
    };

    // Every option is named, so that a new one does not compile until it is decided here.
    let RestoreOptions {
        skip_data,
        skip_vectors,
        skip_references,
        tenants,
        subset,
        merge,
        replace,
        backup_to,
        on_conflict,
        reading,
        columns,
        everything,
        fills,
        retry,
        // These differ between the collections of a group, and are read from each of them or from its part below.
        archive: _,
        name: _,
        reshape: _,
        switch_alias: _,
        // A later attempt may change these.
        verify: _,
        revectorize: _,
        force_schema: _,
        // The backup before a replace is a job of its own.
        is_append_only: _,
        encrypt_to: _,
        // These options follow from the choice of the archives; the user has not asked for them.
        moved_aliases: _,
        superseded_by: _,
        doubtful_source: _,
        has_later_backup: _,
        backups_at: _,
        backup_label: _,
        is_restore_point: _,
        tenant_sources: _,
        untouched: _,
        emptied: _,
        opened: _,
    } = request;

    let mut sources = Vec::new();
    let mut hashes = Vec::new();
    for (request, part) in requests.iter().zip(parts) {
        sources.push(lookup::absolute_path(&request.archive)?);
        hashes.push(part.archive.hash());
    }
    let names: Vec<&str> = parts.iter().map(|part| part.name.as_str()).collect();
    let archived = parts.iter().map(|part| &part.archive.header().collection);

    let mut settings = Vec::from_iter(setting_for_changed_schemas(requests, parts));
    settings.extend(settings_for_foreign_files(reading, columns)?);
    if *skip_references {
        settings.push((REFERENCES.to_owned(), "no".to_owned()));
    }
    // Earlier releases restored the selected tenant of another program's file under its own name.
    let moved = parts
        .iter()
        .find_map(|part| part.archive.tenant_move()?.from.name());
    settings.extend(moved.map(|from| (MOVED_TENANT.to_owned(), from.to_owned())));
    let yes = |name: &str| (name.to_owned(), "yes".to_owned());
    settings.extend(replace.then(|| yes(REPLACE)));
    settings.extend(backup_to.as_ref().map(|_| yes(BACKUP_FIRST)));
    settings.extend(settings_for_switched_aliases(requests, &names));
    settings.extend(retry.iter().map(Retry::job_identity_setting));
    let retry = retry.as_ref();
    if retry.is_none() {
        settings.extend(
            everything
                .iter()
                .flat_map(RestoreAllRequest::job_identity_settings),
        );
    }

    // The program decides whether an empty collection is filled or a new one is created, so the identity is the same
    // for both.
    let (merge, conflict) = if *fills {
        (false, ConflictPolicy::default())
    } else {
        (*merge, *on_conflict)
    };
    Ok(subset.add_to_job_identity(Identity {
        settings,
        tenants: tenants.clone(),
        with_vectors: !*skip_vectors,
        with_data: !*skip_data,
        merge: retry.map_or(merge, |retry| retry.is_merge),
        conflict,
        archive_hash: hashes.join(", "),
        collections: archived.map(CollectionName::to_string).collect(),
        ..Identity::of(JobKind::Restore, &sources.join(", "), &names.join(", "))
    }))
}

/// The settings for the job's identity that name the alias which is switched to each of the `targets`.
fn settings_for_switched_aliases(
    requests: &[RestoreOptions],
    targets: &[&str],
) -> Vec<(String, String)> {
    let settings = requests.iter().zip(targets).filter_map(|(request, name)| {
        Some((format!("{ALIAS_OF}{name}"), request.switch_alias.clone()?))
    });
    settings.collect()
}

/// The setting for the job's identity that holds a hash of the schemas of all targets. `None` if the user has changed
/// none of the schemas.
fn setting_for_changed_schemas(
    requests: &[RestoreOptions],
    parts: &[ArchiveToRestore],
) -> Option<(String, String)> {
    if requests.iter().all(|request| request.reshape.is_empty()) {
        return None;
    }
    let schemas = String::from_iter(parts.iter().map(|part| part.wanted.definition.text()));
    let hash = blake3::hash(schemas.as_bytes()).to_hex()[..16].to_owned();
    Some((SCHEMA.to_owned(), hash))
}

/// The settings for the job's identity that say how files of other programs are read. Options at their defaults add no
/// setting.
fn settings_for_foreign_files(
    reading: &Reading,
    columns: &ColumnMappingOptions,
) -> Result<Vec<(String, String)>> {
    let mut settings = Vec::new();
    if !reading.is_plain() {
        let reading = serde_json::to_string(reading)
            .map_err(|cause| Error::new(Kind::Failed, "cannot record the job").with_cause(cause))?;
        settings.push((READING.to_owned(), reading));
    }
    if *columns != ColumnMappingOptions::default() {
        settings.push((COLUMNS.to_owned(), json!(columns).to_string()));
    }
    Ok(settings)
}

/// Turns on `--verify` in `request` if any attempt of the job with this `state` has asked for it.
pub(in crate::commands) fn inherit_verify_flag(request: &mut RestoreOptions, state: &State) {
    // The backup of `--backup-to` records the restore as its request, and always verifies.
    request.verify |=
        RecordedJob::of(state).kind().is_stored_as_restore() && stage::WANTED.is_in(state);
}
