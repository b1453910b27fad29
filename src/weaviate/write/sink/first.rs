//! Sends the first batch of a job alone. If all its objects are rejected because they do not match the definition,
//! all others would be too, and nothing more is sent.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard};

use crate::error::{Error, Kind, Result};
use crate::weaviate::write::outcomes::ObjectWriteOutcome;
use crate::weaviate::write::reasons::reason_of;
use crate::weaviate::write::sink::{Batch, CollectionSink};

/// The number of equal rejections that is enough to stop the job.
const EQUAL_REJECTIONS_TO_STOP: u64 = 10;

/// Holds back other batches until an object is stored, or is rejected for another reason than the definition.
pub(super) struct FirstBatchGate {
    /// True after an object was stored or was rejected for another reason.
    is_over: AtomicBool,
    /// The number of objects that the job will store.
    objects: u64,
    /// The rejections so far.
    state: Mutex<FirstBatchRejections>,
}

/// Counts equal rejections over the first batches of a job, because one batch with only a few objects is not enough to
/// decide.
#[derive(Default)]
struct FirstBatchRejections {
    /// Set after the job was refused.
    refused: Option<FirstBatchRefused>,
    /// The number of objects with the same rejection, and its text.
    alike: u64,
    words: String,
}

/// The exclusive right to send the first batch.
pub(super) struct FirstBatchPermit<'a> {
    first: &'a FirstBatchGate,
    state: MutexGuard<'a, FirstBatchRejections>,
}

/// The reason and the hint for stopping a job whose first objects were all rejected because of the definition.
struct FirstBatchRefused {
    words: String,
    hint: Option<&'static str>,
}

impl FirstBatchRefused {
    fn to_error(&self) -> Error {
        let error = Error::new(Kind::Incompatible, &self.words).with_no_object_written();
        match self.hint {
            Some(hint) => error.with_hint(hint),
            None => error,
        }
    }
}

impl CollectionSink {
    /// Tells the sink that another one has stored objects of the job, so that it holds back no batch any more.
    pub(crate) fn note_stored_by_other_sink(&self) {
        self.first.is_over.store(true, Ordering::Release);
    }
}

impl FirstBatchGate {
    /// Creates a gate that holds back no batch, for a job that may have stored objects already.
    pub fn already_open() -> Self {
        FirstBatchGate {
            is_over: AtomicBool::new(true),
            objects: 0,
            state: Mutex::default(),
        }
    }

    /// Creates a gate that holds back all batches but the first, for a job that has sent nothing and will store this
    /// number of objects.
    pub fn closed_for_new_job(objects: u64) -> Self {
        FirstBatchGate {
            is_over: AtomicBool::new(false),
            objects,
            ..FirstBatchGate::already_open()
        }
    }

    /// Waits for the exclusive right to send; `None` once batches are no longer held back. Fails if the job was
    /// refused.
    pub async fn wait(&self) -> Result<Option<FirstBatchPermit<'_>>> {
        if self.is_over.load(Ordering::Acquire) {
            return Ok(None);
        }
        let state = self.state.lock().await;
        if let Some(refused) = &state.refused {
            return Err(refused.to_error());
        }
        let is_over = self.is_over.load(Ordering::Acquire);
        Ok((!is_over).then_some(FirstBatchPermit { first: self, state }))
    }
}

impl FirstBatchPermit<'_> {
    /// Lets the other lanes send, because the server has stored an object.
    pub fn open_gate(self) {
        self.first.is_over.store(true, Ordering::Release);
    }

    /// Fails once enough of a job's first objects were all rejected for the same mismatch with the definition. Any
    /// other result lets the other lanes send. Call it after each object has a result. A batch without objects proves
    /// nothing.
    pub fn fail_on_common_schema_rejection(mut self, batch: &Batch) -> Result<()> {
        if batch.request.len() == 0 {
            return Ok(());
        }
        let state = &mut *self.state;
        let Some((refused, words)) = common_schema_rejection(batch) else {
            self.open_gate();
            return Ok(());
        };
        if state.alike > 0 && state.words != words {
            self.open_gate();
            return Ok(());
        }
        state.alike += batch.request.len() as u64;
        state.words = words;
        if state.alike < EQUAL_REJECTIONS_TO_STOP.min(self.first.objects) {
            return Ok(());
        }
        let error = refused.to_error();
        state.refused = Some(refused);
        Err(error)
    }
}

/// Why all objects of a batch were rejected, if the definition is the only reason; with the text of the reason.
fn common_schema_rejection(batch: &Batch) -> Option<(FirstBatchRefused, String)> {
    let mut found = None;
    for outcome in &batch.settled {
        let Some(ObjectWriteOutcome::Rejected(words)) = outcome else {
            return None;
        };
        let reason = reason_of(words);
        if !reason.is_of_definition {
            return None;
        }
        match &found {
            None => found = Some((words, reason)),
            Some((_, first)) if first.words == reason.words => {}
            Some(_) => return None,
        }
    }
    let (words, reason) = found?;
    let key = batch.request.key(0);
    let words = match batch.request.len() {
        1 => format!("object {key} is rejected: {words}"),
        count => format!(
            "the server rejects all of the first {count} objects for the same reason, such as object {key}: {words}"
        ),
    };
    let hint = reason.hint;
    Some((FirstBatchRefused { words, hint }, reason.words.to_string()))
}
