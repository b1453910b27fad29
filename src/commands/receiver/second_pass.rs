//! The second pass of a restore or a copy. Objects that the first pass has written get their references. In a merge, the
//! existing objects are compared now, and overwritten together with their references.

use std::collections::HashSet;
use std::sync::Arc;

use crate::commands::live::tenants::sink::ActivatingSink;
use crate::commands::receiver::{OverwriteSink, Target};
use crate::engine::Ends;
use crate::error::Result;
use crate::job::Lane;
use crate::model::Key;
use crate::pipe::{Appetite, Applied, Group, Masked, Page, PropertiesOf, Sink, Source};
use crate::weaviate::ReferenceSink;

/// What the first pass has done with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum FirstPass {
    Written,
    /// It existed, and was left to the second pass.
    Left,
    Rejected,
}

/// The existing objects of a collection that the job may overwrite.
pub(in crate::commands) struct Overwriting<K = OverwriteSink> {
    pub sink: K,
    pub first_pass: Box<FirstPassOf>,
}

/// Answers for each object of the page that follows the cursor of the lane.
type FirstPassOf = dyn Fn(&Lane, &Page) -> Result<Vec<FirstPass>> + Send + Sync;

/// One collection in the second pass.
pub(in crate::commands) struct SecondPassOf<'a, S> {
    pub target: &'a Target<'a>,
    pub source: S,
    pub references: ReferenceSink,
    pub existing: Option<Overwriting>,
}

/// The ends for the `open` collections. `group` has all targets of the job.
pub(in crate::commands) fn second_pass_ends<S: Source>(
    group: &[&Target<'_>],
    open: Vec<SecondPassOf<'_, S>>,
) -> Result<Ends> {
    let (mut sources, mut sinks, mut last) = (Vec::new(), Vec::new(), Vec::new());
    for one in open {
        let (member, needed) = (
            one.target.indexing.member,
            one.target.needed_for_references(group),
        );
        // A centroid is computed from the vectors that the referenced objects have at that moment.
        if !one.target.definition.centroids()?.vectors.is_empty() {
            last.push(member);
        }
        let existing = one.existing.map(|it| Overwriting {
            sink: ActivatingSink::new(it.sink, needed.clone()),
            first_pass: it.first_pass,
        });
        let references = ActivatingSink::new(one.references, needed);
        sources.push((member, one.source));
        sinks.push((
            member,
            SecondPass {
                references,
                existing,
            },
        ));
    }
    let ends = if sinks.iter().any(|it| it.1.existing.is_some()) {
        Ends::new(Group::of(sources), Group::of(sinks))
    } else {
        // References alone need less memory and fewer workers.
        let sinks = sinks
            .into_iter()
            .map(|(number, it)| (number, it.references));
        Ends::new(Group::of(sources), Group::of(sinks.collect()))
    };
    Ok(ends.ending_with(last))
}

type References = ActivatingSink<ReferenceSink>;
type Overwrites = ActivatingSink<OverwriteSink>;

struct SecondPass {
    references: References,
    existing: Option<Overwriting<Overwrites>>,
}

struct SecondPassBatch {
    lane: Lane,
    /// `None` if the page has no existing objects, and once they are written.
    existing: Option<<Overwrites as Sink>::Batch>,
    overwritten: Option<Applied>,
    done: usize,
    references: <References as Sink>::Batch,
}

impl Sink for SecondPass {
    type Batch = SecondPassBatch;
    const NEEDS_INTENT: bool = true;
    const WORKERS: u32 = OverwriteSink::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = OverwriteSink::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = OverwriteSink::PAGES_PER_LANE;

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
        let Some(existing) = &self.existing else {
            return self.references.append(&mut batch.references, page);
        };
        let first_pass = (existing.first_pass)(&batch.lane, page)?;
        let all = page.keys.iter().zip(&first_pass);
        let left = all.filter(|it| *it.1 == FirstPass::Left);
        let left: HashSet<&Key> = left.map(|it| it.0).collect();
        let written = Vec::from_iter(first_pass.iter().map(|it| *it == FirstPass::Written));
        if !left.is_empty() {
            let next = batch.existing.insert(existing.sink.begin(&batch.lane));
            existing
                .sink
                .append(next, &page.only(|key| left.contains(key)))?;
        }
        let objects = Arc::new(Masked(page.objects.clone(), PropertiesOf(written)));
        let others = Page {
            objects,
            ..page.clone()
        }
        .only(|key| !left.contains(key));
        let unreadable = page.unreadable.clone();
        self.references.append(
            &mut batch.references,
            &Page {
                unreadable,
                ..others
            },
        )
    }

    async fn apply(&self, batch: &mut SecondPassBatch) -> Result<Applied> {
        if let (Some(existing), Some(objects)) = (&self.existing, &mut batch.existing) {
            batch.overwritten = Some(Box::pin(existing.sink.apply(objects)).await?);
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
