//! Reads how far the standbys of a state directory are behind their sources. It asks no server, and locks no record.

use std::path::PathBuf;

use jiff::Timestamp;

use crate::commands::copy::sync::record::StandbyDescription;
use crate::error::Result;
use crate::journal::StateDir;

/// The names and addresses of a standby and its source, and the time of its last complete sync, as read from the
/// standby's record.
pub(in crate::commands) struct StandbyLag {
    pub name: String,
    pub address: String,
    pub source: String,
    pub source_address: String,
    /// The start of the last complete sync.
    pub synced: Option<Timestamp>,
    pub is_promoted: bool,
    pub folder: PathBuf,
}

impl StandbyLag {
    pub fn read_all(state: &StateDir) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for folder in state.all_standbys()? {
            all.extend(StandbyDescription::read(&folder)?.map(|about| StandbyLag {
                name: folder.collection().to_owned(),
                synced: about.last_complete_sync(),
                address: about.standby_address,
                source: about.settings.source,
                source_address: about.source_address,
                is_promoted: about.is_promoted,
                folder: folder.file_path(""),
            }));
        }
        all.sort_by_key(|it| it.synced);
        Ok(all)
    }

    /// True if `other` is a later sync from this standby back to the server of its source, as after a failover.
    pub fn is_reversed_by(&self, other: &Self) -> bool {
        (&other.source, &other.source_address) == (&self.name, &self.address)
            && other.address == self.source_address
            && (self.address != self.source_address || other.name == self.source)
            && other.synced > self.synced
    }
}
