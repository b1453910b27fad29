//! Converts property values that were read to the form in which they can be written. Most stay unchanged.

use ahash::HashMap;
use serde_json::Value;

use crate::error::{Error, Kind, Result};
use crate::model::{DataType, PropertyType};

/// How the values of a property, as they were read, must be changed or left out before they are written to a server.
#[derive(Clone, Debug, PartialEq)]
enum PropertyConversion {
    /// `int` is stored as f64. -2^63 is returned as `-9223372036854776000`, which REST refuses, so the value is
    /// limited to int64.
    Int,
    /// Of a phone number, writes only `input` and `defaultCountry`. The server computes the other fields again with the
    /// same result.
    Phone,
    /// The hash of a blob. It is not written, because the server would hash the stored hash again.
    BlobHash,
    /// A reference. It is not written here, because references are written after all objects exist.
    Reference,
    /// An object with members that need a conversion.
    Object(HashMap<String, PropertyConversion>),
}

/// How the property values of one collection are changed or left out before they are written to a server. Properties
/// without a rule are written unchanged.
#[derive(Clone, Debug, Default)]
pub struct PropertyRules {
    rules: HashMap<String, PropertyConversion>,
}

/// How a value is written.
#[derive(Debug, PartialEq)]
pub(in crate::weaviate) enum ValueToWrite {
    /// The value is written unchanged.
    AsRead,
    /// This JSON text is written instead of the value.
    Other(String),
    /// The value is not written.
    Omit,
}

impl PropertyRules {
    /// Derives from the types of these properties how their values must be changed before they are written.
    pub fn of(properties: &[PropertyType]) -> Self {
        PropertyRules {
            rules: conversions_by_property(properties),
        }
    }

    /// Makes the rules pass references on unchanged. Otherwise they are left out.
    pub(in crate::weaviate) fn keep_references(&mut self) {
        self.rules
            .retain(|_, rule| !matches!(rule, PropertyConversion::Reference));
    }

    pub(in crate::weaviate) fn normalize_value(
        &self,
        name: &str,
        json: &str,
    ) -> Result<ValueToWrite> {
        let Some(rule) = self.rules.get(name) else {
            return Ok(ValueToWrite::AsRead);
        };
        match rule {
            PropertyConversion::BlobHash | PropertyConversion::Reference => Ok(ValueToWrite::Omit),
            PropertyConversion::Int if is_plain_int(json) => Ok(ValueToWrite::AsRead),
            rule => {
                let mut value: Value = serde_json::from_str(json).map_err(|cause| {
                    Error::new(Kind::Failed, format!("property `{name}` holds no JSON"))
                        .with_cause(cause)
                })?;
                apply_conversion(rule, &mut value);
                Ok(ValueToWrite::Other(value.to_string()))
            }
        }
    }
}

fn conversions_by_property(properties: &[PropertyType]) -> HashMap<String, PropertyConversion> {
    properties
        .iter()
        .filter_map(|property| Some((property.name.clone(), conversion_for_property(property)?)))
        .collect()
}

fn conversion_for_property(property: &PropertyType) -> Option<PropertyConversion> {
    match &property.data_type {
        DataType::Reference(_) => Some(PropertyConversion::Reference),
        DataType::Int => Some(PropertyConversion::Int),
        DataType::PhoneNumber => Some(PropertyConversion::Phone),
        DataType::BlobHash => Some(PropertyConversion::BlobHash),
        DataType::Object => {
            let nested = conversions_by_property(&property.nested);
            (!nested.is_empty()).then_some(PropertyConversion::Object(nested))
        }
        _ => None,
    }
}

/// True if this JSON text is an integer with at most 18 digits. It always fits into int64, and needs no conversion.
fn is_plain_int(json: &str) -> bool {
    let digits = json.strip_prefix('-').unwrap_or(json);
    (1..=18).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn apply_conversion(rule: &PropertyConversion, value: &mut Value) {
    match (rule, value) {
        (rule, Value::Array(list)) => list
            .iter_mut()
            .for_each(|element| apply_conversion(rule, element)),
        (PropertyConversion::Int, value @ Value::Number(_)) => {
            if let Some(number) = value
                .as_i64()
                .or_else(|| value.as_f64().and_then(whole_number_as_int64))
            {
                *value = Value::from(number);
            }
        }
        (PropertyConversion::Phone, Value::Object(phone)) => {
            phone.retain(|name, _| matches!(name.as_str(), "input" | "defaultCountry"));
        }
        (PropertyConversion::Object(rules), Value::Object(members)) => {
            members
                .retain(|name, _| !matches!(rules.get(name), Some(PropertyConversion::BlobHash)));
            for (name, member) in members.iter_mut() {
                if let Some(rule) = rules.get(name) {
                    apply_conversion(rule, member);
                }
            }
        }
        _ => {}
    }
}

/// Converts a whole number to int64, including the two limits, which the server spells with more digits. `None` for a
/// fraction, and for anything beyond the limits, which the server refuses.
fn whole_number_as_int64(number: f64) -> Option<i64> {
    let is_int = number.fract() == 0.0 && number.abs() <= -(i64::MIN as f64);
    is_int.then_some(number as i64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Definition;

    fn spelled(name: &str, json: &str) -> ValueToWrite {
        let definition = Definition::parse(
            r#"{"class":"A","properties":[{"name":"t","dataType":["text"]},{"name":"i","dataType":["int"]},{"name":"is","dataType":["int[]"]},
            {"name":"p","dataType":["phoneNumber"]},{"name":"h","dataType":["blobHash"]},{"name":"r","dataType":["A"]},
            {"name":"o","dataType":["object[]"],"nestedProperties":[{"name":"i","dataType":["int"]},{"name":"t","dataType":["text"]}]}]}"#.to_owned(),
        )
        .unwrap();
        PropertyRules::of(&definition.properties().unwrap())
            .normalize_value(name, json)
            .unwrap()
    }

    fn other(json: &str) -> ValueToWrite {
        ValueToWrite::Other(json.to_owned())
    }

    #[test]
    fn ints_are_written_as_digits_and_limited_to_int64() {
        assert_eq!(spelled("i", "-42"), ValueToWrite::AsRead);
        assert_eq!(
            spelled("i", "-9223372036854776000"),
            other("-9223372036854775808")
        );
        assert_eq!(
            spelled("i", "9223372036854776000"),
            other("9223372036854775807")
        );
        assert_eq!(spelled("i", "1e3"), other("1000"));
        assert_eq!(spelled("is", "[1,1e3]"), other("[1,1000]"));
        assert_eq!(spelled("i", "null"), other("null"));
    }

    #[test]
    fn computed_values_are_not_written() {
        assert_eq!(
            spelled("p", r#"{"input":"1","defaultCountry":"DE","valid":true}"#),
            other(r#"{"defaultCountry":"DE","input":"1"}"#)
        );
        assert_eq!(spelled("h", "\"abc\""), ValueToWrite::Omit);
        assert_eq!(spelled("r", "[]"), ValueToWrite::Omit);
    }

    #[test]
    fn nested_properties_are_converted_and_others_stay_unchanged() {
        assert_eq!(spelled("t", r#""é\u0000""#), ValueToWrite::AsRead);
        assert_eq!(
            spelled("o", r#"[{"i":1e2,"t":null}]"#),
            other(r#"[{"i":100,"t":null}]"#)
        );
    }
}
