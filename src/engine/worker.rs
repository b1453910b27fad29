//! Moves the objects of one lane. For each batch it reads the pages, records the intent, writes the batch and commits
//! its receipt, in this order.
//!
//! The lane's [`Reader`] reads pages ahead. While one batch is made durable, the next one is encoded. That batch is
//! written only after the previous one is committed, so a crash leaves at most one batch of a lane with an unknown
//! outcome.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use futures_util::future::BoxFuture;

use super::committer::Submitted;
use super::rate::Amount;
use super::reader::Reader;
use super::shared::PassState;
use super::stop;
use crate::error::{Error, Kind, Restart, Result};
use crate::event::Event;
use crate::job::{Cursor, Intent, Lane, Pass, Step, Written};
use crate::journal::Entry;
use crate::model::Key;
use crate::pipe::{Appetite, Nothing, Page, Reject, Sink, Source, server_time};

/// The number of objects outside the user's selection after which a lane commits its cursor, even if the batch is
/// empty. A resumed job then reads at most this many unselected objects again.
const CHECKPOINT: usize = 100_000;

/// What the journal needs to know about a batch while its pages are gathered: its keys, its size and its last cursor.
struct BatchInProgress {
    began: Instant,
    bytes: usize,
    keys: Vec<Key>,
    /// The ranges of `keys` that the sink received; the other objects could not be read.
    readable: Vec<Range<usize>>,
    end: Cursor,
}

/// Moves the remaining objects of a lane from the source to the sink, batch by batch, and records the lane as finished.
pub(super) async fn run_lane<S: Source, K: Sink>(
    shared: Arc<PassState<S, K>>,
    mut lane: Lane,
) -> Result<()> {
    if let Some(intent) = lane.intent.clone() {
        repeat_intended_batch(&shared, &mut lane, &intent).await?;
    }

    let mut reader = Reader::start(&shared, &lane);
    let mut before = None;
    // The cursor that was reached, and the number of unselected objects that were read since the last batch.
    let mut reached = lane.cursor.clone();
    let mut unselected = 0;
    let mut limit = shared.new_batch_limit();

    loop {
        let mut batch = shared.sink.begin(&lane);
        let mut gathered = BatchInProgress::starting_at(reached.clone());
        let mut has_page = false;
        let end = loop {
            let has_moved = gathered.end != lane.cursor;
            let page = tokio::select! {
                biased;
                () = limit.wait_until_reached(), if has_moved => break BatchEnd::Open,
                page = reader.next_page() => match page {
                    Ok(page) => page,
                    Err(error) => break BatchEnd::Failed(error),
                },
            };

            let appetite = shared.sink.append(&mut batch, &page)?;
            has_page = true;
            let is_last = page.is_last;
            unselected += page.unselected.len();
            limit.count_page();
            shared.report_uncommitted_objects(page.keys.len());
            gathered.add_page(page);

            if is_last {
                break BatchEnd::Drained;
            }
            let is_full = appetite == Appetite::Full
                || is_batch_large_enough(&shared, &gathered)
                || unselected >= CHECKPOINT;
            if is_full || shared.halt.is_cancelled() {
                break BatchEnd::Open;
            }
        };

        // A batch is written only after the previous one is committed, so a crash leaves at most one in doubt.
        wait_for_commit(&mut before).await?;
        // Store what was read before the failure, because the network may be down for long.
        let is_overdue = limit.is_reached() && gathered.end != lane.cursor;
        let is_checkpoint =
            (unselected >= CHECKPOINT || is_overdue) && !matches!(end, BatchEnd::Drained);
        reached = gathered.end.clone();
        let objects = gathered.keys.len() as u64;
        if objects > 0 || is_checkpoint {
            // A checkpoint may cover only the pages of earlier, empty batches, but a sink expects a page in each batch.
            if !has_page {
                shared
                    .sink
                    .append(&mut batch, &empty_page(reached.clone()))?;
            }
            before = Some(record_intent_and_write(&shared, &mut lane, &mut batch, gathered).await?);
            unselected = 0;
            limit.reset_for_next_batch();
            if lane.pass == Pass::References {
                shared.report_references_progress(objects);
            }
        }

        if matches!(end, BatchEnd::Open) && !shared.halt.is_cancelled() {
            continue;
        }

        wait_for_commit(&mut before).await?;
        return match end {
            BatchEnd::Drained => shared.committer.commit(Step::Drained(lane.id).into()).await,
            BatchEnd::Failed(error) => Err(error),
            BatchEnd::Open => Err(stop::interrupted_error()),
        };
    }
}

/// A page without objects that ends at this cursor.
fn empty_page(end: Cursor) -> Page {
    Page {
        keys: Vec::new(),
        objects: Arc::new(Nothing),
        unreadable: Vec::new(),
        unselected: Vec::new(),
        end,
        bytes: 0,
        is_last: false,
    }
}

/// Waits until the previous batch is committed.
async fn wait_for_commit(before: &mut Option<Submitted>) -> Result<()> {
    match before.take() {
        Some(submitted) => submitted.wait_until_durable().await,
        None => Ok(()),
    }
}

/// Why a lane stops adding pages to its current batch.
enum BatchEnd {
    /// The batch is full or overdue, or the attempt is stopping. The lane has more objects.
    Open,
    Drained,
    Failed(Error),
}

impl BatchInProgress {
    fn starting_at(end: Cursor) -> Self {
        BatchInProgress {
            began: Instant::now(),
            bytes: 0,
            keys: Vec::new(),
            readable: Vec::new(),
            end,
        }
    }

    fn add_page(&mut self, page: Page) {
        let first = self.keys.len();
        self.keys.extend(page.keys);
        self.readable.push(first..self.keys.len());
        self.keys
            .extend(page.unreadable.into_iter().map(|reject| reject.key));
        self.bytes += page.bytes;
        self.end = page.end;
    }

    /// Returns, for each object that the sink received, whether it was written. An object counts as written unless it
    /// is among the `rejects`, or among the objects that the sink has `left` out.
    fn written_objects_bitmap(&self, rejects: &[Reject], left: &[Key]) -> Written {
        if rejects.is_empty() && left.is_empty() {
            let count = self.readable.iter().map(Range::len).sum::<usize>();
            return Written::all(count as u32);
        }
        let rejected = rejects.iter().map(|reject| &reject.key);
        let unwritten: HashSet<&Key> = rejected.chain(left).collect();
        let readable = self.readable.iter().cloned().flatten();
        Written::of(readable.map(|at| !unwritten.contains(&self.keys[at])))
    }

    fn to_intent(&self, lane: &Lane) -> Intent {
        Intent {
            seq: lane.seq,
            end: self.end.clone(),
            count: self.keys.len() as u32,
            hash: hash_keys(&self.keys),
        }
    }
}

fn hash_keys(keys: &[Key]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for key in keys {
        let tenant = key.tenant.as_str().as_bytes();
        hasher
            .update(&(tenant.len() as u32).to_le_bytes())
            .update(tenant)
            .update(&key.id.0);
    }
    *hasher.finalize().as_bytes()
}

/// True if the keys in `read` are those of the batch that `intent` records. `recorded` has the batch's keys from the
/// journal, and is needed because a live collection may return the keys in another order after it has deleted some of
/// the objects.
fn keys_match_intent(read: &[Key], intent: &Intent, recorded: &[Key]) -> bool {
    let is_same_set = || {
        let read: HashSet<&Key> = read.iter().collect();
        let recorded: HashSet<&Key> = recorded.iter().collect();
        read == recorded
    };
    hash_keys(read) == intent.hash
        || hash_keys(recorded) == intent.hash && read.len() == recorded.len() && is_same_set()
}

/// True if a batch should get no further page. With a batch size that the user chose, or a rate for writes to a server,
/// a batch has only one page, because two pages could exceed that limit.
fn is_batch_large_enough<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    gathered: &BatchInProgress,
) -> bool {
    let is_paced = K::NEEDS_INTENT && !shared.write_rate.is_unlimited();
    (shared.context.tuning.batch_size.is_some() || is_paced) && !gathered.keys.is_empty()
        || gathered.keys.len() >= shared.max_batch_objects()
}

async fn record_intent_and_write<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &mut Lane,
    batch: &mut K::Batch,
    gathered: BatchInProgress,
) -> Result<Submitted> {
    if K::NEEDS_INTENT {
        let step = Step::Intended(lane.id, gathered.to_intent(lane));
        shared
            .committer
            .commit(Entry {
                step,
                keys: gathered.keys.clone(),
            })
            .await?;
        shared.context.reporter.event(&Event::Intended {
            lane: lane.id,
            seq: lane.seq,
        });
    }
    write_and_submit_receipt(shared, lane, batch, gathered).await
}

async fn write_and_submit_receipt<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &mut Lane,
    batch: &mut K::Batch,
    gathered: BatchInProgress,
) -> Result<Submitted> {
    let policy = &shared.context.policy;
    let mut tries = policy.tries("store a batch");
    let mut done = 0;
    let mut is_repeated = lane.intent.is_some();
    // A batch can be divided only if its cursor is a key, because only then is there a cursor after each object.
    let is_divisible = !K::NEEDS_INTENT && matches!(gathered.end, Cursor::After(_));

    let applied = loop {
        if is_divisible && let Some(first) = shared.sink.piece(batch)? {
            return write_in_pieces(shared, lane, batch, first, gathered.end).await;
        }

        let amount = Amount {
            objects: gathered.keys.len(),
            bytes: gathered.bytes,
        };
        // An archive is written in large pieces, so only the reads of a backup keep the rate.
        let permit = if K::NEEDS_INTENT {
            Some(
                shared
                    .write_rate
                    .acquire_write_permit(amount, &shared.halt)
                    .await?,
            )
        } else {
            None
        };

        let began = Instant::now();
        let retries = policy.progress.retries();
        let (outcome, stated) = server_time::measure(Box::pin(shared.sink.apply(batch))).await;
        drop(permit);

        // If the server does not state its processing time, the measured time counts only if it includes no wait for a
        // retry.
        let took = stated.or((policy.progress.retries() == retries).then(|| began.elapsed()));
        if let (Ok(_), Some(size), Some(took), false) =
            (&outcome, &shared.write_size, took, is_repeated)
        {
            size.lock()
                .adapt_to_write_time(gathered.keys.len(), took.min(began.elapsed()));
        }

        let error = match outcome {
            Ok(applied) => break applied,
            Err(error) => error,
        };
        is_repeated = true;
        // A batch that is stored in several requests may take longer than the retry limit, and on a bad network
        // some of them always fail. So progress resets the timer and the delays.
        if K::done(batch) > done {
            done = K::done(batch);
            policy.progress.touch();
            tries = policy.tries("store a batch");
        }
        tries.pause(error).await?;
    };

    shared.context.reporter.event(&Event::Applied {
        lane: lane.id,
        seq: lane.seq,
        took: gathered.began.elapsed(),
    });

    let mut receipt = applied.receipt;
    *shared.page_multiple.lock() = Some(gathered.bytes as f64 / receipt.bytes.max(1) as f64);
    receipt.written = gathered.written_objects_bitmap(&applied.rejects, &applied.left);
    lane.objects += u64::from(receipt.written.count());
    let BatchInProgress { keys, end, .. } = gathered;
    let step = Step::Committed(lane.id, Box::new(receipt), end.clone());
    let entry = Entry { step, keys };
    let submitted = shared.committer.submit(entry, applied.rejects)?;

    lane.seq += 1;
    lane.cursor = end;
    lane.intent = None;
    Ok(submitted)
}

/// Writes and commits a batch in smaller pieces, each as a batch of its own, after the sink has given up on storing it
/// `whole`. `piece` is the first piece, and `end` is the cursor after the last one.
fn write_in_pieces<'a, S: Source, K: Sink>(
    shared: &'a PassState<S, K>,
    lane: &'a mut Lane,
    whole: &'a mut K::Batch,
    mut piece: Page,
    end: Cursor,
) -> BoxFuture<'a, Result<Submitted>> {
    Box::pin(async move {
        // The abandoned upload of the whole batch may still arrive. An empty batch uses up its sequence number, so that
        // the upload replaces no piece.
        let mut batch = shared.sink.begin(lane);
        let mut gathered = BatchInProgress::starting_at(lane.cursor.clone());
        loop {
            write_and_submit_receipt(shared, lane, &mut batch, gathered)
                .await?
                .wait_until_durable()
                .await?;
            if shared.halt.is_cancelled() {
                return Err(stop::interrupted_error());
            }
            batch = shared.sink.begin(lane);
            gathered = BatchInProgress::starting_at(lane.cursor.clone());
            shared.sink.append(&mut batch, &piece)?;
            gathered.add_page(piece);
            match shared.sink.piece(whole)? {
                Some(next) => piece = next,
                None => {
                    return write_and_submit_receipt(
                        shared,
                        lane,
                        &mut batch,
                        BatchInProgress { end, ..gathered },
                    )
                    .await;
                }
            }
        }
    })
}

/// Reads and writes a batch again whose intent is in the journal without a receipt. Fails if the source no longer has
/// the same objects.
async fn repeat_intended_batch<S: Source, K: Sink>(
    shared: &PassState<S, K>,
    lane: &mut Lane,
    intent: &Intent,
) -> Result<()> {
    shared.context.repeats.fetch_add(1, Ordering::Relaxed);
    let kept = shared.ids.pending(lane.id)?;
    let keys = kept.map(|batch| batch.keys).unwrap_or_default();
    let policy = &shared.context.policy;
    let page = policy
        .run("read a batch again", || {
            shared.source.again(lane, intent, &keys)
        })
        .await?;
    let mut gathered = BatchInProgress::starting_at(intent.end.clone());
    let mut batch = shared.sink.begin(lane);
    shared.sink.append(&mut batch, &page)?;
    gathered.add_page(page);
    gathered.end = intent.end.clone();
    if !keys_match_intent(&gathered.keys, intent, &keys) {
        return Err(Error::new(
            Kind::Mismatch,
            "objects of the interrupted batch no longer exist in the source",
        )
        .with_restart_hint(
            Restart::start_over().preceded_by("the source was changed between the attempts; "),
        ));
    }
    let applied = write_and_submit_receipt(shared, lane, &mut batch, gathered).await?;
    applied.wait_until_durable().await
}
