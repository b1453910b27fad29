//! The ids that the journal retains: those of each lane's uncommitted batch and of its last two committed batches.
//!
//! Only [`Lanes`] decides when ids become obsolete. It is updated with each step, both when the step is appended and
//! when it is read back. So the writer and the reader agree on which ids must exist.

use std::collections::{BTreeMap, VecDeque};

use crate::error::{Error, Kind, Result};
use crate::job::{Cursor, JobId, LaneId, Step};
use crate::journal::store::ids;
use crate::journal::store::record::{Address, IdsMark, RunningHash, damaged_journal_error};
use crate::model::Key;

/// The number of committed batches of each lane whose ids are retained.
pub(in crate::journal) const RETAINED_BATCHES: usize = 2;

/// Tracks, for every lane, which records of ids the journal must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::journal) struct Lanes {
    job: JobId,
    lanes: BTreeMap<LaneId, LaneHashChain>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct LaneHashChain {
    /// The sequence number of the next batch.
    next: u64,
    /// The running hash of the lane's ids before its oldest retained batch.
    before: RunningHash,
    /// The retained batches; the last one has the number `next - 1`.
    kept: VecDeque<IdsMark>,
    pending: Option<IdsMark>,
}

impl LaneHashChain {
    fn running_hash(&self) -> RunningHash {
        self.kept.back().map_or(self.before, |mark| mark.running)
    }

    /// The retained batches with their sequence numbers.
    fn retained_batches(&self) -> impl Iterator<Item = (u64, IdsMark)> {
        (self.next - self.kept.len() as u64..).zip(self.kept.iter().copied())
    }

    fn id_record_addresses(&self, lane: LaneId) -> Vec<Address> {
        let kept = self
            .retained_batches()
            .flat_map(|(seq, mark)| committed_id_addresses(lane, seq, mark));
        kept.chain(pending_id_addresses(lane, self.pending))
            .collect()
    }
}

fn committed_id_addresses(lane: LaneId, seq: u64, mark: IdsMark) -> impl Iterator<Item = Address> {
    (0..mark.parts).map(move |part| Address::Kept { lane, seq, part })
}

fn pending_id_addresses(lane: LaneId, mark: Option<IdsMark>) -> impl Iterator<Item = Address> {
    (0..mark.map_or(0, |mark| mark.parts)).map(move |part| Address::Intended { lane, part })
}

impl Lanes {
    pub(in crate::journal) fn for_job(job: &JobId) -> Self {
        Lanes {
            job: job.clone(),
            lanes: BTreeMap::new(),
        }
    }

    fn get_or_create_chain(&mut self, lane: LaneId) -> &mut LaneHashChain {
        let job = &self.job;
        self.lanes.entry(lane).or_insert_with(|| LaneHashChain {
            next: 0,
            before: ids::initial_lane_hash(job, lane),
            kept: VecDeque::new(),
            pending: None,
        })
    }

    /// The running hash that the next ids of the lane continue.
    pub(in crate::journal) fn running_hash(&mut self, lane: LaneId) -> RunningHash {
        self.get_or_create_chain(lane).running_hash()
    }

    /// Applies a step and returns the records that it makes obsolete. `mark` describes the ids of the step.
    pub(in crate::journal) fn apply_step(
        &mut self,
        step: &Step,
        mark: Option<IdsMark>,
    ) -> Result<Vec<Address>> {
        match step {
            Step::Intended(lane, intent) => self.record_intent(*lane, intent.seq, mark),
            Step::Committed(lane, receipt, _) => {
                self.record_committed_batch(*lane, receipt.seq, mark)
            }
            Step::Drained(lane) => Ok(self.remove_finished_lane(*lane)),
            _ => Ok(Vec::new()),
        }
    }

    fn record_intent(
        &mut self,
        lane: LaneId,
        seq: u64,
        mark: Option<IdsMark>,
    ) -> Result<Vec<Address>> {
        let chain = self.get_or_create_chain(lane);
        check_batch_number(lane, seq, chain.next)?;
        let obsolete = std::mem::replace(&mut chain.pending, mark);
        Ok(pending_id_addresses(lane, obsolete).collect())
    }

    fn record_committed_batch(
        &mut self,
        lane: LaneId,
        seq: u64,
        mark: Option<IdsMark>,
    ) -> Result<Vec<Address>> {
        let chain = self.get_or_create_chain(lane);
        check_batch_number(lane, seq, chain.next)?;
        let mark = mark.ok_or_else(|| damaged_journal_error("a batch has no ids"))?;
        let mut obsolete: Vec<Address> = pending_id_addresses(lane, chain.pending.take()).collect();
        chain.kept.push_back(mark);
        chain.next += 1;
        if chain.kept.len() > RETAINED_BATCHES
            && let Some(dropped) = chain.kept.pop_front()
        {
            chain.before = dropped.running;
            let seq = chain.next - 1 - RETAINED_BATCHES as u64;
            obsolete.extend(committed_id_addresses(lane, seq, dropped));
        }
        Ok(obsolete)
    }

    fn remove_finished_lane(&mut self, lane: LaneId) -> Vec<Address> {
        let chain = self.lanes.remove(&lane);
        chain.map_or_else(Vec::new, |chain| chain.id_record_addresses(lane))
    }

    /// Takes the records of ids that the journal must have out of `found`, checks their chain of hashes, and returns
    /// them. Any record that remains in `found` should not exist.
    pub(in crate::journal) fn collect_kept_ids(
        &self,
        found: &mut BTreeMap<Address, Vec<u8>>,
    ) -> Result<KeptIds> {
        let mut kept = BTreeMap::new();
        for (lane, chain) in &self.lanes {
            kept.insert(*lane, collect_ids_of_lane(*lane, chain, found)?);
        }
        Ok(KeptIds { lanes: kept })
    }
}

fn collect_ids_of_lane(
    lane: LaneId,
    chain: &LaneHashChain,
    found: &mut BTreeMap<Address, Vec<u8>>,
) -> Result<LaneIds> {
    let mut running = chain.before;
    let mut batches = VecDeque::new();
    for (seq, mark) in chain.retained_batches() {
        let bodies = take_required_id_records(committed_id_addresses(lane, seq, mark), found)?;
        running = check_hash_chain(running, mark, &bodies)?;
        batches.push_back((seq, bodies));
    }
    let mut pending = None;
    if let Some(mark) = chain.pending {
        let bodies = take_required_id_records(pending_id_addresses(lane, Some(mark)), found)?;
        check_hash_chain(running, mark, &bodies)?;
        pending = Some((chain.next, bodies));
    }
    Ok(LaneIds { batches, pending })
}

/// Removes the records of ids at these `addresses` from `found`, and returns them. A missing record is reported as a
/// damaged journal.
fn take_required_id_records(
    addresses: impl Iterator<Item = Address>,
    found: &mut BTreeMap<Address, Vec<u8>>,
) -> Result<Vec<Vec<u8>>> {
    let missing = || damaged_journal_error("the ids of a batch are missing");
    addresses
        .map(|address| found.remove(&address).ok_or_else(missing))
        .collect()
}

fn check_hash_chain(before: RunningHash, mark: IdsMark, bodies: &[Vec<u8>]) -> Result<RunningHash> {
    let running = bodies.iter().try_fold(before, |before, body| {
        ids::checked_running_hash(&before, body)
    })?;
    if running == mark.running {
        Ok(running)
    } else {
        Err(damaged_journal_error(
            "the ids of a batch do not match its entry",
        ))
    }
}

fn check_batch_number(lane: LaneId, seq: u64, next: u64) -> Result<()> {
    if seq == next {
        Ok(())
    } else {
        Err(Error::new(
            Kind::Failed,
            format!("worker {lane} submits batch {seq}, expected {next}"),
        ))
    }
}

/// The ids of the recent batches of each lane, as the journal had them when it was opened. Each id takes 16 bytes.
#[derive(Debug, Default)]
pub struct KeptIds {
    lanes: BTreeMap<LaneId, LaneIds>,
}

type PackedBatch = (u64, Vec<Vec<u8>>);

#[derive(Debug)]
struct LaneIds {
    batches: VecDeque<PackedBatch>,
    pending: Option<PackedBatch>,
}

/// A batch whose object ids the journal still has: a lane's pending batch, or one of its last committed ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptBatch {
    /// The sequence number of the batch within its lane.
    pub seq: u64,
    /// The cursor after the batch.
    pub cursor: Cursor,
    /// The keys of the batch, in the order in which the lane has read them; empty if none were submitted.
    pub keys: Vec<Key>,
}

impl KeptIds {
    /// The batch that a lane intended but did not commit. [`Source::again`](crate::pipe::Source::again) reads its
    /// objects.
    pub fn pending(&self, lane: LaneId) -> Result<Option<KeptBatch>> {
        let pending = self.lanes.get(&lane).and_then(|ids| ids.pending.as_ref());
        pending.map(unpack_batch).transpose()
    }

    /// The committed batches of a lane whose ids are retained, oldest first; none for a finished lane.
    pub fn batches(&self, lane: LaneId) -> Result<Vec<KeptBatch>> {
        let ids = self.lanes.get(&lane);
        ids.into_iter()
            .flat_map(|ids| &ids.batches)
            .map(unpack_batch)
            .collect()
    }

    /// The number of the oldest batch of a lane whose ids are retained.
    pub fn watermark(&self, lane: LaneId) -> Option<u64> {
        let oldest = self.lanes.get(&lane)?.batches.front()?;
        Some(oldest.0)
    }
}

fn unpack_batch((seq, bodies): &PackedBatch) -> Result<KeptBatch> {
    let mut batch = KeptBatch {
        seq: *seq,
        cursor: Cursor::Start,
        keys: Vec::new(),
    };
    for body in bodies {
        let part = ids::unpack_ids(body)?;
        batch.cursor = part.cursor;
        batch.keys.extend(part.keys);
    }
    Ok(batch)
}
