//! Copies the changes in the inactive tenants of the source, a window at a time.
//!
//! Activation makes a shard writable, so no window is opened while writes are blocked. The tenants that are still due
//! then are the *remainder*. The job activates them, and they stay active and blocked like all others.

use std::collections::BTreeSet;

use super::CatchUp;
use crate::commands::copy::changes::ChangesByTenant;
use crate::commands::copy::tenants::SourceTenants;
use crate::error::Result;
use crate::event::Event;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::change::pair_tenants_with_status;
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::temporary_activation::tenants_to_deactivate;
use crate::model::Tenant;
use crate::retry::Policy;
use crate::sync::erased;
use crate::weaviate::{MAX_CLOCK_SKEW_MS, TenantStatus};

/// The most tenants of one source that the job keeps active during a block, because each costs the server memory.
const MAX_REMAINDER: usize = 32;

impl CatchUp<'_> {
    /// The inactive ones of `tenants` that must be compared.
    pub(super) fn due_tenants(&self, tenants: &SourceTenants) -> Vec<Tenant> {
        self.member.due_tenants(self.facts, &tenants.inactive)
    }

    /// Lists the source's tenants, and compares them with those that the passes have given the target.
    pub(super) async fn look_at_tenants(&self, policy: &Policy) -> Result<SourceTenants> {
        let look = || self.member.compare_tenants(self.facts, &self.done.tenants);
        let now = policy.run("list tenants", look).await?;
        if !now.inactive.is_empty() {
            self.member
                .source
                .shards()
                .prefer_requests_per_tenant(now.active.len());
        }
        Ok(now)
    }

    /// Copies the changes in the inactive tenants that are due, and returns the number of those tenants.
    pub async fn copy_inactive_tenants(&mut self) -> Result<usize> {
        let member = self.member;
        let target = &self.member.target;
        if !member.seen.presence.may_activate || !member.source_definition.has_tenants()? {
            return Ok(0);
        }
        self.begin_writing().await?;
        let tenants = self.mirror_source_tenants().await?;
        if member.request.moved.is_none() {
            // A tenant that the target has lost cannot be compared. The job reports it later.
            let due = pair_tenants_with_status(self.due_tenants(&tenants), TenantStatus::Cold);
            member
                .watch
                .mark_resting(target.find_deleted_tenants(due).await?);
        }
        let due = self.due_tenants(&tenants);
        if due.is_empty() {
            return Ok(0);
        }
        let doing = "copy what was changed in inactive tenants";
        member.session.reporter.event(&Event::Stage { doing });
        member.allow_deactivation(self.facts, &due)?;
        for window in due.chunks(TENANTS_PER_WINDOW) {
            self.begin_writing().await?;
            // The target comes first, to keep the time short in which nobody sees an application activate the source.
            let in_target = Vec::from_iter(member.request.tenants_in_target(window));
            let copy = async {
                let mut done = member
                    .compare_in_window(window, Box::pin(self.copy_window(window)))
                    .await?;
                // A rejected object may refer to one that another collection gets later in this round.
                for key in self.rejected.keys() {
                    done.retain(|it| it != member.request.tenant_in_source(&key.tenant));
                }
                member.watch.mark_resting(done);
                Ok(())
            };
            target
                .with_tenants_active_until_done(&in_target, copy)
                .await?;
        }
        Ok(due.len())
    }

    /// Copies the changes in these tenants, which are active at both ends. Returns the differences that stay.
    async fn copy_window(&mut self, window: &[Tenant]) -> Result<ChangesByTenant> {
        self.compared = window.to_vec();
        self.note_start_of_read().await?;
        let mut copier = self.update_schema_and_build_copier().await?;
        // This pass also stands for the last comparison of these tenants, so it reads the same objects.
        copier.comparison.rereads_target_from = self.facts.written_until.unwrap_or(i64::MAX);
        if self.facts.saw_source_change {
            copier.comparison.rereads_from = self.member.began - MAX_CLOCK_SKEW_MS;
        }
        let handled = self.current.copied + self.current.deleted;
        erased(self.apply_changes_checking_replicas(&copier)).await?;
        if self.current.copied + self.current.deleted > handled {
            self.warn_of_unseen_writes()?;
        }
        erased(self.retry_rejected()).await?;
        Ok(std::mem::take(&mut self.kept))
    }

    /// Says what the job cannot promise, now that a change in an inactive tenant shows that applications deactivate them.
    fn warn_of_unseen_writes(&self) -> Result<()> {
        if self.member.moves_applications()? {
            self.member.session.alert(&format!(
                "applications write to tenants of `{}` and deactivate them; the copy can miss the writes to a tenant \
                 that is active only for a moment, so keep the source, and check the copy with --verify or `elysiactl col diff`",
                self.member.request.collection
            ));
        }
        Ok(())
    }

    /// True if the job may keep these `due` tenants active, together with those that it keeps active already.
    pub(super) fn fits_into_remainder(&self, due: &[Tenant]) -> Result<bool> {
        let member = self.member;
        let own = tenants_to_deactivate(
            &member.target.folder,
            &member.source,
            &member.request.collection,
        )?;
        let mut all = BTreeSet::from_iter(own);
        all.extend(due.iter().map(Tenant::to_string));
        Ok(all.len() <= MAX_REMAINDER)
    }

    /// True if a pass with blocked writes could cover every tenant now. Otherwise `tenants` and `left` get those that it
    /// could not.
    pub async fn can_cover_all_tenants(&mut self) -> Result<bool> {
        let mut now = self
            .look_at_tenants(&self.member.session.context().policy)
            .await?;
        let due = self.due_tenants(&now);
        if !self.fits_into_remainder(&due)? {
            now.closed.extend(due.iter().map(Tenant::to_string));
        }
        now.new.retain(|it| !self.member.can_read(it.status));
        now.store_changed_tenant_counts(&mut self.left);
        self.tenants = now;
        Ok(self.tenants.closed.is_empty() && self.tenants.new.is_empty())
    }

    /// Activates the due tenants at both ends until writes are allowed again, unless they are too many.
    pub async fn activate_remainder(&self, policy: &Policy) -> Result<()> {
        let member = self.member;
        if !member.seen.presence.may_activate {
            return Ok(());
        }
        let due = self.due_tenants(&self.look_at_tenants(policy).await?);
        if due.is_empty() || !self.fits_into_remainder(&due)? {
            return Ok(());
        }
        let names = Vec::from_iter(due.iter().map(Tenant::to_string));
        TenantScope::new(
            policy,
            &member.target.folder,
            &member.source,
            &member.request.collection,
        )
        .activate_tenants(&names)
        .await?;
        let activate = || member.compare_and_activate_tenants(self.facts, &self.done.tenants);
        policy.run("activate tenants", activate).await.map(drop)
    }
}
