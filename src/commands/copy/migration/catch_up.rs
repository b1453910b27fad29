//! `--catch-up`: copies what applications have changed in the source since it was read, and deletes what they have deleted.
//!
//! Each pass compares both ends and handles the differences. Only the source's clock matters: an object is compared if its
//! update time is not before the start of the pass before. Objects are deleted only in a collection that this job created,
//! and only after one more look at the source. Every pass can be repeated, so nothing is recorded in between.
//!
//! Rejected objects are tried again after each pass: they may have needed a new property, or a new object to refer to.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use crate::commands::copy::changes::{Change, Changes, Comparison, GROUP, SKEW, Versions};
use crate::commands::copy::facts::{CaughtUp, MemberFacts, PassResult};
use crate::commands::copy::member::Member;
use crate::commands::copy::migration::batch::Copier;
use crate::commands::copy::plan::alias;
use crate::commands::copy::tenants::SourceTenants;
use crate::commands::key_merge::KeyStream;
use crate::commands::reconcile::InOrder;
use crate::error::Result;
use crate::event::Event;
use crate::job::Bounds;
use crate::model::{CollectionName, Key, ObjectId, Tenant};
use crate::pipe::Reject;
use crate::sync::Mutex;
use crate::weaviate::{CollectionSource, ReadPlan, TenantState, TenantStatus, Wanted};

/// How often a pass starts again because a tenant was deleted or deactivated while it was read.
const MAX_RESTARTS: u64 = 100;
/// The number of parts of the source that are listed in parallel.
const PARTS: usize = 4;

/// Follows the changes of one source in passes over both ends.
pub(super) struct CatchUp<'a> {
    pub member: &'a Member<'a>,
    pub facts: &'a MemberFacts,
    /// The start of the last pass by the source's clock. All that is older is copied or rejected.
    since: i64,
    /// What the target had after the last pass.
    copied: Versions,
    /// The tenants that the last pass compared.
    compared: Vec<Tenant>,
    /// The objects to try again, with the reason of their last failure.
    rejected: BTreeMap<Key, String>,
    /// True if the last retry failed for an object itself, not only for its references. Blocked writes would not help.
    pub is_stuck: bool,
    /// What still differs after a pass with blocked writes, without the rejected objects.
    pub left: Changes,
    current: PassResult,
    done: CaughtUp,
}

impl<'a> CatchUp<'a> {
    pub fn new(member: &'a Member<'a>, facts: &'a MemberFacts) -> Result<Self> {
        Ok(CatchUp {
            member,
            facts,
            since: member.began,
            copied: Versions::none(),
            compared: Vec::new(),
            rejected: member.reject_reasons()?,
            is_stuck: false,
            left: Changes::default(),
            current: PassResult::default(),
            done: facts.caught_up().cloned().unwrap_or_default(),
        })
    }

    /// What the passes did so far.
    pub fn result(&self) -> CaughtUp {
        let rejects = self.rejected.clone().into_iter();
        CaughtUp {
            rejects: rejects
                .map(|(key, reason)| Reject { key, reason })
                .collect(),
            ..self.done.clone()
        }
    }

    /// The number of rejected objects.
    pub fn rejected(&self) -> usize {
        self.rejected.len()
    }

    /// Handles all differences. With blocked writes, compares the handled objects once more.
    pub async fn pass(&mut self, writes_blocked: bool) -> Result<()> {
        // Somebody may have switched it by hand.
        let policy = self.member.session.context().policy;
        if let Some(name) = self.member.alias()?
            && policy
                .run("find the alias", || self.member.alias_leads_to_target())
                .await?
        {
            return Err(alias::in_use(&name, &self.member.target.name));
        }
        self.current.writes_blocked = writes_blocked;
        let (began, mut restarts) = (Instant::now(), 0);
        while let Err(error) = self.pass_over().await {
            if restarts == MAX_RESTARTS || !self.has_lost_tenants().await? {
                return Err(error);
            }
            restarts += 1;
        }
        self.current.milliseconds += millis(began.elapsed());
        Ok(())
    }

    /// Copies the rejected objects of active tenants again.
    pub async fn retry_rejected(&mut self) -> Result<()> {
        self.is_stuck = false;
        let deleted = &self.done.tenants.deleted;
        self.rejected
            .retain(|key, _| !deleted.contains(key.tenant.as_str()));
        let mut keys: Vec<Key> = self.rejected.keys().cloned().collect();
        keys.retain(|key| self.compared.binary_search(&key.tenant).is_ok());
        if keys.is_empty() {
            return Ok(());
        }
        let (began, copier) = (Instant::now(), self.follow_definition().await?);
        self.copied.add_uncertain(&keys);
        for some in keys.chunks(GROUP) {
            let unreadable = copier.comparison.unreadable_among(some).await?;
            let mut readable = some.to_vec();
            readable.retain(|key| unreadable.iter().all(|it| it.key != *key));
            self.is_stuck |= !unreadable.is_empty();
            self.reject(unreadable);
            let written = self.copy_again(&copier, &readable).await?;
            self.copied.add(written, self.since);
        }
        self.current.milliseconds += millis(began.elapsed());
        Ok(())
    }

    /// Records the pass with its retries, and returns the number of objects that it has handled.
    pub fn end_pass(&mut self) -> u64 {
        let pass = std::mem::take(&mut self.current);
        self.done.passes.push(pass);
        pass.copied + pass.deleted
    }

    /// True if a tenant that the last pass compared is gone or inactive.
    async fn has_lost_tenants(&self) -> Result<bool> {
        if self.compared == [Tenant::NONE] {
            return Ok(false);
        }
        let now = self.member.source_tenants(self.facts, &self.done.tenants);
        let now = now.await?;
        let is_lost = |tenant: &Tenant| now.active.binary_search(tenant).is_err();
        Ok(self.compared.iter().any(is_lost))
    }

    async fn pass_over(&mut self) -> Result<()> {
        let session = self.member.session;
        session.stop.check()?;
        let doing = "copy what was changed in the source";
        session.reporter.event(&Event::Stage { doing });
        let policy = session.context().policy;
        let time = policy.run("read the server's time", || {
            self.member.source.server_time()
        });
        // Without the server's time, everything since the start of the copy is compared again.
        let started = time.await?.unwrap_or(self.since);
        let before = self.done.tenants.created.clone();
        let tenants = self.follow_tenants().await?;
        let created = &self.done.tenants.created - &before;
        self.left = Changes::default();
        tenants.count_in(&mut self.left);
        // A tenant that was inactive during the last pass may have older changes.
        if tenants.active.iter().any(|tenant| {
            self.compared.binary_search(tenant).is_err() && !created.contains(tenant.as_str())
        }) {
            (self.since, self.copied.are_complete) = (self.member.began, false);
        }
        self.compared = tenants.active;
        let mut copier = self.follow_definition().await?;
        let copied = std::mem::replace(&mut self.copied, Versions::none());
        // Nothing else writes to a new collection, so the source alone shows what was changed.
        if self.current.writes_blocked && copied.are_complete && !self.member.request.merge {
            self.pass_over_source(&copier, copied).await?;
        } else {
            copier.comparison.copied = copied;
            self.pass_over_both(&copier, started).await?;
        }
        self.since = started;
        Ok(())
    }

    /// Adds new properties of the source to the target.
    async fn follow_definition(&self) -> Result<Copier> {
        let member = self.member;
        let mut now = member.definitions().await?;
        let new = member.new_properties(self.facts, &now)?;
        if !new.is_empty() {
            member.source_guard.check().await?;
            let policy = member.session.context().policy;
            now.target = policy
                .run("add properties", || member.target.extend(&new))
                .await?;
            let note = format!(
                "new in the source and added to `{}`: {}",
                member.target.name,
                new.words()
            );
            member.session.reporter.event(&Event::Note(&note));
        }
        let comparison = Comparison {
            began: self.since,
            shows_equal: true,
            rejected: self.rejected.keys().cloned().collect(),
            ..member.comparison(&now, &self.compared)?
        };
        Copier::new(member, &now, comparison)
    }

    /// Lists both ends, and remembers what the target has afterwards.
    async fn pass_over_both(&mut self, copier: &Copier, started: i64) -> Result<()> {
        let mut differences = copier.comparison.differences();
        let mut versions = Versions::since(started - SKEW);
        while let Some(found) = differences.next().await? {
            versions.add(found.equal, started);
            let (mut changed, mut deleted) = (Vec::new(), Vec::new());
            for (key, change) in found.changed {
                match change {
                    Change::Removed => deleted.push(key),
                    _ => changed.push(key),
                }
            }
            changed.sort();
            versions.add_uncertain(&changed);
            versions.add_uncertain(&deleted);
            versions.add(self.copy_again(copier, &changed).await?, started);
            for key in &self.delete(copier, &deleted).await? {
                versions.take(key);
            }
        }
        self.copied = versions;
        Ok(())
    }

    /// Lists only the source and compares it with what the target has according to the last pass. This takes half the
    /// time, which matters while writes are blocked.
    async fn pass_over_source(&mut self, copier: &Copier, copied: Versions) -> Result<()> {
        let copied = Mutex::new(copied);
        let parts = parts_of(&self.compared).into_iter();
        let lists = parts.map(|part| self.list_changed(&copier.comparison, part, &copied));
        let changed = try_join_all(lists).await?;
        for some in changed.concat().chunks(GROUP) {
            self.copy_again(copier, some).await?;
        }
        let left_over = std::mem::replace(&mut *copied.lock(), Versions::none());
        let mut deleted = left_over.into_rest();
        // Deleted tenants are gone from the target, too.
        deleted.retain(|key| self.compared.binary_search(&key.tenant).is_ok());
        for some in deleted.chunks(GROUP) {
            self.delete(copier, some).await?;
        }
        Ok(())
    }

    /// The objects in a part of the source of which the target has no or another version.
    async fn list_changed(
        &self,
        comparison: &Comparison,
        (tenants, bounds): (Vec<Tenant>, Bounds),
        copied: &Mutex<Versions>,
    ) -> Result<Vec<Key>> {
        let (client, name) = (&self.member.source, &self.member.request.collection);
        let plan = ReadPlan::choose(client, &self.member.source_definition, Wanted::Keys)?;
        let source = CollectionSource::new(client.clone(), name.clone(), tenants, plan)
            .only(self.member.selection.clone());
        let mut listed = InOrder::of(&comparison.policy, &source, vec![bounds]);
        let mut changed = Vec::new();
        while let Some((key, times)) = listed.next().await? {
            let version = copied.lock().take(&key);
            if version != Some(times.updated) && !comparison.rejected.contains(&key) {
                changed.push(key);
            }
        }
        Ok(changed)
    }

    /// Creates new tenants in the target, and deletes those that the source no longer has. Returns the others.
    async fn follow_tenants(&mut self) -> Result<SourceTenants> {
        let (member, facts) = (self.member, self.facts);
        let policy = member.session.context().policy;
        let look = || member.source_tenants(facts, &self.done.tenants);
        let found = policy.run("list tenants", look).await?;
        let new = found.new.iter();
        let new = new.filter(|tenant| tenant.status == TenantStatus::Hot);
        let new: Vec<TenantState> = new.cloned().collect();
        let deleted = match member.request.merge {
            true => Vec::new(),
            false => found.deleted.clone(),
        };
        if new.is_empty() && deleted.is_empty() {
            return Ok(found);
        }
        // Without the source, every tenant would look deleted.
        member.source_guard.check().await?;
        member.target.guard.check().await?;
        if !deleted.is_empty() {
            let (client, name) = (&member.target.client, &member.target.name);
            let delete = || client.delete_tenants(name, &deleted);
            policy.run("delete tenants", delete).await?;
            self.done.tenants.delete(&deleted);
        }
        let names: Vec<String> = new.iter().map(|tenant| tenant.name.clone()).collect();
        member.target.make_tenants(new).await?;
        self.done.tenants.create(names.into_iter());
        let look = || member.source_tenants(facts, &self.done.tenants);
        policy.run("list tenants", look).await
    }

    /// Writes the current version of these objects, which must be sorted; returns the update time of each that was
    /// written.
    async fn copy_again(&mut self, copier: &Copier, keys: &[Key]) -> Result<Vec<(Key, i64)>> {
        self.member.session.stop.check()?;
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let copied = copier.copy(keys).await?;
        self.current.copied += copied.written.len() as u64;
        self.is_stuck |= !copied.refused.is_empty();
        for key in keys {
            self.rejected.remove(key);
        }
        self.reject(copied.refused);
        self.reject(copied.unlinked);
        if self.current.writes_blocked {
            let mut others = keys.to_vec();
            others.retain(|key| !self.rejected.contains_key(key));
            self.left.add(copier.comparison.count_among(&others).await?);
        }
        Ok(copied.written)
    }

    fn reject(&mut self, rejects: Vec<Reject>) {
        self.rejected
            .extend(rejects.into_iter().map(|it| (it.key, it.reason)));
    }

    /// Deletes objects that the source no longer has, and returns them. A merge keeps them.
    async fn delete(&mut self, copier: &Copier, keys: &[Key]) -> Result<Vec<Key>> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let deleted = match self.member.request.merge {
            true => Vec::new(),
            false => copier.delete(self.member, keys).await?,
        };
        self.current.deleted += deleted.len() as u64;
        if self.current.writes_blocked {
            self.left.removed += copier.comparison.count_in_target(keys).await?;
        }
        Ok(deleted)
    }
}

impl Member<'_> {
    /// True if applications already use the target.
    pub(super) async fn alias_leads_to_target(&self) -> Result<bool> {
        let Some(alias) = self.alias()? else {
            return Ok(false);
        };
        // The server writes aliases like names of collections.
        let alias = CollectionName::parse(&alias)?;
        let aliases = self.target.client.aliases(&self.target.name).await?;
        Ok(aliases.iter().any(|name| name == alias.as_str()))
    }
}

/// A duration in whole milliseconds.
pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Parts of a collection that are listed in parallel: ranges of ids, or some of the tenants each.
fn parts_of(tenants: &[Tenant]) -> Vec<(Vec<Tenant>, Bounds)> {
    if tenants != [Tenant::NONE] {
        let some = tenants.chunks(tenants.len().div_ceil(PARTS).max(1));
        return some.map(|some| (some.to_vec(), Bounds::ALL_KEYS)).collect();
    }
    let border = |part: usize| {
        let id = u128::MAX / PARTS as u128 * part as u128;
        (part > 0 && part < PARTS).then(|| Key::of(ObjectId::from_u128(id)))
    };
    let range = |part: usize| Bounds::Keys {
        after: border(part),
        until: border(part + 1),
    };
    let ranges = (0..PARTS).map(range);
    ranges.map(|range| (vec![Tenant::NONE], range)).collect()
}
