//! Selects the tenants that a job reads, and decides what happens to inactive ones.

use std::collections::BTreeSet;

use crate::commands::live::lookup;
use crate::commands::live::lookup::LiveCollection;
use crate::commands::live::source::Reads;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::model::Tenant;
use crate::weaviate::{TenantState, TenantStatus};

/// What to do with inactive tenants. Reading one would fail, or activate it permanently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Inactive {
    /// Refuse the job.
    #[default]
    Refuse,
    /// Leave them out, and say so.
    Skip,
    /// Activate a few at a time to read them, and deactivate them again.
    Activate,
}

/// The name of a setting of the identity.
const INACTIVE: &str = "inactive tenants";

impl Inactive {
    /// The setting in a job's identity.
    pub(crate) fn setting(self) -> Option<(String, String)> {
        let word = match self {
            Inactive::Refuse => return None,
            Inactive::Skip => "left out",
            Inactive::Activate => "activated",
        };
        Some((INACTIVE.to_owned(), word.to_owned()))
    }
}

/// The selected tenants, by what the job does with them.
#[derive(Default)]
pub(super) struct Choice {
    pub(super) chosen: BTreeSet<Tenant>,
    pub(super) to_activate: BTreeSet<Tenant>,
    pub(super) skipped: Vec<String>,
    pub(super) offloaded: Vec<String>,
    /// The tenants selected with `--tenant`, in any state; `None` without `--tenant`.
    pub(super) selected: Option<BTreeSet<String>>,
}

pub(super) fn choose(
    tenants: &[TenantState],
    found: &LiveCollection,
    reads: Reads<'_>,
) -> Result<Choice> {
    let collection = reads.collection;
    if !found.definition.has_tenants()? {
        return match reads.tenants.first() {
            None => Ok(Choice {
                chosen: BTreeSet::from([Tenant::NONE]),
                ..Choice::default()
            }),
            Some(_) => Err(Error::new(
                Kind::Usage,
                format!("collection `{collection}` has no tenants; --tenant does not apply"),
            )),
        };
    }
    let names = tenants.iter().map(|tenant| tenant.name.as_str());
    let wanted = lookup::matching(reads.tenants, names, collection.as_str())?;
    let mut choice = Choice::default();
    for state in tenants {
        if reads.tenants.is_empty() || wanted.contains(&state.name) {
            choice.take(state, reads.inactive);
        }
    }
    choice.selected = Some(wanted).filter(|_| !reads.tenants.is_empty());
    if reads.inactive == Inactive::Refuse && reads.with_data && !choice.skipped.is_empty() {
        return Err(Error::new(
            Kind::SourceRefused,
            format!("{} of `{collection}` cannot be read", counted(choice.skipped.len() as u64, "inactive tenant")),
        )
        .with_hint("pass --activate-tenants to activate them while they are read, --skip-inactive to leave them out, or select others with --tenant"));
    }
    Ok(choice)
}

impl Choice {
    fn take(&mut self, state: &TenantState, inactive: Inactive) {
        let tenant = Tenant::named(&state.name);
        match (state.status, inactive) {
            (TenantStatus::Hot, _) => drop(self.chosen.insert(tenant)),
            (TenantStatus::Cold, Inactive::Activate) => {
                self.to_activate.insert(tenant.clone());
                self.chosen.insert(tenant);
            }
            (TenantStatus::Cold, _) => self.skipped.push(state.name.clone()),
            // An offloaded tenant cannot be read without loading it back from its storage.
            _ => self.offloaded.push(state.name.clone()),
        }
    }
}
