//! Turns the plan of a copy and its locked job into the verb that the engine runs.

use std::sync::{Arc, OnceLock};

use super::collection_copy::CollectionCopy;
use super::collection_plan::CollectionPlan;
use super::tenant_watch::TenantWatch;
use super::verb::Copy;
use super::{job_settings, target_plans};
use crate::error::Result;
use crate::journal::State;
use crate::live::identity::{IdentityGuard, WitnessRenewalRule};
use crate::receiver::{Receiver, Target, TimeToLiveRule};
use crate::recorded::notes::job_start_millis;
use crate::recorded::{ExactKind, RecordedJob};
use crate::session::{ClaimedJob, Session};
use crate::sync::Mutex;

pub(super) fn build_copy_verb<'a>(
    session: &'a Session,
    group: Vec<CollectionPlan>,
    claimed: &ClaimedJob,
) -> Result<Copy<'a>> {
    let state = &claimed.state;
    let targets = Target::open_all(session, &target_plans(&group), claimed)?;
    let members = group
        .into_iter()
        .zip(targets)
        .map(|(planned, target)| open_collection_copy(planned, target, state));
    Ok(Copy {
        receiver: Receiver::new(
            session,
            claimed.folder.clone(),
            members.collect::<Result<_>>()?,
        ),
        moves_together: RecordedJob::of(state).kind() == ExactKind::Sync
            || job_settings::switches_aliases(state)
            || job_settings::recorded_write_block_settings(state)?.is_some(),
        judged: OnceLock::new(),
    })
}

fn open_collection_copy<'a>(
    planned: CollectionPlan,
    target: Target<'a>,
    state: &State,
) -> Result<CollectionCopy<'a>> {
    let request = &planned.request;
    let conversion = planned.object_conversion()?;
    let source = planned.ends.source;
    let folder = &target.folder;
    let source_name = request.collection.clone();
    let source_guard = IdentityGuard::for_copy_source(source.clone(), source_name, folder.clone())?;
    // New witnesses may replace rewritten ones only if the final comparison would show every foreign object, and no
    // application moves to the target.
    let is_cut_over = job_settings::switches_aliases(state)
        || job_settings::recorded_write_block_settings(state)?.is_some();
    let may_renew = request.sync.is_some() || !request.merge && !is_cut_over;
    let source_guard = source_guard.with_witness_renewal(if may_renew {
        WitnessRenewalRule::IfAnyExists
    } else {
        WitnessRenewalRule::Never
    });
    source_guard.mark_as_just_checked()?;
    let spelling = planned.seen.probe_id_spelling(folder, target.member)?;
    target.client.use_id_spelling(&target.name, spelling);
    let began = job_start_millis(state)?;
    let selection = TimeToLiveRule::narrow_selection_to_unexpired(
        planned.selection,
        &planned.ends.found.definition,
        began,
    )?;
    let unread = if target.is_resumed {
        planned.seen.chosen.iter().cloned().collect()
    } else {
        Default::default()
    };
    let member = CollectionCopy {
        unread: Mutex::new(unread),
        watch: TenantWatch::default(),
        number: target.member,
        session: target.session,
        request: request.clone(),
        source,
        conversion,
        source_version: planned.ends.found.version,
        source_definition: planned.ends.found.definition,
        source_guard: Arc::new(source_guard),
        seen: planned.seen,
        selection,

        is_standby: planned.is_standby,
        began,
        target,
    };
    if member.seen.presence.may_activate && member.is_live_migration()? {
        let source = member.seen.live.clone();
        let target = &member.target;
        member.source_guard.allow_witness_replacement(source);
        target
            .guard
            .allow_witness_replacement(target.collection_handle(&target.definition));
    }
    Ok(member)
}
