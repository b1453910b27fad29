//! Judges a restore of a whole server that leaves the saved roles and users out.
//!
//! Applications cannot use such a server, so the restore is incomplete. It is not if the target has them all, or cannot
//! have any. A target whose roles cannot be read counts as lacking them.

use std::path::Path;

use crate::archive::Archive;
use crate::commands::access::losses::{access_restore_command, flags_to_restore_access};
use crate::commands::access::{check_version_and_read_rules, stored};
use crate::commands::request::OmittedAccess;
use crate::error::{Kind, Result};
use crate::inventory::open_existing_destination;
use crate::inventory::runs::Runs;
use crate::job::Verdict;
use crate::model::AccessRules;
use crate::printed::{self, PrintedCommand};
use crate::session::server::Server;
use crate::session::{Outcome, Session, run_on_blocking_thread};
use crate::weaviate::Role;

/// The roles and users of a run, and the command that adds them.
struct Saved {
    /// `None` if their file is damaged, or needs another key.
    rules: Option<AccessRules>,
    restore: PrintedCommand,
}

/// The warning that a restore leaves roles and users out, which the command `restore` adds.
pub(crate) fn omitted_access_warning(restore: &PrintedCommand) -> String {
    format!(
        "the backup also has roles and users, which a restore without --with-access leaves \
         out; to add them afterwards, run `{restore}`"
    )
}

/// Marks the `outcome` of a restore as incomplete, because its target lacks roles or users.
pub(in crate::commands) fn mark_incomplete(outcome: &mut Outcome) {
    let note = "incomplete: the saved roles and users are not restored";
    outcome.notes.push(note.to_owned());
    outcome.exit_code = outcome.exit_code.max(Verdict::Incomplete.exit_code());
}

impl OmittedAccess {
    /// Finds the run whose roles and users belong to these `archives`. Returns `None` if there is none, or if it is an
    /// earlier run whose roles and users were given up. Does blocking I/O.
    pub(crate) fn find(session: &Session, archives: &[Archive]) -> Result<Option<Self>> {
        let Some(run) = stored::find_run_with_rules(session, archives)? else {
            return Ok(None);
        };
        let is_own = archives
            .iter()
            .any(|it| run.has_archive_with_seal(it.hash()));
        if !is_own && run.is_access_settled() {
            return Ok(None);
        }
        let (storage, _) = stored::newest_archive(archives)?.place();
        Ok(Some(OmittedAccess {
            from: printed::absolute(&storage.path("")),
            run: run.id,
        }))
    }

    /// Returns true, and warns, if `target` lacks some of the saved roles, users and assignments, or may lack them.
    pub(crate) async fn warn_if_missing(&self, session: &Session, target: &Server) -> Result<bool> {
        let own = session.clone();
        let omitted = self.clone();
        let Some(saved) = run_on_blocking_thread(move || omitted.read(&own)).await? else {
            return Ok(false);
        };
        let warning = omitted_access_warning(&saved.restore);

        let client = target.new_client(Role::Target)?;
        let state = match check_version_and_read_rules(&session.with_short_retries(), &client).await
        {
            Ok(there) if saved.is_all_in(&there) => return Ok(false),
            Ok(_) => "the target lacks roles or users".to_owned(),
            // The target has no RBAC, or none that can take them.
            Err(error) if error.kind() == Kind::Incompatible => {
                session.alert(&warning);
                return Ok(false);
            }
            Err(error) if error.kind() == Kind::Interrupted => return Err(error),
            Err(error) => format!(
                "the roles and users of the target are unknown ({})",
                error.message()
            ),
        };
        session.alert(&format!(
            "{state}: {warning}; to do without them, set `ELYSIACTL_WITH_ACCESS=0`, or \
             `with_access = false` in the profile"
        ));
        Ok(true)
    }

    /// Reads the roles and users from the destination; `None` if the run has none. Does blocking I/O.
    fn read(&self, session: &Session) -> Result<Option<Saved>> {
        let storage = open_existing_destination(Path::new(&self.from), &session.context().policy)?;
        let Runs(runs) = Runs::read(session, &*storage, None)?;
        let Some(run) = runs.iter().find(|it| it.id == self.run) else {
            return Ok(None);
        };
        let flags = flags_to_restore_access(run, &*storage);
        if flags.is_empty() {
            return Ok(None);
        }
        Ok(Some(Saved {
            rules: stored::read_rules_of_run(run, &storage).ok(),
            restore: access_restore_command(run, &*storage, flags),
        }))
    }
}

impl Saved {
    /// True if a server with the rules `there` has everything that a restore could add.
    fn is_all_in(&self, there: &AccessRules) -> bool {
        let Some(mut wanted) = self.rules.clone() else {
            return false;
        };
        wanted.take_nameless();
        wanted.translate(there.dialect);
        wanted.missing_in(there).is_empty()
    }
}
