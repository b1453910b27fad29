//! `--allow-degraded`: warns about missing replicas when they are noticed and again at the end of the job, which is
//! then incomplete.
//!
//! Objects that only the missing replica holds were not read, and it lacks what was written or deleted in the meantime.
//! So nobody can prove that the job did everything.

use crate::commands::session::Session;
use crate::error::Result;
use crate::job::Verdict;
use crate::journal::{JobFolder, Note, State};
use crate::weaviate::Client;

/// In the job's state: why some replicas were missing.
const DEGRADED: Note<String> = Note::named("degraded");

/// Warns once about missing replicas, and about those that are slow to compare.
pub(crate) fn tell(session: &Session, client: &Client) {
    for (name, why) in client.news_of_slow_comparisons() {
        session.warn(&format!(
            "{why}, comparing the replicas of `{name}` takes a request for each object, about 20 times as long as a plain read; \
             to avoid that, pass the address of each node with --node-url (--target-node-url for the target of a copy)"
        ));
    }
    if let Some(news) = client.news_of_replicas() {
        session.warn(&format!("{news}; continuing without it"));
    }
}

/// Records missing replicas in the job, because a later run may find all of them.
pub(crate) fn keep(session: &Session, client: &Client, folder: &JobFolder) -> Result<()> {
    tell(session, client);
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

/// Adds a note about missing replicas to `notes`; returns the resulting verdict.
pub(crate) fn note(folder: &JobFolder, notes: &mut Vec<String>) -> Result<Verdict> {
    let state = folder.state()?;
    let Some(why) = DEGRADED.of(&state)? else {
        return Ok(Verdict::Complete);
    };
    notes.push(format!("some replicas were missing: {why}"));
    Ok(Verdict::Incomplete)
}
