//! Converts the filters of gRPC requests to those of the sandbox.

use serde_json::{Value, json};

use crate::sandbox::grpc::messages::calls::{FilterValue, Filters};
use crate::sandbox::rest::filter::Filter;
use crate::sandbox::store::class::Class;
use crate::sandbox::value::json::texts;

/// The names of the operators by number. Numbers without a name combine filters or are invalid.
const OPERATORS: [&str; 15] = [
    "",
    "Equal",
    "NotEqual",
    "GreaterThan",
    "GreaterThanEqual",
    "LessThan",
    "LessThanEqual",
    "",
    "",
    "WithinGeoRange",
    "Like",
    "IsNull",
    "ContainsAny",
    "ContainsAll",
    "ContainsNone",
];

/// Converts a filter for a class. The error is the server's text.
pub(in crate::sandbox::grpc) fn read(source: &Filters, class: &Class) -> Result<Filter, String> {
    let operands = || -> Result<Vec<Filter>, String> {
        let list = source.filters.iter();
        list.map(|operand| read(operand, class)).collect()
    };
    match source.operator {
        7 => Ok(Filter::And(operands()?)),
        8 => Ok(Filter::Or(operands()?)),
        15 => Ok(Filter::Not(operands()?)),
        _ => leaf(source, class),
    }
}

fn leaf(source: &Filters, class: &Class) -> Result<Filter, String> {
    if source.target.is_none() && source.on.len() % 2 != 1 {
        let on = source.on.join(" ");
        return Err(format!(
            "paths needs to have a uneven number of components: property, class, property, ...., got [{on}]"
        ));
    }
    let number = usize::try_from(source.operator).unwrap_or_default();
    let operator = OPERATORS.get(number).filter(|name| !name.is_empty());
    let operator =
        operator.ok_or_else(|| format!("unknown filter operator {}", source.operator))?;
    let path = match &source.target {
        Some(target) => target.property.as_str(),
        None => source.on.last().map(String::as_str).unwrap_or_default(),
    };
    let values = values(source.value.as_ref())?;
    if path == "_id" {
        return Ok(Filter::Id((*operator).to_owned(), texts(&values)));
    }
    Filter::on_property(class, path, operator, values)
}

fn values(value: Option<&FilterValue>) -> Result<Vec<Value>, String> {
    fn each<T: Clone + Into<Value>>(values: &[T]) -> Vec<Value> {
        values.iter().cloned().map(Into::into).collect()
    }
    Ok(match value {
        None => return Err("unknown value type <nil>".to_owned()),
        Some(FilterValue::Text(text)) => vec![text.as_str().into()],
        Some(FilterValue::Int(number)) => vec![(*number).into()],
        Some(FilterValue::Boolean(flag)) => vec![(*flag).into()],
        Some(FilterValue::Number(number)) => vec![(*number).into()],
        Some(FilterValue::Geo(range)) => vec![json!({
            "geoCoordinates": {"latitude": range.latitude, "longitude": range.longitude},
            "distance": {"max": range.distance},
        })],
        Some(FilterValue::Texts(list)) => each(&list.values),
        Some(FilterValue::Ints(list)) => each(&list.values),
        Some(FilterValue::Booleans(list)) => each(&list.values),
        Some(FilterValue::Numbers(list)) => each(&list.values),
    })
}
