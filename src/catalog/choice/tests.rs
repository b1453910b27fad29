//! Tests the choice of archives against randomly generated backup histories of two servers.
//!
//! The histories have deleted and shrunken collections, a moving alias, damaged archives, killed runs and wrong clocks.
//! A model that knows what really happened, and in which order, says what the choice must be.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Absence, Obstacle, choose_archives_to_restore};
use crate::catalog::entry::tests::entry;
use crate::catalog::holdings::{AliasesAndReferences, CatalogArchive, Condition, Holdings};
use crate::catalog::runs::{RunEnd, RunMember, RunRecord};
use crate::model::Selector;

const NAMES: [&str; 5] = ["A", "B", "C", "V1", "V2"];
const ALIAS: &str = "Shop";
const START: i64 = 1_800_000_000;
const SERVERS: [&str; 2] = ["production", "staging"];

/// The true state of one simulated server.
#[derive(Clone, Default)]
struct Server {
    counts: BTreeMap<&'static str, u64>,
    behind_alias: Option<&'static str>,
    /// The collections that a backup run has found gone since their last archive.
    found_gone: BTreeSet<&'static str>,
    /// True if the server's last backup was a run that has ended. Only then can the records place a following run whose
    /// clock is wrong.
    follows_run: bool,
}

/// A randomly generated backup history of two servers. Its archives are in the order in which they were really made.
struct History {
    dice: fastrand::Rng,
    second: i64,
    servers: [Server; 2],
    archives: Vec<CatalogArchive>,
    /// For each archive, the index of the run whose record names it.
    made_by: Vec<Option<usize>>,
    runs: Vec<RunRecord>,
}

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

impl History {
    /// Generates a history of up to 29 random events from this seed.
    fn of(seed: u64) -> Self {
        let server = Server {
            counts: [("A", 100), ("B", 40), ("C", 3), ("V1", 60)].into(),
            behind_alias: Some("V1"),
            ..Server::default()
        };
        let mut history = History {
            dice: fastrand::Rng::with_seed(seed),
            second: START,
            servers: [server.clone(), server],
            archives: Vec::new(),
            made_by: Vec::new(),
            runs: Vec::new(),
        };
        for _ in 0..history.dice.usize(1..30) {
            history.second += history.dice.choice([100, 3_600, 86_400]).unwrap();
            let server = usize::from(history.dice.u8(..5) == 0);
            history.step(server);
        }
        history
    }

    /// Lets one random event happen on the server `number`, such as a change of its collections or a backup.
    fn step(&mut self, number: usize) {
        let name = self.dice.choice(NAMES).unwrap();
        let server = &mut self.servers[number];
        let some = self.dice.usize(..self.archives.len().max(1));
        match self.dice.u8(..20) {
            0 => drop(server.counts.remove(name)),
            1 => drop(server.counts.entry(name).or_insert(50)),
            2 => *server.counts.entry(name).or_insert(15) /= 3,
            3 => {
                let next = if server.behind_alias == Some("V1") {
                    "V2"
                } else {
                    "V1"
                };
                server.counts.entry(next).or_insert(60);
                server.behind_alias = Some(next);
            }
            4 if some < self.archives.len() => self.archives[some].condition = Condition::Damaged,
            5 => self.accept_a_loss(),
            kind @ 6..9 if server.counts.contains_key(name) => {
                server.follows_run = false;
                let made = self.back_up(number, name, self.second, None);
                match kind {
                    6 => self.archives[made].entry.selection = "tenants a".to_owned(),
                    7 => self.archives[made].condition = Condition::Incomplete,
                    _ => {}
                }
            }
            kind => {
                let words = |all: &[&str]| Vec::from_iter(all.iter().map(|it| (*it).to_owned()));
                let mut selector = Selector::default();
                match kind {
                    9 | 10 => (selector.all, selector.exclude) = (true, words(&[name])),
                    11..14 => selector.names = words(&[ALIAS, "A", "B"]),
                    14 => selector.names = words(&["A", "C"]),
                    _ => selector.all = true,
                }
                self.run(number, selector);
            }
        }
    }

    fn accept_a_loss(&mut self) {
        let holdings = self.holdings(|_| true);
        let loss = self
            .dice
            .choice(holdings.losses.losses_protected_from_prune());
        for place in loss
            .into_iter()
            .flat_map(|it| holdings.losses.archives_to_mark_accepted(it.before))
        {
            self.archives[truly(&holdings, place)].is_accepted = true;
        }
    }

    fn back_up(
        &mut self,
        number: usize,
        name: &'static str,
        second: i64,
        run: Option<usize>,
    ) -> usize {
        let server = &mut self.servers[number];
        let place = self.archives.len();
        let mut made = entry(name, SERVERS[number], 0);
        made.timestamp = time(second);
        made.file = format!(
            "{name}_full{}_{place}.json",
            made.timestamp.strftime("_%Y%m%d_%H%M%S")
        );
        made.seal = format!("seal {place}");
        made.object_count = server.counts[name];
        server.found_gone.remove(name);
        let mut holding = CatalogArchive::new(made, Condition::Good);
        holding.links = Some(AliasesAndReferences {
            aliases: Vec::from_iter((server.behind_alias == Some(name)).then(|| ALIAS.to_owned())),
            references: Vec::from_iter((name == "B").then(|| "A".to_owned())),
        });
        self.archives.push(holding);
        self.made_by.push(run);
        place
    }

    fn run(&mut self, number: usize, selector: Selector) {
        let server = self.servers[number].clone();
        let is_killed = self.dice.u8(..10) == 0;
        let second = match self.dice.u8(..12) {
            0 if server.follows_run && !is_killed => self.second + 300_000_000,
            1 if server.follows_run && !is_killed => 1_000,
            _ => self.second,
        };

        let rank = self.runs.len();
        let mut record = RunRecord::new(
            &rank.to_string(),
            time(second),
            SERVERS[number],
            selector.clone(),
        );

        for typed in NAMES.into_iter().chain([ALIAS]) {
            let real = if typed == ALIAS {
                server.behind_alias.unwrap()
            } else {
                typed
            };
            let exists = server.counts.contains_key(real);
            if !selector.selects(typed) || typed == ALIAS && selector.all {
                continue;
            }
            if !exists && typed != ALIAS && !is_killed {
                self.servers[number].found_gone.insert(real);
            }
            if !exists && selector.all {
                continue;
            }

            let mut member = RunMember {
                name: typed.to_owned(),
                exit_code: None,
                archive: None,
            };
            if exists && self.dice.u8(..12) > 0 {
                let made = self.back_up(number, real, second + 1, (!is_killed).then_some(rank));
                let made = &mut self.archives[made].entry;
                made.tags
                    .extend((typed == ALIAS).then(|| format!("by-alias:{ALIAS}")));
                if !is_killed {
                    member.archive = Some(made.clone().into());
                }
            }

            if !is_killed {
                member.exit_code = Some(if member.archive.is_some() {
                    0
                } else if exists {
                    6
                } else {
                    10
                });
            }

            // A run that names a collection and does not find it gone leaves open whether it exists.
            if exists || is_killed {
                self.servers[number].found_gone.remove(real);
            }
            record.collections.push(member);
        }

        record.end = (!is_killed).then(|| RunEnd {
            time: time(second + 2),
            exit_code: 0,
        });
        self.servers[number].follows_run = !is_killed && second == self.second;
        self.runs.push(record);
    }

    /// The `Holdings` of the archives that `is_kept` accepts, sorted by collection and date as in a real listing. Their
    /// seals tell the true order.
    fn holdings(&self, is_kept: impl Fn(&CatalogArchive) -> bool) -> Holdings {
        let mut archives = Vec::from_iter(self.archives.iter().filter(|it| is_kept(it)).cloned());
        archives.sort_by_key(|it| (it.entry.collection.clone(), it.entry.timestamp));
        Holdings::new(archives, self.runs.clone(), time(self.second + 10))
    }

    /// The indexes of the archives of the collection `name` on the server `number`, oldest first.
    fn of_collection(&self, number: usize, name: &str) -> Vec<usize> {
        let is_own = |it: &CatalogArchive| {
            it.entry.cluster == SERVERS[number] && it.entry.collection == name
        };
        (0..self.archives.len())
            .filter(|at| is_own(&self.archives[*at]))
            .collect()
    }

    fn good(&self, number: usize, name: &str) -> Vec<usize> {
        let mut all = self.of_collection(number, name);
        all.retain(|at| self.archives[*at].condition == Condition::Good);
        all.retain(|at| self.archives[*at].entry.selection.is_empty());
        all
    }
}

/// Translates the index of an archive in `holdings` to its index in the generated history, which is the true order.
fn truly(holdings: &Holdings, place: usize) -> usize {
    holdings.entry_of_archive(place).seal["seal ".len()..]
        .parse()
        .unwrap()
}

/// Asserts that the choice of archives for the server `number` agrees with the true history. Returns the names of the
/// special cases that occurred.
fn judge(history: &History, number: usize) -> BTreeSet<&'static str> {
    let holdings = history.holdings(|_| true);
    let mut met = BTreeSet::new();
    let choice = choose_archives_to_restore(&holdings, SERVERS[number]);
    let taken = |name: &str| Some(truly(&holdings, choice.collections.get(name)?.archive?));
    let mut meet = |case, is_met: bool| met.extend(is_met.then_some(case));

    for name in NAMES
        .into_iter()
        .filter(|it| !history.of_collection(number, it).is_empty())
    {
        let chosen = &choice.collections[name];
        let good = history.good(number, name);
        assert_eq!(
            chosen.newest.map(|at| truly(&holdings, at)),
            good.last().copied(),
            "{name}"
        );
        if taken(name) != good.last().copied() {
            assert_eq!(taken(name), good.iter().nth_back(1).copied(), "{name}");
            let [a, b] = ["A", "B"].map(|it| history.made_by[taken(it).unwrap()]);
            assert!(a == b && a.is_some() && ["A", "B"].contains(&name));
            meet("stepped back", true);
        }

        let is_gone = history.servers[number].found_gone.contains(name);
        match chosen.absence {
            Some(Absence::Replaced { by }) => {
                let mut all = history.of_collection(number, name).into_iter();
                assert!(
                    all.all(|at| history.archives[at].entry.alias_used_for_backup().is_some())
                        && by != name
                );
                meet("replaced", true);
            }
            // Nobody can tell which collection was behind an alias whose backup has failed.
            None if is_gone && name.starts_with('V') && !chosen.meant_by.is_empty() => {}
            absence => assert_eq!(absence.is_some(), is_gone, "{name}"),
        }
        meet("deleted", is_gone);

        let counts = Vec::from_iter(
            good.iter()
                .map(|at| history.archives[*at].entry.object_count),
        );
        let is_halved =
            |before: usize, after: usize| counts[before] > 0 && counts[after] * 2 <= counts[before];
        let end = good
            .iter()
            .position(|at| Some(*at) == taken(name))
            .unwrap_or(0);
        let is_open =
            (0..end).any(|at| is_halved(at, at + 1) && !history.archives[good[at]].is_accepted);
        let is_possible = (0..=end).any(|after| (0..after).any(|before| is_halved(before, after)));

        match choice.obstacle_to_restore(chosen) {
            Some(Obstacle::Shrunk { intact, .. }) => {
                assert!(is_possible || name.starts_with('V'), "{name}");
                assert!(Some(truly(&holdings, intact)) < taken(name));
                meet("shrunk", true);
            }
            Some(Obstacle::Deleted(_)) => meet("lost", is_gone),
            Some(_) => assert!(good.is_empty(), "{name}"),
            None => {
                let is_replaced = matches!(chosen.absence, Some(Absence::Replaced { .. }));
                let is_given_up =
                    is_gone && taken(name).is_some_and(|at| history.archives[at].is_accepted);
                assert!(!is_open || is_replaced || is_given_up, "{name}");
            }
        }
    }

    let is_present =
        |name: &str| taken(name).is_some() && choice.collections[name].absence.is_none();
    if is_present("A") && is_present("B") {
        let [a, b] = ["A", "B"].map(|it| history.made_by[taken(it).unwrap()]);
        assert_eq!(choice.mixed.is_empty(), a == b && a.is_some());
        meet("mixed", !choice.mixed.is_empty());
    }
    if taken("A").is_some() && is_present("B") {
        assert!(choice.collections["A"].is_included_in_restore());
    }

    let had_alias = |at: &usize| history.archives[*at].aliases().next().is_some();
    let last = ["V1", "V2"]
        .into_iter()
        .filter_map(taken)
        .filter(had_alias)
        .max();
    let owner = last.map(|at| history.archives[at].entry.collection.as_str());
    assert_eq!(choice.aliases.get(ALIAS).copied(), owner);
    met
}

/// What a restore of all collections would do for each server and collection: the archive that it takes, and whether an
/// unaccepted loss stops it.
fn outcome(holdings: &Holdings) -> BTreeMap<(&'static str, String), (Option<usize>, bool)> {
    let mut all = BTreeMap::new();
    for server in SERVERS {
        let choice = choose_archives_to_restore(holdings, server);
        for chosen in choice
            .collections
            .values()
            .filter(|it| it.archive.is_some())
        {
            let is_held = matches!(
                choice.obstacle_to_restore(chosen),
                Some(Obstacle::Shrunk { .. } | Obstacle::Deleted(_))
            );
            let archive = if chosen.is_included_in_restore() {
                chosen.archive
            } else {
                None
            };
            if archive.is_some() || is_held {
                let result = (archive.map(|at| truly(holdings, at)), is_held);
                all.insert((server, chosen.collection.to_owned()), result);
            }
        }
    }
    all
}

#[test]
fn the_choice_is_what_the_model_expects() {
    let mut met = BTreeMap::new();
    for seed in 0..3_000 {
        let history = History::of(seed);
        let judged = std::panic::catch_unwind(|| [0, 1].map(|server| judge(&history, server)));
        for case in judged
            .unwrap_or_else(|_| panic!("seed {seed}"))
            .into_iter()
            .flatten()
        {
            *met.entry(case).or_insert(0) += 1;
        }
    }
    assert!(met.len() == 6 && met.values().all(|it| *it > 10), "{met:?}");
}

#[test]
#[ignore = "thorough"]
fn the_strictest_prune_changes_no_restore() {
    for seed in 0..3_000 {
        let history = History::of(seed);
        let holdings = history.holdings(|_| true);
        let losses = holdings.losses.losses_protected_from_prune().into_iter();
        let mut kept = BTreeSet::from_iter(losses.flat_map(|it| [it.before, it.proof]));
        for server in SERVERS {
            kept.extend(
                choose_archives_to_restore(&holdings, server).archives_that_prune_must_keep(),
            );
        }
        // Every policy keeps the newest archive of each group.
        let mut newest = BTreeMap::new();
        for (place, CatalogArchive { entry, .. }) in holdings.archives.iter().enumerate() {
            let name = entry.alias_used_for_backup().unwrap_or(&entry.collection);
            newest.insert((name, &entry.cluster, &entry.selection), place);
        }
        kept.extend(newest.into_values());
        let kept = BTreeSet::from_iter(
            kept.into_iter()
                .map(|at| &holdings.entry_of_archive(at).seal),
        );
        let pruned = history.holdings(|it| kept.contains(&it.entry.seal));
        assert_eq!(outcome(&holdings), outcome(&pruned), "seed {seed}");
    }
}

#[test]
fn runs_of_one_second_keep_their_order_whatever_the_names_of_their_archives() {
    let mut history = History::of(0);
    (history.archives, history.made_by, history.runs) = Default::default();
    for format in ["json", ""] {
        let made = history.back_up(0, "B", START, None);
        let made = &mut history.archives[made].entry;
        made.file = format!("B_full_20270115_080000{format}");
        let mut run = RunRecord::new(format, time(START), SERVERS[0], Selector::default());
        run.collections.push(RunMember {
            name: "B".to_owned(),
            exit_code: Some(0),
            archive: Some(made.clone().into()),
        });
        history.runs.push(run);
    }
    history.archives.reverse();
    let holdings = history.holdings(|_| true);
    let newest = choose_archives_to_restore(&holdings, SERVERS[0]).collections["B"].newest;
    assert_eq!(newest.map(|at| truly(&holdings, at)), Some(1));
}
