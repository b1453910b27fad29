//! Keeps the hash of a run's options, by which an unfinished run is recognised, the same as in release `91d56b5f`.
//!
//! That release hashed every option. An option that was added later counts only if it differs from its default.

use serde_json::{Value, json};

use super::backup::{BackupOptions, Differential};
use super::clear::ClearOptions;
use super::drill::DrillSettings;
use crate::error::Result;
use crate::model::CollectionName;

// The options of release `91d56b5f`. Never add one.
const BACKUP: &str = "collection destination format codec schema_only verify skip_vectors tenants inactive subset \
    subset.filter subset.may_lack_ids subset.properties is_group_readable is_append_only labels labels.tags labels.note \
    labels.cluster block_writes keep_last differential differential.full_every differential.compares_content encrypt_to \
    encrypt_to.keys encrypt_to.index_key";
const CLEAR: &str = "collection delete_schema method tenants subset subset.filter subset.may_lack_ids subset.properties \
    backup_to is_append_only inactive with_new block_writes is_removal encrypt_to encrypt_to.keys encrypt_to.index_key";
const DRILL: &str = "collection destination archives settings settings.min_recall settings.same_cluster \
    settings.skip_references settings.force_schema settings.replication_factor";

/// Removes from the `options` of this verb each one that was added after release `91d56b5f` and has its default value,
/// so that it does not change their hash.
pub(super) fn remove_defaulted_later_options(verb: &str, options: &mut Value) -> Result<()> {
    let any = CollectionName::parse("Any")?;
    let (released, defaults) = match verb {
        "backup" => {
            let mut defaults = BackupOptions::new(any, "");
            defaults.differential = Some(Differential::default());
            (BACKUP, json!(defaults))
        }
        "clear" => (CLEAR, json!(ClearOptions::new(any))),
        "drill" => (DRILL, json!({"settings": DrillSettings::default()})),
        // Restores and copies are one job each and form no run, so their options are not hashed.
        _ => return Ok(()),
    };
    remove_defaulted_later_members(options, &defaults, released, "");
    Ok(())
}

/// Removes each member of the JSON object `options` that equals its value in `defaults`, unless its path is in the
/// space-separated list `released`. `prefix` is the path of `options` with a trailing dot, or empty at the top level.
fn remove_defaulted_later_members(
    options: &mut Value,
    defaults: &Value,
    released: &str,
    prefix: &str,
) {
    let Some(members) = options.as_object_mut() else {
        return;
    };
    members.retain(|name, value| {
        let path = format!("{prefix}{name}");
        let below = format!("{prefix}{name}.");
        if released.split(' ').any(|it| it.starts_with(&below)) {
            remove_defaulted_later_members(value, &defaults[name], released, &below);
        }
        released.split(' ').any(|it| it == path) || *value != defaults[name]
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_option_counts_only_if_it_differs_from_its_default() {
        let defaults = json!({"old": 0, "new": true, "part": {"old": 0, "new": 5, "set": 0}});
        let mut options = defaults.clone();
        options["part"]["set"] = json!(1);
        remove_defaulted_later_members(&mut options, &defaults, "old part part.old", "");
        assert_eq!(options, json!({"old": 0, "part": {"old": 0, "set": 1}}));
    }
}
