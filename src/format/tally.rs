//! Counts and digests for each tenant.

use std::collections::HashMap;
use std::fmt;

use super::damaged;
use crate::error::Result;
use crate::job::{TenantTally, VectorTally};
use crate::model::Tenant;

/// An order-independent checksum of a set of objects: the sum of their hashes mod 2^256, little-endian.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// Adds two digests. The sum is the digest of both sets of objects together.
    #[must_use]
    pub fn plus(self, other: Digest) -> Digest {
        let mut sum = [0; 32];
        let mut carry = 0u16;
        for (index, out) in sum.iter_mut().enumerate() {
            carry += u16::from(self.0[index]) + u16::from(other.0[index]);
            *out = carry as u8;
            carry >>= 8;
        }
        Digest(sum)
    }

    /// Parses a digest from 64 hexadecimal digits, as `Display` writes it.
    pub fn parse(text: &str) -> Result<Self> {
        let hash = blake3::Hash::from_hex(text)
            .map_err(|_| damaged(format!("`{text}` is not a digest")))?;
        Ok(Digest(*hash.as_bytes()))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The maximum number of different vector lengths that are counted for a tenant. With more, none are reported.
const MAX_DISTINCT_VECTOR_LENGTHS: usize = 1_000;

/// Counts and digests for each tenant, in order of first appearance.
#[derive(Clone, Default, Debug)]
pub struct Tallies {
    list: Vec<TenantTally>,
    /// The position of each tenant in `list`. It stays empty while the tenants appear in sorted order.
    index: HashMap<Tenant, usize>,
    /// The number of objects in all tenants.
    count: u64,
}

impl Tallies {
    /// Adds objects of a tenant. `None` for `vectors` means unknown, and makes the vector counts of the whole tenant
    /// unknown.
    pub fn add(
        &mut self,
        tenant: &Tenant,
        count: u64,
        digest: Digest,
        vectors: Option<&[VectorTally]>,
    ) {
        let at = match self.list.last() {
            Some(last) if last.tenant == *tenant => self.list.len() - 1,
            _ => self.find_or_add_tenant(tenant),
        };
        let tally = &mut self.list[at];
        tally.count += count;
        self.count += count;
        tally.digest = Digest(tally.digest).plus(digest).0;
        let known = tally.vectors.take();
        tally.vectors = known.zip(vectors).and_then(|(mut known, vectors)| {
            for more in vectors.iter().filter(|more| more.count > 0) {
                vector_tally_mut(&mut known, &more.name, more.dimensions).count += more.count;
            }
            (known.len() <= MAX_DISTINCT_VECTOR_LENGTHS).then_some(known)
        });
    }

    fn find_or_add_tenant(&mut self, tenant: &Tenant) -> usize {
        let next = self.list.len();
        let is_in_order = self.list.last().is_none_or(|last| last.tenant < *tenant);
        if self.index.is_empty() && !is_in_order {
            let tenants = self.list.iter().map(|it| it.tenant.clone());
            self.index = tenants.zip(0..).collect();
        }
        let at = if self.index.is_empty() {
            next
        } else {
            *self.index.entry(tenant.clone()).or_insert(next)
        };
        if at == next {
            self.list.push(TenantTally {
                tenant: tenant.clone(),
                count: 0,
                digest: [0; 32],
                vectors: Some(Vec::new()),
            });
        }
        at
    }

    /// Adds all tallies of `others`.
    pub fn merge(&mut self, others: &[TenantTally]) {
        for other in others {
            let digest = Digest(other.digest);
            self.add(&other.tenant, other.count, digest, other.vectors.as_deref());
        }
    }

    /// Adds all tallies of `other`, like [`Tallies::merge`]. Takes them over without a copy if this value is empty.
    pub(crate) fn absorb(&mut self, other: Tallies) {
        if self.list.is_empty() {
            *self = other;
        } else {
            self.merge(&other.list)
        }
    }

    /// The tallies in order of first appearance.
    pub fn list(&self) -> &[TenantTally] {
        &self.list
    }

    /// The tallies sorted by tenant, with their vectors sorted by name and dimensions.
    pub fn sorted(&self) -> Vec<TenantTally> {
        sort_tallies(self.list.clone())
    }

    /// Returns the tallies sorted by tenant, like [`Tallies::sorted`], but without a copy.
    pub(crate) fn into_sorted(self) -> Vec<TenantTally> {
        sort_tallies(self.list)
    }

    /// The number of objects in all tenants.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The digest of all tenants together.
    pub fn digest(&self) -> Digest {
        self.list.iter().fold(Digest::default(), |sum, tally| {
            sum.plus(Digest(tally.digest))
        })
    }
}

/// Sorts tallies by tenant, and their vectors by name and dimensions.
fn sort_tallies(mut list: Vec<TenantTally>) -> Vec<TenantTally> {
    list.sort_unstable_by(|one, two| one.tenant.cmp(&two.tenant));
    list.iter_mut()
        .filter_map(|tally| tally.vectors.as_mut())
        .for_each(|vectors| vectors.sort());
    list
}

/// The tally for vectors with this name and length; it is added if missing.
pub(super) fn vector_tally_mut<'a>(
    known: &'a mut Vec<VectorTally>,
    name: &str,
    dimensions: u32,
) -> &'a mut VectorTally {
    let is_it = |one: &VectorTally| one.dimensions == dimensions && one.name == name;
    let at = known.iter().position(is_it).unwrap_or_else(|| {
        // Each of many tenants has such a list, and nearly all have one entry.
        known.reserve_exact(1);
        known.push(VectorTally {
            name: name.to_owned(),
            dimensions,
            count: 0,
        });
        known.len() - 1
    });
    &mut known[at]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vector(name: &str, dimensions: u32, count: u64) -> VectorTally {
        VectorTally {
            name: name.to_owned(),
            dimensions,
            count,
        }
    }

    #[test]
    fn vectors_of_a_tenant_are_counted_only_if_they_are_known_for_all_its_objects() {
        let a = Tenant::named("a");
        let b = Tenant::named("b");
        let mut tallies = Tallies::default();
        let digest = Digest::default();
        tallies.add(&a, 2, digest, Some(&[vector("x", 3, 2), vector("", 4, 1)]));
        tallies.add(&b, 1, digest, Some(&[]));
        tallies.add(&a, 1, digest, Some(&[vector("x", 3, 1), vector("x", 2, 1)]));
        let vectors = |tallies: &Tallies| {
            let sorted = tallies.sorted().into_iter();
            sorted.map(|tally| tally.vectors).collect::<Vec<_>>()
        };
        let of_a = vec![vector("", 4, 1), vector("x", 2, 1), vector("x", 3, 3)];
        assert_eq!(vectors(&tallies), [Some(of_a.clone()), Some(vec![])]);

        let mut others = Tallies::default();
        others.add(&b, 1, digest, None);
        tallies.merge(others.list());
        assert_eq!(vectors(&tallies), [Some(of_a), None]);
        others.add(&b, 1, digest, Some(&[vector("x", 3, 1)]));
        assert_eq!(vectors(&others), [None]);

        let all: Vec<_> = (0..=MAX_DISTINCT_VECTOR_LENGTHS as u32)
            .map(|at| vector("", at, 1))
            .collect();
        let mut many = Tallies::default();
        many.add(&a, 1, digest, Some(&all[1..]));
        assert!(vectors(&many)[0].is_some());
        many.add(&a, 1, digest, Some(&all[..1]));
        assert_eq!(vectors(&many), [None]);
    }

    #[test]
    fn sums_wrap_and_carry() {
        let mut one = [0; 32];
        one[0] = 1;
        assert_eq!(Digest([0xff; 32]).plus(Digest(one)), Digest::default());
        let mut low = [0; 32];
        low[0] = 0xff;
        let mut carried = [0; 32];
        carried[1] = 1;
        assert_eq!(Digest(low).plus(Digest(one)), Digest(carried));
        assert_eq!(
            Digest::parse(&Digest(low).to_string()).unwrap(),
            Digest(low)
        );
    }
}
