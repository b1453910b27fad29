//! Recognises objects that differ from their source only because their dangling references could not be written.
//!
//! A reference dangles when the object that it points to has been deleted. The server keeps such a reference, and no
//! query follows it. But a collection with tenants refuses to store a new one, so an object that was restored or copied
//! without it is as complete as it can be. This module only reads from the server.

use std::collections::HashMap;

use crate::count::counted;
use crate::error::{Kind, Result};
use crate::live::server::ServerHandle;
use crate::model::{Beacon, CollectionName, Key, ObjectId, Renames, Tenant};
use crate::receiver::conflicts::content_hashes::{Contents, HashedContent};
use crate::retry::Policy;
use crate::weaviate::{Client, Collection, TenantStatus};

/// Finds dangling references by asking one server whether the referenced objects exist.
pub(crate) struct DanglingReferenceFinder<'a> {
    client: &'a Client,
    policy: &'a Policy,
    /// Maps the collection names in the references to the names that the collections have at this server.
    renames: Renames,
    /// Returns true for the collections and tenants that are complete at this server, so that an object which is
    /// missing there proves that a reference to it dangles.
    is_whole: &'a IsTenantComplete<'a>,
    /// A cache of where referenced objects are looked up, by the referenced collection and the tenant of the referring
    /// object.
    places: HashMap<(String, Tenant), ReferencedTenant>,
}

/// A function that says whether a tenant of a collection is complete, so that an object missing from it really does not
/// exist.
type IsTenantComplete<'a> = dyn Fn(&CollectionName, &Tenant) -> bool + Sync + 'a;

/// Says in which tenant of a referenced collection the targets of one tenant's references can be looked up, or why they
/// cannot.
enum ReferencedTenant {
    /// The referenced objects are in this active tenant, which is `Tenant::NONE` for a collection without tenants.
    In(Tenant),
    /// The referenced collection has no such tenant, so all references into it dangle.
    Deleted,
    /// The referenced collection was not found or its tenant is not active, so nothing is known about the objects.
    Unreadable,
}

impl<'a> DanglingReferenceFinder<'a> {
    /// Creates a finder of dangling references that asks the server of `client`.
    pub fn new(
        client: &'a Client,
        policy: &'a Policy,
        renames: Renames,
        is_whole: &'a IsTenantComplete<'a>,
    ) -> Self {
        let places = HashMap::new();
        DanglingReferenceFinder {
            client,
            policy,
            renames,
            is_whole,
            places,
        }
    }

    /// The keys of the objects whose `copies` differ from the `originals` only in that they lack dangling references.
    pub async fn objects_lacking_only_dangling_references(
        &mut self,
        originals: &Contents,
        copies: &Contents,
    ) -> Result<Vec<Key>> {
        let mut found = Vec::new();
        for (key, original) in originals {
            if let Some(copy) = copies
                .get(key)
                .filter(|it| !original.equals_existing_object(it))
                && self
                    .lacks_only_dangling_references(key, original, copy)
                    .await?
            {
                found.push(key.clone());
            }
        }
        Ok(found)
    }

    /// True if the `copy` of an object lacks some references of the `original`, all of these dangle, and nothing else
    /// differs. False if the API key may not read a referenced object.
    async fn lacks_only_dangling_references(
        &mut self,
        key: &Key,
        original: &HashedContent,
        copy: &HashedContent,
    ) -> Result<bool> {
        let Some(lacking) = original
            .references_missing_in_copy(copy)
            .filter(|it| !it.is_empty())
        else {
            return Ok(false);
        };
        // Only collections with tenants refuse dangling references.
        if key.tenant == Tenant::NONE {
            return Ok(false);
        }
        for beacon in lacking {
            match self
                .is_referenced_object_missing(&key.tenant, &beacon)
                .await
            {
                Ok(true) => {}
                Err(error) if error.kind() != Kind::Unauthorised => return Err(error),
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// True if it is certain that the object that `beacon` points to does not exist. `tenant` is that of the referring
    /// object.
    pub(super) async fn is_referenced_object_missing(
        &mut self,
        tenant: &Tenant,
        beacon: &str,
    ) -> Result<bool> {
        let target = Beacon::parse(beacon).and_then(|parsed| {
            let name = CollectionName::parse(self.renames.name(parsed.collection?)).ok()?;
            Some((name, ObjectId::parse(parsed.id).ok()?))
        });
        let Some((name, id)) = target else {
            return Ok(false);
        };
        if !(self.is_whole)(&name, tenant) {
            return Ok(false);
        }
        let doing = "find a referenced object";
        let asked = (name.to_string(), tenant.clone());
        if !self.places.contains_key(&asked) {
            let place = self
                .policy
                .run(doing, || {
                    locate_referenced_tenant(self.client, &name, tenant)
                })
                .await?;
            self.places.insert(asked.clone(), place);
        }
        let key = match self.places.get(&asked) {
            Some(ReferencedTenant::In(tenant)) => Key::of(id).in_tenant(tenant),
            place => return Ok(matches!(place, Some(ReferencedTenant::Deleted))),
        };
        Ok(!ServerHandle::new(self.policy, self.client)
            .has_object(&name, &key)
            .await?)
    }
}

/// Finds out where the objects of collection `name` can be looked up for references from `tenant`. The tenant's state
/// is checked first, because a request for an object of an inactive tenant would fail, or activate it.
async fn locate_referenced_tenant(
    client: &Client,
    name: &CollectionName,
    tenant: &Tenant,
) -> Result<ReferencedTenant> {
    let Collection::Found(found) = client.collection(name).await? else {
        return Ok(ReferencedTenant::Unreadable);
    };
    if !found.has_tenants()? {
        return Ok(ReferencedTenant::In(Tenant::NONE));
    }
    let states = client
        .tenants()
        .states_of(name, &[tenant.to_string()])
        .await?;
    Ok(match states.first().map(|it| it.status) {
        Some(TenantStatus::Hot) => ReferencedTenant::In(tenant.clone()),
        Some(_) => ReferencedTenant::Unreadable,
        None => ReferencedTenant::Deleted,
    })
}

/// The note that tells the user in how many `objects` dangling references were left out; `None` if there are none.
pub(crate) fn dangling_references_note(objects: u64) -> Option<String> {
    (objects > 0).then(|| {
        let objects = counted(objects, "object");
        format!("left out in {objects}: references to missing objects, which a tenant refuses")
    })
}
