//! Decides in which order a sync copies the changes of one window, so that a standby is usable wherever the sync stops.
//!
//! A write of an object erases its references, and its lists follow in the same batch. If a collection indexes null
//! states or times, an append would outdate those indexes, so its lists are written while their targets exist: after
//! the new ones are copied, and before the old ones are deleted. A new object may wait without its lists, because it has
//! nothing to lose. An object that the standby has must wait as a whole.
//!
//! A centroid is computed from the vectors that the standby has at that moment, so standbys with centroids come last.

use std::collections::BTreeSet;

use super::StandbyUpdater;
use super::objects::{Chosen, Turn};
use crate::commands::copy::sync::activation::Window;
use crate::error::Result;
use crate::model::{CollectionName, Key};

/// The standbys of a sync, divided by when their objects are copied.
struct Order<'g, 'a> {
    without_centroids: Vec<&'g StandbyUpdater<'a>>,
    with_centroids: Vec<&'g StandbyUpdater<'a>>,
    /// The collections with targets for which lists wait.
    awaited: BTreeSet<CollectionName>,
}

/// Applies the changes of one window to all standbys of the `group`.
pub(super) async fn sync_objects_in_window(
    group: &[StandbyUpdater<'_>],
    window: &Window,
) -> Result<()> {
    let order = Order::of(group)?;
    match order.apply_changes(window).await {
        // The deletions that have waited make room on a full server.
        Err(error) if error.is_object_limit() && !order.awaited.is_empty() => {
            order.delete_awaited_targets(window, Turn::Early).await?;
            order.apply_changes(window).await?;
        }
        outcome => outcome?,
    }
    copy_rejected_objects_again(group, window).await
}

impl<'g, 'a> Order<'g, 'a> {
    fn of(group: &'g [StandbyUpdater<'a>]) -> Result<Self> {
        let mut awaited = BTreeSet::new();
        for follower in group.iter().filter(|it| it.copier.postpones_references()) {
            awaited.extend(follower.standby.now.target.referred_collections()?);
        }
        let (with_centroids, without_centroids) =
            group.iter().partition(|it| it.has_centroid_vectors());
        Ok(Order {
            without_centroids,
            with_centroids: sort_by_centroid_sources(with_centroids)?,
            awaited,
        })
    }

    async fn apply_changes(&self, window: &Window) -> Result<()> {
        // First, every target that a list waits for comes to exist.
        for follower in &self.without_centroids {
            let (chosen, turn) = if follower.copier.postpones_references() {
                (Chosen::New, Turn::Early)
            } else {
                (Chosen::All, Turn::Final)
            };
            if !self.is_awaited(follower) {
                follower.delete_extra_objects(window, turn).await?;
            }
            follower.copy_changes(window, chosen, turn).await?;
        }
        for follower in self.with_centroids.iter().filter(|it| self.is_awaited(it)) {
            follower
                .copy_changes(window, Chosen::New, Turn::Provisional)
                .await?;
        }

        for follower in &self.without_centroids {
            if follower.copier.postpones_references() {
                let postponed = follower.rejected_keys_in(window);
                follower.copy_again(&postponed).await?;
                follower
                    .copy_changes(window, Chosen::Existing, Turn::Final)
                    .await?;
            }
        }
        self.delete_awaited_targets(window, Turn::Final).await?;

        for follower in &self.with_centroids {
            follower.delete_extra_objects(window, Turn::Final).await?;
            follower
                .copy_changes(window, Chosen::All, Turn::Final)
                .await?;
        }
        Ok(())
    }

    fn is_awaited(&self, follower: &StandbyUpdater<'_>) -> bool {
        self.awaited.contains(&follower.member.target.name)
    }

    async fn delete_awaited_targets(&self, window: &Window, turn: Turn) -> Result<()> {
        for follower in self
            .without_centroids
            .iter()
            .filter(|it| self.is_awaited(it))
        {
            follower.delete_extra_objects(window, turn).await?;
        }
        Ok(())
    }
}

/// Puts each standby after those from whose vectors its centroids are computed. Others keep their order, as do those in a
/// circle.
fn sort_by_centroid_sources<'g, 'a>(
    mut left: Vec<&'g StandbyUpdater<'a>>,
) -> Result<Vec<&'g StandbyUpdater<'a>>> {
    let mut sorted = Vec::new();
    while !left.is_empty() {
        let mut ready = 0;
        for (at, follower) in left.iter().enumerate() {
            let mut sources = centroid_sources(follower)?;
            sources.remove(&follower.member.target.name);
            if !left
                .iter()
                .any(|it| sources.contains(&it.member.target.name))
            {
                ready = at;
                break;
            }
        }
        sorted.push(left.remove(ready));
    }
    Ok(sorted)
}

/// The collections from whose vectors the centroids of a standby are computed.
fn centroid_sources(follower: &StandbyUpdater<'_>) -> Result<BTreeSet<CollectionName>> {
    let schema = &follower.standby.now.target;
    let used = schema.centroids()?.properties;
    let mut references = schema.references()?;
    references.retain(|it| used.contains(&it.name));
    Ok(references
        .iter()
        .flat_map(|it| it.targets())
        .cloned()
        .collect())
}

/// Copies the rejected objects of a window again for as long as they become fewer. An object may refer to one that was
/// copied after it, and tenants refuse a reference to a missing object.
async fn copy_rejected_objects_again(group: &[StandbyUpdater<'_>], window: &Window) -> Result<()> {
    let mut before = usize::MAX;
    loop {
        let rejected: Vec<Vec<Key>> = group.iter().map(|it| it.rejected_keys_in(window)).collect();
        let count = rejected.iter().map(Vec::len).sum();
        if count >= std::mem::replace(&mut before, count) {
            return Ok(());
        }
        for (follower, keys) in group.iter().zip(rejected) {
            follower.copy_again(&keys).await?;
        }
    }
}
