//! Handles vector compression in a clear. A re-created collection loses its trained compression, and must not be
//! trained on the first few new objects.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::live::handle::CollectionHandle;
use crate::live::quantizers::{fetch_training_states, manual_training_hint};
use crate::model::{Definition, Tenant};
use crate::weaviate::{
    self, CreationRequests, TrainableQuantizers, creation_requests_with_final_settings,
};

/// Returns the requests that re-create a collection with this schema. A collection with vector compression gets its
/// settings for tenants in the first request, because applications may have written by the time of a later update.
pub(super) fn requests_to_recreate_collection(definition: &Definition) -> Result<CreationRequests> {
    match TrainableQuantizers::of(definition)? {
        Some(_) => creation_requests_with_final_settings(definition),
        None => weaviate::creatable(definition),
    }
}

/// Returns a warning that re-creating the collection loses its trained vector compression; `None` if it is known to
/// have none.
pub(super) async fn lost_compression_warning(live: &CollectionHandle) -> Result<Option<String>> {
    let Some(quantizers) = TrainableQuantizers::of(&live.definition)? else {
        return Ok(None);
    };
    let name = &live.name;
    let mut tenants = BTreeSet::from([Tenant::NONE]);
    if live.definition.has_tenants()? {
        let listed = live.server_handle().tenants(name).await?;
        tenants = listed.iter().map(|it| Tenant::named(&it.name)).collect();
    }
    let ask = || Box::pin(fetch_training_states(live, &tenants));
    let states = live.policy.run("ask for the state of the indexes", ask);
    let states = BTreeSet::from_iter(states.await?.into_values());
    let loses = match (states.contains(&Some(true)), states.contains(&None)) {
        (true, _) => "loses its",
        (false, true) => "loses any",
        (false, false) => return Ok(None),
    };
    Ok(Some(format!(
        "`{name}` {loses} trained {} compression when it is re-created, and new vectors need their full memory; --method by-id keeps it; otherwise, {}",
        quantizers.names(),
        manual_training_hint(name)
    )))
}
