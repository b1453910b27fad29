//! Completes the interrupted writes of a restore or a copy that is cancelled while its target collections are kept.
//!
//! Such a job may leave objects that are stored but not indexed, and objects without their references. This module adds
//! the references that the job has recorded, has the objects of unfinished batches indexed again, and warns if other
//! references may be missing. It changes only collections that are proven to be the job's.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::count::counted;
use crate::error::{Kind, Result};
use crate::job::{Job, Lane, Pass};
use crate::journal::{JobFolder, Opened};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{IdentityMarks, SchemaTolerance, identify_despite_schema_change};
use crate::live::indexes::{IndexCheck, read_recorded_doubts, reindexer_with_recorded_doubts};
use crate::live::server::ServerHandle;
use crate::live::tenants::writes::OwnWritesFile;
use crate::model::CollectionName;
use crate::receiver::conflicts::pending_references::write_pending_references;
use crate::recorded::{RecordedJob, notes};
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::{Collection, Role};

/// The resolution of the server's clock in milliseconds: the server reports its time in whole seconds.
const SERVER_CLOCK_STEP_MS: i64 = 1_000;

/// Completes the interrupted writes of a cancelled job whose targets are kept: adds the recorded references, and has
/// the objects of unfinished batches indexed again. Errors of that indexing are ignored, except an interruption. It may
/// leave nudges, which the caller must undo. The `recreated` targets hold nothing of the job, and are skipped.
pub(crate) async fn complete_interrupted_writes(
    session: &Session,
    server: &Server,
    folder: &Arc<JobFolder>,
    recreated: &[CollectionName],
) -> Result<()> {
    if folder.state()?.is_done {
        return Ok(());
    }
    Box::pin(write_pending_references(session, server, folder, recreated)).await?;
    // A job can be cancelled although its journal is damaged or its server is gone. The caller's final warning about
    // objects that searches may miss then applies.
    match Box::pin(reindex_interrupted_batches(
        session, server, folder, recreated,
    ))
    .await
    {
        Err(error) if error.kind() == Kind::Interrupted => Err(error),
        _ => Ok(()),
    }
}

/// Has the objects of a cancelled job's interrupted batches indexed again, and warns if references may be missing.
/// Touches only active tenants of collections that are proven to be the job's.
async fn reindex_interrupted_batches(
    session: &Session,
    server: &Server,
    folder: &Arc<JobFolder>,
    recreated: &[CollectionName],
) -> Result<()> {
    let state = folder.state()?;
    let client = server.new_client(Role::Target)?;
    if !RecordedJob::of(&state).is_at(client.address()) {
        return Ok(());
    }

    let Opened { job, ids, .. } = folder.open_store()?;
    let policy = session.first_contact_retry_policy();
    for (member, name) in (0..).zip(state.spec.identity.targets()) {
        let lanes = Vec::from_iter(job.lanes.iter().filter(|it| it.member == member));
        let mut keys = read_recorded_doubts(folder, name)?.unfinished().clone();
        for lane in lanes.iter().filter(|it| it.intent.is_some()) {
            keys.extend(ids.pending(lane.id)?.into_iter().flat_map(|it| it.keys));
        }
        if keys.is_empty() && lanes.iter().all(|it| it.seq == 0) {
            continue;
        }

        let name = CollectionName::parse(name)?;
        if recreated.contains(&name) {
            continue;
        }
        ServerHandle::new(&policy, &client).meta().await?;
        let found = ServerHandle::new(&policy, &client).collection(&name);
        let Collection::Found(definition) = found.await? else {
            continue;
        };

        let has_references = !definition.references()?.is_empty();
        if has_references && may_objects_lack_references(&job, &lanes) {
            let remedy = if RecordedJob::of(&state).kind().has_source_server() {
                "the same copy with --merge"
            } else {
                "a restore of the same archive with --merge"
            };
            session.warn(&format!(
                "objects that the job has written to `{name}` may lack their references; {remedy} \
                 adds them, or names them if it has --on-conflict skip or newer"
            ));
        }

        let marks = IdentityMarks::read(folder, &state, &name)?;
        let tolerance = SchemaTolerance::Everything;
        let same = identify_despite_schema_change(&policy, &client, &name, &marks, tolerance);
        if keys.is_empty() || !Box::pin(same).await?.is_proven() {
            continue;
        }

        let live = CollectionHandle::new(session, &client, &name, &definition);
        let active = BTreeSet::from_iter(live.fetch_active_tenants().await?);
        let keys = Vec::from_iter(keys.into_iter().filter(|it| active.contains(&it.tenant)));
        let reindexer = reindexer_with_recorded_doubts(&client, folder, &definition)?;
        let check = IndexCheck::new(session, client.clone(), definition)?;

        // In a merge, the batch may include existing objects that the job has not written.
        let since = if state.spec.identity.merge {
            notes::job_start_millis(&state)? - SERVER_CLOCK_STEP_MS
        } else {
            i64::MIN
        };
        let mut written = Box::pin(check.fetch_keys_updated_since(&keys, since)).await?;
        if OwnWritesFile::exists(folder, &name)? {
            let own = OwnWritesFile::open(folder, &name)?;
            if has_references && notes::RECORDS_WRITES.is_in(&state) {
                written = own.keys_written_by_job(written.iter())?;
            }
            own.record_write_start(&written)?;
        }

        let count = Box::pin(check.reindex_objects_without_checking(&reindexer, &written)).await?;
        if count > 0 {
            let objects = counted(count as u64, "object");
            let note = format!("indexed again in `{name}`: {objects} that the job was writing");
            session.emit_note(&note);
        }
    }
    Ok(())
}

/// True if objects of these lanes may lack their references: the first pass may have written objects, and the pass that
/// adds references is not finished.
fn may_objects_lack_references(job: &Job, lanes: &[&Lane]) -> bool {
    let first = || lanes.iter().filter(|it| it.pass == Pass::Objects);
    let mut receipts = job
        .receipts
        .iter()
        .filter(|it| first().any(|lane| lane.id == it.lane));
    let has_written = first().any(|it| it.intent.is_some())
        || receipts.any(|it| (0..it.written.count()).any(|at| it.written.has(at.into())));
    let is_finished =
        lanes.iter().any(|it| it.pass == Pass::References) && lanes.iter().all(|it| it.is_drained);
    has_written && !is_finished
}
