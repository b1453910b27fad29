//! Hides the two time stamps that a server leaves among the properties of some objects.
//!
//! With `indexTimestamps`, the server adds the times of an object to its properties for a moment, in order to index them.
//! A replicated write can store them in that moment, on some replicas and not on others (seen with 1.39). They are no data,
//! so every source of objects hides them, unless its definition declares a property with such a name.
//!
//! No other module has a rule for hiding these time stamps.

use std::sync::Arc;

use crate::model::Definition;
use crate::pipe::{Mask, Masked, Page};

const NAMES: [&str; 2] = ["_creationTimeUnix", "_lastUpdateTimeUnix"];

/// The time stamps that are not properties of a collection. The default hides nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StrayStamps([Option<&'static str>; 2]);

impl StrayStamps {
    /// The stamps that this definition does not declare.
    pub fn of(definition: &Definition) -> Self {
        let properties = definition.properties();
        let is_undeclared = |name: &&str| {
            let all = properties.as_ref();
            all.is_ok_and(|all| all.iter().all(|it| it.name != *name))
        };
        StrayStamps(NAMES.map(|name| Some(name).filter(is_undeclared)))
    }

    /// True if the server indexes the times of objects with this definition, so that it may have stored stamps.
    pub fn can_occur(definition: &Definition) -> bool {
        let value = definition.value();
        value.is_ok_and(|it| it["invertedIndexConfig"]["indexTimestamps"] == true)
    }

    /// The same objects without these stamps.
    pub fn hide_in(self, page: Page) -> Page {
        let objects = Arc::new(Masked(page.objects, self));
        Page { objects, ..page }
    }
}

impl Mask for StrayStamps {
    fn shows_property(&self, _: usize, name: &str) -> bool {
        !name.starts_with('_') || !self.0.contains(&Some(name))
    }
}
