//! The handle of a live collection. Every read starts here, so each chooses its protocol, keeps the rate, and retries in
//! the same way.

use std::ops::Deref;
use std::sync::Arc;

use crate::commands::listing::pages::Pages;
use crate::commands::live::server::ServerHandle;
use crate::commands::session::Session;
use crate::engine::RateLimiter;
use crate::error::{Reaction, Result};
use crate::job::Bounds;
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::pipe::{Budget, Page, Reject, Source};
use crate::retry::Policy;
use crate::weaviate::{Client, CollectionSource, ReadPlan, TenantStatus, Wanted};

const READ: &str = "read objects";

/// What is read of each object.
#[derive(Clone, Copy)]
pub(crate) enum Fields {
    All,
    /// All but the vectors.
    Properties,
    /// The id and the times.
    Keys,
    /// The same over REST, for a check that must not depend on gRPC.
    ListedKeys,
}

impl Fields {
    pub fn of_objects(with_vectors: bool) -> Self {
        if with_vectors {
            Fields::All
        } else {
            Fields::Properties
        }
    }
}

/// A collection on a server. Clones share the rate.
#[derive(Clone)]
pub(crate) struct Handle {
    pub client: Arc<Client>,
    pub name: CollectionName,
    pub definition: Arc<Definition>,
    pub policy: Policy,
    pub rate: Arc<RateLimiter>,
}

impl Handle {
    pub fn new(
        session: &Session,
        client: &Arc<Client>,
        name: &CollectionName,
        definition: &Definition,
    ) -> Self {
        Handle {
            client: client.clone(),
            name: name.clone(),
            definition: Arc::new(definition.clone()),
            policy: session.context().policy,
            rate: Arc::new(RateLimiter::new(&session.tuning)),
        }
    }

    /// The handle of its server.
    pub fn server(&self) -> ServerHandle<'_> {
        ServerHandle::new(&self.policy, &self.client)
    }

    /// The tenants that can be read now. For a collection without tenants, that is [`Tenant::NONE`].
    pub async fn active_tenants(&self) -> Result<Vec<Tenant>> {
        if !self.definition.has_tenants()? {
            return Ok(vec![Tenant::NONE]);
        }
        let mut all = self.server().tenants(&self.name).await?;
        all.retain(|it| it.status == TenantStatus::Hot);
        Ok(all.iter().map(|it| Tenant::named(&it.name)).collect())
    }

    /// The same collection with the definition that it has now.
    pub fn with(&self, definition: &Definition) -> Self {
        let definition = Arc::new(definition.clone());
        Handle {
            definition,
            ..self.clone()
        }
    }

    /// The fastest way that is exact. REST is exact for every definition.
    pub fn plan(&self, fields: Fields) -> ReadPlan {
        let wanted = match fields {
            Fields::All => Wanted::Everything,
            Fields::Keys => Wanted::Keys,
            Fields::Properties => return ReadPlan::PropertiesOverRest,
            Fields::ListedKeys => return ReadPlan::KeysOverRest,
        };
        ReadPlan::choose(&self.client, &self.definition, wanted).unwrap_or(ReadPlan::Rest)
    }

    /// These tenants, which must be active when they are read. Reads by id need none.
    pub fn source(
        &self,
        fields: Fields,
        tenants: impl IntoIterator<Item = Tenant>,
    ) -> CollectionSource {
        let (client, name) = (self.client.clone(), self.name.clone());
        CollectionSource::new(client, name, Vec::from_iter(tenants), self.plan(fields))
            .defined_by(&self.definition)
    }

    /// The objects in these ranges of one of its sources.
    pub fn pages<S: Source, R: Deref<Target = S> + Send + Sync>(
        &self,
        source: R,
        ranges: Vec<Bounds>,
        most: Budget,
    ) -> Pages<R> {
        Pages::of(&self.policy, READ, source, ranges, most).at(self.rate.clone())
    }

    /// Those of these objects that exist. The keys must be sorted.
    pub async fn these(&self, source: &CollectionSource, keys: &[Key]) -> Result<Page> {
        let permit = self.rate.before_read(keys.len(), &self.policy.stop).await?;
        let page = self.policy.run(READ, || source.these(keys)).await?;
        permit.pay(&page, &self.policy.stop).await?;
        Ok(page)
    }

    /// Like [`Handle::these`], but an object that makes its request fail is listed as unreadable.
    pub async fn readable(&self, source: &CollectionSource, keys: &[Key]) -> Result<Page> {
        let (mut unreadable, mut parts) = (Vec::new(), vec![keys]);
        while let Some(part) = parts.pop() {
            let read = async || match source.these(part).await {
                Err(error)
                    if !matches!(error.reaction(), Reaction::Suspect | Reaction::TooLarge) =>
                {
                    Err(error)
                }
                read => Ok(read),
            };
            let permit = self.rate.before_read(part.len(), &self.policy.stop).await?;
            match (self.policy.run(READ, read).await?, part) {
                (Ok(page), _) if part.len() == keys.len() => {
                    permit.pay(&page, &self.policy.stop).await?;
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
        let mut page = self.these(source, &others).await?;
        page.unreadable.extend(unreadable);
        Ok(page)
    }
}
