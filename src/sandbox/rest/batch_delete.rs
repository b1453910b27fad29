//! The route for batch delete.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::sandbox::rest::filter::{Filter, OPERATORS};
use crate::sandbox::server::call::{Call, Shape, is_verbose};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::store::memory::{Data, capitalised};
use crate::sandbox::value::json::Json;
use crate::weaviate::Capability;

const BODY: Shape = Shape::object("models.BatchDelete");
/// The year 1, which the server uses for a time that was never set.
const NO_TIME: i64 = -62_135_596_800_000;
const READ_ONLY: &str = "store is read-only due to: manually set by user";

pub(in crate::sandbox) fn delete(call: &Call<'_>) -> Answer {
    let body = call.json(&BODY)?;
    BODY.check(
        body.get("match"),
        "BatchDelete.match",
        "models.BatchDeleteMatch",
        |value| matches!(value, Json::Object(_)),
    )?;

    let matched = body.get("match");
    let condition = matched.and_then(|matched| matched.get("where"));
    if let Some(condition) = condition {
        check_types(condition)?;
    }
    call.check_consistency_level()?;

    let invalid = |text: &str| Reply::error(422, format!("validate: {text}"));
    let matched = matched.ok_or_else(|| invalid("empty match clause"))?;
    if matched.text_of("class").is_empty() {
        return Err(Reply::error(422, "empty match.class clause"));
    }
    let condition = condition
        .ok_or_else(|| invalid("empty match.where clause"))?
        .to_value();

    let mut data = call.store.write();
    let name = data.resolve(matched.text_of("class"));
    let class = data
        .classes
        .get(&name)
        .ok_or_else(|| invalid(&format!("failed to get class: {name}")))?;
    let filter = Filter::read(&condition, class).map_err(|text| invalid(&text))?;
    let verbose = is_verbose(body.text_of("output"))
        .map_err(|text| Reply::error(500, format!("validate: {text}")))?;

    let dry_run = body.get("dryRun").and_then(Json::bool).unwrap_or(false);
    let deletion = apply(call, &mut data, &name, call.tenant(), &filter, dry_run)
        .map_err(|text| Reply::error(422, format!("batch delete objects: {text}")))?;
    let results = results(call, &deletion, verbose, dry_run);
    let time = body
        .get("deletionTimeUnixMilli")
        .map_or(json!(NO_TIME), Json::to_value);

    if !dry_run
        && deletion.refused.is_none()
        && let Some(class) = data.classes.get_mut(&capitalised(&name))
        && let Some(partition) = class.partitions.get_mut(call.tenant())
    {
        partition
            .lags
            .date_deletions(&deletion.chosen, time.as_i64().unwrap_or(NO_TIME));
    }

    Ok(Reply::ok(&json!({
        "deletionTimeUnixMilli": time, "dryRun": dry_run, "output": if verbose { "verbose" } else { "minimal" },
        "match": {"class": name, "where": echo(&condition)}, "results": results,
    })))
}

fn check_types(condition: &Json<'_>) -> Result<(), Reply> {
    let prefix = "WhereFilter.match.where";
    for name in ["operator", "valueText", "valueString", "valueDate"] {
        BODY.check_text(condition.get(name), &format!("{prefix}.{name}"))?;
    }
    let operator = condition.text_of("operator");
    if !OPERATORS.contains(&operator) {
        let known = OPERATORS.join(" ");
        return Err(Reply::framework(
            606,
            format!("match.match.where.operator in body should be one of [{known}]"),
        ));
    }
    let operands = condition
        .get("operands")
        .and_then(Json::array)
        .unwrap_or_default();
    operands.iter().try_for_each(check_types)
}

/// The filter as the reply repeats it.
fn echo(condition: &Value) -> Value {
    let operands = condition["operands"]
        .as_array()
        .map(|list| list.iter().map(echo).collect::<Value>());
    let mut out = json!({
        "operands": operands, "operator": condition["operator"], "path": condition["path"],
    });
    for (name, value) in condition.as_object().into_iter().flatten() {
        if name.starts_with("value") && !value.is_null() {
            out[name.as_str()] = value.clone();
        }
    }
    out
}

/// The result of a batch delete.
pub(in crate::sandbox) struct Deletion {
    /// The number of objects that match the filter, as far as the server counts them.
    pub(in crate::sandbox) matches: usize,
    /// The ids that this call deletes, in ascending order; their number is limited.
    pub(in crate::sandbox) chosen: Vec<Uuid>,
    /// Why nothing was deleted. For a read-only shard, one failure without an id stands for all objects.
    pub(in crate::sandbox) refused: Option<&'static str>,
}

/// Deletes the matching objects up to the limit of one call, or only counts them, and flushes the indexes of their
/// shards. The error is the server's text.
pub(in crate::sandbox) fn apply(
    call: &Call<'_>,
    data: &mut Data,
    name: &str,
    tenant: &str,
    filter: &Filter,
    dry_run: bool,
) -> Result<Deletion, String> {
    let missing = data.nodes_missing(name);
    let class = data
        .classes
        .get_mut(&capitalised(name))
        .ok_or_else(|| "class not found".to_owned())?;
    let partition = class
        .awake(tenant)
        .map_err(|text| format!("cannot find objects: {text}"))?;
    let mut chosen = filter.matches(
        &partition.lags.union(&partition.objects),
        call.store.node_number(),
    );
    let limit = call.settings.query_maximum_results;
    let is_bounded = call.settings.has(Capability::BoundedDeletions);
    let mut matches = chosen.len();
    if is_bounded {
        matches = matches.min(limit.saturating_add(1));
    }
    chosen.truncate(limit);
    // A read-only shard refuses a dry run, too.
    let is_refused = chosen.iter().any(|id| class.is_read_only(tenant, *id));
    if !dry_run
        && !is_refused
        && let Some(partition) = class.partitions.get_mut(tenant)
    {
        for id in &chosen {
            partition.write(*id, None, missing.as_ref());
        }
    }
    let place = (name.to_owned(), tenant.to_owned());
    if !is_refused && let Some(unflushed) = data.nodes.unflushed.get_mut(&place) {
        let matched = BTreeSet::from_iter(chosen.iter().map(|id| class.shard_position(*id)));
        unflushed.retain(|id| is_bounded && !matched.contains(&class.shard_position(*id)));
    }
    Ok(Deletion {
        matches,
        chosen,
        refused: is_refused.then_some(READ_ONLY),
    })
}

/// The results as the reply lists them.
fn results(call: &Call<'_>, deletion: &Deletion, verbose: bool, dry_run: bool) -> Value {
    let limit = call.settings.query_maximum_results;
    let matches = deletion.matches;
    if dry_run && deletion.refused.is_some() {
        // The server hides every error of a dry run.
        let objects = verbose.then(|| json!([{"status": "DRYRUN"}]));
        return json!({
            "failed": 0, "limit": limit, "matches": matches, "objects": objects, "successful": 0,
        });
    }
    if let Some(text) = deletion.refused {
        let report = json!({"errors": {"error": [{"message": text}]}, "status": "FAILED"});
        return json!({
            "failed": 1, "limit": limit, "matches": matches, "objects": [report], "successful": 0,
        });
    }
    let status = if dry_run { "DRYRUN" } else { "SUCCESS" };
    let listed = deletion.chosen.iter();
    let listed: Vec<Value> = listed
        .map(|id| json!({"id": id.to_string(), "status": status}))
        .collect();
    let objects = if verbose && !listed.is_empty() {
        Value::Array(listed)
    } else {
        Value::Null
    };
    let successful = if dry_run { 0 } else { deletion.chosen.len() };
    json!({
        "failed": 0, "limit": limit, "matches": matches, "objects": objects, "successful": successful,
    })
}
