//! Measures recall@10: the share of the true nearest neighbours that the searches of a restored collection find.
//!
//! Two builds of an index differ, so the truth is computed from the archive. A first pass samples the vectors to search
//! with, then the server searches, and one more pass finds the exact neighbours of all searches. Memory depends only on
//! the number of searches. Both passes and the searches continue where an earlier attempt has stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::archive::ArchiveSource;
use crate::archive::encryption::keyring;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::drill::neighbours::{Distance, Distances, NEIGHBOURS, Search};
use crate::commands::restore::drill::sample::{Sample, SampledVector};
use crate::commands::restore::facts::MemberFacts;
use crate::error::Result;
use crate::listing::archive_scan::ArchiveScan;
use crate::model::{Key, ObjectId};
use crate::pipe::Page;
use crate::receiver::TargetFacts;
use crate::weaviate::{self, CollectionIndexSettings, Embedding, IndexQuery, ObjectEmbeddings};

/// The recall of one vector index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Recall {
    /// The name of the vector; empty for the vector without a name.
    pub vector: String,
    pub distance: String,
    /// The share of the true neighbours that the searches have found, from 0 to 1.
    pub recall: f64,
    /// The objects whose vectors were searched with, as `ID` or `ID/TENANT`.
    pub searched: Vec<String>,
}

impl fmt::Display for Recall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vector.as_str() {
            "" => write!(f, "recall@10 is {:.3}", self.recall),
            name => write!(f, "recall@10 of vector `{name}` is {:.3}", self.recall),
        }
    }
}

/// The sample and the searches with which the recall of one vector index is measured.
struct RecallSample {
    distance: Distance,
    distance_name: String,
    sample: Sample,
    searches: Vec<Search>,
}

/// The sample and the searches for each vector index of a collection, by the name of its vector.
type IndexesByName = BTreeMap<String, RecallSample>;

impl RecallSample {
    /// The recall of this index, whose name is `vector`, or `None` if no sampled object has a neighbour.
    fn into_recall(self, vector: String) -> Option<Recall> {
        let expected: usize = self.searches.iter().map(Search::true_neighbour_count).sum();
        let hits: usize = self
            .searches
            .iter()
            .map(Search::count_found_neighbours)
            .sum();
        (expected > 0).then(|| Recall {
            vector,
            distance: self.distance_name,
            recall: hits as f64 / expected as f64,
            searched: self.searches.iter().map(|it| it.key.to_string()).collect(),
        })
    }
}

/// The recall of each vector index of the collection that `member` has restored.
pub(super) async fn measure_recall(
    member: &CollectionRestore<'_>,
    facts: &MemberFacts,
) -> Result<Vec<Recall>> {
    let source = member.open_archive_source(facts).await?;
    let mut indexes = BTreeMap::new();
    for index in CollectionIndexSettings::of(&facts.result_of_create_stage()?.definition)?.vectors {
        let vector = index.name;
        let distance_name = index.distance;
        let Some(distance) = Distance::from_name(&distance_name) else {
            member.session.warn(&format!(
                "recall is not measured for the unknown distance `{distance_name}`"
            ));
            continue;
        };
        let index = RecallSample {
            distance,
            distance_name,
            sample: Sample::default(),
            searches: Vec::new(),
        };
        indexes.insert(vector, index);
    }
    if !indexes.is_empty() {
        sample_archive_vectors(member, &source, &mut indexes).await?;
        reread_sampled_vectors(member, facts, &mut indexes).await?;
        indexes.retain(|_, index| !index.sample.is_empty());
    }
    if !indexes.is_empty() {
        send_searches(member, facts, &mut indexes).await?;
        find_true_neighbours(member, &source, &mut indexes).await?;
    }
    let recalls = indexes
        .into_iter()
        .filter_map(|(name, it)| it.into_recall(name));
    Ok(recalls.collect())
}

/// Reads the archive, and offers each vector to the sample of its index.
async fn sample_archive_vectors(
    member: &CollectionRestore<'_>,
    source: &ArchiveSource,
    indexes: &mut IndexesByName,
) -> Result<()> {
    let progress = member.open_archive_scan_progress("sample")?;
    let progress = progress.with_basis(&Vec::from_iter(indexes.keys()))?;
    let add = |step: Vec<Vec<SampledVector>>| {
        for (index, recorded) in indexes.values_mut().zip(step) {
            index.sample.add_recorded_vectors(recorded);
        }
    };
    let mut scan = ArchiveScan::resume(&member.session.context().policy, source, &progress, add)?;
    // The folder of a job is not encrypted, so it must not get the vectors of an archive that is.
    let with_numbers = !keyring::has_user_secrets();
    while let Some(page) = scan.next().await? {
        for_each_vector(&page, indexes, |index, key, it| {
            index.sample.consider_vector(key, it)
        })?;
        if scan.is_step_due() {
            let new = indexes
                .values_mut()
                .map(|it| it.sample.take_newly_sampled_vectors(with_numbers));
            scan.record_step(&Vec::from_iter(new))?;
        }
        member.session.stop.check()?;
    }
    Ok(())
}

/// Reads from the archive the sampled vectors of which earlier attempts have recorded only the keys. Only the units of
/// the archive that hold these vectors are read.
async fn reread_sampled_vectors(
    member: &CollectionRestore<'_>,
    facts: &MemberFacts,
    indexes: &mut IndexesByName,
) -> Result<()> {
    let mut lacking = BTreeSet::new();
    for index in indexes.values() {
        lacking.extend(index.sample.keys_to_reread().cloned());
    }
    if lacking.is_empty() {
        return Ok(());
    }
    let source = member.source_of_objects(facts, lacking)?;
    let mut scan =
        ArchiveScan::without_recording_progress(&member.session.context().policy, &source)?;
    while let Some(page) = scan.next().await? {
        for_each_vector(&page, indexes, |index, key, it| {
            index.sample.consider_vector(key, it)
        })?;
        member.session.stop.check()?;
    }
    Ok(())
}

/// Searches the server with each sampled vector, and stores the answers in `indexes`. Searches that earlier attempts
/// have recorded are not sent again.
async fn send_searches(
    member: &CollectionRestore<'_>,
    facts: &MemberFacts,
    indexes: &mut IndexesByName,
) -> Result<()> {
    let session = member.session;
    let target = &member.target;
    let taken = facts.selected_archive_part()?;
    let collection = facts.result_of_create_stage()?.definition.name()?;
    let policy = session.context().policy;
    let progress = target.open_stage_progress("recall", taken.expected, taken.tenants.len());
    let progress = progress.await?;
    let mut earlier = BTreeMap::<(String, Key), Vec<ObjectId>>::new();
    progress.for_each_valid_step(|_, (search, found)| drop(earlier.insert(search, found)))?;
    for (vector, index) in indexes {
        for (key, mut query) in std::mem::take(&mut index.sample).into_vectors() {
            session.stop.check()?;
            index.distance.normalise_query(&mut query);
            let request = IndexQuery {
                collection: &collection,
                tenant: &key.tenant,
                index: &weaviate::Index::Vector(vector.clone()),
                near: &query,
                among: &[],
                with_distances: false,
                limit: NEIGHBOURS as u32 + 1,
            };
            let found = match earlier.remove(&(vector.clone(), key.clone())) {
                Some(found) => found,
                None => {
                    let search = policy.run("search", || target.client.indexes().search(request));
                    let tenant = std::slice::from_ref(&key.tenant);
                    let hits = target
                        .with_tenants_active_until_done(tenant, search)
                        .await?;
                    let found = Vec::from_iter(hits.iter().map(|hit| hit.id));
                    progress.record_finished_tenants(tenant, &((vector, &key), &found))?;
                    found
                }
            };
            let search = Search::new(key, query, index.distance, &found);
            index.searches.push(search);
        }
    }
    Ok(())
}

/// Finds the exact nearest neighbours for all searches, by comparing every vector of the archive with the queries of
/// its index. The read starts again if the server's answers differ from those of an earlier attempt, because the
/// distances of the found objects are computed during the same read.
async fn find_true_neighbours(
    member: &CollectionRestore<'_>,
    source: &ArchiveSource,
    indexes: &mut IndexesByName,
) -> Result<()> {
    let mut answers = Vec::new();
    for (vector, index) in indexes.iter() {
        answers.extend(
            index
                .searches
                .iter()
                .map(|it| (vector, &it.key, it.found_ids())),
        );
    }
    let progress = member
        .open_archive_scan_progress("neighbours")?
        .with_basis(&answers)?;
    let add = |step: Vec<Option<Distances>>| {
        for (search, change) in searches_of_all_indexes(indexes).into_iter().zip(step) {
            if let Some(distances) = change {
                search.restore_recorded_distances(distances);
            }
        }
    };
    let mut scan = ArchiveScan::resume(&member.session.context().policy, source, &progress, add)?;
    while let Some(page) = scan.next().await? {
        for_each_vector(&page, indexes, |index, key, vector| {
            index.distance.normalise_stored_vector(vector);
            for search in &mut index.searches {
                search.consider_neighbour(key, vector);
            }
        })?;
        if scan.is_step_due() {
            let changes = searches_of_all_indexes(indexes)
                .into_iter()
                .map(Search::take_changed_distances);
            scan.record_step(&Vec::from_iter(changes))?;
        }
        member.session.stop.check()?;
    }
    Ok(())
}

/// The searches of all vector indexes, in one list.
fn searches_of_all_indexes(indexes: &mut IndexesByName) -> Vec<&mut Search> {
    indexes
        .values_mut()
        .flat_map(|it| &mut it.searches)
        .collect()
}

/// Calls `take` with every vector of `page` and the entry of `indexes` that it belongs to.
fn for_each_vector(
    page: &Page,
    indexes: &mut IndexesByName,
    take: fn(&mut RecallSample, &Key, &mut Embedding),
) -> Result<()> {
    for ObjectEmbeddings { key, values, .. } in ObjectEmbeddings::of(&*page.objects, &[])? {
        for (of, mut vector) in values {
            if let weaviate::Index::Vector(name) = of
                && let Some(index) = indexes.get_mut(&name)
            {
                take(index, &key, &mut vector);
            }
        }
    }
    Ok(())
}
