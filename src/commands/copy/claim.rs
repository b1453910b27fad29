//! Starts a copy, or continues the unfinished one if both its ends are still the same collections.

use std::collections::BTreeSet;

use crate::commands::copy::looked::{Ends, Known, Looked};
use crate::commands::copy::migration::{left_blocked, pause};
use crate::commands::copy::plan::alias;
use crate::commands::copy::request::first;
use crate::commands::copy::{CopyRequest, request};
use crate::commands::identity::{Continue, Marks};
use crate::commands::identity::{
    Same, as_source, ask, ask_activating, check_address, is_vouched_for, may_continue, note_source,
    record_source_move, refused,
};
use crate::commands::obligations::blocked_writes;
use crate::commands::session::notes::SERVER_TIME;
use crate::commands::session::{Claimed, Session, Unfinished};
use crate::commands::source::Inactive;
use crate::commands::target::{
    Fate, decode_definitions, encode_definitions, has_only_active_tenants, remove_all,
};
use crate::commands::{obligations, reconcile};
use crate::error::Result;
use crate::job::{Identity, Job, Member, Spec};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{CollectionName, Definition};
use crate::weaviate::{Client, Collection};

/// The unfinished job with the same source and target. Its source was recognised, or nothing was copied yet.
pub(super) struct Earlier {
    folder: JobFolder,
    state: State,
    is_continued: bool,
}

impl Earlier {
    /// What the job knows about each collection.
    pub fn known(&self, requests: &[CopyRequest]) -> Result<Vec<Known>> {
        let mut definitions = self.definitions()?.into_iter();
        let owed = self.folder.obligations()?;
        let known = |request: &CopyRequest| {
            let activated = owed.iter().filter_map(|owed| match owed {
                Obligation::WokenTenants {
                    collection,
                    tenants,
                    ..
                } if collection == request.collection.as_str() => Some(tenants),
                _ => None,
            });
            Ok(Known {
                activated: activated.flatten().cloned().collect(),
                definition: definitions.next().map(Definition::parse).transpose()?,
            })
        };
        requests.iter().map(known).collect()
    }

    fn definitions(&self) -> Result<Vec<String>> {
        match self.folder.definition()?.filter(|_| self.is_continued) {
            Some(text) => decode_definitions(text, &self.state.spec.identity),
            None => Ok(Vec::new()),
        }
    }
}

/// Looks for an unfinished job before the source is inspected: tenants that it left active are deactivated first.
pub(super) async fn look_for_earlier(
    session: &Session,
    requests: &[CopyRequest],
    identity: &Identity,
    ends: &[Ends],
) -> Result<Option<Earlier>> {
    if session.is_dry_run {
        return Ok(None);
    }
    let Some((folder, state)) = session.unfinished(identity)? else {
        return Ok(None);
    };
    if session.unfinished == Unfinished::Refuse {
        return Err(session.refuse_unfinished(&folder, &state));
    }
    let is_continued = session.unfinished == Unfinished::Resume;
    check_address(session, &state, &first(ends)?.target)?;
    check_address(session, &as_source(&state)?, &first(ends)?.source)?;
    if is_continued {
        session.check_identity(&state, identity)?;
    }
    for (request, ends) in (0..).zip(requests).zip(ends) {
        recognise_source(session, request, ends, (&folder, &state), is_continued).await?;
    }
    Ok(Some(Earlier {
        state: folder.state()?,
        folder,
        is_continued,
    }))
}

/// Refuses another collection with the name of the source.
async fn recognise_source(
    session: &Session,
    (member, request): (Member, &CopyRequest),
    ends: &Ends,
    (folder, state): (&JobFolder, &State),
    is_continued: bool,
) -> Result<()> {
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
                let end = (&**client, request.source_reached.as_ref());
                record_source_move(session, folder, end, name, &same).await?;
            }
            // Nothing was copied, so everything is read from the collection that is there now.
            Continue::PlanAgain => {}
        }
    }
    if same.is_yes() || is_vouched_for(session, &at_source, client, &same) {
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

/// Starts the job, continues the earlier one, or starts that over.
pub(super) async fn claim(
    session: &Session,
    identity: Identity,
    group: &[Looked],
    earlier: Option<Earlier>,
) -> Result<Claimed> {
    if let Some(Earlier {
        folder,
        state,
        is_continued,
    }) = earlier
    {
        if !is_continued {
            return restart(session, identity, group, (folder, &state)).await;
        }
        if let Fate::Continues = recognise_targets(session, group, (&folder, &state)).await? {
            check_may_resume(session, group, &state).await?;
            folder.update_state(|state| note_requests(group, state))?;
            return session.resume_job(folder);
        }
        folder.remove()?;
    }
    for looked in group {
        looked.existing(session).check(None).await?;
    }
    begin(session, identity, group, &[]).await
}

/// Refuses to continue a move if others have taken its alias or used its target.
async fn check_may_resume(session: &Session, group: &[Looked], state: &State) -> Result<()> {
    for (member, looked) in (0..).zip(group) {
        alias::check_not_taken(state, (member, &looked.request), looked.aliased.as_ref())?;
    }
    pause::check_targets_unused(session, group, state).await
}

/// Refuses to delete targets that applications use.
async fn check_may_restart(session: &Session, group: &[Looked], state: &State) -> Result<()> {
    alias::check_not_switched(session, &first(group)?.ends.target, state).await?;
    group.iter().try_for_each(Looked::check_not_in_use)
}

/// For a dry run: refuses, like the real run, an unfinished job whose collections were replaced or are in use.
pub(super) async fn check_earlier(
    session: &Session,
    identity: &Identity,
    group: &[Looked],
) -> Result<()> {
    let Some((folder, state)) = session.unfinished(identity)? else {
        return Ok(());
    };
    let (policy, is_continued) = (
        session.context().policy,
        session.unfinished == Unfinished::Resume,
    );
    let check = async |client: &Client, name: &CollectionName, marks: Marks| match ask(
        &policy, client, name, &marks,
    )
    .await?
    {
        Same::No(why) if marks.know_anything() => Err(refused(&state, &why)),
        _ => Ok(()),
    };
    for Looked {
        request,
        ends,
        there,
        ..
    } in group
    {
        let (source, target) = (&request.collection, &request.name);
        if is_continued {
            check(&ends.source, source, Marks::of_source(&folder, source)?).await?;
        }
        // A restart deletes the target that the job has created.
        if is_continued || !state.spec.identity.merge && matches!(there, Collection::Found(_)) {
            check(&ends.target, target, Marks::read(&folder, &state, target)?).await?;
        }
    }
    match is_continued {
        true => check_may_resume(session, group, &state).await,
        false => check_may_restart(session, group, &state).await,
    }
}

fn note_requests(group: &[Looked], state: &mut State) {
    for (member, looked) in (0..).zip(group) {
        request::note(&looked.request, member, state);
    }
}

/// Refuses another collection with the name of a target.
async fn recognise_targets(
    session: &Session,
    group: &[Looked],
    (folder, state): (&JobFolder, &State),
) -> Result<Fate> {
    let mut fate = Fate::Continues;
    for (member, looked) in (0..).zip(group) {
        let tally = |job: &Job| match looked.request.merge {
            // A merge is planned again as a whole.
            true => job.tally,
            false => job.tally_of(member),
        };
        let holds_nothing_of_others = async |found: &Definition| {
            holds_only_intended(session, (member, looked), folder, found).await
        };
        let existing = looked.existing(session);
        if let Fate::Replaced = existing
            .recognise((folder, state), tally, holds_nothing_of_others)
            .await?
        {
            fate = Fate::Replaced;
        }
    }
    Ok(fate)
}

/// True if every object of the target belongs to a batch that the job was writing when it was interrupted.
async fn holds_only_intended(
    session: &Session,
    (member, looked): (Member, &Looked),
    folder: &JobFolder,
    found: &Definition,
) -> Result<bool> {
    let (client, name) = (&looked.ends.target, found.name()?);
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
    let source = looked.target_keys(session, found).await?;
    let there = reconcile::first(&policy, &source, intended.len() + 1).await?;
    Ok(there.iter().all(|(key, _)| intended.contains(key)))
}

/// Deletes only a collection that the job is proven to have created, or that the user vouches for.
async fn restart(
    session: &Session,
    identity: Identity,
    group: &[Looked],
    (folder, state): (JobFolder, &State),
) -> Result<Claimed> {
    let target = &first(group)?.ends.target;
    check_may_restart(session, group, state).await?;
    let owed = obligations::owed_at(&folder, target)?;
    let bare = remove_all(session, target, (&folder, state)).await?;
    let taken_over = match bare {
        0 => {
            let policy = session.context().policy;
            for looked in group {
                let look = || target.collection(&looked.request.name);
                let there = policy.run("find the collection", look).await?;
                let mut existing = looked.existing(session);
                existing.there = &there;
                existing.check(Some(&state.job)).await?;
            }
            &[][..]
        }
        _ => &owed,
    };
    // The old job is removed after that, so that the obligations are recorded in one of the two at any time.
    let begun = begin(session, identity, group, taken_over).await?;
    for owed in &folder.obligations()? {
        folder.discharge(owed)?;
    }
    folder.remove()?;
    Ok(begun)
}

/// Starts a new job. It may take over the obligations of an earlier job whose collection is empty.
async fn begin(
    session: &Session,
    identity: Identity,
    group: &[Looked],
    taken_over: &[Obligation],
) -> Result<Claimed> {
    let Looked {
        request,
        ends,
        seen,
        ..
    } = first(group)?;
    let mut marks = Vec::new();
    for looked in group {
        let name = &looked.request.collection;
        let found = looked.seen.marks(session, name, &ends.source).await?;
        marks.push(found.at_source(&identity, name));
    }
    // The number of selected objects and of those in inactive tenants is unknown.
    let is_known =
        group.iter().all(|it| it.seen.to_activate.is_empty()) && !request.subset.selects_objects();
    let spec = Spec {
        identity,
        tuning: session.tuning.clone(),
    };
    let fill = |folder: &JobFolder| {
        marks.iter().try_for_each(|marks| marks.save(folder))?;
        for owed in taken_over {
            folder.save_obligation(owed)?;
        }
        request.subset.save(folder)?;
        folder.save_definition(&encode_definitions(
            group.iter().map(|it| &it.wanted.definition),
        ))
    };
    session.begin(&spec, fill, |state| {
        state.total = is_known.then(|| group.iter().map(|it| it.seen.count).sum());
        state.address = Some(ends.target.address().to_owned());
        note_source(state, &ends.source, request.source_reached.as_ref());
        note_requests(group, state);
        for (member, looked) in (0..).zip(group) {
            if let Some(name) = &looked.aliased {
                request::ALIASED
                    .of_member(member)
                    .set(state, &name.to_string());
            }
        }
        if let Some(time) = seen.server_time {
            SERVER_TIME.set(state, &time);
        }
    })
}
