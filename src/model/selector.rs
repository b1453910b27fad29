//! How a command names its collections.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{CollectionName, matches_glob};

/// Names and patterns of collections, as they were typed. They may match others when the same command runs again.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Selector {
    pub names: Vec<String>,
    pub all: bool,
    pub exclude: Vec<String>,
    pub with_references: bool,
}

impl Selector {
    /// True if the server decides which collections are meant.
    pub fn has_pattern(&self) -> bool {
        self.all || self.names.iter().any(|name| name.contains(['*', '?']))
    }

    /// True if a collection with this name is selected, provided that it exists. References are not followed.
    pub fn selects(&self, name: &str) -> bool {
        let is_among = |patterns: &[String]| patterns.iter().any(|it| is_meant(it, name));
        (self.all || is_among(&self.names)) && !is_among(&self.exclude)
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = self.names.clone();
        words.extend(self.all.then(|| "--all".to_owned()));
        words.extend(self.with_references.then(|| "--with-references".to_owned()));
        if !self.exclude.is_empty() {
            words.push(format!("--exclude {}", self.exclude.join(",")));
        }
        f.write_str(&words.join(" "))
    }
}

/// True if a name or a pattern means this collection. The server capitalises the first letter of a name.
pub(crate) fn is_meant(pattern: &str, name: &str) -> bool {
    let parsed = CollectionName::parse(pattern);
    matches_glob(pattern, name) || parsed.is_ok_and(|parsed| parsed.as_str() == name)
}
