//! Finds out how the ids of a source are spelled, so that a target gets the same spelling.
//!
//! No reply shows a spelling, but a filter finds an id only as it was written. So one filter asks for the ids of the first
//! page that a job reads, while its tenant is active. Only if it misses some, further filters ask for the first 100 ids
//! of that tenant in each spelling. Other tenants must share an unusual one, because each may have its own writer. The
//! first active ones are asked at once, before a copy writes an id, and others when the job reads them.
//! A mixture and a refused first filter count as the usual spelling, which is also the only one that replicas store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::model::{CollectionName, IdSpelling, Key, ObjectId, Tenant};
use crate::sync::Mutex;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::client::id_spellings::{RecordIdSpelling, SharedIdSpelling, SpellingProbe};
use crate::weaviate::grpc::Method;
use crate::weaviate::read::search_page::{GrpcSearchPage, RequestedParts, add_id_filter};

/// The number of ids that must share a spelling.
const PROBED_IDS: u32 = 100;
/// The number of tenants that must share an unusual spelling.
const PROBED_TENANTS: usize = 16;
/// The number of transient errors after which a probe counts as refused, because a gateway may never pass it on.
const MAX_FAILURES: u32 = 3;

impl Client {
    /// Makes the next page of the collection find out how its ids are spelled, unless that is `known`. `filled` has the
    /// tenants of the job that are active and have objects.
    pub(crate) fn probe_id_spelling_of(
        &self,
        name: &CollectionName,
        known: Option<IdSpelling>,
        filled: &[Tenant],
        record: RecordIdSpelling,
    ) -> SharedIdSpelling {
        let found = Arc::new(Mutex::new(known));
        // Only further tenants can contradict an earlier attempt.
        let asked = BTreeSet::from_iter(known.map(|_| Tenant::NONE));
        let probe = Arc::new(SpellingProbe {
            found: found.clone(),
            record,
            first_tenants: filled.iter().take(PROBED_TENANTS).cloned().collect(),
            asked: tokio::sync::Mutex::new(asked),
            failures: AtomicU32::new(0),
        });
        self.id_spellings.probes.lock().insert(name.clone(), probe);
        self.use_id_spelling(name, found.clone());
        found
    }

    /// Makes batches write the ids of the collection in this spelling.
    pub(crate) fn use_id_spelling(&self, name: &CollectionName, spelling: SharedIdSpelling) {
        let mut known = self.id_spellings.known.lock();
        known.insert(name.clone(), spelling);
    }

    /// The spelling in which batches write the ids of the collection.
    pub(in crate::weaviate) fn id_spelling(&self, name: &CollectionName) -> IdSpelling {
        if self.replication(name).is_some() {
            return IdSpelling::Usual;
        }
        let known = self.id_spellings.known.lock();
        let spelling = known.get(name).and_then(|it| *it.lock());
        spelling.unwrap_or_default()
    }

    /// The texts for a filter on these keys: each id as usual, and in the collection's spelling if that is another.
    pub(in crate::weaviate) fn ids_for_filter(
        &self,
        name: &CollectionName,
        keys: &[Key],
    ) -> Vec<String> {
        let mut ids = Vec::from_iter(keys.iter().map(|key| key.id.to_string()));
        let spelling = self.id_spelling(name);
        if spelling != IdSpelling::Usual {
            ids.extend(keys.iter().map(|key| key.id.spelled(spelling)));
        }
        ids
    }

    /// Runs the probe that the collection is waiting for, if any, with the `keys` of a page that was just read. It fails
    /// only during an outage of the server, after which the page is read again, or if the job cannot record the result.
    pub(in crate::weaviate) async fn run_due_spelling_probe(
        &self,
        name: &CollectionName,
        keys: &[Key],
    ) -> Result<()> {
        let probe = self.id_spellings.probes.lock().get(name).cloned();
        let (Some(probe), None) = (probe, self.replication(name)) else {
            return Ok(());
        };

        let mut asked = probe.asked.lock().await;
        for (at, Key { tenant, .. }) in keys.iter().enumerate() {
            let known = *probe.found.lock();
            if known == Some(IdSpelling::Usual) || asked.len() >= PROBED_TENANTS {
                break;
            }
            if asked.contains(tenant) {
                continue;
            }

            let expected = known.unwrap_or_default();
            let answer = loop {
                match self
                    .find_id_spelling(name, tenant, &keys[at..], expected)
                    .await
                {
                    Err(error)
                        if error.is_transient()
                            && probe.failures.fetch_add(1, Ordering::Relaxed) < MAX_FAILURES =>
                    {
                        if !self.is_ready().await {
                            // A new error, so that nobody blames the size or the objects of the page.
                            return Err(Error::transient(error.message().to_owned()));
                        }
                    }
                    found => break found.unwrap_or(expected),
                }
            };
            let is_mixture = answer != expected
                && (known.is_some() || self.has_other_spelling(name, &probe, tenant, answer).await);
            let spelling = if is_mixture {
                IdSpelling::Usual
            } else {
                answer
            };
            // A later attempt does not see this tenant again, so it needs the usual spelling too.
            if spelling != expected || (known.is_none() && tenant.name().is_some()) {
                (probe.record)(spelling)?;
            }
            *probe.found.lock() = Some(spelling);
            asked.insert(tenant.clone());
        }
        Ok(())
    }

    /// True if one of the probe's first tenants has another `spelling` than `tenant`. One that gives no clear answer is
    /// passed over, because it or one of its objects may be gone. It is asked again when the job reads it.
    async fn has_other_spelling(
        &self,
        name: &CollectionName,
        probe: &SpellingProbe,
        tenant: &Tenant,
        spelling: IdSpelling,
    ) -> bool {
        for other in probe.first_tenants.iter().filter(|it| *it != tenant) {
            match self.spelling_of_first_ids(name, other, spelling).await {
                Ok(Some(found)) if found != spelling => return true,
                Err(error) if error.is_transient() && !self.is_ready().await => break,
                Ok(_) | Err(_) => {}
            }
        }
        false
    }

    /// True if the active `tenant` has objects, and the first ones all have the usual spelling. False if the server does
    /// not tell; fails only during an outage.
    pub(in crate::weaviate) async fn has_usual_ids(
        &self,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<bool> {
        let found = match self.indexes().first_keys(name, tenant, PROBED_IDS).await {
            Ok(first) if first.is_empty() => Ok(false),
            Ok(first) => self.finds_all(name, &first, IdSpelling::Usual).await,
            Err(error) => Err(error),
        };
        match found {
            Err(error) if error.is_transient() && !self.is_ready().await => {
                // A new error, so that nobody blames the size or the objects of the batch.
                Err(Error::transient(error.message().to_owned()))
            }
            found => Ok(found.unwrap_or(false)),
        }
    }

    /// The spelling that the first ids of `tenant` share. `page` begins with keys of that tenant. If those have the
    /// `expected` spelling, one request is enough.
    async fn find_id_spelling(
        &self,
        name: &CollectionName,
        tenant: &Tenant,
        page: &[Key],
        expected: IdSpelling,
    ) -> Result<IdSpelling> {
        let of_tenant = page.iter().take_while(|key| key.tenant == *tenant);
        let some = Vec::from_iter(of_tenant.take(PROBED_IDS as usize).cloned());
        if self.finds_all(name, &some, expected).await? {
            return Ok(expected);
        }

        // The page may be short, or begin anywhere.
        let found = self.spelling_of_first_ids(name, tenant, IdSpelling::Usual);
        Ok(found.await?.unwrap_or_default())
    }

    /// The spelling in which a filter finds all the first ids of `tenant`. The `likely` one is tried first.
    async fn spelling_of_first_ids(
        &self,
        name: &CollectionName,
        tenant: &Tenant,
        likely: IdSpelling,
    ) -> Result<Option<IdSpelling>> {
        let first = self.indexes().first_keys(name, tenant, PROBED_IDS).await?;
        let mut spellings = IdSpelling::ALL;
        spellings.sort_by_key(|it| *it != likely);
        for spelling in spellings {
            if self.finds_all(name, &first, spelling).await? {
                return Ok(Some(spelling));
            }
        }
        Ok(None)
    }

    /// True if a filter on this spelling finds all `keys`, which must be of one active tenant.
    async fn finds_all(
        &self,
        name: &CollectionName,
        keys: &[Key],
        spelling: IdSpelling,
    ) -> Result<bool> {
        let Some(Key { tenant, .. }) = keys.first() else {
            return Ok(true);
        };
        let request = PageRequest {
            collection: name,
            tenant,
            after: None,
            limit: u32::try_from(keys.len()).unwrap_or(u32::MAX),
        };
        let ids = Vec::from_iter(keys.iter().map(|key| key.id.spelled(spelling)));

        let found = if let Some(grpc) = self.confirmed_grpc_for(name) {
            let mut search = request.encode_grpc_search(RequestedParts::Keys).to_vec();
            add_id_filter(&mut search, ids);
            let reply = self.call(grpc, Method::Search, search.into()).await?;
            let page = GrpcSearchPage::parse(reply, tenant)?;
            BTreeSet::from_iter(page.keys().map(|key| key.id))
        } else {
            self.find_spelled_ids_over_graphql(&request, ids).await?
        };
        Ok(keys.iter().all(|key| found.contains(&key.id)))
    }

    async fn find_spelled_ids_over_graphql(
        &self,
        request: &PageRequest<'_>,
        ids: Vec<String>,
    ) -> Result<BTreeSet<ObjectId>> {
        let name = request.collection;
        let limit = request.limit;
        let ids = Value::from(ids);
        let tenant = request.tenant.name();
        let tenant = tenant.map_or(String::new(), |it| format!("tenant:{},", json!(it)));
        let filter = format!(r#"where:{{path:["id"],operator:ContainsAny,valueText:{ids}}}"#);
        let query =
            format!("{{Get{{{name}({tenant}limit:{limit},{filter}){{_additional{{id}}}}}}}}");
        let reply = self.graphql(&json!({"query": query})).await?;
        let reply: Value = self.parse("find objects", &reply)?;

        let Some(hits) = reply["data"]["Get"][name.as_str()].as_array() else {
            return Err(self.http.refusal_error("GraphQL does not filter by ids"));
        };
        let id_of = |hit: &Value| ObjectId::parse(hit["_additional"]["id"].as_str()?).ok();
        Ok(hits.iter().filter_map(id_of).collect())
    }
}
