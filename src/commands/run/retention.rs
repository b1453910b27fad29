//! `--keep-last`: deletes older archives after a backup.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::catalog;
use crate::commands::backup::put_beside_archive;
use crate::commands::inventory::{
    PrunePlan, PruneRequest, PrunedArchives, Scope, plan_prune, prune,
};
use crate::commands::request::BackupOptions;
use crate::commands::run::outcomes::Outcomes;
use crate::commands::run::state::RunState;
use crate::commands::session::{Session, run_on_blocking_thread};
use crate::error::Result;
use crate::job::JobKind;

/// Marks every complete archive of a run as repeated, except the first one of each collection, so that retention counts
/// the run once. If the run is the restart of a failed one, all its complete archives are marked, because the earlier
/// run has made the first ones.
pub(super) fn mark_repeated_archives(session: &Session, run: &RunState) -> Result<()> {
    let (jobs, mut counted) = (
        session.state.candidate_jobs_for_run(&run.id)?,
        BTreeSet::new(),
    );
    for job in run.members(&jobs).filter(|job| job.exit_code == Some(0)) {
        let is_repeat = !counted.insert(job.collection()) || run.repeats_after.is_some();
        if run.kind == JobKind::Backup && is_repeat {
            put_beside_archive(job, catalog::REPEATED_SUFFIX, run.id.as_str().as_bytes())?;
        }
    }
    Ok(())
}

/// Prunes older archives by each backup's retention policy, in the groups of the new archives whose backups have ended
/// with exit code 0.
pub(super) async fn apply_retention(
    session: &Session,
    all: &[BackupOptions],
    outcomes: &mut Outcomes,
) {
    let mut requests: Vec<PruneRequest> = Vec::new();
    for (name, outcome) in outcomes
        .finished()
        .filter(|(_, outcome)| outcome.exit_code == 0)
    {
        let archive = outcome.archive.as_ref().and_then(|path| path.file_name());
        if let Some(options) = all.iter().find(|it| it.collection.as_str() == name)
            && let (Some(policy), Some(archive)) = (options.retention_policy(), archive)
        {
            let (from, archive) = (&options.destination, archive.to_string_lossy().into_owned());
            match requests
                .iter_mut()
                .find(|it| it.from == *from && it.policy == policy)
            {
                Some(request) => request.groups_of.push(archive),
                None => requests.push(PruneRequest {
                    from: from.clone(),
                    scope: Scope::default(),
                    groups_of: vec![archive],
                    policy,
                }),
            }
        }
    }
    for request in requests {
        match plan_and_prune(session.clone(), request).await {
            Ok(pruned) => outcomes.pruned.push(pruned),
            Err(error) => {
                let error = error.within("cannot delete old archives");
                outcomes.add_job_result(&*session.reporter, "--keep-last", Err(error));
            }
        }
    }
}

async fn plan_and_prune(
    session: Session,
    request: PruneRequest,
) -> Result<(PrunePlan, PrunedArchives)> {
    run_on_blocking_thread(move || {
        let plan = plan_prune(&session, &request, Timestamp::now())?;
        let pruned = prune(&session, &request, &plan, Timestamp::now())?;
        Ok((plan, pruned))
    })
    .await
}
