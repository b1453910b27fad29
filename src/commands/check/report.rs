//! The report of `col check` on one collection. Its size depends on the number of tenants, not on that of objects.

use std::collections::{BTreeMap, BTreeSet};

use crate::count::{counted, some_of};
use crate::job::Verdict;
use crate::live::indexes::{
    CheckGaps, MISSING_FROM_INDEX, Miss, UNREACHED_BY_SEARCH, duplicate_vectors_message,
    keys_of_misses,
};
use crate::model::Tenant;
use crate::weaviate::Index;

/// The number of ids of missed objects that the report keeps as examples for each tenant and index.
const FIRST_IDS: usize = 3;
/// The maximum number of tenants and indexes that the summary of a job lists.
pub(super) const LISTED: usize = 10;

/// The result of `col check` for one collection: the objects that searches miss, and the parts that were not checked.
#[derive(Debug, Default)]
pub(crate) struct CheckReport {
    pub objects: u64,
    /// The number of objects that searches miss in at least one index.
    pub unfindable: u64,
    /// The number of unfindable objects that are missing from an index. The others are in it, but searches do not reach
    /// them.
    pub missing: u64,
    /// The number of unfindable objects that duplicate vectors do not explain.
    pub repairable: u64,
    /// The size of the largest group of equal vectors in a graph in which searches do not reach some objects.
    duplicates: usize,
    pub mended: u64,
    /// For each vector index, the number of objects that have no such vector. That is no damage.
    pub(super) without_vector: BTreeMap<Index, u64>,
    /// The selected tenants that were not active at the start.
    pub inactive: Vec<String>,
    /// The tenants that were deleted or deactivated during the scan.
    pub closed: Vec<String>,
    pub(super) skips_inactive: bool,
    /// The missed objects, grouped by tenant, index and kind of miss. The third part of the key is true for objects
    /// that are in the index, but that searches do not reach.
    holes: BTreeMap<(Tenant, Index, bool), MissedObjects>,
    gaps: CheckGaps,
}

/// The objects of one tenant that searches miss in one index.
#[derive(Debug, Default)]
struct MissedObjects {
    count: u64,
    first_ids: Vec<String>,
}

impl CheckReport {
    /// The sentence about what no check covers, which every result includes.
    pub const LIMIT: &str = "keyword searches and filters on properties are not checked";

    /// Counts the objects that searches have missed, and keeps the first ids of each tenant and index as examples.
    pub(super) fn add_search_misses(&mut self, misses: &[Miss]) {
        self.unfindable += keys_of_misses(misses).len() as u64;
        let count = |is_counted: fn(&Miss) -> bool| {
            let counted = misses.iter().filter(|it| is_counted(it));
            BTreeSet::from_iter(counted.map(|it| &it.key)).len() as u64
        };
        self.missing += count(|it| !it.is_cut_off);
        self.repairable += count(Miss::is_worth_rewriting_again);
        for Miss {
            key,
            index,
            is_cut_off,
            duplicates,
            ..
        } in misses
        {
            self.duplicates = self.duplicates.max(*duplicates);
            let holes = self
                .holes
                .entry((key.tenant.clone(), index.clone(), *is_cut_off))
                .or_default();
            holes.count += 1;
            if holes.first_ids.len() < FIRST_IDS {
                holes.first_ids.push(key.id.to_string());
            }
        }
    }

    pub(super) fn add_unchecked_parts(&mut self, gaps: CheckGaps) {
        self.gaps.merge(gaps);
    }

    /// True if the scan could search all that the user asked for: no search was refused or failed, and no inactive
    /// tenant was left out without `--skip-inactive`.
    pub fn has_searched_everything(&self) -> bool {
        self.gaps.refusals.is_empty()
            && self.gaps.failures.is_empty()
            && (self.skips_inactive || self.inactive.is_empty())
    }

    /// True if searches fail, or miss objects for another reason than duplicate vectors.
    pub fn has_unrepaired_faults(&self) -> bool {
        self.missing > 0 || self.repairable > 0 || !self.gaps.failures.is_empty()
    }

    /// The sentences for the summary of another job on what searches still miss, and on what was not checked.
    pub fn describe_what_is_left(&self) -> Vec<String> {
        let misses = self.describe_misses().take(LISTED);
        misses.chain(self.describe_gaps_and_causes()).collect()
    }

    pub fn verdict(&self) -> Verdict {
        match self.unfindable {
            0 if self.has_searched_everything() => Verdict::Complete,
            0 => Verdict::Incomplete,
            _ => Verdict::Different,
        }
    }

    /// Returns one line of text for each tenant, index and kind of miss, with the number of missed objects and their
    /// first ids.
    pub fn describe_misses(&self) -> impl Iterator<Item = String> {
        self.holes
            .iter()
            .map(|((tenant, index, is_cut_off), holes)| {
                let finding = if *is_cut_off {
                    UNREACHED_BY_SEARCH
                } else {
                    MISSING_FROM_INDEX
                };
                let tenant = tenant.name().map(|name| format!(" of tenant `{name}`"));
                let more = if holes.count > FIRST_IDS as u64 {
                    ", …"
                } else {
                    ""
                };
                format!(
                    "{finding}: {}{} by {index}: {}{more}",
                    counted(holes.count, "object"),
                    tenant.unwrap_or_default(),
                    holes.first_ids.join(", ")
                )
            })
    }

    /// Returns one sentence for each vector that some objects lack, with their number.
    pub fn describe_missing_vectors(&self) -> impl Iterator<Item = String> {
        self.without_vector.iter().map(|(index, &count)| {
            let (has, them) = if count == 1 {
                ("has", "it")
            } else {
                ("have", "them")
            };
            let objects = counted(count, "object");
            format!("{objects} {has} no {index}, so no search by {index} finds {them}")
        })
    }

    /// Returns one sentence for each part of the collection that was not checked, and one if duplicate vectors make
    /// objects unreachable.
    pub fn describe_gaps_and_causes(&self) -> Vec<String> {
        let CheckGaps {
            notes,
            refusals,
            failures,
        } = &self.gaps;
        let mut all: Vec<String> = failures
            .iter()
            .chain(refusals)
            .chain(notes)
            .cloned()
            .collect();
        all.extend((self.duplicates > 0).then(|| duplicate_vectors_message(self.duplicates)));
        let names = |all: &[String]| some_of(&Vec::from_iter(all.iter().map(String::as_str)));
        if !self.inactive.is_empty() {
            let mut note = format!(
                "inactive tenants were not checked: {}",
                names(&self.inactive)
            );
            if !self.skips_inactive {
                note += "; pass --skip-inactive to accept that, or --repair --activate-tenants for those that are not offloaded";
            }
            all.push(note);
        }
        if !self.closed.is_empty() {
            all.push(format!(
                "tenants that were deleted or deactivated meanwhile were not checked: {}",
                names(&self.closed)
            ));
        }
        all
    }
}
