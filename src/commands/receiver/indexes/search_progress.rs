//! Saves how far a job has come with searching for its written objects, so that a resumed job continues there.
//!
//! Only objects that searches have found count, and only while nothing can have changed that: any later write of the
//! job and any restart of the server void the record. The record is a file in the job's folder, and its loss costs only
//! time.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::commands::receiver::Target;
use crate::error::Result;
use crate::journal::{Encoding, FilePerCollection, JobRecord, OnDamage, OnRestart, RecordFile};
use crate::model::{Key, Tenant};
use crate::weaviate::Uptime;

/// The minimum number of found objects between two saves of the search check's progress. A check of at most this many
/// objects saves no progress at all.
const MIN_OBJECTS_BETWEEN_SAVES: u64 = 4_000;
/// About how many times, at most, the progress is saved during one search check.
const MAX_SAVES_PER_CHECK: u64 = 100;

/// The record of how far the search check has come in one target. If it cannot be read, the check starts again.
const SEARCH_PROGRESS: JobRecord<FilePerCollection, SavedProgress> = JobRecord {
    file: FilePerCollection::Topic("searched"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Ignore,
};

/// The progress of the search check in one target, as it is saved in the job's folder.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct SavedProgress {
    /// The server's uptime before the first search. The record is void if the server has restarted since.
    server: Uptime,
    /// For each tenant, the key up to which searches have found all written objects.
    found: Vec<Key>,
    notes: BTreeSet<String>,
}

/// How far the search for the written objects has come in one target: the last found key of each tenant.
pub(super) struct SearchProgress<'a> {
    target: &'a Target<'a>,
    /// The server's uptime before the first search; `None` if the progress is not saved.
    server: Option<Uptime>,
    found: BTreeMap<Tenant, Key>,
    /// The notes on what the searches could not check for the objects that were found so far.
    pub notes: BTreeSet<String>,
    /// The number of found objects between two saves of the progress.
    step: u64,
    /// The number of objects that were found since the progress was last saved.
    unsaved: u64,
}

impl<'a> SearchProgress<'a> {
    /// Creates an empty search progress that is never saved to the job's folder.
    pub fn new_without_saving(target: &'a Target<'a>) -> Self {
        SearchProgress {
            server: None,
            found: BTreeMap::new(),
            notes: BTreeSet::new(),
            step: u64::MAX,
            unsaved: 0,
            target,
        }
    }

    /// Loads the saved progress of a search check over `total` objects. The progress is empty if there are few objects,
    /// if no record can be read, or if the server may have restarted since the record was saved.
    pub async fn open(target: &'a Target<'a>, total: u64) -> Result<Self> {
        let mut searched = SearchProgress::new_without_saving(target);
        if total <= MIN_OBJECTS_BETWEEN_SAVES {
            return Ok(searched);
        }
        searched.server = target
            .session
            .server_handle(&target.client)
            .uptime()
            .await?;
        searched.step = MIN_OBJECTS_BETWEEN_SAVES.max(total / MAX_SAVES_PER_CHECK);
        let record = target.search_progress_file().read()?;
        if let Some(record) = record.filter(|it| Some(&it.server) == searched.server.as_ref()) {
            let found = record.found.into_iter();
            searched.found = found.map(|key| (key.tenant.clone(), key)).collect();
            searched.notes = record.notes;
        }
        Ok(searched)
    }

    /// For each of these tenants, the key up to which searches have found all written objects. A tenant without
    /// progress has no entry.
    pub fn last_found_key_of_each_tenant(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> BTreeMap<Tenant, Key> {
        let last = |it: &Tenant| Some((it.clone(), self.found.get(it)?.clone()));
        tenants.iter().filter_map(last).collect()
    }

    /// Advances the progress over objects that searches have found, and saves it from time to time. The keys must be
    /// sorted, and follow the earlier ones without a gap.
    pub fn add_found_keys(&mut self, keys: &[Key], notes: BTreeSet<String>) -> Result<()> {
        if self.server.is_none() {
            return Ok(());
        }
        let runs = keys.chunk_by(|one, two| one.tenant == two.tenant);
        let last = runs.filter_map(<[Key]>::last);
        self.found
            .extend(last.map(|key| (key.tenant.clone(), key.clone())));
        self.notes.extend(notes);
        self.unsaved += keys.len() as u64;
        if self.unsaved >= self.step {
            self.save()?;
        }
        Ok(())
    }

    /// Forgets the search progress of these tenants, and discards the saved record. Call this before objects of the
    /// tenants are indexed again, because that can make other objects unreachable.
    pub fn reset_for_tenants(&mut self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        self.found.retain(|tenant, _| !tenants.contains(tenant));
        self.target.discard_saved_search_progress()
    }

    /// Saves the search progress in the job's folder, if objects were found since the last save.
    pub fn save(&mut self) -> Result<()> {
        let Some(server) = self.server.clone().filter(|_| self.unsaved > 0) else {
            return Ok(());
        };
        let record = SavedProgress {
            found: self.found.values().cloned().collect(),
            notes: self.notes.clone(),
            server,
        };
        self.unsaved = 0;
        *self.target.indexing.may_have_searched.lock() = true;
        self.target.search_progress_file().save(&record)
    }
}

impl Target<'_> {
    /// Discards the saved progress of the target's search check. Call this before objects are written, because a write
    /// can change what searches find.
    pub(super) fn discard_saved_search_progress(&self) -> Result<()> {
        let mut may_exist = self.indexing.may_have_searched.lock();
        if *may_exist {
            self.search_progress_file().clear()?;
        }
        *may_exist = false;
        Ok(())
    }

    /// The file in the job's folder that holds the progress of this target's search check.
    fn search_progress_file(&self) -> RecordFile<'_, SavedProgress> {
        SEARCH_PROGRESS.in_folder(&self.folder, self.name.as_str())
    }
}
