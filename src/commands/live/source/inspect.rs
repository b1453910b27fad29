//! Inspects the collection before anything is changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::tenants_hash;
use crate::commands::listing::reconcile;
use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::identity::{Marks, spread_witnesses};
use crate::commands::live::lookup;
use crate::commands::live::lookup::LiveCollection;
use crate::commands::live::source::Reads;
use crate::commands::live::source::choice::{Choice, Inactive, choose};
use crate::commands::live::tenants::presence::Presence;
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::journal::{Note, State};
use crate::model::{CollectionName, Tenant};
use crate::pipe::Selection;
use crate::weaviate::{Client, Incarnation, TenantState, TenantStatus};

/// A hash of the names of the selected tenants.
const SELECTED: Note<String> = Note::named("selected tenants");

/// The state of the collection before the job.
pub(crate) struct SourceState {
    pub incarnation: Incarnation,
    /// Every tenant of the collection.
    pub tenants: Vec<TenantState>,
    /// The tenants to read.
    pub chosen: Vec<Tenant>,
    /// The tenants to read that must be activated.
    pub to_activate: BTreeSet<Tenant>,
    /// Inactive tenants that are left out at the user's request.
    pub skipped: Vec<String>,
    /// Offloaded tenants, which cannot be read.
    pub offloaded: Vec<String>,
    /// The names that `--tenant` selects, whatever their states; `None` without it.
    pub selected: Option<BTreeSet<String>>,
    /// The active tenants with objects.
    pub filled: Vec<Tenant>,
    /// The number of objects in active tenants.
    pub count: u64,
    /// The number of objects in each active tenant.
    pub counts: Vec<(Tenant, u64)>,
    /// The server's time, in Unix milliseconds.
    pub server_time: Option<i64>,
    pub live: Handle,
    /// What has happened to the chosen tenants since.
    pub presence: Arc<Presence>,
    /// What the job reads of each object.
    pub fields: Fields,
}

impl SourceState {
    pub async fn look(
        session: &Session,
        client: &Arc<Client>,
        found: &LiveCollection,
        reads: Reads<'_>,
        activated: &BTreeSet<String>,
    ) -> Result<Self> {
        SourceState::look_again(session, client, found, reads, activated, None).await
    }

    /// For a job that reads the tenants that there were `at_start`, if it knows them.
    pub async fn look_again(
        session: &Session,
        client: &Arc<Client>,
        found: &LiveCollection,
        reads: Reads<'_>,
        activated: &BTreeSet<String>,
        at_start: Option<Vec<TenantState>>,
    ) -> Result<Self> {
        let policy = session.context().policy;
        let name = reads.collection;
        let incarnation = lookup::incarnation(session, client, name, &found.definition).await?;
        // Before the tenants and the counts, so that these include every older object.
        let server_time = match client.time_of_last_reply() {
            // They were listed just now.
            Some(time) if !incarnation.shards.is_empty() => Some(time),
            _ => session.at(client).server_time().await?,
        };
        let (mut tenants, is_resumed) = (Vec::new(), at_start.is_some());
        if found.definition.has_tenants()? {
            lookup::check_sees_all_tenants(session, client, name, reads.tenants).await?;
            tenants = match at_start {
                Some(tenants) => tenants,
                None => session.at(client).tenants(name).await?,
            };
        }
        for tenant in &mut tenants {
            // An earlier run has activated it; its original state is inactive.
            if tenant.status == TenantStatus::Hot && activated.contains(&tenant.name) {
                tenant.status = TenantStatus::Cold;
            }
        }
        let Choice {
            chosen,
            to_activate,
            skipped,
            offloaded,
            selected,
        } = choose(&tenants, found, reads)?;
        if !to_activate.is_empty() {
            lookup::check_writable(client, &found.version)?;
        }
        let mut active: Vec<Tenant> = chosen.difference(&to_activate).cloned().collect();
        if let Some(ranges) = reads.within {
            active.retain(|tenant| ranges.iter().any(|range| range.touches(tenant)));
        }

        let (live, chosen) = (
            Handle::new(session, client, name, &found.definition),
            Vec::from_iter(chosen),
        );
        let presence = Presence::new(
            &live,
            &chosen,
            &to_activate,
            reads.inactive == Inactive::Activate,
        );
        if is_resumed {
            policy.run("list tenants", || presence.refresh()).await?;
        }
        let counts = policy
            .run("count objects", || presence.counted(&active))
            .await?;
        lookup::warn_of_slow_counts(session, client);
        active.retain(|tenant| presence.is_active(tenant));
        let filled = Vec::from_iter(counts.iter().filter(|it| it.1 > 0).map(|it| it.0.clone()));
        // With objects, the comparison shows whether gRPC leads to the same server.
        lookup::confirm_grpc_among(
            session,
            client,
            name,
            if filled.is_empty() { &active } else { &filled },
        )
        .await?;
        Ok(SourceState {
            incarnation,
            tenants,
            chosen,
            to_activate,
            skipped,
            filled,
            offloaded,
            selected,
            count: counts.iter().map(|it| it.1).sum(),
            counts,
            server_time,
            live,
            presence,
            fields: Fields::of_objects(reads.with_vectors),
        })
    }

    /// True if all objects that the job may find are in tenants that it has yet to activate.
    pub fn is_uncounted(&self) -> bool {
        self.count == 0 && !self.to_activate.is_empty()
    }

    /// The tenants that are read without activation.
    pub fn active(&self) -> impl Iterator<Item = &Tenant> {
        let is_active = |tenant: &&Tenant| self.presence.is_active(tenant);
        self.chosen.iter().filter(is_active)
    }

    /// The number of objects that match the selection, in active tenants; `None` if everything is selected.
    pub async fn count_selected(
        &self,
        session: &Session,

        selection: &Selection,
    ) -> Result<Option<u64>> {
        if !selection.selects_objects() {
            return Ok(None);
        }
        let source = self.live.source(Fields::Properties, self.active().cloned());
        let source = source.counted(self.counts.iter().cloned());
        let (policy, source) = (session.context().policy, source.only(selection.clone()));
        let count = reconcile::count(&policy, &source, 0);
        let (count, _) = session.stop.cuts_short(count).await?;
        Ok(Some(count))
    }

    /// What identifies the collection from now on.
    pub async fn marks(&self) -> Result<Marks> {
        let mut marks = Marks::of_shards(self.incarnation.shards.clone());
        if marks.need_witnesses() {
            marks.add(spread_witnesses(&self.live, &self.filled).await?);
        }
        Ok(marks)
    }

    /// A hash of the names of the selected tenants; empty if all are.
    pub fn tenants_hash(&self) -> String {
        let names = self.selected.as_ref();
        let hash = |names: &BTreeSet<String>| tenants_hash(names.iter().map(String::as_str));
        names.map(hash).unwrap_or_default()
    }

    /// The archived tenants, and the number of all others.
    pub fn archived_tenants(&self) -> (Vec<&TenantState>, u64) {
        let is_selected = |state: &&TenantState| {
            let selected = self.selected.as_ref();
            selected.is_none_or(|names| names.contains(&state.name))
        };
        let archived: Vec<&TenantState> = self.tenants.iter().filter(is_selected).collect();
        let others = self.tenants.len() - archived.len();
        (archived, others as u64)
    }

    /// Records the selection, because a later run of the job must select the same tenants.
    pub fn note_selection(&self, state: &mut State) {
        if self.selected.is_some() {
            SELECTED.set(state, &self.tenants_hash());
        }
    }

    /// Refuses to continue a job whose patterns now select other tenants than those in the archive's header.
    pub fn check_selection(&self, state: &State) -> Result<()> {
        match SELECTED.of(state)? {
            Some(then) if then != self.tenants_hash() => Err(Error::new(
                Kind::Mismatch,
                format!(
                    "--tenant selects other tenants of `{}` than at the start of job {}",
                    state.spec.identity.source, state.job
                ),
            )
            .with_hint("pass --restart to start over with the new selection")),
            _ => Ok(()),
        }
    }
}

/// Adds the aliases of a collection to a plan, if it has any. `fate` says what happens to them.
pub(crate) async fn describe_aliases(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    fate: &str,
    plan: &mut Plan,
) -> Result<()> {
    let (aliases, unlisted) = session.at(client).visible_aliases(name).await?;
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
