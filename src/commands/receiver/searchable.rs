//! The last stage of a job that writes: applications find every object that it has written.
//!
//! The indexes are flushed first, so that a later crash of the server takes nothing away from what the check has seen.
//! The stage can run several times in a job. After its first time in a run, it looks only at what was written since.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::archive::Training;
use crate::commands::listing::key_merge::{KeyStream, Next};
use crate::commands::listing::versions::{Version, VersionReader, Versions};
use crate::commands::live::indexes::{
    Filled, Findings, IndexCheck, MAX_MENDS, Miss, Rounds, UNREACHED, UNSTABLE, keys_of,
};
use crate::commands::live::tenants::paused;
use crate::commands::receiver::Target;
use crate::commands::receiver::findability::Findability;
use crate::commands::receiver::indexing::Recent;
use crate::commands::receiver::searched::Searched;
use crate::commands::session::Running;
use crate::commands::session::notes::SKIPS_INDEX_WAIT;
use crate::error::{Error, Reaction, Result};
use crate::event::Event;
use crate::model::{Key, ObjectId, Tenant};
use crate::weaviate::{Index, Recognise};

/// The number of objects that are indexed again between two checks of the collection.
const GROUP: usize = 4_000;

/// What the stage needs from the job.
pub(in crate::commands) trait Writer: Sync {
    /// The keys of all objects that the job has written. They are asked for only if they are checked.
    fn written(&self) -> Running<'_, &Versions>;

    /// False once applications may use the collection, although no alias leads to it.
    fn is_alone(&self) -> bool {
        true
    }

    /// The state of the source's quantizers; `None` if the stage must not train.
    fn training(&self) -> Result<Option<Training>> {
        Ok(None)
    }

    /// True if the job's own passes copy what the target lacks. Its keys then include deleted and refused objects.
    fn catches_up(&self) -> bool {
        false
    }

    /// Called before these objects, which are sorted, get new update times.
    fn before_mending<'s>(&'s self, _: &'s [Key]) -> Running<'s, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Writes these objects, which are sorted, again from the source of the job.
    fn write_again<'s>(&'s self, _: &'s [Key]) -> Running<'s, ()> {
        Box::pin(async { Ok(()) })
    }
}

impl Target<'_> {
    /// Runs the stage in all tenants, or `only` in some, and records its result in the job.
    pub fn make_searchable<'s>(
        &'s self,
        writer: &'s dyn Writer,
        only: Option<BTreeSet<Tenant>>,
    ) -> Running<'s, ()> {
        Box::pin(async move {
            let recent = self.indexing.recent.lock().clone();
            let (only, keys) = match recent {
                None => (only, None),
                Some(Recent { keys: None, .. }) => return Ok(()),
                Some(Recent { tenants, keys }) => (Some(tenants), keys),
            };
            let mut stage = self.index_stage(writer, keys.as_deref()).await?;
            if keys.is_none() {
                stage.result = Findability::default();
                let end_pause = || Box::pin(paused::end(&self.folder, &self.client, &self.name));
                stage
                    .check
                    .live
                    .policy
                    .run("activate tenants", end_pause)
                    .await?;
                Box::pin(stage.prepare_check()).await?;
            }
            for mut window in self.windows().await? {
                window.retain(|it| {
                    *it == Tenant::NONE || only.as_ref().is_none_or(|only| only.contains(it))
                });
                if !window.is_empty() {
                    let tenants = window.iter().cloned().collect();
                    self.with_active(&window, Box::pin(stage.run(&tenants)))
                        .await?;
                }
            }
            stage.searched.save()?;
            stage.record()?;
            self.indexing.mender.forget_outages()?;
            *self.indexing.recent.lock() = Some(Recent::default());
            Ok(())
        })
    }

    /// Runs the stage in tenants that the caller keeps active, and adds its result to that of the job.
    pub fn make_searchable_in<'s>(
        &'s self,
        writer: &'s dyn Writer,
        tenants: &'s BTreeSet<Tenant>,
    ) -> Running<'s, ()> {
        Box::pin(async move {
            let mut stage = self.index_stage(writer, None).await?;
            stage.run(tenants).await?;
            stage.record()
        })
    }

    async fn index_stage<'s>(
        &'s self,
        writer: &'s dyn Writer,
        recent: Option<&'s Versions>,
    ) -> Result<IndexStage<'s>> {
        let policy = self.session.context().policy;
        let look = async || {
            let (same, definition) = tokio::join!(self.guard.check(), self.current_definition());
            same.and(definition)
        };
        let definition = policy.run("check the collection", look).await?;
        self.indexing.mender.follow(&definition)?;
        let check = IndexCheck::new(self.session, self.client.clone(), definition)?;
        if recent.is_some() {
            // Writes may be blocked.
            check.live.rate.lift();
        }
        Ok(IndexStage {
            check,
            result: self.findability()?,
            searched: Searched::unrecorded(self),
            done: 0,
            total: None,
            refilled: 0,
            target: self,
            writer,
            recent,
        })
    }
}

struct IndexStage<'a> {
    target: &'a Target<'a>,
    writer: &'a dyn Writer,
    /// The keys to check in the place of all.
    recent: Option<&'a Versions>,
    check: IndexCheck<'a>,
    result: Findability,
    searched: Searched<'a>,
    /// The number of objects in the tenants that are checked, and in all.
    done: u64,
    total: Option<u64>,
    /// The number of objects that were missing from an index and are mended.
    refilled: u64,
}

impl<'a> IndexStage<'a> {
    /// Counts the objects to check, and finds out how far an earlier run has come.
    async fn prepare_check(&mut self) -> Result<()> {
        if self.target.needs_check()? {
            let total = self.written().await?.count().await?;
            self.searched = Searched::open(self.target, total).await?;
            self.total = Some(total);
        }
        Ok(())
    }

    async fn run(&mut self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let (target, mender) = (self.target, &self.target.indexing.mender);
        let mut doubted = mender.doubted();
        doubted.retain(|key| tenants.contains(&key.tenant));
        if !doubted.is_empty() {
            self.searched.forget(tenants)?;
            self.before_mending(&doubted).await?;
            Box::pin(self.check.resolve(mender, &doubted)).await?;
        }
        if SKIPS_INDEX_WAIT.of(&target.folder.state()?)? == Some(true) {
            self.check.flush(tenants).await?;
            if let Some(queued) = self.check.queued(tenants).await? {
                *self.result.queued.get_or_insert(0) += queued;
                return Ok(());
            }
        }
        Box::pin(self.drain_every_replica(tenants)).await?;
        if mender.outages() > Some(0) {
            self.searched.forget(tenants)?;
        }
        if self.recent.is_none() {
            // Later, writes may be blocked, and the job only repeats those of applications.
            self.check.note_writes();
        }
        let (before, progress) = (self.result.clone(), &target.session.policy.progress);
        let (mut may_repeat, mut rounds, done) = (true, Rounds::default(), self.done);
        // Mending can cut other objects off in a graph, so only a round that mends nothing counts.
        for round in 0.. {
            let (retries, mended, refilled) =
                (progress.retries(), self.result.mended, self.refilled);
            self.result.unfindable.clone_from(&before.unfindable);
            (self.result.cut_off, self.done) = (before.cut_off, done);
            self.result.absent.clone_from(&before.absent);
            self.check.forget_graphs();
            let mut is_changed = Box::pin(self.reconnect(tenants)).await?;
            if target.needs_check()? {
                is_changed |= Box::pin(self.check_all(tenants, round == 0)).await?;
            }
            let is_stable = self.result.mended == mended;
            let is_last = is_stable || !rounds.converge(self.result.mended - mended);
            if is_last {
                is_changed |= Box::pin(self.train(tenants)).await?;
            }
            if is_changed {
                self.check.flush(tenants).await?;
            }
            if is_last && !is_stable && self.refilled > refilled {
                self.result.gaps.failures.insert(UNSTABLE.to_owned());
            } else if is_last && !is_stable {
                let note = format!("after each repair, other objects are {UNREACHED}");
                self.check.note(note);
            }
            // A crash of the server between a change and its flush may undo the change.
            let may_be_undone = is_stable && is_changed && progress.retries() > retries;
            if is_last && !(may_be_undone && std::mem::take(&mut may_repeat)) {
                break;
            }
            self.searched.forget(tenants)?;
        }
        Ok(())
    }

    /// True if it has updated the definition.
    async fn train(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let target = self.target;
        let trainer = target.trainer(&self.check.live.definition)?;
        let Some(trainer) = trainer.filter(|_| self.recent.is_none()) else {
            return Ok(false);
        };
        let (Some(source), true) = (self.writer.training()?, target.is_created()?) else {
            return Ok(false);
        };
        let outcome = trainer
            .train(&source, Some(tenants), Filled::Wholly)
            .await?;
        outcome.notes.into_iter().for_each(|it| self.check.note(it));
        if outcome.is_changed {
            self.check.announce_again();
        }
        Ok(outcome.is_changed)
    }

    /// Drains the queues until that has passed without an outage: a node that is down reports no queue.
    async fn drain_every_replica(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let (check, mender) = (&self.check, &self.target.indexing.mender);
        let Some(tenant) = tenants.first() else {
            return Ok(());
        };
        let look = || {
            check
                .live
                .policy
                .run("check the nodes", || mender.look_at_nodes(tenant))
        };
        let (mut outages, mut mended) = (look().await?, 0);
        loop {
            let is_flushed = check.drain_queue(tenants).await?;
            let now = look().await?;
            if std::mem::replace(&mut outages, now) != now {
                continue;
            }
            let is_unseen = outages > mended && check.has_unseen_replicas();
            if !is_unseen || is_flushed && !check.has_unsafe_queue(tenants).await? {
                return Ok(());
            }
            self.index_all_again(tenants).await?;
            mended = outages;
        }
    }

    /// For holes that may be anywhere in a replica that cannot be searched.
    async fn index_all_again(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let (target, policy) = (self.target, &self.check.live.policy);
        target.session.reporter.event(&Event::Note(&format!(
            "a node may have restarted before its indexes of `{}` were flushed, so every written object is indexed again; with the address of each node (--node-url; --target-node-url for a copy), only the missing ones would be",
            target.name
        )));
        let mut keys = InTenants::of(self.written().await?, tenants);
        loop {
            let mut some = Vec::new();
            while some.len() < GROUP
                && let Some((key, ())) = keys.next().await?
            {
                some.push(key);
            }
            if some.is_empty() {
                return Ok(());
            }
            policy
                .run("check the collection", || target.guard.check())
                .await?;
            if target.rules.merge || !target.is_created()? {
                // Objects that the job has found equal stay untouched.
                some = Box::pin(
                    self.check
                        .updated_since(&some, target.indexing.mender.watches_since()),
                )
                .await?;
            }
            self.before_mending(&some).await?;
            self.check
                .index_again(&target.indexing.mender, &some)
                .await?;
        }
    }

    async fn written(&self) -> Result<&'a Versions> {
        match self.recent {
            Some(recent) => Ok(recent),
            None => self.writer.written().await,
        }
    }

    /// These objects are written again with their references. The tenants that they refer to stay active until others need
    /// their room.
    async fn before_mending(&self, keys: &[Key]) -> Result<()> {
        self.target.inactive.intend(keys)?;
        let tenants = Vec::from_iter(keys.iter().map(|it| it.tenant.clone()));
        self.target
            .activate(&self.target.referred, &tenants)
            .await?;
        self.writer.before_mending(keys).await
    }

    /// True if the job has created the collection, and nothing shows that applications use it.
    async fn is_unused(&self) -> Result<bool> {
        let (target, server) = (self.target, self.check.live.server());
        Ok(self.writer.is_alone()
            && target.is_created()?
            && !server.is_behind_alias(&target.name).await?)
    }

    /// True if it has written anything.
    async fn check_all(&mut self, tenants: &BTreeSet<Tenant>, is_first: bool) -> Result<bool> {
        let (target, written) = (self.target, self.written().await?);
        if !target.client.has_grpc() {
            let policy = target.session.context().policy;
            policy.run("check gRPC", || target.confirm_grpc()).await?;
        }
        let (mut keys, mut is_changed) = (InTenants::of(written, tenants), false);
        keys.found = self.searched.found(tenants);
        self.check
            .show_from(self.done + keys.count_found(written).await?, self.total);
        loop {
            let (check, searched) = (&self.check, &mut self.searched);
            let mut on_found = |keys: &[Key]| {
                let gaps = check.gaps();
                if is_changed || !gaps.failures.is_empty() || !gaps.refusals.is_empty() {
                    return Ok(());
                }
                searched.add(keys, gaps.notes)
            };
            let Some(found) = Box::pin(check.next(&mut keys, &mut on_found)).await? else {
                break;
            };
            self.searched.forget(tenants)?;
            Box::pin(self.mend(found, is_first)).await?;
            is_changed = true;
        }
        self.done += keys.seen;
        Ok(is_changed)
    }

    /// Mends the objects that their repetition has left cut off in a graph. True if there were any.
    async fn reconnect(&mut self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let (check, mender, mut is_changed) = (&self.check, &self.target.indexing.mender, false);
        let mut keys = mender.indexed_again(tenants);
        for attempt in 0..MAX_MENDS {
            let mut misses = check.unreachable(&keys).await?;
            misses.retain(|it| attempt == 0 || it.is_worth_repeating());
            keys = keys_of(&misses);
            if keys.is_empty() {
                break;
            }
            self.searched.forget(tenants)?;
            self.before_mending(&keys).await?;
            check.index_again(mender, &keys).await?;
            check.wait_for_queue(tenants).await?;
            is_changed = true;
        }
        mender.forget_indexed_again(tenants);
        Ok(is_changed)
    }

    async fn mend(&mut self, found: Findings, is_first: bool) -> Result<()> {
        let (target, check, mender) = (self.target, &self.check, &self.target.indexing.mender);
        let policy = target.session.context().policy;
        let mut misses = check.confirm(found.misses, Duration::ZERO).await?;
        let holes = |misses: &[Miss]| misses.iter().filter(|it| !it.is_cut_off).count();
        let holes_before = holes(&misses);
        let (missed, mut lost) = (keys_of(&misses), found.absent);
        lost.retain(|_| !self.writer.catches_up());
        policy
            .run("check the collection", || target.guard.check())
            .await?;
        if !missed.is_empty() {
            let mut around = found.around;
            around.retain(|key| missed.binary_search(key).is_err());
            around.sort();
            // Another replica has other holes in the same batches. Any update can cut an object off, above all in a geo index.
            let has_holes = misses
                .iter()
                .any(|it| !it.is_cut_off && !matches!(it.index, Index::Geo(_)));
            if !(has_holes && check.has_unseen_replicas()) {
                let mut cut_off = check.unreachable(&around).await?;
                cut_off.retain(|it| is_first || it.is_worth_repeating());
                around = keys_of(&cut_off);
            }
            self.before_mending(&missed).await?;
            self.before_mending(&around).await?;
            check.index_again(mender, &around).await?;
            misses = check.mend(mender, misses, is_first).await?;
        }
        let mut cut_off: Vec<Miss> = misses.extract_if(.., |it| it.is_cut_off).collect();
        let is_open = !(misses.is_empty() && lost.is_empty());
        let may_write = is_open && !target.rules.merge && self.is_unused().await?;
        if !(may_write && target.may_have_restarted().await?) {
            // Another program may have deleted them.
            target.absent_keys()?.set(&lost, Version::Uncertain)?;
            self.result.absent.add(&std::mem::take(&mut lost));
        }
        if may_write && !(misses.is_empty() && lost.is_empty()) {
            self.result.lost += lost.len() as u64;
            lost.extend(keys_of(&misses));
            lost.sort();
            misses = self.write_again(&lost, &misses).await?;
        }
        cut_off.extend(misses.extract_if(.., |it| it.is_cut_off));
        let duplicates = cut_off.iter().map(|it| it.duplicates);
        self.result.duplicates = duplicates.fold(self.result.duplicates, usize::max);
        self.refilled += holes_before.saturating_sub(holes(&misses)) as u64;
        let cut_off = keys_of(&cut_off).len();
        self.result.cut_off += cut_off as u64;
        self.result.mended += missed
            .len()
            .saturating_sub(keys_of(&misses).len() + cut_off) as u64;
        self.result.unfindable.add(&misses);
        Ok(())
    }

    /// Deletes the objects that stay missed, and writes all of `keys` from the source. Returns what is missed then.
    async fn write_again(&self, keys: &[Key], stuck: &[Miss]) -> Result<Vec<Miss>> {
        let target = self.target;
        let stuck = keys_of(stuck);
        if target.guard.knows_any(&mut stuck.iter()) {
            let is_kept = |key: &Key| stuck.binary_search(key).is_err();
            target
                .guard
                .change(|marks| marks.witnesses.retain(|it| is_kept(&it.key)))?;
        }
        for key in &stuck {
            let server = self.check.live.server();
            match server.delete_everywhere(&target.name, key).await {
                Err(error) if error.reaction() == Reaction::Forbidden => break,
                deleted => deleted?,
            }
        }
        self.writer.write_again(keys).await?;
        self.check.note_writes();
        self.check.look_again(keys).await
    }

    fn record(mut self) -> Result<()> {
        self.result.gaps.add(self.check.gaps());
        self.result.gaps.notes.append(&mut self.searched.notes);
        self.result.unmended = self.target.indexing.mender.unmended();
        self.target.record_findability(&self.result)
    }
}

/// The keys of some tenants.
struct InTenants<'a> {
    keys: VersionReader<'a>,
    tenants: &'a BTreeSet<Tenant>,
    /// In each tenant, the keys up to this one are left out.
    found: BTreeMap<Tenant, Key>,
    /// The number of keys so far, with those that were left out.
    seen: u64,
}

impl<'a> InTenants<'a> {
    fn of(all: &'a Versions, tenants: &'a BTreeSet<Tenant>) -> Self {
        let end_of = |tenant: &Tenant| Key::of(ObjectId::MAX).in_tenant(tenant);
        // A name without its last letter sorts shortly before it.
        let before = tenants.first().and_then(Tenant::name).map(|name| {
            let mut letters = name.chars();
            letters.next_back();
            end_of(&Tenant::named(letters.as_str()))
        });
        let keys = all.between(before, tenants.last().map(end_of));
        InTenants {
            found: BTreeMap::new(),
            seen: 0,
            keys,
            tenants,
        }
    }

    fn is_found(&self, key: &Key) -> bool {
        self.found.get(&key.tenant).is_some_and(|last| key <= last)
    }

    /// The number of keys that it leaves out.
    async fn count_found(&self, all: &Versions) -> Result<u64> {
        let (mut keys, mut count) = (InTenants::of(all, self.tenants), 0);
        if self.tenants.iter().any(|it| self.found.contains_key(it)) {
            while let Some((key, ())) = keys.next().await? {
                count += u64::from(self.is_found(&key));
            }
        }
        Ok(count)
    }
}

impl KeyStream for InTenants<'_> {
    type Value = ();
    type Error = Error;

    async fn next(&mut self) -> Next<(), Error> {
        while let Some((key, _)) = self.keys.next().await? {
            let is_wanted = self.tenants.contains(&key.tenant);
            self.seen += u64::from(is_wanted);
            if is_wanted && !self.is_found(&key) {
                return Ok(Some((key, ())));
            }
        }
        Ok(None)
    }
}
