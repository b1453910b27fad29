//! `col restore --all` looks at each collection before its job starts, so that one which needs a decision does not hold
//! up the others.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::commands::inventory::{SAME_COMMAND, SAME_SERVER, quoted};
use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::identity::first_witnesses;
use crate::commands::receiver::{
    Additions, Created, NewModel, check_alias_is_free, check_cost, check_references, vector_names,
};
use crate::commands::request::{Everything, LeftOut, Request, RestoreOptions, Work};
use crate::commands::restore::already_done::compare;
use crate::commands::restore::damage::is_damaged;
use crate::commands::restore::questions::cost;
use crate::commands::restore::{ArchivePlan, RestoreOperation};
use crate::commands::session::Session;
use crate::commands::session::notes::HAS_ITS_ARCHIVE;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobKind, Verdict};
use crate::journal::State;
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::{Collection, SettingDifference, TenantStatus, definition_holds};

/// What becomes of one archive.
pub(crate) enum Triage {
    Create,
    /// An application has created its collection again, and that is empty.
    Fill,
    /// This job has restored it, and its collection is still there.
    Done(Box<EarlierRestore>),
    /// The same, but the tenants that only other archives hold are still missing.
    LacksTenants,
    Held(Error),
}

/// An earlier job that restores everything from the same source.
pub(crate) struct EarlierRestore {
    pub job: State,
    pub options: Vec<RestoreOptions>,
    pub left_out: Vec<LeftOut>,
    pub has_access: bool,
}

impl EarlierRestore {
    /// The unfinished one. It keeps its archives, whatever has been backed up since it began.
    pub fn unfinished(session: &Session, wanted: &Everything) -> Result<Option<Self>> {
        let identity = Identity {
            settings: wanted.settings().to_vec(),
            ..Identity::of(JobKind::Restore, "", "")
        };
        if let Some(checkpoint) = session.state.checkpoint() {
            checkpoint.fetch(&checkpoint.log_of(&identity.key()))?;
        }
        let mut jobs = session
            .state
            .unsettled_jobs()?
            .into_iter()
            .flat_map(|it| it.state);
        let own = jobs.find(|job| !job.is_done && job.spec.identity.is_about_the_same(&identity));
        own.map_or(Ok(None), |job| EarlierRestore::of(session, job))
    }

    fn of(session: &Session, job: State) -> Result<Option<Self>> {
        let (jobs, id) = (&session.state, &job.job);
        let request = Request::load(&jobs.folder(id), |name| jobs.read_about(id, name))?;
        Ok(request.and_then(|request| match request.work {
            Work::Restore(options) => Some(EarlierRestore {
                job,
                options,
                left_out: request.left_out,
                has_access: request.access.is_some(),
            }),
            _ => None,
        }))
    }

    /// Its archives, each with its collection and whether it was found damaged before anything of it was written.
    pub fn archives(&self) -> impl Iterator<Item = (&PathBuf, &str, bool)> {
        let names = &self.job.spec.identity.collections;
        let each = (0..).zip(self.options.iter().zip(names));
        each.map(|(member, (it, name))| (&it.archive, name.as_str(), is_damaged(&self.job, member)))
    }

    /// Its options for the collection of this plan, if it has the same archive and has not failed to restore that.
    fn options_for(&self, planned: &ArchivePlan) -> Option<&RestoreOptions> {
        let identity = &self.job.spec.identity;
        let mut pairs = identity.targets().zip(identity.archive_hash.split(", "));
        let place =
            pairs.position(|it| it == (planned.target.name.as_str(), planned.archive.hash()))?;
        let note = HAS_ITS_ARCHIVE.of_member(place.try_into().ok()?);
        let has_failed = self.job.is_done && note.of(&self.job).ok()? == Some(false);
        self.options.get(place).filter(|_| !has_failed)
    }
}

impl RestoreOperation<'_> {
    /// One result for each archive. `held` are the collections that wait for a decision already. `restarted` is the job
    /// that this one replaces. Changes nothing.
    pub async fn triage(
        &self,
        mut held: BTreeSet<String>,
        restarted: Option<&EarlierRestore>,
    ) -> Result<Vec<Triage>> {
        let (mut group, mut all) = (self.look().await?, Vec::new());
        let finished = self.finished_jobs()?;
        for planned in &group {
            all.push(
                match Box::pin(self.judge(planned, restarted, &finished)).await {
                    Err(error) if is_decision(&error) => Triage::Held(error),
                    judged => judged?,
                },
            );
        }
        loop {
            group.retain(|planned| {
                let triage = &all[planned.target.member as usize];
                if matches!(triage, Triage::Held(_)) {
                    held.insert(planned.archive.header().collection.to_string());
                }
                matches!(triage, Triage::Create | Triage::Fill)
            });
            let checked = match group
                .iter()
                .try_for_each(|it| check_waits_for_none(it, &held))
            {
                Ok(()) => check_references(self.session, &super::targets(&group)).await,
                waits => waits,
            };
            let Err(error) = checked else {
                return Ok(all);
            };
            match error.member() {
                Some(member) => all[member as usize] = Triage::Held(error),
                None => return Err(error),
            }
        }
    }

    /// The jobs that have restored everything from this source to this server, newest first.
    fn finished_jobs(&self) -> Result<Vec<State>> {
        let (identity, address) = (&self.group.identity, self.client.address());
        let jobs = self
            .session
            .state
            .last_jobs_about(identity)?
            .into_iter()
            .rev();
        let is_own = |job: &State| {
            let mut members = (0..).zip(job.spec.identity.targets());
            // Jobs of earlier releases do not tell which of their collections are incomplete.
            let is_partly_done = job.exit_code == Some(Verdict::Incomplete.exit_code())
                && members.any(|it| HAS_ITS_ARCHIVE.of_member(it.0).is_in(job));
            (job.exit_code == Some(0) || is_partly_done)
                && job.address.as_deref() == Some(address)
                && job.spec.identity.is_about_the_same(identity)
        };
        Ok(jobs.flat_map(|it| it.state).filter(is_own).collect())
    }

    async fn judge(
        &self,
        planned: &ArchivePlan,
        restarted: Option<&EarlierRestore>,
        finished: &[State],
    ) -> Result<Triage> {
        let (session, name) = (self.session, &planned.target.name);
        for alias in planned.request.created_aliases(&planned.archive) {
            check_alias_is_free(session, &self.client, &alias, name, SAME_SERVER).await?;
        }
        let mut there = &planned.target.there;
        if let Some(earlier) = restarted {
            // The restart deletes what the job has created.
            if Created::claim(&session.state.obligations_of(&earlier.job.job)?, name).is_some() {
                there = &Collection::Missing;
            } else if earlier.options_for(planned).is_some_and(|it| it.fills)
                && matches!(there, Collection::Found(_))
            {
                return Ok(Triage::Fill);
            }
        }
        let found = match there {
            Collection::Found(found) => found,
            Collection::Alias(_) => {
                return planned
                    .target
                    .check_writable(session, None)
                    .await
                    .map(|()| Triage::Create);
            }
            Collection::Missing => {
                planned.target.check_server(session, true).await?;
                return self.check_free(planned).await.map(|()| Triage::Create);
            }
        };
        let holds = self.contents(planned, found).await?;
        for job in finished
            .iter()
            .filter(|_| holds.is_some() || planned.expected() == 0)
        {
            if let Some(earlier) = EarlierRestore::of(session, job.clone())?
                && earlier
                    .options_for(planned)
                    .is_some_and(|it| is_same_part(it, &planned.request))
                && planned
                    .target
                    .changes_since(session, job, true)
                    .await?
                    .is_none()
                && self.passes_comparison(planned, job).await?
            {
                if self.lacks_tenants(planned, job)? {
                    return Ok(Triage::LacksTenants);
                }
                return Ok(Triage::Done(Box::new(earlier)));
            }
        }
        let without = format!(
            "`{SAME_COMMAND} --exclude {}`",
            quoted(planned.archive.header().collection.as_str())
        );
        let merge = format!(
            "elysiactl col restore {} --merge --on-conflict newer --verify",
            quoted(&planned.request.archive.to_string_lossy())
        );
        if let Some(holds) = holds {
            // Another job may be filling it, and then the hint says how to finish that.
            let refusal = planned.target.check_writable(session, None).await.err();
            if let Some(error) =
                refusal.filter(|it| it.hint().is_some_and(|it| it.contains("jobs resume")))
            {
                return Err(error);
            }
            let message = format!("collection `{name}` already exists and {holds}");
            return Err(Error::new(Kind::TargetRefused, message)
                .with_kept(format!("`{name}` was not changed"))
                .with_hint(format!("to add the archived objects and keep those that were written since the backup, run `{merge}{SAME_SERVER}`; to make it equal to the archive, pass --replace in the place of --merge and --on-conflict; afterwards, or to leave it as it is, run {without}")));
        }
        match serious_difference(&planned.target.fitted.definition, found)? {
            None => self.check_free(planned).await.map(|()| Triage::Fill),
            Some(what) => Err(Error::new(Kind::Incompatible, format!("collection `{name}` exists and is empty, but {what}"))
                .with_kept(format!("`{name}` was not changed"))
                .with_hint(format!("to restore it as it was archived, delete it with `elysiactl col rm {name}{SAME_SERVER}`, and run this command again; to leave it as it is, run {without}"))),
        }
    }

    /// True if tenants are only in other archives, and no job since this one has merged them.
    fn lacks_tenants(&self, planned: &ArchivePlan, job: &State) -> Result<bool> {
        let mut merges = planned.request.tenant_merges.clone();
        if merges.is_empty() {
            return Ok(false);
        }
        for later in self
            .session
            .state
            .jobs()?
            .into_iter()
            .flat_map(|it| it.state)
        {
            let has_written = [Verdict::Complete, Verdict::Incomplete]
                .iter()
                .any(|it| later.exit_code == Some(it.exit_code()));
            if has_written
                && later.job != job.job
                && later.address == job.address
                && later.started_at().ok() >= job.started_at().ok()
            {
                for merge in &mut merges {
                    merge.subtract(planned.target.name.as_str(), &later.spec.identity);
                }
            }
        }
        Ok(merges.iter().any(|it| !it.tenants.is_empty()))
    }

    /// Refuses vectors that the server would compute. Reads the archive only if its table of contents leaves that open.
    async fn check_free(&self, planned: &ArchivePlan) -> Result<()> {
        if possible_cost(planned)?.is_none() {
            return Ok(());
        }
        check_cost(cost(self.session, planned, None).await?)
    }

    /// Why the collection is not known to be empty. Counts can lag behind, so objects are read.
    async fn contents(
        &self,
        planned: &ArchivePlan,
        found: &Definition,
    ) -> Result<Option<&'static str>> {
        let live = Handle::new(self.session, &self.client, &planned.target.name, found);
        let mut tenants = vec![Tenant::NONE];
        if found.has_tenants()? {
            let all = live.server().tenants(&planned.target.name).await?;
            if all.iter().any(|it| it.status != TenantStatus::Hot) {
                return Ok(Some("has inactive tenants, which may hold objects"));
            }
            tenants = all.iter().map(|it| Tenant::named(&it.name)).collect();
        }
        if tenants.is_empty() {
            return Ok(None);
        }
        let first =
            first_witnesses(&live.policy, &live.source(Fields::ListedKeys, tenants)).await?;
        Ok((!first.is_empty()).then_some("holds objects"))
    }

    /// With `--verify`, it must still have every archived object. What applications have written since is kept.
    async fn passes_comparison(&self, planned: &ArchivePlan, job: &State) -> Result<bool> {
        if !planned.request.verify
            || self.session.is_dry_run
            || !planned.request.moves_objects(&planned.archive)
        {
            return Ok(true);
        }
        let found = compare(self.session, planned, job, (true, true)).await?;
        Ok(found.verdict_of_job() != Verdict::Different)
    }

    /// The places of the collections without tenants that a restore of some tenants has no reason to write to. One that
    /// the others refer to is needed only if it is missing.
    pub async fn untouched_by_tenants(&self) -> Result<BTreeSet<usize>> {
        let (group, mut needed) = (self.look().await?, BTreeSet::new());
        let mut waiting = Vec::new();
        for planned in &group {
            if planned.target.wanted.definition.has_tenants()? {
                waiting.push(planned);
            }
        }
        while let Some(planned) = waiting.pop() {
            if needed.insert(planned.target.member as usize) {
                let targets = planned.target.wanted.definition.referred_collections()?;
                let is_needed =
                    |it: &&ArchivePlan| !it.target.exists() && targets.contains(&it.target.name);
                waiting.extend(group.iter().filter(is_needed));
            }
        }
        Ok((0..group.len()).filter(|it| !needed.contains(it)).collect())
    }
}

/// The vectors that the server may have to compute, by the table of contents alone.
pub(super) fn possible_cost(planned: &ArchivePlan) -> Result<Option<String>> {
    let archive = &planned.archive;
    let tenants = archive
        .trailer()
        .map_or(&[][..], |it| &it.integrity.tenants);
    let is_known = archive.is_readable() && tenants.iter().all(|it| it.vectors.is_some());
    let objects = |names: &[String]| {
        let tallies = tenants.iter().flat_map(|it| it.vectors.iter().flatten());
        let stored = tallies
            .filter(|it| names.contains(&it.name))
            .map(|it| it.count)
            .sum();
        match archive.object_count().saturating_sub(stored) {
            0 => None,
            count if is_known => Some(counted(count, "object")),
            _ => Some("any objects that lack them".to_owned()),
        }
    };
    planned
        .target
        .computing(archive.last_definition())
        .words("would compute", objects)
}

/// The first collection that the schema refers to and that `is_missing`.
pub(super) fn awaited_target(
    schema: &Definition,
    is_missing: impl Fn(&str) -> bool,
) -> Result<Option<CollectionName>> {
    let references = schema.references()?;
    let mut targets = references.iter().flat_map(|it| it.targets());
    Ok(targets.find(|it| is_missing(it.as_str())).cloned())
}

/// True if the error is about one collection, and the user can decide how to go on.
pub(super) fn is_decision(error: &Error) -> bool {
    let kinds = [Kind::Incompatible, Kind::TargetRefused, Kind::Declined];
    kinds.contains(&error.kind()) && !error.is_transient()
}

/// True if the `earlier` restore has written all that is `wanted` of the same archive.
fn is_same_part(earlier: &RestoreOptions, wanted: &RestoreOptions) -> bool {
    let part = |it: &RestoreOptions| {
        let flags = [it.skip_data, it.skip_vectors, it.skip_references];
        serde_json::json!([flags, it.tenants, it.subset, it.reshape])
    };
    part(earlier) == part(wanted)
}

/// Its references would lead to objects that are not there.
fn check_waits_for_none(planned: &ArchivePlan, held: &BTreeSet<String>) -> Result<()> {
    let is_held = |name: &str| !planned.request.skip_references && held.contains(name);
    match awaited_target(planned.archive.last_definition(), is_held)? {
        None => Ok(()),
        Some(target) => {
            let message = format!(
                "`{}` is not restored, because it refers to `{target}`",
                planned.target.name
            );
            Err(Error::new(Kind::Declined, message)
                .of_member(planned.target.member)
                .with_hint(format!("it follows once you have decided about `{target}`")))
        }
    }
}

/// What would make the archived objects mean something else in the collection that was `found`.
fn serious_difference(wanted: &Definition, found: &Definition) -> Result<Option<String>> {
    let what = if wanted.has_tenants()? != found.has_tenants()? {
        "only one of it and its archive has tenants"
    } else if vector_names(wanted)? != vector_names(found)? {
        "its vectors have other names than in the archive"
    } else if wanted.vectorizers()? != found.vectorizers()?
        || !NewModel::outdated(&NewModel::all(wanted, wanted, Some(found), false)?).is_empty()
    {
        "it has another vectorizer or model than in the archive"
    } else {
        let completed = Additions::of(wanted, found)?.in_addition_to(found)?;
        let mut all = definition_holds(wanted, &completed)?.into_iter();
        let serious = all.find(SettingDifference::changes_results_for_good);
        return Ok(serious.map(|it| format!("it differs from the archive: {it}")));
    };
    Ok(Some(what.to_owned()))
}
