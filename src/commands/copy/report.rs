//! Judges a finished copy, and writes the notes for its report.

use std::time::Duration;

use serde_json::{Value, json};

use crate::archive::ReplicaReadGuarantee;
use crate::commands::copy::changes::Changes;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{MemberFacts, Synced};
use crate::commands::copy::job_settings::recorded_write_block_settings;
use crate::commands::copy::migration::{DAMAGE, left_blocked};
use crate::commands::copy::tenants::UNCOMPARED;
use crate::count::{counted, grouped, some_of};
use crate::error::Result;
use crate::job::{Job, Summary, Tally, Verdict};
use crate::journal::{JobFolder, Note, NoteName, Obligation};
use crate::live::identity::replicas;
use crate::live::obligations::drain;
use crate::model::Tenant;
use crate::pipe::{Reject, RejectCause};
use crate::printed;
use crate::receiver::{MergeOutcomeCounts, REWRITE_BY_IDS, TargetFacts, dangling_references_note};
use crate::recorded::notes::{CATCH_UP, ONLY_UNMEASURED};
use crate::session::rejects::{self, RejectGroup};

/// The note for each new collection with the number of objects that differ from the source because the copy has kept
/// what applications had written.
pub(super) const KEPT_FOREIGN_OBJECTS: Note<u64> = Note::new(NoteName::KEPT_FOREIGN_OBJECTS);

/// The outcome of a finished copy for one collection.
pub(super) struct CollectionOutcome {
    pub summary: Summary,
    /// True if the copy of the collection is incomplete only because its read was unmeasured.
    is_only_unmeasured: bool,
    /// The objects that are still rejected at the end.
    pub rejects: Vec<Reject>,
    /// The collection's entry in the job's `report.json`.
    pub report: Value,
}

/// Records whether unmeasured reads are the only fault among the outcomes of `all` collections of a job. A repeated
/// command can then complete the copy by a comparison.
pub(super) fn record_if_only_unmeasured(
    folder: &JobFolder,
    all: &[CollectionOutcome],
) -> Result<()> {
    let has_no_other_fault =
        |it: &CollectionOutcome| it.is_only_unmeasured || it.summary.verdict == Verdict::Complete;
    if all.iter().any(|it| it.is_only_unmeasured) && all.iter().all(has_no_other_fault) {
        folder.update_state(|state| ONLY_UNMEASURED.set(state))?;
    } else if ONLY_UNMEASURED.is_in(&folder.state()?) {
        folder.update_state(|state| ONLY_UNMEASURED.remove(state))?;
    }
    Ok(())
}

impl CollectionCopy<'_> {
    /// Records how many foreign objects the job has kept. A repeated command needs that after the journal is deleted.
    fn record_kept_foreign_objects(&self, job: &Job) -> Result<()> {
        if self.target.has_foreign_objects()? {
            let kept = MergeOutcomeCounts::from_receipts(job, self.number).kept;
            let note = KEPT_FOREIGN_OBJECTS.of_member(self.number);
            let folder = &self.target.folder;
            folder.update_state(|state| note.set(state, &kept))?;
        }
        Ok(())
    }

    pub(super) fn collection_outcome(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<CollectionOutcome> {
        let (mut summary, rejects) = match &facts.synced {
            _ if facts.is_source_deleted => (self.summarise_deleted_source(job), Vec::new()),
            Some(done) => (self.summarise_sync(job, done)?, done.rejects.clone()),
            None => self.summary_and_rejects(job, facts)?,
        };
        if rejects
            .iter()
            .any(|it| RejectCause::of(&it.reason) == RejectCause::Altered)
        {
            summary.verdict = summary.verdict.max(Verdict::Different);
        }
        let mut is_only_unmeasured = false;
        if !facts.is_source_deleted {
            let read = self.source_assurance_recorder();
            is_only_unmeasured = summary.verdict == Verdict::Complete
                && read.recorded_read_assurance()? == Some(ReplicaReadGuarantee::Unmeasured);
            summary.verdict = summary.verdict.max(read.verdict_on_read_completeness()?);
        }
        self.record_kept_foreign_objects(job)?;
        let tally = summary.tally;
        let digests = facts.shared.source_and_target_digests();
        let left_blocked = left_blocked::total_blocked_time(&self.target.folder)?;
        let mut report = json!({
            "source": self.request.collection.as_str(),
            "collection": self.target.name.as_str(),
            "exit_code": summary.verdict.exit_code(),
            "accepted": tally.accepted,
            "rejected": tally.rejected,
            "passes": facts.catch_up_result().map(|done| &done.passes),
            "writes_blocked_ms": facts.cut_over_result().map(|done| done.blocked_ms),
            "writes_left_blocked_ms": left_blocked.map(|time| time.as_millis()),
            "alias_switched": facts.is_alias_switched(),
            "source_digest": digests.map(|[_, source]| source),
            "target_digest": digests.map(|[target, _]| target),
            "notes": summary.notes,
        });
        if let Some(done) = &facts.synced {
            report["sync"] = json!({
                "copied": done.copied,
                "deleted": done.deleted,
                "tenants_created": done.tenants_created,
                "tenants_deleted": done.tenants_deleted,
            });
        }
        Ok(CollectionOutcome {
            summary,
            is_only_unmeasured,
            rejects,
            report,
        })
    }

    /// Returns the summary of one copied collection, and the objects that are still rejected at the end.
    fn summary_and_rejects(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<(Summary, Vec<Reject>)> {
        let mut tally = job.tally_of(self.number);
        tally.accepted += facts.compare_stage_result()?.copied_late;
        let rejects = match facts.catch_up_result() {
            Some(done) => {
                let added: u64 = done.passes.iter().map(|pass| pass.added).sum();
                let deleted = done.passes.iter().map(|pass| pass.deleted).sum();
                let read = (tally.accepted + tally.rejected + added).saturating_sub(deleted);
                tally.rejected = done.rejects.len() as u64;
                tally.accepted = read.saturating_sub(tally.rejected);
                done.rejects.clone()
            }
            None => {
                let reasons = self.reject_reasons()?.into_iter();
                reasons
                    .filter(|(key, _)| !facts.dangling.contains(key))
                    .map(|(key, reason)| Reject { key, reason })
                    .collect()
            }
        };
        Ok((self.summarise_copy(job, tally, facts, &rejects)?, rejects))
    }

    fn summarise_deleted_source(&self, job: &Job) -> Summary {
        let (verdict, kept) = if self.is_standby {
            (Verdict::Complete, "the standby stays")
        } else {
            (
                Verdict::Incomplete,
                "the target has only what was copied until then",
            )
        };
        Summary {
            verdict,
            tally: job.tally_of(self.number),
            notes: vec![format!("the source was deleted in the meantime; {kept}")],
        }
    }

    fn summarise_sync(&self, job: &Job, done: &Synced) -> Result<Summary> {
        let mut tally = job.tally_of(self.number);
        tally.accepted += done.copied;
        tally.rejected = done.rejects.len() as u64;
        let mut notes = vec![format!(
            "standby: {} copied, {} deleted",
            counted(tally.accepted, "object"),
            grouped(done.deleted)
        )];
        if done.tenants_created + done.tenants_deleted > 0 {
            notes.push(format!(
                "standby: {} created, {} deleted",
                counted(done.tenants_created, "tenant"),
                grouped(done.tenants_deleted)
            ));
        }
        if done.tenants_skipped > 0 {
            let tenants = counted(done.tenants_skipped, "inactive tenant");
            notes.push(format!("left out: {tenants}"));
        }
        notes.extend(dangling_references_note(done.dangling));
        let mut verdict = self.verdict_on_rejects(&done.rejects, 0, &mut notes)?;
        if !done.left_out.is_empty() {
            verdict = verdict.max(Verdict::Incomplete);
        }
        notes.extend(done.left_out.iter().cloned());
        Ok(Summary {
            verdict: verdict.max(self.replica_and_index_verdict(&mut notes)?),
            tally,
            notes,
        })
    }

    /// Returns the verdict on missing replicas and on the target's indexes. Adds the reasons to `notes`, and also those
    /// for an unproven read of the source.
    fn replica_and_index_verdict(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let verdict = replicas::verdict_on_missing_replicas(&self.target.folder, notes)?
            .max(self.target.search_verdict_with_notes(notes)?)
            .max(self.target.verdict_on_outdated_objects(notes)?);
        notes.extend(self.source_assurance_recorder().unproven_read_notes()?);
        Ok(verdict)
    }

    fn summarise_copy(
        &self,
        job: &Job,
        tally: Tally,
        facts: &MemberFacts,
        rejects: &[Reject],
    ) -> Result<Summary> {
        let mut notes = Vec::from_iter(dangling_references_note(facts.dangling.len() as u64));
        let changes = facts.compare_stage_result()?;
        let mut verdict = self.verdict_on_rejects(rejects, changes.gone, &mut notes)?;
        verdict = verdict.max(verdict_on_differences(
            changes,
            self.is_live_migration()?,
            &mut notes,
        ));

        notes.extend(
            self.request
                .subset
                .describe_selection_for_report(tally.accepted),
        );
        let left_out = self.describe_omissions(job, facts)?;
        if !left_out.is_empty() {
            verdict = verdict.max(Verdict::Incomplete);
        }
        notes.extend(left_out);

        if !self.seen.skipped.is_empty() {
            notes.push(format!(
                "left out: {}",
                counted(self.seen.skipped.len() as u64, "inactive tenant")
            ));
        }
        notes.extend(self.unread_tenants_note(facts)?);
        notes.extend(self.describe_what_merge_keeps(facts)?);
        if let expired @ 1.. = facts.settle_stage_result()?.expired {
            notes.push(format!("left out: {}", counted(expired, "expired object")));
        }
        notes.extend(self.target.ttl_and_skipped_reference_notes()?);
        notes.extend(self.target.refused_look_note()?);
        notes.extend(MergeOutcomeCounts::from_receipts(job, self.number).describe_for_report());

        verdict = verdict.max(self.target.verdict_on_kept_restored_objects(&mut notes)?);
        verdict = verdict.max(self.verdict_on_live_migration(job, facts, &mut notes)?);
        verdict = verdict.max(self.replica_and_index_verdict(&mut notes)?);
        verdict = verdict.max(
            facts
                .shared
                .judge_deleted_tenants_and_verification(self.is_to_be_verified()?, &mut notes)?,
        );

        notes.extend(self.target.respelling_advice(facts)?);
        let verified = facts.shared.verification.as_ref().map(|it| it.verdict);
        if verified == Some(Verdict::Different) && self.target.may_keep_objects()? {
            notes.push(format!("if the source is right, copy {REWRITE_BY_IDS}"));
        }
        if facts.is_alias_switched() == Some(true) {
            notes.extend(self.target.recorded_new_alias_warning()?);
        }

        Ok(Summary {
            verdict,
            tally,
            notes,
        })
    }

    /// Describes the objects that only the target of a merge has, and also such tenants if applications move there.
    fn describe_what_merge_keeps(&self, facts: &MemberFacts) -> Result<Vec<String>> {
        let created = facts.full_create_stage_result()?;
        let mut notes = Vec::new();
        let existing = &created.made.active | &created.made.inactive;
        if let others @ 1.. = facts.compare_stage_result()?.others {
            let mut compared = self.copied_tenants(facts)?;
            if !self.is_live_migration()? {
                compared.retain(|it| self.seen.presence.is_active(it));
            }
            let is_exact = existing.is_subset(&self.request.tenants_in_target(&compared));
            let least = if is_exact { "" } else { "at least " };
            notes.push(format!(
                "other objects that stay in the collection: {least}{}",
                grouped(others)
            ));
        }
        let followed = facts.followed_tenant_changes().created;
        let names = existing.iter().filter_map(Tenant::name);
        let names = Vec::from_iter(
            names.filter(|it| !created.known.contains(*it) && !followed.contains(*it)),
        );
        if !names.is_empty() && self.request.moved.is_none() && self.moves_applications()? {
            notes.push(format!(
                "other tenants that stay in the collection: {}",
                some_of(&names)
            ));
        }
        Ok(notes)
    }

    /// Returns the verdict on `--catch-up`, `--block-writes` and `--switch-alias`, and adds what they have done to
    /// `notes`.
    fn verdict_on_live_migration(
        &self,
        job: &Job,
        facts: &MemberFacts,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let folder = &self.target.folder;
        if let Some(done) = facts.catch_up_result() {
            notes.push(format!(
                "changed in the source in the meantime: {} copied again, {} deleted",
                counted(done.passes.iter().map(|pass| pass.copied).sum(), "object"),
                grouped(done.passes.iter().map(|pass| pass.deleted).sum())
            ));
        }

        let stays = folder.obligations()?.iter().any(Obligation::may_stay);
        let reason = drain::possible_write_loss_reason(folder)?;
        let is_switched = facts.is_alias_switched() == Some(true);
        let doubt = if is_switched { reason } else { None };
        if let Some(done) = facts.cut_over_result().filter(|done| done.blocked_ms > 0) {
            let time = humantime::format_duration(Duration::from_millis(done.blocked_ms));
            let name = &self.request.collection;
            notes.push(format!("writes to `{name}` were refused for {time}"));
            if done.is_switched == Some(true) && done.drain_ms > 0 && !stays && doubt.is_none() {
                let time = humantime::format_duration(Duration::from_millis(done.drain_ms));
                notes.push(format!("writes that name `{name}` instead of the alias had to wait {time} longer (--drain)"));
            }
        }

        if let Some(time) = left_blocked::total_blocked_time(folder)? {
            let name = &self.request.collection;
            let time = humantime::format_duration(time);
            notes.push(format!(
                "interrupted attempts had left writes to `{name}` blocked for up to {time} in total"
            ));
        }
        if stays {
            notes.push(format!(
                "`{}` still refuses writes because of --leave-blocked; run `{}` to allow them",
                self.request.collection,
                printed::jobs_cancel(&folder.id())
            ));
            if self.source.address() != self.target.client.address() {
                notes.push(format!(
                    "once applications use the target, set `url` in the profile of your backups to {}, or they keep saving the frozen source",
                    self.target.client.address()
                ));
            }
        }
        if facts.cut_over_result().is_some() && self.is_source_left_in_use()? {
            notes.push(format!(
                "`{}` takes writes again, which the target does not get; to move applications, copy with --leave-blocked",
                self.request.collection
            ));
        }

        let uncompared = UNCOMPARED.of_member(self.number).of(&folder.state()?)?;
        if let Some(names) = uncompared.filter(|it| !it.is_empty()) {
            notes.push(format!(
                "tenants that could not be compared with the source: {names}"
            ));
        }

        if facts.is_alias_switched() == Some(false) {
            let changes = facts.compare_stage_result()?;
            let remedy = match changes.removed + changes.deleted_tenants {
                _ if !self.target.has_passed_search_check()?
                    || self.target.has_outdated_objects()? =>
                {
                    "copy to a new collection"
                }
                _ if !self.describe_uncopyable_parts(job, facts)?.is_empty() => {
                    "check what was left out, then copy again or switch the alias yourself"
                }
                0 if folder.state()?.spec.identity.is_group() => {
                    "stop the writes to the source and copy again with --merge, without the collections whose aliases have moved"
                }
                0 if changes.closed_tenants > 0 => {
                    "copy to a new collection with --block-writes and --activate-tenants, and deactivate or offload no tenant meanwhile"
                }
                0 => {
                    "stop the writes to the source and copy again with --merge, which keeps the objects that the source deletes until then"
                }
                _ => "a merge deletes nothing, so copy to a new collection with --block-writes",
            };
            notes.push(format!(
                "the alias was not changed, because the copy is incomplete; {remedy}"
            ));
            return Ok(Verdict::Incomplete);
        }

        if let Some(why) = doubt {
            notes.push(format!(
                "the last writes may be only in the source (`elysiactl col diff` finds them): {why}"
            ));
            return Ok(Verdict::Incomplete);
        }

        let is_late = CATCH_UP.is_in(&folder.state()?) && facts.catch_up_result().is_none()
            || recorded_write_block_settings(&folder.state()?)?.is_some()
                && facts.cut_over_result().is_none()
            || self.alias_to_switch()?.is_some() && facts.is_alias_switched().is_none();
        if is_late {
            notes.push("an earlier attempt had finished the collection, so the new flags of this attempt were not applied to it".to_owned());
            return Ok(Verdict::Incomplete);
        }
        Ok(Verdict::Complete)
    }

    /// True if the job blocks writes only for a snapshot: it neither switches an alias nor leaves the source blocked.
    pub(super) fn is_source_left_in_use(&self) -> Result<bool> {
        let block = recorded_write_block_settings(&self.target.folder.state()?)?;
        Ok(block.is_some_and(|it| !it.stays) && self.alias_to_switch()?.is_none())
    }

    /// Describes what the target lacks besides rejected objects, such as aliases and offloaded tenants, and what the
    /// block has damaged, one sentence each.
    fn describe_omissions(&self, job: &Job, facts: &MemberFacts) -> Result<Vec<String>> {
        let mut left_out = self.describe_uncopyable_parts(job, facts)?;
        left_out.extend(
            DAMAGE
                .of_member(self.number)
                .of(&self.target.folder.state()?)?,
        );
        left_out.extend(self.describe_late_writes()?);
        let settled = facts.settle_stage_result()?;
        if let Some(why) = &settled.unlisted {
            left_out.push(format!("the aliases were not copied: {why}"));
        }
        left_out.extend(settled.aliases.describe_for_report());
        Ok(left_out)
    }

    /// Returns the verdict on the rejected objects, and adds their reasons to `notes`. `gone` is the number of them that
    /// the source has deleted since, which do not count.
    fn verdict_on_rejects(
        &self,
        rejects: &[Reject],
        gone: u64,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        if gone > 0 {
            notes.push(format!(
                "not copied: {} deleted from the source in the meantime",
                counted(gone, "object")
            ));
        }
        let rejected = (rejects.len() as u64).saturating_sub(gone);
        if rejected == 0 {
            return Ok(Verdict::Complete);
        }

        let reasons = rejects::group_by_reason(rejects);
        notes.extend(reasons.iter().map(RejectGroup::to_sentence));
        let way = if self.request.sync.is_some() {
            "repeat the command with --batch-size 1"
        } else {
            "repeat the command with --merge --batch-size 1"
        };
        notes.extend(rejects::note_on_refused_texts(
            &reasons,
            &self.target.folder,
            way,
        )?);
        Ok(Verdict::Incomplete)
    }
}

/// Returns the verdict on the remaining differences between source and target, and describes them in `notes`.
/// Differences in tenants and properties that leave out no object make only a live migration incomplete.
fn verdict_on_differences(changes: &Changes, is_move: bool, notes: &mut Vec<String>) -> Verdict {
    let incomplete = [
        (
            changes.added,
            "missing in the target",
            "object",
            "added to the source in the meantime",
        ),
        (
            changes.vanished,
            "missing in the target",
            "object",
            "that another program has probably deleted there; another merge would bring them back",
        ),
        (
            changes.changed,
            "not up to date in the target",
            "object",
            "changed in the source in the meantime, or overwritten by another program",
        ),
        (
            changes.removed,
            "only in the target",
            "object",
            "deleted from the source in the meantime, or written by another program",
        ),
        (
            changes.new_tenants,
            "missing in the target",
            "tenant",
            "created in the source in the meantime",
        ),
        (
            changes.new_properties,
            "missing in the target",
            "property definition",
            "added to the source in the meantime",
        ),
        (
            changes.uncounted,
            "possibly not up to date in the target",
            "tenant",
            "changed in the source while active for the copy",
        ),
        (
            changes.closed_tenants,
            "possibly not up to date in the target",
            "tenant",
            "deactivated in the source in the meantime",
        ),
        (
            changes.deleted_tenants,
            "only in the target",
            "tenant",
            "deleted from the source in the meantime, perhaps before all objects and references were copied",
        ),
    ];

    let lacks_objects =
        changes.differing_object_count() + changes.uncounted > 0 || changes.has_unread_tenants;
    let mut verdict = Verdict::Complete;
    for (count, state, noun, what) in incomplete.into_iter().filter(|(count, ..)| *count > 0) {
        notes.push(format!("{state}: {} {what}", counted(count, noun)));
        if is_move || lacks_objects {
            verdict = Verdict::Incomplete;
        }
    }

    if changes.lost > 0 {
        notes.push(format!(
            "missing in the target: {} that existed before the copy",
            counted(changes.lost, "object")
        ));
        verdict = Verdict::Different;
    }
    verdict
}
