//! The id of an object.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::id_spelling::IdSpelling;
use crate::error::{Error, Kind, Result};

/// The 16 bytes of an object's UUID, in the order of the server's cursor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectId(pub [u8; 16]);

impl ObjectId {
    /// The smallest id.
    pub const NIL: ObjectId = ObjectId([0; 16]);
    /// The largest id.
    pub const MAX: ObjectId = ObjectId([0xff; 16]);

    /// Parses a UUID in any common form (upper or lower case, without hyphens, `urn:uuid:`).
    pub fn parse(text: &str) -> Result<Self> {
        uuid::Uuid::parse_str(text)
            .map(|uuid| ObjectId(*uuid.as_bytes()))
            .map_err(|_| Error::new(Kind::Failed, format!("`{text}` is not a UUID")))
    }

    /// The id that the clients of Weaviate derive from a text: its UUIDv5 in the namespace of DNS names.
    pub fn derived_from(text: &str) -> Self {
        let derived = uuid::Uuid::new_v5(&uuid::Uuid::NAMESPACE_DNS, text.as_bytes());
        ObjectId(*derived.as_bytes())
    }

    /// The usual spelling in lower case, as ASCII. Unlike `to_string`, it allocates nothing.
    pub fn to_ascii(self) -> [u8; 36] {
        let mut text = [0; 36];
        uuid::Uuid::from_bytes(self.0)
            .hyphenated()
            .encode_lower(&mut text);
        text
    }

    /// The id as a text in this spelling.
    pub(crate) fn spelled(self, spelling: IdSpelling) -> String {
        spelling.encode(self.0, &mut [0; 36]).to_owned()
    }

    /// The texts for which a filter asks in order to find an application's object: either case, with and without hyphens.
    pub(crate) fn spellings(self) -> [String; 4] {
        IdSpelling::ALL.map(|spelling| self.spelled(spelling))
    }

    /// The id as a number, for calculating ranges.
    pub fn to_u128(self) -> u128 {
        u128::from_be_bytes(self.0)
    }

    /// The id for this number.
    pub fn from_u128(number: u128) -> Self {
        ObjectId(number.to_be_bytes())
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        uuid::Uuid::from_bytes(self.0).as_hyphenated().fmt(f)
    }
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
