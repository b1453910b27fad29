//! The spellings of an id that applications commonly use.
//!
//! The server's index holds an id as its writer spelled it, although every reply has the usual spelling (1.39). So a
//! filter finds an object only by that spelling.

use std::fmt;
use std::str::FromStr;

use uuid::Uuid;

/// The case of an id's letters, and whether it has hyphens. The rare ids in braces, with `urn:uuid:` or in mixed case
/// have none of these spellings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum IdSpelling {
    /// Lower case with hyphens.
    #[default]
    Usual,
    Upper,
    WithoutHyphens,
    UpperWithoutHyphens,
}

impl IdSpelling {
    /// All spellings. One in lower case precedes its upper case, which is the same for an id without letters.
    pub const ALL: [IdSpelling; 4] = [
        IdSpelling::Usual,
        IdSpelling::Upper,
        IdSpelling::WithoutHyphens,
        IdSpelling::UpperWithoutHyphens,
    ];

    /// Spells the id with these `bytes` into `buffer`, and returns the text.
    pub fn encode(self, bytes: [u8; 16], buffer: &mut [u8; 36]) -> &str {
        let uuid = Uuid::from_bytes(bytes);
        match self {
            IdSpelling::Usual => uuid.hyphenated().encode_lower(buffer),
            IdSpelling::Upper => uuid.hyphenated().encode_upper(buffer),
            IdSpelling::WithoutHyphens => uuid.simple().encode_lower(buffer),
            IdSpelling::UpperWithoutHyphens => uuid.simple().encode_upper(buffer),
        }
    }

    /// The name of the spelling in archives and jobs. These texts are part of their formats.
    fn name(self) -> &'static str {
        match self {
            IdSpelling::Usual => "lower case",
            IdSpelling::Upper => "upper case",
            IdSpelling::WithoutHyphens => "lower case without hyphens",
            IdSpelling::UpperWithoutHyphens => "upper case without hyphens",
        }
    }
}

impl fmt::Display for IdSpelling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for IdSpelling {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        let mut all = IdSpelling::ALL.into_iter();
        all.find(|it| it.name() == name).ok_or(())
    }
}
