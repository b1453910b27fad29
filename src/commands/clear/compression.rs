//! The compression that a collection loses when it is re-created.
//!
//! PQ and SQ are trained on the stored vectors. Without `ASYNC_INDEXING`, only an update of the definition trains them.

use serde_json::Value;

use crate::error::Result;
use crate::model::Definition;

/// A warning if a vector index of the collection has a compression that needs training.
pub(super) fn lost_compression(definition: &Definition) -> Result<Option<String>> {
    let (value, name) = (definition.value()?, definition.name()?);
    let named = value["vectorConfig"].as_object().into_iter().flatten();
    let vectors = named.map(|(_, vector)| vector).chain([&value]);
    let indexes = vectors.map(|vector| &vector["vectorIndexConfig"]);
    let indexes: Vec<&Value> = indexes.flat_map(|it| [it, &it["hnsw"]]).collect();
    let is_used = |kind: &&str| indexes.iter().any(|index| index[*kind]["enabled"] == true);
    let used: Vec<&str> = ["pq", "sq"].into_iter().filter(is_used).collect();
    Ok((!used.is_empty()).then(|| {
        format!(
            "`{name}` loses its trained {} compression when it is re-created, and new vectors need their full memory until it is trained again; --method by-id keeps it",
            used.join(" and ").to_uppercase()
        )
    }))
}
