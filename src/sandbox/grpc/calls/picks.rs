//! The properties that a search requests.

use crate::sandbox::grpc::messages::calls::{
    MetadataRequest, ObjectPropertiesRequest, PropertiesRequest, RefPropertiesRequest,
};
use crate::sandbox::grpc::messages::values::Pick;
use crate::sandbox::schema::property::small;
use crate::sandbox::store::class::{Class, Kind, Property};
use crate::sandbox::store::memory::Data;
use crate::sandbox::value::values::unknown_property;

/// A reference whose targets are returned.
#[derive(Debug, Clone)]
pub(in crate::sandbox::grpc) struct Follow {
    pub(in crate::sandbox::grpc) name: String,
    /// The class name that all targets are labelled with.
    pub(in crate::sandbox::grpc) label: String,
    pub(in crate::sandbox::grpc) picks: Picks,
    pub(in crate::sandbox::grpc) metadata: MetadataRequest,
}

/// Everything that is requested for an object.
#[derive(Debug, Clone, Default)]
pub(in crate::sandbox::grpc) struct Picks {
    pub(in crate::sandbox::grpc) plain: Vec<Pick>,
    pub(in crate::sandbox::grpc) references: Vec<Follow>,
}

const PLACE: &str = "extract properties request";

impl Picks {
    /// Reads the request for a class. The error is the server's text.
    pub(in crate::sandbox::grpc) fn read(
        request: Option<&PropertiesRequest>,
        class: &Class,
        data: &Data,
    ) -> Result<Picks, String> {
        let Some(request) = request else {
            return Ok(Picks {
                plain: all(&class.properties),
                references: Vec::new(),
            });
        };
        let mut plain = all(&class.properties);
        if !request.return_all_nonref_properties {
            let names = request.non_ref_properties.iter();
            let named = names.map(|name| named(&class.properties, &class.name, name));
            plain = named.collect::<Result<_, _>>()?;
        }
        for asked in &request.object_properties {
            add(&mut plain, members(&class.properties, &class.name, asked)?);
        }
        let references = request
            .ref_properties
            .iter()
            .map(|asked| follow(asked, class, data));
        Ok(Picks {
            plain,
            references: references.collect::<Result<_, _>>()?,
        })
    }
}

/// A later request for a property replaces an earlier one.
fn add(picks: &mut Vec<Pick>, pick: Pick) {
    picks.retain(|other| other.name != pick.name);
    picks.push(pick);
}

/// All properties except references and blobs, at every depth.
fn all(properties: &[Property]) -> Vec<Pick> {
    let hidden = [Kind::Reference, Kind::Blob, Kind::BlobHash];
    properties
        .iter()
        .filter(|property| !hidden.contains(&property.kind))
        .map(whole)
        .collect()
}

fn whole(property: &Property) -> Pick {
    Pick {
        name: property.name.clone(),
        kind: property.kind,
        nested: all(&property.nested),
    }
}

fn find<'p>(properties: &'p [Property], class: &str, name: &str) -> Result<&'p Property, String> {
    let name = small(name);
    let found = properties.iter().find(|property| property.name == name);
    found.ok_or_else(|| {
        let why = unknown_property(&name, class);
        format!("{PLACE}: get property by name {name} for class {class}: {why}")
    })
}

fn named(properties: &[Property], class: &str, name: &str) -> Result<Pick, String> {
    find(properties, class, name).map(whole)
}

fn members(
    properties: &[Property],
    class: &str,
    asked: &ObjectPropertiesRequest,
) -> Result<Pick, String> {
    let property = find(properties, class, &asked.prop_name)?;
    let mut nested = Vec::new();
    for name in &asked.primitive_properties {
        nested.push(named(&property.nested, class, name)?);
    }
    for deeper in &asked.object_properties {
        add(&mut nested, members(&property.nested, class, deeper)?);
    }
    Ok(Pick {
        name: property.name.clone(),
        kind: property.kind,
        nested,
    })
}

fn follow(asked: &RefPropertiesRequest, class: &Class, data: &Data) -> Result<Follow, String> {
    let property = find(&class.properties, &class.name, &asked.reference_property)?;
    let label = match property.targets.as_slice() {
        [only] => only.clone(),
        [first, ..] if !asked.target_collection.is_empty() => first.clone(),
        many => {
            return Err(format!(
                "{PLACE}: multi target references from collection {} and property {} with need \
                 an explicitlinked collection. Available linked collections are [{}]",
                class.name,
                property.name,
                many.join(" ")
            ));
        }
    };
    let wanted = match asked.target_collection.as_str() {
        "" => &label,
        name => name,
    };
    let target = data
        .class(wanted)
        .ok_or_else(|| format!("could not find class {wanted} in schema"))?;
    Ok(Follow {
        name: property.name.clone(),
        label,
        picks: Picks::read(asked.properties.as_ref(), target, data)?,
        metadata: asked.metadata.clone().unwrap_or_default(),
    })
}
