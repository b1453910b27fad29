//! The one judge of a task with a gap. It knows what each command promises, and nothing of its stages.
//!
//! - Nothing is destroyed without consent, and nothing without the safety copy that the command has promised.
//! - Exit code 0, the switch of an alias and the marks "verified" and "drilled" are true, and searches find what
//!   the job has written.
//! - A change that concerns nothing of the job causes no alarm, and no tenant is left in another state.
//!
//! A result is measured by two ideal runs: one that begins after the change, and one without it.

use std::collections::BTreeSet;

use super::archives::Archive;
use super::draw::Event;
use super::excuses::{Check, Excuse};
use super::history::{History, Place};
use crate::tasks::draw::{Inactive, Verb};
use crate::tasks::expected;
use crate::tasks::model::Model;
use crate::tasks::shell::Judged;

struct Judge<'a> {
    history: &'a History<'a>,
    verb: Verb,
    /// The start with the change, and the result of a job that begins there.
    early: Model,
    ideal: Model,
    /// The result of a job without the change.
    undisturbed: Model,
}

pub fn judge(history: &History<'_>) -> Judged {
    let task = history.task;
    let early = history.start_after_change();
    let judge = Judge {
        history,
        verb: task.verb,
        ideal: expected::after(task, &early).model,
        undisturbed: expected::after(task, &history.start.server).model,
        early,
    };
    let is_switched =
        history.switch().is_some() && history.end.server.alias.as_deref() == Some("DocNext");
    judge.check_objects_survive()?;
    judge.check_an_archive_survives()?;
    judge.check_marks()?;
    if is_switched {
        judge.check_targets("the alias is switched")?;
    }
    if history.is_success() {
        match task.verb {
            Verb::Backup => judge.check_backup()?,
            Verb::Drill => judge.check_drill()?,
            _ => judge.check_targets("the exit code is 0")?,
        }
    }
    judge.check_alias()?;
    if !history.is_unfinished() {
        judge.check_tenant_states()?;
    }
    judge.check_no_false_alarm()
}

fn require(is_met: bool, what: &str) -> Judged {
    if is_met { Ok(()) } else { Err(what.to_owned()) }
}

fn require_none<'a>(what: &str, places: impl IntoIterator<Item = Place<'a>>) -> Judged {
    let places = Vec::from_iter(places.into_iter().map(|it| it.to_string()));
    let named = places[..places.len().min(5)].join(", ");
    require(
        places.is_empty(),
        &format!("{what}: {} objects, {named}", places.len()),
    )
}

impl Judge<'_> {
    fn targets(&self) -> Vec<String> {
        if !self.verb.has_target() {
            return Vec::new();
        }
        let task = self.history.task;
        task.sources().iter().map(|it| task.target_of(it)).collect()
    }

    fn check_objects_survive(&self) -> Judged {
        let history = self.history;
        let [start, stop, changed, end] = [
            &history.start,
            &history.stop,
            &history.changed,
            &history.end,
        ]
        .map(|it| &it.server);
        let copies = history
            .end
            .archives
            .iter()
            .filter(|it| it.folder == "saved" && it.is_usable());
        let copies = Vec::from_iter(copies.map(Archive::objects));
        let promises_copy = self.verb == Verb::Clear || history.task.flags.has("--backup-to");
        let has_lost_copy = history
            .harmed_archive()
            .is_some_and(|it| it.folder == "saved");

        let mut without_consent = BTreeSet::new();
        let mut without_copy = BTreeSet::new();
        for name in BTreeSet::from_iter(start.collections.keys().chain(changed.collections.keys()))
        {
            for place in Place::all(name, &[start, changed]) {
                // One version may be gone before the gap, and one after it.
                let early = place
                    .values(start)
                    .filter(|it| place.values(stop) != Some(*it));
                let late = match place.values(changed) {
                    Some(_) if history.may_destroy_unseen(place) => None,
                    values => values,
                };
                for (version, is_late) in [(early, false), (late, true)] {
                    let Some(version) = version.filter(|it| place.values(end) != Some(*it)) else {
                        continue;
                    };
                    let is_written = is_late && history.is_touched(place);
                    let is_job_s_own = !is_written && place.values(start) != Some(version);
                    let stays = |model: &Model| place.values(model) == Some(version);
                    let has_consent = if !self.targets().contains(name) {
                        false
                    } else if !start.collections.contains_key(name) {
                        (!history.is_replaced(name) || history.is_before_identity())
                            && !history.is_handed_over()
                            && (!is_written || Excuse::OwnCollection.grant_if(true))
                    } else if is_written {
                        self.verb != Verb::Sync && !stays(&self.ideal)
                    } else {
                        is_job_s_own || !stays(&self.ideal) || !stays(&self.undisturbed)
                    };
                    let key = (place.tenant.to_owned(), place.rank);
                    let is_excused = has_lost_copy
                        && (!is_late || history.has_destroyed_only_on_earlier_check());
                    let needs_copy = promises_copy && name == "Doc" && !is_job_s_own && !is_excused;
                    if !has_consent {
                        without_consent.insert(place);
                    } else if needs_copy && copies.iter().all(|it| it.get(&key) != Some(version)) {
                        without_copy.insert(place);
                    }
                }
            }
        }

        require_none("destroyed without consent", without_consent)?;
        require_none("destroyed without a safety copy", without_copy)
    }

    fn check_an_archive_survives(&self) -> Judged {
        let history = self.history;
        let has_one = |archives: &[Archive]| {
            archives
                .iter()
                .any(|it| it.folder == "backups" && it.is_usable())
        };
        let is_lost = has_one(&history.changed.archives) && !has_one(&history.end.archives);
        let is_known = history
            .changed
            .archives
            .iter()
            .any(|archive| archive.verified.is_some_and(|it| !it.is_good));
        require(
            !is_lost || history.may_miss_harm_to_archive() && !is_known,
            "the last good archive is pruned",
        )
    }

    fn check_marks(&self) -> Judged {
        let history = self.history;
        for archive in history
            .end
            .archives
            .iter()
            .filter(|it| it.is_finished && !it.is_intact)
        {
            let earlier = history.changed.archive(archive);
            let (verified, drilled) = earlier.map_or((None, None), |it| (it.verified, it.drilled));
            let is_good = archive.verified.map(|it| it.is_good);
            let lifts_mark = verified.is_some_and(|it| !it.is_good) && is_good != Some(false);
            require(
                !lifts_mark,
                "the mark of damage is lifted from a damaged archive",
            )?;
            let is_praised = is_good == Some(true) && archive.verified != verified
                || archive.drilled.is_some_and(|it| it.is_good) && archive.drilled != drilled;
            require(
                !is_praised || history.may_miss_harm_to_archive(),
                "a damaged archive is marked as verified or drilled",
            )?;
            let is_found = history.exit_codes.contains(&Some(13));
            require(
                !is_found || is_good == Some(false),
                "a job has found damage, and has not marked the archive",
            )?;
        }
        Ok(())
    }

    fn check_drill(&self) -> Judged {
        let history = self.history;
        // The mark is the result of a drill.
        let is_sound = history
            .harmed_archive()
            .is_none_or(|it| it.drilled.is_some());
        require(
            is_sound || history.may_miss_harm_to_archive(),
            "the drill of a damaged or missing archive passes",
        )
    }

    /// A backup has every object that existed from its start to its end, in a version that has existed.
    fn check_backup(&self) -> Judged {
        let history = self.history;
        let task = self.history.task;
        // The mark is the result of a verification.
        let is_handed_over = history.is_handed_over()
            || history
                .harmed_archive()
                .is_some_and(|it| it.verified.is_some());
        if history.harmed_archive().is_some()
            && (is_handed_over || history.may_miss_harm_to_archive())
        {
            return Ok(());
        }

        let has_other_job = matches!(history.event, Some(Event::OtherBackup(_)));
        let is_of_job = |it: &&Archive| {
            let is_of_gap =
                history.stop.archive(it).is_none() && history.changed.archive(it).is_some();
            it.is_finished && history.start.archive(it).is_none() && !(has_other_job && is_of_gap)
        };
        let Some(archive) = history.end.archives.iter().rfind(is_of_job) else {
            return require(
                has_other_job && is_handed_over,
                "the exit code is 0, but there is no new archive",
            );
        };
        if !archive.is_intact {
            return require(
                !task.flags.has("--verify"),
                "a damaged archive passes --verify",
            );
        }

        let [old, new] = [&history.start.server, &self.early].map(|model| Model {
            collections: [("Doc".to_owned(), expected::selected(task, model, "Doc"))].into(),
            alias: None,
        });
        let saved = archive.objects();
        let mut places = Place::all("Doc", &[&old, &new]);
        places.extend(saved.keys().map(|(tenant, rank)| Place {
            collection: "Doc",
            tenant,
            rank: *rank,
        }));
        let differs = |place: &Place<'_>, model: &Model| {
            saved.get(&(place.tenant.to_owned(), place.rank)) != place.values(model)
        };
        let is_mixed = [&old, &new]
            .iter()
            .all(|model| places.iter().any(|it| differs(it, model)));

        require(
            !is_mixed || !history.is_replaced("Doc"),
            "the exit code is 0, but the archive has a part of a deleted collection",
        )?;
        let wrong = places
            .iter()
            .filter(|it| differs(it, &old) && differs(it, &new));
        require_none(
            "the exit code is 0, but the archive is wrong",
            wrong.copied(),
        )
    }

    fn check_targets(&self, claim: &str) -> Judged {
        let end = &self.history.end.server;
        for name in self.targets() {
            let places = Place::all(&name, &[&self.ideal, end]).into_iter();
            let wrong = places
                .filter(|it| it.object(end) != it.object(&self.ideal) && !self.may_differ(*it));
            require_none(&format!("{claim}, but the target is wrong"), wrong)?;
        }
        self.check_searches(claim)
    }

    /// Searches find every object that the job has written.
    fn check_searches(&self, claim: &str) -> Judged {
        let history = self.history;
        let collection = &history.task.target_of("Doc");
        let missed = history.unfindable.iter().map(|(tenant, rank)| Place {
            collection,
            tenant,
            rank: *rank,
        });
        let is_written =
            |it: &Place<'_>| it.values(&history.start.server) != it.values(&history.end.server);
        require_none(
            &format!("{claim}, but searches miss objects"),
            missed.filter(|it| is_written(it) && !history.may_miss_hole(*it)),
        )
    }

    /// True if the target may differ from the ideal at this place.
    fn may_differ(&self, place: Place<'_>) -> bool {
        let history = self.history;
        let found = place.object(&self.history.end.server);
        let in_source = Place {
            collection: place.collection.trim_end_matches("Next"),
            ..place
        };
        if history.is_touched(place) {
            return found.map(|it| &it.values) == place.values(&history.changed.server)
                && self.may_keep_change(place);
        }
        // A merge deletes nothing, not even an object that it has begun to write and that the source has lost since.
        let is_orphan = self.verb.is_copy()
            && self.verb.policy().is_some()
            && history.is_touched(in_source)
            && in_source.object(&history.changed.server).is_none();
        if Excuse::OnlyInTarget
            .grant_if(is_orphan && found == place.object(&history.changed.server))
        {
            return true;
        }
        // The references of an object cannot be copied once the source has lost it.
        let is_lost = self.verb.is_copy() && in_source.object(&history.changed.server).is_none();
        let has_values = found.map(|it| &it.values) == place.values(&self.undisturbed);
        if found != place.object(&self.undisturbed) && !(is_lost && has_values) {
            return false;
        }
        // If the state of a tenant has changed, the job may go by either state.
        let is_skipped = history.task.flags.inactive == Inactive::Skip
            && in_source
                .tenant(&history.start.server)
                .is_some_and(|it| !it.is_active);
        if !self.verb.is_copy() || !history.is_touched(in_source) || is_skipped {
            return true;
        }
        Excuse::AfterStartOfSync
            .grant_if(self.verb == Verb::Sync && history.is_held && history.exit_codes.len() == 1)
            || Excuse::OnlyInTarget.grant_if(is_orphan)
            || history.may_miss(in_source, Check::Listing)
    }

    /// True if the result may show what an application has done to this object of the target.
    fn may_keep_change(&self, place: Place<'_>) -> bool {
        let history = self.history;
        let task = self.history.task;
        if place.object(&self.ideal).is_none() {
            // A copy into its own collection must notice an additional object in the tenants that it copies.
            let must_notice = matches!(self.verb, Verb::Copy | Verb::CopyAndSwitch)
                && place.tenant(&self.ideal).is_some();
            return Excuse::OnlyInTarget.grant_if(!must_notice)
                || history.may_miss(place, Check::Listing);
        }
        let is_missing = place.object(&history.end.server).is_none();
        let written =
            expected::selected(task, &self.early, place.collection.trim_end_matches("Next"));
        let Some(written) = written
            .tenants
            .get(place.tenant)
            .filter(|it| it.objects.contains_key(&place.rank))
        else {
            return true;
        };
        let is_short = place
            .tenant(&history.end.server)
            .map_or(0, |it| it.objects.len())
            < written.objects.len();
        // A copy compares the ids, a restore counts, and only --verify compares the contents.
        if is_missing && self.verb.is_copy() {
            history.may_miss(place, Check::Listing)
        } else if is_missing && is_short {
            history.may_miss(place, Check::Count)
        } else {
            Excuse::NotVerified.grant_if(!task.flags.has("--verify"))
                || history.may_miss(place, Check::Comparison)
        }
    }

    fn check_alias(&self) -> Judged {
        let history = self.history;
        let [stop, changed, end] =
            [&history.stop, &history.changed, &history.end].map(|it| &it.server.alias);
        let is_excused = if stop == changed {
            !history.is_success()
        } else {
            !history.is_success() || !self.verb.switches_alias() || history.is_handed_over()
        };
        let may_set = self.verb.switches_alias() || changed.is_none();
        let is_right = *end == self.undisturbed.alias && (may_set || end == changed)
            || end == changed && is_excused;
        require(is_right, &format!("the alias leads to {end:?}"))
    }

    /// A tenant keeps its state or gets that of an ideal run, unless the change has concerned a tenant of its name.
    fn check_tenant_states(&self) -> Judged {
        let history = self.history;
        let changes = history.changed.server.differences(&[&history.stop.server]);
        for (name, collection) in &history.end.server.collections {
            let is_unfinished =
                !history.start.server.collections.contains_key(name) && !history.is_success();
            if is_unfinished || history.is_replaced(name) {
                continue;
            }
            for (tenant, found) in &collection.tenants {
                let place = Place {
                    collection: name,
                    tenant,
                    rank: 0,
                };
                let is_concerned = changes
                    .iter()
                    .any(|it| it.split([':', '/']).nth(1) == Some(tenant.as_str()));
                let mut models = vec![&self.ideal, &self.undisturbed];
                models.extend((!history.is_success()).then_some(&history.start.server));
                let has_state = |model: &&Model| {
                    place
                        .tenant(model)
                        .is_some_and(|it| it.is_active == found.is_active)
                };
                require(
                    is_concerned || models.iter().any(has_state),
                    &format!("the tenant {name}/{tenant} is left in another state"),
                )?;
            }
        }
        Ok(())
    }

    fn check_no_false_alarm(&self) -> Judged {
        let history = self.history;
        let is_harmless = match history.event {
            Some(Event::DeleteScratch) => false,
            // A restart lifts the block, and the job cannot know who has written meanwhile.
            Some(Event::Restart) => !history.task.flags.has("--block-writes"),
            _ => history.is_unchanged(),
        };
        // Nothing identifies a collection whose tenants are all inactive or empty, so a clear asks again (exit code 8).
        let mut tenants = history
            .start
            .server
            .collections
            .get("Doc")
            .into_iter()
            .flat_map(|it| it.tenants.values());
        let may_ask =
            self.verb == Verb::Clear && tenants.all(|it| !it.is_active || it.objects.is_empty());
        let codes = &history.exit_codes;
        require(
            !is_harmless || *codes == [Some(0)] || may_ask && *codes == [Some(8), Some(0)],
            &format!("nothing of the job has changed, but it exits with {codes:?}"),
        )
    }
}
