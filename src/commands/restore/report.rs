//! Judges the restore of one collection, and writes the notes for its report.

use crate::archive::Archive;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::missing_tenants::verdict_on_shrunken_tenants;
use crate::commands::restore::precheck::selection::build_archive_selection;
use crate::compare::verify::stage;
use crate::count::{counted, grouped, some_of};
use crate::error::Result;
use crate::job::{Job, Tally, Verdict};
use crate::live::identity::replicas;
use crate::model::Tenant;
use crate::pipe::RejectCause;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::{
    MergeOutcomeCounts, REWRITE_BY_IDS, Supplier, TargetFacts, dangling_references_note,
};
use crate::recorded::notes::{HAS_ITS_ARCHIVE, RESUME_COUNT};
use crate::session::report::{self, ArchiveDetails};
use crate::session::{pipes, rejects};

impl CollectionRestore<'_> {
    /// The verdict on the restore of this collection. Adds a sentence for each finding to `notes`.
    pub(super) fn verdict_with_notes(
        &self,
        job: &Job,
        facts: &MemberFacts,
        group: &[CollectionRestore<'_>],
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let tally = job.tally_of(self.number);
        let references = job.references.get(&self.number).copied();
        let references = references.unwrap_or_default();
        let conflicts = MergeOutcomeCounts::from_receipts(job, self.number);

        let mut verdict = self.verdict_on_counts(tally, facts, notes)?;
        verdict = verdict.max(self.verdict_on_vanished_objects(notes)?);
        notes.extend(dangling_references_note(facts.dangling));
        if references.rejected > facts.dangling {
            let what = if self.target.rules.may_overwrite_existing() {
                "not written, or without their references:"
            } else {
                "references not written: those of"
            };
            notes.push(format!(
                "{what} {}; rejects.jsonl has the reasons",
                counted(references.rejected, "object")
            ));
            if tally.rejected == 0 {
                notes.extend(self.rejection_sentences(facts)?);
            }
            verdict = verdict.max(Verdict::Incomplete);
        }

        notes.extend(
            self.request
                .subset
                .describe_selection_for_report(tally.accepted),
        );
        let part = facts.selected_archive_part()?;
        notes.extend(part.hidden_objects_note());
        // The id of an expired object is not missing from the archive.
        let mut found = tally;
        found.accepted += part.hidden;
        if let Some(missing) = self
            .request
            .subset
            .missing_ids_sentence(found, part.distinct_ids)
        {
            notes.push(missing);
            verdict = verdict.max(Verdict::Incomplete);
        }

        // A resumed job takes what an interrupted batch has written for equal objects. A replace goes back to its
        // archive even if it writes nothing.
        let has_changed_nothing = self.request.merge
            && tally.accepted <= conflicts.equal + conflicts.kept
            && !self.request.replace
            && (tally.accepted > 0 || facts.result_of_create_stage()?.before > 0)
            && !RESUME_COUNT.is_in(&self.target.folder.state()?);
        notes.extend(self.informational_notes(has_changed_nothing)?);
        notes.extend(self.target.earlier_counts_note());
        notes.extend(self.describe_untrained_compression(facts)?);
        let expired = self
            .target
            .rules
            .expired_objects_warning(facts.selected_archive_part()?.expired);
        notes.extend(expired.map(|it| it.text));
        notes.extend(conflicts.describe_for_report());
        // The pass for references also accepts the objects that it leaves alone.
        let linked = references
            .accepted
            .saturating_sub(tally.rejected + conflicts.kept);
        if self.request.retry.is_some() && linked > 0 {
            let objects = counted(linked, "object");
            notes.push(format!("references are now complete in {objects}"));
        }

        verdict = verdict.max(self.target.verdict_on_kept_restored_objects(notes)?);
        verdict = verdict.max(self.verdict_on_extra_objects(tally, conflicts, facts, notes));
        let has_vectorizer = !facts
            .result_of_create_stage()?
            .definition
            .vectorizers()?
            .is_empty();
        if self.request.revectorize && has_vectorizer && conflicts.equal > 0 {
            let objects = counted(conflicts.equal, "equal object");
            notes.push(format!("no vectors were computed for {objects}; to get new ones, restore under another --name"));
        }
        if self.request.retry.is_some() && conflicts.kept > 0 {
            notes.push(format!(
                "not sent again, because others have written them since: {}",
                counted(conflicts.kept, "rejected object")
            ));
            verdict = verdict.max(Verdict::Incomplete);
        }
        for left_out in self.describe_unrestored_parts(facts)? {
            notes.push(left_out);
            verdict = verdict.max(Verdict::Incomplete);
        }

        verdict = verdict.max(replicas::verdict_on_missing_replicas(
            &self.target.folder,
            notes,
        )?);
        verdict = verdict.max(self.target.search_verdict_with_notes(notes)?);
        verdict = verdict.max(
            facts
                .shared
                .judge_deleted_tenants_and_verification(self.is_to_be_verified()?, notes)?,
        );
        notes.extend(self.target.respelling_advice(facts)?);
        notes.extend(self.advice_on_differences(facts)?);
        verdict = verdict.max(self.verdict_on_alias_switch(facts, notes)?);

        // A drill judges the archive, and no application queries its target.
        let of_filters = if self.has_scratch_target() {
            Verdict::Complete
        } else {
            self.target.verdict_on_outdated_objects(notes)?
        };
        let overall = verdict
            .max(of_filters)
            .max(self.verdict_on_flaws_of_archive(notes))
            .max(self.request.verdict_on_stand_in(notes))
            .max(self.verdict_on_inactive_tenants(group, notes)?)
            .max(verdict_on_shrunken_tenants(&facts.dwindled, notes));
        self.record_object_completeness(verdict, overall)?;
        Ok(overall)
    }

    /// The verdict on an archive that differed from its source, or that may lack objects of other replicas. No further
    /// restore of it can repair that. Says so in `notes`.
    fn verdict_on_flaws_of_archive(&self, notes: &mut Vec<String>) -> Verdict {
        let mut flaws = Vec::from_iter(self.recorded_difference.clone());
        // An empty archive counts too, because the replica may have missed every object.
        if self.request.retry.is_none() && !self.request.skip_data {
            flaws.extend(self.archive.unmeasured_replicas_reason().map(str::to_owned));
        }
        if flaws.is_empty() {
            return Verdict::Complete;
        }
        notes.append(&mut flaws);
        Verdict::Incomplete
    }

    /// What the user can do if `--verify` has found differences.
    fn advice_on_differences(&self, facts: &MemberFacts) -> Result<Option<String>> {
        let Some(found) = &facts.shared.verification else {
            return Ok(None);
        };
        let step = if self.request.switch_alias.is_some() {
            "restore it under another --name"
        } else if self.target.may_keep_objects()? {
            &format!("restore {REWRITE_BY_IDS}")
        } else if self.request.merge {
            "repeat the restore"
        } else {
            "repeat the restore with --merge, which overwrites the objects that differ"
        };
        Ok((found.verdict == Verdict::Different).then(|| {
            format!("check whether an application has made these changes; if the archive is right, {step}")
        }))
    }

    /// Notes in the state of an incomplete merge or `--all` job whether the objects of this collection are complete. A
    /// later `--all` learns from that whether the collection needs a merge of its archive.
    fn record_object_completeness(&self, of_objects: Verdict, overall: Verdict) -> Result<()> {
        let request = &self.request;
        if request.everything.is_none() && !request.merge
            || request.retry.is_some()
            || overall == Verdict::Complete
        {
            return Ok(());
        }
        let note = HAS_ITS_ARCHIVE.of_member(self.number);
        let is_complete = of_objects == Verdict::Complete;
        let folder = &self.target.folder;
        folder
            .update_state(|state| note.set(state, &is_complete))
            .map(drop)
    }

    /// The verdict on the restored objects that have vanished during the job. Names them in `notes`.
    fn verdict_on_vanished_objects(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let absent = self.target.objects_recorded_as_missing()?;
        let request = &self.request;
        if absent.count == 0 {
            return Ok(Verdict::Complete);
        }

        let is_part = request.subset.selects_objects() || !request.subset.properties.is_empty();
        notes.push(format!(
            "missing, probably because another program has deleted them: {}, such as {}; to bring them back, run `{}`{}{}",
            counted(absent.count, "object"),
            absent.first.join(", "),
            self.merge_command_for_hint(&Tenant::NONE).with([Flag::on_conflict("skip")]),
            if is_part { " with the same selection" } else { "" },
            if request.switch_alias.is_some() { ", and then switch the alias" } else { "" }
        ));
        Ok(Verdict::Incomplete)
    }

    /// The verdict on the objects of the target that the archive lacks. Adds to `notes` whether they stay or were
    /// deleted.
    fn verdict_on_extra_objects(
        &self,
        tally: Tally,
        conflicts: MergeOutcomeCounts,
        facts: &MemberFacts,
        notes: &mut Vec<String>,
    ) -> Verdict {
        let request = &self.request;
        let mut verdict = Verdict::Complete;
        if !request.replace {
            if request.merge && request.retry.is_none() && facts.others > 0 {
                let least = if tally.rejected > 0 { "at least " } else { "" };
                notes.push(format!(
                    "other objects that stay in the collection: {least}{}",
                    grouped(facts.others)
                ));
            }
            return verdict;
        }
        notes.push(format!(
            "deleted: {} that the archive lacks",
            counted(facts.deleted.gone, "object")
        ));
        for (count, what, when) in [
            (
                facts.others.max(facts.deleted.changed),
                "deleted",
                "created or changed after the comparison",
            ),
            (
                conflicts.kept,
                "overwritten",
                "changed after the comparison",
            ),
        ] {
            if count > 0 {
                let or_saved = request
                    .backup_to
                    .as_ref()
                    .map_or("", |_| " or during the backup");
                let objects = counted(count, "object");
                notes.push(format!("not {what}: {objects} {when}{or_saved}"));
                verdict = Verdict::Incomplete;
            }
        }
        verdict
    }

    fn verdict_on_counts(
        &self,
        tally: Tally,
        facts: &MemberFacts,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let accepted = tally.accepted;
        let rejected = tally.rejected;
        let taken = facts.selected_archive_part()?;
        let made = facts.result_of_create_stage()?;
        let after = facts.final_object_count()?;
        let was_empty = made.before == 0 && made.inactive.is_empty();
        let absent = self.target.objects_recorded_as_missing()?.count;
        let stored = accepted.saturating_sub(taken.repeated + absent);

        let mut verdict = Verdict::Complete;
        if rejected > 0 {
            notes.extend(self.rejection_sentences(facts)?);
            verdict = Verdict::Incomplete;
        }
        if accepted + rejected != taken.expected {
            notes.push(format!(
                "processed {}, but the archive holds {}",
                counted(accepted + rejected, "object"),
                grouped(taken.expected)
            ));
            verdict = Verdict::Different;
        }
        if !facts.deactivated.is_empty() {
            let names: Vec<&str> = facts.deactivated.iter().map(Tenant::as_str).collect();
            notes.push(format!(
                "these tenants were deactivated during the restore and could not be counted: {}",
                some_of(&names)
            ));
            verdict = verdict.max(Verdict::Incomplete);
        }

        if let Some(note) = tenant_shortfall_note(facts, rejected + absent) {
            notes.push(note);
            verdict = Verdict::Different;
        } else if after < stored
            && facts.deactivated.is_empty()
            && facts.shared.deleted_tenants.is_empty()
        {
            notes.push(format!(
                "the collection holds {}, expected at least {}",
                counted(after, "object"),
                grouped(stored)
            ));
            verdict = Verdict::Different;
        } else if was_empty && after > accepted + rejected && !self.request.replace {
            notes.push(format!(
                "the collection holds {} too many: another program writes to it",
                counted(after - accepted - rejected, "object")
            ));
            verdict = verdict.max(Verdict::Incomplete);
        } else if was_empty && after > stored && rejected > 0 {
            notes.push(format!(
                "in the collection anyway: {}",
                counted((after - stored).min(rejected), "rejected object")
            ));
        }
        Ok(verdict)
    }

    /// One sentence for each reason for which objects of this collection, or their references, were rejected.
    fn rejection_sentences(&self, facts: &MemberFacts) -> Result<Vec<String>> {
        let reasons = rejects::read_grouped_by_reason(&self.target.folder, Some(self.number))?;
        let mut sentences: Vec<String> = reasons.iter().map(|some| some.to_sentence()).collect();
        // `--retry-rejects` is not advised if it would bring deleted objects back.
        let has_deleted = reasons
            .iter()
            .any(|it| it.cause() == RejectCause::StaysDeleted);
        // An object that was kept to prevent a loss would only be rejected again.
        let may_lack_references = reasons
            .iter()
            .any(|it| it.cause() != RejectCause::PreventedLoss);
        sentences.extend(self.advice_on_missing_targets(&facts.missing_targets));
        let retry = PrintedCommand::of(Verb::RetryRejects, self.target.folder.id());
        if !has_deleted
            && may_lack_references
            && self.target.may_keep_objects()?
            && self.request.retry.is_none()
            && self.has_references()
        {
            sentences.push(format!("to add missing references, run `{retry}`"));
        }
        if !has_deleted {
            let way = if pipes::is_received(self.session, &self.request.archive) {
                "repeat the command with --merge --batch-size 1".to_owned()
            } else {
                format!("run `{}`", retry.with([Flag::BatchSize(1)]))
            };
            let folder = &self.target.folder;
            sentences.extend(rejects::note_on_refused_texts(&reasons, folder, &way)?);
        }
        Ok(sentences)
    }

    /// The notes for the report that only inform, and do not affect the verdict.
    fn informational_notes(&self, has_changed_nothing: bool) -> Result<Vec<String>> {
        if self.request.retry.is_some() {
            // The earlier job has reported everything else.
            return Ok(Vec::new());
        }
        let mut remarks = self.target.ttl_and_skipped_reference_notes()?;
        remarks.extend(self.target.refused_look_note()?);
        let unreadable = self
            .archive
            .trailer()
            .map(|trailer| trailer.integrity.rejected);
        if let Some(unreadable) = unreadable.filter(|count| *count > 0) {
            remarks.push(format!(
                "missing from the archive: {} that the backup could not read",
                counted(unreadable, "object")
            ));
        }
        remarks.extend(describe_tenants_backup_omitted(&self.archive));
        let request = &self.request;
        let archived = &self.archive.header().collection;
        let takes_its_place = self.target.name == *archived || request.switch_alias.is_some();
        if request.has_later_backup && takes_its_place && !request.skip_data && !has_changed_nothing
        {
            remarks.push(format!(
                "run `col backup` now, because the newest archive of `{archived}` is from before this \
                 restore; resuming a stopped backup is not enough"
            ));
        }
        Ok(remarks)
    }

    /// Adds the parts of the report that depend on the archive.
    pub(super) fn add_details_to_report(&self, notes: &[String]) -> Result<()> {
        let folder = &self.target.folder;
        stage::add_verification_to_report(folder)?;
        let selection =
            build_archive_selection(&self.request, &self.archive, &self.target.definition)?;
        let account = ArchiveDetails::from_archive(&self.archive, &selection, notes.to_vec());
        report::add_archive_details(folder, &account)
    }

    /// One sentence for each thing that was not restored although the server did not refuse it, such as a skipped
    /// alias.
    fn describe_unrestored_parts(&self, facts: &MemberFacts) -> Result<Vec<String>> {
        let mut left_out = facts.selected_archive_part()?.left_out.clone();
        if self.request.retry.is_some() {
            return Ok(left_out);
        }
        left_out.extend(self.archive.doubt().map(str::to_owned));
        left_out.extend(facts.skipped_aliases()?.describe_for_report());
        Ok(left_out)
    }
}

/// A note that names the tenants which lack more objects than were `rejected`, if there are any. The count of the whole
/// collection hides that if other tenants have grown.
fn tenant_shortfall_note(facts: &MemberFacts, rejected: u64) -> Option<String> {
    let missing: u64 = facts.shortfalls.iter().map(|(_, count)| count).sum();
    let names = facts
        .shortfalls
        .iter()
        .filter_map(|(tenant, _)| tenant.name());
    (missing > rejected).then(|| {
        format!(
            "these tenants lack {}: {}",
            counted(missing, "object"),
            some_of(&names.collect::<Vec<_>>())
        )
    })
}

/// A note that says how many tenants of the collection were not selected for the backup; `None` if all were.
pub(super) fn describe_tenants_backup_omitted(archive: &Archive) -> Option<String> {
    let others = match archive.other_tenants() {
        0 => return None,
        others => counted(others, "other tenant"),
    };
    Some(format!(
        "the collection had {others}, which are not part of the backup"
    ))
}
