//! Compares the schemas, the tenants with their states, and the aliases of the two ends (collections or archives) of a
//! comparison.

use std::collections::BTreeSet;

use serde_json::Value;

use super::end::{InspectedEnd, Scope};
use crate::compare::diff::report::{Change, Comparison, Difference};
use crate::error::{Error, Result};
use crate::model::{Definition, Renames, Tenant};
use crate::weaviate::{
    SettingDifference, creatable, definition_holds, definitions_match, with_names,
};

/// Compares the schemas, tenants and aliases of two ends, and adds the differences to `found`. All differences are
/// counted, and at most `limit` are listed.
pub(super) fn compare_schemas_tenants_and_aliases(
    one: &InspectedEnd,
    two: &InspectedEnd,
    names: &Renames,
    scope: &Scope,
    limit: usize,
    found: &mut Comparison,
) -> Result<()> {
    let mut differences = if one.is_archive_without_schema() || two.is_archive_without_schema() {
        let note = "schemas were not compared: a file of another program has none";
        found.notes.push(note.to_owned());
        Vec::new()
    } else {
        setting_differences(one, two, names, &mut found.notes)?
    };
    found.counts.settings += differences.len() as u64;
    let tenants = tenant_differences(one, two, scope, found);
    found.counts.tenants += tenants.len() as u64;
    let aliases = alias_differences(one, two, found)?;
    found.counts.aliases += aliases.len() as u64;
    differences.extend(tenants);
    differences.extend(aliases);
    differences.truncate(limit);
    found.shown.extend(differences);
    Ok(())
}

/// Returns the differences between the schemas of two ends. If one schema is less detailed, a setting that only the
/// other has is taken for a default: newer servers have more settings, and files of other programs omit defaults. A
/// setting that the newer server has dropped, and that only tunes its speed, is added to the `notes`.
fn setting_differences(
    one: &InspectedEnd,
    two: &InspectedEnd,
    names: &Renames,
    notes: &mut Vec<String>,
) -> Result<Vec<Difference>> {
    let renamed = with_names(&one.definition, names)?;
    let ours = &renamed;
    let theirs = &two.definition;
    let mut in_newer = |older: &Definition, newer: &Definition| {
        let mut differences = definition_holds(older, newer)?;
        notes.extend(SettingDifference::take_dropped_tuning_as_warning(
            &mut differences,
        ));
        Ok::<_, Error>(differences)
    };
    let mut differences = match (
        may_omit_settings_of_other(one, two),
        may_omit_settings_of_other(two, one),
    ) {
        (true, false) => in_newer(ours, theirs)?,
        (false, true) => in_newer(theirs, ours)?
            .into_iter()
            .map(swap_sides)
            .collect(),
        _ => definitions_match(ours, theirs)?,
    };
    differences.extend(auto_tenant_setting_differences(ours, theirs)?);
    let releases = [one, two].map(|it| it.version.as_str().into());
    differences.extend(SettingDifference::in_async_replication(
        ours, theirs, &releases,
    )?);
    let mut details: Vec<String> = differences.iter().map(describe_difference).collect();
    let left = creatable(ours)?.left_out;
    let right = creatable(theirs)?.left_out;
    details.extend(left.iter().filter(|it| !right.contains(it)).cloned());
    details.extend(right.iter().filter(|it| !left.contains(it)).cloned());
    let setting = |detail: String| Difference::Setting { detail };
    Ok(details.into_iter().map(setting).collect())
}

/// True if the schema of `one` may omit settings that the schema of `two` has: `one` is a file of another program and
/// `two` is not, or `one` comes from an older or unknown server version.
fn may_omit_settings_of_other(one: &InspectedEnd, two: &InspectedEnd) -> bool {
    if one.is_live_or_native() != two.is_live_or_native() {
        return !one.is_live_or_native();
    }
    match (
        parse_major_minor_version(&one.version),
        parse_major_minor_version(&two.version),
    ) {
        (Some(one), Some(two)) => one < two,
        (one, two) => one.is_none() && two.is_some(),
    }
}

fn parse_major_minor_version(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split(['.', '-']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

fn describe_difference(difference: &SettingDifference) -> String {
    let SettingDifference { path, one, two } = difference;
    format!("{path}: A has {one}, B has {two}")
}

/// Returns the `difference` with the values of its two ends exchanged.
fn swap_sides(difference: SettingDifference) -> SettingDifference {
    let SettingDifference { path, one, two } = difference;
    SettingDifference {
        path,
        one: two,
        two: one,
    }
}

/// Returns the differences between two schemas in `autoTenantCreation` and `autoTenantActivation`. These settings are
/// compared separately, because a restore creates a collection without them and sets them at its end.
fn auto_tenant_setting_differences(
    one: &Definition,
    two: &Definition,
) -> Result<Vec<SettingDifference>> {
    let one = one.value()?;
    let two = two.value()?;
    let paths = ["autoTenantCreation", "autoTenantActivation"]
        .map(|flag| format!("/multiTenancyConfig/{flag}"));
    let is_on = |value: &Value, path: &str| {
        value
            .pointer(path)
            .and_then(Value::as_bool)
            .unwrap_or(false)
    };
    let differing = paths.into_iter().filter_map(|path| {
        let one = is_on(&one, &path);
        let two = is_on(&two, &path);
        (one != two).then(|| SettingDifference {
            path,
            one: one.into(),
            two: two.into(),
        })
    });
    Ok(differing.collect())
}

fn tenant_differences(
    one: &InspectedEnd,
    two: &InspectedEnd,
    scope: &Scope,
    found: &mut Comparison,
) -> Vec<Difference> {
    let (Some(ours), Some(theirs)) = (&one.tenants, &two.tenants) else {
        found.notes.push(
            "tenant states were not compared: the archive of another program has none".to_owned(),
        );
        return Vec::new();
    };
    let names: BTreeSet<&Tenant> = ours.keys().chain(theirs.keys()).collect();
    let differing = names
        .into_iter()
        .filter(|name| scope.selection.has(name))
        .filter(|name| ours.get(*name) != theirs.get(*name));
    differing
        .map(|name| Difference::Tenant {
            name: name.to_string(),
            one: ours.get(name).map(ToString::to_string),
            two: theirs.get(name).map(ToString::to_string),
        })
        .collect()
}

/// Returns the aliases that only one end has. If the two collections have different names, their aliases are not
/// compared, because an alias belongs to one collection of a server.
fn alias_differences(
    one: &InspectedEnd,
    two: &InspectedEnd,
    found: &mut Comparison,
) -> Result<Vec<Difference>> {
    if one.definition.name()? != two.definition.name()? {
        if [one, two]
            .iter()
            .any(|seen| !seen.aliases.as_ref().is_none_or(BTreeSet::is_empty))
        {
            found.notes.push(
                "aliases were not compared, because the collections have different names"
                    .to_owned(),
            );
        }
        return Ok(Vec::new());
    }
    let (Some(ours), Some(theirs)) = (&one.aliases, &two.aliases) else {
        if one.is_live_or_native() && two.is_live_or_native() {
            found
                .left_out
                .push("aliases, because the key has no permission to list them".to_owned())
        } else {
            found.notes.push(
                "aliases were not compared: the archive of another program has none".to_owned(),
            )
        }
        return Ok(Vec::new());
    };
    let difference = |name: &String, change| Difference::Alias {
        name: name.clone(),
        change,
    };
    let missing = ours
        .difference(theirs)
        .map(|name| difference(name, Change::Missing));
    let extra = theirs
        .difference(ours)
        .map(|name| difference(name, Change::Extra));
    Ok(missing.chain(extra).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::tests::make;
    use crate::archive::{Archive, Format};
    use crate::format::Codec;

    #[test]
    fn values_are_reported_for_their_own_side_whichever_server_is_newer() {
        let folder = tempfile::tempdir().unwrap();
        let path = make(folder.path(), Format::Json, Codec::None, 1, 9);
        let end = |version: &str, value: u32| {
            let mut seen = InspectedEnd::from_archive(Archive::open(&path).unwrap());
            seen.version = version.to_owned();
            let definition = format!(r#"{{"class":"A","setting":{value}}}"#);
            seen.definition = Definition::parse(definition).unwrap();
            seen
        };
        for (one, two) in [("1.27.0", "1.32.0"), ("1.32.0", "1.27.0")] {
            let names = Renames::default();
            let notes = &mut Vec::new();
            let found = setting_differences(&end(one, 1), &end(two, 2), &names, notes).unwrap();
            let detail = "/setting: A has 1, B has 2".to_owned();
            assert_eq!(found, [Difference::Setting { detail }], "{one} and {two}");
        }
    }
}
