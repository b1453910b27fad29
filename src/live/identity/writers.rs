//! Finds the unfinished restores and copies that write to a collection.
//!
//! Such a collection may be only partly filled, which matters to a job that is about to read or change it. Only the
//! jobs of this state directory are known.

use crate::error::Result;
use crate::job::JobId;
use crate::journal::{Obligation, State};
use crate::live::identity::{
    IdentityMarks, IsSameCollection, SchemaTolerance, identify_despite_schema_change,
};
use crate::model::CollectionName;
use crate::recorded::{ExactKind, JobSettings, RecordedJob, unfinished};
use crate::session::Session;
use crate::weaviate::Client;

/// The unfinished restores and copies that write to the collection `name` on the server of `client`, oldest first. The
/// caller's job, `own`, is not listed.
pub(crate) async fn unfinished_jobs_writing_to(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    own: Option<&JobId>,
) -> Result<Vec<State>> {
    let mut writers = Vec::new();
    for state in unfinished::fillers_of(&session.state, name.as_str(), own)? {
        if job_writes_to_collection(session, &state, client, name).await? {
            writers.push(state);
        }
    }
    Ok(writers)
}

/// Warns of each unfinished job that writes to a collection which is about to be read, because the collection may be
/// half filled. Returns the id of a job that would leave it incomplete by never finishing: a restore, or a copy that
/// has created the collection. A sync only keeps a complete collection up to date.
pub(crate) async fn warn_of_unfinished_writers(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<Option<JobId>> {
    let mut filler = None;
    for State { job, spec, .. } in unfinished_jobs_writing_to(session, client, name, None).await? {
        let is_creation = |it: &Obligation| matches!(it, Obligation::CreatedCollection { .. });
        if ExactKind::of(&spec.identity).reads_archives()
            || session.state.obligations_of(&job)?.iter().any(is_creation)
        {
            filler = Some(job.clone());
        }
        let source = JobSettings::of(&spec.identity).quoted_source();
        session.warn(&format!(
            "`{name}` may be incomplete: job {job} is unfinished and fills it from {source}"
        ));
    }
    Ok(filler)
}

/// True if the job `state`, which has a target called `name`, still writes to the collection of that name on the server
/// of `client`. The job may know that server under another address. If the collection cannot be identified, the address
/// decides.
async fn job_writes_to_collection(
    session: &Session,
    state: &State,
    client: &Client,
    name: &CollectionName,
) -> Result<bool> {
    let is_same_address = RecordedJob::of(state).is_at(client.address());
    let key = IdentityMarks::storage_key(&state.spec.identity, name);
    let text = session.state.identity_of(&state.job, key.as_deref());
    // A damaged job must not stop others; it reports the damage when it is resumed.
    let Ok(Some(marks)) =
        text.and_then(|text| text.as_deref().map(IdentityMarks::parse).transpose())
    else {
        return Ok(is_same_address);
    };
    // The job has written everything to this collection.
    if marks.left.is_some() {
        return Ok(false);
    }
    let policy = session.context().policy;
    let tolerance = SchemaTolerance::Everything;
    let same = identify_despite_schema_change(&policy, client, name, &marks, tolerance).await?;
    Ok(match same {
        IsSameCollection::Yes(_) => true,
        IsSameCollection::No(_) => false,
        IsSameCollection::Unknown(_) => is_same_address,
    })
}
