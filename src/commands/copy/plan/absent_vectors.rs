//! Finds the vectors that a merging copy erases because the objects of its source have none.
//!
//! An archive lists its vectors, but a collection must be read. The plan starts again after each interruption, so it
//! reads only a sample.

use std::collections::BTreeSet;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::listing::pages::Pages;
use crate::commands::receiver::{possible_source_vector_names, vector_names};
use crate::commands::session::Session;
use crate::commands::session::estimate::SAMPLED_TENANTS;
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::model::Definition;
use crate::pipe::{Budget, Source};
use crate::weaviate::{Index, ObjectEmbeddings, dropped_vectors};

/// The number of objects after which a vector that none of them has counts as absent from the source.
const SAMPLED_OBJECTS: u32 = 1_000;
const SAMPLE_PAGE: Budget = Budget::of(SAMPLED_OBJECTS, 4 << 20);

/// The vectors of the target that the source defines, each with the names that it may have there.
type NamesInSource = Vec<(String, Vec<String>)>;

/// What the first objects of the source have shown.
#[derive(Default)]
struct VectorSample {
    objects: u64,
    /// The names of the vectors that some object has.
    names: BTreeSet<String>,
}

impl VectorSample {
    fn has_any(&self, names: &[String]) -> bool {
        names.iter().any(|name| self.names.contains(name))
    }
}

impl CollectionPlan {
    /// Returns the vectors that the merge may erase because the source defines them and its objects have none, each with
    /// words for those objects. Also adds a caution if the source has no vector at all.
    pub async fn find_vectors_absent_from_objects(
        &mut self,
        session: &Session,
    ) -> Result<Vec<(String, String)>> {
        let rules = self.target.rules;
        let Some(there) = self.target.schema_to_merge_into() else {
            return Ok(Vec::new());
        };
        if !rules.may_overwrite_existing() || !rules.with_vectors || self.is_standby {
            return Ok(Vec::new());
        }

        let mut wanted = self.vectors_to_take_from_source(there)?;
        let sample = self.sample_vectors(&wanted).await?;
        wanted.retain(|(_, names)| !sample.has_any(names));
        if sample.objects == 0
            || wanted.is_empty()
            || !self.target.collection_may_hold_objects(session).await?
        {
            return Ok(Vec::new());
        }

        let mut objects = counted(sample.objects, "object");
        let mut place = rules.words.origin.to_owned();
        if sample.objects < self.seen.count || !self.seen.to_activate.is_empty() {
            objects = format!("at least {objects}");
            place += &format!(", judging by the first {}", grouped(sample.objects));
        }
        if sample.names.is_empty() {
            let caution = self.target.no_vectors_warning(there, &place)?;
            self.target.cautions.extend(caution);
        }
        let absent = wanted.into_iter();
        Ok(absent
            .map(|(vector, _)| (vector, objects.clone()))
            .collect())
    }

    /// The vectors of the existing collection (`there`) that the source defines, and that the target does not compute.
    fn vectors_to_take_from_source(&self, there: &Definition) -> Result<NamesInSource> {
        let defined = vector_names(&self.ends.found.definition)?;
        let computed = there.computed_vectors()?;
        let dropped = dropped_vectors(there)?;
        let mut all = Vec::new();
        for vector in vector_names(there)? {
            let names = possible_source_vector_names(there, &vector)?;
            let is_defined = names.iter().any(|name| defined.contains(name));
            if is_defined && !computed.contains(&vector) && !dropped.contains(&vector) {
                all.push((vector, names));
            }
        }
        Ok(all)
    }

    /// Reads the first objects of the source's active tenants, until it has seen each `wanted` vector.
    async fn sample_vectors(&self, wanted: &NamesInSource) -> Result<VectorSample> {
        let live = &self.seen.live;
        let tenants = self.seen.filled.iter().take(SAMPLED_TENANTS).cloned();
        let source = live.new_object_source(self.seen.fields, tenants);
        let doing = "read objects";
        let mut pages = Pages::new(&live.policy, doing, &source, source.lanes(), SAMPLE_PAGE);

        let mut sample = VectorSample::default();
        while sample.objects < SAMPLED_OBJECTS.into()
            && !wanted.iter().all(|(_, names)| sample.has_any(names))
            && let Some(page) = pages.next().await?
        {
            for object in ObjectEmbeddings::of(&*page.objects, &[])? {
                sample.objects += 1;
                for index in object.values.into_keys() {
                    if let Index::Vector(name) = index {
                        sample.names.insert(name);
                    }
                }
            }
        }
        Ok(sample)
    }
}
