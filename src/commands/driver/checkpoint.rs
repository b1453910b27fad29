//! What a job with `--checkpoint` does besides its work, so that a process on another machine can safely resume it.
//!
//! The job fetches its earlier attempts from the checkpoint, takes over from the process that had it before, and writes
//! to a server only while it still owns the job. With `--index-key`, the checkpoint is encrypted. How the logs are
//! stored and leased is left to `journal::checkpoint`.

use std::path::Path;
use std::sync::Arc;

use crate::archive::encryption::{encrypt_for, keyring};
use crate::commands::compare::verify::stage;
use crate::commands::live::lookup;
use crate::commands::recorded::{RecordedJob, unfinished};
use crate::commands::request::{Request, Work};
use crate::commands::session::Session;
use crate::commands::session::server::Server;
use crate::commands::session::shares::{PLANNED, SHARES};
use crate::error::{Error, Kind, Result};
use crate::journal::checkpoint::{Cipher, KeyName, Keys, LogOwnership, is_single_log_error};
use crate::journal::{Checkpoint, Holder};
use crate::printed;

/// Encrypts and decrypts the files of a checkpoint with age, using the key that `--index-key` names.
struct IndexKeyCipher;

impl Cipher for IndexKeyCipher {
    fn encrypt(&self, key: &KeyName, plain: &[u8]) -> Result<Vec<u8>> {
        encrypt_for(std::slice::from_ref(&key.public), plain)
    }

    fn decrypt(&self, KeyName { public, file }: &KeyName, stored: &[u8]) -> Result<Vec<u8>> {
        let key = keyring::find_by_public_key(public).or_else(|| {
            let file = Some(Path::new(file)).filter(|it| it.is_file())?;
            keyring::add_index_key(file).ok()?;
            keyring::find_by_public_key(public)
        });
        let key = key.ok_or_else(|| {
            Error::new(
                Kind::Unauthorised,
                format!("it is encrypted, and its key is not in `{file}`"),
            )
            .with_hint(format!(
                "pass --index-key FILE, with the private key of {public}"
            ))
        })?;
        let mut plain = Vec::new();
        let decrypted = key.decrypt(stored, &mut plain);
        decrypted.map_err(|error| error.with_kind(Kind::JournalDamaged))?;
        Ok(plain)
    }
}

/// Lets the checkpoint decrypt encrypted jobs, and makes it encrypt all that it writes with the `--index-key` in
/// `file`, if there is one. `starts_jobs` is true for a process that starts jobs, which can do without the finished
/// jobs of a key that was replaced.
pub(crate) fn set_checkpoint_encryption_key(
    checkpoint: &Checkpoint,
    file: Option<&Path>,
    starts_jobs: bool,
) -> Result<()> {
    let name = |file: &Path| -> Result<KeyName> {
        let public = keyring::add_index_key(file)?;
        // Links are not followed: the target of a mounted secret has another path in each pod.
        let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        Ok(KeyName {
            public,
            file: file.display().to_string(),
        })
    };
    checkpoint.set_encryption_keys(Keys {
        cipher: &IndexKeyCipher,
        own: file.map(name).transpose()?,
        starts_jobs,
    });
    Ok(())
}

/// Gives the checkpoint the protection that the request asks for its archives, as far as possible. The checkpoint
/// becomes append-only if it lies at an append-only destination, and the user is warned if the archives are encrypted
/// but the checkpoint is not.
pub(crate) fn protect_checkpoint_like_archives(session: &Session, request: &Request) -> Result<()> {
    let Some(checkpoint) = session.state.checkpoint() else {
        return Ok(());
    };
    let (is_encrypted, append_only) = match &request.work {
        Work::Backup(all) => (
            all.iter().any(|it| it.encrypt_to.is_some()),
            all.iter()
                .find(|it| it.is_append_only)
                .map(|it| &it.destination),
        ),
        Work::Clear(all) => (
            all.iter().any(|it| it.encrypt_to.is_some()),
            all.iter()
                .find(|it| it.is_append_only)
                .and_then(|it| it.backup_to.as_ref()),
        ),
        Work::Restore(all) => (
            all.iter()
                .flat_map(|it| &it.opened)
                .any(|it| it.is_encrypted()),
            None,
        ),
        _ => (false, None),
    };
    if let Some(destination) = append_only {
        checkpoint.set_append_only_if_within(lookup::absolute_path(destination)?.as_ref());
    }
    if is_encrypted && !checkpoint.has_encryption_key() {
        session.warn(&format!(
            "the checkpoint `{}` is not encrypted, and shows schemas, tenants and ids; \
             pass --index-key FILE to encrypt it",
            checkpoint.path_or_url().display()
        ));
    }
    Ok(())
}

/// Downloads the jobs of the named checkpoint logs into the scratch state directory. Returns the errors of the logs
/// that cannot be read, instead of failing: a damaged log must not stop the others, and the command of its own job
/// meets the error again.
pub(crate) fn fetch_checkpoint_logs(
    checkpoint: &Checkpoint,
    logs: &[String],
) -> Result<Vec<Error>> {
    let mut unreadable = Vec::new();
    for log in logs {
        match checkpoint.fetch_log(log) {
            Err(error) if is_single_log_error(&error) => unreadable.push(error),
            fetched => fetched?,
        }
    }
    Ok(unreadable)
}

/// Returns `server` with a check before each write that this process still holds its leases at the checkpoint. Also
/// gives the checkpoint this process's retry policy, its write timeout and a way to stop it. Without a checkpoint, the
/// server is returned unchanged.
pub(crate) fn with_lease_check(session: &Session, server: &Server) -> Result<Server> {
    let Some(checkpoint) = session.state.checkpoint().cloned() else {
        return Ok(server.clone());
    };
    // A job that is being cancelled has no request, so its identity must tell whether its destination is append-only.
    for destination in unfinished::append_only_destinations(&session.state)? {
        checkpoint.set_append_only_if_within(destination.as_ref());
    }
    let stop = session.stop.clone();
    let timeout = server.connection.write_timeout;
    let policy = session.context().policy.apart();
    checkpoint.set_retries_and_takeover_callback(&policy, timeout, Arc::new(move || stop.ask()))?;
    let gate = move || match checkpoint.check_leases(false) {
        Err(error) if error.kind() == Kind::Exhausted => Err(Error::transient(error.message())),
        checked => checked,
    };
    Ok(server.with_write_gate(Arc::new(gate)))
}

/// Takes ownership of a checkpoint log from whichever process holds it, and waits until that process can no longer
/// write to a server. Returns `None` if this process already holds the log.
pub(crate) async fn take_over_log(
    session: &Session,
    checkpoint: &Checkpoint,
    log: &str,
) -> Result<Option<LogOwnership>> {
    if checkpoint.holds_log(log) {
        return Ok(None);
    }
    if let Some(holder) = checkpoint.active_holder(log) {
        session.warn(&format!("taking the job over from {holder}"));
    }
    let hold = checkpoint.take_over_log(log)?;
    wait_for_previous_owner(session, &hold).await?;
    Ok(Some(hold))
}

/// After a takeover, waits until the previous owner of the jobs can no longer write to a server, because a server has
/// no conditional write that would stop that process. There is no wait if the previous owner had nothing to write. An
/// unfinished restore that may have written objects is also marked to be verified.
pub(crate) async fn wait_for_previous_owner(session: &Session, hold: &LogOwnership) -> Result<()> {
    let Some(time) = hold.previous_owner_grace_period() else {
        return Ok(());
    };
    let mut may_write = false;
    for id in hold.job_and_run_ids() {
        let Some(state) = session.state.job(&id).and_then(|it| it.state.ok()) else {
            continue;
        };
        let kind = RecordedJob::of(&state).kind();
        may_write |=
            !state.is_done && !kind.only_reads() || !session.state.obligations_of(&id)?.is_empty();
        // A process that was frozen between its lease check and its write may still write at any time, so the restore
        // is verified.
        let has_lanes = PLANNED.is_in(&state) || !SHARES.is_in(&state);
        if kind.is_stored_as_restore() && !state.is_done && has_lanes {
            let folder = session.state.open_job(&id)?;
            folder.update_state(|state| stage::WANTED.set(state))?;
        }
    }
    if may_write {
        session.emit_note(&format!(
            "waiting {} for the last requests of the process that had the job before",
            humantime::format_duration(time)
        ));
        session.sleep_unless_stopped(time).await?;
    }
    hold.mark_previous_owner_stopped();
    Ok(())
}

/// The error for a job that another process, on this or another machine, is working on. `what` names the job.
pub(crate) fn job_in_use_error(what: &str, holder: &Holder) -> Error {
    Error::new(Kind::Locked, format!("{what} is in use by {holder}")).with_hint(
        printed::hint_for_running_job("pass --resume to take it over"),
    )
}

/// Replaces `error` by its real cause, if another process has taken the job over or the checkpoint's store is lost.
/// Both show up as other errors, such as an interruption. Any other error is returned unchanged.
pub(crate) fn prefer_lost_ownership_error(session: &Session, error: Error) -> Error {
    // A process that was suspended may fail on its successor's changes before it notices the takeover, so the store is
    // asked.
    let is_stop = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    if !is_stop && let Some(checkpoint) = session.state.checkpoint() {
        let _ = checkpoint.check_leases(true);
    }
    match lost_ownership_error(session) {
        Some(cause) if cause.hint().is_none() => cause.with_hint_of(&error),
        cause => cause.unwrap_or(error),
    }
}

/// The error which says that another process has taken this process's job over, or that its checkpoint is lost. `None`
/// if neither is known to have happened.
pub(crate) fn lost_ownership_error(session: &Session) -> Option<Error> {
    session.state.checkpoint()?.check_no_takeover_known().err()
}
