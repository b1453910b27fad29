//! Runs the cut-over of `--block-writes`.
//!
//! The *cut-over* is the last step of a live migration, in which applications move from the source to the target. It
//! blocks writes to the source, copies the last changes, and, with `--switch-alias`, points the alias to the target.
//!
//! An attempt may be killed at any point. The next one allows writes again and repeats the cut-over, unless the alias
//! already leads to the target: then applications write there, and another pass would undo their changes. So the result
//! of the last pass is recorded before an alias is switched. If only some aliases of a group were switched, the
//! cut-over is repeated for the other collections.

use std::time::{Duration, Instant};

use crate::archive::ReplicaReadGuarantee;
use crate::commands::copy::BlockWrites;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{CutOver, MemberFacts};
use crate::commands::copy::job_settings::{
    recorded_write_block_settings, switches_aliases, whole_millis,
};
use crate::commands::copy::migration::catch_up::CatchUp;
use crate::commands::copy::migration::late_writes::{self, Coverage};
use crate::commands::copy::migration::left_blocked;
use crate::commands::copy::migration::rounds::{Participant, Rounds};
use crate::error::{Error, Kind, Result};
use crate::job::{Job, Member, Verdict};
use crate::journal::{Note, NoteName, Obligation};
use crate::live::obligations::block_limit::{
    BlockLimit, NOT_SWITCHED, block_time_limit_error, format_in_whole_millis,
};
use crate::live::obligations::blocked_writes::{WriteBlock, is_write_block};
use crate::live::obligations::{self, drain};
use crate::live::server::ServerHandle;
use crate::proof::ReadyForSwitch;
use crate::retry::Policy;
use crate::sync::erased;
use crate::weaviate::version_numbers;

/// The note with the result of the last pass with blocked writes, as JSON. It is recorded before an alias is switched.
const PASSED: Note<String> = Note::new(NoteName::CUT_OVER);
/// The note that describes what went wrong in the source while writes were blocked, such as a new property without an
/// index.
pub(in crate::commands::copy) const DAMAGE: Note<String> = Note::new(NoteName::DAMAGE_BY_BLOCK);
/// The most times that a cut-over blocks writes. It tries again if its last pass is not proven to have seen every
/// replica.
const MAX_BLOCKS: u32 = 3;
/// The number of passes with blocked writes after which a cut-over stops repeating them, although source and target
/// still differ.
const MAX_BLOCKED_PASSES: u32 = 3;

/// Runs the cut-over of `--block-writes` for all collections, and stores its results. It allows writes to the sources
/// again whatever happens, except after a complete copy with `--leave-blocked`.
pub(in crate::commands::copy) async fn cut_over(
    job: &Job,
    group: &mut [Participant<'_>],
) -> Result<()> {
    let Some(&(first, _)) = group.first() else {
        return Ok(());
    };
    let Some(asked) = recorded_write_block_settings(&first.target.folder.state()?)? else {
        return Ok(());
    };

    let mut blocked = Vec::new();
    let outcome = erased(cut_over_unswitched_collections(
        job,
        group,
        &asked,
        &mut blocked,
    ))
    .await;
    // An error must not end this function before writes are allowed again. The report of the job meets it, too.
    let has_right_filters =
        |(member, _): &Participant<'_>| matches!(member.target.has_outdated_objects(), Ok(false));
    let stays = asked.stays
        && group.iter().all(has_right_filters)
        && outcome.as_ref().is_ok_and(|all| {
            all.iter()
                .all(|it| it.is_complete() && it.is_switched != Some(false))
        });

    // This does not count as blocked time, because applications already write to the target.
    let results = outcome.as_deref().unwrap_or_default();
    erased(watch_sources_after_last_pass(
        group, results, &blocked, stays,
    ))
    .await?;

    let ending = Instant::now();
    let mut ended = Ok(());
    for (member, _) in &*group {
        if let Err(error) = member.report_write_block_damage(outcome.is_ok()).await {
            member
                .session
                .warn(&format!("cannot check the schema after the block: {error}"));
        }
        ended = ended.and(if stays {
            member.keep_source_blocked().await
        } else {
            member.unblock_source_writes().await
        });
    }
    let ending = whole_millis(ending.elapsed());

    let results = match (outcome, ended) {
        (Err(error), Err(why)) => {
            // The end of this attempt and the next attempt try again to allow writes.
            first
                .session
                .warn(&format!("writes could not be allowed again: {why}"));
            let sources = first.target.folder.state()?.spec.identity.source;
            return Err(error.with_kept(format!("writes to `{sources}` are still blocked")));
        }
        (outcome, ended) => ended.and(outcome)?,
    };

    for ((member, facts), mut done) in group.iter_mut().zip(results) {
        if done.blocked_ms > 0 {
            done.blocked_ms += ending;
        }
        member.target.count_objects_and_record().await?;
        facts.record_cut_over(done);
        facts.shared.checked_by = Some(member.target.attempt);
    }
    Ok(())
}

/// Waits for the drain if an alias may have moved and the block does not stay, and looks for writes that the sources
/// have accepted since the last pass. This attempt has `blocked` these collections; `results` is empty after an error.
async fn watch_sources_after_last_pass(
    group: &[Participant<'_>],
    results: &[CutOver],
    blocked: &[Member],
    stays: bool,
) -> Result<()> {
    let mut watched = Vec::new();
    let mut has_tenants = false;
    for ((member, facts), done) in group.iter().zip(results) {
        let mut facts = MemberFacts::clone(facts);
        facts.record_cut_over(done.clone());
        let is_watched = blocked.contains(&member.number);
        if stays {
            let coverage = if is_watched {
                Coverage::All
            } else {
                Coverage::Writable
            };
            member.check_for_late_writes(&facts, coverage).await?;
        } else if is_watched {
            has_tenants |= member.source_definition.has_tenants()?;
            watched.push((*member, facts));
        }
    }
    if stays {
        return Ok(());
    }
    let Some((first, _)) = group.first() else {
        return Ok(());
    };
    let session = first.session;
    let folder = &first.target.folder;
    if !has_tenants {
        return drain::wait_before_unblocking_source(session, folder, &first.source).await;
    }
    let watched = &watched;
    let watch = |time| async move { late_writes::watch_drain(watched, time).await.map(|()| None) };
    drain::spend_pending_wait(session, folder, watch).await
}

/// Runs the cut-over for the collections whose aliases an earlier attempt has not switched yet, and adds them to
/// `blocked`. Returns the results of all collections, in order.
async fn cut_over_unswitched_collections(
    job: &Job,
    group: &[Participant<'_>],
    asked: &BlockWrites,
    blocked: &mut Vec<Member>,
) -> Result<Vec<CutOver>> {
    let mut earlier = Vec::new();
    for (member, facts) in group {
        earlier.push(if member.alias_leads_to_target().await? {
            member.read_recorded_cut_over(facts)?
        } else {
            None
        });
    }
    let has_moved = earlier.iter().any(Option::is_some);
    let mut rounds = Rounds::default();
    for ((member, facts), earlier) in group.iter().zip(&mut earlier) {
        if has_moved && member.alias_to_switch()?.is_none() {
            // This collection has no alias, so applications reach it through references from those that were switched.
            *earlier = member.read_recorded_cut_over(facts)?;
        }
        if earlier.is_none() {
            // The long wait for the index comes before the passes and the block.
            member.make_searchable(job, facts).await?;
            member.forget_late_writes()?;
            blocked.push(member.number);
            rounds.members.push(CatchUp::new(member, facts)?);
        }
    }
    let mut moved = erased(catch_up_and_cut_over(job, rounds, asked, has_moved))
        .await?
        .into_iter();
    let all = earlier
        .into_iter()
        .filter_map(|done| done.or_else(|| moved.next()));
    Ok(all.collect())
}

/// Copies the sources' changes until few are left, blocks writes, copies the rest, and switches the aliases if the
/// targets lack nothing. `has_moved` is true if an earlier attempt has switched another alias of the group. Returns
/// the result for each collection.
async fn catch_up_and_cut_over(
    job: &Job,
    mut rounds: Rounds<'_>,
    asked: &BlockWrites,
    has_moved: bool,
) -> Result<Vec<CutOver>> {
    let at_most = asked.at_most;
    let members: Vec<&CollectionCopy<'_>> = rounds.members.iter().map(|it| it.member).collect();
    let Some(first) = members.first() else {
        return Ok(Vec::new());
    };

    catch_up_before_block(job, &mut rounds, at_most).await?;

    let mut is_incomplete = false;
    for passes in &rounds.members {
        is_incomplete |= !passes.member.target.has_passed_search_check()?;
        is_incomplete |= passes.member.target.has_outdated_objects()?;
        is_incomplete |= passes.is_stuck
            || passes.left.differing_object_count() > 0
            || !passes
                .member
                .describe_uncopyable_parts(job, passes.facts)?
                .is_empty();
    }
    let switches = switches_aliases(&first.target.folder.state()?);
    if switches && (is_incomplete || rounds.has_lost_tenants().await?) {
        return compare_without_blocking(job, &rounds).await;
    }

    let mut drain_time = Duration::ZERO;
    for member in &members {
        member
            .source_write_blocker()
            .warn_of_foreign_block(&member.session.context().policy)
            .await?;
        member.check_ends_and_restore_settings().await?;
        drain_time = drain_time.max(member.drain_time_after_switch().await?);
    }

    if switches && !rounds.can_cover_all_tenants().await? {
        let mut results = results_of_last_pass(&rounds, &CutOver::default())?;
        switch_aliases_if_ready(&members, &mut results, None, at_most).await?;
        return Ok(results);
    }

    let mut attempts = 0;
    let (mut results, proof, began) = 'blocks: loop {
        for passes in &rounds.members {
            passes
                .activate_remainder(&first.session.context().policy)
                .await?;
        }

        let mut common = CutOver {
            drain_ms: whole_millis(drain_time),
            source_time: first.source.server_time().await?.unwrap_or_default(),
            target_time: first.target.client.server_time().await?.unwrap_or_default(),
            ..CutOver::default()
        };
        // If this attempt is killed during the block, the next one measures from this record how long writes stayed
        // blocked.
        left_blocked::record_block_start(&first.target.folder)?;
        let limit = BlockLimit::begin(at_most, asked.stays);

        let unproven = loop {
            if let Some(unproven) =
                erased(block_writes_and_copy_changes(&mut rounds, &limit)).await?
            {
                break unproven;
            }
            common.blocked_ms = whole_millis(limit.began.elapsed());
            if first.moves_applications()? {
                common.promised_until = first.source.server_time_after_last_reply();
            }
            let results = results_of_last_pass(&rounds, &common)?;

            let check = erased(check_and_prepare_targets(job, &rounds, &results, &limit));
            let proof = ReadyForSwitch::after(erased(limit.check(check))).await?;
            // Tenants may have woken during that check.
            if proof.is_none()
                || limit
                    .check(are_tenants_unchanged(&mut rounds, at_most))
                    .await?
            {
                break 'blocks (results, proof, limit.began);
            }
            prepare_another_pass(&rounds, &limit).await?;
        };

        attempts += 1;
        if attempts == MAX_BLOCKS {
            return Err(unproven.with_kept(NOT_SWITCHED));
        }
        first.session.warn(&format!(
            "{unproven}; writes are allowed, and blocked again later"
        ));

        for passes in &mut rounds.members {
            passes.member.unblock_source_writes().await?;
            passes.forget_block();
        }
        rounds.run_until_few_changes().await?;
    };

    // The drain time is recorded before the switch, because another process may be the one that allows writes again.
    if let Some(proof) = &proof {
        if has_moved {
            proof.mark_as_begun();
        } else {
            first.session.stop.check()?;
        }
        drain::record_drain_time(&first.target.folder, drain_time)?;
    }
    let switched = switch_aliases_if_ready(&members, &mut results, proof.as_ref(), at_most).await;
    // If no request to move an alias was sent, writes may be allowed again without waiting.
    if switched.is_err() && proof.is_some_and(|it| !it.may_have_switched()) {
        drain::record_drain_time(&first.target.folder, Duration::ZERO)?;
    }
    switched?;

    let blocked_ms = whole_millis(began.elapsed());
    Ok(results
        .into_iter()
        .map(|done| CutOver { blocked_ms, ..done })
        .collect())
}

/// Returns the result of each collection, with the times in `common`, and records the tenants that it does not cover.
fn results_of_last_pass(rounds: &Rounds<'_>, common: &CutOver) -> Result<Vec<CutOver>> {
    let result = |passes: &CatchUp<'_>| {
        passes.member.record_uncompared_tenants(&passes.tenants)?;
        Ok(CutOver {
            caught_up: passes.progress_so_far(),
            changes: passes.left,
            versions_bytes: Some(passes.versions_bytes()),
            ..common.clone()
        })
    };
    rounds.members.iter().map(result).collect()
}

/// Copies the sources' changes until few are left, and waits until searches find them. Fails if a pass over the changes
/// takes longer than writes may be blocked.
async fn catch_up_before_block(
    job: &Job,
    rounds: &mut Rounds<'_>,
    at_most: Duration,
) -> Result<()> {
    rounds.run_until_few_changes().await?;
    let caught_up = Instant::now();
    rounds.make_searchable(job).await?;
    if !rounds.can_cover_all_tenants().await? {
        // Many tenants may have fallen asleep while the index was built.
        rounds.run_until_few_changes().await?;
        rounds.make_searchable(job).await?;
    }
    if rounds.took > at_most || caught_up.elapsed() > at_most / 2 {
        // The first round compares more than later ones, and applications write while the index is built.
        rounds.run_one_round(false).await?;
        rounds.make_searchable(job).await?;
    }
    if rounds.took > at_most {
        return Err(block_time_limit_error(&format!(
            "a pass over the changes takes {}",
            format_in_whole_millis(rounds.took)
        )));
    }
    Ok(())
}

/// Judges the targets after a proven pass with blocked writes, and prepares their tenants for applications if all are
/// complete. Fails if another program has pointed an alias elsewhere.
async fn check_and_prepare_targets(
    job: &Job,
    rounds: &Rounds<'_>,
    results: &[CutOver],
    limit: &BlockLimit,
) -> Result<Verdict> {
    let at_most = limit.at_most;
    let mut switches = false;
    for CatchUp { member, .. } in &rounds.members {
        let is_replicated = member.source.checks_replicas(&member.request.collection);
        member
            .source_assurance_recorder()
            .record(is_replicated.then_some(ReplicaReadGuarantee::Proven))?;
        switches |= member.alias_to_switch()?.is_some();
    }
    if switches {
        make_last_changes_searchable(job, rounds, limit).await?;
    }
    if !results.iter().all(CutOver::is_complete) {
        return Ok(Verdict::Incomplete);
    }
    for CatchUp { member, .. } in &rounds.members {
        if switches && member.target.has_outdated_objects()? {
            return Ok(Verdict::Incomplete);
        }
    }
    for passes in &rounds.members {
        let member = passes.member;
        let facts = passes.facts_so_far();
        let leave = || erased(member.leave_tenants_to_applications(&facts));
        member
            .time_limited_retry_policy(at_most)
            .run("set the states of tenants", leave)
            .await?;
    }
    if switches && rounds.has_lost_tenants().await? {
        return Ok(Verdict::Incomplete);
    }
    for CatchUp { member, .. } in &rounds.members {
        member
            .target
            .is_alias_switched(&member.time_limited_retry_policy(at_most))
            .await?;
    }
    Ok(Verdict::Complete)
}

/// True if the last pass with blocked writes still holds for every source that has tenants.
async fn are_tenants_unchanged(rounds: &mut Rounds<'_>, at_most: Duration) -> Result<bool> {
    for passes in &mut rounds.members {
        let policy = passes.member.time_limited_retry_policy(at_most);
        if passes.member.source_definition.has_tenants()?
            && !passes.is_source_unchanged(&policy).await?
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Activates the tenants that have fallen asleep under the block, so that the next pass can block and compare them.
async fn prepare_another_pass(rounds: &Rounds<'_>, limit: &BlockLimit) -> Result<()> {
    let mut has_tenants = false;
    for passes in &rounds.members {
        has_tenants |= passes.member.source_definition.has_tenants()?;
        let policy = passes.member.time_limited_retry_policy(limit.at_most);
        limit
            .check(erased(passes.activate_remainder(&policy)))
            .await?;
    }
    if has_tenants {
        limit.note_changed_tenants();
    }
    Ok(())
}

/// Waits until searches in the target find what was copied during the block, and fails if they miss some of it.
async fn make_last_changes_searchable(
    job: &Job,
    rounds: &Rounds<'_>,
    limit: &BlockLimit,
) -> Result<()> {
    let late = "the last changes were not indexed";
    // The search through whole thinned tenants could outlast the limit, so it is left to the stage after the cut-over.
    for CatchUp { member, facts, .. } in &rounds.members {
        let check = erased(member.make_copied_objects_searchable(job, facts));
        limit.work(late, check).await?;
    }
    for CatchUp { member, .. } in &rounds.members {
        let mut notes = Vec::new();
        if member.target.search_verdict_with_notes(&mut notes)? != Verdict::Complete {
            return Err(Error::new(Kind::Difference, notes.join("; ")).with_kept(NOT_SWITCHED));
        }
    }
    Ok(())
}

/// Compares source and target without blocking writes, and returns results that leave every alias unswitched. It serves
/// a copy that is already known to be incomplete.
async fn compare_without_blocking(job: &Job, rounds: &Rounds<'_>) -> Result<Vec<CutOver>> {
    let mut results = Vec::new();
    for passes in &rounds.members {
        let facts = passes.facts_so_far();
        results.push(CutOver {
            changes: passes
                .member
                .count_remaining_differences(job, &facts)
                .await?,
            caught_up: passes.progress_so_far(),
            is_switched: passes.member.alias_to_switch()?.map(|_| false),
            ..CutOver::default()
        });
    }
    Ok(results)
}

/// Blocks writes and copies the remaining changes. It starts again if the source has accepted writes or its tenants have
/// changed in the meantime, until the time of the `limit` is up. Returns the reason if the pass is not proven to
/// have seen every replica, and `None` if it is.
async fn block_writes_and_copy_changes(
    rounds: &mut Rounds<'_>,
    limit: &BlockLimit,
) -> Result<Option<Error>> {
    let is_replicated = rounds
        .members
        .iter()
        .map(|it| &it.member)
        .any(|member| member.source.checks_replicas(&member.request.collection));
    let mut passes = 0;
    loop {
        passes += 1;
        for source in &mut rounds.members {
            // The limit does not cut this call short, because an abandoned request could still block a shard later.
            let patience = limit.left().min(limit.at_most);
            let policy = source.member.time_limited_retry_policy(patience);
            source.block_writes(&policy, limit).await?;
        }
        let late = "the last changes were not copied";
        let handled = limit.work(late, erased(rounds.run_one_round(true))).await?;
        // A replica may finish a write after the block, so only a pass without changes shows that none is left.
        let is_final = handled == 0 || !is_replicated;
        let mut is_exact = true;
        for source in &mut rounds.members {
            if is_final {
                source.finish_compared_tenants();
            }
            let policy = source.member.time_limited_retry_policy(limit.at_most);
            is_exact &= limit
                .check(erased(source.is_source_unchanged(&policy)))
                .await?;
        }
        if !is_exact {
            prepare_another_pass(rounds, limit).await?;
            continue;
        }
        if let Some(unproven) = rounds.members.iter_mut().find_map(|it| it.unproven.take()) {
            return Ok(Some(unproven));
        }
        let differs = rounds.members.iter().any(|it| !it.left.is_empty());
        if is_final || differs && passes >= MAX_BLOCKED_PASSES {
            return Ok(None);
        }
    }
}

/// With a `proof`, records the results of the last pass and then switches the aliases. Otherwise marks the aliases as
/// not switched. A failed switch is retried with the same proof, because the blocked source cannot change.
async fn switch_aliases_if_ready(
    members: &[&CollectionCopy<'_>],
    results: &mut [CutOver],
    proof: Option<&ReadyForSwitch>,
    at_most: Duration,
) -> Result<()> {
    for (member, done) in members.iter().zip(results) {
        done.is_switched = member.alias_to_switch()?.map(|_| proof.is_some());
        if proof.is_some() {
            member.record_cut_over_result(done)?;
        }
    }
    if let Some(proof) = proof {
        for member in members {
            let policy = member.time_limited_retry_policy(at_most);
            member
                .target
                .switch_alias_with_retries(proof, &policy)
                .await?;
        }
    }
    Ok(())
}

impl CollectionCopy<'_> {
    /// Returns a retry policy that gives up after `at_most`.
    fn time_limited_retry_policy(&self, at_most: Duration) -> Policy {
        Policy {
            patience: Some(at_most),
            ..self.session.context().policy.apart()
        }
    }

    /// Checks the identities and replicas of source and target, and restores the target's settings, because
    /// applications may use it in a moment.
    async fn check_ends_and_restore_settings(&self) -> Result<()> {
        let target = &self.target;
        self.require_same_ends().await?;
        self.record_missing_replicas()?;
        obligations::undo_changes_without_identity_check(
            self.session,
            &target.folder,
            &target.client,
            &target.name,
        )
        .await
    }

    /// How long the source must stay blocked after its alias is switched.
    async fn drain_time_after_switch(&self) -> Result<Duration> {
        if self.alias_to_switch()?.is_none() {
            return Ok(Duration::ZERO);
        }
        let asked = recorded_write_block_settings(&self.target.folder.state()?)?;
        if let Some(time) = asked.and_then(|asked| asked.drain) {
            return Ok(time);
        }
        let policy = self.session.first_contact_retry_policy();
        let is_single = ServerHandle::new(&policy, &self.source)
            .is_single_node()
            .await?;
        let may_wait = !is_single || !self.source_definition.vectorizers()?.is_empty();
        Ok(drain::default_drain_time(
            may_wait,
            version_numbers(&self.source_version),
        ))
    }

    /// Returns the handle that blocks writes to the source and checks that block. This call blocks nothing.
    pub(super) fn source_write_blocker(&self) -> WriteBlock<'_> {
        WriteBlock {
            session: self.session,
            client: &self.source,
            folder: &self.target.folder,
            name: &self.request.collection,
        }
    }

    /// Warns about, and records, what has gone wrong in the source while writes were blocked: new properties without an
    /// index, and tenants that appeared after the last pass. Tenants are checked only if `is_copied` says that no
    /// further pass follows.
    async fn report_write_block_damage(&self, is_copied: bool) -> Result<()> {
        if !self.target.folder.obligations()?.iter().any(is_write_block) {
            return Ok(());
        }
        let mut found = Vec::from_iter(
            self.source_write_blocker()
                .describe_unindexed_new_properties()
                .await?,
        );
        if is_copied
            && let Some(tenant) = self
                .source_write_blocker()
                .find_tenant_added_since_block()
                .await?
        {
            found.push(format!(
                "tenant `{tenant}` of `{}` was created or activated after the last pass, and what was written to it since is not copied",
                self.request.collection
            ));
        }
        if !found.is_empty() {
            let damage = found.join("; ");
            self.session.warn(&damage);
            let note = DAMAGE.of_member(self.number);
            self.target
                .folder
                .update_state(|state| note.set(state, &damage))?;
        }
        Ok(())
    }

    async fn unblock_source_writes(&self) -> Result<()> {
        let folder = &self.target.folder;
        let guard = &self.source_guard;
        obligations::check_identity_and_undo_changes(self.session, folder, &self.source, guard)
            .await
    }

    /// Blocks writes to the source and records that they stay blocked after the job, for `--leave-blocked`. It blocks
    /// them again because an earlier attempt may have allowed them.
    async fn keep_source_blocked(&self) -> Result<()> {
        let block = self.source_write_blocker();
        block.block_writes(&self.session.context().policy).await?;
        if !(self.seen.to_activate.is_empty() && self.seen.skipped.is_empty()) {
            self.session.warn(&format!("inactive tenants of `{}` cannot be blocked; they accept writes if somebody activates them", self.request.collection));
        }
        block.keep_blocked_after_job()
    }

    /// Blocks the source again if an earlier attempt has left it blocked for `--leave-blocked`, because a restart of its
    /// server allows writes.
    pub(in crate::commands::copy) async fn renew_lasting_block(&self) -> Result<()> {
        let owed = self.target.folder.obligations()?;
        if owed.iter().any(Obligation::may_stay) {
            self.keep_source_blocked().await?;
        }
        Ok(())
    }

    /// Returns the cut-over result of an earlier attempt that has switched an alias. If that attempt did not block
    /// writes, the result is built from its comparison; `None` if it has made none.
    fn read_recorded_cut_over(&self, facts: &MemberFacts) -> Result<Option<CutOver>> {
        let state = self.target.folder.state()?;

        let Some(passed) = PASSED.of_member(self.number).of(&state)? else {
            // An attempt without --block-writes may have switched it after its comparison.
            return Ok(facts.compare_stage_result().ok().map(|changes| CutOver {
                caught_up: facts.catch_up_result().cloned().unwrap_or_default(),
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

    /// Saves the result of the last pass with blocked writes in the job's state, for an attempt that resumes after the
    /// alias was switched.
    fn record_cut_over_result(&self, done: &CutOver) -> Result<()> {
        let text = serde_json::to_string(done).map_err(|cause| {
            Error::new(Kind::Failed, "cannot record the result of the last pass").with_cause(cause)
        })?;
        let folder = &self.target.folder;
        folder.update_state(|state| PASSED.of_member(self.number).set(state, &text))?;
        Ok(())
    }
}
