//! The work of a restore job on one collection: reading its archive, counting its objects and comparing them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::OnceCell;

use crate::archive::{Archive, ArchiveSource, Selection, Trailer};
use crate::commands::backup::safety_archive::SafetyCheck;
use crate::commands::restore::RestoreOptions;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::precheck::selection::selected_backed_up_tenants;
use crate::commands::restore::precheck::{Precheck, SelectedPart, contents};
use crate::commands::restore::replace::equal_objects_list_path;
use crate::compare::diff::{self, Change, Comparison, Difference, RestoredPart, UndoneWrites};
use crate::compare::verify::stage::{self, Verification};
use crate::error::Result;
use crate::format::{ProtectedParts, Shape};
use crate::job;
use crate::journal::StageProgress;
use crate::listing::reconcile;
use crate::listing::versions::Versions;
use crate::live::identity::replicas;
use crate::live::lookup;
use crate::live::tenants::activation::TenantsToActivate;
use crate::live::tenants::visits::WindowVisitor;
use crate::model::{Definition, Key, Renames, Tenant};
use crate::proof::SafetyProof;
use crate::receiver::{
    ContentHasher, RestoreOrCopyWording, SinkFactory, Supplier, Target, TargetFacts, conflict_error,
};
use crate::recorded::notes::LAST_COVERED_UPDATE;
use crate::session::Session;
use crate::sync::{Mutex, erased};
use crate::weaviate::{Requirements, with_names};

/// The name under which the comparison of `--verify` records its progress.
const VERIFY_STAGE: &str = "verify";
/// The name under which the search for the writes that a power cut has undone records its progress.
const UNDONE_STAGE: &str = "undone";
const NOT_COMPARED: &str = "the collection was not compared with the archive";

/// One collection of a running restore job, with its archive and its target.
pub(super) struct CollectionRestore<'a> {
    pub session: &'a Session,
    pub request: RestoreOptions,
    pub archive: Arc<Archive>,
    /// The sentence which says that the backup's `--verify` has found the archive different from its collection.
    pub recorded_difference: Option<String>,

    /// The summary of the archived objects. It is empty until the archive has been read.
    pub contents: OnceCell<contents::Contents>,
    /// The part of the archive that is restored, as far as it is known without reading the archive.
    pub selection: Selection,
    /// The number of this collection among the collections of the job.
    pub number: job::Member,

    pub target: Target<'a>,
    pub safety: Arc<SafetyCheck>,
}

/// A hasher for the objects in this `selection` of an archive, as a target with this schema would store them.
pub(super) fn archived_object_hasher(
    definition: &Definition,
    renames: &Renames,
    selection: &Selection,
) -> Result<ContentHasher> {
    // The objects in the archive refer to the old names.
    let archived = with_names(definition, &renames.reversed())?;
    let shape = Shape::with_sole_vector_fallback(&archived, renames.clone())?;
    Ok(ContentHasher {
        hidden_vectors: selection.left_out.clone(),
        ..ContentHasher::ignoring_properties(shape, selection.left_out_properties.clone())
    })
}

impl CollectionRestore<'_> {
    /// Checks the archive and returns the part of it that is restored. Refuses objects that the collection would change
    /// or lose.
    pub async fn check_archive_and_select(&self) -> Result<SelectedPart> {
        // The check permits `--replace` to delete what the archive lacks, so it starts again in each attempt.
        let progress = if self.request.replace {
            StageProgress::unrecorded()
        } else {
            self.open_archive_scan_progress("check the archive")?
        };
        let precheck = Precheck {
            progress,
            session: self.session,
            request: &self.request,
            archive: &self.archive,
            client: &self.target.client,
            name: &self.target.name,
            definition: &self.target.definition,
            contents: &self.contents,
            filters: &self.selection.filters,
        };
        precheck.check_and_select_objects().await
    }

    /// Opens the recorded progress of the named stage, which reads only the archive. That progress stays valid as long
    /// as the archive and its holders have the same units, and their objects are selected and converted in the same
    /// way.
    pub fn open_archive_scan_progress(&self, stage: &str) -> Result<StageProgress> {
        let archive = &self.archive;
        let request = &self.request;
        let objects = archive.object_count();
        let tenants = archive.tenants().len();
        let units = archive.trailer().map(|it| &it.integrity);
        // A recorded `Selection` lacks the ids and filters, which the identity of a job describes.
        let blank = job::Identity::of(job::JobKind::Restore, "", "");
        let subset = request.subset.add_to_job_identity(blank);
        let options = (subset, &request.tenants, &request.reshape, &request.reading);
        let progress = self
            .target
            .open_archive_stage_progress(stage, objects, tenants)?;
        progress.with_basis(&(archive.hash(), units, options))
    }

    /// The part of the archive that is restored, as recorded in `facts`. Its ids and filters come from the request,
    /// because the journal does not hold them.
    pub fn archive_selection(&self, facts: &MemberFacts) -> Result<Selection> {
        Ok(Selection {
            ids: self.selection.ids.clone(),
            filters: self.selection.filters.clone(),
            ..facts.selected_archive_part()?.selection.clone()
        })
    }

    /// A source that reads the part of the archive that is restored.
    pub async fn open_archive_source(&self, facts: &MemberFacts) -> Result<ArchiveSource> {
        let mut source = self.archive.source();
        if !self.has_objects() {
            source = source.without_objects();
        }
        self.target.confirm_same_grpc_server().await?;
        Ok(source.only(self.archive_selection(facts)?))
    }

    /// A source of only these `objects`, with the properties and vectors that the job restores.
    pub fn source_of_objects(
        &self,
        facts: &MemberFacts,
        objects: BTreeSet<Key>,
    ) -> Result<ArchiveSource> {
        Ok(self.archive.source().only(Selection {
            objects: Some(objects),
            ..self.archive_selection(facts)?
        }))
    }

    /// The keys of the objects of this collection that the job has rejected.
    pub fn rejected_keys(&self) -> Result<BTreeSet<Key>> {
        reconcile::read_rejected_keys(&self.target.folder, self.number)
    }

    /// Opens the list of the keys that the first pass has written. The list may lack some keys after a power failure,
    /// or if the job has moved to another machine.
    pub fn open_written_keys_file(&self) -> Result<Versions> {
        Versions::open(&self.target.folder.prepare_versions_file_path(self.number)?)
    }

    /// The factory of all sinks that write to the collection. Fails unless the job may overwrite objects.
    pub fn sink_factory<'s>(&'s self, facts: &'s MemberFacts) -> Result<SinkFactory<'s>> {
        self.sink_factory_with_proof(&self.safety.prove()?, facts)
    }

    fn sink_factory_with_proof<'s>(
        &'s self,
        _: &SafetyProof,
        facts: &'s MemberFacts,
    ) -> Result<SinkFactory<'s>> {
        let target = &self.target;
        let spelling = self.archive.trailer().map(Trailer::id_spelling);
        let spelling = Arc::new(Mutex::new(spelling));
        target.client.use_id_spelling(&target.name, spelling);

        let taken = facts.selected_archive_part()?;
        let mut hasher =
            archived_object_hasher(&target.definition, &target.renames, &taken.selection)?;
        hasher.protected = self.protected_parts(facts)?;
        let equal = equal_objects_list_path(&target.folder, self.number, &self.archive)?;
        // If an id occurs more than once, `--replace` has compared its first object, but the job writes the last one.
        // So the list of equal objects cannot be used then.
        let knows_equal = taken.repeated == 0 && equal.exists();
        Ok(SinkFactory {
            target,
            known_equal: knows_equal.then_some(equal),
            followed_source: None,
            made: &facts.result_of_create_stage()?.definition,
            references: target.definition.reference_names()?,
            requirements: Requirements::default(),
            hasher,
            is_stored_as_read: self.archive.is_ours() && self.request.reshape.is_empty(),
            has_repeated_ids: taken.repeated > 0,
            is_edited: self.archive.trailer().is_some_and(Trailer::is_edited),
            updated_until: LAST_COVERED_UPDATE
                .of_member(self.number)
                .of(&*target.folder.cached_state()?)?,
        })
    }

    /// The parts of existing objects that the job erases only if the archive says that they are empty. They are not
    /// recorded, because a resumed job may have got `--force-schema`.
    fn protected_parts(&self, facts: &MemberFacts) -> Result<Arc<ProtectedParts>> {
        let made = &facts.result_of_create_stage()?.definition;
        let taken = facts.selected_archive_part()?;
        let left_out = &taken.selection.left_out;
        self.request
            .protected_parts(&self.archive, made, left_out, &taken.named)
    }

    /// The tenants that the restore of the part `taken` changes. With `--replace`, these include the tenants without
    /// archived objects, which it empties.
    pub fn tenants_to_change(&self, taken: &SelectedPart) -> Result<BTreeSet<Tenant>> {
        if self.request.replace {
            return selected_backed_up_tenants(&self.archive, &taken.selection);
        }
        let filled = taken.tenants.iter().filter(|(_, count)| *count > 0);
        Ok(filled.map(|(tenant, _)| tenant.clone()).collect())
    }

    /// Fails if an existing object differs from its archived version. `--on-conflict fail` runs this check before
    /// anything is written.
    pub async fn refuse_conflicts(&self, facts: &MemberFacts) -> Result<()> {
        let comparison = self.compare_with_archive(facts, "check conflicts", None, None);
        let found = self.session.stop.cuts_short(comparison).await?;
        let differs = |difference: &Difference| match difference {
            Difference::Object {
                key,
                change: Change::Different,
                ..
            } => Some(key.clone()),
            _ => None,
        };
        let count = found.counts.different;
        let first = found.shown.iter().find_map(differs);
        if count == 0 {
            return Ok(());
        }
        self.target.forget_all_stage_progress()?;
        let error = conflict_error(
            &self.target.name,
            RestoreOrCopyWording::RESTORE,
            count,
            first.as_ref(),
        );
        Err(error.with_nothing_written())
    }

    /// Checks that the target is still the same collection, counts the objects of each tenant, and records the counts
    /// in `facts`.
    pub async fn record_object_counts(&self, facts: &mut MemberFacts) -> Result<()> {
        let target = &self.target;
        let early = async {
            // A collection with tenants is counted later, because tenants may have to be deactivated first.
            if target.definition.has_tenants()? {
                return Ok(None);
            }
            target.count_objects_and_record().await.map(Some)
        };
        let ((), early) = target
            .client
            .run_concurrently_if_high_latency(target.guard.require_same_collection(), erased(early))
            .await?;
        replicas::record_missing_replicas(self.session, &target.client, &target.folder)?;
        let mut inactive = Vec::from_iter(target.deactivate_and_list_inactive_tenants().await?);
        if !self.has_objects() {
            inactive.clear();
        }
        let mut counts = BTreeMap::from_iter(match early {
            Some(counts) => counts,
            None => target.count_objects_and_record().await?,
        });
        counts.extend(target.inactive_tenant_object_counts(&inactive).await?);
        lookup::warn_if_counting_by_listing(self.session, &target.client);
        let restored =
            selected_backed_up_tenants(&self.archive, &facts.selected_archive_part()?.selection)?;
        let mut uncounted = facts.uncounted_tenants(&counts)?;
        uncounted.retain(|it| !self.request.replace || restored.contains(it));
        let fuller = facts.record_extra_objects(&counts, restored)?;
        if self.request.merge {
            facts.fuller = fuller;
        }
        if !uncounted.is_empty() {
            // A deleted tenant is a loss; an inactive one may be complete.
            let tenants = target.client.tenants().list(&target.name).await?;
            let existing: BTreeSet<&str> = tenants.iter().map(|it| it.name.as_str()).collect();
            uncounted.retain(|tenant| existing.contains(tenant.as_str()));
        }
        facts.record_counts(&counts, uncounted)
    }

    /// True if the target is to be compared with the archive, because some attempt of the job was given `--verify`.
    pub fn is_to_be_verified(&self) -> Result<bool> {
        let state = self.target.folder.cached_state()?;
        Ok(stage::WANTED.is_in(&state) && !self.request.skip_data)
    }

    pub async fn verify_against_archive(&self, facts: &MemberFacts) -> Result<Verification> {
        let comparison = async {
            match self.target.take_search_stage_comparison().await? {
                Some(early) => Ok(early),
                None => Box::pin(self.compare_with_archive(facts, VERIFY_STAGE, None, None)).await,
            }
        };
        let made = stage::run_verification(self.session, &self.target.folder, comparison).await;
        made.map_err(|error| error.within(NOT_COMPARED))
    }

    /// Compares the target with the archive for `--verify`, before the stage `Verify`, and hands each window of tenants
    /// to the `visitor`.
    pub async fn run_verify_comparison_early(
        &self,
        facts: &MemberFacts,
        visitor: WindowVisitor,
    ) -> Result<Comparison> {
        let comparison = self.compare_with_archive(facts, VERIFY_STAGE, Some(visitor), None);
        let compared = self.session.stop.cuts_short(comparison).await;
        compared.map_err(|error| error.within(NOT_COMPARED))
    }

    /// Looks whether the server has restarted, and records what that has done to the restored objects.
    pub async fn check_for_restart(&self, job: &job::Job, facts: &MemberFacts) -> Result<()> {
        let target = &self.target;
        let until = LAST_COVERED_UPDATE
            .of_member(self.number)
            .of(&*target.folder.cached_state()?)?;
        let Some(search) = target.check_for_restart(job, until).await? else {
            return Ok(());
        };

        loop {
            let undone = Some(&search.writes);
            let comparison = erased(self.compare_with_archive(facts, UNDONE_STAGE, None, undone));
            let compared = self.session.stop.cuts_short(comparison).await;
            let compared = compared.map_err(|error| error.within(NOT_COMPARED))?;
            if !UndoneWrites::lacks_earlier_findings(&compared) {
                break;
            }
            target.forget_all_stage_progress()?;
        }

        let made = facts.result_of_create_stage()?;
        let command = |tenant: &Tenant| self.merge_command_for_hint(tenant);
        target
            .record_undone_objects(search.writes.take_findings(), made, &command)
            .await?;
        target.finish_search_for_undone_writes(search)
    }

    /// Compares the target with the archive, from where an earlier attempt of the named stage has stopped.
    async fn compare_with_archive(
        &self,
        facts: &MemberFacts,
        stage: &str,
        visitor: Option<WindowVisitor>,
        undone: Option<&UndoneWrites>,
    ) -> Result<Comparison> {
        let taken = facts.selected_archive_part()?;
        let progress = self
            .target
            .open_stage_progress(stage, taken.expected, taken.tenants.len());
        let mut progress = progress.await?;
        let target = &self.target;
        let to_activate = Some(TenantsToActivate {
            visitor,
            ..target.deactivate_and_plan_reactivation().await?
        });

        let mut rejected = self.rejected_keys()?;
        let missing = self.target.objects_recorded_as_missing()?.count;
        if missing > 0 {
            // An earlier comparison has taken the objects that are now excused for differences.
            progress = progress.with_basis(&missing)?;
            self.target.add_missing_keys_to(&mut rejected).await?;
        }

        let mut selection = self.archive_selection(facts)?;
        selection
            .left_out_properties
            .extend(taken.protected.properties.iter().cloned());
        if !self.request.replace {
            selection
                .left_out_properties
                .extend(target.target_only_properties(facts.result_of_create_stage()?)?);
        }
        let unread =
            &target.inactive.tenants_receiving_no_objects() | &facts.shared.deleted_tenants;
        if !unread.is_empty() {
            selection.tenants = Some(&self.tenants_with_objects(facts)? - &unread);
        }

        let kept = target.kept_objects()?;
        let part = RestoredPart {
            archive: Archive::clone(&self.archive),
            selection,
            definition: self.target.definition.clone(),
            client: &self.target.client,
            renames: target.renames.clone(),
            name: &self.target.name,
            rejected,
            merged: self.request.merge || target.has_foreign_objects()?,
            is_kept: &|key, times, in_source| kept.contains(key, times, in_source),
            ended: None,
            protected: self.protected_parts(facts)?,
        };
        let compared = diff::verify_restore_activating_tenants(
            self.session,
            part,
            to_activate,
            progress,
            undone,
        )
        .await;
        kept.check_lookups()?;
        compared.map_err(diff::as_target_error)
    }
}
