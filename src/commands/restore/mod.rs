//! `col restore`: writes an archive to a collection.

mod already_done;
mod awaited_tenants;
mod cautions;
mod collection_restore;
mod damage;
mod dangling_references;
pub(super) mod drill;
mod dry_run;
pub(crate) mod earlier_options;
mod facts;
pub(super) mod forecast;
mod foreign_file_gaps;
mod group;
pub(super) mod holders;
mod job_identity;
mod left_alone;
mod missing_tenants;
pub(super) mod opening;
mod plan;
mod precheck;
mod provisional;
mod questions;
mod references;
mod replace;
mod replacement_checks;
mod report;
mod retry;
mod searchable;
mod switch;
mod tenant_marks;
mod tenant_move;
mod tenant_patterns;
pub(crate) mod triage;
mod unfinished_job;
mod unloaded;
mod verb;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::OnceCell;

use super::access::WithAccess;
use super::backup::safety_archive::{SafetyArchive, release_safety_archives};
use super::compare::verify::stage;
use super::driver::{Driver, NewJob, Operation};
use super::earlier::{Earlier, Fate};
use super::inventory::read_marks::ArchivesInUse;
use super::inventory::related::SharedDestinations;
use super::live::identity::check_server_address_unchanged;
use super::live::lookup;
use super::receiver::{
    self, MissingProperties, RestoreOrCopyWording, Target, TargetRules, VectorModelChange,
    adapt_schema_to_version, join_names_for_display,
};
use super::request::{RestoreOptions, Work};
use super::session::question::{Question, Risk};
use super::session::server::Server;
use super::session::shares::SHARE;
use super::session::{ClaimedJob, OperationFuture, Outcome, Session};
use crate::archive::{Archive, Contents, Selection};
use crate::commands::compare::diff::RestoredPart;
use crate::commands::inventory::read_marks;
use crate::commands::receiver::{
    Receiver, TargetPlan, check_reference_properties, refuse_unconfirmed_vectorization,
};
use crate::error::{Restart, Result};
use crate::job::{self, Identity};
use crate::journal::{JobFolder, Obligation, StageProgress, State};
use crate::model::{CollectionName, Tenant, matches_glob};
use crate::sync::Mutex;
use crate::weaviate::{Client, Collection, Role};
use collection_restore::CollectionRestore;
pub(crate) use damage::{any_job_awaits_other_archive, apply_use_archive_flag};
use group::Group;
pub(super) use job_identity::inherit_verify_flag;
use plan::plan;
use precheck::{Precheck, contents, selection};
pub(super) use questions::{overwrite_confirmation_questions, vector_cost_questions};
use replace::start::ReplaceStart;
use replace::survey::Survey;
use retry::InheritedRejects;
pub(super) use retry::{change_options_for_retry, restrict_to_stored_rejects};
use verb::Restore;

impl RestoreOptions {
    /// The name of the target collection.
    fn target_name(&self, archive: &Archive) -> CollectionName {
        let archived = || archive.header().collection.clone();
        self.name.clone().unwrap_or_else(archived)
    }

    /// The aliases in the archive, except the one of `--switch-alias` and those that have moved to another collection.
    fn aliases_not_switched_or_moved(&self, archive: &Archive) -> Vec<String> {
        let all = archive.aliases().iter();
        all.filter(|it| Some(*it) != self.switch_alias.as_ref() && !self.moved_aliases.contains(it))
            .cloned()
            .collect()
    }

    /// The archived aliases that the job creates. It creates none if the collection gets a new name, because they
    /// belong to the collection with the archived name.
    fn aliases_to_create(&self, archive: &Archive) -> Vec<String> {
        let mut all = self.aliases_not_switched_or_moved(archive);
        all.retain(|_| self.name.is_none() && self.retry.is_none());
        all
    }

    /// The rules for writing this archive to the target collection, such as whether to merge and whether only some
    /// objects or properties are written.
    fn rules_for_writing_target(&self, archive: &Archive) -> TargetRules {
        TargetRules {
            words: if self.switch_alias.is_some() {
                RestoreOrCopyWording::SWITCH
            } else {
                RestoreOrCopyWording::RESTORE
            },
            merge: self.merge,
            with_vectors: self.restores_vectors(archive),
            is_selection: self.subset.selects_objects()
                || archive.header().options.filter.is_some()
                || !archive.header().options.ids.is_empty(),
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: self.retry.as_ref().map(|retry| retry.since),
            is_narrowed: !self.subset.properties.is_empty()
                || !archive.header().options.properties.is_empty(),
        }
    }

    /// True if this archive has anything to restore. That is always so, unless `--retry-rejects` sends rejects again
    /// and none of them is in this archive.
    fn has_anything_to_restore(&self) -> bool {
        let retry = self.retry.as_ref();
        retry.is_none_or(|retry| !retry.objects.is_empty())
    }

    /// Refuses an API key that may not read the collection, because the restore could not count what it has written. A
    /// restore of some tenants is not checked, because its key need not read the whole collection.
    async fn check_read_permission(&self, client: &Client, name: &CollectionName) -> Result<()> {
        if self.skip_data || !self.tenants.is_empty() {
            return Ok(());
        }
        client.check_reads_objects(name).await
    }

    /// True if vectors are restored: neither this restore nor the backup has left them out.
    fn restores_vectors(&self, archive: &Archive) -> bool {
        !self.skip_vectors && archive.header().options.vectors
    }

    /// True if the archive has objects and they are to be restored.
    fn restores_objects(&self, archive: &Archive) -> bool {
        !self.skip_data && archive.header().contents == Contents::Full && archive.object_count() > 0
    }
}

/// What is known about an archive and its target before anything is written.
pub(super) struct ArchivePlan {
    request: RestoreOptions,
    /// The archive as the restore reads it: with its holders, a moved tenant and the conversion of its objects.
    archive: Archive,
    /// The archive that was named, without its holders and without a moved tenant.
    stored: Archive,
    target: TargetPlan,
    /// True if an earlier request has shown that the API key may read the objects of the target.
    is_known_readable: bool,
    /// The part of the archive that is restored, as far as it is known without reading it.
    selection: Selection,
    /// The summary of the archived objects. It is empty until the archive has been read.
    contents: OnceCell<contents::Contents>,

    /// The differences between the archive and the target, for `--replace`. `None` without that flag, if the collection
    /// is missing, or if an earlier job continues.
    survey: Option<Survey>,
    /// The archive of `--backup-to`, if this attempt has made it.
    safety_archive: Option<Arc<SafetyArchive>>,
}

impl ArchivePlan {
    fn new_precheck<'a>(&'a self, session: &'a Session) -> Precheck<'a> {
        Precheck {
            session,
            request: &self.request,
            archive: &self.archive,
            client: &self.target.client,
            name: &self.target.name,
            definition: &self.target.fitted.definition,
            contents: &self.contents,
            progress: StageProgress::unrecorded(),
        }
    }

    /// The label or the address of the server that the archive comes from, unless that is the address of the target.
    fn source_server_if_different(&self) -> Option<&str> {
        let source = self.archive.header().options.cluster.as_str();
        Some(source).filter(|it| !["", self.target.client.address()].contains(it))
    }

    /// Fails if the server or the API key does not allow this restore, or if the user has not confirmed the cost of
    /// computing vectors. Also warns of data that the restore would leave out or erase.
    async fn check_permissions_and_vector_cost(
        &self,
        session: &Session,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let (request, client, name) = (&self.request, &self.target.client, &self.target.name);
        for warning in foreign_file_gaps::partition_column_warnings(self)
            .into_iter()
            .chain(foreign_file_gaps::erased_properties_warning(self))
        {
            session.warn(&warning);
        }

        // Only an address proves that the source is another server; a label may well be that of the target.
        if let Some(source) = self
            .source_server_if_different()
            .filter(|it| request.replace && it.contains("://"))
        {
            session.warn(&format!(
                "`{name}` is made equal to an archive of another server, {source}"
            ));
        }
        let writes = request.restores_objects(&self.archive);
        let deletes = self.survey.as_ref().is_some_and(|it| it.extra > 0);
        self.target
            .check_server_and_permissions(session, &request.tenants, writes, deletes)
            .await?;
        if !self.is_known_readable {
            let (policy, look) = (session.context().policy, || {
                request.check_read_permission(client, name)
            });
            policy.run("check the permissions of the key", look).await?;
        }
        if writes && self.target.rules.is_narrowed && !earlier.is_some_and(Earlier::will_be_resumed)
        {
            Box::pin(foreign_file_gaps::refuse_erasing_merge(session, self)).await?;
        }
        refuse_unconfirmed_vectorization(
            questions::describe_unconfirmed_vector_cost(session, self, earlier).await?,
        )
    }

    /// Describes the part of the archive in `selection` for a comparison with the target collection.
    fn archive_part_for_comparison(&self, selection: Selection) -> RestoredPart<'_> {
        let target = &self.target;
        RestoredPart {
            archive: self.archive.clone(),
            selection,
            definition: target.fitted.definition.clone(),
            client: &target.client,
            renames: target.renames.clone(),
            name: &target.name,
            rejected: BTreeSet::new(),
            merged: false,
            keeps: false,
            ended: None,
        }
    }

    /// The tenants that the restore writes objects to. Reads the archive only if its table of contents does not tell.
    async fn tenants_to_write(&self, session: &Session) -> Result<BTreeSet<Tenant>> {
        let (request, archive, target) = (&self.request, &self.archive, &self.target);
        if !request.has_anything_to_restore() || !target.fitted.definition.has_tenants()? {
            return Ok(BTreeSet::new());
        }
        if request.replace {
            return selection::selected_backed_up_tenants(archive, &self.selection);
        }
        let entries = archive
            .trailer()
            .into_iter()
            .flat_map(|it| &it.integrity.tenants);
        let mut all = BTreeSet::from_iter(
            entries
                .filter(|it| it.count > 0)
                .map(|it| it.tenant.clone()),
        );
        let (precheck, writes) = (
            self.new_precheck(session),
            request.restores_objects(archive),
        );
        // The job reports an archive that cannot be read, and continues with the others.
        if writes
            && (!archive.is_ours() || request.subset.selects_objects())
            && let Ok(contents) = precheck
                .summarise_objects(target.schema_to_merge_into())
                .await
        {
            all = contents.tenants.keys().cloned().collect();
        }
        let is_chosen = |it: &Tenant| {
            request.tenants.is_empty()
                || request
                    .tenants
                    .iter()
                    .any(|pattern| matches_glob(pattern, it.as_str()))
        };
        all.retain(|it| writes && self.selection.has(it) && is_chosen(it));
        Ok(all)
    }

    /// The expected number of objects to restore.
    fn expected_object_count(&self) -> u64 {
        if self.request.skip_data {
            return 0;
        }
        selection::object_count_without_reading(&self.archive, &self.selection)
    }
}

/// The plans of the archives that the job reads. With `--retry-rejects`, an archive without rejected objects is
/// skipped; it is only needed for the new names in references.
fn plans_with_anything_to_restore(group: &[ArchivePlan]) -> impl Iterator<Item = &ArchivePlan> {
    group
        .iter()
        .filter(|planned| planned.request.has_anything_to_restore())
}

fn target_plans(group: &[ArchivePlan]) -> Vec<&TargetPlan> {
    group.iter().map(|planned| &planned.target).collect()
}

/// Cancels an unfinished restore, and frees its `archives` for `backups prune`.
pub(super) async fn cancel_restore(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    archives: &[PathBuf],
    remove_target: bool,
) -> Result<()> {
    let state = folder.state()?;
    let holders = holders::noted_holder_paths(&state);
    let identity = state.spec.identity;
    receiver::cancel_restore_or_copy(session, server, folder, remove_target).await?;
    if !remove_target && identity.setting_value("replace").is_some() {
        session.warn(
            "what the job has replaced stays, so the collection may differ from the archive and \
             from its earlier state; to make it equal to the archive, repeat the restore",
        );
    }
    let archives = archives.iter().chain(&holders).map(PathBuf::as_path);
    if let Err(error) = read_marks::remove_read_marks(&identity, archives) {
        session.warn(&format!(
            "`backups prune` will keep the archives of this job for another week: {error}"
        ));
    }
    Ok(())
}

/// Restores archives as one job: first all definitions, then all objects, then all references. Before anything is
/// written, every archive's header, version and checksums are checked, unsupported settings are reported, and every
/// reference must lead to a collection.
pub(super) fn restore<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    requests: &'a [RestoreOptions],
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let session = driver.session;
        let mut operation = RestoreOperation::open_archives(session, server, requests.to_vec())?;
        // The answer to this question changes how the files are read, and so the identity of the job. Therefore it is
        // asked first.
        if driver.confirm.is_some_and(|it| it.can_ask()) && !session.is_dry_run {
            let questions = operation.questions_about_missing_properties_key().await?;
            driver.ask_for_confirmation(&questions).await?;
            if !questions.is_empty() {
                let mut requests = operation.requests;
                for request in &mut requests {
                    (request.reading.flat, request.opened) = (true, None);
                }
                operation = RestoreOperation::open_archives(session, server, requests)?;
            }
        }
        operation.driver = Some(driver);
        operation.swap_damaged_job_archives()?;
        if !driver.is_resumed_by_id {
            operation.refuse_replace_during_other_merge()?;
        }
        let outcome = driver.plan_and_run(&mut operation).await;
        let outcome = outcome.map_err(|error| {
            let error = operation.requests.iter().fold(error, |error, request| {
                replacement_checks::extend_hint_for_refused_options(request, error)
            });
            let error = operation.add_exclude_flag_hint(error);
            operation.mark_damage_and_add_hint(driver, operation.add_col_rm_hint(error))
        });
        if let Some(in_use) = &mut operation.in_use {
            // An unfinished job needs its archives again.
            let may_be_unfinished = outcome.is_err() || driver.request.partition.is_some();
            in_use.is_kept =
                may_be_unfinished && may_have_unfinished_job(session, &operation.group.identity);
        }
        outcome
    })
}

/// True if an unfinished job has the same archives and collections as `identity`, or if the jobs cannot be listed.
fn may_have_unfinished_job(session: &Session, identity: &Identity) -> bool {
    let Ok(jobs) = session.state.jobs_with_work_left() else {
        return true;
    };
    let states = jobs.iter().filter_map(|job| job.state.as_ref().ok());
    let mut unfinished = states.filter(|state| !state.is_done);
    unfinished.any(|state| state.spec.identity.is_about_the_same(identity))
}

pub(crate) struct RestoreOperation<'a> {
    session: &'a Session,
    server: Server,
    client: Arc<Client>,
    requests: Vec<RestoreOptions>,
    group: Group,
    in_use: Option<ArchivesInUse>,
    /// The driver that runs this restore. `None` if the operation only inspects the targets, or is a part of a drill.
    driver: Option<&'a Driver<'a>>,
    /// What the other jobs of the command have read of the destination. `None` if this is its only job.
    destinations: Option<SharedDestinations>,
    /// The collections whose archives have failed their check in this attempt.
    damaged: Vec<job::Member>,
    /// True if this attempt has failed after it has finished some collections.
    has_complete: bool,
}

impl<'a> RestoreOperation<'a> {
    /// Checks the options and opens the archives. Sends no request to the server.
    pub fn open_archives(
        session: &'a Session,
        server: &Server,
        mut requests: Vec<RestoreOptions>,
    ) -> Result<Self> {
        for request in &mut requests {
            replacement_checks::refuse_incompatible_options(request)?;
            request.merge |= request.replace;
            if let Some(alias) = &mut request.switch_alias {
                *alias = CollectionName::parse(alias)?.to_string();
            }
        }
        Ok(RestoreOperation {
            server: server.clone(),
            group: Group::open_archives(session, &requests)?,
            client: server.new_client(Role::Target)?,
            session,
            requests,
            in_use: None,
            driver: None,
            destinations: None,
            damaged: Vec::new(),
            has_complete: false,
        })
    }

    /// Looks up the target collection of every archive on the server, and returns a plan for each archive.
    pub(super) async fn plan_targets(&self) -> Result<Vec<ArchivePlan>> {
        let (client, group) = (&self.client, &self.group);
        let policy = self.session.context().policy;
        let find_all = Box::pin(async {
            let mut found = Vec::new();
            for (request, part) in self.requests.iter().zip(&group.parts) {
                let look = || {
                    let there = client.collection(&part.name);
                    client.ask_ahead(there, request.check_read_permission(client, &part.name))
                };
                found.push(policy.run("find the collection", look).await?);
            }
            Ok(found)
        });
        let (version, found) = lookup::connect_grpc_during(self.session, client, find_all).await?;
        group.plan_each_archive(&self.requests, client, &version, found)
    }
}

impl Group {
    /// The plan of each archive for a server of this `version`. For each target, `found` has what exists under its
    /// name, and `Some` if the API key is known to be allowed to read it.
    fn plan_each_archive(
        &self,
        requests: &[RestoreOptions],
        client: &Arc<Client>,
        version: &str,
        found: Vec<(Collection, Option<()>)>,
    ) -> Result<Vec<ArchivePlan>> {
        let (mut all, parts) = (Vec::new(), requests.iter().zip(&self.parts));
        for (member, ((request, part), (there, readable))) in (0..).zip(parts.zip(found)) {
            let part = part.converted_to_target_schema(request, &there)?;
            let request = &request.with_renamed_tenant_selected(&part.archive);
            let mut fitted = adapt_schema_to_version(&part.wanted.definition, version)?;
            if let (Collection::Found(found), true) = (&there, request.replace) {
                // An import may have added properties, and the server cannot remove one.
                let later = MissingProperties::between_schemas(found, &fitted.definition)?;
                fitted.definition = later.add_to_schema(&fitted.definition)?;
            }
            let selection =
                selection::build_archive_selection(request, &part.archive, &fitted.definition)?;
            if let Some(tenants) = &selection.tenants {
                client.focus_on_tenants(&part.name, tenants);
            }
            all.push(ArchivePlan {
                request: request.clone(),
                selection,
                contents: OnceCell::new(),
                survey: None,
                safety_archive: None,
                target: TargetPlan {
                    client: client.clone(),
                    version: version.to_owned(),
                    name: part.name,
                    renames: self.renames.clone(),
                    rules: request.rules_for_writing_target(&part.archive),
                    wanted: part.wanted,
                    compares_schema: self.identity.is_group() || request.replace,
                    filled: BTreeSet::new(),
                    aliased: None,
                    cautions: Vec::new(),
                    member,
                    fitted,
                    current_collection: there,
                },
                archive: part.archive,
                stored: self.stored[member as usize].clone(),
                is_known_readable: readable.is_some(),
            });
        }
        group::check_tenant_flag_applies(&all)?;
        Ok(all)
    }
}

impl RestoreOperation<'_> {
    /// Compares each collection that `--replace` changes with its archive, unless the `earlier` job has done so and the
    /// user has confirmed the result.
    async fn compare_targets_to_replace(
        &self,
        group: &mut [ArchivePlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let mut is_confirmed = true;
        for planned in group.iter().filter(|it| it.request.replace) {
            is_confirmed = is_confirmed
                && planned
                    .target
                    .is_merge_already_confirmed(self.session, earlier)
                    .await?;
        }
        if is_confirmed || earlier.is_some_and(Earlier::blocks_new_command) {
            return Ok(());
        }
        let new_job = || {
            Some((
                self.driver?.new_job_spec(self.options_to_record()),
                self.unfinished_job_lookup_key().clone(),
            ))
        };
        for planned in group.iter_mut().filter(|it| it.request.replace) {
            let taken =
                Box::pin(planned.compare_target_before_replace(self.session, earlier, new_job()))
                    .await;
            taken.map_err(|error| error.of_member(planned.target.member))?;
        }
        Ok(())
    }
}

impl Operation for RestoreOperation<'_> {
    type Plan = Vec<ArchivePlan>;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.group.identity
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        check_server_address_unchanged(self.session, job, &self.client)
    }

    async fn are_written_targets_gone(&self, job: &State) -> Result<bool> {
        Ok(!self.is_retrying_rejects()
            && receiver::are_all_written_targets_gone(self.session, &self.client, job).await?)
    }

    async fn questions_before_restart(&self, earlier: &Earlier) -> Result<Vec<Question>> {
        self.refuse_restart_by_retry(earlier)?;
        receiver::restart_confirmation_questions(self.session, &self.client, earlier).await
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        provisional::undo_provisional_job(self.session, &self.client, earlier).await?;
        receiver::undo_earlier_nudges_and_activations(self.session, &self.client, earlier).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<ArchivePlan>> {
        Box::pin(self.add_holders_to_archives(earlier)).await?;
        let mut group = self.plan_targets().await?;
        for warning in group.iter().flat_map(|planned| planned.archive.warnings()) {
            self.session.warn(&warning);
        }
        group
            .iter()
            .try_for_each(questions::refuse_missing_properties_key)?;
        if !earlier.is_some_and(|it| it.will_be_resumed() || it.blocks_new_command()) {
            for planned in &mut group {
                Box::pin(planned.add_cautions(self.session)).await?;
                Box::pin(planned.plan_alias_switch(self.session)).await?;
                planned.target.filled = Box::pin(planned.tenants_to_write(self.session)).await?;
            }
            let targets = group.iter_mut().map(|it| &mut it.target).collect();
            Box::pin(receiver::plan_all_tenant_activations(self.session, targets)).await?;
        }
        self.compare_targets_to_replace(&mut group, earlier).await?;
        Ok(group)
    }

    async fn outcome_if_already_done(
        &self,
        group: &Vec<ArchivePlan>,
        finished: &State,
    ) -> Result<Option<Outcome>> {
        // Rejects may be sent any number of times, and `--replace` may be needed again with the same archive. `--all`
        // has already left out the collections that are done.
        if self.is_retrying_rejects()
            || self
                .requests
                .iter()
                .any(|it| it.replace || it.everything.is_some())
        {
            return Ok(None);
        }
        already_done::earlier_outcome_if_unchanged(self.session, group, finished).await
    }

    async fn dry_run(&self, group: &Vec<ArchivePlan>, earlier: Option<&Earlier>) -> Result<()> {
        receiver::refuse_targets_used_through_alias(self.session, &self.client, earlier).await?;
        for planned in plans_with_anything_to_restore(group) {
            let shown = dry_run::dry_run(
                self.session,
                self.unfinished_job_lookup_key(),
                planned,
                earlier,
            )
            .await;
            shown.map_err(|error| error.of_member(planned.target.member))?;
        }
        check_reference_properties(self.session, &target_plans(group)).await
    }

    async fn questions_to_confirm(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        // Sending rejects again overwrites nothing that was changed since, so it needs no confirmation.
        if self.is_retrying_rejects() {
            return Ok(Vec::new());
        }
        let mut all = Vec::from_iter(questions::empty_archives_question(group, earlier));
        all.extend(
            questions::overwrite_confirmation_questions(self.session, group, earlier).await?,
        );
        all.extend(questions::alias_switch_questions(group, earlier));
        all.extend(questions::vector_cost_questions(self.session, group, earlier).await?);
        Ok(all)
    }

    fn adjust_plan_to_accepted_risk(&mut self, group: &mut Vec<ArchivePlan>, risk: &Risk) {
        let planned = group.iter_mut().map(|planned| &mut planned.request);
        for request in planned.chain(&mut self.requests) {
            request.revectorize |= matches!(risk, Risk::Cost(_));
        }
        for planned in group.iter_mut().filter(|_| matches!(risk, Risk::Cost(_))) {
            // The question about the cost has already covered the vectors of an old model, so their caution is dropped.
            planned
                .target
                .cautions
                .retain(|it| it.topic != VectorModelChange::TOPIC);
        }
    }

    async fn show_and_check_plan(
        &mut self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let session = self.session;
        let archives = group.iter().map(|planned| &planned.archive);
        let in_use = self.in_use.insert(ArchivesInUse::mark_for_restore(
            &self.group.identity,
            archives,
        )?);
        in_use.warnings.iter().for_each(|why| session.warn(why));
        receiver::refuse_targets_used_through_alias(session, &self.client, earlier).await?;
        for planned in plans_with_anything_to_restore(group) {
            session.show_plan(&plan(planned));
            planned
                .check_permissions_and_vector_cost(session, earlier)
                .await?;
        }
        check_reference_properties(session, &target_plans(group)).await
    }

    async fn decide_fate_of_earlier_job(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: &Earlier,
    ) -> Result<Fate> {
        let mut fate = Fate::Continues;
        for planned in plans_with_anything_to_restore(group) {
            if let replaced @ Fate::Replaced(_) =
                unfinished_job::decide_whether_job_continues(self.session, planned, earlier).await?
            {
                fate = replaced;
            }
        }
        if fate == Fate::Continues && self.requests.iter().any(|request| request.verify) {
            earlier
                .folder
                .update_state(|state| stage::WANTED.set(state))?;
        }
        Ok(fate)
    }

    async fn prepare_for_new_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
            self.refuse_restart_by_retry(earlier)?;
            // The objects may have been compared with a collection that is deleted now.
            group
                .iter_mut()
                .for_each(|planned| drop(planned.contents.take()));
        }
        let lacks_survey = |it: &ArchivePlan| {
            it.request.replace && it.survey.is_none() && it.target.collection_exists()
        };
        if let Some(earlier) = earlier.filter(|_| group.iter().any(lacks_survey)) {
            return Err(earlier
                .needs_confirmation_error()
                .with_restart_hint(Restart::pass_to("see and confirm the plan")));
        }
        let open = group
            .iter_mut()
            .filter(|it| it.request.has_anything_to_restore());
        let mut targets = Vec::from_iter(open.map(|it| &mut it.target));
        let deletion = receiver::delete_created_targets_on_restart(
            self.session,
            &self.client,
            &mut targets,
            earlier,
        );
        if let Some(inherited) = deletion.await? {
            return Ok(inherited);
        }
        receiver::check_targets_new_or_mergeable(self.session, &targets, earlier).await?;
        Ok(Vec::new())
    }

    fn delete_earlier_job(&self, folder: JobFolder, state: &State) -> Result<()> {
        release_safety_archives(state);
        folder.remove()
    }

    fn options_to_record(&self) -> Work {
        Work::Restore(self.requests.clone())
    }

    async fn create_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        new: NewJob<'_>,
    ) -> Result<ClaimedJob> {
        let requests = &self.requests;
        let copied = InheritedRejects::read_from_earlier_job(
            self.session,
            self.unfinished_job_lookup_key(),
            group,
        )
        .await?;
        // The backup of `--backup-to` is a job of its own. It records the restore as its request, so that its resume
        // continues with the restore.
        let driver = Driver {
            enclosing_work: Some(self.options_to_record()),
            access: None,
            ..new.driver.clone()
        };
        let mut starts = Vec::new();
        for planned in &*group {
            starts.extend(
                Box::pin(ReplaceStart::back_up_and_identify_target(
                    &driver,
                    &self.server,
                    self.unfinished_job_lookup_key(),
                    planned,
                ))
                .await?,
            );
        }
        let note_targets =
            receiver::job_state_initializer(self.session, target_plans(group)).await?;
        group.iter().for_each(ArchivePlan::mark_tenants_as_awaited);
        let fill = |folder: &JobFolder| {
            starts
                .iter()
                .try_for_each(|start| start.save_lists_and_identity(folder))?;
            group.iter().try_for_each(|it| it.save_holders(folder))?;
            copied.iter().try_for_each(|copied| copied.save(folder))
        };
        let claimed = new.create(self.unfinished_job_lookup_key().clone(), fill, |state| {
            if requests.iter().any(|request| request.verify) {
                stage::WANTED.set(state);
            }
            let is_known = !requests
                .iter()
                .any(|request| request.subset.selects_objects());
            state.total =
                is_known.then(|| group.iter().map(ArchivePlan::expected_object_count).sum());
            note_targets(state);
            group.iter().for_each(|it| it.record_holder_paths(state));
            let archives = requests.iter().map(|request| request.archive.display());
            state.archives = archives.map(|archive| archive.to_string()).collect();
            starts.iter().for_each(|start| start.record_in_state(state));

            if let Some(copied) = &copied {
                copied.record_server_start_time(state);
            }
        })?;
        let made = Vec::from_iter(starts.into_iter().map(ReplaceStart::into_safety_archive));
        for (member, archive) in made {
            group[member as usize].safety_archive = archive;
        }
        match copied {
            Some(copied) => {
                Box::pin(copied.identify_targets_or_delete_job(self.session, group, claimed)).await
            }
            None => Ok(claimed),
        }
    }

    async fn run_job(&mut self, group: Vec<ArchivePlan>, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.session;
        let names: Vec<&str> = plans_with_anything_to_restore(&group)
            .map(|planned| planned.target.name.as_str())
            .collect();
        let subject = join_names_for_display(&names);
        let verb = build_restore_verb(session, group, &claimed)?;
        // In a partitioned job, the task that has planned it has already marked the tenants, so a share does not.
        for member in verb
            .receiver
            .members
            .iter()
            .filter(|_| !SHARE.is_in(&claimed.state))
        {
            Box::pin(member.mark_tenants_before_writing(!claimed.is_resumed)).await;
        }
        let job = WithAccess {
            verb: &verb,
            access: self.driver.and_then(|it| it.access),
        };
        let error = match session.run_job_or_share(&job, claimed, &subject).await {
            Ok(None) => return Ok(Outcome::default()),
            Ok(Some(summary)) => {
                return verb
                    .add_results_to_report(&summary)
                    .map(|()| summary.into());
            }
            Err(error) => error,
        };
        self.damaged.clone_from(&verb.damaged.lock());
        self.has_complete = !verb.receiver.finished.lock().is_empty();
        if self.has_complete
            && let Err(failed) = verb.write_failure_report(&error)
        {
            session.warn(&format!("the report is missing: {failed}"));
        }
        // These values outlive the collections, so that they free the safety archives of a job that is discarded.
        let _checks = Vec::from_iter(verb.receiver.members.iter().map(|it| it.safety.clone()));
        Err(verb.receiver.clean_up_and_annotate_error(error).await)
    }
}

fn build_restore_verb<'a>(
    session: &'a Session,
    mut group: Vec<ArchivePlan>,
    claimed: &ClaimedJob,
) -> Result<Restore<'a>> {
    group.retain(|planned| planned.request.has_anything_to_restore());
    // A resumed job may have searched for holders again, because it had not used them yet. So they are saved again.
    for planned in group.iter().filter(|_| claimed.is_resumed) {
        if planned.request.tenant_sources.is_some() {
            planned.save_holders(&claimed.folder)?;
            claimed
                .folder
                .update_state(|state| planned.record_holder_paths(state))?;
        }
    }
    let targets = Target::open_all(session, &target_plans(&group), claimed)?;
    let checks = group
        .iter()
        .map(|it| it.open_safety_check(session, claimed));
    let checks = checks.collect::<Result<Vec<_>>>()?;
    let members = group.into_iter().zip(targets.into_iter().zip(checks)).map(
        |(planned, (target, safety))| CollectionRestore {
            session,
            safety,
            request: planned.request,
            archive: Arc::new(planned.archive),
            contents: planned.contents,
            selection: planned.selection,
            number: target.member,
            target,
        },
    );
    Ok(Restore {
        receiver: Receiver::new(session, claimed.folder.clone(), members.collect()),
        judged: Mutex::default(),
        damaged: Mutex::default(),
        has_made_room: OnceCell::new(),
    })
}
