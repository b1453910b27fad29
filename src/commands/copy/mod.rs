//! `col copy`: copies collections to other names or another server, without an archive in between.

mod already_done;
mod changes;
mod checks;
mod claim;
mod facts;
mod looked;
mod member;
mod migration;
mod plan;
mod report;
mod request;
mod resume;
mod source;
mod tenants;
mod verb;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::identity::Guard;
use super::session::{self, Claimed, Outcome, Session};
use super::source::{Inactive, Reads};
use super::subset::Subset;
use super::target::{Reshape, Rules, Target, Words, subject_of, with_complete};
use crate::commands::session::Running;
use crate::error::{Error, Result};
use crate::event::Event;
use crate::job::{self, ConflictPolicy, Identity};
use crate::journal::Reached;
use crate::model::CollectionName;
use crate::sync::Mutex;
use crate::weaviate::Connection;
use already_done::answer_again;
use claim::{check_earlier, claim, look_for_earlier};
use looked::{Ends, Looked};
use member::Member;
use plan::plan;
pub use plan::questions::{CopyAnswer, copy_questions};
pub use resume::{cancel_copy, resume_copy};
use verb::Copy;

/// What `col copy` was asked for, for one collection.
#[derive(Clone, Debug)]
pub struct CopyRequest {
    /// The server of the source.
    pub source: Connection,
    /// How the source is reached; a new job records it.
    pub source_reached: Option<Reached>,
    /// The name of the source.
    pub collection: CollectionName,
    /// The server of the target.
    pub target: Connection,
    /// The name of the target.
    pub name: CollectionName,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// True to let the target's server compute missing vectors.
    pub revectorize: bool,
    /// Leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to write to an existing collection.
    pub merge: bool,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the definition with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the definition.
    pub reshape: Reshape,
    /// True to compare every object afterwards.
    pub verify: bool,
    /// True to copy what was changed in the source in the meantime.
    pub catch_up: bool,
    /// The alias that leads to the target at the end.
    pub switch_alias: Option<String>,
    /// Set to block writes to the source while the last changes are copied.
    pub block_writes: Option<BlockWrites>,
}

/// How writes to the source are blocked at the end of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockWrites {
    /// If the last changes are not copied within this time, writes are allowed again and the run stops.
    pub at_most: Duration,
    /// True to leave the source blocked after success.
    pub stays: bool,
    /// How long the source stays blocked after an alias was switched; `None` to choose by the server.
    pub drain: Option<Duration>,
}

impl CopyRequest {
    fn reads(&self) -> Reads<'_> {
        Reads {
            collection: &self.collection,
            tenants: &self.tenants,
            inactive: self.inactive,
            with_data: true,
            with_vectors: !self.skip_vectors,
        }
    }

    /// True for a collection that is neither the source nor the target.
    fn is_third(&self, name: &CollectionName) -> bool {
        *name != self.collection && *name != self.name
    }

    /// True if existing objects that differ may be kept.
    fn keeps_existing(&self) -> bool {
        let policy = self.on_conflict;
        self.merge && matches!(policy, ConflictPolicy::Skip | ConflictPolicy::Newer)
    }

    /// What is allowed in the target collection.
    fn rules(&self) -> Rules {
        Rules {
            words: Words::COPY,
            merge: self.merge,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: None,
            is_narrowed: !self.subset.properties.is_empty(),
        }
    }
}

/// Copies a collection: its definition, tenants with their states, objects, references and aliases. Objects that were
/// changed in the source in the meantime are counted.
pub async fn copy(session: &Session, request: &CopyRequest) -> Result<Outcome> {
    copy_group(session, std::slice::from_ref(request)).await
}

/// Copies collections as one job: first all definitions, then all objects, then all references. The requests may differ
/// only in their names and aliases. Their order is part of the job's identity.
pub async fn copy_group(session: &Session, requests: &[CopyRequest]) -> Result<Outcome> {
    copy_as(session, requests, request::identity(requests)?).await
}

fn copy_as<'a>(
    session: &'a Session,
    requests: &'a [CopyRequest],
    identity: Identity,
) -> Running<'a, Outcome> {
    Box::pin(look_and_copy(session, requests, identity))
}

async fn look_and_copy(
    session: &Session,
    requests: &[CopyRequest],
    identity: Identity,
) -> Result<Outcome> {
    let _claim = session.claim(&identity)?;
    let ends = Ends::connect(session, requests).await?;
    let earlier = Box::pin(look_for_earlier(session, requests, &identity, &ends)).await?;
    let known = earlier.as_ref().map(|it| it.known(requests)).transpose()?;
    let mut group = Looked::all(session, requests, ends, known.unwrap_or_default()).await?;
    plan::blocked_writes::estimate(session, &mut group).await?;
    if session.is_dry_run {
        for looked in &group {
            Box::pin(plan::dry_run::dry_run(session, &identity, looked, &group)).await?;
        }
        Box::pin(check_earlier(session, &identity, &group)).await?;
        return Ok(Outcome::default());
    }
    if earlier.is_none()
        && let Some(outcome) = Box::pin(answer_again(session, &identity, &group)).await?
    {
        return Ok(outcome);
    }
    for looked in &group {
        session.show_plan(&plan(looked));
        plan::blocked_writes::check_estimate(looked)?;
        looked.check(session, &group).await?;
        if earlier.is_none() {
            looked.check_not_in_use()?;
            plan::questions::check_cost(looked)?;
        }
    }
    note_servers(session, &request::first(&group)?.ends);
    let subject = subject_of(&identity.targets().collect::<Vec<&str>>());
    let claimed = Box::pin(claim(session, identity, &group, earlier)).await?;
    let verb = verb(session, group, &claimed)?;
    let run = Box::pin(session.run(&verb, claimed, &subject));
    let outcome =
        migration::pause::with_heartbeat(&request::first(&verb.members)?.target, run).await;
    for member in &verb.members {
        member.put_tenants_back(&outcome).await?;
    }
    match outcome {
        Ok(summary) => verb.complete_report().map(|()| summary.into()),
        Err(error) => Err(give_up(verb, error).await),
    }
}

/// Names both servers if they differ, because either address may come from the environment.
fn note_servers(session: &Session, ends: &Ends) {
    let (source, target) = (ends.source.address(), ends.target.address());
    if source != target {
        let note = format!("the copy reads from {source} and writes to {target}");
        session.reporter.event(&Event::Note(&note));
    }
}

/// After a refusal, removes what the job has created and not yet filled. If some collections are complete, the job can
/// continue with the others, so nothing is removed.
async fn give_up(verb: Copy<'_>, error: Error) -> Error {
    let (session, folder) = (verb.session, verb.folder.clone());
    let finished = std::mem::take(&mut *verb.finished.lock());
    if !finished.is_empty() {
        return with_complete(
            error,
            (&finished, verb.members.len()),
            ("copy", folder.id()),
        );
    }
    if session::is_refusal(&error) || session::is_forbidden(&error) {
        for member in &verb.members {
            // The key may be allowed to create a collection and not to delete it: then the job keeps its obligations.
            if let Err(failed) = member.take_back(&error).await {
                session.warn(&format!(
                    "the new collection could not be deleted: {failed}"
                ));
            }
        }
    }
    drop(verb);
    session.forget_refused(folder, error, |folder, _| folder.remove())
}

fn verb<'a>(session: &'a Session, group: Vec<Looked>, claimed: &Claimed) -> Result<Copy<'a>> {
    let members = (0..)
        .zip(group)
        .map(|(number, looked)| member(session, number, looked, claimed));
    let state = &claimed.state;
    Ok(Copy {
        session,
        members: members.collect::<Result<_>>()?,
        folder: claimed.folder.clone(),
        moves_together: request::switches_aliases(state) || request::block_writes(state)?.is_some(),
        judged: OnceLock::new(),
        finished: Mutex::default(),
    })
}

fn member<'a>(
    session: &'a Session,
    number: job::Member,
    looked: Looked,
    claimed: &Claimed,
) -> Result<Member<'a>> {
    let request = &looked.request;
    let (folder, state) = (&claimed.folder, &claimed.state);
    let (source, target) = (looked.ends.source, looked.ends.target);
    let source_name = request.collection.clone();
    let source_guard = Guard::of_source(source.clone(), source_name, folder.clone())?;
    source_guard.trust()?;
    let guard = Guard::new(target.clone(), request.name.clone(), folder.clone(), state)?;
    Ok(Member {
        number,
        session,
        request: request.clone(),
        source,
        source_version: looked.ends.found.version,
        source_definition: looked.ends.found.definition,
        source_guard: Arc::new(source_guard),
        seen: looked.seen,
        selection: looked.selection,
        renames: looked.renames,
        version: looked.ends.version,
        is_resumed: claimed.is_resumed,
        began: session::notes::began(state)?,
        target: Target {
            session,
            client: target,
            folder: folder.clone(),
            guard: Arc::new(guard),
            name: request.name.clone(),
            definition: looked.fitted.definition,
            rules: request.rules(),
            is_maker: AtomicBool::new(false),
        },
    })
}
