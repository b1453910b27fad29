//! Decides whether a job may continue whose gRPC address an earlier release may have guessed.
//!
//! Such an address may have led to a copy of the server, and nothing in the job shows whether it did. So a job that has
//! moved objects continues only if the user confirms it by giving the gRPC address. The job records that confirmation.

use super::Earlier;
use crate::error::{Error, Kind, Restart, Result};
use crate::journal::Reached;
use crate::printed;
use crate::session::Session;
use crate::session::shares::PLANNED;
use crate::weaviate::PASS_GRPC_URL_HINT;

impl Earlier {
    /// Replaces each guessed gRPC address of the job by that of this command, or refuses to resume the job. `source` is
    /// how this command reaches the source of a copy.
    pub fn replace_guessed_grpc(
        &mut self,
        session: &Session,
        source: Option<&Reached>,
    ) -> Result<()> {
        let main = self.without_guess(session, &self.state.reached, session.reached.as_ref())?;
        let source = self.without_guess(session, &self.state.source_reached, source)?;
        if !session.is_dry_run && (main.is_some() || source.is_some()) {
            self.state = self.folder.update_state(|state| {
                state.reached = main.or(state.reached.take());
                state.source_reached = source.or(state.source_reached.take());
            })?;
        }
        Ok(())
    }

    /// The `recorded` settings of one server with the `current` gRPC address; `None` if they have no guess.
    fn without_guess(
        &self,
        session: &Session,
        recorded: &Option<Reached>,
        current: Option<&Reached>,
    ) -> Result<Option<Reached>> {
        let (Some(recorded), Some(current)) = (recorded, current) else {
            return Ok(None);
        };
        let Some(guess) = recorded.guessed_grpc_url() else {
            return Ok(None);
        };
        if current.grpc_url.as_deref() != Some(guess) && self.may_have_moved_objects(session)? {
            let doubt = format!(
                "job {} may have moved objects over {guess}, which an earlier release has guessed as the gRPC address of {}",
                self.state.job, current.url
            );
            if current.grpc_url.is_none() {
                return Err(self.unconfirmed_guess_error(doubt));
            }
            session.warn(&format!(
                "{doubt}; if another server was there, the result is wrong"
            ));
        }
        let mut settled = recorded.clone();
        settled.set_grpc_url(current.grpc_url.clone());
        Ok(Some(settled))
    }

    fn may_have_moved_objects(&self, session: &Session) -> Result<bool> {
        // The shares of a partitioned job have their own journals. A dry run does not open the journal.
        Ok(PLANNED.is_in(&self.state)
            || self.state.tally.batches > 0
            || !session.is_dry_run && self.may_have_committed_batch()?)
    }

    fn unconfirmed_guess_error(&self, doubt: String) -> Error {
        let confirm = format!(
            "if no other server was there, confirm that by passing the server's gRPC address {PASS_GRPC_URL_HINT}; otherwise "
        );
        let error = Error::new(Kind::Mismatch, doubt).with_kept("the job can still be resumed");
        if PLANNED.is_in(&self.state) {
            let cancel = printed::jobs_cancel(&self.state.job);
            return error.with_hint(format!(
                "{confirm}run `{cancel}`, then start its tasks again"
            ));
        }
        error.with_restart_hint(Restart::pass_to("start over").preceded_by(confirm))
    }
}
