//! Reads objects by their ids.

use std::collections::HashSet;

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::Result;
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::{GrpcClient, Method};
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::read::page::{ObjectDataLocation, ReadPage, ReadPlan, size_of_search};
use crate::weaviate::read::search_page::{GrpcSearchPage, RequestedParts, add_id_filter};

/// The number of objects that are requested one by one at the same time.
const PARALLEL_OBJECT_READS: usize = 8;

impl Client {
    /// The objects with these keys, which must be of one active tenant. They are sorted; missing objects are left out.
    pub(in crate::weaviate) async fn read_by_keys(
        &self,
        plan: ReadPlan,
        collection: &CollectionName,
        tenant: &Tenant,
        keys: &[Key],
    ) -> Result<ReadPage> {
        let request = PageRequest {
            collection,
            tenant,
            after: None,
            limit: u32::try_from(keys.len()).unwrap_or(u32::MAX),
        };

        let is_replicated = self.checks_replicas(collection);
        let mut page = match (plan, self.confirmed_grpc_for(collection)) {
            (ReadPlan::Grpc, Some(grpc))
                if !is_replicated || self.may_list_above_level_one(collection) =>
            {
                let mut lists = Vec::new();
                if is_replicated {
                    lists.push(
                        self.update_times_of_keys(self.highest_consistency_level(), &request, keys)
                            .await?,
                    );
                }
                let found = self
                    .search_by_keys(grpc, &request, keys, RequestedParts::All)
                    .await?;
                let mut page = self
                    .reread_inexact(ReadPage::from_grpc_page(found), &request)
                    .await?;
                self.keep_where_replicas_agree(&mut page, &lists);
                page
            }
            // A filter asks one replica. A request for one object asks a quorum, even if replicas are not compared.
            (ReadPlan::KeysOverGrpc, Some(grpc))
                if self.replication(collection).is_none() && keys.len() > PARALLEL_OBJECT_READS =>
            {
                ReadPage::from_grpc_page(
                    self.search_by_keys(grpc, &request, keys, RequestedParts::Keys)
                        .await?,
                )
            }
            _ => ReadPage::empty(),
        };

        // The server's filter misses objects whose ids were written in another spelling, and some after a crash.
        // So only a request for the object itself proves that it is missing.
        let found: HashSet<&Key> = page.keys().collect();
        let others = keys.iter().filter(|key| !found.contains(key));
        let others: Vec<Key> = others.cloned().collect();
        let others = stream::iter(others).map(async |key| {
            let body = self.fetch_object_with_vectors(collection, &key).await?;
            let alone = body.map(|body| RestPage::parse_single_object(body, tenant));
            Ok::<_, crate::error::Error>((key, alone.transpose()?))
        });
        let others: Vec<(Key, Option<RestPage>)> = others
            .buffer_unordered(PARALLEL_OBJECT_READS)
            .try_collect()
            .await?;
        for (key, alone) in others {
            let place = alone.map(|alone| ObjectDataLocation::Alone(Box::new(alone)));
            page.objects.extend(place.map(|place| (key, place)));
        }

        page.objects.sort_by(|one, two| one.0.cmp(&two.0));
        Ok(page.mark_too_deep_unreadable())
    }

    /// The keys that one filter finds for all spellings of these ids, which must be of this active tenant.
    pub(in crate::weaviate) async fn find_ids_in_any_spelling(
        &self,
        grpc: &GrpcClient,
        collection: &CollectionName,
        tenant: &Tenant,
        keys: &[Key],
    ) -> Result<HashSet<Key>> {
        let request = PageRequest {
            collection,
            tenant,
            after: None,
            limit: u32::try_from(keys.len()).unwrap_or(u32::MAX),
        };
        let mut search = request.encode_grpc_search(RequestedParts::Keys).to_vec();
        add_id_filter(&mut search, keys.iter().flat_map(|key| key.id.spellings()));
        let size = size_of_search(&request, RequestedParts::Keys);
        let reply = self.call_of_size(grpc, Method::Search, search.into(), size);
        Ok(GrpcSearchPage::parse(reply.await?, tenant)?
            .keys()
            .cloned()
            .collect())
    }

    async fn search_by_keys(
        &self,
        grpc: &GrpcClient,
        request: &PageRequest<'_>,
        keys: &[Key],
        parts: RequestedParts,
    ) -> Result<GrpcSearchPage> {
        let mut search = request.encode_grpc_search(parts).to_vec();
        add_id_filter(&mut search, self.ids_for_filter(request.collection, keys));
        let reply = self.call(grpc, Method::Search, search.into());
        GrpcSearchPage::parse(reply.await?, request.tenant)
    }
}
