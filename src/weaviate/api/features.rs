//! The settings that depend on the server's version. They are used when a definition is created on an older server.
//!
//! If the target does not know a setting, it is removed from the definition, provided that it has no effect (its
//! default, or an internal detail of the server). Otherwise it is reported before anything is written. Settings that
//! are missing in the list are found when the created definition is read back.

use serde_json::Value;

use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::capabilities::{Capability, Release};

/// What is lost if the server does not know a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Only the setting: the collection works differently but has all its data.
    Setting,
    /// Data: some objects cannot be stored unchanged.
    Data,
}

/// The position of a setting in a definition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SettingLevel {
    Class,
    Property,
    /// In the settings of an index, for the unnamed vector or a named one.
    Index,
    /// Only in the settings of a flat index, which supports some features since a later version.
    Flat,
}

/// A setting that only newer servers know.
struct VersionedSetting {
    needs: Capability,
    place: SettingLevel,
    pointer: &'static str,
    what: &'static str,
    /// True if the value has an effect; `None` if no value has one.
    means: Option<fn(&Value) -> bool>,
    loss: Loss,
}

const VERSIONED_SETTINGS: [VersionedSetting; 14] = [
    VersionedSetting {
        needs: Capability::BlockMaxWand,
        place: SettingLevel::Class,
        pointer: "/invertedIndexConfig/usingBlockMaxWAND",
        what: "the layout of the keyword index",
        means: None,
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::MultiVectors,
        place: SettingLevel::Index,
        pointer: "/multivector",
        what: "multi-vectors",
        means: Some(is_enabled),
        loss: Loss::Data,
    },
    VersionedSetting {
        needs: Capability::Muvera,
        place: SettingLevel::Index,
        pointer: "/multivector/muvera",
        what: "MUVERA encoding",
        means: Some(is_enabled),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::RotationalQuantization,
        place: SettingLevel::Index,
        pointer: "/rq",
        what: "rotational quantization",
        means: Some(is_enabled),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::OneBitRotationalQuantization,
        place: SettingLevel::Index,
        pointer: "/rq",
        what: "rotational quantization of 1 bit",
        means: Some(is_one_bit),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::FourBitRotationalQuantization,
        place: SettingLevel::Index,
        pointer: "/rq",
        what: "rotational quantization of 4 bits",
        means: Some(is_four_bits),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::FlatRotationalQuantization,
        place: SettingLevel::Flat,
        pointer: "/rq",
        what: "rotational quantization of a flat index",
        means: Some(is_enabled),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::SkipDefaultQuantization,
        place: SettingLevel::Index,
        pointer: "/skipDefaultQuantization",
        what: "turning off the default quantization",
        means: None,
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::FlatSkipDefaultQuantization,
        place: SettingLevel::Flat,
        pointer: "/skipDefaultQuantization",
        what: "turning off the default quantization",
        means: None,
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::TokenizerDictionary,
        place: SettingLevel::Class,
        pointer: "/invertedIndexConfig/tokenizerUserDict",
        what: "a dictionary of the tokenizer",
        means: Some(is_set),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::StopwordPresets,
        place: SettingLevel::Class,
        pointer: "/invertedIndexConfig/stopwordPresets",
        what: "stopword presets of its own",
        means: Some(is_set),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::TextAnalyzer,
        place: SettingLevel::Property,
        pointer: "/textAnalyzer",
        what: "a text analyzer",
        means: Some(is_set),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::TimeToLive,
        place: SettingLevel::Class,
        pointer: "/objectTtlConfig",
        what: "a time to live",
        means: Some(is_enabled),
        loss: Loss::Setting,
    },
    VersionedSetting {
        needs: Capability::UniqueReferences,
        place: SettingLevel::Property,
        pointer: "/disableDuplicatedReferences",
        what: "dropping of duplicated references",
        means: Some(is_set),
        loss: Loss::Setting,
    },
];

fn is_enabled(value: &Value) -> bool {
    value.get("enabled") == Some(&Value::Bool(true))
}

fn is_one_bit(value: &Value) -> bool {
    is_enabled(value) && value.get("bits") == Some(&Value::from(1))
}

fn is_four_bits(value: &Value) -> bool {
    is_enabled(value) && value.get("bits") == Some(&Value::from(4))
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Object(members) => !members.is_empty(),
        _ => true,
    }
}

/// A definition, adapted to a server version.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The definition without the settings that have no effect and that the server does not know.
    pub definition: Definition,
    /// The features that the definition needs and the server lacks, one sentence each.
    pub lacks: Vec<(Loss, String)>,
}

/// The major and minor version in a text such as `1.40.0-dev`; `None` if it has another form.
pub fn version_numbers(text: &str) -> Option<(u32, u32)> {
    Release::from(text).version()
}

impl Fitted {
    /// Adapts a definition to a server of this release.
    pub(crate) fn for_release(definition: &Definition, version: Release) -> Result<Fitted> {
        let mut value = definition.value()?;
        let mut lacks = Vec::new();
        let mut has_changed = false;
        for feature in VERSIONED_SETTINGS
            .iter()
            .filter(|feature| !feature.needs.is_in(version))
        {
            for (owner, settings) in parts_holding_setting(&mut value, feature.place) {
                has_changed |= feature.remove_or_report_unsupported(&owner, settings, &mut lacks);
            }
        }
        if !Capability::MixedVectors.is_in(version) && has_named_and_unnamed_vectors(&value) {
            let what = "named vectors beside the one without a name";
            lacks.push((
                Loss::Data,
                describe_required_release(what, "", Capability::MixedVectors),
            ));
        }
        let definition = if has_changed {
            Definition::parse(value.to_string())?
        } else {
            definition.clone()
        };
        Ok(Fitted { definition, lacks })
    }
}

impl VersionedSetting {
    /// For a server without this feature: reports the setting in `lacks` if it has an effect. Otherwise removes it,
    /// unless older servers know it too. True if it was removed.
    fn remove_or_report_unsupported(
        &self,
        owner: &str,
        settings: &mut Value,
        lacks: &mut Vec<(Loss, String)>,
    ) -> bool {
        let Some(value) = settings.pointer(self.pointer) else {
            return false;
        };
        if self.means.is_some_and(|means| means(value)) {
            lacks.push((
                self.loss,
                describe_required_release(self.what, owner, self.needs),
            ));
            return false;
        }
        if self.extends_older_setting() {
            return false;
        }
        let (parent, name) = self.pointer.rsplit_once('/').unwrap_or_default();
        let parent = settings.pointer_mut(parent).and_then(Value::as_object_mut);
        parent.is_some_and(|parent| parent.remove(name).is_some())
    }

    /// True if older servers know the setting, but not all of its values.
    fn extends_older_setting(&self) -> bool {
        let is_same =
            |other: &VersionedSetting| (other.place, other.pointer) == (self.place, self.pointer);
        VERSIONED_SETTINGS
            .iter()
            .any(|other| is_same(other) && other.needs.since() < self.needs.since())
    }
}

fn describe_required_release(what: &str, owner: &str, needs: Capability) -> String {
    format!("{what}{owner} came with Weaviate {}", needs.first_release())
}

/// The parts of a class that can contain a setting, each with a description of its owner.
fn parts_holding_setting(class: &mut Value, place: SettingLevel) -> Vec<(String, &mut Value)> {
    match place {
        SettingLevel::Class => vec![(String::new(), class)],
        SettingLevel::Property => {
            let properties = class.get_mut("properties").and_then(Value::as_array_mut);
            let named = |property: &Value| {
                format!(" (property `{}`)", property["name"].as_str().unwrap_or(""))
            };
            properties
                .into_iter()
                .flatten()
                .map(|property| (named(property), property))
                .collect()
        }
        SettingLevel::Index => index_settings_of_types(class, |_| true),
        SettingLevel::Flat => index_settings_of_types(class, |kind| kind == "flat"),
    }
}

/// The settings of all indexes of the selected types. A dynamic index has the settings of two types.
fn index_settings_of_types(
    class: &mut Value,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<(String, &mut Value)> {
    let mut found = Vec::new();
    let kind = vector_index_type(class);
    for (name, member) in class.as_object_mut().into_iter().flatten() {
        match name.as_str() {
            "vectorIndexConfig" => found.push(VectorIndexSettings {
                owner: String::new(),
                kind: kind.clone(),
                config: member,
            }),
            "vectorConfig" => {
                for (name, vector) in member.as_object_mut().into_iter().flatten() {
                    let kind = vector_index_type(vector);
                    let owner = format!(" (vector `{name}`)");
                    let config = vector.get_mut("vectorIndexConfig");
                    found.extend(config.map(|config| VectorIndexSettings {
                        owner,
                        kind,
                        config,
                    }));
                }
            }
            _ => {}
        }
    }
    let found = found.into_iter().flat_map(split_dynamic_index);
    let wanted = found.filter(|index| is_wanted(&index.kind));
    wanted.map(|index| (index.owner, index.config)).collect()
}

fn vector_index_type(vector: &Value) -> String {
    let kind = vector.get("vectorIndexType").and_then(Value::as_str);
    kind.unwrap_or("hnsw").to_owned()
}

/// A vector index in a definition.
struct VectorIndexSettings<'a> {
    /// The words that name its vector in a message; empty for the unnamed vector.
    owner: String,
    kind: String,
    config: &'a mut Value,
}

fn split_dynamic_index(index: VectorIndexSettings<'_>) -> Vec<VectorIndexSettings<'_>> {
    if index.kind != "dynamic" {
        return vec![index];
    }
    let VectorIndexSettings { owner, config, .. } = index;
    let parts = config.as_object_mut().into_iter().flatten();
    let parts = parts.filter(|(_, part)| part.is_object());
    parts
        .map(|(kind, part)| VectorIndexSettings {
            owner: owner.clone(),
            kind: kind.clone(),
            config: part,
        })
        .collect()
}

fn has_named_and_unnamed_vectors(class: &Value) -> bool {
    let named = class.get("vectorConfig").and_then(Value::as_object);
    named.is_some_and(|named| !named.is_empty()) && class.get("vectorIndexType").is_some_and(is_set)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fitted(text: &str, version: (u32, u32)) -> Fitted {
        Fitted::for_release(&Definition::parse(text.to_owned()).unwrap(), version.into()).unwrap()
    }

    const PLAIN: &str = concat!(
        r#"{"class":"A","invertedIndexConfig":{"usingBlockMaxWAND":true},"#,
        r#""vectorIndexType":"hnsw","vectorIndexConfig":{"ef":-1,"rq":{"enabled":false,"#,
        r#""bits":8},"multivector":{"enabled":false,"muvera":{"enabled":false}},"#,
        r#""skipDefaultQuantization":false}}"#,
    );

    #[test]
    fn settings_without_effect_are_removed_for_an_older_server() {
        let old = fitted(PLAIN, (1, 27));
        assert!(old.lacks.is_empty(), "{:?}", old.lacks);
        let value = old.definition.value().unwrap();
        assert_eq!(value["vectorIndexConfig"], serde_json::json!({"ef": -1}));
        assert_eq!(value["invertedIndexConfig"], serde_json::json!({}));
        assert_eq!(fitted(PLAIN, (1, 40)).definition.text(), PLAIN);
    }

    #[test]
    fn missing_features_are_reported_with_their_owner_and_loss() {
        let text = concat!(
            r#"{"class":"A","objectTtlConfig":{"enabled":true},"#,
            r#""vectorConfig":{"rows":{"vectorIndexConfig":{"multivector":{"enabled":true},"#,
            r#""rq":{"enabled":true,"bits":1}}}}}"#,
        );
        let lacks = fitted(text, (1, 27)).lacks;
        let (losses, words): (Vec<Loss>, Vec<String>) = lacks.into_iter().unzip();
        assert_eq!(
            losses,
            [Loss::Data, Loss::Setting, Loss::Setting, Loss::Setting]
        );
        assert_eq!(
            words[0],
            "multi-vectors (vector `rows`) came with Weaviate 1.29"
        );
        assert!(words[3].starts_with("a time to live came"), "{words:?}");
        assert_eq!(fitted(text, (1, 32)).lacks.len(), 2);
        assert_eq!(fitted(text, (1, 34)).lacks.len(), 1);
        assert!(fitted(text, (1, 40)).lacks.is_empty());
    }

    #[test]
    fn a_setting_is_kept_if_the_server_knows_other_values_of_it() {
        let text = r#"{"class":"A","vectorIndexConfig":{"rq":{"enabled":false,"bits":8}}}"#;
        for version in [(1, 32), (1, 38)] {
            assert_eq!(fitted(text, version).definition.text(), text);
        }
        let text = r#"{"class":"A","vectorIndexConfig":{"rq":{"enabled":true,"bits":4}}}"#;
        let lacks = fitted(text, (1, 38)).lacks;
        assert_eq!(
            lacks[0].1,
            "rotational quantization of 4 bits came with Weaviate 1.39"
        );
    }

    #[test]
    fn some_settings_of_a_flat_index_need_a_newer_server() {
        let rq = r#"{"rq":{"enabled":false},"skipDefaultQuantization":false}"#;
        let flat = format!(r#"{{"vectorIndexType":"flat","vectorIndexConfig":{rq}}}"#);
        let both = format!(r#"{{"hnsw":{rq},"flat":{rq},"threshold":1}}"#);
        let dynamic = format!(r#"{{"vectorIndexType":"dynamic","vectorIndexConfig":{both}}}"#);
        let text = format!(r#"{{"class":"A","vectorConfig":{{"a":{flat},"b":{dynamic}}}}}"#);
        let at = |version, pointer: &str| {
            let value = fitted(&text, version).definition.value().unwrap();
            value.pointer(&format!("/vectorConfig{pointer}")).cloned()
        };
        assert_eq!(
            at((1, 33), "/a/vectorIndexConfig"),
            Some(serde_json::json!({}))
        );
        assert!(at((1, 33), "/b/vectorIndexConfig/flat/rq").is_none());
        assert!(at((1, 33), "/b/vectorIndexConfig/hnsw/rq").is_some());
        assert!(at((1, 34), "/a/vectorIndexConfig/rq").is_some());
        assert!(at((1, 31), "/b/vectorIndexConfig/hnsw/rq").is_none());
        assert_eq!(fitted(&text, (1, 35)).definition.text(), text);
    }

    #[test]
    fn unnamed_and_named_vectors_together_need_a_newer_server() {
        let text = r#"{"class":"A","vectorIndexType":"hnsw","vectorConfig":{"a":{}}}"#;
        assert_eq!(fitted(text, (1, 27)).lacks[0].0, Loss::Data);
        assert!(fitted(text, (1, 32)).lacks.is_empty());
    }
}
