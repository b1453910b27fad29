//! Ends the stage `MakeSearchable` with the training of the target's vector compression, and judges a refusal of it.

use std::collections::BTreeSet;

use super::MakeSearchableStage;
use crate::error::Result;
use crate::live::indexes::FillProgress;
use crate::model::Tenant;

impl MakeSearchableStage<'_> {
    /// Has the server train the target's quantizers (vector compression) in these tenants, if the job has created the
    /// collection and supplies the source's training state, and the stage runs for the first time in this attempt.
    /// Returns true if that has updated the schema.
    pub(super) async fn train_quantizers(&mut self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let target = self.target;
        let trainer = target.quantizer_trainer(&self.check.live.definition)?;
        if self.recent.is_some() {
            return Ok(false);
        }
        let Some(trainer) = trainer else {
            return Ok(false);
        };
        let source = match self.source_training.get() {
            Some(source) => source,
            None => {
                let source = self.writer.source_training_state()?;
                self.source_training.get_or_init(|| source)
            }
        };
        if !target.is_created_but_unreleased()? {
            return Ok(false);
        }
        let Some(source) = source.as_ref() else {
            return Ok(false);
        };
        let outcome = trainer
            .train_compression_where_due(source, Some(tenants), FillProgress::Wholly)
            .await?;
        outcome
            .notes
            .into_iter()
            .for_each(|it| self.check.record_unchecked_part(it));
        if let Some(refusal) = outcome.refusal {
            if !Box::pin(self.has_indexing_queue(tenants)).await? {
                self.result.untrained = Some(refusal.message);
            } else if let Some(note) = refusal.note_if_queued {
                self.check.record_unchecked_part(note);
            }
        }
        if outcome.is_changed {
            self.check.mark_stage_as_unannounced();
        }
        Ok(outcome.is_changed)
    }

    /// True if the server has an indexing queue, and so trains the vector compression by itself. If the API key may not
    /// ask, and no wait has shown a queue, one object of these tenants is indexed again to find out.
    async fn has_indexing_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let check = &self.check;
        if check.has_noticed_queue() {
            return Ok(true);
        }
        if check.indexes_synchronously().await? {
            return Ok(false);
        }

        let written = self.writer.keys_in_order_of_writes().await?;
        let Some(key) = check.find_last_objects(written, tenants).await?.pop() else {
            return Ok(false);
        };
        self.announce_reindexing_and_activate_tenants(std::slice::from_ref(&key))
            .await?;
        let reindexer = &self.target.indexing.reindexer;
        let has_queue = check.probe_for_queue(reindexer, &key).await?;
        check.wait_for_indexing_queue(tenants).await?;
        Ok(has_queue)
    }
}
