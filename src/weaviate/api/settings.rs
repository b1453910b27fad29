//! The one table of the settings that are not sent to a server, or not compared like all others.
//!
//! Whatever is missing here is sent as it was read, and a difference in it is reported. The comparison reads this table and
//! not the request that creates a collection, so it notices a setting that the request has lost.
//!
//! The versions come from the server's source at the last tag of each minor version from 1.27 to 1.39.

use serde_json::Value;

use crate::weaviate::capabilities::{Capability, Release};

/// The flag that makes a server repair the replicas of a collection in the background.
pub(super) const REPAIR_FLAG: &str = "/replicationConfig/asyncEnabled";

/// What happens to a setting.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    /// It is neither sent nor compared.
    Internal,
    /// It is sent, and not compared.
    NotCompared,
    /// It is sent. It says nothing about the identity of a collection, and is compared only between servers that lack
    /// this capability.
    ComparedBefore(Capability),
    /// It is sent and compared. The server leaves it out of a definition if it is false.
    FalseIfAbsent,
}

/// Where a setting is in a definition.
#[derive(Clone, Copy)]
enum SettingLocation {
    /// A member with this name at any depth: in each property, or in each vector index.
    Named(&'static str),
    /// At this JSON pointer.
    At(&'static str),
    /// At this JSON pointer, if the collection has tenants.
    WithTenants(&'static str),
}

use SettingLocation::{At, Named, WithTenants};
use Treatment::{ComparedBefore, FalseIfAbsent, Internal, NotCompared};

const SETTINGS: [(SettingLocation, Treatment); 13] = [
    // From 1.38 on. It counts how often the server has built the indexes of a property again, and names their files.
    (Named("bucketGeneration"), Internal),
    // From 1.39 on. It records the layout of a keyword index on disk, and the server discards it in a request.
    (Named("searchableBlockmax"), Internal),
    // From 1.32.5 on. It records that the quantization came from `DEFAULT_QUANTIZATION`, which is itself compared.
    (Named("trackDefaultQuantization"), Internal),
    // All versions. The server returns zeros, and refuses them: "cannot have both shardingConfig and multiTenancyConfig".
    (WithTenants("/shardingConfig"), Internal),
    // From 1.32.5 on. It matters only at creation, where a job may set it to get the quantization of the original.
    (Named("skipDefaultQuantization"), NotCompared),
    // From 1.30 on. It records the layout of the keyword indexes. From 1.31 on a new collection gets the server's own,
    // so no client can reproduce a collection that is older than 1.30.
    (At("/invertedIndexConfig/usingBlockMaxWAND"), NotCompared),
    // All versions. A job may turn both off while it runs. `col diff` compares them apart from the other settings.
    (
        WithTenants("/multiTenancyConfig/autoTenantCreation"),
        NotCompared,
    ),
    (
        WithTenants("/multiTenancyConfig/autoTenantActivation"),
        NotCompared,
    ),
    // Up to 1.37 the server stores it. Later ones ignore it in a request, and derive it from the replication factor.
    // Earlier releases of this program did not send it, so the collections of their jobs lack it.
    (
        At(REPAIR_FLAG),
        ComparedBefore(Capability::DerivedRepairFlag),
    ),
    // All versions.
    (Named("indexNullState"), FalseIfAbsent),
    (Named("indexPropertyLength"), FalseIfAbsent),
    (Named("indexTimestamps"), FalseIfAbsent),
    // From 1.37 on.
    (Named("asciiFold"), FalseIfAbsent),
];

/// Removes the settings that a request to create a collection must not have.
pub(super) fn remove_unsent(class: &mut Value) {
    remove(class, |it| it == Internal);
}

/// Removes the settings that the comparison of two definitions leaves out.
pub(super) fn remove_uncompared(class: &mut Value) {
    remove(class, |it| it != FalseIfAbsent);
}

/// True if the setting at this JSON pointer is false when a definition lacks it.
pub(super) fn is_false_if_absent(pointer: &str) -> bool {
    let name = pointer.rsplit('/').next();
    let is_it = |place: SettingLocation| matches!(place, Named(it) if Some(it) == name);
    SETTINGS
        .iter()
        .any(|it| it.1 == FalseIfAbsent && is_it(it.0))
}

/// True if servers of all these releases store the setting at this JSON pointer as it was sent.
pub(super) fn is_stored_by(pointer: &str, releases: &[Release]) -> bool {
    let is_derived = |(place, treatment): &(SettingLocation, Treatment)| match (place, treatment) {
        (At(at), ComparedBefore(capability)) if *at == pointer => releases
            .iter()
            .any(|it| it.version().is_none() || capability.is_in(*it)),
        _ => false,
    };
    !SETTINGS.iter().any(is_derived)
}

fn remove(class: &mut Value, is_removed: impl Fn(Treatment) -> bool) {
    let has_tenants = class["multiTenancyConfig"]["enabled"] == true;
    for (place, _) in SETTINGS.iter().filter(|it| is_removed(it.1)) {
        match place {
            Named(name) => remove_everywhere(class, name),
            WithTenants(_) if !has_tenants => {}
            At(pointer) | WithTenants(pointer) => {
                let (parent, name) = pointer.rsplit_once('/').unwrap_or_default();
                if let Some(parent) = class.pointer_mut(parent).and_then(Value::as_object_mut) {
                    parent.remove(name);
                }
            }
        }
    }
}

fn remove_everywhere(value: &mut Value, name: &str) {
    match value {
        Value::Object(members) => {
            members.remove(name);
            members
                .values_mut()
                .for_each(|it| remove_everywhere(it, name));
        }
        Value::Array(list) => list.iter_mut().for_each(|it| remove_everywhere(it, name)),
        _ => {}
    }
}
