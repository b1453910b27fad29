//! `--keep-last`: deletes older archives after a backup.
//!
//! Older archives are deleted only with the proof that the new one is intact. If an earlier attempt has made the new
//! archive, its stored bytes are read again. That happens last, for one collection at a time, and only if the plan of the
//! prune deletes something of that collection.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::catalog;
use crate::commands::backup::{counts_as_complete_backup, put_beside_archive};
use crate::commands::request::BackupOptions;
use crate::commands::run::outcomes::Outcomes;
use crate::error::{Error, Kind, Result};
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{PrunePlan, PruneRequest, Scope, plan_prune, prune, record};
use crate::job::JobKind;
use crate::proof::{IntactArchive, announce_check_from_start};
use crate::recorded::{JobList, RunState};
use crate::session::{Session, run_on_blocking_thread};
use crate::storage;

/// Marks every complete archive of a run as repeated, except the first one of each collection, so that retention counts
/// the run once. If the run is the restart of a failed one, all its complete archives are marked, because the earlier
/// run has made the first ones.
pub(super) fn mark_repeated_archives(session: &Session, run: &RunState) -> Result<()> {
    let jobs = JobList::for_run(&session.state, &run.id)?;
    let mut counted = BTreeSet::new();
    for job in run
        .members(&jobs)
        .filter(|job| counts_as_complete_backup(job))
    {
        let is_repeat = !counted.insert(job.collection()) || run.repeats_after.is_some();
        if run.kind == JobKind::Backup && is_repeat {
            put_beside_archive(job, catalog::REPEATED.suffix, run.id.as_str().as_bytes())?;
        }
    }
    Ok(())
}

/// Prunes older archives by each backup's retention policy, in the groups of the new archives that count as
/// complete.
pub(super) async fn apply_retention(
    session: &Session,
    all: &[BackupOptions],
    new: &NewArchives,
    outcomes: &mut Outcomes,
) {
    let mut requests = Vec::<PruneRequest>::new();
    let mut proofs = Vec::new();
    for (name, outcome) in outcomes
        .finished()
        .filter(|(_, outcome)| {
            let archive = outcome.archive.as_ref();
            outcome.exit_code == 0 || archive.is_some_and(|it| new.is_complete(it))
        })
        .filter(|(_, outcome)| {
            !outcome
                .archive
                .as_ref()
                .is_some_and(|it| new.is_outdated(it))
        })
    {
        proofs.extend(outcome.archive.as_ref().and_then(|it| new.take_proof(it)));
        let archive = outcome.archive.as_ref().and_then(|path| path.file_name());
        if let Some(options) = all.iter().find(|it| it.collection.as_str() == name)
            && let (Some(policy), Some(archive)) = (options.retention_policy(), archive)
        {
            let from = &options.destination;
            let archive = archive.to_string_lossy().into_owned();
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

    let mut waiting = Vec::new();
    for request in requests {
        let own = session.clone();
        let asked = request.clone();
        match run_on_blocking_thread(move || plan_prune(&own, &asked, Timestamp::now())).await {
            Ok(mut plan) => {
                if prune_proven_groups(session, &request, &mut plan, &proofs, outcomes).await {
                    waiting.push((request, plan));
                }
            }
            Err(error) => add_failure(session, error, outcomes),
        }
    }

    for (request, mut plan) in waiting {
        for name in &request.groups_of {
            let is_due = plan
                .verdicts
                .iter()
                .any(|it| it.archived.entry.file == *name);
            if !is_due || outcomes.is_interrupted() {
                continue;
            }
            match check_new_archive(session, &request, name).await {
                Ok(proof) => {
                    prune_proven_groups(session, &request, &mut plan, &[proof], outcomes).await;
                }
                Err(error) if matches!(error.kind(), Kind::Difference | Kind::Interrupted) => {
                    add_failure(session, error, outcomes);
                }
                Err(error) => session.emit_note(&format!(
                    "the archives before `{name}` are not pruned, because it cannot be read: {error}"
                )),
            }
        }
    }
}

/// Reads the stored bytes of the archive `name`, which an earlier attempt has made.
async fn check_new_archive(
    session: &Session,
    request: &PruneRequest,
    name: &str,
) -> Result<IntactArchive> {
    let session = session.clone();
    let from = request.from.clone();
    let name = name.to_owned();
    run_on_blocking_thread(move || {
        let storage = storage::open(&from, &session.context().policy)?;
        let archive = record::open_for_check(&storage, &name)?;
        announce_check_from_start(&session, &archive.path());
        record::check_stored_bytes(&archive, || session.stop.check())
    })
    .await
}

/// Carries out the part of `plan` that the `proofs` allow, and leaves the groups that lack a proof in the plan. Returns
/// false after a failure.
async fn prune_proven_groups(
    session: &Session,
    request: &PruneRequest,
    plan: &mut PrunePlan,
    proofs: &[IntactArchive],
    outcomes: &mut Outcomes,
) -> bool {
    let seals = BTreeSet::from_iter(proofs.iter().map(IntactArchive::seal));
    let mut unproven = BTreeSet::from_iter(plan.deleted().map(|it| it.entry.group()));
    for entry in plan.verdicts.iter().map(|it| &it.archived.entry) {
        if seals.contains(entry.seal.as_str()) {
            unproven.remove(&entry.group());
        }
    }
    let proven = plan
        .verdicts
        .extract_if(.., |it| !unproven.contains(&it.archived.entry.group()));
    let verdicts = Vec::from_iter(proven);
    if verdicts.is_empty() && !plan.verdicts.is_empty() {
        return true;
    }
    let leftovers = std::mem::take(&mut plan.leftovers);
    let own = session.clone();
    let request = request.clone();
    let part = PrunePlan {
        verdicts,
        leftovers,
    };
    let pruned = run_on_blocking_thread(move || {
        prune(&own, &request, &part, Timestamp::now()).map(|pruned| (part, pruned))
    });
    match pruned.await {
        Ok(pruned) => outcomes.pruned.push(pruned),
        Err(error) => {
            add_failure(session, error, outcomes);
            return false;
        }
    }
    true
}

fn add_failure(session: &Session, error: Error, outcomes: &mut Outcomes) {
    let error = error.within("cannot delete old archives");
    outcomes.add_job_result(&*session.reporter, "--keep-last", Err(error));
}
