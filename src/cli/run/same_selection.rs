//! A repeated restore continues its unfinished job, although `--latest` may mean another archive by now.

use std::path::PathBuf;
use std::sync::Arc;

use crate::cli::flags::backups::destination;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::run::surroundings::{Surroundings, selection_of};
use crate::cli::run::{Run, unfinished};
use crate::commands::request::{LeftOut, Work};
use crate::commands::{self, ChosenArchives, EarlierRestore, Recorded, apart};
use crate::error::Result;
use crate::event::{Event, Reporter as _, Silent};

/// The archives of the unfinished job that has the selection and the server of this command, and what it has left out.
pub(super) fn archives_of_job(
    run: &Run,
    args: &RestoreArgs,
) -> Result<Option<(ChosenArchives, Vec<LeftOut>)>> {
    let Some(earlier) = unfinished_job(run, args)? else {
        return Ok(None);
    };
    let mut chosen = ChosenArchives::default();
    for options in &earlier.options {
        chosen.paths.push(options.archive.clone());
        chosen
            .moved_aliases
            .insert(options.archive.clone(), options.moved_aliases.clone());
    }
    Ok(Some((chosen, earlier.left_out)))
}

/// Names the archives that a new job would take in the place of those of the unfinished one. That job does not depend on
/// them, so a failure is ignored.
pub(super) async fn mention_newer(run: &Run, args: &RestoreArgs) {
    let Ok(Some(earlier)) = unfinished_job(run, args) else {
        return;
    };
    let today = choose_silently(run, args, &earlier)
        .await
        .unwrap_or_default();
    for name in today.iter().filter_map(|it| it.file_name()) {
        if earlier.archives().all(|it| it.0.file_name() != Some(name)) {
            let note = format!(
                "job {} keeps the archives that it began with; the newer `{}` is not used",
                earlier.job.job,
                name.display()
            );
            run.screen.event(&Event::Note(&note));
        }
    }
}

fn unfinished_job(run: &Run, args: &RestoreArgs) -> Result<Option<EarlierRestore>> {
    let Some(selection) = selection_of(&run.line).filter(|_| args.resume.resume) else {
        return Ok(None);
    };
    let (jobs, server) = (
        run.jobs()?,
        unfinished::server(&run.line, &run.environment)?,
    );
    let mut all = unfinished::restores_to(&jobs, &server)?.into_iter().rev();
    Ok(all.find_map(|job| {
        let request = Recorded::of_job(&jobs, &job).ok()?.request;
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
        let is_intact = earlier.archives().all(|it| !it.2);
        (recorded.selection? == selection && is_intact).then_some(earlier)
    }))
}

async fn choose_silently(
    run: &Run,
    args: &RestoreArgs,
    earlier: &EarlierRestore,
) -> Result<Vec<PathBuf>> {
    let from = args.choice.from.as_deref().unwrap_or_default();
    if !args.choice.is_by_collection() {
        let found = run.find_archives(&args.files, Some(from)).await?;
        return Ok(found.into_iter().map(PathBuf::from).collect());
    }
    let choice = run.choice(&args.files, &args.choice, from).await?;
    let (mut session, from) = (run.looking_session()?, destination(from)?);
    session.reporter = Arc::new(Silent);
    let chosen = apart(move || commands::choose_archives(&session, &from, &choice)).await?;
    let all = chosen.collections.iter().zip(chosen.paths);
    Ok(all
        .filter(|it| earlier.job.spec.identity.collections.contains(it.0))
        .map(|it| it.1)
        .collect())
}
