//! Reports the replicas that were missing while a job ran with `--allow-degraded`. The user is warned when they are
//! noticed, and again at the end of the job, which is then incomplete.
//!
//! Objects that only a missing replica holds were not read, and that replica lacks what was written or deleted in the
//! meantime. So nobody can prove that the job did everything.

use crate::error::Result;
use crate::job::Verdict;
use crate::journal::{JobFolder, Note, NoteName, State};
use crate::session::Session;
use crate::weaviate::Client;

/// The note in a job's state that says why some replicas were missing while the job ran.
const DEGRADED: Note<String> = Note::new(NoteName::DEGRADED);

/// Warns about the missing replicas that the client has noticed, and about collections whose replicas are slow to
/// compare. Each warning is given only once.
pub(crate) fn warn_of_replica_problems(session: &Session, client: &Client) {
    for (name, why) in client.take_slow_comparison_warnings() {
        session.warn(&format!(
            "{why}, comparing the replicas of `{name}` takes a request for each object, about \
             20 times as long as a plain read; to avoid that, pass the address of each node \
             with --node-url (--target-node-url for the target of a copy)"
        ));
    }
    if let Some(news) = client.news_of_replicas() {
        session.warn(&format!("{news}; continuing without it"));
    }
}

/// Warns about missing replicas and records them in the job's state. The record keeps the job incomplete even if a
/// later attempt finds all replicas.
pub(crate) fn record_missing_replicas(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
) -> Result<()> {
    warn_of_replica_problems(session, client);
    let Some(why) = client.degraded() else {
        return Ok(());
    };
    let note = |state: &mut State| {
        if !DEGRADED.is_in(state) {
            DEGRADED.set(state, &why.to_owned());
        }
    };
    folder.update_state(note).map(drop)
}

/// Returns the verdict `Incomplete` and adds the reason to `notes` if the job has recorded missing replicas. Otherwise
/// returns `Complete`.
pub(crate) fn verdict_on_missing_replicas(
    folder: &JobFolder,
    notes: &mut Vec<String>,
) -> Result<Verdict> {
    let state = folder.cached_state()?;
    let Some(why) = DEGRADED.of(&state)? else {
        return Ok(Verdict::Complete);
    };
    notes.push(format!("some replicas were missing: {why}"));
    Ok(Verdict::Incomplete)
}
