//! The source of both passes, which records the versions that it reads.

use std::sync::Arc;

use crate::commands::copy::first_sync_writes::Sent;
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::handle::CollectionHandle;
use crate::commands::live::tenants::activation::ActivatingSource;
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::commands::receiver::TargetObjectReader;
use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::model::{Key, Times};
use crate::pipe::{Budget, Masked, Nothing, Page, PropertiesOf, Source};
use crate::weaviate::Collection;

/// The source, if a pattern has matched it. Applications may then delete it without stopping the job.
pub(super) struct Matched(pub Option<CollectionHandle>);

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

/// What happens to each page that is read.
pub(super) enum OnRead {
    /// The first pass records every object.
    Record(VersionRecorder, Option<Box<Sent>>),
    /// The second pass records the existing objects that it compares and overwrites.
    RecordLeft(VersionRecorder, Arc<Versions>),
    /// An earlier release has kept existing objects without a record, so the target tells which ones. They appear without
    /// properties. An object that lacks only its references was either written or rejected.
    HideKept(Box<TargetObjectReader>, Arc<InactiveTenants>),
    Nothing,
}

/// The source of a pass.
pub(super) struct PassSource {
    pub source: ActivatingSource,
    pub matched: Matched,
    pub on_read: OnRead,
}

impl PassSource {
    async fn show(&self, mut page: Page) -> Result<Page> {
        match &self.on_read {
            OnRead::Record(versions, sent) => {
                versions.record(&page)?;
                sent.iter().try_for_each(|it| it.intend(&page))?;
            }
            OnRead::RecordLeft(versions, left) => {
                let left = left.among(&page.keys)?;
                versions.record(&page.only(|key| left.contains(key)))?;
            }
            OnRead::HideKept(existing, inactive) => {
                let tenants = Vec::from_iter(page.keys.iter().map(|key| key.tenant.clone()));
                let _in_use = Box::pin(inactive.activate_and_hold_tenants(&tenants))
                    .await
                    .map_err(of_target)?;
                let lacking = Box::pin(existing.keys_lacking_references(&page)).await;
                let lacking = lacking.map_err(of_target)?;
                let shown = page.keys.iter().map(|key| lacking.contains(key));
                page.objects = Arc::new(Masked(page.objects, PropertiesOf(shown.collect())));
            }
            OnRead::Nothing => {}
        }
        Ok(page)
    }
}

/// A failure of the target must not make the engine skip an object of the source as unreadable.
fn of_target(error: Error) -> Error {
    match error.is_transient() {
        true => Error::transient(error.message()),
        false => error,
    }
}

impl Source for PassSource {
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
