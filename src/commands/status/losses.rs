//! What the server has lost: since the last backup, and before it.

use std::collections::BTreeSet;

use super::RemedyWords;
use super::finding::{Finding, few};
use super::scene::Scene;
use crate::catalog::{Absence, Chosen, Entry, Obstacle, is_loss};
use crate::commands::inventory::{Shrinkage, accept_command, quoted};
use crate::count::{counted, grouped};

/// A collection with an archive, under the name by which it is backed up.
struct Archived<'a> {
    name: &'a str,
    chosen: &'a Chosen<'a>,
    last: &'a Entry,
}

impl<'a> Scene<'a> {
    fn archived(&self) -> Vec<Archived<'a>> {
        let with_archive = |(name, chosen): (&'a str, &'a Chosen<'a>)| {
            let last = self.entry(chosen.newest?);
            Some(Archived { name, chosen, last })
        };
        let all = self.choice.selected(&self.request.selector).into_iter();
        let all =
            all.filter(|it| !self.is_unfinished(it.0) && !self.is_unfinished(it.1.collection));
        all.filter_map(with_archive).collect()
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
            let restore = self.restore_command("--all --verify --resume");
            let backup = self.backup_command();
            let remedy = match there.is_empty() && server.collections.is_empty() {
                true => format!("`{restore}`"),
                false => format!("`{restore}`; or, if the loss is intended, `{backup}`"),
            };
            let finding = Finding::problem("shrunk", message, remedy).about(&names);
            return (
                vec![finding],
                names.into_iter().map(str::to_owned).collect(),
            );
        }
        let sum = |all: &[&Archived<'_>]| {
            all.iter()
                .map(|it| it.last.object_count)
                .fold(0, u64::saturating_add)
        };
        let left = there
            .iter()
            .map(|it| count(it).unwrap_or(u64::MAX).min(it.last.object_count));
        let left = left.fold(0, u64::saturating_add);
        let is_large = there.is_empty() || is_loss(sum(&there).saturating_add(sum(&lost)), left);
        // Applications delete collections. That is a problem only if one is named, or if half of the objects are gone.
        let (wanted, routine): (Vec<_>, Vec<_>) = missing
            .into_iter()
            .partition(|it| named.contains(it.name) || is_large && it.chosen.absence.is_none());
        let [wanted, routine] =
            [wanted, routine].map(|all| Vec::from_iter(all.iter().map(|it| it.name)));
        let message = |names: &[&str]| format!("archived, but not on the server: {}", few(names));
        let mut findings = Vec::new();
        if !wanted.is_empty() {
            let restore = self.restore_command(&format!("--latest {} --verify", wanted.join(" ")));
            let otherwise = match wanted.iter().any(|it| named.contains(*it)) {
                true => "take it out of the backups".to_owned(),
                false => format!("`{}`", self.backup_command()),
            };
            let remedy = format!("`{restore}`; or, if the deletion is intended, {otherwise}");
            findings.push(Finding::problem("shrunk", message(&wanted), remedy).about(&wanted));
        }
        if !routine.is_empty() {
            findings.push(Finding::note("backups", message(&routine)).about(&routine));
        }
        let mut to_restore = BTreeSet::from_iter(wanted.into_iter().map(str::to_owned));
        for it in there {
            let (name, last) = (it.name, it.last);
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
                findings.push(self.shrunk(
                    name,
                    last,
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
            *remedy = remedy.replace(&backup, "back up once the other losses are solved");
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
                .filter(|it| it.is_restored())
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
                let mut accept = format!("`{}`", accept_command(storage, earlier));
                // After the acceptance, a restore takes the newest archive without a word.
                let newest = self.choice.named(name).and_then(|it| it.newest);
                if newest
                    .is_some_and(|at| is_loss(earlier.object_count, self.entry(at).object_count))
                    && !self
                        .past
                        .has_replaced(&earlier.collection, earlier.timestamp)
                {
                    accept = format!("`{}`, and {accept}", self.backup_command());
                }
                findings.push(self.shrunk(name, earlier, shrinkage.to_string(), &accept));
            }
        }
        let mut told = BTreeSet::new();
        for chosen in restored {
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
            let restore = self.restore_command(&format!("--latest {} --verify", gone.join(" ")));
            let accept = accept_command(storage, self.entry(last));
            let message = format!(
                "half of the server's objects or more were lost with {}",
                few(&names)
            );
            let remedy = format!("`{restore}`; or, if the deletion is intended, `{accept}`");
            findings.push(Finding::problem("shrunk", message, remedy).about(&names));
        }
        findings
    }

    /// `accept` has the commands for a loss that is intended. No merge is offered that would bring back what the operator
    /// has removed, or that would go into a collection which applications have left.
    fn shrunk(&self, name: &str, before: &Entry, message: String, accept: &str) -> Finding {
        let RemedyWords {
            profile,
            server,
            from,
            ..
        } = &self.request.words;
        let behind = self
            .server
            .and_then(|it| it.aliases.get(name).map(String::as_str));
        let behind = behind.or_else(|| self.choice.named(name).map(|it| it.collection));
        let remedy = if self.past.has_replaced(&before.collection, before.timestamp) {
            format!("a restore with --replace has removed these objects; run {accept}")
        } else if let Some(other) = behind.filter(|it| *it != before.collection) {
            format!(
                "the alias has moved from `{}` to `{other}`; if that is intended, run {accept}",
                before.collection
            )
        } else {
            let file = quoted(&before.file);
            format!(
                "`elysiactl col restore {file} --merge --on-conflict newer{profile}{server}{from}` brings the objects back; afterwards, or if the loss is intended, clear this problem with {accept}"
            )
        };
        Finding::problem("shrunk", message, remedy).about(&[name])
    }
}
