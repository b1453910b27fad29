//! Derives the schema of the target collection from the schema of the source and the user's changes.
//!
//! The user can replace the schema, patch it, remove its vectorizers, and set the numbers of replicas and shards.
//! `Reshape::derive_target_schema` makes exactly these changes. `Reshape::complete_and_validate_schema` then
//! makes those that follow from them, and validates the result. Nothing here talks to a server.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Definition, PropertyType, Renames, set_member};
use crate::receiver::Caution;
use crate::receiver::plan::missing_modules::patch_removing_vectorizers;
use crate::receiver::schema::index_type_change::{
    enables_compression, settings_kept_after_type_change,
};
use crate::receiver::schema::patch::{
    self, PropertyPatches, apply_merge_patch, invalid_schema_error, members_of, properties_mut,
};
use crate::receiver::schema::{unnamed_vector, validation, vectorizer};
use crate::session::subset::Subset;
use crate::weaviate::{definitions_match, with_name, with_names, with_properties};

/// The changes that the user asks for in the schema of the collection that a restore or a copy writes.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Reshape {
    /// A schema that is used instead of the source's schema. The other changes are applied on top of it.
    pub schema: Option<Definition>,
    /// True to create the collection without vectorizer modules.
    pub without_vectorizers: bool,
    /// A JSON merge patch (RFC 7396) for the schema. Its `properties` may also be an object that maps the names of
    /// properties to their changes.
    pub patch: Option<Value>,
    /// The number of replicas that the target collection gets; `None` keeps the number in the schema.
    pub replication_factor: Option<u32>,
    /// The number of shards that the target collection gets; `None` keeps the number in the schema.
    pub shards: Option<u32>,
}

/// The schema that the target collection should have after the user's changes, with a description of these changes for
/// the plan.
#[derive(Clone)]
pub(crate) struct WantedSchema {
    /// The schema with the user's changes and with the name of the target collection.
    pub definition: Definition,
    /// The settings that differ from the source's schema; empty if the user asked for no change.
    pub changes: Vec<ChangedSetting>,
    /// Warnings about side effects of the schema changes, such as a vector index that loses its compression.
    pub cautions: Vec<Caution>,
}

/// A setting that the user's changes give another value.
#[derive(Clone)]
pub(crate) struct ChangedSetting {
    place: String,
    /// `None` if the new value is chosen without regard to the old one.
    old: Option<Value>,
    new: Value,
}

impl ChangedSetting {
    /// A phrase for the change, with its values as `show` writes them.
    pub fn describe(&self, show: fn(&Value) -> String) -> String {
        let place = &self.place;
        let new = show(&self.new);
        match &self.old {
            Some(old) => format!("{place} from {} to {new}", show(old)),
            None => format!("{place} to {new}"),
        }
    }
}

impl Reshape {
    /// True if the user has asked for no change to the schema.
    pub fn is_empty(&self) -> bool {
        self.schema.is_none()
            && !self.without_vectorizers
            && self.patch.is_none()
            && self.replication_factor.is_none()
            && self.shards.is_none()
    }

    /// The part of the schema patch that drops, renames, changes or adds properties by their names.
    pub(crate) fn property_patches(&self) -> PropertyPatches<'_> {
        PropertyPatches::from_schema_patch(self.patch.as_ref())
    }

    /// True if the schema patch turns multi-tenancy off.
    pub(crate) fn disables_multi_tenancy(&self) -> bool {
        let settings = self
            .patch
            .as_ref()
            .and_then(|it| it.get("multiTenancyConfig"));
        settings.is_some_and(|config| {
            config.is_null()
                || config
                    .get("enabled")
                    .is_some_and(|enabled| *enabled != true)
        })
    }

    /// The `source` schema with the properties renamed as the patch says, and with no other change.
    pub(crate) fn schema_with_renames_applied(&self, source: &Definition) -> Result<Definition> {
        let mut value = source.value()?;
        self.property_patches()
            .rename_properties_in_schema(&mut value);
        Definition::parse(value.to_string())
    }

    /// The `target` schema with the patch's renames undone, so that its properties have their names from `source`.
    /// Filters need these names, because they are applied before the objects are converted.
    pub(crate) fn schema_with_renames_undone(
        &self,
        source: &Definition,
        target: &Definition,
    ) -> Result<Definition> {
        let back = |old: PropertyType| {
            Some((
                self.property_patches()
                    .property_name_after_patch(&old.name)?,
                json!({"name": old.name}),
            ))
        };
        let names = Value::from_iter(source.properties()?.into_iter().filter_map(back));
        let mut value = target.value()?;
        PropertyPatches::from_schema_patch(Some(&json!({"properties": names})))
            .rename_properties_in_schema(&mut value);
        Definition::parse(value.to_string())
    }

    /// The names that the reference properties of `source` have after the schema patch, without those that it drops.
    pub(crate) fn reference_names_after_patch(
        &self,
        source: &Definition,
    ) -> Result<BTreeSet<String>> {
        let names = source.reference_names()?.into_iter();
        Ok(names
            .filter_map(|name| self.property_patches().property_name_after_patch(&name))
            .collect())
    }

    /// Reduces the `changed` schema to the properties that `--property` selects and those that the patch adds by name.
    /// Without such a selection, the schema is returned as it is.
    pub(crate) fn keep_selected_properties(
        &self,
        subset: &Subset,
        source: &Definition,
        changed: Definition,
    ) -> Result<Definition> {
        if subset.properties.is_empty() {
            return Ok(changed);
        }
        let by_name = self.property_patches();
        let known = self.schema.as_ref().unwrap_or(source).properties()?;
        let added = by_name
            .property_names()
            .filter(|name| known.iter().all(|it| it.name != **name));
        let names = subset.properties.iter().chain(added);
        with_properties(
            &changed,
            &names
                .filter_map(|name| by_name.property_name_after_patch(name))
                .collect(),
        )
    }

    /// Derives the target's schema: applies the user's changes to the `source` schema and gives it the collection name
    /// `name`. `renames` has the new names of all collections of the job. Refuses a patch that renames the collection.
    pub(crate) fn derive_target_schema(
        &self,
        source: &Definition,
        name: &CollectionName,
        renames: &Renames,
    ) -> Result<WantedSchema> {
        let source = with_name(source, name)?;
        if self.is_empty() {
            return Ok(WantedSchema {
                definition: source,
                changes: Vec::new(),
                cautions: Vec::new(),
            });
        }
        let base = match &self.schema {
            Some(schema) => with_name(schema, name)?,
            None => source.clone(),
        };
        let mut reshape = self.clone();
        // A saved schema of the source, used as a patch, must change nothing, so it gets the new collection names.
        if let Some(patch) = &self.patch
            && let Ok(saved) = Definition::parse(patch.to_string())
            && renames.name(saved.name()?.as_str()) == name.as_str()
            && saved.name()? != *name
        {
            reshape.patch = Some(with_names(&saved, renames)?.value()?);
        }
        let definition = reshape.apply_user_changes(base)?;
        if self.shards.is_some() && definition.has_tenants()? {
            return Err(shards_with_tenants_error(
                renames.reversed().name(name.as_str()),
            ));
        }
        if definition.name()? != *name {
            return Err(invalid_schema_error(
                "the patch changes the name of the collection",
                "remove `class` from the patch, and name the new collection in the command",
            ));
        }
        let changes = changed_settings(&source, &definition)?;
        Ok(WantedSchema {
            definition,
            changes,
            cautions: Vec::new(),
        })
    }

    /// Makes the schema changes that follow from the user's own, such as adapting the settings of an index whose type
    /// has changed. If there is a patch, also refuses a result that the server would refuse.
    ///
    /// This is a step of its own, because the identity of a restore job holds the schema as it was before this step.
    pub(crate) fn complete_and_validate_schema(
        &self,
        source: &Definition,
        wanted: &mut WantedSchema,
    ) -> Result<()> {
        if self.patch.is_none() && self.schema.is_none() {
            return Ok(());
        }
        self.adapt_index_settings(source, wanted)?;
        let mut value = wanted.definition.value()?;
        let base = self.schema_with_renames_applied(self.schema.as_ref().unwrap_or(source))?;
        let mut old = base.value()?;
        if self.without_vectorizers {
            remove_vectorizers(&base, &mut old)?;
        }
        unnamed_vector::move_settings_to_named_vector(&old, &mut value)?;
        let mut completed = wanted.definition.clone();
        if value != completed.value()? {
            completed = Definition::parse(value.to_string())?;
        }
        let completed = vectorizer::inherit_vectorizer_settings(
            &self.schema_with_renames_applied(source)?,
            &completed,
        )?;
        if let Some(patch) = &self.patch {
            validation::check_patched_schema(&old, patch, &completed)?;
        }
        wanted
            .changes
            .extend(changed_settings(&wanted.definition, &completed)?);
        wanted.definition = completed;
        Ok(())
    }

    /// For each vector index whose type the patch changes, removes the settings that only the old type has from the
    /// `wanted` schema. Adds a caution if the index thereby loses its compression.
    fn adapt_index_settings(&self, source: &Definition, wanted: &mut WantedSchema) -> Result<()> {
        let Some(patch) = &self.patch else {
            return Ok(());
        };
        let old = self.schema.as_ref().unwrap_or(source).value()?;
        let named = members_of(&patch["vectorConfig"]);
        let named = named.map(|(name, _)| vec!["vectorConfig", name.as_str()]);
        for mut path in named.chain([Vec::new()]) {
            let [old, patch] = [&old, patch].map(|it| path.iter().fold(it, |it, name| &it[*name]));
            let Some(mut settings) = settings_kept_after_type_change(old, patch) else {
                continue;
            };
            if let Some(asked) = patch.get("vectorIndexConfig") {
                apply_merge_patch(&mut settings, asked);
            }
            path.push("vectorIndexConfig");
            let place = path.join(".");
            // HFresh always compresses.
            let stays_compressed =
                enables_compression(&settings) || patch["vectorIndexType"] == "hfresh";
            if enables_compression(&old["vectorIndexConfig"]) && !stays_compressed {
                let text = format!(
                    "the new type of index does not get the compression of the old one; \
                     to choose one, set it in `{place}` of the patch"
                );
                let topic = "compression";
                wanted.cautions.push(Caution { topic, text });
            }
            wanted.changes.push(ChangedSetting {
                place,
                old: None,
                new: settings.clone(),
            });
            let mut value = wanted.definition.value()?;
            set_member(&mut value, &path, settings)?;
            wanted.definition = Definition::parse(value.to_string())?;
        }
        Ok(())
    }

    /// Applies the user's changes to the schema `base`, in this order: the removal of vectorizers, the patch, the
    /// replication factor and the number of shards.
    pub(crate) fn apply_user_changes(&self, base: Definition) -> Result<Definition> {
        let changes_nothing = Reshape {
            schema: None,
            ..self.clone()
        };
        if changes_nothing.is_empty() {
            return Ok(base);
        }
        let mut value = base.value()?;
        if self.without_vectorizers {
            remove_vectorizers(&base, &mut value)?;
        }
        if let Some(patch) = &self.patch {
            patch::apply_schema_patch(&mut value, patch)?;
        }
        if self.disables_multi_tenancy() && base.has_tenants()? {
            remove_multi_tenancy_settings(&mut value);
        }
        if let Some(factor) = self.replication_factor {
            set_member(&mut value, &["replicationConfig", "factor"], factor.into())?;
        }
        if let Some(shards) = self.shards {
            set_shard_count(&mut value, shards)?;
        }
        Definition::parse(value.to_string())
    }
}

/// The settings that differ between the `old` schema and the `new` one.
fn changed_settings(old: &Definition, new: &Definition) -> Result<Vec<ChangedSetting>> {
    let all = definitions_match(old, new)?.into_iter();
    let changed = all.map(|difference| ChangedSetting {
        place: difference.path,
        old: Some(difference.one),
        new: difference.two,
    });
    Ok(changed.collect())
}

/// Removes what is left of multi-tenancy from a schema in which the patch has turned it off. A collection with tenants
/// has zeros and empty texts as its sharding settings, and the server refuses automatic tenant creation and activation
/// in a collection without tenants.
fn remove_multi_tenancy_settings(class: &mut Value) {
    if let Some(sharding) = class
        .get_mut("shardingConfig")
        .and_then(Value::as_object_mut)
    {
        sharding.retain(|_, value| *value != 0 && *value != "");
    }
    for flag in ["autoTenantCreation", "autoTenantActivation"] {
        if class["multiTenancyConfig"][flag] == true {
            apply_merge_patch(class, &json!({"multiTenancyConfig": {flag: false}}));
        }
    }
}

/// Removes the vectorizer modules of `definition` from its JSON `value`, and all module settings of its properties.
fn remove_vectorizers(definition: &Definition, value: &mut Value) -> Result<()> {
    apply_merge_patch(
        value,
        &patch_removing_vectorizers(&definition.vectorizers()?),
    );
    for property in properties_mut(value) {
        if let Some(members) = property.as_object_mut() {
            members.remove("moduleConfig");
        }
    }
    Ok(())
}

/// The error for `--shards` with a collection that has tenants. `source` is its name before any renaming.
fn shards_with_tenants_error(source: &str) -> Error {
    let message = format!(
        "--shards does not apply to `{source}`, a collection with tenants: each tenant has one shard"
    );
    Error::new(Kind::Usage, message).with_hint(format!(
        "leave --shards out; or, with several collections, pass --exclude {source} and handle that one separately"
    ))
}

/// Sets the number of shards in a schema, and removes the other sharding numbers, which the server derives from it.
fn set_shard_count(class: &mut Value, shards: u32) -> Result<()> {
    if let Some(sharding) = class
        .get_mut("shardingConfig")
        .and_then(Value::as_object_mut)
    {
        for derived in ["actualCount", "desiredVirtualCount", "actualVirtualCount"] {
            sharding.remove(derived);
        }
    }
    set_member(class, &["shardingConfig", "desiredCount"], shards.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_patch_follows_its_rfc() {
        // The examples of RFC 7396, appendix A.
        for (target, patch, result) in [
            (json!({"a":"b"}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"b"}), json!({"b":"c"}), json!({"a":"b","b":"c"})),
            (
                json!({"a":"b","b":"c"}),
                json!({"a":null}),
                json!({"b":"c"}),
            ),
            (json!({"a":["b"]}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"c"}), json!({"a":["b"]}), json!({"a":["b"]})),
            (
                json!({"a":{"b":"c"}}),
                json!({"a":{"b":"d","c":null}}),
                json!({"a":{"b":"d"}}),
            ),
            (json!({"a":[{"b":"c"}]}), json!({"a":[1]}), json!({"a":[1]})),
            (json!(["a", "b"]), json!(["c", "d"]), json!(["c", "d"])),
            (json!({"a":"foo"}), json!(null), json!(null)),
            (json!({"e":null}), json!({"a":1}), json!({"e":null,"a":1})),
            (json!([1, 2]), json!({"a":"b","c":null}), json!({"a":"b"})),
            (
                json!({}),
                json!({"a":{"bb":{"ccc":null}}}),
                json!({"a":{"bb":{}}}),
            ),
        ] {
            let mut changed = target.clone();
            apply_merge_patch(&mut changed, &patch);
            assert_eq!(changed, result, "{target} with {patch}");
        }
    }

    #[test]
    fn the_number_of_shards_replaces_derived_settings() {
        let reshape = Reshape {
            shards: Some(3),
            ..Reshape::default()
        };
        let base = |text: &str| Definition::parse(text.to_owned()).unwrap();
        let made = reshape.apply_user_changes(base(
            r#"{"class":"A","shardingConfig":{"actualCount":1,"desiredCount":1,"key":"_id"}}"#,
        ));
        let sharding = &made.unwrap().value().unwrap()["shardingConfig"];
        assert_eq!(*sharding, json!({"desiredCount": 3, "key": "_id"}));
    }

    #[test]
    fn setting_a_member_of_a_value_that_is_not_an_object_is_an_error() {
        for (text, factor, shards, name) in [
            (
                r#"{"class":"A","replicationConfig":"x"}"#,
                Some(2),
                None,
                "replicationConfig",
            ),
            (
                r#"{"class":"A","replicationConfig":[1]}"#,
                Some(2),
                None,
                "replicationConfig",
            ),
            (
                r#"{"class":"A","shardingConfig":7}"#,
                None,
                Some(3),
                "shardingConfig",
            ),
            (
                r#"{"class":"A","multiTenancyConfig":"x","shardingConfig":"x"}"#,
                None,
                Some(3),
                "shardingConfig",
            ),
        ] {
            let reshape = Reshape {
                replication_factor: factor,
                shards,
                ..Reshape::default()
            };
            let base = Definition::parse(text.to_owned()).unwrap();
            let error = reshape.apply_user_changes(base).unwrap_err();
            assert_eq!(error.kind(), Kind::Incompatible, "{text}");
            assert!(error.message().contains(name), "{error}");
        }
    }
}
