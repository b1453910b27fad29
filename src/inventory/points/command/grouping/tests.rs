//! Judges the printed commands for generated histories, in which tenants come and go on different days.

use std::collections::BTreeSet;

use super::TenantRestore;

const COLLECTIONS: [&str; 4] = ["A", "B", "C", "D"];
const TENANTS: [&str; 4] = ["w", "x", "y", "z"];
const DAYS: usize = 3;

/// One restore for each collection and day. A tenant that has vanished is wanted from the last archive that holds it.
fn history(seed: u64) -> Vec<TenantRestore> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut all = Vec::new();
    for collection in COLLECTIONS {
        let mut references = COLLECTIONS.map(str::to_owned).to_vec();
        references.retain(|_| random.u8(..4) == 0);
        let lives = TENANTS.map(|tenant| {
            let first = random.usize(..DAYS);
            (tenant, first..=random.usize(first..=DAYS))
        });
        for day in 0..DAYS {
            let mut restore = TenantRestore {
                collection: collection.to_owned(),
                archive: format!("/vault/{collection}_{day}").into(),
                references: references.clone(),
                ..TenantRestore::default()
            };
            for (tenant, life) in &lives {
                if *life.end() == day {
                    restore.tenants.insert((*tenant).to_owned());
                } else if life.contains(&day) {
                    restore.shared_tenants.insert((*tenant).to_owned());
                }
            }
            all.push(restore);
        }
    }
    random.shuffle(&mut all);
    all
}

/// What the text of a command names.
struct Command<'a> {
    restores: Vec<&'a TenantRestore>,
    tenants: Vec<String>,
}

impl<'a> Command<'a> {
    fn parse(text: &str, all: &'a [TenantRestore]) -> Self {
        let words = shlex::split(text.trim_matches('`')).unwrap();
        let tenants = words.iter().skip_while(|it| *it != "--tenant").nth(1);
        let is_named = |it: &&TenantRestore| words.iter().any(|word| it.archive.ends_with(word));
        Command {
            restores: all.iter().filter(is_named).collect(),
            tenants: tenants.unwrap().split(',').map(str::to_owned).collect(),
        }
    }

    fn writes(&self, collection: &str, tenant: &String) -> bool {
        self.tenants.contains(tenant) && self.restores.iter().any(|it| it.collection == collection)
    }
}

fn holds(restore: &TenantRestore, tenant: &str) -> bool {
    restore.tenants.contains(tenant) || restore.shared_tenants.contains(tenant)
}

fn for_each_history(check: impl Fn(u64, &[TenantRestore], &[Command<'_>])) {
    for seed in 0..200 {
        let all = history(seed);
        let commands: Vec<Command<'_>> = TenantRestore::printed_commands(&all, &[])
            .iter()
            .map(|(_, text)| Command::parse(text, &all))
            .collect();
        check(seed, &all, &commands);
    }
}

#[test]
fn a_command_has_one_archive_for_each_collection_and_only_tenants_that_all_hold() {
    for_each_history(|seed, _, commands| {
        for Command { restores, tenants } in commands {
            let names: BTreeSet<&String> = restores.iter().map(|it| &it.collection).collect();
            assert_eq!(names.len(), restores.len(), "seed {seed}");
            for tenant in tenants {
                assert!(restores.iter().all(|it| holds(it, tenant)), "seed {seed}");
            }
        }
    });
}

#[test]
fn a_tenant_returns_once_from_its_last_archive_together_with_the_referring_collections() {
    for_each_history(|seed, all, commands| {
        for lacking in all {
            for tenant in &lacking.tenants {
                let mut writers = commands
                    .iter()
                    .filter(|it| it.writes(&lacking.collection, tenant));
                let (Some(command), None) = (writers.next(), writers.next()) else {
                    panic!("seed {seed}: {tenant} of {lacking:?}");
                };
                assert!(
                    command
                        .restores
                        .iter()
                        .any(|it| it.archive == lacking.archive),
                    "seed {seed}"
                );
                for other in all {
                    if holds(other, tenant) && other.references.contains(&lacking.collection) {
                        assert!(command.writes(&other.collection, tenant), "seed {seed}");
                    }
                }
            }
        }
    });
}

#[test]
fn a_collection_without_references_in_either_direction_gets_only_what_it_lacks() {
    for_each_history(|seed, all, commands| {
        for Command { restores, tenants } in commands {
            for restore in restores {
                let is_target = all
                    .iter()
                    .any(|it| it.references.contains(&restore.collection));
                if restore.references.is_empty() && !is_target {
                    assert!(
                        tenants.iter().all(|it| restore.tenants.contains(it)),
                        "seed {seed}"
                    );
                }
            }
        }
    });
}
