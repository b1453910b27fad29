//! The first witnesses of a collection: objects that identify it if its shards cannot.

use super::Witness;
use crate::commands::listing::reconcile;
use crate::error::Result;
use crate::retry::Policy;
use crate::weaviate::CollectionSource;

/// Enough to identify a collection even if some of them are deleted later.
pub(crate) const MAX_FIRST_WITNESSES: usize = 16;

/// The first objects of a source.
pub(crate) async fn first_witnesses(
    policy: &Policy,
    source: &CollectionSource,
) -> Result<Vec<Witness>> {
    let first = reconcile::first(policy, source, MAX_FIRST_WITNESSES).await?;
    let readable = first.into_iter().filter(|(_, times)| times.created != 0);
    let witness = |(key, times): (_, crate::model::Times)| Witness {
        key,
        created: times.created,
    };
    Ok(readable.map(witness).collect())
}
