//! The module `ref2vec-centroid`. At each write of an object, it replaces the unnamed vector by the mean of the vectors that
//! the object refers to. Batches and replacements of references do not call it.

use serde_json::Value;

use crate::sandbox::store::class::Class;
use crate::sandbox::store::memory::Data;
use crate::sandbox::value::beacon::{self, Target};

pub(in crate::sandbox) const MODULE: &str = "ref2vec-centroid";

/// The vector of an object with these stored properties. The error is the server's text.
pub(in crate::sandbox) fn of(
    data: &Data,
    class: &Class,
    tenant: &str,
    properties: &str,
) -> Result<Option<Box<[f32]>>, String> {
    let properties: Value = serde_json::from_str(properties).unwrap_or_default();
    let names = class.definition["moduleConfig"][MODULE]["referenceProperties"].as_array();
    let lists = names
        .into_iter()
        .flatten()
        .filter_map(|name| properties.get(name.as_str()?));
    let mut rows: Vec<&[f32]> = Vec::new();
    for beacon in lists.flat_map(|list| beacon::beacons(&list.to_string())) {
        let target = Target::parse(&beacon)?;
        let class = target.class.as_ref().and_then(|name| data.class(name));
        let object = class.and_then(|it| it.partitions.get(tenant)?.objects.get(&target.id));
        let missing =
            || format!("update reference vector: find object with beacon \"{beacon}\"': not found");
        rows.extend(object.ok_or_else(missing)?.vector.as_deref());
    }
    let mean =
        |at: usize| rows.iter().filter_map(|row| row.get(at)).sum::<f32>() / rows.len() as f32;
    Ok(rows
        .first()
        .map(|first| (0..first.len()).map(mean).collect()))
}
