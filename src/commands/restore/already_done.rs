//! Decides what a restore with `--resume` does if its job has finished: it repeats the result, or says that it writes
//! again. `docs/scripts.md` has the rule as a table.

use std::path::Path;

use crate::commands::request::RestoreOptions;
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::earlier_options::EarlierRestore;
use crate::commands::restore::missing_tenants::warn_of_missing_tenants;
use crate::compare::diff::{self, Comparison, RestoredPart};
use crate::compare::verify::stage;
use crate::count::{counted, join_names_for_display};
use crate::error::Result;
use crate::inventory::points::TenantSources;
use crate::inventory::{format_to_minute, read_marks};
use crate::job::{ConflictPolicy, Identity, Verdict};
use crate::journal::State;
use crate::listing::reconcile;
use crate::live::identity::is_at_job_address;
use crate::live::obligations::definition::active_tenants_among;
use crate::model::{Tenant, matches_glob};
use crate::pipe::{RejectCause, Selection};
use crate::receiver::{
    are_finished_targets_unchanged, note_uncompared_tenants, report_job_already_done,
};
use crate::recorded::{RecordedJob, past};
use crate::session::{Outcome, Session, add_to_report, outcome_of_finished_job, rejects};
use crate::weaviate::{Collection, TenantStatus};

/// The outcome of the finished job with this `state`, or `None` if the restore must run again because a target has
/// changed. That is so if all targets are gone, or if the target of a merge has the same counts but other contents.
/// Such a merge overwrites later edits, unless it keeps existing objects. Other counts are an error.
pub(super) async fn earlier_outcome_if_unchanged(
    session: &Session,
    group: &[ArchivePlan],
    state: &State,
) -> Result<Option<Outcome>> {
    let is_merge = state.spec.identity.merge;
    let different = Verdict::Different.exit_code();
    if is_merge && state.exit_code == Some(different)
        || !are_finished_targets_unchanged(session, &super::target_plans(group), state).await?
    {
        return Ok(None);
    }

    let mut verified = Vec::new();
    for planned in group {
        if is_merge && may_erase_what_was_kept(session, planned, state)? {
            return Ok(None);
        }
        let is_in_use = planned.target.is_alias_already_switched() && stage::WANTED.is_in(state);
        let is_wanted = planned.request.verify && !session.is_dry_run && !is_in_use;
        if (is_wanted || is_merge) && planned.request.restores_objects(&planned.archive) {
            let allowed = AllowedDifferences {
                extra: planned.request.merge,
                kept: planned.target.rules.may_keep_existing(),
                changed_since: None,
            };
            let (found, unread) = compare_finished_target(session, planned, state, allowed).await?;
            if is_merge && found.verdict_for_verify_flag() == Verdict::Different {
                return Ok(None);
            }
            verified.extend(is_wanted.then_some((planned, found, unread)));
        } else if is_in_use && planned.request.verify && !session.is_dry_run {
            let name = &planned.target.name;
            session.emit_note(&format!(
                "not compared: the objects of `{name}`, because applications may have changed them through the alias"
            ));
            let unread =
                leave_out_inactive_tenants(session, planned, &mut planned.selection.clone())
                    .await?;
            note_uncompared_tenants(session, name, unread);
        }
    }

    if !session.is_dry_run {
        // The finished job may have been killed before it released its archives. A failure to release them is ignored,
        // because it only keeps them from a prune for a while.
        let holders = super::holders::noted_holder_paths(state);
        let archives = state
            .archives
            .iter()
            .map(Path::new)
            .chain(holders.iter().map(Path::new));
        let _ = read_marks::remove_read_marks(&state.spec.identity, archives);
    }

    let done = match group {
        [_] => "restored this archive",
        _ => "restored these archives",
    };
    let mut outcome = outcome_of_finished_job(session, state)?;
    let lacks_tenants = |it: &&ArchivePlan| it.request.tenant_sources.is_some();
    for (planned, found, unread) in &verified {
        note_uncompared_tenants(session, &planned.target.name, *unread);
        add_comparison_to_outcome(session, found, state, &mut outcome)?;
    }
    let mut has_stand_in = false;
    for planned in group {
        has_stand_in |= planned.request.warn_if_stand_in(session);
    }
    if Box::pin(warn_of_missing_tenants(
        session,
        &Vec::from_iter(group.iter().filter(lacks_tenants)),
        &|_| false,
    ))
    .await?
        || has_stand_in
        || group.iter().any(|it| it.recorded_difference.is_some())
    {
        outcome.exit_code = outcome.exit_code.max(Verdict::Incomplete.exit_code());
    }
    Ok(Some(report_job_already_done(session, state, done, outcome)))
}

/// True if the command has `--force-schema`, and the finished job with this `state` has kept objects to prevent a loss.
/// Their rejection advises that flag, which is no part of a job's identity.
fn may_erase_what_was_kept(
    session: &Session,
    planned: &ArchivePlan,
    state: &State,
) -> Result<bool> {
    if !planned.request.force_schema {
        return Ok(false);
    }
    let folder = session.state.open_job(&state.job)?;
    let reasons = rejects::read_grouped_by_reason(&folder, Some(planned.target.member))?;
    Ok(reasons
        .iter()
        .any(|it| it.cause() == RejectCause::PreventedLoss))
}

/// Tells the user that the restore undoes later changes, if it overwrites a collection into which a finished job has
/// already restored the same archive.
pub(super) fn note_repeated_overwrite(
    session: &Session,
    wanted: &Identity,
    group: &[ArchivePlan],
) -> Result<()> {
    let overwritten = Vec::from_iter(group.iter().filter(|planned| {
        let request = &planned.request;
        request.merge
            && request.on_conflict == ConflictPolicy::Overwrite
            && !(request.skip_data || request.fills || request.retry.is_some())
            && planned.target.collection_exists()
    }));
    if overwritten.is_empty() {
        return Ok(());
    }
    for job in &past::finished_restores(&session.state)? {
        let repeated = overwritten
            .iter()
            .filter(|it| has_restored(session, job, it, &wanted.tenants));
        let names = Vec::from_iter(repeated.map(|it| it.target.name.as_str()));
        if !names.is_empty() {
            session.emit_note(&format!(
                "job {} of {} has already restored the same archive to `{}`; this command restores it \
                 again, so later changes are undone",
                job.job,
                job.started_at().map_or(job.started.clone(), format_to_minute),
                join_names_for_display(&names)
            ));
            break;
        }
    }
    Ok(())
}

/// True if the finished restore `job` has written the `planned` archive into the same collection and tenant.
/// `tenants` is the selection of the running command.
fn has_restored(session: &Session, job: &State, planned: &ArchivePlan, tenants: &[String]) -> bool {
    let target = &planned.target;
    let member = RecordedJob::of(job).member_restoring(planned.stored.hash(), target.name.as_str());
    (session.is_moved || is_at_job_address(job, &target.client))
        && member.is_some()
        && has_written_same_tenant(session, job, planned, tenants)
}

/// True if `job` has written to a tenant that the `planned` restore of these `tenants` writes to, or if there are no
/// tenants. With `--tenant-for-all`, that is not the tenant which is read.
fn has_written_same_tenant(
    session: &Session,
    job: &State,
    planned: &ArchivePlan,
    tenants: &[String],
) -> bool {
    // An unreadable request must not stop a restore for the sake of a note.
    let earlier = EarlierRestore::load_for_job(session, job.clone()).unwrap_or_default();
    let earlier_name = earlier
        .as_ref()
        .and_then(|it| it.options.first()?.reading.tenant_for_all.as_ref());
    let earlier_tenants = &job.spec.identity.tenants;
    let selects = |patterns: &[String], name: &str| {
        planned.stored.tenants().iter().any(|it| it.name == name)
            && (patterns.is_empty() || patterns.iter().any(|it| matches_glob(it, name)))
    };
    let is_selected_now = |old: &String| {
        tenants
            .iter()
            .any(|new| matches_glob(old, new) || matches_glob(new, old))
    };
    match (earlier_name, &planned.request.reading.tenant_for_all) {
        (Some(old), Some(new)) => old == new,
        (Some(old), None) => selects(tenants, old),
        (None, Some(new)) => selects(earlier_tenants, new),
        (None, None) => {
            earlier_tenants.is_empty()
                || tenants.is_empty()
                || earlier_tenants.iter().any(is_selected_now)
        }
    }
}

/// The ways in which the target of a finished job may differ from its archive.
struct AllowedDifferences {
    /// True if the target may have further objects.
    extra: bool,
    /// True if the job may have kept existing objects that differ from the archived ones. A finished job cannot tell
    /// those from wrong ones, so then only missing objects are found.
    kept: bool,
    /// Objects that were updated at or after this time of the server may differ.
    changed_since: Option<i64>,
}

/// Carries out `--verify` for a collection that `col restore --all` skips, because the finished job with this `state`
/// and these `options` has restored it. Tells the user what was found.
///
/// What applications have written since is no difference. What neither that job nor this comparison has read makes the
/// verdict incomplete. Returns `None` if no comparison is wanted.
pub(super) async fn verify_skipped_collection(
    session: &Session,
    planned: &ArchivePlan,
    state: &State,
    options: &RestoreOptions,
) -> Result<Option<Verdict>> {
    if !planned.request.verify || planned.request.skip_data || session.is_dry_run {
        return Ok(None);
    }
    let name = &planned.target.name;
    let was_verified = stage::WANTED.is_in(state);

    let mut found = Comparison::default();
    let mut unread = 0;
    if planned.request.restores_objects(&planned.archive) {
        let changed_since = if was_verified {
            // Every object was equal at the end of the job.
            Some(i64::MIN)
        } else {
            let marks = planned.target.marks_of_job(session, state)?;
            marks.and_then(|it| it.left?.ended)
        };
        let allowed = AllowedDifferences {
            extra: true,
            kept: options.fills,
            changed_since,
        };
        (found, unread) = compare_finished_target(session, planned, state, allowed).await?;
    }
    if !was_verified
        && TenantSources::read(&session.state, &state.job, name.as_str())?
            .is_some_and(|it| !it.holders.is_empty())
    {
        found
            .left_out
            .push("the tenants that came from older archives".to_owned());
    }

    let objects = counted(found.one.objects, "archived object");
    let mut note = format!("compared `{name}` with {objects}");
    if was_verified && !planned.stored.tenants().is_empty() {
        note += &format!(
            "; tenants that are inactive or came from older archives are not compared again after job {}",
            state.job
        );
    }
    session.emit_note(&note);
    note_uncompared_tenants(session, name, unread);
    for finding in found.describe_findings() {
        session.warn(&format!("`{name}`: {finding}"));
    }
    Ok(Some(found.verdict_for_verify_flag()))
}

/// Compares the target of a finished job with its archive, because objects may have changed although their number has
/// not. Also returns the number of inactive tenants that are left out because the job had `--verify`.
async fn compare_finished_target(
    session: &Session,
    planned: &ArchivePlan,
    state: &State,
    allowed: AllowedDifferences,
) -> Result<(Comparison, usize)> {
    let folder = session.state.open_job(&state.job)?;
    let rejected = reconcile::read_rejected_keys(&folder, planned.target.member)?;
    let target = &planned.target;
    let mut selection = planned
        .new_precheck(session)
        .check_and_select_objects()
        .await?
        .into_compared_selection();
    selection.filters = planned.filters_of_job(state)?;
    if let Collection::Found(found) = &target.current_collection {
        selection.left_out_properties.extend(
            target
                .rules
                .target_only_properties(&target.fitted.definition, found)?,
        );
    }
    let mut unread = 0;
    if stage::WANTED.is_in(state) {
        // The job itself has compared the tenants that are inactive now.
        unread = leave_out_inactive_tenants(session, planned, &mut selection).await?;
    }
    let foreign = RecordedJob::of(state).first_foreign_object(target.name.as_str())?;
    let may_have_kept = allowed.kept || foreign.is_some();
    let part = RestoredPart {
        rejected,
        protected: planned.protected_parts()?,
        merged: allowed.extra || foreign.is_some(),
        is_kept: &|_, _, _| may_have_kept,
        ended: allowed.changed_since,
        ..planned.archive_part_for_comparison(selection)
    };
    let comparison = diff::verify_restore(session, part);
    Ok((session.stop.cuts_short(comparison).await?, unread))
}

/// Removes the inactive tenants of the target from `selection`, and returns their number.
async fn leave_out_inactive_tenants(
    session: &Session,
    planned: &ArchivePlan,
    selection: &mut Selection,
) -> Result<usize> {
    let target = &planned.target;
    if !matches!(&target.current_collection, Collection::Found(found) if found.has_tenants()?) {
        return Ok(0);
    }
    let all = session
        .server_handle(&target.client)
        .tenants(&target.name)
        .await?;
    let inactive = all.iter().filter(|it| it.status != TenantStatus::Hot);
    let count = inactive
        .filter(|it| selection.has(&Tenant::named(&it.name)))
        .count();
    selection.narrow(
        &active_tenants_among(&all)
            .iter()
            .map(Tenant::to_string)
            .collect(),
    );
    Ok(count)
}

/// Adds the verdict and the findings of a comparison to the `outcome` of a finished job. If the job was not verified
/// yet, also stores the comparison in its report.
fn add_comparison_to_outcome(
    session: &Session,
    found: &Comparison,
    state: &State,
    outcome: &mut Outcome,
) -> Result<()> {
    outcome.exit_code = outcome
        .exit_code
        .max(found.verdict_for_verify_flag().exit_code());
    let sentences = found.describe_findings();
    sentences.iter().for_each(|sentence| session.warn(sentence));
    outcome.notes.extend(sentences);
    if stage::WANTED.is_in(state) {
        return Ok(());
    }
    let folder = session.state.open_job(&state.job)?;
    add_to_report(&folder, "verification", found.to_job_report())?;
    add_to_report(&folder, "exit_code", outcome.exit_code)?;
    folder.update_state(|state| {
        stage::WANTED.set(state);
        state.exit_code = Some(outcome.exit_code);
    })?;
    Ok(())
}
