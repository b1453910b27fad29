//! What a job with `--checkpoint` does besides its work: it finds its earlier runs, takes over from another process, and
//! writes to a server only while it owns the job.

use std::path::Path;
use std::sync::Arc;

use crate::archive::encryption::{encrypt_for, keyring};
use crate::commands::compare::verify::stage;
use crate::commands::live::lookup;
use crate::commands::request::{Request, Work};
use crate::commands::session::Session;
use crate::commands::session::server::Server;
use crate::commands::session::shares::{PLANNED, SHARES};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{Identity, JobKind};
use crate::journal::checkpoint::{Cipher, Hold, KeyName, Keys, is_of_one_log};
use crate::journal::{Checkpoint, Holder};

/// Encrypts with age, for an index key.
struct IndexKeys;

impl Cipher for IndexKeys {
    fn encrypt(&self, key: &KeyName, plain: &[u8]) -> Result<Vec<u8>> {
        encrypt_for(std::slice::from_ref(&key.public), plain)
    }

    fn decrypt(&self, KeyName { public, file }: &KeyName, stored: &[u8]) -> Result<Vec<u8>> {
        let key = keyring::known(public).or_else(|| {
            let file = Some(Path::new(file)).filter(|it| it.is_file())?;
            keyring::add_index_key(file).ok()?;
            keyring::known(public)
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

/// Lets the checkpoint read encrypted jobs, and encrypt all that it writes with the key in `file`.
pub(crate) fn use_index_key(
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
    checkpoint.use_keys(Keys {
        cipher: &IndexKeys,
        own: file.map(name).transpose()?,
        starts_jobs,
    });
    Ok(())
}

/// Extends what a request promises about its archives to its checkpoint, or warns that it cannot.
pub(crate) fn protect(session: &Session, request: &Request) -> Result<()> {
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
        checkpoint.append_only_at(lookup::absolute(destination)?.as_ref());
    }
    if is_encrypted && !checkpoint.has_key() {
        session.warn(&format!(
            "the checkpoint `{}` is not encrypted, and shows schemas, tenants and ids; pass --index-key FILE to encrypt it",
            checkpoint.place().display()
        ));
    }
    Ok(())
}

/// Brings the jobs of these logs into the scratch state directory. Returns why some of them cannot be read: a damaged one
/// must not stop the others, and its own command meets the error again.
pub(crate) fn fetch(checkpoint: &Checkpoint, logs: &[String]) -> Result<Vec<Error>> {
    let mut unreadable = Vec::new();
    for log in logs {
        match checkpoint.fetch(log) {
            Err(error) if is_of_one_log(&error) => unreadable.push(error),
            fetched => fetched?,
        }
    }
    Ok(unreadable)
}

/// The server with a check of the lease before each write. Tells the checkpoint how this process works.
pub(crate) fn guarded(session: &Session, server: &Server) -> Result<Server> {
    let Some(checkpoint) = session.state.checkpoint().cloned() else {
        return Ok(server.clone());
    };
    // A job that is cancelled has no request.
    for job in session
        .state
        .jobs()?
        .into_iter()
        .filter_map(|it| it.state.ok())
    {
        if !job.is_done && job.spec.identity.setting(Identity::APPEND_ONLY).is_some() {
            checkpoint.append_only_at(job.spec.identity.target.as_ref());
        }
    }
    let (stop, timeout) = (session.stop.clone(), server.connection.write_timeout);
    let policy = session.context().policy.apart();
    checkpoint.serve(&policy, timeout, Arc::new(move || stop.ask()))?;
    let gate = move || match checkpoint.check_leases(false) {
        Err(error) if error.kind() == Kind::Exhausted => Err(Error::transient(error.message())),
        checked => checked,
    };
    Ok(server.with_gate(Arc::new(gate)))
}

/// Takes a log from whoever holds it. `None` if this process holds it already.
pub(crate) async fn take_over(
    session: &Session,
    checkpoint: &Checkpoint,
    log: &str,
) -> Result<Option<Hold>> {
    if checkpoint.holds(log) {
        return Ok(None);
    }
    if let Some(holder) = checkpoint.active_holder(log) {
        session.warn(&format!("taking the job over from {holder}"));
    }
    let hold = checkpoint.hold(log)?;
    outwait(session, &hold).await?;
    Ok(Some(hold))
}

/// Waits until a process that was taken over cannot write to a server any more, if it may have wanted to. A server has no
/// conditional write that would stop it.
pub(crate) async fn outwait(session: &Session, hold: &Hold) -> Result<()> {
    let Some(time) = hold.contest() else {
        return Ok(());
    };
    let mut may_write = false;
    for id in hold.ids() {
        let Some(state) = session.state.job(&id).and_then(|it| it.state.ok()) else {
            continue;
        };
        let kind = state.spec.identity.kind;
        may_write |= !state.is_done && kind != JobKind::Backup
            || !session.state.obligations_of(&id)?.is_empty();
        // A process that was frozen between its check and its write may still do it, at any time.
        let has_lanes = PLANNED.is_in(&state) || !SHARES.is_in(&state);
        if kind == JobKind::Restore && !state.is_done && has_lanes {
            let folder = session.state.open_job(&id)?;
            folder.update_state(|state| stage::WANTED.set(state))?;
        }
    }
    if may_write {
        let note = format!(
            "waiting {} for the last requests of the process that had the job before",
            humantime::format_duration(time)
        );
        session.reporter.event(&Event::Note(&note));
        let wait = async {
            tokio::time::sleep(time).await;
            Ok(())
        };
        session.stop.cuts_short(wait).await?;
    }
    hold.end_contest();
    Ok(())
}

/// The error for work that a process on any machine is doing.
pub(crate) fn in_use(what: &str, holder: &Holder) -> Error {
    Error::new(Kind::Locked, format!("{what} is in use by {holder}"))
        .with_hint("wait until that process ends, or pass --resume to take it over")
}

/// Replaces an error that follows from a takeover or from the loss of the store, such as the interruption that both cause.
pub(crate) fn explain(session: &Session, error: Error) -> Error {
    // A process that was suspended may have stumbled over the work of its successor before it has noticed it.
    let is_stop = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    if let Some(checkpoint) = session.state.checkpoint().filter(|_| !is_stop) {
        let _ = checkpoint.check_leases(true);
    }
    match (fenced(session), error.hint()) {
        (Some(cause), Some(hint)) if cause.hint().is_none() => cause.with_hint(hint),
        (cause, _) => cause.unwrap_or(error),
    }
}

/// The error of a process that another one has taken over, or that has lost its checkpoint.
pub(crate) fn fenced(session: &Session) -> Option<Error> {
    session.state.checkpoint()?.check_not_fenced().err()
}
