//! Finds out whether a tenant was written to, by the update times of its objects. A deletion leaves no time.

use std::ops::Range;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use crate::error::{Reaction, Result};
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::api::tenants::{TENANTS_AT_ONCE, run_tenant_requests_concurrently};
use crate::weaviate::client::Client;
use crate::weaviate::read::search_page::RequestedParts;

/// The maximum page size for listing update times. The server loads the whole objects of a page, and their size is not
/// known here.
const OBJECTS_PER_PAGE: u32 = 960;
/// The size of all pages that are requested at the same time, as far as the size of the objects is known.
const MAX_BYTES_IN_FLIGHT: usize = 16 << 20;

/// The clocks of the nodes of one server may differ by this, in milliseconds.
pub(crate) const MAX_CLOCK_SKEW_MS: i64 = 60_000;

/// A callback that lowers the update times of objects that the caller has written itself, so that those writes are not
/// taken for new ones. Its arguments are sorted keys, their update times, and the time after which writes count.
type DiscountOwnWrites<'a> = dyn Fn(&[Key], &mut [i64], i64) -> Result<()> + Sync + 'a;

/// A tenant to check for writes since a given time. The tenant must be active.
pub(crate) struct TenantWriteCheck {
    pub tenant: Tenant,
    /// The time of our own clock after which writes count, in Unix milliseconds.
    pub since: i64,
    /// The number of the tenant's objects at some moment. A short page with that many objects needs no further request.
    pub count: Option<u64>,
}

/// The milliseconds by which the server's clock may be ahead of ours, according to one reply; `None` if the server does
/// not tell its time.
struct ClockOffset(Option<Range<i64>>);

impl ClockOffset {
    /// Whether a time of the server's clock is later than one of ours; `None` if the two are too close to tell.
    fn is_server_time_later(&self, theirs: i64, ours: i64) -> Option<bool> {
        let distance = theirs.saturating_sub(ours);
        let Some(ahead) = &self.0 else {
            return Some(distance > 0);
        };
        // Clocks that may agree usually do.
        let is_clear = !ahead.contains(&distance) || ahead.contains(&0) && distance <= 0;
        is_clear.then_some(distance >= ahead.end)
    }
}

impl Client {
    /// Checks for each tenant whether one of its objects was stored after the tenant's `since` time. The tenants are
    /// listed at the same time, and the server's clock is read once for all that have only older objects.
    pub(crate) async fn are_written_since(
        &self,
        name: &CollectionName,
        tenants: &[TenantWriteCheck],
        excuse: &DiscountOwnWrites<'_>,
    ) -> Vec<Result<bool>> {
        if tenants.is_empty() {
            return Vec::new();
        }
        let bytes = MAX_BYTES_IN_FLIGHT / tenants.len().min(TENANTS_AT_ONCE);
        let limit =
            (bytes / self.typical_object_bytes().max(1)).clamp(1, OBJECTS_PER_PAGE as usize) as u32;
        let listings =
            (tenants.iter()).map(|it| self.newest_update_time(name, it, i64::MAX, limit, excuse));
        let (offset, newest) = tokio::join!(
            self.clock_offset(),
            run_tenant_requests_concurrently(listings)
        );
        let offset = offset.ok();
        let checks = tenants.iter().zip(newest).map(|(watched, newest)| {
            let is_old = |time: i64| {
                let is_later = offset
                    .as_ref()
                    .and_then(|it| it.is_server_time_later(time, watched.since));
                is_later == Some(false)
            };
            let suspect = newest.map(|newest| newest.filter(|time| !is_old(*time)));
            self.confirm_suspected_write(name, watched, suspect, limit, excuse)
        });
        run_tenant_requests_concurrently(checks).await
    }

    /// True if the update time `suspect` shows a write after `watched.since`. A time in the server's future comes from
    /// a wrong clock; the tenant is then listed again, and its newest plausible update time decides.
    async fn confirm_suspected_write(
        &self,
        name: &CollectionName,
        watched: &TenantWriteCheck,
        mut suspect: Result<Option<i64>>,
        limit: u32,
        excuse: &DiscountOwnWrites<'_>,
    ) -> Result<bool> {
        let since = watched.since;
        loop {
            let Some(newest) = suspect? else {
                return Ok(false);
            };
            if !self.is_server_time_later(newest, since).await? {
                return Ok(false);
            }
            // A time that no node has reached yet was left by a wrong clock. It would count as a new write every night.
            match self
                .server_time()
                .await?
                .map(|it| it + 1_000 + MAX_CLOCK_SKEW_MS)
            {
                Some(latest) if newest > latest => {
                    suspect = self
                        .newest_update_time(name, watched, latest, limit, excuse)
                        .await;
                }
                _ => return Ok(true),
            }
        }
    }

    /// True if one of the first objects of an active tenant was created before this time of our own clock, in Unix
    /// milliseconds; `None` if the tenant is empty.
    pub(crate) async fn has_object_created_before(
        &self,
        collection: &CollectionName,
        tenant: &Tenant,
        time: i64,
    ) -> Result<Option<bool>> {
        let request = PageRequest {
            collection,
            tenant,
            after: None,
            limit: 16,
        };
        let page = self.list_page(&request, false).await?;
        let created = (0..page.len()).map(|at| page.times(at).created);
        match created.min() {
            Some(oldest) => Ok(Some(
                oldest != 0 && !self.is_server_time_later(oldest, time).await?,
            )),
            None => Ok(None),
        }
    }

    /// Lists a tenant in pages of `limit` objects, and returns the newest update time that is not after `until`.
    async fn newest_update_time(
        &self,
        collection: &CollectionName,
        watched: &TenantWriteCheck,
        until: i64,
        limit: u32,
        excuse: &DiscountOwnWrites<'_>,
    ) -> Result<Option<i64>> {
        let mut newest = None;
        let mut request = PageRequest {
            collection,
            tenant: &watched.tenant,
            after: None,
            limit,
        };
        loop {
            let page = match self.confirmed_grpc_for(collection) {
                Some(grpc) => self
                    .search_page_over_grpc(grpc, &request, RequestedParts::Keys)
                    .await
                    .map(|page| {
                        let times = (0..page.len()).map(|at| page.times(at).updated);
                        (Vec::from_iter(page.keys().cloned()), Vec::from_iter(times))
                    }),
                None => self.list_page(&request, false).await.map(|page| {
                    let times = (0..page.len()).map(|at| page.times(at).updated);
                    (Vec::from_iter(page.keys().cloned()), Vec::from_iter(times))
                }),
            };
            match page {
                Err(error) if error.reaction() == Reaction::TooLarge && request.limit > 1 => {
                    request.limit /= 2
                }
                Ok((keys, mut times)) if keys.last().map(|it| it.id) > request.after => {
                    excuse(&keys, &mut times, watched.since)?;
                    newest = newest.max(times.into_iter().filter(|it| *it <= until).max());
                    let is_short = request.after.is_none() && keys.len() < request.limit as usize;
                    if is_short && watched.count == Some(keys.len() as u64) {
                        return Ok(newest);
                    }
                    request.after = keys.last().map(|it| it.id);
                }
                end => return end.map(|_| newest),
            }
        }
    }

    /// True if a time of the server's clock is later than one of ours. The server tells its time in whole
    /// seconds, so a close case waits for its next second.
    async fn is_server_time_later(&self, theirs: i64, ours: i64) -> Result<bool> {
        let began = Instant::now();
        let mut may_agree = true;
        while began.elapsed() < Duration::from_millis(1_100) {
            let offset = self.clock_offset().await?;
            if let Some(is_later) = offset.is_server_time_later(theirs, ours) {
                return Ok(is_later);
            }
            may_agree &= offset.0.is_some_and(|ahead| ahead.contains(&0));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(may_agree)
    }

    async fn clock_offset(&self) -> Result<ClockOffset> {
        let asked = Timestamp::now().as_millisecond();
        let second = self.server_time().await?;
        let answered = Timestamp::now().as_millisecond();
        Ok(ClockOffset(
            second.map(|it| it - answered..it + 1_000 - asked),
        ))
    }
}
