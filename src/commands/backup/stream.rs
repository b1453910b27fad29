//! `-o -`: sends each batch to the reader at once.
//!
//! What was sent cannot be read back, so the job also writes an ordinary archive in the state directory. It holds only ids
//! and times, for the check that no object is missing; with `--verify` it holds everything. The end of the document is sent
//! after these checks. Such a job cannot be resumed.

use std::sync::{Arc, OnceLock};

use crate::archive::{ArchiveSink, Batch, Ending, Header, StreamedDocument, Trailer};
use crate::commands::backup::blocked_writes::watch::BlockWatch;
use crate::error::Result;
use crate::format::Codec;
use crate::job::{Lane, Receipt};
use crate::pipe::{Appetite, Applied, Mask, Masked, Page, Sink};
use crate::session::pipes::Delivery;
use crate::sync::Mutex;

/// The document that a running backup sends to a pipe.
pub(super) struct PipedDocument {
    document: Arc<StreamedDocument>,
    /// The pipe. It is locked while a batch is added and sent, so that the reader gets the frames in order.
    delivery: tokio::sync::Mutex<Delivery>,
    /// The receipts of the batches in the local copy of the archive. The journal has the receipts of the document that
    /// goes into the pipe.
    pub local_receipts: Mutex<Vec<Receipt>>,
    /// The trailer and the seal of the document, once they were sent to the pipe.
    pub sealed: OnceLock<(Trailer, String)>,
}

impl PipedDocument {
    pub fn new(header: &Header, codec: Codec, delivery: Delivery) -> Self {
        PipedDocument {
            document: Arc::new(StreamedDocument::new(header, codec)),
            delivery: delivery.into(),
            local_receipts: Mutex::default(),
            sealed: OnceLock::new(),
        }
    }

    /// Seals the document and sends its end to the pipe.
    pub async fn seal_and_send_ending(&self, receipts: &[&Receipt], ending: &Ending) -> Result<()> {
        let delivery = self.delivery.lock().await;
        let sealed = self.document.seal(receipts, ending)?;
        delivery.send_archive_bytes(self.document.take()).await?;
        self.sealed.get_or_init(|| sealed);
        Ok(())
    }
}

/// The sink of a backup to a pipe. It writes each batch to the piped document and to a local archive.
pub(super) struct StreamSink {
    stream: Arc<PipedDocument>,
    sent: ArchiveSink,
    local: ArchiveSink,
    keeps: ContentsMask,
    /// The watch that enforces the time limit of `--block-writes`; `None` if writes are not blocked. A slow reader of
    /// the pipe must not prolong the block beyond that limit.
    watch: Option<Arc<BlockWatch>>,
}

/// Decides what the local archive of a backup to a pipe gets: with true, the properties and vectors of objects; with
/// false, only their ids and times.
#[derive(Clone, Copy)]
struct ContentsMask(bool);

impl Mask for ContentsMask {
    fn shows_property(&self, _: usize, _: &str) -> bool {
        self.0
    }

    fn shows_vector(&self, _: usize, _: &str) -> bool {
        self.0
    }
}

pub(super) struct StreamBatch {
    sent: Batch,
    /// The batch for the local archive; `None` once it is written.
    local: Option<Batch>,
}

impl StreamSink {
    /// A sink that sends each batch to `stream` and writes it to the `local` archive. Without `keeps_contents`, the
    /// local archive gets only ids and times.
    pub fn new(
        stream: &Arc<PipedDocument>,
        local: ArchiveSink,
        keeps_contents: bool,
        watch: Option<Arc<BlockWatch>>,
    ) -> Result<Self> {
        Ok(StreamSink {
            stream: stream.clone(),
            sent: ArchiveSink::streaming(&stream.document)?,
            local,
            keeps: ContentsMask(keeps_contents),
            watch,
        })
    }
}

impl Sink for StreamSink {
    type Batch = StreamBatch;
    const NEEDS_INTENT: bool = false;

    fn begin(&self, lane: &Lane) -> StreamBatch {
        StreamBatch {
            sent: self.sent.begin(lane),
            local: Some(self.local.begin(lane)),
        }
    }

    fn append(&self, batch: &mut StreamBatch, page: &Page) -> Result<Appetite> {
        if let Some(local) = &mut batch.local {
            let objects = Arc::new(Masked(page.objects.clone(), self.keeps));
            self.local.append(
                local,
                &Page {
                    objects,
                    ..page.clone()
                },
            )?;
        }
        self.sent.append(&mut batch.sent, page)
    }

    async fn apply(&self, batch: &mut StreamBatch) -> Result<Applied> {
        if let Some(local) = &mut batch.local {
            let receipt = self.local.apply(local).await?.receipt;
            self.stream.local_receipts.lock().push(receipt);
            batch.local = None;
        }
        let delivery = self.stream.delivery.lock().await;
        let applied = self.sent.apply(&mut batch.sent).await?;
        let sent = delivery.send_archive_bytes(self.stream.document.take());
        match &self.watch {
            Some(watch) => watch.run_within_time_limit(sent).await?,
            None => sent.await?,
        }
        Ok(applied)
    }

    fn origin(&self) -> Option<u64> {
        self.sent.origin()
    }

    fn barrier(&self) -> Result<()> {
        self.local.barrier()
    }
}
