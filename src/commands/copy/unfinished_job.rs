//! Decides whether both ends are still the collections of an unfinished copy.

use crate::commands::copy::collection_plan::{CollectionPlan, Ends, RecordedEnds};
use crate::commands::copy::migration::{left_blocked, target_in_use};
use crate::commands::copy::{CopyOperation, CopyOptions};
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::{Identity, Member};
use crate::live::identity::{
    IdentityMarks, IsSameCollection, Resumption, TargetTerms, cannot_continue_error,
    decide_whether_job_resumes, holds_only_unfinished_batches, identify_collection,
    identify_collection_activating_tenants, identify_despite_schema_change, moved_flag_vouches,
    record_moved_source_address, state_with_source_as_target,
};
use crate::live::obligations::{self, blocked_writes};
use crate::live::source::Inactive;
use crate::model::{CollectionName, Definition};
use crate::receiver::CreatedCollection;
use crate::session::Session;
use crate::weaviate::Client;

/// Returns what the unfinished job has recorded about the source and the target of each request.
pub(super) fn read_recorded_ends(
    earlier: &Earlier,
    requests: &[CopyOptions],
) -> Result<Vec<RecordedEnds>> {
    let mut definitions = match earlier.folder.definition()? {
        Some(text) if earlier.will_be_resumed() => {
            decode_definitions(text, &earlier.state.spec.identity)?.into_iter()
        }
        _ => Vec::new().into_iter(),
    };
    let owed = earlier.folder.obligations()?;
    let known = |request: &CopyOptions| {
        Ok(RecordedEnds {
            is_claimed: CreatedCollection::find_creation_obligation(&owed, &request.name).is_some(),
            activated: earlier.tenants_left_active(&request.collection)?,
            definition: definitions.next().map(Definition::parse).transpose()?,
        })
    };
    requests.iter().map(known).collect()
}

/// Rewords the hint of a source's refusal for a resumed copy, because the hint advises flags that the job would refuse.
pub(super) fn advise_restart_for_other_flags(error: Error) -> Error {
    let is_plain_refusal = error.kind() == Kind::SourceRefused && error.remedy().is_none();
    if !is_plain_refusal {
        return error;
    }
    let Some(advice) = error.hint() else {
        return error;
    };
    let restart = Restart::start_over()
        .preceded_by("an unfinished job takes no other flags, so ")
        .followed_by(&format!(", and {advice}"));
    error.with_restart_hint(restart)
}

impl CopyOperation<'_> {
    /// Checks that one source is still the collection of the unfinished job, and undoes the job's temporary changes in
    /// it, such as blocked writes and activated tenants.
    pub(super) async fn check_source_and_undo_obligations(
        &self,
        member: Member,
        request: &CopyOptions,
        ends: &Ends,
        earlier: &Earlier,
    ) -> Result<()> {
        let session = self.session;
        let is_continued = earlier.will_be_resumed();
        let (folder, state) = earlier.folder_and_state();
        let client = &ends.source;
        let name = &request.collection;

        if !is_continued {
            blocked_writes::mark_blocks_as_temporary(folder)?;
        }
        left_blocked::lift_leftover_write_block(session, folder, client).await?;

        let policy = session.context().policy;
        let marks = IdentityMarks::read_for_copy_source(folder, name)?;
        let same = match request.inactive {
            Inactive::Activate => {
                identify_collection_activating_tenants(&policy, client, name, &marks, folder)
                    .await?
            }
            _ => identify_collection(&policy, client, name, &marks).await?,
        };
        let at_source = state_with_source_as_target(state)?;

        if is_continued {
            let has_committed = match &same {
                IsSameCollection::Unknown(_) => {
                    folder.open_store()?.job.tally_of(member).batches > 0
                }
                _ => true,
            };
            match decide_whether_job_resumes(session, &at_source, client, &same, has_committed)? {
                Resumption::AsItIs => {
                    record_moved_source_address(
                        session,
                        folder,
                        client,
                        self.source.reached.as_ref(),
                        name,
                        &same,
                    )
                    .await?;
                }
                // Nothing was copied, so everything is read from the collection that is there now.
                Resumption::PlanAgain => {}
            }
        }

        if moved_flag_vouches(session, &at_source, client, &same)
            || obligations::identity_allows_undoing_changes(
                session, folder, &at_source, client, name, &same,
            )
            .await?
        {
            return obligations::undo_changes_without_identity_check(session, folder, client, name)
                .await;
        }
        match (
            &same,
            obligations::obligations_in_collection(folder, client, name)?.is_empty(),
        ) {
            (_, true) => Ok(()),
            (IsSameCollection::Unknown(_), _) if is_continued => Ok(()),
            (IsSameCollection::Unknown(doubt), _) => Err(obligations::cannot_undo_error(
                state,
                folder,
                &doubt.to_string(),
            )),
            (IsSameCollection::No(why), _) => {
                Err(obligations::cannot_undo_error(state, folder, why))
            }
            (IsSameCollection::Yes(_), _) => Ok(()),
        }
    }
}

/// Fails in a dry run, as the real run would, if the collections of the unfinished job were replaced or applications
/// already use a target.
pub(super) async fn check_dry_run_resumable(
    session: &Session,
    group: &[CollectionPlan],
    earlier: &Earlier,
) -> Result<()> {
    let policy = session.context().policy;
    let is_continued = earlier.will_be_resumed();
    let (folder, state) = earlier.folder_and_state();
    let check = async |client: &Client,
                       name: &CollectionName,
                       mut marks: IdentityMarks,
                       terms: Option<TargetTerms>| {
        let same = match terms.map(|it| it.tolerance) {
            Some(tolerance) => {
                marks.forget_schema_beyond(tolerance)?;
                identify_despite_schema_change(&policy, client, name, &marks, tolerance).await?
            }
            None => {
                marks.accepted = None;
                identify_collection(&policy, client, name, &marks).await?
            }
        };
        match same {
            IsSameCollection::No(why) if marks.has_any_mark() => {
                Err(cannot_continue_error(state, &why))
            }
            _ => Ok(()),
        }
    };
    for planned in group.iter().filter(|it| !it.is_standby) {
        let request = &planned.request;
        let ends = &planned.ends;
        let source = &request.collection;
        let target = &request.name;
        if is_continued {
            let marks = IdentityMarks::read_for_copy_source(folder, source)?;
            check(&ends.source, source, marks, None).await?;
        }
        // A restart deletes the target that the job has created.
        if is_continued || !state.spec.identity.merge && planned.target.collection_exists() {
            let marks = IdentityMarks::read(folder, state, target)?;
            let terms = is_continued.then(|| planned.target.rules.target_terms(state));
            check(&ends.target, target, marks, terms.flatten()).await?;
        }
    }
    if is_continued {
        target_in_use::check_targets_unused(session, group, earlier).await?;
    }
    Ok(())
}

/// Checks that each target is still the collection of the unfinished job, and returns whether that job continues or is
/// replaced.
pub(super) async fn decide_earlier_job_fate(
    session: &Session,
    group: &[CollectionPlan],
    earlier: &Earlier,
) -> Result<Fate> {
    let mut fate = Fate::Continues;
    // Standbys are not checked here, because their records identify them.
    for planned in group.iter().filter(|it| !it.is_standby) {
        let holds_nothing_of_others = async |found: &Definition| {
            let live = planned.target.existing_collection_handle(session, found);
            holds_only_unfinished_batches(&live, &earlier.folder, planned.target.member).await
        };

        if let replaced @ Fate::Replaced(_) = planned
            .target
            .decide_earlier_job_fate(session, earlier, holds_nothing_of_others)
            .await?
        {
            fate = replaced;
        }
    }
    Ok(fate)
}

/// Encodes schemas as the text that a job records: a single schema as it is, and several as a JSON array of their
/// texts.
pub(super) fn encode_definitions<'a>(all: impl Iterator<Item = &'a Definition>) -> String {
    let texts: Vec<&str> = all.map(Definition::text).collect();
    match texts[..] {
        [text] => text.to_owned(),
        _ => serde_json::Value::from(texts).to_string(),
    }
}

/// Splits the text in which a job has recorded its schemas into the text of each schema.
pub(in crate::commands) fn decode_definitions(text: String, job: &Identity) -> Result<Vec<String>> {
    if !job.is_group() {
        return Ok(vec![text]);
    }
    serde_json::from_str(&text).map_err(|cause| {
        Error::new(
            Kind::JournalDamaged,
            "the job's record of its schemas is damaged",
        )
        .with_cause(cause)
        .with_restart_hint(Restart::pass_to("start over"))
    })
}
