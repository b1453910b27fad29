//! `--retry-rejects`: a job that sends the rejected objects of an earlier restore again, and nothing else.
//!
//! It takes its archives, its target and its settings from the earlier job, and writes only to the collections of that
//! job. The folder of the new job has a copy of the rejects and of what identifies the collections. If only inactive
//! tenants can identify a collection, the new job is provisional until it has activated them and found the proof.

use std::collections::BTreeSet;

use crate::archive::Archive;
use crate::commands::driver::unwrap_job_folder_arc;
use crate::commands::request::Retry;
use crate::commands::restore::provisional::PROVISIONAL;
use crate::commands::restore::{
    ArchivePlan, RestoreOperation, RestoreOptions, plans_with_anything_to_restore,
};
use crate::count::{counted, grouped};
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::job::{ConflictPolicy, Identity, JobId};
use crate::journal::{JobFolder, State, StateDir};
use crate::listing::reconcile;
use crate::live::identity::{
    CollectionAge, IdentityMarks, IsSameCollection, check_server_address_unchanged,
    compare_age_with_job, find_changed_witnesses, identify_collection, moved_flag_vouches,
};
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::writes::OwnWritesFile;
use crate::live::tenants::{TENANTS_PER_WINDOW, undo};
use crate::printed;
use crate::recorded::RecordedJob;
use crate::recorded::notes::SERVER_START_TIME;
use crate::recorded::setting_names::RETRIED;
use crate::session::{ClaimedJob, Session};
use crate::weaviate::{Collection, TenantStatus};

impl Retry {
    /// The setting that names the earlier job in the identity of the new job.
    pub(super) fn job_identity_setting(&self) -> (String, String) {
        (RETRIED.to_owned(), self.job.to_string())
    }
}

impl RestoreOperation<'_> {
    pub(super) fn is_retrying_rejects(&self) -> bool {
        self.requests.iter().any(|request| request.retry.is_some())
    }

    /// Fails if `--retry-rejects` would restart an unfinished ordinary restore. Sending rejects again deletes nothing,
    /// so nobody has confirmed the removal of what that job has created.
    pub(super) fn refuse_restart_by_retry(&self, earlier: &Earlier) -> Result<()> {
        if !self.is_retrying_rejects()
            || RecordedJob::of(&earlier.state)
                .settings()
                .retried_job()
                .is_some()
        {
            return Ok(());
        }
        let id = &earlier.state.job;
        let hint = format!(
            "run `{}`{} or `{}` first",
            printed::jobs_resume(&id),
            RecordedJob::of(&earlier.state).loss_remark(),
            printed::jobs_cancel(&id)
        );
        Err(earlier.unfinished_job_error(self.session).with_hint(hint))
    }
}

/// Turns the options of a finished restore into those that send its rejected objects again. Objects that were changed
/// in the collection since are kept.
pub(in crate::commands) fn change_options_for_retry(
    session: &Session,
    id: &JobId,
    requests: &mut [RestoreOptions],
) -> Result<()> {
    let folder = session.state.open_job(id)?;
    let state = folder.state()?;
    restrict_to_rejects(requests, id, &state, &read_job_rejects(&folder, &state)?)?;
    let policy = session.context().policy;
    for request in requests {
        request.verify = false;
        let opened = Archive::open_with(&request.archive, &policy, &request.foreign_file_options());
        request.opened = Some(opened.map_err(|error| {
            match error.kind() {
                Kind::NotFound => error
                    .within(format!("the rejected objects of job {id} cannot be read"))
                    .with_hint("put the archive back, or restore another one with --merge"),
                _ => error,
            }
        })?);
    }
    Ok(())
}

/// If the job with this `state` sends rejects again, restricts its `requests` to the rejects that are stored in its
/// folder. The requests of other jobs are not changed.
pub(in crate::commands) fn restrict_to_stored_rejects(
    jobs: &StateDir,
    state: &State,
    requests: &mut [RestoreOptions],
) -> Result<()> {
    let Some(job) = RecordedJob::of(state).settings().retried_job() else {
        return Ok(());
    };
    let rejects = jobs
        .read_about(&state.job, "retried.jsonl")?
        .unwrap_or_default();
    restrict_to_rejects(
        requests,
        &JobId::parse(job)?,
        state,
        &String::from_utf8_lossy(&rejects),
    )
}

/// Restricts the requests to the rejects of `job`. `state` is that of the earlier job, or that of a job that has begun to
/// send the rejects again.
fn restrict_to_rejects(
    requests: &mut [RestoreOptions],
    job: &JobId,
    state: &State,
    rejects: &str,
) -> Result<()> {
    let is_merge = state.spec.identity.merge;
    // In a collection that the earlier job has created, every other object is newer.
    let began = if is_merge {
        SERVER_START_TIME.of(state)?
    } else {
        None
    };
    for (member, request) in (0..).zip(requests) {
        request.merge = true;
        request.replace = false;
        request.backup_to = None;
        request.switch_alias = None;
        // The earlier job has already applied `--ids`.
        request.subset.ids = None;
        if began.is_none() {
            request.on_conflict = ConflictPolicy::Skip;
        }
        request.retry = Some(Retry {
            job: job.clone(),
            is_merge,
            objects: reconcile::parse_rejected_keys(rejects, member)?,
            since: began.unwrap_or(i64::MIN),
        });
    }
    Ok(())
}

/// The text of the list of rejected objects of a finished restore. Fails for any other job, and for one without
/// rejects.
fn read_job_rejects(folder: &JobFolder, state: &State) -> Result<String> {
    let id = &state.job;
    let kind = RecordedJob::of(state).kind();
    if !kind.reads_archives() {
        let noun = kind.noun();
        let what = format!("job {id} is a {noun}; --retry-rejects needs the job of a restore");
        let hint = if kind.has_source_server() {
            "run `elysiactl col copy` again with --merge".to_owned()
        } else {
            format!("run `{}` for a list of jobs", printed::jobs_ls())
        };
        return Err(Error::new(Kind::Usage, what).with_hint(hint));
    }
    if !state.is_done {
        return Err(
            Error::new(Kind::Mismatch, format!("job {id} is unfinished"))
                .with_hint(format!("run `{}` first", printed::jobs_resume(&id))),
        );
    }
    let rejects = folder.rejected()?.filter(|rejects| !rejects.is_empty());
    rejects.ok_or_else(|| Error::new(Kind::Usage, format!("job {id} has no rejected objects")))
}

/// What is known about one target of a job that sends rejects again.
pub(super) struct RetryTarget {
    /// What identifies the collection for the new job.
    marks: IdentityMarks,
    /// The inactive tenants that may prove that the collection is that of the earlier job. Empty if that is settled.
    pub tenants_to_activate: Vec<String>,
}

/// Checks that the archive and the target are those of the earlier job whose rejects are sent again. Activates no
/// tenant.
pub(super) async fn check_retry_target_identity(
    session: &Session,
    identity: &Identity,
    folder: &JobFolder,
    planned: &ArchivePlan,
) -> Result<RetryTarget> {
    let state = &folder.state()?;
    check_server_address_unchanged(session, state, &planned.target.client)?;
    if identity.archive_hash != state.spec.identity.archive_hash {
        let what = format!(
            "the archive of job {} was replaced after the restore",
            state.job
        );
        return Err(Error::new(Kind::Mismatch, what)
            .with_kept("nothing was changed")
            .with_hint("put the earlier one back, or restore the new one with --merge"));
    }
    let (marks, refusal) = identify_by_active_tenants(session, folder, planned).await?;
    let mut tenants_to_activate = Vec::new();
    if let Some(refusal) = refusal {
        tenants_to_activate = inactive_tenants_for_identification(session, planned, &marks).await?;
        if tenants_to_activate.is_empty() {
            return Err(refusal);
        }
    }
    Ok(RetryTarget {
        marks,
        tenants_to_activate,
    })
}

/// Returns the marks of the target for the new job, and the refusal of the target if its identity is unknown. Fails for
/// a different collection. `folder` is that of the earlier job.
async fn identify_by_active_tenants(
    session: &Session,
    folder: &JobFolder,
    planned: &ArchivePlan,
) -> Result<(IdentityMarks, Option<Error>)> {
    let state = &folder.state()?;
    let policy = session.context().policy;
    let client = &planned.target.client;
    let name = &planned.target.name;
    let mut marks = IdentityMarks::read(folder, state, name)?;
    // The definition may have been corrected so that the server accepts the objects.
    marks.definition = None;
    marks.left = None;
    let same = identify_collection(&policy, client, name, &marks).await?;
    let refused = |why: &str| {
        let what = format!(
            "the rejected objects of job {} cannot be sent: {why}",
            state.job
        );
        Error::new(Kind::Mismatch, what).with_kept("nothing was changed")
    };
    let doubt = match &same {
        IsSameCollection::Yes(_) => return Ok((marks, None)),
        IsSameCollection::No(why) => {
            return Err(refused(why).with_hint("restore the archive again"));
        }
        IsSameCollection::Unknown(doubt) => doubt,
    };
    // A merge that has written nothing has no witnesses, but its target has objects that are older than the merge.
    let read_age = || Box::pin(compare_age_with_job(client, name, folder, false));
    if moved_flag_vouches(session, state, client, &same) {
        session.warn(&format!("{doubt}; continuing because of --moved"));
        marks.shards.clear();
    } else if !state.spec.identity.merge
        || policy.run("check the collection", read_age).await? != CollectionAge::OlderThanJob
    {
        let hint = "if you know that it is the same collection, pass --moved";
        return Ok((marks, Some(refused(&doubt.to_string()).with_hint(hint))));
    }
    marks.witnesses.clear();
    Ok((marks, None))
}

/// A few inactive tenants of the target that may identify it: those with witnesses, and then those with rejects.
async fn inactive_tenants_for_identification(
    session: &Session,
    planned: &ArchivePlan,
    marks: &IdentityMarks,
) -> Result<Vec<String>> {
    let target = &planned.target;
    match &target.current_collection {
        Collection::Found(found) if found.has_tenants()? => {}
        _ => return Ok(Vec::new()),
    }
    let rejects = planned.request.retry.iter().flat_map(|it| &it.objects);
    let mut with_rejects = BTreeSet::from_iter(rejects.filter_map(|it| it.tenant.name()));
    let mut names = marks.witness_tenant_names();
    with_rejects.retain(|name| names.iter().all(|it| it != name));
    names.extend(
        with_rejects
            .into_iter()
            .take(TENANTS_PER_WINDOW)
            .map(str::to_owned),
    );
    if names.is_empty() {
        return Ok(names);
    }
    let server = session.server_handle(&target.client);
    let states = server.states_of(&target.name, &names).await?;
    names.retain(|name| {
        states
            .iter()
            .any(|it| it.name == *name && it.status == TenantStatus::Cold)
    });
    names.truncate(TENANTS_PER_WINDOW);
    Ok(names)
}

/// What a `--retry-rejects` job copies from the folder of the earlier job: the rejects, and what identifies the
/// collections.
pub(super) struct InheritedRejects {
    earlier_job: JobId,
    rejects: String,
    /// What identifies the target collection, for each archive that has rejects to send again.
    targets: Vec<RetryTarget>,
    since: Option<i64>,
}

impl InheritedRejects {
    /// Reads what the new job needs from the earlier one, or returns `None` for an ordinary restore. Refuses
    /// collections that are not those of the earlier job.
    pub async fn read_from_earlier_job(
        session: &Session,
        identity: &Identity,
        group: &[ArchivePlan],
    ) -> Result<Option<InheritedRejects>> {
        let Some(retry) = group
            .first()
            .and_then(|planned| planned.request.retry.as_ref())
        else {
            return Ok(None);
        };
        let folder = session.state.open_job(&retry.job)?;
        let state = folder.state()?;
        let mut targets = Vec::new();
        for planned in plans_with_anything_to_restore(group) {
            targets.push(check_retry_target_identity(session, identity, &folder, planned).await?);
        }
        let rejects = read_job_rejects(&folder, &state)?;
        let since = SERVER_START_TIME.of(&state)?;
        Ok(Some(InheritedRejects {
            earlier_job: retry.job.clone(),
            rejects,
            targets,
            since: if retry.is_merge { since } else { None },
        }))
    }

    pub fn save(&self, folder: &JobFolder) -> Result<()> {
        folder.save_retried(&self.rejects)?;
        self.targets.iter().try_for_each(|it| it.marks.save(folder))
    }

    pub fn record_server_start_time(&self, state: &mut State) {
        if let Some(since) = &self.since {
            SERVER_START_TIME.set(state, since);
        }
        if self
            .targets
            .iter()
            .any(|it| !it.tenants_to_activate.is_empty())
        {
            PROVISIONAL.set(state);
        }
    }

    /// Identifies the targets that only inactive tenants can identify, and then lets the new job write. If one of them
    /// is not proven to be that of the earlier job, deletes the new job and fails.
    pub async fn identify_targets_or_delete_job(
        &self,
        session: &Session,
        group: &[ArchivePlan],
        mut claimed: ClaimedJob,
    ) -> Result<ClaimedJob> {
        if !PROVISIONAL.is_in(&claimed.state) {
            return Ok(claimed);
        }
        let Some(first) = group.first() else {
            return Ok(claimed);
        };
        let checked =
            Box::pin(self.activate_to_identify_targets(session, group, &claimed.folder)).await;
        undo::deactivate_borrowed_tenants(session, &first.target.client, &claimed.folder).await?;
        if let Err(error) = checked {
            let ClaimedJob { folder, opened, .. } = claimed;
            drop(opened);
            unwrap_job_folder_arc(folder)?.remove()?;
            return Err(error);
        }
        claimed
            .folder
            .update_state(|state| PROVISIONAL.remove(state))?;
        claimed.state = claimed.folder.state()?;
        Ok(claimed)
    }

    /// Identifies the targets that only inactive tenants can identify, by activating those tenants for a while. Saves
    /// the identity marks in the new job's `folder`.
    async fn activate_to_identify_targets(
        &self,
        session: &Session,
        group: &[ArchivePlan],
        folder: &JobFolder,
    ) -> Result<()> {
        let earlier = session.state.open_job(&self.earlier_job)?;
        let policy = session.context().policy;
        let plans = Vec::from_iter(plans_with_anything_to_restore(group));
        for (planned, target) in plans.into_iter().zip(&self.targets) {
            if target.tenants_to_activate.is_empty() {
                continue;
            }
            let client = &planned.target.client;
            let name = &planned.target.name;
            // With this file, a tenant stays active if an application writes to it meanwhile.
            OwnWritesFile::open(folder, name)?;
            let check = Box::pin(async {
                let (mut marks, refusal) =
                    identify_by_active_tenants(session, &earlier, planned).await?;
                if let Some(refusal) = refusal {
                    return Err(refusal);
                }
                // The running job checks only its active tenants, where a changed witness would stop it.
                let find = || find_changed_witnesses(client, name, &marks);
                let changed = policy.run("check the collection", find).await?;
                marks.witnesses.retain(|it| !changed.contains(it));
                marks.save(folder)
            });
            let scope = TenantScope::new(&policy, folder, client, name);
            scope
                .with_tenants_active(&target.tenants_to_activate, check)
                .await?;
        }
        Ok(())
    }
}

/// Fails if the number of rejected objects that were `found` in the archive is less than `retry` lists, because the job
/// could not send the others and would still succeed.
pub(super) fn require_all_rejects_found(retry: &Retry, found: u64) -> Result<()> {
    let listed = retry.objects.len() as u64;
    if found >= listed {
        return Ok(());
    }
    let what = format!(
        "the archive has only {} of the {} of job {}",
        grouped(found),
        counted(listed, "rejected object"),
        retry.job
    );
    Err(Error::new(Kind::Mismatch, what)
        .with_nothing_written()
        .with_hint("restore the archive again with --merge"))
}
