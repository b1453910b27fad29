//! Proves with a few requests that the scattered ids of a batch are new in a target.
//!
//! The server's filter misses an object whose id has a rare spelling, whose index entry a crash has lost, or that is
//! being rewritten. A listing has none of these faults, but lacks what was created after it. So an id is new if the
//! listing lacks it, the job has neither seen nor sent it, and the filter does not find it now. All other ids are
//! *known*, and only a request for the object itself proves that one of them is missing.
//!
//! The known ids are in a scratch file, which only grows and ends with the process. It chooses how an object is read,
//! and decides nothing about the object.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use crate::engine::Stop;
use crate::error::Result;
use crate::journal::StateDir;
use crate::listing::pages::Pages;
use crate::listing::versions::{Version, Versions};
use crate::live::handle::{CollectionHandle, Fields};
use crate::model::{Key, Tenant};
use crate::pipe::{Budget, Page, Source};
use crate::session::Session;
use crate::sync::Mutex;
use crate::weaviate::{CollectionSource, Uptime};

/// The maximum size of a page of the listing.
const PAGE_BYTES: usize = 4 << 20;
/// This many retries between two lookups count as an outage, even if the server's uptime is unchanged.
const RETRIES_OF_AN_OUTAGE: u64 = 2;

/// The known ids of one target. A tenant is listed when its scattered ids are worth that.
pub(in crate::receiver) struct IdListing {
    state: StateDir,
    stop: Stop,
    /// The keys that the job was about to write. Such a write may still be under way when the first listing begins.
    planned: Option<Arc<Versions>>,
    /// Created by the first listing.
    known: OnceLock<Versions>,
    /// How many ids the source has for each tenant, as far as the job has counted them.
    expected: Mutex<HashMap<Tenant, u64>>,
    /// Locked during a listing, for which the other workers wait.
    tenants: tokio::sync::Mutex<HashMap<Tenant, TenantListing>>,
}

/// Decides when one tenant is listed, and whether its listing still holds.
#[derive(Default)]
struct TenantListing {
    /// The number of its objects at the first lookup.
    objects: Option<u64>,
    /// The number of ids in its lookups so far.
    asked_ids: u64,
    /// The number of lookups since it is worth listing.
    lookups: u64,
    /// How often it was listed.
    listings: u32,
    /// The last moment at which the listing held; `None` without a complete listing.
    held_at: Option<ServerContact>,
}

/// The signs of a restart of the server, at one moment.
struct ServerContact {
    /// `None` if the server does not tell it.
    uptime: Option<Uptime>,
    /// The number of retries of this process so far.
    retries: u64,
}

/// What a lookup does next.
#[derive(Debug, PartialEq, Eq)]
enum NextStep {
    List,
    UseListing,
    ReadSingly,
}

impl TenantListing {
    /// Chooses the next step of a lookup. A crash can take an object that is newer than the listing out of the filter's
    /// index, so a listing is never used after a possible restart.
    ///
    /// Each further listing needs twice as many lookups before it, so that a bad connection causes only a few.
    fn next_step(&mut self, now: &ServerContact) -> NextStep {
        let may_list = self.lookups >= 2_u64.saturating_pow(self.listings);
        if let Some(then) = &mut self.held_at
            && then.uptime == now.uptime
        {
            let retries = now.retries.saturating_sub(then.retries);
            let holds = match now.uptime {
                Some(_) => retries < RETRIES_OF_AN_OUTAGE || !may_list,
                None => retries == 0,
            };
            if holds {
                then.retries += retries;
                return NextStep::UseListing;
            }
        }
        self.held_at = None;
        if may_list {
            NextStep::List
        } else {
            NextStep::ReadSingly
        }
    }
}

impl IdListing {
    /// Starts without any known id, and sends no request. `planned` has the keys that the job is about to write.
    pub fn new(session: &Session, planned: Option<Arc<Versions>>) -> Self {
        IdListing {
            state: session.state.clone(),
            stop: session.stop.clone(),
            planned,
            known: OnceLock::new(),
            expected: Mutex::default(),
            tenants: tokio::sync::Mutex::default(),
        }
    }

    /// Announces how many ids will be looked up in these tenants. Any other tenant is listed only once its single
    /// requests have cost as much as a listing.
    pub fn expect_ids(&self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        self.expected.lock().extend(counts);
    }

    /// Makes these keys known, because the job has seen their objects or sends them now.
    pub(super) fn remember<'k>(&self, keys: impl IntoIterator<Item = &'k Key>) -> Result<()> {
        let Some(known) = self.known.get() else {
            return Ok(());
        };
        known.add(
            keys.into_iter()
                .map(|key| (key.clone(), Version::Uncertain)),
        )
    }

    /// Returns those of the `keys` that are not known, and lists their tenant first if that is due. Without a listing
    /// that holds, all keys count as known. The keys must be sorted and of one tenant.
    pub(super) async fn unknown_keys(
        &self,
        live: &CollectionHandle,
        keys: &[Key],
    ) -> Result<Vec<Key>> {
        if let Some(first) = keys.first()
            && self.prepare(live, &first.tenant, keys.len()).await?
            && let Some(known) = self.known.get()
        {
            let known = known.keys_with_version(keys)?;
            let unknown = keys.iter().filter(|key| !known.contains(key));
            return Ok(unknown.cloned().collect());
        }
        Ok(Vec::new())
    }

    /// Lists `tenant` if that is due before a lookup of this many `ids`. Returns true if it has a listing that holds.
    async fn prepare(&self, live: &CollectionHandle, tenant: &Tenant, ids: usize) -> Result<bool> {
        let mut tenants = self.tenants.lock().await;
        let listing = tenants.entry(tenant.clone()).or_default();
        let objects = match listing.objects {
            Some(objects) => objects,
            None => live.client.counts().of(&live.name, tenant).await?,
        };
        listing.objects = Some(objects);
        listing.asked_ids += ids as u64;
        let expected = self.expected.lock().get(tenant).copied().unwrap_or(0);
        if !CollectionSource::is_worth_reading_all(expected.max(listing.asked_ids), objects) {
            return Ok(false);
        }
        listing.lookups += 1;
        loop {
            let uptime = live.client.indexes().cluster_restart_state().await?;
            // A job with a rate limit may pause for so long that a restart makes no request fail.
            if uptime.is_none() && !live.rate.is_unlimited() {
                listing.held_at = None;
                return Ok(false);
            }
            let now = ServerContact {
                uptime: uptime.map(Uptime::without_redundant_log_length),
                retries: live.policy.progress.retries(),
            };
            match listing.next_step(&now) {
                NextStep::UseListing => return Ok(true),
                NextStep::ReadSingly => return Ok(false),
                NextStep::List => {
                    listing.listings += 1;
                    listing.held_at = self.list(live, tenant).await?.then_some(now);
                }
            }
        }
    }

    /// Makes all ids of `tenant` known. Returns false if the server cannot list one of its objects.
    async fn list(&self, live: &CollectionHandle, tenant: &Tenant) -> Result<bool> {
        if self.known.get().is_none() {
            let file = Versions::temporary(&self.state)?;
            let known = self.known.get_or_init(|| file);
            if let Some(planned) = &self.planned {
                known.add_versions_from_file(planned)?;
            }
        }
        let ids = live.new_object_source(Fields::Keys, [tenant.clone()]);
        let Some(page_size) = ids.keys_at_once() else {
            return Ok(false);
        };
        let budget = Budget::of(page_size, PAGE_BYTES);
        let mut pages = Pages::new(&live.policy, "list ids", &ids, ids.lanes(), budget);
        while let Some(Page {
            keys, unreadable, ..
        }) = pages.next().await?
        {
            self.stop.check()?;
            if !unreadable.is_empty() {
                return Ok(false);
            }
            self.remember(&keys)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The contact with a server that has had this many elections, if it tells them.
    fn contact(term: Option<u64>, retries: u64) -> ServerContact {
        let uptime = term.map(|term| serde_json::json!({"starts": {}, "term": term}));
        ServerContact {
            uptime: uptime.map(|it| serde_json::from_value(it).unwrap()),
            retries,
        }
    }

    #[test]
    fn a_listing_is_never_used_after_a_possible_restart() {
        use NextStep::{List, ReadSingly, UseListing};
        for (case, then, now, retries, expected) in [
            ("calm", Some(1), Some(1), 0, [UseListing, UseListing]),
            ("a failure", Some(1), Some(1), 1, [UseListing, UseListing]),
            ("an outage", Some(1), Some(1), 5, [UseListing, List]),
            ("a restart", Some(1), Some(2), 0, [ReadSingly, List]),
            ("a node is down", Some(1), None, 0, [ReadSingly, List]),
            ("untold, calm", None, None, 0, [UseListing, UseListing]),
            ("untold, a failure", None, None, 1, [ReadSingly, List]),
        ] {
            let steps = [1, 2].map(|lookups| {
                let mut listing = TenantListing {
                    lookups,
                    listings: 1,
                    held_at: Some(contact(then, 0)),
                    ..TenantListing::default()
                };
                listing.next_step(&contact(now, retries))
            });
            assert_eq!(steps, expected, "{case}");
        }
    }

    #[test]
    fn failures_before_each_of_a_thousand_lookups_cause_few_listings() {
        for (term, failures, expected) in [(Some(1), 1, 1), (Some(1), 3, 10), (None, 1, 10)] {
            let mut listing = TenantListing::default();
            for lookup in 1..=1_000 {
                listing.lookups = lookup;
                let now = contact(term, lookup * failures);
                if listing.next_step(&now) == NextStep::List {
                    listing.listings += 1;
                    listing.held_at = Some(now);
                }
            }
            assert_eq!(listing.listings, expected, "{term:?} {failures}");
        }
    }
}
