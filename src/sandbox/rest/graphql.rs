//! The GraphQL route: counts of classes and tenants, reads with a cursor, and vector searches.

use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::sandbox::rest::filter::Filter;
use crate::sandbox::rest::listing::wake;
use crate::sandbox::rest::query::{self, Field};
use crate::sandbox::server::call::{Call, Shape};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::store::class::Class;
use crate::sandbox::store::nearest::NearVector;

const QUERY: Shape = Shape::object("models.GraphQLQuery");
const QUERIES: Shape = Shape::list("models.GraphQLQueries");

/// An error within a reply with status 200: its position, its text, and the field that it belongs to.
struct Failure {
    column: usize,
    message: String,
    path: Option<[String; 2]>,
}

impl Failure {
    fn shown(&self) -> Value {
        json!({"locations": [{"column": self.column, "line": 1}], "message": self.message, "path": self.path})
    }
}

pub(in crate::sandbox) fn one(call: &Call<'_>) -> Answer {
    let body = call.json(&QUERY)?;
    QUERY.check_text(body.get("query"), "GraphQLQuery.query")?;
    check_on(call)?;
    if call.store.read().classes.is_empty() {
        let text = "no graphql provider present, this is most likely because no schema is present. Import a schema first!";
        return Err(Reply::error(422, text));
    }
    match body.text_of("query") {
        "" => Err(Reply::error(422, "query cannot be empty")),
        query => Ok(Reply::ok(&answer(call, query))),
    }
}

pub(in crate::sandbox) fn batch(call: &Call<'_>) -> Answer {
    let body = call.json(&QUERIES)?;
    check_on(call)?;
    let queries = body.array().unwrap_or_default();
    if queries.is_empty() {
        return Err(Reply::error(422, "query cannot be empty"));
    }
    Ok(Reply::ok(
        &queries
            .iter()
            .map(|query| answer(call, query.text_of("query")))
            .collect(),
    ))
}

/// Observed on 1.40 for every query that is valid JSON.
fn check_on(call: &Call<'_>) -> Result<(), Reply> {
    if call.settings.graphql {
        Ok(())
    } else {
        Err(Reply::error(422, "graphql api is disabled"))
    }
}

fn answer(call: &Call<'_>, text: &str) -> Value {
    let refused = |failure: Failure| json!({"errors": [failure.shown()]});
    let fields = match query::parse(text) {
        Ok(fields) => fields,
        Err(broken) => {
            return refused(Failure {
                column: broken.column,
                message: broken.message,
                path: None,
            });
        }
    };
    let mut data = Map::new();
    let mut failures = Vec::new();
    for root in &fields {
        let mut members = Map::new();
        for field in &root.fields {
            let value = match one_class(call, root, field) {
                Ok(value) => value,
                Err(failure) if failure.path.is_none() => return refused(failure),
                Err(failure) => {
                    failures.push(failure.shown());
                    Value::Null
                }
            };
            members.insert(field.shown.clone(), value);
        }
        data.insert(root.shown.clone(), Value::Object(members));
    }
    if failures.is_empty() {
        json!({"data": data})
    } else {
        json!({"data": data, "errors": failures})
    }
}

/// Answers the part of a query about one class.
fn one_class(call: &Call<'_>, root: &Field, field: &Field) -> Result<Value, Failure> {
    let is_count = root.name == "Aggregate";
    let object = if is_count {
        "AggregateObjectsObj"
    } else {
        "GetObjectsObj"
    };
    let unknown = |field: &Field, type_name: &str| Failure {
        column: field.column,
        message: format!(
            "Cannot query field \"{}\" on type \"{type_name}\".",
            field.name
        ),
        path: None,
    };

    let tenant = field
        .argument("tenant")
        .and_then(Value::as_str)
        .unwrap_or_default();
    wake(call, &field.name, tenant);
    let data = call.store.read();
    if !is_count && root.name != "Get" {
        return Err(unknown(field, object));
    }
    let class = data
        .class(&field.name)
        .ok_or_else(|| unknown(field, object))?;
    check_tenant_argument(class, field, object)?;

    let failed = |message: String| Failure {
        column: field.column,
        message,
        path: Some([root.shown.clone(), field.shown.clone()]),
    };
    let partition = class.partition(tenant).map_err(failed)?;
    if let Some(text) = data.search_failure(&class.name, tenant) {
        return Err(failed(text));
    }

    let filter = field
        .argument("where")
        .map(|condition| Filter::read(condition, class))
        .transpose()
        .map_err(failed)?;
    let ids: Option<Vec<Uuid>> =
        filter.map(|filter| filter.matches(&partition.objects, call.store.node_number()));

    if !is_count {
        check_limit(call, field).map_err(failed)?;
        return Ok(read(call, class, tenant, field, ids));
    }

    for asked in field
        .fields
        .iter()
        .filter(|asked| asked.name == "meta")
        .flat_map(|meta| &meta.fields)
    {
        if asked.name != "count" {
            return Err(unknown(
                asked,
                &format!("Aggregate{}MetaObject", class.name),
            ));
        }
    }
    let count = match ids {
        Some(ids) => ids.len(),
        // With a limit, the server asks no other replica.
        None if field.argument("limit").is_some() => partition.objects.len(),
        None => call.count(&class.name, tenant, partition.objects.len()),
    };
    Ok(json!([{"meta": {"count": count}}]))
}

/// Refuses a search for more results than the server gives. The error is the server's text.
fn check_limit(call: &Call<'_>, field: &Field) -> Result<(), String> {
    let maximum = call.settings.query_maximum_results;
    match field.argument("limit").and_then(Value::as_u64) {
        Some(limit) if limit > maximum as u64 => Err(format!(
            "explorer: get class: invalid pagination params: query maximum results exceeded: the \
             total limit calculated from the provided offset '0' and limit '{limit}' exceeds the \
             configured value for QUERY_MAXIMUM_RESULTS '{maximum}'"
        )),
        _ => Ok(()),
    }
}

fn check_tenant_argument(class: &Class, field: &Field, object: &str) -> Result<(), Failure> {
    match field
        .arguments
        .iter()
        .find(|argument| argument.name == "tenant" && !class.has_tenants())
    {
        Some(argument) => Err(Failure {
            column: argument.column,
            message: format!(
                "Unknown argument \"tenant\" on field \"{}\" of type \"{object}\".",
                field.name
            ),
            path: None,
        }),
        None => Ok(()),
    }
}

fn read(
    call: &Call<'_>,
    class: &Class,
    tenant: &str,
    field: &Field,
    ids: Option<Vec<Uuid>>,
) -> Value {
    let Some(partition) = class.partitions.get(tenant) else {
        return Value::Null;
    };

    let limit = field
        .argument("limit")
        .and_then(Value::as_u64)
        .unwrap_or(10);
    let after = field
        .argument("after")
        .and_then(Value::as_str)
        .and_then(|text| Uuid::try_parse(text).ok());

    let objects = &partition.objects;
    let near = field.argument("nearVector").map(near_vector);
    let ordered: Box<dyn Iterator<Item = _>> = match &near {
        Some(near) => Box::new(
            near.rank(class, objects, ids.as_deref(), call.store.node_number())
                .into_iter(),
        ),
        None => Box::new(objects.iter().map(|(id, object)| (*id, object))),
    };
    let chosen = ordered.filter(|(id, _)| {
        after.is_none_or(|after| *id > after)
            && ids.as_ref().is_none_or(|ids| ids.binary_search(id).is_ok())
    });
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);

    let level = field
        .argument("consistencyLevel")
        .and_then(Value::as_str)
        .unwrap_or("ONE");
    let shown = chosen.take(limit).map(|(id, object)| {
        let is_consistent = call.store.is_consistent(&class.name, tenant, id, level);
        let additional = |asked: &Field| {
            let value = match asked.name.as_str() {
                "id" => json!(id.to_string()),
                "distance" => json!(near.as_ref().and_then(|it| it.measure(class)(object))),
                "isConsistent" => json!(is_consistent),
                "lastUpdateTimeUnix" => json!(object.updated.to_string()),
                _ => Value::Null,
            };
            (asked.name.clone(), value)
        };
        let properties: Value = serde_json::from_str(&object.properties).unwrap_or_default();
        let member = |asked: &Field| match asked.name.as_str() {
            "_additional" => asked.fields.iter().map(additional).collect(),
            name => properties[name].clone(),
        };
        field
            .fields
            .iter()
            .map(|asked| (asked.name.clone(), member(asked)))
            .collect::<Map<String, Value>>()
    });
    shown.map(Value::Object).collect()
}

fn near_vector(argument: &Value) -> NearVector {
    let vector = &argument["vector"];
    let rows = if vector[0].is_array() {
        vector.clone()
    } else {
        json!([vector])
    };
    let target = argument["targetVectors"][0].as_str().unwrap_or_default();
    NearVector {
        target: target.to_owned(),
        rows: serde_json::from_value(rows).unwrap_or_default(),
    }
}
