//! Objects with their references as a batch takes them: plain beacons with the new names of their collections.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{Definition, Key, Renames, Times};
use crate::pipe::{Vector, Visit, Walk};
use crate::weaviate::references::links::parse_and_rename_beacons;

/// How the references of one collection are renamed.
#[derive(Clone)]
pub(crate) struct ReferenceRenamer {
    properties: Vec<String>,
    renames: Renames,
}

impl ReferenceRenamer {
    pub fn new(definition: &Definition, renames: Renames) -> Result<Self> {
        Ok(ReferenceRenamer {
            properties: Vec::from_iter(definition.reference_names()?),
            renames,
        })
    }

    pub fn apply_to(&self, objects: Arc<dyn Walk>) -> Arc<dyn Walk> {
        Arc::new(RenamedObjects(objects, self.clone()))
    }
}

struct RenamedObjects(Arc<dyn Walk>, ReferenceRenamer);

impl Walk for RenamedObjects {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.walk(&mut RenamingVisit(&self.1, visit))
    }
}

struct RenamingVisit<'a>(&'a ReferenceRenamer, &'a mut dyn Visit);

impl Visit for RenamingVisit<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.1.object(key, times)
    }

    /// Passes a property on, with the new names in its references. An invalid value stays as it is, and the server
    /// refuses it.
    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.0.properties.iter().any(|it| it == name)
            && let Ok(targets) = parse_and_rename_beacons(name, json, &self.0.renames)
        {
            let beacons: Value = targets.iter().map(|it| json!({"beacon": it})).collect();
            return self.1.property(name, &beacons.to_string());
        }
        self.1.property(name, json)
    }

    fn misfit(&mut self, name: &str, json: &str, reason: &str) -> Result<()> {
        self.1.misfit(name, json, reason)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.1.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.1.end()
    }

    fn needs_property(&self, name: &str) -> bool {
        self.1.needs_property(name)
    }

    fn needs_numbers(&self) -> bool {
        self.1.needs_numbers()
    }
}
