//! What an archive shows of its tenants, and the search for the tenants that a backup has left out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The start of the hash of a tenant's name. An encrypted archive shows no names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TenantHash(u64);

impl TenantHash {
    pub fn of(name: &str) -> Self {
        let hash = blake3::hash(name.as_bytes());
        let start = hash.as_bytes().iter().take(8);
        TenantHash(start.fold(0, |all, byte| (all << 8) | u64::from(*byte)))
    }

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

/// What an archive shows of its tenants. The default shows nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tenants {
    /// The tenants that the backup has not read. Encrypted archives of earlier releases hide them.
    pub left_out: Option<BTreeSet<TenantHash>>,
    /// The other tenants, with their numbers of objects. An archive of version 2.0 may hide both until it is opened.
    pub held: Option<BTreeMap<TenantHash, Option<u64>>>,
    /// True if it lacks offloaded tenants that its backup was not told to skip.
    pub lacks_offloaded: bool,
}

impl Tenants {
    /// False if the archive is known not to have read this tenant.
    pub fn may_hold(&self, tenant: &TenantHash) -> bool {
        match &self.held {
            Some(held) => held.contains_key(tenant),
            None => !self.leaves_out(tenant),
        }
    }

    /// True if the archive is known to list this tenant without having read it.
    pub fn leaves_out(&self, tenant: &TenantHash) -> bool {
        self.left_out.as_ref().is_some_and(|it| it.contains(tenant))
    }

    /// The number of objects by which its tenants have shrunk in the `later` archive, if that is known. The growth of one
    /// tenant does not make up for the loss in another.
    pub fn shrinkage_in(&self, later: &Tenants) -> Option<u64> {
        let (now, left_out) = (later.held.as_ref()?, later.left_out.as_ref()?);
        let held = self.held.as_ref().filter(|it| !it.is_empty())?;
        held.iter().filter(|it| !left_out.contains(it.0)).try_fold(
            0_u64,
            |sum, (tenant, before)| {
                let after = now.get(tenant).copied().unwrap_or(Some(0))?;
                Some(sum.saturating_add((*before)?.saturating_sub(after)))
            },
        )
    }

    /// The number of its objects in the tenants that the `later` archive has left out, if that is known.
    pub(super) fn objects_left_out_by(&self, later: &Tenants) -> Option<u64> {
        let mut newly = later.left_out.as_ref()?.difference(self.left_out.as_ref()?);
        newly.try_fold(0_u64, |sum, tenant| {
            let count = self.held.as_ref()?.get(tenant).copied();
            Some(sum.saturating_add(count.unwrap_or(Some(0))?))
        })
    }
}

/// The tenants whose holders are still wanted. The search is shown the earlier archives, newest first.
#[derive(Default)]
pub(crate) struct TenantSearch(BTreeSet<TenantHash>);

/// The wanted tenants that an archive has not left out.
pub(crate) struct MetTenants {
    /// The archive may have read these. The caller decides whether it can be their holder.
    pub held: Vec<TenantHash>,
    /// These did not exist at the time of the archive, so their search is over.
    pub unlisted: Vec<TenantHash>,
}

impl TenantSearch {
    pub fn add(&mut self, tenants: impl IntoIterator<Item = TenantHash>) {
        self.0.extend(tenants);
    }

    /// True if the archive is known to have left out every tenant that is still wanted.
    pub fn passes(&self, archive: &Tenants) -> bool {
        self.0.iter().all(|it| archive.leaves_out(it))
    }

    /// Looks for the wanted tenants in the next older archive. The search continues for those that were `restored` after it.
    pub fn visit(&mut self, archive: &Tenants, restored: &BTreeSet<TenantHash>) -> MetTenants {
        let met = self.0.difference(restored);
        let met = met.filter(|it| !archive.leaves_out(it));
        let (held, unlisted): (Vec<_>, Vec<_>) = met.copied().partition(|it| archive.may_hold(it));
        self.end_for(&unlisted);
        MetTenants { held, unlisted }
    }

    pub fn end_for(&mut self, tenants: &[TenantHash]) {
        for tenant in tenants {
            self.0.remove(tenant);
        }
    }
}
