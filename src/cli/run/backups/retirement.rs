//! `backups prune --retire`: deletes the archives of collections, which are then no longer expected at the destination.

use std::sync::Arc;

use crate::cli::flags::backups::BackupsPruneArgs;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::error::Result;
use crate::event::Silent;
use crate::inventory::{PruneRequest, Retirement};
use crate::session::{Session, run_on_blocking_thread};

/// Retires the collections of the `request`. `prune` plans and deletes the archives of those that have any.
pub(super) async fn retire_collections(
    run: &CommandContext,
    session: &Session,
    args: &BackupsPruneArgs,
    request: PruneRequest,
    prune: impl AsyncFnOnce(PruneRequest) -> Result<CommandOutcome>,
) -> Result<CommandOutcome> {
    // The prune prints the warnings about the destination.
    let mut silent = session.clone();
    silent.reporter = Arc::new(Silent);
    let (traced, archived) = split_by_archives(&silent, &request).await?;

    if !archived.is_empty() {
        let mut request = request.clone();
        request.scope.collections = archived;
        prune(request).await?;
    }
    if !args.deletion.dry_run {
        // The destination is read again, because the prune may have deleted records of runs.
        let forget =
            move || Retirement::read(&silent, &request)?.forget(&request.scope.collections);
        run_on_blocking_thread(forget).await?;
    }

    let verb = if args.deletion.dry_run {
        "would no longer be"
    } else {
        "is no longer"
    };
    for word in traced {
        run.screen
            .note(&format!("`{word}` has no archive, and {verb} expected"));
    }
    Ok(CommandOutcome::default())
}

/// Divides the names of the `request` into those of which only traces are left, and those that the prune must handle.
async fn split_by_archives(
    session: &Session,
    request: &PruneRequest,
) -> Result<(Vec<String>, Vec<String>)> {
    let session = session.clone();
    let request = request.clone();
    run_on_blocking_thread(move || {
        let retirement = Retirement::read(&session, &request)?;
        let words = request.scope.collections.into_iter();
        Ok(words.partition(|it| retirement.has_only_traces(it)))
    })
    .await
}
