//! Plans a clear: inspects the collection and chooses a method. Changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::clear::archived_copy::ArchivedCopy;
use crate::commands::clear::collection_identity::identify_cleared_collection;
use crate::commands::clear::method::{choose_method, usage_error};
use crate::commands::clear::recreate::{self, UndoOutcome};
use crate::commands::clear::selected_count::{CountedSelection, sum_object_counts};
use crate::commands::clear::{ClearInactive, ClearMethod, ClearOptions};
use crate::count::{counted, grouped};
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{
    IdentityMarks, IsSameCollection, read_first_witnesses, user_vouches_at_job_address,
};
use crate::live::lookup::{self, LiveCollection};
use crate::live::obligations::definition::{self, SavedSchema};
use crate::live::permissions::{self, StepNeedingPermission};
use crate::live::source;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::model::{Filter, Tenant};
use crate::pipe::Sink;
use crate::recorded::notes::DELETE_UNTIL;
use crate::session::estimate::{self, RequestCost};
use crate::session::{Session, advise_cancelling_first};
use crate::weaviate::{
    Client, Collection, CollectionEraser, CollectionSource, TenantState, TenantStatus,
};

/// The plan for clearing one collection: the chosen method, the tenants and objects to delete, and what identifies the
/// collection.
pub struct ClearPlan {
    /// The plan as the user sees it.
    pub plan: Plan,
    /// True if this attempt continues an unfinished job that the user has already confirmed.
    pub is_resumed: bool,
    /// What undoing an unfinished job has done to the collection since this plan was made; `None` if no job was undone.
    pub(super) undone: Option<UndoOutcome>,
    /// The archive of `--backup-to`, once it is made.
    pub(super) archived: Option<ArchivedCopy>,
    pub(super) found: LiveCollection,
    pub(super) method: ClearMethod,
    pub(super) tenants: Vec<TenantState>,
    /// Inactive tenants that are activated to delete their objects by id.
    pub(super) to_activate: BTreeSet<Tenant>,
    /// True if the clear deletes the objects of inactive tenants and keeps those tenants. A backup that skips inactive
    /// tenants does not notice such a deletion.
    pub(super) clears_inactive_tenants: bool,
    pub(super) counts: Vec<(Tenant, u64)>,
    pub(super) client: Arc<Client>,
    /// The shard names and witnesses that identify the collection.
    pub(super) marks: IdentityMarks,
    pub(super) live: CollectionHandle,
    /// The server's time before anything was counted, in Unix milliseconds; `None` if the server does not report its
    /// time.
    pub(super) server_time: Option<i64>,
    /// The selection of the objects to delete, with their number.
    pub(super) selected: CountedSelection,
}

impl ClearPlan {
    /// True if objects that are written after the plan do not matter: they are kept, deleted as well, or archived first.
    pub(super) fn tolerates_new_objects(&self, request: &ClearOptions) -> bool {
        let is_by_id = self.method == ClearMethod::ById && !request.delete_schema;
        request.with_new || request.block_writes || is_by_id && self.server_time.is_some()
    }

    /// Returns a source that lists the ids of the objects to delete in the active tenants.
    pub(super) fn deletion_id_source(&self, request: &ClearOptions) -> Result<CollectionSource> {
        let chosen = active_selected_tenants(request, &self.found, &self.tenants)?;
        let source = self.live.new_object_source(Fields::Keys, chosen);
        Ok(source.only(self.selected.selection.clone()))
    }

    /// Returns the number of objects that the clear will delete in the active tenants.
    pub(super) fn objects_to_delete_count(&self) -> u64 {
        self.selected
            .count
            .unwrap_or_else(|| sum_object_counts(&self.counts))
    }

    /// True if this plan deletes nothing beyond the plan that the user was `shown`: it has the same tenants, and no
    /// more objects unless new ones are allowed.
    pub(super) fn stays_within_shown_plan(
        &self,
        shown: &ClearPlan,
        request: &ClearOptions,
    ) -> bool {
        let is_more = self.objects_to_delete_count() > shown.objects_to_delete_count();
        // A tenant that an unfinished job has activated is inactive again after the job was undone.
        let is_as_shown = |(now, shown): (&TenantState, &TenantState)| {
            now == shown || now.name == shown.name && now.status == TenantStatus::Cold
        };
        let has_same_tenants = self.tenants.len() == shown.tenants.len()
            && self.tenants.iter().zip(&shown.tenants).all(is_as_shown);
        has_same_tenants && (!is_more || self.tolerates_new_objects(request))
    }
}

/// Inspects the collection, chooses the method and checks the permissions, and returns the plan of the clear. It
/// changes nothing.
pub(in crate::commands) async fn plan_clear(
    session: &Session,
    client: &Arc<Client>,
    request: &ClearOptions,
    earlier: Option<&Earlier>,
) -> Result<ClearPlan> {
    // An unfinished job can only continue with the filter that it has.
    if let Some(filter) = &request.subset.filter
        && !earlier.is_some_and(Earlier::will_be_resumed)
    {
        Filter::refuse_control_escapes(filter).map_err(|error| error.within("--where"))?;
    }

    let client = client.clone();
    let found = match saved_schema_of_deleted_collection(session, request, &client, earlier).await?
    {
        Some(found) => found,
        None => lookup::connect_and_find_collection(session, &client, &request.collection).await?,
    };
    let policy = session.context().policy;
    let name = &request.collection;
    let server_time = session.server_handle(&client).server_time().await?;

    let tenants = list_tenants(session, &client, request, &found).await?;
    let inactive = inactive_tenant_names(request, &tenants)?;

    let (method, why) = choose_method(request, &inactive)?;
    if found.is_there {
        let checked = check_inactive_and_offloaded_tenants(request, &tenants, &inactive, method);
        checked.map_err(|error| match earlier.filter(|it| it.will_be_resumed()) {
            Some(earlier) => advise_cancelling_first(error, &earlier.state),
            None => error,
        })?;
    }
    check_permissions(session, &client, request, method, &found, &tenants).await?;

    let to_activate: BTreeSet<Tenant> = match (method, request.inactive) {
        (ClearMethod::ById, ClearInactive::Activate) if !request.delete_schema => {
            inactive.iter().map(|name| Tenant::named(name)).collect()
        }
        _ => BTreeSet::new(),
    };

    let (shards, counts) = if found.is_there {
        (
            lookup::wait_for_shard_names(session, &client, name, &found.definition)
                .await?
                .shards,
            count_objects_per_tenant(session, &client, request, &found, &tenants).await?,
        )
    } else {
        (Vec::new(), Vec::new())
    };
    let live = CollectionHandle::new(session, &client, name, &found.definition);
    let selected = CountedSelection::by_counting_matches(
        session,
        request,
        &live,
        &found,
        &counts,
        server_time,
    )
    .await?;
    let count = selected.count.unwrap_or_else(|| sum_object_counts(&counts));

    let first = active_selected_tenants(request, &found, &tenants)?
        .into_iter()
        .next();
    if found.is_there
        && matches!(method, ClearMethod::ById)
        && let Some(tenant) = first
    {
        lookup::check_grpc_is_same_server(session, &client, name, &tenant).await?;
    }

    let mut plan = build_displayed_plan(
        request,
        &live,
        &found,
        &tenants,
        &inactive,
        sum_object_counts(&counts),
        selected.count,
    );
    add_method_to_plan(&mut plan, request, method, why, tenants.len() as u64);
    lookup::add_referring_collections(session, &client, name, &mut plan).await?;
    if request.delete_schema && found.is_there {
        let fate = "will lead to no collection";
        source::add_aliases_to_plan(session, &client, name, fate, &mut plan).await?;
    }

    if session.is_dry_run {
        if is_size_unknown(request, &tenants, count) {
            estimate::add_unknown_size_line(&mut plan);
        } else {
            let chosen = active_selected_tenants(request, &found, &tenants)?;
            add_dry_run_estimates(session, request, &live, method, &chosen, count, &mut plan).await;
        }
    }

    let mut marks = IdentityMarks::from_shard_names(shards);
    if selected.count.is_some() && marks.relies_on_witnesses() {
        marks.add_witnesses(selected.first.iter().cloned());
    } else if found.is_there && marks.relies_on_witnesses() {
        let chosen = active_selected_tenants(request, &found, &tenants)?;
        let source = live.new_object_source(Fields::Keys, chosen);
        marks.add_witnesses(read_first_witnesses(&policy, &source).await?);
    }

    let mut plan = ClearPlan {
        plan,
        is_resumed: false,
        undone: None,
        archived: None,
        found,
        method,
        tenants,
        to_activate,
        clears_inactive_tenants: !inactive.is_empty()
            && request.inactive != ClearInactive::Skip
            && !request.delete_schema,
        counts,
        client,
        marks,
        live,
        server_time,
        selected,
    };
    if let Some(earlier) = earlier.filter(|it| it.will_be_resumed()) {
        plan.is_resumed = is_already_confirmed(session, request, earlier, &plan).await?;
    }
    Ok(plan)
}

/// Lists all tenants of the collection; none if it has no tenants or no longer exists. Fails if the clear is to cover
/// all tenants and the API key may not see them all.
async fn list_tenants(
    session: &Session,
    client: &Client,
    request: &ClearOptions,
    found: &LiveCollection,
) -> Result<Vec<TenantState>> {
    if !found.definition.has_tenants()? {
        return Ok(Vec::new());
    }
    let name = &request.collection;
    lookup::check_all_tenants_visible(session, client, name, &request.tenants).await?;
    let list = session.server_handle(client).tenants(name);
    list.await.or_else(empty_on_permanent_error)
}

/// Fails if the API key lacks a permission that a clear with this `method` needs.
async fn check_permissions(
    session: &Session,
    client: &Client,
    request: &ClearOptions,
    method: ClearMethod,
    found: &LiveCollection,
    tenants: &[TenantState],
) -> Result<()> {
    let is_by_id = method == ClearMethod::ById && !request.delete_schema;
    let recreates = !is_by_id && !request.delete_schema;
    let steps = [
        is_by_id.then_some(StepNeedingPermission::DeleteObjects),
        (!is_by_id && found.is_there).then_some(StepNeedingPermission::DeleteCollection),
        recreates.then_some(StepNeedingPermission::CreateCollection),
        (recreates && !tenants.is_empty()).then_some(StepNeedingPermission::CreateTenants),
        request
            .block_writes
            .then_some(StepNeedingPermission::BlockWrites),
    ];
    permissions::check_api_key_permissions(session, client, request.collection.as_str(), &steps)
        .await
}

/// The estimated milliseconds that each tenant adds to the re-creation of a collection. A 1.40 server needs 5.6 s of
/// CPU time for 1,000 tenants.
const DOWNTIME_OF_TENANT_MS: u64 = 5;

/// Builds the part of the displayed plan that says what a clear deletes. [`add_method_to_plan`] adds how.
fn build_displayed_plan(
    request: &ClearOptions,
    live: &CollectionHandle,
    found: &LiveCollection,
    tenants: &[TenantState],
    inactive: &[String],
    all_objects: u64,
    selected_objects: Option<u64>,
) -> Plan {
    let name = &request.collection;
    let verb = if request.is_removal {
        "delete"
    } else {
        "clear"
    };
    let mut plan = Plan::new(format!("{verb} collection `{name}`"));
    let exists = if found.is_there {
        "yes"
    } else {
        "no: an earlier attempt deleted it, and this command re-creates it"
    };
    plan.typed("exists", exists, found.is_there)
        .server(live.client.address(), &found.version);

    // The JSON member keeps its released words.
    let (words, member) = if request.delete_schema {
        ("objects and schema", "objects and definition")
    } else {
        (
            "objects only; the schema is kept",
            "objects only; the definition is kept",
        )
    };
    plan.typed("type", words, member);

    let uncounted = if request.inactive == ClearInactive::Skip {
        0
    } else {
        inactive.len()
    };
    request
        .subset
        .add_count_to_plan(&mut plan, all_objects, selected_objects, uncounted);
    lookup::add_schema_summary(&mut plan, &found.definition);
    plan.typed(
        "tenants",
        if tenants.is_empty() {
            "none".to_owned()
        } else {
            grouped(tenants.len() as u64)
        },
        tenants.len(),
    )
    .field("protocol", live.choose_read_plan(Fields::Keys));

    plan.member("deletes_collection", request.delete_schema);
    if let Some(folder) = &request.backup_to {
        plan.field("backup to", folder.display());
    }
    if request.block_writes {
        plan.words("writes refused", "until the collection is deleted");
    }

    if !inactive.is_empty() {
        let fate = match (request.inactive, request.delete_schema) {
            (ClearInactive::Activate, _) => "activated to count their objects first",
            (ClearInactive::Skip, _) => "not counted and not cleared",
            (_, true) => "deleted without counting their objects",
            (_, false) => "cleared without counting their objects",
        };
        let count = inactive.len() as u64;
        let words = format!("{}, {fate}", grouped(count));
        plan.typed("inactive tenants", words, count);
    }
    plan
}

/// Adds to the displayed plan the `method` of the clear, `why` it was chosen, and what it means for other writers.
fn add_method_to_plan(
    plan: &mut Plan,
    request: &ClearOptions,
    method: ClearMethod,
    why: &str,
    tenant_count: u64,
) {
    plan.field(
        "method",
        if request.delete_schema {
            "delete the collection"
        } else {
            method.name()
        },
    )
    .field("reason", why);
    if request.with_new {
        plan.field(
            "new objects",
            if request.delete_schema {
                "also deleted, if written before the collection is deleted"
            } else {
                "also deleted, if written before the collection is re-created"
            },
        );
    }
    if method == ClearMethod::Recreate && !request.delete_schema {
        let tenths = 2 + tenant_count * DOWNTIME_OF_TENANT_MS / 100;
        let seconds = tenths as f64 / 10.0;
        let words = format!("about {seconds} s, while the collection is re-created");
        plan.words("downtime", words)
            .member("downtime_seconds_estimate", seconds);
    }
}

/// True if no object was counted, but the clear covers inactive tenants, whose objects the server does not count.
fn is_size_unknown(request: &ClearOptions, tenants: &[TenantState], count: u64) -> bool {
    let is_inactive = |it: &TenantState| it.status != TenantStatus::Hot;
    count == 0 && request.inactive != ClearInactive::Skip && tenants.iter().any(is_inactive)
}

/// Adds to the plan of a dry run the estimated size of the objects to delete, and the estimated duration of the clear.
async fn add_dry_run_estimates(
    session: &Session,
    request: &ClearOptions,
    live: &CollectionHandle,
    method: ClearMethod,
    chosen: &[Tenant],
    count: u64,
    plan: &mut Plan,
) {
    let some = chosen.iter().take(estimate::SAMPLED_TENANTS).cloned();
    let source = live.new_object_source(Fields::All, some);
    let is_by_id = method == ClearMethod::ById && !request.delete_schema;
    // By id, each page takes two requests: list and delete. Tenants are counted before and after.
    let cost = RequestCost {
        per_page: if is_by_id { 2 } else { 0 },
        most_in_page: CollectionEraser::MAX_PAGE_OBJECTS,
        per_tenant: 2,
    };
    estimate::add_estimates_to_plan(
        session,
        plan,
        &source,
        estimate::UNCOMPRESSED_JSON,
        count,
        chosen.len() as u64,
        cost,
    )
    .await;
}

/// Turns a permanent `error` into an empty list of tenants. A transient error is returned, so that it can be retried.
fn empty_on_permanent_error(error: Error) -> Result<Vec<TenantState>> {
    if error.is_transient() {
        Err(error)
    } else {
        Ok(Vec::new())
    }
}

/// Returns the recorded schema of a collection that an interrupted clear has deleted and not yet re-created; `None` in
/// every other case.
async fn saved_schema_of_deleted_collection(
    session: &Session,
    request: &ClearOptions,
    client: &Client,
    earlier: Option<&Earlier>,
) -> Result<Option<LiveCollection>> {
    let version = if request.is_removal {
        lookup::connect_and_check_version(session, client).await?
    } else {
        lookup::connect_rest_and_grpc(session, client).await?
    };
    if !matches!(
        session
            .server_handle(client)
            .collection(&request.collection)
            .await?,
        Collection::Missing
    ) {
        return Ok(None);
    }
    let Some(Earlier { folder, .. }) = earlier else {
        return Ok(None);
    };
    let is_ours = request.delete_schema || recreate::must_recreate_collection(folder)?;
    if !is_ours {
        return Ok(None);
    }
    let Some(kept) = SavedSchema::read(folder)? else {
        return Ok(None);
    };
    Ok(Some(LiveCollection {
        version,
        definition: kept.definition,
        is_there: false,
    }))
}

/// The names of the selected tenants that are inactive.
fn inactive_tenant_names(request: &ClearOptions, tenants: &[TenantState]) -> Result<Vec<String>> {
    let chosen = selected_tenant_names(request, tenants)?;
    let cold = tenants
        .iter()
        .filter(|tenant| tenant.status == TenantStatus::Cold && chosen.contains(&tenant.name));
    Ok(cold.map(|tenant| tenant.name.clone()).collect())
}

fn selected_tenant_names(
    request: &ClearOptions,
    tenants: &[TenantState],
) -> Result<BTreeSet<String>> {
    let names = tenants.iter().map(|tenant| tenant.name.as_str());
    if request.tenants.is_empty() {
        Ok(names.map(str::to_owned).collect())
    } else {
        lookup::tenants_matching_patterns(&request.tenants, names, request.collection.as_str())
    }
}

fn check_inactive_and_offloaded_tenants(
    request: &ClearOptions,
    tenants: &[TenantState],
    inactive: &[String],
    method: ClearMethod,
) -> Result<()> {
    let name = &request.collection;
    let count = inactive.len() as u64;
    let uncounted = if method == ClearMethod::ById || request.backup_to.is_some() {
        ""
    } else {
        "--with-inactive to clear them without counting, "
    };
    let are_too_many = method == ClearMethod::ById && inactive.len() > TENANTS_PER_WINDOW;
    let in_groups = format!(
        "with --tenant; `elysiactl help -k clear#many-inactive-tenants` has a command that clears all, {TENANTS_PER_WINDOW} at a time"
    );
    let advice = if request.block_writes {
        "activate the inactive tenants on the server first, because --block-writes needs all of them active".to_owned()
    } else if are_too_many {
        format!(
            "pass --skip-inactive to keep them, or --activate-tenants for at most {TENANTS_PER_WINDOW} that you select {in_groups}"
        )
    } else {
        format!(
            "pass --activate-tenants to count them first, --skip-inactive to keep them, {uncounted}or select others with --tenant"
        )
    };

    match (inactive.first(), request.inactive) {
        (Some(first), ClearInactive::Refuse) => return Err(Error::new(
            Kind::TargetRefused,
            format!(
                "`{name}` has {}, such as `{first}`; objects in inactive tenants cannot be counted",
                counted(count, "inactive tenant")
            ),
        )
        .with_nothing_deleted()
        .with_hint(advice)),
        (Some(_), ClearInactive::Delete) if method == ClearMethod::ById => {
            return Err(usage_error(
                "objects of inactive tenants cannot be deleted by id",
                "pass --activate-tenants or --skip-inactive",
            ));
        }
        (Some(_), ClearInactive::Activate) if are_too_many => {
            return Err(usage_error(
                &format!(
                    "{} inactive tenants are too many to delete by id; at most {TENANTS_PER_WINDOW} are activated at the same time",
                    grouped(count)
                ),
                &format!("select fewer {in_groups}"),
            ));
        }
        (Some(_), ClearInactive::Skip)
            if method == ClearMethod::Recreate || request.delete_schema =>
        {
            return Err(usage_error(
                "inactive tenants cannot be kept when the collection is re-created",
                if request.delete_schema {
                    "to keep them, leave --delete-schema out, and pass --method by-id"
                } else {
                    "to keep them, pass --method by-id"
                },
            ));
        }
        _ => {}
    }

    if method == ClearMethod::Recreate && !request.delete_schema {
        recreate::refuse_offloaded_tenants(name, tenants)
    } else {
        refuse_selected_offloaded_tenants(request, tenants)
    }
}

/// Refuses an offloaded tenant that was selected by name: its objects cannot be deleted.
fn refuse_selected_offloaded_tenants(
    request: &ClearOptions,
    tenants: &[TenantState],
) -> Result<()> {
    if request.tenants.is_empty() {
        return Ok(());
    }
    let chosen = selected_tenant_names(request, tenants)?;
    let is_away = |tenant: &&TenantState| {
        let is_near = matches!(tenant.status, TenantStatus::Hot | TenantStatus::Cold);
        !is_near && chosen.contains(&tenant.name)
    };
    match tenants.iter().find(is_away) {
        None => Ok(()),
        Some(tenant) => Err(Error::new(
            Kind::TargetRefused,
            format!(
                "tenant `{}` of `{}` is offloaded; its objects cannot be deleted by id",
                tenant.name, request.collection
            ),
        )
        .with_hint("activate it first, or select others with --tenant")),
    }
}

/// Counts the objects in each active tenant that the clear empties.
async fn count_objects_per_tenant(
    session: &Session,
    client: &Client,
    request: &ClearOptions,
    found: &LiveCollection,
    tenants: &[TenantState],
) -> Result<Vec<(Tenant, u64)>> {
    let tenants = active_selected_tenants(request, found, tenants)?;
    let counts = session
        .server_handle(client)
        .counts_of(&request.collection, &tenants)
        .await?;
    lookup::warn_if_counting_by_listing(session, client);
    Ok(tenants.into_iter().zip(counts).collect())
}

/// The active tenants to clear; [`Tenant::NONE`] for a collection without tenants.
pub(super) fn active_selected_tenants(
    request: &ClearOptions,
    found: &LiveCollection,
    tenants: &[TenantState],
) -> Result<Vec<Tenant>> {
    if !found.definition.has_tenants()? {
        return Ok(vec![Tenant::NONE]);
    }
    let names = selected_tenant_names(request, tenants)?;
    let chosen = tenants.iter().filter(|tenant| names.contains(&tenant.name));
    let chosen: Vec<TenantState> = chosen.cloned().collect();
    Ok(definition::active_tenants_among(&chosen))
}

/// True if the user's confirmation of the unfinished job still covers this plan, so that the user need not be asked
/// again.
async fn is_already_confirmed(
    session: &Session,
    request: &ClearOptions,
    earlier: &Earlier,
    plan: &ClearPlan,
) -> Result<bool> {
    let (folder, state) = earlier.folder_and_state();
    let ClearPlan {
        client,
        found,
        method,
        ..
    } = plan;
    if !found.is_there {
        return Ok(true);
    }
    let same = identify_cleared_collection(session, request, client, folder, state).await?;
    // The job may already have re-created the collection, unless it is certain that nothing was deleted.
    if recreate::may_have_deleted_collection(folder)? && !same.is_proven() {
        return Ok(true);
    }
    // The user confirmed fewer objects than there are now. A deletion by id keeps the new ones.
    let is_by_id = *method == ClearMethod::ById && !request.delete_schema;
    let allows_new =
        request.with_new || request.block_writes || is_by_id && DELETE_UNTIL.is_in(state);
    if !allows_new
        && state
            .total
            .is_none_or(|agreed| plan.objects_to_delete_count() > agreed)
    {
        return Ok(false);
    }
    Ok(match same {
        IsSameCollection::Unknown(_) => {
            earlier.may_have_committed_batch()?
                || user_vouches_at_job_address(session, state, client, &same)
        }
        // A different collection is refused later.
        IsSameCollection::Yes(_) | IsSameCollection::No(_) => true,
    })
}
