//! A batch that is being sent: its request and the result of each object.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use crate::error::Result;
use crate::job::{Conflicts, LaneId, Receipt, TenantTally, Written};
use crate::model::Key;
use crate::pipe::{Applied, Mask, Reject, Suspicion, TimeOuts, Walk};
use crate::sync::Mutex;
use crate::weaviate::index::outages::Uptime;
use crate::weaviate::write::lookout::ConcurrentWriteLookout;
use crate::weaviate::write::outcomes::ObjectWriteOutcome;
use crate::weaviate::write::request::EncodedBatchRequest;

/// How often in a row stored objects may be changed or deleted for reindexing, without the write that should index them
/// again succeeding. The count restarts when the requests get smaller.
pub(super) const MAX_FAILED_REINDEX_ATTEMPTS: u8 = 2;

/// A batch of objects to write: its request, and the result of each object.
pub struct Batch {
    pub(super) lane: LaneId,
    pub(super) seq: u64,
    pub(super) request: EncodedBatchRequest,
    /// True if the request has ids in another spelling than the usual one.
    pub(super) has_unusual_ids: bool,
    /// The pages with the objects of the request, for encoding them in the other format or with nudges.
    pub(super) pages: Vec<Arc<dyn Walk>>,
    /// The objects that gRPC refused, to be sent over REST.
    pub(super) second: Option<Box<Batch>>,
    /// The result of each object; `None` until it is known.
    pub(super) settled: Vec<Option<ObjectWriteOutcome>>,
    pub(super) read_back: usize,
    pub(super) suspicion: Suspicion,
    pub(super) time_outs: TimeOuts,
    /// The total number of objects accepted by all lanes when this batch last failed completely.
    pub(super) accepted_at_failure: Option<u64>,
    pub(super) unreadable: Vec<Reject>,
    /// True if an earlier run may have sent this batch.
    pub(super) is_repeated: bool,
    /// The objects that may be stored and not indexed. Batches with the same objects in the other format share them.
    pub(super) doubted: Arc<Mutex<BTreeSet<Key>>>,
    /// The objects that were refused in the other format.
    pub(super) refused: BTreeSet<Key>,
    /// How many more times a displacement (a change or deletion of stored objects that makes the next write index them)
    /// may be in vain. A bad link may never carry two batches in a row.
    pub(super) displacements: u8,
    /// The stored objects that were updated in order to index them again.
    pub(crate) mended: Vec<Key>,
    /// The number of outages of replicas before the batch was sent.
    pub(super) outages: Option<u64>,
    /// The server's uptime before the batch was sent, once it was asked for. Only for a collection without replicas.
    pub(super) uptime: Option<Option<Uptime>>,
    /// How often the batch was sent again because of that uptime.
    pub(super) resends: u8,
    /// The number of the batch's tenants whose indexes are flushed.
    pub(super) flushed: usize,
    pub(super) lookout: Option<Arc<dyn ConcurrentWriteLookout>>,
}

impl Batch {
    pub(super) fn new(request: EncodedBatchRequest, lane: LaneId, seq: u64) -> Self {
        Batch {
            lane,
            seq,
            request,
            has_unusual_ids: false,
            pages: Vec::new(),
            second: None,
            settled: Vec::new(),
            read_back: 0,
            suspicion: Suspicion::default(),
            time_outs: TimeOuts::default(),
            accepted_at_failure: None,
            unreadable: Vec::new(),
            is_repeated: false,
            doubted: Arc::default(),
            refused: BTreeSet::new(),
            displacements: MAX_FAILED_REINDEX_ATTEMPTS,
            mended: Vec::new(),
            outages: None,
            uptime: None,
            resends: 0,
            flushed: 0,
            lookout: None,
        }
    }

    /// Makes the sink ask `lookout` before each request which objects it must skip.
    pub(crate) fn set_overwrite_guard(&mut self, lookout: Arc<dyn ConcurrentWriteLookout>) {
        self.lookout = Some(lookout);
    }

    /// Asks the [`ConcurrentWriteLookout`] which objects of a range must no longer be written, and marks them as skipped. True if
    /// there are any.
    pub(super) async fn skip_externally_changed(&mut self, range: Range<usize>) -> Result<bool> {
        let Some(lookout) = &self.lookout else {
            return Ok(false);
        };
        let keys = range.map(|at| self.request.key(at).clone()).collect();
        let skipped = BTreeSet::from_iter(lookout.keys_to_skip(keys).await?);
        for (key, outcome) in self.request.keys().zip(&mut self.settled) {
            if skipped.contains(key) {
                *outcome = Some(ObjectWriteOutcome::Skipped);
            }
        }
        Ok(!skipped.is_empty())
    }

    /// Marks these objects to be indexed again, whether the batch holds them or not.
    pub(crate) fn mark_for_reindex(&self, keys: impl IntoIterator<Item = Key>) {
        self.doubted.lock().extend(keys);
    }

    pub(super) fn mark_range_for_reindex(&self, range: Range<usize>) {
        self.mark_for_reindex(range.map(|at| self.request.key(at).clone()));
    }

    /// Marks the accepted objects to be sent and indexed again.
    pub(super) fn mark_accepted_for_resend(&mut self) {
        self.mark_for_reindex(self.accepted_keys());
        self.mark_for_reindex(self.second.iter().flat_map(|it| it.accepted_keys()));
        for outcome in &mut self.settled {
            outcome.take_if(|it| *it == ObjectWriteOutcome::Accepted);
        }
        self.second = None;
        self.flushed = 0;
        self.displacements = MAX_FAILED_REINDEX_ATTEMPTS;
    }

    pub(super) fn keys_to_reindex_in(&self, range: &Range<usize>) -> BTreeSet<Key> {
        let doubted = self.doubted.lock();
        let keys = range.clone().map(|at| self.request.key(at));
        keys.filter(|key| doubted.contains(key)).cloned().collect()
    }

    /// The number of finished objects, including those sent over the other protocol and those read back or indexed
    /// again.
    pub(super) fn progress_step_count(&self) -> usize {
        let settled = self.settled.iter().flatten().count();
        settled
            + self.read_back
            + self.mended.len()
            + self
                .second
                .as_ref()
                .map_or(0, |second| second.progress_step_count())
    }

    pub(super) fn rejected_keys(&self) -> BTreeSet<Key> {
        let outcomes = self.request.keys().zip(&self.settled);
        outcomes
            .filter(|(_, outcome)| matches!(outcome, Some(ObjectWriteOutcome::Rejected(_))))
            .map(|(key, _)| key.clone())
            .collect()
    }

    pub(super) fn accepted_keys(&self) -> Vec<Key> {
        let outcomes = self.request.keys().zip(&self.settled);
        outcomes
            .filter(|(_, outcome)| **outcome == Some(ObjectWriteOutcome::Accepted))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Copies the results of the objects that the `second` attempt has stored or skipped into this batch. If a batch
    /// has a key twice, the last object is stored.
    pub(super) fn adopt_retry_outcomes(&mut self, second: &Batch) {
        let outcomes = second.request.keys().zip(&second.settled);
        let ended: BTreeMap<&Key, &Option<ObjectWriteOutcome>> = outcomes
            .filter(|(_, outcome)| {
                matches!(
                    outcome,
                    Some(ObjectWriteOutcome::Accepted | ObjectWriteOutcome::Skipped)
                )
            })
            .collect();
        for (key, outcome) in self.request.keys().zip(&mut self.settled) {
            if let Some(ended) = ended.get(key) {
                outcome.clone_from(ended);
            }
        }
    }

    pub(super) fn unsettled_ranges(&self) -> Vec<Range<usize>> {
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for index in (0..self.request.len()).filter(|index| self.settled[*index].is_none()) {
            match ranges.last_mut() {
                Some(range) if range.end == index => range.end += 1,
                _ => ranges.push(index..index + 1),
            }
        }
        ranges.reverse();
        ranges
    }
}

fn first_and_last_key(request: &EncodedBatchRequest) -> Option<(Key, Key)> {
    let mut keys = request.keys();
    let first = keys.next()?;
    let last = keys.next_back().unwrap_or(first);
    Some((first.clone(), last.clone()))
}

/// The outcome of a finished batch.
pub(super) fn outcome_of_batch(batch: &mut Batch, counts_tenants: bool) -> Applied {
    let request = batch.request.finish_body();
    let mut rejects = batch.unreadable.clone();
    for (key, outcome) in batch.request.keys().zip(&batch.settled) {
        if let Some(ObjectWriteOutcome::Rejected(reason)) = outcome {
            rejects.push(Reject {
                key: key.clone(),
                reason: reason.clone(),
            });
        }
    }
    let rejected = rejects.len() as u32;
    let count = (batch.request.len() + batch.unreadable.len()) as u32;
    let receipt = Receipt {
        lane: batch.lane,
        seq: batch.seq,
        place: None,
        count,
        bytes: request.len() as u64,
        span: first_and_last_key(&batch.request),
        // The job stores no bytes of its own here, so there is nothing to hash.
        hash: *blake3::hash(&[]).as_bytes(),
        accepted: count - rejected,
        rejected,
        rejects_length: 0,
        conflicts: Conflicts::default(),
        tenants: if counts_tenants {
            tally_per_tenant(batch)
        } else {
            Vec::new()
        },
        written: Written::default(),
    };
    Applied {
        receipt,
        rejects,
        left: Vec::new(),
    }
}

/// The number of objects of each tenant, including rejected ones.
fn tally_per_tenant(batch: &Batch) -> Vec<TenantTally> {
    let unreadable = batch.unreadable.iter().map(|reject| &reject.key);
    let mut tallies: Vec<TenantTally> = Vec::new();
    for key in batch.request.keys().chain(unreadable) {
        match tallies.iter_mut().find(|tally| tally.tenant == key.tenant) {
            Some(tally) => tally.count += 1,
            None => tallies.push(TenantTally {
                tenant: key.tenant.clone(),
                count: 1,
                digest: [0; 32],
                vectors: None,
            }),
        }
    }
    tallies
}

/// A filter that passes on only the objects with these keys.
pub(super) struct SelectionFilter<'a>(pub &'a BTreeSet<Key>);

impl Mask for SelectionFilter<'_> {
    fn shows(&self, _: usize, key: &Key) -> bool {
        self.0.contains(key)
    }
}
