//! Keeps the second pass of a merge from adding references to an object that an application has changed since the first
//! pass.
//!
//! The references belong to the contents that the object has in the source. So the objects are read from the target
//! again before their references are written, and those that differ are skipped.

mod appends;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::error::Result;
use crate::model::Key;
use crate::pipe::{Mask, Masked, Page};
use crate::receiver::HashedContent;
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::weaviate::{ConcurrentWriteLookout, ReferenceSink};

impl TargetObjectReader {
    /// Makes a reference sink skip the objects whose properties or references in the target have changed since the job
    /// wrote them. `self` must be set up not to read vectors.
    pub fn make_sink_skip_changed_objects(self, sink: ReferenceSink) -> ReferenceSink {
        let existing = Arc::new(self);
        sink.with_overwrite_guard(Box::new(move |page| {
            let ours = existing.hash_source_without_vectors(page)?;
            let existing = existing.clone();
            Ok(Arc::new(ChangedObjectsLookout { existing, ours }))
        }))
    }

    fn hash_source_without_vectors(&self, page: &Page) -> Result<BTreeMap<Key, HashedContent>> {
        let objects = Arc::new(Masked(page.objects.clone(), WithoutVectors));
        self.hash_source_objects(&[Page {
            objects,
            ..page.clone()
        }])
    }
}

/// Tells a reference sink which objects of a batch to skip, because their properties or references in the target differ
/// from those in the source.
pub(super) struct ChangedObjectsLookout {
    pub existing: Arc<TargetObjectReader>,
    /// The contents that the batch's objects have in the source.
    pub ours: BTreeMap<Key, HashedContent>,
}

impl ConcurrentWriteLookout for ChangedObjectsLookout {
    fn keys_to_skip(&self, mut keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async move {
            keys.sort();
            let mut stored = self.existing.read_and_hash_objects(&keys).await?;
            stored.retain(|key, theirs| {
                self.ours
                    .get(key)
                    .is_some_and(|it| !it.equals_except_missing_references(theirs))
            });
            Ok(stored.into_keys().collect())
        })
    }
}

/// A mask that hides all vectors of the objects in a page.
pub(super) struct WithoutVectors;

impl Mask for WithoutVectors {
    fn shows_vector(&self, _: usize, _: &str) -> bool {
        false
    }
}
