//! Starts a restore over: deletes only what the unfinished job created.

use crate::commands::identity::check_address;
use crate::commands::lookup;
use crate::commands::restore::claim::{begin, check_targets};
use crate::commands::restore::group::Group;
use crate::commands::restore::retry::retried;
use crate::commands::restore::{Looked, RestoreRequest};
use crate::commands::session::{Claimed, Session};
use crate::commands::target::{Created, remove_all, restart_question};
use crate::error::Result;
use crate::event::Plan;
use crate::journal::{JobFolder, Obligation};
use crate::model::CollectionName;
use crate::weaviate::{Client, Role};

/// Deletes only collections that this job is proven to have created, or that the user vouches for.
pub(in crate::commands::restore) async fn restart(
    session: &Session,
    requests: &[RestoreRequest],
    group: &[Looked],
) -> Result<Claimed> {
    let first = Looked::first(group)?;
    let Some((folder, state)) = session.unfinished(&first.identity)? else {
        check_targets(session, requests, group, None).await?;
        return begin(session, requests, group, &[]).await;
    };
    let client = &first.client;
    check_address(session, &state, client)?;
    if retried(&first.identity)?.is_some() && retried(&state.spec.identity)?.is_none() {
        // Sending rejects again deletes nothing, so nobody has confirmed the removal of what this job has created.
        let id = &state.job;
        return Err(session
            .refuse_unfinished(&folder, &state)
            .with_hint(format!(
                "run `elysiactl jobs resume {id}` or `elysiactl jobs cancel {id}` first"
            )));
    }
    let all = folder.obligations()?;
    let bare = remove_all(session, client, (&folder, &state)).await?;
    if bare > 0 {
        // The old job is removed after that, so that the obligations are recorded in one of the two at any time.
        let begun = begin(session, requests, group, &all).await?;
        forget(folder, &all)?;
        return Ok(begun);
    }
    let now = Looked::all(session, requests).await?;
    check_targets(session, requests, &now, Some(&state.job)).await?;
    let begun = begin(session, requests, group, &[]).await?;
    forget(folder, &all)?;
    Ok(begun)
}

fn forget(folder: JobFolder, owed: &[Obligation]) -> Result<()> {
    for obligation in owed {
        folder.discharge(obligation)?;
    }
    folder.remove()
}

/// The questions before a restart: what it deletes and the name to type for each collection. Empty if it deletes no
/// data.
pub async fn restart_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, CollectionName)>> {
    let [request, ..] = requests else {
        return Ok(Vec::new());
    };
    let group = Group::of(session, requests)?;
    let Some((folder, state)) = session.unfinished(&group.identity)? else {
        return Ok(Vec::new());
    };
    let all = Created::all(&folder, &state)?;
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let client = Client::new(&request.connection, Role::Target)?;
    check_address(session, &state, &client)?;
    let version = lookup::version(session, &client).await?;
    let mut questions = Vec::new();
    for created in all {
        let server = (&client, version.as_str());
        let then = "restore it from the beginning";
        questions.extend(restart_question(session, server, (&created, &state), then).await?);
    }
    Ok(questions)
}
