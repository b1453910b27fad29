//! The sources of both passes: the first one records the versions that it reads, and the second one writes references.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::sync::Arc;

use crate::commands::copy::sent::Sent;
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::handle::Handle;
use crate::commands::live::tenants::activation::ActivatingSource;
use crate::commands::receiver::ExistingObjects;
use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::model::{Key, Times};
use crate::pipe::{Budget, Masked, Nothing, Page, PropertiesOf, Source};
use crate::weaviate::Collection;

/// The source, if a pattern has matched it. Applications may then delete it without stopping the job.
pub(super) struct Matched(pub Option<Handle>);

impl Matched {
    /// After an error: true if the server says that the collection no longer exists.
    pub async fn is_deleted(&self, error: &Error) -> bool {
        let Some(live) = self
            .0
            .as_ref()
            .filter(|_| error.kind() != Kind::Interrupted)
        else {
            return false;
        };
        matches!(
            live.client.collection(&live.name).await,
            Ok(Collection::Missing)
        )
    }

    /// Ends the lane of a deleted collection. The stage that compares both ends reports the deletion.
    async fn or_end(&self, read: Result<Page>, cursor: &Cursor) -> Result<Page> {
        match read {
            Err(error) if Box::pin(self.is_deleted(&error)).await => Ok(Page {
                keys: Vec::new(),
                unreadable: Vec::new(),
                unselected: Vec::new(),
                objects: Arc::new(Nothing),
                end: cursor.clone(),
                bytes: 0,
                is_last: true,
            }),
            read => read,
        }
    }
}

/// Records the version of an object before it is written. The target gets that version or a later one, or the object is
/// rejected.
pub(super) struct VersionRecorder {
    pub file: Arc<Versions>,
    /// A time before the first read by the source's clock, in Unix milliseconds.
    pub started: i64,
}

impl VersionRecorder {
    fn record(&self, page: &Page) -> Result<()> {
        let version =
            |(key, times): (Key, Times)| (key, Version::read_after(times.updated, self.started));
        self.file.add(page.times()?.into_iter().map(version))
    }
}

/// The source of the first pass.
pub(super) struct RecordedObjects {
    pub source: ActivatingSource,
    pub versions: VersionRecorder,
    pub sent: Option<Sent>,
    pub matched: Matched,
}

impl RecordedObjects {
    fn record(&self, page: Page) -> Result<Page> {
        self.versions.record(&page)?;
        if let Some(sent) = &self.sent {
            sent.intend(&page)?;
        }
        Ok(page)
    }
}

impl Source for RecordedObjects {
    const SIZE_UNKNOWN: bool = <ActivatingSource>::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let read = self.source.fetch(lane, cursor, budget).await;
        self.record(self.matched.or_end(read, cursor).await?)
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.record(self.source.again(lane, intent, keys).await?)
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        self.source.split_point(lane, page).await
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        self.source.skip_unreadable(lane, cursor, reason).await
    }
}

/// The existing objects that the first pass has not written.
pub(super) struct LeftObjects(Versions);

impl LeftObjects {
    pub fn open(path: &Path) -> Result<Self> {
        Versions::open(path).map(LeftObjects)
    }

    /// For each of these keys: whether it is one of them.
    pub fn among(&self, keys: &[Key]) -> Result<Vec<bool>> {
        let sorted = Vec::from_iter(BTreeSet::from_iter(keys.iter().cloned()));
        let (mut recorded, mut left) = (self.0.around(&sorted), HashSet::new());
        for key in &sorted {
            left.extend(recorded.of(key)?.map(|_| key));
        }
        Ok(keys.iter().map(|key| left.contains(key)).collect())
    }
}

/// What becomes of the objects that the first pass has neither written nor rejected.
pub(super) enum Unwritten {
    None,
    Kept(LeftObjects),
    /// The second pass compares and overwrites them.
    Overwritten {
        left: Arc<LeftObjects>,
        versions: VersionRecorder,
    },
    /// An earlier release has kept them without a record, so the target tells which ones: an object that lacks only its
    /// references was either written or rejected.
    Unrecorded(Box<ExistingObjects>),
}

/// The source of the second pass. Objects that it must not write appear without properties.
pub(super) struct WrittenObjects {
    pub source: ActivatingSource,
    pub matched: Matched,
    pub rejected: Arc<BTreeSet<Key>>,
    pub unwritten: Unwritten,
}

impl WrittenObjects {
    async fn show(&self, page: Page) -> Result<Page> {
        let are_kept = match &self.unwritten {
            Unwritten::None => vec![false; page.keys.len()],
            Unwritten::Kept(left) => left.among(&page.keys)?,
            Unwritten::Overwritten { left, versions } => {
                let all = page.keys.iter().zip(left.among(&page.keys)?);
                let left: HashSet<&Key> = all.filter(|it| it.1).map(|it| it.0).collect();
                versions.record(&page.only(|key| left.contains(key)))?;
                vec![false; page.keys.len()]
            }
            Unwritten::Unrecorded(existing) => {
                let lacking = existing.lacking_references(&page).await;
                let lacking = lacking.map_err(of_target)?;
                page.keys.iter().map(|key| !lacking.contains(key)).collect()
            }
        };
        let all = page.keys.iter().zip(are_kept);
        let shown = all.map(|(key, is_kept)| !is_kept && !self.rejected.contains(key));
        let objects = Arc::new(Masked(page.objects, PropertiesOf(shown.collect())));
        Ok(Page { objects, ..page })
    }
}

/// A failure of the target must not make the engine skip an object of the source as unreadable.
fn of_target(error: Error) -> Error {
    match error.is_transient() {
        true => Error::transient(error.message()),
        false => error,
    }
}

impl Source for WrittenObjects {
    const SIZE_UNKNOWN: bool = <ActivatingSource>::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let read = self.source.fetch(lane, cursor, budget).await;
        let page = self.matched.or_end(read, cursor).await?;
        self.show(page).await
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        let page = self.source.again(lane, intent, keys).await?;
        self.show(page).await
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        self.source.split_point(lane, page).await
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        self.source.skip_unreadable(lane, cursor, reason).await
    }
}
