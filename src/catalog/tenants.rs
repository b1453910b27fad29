//! Which tenants each archive holds, and which older archives hold the tenants that a backup has left out.
//!
//! A backup leaves out offloaded tenants, and with `--skip-inactive` all inactive ones. A tenant may stay so for years, and
//! an old archive is then its only copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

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
    pub fn may_hold(&self, tenant: &TenantHash) -> bool {
        self.held.as_ref().is_none_or(|it| it.contains_key(tenant))
    }

    /// False if this archive is known to hold none of the tenants that the `later` one has left out.
    pub(super) fn may_complete(&self, later: &Tenants) -> bool {
        let left_out = later.left_out.as_ref();
        left_out.is_none_or(|all| all.iter().any(|it| self.may_hold(it)))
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

/// Looks for the last copies of some tenants. It is shown the archives of their collection, newest first.
pub(crate) struct TenantSearch(BTreeSet<TenantHash>);

impl TenantSearch {
    /// A search for the tenants that this archive has left out.
    pub fn after(archive: &Tenants) -> Self {
        TenantSearch(archive.left_out.clone().unwrap_or_default())
    }

    /// True if the archive is known to have left out every tenant that is still wanted.
    pub fn passes(&self, archive: &Tenants) -> bool {
        let left_out = archive.left_out.as_ref();
        self.0.is_empty() || left_out.is_some_and(|it| self.0.is_subset(it))
    }

    /// The wanted tenants that this archive may hold. The search ends for a tenant that the archive neither holds nor
    /// has left out: older archives can only have a deleted tenant of the same name.
    pub fn visit(&mut self, archive: &Tenants) -> Vec<TenantHash> {
        let Some(left_out) = &archive.left_out else {
            return Vec::new();
        };
        let settled = self.0.difference(left_out).copied();
        let found = settled.filter(|it| archive.may_hold(it)).collect();
        self.0.retain(|it| left_out.contains(it));
        found
    }
}
