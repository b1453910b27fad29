//! Keeps roles and users from getting lost unnoticed: in a restore that leaves them out, and in the backups after it.
//!
//! `catalog` has the marks that keep the last backup of lost roles and users from being pruned. This module sets those
//! marks, and builds the commands that bring the roles and users back.

use std::path::Path;

use crate::archive::Archive;
use crate::catalog::{AccessSummary, RunRecord};
use crate::commands::access::stored;
use crate::error::Result;
use crate::inventory::describe_run_briefly;
use crate::inventory::runs::Runs;
use crate::model::AccessRules;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::storage::Storage;

/// The flags with which a restore also brings back the roles and users of `run`. The list is empty if the run has saved
/// none.
pub(in crate::commands) fn flags_to_restore_access(
    run: &RunRecord,
    storage: &dyn Storage,
) -> Vec<Flag> {
    let summary = stored::access_summary_of_run(run, storage);
    if summary.as_ref().is_some_and(AccessSummary::is_empty) {
        return Vec::new();
    }
    let mut flags = vec![Flag::WithAccess];
    if summary.is_none_or(|it| it.users > 0) {
        // A restore refuses the file of an earlier recovery, so the name is one that is still free.
        let later = (2..100).map(|nth| format!("keys-{}-{nth}.json", run.id));
        let mut names = [format!("keys-{}.json", run.id)].into_iter().chain(later);
        let free = names.find(|it| !Path::new(it).exists());
        flags.push(free.map_or(Flag::Open("new-keys-to", "FILE"), Flag::NewKeysTo));
    }
    flags
}

/// The command that adds the roles and users of `run` to the server, and no collection, tenant or alias. `flags` are
/// `--with-access` and, if needed, `--new-keys-to`.
pub(in crate::commands) fn access_restore_command(
    run: &RunRecord,
    storage: &dyn Storage,
    flags: Vec<Flag>,
) -> PrintedCommand {
    PrintedCommand::new(Verb::Restore)
        .with([
            Flag::From(printed::absolute(&storage.path(""))),
            Flag::Run(run.id.clone()),
            Flag::Exclude("*".to_owned()),
        ])
        .with(flags)
}

/// The command that adds the roles and users which a restore of these `archives` without `--with-access` leaves out;
/// `None` if their backup has none. `new_keys_to` is the file for new keys, if the user has named one. Does blocking
/// I/O.
pub(crate) fn command_adding_omitted_access(
    session: &Session,
    archives: &[Archive],
    new_keys_to: Option<&Path>,
) -> Result<Option<PrintedCommand>> {
    let Some(run) = stored::find_run_with_rules(session, archives)? else {
        return Ok(None);
    };
    let storage = &**stored::newest_archive(archives)?.place().0;
    let mut flags = flags_to_restore_access(&run, storage);
    if flags.is_empty() {
        return Ok(None);
    }
    if let Some(path) = new_keys_to {
        flags = vec![Flag::WithAccess, Flag::NewKeysTo(printed::absolute(path))];
    }
    Ok(Some(access_restore_command(&run, storage, flags)))
}

/// True if a server that now has the `present` roles and users has lost those that the backup `run` has `saved`.
///
/// `saved` is `None` if the run's roles and users cannot be read. They then count as lost if the server has none at all,
/// and stay so until somebody accepts that, because nothing can show that they are back.
pub(in crate::commands) fn has_server_lost_access(
    run: &RunRecord,
    saved: Option<&AccessSummary>,
    present: &AccessRules,
) -> bool {
    match saved {
        Some(saved) => saved.has_vanished_from(present),
        None => run.has_vanished_access() || AccessSummary::of(present).is_empty(),
    }
}

/// The sentence which says that the server has lost what `run` has `saved`. `present` is `None` if the
/// server's rules cannot be read.
pub(in crate::commands) fn describe_access_loss(
    run: &RunRecord,
    saved: Option<&AccessSummary>,
    present: Option<&AccessRules>,
) -> String {
    let run = describe_run_briefly(run);
    match saved {
        Some(saved) => {
            let part = present.and_then(|it| saved.vanished_part(it));
            let part = part.unwrap_or("roles or all users");
            format!("all {part} have vanished from the server: {run} has {saved}")
        }
        None => format!(
            "all roles and users may have vanished: the server was found without any, and those \
             of {run} are encrypted or damaged, so they cannot be compared"
        ),
    }
}

/// The sentence which says that the roles and users of `run` cannot be read, and so were not compared with the server's.
pub(in crate::commands) fn describe_unreadable_access(run: &RunRecord) -> String {
    format!(
        "the roles and users of {} are encrypted or damaged, and were not compared with the server",
        describe_run_briefly(run)
    )
}

/// The run among `runs` whose roles may have vanished unnoticed before the run `last`. Releases up to 0.2.0 took a
/// built-in role for a custom one, and so marked no run when only that role was left.
pub(in crate::commands) fn run_with_overlooked_roles<'a>(
    runs: &'a [RunRecord],
    last: &RunRecord,
    storage: &dyn Storage,
) -> Option<&'a RunRecord> {
    let has_no_roles = |run: &RunRecord| {
        let summary = run.access.as_ref();
        summary.is_some_and(AccessSummary::counts_only_built_in_role)
    };
    if !has_no_roles(last) {
        return None;
    }
    let place = runs.iter().position(|it| it.id == last.id)?;
    let earlier = runs[..place].iter().rfind(|run| {
        run.cluster == last.cluster && run.has_restorable_access() && !has_no_roles(run)
    })?;
    let summary = stored::access_summary_of_run(earlier, storage)?;
    (summary.roles > 0).then_some(earlier)
}

/// Compares the `present` roles and users, which the run `current` is about to save, with those of the earlier runs of
/// its cluster. Marks the last run if all of its roles or users have vanished, and warns of each such run until they
/// are back or the user accepts the loss.
pub(in crate::commands) fn mark_and_warn_lost_access(
    session: &Session,
    storage: &dyn Storage,
    current: &RunRecord,
    present: &AccessRules,
) -> Result<()> {
    let Runs(mut runs) = Runs::read(session, storage, Some(&current.cluster))?;
    runs.retain(|it| it.id != current.id && it.has_attachments());
    let last = runs.iter().rfind(|it| it.has_restorable_access());
    let overlooked = last.and_then(|it| run_with_overlooked_roles(&runs, it, storage));
    for run in &runs {
        let is_marked = run.has_vanished_access();
        let is_last = last.iter().chain(&overlooked).any(|it| it.id == run.id);
        if !is_marked && (!is_last || run.is_access_settled()) {
            continue;
        }
        let saved = stored::access_summary_of_run(run, storage);
        if !has_server_lost_access(run, saved.as_ref(), present) {
            if is_marked {
                run.mark_access_settled(storage)?;
            } else if saved.is_none() {
                session.warn(&describe_unreadable_access(run));
            }
            continue;
        }
        if !is_marked {
            run.mark_access_vanished(storage)?;
        }
        session.warn(&format!(
            "{}; `{}` prints the command that brings them back, and the archives of that run are \
             kept until then, or until you run `{}`",
            describe_access_loss(run, saved.as_ref(), Some(present)),
            PrintedCommand::new(Verb::Status),
            run.accept_loss_command(storage)
        ));
    }
    Ok(())
}
