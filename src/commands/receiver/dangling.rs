//! References to objects that no longer exist. A server keeps them when their target is deleted, and no query follows them.
//! A collection with tenants refuses to get them, so a copy without them is as complete as it can be.

use std::collections::HashMap;

use crate::commands::live::server::ServerHandle;
use crate::commands::receiver::contents::{Content, Contents};
use crate::count::counted;
use crate::error::{Kind, Result};
use crate::model::{Beacon, CollectionName, Key, ObjectId, Renames, Tenant};
use crate::retry::Policy;
use crate::weaviate::{Client, Collection, TenantStatus};

/// Asks one server whether the targets of references exist.
pub(in crate::commands) struct Dangling<'a> {
    client: &'a Client,
    policy: &'a Policy,
    /// From the names in the beacons to those at this server.
    renames: Renames,
    /// True for the collections and tenants in which a missing object proves something.
    is_whole: &'a IsWhole<'a>,
    /// The places by collection and by the tenant that refers to it.
    places: HashMap<(String, Tenant), Place>,
}

type IsWhole<'a> = dyn Fn(&CollectionName, &Tenant) -> bool + Sync + 'a;

/// Where the targets of references are.
enum Place {
    In(Tenant),
    Deleted,
    Unreadable,
}

impl<'a> Dangling<'a> {
    pub fn at(
        client: &'a Client,
        policy: &'a Policy,
        renames: Renames,
        is_whole: &'a IsWhole<'a>,
    ) -> Self {
        let places = HashMap::new();
        Dangling {
            client,
            policy,
            renames,
            is_whole,
            places,
        }
    }

    /// The objects whose `copies` lack references to missing objects, and nothing else.
    pub async fn among(&mut self, originals: &Contents, copies: &Contents) -> Result<Vec<Key>> {
        let mut found = Vec::new();
        for (key, original) in originals {
            if let Some(copy) = copies.get(key).filter(|it| !original.equals(it))
                && self.explains(key, original, copy).await?
            {
                found.push(key.clone());
            }
        }
        Ok(found)
    }

    async fn explains(&mut self, key: &Key, original: &Content, copy: &Content) -> Result<bool> {
        let Some(lacking) = original.lacking_beacons(copy).filter(|it| !it.is_empty()) else {
            return Ok(false);
        };
        for beacon in lacking {
            match self.is_missing(&key.tenant, &beacon).await {
                Ok(true) => {}
                Err(error) if error.kind() != Kind::Unauthorised => return Err(error),
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    async fn is_missing(&mut self, tenant: &Tenant, beacon: &str) -> Result<bool> {
        let target = Beacon::parse(beacon).and_then(|it| {
            let name = CollectionName::parse(self.renames.name(it.collection?)).ok()?;
            Some((name, ObjectId::parse(it.id).ok()?))
        });
        let Some((name, id)) = target.filter(|_| *tenant != Tenant::NONE) else {
            return Ok(false);
        };
        if !(self.is_whole)(&name, tenant) {
            return Ok(false);
        }
        let (doing, asked) = (
            "find a referenced object",
            (name.to_string(), tenant.clone()),
        );
        if !self.places.contains_key(&asked) {
            let place = self
                .policy
                .run(doing, || place(self.client, &name, tenant))
                .await?;
            self.places.insert(asked.clone(), place);
        }
        let key = match self.places.get(&asked) {
            Some(Place::In(tenant)) => Key::of(id).in_tenant(tenant),
            place => return Ok(matches!(place, Some(Place::Deleted))),
        };
        Ok(!ServerHandle::new(self.policy, self.client)
            .has_object(&name, &key)
            .await?)
    }
}

/// A request for an object of an inactive tenant would fail, or activate it.
async fn place(client: &Client, name: &CollectionName, tenant: &Tenant) -> Result<Place> {
    let Collection::Found(found) = client.collection(name).await? else {
        return Ok(Place::Unreadable);
    };
    if !found.has_tenants()? {
        return Ok(Place::In(Tenant::NONE));
    }
    let states = client.states_of(name, &[tenant.to_string()]).await?;
    Ok(match states.first().map(|it| it.status) {
        Some(TenantStatus::Hot) => Place::In(tenant.clone()),
        Some(_) => Place::Unreadable,
        None => Place::Deleted,
    })
}

/// The note for this number of objects.
pub(in crate::commands) fn dangling_note(objects: u64) -> Option<String> {
    (objects > 0).then(|| {
        let objects = counted(objects, "object");
        format!("left out in {objects}: references to missing objects, which a tenant refuses")
    })
}
