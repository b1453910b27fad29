//! Validates a patched or handwritten schema without asking the server.
//!
//! It refuses mistakes that the server would refuse or silently ignore, such as a misspelt type or a setting in the
//! wrong place, so that a dry run ends like the real job. An unknown type or tokenization that resembles no known one
//! is accepted, because a newer server may know it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::error::{Kind, Result};
use crate::model::{DataType, Definition, PropertyType, closest, is_same_setting};
use crate::receiver::schema::patch::{
    data_type_of_property, invalid_schema_error, members_of, type_allows_setting,
};
use crate::receiver::schema::vectorizer::Vectorizer;

/// The data types of Weaviate properties that are suggested when a schema has a misspelt one.
const DATA_TYPES: [&str; 10] = [
    "text",
    "int",
    "number",
    "boolean",
    "date",
    "uuid",
    "blob",
    "geoCoordinates",
    "phoneNumber",
    "object",
];
/// The known values of a text property's `tokenization`, which are suggested when a schema has a misspelt one.
const TOKENIZATIONS: [&str; 9] = [
    "word",
    "lowercase",
    "whitespace",
    "field",
    "trigram",
    "gse",
    "gse_ch",
    "kagome_ja",
    "kagome_kr",
];
/// The distance metrics that a vector index can have. A schema with any other is refused.
const DISTANCES: [&str; 5] = ["cosine", "dot", "l2-squared", "manhattan", "hamming"];
/// The known values of `vectorIndexType`, which are suggested when a schema has a misspelt one.
const INDEX_TYPES: [&str; 5] = ["hnsw", "flat", "dynamic", "hfresh", "none"];
/// The settings of a property that switch its inverted indexes on or off, and that must therefore be booleans.
const INVERTED_INDEX_SWITCHES: [&str; 4] = [
    "indexFilterable",
    "indexSearchable",
    "indexRangeFilters",
    "indexInverted",
];

/// Validates the schema `patched`, which `patch` has made from the `source` schema. Refuses invalid properties, vectors
/// and indexes, and parts of the patch that would have no effect.
pub(super) fn check_patched_schema(
    source: &Value,
    patch: &Value,
    patched: &Definition,
) -> Result<()> {
    patched.check_type_lists()?;
    let class = patched.value()?;
    if !class["properties"].is_null() && !class["properties"].is_array() {
        let hint = "write a list of properties, or an object with changes by name";
        return Err(invalid_schema_error(
            "in the patch, `properties` is neither a list nor an object",
            hint,
        ));
    }
    if patch.get("properties").is_some() {
        validate_property_list(&class["properties"], "", "patch")?;
    }
    for (name, vector) in members_of(&class["vectorConfig"]) {
        if source["vectorConfig"][name].is_null() && vector["vectorizer"].is_null() {
            let new = "a new vector needs one, such as \
                {\"vectorizer\": {\"none\": {}}, \"vectorIndexType\": \"hnsw\"}";
            let known = members_of(&source["vectorConfig"]);
            let hint = match closest(name, known.map(|(vector, _)| vector.as_str())) {
                Some(meant) => format!("did you mean `{meant}`? ({new})"),
                None => new.to_owned(),
            };
            return Err(invalid_schema_error(
                format!(
                    "the source has no vector `{name}`, and the patch gives it no `vectorizer`"
                ),
                hint,
            ));
        }
    }
    vector_settings(patch).try_for_each(|it| check_type_and_distance(it, "patch"))?;
    refuse_misplaced_patch_keys(source, patch)?;
    check_module_settings_take_effect(source, patch, patched)
}

/// Refuses a schema from a file that the server would not create, with the same exit code as if the server had refused
/// it.
pub(crate) fn check_handwritten_schema(definition: &Definition) -> Result<()> {
    let class = definition.value()?;
    let mut vectors = vector_settings(&class);
    let name = definition.name()?;
    definition
        .check_type_lists()
        .and_then(|()| validate_property_list(&class["properties"], "", "schema"))
        .and_then(|()| vectors.try_for_each(|it| check_type_and_distance(it, "schema")))
        .map_err(|error| {
            error
                .with_kind(Kind::TargetRefused)
                .within(format_args!("collection `{name}`"))
        })
}

/// Refuses a schema in which a vector index has an unknown distance metric. This is needed for schemas that a person or
/// another program has written.
pub(crate) fn check_all_distance_metrics(definition: &Definition) -> Result<()> {
    let class = definition.value()?;
    let mut vectors = vector_settings(&class);
    vectors.try_for_each(|it| check_distance_metric(it, "schema"))
}

/// The settings of each named vector in a schema or a patch, and then `class` itself for the unnamed vector.
fn vector_settings(class: &Value) -> impl Iterator<Item = &Value> {
    members_of(&class["vectorConfig"])
        .map(|(_, settings)| settings)
        .chain([class])
}

/// Refuses an unknown distance metric in the index of one vector. Weaviate 1.39 would record such a collection and then
/// fail to open it. `place` is "patch" or "schema", for the message.
fn check_distance_metric(vector: &Value, place: &str) -> Result<()> {
    let settings = &vector["vectorIndexConfig"];
    for index in [settings, &settings["hnsw"], &settings["flat"]] {
        if let Some(name) = index["distance"]
            .as_str()
            .filter(|it| !it.is_empty() && !DISTANCES.contains(it))
        {
            let message = format!("in the {place}, the distance `{name}` does not exist");
            return Err(invalid_schema_error(
                message,
                format!("choose one of {}", DISTANCES.join(", ")),
            ));
        }
    }
    Ok(())
}

/// Refuses an unknown distance metric or a misspelt index type in the settings of one vector. `place` is "patch" or
/// "schema", for the message.
fn check_type_and_distance(vector: &Value, place: &str) -> Result<()> {
    check_distance_metric(vector, place)?;
    // A name that resembles no known index type is accepted, because a newer server may have that type.
    if let Some(name) = vector["vectorIndexType"]
        .as_str()
        .filter(|it| !it.is_empty() && !INDEX_TYPES.contains(it))
        && let Some(meant) = closest(name, INDEX_TYPES)
    {
        let message = format!("in the {place}, the index type `{name}` does not exist");
        return Err(invalid_schema_error(
            message,
            format!("did you mean `{meant}`?"),
        ));
    }
    Ok(())
}

/// Refuses a patch that has the name of a property or a vector at its top level, where the settings of the collection
/// belong, or that misspells `properties`.
fn refuse_misplaced_patch_keys(source: &Value, patch: &Value) -> Result<()> {
    for (name, change) in members_of(patch).filter(|&(name, _)| {
        source[name].is_null()
            && !["description", "properties", "vectorizer"].contains(&name.as_str())
    }) {
        let mut properties = source["properties"].as_array().into_iter().flatten();
        let place = if properties.any(|it| it["name"] == **name) {
            "properties"
        } else if !source["vectorConfig"][name].is_null() {
            "vectorConfig"
        } else if closest(name, ["properties"]).is_some() {
            let message = format!("in the patch, `{name}` is not a setting of a collection");
            return Err(invalid_schema_error(message, "did you mean `properties`?"));
        } else {
            continue;
        };
        let message = format!("in the patch, `{name}` is not a setting of a collection");
        return Err(invalid_schema_error(
            message,
            format!("use the patch {}", json!({place: {name: change}})),
        ));
    }
    Ok(())
}

/// Refuses a patch that changes a vectorizer's settings in the collection's `moduleConfig` although no vector reads
/// them there. A named vector has its own settings for its module, and ignores those of the collection.
fn check_module_settings_take_effect(
    source: &Value,
    patch: &Value,
    patched: &Definition,
) -> Result<()> {
    let all = Vectorizer::all_in_schema(patched)?;
    let class = patched.value()?;
    for (module, settings) in members_of(&patch["moduleConfig"]) {
        let is_changed = !is_same_setting(
            &class["moduleConfig"][module],
            &source["moduleConfig"][module],
        );
        let users = Vec::from_iter(all.iter().filter(|it| it.module == *module));
        let is_ignored = users.iter().all(|it| !it.vector.is_empty());
        if settings.is_null() || !is_changed || !is_ignored {
            continue;
        }
        if users.is_empty() && !module.contains("2vec") {
            continue;
        }
        let vectorizer = json!({"vectorizer": {module: settings}});
        let mut named = Vec::from_iter(users.iter().map(|it| it.vector.clone()));
        if named.is_empty() && class["vectorIndexType"].is_null() {
            named = patched.vectors()?.named;
        }
        let hint = if named.is_empty() {
            format!("add \"vectorizer\": \"{module}\" to the patch")
        } else {
            let named = Value::from_iter(named.into_iter().map(|name| (name, vectorizer.clone())));
            format!(
                "a named vector has its own settings; use the patch {}",
                json!({"vectorConfig": named})
            )
        };
        return Err(invalid_schema_error(
            format!("the patch changes `moduleConfig.{module}`, which no vector uses"),
            hint,
        ));
    }
    Ok(())
}

/// Refuses invalid or duplicate names, missing types and invalid settings in a JSON list of properties, including
/// nested ones. `within` is the path of the parent property with a trailing dot, or empty. `place` is "patch" or
/// "schema" and chooses the wording, because only a patch can drop a property with null.
fn validate_property_list(list: &Value, within: &str, place: &str) -> Result<()> {
    let is_patch = place == "patch";
    let mut names = BTreeSet::new();
    for property in list.as_array().into_iter().flatten() {
        let name = property["name"].as_str().unwrap_or_default();
        let path = format!("{within}{name}");
        if !PropertyType::is_valid_name(name, !within.is_empty()) {
            return Err(invalid_schema_error(
                format!("in the {place}, `{path}` is not a valid name of a property"),
                "use letters, digits and `_`, and no digit first; `id`, \
                 `_id` and `_additional` are reserved",
            ));
        }

        // In Weaviate 1.39, names that differ only in case are distinct for nested properties, but not at the top
        // level.
        let folded = if within.is_empty() {
            name.to_lowercase()
        } else {
            name.to_owned()
        };
        if !names.insert(folded) {
            return Err(if is_patch {
                invalid_schema_error(
                    format!("after the patch, two properties are called `{path}`"),
                    "choose another name, or drop the other property with null",
                )
            } else {
                invalid_schema_error(
                    format!("in the schema, two properties are called `{path}`"),
                    "rename or remove one of them",
                )
            });
        }

        let Some(kind) = data_type_of_property(property) else {
            return Err(invalid_schema_error(
                format!("in the {place}, `{path}` has no `dataType`"),
                if is_patch {
                    format!(
                        "a list replaces all properties; to change one, use the form {}",
                        json!({"properties": {name: property_settings_without_name(property)}})
                    )
                } else {
                    r#"add one, such as "dataType": ["text"]"#.to_owned()
                },
            ));
        };

        validate_property_settings(&path, property, &kind, place)?;
        validate_property_list(&property["nestedProperties"], &format!("{path}."), place)?;
    }
    Ok(())
}

/// A copy of the JSON schema of a property without its member `name`.
pub(super) fn property_settings_without_name(property: &Value) -> Value {
    members_of(property)
        .filter(|(name, _)| *name != "name")
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// Refuses a property with a misspelt data type or tokenization, an index switch that is not a boolean, a setting that
/// its type `kind` cannot have, or the type `object` without nested properties.
fn validate_property_settings(
    path: &str,
    property: &Value,
    kind: &PropertyType,
    place: &str,
) -> Result<()> {
    if let DataType::Other(name) = &kind.data_type {
        let meant = match name.as_str() {
            "integer" | "long" => Some("int"),
            "float" | "double" => Some("number"),
            "bool" => Some("boolean"),
            "datetime" | "timestamp" => Some("date"),
            "str" => Some("text"),
            // Any other name may be a type of a newer server.
            name => closest(name, DATA_TYPES),
        };
        if let Some(meant) = meant {
            let message = format!("in the {place}, the type `{name}` of `{path}` does not exist");
            return Err(invalid_schema_error(
                message,
                format!("did you mean `{meant}`?"),
            ));
        }
    }

    for (name, value) in members_of(property) {
        if INVERTED_INDEX_SWITCHES.contains(&name.as_str())
            && !value.is_boolean()
            && !value.is_null()
        {
            let message = format!("in the {place}, `{name}` of `{path}` is {value}");
            return Err(invalid_schema_error(
                message,
                "write true or false, without quotes",
            ));
        }

        let is_off = value.is_null()
            || *value == false
            || *value == ""
            || *value == json!([])
            || *value == json!({});
        if !is_off && !type_allows_setting(name, kind) {
            return Err(invalid_schema_error(
                format!(
                    "`{path}` has the type {}, which cannot have `{name}`",
                    kind.type_name()
                ),
                format!("remove `{name}` from `{path}` in the {place}"),
            ));
        }
    }

    if kind.data_type == DataType::Object && property["nestedProperties"][0].is_null() {
        let what = format!("the object `{path}` has no nested properties");
        let hint = "declare them in `nestedProperties`";
        return Err(match place {
            "patch" => invalid_schema_error(
                format!("after the patch, {what}"),
                format!("{hint}, or drop `{path}` with null"),
            ),
            _ => invalid_schema_error(format!("in the {place}, {what}"), hint),
        });
    }

    if let Some(name) = property["tokenization"]
        .as_str()
        .filter(|it| !it.is_empty() && !TOKENIZATIONS.contains(it))
        && let Some(meant) =
            closest(name, TOKENIZATIONS).or(matches!(name, "keyword" | "none").then_some("field"))
        && !name.starts_with("gse_")
        && !name.starts_with("kagome_")
    {
        let message =
            format!("in the {place}, the tokenization `{name}` of `{path}` does not exist");
        return Err(invalid_schema_error(
            message,
            format!("did you mean `{meant}`?"),
        ));
    }
    Ok(())
}
