//! Handles a damaged archive in a restore: marks the archive, and lets the job continue with an older archive of its
//! collection.
//!
//! Every archive is checked before its collection is created. So a job can take another archive for a collection whose
//! check has failed, and keep what it has done for the others.

use std::path::{Path, PathBuf};

use crate::commands::driver::Driver;
use crate::commands::request::{Request, RestoreOptions, Work};
use crate::commands::restore::RestoreOperation;
use crate::commands::restore::group::Group;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Restart, Result};
use crate::inventory::{
    OlderArchive, format_to_minute, next_older_archive, read_marks, record,
    substitute_user_chosen_archives,
};
use crate::job::{Identity, JobId};
use crate::journal::{JobFolder, StateDir};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::recorded::{RecordedJob, unfinished};
use crate::session::{Session, Unfinished};

/// True if an unfinished restore has found an archive damaged, and so needs another one.
pub(crate) fn any_job_awaits_other_archive(state: &StateDir) -> bool {
    !unfinished::awaiting_other_archive(state).is_empty()
}

/// Stores a new identity and new `archives` in the job's state, and frees its old archives for `backups prune`.
fn replace_job_archives(folder: &JobFolder, identity: Identity, archives: &[&Path]) -> Result<()> {
    let old = folder.state()?;
    folder.update_state(|state| {
        state.spec.identity = identity;
        state.archives = archives.iter().map(|it| it.display().to_string()).collect();
    })?;
    // A failure is ignored: a remaining mark keeps the archives for some days and does no other harm.
    let _ = read_marks::remove_read_marks(&old.spec.identity, old.archives.iter().map(Path::new));
    Ok(())
}

/// Carries out `jobs resume --use-archive`: puts the `replacements` into the request and the identity of the unfinished
/// restore `id`.
pub(crate) fn apply_use_archive_flag(
    session: &Session,
    id: &JobId,
    request: &mut Request,
    replacements: &[PathBuf],
) -> Result<()> {
    let all = match &mut request.work {
        Work::Restore(all) if all.iter().all(|it| it.retry.is_none()) => all,
        _ => {
            let message =
                format!("job {id} is not a restore of archives; --use-archive does not apply");
            return Err(Error::new(Kind::Usage, message));
        }
    };
    let archives = all.iter_mut().map(|it| &mut it.archive).collect();
    substitute_user_chosen_archives(session, archives, replacements)?;
    for request in all.iter_mut() {
        if replacements.contains(&request.archive) {
            request.is_restore_point = true;
            request.superseded_by = None;
            request.doubtful_source = None;
        }
    }
    let folder = session.state.open_job(id)?;
    let job = folder.state()?;
    let mut identity = Group::open_archives(session, all)?.identity;
    if !RecordedJob::of(&job).shares_intact_archives_with(&identity) {
        if session.unfinished != Unfinished::Restart {
            let message =
                format!("job {id} may have written objects of the archive that is to be replaced");
            return Err(Error::new(Kind::Mismatch, message)
                .with_kept("nothing was changed")
                .with_restart_hint(Restart::pass_to("start over with the other archive")));
        }
        // The identity keeps the old checksums, so that the job can only be restarted and not continued.
        identity.archive_hash = job.spec.identity.archive_hash;
    }
    let archives: Vec<&Path> = all.iter().map(|it| it.archive.as_path()).collect();
    replace_job_archives(&folder, identity, &archives)?;
    request.save(request.work.clone(), |name, bytes| {
        folder.save_file(name, bytes)
    })
}

impl RestoreOperation<'_> {
    /// The identity of the job that restores the archives of `all` these requests.
    pub(in crate::commands) fn job_identity_for_archives(
        session: &Session,
        all: &[RestoreOptions],
    ) -> Result<Identity> {
        Ok(Group::open_archives(session, all)?.identity)
    }

    /// With `--resume`, looks for an unfinished job that differs from this command only in archives that were damaged,
    /// and gives that job the archives of this command, so that it can be continued.
    pub(super) fn swap_damaged_job_archives(&self) -> Result<()> {
        let session = self.session;
        let wanted = &self.group.identity;
        if session.unfinished != Unfinished::Resume || session.is_dry_run {
            return Ok(());
        }
        for job in unfinished::awaiting_other_archive(&session.state) {
            let identity = Identity {
                source: wanted.source.clone(),
                archive_hash: wanted.archive_hash.clone(),
                ..job.spec.identity.clone()
            };
            if job.spec.identity.source == wanted.source
                || !RecordedJob::of(&job).is_at(self.client.address())
                || !identity.differences(wanted).is_empty()
            {
                continue;
            }
            let folder = session.state.open_job(&job.job)?;
            let is_own = job.spec.identity.is_about_the_same(wanted);
            if RecordedJob::of(&folder.state()?).shares_intact_archives_with(wanted)
                && (is_own || session.lock_unfinished_job(wanted)?.is_none())
            {
                let archives: Vec<&Path> = self
                    .requests
                    .iter()
                    .map(|it| it.archive.as_path())
                    .collect();
                return replace_job_archives(&folder, identity, &archives);
            }
        }
        Ok(())
    }

    /// Marks the archives that the restore has found damaged, and returns `error`. If the error is about such damage,
    /// its hint gets the command that finishes the restore from older archives.
    pub(super) fn mark_damage_and_add_hint(&self, driver: &Driver<'_>, error: Error) -> Error {
        let session = self.session;
        let identity = &self.group.identity;
        let jobs = unfinished::with_same_ends(&session.state, identity).unwrap_or_default();
        let job = jobs.into_iter().next();
        let failed = error.member().or((!identity.is_group()).then_some(0));
        let failed = if error.can_be_salvaged() {
            failed
        } else {
            None
        };
        let is_found = |member| failed == Some(member) || self.damaged.contains(&member);

        let mut offered = Vec::new();
        let mut is_written = false;
        for (member, part) in (0..)
            .zip(&self.group.parts)
            .filter(|(member, _)| is_found(*member))
        {
            let base = record::find_damaged_base(&part.archive);
            let archive = base.as_ref().unwrap_or(&part.archive);
            let path = archive.path();
            if !session.is_dry_run
                && let Err(failed) = record::mark_damaged(archive)
            {
                session.warn(&format!(
                    "cannot mark `{}` as damaged: {failed}",
                    path.display()
                ));
            }

            if let Some(older) = next_older_archive(session, &path) {
                offered.push(older);
                is_written |= job
                    .as_ref()
                    .is_some_and(|job| !RecordedJob::of(job).has_damaged_archive(member));
            }
        }

        if failed.is_none() || offered.is_empty() || self.is_retrying_rejects() {
            return error;
        }
        let replaces = self.requests.iter().any(|it| it.replace);
        let command = match &job {
            // A restart would refuse the collections that belong to the user by now.
            Some(_) if is_written && self.has_complete => {
                let offer = format!("there is an older archive: {}", describe_archives(&offered));
                return error.with_further_hint(&with_size_caution(&offered, offer));
            }
            Some(job) if is_written => {
                PrintedCommand::of(Verb::ResumeJob, &job.job).with([Flag::Restart])
            }
            // A merge that has written nothing must be confirmed again.
            Some(job) if !identity.merge || self.has_complete || driver.is_resumed_by_id => {
                PrintedCommand::of(Verb::ResumeJob, &job.job)
            }
            _ if any_job_awaits_other_archive(&session.state) => PrintedCommand::same().resuming(),
            _ => PrintedCommand::same(),
        };
        error.with_hint(older_archive_hint(&offered, command, replaces))
    }
}

/// The hint for a damaged archive that cannot even be opened, which names an older archive to restore instead. `None`
/// if there is no older one.
pub(super) fn unreadable_archive_hint(
    session: &Session,
    path: &Path,
    replaces: bool,
) -> Option<String> {
    // Only the catalogue still knows the size of the damaged archive.
    let older = next_older_archive(session, path);
    if !session.is_dry_run {
        record::remove_from_catalogue(path);
    }
    Some(older_archive_hint(
        &[older?],
        PrintedCommand::same(),
        replaces,
    ))
}

fn describe_archives(offered: &[OlderArchive]) -> String {
    let describe = |OlderArchive { entry, .. }: &OlderArchive| {
        let count = counted(entry.object_count, "object");
        format!(
            "`{}` of {}, {count}",
            entry.file,
            format_to_minute(entry.timestamp)
        )
    };
    offered.iter().map(describe).collect::<Vec<_>>().join("; ")
}

/// Adds to the `offer` of older archives which of them are much smaller than the damaged ones, and how to find others.
fn with_size_caution(offered: &[OlderArchive], offer: String) -> String {
    let mut caution = String::new();
    let mut folder = None;
    for older in offered {
        if let Some(halving) = older.halving {
            caution += &format!(
                "the next older archive of `{}` holds only {}, and the damaged one held {}; ",
                older.entry.collection,
                counted(halving.after, halving.noun),
                grouped(halving.before)
            );
            folder = older.path.parent();
        }
    }
    let Some(folder) = folder else {
        return offer;
    };
    let folder = if folder.as_os_str().is_empty() {
        Path::new(".")
    } else {
        folder
    };
    let from = Flag::From(printed::absolute(folder));
    let list = printed::backups_ls().with([from]);
    format!("{caution}to find a larger one for --use-archive, run `{list}`; {offer}")
}

fn older_archive_hint(offered: &[OlderArchive], command: PrintedCommand, replaces: bool) -> String {
    let older = describe_archives(offered);
    let command = command.with(offered.iter().map(|it| Flag::use_archive(&it.path)));
    let loss = if replaces {
        "--replace from an older archive deletes all later changes, and the server may have their only copy; "
    } else {
        ""
    };
    let offer = format!(
        "{loss}to finish the restore from the next older archive ({older}), run `{command}`"
    );
    with_size_caution(offered, offer)
}
