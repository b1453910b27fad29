//! Reads what finished restores and copies have done to a server, from their records in the state directory.
//!
//! `status` uses this history to explain what it sees: objects that `--replace` has deleted, aliases that were
//! switched, and collections that `col restore --all` has held back. The history is local, so `status` on another
//! machine knows none of it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::catalog::Entry;
use crate::commands::request::{LeftOut, RestoreOptions, Work};
use crate::commands::run::recorded_request::RecordedCommand;
use crate::journal::{State, StateDir};
use crate::recorded::notes::{DELETED_OBJECTS, LOCAL_START_TIME, REPLACING_OBJECTS};
use crate::recorded::past;

/// What the finished restores and copies in the state directory have done to one server: the objects they deleted, the
/// aliases they switched, and the collections they did not restore.
#[derive(Default)]
pub(super) struct JobHistory {
    /// The deletions of the finished restores with `--replace`, oldest first.
    replacements: Vec<ReplacingRestore>,
    /// Each alias that a restore or a copy has switched to its target, with the name of the source collection whose
    /// data that target received.
    pub switched_aliases: Vec<(String, String)>,
    /// The collections that `col restore --all` has held back (not restored), each with the start time of that restore.
    /// A collection is removed from the map when a later job restores it.
    pub held_back: BTreeMap<String, JobStart>,
    /// The start of each backup in the state directory, in Unix milliseconds, by the id of its job.
    backup_starts: BTreeMap<String, i64>,
}

/// The time at which a restore started.
#[derive(Clone, Copy)]
pub(super) struct JobStart {
    /// The start of the restore, rounded down to a second, which is also the precision of the times in an archive.
    pub second: Timestamp,
    /// The start of the restore in Unix milliseconds. Jobs of early releases have not recorded it.
    millisecond: Option<i64>,
}

/// What a restore with `--replace` has done to one collection.
struct ReplacingRestore {
    collection: String,
    started: JobStart,
    /// The number of objects that the restore deleted because its archive lacked them.
    deleted: u64,
    /// The number of objects in the archive that the restore has read.
    archived: u64,
}

impl JobHistory {
    /// Reads the history of the server at `address` from the finished restores and copies in the state directory. Jobs
    /// that cannot be read are skipped.
    pub fn read_from_finished_jobs(state: &StateDir, address: &str) -> Self {
        let jobs = past::of_server(state, address);
        let start_of = |job: &State| Some((job.job.to_string(), LOCAL_START_TIME.of(job).ok()??));
        let mut past = JobHistory {
            backup_starts: jobs.backups.iter().filter_map(start_of).collect(),
            ..JobHistory::default()
        };
        for job in jobs.writers {
            let (Ok(RecordedCommand { request, .. }), Ok(second)) = (
                RecordedCommand::load_from_job(state, &job),
                job.started_at(),
            ) else {
                continue;
            };
            let millisecond = LOCAL_START_TIME.of(&job).ok().flatten();
            let started = JobStart {
                second,
                millisecond,
            };
            match request.work {
                Work::Restore(all) => {
                    past.add_finished_restore(&job, started, all, &request.left_out)
                }
                Work::Copy(all) if job.exit_code == Some(0) => past.switched_aliases.extend(
                    all.into_iter()
                        .filter_map(|it| Some((it.switch_alias?, it.collection.to_string()))),
                ),
                _ => {}
            }
        }
        past
    }

    /// Adds one finished restore to the history: the collections that it held back or restored, the objects that it
    /// deleted with `--replace`, and the aliases that it switched.
    fn add_finished_restore(
        &mut self,
        job: &State,
        started: JobStart,
        all: Vec<RestoreOptions>,
        left_out: &[LeftOut],
    ) {
        let identity = &job.spec.identity;
        if all.iter().any(|it| it.everything.is_some()) {
            self.held_back
                .extend(left_out.iter().map(|it| (it.subject.clone(), started)));
        }
        let names = identity.collections.iter().zip(identity.targets());
        for (member, (options, (archived, target))) in (0..).zip(all.into_iter().zip(names)) {
            self.held_back.remove(target);
            let counts =
                [DELETED_OBJECTS, REPLACING_OBJECTS].map(|it| it.of_member(member).of(job));
            if let [Ok(Some(deleted)), Ok(Some(archived))] = counts {
                self.replacements.push(ReplacingRestore {
                    collection: target.to_owned(),
                    started,
                    deleted,
                    archived,
                });
            }
            let alias = if job.exit_code == Some(0) {
                options.switch_alias
            } else {
                None
            };
            self.switched_aliases
                .extend(alias.map(|it| (it, archived.clone())));
        }
    }

    /// The number of objects of `archive` that restores with `--replace` may have deleted between its backup and the
    /// time `until`. Such a restore also deletes objects that were created after `archive`, so its deletions count only
    /// as far as the archive that it restored is smaller.
    pub fn objects_deleted_by_replace(&self, archive: &Entry, until: Timestamp) -> u64 {
        let jobs = self.replacements.iter().filter(|replacement| {
            replacement.collection == archive.collection
                && (archive.timestamp..=until).contains(&replacement.started.second)
                && !self.backup_started_after_restore(archive, replacement.started)
        });
        let deleted = jobs
            .clone()
            .map(|it| it.deleted)
            .fold(0, u64::saturating_add);
        let surplus = jobs.map(|it| archive.object_count.saturating_sub(it.archived));
        deleted.min(surplus.max().unwrap_or(0))
    }

    /// True if the backup that made `archive` is known to have started after a restore did. An archive records its
    /// times only to the second, so within one second only the backup's job can tell.
    pub fn backup_started_after_restore(&self, archive: &Entry, restore: JobStart) -> bool {
        let starts = self.backup_starts.get(&archive.id).zip(restore.millisecond);
        starts.is_some_and(|(backup, restore)| *backup > restore)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_jobs_order_a_backup_and_a_restore_of_the_same_second() {
        let mut archive = Entry::from_archive_name("Small_full_20260201_103000.json").unwrap();
        archive.id = "backup".to_owned();
        let second = archive.timestamp;
        let at = |milliseconds| second.as_millisecond() + milliseconds;
        let history = JobHistory {
            backup_starts: BTreeMap::from([(archive.id.clone(), at(500))]),
            ..JobHistory::default()
        };
        for (millisecond, is_later) in
            [(Some(at(200)), true), (Some(at(800)), false), (None, false)]
        {
            let restore = JobStart {
                second,
                millisecond,
            };
            assert_eq!(
                history.backup_started_after_restore(&archive, restore),
                is_later
            );
        }
    }
}
