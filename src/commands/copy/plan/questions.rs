//! What the user must confirm before a copy: each question comes with its plan.

use crate::commands::copy::looked::{Ends, Looked};
use crate::commands::copy::plan::alias;
use crate::commands::copy::plan::plan;
use crate::commands::copy::{CopyRequest, request};
use crate::commands::identity::{Marks, Same, as_source, ask, check_address};
use crate::commands::session::{Session, Unfinished};
use crate::commands::target::{Created, restart_question};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Collection, reports_refused_batches};

/// How a question is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyAnswer {
    /// By typing the name of the collection whose data is deleted or overwritten, or may get lost.
    Name(CollectionName),
    /// With yes or no: this costs money.
    Cost(String),
}

/// The questions before a copy: the removal of a partly copied collection, a merge into a collection with data,
/// an alias that leads to a third collection, writes that an old server would lose, and vectors that the target's server
/// would compute. Empty if there is nothing to ask, or if the user has already confirmed the unfinished job.
pub async fn copy_questions(
    session: &Session,
    requests: &[CopyRequest],
) -> Result<Vec<(Plan, CopyAnswer)>> {
    let ends = Ends::connect(session, requests).await?;
    let servers = request::first(&ends)?;
    let mut questions = Vec::new();
    if session.unfinished == Unfinished::Restart {
        questions.extend(before_restart(session, requests, servers).await?);
    }
    if !is_agreed_to(session, requests, servers).await? {
        for looked in Looked::all(session, requests, ends, Vec::new()).await? {
            questions.extend(about_collection(session, &looked).await?);
        }
    }
    Ok(questions)
}

async fn about_collection(session: &Session, looked: &Looked) -> Result<Vec<(Plan, CopyAnswer)>> {
    let (request, mut questions) = (&looked.request, Vec::new());
    if request.merge {
        looked.check_not_in_use()?;
    }
    if let Some(third) = looked.aliased.as_ref().filter(|it| request.is_third(it)) {
        let mut plan = plan(looked);
        plan.field(
            "applications that use the alias",
            format!("will no longer see the objects of `{third}`"),
        );
        questions.push((plan, CopyAnswer::Name(third.clone())));
    }
    if let Some(cost) = cost(looked)? {
        let mut plan = plan(looked);
        plan.field("vectors to be computed", &cost);
        questions.push((plan, CopyAnswer::Cost(cost)));
    }
    let version = &looked.ends.found.version;
    if request.block_writes.is_some() && !reports_refused_batches(version) {
        let mut plan = plan(looked);
        plan.field("applications that write in batches", format!(
            "while writes are refused, Weaviate {version} reports only the first object of a batch; the others are lost without an error"
        ));
        questions.push((plan, CopyAnswer::Name(request.collection.clone())));
    }
    if request.merge && has_data(session, looked).await? {
        let name = CopyAnswer::Name(request.name.clone());
        questions.push((plan(looked), name));
    }
    Ok(questions)
}

async fn before_restart(
    session: &Session,
    requests: &[CopyRequest],
    ends: &Ends,
) -> Result<Vec<(Plan, CopyAnswer)>> {
    let Some((folder, state)) = session.unfinished(&request::identity(requests)?)? else {
        return Ok(Vec::new());
    };
    check_address(session, &state, &ends.target)?;
    alias::check_not_switched(session, &ends.target, &state).await?;
    let mut questions = Vec::new();
    for created in Created::all(&folder, &state)? {
        let server = (&*ends.target, ends.version.as_str());
        let then = "copy it from the beginning";
        let question = restart_question(session, server, (&created, &state), then).await?;
        questions.extend(question.map(|(plan, name)| (plan, CopyAnswer::Name(name))));
    }
    Ok(questions)
}

/// True if the user has confirmed the unfinished job and its target is still the same collection.
async fn is_agreed_to(session: &Session, requests: &[CopyRequest], ends: &Ends) -> Result<bool> {
    if session.unfinished != Unfinished::Resume {
        return Ok(false);
    }
    let Some((folder, state)) = session.unfinished(&request::identity(requests)?)? else {
        return Ok(false);
    };
    check_address(session, &state, &ends.target)?;
    check_address(session, &as_source(&state)?, &ends.source)?;
    let policy = session.context().policy;
    for CopyRequest { name, merge, .. } in requests {
        let marks = Marks::read(&folder, &state, name)?;
        // A different collection is refused later.
        if *merge && let Same::Unknown(_) = ask(&policy, &ends.target, name, &marks).await? {
            return Ok(folder.open_store()?.job.tally.batches > 0);
        }
    }
    Ok(true)
}

async fn has_data(session: &Session, looked: &Looked) -> Result<bool> {
    let request = &looked.request;
    let Collection::Found(definition) = &looked.there else {
        return Ok(false);
    };
    let (client, policy) = (&looked.ends.target, session.context().policy);
    let count = || client.count(&request.name, &Tenant::NONE);
    Ok(definition.has_tenants()? || policy.run("count objects", count).await? > 0)
}

/// The vectors that the target's server would compute because they are left out.
fn cost(looked: &Looked) -> Result<Option<String>> {
    let request = &looked.request;
    // The server uses the modules of the target collection, whatever the source says.
    let written = match &looked.there {
        Collection::Found(there) if request.merge => there,
        _ => &looked.fitted.definition,
    };
    let modules = written.vectorizers()?;
    if !request.skip_vectors || request.revectorize || modules.is_empty() {
        return Ok(None);
    }
    let objects = match looked.seen.to_activate.is_empty() {
        true => counted(looked.seen.count, "object"),
        false => format!("at least {}", counted(looked.seen.count, "object")),
    };
    let each = modules
        .iter()
        .map(|(_, module)| format!("`{module}` would compute the vectors of {objects}"));
    Ok(Some(each.collect::<Vec<_>>().join(", ")))
}

/// Refuses a copy without vectors into a collection with a vectorizer, unless the user has confirmed the cost.
pub(in crate::commands::copy) fn check_cost(looked: &Looked) -> Result<()> {
    let Some(cost) = cost(looked)? else {
        return Ok(());
    };
    Err(Error::new(Kind::Declined, format!("not confirmed: {cost}"))
        .with_kept("nothing was changed")
        .with_hint("pass --revectorize to let the server compute them, or replace the vectorizer with --schema-patch"))
}
