//! Inspects and checks the source and the target of one collection of a copy, before anything is written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::commands::copy::CopyOptions;
use crate::commands::copy::changes::Comparison;
use crate::commands::copy::sync::record;
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::job;
use crate::live::handle::Fields;
use crate::live::identity;
use crate::live::lookup::{self, LiveCollection};
use crate::live::permissions::{self, StepNeedingPermission};
use crate::live::source::InspectedSource;
use crate::model::{Definition, Renames, Tenant};
use crate::pipe::Selection;
use crate::receiver::{
    AbsentColumns, TargetPlan, WantedSchema, adapt_schema_to_version, alias_in_use_error,
    incompatible_error, refuse_unconfirmed_vectorization,
};
use crate::session::Session;
use crate::session::server::Server;
use crate::session::side_by_side::for_each_collection;
use crate::sync::erased;
use crate::weaviate::{
    Client, Collection, Role, with_multi_tenancy_enabled, with_names, without_references,
};

/// The clients of the source's and the target's server, and the source collection that was found.
#[derive(Clone)]
pub(super) struct Ends {
    pub source: Arc<Client>,
    pub found: LiveCollection,
    pub target: Arc<Client>,
    /// The version of the target's server.
    pub version: String,
}

impl Ends {
    /// Connects to the source's and the target's server, and returns for each request both clients and the schema of
    /// its source. Fails if a source is missing or is also a target.
    pub async fn connect(
        session: &Session,
        source: &Server,
        target: &Server,
        requests: &[CopyOptions],
    ) -> Result<Vec<Self>> {
        let source = source.new_client(Role::Source)?;
        let target = target.new_client(Role::Target)?;
        let writes_source =
            |one: &&CopyOptions| requests.iter().any(|it| it.collection == one.name);
        if source.address() == target.address()
            && let Some(request) = requests.iter().find(writes_source)
        {
            return Err(Error::new(
                Kind::Usage,
                format!(
                    "source and target are the same collection: `{}` at {}",
                    request.name,
                    source.address()
                ),
            )
            .with_hint(match request.tenant_for_all {
                Some(_) => "to copy a tenant within its collection, back it up with --tenant, and restore it with --tenant, --tenant-for-all and --merge",
                None => "choose another name for the target, or name its server",
            }));
        }
        let source_version = lookup::connect_rest_and_grpc(session, &source).await?;
        let client = &*source;
        let read_schema = |name| {
            let version = source_version.clone();
            erased(lookup::read_required_schema(session, client, name, version))
        };
        let names = Vec::from_iter(requests.iter().map(|it| &it.collection));
        let sources =
            for_each_collection(session, vec![client], names, |_| true, read_schema).await?;
        let version = lookup::connect_rest_and_grpc(session, &target).await?;
        let ends = |found| Ends {
            source: source.clone(),
            found,
            target: target.clone(),
            version: version.clone(),
        };
        Ok(sources.into_iter().map(ends).collect())
    }

    pub fn clients(&self) -> Vec<&Client> {
        vec![&self.source, &self.target]
    }

    /// True if one count inspects the source, because it has neither tenants nor replicas.
    fn is_quickly_inspected(&self) -> bool {
        let definition = &self.found.definition;
        definition.has_tenants().is_ok_and(|has| !has)
            && definition.replicas().is_ok_and(|count| count <= 1)
    }
}

/// What an unfinished copy has recorded about the source and the target of one collection.
#[derive(Clone, Default)]
pub(super) struct RecordedEnds {
    /// The tenants of the source that the unfinished job has activated. The new plan treats them as inactive, as they
    /// were before.
    pub activated: BTreeSet<String>,
    /// True if the job has created the target, or was about to, and has not finished it.
    pub is_claimed: bool,
    /// The schema that the job has recorded for the target. It is set only if the job is resumed.
    pub definition: Option<Definition>,
}

/// The plan for copying one collection: what is known about its source and its target before anything is written.
pub(in crate::commands) struct CollectionPlan {
    pub request: CopyOptions,
    pub(super) ends: Ends,
    pub seen: InspectedSource,
    /// The selected part of the source.
    pub selection: Selection,
    pub target: TargetPlan,
    /// True if the target is a standby that an earlier sync has created and filled.
    pub is_standby: bool,

    /// The estimated time for which `--block-writes` makes all sources of the job refuse writes; `None` without that
    /// flag.
    pub blocked_for: Option<Duration>,
}

impl CollectionPlan {
    /// Inspects the source and the target of each request, and returns their plans. `known` has what an unfinished job
    /// has recorded about each, and is empty without such a job.
    pub(super) async fn plan_each_collection(
        session: &Session,
        requests: &[CopyOptions],
        ends: &[Ends],
        known: Vec<RecordedEnds>,
    ) -> Result<Vec<Self>> {
        let names = requests
            .iter()
            .map(|it| (it.collection.clone(), it.name.clone()));
        let renames = &Renames::of(names)?;
        let known = &known;
        let clients = ends.first().map(Ends::clients).unwrap_or_default();
        let is_small = |at: &usize| ends[*at].is_quickly_inspected();
        let plan = |at: usize| {
            erased(CollectionPlan::plan_one_collection(
                session,
                at as job::Member,
                &requests[at],
                ends[at].clone(),
                known.get(at).cloned().unwrap_or_default(),
                renames.clone(),
            ))
        };
        for_each_collection(session, clients, 0..requests.len(), is_small, plan).await
    }

    async fn plan_one_collection(
        session: &Session,
        member: job::Member,
        request: &CopyOptions,
        ends: Ends,
        earlier: RecordedEnds,
        renames: Renames,
    ) -> Result<Self> {
        let request = &request.with_derived_tenant_move(&ends.found.definition)?;
        let selection = request
            .subset
            .to_checked_selection(&ends.found.definition)?;
        let activated = &earlier.activated;
        let reads = request.source_read_scope();
        let seen =
            InspectedSource::inspect(session, &ends.source, &ends.found, reads, activated).await?;
        if let Some(tenant) = request.moved_source_tenant()
            && seen.chosen.is_empty()
        {
            let message = format!(
                "tenant `{tenant}` of `{}` is not active",
                request.collection
            );
            return Err(Error::new(Kind::SourceRefused, message)
                .with_nothing_written()
                .with_hint("activate it, or pass --activate-tenants"));
        }

        let wanted = match earlier.definition {
            // A resumed job keeps its recorded schema, because the source may have changed since the target was
            // created.
            Some(definition) => WantedSchema {
                definition,
                changes: Vec::new(),
                cautions: Vec::new(),
            },
            None => derive_wanted_schema(request, &ends.found.definition, &renames)?,
        };

        let there = session
            .server_handle(&ends.target)
            .collection(&request.name)
            .await?;
        let is_standby =
            request.sync.is_some() && !earlier.is_claimed && matches!(there, Collection::Found(_));
        if is_standby {
            record::require_recorded_standby(session, request, [&ends.source, &ends.target])?;
        }

        let original = request
            .reshape
            .schema
            .is_none()
            .then_some(&ends.found.definition);
        let mut target = TargetPlan {
            absent_columns: AbsentColumns::default(),
            client: ends.target.clone(),
            version: ends.version.clone(),
            name: request.name.clone(),
            rules: request.rules_for_writing_target(),
            fitted: adapt_schema_to_version(&wanted.definition, original, &ends.version)?,
            compares_schema: true,
            filled: BTreeSet::new(),
            missing_tenants: Vec::new(),
            aliased: None,
            cautions: wanted.cautions.clone(),
            member,
            renames,
            wanted,
            current_collection: there,
        };

        if !is_standby {
            target.filled = request.tenants_in_target(&seen.chosen);
            target.cautions.extend(
                target
                    .rules
                    .new_timestamps_warning(&target.wanted.definition)?,
            );
        }
        if let Some(alias) = &request.switch_alias {
            target
                .plan_alias_switch(session, alias, &request.collection)
                .await?;
        }
        Ok(CollectionPlan {
            request: request.clone(),
            blocked_for: None,
            is_standby,
            target,
            seen,
            selection,
            ends,
        })
    }

    /// Fails if the alias of `--switch-alias` already leads to the target, because applications then use that
    /// collection.
    pub fn refuse_already_switched_alias(&self) -> Result<()> {
        if let Some(alias) = &self.request.switch_alias
            && self.target.is_alias_already_switched()
        {
            return Err(alias_in_use_error(alias, &self.request.name));
        }
        Ok(())
    }

    /// Builds the comparison of `tenants` of the source with the existing target, whose schema is `found`.
    pub(super) fn build_comparison(
        &self,
        session: &Session,
        found: &Definition,
        tenants: &[Tenant],
    ) -> Result<Comparison> {
        let comparison = Comparison::new(
            session,
            &self.request,
            self.seen.live.clone(),
            &self.ends.target,
            found,
            tenants,
            self.target.renames.clone(),
        )?;
        Ok(comparison.with_tenant_sizes_of(&self.seen))
    }

    /// The active tenants that the job may write in the target.
    pub async fn active_target_tenants(
        &self,
        session: &Session,
        found: &Definition,
    ) -> Result<Vec<Tenant>> {
        let mut tenants = self
            .target
            .existing_collection_handle(session, found)
            .fetch_active_tenants()
            .await?;
        if self.request.merge
            && let Some(own) = self.request.single_target_tenant()
        {
            tenants.retain(|tenant| *tenant == own);
        }
        Ok(tenants)
    }

    fn warn_if_aliasing_partial_copy(&self, session: &Session) {
        let CopyOptions {
            subset,
            collection,
            switch_alias,
            skip_vectors,
            skip_references,
            ..
        } = &self.request;
        let is_selected = subset.selects_objects()
            || !subset.properties.is_empty()
            || self.seen.chosen.len() < self.seen.tenants.len();
        let parts = [
            (is_selected, "what is not selected"),
            (*skip_vectors, "the vectors"),
            (*skip_references, "the references"),
        ];
        let left_out = parts.into_iter().filter(|(is_left_out, _)| *is_left_out);
        let left_out: Vec<&str> = left_out.map(|(_, part)| part).collect();
        if let Some(alias) = switch_alias.as_ref()
            && !left_out.is_empty()
        {
            let left_out = left_out.join(", ");
            session.warn(&format!("only a part of `{collection}` is copied; applications that use `{alias}` will not see the rest: {left_out}"));
        }
    }

    /// Fails if the target is one of the job's sources, reached under another address. The copy would overwrite new
    /// writes with what it has read before.
    async fn refuse_source_as_target(
        &self,
        session: &Session,
        group: &[CollectionPlan],
    ) -> Result<()> {
        let name = &self.request.name;
        let Ends { source, target, .. } = &self.ends;
        let Some(namesake) = group.iter().find(|it| it.request.collection == *name) else {
            return Ok(());
        };
        let marks = namesake.seen.collect_identity_marks().await?;
        let policy = session.context().policy;
        let same = identity::identify_collection(&policy, target, name, &marks).await?;
        if !same.is_proven() || identity::are_different_clusters(&policy, source, target).await? {
            return Ok(());
        }
        let one = source.address();
        let two = target.address();
        Err(Error::new(
            Kind::Usage,
            format!("source and target are the same collection: `{name}` at {one} and at {two}"),
        )
        .with_nothing_written()
        .with_hint("check both addresses; if one server is a physical copy of the other, use `col backup` and `col restore --merge`"))
    }

    /// Fails if a copied tenant refers to a new collection of the job in which the same tenant is skipped as inactive.
    /// References stay within their tenant, so the server would refuse them.
    fn refuse_references_to_skipped_tenants(&self, group: &[CollectionPlan]) -> Result<()> {
        let references = self.target.fitted.definition.references()?;
        let is_referenced = |other: &&CollectionPlan| {
            references
                .iter()
                .any(|it| it.targets().contains(&other.request.name))
        };
        let is_copied =
            |name: &&String| self.seen.chosen.binary_search(&Tenant::named(name)).is_ok();
        let created = group
            .iter()
            .filter(|it| it.target.schema_to_merge_into().is_none());
        for other in created.filter(is_referenced) {
            if let Some(tenant) = other.seen.skipped.iter().find(is_copied) {
                let from = &self.request.collection;
                let to = &other.request.collection;
                return Err(incompatible_error(
                    format!(
                        "`{from}` refers to `{to}`, whose inactive tenant `{tenant}` would be left out"
                    ),
                    "pass --activate-tenants instead of --skip-inactive, or select other tenants with --tenant",
                ));
            }
        }
        Ok(())
    }

    /// Fails if the target would have tenants and the copied objects have none, or the reverse.
    fn check_multi_tenancy_matches(&self) -> Result<()> {
        let source = &self.request.collection;
        let name = &self.request.name;
        let objects_have_tenants = match &self.request.moved {
            Some(moved) => moved.to != Tenant::NONE,
            None => self.ends.found.definition.has_tenants()?,
        };
        let (message, hint) = match (
            self.target.fitted.definition.has_tenants()?,
            objects_have_tenants,
        ) {
            (true, false) => (
                format!("`{name}` would have tenants, but the objects of `{source}` have none"),
                "name their tenant with --tenant-for-all",
            ),
            (false, true) => (
                format!("`{name}` would have no tenants, but the objects of `{source}` need them"),
                "remove `multiTenancyConfig` from the patch",
            ),
            _ => return Ok(()),
        };
        Err(incompatible_error(message, hint))
    }

    /// Fails if the servers or the API keys do not allow this copy, or if the user has not confirmed the cost of
    /// computing vectors.
    pub async fn run_checks_before_copy(
        &self,
        session: &Session,
        group: &[CollectionPlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let request = &self.request;
        let Ends { source, target, .. } = &self.ends;
        self.check_block_time_limit()?;
        self.warn_if_aliasing_partial_copy(session);
        identity::warn_of_unfinished_writers(session, source, &request.collection).await?;
        self.check_multi_tenancy_matches()?;

        for (client, name) in [(source, &request.collection), (target, &request.name)] {
            session
                .server_handle(client)
                .check_reads_objects(name)
                .await?;
        }
        let block = request
            .block_writes
            .map(|_| StepNeedingPermission::BlockWrites);
        permissions::check_api_key_permissions(
            session,
            source,
            request.collection.as_str(),
            &[block],
        )
        .await?;
        let added = Vec::from_iter(request.tenant_for_all.clone());
        let tenants = request
            .moved_source_tenant()
            .map_or(&request.tenants, |_| &added);
        let follows = block.is_some() || request.catch_up || request.sync.is_some();
        if !earlier.is_some_and(Earlier::will_be_resumed) {
            self.refuse_vectors_of_other_model(follows)?;
        }
        self.target
            .check_server_and_permissions(session, tenants, true, follows)
            .await?;

        self.refuse_references_to_skipped_tenants(group)?;
        if request.sync.is_some() && !self.is_standby {
            record::warn_if_source_was_standby(session, request, [source, target])?;
        }
        if request.merge || request.adopts {
            self.refuse_source_as_target(session, group).await?;
        }

        if follows || !earlier.is_some_and(Earlier::will_be_resumed) {
            let active = self.seen.counts.iter().map(|(tenant, _)| tenant.clone());
            let keys = self
                .seen
                .live
                .new_object_source(Fields::Keys, active)
                .only(self.selection.clone());
            let keys = (!follows).then(|| keys.with_tenant_renamed(request.moved.clone()));
            Box::pin(self.target.check_merge_keeps_unselected_properties(
                session,
                keys,
                &BTreeMap::new(),
                self.selection.left_out.clone(),
            ))
            .await?;
        }

        if earlier.is_none() {
            self.refuse_already_switched_alias()?;
            refuse_unconfirmed_vectorization(self.describe_unconfirmed_vector_cost()?)?;
        }
        Ok(())
    }
}

/// Derives the schema of the target from that of the source, with the new name and the user's changes.
pub(super) fn derive_wanted_schema(
    request: &CopyOptions,
    source: &Definition,
    renames: &Renames,
) -> Result<WantedSchema> {
    let reshape = &request.reshape;
    let mut definition = with_names(source, renames)?;
    // A patch with a list of properties replaces the selected ones, so the selection comes first. A patch by name may
    // concern any property, so the selection comes after it.
    let is_by_name = !reshape.property_patches().is_empty();
    if !is_by_name {
        definition = request.subset.schema_with_selected_properties(definition)?;
    }
    if request.tenant_for_all.is_some() {
        definition = with_multi_tenancy_enabled(definition)?;
    }
    let mut wanted = reshape.derive_target_schema(&definition, &request.name, renames)?;
    if is_by_name {
        wanted.definition =
            reshape.keep_selected_properties(&request.subset, source, wanted.definition)?;
    }
    reshape.complete_and_validate_schema(source, &mut wanted)?;
    if request.skip_references {
        wanted.definition = without_references(&wanted.definition)?;
    }
    Ok(wanted)
}
