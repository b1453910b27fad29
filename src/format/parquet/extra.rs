//! The column `extra`: one JSON object with the properties and vectors that were missing in the definition when the
//! backup started.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::damaged_parquet_error;
use crate::error::Result;
use crate::format::read::for_each_member;
use crate::pipe::{Visit, decode_vector};

/// The content of the column `extra` for one object: the properties and vectors that no other column holds, as JSON
/// text, sorted by name.
#[derive(Default)]
pub(super) struct UndeclaredValues {
    pub(super) properties: Vec<(String, String)>,
    pub(super) vectors: Vec<(Option<String>, String)>,
}

impl UndeclaredValues {
    pub(super) fn parse(json: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Wire<'a> {
            #[serde(borrow)]
            properties: Option<&'a RawValue>,
            #[serde(borrow)]
            vector: Option<&'a RawValue>,
            #[serde(borrow)]
            vectors: Option<&'a RawValue>,
        }
        let wire: Wire<'_> = serde_json::from_str(json).map_err(damaged_parquet_error)?;
        let mut extra = UndeclaredValues::default();
        if let Some(properties) = wire.properties {
            for_each_member(properties.get(), |name, json| {
                extra.properties.push((name.to_owned(), json.to_owned()));
                Ok(())
            })?;
        }
        if let Some(vector) = wire.vector {
            extra.vectors.push((None, vector.get().to_owned()));
        }
        if let Some(vectors) = wire.vectors {
            for_each_member(vectors.get(), |name, json| {
                extra.vectors.push((Some(name.to_owned()), json.to_owned()));
                Ok(())
            })?;
        }
        extra.properties.sort_by(|(one, _), (two, _)| one.cmp(two));
        extra.vectors.sort_by(|(one, _), (two, _)| one.cmp(two));
        Ok(extra)
    }
}

/// Decodes a vector from its JSON text in the column `extra`, and passes it to `visit` unless it is absent.
pub(super) fn visit_vector(name: Option<&str>, json: &str, visit: &mut dyn Visit) -> Result<()> {
    match decode_vector(json, &mut Vec::new())? {
        Some(vector) => visit.vector(name, vector),
        None => Ok(()),
    }
}
