//! Plays the steps of a script. README.md explains each step.

use std::collections::{BTreeMap, BTreeSet};

use elysiactl::api::Connection;
use elysiactl::sandbox::Activity;
use support::program::Ended;

use super::judge::{Finding, Judged, Loss, require};
use super::ledger::{HOUR, Ledger};
use super::server::{Contents, Place};
use super::setup::Setup;
use super::site::{Seat, Site};

/// A time that a script has named, and what the server held then.
pub struct Moment {
    pub time: i64,
    pub contents: Contents,
}

pub struct Month {
    pub site: Site,
    pub ledger: Ledger,
    /// No number of an object and no title is as large as this plus 100.
    pub unused_number: u32,
    /// The tenants that were inactive before a backup, and that nothing else has touched since.
    pub sleeping: BTreeSet<Place>,
    /// The roles at the last finished backup of all collections.
    pub saved_roles: BTreeSet<String>,
    /// The time at which each archive has appeared.
    pub made: BTreeMap<String, i64>,
    /// The archives with the tag that the profile keeps.
    pub held: BTreeSet<String>,
    /// What the last accident has taken, until the operator has dealt with it.
    pub loss: Option<Loss>,
    /// The archives that an accident has deleted.
    pub lost_archives: BTreeSet<String>,
    /// The tenants and numbers of the objects that accidents have taken, while `status` could not see that.
    pub hidden_losses: BTreeSet<(Place, u32)>,
    /// True if such an accident has damaged a tenant that had no copy.
    pub has_hidden_unsaved_tenants: bool,
    /// False while nothing has happened that `status` may report.
    pub is_troubled: bool,
    /// When the next command is killed.
    pub kill: Option<[u32; 2]>,
    pub last: Option<Ended>,
    pub moments: BTreeMap<String, Moment>,
}

/// The end of a script that has broken a rule.
pub struct Failure {
    pub finding: Finding,
    /// The number of lines that were played.
    pub lines: usize,
    pub transcript: String,
}

/// Plays a script, and returns its transcript.
pub fn play(script: &[String], real: Option<&Connection>) -> Result<String, Failure> {
    let mut setup = Setup::parse(&script[0]);
    setup.has_roles &= real.is_none();
    let mut month = Month::new(setup, real);
    for (at, line) in script.iter().enumerate().skip(1) {
        month.site.transcript += &format!("{line}\n");
        // The faults of the last release are known, so the judge begins with the upgrade.
        if let Err(finding) = month.step(line)
            && !month.site.setup.is_old
        {
            let transcript = std::mem::take(&mut month.site.transcript);
            return Err(Failure {
                finding,
                lines: at + 1,
                transcript,
            });
        }
    }
    Ok(std::mem::take(&mut month.site.transcript))
}

impl Drop for Month {
    fn drop(&mut self) {
        self.site.home.wipe(false);
    }
}

impl Month {
    fn new(setup: Setup, real: Option<&Connection>) -> Month {
        let site = Site::new(setup, real);
        assert_eq!(site.home.collections(), [""; 0], "the server must be empty");
        site.home.wipe(site.setup.has_roles);
        site.write_profile();
        Month {
            site,
            ledger: Ledger::default(),
            unused_number: 0,
            sleeping: BTreeSet::new(),
            saved_roles: BTreeSet::new(),
            made: BTreeMap::new(),
            held: BTreeSet::new(),
            loss: None,
            lost_archives: BTreeSet::new(),
            hidden_losses: BTreeSet::new(),
            has_hidden_unsaved_tenants: false,
            is_troubled: false,
            kill: None,
            last: None,
            moments: BTreeMap::new(),
        }
    }

    fn step(&mut self, line: &str) -> Judged {
        let mut line = line.to_owned();
        for (name, moment) in &self.moments {
            let time = jiff::Timestamp::from_second(moment.time).unwrap();
            line = line.replace(&format!("@{name}"), &time.to_string());
        }
        let (verb, rest) = line.split_once(' ').unwrap_or((&line, ""));
        match verb {
            "night" => {
                self.wait(self.site.setup.period);
                self.back_up(rest)
            }
            "backup" => self.back_up(rest),
            "kill-in-job" => self.kill_in_job(rest),
            "run" => self.run_line(rest).map(drop),
            "follow-once" => self.follow(&self.last.clone().unwrap(), 1).map(drop),
            "recover" => self.recover(),
            "go-back" => self.go_back(rest),
            "bring-back" => self.bring_back(rest),
            "fix" => self.fix_problems(rest == "smoothly"),
            "look" => self.look_at_status(),
            "accept" => self.accept_losses(),
            "slip" => self.slip(rest),
            "check" => self.check_status(),
            "probe" => self.try_recovery(Seat::Elsewhere, rest).map(drop),
            "rehearse" => self.try_recovery(Seat::Rehearsal, rest).map(drop),
            "exits" | "says" | "omits" | "server-has" | "spare-has" | "archives-have" => {
                self.expect(verb, rest)
            }
            _ => {
                self.change_world(&Vec::from_iter(line.split_whitespace()));
                Ok(())
            }
        }
    }

    /// Plays a step in which the program does not run.
    fn change_world(&mut self, words: &[&str]) {
        let number = |word: &str| word.parse::<u32>().unwrap();
        match *words {
            ["collections"] => self.site.home.create_collections(),
            ["create", tenants, count] => self.create_tenants(tenants, number(count)),
            ["add", tenants, count] => self.add_objects(tenants, number(count)),
            ["change", tenants] => self.change_objects(tenants),
            ["spoil", tenants] => self.spoil_objects(tenants),
            ["empty", tenants] => self.empty_tenants(tenants),
            ["thin", tenants, count] => self.thin_tenants(tenants, number(count)),
            ["delete", tenants] => self.delete_tenants(tenants),
            ["wake", tenants] => self.set_activity(tenants, None, Activity::Hot),
            ["sleep", tenants] => self.set_activity(tenants, None, Activity::Cold),
            ["sleep", tenants, name] => self.set_activity(tenants, Some(name), Activity::Cold),
            ["offload", tenants] => self.set_activity(tenants, None, Activity::Frozen),
            ["role", name] if self.site.setup.has_roles => self.site.home.create_role(name),
            ["role", _] => {}
            ["accident", ref steps @ ..] => {
                let before = self.ledger.contents();
                for step in steps.split(|it| *it == "and") {
                    self.change_world(step);
                }
                self.record_loss(&before, false);
            }
            ["drop", name] => {
                self.site.home.delete_collection(name);
                let mut left = self.ledger.contents();
                left.retain(|(collection, _), _| *collection != name);
                self.ledger.record_all(self.site.now(), &left);
                self.sleeping.retain(|(collection, _)| *collection != name);
                self.is_troubled = true;
            }
            ["lose-server"] => {
                let before = self.ledger.contents();
                self.site.home.wipe(self.site.setup.has_roles);
                self.ledger.record_all(self.site.now(), &Contents::new());
                self.sleeping.clear();
                self.record_loss(&before, true);
            }
            ["lose-jobs"] => _ = std::fs::remove_dir_all(self.site.world.state_dir()),
            ["lose-archive", name, age] => self.lose_archive(name, number(age) as usize),
            ["move"] => self.site.move_server(),
            ["kill", changes, messages] => self.kill = Some([changes, messages].map(number)),
            ["kill-reading", name] => self.site.kills_reading = Some(name.to_owned()),
            ["hours", hours] => self.wait(i64::from(number(hours)) * HOUR),
            ["moment", name] => {
                self.site.pass(60);
                let time = self.site.now();
                let contents = self.ledger.contents();
                self.moments
                    .insert(name.to_owned(), Moment { time, contents });
            }
            ["recorded", name] => self.load_recording(name),
            ["upgrade"] => {
                self.site.setup.is_old = false;
                self.site.write_profile();
            }
            _ => panic!("unknown step: {words:?}"),
        }
    }

    /// Lets time pass. The clock of a real server stays behind, so all its objects then look newer than a killed job,
    /// and the tenants that the job has activated rightly stay active.
    fn wait(&mut self, seconds: i64) {
        self.site.pass(seconds);
        if self.site.home.store.is_none() {
            self.sleeping.clear();
        }
    }

    /// Deletes the folder of an archive, as a lifecycle rule does. `age` counts from the newest. The only one stays.
    fn lose_archive(&mut self, collection: &str, age: usize) {
        let mut names = Vec::from_iter(
            self.site
                .vault
                .names()
                .into_iter()
                .filter(|it| it.starts_with(collection)),
        );
        names.sort_by_key(|it| std::cmp::Reverse(self.made[it]));
        if names.len() > 1 {
            let name = &names[age.min(names.len() - 1)];
            std::fs::remove_dir_all(self.site.vault.folder.join(name)).unwrap();
            self.site.vault.refresh();
            self.site.transcript += &format!("    {name} is gone\n");
            self.held.remove(name);
            self.lost_archives.insert(name.clone());
            self.is_troubled = true;
        }
    }

    /// Checks what a written history expects of the last command, of a server or of the archives.
    fn expect(&self, verb: &str, rest: &str) -> Judged {
        let is_met = match verb {
            "exits" => {
                let code = self.last.as_ref().and_then(|it| it.code);
                rest.split(' ').any(|it| it.parse().ok() == code)
            }
            "says" | "omits" => {
                let last = self.last.as_ref().unwrap();
                (last.stdout.contains(rest) || last.stderr.contains(rest)) == (verb == "says")
            }
            _ => {
                let (tenants, moment) = rest.split_once(" of ").unwrap();
                let is_named = |place: &Place| tenants.contains(place.1);
                let mut expected = self.moments[moment].contents.clone();
                expected.retain(|place, _| is_named(place));
                if verb == "archives-have" {
                    let stored = self.site.vault.objects();
                    super::judge::writes_in(&expected).is_subset(&stored)
                } else {
                    let server = if verb == "spare-has" {
                        &self.site.spare
                    } else {
                        &self.site.home
                    };
                    let found = server
                        .contents()
                        .into_iter()
                        .filter(|(place, _)| is_named(place));
                    Contents::from_iter(found) == expected
                }
            }
        };
        require(
            is_met,
            "the history ends otherwise than it must",
            format!("{verb} {rest}"),
        )
    }
}
