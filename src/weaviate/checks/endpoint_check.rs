//! Checks that gRPC reaches the same server as REST. A default address or a port-forward may lead to another one.
//!
//! Each collection confirms the address for itself, and only with objects: both protocols return the same ones, or gRPC
//! shows the first object that a job has written over REST (`write/sink/grpc_probe.rs`). Until then, the collection is
//! read over REST. Nothing is written only to confirm the address.
//!
//! Reading detects another server only if the compared objects differ.
//!
//! Only this module decides when a collection has confirmed the address. `model/address.rs` decides when it is guessed.

use std::time::Instant;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{CollectionName, Key, ObjectId, Tenant, Times};
use crate::sync::erased;
use crate::weaviate::api::calls::{Collection, PageRequest};
use crate::weaviate::client::Client;
use crate::weaviate::client::confirmations::SameServerEvidence;
use crate::weaviate::grpc::GrpcClient;
use crate::weaviate::hints::PASS_GRPC_URL_HINT;
use crate::weaviate::http::connection::Transport;
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::read::search_page::{GrpcSearchPage, RequestedParts};

/// The number of objects in a page that is compared over gRPC and REST.
const OBJECTS_TO_COMPARE: u32 = 16;

/// Cursors that divide all ids evenly, from the start on.
fn evenly_spaced_cursors() -> Vec<Option<ObjectId>> {
    const CURSOR_COUNT: u128 = 8;
    let cursor = |place: u128| (u128::MAX / CURSOR_COUNT * place).checked_sub(1);
    (0..CURSOR_COUNT)
        .map(cursor)
        .map(|it| it.map(ObjectId::from_u128))
        .collect()
}

/// The check that gRPC reaches the same server as REST.
#[derive(Clone, Copy)]
pub struct GrpcCheck<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl GrpcCheck<'_> {
    /// Fails if gRPC may be used, but has no address.
    pub(crate) fn require_address(self) -> Result<()> {
        if self.client.http.connection.grpc_url.is_some()
            || self.client.transport() == Transport::Rest
        {
            return Ok(());
        }
        let message = format!("the gRPC address of {} is not known", self.client.address());
        Err(Error::new(Kind::Usage, message).with_hint(format!(
            "pass it {PASS_GRPC_URL_HINT}, or use --transport rest"
        )))
    }

    /// Checks that gRPC reaches the same server as REST. Otherwise another server could be read, written or cleared.
    /// Both protocols must return the same first objects. If there are none, the collection is still read over REST.
    pub async fn confirm(self, name: &CollectionName, tenant: &Tenant) -> Result<()> {
        match self.client.grpc.get() {
            Some(grpc) if self.client.confirmed_grpc_for(name).is_none() => {
                self.confirm_is_same_server(grpc, name, tenant).await
            }
            _ => Ok(()),
        }
    }

    async fn confirm_is_same_server(
        self,
        grpc: &GrpcClient,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<()> {
        let known = &self.client.confirmations;
        if let Some(seen) = known.other_server.get() {
            return Err(self.wrong_server_error(grpc, seen));
        }
        let seen = match self.compare_first_objects(grpc, name, tenant).await {
            Ok(Some(shown)) => {
                known.add(name, shown);
                return Ok(());
            }
            Ok(None) => format!("it has other objects in `{name}`"),
            Err(error) => {
                let is_missing =
                    error.message() == self.client.http.missing_collection_error(name).message();
                if !is_missing || !self.rest_still_lists_objects(name, tenant).await {
                    return Err(error);
                }
                format!("it has no collection `{name}`")
            }
        };
        Err(self.wrong_server_error(grpc, known.other_server.get_or_init(|| seen)))
    }

    /// True if REST still lists the objects of `tenant`. If so, an earlier refusal was not caused by a deletion or a
    /// deactivation.
    async fn rest_still_lists_objects(self, name: &CollectionName, tenant: &Tenant) -> bool {
        let mut request = first_page_request(name, tenant);
        erased(self.client.list_small_rest_page(&mut request))
            .await
            .is_ok()
    }

    /// Has `warn` called if a comparison in the middle of a job rules gRPC out, and the job continues over REST.
    pub(crate) fn on_late_failure(self, warn: impl Fn(&Error) + Send + Sync + 'static) {
        self.client
            .confirmations
            .warn
            .get_or_init(|| Box::new(warn));
    }

    /// True if gRPC is connected, but the objects of this collection have not shown yet that it reaches the same server
    /// as REST.
    pub(crate) fn awaits_confirmation(self, name: &CollectionName) -> bool {
        self.client.reaches_grpc() && self.client.confirmed_grpc_for(name).is_none()
    }

    /// Lets a `tenant` that has objects confirm gRPC, if the collection had shown none before. This is tried once.
    /// If gRPC shows other objects, or refuses those that REST lists, the job warns and continues over REST, or fails if
    /// `--transport` demands gRPC. After any other failure it continues over REST.
    pub(in crate::weaviate) async fn confirm_late(
        self,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<()> {
        if !self.awaits_confirmation(name) {
            return Ok(());
        }
        let known = &self.client.confirmations;
        let mut compared = known.compared_late.lock().await;
        let is_demanded = self.client.transport() == Transport::Grpc;
        let has_warned = !is_demanded && known.other_server.get().is_some();
        if !has_warned
            && compared.insert(name.clone())
            && let Err(error) = erased(self.confirm(name, tenant)).await
            && error.reaction() == Reaction::Permanent
            && self.rest_still_lists_objects(name, tenant).await
        {
            if is_demanded {
                // The caller may repeat its request, and must then fail again.
                compared.remove(name);
                return Err(error);
            }
            if let Some(warn) = known.warn.get() {
                warn(&error);
            }
        }
        Ok(())
    }

    /// Called after `bytes` of objects were moved over REST. If gRPC was unreachable, tries it again from time to time.
    /// It is used only once it shows the same objects as REST. Fails only as [`GrpcCheck::confirm_late`] does.
    pub(in crate::weaviate) async fn retry_connection_if_due(
        self,
        name: &CollectionName,
        tenant: &Tenant,
        bytes: usize,
    ) -> Result<()> {
        self.confirm_late(name, tenant).await?;
        let due = self
            .client
            .next_grpc_attempt
            .lock()
            .take_if(|it| it.add_bytes_and_check_due(bytes));
        let (Some(attempt), Some(address)) = (due, &self.client.http.connection.grpc_url) else {
            return Ok(());
        };
        let began = Instant::now();
        let reach = erased(async {
            let grpc = self.client.http.new_grpc(address, attempt.limit)?;
            self.client.check_grpc(&grpc).await?;
            self.confirm_is_same_server(&grpc, name, tenant)
                .await
                .map(|()| grpc)
        });
        match reach.await {
            Ok(grpc) => drop(self.client.grpc.set(grpc.into())),
            Err(_) => {
                *self.client.next_grpc_attempt.lock() =
                    Some(attempt.rescheduled_after_failure(began.elapsed()))
            }
        }
        Ok(())
    }

    /// Like [`GrpcCheck::confirm`], but compares several positions, and every object must match. It is used if nothing
    /// else is read over REST, so that a copy without some of the objects is detected here. True if gRPC is confirmed
    /// now.
    pub(in crate::weaviate) async fn confirm_at_several_cursors(
        self,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<bool> {
        if let Some(grpc) = self.client.grpc.get()
            && self.client.confirmed_grpc_for(name).is_none()
            && self
                .protocols_agree_at_all_cursors(grpc, name, tenant)
                .await?
        {
            self.client
                .confirmations
                .add(name, SameServerEvidence::Objects);
        }
        Ok(self.client.confirmed_grpc_for(name).is_some())
    }

    /// Compares the first objects of a tenant over gRPC and REST; `None` if they differ.
    async fn compare_first_objects(
        self,
        grpc: &GrpcClient,
        collection: &CollectionName,
        tenant: &Tenant,
    ) -> Result<Option<SameServerEvidence>> {
        let request = first_page_request(collection, tenant);
        let unreadable = match self
            .compare_protocols(grpc, &request, may_be_one_server)
            .await
        {
            Err(error) if error.reaction() == Reaction::Suspect => error,
            shown => return shown,
        };
        // One of these objects may be unreadable, which the job reports when it gets there. Any other is sufficient.
        for after in evenly_spaced_cursors() {
            let single = PageRequest {
                after,
                limit: 1,
                ..first_page_request(collection, tenant)
            };
            match self
                .compare_protocols(grpc, &single, may_be_one_server)
                .await
            {
                Ok(shown @ (Some(SameServerEvidence::Objects) | None)) => return Ok(shown),
                Err(error) if error.reaction() != Reaction::Suspect => return Err(error),
                _ => {}
            }
        }
        Err(unreadable)
    }

    /// True if there are objects, and both protocols return the same ones at several positions.
    async fn protocols_agree_at_all_cursors(
        self,
        grpc: &GrpcClient,
        collection: &CollectionName,
        tenant: &Tenant,
    ) -> Result<bool> {
        let mut has_objects = false;
        for after in evenly_spaced_cursors() {
            let request = PageRequest {
                after,
                ..first_page_request(collection, tenant)
            };
            match self
                .compare_protocols(grpc, &request, pages_prove_same_server)
                .await
            {
                Ok(Some(SameServerEvidence::Nothing)) if after.is_none() => return Ok(false),
                Ok(Some(shown)) => has_objects |= shown == SameServerEvidence::Objects,
                Ok(None) => return Ok(false),
                // An object at this position may be unreadable. The other positions are sufficient.
                Err(error) if error.reaction() == Reaction::Suspect => {}
                Err(error) => return Err(error),
            }
        }
        Ok(has_objects)
    }

    /// Compares one page over gRPC and REST; `None` if the protocols differ. Repeats the comparison a few times,
    /// because other clients may write at the same time.
    async fn compare_protocols(
        self,
        grpc: &GrpcClient,
        request: &PageRequest<'_>,
        is_alike: fn(&[KeyWithTimes], &[KeyWithTimes]) -> bool,
    ) -> Result<Option<SameServerEvidence>> {
        const TRIES: u32 = 3;
        let mut request = PageRequest { ..*request };
        let mut tries = 0;

        while tries < TRIES {
            let mut sample = PageRequest { ..request };
            let (listed, found) = tokio::join!(
                self.client.list_small_rest_page(&mut sample),
                self.client
                    .search_page_over_grpc(grpc, &request, RequestedParts::Keys)
            );
            match listed.and_then(|listed| Ok((listed, found?))) {
                // Even this small page may exceed the size limit of the server.
                Err(error) if error.reaction() == Reaction::TooLarge && request.limit > 1 => {
                    request.limit /= 2;
                    continue;
                }
                shown => {
                    let (listed, found) = shown?;
                    let listed = times_from_rest_page(&listed);
                    let mut found = times_from_grpc_page(&found);
                    found.truncate(sample.limit as usize);
                    if is_alike(&listed, &found) {
                        return Ok(Some(if listed.is_empty() {
                            SameServerEvidence::Nothing
                        } else {
                            SameServerEvidence::Objects
                        }));
                    }
                }
            }
            tries += 1;
        }

        // gRPC leaves out expired objects, which REST still lists.
        if matches!(self.client.collection(request.collection).await?, Collection::Found(found) if found.has_ttl()?)
            && self
                .client
                .search_page_over_grpc(grpc, &request, RequestedParts::Keys)
                .await?
                .len()
                == 0
        {
            return Ok(Some(SameServerEvidence::Nothing));
        }

        let is_same = self.client.replication(request.collection).is_some()
            && self.grpc_shows_quorum_version(grpc, &request).await?;
        Ok(is_same.then_some(SameServerEvidence::Objects))
    }

    /// True if gRPC returns an object with the times that a quorum has. Behind a balancer the two listings may come from
    /// different replicas, of which one is stale.
    async fn grpc_shows_quorum_version(
        self,
        grpc: &GrpcClient,
        request: &PageRequest<'_>,
    ) -> Result<bool> {
        for (key, times) in times_from_grpc_page(
            &self
                .client
                .search_page_over_grpc(grpc, request, RequestedParts::Keys)
                .await?,
        ) {
            if self.client.times(request.collection, &key).await? == Some(times) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The error for gRPC that belongs to another server. `seen` tells how that was detected.
    pub(in crate::weaviate) fn wrong_server_error(self, grpc: &GrpcClient, seen: &str) -> Error {
        let message = format!(
            "gRPC at {} belongs to another server than {}: {seen}",
            grpc.address(),
            self.client.address()
        );
        self.client.http.refusal_error(message).with_hint(format!(
            "pass the gRPC address of this server {PASS_GRPC_URL_HINT}, or use --transport rest"
        ))
    }

    /// The times of an object over gRPC; `None` if it does not exist or has expired.
    pub(in crate::weaviate) async fn times_over_grpc(
        self,
        grpc: &GrpcClient,
        name: &CollectionName,
        key: &Key,
    ) -> Result<Option<Times>> {
        let before = key.id.to_u128().checked_sub(1).map(ObjectId::from_u128);
        let request = PageRequest {
            collection: name,
            tenant: &key.tenant,
            after: before,
            limit: 1,
        };
        let found = self
            .client
            .search_page_over_grpc(grpc, &request, RequestedParts::Keys)
            .await?;
        let is_it = found.len() > 0 && found.key(0) == key;
        Ok(is_it.then(|| found.times(0)))
    }
}

type KeyWithTimes = (Key, Times);

fn first_page_request<'a>(collection: &'a CollectionName, tenant: &'a Tenant) -> PageRequest<'a> {
    PageRequest {
        collection,
        tenant,
        after: None,
        limit: OBJECTS_TO_COMPARE,
    }
}

fn times_from_rest_page(page: &RestPage) -> Vec<KeyWithTimes> {
    let keys = page.keys().cloned().enumerate();
    keys.map(|(index, key)| (key, page.times(index))).collect()
}

fn times_from_grpc_page(page: &GrpcSearchPage) -> Vec<KeyWithTimes> {
    let keys = page.keys().cloned().enumerate();
    keys.map(|(index, key)| (key, page.times(index))).collect()
}

/// True if most of the objects that both pages contain have the same times, or if both pages are empty. An object in
/// only one page proves nothing, because it may have been written, deleted or expired in between.
fn may_be_one_server(listed: &[KeyWithTimes], found: &[KeyWithTimes]) -> bool {
    let mut same = 0;
    let mut other = 0;
    for (key, times) in found {
        match listed.iter().find(|(listed, _)| listed == key) {
            Some((_, listed)) if listed == times => same += 1,
            Some(_) => other += 1,
            None => {}
        }
    }
    same > other || (listed.is_empty() && found.is_empty())
}

/// True if both pages have the same objects with the same times, as far as both pages reach. A page that is not full
/// reaches to the end.
fn pages_prove_same_server(listed: &[KeyWithTimes], found: &[KeyWithTimes]) -> bool {
    let is_full = |page: &&[KeyWithTimes]| page.len() >= OBJECTS_TO_COMPARE as usize;
    let full = [listed, found].into_iter().filter(is_full);
    let end = full
        .filter_map(|page| page.last())
        .map(|(key, _)| key)
        .min();
    let within = |object: &&KeyWithTimes| end.is_none_or(|end| object.0 <= *end);
    let listed = listed.iter().filter(within);
    let found = found.iter().filter(within);
    listed.eq(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn objects(list: &[(u128, i64, i64)]) -> Vec<KeyWithTimes> {
        let timed = |&(id, created, updated): &(u128, i64, i64)| {
            let key = Key::of(ObjectId::from_u128(id));
            (key, Times { created, updated })
        };
        list.iter().map(timed).collect()
    }

    #[test]
    fn one_server_returns_the_same_objects_except_for_concurrent_writes() {
        let listed = objects(&[(1, 5, 5), (2, 5, 5), (3, 5, 5)]);
        for found in [
            &[(1, 5, 5), (2, 5, 5), (3, 5, 5)][..],
            &[(1, 5, 5), (2, 5, 9), (3, 5, 5)],
            &[(3, 5, 5), (4, 6, 6)],
        ] {
            assert!(may_be_one_server(&listed, &objects(found)), "{found:?}");
        }
        assert!(may_be_one_server(&[], &[]));
    }

    #[test]
    fn another_server_has_other_objects_or_other_times() {
        let listed = objects(&[(1, 5, 5), (2, 5, 5)]);
        for found in [
            &[][..],
            &[(3, 5, 5)],
            &[(1, 6, 6), (2, 6, 6)],
            // A copy that was changed afterwards.
            &[(1, 5, 8), (2, 5, 8)],
        ] {
            assert!(!may_be_one_server(&listed, &objects(found)), "{found:?}");
            assert!(!may_be_one_server(&objects(found), &listed), "{found:?}");
        }
    }

    #[test]
    fn pages_of_one_server_are_equal_as_far_as_both_reach() {
        let page = |ids: &[u128]| {
            let timed: Vec<_> = ids.iter().map(|id| (*id, 5, 5)).collect();
            objects(&timed)
        };
        let full: Vec<u128> = (1..=16).collect();
        assert!(pages_prove_same_server(&[], &[]));
        assert!(pages_prove_same_server(&page(&[1, 2]), &page(&[1, 2])));
        assert!(pages_prove_same_server(&page(&full), &page(&full)));
        let lacking_one: Vec<u128> = (1..=17).filter(|id| *id != 9).collect();
        for (one, two) in [
            (page(&[1, 2]), page(&[1])),
            (page(&[1]), page(&[])),
            (page(&full), page(&full[..15])),
            (page(&full), page(&lacking_one)),
            (page(&[1, 2]), objects(&[(1, 5, 5), (2, 5, 6)])),
        ] {
            assert!(!pages_prove_same_server(&one, &two) && !pages_prove_same_server(&two, &one));
        }
        // The new object lies beyond the end of the other page.
        let longer: Vec<u128> = (1..=17).collect();
        assert!(pages_prove_same_server(&page(&full), &page(&longer)));
    }
}
