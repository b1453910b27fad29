//! Decides in which order a sync copies the changes of one window, so that a standby is usable wherever the sync stops.
//!
//! The server overwrites an object together with its references only while their targets exist. So the objects that the
//! standby has are written after the new ones are copied, and before the old ones are deleted. A new object may wait
//! without its lists, because it has nothing to lose.
//!
//! A centroid is computed from the vectors that the standby has at that moment, so standbys with centroids come last.

use std::collections::BTreeSet;

use super::StandbyUpdater;
use super::centroids::{CentroidCircle, centroid_sources};
use super::objects::{Chosen, Turn};
use crate::commands::copy::sync::activation::Window;
use crate::error::Result;
use crate::model::{CollectionName, Key};

/// The standbys of a sync, divided by when their objects are copied.
struct Order<'g, 'a> {
    /// Those without references come first, because their objects never wait.
    without_centroids: Vec<&'g StandbyUpdater<'a>>,
    /// Each comes after those from whose vectors its centroids are computed.
    with_centroids: Vec<&'g StandbyUpdater<'a>>,
    /// Those with centroids that have no such order, because a circle of references leads to them.
    circular: Vec<&'g StandbyUpdater<'a>>,
    /// The collections to which a standby refers.
    awaited: BTreeSet<CollectionName>,
}

/// Applies the changes of one window to all standbys of the `group`.
pub(super) async fn sync_objects_in_window(
    group: &[StandbyUpdater<'_>],
    window: &Window,
) -> Result<()> {
    let order = Order::of(group)?;
    let circle = match order.apply_changes(window).await {
        // The deletions that have waited make room on a full server.
        Err(error) if error.is_object_limit() && !order.awaited.is_empty() => {
            order.delete_awaited_targets(window, Turn::Early).await?;
            order.apply_changes(window).await?
        }
        outcome => outcome?,
    };
    copy_rejected_objects_again(group, window).await?;
    Box::pin(circle.reject_differing_centroids()).await
}

impl<'g, 'a> Order<'g, 'a> {
    fn of(group: &'g [StandbyUpdater<'a>]) -> Result<Self> {
        let mut awaited = BTreeSet::new();
        for follower in group.iter().filter(|it| it.copier.writes_references()) {
            awaited.extend(follower.standby.now.target.referred_collections()?);
        }
        let (mut circular, mut without_centroids): (Vec<_>, Vec<_>) = group
            .iter()
            .partition(|it| it.copier.has_centroid_vectors());
        without_centroids.sort_by_key(|it| it.copier.writes_references());

        let mut with_centroids = Vec::new();
        while let Some(at) = first_with_final_sources(&circular)? {
            with_centroids.push(circular.remove(at));
        }
        Ok(Order {
            without_centroids,
            with_centroids,
            circular,
            awaited,
        })
    }

    /// Copies and deletes the objects of a window. Returns the circle with the centroids that have yet to be checked.
    async fn apply_changes(&self, window: &Window) -> Result<CentroidCircle<'g, 'a>> {
        // First, every target that a list waits for comes to exist.
        for follower in &self.without_centroids {
            let (chosen, turn) = if follower.copier.writes_references() {
                (Chosen::New, Turn::Early)
            } else {
                (Chosen::All, Turn::Final)
            };
            if !self.is_awaited(follower) {
                follower.delete_extra_objects(window, turn).await?;
            }
            follower.copy_changes(window, chosen, turn).await?;
        }
        for follower in self.with_centroids.iter().chain(&self.circular) {
            if self.is_awaited(follower) {
                follower
                    .copy_changes(window, Chosen::New, Turn::Provisional)
                    .await?;
            } else {
                follower.delete_extra_objects(window, Turn::Early).await?;
            }
        }

        for follower in &self.without_centroids {
            if follower.copier.writes_references() {
                follower.copy_postponed_objects(window).await?;
                follower
                    .copy_changes(window, Chosen::Existing, Turn::Final)
                    .await?;
            }
        }
        for follower in &self.with_centroids {
            follower
                .copy_changes(window, Chosen::All, Turn::Final)
                .await?;
        }
        let circle = CentroidCircle::with_changes_in(&self.circular, window).await?;
        Box::pin(circle.copy_targets_first()).await?;

        self.delete_awaited_targets(window, Turn::Final).await?;
        Ok(circle)
    }

    fn is_awaited(&self, follower: &StandbyUpdater<'_>) -> bool {
        self.awaited.contains(&follower.member.target.name)
    }

    async fn delete_awaited_targets(&self, window: &Window, turn: Turn) -> Result<()> {
        for followers in [
            &self.without_centroids,
            &self.with_centroids,
            &self.circular,
        ] {
            for follower in followers.iter().filter(|it| self.is_awaited(it)) {
                follower.delete_extra_objects(window, turn).await?;
            }
        }
        Ok(())
    }
}

/// Returns the position of the first of these standbys whose centroids are computed from none of them.
fn first_with_final_sources(left: &[&StandbyUpdater<'_>]) -> Result<Option<usize>> {
    for (at, follower) in left.iter().enumerate() {
        let sources = centroid_sources(&follower.standby.now.target)?;
        if !left
            .iter()
            .any(|it| sources.contains(&it.member.target.name))
        {
            return Ok(Some(at));
        }
    }
    Ok(None)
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
