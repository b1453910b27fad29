//! Finds the settings that have changed in a source, and decides what a sync does about each.
//!
//! The standby gets stop words, BM25 settings and a time to live that deletes less. Any other change that gives queries
//! other answers makes every sync incomplete, until both ends agree. The rest, such as the tuning of an index, causes
//! one warning. What the user's flags or patch set in the standby stays. `apply/settings.rs` sends the requests.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::archive::vector_hashes::indexed_vectors;
use crate::commands::copy::sync::time_to_live::TimeToLive;
use crate::error::Result;
use crate::model::{Definition, set_member};
use crate::receiver::MissingProperties;
use crate::weaviate::{
    Capability, SettingDifference, definition_holds, definitions_match, with_properties,
};

/// A schema with the stop words and the BM25 settings that a server chooses by itself.
const KEYWORD_DEFAULTS: &str = r#"{"class":"A","invertedIndexConfig":{"bm25":{"b":0.75,"k1":1.2},"stopwords":{"preset":"en"}}}"#;

/// Settings that a sync can change in a standby, with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SettingGroup {
    TimeToLive,
    StopWords,
    Bm25,
}

impl SettingGroup {
    const ALL: [SettingGroup; 3] = [Self::TimeToLive, Self::StopWords, Self::Bm25];

    /// The name of the group in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::TimeToLive => "time to live",
            Self::StopWords => "stop words",
            Self::Bm25 => "BM25 settings",
        }
    }

    /// The JSON pointers to its settings.
    fn pointers(self) -> &'static [&'static str] {
        match self {
            Self::TimeToLive => &["/objectTtlConfig"],
            Self::StopWords => &[
                "/invertedIndexConfig/stopwords",
                "/invertedIndexConfig/stopwordPresets",
            ],
            Self::Bm25 => &["/invertedIndexConfig/bm25"],
        }
    }

    fn contains(self, path: &str) -> bool {
        self.pointers().iter().any(|it| is_within(path, it))
    }

    /// Returns the first of its settings in which the two schemas differ.
    fn first_difference(
        self,
        one: &Definition,
        two: &Definition,
    ) -> Result<Option<SettingDifference>> {
        // A time to live that is off keeps its other settings.
        if self == Self::TimeToLive && TimeToLive::of(one)? == TimeToLive::of(two)? {
            return Ok(None);
        }
        let mut all = definitions_match(one, two)?.into_iter();
        Ok(all.find(|it| self.contains(&it.path)))
    }

    /// Returns the first of its settings that the `standby` does not have as `wanted`.
    pub fn first_lacking_setting(
        self,
        wanted: &Definition,
        standby: &Definition,
    ) -> Result<Option<SettingDifference>> {
        // A patch may remove the stop words or the BM25 settings, and the server then chooses them.
        let value = wanted.value()?;
        let is_unset = |it: &&str| value.pointer(it).is_none_or(Value::is_null);
        if self != Self::TimeToLive && self.pointers().iter().all(is_unset) {
            return Ok(None);
        }
        self.first_difference(wanted, standby)
    }

    /// Returns the schema of the `standby` with the `wanted` settings of this group.
    pub fn apply_to_schema(self, wanted: &Definition, standby: &Definition) -> Result<Value> {
        let wanted = wanted.value()?;
        let mut schema = standby.value()?;
        for pointer in self.pointers() {
            let value = wanted.pointer(pointer);
            if value.is_some() || schema.pointer(pointer).is_some() {
                let path = Vec::from_iter(pointer.split('/').skip(1));
                set_member(&mut schema, &path, value.cloned().unwrap_or_default())?;
            }
        }
        Ok(schema)
    }
}

/// A setting in which a standby differs from its source, so that it gives other answers or deletes other objects.
#[derive(Debug)]
pub(super) struct LackingSetting {
    /// Its first value is the source's, and its second the standby's.
    pub difference: SettingDifference,
    pub remedy: SettingRemedy,
}

/// How a standby gets a setting that it lacks.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SettingRemedy {
    /// The sync sends it.
    Send(SettingGroup),
    /// The user must act. The text says why and how.
    Manual(String),
}

impl LackingSetting {
    fn manual(difference: SettingDifference, advice: &str) -> Self {
        let remedy = SettingRemedy::Manual(advice.to_owned());
        LackingSetting { difference, remedy }
    }

    /// The path of the setting and its values at both ends.
    pub fn describe(&self) -> String {
        let SettingDifference { path, one, two } = &self.difference;
        format!("{path} is {one} in the source and {two} in the standby")
    }
}

/// The schemas from which a sync decides about settings. All have the standby's names of properties.
pub(super) struct Schemas<'a> {
    /// The source's schema as the standby's record has it.
    pub recorded: &'a Definition,
    pub source: &'a Definition,
    /// The source's schema with the user's changes, as a new standby would get it.
    pub wanted: &'a Definition,
    pub standby: &'a Definition,
    /// True if a sync of the standby has been completed before.
    pub was_synced: bool,
}

/// What a sync does about the settings of one standby.
pub(super) struct SettingChanges {
    /// The source's schema with the user's changes.
    pub wanted: Definition,
    pub lacking: Vec<LackingSetting>,
    /// The first setting that has changed since the last sync, and that the standby does not need.
    pub ignored: Option<SettingDifference>,
}

impl SettingChanges {
    /// Compares the schemas. `pending` has the paths of the settings that the standby lacked after the last sync, and
    /// is `None` if those are unknown.
    pub fn find(schemas: &Schemas<'_>, pending: Option<&BTreeSet<String>>) -> Result<Self> {
        let mut lacking = Vec::new();
        for group in SettingGroup::ALL {
            lacking.extend(schemas.lacking_setting_of(group, pending)?);
        }

        let mut changed = schemas.changed_source_settings()?;
        changed.retain(|it| !is_in_a_group(&it.path));
        let serious = changed.iter().filter(|it| changes_answers(&reversed(it)));
        let earlier = pending.into_iter().flatten();
        let paths = Vec::from_iter(serious.map(|it| &it.path).chain(earlier));
        for difference in definition_holds(schemas.wanted, schemas.standby)? {
            if !is_in_a_group(&difference.path)
                && changes_answers(&difference)
                && paths.iter().any(|it| overlaps(it, &difference.path))
            {
                let advice = "change it in the standby too, or create a new standby";
                lacking.push(LackingSetting::manual(difference, advice));
            }
        }

        let is_lacking = |path: &str| lacking.iter().any(|it| overlaps(&it.difference.path, path));
        let dropped = schemas.paths_of_vectors_dropped_at_both_ends()?;
        changed.retain(|it| !dropped.iter().any(|path| overlaps(path, &it.path)));
        Ok(SettingChanges {
            ignored: changed.into_iter().find(|it| !is_lacking(&it.path)),
            wanted: schemas.wanted.clone(),
            lacking,
        })
    }

    /// The paths of the settings that the standby lacks.
    pub fn lacking_paths(&self) -> BTreeSet<String> {
        let paths = self.lacking.iter().map(|it| it.difference.path.clone());
        paths.collect()
    }

    /// True if the standby lacks a time to live that the sync must not send.
    pub fn holds_back_time_to_live(&self) -> bool {
        self.lacking.iter().any(|it| {
            SettingGroup::TimeToLive.contains(&it.difference.path)
                && matches!(it.remedy, SettingRemedy::Manual(_))
        })
    }
}

impl Schemas<'_> {
    /// The paths of the recorded vectors that neither the source nor the standby still indexes.
    fn paths_of_vectors_dropped_at_both_ends(&self) -> Result<Vec<String>> {
        let kept = [
            indexed_vectors(self.source)?,
            indexed_vectors(self.standby)?,
        ]
        .concat();
        let recorded = self.recorded.vectors()?.named.into_iter();
        let dropped = recorded.filter(|name| !kept.contains(name));
        Ok(dropped
            .map(|name| format!("/vectorConfig/{name}"))
            .collect())
    }

    /// Returns the first setting of the group that the standby should have and lacks. One that was changed only in the
    /// standby stays, unless the standby then deletes objects that the source keeps.
    fn lacking_setting_of(
        &self,
        group: SettingGroup,
        pending: Option<&BTreeSet<String>>,
    ) -> Result<Option<LackingSetting>> {
        let Some(difference) = group.first_lacking_setting(self.wanted, self.standby)? else {
            return Ok(None);
        };
        let was_lacking = match pending {
            Some(paths) => paths.iter().any(|it| group.contains(it)),
            None if self.may_be_standbys_own(group)? => false,
            None => group.first_difference(self.source, self.wanted)?.is_none(),
        };
        let has_changed = group
            .first_difference(self.recorded, self.source)?
            .is_some();
        let is_due = was_lacking || has_changed;
        let remedy = SettingRemedy::Send(group);
        if group != SettingGroup::TimeToLive {
            return Ok(is_due.then_some(LackingSetting { difference, remedy }));
        }

        let wanted = TimeToLive::of(self.wanted)?;
        let own = TimeToLive::of(self.standby)?;
        if wanted.deletes_less_than(&own) {
            return Ok(Some(LackingSetting { difference, remedy }));
        }
        let advice = "a sync only makes a time to live longer or turns it off; \
            undo the change in the source, or make it in the standby too";
        let must_agree = is_due || !own.keeps_as_long_as(&wanted);
        Ok(must_agree.then(|| LackingSetting::manual(difference, advice)))
    }

    /// True if the user may have given the standby its stop words or BM25 settings. The record of an earlier release
    /// does not show which end has changed, so only the server's defaults count as nobody's choice.
    fn may_be_standbys_own(&self, group: SettingGroup) -> Result<bool> {
        if !self.was_synced || group == SettingGroup::TimeToLive {
            return Ok(false);
        }
        let defaults = Definition::parse(KEYWORD_DEFAULTS.to_owned())?;
        Ok(group.first_difference(&defaults, self.standby)?.is_some())
    }

    /// Returns the settings of the source, and of the properties that both ends have, that have changed since the last
    /// sync. Each has the old value first.
    fn changed_source_settings(&self) -> Result<Vec<SettingDifference>> {
        let names = |it: &Definition| {
            it.properties()
                .map(|all| BTreeSet::from_iter(all.into_iter().map(|it| it.name)))
        };
        let common = &names(self.source)? & &names(self.standby)?;
        // For a property that was added later, the standby shows the settings that the source had at first.
        let before = MissingProperties::between_schemas(self.standby, self.recorded)?
            .add_to_schema(self.recorded)?;
        let before = with_properties(&before, &common)?;
        let now = with_properties(self.source, &common)?;

        let mut changed = definition_holds(&before, &now)?;
        // An upgrade of the server adds settings, too, so a new one counts only if it is known to matter.
        changed.extend(
            definitions_match(&before, &now)?
                .into_iter()
                .filter(SettingDifference::is_new_and_changes_results),
        );
        changed.retain(|it| {
            it.added_property().is_none()
                && !it.path.contains("/dataType")
                && !it.is_dropped_tuning()
        });
        Ok(changed)
    }
}

/// Returns the `schema` without the time to live and the stop word presets, where a server of this `version` has no such
/// setting.
pub(super) fn without_unsupported_settings(
    schema: &Definition,
    version: &str,
) -> Result<Definition> {
    let mut value = schema.value()?;
    for (needed, pointer) in [
        (Capability::TimeToLive, "/objectTtlConfig"),
        (
            Capability::StopwordPresets,
            "/invertedIndexConfig/stopwordPresets",
        ),
    ] {
        if !needed.is_in(version)
            && let Some(setting) = value.pointer_mut(pointer)
        {
            *setting = Value::Null;
        }
    }
    Definition::parse(value.to_string())
}

/// True if a standby with the second value may answer queries otherwise than a source with the first. Each site may
/// reach a model at its own address, and a vectorizer that only the standby has answers more queries.
fn changes_answers(difference: &SettingDifference) -> bool {
    let SettingDifference { path, one, .. } = difference;
    let name = path.rsplit('/').next().unwrap_or_default().to_lowercase();
    let is_address = name.ends_with("url") || name.ends_with("endpoint");
    let is_further_vectorizer = path == "/vectorizer" && one == "none";
    !(difference.keeps_meaning_of_objects() || is_address || is_further_vectorizer)
}

fn reversed(difference: &SettingDifference) -> SettingDifference {
    SettingDifference {
        path: difference.path.clone(),
        one: difference.two.clone(),
        two: difference.one.clone(),
    }
}

fn is_in_a_group(path: &str) -> bool {
    SettingGroup::ALL.iter().any(|it| it.contains(path))
}

/// True if the JSON pointer `path` leads to the member at `outer`, or into it.
fn is_within(path: &str, outer: &str) -> bool {
    path.strip_prefix(outer)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn overlaps(one: &str, two: &str) -> bool {
    is_within(one, two) || is_within(two, one)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::commands::copy::sync::time_to_live::tests::expiring;

    /// The changes for a standby without a patch, which lacked nothing after the last sync.
    fn changes([recorded, source, standby]: [&Definition; 3]) -> SettingChanges {
        let schemas = Schemas {
            recorded,
            source,
            wanted: source,
            standby,
            was_synced: true,
        };
        SettingChanges::find(&schemas, Some(&BTreeSet::new())).unwrap()
    }

    fn outcome(changes: &SettingChanges) -> &'static str {
        match changes.lacking.first().map(|it| &it.remedy) {
            Some(SettingRemedy::Send(_)) => "sent",
            Some(SettingRemedy::Manual(_)) => "incomplete",
            None if changes.ignored.is_some() => "warning",
            None => "nothing",
        }
    }

    #[test]
    fn only_a_time_to_live_that_deletes_less_is_sent() {
        for (recorded, source, standby, expected) in [
            (60, ("seen", 60), 60, "nothing"),
            (60, ("seen", 90), 60, "sent"),
            (60, ("seen", 0), 60, "sent"),
            (90, ("seen", 90), 60, "sent"),
            (60, ("seen", 30), 60, "incomplete"),
            (0, ("seen", 30), 0, "incomplete"),
            (60, ("made", 90), 60, "incomplete"),
            (60, ("seen", 30), 30, "nothing"),
            (60, ("seen", 60), 90, "nothing"),
            (0, ("made", 0), 0, "nothing"),
        ] {
            let (field, seconds) = source;
            let found = changes([
                &expiring("seen", recorded),
                &expiring(field, seconds),
                &expiring("seen", standby),
            ]);
            assert_eq!(outcome(&found), expected, "{recorded} {source:?} {standby}");
        }
    }

    #[test]
    fn a_standby_does_not_lack_a_setting_that_was_dropped_for_its_server() {
        let source = json!({
            "class": "A",
            "objectTtlConfig": {"enabled": true, "deleteOn": "seen", "defaultTtl": 60},
            "invertedIndexConfig": {"stopwords": {"preset": "en"}, "stopwordPresets": {"x": ["y"]}},
        });
        let standby = json!({"class": "A", "invertedIndexConfig": {"stopwords": {"preset": "en"}}});
        let [source, standby] =
            [source, standby].map(|it| Definition::parse(it.to_string()).unwrap());
        for (version, expected) in [("1.30.23", 0), ("1.36.0", 1), ("1.39.0", 2)] {
            let schemas = Schemas {
                recorded: &source,
                source: &source,
                wanted: &without_unsupported_settings(&source, version).unwrap(),
                standby: &standby,
                was_synced: false,
            };
            let found = SettingChanges::find(&schemas, None).unwrap();
            assert_eq!(found.lacking.len(), expected, "{version}");
        }
    }

    #[test]
    fn a_changed_setting_is_sent_or_reported_if_it_changes_answers() {
        let schema = json!({
            "class": "A", "vectorizer": "text2vec-ollama",
            "moduleConfig": {"text2vec-ollama": {"model": "a", "apiEndpoint": "a"}},
            "invertedIndexConfig": {"bm25": {"b": 0.75}, "stopwords": {"preset": "en"}},
            "vectorIndexConfig": {"distance": "cosine", "ef": 64},
        });
        let old = Definition::parse(schema.to_string()).unwrap();
        for (path, value, expected) in [
            ("invertedIndexConfig/bm25/b", json!(0.5), "sent"),
            (
                "invertedIndexConfig/stopwords/additions",
                json!(["x"]),
                "sent",
            ),
            (
                "invertedIndexConfig/stopwordPresets",
                json!({"x": ["y"]}),
                "sent",
            ),
            (
                "invertedIndexConfig/indexNullState",
                json!(true),
                "incomplete",
            ),
            ("vectorIndexConfig/distance", json!("dot"), "incomplete"),
            (
                "moduleConfig/text2vec-ollama/model",
                json!("b"),
                "incomplete",
            ),
            (
                "moduleConfig/text2vec-ollama/apiEndpoint",
                json!("b"),
                "warning",
            ),
            ("vectorIndexConfig/ef", json!(128), "warning"),
            ("vectorIndexConfig/skip", json!(false), "nothing"),
            (
                "moduleConfig/text2vec-ollama/newDefault",
                json!(1),
                "nothing",
            ),
        ] {
            let mut new = schema.clone();
            set_member(&mut new, &Vec::from_iter(path.split('/')), value).unwrap();
            let new = Definition::parse(new.to_string()).unwrap();
            assert_eq!(outcome(&changes([&old, &new, &old])), expected, "{path}");
            // A change of the standby alone is the user's choice.
            assert_eq!(outcome(&changes([&old, &old, &new])), "nothing", "{path}");
        }
    }

    fn with(properties: &[(&str, bool)]) -> Definition {
        let all = properties
            .iter()
            .map(|(name, is_indexed)| json!({"name": name, "dataType": ["text"], "indexFilterable": is_indexed}));
        Definition::parse(json!({"class": "A", "properties": Vec::from_iter(all)}).to_string())
            .unwrap()
    }

    #[test]
    fn a_changed_index_counts_only_for_the_properties_of_the_standby() {
        let first = with(&[("old", true), ("unselected", true)]);
        let standby = with(&[("old", true), ("later", true)]);
        for (changed, counts) in [
            ("old", true),
            ("later", true),
            ("unselected", false),
            ("new", false),
        ] {
            let source = with(&["old", "later", "unselected", "new"].map(|it| (it, it != changed)));
            let found = changes([&first, &source, &standby]).ignored;
            assert_eq!(
                found.map(|it| it.path),
                counts.then(|| format!("/properties/{changed}/indexFilterable"))
            );
        }
    }
}
