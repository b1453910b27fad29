//! `--block-writes`: no write is accepted while a backup reads the collection, so the archive is an exact point in
//! time.
//!
//! An attempt that is killed leaves the collection blocked, and the next one continues. If writes were accepted in
//! between, the backup starts over.

pub(super) mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::commands::backup::job::Backup;
use crate::commands::backup::{BackupOptions, BlockedUntil};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::journal::{JobFolder, Note, NoteName, State};
use crate::live::assurance::check_completeness_provable;
use crate::live::obligations;
use crate::live::obligations::blocked_writes::WriteBlock;
use crate::live::source::InspectedSource;
use crate::model::Tenant;
use crate::session::Session;
use crate::session::estimate::{
    add_write_block_estimate, check_write_block_limit, estimate_read_time,
};
use crate::weaviate::{Client, ShardStatus, reports_refused_batches};
use watch::{BlockWatch, BlockWatchedSource, UNBLOCKED};

/// A note in the job's state that is set once the collection has been read under a write block. Its text says why some
/// writes may have been accepted despite the block, and is empty if none were.
const READ: Note<String> = Note::new(NoteName::READ_WHILE_BLOCKED);

/// A note in the job's state with the value of `--block-writes-at-most`.
const LIMIT: Note<humantime::Duration> = Note::new(NoteName::BLOCK_WRITES_AT_MOST);

/// Records the limit of `--block-writes-at-most` in the job's state, for later attempts that are resumed by the job's
/// id.
pub(super) fn record_block_time_limit(request: &BackupOptions, state: &mut State) {
    if let Some(limit) = request.block_time_limit() {
        LIMIT.set(state, &limit.into());
    }
}

/// The limit of `--block-writes-at-most` that the job has recorded.
pub(super) fn recorded_block_time_limit(state: &State) -> Result<Option<Duration>> {
    Ok(LIMIT.of(state)?.map(Into::into))
}

impl BackupOptions {
    fn block_time_limit(&self) -> Option<Duration> {
        match self.block_writes {
            Some(BlockedUntil::Read(limit)) => limit,
            _ => None,
        }
    }
}

impl Backup<'_> {
    /// Wraps `source` so that its reads check the write block and its time limit. Without `--block-writes` the wrapper
    /// does nothing.
    pub(super) fn wrap_with_block_watch<S>(&self, source: S) -> BlockWatchedSource<S> {
        let request = &self.request;
        let watch = request.block_writes.map(|_| {
            BlockWatch::start(
                &self.client,
                &self.folder,
                &request.collection,
                request.block_time_limit(),
            )
        });
        BlockWatchedSource {
            source,
            watch: watch.map(Arc::new),
        }
    }

    /// The handle with which the job blocks and allows writes to its collection. Creating the handle changes nothing.
    pub(super) fn write_block_handle(&self) -> WriteBlock<'_> {
        WriteBlock {
            session: self.session,
            client: &self.client,
            folder: &self.folder,
            name: &self.request.collection,
        }
    }

    /// Blocks writes to the collection if `--block-writes` asks for it, unless the collection has been read already.
    pub(super) async fn block_writes_if_requested(&self) -> Result<()> {
        let is_read = READ.is_in(&self.folder.state()?);
        if self.request.block_writes.is_some() && !is_read {
            self.write_block_handle()
                .block_writes(&self.session.context().policy)
                .await
        } else {
            Ok(())
        }
    }

    /// Allows writes again after the collection was read, unless a clear follows. Returns a sentence that says why some
    /// writes may have been accepted, and which new properties the block has left without an index; `None` if there is
    /// nothing to tell.
    pub(super) async fn unblock_writes_after_reading(&self) -> Result<Option<String>> {
        let Some(until) = self.request.block_writes else {
            return Ok(None);
        };
        let why = match READ.of(&self.folder.state()?)? {
            Some(why) => why,
            None => {
                let found = [
                    self.describe_write_block_gap().await?,
                    self.write_block_handle()
                        .describe_unindexed_new_properties()
                        .await?,
                ];
                let why = found.into_iter().flatten().collect::<Vec<_>>().join("; ");
                self.folder.update_state(|state| READ.set(state, &why))?;
                why
            }
        };
        match until {
            BlockedUntil::Read(_) => {
                let folder = &self.folder;
                let client = &self.client;
                let guard = &self.guard;
                obligations::check_identity_and_undo_changes(self.session, folder, client, guard)
                    .await?;
            }
            BlockedUntil::Cleared => self.write_block_handle().keep_blocked_after_job()?,
        }
        Ok(Some(why).filter(|why| !why.is_empty()))
    }

    /// Asks the server for the states of the shards, and returns a sentence about one that may have accepted writes
    /// during the read; `None` if there is no such shard.
    async fn describe_write_block_gap(&self) -> Result<Option<String>> {
        let shards = self
            .client
            .shards()
            .states(&self.request.collection)
            .await?;
        let names = |is_wanted: fn(ShardStatus) -> bool| {
            let shards = shards.iter().filter(move |shard| is_wanted(shard.status));
            shards.map(|shard| shard.name.as_str())
        };
        let blocked: BTreeSet<&str> = names(|status| status == ShardStatus::ReadOnly).collect();
        let ready = names(ShardStatus::accepts_writes);
        // A tenant that was deactivated or deleted may have changed before.
        let tenants = self.seen.chosen.iter().filter_map(Tenant::name);
        let lost = tenants.filter(|tenant| !blocked.contains(tenant));
        let earlier = UNBLOCKED.of(&self.folder.state()?)?;
        Ok(ready
            .chain(lost)
            .chain(earlier.as_deref())
            .next()
            .map(|shard| {
                format!(
                    "the archive is not an exact point in time: shard `{shard}` of `{}` may have \
                     accepted writes while it was read, for example because the server was \
                     restarted or the tenant is new",
                    self.request.collection
                )
            }))
    }
}

/// True if the unfinished job with this `state` can continue only if its collection has been blocked all the time.
pub(super) fn resume_needs_write_block(request: &BackupOptions, state: &State) -> bool {
    match request.block_writes {
        None => false,
        Some(BlockedUntil::Read(_)) => !READ.is_in(state),
        Some(BlockedUntil::Cleared) => true,
    }
}

/// True if the collection still refuses all writes.
pub(super) async fn is_still_blocked(
    session: &Session,
    request: &BackupOptions,
    client: &Client,
    folder: &JobFolder,
) -> Result<bool> {
    let block = WriteBlock {
        session,
        client,
        folder,
        name: &request.collection,
    };
    let policy = session.context().policy;
    let ready = policy
        .run("check the shards", || block.fetch_writable_shard_names())
        .await?;
    Ok(ready.is_empty())
}

/// With `--block-writes`, adds to the plan how long writes will be refused. Fails if the server would lose refused
/// writes, if a complete read cannot be proven, or if the estimate exceeds `--block-writes-at-most`.
pub(super) async fn check_and_plan_write_block(
    session: &Session,
    request: &BackupOptions,
    client: &Arc<Client>,
    version: &str,
    seen: &InspectedSource,
    plan: &mut Plan,
) -> Result<()> {
    if request.block_writes.is_none() {
        return Ok(());
    }
    if !reports_refused_batches(version) {
        let message = format!(
            "--block-writes needs Weaviate 1.38.10 or later, except 1.39.0: {version} reports only \
             the first object of a refused batch, so applications would lose the others"
        );
        return Err(Error::new(Kind::Incompatible, message)
            .with_kept("nothing was changed")
            .with_hint("stop the applications that write, and leave --block-writes out"));
    }
    check_completeness_provable(session, client, &request.collection, "--block-writes", true)
        .await?;
    let largest = seen.counts.iter().max_by_key(|(_, count)| count);
    let tenant = largest.map(|(tenant, _)| tenant.clone());
    let source = seen.live.new_object_source(seen.fields, tenant);
    let policy = session.context().policy;
    let measure = || estimate_read_time(&source, seen.count);
    let time = policy.run("estimate the time", measure).await?;
    let when = match request.block_writes {
        Some(BlockedUntil::Cleared) => "from the backup until the collection is cleared",
        _ => "while the collection is read",
    };
    add_write_block_estimate(plan, time, when);
    request.block_time_limit().map_or(Ok(()), |limit| {
        check_write_block_limit(&request.collection, time, limit)
    })
}
