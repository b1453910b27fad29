//! Reads objects from a live collection, through its [`CollectionHandle`].
//!
//! Every read starts here, so all reads choose between gRPC and REST, keep to `--rate`, and retry in the same way. The
//! requests themselves are in `weaviate`, and the caller must activate the tenants that it reads.

use std::ops::Deref;
use std::sync::Arc;

use crate::engine::RateLimiter;
use crate::error::{Reaction, Result};
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::server::ServerHandle;
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::pipe::{Budget, Page, Reject, Source};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, CollectionSource, ReadPlan, Wanted};

/// The words that describe a read of objects in messages about retries.
const READ_OBJECTS: &str = "read objects";

/// The parts of each object that a read asks the server for.
#[derive(Clone, Copy)]
pub(crate) enum Fields {
    /// The read asks for whole objects, with their vectors.
    All,
    /// The read asks for everything of an object except its vectors.
    Properties,
    /// The read asks only for the id of each object and its times of creation and last update.
    Keys,
    /// The read asks only for the id and the times of each object, and always uses REST. This is for a check that must
    /// not depend on gRPC.
    KeysOverRest,
}

impl Fields {
    /// The fields for a read of whole objects, with or without their vectors.
    pub fn properties_and_optional_vectors(with_vectors: bool) -> Self {
        if with_vectors {
            Fields::All
        } else {
            Fields::Properties
        }
    }
}

/// A collection on a server, with everything that is needed to read it: the client, the schema, the retry policy and
/// the rate limit. Clones share the rate limit.
#[derive(Clone)]
pub(crate) struct CollectionHandle {
    pub client: Arc<Client>,
    pub name: CollectionName,
    pub definition: Arc<Definition>,
    pub policy: Policy,
    pub rate: Arc<RateLimiter>,
}

impl CollectionHandle {
    pub fn new(
        session: &Session,
        client: &Arc<Client>,
        name: &CollectionName,
        definition: &Definition,
    ) -> Self {
        CollectionHandle {
            client: client.clone(),
            name: name.clone(),
            definition: Arc::new(definition.clone()),
            policy: session.context().policy,
            rate: Arc::new(RateLimiter::new(&session.tuning)),
        }
    }

    /// A handle for requests to the server of this collection, which retries them by the same policy.
    pub fn server_handle(&self) -> ServerHandle<'_> {
        ServerHandle::new(&self.policy, &self.client)
    }

    /// Lists the active tenants of the collection, which can be read now. For a collection without tenants, the list
    /// has only [`Tenant::NONE`].
    pub async fn fetch_active_tenants(&self) -> Result<Vec<Tenant>> {
        if !self.definition.has_tenants()? {
            return Ok(vec![Tenant::NONE]);
        }
        let all = self.server_handle().tenants(&self.name).await?;
        Ok(active_tenants_among(&all))
    }

    /// A handle of the same collection with another schema, for use after the schema has changed. Both handles share
    /// the rate limit.
    pub fn clone_with_schema(&self, definition: &Definition) -> Self {
        let definition = Arc::new(definition.clone());
        CollectionHandle {
            definition,
            ..self.clone()
        }
    }

    /// Chooses the fastest protocol and request that return `fields` of this collection's objects exactly. REST is
    /// exact for every schema.
    pub fn choose_read_plan(&self, fields: Fields) -> ReadPlan {
        let wanted = match fields {
            Fields::All => Wanted::Everything,
            Fields::Keys => Wanted::Keys,
            Fields::Properties => return ReadPlan::PropertiesOverRest,
            Fields::KeysOverRest => return ReadPlan::KeysOverRest,
        };
        ReadPlan::choose(&self.client, &self.definition, wanted).unwrap_or(ReadPlan::Rest)
    }

    /// Creates a source that reads `fields` of the objects in the given tenants, which must be active when they are
    /// read. A source that is used only for reads by id needs no tenants.
    pub fn new_object_source(
        &self,
        fields: Fields,
        tenants: impl IntoIterator<Item = Tenant>,
    ) -> CollectionSource {
        let client = self.client.clone();
        let name = self.name.clone();
        CollectionSource::new(
            client,
            name,
            Vec::from_iter(tenants),
            self.choose_read_plan(fields),
        )
        .with_definition(&self.definition)
    }

    /// Reads the objects in `ranges` of a source of this collection page by page, with retries and within the rate
    /// limit. `most` limits the size of each page.
    pub fn page_reader_for_ranges<S: Source, R: Deref<Target = S> + Send + Sync>(
        &self,
        source: R,
        ranges: Vec<Bounds>,
        most: Budget,
    ) -> Pages<R> {
        Pages::new(&self.policy, READ_OBJECTS, source, ranges, most).with_rate(self.rate.clone())
    }

    /// Reads the objects with the given keys, which must be sorted, and returns those that exist as one page.
    pub async fn read_by_keys(&self, source: &CollectionSource, keys: &[Key]) -> Result<Page> {
        let permit = self
            .rate
            .acquire_read_permit(keys.len(), &self.policy.stop)
            .await?;
        let page = self.policy.run(READ_OBJECTS, || source.these(keys)).await?;
        permit
            .finish_read_and_throttle(&page, &self.policy.stop)
            .await?;
        Ok(page)
    }

    /// Reads objects by their keys like [`CollectionHandle::read_by_keys`], but lists an object that makes its request
    /// fail as unreadable in the page. Such objects are found by halving the failed requests.
    pub async fn read_by_keys_listing_unreadable(
        &self,
        source: &CollectionSource,
        keys: &[Key],
    ) -> Result<Page> {
        let mut unreadable = Vec::new();
        let mut parts = vec![keys];
        while let Some(part) = parts.pop() {
            let read = async || match source.these(part).await {
                Err(error)
                    if !matches!(error.reaction(), Reaction::Suspect | Reaction::TooLarge) =>
                {
                    Err(error)
                }
                read => Ok(read),
            };
            let permit = self
                .rate
                .acquire_read_permit(part.len(), &self.policy.stop)
                .await?;
            match (self.policy.run(READ_OBJECTS, read).await?, part) {
                (Ok(page), _) if part.len() == keys.len() => {
                    permit
                        .finish_read_and_throttle(&page, &self.policy.stop)
                        .await?;
                    return Ok(page);
                }
                (Ok(_), _) => {}
                (Err(error), [key]) => unreadable.push(Reject {
                    key: key.clone(),
                    reason: error.message().to_owned(),
                }),
                (Err(_), _) => parts.extend(part.chunks(part.len().div_ceil(2).max(1))),
            }
        }
        let mut others = keys.to_vec();
        others.retain(|key| unreadable.iter().all(|it| it.key != *key));
        let mut page = self.read_by_keys(source, &others).await?;
        page.unreadable.extend(unreadable);
        Ok(page)
    }
}
