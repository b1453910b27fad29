//! Converts the objects of a gRPC batch to the form in which both protocols check and store them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use uuid::Uuid;

use crate::sandbox::grpc::messages::objects::{
    BatchObject, BooleanArray, IntArray, MULTI, NamedBytes, NestedFields, NumberArray, ObjectArray,
    ObjectField, ObjectFields, Plain, PlainKind, References, Struct, TextArray,
};
use crate::sandbox::schema::property::small;
use crate::sandbox::server::call::malformed;
use crate::sandbox::store::class::Class;
use crate::sandbox::store::memory::{Data, capitalised};
use crate::sandbox::store::object::NamedVector;
use crate::sandbox::value::json::Json;
use crate::sandbox::value::values::unknown_property;
use crate::sandbox::value::vectors::Vectors;

/// A converted object.
pub(in crate::sandbox::grpc) struct Sent<'m> {
    pub(in crate::sandbox::grpc) id: Uuid,
    /// The object in the form of a REST body, with the properties in one member.
    pub(in crate::sandbox::grpc) source: Json<'m>,
    pub(in crate::sandbox::grpc) vectors: Vectors,
}

type Members<'m> = Vec<(Cow<'m, str>, Json<'m>)>;

impl<'m> Sent<'m> {
    /// Converts an object. The error is the server's text.
    pub(in crate::sandbox::grpc) fn read(
        object: &'m BatchObject,
        data: &Data,
    ) -> Result<Sent<'m>, String> {
        let class = data.resolve(&object.collection);
        let mut members = Vec::new();
        if let Some(fields) = &object.properties {
            add_fields(&mut members, fields)?;
        }
        let id = Uuid::try_parse(&object.uuid).map_err(|_| malformed(&object.uuid))?;
        if data.aliases.values().any(|name| *name == class) && !data.classes.contains_key(&class) {
            let alias = capitalised(&object.collection);
            let text =
                format!("alias \"{alias}\" points to collection \"{class}\" which does not exist");
            return Err(text);
        }
        if let Some(fields) = &object.properties {
            add_references(&mut members, fields, data.classes.get(&class))?;
        }
        Ok(Sent {
            id,
            source: Json::Object(vec![("properties".into(), Json::Object(members))]),
            vectors: vectors(object)?,
        })
    }
}

fn add_fields<'m>(members: &mut Members<'m>, fields: &'m ObjectFields) -> Result<(), String> {
    add_plain(members, fields.plain.as_ref());
    add_arrays(
        members,
        (
            &fields.numbers,
            &fields.ints,
            &fields.texts,
            &fields.booleans,
        ),
    )?;
    add_objects(members, &fields.objects, &fields.object_arrays)?;
    add_empty(members, &fields.empty_lists);
    Ok(())
}

fn nested(fields: &NestedFields) -> Result<Json<'_>, String> {
    let mut members = Vec::new();
    add_plain(&mut members, fields.plain.as_ref());
    add_arrays(
        &mut members,
        (
            &fields.numbers,
            &fields.ints,
            &fields.texts,
            &fields.booleans,
        ),
    )?;
    add_objects(&mut members, &fields.objects, &fields.object_arrays)?;
    add_empty(&mut members, &fields.empty_lists);
    Ok(Json::Object(members))
}

fn add_plain<'m>(members: &mut Members<'m>, plain: Option<&'m Struct>) {
    let fields = plain.iter().flat_map(|plain| &plain.fields);
    members.extend(fields.map(|(name, value)| (name.as_str().into(), json(value))));
}

/// Converts a value of a `google.protobuf.Struct`.
fn json(value: &Plain) -> Json<'_> {
    match &value.kind {
        None | Some(PlainKind::Null(_)) => Json::Null,
        Some(PlainKind::Number(number)) => Json::Float(*number),
        Some(PlainKind::Text(text)) => Json::Text(text.into()),
        Some(PlainKind::Bool(flag)) => Json::Bool(*flag),
        Some(PlainKind::List(list)) => Json::Array(list.values.iter().map(json).collect()),
        Some(PlainKind::Struct(fields)) => {
            let mut members = Vec::new();
            add_plain(&mut members, Some(fields));
            Json::Object(members)
        }
    }
}

type Arrays<'m> = (
    &'m [NumberArray],
    &'m [IntArray],
    &'m [TextArray],
    &'m [BooleanArray],
);

fn add_arrays<'m>(
    members: &mut Members<'m>,
    (numbers, ints, texts, booleans): Arrays<'m>,
) -> Result<(), String> {
    for array in numbers {
        let length = array.values_bytes.len();
        if !length.is_multiple_of(8) {
            return Err(format!(
                "number array property \"{}\": float64 array of {length} bytes is not a multiple of 8",
                array.prop_name
            ));
        }
        let packed = array
            .values_bytes
            .chunks_exact(8)
            .map(|bytes| f64::from_le_bytes(bytes.try_into().unwrap_or_default()));
        let values = if array.values_bytes.is_empty() {
            array.values.iter().copied().map(Json::Float).collect()
        } else {
            packed.map(Json::Float).collect()
        };
        add_list(members, &array.prop_name, values);
    }
    for array in ints {
        let values = array.values.iter().map(|value| Json::Float(*value as f64));
        add_list(members, &array.prop_name, values.collect());
    }
    for array in texts {
        let values = array.values.iter().map(|text| Json::Text(text.into()));
        add_list(members, &array.prop_name, values.collect());
    }
    for array in booleans {
        let values = array.values.iter().map(|flag| Json::Bool(*flag));
        add_list(members, &array.prop_name, values.collect());
    }
    Ok(())
}

fn add_objects<'m>(
    members: &mut Members<'m>,
    objects: &'m [ObjectField],
    arrays: &'m [ObjectArray],
) -> Result<(), String> {
    for object in objects {
        let empty = Ok(Json::Object(Vec::new()));
        let value = object.value.as_ref().map_or(empty, nested)?;
        members.push((object.prop_name.as_str().into(), value));
    }
    for array in arrays {
        let values = array.values.iter().map(nested).collect::<Result<_, _>>()?;
        add_list(members, &array.prop_name, values);
    }
    Ok(())
}

fn add_empty<'m>(members: &mut Members<'m>, names: &'m [String]) {
    for name in names {
        add_list(members, name, Vec::new());
    }
}

fn add_list<'m>(members: &mut Members<'m>, name: &'m str, values: Vec<Json<'m>>) {
    members.push((name.into(), Json::Array(values)));
}

fn add_references<'m>(
    members: &mut Members<'m>,
    fields: &'m ObjectFields,
    class: Option<&Class>,
) -> Result<(), String> {
    for list in &fields.single_references {
        let target = only_target(list, class)?;
        members.push((list.prop_name.as_str().into(), beacons(list, &target)));
    }
    for list in &fields.multi_references {
        let target = &list.target_collection;
        members.push((list.prop_name.as_str().into(), beacons(list, target)));
    }
    Ok(())
}

/// The class that a reference property refers to, if there is only one.
fn only_target(list: &References, class: Option<&Class>) -> Result<String, String> {
    let name = small(&list.prop_name);
    let class_name = class.map_or("", |class| class.name.as_str());
    let property = class.and_then(|class| class.property(&name));
    let property = property.ok_or_else(|| unknown_property(&name, class_name))?;
    match property.targets.as_slice() {
        [only] => Ok(only.clone()),
        many => Err(format!(
            "target is a multi-target reference, need single target [{}]",
            many.join(" ")
        )),
    }
}

fn beacons<'m>(list: &References, target: &str) -> Json<'m> {
    let beacon = |id: &String| {
        let beacon = format!("weaviate://localhost/{target}/{id}");
        Json::Object(vec![("beacon".into(), Json::Text(beacon.into()))])
    };
    Json::Array(list.uuids.iter().map(beacon).collect())
}

/// The vectors of an object. The error is the server's text.
fn vectors(object: &BatchObject) -> Result<Vectors, String> {
    let legacy = if object.vector_bytes.is_empty() {
        object.vector.clone().into_boxed_slice()
    } else {
        floats(&object.vector_bytes).map_err(|text| format!("vector_bytes: {text}"))?
    };
    let mut named = BTreeMap::new();
    for vector in &object.vectors {
        let name = vector.name.as_str();
        let read = named_vector(vector).map_err(|text| format!("vector \"{name}\": {text}"))?;
        named.insert(name.into(), read);
    }
    Ok(Vectors {
        legacy: Some(legacy).filter(|row| !row.is_empty()),
        named: named.into_iter().collect(),
    })
}

fn named_vector(vector: &NamedBytes) -> Result<NamedVector, String> {
    let (dimension, rows) = match vector.vector_bytes.split_at_checked(2) {
        Some(parts) if vector.kind == MULTI => parts,
        _ => return floats(&vector.vector_bytes).map(NamedVector::Single),
    };
    let dimension = u16::from_le_bytes(dimension.try_into().unwrap_or_default());
    if dimension == 0 {
        return Err("dimension cannot be 0".to_owned());
    }
    let row_bytes = usize::from(dimension) * 4;
    if !rows.len().is_multiple_of(row_bytes) {
        return Err(format!(
            "multi-vector values of {} bytes are not a whole number of {dimension}-dimensional float32 vectors",
            rows.len()
        ));
    }
    let rows = rows.chunks_exact(row_bytes).map(floats);
    rows.collect::<Result<_, _>>().map(NamedVector::Multi)
}

/// Converts bytes to floats. The error is the server's text.
fn floats(bytes: &[u8]) -> Result<Box<[f32]>, String> {
    let (each, []) = bytes.as_chunks::<4>() else {
        let length = bytes.len();
        return Err(format!(
            "float32 vector of {length} bytes is not a multiple of 4"
        ));
    };
    Ok(each.iter().copied().map(f32::from_le_bytes).collect())
}
