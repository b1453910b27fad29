//! `col restore --all` looks at each collection before its job starts, so that one which needs a decision does not hold
//! up the others.
//!
//! An existing collection counts as restored if an earlier `--all` or a verified merge has restored the same archive into
//! it, and it has lost nothing since. A merge leaves existing tenants of older archives alone, so it counts only if it or
//! later merges have covered all of those.

mod occupied;

use std::collections::BTreeSet;

use crate::commands::request::RestoreOptions;
use crate::commands::restore::already_done::verify_skipped_collection;
use crate::commands::restore::earlier_options::EarlierRestore;
use crate::commands::restore::missing_tenants::warn_of_missing_tenants;
use crate::commands::restore::questions::describe_unconfirmed_vector_cost;
use crate::commands::restore::{ArchivePlan, RestoreOperation};
use crate::count::counted;
use crate::error::{Error, Kind, Remedy, Result};
use crate::inventory::points::{
    GapCause, TenantSources, restore_command_for_archive, restore_command_for_points,
};
use crate::job::Verdict;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::read_first_witnesses;
use crate::model::{Definition, ReferenceGraph, Tenant};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::{
    CreatedCollection, MissingProperties, VectorModelChange, check_reference_properties,
    refuse_collection_named_like_alias, refuse_unconfirmed_vectorization, vector_names,
};
use crate::recorded::past;
use crate::session::Session;
use crate::storage::OpenStorageCache;
use crate::weaviate::{Collection, SettingDifference, TenantStatus, definition_holds};
use occupied::Occupancy;

/// What `col restore --all` does with one archive.
pub(crate) enum Triage {
    Create,
    /// The restore fills the existing collection, which an application has created again and which is empty.
    Fill,
    /// The archive is skipped, because this earlier job has restored the archive, and its collection is still there.
    /// The verdict is that of `--verify`, and is incomplete if that could not compare everything, if the archive
    /// differed from its source, or if dead references make filters wrong.
    Done(Box<EarlierRestore>, Option<Verdict>),
    Held(Error),
    /// The collection is held back because it is not empty. In the result of the triage, the error of an earlier `Held`
    /// collection names this one too.
    Occupied(Occupancy, Error),
}

impl Triage {
    fn needs_decision(&self) -> bool {
        matches!(self, Triage::Held(_) | Triage::Occupied(..))
    }
}

/// The decisions of `col restore --all`, one for each archive.
pub(crate) struct Triaged {
    pub results: Vec<Triage>,
    /// True if a collection that exists lacks inactive tenants. The user has been told which.
    pub lacks_tenants: bool,
}

impl RestoreOperation<'_> {
    /// Decides for each archive what `--all` does with it. `held` are the collections that wait for a decision already.
    /// `restarted` is the job that this one replaces. Changes nothing.
    pub async fn triage_all_collections(
        &self,
        mut held: BTreeSet<String>,
        restarted: Option<&EarlierRestore>,
    ) -> Result<Triaged> {
        let mut group = self.plan_targets().await?;
        let mut all = Vec::new();
        let finished = self.finished_restores(&group)?;
        for planned in &group {
            all.push(
                match Box::pin(self.triage_collection(planned, &group, restarted, &finished)).await
                {
                    Err(error) if needs_user_decision(&error) => Triage::Held(error),
                    Err(error) if error.unloaded().is_some() => {
                        Triage::Held(self.add_col_rm_hint(error))
                    }
                    judged => judged?,
                },
            );
        }

        repeat_recorded_differences(self.session, &mut group, &mut all);
        occupied::refuse_together(&group, &mut all)?;
        let lacks_tenants = Box::pin(self.warn_if_tenants_missing(&group, &all)).await?;

        loop {
            group.retain(|planned| {
                let triage = &all[planned.target.member as usize];
                if triage.needs_decision() {
                    held.insert(planned.archive.header().collection.to_string());
                }
                matches!(triage, Triage::Create | Triage::Fill)
            });
            let checked = match group
                .iter()
                .try_for_each(|it| refuse_references_to_held_back(it, &held))
            {
                Ok(()) => {
                    check_reference_properties(self.session, &super::target_plans(&group)).await
                }
                waits => waits,
            };
            let Err(error) = checked else {
                return Ok(Triaged {
                    results: all,
                    lacks_tenants,
                });
            };
            match error.member() {
                Some(member) => all[member as usize] = Triage::Held(error),
                None => return Err(error),
            }
        }
    }

    /// The finished jobs on this server that may have restored an existing collection of the `group`, newest first: those
    /// of `col restore --all` from this source, and verified merges.
    fn finished_restores(&self, group: &[ArchivePlan]) -> Result<Vec<EarlierRestore>> {
        let existing = group.iter().filter(|it| it.target.collection_exists());
        let existing = BTreeSet::from_iter(existing.map(|it| it.target.name.as_str()));
        if existing.is_empty() {
            return Ok(Vec::new());
        }
        past::recoveries_of(
            &self.session.state,
            &self.group.identity,
            &existing,
            self.client.address(),
        )?
        .into_iter()
        .filter_map(|job| EarlierRestore::load_for_job(self.session, job).transpose())
        .collect()
    }

    async fn triage_collection(
        &self,
        planned: &ArchivePlan,
        group: &[ArchivePlan],
        restarted: Option<&EarlierRestore>,
        finished: &[EarlierRestore],
    ) -> Result<Triage> {
        let session = self.session;
        let name = &planned.target.name;
        for alias in planned.request.aliases_to_create(&planned.archive) {
            refuse_collection_named_like_alias(session, &self.client, &alias, name, None).await?;
        }

        let mut there = &planned.target.current_collection;
        if let Some(earlier) = restarted {
            // The restart deletes what the job has created.
            if CreatedCollection::find_creation_obligation(
                &session.state.obligations_of(&earlier.job.job)?,
                name,
            )
            .is_some()
            {
                there = &Collection::Missing;
            } else if earlier
                .options_if_same_archive(planned)
                .is_some_and(|it| it.fills)
                && matches!(there, Collection::Found(_))
            {
                return Ok(Triage::Fill);
            }
        }

        let found = match there {
            Collection::Found(found) => found,
            Collection::Alias(_) => {
                return planned
                    .target
                    .check_new_or_mergeable(session, None)
                    .await
                    .map(|()| Triage::Create);
            }
            Collection::Missing => {
                planned
                    .target
                    .check_server_supports_schema(session, true)
                    .await?;
                return self
                    .refuse_unconfirmed_vector_cost(planned)
                    .await
                    .map(|()| Triage::Create);
            }
        };

        let holds = self.reason_target_is_nonempty(planned, found).await?;
        if (holds.is_some() || planned.expected_object_count() == 0)
            && let Some((earlier, mut verdict)) =
                self.find_finished_restore(planned, finished).await?
        {
            if verdict == Some(Verdict::Incomplete) {
                session.warn(&format!(
                    "`{name}` is not wholly verified, because only a job activates tenants; in the \
                     place of this command, run `{}` and any merge that it prints, which also \
                     adds the archived objects that `{name}` lacks",
                    verified_merge_command(&[planned], group)?
                ));
            }
            // A later merge corrects no index, so the job that has outdated them may be an older one.
            let jobs = Vec::from_iter(finished.iter().map(|it| &it.job));
            let check = planned.target.warn_if_references_still_dead(session, &jobs);
            if Box::pin(check).await? {
                verdict = Some(Verdict::Incomplete);
            }
            return Ok(Triage::Done(Box::new(earlier), verdict));
        }
        if let Some(occupancy) = holds {
            return self.triage_occupied_target(planned, occupancy, group).await;
        }

        let archived = planned.archive.header().collection.to_string();
        // Without its only collection, the command would have nothing to do.
        let otherwise = match group {
            [_] => String::new(),
            _ => format!(
                "; to leave it as it is, run `{}`",
                PrintedCommand::same().with([Flag::Exclude(archived)])
            ),
        };
        let removal = PrintedCommand::of(Verb::Remove, name);
        match describe_schema_incompatibility(&planned.target.fitted.definition, found)? {
            None => self
                .refuse_unconfirmed_vector_cost(planned)
                .await
                .map(|()| Triage::Fill),
            Some(what) => Err(Error::new(
                Kind::Incompatible,
                format!("collection `{name}` exists and is empty, but {what}"),
            )
            .with_kept(format!("`{name}` was not changed"))
            .with_hint(format!(
                "to restore it as it was archived, delete it with `{removal}`, and run this \
                 command again{otherwise}"
            ))),
        }
    }

    /// The first of the `finished` jobs that has restored the same objects, if its target is unchanged since then.
    /// Also returns the verdict of `--verify`.
    async fn find_finished_restore(
        &self,
        planned: &ArchivePlan,
        finished: &[EarlierRestore],
    ) -> Result<Option<(EarlierRestore, Option<Verdict>)>> {
        let session = self.session;
        let target = &planned.target;
        let request = &planned.request;
        let own = finished
            .iter()
            .filter_map(|it| Some((it, it.options_if_same_archive(planned)?)));
        let own = Vec::from_iter(
            own.filter(|(_, options)| has_same_objects_and_schema(options, request)),
        );

        let mut change = None;
        let mut unmerged = request.selected_tenants_archive_omits(&planned.stored);
        // If the archive has left out every tenant, the merges that name them are the whole restore.
        let is_all_in_holders =
            !unmerged.is_empty() && unmerged.len() == planned.stored.tenants().len();
        for &(earlier, options) in &own {
            let job = &earlier.job;
            if job.spec.identity.merge {
                let sources = TenantSources::read(&session.state, &job.job, target.name.as_str())?;
                for tenant in sources
                    .iter()
                    .flat_map(|it| &it.holders)
                    .flat_map(|it| &it.tenants)
                {
                    unmerged.remove(tenant);
                }
            }

            let has_same_tenants = options.tenants == request.tenants;
            let is_whole = if job.spec.identity.merge {
                unmerged.is_empty() && (has_same_tenants || is_all_in_holders)
            } else {
                has_same_tenants
            };
            if !is_whole {
                continue;
            }

            if let Some(why) = target.describe_change_since_job(session, job, true).await? {
                change.get_or_insert(format!(
                    "job {} has restored `{}`, but the collection may have changed since: {why}",
                    job.job, target.name
                ));
                continue;
            }
            let verdict = verify_skipped_collection(session, planned, job, options).await?;
            let earlier = EarlierRestore {
                has_access: own.iter().any(|(restore, _)| restore.has_access),
                ..earlier.clone()
            };
            return Ok((verdict != Some(Verdict::Different)).then_some((earlier, verdict)));
        }

        if let Some(change) = change {
            session.emit_note(&change);
        }
        Ok(None)
    }

    /// Holds back a target which is not empty.
    async fn triage_occupied_target(
        &self,
        planned: &ArchivePlan,
        occupancy: Occupancy,
        group: &[ArchivePlan],
    ) -> Result<Triage> {
        // Another job may be filling the collection, and then the hint says how to finish that job.
        let refusal = planned
            .target
            .check_new_or_mergeable(self.session, None)
            .await
            .err();
        if let Some(error) = refusal.filter(|it| it.remedy() == Some(&Remedy::FinishOtherJob)) {
            return Ok(Triage::Held(error));
        }
        let error = occupied::refusal(&[planned], occupancy, group)?;
        Ok(Triage::Occupied(occupancy, error))
    }

    /// True if a collection that this command leaves as it is lacks inactive tenants, or has got outdated ones. Warns of them.
    async fn warn_if_tenants_missing(
        &self,
        group: &[ArchivePlan],
        results: &[Triage],
    ) -> Result<bool> {
        let mut existing = Vec::new();
        let mut recorded_gaps = Vec::new();
        for (planned, result) in group.iter().zip(results) {
            let name = planned.target.name.as_str();
            match result {
                Triage::Done(earlier, _) => {
                    let sources = TenantSources::read(&self.session.state, &earlier.job.job, name)?;
                    let gaps = sources.into_iter().flat_map(|it| it.gaps);
                    // A later job may have added the tenants of an unusable holder.
                    let gaps = gaps.filter(|it| !matches!(it.cause, GapCause::UnusableHolder(_)));
                    // A merge counts only once later ones have covered the tenants that it has left alone.
                    let gaps = gaps.filter(|it| {
                        !(earlier.job.spec.identity.merge && it.cause == GapCause::OnServer)
                    });
                    recorded_gaps.extend(gaps.map(|it| format!("`{name}`: {}", it.to_sentence())));
                }
                Triage::Held(error) if error.kind() == Kind::TargetRefused => {}
                Triage::Occupied(..) => {}
                _ => continue,
            }
            existing.push(planned);
        }
        let refused = results.iter().map(Triage::needs_decision);
        let refused = Vec::from_iter(refused);
        let is_refused = |it: &ArchivePlan| refused[it.target.member as usize];
        if warn_of_missing_tenants(self.session, &existing, &is_refused).await? {
            return Ok(true);
        }
        recorded_gaps.iter().for_each(|it| self.session.warn(it));
        Ok(!recorded_gaps.is_empty())
    }

    /// Fails if the server would compute vectors and the user has not confirmed the cost. Reads the archive only if its
    /// table of contents leaves that open.
    async fn refuse_unconfirmed_vector_cost(&self, planned: &ArchivePlan) -> Result<()> {
        if describe_possible_vector_cost(planned)?.is_none() {
            return Ok(());
        }
        refuse_unconfirmed_vectorization(
            describe_unconfirmed_vector_cost(self.session, planned, None).await?,
        )
    }

    /// The reason why the existing collection may hold objects, or `None` if it is empty. Counts can lag behind, so
    /// objects are read.
    async fn reason_target_is_nonempty(
        &self,
        planned: &ArchivePlan,
        found: &Definition,
    ) -> Result<Option<Occupancy>> {
        let live = CollectionHandle::new(self.session, &self.client, &planned.target.name, found);
        let mut tenants = vec![Tenant::NONE];
        if found.has_tenants()? {
            let all = live.server_handle().tenants(&planned.target.name).await?;
            if all.iter().any(|it| it.status != TenantStatus::Hot) {
                return Ok(Some(Occupancy::InactiveTenants));
            }
            tenants = all.iter().map(|it| Tenant::named(&it.name)).collect();
        }
        if tenants.is_empty() {
            return Ok(None);
        }
        let first = read_first_witnesses(
            &live.policy,
            &live.new_object_source(Fields::KeysOverRest, tenants),
        )
        .await?;
        Ok((!first.is_empty()).then_some(Occupancy::Objects))
    }

    /// The indexes of the collections without tenants that a restore of some tenants has no reason to write to. A
    /// collection that the others refer to must be restored only if it is missing on the server.
    pub async fn collections_needing_no_write(&self) -> Result<BTreeSet<usize>> {
        let group = self.plan_targets().await?;
        let mut collections = Vec::new();
        let mut needed = Vec::new();
        let existing = group.iter().filter(|it| it.target.collection_exists());
        let existing = BTreeSet::from_iter(existing.map(|it| &it.target.name));
        for (place, planned) in group.iter().enumerate() {
            let schema = &planned.target.wanted.definition;
            needed.extend(schema.has_tenants()?.then_some(place));
            let mut targets = schema.referred_collections()?;
            targets.retain(|it| !existing.contains(it));
            collections.push((&planned.target.name, targets));
        }
        let missing = ReferenceGraph::among(&collections).needs(&needed);
        needed.extend(missing.iter().map(|it| it.collection));
        Ok((0..group.len()).filter(|it| !needed.contains(it)).collect())
    }
}

/// A description of the vectors that the server may have to compute, judged by the archive's table of contents alone.
/// `None` if there are none.
pub(super) fn describe_possible_vector_cost(planned: &ArchivePlan) -> Result<Option<String>> {
    let archive = &planned.archive;
    let tenants = archive
        .trailer()
        .map_or(&[][..], |it| &it.integrity.tenants);
    let is_known = archive.is_readable() && tenants.iter().all(|it| it.vectors.is_some());
    let objects = |names: &[String]| {
        let tallies = tenants.iter().flat_map(|it| it.vectors.iter().flatten());
        let stored = tallies
            .filter(|it| names.contains(&it.name))
            .map(|it| it.count)
            .sum();
        match archive.object_count().saturating_sub(stored) {
            0 => None,
            count if is_known => Some(counted(count, "object")),
            _ => Some("any objects that lack them".to_owned()),
        }
    };
    planned
        .target
        .schemas_for_vector_computation(archive.last_definition())
        .describe_computed_vectors("would compute", objects)
}

/// Warns again of each archive that an earlier job has restored although it differed from its source, or may lack
/// objects of other replicas. Makes its verdict incomplete, as that job did.
fn repeat_recorded_differences(
    session: &Session,
    group: &mut [ArchivePlan],
    results: &mut [Triage],
) {
    let places = OpenStorageCache::default();
    for (planned, result) in group.iter_mut().zip(results) {
        let Triage::Done(_, verdict) = result else {
            continue;
        };
        planned.warn_of_recorded_difference(session, &places);
        let unmeasured = planned.archive.unmeasured_replicas_reason();
        if !planned.request.skip_data
            && let Some(reason) = unmeasured
        {
            session.warn(&format!("`{}`: {reason}", planned.target.name));
            *verdict = Some(Verdict::Incomplete);
        }
        if planned.recorded_difference.is_some() {
            *verdict = Some(Verdict::Incomplete);
        }
    }
}

/// The printed command that adds the objects of the `wanted` archives to their collections, keeps newer ones, and
/// compares the result.
fn verified_merge_command(
    wanted: &[&ArchivePlan],
    group: &[ArchivePlan],
) -> Result<PrintedCommand> {
    let mode = [Flag::Merge, Flag::on_conflict("newer"), Flag::Verify];
    Ok(restore_command(
        &with_linked_archives(wanted, group)?,
        &mode,
    ))
}

/// The `wanted` archives, together with the archives of the `group` that are linked to them by references. A reference
/// can be written only if its target exists, so one command must restore all these collections. `group` has all
/// archives of the job, in their order.
fn with_linked_archives<'a>(
    wanted: &[&ArchivePlan],
    group: &'a [ArchivePlan],
) -> Result<Vec<&'a ArchivePlan>> {
    let mut collections = Vec::new();
    for it in group {
        let targets = it.stored.last_definition().referred_collections()?;
        collections.push((&it.stored.header().collection, targets));
    }
    let members = wanted.iter().map(|it| it.target.member as usize);
    let places = ReferenceGraph::among(&collections).groups(members).concat();
    Ok(places.into_iter().map(|at| &group[at]).collect())
}

/// The printed command that restores the archives of these `plans` with the flags of `mode`. Each collection keeps its
/// new name.
fn restore_command(plans: &[&ArchivePlan], mode: &[Flag]) -> PrintedCommand {
    let command = if let [only] = plans {
        restore_command_for_archive(&only.stored, &only.request.archive)
    } else {
        let mut archives = Vec::new();
        for planned in plans {
            let collection = planned.stored.header().collection.as_str();
            archives.push((collection, planned.request.archive.as_path()));
        }
        restore_command_for_points(&archives)
    };
    let names = plans.iter().filter_map(|it| name_flag(it));
    let flags = plans
        .iter()
        .flat_map(|it| it.request.flags_to_repeat(&it.archive, mode));
    command.with(names).with(flags)
}

/// The flag that gives the collection its new name, if it has one.
fn name_flag(planned: &ArchivePlan) -> Option<Flag> {
    let archived = &planned.stored.header().collection;
    let target = &planned.target.name;
    (archived != target).then(|| Flag::Name(format!("{archived}={target}")))
}

/// True if the error is about one collection, and the user can decide how to go on.
pub(super) fn needs_user_decision(error: &Error) -> bool {
    let kinds = [Kind::Incompatible, Kind::TargetRefused, Kind::Declined];
    kinds.contains(&error.kind()) && !error.is_transient()
}

/// True if the `earlier` options and the `wanted` ones select the same part of each tenant, and change the schema in the
/// same way.
fn has_same_objects_and_schema(earlier: &RestoreOptions, wanted: &RestoreOptions) -> bool {
    let part = |it: &RestoreOptions| {
        let flags = [it.skip_data, it.skip_vectors, it.skip_references];
        serde_json::json!([flags, it.reading.tenant_for_all, it.subset, it.reshape])
    };
    part(earlier) == part(wanted)
}

/// Fails if the collection refers to one of the `held` collections, which wait for a decision, because its references
/// would lead to objects that are not there.
fn refuse_references_to_held_back(planned: &ArchivePlan, held: &BTreeSet<String>) -> Result<()> {
    let is_held = |name: &str| !planned.request.skip_references && held.contains(name);
    match planned
        .archive
        .last_definition()
        .first_reference_target(is_held)?
    {
        None => Ok(()),
        Some(target) => {
            let message = format!(
                "`{}` is not restored, because it refers to `{target}`",
                planned.target.name
            );
            Err(Error::new(Kind::Declined, message)
                .of_member(planned.target.member)
                .with_hint(format!("it follows once you have decided about `{target}`")))
        }
    }
}

/// A description of a difference between the schemas that would make the archived objects mean something else in the
/// collection that was `found`. `None` if there is no such difference.
fn describe_schema_incompatibility(
    wanted: &Definition,
    found: &Definition,
) -> Result<Option<String>> {
    let what = if wanted.has_tenants()? != found.has_tenants()? {
        "only one of it and its archive has tenants"
    } else if vector_names(wanted)? != vector_names(found)? {
        "its vectors have other names than in the archive"
    } else if wanted.vectorizers()? != found.vectorizers()?
        || !VectorModelChange::outdated_vector_names(&VectorModelChange::find_all(
            wanted,
            wanted,
            Some(found),
            false,
        )?)
        .is_empty()
    {
        "it has another vectorizer or model than in the archive"
    } else {
        let completed = MissingProperties::between_schemas(wanted, found)?.add_to_schema(found)?;
        let mut all = definition_holds(wanted, &completed)?.into_iter();
        let serious = all.find(SettingDifference::permanently_changes_query_results);
        return Ok(serious.map(|it| format!("it differs from the archive: {it}")));
    };
    Ok(Some(what.to_owned()))
}
