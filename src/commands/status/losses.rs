//! Detects the data that the server has lost, and suggests how to get it back or how to accept the loss.
//!
//! A collection has a loss if half of its objects or more are gone, or if it is gone itself. Losses since the last
//! backup are found by comparing the server with the newest archives. Earlier losses show between two archives;
//! `catalog` finds those, and they are reported until somebody accepts them.
//!
//! The remedies take into account the objects that `col restore --replace` has deleted on purpose.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::finding::{Finding, few};
use super::scene::Scene;
use crate::catalog::{Absence, Chosen, Entry, Obstacle, is_loss};
use crate::commands::inventory::{Shrinkage, accept_command, quoted};
use crate::count::{counted, grouped};
use crate::weaviate::definitions_match;

/// A collection that has a usable archive, together with the newest such archive.
struct Archived<'a> {
    /// The name by which the collection is backed up: its own name or an alias.
    name: &'a str,
    /// The collection's archives, and which of them a restore would take.
    chosen: &'a Chosen<'a>,
    /// The index of the collection's newest usable archive in the destination's `Holdings`.
    place: usize,
    /// The catalog entry of the collection's newest usable archive, with the object count of its whole restore point.
    last: Entry,
}

impl<'a> Scene<'a> {
    /// The selected collections that have a usable archive, except those that an unfinished job writes to.
    fn archived(&self) -> Vec<Archived<'a>> {
        let with_archive = |(name, chosen): (&'a str, &'a Chosen<'a>)| {
            let place = chosen.newest?;
            Some(Archived {
                name,
                chosen,
                place,
                last: self.choice.holdings.entry_of_point(place),
            })
        };
        let all = self.choice.selected(&self.request.selector).into_iter();
        let all =
            all.filter(|it| !self.is_unfinished(it.0) && !self.is_unfinished(it.1.collection));
        all.filter_map(with_archive).collect()
    }

    /// True if the archives of the collection show a loss of half of its objects or more, which nobody has accepted.
    fn has_shrunk(&self, chosen: &Chosen<'_>) -> bool {
        matches!(self.choice.obstacle(chosen), Some(Obstacle::Shrunk { .. }))
    }

    /// Compares the server with the newest archives, and reports the collections that are missing or have lost half of
    /// their objects or more. Also returns the names of the collections that must be restored before the next backup.
    pub fn losses_since_backup(&self) -> (Vec<Finding>, BTreeSet<String>) {
        let Some(server) = self.server else {
            return Default::default();
        };
        let all = self.archived();
        let named = self.named();
        let (there, mut missing): (Vec<_>, Vec<_>) = all.iter().partition(|it| server.has(it.name));
        missing.retain(|it| !matches!(it.chosen.absence, Some(Absence::Replaced { .. })));
        let count = |it: &Archived<'_>| *server.counts.get(it.name)?.as_ref().ok()?;
        let lost = Vec::from_iter(
            missing
                .iter()
                .copied()
                .filter(|it| it.chosen.absence.is_none()),
        );
        let counted_here = BTreeSet::from_iter(there.iter().map(|it| it.chosen.collection));
        let is_in_the_way = |it: &&Chosen<'_>| {
            it.archive.is_some()
                && server.has(it.collection)
                && !counted_here.contains(it.collection)
        };
        // The server looks new or wiped: its archived collections are all missing or empty. One restore of everything
        // is the remedy.
        let is_server_wiped = self.unfinished.is_empty()
            && !self.request.is_narrowed
            && !self.restored().iter().any(is_in_the_way)
            && there.iter().all(|it| count(it) == Some(0))
            && (!lost.is_empty() || there.len() > 1)
            && (there.is_empty() || there.iter().chain(&lost).any(|it| it.last.object_count > 0));
        if is_server_wiped {
            let names = Vec::from_iter(lost.iter().chain(&there).map(|it| it.name));
            let message = format!(
                "archived, but {} the server: {}",
                if there.is_empty() {
                    "not on"
                } else {
                    "empty or not on"
                },
                few(&names)
            );
            let restore = self.recovery.of_everything();
            let backup = self.backup_command();
            let remedy = match there.is_empty() && server.collections.is_empty() {
                true => restore,
                false => format!("{restore}; or, if the loss is intended, `{backup}`"),
            };
            let finding = Finding::problem("shrunk", message, remedy).about(&names);
            return (
                vec![finding],
                names.into_iter().map(str::to_owned).collect(),
            );
        }
        let sum = |all: &[&Archived<'_>]| {
            all.iter()
                .map(|it| {
                    self.choice
                        .before_loss(it.chosen)
                        .map_or(0, |at| self.choice.holdings.objects(at))
                        .max(it.last.object_count)
                })
                .fold(0, u64::saturating_add)
        };
        let left = there
            .iter()
            .map(|it| count(it).unwrap_or(u64::MAX).min(it.last.object_count));
        let left = left.fold(0, u64::saturating_add);
        let is_large = there.is_empty() || is_loss(sum(&there).saturating_add(sum(&lost)), left);
        // A collection that had shrunk before it disappeared gets its commands in the finding about that earlier loss.
        missing.retain(|it| !self.has_shrunk(it.chosen));
        // Applications delete collections routinely. That is a problem only if the request names the collection, or if
        // half of all objects are gone.
        let (wanted, routine): (Vec<_>, Vec<_>) = missing
            .into_iter()
            .partition(|it| named.contains(it.name) || is_large && it.chosen.absence.is_none());
        let [wanted, routine] =
            [wanted, routine].map(|all| Vec::from_iter(all.iter().map(|it| it.name)));
        let message = |names: &[&str]| format!("archived, but not on the server: {}", few(names));
        let mut findings = Vec::new();
        if !wanted.is_empty() {
            let restore = self.recovery.of_names(&wanted);
            let otherwise = match wanted.iter().any(|it| named.contains(*it)) {
                true => "take it out of the backups".to_owned(),
                false => format!("`{}`", self.backup_command()),
            };
            let remedy = format!("{restore}; or, if the deletion is intended, {otherwise}");
            findings.push(Finding::problem("shrunk", message(&wanted), remedy).about(&wanted));
        }
        if !routine.is_empty() {
            findings.push(Finding::note("backups", message(&routine)).about(&routine));
        }
        let mut to_restore = BTreeSet::from_iter(wanted.into_iter().map(str::to_owned));
        for it in there {
            let name = it.name;
            let last = &it.last;
            if let Some(Err(error)) = server.counts.get(name) {
                findings.push(
                    Finding::note("shrunk", format!("`{name}` was not counted: {error}"))
                        .about(&[name]),
                );
            } else if let Some(now) = count(it).filter(|now| is_loss(last.object_count, *now)) {
                let message = format!(
                    "`{name}` has {}, and its last archive {}",
                    counted(now, "object"),
                    grouped(last.object_count)
                );
                let loss = self.loss(it.place, now, Timestamp::MAX);
                findings.push(self.shrunk(
                    name,
                    &loss,
                    message,
                    &format!("`{}`", self.backup_command()),
                ));
                to_restore.insert(name.to_owned());
            }
        }
        (findings, to_restore)
    }

    /// Rewrites the remedies of `losses` so that only the last one that suggests a backup keeps the backup command. An
    /// earlier backup would save the collections that the other remedies have not repaired yet.
    pub fn postpone_backups(&self, losses: &mut [Finding]) {
        let backup = format!("`{}`", self.backup_command());
        let remedies = losses.iter_mut().flat_map(|it| &mut it.remedy);
        for remedy in remedies.filter(|it| it.contains(&backup)).rev().skip(1) {
            *remedy = remedy.replace(&backup, "a backup once the other losses are solved");
        }
    }

    /// The problems about collections that lost half of their objects or more between two archives, where nobody has
    /// accepted the loss.
    pub fn open_losses(&self) -> Vec<Finding> {
        let Some(overview) = self.overview else {
            return Vec::new();
        };
        let holdings = self.choice.holdings;
        let storage = &*overview.stock.storage;
        let restored = self.restored();
        let counting = BTreeSet::from_iter(
            restored
                .iter()
                .filter(|it| it.is_restored() || self.has_shrunk(it))
                .map(|it| it.collection),
        );
        let mut findings = Vec::new();
        let mut seen = BTreeSet::new();
        for loss in holdings.losses.all() {
            let shrinkage = Shrinkage::of(holdings, loss);
            let Shrinkage { later, earlier } = &shrinkage;
            let name = later.alias().unwrap_or(&later.collection);
            let behind = self.choice.named(name).map(|it| it.collection);
            if ["", self.choice.server].contains(&later.cluster.as_str())
                && behind
                    .into_iter()
                    .chain([later.collection.as_str()])
                    .any(|it| counting.contains(it))
                && !self.is_unfinished(name)
                && seen.insert(loss.before)
            {
                let until = holdings.archives[loss.proof].finished;
                let [then, now] =
                    [loss.before, loss.proof].map(|at| &holdings.archives[at].tenants);
                // The tenant counts of one archive say nothing about the tenants that it has left to older archives.
                let shrunk_by = then.shrinkage_in(now).filter(|_| !earlier.lacks_tenants());
                let left = shrunk_by.map_or(later.object_count, |it| {
                    earlier.object_count.saturating_sub(it)
                });
                let loss = self.loss(loss.before, left, until);
                let chosen = self.choice.named(name);
                let newest = chosen.and_then(|it| it.newest);
                let newest = newest.map(|at| holdings.entry_of_point(at));
                let newest = newest.as_ref();
                if self
                    .server
                    .is_some_and(|it| !it.has(name) && !it.has(&later.collection))
                {
                    let accept = accept_command(storage, [earlier].into_iter().chain(newest));
                    let mut remedy =
                        self.recovery.of_names(&[name]) + " brings it back as it was last saved";
                    if loss.deleted == 0 && earlier.collection == later.collection {
                        remedy += &format!(
                            ", and then {} adds the objects that it had lost",
                            self.merge_of(loss.before)
                        );
                    }
                    remedy += &format!("; or, to do without it, run `{accept}`");
                    let message = format!("{shrinkage}; now it is not on the server");
                    findings.push(Finding::problem("shrunk", message, remedy).about(&[name]));
                    continue;
                }
                let mut accept = format!("`{}`", accept_command(storage, [earlier]));
                // Once the loss is accepted, a restore takes the newest archive without a warning. If that archive is
                // still small, a new backup must come first.
                if loss.unexplained > 0
                    && newest.is_some_and(|it| is_loss(earlier.object_count, it.object_count))
                {
                    accept = format!("`{}`, and {accept}", self.backup_command());
                }
                accept += ", which lets retention delete that archive";
                let regrown = self.regrown(name, &loss, earlier, &accept);
                findings.push(
                    regrown.unwrap_or_else(|| {
                        self.shrunk(name, &loss, shrinkage.to_string(), &accept)
                    }),
                );
            }
        }
        findings
    }

    /// The problem for an unaccepted loss whose collection again has at least as many objects as the `earlier` archive;
    /// otherwise `None`. Only the number of objects is known, not whether they are the lost ones. So the remedy still
    /// offers the merge, after the commands in `accept` that end the alarm.
    fn regrown(&self, name: &str, loss: &Loss, earlier: &Entry, accept: &str) -> Option<Finding> {
        let server = self.server?;
        let now = *server.counts.get(name)?.as_ref().ok()?.as_ref()?;
        let behind = server.aliases.get(name).map_or(name, String::as_str);
        let is_back =
            now >= earlier.object_count && behind == earlier.collection && loss.unexplained > 0;
        is_back.then(|| {
            let message = format!("`{name}` has its size again: {}", counted(now, "object"));
            let remedy = format!(
                "to end this alarm, run {accept}; if the lost objects are not among these, \
                 first run {}",
                self.merge_of(loss.before)
            );
            Finding::problem("shrunk", message, remedy).about(&[name])
        })
    }

    /// The problems about deleted collections with which half of the server's objects or more were lost, as a backup
    /// run has found. Collections that disappeared together share one finding.
    pub fn lost_collections(&self) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };
        let mut findings = Vec::new();
        let mut reported = BTreeSet::new();
        for chosen in self.restored() {
            let Some(Obstacle::Deleted(last)) = self
                .choice
                .obstacle(chosen)
                .filter(|_| !reported.contains(chosen.collection))
            else {
                continue;
            };
            let names = Vec::from_iter(
                self.choice
                    .lost_with(last)
                    .into_iter()
                    .map(|at| self.entry(at).collection.as_str()),
            );
            reported.extend(names.iter().copied());
            let mut gone = names.clone();
            gone.retain(|it| self.server.is_none_or(|server| !server.has(it)));
            if gone.is_empty() || names.iter().any(|it| self.is_unfinished(it)) {
                // The collections are back or are being restored, which the next backup will record.
                continue;
            }
            let restore = self.recovery.of_names(&gone);
            let accept = accept_command(storage, [self.entry(last)]);
            let message = format!(
                "half of the server's objects or more were lost with {}",
                few(&names)
            );
            let remedy = format!("{restore}; or, if the deletion is intended, `{accept}`");
            findings.push(Finding::problem("shrunk", message, remedy).about(&names));
        }
        findings
    }

    /// Works out how many objects were lost since the archive at index `before`, given that `left` objects remained at
    /// the time `until`, and how many of them restores with `--replace` have deleted.
    fn loss(&self, before: usize, left: u64, until: Timestamp) -> Loss {
        let point = self.choice.holdings.entry_of_point(before);
        let gone = point.object_count.saturating_sub(left);
        let deleted = self.past.deleted_of(&point, until).min(gone);
        Loss {
            before,
            left,
            deleted,
            unexplained: gone - deleted,
        }
    }

    /// True if the collection on the server has the same schema as the archive `entry`, or if the server could not be
    /// read. Otherwise a merge may need `--force-schema`, as after an application has created the collection again.
    fn has_schema_of(&self, entry: &Entry) -> bool {
        let Some(live) = self.server.and_then(|it| it.schemas.get(&entry.collection)) else {
            return self.server.is_none();
        };
        let archive = self.overview.and_then(|it| it.stock.open(entry).ok());
        archive.is_some_and(|it| {
            definitions_match(it.last_definition(), live).is_ok_and(|all| all.is_empty())
        })
    }

    /// The `col restore --merge` command, between backticks, that adds the objects of the archive at index `place` and
    /// of its restore point to the existing collection.
    pub fn merge_of(&self, place: usize) -> String {
        let entry = self.entry(place);
        let from = &self.request.words.from;
        let file = quoted(&entry.file);
        let flags = self.recovery.flags([entry.collection.as_str()]);
        let force = if self.has_schema_of(entry) {
            ""
        } else {
            " --force-schema"
        };
        let point = match entry.lacks_tenants() {
            true => format!("--latest {} --use-archive ", entry.collection),
            false => String::new(),
        };
        format!(
            "`elysiactl col restore {point}{file} --merge --on-conflict newer{force}{flags}{from}`"
        )
    }

    /// Builds the problem for a collection that has lost objects, and chooses its remedy. `accept` has the commands for
    /// a loss that is intended. No merge is offered if it would only bring back what the operator has removed with
    /// `--replace`, or if it would write to a collection from which the alias has moved away.
    fn shrunk(&self, name: &str, loss: &Loss, message: String, accept: &str) -> Finding {
        let before = self.entry(loss.before);
        let behind = self
            .server
            .and_then(|it| it.aliases.get(name).map(String::as_str));
        let behind = behind.or_else(|| self.choice.named(name).map(|it| it.collection));
        let remedy = if loss.unexplained == 0 {
            format!("a restore with --replace has removed these objects; run {accept}")
        } else if let Some(other) = behind.filter(|it| *it != before.collection) {
            format!(
                "the alias has moved from `{}` to `{other}`; if that is intended, run {accept}",
                before.collection
            )
        } else {
            loss.choices(&self.merge_of(loss.before), accept)
        };
        Finding::problem("shrunk", message, remedy).about(&[name])
    }
}

/// What has become of the objects of an archive after a loss: how many remain, how many were deleted on purpose, and
/// how many are gone without an explanation.
struct Loss {
    /// The index of the last archive before the loss, in the destination's `Holdings`.
    before: usize,
    /// The number of objects that remained in the collection after the loss.
    left: u64,
    /// The number of lost objects whose deletion restores with `--replace` have recorded.
    deleted: u64,
    /// The number of lost objects whose deletion no job has recorded.
    unexplained: u64,
}

impl Loss {
    /// The remedy for a loss, which offers two choices and says what each does: the `merge` command that brings the
    /// objects back, and the `accept` command that gives them up. The merge comes first, unless it would mostly undo a
    /// `--replace`.
    fn choices(&self, merge: &str, accept: &str) -> String {
        let afterwards =
            format!("afterwards, or if the loss is intended, clear this problem with {accept}");
        if self.deleted == 0 {
            return format!("{merge} brings the objects back; {afterwards}");
        }
        let deleted = grouped(self.deleted);
        let others = grouped(self.unexplained);
        let facts = format!(
            "a restore with --replace has removed {deleted} of these objects, and no job \
             explains the other {others}"
        );
        let merge = format!("{merge} brings all of them back, also the {deleted}");
        if self.unexplained >= self.deleted.min(self.left) {
            format!("{facts}; {merge}; {afterwards}")
        } else {
            format!("{facts}; to do without all of them, run {accept}; or else {merge}")
        }
    }
}
