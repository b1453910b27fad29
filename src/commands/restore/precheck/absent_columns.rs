//! Finds the properties and vectors of an existing collection that a merge must not erase, because its archive says
//! nothing about them.
//!
//! `--force-schema`, `--skip-vectors`, `--skip-references` and `--replace` are consent to their loss. A vector that the
//! server computes is not lost. In all methods, `there` is the schema of the collection to merge into.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::{Archive, Selection};
use crate::commands::restore::precheck::Precheck;
use crate::commands::restore::precheck::contents::Contents;
use crate::commands::restore::precheck::schema_mismatches::check_objects_match_schema;
use crate::commands::restore::{ArchivePlan, RestoreOptions};
use crate::error::Result;
use crate::format::{PropertyChange, ProtectedParts};
use crate::model::{DataType, Definition, Tenant, stored_name};
use crate::receiver::{AbsentColumns, erasable_vectors};

impl RestoreOptions {
    /// The parts of existing objects that this restore erases only if the archive says that they are empty.
    /// `absent_vectors` are those that the job leaves out of all objects. `named` are the paths that the selected rows
    /// of another program's file name, which include nested members, unlike its columns.
    pub(in crate::commands::restore) fn protected_parts(
        &self,
        archive: &Archive,
        there: &Definition,
        absent_vectors: &BTreeSet<String>,
        named: &BTreeSet<String>,
    ) -> Result<Arc<ProtectedParts>> {
        let rules = self.rules_for_writing_target(archive);
        if self.replace || !rules.may_overwrite_existing() {
            return Ok(Arc::default());
        }
        let renamed = || {
            self.reshape
                .schema_with_renames_applied(archive.last_definition())
        };
        let source = archive.is_ours().then(renamed).transpose()?;
        let mut protected =
            rules.protected_parts(there, source.as_ref(), self.skip_vectors, absent_vectors)?;
        Arc::make_mut(&mut protected).add_named_in_file(&(&named_properties(archive) | named));
        Ok(protected)
    }

    /// True if this restore may overwrite objects with the rows of another program's file, and has no consent to the
    /// loss of the columns that the file lacks. A merge of selected properties lacks the others on purpose.
    pub(in crate::commands::restore) fn protects_absent_columns(&self, archive: &Archive) -> bool {
        let rules = self.rules_for_writing_target(archive);
        archive.columns().is_some()
            && self.restores_objects(archive)
            && rules.may_overwrite_existing()
            && !(rules.is_narrowed || self.replace || self.force_schema)
    }

    /// The properties of the schema `there` that the file has no column for, and that this restore must not erase. No
    /// column can supply a `blobHash`.
    pub(in crate::commands::restore) fn protected_properties(
        &self,
        archive: &Archive,
        there: &Definition,
    ) -> Result<BTreeSet<String>> {
        if !self.protects_absent_columns(archive) {
            return Ok(BTreeSet::new());
        }
        let named = named_properties(archive);
        let mut absent = there.properties()?;
        absent.retain(|it| {
            it.data_type == DataType::BlobHash || !named.contains(&stored_name(&it.name))
        });
        if self.skip_references {
            absent.retain(|it| !it.is_reference());
        }
        Ok(absent.into_iter().map(|it| it.name).collect())
    }
}

impl ArchivePlan {
    /// The parts of existing objects that the planned restore erases only if the archive says that they are empty.
    pub(in crate::commands::restore) fn protected_parts(&self) -> Result<Arc<ProtectedParts>> {
        let Some(there) = self.target.schema_to_merge_into() else {
            return Ok(Arc::default());
        };
        let absent_vectors = &self.selection.left_out;
        let named = Contents::named_paths(self.contents.get());
        self.request
            .protected_parts(&self.archive, there, absent_vectors, &named)
    }
}

/// The properties for which the file has a column, by the names that they have after `--schema-patch`.
fn named_properties(file: &Archive) -> BTreeSet<String> {
    let names = file
        .columns()
        .into_iter()
        .flat_map(|it| &it.named.properties);
    names
        .filter_map(
            |old| match file.conversion().and_then(|it| it.properties.get(old)) {
                None => Some(old.clone()),
                Some(PropertyChange::Kept { name, .. }) => Some(stored_name(name)),
                Some(PropertyChange::Dropped | PropertyChange::Displaced) => None,
            },
        )
        .collect()
}

/// The vectors for which the file has a column, by the names that they have after `--schema-patch`.
fn named_vectors(file: &Archive) -> BTreeSet<String> {
    let names = file.columns().into_iter().flat_map(|it| &it.named.vectors);
    names
        .filter_map(
            |old| match file.conversion().and_then(|it| it.vectors.get(old)) {
                None => Some(old.clone()),
                Some(new) => new.clone(),
            },
        )
        .collect()
}

impl Precheck<'_> {
    /// The columns that another program's file lacks in all rows, and that only `--force-schema` would let this merge erase.
    pub fn absent_columns(
        &self,
        contents: &Contents,
        there: Option<&Definition>,
    ) -> Result<AbsentColumns> {
        let mut absent = AbsentColumns::default();
        if self.request.protects_absent_columns(self.archive)
            && let Some(there) = there
        {
            absent.properties = self.request.protected_properties(self.archive, there)?;
            // An empty column counts only under the vector's own name: each table of a Parquet archive has a column for
            // the unnamed vector, which says nothing about a named one.
            let lacking = self.recomputed_and_absent_vectors(contents, Some(there))?;
            absent.vectors = &erasable_vectors(&lacking, there)? - &named_vectors(self.archive);
        }
        Ok(absent)
    }

    /// The parts about which some row of another program's file says nothing, and that only `--force-schema` would let
    /// this merge erase.
    pub fn unstated_parts(
        &self,
        contents: &Contents,
        there: Option<&Definition>,
    ) -> Result<AbsentColumns> {
        let mut unstated = AbsentColumns::from(contents.unstated.clone());
        // A merge of selected properties has its own check for the others, and for the vectors that no row has.
        let rules = self.request.rules_for_writing_target(self.archive);
        if rules.is_narrowed {
            let selected = self.definition.properties()?;
            unstated.properties.retain(|path| {
                let name = path.split('.').next().unwrap_or(path);
                selected.iter().any(|it| stored_name(&it.name) == name)
            });
            let absent = self.recomputed_and_absent_vectors(contents, there)?;
            unstated.vectors.retain(|name| !absent.contains(name));
        }
        Ok(unstated)
    }

    /// Fails if the objects do not match the schema. A hint that offers `--force-schema` says what that would erase.
    pub(super) async fn refuse_mismatches(
        &self,
        contents: &Contents,
        there: Option<&Definition>,
    ) -> Result<()> {
        let mut absent = self.unstated_parts(contents, there)?;
        if !absent.is_empty()
            && self.has_mismatches(contents, there)
            && !there.unwrap_or(self.definition).has_tenants()?
        {
            let server = self.session.server_handle(self.client);
            if server.count(self.name, &Tenant::NONE).await? == 0 {
                absent = AbsentColumns::default();
            }
        }
        let qualify = |offer: &str| absent.qualify_offer(self.name, offer);
        check_objects_match_schema(contents, self.request, self.archive, there, &qualify)
    }

    fn has_mismatches(&self, contents: &Contents, there: Option<&Definition>) -> bool {
        check_objects_match_schema(contents, self.request, self.archive, there, &str::to_owned)
            .is_err()
    }

    /// The objects and vectors of the file that the merge writes. `None` if the job is going to refuse the file because
    /// of its columns or its tenants.
    pub fn selection_unless_refused(
        &self,
        contents: &Contents,
        there: &Definition,
    ) -> Result<Option<Selection>> {
        let mut selection = self.requested_selection()?;
        if self.has_mismatches(contents, Some(there))
            || self
                .check_and_select_tenants(contents, &mut selection)
                .is_err()
        {
            return Ok(None);
        }
        let left_out = &mut selection.left_out;
        left_out.extend(self.recomputed_and_absent_vectors(contents, Some(there))?);
        left_out.extend(contents.strange_vectors.keys().cloned());
        Ok(Some(selection))
    }
}
