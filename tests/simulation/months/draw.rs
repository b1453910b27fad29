//! Draws the script of a month from a seed: 30 days of applications, scheduled backups, accidents and their repairs.

use fastrand::Rng;

/// The first five tenants exist from the start.
const TENANTS: &str = "abcdefg";

struct Draw {
    random: Rng,
    lines: Vec<String>,
    /// The scheduled backups that the month still has.
    nights_left: i32,
    /// The scheduled backups after which each inactive tenant has been due.
    nights_until_due: u8,
    is_skipping: bool,
    can_offload: bool,
    /// The tenants that the applications have created and not deleted.
    existing: Vec<char>,
}

/// `has_old_program` lets the last release make the first backups of some months, in place of its recordings.
pub fn script(seed: u64, has_old_program: bool) -> Vec<String> {
    let mut random = Rng::with_seed(seed);
    let treatment =
        ["every=7", "skip", "every=4", "activate", "every=7", "skip"][seed as usize % 6];
    let is_upgraded = random.u8(..5) == 0;
    let recording = random.choice(["restored", "awaited", "encrypted"]);
    let recording = if is_upgraded && !has_old_program {
        recording
    } else {
        None
    };

    // Most months have a backup every third day, which costs a third and has the same cases.
    let period = if random.u8(..10) == 0 { 1 } else { 3 };
    let mut setup = format!("{treatment} keep={} period={period}", random.u8(1..4));
    let is_encrypted = random.u8(..3) == 0;
    for (word, is_chosen) in [
        (
            " encrypted",
            recording.map_or(is_encrypted, |it| it == "encrypted"),
        ),
        (" differential", random.u8(..3) == 0),
        (" roles", random.u8(..4) == 0),
        (" weekly", random.u8(..4) == 0),
        (" old", is_upgraded && has_old_program),
    ] {
        setup += if is_chosen { word } else { "" };
    }

    let mut draw = Draw {
        random,
        lines: vec![setup],
        nights_left: 30 / period,
        nights_until_due: treatment
            .strip_prefix("every=")
            .map_or(0, |it| it.parse::<u8>().unwrap() / period as u8)
            + 1,
        is_skipping: treatment == "skip",
        can_offload: treatment != "activate",
        existing: TENANTS.chars().take(5).collect(),
    };
    draw.beginning(recording, is_upgraded);
    while draw.nights_left > 0 {
        draw.episode();
    }
    if draw.lines.last().is_some_and(|it| it != "check") {
        draw.add("check");
    }
    draw.lines
}

impl Draw {
    /// Adds steps that are separated by semicolons.
    fn add(&mut self, steps: &str) {
        for step in steps.split("; ") {
            self.nights_left -= i32::from(step.starts_with("night"));
            self.lines.push(step.to_owned());
        }
    }

    fn sometimes(&mut self, one_in: u8, steps: &str) {
        if self.random.u8(..one_in) == 0 {
            self.add(steps);
        }
    }

    fn tenant(&mut self) -> char {
        self.random.choice(&self.existing).copied().unwrap()
    }

    fn beginning(&mut self, recording: Option<&str>, is_upgraded: bool) {
        match recording {
            Some("awaited") => self.add("recorded awaited; role reader; night; fix"),
            Some(name) => self.add(&format!("recorded {name}; role reader; night")),
            None => self.add("create abcde 4; role reader; night; sleep cde"),
        }
        if is_upgraded && recording.is_none() {
            for _ in 0..3 {
                self.applications();
                self.add("night");
            }
            self.add("upgrade; night");
        }
    }

    /// What the applications do between two backups.
    fn applications(&mut self) {
        for _ in 0..self.random.u8(1..4) {
            let tenant = self.tenant();
            let new = TENANTS.chars().find(|it| !self.existing.contains(it));
            match (self.random.u8(..20), new) {
                (0..4, _) => self.add(&format!("change {tenant}")),
                (4..9, _) => self.add(&format!("change {tenant}; sleep {tenant}")),
                (9..13, _) => self.add(&format!("sleep {tenant}")),
                (13, _) => self.add(&format!("add {tenant} 1; sleep {tenant} User")),
                (14, _) => self.add(&format!(
                    "delete {tenant}; create {tenant} 5; sleep {tenant}"
                )),
                (15, _) if self.can_offload => {
                    self.add(&format!("offload {tenant}; night; wake {tenant}"))
                }
                (16..18, Some(new)) => {
                    self.existing.push(new);
                    self.add(&format!("create {new} 4"));
                    self.sometimes(2, &format!("sleep {new}"));
                }
                (18, _) if self.existing.len() > 4 => {
                    self.existing.retain(|it| *it != tenant);
                    self.add(&format!("delete {tenant}"));
                }
                _ => self.add(&format!("wake {tenant}")),
            }
        }
    }

    /// A step that kills the next command somewhere in its work.
    fn kill(&mut self) -> String {
        let changes = self.random.u8(..4);
        format!(
            "kill {changes} {}",
            self.random.u8(1..if changes == 0 { 160 } else { 30 })
        )
    }

    fn quiet_nights(&mut self, most: u8) {
        (0..self.random.u8(..=most)).for_each(|_| self.add("night"));
    }

    fn episode(&mut self) {
        self.applications();
        let tenant = self.tenant();
        let kill = self.kill();
        let moment = format!("m{}m", self.lines.len());

        match self.random.u8(..30) {
            0..2 => {
                self.add(&format!("{kill}; night"));
                self.sometimes(2, "backup");
                self.applications();
                self.add("night; fix; check");
            }
            2 if self.is_skipping => self.add(&format!(
                "night; hours 9; {kill}; backup --activate-tenants; night; fix"
            )),
            3 | 4 if self.is_skipping => self.add("night; hours 9; backup --activate-tenants"),
            5..8 => self.lost_server(&kill),
            8..10 => {
                self.add(&format!("night; moment {moment}; spoil {tenant}; night"));
                self.sometimes(2, &format!("sleep {tenant}"));
                self.sometimes(3, &kill);
                self.add(&format!("go-back {tenant} @{moment}"));
                self.aftermath(&tenant.to_string());
            }
            10..12 => {
                self.add(&format!(
                    "night; delete {tenant}; night; bring-back {tenant}"
                ));
                self.aftermath(&tenant.to_string());
                self.add(&format!("create {tenant} 1"));
            }
            12..14 => self.lost_tenants(),
            14..16 => {
                let name = self.random.choice(["User", "Doc"]).unwrap();
                let age = self.random.u8(..4);
                self.add(&format!("night; lose-archive {name} {age}"));
                self.sometimes(2, "check");
                self.add("night; check; fix");
            }
            16 => {
                self.add(&format!("night; moment {moment}"));
                self.applications();
                self.add("night");
                self.applications();
                self.add(&format!("night; rehearse --at @{moment}"));
            }
            17 => {
                let slip = self
                    .random
                    .choice(["slip --keep-within 6m", "slip --keep-tag hlod"])
                    .unwrap();
                self.add(&format!("night; {slip}"));
            }
            18 => self.add(
                "night --tag hold; night; run backups prune --keep-last 1 --keep-tag audit --force",
            ),
            19..22 => self.accident_in_sleeping_tenants(),
            22 => self.partial_loss(),
            23..26 => self.restore_during_backup(tenant, &moment),
            _ => {
                self.add("night");
                self.sometimes(3, "check");
            }
        }
    }

    /// What follows a repair: the tenants may fall asleep, and nights pass before anybody looks at `status`.
    fn aftermath(&mut self, tenants: &str) {
        self.sometimes(2, &format!("sleep {tenants}"));
        self.quiet_nights(3);
        self.sometimes(2, "check");
        self.add("fix; check");
    }

    fn lost_server(&mut self, kill: &str) {
        self.add("night; lose-server");
        self.sometimes(2, "lose-jobs");
        self.sometimes(4, "move");
        self.sometimes(3, "night");
        let tenant = self.tenant();
        match self.random.u8(..5) {
            0 => return self.add("fix; check"),
            1 => self.add("collections"),
            2 => self.add(&format!("create {tenant} 1")),
            _ => {}
        }
        self.sometimes(2, kill);
        self.add("recover");
        self.aftermath(&tenant.to_string());
        self.add(&format!("create {} 1", String::from_iter(&self.existing)));
    }

    /// A script deletes or empties all tenants but one.
    fn lost_tenants(&mut self) {
        let spared = self.tenant();
        let tenants = String::from_iter(self.existing.iter().filter(|it| **it != spared));
        let verb = self.random.choice(["delete", "empty"]).unwrap();
        self.add(&format!("night; accident {verb} {tenants}; night"));
        self.sometimes(2, &format!("sleep {tenants}"));
        self.add("fix");
        self.aftermath(&tenants);
        self.add(&format!("create {tenants} 1"));
    }

    /// The tenants in a random order.
    fn shuffled_tenants(&mut self) -> String {
        let mut tenants = self.existing.clone();
        self.random.shuffle(&mut tenants);
        String::from_iter(tenants)
    }

    /// Tenants fall asleep on different days, and a script damages all but one between two backups. The operator looks
    /// at `status` only now and then.
    fn accident_in_sleeping_tenants(&mut self) {
        let all = self.shuffled_tenants();
        let (thinned, emptied) = all[1..].split_at(1);
        for tenant in emptied.chars().take(2) {
            self.add(&format!("wake {tenant}; night; sleep {tenant}"));
        }
        self.add(&format!(
            "night; accident empty {emptied} and thin {thinned} 3 and sleep {thinned}{emptied}"
        ));
        for _ in 0..self.nights_until_due {
            self.add("night");
            self.sometimes(3, "look");
        }
        self.add("fix");
        self.aftermath(emptied);
        self.add(&format!("create {emptied} 1"));
    }

    /// A script empties most tenants, which stay active, and takes a few objects from one that sleeps.
    fn partial_loss(&mut self) {
        let all = self.shuffled_tenants();
        let (thinned, emptied) = all.split_at(1);
        self.add(&format!(
            "sleep {thinned}; night; accident empty {emptied} and thin {thinned} 3 and sleep {thinned}; night"
        ));
        self.quiet_nights(1);
        self.add("fix");
        self.aftermath(emptied);
        self.add(&format!("create {emptied} 1"));
    }

    /// The operator repairs a tenant while a backup that has begun after its damage is stopped.
    fn restore_during_backup(&mut self, tenant: char, moment: &str) {
        let name = self.random.choice(["User", "Doc"]).unwrap();
        let stopped = format!("kill-reading {name}; night");
        if self.random.bool() {
            self.add(&format!("night; moment {moment}; spoil {tenant}"));
            self.sometimes(2, &format!("sleep {tenant}"));
            self.add(&format!("{stopped}; go-back {tenant} @{moment}"));
        } else {
            self.add(&format!(
                "night; delete {tenant}; {stopped}; bring-back {tenant}"
            ));
        }
        self.add("backup");
        self.aftermath(&tenant.to_string());
        self.add(&format!("create {tenant} 1"));
    }
}
