//! Finds out whether a tenant was written to, by the update times of its objects. A deletion leaves no time.

use std::time::{Duration, Instant};

use jiff::Timestamp;

use crate::error::{Reaction, Result};
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::http::client::Client;
use crate::weaviate::read::search_page::Parts;

/// The server loads the whole objects of a page, and their size is not known here.
const PAGE: u32 = 960;

/// The clocks of the nodes of one server may differ by this, in milliseconds.
pub(crate) const SKEW: i64 = 60_000;

/// Gets sorted keys with their update times, and moves back those times that the caller's own writes explain.
type Excuse<'a> = dyn Fn(&[Key], &mut [i64]) -> Result<()> + Sync + 'a;

impl Client {
    /// True if an object of an active tenant was stored after this time of our own clock, in Unix milliseconds.
    pub(crate) async fn is_written_since(
        &self,
        name: &CollectionName,
        tenant: &Tenant,
        since: i64,
        excuse: &Excuse<'_>,
    ) -> Result<bool> {
        let mut until = i64::MAX;
        loop {
            let Some(newest) = self.newest_update(name, tenant, until, excuse).await? else {
                return Ok(false);
            };
            if !self.is_later(newest, since).await? {
                return Ok(false);
            }
            // A time that no node has reached yet was left by a wrong clock. It would count as a new write every night.
            match self.server_time().await?.map(|it| it + 1_000 + SKEW) {
                Some(latest) if newest > latest => until = latest,
                _ => return Ok(true),
            }
        }
    }

    /// True if one of the first objects of an active tenant was created before this time of our own clock, in Unix
    /// milliseconds; `None` if the tenant is empty.
    pub(crate) async fn has_object_from_before(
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
            Some(oldest) => Ok(Some(oldest != 0 && !self.is_later(oldest, time).await?)),
            None => Ok(None),
        }
    }

    /// The last update time that is not after `until`.
    async fn newest_update(
        &self,
        collection: &CollectionName,
        tenant: &Tenant,
        until: i64,
        excuse: &Excuse<'_>,
    ) -> Result<Option<i64>> {
        let fitting = (16 << 20) / self.usual_object().max(1);
        let (mut newest, limit) = (None, fitting.clamp(1, PAGE as usize) as u32);
        let mut request = PageRequest {
            collection,
            tenant,
            after: None,
            limit,
        };
        loop {
            let page = match self.grpc() {
                Some(grpc) => self.find(grpc, &request, Parts::Keys).await.map(|page| {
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
                    excuse(&keys, &mut times)?;
                    request.after = keys.last().map(|it| it.id);
                    newest = newest.max(times.into_iter().filter(|it| *it <= until).max());
                }
                end => return end.map(|_| newest),
            }
        }
    }

    /// True if a time of the server's clock is later than one of ours. The server tells its time in whole
    /// seconds, so a close case waits for its next second.
    async fn is_later(&self, theirs: i64, ours: i64) -> Result<bool> {
        let (began, distance) = (Instant::now(), theirs.saturating_sub(ours));
        let mut may_agree = true;
        while began.elapsed() < Duration::from_millis(1_100) {
            let asked = Timestamp::now().as_millisecond();
            let Some(second) = self.server_time().await? else {
                return Ok(distance > 0);
            };
            let ahead = second - Timestamp::now().as_millisecond()..second + 1_000 - asked;
            // Clocks that may agree usually do.
            if !ahead.contains(&distance) || ahead.contains(&0) && distance <= 0 {
                return Ok(distance >= ahead.end);
            }
            may_agree &= ahead.contains(&0);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(may_agree)
    }
}
