//! What cron and the operator run. Messages only supply the next command; exit codes, the server and the ledger decide.

use std::collections::BTreeSet;

use elysiactl::job::JobKind;
use elysiactl::sandbox::Activity;
use support::program::Ended;

use super::judge::{Finding, Judged, require};
use super::ledger::{Attempt, Treatment};
use super::month::Month;
use super::printed;
use super::server::{COLLECTIONS, Place};
use super::site::Seat;
use super::vault::Stored;

/// How often the operator follows the hint of a command that a hint has named.
const HINT_DEPTH: usize = 3;

/// How often the operator runs the fixes of `status` before giving up.
const FIX_ROUNDS: usize = 4;

pub fn words_of(line: &str) -> Vec<String> {
    shlex::split(line).unwrap_or_else(|| panic!("a shell cannot read `{line}`"))
}

fn has(words: &[String], word: &str) -> bool {
    words.iter().any(|it| it == word)
}

/// True if an archived object refers to one that no archive has, because its tenant was saved in only one collection.
fn has_orphans(stored: &BTreeSet<Stored>) -> bool {
    let keys = |name: &str| {
        BTreeSet::from_iter(
            stored
                .iter()
                .filter(|((collection, _), ..)| *collection == name)
                .map(|&((_, tenant), number, _)| (tenant, number)),
        )
    };
    !keys("Doc").is_subset(&keys("User"))
}

impl Month {
    pub fn run_line(&mut self, line: &str) -> Judged<Ended> {
        self.run(Seat::Home, &words_of(line))
    }

    /// Runs a command, enters its effects in the ledger, and judges what it has deleted.
    pub fn run(&mut self, seat: Seat, words: &[String]) -> Judged<Ended> {
        let is_at_home = seat == Seat::Home && !has(words, "--dry-run");
        // On an empty server a backup fails at once, and is no attempt that a recovery may return.
        let is_backup = is_at_home && has(words, "backup") && !self.is_server_empty();
        let before = is_backup.then(|| self.site.home.activities());
        let stored = self.site.vault.objects();

        let kill = self.kill.take();
        let ended = self.site.run(seat, words, kill);
        self.last = Some(ended.clone());

        let time = self.site.now();
        self.site.vault.refresh();
        for name in self.site.vault.names() {
            if !self.made.contains_key(&name) {
                self.held.extend(has(words, "hold").then(|| name.clone()));
                self.made.insert(name, time);
            }
        }

        self.is_troubled |= ended.code.is_none();
        if let Some(before) = &before {
            let after = &self.site.home.activities();
            let treatment = self.treatment_in(words);
            let is_finished = ended.code == Some(0);
            self.record_backup(
                words,
                &Attempt {
                    time,
                    treatment,
                    is_finished,
                    before,
                    after,
                },
            )?;
        } else if is_at_home && (has(words, "restore") || has(words, "jobs")) {
            let contents = self.site.home.contents();
            self.ledger
                .record_restore(time, &contents, ended.code != Some(0));
            for (key, _) in ended.stderr.lines().filter_map(|line| {
                line.strip_prefix("rejected: ")?
                    .split_once(": the server refuses")
            }) {
                self.ledger
                    .record_refused_references(key.chars().last().unwrap());
            }
            self.sleeping.clear();
            self.is_troubled = true;
        }

        let hides_counts = ended.stdout.contains("hide their counts");
        require(
            !hides_counts || self.site.setup.is_encrypted,
            "`status` finds no counts in archives that are not encrypted",
            "",
        )?;

        // After an earlier loss that nobody has dealt with, the operator must choose, and gives up all that came later.
        if is_at_home && ended.code == Some(15) && self.has_hidden_loss() {
            self.loss = None;
        }
        if is_at_home && let Some(loss) = &mut self.loss {
            loss.is_awaited &= !has(words, "--accept-loss");
            loss.is_visible |= before.as_ref().is_some_and(|found| {
                let is_awake = |it: &Place| found.get(it) == Some(&Activity::Hot);
                words.iter().any(|it| it.starts_with("--activate"))
                    || loss.asleep.iter().any(is_awake)
            });
            loss.must_return |= loss.is_visible && has(words, "restore");
            loss.is_declared_uncounted |=
                hides_counts || ended.stderr.contains("left alone and not counted");
        }

        self.check_deletions(&stored)?;
        Ok(ended)
    }

    fn is_server_empty(&self) -> bool {
        self.site.home.collections().is_empty()
    }

    fn treatment_in(&self, words: &[String]) -> Treatment {
        match words.iter().position(|it| it == "--activate-every") {
            _ if has(words, "--activate-tenants") => Treatment::Activate,
            Some(at) => {
                Treatment::Every(humantime::parse_duration(&words[at + 1]).unwrap().as_secs() as i64)
            }
            None if has(words, "--skip-inactive") => Treatment::Skip,
            None => self.site.setup.current_treatment(),
        }
    }

    fn record_backup(&mut self, words: &[String], attempt: &Attempt<'_>) -> Judged {
        let is_of_all = !COLLECTIONS.iter().any(|it| has(words, it));
        for name in COLLECTIONS
            .into_iter()
            .filter(|it| is_of_all || has(words, it))
        {
            self.ledger.record_backup(name, attempt);
        }
        let inactive = attempt
            .before
            .iter()
            .filter(|(_, activity)| **activity != Activity::Hot);
        self.sleeping.extend(inactive.map(|(place, _)| *place));
        if !(attempt.is_finished && is_of_all) {
            return Ok(());
        }
        if self.site.setup.has_roles {
            self.saved_roles = self.site.home.roles();
        }
        let mut awake = std::mem::take(&mut self.sleeping);
        awake.retain(|it| attempt.after.get(it) == Some(&Activity::Hot));
        require(
            awake.is_empty(),
            "a backup has left tenants active",
            format!("{awake:?}"),
        )
    }

    /// The scheduled backup, which must succeed unless it is killed, the server is empty, or a killed restore still
    /// fills the server.
    pub fn back_up(&mut self, flags: &str) -> Judged {
        let ended = self.run_line(&format!("col backup {flags}"))?;
        let is_filling = || {
            self.site
                .world
                .jobs()
                .iter()
                .any(|it| !it.is_done && it.spec.identity.kind == JobKind::Restore)
        };
        require(
            matches!(ended.code, None | Some(0))
                || ended.code == Some(10) && self.is_server_empty()
                || is_filling(),
            "a scheduled backup fails",
            "",
        )
    }

    /// Kills a backup later and later, until it leaves an unfinished job.
    pub fn kill_in_job(&mut self, flags: &str) -> Judged {
        for messages in (10..).step_by(6) {
            self.kill = Some([0, messages]);
            let ended = self.run_line(&format!("col backup {flags}"))?;
            assert_eq!(ended.code, None, "the backup has ended before its kill");
            if self.site.world.jobs().iter().any(|it| !it.is_done) {
                break;
            }
        }
        Ok(())
    }

    /// The flags with which the runbook restores everything.
    pub fn runbook(&self) -> String {
        let access = if self.site.setup.has_roles {
            " --with-access --new-keys-to keys.json"
        } else {
            ""
        };
        format!("col restore --all{access} --verify --resume")
    }

    /// Runs a command again after a kill, as the manual says.
    fn run_to_end(&mut self, line: &str) -> Judged<Ended> {
        let ended = self.run_line(line)?;
        if ended.code.is_none() {
            self.run_line(line)
        } else {
            Ok(ended)
        }
    }

    /// Runs the runbook on the server of the applications, and follows its hints.
    pub fn recover(&mut self) -> Judged {
        let was_empty = self.ledger.contents().is_empty();
        let ended = self.run_to_end(&self.runbook())?;
        if ended.code == Some(0) && was_empty {
            return self.check_recovered(&self.ledger.contents(), &BTreeSet::new());
        }
        self.follow_hints().map(drop)
    }

    /// Puts one tenant back to a time, as `docs/restore.md` says. `rest` has the tenant and the time.
    pub fn go_back(&mut self, rest: &str) -> Judged {
        let (tenant, time) = rest.split_once(' ').unwrap();
        let line =
            format!("col restore --all --at {time} --tenant {tenant} --replace --force --resume");
        if self.run_to_end(&line)?.code != Some(0) {
            return Ok(());
        }
        self.check_gone_back(
            tenant.parse().unwrap(),
            time.parse::<jiff::Timestamp>().unwrap().as_second(),
        )
    }

    /// Asks for a deleted tenant, and follows the hint that names its archives.
    pub fn bring_back(&mut self, tenant: &str) -> Judged {
        let was_gone = !self
            .ledger
            .contents()
            .keys()
            .any(|(_, letter)| tenant.contains(*letter));
        self.run_line(&format!(
            "col restore --all --tenant {tenant} --merge --force --resume"
        ))?;
        let is_done = self.follow_hints()?;
        if is_done && was_gone {
            self.check_returned(tenant.parse().unwrap())
        } else {
            Ok(())
        }
    }

    /// Runs what the last command has printed, if it has failed. True if it has succeeded, or all of that succeeds.
    fn follow_hints(&mut self) -> Judged<bool> {
        let last = self.last.clone().unwrap();
        Ok(last.code == Some(0) || self.follow(&last, HINT_DEPTH)?)
    }

    /// Runs the commands that `ended` has printed, and their hints down to this depth.
    pub fn follow(&mut self, ended: &Ended, depth: usize) -> Judged<bool> {
        let commands = printed::hinted_commands(ended);
        if depth == 0 {
            return Ok(false);
        }
        let mut is_done = !commands.is_empty();
        for words in &commands {
            is_done &= self.run_printed(words, depth - 1)?;
        }
        Ok(is_done)
    }

    /// Runs a printed command and then its hints. True if the work is done in the end.
    fn run_printed(&mut self, words: &[String], depth: usize) -> Judged<bool> {
        let ended = self.run(Seat::Home, words)?;
        require(
            ended.code != Some(2),
            "a printed command is invalid",
            words.join(" "),
        )?;
        if ended.code == Some(0) && !has(words, "--dry-run") {
            return Ok(true);
        }
        self.follow(&ended, depth)
    }

    /// Runs `status`, and its fixes if it reports a problem.
    pub fn look_at_status(&mut self) -> Judged {
        match self.run_line("status")?.code {
            Some(0) => Ok(()),
            _ => self.fix_problems(false),
        }
    }

    /// Accepts the losses that `status` reports, and repairs nothing.
    pub fn accept_losses(&mut self) -> Judged {
        let status = self.run_line("status --json")?;
        let commands = printed::fixes(&status, true).concat();
        for words in commands.iter().filter(|it| has(it, "--accept-loss")) {
            let ended = self.run(Seat::Home, words)?;
            require(ended.code == Some(0), "a loss cannot be accepted", "")?;
        }
        Ok(())
    }

    /// Runs the fixes of `status` in their order until it reports no problem. If `is_smooth`, no command may fail.
    pub fn fix_problems(&mut self, is_smooth: bool) -> Judged {
        let stored = self.site.vault.objects();
        let is_partly_unsaved = has_orphans(&stored)
            || self.has_hidden_unsaved_tenants
            || self.loss.as_ref().is_some_and(|it| it.has_unsaved_tenants);
        let mut lacks_holder = false;

        for round in 0.. {
            lacks_holder |= round > 0 && self.has_met_pruned_holder();
            let status = self.run_line("status --json")?;
            if status.code == Some(0) {
                self.check_no_tenant_awaited()?;
                let unseen = self.loss.as_ref().filter(|it| !it.must_return);
                if unseen
                    .is_some_and(|it| !it.asleep.is_empty() && self.site.now() < it.shows_until)
                {
                    return Ok(());
                }
                self.remember_hidden_loss();
                self.check_loss_repaired(&stored)?;
                self.is_troubled = false;
                return Ok(());
            }

            // What was only in a lost archive cannot return, so the operator finally takes the other choice.
            // The same holds for what no backup had to save, but all that the archives have must be back by then.
            let has_lost_archive = !self.lost_archives.is_empty();
            let gives_up =
                (has_lost_archive || is_partly_unsaved || lacks_holder) && round + 1 >= FIX_ROUNDS;
            // The merges before an accepted loss may still need their backup.
            if round >= FIX_ROUNDS + usize::from(gives_up) {
                break;
            }
            self.loss.take_if(|_| gives_up && has_lost_archive);

            // The operator knows of the accident, and so also wants the tenants that had shrunk before the alarm.
            if round == 0 && self.loss.is_some() {
                for words in printed::optional_repairs(&status) {
                    self.run_printed(&words, HINT_DEPTH)?;
                }
            }
            for commands in &printed::fixes(&status, gives_up) {
                for words in commands {
                    let is_done =
                        self.run_printed(words, if is_smooth { 0 } else { HINT_DEPTH })?;
                    require(
                        is_done || !is_smooth,
                        "a fix of `status` fails",
                        words.join(" "),
                    )?;
                    if !is_done {
                        break;
                    }
                }
            }
        }

        Err(Finding::new(
            "the fixes of `status` do not end its problems",
            "",
        ))
    }

    /// True if the last command has exited with 3 for a holder that a prune was free to delete. With `--skip-inactive`, a
    /// loss can show at any later time, when the point before it is no longer whole.
    fn has_met_pruned_holder(&self) -> bool {
        let Some(last) = self.last.as_ref().filter(|it| it.code == Some(3)) else {
            return false;
        };
        let names = self.site.vault.names();
        let mut pruned = self.made.keys().filter(|it| !names.contains(*it));
        self.site.setup.current_treatment() == Treatment::Skip
            && pruned.any(|it| last.stderr.contains(&format!("`{it}` is missing")))
    }

    /// Runs a mistyped prune without the profile. It must delete nothing.
    pub fn slip(&mut self, flags: &str) -> Judged {
        let mut gone = self.site.vault.names();
        self.run(
            Seat::Elsewhere,
            &words_of(&format!("backups prune --from vault --force {flags}")),
        )?;
        gone = &gone - &self.site.vault.names();
        require(
            gone.is_empty(),
            "a slip with retention deletes archives",
            format!("{gone:?}"),
        )
    }
}
