//! Decides whether a job continues in a target whose schema has changed.
//!
//! A changed schema stops a job for two reasons: the collection may be another one, or the job's objects may no longer
//! fit it. Shards or witnesses answer the first, and the rules of a `skip` merge the second. Without such proof every
//! change stops the job, because nothing else protects a collection with tenants that has no objects yet.
//!
//! The identity check itself knows no tolerance. A job that gets a *No* from it examines the change here, and records
//! an accepted schema in its marks.

use super::{IdentityMarks, IsSameCollection, Proof, identify_collection};
use crate::error::Result;
use crate::model::{CollectionName, Definition};
use crate::retry::Policy;
use crate::weaviate::{
    Client, Collection, SettingDifference, abridged, definition_holds, definitions_match,
};

/// The greatest number of differences that a note names.
const MAX_NAMED: usize = 5;

/// The changes of its schema that a job accepts in a collection which shards or witnesses identify.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SchemaTolerance {
    /// The settings that may differ in a merge. This is for a job that overwrites objects, and would so erase new
    /// vectors and the values of new properties.
    Settings,
    /// Also new vectors and properties, but no nested ones. The server adds those for the objects of a copy, with
    /// guessed types, if the source has gained them.
    TopLevelAdditions,
    /// Also new nested properties.
    Additions,
    /// Any change. This is for work that writes no objects, such as undoing a temporary change.
    Everything,
}

/// The differences between the schema that a job has `recorded` and the one `found` now, without those that an upgrade
/// of the server may have made.
pub(super) fn changed_settings(
    recorded: &Definition,
    found: &Definition,
) -> Result<Vec<SettingDifference>> {
    let mut differences = definitions_match(recorded, found)?;
    differences.retain(|it| !it.may_come_from_upgrade());
    Ok(differences)
}

/// The reason for the user why a job does not take the collection `name` with this `change` of its schema.
pub(super) fn changed_schema_reason(name: &CollectionName, change: &str) -> String {
    format!("the schema of collection `{name}` was changed: {change}")
}

/// How the schema of a collection differs from the one that a job has recorded.
pub(crate) struct SchemaChange {
    found: Definition,
    /// The first difference for which a `skip` merge needs `--force-schema`.
    unmergeable: Option<SettingDifference>,
    /// The new properties, except for a job whose marks allow them. A nested one is named by its path.
    new_properties: Vec<String>,
    new_vectors: Vec<String>,
    /// The first new vector that a module would compute for the job's objects, which may cost money.
    computed_vector: Option<String>,
    /// True if only the new schema has a time to live. A merge does not see that if its source lacks the setting.
    has_new_time_to_live: bool,
    /// True if only one of the two schemas has tenants.
    has_other_tenancy: bool,
    /// A phrase for each difference.
    phrases: Vec<String>,
}

impl SchemaChange {
    /// Compares the schema `found` with the one in `marks`. `None` if the job has recorded no schema.
    pub fn between(marks: &IdentityMarks, found: Definition) -> Result<Option<Self>> {
        let Some(recorded) = &marks.definition else {
            return Ok(None);
        };
        let differences = changed_settings(recorded, &found)?;
        let mut new_properties =
            Vec::from_iter(differences.iter().filter_map(|it| it.added_property()));
        new_properties.retain(|_| !marks.may_gain_properties);

        let old_vectors = recorded.vectors()?.named;
        let mut new_vectors = found.vectors()?.named;
        new_vectors.retain(|name| !old_vectors.contains(name));
        let computed = found.computed_vectors()?;

        let others = differences.iter().filter(|it| !it.adds_named_vectors());
        let mut phrases = Vec::from_iter(new_vectors.iter().map(|it| further_vector(it)));
        phrases.extend(others.map(|it| it.describe(abridged)));

        let is_unmergeable = |it: &SettingDifference| {
            !(it.keeps_meaning_of_objects()
                || it.is_dropped_tuning()
                || it.added_property().is_some())
        };
        let mut held = definition_holds(recorded, &found)?.into_iter();
        Ok(Some(SchemaChange {
            unmergeable: held.find(is_unmergeable),
            computed_vector: (new_vectors.iter().find(|it| computed.contains(*it))).cloned(),
            has_new_time_to_live: found.has_ttl()? && !recorded.has_ttl()?,
            has_other_tenancy: recorded.has_tenants()? != found.has_tenants()?,
            new_properties,
            new_vectors,
            phrases,
            found,
        }))
    }

    /// Compares the present schema of the collection `name` with the one in `marks`, without retries. `None` if there
    /// is no such collection, or if the job has recorded no schema.
    pub async fn fetch(
        client: &Client,
        name: &CollectionName,
        marks: &IdentityMarks,
    ) -> Result<Option<Self>> {
        if marks.definition.is_none() {
            return Ok(None);
        }
        match client.collection(name).await? {
            Collection::Found(found) => SchemaChange::between(marks, found),
            Collection::Missing | Collection::Alias(_) => Ok(None),
        }
    }

    /// The first difference that stops a job with this `tolerance` even in its own collection, as a phrase.
    pub fn first_obstacle(&self, tolerance: SchemaTolerance) -> Option<String> {
        if tolerance == SchemaTolerance::Everything {
            return None;
        }
        if let Some(difference) = &self.unmergeable {
            return Some(difference.describe(abridged));
        }
        if self.has_new_time_to_live {
            return Some("it has got a time to live, which deletes objects".to_owned());
        }
        if let Some(name) = &self.computed_vector {
            return Some(format!("{}, which a module computes", further_vector(name)));
        }
        if let Some(name) = self.new_vectors.first()
            && tolerance == SchemaTolerance::Settings
        {
            return Some(format!(
                "{}, which overwritten objects would lose",
                further_vector(name)
            ));
        }
        let is_refused = |path: &&String| match tolerance {
            SchemaTolerance::Settings => true,
            SchemaTolerance::TopLevelAdditions => path.contains('.'),
            SchemaTolerance::Additions | SchemaTolerance::Everything => false,
        };
        let name = self.new_properties.iter().find(is_refused)?;
        Some(format!("it has the further property `{name}`"))
    }

    /// Decides whether a job with this `tolerance` may take the collection `name` for its own. `evidence` is the result
    /// of an identity check that has ignored the schema, and that has begun after this schema was read.
    pub fn judge(
        &self,
        name: &CollectionName,
        tolerance: SchemaTolerance,
        evidence: &IsSameCollection,
    ) -> IsSameCollection {
        let change = match (evidence, self.first_obstacle(tolerance)) {
            (IsSameCollection::No(_), _) => return evidence.clone(),
            (_, Some(obstacle)) => obstacle,
            (IsSameCollection::Yes(Proof::Shards | Proof::Witness), None) => {
                return evidence.clone();
            }
            (_, None) => format!(
                "{}, and nothing proves that it is the same collection",
                self.describe()
            ),
        };
        IsSameCollection::No(changed_schema_reason(name, &change))
    }

    /// The flags, each after a space, that a `skip` merge needs because of this change. `None` if no merge is possible.
    pub(super) fn further_merge_flags(&self) -> Option<String> {
        if self.has_other_tenancy {
            return None;
        }
        let mut flags = String::new();
        if self.unmergeable.is_some() {
            flags += " --force-schema";
        }
        if self.computed_vector.is_some() {
            flags += " --revectorize";
        }
        Some(flags)
    }

    /// Names the first differences, and counts the others.
    fn describe(&self) -> String {
        let mut named = Vec::from_iter(self.phrases.iter().take(MAX_NAMED).cloned());
        if self.phrases.len() > MAX_NAMED {
            named.push(format!("and {} more", self.phrases.len() - MAX_NAMED));
        }
        named.join("; ")
    }
}

fn further_vector(name: &str) -> String {
    format!("it has the further vector `{name}`")
}

impl IdentityMarks {
    /// The first difference between the schema `found` and the recorded one, unless the job has accepted `found`.
    pub(super) fn first_unaccepted_change(
        &self,
        found: &Definition,
    ) -> Result<Option<SettingDifference>> {
        let first_change = |known: &Definition| -> Result<_> {
            let mut all = changed_settings(known, found)?.into_iter();
            Ok(all.find(|it| !(self.may_gain_properties && it.added_property().is_some())))
        };
        let Some(recorded) = &self.definition else {
            return Ok(None);
        };
        if let Some(accepted) = &self.accepted
            && first_change(&accepted.definition)?.is_none()
        {
            return Ok(None);
        }
        first_change(recorded)
    }

    /// Returns these marks without their schema, for an identity check by shards and witnesses alone.
    pub fn without_schema(&self) -> IdentityMarks {
        let mut marks = self.clone();
        marks.definition = None;
        marks
    }

    /// Lets later identity checks pass with the changed schema. The caller has [judged](SchemaChange::judge) it.
    pub fn accept_schema(&mut self, change: &SchemaChange) {
        self.accepted = Some(super::marks::AcceptedSchema {
            definition: change.found.clone(),
            changes: change.describe(),
        });
    }

    /// Forgets an accepted schema that is beyond this `tolerance`, because the job has got flags that let it overwrite.
    pub fn forget_schema_beyond(&mut self, tolerance: SchemaTolerance) -> Result<()> {
        if let Some(accepted) = &self.accepted
            && let Some(change) = SchemaChange::between(self, accepted.definition.clone())?
            && change.first_obstacle(tolerance).is_some()
        {
            self.accepted = None;
        }
        Ok(())
    }

    /// The note for the result of a job that has accepted a changed schema.
    pub fn changed_schema_note(&self) -> Option<String> {
        let changes = &self.accepted.as_ref()?.changes;
        (!changes.is_empty()).then(|| format!("the schema was changed during the job: {changes}"))
    }
}

/// Decides like [`identify_collection`], but accepts a change of the schema within this `tolerance` if shards or
/// witnesses identify the collection. It records nothing.
pub(crate) async fn identify_despite_schema_change(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
    tolerance: SchemaTolerance,
) -> Result<IsSameCollection> {
    let same = identify_collection(policy, client, name, marks).await?;
    if !matches!(same, IsSameCollection::No(_)) {
        return Ok(same);
    }
    let fetch = || SchemaChange::fetch(client, name, marks);
    let Some(change) = policy.run("check the collection", fetch).await? else {
        return Ok(same);
    };
    let marks = marks.without_schema();
    let evidence = Box::pin(identify_collection(policy, client, name, &marks)).await?;
    Ok(change.judge(name, tolerance, &evidence))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::SchemaTolerance::{Additions, Everything, Settings, TopLevelAdditions};
    use super::*;
    use crate::live::identity::IdentityDoubt;

    fn schema(edit: impl FnOnce(&mut Value)) -> Definition {
        let mut value = json!({
            "class": "Doc",
            "vectorizer": "none",
            "vectorIndexType": "hnsw",
            "vectorIndexConfig": {"ef": -1, "distance": "cosine", "bq": {"enabled": false}},
            "properties": [
                {"name": "title", "dataType": ["text"], "indexFilterable": true},
                {"name": "meta", "dataType": ["object"], "nestedProperties": [{"name": "a", "dataType": ["int"]}]},
            ],
        });
        edit(&mut value);
        Definition::parse(value.to_string()).unwrap()
    }

    fn marks() -> IdentityMarks {
        let mut marks = IdentityMarks::default();
        marks.definition = Some(schema(|_| ()));
        marks
    }

    fn change_to(found: Definition) -> SchemaChange {
        SchemaChange::between(&marks(), found).unwrap().unwrap()
    }

    fn add_to(list: &mut Value) {
        let property = json!({"name": "lang", "dataType": ["text"]});
        list.as_array_mut().unwrap().push(property);
    }

    fn add_vector(schema: &mut Value, module: &str) {
        schema["vectorConfig"] = json!({"new": {"vectorizer": {module: {}}}});
    }

    #[test]
    fn each_change_needs_its_tolerance_and_its_flags_in_a_merge() {
        type Edit = fn(&mut Value);
        let cases: [(Edit, SchemaTolerance, Option<&str>); 11] = [
            (
                |it| it["vectorIndexConfig"]["ef"] = 64.into(),
                Settings,
                Some(""),
            ),
            (
                |it| it["vectorIndexConfig"]["rq"] = json!({"enabled": true}),
                Settings,
                Some(""),
            ),
            (
                |it| {
                    it["description"] = "ours".into();
                    it["objectTtlConfig"] = json!({"enabled": false});
                },
                Settings,
                Some(""),
            ),
            (
                |it| it["objectTtlConfig"] = json!({"enabled": true, "deleteOn": "until"}),
                Everything,
                Some(""),
            ),
            (
                |it| add_to(&mut it["properties"]),
                TopLevelAdditions,
                Some(""),
            ),
            (|it| add_vector(it, "none"), TopLevelAdditions, Some("")),
            (
                |it| add_to(&mut it["properties"][1]["nestedProperties"]),
                Additions,
                Some(""),
            ),
            (
                |it| add_vector(it, "text2vec-cohere"),
                Everything,
                Some(" --revectorize"),
            ),
            (
                |it| it["properties"][0]["indexFilterable"] = false.into(),
                Everything,
                Some(" --force-schema"),
            ),
            (
                |it| drop(it["properties"].as_array_mut().unwrap().pop()),
                Everything,
                Some(" --force-schema"),
            ),
            (
                |it| {
                    it["vectorIndexConfig"]["distance"] = "dot".into();
                    it["multiTenancyConfig"] = json!({"enabled": true});
                },
                Everything,
                None,
            ),
        ];
        for (edit, needed, flags) in cases {
            let found = schema(edit);
            assert!(marks().first_unaccepted_change(&found).unwrap().is_some());
            let change = change_to(found);
            let what = change.describe();
            for tolerance in [Settings, TopLevelAdditions, Additions, Everything] {
                let is_stopped = change.first_obstacle(tolerance).is_some();
                assert_eq!(is_stopped, tolerance < needed, "{what}: {tolerance:?}");
            }
            assert_eq!(change.further_merge_flags().as_deref(), flags, "{what}");
        }
    }

    #[test]
    fn only_shards_and_witnesses_let_a_change_pass() {
        let name = CollectionName::parse("Doc").unwrap();
        let change = change_to(schema(|it| add_to(&mut it["properties"])));
        for (evidence, passes) in [
            (IsSameCollection::Yes(Proof::Shards), true),
            (IsSameCollection::Yes(Proof::Witness), true),
            (IsSameCollection::Yes(Proof::Emptied), false),
            (IsSameCollection::No("re-created".to_owned()), false),
            (
                IsSameCollection::Unknown(IdentityDoubt::NoMarks(name.clone())),
                false,
            ),
        ] {
            let verdict = change.judge(&name, Everything, &evidence);
            assert_eq!(verdict.is_proven(), passes, "{evidence:?}");
            assert_eq!(matches!(verdict, IsSameCollection::No(_)), !passes);
        }
    }

    #[test]
    fn the_settings_that_an_upgrade_adds_are_no_change() {
        let upgraded = schema(|it| {
            it["vectorIndexConfig"]["bq"]["rescoreFactor"] = (-1).into();
            it["vectorIndexConfig"]["rq"] = json!({"enabled": false, "bits": 8});
        });
        assert_eq!(marks().first_unaccepted_change(&upgraded).unwrap(), None);
        let described = schema(|it| it["description"] = "ours".into());
        assert!((marks().first_unaccepted_change(&described).unwrap()).is_some());
    }

    #[test]
    fn an_accepted_schema_passes_until_the_job_may_overwrite() {
        let found = schema(|it| add_vector(it, "none"));
        let mut marks = marks();
        marks.accept_schema(&change_to(found.clone()));
        let mut marks = IdentityMarks::parse(&marks.to_json().unwrap()).unwrap();
        assert_eq!(
            marks.changed_schema_note().unwrap(),
            "the schema was changed during the job: it has the further vector `new`"
        );
        for (tolerance, passes) in [(TopLevelAdditions, true), (Settings, false)] {
            marks.forget_schema_beyond(tolerance).unwrap();
            let change = marks.first_unaccepted_change(&found).unwrap();
            assert_eq!(change.is_none(), passes, "{tolerance:?}");
        }
    }
}
