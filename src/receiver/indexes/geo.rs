//! Protects the geo indexes of replicas that a job cannot search.
//!
//! A geo index is a graph with few links, and a new object is linked only to older ones. Once an object is written
//! again, searches cannot pass through its former place: within seconds before Weaviate 1.38.10 and in 1.39.0, and after
//! a restart in the other versions. So repeating a batch cuts off objects of later batches, and other ones on each
//! replica. Repeating the last batch does no such harm.
//!
//! A job that overwrites or deletes older objects cannot avoid the harm. If it has had to repair the replica that it can
//! search, it waits for the server's periodic cleanup, which links the objects again on every replica.

use std::time::Duration;

use crate::error::Result;
use crate::job::Member;
use crate::journal::{Note, NoteName, Obligation};
use crate::live::indexes::Miss;
use crate::receiver::indexes::searchable::MakeSearchableStage;
use crate::receiver::{Receiver, Supplier, Target};
use crate::recorded::notes::SKIPS_INDEX_WAIT;
use crate::weaviate::{CollectionIndexSettings, Index};

/// The note for a target whose geo indexes await the server's cleanup: the end of the wait, in Unix milliseconds by the
/// server's clock, or [`NOT_BEGUN`].
const CLEANUP_DUE: Note<i64> = Note::new(NoteName::GEO_CLEANUP);
const NOT_BEGUN: i64 = 0;
/// The server's fixed time between two cleanups, which is five minutes, and some time for the cleanup itself.
const CLEANUP_MILLISECONDS: i64 = 320_000;
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Target<'_> {
    /// True if the target has a geo index on a replica that the job cannot search, and so could not repair.
    fn has_unsearchable_geo_index(&self) -> Result<bool> {
        Ok(self.client.indexes().has_unsearchable_replicas(&self.name)
            && !CollectionIndexSettings::of(&self.definition)?
                .geo
                .is_empty())
    }
}

impl<M: Supplier> Receiver<'_, M> {
    /// Returns the collections that must get one batch at a time, and tells the user why.
    pub fn announce_serial_collections(&self) -> Result<Vec<Member>> {
        let mut serial = Vec::new();
        for target in self.targets() {
            if target.has_unsearchable_geo_index()? {
                serial.push(target.member);
                self.session.emit_note(&format!(
                    "`{}` gets one batch at a time, to protect the geo indexes of its replicas; \
                     with the address of each node (--node-url; --target-node-url for a copy), \
                     all workers write",
                    target.name
                ));
            }
        }
        Ok(serial)
    }
}

impl MakeSearchableStage<'_> {
    /// Records that the job must wait for the server's cleanup, if these `misses` suggest that other replicas have lost
    /// objects from a geo index too. Call this before the repair, which removes that evidence.
    pub(super) fn record_geo_damage(&self, misses: &[Miss]) -> Result<()> {
        let target = self.target;
        if misses.iter().any(|it| matches!(it.index, Index::Geo(_)))
            && target
                .client
                .indexes()
                .has_unsearchable_replicas(&target.name)
            && CollectionIndexSettings::of(&self.check.live.definition)?
                .server_forgets_replaced_coordinates(&target.client)
        {
            let note = CLEANUP_DUE.of_member(target.member);
            target
                .folder
                .update_state(|state| note.set(state, &NOT_BEGUN))?;
            self.check.record_unchecked_part(
                "searches by coordinates missed objects, and may miss others on further replicas \
                 until the server's cleanup, which runs every five minutes in active shards"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Waits for the server's cleanup of the geo indexes, if the job has recorded that they need it. A later attempt
    /// waits only for the rest of the time. There is no wait with `--no-wait-for-index`, or while writes are blocked.
    pub(super) async fn await_geo_cleanup(&self) -> Result<()> {
        let target = self.target;
        let note = CLEANUP_DUE.of_member(target.member);
        let state = target.folder.cached_state()?;
        let Some(mut due) = note.of(&state)? else {
            return Ok(());
        };
        let blocks_writes = |it: &Obligation| matches!(it, Obligation::BlockedWrites { .. });
        if SKIPS_INDEX_WAIT.is_in(&state)
            || target
                .folder
                .cached_obligations()?
                .iter()
                .any(blocks_writes)
        {
            return Ok(());
        }
        if due == NOT_BEGUN {
            due = self.server_or_local_time().await? + CLEANUP_MILLISECONDS;
            target.folder.update_state(|state| note.set(state, &due))?;
        }
        self.check.announce_stage(&format!(
            "wait about five minutes until every replica has cleaned up its geo index of `{}`",
            target.name
        ));
        while self.server_or_local_time().await? < due {
            self.check.sleep_unless_stopped(POLL_INTERVAL).await?;
        }
        target
            .folder
            .update_state(|state| note.remove(state))
            .map(drop)
    }

    /// The server's time in Unix milliseconds, or that of this machine if the server does not show its own.
    async fn server_or_local_time(&self) -> Result<i64> {
        let time = self.check.live.server_handle().server_time().await?;
        Ok(time.unwrap_or_else(|| jiff::Timestamp::now().as_millisecond()))
    }
}
