//! Identifies the collection of an unfinished clear.

use crate::commands::clear::recreate::may_have_deleted_collection;
use crate::commands::clear::{ClearInactive, ClearOptions};
use crate::error::Result;
use crate::journal::{JobFolder, State};
use crate::live::identity::{
    CollectionAge, IdentityDoubt, IdentityMarks, IsSameCollection, Proof, compare_age_with_job,
    identify_collection, identify_collection_activating_tenants,
};
use crate::session::Session;
use crate::weaviate::Client;

/// Decides whether the collection on the server is the one of the unfinished clear. If nothing else identifies it and
/// the job may, it activates tenants to find out.
pub(super) async fn identify_cleared_collection(
    session: &Session,
    request: &ClearOptions,
    client: &Client,
    folder: &JobFolder,
    state: &State,
) -> Result<IsSameCollection> {
    let policy = session.context().policy;
    let name = &request.collection;
    let marks = IdentityMarks::read(folder, state, name)?;
    let may_activate = request.inactive == ClearInactive::Activate && !session.is_dry_run;
    let same = if may_activate {
        identify_collection_activating_tenants(&policy, client, name, &marks, folder).await?
    } else {
        identify_collection(&policy, client, name, &marks).await?
    };
    if !matches!(same, IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)))
        || may_have_deleted_collection(folder)?
    {
        return Ok(same);
    }
    let deletes_unseen = request.delete_schema || request.inactive == ClearInactive::Delete;
    let look = || Box::pin(compare_age_with_job(client, name, folder, may_activate));
    match policy.run("check the collection", look).await? {
        CollectionAge::OlderThanJob => Ok(IsSameCollection::Yes(Proof::Age)),
        CollectionAge::Empty if !deletes_unseen => Ok(IsSameCollection::Yes(Proof::Age)),
        CollectionAge::Empty | CollectionAge::Unknown => Ok(same),
    }
}
