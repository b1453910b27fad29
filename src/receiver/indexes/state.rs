//! Tracks what a job must know to check the indexes of its target: which objects it has written since the last check,
//! and whether the server may have restarted.
//!
//! A crash of the server can leave objects stored but missing from the indexes. This module decides whether that may
//! have happened, and so whether the job must search for its objects. The searches and repairs are in `searchable`.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use crate::compare::verify::stage;
use crate::error::Result;
use crate::journal::{JobFolder, Note, NoteName};
use crate::listing::versions::{Version, Versions};
use crate::live::indexes::{
    GraphDoubt, NoQueueAnswerCache, RewrittenObjects, reindexer_with_recorded_doubts,
};
use crate::model::{Definition, Key, Tenant};
use crate::receiver::indexes::early_results::EarlyResults;
use crate::receiver::{CreatedCollection, Target};
use crate::recorded::notes::{REPLACES_A_JOB, RESUME_COUNT};
use crate::sync::Mutex;
use crate::weaviate::{Client, Reindexer, Uptime};

/// The note for a target whose graph indexes have been seen damaged. It outlasts the repair, which removes the evidence.
const HAS_DAMAGED_GRAPHS: Note<bool> = Note::new(NoteName::DAMAGED_GRAPHS);

/// What one attempt of a job knows about the indexes of one target collection, and about its own writes since it last
/// checked them.
pub(crate) struct IndexingState {
    /// Records the writes whose outcome is unknown, and has their objects indexed again.
    pub reindexer: Arc<Reindexer>,
    /// The objects whose writes an earlier attempt has left unfinished, until this attempt writes them again.
    pub interrupted: Mutex<BTreeSet<Key>>,
    /// The server's uptime before the first write, by which a later restart is detected. Set only if the job has a rate
    /// limit.
    uptime: OnceLock<Option<Uptime>>,
    /// What the job has written since the stage `MakeSearchable` last ran; `None` until that stage has run in this
    /// attempt.
    pub(super) recent: Mutex<Option<RecentWrites>>,
    /// The object counts and the comparison that the stage `MakeSearchable` has made for the stages `Count` and
    /// `Verify`.
    pub(super) early: Mutex<EarlyResults>,
    pub(super) no_queue: NoQueueAnswerCache,
    rewritten: OnceLock<Arc<RewrittenObjects>>,
    /// The number of the job's retries that are no sign of lost writes, because they came before the first one.
    pub(in crate::receiver) retries_before_writes: OnceLock<u64>,
}

/// The tenants and keys of the objects that a job has written since the stage `MakeSearchable` last ran. The next run
/// of that stage checks only these.
#[derive(Clone, Default)]
pub(super) struct RecentWrites {
    pub tenants: BTreeSet<Tenant>,
    /// The file with the keys of the written objects; `None` if nothing was written.
    pub keys: Option<Arc<Versions>>,
}

impl IndexingState {
    pub fn open(
        client: &Arc<Client>,
        folder: &Arc<JobFolder>,
        definition: &Definition,
    ) -> Result<Self> {
        let reindexer = reindexer_with_recorded_doubts(client, folder, definition)?;
        Ok(IndexingState {
            interrupted: Mutex::new(BTreeSet::from_iter(reindexer.keys_needing_repair())),
            reindexer,
            uptime: OnceLock::new(),
            recent: Mutex::default(),
            early: Mutex::default(),
            no_queue: NoQueueAnswerCache::default(),
            rewritten: OnceLock::new(),
            retries_before_writes: OnceLock::new(),
        })
    }
}

impl Target<'_> {
    /// True if the server computes the vectors that a written object lacks. Call this after the sink was opened.
    pub fn has_vectorizer(&self) -> bool {
        self.indexing.reindexer.has_vectorizer()
    }

    /// The objects of the target that the job has written again to repair its indexes.
    pub(super) fn rewritten_objects(&self) -> &Arc<RewrittenObjects> {
        let new = || RewrittenObjects::new(&self.folder, self.member);
        self.indexing.rewritten.get_or_init(new)
    }

    /// True if the job has created the target collection, or has recorded that it is about to, and has not yet handed
    /// it over to the user.
    pub(in crate::receiver) fn is_created_but_unreleased(&self) -> Result<bool> {
        Ok(CreatedCollection::find_creation_obligation(
            &self.folder.cached_obligations()?[..],
            &self.name,
        )
        .is_some())
    }

    /// Opens a file in the job's folder that holds a set of this target's object keys; `name` is the file's extension.
    /// After a power failure, or on another machine, the file may lack some keys.
    pub fn open_object_keys_file(&self, name: &str) -> Result<Versions> {
        Versions::open(
            &self
                .folder
                .prepare_versions_file_path(self.member)?
                .with_extension(name),
        )
    }

    /// Opens the job's file of object keys with the extension `name` for this target, and empties it.
    pub fn open_emptied_keys_file(&self, name: &str) -> Result<Versions> {
        let keys = self.open_object_keys_file(name)?;
        keys.clear().map(|()| keys)
    }

    /// Opens the job's file with the keys of the objects that the search check has found missing from the target, and
    /// that were not written again.
    pub fn open_missing_keys_file(&self) -> Result<Versions> {
        self.open_object_keys_file("absent")
    }

    /// Records that these objects are about to be written outside the passes, and forgets what the checks have
    /// found in their tenants. If the stage `MakeSearchable` has already run, its next run checks these objects.
    pub fn record_writes_and_invalidate_checks(&self, keys: &[Key]) -> Result<()> {
        self.record_writes_outside_passes(keys)?;
        let mut recent = self.indexing.recent.lock();
        let Some(recent) = recent.as_mut() else {
            return Ok(());
        };
        recent
            .tenants
            .extend(keys.iter().map(|key| key.tenant.clone()));
        let file = match &recent.keys {
            Some(file) => file,
            None => recent
                .keys
                .insert(Arc::new(self.open_emptied_keys_file("recent")?)),
        };
        file.set_version_of_keys(keys, Version::Uncertain)
    }

    /// Forgets what the checks have found in the tenants of `keys`, and records that the job writes these objects.
    pub fn record_writes_outside_passes(&self, keys: &[Key]) -> Result<()> {
        self.forget_tenant_check_results(&keys.iter().map(|key| key.tenant.clone()).collect())?;
        if self.may_keep_objects()? {
            self.last_writes.record_repair(keys)?;
        }
        self.inactive.record_intended_writes(keys)
    }

    /// True once the stage `MakeSearchable` has run for this target in this attempt of the job.
    pub fn has_run_search_stage(&self) -> bool {
        self.indexing.recent.lock().is_some()
    }

    /// True if this attempt has yet to check that searches find the objects which were written before it. That is
    /// necessary after a resume, after the job has replaced an unfinished one, and with `--verify`.
    pub fn must_search_for_earlier_writes(&self) -> Result<bool> {
        let state = self.folder.cached_state()?;
        let is_later = RESUME_COUNT.is_in(&state) || REPLACES_A_JOB.is_in(&state);
        Ok((is_later || stage::WANTED.is_in(&state)) && !self.has_run_search_stage())
    }

    /// True if the job has a rate limit. It may then pause for so long that the server can restart without a request
    /// failing.
    fn is_rate_limited(&self) -> bool {
        let tuning = &self.session.tuning;
        tuning.objects_per_second.is_some() || tuning.bytes_per_second.is_some()
    }

    /// Remembers the server's uptime once, if the job has a rate limit, so that a restart during a pause can be
    /// detected later.
    pub(in crate::receiver) async fn remember_server_uptime(&self) -> Result<()> {
        if self.is_rate_limited() && self.indexing.uptime.get().is_none() {
            let uptime = self.client.indexes().cluster_restart_state().await?;
            self.indexing.uptime.get_or_init(|| uptime);
        }
        Ok(())
    }

    /// True if the job has been out of touch with the server: between two attempts, unless the indexes were checked
    /// since, or through a retried request or a node's outage in this attempt.
    fn has_lost_server_contact(&self) -> Result<bool> {
        let state = self.folder.cached_state()?;
        let harmless_retries = self.indexing.retries_before_writes.get().copied();
        Ok((RESUME_COUNT.is_in(&state) || REPLACES_A_JOB.is_in(&state))
            && !self.has_run_search_stage()
            || self.session.policy.progress.retries() > harmless_retries.unwrap_or(0)
            || self.indexing.reindexer.replica_outage_count() > Some(0))
    }

    /// True if the server may have restarted during the job, and so may have lost writes: the job has been out of touch
    /// with it, or has a rate limit and the server's uptime does not rule out a restart. False means only that the job
    /// has seen no sign of one; without a rate limit the server is not asked.
    pub(super) async fn server_may_have_restarted(&self) -> Result<bool> {
        Ok(self.has_lost_server_contact()?
            || match self.indexing.uptime.get() {
                Some(then @ Some(_)) => {
                    self.session
                        .server_handle(&self.client)
                        .cluster_restart_state()
                        .await?
                        != *then
                }
                _ => self.is_rate_limited(),
            })
    }

    /// How much reason the job has to expect islands in the graph indexes of the target.
    pub(super) fn graph_doubt(&self) -> Result<GraphDoubt> {
        let note = HAS_DAMAGED_GRAPHS.of_member(self.member);
        Ok(if note.is_in(&*self.folder.cached_state()?) {
            GraphDoubt::Damaged
        } else if self.has_lost_server_contact()? {
            GraphDoubt::Interrupted
        } else {
            GraphDoubt::None
        })
    }

    /// Records that the graph indexes of the target are damaged. Call this before the repair.
    pub(super) fn record_damaged_graphs(&self) -> Result<()> {
        if self.graph_doubt()? != GraphDoubt::Damaged {
            let note = HAS_DAMAGED_GRAPHS.of_member(self.member);
            self.folder.update_state(|state| note.set(state, &true))?;
        }
        Ok(())
    }

    /// True if the job must search for its written objects, because some may be missing from the indexes or `--verify`
    /// asks for it.
    pub(in crate::receiver) fn needs_search_check(&self) -> Result<bool> {
        Ok(self.may_have_index_gaps()? || stage::WANTED.is_in(&*self.folder.cached_state()?))
    }

    /// True if written objects may be missing from the indexes. Besides interruptions and rate limits, the causes are a
    /// merge, which may meet gaps that others have left, and further replicas, which may restart unnoticed.
    pub(super) fn may_have_index_gaps(&self) -> Result<bool> {
        Ok(self.has_lost_server_contact()?
            || self.is_rate_limited()
            || self.rules.merge
            || self
                .client
                .indexes()
                .replica_search_clients(&self.name)
                .len()
                > 1)
    }
}
