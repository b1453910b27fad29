//! `[profile.NAME.backup]`: its keys, and the values that each may have. A key has the name of its flag.

use std::collections::BTreeMap;

use clap::ValueEnum as _;
use toml::Value;

use super::Origin;
use crate::cli::flags::backup::Format;
use crate::cli::flags::{Environment, values, variable_name_for_flag};

/// The type of value that a key of the backup table accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueType {
    Place,
    Text,
    List,
    Switch,
    Count,
    Time,
    Format,
}

pub(super) const KEYS: [(&str, ValueType); 26] = [
    ("output", ValueType::Place),
    ("collections", ValueType::List),
    ("exclude", ValueType::List),
    ("cluster_label", ValueType::Text),
    ("format", ValueType::Format),
    ("differential", ValueType::Switch),
    ("full_every", ValueType::Time),
    ("activate_tenants", ValueType::Switch),
    ("activate_every", ValueType::Time),
    ("skip_inactive", ValueType::Switch),
    ("with_access", ValueType::Switch),
    ("verify", ValueType::Switch),
    ("resume", ValueType::Switch),
    ("resume_within", ValueType::Time),
    ("metrics_file", ValueType::Place),
    ("keep_last", ValueType::Count),
    ("keep_daily", ValueType::Count),
    ("keep_weekly", ValueType::Count),
    ("keep_monthly", ValueType::Count),
    ("keep_yearly", ValueType::Count),
    ("keep_within", ValueType::Time),
    ("keep_tags", ValueType::List),
    ("max_age", ValueType::Time),
    ("max_drill_age", ValueType::Time),
    ("max_lag", ValueType::Time),
    ("keep_jobs", ValueType::Time),
];

/// The keys that are retention rules. Any one of them is enough to let archives be deleted.
pub(crate) const RETENTION_KEYS: &str =
    "keep_last keep_daily keep_weekly keep_monthly keep_yearly keep_within";

impl ValueType {
    /// Converts a TOML value into the values of a flag; `None` if it does not have this shape.
    pub fn to_flag_values(self, value: &Value) -> Option<Vec<String>> {
        let word = match (self, value) {
            (ValueType::List, Value::Array(all)) => {
                return all
                    .iter()
                    .map(|it| ValueType::Text.to_flag_values(it)?.pop())
                    .collect();
            }
            (ValueType::Switch, Value::Boolean(is_on)) => is_on.to_string(),
            (ValueType::Count, Value::Integer(count)) => {
                values::at_least_one(&count.to_string()).ok()?.to_string()
            }
            (ValueType::Time, Value::String(text)) if values::positive_duration(text).is_ok() => {
                text.clone()
            }
            (ValueType::Format, Value::String(text)) if Format::from_str(text, false).is_ok() => {
                text.clone()
            }
            (ValueType::Place | ValueType::Text | ValueType::List, Value::String(text)) => {
                text.clone()
            }
            _ => return None,
        };
        (!word.trim().is_empty()).then(|| vec![word])
    }

    pub fn expected(self) -> &'static str {
        match self {
            ValueType::Place | ValueType::Text => "a string that is not empty",
            ValueType::List => "a string or a list of strings",
            ValueType::Switch => "true or false",
            ValueType::Count => "a number of at least 1",
            ValueType::Time => "a time such as \"26h\"",
            ValueType::Format => "\"json\", \"jsonl\" or \"parquet\"",
        }
    }
}

/// The name of the flag for a key of the backup table, without the leading `--`.
pub(crate) fn flag_name_for_key(key: &str) -> String {
    match key {
        "keep_tags" => "keep-tag".to_owned(),
        "keep_jobs" => "older-than".to_owned(),
        key => key.replace('_', "-"),
    }
}

/// A profile's backup table: each key that is set, with its values as a flag would take them. Paths are absolute.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackupTable(pub(super) BTreeMap<&'static str, Vec<String>>);

impl BackupTable {
    pub fn values_of(&self, key: &str) -> &[String] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        self.values_of(key).first().map(String::as_str)
    }

    pub fn is_on(&self, key: &str) -> bool {
        self.text(key) == Some("true")
    }

    pub fn has_retention(&self) -> bool {
        RETENTION_KEYS
            .split(' ')
            .any(|key| self.0.contains_key(key))
    }

    /// What is wrong with the table as a whole, and the remedy.
    pub(super) fn find_problem(&self) -> Option<(&'static str, &'static str)> {
        Some(if self.text("output").is_none() {
            (
                "has no `output`",
                "set it to the folder or the address of the archives",
            )
        } else if self.0.get("collections").is_some_and(Vec::is_empty) {
            (
                "has an empty list of `collections`",
                "name the collections in it",
            )
        } else if self.text("keep_tags").is_some() && !self.has_retention() {
            (
                "has `keep_tags`, but no rule for the other archives",
                "add `keep_last`",
            )
        } else {
            return None;
        })
    }

    /// One row for each key that is set: name, value, origin.
    pub fn rows(&self, profile: &str, environment: &Environment) -> Vec<[String; 3]> {
        let row = |key: &str| {
            let own = self.0.get(key)?;
            let variable = variable_name_for_flag(&flag_name_for_key(key));
            let from_variable = if key == "collections" {
                None
            } else {
                environment.get(&variable)
            };
            let (value, origin) = match from_variable {
                Some(value) => (value.to_owned(), Origin::Environment(variable)),
                None => (own.join(", "), Origin::Profile(profile.to_owned())),
            };
            Some([format!("backup.{key}"), value, origin.to_string()])
        };
        KEYS.iter().filter_map(|(key, _)| row(key)).collect()
    }
}
