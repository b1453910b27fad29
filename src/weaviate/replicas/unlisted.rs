//! Finds the ids that only other replicas have, while every replica is read-only.
//!
//! Nodes apply a block one after another, and in that moment the others still acknowledge writes. No listing shows those
//! objects on the first node, and nothing repairs it during the block. But the dry run of a batch delete counts the ids
//! that any replica has, so halving a range leads to each of them. It is sent only during a block, where a real deletion
//! would be refused, too.

use std::ops::RangeInclusive;

use futures_util::{StreamExt, TryStreamExt, stream};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{Key, ObjectId, Tenant};
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::replicas::state::{ReplicatedCollection, tenant_ids_in_range};

/// The maximum number of ids that are searched during one block. Each takes about a hundred requests.
const MAX_UNLISTED_IDS: usize = 256;
/// The number of requests in parallel.
const PARALLEL_REQUESTS: usize = 8;

/// A range of ids, some of which are not known.
struct RangeWithUnknownIds {
    first: u128,
    last: u128,
    unknown: usize,
}

#[derive(Deserialize)]
struct DryRun {
    results: DryRunResults,
}

#[derive(Deserialize)]
struct DryRunResults {
    matches: usize,
    limit: Option<usize>,
}

impl DryRunResults {
    /// The number of matches; `None` if the server may have stopped counting, which it does at its limit or one above.
    fn exact_matches(&self) -> Option<usize> {
        let is_capped = self.limit.is_some_and(|limit| self.matches >= limit);
        (!is_capped).then_some(self.matches)
    }
}

impl Client {
    /// The ids in a range that some replica has and that are not among the `listed` ones. `None` if the server does not
    /// tell, or if they are too many.
    pub(in crate::weaviate) async fn find_unlisted_ids(
        &self,
        collection: &ReplicatedCollection,
        tenant: &Tenant,
        range: &RangeInclusive<ObjectId>,
        listed: Vec<ObjectId>,
    ) -> Result<Option<Vec<ObjectId>>> {
        let (mut found, allowed) = {
            let block = collection.block.lock();
            if !block.is_on || block.is_search_refused {
                return Ok(None);
            }
            let allowed = MAX_UNLISTED_IDS.saturating_sub(block.unlisted.len());
            (tenant_ids_in_range(&block.unlisted, tenant, range), allowed)
        };
        let mut known: Vec<u128> = listed.iter().chain(&found).map(|id| id.to_u128()).collect();
        known.sort_unstable();
        known.dedup();
        let search = UnlistedIdSearch {
            client: self,
            collection,
            tenant,
            known,
        };
        let whole = search
            .count_unknown_ids(range.start().to_u128(), range.end().to_u128())
            .await?;
        let Some(whole) = whole.filter(|gap| gap.unknown <= allowed) else {
            return Ok(None);
        };
        let Some(new) = search.bisect_for_unknown_ids(whole).await? else {
            return Ok(None);
        };
        let key = |id: &ObjectId| Key {
            tenant: tenant.clone(),
            id: *id,
        };
        collection.block.lock().unlisted.extend(new.iter().map(key));
        found.extend(new);
        Ok(Some(found))
    }
}

struct UnlistedIdSearch<'a> {
    client: &'a Client,
    collection: &'a ReplicatedCollection,
    tenant: &'a Tenant,
    /// The ids that are known already, sorted.
    known: Vec<u128>,
}

impl UnlistedIdSearch<'_> {
    /// Finds the unknown ids in a range by halving it and counting the ids in the halves; `None` if the counts
    /// contradict each other.
    async fn bisect_for_unknown_ids(
        &self,
        whole: RangeWithUnknownIds,
    ) -> Result<Option<Vec<ObjectId>>> {
        let mut gaps = vec![whole];
        let mut ids = Vec::new();
        loop {
            gaps.retain(|gap| gap.unknown > 0);
            let single = gaps.extract_if(.., |gap| gap.first == gap.last);
            ids.extend(single.map(|gap| ObjectId::from_u128(gap.first)));
            if gaps.is_empty() {
                return Ok(Some(ids));
            }
            let halves: Vec<_> = gaps
                .iter()
                .map(|gap| self.split_range_at_prefix(gap))
                .collect();
            let halves = stream::iter(halves).buffered(PARALLEL_REQUESTS);
            let halves: Vec<Option<[RangeWithUnknownIds; 2]>> = halves.try_collect().await?;
            let Some(halves) = halves.into_iter().collect::<Option<Vec<_>>>() else {
                return Ok(None);
            };
            gaps = halves.into_iter().flatten().collect();
        }
    }

    /// Divides a range at the highest bit in which its ends differ, so that few prefixes describe each half.
    async fn split_range_at_prefix(
        &self,
        gap: &RangeWithUnknownIds,
    ) -> Result<Option<[RangeWithUnknownIds; 2]>> {
        let bit = (gap.first ^ gap.last).ilog2();
        let middle = gap.last >> bit << bit;
        let lower = self.count_unknown_ids(gap.first, middle - 1).await?;
        Ok(lower.and_then(|lower| {
            let upper = RangeWithUnknownIds {
                first: middle,
                last: gap.last,
                unknown: gap.unknown.checked_sub(lower.unknown)?,
            };
            Some([lower, upper])
        }))
    }

    /// Counts the unknown ids from `first` to `last`. `None` if the server refuses, or counts fewer ids than are known:
    /// its filter misses ids that were first written in upper case.
    async fn count_unknown_ids(
        &self,
        first: u128,
        last: u128,
    ) -> Result<Option<RangeWithUnknownIds>> {
        let known = self.known.partition_point(|id| *id <= last)
            - self.known.partition_point(|id| *id < first);
        let unknown = self
            .count(first, last)
            .await?
            .and_then(|all| all.checked_sub(known));
        Ok(unknown.map(|unknown| RangeWithUnknownIds {
            first,
            last,
            unknown,
        }))
    }

    async fn count(&self, first: u128, last: u128) -> Result<Option<usize>> {
        // A prefix is one seek in the server's index. A comparison would read half of the index.
        let like =
            |prefix| json!({"path": ["id"], "operator": "Like", "valueText": format!("{prefix}*")});
        let mut operands: Vec<Value> = id_prefixes_covering(first, last)
            .into_iter()
            .map(like)
            .collect();
        let filter = match operands.len() {
            1 => operands.remove(0),
            _ => json!({"operator": "Or", "operands": operands}),
        };
        let matching = json!({"class": self.collection.name.as_str(), "where": filter});
        let body = json!({"dryRun": true, "output": "minimal", "match": matching});
        let tenant = self.tenant.name().map(|name| format!("&tenant={name}"));
        let level = self.client.highest_consistency_level().name();
        let path = format!(
            "batch/objects?consistency_level={level}{}",
            tenant.unwrap_or_default()
        );
        let sent = self
            .client
            .send_json(Method::DELETE, &path, &body, TimeoutKind::Read)
            .await;
        match sent.and_then(|reply| self.client.parse::<DryRun>("count ids", &reply)) {
            Ok(DryRun { results }) => Ok(results.exact_matches()),
            Err(error) if error.is_unavailable() => Err(error),
            Err(_) => {
                self.collection.block.lock().is_search_refused = true;
                Ok(None)
            }
        }
    }
}

/// The fewest beginnings of ids, as text, that match exactly this range.
fn id_prefixes_covering(mut first: u128, last: u128) -> Vec<String> {
    let mut prefixes = Vec::new();
    loop {
        let fits = |digits: &u32| {
            first & low_hex_digits_mask(*digits) == 0
                && first | low_hex_digits_mask(*digits) <= last
        };
        let free = (0..=32).rev().find(fits).unwrap_or(0);
        let mut fixed = 32 - free;
        let text = ObjectId::from_u128(first).to_string();
        let is_fixed = |letter: &char| {
            let is_wanted = fixed > 0;
            fixed = fixed.saturating_sub(u32::from(*letter != '-'));
            is_wanted
        };
        prefixes.push(text.chars().take_while(is_fixed).collect());
        match first | low_hex_digits_mask(free) {
            end if end >= last => return prefixes,
            end => first = end + 1,
        }
    }
}

/// A bit mask for the lowest `digits` hexadecimal digits of an id.
fn low_hex_digits_mask(digits: u32) -> u128 {
    u128::MAX.checked_shr(128 - 4 * digits).unwrap_or(0)
}

/// The id in a range whose hexadecimal form ends with the most digits `f`. A page that ends there can be described by
/// few prefixes of ids, and so can the next page.
pub(in crate::weaviate) fn prefix_aligned_end(range: RangeInclusive<ObjectId>) -> ObjectId {
    let first = range.start().to_u128();
    let last = range.end().to_u128();
    let mut ends = (0..=32)
        .rev()
        .map(|digits| first | low_hex_digits_mask(digits));
    ObjectId::from_u128(ends.find(|end| *end <= last).unwrap_or(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_at_or_above_the_limit_is_not_exact() {
        for (matches, exact) in [(99, Some(99)), (100, None), (101, None)] {
            let limit = Some(100);
            assert_eq!(DryRunResults { matches, limit }.exact_matches(), exact);
        }
    }

    #[test]
    fn prefixes_match_exactly_the_ids_of_their_range() {
        assert_eq!(id_prefixes_covering(0, u128::MAX), [""]);
        assert_eq!(id_prefixes_covering(0xe << 124, u128::MAX), ["e", "f"]);
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let first = random.u128(1..u128::MAX / 2);
            let last = first + (random.u128(..) >> random.u32(2..128));
            let prefixes = id_prefixes_covering(first, last);
            for id in [first - 1, first, random.u128(first..=last), last, last + 1] {
                let text = ObjectId::from_u128(id).to_string();
                let matches = prefixes.iter().filter(|it| text.starts_with(*it)).count();
                assert_eq!(matches, usize::from((first..=last).contains(&id)), "{text}");
            }
        }
    }
}
