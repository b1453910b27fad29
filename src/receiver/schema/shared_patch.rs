//! Divides one `--schema-patch` among the several collections of a command.
//!
//! A property that the patch drops, renames or changes must exist in at least one of the collections, and the
//! collections that lack it do not get that part of the patch. An entry with a `dataType` applies to every collection,
//! because it adds the property where that is missing.

use serde_json::{Map, Value};

use crate::count::some_of;
use crate::error::Result;
use crate::model::{Definition, closest};
use crate::receiver::Reshape;
use crate::receiver::schema::patch::{
    NESTED_PROPERTIES, can_entry_add_property, index_of_property, invalid_schema_error,
};

impl Reshape {
    /// Reduces the common schema patch of several collections, so that each keeps only the property changes that apply
    /// to it. `group` pairs the changes for each collection with the schema that they are applied to. Refuses a patch
    /// that names a property which none of the collections has.
    pub(crate) fn divide_patch_among_collections(
        group: Vec<(&mut Reshape, Definition)>,
    ) -> Result<()> {
        let Some(changes) = group
            .first()
            .and_then(|(reshape, _)| reshape.cloned_property_patches())
        else {
            return Ok(());
        };
        if group.len() < 2 {
            return Ok(());
        }
        let schemas = group.iter().map(|(_, schema)| schema.value());
        let schemas = schemas.collect::<Result<Vec<Value>>>()?;
        let lists = Vec::from_iter(schemas.iter().map(|it| &it["properties"]));
        if let Some((path, meant)) = find_unmatched_patch_entry(&changes, &lists) {
            let names = Vec::from_iter(schemas.iter().filter_map(|it| it["class"].as_str()));
            let message = format!(
                "the patch names `{path}`, which is not a property of any of the collections: {}",
                some_of(&names)
            );
            let meant = meant.map(|it| format!("did you mean `{it}`? "));
            let hint = meant.unwrap_or_default() + "(a new property needs a `dataType`)";
            return Err(invalid_schema_error(message, hint));
        }
        for ((reshape, _), list) in group.into_iter().zip(lists) {
            let own = applicable_patch_entries(&changes, list);
            if own != changes {
                reshape.replace_property_patches(own);
            }
        }
        Ok(())
    }

    /// A copy of the patch's `properties`, if that is an object that maps the names of properties to their changes.
    fn cloned_property_patches(&self) -> Option<Map<String, Value>> {
        self.patch.as_ref()?["properties"].as_object().cloned()
    }

    /// Replaces the `properties` of the schema patch with `changes`. If the patch is empty afterwards, it is removed.
    fn replace_property_patches(&mut self, changes: Map<String, Value>) {
        let Some(Value::Object(patch)) = &mut self.patch else {
            return;
        };
        if changes.is_empty() {
            patch.remove("properties");
        } else {
            patch.insert("properties".to_owned(), changes.into());
        }
        if patch.is_empty() {
            self.patch = None;
        }
    }
}

/// The property changes of a patch that apply to this `list` of properties: those for properties in the list, and those
/// that add a property. Changes to nested properties are filtered in the same way.
fn applicable_patch_entries(changes: &Map<String, Value>, list: &Value) -> Map<String, Value> {
    let fit = |(name, change): (&String, &Value)| {
        let mut change = change.clone();
        match index_of_property(list, name) {
            None if !can_entry_add_property(name, &change) => return None,
            None => {}
            Some(at) => {
                if let Some(nested) = change[NESTED_PROPERTIES].as_object() {
                    change[NESTED_PROPERTIES] =
                        applicable_patch_entries(nested, &list[at][NESTED_PROPERTIES]).into();
                }
            }
        }
        Some((name.clone(), change))
    };
    changes.iter().filter_map(fit).collect()
}

/// Finds the first property change of a patch that applies to none of these `lists` of properties. Returns the path of
/// its property, and the most similar existing path as a suggestion.
fn find_unmatched_patch_entry(
    changes: &Map<String, Value>,
    lists: &[&Value],
) -> Option<(String, Option<String>)> {
    changes.iter().find_map(|(name, change)| {
        let members = |list: &&'_ Value| {
            Some(list[index_of_property(list, name)?][NESTED_PROPERTIES].clone())
        };
        let nested = Vec::from_iter(lists.iter().filter_map(members));
        if nested.is_empty() {
            let known = lists.iter().filter_map(|it| it.as_array()).flatten();
            let meant = closest(name, known.filter_map(|it| it["name"].as_str()));
            return (!can_entry_add_property(name, change))
                .then(|| (name.clone(), meant.map(str::to_owned)));
        }
        let (path, meant) = find_unmatched_patch_entry(
            change[NESTED_PROPERTIES].as_object()?,
            &Vec::from_iter(&nested),
        )?;
        let within = |path: String| format!("{name}.{path}");
        Some((within(path), meant.map(within)))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Divides `patch` between two collections and returns the patch of each: `A` has the property `at.city`, and `B`
    /// has `email` and `at.zip`.
    fn divide_between_two_collections(patch: Value) -> Result<[Option<Value>; 2]> {
        let at = |member: &str| json!({"name": "at", "nestedProperties": [{"name": member}]});
        let schemas = [
            json!({"class": "A", "properties": [at("city")]}),
            json!({"class": "B", "properties": [at("zip"), {"name": "email"}]}),
        ];
        let mut all = [(); 2].map(|()| Reshape {
            patch: Some(patch.clone()),
            ..Reshape::default()
        });
        let schemas = schemas.map(|it| Definition::parse(it.to_string()).unwrap());
        Reshape::divide_patch_among_collections(all.iter_mut().zip(schemas).collect())?;
        Ok(all.map(|it| it.patch))
    }

    #[test]
    fn each_collection_gets_the_changes_that_fit_it() {
        let nested = |changes| json!({"properties": {"at": {"nestedProperties": changes}}});
        let added = json!({"properties": {"year": {"dataType": ["int"]}}});
        for (patch, of_first) in [
            (json!({"properties": {"email": null}}), None),
            (
                json!({"description": "d", "properties": {"email": {"name": "mail"}}}),
                Some(json!({"description": "d"})),
            ),
            (nested(json!({"zip": null})), Some(nested(json!({})))),
            (added.clone(), Some(added)),
        ] {
            assert_eq!(
                divide_between_two_collections(patch.clone()).unwrap(),
                [of_first, Some(patch)]
            );
        }
    }

    #[test]
    fn a_property_that_fits_no_collection_is_refused() {
        let error =
            divide_between_two_collections(json!({"properties": {"emial": null}})).unwrap_err();
        assert!(error.hint().unwrap().contains("`email`"), "{error:?}");
        let nested = json!({"properties": {"at": {"nestedProperties": {"street": null}}}});
        assert!(
            divide_between_two_collections(nested)
                .unwrap_err()
                .message()
                .contains("`at.street`")
        );
    }
}
