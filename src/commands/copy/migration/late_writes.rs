//! Finds the writes that a source has accepted after the last pass: during the drain, or under `--leave-blocked`.
//!
//! An activated tenant accepts writes, and so does every shard after a restart. The job blocks such a shard again, and
//! compares it with the versions that it has copied. It copies nothing more, because applications may use the target,
//! so a late write makes the job incomplete. A shard is recorded as suspect before it is blocked, because the block
//! hides from the next attempt that it was writable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::inactive_tenants::MAX_TENANT_ROUNDS;
use crate::commands::copy::job_settings::switches_aliases;
use crate::commands::copy::migration::catch_up::CatchUp;
use crate::commands::copy::tenant_watch::LOOK_INTERVAL;
use crate::commands::copy::tenants::SourceTenants;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::journal::{Note, NoteName, Obligation};
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::model::Tenant;
use crate::sync::erased;

/// The note with the [`Suspects`] of one source, as JSON.
const SUSPECTS: Note<String> = Note::new(NoteName::LATE_WRITES);
/// The most tenants that the report describes one by one.
const MAX_NAMED: usize = 10;

/// The tenants that have accepted writes after the last pass, apart from those in which a comparison has found none.
type Suspects = BTreeMap<Tenant, Finding>;

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Finding {
    NotCompared,
    NotCopied,
}

/// Which tenants a check for late writes covers.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Coverage {
    /// Only the new ones, and those that accept writes now.
    Writable,
    /// Also the inactive ones that do not rest.
    All,
}

/// Watches the sources for the `time` of the drain, which neither an error nor a stop shortens. Fails if the check at
/// its end does.
pub(super) async fn watch_drain(
    group: &[(&CollectionCopy<'_>, MemberFacts)],
    time: Duration,
) -> Result<()> {
    let began = Instant::now();
    while began.elapsed() < time {
        for (member, facts) in group {
            // The suspects stay recorded after a failure, so the next check takes them up.
            let _ = erased(member.check_suspects_once(facts, Coverage::All)).await;
        }
        tokio::time::sleep(LOOK_INTERVAL.min(time.saturating_sub(began.elapsed()))).await;
    }
    for (member, facts) in group {
        member.check_for_late_writes(facts, Coverage::All).await?;
    }
    Ok(())
}

impl CollectionCopy<'_> {
    /// Checks at the end of the job that the block of `--leave-blocked` has held, and renews it where it has not.
    pub(in crate::commands::copy) async fn check_lasting_block(
        &self,
        facts: &MemberFacts,
    ) -> Result<()> {
        let folder = &self.target.folder;
        if !folder.obligations()?.iter().any(Obligation::may_stay) {
            return Ok(());
        }
        // Without an alias, applications still use the source.
        let coverage = if switches_aliases(&folder.state()?) {
            Coverage::Writable
        } else {
            Coverage::All
        };
        let checked = self.check_for_late_writes(facts, coverage).await;
        self.source_write_blocker()
            .keep_blocked_after_job()
            .and(checked)
    }

    /// Blocks and compares the tenants that have accepted writes since the last pass, and records the findings.
    pub(super) async fn check_for_late_writes(
        &self,
        facts: &MemberFacts,
        coverage: Coverage,
    ) -> Result<()> {
        let policy = self.session.first_contact_retry_policy();
        for _ in 0..MAX_TENANT_ROUNDS {
            let check = || erased(self.check_suspects_once(facts, coverage));
            if !policy.run("check the shards", check).await? {
                return Ok(());
            }
        }
        let block = || erased(self.record_and_block_suspects(facts, coverage));
        policy.run("check the shards", block).await.map(drop)
    }

    /// Records the tenants that may have late writes, and blocks those that accept writes. Returns the source's tenants.
    async fn record_and_block_suspects(
        &self,
        facts: &MemberFacts,
        coverage: Coverage,
    ) -> Result<SourceTenants> {
        let block = self.source_write_blocker();
        let writable = block.fetch_writable_shard_names().await?;
        if !writable.is_empty() {
            self.record_writable_shards(facts, &BTreeSet::from_iter(writable))?;
            let policy = self.session.first_contact_retry_policy();
            self.record_writable_shards(facts, &block.block_writable_shards(&policy, None).await?)?;
        }
        let now = self
            .compare_tenants(facts, &facts.followed_tenant_changes())
            .await?;
        let mut new = Vec::from_iter(now.new.iter().map(|it| Tenant::named(&it.name)));
        if coverage == Coverage::All {
            new.extend(self.due_tenants(facts, &now.inactive));
            new.extend(now.closed.iter().map(|it| Tenant::named(it)));
        }
        self.record_suspects(new).map(|()| now)
    }

    /// Makes one round of [`Self::check_for_late_writes`]. Returns true if it has compared any tenant.
    async fn check_suspects_once(&self, facts: &MemberFacts, coverage: Coverage) -> Result<bool> {
        let SourceTenants {
            mut active,
            mut inactive,
            ..
        } = self.record_and_block_suspects(facts, coverage).await?;
        let suspects = self.read_suspects()?;
        for tenants in [&mut active, &mut inactive] {
            tenants.retain(|it| suspects.get(it) == Some(&Finding::NotCompared));
        }
        if active.is_empty() && inactive.is_empty() {
            return Ok(false);
        }

        let mut records = CatchUp::from_records(self, facts)?;
        let mut compared = Vec::new();
        if !active.is_empty() {
            // Whoever has activated a tenant in the source is about to use it in the target.
            let in_target = Vec::from_iter(self.request.tenants_in_target(&active));
            self.target.inactive.activate_for_good(&in_target).await?;
            match erased(records.find_uncopied_writes(&active)).await {
                // A tenant may have fallen asleep. These tenants stay suspect, so the next round compares them.
                Err(error) if error.kind() == Kind::SourceRefused => {}
                found => {
                    self.watch.note_differences(&active, found?);
                    compared = active;
                }
            }
        }

        for window in inactive.chunks(TENANTS_PER_WINDOW) {
            let untouched = self
                .compare_in_window(window, Box::pin(records.find_uncopied_writes(window)))
                .await?;
            self.watch.mark_resting(untouched.clone());
            compared.extend(untouched);
        }

        self.update_suspects(|suspects| {
            for tenant in compared {
                if self
                    .watch
                    .differences_in(std::slice::from_ref(&tenant))
                    .is_empty()
                {
                    suspects.remove(&tenant);
                } else {
                    suspects.insert(tenant, Finding::NotCopied);
                }
            }
        })?;
        Ok(true)
    }

    /// Records the copied tenants that have these shards as suspects.
    fn record_writable_shards(&self, facts: &MemberFacts, shards: &BTreeSet<String>) -> Result<()> {
        let mut tenants = self.copied_tenants(facts)?;
        tenants.retain(|it| it.name().is_none_or(|name| shards.contains(name)));
        self.record_suspects(tenants)
    }

    fn record_suspects(&self, tenants: Vec<Tenant>) -> Result<()> {
        self.update_suspects(|suspects| {
            for tenant in tenants {
                suspects.entry(tenant).or_insert(Finding::NotCompared);
            }
        })
    }

    /// Forgets the late writes of an earlier cut-over, because another one is about to copy them.
    pub(super) fn forget_late_writes(&self) -> Result<()> {
        self.update_suspects(Suspects::clear)
    }

    fn read_suspects(&self) -> Result<Suspects> {
        let text = SUSPECTS
            .of_member(self.number)
            .of(&*self.target.folder.cached_state()?)?;
        let all: Vec<(String, Finding)> = serde_json::from_str(text.as_deref().unwrap_or("[]"))
            .map_err(|cause| {
                Error::new(
                    Kind::JournalDamaged,
                    "the job's record of late writes is damaged",
                )
                .with_cause(cause)
            })?;
        Ok(all
            .iter()
            .map(|(name, finding)| (Tenant::named(name), *finding))
            .collect())
    }

    fn update_suspects(&self, change: impl FnOnce(&mut Suspects)) -> Result<()> {
        let before = self.read_suspects()?;
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            let all = Vec::from_iter(
                after
                    .iter()
                    .map(|(tenant, finding)| (tenant.as_str(), finding)),
            );
            let text = serde_json::json!(all).to_string();
            self.target
                .folder
                .update_state(|state| SUSPECTS.of_member(self.number).set(state, &text))?;
        }
        Ok(())
    }

    /// Describes the late writes that the target lacks or may lack, one sentence for each tenant.
    pub(in crate::commands::copy) fn describe_late_writes(&self) -> Result<Vec<String>> {
        let suspects = self.read_suspects()?;
        let name = &self.request.collection;
        let describe = |(tenant, finding): (&Tenant, &Finding)| {
            let what = match tenant.name() {
                Some(tenant) => format!(
                    "tenant `{tenant}` of `{name}` was created or activated, or lost its block,"
                ),
                None => format!("`{name}` lost its block"),
            };
            let has = match finding {
                Finding::NotCompared => "may have",
                Finding::NotCopied => "has",
            };
            let condition = tenant
                .name()
                .map_or("", |_| " while the tenant is active in both collections");
            format!(
                "{what} after the last pass, and {has} writes that were not copied (`elysiactl col diff` finds them{condition})"
            )
        };
        let mut sentences = Vec::from_iter(suspects.iter().take(MAX_NAMED).map(describe));
        if let more @ 1.. = suspects.len() - sentences.len() {
            sentences.push(format!(
                "the same holds for {}",
                counted(more as u64, "more tenant")
            ));
        }
        Ok(sentences)
    }
}
