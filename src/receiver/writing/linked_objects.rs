//! Writes those objects of a first pass that have early references, together with these references.
//!
//! The server refuses an object that refers to a missing one. A refused object is not rejected here: the first pass
//! writes it without its references, like any other, and the second pass adds them.

use std::collections::{BTreeSet, HashSet};

use crate::error::Result;
use crate::job::Lane;
use crate::model::{Key, Times};
use crate::pipe::{Page, Sink, Vector, Visit};
use crate::receiver::writing::sinks::SinkFactory;
use crate::weaviate::{CollectionSink, is_missing_target_message};

/// Writes objects together with their early references.
pub(super) struct LinkedObjectWriter {
    sink: CollectionSink,
    properties: BTreeSet<String>,
}

/// The objects of one batch that are sent with their references.
pub(super) struct LinkedBatch {
    keys: HashSet<Key>,
    request: <CollectionSink as Sink>::Batch,
}

/// The objects of one batch that the server has stored with their references.
#[derive(Default)]
pub(super) struct LinkedObjects {
    pub keys: HashSet<Key>,
    /// The size of their request.
    pub bytes: u64,
    /// The refused objects that may be stored and not indexed, which a plain write would not change.
    pub doubted: Vec<Key>,
}

impl SinkFactory<'_> {
    /// Builds the writer of the objects with early references; `None` if the first pass writes no references.
    pub(super) fn linked_object_writer(&self) -> Result<Option<LinkedObjectWriter>> {
        if !self.writes_references_early() {
            return Ok(None);
        }
        let properties = self.target.early_references.properties.clone();
        let sink = self.object_sink_with_references_in(&properties)?;
        let sink = sink.without_reading_rejects_back();
        Ok(Some(LinkedObjectWriter { sink, properties }))
    }
}

impl LinkedObjectWriter {
    /// Encodes those objects of the `pages` that have early references, and for which `is_own` is true.
    pub fn prepare(
        &self,
        lane: &Lane,
        pages: &[Page],
        is_own: impl Fn(&Key) -> bool,
    ) -> Result<LinkedBatch> {
        let mut finder = LinkedKeyFinder {
            properties: &self.properties,
            current: None,
            found: HashSet::new(),
        };
        for page in pages {
            page.objects.walk(&mut finder)?;
        }
        let mut keys = finder.found;
        keys.retain(is_own);

        let mut request = self.sink.begin(lane);
        for page in pages {
            let linked = page.only(|key| keys.contains(key));
            self.sink.append(&mut request, &linked)?;
        }
        Ok(LinkedBatch { keys, request })
    }

    /// Writes a batch, and returns the objects that the server has stored. After an error, the same call continues.
    pub async fn write(&self, batch: &mut LinkedBatch) -> Result<LinkedObjects> {
        if batch.keys.is_empty() {
            return Ok(LinkedObjects::default());
        }
        let applied = self.sink.apply(&mut batch.request).await?;
        let mut keys = batch.keys.clone();
        let mut doubted = Vec::new();
        for refused in applied.rejects {
            keys.remove(&refused.key);
            if !is_missing_target_message(&refused.reason) {
                doubted.push(refused.key);
            }
        }
        Ok(LinkedObjects {
            keys,
            bytes: applied.receipt.bytes,
            doubted,
        })
    }
}

impl LinkedBatch {
    /// How much work is done, in the unit in which `Sink::done` reports progress.
    pub fn done(&self) -> usize {
        CollectionSink::done(&self.request)
    }
}

/// A visitor that collects the keys of the objects which have a list in one of some properties.
struct LinkedKeyFinder<'a> {
    properties: &'a BTreeSet<String>,
    current: Option<Key>,
    found: HashSet<Key>,
}

impl Visit for LinkedKeyFinder<'_> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.current = Some(key.clone());
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.properties.contains(name) && json.trim_ascii() != "null" {
            self.found.extend(self.current.take());
        }
        Ok(())
    }

    fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }

    fn needs_numbers(&self) -> bool {
        false
    }
}
