//! Plans `col rm` for a collection that the server lists and has not loaded.
//!
//! Its objects cannot be counted, and nothing identifies it. So the user confirms every attempt, and the collection is
//! deleted only while it is still not loaded.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::commands::clear::plan::ClearPlan;
use crate::commands::clear::selected_count::CountedSelection;
use crate::commands::clear::{ClearMethod, ClearOptions};
use crate::error::{Error, Result};
use crate::event::Plan;
use crate::live::handle::CollectionHandle;
use crate::live::identity::IdentityMarks;
use crate::live::permissions::{self, StepNeedingPermission};
use crate::live::{lookup, source};
use crate::session::Session;
use crate::weaviate::Client;

/// Builds the plan to delete a collection that the server has not loaded. `error` is the one with which the usual
/// planning has failed.
pub(super) async fn plan_unloaded_collection_removal(
    session: &Session,
    client: &Arc<Client>,
    request: &ClearOptions,
    error: &Error,
) -> Result<ClearPlan> {
    let name = &request.collection;
    let found = lookup::connect_and_find_collection(session, client, name).await?;
    let mut tenants = Vec::new();
    if found.definition.has_tenants()? {
        tenants = session.server_handle(client).tenants(name).await?;
    }

    permissions::check_api_key_permissions(
        session,
        client,
        name.as_str(),
        &[Some(StepNeedingPermission::DeleteCollection)],
    )
    .await?;

    let mut plan = Plan::new(format!("delete collection `{name}`"));
    plan.typed("exists", "yes", true)
        .server(client.address(), &found.version)
        .field("type", "objects and definition")
        .typed("objects", "could not be counted", Value::Null)
        .field("not loaded", error.message());
    lookup::add_schema_summary(&mut plan, &found.definition);
    plan.number("tenants", tenants.len() as u64)
        .member("deletes_collection", true)
        .field("method", "delete the collection");

    let is_whole = error.unloaded().is_some_and(|it| it.is_whole);
    if !is_whole {
        plan.words("intact shards", "also deleted, on every node");
    }
    plan.words(
        "later writes",
        "what no archive holds is lost, unless you have copied the server's data folder",
    );
    lookup::add_referring_collections(session, client, name, &mut plan).await?;
    source::add_aliases_to_plan(
        session,
        client,
        name,
        "will lead to no collection",
        &mut plan,
    )
    .await?;

    session.warn(&format!("{error}; its objects could not be counted"));
    if !tenants.is_empty() {
        session.warn(&format!(
            "the server may leave the damaged files of tenants behind; if a restore of `{name}` \
             meets them, remove `{name}` once more, restart the server, and run the restore \
             again with --restart"
        ));
    }

    Ok(ClearPlan {
        clears_inactive_tenants: false,
        plan,
        is_resumed: false,
        undone: None,
        archived: None,
        method: ClearMethod::Recreate,
        tenants,
        to_activate: BTreeSet::new(),
        counts: Vec::new(),
        client: client.clone(),
        marks: IdentityMarks::from_shard_names(Vec::new()),
        live: CollectionHandle::new(session, client, name, &found.definition),
        server_time: None,
        selected: CountedSelection::without_counting(request, &found)?,
        found,
    })
}
