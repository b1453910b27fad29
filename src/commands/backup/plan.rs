//! The plan of a backup, as the user sees it.

use std::collections::BTreeSet;

use crate::archive::ArchiveSink;
use crate::commands::backup::BackupOptions;
use crate::commands::request::Request;
use crate::count::grouped;
use crate::error::{Kind, Result};
use crate::event::Plan;
use crate::live::lookup::{self, LiveCollection};
use crate::live::source::{Inactive, InspectedSource};
use crate::model::{CollectionName, Definition, is_meant, is_pattern};
use crate::pipe::{Selection, Sink};
use crate::session::Session;
use crate::session::estimate::{self, RequestCost, SampleEncoding};
use crate::weaviate::{Client, Collection};

/// The plan that is shown before a backup. `selected` is the number of objects that match the selection, if they were
/// counted.
pub(super) fn build_backup_plan(
    request: &BackupOptions,
    client: &Client,
    found: &LiveCollection,
    seen: &InspectedSource,
    selected: Option<u64>,
) -> Plan {
    let mut plan = Plan::new(format!("back up collection `{}`", request.collection));
    plan.flag("exists", true)
        .server(client.address(), &found.version);
    plan.field(
        "type",
        if !request.schema_only {
            "full"
        } else {
            "schema-only"
        },
    );
    match request.delivery {
        Some(_) => plan.field("output", "standard output"),
        None => plan.field("output", request.destination.display()),
    }
    .field("format", request.format.name());
    plan.field("compression", request.codec.name());

    request
        .subset
        .add_count_to_plan(&mut plan, seen.count, selected, seen.to_activate.len());
    lookup::add_schema_summary(&mut plan, &found.definition);

    if !seen.tenants.is_empty() {
        let all = seen.tenants.len() as u64;
        let selected = seen
            .selected
            .as_ref()
            .map_or(all, |selected| selected.len() as u64);
        let words = match &seen.selected {
            None => grouped(all),
            Some(_) => format!("{} of {}", grouped(selected), grouped(all)),
        };
        plan.typed("tenants", words, all)
            .member("tenants_selected", selected)
            .number("tenants left out", seen.skipped.len() as u64)
            .number("tenants offloaded", seen.offloaded.len() as u64);
        if request.inactive == Inactive::Activate {
            plan.number("tenants to activate", seen.to_activate.len() as u64);
        }
    } else {
        plan.typed("tenants", "none", 0);
    }

    plan.field("protocol", seen.live.choose_read_plan(seen.fields));
    if request.retention_policy().is_some() {
        plan.words(
            "afterwards",
            "older archives that the retention does not keep are deleted",
        );
    }
    plan
}

/// Warns of each property that refers to a deleted collection, because a restore will refuse it. Also names the
/// referenced collections that the `command` may have forgotten.
pub(super) async fn check_reference_targets(
    session: &Session,
    client: &Client,
    command: &Request,
    definition: &Definition,
) -> Result<()> {
    let name = definition.name()?;
    let mut forgotten = BTreeSet::new();
    for property in definition.references()? {
        for target in property.targets().iter().filter(|target| **target != name) {
            match session.server_handle(client).collection(target).await {
                Ok(Collection::Missing) => session.warn(&format!(
                    "property `{}` of `{name}` refers to `{target}`, which does not exist; a restore needs that collection, or must leave the property out",
                    property.name
                )),
                Err(error) if matches!(error.kind(), Kind::Interrupted | Kind::Exhausted) => return Err(error),
                // Other errors are ignored, because the API key need not be allowed to see other collections.
                _ => {
                    if is_forgotten(command, &name, target)
                        && !is_named_by_alias(session, client, command, target).await?
                    {
                        forgotten.insert(format!("`{target}`"));
                    }
                }
            }
        }
    }
    if !forgotten.is_empty() {
        session.emit_note(&format!(
            "`{name}` refers to {}, which this command does not name; a restore of references needs \
             their targets, so back those up separately or with --with-references",
            Vec::from_iter(forgotten).join(", ")
        ));
    }
    Ok(())
}

/// True if the `command` selects or excludes the reference `target` by one of its aliases.
async fn is_named_by_alias(
    session: &Session,
    client: &Client,
    command: &Request,
    target: &CollectionName,
) -> Result<bool> {
    let Some(selector) = &command.selector else {
        return Ok(false);
    };
    let words: Vec<&String> = selector
        .names
        .iter()
        .chain(&selector.exclude)
        .filter(|it| !is_pattern(it))
        .collect();
    // A single word names the collection that has the reference.
    if words.len() < 2 {
        return Ok(false);
    }
    let (aliases, _) = session
        .server_handle(client)
        .visible_aliases(target)
        .await?;
    Ok(aliases
        .iter()
        .any(|alias| words.iter().any(|word| is_meant(word, alias))))
}

/// True if the user has typed `name` in the `command`, and has neither selected nor excluded its reference `target`.
fn is_forgotten(command: &Request, name: &CollectionName, target: &CollectionName) -> bool {
    let selector = command.selector.as_ref();
    selector.is_some_and(|selector| {
        let mut patterns = selector.names.iter().filter(|it| is_pattern(it));
        let mut mentioned = selector.names.iter().chain(&selector.exclude);
        command.has_typed_names
            && !selector.with_references
            && !patterns.any(|it| is_meant(it, name.as_str()))
            && !mentioned.any(|it| is_meant(it, target.as_str()))
    })
}

/// Adds the estimated size of the archive and the number of requests to `plan`. The estimate comes from the selected
/// `parts` of a few objects.
pub(super) async fn add_size_estimate(
    session: &Session,
    request: &BackupOptions,
    seen: &InspectedSource,
    selected: Option<u64>,
    parts: Selection,
    plan: &mut Plan,
) {
    let some = seen
        .active_tenants()
        .take(estimate::SAMPLED_TENANTS)
        .cloned();
    let source = seen.live.new_object_source(seen.fields, some).only(parts);
    let spelling = SampleEncoding {
        format: request.format,
        codec: request.codec,
    };
    if !request.schema_only && seen.is_size_unknown() {
        return estimate::add_unknown_size_line(plan);
    }
    let objects = if !request.schema_only {
        selected.unwrap_or(seen.count)
    } else {
        0
    };
    // Each tenant costs two counts, and the empty page that shows its end.
    let cost = RequestCost {
        per_page: 1,
        most_in_page: ArchiveSink::MAX_PAGE_OBJECTS,
        per_tenant: 3,
    };
    let tenants = seen.chosen.len() as u64;
    estimate::add_estimates_to_plan(session, plan, &source, spelling, objects, tenants, cost).await;
}
