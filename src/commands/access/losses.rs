//! Keeps roles and users from getting lost unnoticed: in a restore that leaves them out, and in the backups after it.
//!
//! `catalog` has the marks that keep their last record. This module sets them, and builds the commands that bring the
//! roles and users back.

use crate::archive::Archive;
use crate::catalog::{AccessSummary, RunRecord};
use crate::commands::access::stored;
use crate::commands::inventory::describe;
use crate::commands::inventory::points::restore_of_archive;
use crate::commands::inventory::runs::Runs;
use crate::commands::session::Session;
use crate::error::Result;
use crate::model::AccessRules;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::storage::Storage;

/// The flags with which a restore also brings the roles and users of `run`; none if it has none.
pub(in crate::commands) fn restoring_flags(run: &RunRecord, storage: &dyn Storage) -> Vec<Flag> {
    let summary = stored::summary(run, storage);
    if summary.as_ref().is_some_and(AccessSummary::is_empty) {
        return Vec::new();
    }
    let mut flags = vec![Flag::WithAccess];
    if summary.is_none_or(|it| it.users > 0) {
        // A restore refuses the file of an earlier recovery, so each run has a name of its own.
        flags.push(Flag::NewKeysTo(format!("keys-{}.json", run.id)));
    }
    flags
}

/// The command that accepts the loss of the roles and users of `run`.
pub(in crate::commands) fn accept_loss_command(
    run: &RunRecord,
    storage: &dyn Storage,
) -> PrintedCommand {
    let from = printed::absolute(&storage.path(""));
    PrintedCommand::new(Verb::Prune).with([Flag::From(from), Flag::AcceptLoss(run.id.clone())])
}

/// For a restore of everything without `--with-access`: the warning that it leaves roles and users out, if the backup has any.
/// Blocks.
pub(crate) fn warning_of_omission(
    session: &Session,
    archives: &[Archive],
) -> Result<Option<String>> {
    let Some(run) = stored::run_of_archives(session, archives)? else {
        return Ok(None);
    };
    let newest = stored::newest_of(archives)?;
    let flags = restoring_flags(&run, &**newest.place().0);
    if flags.is_empty() {
        return Ok(None);
    }
    let restore = restore_of_archive(newest, &newest.path())
        .with([Flag::Merge, Flag::SkipData])
        .with(flags);
    Ok(Some(format!(
        "the backup also has roles and users, which a restore without --with-access leaves out; to add them afterwards, run \
         `{restore}`"
    )))
}

/// Compares the `present` rules, which the run `current` is about to save, with those of the earlier runs of its cluster.
/// Marks the last run if all of its roles and users have vanished, and warns of each such run until its loss is settled.
pub(in crate::commands) fn watch_earlier_runs(
    session: &Session,
    storage: &dyn Storage,
    current: &RunRecord,
    present: &AccessRules,
) -> Result<()> {
    let Runs(mut runs) = Runs::read(session, storage, Some(&current.cluster))?;
    runs.retain(|it| it.id != current.id && it.has_attachments());
    // Only an archive leads a restore to the roles and users of its run.
    let last = runs
        .iter()
        .rposition(|it| it.collections.iter().any(|it| it.archive.is_some()));
    for (place, run) in runs.iter().enumerate() {
        let is_marked = run.has_vanished_access();
        if !is_marked && (Some(place) != last || run.is_access_settled()) {
            continue;
        }
        let Some(saved) = stored::summary(run, storage) else {
            continue;
        };
        if !saved.has_vanished_from(present) {
            if is_marked {
                run.mark_access_settled(storage)?;
            }
            continue;
        }
        if !is_marked {
            run.mark_access_vanished(storage)?;
        }
        session.warn(&format!(
            "all roles and users have vanished from the server: {} has {saved}; `elysiactl status` prints the command that brings \
             them back, and the archives of that run are kept until then, or until you run `{}`",
            describe(run),
            accept_loss_command(run, storage)
        ));
    }
    Ok(())
}
