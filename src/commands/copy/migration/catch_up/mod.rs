//! `--catch-up`: copies what applications have changed in the source since it was read, and deletes what they have deleted.
//!
//! Each pass compares both ends and handles the differences. An object is compared if its update time is not that of the
//! recorded version. Objects are deleted only in a collection or tenant that this job created, and only after one more look at the
//! source. Every pass can be repeated.
//!
//! Rejected objects are tried again after each pass: they may have needed a new property, or a new object to refer to.
//!
//! A pass covers the active tenants. `inactive` takes the others through it, and `blocked` decides which tenants need
//! another pass while writes are blocked. `spared` keeps a merge from erasing what only the target has.

mod blocked;
mod inactive;
mod spared;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::try_join_all;

use crate::commands::copy::changes::{Change, Changes, ChangesByTenant, Comparison};
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{CaughtUp, MemberFacts, PassResult};
use crate::commands::copy::job_settings::whole_millis;
use crate::commands::copy::migration::batch::Copier;
use crate::commands::copy::tenants::SourceTenants;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::Bounds;
use crate::listing::key_merge::{KeyMerge, Pair};
use crate::listing::keys::Keys;
use crate::listing::versions::{Version, Versions};
use crate::live::assurance::{ReadCompletenessCheck, StaleReplicaCheck};
use crate::live::handle::Fields;
use crate::model::{CollectionName, Definition, Key, ObjectId, Tenant};
use crate::pipe::Reject;
use crate::receiver::{TargetObjectReader, alias_in_use_error};
use crate::sync::erased;
use crate::weaviate::TenantState;

/// The most times that a pass starts again because a tenant was deleted or deactivated while it was read.
const MAX_RESTARTS: u64 = 100;
/// The number of parts of the source that are listed in parallel.
const PARTS: usize = 4;

/// Copies what has changed in one source collection since it was copied, in repeated passes over source and target.
pub(super) struct CatchUp<'a> {
    pub member: &'a CollectionCopy<'a>,
    pub facts: &'a MemberFacts,
    /// The start of the last pass, in Unix milliseconds by the source's clock; `i64::MAX` while writes to the source
    /// are blocked.
    started: i64,
    /// For each object in the target, the update time that its copied version has in the source.
    copied: Arc<Versions>,
    /// The tenants of which `copied` lists every object in the target, so that a pass need not list the target.
    known_in_target: BTreeSet<Tenant>,
    /// The schema that the source had when the versions in `copied` were recorded.
    definition: Definition,
    /// Why the last pass with blocked writes is not proven to have seen the objects of every replica; `None` if it is
    /// proven.
    pub unproven: Option<Error>,
    /// The tenants that the last pass compared.
    compared: Vec<Tenant>,
    /// The objects to try again, with the reason of their last failure.
    rejected: BTreeMap<Key, String>,
    /// True if the last retry could not copy an object itself, and not only its references. Blocking writes would not
    /// help with that.
    pub is_stuck: bool,
    /// The differences between source and target that remain after a pass with blocked writes, without the rejected
    /// objects.
    pub left: Changes,
    /// The source's tenants at the start of the last pass. The inactive ones that were due count as closed.
    pub tenants: SourceTenants,
    /// The tenants that were found equal while they were blocked, and that have stayed blocked. Passes skip them.
    finished: BTreeSet<Tenant>,
    /// The objects that only the target has, and that the current pass has not deleted.
    kept: ChangesByTenant,
    /// Finds the objects that a merge must not overwrite; `None` if the job protects nothing.
    existing: Option<Box<TargetObjectReader>>,
    current: PassResult,
    done: CaughtUp,
}

impl<'a> CatchUp<'a> {
    pub fn new(member: &'a CollectionCopy<'a>, facts: &'a MemberFacts) -> Result<Self> {
        let mut passes = CatchUp::from_records(member, facts)?;
        member.watch.reset();
        if member.verifies_before_block()? {
            passes.forget_versions()?;
        }
        Ok(passes)
    }

    /// Continues with what the job has recorded, and changes nothing.
    pub fn from_records(member: &'a CollectionCopy<'a>, facts: &'a MemberFacts) -> Result<Self> {
        let copied = member.open_source_versions_file()?;
        Ok(CatchUp {
            member,
            facts,
            started: member.began,
            copied: Arc::new(copied),
            known_in_target: BTreeSet::new(),
            definition: member.source_definition.clone(),
            unproven: None,
            compared: Vec::new(),
            rejected: member.reject_reasons()?,
            is_stuck: false,
            left: Changes::default(),
            tenants: SourceTenants::default(),
            finished: BTreeSet::new(),
            kept: ChangesByTenant::new(),
            existing: None,
            current: PassResult::default(),
            done: facts.catch_up_result().cloned().unwrap_or_default(),
        })
    }

    /// Returns what the passes have done so far, with the objects that are still rejected.
    pub fn progress_so_far(&self) -> CaughtUp {
        let rejects = self.rejected.clone().into_iter();
        CaughtUp {
            rejects: rejects
                .map(|(key, reason)| Reject { key, reason })
                .collect(),
            ..self.done.clone()
        }
    }

    /// Returns the results of the earlier stages together with that of the passes so far.
    pub fn facts_so_far(&self) -> MemberFacts {
        let mut facts = self.facts.clone();
        facts.record_catch_up(self.progress_so_far());
        facts
    }

    /// The size of the file of copied versions.
    pub fn versions_bytes(&self) -> u64 {
        self.copied.size_bytes()
    }

    /// Forgets which versions were copied, so that all objects of all tenants are compared by their contents.
    fn forget_versions(&mut self) -> Result<()> {
        self.member.watch.reset();
        self.known_in_target.clear();
        self.finished.clear();
        self.copied.clear()
    }

    /// The number of rejected objects.
    pub fn rejected_count(&self) -> usize {
        self.rejected.len()
    }

    /// Checks that the job may still write to the target, and records that it does.
    async fn begin_writing(&self) -> Result<()> {
        self.member.session.stop.check()?;
        // Somebody may have switched the alias by hand, and a pass would then undo the applications' writes.
        let policy = self.member.session.context().policy;
        if let Some(name) = self.member.alias_to_switch()?
            && policy
                .run("find the alias", || self.member.alias_leads_to_target())
                .await?
        {
            return Err(alias_in_use_error(&name, &self.member.target.name));
        }
        self.member.set_left_to_applications(false)
    }

    /// Runs one pass: copies the objects that have changed in the source, and deletes those that are gone. If
    /// `writes_blocked` is set, it compares the handled objects once more.
    pub async fn run_pass_with_retries(&mut self, writes_blocked: bool) -> Result<()> {
        self.begin_writing().await?;
        self.current.writes_blocked = writes_blocked;
        let began = Instant::now();
        let mut restarts = 0;
        let mut repeats = 0;
        let mut before = usize::MAX;
        while let Err(error) = erased(self.try_pass_once(restarts > 0)).await {
            // Only a try with the same tenants as the one before is a repeat.
            repeats = if self.compared.len() < before {
                0
            } else {
                repeats + 1
            };
            before = self.compared.len();
            if restarts == MAX_RESTARTS || !self.is_caused_by_tenant(&error, repeats).await? {
                return Err(error);
            }
            restarts += 1;
        }
        self.current.milliseconds += whole_millis(began.elapsed());
        Ok(())
    }

    /// Copies the rejected objects of active tenants again. Those of a tenant that falls asleep stay rejected until its
    /// next comparison.
    pub async fn retry_rejected(&mut self) -> Result<()> {
        let mut repeats = 0;
        while let Err(error) = erased(self.retry_rejected_once()).await {
            let now = self
                .member
                .compare_tenants(self.facts, &self.done.tenants)
                .await?;
            if !now.may_explain(&error, &self.compared, repeats) {
                return Err(error);
            }
            self.compared
                .retain(|it| now.active.binary_search(it).is_ok());
            repeats += 1;
        }
        Ok(())
    }

    async fn retry_rejected_once(&mut self) -> Result<()> {
        self.is_stuck = false;
        let deleted = &self.done.tenants.deleted;
        self.rejected
            .retain(|key, _| !deleted.contains(key.tenant.as_str()));
        let mut keys: Vec<Key> = self.rejected.keys().cloned().collect();
        keys.retain(|key| self.is_tenant_compared(key));
        if keys.is_empty() {
            return Ok(());
        }
        let began = Instant::now();
        let copier = self.update_schema_and_build_copier().await?;
        self.copied.set_version_of_keys(&keys, Version::Uncertain)?;
        for some in keys.chunks(copier.comparison.objects_per_request()) {
            let unreadable = copier
                .comparison
                .source
                .read_objects_tolerating_unreadable(some)
                .await?
                .unreadable;
            let mut readable = some.to_vec();
            readable.retain(|key| unreadable.iter().all(|it| it.key != *key));
            self.is_stuck |= !unreadable.is_empty();
            self.add_rejects(unreadable);
            self.copy_changed_objects(&copier, &readable).await?;
        }
        self.current.milliseconds += whole_millis(began.elapsed());
        Ok(())
    }

    /// Adds the current pass, including its retries of rejected objects, to the finished passes. Returns the number of
    /// objects that the pass has copied or deleted.
    pub fn record_finished_pass(&mut self) -> u64 {
        let pass = std::mem::take(&mut self.current);
        self.done.passes.push(pass);
        pass.copied + pass.deleted
    }

    /// True if the last pass compared the tenant of this object.
    fn is_tenant_compared(&self, key: &Key) -> bool {
        let tenant = self.member.request.tenant_in_source(&key.tenant);
        self.compared.binary_search(tenant).is_ok()
    }

    /// True if a tenant of the last pass may have caused `error`, because it was deleted or deactivated.
    async fn is_caused_by_tenant(&self, error: &Error, repeats: u64) -> Result<bool> {
        let now = self.member.compare_tenants(self.facts, &self.done.tenants);
        Ok(now.await?.may_explain(error, &self.compared, repeats))
    }

    /// Makes one try at a pass: updates the target's tenants, and applies the source's changes to its objects.
    async fn try_pass_once(&mut self, is_restart: bool) -> Result<()> {
        let session = self.member.session;
        session.stop.check()?;
        let doing = "copy what was changed in the source";
        session.reporter.event(&Event::Stage { doing });
        self.note_start_of_read().await?;
        let mut tenants = self.mirror_source_tenants().await?;
        if is_restart {
            tenants.postpone_activated_since(&self.tenants.active);
        }
        let due = self.due_tenants(&tenants);
        tenants.closed.extend(due.iter().map(Tenant::to_string));
        self.left = self.member.watch.differences_in(&tenants.inactive);
        tenants.store_changed_tenant_counts(&mut self.left);
        self.finished
            .retain(|it| tenants.active.binary_search(it).is_ok());
        self.compared.clone_from(&tenants.active);
        self.compared.retain(|it| !self.finished.contains(it));
        self.tenants = tenants;
        let copier = self.update_schema_and_build_copier().await?;
        erased(self.apply_changes_checking_replicas(&copier)).await
    }

    async fn note_start_of_read(&mut self) -> Result<()> {
        let member = self.member;
        self.started = if self.current.writes_blocked {
            i64::MAX
        } else {
            let time = member.session.server_handle(&member.source).server_time();
            time.await?.unwrap_or(member.began)
        };
        Ok(())
    }

    /// Applies the changes in the compared tenants to the target, and checks that no replica of the source was stale.
    async fn apply_changes_checking_replicas(&mut self, copier: &Copier) -> Result<()> {
        let member = self.member;
        let session = self.member.session;
        let policy = session.context().policy;
        let name = &member.request.collection;
        let waiting = policy.apart();
        if self.current.writes_blocked {
            let mut counts =
                ReadCompletenessCheck::new(&waiting, &member.source, name, self.compared.clone());
            counts.reset_and_count_before_read().await?;
            self.apply_changes_to_target(copier).await?;
            self.unproven = match counts.require_proven_complete_read().await {
                Err(error) if error.kind() != Kind::Exhausted => return Err(error),
                proof => proof.err(),
            };
            return Ok(());
        }
        let mut check = StaleReplicaCheck::new(
            session,
            &waiting,
            &member.source,
            name,
            self.compared.clone(),
        );
        loop {
            check.record_counts_before_read().await?;
            self.apply_changes_to_target(copier).await?;
            if check.decide_whether_to_reread().await?.is_break() {
                return Ok(());
            }
        }
    }

    async fn apply_changes_to_target(&mut self, copier: &Copier) -> Result<()> {
        self.kept.clear();
        let mut knew_target = true;
        for tenant in &self.compared {
            knew_target &= self.known_in_target.remove(tenant);
        }
        // Nothing else writes to a collection that the job has created, so the source alone shows what was changed.
        if self.current.writes_blocked
            && knew_target
            && self.member.job_created_target(self.facts)?
        {
            self.apply_changes_listing_source(copier).await?;
        } else {
            self.apply_changes_listing_both(copier).await?;
        }
        self.known_in_target.extend(self.compared.iter().cloned());
        Ok(())
    }

    /// Adds the source's new properties to the target, and returns a copier for the current schemas.
    async fn update_schema_and_build_copier(&mut self) -> Result<Copier> {
        let member = self.member;
        let mut now = member.read_both_schemas().await?;
        if now.source_vector_names_changed(&self.definition)? {
            self.forget_versions()?;
        }
        self.definition = now.source.clone();
        let new = member.properties_missing_in_target(self.facts, &now)?;
        if !new.is_empty() {
            now.target = member.add_properties_to_target(&new).await?;
        }
        let mut comparison = Comparison {
            copied: Some(self.copied.clone()),
            rejected: self.rejected.keys().cloned().collect(),
            ..member.build_comparison(&now, &self.compared)?
        };
        if member.job_created_target(self.facts)? {
            comparison.protected = Arc::default();
        }
        self.existing = None;
        if !comparison.protected.is_empty() {
            let sinks = member.build_sink_factory(&now.source, &now.target)?;
            let reader = sinks.existing_objects_reader(member.target.rules.with_vectors)?;
            self.existing = Some(Box::new(reader));
        }
        Copier::new(member, &now, comparison)
    }

    /// Finds the changes by listing both source and target, and applies them to the target.
    async fn apply_changes_listing_both(&mut self, copier: &Copier) -> Result<()> {
        let mut differences = copier.comparison.difference_reader();
        while let Some(found) = differences.next().await? {
            self.record_copied_versions(found.equal)?;
            let mut changed = Vec::new();
            let mut deleted = Vec::new();
            let mut added = 0;
            for (key, change) in found.changed {
                added += u64::from(matches!(change, Change::Added | Change::Lost));
                match change {
                    Change::Removed => deleted.push(key),
                    _ => changed.push(key),
                }
            }
            changed.sort();
            self.copy_changed_objects(copier, &changed).await?;
            self.current.added += added;
            self.delete_from_target(copier, &deleted).await?;
        }
        Ok(())
    }

    /// Finds the changes by listing only the source and comparing it with the recorded versions, and applies them to
    /// the target. This takes half the time of listing both, which matters while writes are blocked.
    async fn apply_changes_listing_source(&mut self, copier: &Copier) -> Result<()> {
        let parts = parallel_listing_ranges(&self.compared).into_iter();
        let lists = parts.map(|part| self.list_changed_and_deleted_keys(&copier.comparison, part));
        let parts = try_join_all(lists).await?;
        let group = copier.comparison.objects_per_request();
        for part in &parts {
            for some in part.changed.chunks(group) {
                self.copy_changed_objects(copier, some).await?;
                let added = some.iter().filter(|it| part.added.contains(*it));
                self.current.added += added.count() as u64;
            }
        }
        for some in parts.iter().flat_map(|part| part.deleted.chunks(group)) {
            self.delete_from_target(copier, some).await?;
        }
        Ok(())
    }

    async fn list_changed_and_deleted_keys(
        &self,
        comparison: &Comparison,
        part: KeyRange,
    ) -> Result<ChangedKeys> {
        let source = comparison
            .source
            .live
            .new_object_source(Fields::Keys, self.compared.clone())
            .only(self.member.selection.clone())
            .with_tenant_renamed(self.member.request.moved.clone());
        let KeyRange { after, until } = part;
        let recorded =
            |key: &Key| key.in_tenant(&self.member.request.tenant_in_target(&key.tenant));
        let copied = comparison.version_reader(
            &self.copied,
            after.as_ref().map(recorded),
            until.as_ref().map(recorded),
        );
        let listed = Keys::within(
            &comparison.policy,
            &source,
            vec![Bounds::Keys { after, until }],
        );
        let mut keys = KeyMerge::new(copied, listed);
        let mut found = ChangedKeys::default();
        while let Some((key, pair)) = keys.next().await? {
            match pair {
                // Deleted tenants are gone from the target, too.
                Pair::First(_) if !self.is_tenant_compared(&key) => {}
                Pair::First(_) => found.deleted.push(key),
                Pair::Both(version, now) if version == Version::Updated(now.updated) => {}
                _ if comparison.rejected.contains(&key) => {}
                Pair::Second(_) => {
                    found.added.insert(key.clone());
                    found.changed.push(key);
                }
                Pair::Both(..) => found.changed.push(key),
            }
        }
        Ok(found)
    }

    /// Records that the target has these objects, each with its update time in the source.
    fn record_copied_versions(&self, objects: Vec<(Key, i64)>) -> Result<()> {
        let version = |(key, updated)| (key, Version::from_update_time(updated, self.started));
        self.copied.add(objects.into_iter().map(version))
    }

    /// Creates the source's new tenants in the target, and deletes those that the source no longer has. Returns the
    /// source's tenants as they compare with the target afterwards.
    async fn mirror_source_tenants(&mut self) -> Result<SourceTenants> {
        let member = self.member;
        let facts = self.facts;
        let policy = member.session.context().policy;
        let look = || member.compare_and_activate_tenants(facts, &self.done.tenants);
        let found = policy.run("list tenants", look).await?;
        let new = found.new.iter();
        let new = new.filter(|tenant| member.can_read(tenant.status));
        let new: Vec<TenantState> = new.cloned().collect();
        let deleted = if member.request.merge {
            Vec::new()
        } else {
            found.deleted.clone()
        };
        if new.is_empty() && deleted.is_empty() {
            return Ok(found);
        }
        // Check the source's identity, because every tenant would look deleted if the source were gone or replaced.
        member.require_same_ends().await?;
        if !deleted.is_empty() {
            let client = &member.target.client;
            let name = &member.target.name;
            member
                .session
                .server_handle(client)
                .delete_tenants(name, &deleted)
                .await?;
            self.done.tenants.mark_deleted(&deleted);
        }
        let names: Vec<String> = new.iter().map(|tenant| tenant.name.clone()).collect();
        member.target.create_active_tenants(new).await?;
        // Only an earlier attempt can have written to a tenant that this one has just created.
        if !member.target.is_resumed {
            self.known_in_target
                .extend(names.iter().map(|it| Tenant::named(it)));
        }
        self.done.tenants.mark_created(names.into_iter());
        let look = || member.compare_and_activate_tenants(facts, &self.done.tenants);
        policy.run("list tenants", look).await
    }

    /// Copies the current version of the objects with these sorted keys, and updates the recorded versions and rejects.
    async fn copy_changed_objects(&mut self, copier: &Copier, keys: &[Key]) -> Result<()> {
        self.member.session.stop.check()?;
        if keys.is_empty() {
            return Ok(());
        }
        self.copied.set_version_of_keys(keys, Version::Uncertain)?;
        let copied = erased(self.copy_unless_erasing(copier, keys)).await?;
        self.current.copied += copied.written.len() as u64;
        self.is_stuck |= !copied.refused.is_empty();
        for key in keys {
            self.rejected.remove(key);
        }
        self.add_rejects(copied.refused);
        self.add_rejects(copied.unlinked);
        if self.current.writes_blocked {
            let mut others = keys.to_vec();
            others.retain(|key| !self.rejected.contains_key(key));
            let left = copier.comparison.count_differences_among(&others).await?;
            self.left.add_object_counts(left);
            if !left.is_empty() {
                return Ok(());
            }
        }
        self.record_copied_versions(copied.written)
    }

    fn add_rejects(&mut self, rejects: Vec<Reject>) {
        self.rejected
            .extend(rejects.into_iter().map(|it| (it.key, it.reason)));
    }

    /// Deletes from the target those of these objects that the source no longer has. A merge into an existing
    /// collection or tenant keeps them.
    async fn delete_from_target(&mut self, copier: &Copier, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        self.copied.set_version_of_keys(keys, Version::Uncertain)?;
        let deleted = if self.member.job_created_target(self.facts)? {
            self.member.target.record_thinned_tenants(keys)?;
            copier.delete_if_gone_from_source(self.member, keys).await?
        } else {
            Vec::new()
        };
        self.current.deleted += deleted.len() as u64;
        for key in keys.iter().filter(|it| deleted.binary_search(it).is_err()) {
            let tenant = self.member.request.tenant_in_source(&key.tenant);
            self.kept.entry(tenant.clone()).or_default().removed += 1;
        }
        if self.current.writes_blocked {
            let left = copier.comparison.count_present_in_target(keys).await?;
            self.left.removed += left;
            if left > 0 {
                return Ok(());
            }
        }
        self.copied.set_version_of_keys(&deleted, Version::Deleted)
    }
}

impl CollectionCopy<'_> {
    /// True if the alias of `--switch-alias` already leads to the target, so that applications use it.
    pub(in crate::commands::copy) async fn alias_leads_to_target(&self) -> Result<bool> {
        let Some(alias) = self.alias_to_switch()? else {
            return Ok(false);
        };
        // The server capitalises the name of an alias like that of a collection.
        let alias = CollectionName::parse(&alias)?;
        let aliases = self.target.client.aliases().of(&self.target.name).await?;
        Ok(aliases.iter().any(|name| name == alias.as_str()))
    }
}

/// A range of keys that one pass of the catch-up compares, in parallel with other ranges.
struct KeyRange {
    after: Option<Key>,
    until: Option<Key>,
}

/// The keys in one range that must be copied again, and those that must be deleted from the target.
#[derive(Default)]
struct ChangedKeys {
    changed: Vec<Key>,
    /// Those of the `changed` keys that were never copied.
    added: BTreeSet<Key>,
    deleted: Vec<Key>,
}

/// Divides a collection into ranges that are listed in parallel: by ids without tenants, and otherwise into groups of
/// whole tenants.
fn parallel_listing_ranges(tenants: &[Tenant]) -> Vec<KeyRange> {
    let borders: Vec<Key> = if tenants == [Tenant::NONE] {
        let id = |part: u128| ObjectId::from_u128((u128::MAX / PARTS as u128 + 1) * part - 1);
        (1..PARTS as u128).map(|part| Key::of(id(part))).collect()
    } else {
        let some = tenants.chunks(tenants.len().div_ceil(PARTS).max(1));
        some.filter_map(|some| some.last().map(Key::last_in))
            .collect()
    };
    let borders = borders.into_iter().map(Some);
    let afters = [None].into_iter().chain(borders.clone());
    let parts = afters.zip(borders.chain([None]));
    parts
        .map(|(after, until)| KeyRange { after, until })
        .collect()
}
