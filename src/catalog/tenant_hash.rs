//! The hash by which records, marks and encrypted archives name a tenant.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Identifies a tenant by the first eight bytes of the hash of its name, because an encrypted archive shows no names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TenantHash(u64);

impl TenantHash {
    pub fn from_name(name: &str) -> Self {
        let hash = blake3::hash(name.as_bytes());
        let start = hash.as_bytes().iter().take(8);
        TenantHash(start.fold(0, |all, byte| (all << 8) | u64::from(*byte)))
    }

    pub fn from_bytes(bytes: [u8; 8]) -> Self {
        TenantHash(u64::from_be_bytes(bytes))
    }

    pub fn to_bytes(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    /// One hash for a set of tenants, whatever their order.
    pub fn checksum(tenants: impl IntoIterator<Item = TenantHash>) -> Self {
        TenantHash(
            tenants
                .into_iter()
                .fold(0, |sum, TenantHash(hash)| sum.wrapping_add(hash)),
        )
    }

    /// Parses the hexadecimal form of a tenant's hash, as it is displayed and stored.
    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(TenantHash)
    }
}

impl fmt::Display for TenantHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Serialize for TenantHash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TenantHash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        TenantHash::parse(&text).ok_or_else(|| serde::de::Error::custom("not a hash"))
    }
}
