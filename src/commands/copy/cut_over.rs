//! `--block-writes`: copies the last changes while the source refuses writes, and switches the alias.
//!
//! A run may be killed at any point. The next one allows writes again and repeats the cut-over, unless the alias already
//! leads to the target: then applications write there, and another pass would undo their changes. So the result of the
//! last pass is recorded before the alias is switched.

use std::time::{Duration, Instant};

use crate::commands::copy::BlockWrites;
use crate::commands::copy::catch_up::CatchUp;
use crate::commands::copy::changes::Changes;
use crate::commands::copy::facts::{CopyFacts, CutOver};
use crate::commands::copy::request::{ALIAS, block_writes};
use crate::commands::copy::verb::Copy;
use crate::commands::obligations;
use crate::commands::obligations::blocked_writes::WriteBlock;
use crate::commands::tenants::activation::UNCOUNTED;
use crate::error::{Error, Kind, Result};
use crate::job::{Job, Verdict};
use crate::journal::Note;
use crate::model::CollectionName;
use crate::retry::Policy;

/// In the job's state: the result of the last pass, as JSON.
const PASSED: Note<String> = Note::named("cut over");

impl Copy<'_> {
    /// Ends with a source that accepts writes again, whatever happens. Only after success it may stay blocked.
    pub(super) async fn cut_over(&self, job: &Job, facts: &CopyFacts) -> Result<CutOver> {
        let asked = block_writes(&self.target.folder.state()?)?;
        let BlockWrites { at_most, stays } = asked.unwrap_or(BlockWrites {
            at_most: Duration::ZERO,
            stays: false,
        });
        let outcome = match self.switched_before(facts).await? {
            Some(done) => Ok(done),
            None => self.copy_last_changes(job, facts, at_most).await,
        };
        let is_complete =
            |done: &CutOver| done.changes.are_none() && self.rejected(job, done.changes.gone) == 0;
        let ending = Instant::now();
        let ended = match stays && outcome.as_ref().is_ok_and(is_complete) {
            true => self.leave_blocked().await,
            false => self.allow_writes().await,
        };
        match (outcome, ended) {
            (Ok(mut done), Ok(())) => {
                done.blocked_ms += millis(ending.elapsed());
                self.target.count_what_is_left().await?;
                Ok(done)
            }
            (Ok(_), Err(error)) => Err(error),
            (Err(error), Ok(())) => Err(error),
            (Err(error), Err(why)) => {
                // The end of the run and the next run try it again.
                self.session
                    .warn(&format!("writes could not be allowed again: {why}"));
                Err(error.with_kept(format!(
                    "writes to `{}` are still blocked",
                    self.request.collection
                )))
            }
        }
    }

    fn write_block(&self) -> WriteBlock<'_> {
        WriteBlock {
            session: self.session,
            client: &self.source,
            folder: &self.target.folder,
            name: &self.request.collection,
        }
    }

    async fn allow_writes(&self) -> Result<()> {
        let (folder, guard) = (&self.target.folder, &self.source_guard);
        obligations::settle_if_same(self.session, folder, &self.source, guard).await
    }

    /// For `--leave-blocked`. An earlier run may have allowed writes again.
    async fn leave_blocked(&self) -> Result<()> {
        let block = self.write_block();
        block.block(&self.session.context().policy).await?;
        block.stay()
    }

    /// The result of an earlier attempt that has switched the alias.
    async fn switched_before(&self, facts: &CopyFacts) -> Result<Option<CutOver>> {
        let state = self.target.folder.state()?;
        if !self.alias_leads_to_target().await? {
            return Ok(None);
        }
        let Some(passed) = PASSED.of(&state)? else {
            // A run without --block-writes may have switched it after its comparison.
            return Ok(facts.changes().ok().map(|changes| CutOver {
                caught_up: facts.caught_up().cloned().unwrap_or_default(),
                changes: *changes,
                is_switched: Some(true),
                ..CutOver::default()
            }));
        };
        let passed = serde_json::from_str(&passed).map_err(|cause| {
            let what = format!("job {} has no readable result of its last pass", state.job);
            Error::new(Kind::JournalDamaged, what).with_cause(cause)
        })?;
        Ok(Some(passed))
    }

    async fn alias_leads_to_target(&self) -> Result<bool> {
        let Some(alias) = ALIAS.of(&self.target.folder.state()?)? else {
            return Ok(false);
        };
        // The server writes aliases like names of collections.
        let alias = CollectionName::parse(&alias)?;
        let aliases = self.target.client.aliases(&self.target.name).await?;
        Ok(aliases.iter().any(|name| name == alias.as_str()))
    }

    /// Catches up, blocks writes, copies what is left, and switches the alias if nothing is missing.
    async fn copy_last_changes(
        &self,
        job: &Job,
        facts: &CopyFacts,
        at_most: Duration,
    ) -> Result<CutOver> {
        let mut passes = CatchUp::new(self, facts)?;
        passes.until_small().await?;
        if passes.took > at_most {
            // The first pass compares more than later ones.
            passes.pass(None).await?;
        }
        if passes.took > at_most {
            return Err(too_slow(&format!(
                "a pass over the changes takes {}",
                words(passes.took)
            )));
        }
        let gone = self.gone().await?;
        let alias = ALIAS.of(&self.target.folder.state()?)?;
        if alias.is_some() && self.rejected(job, gone) > 0 {
            // The alias will not be switched, so there is no reason to block writes.
            let mut facts = facts.clone();
            facts.catch_up(passes.done.clone());
            return Ok(CutOver {
                changes: self.compare(&facts).await?,
                caught_up: passes.done,
                is_switched: Some(false),
                ..CutOver::default()
            });
        }
        // Applications may use the target in a moment.
        self.target.guard.check().await?;
        obligations::settle(
            self.session,
            &self.target.folder,
            &self.target.client,
            &self.target.name,
        )
        .await?;
        let source_time = self.source.server_time().await?.unwrap_or_default();
        let target_time = self.target.client.server_time().await?.unwrap_or_default();
        let began = Instant::now();
        let mut changes = self.last_pass(&mut passes, at_most).await?;
        changes.uncounted = UNCOUNTED.of(&self.target.folder.state()?)?.unwrap_or(0);
        changes.gone = gone;
        let mut done = CutOver {
            caught_up: passes.done,
            changes,
            is_switched: alias.as_ref().map(|_| changes.are_none()),
            blocked_ms: millis(began.elapsed()),
            source_time,
            target_time,
        };
        if let Some(alias) = alias.filter(|_| changes.are_none()) {
            self.switch_after(&done, &alias).await?;
            done.blocked_ms = millis(began.elapsed());
        }
        Ok(done)
    }

    /// Blocks writes and copies what is left. Returns what still differs then. If writes were accepted in the meantime,
    /// starts again, as long as there is time.
    async fn last_pass(&self, passes: &mut CatchUp<'_>, at_most: Duration) -> Result<Changes> {
        let deadline = tokio::time::Instant::now() + at_most;
        let policy = Policy {
            patience: Some(at_most),
            ..self.session.context().policy.apart()
        };
        let block = self.write_block();
        loop {
            // Not limited in time: a request that is given up could still block a shard later.
            block.block(&policy).await?;
            let mut changes = Changes::default();
            let pass = passes.pass(Some(&mut changes));
            let is_over = tokio::time::timeout_at(deadline, pass).await;
            let Ok(handled) = is_over else {
                return Err(too_slow(&format!(
                    "the last changes were not copied within {}",
                    words(at_most)
                )));
            };
            handled?;
            let ready = policy.run("check the shards", || block.ready()).await?;
            let Some(shard) = ready.first() else {
                return Ok(changes);
            };
            self.session.warn(&format!(
                "shard `{shard}` of `{}` accepted writes in the meantime, for example because the server was restarted; writes are blocked again and the last changes are copied once more",
                self.request.collection
            ));
        }
    }

    /// Switches the alias after the result of the last pass is recorded.
    async fn switch_after(&self, done: &CutOver, alias: &str) -> Result<()> {
        let text = serde_json::to_string(done).map_err(|cause| {
            Error::new(Kind::Failed, "cannot record the result of the last pass").with_cause(cause)
        })?;
        let folder = &self.target.folder;
        folder.update_state(|state| PASSED.set(state, &text))?;
        self.target.guard.check().await?;
        let (client, name) = (&self.target.client, &self.target.name);
        let policy = self.session.context().policy;
        let switch = || client.point_alias(alias, name);
        match policy.run("switch the alias", switch).await {
            // Only the reply may be lost.
            Err(error) if !self.alias_leads_to_target().await.unwrap_or(false) => Err(error),
            _ => Ok(()),
        }
    }

    /// The number of objects that were rejected and still exist in the source.
    fn rejected(&self, job: &Job, gone: u64) -> u64 {
        let references = job.references.values();
        let of_objects = job.tally.rejected.saturating_sub(gone);
        of_objects + references.map(|tally| tally.rejected).sum::<u64>()
    }

    /// Without `--block-writes`: points the alias at the target, unless something is missing there. Returns whether it
    /// did.
    pub(super) async fn switch_alias(&self, job: &Job, facts: &CopyFacts) -> Result<bool> {
        let Some(alias) = ALIAS.of(&self.target.folder.state()?)? else {
            return Ok(false);
        };
        let changes = facts.changes()?;
        let is_verified = match self.is_to_be_verified()? {
            true => facts.verification()?.verdict == Verdict::Complete,
            false => true,
        };
        if self.rejected(job, changes.gone) > 0 || !changes.are_none() || !is_verified {
            return Ok(false);
        }
        self.target.guard.check().await?;
        let (client, name) = (&self.target.client, &self.target.name);
        client.point_alias(&alias, name).await?;
        Ok(true)
    }
}

fn too_slow(what: &str) -> Error {
    Error::new(Kind::Exhausted, format!("{what}, and --block-writes-at-most does not allow that"))
        .with_kept("the source accepts writes, and no alias was changed")
        .with_hint("run the command again with --resume and a higher --block-writes-at-most, or when applications write less")
}

fn words(time: Duration) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_millis(millis(time)))
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
