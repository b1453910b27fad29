//! The plan of a restore, as the user sees it.

use crate::commands::restore::report::describe_tenants_backup_omitted;
use crate::commands::restore::{ArchivePlan, RestoreOptions, foreign_file_gaps};
use crate::count::{counted_of, grouped};
use crate::earlier::Earlier;
use crate::event::Plan;
use crate::job::Identity;
use crate::live::lookup;

/// Builds the plan for one archive, which the user sees before the restore and with each request for confirmation.
pub(super) fn plan(planned: &ArchivePlan) -> Plan {
    let mut plan = build_plan_with_counts(planned, describe_conflicts(planned), None);
    if !planned.request.replace && planned.request.restores_objects(&planned.archive) {
        planned.target.advise_counting_conflicts(&mut plan);
    }
    plan
}

/// Like [`describe_conflicts`], but names the `earlier` job if the command with this `identity` continues it. The
/// collection that this job has created is no conflict.
pub(super) fn describe_continued_job_or_conflicts(
    planned: &ArchivePlan,
    identity: &Identity,
    earlier: Option<&Earlier>,
) -> String {
    let conflicts = describe_conflicts(planned);
    let continued = earlier.filter(|it| {
        it.will_be_resumed() && it.state.spec.identity.differences(identity).is_empty()
    });
    let Some(Earlier { state, .. }) = continued else {
        return conflicts.to_owned();
    };
    // After a kill, the state may lack the last batches.
    let done = counted_of(state.tally.accepted, state.total, "object");
    let job = format!("continues job {}, at least {done} done", state.job);
    if planned.request.merge {
        format!("{job}; {conflicts}")
    } else {
        job
    }
}

/// The text for the plan about possible conflicts with existing objects, as far as they are known without a comparison.
fn describe_conflicts(planned: &ArchivePlan) -> &'static str {
    let is_merged = planned.target.schema_to_merge_into().is_some();
    if is_merged && !planned.request.restores_objects(&planned.archive) {
        return "none: no objects are restored";
    }
    planned.target.describe_possible_conflicts()
}

/// The plan of the restore of one archive, with this text about `conflicts`. `selected` is the number of objects that
/// match the selection, if they were counted.
pub(super) fn build_plan_with_counts(
    planned: &ArchivePlan,
    conflicts: &str,
    selected: Option<u64>,
) -> Plan {
    let request = &planned.request;
    let archive = &planned.archive;
    let name = &planned.target.name;
    let path = request.archive.display();

    let mut plan = Plan::new(match &request.retry {
        None if request.replace => format!("make collection `{name}` equal to `{path}`"),
        None => format!("restore `{path}` as collection `{name}`"),
        Some(retry) => format!(
            "send the rejected objects of job {} to collection `{name}` again",
            retry.job
        ),
    });
    let header = archive.header();
    planned.target.add_target_to_plan(&mut plan);
    plan.field(
        "archive of",
        format!(
            "`{}`, Weaviate {}",
            header.collection, header.weaviate_version
        ),
    );
    if let Some(source) = planned.source_server_if_different() {
        plan.field("backed up from", source);
    }
    plan.field("type", header.contents.name());
    for column in archive.columns().into_iter().flat_map(|it| &it.lines) {
        plan.words("column", column);
    }

    let subset = &request.subset;
    subset.add_selection_to_plan(&mut plan, planned.expected_object_count(), selected);
    planned.target.add_schema_lines(&mut plan);
    plan.typed(
        "tenants",
        describe_tenants(request, planned),
        selected_tenant_count(planned),
    );
    if let Some(sources) = &request.tenant_sources {
        if let Some(summary) = sources.describe_holders() {
            plan.words("older archives", summary);
        }
        for gap in &sources.gaps {
            plan.words("incomplete", gap.to_sentence());
        }
    }
    if !request.untouched.is_empty() {
        let names = request.untouched.join(", ");
        plan.words(
            "not touched",
            format!("{names}, which --tenant does not fit"),
        );
    }
    if request.skip_vectors {
        plan.field("vectors of objects", "left out");
    }
    if request.skip_references {
        plan.field("cross-references", "left out");
    }

    planned.add_switch_to_plan(&mut plan);
    let aliases = request.aliases_not_switched_or_moved(archive);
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
    if let Some(survey) = &planned.survey {
        survey.add_counts_to_plan(&mut plan);
    }
    if let Some(destination) = &request.backup_to {
        plan.words("backup first", destination.display());
    }
    if let Some(erased) = foreign_file_gaps::erased_properties_warning(planned) {
        plan.words("erased", erased);
    }
    for caution in &planned.target.cautions {
        caution.add_to_plan(&mut plan);
    }
    plan.field(
        "protocol",
        lookup::write_protocol_name(&planned.target.client),
    );
    plan
}

/// The number of tenants that are created.
fn selected_tenant_count(planned: &ArchivePlan) -> usize {
    match &planned.selection.tenants {
        Some(selected) => selected.len(),
        None => planned.archive.tenants().len(),
    }
}

/// The text for the plan that says how many tenants are created, and why others are not.
fn describe_tenants(request: &RestoreOptions, planned: &ArchivePlan) -> String {
    let archive = &planned.archive;
    if let Some(moved) = archive.tenant_move().filter(|it| it.from.name().is_some()) {
        return moved.words();
    }
    let all = grouped(archive.tenants().len() as u64);
    let mut words = match &planned.selection.tenants {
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
    if let Some(others) = describe_tenants_backup_omitted(archive) {
        words.push_str(&format!(" ({others})"));
    }
    words
}
