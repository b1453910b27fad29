//! The findings of `status` about the archives at the backup destination.
//!
//! This module checks that each collection has a recent and verified archive, that no needed archive is in cold
//! storage, and that the drills (test restores) have passed. It also sums up what the destination can restore.
//! [`StatusContext::destination_findings`] puts these findings in order with those of the neighbouring modules, which
//! find lost data and the obstacles to a restore.

use std::collections::{BTreeMap, BTreeSet};

use super::StatusRequest;
use super::context::StatusContext;
use super::finding::{Finding, format_rough_duration, join_first_few_names, time_since};
use super::losses::keep_only_last_backup_advice;
use super::lost_archives::mention_older_state;
use crate::catalog::{CollectionChoice, DrillMark, Entry, Obstacle};
use crate::count::counted;
use crate::inventory::{Freshness, Status};
use crate::printed::{Flag, PrintedCommand, Verb};

impl StatusContext<'_> {
    /// All findings about the backup destination: lost data, missing or old backups, obstacles to a restore, and
    /// drills. A loss is listed before any advice to make a backup, because that backup would save the damaged state.
    pub fn destination_findings(&self) -> Vec<Finding> {
        let checked = self.backup_freshness_by_collection();
        let mut expected = self.collections_expected_in_backups();

        let (mut all, to_restore) = self.find_losses_since_backup();
        all.extend(self.deleted_collection_problems());
        all.extend(self.loss_between_archives_problems());
        all.extend(self.problems_for_unrestored_collections(&all));
        // Awaited tenants come first: their command adds all tenants at once, which may also undo the other losses.
        all.splice(..0, self.awaited_tenant_problems());
        keep_only_last_backup_advice(&mut all);
        let has_losses = all.iter().any(|it| it.is_problem);
        let lost = self.lost_newest_archives();
        all.extend(
            lost.iter()
                .map(|it| self.lost_archive_finding(it, has_losses)),
        );
        all.extend(self.loss_onset_notes());
        all.extend(self.vanished_tenants_note(&all));

        let obstacles = [
            self.restore_obstacle_findings(&expected),
            self.unsaved_alias_target_problems(&expected),
        ]
        .concat();
        expected.retain(|it| !self.is_unfinished_job_target(it) && !to_restore.contains(it));
        all.extend(self.backup_freshness_findings(&checked, &expected));
        all.extend(obstacles);

        let cold = self.cold_storage_problem();
        all.extend(cold.clone());
        all.extend(self.changed_aliases_note());
        all.extend(self.shared_name_notes());
        all.extend(
            self.restorable_collections_findings(
                &cold.map(|it| it.collections).unwrap_or_default(),
            ),
        );
        all.extend(self.restore_forecast_findings());
        all.extend(self.due_tenant_findings());
        mention_older_state(&mut all, &lost);

        let mut last: BTreeMap<&str, &DrillMark> = BTreeMap::new();
        for (name, it) in expected
            .iter()
            .filter_map(|it| Some((it, checked.get(it.as_str())?)))
        {
            let marks = self.overview.map_or(&[][..], |it| &it.drills);
            let mark = marks
                .iter()
                .rfind(|mark| it.archived.contains(&mark.collection));
            last.extend(mark.map(|mark| (name.as_str(), mark)));
        }
        let has_archive = |name: &&str| checked.get(name).is_some_and(|it| it.last.is_some());
        let drillable = expected.iter().map(String::as_str).filter(has_archive);
        all.extend(drill_findings(self.request, &last, &drillable.collect()));
        all
    }

    /// The problem, if there is one, that archives which `col restore --all` needs are in cold storage, from where the
    /// object store does not serve them.
    fn cold_storage_problem(&self) -> Option<Finding> {
        let stock = &self.overview?.stock;
        let restored = self
            .collections_to_check_for_restore()
            .into_iter()
            .filter(|it| it.is_included_in_restore());
        let needed = restored.filter_map(|it| Some(self.catalog_entry_at(it.archive?)));
        let needed =
            BTreeMap::from_iter(needed.map(|it| (it.file.as_str(), it.collection.as_str())));
        let cold = stock
            .listing
            .archives_in_cold_storage(&*stock.storage, &Vec::from_iter(needed.keys().copied()));
        let error = &cold.first()?.1;
        let names = Vec::from_iter(cold.iter().map(|&(file, _)| needed[file]));
        let message = format!(
            "a restore of {} would fail: {error}",
            join_first_few_names(&names)
        );
        let remedy = format!(
            "`{}`, and let the lifecycle rule of the bucket spare the newest archives \
             and their bases",
            self.suggested_backup_command()
                .without(&Flag::Resume)
                .with([Flag::Restart])
        );
        Some(Finding::problem("destination", message, remedy).with_collections(&names))
    }

    /// Checks that each of the `expected` collections has a complete, recent and verified archive. Returns one finding
    /// for each kind of fault, one for the collections without a fault, and one if the saved roles and users are
    /// damaged.
    fn backup_freshness_findings(
        &self,
        checked: &BTreeMap<&str, &Freshness>,
        expected: &BTreeSet<String>,
    ) -> Vec<Finding> {
        let command = self.suggested_backup_command();
        let age = format_rough_duration(self.request.max_age);
        const UNKNOWN: &str = "not on the server, and no complete archive";
        const OFFLOADED: &str = "the last backup has failed to read offloaded tenants";
        let too_old = format!("no complete archive from the last {age}");
        let archives = &self.choice.holdings.archives;

        let is_verified = |name: &str| {
            let listed = self
                .overview
                .map_or(&[][..], |it| &it.stock.listing.archives);
            self.choice
                .archives_by_name_or_alias(name)
                .into_iter()
                .any(|at| {
                    archives[at].is_usable_for_restore()
                        && listed
                            .get(at)
                            .is_some_and(|it| it.status() == Status::Verified)
                        && self
                            .request
                            .is_within_max_age(self.catalog_entry_at(at).timestamp)
                })
        };
        // The collection is on the server again, but a restore would leave it out, because a backup run has found it
        // deleted.
        let is_left_out = |name: &str| {
            self.choice
                .collection_by_name_or_alias(name)
                .is_some_and(|it| it.absence.is_some())
        };
        let is_unknown = |name: &str| {
            self.server
                .is_some_and(|it| !it.has_collection_or_alias(name))
        };
        let lacks_offloaded = |name: &str| {
            let last = self
                .choice
                .collection_by_name_or_alias(name)
                .and_then(|it| it.newest);
            last.is_some_and(|at| archives[at].tenants.lacks_offloaded)
        };

        let fault = |name: &str| match checked.get(name).filter(|it| it.last.is_some()) {
            None if is_unknown(name) => Some(UNKNOWN),
            None => Some("no complete archive"),
            Some(it) if it.missed_by.is_some() || is_left_out(name) => {
                Some("no usable archive from the last run")
            }
            Some(it) if !it.is_fresh => Some(too_old.as_str()),
            Some(_) if lacks_offloaded(name) => Some(OFFLOADED),
            Some(_) => (!is_verified(name)).then_some("not verified"),
        };

        let mut by_fault: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
        for name in expected {
            by_fault.entry(fault(name)).or_default().push(name);
        }
        let mut all = Vec::new();
        for (fault, names) in by_fault {
            let count = counted(names.len() as u64, "collection");
            let finding = match fault {
                Some(UNKNOWN) => Finding::problem(
                    "backups",
                    format!("{UNKNOWN}: {}", join_first_few_names(&names)),
                    format!(
                        "check the name; `{}` lists the collections",
                        PrintedCommand::new(Verb::List)
                    ),
                ),
                Some(OFFLOADED) => Finding::problem(
                    "backups",
                    format!("{OFFLOADED}: {}", join_first_few_names(&names)),
                    format!(
                        "`{command}`; give scheduled backups --skip-inactive, too, or set \
                         `skip_inactive` in the profile"
                    ),
                ),
                Some(fault) => Finding::problem(
                    "backups",
                    format!("{fault}: {}", join_first_few_names(&names)),
                    format!("`{command}`"),
                ),
                None => Finding::good_news(
                    "backups",
                    format!("{count} with a verified archive from the last {age}"),
                ),
            };
            all.push(finding.with_collections(&names));
        }

        let damage = expected
            .iter()
            .find_map(|name| checked.get(name.as_str())?.damage.as_ref());
        let with_access = format!("`{}`", command.with([Flag::WithAccess]));
        all.extend(damage.map(|it| Finding::problem("backups", it, with_access)));
        all
    }

    /// The end of the summary, which names the collections that a recovery would stop for: the `held` ones, and those
    /// with an obstacle and no chosen archive. It is empty if there are none.
    fn describe_omissions(&self, held: &[&CollectionChoice<'_>]) -> String {
        let mut lost = Vec::new();
        let mut blocked = Vec::new();
        for chosen in self.collections_to_check_for_restore() {
            let name = chosen.collection;
            match self.choice.obstacle_to_restore(chosen) {
                Some(Obstacle::Shrunk { .. } | Obstacle::Deleted(_)) => lost.push(name),
                None if held.iter().all(|it| it.collection != name) => {}
                _ => blocked.push(name),
            }
        }
        let mut parts = Vec::new();
        if !lost.is_empty() {
            parts.push(format!(
                "{}, until the loss is accepted",
                join_first_few_names(&lost)
            ));
        }
        if !blocked.is_empty() {
            parts.push(join_first_few_names(&blocked));
        }
        if parts.is_empty() {
            return String::new();
        }
        format!("; but not {}", parts.join(", and not "))
    }

    /// Sums up what the destination can restore: the collections, their number of objects, their age, and the restore
    /// command. Collections that the restore would stop for are named and not counted, such as those in `cold`, whose
    /// archives are in cold storage.
    ///
    /// Notes follow about the archives of other servers, and about files that cannot be opened.
    fn restorable_collections_findings(&self, cold: &[String]) -> Vec<Finding> {
        let forecast = &self.recovery.forecast;
        let archived = self
            .collections_to_check_for_restore()
            .into_iter()
            .filter(|it| it.is_included_in_restore() && it.archive.is_some());
        let (held, restored): (Vec<_>, Vec<_>) = archived.partition(|chosen| {
            self.choice.obstacle_to_restore(chosen).is_some()
                || forecast.refusals.contains_key(chosen.collection)
                || forecast.lacking_targets.contains_key(chosen.collection)
                || cold.iter().any(|name| name == chosen.collection)
        });
        let last: Vec<&Entry> = restored
            .iter()
            .filter_map(|it| Some(self.catalog_entry_at(it.archive?)))
            .collect();
        let names = Vec::from_iter(last.iter().map(|entry| {
            let is_own =
                |alias: &&str| self.choice.aliases.get(alias) == Some(&entry.collection.as_str());
            entry
                .alias_used_for_backup()
                .filter(is_own)
                .unwrap_or(&entry.collection)
        }));

        let place = self.request.from.display();
        let holdings = self.choice.holdings;
        let places = restored.iter().filter_map(|it| it.archive);
        let summaries = places.clone().flat_map(|at| &holdings.archives[at].summary);
        let named = summaries
            .flat_map(|it| it.named_archives())
            .map(|it| it.started);
        let points = restored
            .iter()
            .filter_map(|it| self.recovery.points.get(it.collection));
        let found = points.filter_map(|it| it.sources.oldest_holder_time());
        let times = last.iter().map(|it| it.timestamp).chain(named).chain(found);

        let mut all = vec![match times.min() {
            Some(oldest) => {
                let objects = places.clone().map(|at| holdings.restorable_objects(at));
                let mut objects = counted(objects.fold(0, u64::saturating_add), "object");
                if !places
                    .into_iter()
                    .all(|at| holdings.point_size(at).exact().is_some())
                {
                    objects += " and an unknown number in inactive tenants";
                }
                let age = format_rough_duration(time_since(oldest));
                let omissions = self.describe_omissions(&held);
                let message = format!(
                    "`{place}` can restore {}: {objects}, at most {age} old{omissions}",
                    join_first_few_names(&names)
                );
                let summary = Finding {
                    is_note: !omissions.is_empty(),
                    is_remedy_for_later: true,
                    ..Finding::good_news("destination", message)
                };
                summary.with_collections(&names).with_remedy(format!(
                    "after a disaster, run {}",
                    self.recovery.command_after_disaster()
                ))
            }
            None if self.overview.is_none() => {
                Finding::neutral_note("destination", format!("`{place}` does not exist"))
            }
            None if !held.is_empty() => Finding::neutral_note(
                "destination",
                format!(
                    "`col restore --all` would restore nothing from `{place}`; solve the problems above"
                ),
            ),
            None if self.request.is_narrowed => Finding::neutral_note(
                "destination",
                format!("`{place}` has no complete archive of the named collections"),
            ),
            None => {
                Finding::neutral_note("destination", format!("`{place}` has no complete archive"))
            }
        }];

        let Some(stock) = self.overview.map(|it| &it.stock) else {
            return all;
        };
        let others = stock.other_clusters_message(self.choice.server);
        all.extend(others.map(|it| Finding::neutral_note("destination", it)));
        let unreadable = Vec::from_iter(
            stock
                .listing
                .unreadable
                .iter()
                .map(|(file, _)| file.as_str()),
        );
        if !unreadable.is_empty() {
            let message = format!(
                "not counted, because they cannot be opened: {}",
                join_first_few_names(&unreadable)
            );
            all.push(Finding::neutral_note("destination", message));
        }
        all
    }
}

/// The findings about drills (test restores) of the `expected` collections: whose last drill has not passed, whose
/// drill is overdue, and how many have passed. `last` has the record of the last drill of each collection.
fn drill_findings(
    request: &StatusRequest,
    last: &BTreeMap<&str, &DrillMark>,
    expected: &BTreeSet<&str>,
) -> Vec<Finding> {
    let mut failed = Vec::new();
    let mut due = Vec::new();
    let mut passed = Vec::new();
    for &name in expected {
        match (last.get(name), request.max_drill_age) {
            (Some(mark), _) if !mark.is_passed() => failed.push(name),
            (mark, Some(most)) if mark.is_none_or(|it| time_since(it.time) > most) => {
                due.push(name)
            }
            (mark, _) => passed.extend(mark.map(|it| it.time)),
        }
    }

    let drill = PrintedCommand::new(Verb::Drill)
        .with([Flag::Resume])
        .with(request.remedy_flags.from.clone())
        .with(request.remedy_flags.label.clone());
    let remedy = format!("`{drill}` with the --url of a spare server");
    let too_old = format!(
        "no drill in the last {}",
        format_rough_duration(request.max_drill_age.unwrap_or_default())
    );

    let mut all = Vec::new();
    for (fault, names) in [
        ("the last drill has not passed", failed),
        (too_old.as_str(), due),
    ] {
        if !names.is_empty() {
            all.push(
                Finding::problem(
                    "drill",
                    format!("{fault}: {}", join_first_few_names(&names)),
                    &remedy,
                )
                .with_collections(&names),
            );
        }
    }

    if let Some(oldest) = passed.iter().min() {
        let count = counted(passed.len() as u64, "collection");
        let age = format_rough_duration(time_since(*oldest));
        all.push(Finding::good_news(
            "drill",
            format!("{count} passed, at most {age} ago"),
        ));
    } else if all.is_empty() {
        all.push(Finding::neutral_note("drill", "none yet"));
    }
    all
}
