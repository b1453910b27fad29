//! Copies the objects of standbys whose centroids are computed from each other, as in a tree of folders.
//!
//! No order of the collections gets such centroids right. So the objects are copied in rounds, each after the changed
//! objects from which its centroid is computed. That fails for objects that refer to each other in a circle. They come
//! last, and count as rejected unless they get the centroids that they have in the source.

use std::collections::BTreeSet;

use serde_json::Value;

use super::StandbyUpdater;
use super::objects::{Chosen, Turn};
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::sync::activation::Window;
use crate::commands::copy::sync::record::Appender;
use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::{Version, Versions};
use crate::model::{Beacon, CollectionName, Definition, Key, ObjectId};
use crate::receiver::HashedContent;

/// The most rounds of one sync. Each reads all waiting objects, so the next sync continues with a longer chain.
const MAX_ROUNDS: usize = 64;

/// The reason that is reported for an object whose centroid could not be computed after those of its targets.
const CENTROID_DIFFERS: &str = "its centroid differs, because it depends on a circle or a long chain of \
    other centroids; a standby with --vectorizer none keeps such vectors exactly";

/// The standbys whose centroids depend on each other, with their changed objects in one window.
pub(super) struct CentroidCircle<'g, 'a> {
    members: Vec<CircleMember<'g, 'a>>,
}

struct CircleMember<'g, 'a> {
    follower: &'g StandbyUpdater<'a>,
    /// The changed objects that may not have their final vectors yet.
    waiting: Versions,
}

impl<'g, 'a> CentroidCircle<'g, 'a> {
    /// Creates the circle of these standbys, in which all changed objects of the window wait.
    pub async fn with_changes_in(
        followers: &[&'g StandbyUpdater<'a>],
        window: &Window,
    ) -> Result<Self> {
        let mut members = Vec::new();
        for &follower in followers {
            let waiting = follower.standby.record.create_temporary_key_file()?;
            let mut appender = Appender::for_file(&waiting);
            let mut changed = window.reader_of(&follower.scan.changed);
            while let Some((key, version)) = changed.next().await? {
                appender.push(key, version)?;
            }
            appender.flush()?;
            members.push(CircleMember { follower, waiting });
        }
        Ok(CentroidCircle { members })
    }

    /// Copies each waiting object after the targets of its centroid, and at last those for which that is impossible.
    /// Only the latter still wait afterwards, together with the rejected ones.
    pub async fn copy_targets_first(&self) -> Result<()> {
        for _ in 0..MAX_ROUNDS {
            let mut finished = 0;
            for member in &self.members {
                finished += self.copy_ready_objects(member).await?;
            }
            if finished == 0 {
                break;
            }
        }

        for CircleMember { follower, waiting } in &self.members {
            let mut left = waiting.reader_for_range(None, None);
            while let Some(keys) = follower.next_key_batch(&mut left, Chosen::All).await? {
                follower.copy_or_delete(&keys, Turn::Final).await?;
            }
        }
        Ok(())
    }

    /// Copies the waiting objects of one standby whose targets have their final vectors. Returns the number of those
    /// that no longer wait.
    async fn copy_ready_objects(&self, member: &CircleMember<'_, '_>) -> Result<usize> {
        let follower = member.follower;
        let mut finished = 0;
        let mut waiting = member.waiting.reader_for_range(None, None);
        while let Some(keys) = follower.next_key_batch(&mut waiting, Chosen::All).await? {
            let mut blocked = BTreeSet::new();
            for (key, content) in follower.read_unequal_objects(&keys).await? {
                if self.has_waiting_target(follower, &key, &content)? {
                    blocked.insert(key);
                }
            }
            let mut ready = keys;
            ready.retain(|key| !blocked.contains(key));
            if ready.is_empty() {
                continue;
            }

            follower.copy_or_delete(&ready, Turn::Final).await?;
            ready.retain(|key| !follower.rejected.lock().contains_key(key));
            member
                .waiting
                .set_version_of_keys(&ready, Version::Deleted)?;
            finished += ready.len();
        }
        Ok(finished)
    }

    /// True if the centroid of the object with this `key` and `content` is computed from an object that waits.
    fn has_waiting_target(
        &self,
        follower: &StandbyUpdater<'_>,
        key: &Key,
        content: &HashedContent,
    ) -> Result<bool> {
        let used = &follower.copier.comparison.target.shape.centroids.properties;
        let lists = content.reference_json_by_property();
        let references = used
            .iter()
            .filter_map(|name| serde_json::from_str::<Vec<Value>>(lists.get(name)?).ok())
            .flatten();
        let references = Vec::from_iter(references);
        let beacons = references
            .iter()
            .filter_map(|it| Beacon::parse(it["beacon"].as_str()?));
        let beacons = Vec::from_iter(beacons);

        for member in &self.members {
            let name = member.follower.member.request.collection.as_str();
            let ids = beacons
                .iter()
                .filter(|it| it.collection.is_none_or(|collection| collection == name))
                .filter_map(|it| ObjectId::parse(it.id).ok());
            let targets = Vec::from_iter(ids.map(|id| Key::of(id).in_tenant(&key.tenant)));
            if !member.waiting.keys_with_version(&targets)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Rejects the objects that still wait and whose centroids differ from those in the source, so that the next sync
    /// compares them again.
    pub async fn reject_differing_centroids(&self) -> Result<()> {
        for CircleMember { follower, waiting } in &self.members {
            let standby = &follower.standby;
            let mut left = waiting.reader_for_range(None, None);
            while let Some(keys) = follower.next_key_batch(&mut left, Chosen::All).await? {
                let mut copied = standby.record.source.reader_for_keys(&keys);
                let mut differing = Vec::new();
                for (key, content) in follower.read_unequal_objects(&keys).await? {
                    // Any other version is not the one that this sync has copied in full.
                    let version = copied.version_of_key(&key)?;
                    if version.is_none_or(|it| it == Version::Updated(content.times.updated)) {
                        differing.push(key);
                    }
                }

                standby
                    .record
                    .source
                    .set_version_of_keys(&differing, Version::Deleted)?;
                let reject = |key| (key, CENTROID_DIFFERS.to_owned());
                follower
                    .rejected
                    .lock()
                    .extend(differing.into_iter().map(reject));
            }
        }
        Ok(())
    }
}

impl StandbyUpdater<'_> {
    /// Reads the objects with these sorted keys from both ends. Returns in order those that the standby lacks or has
    /// with other contents or another centroid, each with its contents in the source.
    async fn read_unequal_objects(&self, keys: &[Key]) -> Result<Vec<(Key, HashedContent)>> {
        self.member.session.stop.check()?;
        let comparison = &self.copier.comparison;
        let page = comparison
            .source
            .read_objects_tolerating_unreadable(keys)
            .await?;
        let mut ours = self.standby.hash_page(&comparison.source, &page)?;
        let theirs = self.standby.read_content_hashes(comparison, keys).await?;
        let unequal = keys.iter().filter_map(|key| {
            let content = ours.remove(key)?;
            let is_equal = theirs
                .get(key)
                .is_some_and(|it| content.equals_existing_object(it));
            (!is_equal).then(|| (key.clone(), content))
        });
        Ok(unequal.collect())
    }
}

/// Returns the collections from whose vectors the centroids of a collection with this schema are computed.
pub(super) fn centroid_sources(schema: &Definition) -> Result<BTreeSet<CollectionName>> {
    let used = schema.centroids()?.properties;
    let mut references = schema.references()?;
    references.retain(|it| used.contains(&it.name));
    Ok(references
        .iter()
        .flat_map(|it| it.targets())
        .cloned()
        .collect())
}

/// True if the centroids in the target of `member` are computed from a target of the `group` that has centroids too.
pub(in crate::commands::copy::sync) fn has_centroids_of_centroids(
    member: &CollectionCopy<'_>,
    group: &[&CollectionCopy<'_>],
) -> Result<bool> {
    let sources = centroid_sources(&member.target.definition)?;
    for source in group.iter().filter(|it| sources.contains(&it.target.name)) {
        if !source.target.definition.centroids()?.vectors.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
