//! Recognises references between collections that were renamed together, such as a group restored under new names.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::model::{CollectionName, Definition, Renames};

/// Derives from two schemas how collections were renamed. The result maps the first schema's own name, and the names
/// that it refers to, to the names at the same places in the second schema. If those places contradict each other, only
/// the collection's own name is mapped. If the collection has kept its name, nothing is mapped, so that a reference to
/// another collection is a difference.
pub(super) fn derive_collection_renames(one: &Definition, two: &Definition) -> Result<Renames> {
    let own = (one.name()?, two.name()?);
    if own.0 == own.1 {
        return Ok(Renames::default());
    }
    let mut pairs = BTreeMap::from([own.clone()]);
    let theirs = two.references()?;
    for reference in one.references()? {
        let same = theirs.iter().find(|other| other.name == reference.name);
        let Some(same) = same.filter(|same| same.targets().len() == reference.targets().len())
        else {
            continue;
        };
        for (old, new) in reference.targets().iter().zip(same.targets()) {
            if pairs
                .insert(old.clone(), new.clone())
                .is_some_and(|other| other != *new)
            {
                return Renames::of([own]);
            }
        }
    }
    Renames::of(pairs).or_else(|_| Renames::of([own]))
}

/// Returns a note for each referenced collection whose name is treated as renamed in the comparison.
pub(super) fn describe_renamed_references(
    one: &Definition,
    names: &Renames,
) -> Result<Vec<String>> {
    let own = one.name()?;
    let mut targets: Vec<CollectionName> = Vec::new();
    for reference in one.references()? {
        targets.extend_from_slice(reference.targets());
    }
    targets.sort();
    targets.dedup();
    let renamed = targets.iter().filter_map(|old| {
        let new = names.name(old.as_str());
        let is_renamed = *old != own && new != old.as_str();
        is_renamed.then(|| format!("references to `{old}` are compared with references to `{new}`"))
    });
    Ok(renamed.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(name: &str, targets: &[&[&str]]) -> Definition {
        let properties = targets.iter().enumerate();
        let properties: Vec<_> = properties
            .map(|(at, targets)| serde_json::json!({"name": format!("p{at}"), "dataType": targets}))
            .collect();
        let text = serde_json::json!({"class": name, "properties": properties});
        Definition::parse(text.to_string()).unwrap()
    }

    #[test]
    fn a_renamed_group_is_recognised_by_its_definitions() {
        let one = definition("A", &[&["B"], &["A", "B", "C"]]);
        let two = definition("A2", &[&["B2"], &["A2", "B2", "C"]]);
        let names = derive_collection_renames(&one, &two).unwrap();
        let renamed = ["A", "B", "C"].map(|old| names.name(old));
        assert_eq!(renamed, ["A2", "B2", "C"]);
        assert_eq!(
            describe_renamed_references(&one, &names).unwrap(),
            ["references to `B` are compared with references to `B2`"]
        );
    }

    #[test]
    fn a_reference_to_another_collection_is_different_if_the_name_was_kept() {
        let one = definition("A", &[&["B"]]);
        let two = definition("A", &[&["B2"]]);
        assert_eq!(
            derive_collection_renames(&one, &two).unwrap().name("B"),
            "B"
        );
    }

    #[test]
    fn different_targets_are_not_a_renamed_group() {
        let one = definition("A", &[&["B"], &["B"], &["C"]]);
        for two in [
            definition("A", &[&["B2"], &["B2"], &["C"]]),
            definition("A2", &[&["B2"], &["B3"], &["C"]]),
            definition("A2", &[&["C"], &["C"], &["C"]]),
        ] {
            let names = derive_collection_renames(&one, &two).unwrap();
            assert_eq!((names.name("B"), names.name("C")), ("B", "C"));
            assert_eq!(names.name("A"), two.name().unwrap().as_str());
        }
    }
}
