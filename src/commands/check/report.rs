//! The result of a scan. Its size depends on the number of tenants, not on that of objects.

use std::collections::BTreeMap;

use crate::commands::live::indexes::{Gaps, Miss, keys_of};
use crate::count::{counted, some_of};
use crate::job::Verdict;
use crate::model::Tenant;
use crate::weaviate::Index;

/// The number of ids that are kept for each tenant and index.
const FIRST_IDS: usize = 3;

/// What the searches have shown about one collection.
#[derive(Debug, Default)]
pub(crate) struct CheckReport {
    pub objects: u64,
    /// The objects that at least one index lacks.
    pub unfindable: u64,
    pub mended: u64,
    /// The selected tenants that were not active at the start.
    pub inactive: Vec<String>,
    /// The tenants that were deleted or deactivated during the scan.
    pub closed: Vec<String>,
    pub(super) skips_inactive: bool,
    holes: BTreeMap<(Tenant, Index), Holes>,
    gaps: Gaps,
}

/// The objects of one tenant that one index lacks.
#[derive(Debug, Default)]
struct Holes {
    count: u64,
    first_ids: Vec<String>,
}

impl CheckReport {
    pub(super) fn add_misses(&mut self, misses: &[Miss]) {
        self.unfindable += keys_of(misses).len() as u64;
        for Miss { key, index, .. } in misses {
            let holes = self
                .holes
                .entry((key.tenant.clone(), index.clone()))
                .or_default();
            holes.count += 1;
            if holes.first_ids.len() < FIRST_IDS {
                holes.first_ids.push(key.id.to_string());
            }
        }
    }

    pub(super) fn add_gaps(&mut self, gaps: Gaps) {
        self.gaps.add(gaps);
    }

    /// False if something that was asked for could not be searched.
    pub fn is_complete(&self) -> bool {
        self.gaps.refusals.is_empty()
            && self.gaps.failures.is_empty()
            && (self.skips_inactive || self.inactive.is_empty())
    }

    pub fn verdict(&self) -> Verdict {
        match self.unfindable {
            0 if self.is_complete() => Verdict::Complete,
            0 => Verdict::Incomplete,
            _ => Verdict::Different,
        }
    }

    /// One line for each tenant and index that lacks objects.
    pub fn holes(&self) -> impl Iterator<Item = String> {
        self.holes.iter().map(|((tenant, index), holes)| {
            let tenant = tenant.name().map(|name| format!(" of tenant `{name}`"));
            let more = if holes.count > FIRST_IDS as u64 {
                ", …"
            } else {
                ""
            };
            format!(
                "searches by {index} miss {}{}: {}{more}",
                counted(holes.count, "object"),
                tenant.unwrap_or_default(),
                holes.first_ids.join(", ")
            )
        })
    }

    /// What was not checked, one sentence each.
    pub fn notes(&self) -> Vec<String> {
        let Gaps {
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
