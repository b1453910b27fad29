//! `col verify`: checks archives, compares one with its collection, or saves what is intact of it.

use std::path::Path;

use super::diff;
use crate::api::Outcomes;
use crate::catalog::LossCause;
use crate::cli::exit::ExitCode;
use crate::cli::flags::backups::destination;
use crate::cli::flags::compare::VerifyArgs;
use crate::cli::flags::restore::is_latest;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::inventory::{OlderCopy, StandIns};
use crate::printed::{PrintedCommand, Verb};
use crate::session::Outcome;
use crate::{inventory, session};

pub(in crate::cli::run) async fn verify(
    run: &CommandContext,
    args: &VerifyArgs,
) -> Result<CommandOutcome> {
    if args.files == ["-"] {
        return run
            .with_stdin_archive(async |file| {
                verify_all(
                    run,
                    args,
                    &[file],
                    &StandIns::default(),
                    Outcomes::default(),
                )
                .await
            })
            .await;
    }
    if args.files.is_empty()
        && let Some(from) = &args.from
    {
        return Box::pin(verify_newest(run, args, from)).await;
    }
    let found = run.find_archives_and_stand_ins(&args.files, args.from.as_deref());
    match found.await {
        Ok((files, stand_ins)) => {
            let files = without_pruned_archives(run, files).await?;
            verify_all(run, args, &files, &stand_ins, Outcomes::default()).await
        }
        Err(error) => Err(Box::pin(explain_failed_search(run, args, error)).await?),
    }
}

/// Checks the newest archive of each collection at `from`.
async fn verify_newest(
    run: &CommandContext,
    args: &VerifyArgs,
    from: &str,
) -> Result<CommandOutcome> {
    let session = run.session_for_archive_selection()?;
    let from = destination(from)?;
    let newest =
        session::run_on_blocking_thread(move || inventory::find_newest_archives(&session, &from))
            .await?;
    let mut all = Outcomes::default();
    for (collection, error) in newest.failures {
        all.add_job_result(&*run.screen, &collection, Err::<Outcome, _>(error));
    }
    let files = Vec::from_iter(newest.paths.iter().map(|it| it.display().to_string()));
    verify_all(run, args, &files, &newest.stand_ins, all).await
}

/// Leaves out of several `files` the remains of pruned archives, which a pattern also matches. If nothing else is left,
/// all stay, because a check of nothing must not succeed.
async fn without_pruned_archives(run: &CommandContext, files: Vec<String>) -> Result<Vec<String>> {
    if files.len() < 2 {
        return Ok(files);
    }
    let (pruned, others): (Vec<String>, Vec<String>) = session::run_on_blocking_thread(move || {
        let is_pruned = |file: &String| inventory::is_pruned_archive(Path::new(file));
        Ok(files.into_iter().partition(is_pruned))
    })
    .await?;
    if others.is_empty() {
        return Ok(pruned);
    }
    if !pruned.is_empty() {
        let archives = counted(pruned.len() as u64, "archive");
        run.screen.note(&format!(
            "skipped: {archives} that a prune has marked as deleted"
        ));
    }
    Ok(others)
}

/// Returns the `error` of the search for the archives, or a failed check if `latest` means one that is lost.
async fn explain_failed_search(
    run: &CommandContext,
    args: &VerifyArgs,
    error: Error,
) -> Result<Error> {
    let Some(from) = &args.from else {
        return Ok(error);
    };
    if error.kind() != Kind::NotFound || !args.files.iter().all(|it| is_latest(it)) {
        return Ok(error);
    }
    let words = args.files.iter();
    let names = words.filter_map(|it| it.strip_prefix("latest:"));
    let names = Vec::from_iter(names.map(str::to_owned));
    let session = run.session_for_archive_selection()?;
    let from = destination(from)?;
    session::run_on_blocking_thread(move || {
        Ok(inventory::as_loss_of_last_archive(
            &session, &from, &names, error,
        ))
    })
    .await
}

/// Checks the `files`, and adds their results to those in `all`.
async fn verify_all(
    run: &CommandContext,
    args: &VerifyArgs,
    files: &[String],
    stand_ins: &StandIns,
    mut all: Outcomes,
) -> Result<CommandOutcome> {
    for file in files {
        let outcome = match stand_ins.older_copies.get(Path::new(file)) {
            Some(older) => Err(lost_newest_archive_error(older, file)),
            None => verify_one(run, args, file).await,
        };
        let outcome = outcome.map(|code| Outcome {
            exit_code: code.0,
            ..Outcome::default()
        });
        all.add_job_result(&*run.screen, file, outcome);
        if all.is_interrupted() {
            break;
        }
    }
    Ok(all.into())
}

/// The error for `latest` if the newest archive is lost, so that the word would mean the `older` one at `path`.
fn lost_newest_archive_error(older: &OlderCopy, path: &str) -> Error {
    let name = &older.taken.collection;
    let (message, repair) = if older.cause == LossCause::Incomplete {
        (
            format!("the newest archive of `{name}` is not used: {older}"),
            "",
        )
    } else {
        (
            format!("the newest archive of `{name}` is lost: {older}"),
            "put an intact copy in its place and verify it by its path, or ",
        )
    };
    Error::new(Kind::Difference, message).with_hint(format!(
        "{repair}back `{name}` up again; to check the older archive, run `{}`",
        PrintedCommand::of(Verb::Verify, path)
    ))
}

async fn verify_one(run: &CommandContext, args: &VerifyArgs, file: &str) -> Result<ExitCode> {
    let path = Path::new(file);
    if args.reseal {
        let sealed = crate::compare::verify::archive::reseal(path).await?;
        run.screen.note(&format!(
            "new checksums are written for {}",
            counted(sealed.object_count, "object")
        ));
    }

    let salvaged = match &args.salvage {
        Some(folder) => Some(crate::compare::verify::archive::salvage(path, folder).await?),
        None => None,
    };
    let path = salvaged
        .as_ref()
        .map_or(path, |salvaged| salvaged.path.as_path());

    let verdict = crate::compare::verify::archive::verify(path)?;
    for warning in &verdict.warnings {
        run.screen.warn(warning);
    }
    let (word, code) = match (verdict.is_whole, verdict.lost) {
        (true, _) => ("complete", ExitCode::DONE),
        (false, 0) => ("cannot be checked completely", ExitCode::INCOMPLETE),
        (false, _) => ("incomplete", ExitCode::DIFFERENCE),
    };

    let mut shown = Plan::new("verification");
    shown
        .field("archive", path.display())
        .number("objects", verdict.object_count)
        .number("missing objects", verdict.lost);
    if run.line.output.verbose > 0 {
        shown.words("checked frames", grouped(verdict.frames));
    }
    shown
        .member("checked_blocks", verdict.frames)
        .field("digest", verdict.digest)
        .field("verdict", word)
        .member("is_complete", verdict.is_whole);
    if let Some(salvaged) = &salvaged {
        shown.number("unchecked objects", salvaged.unchecked);
    }
    run.print_plan("verification", &shown)?;

    if let Some(salvaged) = salvaged {
        return Ok(match salvaged.lost {
            Some(0) => code,
            _ => ExitCode::INCOMPLETE,
        });
    }
    match &args.live {
        Some(name) => diff::verify_live(run, args, path, name.as_deref()).await,
        None => Ok(code),
    }
}
