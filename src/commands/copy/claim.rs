//! Starts a copy, or continues the unfinished one if both its ends are still the same collections.

use std::collections::BTreeSet;

use crate::commands::copy::looked::{Ends, Known, Looked};
use crate::commands::copy::{CopyRequest, request};
use crate::commands::identity::{Continue, Marks};
use crate::commands::identity::{
    Same, as_source, ask, ask_activating, check_address, is_vouched_for, may_continue, note_source,
    record_source_move,
};
use crate::commands::obligations::blocked_writes;
use crate::commands::obligations::definition::active;
use crate::commands::session::notes::SERVER_TIME;
use crate::commands::session::{Claimed, Session, Unfinished};
use crate::commands::source::Inactive;
use crate::commands::target::{Fate, has_only_active_tenants, remove_all};
use crate::commands::verify::stage;
use crate::commands::{obligations, reconcile};
use crate::error::Result;
use crate::job::{Identity, Spec};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{Definition, Tenant};
use crate::weaviate::{CollectionSource, ReadPlan, Wanted};

/// The unfinished job with the same source and target. Its source was recognised, or nothing was copied yet.
pub(super) struct Earlier {
    folder: JobFolder,
    state: State,
    is_continued: bool,
}

impl Earlier {
    pub fn known(&self) -> Result<Known> {
        let owed = self.folder.obligations()?.into_iter();
        let activated = owed.filter_map(|owed| match owed {
            Obligation::WokenTenants { tenants, .. } => Some(tenants),
            _ => None,
        });
        Ok(Known {
            activated: activated.flatten().collect(),
            definition: match self.is_continued {
                true => self
                    .folder
                    .definition()?
                    .map(Definition::parse)
                    .transpose()?,
                false => None,
            },
        })
    }
}

/// Looks for an unfinished job before the source is inspected: tenants that it left active are deactivated first.
pub(super) async fn look_for_earlier(
    session: &Session,
    request: &CopyRequest,
    identity: &Identity,
    ends: &Ends,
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
    check_address(session, &state, &ends.target)?;
    check_address(session, &as_source(&state)?, &ends.source)?;
    if is_continued {
        session.check_identity(&state, identity)?;
    }
    recognise_source(session, request, ends, (&folder, &state), is_continued).await?;
    Ok(Some(Earlier {
        state: folder.state()?,
        folder,
        is_continued,
    }))
}

/// Refuses another collection with the name of the source.
async fn recognise_source(
    session: &Session,
    request: &CopyRequest,
    ends: &Ends,
    (folder, state): (&JobFolder, &State),
    is_continued: bool,
) -> Result<()> {
    let (client, name) = (&ends.source, &request.collection);
    if !is_continued {
        blocked_writes::must_end(folder)?;
    }
    obligations::release_blocks(session, folder, client).await?;
    let policy = session.context().policy;
    let marks = Marks::of_source(folder, name)?;
    let same = match request.inactive {
        Inactive::Activate => ask_activating(&policy, client, name, &marks, folder).await?,
        _ => ask(&policy, client, name, &marks).await?,
    };
    let at_source = as_source(state)?;
    if is_continued {
        let has_committed = match &same {
            Same::Unknown(_) => folder.open_store()?.job.tally.batches > 0,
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

pub(super) async fn claim(
    session: &Session,
    request: &CopyRequest,
    identity: Identity,
    looked: &Looked,
    earlier: Option<Earlier>,
) -> Result<Claimed> {
    let existing = looked.existing(session, request);
    let Some(earlier) = earlier else {
        existing.check().await?;
        return begin(session, request, identity, looked, &[]).await;
    };
    let Earlier {
        folder,
        state,
        is_continued,
    } = earlier;
    if !is_continued {
        return restart(session, request, identity, looked, (folder, &state)).await;
    }
    let holds_nothing_of_others =
        async |found: &Definition| holds_only_intended(session, looked, &folder, found).await;
    let fate = existing.recognise((&folder, &state), |job| job.tally, holds_nothing_of_others);
    match fate.await? {
        Fate::Continues => {
            folder.update_state(|state| {
                request::note(request, state);
                if request.verify {
                    stage::WANTED.set(state);
                }
            })?;
            session.resume_job(folder)
        }
        Fate::Replaced => {
            folder.remove()?;
            existing.check().await?;
            begin(session, request, identity, looked, &[]).await
        }
    }
}

/// True if every object of the target belongs to a batch that the job was writing when it was interrupted.
async fn holds_only_intended(
    session: &Session,
    looked: &Looked,
    folder: &JobFolder,
    found: &Definition,
) -> Result<bool> {
    let (client, name) = (&looked.ends.target, found.name()?);
    let opened = folder.open_store()?;
    let mut intended = BTreeSet::new();
    for lane in &opened.job.lanes {
        let batch = opened.ids.pending(lane.id)?;
        intended.extend(batch.into_iter().flat_map(|batch| batch.keys));
    }
    let policy = session.context().policy;
    let look = || has_only_active_tenants(client, &name, found);
    if !policy.run("list tenants", look).await? {
        return Ok(false);
    }
    let tenants = match found.has_tenants()? {
        true => active(&policy.run("list tenants", || client.tenants(&name)).await?),
        false => vec![Tenant::NONE],
    };
    let plan = ReadPlan::choose(client, found, Wanted::Keys)?;
    let source = CollectionSource::new(client.clone(), name, tenants, plan);
    let there = reconcile::first(&policy, &source, intended.len() + 1).await?;
    Ok(there.iter().all(|(key, _)| intended.contains(key)))
}

/// Deletes only a collection that the job is proven to have created, or that the user vouches for.
async fn restart(
    session: &Session,
    request: &CopyRequest,
    identity: Identity,
    looked: &Looked,
    (folder, state): (JobFolder, &State),
) -> Result<Claimed> {
    let target = &looked.ends.target;
    let owed = obligations::owed_at(&folder, target)?;
    let bare = remove_all(session, target, (&folder, state)).await?;
    let taken_over = match bare {
        0 => {
            let policy = session.context().policy;
            let look = || target.collection(&request.name);
            let there = policy.run("find the collection", look).await?;
            let mut existing = looked.existing(session, request);
            existing.there = &there;
            existing.check().await?;
            &[][..]
        }
        _ => &owed,
    };
    // The old job is removed after that, so that the obligations are recorded in one of the two at any time.
    let begun = begin(session, request, identity, looked, taken_over).await?;
    for owed in &folder.obligations()? {
        folder.discharge(owed)?;
    }
    folder.remove()?;
    Ok(begun)
}

/// Starts a new job. It may take over the obligations of an earlier job whose collection is empty.
async fn begin(
    session: &Session,
    request: &CopyRequest,
    identity: Identity,
    looked: &Looked,
    taken_over: &[Obligation],
) -> Result<Claimed> {
    let (seen, source) = (&looked.seen, &looked.ends.source);
    let marks = seen.marks(session, &request.collection, source).await?;
    let marks = marks.at_source(&identity, &request.collection);
    let spec = Spec {
        identity,
        tuning: session.tuning.clone(),
    };
    let fill = |folder: &JobFolder| {
        marks.save(folder)?;
        for owed in taken_over {
            folder.save_obligation(owed)?;
        }
        request.subset.save(folder)?;
        folder.save_definition(looked.wanted.definition.text())
    };
    session.begin(&spec, fill, |state| {
        if request.verify {
            stage::WANTED.set(state);
        }
        // The number of selected objects and of those in inactive tenants is unknown.
        let is_known = seen.to_activate.is_empty() && !request.subset.selects_objects();
        state.total = Some(seen.count).filter(|_| is_known);
        state.address = Some(looked.ends.target.address().to_owned());
        note_source(state, source, request.source_reached.as_ref());
        seen.note_selection(state);
        request::note(request, state);
        if let Some(time) = seen.server_time {
            SERVER_TIME.set(state, &time);
        }
    })
}
