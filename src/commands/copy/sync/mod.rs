//! `--sync`: each run brings a standby, which the first run has created, to the state of its source.
//!
//! The first run is a copy that also makes the lasting record. Every run then scans all standbys, which changes no data,
//! and applies what it has found. All progress is in the record, so a run that was interrupted is simply followed by a new
//! one.

mod activation;
mod apply;
mod dropped_vectors;
mod expired_objects;
mod foreign_changes;
pub(super) mod index_repair;
pub(super) mod lag;
mod losses;
mod lost_writes;
mod outages;
pub(super) mod record;
mod scan;
mod searchable;
mod settings;
mod standby;
pub(super) mod stopped_job;
mod tenants;
mod time_to_live;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::copy::facts::{MemberFacts, Synced};
use crate::commands::copy::first_sync_writes::SentObjects;
use crate::commands::copy::migration::Participant;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan};
use crate::job::Job;
use crate::journal::JobFolder;
use crate::listing::key_merge::{KeyMerge, KeyStream, Pair};
use crate::listing::keys::Keys;
use crate::listing::versions::Version;
use crate::live::tenants::activation::ActivatingSource;
use crate::printed;
use crate::session::Session;
use crate::weaviate::Collection;
use apply::StandbyUpdater;
use record::{Appender, StandbyDescription, StandbyRecord};
use standby::Standby;

/// The most times that a sync starts again because tenants of a source were deleted or deactivated while they were
/// read, because all witnesses of a source were rewritten, because a standby has got another time to live, or after an
/// outage of the standby's server.
const MAX_RESTARTS: u32 = 3;

/// Scans a standby for a dry run, and adds to the plan what a sync would change. Fails where the real sync would refuse
/// to run.
pub(super) async fn preview_sync_in_plan(
    session: &Session,
    planned: &CollectionPlan,
    plan: &mut Plan,
) -> Result<()> {
    let mut standby = Standby::open_for_checks(session, planned).await?;
    let scan = session.stop.cuts_short(standby.find_differences()).await?;
    standby.add_changes_to_plan(&scan, plan)?;
    standby.check_max_deletes(&scan.counts.losses, 0)
}

/// Scans the existing standbys without changing their objects, and fails if another program has written to one or if
/// its sync would exceed `--max-deletes`.
pub(super) async fn check_standbys_syncable(group: &[Participant<'_>]) -> Result<()> {
    for (member, _) in group.iter().filter(|(member, _)| member.is_standby) {
        let mut standby = Standby::open_for_running_job(member).await?;
        let scan = standby.find_differences().await?;
        standby.check_max_deletes(&scan.counts.losses, 0)?;
    }
    Ok(())
}

/// Refuses to continue a sync that creates standbys if applications have written to any of its targets since it stopped.
pub(super) async fn refuse_foreign_written_targets(
    session: &Session,
    group: &[CollectionPlan],
    folder: &JobFolder,
) -> Result<()> {
    let job = folder.id();
    let hint = format!(
        "if applications use it now, stop the syncs and run `{}`",
        printed::jobs_cancel(&job)
    );
    for (member, planned) in (0..).zip(group) {
        let request = &planned.request;
        let target = &planned.ends.target;
        let Collection::Found(found) = &planned.target.current_collection else {
            continue;
        };
        if planned.is_standby {
            match Standby::open_for_checks(session, planned)
                .await?
                .find_differences()
                .await
            {
                Err(error) if error.kind() == Kind::Mismatch => return Err(error.with_hint(hint)),
                scanned => scanned?,
            };
            continue;
        }
        let active = planned.active_target_tenants(session, found).await?;
        let comparison = planned
            .build_comparison(session, found, &active)?
            .with_selection(&planned.selection);
        if let Some(sent) = SentObjects::open(folder, member, &comparison)?
            && let Some(key) = session
                .stop
                .cuts_short(sent.find_first_unsent_object(&comparison.target))
                .await?
        {
            let error = standby::foreign_write_error(
                &request.name,
                target,
                &format!("object {key} was added or changed"),
            );
            return Err(error.with_hint(format!("{hint}; otherwise pass --restart")));
        }
    }
    Ok(())
}

/// Creates the lasting record of a new standby that the job has just filled, with the update times of its objects in
/// source and standby.
pub(super) async fn create_standby_record(
    member: &CollectionCopy<'_>,
    job: &Job,
    facts: &MemberFacts,
) -> Result<()> {
    let doing = "record the versions in the standby";
    member.session.reporter.event(&Event::Stage { doing });
    member.target.guard.require_same_collection().await?;
    member.target.count_objects_and_record().await?;
    let mut record = StandbyRecord::create(
        member,
        StandbyDescription::for_new_standby(member, facts.full_create_stage_result()?)?,
    )?;
    let copied = member.open_source_versions_file()?;
    copied.set_version_of_keys(
        &Vec::from_iter(member.rejected_keys(facts)?),
        Version::Uncertain,
    )?;
    let mut versions = copied.reader_for_range(None, None);
    let mut count = 0;
    let mut of_source = Appender::for_file(&record.source);
    while let Some((key, version)) = versions.next().await? {
        of_source.push(key, version)?;
        count += 1;
    }
    // A power failure may have lost some recorded versions. If none is lost, an object without a version was written by
    // another program.
    let has_lost_versions = count < job.tally_of(member.number).accepted;
    let comparison = member.build_comparison(
        &member.read_both_schemas().await?,
        &member.copied_tenants(facts)?,
    )?;

    let size = comparison.source.keys.keys_at_once();
    let target = &member.target;
    let inactive = target.deactivate_and_list_inactive_tenants().await?;
    let stored = ActivatingSource::new(
        comparison.target.keys,
        &comparison.target.live,
        &target.folder,
        &member.copied_tenants(facts)?,
        &inactive,
    )
    .without_count_checks();
    let listed = Keys::of(&comparison.policy, &stored).with_page_size(size);
    let mut keys = KeyMerge::new(copied.reader_for_range(None, None), listed);
    let mut of_standby = Appender::for_file(&record.standby);
    while let Some((key, pair)) = keys.next().await? {
        match pair {
            Pair::Both(_, times) => of_standby.push(key, Version::Updated(times.updated))?,
            Pair::Second(times) if has_lost_versions => {
                of_standby.push(key, Version::Updated(times.updated))?;
            }
            Pair::First(_) | Pair::Second(_) => {}
        }
    }
    of_source.flush()?;
    if member.target.client.degraded().is_some() {
        // Forget the source's versions, so that a later sync brings every object to the replica that is down.
        record.source.clear()?;
    }
    of_standby.flush()?;
    record.save()
}

/// Brings every standby of the group to the state of its source. None is changed unless all pass their checks.
pub(super) async fn sync_standbys(group: &mut [Participant<'_>]) -> Result<()> {
    let members: Vec<&CollectionCopy<'_>> = group.iter().map(|(member, _)| *member).collect();
    let mut results = vec![Synced::default(); members.len()];
    let renewals = || {
        members
            .iter()
            .map(|it| it.source_guard.witness_renewal_count())
            .sum::<u32>()
    };
    let mut is_relisting = false;
    for restarts in 0..=MAX_RESTARTS {
        let before = renewals();
        let outcome = scan_and_update_standbys(&members, &mut results, is_relisting);
        match Box::pin(outcome).await {
            Ok(SyncOutcome::Settled) if renewals() == before => break,
            // Scan again. That tells an import from a source that was restored, and finds the deleted tenants,
            // the expired objects and the lost writes.
            Ok(outcome) => is_relisting |= outcome == SyncOutcome::MetOutage,
            Err(error) if error.kind() == Kind::SourceRefused && restarts < MAX_RESTARTS => {}
            Err(error) => return Err(add_standby_state_to_error(error)),
        }
    }
    for ((_, facts), done) in group.iter_mut().zip(results) {
        facts.synced = Some(done);
    }
    Ok(())
}

/// Syncs the existing standbys early, if a new standby with tenants refers to one of them. That must precede its
/// references pass, because a collection with tenants refuses a reference to a missing object or tenant.
pub(super) async fn sync_referenced_standbys(group: &[CollectionCopy<'_>]) -> Result<()> {
    let standbys = Vec::from_iter(group.iter().filter(|it| it.is_standby));
    let mut is_needed = false;
    for new in group.iter().filter(|it| !it.is_standby) {
        let is_referenced = |it: &&CollectionCopy<'_>| new.target.refers_to(&it.target.name);
        is_needed |= new.target.definition.has_tenants()? && standbys.iter().any(is_referenced);
    }
    if !is_needed {
        return Ok(());
    }
    let mut results = vec![Synced::default(); standbys.len()];
    let synced = Box::pin(scan_and_update_standbys(&standbys, &mut results, false)).await;
    synced.map_err(add_standby_state_to_error)?;
    for (member, done) in standbys.iter().zip(results) {
        let name = &member.target.name;
        let copied = counted(done.copied, "object");
        let note = format!(
            "`{name}` was synced before the references of the new standbys: {copied} copied, {} deleted",
            grouped(done.deleted)
        );
        member.session.emit_note(&note);
    }
    Ok(())
}

/// Whether the standbys need another scan after one scan and its writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SyncOutcome {
    Settled,
    /// A standby still has a tenant that its source has deleted meanwhile, or may lack objects that its earlier time to
    /// live has deleted since the scan.
    Outdated,
    /// The server of a standby may have restarted, and lost some of the writes.
    MetOutage,
}

/// Scans all standbys, and applies the changes of their sources if all pass their checks. `is_relisting` is true if
/// an earlier call has met an outage.
async fn scan_and_update_standbys(
    members: &[&CollectionCopy<'_>],
    results: &mut [Synced],
    is_relisting: bool,
) -> Result<SyncOutcome> {
    let mut scanned = Vec::new();
    for member in members {
        let mut standby = Standby::open_for_running_job(member).await?;
        standby.lost.is_relisting = is_relisting;
        if apply::has_centroids_of_centroids(member, members)? {
            // The passes of the first sync compute them in the order of the ids, and so did every sync of earlier
            // releases. So every object is compared once.
            if !member.is_standby {
                standby.record.source.clear()?;
            } else if standby.record.about.lacking_settings.is_none() {
                standby.has_silent_changes = true;
            }
        }
        let scan = standby.find_differences().await?;
        standby.check_max_deletes(&scan.counts.losses, 0)?;
        scanned.push((*member, standby, scan));
    }
    let mut followers = Vec::new();
    for ((member, standby, scan), done) in scanned.into_iter().zip(results) {
        followers.push(
            StandbyUpdater::start_syncing_schema_and_tenants(member, standby, scan, done).await?,
        );
    }
    apply::sync_objects(&mut followers).await?;
    let mut outcome = SyncOutcome::Settled;
    for follower in followers {
        outcome = outcome.max(follower.finish_and_save_record().await?);
    }
    Ok(outcome)
}

fn add_standby_state_to_error(error: Error) -> Error {
    match error.kept() {
        Some(_) => error,
        None => error.with_kept("the standby keeps what was copied, and the next sync continues"),
    }
}
