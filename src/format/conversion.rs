//! The one conversion of objects to a changed definition: new names and types of properties, and dropped properties and
//! vectors.
//!
//! A source applies it after its selection, so writing and comparing see the same objects. It works while a page is
//! walked, and builds no object in memory. A value that cannot get its type exactly is passed to [`Visit::misfit`]: a
//! writer rejects its object, and a comparison finds a difference.
//!
//! The selection includes `--where`. So `--verify` and the later passes of a copy also see the objects that were
//! written.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::values::cells::{ValueConversion, ValueOrigin};
use super::values::json::{JsonObjectWriter, elements_of, members_of};
use crate::error::Result;
use crate::model::{Key, PropertyType, Times};
use crate::pipe::{CANNOT_BECOME, Convert, Page, Vector, Visit, Walk};

/// The properties that change, by their names in the source.
pub(crate) type PropertyChanges = BTreeMap<String, PropertyChange>;

/// How a conversion changes one property: it is dropped, renamed or given a new type.
#[derive(Clone, Debug)]
pub(crate) enum PropertyChange {
    Dropped,
    /// Another property is renamed to this name, which the source did not use when the conversion was planned.
    Displaced,
    Kept {
        name: String,
        /// The new type of the property, if the type changes.
        new_type: Option<PropertyType>,
        /// The changes of its nested properties.
        members: PropertyChanges,
    },
}

/// The changes that are applied to each object of a source. Properties and vectors that are not listed stay as they
/// are.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObjectConversion {
    pub properties: PropertyChanges,
    /// The new names of vectors; `None` for one that is dropped. The unnamed vector has an empty name.
    pub vectors: BTreeMap<String, Option<String>>,
    /// True to add midnight and UTC to a text that becomes a date.
    pub coerce_dates: bool,
}

impl ObjectConversion {
    /// The conversion that drops the nested members among these paths, such as `meta.source`; `None` if there are none.
    pub fn dropping_nested_members(paths: &BTreeSet<String>) -> Option<Self> {
        fn add_dropped_path(changes: &mut PropertyChanges, path: &str) {
            let Some((name, rest)) = path.split_once('.') else {
                changes.insert(path.to_owned(), PropertyChange::Dropped);
                return;
            };
            let unchanged = PropertyChange::Kept {
                name: name.to_owned(),
                new_type: None,
                members: PropertyChanges::new(),
            };
            let change = changes.entry(name.to_owned()).or_insert(unchanged);
            if let PropertyChange::Kept { members, .. } = change {
                add_dropped_path(members, rest);
            }
        }
        let mut conversion = ObjectConversion::default();
        for path in paths.iter().filter(|it| it.contains('.')) {
            add_dropped_path(&mut conversion.properties, path);
        }
        (!conversion.properties.is_empty()).then_some(conversion)
    }

    /// Maps the name of a vector after the conversion back to its name in the source.
    pub fn vector_name_in_source<'a>(&'a self, name: &'a str) -> &'a str {
        let mut all = self.vectors.iter();
        let found = all.find(|(_, new)| new.as_deref() == Some(name));
        found.map_or(name, |(old, _)| old)
    }

    /// True if the conversion renames or drops a vector.
    pub fn changes_vectors(&self) -> bool {
        !self.vectors.is_empty()
    }

    /// True if the conversion changes the type of a property, and so may reject an object because of a value.
    pub fn changes_types(&self) -> bool {
        fn has_type_change(changes: &PropertyChanges) -> bool {
            changes.values().any(|change| match change {
                PropertyChange::Kept {
                    new_type, members, ..
                } => new_type.is_some() || has_type_change(members),
                PropertyChange::Dropped | PropertyChange::Displaced => false,
            })
        }
        has_type_change(&self.properties)
    }

    /// Applies `change` to the property `old`, whose value is `json`. Returns its new name and value; `None` if it is
    /// dropped or its value becomes null. The error says why the value cannot be converted.
    fn convert_property<'a>(
        &self,
        change: &'a PropertyChange,
        old: &str,
        json: &'a str,
    ) -> Result<Option<(&'a str, Cow<'a, str>)>, String> {
        let (name, new_type, members) = match change {
            PropertyChange::Kept {
                name,
                new_type,
                members,
            } => (name, new_type, members),
            PropertyChange::Displaced if json != "null" => {
                return Err(format!(
                    "the source has a new property `{old}`, and the patch gives this name to another one"
                ));
            }
            PropertyChange::Dropped | PropertyChange::Displaced => return Ok(None),
        };
        let mut value = Cow::Borrowed(json);
        if !members.is_empty() {
            value = Cow::Owned(self.convert_nested_members(members, json)?);
        }
        if let Some(new_type) = new_type {
            let conversion = ValueConversion {
                origin: ValueOrigin::Property,
                coerce_dates: self.coerce_dates,
                vector_type: None,
                is_of_server: true,
                depth: 0,
            };
            let converted = conversion
                .convert_to_property(&value, Some(new_type))
                .map_err(|why| {
                    format!(
                        "property `{old}`{CANNOT_BECOME}{}: {why}",
                        new_type.type_name()
                    )
                });
            value = Cow::Owned(converted?);
        }
        Ok((value != "null" || json == "null").then_some((name, value)))
    }

    /// Applies `changes` to the nested properties of a JSON object, or of each object in a list.
    fn convert_nested_members(
        &self,
        changes: &PropertyChanges,
        json: &str,
    ) -> Result<String, String> {
        let one = |json: &str| {
            // The server judges a value that is not an object.
            let Ok(members) = members_of(json) else {
                return Ok(json.to_owned());
            };
            let mut object = JsonObjectWriter::default();
            for (name, value) in members {
                let Some(change) = changes.get(&*name) else {
                    object.add_raw_member(&name, Some(value));
                    continue;
                };
                if let Some((name, value)) = self.convert_property(change, &name, value)? {
                    object.add_raw_member(name, Some(&value));
                }
            }
            Ok(object.close())
        };
        if !json.starts_with('[') {
            return one(json);
        }
        let elements = elements_of(json).map_err(|error| error.message().to_owned())?;
        let converted: Result<Vec<String>, String> = elements.into_iter().map(one).collect();
        Ok(format!("[{}]", converted?.join(",")))
    }
}

impl Convert for ObjectConversion {
    fn page(self: Arc<Self>, page: Page) -> Page {
        let objects = Arc::new(ConvertedObjects(page.objects, self));
        Page { objects, ..page }
    }
}

struct ConvertedObjects(Arc<dyn Walk>, Arc<ObjectConversion>);

impl Walk for ConvertedObjects {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        let conversion = &*self.1;
        self.0.walk(&mut ConvertingVisitor { conversion, visit })
    }
}

struct ConvertingVisitor<'a> {
    conversion: &'a ObjectConversion,
    visit: &'a mut dyn Visit,
}

impl Visit for ConvertingVisitor<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.visit.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let Some(change) = self.conversion.properties.get(name) else {
            return self.visit.property(name, json);
        };
        if !self.needs_property(name) {
            return Ok(());
        }
        match (self.conversion.convert_property(change, name, json), change) {
            (Ok(Some((name, value))), _) => self.visit.property(name, &value),
            // A merge must still see that the object names the property.
            (Ok(None), PropertyChange::Kept { name, .. }) => self.visit.property(name, "null"),
            (Ok(None), _) => Ok(()),
            (Err(why), PropertyChange::Kept { name, .. }) => self.visit.misfit(name, json, &why),
            (Err(why), _) => self.visit.misfit(name, json, &why),
        }
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        match self.conversion.vectors.get(name.unwrap_or_default()) {
            None => self.visit.vector(name, vector),
            Some(None) => Ok(()),
            Some(Some(new)) if new.is_empty() => self.visit.vector(None, vector),
            Some(Some(new)) => self.visit.vector(Some(new), vector),
        }
    }

    fn end(&mut self) -> Result<()> {
        self.visit.end()
    }

    fn needs_property(&self, name: &str) -> bool {
        match self.conversion.properties.get(name) {
            Some(PropertyChange::Dropped) => false,
            Some(PropertyChange::Kept { name, .. }) => self.visit.needs_property(name),
            Some(PropertyChange::Displaced) | None => self.visit.needs_property(name),
        }
    }

    fn needs_numbers(&self) -> bool {
        self.visit.needs_numbers()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(json: &str, new_type: &str) -> Result<String, String> {
        let change = PropertyChange::Kept {
            name: "p".to_owned(),
            new_type: Some(PropertyType::new("p", new_type)),
            members: PropertyChanges::new(),
        };
        let found = ObjectConversion::default().convert_property(&change, "p", json)?;
        Ok(found.map_or_else(String::new, |(_, value)| value.into_owned()))
    }

    #[test]
    fn a_value_gets_its_new_type_exactly() {
        for (json, new_type, expected) in [
            (r#""2021""#, "int", "2021"),
            ("41", "text", r#""41""#),
            ("1.5", "text", r#""1.5""#),
            ("4711.0", "text", r#""4711""#),
            (
                "[0.0,-2.0,1e16]",
                "text[]",
                r#"["0","-2","10000000000000000"]"#,
            ),
            (
                "[1e21,1e-6,1.5e-7]",
                "text[]",
                r#"["1e+21","0.000001","1.5e-7"]"#,
            ),
            ("9007199254740993", "text", r#""9007199254740993""#),
            (r#""4711.0""#, "text[]", r#"["4711.0"]"#),
            ("2.0", "int", "2"),
            ("true", "text", r#""true""#),
            (r#""false""#, "boolean", "false"),
            (
                r#""2024-03-01T08:00:00.000Z""#,
                "date",
                r#""2024-03-01T08:00:00Z""#,
            ),
            (r#""dry""#, "text[]", r#"["dry"]"#),
            (r#""null""#, "text[]", r#"["null"]"#),
            (r#""[1]""#, "text[]", r#"["[1]"]"#),
            (r#""[\"a\", \"b\"]""#, "text[]", r#"["a","b"]"#),
            (r#""[1, 2]""#, "int[]", "[1,2]"),
            (r#"["1","2"]"#, "int[]", "[1,2]"),
            ("[7]", "text", r#""7""#),
            ("[]", "text", ""),
        ] {
            assert_eq!(converted(json, new_type).as_deref(), Ok(expected), "{json}");
        }
    }

    #[test]
    fn a_value_that_would_change_or_vanish_is_refused() {
        for (json, new_type) in [
            (r#""n/a""#, "int"),
            (r#""""#, "int"),
            (r#""null""#, "date"),
            (r#""NaN""#, "number"),
            ("1.5", "int"),
            (r#""9007199254740993""#, "int"),
            (r#""9223372036854775000""#, "int"),
            (r#""0.12345678901234567890123""#, "number"),
            (r#""2024-03-01""#, "date"),
            ("2", "boolean"),
            (r#"["a","b"]"#, "text"),
            (r#""[1, null]""#, "int[]"),
            (r#"{"a":1}"#, "text"),
        ] {
            let why = converted(json, new_type).unwrap_err();
            assert!(why.starts_with("property `p` cannot become"), "{why}");
        }
    }
}
