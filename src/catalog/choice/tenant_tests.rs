//! Tests restore points and retention against randomly generated weeks of backups of a multi-tenant collection.
//!
//! Its tenants are activated, deactivated, offloaded, deleted and created again. A model that knows what each backup
//! has read says what a restore must bring back, also after a prune.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::choose_archives_to_restore;
use crate::catalog::entry::tests::entry;
use crate::catalog::{
    Candidate, CatalogArchive, Condition, Holdings, Policy, TenantHash, TenantSearch,
    TenantsOfArchive, describe_left_out_tenants,
};

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const HOUR: i64 = 3_600;

#[derive(Clone, Copy, PartialEq)]
enum TenantActivity {
    Active,
    Inactive,
    Offloaded,
}

/// Builds an archive that has read the tenants in `read`, with these numbers of objects, and has left out those in
/// `left_out`. `second` is both its start time and its seal.
fn archive(
    second: i64,
    read: &[(&str, u64)],
    left_out: &[&str],
    is_encrypted: bool,
) -> CatalogArchive {
    let mut made = entry("A", "x", 0);
    made.timestamp = Timestamp::from_second(second).unwrap();
    made.file = format!("A_full{}", made.timestamp.strftime("_%Y%m%d_%H%M%S"));
    made.seal = second.to_string();
    made.object_count = read.iter().map(|(_, objects)| *objects).sum();
    if !left_out.is_empty() {
        made.selection = describe_left_out_tenants(left_out.len(), &left_out.concat(), true);
    }
    let held = read
        .iter()
        .map(|&(name, objects)| (TenantHash::from_name(name), Some(objects)));
    CatalogArchive {
        tenants: Arc::new(TenantsOfArchive {
            left_out: Some(
                left_out
                    .iter()
                    .copied()
                    .map(TenantHash::from_name)
                    .collect(),
            ),
            held: (!is_encrypted).then(|| held.collect()),
            ..TenantsOfArchive::default()
        }),
        ..CatalogArchive::new(made, Condition::Good)
    }
}

/// The archives that the restore points of the `kept` ones need.
fn needed_by(holdings: &Holdings, kept: &BTreeSet<usize>) -> Vec<usize> {
    let lists = |at: usize| Ok(holdings.archives[at].tenants.clone());
    let needed = holdings.archives_needed_by_restore_points(kept, &lists);
    needed.unwrap().into_keys().collect()
}

/// For each tenant that a restore brings back, the seal of the archive that its objects come from.
type Restored = BTreeMap<&'static str, String>;

/// A simulated multi-tenant collection, its archives, and what a restore of each archive must bring back.
#[derive(Default)]
struct History {
    is_encrypted: bool,
    /// Each tenant with its state, and the seal of the last archive that has read it since it was created.
    tenants: BTreeMap<&'static str, (TenantActivity, Option<String>)>,
    archives: Vec<CatalogArchive>,
    /// For the seal of each archive, what a restore of it must bring back: the last saved state of each tenant of that
    /// time.
    expected: BTreeMap<String, Restored>,
}

impl History {
    /// Randomly creates and deletes tenants, and changes their states. A tenant that is created again may be inactive
    /// at once, so that no backup reads it.
    fn change_tenants(&mut self, dice: &mut fastrand::Rng) {
        for name in NAMES {
            let state = match dice.u8(..24) {
                0..3 => TenantActivity::Active,
                3..11 => TenantActivity::Inactive,
                11 => TenantActivity::Offloaded,
                12 | 13 => {
                    self.tenants.remove(name);
                    continue;
                }
                _ => continue,
            };
            self.tenants.entry(name).or_insert((state, None)).0 = state;
        }
    }

    fn back_up(&mut self, day: i64, activates: bool, dice: &mut fastrand::Rng) {
        let (read, left_out): (Vec<&str>, Vec<&str>) =
            self.tenants.keys().copied().partition(|name| {
                let state = self.tenants[name].0;
                state == TenantActivity::Active || activates && state == TenantActivity::Inactive
            });
        let counts = Vec::from_iter(read.iter().map(|it| (*it, 10)));
        let mut made = archive(day * 24 * HOUR, &counts, &left_out, self.is_encrypted);
        // The deletion of tenants is intended.
        made.is_verified = dice.u8(..6) > 0;
        made.is_accepted = true;
        for name in read {
            self.tenants.get_mut(name).unwrap().1 = Some(made.entry.seal.clone());
        }
        let saved = self.tenants.iter();
        let saved = saved.filter_map(|(name, (_, seal))| Some((*name, seal.clone()?)));
        self.expected
            .insert(made.entry.seal.clone(), saved.collect());
        self.archives.push(made);
    }

    fn holdings(&self) -> Holdings {
        Holdings::new(self.archives.clone(), Vec::new(), Timestamp::MAX)
    }

    /// Prunes the group of the newest archive, as a backup does. Returns the seals of the archives of that group which
    /// the policy keeps.
    fn prune(&mut self, policy: &Policy) -> Vec<String> {
        let holdings = self.holdings();
        let group = self.archives.last().unwrap().entry.group();
        let all = 0..self.archives.len();
        let (own, others): (Vec<usize>, Vec<usize>) =
            all.partition(|at| holdings.entry_of_archive(*at).group() == group);
        let candidates = own.iter().map(|at| Candidate {
            started: holdings.entry_of_archive(*at).timestamp,
            tags: Vec::new(),
            is_complete: true,
            is_verified: self.archives[*at].is_verified,
        });
        let reasons = policy.reasons(&Vec::from_iter(candidates));
        let by_policy = own
            .iter()
            .zip(reasons)
            .filter(|(_, reasons)| !reasons.is_empty());
        let by_policy = Vec::from_iter(by_policy.map(|(at, _)| *at));
        let mut kept = BTreeSet::from_iter(by_policy.iter().copied().chain(others));
        kept.extend(choose_archives_to_restore(&holdings, "x").archives_that_prune_must_keep());
        kept.extend(needed_by(&holdings, &kept));
        self.archives = kept.iter().map(|at| self.archives[*at].clone()).collect();
        by_policy
            .iter()
            .map(|at| holdings.entry_of_archive(*at).seal.clone())
            .collect()
    }

    /// Simulates a restore, with the decryption key, of the archive with this seal. Returns the archive that each
    /// tenant comes from.
    fn restore(&self, seal: &str) -> Restored {
        let holdings = self.holdings();
        let place = self.archives.iter().position(|it| it.entry.seal == seal);
        let place = place.unwrap();
        let mut search = TenantSearch::default();
        search.add_wanted_tenants(NAMES.map(TenantHash::from_name));
        let mut restored = Restored::new();
        for at in [place].into_iter().chain(holdings.holder_candidates(place)) {
            let CatalogArchive { entry, tenants, .. } = &self.archives[at];
            let held = search.search_next_archive(tenants, &BTreeSet::new()).held;
            search.stop_searching_for(&held);
            // Only the key shows whether an encrypted archive has read a tenant that it has not left out.
            let read = self.expected[&entry.seal].iter();
            let read = read.filter(|(name, seal)| {
                **seal == entry.seal && held.contains(&TenantHash::from_name(name))
            });
            restored.extend(read.map(|(name, _)| (*name, entry.seal.clone())));
        }
        restored
    }
}

#[test]
fn each_archive_that_the_policy_keeps_restores_the_same_after_a_prune() {
    let mut from_holders = 0;
    let mut most_archives = 0;
    for seed in 0..24 {
        let mut dice = fastrand::Rng::with_seed(seed);
        let mut history = History {
            is_encrypted: seed % 2 == 1,
            ..History::default()
        };
        let policy = Policy {
            last: dice.u32(..3),
            daily: dice.u32(..4),
            weekly: dice.u32(..3),
            monthly: dice.u32(..3),
            ..Policy::default()
        };

        // The archives that the policy has kept at the last prune of their group.
        let mut kept = BTreeMap::new();
        for day in 1..=70 {
            history.change_tenants(&mut dice);
            history.back_up(day, day % 7 == 0 && seed % 3 > 0, &mut dice);
            let group = history.archives.last().unwrap().entry.group();

            let still_kept = history.prune(&policy);
            // A policy that has let an archive go does not promise it again, even if it is still there as a holder.
            let is_new = |seal: &String| *seal == (day * 24 * HOUR).to_string();
            let before: Vec<String> = kept.remove(&group).unwrap_or_default();
            let still_kept = still_kept
                .into_iter()
                .filter(|it| is_new(it) || before.contains(it));
            kept.insert(group, still_kept.collect());

            for seal in kept.values().flatten() {
                let restored = history.restore(seal);
                assert_eq!(restored, history.expected[seal], "seed {seed}, day {day}");
                from_holders += usize::from(restored.values().any(|it| it != seal));
            }
            most_archives = most_archives.max(history.archives.len());
        }
    }

    assert!(from_holders > 1_000, "{from_holders}");
    assert!(
        most_archives < 45,
        "{most_archives} of 70 archives are kept"
    );
}

#[test]
fn the_archive_that_ends_a_search_stays_while_an_older_one_has_the_tenant() {
    let night =
        |hour, read: &[(&str, u64)], left_out: &[&str]| archive(hour * HOUR, read, left_out, false);
    let archives = vec![
        night(1, &[("a", 5), ("b", 50)], &[]),
        night(2, &[("b", 50)], &[]),
        night(3, &[("b", 50)], &["a"]),
    ];
    let parts = |archives: &[CatalogArchive]| {
        let holdings = Holdings::new(archives.to_vec(), Vec::new(), Timestamp::MAX);
        needed_by(&holdings, &[archives.len() - 1].into())
    };
    assert_eq!(parts(&archives), [1]);
    assert_eq!(parts(&archives[1..]), [0; 0]);
}

#[test]
fn a_damaged_holder_stays_with_the_one_that_takes_its_place() {
    let night =
        |hour, read: &[(&str, u64)], left_out: &[&str]| archive(hour * HOUR, read, left_out, false);
    let mut archives = Vec::from_iter((1..=3).map(|hour| night(hour, &[("a", 5)], &[])));
    archives[2].condition = Condition::Damaged;
    archives.push(night(4, &[], &["a"]));
    let holdings = Holdings::new(archives, Vec::new(), Timestamp::MAX);
    assert_eq!(needed_by(&holdings, &[3].into()), [1, 2]);
}

#[test]
fn a_loss_compares_restore_points_or_else_its_archive_is_kept() {
    let all = ["a", "b", "c"];
    // Each case has: the objects of `a` and the tenants that are left out in the last archive; whether the archives are
    // encrypted; the archive before the loss; whether the second archive is kept without an alarm.
    for (of_a, left_out, is_encrypted, intact, is_kept) in [
        (100, &all[1..], false, None, false),
        (100, &all[..0], false, Some(1), false),
        (0, &all[1..], false, None, true),
        (100, &all[..0], true, Some(0), false),
    ] {
        let archives = vec![
            archive(HOUR, &[("b", 100), ("c", 100)], &["a"], is_encrypted),
            archive(2 * HOUR, &[("a", 100)], &all[1..], is_encrypted),
            archive(3 * HOUR, &[("a", of_a)], left_out, is_encrypted),
        ];
        let holdings = Holdings::new(archives, Vec::new(), Timestamp::MAX);
        let case = format!("{of_a} {left_out:?} {is_encrypted}");
        assert_eq!(
            holdings.losses.last_archive_before_loss(2),
            intact,
            "{case}"
        );
        assert_eq!(
            holdings.archives_before_possible_losses().contains(&1),
            is_kept,
            "{case}"
        );
        assert_eq!(
            holdings.point_size(1).at_least,
            if is_encrypted { 100 } else { 300 }
        );
    }
}

#[test]
fn archives_of_earlier_releases_and_of_other_selections_keep_their_groups() {
    let group = |start: &str, hash, is_listed| {
        let mut made = entry("A", "x", 0);
        made.selection = start.to_owned() + &describe_left_out_tenants(1, hash, is_listed);
        made.group()
    };
    assert_eq!(group("", "aa", true), group("", "bb", true));
    assert_eq!(group("", "aa", false).selection, "without 1 tenants (aa)");
    for other in [
        group("", "aa", false),
        group("without vectors; ", "aa", true),
        entry("A", "x", 0).group(),
    ] {
        assert_ne!(group("", "aa", true), other);
    }
}
