//! Checks with a write that gRPC reaches the same server as REST. One object is stored over REST before any batch is
//! sent over gRPC, so that nothing is written to a wrong server.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::error::{Reaction, Result};

use crate::weaviate::client::confirmations::SameServerEvidence;
use crate::weaviate::grpc::GrpcClient;
use crate::weaviate::write::request::Protocol;
use crate::weaviate::write::sink::{Batch, CollectionSink};

/// The maximum number of objects that are written in order to check that gRPC reaches the same server as REST.
const MAX_PROBE_OBJECTS: usize = 4;

/// Whether gRPC reaches the same server as REST, judged by reading an object over gRPC that was written over REST.
#[derive(Debug, PartialEq)]
pub(super) enum GrpcProbeResult {
    Unknown,
    /// Nobody can tell: objects of this collection expire, and gRPC does not show expired ones.
    Hidden,
    /// The same server as REST.
    Here,
    /// Another server, and how that was detected.
    Elsewhere(String),
}

impl CollectionSink {
    /// Before gRPC is used for objects, one object is stored over REST, and gRPC must return it. Until then, two
    /// servers with the same empty collection look the same, and so does a copy. The other lanes wait. A batch that
    /// proves nothing is sent over REST. `is_first` for the first batch of a job.
    pub(super) async fn confirm_grpc_by_write(
        &self,
        batch: &mut Batch,
        is_first: bool,
    ) -> Result<()> {
        let Some(grpc) = self.client.grpc.get() else {
            return Ok(());
        };
        if batch.request.protocol() == Protocol::Rest {
            return Ok(());
        }
        let mut lead = self.grpc_target.lock().await;
        let is_empty = is_first && self.repeats.as_ref().is_some_and(|it| it.may_delete);
        let is_hidden = *lead == GrpcProbeResult::Hidden;
        for index in batch
            .unsettled_ranges()
            .into_iter()
            .rev()
            .flatten()
            .take(MAX_PROBE_OBJECTS)
        {
            if is_hidden || matches!(*lead, GrpcProbeResult::Here | GrpcProbeResult::Elsewhere(_)) {
                break;
            }
            match self.probe_grpc_target(grpc, batch, index, is_empty).await? {
                GrpcProbeResult::Unknown => {}
                shown => *lead = shown,
            }
        }
        match &*lead {
            GrpcProbeResult::Elsewhere(seen) => {
                Err(self.client.grpc_check().wrong_server_error(grpc, seen))
            }
            GrpcProbeResult::Here => {
                self.client
                    .confirmations
                    .add(&self.name, SameServerEvidence::Objects);
                Ok(())
            }
            GrpcProbeResult::Unknown | GrpcProbeResult::Hidden => self.reencode_for_rest(batch),
        }
    }

    /// Encodes the batch again for REST. Nothing of it was sent over gRPC.
    fn reencode_for_rest(&self, batch: &mut Batch) -> Result<()> {
        let all = batch.request.keys().cloned().collect();
        let mut over_rest = self.encode_selected_for_rest(batch, &all)?;
        over_rest.unreadable = std::mem::take(&mut batch.unreadable);
        over_rest.outages = batch.outages;
        over_rest.uptime = batch.uptime.take();
        over_rest.resends = batch.resends;
        *batch = over_rest;
        Ok(())
    }

    /// Stores an object over REST and reads it over gRPC. The result proves nothing if the object is refused, or if
    /// the same object existed before, because the server does not write it again then.
    async fn probe_grpc_target(
        &self,
        grpc: &GrpcClient,
        batch: &mut Batch,
        index: usize,
        is_empty: bool,
    ) -> Result<GrpcProbeResult> {
        let key = batch.request.key(index).clone();
        let before = if is_empty {
            Ok(None)
        } else {
            self.client.times(&self.name, &key).await
        };
        let Some(before) = ignore_object_failure(before)? else {
            return Ok(GrpcProbeResult::Unknown);
        };

        let mut alone = self.encode_selected_for_rest(batch, &BTreeSet::from([key.clone()]))?;
        // REST may be unable to encode the object.
        let Some(range) = alone.unsettled_ranges().pop() else {
            return Ok(GrpcProbeResult::Unknown);
        };
        if batch.skip_externally_changed(index..index + 1).await? {
            return Ok(GrpcProbeResult::Unknown);
        }
        let sent = ignore_object_failure(self.send(&mut alone, range).await)?;
        if sent.is_none() || alone.accepted_keys().is_empty() {
            return Ok(GrpcProbeResult::Unknown);
        }

        let (after, shown) = tokio::join!(
            self.client.times(&self.name, &key),
            self.client
                .grpc_check()
                .times_over_grpc(grpc, &self.name, &key)
        );
        let Some(after) = after? else {
            return Ok(GrpcProbeResult::Unknown);
        };
        let mut shown = shown?;
        // A replica may be slightly behind.
        for pause in [50, 200, 1_000] {
            if shown != Some(after) {
                tokio::time::sleep(Duration::from_millis(pause)).await;
                shown = self
                    .client
                    .grpc_check()
                    .times_over_grpc(grpc, &self.name, &key)
                    .await?;
            }
        }

        if shown == Some(after) {
            return Ok(if before == Some(after) {
                GrpcProbeResult::Unknown
            } else {
                GrpcProbeResult::Here
            });
        }

        // The object may have expired, and gRPC does not return such objects.
        if shown.is_none() && self.has_ttl {
            return Ok(GrpcProbeResult::Hidden);
        }

        if before.is_none() {
            self.client.delete_object(&self.name, &key).await?;
        }
        let seen = format!("it does not show object {key} as it was stored over REST");
        Ok(GrpcProbeResult::Elsewhere(seen))
    }
}

/// Passes a result on, but turns a failure that the object itself may have caused into `None`. Its batch will decide
/// about it.
pub(super) fn ignore_object_failure<T>(done: Result<T>) -> Result<Option<T>> {
    match done {
        Err(error) => match error.reaction() {
            Reaction::Suspect | Reaction::Split | Reaction::TooLarge => Ok(None),
            _ => Err(error),
        },
        Ok(done) => Ok(Some(done)),
    }
}
