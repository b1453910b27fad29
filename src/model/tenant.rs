//! The name of a tenant.
//!
//! A job over 100,000 tenants holds about ten lists of them, which come from the server, the archive and the journal.
//! So equal names share one allocation, wherever they were read.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The name of a tenant; empty in a collection without tenants. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Tenant(Option<Arc<str>>);

impl Tenant {
    /// No tenant.
    pub const NONE: Tenant = Tenant(None);

    /// The tenant with this name; an empty name gives [`Tenant::NONE`].
    pub fn named(name: &str) -> Self {
        Tenant((!name.is_empty()).then(|| share_name(name)))
    }

    /// The name; empty without a tenant.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or("")
    }

    /// The name, if there is one.
    pub fn name(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Tenant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Tenant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Tenant::named(&String::deserialize(deserializer)?))
    }
}

/// Returns the one allocation that the process has for `name`.
fn share_name(name: &str) -> Arc<str> {
    static NAMES: LazyLock<Mutex<SharedNames>> = LazyLock::new(Mutex::default);
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    names.get_or_insert(name)
}

/// Unused names are not looked for while there are fewer names than this.
const MIN_NAMES_TO_SWEEP: usize = 1024;

/// A set of shared names that forgets the unused ones whenever it has doubled.
#[derive(Default)]
struct SharedNames {
    names: HashSet<Arc<str>>,
    /// The number of names that were in use at the last sweep.
    last_used: usize,
}

impl SharedNames {
    fn get_or_insert(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return known.clone();
        }
        if self.names.len() >= MIN_NAMES_TO_SWEEP.max(2 * self.last_used) {
            self.names.retain(|it| Arc::strong_count(it) > 1);
            // A sweep takes as long as the table is large, however few names it holds.
            self.names.shrink_to_fit();
            self.last_used = self.names.len();
        }
        let name = Arc::<str>::from(name);
        self.names.insert(name.clone());
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_names_share_their_text_wherever_they_come_from() {
        let named = Tenant::named("acme");
        let parsed: Tenant = serde_json::from_str(r#""acme""#).unwrap();
        assert!(std::ptr::eq(named.as_str(), parsed.as_str()));
        assert_ne!(named, Tenant::named("other"));
    }

    #[test]
    fn unused_names_are_forgotten_and_used_ones_stay_shared() {
        let mut shared = SharedNames::default();
        let used = shared.get_or_insert("used");
        for number in 0..10 * MIN_NAMES_TO_SWEEP {
            shared.get_or_insert(&number.to_string());
        }
        assert!(shared.names.len() <= MIN_NAMES_TO_SWEEP);
        assert!(Arc::ptr_eq(&used, &shared.get_or_insert("used")));
    }
}
