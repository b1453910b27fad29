//! `--verify`: checks the finished archive for damage and compares it with the collection.
//!
//! The archive already has its final name, and keeps it whatever the result is. If the server does not answer or a
//! signal arrives, the next attempt continues the comparison. The check for damage follows the comparison, and starts
//! again in each attempt, because it permits the mark "verified" and a prune.

use crate::archive::Archive;
use crate::commands::backup::DECRYPTED;
use crate::commands::backup::facts::BackupFacts;
use crate::commands::backup::job::{Backup, open_archive_without_decrypting};
use crate::compare::diff::{
    BackupComparison, Comparison, Difference, InspectedCollection, LATE, recreated_source_error,
    verify_backup,
};
use crate::compare::verify::stage::{self, Verification};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Notice};
use crate::inventory::record;
use crate::job::{Job, Verdict};
use crate::journal::StageProgress;
use crate::live::handle::CollectionHandle;
use crate::live::identity::{IdentityDoubt, IsSameCollection};
use crate::live::progress::is_not_worth_recording;
use crate::live::{lookup, obligations};
use crate::proof::{IntactArchive, announce_check_from_start};
use crate::session::run_on_blocking_thread;

/// The comparison of an archive with its collection.
enum Compared {
    Objects(Result<Box<Comparison>>),
    /// Without a private key: the result of comparing hashes, and its details for the report.
    Hashes(Result<(Verification, String)>),
}

impl Backup<'_> {
    /// Opens the recorded progress of the named stage. No progress is recorded for a short stage, nor in a backup
    /// before a clear, whose checks permit a deletion.
    pub(super) fn open_stage_progress(&self, stage: &str) -> StageProgress {
        let seen = &self.seen;
        let tuning = &self.session.tuning;
        // Inactive tenants are not counted, so they may be large.
        let is_short = self.resumed == 0
            && seen.to_activate.is_empty()
            && is_not_worth_recording(tuning, seen.count, seen.chosen.len());
        if is_short || self.is_before_clear {
            return StageProgress::unrecorded();
        }
        StageProgress::for_collection(&self.folder, self.request.collection.as_str(), stage)
    }

    /// Opens the recorded progress of `--verify`. Progress that was made with another archive than `archive` does not
    /// count.
    fn open_verify_progress(&self, archive: &Archive) -> Result<StageProgress> {
        self.open_stage_progress("verify")
            .with_basis(&archive.hash())
    }

    /// Undoes the job's temporary changes, such as activated tenants, unless its collection was replaced.
    pub(super) async fn undo_changes_if_same_collection(&self) -> Result<()> {
        obligations::check_identity_and_undo_changes(
            self.session,
            &self.folder,
            &self.client,
            &self.guard,
        )
        .await
        .or_else(|error| match error.kind() {
            // A changed identity is only a warning here, because the comparison reports by itself what happened to the
            // collection.
            Kind::Mismatch => {
                self.session.warn(&error.to_string());
                Ok(())
            }
            _ => Err(error),
        })
    }

    pub(super) async fn verify_finished_archive(
        &self,
        job: &Job,
        facts: &BackupFacts,
    ) -> Result<Verification> {
        // Tenants are compared in their original states, and activated again as for the backup.
        self.undo_changes_if_same_collection().await?;

        self.session.reporter.event(&Event::Stage {
            doing: &format!("verify the archive of `{}`", self.request.collection),
        });
        let (archive, proof, compared) = match self.compare_and_check_for_damage(job, facts).await {
            Err(error) if is_archive_damage(&error) => {
                return self.handle_damaged_archive(facts, &error);
            }
            Err(error)
                if error.kind() == Kind::Unauthorised && self.lineage.recipients.is_some() =>
            {
                let sentence = not_compared_error(error).to_string();
                return Ok(Verification::with_one_finding(
                    Verdict::Incomplete,
                    sentence,
                ));
            }
            Err(error) if error.kind() == Kind::Interrupted => {
                return Err(not_compared_error(error));
            }
            read => read?,
        };

        if archive.is_encrypted() && archive.is_readable() {
            self.folder.update_state(|state| DECRYPTED.set(state))?;
        }
        *self.checked.lock() = Some((archive, proof));

        let made = match compared {
            Compared::Objects(found) => {
                let found = std::future::ready(found.map(|it| *it));
                stage::run_verification(self.session, &self.folder, found).await
            }
            Compared::Hashes(found) => found.and_then(|(found, report)| {
                self.folder.write_verification(&report).map(|()| found)
            }),
        };
        if made
            .as_ref()
            .is_ok_and(|it| it.verdict == Verdict::Different)
        {
            self.mark_failed_and_request_repeat(
                facts,
                "the archive differs from the collection".to_owned(),
            )?;
        }

        made.or_else(|error| match error.kind() {
            _ if error.is_transient() => Err(not_compared_error(error)),
            Kind::Difference => self.handle_damaged_archive(facts, &error),
            // This error becomes a finding, because a later attempt could not compare the archive either.
            Kind::NotFound | Kind::SourceRefused | Kind::Incompatible => {
                let sentence = not_compared_error(error).to_string();
                Ok(Verification::with_one_finding(
                    Verdict::Incomplete,
                    sentence,
                ))
            }
            _ => Err(not_compared_error(error)),
        })
    }

    /// Marks the archive of a complete backup as verified. If an earlier attempt has finished `--verify`, the stored bytes
    /// are checked again first. Returns the damage if the archive is no longer intact.
    pub(super) fn mark_verified_or_find_damage(
        &self,
        facts: &BackupFacts,
    ) -> Result<Option<Error>> {
        let session = self.session;
        let checked = self.checked.lock().take();
        let check_again = || {
            let name = &facts.created_archive()?.archive;
            let archive = record::open_for_check(&self.storage, name)?;
            announce_check_from_start(session, &archive.path());
            let proof = record::check_stored_bytes(&archive, || session.stop.check())?;
            Ok::<_, Error>((archive, proof))
        };
        let is_decrypted = DECRYPTED.is_in(&self.folder.state()?);
        let marked = checked
            .map_or_else(check_again, Ok)
            .and_then(|(archive, proof)| {
                record::mark_verified_or_warn(session, &archive, &proof, is_decrypted)
                    .map(|()| proof)
            });
        match (marked, self.new_archives) {
            (Ok(proof), Some(new)) => new.keep_proof(proof),
            (Ok(_), None) => {}
            (Err(error), _) if is_archive_damage(&error) => {
                session
                    .reporter
                    .notice(Notice::Verified(Verdict::Different));
                return Ok(Some(error));
            }
            (Err(error), _) => return Err(error),
        }
        Ok(None)
    }

    /// Compares the finished archive with the collection, and reads all of its bytes that the comparison has not read.
    /// Damage is returned as the error, whatever the comparison has found.
    async fn compare_and_check_for_damage(
        &self,
        job: &Job,
        facts: &BackupFacts,
    ) -> Result<(Archive, IntactArchive, Compared)> {
        let storage = self.storage.clone();
        let name = facts.created_archive()?.archive.clone();
        let read = async {
            let archive = match self.published.get() {
                Some(archive) => archive.clone(),
                None => {
                    run_on_blocking_thread(move || {
                        Archive::open_for_verification_in(&storage, &name)
                    })
                    .await?
                }
            };
            let compared = if archive.is_readable() {
                let found = Box::pin(self.compare_if_same_collection(job, facts, &archive)).await;
                Compared::Objects(found.map(Box::new))
            } else {
                let progress = self.open_verify_progress(&archive)?;
                let comparison = self.verify_against_index_hashes(job, &progress);
                Compared::Hashes(Box::pin(self.with_identity_checks(comparison)).await)
            };
            if self.resumed > 0 {
                announce_check_from_start(self.session, &archive.path());
            }
            let stop = self.session.stop.clone();
            run_on_blocking_thread(move || {
                let check_stored = || IntactArchive::by_stored_bytes(&archive, || stop.check());
                let proof = match &compared {
                    Compared::Hashes(_) => check_stored()?,
                    // What earlier attempts have decoded may have been damaged since.
                    Compared::Objects(Ok(found))
                        if found.is_resumed && archive.matches_tallies(&found.one.tenants) =>
                    {
                        check_stored()?
                    }
                    Compared::Objects(Ok(found)) => {
                        IntactArchive::after_comparison(&archive, &found.one.tenants)?
                    }
                    Compared::Objects(Err(_)) => IntactArchive::by_decoding(&archive)?.0,
                };
                Ok((archive, proof, compared))
            })
            .await
        };
        self.session.stop.cuts_short(Box::pin(read)).await
    }

    /// Compares the `archive` with the collection. Fails if that is no longer the collection that the backup has read.
    async fn compare_if_same_collection(
        &self,
        job: &Job,
        facts: &BackupFacts,
        archive: &Archive,
    ) -> Result<Comparison> {
        match self.try_reuse_final_inspection(facts).await? {
            // No check of the identity is needed before: the comparison ends with a check of the shard names, and if
            // these are still those of the job, they have been all the time.
            Some(source) => {
                Box::pin(self.compare_archive_with_collection(job, archive, Some(source))).await
            }
            None => {
                self.with_identity_checks(Box::pin(
                    self.compare_archive_with_collection(job, archive, None),
                ))
                .await
            }
        }
    }

    /// Describes the collection for `--verify` from what this attempt has learnt at the end of its reading, which saves
    /// a second inspection. Returns `None` if the comparison must inspect the collection itself, as after a resume or
    /// with tenants or replicas.
    async fn try_reuse_final_inspection(
        &self,
        facts: &BackupFacts,
    ) -> Result<Option<InspectedCollection>> {
        let marks = self.guard.current_identity_marks();
        let name = &self.request.collection;
        if self.resumed > 0
            || self.is_before_clear
            || marks.relies_on_witnesses()
            || self.is_replicated()
        {
            return Ok(None);
        }
        let found = match lookup::read_required_schema(
            self.session,
            &self.client,
            name,
            self.version.clone(),
        )
        .await
        {
            // The collection was deleted, or its name is an alias now.
            Err(error) if matches!(error.kind(), Kind::NotFound | Kind::Usage) => return Ok(None),
            found => found?,
        };
        if found.definition.has_tenants()? || self.is_replicated() {
            return Ok(None);
        }
        Ok(Some(InspectedCollection {
            handle: CollectionHandle::new(self.session, &self.client, name, &found.definition),
            found,
            marks,
            count: facts.recorded_final_inspection()?.counted,
        }))
    }

    async fn compare_archive_with_collection(
        &self,
        job: &Job,
        archive: &Archive,
        source: Option<InspectedCollection>,
    ) -> Result<Comparison> {
        let session = self.session;
        let since = self.change_evidence_since_start()?;
        let mut found = verify_backup(
            session,
            archive.clone(),
            &self.client,
            &since,
            &self.folder,
            source,
            BackupComparison {
                must_be_still: self.is_before_clear,
                progress: self.open_verify_progress(archive)?,
            },
        )
        .await?;
        self.record_changed_inactive_tenants(&since)?;
        // An empty archive of a collection with skipped tenants protects nothing, which a scheduled backup must say. But a
        // clear skips the same tenants, and deletes only what the archive holds.
        if self.is_before_clear
            && archive.object_count() == 0
            && !archive.skipped_tenants().is_empty()
        {
            found.left_out.clear();
        }
        let counts = &mut found.counts;
        if counts.extra > 0
            && counts.extra == counts.objects()
            && self
                .were_missed_objects_stored_late(&since, job, Some(archive))
                .await?
        {
            *counts.explained.entry(LATE).or_default() += std::mem::take(&mut counts.extra);
            found
                .shown
                .retain(|it| !matches!(it, Difference::Object { .. }));
        }
        Ok(found)
    }

    /// Returns the verification result for a damaged archive. For a differential, it instead ends the job and requests
    /// a full backup if the job may be repeated, because the damage may be in the base.
    fn handle_damaged_archive(&self, facts: &BackupFacts, error: &Error) -> Result<Verification> {
        if self.change_counts_if_differential()?.is_some() {
            self.mark_failed_and_request_repeat(facts, error.to_string())?;
        }
        Ok(Verification::with_one_finding(
            Verdict::Different,
            error.to_string(),
        ))
    }

    /// Marks the archive as different from its collection, and ends the job with an error that makes another backup
    /// follow. Does nothing if this job may not be repeated.
    fn mark_failed_and_request_repeat(&self, facts: &BackupFacts, why: String) -> Result<()> {
        // An archive that cannot be opened needs no mark.
        if self.is_repeat_still_allowed()
            && let Ok(archive) =
                open_archive_without_decrypting(&self.storage, &facts.created_archive()?.archive)
        {
            record::mark_failed_verification(&archive)?;
        }
        self.abort_for_repeat_if_allowed(why)
    }

    /// Runs `comparison`, and fails unless the collection is still the one that the backup has read. Deleted tenants do
    /// not stop a comparison, so a collection that is identified by witnesses is checked afterwards, too.
    async fn with_identity_checks<T>(
        &self,
        comparison: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.require_same_collection().await?;
        self.refresh_tenant_states().await?;
        let found = comparison.await?;
        if self.guard.current_identity_marks().relies_on_witnesses() {
            self.require_same_collection().await?;
        }
        Ok(found)
    }

    /// Fails if the collection is no longer the one that the backup has read. After a re-creation every object is newer
    /// than the backup, so no loss could be detected.
    async fn require_same_collection(&self) -> Result<()> {
        match self.ask_whether_same_collection().await? {
            IsSameCollection::Yes(_)
            | IsSameCollection::Unknown(IdentityDoubt::NoMarks(_) | IdentityDoubt::Inactive(_)) => {
                Ok(())
            }
            IsSameCollection::No(why) => Err(recreated_source_error(&why)),
            IsSameCollection::Unknown(why) => Err(recreated_source_error(&why.to_string())),
        }
    }
}

fn is_archive_damage(error: &Error) -> bool {
    let is_permanent = !error.is_transient();
    is_permanent
        && matches!(
            error.kind(),
            Kind::Difference | Kind::NotFound | Kind::Incompatible
        )
}

fn not_compared_error(error: Error) -> Error {
    error.within("the archive was not compared with the collection")
}
