//! Gathers the schema, tenants, aliases and object count of one end of a comparison, before its objects are read.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use crate::archive::{Archive, SKIPPED_TENANT_STATUS};
use crate::compare::diff::end::{EndContent, InspectedEnd, Live};
use crate::error::{Kind, Result};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{IdentityMarks, read_witnesses_across_tenants};
use crate::live::lookup::{self, LiveCollection};
use crate::model::{CollectionName, Tenant};
use crate::pipe::Selection;
use crate::session::Session;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// A collection without tenants and replicas that a job has just inspected.
pub(crate) struct InspectedCollection {
    pub handle: CollectionHandle,
    pub found: LiveCollection,
    pub marks: IdentityMarks,
    pub count: u64,
}

impl InspectedEnd {
    /// Builds an end from the header and the tenants of an archive, without reading its objects.
    pub fn from_archive(archive: Archive) -> Self {
        let header = archive.header();
        let state = |tenant: &crate::archive::TenantState| {
            // Versions of the server use different words for the same state, so their meaning is compared.
            let status: Option<TenantStatus> =
                serde_json::from_value(tenant.status.clone().into()).ok();
            let status =
                status.or((tenant.status == SKIPPED_TENANT_STATUS).then_some(TenantStatus::Cold));
            let status = status.map_or_else(|| tenant.status.clone().into(), status_name);
            (Tenant::named(&tenant.name), status)
        };
        let is_ours = archive.is_ours();
        InspectedEnd {
            title: format!("`{}`", archive.path().display()),
            definition: header.definition.clone(),
            version: header.weaviate_version.clone(),
            tenants: is_ours.then(|| archive.tenants().iter().map(state).collect()),
            hides_tenants: false,
            aliases: is_ours.then(|| archive.aliases().iter().cloned().collect()),
            total: Some(archive.object_count()),
            only: Selection::default(),
            holds: EndContent::Archived(archive),
        }
    }

    /// Builds an end from a collection that a job has just inspected, without a request. It has no aliases, so it
    /// serves only to compare objects.
    pub fn from_inspected_collection(source: InspectedCollection) -> Self {
        let client = source.handle.client.clone();
        let name = source.handle.name.clone();
        InspectedEnd {
            title: format!("`{name}` at {}", client.address()),
            definition: source.found.definition,
            version: source.found.version,
            tenants: Some(Default::default()),
            hides_tenants: false,
            aliases: None,
            total: Some(source.count),
            only: Selection::default(),
            holds: EndContent::Live(Box::new(Live {
                client,
                name,
                marks: source.marks,
                tenants: vec![Tenant::NONE],
                inactive: Vec::new(),
                to_activate: None,
                presence: None,
                moved: None,
                conversion: None,
                is_converted: false,
                handle: source.handle,
                counted: OnceLock::new(),
                known_count: Some(source.count),
            })),
        }
    }
}

pub(super) async fn inspect_collection(
    session: &Session,
    client: Arc<Client>,
    name: &CollectionName,
) -> Result<InspectedEnd> {
    let found = lookup::find_collection_and_connect_grpc(session, &client, name).await?;
    let now = lookup::wait_for_shard_names(session, &client, name, &found.definition).await?;

    let states = if found.definition.has_tenants()? {
        Some(session.server_handle(&client).tenants(name).await?)
    } else {
        None
    };
    let hides_tenants = states.is_some() && may_have_hidden_tenants(session, &client, name).await?;
    let total = match &states {
        None => Some(
            session
                .server_handle(&client)
                .count(name, &Tenant::NONE)
                .await?,
        ),
        Some(_) => None,
    };
    lookup::warn_if_counting_by_listing(session, &client);

    let aliases = match session.server_handle(&client).aliases(name).await {
        Ok(aliases) => {
            let sees = session.server_handle(&client).sees_aliases(name).await?;
            sees.then(|| aliases.into_iter().collect())
        }
        // The key may have no permission to list aliases, and older servers have none.
        Err(error) if error.kind() == Kind::Unauthorised => None,
        Err(error) => return Err(error),
    };

    let (active, inactive) = split_active_from_inactive(states.as_deref());
    lookup::check_grpc_server_via_tenants(session, &client, name, &active).await?;

    let handle = CollectionHandle::new(session, &client, name, &found.definition);
    let mut marks = IdentityMarks::from_shard_names(now.shards);
    if marks.relies_on_witnesses() {
        marks.add_witnesses(read_witnesses_across_tenants(&handle, &active).await?);
    }

    Ok(InspectedEnd {
        title: format!("`{name}` at {}", client.address()),
        definition: found.definition,
        version: found.version,
        tenants: Some(states.iter().flatten().map(name_and_status).collect()),
        hides_tenants,
        aliases,
        total,
        only: Selection::default(),
        holds: EndContent::Live(Box::new(Live {
            client,
            name: name.clone(),
            marks,
            tenants: active,
            inactive,
            to_activate: None,
            presence: None,
            moved: None,
            conversion: None,
            is_converted: false,
            handle,
            counted: OnceLock::new(),
            known_count: None,
        })),
    })
}

async fn may_have_hidden_tenants(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<bool> {
    match lookup::check_all_tenants_visible(session, client, name, &[]).await {
        Ok(()) => Ok(false),
        Err(error) if error.kind() == Kind::Unauthorised => Ok(true),
        Err(error) => Err(error),
    }
}

fn split_active_from_inactive(states: Option<&[TenantState]>) -> (Vec<Tenant>, Vec<String>) {
    let Some(states) = states else {
        return (vec![Tenant::NONE], Vec::new());
    };
    let (active, inactive): (Vec<&TenantState>, Vec<&TenantState>) = states
        .iter()
        .partition(|tenant| tenant.status == TenantStatus::Hot);
    (
        active
            .iter()
            .map(|tenant| Tenant::named(&tenant.name))
            .collect(),
        inactive.iter().map(|tenant| tenant.name.clone()).collect(),
    )
}

/// Returns a tenant's name with the server's word for its state.
fn name_and_status(tenant: &TenantState) -> (Tenant, Cow<'static, str>) {
    (Tenant::named(&tenant.name), status_name(tenant.status))
}

/// Returns the server's word for a tenant's state. It allocates no string for the two usual states.
fn status_name(status: TenantStatus) -> Cow<'static, str> {
    match status {
        TenantStatus::Hot => "HOT".into(),
        TenantStatus::Cold => "COLD".into(),
        _ => String::from(serde_json::json!(status).as_str().unwrap_or_default()).into(),
    }
}
