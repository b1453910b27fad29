//! The source of a copy's objects pass and references pass, which records the update times of the objects that it
//! reads.

use std::sync::Arc;

use crate::commands::copy::first_sync_writes::SentObjects;
use crate::error::{Error, Kind, Result};
use crate::job::{Bounds, Cursor, Intent, Lane};
use crate::listing::versions::{Version, Versions};
use crate::live::handle::CollectionHandle;
use crate::live::tenants::activation::ActivatingSource;
use crate::live::tenants::inactive::InactiveTenants;
use crate::model::{Key, Times};
use crate::pipe::{Budget, Masked, Nothing, Page, PropertiesOf, Source};
use crate::receiver::TargetObjectReader;
use crate::weaviate::Collection;

/// Detects that a source which a pattern has selected was deleted, which applications may do without stopping the job.
/// It holds the handle of that source, or `None` for a source whose deletion is an error.
pub(super) struct SourceDeletionDetector(pub Option<CollectionHandle>);

impl SourceDeletionDetector {
    /// True if `error` came from the deletion of a source that a pattern has selected. It asks the server whether the
    /// collection still exists.
    pub async fn is_source_deletion_error(&self, error: &Error) -> bool {
        if error.kind() == Kind::Interrupted {
            return false;
        }
        let Some(live) = &self.0 else {
            return false;
        };
        matches!(
            live.client.collection(&live.name).await,
            Ok(Collection::Missing)
        )
    }

    /// Passes the result of a read on, but turns an error into an empty last page if the source was deleted. The stage
    /// that compares source and target reports the deletion.
    async fn end_lane_if_source_deleted(
        &self,
        read: Result<Page>,
        cursor: &Cursor,
    ) -> Result<Page> {
        match read {
            Err(error) if Box::pin(self.is_source_deletion_error(&error)).await => Ok(Page {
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

/// Records the update time of each object that is read, before it is written. The target then gets that version or a
/// later one, or the object is rejected.
pub(super) struct VersionRecorder {
    pub file: Arc<Versions>,
    /// A time before the first read, in Unix milliseconds by the source's clock.
    pub started: i64,
}

impl VersionRecorder {
    fn record_update_times(&self, page: &Page) -> Result<()> {
        let version = |(key, times): (Key, Times)| {
            (key, Version::from_update_time(times.updated, self.started))
        };
        self.file.add(page.times()?.into_iter().map(version))
    }
}

/// What the source of a copy's pass does with each page that it reads.
pub(super) enum OnRead {
    /// The objects pass records the update time of every object, and in a first sync also its hash.
    Record(VersionRecorder, Option<Box<SentObjects>>),
    /// The references pass records the update times of the existing objects that the objects pass has left to it.
    RecordLeft(VersionRecorder, Arc<Versions>),
    /// The references pass hides the properties of existing objects that the merge has kept. It reads the target to
    /// find them, because an earlier release kept no list. An object that lacks only its references was either written
    /// or rejected.
    HideKept(Box<TargetObjectReader>, Arc<InactiveTenants>),
    Nothing,
}

/// The source collection of a copy's pass, with what is done to each page that is read.
pub(super) struct PassSource {
    pub source: ActivatingSource,
    pub matched: SourceDeletionDetector,
    pub on_read: OnRead,
}

impl PassSource {
    /// Does with a page what `on_read` asks for: records its objects' versions, or masks properties of the existing
    /// objects that the target keeps. Returns the page to write.
    async fn record_or_mask_page(&self, mut page: Page) -> Result<Page> {
        match &self.on_read {
            OnRead::Record(versions, sent) => {
                versions.record_update_times(&page)?;
                sent.iter()
                    .try_for_each(|it| it.record_hashes_before_write(&page))?;
            }
            OnRead::RecordLeft(versions, left) => {
                let left = left.keys_with_version(&page.keys)?;
                versions.record_update_times(&page.only(|key| left.contains(key)))?;
            }
            OnRead::HideKept(existing, inactive) => {
                let tenants = Vec::from_iter(page.keys.iter().map(|key| key.tenant.clone()));
                let _in_use = Box::pin(inactive.activate_and_hold_tenants(&tenants))
                    .await
                    .map_err(strip_transient_error_details)?;
                let lacking = Box::pin(existing.keys_lacking_references(&page)).await;
                let lacking = lacking.map_err(strip_transient_error_details)?;
                let shown = page.keys.iter().map(|key| lacking.contains(key));
                page.objects = Arc::new(Masked(page.objects, PropertiesOf(shown.collect())));
            }
            OnRead::Nothing => {}
        }
        Ok(page)
    }
}

/// Replaces a transient error of the target by one that has only its message, so that the engine does not skip an
/// object of the source as unreadable. Other errors are returned unchanged.
fn strip_transient_error_details(error: Error) -> Error {
    if error.is_transient() {
        Error::transient(error.message())
    } else {
        error
    }
}

impl Source for PassSource {
    const SIZE_UNKNOWN: bool = <ActivatingSource>::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let read = self.source.fetch(lane, cursor, budget).await;
        let page = self
            .matched
            .end_lane_if_source_deleted(read, cursor)
            .await?;
        self.record_or_mask_page(page).await
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        let page = self.source.again(lane, intent, keys).await?;
        self.record_or_mask_page(page).await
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
