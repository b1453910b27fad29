//! The second pass of a restore. Objects that the first pass has written get their references. In a merge, the existing
//! objects are compared now, and overwritten together with their references.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use crate::commands::listing::reconcile;
use crate::commands::live::tenants::sink::ActivatingSink;
use crate::commands::receiver::OverwriteSink;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::member::Member;
use crate::commands::restore::references::WrittenObjects;
use crate::engine::Ends;
use crate::error::Result;
use crate::job::{Job, Lane};
use crate::model::Key;
use crate::pipe::{Appetite, Applied, Group, Masked, Page, PropertiesOf, Sink};
use crate::weaviate::ReferenceSink;

/// True if the first pass leaves the existing objects of `member` to the second one. It does not if the second pass computes
/// centroids from their vectors.
pub(super) fn overwrites(member: &Member<'_>, group: &[Member<'_>]) -> Result<bool> {
    for other in group
        .iter()
        .filter(|it| it.target.refers_to(&member.target.name))
    {
        if !other.target.definition.centroids()?.vectors.is_empty() {
            return Ok(false);
        }
    }
    Ok(member.target.rules.replaces() && member.has_references()?)
}

/// The ends for those collections of the `group` that are `open`.
pub(super) async fn ends(
    group: &[Member<'_>],
    open: Vec<(&Member<'_>, &MemberFacts)>,
    job: &Job,
) -> Result<Ends> {
    let targets = Vec::from_iter(group.iter().map(|it| &it.target));
    let (mut expected, mut sources, mut sinks) = (0, Vec::new(), Vec::new());
    for (member, facts) in open {
        if !member.has_references()? {
            continue;
        }
        let needed = member.target.needed_for_references(&targets);
        let (mut source, mut existing) = (member.reference_source(job, facts)?, None);
        if overwrites(member, group)? {
            member.target.confirm_grpc().await?;
            source = source.showing_all();
            existing = Some(Existing {
                sink: ActivatingSink::new(member.overwrite_sink(facts)?, needed.clone()),
                written: WrittenObjects::of(job, member.number),
                rejected: reconcile::read_rejected(&member.target.folder, member.number)?,
            });
        }
        let references = ActivatingSink::new(member.second_pass_sink(facts)?, needed);
        expected += facts.taken()?.expected;
        sources.push((member.number, source));
        sinks.push((
            member.number,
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
    Ok(ends.expecting(Some(expected)))
}

type References = ActivatingSink<ReferenceSink>;
type Overwrites = ActivatingSink<OverwriteSink>;

struct SecondPass {
    references: References,
    existing: Option<Existing>,
}

/// The objects that the first pass has neither written nor rejected.
struct Existing {
    sink: Overwrites,
    written: WrittenObjects,
    rejected: BTreeSet<Key>,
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
        let written = existing
            .written
            .starting_at(&batch.lane, batch.lane.objects, page);
        let all = page.keys.iter().zip(&written);
        let left =
            all.filter(|(key, is_written)| !**is_written && !existing.rejected.contains(key));
        let left: HashSet<&Key> = left.map(|it| it.0).collect();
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
