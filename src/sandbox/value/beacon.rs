//! References: beacons in requests, and beacons with links in replies.

use uuid::Uuid;

use crate::sandbox::server::call::strict_id;
use crate::sandbox::server::write;
use crate::sandbox::store::class::Property;
use crate::sandbox::store::memory::Data;
use crate::sandbox::value::json::{Json, shown};

const SCHEME: &str = "weaviate://localhost/";

/// The target of a beacon. Old beacons have no class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sandbox) struct Target {
    pub(in crate::sandbox) class: Option<String>,
    pub(in crate::sandbox) id: Uuid,
}

impl Target {
    /// Parses `weaviate://localhost/[Class/]id`. The error is the server's text.
    pub(in crate::sandbox) fn parse(beacon: &str) -> Result<Target, String> {
        let path = path_of(beacon);
        let read = |text: &str, place: &str| {
            strict_id(text).ok_or_else(|| {
                format!("invalid cref URI: {place} path segment must be uuid, but got '{text}'")
            })
        };
        match path.split('/').collect::<Vec<_>>().as_slice() {
            [id] => Ok(Target {
                class: None,
                id: read(id, "1st")?,
            }),
            [class, id] => Ok(Target {
                class: Some((*class).to_owned()),
                id: read(id, "2nd")?,
            }),
            _ => Err(format!(
                "invalid cref URI: path must be of format '[/<className>]/<uuid>', but got '/{path}'"
            )),
        }
    }

    /// The beacon, including the class if it is known.
    pub(in crate::sandbox) fn beacon(&self) -> String {
        match &self.class {
            Some(class) => format!("{SCHEME}{class}/{}", self.id),
            None => format!("{SCHEME}{}", self.id),
        }
    }

    /// Adds the class if the target has none and the property can refer to only one.
    pub(in crate::sandbox) fn completed(self, property: Option<&Property>) -> Target {
        let only = property
            .filter(|property| property.targets.len() == 1)
            .map(|property| property.targets[0].clone());
        Target {
            class: self.class.or(only),
            ..self
        }
    }
}

/// The path after scheme and host.
pub(in crate::sandbox) fn path_of(uri: &str) -> &str {
    let behind = uri.split_once("://").map_or(uri, |(_, rest)| rest);
    behind.split_once('/').map_or("", |(_, path)| path)
}

/// True if the framework accepts the text as a URI.
pub(in crate::sandbox) fn is_uri(text: &str) -> bool {
    text.contains("://") || text.starts_with('/')
}

/// Appends a list of references. Every target must exist.
pub(in crate::sandbox) fn write_all(
    out: &mut String,
    property: &Property,
    class: &str,
    data: &Data,
    tenant: &str,
    value: &Json<'_>,
) -> Result<(), String> {
    let items = value
        .array()
        .ok_or_else(|| format!("reference property is not a slice {}", shown(value)))?;
    let mut beacons = Vec::new();
    for item in items {
        let target = Target::parse(item.text_of("beacon"))?.completed(Some(property));
        check_tenant(data, &target, tenant).map_err(|text| format!("invalid cref: {text}"))?;
        if !exists(data, property, &target, tenant) {
            let place = format!("invalid cref: 'cref' {class}:{}", property.name);
            return Err(format!("{place}: no object with id {} found", target.id));
        }
        beacons.push(target.beacon());
    }
    write_beacons(out, &beacons);
    Ok(())
}

/// Appends a list of beacons without links.
pub(in crate::sandbox) fn write_beacons(out: &mut String, beacons: &[String]) {
    write::list(out, beacons, |out, beacon| {
        out.push_str("{\"beacon\":");
        write::string(out, beacon);
        out.push('}');
    });
}

/// Refuses a target whose tenant is missing or inactive. A class that activates tenants automatically accepts the latter.
pub(in crate::sandbox) fn check_tenant(
    data: &Data,
    target: &Target,
    tenant: &str,
) -> Result<(), String> {
    let class = target.class.as_ref().and_then(|class| data.class(class));
    let Some(class) = class.filter(|class| class.has_tenants() && !tenant.is_empty()) else {
        return Ok(());
    };
    if class.tenancy("autoTenantActivation") && class.partitions.contains_key(tenant) {
        return Ok(());
    }
    let found = class.partition(tenant);
    found
        .map(drop)
        .map_err(|text| format!("determine shard: {text}"))
}

/// The server reads the target of a reference. That activates its tenant, if its class does so automatically (1.39).
pub(in crate::sandbox) fn wake_targets(data: &mut Data, beacons: &[String], tenant: &str) {
    let targets = beacons.iter().filter_map(|it| Target::parse(it).ok());
    for class in targets.filter_map(|it| it.class) {
        if let Some(class) = data.class_mut(&class).filter(|it| it.has_tenants()) {
            // A tenant that cannot be read is reported by `check_tenant`.
            let _ = class.awake(tenant);
        }
    }
}

/// True if the target is stored, in its tenant or in a class without tenants. A class in the beacon is used even if
/// the property may not refer to it.
pub(in crate::sandbox) fn exists(
    data: &Data,
    property: &Property,
    target: &Target,
    tenant: &str,
) -> bool {
    let classes = match &target.class {
        Some(class) => std::slice::from_ref(class),
        None => &property.targets,
    };
    classes
        .iter()
        .any(|class| data.holds(class, tenant, target.id) || data.holds(class, "", target.id))
}

/// Appends a stored list of beacons, with the links that a read adds.
pub(in crate::sandbox) fn with_links(out: &mut String, written: &str) {
    write_links(out, &beacons(written));
}

/// The beacons in a stored list; none for any other value.
pub(in crate::sandbox) fn beacons(written: &str) -> Vec<String> {
    let parsed = Json::parse(written).unwrap_or(Json::Null);
    let items = parsed.array().unwrap_or_default();
    items
        .iter()
        .map(|item| item.text_of("beacon").to_owned())
        .collect()
}

/// Appends a list of beacons with links.
pub(in crate::sandbox) fn write_links(out: &mut String, beacons: &[String]) {
    write::list(out, beacons, |out, beacon| {
        out.push_str("{\"beacon\":");
        write::string(out, beacon);
        out.push_str(",\"href\":");
        write::string(out, &format!("/v1/objects/{}", path_of(beacon)));
        out.push('}');
    });
}
