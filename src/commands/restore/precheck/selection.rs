//! Selects the part of the archive that is restored, and lists what cannot be restored.

use std::collections::BTreeSet;

use crate::archive::{Archive, Selection};
use crate::commands::restore::RestoreOptions;
use crate::commands::restore::precheck::contents::Contents;
use crate::commands::restore::precheck::dimensions::{self, DimensionsByTenant, MergeTarget};
use crate::commands::restore::precheck::duplicates::RepeatedIds;
use crate::commands::restore::precheck::schema_mismatches::describe_vector;
use crate::commands::restore::precheck::{Precheck, SelectedPart};
use crate::commands::restore::retry::require_all_rejects_found;
use crate::count::{counted, grouped};
use crate::error::{AdvisedOption, Result};
use crate::inventory::points::restore_command_for_archive;
use crate::live::handle::CollectionHandle;
use crate::live::lookup;
use crate::model::{Definition, Tenant};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::{AbsentColumns, empty_blob_hashes_warning, incompatible_error};
use crate::weaviate::{TenantStatus, creatable, dropped_vectors};

/// The greatest number of objects with wrong vector dimensions for which a real restore gives no warning in advance.
const FEW_MISFITS: u64 = 10;

impl Precheck<'_> {
    /// Checks the archive, selects the part of it that is restored, and lists what is left out. Refuses objects that
    /// the collection would change or lose.
    pub(in crate::commands::restore) async fn check_and_select_objects(
        &self,
    ) -> Result<SelectedPart> {
        let mut selection = self.requested_selection()?;
        let retry = self.request.retry.as_ref();
        // A vector that was dropped in the source is no loss. One that only the user's schema marks as dropped is.
        let dropped = dropped_vectors(self.definition)?;
        let in_archive = dropped_vectors(self.archive.last_definition())?;
        let mut left_out = Vec::new();
        if retry.is_none() && dropped.iter().any(|name| !in_archive.contains(name)) {
            left_out = creatable(self.definition)?.left_out;
        }

        let mut expected = 0;
        let mut repeated_objects = 0;
        let mut tenants = Vec::new();
        let mut protected = AbsentColumns::default();

        if self.request.restores_objects(self.archive) {
            let there = self.fetch_merge_target_schema().await?;
            let contents = self.summarise_objects(there.as_ref()).await?;
            self.verify_checksums(contents).await?;
            if let Some(retry) = retry {
                require_all_rejects_found(retry, contents.count)?;
            }
            self.refuse_mismatches(contents, there.as_ref()).await?;
            protected = self.absent_columns(contents, there.as_ref())?;
            self.require_moved_tenant(contents)?;

            if self.session.is_dry_run {
                for (some, reason) in contents.misfits.values() {
                    self.session.warn(&format!(
                        "objects will be rejected: {}; {reason}",
                        some.describe_count_and_keys()
                    ));
                }
            }
            // The server stores no null, but auto-schema would add the property (seen with 1.40).
            let nulls = contents
                .undeclared_nulls
                .iter()
                .filter(|name| !contents.strange_properties.contains_key(*name));
            selection.left_out_properties.extend(nulls.cloned());
            for (path, some) in &contents.undeclared {
                selection.left_out_properties.insert(path.clone());
                let objects = counted(some.count, "object");
                let sentence = format!(
                    "`{path}` is not in the schema: left out of {objects}; to restore it, declare it with --schema-patch"
                );
                if self.session.is_dry_run {
                    self.session.warn(&sentence);
                }
                left_out.push(sentence);
            }

            self.check_and_select_tenants(contents, &mut selection)?;
            let of_target = self.recomputed_and_absent_vectors(contents, there.as_ref())?;
            selection.left_out.extend(of_target);
            selection.lengths = self.dimensions_by_archived_name(
                self.required_vector_dimensions(contents, there).await?,
            );
            self.warn_or_refuse_wrong_dimensions(contents, &selection)
                .await?;
            for (name, some) in &contents.strange_vectors {
                selection.left_out.insert(name.clone());
                left_out.push(format!(
                    "{} is not in the schema: left out of {}",
                    describe_vector(name),
                    counted(some.count, "object")
                ));
            }

            expected = selected_object_count(contents, &selection);
            let repeated = repeated_ids_in_selection(contents, &selection);
            match repeated_ids_sentence(&repeated) {
                Some(words) if contents.are_repeats_equal => {
                    let note =
                        format!("{words}; the repeated objects are equal, so nothing is lost");
                    self.session.emit_note(&note);
                }
                words => left_out.extend(words),
            }
            repeated_objects = repeated.objects;
            tenants = id_counts_by_tenant(contents, &selection);
        }

        if retry.is_none() {
            let warning = empty_blob_hashes_warning(self.definition)?;
            if expected > 0 {
                left_out.extend(warning);
            }
        }
        let part = SelectedPart {
            selection,
            left_out,
            expected,
            repeated: repeated_objects,
            distinct_ids: self.contents.get().and_then(|found| found.distinct_ids),
            tenants,
            protected,
            named: Contents::named_paths(self.contents.get()),
            expired: self.contents.get().map_or(0, |found| found.expired),
            hidden: self.contents.get().map_or(0, |found| found.hidden),
        };
        if self.session.is_dry_run
            && let Some(note) = part.hidden_objects_note()
        {
            self.session.emit_note(&note);
        }
        Ok(part)
    }

    /// Returns `lengths` with the names that the vectors have in the archive. A selection needs these, because it is
    /// applied before the conversion, which may rename a vector.
    fn dimensions_by_archived_name(&self, mut lengths: DimensionsByTenant) -> DimensionsByTenant {
        if let Some(conversion) = self.archive.conversion() {
            for of_tenant in lengths.values_mut() {
                let archived = |(name, length): (&String, &usize)| {
                    (conversion.vector_name_in_source(name).to_owned(), *length)
                };
                *of_tenant = of_tenant.iter().map(archived).collect();
            }
        }
        lengths
    }

    /// The required dimensions of the vectors whose dimensions vary in the archive.
    async fn required_vector_dimensions(
        &self,
        contents: &Contents,
        there: Option<Definition>,
    ) -> Result<DimensionsByTenant> {
        let Some(definition) = there else {
            let unindexed = dimensions::unindexed_vector_names(self.definition)?;
            return Ok(contents
                .lengths
                .required_dimensions(&DimensionsByTenant::new(), &unindexed));
        };
        let live = CollectionHandle::new(self.session, self.client, self.name, &definition);
        let tenants = live.fetch_active_tenants().await?;
        if let Some(tenant) = tenants.first() {
            lookup::check_grpc_is_same_server(self.session, self.client, self.name, tenant).await?;
        }
        let there = MergeTarget { live, tenants };
        let policy = self.session.context().policy;
        let known = there
            .existing_dimensions(&policy, &contents.lengths)
            .await?;
        let unindexed = dimensions::unindexed_vector_names(&definition)?;
        Ok(contents.lengths.required_dimensions(&known, &unindexed))
    }

    /// Warns about objects that are left out because of their vector dimensions; refuses if that is all of them.
    async fn warn_or_refuse_wrong_dimensions(
        &self,
        contents: &Contents,
        selection: &Selection,
    ) -> Result<()> {
        if selection.lengths.is_empty() {
            return Ok(());
        }
        let stop = || self.session.stop.check();
        let policy = self.session.context().policy;
        let progress = &self.progress;
        let (words, count) = dimensions::describe_mismatched_objects(
            &policy,
            self.archive,
            selection,
            progress,
            stop,
        )
        .await?;

        if count == contents.count {
            let (options, other_way) = if self.request.replace {
                (None, self.clear_then_replace_hint()?)
            } else {
                let mut skip = "leave out the vectors with --skip-vectors".to_owned();
                let rules = self.request.rules_for_writing_target(self.archive);
                if rules.may_overwrite_existing() {
                    skip += "; overwritten objects then lose theirs";
                }
                (Some(AdvisedOption::SkipVectors), skip)
            };
            return Err(incompatible_error(
                format!(
                    "no object matches the vector dimensions of `{}`: {}",
                    self.name,
                    words.join("; ")
                ),
                format!("restore into a new collection with --name <NEW>, or {other_way}"),
            )
            .advising(options.as_slice()));
        }

        // A real run prints each of a few objects when it rejects them.
        if self.session.is_dry_run || count > FEW_MISFITS {
            words.iter().for_each(|odd| self.session.warn(odd));
        }
        Ok(())
    }

    /// The advice to clear the collection and then to run `--replace` again. It names the archive, because the backup
    /// that the clear makes may become the latest one.
    fn clear_then_replace_hint(&self) -> Result<String> {
        let name = self.name;
        let (tenant, between) = if self.definition.has_tenants()? {
            (
                Some(Flag::Open("tenant", "NAME")),
                " deactivate and activate that tenant,",
            )
        } else {
            (None, "")
        };
        let clear = PrintedCommand::of(Verb::Clear, name)
            .with(tenant.clone())
            .with([Flag::Open("backup-to", "DEST")]);
        let restore = restore_command_for_archive(self.archive, &self.request.archive)
            .with([Flag::Name(name.to_string())])
            .with(tenant)
            .with(self.request.flags_to_repeat(self.archive, &[Flag::Replace]));
        Ok(format!("run `{clear}`,{between} and then `{restore}`"))
    }
}

pub(in crate::commands::restore) fn is_offloaded(status: TenantStatus) -> bool {
    !matches!(status, TenantStatus::Hot | TenantStatus::Cold)
}

/// The selected tenants whose objects the backup has read. For a collection without tenants, the set has only
/// [`Tenant::NONE`].
pub(in crate::commands::restore) fn selected_backed_up_tenants(
    archive: &Archive,
    selection: &Selection,
) -> Result<BTreeSet<Tenant>> {
    if archive.tenants().is_empty() && !archive.last_definition().has_tenants()? {
        return Ok(BTreeSet::from([Tenant::NONE]));
    }
    let skipped = archive.skipped_tenants();
    let was_readable =
        |status: &str| serde_json::from_value(status.into()).is_ok_and(|it| !is_offloaded(it));
    let read = archive
        .tenants()
        .iter()
        .filter(|it| !skipped.contains(&it.name) && was_readable(&it.status));
    Ok(read
        .map(|it| Tenant::named(&it.name))
        .filter(|it| selection.has(it))
        .collect())
}

fn selected_object_count(contents: &Contents, selection: &Selection) -> u64 {
    match &selection.tenants {
        None => contents.count,
        Some(chosen) => {
            let counts = contents.tenants.iter();
            counts
                .filter(|(tenant, _)| chosen.contains(tenant))
                .map(|(_, count)| count)
                .sum()
        }
    }
}

/// The number of distinct ids in each selected tenant.
fn id_counts_by_tenant(contents: &Contents, selection: &Selection) -> Vec<(Tenant, u64)> {
    let mut ids = Vec::new();
    for (tenant, objects) in &contents.tenants {
        if tenant.name().is_some() && selection.has(tenant) {
            let repeated = contents.repeated.get(tenant).map_or(0, |some| some.objects);
            ids.push((tenant.clone(), objects.saturating_sub(repeated)));
        }
    }
    ids
}

/// The repeated ids in the selected tenants.
fn repeated_ids_in_selection(contents: &Contents, selection: &Selection) -> RepeatedIds {
    let mut all = RepeatedIds::default();
    let selected = contents.repeated.iter();
    for (_, some) in selected.filter(|(tenant, _)| selection.has(tenant)) {
        all.ids += some.ids;
        all.objects += some.objects;
        all.such_as = all.such_as.or_else(|| some.such_as.clone());
    }
    all
}

fn repeated_ids_sentence(repeated: &RepeatedIds) -> Option<String> {
    let key = repeated.such_as.as_ref()?;
    Some(match (repeated.ids, repeated.objects) {
        (1, more) => {
            let times = grouped(more + 1);
            format!(
                "id {key} is in the archive {times} times; its last object is used, unless it is rejected"
            )
        }
        (ids, _) => format!(
            "{} ids are in the archive more than once, such as {key}; the last object of each is used, unless it is rejected",
            grouped(ids)
        ),
    })
}

/// The number of objects in the selected tenants, as far as the archive says so without being read.
pub(in crate::commands::restore) fn object_count_without_reading(
    archive: &Archive,
    selection: &Selection,
) -> u64 {
    if let Some(objects) = &selection.objects {
        return objects.len() as u64;
    }
    let (Some(chosen), Some(trailer)) = (&selection.tenants, archive.trailer()) else {
        return archive.object_count();
    };
    let entries = trailer.integrity.tenants.iter();
    let chosen = entries.filter(|entry| chosen.contains(&entry.tenant));
    chosen.map(|entry| entry.count).sum()
}

/// The names of the reference properties in the archived schema and in the schema of `--schema`.
fn reference_property_names(
    request: &RestoreOptions,
    archive: &Archive,
) -> Result<BTreeSet<String>> {
    let definitions = [
        Some(archive.last_definition()),
        request.reshape.schema.as_ref(),
    ];
    let mut names = BTreeSet::new();
    for definition in definitions.into_iter().flatten() {
        names.extend(definition.reference_names()?);
    }
    Ok(names)
}

/// The part of the archive that is restored, as far as it is known without reading it.
pub(in crate::commands::restore) fn build_archive_selection(
    request: &RestoreOptions,
    archive: &Archive,
    definition: &Definition,
) -> Result<Selection> {
    let left_out = dropped_vectors(definition)?.into_iter().collect();
    let retry = request.retry.as_ref();
    let selects_all = request.tenants.is_empty() || !definition.has_tenants()?;
    let tenants = if retry.is_some() && definition.has_tenants()? {
        let objects = retry.iter().flat_map(|retry| &retry.objects);
        Some(objects.map(|key| key.tenant.clone()).collect())
    } else if selects_all {
        None
    } else if archive.is_ours() {
        let names = archive.tenants().iter().map(|tenant| tenant.name.as_str());
        let chosen = lookup::tenants_matching_patterns(
            &request.tenants,
            names,
            archive.header().collection.as_str(),
        )?;
        Some(chosen.iter().map(|name| Tenant::named(name)).collect())
    } else {
        // The tenants of a foreign document are known only after reading it.
        None
    };

    let left_out_properties = if request.skip_references {
        reference_property_names(request, archive)?
    } else {
        BTreeSet::new()
    };

    let lacks_definition = archive.foreign().is_some_and(|it| it.lacks_definition);
    let described = if !lacks_definition {
        archive.last_definition()
    } else if request.reshape.property_patches().is_empty() {
        definition
    } else {
        request.reshape.schema.as_ref().unwrap_or(definition)
    };
    Ok(Selection {
        tenants,
        objects: retry.map(|retry| retry.objects.clone()),
        without_vectors: request.skip_vectors,
        left_out,
        left_out_properties,
        ..request.subset.to_checked_selection(described)?
    })
}
