//! Notices that an application has written an object after the first pass. The references of the second pass belong to the
//! archived contents, so such an object does not get them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::commands::receiver::Content;
use crate::commands::receiver::conflicts::lookup::ExistingObjects;
use crate::error::Result;
use crate::model::Key;
use crate::pipe::{Mask, Masked, Page};
use crate::weaviate::{Lookout, ReferenceSink};

impl ExistingObjects {
    /// Makes `sink` spare objects whose properties or references have changed. `self` must not read vectors.
    pub fn watching(self, sink: ReferenceSink) -> ReferenceSink {
        let existing = Arc::new(self);
        sink.watching(Box::new(move |page| {
            let objects = Arc::new(Masked(page.objects.clone(), WithoutVectors));
            let ours = existing.contents(&[Page {
                objects,
                ..page.clone()
            }])?;
            let existing = existing.clone();
            Ok(Arc::new(Archived { existing, ours }))
        }))
    }
}

/// The objects of one batch.
pub(super) struct Archived {
    pub existing: Arc<ExistingObjects>,
    pub ours: BTreeMap<Key, Content>,
}

impl Lookout for Archived {
    fn spared(&self, mut keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async move {
            keys.sort();
            let mut stored = self.existing.stored(&keys).await?;
            stored.retain(|key, theirs| self.ours.get(key).is_some_and(|it| !it.includes(theirs)));
            Ok(stored.into_keys().collect())
        })
    }
}

pub(super) struct WithoutVectors;

impl Mask for WithoutVectors {
    fn shows_vector(&self, _: usize, _: &str) -> bool {
        false
    }
}
