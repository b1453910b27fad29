//! Canonical encodings of property values. Equal objects have the same digest, whichever program wrote their JSON.
//!
//! The type in the definition decides how a value is compared: `int` as i64 (the server stores f64), `number` by the
//! bits of its f64, coordinates by the bits of f32, and a date as text with `+00:00` replaced by `Z`. Of a phone
//! number only the input counts, of a reference only its beacon, and the collection's own name is left out of it.
//! Names are sorted, and nested nulls are kept. A value that does not match its type, or whose type is unknown here,
//! is compared as plain JSON.
//!
//! References keep their order and duplicates. A beacon without a collection refers to the only possible collection
//! of the property. Renamed collections are compared under their names at the other end.

use std::fmt;

use ahash::HashMap;
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

use crate::model::{Beacon, DataType, PropertyType, Renames, plain_json_string};

/// How a property value is normalised before it is compared or hashed. It follows from the property's data type.
#[derive(Clone, Debug)]
pub(crate) enum ComparisonHint {
    Plain,
    Int,
    Date,
    Geo,
    Degrees,
    Phone,
    /// A list of objects; the beacon of each has this hint.
    Reference(Box<ComparisonHint>),
    /// A beacon, with the only collection that it can refer to, if there is only one.
    Beacon(Option<String>),
    /// Not compared, because a restore cannot reproduce it: a blob hash, or a derived member of a phone number or a
    /// reference.
    Ignored,
    Object(HashMap<String, ComparisonHint>),
}

impl ComparisonHint {
    fn of(property: &PropertyType) -> Self {
        match &property.data_type {
            DataType::Int => ComparisonHint::Int,
            DataType::Date => ComparisonHint::Date,
            DataType::GeoCoordinates => ComparisonHint::Geo,
            DataType::PhoneNumber => ComparisonHint::Phone,
            DataType::BlobHash => ComparisonHint::Ignored,
            DataType::Object => {
                ComparisonHint::Object(ComparisonHint::by_property_name(&property.nested))
            }
            DataType::Reference(targets) => {
                let only = match &targets[..] {
                    [only] => Some(only.as_str().to_owned()),
                    _ => None,
                };
                ComparisonHint::Reference(Box::new(ComparisonHint::Beacon(only)))
            }
            _ => ComparisonHint::Plain,
        }
    }

    pub(crate) fn by_property_name(properties: &[PropertyType]) -> HashMap<String, ComparisonHint> {
        properties
            .iter()
            .map(|property| (property.name.clone(), ComparisonHint::of(property)))
            .collect()
    }

    /// Adjusts the hints in `all` for a comparison with a collection whose hints are `others`. An `int` that has
    /// another type there is compared like a `number`, because the same value would otherwise have two forms.
    pub(crate) fn relax_mismatched_ints(
        all: &mut HashMap<String, ComparisonHint>,
        others: &HashMap<String, ComparisonHint>,
    ) {
        for (name, hint) in all {
            match (&mut *hint, others.get(name)) {
                (ComparisonHint::Int, Some(ComparisonHint::Plain)) => *hint = ComparisonHint::Plain,
                (ComparisonHint::Object(members), Some(ComparisonHint::Object(others))) => {
                    ComparisonHint::relax_mismatched_ints(members, others)
                }
                _ => {}
            }
        }
    }

    /// Makes the hints in `all` compare blob hashes, at any depth. They are the only ignored properties.
    pub(crate) fn compare_blob_hashes(all: &mut HashMap<String, ComparisonHint>) {
        for hint in all.values_mut() {
            match hint {
                ComparisonHint::Ignored => *hint = ComparisonHint::Plain,
                ComparisonHint::Object(members) => ComparisonHint::compare_blob_hashes(members),
                _ => {}
            }
        }
    }

    fn for_member(&self, name: &str) -> &ComparisonHint {
        match self {
            ComparisonHint::Object(members) => members.get(name).unwrap_or(&ComparisonHint::Plain),
            ComparisonHint::Geo => &ComparisonHint::Degrees,
            ComparisonHint::Phone if !matches!(name, "input" | "defaultCountry") => {
                &ComparisonHint::Ignored
            }
            ComparisonHint::Reference(beacon) if name == "beacon" => beacon,
            ComparisonHint::Reference(_) => &ComparisonHint::Ignored,
            _ => &ComparisonHint::Plain,
        }
    }
}

/// Maps the collection names in references, so that references compare equal although collections were renamed.
#[derive(Clone, Debug)]
pub(crate) struct CollectionNameMapping {
    /// The name of the collection itself, which may differ between the two ends.
    pub own: String,
    /// Maps the names of other collections at this end to their names at the other end.
    pub others: Renames,
}

impl CollectionNameMapping {
    /// Rewrites a beacon into the form in which it is compared: a lower-case id, and the collection's name at the other
    /// end, or NUL for the collection itself. A beacon that names no collection refers to `only`.
    fn canonical_beacon(&self, beacon: &str, only: Option<&str>) -> String {
        let Some(parsed) = Beacon::parse(beacon) else {
            return beacon.to_owned();
        };
        let collection = parsed.collection.or(only);
        let name = collection.map(|name| {
            if name == self.own {
                "\u{0}"
            } else {
                self.others.name(name)
            }
        });
        let id = parsed.id.to_ascii_lowercase();
        parsed.in_collection(name).with_id(&id).to_string()
    }
}

/// Appends the canonical form of JSON text. Text that is nested too deeply for the parser is compared as it is.
pub(crate) fn write_canonical(
    out: &mut Vec<u8>,
    json: &str,
    hint: &ComparisonHint,
    names: &CollectionNameMapping,
) {
    if let Some(text) = plain_json_string(json) {
        return CanonicalWriter { out, hint, names }.write_text(text);
    }
    let before = out.len();
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let outcome = CanonicalWriter { out, hint, names }.deserialize(&mut deserializer);
    if outcome.and_then(|()| deserializer.end()).is_err() {
        out.truncate(before);
        out.push(b'?');
        write_length_prefixed(out, json.as_bytes());
    }
}

pub(crate) fn write_length_prefixed(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
    out.extend_from_slice(bytes);
}

struct CanonicalWriter<'a> {
    out: &'a mut Vec<u8>,
    hint: &'a ComparisonHint,
    names: &'a CollectionNameMapping,
}

impl CanonicalWriter<'_> {
    fn with_hint<'b>(&'b mut self, hint: &'b ComparisonHint) -> CanonicalWriter<'b> {
        CanonicalWriter {
            out: self.out,
            hint,
            names: self.names,
        }
    }

    fn write_number(self, number: f64) {
        match self.hint {
            // The conversion saturates, like the server's.
            ComparisonHint::Int => self.write_tagged(b'i', &(number as i64).to_le_bytes()),
            ComparisonHint::Degrees => {
                self.write_tagged(b'g', &(number as f32).to_bits().to_le_bytes())
            }
            _ => self.write_tagged(b'd', &number.to_bits().to_le_bytes()),
        }
    }

    fn write_tagged(self, tag: u8, bytes: &[u8]) {
        self.out.push(tag);
        self.out.extend_from_slice(bytes);
    }

    fn write_text(self, text: &str) {
        self.out.push(b's');
        match self.hint {
            ComparisonHint::Date => match text.strip_suffix("+00:00") {
                Some(start) => write_length_prefixed(self.out, format!("{start}Z").as_bytes()),
                None => write_length_prefixed(self.out, text.as_bytes()),
            },
            ComparisonHint::Beacon(only) => {
                let beacon = self.names.canonical_beacon(text, only.as_deref());
                write_length_prefixed(self.out, beacon.as_bytes());
            }
            _ => write_length_prefixed(self.out, text.as_bytes()),
        }
    }
}

impl<'de> DeserializeSeed<'de> for CanonicalWriter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for CanonicalWriter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.out.push(b'n');
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.out.push(if value { b't' } else { b'f' });
        Ok(())
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.write_number(value as f64);
        Ok(())
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        self.write_number(value as f64);
        Ok(())
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.write_number(value);
        Ok(())
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.write_text(value);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut seq: A) -> Result<(), A::Error> {
        self.out.push(b'[');
        let hint = self.hint;
        while seq.next_element_seed(self.with_hint(hint))?.is_some() {}
        self.out.push(b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        let mut members: Vec<(String, Vec<u8>)> = Vec::new();
        while let Some(name) = map.next_key::<String>()? {
            let hint = self.hint.for_member(&name);
            let mut out = Vec::new();
            map.next_value_seed(CanonicalWriter {
                out: &mut out,
                hint,
                names: self.names,
            })?;
            if !matches!(hint, ComparisonHint::Ignored) {
                members.push((name, out));
            }
        }
        if matches!(self.hint, ComparisonHint::Phone) {
            // The server returns "" if no country was given.
            members.retain(|(_, value)| value[..] != [b's', 0, 0, 0, 0, 0, 0, 0, 0]);
        }
        members.sort();
        if members.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(A::Error::custom("a name occurs twice"));
        }
        self.write_members(&members);
        Ok(())
    }
}

impl CanonicalWriter<'_> {
    fn write_members(&mut self, members: &[(String, Vec<u8>)]) {
        self.out.push(b'{');
        for (name, value) in members {
            write_length_prefixed(self.out, name.as_bytes());
            self.out.extend_from_slice(value);
        }
        // The count ends the list unambiguously, because the length of a name can start with any byte.
        self.out
            .extend_from_slice(&(members.len() as u64).to_be_bytes());
        self.out.push(b'}');
    }
}
