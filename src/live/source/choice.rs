//! Selects the tenants that a backup or a copy reads, and decides what happens to inactive ones.
//!
//! The selection follows `--tenant`, `--activate-tenants` and `--skip-inactive`. It works on a list of tenants and
//! sends no request; the tenants are activated elsewhere.

use std::collections::BTreeSet;

use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::live::lookup::{self, LiveCollection};
use crate::live::source::ReadScope;
use crate::model::Tenant;
use crate::recorded::setting_names::INACTIVE_TENANTS;
use crate::weaviate::{TenantState, TenantStatus};

/// What a backup or a copy does with the inactive tenants of its source. Simply reading an inactive tenant would fail,
/// or activate it permanently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Inactive {
    /// Refuse the job if a selected tenant is inactive.
    #[default]
    Refuse,
    /// Leave the inactive tenants out, and tell the user so.
    Skip,
    /// Activate a few inactive tenants at a time to read them, and deactivate them again.
    Activate,
}

impl Inactive {
    /// The name and value under which this treatment of inactive tenants is recorded in a job's identity; `None` for
    /// the default, `Refuse`.
    pub(crate) fn to_identity_setting(self) -> Option<(String, String)> {
        let word = match self {
            Inactive::Refuse => return None,
            Inactive::Skip => "left out",
            Inactive::Activate => "activated",
        };
        Some((INACTIVE_TENANTS.to_owned(), word.to_owned()))
    }
}

/// The selected tenants of a source collection, sorted by whether the job reads, activates or skips them.
#[derive(Default)]
pub(super) struct TenantChoice {
    /// The tenants that the job reads, including those that it must activate first.
    pub(super) chosen: BTreeSet<Tenant>,
    /// The inactive tenants that the job activates in order to read them.
    pub(super) to_activate: BTreeSet<Tenant>,
    /// The names of the selected tenants that are left out because they are inactive.
    pub(super) skipped: Vec<String>,
    /// The names of the selected tenants that cannot be read, because they are neither active nor inactive but
    /// offloaded.
    pub(super) offloaded: Vec<String>,
    /// The names of the tenants that `--tenant` selects, in any state; `None` without `--tenant`.
    pub(super) selected: Option<BTreeSet<String>>,
}

/// Decides which of a collection's `tenants` the job reads, activates or skips. Fails if `--tenant` matches nothing or
/// is given for a collection without tenants, and if the job would need an inactive tenant that it may neither activate
/// nor skip.
pub(super) fn choose_tenants(
    tenants: &[TenantState],
    found: &LiveCollection,
    reads: ReadScope<'_>,
) -> Result<TenantChoice> {
    let collection = reads.collection;
    if !found.definition.has_tenants()? {
        return match reads.tenants.first() {
            None => Ok(TenantChoice {
                chosen: BTreeSet::from([Tenant::NONE]),
                ..TenantChoice::default()
            }),
            Some(_) => Err(Error::new(
                Kind::Usage,
                format!("collection `{collection}` has no tenants; --tenant does not apply"),
            )),
        };
    }
    let names = tenants.iter().map(|tenant| tenant.name.as_str());
    let wanted = lookup::tenants_matching_patterns(reads.tenants, names, collection.as_str())?;
    let mut choice = TenantChoice::default();
    for state in tenants {
        if reads.tenants.is_empty() || wanted.contains(&state.name) {
            choice.add_tenant_by_status(state, reads.inactive);
        }
    }
    choice.selected = (!reads.tenants.is_empty()).then_some(wanted);
    if reads.inactive == Inactive::Refuse && reads.with_data && !choice.skipped.is_empty() {
        let inactive = counted(choice.skipped.len() as u64, "inactive tenant");
        let message = format!("{inactive} of `{collection}` cannot be read");
        let activate = if reads.is_blocked {
            "activate them on the server first, pass"
        } else {
            "pass --activate-tenants to activate them while they are read,"
        };
        let hint =
            format!("{activate} --skip-inactive to leave them out, or select others with --tenant");
        return Err(Error::new(Kind::SourceRefused, message).with_hint(hint));
    }
    Ok(choice)
}

impl TenantChoice {
    /// Adds one selected tenant to the lists that fit its status and the job's treatment of inactive tenants.
    fn add_tenant_by_status(&mut self, state: &TenantState, inactive: Inactive) {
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
