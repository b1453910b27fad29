//! Decides whether the server of a standby may have restarted since a sync began to write, and so may have lost writes.
//!
//! Such a sync is not complete until it has listed the standby again. The record keeps the doubt for the next sync, if
//! this one is interrupted.

use crate::commands::copy::sync::record::{Appender, UnconfirmedWrites};
use crate::commands::copy::sync::standby::Standby;
use crate::count::counted;
use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::Version;
use crate::weaviate::Uptime;

impl Standby<'_> {
    /// Prepares a scan: finds out whether the server may have lost the writes of the last sync, and if so, makes the
    /// scan compare their contents. That sync may have recorded a version that the server had already gone back to.
    pub async fn doubt_writes_before_outage(&mut self) -> Result<()> {
        let Some(writes) = &self.record.about.unconfirmed else {
            return Ok(());
        };
        let follows_outage = writes.has_met_outage || {
            let now = self.uptime_to_compare_with(writes).await?;
            Uptime::proves_restart(writes.uptime.as_ref(), now.as_ref())
        };
        self.lost.follows_outage = follows_outage;
        if !follows_outage || self.folder.is_none() {
            return Ok(());
        }

        let record = &self.record;
        let mut written = record.former.reader_for_range(None, None);
        let mut copied = record.source.reader_for_range(None, None);
        let mut forgotten = Appender::for_file(&record.source);
        while let Some((key, _)) = written.next().await? {
            if matches!(copied.version_of_key(&key)?, Some(Version::Updated(_))) {
                // An uncertain version would also have an equal centroid written again.
                forgotten.push(key, Version::Deleted)?;
            }
        }
        forgotten.flush()?;
        record.source.make_durable()
    }

    /// The server's uptime now, unless that before the `writes` is unknown.
    async fn uptime_to_compare_with(&self, writes: &UnconfirmedWrites) -> Result<Option<Uptime>> {
        if writes.uptime.is_none() {
            return Ok(None);
        }
        let server = self.session.server_handle(self.target);
        server.cluster_restart_state().await
    }

    /// Ends a scan: reports the lost writes that it has found, and starts to watch for an outage if the sync
    /// `has_changes` to write. The caller must save the record before the first write.
    pub async fn watch_for_outage(&mut self, has_changes: bool) -> Result<()> {
        if let count @ 1.. = self.lost.take_count() {
            self.session.emit_note(&format!(
                "`{}` has lost the last change of {}, as after a power cut; the sync repeats that",
                self.request.name,
                counted(count, "object")
            ));
        }
        let retries = self.session.policy.progress.retries();
        self.lost.begin_writes(retries);
        self.record.former.clear()?;
        self.record.about.unconfirmed = None;
        if has_changes {
            self.record.about.unconfirmed = Some(UnconfirmedWrites {
                uptime: self.target.indexes().uptime_if_shown().await,
                has_met_outage: false,
            });
        }
        Ok(())
    }

    /// Ends the writes, and returns true if the server may have lost some of them. The caller must save the record.
    pub async fn check_for_outage(&mut self) -> Result<bool> {
        let writes = self.record.about.unconfirmed.take().unwrap_or_default();
        let mut has_met_outage = self.lost.take_count() > 0;
        if !has_met_outage && self.record.former.size_bytes() > 0 {
            let then = writes.uptime.as_ref();
            let now = self.uptime_to_compare_with(&writes).await?;
            let retries = self.session.policy.progress.retries();
            // A server that starts from earlier files may show its old uptime, so a retry counts anyway.
            let is_suspected = self.lost.has_retried_since_writes(retries)
                || then.is_some() && !Uptime::rules_out_restart(then, now.as_ref());
            // A suspicion counts only once, or a sync on a bad connection would never be complete.
            has_met_outage = Uptime::proves_restart(then, now.as_ref())
                || is_suspected && !self.lost.is_relisting;
        }
        if has_met_outage {
            self.record.about.unconfirmed = Some(UnconfirmedWrites {
                has_met_outage,
                ..writes
            });
        }
        Ok(has_met_outage)
    }
}
