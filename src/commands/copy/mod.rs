//! `col copy`: copies collections to other names or another server, without an archive in between.

mod already_done;
mod cancel;
mod changes;
mod checks;
mod collection_plan;
mod conversion;
mod dangling;
mod earlier;
mod expiry;
mod facts;
mod member;
mod migration;
mod plan;
mod replicas;
mod report;
mod request;
mod searchable;
mod second_pass;
mod sent;
mod source;
mod sync;
mod tenant_move;
mod tenants;
mod training;
mod verb;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use super::access::{Transfer, WithAccess};
use super::driver::{Driver, NewJob, Operation};
use super::earlier::{Earlier, Fate};
use super::live::identity::{Guard, Renewal, as_source, check_address, note_source};
use super::live::indexes;
use super::live::source::Reads;
use super::receiver::{
    self, Created, Indexing, Rules, Target, Wording, encode_definitions, subject_of, take_back_all,
    with_complete,
};
use super::request::{BlockWrites, CopyOptions, Work};
use super::session::notes::SERVER_TIME;
use super::session::question::{Question, Risk};
use super::session::server::Server;
use super::session::{self, Claimed, Outcome, Running, Session, Unfinished};
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{self, ConflictPolicy, Identity};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{CollectionName, matches_glob};
use crate::sync::Mutex;
pub(super) use cancel::cancel;
use collection_plan::{CollectionPlan, Ends};
use member::Member;
use plan::{alias, plan};
use request::first;
pub(super) use request::with_noted_wishes;
pub(super) use sync::lag::StandbyLag;
pub(super) use sync::repaired::RepairedStandby;
use verb::Copy;

impl CopyOptions {
    fn reads(&self) -> Reads<'_> {
        Reads {
            within: None,
            collection: &self.collection,
            tenants: &self.tenants,
            inactive: self.inactive,
            with_data: true,
            with_vectors: !self.skip_vectors,
        }
    }

    fn selects_tenant(&self, name: &str) -> bool {
        let mut patterns = self.tenants.iter();
        self.tenants.is_empty() || patterns.any(|pattern| matches_glob(pattern, name))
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
            words: Wording::COPY,
            merge: self.merge,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: None,
            activates_tenants: false,
            is_narrowed: !self.subset.properties.is_empty(),
        }
    }
}

/// Copies collections as one job: first all definitions, then all objects, then all references, at last tenant states and
/// aliases. The requests may differ only in their names and aliases. Their order is part of the job's identity.
pub(super) fn copy<'a>(
    driver: &'a Driver<'a>,
    source: &'a Server,
    target: &'a Server,
    requests: &'a [CopyOptions],
) -> Running<'a, Outcome> {
    Box::pin(async move {
        let mut operation =
            CopyOperation::connect(driver.session, source, target, requests).await?;
        operation.access = driver.access;
        let (identity, ends) = (&operation.identity, operation.servers()?);
        Box::pin(sync::leftover::cancel_opposite(
            driver.session,
            identity,
            [source, target],
            ends,
        ))
        .await?;
        let mut driver = driver.clone();
        // A scheduler repeats the same command.
        if first(requests)?.sync.is_some() && driver.unfinished == Unfinished::Refuse {
            driver.unfinished = Unfinished::Resume;
        }
        driver.drive(&mut operation).await
    })
}

pub(super) struct CopyOperation<'a> {
    session: &'a Session,
    source: &'a Server,
    requests: Vec<CopyOptions>,
    identity: Identity,
    /// One for each request.
    ends: Vec<Ends>,
    access: Option<&'a Transfer<'a>>,
}

impl<'a> CopyOperation<'a> {
    /// Connects to both servers and finds each source.
    pub async fn connect(
        session: &'a Session,
        source: &'a Server,
        target: &'a Server,
        requests: &[CopyOptions],
    ) -> Result<Self> {
        let follows = |it: &&CopyOptions| it.catch_up || it.block_writes.is_some();
        if requests
            .iter()
            .filter(follows)
            .any(|it| it.on_conflict != ConflictPolicy::Overwrite)
        {
            return Err(Error::new(
                Kind::Usage,
                "--catch-up and --block-writes replace what was changed, so they can be used only with --on-conflict overwrite",
            ));
        }
        Ok(CopyOperation {
            identity: request::identity(requests)?,
            ends: Ends::connect(session, source, target, requests).await?,
            requests: requests.to_vec(),
            access: None,
            session,
            source,
        })
    }

    /// True for an unfinished sync that creates no standby. A new job finds in the records what is left to do.
    fn replaces(&self, earlier: &Earlier) -> Result<bool> {
        let are_syncs = first(&self.requests)?.sync.is_some() && request::is_sync(&earlier.state);
        Ok(are_syncs && Created::all(&earlier.folder, &earlier.state)?.is_empty())
    }

    /// Both servers.
    fn servers(&self) -> Result<&Ends> {
        first(&self.ends)
    }
}

impl Operation for CopyOperation<'_> {
    type Plan = Vec<CollectionPlan>;

    fn key(&self) -> &Identity {
        &self.identity
    }

    fn check_addresses(&self, job: &State) -> Result<()> {
        check_address(self.session, job, &self.servers()?.target)?;
        check_address(self.session, &as_source(job)?, &self.servers()?.source)
    }

    async fn restart_questions(&self, earlier: &Earlier) -> Result<Vec<Question>> {
        let Ends {
            target, version, ..
        } = self.servers()?;
        alias::check_not_switched(self.session, target, &earlier.state).await?;
        receiver::restart_questions(self.session, target, version, earlier, Wording::COPY).await
    }

    async fn recognise_source(&self, earlier: &mut Earlier) -> Result<()> {
        if self.replaces(earlier)? {
            earlier.fate = Fate::Replaced(None);
        }
        earlier.check_settings(self.session, &self.identity)?;
        for (member, (request, ends)) in (0..).zip(self.requests.iter().zip(&self.ends)) {
            self.recognise_one_source(member, request, ends, earlier)
                .await?;
        }
        indexes::put_back(self.session, &self.servers()?.target, &earlier.folder).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<CollectionPlan>> {
        let known = match earlier.filter(|it| !it.is_refused()) {
            Some(earlier) => earlier::known(earlier, &self.requests)?,
            None => Vec::new(),
        };
        let mut group =
            CollectionPlan::all(self.session, &self.requests, self.ends.clone(), known).await?;
        let continued = earlier.filter(|it| it.continues());
        for (member, planned) in (0..).zip(&mut group) {
            let recorded = continued.map(|it| request::vectors_left_out(&it.state, member));
            planned.choose_vectors(recorded.transpose()?)?;
            if continued.is_none() {
                planned.find_expired(self.session).await?;
                Box::pin(planned.check_conversion(self.session)).await?;
            }
        }
        plan::blocked_writes::estimate(self.session, &mut group).await?;
        Ok(group)
    }

    async fn repeat(
        &self,
        group: &Vec<CollectionPlan>,
        finished: &State,
    ) -> Result<Option<Outcome>> {
        if request::is_sync(finished) {
            return Ok(None);
        }
        already_done::answer_again(self.session, group, finished).await
    }

    async fn dry_run(&self, group: &Vec<CollectionPlan>, earlier: Option<&Earlier>) -> Result<()> {
        let earlier = match earlier {
            Some(earlier) if self.replaces(earlier)? => None,
            earlier => earlier,
        };
        for planned in group {
            plan::dry_run::dry_run(self.session, planned, group, earlier.is_some()).await?;
        }
        match earlier.filter(|it| !it.is_refused()) {
            Some(earlier) => earlier::check_in_dry_run(self.session, group, earlier).await,
            None => Ok(()),
        }
    }

    async fn questions(
        &self,
        group: &Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        plan::questions::questions(self.session, group, earlier).await
    }

    fn accept(&mut self, group: &mut Vec<CollectionPlan>, risk: &Risk) {
        let planned = group.iter_mut().map(|planned| &mut planned.request);
        for request in planned.chain(&mut self.requests) {
            request.revectorize |= matches!(risk, Risk::Cost(_));
        }
    }

    async fn check(
        &mut self,
        group: &Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let session = self.session;
        for planned in group {
            session.show_plan(&plan(planned));
            plan::blocked_writes::check_estimate(planned)?;
            planned.check(session, group).await?;
            if earlier.is_none() {
                planned.check_not_in_use()?;
                plan::questions::check_cost(planned)?;
            }
        }
        // Either address may come from the environment.
        let (source, target) = (
            self.servers()?.source.address(),
            self.servers()?.target.address(),
        );
        if source != target {
            let note = format!("the copy reads from {source} and writes to {target}");
            session.reporter.event(&Event::Note(&note));
        }
        Ok(())
    }

    async fn recognise(&self, group: &Vec<CollectionPlan>, earlier: &Earlier) -> Result<Fate> {
        let fate = earlier::recognise_targets(self.session, group, earlier).await?;
        if fate == Fate::Continues {
            earlier::check_may_resume(self.session, group, &earlier.state).await?;
            if request::is_sync(&earlier.state) {
                Box::pin(sync::check_not_promoted(
                    self.session,
                    group,
                    &earlier.folder,
                ))
                .await?;
            }
            earlier
                .folder
                .update_state(|state| note_wishes(group, state))?;
        }
        Ok(fate)
    }

    async fn make_room(
        &self,
        group: &mut Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
            earlier::check_may_restart(self.session, group, &earlier.state).await?;
        }
        let new = group.iter().filter(|planned| !planned.is_standby);
        let targets = new.map(|planned| planned.existing(self.session));
        receiver::make_room(targets.collect(), earlier).await
    }

    fn work(&self) -> Work {
        Work::Copy(self.requests.clone())
    }

    async fn begin(&self, group: &mut Vec<CollectionPlan>, new: NewJob<'_>) -> Result<Claimed> {
        let (group, ends) = (&*group, self.servers()?);
        let mut marks = Vec::new();
        for planned in group {
            let name = &planned.request.collection;
            let found = planned.seen.marks().await?;
            marks.push(found.at_source(&self.identity, name));
        }
        let fill = |folder: &JobFolder| {
            marks.iter().try_for_each(|marks| marks.save(folder))?;
            folder.save_definition(&encode_definitions(
                group.iter().map(|it| &it.wanted.definition),
            ))
        };
        // The number of selected objects and of those in inactive tenants is unknown.
        let is_known = |it: &CollectionPlan| {
            !it.is_standby && it.seen.to_activate.is_empty() && !it.request.subset.selects_objects()
        };
        let server_time = first(group)?.seen.server_time;
        new.create(self.identity.clone(), fill, |state| {
            let total = || group.iter().map(|it| it.seen.count).sum();
            state.total = group.iter().all(is_known).then(total);
            state.address = Some(ends.target.address().to_owned());
            note_source(state, &ends.source, self.source.reached.as_ref());
            note_wishes(group, state);
            if request::is_sync(state) {
                sent::RECORDS_SENT.set(state);
            }
            for (member, planned) in (0..).zip(group) {
                request::note_vectors(&planned.selection.left_out, member, state);
                if let Some(name) = &planned.aliased {
                    request::ALIASED
                        .of_member(member)
                        .set(state, &name.to_string());
                }
            }
            if let Some(time) = server_time {
                SERVER_TIME.set(state, &time);
            }
        })
    }

    async fn run(&mut self, group: Vec<CollectionPlan>, claimed: Claimed) -> Result<Outcome> {
        let subject = subject_of(&self.identity.targets().collect::<Vec<&str>>());
        let verb = verb(self, group, &claimed)?;
        // The last stage may still refuse the sync of standbys, so they get roles and users after the job.
        let only_syncs = verb.members.iter().all(|it| it.is_standby);
        let job = WithAccess {
            verb: &verb,
            access: self.access.filter(|_| !only_syncs),
        };
        let run = Box::pin(self.session.run(&job, claimed, &subject));
        let outcome = migration::pause::with_heartbeat(first(&verb.members)?, run).await;
        for member in &verb.members {
            member.put_tenants_back(&outcome).await?;
        }
        match outcome {
            Ok(summary) => verb.complete_report().map(|()| summary.into()),
            Err(error) => Err(give_up(verb, error).await),
        }
    }
}

fn note_wishes(group: &[CollectionPlan], state: &mut State) {
    for (member, planned) in (0..).zip(group) {
        request::note(&planned.request, member, state);
    }
}

/// After a refusal, removes what the job has created and not yet filled. If some collections are complete, the job can
/// continue with the others, so nothing is removed.
async fn give_up(verb: Copy<'_>, error: Error) -> Error {
    let (session, folder) = (verb.session, verb.folder.clone());
    let finished = std::mem::take(&mut *verb.finished.lock());
    if !finished.is_empty() {
        return with_complete(error, (&finished, verb.members.len()), ("copy", &folder));
    }
    take_back_all(verb.members.iter().map(|it| &it.target).collect(), &error).await;
    if verb.is_sync() {
        // A job that stays is replaced by the next sync.
        let _ = sync::leftover::close_refused(&folder, &error);
        return error;
    }
    drop(verb);
    session.forget_refused(folder, error, |folder, _| folder.remove())
}

fn verb<'a>(
    operation: &CopyOperation<'a>,
    group: Vec<CollectionPlan>,
    claimed: &Claimed,
) -> Result<Copy<'a>> {
    let members = (0..)
        .zip(group)
        .map(|(number, planned)| member(operation, number, planned, claimed));
    let state = &claimed.state;
    Ok(Copy {
        session: operation.session,
        members: members.collect::<Result<_>>()?,
        folder: claimed.folder.clone(),
        moves_together: request::is_sync(state)
            || request::switches_aliases(state)
            || request::block_writes(state)?.is_some(),
        judged: OnceLock::new(),
        finished: Mutex::default(),
    })
}

fn member<'a>(
    operation: &CopyOperation<'a>,
    number: job::Member,
    planned: CollectionPlan,
    claimed: &Claimed,
) -> Result<Member<'a>> {
    let (session, request) = (operation.session, &planned.request);
    let (folder, state) = (&claimed.folder, &claimed.state);
    let (source, target) = (planned.ends.source, planned.ends.target);
    let source_name = request.collection.clone();
    let source_guard = Guard::of_source(source.clone(), source_name, folder.clone())?;
    // The last comparison must show every object that is not the source's, and no application may depend on it.
    let is_cut_over = request::switches_aliases(state) || request::block_writes(state)?.is_some();
    let may_renew = request.sync.is_some() || !request.merge && !is_cut_over;
    let source_guard = source_guard.renewing(if may_renew {
        Renewal::IfAnyExists
    } else {
        Renewal::Never
    });
    source_guard.trust()?;
    let guard = Guard::new(target.clone(), request.name.clone(), folder.clone(), state)?;
    let guard = Arc::new(guard);
    let inactive = InactiveTenants::open(target.clone(), guard.clone(), folder.clone())?;
    let began = session::notes::began(state)?;
    let selection = expiry::alive(planned.selection, &planned.ends.found.definition, began)?;
    Ok(Member {
        number,
        session,
        request: request.clone(),
        source,
        conversion: request
            .conversion(&planned.ends.found.definition, &planned.wanted.definition)?,
        source_version: planned.ends.found.version,
        source_definition: planned.ends.found.definition,
        source_guard: Arc::new(source_guard),
        seen: planned.seen,
        selection,
        renames: planned.renames,
        version: planned.ends.version,
        is_resumed: claimed.is_resumed,
        is_standby: planned.is_standby,
        began,
        target: Target {
            session,
            indexing: Indexing::open(&target, folder, &planned.fitted.definition, number)?,
            client: target,
            folder: folder.clone(),
            guard,
            inactive,
            name: request.name.clone(),
            definition: planned.fitted.definition,
            rules: request.rules(),
            is_maker: AtomicBool::new(false),
        },
    })
}
