//! Tells which settings a drill has changed in the schema, and therefore has not proven to be restorable.

use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::definition_holds;

/// A sentence that lists how the schema of the scratch collection differs from the `archived` one, or `None` if it does
/// not. `asked` is the schema that the drill has sent, and `made` is what the server has created from it.
pub(super) fn describe_schema_changes(
    archived: &Definition,
    asked: &Definition,
    made: &Definition,
) -> Result<Option<String>> {
    let kept = asked.vectors()?.vectorizers;
    let mut changes = Vec::new();
    for module in archived.vectors()?.vectorizers {
        if !kept.contains(&module) {
            changes.push(format!("the vectorizer `{module}` (left out)"));
        }
    }
    if archived.has_ttl()? && !asked.has_ttl()? {
        changes.push("the time to live (left out)".to_owned());
    }
    let [old, new] = [archived.value()?, asked.value()?]
        .map(|it| it["replicationConfig"]["factor"].as_u64().unwrap_or(1));
    if old != new {
        changes.push(format!("the replication factor {old} (set to {new})"));
    }
    for forced in definition_holds(asked, made)? {
        changes.push(format!("{} (set to {})", forced.path, forced.two));
    }
    Ok((!changes.is_empty()).then(|| {
        let changes = changes.join(", ");
        format!("not proven, because the drill changed the schema: {changes}")
    }))
}
