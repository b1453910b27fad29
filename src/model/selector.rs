//! How a command names its collections.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{matches_glob, without_namespace};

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
        self.all || self.names.iter().any(|name| is_pattern(name))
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

/// True if this word is a pattern, and not a name.
pub(crate) fn is_pattern(word: &str) -> bool {
    word.contains(['*', '?'])
}

/// True if a name or a pattern means this collection. The server capitalises the first letter of a name, so both may be
/// written without the capital.
pub(crate) fn is_meant(pattern: &str, name: &str) -> bool {
    matches_glob(pattern, name) || matches_glob(&capitalised(pattern), name)
}

/// The name or pattern with a capital first letter after its namespace.
fn capitalised(pattern: &str) -> String {
    let first = pattern.len() - without_namespace(pattern).len();
    let mut pattern = pattern.to_owned();
    if let Some(letter) = pattern.get_mut(first..=first) {
        letter.make_ascii_uppercase();
    }
    pattern
}
