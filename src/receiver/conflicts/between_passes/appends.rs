//! Decides to which objects the second pass of a merge appends references.
//!
//! A receipt of the first pass does not prove that an object has no references: the job may have adopted the object, or
//! an application may have added some. So one read right before each request shows both whether an object is unchanged,
//! and whether its lists are absent. The lists of all other objects are replaced, unless the object has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde_json::Value;

use crate::error::Result;
use crate::model::{Beacon, Key, ObjectId};
use crate::receiver::HashedContent;
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::sync::Mutex;
use crate::weaviate::{ConcurrentWriteLookout, ReferenceSink};

/// The maximum number of objects in one append. It limits the time between the read of an object and its write.
const MAX_OBJECTS_PER_APPEND: usize = 200;

impl TargetObjectReader {
    /// Makes a reference sink append to the objects that have no references in the target. With `skips_changed`, the
    /// sink also skips those that have changed since the job wrote them. `self` must be set up not to read vectors.
    pub fn make_sink_append_absent_lists(
        self,
        sink: ReferenceSink,
        skips_changed: bool,
    ) -> ReferenceSink {
        let existing = Arc::new(self);
        sink.with_overwrite_guard(Box::new(move |page| {
            let ours = skips_changed.then(|| existing.hash_source_without_vectors(page));
            Ok(Arc::new(AppendLookout {
                existing: existing.clone(),
                ours: ours.transpose()?,
                outcomes: Mutex::default(),
            }))
        }))
    }
}

/// Tells a reference sink which objects of a batch to append to, and which to skip.
struct AppendLookout {
    existing: Arc<TargetObjectReader>,
    /// The contents that the batch's objects have in the source; `None` if the target may store other contents.
    ours: Option<BTreeMap<Key, HashedContent>>,
    /// The outcome of each append that may have been sent for the batch.
    outcomes: Mutex<BTreeMap<Key, AppendOutcome>>,
}

impl AppendLookout {
    /// True if the `stored` object differs from that of the source, and the batch's own append does not explain that.
    fn is_changed(&self, key: &Key, stored: &HashedContent) -> bool {
        let Some(ours) = self.ours.as_ref().and_then(|it| it.get(key)) else {
            return false;
        };
        if ours.equals_except_missing_references(stored) {
            return false;
        }
        let outcome = self.outcomes.lock().get(key).copied();
        !outcome.is_some_and(|it| it.explains_object(ours, stored))
    }
}

impl ConcurrentWriteLookout for AppendLookout {
    fn keys_to_skip(&self, mut keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async move {
            if self.ours.is_none() {
                return Ok(Vec::new());
            }
            keys.sort();
            let mut stored = self.existing.read_and_hash_objects(&keys).await?;
            stored.retain(|key, content| self.is_changed(key, content));
            Ok(stored.into_keys().collect())
        })
    }

    fn max_objects(&self) -> usize {
        MAX_OBJECTS_PER_APPEND
    }

    fn keys_to_append_to(&self, mut keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async move {
            keys.sort();
            let mut stored = self.existing.read_and_hash_objects(&keys).await?;
            // An object that cannot be read has no time, and may have references.
            stored.retain(|key, content| {
                content.times.updated != 0
                    && !content.has_references()
                    && !self.is_changed(key, content)
            });
            Ok(stored.into_keys().collect())
        })
    }

    fn note_append_request(&self, key: &Key) {
        self.outcomes
            .lock()
            .insert(key.clone(), AppendOutcome::Unknown);
    }

    fn note_append_reply(&self, key: &Key, is_accepted: bool) {
        let outcome = if is_accepted {
            AppendOutcome::Accepted
        } else {
            AppendOutcome::PartlyRefused
        };
        self.outcomes.lock().insert(key.clone(), outcome);
    }
}

/// What the server has answered to the append of one object's references.
#[derive(Clone, Copy, Debug)]
enum AppendOutcome {
    Unknown,
    Accepted,
    PartlyRefused,
}

impl AppendOutcome {
    /// True if an append with this outcome can have made the `stored` object differ from `ours`.
    fn explains_object(self, ours: &HashedContent, stored: &HashedContent) -> bool {
        let mut properties = stored.reference_json_by_property().keys();
        ours.equals_ignoring_references(stored)
            && properties.all(|property| {
                let lists = referenced_ids(ours, property).zip(referenced_ids(stored, property));
                lists.is_some_and(|(sent, found)| self.explains_list(&sent, &found))
            })
    }

    /// True if an append of `sent` with this outcome can have left the list `found`. The server stores one reference
    /// after another, and also stores those that the list has got since it was read.
    fn explains_list<T: Ord>(self, sent: &[T], found: &[T]) -> bool {
        let sent_targets = BTreeSet::from_iter(sent);
        let found_targets = BTreeSet::from_iter(found);
        let is_doubled = found.len() > sent.len() && found_targets == sent_targets;
        let is_stored_part = match self {
            AppendOutcome::Accepted => found == sent,
            AppendOutcome::Unknown => sent.starts_with(found),
            AppendOutcome::PartlyRefused => found_targets.is_subset(&sent_targets),
        };
        is_doubled || is_stored_part && !found.is_empty()
    }
}

/// The ids that a property refers to, without their collections, which may have other names in the target. `None` if
/// the list is absent or malformed.
fn referenced_ids(content: &HashedContent, property: &str) -> Option<Vec<ObjectId>> {
    let json = content.reference_json_by_property().get(property)?;
    let references: Vec<Value> = serde_json::from_str(json).ok()?;
    let id =
        |reference: &Value| ObjectId::parse(Beacon::parse(reference["beacon"].as_str()?)?.id).ok();
    references.iter().map(id).collect()
}

#[cfg(test)]
mod tests {
    use super::AppendOutcome::{Accepted, PartlyRefused, Unknown};

    #[test]
    fn an_append_explains_only_the_lists_that_it_can_leave() {
        for (found, expected) in [
            ("abc", [true, true, true]),
            ("babc", [true, true, true]),
            ("ab", [false, true, true]),
            ("ac", [false, false, true]),
            ("xabc", [false, false, false]),
            ("", [false, false, false]),
        ] {
            let explained = [Accepted, Unknown, PartlyRefused]
                .map(|it| it.explains_list("abc".as_bytes(), found.as_bytes()));
            assert_eq!(explained, expected, "{found}");
        }
    }
}
