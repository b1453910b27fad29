//! The quantizers that learn from the stored vectors: PQ, SQ and centred RQ in an HNSW index.
//!
//! Without `ASYNC_INDEXING`, only an update of the definition trains them. Any update does, for good, in every loaded shard
//! that has a vector. Before 1.40, the shard is read-only meanwhile. Later versions show only the end of a training,
//! and a further update holds up all changes of any schema until then. With `ASYNC_INDEXING`, the server trains at
//! `trainingLimit`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::error::Result;
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::client::Client;
use crate::weaviate::index::kinds::{CollectionIndexSettings, Index, TrainableQuantizer};
use crate::weaviate::index::points::ObjectEmbeddings;
use crate::weaviate::index::state::ShardIndexes;

/// The number of objects in a page of the sample from which a training is estimated.
const SAMPLE_PAGE_OBJECTS: u32 = 32;
/// The sample ends after this many objects for each vector that a training needs.
const SAMPLED_OBJECTS_PER_NEEDED_VECTOR: u64 = 4;
/// The time that a training may take for each number in its vectors. PQ is the slowest, and needs about a quarter of
/// this on two cores.
const TRAINING_TIME_PER_NUMBER: Duration = Duration::from_micros(25);
/// The longest time for which a training that the server does not show is assumed to be under way.
const MAX_HIDDEN_TRAINING_TIME: Duration = Duration::from_secs(10 * 60);

/// The quantizers of one collection that need training.
#[derive(Clone, Debug)]
pub(crate) struct TrainableQuantizers {
    /// The quantizers that need training, by the name of their vector.
    learners: BTreeMap<String, TrainableQuantizer>,
    /// The number of vectors with a quantizer of any kind.
    quantized: usize,
    /// The number of shards that hold one tenant.
    shards: u64,
    has_tenants: bool,
}

impl TrainableQuantizers {
    /// The quantizers in a definition; `None` if none needs training.
    pub fn of(definition: &Definition) -> Result<Option<Self>> {
        let CollectionIndexSettings {
            vectors, shards, ..
        } = CollectionIndexSettings::of(definition)?;
        let quantizers = TrainableQuantizers {
            quantized: vectors.iter().filter(|it| it.is_quantized).count(),
            learners: vectors
                .into_iter()
                .filter_map(|it| Some((it.name, it.learner?)))
                .collect(),
            shards: shards.into(),
            has_tenants: definition.has_tenants()?,
        };
        Ok((!quantizers.learners.is_empty()).then_some(quantizers))
    }

    /// The names of the quantizers for a message, such as `PQ and SQ`.
    pub fn names(&self) -> String {
        let names = BTreeSet::from_iter(self.learners.values().map(|it| it.name));
        Vec::from_iter(names).join(" and ")
    }

    /// True if both have the same kinds of quantizers.
    pub fn has_same_kinds(&self, other: &TrainableQuantizers) -> bool {
        self.names() == other.names()
    }

    /// The number of objects that a tenant needs for each of its shards to have about `trainingLimit`.
    pub fn objects_for_full_training(&self) -> u64 {
        self.total_over_shards(|it| it.limit)
            .max(self.min_objects_for_training())
    }

    /// The minimum number of objects in a tenant. With fewer, a training fails.
    pub fn min_objects_for_training(&self) -> u64 {
        self.total_over_shards(|it| it.least)
    }

    fn total_over_shards(&self, number: fn(&TrainableQuantizer) -> u64) -> u64 {
        let most = self.learners.values().map(number).max();
        most.unwrap_or(0).max(1).saturating_mul(self.shards)
    }

    /// How long the training of `tenant` may run without any sign of it, if the server learns from this many `objects`
    /// in all tenants. Zero if the server shows its trainings, or if the tenant's first objects have too few vectors.
    pub async fn hidden_training_time(
        &self,
        client: &Client,
        collection: &CollectionName,
        tenant: &Tenant,
        objects: u64,
    ) -> Result<Duration> {
        if !Capability::TrainingWhileWritable.is_in(client.version()) {
            return Ok(Duration::ZERO);
        }
        let needed = self.min_objects_for_training();
        let mut request = PageRequest {
            collection,
            tenant,
            after: None,
            limit: SAMPLE_PAGE_OBJECTS,
        };
        let mut sampled = 0;
        let mut with_vector = 0;
        let mut numbers = 0;

        while with_vector < needed {
            let page = ObjectEmbeddings::of(&client.list_page(&request, true).await?, &[])?;
            for object in &page {
                let own = self.numbers_to_learn_from(object);
                sampled += 1;
                with_vector += u64::from(own > 0);
                numbers += own;
            }
            request.after = page.last().map(|it| it.key.id);
            let is_last = page.len() < SAMPLE_PAGE_OBJECTS as usize
                || sampled / SAMPLED_OBJECTS_PER_NEEDED_VECTOR >= needed;
            if is_last && with_vector < needed {
                return Ok(Duration::ZERO);
            }
        }

        let numbers = objects.saturating_mul(numbers.div_ceil(sampled.max(1)));
        Ok(TRAINING_TIME_PER_NUMBER
            .saturating_mul(u32::try_from(numbers).unwrap_or(u32::MAX))
            .min(MAX_HIDDEN_TRAINING_TIME))
    }

    /// How many numbers an object has in the vectors whose quantizers need training.
    fn numbers_to_learn_from(&self, object: &ObjectEmbeddings) -> u64 {
        let is_learnt = |index: &Index| matches!(index, Index::Vector(name) if self.learners.contains_key(name));
        let vectors = object.values.iter().filter(|(index, _)| is_learnt(index));
        vectors.map(|(_, vector)| vector.numbers.len() as u64).sum()
    }

    /// The tenant of a shard.
    pub fn tenant_of(&self, shard: &ShardIndexes) -> Tenant {
        if self.has_tenants {
            Tenant::named(&shard.name)
        } else {
            Tenant::NONE
        }
    }

    /// Whether the quantizer of each tenant is trained. A tenant is left out unless its loaded shards agree and give a
    /// clear answer: a shard has one flag `compressed` for all its vectors.
    pub fn training_state_by_tenant(&self, shards: &[ShardIndexes]) -> BTreeMap<Tenant, bool> {
        let mut states = self.compressed_flags_by_tenant(shards);
        states.retain(|_, is_compressed| !*is_compressed || self.quantized == 1);
        states
    }

    /// The tenants whose quantizers an update of the definition has trained; an update trains all vectors at once.
    /// `None` if the shards' flag `compressed` does not show that, because another quantizer sets it from the start.
    pub fn tenants_trained_by_update(&self, shards: &[ShardIndexes]) -> Option<BTreeSet<Tenant>> {
        let trained = self
            .compressed_flags_by_tenant(shards)
            .into_iter()
            .filter(|(_, is_trained)| *is_trained);
        (self.quantized == self.learners.len()).then(|| trained.map(|(tenant, _)| tenant).collect())
    }

    fn compressed_flags_by_tenant(&self, shards: &[ShardIndexes]) -> BTreeMap<Tenant, bool> {
        let mut flags = BTreeMap::new();
        for shard in shards.iter().filter(|it| it.is_loaded()) {
            let own = Some(shard.compressed);
            let flag = flags.entry(self.tenant_of(shard)).or_insert(own);
            *flag = flag.filter(|it| *it == shard.compressed);
        }
        let agreed = flags.into_iter();
        agreed
            .filter_map(|(tenant, flag)| Some((tenant, flag?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn with(kinds: &[&str]) -> Option<TrainableQuantizers> {
        let vector = |kind: &&str| json!({"vectorIndexConfig": {*kind: {"enabled": true}}});
        let named = kinds.iter().enumerate();
        let vectors = Value::from_iter(named.map(|(at, it)| (format!("v{at}"), vector(it))));
        let definition = json!({"class": "A", "vectorConfig": vectors});
        TrainableQuantizers::of(&Definition::parse(definition.to_string()).unwrap()).unwrap()
    }

    #[test]
    fn rq_needs_training_only_with_centering() {
        for (rq, limit) in [
            (json!({"enabled": true, "centering": true}), Some(10_000)),
            (
                json!({"enabled": true, "centering": true, "trainingLimit": 500}),
                Some(500),
            ),
            (
                json!({"enabled": true, "centering": false, "trainingLimit": 500}),
                None,
            ),
            (json!({"enabled": false, "centering": true}), None),
        ] {
            let definition =
                json!({"class": "A", "vectorIndexType": "hnsw", "vectorIndexConfig": {"rq": rq}});
            let definition = Definition::parse(definition.to_string()).unwrap();
            let quantizers = TrainableQuantizers::of(&definition).unwrap();
            assert_eq!(
                quantizers.map(|it| it.objects_for_full_training()),
                limit,
                "{rq}"
            );
        }
    }

    #[test]
    fn the_flag_of_a_shard_counts_only_where_it_can_have_one_meaning() {
        assert!(with(&["bq", "rq"]).is_none());
        let on = json!({"compressed": true});
        let off = json!({"compressed": false});
        let asleep = json!({"compressed": false, "loaded": false});
        for (kinds, shards, state, is_updated) in [
            (&["sq"][..], json!([on, on]), Some(true), Some(true)),
            (&["sq"], json!([on, asleep]), Some(true), Some(true)),
            (&["sq"], json!([off]), Some(false), Some(false)),
            (&["sq"], json!([on, off, on]), None, Some(false)),
            (&["sq"], json!([asleep]), None, Some(false)),
            (&["sq", "pq"], json!([on]), None, Some(true)),
            (&["sq", "pq"], json!([off]), Some(false), Some(false)),
            (&["sq", "bq"], json!([on]), None, None),
        ] {
            let quantizers = with(kinds).unwrap();
            let case = format!("{kinds:?} {shards}");
            let shards: Vec<ShardIndexes> = serde_json::from_value(shards).unwrap();
            let found = quantizers
                .training_state_by_tenant(&shards)
                .get(&Tenant::NONE)
                .copied();
            assert_eq!(found, state, "{case}");
            let updated = quantizers.tenants_trained_by_update(&shards);
            assert_eq!(updated.map(|it| !it.is_empty()), is_updated, "{case}");
        }
    }
}
