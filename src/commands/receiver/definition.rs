//! The definition of the target collection: that of the source with the user's changes.

use serde_json::Value;

use crate::commands::receiver::Caution;
use crate::commands::receiver::index_type::{is_compressed, kept_settings};
use crate::commands::receiver::modules::without_modules;
use crate::error::{Error, Kind, Result};
use crate::model::{CollectionName, Definition, set_member};
use crate::weaviate::{definitions_match, with_name};

/// The user's changes to a definition.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Reshape {
    /// Replaces the definition.
    pub schema: Option<Definition>,
    /// True to create the collection without vectorizer modules.
    pub without_vectorizers: bool,
    /// A JSON merge patch (RFC 7396) for the definition.
    pub patch: Option<Value>,
    /// The number of replicas.
    pub replication_factor: Option<u32>,
    /// The number of shards.
    pub shards: Option<u32>,
}

/// The definition to create.
#[derive(Clone)]
pub(in crate::commands) struct Wanted {
    /// The definition, with the name of the target collection.
    pub definition: Definition,
    /// The changes to the source's definition; empty if the user asked for none.
    pub changes: Vec<String>,
    /// What these changes cost.
    pub cautions: Vec<Caution>,
}

impl Reshape {
    /// True if the user changes nothing.
    pub fn is_empty(&self) -> bool {
        self.schema.is_none()
            && !self.without_vectorizers
            && self.patch.is_none()
            && self.replication_factor.is_none()
            && self.shards.is_none()
    }

    /// Applies the changes to the definition of the source, and renames it to `name`.
    pub(in crate::commands) fn apply(
        &self,
        source: &Definition,
        name: &CollectionName,
    ) -> Result<Wanted> {
        let source = with_name(source, name)?;
        if self.is_empty() {
            return Ok(Wanted {
                definition: source,
                changes: Vec::new(),
                cautions: Vec::new(),
            });
        }
        let base = match &self.schema {
            Some(schema) => with_name(schema, name)?,
            None => source.clone(),
        };
        let definition = self.change(base)?;
        if definition.name()? != *name {
            return Err(
                Error::new(Kind::Usage, "the patch changes the name of the collection")
                    .with_hint("pass --name <NEW>"),
            );
        }
        let changes = definitions_match(&source, &definition)?
            .iter()
            .map(|it| format!("{} from {} to {}", it.path, it.one, it.two))
            .collect();
        Ok(Wanted {
            definition,
            changes,
            cautions: Vec::new(),
        })
    }

    /// Removes the settings of its old type from each vector index whose type the patch has changed.
    ///
    /// This is a step of its own, because the identity of a restore holds the definition without it.
    pub(in crate::commands) fn convert_indexes(
        &self,
        source: &Definition,
        wanted: &mut Wanted,
    ) -> Result<()> {
        let Some(patch) = &self.patch else {
            return Ok(());
        };
        let old = self.schema.as_ref().unwrap_or(source).value()?;
        let named = patch["vectorConfig"].as_object().into_iter().flatten();
        let named = named.map(|(name, _)| vec!["vectorConfig", name.as_str()]);
        for mut path in named.chain([Vec::new()]) {
            let [old, patch] = [&old, patch].map(|it| path.iter().fold(it, |it, name| &it[*name]));
            let Some(mut settings) = kept_settings(old, patch) else {
                continue;
            };
            if let Some(asked) = patch.get("vectorIndexConfig") {
                merge(&mut settings, asked);
            }
            path.push("vectorIndexConfig");
            let place = path.join(".");
            // HFresh always compresses.
            let stays_compressed = is_compressed(&settings) || patch["vectorIndexType"] == "hfresh";
            if is_compressed(&old["vectorIndexConfig"]) && !stays_compressed {
                let text = format!(
                    "the new type of index does not get the compression of the old one; to choose one, set it in `{place}` of the patch"
                );
                let topic = "compression";
                wanted.cautions.push(Caution { topic, text });
            }
            wanted.changes.push(format!("{place} to {settings}"));
            let mut value = wanted.definition.value()?;
            set_member(&mut value, &path, settings)?;
            wanted.definition = Definition::parse(value.to_string())?;
        }
        Ok(())
    }

    pub(in crate::commands) fn change(&self, base: Definition) -> Result<Definition> {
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
            merge(&mut value, patch);
        }
        if let Some(factor) = self.replication_factor {
            set_member(&mut value, &["replicationConfig", "factor"], factor.into())?;
        }
        if let Some(shards) = self.shards {
            set_shards(&mut value, shards)?;
        }
        Definition::parse(value.to_string())
    }
}

/// Removes the modules that compute vectors, and their settings of properties.
fn remove_vectorizers(definition: &Definition, value: &mut Value) -> Result<()> {
    merge(value, &without_modules(&definition.vectorizers()?));
    let properties = value.get_mut("properties").and_then(Value::as_array_mut);
    for property in properties.into_iter().flatten() {
        if let Some(members) = property.as_object_mut() {
            members.remove("moduleConfig");
        }
    }
    Ok(())
}

/// RFC 7396: objects are merged by member, null removes a member, and any other value replaces the old one.
fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(members) = patch else {
        *target = patch.clone();
        return;
    };
    if !target.is_object() {
        *target = Value::Object(serde_json::Map::new());
    }
    let Value::Object(into) = target else { return };
    for (name, value) in members {
        match value {
            Value::Null => drop(into.remove(name)),
            value => merge(into.entry(name).or_insert(Value::Null), value),
        }
    }
}

/// The server derives the other numbers in the sharding configuration from this one.
fn set_shards(class: &mut Value, shards: u32) -> Result<()> {
    if class["multiTenancyConfig"]["enabled"] == Value::Bool(true) {
        return Err(Error::new(
            Kind::Usage,
            "--shards does not apply to a collection with tenants: each tenant has one shard",
        ));
    }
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
    use serde_json::json;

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
            merge(&mut changed, &patch);
            assert_eq!(changed, result, "{target} with {patch}");
        }
    }

    #[test]
    fn the_number_of_shards_replaces_derived_settings_and_is_refused_with_tenants() {
        let reshape = Reshape {
            shards: Some(3),
            ..Reshape::default()
        };
        let base = |text: &str| Definition::parse(text.to_owned()).unwrap();
        let made = reshape.change(base(
            r#"{"class":"A","shardingConfig":{"actualCount":1,"desiredCount":1,"key":"_id"}}"#,
        ));
        let sharding = &made.unwrap().value().unwrap()["shardingConfig"];
        assert_eq!(*sharding, json!({"desiredCount": 3, "key": "_id"}));
        let tenants = base(r#"{"class":"A","multiTenancyConfig":{"enabled":true}}"#);
        assert_eq!(reshape.change(tenants).unwrap_err().kind(), Kind::Usage);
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
            let error = reshape.change(base).unwrap_err();
            assert_eq!(error.kind(), Kind::Incompatible, "{text}");
            assert!(error.message().contains(name), "{error}");
        }
    }
}
