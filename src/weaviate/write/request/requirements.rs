//! What an object must have to be sent, where the server would otherwise guess or compute the rest.

use std::collections::HashSet;

use crate::error::Result;
use crate::model::Definition;

/// The properties that an object may have and the vectors that it must have. Other objects are rejected without being
/// sent.
#[derive(Clone, Debug, Default)]
pub struct Requirements {
    /// The properties of the collection. The server would add others itself and guess their types. `None` allows all.
    properties: Option<HashSet<String>>,
    /// Properties that are left out.
    hidden: HashSet<String>,
    /// Vectors that a module would compute if they are missing, with the module.
    vectors: Vec<(String, String)>,
}

impl Requirements {
    /// The requirements for objects from a live source, whose definition may change while it is read. With
    /// `needs_vectors`, a module of the target may not compute missing vectors.
    pub fn of_live_source(target: &Definition, needs_vectors: bool) -> Result<Self> {
        let properties = target.properties()?.into_iter();
        let mut vectors = target.vectorizers()?;
        // A centroid costs nothing, and an object without references has none.
        vectors.retain(|(_, module)| needs_vectors && !module.starts_with("ref2vec"));
        Ok(Requirements {
            properties: Some(properties.map(|property| property.name).collect()),
            hidden: HashSet::new(),
            vectors,
        })
    }

    /// Makes the sink leave these properties out of every object that it sends.
    pub fn without(self, properties: impl IntoIterator<Item = String>) -> Self {
        Requirements {
            hidden: properties.into_iter().collect(),
            ..self
        }
    }

    pub(super) fn is_left_out(&self, property: &str) -> bool {
        self.hidden.contains(property)
    }

    /// Why an object with this property cannot be sent.
    pub(super) fn why_property_is_refused(&self, name: &str) -> Option<String> {
        let known = self.properties.as_ref()?;
        (!known.contains(name)).then(|| {
            format!("property `{name}` was added to the source after the start of the job")
        })
    }

    /// Why an object with only these vectors cannot be sent.
    pub(super) fn why_vectors_are_refused(&self, vectors: &[String]) -> Option<String> {
        let is_missing = |(name, _): &&(String, String)| !vectors.contains(name);
        let (name, module) = self.vectors.iter().find(is_missing)?;
        let which = match name.as_str() {
            "" => "no vector".to_owned(),
            name => format!("no vector `{name}`"),
        };
        Some(format!(
            "it has {which}, and `{module}` would compute one; pass --revectorize to allow that"
        ))
    }

    /// True if missing vectors are refused.
    pub(super) fn need_vectors(&self) -> bool {
        !self.vectors.is_empty()
    }
}
