//! What a backup does about the replicas of its collection: it waits for stale ones where it cannot read twice, and
//! records whether its read is proven.

use crate::archive::ReplicaReadGuarantee;
use crate::commands::backup::job::Backup;
use crate::error::Result;
use crate::job::Verdict;
use crate::journal::{Note, NoteName};
use crate::listing::reconcile;
use crate::live::assurance::{AssuranceRecord, list_until_replicas_agree};
use crate::live::handle::Fields;
use crate::live::obligations::blocked_writes::is_write_block;
use crate::recorded::notes::ONLY_UNMEASURED;
use crate::weaviate::CollectionSource;

/// A note in the job's state that is true if every attempt so far has compared the pages that it read with other
/// replicas.
const CHECKED: Note<bool> = Note::new(NoteName::PAGES_CHECKED);

impl Backup<'_> {
    /// The handle to the job's record of how certain it is that the read saw the objects of all replicas.
    pub(super) fn assurance_record_handle(&self) -> AssuranceRecord<'_> {
        AssuranceRecord {
            client: &self.client,
            name: &self.request.collection,
            folder: &self.folder,
            member: 0,
        }
    }

    /// Lists the collection's ids repeatedly until no replica is seen to be stale. Only a backup that cannot read twice
    /// does so: the server repairs nothing while writes are blocked, and what was sent to a pipe cannot be taken back.
    pub(super) async fn await_replica_repair(&self) -> Result<()> {
        let client = &self.client;
        let name = &self.request.collection;
        let is_needed = self.request.block_writes.is_some() || self.request.delivery.is_some();
        let is_blocked = self.folder.obligations()?.iter().any(is_write_block);
        if !is_needed || is_blocked || !client.checks_replicas(name) {
            return Ok(());
        }
        let list = || async move {
            let active = self.seen.active_tenants().cloned().collect();
            list_until_replicas_agree(
                self.session,
                client,
                name,
                active,
                &self.active_tenants_id_source(),
            )
            .await
        };
        self.seen.presence.retry_if_tenants_changed(list).await
    }

    /// A source that lists the ids of all objects in the active tenants, selected or not.
    fn active_tenants_id_source(&self) -> CollectionSource {
        self.seen
            .live
            .new_object_source(Fields::Keys, self.seen.active_tenants().cloned())
    }

    /// True if this attempt has listed the ids of all objects that the job has `read`, as a first attempt always has. A
    /// resumed attempt with blocked writes lists the ids again if the server's count, `counted`, differs from `read`,
    /// because that count may include deletions that replicas have missed. Any other resumed attempt returns false.
    async fn attempt_listed_all_ids(&self, counted: Option<u64>, read: u64) -> Result<bool> {
        if self.resumed == 0 || self.request.block_writes.is_none() || counted == Some(read) {
            return Ok(self.resumed == 0);
        }
        self.client.clear_replica_evidence(&self.request.collection);
        let policy = self.session.context().policy.apart();
        let (listed, _) =
            reconcile::count_and_list_first(&policy, &self.active_tenants_id_source(), 0).await?;
        Ok(listed == read)
    }

    /// True if the client knows how many objects were read in each tenant, of the `read` in all active ones. Otherwise,
    /// as after a resume, a measurement would take every tenant, which costs more than another listing.
    pub(super) fn knows_tenants_to_measure(&self, read: u64) -> bool {
        let listed = self
            .client
            .replica_evidence(&self.request.collection)
            .listed;
        let active = listed
            .iter()
            .filter(|(tenant, _)| self.seen.presence.is_active(tenant));
        self.seen.tenants.is_empty() || active.map(|(_, count)| count).sum::<u64>() == read
    }

    /// Forgets what the client has seen of stale replicas, and records whether this attempt compares replicas. Call it
    /// before the attempt reads its first page. `is_first` is true if nothing that earlier attempts have read counts.
    pub(super) fn reset_stale_replica_tracking(&self, is_first: bool) -> Result<()> {
        self.client.clear_replica_evidence(&self.request.collection);
        self.record_whether_replicas_compared(is_first)
    }

    /// Records in the job's state whether this attempt compares its pages with other replicas.
    pub(super) fn record_whether_replicas_compared(&self, is_first: bool) -> Result<()> {
        let name = &self.request.collection;
        let is_checked = self.client.checks_replicas(name);
        if self.client.replication(name).is_some() && (is_first || !is_checked) {
            self.folder
                .update_state(|state| CHECKED.set(state, &is_checked))?;
        }
        Ok(())
    }

    /// Records how certain it is that the read of a replicated collection saw every object, judged by the pages and the
    /// counts. If these prove nothing, the ids are listed again later; but a write block ends before that, so a blocked
    /// backup starts over.
    ///
    /// `counted` is the server's count of the objects in the active tenants, if it is the same before and after the
    /// read. `read` is the number of objects that were read in those tenants.
    pub(super) async fn record_read_assurance(
        &self,
        counted: Option<u64>,
        read: u64,
    ) -> Result<()> {
        let client = &self.client;
        let name = &self.request.collection;
        let record = self.assurance_record_handle();
        if client.replication(name).is_none()
            || self.request.schema_only
            || record.recorded_read_assurance()?.is_some()
        {
            return Ok(());
        }
        if CHECKED.of(&self.folder.state()?)? != Some(true) {
            return record.record(Some(ReplicaReadGuarantee::OneReplica));
        }
        let has_listed_all = Box::pin(self.attempt_listed_all_ids(counted, read)).await?;
        let evidence = client.replica_evidence(name);
        let misses_a_node =
            counted.is_some_and(|count| evidence.count_reveals_omitted_node(read, count));
        let has_all_ids = !evidence.needs_count && has_listed_all && !misses_a_node;
        let is_old = self.request.block_writes.is_some()
            || self.resumed == 0 && evidence.newest < self.server_millis_at_start()?;
        let is_counted = counted == Some(read)
            && is_old
            && client.counts_by_replica_majority(name)
            && evidence.lacking.is_none();
        if !evidence.is_unchecked && (has_all_ids || is_counted) {
            return record.record(Some(ReplicaReadGuarantee::Proven));
        }
        if self.request.block_writes.is_none() {
            return Ok(());
        }
        self.repeat_if_objects_lost(counted.map_or(1, |counted| counted.abs_diff(read).max(1)))?;
        record.record(Some(ReplicaReadGuarantee::Unproven))
    }

    /// Returns a sentence that says that the archive is not proven to have the objects of all replicas. Returns `None`
    /// if that is proven, or if this backup needs no such proof to be complete.
    pub(super) fn describe_unproven_read(&self) -> Result<Option<String>> {
        let record = self.assurance_record_handle();
        let is_needed = self.request.block_writes.is_some() || record.lacks_demanded_proof()?;
        let why = "it is not proven that the archive has the objects of all replicas";
        let is_unproven = !record.unproven_read_notes()?.is_empty();
        Ok((is_unproven && is_needed).then(|| why.to_owned()))
    }

    /// The job's verdict, given the verdict `on_archive` and the assurance of the read.
    pub(super) fn verdict_with_read_assurance(&self, on_archive: Verdict) -> Result<Verdict> {
        let on_read = self
            .assurance_record_handle()
            .verdict_on_read_completeness()?;
        if on_archive == Verdict::Complete && on_read != Verdict::Complete {
            self.folder
                .update_state(|state| ONLY_UNMEASURED.set(state))?;
        }
        Ok(on_archive.max(on_read))
    }
}
