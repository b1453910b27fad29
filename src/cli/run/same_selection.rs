//! A repeated restore continues its unfinished job, although `--latest` may mean another archive by now.
//!
//! That would be wrong for a job whose collections are gone, and may be wrong for one that has rested for long.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::catalog::split_collection_from_archive_name;
use crate::cli::flags::backups::destination;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::run::request::Connections;
use crate::cli::run::surroundings::{Surroundings, selection_hash};
use crate::cli::run::{Run, unfinished};
use crate::commands::request::{LeftOut, Work};
use crate::commands::{
    self, ChosenArchives, EarlierRestore, RecordedCommand, Session, run_on_blocking_thread,
};
use crate::error::{Error, Kind, Result};
use crate::event::Silent;
use crate::printed;

/// Decides whether `--resume` continues the `earlier` job; otherwise a new one starts. Refuses to guess about an old job.
pub(super) async fn resume_continues_job(
    run: &Run,
    args: &RestoreArgs,
    session: &Session,
    ends: &Connections,
    earlier: &EarlierRestore,
) -> Result<bool> {
    let job = &earlier.job;
    if earlier
        .are_all_targets_gone(session, &ends.servers().main)
        .await?
    {
        run.screen.note(&commands::starting_over_message(job));
        return Ok(false);
    }
    if !unfinished::is_recent(job) {
        let (id, target) = (&job.job, &job.spec.identity.target);
        let message = format!(
            "job {id} is unfinished and restores `{target}`, but was last active over a week ago"
        );
        let hint = format!(
            "to finish it with the archives of that time, run `{}`; to start over with today's, \
             pass --restart in the place of --resume",
            printed::jobs_resume(&id)
        );
        return Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_hint(hint));
    }
    // An archive that was found damaged is chosen again.
    let is_intact = earlier.archives_with_damage_state().all(|it| !it.2);
    if is_intact && args.choice.use_archive.is_empty() {
        commands::refuse_missing_archive(session, job)?;
    }
    Box::pin(mention_newer(run, args, earlier)).await;
    Ok(true)
}

/// Adds to the `error` of a restore that has not found an archive the way on for the job that needs it.
pub(super) fn mention_job_without_archive(run: &Run, error: Error) -> Error {
    match run.jobs() {
        Ok(jobs) => commands::mention_job_without_archive(&jobs, error),
        Err(_) => error,
    }
}

/// The archives of the `earlier` job and what it has left out, if `--resume` continues it. Otherwise it is cancelled, because
/// a new job with other archives would not take its place.
pub(super) async fn archives_of_job(
    run: &Run,
    args: &RestoreArgs,
    session: &Session,
    ends: &Connections,
    earlier: &EarlierRestore,
) -> Result<Option<(ChosenArchives, Vec<LeftOut>)>> {
    if !resume_continues_job(run, args, session, ends, earlier).await? {
        if !session.is_dry_run {
            let quiet = Session {
                reporter: Arc::new(Silent),
                ..session.clone()
            };
            commands::cancel_and_undo_job(&quiet, &ends.servers(), &earlier.job.job, true).await?;
        }
        return Ok(None);
    }
    let paths = Vec::from_iter(earlier.options.iter().map(|it| it.archive.clone()));
    Ok(Some((
        choice_of_job(earlier, &paths),
        earlier.left_out.clone(),
    )))
}

/// What was known about the archives of the `earlier` job when they were chosen. They are now at these `paths`.
pub(super) fn choice_of_job(earlier: &EarlierRestore, paths: &[PathBuf]) -> ChosenArchives {
    let mut chosen = ChosenArchives::default();
    for (path, options) in paths.iter().zip(&earlier.options) {
        chosen.paths.push(path.clone());
        chosen.points.insert(path.clone());
        chosen
            .moved_aliases
            .insert(path.clone(), options.moved_aliases.clone());
        let lost = options.superseded_by.clone();
        chosen
            .superseded
            .extend(lost.map(|why| (path.clone(), why)));
        chosen
            .outdated
            .extend(options.has_later_backup.then(|| path.clone()));
    }
    chosen
}

/// Gives the `earlier` job the archives that are `chosen` today, so that `--restart` finds and replaces it.
pub(super) fn hand_over_to_restart(
    session: &Session,
    earlier: &EarlierRestore,
    chosen: &ChosenArchives,
) -> Result<()> {
    let names = |path: &PathBuf| path.file_name().map(ToOwned::to_owned);
    let has_it = |path: &PathBuf| {
        earlier
            .archives_with_damage_state()
            .any(|it| names(it.0) == names(path))
    };
    if session.is_dry_run
        || chosen.paths.len() != earlier.options.len()
        || chosen.paths.iter().all(has_it)
    {
        return Ok(());
    }
    let mut request = RecordedCommand::load_from_job(&session.state, &earlier.job)?.request;
    commands::apply_use_archive_flag(session, &earlier.job.job, &mut request, &chosen.paths)
}

/// The collection and the time in the name of the archive at `path`. Later times sort last.
fn collection_and_time(path: &Path) -> Option<(&str, &str)> {
    let (collection, rest) = split_collection_from_archive_name(path.file_name()?.to_str()?)?;
    Some((collection, rest.split('.').next()?))
}

/// True if the `earlier` job keeps an archive that is older than the one at `path`. It does not keep a damaged one.
fn keeps_older_archive(earlier: &EarlierRestore, path: &Path) -> bool {
    let Some((collection, time)) = collection_and_time(path) else {
        return false;
    };
    earlier
        .archives_with_damage_state()
        .filter(|(_, _, is_damaged)| !is_damaged)
        .filter_map(|(kept, _, _)| collection_and_time(kept))
        .any(|(kept_collection, kept_time)| kept_collection == collection && kept_time < time)
}

/// Names the newer archives that a new job would take in the place of those of the unfinished one. That job does not
/// depend on them, so a failure is ignored.
async fn mention_newer(run: &Run, args: &RestoreArgs, earlier: &EarlierRestore) {
    let today = choose_silently(run, args, earlier)
        .await
        .unwrap_or_default();
    for path in &today {
        if keeps_older_archive(earlier, path)
            && let Some(name) = path.file_name()
        {
            let note = format!(
                "job {} keeps the archives that it began with; the newer `{}` is not used",
                earlier.job.job,
                name.display()
            );
            run.screen.note(&note);
        }
    }
}

/// The unfinished job that has the selection and the server of this command, if the command says what to do with it.
pub(super) fn unfinished_job(run: &Run, args: &RestoreArgs) -> Result<Option<EarlierRestore>> {
    let is_decided = args.resume.resume || args.resume.restart;
    let Some(selection) = selection_hash(&run.line).filter(|_| is_decided) else {
        return Ok(None);
    };
    let (jobs, server) = (
        run.jobs()?,
        unfinished::server(&run.line, &run.environment)?,
    );
    let mut all = unfinished::unfinished_restores_to(&jobs, &server)?
        .into_iter()
        .rev();
    Ok(all.find_map(|job| {
        let request = RecordedCommand::load_from_job(&jobs, &job).ok()?.request;
        let recorded: Surroundings = serde_json::from_value(request.caller).ok()?;
        let Work::Restore(options) = request.work else {
            return None;
        };
        let earlier = EarlierRestore {
            job,
            options,
            left_out: request.left_out,
            has_access: request.access.is_some(),
        };
        // A damaged archive is chosen again.
        let is_intact = earlier.archives_with_damage_state().all(|it| !it.2);
        (recorded.selection? == selection && is_intact).then_some(earlier)
    }))
}

async fn choose_silently(
    run: &Run,
    args: &RestoreArgs,
    earlier: &EarlierRestore,
) -> Result<Vec<PathBuf>> {
    let from = args.choice.from.as_deref().unwrap_or_default();
    let mut session = run.looking_session()?;
    session.reporter = Arc::new(Silent);
    if !args.choice.is_by_collection() {
        let found = run.find_archives_in(|| Ok(session), &args.files, Some(from));
        return Ok(found.await?.into_iter().map(PathBuf::from).collect());
    }
    let choice = run.choice(&args.files, &args.choice, from).await?;
    let from = destination(from)?;
    let chosen =
        run_on_blocking_thread(move || commands::choose_archives(&session, &from, &choice)).await?;
    let all = chosen.collections.iter().zip(chosen.paths);
    Ok(all
        .filter(|it| earlier.job.spec.identity.collections.contains(it.0))
        .map(|it| it.1)
        .collect())
}
