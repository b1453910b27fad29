//! The sink of a backup: writes batches of pages as units of an archive.
//!
//! Pages are encoded and compressed in the lane's own task when they are appended. `apply` cannot be cancelled halfway:
//! a batch is in the archive with a receipt, or it is not. `barrier` makes all applied batches durable. After a failed
//! `barrier` nothing more is accepted, because a system may discard data that it could not write.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use crate::archive::ends::pieces::{MAX_UNDIVIDED_PART_BYTES, PartSplitter, UploadSizeLimit};
use crate::archive::index::{DigestAndIndexVisitor, ObjectIndexEntry};
use crate::archive::layout::document::stream::StreamedDocument;
use crate::archive::layout::{Encoder, UnitPlacement, UnitWriter};
use crate::error::{Error, Kind, Result};
use crate::format::{Both, Digester, Shape, Tallies};
use crate::job::{Conflicts, Lane, LaneId, Receipt, Written};
use crate::model::{Definition, Key, Times};
use crate::pipe::{Appetite, Applied, Page, Reject, Sink, TimeOuts, Vector, Visit};
use crate::sync::Mutex;

/// The options for writing objects to an archive. They may change between the runs of a job, except for `with_digest`.
#[derive(Clone)]
pub struct SinkOptions {
    /// Whether receipts get a digest per tenant. All runs of a job must agree.
    pub with_digest: bool,
    /// A part is complete when it reaches this number of bytes.
    pub part_bytes: u64,
}

impl Default for SinkOptions {
    fn default() -> Self {
        SinkOptions {
            with_digest: true,
            // The last page adds up to two megabytes, and each worker of a restore holds a whole part.
            part_bytes: 3_000_000,
        }
    }
}

/// The size in bytes of the largest unit whose encoder is reused. An encoder with a larger unit is not reused, because
/// it would keep its memory.
const MAX_REUSED_ENCODER_BYTES: usize = 16 << 20;

/// The archive as a sink. Made by `create` and `reopen` of an [`UnfinishedArchive`](crate::archive::UnfinishedArchive).
pub struct ArchiveSink {
    writer: Box<dyn UnitWriter>,
    part_bytes: u64,
    shape: Option<Arc<Shape>>,
    /// The encoders of finished batches, to reuse their memory.
    idle: Mutex<Vec<Box<dyn Encoder>>>,
    is_poisoned: AtomicBool,
    upload_size: Mutex<UploadSizeLimit>,
}

/// A batch that is being written.
pub struct Batch {
    lane: LaneId,
    seq: u64,
    /// Encodes the objects of the batch; `None` before the first object.
    encoder: Option<Box<dyn Encoder>>,
    digester: Option<Digester>,
    is_broken: bool,
    count: u32,
    span: Option<(Key, Key)>,
    tallies: Tallies,
    /// The index entries of the batch's objects; empty if the archive has no index.
    index: Vec<ObjectIndexEntry>,
    unreadable: Vec<Reject>,
    receipt: Option<Receipt>,
    /// True if the caller asks for smaller pieces of the batch before each attempt.
    is_divisible: bool,
    time_outs: TimeOuts,
    pieces: Option<PartSplitter>,
}

impl Batch {
    fn receipt(&self, placed: &UnitPlacement) -> Receipt {
        Receipt {
            lane: self.lane,
            seq: self.seq,
            place: placed.place,
            count: self.count,
            bytes: placed.length,
            span: self.span.clone(),
            hash: placed.hash,
            accepted: self.count,
            rejected: u32::try_from(self.unreadable.len()).unwrap_or(u32::MAX),
            rejects_length: 0,
            conflicts: Conflicts::default(),
            tenants: self.tallies.list().to_vec(),
            written: Written::default(),
        }
    }

    fn count_page(&mut self, page: &Page) -> Result<()> {
        self.count = u32::try_from(page.keys.len())
            .ok()
            .and_then(|more| self.count.checked_add(more))
            .ok_or_else(|| Error::new(Kind::Failed, "a batch is too large"))?;
        if let (Some(first), Some(last)) = (page.keys.first(), page.keys.last()) {
            let first = self
                .span
                .take()
                .map_or_else(|| first.clone(), |(start, _)| start);
            self.span = Some((first, last.clone()));
        }
        match &mut self.digester {
            Some(digester) => self.tallies.merge(digester.take().list()),
            None => page
                .keys
                .iter()
                .for_each(|key| self.tallies.add(&key.tenant, 1, Default::default(), None)),
        }
        self.unreadable.extend_from_slice(&page.unreadable);
        Ok(())
    }
}

/// Counts the objects that a page passes to an encoder.
struct ObjectCounter<'a> {
    encoder: &'a mut dyn Encoder,
    count: usize,
}

impl Visit for ObjectCounter<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.encoder.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.encoder.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.encoder.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.count += 1;
        self.encoder.end()
    }
}

impl ArchiveSink {
    pub(crate) fn new(
        writer: Box<dyn UnitWriter>,
        definition: &Definition,
        options: &SinkOptions,
    ) -> Result<Self> {
        let shape = options.with_digest.then(|| Shape::of(definition));
        Ok(ArchiveSink {
            writer,
            part_bytes: options.part_bytes,
            shape: shape.transpose()?,
            idle: Mutex::default(),
            is_poisoned: AtomicBool::new(false),
            upload_size: Mutex::new(UploadSizeLimit::new(
                options.part_bytes > SinkOptions::default().part_bytes,
            )),
        })
    }

    /// The sink of a document for a pipe.
    pub fn streaming(document: &Arc<StreamedDocument>) -> Result<Self> {
        ArchiveSink::new(
            Box::new(document.clone()),
            &document.header.definition,
            &SinkOptions::default(),
        )
    }

    fn new_encoder(&self) -> Result<Box<dyn Encoder>> {
        let idle = self.idle.lock().pop();
        idle.map_or_else(|| self.writer.encoder(self.part_bytes), Ok)
    }

    /// Passes the objects of a page to the encoder of the batch.
    fn encode(&self, batch: &mut Batch, page: &Page) -> Result<()> {
        let encoder = match &mut batch.encoder {
            Some(encoder) => encoder,
            None => batch.encoder.insert(self.new_encoder()?),
        };
        let mut counted = ObjectCounter {
            encoder: &mut **encoder,
            count: 0,
        };
        match &mut batch.digester {
            Some(digester) if self.writer.wants_index() => {
                let mut hashing = DigestAndIndexVisitor(digester, &mut batch.index);
                page.objects.walk(&mut Both(&mut counted, &mut hashing))?;
            }
            Some(digester) => page.objects.walk(&mut Both(&mut counted, digester))?,
            None => page.objects.walk(&mut counted)?,
        }
        let count = counted.count;
        let keys = page.keys.len();
        if count == keys {
            Ok(())
        } else {
            Err(Error::new(
                Kind::Failed,
                format!("{keys} objects were read, but {count} were encoded"),
            ))
        }
    }

    /// Completes the unit of a batch and writes it; a batch without objects has an empty unit. The encoder is released
    /// only after success, so that a repetition writes the same bytes.
    fn finish_and_write_unit(&self, batch: &mut Batch) -> Result<UnitPlacement> {
        let stored = match &mut batch.encoder {
            Some(encoder) => encoder.finish()?,
            None => &[],
        };
        let is_usual = stored.len() <= MAX_REUSED_ENCODER_BYTES;
        let bytes = stored.len();
        let began = Instant::now();
        let placed = match self.writer.uploader() {
            Some(uploads) if batch.is_divisible && bytes > MAX_UNDIVIDED_PART_BYTES => {
                uploads.try_upload(batch.lane, batch.seq, stored)
            }
            _ => self.writer.place(batch.lane, batch.seq, stored),
        };
        if placed.as_ref().is_err_and(Error::is_time_out) {
            self.upload_size.lock().note_failed_upload(
                bytes,
                began.elapsed(),
                &mut batch.time_outs,
            );
        }
        let placed = placed?;
        if bytes > 0 {
            self.upload_size.lock().note_upload(bytes, began.elapsed());
        }
        if !batch.index.is_empty() {
            self.writer.index(batch.lane, batch.seq, &batch.index)?;
        }
        // After huge objects, an encoder would keep all of its memory.
        if let Some(mut encoder) = batch.encoder.take()
            && is_usual
        {
            encoder.restart();
            self.idle.lock().push(encoder);
        }
        Ok(placed)
    }

    fn check_no_earlier_failure(&self, batch: &Batch) -> Result<()> {
        if self.is_poisoned.load(Ordering::Acquire) {
            return Err(Error::new(
                Kind::Failed,
                "the archive could not be written to disk earlier",
            )
            .with_hint("check the disk, then resume"));
        }
        if batch.is_broken {
            Err(Error::new(
                Kind::Failed,
                "a batch was used after an error in it",
            ))
        } else {
            Ok(())
        }
    }
}

impl Sink for ArchiveSink {
    type Batch = Batch;
    const NEEDS_INTENT: bool = false;

    fn begin(&self, lane: &Lane) -> Batch {
        Batch {
            lane: lane.id,
            seq: lane.seq,
            encoder: None,
            digester: self.shape.clone().map(Digester::new),
            is_broken: false,
            count: 0,
            span: None,
            tallies: Tallies::default(),
            index: Vec::new(),
            unreadable: Vec::new(),
            receipt: None,
            is_divisible: false,
            time_outs: TimeOuts::default(),
            pieces: None,
        }
    }

    fn append(&self, batch: &mut Batch, page: &Page) -> Result<Appetite> {
        self.check_no_earlier_failure(batch)?;
        batch.is_broken = true;
        if !page.keys.is_empty() {
            self.encode(batch, page)?;
        }
        batch.count_page(page)?;
        batch.is_broken = false;
        let encoder = batch.encoder.as_ref();
        Ok(if encoder.is_some_and(|encoder| encoder.is_full()) {
            Appetite::Full
        } else {
            Appetite::More
        })
    }

    async fn apply(&self, batch: &mut Batch) -> Result<Applied> {
        self.check_no_earlier_failure(batch)?;
        let receipt = match &batch.receipt {
            Some(receipt) => receipt.clone(),
            None => {
                let placed = self.finish_and_write_unit(batch)?;
                batch.receipt.insert(batch.receipt(&placed)).clone()
            }
        };
        Ok(Applied {
            receipt,
            left: Vec::new(),
            rejects: batch.unreadable.clone(),
        })
    }

    fn piece(&self, batch: &mut Batch) -> Result<Option<Page>> {
        if batch.count <= 1 {
            return Ok(None);
        }
        let Some(uploads) = self.writer.uploader() else {
            return Ok(None);
        };
        self.check_no_earlier_failure(batch)?;
        batch.is_divisible = true;
        let bytes = match &mut batch.encoder {
            Some(encoder) => encoder.finish()?.len(),
            None => 0,
        };
        // One lock for both, so that the first piece is never the whole part.
        let size = self.upload_size.lock();
        if let Some(mut encoder) = batch.encoder.take_if(|_| size.is_exceeded_by(bytes)) {
            batch.pieces = Some(PartSplitter {
                reader: uploads.read_back(&mut *encoder)?,
                objects: batch.count as usize,
                object_bytes: bytes.div_ceil(batch.count as usize),
                unreadable: std::mem::take(&mut batch.unreadable),
            });
        }
        let pieces = batch.pieces.as_mut().filter(|it| it.objects > 0);
        pieces.map(|it| it.take(size.max_bytes())).transpose()
    }

    fn origin(&self) -> Option<u64> {
        self.writer.next_offset()
    }

    fn barrier(&self) -> Result<()> {
        let outcome = self.writer.sync();
        if outcome.is_err() {
            self.is_poisoned.store(true, Ordering::Release);
        }
        outcome
    }
}
