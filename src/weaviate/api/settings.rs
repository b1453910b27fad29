//! The one table of the settings that are not sent to a server, that are not compared like all others, or that a server may
//! drop without harm.
//!
//! Whatever is missing here is sent as it was read, and a difference in it is reported. The comparison reads this table and
//! not the request that creates a collection, so it notices a setting that the request has lost.
//!
//! The versions come from the server's source at the last tag of each minor version from 1.27 to 1.39.

use serde_json::Value;

use crate::weaviate::capabilities::{Capability, Release};

/// The flag that makes a server repair the replicas of a collection in the background.
pub(super) const ASYNC_REPLICATION_FLAG: &str = "/replicationConfig/asyncEnabled";

/// Whether a setting is sent to a server, and how it is compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SettingTreatment {
    /// The setting is neither sent nor compared.
    Internal,
    /// The setting is sent, and not compared.
    NotCompared,
    /// The setting is sent. It says nothing about the identity of a collection, and is compared only between servers
    /// that lack this capability.
    ComparedBefore(Capability),
    /// The setting is sent and compared. The server leaves it out of a definition if it is false or 0.
    ZeroIfAbsent,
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
use SettingTreatment::{ComparedBefore, Internal, NotCompared, ZeroIfAbsent};

const SPECIAL_SETTINGS: [(SettingLocation, SettingTreatment); 16] = [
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
        At(ASYNC_REPLICATION_FLAG),
        ComparedBefore(Capability::DerivedRepairFlag),
    ),
    // All versions.
    (Named("indexNullState"), ZeroIfAbsent),
    (Named("indexPropertyLength"), ZeroIfAbsent),
    (Named("indexTimestamps"), ZeroIfAbsent),
    // From 1.37 on.
    (Named("asciiFold"), ZeroIfAbsent),
    // Only a server that has centred RQ shows it, also where it is off.
    (Named("centering"), ZeroIfAbsent),
    // Up to 1.37, and from 1.39 on.
    (At("/invertedIndexConfig/bm25/b"), ZeroIfAbsent),
    (At("/invertedIndexConfig/bm25/k1"), ZeroIfAbsent),
];

/// The members of a vector index, at any depth, that only tune its speed and its use of memory. A server that drops one still
/// stores the same objects and answers the same queries. Whatever is not listed here may change results.
const INDEX_TUNING: [&str; 22] = [
    // HNSW, and the point at which a dynamic index becomes one.
    "cleanupIntervalSeconds",
    "dynamicEfFactor",
    "dynamicEfMax",
    "dynamicEfMin",
    "ef",
    "efConstruction",
    "filterStrategy",
    "flatSearchCutoff",
    "maxConnections",
    "threshold",
    "vectorCacheMaxObjects",
    // Quantizers.
    "bitCompression",
    "cache",
    "rescoreFactor",
    "rescoreLimit",
    "trainingLimit",
    // HFresh. 1.35 dropped the first of these, and 1.36 the next three.
    "centroidsIndexType",
    "maxPostingSize",
    "minPostingSize",
    "rngFactor",
    "maxPostingSizeKB",
    "searchProbe",
];

/// True if the setting with this `value` at this JSON pointer only tunes the speed of replication or of an index, or is a
/// feature of a vector index that is turned off.
pub(super) fn only_tunes_speed(pointer: &str, value: &Value) -> bool {
    match Vec::from_iter(pointer.split('/').skip(1))[..] {
        // 1.37 dropped `maxWorkers` and `aliveNodesCheckingFrequency`.
        ["replicationConfig", "asyncConfig", ..]
        | ["invertedIndexConfig", "cleanupIntervalSeconds"] => true,
        ["vectorIndexConfig", .., name] | ["vectorConfig", _, "vectorIndexConfig", .., name] => {
            INDEX_TUNING.contains(&name) || value["enabled"] == false
        }
        _ => false,
    }
}

/// Removes the settings that a request to create a collection must not have.
pub(super) fn remove_unsendable_settings(class: &mut Value) {
    remove_settings_where(class, |it| it == Internal);
}

/// Removes the settings that the comparison of two definitions leaves out.
pub(super) fn remove_uncompared_settings(class: &mut Value) {
    remove_settings_where(class, |it| it != ZeroIfAbsent);
}

/// True if the setting at this JSON pointer is false or 0 when a definition lacks it.
pub(super) fn is_zero_if_absent(pointer: &str) -> bool {
    let is_it = |place: SettingLocation| match place {
        Named(name) => pointer.rsplit('/').next() == Some(name),
        At(at) | WithTenants(at) => at == pointer,
    };
    SPECIAL_SETTINGS
        .iter()
        .any(|&(place, treatment)| treatment == ZeroIfAbsent && is_it(place))
}

/// True if servers of all these releases store the setting at this JSON pointer as it was sent.
pub(super) fn is_stored_unchanged_by(pointer: &str, releases: &[Release]) -> bool {
    let is_derived =
        |(place, treatment): &(SettingLocation, SettingTreatment)| match (place, treatment) {
            (At(at), ComparedBefore(capability)) if *at == pointer => releases
                .iter()
                .any(|it| it.version().is_none() || capability.is_in(*it)),
            _ => false,
        };
    !SPECIAL_SETTINGS.iter().any(is_derived)
}

fn remove_settings_where(class: &mut Value, is_removed: impl Fn(SettingTreatment) -> bool) {
    let has_tenants = class["multiTenancyConfig"]["enabled"] == true;
    for (place, _) in SPECIAL_SETTINGS
        .iter()
        .filter(|(_, treatment)| is_removed(*treatment))
    {
        match place {
            Named(name) => remove_member_recursively(class, name),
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

fn remove_member_recursively(value: &mut Value, name: &str) {
    match value {
        Value::Object(members) => {
            members.remove(name);
            members
                .values_mut()
                .for_each(|it| remove_member_recursively(it, name));
        }
        Value::Array(list) => list
            .iter_mut()
            .for_each(|it| remove_member_recursively(it, name)),
        _ => {}
    }
}
