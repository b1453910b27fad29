//! Finds the members of objects that their definition does not declare.
//!
//! A server can hold such members, and returns them over REST. Written to another collection, they are refused, or
//! auto-schema adds them to its definition with a guessed type. A backup warns of them, and a restore leaves them out.
//!
//! Only this module says which members a schema declares.

use std::collections::{BTreeMap, BTreeSet};

use super::values::json::{elements_of, members_of};
use crate::error::Result;
use crate::model::{DataType, Definition, PropertyType, stored_name};

/// The properties and vectors that a collection's schema declares, for lookups by name.
#[derive(Debug)]
pub(crate) struct DeclaredPropertiesAndVectors {
    properties: BTreeMap<String, PropertyType>,
    named_vectors: BTreeSet<String>,
    has_unnamed_vector: bool,
}

impl DeclaredPropertiesAndVectors {
    pub fn of(definition: &Definition) -> Result<Self> {
        let vectors = definition.vectors()?;
        let declared = DeclaredPropertiesAndVectors {
            properties: BTreeMap::new(),
            // A class without named vectors always has an unnamed one, even if its definition does not say so.
            has_unnamed_vector: vectors.has_legacy || vectors.named.is_empty(),
            named_vectors: vectors.named.into_iter().collect(),
        };
        declared.with_properties_of(definition)
    }

    /// Adds the properties of another definition. They replace those with the same names.
    pub fn with_properties_of(mut self, other: &Definition) -> Result<Self> {
        let all = other.properties()?.into_iter();
        self.properties
            .extend(all.map(|it| (stored_name(&it.name), it)));
        Ok(self)
    }

    /// The property with this name. The case of its first letter does not matter.
    pub fn property(&self, name: &str) -> Option<&PropertyType> {
        let known = self.properties.get(name);
        known.or_else(|| self.properties.get(&stored_name(name)))
    }

    /// True if the schema declares this property name, or this path of a nested property, such as `meta.source`.
    pub fn has_property_path(&self, path: &str) -> bool {
        let mut names = path.split('.');
        let outermost = names.next().and_then(|name| self.property(name));
        let innermost = outermost.and_then(|it| names.try_fold(it, nested_property));
        innermost.is_some()
    }

    /// True if the collection accepts a vector with this name. The empty name stands for the unnamed vector.
    pub fn has_vector(&self, name: &str) -> bool {
        match name {
            "" => self.has_unnamed_vector || self.named_vectors.len() == 1,
            // The server treats this as the unnamed vector.
            "default" if self.named_vectors.is_empty() => true,
            name => self.named_vectors.contains(name),
        }
    }
}

fn nested_property<'a>(property: &'a PropertyType, name: &str) -> Option<&'a PropertyType> {
    property.nested.iter().find(|it| it.name == name)
}

/// Returns the paths, such as `meta.source`, of the nested members in `json` that `property` does not declare, also in
/// lists of objects. Members that are null count, because auto-schema declares them, too (seen with 1.40).
pub(crate) fn undeclared_member_paths(property: &PropertyType, json: &str) -> BTreeSet<String> {
    if property.data_type != DataType::Object {
        return BTreeSet::new();
    }
    let is_list = json.trim_start().starts_with('[');
    let elements = if is_list {
        elements_of(json).ok()
    } else {
        None
    };
    let mut paths = BTreeSet::new();
    // The server judges a value that is not an object.
    let objects = elements.unwrap_or_else(|| vec![json]).into_iter();
    for (name, value) in objects.flat_map(members_of).flatten() {
        let within = |path: &str| format!("{}.{path}", property.name);
        match nested_property(property, &name) {
            Some(member) => {
                paths.extend(
                    undeclared_member_paths(member, value)
                        .iter()
                        .map(|it| within(it)),
                );
            }
            None => drop(paths.insert(within(&name))),
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn declared() -> DeclaredPropertiesAndVectors {
        let text = r#"{"class":"A","properties":[{"name":"t","dataType":["text"]},{"name":"o","dataType":["object[]"],
            "nestedProperties":[{"name":"in","dataType":["object"],"nestedProperties":[{"name":"p","dataType":["text"]}]}]}]}"#;
        DeclaredPropertiesAndVectors::of(&Definition::parse(text.to_owned()).unwrap()).unwrap()
    }

    #[test]
    fn undeclared_members_are_found_at_any_depth() {
        let declared = declared();
        for (name, value, expected) in [
            ("o", r#"[{"in":{"p":"x"}},{"in":null}]"#, ""),
            (
                "o",
                r#"[{"in":{"q":1,"id":2}},{"id":3}]"#,
                "o.id o.in.id o.in.q",
            ),
            ("o", r#"{"x":{"y":1}}"#, "o.x"),
            ("o", r#"{"x":null}"#, "o.x"),
            ("o", r#""no object""#, ""),
            ("t", r#"{"a":1}"#, ""),
        ] {
            let found = undeclared_member_paths(declared.property(name).unwrap(), value);
            assert!(
                found.iter().all(|path| !declared.has_property_path(path)),
                "{value}"
            );
            assert_eq!(Vec::from_iter(found).join(" "), expected, "{value}");
        }
        assert!(declared.has_property_path("o.in.p") && declared.has_property_path("T"));
    }
}
