//! Definitions in the shapes that servers, clients and people write them.

use serde_json::{Map, Value};

use super::{CollectionName, Definition};
use crate::error::{Error, Kind, Result};

impl Definition {
    /// The definitions in a JSON text: one, a list, the reply of `GET /v1/schema`, or an object with one for each name. The
    /// Python client calls the member `class` `name`.
    pub fn all_in(text: &str) -> Result<Vec<Self>> {
        let value: Value = serde_json::from_str(text).map_err(|cause| {
            Error::new(Kind::Incompatible, "the schema is not JSON").with_cause(cause)
        })?;
        match &value {
            Value::Object(members) if members.get("class").is_some_and(Value::is_string) => {
                Ok(vec![Definition::parse(text.to_owned())?])
            }
            Value::Object(members) => match members.get("classes") {
                Some(Value::Array(all)) => all.iter().map(Definition::of).collect(),
                _ if members.contains_key("name") => Ok(vec![Definition::of(&value)?]),
                _ => by_name(members),
            },
            Value::Array(all) => all.iter().map(Definition::of).collect(),
            _ => Err(no_class()),
        }
    }

    /// The one of `all` that is wanted, or the only one.
    pub fn choose(mut all: Vec<Self>, wanted: Option<&CollectionName>) -> Result<Self> {
        let mut names = Vec::new();
        for definition in &all {
            names.push(definition.name()?);
        }
        let at = names.iter().position(|name| Some(name) == wanted);
        match at.or_else(|| (all.len() == 1).then_some(0)) {
            Some(at) => Ok(all.swap_remove(at)),
            None if all.is_empty() => Err(no_class()),
            None => {
                let names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
                let message = format!("there are several collections: {}", names.join(", "));
                Err(Error::new(Kind::Incompatible, message)
                    .with_hint("choose one with --name <NAME>"))
            }
        }
    }

    /// Refuses a property whose `dataType` is a text instead of a list.
    pub(crate) fn check_type_lists(&self) -> Result<()> {
        check_type_lists(&self.value()?["properties"])
    }

    fn of(value: &Value) -> Result<Self> {
        let mut members = value.as_object().cloned().ok_or_else(no_class)?;
        if !members.contains_key("class")
            && let Some(name) = members.remove("name")
        {
            members.insert("class".to_owned(), name);
        }
        let definition = Definition::parse(Value::Object(members).to_string())?;
        definition.name().map(|_| definition)
    }
}

fn check_type_lists(properties: &Value) -> Result<()> {
    for property in properties.as_array().into_iter().flatten() {
        let data_type = &property["dataType"];
        if data_type.is_string() {
            let name = property["name"].as_str().unwrap_or_default();
            let message = format!("in the schema, the `dataType` of `{name}` is not a list");
            return Err(Error::new(Kind::Incompatible, message)
                .with_hint(format!("write \"dataType\": [{data_type}]")));
        }
        check_type_lists(&property["nestedProperties"])?;
    }
    Ok(())
}

fn by_name(members: &Map<String, Value>) -> Result<Vec<Definition>> {
    let is_definition = |(name, value): (&String, &Value)| {
        let class = value.get("class").and_then(Value::as_str);
        class.is_none_or(|class| class == name)
            && value.get("properties").is_some_and(Value::is_array)
    };
    if members.is_empty() || !members.iter().all(is_definition) {
        return Err(no_class());
    }
    let named = members.iter().map(|(name, value)| {
        let mut value = value.clone();
        value["class"] = name.as_str().into();
        Definition::of(&value)
    });
    named.collect()
}

fn no_class() -> Error {
    Error::new(Kind::Incompatible, "the schema names no class")
        .with_hint("a schema is a JSON object with the members `class` and `properties`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_are_found_in_every_shape() {
        for (text, names) in [
            (r#"{"class":"a","properties":[]}"#, &["A"][..]),
            (r#"{"name":"A","properties":[]}"#, &["A"]),
            (r#"{"classes":[{"class":"A"},{"name":"B"}]}"#, &["A", "B"]),
            (r#"[{"class":"A"},{"class":"B"}]"#, &["A", "B"]),
            (
                r#"{"A":{"properties":[]},"B":{"properties":[]}}"#,
                &["A", "B"],
            ),
            (r#"{"classes":[]}"#, &[]),
        ] {
            let found = Definition::all_in(text).unwrap();
            let found = found.iter().map(|one| one.name().unwrap().to_string());
            assert_eq!(found.collect::<Vec<_>>(), names, "{text}");
        }
    }

    #[test]
    fn what_names_no_class_is_refused() {
        for text in [
            "",
            "{}",
            "[1]",
            "[{}]",
            "7",
            r#"{"a":1}"#,
            r#"{"schema":{"class":"A","properties":[]}}"#,
            r#"{"class":7}"#,
            r#"{"classes":{}}"#,
        ] {
            let error = Definition::all_in(text).unwrap_err();
            assert_eq!(error.kind(), Kind::Incompatible, "{text}: {error}");
        }
    }
}
