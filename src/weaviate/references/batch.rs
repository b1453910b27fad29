//! A batch of objects whose references are being written, and the state of each object.

use std::sync::Arc;

use crate::job::{Conflicts, LaneId, Receipt, Written};
use crate::model::Key;
use crate::pipe::{Applied, Reject, Suspicion};
use crate::weaviate::references::append_wait::AppendWait;
use crate::weaviate::references::links::ObjectReferences;
use crate::weaviate::write::lookout::ConcurrentWriteLookout;

/// The maximum number of attempts to write the references of an object that differ when they are read back.
const MAX_WRITE_ATTEMPTS: u32 = 3;

/// How far the references of an object are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReferenceWriteState {
    /// An earlier run may have written the references, although the journal does not tell. The object must be read
    /// first.
    Unseen,
    /// Nothing was sent yet.
    New,
    /// The object's lists of references are being replaced, starting with this one. The server may have stored any
    /// part.
    Replacing(usize),
    /// All lists were sent, but must be read back, because the server's empty reply proves nothing.
    Unproven,
    /// The references are written, or were given up. Centroids and indexing may still be due.
    Settled,
}

/// Whether the server has computed the centroids of an object: the vectors that it derives from the object's
/// references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CentroidState {
    Due,
    /// The computation was requested, with an unknown outcome.
    InDoubt,
    Done,
}

/// The references of one object, and how far writing them has progressed.
#[derive(Debug)]
pub(super) struct ObjectWriteProgress {
    pub links: ObjectReferences,
    pub state: ReferenceWriteState,
    pub centroids: CentroidState,
    /// True if a write of its references had an unknown outcome.
    pub is_doubted: bool,
    /// True if the job has stopped writing its references. Other faults concern only a part of them.
    pub is_given_up: bool,
    /// True if the server had all its lists before this run sent any.
    pub is_found_complete: bool,
    /// True if the server may still be appending references to it.
    pub has_lost_append: bool,
    /// True if it has got a list by an append that the server's indexes of null states and times do not follow.
    pub has_outdated_indexes: bool,
    /// True if it has yet to be indexed again for that reason.
    pub awaits_reindexing: bool,
    /// The number of its lists that were emptied, so that they are indexed again.
    pub emptied: usize,
    pub suspicion: Suspicion,
    /// How many times the references differed when they were read back.
    differences: u32,
}

impl ObjectWriteProgress {
    pub fn new(links: ObjectReferences) -> Self {
        ObjectWriteProgress {
            state: if links.lists.is_empty() {
                ReferenceWriteState::Settled
            } else {
                ReferenceWriteState::New
            },
            links,
            centroids: CentroidState::Due,
            is_doubted: false,
            is_given_up: false,
            is_found_complete: false,
            has_lost_append: false,
            has_outdated_indexes: false,
            awaits_reindexing: false,
            emptied: 0,
            suspicion: Suspicion::default(),
            differences: 0,
        }
    }

    /// Chooses how to write the object, from the references that the server has `shown`. What an earlier run may have
    /// written is replaced; only an object without references can be appended to.
    pub fn plan_write_from_stored_links(&mut self, shown: Option<&ObjectReferences>) {
        self.state = match shown {
            Some(shown) if shown.lists.is_empty() => ReferenceWriteState::New,
            _ => ReferenceWriteState::Replacing(0),
        };
    }

    /// Notes that an append has outdated the indexes of the object, if `is_outdated`. Otherwise changes nothing.
    pub fn set_outdated_indexes(&mut self, is_outdated: bool) {
        self.has_outdated_indexes |= is_outdated;
        self.awaits_reindexing |= is_outdated;
    }

    /// Marks the object as failed.
    pub fn give_up(&mut self, fault: impl Into<String>) {
        self.links.faults.push(fault.into());
        self.is_given_up = true;
        self.state = ReferenceWriteState::Settled;
    }

    /// Schedules another write, or gives up after too many. Call it if the stored references differ from those written:
    /// another client changed them, or an earlier request was delayed.
    pub fn retry_or_fail_after_mismatch(&mut self) {
        self.differences += 1;
        self.state = ReferenceWriteState::Replacing(0);
        if self.differences >= MAX_WRITE_ATTEMPTS {
            self.give_up("its references differ from the written ones");
        }
    }
}

/// A batch of references to write.
pub struct ReferenceBatch {
    lane: LaneId,
    seq: u64,
    pub(super) keys: Vec<Key>,
    /// The number of objects that neither pass can write. The first pass has reported them.
    pub(super) unreadable: usize,
    /// True if an earlier run may have written parts of the batch.
    pub(super) is_repeated: bool,
    is_looked_at: bool,
    /// The objects with references, or with an invalid value in a reference property.
    pub(super) objects: Vec<ObjectWriteProgress>,
    /// The total number of objects written by all lanes when an object of this batch last failed.
    pub(super) written_at_failure: Option<u64>,
    pub(super) lookout: Option<Arc<dyn ConcurrentWriteLookout>>,
    /// The maximum number of objects in the next question to the lookout before an append.
    pub(super) objects_per_look: usize,
    /// The wait that must end before a list is replaced; `None` if no append was lost.
    pub(super) append_wait: Option<AppendWait>,
    /// The most objects that one wait has read. A sum would show progress for ever if every append is lost.
    pub(super) most_awaited_reads: usize,
}

impl ReferenceBatch {
    pub(super) fn new(lane: LaneId, seq: u64, is_repeated: bool) -> Self {
        ReferenceBatch {
            lane,
            seq,
            keys: Vec::new(),
            unreadable: 0,
            is_repeated,
            is_looked_at: false,
            objects: Vec::new(),
            written_at_failure: None,
            lookout: None,
            objects_per_look: usize::MAX,
            append_wait: None,
            most_awaited_reads: 0,
        }
    }

    pub(super) fn add(&mut self, links: ObjectReferences) {
        if !(links.lists.is_empty() && links.faults.is_empty()) {
            self.objects.push(ObjectWriteProgress {
                is_doubted: self.is_repeated,
                ..ObjectWriteProgress::new(links)
            });
        }
    }

    /// True if the references of some object must still be written or read back.
    pub(super) fn has_open_objects(&self) -> bool {
        let mut objects = self.objects.iter();
        objects.any(|object| object.state != ReferenceWriteState::Settled)
    }

    /// Makes the batch wait for the objects that have just lost an append, before it replaces any list.
    pub(super) fn begin_append_wait(&mut self) {
        self.append_wait = Some(AppendWait::for_own_append());
    }

    /// Makes the batch wait for an append that an earlier attempt may have sent for any of its objects.
    pub(crate) fn expect_earlier_append(&mut self) {
        self.append_wait = Some(AppendWait::for_earlier_attempt());
        for object in &mut self.objects {
            object.has_lost_append = !object.links.lists.is_empty();
        }
    }

    /// Notes that no append to the objects of the batch is running any more.
    pub(crate) fn end_append_wait(&mut self) {
        self.append_wait = None;
        for object in &mut self.objects {
            object.has_lost_append = false;
        }
    }

    /// Marks the objects of which this run has sent nothing, so that they are read before they are written. Only the
    /// first call has an effect.
    pub(super) fn require_read_before_write(&mut self) {
        if !std::mem::replace(&mut self.is_looked_at, true) {
            let new = self.objects.iter_mut();
            let new = new.filter(|object| object.state == ReferenceWriteState::New);
            new.for_each(|object| object.state = ReferenceWriteState::Unseen);
        }
    }

    /// The number of finished steps. If it grows, the batch makes progress.
    pub(super) fn progress_step_count(&self) -> usize {
        let steps = self.objects.iter().map(|object| match object.state {
            ReferenceWriteState::Unseen | ReferenceWriteState::New => 0,
            ReferenceWriteState::Replacing(next) => next,
            ReferenceWriteState::Unproven => object.links.lists.len(),
            ReferenceWriteState::Settled => {
                object.links.lists.len() + 1 + usize::from(object.centroids == CentroidState::Done)
            }
        });
        // An emptied list counts for more than the steps that its object repeats.
        let mended = self.objects.iter().map(|object| {
            object.emptied * (object.links.lists.len() + 3)
                + usize::from(object.state == ReferenceWriteState::Settled && !object.is_doubted)
                + usize::from(object.has_outdated_indexes && !object.awaits_reindexing)
        });
        steps.chain(mended).sum::<usize>() + self.most_awaited_reads
    }

    /// The outcome, after all objects are finished.
    pub(super) fn to_outcome(&self) -> Applied {
        let with_faults = self
            .objects
            .iter()
            .filter(|object| !object.links.faults.is_empty());
        let rejects: Vec<Reject> = with_faults
            .map(|object| Reject {
                key: object.links.key.clone(),
                reason: object.links.faults.join("; "),
            })
            .collect();
        let count = (self.keys.len() + self.unreadable) as u32;
        let rejected = (rejects.len() + self.unreadable) as u32;
        let targets = self.objects.iter().flat_map(|object| &object.links.lists);
        let bytes = targets.flat_map(|list| &list.targets).map(String::len);
        let receipt = Receipt {
            lane: self.lane,
            seq: self.seq,
            place: None,
            count,
            bytes: bytes.sum::<usize>() as u64,
            span: self.keys.first().cloned().zip(self.keys.last().cloned()),
            hash: *blake3::hash(&[]).as_bytes(),
            accepted: count - rejected,
            rejected,
            rejects_length: 0,
            conflicts: Conflicts::default(),
            tenants: Vec::new(),
            written: Written::default(),
        };
        Applied {
            receipt,
            rejects,
            left: Vec::new(),
        }
    }
}
