//! Works out how objects must be converted when `--schema-patch` or a replaced schema renames, retypes or drops
//! properties and vectors, and describes that conversion for the plan. `ObjectConversion` applies it to the objects.
//!
//! The conversion is derived from the source's schema, the target's schema and the patch. Types of properties never
//! change in a source, and a job records its patch and its target, so every attempt of a job derives the same
//! conversion.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::error::Result;
use crate::format::{ObjectConversion, PropertyChange, PropertyChanges};
use crate::model::{DataType, Definition, PropertyType, closest, stored_name};
use crate::receiver::schema::computed_vectors::vector_names;
use crate::receiver::schema::patch::PropertyPatches;
use crate::receiver::schema::reshape::Reshape;
use crate::receiver::schema::unnamed_vector::{
    DEFAULT_VECTOR_NAME, has_unnamed_vector, name_replacing_unnamed_vector,
};
use crate::receiver::schema::validation::property_settings_without_name;
use crate::receiver::{Caution, incompatible_error};

impl Reshape {
    /// Derives the conversion that makes objects of the `source` schema fit the `target` schema, by renaming, retyping
    /// and dropping properties and vectors. `None` if the objects can be written unchanged.
    pub(crate) fn derive_object_conversion(
        &self,
        source: &Definition,
        target: &Definition,
        coerce_dates: bool,
    ) -> Result<Option<Arc<ObjectConversion>>> {
        if self.patch.is_none() && self.schema.is_none() {
            return Ok(None);
        }
        let conversion = ObjectConversion {
            properties: derive_property_changes(
                &source.properties()?,
                &target.properties()?,
                self.property_patches(),
            ),
            vectors: self.renamed_and_dropped_vectors(source, target)?,
            coerce_dates,
        };
        let is_needed = !conversion.properties.is_empty() || !conversion.vectors.is_empty();
        Ok(is_needed.then(|| Arc::new(conversion)))
    }

    /// The vectors of the `source` schema that are renamed or dropped in `target`: each old name with its new name, or
    /// with `None` if the vector is dropped. The empty name stands for the unnamed vector.
    fn renamed_and_dropped_vectors(
        &self,
        source: &Definition,
        target: &Definition,
    ) -> Result<BTreeMap<String, Option<String>>> {
        let old = source.value()?;
        let new = target.value()?;
        let patch = self.patch.as_ref().unwrap_or(&Value::Null);
        let removes = |owner: &Value, name: &str| owner.get(name).is_some_and(Value::is_null);
        let names = vector_names(source)?;
        let kept = vector_names(target)?;
        let mut all = BTreeMap::new();
        for name in names.iter().filter(|name| !kept.contains(name)) {
            let asks_for_unnamed =
                patch["vectorizer"].is_string() || patch["vectorIndexType"].is_string();
            let change = match name.as_str() {
                "" if name_replacing_unnamed_vector(&old, &new).is_some() => {
                    name_replacing_unnamed_vector(&old, &new)
                }
                "" if names.len() > 1 && removes(patch, "vectorIndexType") => None,
                "" => continue,
                DEFAULT_VECTOR_NAME
                    if names.len() == 1
                        && has_unnamed_vector(&new)
                        && (asks_for_unnamed || !removes(&patch["vectorConfig"], name)) =>
                {
                    Some("")
                }
                _ if removes(patch, "vectorConfig") || removes(&patch["vectorConfig"], name) => {
                    None
                }
                _ => continue,
            };
            all.insert(name.clone(), change.map(str::to_owned));
        }
        Ok(all)
    }

    /// The lines of the plan that say which properties and vectors of `source` the conversion changes or drops, and
    /// that warn of names in the patch that look misspelt.
    pub(crate) fn object_conversion_cautions(
        &self,
        source: &Definition,
        conversion: Option<&ObjectConversion>,
    ) -> Result<Vec<Caution>> {
        let mut converted = Vec::new();
        let mut dropped = Vec::new();
        let mut all = Vec::new();
        if let Some(conversion) = conversion {
            describe_property_changes(&conversion.properties, "", &mut converted, &mut dropped);
            for (old, new) in &conversion.vectors {
                match new {
                    Some(new) => converted.push(format!(
                        "{} becomes {}",
                        vector_name_for_message(old),
                        vector_name_for_message(new)
                    )),
                    None => dropped.push(vector_name_for_message(old)),
                }
            }
        }

        if !converted.is_empty() {
            all.push(Caution {
                topic: Caution::CONVERTED,
                text: converted.join("; "),
            });
        }
        if !dropped.is_empty() {
            let verb = if dropped.len() == 1 { "is" } else { "are" };
            let text = format!("{} {verb} left out", dropped.join(", "));
            all.push(Caution::new(Caution::DROPPED, text));
        }

        all.extend(self.misspelt_property_warning(source)?);
        let known = source.vectors()?.named;
        let named = self
            .patch
            .iter()
            .filter_map(|it| it["vectorConfig"].as_object())
            .flatten();
        for (name, _) in named.filter(|(name, change)| change.is_null() && !known.contains(*name)) {
            let meant = closest(name, known.iter().map(String::as_str));
            let meant = meant
                .map(|it| format!("; did you mean `{it}`?"))
                .unwrap_or_default();
            let text =
                format!("the patch drops vector `{name}`, which the source does not have{meant}");
            all.push(Caution::new("unknown vector", text));
        }
        Ok(all)
    }

    /// A warning if the patch adds a property whose name is similar to one that the source has, and leaves that one
    /// unchanged. The user probably meant to change its type, but an unknown name with a `dataType` is a valid
    /// addition, so it cannot be refused.
    fn misspelt_property_warning(&self, source: &Definition) -> Result<Option<Caution>> {
        let known = source.properties()?;
        let patch = self.property_patches();
        let is_unchanged = |name: &&str| patch.property_names().all(|it| stored_name(it) != *name);
        let new = patch
            .property_names()
            .filter(|name| find_property(&known, name).is_none());
        let sentences = Vec::from_iter(new.filter_map(|name| {
            let meant = closest(
                name,
                known.iter().map(|it| it.name.as_str()).filter(is_unchanged),
            )?;
            Some(format!(
                "the patch adds an empty property `{name}` and leaves `{meant}` as it is"
            ))
        }));
        Ok((!sentences.is_empty()).then(|| Caution {
            topic: "similar names",
            text: sentences.join("; "),
        }))
    }

    /// Refuses a schema change that turns a reference property of `source` into a property with values in `target`, or
    /// the other way round.
    pub(crate) fn check_references_stay_references(
        &self,
        source: &Definition,
        target: &Definition,
    ) -> Result<()> {
        let there = target.properties()?;
        for old in source.properties()? {
            let new = self
                .property_patches()
                .property_name_after_patch(&old.name)
                .and_then(|name| find_property(&there, &name));
            if let Some(new) = new.filter(|new| new.is_reference() != old.is_reference()) {
                let name = &old.name;
                let from = old.type_name();
                let to = new.type_name();
                let hint = match new.targets().first().and_then(DataType::meant_by) {
                    Some(hint) => hint,
                    None => format!(
                        "keep the type of `{name}`, or drop it with null and add a property \
                         with another name"
                    ),
                };
                let message = format!(
                    "property `{name}` cannot change from {from} to {to}: \
                     a reference is not a value"
                );
                return Err(incompatible_error(message, hint));
            }
        }
        Ok(())
    }

    /// The hint for a schema patch that gives `properties` as a list and thereby leaves out properties that objects
    /// have. The hint shows the equivalent patch with changes by name. `omitted` holds the paths of the properties that
    /// are left out. `None` if the patch has no such list.
    pub(crate) fn hint_for_omitted_properties(
        &self,
        source: &Definition,
        omitted: &[String],
    ) -> Option<String> {
        let list = self.patch.as_ref()?.get("properties")?;
        let class = source.value().ok()?;
        if list.is_object() {
            return None;
        }
        let known = class["properties"].as_array()?;

        let mut by_name = serde_json::Map::new();
        for property in list.as_array().into_iter().flatten() {
            let name = property["name"].as_str()?;
            let mut settings = property_settings_without_name(property);
            if let Some(old) = known.iter().find(|it| it["name"] == name) {
                settings
                    .as_object_mut()?
                    .retain(|name, value| old[name] != *value && name != "nestedProperties");
            }
            if settings != json!({}) {
                by_name.insert(name.to_owned(), settings);
            }
        }

        let path = omitted.first()?;
        let with = |change: Value| {
            let mut names = path.rsplit('.');
            let inner = json!({names.next().unwrap_or_default(): change});
            let properties = names.fold(
                inner,
                |inner, name| json!({name: {"nestedProperties": inner}}),
            );
            json!({"properties": properties})
        };

        // One property has gone and one is new, so it was probably renamed.
        let is_new = |name: &&String| known.iter().all(|it| it["name"] != **name);
        let new = Vec::from_iter(by_name.keys().filter(is_new).cloned());
        if let ([old], [new]) = (omitted, &new[..])
            && !old.contains('.')
        {
            let mut renamed = by_name.remove(new)?;
            renamed["name"] = new.as_str().into();
            by_name.insert(old.clone(), renamed);
            return Some(format!(
                "a list in a patch replaces the whole list, so change properties by name: \
                 {} renames `{old}`, and {} drops it",
                json!({"properties": by_name}),
                with(Value::Null)
            ));
        }

        let keep = if by_name.is_empty() {
            String::new()
        } else {
            format!("{} keeps the others, ", json!({"properties": by_name}))
        };
        Some(format!(
            "a list in a patch replaces the whole list, so change properties by name: \
             {keep}{} drops one, and {} renames it",
            with(Value::Null),
            with(json!({"name": "<NEW>"}))
        ))
    }
}

/// Names a vector in a message: "the unnamed vector" for the empty name, and otherwise "vector" with the name.
fn vector_name_for_message(name: &str) -> String {
    match name {
        "" => "the unnamed vector".to_owned(),
        name => format!("vector `{name}`"),
    }
}

/// Finds the property with this name in a list. The case of the first letter does not matter.
fn find_property<'a>(all: &'a [PropertyType], name: &str) -> Option<&'a PropertyType> {
    all.iter()
        .find(|it| stored_name(&it.name) == stored_name(name))
}

/// Works out which of the `source` properties are dropped, renamed or given another type on the way to `target`,
/// including nested properties.
fn derive_property_changes(
    source: &[PropertyType],
    target: &[PropertyType],
    patch: PropertyPatches<'_>,
) -> PropertyChanges {
    let mut all = PropertyChanges::new();
    for old in source {
        let Some(name) = patch.property_name_after_patch(&old.name) else {
            all.insert(old.name.clone(), PropertyChange::Dropped);
            continue;
        };
        let mut new_type = None;
        let mut members = PropertyChanges::new();
        if let Some(new) = find_property(target, &name) {
            members = derive_property_changes(
                &old.nested,
                &new.nested,
                patch.patches_for_nested_properties(&old.name),
            );
            let is_same = (&old.data_type, old.is_list) == (&new.data_type, new.is_list);
            new_type = (!is_same && !new.is_reference()).then(|| new.clone());
        }
        if name != old.name || new_type.is_some() || !members.is_empty() {
            all.entry(name.clone()).or_insert(PropertyChange::Displaced);
            all.insert(
                old.name.clone(),
                PropertyChange::Kept {
                    name,
                    new_type,
                    members,
                },
            );
        }
    }
    all
}

/// The paths of the properties of `source` that `target` lacks, although the schema patch neither drops nor renames
/// them explicitly.
pub(crate) fn implicitly_dropped_properties(
    source: &[PropertyType],
    target: &[PropertyType],
    patch: PropertyPatches<'_>,
) -> Vec<String> {
    let mut all = Vec::new();
    for old in source {
        match patch
            .property_name_after_patch(&old.name)
            .map(|name| find_property(target, &name))
        {
            Some(Some(new)) if new.data_type == DataType::Object => {
                let inner = implicitly_dropped_properties(
                    &old.nested,
                    &new.nested,
                    patch.patches_for_nested_properties(&old.name),
                );
                all.extend(inner.iter().map(|path| format!("{}.{path}", new.name)));
            }
            Some(None) => all.push(old.name.clone()),
            _ => {}
        }
    }
    all
}

/// Adds a phrase for each property change to `converted` (renamed or retyped) or to `dropped`. `within` is the path of
/// the parent property with a trailing dot, or empty at the top level.
fn describe_property_changes(
    changes: &PropertyChanges,
    within: &str,
    converted: &mut Vec<String>,
    dropped: &mut Vec<String>,
) {
    for (old, change) in changes {
        let path = format!("{within}{old}");
        match change {
            PropertyChange::Dropped => dropped.push(format!("property `{path}`")),
            PropertyChange::Displaced => {}
            PropertyChange::Kept {
                name,
                new_type,
                members,
            } => {
                let new_name = (name != old).then(|| format!("is renamed to `{name}`"));
                let new_type = new_type
                    .as_ref()
                    .map(|it| format!("becomes {}", it.type_name()));
                let what = Vec::from_iter(new_name.into_iter().chain(new_type));
                converted
                    .extend((!what.is_empty()).then(|| format!("`{path}` {}", what.join(" and "))));
                describe_property_changes(members, &format!("{path}."), converted, dropped);
            }
        }
    }
}
