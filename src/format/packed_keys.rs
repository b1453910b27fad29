//! A sequence of keys as bytes, for the index of an archive and for the versions that a job records.
//!
//! A key has the length and the name of its tenant, or one byte if the tenant is that of the key before it, and then its id.

use crate::error::{Error, Kind, Result};
use crate::model::{Key, ObjectId, Tenant};

/// The byte that replaces a tenant's length and name when a key has the same tenant as the previous key.
const SAME_TENANT_MARKER: u8 = u8::MAX;

/// Encodes or decodes a sequence of object keys as compact bytes. It remembers the last tenant, so it must handle the
/// keys in order, from the first one.
pub(crate) struct KeySequenceCodec {
    /// The tenant of the last key.
    tenant: Tenant,
}

impl KeySequenceCodec {
    pub fn new() -> Self {
        let tenant = Tenant::NONE;
        KeySequenceCodec { tenant }
    }

    /// Appends the next key to `bytes`.
    pub fn write(&mut self, key: &Key, bytes: &mut Vec<u8>) -> Result<()> {
        if key.tenant == self.tenant {
            bytes.push(SAME_TENANT_MARKER);
        } else {
            let name = key.tenant.as_str();
            let length = u8::try_from(name.len()).ok();
            bytes.push(
                length
                    .filter(|it| *it != SAME_TENANT_MARKER)
                    .ok_or_else(|| {
                        let message = "the name of a tenant has more than 254 bytes";
                        Error::new(Kind::Incompatible, message)
                    })?,
            );
            bytes.extend_from_slice(name.as_bytes());
            self.tenant = key.tenant.clone();
        }
        bytes.extend_from_slice(&key.id.to_u128().to_be_bytes());
        Ok(())
    }

    /// Decodes the key at the start of `bytes`. Returns it with the remaining bytes; `None` if no valid key is there.
    pub fn read<'a>(&mut self, bytes: &'a [u8]) -> Option<(Key, &'a [u8])> {
        let (length, mut rest) = bytes.split_first()?;
        if *length != SAME_TENANT_MARKER {
            let name;
            (name, rest) = rest.split_at_checked(usize::from(*length))?;
            self.tenant = Tenant::named(std::str::from_utf8(name).ok()?);
        }
        let (id, rest) = rest.split_first_chunk()?;
        let key = Key {
            tenant: self.tenant.clone(),
            id: ObjectId::from_u128(u128::from_be_bytes(*id)),
        };
        Some((key, rest))
    }
}
