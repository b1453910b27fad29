//! Inspects the source collection of a backup or a copy before anything is changed.
//!
//! The result, [`InspectedSource`], has the shard names, the tenants to read and their object counts. A job makes its
//! plan from it. Inactive tenants are not activated here, and so are not counted.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::tenants_hash;
use crate::error::{Error, Kind, Restart, Result};
use crate::event::Plan;
use crate::journal::{Note, NoteName, State};
use crate::listing::reconcile;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{IdentityMarks, read_witnesses_across_tenants};
use crate::live::lookup::{self, LiveCollection};
use crate::live::source::ReadScope;
use crate::live::source::choice::{Inactive, TenantChoice, choose_tenants};
use crate::live::tenants::presence::TenantStateTracker;
use crate::model::{CollectionName, Tenant};
use crate::pipe::Selection;
use crate::session::Session;
use crate::session::side_by_side::is_small_collection;
use crate::weaviate::{Client, Incarnation, TenantState, TenantStatus};

/// The note in a job's state that holds a hash of the names of the tenants that `--tenant` selected at the job's start.
const SELECTED_TENANTS_HASH: Note<String> = Note::new(NoteName::SELECTED_TENANTS);

/// What a backup or a copy has found in its source collection before reading it: shard names, tenants and object
/// counts.
pub(crate) struct InspectedSource {
    /// The random shard names of the source collection, which identify it.
    pub incarnation: Incarnation,
    /// Every tenant of the source collection with its state, whether or not the job reads it.
    pub tenants: Vec<TenantState>,
    /// The tenants that the job reads, including those that it must activate first.
    pub chosen: Vec<Tenant>,
    /// The inactive tenants that the job must activate in order to read them.
    pub to_activate: BTreeSet<Tenant>,
    /// The names of the inactive tenants that the job leaves out at the user's request.
    pub skipped: Vec<String>,
    /// The names of the selected tenants that are offloaded, and so cannot be read.
    pub offloaded: Vec<String>,
    /// The names of the tenants that `--tenant` selects, whatever their states; `None` without `--tenant`.
    pub selected: Option<BTreeSet<String>>,
    /// The tenants that the job reads, that are active, and that have at least one object.
    pub filled: Vec<Tenant>,
    /// The total number of objects in the active tenants that the job reads.
    pub count: u64,
    /// The number of objects in each active tenant that the job reads, sorted by tenant.
    pub counts: Vec<(Tenant, u64)>,
    /// The server's time just before the tenants were listed and counted, in Unix milliseconds; `None` if it is
    /// unknown.
    pub server_time: Option<i64>,
    /// The handle through which the job reads the source collection.
    pub live: CollectionHandle,
    /// Tracks which of the tenants to read were deactivated or deleted since this inspection.
    pub presence: Arc<TenantStateTracker>,
    /// The parts of each object that the job reads: everything, or everything but the vectors.
    pub fields: Fields,
}

impl InspectedSource {
    /// Inspects the source collection of a job: lists its tenants, chooses those to read, and counts their objects.
    /// `activated` names the tenants that an earlier attempt has activated, which count as inactive.
    pub async fn inspect(
        session: &Session,
        client: &Arc<Client>,
        found: &LiveCollection,
        reads: ReadScope<'_>,
        activated: &BTreeSet<String>,
    ) -> Result<Self> {
        InspectedSource::inspect_with_recorded_tenants(
            session, client, found, reads, activated, None,
        )
        .await
    }

    /// Inspects the source collection like [`InspectedSource::inspect`]. If `at_start` has the tenants that a resumed
    /// job recorded at its start, the job reads those and not the tenants that the server lists now.
    pub async fn inspect_with_recorded_tenants(
        session: &Session,
        client: &Arc<Client>,
        found: &LiveCollection,
        reads: ReadScope<'_>,
        activated: &BTreeSet<String>,
        at_start: Option<Vec<TenantState>>,
    ) -> Result<Self> {
        let policy = session.context().policy;
        let name = reads.collection;
        let incarnation =
            lookup::wait_for_shard_names(session, client, name, &found.definition).await?;
        // The time is read before the tenants and the counts, so that these include every older object.
        let server_time = match client.server_time_of_last_reply() {
            // The shards were listed just now, so the time of that reply is recent enough.
            Some(time) if !incarnation.shards.is_empty() => Some(time),
            _ => session.server_handle(client).server_time().await?,
        };

        let mut tenants = Vec::new();
        let is_resumed = at_start.is_some();
        if found.definition.has_tenants()? {
            lookup::check_all_tenants_visible(session, client, name, reads.tenants).await?;
            tenants = match at_start {
                Some(tenants) => tenants,
                None => session.server_handle(client).tenants(name).await?,
            };
        }
        for tenant in &mut tenants {
            // An earlier attempt has activated this tenant; its original state is inactive.
            if tenant.status == TenantStatus::Hot && activated.contains(&tenant.name) {
                tenant.status = TenantStatus::Cold;
            }
        }

        let TenantChoice {
            chosen,
            to_activate,
            skipped,
            offloaded,
            selected,
        } = choose_tenants(&tenants, found, reads)?;
        if !to_activate.is_empty() {
            lookup::check_version_allows_writes(client, &found.version)?;
        }
        let mut active: Vec<Tenant> = chosen.difference(&to_activate).cloned().collect();
        if let Some(ranges) = reads.within {
            active.retain(|tenant| ranges.iter().any(|range| range.may_contain_tenant(tenant)));
        }

        let live = CollectionHandle::new(session, client, name, &found.definition);
        let chosen = Vec::from_iter(chosen);
        let presence = TenantStateTracker::new(
            &live,
            &chosen,
            &to_activate,
            reads.inactive == Inactive::Activate,
        );

        if is_resumed {
            policy
                .run("list tenants", || {
                    presence.refresh_deactivations_and_deletions()
                })
                .await?;
        }
        let counts = policy
            .run("count objects", || {
                presence.active_tenant_object_counts(&active)
            })
            .await?;
        lookup::warn_if_counting_by_listing(session, client);

        active.retain(|tenant| presence.is_active(tenant));
        let filled = Vec::from_iter(
            counts
                .iter()
                .filter(|(_, count)| *count > 0)
                .map(|(tenant, _)| tenant.clone()),
        );
        // A tenant with objects is preferred: only objects show whether gRPC leads to the same server as REST.
        lookup::check_grpc_server_via_tenants(
            session,
            client,
            name,
            if filled.is_empty() { &active } else { &filled },
        )
        .await?;

        Ok(InspectedSource {
            incarnation,
            tenants,
            chosen,
            to_activate,
            skipped,
            filled,
            offloaded,
            selected,
            count: counts.iter().map(|(_, count)| *count).sum(),
            counts,
            server_time,
            live,
            presence,
            fields: Fields::properties_and_optional_vectors(reads.with_vectors),
        })
    }

    /// Makes the job activate only the inactive tenants in `due`. All other inactive tenants are moved to the skipped
    /// ones.
    pub fn skip_inactive_tenants_except(&mut self, due: &BTreeSet<String>) {
        let resting = self
            .to_activate
            .extract_if(.., |it| !due.contains(it.as_str()));
        let resting = BTreeSet::from_iter(resting);
        self.chosen.retain(|it| !resting.contains(it));
        self.chosen.shrink_to_fit();
        self.presence.forget_tenants(&resting);
        self.skipped.extend(resting.iter().map(Tenant::to_string));
    }

    /// True if no objects were counted but the job has inactive tenants to activate, so that all objects that it may
    /// find are in tenants that are not counted yet.
    pub fn is_size_unknown(&self) -> bool {
        self.count == 0 && !self.to_activate.is_empty()
    }

    /// True if the collection may be read beside others: it is small, and has neither replicas nor tenants that the job
    /// may activate.
    pub fn is_small(&self) -> bool {
        is_small_collection(self.count, self.tenants.len())
            && (self.tenants.is_empty() || !self.presence.may_activate)
            && self
                .live
                .definition
                .replicas()
                .is_ok_and(|count| count <= 1)
    }

    /// The tenants that the job reads and that are active, so that it need not activate them.
    pub fn active_tenants(&self) -> impl Iterator<Item = &Tenant> {
        let is_active = |tenant: &&Tenant| self.presence.is_active(tenant);
        self.chosen.iter().filter(is_active)
    }

    /// The number of objects that a tenant had when it was inspected; `None` unless it was active.
    pub fn count_in_tenant(&self, tenant: &Tenant) -> Option<u64> {
        let at = self.counts.binary_search_by_key(&tenant, |(it, _)| it);
        let (_, count) = self.counts[at.ok()?];
        Some(count)
    }

    /// Counts the objects in the job's active tenants that match `selection`, by reading them. Returns `None` if the
    /// selection does not filter objects.
    pub async fn count_matching_objects(
        &self,
        session: &Session,
        selection: &Selection,
    ) -> Result<Option<u64>> {
        if !selection.selects_objects() {
            return Ok(None);
        }
        let source = self
            .live
            .new_object_source(Fields::Properties, self.active_tenants().cloned());
        let source = source.counted(self.counts.iter().cloned());
        let policy = session.context().policy;
        let source = source.only(selection.clone());
        let count = reconcile::count_and_list_first(&policy, &source, 0);
        let (count, _) = session.stop.cuts_short(count).await?;
        Ok(Some(count))
    }

    /// Builds the marks by which the job recognises its source collection from now on: the shard names, or witnesses
    /// that are read now if the shard names cannot identify it.
    pub async fn collect_identity_marks(&self) -> Result<IdentityMarks> {
        let mut marks = IdentityMarks::from_shard_names(self.incarnation.shards.clone());
        if marks.relies_on_witnesses() {
            marks.add_witnesses(read_witnesses_across_tenants(&self.live, &self.filled).await?);
        }
        Ok(marks)
    }

    /// A hash of the names of the tenants that `--tenant` selects; empty without `--tenant`.
    pub fn selected_tenants_hash(&self) -> String {
        let names = self.selected.as_ref();
        let hash = |names: &BTreeSet<String>| tenants_hash(names.iter().map(String::as_str));
        names.map(hash).unwrap_or_default()
    }

    /// The tenants that a backup lists in its archive, which are all or those that `--tenant` selects, and the number
    /// of the collection's other tenants.
    pub fn selected_tenants_and_unselected_count(&self) -> (Vec<&TenantState>, u64) {
        let is_selected = |state: &&TenantState| {
            let selected = self.selected.as_ref();
            selected.is_none_or(|names| names.contains(&state.name))
        };
        let archived: Vec<&TenantState> = self.tenants.iter().filter(is_selected).collect();
        let others = self.tenants.len() - archived.len();
        (archived, others as u64)
    }

    /// Records in the job's state a hash of the tenants that `--tenant` selects, because a later attempt of the job
    /// must select the same tenants.
    pub fn record_tenant_selection(&self, state: &mut State) {
        if self.selected.is_some() {
            SELECTED_TENANTS_HASH.set(state, &self.selected_tenants_hash());
        }
    }

    /// Refuses to continue a job whose `--tenant` patterns now select other tenants than at its start, which are those
    /// in the archive's header.
    pub fn check_tenant_selection_unchanged(&self, state: &State) -> Result<()> {
        match SELECTED_TENANTS_HASH.of(state)? {
            Some(then) if then != self.selected_tenants_hash() => Err(Error::new(
                Kind::Mismatch,
                format!(
                    "--tenant selects other tenants of `{}` than at the start of job {}",
                    state.spec.identity.source, state.job
                ),
            )
            .with_restart_hint(Restart::pass_to("start over with the new selection"))),
            _ => Ok(()),
        }
    }
}

/// Adds the aliases of a collection to the plan that the user sees, if it has any, or the reason why they cannot be
/// listed. `fate` is the text that says what the job does with the aliases.
pub(crate) async fn add_aliases_to_plan(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    fate: &str,
    plan: &mut Plan,
) -> Result<()> {
    let (aliases, unlisted) = session.server_handle(client).visible_aliases(name).await?;
    if let Some(why) = unlisted {
        plan.words("aliases", format!("unknown: {why}"));
    } else if !aliases.is_empty() {
        plan.typed(
            "aliases",
            format!("{}: {fate}", aliases.join(", ")),
            aliases,
        );
    }
    Ok(())
}
