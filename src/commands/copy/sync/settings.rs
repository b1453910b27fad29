//! Finds settings that have changed in a source. A sync only warns about them, and does not change the standby.

use std::collections::BTreeSet;

use crate::commands::receiver::MissingProperties;
use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::{SettingDifference, definition_holds, with_properties};

/// Returns the first setting of the source, or of a property that both ends have, that has changed since the standby
/// got it. `first` is the source's schema as the standby's record has it.
pub(super) fn first_changed_source_setting(
    first: &Definition,
    source: &Definition,
    standby: &Definition,
) -> Result<Option<SettingDifference>> {
    let names = |it: &Definition| {
        it.properties()
            .map(|all| BTreeSet::from_iter(all.into_iter().map(|it| it.name)))
    };
    let common = &names(source)? & &names(standby)?;
    // For a property that was added later, the standby shows the settings that the source had at first.
    let before = MissingProperties::between_schemas(standby, first)?.add_to_schema(first)?;
    let all = definition_holds(
        &with_properties(&before, &common)?,
        &with_properties(source, &common)?,
    )?;
    Ok(all.into_iter().find(|it| {
        it.added_property().is_none() && !it.path.contains("/dataType") && !it.is_dropped_tuning()
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with(properties: &[(&str, bool)]) -> Definition {
        let all = properties
            .iter()
            .map(|(name, is_indexed)| json!({"name": name, "dataType": ["text"], "indexFilterable": is_indexed}));
        Definition::parse(json!({"class": "A", "properties": Vec::from_iter(all)}).to_string())
            .unwrap()
    }

    #[test]
    fn a_changed_index_counts_only_for_the_properties_of_the_standby() {
        let first = with(&[("old", true), ("unselected", true)]);
        let standby = with(&[("old", true), ("later", true)]);
        for (changed, counts) in [
            ("old", true),
            ("later", true),
            ("unselected", false),
            ("new", false),
        ] {
            let source = with(&["old", "later", "unselected", "new"].map(|it| (it, it != changed)));
            let found = first_changed_source_setting(&first, &source, &standby).unwrap();
            assert_eq!(
                found.map(|it| it.path),
                counts.then(|| format!("/properties/{changed}/indexFilterable"))
            );
        }
    }
}
