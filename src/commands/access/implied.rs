//! Decides whether a backup of everything includes roles and users, if no flag or setting says so.
//!
//! It includes them wherever it can read them. If it cannot, the collections are still saved. That is a failure only if
//! an earlier backup of the cluster has roles and users, whatever the cause: a backup has no less than the one before it.

use std::path::Path;

use super::check_version_and_read_rules;
use crate::catalog::{self, RunFiles};
use crate::error::{Error, Kind, Result};
use crate::inventory::runs::Runs;
use crate::inventory::{describe_run_briefly, open_existing_destination};
use crate::printed::PrintedCommand;
use crate::recorded::is_resumable_exit_code;
use crate::session::server::Server;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::Role;

const DO_WITHOUT: &str = "to back up without them, set `ELYSIACTL_WITH_ACCESS=0`, or `with_access = false` in the profile";

/// What a backup that implies roles and users does about them.
pub(crate) enum ImpliedAccess {
    Included,
    /// They cannot be read, and no earlier backup has any.
    LeftOut,
    /// They cannot be read, and an earlier backup has some. The command ends with this error.
    Missing(Error),
}

impl ImpliedAccess {
    /// Asks the server, and if necessary the runs of `cluster` at `destination`. Fails if the server or the destination
    /// cannot be reached, or the command is interrupted.
    ///
    /// A gateway may close only the routes of roles and users. A bad link looks the same, so the question is given up
    /// early only if no earlier backup has them.
    pub async fn decide(
        session: &Session,
        server: &Server,
        destination: &Path,
        cluster: &str,
    ) -> Result<Self> {
        let client = server.new_client(Role::Source)?;
        let hurried = session.with_short_retries();
        let Err(mut error) = check_version_and_read_rules(&hurried, &client).await else {
            return Ok(ImpliedAccess::Included);
        };
        if error.kind() == Kind::Interrupted {
            return Err(error);
        }
        let saved = LastSavedAccess::find(session, destination, cluster).await?;

        let is_ready = error.kind() == Kind::Exhausted && client.is_ready().await;
        let asks_again = match error.kind() {
            Kind::Exhausted => !is_ready || saved.is_some(),
            // A key that was not renewed within the short limit counts as refused.
            kind => kind == Kind::Unauthorised,
        };
        if asks_again {
            if is_ready {
                session.emit_note(&format!(
                    "waiting for the roles and users, which the backups include; {DO_WITHOUT}"
                ));
            }
            error = match check_version_and_read_rules(session, &client).await {
                Ok(_) => return Ok(ImpliedAccess::Included),
                Err(error) => error,
            };
            let is_down = error.kind() == Kind::Exhausted && !client.is_ready().await;
            if is_down || error.kind() == Kind::Interrupted {
                return Err(error);
            }
        }

        if let Some(saved) = saved {
            return Ok(ImpliedAccess::Missing(saved.missing_error(&error)));
        }
        if error.kind() == Kind::Exhausted {
            let why = error.message();
            session.warn(&format!(
                "roles and users are not saved: {why}; {DO_WITHOUT}"
            ));
        }
        Ok(ImpliedAccess::LeftOut)
    }
}

/// The last run of a cluster with roles and users whose loss nobody has accepted.
struct LastSavedAccess {
    /// The run as messages name it.
    run: String,
    accept: PrintedCommand,
}

impl LastSavedAccess {
    async fn find(session: &Session, destination: &Path, cluster: &str) -> Result<Option<Self>> {
        let session = session.clone();
        let destination = destination.to_owned();
        let cluster = cluster.to_owned();
        let found = run_on_blocking_thread(move || {
            let storage = open_existing_destination(&destination, &session.context().policy)?;
            let files = RunFiles::list_all(&*storage)?;
            if !files.iter().any(RunFiles::may_have_attachments) {
                return Ok(None);
            }
            let Runs(runs) = Runs::read(&session, &*storage, Some(&cluster))?;
            let last = catalog::last_run_with_access(runs.iter());
            Ok(last.map(|run| LastSavedAccess {
                run: describe_run_briefly(run),
                accept: run.accept_loss_command(&*storage),
            }))
        });
        match found.await {
            // The backup creates a missing folder, and fails by itself if it cannot record its run.
            Err(error) if !is_resumable_exit_code(error.kind().exit_code()) => Ok(None),
            found => found,
        }
    }

    fn missing_error(&self, cause: &Error) -> Error {
        let LastSavedAccess { run, accept } = self;
        let why = cause.message();
        let message = format!("roles and users are not saved, although {run} has some: {why}");
        Error::new(Kind::Unauthorised, message).with_hint(format!(
            "let the API key read them again; {DO_WITHOUT}; to give up the saved ones too, run `{accept}`"
        ))
    }
}
