//! What the user must confirm before a restore: a merge into a collection with data, vectors that the server would
//! compute, archives that a loss has left empty, and objects without `properties`.

use std::collections::BTreeSet;

use crate::commands::restore::plan::plan;
use crate::commands::restore::precheck::contents::Contents;
use crate::commands::restore::{ArchivePlan, RestoreOperation};
use crate::count::counted;
use crate::earlier::Earlier;
use crate::error::Result;
use crate::event::Plan;
use crate::inventory::{Shrinkage, format_to_minute, quoted};
use crate::live::lookup;
use crate::receiver::{
    VectorModelChange, incompatible_error, is_ref2vec_module, vectorization_cost_question,
};
use crate::session::Session;
use crate::session::question::{Question, Risk};
use crate::weaviate::Collection;

/// One question for each collection in which a merge may overwrite data.
pub(in crate::commands) async fn overwrite_confirmation_questions(
    session: &Session,
    group: &[ArchivePlan],
    earlier: Option<&Earlier>,
) -> Result<Vec<Question>> {
    let replaced = group.iter().filter(|it| it.survey.is_some());
    let replaced = Vec::from_iter(replaced.map(|it| &it.target.name));

    let mut questions = Vec::new();
    for planned in group
        .iter()
        .filter(|it| it.request.merge && !it.request.fills)
    {
        let existing = &planned.target;
        if planned.survey.is_some()
            || !existing
                .is_merge_already_confirmed(session, earlier)
                .await?
                && existing.collection_may_hold_objects(session).await?
        {
            let mut plan = plan(planned);
            if planned.survey.as_ref().is_some_and(|it| it.extra > 0) {
                lookup::add_referring_collections_except(
                    session,
                    &planned.target.client,
                    &planned.target.name,
                    &replaced,
                    &mut plan,
                )
                .await?;
            }
            questions.push(Risk::DataLoss(planned.target.name.clone()).into_question(plan));
        }
    }
    Ok(questions)
}

/// The question whether to restore the archives that a loss has left empty, one for all of them. `None` if there are
/// none, or if the `earlier` job continues.
pub(super) fn empty_archives_question(
    group: &[ArchivePlan],
    earlier: Option<&Earlier>,
) -> Option<Question> {
    let mut plan = Plan::new("restore empty archives");
    let mut flags = Vec::new();
    for planned in group.iter().filter(|it| !it.request.skip_data) {
        if let Some(Shrinkage {
            later,
            earlier,
            halving,
        }) = &planned.request.emptied
        {
            let count = counted(halving.before, halving.noun);
            let time = format_to_minute(earlier.timestamp);
            plan.words(&later.collection, format!("0 objects; {count} on {time}"));
            flags.push(format!("--use-archive {}", quoted(&earlier.file)));
        }
    }
    let is_open = !flags.is_empty() && !earlier.is_some_and(Earlier::will_be_resumed);
    is_open.then(|| Risk::EmptyArchives(flags).into_question(plan))
}

/// One question for each collection that applications will no longer see, because `--switch-alias` moves its alias.
pub(super) fn alias_switch_questions(
    group: &[ArchivePlan],
    earlier: Option<&Earlier>,
) -> Vec<Question> {
    // A new name that is taken is refused without a question.
    let possible = group.iter().filter(|it| {
        earlier.is_some() || matches!(it.target.current_collection, Collection::Missing)
    });
    possible
        .filter_map(|it| Some(Risk::DataLoss(it.target.aliased.clone()?).into_question(plan(it))))
        .collect()
}

/// One question for each collection whose server would compute vectors, because that costs money.
pub(in crate::commands) async fn vector_cost_questions(
    session: &Session,
    group: &[ArchivePlan],
    earlier: Option<&Earlier>,
) -> Result<Vec<Question>> {
    let mut questions = Vec::new();
    for planned in group {
        if let Some(cost) = describe_unconfirmed_vector_cost(session, planned, earlier).await? {
            questions.push(vectorization_cost_question(plan(planned), cost));
        }
    }
    Ok(questions)
}

/// A description of the vectors that the server would compute. `None` if there are none, or if the user has confirmed
/// the cost.
pub(super) async fn describe_unconfirmed_vector_cost(
    session: &Session,
    planned: &ArchivePlan,
    earlier: Option<&Earlier>,
) -> Result<Option<String>> {
    let request = &planned.request;
    let there = planned.target.schema_to_merge_into();
    // The server uses the modules of the target collection, whatever the archive says.
    let mut modules = there
        .unwrap_or(&planned.target.fitted.definition)
        .vectorizers()?;
    modules.retain(|(_, module)| !is_ref2vec_module(module));
    let is_confirmed = request.revectorize || earlier.is_some_and(Earlier::will_be_resumed);
    if modules.is_empty() || is_confirmed || !request.restores_objects(&planned.archive) {
        return Ok(None);
    }
    let precheck = planned.new_precheck(session);
    let source = precheck.renamed_schema()?;
    let computing = planned.target.schemas_for_vector_computation(&source);
    let cost = |contents: &Contents, outdated| {
        computing.describe_computed_vectors("would compute", |names| {
            contents.describe_count_needing_vector(names, &outdated)
        })
    };
    // No job exists yet that could record the progress of a read, so the table of contents answers if it can.
    if let Some(listed) = precheck.vector_counts_without_reading()?
        && cost(&listed, BTreeSet::new())?.is_none()
    {
        return Ok(None);
    }
    let contents = precheck.summarise_objects(there).await;
    let contents = contents.map_err(|error| error.of_member(planned.target.member))?;
    if cost(contents, BTreeSet::new())?.is_none() {
        return Ok(None);
    }
    // A yes counts as --revectorize, which also replaces the vectors of an old model.
    cost(
        contents,
        VectorModelChange::outdated_vector_names(&precheck.vectors_with_changed_model(there)?),
    )
}

/// A text with the number of objects without `properties` in a file of another program. `None` if there are none, or if
/// the user has passed `--flat`.
fn describe_missing_properties_key(planned: &ArchivePlan) -> Option<String> {
    let request = &planned.request;
    let count = planned.archive.foreign()?.flat;
    let is_open = count > 0 && !request.reading.flat && request.restores_objects(&planned.archive);
    is_open.then(|| format!("{} without `properties`", counted(count, "object")))
}

/// Refuses objects without `properties` unless the user has confirmed that their other members are their properties,
/// because they might be anything.
pub(super) fn refuse_missing_properties_key(planned: &ArchivePlan) -> Result<()> {
    let Some(objects) = describe_missing_properties_key(planned) else {
        return Ok(());
    };
    let flat = "pass --flat if their other members are their properties";
    let advice = planned.archive.columns().map(|columns| &columns.advice);
    let hint = match advice.and_then(|it| Some((it.hint()?, it.names_properties))) {
        Some((hint, true)) => hint,
        Some((hint, false)) => format!("{flat}; {hint}"),
        None => flat.to_owned(),
    };
    let member = planned
        .archive
        .columns()
        .and_then(|it| it.first_flat.as_ref());
    let others = member.map(|it| format!(", and with other members such as `{it}`"));
    Err(incompatible_error(
        objects + &others.unwrap_or_default(),
        hint,
    ))
}

impl RestoreOperation<'_> {
    /// One question for each file with objects without `properties`.
    pub async fn questions_about_missing_properties_key(&self) -> Result<Vec<Question>> {
        let mut files = self
            .group
            .parts
            .iter()
            .filter_map(|part| part.archive.foreign());
        if files.all(|file| file.flat == 0) {
            return Ok(Vec::new());
        }
        let question = |planned: &ArchivePlan| {
            let text = format!(
                "{}: their other members are restored as properties",
                describe_missing_properties_key(planned)?
            );
            Some(Risk::FlatObjects(text).into_question(plan(planned)))
        };
        Ok(self
            .plan_targets()
            .await?
            .iter()
            .filter_map(question)
            .collect())
    }
}
