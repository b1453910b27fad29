//! An object as another program spelled it, made a line of ours.
//!
//! Nothing is dropped silently: a member that has no meaning is reported by name, and an object that cannot be restored
//! keeps its key and says why.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::Reading;
use super::dates;
use super::values::{
    Line, Member, beginning, has_stored_names, is_client_metadata, is_map_of_vectors,
    is_quoted_list, is_uuid, is_vector_column, key_alone, members_of, named, number, plain_text,
    replace_bare_numbers, typed_cell, vector_refusal,
};
use crate::error::{Error, Kind, Result};
use crate::model::{DataType, Definition, ObjectId, PropertyType, stored_name};

/// What a search says of an object beside its data.
const OF_SEARCHES: [&str; 16] = [
    "distance",
    "certainty",
    "score",
    "explainScore",
    "isConsistent",
    "rerank",
    "group",
    "generate",
    "answer",
    "summary",
    "tokens",
    "classification",
    "featureProjection",
    "nearestNeighbors",
    "interpretation",
    "semanticPath",
];

/// An object of a file.
#[derive(Clone, Copy)]
pub(super) struct Raw<'a> {
    /// JSON, as it stands there.
    pub text: &'a str,
    /// The name under which it stands, if its list is an object; that is its id.
    pub name: Option<&'a str>,
}

/// An object as a line of ours.
pub(super) struct Converted<'a> {
    /// Of an object that cannot be restored, the key alone.
    pub line: Cow<'a, str>,
    /// Why it cannot be restored.
    pub refusal: Option<String>,
    /// True if its members were taken as properties because it has no `properties`.
    pub flat: Option<String>,
    /// Members without a meaning.
    pub unknown: Vec<String>,
    /// True if it has an id, or `properties`.
    pub is_recognised: bool,
}

/// Makes lines of objects.
pub(super) struct Converter {
    reading: Reading,
    named_vectors: BTreeSet<String>,
    dates: BTreeSet<String>,
    /// The properties, if all values are text and become what the definition says.
    pub types: Vec<PropertyType>,
}

/// The members of an object by their meaning.
#[derive(Default)]
struct Parts<'a> {
    id: Option<&'a str>,
    class: Option<&'a str>,
    properties: Option<&'a str>,
    vector: Option<&'a str>,
    vectors: Vec<Member<'a>>,
    tenant: Option<&'a str>,
    created: Option<&'a str>,
    updated: Option<&'a str>,
    others: Vec<Member<'a>>,
    /// Members without a meaning, which are no properties either.
    unknown: Vec<Member<'a>>,
}

impl Converter {
    /// For objects of a collection whose definition is known, or not yet.
    pub fn new(reading: &Reading, definition: Option<&Definition>) -> Result<Self> {
        let vectors = definition.map(Definition::vectors).transpose()?;
        let properties = definition.map(Definition::properties).transpose()?;
        let dates = properties.into_iter().flatten();
        let dates = dates.filter(|property| property.data_type == DataType::Date);
        Ok(Converter {
            reading: reading.clone(),
            named_vectors: vectors
                .into_iter()
                .flat_map(|vectors| vectors.named)
                .collect(),
            dates: dates.map(|property| property.name).collect(),
            types: Vec::new(),
        })
    }

    /// Makes a line of one object. Text that is no JSON object is an error.
    pub fn convert<'a>(&self, raw: Raw<'a>) -> Result<Converted<'a>> {
        let members = match members_of(raw.text) {
            Ok(members) => members,
            Err(error) => return self.without_bare_numbers(raw).ok_or(error),
        };
        if self.is_plain(&members) {
            return Ok(Converted {
                line: Cow::Borrowed(raw.text),
                refusal: None,
                flat: None,
                unknown: Vec::new(),
                is_recognised: true,
            });
        }
        self.rebuild(raw, members)
    }

    /// An object with `NaN` or `Infinity`, which are no JSON, cannot be restored; its key is read all the same.
    fn without_bare_numbers<'a>(&self, raw: Raw<'_>) -> Option<Converted<'a>> {
        let (text, found) = replace_bare_numbers(raw.text)?;
        let members = members_of(&text).ok()?;
        let raw = Raw { text: &text, ..raw };
        let converted = self.rebuild(raw, members).ok()?;
        Some(Converted {
            line: Cow::Owned(key_alone(&converted.line)?),
            refusal: Some(format!(
                "it has the value `{found}`, which is not valid JSON"
            )),
            flat: converted.flat,
            unknown: converted.unknown,
            is_recognised: converted.is_recognised,
        })
    }

    /// True if the object is spelled as ours are.
    fn is_plain(&self, members: &[Member<'_>]) -> bool {
        let has = |name: &str| members.iter().any(|(member, _)| member == name);
        let changes_all = self.reading.coerce_dates && !self.dates.is_empty()
            || self.reading.tenant_for_all.is_some() && !has("tenant")
            || self.reading.id_column.is_some()
            || self.reading.vector_column.is_some();
        !changes_all
            && has("id")
            && members.iter().all(|(name, value)| match &**name {
                "id" => is_uuid(value),
                "vector" => {
                    !is_map_of_vectors(value)
                        && !is_quoted_list(value)
                        && vector_refusal(value).is_none()
                }
                "properties" => *value == "null" || has_stored_names(value),
                "vectors" => named(value)
                    .is_ok_and(|all| all.iter().all(|(_, it)| vector_refusal(it).is_none())),
                "class" | "tenant" => matches!(value.as_bytes().first(), Some(b'"' | b'n')),
                "creationTimeUnix" | "lastUpdateTimeUnix" => value.parse::<i64>().is_ok(),
                "vectorWeights" | "additional" => matches!(*value, "null" | "{}"),
                _ => false,
            })
    }

    fn rebuild<'a>(&self, raw: Raw<'_>, members: Vec<Member<'_>>) -> Result<Converted<'a>> {
        let mut parts = self.sort(members)?;
        let others = parts.others.first().filter(|_| parts.properties.is_none());
        let flat = others.map(|(name, _)| name.to_string());
        let has_properties = parts.properties.is_some();
        let is_recognised = parts.id.is_some() || has_properties;
        let (id, id_refusal) = self.id(raw, parts.id)?;
        if has_properties && !self.reading.flat {
            parts.unknown.append(&mut parts.others);
        }
        let has_data = |(_, value): &&Member<'_>| !matches!(*value, "null" | "{}" | "[]");
        let unknown = parts.unknown.iter().filter(has_data);
        let unknown = unknown.map(|(name, _)| name.to_string()).collect();
        let (properties, properties_refusal) = self.properties(&parts)?;
        let mut line = Line::default();
        line.text("id", &id.to_string());
        line.raw("class", parts.class);
        let tenant = parts
            .tenant
            .filter(|tenant| !matches!(*tenant, "null" | "\"\""));
        match (tenant, &self.reading.tenant_for_all) {
            (None, Some(tenant)) => line.text("tenant", tenant),
            (tenant, _) => line.raw("tenant", tenant),
        }
        let refusal = match id_refusal.or(properties_refusal) {
            None => self.add_vectors(&parts, &mut line)?,
            refusal => refusal,
        };
        if refusal.is_none() {
            line.raw("properties", Some(&properties));
            line.raw("creationTimeUnix", parts.created.and_then(number));
            line.raw("lastUpdateTimeUnix", parts.updated.and_then(number));
        }
        Ok(Converted {
            line: Cow::Owned(line.close()),
            refusal,
            flat,
            unknown,
            is_recognised,
        })
    }

    /// Tells the members apart by their names.
    fn sort<'a>(&self, members: Vec<Member<'a>>) -> Result<Parts<'a>> {
        let has = |wanted: &str| members.iter().any(|(name, _)| name == wanted);
        let (has_properties, has_id) = (has("properties"), has("id"));
        let id_column = self.reading.id_column.as_deref();
        let vector_column = self.reading.vector_column.as_deref();
        let mut parts = Parts::default();
        for (name, value) in members {
            match &*name {
                name if Some(name) == id_column => parts.put(|parts| &mut parts.id, name, value),
                name if Some(name) == vector_column => {
                    parts.put(|parts| &mut parts.vector, name, value)
                }
                "id" if id_column.is_none() => parts.put(|parts| &mut parts.id, &name, value),
                "uuid" if id_column.is_none() && !has_id => {
                    parts.put(|parts| &mut parts.id, &name, value)
                }
                "vector" if vector_column.is_none() => {
                    parts.put(|parts| &mut parts.vector, &name, value)
                }
                "class" | "collection" => parts.put(|parts| &mut parts.class, &name, value),
                "properties" => parts.put(|parts| &mut parts.properties, &name, value),
                "vectors" if !value.starts_with('"') => parts.vectors.extend(named(value)?),
                "tenant" => parts.put(|parts| &mut parts.tenant, &name, value),
                "creationTimeUnix" => parts.put(|parts| &mut parts.created, &name, value),
                "lastUpdateTimeUnix" => parts.put(|parts| &mut parts.updated, &name, value),
                "vectorWeights" => parts.unknown.push((name, value)),
                "additional" | "_additional" => parts.take_additional(value)?,
                "metadata" if has_properties && is_client_metadata(value) => {}
                vector if !has_properties && is_vector_column(vector, value) => {
                    let name = vector.trim_start_matches("vector_").to_owned();
                    parts.vectors.push((name.into(), value));
                }
                _ => parts.others.push((name, value)),
            }
        }
        Ok(parts)
    }

    /// The id, or one to name the object by and the reason why it has none.
    fn id(&self, raw: Raw<'_>, id: Option<&str>) -> Result<(ObjectId, Option<String>)> {
        let spelled = id
            .filter(|id| !matches!(*id, "null" | "\"\""))
            .map(plain_text);
        let spelled = spelled.or_else(|| raw.name.map(str::to_owned));
        let Some(spelled) = spelled else {
            let derived = ObjectId::derived_from(raw.text);
            let refusal = (!self.reading.derive_ids).then(|| "it has no id".to_owned());
            return Ok((derived, refusal));
        };
        if let Ok(id) = ObjectId::parse(&spelled) {
            return Ok((id, None));
        }
        let refusal = format!("its id `{}` is not a UUID", beginning(&spelled));
        let is_simple = !id.is_some_and(|id| id.starts_with(['{', '[']));
        let refusal = (!self.reading.derive_ids || !is_simple).then_some(refusal);
        Ok((ObjectId::derived_from(&spelled), refusal))
    }

    /// All properties as one JSON object.
    fn properties(&self, parts: &Parts<'_>) -> Result<(String, Option<String>)> {
        let given = match parts.properties {
            None | Some("null") => "{}",
            Some(properties) => properties,
        };
        if !given.starts_with('{') {
            let refusal = format!("its `properties` are not an object: {}", beginning(given));
            return Ok(("{}".to_owned(), Some(refusal)));
        }
        let coerces = self.reading.coerce_dates && !self.dates.is_empty();
        if parts.others.is_empty() && !coerces && has_stored_names(given) {
            return Ok((given.to_owned(), None));
        }
        let (mut all, mut names) = (Line::default(), BTreeSet::new());
        let given = members_of(given)?;
        for (name, value) in given.iter().chain(&parts.others) {
            let name = &stored_name(name);
            if !names.insert(name.clone()) {
                let refusal = format!("it has the property `{name}` twice");
                return Ok(("{}".to_owned(), Some(refusal)));
            }
            let coerced = match coerces && self.dates.contains(name) {
                true => dates::coerce(value),
                false => self.typed(name, value),
            };
            all.raw(name, Some(coerced.as_deref().unwrap_or(value)));
        }
        Ok((all.close(), None))
    }

    /// The cell of a table of text as its definition says.
    fn typed(&self, name: &str, cell: &str) -> Option<String> {
        let property = self.types.iter().find(|property| property.name == name)?;
        typed_cell(&plain_text(cell), property)
    }

    /// Adds all vectors, or none and returns why one of them is invalid.
    fn add_vectors(&self, parts: &Parts<'_>, line: &mut Line) -> Result<Option<String>> {
        let mut vectors: Vec<Member<'_>> = parts.vectors.clone();
        let mut unnamed: Option<Cow<'_, str>> = None;
        match parts.vector {
            None | Some("null") => {}
            Some(vector) if is_map_of_vectors(vector) => vectors.extend(named(vector)?),
            Some(vector) if is_quoted_list(vector) => {
                let text = plain_text(vector);
                if serde_json::from_str::<serde::de::IgnoredAny>(&text).is_err() {
                    return Ok(Some(format!(
                        "its vector `{}` is not a list in JSON",
                        beginning(&text)
                    )));
                }
                unnamed = Some(text.into());
            }
            Some(vector) => unnamed = Some(vector.into()),
        }
        // Clients call the vector without a name `default`.
        let is_unnamed = |name: &str| name == "default" && !self.named_vectors.contains(name);
        if self.named_vectors.is_empty()
            && let Some(at) = vectors.iter().position(|(name, _)| is_unnamed(name))
        {
            let (_, vector) = vectors.remove(at);
            if vector != "null" && unnamed.as_ref().is_some_and(|other| other != vector) {
                return Err(Error::new(
                    Kind::Incompatible,
                    "it has two different vectors without a name",
                ));
            }
            unnamed = unnamed.or(Some(vector.into()));
        }
        let mut all = unnamed
            .as_deref()
            .into_iter()
            .chain(vectors.iter().map(|(_, it)| *it));
        if let Some(refusal) = all.find_map(vector_refusal) {
            return Ok(Some(refusal));
        }
        line.raw("vector", unnamed.as_deref());
        if !vectors.is_empty() {
            let mut all = Line::default();
            for (name, vector) in &vectors {
                all.raw(name, Some(vector));
            }
            line.raw("vectors", Some(&all.close()));
        }
        Ok(None)
    }
}

impl<'a> Parts<'a> {
    /// Keeps a member. Another value for the same thing has no place, and is reported.
    fn put(&mut self, place: fn(&mut Self) -> &mut Option<&'a str>, name: &str, value: &'a str) {
        match place(self).replace(value) {
            Some(old) if old != value => self.unknown.push((name.to_owned().into(), old)),
            _ => {}
        }
    }

    /// GraphQL replies keep what is not a property in this member.
    fn take_additional(&mut self, value: &'a str) -> Result<()> {
        if !value.starts_with('{') {
            self.unknown.push(("_additional".into(), value));
            return Ok(());
        }
        for (name, value) in members_of(value)? {
            match &*name {
                "id" => self.put(|parts| &mut parts.id, &name, value),
                "vector" => self.put(|parts| &mut parts.vector, &name, value),
                "vectors" => self.vectors.extend(named(value)?),
                "creationTimeUnix" => self.put(|parts| &mut parts.created, &name, value),
                "lastUpdateTimeUnix" => self.put(|parts| &mut parts.updated, &name, value),
                name if OF_SEARCHES.contains(&name) => {}
                _ => self.unknown.push((name, value)),
            }
        }
        Ok(())
    }
}
