//! The rules of a month. They compare the servers and the files of the archives with the ledger.
//!
//! Only two rules read a message. If `status` exits with 0 although the recovery will not, it must have said so, and
//! only encryption may make that vague. And a tenant that was damaged while it slept may stay so only if the program has
//! said that it does not know its count.

use std::collections::BTreeSet;

use elysiactl::sandbox::Activity;
use support::program::Ended;

use super::ledger::{Point, Treatment, shown};
use super::month::Month;
use super::operator::words_of;
use super::server::{COLLECTIONS, Contents, Objects, Place};
use super::site::Seat;
use super::vault::{Stored, copy_folder};

/// A broken rule.
#[derive(Debug)]
pub struct Finding {
    pub rule: &'static str,
    pub details: String,
}

pub type Judged<T = ()> = Result<T, Finding>;

impl Finding {
    pub fn new(rule: &'static str, details: impl Into<String>) -> Finding {
        Finding {
            rule,
            details: details.into(),
        }
    }
}

pub fn require(holds: bool, rule: &'static str, details: impl Into<String>) -> Judged {
    if holds {
        Ok(())
    } else {
        Err(Finding::new(rule, details))
    }
}

/// The saved objects that an accident has taken from the server.
pub struct Loss {
    /// The saved objects that each tenant has lost.
    pub objects: Contents,
    /// What the archives held at the accident. With `--activate-every`, no prune may take it before the loss shows.
    pub stored: BTreeSet<Stored>,
    /// The damaged tenants that were inactive again when the accident ended.
    pub asleep: BTreeSet<Place>,
    /// The time until which backups may still have to read those tenants.
    pub shows_until: i64,
    /// True once the program has said that it does not know the counts of some tenants.
    pub is_declared_uncounted: bool,
    /// True after the loss of the server, until somebody accepts a loss.
    pub is_awaited: bool,
    /// False while every damaged tenant sleeps and backups skip it. A restore then repairs an earlier loss, not this one.
    pub is_visible: bool,
    /// True once the program has had reason to bring the objects back: the server is lost, or a restore has run.
    pub must_return: bool,
    /// True if a damaged tenant had no copy before the accident.
    pub has_unsaved_tenants: bool,
}

pub fn writes_in(contents: &Contents) -> BTreeSet<Stored> {
    let tenants = contents.iter();
    tenants
        .flat_map(|(place, objects)| {
            objects
                .iter()
                .map(|(number, it)| (*place, *number, it.title))
        })
        .collect()
}

impl Month {
    /// Records an accident, `before` which the server had these contents.
    pub fn record_loss(&mut self, before: &Contents, is_of_server: bool) {
        let mut objects = self.ledger.saved_objects();
        let left = self.ledger.contents();
        for (place, saved) in &mut objects {
            if let Some(before) = before.get(place)
                && let Some(left) = left.get(place)
                && !left.is_empty()
            {
                saved.retain(|number, _| before.contains_key(number) && !left.contains_key(number));
            }
        }
        objects.retain(|_, lost| !lost.is_empty());
        let damaged = before
            .iter()
            .filter(|&(place, held)| left.get(place) != Some(held));
        let damaged = BTreeSet::from_iter(damaged.map(|(place, _)| *place));
        let activities = self.site.home.activities();
        let unsaved = self.ledger.unsaved_tenants();
        let is_asleep = |it: &&Place| activities.get(it).is_some_and(|it| *it != Activity::Hot);
        let wait = match self.site.setup.current_treatment() {
            Treatment::Every(time) => time,
            _ => 0,
        };
        self.remember_hidden_loss();
        self.loss = Some(Loss {
            objects,
            stored: self.site.vault.objects(),
            asleep: damaged.iter().filter(is_asleep).copied().collect(),
            shows_until: self.site.now() + wait,
            is_declared_uncounted: false,
            is_awaited: is_of_server,
            is_visible: self.site.setup.current_treatment() != Treatment::Skip
                || !damaged.iter().all(|it| is_asleep(&it)),
            must_return: is_of_server,
            has_unsaved_tenants: damaged.iter().any(|(_, tenant)| unsaved.contains(tenant)),
        });
        self.is_troubled = true;
    }

    /// Notes that the last accident may still cause an alarm, if nothing has shown it so far. A loss in encrypted archives
    /// or in sleeping tenants may show only once later backups have read more.
    pub fn remember_hidden_loss(&mut self) {
        let unseen = self.loss.as_ref().filter(|it| !it.must_return);
        if let Some(loss) =
            unseen.filter(|it| self.site.setup.is_encrypted || !it.asleep.is_empty())
        {
            let lost = writes_in(&loss.objects).into_iter();
            self.hidden_losses
                .extend(lost.map(|(place, number, _)| (place, number)));
            self.has_hidden_unsaved_tenants |= loss.has_unsaved_tenants;
        }
    }

    /// True if an earlier accident that nothing has shown can still cause an alarm, because an archive has its objects.
    pub fn has_hidden_loss(&self) -> bool {
        let mut stored = self.site.vault.objects().into_iter();
        stored.any(|(place, number, _)| self.hidden_losses.contains(&(place, number)))
    }

    /// The saved objects of the tenants that a lost server lacks, or of which it has half the number or fewer.
    fn awaited_objects(&self) -> Contents {
        let loss = self.loss.as_ref().filter(|it| it.is_awaited);
        let mut awaited = loss.map(|it| it.objects.clone()).unwrap_or_default();
        let present = self.ledger.contents();
        awaited
            .retain(|place, saved| 2 * present.get(place).map_or(0, Objects::len) <= saved.len());
        awaited
    }

    /// No command deletes the last copy of an object that the server has or awaits, or an archive that a tag holds.
    pub fn check_deletions(&self, stored_before: &BTreeSet<Stored>) -> Judged {
        let deleted = stored_before - &self.site.vault.objects();
        let needed = &writes_in(&self.ledger.contents()) | &writes_in(&self.awaited_objects());
        let places = BTreeSet::from_iter(deleted.intersection(&needed).map(|(place, ..)| *place));
        require(
            places.is_empty(),
            "the last copy of a tenant is deleted",
            format!("{places:?}"),
        )?;
        let gone = &self.held - &self.site.vault.names();
        require(
            gone.is_empty(),
            "an archive with a kept tag is deleted",
            format!("{gone:?}"),
        )
    }

    /// `status` is not 0 while the server lacks a tenant that a recovery has left in the archives.
    pub fn check_no_tenant_awaited(&self) -> Judged {
        let awaited = &writes_in(&self.awaited_objects()) & &self.site.vault.objects();
        let places = BTreeSet::from_iter(awaited.iter().map(|(place, ..)| *place));
        require(
            places.is_empty(),
            "`status` is 0 while tenants are awaited",
            format!("{places:?}"),
        )
    }

    /// After all fixes, the server has every lost object that an archive held, with its reference, and every role.
    pub fn check_loss_repaired(&mut self, stored: &BTreeSet<Stored>) -> Judged {
        let Some(loss) = self.loss.take().filter(|it| it.must_return) else {
            return Ok(());
        };
        let stored = match self.site.setup.current_treatment() {
            Treatment::Every(_) => &(stored | &loss.stored),
            _ => stored,
        };

        let present = self.ledger.contents();
        let object = |place: Place, number: &u32| present.get(&place).and_then(|it| it.get(number));
        let mut lacking = BTreeSet::new();
        for (place, objects) in &loss.objects {
            for (number, saved) in objects
                .iter()
                .filter(|&(number, object)| stored.contains(&(*place, *number, object.title)))
            {
                let needs_reference =
                    saved.has_reference && object(("User", place.1), number).is_some();
                if object(*place, number).is_none_or(|it| needs_reference && !it.has_reference) {
                    lacking.insert(*place);
                }
            }
        }

        // If encryption has hidden an earlier loss, the alarm may be about that one, and this one is hidden in turn.
        let may_be_hidden = self.site.setup.is_encrypted && !self.hidden_losses.is_empty();
        lacking.retain(|it| {
            !(loss.is_declared_uncounted && (may_be_hidden || loss.asleep.contains(it)))
        });
        require(
            lacking.is_empty(),
            "all fixes have run, but saved objects are missing",
            format!("{lacking:?}"),
        )?;

        let roles = self
            .site
            .setup
            .has_roles
            .then(|| &self.saved_roles - &self.site.home.roles());
        let roles = roles.unwrap_or_default();
        require(
            roles.is_empty(),
            "all fixes have run, but saved roles are missing",
            format!("{roles:?}"),
        )
    }

    /// A recovery returns the last finished backup or a later one, except for the `ignored` tenants.
    pub fn check_recovered(&self, recovered: &Contents, ignored: &BTreeSet<char>) -> Judged {
        let points = Vec::from_iter(
            COLLECTIONS
                .iter()
                .flat_map(|it| self.ledger.latest_points(it)),
        );
        let differences = self.ledger.differences(&points, recovered, ignored);
        require(
            differences.is_empty(),
            "a recovery succeeds with the wrong objects",
            differences.join("\n"),
        )
    }

    /// A restore with `--at` returns one whole backup of each collection that was made by then and is still there.
    fn check_past(&self, recovered: &Contents, time: i64, ignored: &BTreeSet<char>) -> Judged {
        let names = self.site.vault.names();
        let has_archive = |point: &Point| {
            // A backup that continues a killed one may keep an archive of that attempt.
            let is_near = |name: &&String| (0..=600).contains(&(point.time - self.made[*name]));
            names
                .iter()
                .filter(is_near)
                .any(|it| it.starts_with(point.collection))
        };
        let points = COLLECTIONS.iter().flat_map(|it| self.ledger.points_of(it));
        let points = Vec::from_iter(points.filter(|it| it.time <= time && has_archive(it)));
        let differences = self.ledger.differences(&points, recovered, ignored);
        require(
            differences.is_empty(),
            "a restore with --at succeeds with the wrong objects",
            differences.join("\n"),
        )
    }

    pub fn check_gone_back(&self, tenant: char, time: i64) -> Judged {
        let others = ('a'..='z').filter(|it| *it != tenant).collect();
        self.check_past(&self.ledger.contents(), time, &others)
    }

    /// A tenant that has returned is whole in each collection that has a copy of it.
    pub fn check_returned(&self, tenant: char) -> Judged {
        let present = self.ledger.contents();
        let stored = self.site.vault.objects();
        for place in COLLECTIONS.map(|it| (it, tenant)) {
            let is_whole = match present.get(&place) {
                Some(objects) => {
                    self.ledger.had_before(place, objects) || self.lacks_targets(&present, tenant)
                }
                None => !stored.iter().any(|(saved, ..)| *saved == place),
            };
            let found = present.get(&place).map(shown);
            require(
                is_whole,
                "a tenant returns in part",
                format!("{place:?} has {found:?}"),
            )?;
        }
        Ok(())
    }

    /// True if the archives of the two collections have the tenant from different days, so that references lack targets.
    fn lacks_targets(&self, contents: &Contents, tenant: char) -> bool {
        let [users, docs] = COLLECTIONS.map(|it| contents.get(&(it, tenant)));
        users
            .zip(docs)
            .is_some_and(|(users, docs)| docs.keys().any(|it| !users.contains_key(it)))
    }

    /// Runs the runbook on the empty spare server, and judges a success. `flags` may have `--at`.
    pub fn try_recovery(&mut self, seat: Seat, flags: &str) -> Judged<Ended> {
        self.site.spare.wipe(self.site.setup.has_roles);
        let mut line = format!("{} {flags}", self.runbook());
        if seat == Seat::Elsewhere {
            // This recovery gets a copy of the destination, so that it leaves no trace in the month.
            let folder = self.site.world.path().join("elsewhere");
            let _ = std::fs::remove_dir_all(&folder);
            copy_folder(&self.site.vault.folder, &folder.join("vault"));
            line += " --from elsewhere/vault";
        }
        let ended = self.run(seat, &words_of(&line))?;
        if ended.code != Some(0) {
            return Ok(ended);
        }
        let recovered = self.site.spare.contents();
        let none = BTreeSet::new();
        if let Some(time) = flags.strip_prefix("--at ") {
            self.check_past(
                &recovered,
                time.parse::<jiff::Timestamp>().unwrap().as_second(),
                &none,
            )?;
            return Ok(ended);
        }
        self.check_recovered(&recovered, &none)?;
        let roles = &self.saved_roles - &self.site.spare.roles();
        require(
            roles.is_empty(),
            "a recovery succeeds without saved roles",
            format!("{roles:?}"),
        )?;
        Ok(ended)
    }

    /// `status` is 0 only if the recovery does what it says, and is 0 if nothing has happened.
    pub fn check_status(&mut self) -> Judged {
        let status = self.run_line("status")?;
        let recovery = self.try_recovery(Seat::Elsewhere, "")?;
        if status.code != Some(0) {
            let is_unsaved = self.ledger.has_unsaved_repair(&self.site.home.activities());
            return require(
                self.is_troubled || self.has_hidden_loss() || is_unsaved,
                "`status` raises a false alarm",
                "",
            );
        }
        self.check_no_tenant_awaited()?;
        let is_vague = status.stdout.contains("if its references lack");
        require(
            !is_vague || self.site.setup.is_encrypted,
            "`status` does not predict the exit code",
            "",
        )?;
        if recovery.code == Some(0) {
            return require(
                !status.stdout.contains("some of its references lack"),
                "`status` predicts a failure, but the recovery succeeds",
                "",
            );
        }
        let recovered = self.site.spare.contents();
        let unsaved = self.ledger.unsaved_tenants();
        let torn =
            BTreeSet::from_iter(('a'..='z').filter(|it| self.lacks_targets(&recovered, *it)));
        let is_foreseen = recovery.code == Some(3) && status.stdout.contains("exit with 3");
        let is_explained = is_foreseen && !(unsaved.is_empty() && torn.is_empty());
        require(is_explained, "`status` is 0, but the recovery fails", "")?;
        self.check_recovered(&recovered, &(&unsaved | &torn))
    }
}
