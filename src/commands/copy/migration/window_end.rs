//! Deactivates a window of the source's tenants so that no write slips in.
//!
//! While the job has a tenant active, an application can write to it without any change of its state. The job looks for
//! such writes before it deactivates the tenant, but one could follow that look. So with `--block-writes` the tenant
//! refuses writes from before the look. The next activation ends that block.

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::job_settings::recorded_write_block_settings;
use crate::commands::copy::migration::left_blocked;
use crate::error::Result;
use crate::live::tenants::temporary_activation::tenants_to_deactivate;
use crate::session::OperationFuture;

impl CollectionCopy<'_> {
    /// Runs `end`, which looks for writes to the tenants of a `window` and deactivates them. With `--block-writes`, those
    /// that the job has activated refuse writes meanwhile.
    pub(in crate::commands::copy) async fn end_window<T>(
        &self,
        window: &[String],
        end: OperationFuture<'_, T>,
    ) -> Result<T> {
        let folder = &self.target.folder;
        let policy = &self.seen.live.policy;
        let mut own = tenants_to_deactivate(folder, &self.source, &self.request.collection)?;
        own.retain(|it| window.contains(it));
        if own.is_empty() || recorded_write_block_settings(&*folder.cached_state()?)?.is_none() {
            return end.await;
        }
        let block = self.source_write_blocker();
        // After the cut-over, a tenant that stays active also stays blocked like all others.
        if block.is_blocked_by_job()? {
            block.block_tenants(policy, &own).await?;
            return end.await;
        }
        left_blocked::record_block_start(folder)?;
        let outcome = match block.block_tenants(policy, &own).await {
            Ok(()) => end.await,
            Err(error) => Err(error),
        };
        let unblocked = block.unblock_tenants(policy, &own).await;
        outcome.and_then(|done| unblocked.map(|()| done))
    }
}
