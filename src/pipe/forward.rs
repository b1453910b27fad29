//! A visitor that changes how objects begin, and forwards their contents.

use super::{Vector, Visit};
use crate::error::Result;
use crate::model::{Key, Times};

/// Calls `begin` in the place of [`Visit::object`], and passes everything else to `visit`.
pub(crate) fn with_begin<'a>(
    visit: &'a mut dyn Visit,
    begin: impl FnMut(&mut dyn Visit, &Key, Times) -> Result<()> + 'a,
) -> impl Visit + 'a {
    Forwarding { visit, begin }
}

struct Forwarding<'a, F> {
    visit: &'a mut dyn Visit,
    begin: F,
}

impl<F: FnMut(&mut dyn Visit, &Key, Times) -> Result<()>> Visit for Forwarding<'_, F> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        (self.begin)(self.visit, key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.visit.property(name, json)
    }

    fn misfit(&mut self, name: &str, json: &str, reason: &str) -> Result<()> {
        self.visit.misfit(name, json, reason)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.visit.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.visit.end()
    }

    fn needs_property(&self, name: &str) -> bool {
        self.visit.needs_property(name)
    }

    fn needs_numbers(&self) -> bool {
        self.visit.needs_numbers()
    }
}
