//! Reads what the `status` command needs from a destination: its archives, drills and marks, and the age of its
//! backups.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::{self, DrillMark, DroppedBackup, RestoreMark};
use crate::error::{Kind, Result};
use crate::inventory::freshness::{Freshness, judge_collection_freshness};
use crate::inventory::points::AwaitedTenants;
use crate::inventory::stock::DestinationContents;
use crate::model::Selector;
use crate::session::Session;

/// What was read from a backup destination, and how recent the backups of one cluster's selected collections are.
pub(crate) struct Overview {
    pub stock: DestinationContents,
    pub collections: Vec<Freshness>,
    /// The marks of the drills of this cluster, oldest first.
    pub drills: Vec<DrillMark>,
    pub awaited: Vec<AwaitedTenants>,
    pub marks: Vec<RestoreMark>,
    /// The names of the marker files at the destination that each record a dropped backup which was to activate
    /// tenants.
    pub dropped: BTreeSet<String>,
}

impl Overview {
    /// Reads the destination `from` and judges the selected collections of `cluster`. Returns `None` for a folder that
    /// does not exist.
    pub fn read(
        session: &Session,
        from: &Path,
        cluster: &str,
        selector: &Selector,
        max_age: Duration,
    ) -> Result<Option<Self>> {
        let mut stock = match DestinationContents::read_for_choice(session, from) {
            Err(error) if error.kind() == Kind::NotFound => return Ok(None),
            stock => stock?,
        };
        // A server without archives may be about to get those of another one.
        let is_new = !stock.holdings.servers().contains(&cluster);
        stock.load_aliases_and_references(None, |it| is_new || it.cluster == cluster)?;
        let names = stock.listing.names.keys().map(String::as_str);
        let mut drills = DrillMark::read_marks_among_file_names(&*stock.storage, names)?;
        drills.retain(|it| catalog::counts_for_cluster(&it.cluster, cluster));
        let choice = catalog::choose_archives_to_restore(&stock.holdings, cluster);
        let now = Timestamp::now();
        let selected = choice.selected_collections(selector);
        Ok(Some(Overview {
            collections: judge_collection_freshness(
                session, &stock, &choice, &selected, max_age, now,
            )?,
            awaited: stock.awaited_tenants(&session.state)?,
            marks: stock.read_restore_marks()?,
            dropped: DroppedBackup::existing_files_among(
                &*stock.storage,
                stock.listing.names.keys(),
            )?,
            stock,
            drills,
        }))
    }
}
