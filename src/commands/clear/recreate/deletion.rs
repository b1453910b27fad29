//! Proves, records and sends the deletion of a collection.

use std::sync::atomic::Ordering;

use super::{ConfirmedDeletion, Recreation, must_recreate_collection};
use crate::error::{Error, Kind, Result};
use crate::proof::{BegunDeletion, Deletion, SafetyProof};
use crate::recorded::notes::UNCOUNTED_DELETION;

impl Recreation {
    fn confirmed(&self) -> Result<&ConfirmedDeletion> {
        let unconfirmed = || Error::new(Kind::Failed, "no deletion was confirmed");
        self.planned.as_ref().ok_or_else(unconfirmed)
    }

    /// Fails unless the user has confirmed a deletion, and the archive of `--backup-to`, if there is one, is intact.
    pub fn prove_safety(&self) -> Result<SafetyProof> {
        self.confirmed()?.safety.prove()
    }

    /// Records that the job is about to delete objects which no batch counts.
    pub fn record_uncounted_deletion(&self) -> Result<()> {
        self.folder.update_state(|it| UNCOUNTED_DELETION.set(it))?;
        Ok(())
    }

    /// Records that the collection is deleted next, and fails after a stop. Writing the record can take long, so the
    /// stop is looked at afterwards, and takes a new record back.
    pub(super) fn begin_deletion(
        &self,
        safety: &SafetyProof,
        is_recreated: bool,
    ) -> Result<BegunDeletion> {
        let planned = self.confirmed()?;
        let was_recorded = must_recreate_collection(&self.folder)?
            || UNCOUNTED_DELETION.is_in(&self.folder.state()?);
        if is_recreated {
            let owed = self.build_recreation_obligation(self.read_identity_marks()?.shards);
            self.folder.save_obligation(&owed)?;
        } else {
            self.record_uncounted_deletion()?;
        }
        let begun = BegunDeletion::unless_stopped(&planned.stop, safety);
        if begun.is_ok() {
            planned.is_sent.store(true, Ordering::Relaxed);
        } else if !was_recorded {
            self.drop_recreation_obligation()?;
            self.folder
                .update_state(|it| UNCOUNTED_DELETION.remove(it))?;
        }
        begun
    }

    pub(super) async fn send_deletion(&self, proof: &BegunDeletion) -> Result<()> {
        Deletion::Confirmed(proof)
            .send(&self.client, &self.name)
            .await
    }
}
