//! Checks whether values match the types of their properties after a change of the definition. The server would report
//! mismatches too late.

use serde_json::Value;

use crate::model::{DataType, PropertyType};

/// True if the server may accept the value in the text `json` for this `property`.
pub(super) fn json_fits_property(property: &PropertyType, json: &str) -> bool {
    serde_json::from_str(json).is_ok_and(|value| value_fits_property(property, &value))
}

/// True if the server may accept the value for this property, judged by its JSON type.
fn value_fits_property(property: &PropertyType, value: &Value) -> bool {
    match (property.is_list, value) {
        (true, Value::Array(list)) => list
            .iter()
            .all(|value| single_value_fits_type(property, value)),
        (true, _) => false,
        (false, value) => single_value_fits_type(property, value),
    }
}

fn single_value_fits_type(property: &PropertyType, value: &Value) -> bool {
    match &property.data_type {
        DataType::Reference(_) => value.is_array(),
        DataType::Text | DataType::Blob | DataType::BlobHash => value.is_string(),
        DataType::Date => value
            .as_str()
            .is_some_and(|text| text.as_bytes().get(10) == Some(&b'T')),
        DataType::Uuid => value
            .as_str()
            .is_some_and(|text| uuid::Uuid::parse_str(text).is_ok()),
        DataType::Boolean => value.is_boolean(),
        DataType::Number => value.is_number(),
        DataType::Int => value.as_f64().is_some_and(|number| {
            // The limits of int64 are compared as f64, because JSON may spell them that way.
            number.fract() == 0.0 && number.abs() <= -(i64::MIN as f64)
        }),
        DataType::GeoCoordinates => {
            value.get("latitude").is_some() && value.get("longitude").is_some()
        }
        DataType::PhoneNumber => value.get("input").is_some_and(Value::is_string),
        DataType::Object => value.as_object().is_some_and(|members| {
            members.iter().all(|(name, value)| {
                let property = property
                    .nested
                    .iter()
                    .find(|property| property.name == *name);
                value.is_null()
                    || property.is_some_and(|property| value_fits_property(property, value))
            })
        }),
        // A type that only a newer server knows cannot be checked.
        DataType::Other(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn property(data_type: &str) -> PropertyType {
        PropertyType::new("p", data_type)
    }

    #[test]
    fn values_are_compared_with_the_type_of_their_property() {
        for (data_type, value, expected) in [
            ("text", json!("x"), true),
            ("text", json!(1), false),
            ("int", json!(-9223372036854776000.0), true),
            ("int", json!(1.5), false),
            ("int", json!(99999999999999999999.0), false),
            ("int[]", json!([1, 2]), true),
            ("int[]", json!(1), false),
            ("number", json!(1), true),
            ("date", json!("2024-02-29T23:59:59.123456789+05:30"), true),
            ("date", json!("0001-01-01T00:00:00Z"), true),
            ("date", json!("yesterday"), false),
            ("uuid", json!("8a3b0b4e-0b5f-4a43-9d5f-7d5f6f3a1b2c"), true),
            (
                "geoCoordinates",
                json!({"latitude": 1, "longitude": 2}),
                true,
            ),
            ("text[]", json!([]), true),
            ("object", json!({"zz": 1}), false),
        ] {
            assert_eq!(
                value_fits_property(&property(data_type), &value),
                expected,
                "{data_type} {value}"
            );
        }
    }
}
