//! Cuts a collection into ranges with about the same number of objects, without listing all ids.
//!
//! The counts of the tenants say in which of them a cut lies. There, a page of ids shows how dense the ids are at one
//! place. The range with the most estimated objects is halved by another page until all are small, and until the estimates
//! add up to the count. That finds random ids, sequences and mixtures of both, with a few requests for each share.

use crate::error::Result;
use crate::job::Bounds;
use crate::model::{Key, ObjectId, Tenant};
use crate::retry::Policy;
use crate::weaviate::read::source::CollectionSource;

/// The number of ids in a sample. The error of its density is about 4.5 %.
const IDS_PER_SAMPLE: u32 = 500;

/// Only every n-th id of a sample is kept; this is n.
const SAMPLE_STRIDE: usize = 10;

/// A range of ids of which the first ones were listed.
struct SampledRange {
    /// Listed ids, each with the number of listed objects up to it. Never empty.
    known: Vec<(u128, f64)>,
    /// The distance between the ids of the range; `None` if all were listed.
    spacing: Option<f64>,
    until: u128,
}

impl SampledRange {
    /// The range that starts with these listed `ids` and ends at `until`. `None` if the ids after the start of the
    /// range lie beyond it. `is_full` if more may follow them.
    fn of(ids: &[u128], is_full: bool, until: u128) -> Option<Self> {
        let within = &ids[..ids.partition_point(|id| *id <= until)];
        let last = within.len().checked_sub(1)?;
        let spacing_of =
            |count: usize| within[last].abs_diff(within[last - count]) as f64 / count as f64;
        let is_open = is_full && within.len() == ids.len() && last > 0;
        let kept = (0..last).step_by(SAMPLE_STRIDE).chain([last]);
        Some(SampledRange {
            known: kept.map(|at| (within[at], at as f64 + 1.0)).collect(),
            // The sample may end in a sequence that is far denser than its start.
            spacing: is_open.then(|| spacing_of(last).min(3.0 * spacing_of(last.min(40)))),
            until,
        })
    }

    fn last_id_and_count(&self) -> (u128, f64) {
        self.known.last().copied().unwrap_or_default()
    }

    /// The estimated number of objects that were not listed.
    fn estimated_unlisted_objects(&self) -> f64 {
        let width = (self.until - self.last_id_and_count().0) as f64;
        self.spacing.map_or(0.0, |spacing| width / spacing.max(1.0))
    }

    /// The id after which the next sample of this range is listed, in a tenant with `count` objects.
    fn next_sample_start(&self, count: f64) -> u128 {
        let last = self.last_id_and_count().0;
        if self.estimated_unlisted_objects() <= f64::from(IDS_PER_SAMPLE) {
            return last;
        }
        let farthest = 2.0 * count * self.spacing.unwrap_or(1.0);
        last + ((self.until - last) / 2).min(farthest as u128)
    }
}

/// The index of the range to halve next; `None` if the estimates are good enough for shares of this size.
fn next_range_to_halve(pieces: &[SampledRange], count: f64, share: f64) -> Option<usize> {
    let total: f64 = pieces
        .iter()
        .map(|it| it.last_id_and_count().1 + it.estimated_unlisted_objects())
        .sum();
    let variance: f64 = pieces
        .iter()
        .map(|it| it.estimated_unlisted_objects().powi(2))
        .sum();
    let noise = 3.0 * (variance / f64::from(IDS_PER_SAMPLE)).sqrt();
    let is_plausible = (total - count).abs() <= noise + share / 4.0;
    let rests = pieces
        .iter()
        .map(SampledRange::estimated_unlisted_objects)
        .enumerate();
    let (at, rest) = rests.max_by(|one, two| one.1.total_cmp(&two.1))?;
    (rest > 0.0 && (rest > share / 4.0 || !is_plausible)).then_some(at)
}

/// For each of these fractions, the id up to which that fraction of the objects is estimated to lie.
fn quantiles(pieces: &[SampledRange], fractions: &[f64]) -> Vec<u128> {
    let mut points = Vec::new();
    let mut total = 0.0;
    for piece in pieces {
        points.extend(piece.known.iter().map(|(id, count)| (*id, total + count)));
        total += piece.last_id_and_count().1 + piece.estimated_unlisted_objects();
        points.extend(piece.spacing.map(|_| (piece.until, total)));
    }
    let quantile = |fraction: &f64| {
        let wanted = fraction * total;
        let at = points.partition_point(|(_, count)| *count < wanted);
        match (at.checked_sub(1).map(|it| points[it]), points.get(at)) {
            (Some((from, before)), Some((to, after))) => {
                let step = (to - from) as f64 * (wanted - before) / (after - before);
                from + (step as u128).min(to - from)
            }
            (_, point) => point.map_or(u128::MAX, |(id, _)| *id),
        }
    };
    fractions.iter().map(quantile).collect()
}

impl CollectionSource {
    /// Divides all keys into at most `lanes` ranges with about equal numbers of objects, for `shares` processes. A
    /// tenant that was not counted is not read and not cut, and counts as an average one.
    pub(crate) async fn divide_into_even_ranges(
        &self,
        policy: &Policy,
        (lanes, shares): (u32, u32),
    ) -> Result<Vec<Bounds>> {
        let count_of = |tenant: &Tenant| match tenant.name() {
            Some(_) => self.counted.get(tenant).map(|count| *count as f64),
            None => Some(self.total as f64),
        };
        let average = (self.total as f64 / self.counted.len().max(1) as f64).max(1.0);
        let weight_of = |tenant: &Tenant| count_of(tenant).unwrap_or(average);
        let total: f64 = self.tenants.iter().map(weight_of).sum();
        let lane = total / f64::from(lanes);
        let share = total / f64::from(shares);
        let mut places = (1..lanes).map(|it| f64::from(it) * lane).peekable();
        let mut cuts = Vec::new();
        let mut before = 0.0;
        for tenant in &self.tenants {
            let weight = weight_of(tenant);
            let mut fractions = Vec::new();
            while let Some(place) = places.next_if(|it| *it <= before + weight && weight > 0.0) {
                fractions.push((place - before) / weight);
            }
            before += weight;
            let ids = match count_of(tenant).filter(|count| *count > (lane / 16.0).max(1.0)) {
                _ if fractions.is_empty() => continue,
                Some(count) => {
                    let pieces = self.sample_ranges(policy, tenant, count, share).await?;
                    quantiles(&pieces, &fractions)
                }
                None => vec![u128::MAX],
            };
            cuts.extend(ids.into_iter().map(|id| Key {
                tenant: tenant.clone(),
                id: ObjectId::from_u128(id),
            }));
        }
        Ok(Bounds::divide_all_keys_at(cuts))
    }

    /// Samples the ids of a tenant with `count` objects, and returns their ranges in order. `share` is the number of
    /// objects for one process.
    async fn sample_ranges(
        &self,
        policy: &Policy,
        tenant: &Tenant,
        count: f64,
        share: f64,
    ) -> Result<Vec<SampledRange>> {
        let sample = async |after: Option<u128>, until: u128| {
            let list = || {
                self.list_from_any_replica(
                    tenant,
                    after.map(ObjectId::from_u128),
                    IDS_PER_SAMPLE,
                    self.plan,
                )
            };
            let page = match policy.run("sample ids", list).await {
                // The share that meets the unreadable object reports it.
                Err(error) if super::may_mean_unreadable_object(&error) => return Ok(None),
                page => page?,
            };
            let after = after.map(|id| Key {
                tenant: tenant.clone(),
                id: ObjectId::from_u128(id),
            });
            super::check_page_follows_cursor(&page, after.as_ref())?;
            let ids: Vec<u128> = page.keys().map(|key| key.id.to_u128()).collect();
            let asked = IDS_PER_SAMPLE.min(self.cap.load(std::sync::atomic::Ordering::Relaxed));
            Ok::<_, crate::error::Error>(SampledRange::of(
                &ids,
                page.returned_count() >= asked as usize,
                until,
            ))
        };
        let mut pieces = Vec::from_iter(sample(None, u128::MAX).await?);
        // While applications write, the estimates may never agree with the count.
        for _ in 0..200 + 40 * (count / share) as usize {
            let Some(at) = next_range_to_halve(&pieces, count, share) else {
                break;
            };
            let middle = pieces[at].next_sample_start(count);
            let until = std::mem::replace(&mut pieces[at].until, middle);
            if let Some(next) = sample(Some(middle), until).await? {
                pieces.insert(at + 1, next);
            }
        }
        Ok(pieces)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use uuid::Uuid;

    use super::*;
    use crate::model::CollectionName;
    use crate::sandbox::{Activity, Sandbox, Settings, sample_definition};
    use crate::weaviate::{Client, ReadPlan, Role};

    /// The ratio of the largest share to the smallest, and the number of requests, for these ids of each tenant.
    async fn balance(tenants: &[(&str, Vec<u128>)], shares: u32) -> (f64, usize) {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        let store = sandbox.store();
        let mut definition = sample_definition("A");
        definition["multiTenancyConfig"] = serde_json::json!({"enabled": tenants.len() > 1});
        store.create(&definition).unwrap();
        store.fill("Sample", 1, 1, 1);
        let sample = store.object("Sample", "", store.dump("Sample")[0].id);
        let mut sample = Arc::unwrap_or_clone(sample.unwrap());
        sample.properties = "{}".into();

        let mut keys = Vec::new();
        for (tenant, ids) in tenants {
            if !tenant.is_empty() {
                store.add_tenant("A", tenant, Activity::Hot);
            }
            for id in ids {
                store.put("A", tenant, Uuid::from_u128(*id), Some(sample.clone()));
                let tenant = Tenant::named(tenant);
                let id = ObjectId::from_u128(*id);
                keys.push(Key { tenant, id });
            }
        }
        keys.sort();

        let counts = tenants
            .iter()
            .map(|(name, ids)| (Tenant::named(name), ids.len() as u64));
        let client = Arc::new(Client::new(&sandbox.connection(), Role::Source).unwrap());
        let names = counts.clone().map(|(tenant, _)| tenant).collect();
        let name = CollectionName::parse("A").unwrap();
        let source = CollectionSource::new(client, name, names, ReadPlan::KeysOverRest);
        let source = source.counted(counts);
        let policy = Policy::default();
        let ranges = source
            .divide_into_even_ranges(&policy, (shares, shares))
            .await
            .unwrap();

        let up_to = |end: &Option<Key>, open: usize| {
            end.as_ref()
                .map_or(open, |end| keys.partition_point(|key| key <= end))
        };
        let size = |range: &Bounds| match range {
            Bounds::Keys { after, until } => up_to(until, keys.len()) - up_to(after, 0),
            Bounds::Frames { .. } => 0,
        };
        let sizes: Vec<usize> = ranges.iter().map(size).collect();
        assert_eq!(
            (sizes.len(), sizes.iter().sum()),
            (shares as usize, keys.len())
        );

        let most = sizes.iter().max().unwrap();
        let least = sizes.iter().min().unwrap();
        (*most as f64 / *least as f64, sandbox.requests().len())
    }

    #[tokio::test]
    #[ignore = "thorough"]
    async fn shares_are_even_for_random_and_sequential_ids_and_for_skewed_tenants() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut any = |count: usize| Vec::from_iter((0..count).map(|_| random.u128(..)));
        let sequence = |first: u128, count: u128| Vec::from_iter(first..first + count);
        let names: Vec<String> = (0..200).map(|number| format!("t{number:03}")).collect();
        let mut skewed: Vec<_> = names.iter().map(|name| (name.as_str(), any(15))).collect();
        skewed[77].1 = any(27_000);
        let hidden = [any(15_000), sequence(u128::MAX / 3, 15_000)].concat();
        let bursts = (0..6).flat_map(|day| sequence(day << 100, 1_000 + 1_600 * day));
        for (what, tenants) in [
            ("random", vec![("", any(30_000))]),
            ("sequential", vec![("", sequence(1, 30_000))]),
            ("a sequence among random ids", vec![("", hidden)]),
            ("bursts", vec![("", bursts.collect())]),
            ("skewed", skewed),
        ] {
            for shares in [3, 100] {
                let (ratio, requests) = balance(&tenants, shares).await;
                assert!(ratio < 1.5, "{what}, {shares} shares: {ratio}");
                assert!(
                    requests < 200,
                    "{what}, {shares} shares: {requests} requests"
                );
            }
        }
    }
}
