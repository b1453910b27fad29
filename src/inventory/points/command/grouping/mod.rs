//! Divides the restores of tenants among printed commands.
//!
//! A command has one archive for each of its collections, all in one folder, and only tenants that all of them hold.
//! Collections that refer to each other get a tenant together, because the server refuses a reference to a missing
//! tenant. Others share a command only if they get the same tenants, because a merge into an existing tenant would
//! bring back its deleted objects.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::TenantRestore;
use crate::inventory::parent_folder;
use crate::model::ReferenceGraph;

/// What one command restores.
#[derive(Debug)]
pub(super) struct CommandGroup<'a> {
    /// The indexes of its restores.
    pub members: BTreeSet<usize>,
    pub tenants: BTreeSet<&'a str>,
}

/// The commands that carry out `all` these restores, those with the most collections first.
pub(super) fn group_into_commands(all: &[TenantRestore]) -> Vec<CommandGroup<'_>> {
    let tenants: BTreeSet<&String> = all.iter().flat_map(|it| &it.tenants).collect();
    let mut by_members: BTreeMap<BTreeSet<usize>, BTreeSet<&str>> = BTreeMap::new();
    for tenant in tenants {
        for members in linked_restores_of_tenant(all, tenant) {
            let members = members.into_iter().collect();
            by_members.entry(members).or_default().insert(tenant);
        }
    }
    let groups = by_members
        .into_iter()
        .map(|(members, tenants)| CommandGroup { members, tenants })
        .collect();
    let linked = join_groups(all, groups, |one, other| {
        !one.members.is_disjoint(&other.members)
            && one.can_take_tenants_of(other, all)
            && other.can_take_tenants_of(one, all)
    });
    let mut groups = join_groups(all, linked, |one, other| one.tenants == other.tenants);
    groups.sort_by_key(|it| (Reverse(it.members.len()), it.members.first().copied()));
    groups
}

/// The sets of restores that must get `tenant` together, as indexes into `all`. A collection that still has the tenant
/// takes part if it refers to one that lacks it.
fn linked_restores_of_tenant(all: &[TenantRestore], tenant: &str) -> Vec<Vec<usize>> {
    let mut pending: Vec<usize> = (0..all.len())
        .filter(|at| all[*at].tenants.contains(tenant))
        .collect();
    let mut sets = Vec::new();
    // A collection that gets the tenant from several archives needs a round for each.
    while !pending.is_empty() {
        let mut lacking: BTreeMap<&String, usize> = BTreeMap::new();
        pending.retain(|at| *lacking.entry(&all[*at].collection).or_insert(*at) != *at);
        let mut candidates = lacking.clone();
        for (at, restore) in all.iter().enumerate() {
            if restore.shared_tenants.contains(tenant) {
                candidates.entry(&restore.collection).or_insert(at);
            }
        }
        let mut links = Vec::new();
        for from in candidates.into_values() {
            for &target in all[from].references.iter().filter_map(|it| lacking.get(it)) {
                if can_share_command(all, from, target) {
                    links.push((from, target));
                }
            }
        }
        sets.extend(ReferenceGraph::from_iter(links).groups(lacking.into_values()));
    }
    sets
}

/// True if one command can name the archives of the restores with these two indexes.
fn can_share_command(all: &[TenantRestore], one: usize, other: usize) -> bool {
    one == other
        || all[one].collection != all[other].collection
            && parent_folder(&all[one].archive) == parent_folder(&all[other].archive)
}

/// Joins the `groups` that `belong_together`, as far as one command can name their archives.
fn join_groups<'a>(
    all: &[TenantRestore],
    groups: Vec<CommandGroup<'a>>,
    belong_together: impl Fn(&CommandGroup<'a>, &CommandGroup<'a>) -> bool,
) -> Vec<CommandGroup<'a>> {
    let mut joined: Vec<CommandGroup<'a>> = Vec::new();
    for mut group in groups {
        while let Some(at) = joined
            .iter()
            .position(|it| belong_together(it, &group) && it.fits_archives_of(&group, all))
        {
            let mut earlier = joined.remove(at);
            earlier.members.extend(group.members);
            earlier.tenants.extend(group.tenants);
            group = earlier;
        }
        joined.push(group);
    }
    joined
}

impl CommandGroup<'_> {
    /// True if one command can name the archives of both groups.
    fn fits_archives_of(&self, other: &Self, all: &[TenantRestore]) -> bool {
        self.members.iter().all(|own| {
            other
                .members
                .iter()
                .all(|theirs| can_share_command(all, *own, *theirs))
        })
    }

    /// True if this group's archives hold the tenants of `other`, and no third command has to add one of them to its
    /// collections.
    fn can_take_tenants_of(&self, other: &Self, all: &[TenantRestore]) -> bool {
        self.members.difference(&other.members).all(|member| {
            let restore = &all[*member];
            other.tenants.difference(&self.tenants).all(|tenant| {
                let is_lacking = all
                    .iter()
                    .any(|it| it.collection == restore.collection && it.tenants.contains(*tenant));
                restore.shared_tenants.contains(*tenant) && !is_lacking
            })
        })
    }
}
