//! Keeps the usual spelling of ids in a target that has it already.
//!
//! The applications of such a target filter by that spelling. If the job wrote that of its source, they would no longer
//! find the objects that it overwrites, and no spelling would find all objects.

use crate::error::Result;
use crate::model::IdSpelling;
use crate::weaviate::write::sink::{Batch, CollectionSink};

impl CollectionSink {
    /// The spelling in which the sink encodes ids.
    pub(super) fn id_spelling(&self) -> IdSpelling {
        match self.has_usual_ids.get() {
            Some(true) => IdSpelling::Usual,
            _ => self.client.id_spelling(&self.name),
        }
    }

    /// Encodes a batch with unusual ids again, if the target has the usual ones. The first such batch asks the server,
    /// before any is sent.
    pub(super) async fn keep_usual_ids_of_target(&self, batch: &mut Batch) -> Result<()> {
        if !batch.has_unusual_ids || batch.request.len() == 0 {
            return Ok(());
        }
        let tenant = batch.request.key(0).tenant.clone();
        let probe = || self.client.has_usual_ids(&self.name, &tenant);
        if !*self.has_usual_ids.get_or_try_init(probe).await? {
            return Ok(());
        }

        let request = self.empty_batch_request(batch.request.protocol());
        let mut usual = Batch::new(request, batch.lane, batch.seq);
        for page in &batch.pages {
            self.encode_into_batch(&mut usual, |writer| page.walk(writer))?;
        }
        batch.request = usual.request;
        batch.has_unusual_ids = false;
        Ok(())
    }
}
