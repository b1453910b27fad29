//! Lists the objects of a collection and searches for them, some tenants at a time.
//!
//! Applications may write meanwhile, and may delete or deactivate tenants. Neither counts as a finding.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::commands::check::repair_writes::Mending;
use crate::commands::check::report::CheckReport;
use crate::commands::request::CheckOptions;
use crate::error::{Kind, Result};
use crate::listing::keys::Keys;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::indexes::{
    IndexCheck, Miss, OtherWriters, QueueWait, SmallTenants, keys_of_misses,
};
use crate::live::source::Inactive;
use crate::live::tenants::scope::TenantScope;
use crate::live::{lookup, tenants};
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::session::Session;
use crate::weaviate::{Client, TenantStatus};

/// The time that another program's batch may need between storing an object and indexing it.
const GRACE: Duration = Duration::from_secs(30);
/// The number of active tenants that are scanned together.
const WINDOW: usize = 100;

/// A callback that receives each object with each index in which searches miss it.
pub(crate) type OnMiss<'a> = &'a (dyn Fn(&Miss) -> Result<()> + Sync);

/// What a scan covers: the collection and its selected tenants, which are sorted.
pub(super) struct ScanPlan {
    pub client: Arc<Client>,
    pub name: CollectionName,
    pub version: String,
    pub definition: Definition,
    /// The selected tenants that are active; only [`Tenant::NONE`] in a collection without tenants.
    pub active: Vec<Tenant>,
    pub to_activate: Vec<String>,
    pub left_out: Vec<String>,
    skips_inactive: bool,
}

impl ScanPlan {
    pub async fn inspect_collection(
        session: &Session,
        client: Arc<Client>,
        options: &CheckOptions,
    ) -> Result<Self> {
        let name = &options.collection;
        let found = lookup::find_collection_and_connect_grpc(session, &client, name).await?;
        lookup::wait_for_shard_names(session, &client, name, &found.definition).await?;
        let mut active = Vec::new();
        let mut to_activate = Vec::new();
        let mut left_out = Vec::new();
        let mut all = Vec::new();
        if found.definition.has_tenants()? {
            lookup::check_all_tenants_visible(session, &client, name, &options.tenants).await?;
            all = session.server_handle(&client).tenants(name).await?;
        } else {
            active.push(Tenant::NONE);
        }
        let names = all.iter().map(|it| it.name.as_str());
        let chosen = lookup::tenants_matching_patterns(&options.tenants, names, name.as_str())?;
        all.retain(|it| chosen.is_empty() || chosen.contains(&it.name));
        all.sort_by(|one, two| one.name.cmp(&two.name));
        for tenant in all {
            match (tenant.status, options.inactive) {
                (TenantStatus::Hot, _) => active.push(Tenant::named(&tenant.name)),
                (TenantStatus::Cold, Inactive::Activate) => to_activate.push(tenant.name),
                _ => left_out.push(tenant.name),
            }
        }
        Ok(ScanPlan {
            name: name.clone(),
            version: found.version,
            definition: found.definition,
            skips_inactive: options.inactive == Inactive::Skip,
            client,
            active,
            to_activate,
            left_out,
        })
    }

    /// The plan to scan those of these `tenants` that are still active or can be activated, for a job that is already
    /// connected to the collection `live`. Such a plan is not shown, so it has no version.
    pub async fn for_tenants(
        session: &Session,
        live: &CollectionHandle,
        tenants: &BTreeSet<String>,
    ) -> Result<Self> {
        let server = session.server_handle(&live.client);
        let mut states = server
            .fetch_selected_tenant_states(&live.name, tenants)
            .await?;
        states.sort_by(|one, two| one.name.cmp(&two.name));
        let names_with = |status: TenantStatus| {
            let matching = states.iter().filter(|it| it.status == status);
            Vec::from_iter(matching.map(|it| it.name.clone()))
        };
        let active = names_with(TenantStatus::Hot);
        Ok(ScanPlan {
            client: live.client.clone(),
            name: live.name.clone(),
            version: String::new(),
            definition: Definition::clone(&live.definition),
            active: active.iter().map(|it| Tenant::named(it)).collect(),
            to_activate: names_with(TenantStatus::Cold),
            left_out: Vec::new(),
            skips_inactive: false,
        })
    }

    /// Creates the [`IndexCheck`] that searches the indexes of this plan's collection.
    fn new_index_check<'a>(
        &self,
        session: &'a Session,
        mending: Option<&Mending<'_>>,
    ) -> Result<IndexCheck<'a>> {
        let mut check = IndexCheck::new(session, self.client.clone(), self.definition.clone())?;
        check.rewritten = mending.map(|it| it.rewritten.clone());
        // The scan has all keys of its tenants, so those that share the keys of one search are small.
        check.small_tenants = (self.client.has_high_latency()).then_some(SmallTenants::Remote);
        Ok(check)
    }
}

/// One pass over the selected tenants of a collection, which lists every object and searches for it.
pub(super) struct Scan<'a> {
    session: &'a Session,
    plan: &'a ScanPlan,
    mending: Option<&'a Mending<'a>>,
    on_miss: OnMiss<'a>,
    check: IndexCheck<'a>,
    report: CheckReport,
    /// The key of the last missed object that was reported in the current window of tenants. A repeated scan of the
    /// window reports only later keys.
    reported: Option<Key>,
    is_grpc_confirmed: bool,
}

impl<'a> Scan<'a> {
    pub fn new(
        session: &'a Session,
        plan: &'a ScanPlan,
        mending: Option<&'a Mending<'a>>,
        on_miss: OnMiss<'a>,
    ) -> Result<Self> {
        Ok(Scan {
            check: plan.new_index_check(session, mending)?,
            report: CheckReport::default(),
            reported: None,
            is_grpc_confirmed: false,
            session,
            plan,
            mending,
            on_miss,
        })
    }

    /// Scans all selected tenants and returns the report. After an error, tenants that the job has activated may remain
    /// among its obligations.
    pub async fn run(mut self) -> Result<CheckReport> {
        let plan = self.plan;
        let policy = self.session.context().policy;
        self.report.inactive.clone_from(&plan.left_out);
        self.report.skips_inactive = plan.skips_inactive;
        for window in plan.active.chunks(WINDOW) {
            self.search_window_with_restarts(window.to_vec()).await?;
        }
        for names in plan.to_activate.chunks(tenants::TENANTS_PER_WINDOW) {
            let Some(Mending { folder, .. }) = self.mending else {
                self.report.inactive.extend_from_slice(names);
                continue;
            };
            self.session.stop.check()?;
            let scope = TenantScope::new(&policy, folder, &plan.client, &plan.name);
            scope.activate_tenants(names).await?;
            let window = names.iter().map(|it| Tenant::named(it)).collect();
            self.search_window_with_restarts(window).await?;
            scope.undo_tenant_activations(names).await?;
        }
        Ok(self.report)
    }

    /// Scans the tenants of one `window`. If a request fails because some of them were deleted or deactivated, starts
    /// again without those.
    async fn search_window_with_restarts(&mut self, mut window: Vec<Tenant>) -> Result<()> {
        self.reported = None;
        // A request could activate a tenant that was deactivated since the plan.
        self.retain_active_tenants(&mut window).await?;
        while !window.is_empty() {
            match Box::pin(self.search_window_once(&mut window)).await {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) if error.kind() == Kind::Interrupted => return Err(error),
                Err(error) => {
                    let is_away =
                        error.kind() == Kind::Exhausted && !self.plan.client.is_ready().await;
                    if is_away || !self.retain_active_tenants(&mut window).await? {
                        return Err(error);
                    }
                }
            }
            // A new check is needed, because the old one may have given up an index because of such a tenant.
            self.check = self.plan.new_index_check(self.session, self.mending)?;
        }
        Ok(())
    }

    /// Searches for every object of the tenants in `window`, and adds the misses to the report. Returns false if
    /// searches have failed and the window has lost a tenant, so that it must be scanned again.
    async fn search_window_once(&mut self, window: &mut Vec<Tenant>) -> Result<bool> {
        let session = self.session;
        let ScanPlan { client, name, .. } = self.plan;
        if let Some(first) = window.first()
            && !self.is_grpc_confirmed
        {
            lookup::check_grpc_is_same_server(session, client, name, first).await?;
            self.is_grpc_confirmed = true;
        }

        let tenants = BTreeSet::from_iter(window.clone());
        let before = self.check.checked_key_count();
        if let Some(mending) = self.mending {
            mending
                .finish_interrupted_writes_and_flush(&self.check, &tenants)
                .await?;
        }

        let others = OtherWriters {
            grace: GRACE,
            since: client.server_time_after_last_reply(),
        };
        // This wait only saves searches. The confirmation of a miss waits for what is still queued.
        QueueWait::new(&self.check, &tenants)
            .while_queue_moves()
            .await?;

        let sizes = Box::pin(client.counts().tenant_sizes_if_remote(name, window)).await;
        let source = self
            .check
            .live
            .new_object_source(Fields::Keys, window.clone())
            .with_tenant_sizes(|tenant| sizes.get(tenant).copied());
        let mut keys = Keys::of(&session.context().policy, &source);
        loop {
            let found = Box::pin(
                self.check
                    .find_next_missed_objects(&mut keys, &mut |_| Ok(())),
            )
            .await?;
            let is_last = found.is_none();
            let mut misses = found.unwrap_or_default().misses;
            misses.retain(|it| Some(&it.key) > self.reported.as_ref());
            misses = Box::pin(self.check.confirm_misses(misses, others)).await?;

            if let Some(mending) = self.mending
                && !misses.is_empty()
            {
                let missed = keys_of_misses(&misses).len();
                let left = Box::pin(mending.reindex_missed_objects(&self.check, misses)).await?;
                // The repair itself has written these objects during the check, which must not excuse them.
                let others = OtherWriters {
                    since: None,
                    ..others
                };
                misses = Box::pin(self.check.confirm_misses(left, others)).await?;
                self.report.mended += missed.saturating_sub(keys_of_misses(&misses).len()) as u64;
            }

            let has_failures = !self.check.describe_unchecked_parts().failures.is_empty();
            if has_failures && self.retain_active_tenants(window).await? {
                return Ok(false);
            }

            self.report.add_search_misses(&misses);
            for miss in misses {
                (self.on_miss)(&miss)?;
                self.reported = Some(miss.key);
            }
            if is_last {
                break;
            }
        }

        // The listing skips a tenant that was deleted.
        self.retain_active_tenants(window).await?;

        let is_activated =
            |it: &Tenant| self.plan.to_activate.binary_search(&it.to_string()).is_ok();
        if let Some(mending) = self.mending
            && window.iter().any(is_activated)
        {
            let activated = BTreeSet::from_iter(window.clone());
            self.report.mended += Box::pin(mending.repair_traps(&self.check, &activated)).await?;
        }

        self.report.objects += self.check.checked_key_count() - before;
        for (index, count) in self.check.take_counts_without_vector() {
            *self.report.without_vector.entry(index).or_default() += count;
        }
        self.report
            .add_unchecked_parts(self.check.describe_unchecked_parts());
        Ok(true)
    }

    /// Removes the tenants that are no longer active from `window`. Returns true if there was one.
    async fn retain_active_tenants(&mut self, window: &mut Vec<Tenant>) -> Result<bool> {
        let mut names: Vec<String> = window
            .iter()
            .filter_map(Tenant::name)
            .map(str::to_owned)
            .collect();
        if names.is_empty() {
            return Ok(false);
        }
        let server = self.session.server_handle(&self.plan.client);
        let mut states = server.states_of(&self.plan.name, &names).await?;
        states.retain(|it| it.status == TenantStatus::Hot);
        let active = BTreeSet::from_iter(states.into_iter().map(|it| it.name));
        window.retain(|it| it.name().is_some_and(|name| active.contains(name)));
        names.retain(|name| !active.contains(name));
        self.report.closed.extend_from_slice(&names);
        Ok(!names.is_empty())
    }
}
