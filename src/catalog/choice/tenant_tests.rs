//! Generated histories of a collection whose tenants are deactivated, offloaded and deleted, and whose archives go missing.
//! A model that knows what each backup has read judges the choice and the strictest prune.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::choose;
use crate::catalog::entry::tests::entry;
use crate::catalog::{
    Condition, Holding, Holdings, RunEnd, RunMember, RunRecord, TenantHash, Tenants,
    without_tenants,
};
use crate::model::Selector;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const HOUR: i64 = 3_600;

#[derive(Clone, Copy, PartialEq)]
enum State {
    Active,
    Inactive,
    Offloaded,
}

/// An archive with these tenants and their numbers of objects. Its seal is its second.
fn archive(second: i64, read: &[(&str, u64)], left_out: &[&str], is_encrypted: bool) -> Holding {
    let mut made = entry("A", "x", 0);
    made.timestamp = Timestamp::from_second(second).unwrap();
    made.file = format!("A_full{}", made.timestamp.strftime("_%Y%m%d_%H%M%S"));
    (made.seal, made.object_count) = (second.to_string(), read.iter().map(|it| it.1).sum());
    if !left_out.is_empty() {
        made.selection = without_tenants(left_out.len(), &left_out.concat(), true);
    }
    let held = read.iter().map(|it| (TenantHash::of(it.0), Some(it.1)));
    Holding {
        tenants: Arc::new(Tenants {
            left_out: Some(left_out.iter().copied().map(TenantHash::of).collect()),
            held: (!is_encrypted).then(|| held.collect()),
            lacks_offloaded: false,
        }),
        ..Holding::new(made, Condition::Good)
    }
}

#[derive(Default)]
struct History {
    second: i64,
    /// Each tenant with its state, and the seals of the good archives that have read it since it was created.
    tenants: BTreeMap<&'static str, (State, Vec<String>)>,
    archives: Vec<Holding>,
    verified: BTreeSet<String>,
    runs: Vec<RunRecord>,
    /// The last archive that went missing after the last good one.
    missing: Option<String>,
}

impl History {
    fn change_tenants(&mut self, dice: &mut fastrand::Rng) {
        for name in NAMES {
            let state = match dice.u8(..14) {
                0..3 => State::Active,
                3 | 4 => State::Inactive,
                5 => State::Offloaded,
                6 => {
                    self.tenants.remove(name);
                    continue;
                }
                _ => continue,
            };
            self.tenants.entry(name).or_insert((state, Vec::new())).0 = state;
        }
    }

    fn back_up(&mut self, dice: &mut fastrand::Rng, is_encrypted: bool) {
        self.second += HOUR * dice.choice([1, 24, 24, 720]).unwrap();
        let activates = dice.u8(..5) == 0;
        let (read, left_out): (Vec<&str>, Vec<&str>) =
            self.tenants.keys().copied().partition(|name| {
                let state = self.tenants[name].0;
                state == State::Active || activates && state == State::Inactive
            });
        let mut made = archive(
            self.second,
            &Vec::from_iter(read.iter().map(|it| (*it, 10))),
            &left_out,
            is_encrypted,
        );
        // The deletion of tenants is intended.
        (made.is_verified, made.is_accepted) = (dice.u8(..4) > 0, true);
        let (time, seal) = (made.entry.timestamp, made.entry.seal.clone());
        let mut run = RunRecord::new(&seal, time, "x", Selector::default());
        run.end = Some(RunEnd { time, exit_code: 0 });
        run.collections.push(RunMember {
            name: "A".to_owned(),
            exit_code: Some(0),
            archive: Some(made.entry.clone().into()),
        });
        self.runs.push(run);
        if dice.u8(..8) == 0 && !self.archives.is_empty() {
            self.missing = Some(made.entry.file);
            return;
        }
        for name in read {
            self.tenants.get_mut(name).unwrap().1.push(seal.clone());
        }
        self.verified.extend(made.is_verified.then_some(seal));
        self.archives.push(made);
        self.missing = None;
    }

    fn holdings(&self) -> Holdings {
        Holdings::new(self.archives.clone(), self.runs.clone(), Timestamp::MAX)
    }

    /// Keeps what is protected, and the last and the last verified archive of each group.
    fn prune(&mut self) {
        let holdings = self.holdings();
        let mut kept = holdings.last_copies_of_tenants();
        kept.extend(choose(&holdings, "x").held());
        let all = self.archives.iter().enumerate();
        kept.extend(
            BTreeMap::from_iter(all.map(|(at, it)| ((it.entry.group(), it.is_verified), at)))
                .into_values(),
        );
        self.archives = kept.iter().map(|at| self.archives[*at].clone()).collect();
    }

    /// The seals of the archive that a restore of everything takes, and of those that it offers to merge.
    fn restored(&self) -> Vec<String> {
        let holdings = self.holdings();
        let choice = choose(&holdings, "x");
        let chosen = &choice.collections["A"];
        assert_eq!(choice.missing(chosen), self.missing.as_deref());
        let (taken, last) = (chosen.archive.unwrap(), self.archives.len() - 1);
        let is_near = holdings.timeline.seconds_between(taken, last) <= 36 * HOUR;
        assert!(taken == last || taken + 1 == last && is_near && self.archives[taken].is_whole());
        let all = [
            vec![taken],
            holdings.holders(taken, choice.usable_before(taken)),
        ]
        .concat();
        all.iter()
            .map(|at| holdings.entry(*at).seal.clone())
            .collect()
    }
}

#[test]
fn a_prune_keeps_the_newest_archive_of_each_tenant_and_the_restore_finds_it() {
    let (mut merged, mut stepped_back, mut missing) = (0, 0, 0);
    for seed in 0..60 {
        let (mut dice, mut history) = (fastrand::Rng::with_seed(seed), History::default());
        for _ in 0..25 {
            history.change_tenants(&mut dice);
            history.back_up(&mut dice, seed % 2 == 1);
            let restored = history.restored();
            history.prune();
            assert_eq!(history.restored()[0], restored[0], "seed {seed}");
            let seals = Vec::from_iter(history.archives.iter().map(|it| &it.entry.seal));
            let is_newest = seals.last() == Some(&&restored[0]);
            for (name, (_, read_by)) in &history.tenants {
                let verified = read_by.iter().rfind(|it| history.verified.contains(*it));
                let mut needed = read_by.last().into_iter().chain(verified);
                assert!(needed.all(|it| seals.contains(&it)), "seed {seed}: {name}");
                assert!(
                    !is_newest || read_by.last().is_none_or(|it| restored.contains(it)),
                    "seed {seed}: {name}"
                );
            }
            assert!(seals.len() <= 5 + 2 * NAMES.len(), "seed {seed}");
            merged += usize::from(restored.len() > 1);
            stepped_back += usize::from(!is_newest);
            missing += usize::from(history.missing.is_some());
        }
    }
    assert!(
        merged.min(stepped_back).min(missing) > 20,
        "{merged} {stepped_back} {missing}"
    );
}

#[test]
fn a_loss_is_told_from_tenants_that_were_left_out_or_else_its_archive_is_kept() {
    for (left, is_encrypted, is_loss, is_kept) in [
        (30, false, false, false),
        (0, false, true, false),
        (0, true, false, true),
    ] {
        let archives = vec![
            archive(HOUR, &[("a", 100), ("b", 60)], &["c"], is_encrypted),
            archive(2 * HOUR, &[("a", left), ("b", 60)], &["d"], is_encrypted),
            archive(3 * HOUR, &[("a", left)], &["b"], is_encrypted),
        ];
        let holdings = Holdings::new(archives, Vec::new(), Timestamp::MAX);
        assert_eq!(holdings.losses.last_intact(2), is_loss.then_some(0));
        assert_eq!(holdings.last_copies_of_tenants().contains(&0), is_kept);
    }
}

#[test]
fn archives_of_earlier_releases_and_of_other_selections_keep_their_groups() {
    let group = |start: &str, hash, is_listed| {
        let mut made = entry("A", "x", 0);
        made.selection = start.to_owned() + &without_tenants(1, hash, is_listed);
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
