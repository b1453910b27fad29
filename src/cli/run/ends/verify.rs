//! `col verify`: checks archives, compares one with its collection, or saves what is intact of it.

use std::path::Path;

use super::diff;
use crate::api::Outcomes;
use crate::cli::exit::ExitCode;
use crate::cli::flags::compare::VerifyArgs;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::commands::{self, Outcome};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::event::Plan;

pub(in crate::cli::run) async fn verify(
    run: &CommandContext,
    args: &VerifyArgs,
) -> Result<CommandOutcome> {
    if args.files == ["-"] {
        return run
            .with_stdin_archive(async |file| verify_all(run, args, &[file]).await)
            .await;
    }
    let files = run.find_archives(&args.files, args.from.as_deref()).await?;
    verify_all(run, args, &files).await
}

async fn verify_all(
    run: &CommandContext,
    args: &VerifyArgs,
    files: &[String],
) -> Result<CommandOutcome> {
    let mut all = Outcomes::default();
    for file in files {
        let outcome = verify_one(run, args, file).await;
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

async fn verify_one(run: &CommandContext, args: &VerifyArgs, file: &str) -> Result<ExitCode> {
    let path = Path::new(file);
    if args.reseal {
        let sealed = commands::reseal(path).await?;
        run.screen.note(&format!(
            "new checksums are written for {}",
            counted(sealed.object_count, "object")
        ));
    }

    let salvaged = match &args.salvage {
        Some(folder) => Some(commands::salvage(path, folder).await?),
        None => None,
    };
    let path = salvaged
        .as_ref()
        .map_or(path, |salvaged| salvaged.path.as_path());

    let verdict = commands::verify(path)?;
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
