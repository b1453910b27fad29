//! Checks that the collections exist to which the target refers. The server accepts neither a definition with a property
//! for a missing collection nor its objects.

use std::collections::BTreeSet;

use crate::commands::receiver::Target;
use crate::commands::session::Session;
use crate::error::Result;
use crate::model::{CollectionName, DataType, Definition};
use crate::weaviate::{Client, Collection};

/// A property that the server would refuse.
pub(in crate::commands) struct BadReference {
    pub property: String,
    pub target: CollectionName,
    /// False if the target does not exist. Otherwise it has tenants, and the collection that refers to it has none.
    pub is_there: bool,
}

impl BadReference {
    /// A hint if the missing collection is a data type with a capital letter.
    pub fn meant_type(&self) -> Option<String> {
        DataType::meant_by(&self.target).filter(|_| !self.is_there)
    }
}

impl Target<'_> {
    /// The references that the collection, which has the definition `made`, had before a merge, and that the job does not write.
    /// Objects that are equal in everything else keep them.
    pub fn unwritten_references(&self, made: &Definition) -> Result<BTreeSet<String>> {
        Ok(&made.reference_names()? - &self.definition.reference_names()?)
    }
}

/// The first reference that the server would refuse. `others` are collections that the job creates.
pub(in crate::commands) async fn bad_reference(
    session: &Session,
    client: &Client,
    definition: &Definition,
    others: &[(&CollectionName, &Definition)],
) -> Result<Option<BadReference>> {
    for property in definition.references()? {
        for target in property.targets() {
            let other = others.iter().find(|(name, _)| *name == target);
            let found = match other {
                Some((_, definition)) => Some((*definition).clone()),
                None => match session.at(client).collection(target).await? {
                    Collection::Found(definition) => Some(definition),
                    Collection::Alias(_) | Collection::Missing => None,
                },
            };
            let is_good = match &found {
                None => false,
                Some(found) => !found.has_tenants()? || definition.has_tenants()?,
            };
            if !is_good {
                return Ok(Some(BadReference {
                    property: property.name.clone(),
                    target: target.clone(),
                    is_there: found.is_some(),
                }));
            }
        }
    }
    Ok(None)
}
