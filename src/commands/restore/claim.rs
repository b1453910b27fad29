//! Starts a restore job, or continues the unfinished one if its target is still the same collection.

use std::collections::BTreeSet;

use crate::commands::diff;
use crate::commands::diff::RestoredPart;
use crate::commands::identity::check_address;
use crate::commands::lookup;
use crate::commands::restore::request;
use crate::commands::restore::retry::{Copied, at_work};
use crate::commands::restore::{FORCE_SCHEMA, Looked, RestoreRequest};
use crate::commands::session::{Claimed, Session, Unfinished};
use crate::commands::target::{Fate, has_only_active_tenants};
use crate::commands::verify::stage;
use crate::error::Result;
use crate::job::{Job, JobId, Spec, Tally};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::Definition;

pub(super) async fn claim(
    session: &Session,
    requests: &[RestoreRequest],
    group: &[Looked],
) -> Result<Claimed> {
    let first = Looked::first(group)?;
    if let Some((folder, state)) = session.unfinished(&first.identity)? {
        if session.unfinished != Unfinished::Refuse {
            check_address(session, &state, &first.client)?;
        }
        match session.unfinished {
            Unfinished::Refuse | Unfinished::Restart => {
                return Err(session.refuse_unfinished(&folder, &state));
            }
            Unfinished::Resume => {
                session.check_identity(&state, &first.identity)?;
                let mut is_replaced = false;
                for (request, looked) in at_work(requests, group) {
                    let fate = recognise(session, request, looked, (&folder, &state)).await?;
                    is_replaced |= matches!(fate, Fate::Replaced);
                }
                if !is_replaced {
                    if requests.iter().any(|request| request.verify) {
                        folder.update_state(|state| stage::WANTED.set(state))?;
                    }
                    return session.resume_job(folder);
                }
                folder.remove()?;
            }
        }
    }
    check_targets(session, requests, group, None).await?;
    begin(session, requests, group, &[]).await
}

/// Refuses targets that cannot be restored into, before anything is written. `own` is the job that is started over.
pub(super) async fn check_targets(
    session: &Session,
    requests: &[RestoreRequest],
    group: &[Looked],
    own: Option<&JobId>,
) -> Result<()> {
    for (request, looked) in at_work(requests, group) {
        looked.existing(session, request).check(own).await?;
    }
    Ok(())
}

/// Checks whether the target is the collection of the job.
async fn recognise(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
    job: (&JobFolder, &State),
) -> Result<Fate> {
    let tally = |job: &Job| match request.merge {
        // The earlier job has written to the collection, so it must be recognised.
        true if request.retry.is_some() => Tally {
            batches: 1,
            ..job.tally
        },
        // A merge is planned again as a whole; what was created is known by what this collection holds.
        true => job.tally,
        false => job.tally_of(looked.member),
    };
    let holds_nothing_of_others =
        async |found: &Definition| holds_nothing_of_others(session, request, looked, found).await;
    let existing = looked.existing(session, request);
    existing
        .recognise(job, tally, holds_nothing_of_others)
        .await
}

/// True if the archive holds every object of the collection, so that writing them again changes nothing. That is the
/// case if a run was killed during its first batches.
async fn holds_nothing_of_others(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
    found: &Definition,
) -> Result<bool> {
    let (client, name) = (&looked.client, &looked.name);
    let policy = session.context().policy;
    let look = || has_only_active_tenants(client, name, found);
    if !policy.run("list tenants", look).await? {
        return Ok(false);
    }
    // Nothing was committed, so no references were written: they follow when all objects are there.
    let mut selection = looked.selection.clone();
    let references = looked.fitted.definition.references()?.into_iter();
    let references = references.map(|property| property.name);
    selection.left_out_properties.extend(references);
    let part = RestoredPart {
        archive: looked.archive.clone(),
        selection,
        definition: looked.fitted.definition.clone(),
        connection: &request.connection,
        renames: looked.renames.clone(),
        name,
        rejected: BTreeSet::new(),
        merged: false,
        keeps: false,
    };
    diff::is_part_of(session, part).await
}

/// Starts a new job. It may take over the obligations of an earlier job whose collection is empty.
pub(super) async fn begin(
    session: &Session,
    requests: &[RestoreRequest],
    group: &[Looked],
    taken_over: &[Obligation],
) -> Result<Claimed> {
    let first = Looked::first(group)?;
    let spec = Spec {
        identity: first.identity.clone(),
        tuning: session.tuning.clone(),
    };
    let definitions = request::definitions(requests, group);
    let parts = request::parts(requests)?;
    let copied = Copied::of(session, requests, group).await?;
    let fill = |folder: &JobFolder| {
        if let Some(copied) = &copied {
            copied.save(folder)?;
        }
        for owed in taken_over {
            folder.save_obligation(owed)?;
        }
        if let Some(request) = requests.first() {
            request.subset.save(folder)?;
        }
        match &definitions {
            Some(definitions) => folder.save_definition(definitions),
            None => Ok(()),
        }
    };
    let expected = requests.iter().zip(group);
    let expected = expected.map(|(request, looked)| looked.expected(request));
    let total: u64 = expected.sum();
    session.begin(&spec, fill, |state| {
        if requests.iter().any(|request| request.verify) {
            stage::WANTED.set(state);
        }
        let selects = |request: &RestoreRequest| request.subset.selects_objects();
        state.total = Some(total).filter(|_| !requests.iter().any(selects));
        state.address = Some(first.client.address().to_owned());
        let archives = requests.iter().map(|request| request.archive.display());
        state.archives = archives.map(|archive| archive.to_string()).collect();
        if requests.iter().any(|request| request.force_schema) {
            FORCE_SCHEMA.set(state);
        }
        if let Some(parts) = &parts {
            request::PARTS.set(state, parts);
        }
        if let Some(copied) = &copied {
            copied.note(state);
        }
    })
}

/// With a key that cannot see all tenants or objects, the restore could not count what it has written.
pub(super) async fn check_sees_all_tenants(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
) -> Result<()> {
    let (client, name) = (&looked.client, &looked.name);
    if looked.wanted.definition.has_tenants()? {
        lookup::check_sees_all_tenants(session, client, name, &request.tenants).await?;
    }
    if request.skip_data || !request.tenants.is_empty() {
        return Ok(());
    }
    let look = || client.check_reads_objects(name);
    let policy = session.context().policy;
    policy.run("check the permissions of the key", look).await
}
