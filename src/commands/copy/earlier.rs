//! Decides whether both ends are still the collections of an unfinished copy.

use std::collections::BTreeSet;

use crate::commands::copy::collection_plan::{CollectionPlan, Ends, RecordedEnds};
use crate::commands::copy::migration::{left_blocked, pause};
use crate::commands::copy::plan::alias;
use crate::commands::copy::request::{CATCH_UP, first};
use crate::commands::copy::{CopyOperation, CopyOptions};
use crate::commands::earlier::{Earlier, Fate};
use crate::commands::listing::reconcile;
use crate::commands::live::identity::{
    Continue, Marks, Same, as_source, ask, ask_activating, is_vouched_for, may_continue,
    record_source_move, refused,
};
use crate::commands::live::obligations;
use crate::commands::live::obligations::blocked_writes;
use crate::commands::live::source::Inactive;
use crate::commands::receiver::{self, Created, decode_definitions, has_only_active_tenants};
use crate::commands::session::Session;
use crate::error::Result;
use crate::job::{Job, Member};
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Definition};
use crate::weaviate::{Client, Collection};

/// What the job knows about each collection.
pub(super) fn known(earlier: &Earlier, requests: &[CopyOptions]) -> Result<Vec<RecordedEnds>> {
    let mut definitions = match earlier.folder.definition()?.filter(|_| earlier.continues()) {
        Some(text) => decode_definitions(text, &earlier.state.spec.identity)?.into_iter(),
        None => Vec::new().into_iter(),
    };
    let owed = earlier.folder.obligations()?;
    let known = |request: &CopyOptions| {
        Ok(RecordedEnds {
            is_claimed: Created::claim(&owed, &request.name).is_some(),
            activated: earlier.activated(&request.collection)?,
            definition: definitions.next().map(Definition::parse).transpose()?,
        })
    };
    requests.iter().map(known).collect()
}

impl CopyOperation<'_> {
    /// Refuses another collection with the name of the source. Deactivates the tenants that the job has left active.
    pub(super) async fn recognise_one_source(
        &self,
        member: Member,
        request: &CopyOptions,
        ends: &Ends,
        earlier: &Earlier,
    ) -> Result<()> {
        let (session, is_continued) = (self.session, earlier.continues());
        let (folder, state) = earlier.job();
        let (client, name) = (&ends.source, &request.collection);
        if !is_continued {
            blocked_writes::must_end(folder)?;
        }
        left_blocked::release(session, folder, client).await?;
        let policy = session.context().policy;
        let marks = Marks::of_source(folder, name)?;
        let same = match request.inactive {
            Inactive::Activate => ask_activating(&policy, client, name, &marks, folder).await?,
            _ => ask(&policy, client, name, &marks).await?,
        };
        let at_source = as_source(state)?;
        if is_continued {
            let has_committed = match &same {
                Same::Unknown(_) => folder.open_store()?.job.tally_of(member).batches > 0,
                _ => true,
            };
            match may_continue(session, (&at_source, client), &same, has_committed)? {
                Continue::AsItIs => {
                    let end = (&**client, self.source.reached.as_ref());
                    record_source_move(session, folder, end, name, &same).await?;
                }
                // Nothing was copied, so everything is read from the collection that is there now.
                Continue::PlanAgain => {}
            }
        }
        if is_vouched_for(session, &at_source, client, &same)
            || obligations::may_undo(session, (folder, &at_source), (client, name), &same).await?
        {
            return obligations::settle(session, folder, client, name).await;
        }
        match (
            &same,
            obligations::owed_in(folder, client, name)?.is_empty(),
        ) {
            (_, true) => Ok(()),
            (Same::Unknown(_), _) if is_continued => Ok(()),
            (Same::Unknown(doubt), _) => {
                Err(obligations::cannot_undo(state, folder, &doubt.to_string()))
            }
            (Same::No(why), _) => Err(obligations::cannot_undo(state, folder, why)),
            (Same::Yes(_), _) => Ok(()),
        }
    }
}

/// Refuses to continue a move if others have taken its alias or used its target.
pub(super) async fn check_may_resume(
    session: &Session,
    group: &[CollectionPlan],
    state: &State,
) -> Result<()> {
    for (member, planned) in (0..).zip(group) {
        alias::check_not_taken(state, (member, &planned.request), planned.aliased.as_ref())?;
    }
    pause::check_targets_unused(session, group, state).await
}

/// Refuses to continue a move whose alias somebody else has switched.
fn check_not_switched_early(group: &[CollectionPlan], earlier: &Earlier) -> Result<()> {
    for planned in group.iter().filter(|_| CATCH_UP.is_in(&earlier.state)) {
        let request = &planned.request;
        if let Some(alias) = planned.alias_of_target() {
            let source = Some(request.collection.as_str());
            let target = (&request.name, &planned.wanted.definition);
            receiver::check_not_switched_early(earlier, alias, source, target)?;
        }
    }
    Ok(())
}

/// Refuses to delete targets that applications use.
pub(super) async fn check_may_restart(
    session: &Session,
    group: &[CollectionPlan],
    state: &State,
) -> Result<()> {
    alias::check_not_switched(session, &first(group)?.ends.target, state).await?;
    group.iter().try_for_each(CollectionPlan::check_not_in_use)
}

/// For a dry run: refuses, like the real run, an unfinished job whose collections were replaced or are in use.
pub(super) async fn check_in_dry_run(
    session: &Session,
    group: &[CollectionPlan],
    earlier: &Earlier,
) -> Result<()> {
    check_not_switched_early(group, earlier)?;
    let (policy, is_continued) = (session.context().policy, earlier.continues());
    let (folder, state) = earlier.job();
    let check = async |client: &Client, name: &CollectionName, marks: Marks| match ask(
        &policy, client, name, &marks,
    )
    .await?
    {
        Same::No(why) if marks.know_anything() => Err(refused(state, &why)),
        _ => Ok(()),
    };
    for CollectionPlan {
        request,
        ends,
        there,
        ..
    } in group.iter().filter(|it| !it.is_standby)
    {
        let (source, target) = (&request.collection, &request.name);
        if is_continued {
            check(&ends.source, source, Marks::of_source(folder, source)?).await?;
        }
        // A restart deletes the target that the job has created.
        if is_continued || !state.spec.identity.merge && matches!(there, Collection::Found(_)) {
            check(&ends.target, target, Marks::read(folder, state, target)?).await?;
        }
    }
    if is_continued {
        check_may_resume(session, group, state).await
    } else {
        check_may_restart(session, group, state).await
    }
}

/// Refuses another collection with the name of a target.
pub(super) async fn recognise_targets(
    session: &Session,
    group: &[CollectionPlan],
    earlier: &Earlier,
) -> Result<Fate> {
    check_not_switched_early(group, earlier)?;
    let mut fate = Fate::Continues;
    // The record of a standby identifies it.
    for (member, planned) in (0..).zip(group).filter(|(_, it)| !it.is_standby) {
        let tally = |job: &Job| match planned.request.merge {
            // A merge is planned again as a whole.
            true => job.tally,
            false => job.tally_of(member),
        };
        let holds_nothing_of_others = async |found: &Definition| {
            holds_only_intended(session, member, planned, &earlier.folder, found).await
        };
        let existing = planned.existing(session);
        if let replaced @ Fate::Replaced(_) = existing
            .recognise(earlier, tally, holds_nothing_of_others)
            .await?
        {
            fate = replaced;
        }
    }
    Ok(fate)
}

/// True if every object of the target belongs to a batch that the job was writing when it was interrupted.
async fn holds_only_intended(
    session: &Session,
    member: Member,
    planned: &CollectionPlan,
    folder: &JobFolder,
    found: &Definition,
) -> Result<bool> {
    let (client, name) = (&planned.ends.target, found.name()?);
    let opened = folder.open_store()?;
    let mut intended = BTreeSet::new();
    for lane in opened.job.lanes.iter().filter(|lane| lane.member == member) {
        let batch = opened.ids.pending(lane.id)?;
        intended.extend(batch.into_iter().flat_map(|batch| batch.keys));
    }
    let policy = session.context().policy;
    let look = || has_only_active_tenants(client, &name, found);
    if !policy.run("list tenants", look).await? {
        return Ok(false);
    }
    let source = planned.target_keys(session, found).await?;
    let there = reconcile::first(&policy, &source, intended.len() + 1).await?;
    Ok(there.iter().all(|(key, _)| intended.contains(key)))
}
