//! Records that a backup has found none of its collections, as on an empty server.
//!
//! Such a backup starts no run, but it has seen the collections deleted. So it leaves the record of a run without
//! collections, which ends their holders. That record counts for nothing else: after the loss of a server, the scheduled
//! backup must not make the recovery ask whether the deletion was intended.

use std::path::PathBuf;

use jiff::Timestamp;

use crate::catalog::{RunEnd, RunRecord, split_collection_from_archive_name};
use crate::commands::collections::definitions;
use crate::error::{Kind, Result};
use crate::job::JobId;
use crate::model::Selector;
use crate::session::Session;
use crate::storage::{StorageWriteOptions, open_with_write_options};
use crate::weaviate::Connection;

/// A backup that has not found something.
pub(crate) struct FruitlessBackup {
    pub selector: Selector,
    /// The label or the address of the cluster.
    pub cluster: String,
    pub destination: PathBuf,
    pub writing: StorageWriteOptions,
}

impl FruitlessBackup {
    /// Writes the record if the destination has archives of selected collections, and the server has no such collection.
    /// A failure is only a warning, because the backup has failed anyway.
    pub async fn record_if_all_deleted(self, session: &Session, connection: &Connection) {
        if let Err(error) = self.record(&session.with_short_retries(), connection).await {
            session.warn(&format!(
                "cannot record that the collections are gone ({error}); if they are created again, \
                 make the next backup with --activate-tenants"
            ));
        }
    }

    async fn record(self, session: &Session, connection: &Connection) -> Result<()> {
        let storage =
            open_with_write_options(&self.destination, &session.context().policy, self.writing)?;
        let names = storage.list("")?;
        let mut archived = names
            .iter()
            .filter_map(|(name, _)| split_collection_from_archive_name(name));
        if !archived.any(|(collection, _)| self.selector.selects(collection)) {
            return Ok(());
        }
        let time = Timestamp::now();
        for definition in definitions(session, connection).await? {
            if self.selector.selects(definition.name()?.as_str()) {
                return Ok(());
            }
        }
        let mut run = RunRecord::new(JobId::random().as_str(), time, &self.cluster, self.selector);
        run.end = Some(RunEnd {
            time,
            exit_code: Kind::NotFound.exit_code(),
        });
        run.save(&*storage)
    }
}
