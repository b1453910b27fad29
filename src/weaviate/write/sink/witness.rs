//! Keeps a collection recognisable while a merge overwrites its witnesses.
//!
//! A write gives an object a new creation time, which the job learns only afterwards. If the requests in flight held
//! all witnesses, a kill would leave none with its recorded time. So one witness is overwritten alone, while the others
//! still identify the collection. It then identifies the collection while the others are overwritten.

use crate::error::Result;
use crate::weaviate::write::outcomes::ObjectWriteOutcome;
use crate::weaviate::write::sink::grpc_probe::ignore_object_failure;
use crate::weaviate::write::sink::{Batch, CollectionSink};

impl CollectionSink {
    /// Stores one witness (an object by which the job recognises the collection) of the batch of a merge, and has its
    /// new creation time recorded, unless this sink has done that before. Other lanes with witnesses wait meanwhile.
    pub(super) async fn overwrite_one_identifying_object(&self, batch: &mut Batch) -> Result<()> {
        let is_merge = batch.lookout.is_some();
        if !is_merge || !self.identity.knows_any(&mut batch.request.keys()) {
            return Ok(());
        }
        let mut has_renewed = self.has_renewed_witness.lock().await;
        for index in 0..batch.request.len() {
            if *has_renewed {
                break;
            }
            let key = batch.request.key(index).clone();
            if !self.identity.knows_any(&mut std::iter::once(&key)) {
                continue;
            }
            let alone = index..index + 1;
            if batch.settled[index].is_none()
                && !batch.skip_externally_changed(alone.clone()).await?
            {
                // An object that the server refuses is judged with the rest of the batch.
                ignore_object_failure(self.send(batch, alone).await)?;
            }
            if batch.settled[index] == Some(ObjectWriteOutcome::Accepted) {
                self.identity.wrote(vec![key]).await?;
                *has_renewed = true;
            }
        }
        Ok(())
    }
}
