//! Starts the job of a clear, or continues the unfinished one if it is still about the same collection.

use std::collections::HashSet;
use std::sync::Arc;

use crate::commands::clear::agreement::ask_for;
use crate::commands::clear::archived_copy::ArchivedCopy;
use crate::commands::clear::give_up::{end, undo_deletion};
use crate::commands::clear::plan::{ClearPlan, chosen, plan_clear};
use crate::commands::clear::recreate;
use crate::commands::clear::selected::total;
use crate::commands::clear::{ClearRequest, LAST_UPDATE, identity, see_new_plan};
use crate::commands::identity::{
    Continue, Doubt, Marks, Same, ask, check_address, may_continue, record_move,
};
use crate::commands::obligations;
use crate::commands::obligations::definition::Kept;
use crate::commands::session::notes::SERVER_TIME;
use crate::commands::session::{Claimed, Session, Unfinished};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, Phase, Spec};
use crate::journal::{JobFolder, State};
use crate::model::Tenant;

/// Removes the unfinished job. A collection that it has deleted is re-created first, because only that job knows it.
pub(super) async fn forget_unfinished(
    session: &Session,
    request: &ClearRequest,
    plan: ClearPlan,
) -> Result<ClearPlan> {
    let Some((folder, state)) = session.unfinished(&identity(request, plan.method))? else {
        return Ok(plan);
    };
    check_address(session, &state, &plan.client)?;
    let folder = Arc::new(folder);
    let undone = undo_deletion(session, (&folder, &state), &plan.client).await?;
    put_back(session, request, &plan, (&folder, &state)).await?;
    end(session, folder, &state, undone)?;
    let now = plan_clear(session, request).await?;
    // A collection that was just re-created needs no comparison; any other must be as the user has seen and confirmed
    // it.
    match !plan.found.is_there || now.is_within(&plan, request) {
        true => Ok(now),
        false => Err(Error::new(
            Kind::Difference,
            format!(
                "collection `{}` changed since the plan was shown",
                request.collection
            ),
        )
        .with_kept("nothing was deleted")
        .with_hint("run the command again to see and confirm the new plan")),
    }
}

/// Deactivates the tenants that the job has activated, if this is still the same collection.
async fn put_back(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
    (folder, state): (&JobFolder, &State),
) -> Result<()> {
    if folder.obligations()?.is_empty() {
        return Ok(());
    }
    let policy = session.context().policy;
    let marks = Marks::read(folder, state, &request.collection)?;
    let same = ask(&policy, &plan.client, &request.collection, &marks).await?;
    obligations::settle_by(
        session,
        (folder, state),
        (&plan.client, &request.collection),
        &same,
    )
    .await
}

/// What happens to the unfinished job.
#[derive(PartialEq, Eq)]
enum Fate {
    Continues,
    /// It has deleted nothing, and nothing identifies its collection. The user has confirmed a new plan.
    Replaced,
}

pub(super) async fn claim(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
    saved: Option<&ArchivedCopy>,
) -> Result<Claimed> {
    let identity = identity(request, plan.method);
    if let Some((folder, state)) = session.unfinished(&identity)? {
        match session.unfinished {
            Unfinished::Refuse => return Err(session.refuse_unfinished(&folder, &state)),
            Unfinished::Resume => {
                check_address(session, &state, &plan.client)?;
                session.check_identity(&state, &identity)?;
                match recognise(session, request, plan, (&folder, &state)).await? {
                    Fate::Continues => return session.resume_job(folder),
                    Fate::Replaced => folder.remove()?,
                }
            }
            // `--restart` has removed the earlier job; another run has started one since.
            Unfinished::Restart => return Err(session.refuse_unfinished(&folder, &state)),
        }
    }
    if plan.is_resumed {
        return Err(Error::new(
            Kind::Mismatch,
            format!(
                "the unfinished clear of `{}` has ended meanwhile",
                request.collection
            ),
        )
        .with_kept("nothing was deleted by this run")
        .with_hint("run the command again to see and confirm its plan"));
    }
    if !plan.found.is_there {
        return Err(Error::new(
            Kind::NotFound,
            format!("there is no collection `{}`", request.collection),
        ));
    }
    begin(session, request, plan, identity, saved).await
}

/// Decides whether the collection is the one of the job.
async fn recognise(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
    (folder, state): (&JobFolder, &State),
) -> Result<Fate> {
    let (client, name) = (&plan.client, &request.collection);
    if !plan.found.is_there || recreate::may_have_deleted(folder)? {
        // The collection may be the old or the new one; the re-creation checks that itself.
        return Ok(Fate::Continues);
    }
    let same = ask_for(session, request, client, (folder, state)).await?;
    let has_committed = match &same {
        Same::Unknown(_) => {
            let job = folder.open_store()?.job;
            // In the last phase each object is identified before it is deleted.
            if job.phase == Phase::Finishing
                || job.tally.batches > 0 && job.open_lanes().next().is_none()
            {
                return Ok(Fate::Continues);
            }
            job.tally.batches > 0
        }
        _ => true,
    };
    match may_continue(session, (state, client), &same, has_committed)? {
        Continue::AsItIs => {
            record_move(session, folder, state, client, name, &same).await?;
            Ok(Fate::Continues)
        }
        Continue::PlanAgain => match folder.obligations()?.is_empty() {
            true => Ok(Fate::Replaced),
            false => Err(obligations::cannot_undo(
                state,
                folder,
                "it cannot be identified as the same collection",
            )),
        },
    }
}

/// The collection may have been replaced or filled after the plan was made.
async fn check_as_planned(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
) -> Result<()> {
    let (client, name) = (&plan.client, &request.collection);
    let policy = session.context().policy;
    let changed = |why: &str| {
        Error::new(
            Kind::Difference,
            format!("collection `{name}` changed since the plan was made: {why}"),
        )
        .with_kept("nothing was deleted")
        .with_hint(see_new_plan(request.delete_schema))
    };
    match ask(&policy, client, name, &plan.marks).await? {
        Same::Yes(_) => {}
        Same::No(why) => return Err(changed(&why)),
        Same::Unknown(Doubt::NoMarks(_) | Doubt::Inactive(_)) => {}
        Same::Unknown(doubt) => return Err(changed(&doubt.to_string())),
    }
    if plan.allows_new(request) {
        return Ok(());
    }
    let tenants: Vec<Tenant> = plan
        .counts
        .iter()
        .map(|(tenant, _)| tenant.clone())
        .collect();
    let count = || client.count_in(name, &tenants);
    let count = policy.run("count objects", count).await?;
    match count > total(&plan.counts) {
        true => Err(changed(&format!(
            "it now holds {}",
            counted(count, "object")
        ))),
        false => Ok(()),
    }
}

/// The tenants to clear. A pattern that now matches more tenants does not add them to a resumed job.
pub(super) fn still_chosen(
    request: &ClearRequest,
    plan: &ClearPlan,
    claimed: &Claimed,
) -> Result<Vec<Tenant>> {
    let mut chosen = chosen(request, &plan.found, &plan.tenants)?;
    if let Some(kept) = Kept::read(&claimed.folder)?.filter(|_| claimed.is_resumed) {
        let names: HashSet<&str> = kept.tenants.iter().map(|it| it.name.as_str()).collect();
        chosen.retain(|tenant| tenant.name().is_none_or(|name| names.contains(name)));
    }
    Ok(chosen)
}

async fn begin(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
    identity: Identity,
    saved: Option<&ArchivedCopy>,
) -> Result<Claimed> {
    check_as_planned(session, request, plan).await?;
    let marks = &plan.marks;
    let kept = Kept::new(plan.found.definition.clone(), plan.tenants.clone()).to_text()?;
    let spec = Spec {
        identity,
        tuning: session.tuning.clone(),
    };
    let fill = |folder: &JobFolder| {
        marks.save(folder)?;
        request.subset.save(folder)?;
        folder.save_definition(&kept)
    };
    session.begin(&spec, fill, |state| {
        state.incarnation = Some(plan.incarnation.shards.clone());
        state.total = Some(plan.objects());
        state.address = Some(plan.client.address().to_owned());
        if let Some(saved) = saved {
            saved.remember(state);
        }
        if let Some(time) = plan.server_time {
            SERVER_TIME.set(state, &time);
            // The server tells its time in whole seconds, rounded down.
            LAST_UPDATE.set(state, &(time + 999));
        }
    })
}
