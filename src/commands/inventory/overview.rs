//! What `status` needs to know of a destination, from one listing.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::DrillMark;
use crate::commands::inventory::archived::Status;
use crate::commands::inventory::earlier::Shrinkage;
use crate::commands::inventory::fresh::{CheckedCollection, is_recent, judge_collections};
use crate::commands::inventory::history::GroupHistory;
use crate::commands::inventory::listing::Listing;
use crate::commands::inventory::open;
use crate::commands::inventory::runs::Runs;
use crate::commands::session::Session;
use crate::error::{Kind, Result};
use crate::model::Selector;

/// The archives of one cluster.
#[derive(Default)]
pub(in crate::commands) struct Overview {
    pub collections: Vec<CheckedCollection>,
    /// The collections with a verified archive of everything that is new enough.
    pub verified: BTreeSet<String>,
    /// The losses that nobody has accepted, each with the command that accepts it.
    pub losses: Vec<(Shrinkage, String)>,
    /// Oldest first.
    pub drills: Vec<DrillMark>,
    /// The names of the archives that cannot be opened.
    pub unreadable: Vec<String>,
    pub other_clusters: BTreeSet<String>,
}

impl Overview {
    /// A folder that does not exist has no archives.
    pub fn read(
        session: &Session,
        from: &Path,
        cluster: &str,
        selector: &Selector,
        max_age: Duration,
    ) -> Result<Self> {
        let storage = match open(from, &session.context().policy) {
            Err(error) if error.kind() == Kind::NotFound => return Ok(Overview::default()),
            storage => storage?,
        };
        let runs = Runs::read(session, &*storage, Some(cluster))?;
        let (mut listing, now) = (Listing::read(&storage)?, Timestamp::now());
        if !selector.all {
            listing.file_under_aliases(&[&selector.names[..], &selector.exclude[..]]);
        }
        // Archives of earlier versions do not name their cluster.
        let is_own = |name: &str| name.is_empty() || name == cluster;
        let clusters = listing.archives.iter().map(|it| &it.entry.cluster);
        let other_clusters = clusters.filter(|it| !is_own(it)).cloned().collect();
        listing
            .archives
            .retain(|it| is_own(&it.entry.cluster) && selector.selects(&it.entry.collection));
        let mut drills = DrillMark::among(&*storage, listing.names.keys().map(String::as_str))?;
        drills.retain(|it| is_own(&it.cluster));
        drills
            .iter_mut()
            .for_each(|it| listing.rename_to_alias(&mut it.collection));
        let verified = listing.archives.iter().filter(|it| {
            it.status() == Status::Verified
                && it.entry.is_of_everything()
                && is_recent(it.entry.timestamp, max_age, now)
        });
        let verified = verified.map(|it| it.entry.collection.clone()).collect();
        let losses = GroupHistory::all(&listing, &*storage, now)
            .iter()
            .flat_map(GroupHistory::shrinkages)
            .collect();
        Ok(Overview {
            verified,
            losses,
            drills,
            other_clusters,
            unreadable: listing.unreadable.into_iter().map(|it| it.0).collect(),
            collections: judge_collections(
                session,
                &*storage,
                &runs,
                listing.archives,
                selector,
                max_age,
                now,
            )?,
        })
    }
}
