//! Finds objects in a document that belong to another collection than the one that the document defines.
//!
//! This happens if several collections were written to one file, or if a document was assembled by hand. Such objects
//! are returned as unreadable and never restored.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::{Lines, damaged};
use crate::model::CollectionName;
use crate::pipe::Reject;

/// The maximum number of names that are counted separately, because a document may have any number of them.
const MAX_COUNTED_CLASSES: usize = 1_000;
/// The maximum number of names in a message.
const MAX_NAMES_IN_MESSAGE: usize = 5;

/// Counts the objects of a document by the collection that their `class` names.
#[derive(Clone, Default)]
pub(super) struct ClassCounts {
    by_name: BTreeMap<CollectionName, u64>,
    /// The number of objects whose class is invalid, or beyond the first [`MAX_COUNTED_CLASSES`] names.
    others: u64,
}

impl ClassCounts {
    /// Adds the class of an object.
    pub fn add(&mut self, object: &str) -> Result<()> {
        let Some(class) = class_of(object)? else {
            return Ok(());
        };
        match CollectionName::parse(&class) {
            Ok(name)
                if self.by_name.len() < MAX_COUNTED_CLASSES || self.by_name.contains_key(&name) =>
            {
                *self.by_name.entry(name).or_default() += 1;
            }
            _ => self.others += 1,
        }
        Ok(())
    }

    /// The number of objects that have one of the counted collection names.
    pub fn count(&self) -> u64 {
        self.by_name.values().sum()
    }

    /// The collections that the objects name.
    pub fn names(&self) -> impl Iterator<Item = &CollectionName> {
        self.by_name.keys()
    }

    /// Adds the counts of `other`.
    pub fn join(&mut self, other: ClassCounts) {
        self.others += other.others;
        for (name, count) in other.by_name {
            *self.by_name.entry(name).or_default() += count;
        }
    }

    /// Summarises the counted objects that belong to a collection other than `own`.
    pub fn summarize_other_classes(mut self, own: &CollectionName) -> WrongClassSummary {
        self.by_name.remove(own);
        let count = self.others + self.by_name.values().sum::<u64>();
        let named = self.by_name.iter().take(MAX_NAMES_IN_MESSAGE);
        let mut words: Vec<String> = named
            .map(|(name, count)| format!("`{name}` ({count})"))
            .collect();
        let rest = count
            - self
                .by_name
                .values()
                .take(MAX_NAMES_IN_MESSAGE)
                .sum::<u64>();
        if rest > 0 {
            words.push(format!("others ({rest})"));
        }
        WrongClassSummary {
            count,
            own: own.clone(),
            words: words.join(", "),
        }
    }
}

/// The number of objects that belong to another collection than the document's, with the names of their collections.
pub(super) struct WrongClassSummary {
    pub count: u64,
    own: CollectionName,
    words: String,
}

impl WrongClassSummary {
    /// A warning about objects of other collections, if there are any.
    pub fn warning(&self) -> Option<String> {
        let count = self.count;
        let own = &self.own;
        let words = &self.words;
        let others = counted(count, "object");
        let words = format!("not restored: {others} of other collections than `{own}`: {words}");
        (count > 0).then_some(words)
    }

    /// Refuses a document with `objects` objects if none belongs to the collection that it defines.
    pub fn refuse_if_all_wrong(&self, objects: u64) -> Result<()> {
        if self.count == 0 || self.count < objects {
            return Ok(());
        }
        let own = &self.own;
        let words = &self.words;
        Err(self.wrong_class_error(format!(
            "no object belongs to collection `{own}`; they belong to {words}"
        )))
    }

    /// Refuses a document with any object of another collection.
    pub fn refuse_any(&self) -> Result<()> {
        self.warning()
            .map_or(Ok(()), |doubt| Err(self.wrong_class_error(doubt)))
    }

    fn wrong_class_error(&self, what: String) -> Error {
        Error::new(Kind::Incompatible, what).with_hint(format!(
            "if they belong to `{}`, correct or remove the `class` of the objects",
            self.own
        ))
    }
}

/// The reject for an object whose `class` names a collection other than `own`; `None` for any other object.
pub(super) fn wrong_class_reject(object: &str, own: &CollectionName) -> Result<Option<Reject>> {
    let Some(class) = class_of(object)? else {
        return Ok(None);
    };
    if CollectionName::parse(&class).is_ok_and(|name| name == *own) {
        return Ok(None);
    }
    let mut lines = Lines::default();
    lines.push(object)?;
    let reason = format!("its class is `{class}`, not `{own}`");
    let key = lines.keys().pop();
    Ok(key.map(|key| Reject { key, reason }))
}

/// The class of an object; `None` if it has none and so belongs to the document's collection.
pub(super) fn class_of(object: &str) -> Result<Option<String>> {
    #[derive(Deserialize)]
    struct Named<'a> {
        #[serde(borrow)]
        class: Option<&'a RawValue>,
    }
    let named: Named<'_> = serde_json::from_str(object)
        .map_err(|cause| damaged(format!("it is not an object: {cause}")).with_cause(cause))?;
    let class = named.class.map(|class| {
        // If the class is not a string, it is shown as it is.
        serde_json::from_str(class.get()).unwrap_or_else(|_| class.get().to_owned())
    });
    Ok(class.filter(|class: &String| !class.is_empty()))
}
