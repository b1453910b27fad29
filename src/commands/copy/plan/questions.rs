//! What the user must confirm before a copy: each question comes with its plan.

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::plan::build_displayed_plan;
use crate::earlier::Earlier;
use crate::error::Result;
use crate::receiver::vectorization_cost_question;
use crate::session::Session;
use crate::session::question::{Question, Risk};
use crate::weaviate::reports_refused_batches;

/// The questions before a copy: a merge into a collection with data, an alias that leads to a third collection, writes
/// that an old server would lose, and vectors that the target's server would compute. Empty if there is nothing to ask,
/// or if the user has already confirmed the unfinished job.
pub(in crate::commands::copy) async fn questions_before_copy(
    session: &Session,
    group: &[CollectionPlan],
    earlier: Option<&Earlier>,
) -> Result<Vec<Question>> {
    let mut is_confirmed = earlier.is_some_and(Earlier::will_be_resumed);
    for planned in group.iter().filter(|planned| planned.request.merge) {
        is_confirmed = is_confirmed
            && planned
                .target
                .is_merge_already_confirmed(session, earlier)
                .await?;
    }
    let mut questions = Vec::new();
    if !is_confirmed {
        for planned in group {
            questions.extend(questions_for_collection(session, planned).await?);
        }
    }
    Ok(questions)
}

async fn questions_for_collection(
    session: &Session,
    planned: &CollectionPlan,
) -> Result<Vec<Question>> {
    let request = &planned.request;
    let mut questions = Vec::new();
    if request.merge {
        planned.refuse_already_switched_alias()?;
    }
    if let Some(third) = planned
        .target
        .aliased
        .as_ref()
        .filter(|it| request.is_third_collection(it))
    {
        let mut plan = build_displayed_plan(planned);
        plan.field(
            "applications that use the alias",
            format!("will no longer see the objects of `{third}`"),
        );
        questions.push(Risk::DataLoss(third.clone()).into_question(plan));
    }
    if let Some(cost) = planned.describe_unconfirmed_vector_cost()? {
        questions.push(vectorization_cost_question(
            build_displayed_plan(planned),
            cost,
        ));
    }
    let version = &planned.ends.found.version;
    if request.block_writes.is_some() && !reports_refused_batches(version) {
        let mut plan = build_displayed_plan(planned);
        plan.field("applications that write in batches", format!(
            "while writes are refused, Weaviate {version} reports only the first object of a batch; the others are lost without an error"
        ));
        questions.push(Risk::DataLoss(request.collection.clone()).into_question(plan));
    }
    if request.merge && planned.target.collection_may_hold_objects(session).await? {
        questions.push(
            Risk::DataLoss(request.name.clone()).into_question(build_displayed_plan(planned)),
        );
    }
    Ok(questions)
}
