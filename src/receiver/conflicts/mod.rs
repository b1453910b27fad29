//! Handles the objects that already exist in the target of a merge. Those that equal the source's are not written
//! again, and `--on-conflict` decides about the others.
//!
//! Before a batch is written, the target's objects with the same keys are read and compared; creation and update times
//! do not count. A batch that is repeated after a crash finds its own objects: they are equal, or lack only the
//! references that a later pass writes. This file has the sink and its counts; `lookup` reads the existing objects, and
//! `decision` and `policy` decide about them.

mod between_passes;
pub(super) mod content_hashes;
mod crowded_ranges;
pub(super) mod decision;
pub(super) mod id_listing;
pub(super) mod last_writes;
pub(super) mod lookup;
mod original_times;
pub(super) mod overwrite;
pub(super) mod pending_references;
pub(super) mod policy;
mod restored_objects;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::job::{ConflictPolicy, Job, Lane, Member, Pass, Receipt, TenantTally};
use crate::journal::JobFolder;
use crate::listing::versions::{Version, Versions};
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::{Appetite, Applied, Mask, Masked, Page, Reject, Sink};
use crate::receiver::conflicts::policy::ConflictDecision;
use crate::receiver::{RestoreOrCopyWording, Target};
use crate::weaviate::CollectionSink;
use decision::{BatchDecisions, ConflictResolver};

/// The label and the text of the line in a merge's plan about concurrent writes: what other programs change is kept,
/// except between the last lookup of an object and its write.
pub(crate) const OTHER_WRITERS_PLAN_LINE: (&str, &str) = (
    "other writers",
    "what they change during the job is kept, except between the check of an object and its write",
);

/// The path of the job's file that lists the objects which a merge has seen in its target. After a power failure, or on
/// another machine, the file may lack some of them.
pub(crate) fn seen_keys_path(folder: &JobFolder, member: Member) -> Result<PathBuf> {
    Ok(folder
        .prepare_versions_file_path(member)?
        .with_extension("seen"))
}

impl Target<'_> {
    /// Opens the file of the objects that `--on-conflict` has kept, each with its update time in the source; `None` if the
    /// policy keeps none. The time is uncertain if an interrupted attempt may have written the object.
    /// After a power failure, on another machine, and in jobs of earlier releases, it may lack some.
    pub(crate) fn open_kept_objects_file(&self) -> Result<Option<Versions>> {
        let open =
            || Versions::open(&seen_keys_path(&self.folder, self.member)?.with_extension("kept"));
        self.may_keep_objects()?.then(open).transpose()
    }

    /// The path of the job's file with the objects that a merge was about to write. After a power failure, or on another
    /// machine, the file may lack some of them.
    pub(crate) fn planned_writes_path(&self) -> Result<PathBuf> {
        Ok(seen_keys_path(&self.folder, self.member)?.with_extension("planned"))
    }
}

/// The path of the job's file with the update times that the comparison of `--replace` has read from the target. The
/// file is missing on another machine, and in jobs of earlier releases.
pub(crate) fn compared_update_times_path(folder: &JobFolder, member: Member) -> Result<PathBuf> {
    Ok(folder
        .prepare_versions_file_path(member)?
        .with_extension("compared"))
}

/// A sink that writes objects to a target collection, and in a merge first decides about those that already exist
/// there. Without a resolver, which a new collection does not need, it writes every object.
pub(crate) struct ConflictSink {
    sink: CollectionSink,
    resolver: Option<Arc<ConflictResolver>>,
    /// If set, the file to which the keys of the accepted objects are added.
    stored: Option<Versions>,
    on_unwritten: Option<Box<OnUnwritten>>,
}

/// A callback that gets the keys of a batch's existing objects which were not written.
type OnUnwritten = dyn Fn(&[Key]) -> Result<()> + Send + Sync;

impl ConflictSink {
    pub(super) fn new(sink: CollectionSink, resolver: Option<Arc<ConflictResolver>>) -> Self {
        ConflictSink {
            sink,
            resolver,
            stored: None,
            on_unwritten: None,
        }
    }

    /// Announces how many objects the source has for these tenants. A merge then knows from its first batch on whether
    /// it is worth listing their ids.
    pub fn expect_objects(&self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        if let Some(resolver) = &self.resolver {
            resolver.expect_objects(counts);
        }
    }

    /// Tells the sink that another one has stored objects of the job.
    pub fn note_stored_by_other_sink(&self) {
        self.sink.note_stored_by_other_sink();
    }

    /// Makes the sink add the keys of all objects that were not rejected to the file `stored`.
    pub fn recording_accepted_keys_in(self, stored: Versions) -> Self {
        let stored = Some(stored);
        ConflictSink { stored, ..self }
    }

    /// Makes the sink call `on_left` with the keys of each batch's existing objects that were not written. The call
    /// comes before the batch is committed.
    pub fn with_unwritten_keys_callback(
        self,
        on_left: impl Fn(&[Key]) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let on_left: Option<Box<OnUnwritten>> = Some(Box::new(on_left));
        ConflictSink {
            on_unwritten: on_left,
            ..self
        }
    }

    /// Builds the batch that is sent to the server: the new objects, and the existing ones that the first lookup has
    /// decided to overwrite. The other objects are counted in `batch.unsent`.
    fn build_batch_to_send(
        &self,
        batch: &mut ConflictBatch,
        decisions: Arc<BatchDecisions>,
    ) -> Result<<CollectionSink as Sink>::Batch> {
        let decided = decisions.current_decisions().into_iter();
        let unsent = decided
            .filter(|(_, decision)| *decision != ConflictDecision::Overwrite)
            .map(|(key, _)| key);
        let unsent = Arc::new(HashSet::from_iter(unsent));
        let mut sent = self.sink.begin(&batch.lane);
        for key in batch.keys.iter().filter(|key| unsent.contains(*key)) {
            add_to_tenant_tally(&mut batch.unsent, &key.tenant, 1);
        }
        for page in batch.pages.drain(..) {
            let objects = Arc::new(Masked(page.objects, WithoutKeys(unsent.clone())));
            self.sink.append(&mut sent, &Page { objects, ..page })?;
        }
        sent.mark_for_reindex(decisions.doubted.iter().cloned());
        sent.set_overwrite_guard(decisions.clone());
        batch.decisions = Some(decisions);
        Ok(sent)
    }
}

/// A batch of a [`ConflictSink`]. In a merge, it holds its pages back until the target's objects with the same keys
/// have been looked up.
pub(crate) struct ConflictBatch {
    lane: Lane,
    keys: Vec<Key>,
    pages: Vec<Page>,
    /// The objects to send to the server. In a merge, this is `None` until the conflicts are decided.
    batch: Option<<CollectionSink as Sink>::Batch>,
    decisions: Option<Arc<BatchDecisions>>,
    /// For each tenant, the number of objects that were left out of `batch`. A key that a page holds twice counts
    /// twice.
    unsent: Vec<TenantTally>,
}

impl ConflictBatch {
    /// Marks these objects to be indexed again. It has no effect in a merge that has yet to decide about the batch.
    pub(super) fn mark_for_reindex(&self, keys: &[Key]) {
        if let Some(batch) = &self.batch {
            batch.mark_for_reindex(keys.iter().cloned());
        }
    }
}

/// Adds the final decision about one object to the result of its batch, which has so far counted the object as
/// accepted. Updates the receipt's counts, and the lists of rejected and unwritten objects.
fn count_conflict_decision(applied: &mut Applied, key: Key, decision: ConflictDecision) {
    let receipt = &mut applied.receipt;
    match decision {
        ConflictDecision::AlreadyEqual | ConflictDecision::Adopt => receipt.conflicts.equal += 1,
        ConflictDecision::AddReferences | ConflictDecision::Overwrite => {
            receipt.conflicts.overwritten += 1
        }
        ConflictDecision::Keep => receipt.conflicts.kept += 1,
        ConflictDecision::DeferToSecondPass => {}
        ConflictDecision::Reject(reason) => {
            receipt.accepted = receipt.accepted.saturating_sub(1);
            receipt.rejected += 1;
            let reason = reason.to_owned();
            return applied.rejects.push(Reject { key, reason });
        }
    }
    if decision == ConflictDecision::AlreadyEqual || decision.is_kept_rejected_or_deferred() {
        applied.left.push(key);
    }
}

/// Builds the error with which `--on-conflict fail` stops a job because `count` existing objects differ from the
/// source. `first` is one of these objects, if one is known.
pub(crate) fn conflict_error(
    name: &CollectionName,
    words: RestoreOrCopyWording,
    count: u64,
    first: Option<&Key>,
) -> Error {
    let origin = words.origin;
    let objects = counted(count, "existing object");
    let mut message = format!("collection `{name}` and {origin} differ in {objects}");
    message.extend(first.map(|key| format!(", such as {key}")));
    Error::new(Kind::TargetRefused, message).with_hint(
        "choose with --on-conflict what happens to such objects: overwrite, skip or newer",
    )
}

/// A sentence that says what the conflict policy does with existing objects, for a plan that has not compared source
/// and target.
pub(crate) fn describe_conflict_policy(policy: ConflictPolicy) -> &'static str {
    match policy {
        ConflictPolicy::Overwrite => "existing objects with the same id are overwritten",
        ConflictPolicy::Skip => "existing objects are kept",
        ConflictPolicy::Newer => "existing objects are overwritten unless they are newer",
        ConflictPolicy::Fail => "an existing object that differs stops the job",
    }
}

/// The words that follow the number of differing objects in a plan, and say what the conflict policy does with them,
/// such as " (kept)". No policy overwrites the `protected` ones among them.
pub(crate) fn conflict_outcome_label(policy: ConflictPolicy, protected: u64) -> String {
    let except = if protected > 0 {
        let count = grouped(protected);
        format!(", except {count} that would lose a value or a vector")
    } else {
        String::new()
    };
    match policy {
        ConflictPolicy::Overwrite => format!(" (overwritten{except})"),
        ConflictPolicy::Skip => " (kept)".to_owned(),
        ConflictPolicy::Newer => format!(" (overwritten unless newer{except})"),
        ConflictPolicy::Fail => String::new(),
    }
}

/// How many objects a job has found equal, overwritten, kept and added in one target collection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MergeOutcomeCounts {
    pub equal: u64,
    pub overwritten: u64,
    /// The number of existing objects that differ from the source and were not changed.
    pub kept: u64,
    added: u64,
}

impl MergeOutcomeCounts {
    /// True if the target lacked at least half of the merged objects, and also if there were none.
    pub fn are_at_least_half_new(&self) -> bool {
        self.added >= self.equal + self.overwritten + self.kept
    }

    /// Sums the counts of one target collection from the receipts in the job's journal.
    pub fn from_receipts(job: &Job, member: Member) -> Self {
        let is_its = |receipt: &&Receipt| {
            let lane = job.lane(receipt.lane);
            lane.is_some_and(|lane| lane.member == member)
        };
        let mut found = MergeOutcomeCounts::default();
        let mut written = 0;
        for receipt in job.receipts.iter().filter(is_its) {
            found.equal += u64::from(receipt.conflicts.equal);
            found.overwritten += u64::from(receipt.conflicts.overwritten);
            found.kept += u64::from(receipt.conflicts.kept);
            if job
                .lane(receipt.lane)
                .is_some_and(|it| it.pass == Pass::Objects)
            {
                let all = 0..u64::from(receipt.written.count());
                written += all.filter(|at| receipt.written.has(*at)).count() as u64;
            }
        }
        // The first pass also accepts existing objects that the second one rejects.
        let existing = found.equal + found.overwritten + found.kept;
        found.added = written.min(job.tally_of(member).accepted.saturating_sub(existing));
        found
    }

    /// A sentence for the report with the numbers of equal, overwritten, kept and added objects; `None` if the job has
    /// found no existing object.
    pub fn describe_for_report(&self) -> Option<String> {
        let existing = self.equal + self.overwritten + self.kept;
        (existing > 0).then(|| {
            format!(
                "existing objects: {} equal (not written again), {} overwritten, {} kept; {} added",
                grouped(self.equal),
                grouped(self.overwritten),
                grouped(self.kept),
                counted(self.added, "object")
            )
        })
    }
}

impl Sink for ConflictSink {
    type Batch = ConflictBatch;
    const NEEDS_INTENT: bool = CollectionSink::NEEDS_INTENT;
    const WORKERS: u32 = CollectionSink::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = CollectionSink::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = CollectionSink::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> ConflictBatch {
        ConflictBatch {
            lane: lane.clone(),
            keys: Vec::new(),
            pages: Vec::new(),
            batch: self.resolver.is_none().then(|| self.sink.begin(lane)),
            decisions: None,
            unsent: Vec::new(),
        }
    }

    fn append(&self, batch: &mut ConflictBatch, page: &Page) -> Result<Appetite> {
        batch.keys.extend_from_slice(&page.keys);
        match &mut batch.batch {
            Some(batch) => self.sink.append(batch, page),
            None => {
                batch.pages.push(page.clone());
                Ok(Appetite::Full)
            }
        }
    }

    async fn apply(&self, batch: &mut ConflictBatch) -> Result<Applied> {
        if let (Some(resolver), None) = (&self.resolver, &batch.batch) {
            let is_repeated = batch.lane.intent.is_some();
            let decisions = resolver
                .decide_batch_writes(&batch.pages, is_repeated)
                .await?;
            batch.batch = Some(self.build_batch_to_send(batch, Arc::new(decisions))?);
        }

        let Some(sent) = &mut batch.batch else {
            return Err(Error::new(Kind::Failed, "a batch was not prepared"));
        };
        let mut applied = self.sink.apply(sent).await?;
        for tally in &batch.unsent {
            if self.sink.is_counting_tenants() {
                add_to_tenant_tally(&mut applied.receipt.tenants, &tally.tenant, tally.count);
            }
            applied.receipt.count += tally.count as u32;
            applied.receipt.accepted += tally.count as u32;
        }

        if let Some(decisions) = &batch.decisions {
            for (key, decision) in decisions.finalize_and_record_kept()? {
                count_conflict_decision(&mut applied, key, decision);
            }
            // The span covers all that any attempt may have written, because a restore marks its tenants by it.
            let rejected = applied.rejects.iter().map(|it| &it.key);
            let mut left: HashSet<&Key> = applied.left.iter().chain(rejected).collect();
            for key in &decisions.doubted {
                left.remove(key);
            }
            decisions.record_last_writes(&left, &sent.mended).await?;
            let written = || batch.keys.iter().filter(|key| !left.contains(key));
            applied.receipt.span = written().min().cloned().zip(written().max().cloned());
        }

        if !applied.left.is_empty()
            && let Some(on_left) = &self.on_unwritten
        {
            on_left(&applied.left)?;
        }
        if let Some(stored) = &self.stored {
            let rejected: HashSet<&Key> = applied.rejects.iter().map(|it| &it.key).collect();
            batch.keys.retain(|key| !rejected.contains(key));
            stored.set_version_of_keys(&batch.keys, Version::Uncertain)?;
        }
        Ok(applied)
    }

    fn done(batch: &ConflictBatch) -> usize {
        batch.batch.as_ref().map_or(0, CollectionSink::done)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}

/// Adds `objects` to the count of a tenant, and starts a tally for the tenant if there is none.
fn add_to_tenant_tally(tallies: &mut Vec<TenantTally>, tenant: &Tenant, objects: u64) {
    match tallies.iter_mut().find(|tally| tally.tenant == *tenant) {
        Some(tally) => tally.count += objects,
        None => tallies.push(TenantTally {
            tenant: tenant.clone(),
            count: objects,
            digest: [0; 32],
            vectors: None,
        }),
    }
}

/// A mask that hides the objects with the given keys from a page, so that they are not written.
struct WithoutKeys(Arc<HashSet<Key>>);

impl Mask for WithoutKeys {
    fn shows(&self, _: usize, key: &Key) -> bool {
        !self.0.contains(key)
    }
}
