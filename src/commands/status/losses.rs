//! What the server has lost: since the last backup, and before it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::finding::{Finding, few};
use super::scene::Scene;
use crate::catalog::{Absence, Chosen, Entry, Obstacle, is_loss};
use crate::commands::inventory::{Shrinkage, accept_command, quoted};
use crate::count::{counted, grouped};
use crate::weaviate::definitions_match;

/// A collection with an archive, under the name by which it is backed up.
struct Archived<'a> {
    name: &'a str,
    chosen: &'a Chosen<'a>,
    place: usize,
    /// The entry of its archive, with the objects of the whole restore point.
    last: Entry,
}

impl<'a> Scene<'a> {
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

    fn has_shrunk(&self, chosen: &Chosen<'_>) -> bool {
        matches!(self.choice.obstacle(chosen), Some(Obstacle::Shrunk { .. }))
    }

    /// What the server lacks of the last archives. The names are those that a restore must bring back before any backup.
    pub fn losses_since_backup(&self) -> (Vec<Finding>, BTreeSet<String>) {
        let Some(server) = self.server else {
            return Default::default();
        };
        let (all, named) = (self.archived(), self.named());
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
        let is_bare = self.unfinished.is_empty()
            && !self.request.is_narrowed
            && !self.restored().iter().any(is_in_the_way)
            && there.iter().all(|it| count(it) == Some(0))
            && (!lost.is_empty() || there.len() > 1)
            && (there.is_empty() || there.iter().chain(&lost).any(|it| it.last.object_count > 0));
        if is_bare {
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
        // One that had shrunk before gets its commands with that loss.
        missing.retain(|it| !self.has_shrunk(it.chosen));
        // Applications delete collections. That is a problem only if one is named, or if half of the objects are gone.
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
            let (name, last) = (it.name, &it.last);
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

    /// Lets only the last of these losses offer the backup, which would save what the others have not brought back yet.
    pub fn postpone_backups(&self, losses: &mut [Finding]) {
        let backup = format!("`{}`", self.backup_command());
        let remedies = losses.iter_mut().flat_map(|it| &mut it.remedy);
        for remedy in remedies.filter(|it| it.contains(&backup)).rev().skip(1) {
            *remedy = remedy.replace(&backup, "a backup once the other losses are solved");
        }
    }

    /// The losses between archives that nobody has accepted.
    pub fn open_losses(&self) -> Vec<Finding> {
        let Some(overview) = self.overview else {
            return Vec::new();
        };
        let (holdings, storage) = (self.choice.holdings, &*overview.stock.storage);
        let restored = self.restored();
        let counting = BTreeSet::from_iter(
            restored
                .iter()
                .filter(|it| it.is_restored() || self.has_shrunk(it))
                .map(|it| it.collection),
        );
        let (mut findings, mut seen) = (Vec::new(), BTreeSet::new());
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
                // The counts of one archive say nothing about the tenants in its holders.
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
                // After the acceptance, a restore takes the newest archive without a word.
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

    /// The finding for an open loss whose collection again has as many objects as the `earlier` archive. Only their number
    /// is known, so the merge is still offered, after the command that ends the alarm.
    fn regrown(&self, name: &str, loss: &Loss, earlier: &Entry, accept: &str) -> Option<Finding> {
        let server = self.server?;
        let now = *server.counts.get(name)?.as_ref().ok()?.as_ref()?;
        let behind = server.aliases.get(name).map_or(name, String::as_str);
        let is_back =
            now >= earlier.object_count && behind == earlier.collection && loss.unexplained > 0;
        is_back.then(|| {
            let message = format!("`{name}` has its size again: {}", counted(now, "object"));
            let remedy = format!(
                "to end this alarm, run {accept}; if the lost objects are not among these, first run {}",
                self.merge_of(loss.before)
            );
            Finding::problem("shrunk", message, remedy).about(&[name])
        })
    }

    /// The collections that a backup has found gone together with half of the server's objects.
    pub fn lost_collections(&self) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };
        let (mut findings, mut told) = (Vec::new(), BTreeSet::new());
        for chosen in self.restored() {
            let Some(Obstacle::Deleted(last)) = self
                .choice
                .obstacle(chosen)
                .filter(|_| !told.contains(chosen.collection))
            else {
                continue;
            };
            let names = Vec::from_iter(
                self.choice
                    .lost_with(last)
                    .into_iter()
                    .map(|at| self.entry(at).collection.as_str()),
            );
            told.extend(names.iter().copied());
            let mut gone = names.clone();
            gone.retain(|it| self.server.is_none_or(|server| !server.has(it)));
            if gone.is_empty() || names.iter().any(|it| self.is_unfinished(it)) {
                // The next backup shows that they are back.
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

    /// The loss since the archive `before`, if `left` objects were left at the time `until`.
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

    /// False if a merge may refuse the collection for its schema, as after an application has created it again.
    fn has_schema_of(&self, entry: &Entry) -> bool {
        let Some(live) = self.server.and_then(|it| it.schemas.get(&entry.collection)) else {
            return self.server.is_none();
        };
        let archive = self.overview.and_then(|it| it.stock.open(entry).ok());
        archive.is_some_and(|it| {
            definitions_match(it.last_definition(), live).is_ok_and(|all| all.is_empty())
        })
    }

    /// The command that adds the objects of this restore point to its collection.
    pub fn merge_of(&self, place: usize) -> String {
        let (entry, from) = (self.entry(place), &self.request.words.from);
        let (file, flags) = (
            quoted(&entry.file),
            self.recovery.flags([entry.collection.as_str()]),
        );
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

    /// `accept` has the commands for a loss that is intended. No merge is offered that would only bring back what the operator
    /// has removed, or that would go into a collection which applications have left.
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

/// What has become of the objects of the archive `before`, in numbers.
struct Loss {
    before: usize,
    left: u64,
    /// Restores with `--replace` have recorded their deletion.
    deleted: u64,
    unexplained: u64,
}

impl Loss {
    /// Both choices, with what each does. The merge comes first, unless it would mostly undo a `--replace`.
    fn choices(&self, merge: &str, accept: &str) -> String {
        let afterwards =
            format!("afterwards, or if the loss is intended, clear this problem with {accept}");
        if self.deleted == 0 {
            return format!("{merge} brings the objects back; {afterwards}");
        }
        let (deleted, others) = (grouped(self.deleted), grouped(self.unexplained));
        let facts = format!(
            "a restore with --replace has removed {deleted} of these objects, and no job explains the other {others}"
        );
        let merge = format!("{merge} brings all of them back, also the {deleted}");
        if self.unexplained >= self.deleted.min(self.left) {
            format!("{facts}; {merge}; {afterwards}")
        } else {
            format!("{facts}; to do without all of them, run {accept}; or else {merge}")
        }
    }
}
