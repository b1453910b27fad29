//! The ends of several collections combined into one end. Each lane names the collection that it belongs to.

use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane, Member};
use crate::model::Key;
use crate::pipe::{Appetite, Applied, Budget, Page, Sink, Source};

/// One end for each collection of the group that takes part in the pass.
pub struct Group<E>(Vec<(Member, E)>);

impl<E> Group<E> {
    /// Combines the ends of these collections.
    pub fn of(ends: Vec<(Member, E)>) -> Self {
        Group(ends)
    }

    fn end(&self, of: Member) -> Result<&E> {
        let mut ends = self.0.iter();
        let end = ends.find(|(member, _)| *member == of);
        end.map(|(_, end)| end).ok_or_else(|| {
            let message = format!("the journal names collection {of}, which the job does not have");
            Error::new(Kind::JournalDamaged, message)
        })
    }
}

impl<S, K> Group<(S, K)> {
    /// Separates the sources from the sinks.
    pub fn unzip(self) -> (Group<S>, Group<K>) {
        let pairs = self.0.into_iter();
        let (sources, sinks) = pairs
            .map(|(of, (source, sink))| ((of, source), (of, sink)))
            .unzip();
        (Group(sources), Group(sinks))
    }
}

impl<S: Source> Source for Group<S> {
    const SIZE_UNKNOWN: bool = S::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.0
            .iter()
            .flat_map(|(_, source)| source.lanes())
            .collect()
    }

    fn lanes_of_group(&self) -> Vec<(Member, Bounds)> {
        let lanes = self.0.iter().map(|(member, source)| {
            let lanes = source.lanes().into_iter();
            lanes.map(|bounds| (*member, bounds))
        });
        lanes.flatten().collect()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.end(lane.member)?.fetch(lane, cursor, budget).await
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.end(lane.member)?.again(lane, intent, keys).await
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        self.end(lane.member)?.split_point(lane, page).await
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        let source = self.end(lane.member)?;
        source.skip_unreadable(lane, cursor, reason).await
    }
}

/// A batch for one collection of the group.
pub struct GroupBatch<B> {
    member: Member,
    /// `None` if the group lacks the collection; the batch then takes no page.
    batch: Option<B>,
}

impl<K: Sink> Sink for Group<K> {
    type Batch = GroupBatch<K::Batch>;
    const NEEDS_INTENT: bool = K::NEEDS_INTENT;
    const WORKERS: u32 = K::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = K::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = K::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> Self::Batch {
        let sink = self.end(lane.member).ok();
        GroupBatch {
            member: lane.member,
            batch: sink.map(|sink| sink.begin(lane)),
        }
    }

    fn append(&self, batch: &mut Self::Batch, page: &Page) -> Result<Appetite> {
        let sink = self.end(batch.member)?;
        match &mut batch.batch {
            Some(batch) => sink.append(batch, page),
            None => Ok(Appetite::Full),
        }
    }

    async fn apply(&self, batch: &mut Self::Batch) -> Result<Applied> {
        let sink = self.end(batch.member)?;
        match &mut batch.batch {
            Some(batch) => sink.apply(batch).await,
            None => Err(Error::new(Kind::Failed, "a batch without a collection")),
        }
    }

    fn done(batch: &Self::Batch) -> usize {
        batch.batch.as_ref().map_or(0, K::done)
    }

    fn barrier(&self) -> Result<()> {
        self.0.iter().try_for_each(|(_, sink)| sink.barrier())
    }
}
