//! The findings of `status` about inactive tenants that a backup should read, although their holders are intact.
//!
//! A holder may be too old for `activate_every`, a restore may have changed its tenants, or the backup that was to
//! activate them may have been dropped. The fix is always one backup that activates tenants.

use std::time::Duration;

use super::context::StatusContext;
use super::finding::{Finding, format_rough_duration, join_first_few_names, time_since};
use crate::archive::short_name;
use crate::catalog::{CatalogArchive, DroppedBackup, PointRecord, RestoreMark, TenantHash};
use crate::count::counted;
use crate::printed::{Flag, PrintedCommand};

/// The value of `--activate-every` in a suggested backup command, if the profile has no `activate_every`. The interval
/// is long, so that the backup reads only the tenants that are due for another reason than their age.
const ONLY_CHANGED: &str = "365d";

impl StatusContext<'_> {
    /// Makes a suggested `backup` read the inactive tenants that are due, whatever the profile says about them.
    pub fn make_backup_read_due_tenants(&self, backup: PrintedCommand) -> PrintedCommand {
        self.add_activate_every_flag(backup, ONLY_CHANGED)
    }

    /// Gives a suggested `backup` the flag `--activate-every` with this `time`, unless the profile has that setting.
    fn add_activate_every_flag(&self, backup: PrintedCommand, time: &str) -> PrintedCommand {
        let flag = Flag::ActivateEvery(time.to_owned());
        backup
            .without(&Flag::ActivateTenants)
            .without(&Flag::SkipInactive)
            .with(self.request.activate_every.is_none().then_some(flag))
    }

    /// The `col backup` command, between backticks, that reads the tenants that are due. It saves all collections in one
    /// run, so that the archives of those that refer to each other fit together.
    pub fn due_tenants_backup_command(&self) -> String {
        format!(
            "`{}`",
            self.make_backup_read_due_tenants(self.suggested_backup_command())
        )
    }

    /// The findings about the tenants that the next backups of the checked collections should read.
    pub fn due_tenant_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.dropped_activating_backup_problem());
        for chosen in self.collections_to_check_for_restore() {
            let name = chosen.collection;
            let Some(place) = chosen.newest else {
                continue;
            };
            if !chosen.is_included_in_restore() {
                continue;
            }
            let newest = &self.choice.holdings.archives[place];
            let mut own = Vec::from_iter(self.overdue_tenants_problem(newest));
            if !self.is_unfinished_job_target(name) {
                own.extend(self.restore_mark_findings(newest));
            }
            findings.extend(own.into_iter().map(|it| it.with_collections(&[name])));
        }
        findings
    }

    /// True if the scheduled backups skip inactive tenants instead of activating them. The profile decides that, and
    /// without a profile it is inferred from the `newest` archive.
    fn backups_skip_inactive_tenants(&self, newest: &CatalogArchive) -> bool {
        if self.request.is_of_profile {
            return self.request.skips_inactive;
        }
        newest.entry.has_left_out_tenants() && self.activate_every_interval(newest).is_none()
    }

    /// The value of `activate_every` in the profile, or else that with which the `newest` archive was made.
    fn activate_every_interval(&self, newest: &CatalogArchive) -> Option<Duration> {
        let recorded = newest
            .summary
            .as_ref()
            .and_then(|it| it.backup.activate_every);
        self.request
            .activate_every
            .or(recorded.map(Duration::from_secs))
    }

    /// The problem, if there is one, that no backup has read some inactive tenants of the `newest` archive's collection
    /// for longer than the `activate_every` interval plus `max_age`. An offloaded tenant is never overdue, because no
    /// backup can read it.
    fn overdue_tenants_problem(&self, newest: &CatalogArchive) -> Option<Finding> {
        let every = self.activate_every_interval(newest)?;
        let limit = every.saturating_add(self.request.max_age);
        let holders = newest.summary.as_ref()?.holders.iter();
        let old = holders.filter(|it| time_since(it.archive.started) > limit);
        let overdue: u64 = old.map(|it| it.tenants.saturating_sub(it.offloaded)).sum();
        let name = &newest.entry.collection;
        let time = humantime::format_duration(every).to_string();
        let backup = self.add_activate_every_flag(self.suggested_backup_command(), &time);
        (overdue > 0).then(|| {
            let message = format!(
                "no backup has read {} of `{name}` in the last {}",
                counted(overdue, "inactive tenant"),
                format_rough_duration(limit)
            );
            Finding::problem("backups", message, format!("`{backup}`"))
        })
    }

    /// The findings about tenants that a restore has changed (and marked) in the collection of the `newest` archive,
    /// and that no backup has read since. With `activate_every` that is only a note, because the next backup reads them.
    /// Once a backup has seen a mark with its own server's address, the forecast of the restore reports that mark.
    fn restore_mark_findings(&self, newest: &CatalogArchive) -> Vec<Finding> {
        let name = &newest.entry.collection;
        let all = self.overview.iter().flat_map(|it| &it.marks);
        let marks = Vec::from_iter(all.filter(|it| it.short_name == short_name(name)).cloned());
        let is_skipping = self.backups_skip_inactive_tenants(newest);
        if marks.is_empty() || !is_skipping && self.activate_every_interval(newest).is_none() {
            return Vec::new();
        }

        let mut findings = Vec::new();
        let changed = self.inactive_tenants_changed_by_restore(newest, &marks);
        if !changed.is_empty() {
            let message = format!(
                "a restore has changed inactive tenants of `{name}`, and no backup has read them since: {}",
                join_first_few_names(&changed)
            );
            findings.push(if is_skipping {
                Finding::problem("backups", message, self.due_tenants_backup_command())
            } else {
                Finding::neutral_note("backups", message + "; the next backup will").always_shown()
            });
        }

        let counts = |mark: &&RestoreMark| {
            let mut counting = newest.summary.iter().flat_map(|it| &it.counting_marks);
            !newest.has_seen_mark(&mark.id) || counting.any(|it| it.mark == mark.id)
        };
        if let Some(other) = marks
            .iter()
            .filter(counts)
            .find(|it| is_skipping && !it.is_at(self.address) && !it.address.is_empty())
        {
            let message = format!(
                "a restore has changed tenants of `{name}` at {}",
                other.address
            );
            let backup = self.due_tenants_backup_command();
            findings.push(
                Finding::neutral_note("backups", message).with_remedy(format!(
                    "only if that is another address of this server, run {backup}"
                )),
            );
        }
        findings
    }

    /// The names of the inactive tenants on the server that a restore has changed since they were last saved, according
    /// to the restores' `marks`. The next backup would record the holders of these tenants as outdated.
    fn inactive_tenants_changed_by_restore(
        &self,
        newest: &CatalogArchive,
        marks: &[RestoreMark],
    ) -> Vec<&str> {
        let mut names = self.inactive_tenants(&newest.entry.collection);
        let mut next = PointRecord {
            tenants: names
                .iter()
                .map(|it| (TenantHash::from_name(it), Default::default()))
                .collect(),
            seen_marks: newest
                .summary
                .iter()
                .flat_map(|it| it.seen_marks.clone())
                .collect(),
            candidates: Vec::new(),
        };
        next.apply_marks(marks, self.address, |it| {
            self.choice.holdings.find_named(it).is_some()
        });
        names.retain(|name| {
            let line = next.tenants.get(&TenantHash::from_name(name));
            line.is_some_and(|it| it.outdated.is_some())
        });
        names
    }

    /// The problem, if there is one, that a backup which was to activate tenants was replaced by one that does not.
    fn dropped_activating_backup_problem(&self) -> Option<Finding> {
        let dropped = &self.overview?.dropped;
        let needing = self.collections_expected_in_backups();
        let was_dropped = |name: &&str| {
            let behind = self.server.and_then(|it| it.aliases.get(*name));
            let collection = short_name(behind.map_or(name, |it| it));
            dropped.contains(DroppedBackup::of(&collection, self.choice.server).file_name())
        };
        let names = Vec::from_iter(needing.iter().map(String::as_str).filter(was_dropped));
        let backup = match self.request.activate_every {
            Some(_) => self.suggested_backup_command(),
            None => self
                .suggested_backup_command()
                .with([Flag::ActivateTenants]),
        };
        let message = format!(
            "a backup that was to activate tenants has stopped at {}, and one that activates none has replaced it",
            join_first_few_names(&names)
        );
        (!names.is_empty()).then(|| {
            Finding::problem("backups", message, format!("`{backup}`")).with_collections(&names)
        })
    }
}
