//! Reads objects by their ids.

use std::collections::HashSet;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::Result;
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::grpc::{Grpc, Method};
use crate::weaviate::http::client::Client;
use crate::weaviate::read::list_page::ListedPage;
use crate::weaviate::read::page::{Place, ReadPage, ReadPlan};
use crate::weaviate::read::search_page::{FoundPage, Parts};
use crate::weaviate::wire::protobuf::Add;

/// The number of objects that are requested one by one at the same time.
const AT_ONCE: usize = 8;

impl Client {
    /// The objects with these keys, which must be of one active tenant. They are sorted; missing objects are left out.
    pub(in crate::weaviate) async fn read_these(
        &self,
        plan: ReadPlan,
        collection: &CollectionName,
        (tenant, keys): (&Tenant, &[Key]),
    ) -> Result<ReadPage> {
        let request = PageRequest {
            collection,
            tenant,
            after: None,
            limit: u32::try_from(keys.len()).unwrap_or(u32::MAX),
        };
        let mut page = match (plan, self.grpc()) {
            (ReadPlan::Grpc, Some(grpc)) => {
                let found = self.find_these(grpc, &request, keys).await?;
                self.mend(ReadPage::of_found(found), &request).await?
            }
            _ => ReadPage::empty(),
        };
        // The server's filter misses objects whose ids were first written in upper case (1.40).
        let found: HashSet<&Key> = page.keys().collect();
        let others = keys.iter().filter(|key| !found.contains(key));
        let others: Vec<Key> = others.cloned().collect();
        let others = stream::iter(others).map(async |key| {
            let body = self.object(collection, &key).await?;
            let alone = body.map(|body| ListedPage::of_one(body, tenant));
            Ok::<_, crate::error::Error>((key, alone.transpose()?))
        });
        let others: Vec<(Key, Option<ListedPage>)> =
            others.buffer_unordered(AT_ONCE).try_collect().await?;
        for (key, alone) in others {
            let place = alone.map(|alone| Place::Alone(Box::new(alone)));
            page.objects.extend(place.map(|place| (key, place)));
        }
        page.objects.sort_by(|one, two| one.0.cmp(&two.0));
        Ok(page.without_too_deep())
    }

    async fn find_these(
        &self,
        grpc: &Grpc,
        request: &PageRequest<'_>,
        keys: &[Key],
    ) -> Result<FoundPage> {
        let search = request.search(Parts::All);
        let reply = self.call(grpc, Method::Search, with_ids(&search, keys));
        FoundPage::parse(reply.await?, request.tenant)
    }
}

impl ReadPage {
    fn empty() -> Self {
        ReadPage {
            objects: Vec::new(),
            listed: None,
            found: None,
            given: 0,
            last_given: None,
        }
    }
}

/// Adds a filter to an encoded SearchRequest.
fn with_ids(search: &[u8], keys: &[Key]) -> Bytes {
    const CONTAINS_ANY: u64 = 12;
    let mut message = search.to_vec();
    message.add_message(40, |filter| {
        filter.add_number(1, CONTAINS_ANY);
        filter.add_message(9, |texts| {
            for key in keys {
                texts.add_bytes(1, key.id.to_string().as_bytes());
            }
        });
        filter.add_message(20, |target| target.add_bytes(1, b"_id"));
    });
    message.into()
}
