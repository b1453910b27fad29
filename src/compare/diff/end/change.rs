//! Detects whether a live collection has changed during a comparison, from its object counts before, during and after
//! the read.

use std::collections::BTreeMap;

use crate::compare::diff::end::{EndContent, InspectedEnd};
use crate::compare::diff::report::EndTally;
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::model::Tenant;
use crate::session::Session;

impl InspectedEnd {
    /// Counts the objects of a live collection again, and returns a note if the counts have changed during the
    /// comparison or cannot be taken. Returns `None` for an archive, for an end that selects only some objects, or if
    /// all counts are equal.
    pub async fn recount_and_describe_changes(
        &self,
        session: &Session,
        read: &EndTally,
    ) -> Result<Option<String>> {
        let EndContent::Live(live) = &self.holds else {
            return Ok(None);
        };
        // With a selection the counts cannot be compared, because the unselected objects were not counted while they
        // were read.
        if self.only.selects_objects() {
            return Ok(None);
        }
        let Some(before) = live.counted.get().filter(|counted| !counted.is_empty()) else {
            return Ok(None);
        };
        let tenants: Vec<Tenant> = before.iter().map(|(tenant, _)| tenant.clone()).collect();
        let after = match session
            .server_handle(&live.client)
            .counts_of(&live.name, &tenants)
            .await
        {
            Ok(after) => after,
            Err(error) if error.is_transient() => return Err(error),
            // For example, a tenant was deleted or deactivated.
            Err(error) => {
                let title = &self.title;
                return Ok(Some(format!("{title} cannot be counted again: {error}")));
            }
        };
        Ok(describe_count_changes(&self.title, before, read, &after))
    }
}

fn describe_count_changes(
    title: &str,
    before: &[(Tenant, u64)],
    read: &EndTally,
    after: &[u64],
) -> Option<String> {
    let read: BTreeMap<&Tenant, u64> = read
        .tenants
        .iter()
        .map(|tally| (&tally.tenant, tally.count))
        .collect();
    let of_tenants = before.iter().zip(after).map(|((tenant, before), after)| {
        let read = read.get(tenant).copied().unwrap_or(0);
        [*before, read, *after]
    });
    let changed: Vec<[u64; 3]> = of_tenants
        .filter(|[before, read, after]| before != read || read != after)
        .collect();
    if changed.is_empty() {
        return None;
    }
    let sum = |at: usize| changed.iter().map(|counts| counts[at]).sum();
    let which = match before {
        [(tenant, _)] if *tenant == Tenant::NONE => title.to_owned(),
        _ => format!("{} of {title}", counted(changed.len() as u64, "tenant")),
    };
    Some(format!(
        "{which} changed during the comparison: {} before, {} read, {} afterwards",
        counted(sum(0), "object"),
        grouped(sum(1)),
        grouped(sum(2))
    ))
}
