//! The plan of a restore, as the user sees it.

use crate::commands::lookup;
use crate::commands::restore::report::words_of_others;
use crate::commands::restore::{Looked, RestoreOptions};
use crate::commands::target::describe_existence;
use crate::count::grouped;
use crate::event::Plan;
use crate::weaviate::Collection;

/// The plan for dry runs and questions.
pub(super) fn plan(looked: &Looked) -> Plan {
    plan_with(looked, conflicts(looked), None)
}

/// The possible conflicts, as far as they are known without a comparison.
pub(super) fn conflicts(looked: &Looked) -> &'static str {
    let is_merged = looked.request.merge && matches!(looked.there, Collection::Found(_));
    if is_merged && !looked.request.moves_objects(&looked.archive) {
        return "none: no objects are restored";
    }
    looked.rules().conflicts(&looked.there)
}

/// `selected` is the number of objects that match the selection, if they were counted.
pub(super) fn plan_with(looked: &Looked, conflicts: &str, selected: Option<u64>) -> Plan {
    let request = &looked.request;
    let (archive, name) = (&looked.archive, &looked.name);
    let path = request.archive.display();
    let mut plan = Plan::new(match &request.retry {
        None => format!("restore `{path}` as collection `{name}`"),
        Some(retry) => format!(
            "send the rejected objects of job {} to collection `{name}` again",
            retry.job
        ),
    });
    let header = archive.header();
    plan.server(looked.client.address(), &looked.version);
    describe_existence(&mut plan, &looked.there);
    plan.field(
        "archive of",
        format!(
            "`{}`, Weaviate {}",
            header.collection, header.weaviate_version
        ),
    );
    plan.field("type", header.contents.name());
    for column in archive.columns() {
        plan.words("column", column);
    }
    let subset = &request.subset;
    subset.describe(&mut plan, looked.expected(), selected);
    looked
        .rules()
        .describe_definition(&mut plan, &looked.wanted, &looked.fitted, &looked.there);
    plan.typed("tenants", tenants(request, looked), tenant_count(looked));
    if request.skip_vectors {
        plan.field("vectors of objects", "left out");
    }
    if request.skip_references {
        plan.field("cross-references", "left out");
    }
    let aliases = archive.aliases();
    if !aliases.is_empty() && request.retry.is_none() {
        let fate = match request.name {
            None => "created, unless another collection has them",
            Some(_) => "not created, because the collection gets a new name",
        };
        plan.typed(
            "aliases",
            format!("{}: {fate}", aliases.join(", ")),
            aliases,
        );
    }
    plan.field("conflicts", conflicts);
    plan.field("protocol", lookup::protocol(&looked.client));
    plan
}

/// The number of tenants that are created.
fn tenant_count(looked: &Looked) -> usize {
    match &looked.selection.tenants {
        Some(selected) => selected.len(),
        None => looked.archive.tenants().len(),
    }
}

/// The number of tenants that are created, and why others are not.
fn tenants(request: &RestoreOptions, looked: &Looked) -> String {
    let archive = &looked.archive;
    let all = grouped(archive.tenants().len() as u64);
    let mut words = match &looked.selection.tenants {
        _ if archive.tenants().is_empty() => "none".to_owned(),
        None => all,
        Some(selected) => {
            let patterns: Vec<String> = request
                .tenants
                .iter()
                .map(|pattern| format!("`{pattern}`"))
                .collect();
            let selected = grouped(selected.len() as u64);
            format!("{selected} of {all}, selected by {}", patterns.join(", "))
        }
    };
    if let Some(others) = words_of_others(archive) {
        words.push_str(&format!(" ({others})"));
    }
    words
}
