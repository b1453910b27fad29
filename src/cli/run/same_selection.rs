//! Gives a repeated restore the archives of its unfinished job, although `--latest` may mean others by now.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::catalog::split_collection_from_archive_name;
use crate::cli::flags::backups::destination;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::run::request::Connections;
use crate::cli::run::surroundings::{RecordedInvocation, restore_selection_hash};
use crate::cli::run::{CommandContext, unfinished};
use crate::commands::request::LeftOut;
use crate::commands::{self, EarlierRestore, RepeatedRestore};
use crate::error::{Error, Result};
use crate::event::Silent;
use crate::inventory::{self, ChosenArchives};
use crate::session::{Session, run_on_blocking_thread};

/// Lets `col restore --all --resume` continue its `earlier` job. If that job cannot continue, sets up `session` to
/// restart it.
pub(super) async fn continue_or_restart_job(
    run: &CommandContext,
    args: &RestoreArgs,
    session: &mut Session,
    ends: &Connections,
    earlier: &EarlierRestore,
) -> Result<()> {
    let repeated = RepeatedRestore {
        earlier,
        has_replacements: !args.choice.use_archive.is_empty(),
        connect: &|| ends.servers(),
        note: &|note| run.screen.note(note),
    };
    if repeated.continue_or_restart(session).await? {
        Box::pin(mention_unused_newer_archives(run, args, earlier)).await;
    }
    Ok(())
}

/// Adds to the `error` about a missing archive how to proceed with the unfinished job that needs the archive.
pub(super) fn mention_job_without_archive(run: &CommandContext, error: Error) -> Error {
    match run.read_only_state_dir() {
        Ok(jobs) => commands::mention_job_without_archive(&jobs, error),
        Err(_) => error,
    }
}

/// The archives that the `earlier` restore job has chosen, and the collections that it has left out. `None` if this
/// command does not continue that job.
pub(super) async fn archives_of_resumed_job(
    run: &CommandContext,
    args: &RestoreArgs,
    session: &Session,
    ends: &Connections,
    earlier: &EarlierRestore,
) -> Result<Option<(ChosenArchives, Vec<LeftOut>)>> {
    let repeated = RepeatedRestore {
        earlier,
        has_replacements: !args.choice.use_archive.is_empty(),
        connect: &|| ends.servers(),
        note: &|note| run.screen.note(note),
    };
    if !repeated.continue_or_cancel(session).await? {
        return Ok(None);
    }
    Box::pin(mention_unused_newer_archives(run, args, earlier)).await;
    let paths = Vec::from_iter(earlier.options.iter().map(|it| it.archive.clone()));
    Ok(Some((
        recorded_archive_choice(earlier, &paths),
        earlier.left_out.clone(),
    )))
}

/// What was known about the archives of the `earlier` job when they were chosen. They are now at these `paths`.
pub(super) fn recorded_archive_choice(
    earlier: &EarlierRestore,
    paths: &[PathBuf],
) -> ChosenArchives {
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
        let doubt = options.doubtful_source.clone();
        chosen
            .doubtful_sources
            .extend(doubt.map(|why| (path.clone(), why)));
        chosen
            .outdated
            .extend(options.has_later_backup.then(|| path.clone()));
    }
    chosen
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
        .archives()
        .filter(|kept| !kept.is_damaged)
        .filter_map(|kept| collection_and_time(kept.path))
        .any(|(kept_collection, kept_time)| kept_collection == collection && kept_time < time)
}

/// Names the newer archives that a new job would take in the place of those of the unfinished one. That job does not
/// depend on them, so a failure is ignored.
async fn mention_unused_newer_archives(
    run: &CommandContext,
    args: &RestoreArgs,
    earlier: &EarlierRestore,
) {
    let today = choose_archives_silently(run, args, earlier)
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

/// Finds the unfinished restore job that chose its archives with the same arguments as this command, on the same
/// server. `None` without `--resume` or `--restart`.
pub(super) fn find_matching_unfinished_restore(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<Option<EarlierRestore>> {
    let is_decided = args.resume.resume || args.resume.restart;
    if !is_decided {
        return Ok(None);
    }
    let Some(selection) = restore_selection_hash(&run.line) else {
        return Ok(None);
    };
    let jobs = run.read_only_state_dir()?;
    let server = unfinished::configured_server_address(&run.line, &run.environment)?;
    commands::find_restore_by_selection(&jobs, &selection, &server, |caller| {
        serde_json::from_value::<RecordedInvocation>(caller)
            .ok()?
            .selection
    })
}

async fn choose_archives_silently(
    run: &CommandContext,
    args: &RestoreArgs,
    earlier: &EarlierRestore,
) -> Result<Vec<PathBuf>> {
    let from = args.choice.from.as_deref().unwrap_or_default();
    let mut session = run.read_only_session()?;
    session.reporter = Arc::new(Silent);
    if !args.choice.selects_by_collection_name() {
        let found = run.find_archives_with_lazy_session(|| Ok(session), &args.files, Some(from));
        let (paths, _) = found.await?;
        return Ok(paths.into_iter().map(PathBuf::from).collect());
    }
    let choice = run.archive_choice(&args.files, &args.choice, from).await?;
    let from = destination(from)?;
    let chosen =
        run_on_blocking_thread(move || inventory::choose_archives(&session, &from, &choice))
            .await?;
    let all = chosen.collections.iter().zip(chosen.paths);
    Ok(all
        .filter(|&(name, _)| earlier.job.spec.identity.collections.contains(name))
        .map(|(_, path)| path)
        .collect())
}
