//! Objects of which only a part is visible.

use std::collections::HashSet;
use std::sync::Arc;

use crate::error::Result;
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit, Walk};

/// Decides what is visible of the objects in a page. `at` is the position of an object in the page.
pub trait Mask: Send + Sync {
    /// False to hide the whole object.
    fn shows(&self, _at: usize, _key: &Key) -> bool {
        true
    }

    /// False to hide this property of the object.
    fn shows_property(&self, _at: usize, _name: &str) -> bool {
        true
    }

    /// False to hide this vector of the object; the name is empty for the unnamed one.
    fn shows_vector(&self, _at: usize, _name: &str) -> bool {
        true
    }
}

/// Shows the properties of the objects with `true` at their position in the page.
pub struct PropertiesOf(pub Vec<bool>);

impl Mask for PropertiesOf {
    fn shows_property(&self, at: usize, _: &str) -> bool {
        self.0.get(at) == Some(&true)
    }
}

/// Shows the objects with these keys.
pub(crate) struct WithKeys(pub HashSet<Key>);

impl Mask for WithKeys {
    fn shows(&self, _: usize, key: &Key) -> bool {
        self.0.contains(key)
    }
}

/// The visible part of some objects.
pub struct Masked<M>(pub Arc<dyn Walk>, pub M);

impl<M: Mask> Walk for Masked<M> {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.walk(&mut MaskedVisit {
            mask: &self.1,
            visit,
            next: 0,
            is_shown: false,
        })
    }
}

struct MaskedVisit<'a, M> {
    mask: &'a M,
    visit: &'a mut dyn Visit,
    /// The position of the next object in the page.
    next: usize,
    /// True if the current object is visible.
    is_shown: bool,
}

impl<M> MaskedVisit<'_, M> {
    fn at(&self) -> usize {
        self.next.saturating_sub(1)
    }
}

impl<M: Mask> Visit for MaskedVisit<'_, M> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.is_shown = self.mask.shows(self.next, key);
        self.next += 1;
        if self.is_shown {
            self.visit.object(key, times)
        } else {
            Ok(())
        }
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if self.is_shown && self.mask.shows_property(self.at(), name) {
            self.visit.property(name, json)
        } else {
            Ok(())
        }
    }

    fn misfit(&mut self, name: &str, json: &str, reason: &str) -> Result<()> {
        if !self.is_shown || !self.mask.shows_property(self.at(), name) {
            return Ok(());
        }
        self.visit.misfit(name, json, reason)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let shows = |name| self.mask.shows_vector(self.at(), name);
        if self.is_shown && shows(name.unwrap_or_default()) {
            self.visit.vector(name, vector)
        } else {
            Ok(())
        }
    }

    fn end(&mut self) -> Result<()> {
        if self.is_shown {
            self.visit.end()
        } else {
            Ok(())
        }
    }

    fn needs_property(&self, name: &str) -> bool {
        self.is_shown
            && self.mask.shows_property(self.at(), name)
            && self.visit.needs_property(name)
    }

    fn needs_numbers(&self) -> bool {
        self.visit.needs_numbers()
    }
}
