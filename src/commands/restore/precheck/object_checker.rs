//! Compares the properties and vectors of each archived object with the schema of the target.
//!
//! The checker only counts what does not match. `summary` decides which objects it sees, and `schema_mismatches`
//! decides which findings stop the restore.

use std::sync::Arc;

use crate::archive::{Selection, TenantEntry, dimensions};
use crate::commands::restore::precheck::affected_objects::AffectedObjects;
use crate::commands::restore::precheck::contents::{CheckCriteria, Contents};
use crate::commands::restore::precheck::values::json_fits_property;
use crate::error::Result;
use crate::format::{
    DeclaredPropertiesAndVectors, PartNames, ProtectedParts, undeclared_member_paths,
};
use crate::model::{Key, ObjectId, PropertyType, Times};
use crate::pipe::{Vector, Visit};

/// A visitor that checks each archived object against the target's schema, and builds the summary of the objects.
pub(super) struct ObjectChecker {
    pub found: Contents,
    key: Key,
    /// The properties and vectors that the schema of the target declares.
    declared: DeclaredPropertiesAndVectors,
    /// The properties and vectors that [`CheckCriteria::accepted`] declares.
    accepted: Option<DeclaredPropertiesAndVectors>,
    with_types: bool,
    is_foreign: bool,
    /// True if the current object has a value that cannot get its new type.
    has_misfit: bool,
    protected: Arc<ProtectedParts>,
    /// The protected parts that the current object has named so far.
    named: PartNames,
}

impl ObjectChecker {
    pub fn new(measure: &CheckCriteria<'_>, is_foreign: bool) -> Result<Self> {
        let mut declared = DeclaredPropertiesAndVectors::of(measure.definition)?;
        if let Some(there) = measure.there {
            // If both schemas define a property, the values must match the one of the existing collection.
            declared = declared.with_properties_of(there)?;
        }
        Ok(ObjectChecker {
            found: Contents::default(),
            key: Key::of(ObjectId::NIL),
            declared,
            accepted: measure
                .accepted
                .map(DeclaredPropertiesAndVectors::of)
                .transpose()?,
            with_types: measure.with_types,
            is_foreign,
            has_misfit: false,
            protected: measure.protected.clone(),
            named: PartNames::default(),
        })
    }

    /// Adds the counts from a tenant's `entry` in the archive's table of contents to the summary. Returns false if the
    /// entry is incomplete or has a vector that the schema lacks.
    pub fn count_and_check_entry(&mut self, entry: &TenantEntry, selection: &Selection) -> bool {
        let names = self.found.add_tenant_entry_counts(entry, selection);
        names.is_some_and(|names| names.iter().all(|name| self.declared.has_vector(name)))
    }

    /// True if the target's schema declares the `archived` property with all its nested members.
    pub fn schema_declares_property(&self, archived: &PropertyType) -> bool {
        let known = self.declared.property(&archived.name);
        known.is_some_and(|known| includes_nested_properties_of(known, archived))
    }

    /// Records that the current object has a property or a nested member, at `path`, that the target's schema lacks.
    fn record_undeclared_member(&mut self, path: String) {
        let all = match &self.accepted {
            Some(accepted) if !accepted.has_property_path(&path) => &mut self.found.undeclared,
            _ => &mut self.found.strange_properties,
        };
        all.entry(path).or_default().add(&self.key);
    }

    /// True if the values of `property` must be checked against its type. That is not needed if the old server has
    /// accepted them for the same type.
    fn needs_type_check(&self, property: &PropertyType) -> bool {
        let accepted = self.accepted.as_ref();
        self.with_types && accepted.and_then(|it| it.property(&property.name)) != Some(property)
    }
}

/// True if the property `one` has every nested property that `other` has, at any depth. Only names are compared.
fn includes_nested_properties_of(one: &PropertyType, other: &PropertyType) -> bool {
    other.nested.iter().all(|member| {
        let mut known = one.nested.iter();
        known.any(|known| known.name == member.name && includes_nested_properties_of(known, member))
    })
}

impl Visit for ObjectChecker {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.found.count_object(&key.tenant);
        self.key = key.clone();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.protected.note_property(&mut self.named, name, json);
        if json == "null" {
            if self.declared.property(name).is_none() {
                self.found.undeclared_nulls.insert(name.to_owned());
            }
            return Ok(());
        }
        let Some(property) = self.declared.property(name) else {
            self.record_undeclared_member(name.to_owned());
            return Ok(());
        };
        let strangers = undeclared_member_paths(property, json);
        if !strangers.is_empty() {
            strangers
                .into_iter()
                .for_each(|it| self.record_undeclared_member(it));
            return Ok(());
        }
        if self.needs_type_check(property) && !json_fits_property(property, json) {
            let what = format!("`{name}` as {}", property.type_name());
            self.found
                .unfit_values
                .entry(what)
                .or_default()
                .add(&self.key);
        }
        Ok(())
    }

    fn misfit(&mut self, name: &str, json: &str, reason: &str) -> Result<()> {
        self.protected.note_property(&mut self.named, name, json);
        let kind = self.declared.property(name).map(PropertyType::type_name);
        let what = format!("`{name}` as {}", kind.unwrap_or_default());
        let first = || (AffectedObjects::default(), reason.to_owned());
        self.found
            .misfits
            .entry(what)
            .or_insert_with(first)
            .0
            .add(&self.key);
        self.has_misfit = true;
        Ok(())
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.protected.note_vector(&mut self.named, name, vector);
        let name = name.unwrap_or_default();
        if !self.declared.has_vector(name) {
            let strange = &mut self.found.strange_vectors;
            strange.entry(name.to_owned()).or_default().add(&self.key);
        }
        let tenant = &self.key.tenant;
        self.found
            .lengths
            .count_vector(tenant, name, dimensions(vector));
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.found.misfit_objects += u64::from(std::mem::take(&mut self.has_misfit));
        let named = std::mem::take(&mut self.named);
        self.protected
            .add_unstated(&named, &mut self.found.unstated);
        self.found.named.extend(named.properties);
        Ok(())
    }

    /// True for a file of another program. Its vectors are then decoded, so that invalid numbers are found before
    /// anything is written.
    fn needs_numbers(&self) -> bool {
        self.is_foreign
    }
}
