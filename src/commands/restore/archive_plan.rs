//! Makes the [`ArchivePlan`] of each archive from what the server has under the name of its target, and answers the
//! questions that the checks before a job ask of that plan.
//!
//! Nothing here changes the server. `plan` turns an [`ArchivePlan`] into the text that the user sees.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::OnceCell;

use super::group::{self, Group};
use super::precheck::{Precheck, selection};
use super::replacement_checks::would_accept_replace;
use super::{ArchivePlan, RestoreOperation, foreign_file_gaps, questions};
use crate::archive::{Archive, Selection};
use crate::commands::request::RestoreOptions;
use crate::compare::diff::RestoredPart;
use crate::earlier::Earlier;
use crate::error::Result;
use crate::inventory::record::has_recorded_difference;
use crate::journal::StageProgress;
use crate::live::lookup;
use crate::model::{Tenant, matches_glob};
use crate::receiver::{
    AbsentColumns, MissingProperties, TargetPlan, adapt_schema_to_version,
    refuse_unconfirmed_vectorization,
};
use crate::session::Session;
use crate::session::side_by_side::{for_each_collection, is_small_collection};
use crate::storage::{OpenStorageCache, StorageWriteOptions};
use crate::sync::erased;
use crate::weaviate::{Client, Collection};

/// True if the archive may be read beside others. Another program's file may have to be sorted, so it is never small.
pub(super) fn is_small_archive(archive: &Archive) -> bool {
    archive.is_ours() && is_small_collection(archive.object_count(), archive.tenants().len())
}

impl RestoreOperation<'_> {
    /// Looks up the target collection of every archive on the server, and returns a plan for each archive.
    pub(in crate::commands) async fn plan_targets(&self) -> Result<Vec<ArchivePlan>> {
        let client = &self.client;
        let group = &self.group;
        let policy = &self.session.context().policy;
        let targets = Vec::from_iter(self.requests.iter().zip(&group.parts));
        // This begins after the first answer, which shows whether the server is remote.
        let find_all = Box::pin(async move {
            for_each_collection(
                self.session,
                vec![&**client],
                targets,
                |_| true,
                |(request, part)| {
                    let look = move || {
                        let there = client.collection(&part.name);
                        client.prefetch_during_if_remote(
                            there,
                            request.check_read_permission(client, &part.name),
                        )
                    };
                    erased(policy.run("find the collection", look))
                },
            )
            .await
        });
        let (version, found) = lookup::connect_grpc_during(self.session, client, find_all).await?;
        group.plan_each_archive(&self.requests, client, &version, found)
    }
}

impl Group {
    /// The plan of each archive for a server of this `version`. For each target, `found` has what exists under its
    /// name, and `Some` if the API key is known to be allowed to read it.
    pub(super) fn plan_each_archive(
        &self,
        requests: &[RestoreOptions],
        client: &Arc<Client>,
        version: &str,
        found: Vec<(Collection, Option<()>)>,
    ) -> Result<Vec<ArchivePlan>> {
        let mut all = Vec::new();
        let parts = requests.iter().zip(&self.parts);
        for (member, ((request, part), (there, readable))) in (0..).zip(parts.zip(found)) {
            let part = part.converted_to_target_schema(request, &there)?;
            let request = &request.with_renamed_tenant_selected(&part.archive);

            let is_from_server = part.archive.is_ours() && request.reshape.schema.is_none();
            let original = is_from_server.then(|| part.archive.last_definition());
            let mut fitted = adapt_schema_to_version(&part.wanted.definition, original, version)?;
            if let (Collection::Found(found), true) = (&there, request.replace) {
                // An import may have added properties, and the server cannot remove one.
                let later = MissingProperties::between_schemas(found, &fitted.definition)?;
                fitted.definition = later.add_to_schema(&fitted.definition)?;
            }

            let selection =
                selection::build_archive_selection(request, &part.archive, &fitted.definition)?;
            if let Some(tenants) = &selection.tenants {
                client.tenants().focus_on(&part.name, tenants);
            }
            let mut rules = request.rules_for_writing_target(&part.archive);
            rules.words.offers_replace = matches!(there, Collection::Found(_))
                && !request.merge
                && would_accept_replace(request, &self.stored[member as usize]);

            all.push(ArchivePlan {
                request: request.clone(),
                selection,
                expiry: None,
                contents: OnceCell::new(),
                recorded_difference: None,
                survey: None,
                safety_archive: None,
                target: TargetPlan {
                    client: client.clone(),
                    version: version.to_owned(),
                    name: part.name,
                    renames: self.renames.clone(),
                    rules,
                    wanted: part.wanted,
                    compares_schema: self.identity.is_group() || request.replace,
                    filled: BTreeSet::new(),
                    missing_tenants: Vec::new(),
                    aliased: None,
                    cautions: Vec::new(),
                    absent_columns: AbsentColumns::default(),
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

impl ArchivePlan {
    pub(super) fn new_precheck<'a>(&'a self, session: &'a Session) -> Precheck<'a> {
        Precheck {
            session,
            request: &self.request,
            archive: &self.archive,
            client: &self.target.client,
            name: &self.target.name,
            definition: &self.target.fitted.definition,
            contents: &self.contents,
            filters: &self.selection.filters,
            progress: StageProgress::unrecorded(),
        }
    }

    /// Warns if the record beside the archive says that it differed from its collection, and notes that for the
    /// verdict. A record that cannot be read stops no restore, so it is not worth a long wait.
    pub(super) fn warn_of_recorded_difference(
        &mut self,
        session: &Session,
        places: &OpenStorageCache,
    ) {
        let request = &self.request;
        let archive = &self.stored;
        if request.skip_data || request.retry.is_some() || !archive.is_ours() {
            return;
        }
        let policy = session.with_short_retries().context().policy;
        let path = archive.path();
        let has_differed = places
            .open(
                path.parent().unwrap_or(&path),
                &policy,
                StorageWriteOptions::default(),
            )
            .and_then(|storage| has_recorded_difference(archive, &*storage));
        if has_differed.unwrap_or(false) {
            session.warn(self.recorded_difference.insert(format!(
                "`{}` differed from its collection when it was made, so objects may be wrong or missing",
                request.archive.display()
            )));
        }
    }

    /// The label or the address of the server that the archive comes from, unless that is the address of the target.
    pub(super) fn source_server_if_different(&self) -> Option<&str> {
        let source = self.archive.header().options.cluster.as_str();
        Some(source).filter(|it| !["", self.target.client.address()].contains(it))
    }

    /// Fails if the server or the API key does not allow this restore, or if the user has not confirmed the cost of
    /// computing vectors. Also warns of data that the restore would leave out or erase.
    pub(super) async fn check_permissions_and_vector_cost(
        &self,
        session: &Session,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let request = &self.request;
        let client = &self.target.client;
        let name = &self.target.name;
        if !earlier.is_some_and(Earlier::will_be_resumed) {
            self.refuse_vectors_of_other_model(session)?;
        }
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
            let policy = session.context().policy;
            let look = || request.check_read_permission(client, name);
            policy.run("check the permissions of the key", look).await?;
        }
        if writes && self.target.rules.is_narrowed && !earlier.is_some_and(Earlier::will_be_resumed)
        {
            Box::pin(foreign_file_gaps::refuse_erasing_merge(session, self)).await?;
        }
        Box::pin(foreign_file_gaps::refuse_loss_of_columns(session, self)).await?;
        refuse_unconfirmed_vectorization(
            questions::describe_unconfirmed_vector_cost(session, self, earlier).await?,
        )
    }

    /// Refuses to write the archived vectors into a collection to which the user's changes give another model.
    fn refuse_vectors_of_other_model(&self, session: &Session) -> Result<()> {
        let request = &self.request;
        let precheck = self.new_precheck(session);
        let writes_vectors = request.restores_objects(&self.archive)
            && request.restores_vectors(&self.archive)
            && !precheck.lacks_all_vectors();
        if !writes_vectors || request.retry.is_some() || request.revectorize {
            return Ok(());
        }
        let source = precheck.renamed_schema()?;
        self.target
            .refuse_vectors_of_other_model(&source, &BTreeSet::new(), "--revectorize")
    }

    /// Describes the part of the archive in `selection` for a comparison with the target collection.
    pub(super) fn archive_part_for_comparison(&self, selection: Selection) -> RestoredPart<'_> {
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
            protected: Arc::default(),
            is_kept: &|_, _, _| false,
            ended: None,
        }
    }

    /// The tenants that the restore writes objects to. Reads the archive only if its table of contents does not tell.
    pub(super) async fn tenants_to_write(&self, session: &Session) -> Result<BTreeSet<Tenant>> {
        let request = &self.request;
        let archive = &self.archive;
        let target = &self.target;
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
        let precheck = self.new_precheck(session);
        let writes = request.restores_objects(archive);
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
    pub(super) fn expected_object_count(&self) -> u64 {
        if self.request.skip_data {
            return 0;
        }
        selection::object_count_without_reading(&self.archive, &self.selection)
    }
}
