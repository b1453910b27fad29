//! Compares the schema of an existing collection with the one that a merge wants, and adds the missing properties.
//!
//! Differences that change the meaning of objects refuse the merge, unless `--force-schema` is given. Missing
//! properties are added before any object is written. Otherwise the server would add them itself and guess their types
//! from the first value: number instead of int, or date for a text that looks like one.

use serde_json::Value;

use super::schema_changes::take_renamed_vectors;
use super::unnamed_vector::VectorPatch;
use crate::count::counted;
use crate::error::{AdvisedOption, Error, Kind, Result};
use crate::model::{CollectionName, Definition, PropertyType, set_member, stored_name};
use crate::receiver::{
    AbsentColumns, RestoreOrCopyWording, Target, TargetRules, incompatible_error,
};
use crate::recorded::notes::PROPERTIES_BEING_ADDED;
use crate::session::Session;
use crate::weaviate::{
    Collection, SettingDifference, abridged, creatable, definition_holds, without_references,
};

/// The properties that a wanted schema has and an existing collection lacks, ready to be added to that collection.
#[derive(Debug)]
pub(crate) struct MissingProperties {
    /// The JSON body of the request that creates each missing property.
    bodies: Vec<Value>,
    /// The name and data type of each missing property.
    types: Vec<PropertyType>,
}

impl MissingProperties {
    /// Finds the properties of the `wanted` schema that the schema `found` lacks. The case of a name's first letter
    /// does not matter.
    pub fn between_schemas(wanted: &Definition, found: &Definition) -> Result<Self> {
        let there = found.properties()?;
        let is_there = |name: &str| there.iter().any(|it| is_same_property_name(&it.name, name));
        let asked = creatable(wanted)?;
        let asked = asked.then_update.unwrap_or(asked.create);
        let bodies = asked["properties"].as_array().into_iter().flatten();
        let lacks = |body: &&Value| body["name"].as_str().is_some_and(|name| !is_there(name));
        let mut types = wanted.properties()?;
        types.retain(|property| !is_there(&property.name));
        Ok(MissingProperties {
            bodies: bodies.filter(lacks).cloned().collect(),
            types,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.types.is_empty()
    }

    /// The names and types of the missing properties, as a comma-separated list for a message.
    pub fn describe_names_and_types(&self) -> String {
        let each = self.types.iter().map(describe_name_and_type);
        each.collect::<Vec<_>>().join(", ")
    }

    /// The JSON bodies of the requests that create the missing properties, in the order of the schema.
    pub fn property_creation_request_bodies(&self) -> &[Value] {
        &self.bodies
    }

    /// The schema that `found` becomes once the missing properties are added to it.
    pub fn add_to_schema(&self, found: &Definition) -> Result<Definition> {
        let mut value = found.value()?;
        let there = value["properties"].as_array().into_iter().flatten();
        let all: Vec<Value> = there.chain(&self.bodies).cloned().collect();
        set_member(&mut value, &["properties"], Value::Array(all))?;
        Definition::parse(value.to_string())
    }

    pub fn names(&self) -> Vec<&str> {
        self.types.iter().map(|it| it.name.as_str()).collect()
    }
}

/// The name of a property followed by its data type in parentheses, for a message.
fn describe_name_and_type(property: &PropertyType) -> String {
    format!("`{}` ({})", property.name, property.type_name())
}

/// True if both names mean the same property to the server, which ignores the case of the first letter.
fn is_same_property_name(one: &str, two: &str) -> bool {
    stored_name(one) == stored_name(two)
}

/// True if both properties have the same data type, including their nested properties, so that a value of one is valid
/// for the other.
fn has_same_data_type(one: &PropertyType, two: &PropertyType) -> bool {
    (&one.data_type, one.is_list) == (&two.data_type, two.is_list)
        && one.nested.len() == two.nested.len()
        && one.nested.iter().all(|member| {
            let mut others = two.nested.iter();
            others.any(|other| other.name == member.name && has_same_data_type(member, other))
        })
}

/// Refuses a merge if the existing collection's schema (`found`) is not compatible with the `wanted` one, and otherwise
/// returns the properties that must be added. Missing properties and differing settings are accepted only with
/// `--force-schema`, and a schema with tenants never merges with one without. Settings that only affect operation, such
/// as replication, may always differ, and the collection may have further properties if the merge preserves them.
/// A hint that offers `--force-schema` names the `absent` columns, which that flag would erase.
pub(crate) fn check_schemas_can_merge(
    session: &Session,
    rules: TargetRules,
    name: &CollectionName,
    wanted: &Definition,
    found: &Definition,
    absent: &AbsentColumns,
) -> Result<MissingProperties> {
    check_same_multi_tenancy(rules.words, name, wanted, found)?;
    let wanted = &compared_schema(rules, wanted)?;
    let found = &compared_schema(rules, found)?;

    refuse_renamed_vector_unless_forced(session, rules, name, wanted, found)?;
    let additions = MissingProperties::between_schemas(wanted, found)?;
    if !additions.is_empty() && !rules.force_schema {
        let or_new = rules.words.new_target_alternative;
        let offer = format!("pass --force-schema to add them, or {or_new}");
        return Err(incompatible_error(
            format!(
                "collection `{name}` lacks properties of {}: {}",
                rules.words.origin,
                additions.describe_names_and_types()
            ),
            absent.qualify_offer(name, &offer),
        ));
    }
    let differences = differences_needing_force(rules, wanted, &additions.add_to_schema(found)?)?;
    refuse_schema_differences_unless_forced(session, rules, name, &differences)
        .map_err(|error| absent.qualify_hint(name, error))?;
    Ok(additions)
}

/// The part of a schema that a merge compares. `--skip-references` takes the references out of the wanted schema too,
/// because a file without a schema has taken that of the collection.
fn compared_schema(rules: TargetRules, schema: &Definition) -> Result<Definition> {
    if rules.skip_references {
        without_references(schema)
    } else {
        Ok(schema.clone())
    }
}

/// The differences that a merge accepts only with `--force-schema`. `completed` is the schema of the existing
/// collection with its missing properties.
fn differences_needing_force(
    rules: TargetRules,
    wanted: &Definition,
    completed: &Definition,
) -> Result<Vec<SettingDifference>> {
    let mut differences = definition_holds(wanted, completed)?;
    differences.retain(|it| !it.keeps_meaning_of_objects());
    differences
        .retain(|it| !rules.preserves_target_only_properties() || it.added_property().is_none());
    Ok(differences)
}

/// Describes for a plan the differences between the `wanted` schema and the schema `found` that a merge accepts only
/// with `--force-schema`. `None` if there are none. Missing properties have a line of their own.
pub(in crate::receiver) fn describe_differences_needing_force(
    rules: TargetRules,
    wanted: &Definition,
    found: &Definition,
) -> Result<Option<String>> {
    let wanted = &compared_schema(rules, wanted)?;
    let found = &compared_schema(rules, found)?;
    let completed = MissingProperties::between_schemas(wanted, found)?.add_to_schema(found)?;
    let mut differences = differences_needing_force(rules, wanted, &completed)?;
    if differences.is_empty() {
        return Ok(None);
    }

    let mut parts = take_renamed_vectors(wanted, found, &mut differences)?;
    if !differences.is_empty() {
        parts.push(describe_first_five_differences(&differences));
    }
    Ok(Some(parts.join("; ")))
}

/// Names the patch that a merge needs if the collection has a named vector in the place of the unnamed one. With
/// `--force-schema` alone the vectors arrive, but every comparison takes their new name for a difference.
fn refuse_renamed_vector_unless_forced(
    session: &Session,
    rules: TargetRules,
    name: &CollectionName,
    wanted: &Definition,
    found: &Definition,
) -> Result<()> {
    let is_of_vectors =
        |it: &SettingDifference| it.path.starts_with("/vector") && !it.keeps_meaning_of_objects();
    let Some(patch) = VectorPatch::for_merge(wanted, found) else {
        return Ok(());
    };
    if !definition_holds(wanted, found)?.iter().any(is_of_vectors) {
        return Ok(());
    }
    let origin = rules.words.origin;
    let vector = &patch.name;
    let message =
        format!("collection `{name}` has the vector `{vector}`, and {origin} has an unnamed one");
    let command = patch.write_command();
    let file = patch.file_name();
    let hint = format!("run {command}, and pass --schema-patch {file}");
    if !rules.force_schema {
        return Err(incompatible_error(message, hint).advising(&[AdvisedOption::SchemaPatch]));
    }
    session.warn(&format!(
        "{message}, so equal objects count as different; for a merge that avoids this, {hint}"
    ));
    Ok(())
}

/// The settings that a collection keeps in a merge, as two texts.
pub(in crate::receiver) struct KeptSettings {
    /// For people: without the members of objects, and with only the number of descriptions.
    pub abridged: String,
    /// For the JSON of the plan.
    pub full: String,
}

/// Describes the settings in which the collection to merge into differs from the `wanted` schema without preventing the
/// merge, such as replication or the tuning of an index. The collection keeps these. `None` if there are none.
pub(in crate::receiver) fn describe_tolerated_schema_differences(
    wanted: &Definition,
    found: &Definition,
) -> Result<Option<KeptSettings>> {
    let mut differences = definition_holds(wanted, found)?;
    differences.retain(SettingDifference::keeps_meaning_of_objects);
    if differences.is_empty() {
        return Ok(None);
    }

    let full = describe_first_five_differences(&differences);
    let descriptions = differences
        .extract_if(.., |it| it.path.ends_with("/description"))
        .count();
    let mut parts = Vec::new();
    if !differences.is_empty() {
        parts.push(describe_first_five_with(&differences, abridged));
    }
    if descriptions > 0 {
        parts.push(counted(descriptions as u64, "description"));
    }
    Ok(Some(KeptSettings {
        abridged: parts.join("; "),
        full,
    }))
}

/// Refuses the collection `name` if its schema has `differences` from the source's schema. With `--force-schema` the
/// differences cause only a warning. A dropped setting that only tunes the speed of the server never causes more than a
/// warning.
pub(in crate::receiver) fn refuse_schema_differences_unless_forced(
    session: &Session,
    rules: TargetRules,
    name: &CollectionName,
    differences: &[SettingDifference],
) -> Result<()> {
    let mut differences = differences.to_vec();
    if let Some(dropped) = SettingDifference::take_dropped_tuning_as_warning(&mut differences) {
        session.warn(&format!("collection `{name}`: {dropped}"));
    }
    if differences.is_empty() {
        return Ok(());
    }
    let list = describe_first_five_differences(&differences);
    let origin = rules.words.origin;
    if rules.force_schema {
        session.warn(&format!(
            "collection `{name}` differs from {origin}: {list}"
        ));
        return Ok(());
    }
    let only_extra_properties = differences.iter().all(|it| it.added_property().is_some());
    let message = format!("the schema of collection `{name}` differs from {origin}: {list}");
    let error = Error::new(Kind::Incompatible, message);
    Err(if !rules.merge {
        let hint =
            "pass --force-schema to continue anyway, or change the schema with --schema-patch";
        error
            .with_hint(hint)
            .advising(&[AdvisedOption::SchemaPatch])
    } else if only_extra_properties {
        let hint = "pass --on-conflict newer or skip to keep the values of these properties, \
                    or --force-schema to let overwritten objects lose them";
        error.with_hint(hint).advising(&[AdvisedOption::OnConflict])
    } else {
        let or_new = rules.words.new_target_alternative;
        error.with_hint(format!(
            "pass --force-schema to continue anyway, or {or_new}"
        ))
    })
}

/// Lists at most five differences between two schemas for a message, and counts the rest. If there are more, the least
/// deeply nested ones are shown, because one such as the type of an index explains many inner ones.
fn describe_first_five_differences(differences: &[SettingDifference]) -> String {
    describe_first_five_with(differences, Value::to_string)
}

/// Like [`describe_first_five_differences`], with the values as `show` writes them.
fn describe_first_five_with(
    differences: &[SettingDifference],
    show: fn(&Value) -> String,
) -> String {
    const SHOWN: usize = 5;
    let mut sorted = Vec::from_iter(differences);
    if sorted.len() > SHOWN {
        sorted.sort_by_key(|it| it.path.matches('/').count());
    }
    let mut parts = Vec::from_iter(sorted.iter().take(SHOWN).map(|it| it.describe(show)));
    if sorted.len() > SHOWN {
        parts.push(format!("and {} more", sorted.len() - SHOWN));
    }
    parts.join("; ")
}

/// All the differences between two schemas, joined with semicolons for a message.
fn describe_all_schema_differences(differences: &[SettingDifference]) -> String {
    let differences: Vec<String> = differences.iter().map(ToString::to_string).collect();
    differences.join("; ")
}

/// Refuses a merge if only one of the two schemas has multi-tenancy. Objects with a tenant need a collection with
/// tenants, and objects without one need a collection without.
fn check_same_multi_tenancy(
    words: RestoreOrCopyWording,
    name: &CollectionName,
    wanted: &Definition,
    found: &Definition,
) -> Result<()> {
    let origin = words.origin;
    let (has, lacks) = match (wanted.has_tenants()?, found.has_tenants()?) {
        (true, false) => (origin, format!("collection `{name}`")),
        (false, true) => (name.as_str(), origin.to_owned()),
        _ => return Ok(()),
    };
    Err(incompatible_error(
        format!("{has} has tenants and {lacks} has none"),
        words.new_target_hint,
    ))
}

impl Target<'_> {
    /// Checks that the job can merge into the existing collection with the schema `found`, adds the properties that it
    /// lacks, and returns its new schema. Safe to repeat.
    pub(in crate::receiver) async fn add_missing_properties(
        &self,
        found: Definition,
    ) -> Result<Definition> {
        self.check_added_property_types(&found)?;
        // The plan has already checked a file that lacks columns.
        let absent = AbsentColumns::default();
        let additions = check_schemas_can_merge(
            self.session,
            self.rules,
            &self.name,
            &self.definition,
            &found,
            &absent,
        )?;
        if let Some(settings) = describe_tolerated_schema_differences(&self.definition, &found)? {
            let name = &self.name;
            let origin = self.rules.words.origin;
            self.session.emit_note(&format!(
                "collection `{name}` keeps its settings, which differ from {origin}: {}",
                settings.abridged
            ));
        }
        if additions.is_empty() {
            return Ok(found);
        }

        self.session.warn(&format!(
            "collection `{}` lacks properties of {}, which are added: {}",
            self.name,
            self.rules.words.origin,
            additions.describe_names_and_types()
        ));

        // The names are recorded before any property is added, so that a later attempt still checks their types.
        let mut noted = PROPERTIES_BEING_ADDED
            .of(&self.folder.state()?)?
            .unwrap_or_default();
        for name in additions.names() {
            noted.push_str(name);
            noted.push('\n');
        }
        self.folder
            .update_state(|state| PROPERTIES_BEING_ADDED.set(state, &noted))?;
        for body in &additions.bodies {
            // If another client has added the property meanwhile, its type is checked below.
            self.client.add_property(&self.name, body).await?;
        }

        let Collection::Found(made) = self.client.collection(&self.name).await? else {
            return Err(self.concurrent_schema_change_error("was deleted"));
        };
        self.check_added_property_types(&made)?;
        if let Some(lacking) = MissingProperties::between_schemas(&self.definition, &made)?
            .types
            .first()
        {
            let what = format!("does not show property {}", describe_name_and_type(lacking));
            return Err(self.concurrent_schema_change_error(&what));
        }
        let expected = additions.add_to_schema(&found)?;
        let differences = definition_holds(&expected, &made)?;
        if !differences.is_empty() {
            self.session.warn(&format!(
                "the server created the added properties with differences: {}",
                describe_all_schema_differences(&differences)
            ));
        }
        Ok(made)
    }

    /// Adds properties to the target collection while the job is running, updates the schema in the collection's
    /// recorded identity, and returns the new schema. Safe to repeat.
    pub async fn add_properties_and_update_identity(
        &self,
        additions: &MissingProperties,
    ) -> Result<Definition> {
        self.guard.require_same_collection().await?;
        // After a crash the collection may have any subset of the new properties, so its schema cannot identify it.
        self.guard
            .update_and_save_marks(|marks| marks.definition = None)?;
        for body in &additions.bodies {
            self.client.add_property(&self.name, body).await?;
        }
        let made = self.fetch_current_schema().await?;
        self.guard
            .update_and_save_marks(|marks| marks.definition = Some(made.clone()))?;
        Ok(made)
    }

    /// Reads the present schema of the target collection from the server. Fails if the collection no longer exists.
    pub async fn fetch_current_schema(&self) -> Result<Definition> {
        match self.client.collection(&self.name).await? {
            Collection::Found(found) => Ok(found),
            _ => Err(Error::new(
                Kind::TargetRefused,
                format!("collection `{}` no longer exists", self.name),
            )),
        }
    }

    /// Fails if a property that this job has recorded as being added exists in the schema `found` with another type
    /// than the wanted one, which means that another program has created it.
    fn check_added_property_types(&self, found: &Definition) -> Result<()> {
        let noted = PROPERTIES_BEING_ADDED.of(&self.folder.state()?)?;
        let wanted = self.definition.properties()?;
        let there = found.properties()?;
        for name in noted.unwrap_or_default().lines() {
            let one = wanted.iter().find(|it| it.name == name);
            let two = there
                .iter()
                .find(|it| is_same_property_name(&it.name, name));
            if let (Some(one), Some(two)) = (one, two)
                && !has_same_data_type(one, two)
            {
                let what = format!(
                    "got property `{name}` with type {} instead of {}",
                    two.type_name(),
                    one.type_name()
                );
                return Err(self.concurrent_schema_change_error(&what));
            }
        }
        Ok(())
    }

    /// The error for a target collection that another program changed while the job added its missing properties.
    /// `what` says what has happened to the collection.
    fn concurrent_schema_change_error(&self, what: &str) -> Error {
        let words = format!(
            "collection `{}` {what} while its missing properties were added: \
             another program changes it",
            self.name
        );
        Error::new(Kind::TargetRefused, words)
            .with_no_object_written()
            .with_hint(format!(
                "stop the other program, or {}",
                self.rules.words.new_target_hint
            ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn among_many_differences_the_type_of_the_index_is_named() {
        let at = |path: &str| SettingDifference {
            path: path.to_owned(),
            one: 1.into(),
            two: 2.into(),
        };
        let mut all = vec![at("/vectorIndexConfig/bq/cache"); 6];
        all.push(at("/vectorIndexType"));
        let text = describe_first_five_differences(&all);
        assert!(
            text.starts_with("/vectorIndexType") && text.ends_with("; and 2 more"),
            "{text}"
        );
    }

    fn definition(properties: &str) -> Definition {
        let text = format!(r#"{{"class":"Article","properties":{properties}}}"#);
        Definition::parse(text).unwrap()
    }

    #[test]
    fn missing_properties_are_added_and_existing_ones_are_unchanged() {
        let wanted = definition(
            r#"[{"name":"title","dataType":["text"]},{"name":"Extra","dataType":["int"],"indexFilterable":false},
                {"name":"meta","dataType":["object"],"nestedProperties":[{"name":"a","dataType":["date"]}]}]"#,
        );
        for (found, expected) in [
            (
                r#"[{"name":"title","dataType":["text"]}]"#,
                "`Extra` (int), `meta` (object)",
            ),
            (
                r#"[{"name":"title","dataType":["int"]},{"name":"extra","dataType":["int"]}]"#,
                "`meta` (object)",
            ),
            ("null", "`title` (text), `Extra` (int), `meta` (object)"),
        ] {
            let found = definition(found);
            let additions = MissingProperties::between_schemas(&wanted, &found).unwrap();
            assert_eq!(additions.describe_names_and_types(), expected);
            let whole = additions.add_to_schema(&found).unwrap();
            assert!(
                MissingProperties::between_schemas(&wanted, &whole)
                    .unwrap()
                    .is_empty()
            );
            let value = whole.value().unwrap();
            let last = value["properties"]
                .as_array()
                .unwrap()
                .last()
                .unwrap()
                .clone();
            assert_eq!(last["nestedProperties"][0]["dataType"][0], "date");
        }
    }

    #[test]
    fn nested_types_are_equal_only_if_all_members_are() {
        let of = |text: &str| {
            definition(&format!("[{text}]"))
                .properties()
                .unwrap()
                .remove(0)
        };
        let one = of(
            r#"{"name":"m","dataType":["object"],"nestedProperties":[{"name":"a","dataType":["string"]}]}"#,
        );
        for (other, expected) in [
            (
                r#"{"name":"m","dataType":["object"],"nestedProperties":[{"name":"a","dataType":["text"]}]}"#,
                true,
            ),
            (
                r#"{"name":"m","dataType":["object"],"nestedProperties":[{"name":"a","dataType":["date"]}]}"#,
                false,
            ),
            (
                r#"{"name":"m","dataType":["object"],"nestedProperties":[{"name":"a","dataType":["text"]},{"name":"b","dataType":["text"]}]}"#,
                false,
            ),
            (r#"{"name":"m","dataType":["text"]}"#, false),
        ] {
            assert_eq!(has_same_data_type(&one, &of(other)), expected, "{other}");
        }
    }
}
