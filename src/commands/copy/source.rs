//! The sources of both passes: the first one records the versions that it reads, and the second one writes references.

use std::collections::BTreeSet;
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

/// Records the version of each object before it is written. The target gets that version or a later one, or the object is
/// rejected.
pub(super) struct RecordedObjects {
    pub source: ActivatingSource,
    pub versions: Versions,
    pub sent: Option<Sent>,
    pub matched: Matched,
    /// A time before the first read by the source's clock, in Unix milliseconds.
    pub started: i64,
}

impl RecordedObjects {
    fn record(&self, page: Page) -> Result<Page> {
        let version =
            |(key, times): (Key, Times)| (key, Version::read_after(times.updated, self.started));
        self.versions.add(page.times()?.into_iter().map(version))?;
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

/// Objects with their properties, except those that the first pass did not write: they appear without any.
pub(super) struct WrittenObjects {
    pub source: ActivatingSource,
    pub matched: Matched,
    pub rejected: BTreeSet<Key>,
    /// Set if the first pass kept existing objects. Positions in a live source change, so the target tells which ones:
    /// an object that lacks only its references was either written or rejected.
    pub existing: Option<ExistingObjects>,
}

impl WrittenObjects {
    async fn show(&self, page: Page) -> Result<Page> {
        let lacking = match &self.existing {
            Some(existing) => Some(
                existing
                    .lacking_references(&page)
                    .await
                    .map_err(of_target)?,
            ),
            None => None,
        };
        let is_written = |key: &Key| {
            !self.rejected.contains(key) && lacking.as_ref().is_none_or(|keys| keys.contains(key))
        };
        let written = PropertiesOf(page.keys.iter().map(is_written).collect());
        let objects = Arc::new(Masked(page.objects, written));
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
