//! `col restore`: writes an archive to a collection.

mod already_done;
mod claim;
mod dry_run;
mod facts;
mod group;
mod member;
mod plan;
mod precheck;
mod questions;
mod references;
mod report;
mod request;
mod retry;
mod verb;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use already_done::answer_again;
use claim::{check_sees_all_tenants, claim};
use tokio::sync::OnceCell;

use super::identity::Guard;
use super::session::{self, Claimed, Outcome, Session, Unfinished};
use super::subset::Subset;
pub use super::target::Reshape;
use super::target::{
    Existing, Rules, Target, Wanted, Words, check_lacks, check_modules, subject_of, to_server,
    warn_of_erased,
};
use crate::archive::{Archive, Contents, Reading, Selection, TenantEntry};
use crate::commands::backups::reading::ArchivesInUse;
use crate::commands::lookup;
use crate::commands::session::Running;
use crate::error::{Error, Kind, Result};
use crate::job;
use crate::job::{ConflictPolicy, Identity};
use crate::journal::Flag;
use crate::model::{CollectionName, Renames};
use crate::sync::Mutex;
use crate::weaviate::{Client, Collection, Connection, Fitted, Role, version_numbers};
pub use group::without_targets;
use group::{Group, check_references};
use member::Member;
use plan::plan;
use precheck::{Precheck, contents, selection};
pub use questions::foreign::flat_questions;
pub use questions::merge::merge_questions;
use questions::restart::restart;
pub use questions::restart::restart_questions;
pub use questions::vectorizers::vectorize_questions;
pub(super) use request::{cancel, resume};
pub use request::{put_in_order, retry_rejects};
pub use retry::Retry;
use retry::at_work;
use verb::Restore;

/// Set if `--force-schema` was given.
const FORCE_SCHEMA: Flag = Flag::named("force schema");

/// What `col restore` was asked for, for one archive.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The target server.
    pub connection: Connection,
    /// The archive.
    pub archive: PathBuf,
    /// The new name of the collection; `None` to keep the archived one.
    pub name: Option<CollectionName>,
    /// True to create the collection without objects.
    pub skip_data: bool,
    /// True to compare the restored collection with the archive.
    pub verify: bool,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// Leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to let the server compute missing vectors.
    pub revectorize: bool,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to write to an existing collection.
    pub merge: bool,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the definition with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the definition.
    pub reshape: Reshape,
    /// How to read a file that another program wrote.
    pub reading: Reading,
    /// Send only these rejected objects of an earlier job.
    pub retry: Option<Retry>,
}

impl RestoreRequest {
    /// The name of the target collection.
    fn name_for(&self, archive: &Archive) -> CollectionName {
        let archived = || archive.header().collection.clone();
        self.name.clone().unwrap_or_else(archived)
    }

    /// True if existing objects that differ may be kept.
    fn keeps_existing(&self) -> bool {
        let policy = self.on_conflict;
        self.merge && matches!(policy, ConflictPolicy::Skip | ConflictPolicy::Newer)
    }

    /// What is allowed in the target collection. Not every property may be in the archive.
    fn rules(&self, archive: &Archive) -> Rules {
        Rules {
            words: Words::RESTORE,
            merge: self.merge,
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
struct Looked {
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
    /// The identity of the whole job.
    identity: Identity,
    /// The new names of all collections that are restored together.
    renames: Renames,
    there: Collection,
    /// The part of the archive that is restored, as far as it is known without reading it.
    selection: Selection,
}

impl Looked {
    /// Opens every archive and looks up its target collection.
    async fn all(session: &Session, requests: &[RestoreRequest]) -> Result<Vec<Looked>> {
        let Some(first) = requests.first() else {
            return Err(Error::new(Kind::Usage, "no archive was named"));
        };
        let group = Group::of(session, requests)?;
        let client = Arc::new(Client::new(&first.connection, Role::Target)?);
        let version = lookup::version_and_grpc(session, &client).await?;
        let policy = session.context().policy;
        let mut all = Vec::new();
        for (member, (request, part)) in (0..).zip(requests.iter().zip(group.parts)) {
            let name = part.name.clone();
            let look = || client.collection(&name);
            let there = policy.run("find the collection", look).await?;
            let part = questions::foreign::complete(part, request, &there, &policy)?;
            let fitted = to_server(&part.wanted.definition, &version)?;
            all.push(Looked {
                selection: selection::selection(request, &part.archive, &fitted.definition)?,
                fitted,
                member,
                identity: group.identity.clone(),
                renames: group.renames.clone(),
                archive: part.archive,
                client: client.clone(),
                version: version.clone(),
                name,
                wanted: part.wanted,
                there,
            });
        }
        if !first.tenants.is_empty() {
            group::check_has_tenants(&all)?;
        }
        Ok(all)
    }

    fn precheck<'a>(
        &'a self,
        session: &'a Session,
        request: &'a RestoreRequest,
        contents: &'a OnceCell<contents::Contents>,
    ) -> Precheck<'a> {
        Precheck {
            session,
            request,
            archive: &self.archive,
            client: &self.client,
            name: &self.name,
            definition: &self.fitted.definition,
            contents,
        }
    }

    /// Refuses if the server or the key does not allow this restore, or if the user has not confirmed its cost.
    async fn check_server(&self, session: &Session, request: &RestoreRequest) -> Result<()> {
        let wishes = (
            request.rules(&self.archive),
            request.moves_vectors(&self.archive),
        );
        check_lacks(session, (&self.client, &self.version), &self.fitted, wishes)?;
        warn_of_erased(session, &self.there, wishes)?;
        if !matches!(self.there, Collection::Found(_)) {
            check_modules(
                session,
                &self.client,
                &self.fitted.definition,
                Words::RESTORE,
            )
            .await?;
        }
        check_sees_all_tenants(session, request, self).await?;
        questions::vectorizers::check_vectorizers(session, request, self).await
    }

    /// What has the name of the target collection.
    fn existing<'a>(&'a self, session: &'a Session, request: &RestoreRequest) -> Existing<'a> {
        let entries = self.archive.trailer().into_iter();
        let entries = entries.flat_map(|trailer| &trailer.integrity.tenants);
        let is_filled = |entry: &&TenantEntry| {
            request.moves_objects(&self.archive)
                && entry.count > 0
                && self.selection.has(&entry.tenant)
        };
        let filled = entries.filter(is_filled);
        Existing {
            session,
            client: &self.client,
            name: &self.name,
            there: &self.there,
            // The objects of a single archive are checked first, which gives more exact errors.
            wanted: self.identity.is_group().then_some(&self.fitted.definition),
            rules: request.rules(&self.archive),
            filled: filled
                .filter_map(|entry| entry.tenant.name().map(str::to_owned))
                .collect(),
        }
    }

    /// The first archive of a group, which is never empty.
    fn first(group: &[Looked]) -> Result<&Looked> {
        let first = group.first();
        first.ok_or_else(|| Error::new(Kind::Usage, "no archive was named"))
    }

    /// The expected number of objects to restore.
    fn expected(&self, request: &RestoreRequest) -> u64 {
        match request.skip_data {
            true => 0,
            false => selection::count_of(&self.archive, &self.selection),
        }
    }
}

/// Restores one archive.
pub async fn restore(session: &Session, request: &RestoreRequest) -> Result<Outcome> {
    restore_group(session, std::slice::from_ref(request)).await
}

/// Restores archives as one job: first all definitions, then all objects, then all references. Before anything is
/// written, every archive's header, version and checksums are checked, unsupported settings are reported, and every
/// reference must lead to a collection.
pub fn restore_group<'a>(
    session: &'a Session,
    requests: &'a [RestoreRequest],
) -> Running<'a, Outcome> {
    Box::pin(look_and_restore(session, requests))
}

async fn look_and_restore(session: &Session, requests: &[RestoreRequest]) -> Result<Outcome> {
    let group = Looked::all(session, requests).await?;
    let first = Looked::first(&group)?;
    for looked in &group {
        for warning in looked.archive.warnings() {
            session.warn(&warning);
        }
    }
    for (request, looked) in requests.iter().zip(&group) {
        questions::foreign::check_flat(request, looked)?;
    }
    let _claim = session.claim(&first.identity)?;
    let is_retry = requests.iter().any(|request| request.retry.is_some());
    // Rejects may be sent any number of times.
    if !is_retry && let Some(outcome) = Box::pin(answer_again(session, requests, &group)).await? {
        return Ok(outcome);
    }
    if session.is_dry_run {
        for (request, looked) in at_work(requests, &group) {
            dry_run::dry_run(session, request, looked).await?;
        }
        check_references(session, &group).await?;
        return Ok(Outcome::default());
    }
    let identity = first.identity.clone();
    let archives = group.iter().map(|looked| &looked.archive);
    let mut in_use = ArchivesInUse::of_restore(&identity, archives)?;
    in_use.warnings.iter().for_each(|why| session.warn(why));
    let outcome = Box::pin(restore_claimed(session, requests, group)).await;
    // An unfinished job needs its archives again.
    in_use.is_kept = outcome.is_err() && may_continue(session, &identity);
    outcome
}

/// True if there is an unfinished job about the same archives and collections, or if nobody can tell.
fn may_continue(session: &Session, identity: &Identity) -> bool {
    let Ok(jobs) = session.state.jobs() else {
        return true;
    };
    let states = jobs.iter().filter_map(|job| job.state.as_ref().ok());
    let mut unfinished = states.filter(|state| !state.is_done);
    unfinished.any(|state| state.spec.identity.is_about_the_same(identity))
}

async fn restore_claimed(
    session: &Session,
    requests: &[RestoreRequest],
    group: Vec<Looked>,
) -> Result<Outcome> {
    for (request, looked) in at_work(requests, &group) {
        session.show_plan(&plan(request, looked));
        looked.check_server(session, request).await?;
    }
    check_references(session, &group).await?;
    let claimed = match session.unfinished {
        Unfinished::Restart => Box::pin(restart(session, requests, &group)).await?,
        _ => Box::pin(claim(session, requests, &group)).await?,
    };
    let names = at_work(requests, &group).map(|(_, looked)| looked.name.as_str());
    let subject = subject_of(&names.collect::<Vec<&str>>());
    let verb = verb(session, requests, group, &claimed)?;
    let outcome = session.run(&verb, claimed, &subject).await;
    match &outcome {
        Ok(summary) => verb.complete_report(summary)?,
        Err(error) if verb.has_complete() => verb.report_failure(error)?,
        Err(error) if session::is_refusal(error) => verb.take_back(error).await?,
        Err(error) if session::is_forbidden(error) => {
            // The key may be allowed to create a collection and not to delete it: then the job stays with what it owes.
            if let Err(failed) = verb.take_back(error).await {
                session.warn(&format!(
                    "the new collection could not be deleted: {failed}"
                ));
            }
        }
        Err(_) => {}
    }
    let folder = verb.folder.clone();
    let outcome = outcome.map_err(|error| verb.explain(error));
    let has_complete = verb.has_complete();
    drop(verb);
    match outcome {
        Ok(summary) => Ok(summary.into()),
        Err(error) if has_complete => Err(error),
        Err(error) => Err(session.forget_refused(folder, error, |folder, _| folder.remove())),
    }
}

fn verb<'a>(
    session: &'a Session,
    requests: &[RestoreRequest],
    group: Vec<Looked>,
    claimed: &Claimed,
) -> Result<Restore<'a>> {
    let folder = &claimed.folder;
    let mut members = Vec::new();
    let at_work = requests.iter().zip(group);
    for (request, looked) in at_work.filter(|(request, _)| request.has_work()) {
        let (client, name) = (looked.client.clone(), looked.name.clone());
        let rules = request.rules(&looked.archive);
        let guard = Guard::new(client, name, folder.clone(), &claimed.state)?;
        members.push(Member {
            session,
            request: request.clone(),
            archive: Arc::new(looked.archive),
            version: version_numbers(&looked.version).unwrap_or_default(),
            contents: OnceCell::new(),
            selection: looked.selection,
            number: looked.member,
            renames: looked.renames,
            is_resumed: claimed.is_resumed,
            target: Target {
                session,
                client: looked.client,
                folder: folder.clone(),
                guard: Arc::new(guard),
                name: looked.name,
                definition: looked.fitted.definition,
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
    })
}
