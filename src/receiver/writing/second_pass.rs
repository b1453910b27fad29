//! The second pass of a restore or a copy, which writes the cross-references once all objects exist.
//!
//! The objects that the first pass has written get the references that they lack. In a merge, the objects that already
//! existed are compared now, and overwritten together with their references. The restore or the copy supplies the
//! source, and says what the first pass has done with each object.

use std::collections::HashSet;
use std::marker::PhantomData;
use std::sync::Arc;

use crate::engine::Ends;
use crate::error::Result;
use crate::job::Lane;
use crate::live::tenants::sink::ActivatingSink;
use crate::model::Key;
use crate::pipe::{Appetite, Applied, Group, Masked, Page, PropertiesOf, Sink, Source};
use crate::receiver::conflicts::overwrite::OverwriteSink;
use crate::receiver::writing::sinks::SinkFactory;
use crate::weaviate::ReferenceSink;

/// What the first pass of a restore or a copy has done with an object. That decides how the second pass treats the
/// object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FirstPassOutcome {
    Written,
    /// The object already existed in the target, and the first pass did not write it.
    Existed,
    Rejected,
}

impl FirstPassOutcome {
    /// Classifies an object by what the first pass has recorded. An object that was neither written nor rejected
    /// already existed in the target.
    pub fn from_written_or_rejected(is_written: bool, is_rejected: bool) -> Self {
        match (is_written, is_rejected) {
            (true, _) => FirstPassOutcome::Written,
            (false, true) => FirstPassOutcome::Rejected,
            (false, false) => FirstPassOutcome::Existed,
        }
    }
}

/// A function that tells the second pass what the first pass has done with each object of a page. The page must be the
/// one that follows the lane's cursor.
pub(crate) type FirstPassLookup =
    dyn Fn(&Lane, &Page) -> Result<Vec<FirstPassOutcome>> + Send + Sync;

/// What the second pass needs for one collection: its source, its sinks, and what the first pass has done with each
/// object.
pub(crate) struct SecondPassMember<'a, S> {
    pub source: S,
    pub sinks: SinkFactory<'a>,
    pub first_pass: Box<FirstPassLookup>,
    /// True if the second pass decides about the existing objects that the first pass did not write, and may overwrite
    /// them.
    pub overwrites: bool,
}

/// Builds the source and the sink with which the engine runs the second pass over these collections. Collections with
/// centroid vectors are written last.
pub(crate) async fn build_source_and_sink<S: Source>(
    open: Vec<SecondPassMember<'_, S>>,
) -> Result<Ends> {
    let mut sources = Vec::new();
    let mut sinks = Vec::new();
    let mut last = Vec::new();
    let mut has_vectorizer = false;

    for one in open {
        let target = one.sinks.target;
        let mut existing = None;
        // A centroid is computed from the vectors that the referenced objects have at that moment.
        if !target.definition.centroids()?.vectors.is_empty() {
            last.push(target.member);
        }

        let own = &target.inactive;
        let referred = &target.referred;
        if one.overwrites {
            target.confirm_same_grpc_server().await?;
            existing = Some(ActivatingSink::new(
                one.sinks.overwrite_sink()?,
                own,
                referred,
            ));
            has_vectorizer |= target.has_vectorizer();
        }
        let references = ActivatingSink::new(
            one.sinks.reference_sink_for_written_objects()?,
            own,
            referred,
        );
        let sink = SecondPassSink::<OverwriteSink>::new(references, existing, one.first_pass);

        sources.push((target.member, one.source));
        sinks.push((target.member, sink));
    }

    let ends = if sinks.iter().any(|(_, sink)| sink.existing.is_some()) {
        Ends::new(Group::of(sources), Group::of(sinks))
    } else {
        // References alone need less memory and fewer workers.
        let sinks = sinks.into_iter().map(|(number, it)| {
            (
                number,
                SecondPassSink::<ReferenceSink>::new(it.references, None, it.first_pass),
            )
        });
        Ends::new(Group::of(sources), Group::of(sinks.collect()))
    };
    Ok(ends
        .with_last_collections(last)
        .with_vectorizer(has_vectorizer))
}

type References = ActivatingSink<ReferenceSink>;
type Overwrites = ActivatingSink<OverwriteSink>;

/// The sink of the second pass for one collection. It adds references to the objects that the first pass has written,
/// and overwrites existing objects in a merge. It asks the engine for as many workers and pages as the sink `K`.
struct SecondPassSink<K> {
    references: References,
    existing: Option<Overwrites>,
    first_pass: Box<FirstPassLookup>,
    like: PhantomData<K>,
}

impl<K> SecondPassSink<K> {
    fn new(
        references: References,
        existing: Option<Overwrites>,
        first_pass: Box<FirstPassLookup>,
    ) -> Self {
        SecondPassSink {
            references,
            existing,
            first_pass,
            like: PhantomData,
        }
    }
}

/// One page of the second pass, divided into the existing objects to overwrite and the objects that only get
/// references.
struct SecondPassBatch {
    lane: Lane,
    /// The batch of the page's existing objects, which may be overwritten. `None` if the page has none, and once that
    /// batch is written.
    existing: Option<<Overwrites as Sink>::Batch>,
    overwritten: Option<Applied>,
    done: usize,
    references: <References as Sink>::Batch,
}

impl<K: Sink> Sink for SecondPassSink<K> {
    type Batch = SecondPassBatch;
    const NEEDS_INTENT: bool = true;
    const WORKERS: u32 = K::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = K::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = K::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> SecondPassBatch {
        SecondPassBatch {
            lane: lane.clone(),
            existing: None,
            overwritten: None,
            done: 0,
            references: self.references.begin(lane),
        }
    }

    fn append(&self, batch: &mut SecondPassBatch, page: &Page) -> Result<Appetite> {
        let first_pass = (self.first_pass)(&batch.lane, page)?;
        let all = page.keys.iter().zip(&first_pass);
        let left = all.filter(|(_, outcome)| {
            **outcome == FirstPassOutcome::Existed && self.existing.is_some()
        });
        let left: HashSet<&Key> = left.map(|(key, _)| key).collect();
        let written = Vec::from_iter(first_pass.iter().map(|it| *it == FirstPassOutcome::Written));
        if !left.is_empty()
            && let Some(existing) = &self.existing
        {
            let next = batch.existing.insert(existing.begin(&batch.lane));
            existing.append(next, &page.only(|key| left.contains(key)))?;
        }
        let objects = Arc::new(Masked(page.objects.clone(), PropertiesOf(written)));
        let mut others = Page {
            objects,
            ..page.clone()
        };
        if !left.is_empty() {
            others = others.only(|key| !left.contains(key));
            others.unreadable.clone_from(&page.unreadable);
        }
        self.references.append(&mut batch.references, &others)
    }

    async fn apply(&self, batch: &mut SecondPassBatch) -> Result<Applied> {
        if let (Some(existing), Some(objects)) = (&self.existing, &mut batch.existing) {
            batch.overwritten = Some(Box::pin(existing.apply(objects)).await?);
            batch.done = Overwrites::done(objects) + 1;
            batch.existing = None;
        }
        let mut applied = Box::pin(self.references.apply(&mut batch.references)).await?;
        if let Some(overwritten) = batch.overwritten.take() {
            applied.add(overwritten);
        }
        Ok(applied)
    }

    fn done(batch: &SecondPassBatch) -> usize {
        batch.done
            + batch.existing.as_ref().map_or(0, Overwrites::done)
            + References::done(&batch.references)
    }

    fn barrier(&self) -> Result<()> {
        self.references.barrier()
    }
}
