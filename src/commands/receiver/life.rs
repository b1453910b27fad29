//! Starts, restarts and cancels a restore or a copy, as far as its target collections are concerned.
//!
//! Before a job runs, this module undoes the temporary changes of an interrupted attempt, refuses targets that
//! applications use, and opens the targets. For `--restart` and `--remove-target` it deletes only collections that the
//! job is proven to have created, or that the user vouches for. `commands::driver` decides when each step runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::commands::earlier::{Earlier, Fate};
use crate::commands::live::identity::{Guard, Marks, check_address};
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::commands::live::tenants::undo;
use crate::commands::live::tenants::writes::OwnWrites;
use crate::commands::live::{indexes, lookup, obligations};
use crate::commands::receiver::alias::{Action, EXPECTED, check_unused, visible_aliases};
use crate::commands::receiver::created::{Created, Ownership, remove_all};
use crate::commands::receiver::indexing::Indexing;
use crate::commands::receiver::leftovers::tidy;
use crate::commands::receiver::tenants::has_aliases;
use crate::commands::receiver::{Target, TargetPlan};
use crate::commands::session::cancel::{forget, remove};
use crate::commands::session::notes::RECORDS_WRITES;
use crate::commands::session::question::{Question, Risk};
use crate::commands::session::server::Server;
use crate::commands::session::shares::SHARES;
use crate::commands::session::{Claimed, Session};
use crate::error::Result;
use crate::event::{Event, Plan};
use crate::job::{Job, JobKind};
use crate::journal::{JobFolder, Obligation, State};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Collection, Role};

/// Undoes the nudges and deactivates the borrowed tenants that an interrupted attempt has left behind, so that the plan
/// sees the targets as applications do.
pub(in crate::commands) async fn put_back(
    session: &Session,
    client: &Arc<Client>,
    earlier: &Earlier,
) -> Result<()> {
    indexes::put_back(session, client, &earlier.folder).await?;
    Box::pin(undo::give_back(session, client, &earlier.folder)).await
}

/// Refuses to resume or restart an earlier job if applications have begun to use its targets through an alias.
pub(in crate::commands) async fn check_earlier(
    session: &Session,
    client: &Client,
    earlier: Option<&Earlier>,
) -> Result<()> {
    let (job, action) = match earlier {
        Some(it) if it.continues() => (it.job(), Action::Resume),
        Some(it) if it.fate == Fate::Restarts => (it.job(), Action::Restart),
        _ => return Ok(()),
    };
    check_unused(session, client, job, action).await
}

/// Builds the questions that the user must confirm before a restart: one for each collection that the restart would
/// delete and that may hold objects. Fails if such a collection is in use, or cannot be identified as the job's.
pub(in crate::commands) async fn restart_questions(
    session: &Session,
    client: &Arc<Client>,
    earlier: &Earlier,
) -> Result<Vec<Question>> {
    let (folder, state) = earlier.job();
    let version = lookup::version(session, client).await?;
    check_earlier(session, client, Some(earlier)).await?;
    let job = &state.job;
    let noun = state.spec.identity.noun();
    let mut questions = Vec::new();
    for created in Created::all(folder, state)? {
        let definition = match created.find(session, client, folder).await? {
            Ownership::Missing | Ownership::Bare => continue,
            Ownership::NotIdentified(why) => return Err(created.not_identified(state, &why)),
            Ownership::Ours(definition) | Ownership::FirstBatches(definition) => definition,
        };
        let name = created.name;
        let mut plan = Plan::new(format!(
            "remove collection `{name}`, which job {job} created, and {noun} it from the beginning"
        ));
        plan.server(client.address(), &version);
        if !definition.has_tenants()? {
            match session.at(client).count(&name, &Tenant::NONE).await? {
                0 => continue,
                count => plan.number("objects", count),
            };
        }
        questions.push(Risk::DataLoss(name).of(plan));
    }
    Ok(questions)
}

/// Prepares the targets for a job: on a restart, deletes the collections that the earlier job has created; then refuses
/// targets that cannot be written.
///
/// An empty collection that cannot be proven to be the earlier job's is kept and used. In that case the earlier job's
/// obligations are returned, and the new job takes them over.
pub(in crate::commands) async fn make_room(
    session: &Session,
    client: &Arc<Client>,
    mut targets: Vec<&mut TargetPlan>,
    earlier: Option<&Earlier>,
) -> Result<Vec<Obligation>> {
    if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
        let (folder, state) = earlier.job();
        let all = Created::all(folder, state)?;
        let owed = obligations::owed_at(folder, client)?;
        let has_bare = remove_all(session, client, &all, (folder, state), true).await?;
        let created = Vec::from_iter(all.iter().map(|it| &it.name));
        obligations::put_back_except(session, (folder, state), client, &created).await?;
        if has_bare {
            return Ok(owed);
        }
        for target in targets.iter_mut().filter(|it| created.contains(&&it.name)) {
            target.there = Collection::Missing;
        }
    }
    for target in targets {
        target
            .check_writable(session, earlier.map(|it| &it.state.job))
            .await?;
    }
    Ok(Vec::new())
}

/// True if an unfinished job has written to its target collections, and none of them exists any more. Always false if
/// `client` connects to another address than the job did.
pub(in crate::commands) async fn has_lost_targets(
    session: &Session,
    client: &Client,
    job: &State,
) -> Result<bool> {
    let identity = &job.spec.identity;
    if job.address.as_deref() != Some(client.address()) || SHARES.is_in(job) {
        return Ok(false);
    }
    let mut has_written = false;
    for name in identity.targets() {
        let name = CollectionName::parse(name)?;
        if !matches!(
            session.at(client).collection(&name).await?,
            Collection::Missing
        ) {
            return Ok(false);
        }
        let key = Marks::key(identity, &name);
        if let Some(text) = session.state.identity_of(&job.job, key.as_deref())? {
            has_written |= Marks::parse(&text)?.know_anything();
        }
    }
    Ok(has_written)
}

/// Returns a function that fills the state of a new job with what it records about its targets: the server's address,
/// the aliases that already lead to them, the planned alias switch, and whether a merge records its writes.
pub(in crate::commands) async fn notes_of_new_job<'a>(
    session: &Session,
    group: Vec<&'a TargetPlan>,
) -> Result<impl FnOnce(&mut State) + use<'a>> {
    let mut aliases = BTreeMap::new();
    if let Some(new) = group
        .iter()
        .find(|it| it.merged_into().is_none() && has_aliases(&it.version))
    {
        aliases = visible_aliases(&session.context().policy, &new.client).await?;
    }
    let is_local = session.state.checkpoint().is_none();
    Ok(move |state: &mut State| {
        for target in group {
            state.address = Some(target.client.address().to_owned());
            let own = aliases.iter().filter(|it| it.1 == target.name.as_str());
            let own = Vec::from_iter(own.map(|it| it.0.as_str())).join(" ");
            EXPECTED.of_member(target.member).set(state, &own);
            target.note_switch(state);
            if is_local && target.rules.merge {
                RECORDS_WRITES.set(state);
            }
        }
    })
}

impl<'a> Target<'a> {
    /// Opens the targets of a job that is about to run, one for each plan. Each multi-tenant target also gets the
    /// inactive tenants of the collections that it refers to.
    pub fn open_all(
        session: &'a Session,
        group: &[&TargetPlan],
        claimed: &Claimed,
    ) -> Result<Vec<Self>> {
        let all = group.iter().map(|it| Target::open(session, it, claimed));
        let mut all = all.collect::<Result<Vec<_>>>()?;
        let mut known =
            BTreeMap::from_iter(all.iter().map(|it| (it.name.clone(), it.inactive.clone())));
        for target in &mut all {
            for name in target.definition.referred_collections()? {
                if name != target.name && target.definition.has_tenants()? {
                    let client = target.client.clone();
                    let folder = target.folder.clone();
                    let outside = InactiveTenants::open(client, &name, folder, None, None)?;
                    target
                        .referred
                        .push(known.entry(name).or_insert(outside).clone());
                }
            }
        }
        Ok(all)
    }

    fn open(session: &'a Session, plan: &TargetPlan, claimed: &Claimed) -> Result<Self> {
        let client = &plan.client;
        let name = &plan.name;
        let folder = &claimed.folder;
        let guard = Guard::new(client.clone(), name.clone(), folder.clone(), &claimed.state)?;
        let guard = Arc::new(guard);
        let definition = plan.fitted.definition.clone();
        let mut own = None;
        if plan.rules.merge && (definition.has_tenants()? || !definition.references()?.is_empty()) {
            if claimed.is_resumed && !OwnWrites::exists(folder, name)? {
                folder.update_state(|state| RECORDS_WRITES.remove(state))?;
            }
            own = Some(OwnWrites::open(folder, name)?);
        }
        Ok(Target {
            inactive: InactiveTenants::open(
                client.clone(),
                name,
                folder.clone(),
                Some(guard.clone()),
                own,
            )?,
            referred: Vec::new(),
            indexing: Indexing::open(client, folder, &definition)?,
            client: client.clone(),
            folder: folder.clone(),
            version: plan.version.clone(),
            member: plan.member,
            name: name.clone(),
            renames: plan.renames.clone(),
            rules: plan.rules,
            is_resumed: claimed.is_resumed,
            is_maker: AtomicBool::new(false),
            session,
            guard,
            definition,
        })
    }

    /// True if the journal shows that the job has sent a batch to this target, or was about to.
    pub fn has_begun(&self, job: &Job) -> bool {
        let mut lanes = job.lanes.iter().filter(|it| it.member == self.member);
        lanes.any(|it| it.seq > 0 || it.intent.is_some())
    }

    /// True if this target has failed and was set aside, so that the attempt continues without it.
    pub fn has_failed(&self, job: &Job) -> bool {
        job.set_aside.contains_key(&self.member)
    }
}

/// Checks that a job may be cancelled, and returns the client for its target server. Refuses a server other than the
/// job's and, with `remove_target`, targets that applications use through an alias.
pub(in crate::commands) async fn check_cancel(
    session: &Session,
    server: &Server,
    folder: &JobFolder,
    remove_target: bool,
) -> Result<Arc<Client>> {
    let client = server.client(Role::Target)?;
    let state = &folder.state()?;
    check_address(session, state, &client)?;
    if remove_target {
        lookup::version(session, &client).await?;
        check_unused(session, &client, (folder, state), Action::RemoveTarget).await?;
    }
    Ok(client)
}

/// Cancels a restore or a copy: undoes its temporary changes and deletes the job. The target collections are kept,
/// unless `remove_target` is set and the job has created them.
pub(in crate::commands) async fn cancel(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    remove_target: bool,
) -> Result<()> {
    let state = &folder.state()?;
    let folder = Arc::new(folder);
    let mut missing = Vec::new();
    if !remove_target {
        tidy(session, server, &folder).await?;
    }
    if indexes::has_nudges(&folder)?
        || !folder.obligations()?.is_empty()
        || undo::is_due(&folder, state)?
    {
        let client = &check_cancel(session, server, &folder, remove_target).await?;
        indexes::put_back(session, client, &folder).await?;
        let all = Created::all(&folder, state)?;
        if remove_target {
            remove_all(session, client, &all, (&folder, state), false).await?;
        }
        for Created { name, .. } in all.iter().filter(|_| !remove_target) {
            let note = if let Ok(Collection::Missing) = client.collection(name).await {
                missing.push(name.clone());
                format!("collection `{name}` does not exist")
            } else {
                kept(client, state, name).await
            };
            session.reporter.event(&Event::Note(&note));
        }
        // A collection that was never created, or was just deleted, has no settings to restore.
        let is_gone = |it: &&Created| {
            remove_target || missing.contains(&it.name) && !it.marks.know_anything()
        };
        let gone = Vec::from_iter(all.iter().filter(is_gone).map(|it| &it.name));
        obligations::put_back_except(session, (&folder, state), client, &gone).await?;
        // Tenants are deactivated last, because only active tenants identify a collection.
        undo::in_targets(session, client, &folder, state).await?;
    }
    if !remove_target {
        indexes::warn_of_holes(session, &folder, &missing)?;
    }
    forget(folder, state, |folder| remove(session, folder, state))
}

/// Builds the note that a collection which a cancelled job has created is kept, with the way to add its missing
/// objects. Errors of the server are ignored, because a job can be cancelled while its server is unreachable.
async fn kept(client: &Client, state: &State, name: &CollectionName) -> String {
    let (done, again) = match state.spec.identity.kind {
        JobKind::Copy => ("copied", "copy the same source"),
        _ => ("restored", "restore the same archive"),
    };
    let kept = match client.aliases(name).await.as_deref() {
        Ok([alias, ..]) => format!("`{name}` is kept and in use: alias `{alias}` leads to it"),
        _ => format!("the partly {done} collection `{name}` is kept"),
    };
    format!(
        "{kept}; to add the objects that it lacks, {again} into it with --merge --on-conflict \
         skip, and without flags that switch an alias"
    )
}
