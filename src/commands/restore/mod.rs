//! `col restore`: writes an archive to a collection.

mod already_done;
mod cancel;
mod cautions;
mod damage;
mod dangling;
pub(super) mod drill;
mod dry_run;
mod earlier;
pub(crate) mod everything;
mod facts;
mod group;
mod member;
mod omissions;
pub(super) mod opening;
mod plan;
mod precheck;
mod questions;
mod references;
mod replace;
mod report;
mod request;
mod retry;
mod rollback;
mod searchable;
mod second_pass;
mod switch;
mod tenant_move;
mod verb;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::sync::OnceCell;

use super::access::WithAccess;
use super::compare::verify::stage;
use super::driver::{Driver, NewJob, Operation};
use super::earlier::{Earlier, Fate};
use super::inventory::reading::ArchivesInUse;
use super::live::identity::{Guard, check_address};
use super::live::{indexes, lookup};
use super::receiver::{
    self, Additions, Caution, Existing, Indexing, NewModel, Rules, Target, Wanted, Wording,
    check_lacks, check_modules, subject_of, take_back_all, to_server, warn_of_erased,
};
use super::request::{RestoreOptions, Work};
use super::session::question::{Question, Risk};
use super::session::server::Server;
use super::session::{Claimed, Outcome, Running, Session};
use crate::archive::{Archive, Contents, Selection, TenantEntry};
use crate::commands::live::permissions::{self, Step};
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::error::Result;
use crate::job::{self, ConflictPolicy, Identity};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{CollectionName, Renames};
use crate::sync::Mutex;
use crate::weaviate::{Client, Collection, Fitted, Role, version_numbers};
pub(super) use cancel::cancel;
pub(crate) use damage::{has_waiting_restore, use_other_archives};
use group::{Group, check_references};
use member::Member;
use plan::plan;
use precheck::{Precheck, contents, selection};
pub(super) use questions::{cost_questions, merge_questions};
use replace::start::Start;
use replace::survey::Survey;
pub(super) use request::with_noted_wishes;
use retry::Copied;
pub(super) use retry::{for_rejects, with_own_rejects};
use verb::Restore;

impl RestoreOptions {
    /// The name of the target collection.
    fn name_for(&self, archive: &Archive) -> CollectionName {
        let archived = || archive.header().collection.clone();
        self.name.clone().unwrap_or_else(archived)
    }

    /// The archived aliases that are created.
    fn other_aliases(&self, archive: &Archive) -> Vec<String> {
        let all = archive.aliases().iter();
        all.filter(|it| Some(*it) != self.switch_alias.as_ref() && !self.moved_aliases.contains(it))
            .cloned()
            .collect()
    }

    /// True if existing objects that differ may be kept.
    fn keeps_existing(&self) -> bool {
        let policy = self.on_conflict;
        self.merge && matches!(policy, ConflictPolicy::Skip | ConflictPolicy::Newer)
    }

    /// What is allowed in the target collection. Not every property may be in the archive.
    fn rules(&self, archive: &Archive) -> Rules {
        Rules {
            words: if self.switch_alias.is_some() {
                Wording::SWITCH
            } else {
                Wording::RESTORE
            },
            merge: self.merge,
            activates_tenants: self.replace,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: self.retry.as_ref().map(|retry| retry.since),
            is_narrowed: !self.subset.properties.is_empty()
                || !archive.header().options.properties.is_empty(),
        }
    }

    /// False if the rejects of an earlier job are sent again and none of them is in this archive.
    fn has_work(&self) -> bool {
        let retry = self.retry.as_ref();
        retry.is_none_or(|retry| !retry.objects.is_empty())
    }

    /// Refuses a key that could not count what is written. One for some tenants need not read the whole collection.
    async fn check_reads(&self, client: &Client, name: &CollectionName) -> Result<()> {
        if self.skip_data || !self.tenants.is_empty() {
            return Ok(());
        }
        client.check_reads_objects(name).await
    }

    /// False if vectors are left out, by this restore or by the backup.
    fn moves_vectors(&self, archive: &Archive) -> bool {
        !self.skip_vectors && archive.header().options.vectors
    }

    /// True if the archive has objects and they are to be restored.
    fn moves_objects(&self, archive: &Archive) -> bool {
        !self.skip_data && archive.header().contents == Contents::Full && archive.object_count() > 0
    }
}

/// What is known about an archive and its target before anything is written.
pub(super) struct ArchivePlan {
    request: RestoreOptions,
    archive: Archive,
    client: Arc<Client>,
    version: String,
    name: CollectionName,
    /// The definition with the user's changes.
    wanted: Wanted,
    /// The definition adapted to this server.
    fitted: Fitted,
    /// Its number in the group.
    member: job::Member,
    /// True if other archives are restored with it.
    is_in_group: bool,
    /// The new names of all collections that are restored together.
    renames: Renames,
    there: Collection,
    /// True if the key has shown already that it may read the objects.
    is_known_readable: bool,
    /// The part of the archive that is restored, as far as it is known without reading it.
    selection: Selection,
    /// What the archive contains, once it was read.
    contents: OnceCell<contents::Contents>,
    /// Empty for a job that continues.
    cautions: Vec<Caution>,
    /// With `--replace`, unless the collection is missing or the job continues.
    survey: Option<Survey>,
    /// The collection that the alias of `--switch-alias` leads to now.
    aliased: Option<CollectionName>,
}

impl ArchivePlan {
    fn precheck<'a>(&'a self, session: &'a Session) -> Precheck<'a> {
        Precheck {
            session,
            request: &self.request,
            archive: &self.archive,
            client: &self.client,
            name: &self.name,
            definition: &self.fitted.definition,
            contents: &self.contents,
        }
    }

    fn rules(&self) -> Rules {
        self.request.rules(&self.archive)
    }

    /// The label or the address of the server that the archive comes from, unless that is the address of the target.
    fn other_source(&self) -> Option<&str> {
        let source = self.archive.header().options.cluster.as_str();
        Some(source).filter(|it| !["", self.client.address()].contains(it))
    }

    /// Refuses if the server or the key does not allow this restore, or if the user has not confirmed its cost.
    async fn check(&self, session: &Session, earlier: Option<&Earlier>) -> Result<()> {
        let (request, client, name) = (&self.request, &self.client, &self.name);
        if let Some(earlier) = earlier {
            self.check_not_in_use(session, earlier).await?;
        }
        let wishes = (self.rules(), request.moves_vectors(&self.archive));
        check_lacks(session, (client, &self.version), &self.fitted, wishes)?;
        warn_of_erased(session, &self.there, wishes)?;
        for warning in omissions::partitions(self)
            .into_iter()
            .chain(omissions::erased(self))
        {
            session.warn(&warning);
        }
        self.cautions.iter().for_each(|it| it.tell(session));
        // A label may well be that of the target.
        if let Some(source) = self
            .other_source()
            .filter(|it| request.replace && it.contains("://"))
        {
            session.warn(&format!(
                "`{name}` is made equal to an archive of another server, {source}"
            ));
        }
        if !matches!(self.there, Collection::Found(_)) {
            check_modules(session, client, &self.fitted.definition, Wording::RESTORE).await?;
        }
        // With a key that cannot see all tenants or objects, the restore could not count what it has written.
        if self.wanted.definition.has_tenants()? {
            lookup::check_sees_all_tenants(session, client, name, &request.tenants).await?;
        }
        if !self.is_known_readable {
            let (policy, look) = (session.context().policy, || {
                request.check_reads(client, name)
            });
            policy.run("check the permissions of the key", look).await?;
        }
        let (writes, is_new) = (
            request.moves_objects(&self.archive),
            !matches!(self.there, Collection::Found(_)),
        );
        let creates_tenants = writes && is_new && self.wanted.definition.has_tenants()?;
        let steps = [
            writes.then_some(Step::WriteObjects),
            creates_tenants.then_some(Step::CreateTenants),
            self.survey
                .as_ref()
                .filter(|it| it.extra > 0)
                .map(|_| Step::DeleteObjects),
        ];
        permissions::check(session, client, name.as_str(), &steps).await?;
        questions::check_cost(session, self, earlier).await
    }

    /// What has the name of the target collection.
    fn existing<'a>(&'a self, session: &'a Session) -> Existing<'a> {
        let request = &self.request;
        let entries = self.archive.trailer().into_iter();
        let entries = entries.flat_map(|trailer| &trailer.integrity.tenants);
        let is_filled = |entry: &&TenantEntry| {
            request.moves_objects(&self.archive)
                && entry.count > 0
                && self.selection.has(&entry.tenant)
        };
        let mut filled = Vec::from_iter(entries.filter(is_filled).map(|it| it.tenant.clone()));
        if request.replace {
            // An unreadable definition was refused earlier.
            filled.extend(
                selection::archived_tenants(&self.archive, &self.selection).unwrap_or_default(),
            );
        }
        Existing {
            session,
            client: &self.client,
            name: &self.name,
            there: &self.there,
            // The objects of a single archive are checked first, which gives more exact errors.
            wanted: self.is_in_group.then_some(&self.fitted.definition),
            rules: request.rules(&self.archive),
            filled: filled
                .iter()
                .filter_map(|tenant| tenant.name().map(str::to_owned))
                .collect(),
        }
    }

    /// The expected number of objects to restore.
    fn expected(&self) -> u64 {
        if self.request.skip_data {
            return 0;
        }
        selection::count_of(&self.archive, &self.selection)
    }
}

/// The archives that the job reads. Those without rejected objects are only needed for the new names in references.
fn at_work(group: &[ArchivePlan]) -> impl Iterator<Item = &ArchivePlan> {
    group.iter().filter(|planned| planned.request.has_work())
}

/// Restores archives as one job: first all definitions, then all objects, then all references. Before anything is
/// written, every archive's header, version and checksums are checked, unsupported settings are reported, and every
/// reference must lead to a collection.
pub(super) fn restore<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    requests: &'a [RestoreOptions],
) -> Running<'a, Outcome> {
    Box::pin(async move {
        let session = driver.session;
        let mut operation = RestoreOperation::open(session, server, requests.to_vec())?;
        // The answer changes how the files are read, and so the identity of the job.
        if driver.confirm.is_some_and(|it| it.can_ask()) && !session.is_dry_run {
            let questions = operation.flat_questions().await?;
            driver.ask(&questions).await?;
            if !questions.is_empty() {
                let mut requests = operation.requests;
                for request in &mut requests {
                    (request.reading.flat, request.opened) = (true, None);
                }
                operation = RestoreOperation::open(session, server, requests)?;
            }
        }
        operation.driver = Some(driver);
        operation.adopt_waiting_job()?;
        if !driver.is_by_id {
            operation.check_no_other_archive()?;
        }
        let outcome = driver.drive(&mut operation).await;
        let outcome = outcome.map_err(|error| operation.explain_damage(driver, error));
        if let Some(in_use) = &mut operation.in_use {
            // An unfinished job needs its archives again.
            let may_be_unfinished = outcome.is_err() || driver.request.partition.is_some();
            in_use.is_kept = may_be_unfinished && may_continue(session, &operation.group.identity);
        }
        outcome
    })
}

/// True if there is an unfinished job about the same archives and collections, or if nobody can tell.
fn may_continue(session: &Session, identity: &Identity) -> bool {
    let Ok(jobs) = session.state.unsettled_jobs() else {
        return true;
    };
    let states = jobs.iter().filter_map(|job| job.state.as_ref().ok());
    let mut unfinished = states.filter(|state| !state.is_done);
    unfinished.any(|state| state.spec.identity.is_about_the_same(identity))
}

pub(crate) struct RestoreOperation<'a> {
    session: &'a Session,
    server: Server,
    client: Arc<Client>,
    requests: Vec<RestoreOptions>,
    group: Group,
    in_use: Option<ArchivesInUse>,
    /// `None` if the operation only looks, or is a part of a drill.
    driver: Option<&'a Driver<'a>>,
    /// The collections whose archives have failed their check in this run.
    damaged: Vec<job::Member>,
    /// True if the run has failed after it has finished some collections.
    has_complete: bool,
}

impl<'a> RestoreOperation<'a> {
    /// Opens the archives. Sends no request.
    pub fn open(
        session: &'a Session,
        server: &Server,
        mut requests: Vec<RestoreOptions>,
    ) -> Result<Self> {
        for request in &mut requests {
            rollback::check_options(request)?;
            request.merge |= request.replace;
            if let Some(alias) = &mut request.switch_alias {
                *alias = CollectionName::parse(alias)?.to_string();
            }
        }
        Ok(RestoreOperation {
            server: server.clone(),
            group: Group::of(session, &requests)?,
            client: server.client(Role::Target)?,
            session,
            requests,
            in_use: None,
            driver: None,
            damaged: Vec::new(),
            has_complete: false,
        })
    }

    /// Looks up the target collection of every archive.
    pub(super) async fn look(&self) -> Result<Vec<ArchivePlan>> {
        let (client, group) = (&self.client, &self.group);
        let policy = self.session.context().policy;
        let find_all = Box::pin(async {
            let mut found = Vec::new();
            for (request, part) in self.requests.iter().zip(&group.parts) {
                let look = || {
                    let there = client.collection(&part.name);
                    client.ask_ahead(there, request.check_reads(client, &part.name))
                };
                found.push(policy.run("find the collection", look).await?);
            }
            Ok(found)
        });
        let (version, found) =
            lookup::version_and_grpc_beside(self.session, client, find_all).await?;
        let (mut all, parts) = (Vec::new(), self.requests.iter().zip(&group.parts));
        for (member, ((request, part), (there, readable))) in (0..).zip(parts.zip(found)) {
            let part = part.completed(request, &there)?;
            let request = &request.for_shown_tenants(&part.archive);
            let mut fitted = to_server(&part.wanted.definition, &version)?;
            if let (Collection::Found(found), true) = (&there, request.replace) {
                // An import may have added properties, and the server cannot remove one.
                let later = Additions::of(found, &fitted.definition)?;
                fitted.definition = later.in_addition_to(&fitted.definition)?;
            }
            all.push(ArchivePlan {
                request: request.clone(),
                selection: selection::selection(request, &part.archive, &fitted.definition)?,
                contents: OnceCell::new(),
                cautions: Vec::new(),
                survey: None,
                aliased: None,
                fitted,
                member,
                is_in_group: group.identity.is_group(),
                renames: group.renames.clone(),
                archive: part.archive,
                client: client.clone(),
                version: version.clone(),
                name: part.name,
                wanted: part.wanted,
                there,
                is_known_readable: readable.is_some(),
            });
        }
        group::check_has_tenants(&all)?;
        Ok(all)
    }

    /// Compares the collections that are replaced, unless the earlier job has the lists that the user has confirmed.
    async fn take_surveys(
        &self,
        group: &mut [ArchivePlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let mut is_confirmed = true;
        for planned in group.iter().filter(|it| it.request.replace) {
            is_confirmed =
                is_confirmed && planned.existing(self.session).is_confirmed(earlier).await?;
        }
        if is_confirmed || earlier.is_some_and(Earlier::is_refused) {
            return Ok(());
        }
        let new_job = || Some((self.driver?.new_job(self.work()), self.key().clone()));
        for planned in group.iter_mut().filter(|it| it.request.replace) {
            let taken = Box::pin(planned.take_survey(self.session, earlier, new_job())).await;
            taken.map_err(|error| error.of_member(planned.member))?;
        }
        Ok(())
    }
}

impl Operation for RestoreOperation<'_> {
    type Plan = Vec<ArchivePlan>;

    fn key(&self) -> &Identity {
        &self.group.identity
    }

    fn check_addresses(&self, job: &State) -> Result<()> {
        check_address(self.session, job, &self.client)
    }

    async fn restart_questions(&self, earlier: &Earlier) -> Result<Vec<Question>> {
        self.check_may_restart(earlier)?;
        let version = lookup::version(self.session, &self.client).await?;
        receiver::restart_questions(
            self.session,
            &self.client,
            &version,
            earlier,
            Wording::RESTORE,
        )
        .await
    }

    async fn recognise_source(&self, earlier: &mut Earlier) -> Result<()> {
        replace::activation::put_back(self.session, &self.client, earlier).await?;
        indexes::put_back(self.session, &self.client, &earlier.folder).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<ArchivePlan>> {
        let mut group = self.look().await?;
        for warning in group.iter().flat_map(|planned| planned.archive.warnings()) {
            self.session.warn(&warning);
        }
        group.iter().try_for_each(questions::check_flat)?;
        if !earlier.is_some_and(|it| it.continues() || it.is_refused()) {
            for planned in &mut group {
                planned.cautions = planned.find_cautions(self.session).await?;
                Box::pin(planned.plan_switch(self.session)).await?;
            }
        }
        self.take_surveys(&mut group, earlier).await?;
        Ok(group)
    }

    async fn repeat(&self, group: &Vec<ArchivePlan>, finished: &State) -> Result<Option<Outcome>> {
        // Rejects may be sent any number of times, and a collection may need the same archive again. A restore of
        // everything has left out what is done.
        if self.is_retry()
            || self
                .requests
                .iter()
                .any(|it| it.replace || it.everything.is_some())
        {
            return Ok(None);
        }
        already_done::answer_again(self.session, &self.client, group, finished).await
    }

    async fn dry_run(&self, group: &Vec<ArchivePlan>, earlier: Option<&Earlier>) -> Result<()> {
        for planned in at_work(group) {
            let shown = dry_run::dry_run(self.session, self.key(), planned, earlier).await;
            shown.map_err(|error| error.of_member(planned.member))?;
        }
        check_references(self.session, group).await
    }

    async fn questions(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        // Sending rejects again overwrites nothing that was changed since.
        if self.is_retry() {
            return Ok(Vec::new());
        }
        let mut all = Vec::from_iter(questions::empty_question(group, earlier));
        all.extend(questions::merge_questions(self.session, group, earlier).await?);
        all.extend(questions::switch_questions(group, earlier));
        all.extend(questions::cost_questions(self.session, group, earlier).await?);
        Ok(all)
    }

    fn accept(&mut self, group: &mut Vec<ArchivePlan>, risk: &Risk) {
        let planned = group.iter_mut().map(|planned| &mut planned.request);
        for request in planned.chain(&mut self.requests) {
            request.revectorize |= matches!(risk, Risk::Cost(_));
        }
        for planned in group.iter_mut().filter(|_| matches!(risk, Risk::Cost(_))) {
            // The question has included the vectors of an old model.
            planned.cautions.retain(|it| it.topic != NewModel::TOPIC);
        }
    }

    async fn check(&mut self, group: &Vec<ArchivePlan>, earlier: Option<&Earlier>) -> Result<()> {
        let session = self.session;
        let archives = group.iter().map(|planned| &planned.archive);
        let in_use = self
            .in_use
            .insert(ArchivesInUse::of_restore(&self.group.identity, archives)?);
        in_use.warnings.iter().for_each(|why| session.warn(why));
        for planned in at_work(group) {
            session.show_plan(&plan(planned));
            planned.check(session, earlier).await?;
        }
        check_references(session, group).await
    }

    async fn recognise(&self, group: &Vec<ArchivePlan>, earlier: &Earlier) -> Result<Fate> {
        let mut fate = Fate::Continues;
        for planned in at_work(group) {
            if let replaced @ Fate::Replaced(_) =
                earlier::recognise(self.session, planned, earlier).await?
            {
                fate = replaced;
            }
        }
        if fate == Fate::Continues && self.requests.iter().any(|request| request.verify) {
            earlier
                .folder
                .update_state(|state| stage::WANTED.set(state))?;
        }
        Ok(fate)
    }

    async fn make_room(
        &self,
        group: &mut Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
            self.check_may_restart(earlier)?;
            // The objects may have been compared with a collection that is deleted now.
            group
                .iter_mut()
                .for_each(|planned| drop(planned.contents.take()));
        }
        let lacks_survey = |it: &ArchivePlan| {
            it.request.replace && it.survey.is_none() && matches!(it.there, Collection::Found(_))
        };
        if let Some(earlier) = earlier.filter(|_| group.iter().any(lacks_survey)) {
            return Err(earlier
                .needs_confirmation()
                .with_hint("pass --restart to see and confirm the plan"));
        }
        let targets = at_work(group).map(|planned| planned.existing(self.session));
        receiver::make_room(targets.collect(), earlier).await
    }

    fn work(&self) -> Work {
        Work::Restore(self.requests.clone())
    }

    async fn begin(&self, group: &mut Vec<ArchivePlan>, new: NewJob<'_>) -> Result<Claimed> {
        let requests = &self.requests;
        let copied = Copied::of(self.session, self.key(), group).await?;
        // A backup is a job of its own. Its resume continues with the restore.
        let driver = Driver {
            step_of: Some(self.work()),
            access: None,
            ..new.driver.clone()
        };
        let mut starts = Vec::new();
        for planned in &*group {
            starts.extend(
                Box::pin(Start::prepare(&driver, &self.server, self.key(), planned)).await?,
            );
        }
        let fill = |folder: &JobFolder| {
            starts.iter().try_for_each(|start| start.save(folder))?;
            copied.iter().try_for_each(|copied| copied.save(folder))
        };
        new.create(self.key().clone(), fill, |state| {
            if requests.iter().any(|request| request.verify) {
                stage::WANTED.set(state);
            }
            let is_known = !requests
                .iter()
                .any(|request| request.subset.selects_objects());
            state.total = is_known.then(|| group.iter().map(ArchivePlan::expected).sum());
            state.address = Some(self.client.address().to_owned());
            let archives = requests.iter().map(|request| request.archive.display());
            state.archives = archives.map(|archive| archive.to_string()).collect();
            starts.iter().for_each(|start| start.note(state));
            group.iter().for_each(|planned| planned.note_switch(state));
            if let Some(copied) = &copied {
                copied.note(state);
            }
        })
    }

    async fn run(&mut self, group: Vec<ArchivePlan>, claimed: Claimed) -> Result<Outcome> {
        let (session, folder) = (self.session, claimed.folder.clone());
        let names: Vec<&str> = at_work(&group)
            .map(|planned| planned.name.as_str())
            .collect();
        let subject = subject_of(&names);
        let verb = verb(session, group, &claimed)?;
        let job = WithAccess {
            verb: &verb,
            access: self.driver.and_then(|it| it.access),
        };
        let error = match session.run_part(&job, claimed, &subject).await {
            Ok(None) => return Ok(Outcome::default()),
            Ok(Some(summary)) => return verb.complete_report(&summary).map(|()| summary.into()),
            Err(error) => error,
        };
        self.damaged.clone_from(&verb.damaged.lock());
        self.has_complete = verb.has_complete();
        if self.has_complete {
            if let Err(failed) = verb.report_failure(&error) {
                session.warn(&format!("the report is missing: {failed}"));
            }
            return Err(verb.explain(error));
        }
        take_back_all(verb.members.iter().map(|it| &it.target).collect(), &error).await;
        drop(verb);
        Err(session.forget_refused(folder, error, |folder, _| folder.remove()))
    }
}

fn verb<'a>(
    session: &'a Session,
    group: Vec<ArchivePlan>,
    claimed: &Claimed,
) -> Result<Restore<'a>> {
    let folder = &claimed.folder;
    let mut members = Vec::new();
    for planned in group
        .into_iter()
        .filter(|planned| planned.request.has_work())
    {
        let (client, name, rules) = (
            planned.client.clone(),
            planned.name.clone(),
            planned.rules(),
        );
        let guard = Arc::new(Guard::new(
            client.clone(),
            name,
            folder.clone(),
            &claimed.state,
        )?);
        members.push(Member {
            session,
            request: planned.request,
            archive: Arc::new(planned.archive),
            version: version_numbers(&planned.version).unwrap_or_default(),
            contents: planned.contents,
            selection: planned.selection,
            number: planned.member,
            renames: planned.renames,
            is_resumed: claimed.is_resumed,
            target: Target {
                session,
                client: planned.client,
                folder: folder.clone(),
                indexing: Indexing::open(
                    &client,
                    folder,
                    &planned.fitted.definition,
                    planned.member,
                )?,
                inactive: InactiveTenants::open(client, guard.clone(), folder.clone())?,
                guard,
                name: planned.name,
                definition: planned.fitted.definition,
                rules,
                is_maker: AtomicBool::new(false),
            },
        });
    }
    Ok(Restore {
        members,
        folder: folder.clone(),
        judged: Mutex::default(),
        finished: Mutex::default(),
        damaged: Mutex::default(),
        has_made_room: OnceCell::new(),
    })
}
