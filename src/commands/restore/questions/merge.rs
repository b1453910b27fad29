//! Asks before a restore writes to a collection that holds objects.

use crate::commands::identity::{Marks, Same, ask, check_address};
use crate::commands::restore::plan::plan;
use crate::commands::restore::{Looked, RestoreRequest};
use crate::commands::session::{Session, Unfinished};
use crate::error::Result;
use crate::event::Plan;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::Collection;

/// The questions before a merge: the plan and the name to type for each collection. Empty if no data would be
/// overwritten, or if the user has already confirmed the unfinished job.
pub async fn merge_questions(
    session: &Session,
    requests: &[RestoreRequest],
) -> Result<Vec<(Plan, CollectionName)>> {
    let group = Looked::all(session, requests).await?;
    let mut questions = Vec::new();
    for (request, looked) in requests.iter().zip(group) {
        let (client, name) = (&looked.client, &looked.name);
        if is_agreed_to(session, &looked).await? {
            continue;
        }
        let Collection::Found(definition) = &looked.there else {
            continue;
        };
        let policy = session.context().policy;
        let is_empty = !definition.has_tenants()?
            && policy
                .run("count objects", || client.count(name, &Tenant::NONE))
                .await?
                == 0;
        if !is_empty {
            questions.push((plan(request, &looked), looked.name));
        }
    }
    Ok(questions)
}

/// True if the user has confirmed the unfinished job and its target is still the same collection.
async fn is_agreed_to(session: &Session, looked: &Looked) -> Result<bool> {
    if session.unfinished != Unfinished::Resume {
        return Ok(false);
    }
    let Some((folder, state)) = session.unfinished(&looked.identity)? else {
        return Ok(false);
    };
    check_address(session, &state, &looked.client)?;
    let policy = session.context().policy;
    let marks = Marks::read(&folder, &state, &looked.name)?;
    let same = ask(&policy, &looked.client, &looked.name, &marks).await?;
    Ok(match same {
        Same::Unknown(_) => folder.open_store()?.job.tally.batches > 0,
        // A different collection is refused later.
        Same::Yes(_) | Same::No(_) => true,
    })
}
