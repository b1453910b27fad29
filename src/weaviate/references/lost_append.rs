//! Waits until the server has finished an append whose reply was lost.
//!
//! The server finishes an append even after its connection has closed (1.39). If a retry replaced the lists first, the
//! rest of the append would double them. So the lists are read until they are complete, or until two reads a second
//! apart are equal. That is no proof, because a stalled server may continue later.
//!
//! These reads decide only when the batch continues. They change the state of no object.

use std::sync::atomic::Ordering;
use std::time::Instant;

use crate::error::{Error, Kind, Result};
use crate::model::Key;
use crate::weaviate::references::append_wait::AppendWait;
use crate::weaviate::references::batch::{ObjectWriteProgress, ReferenceBatch};
use crate::weaviate::references::read_back::ListingSize;
use crate::weaviate::references::sink::ReferenceSink;

impl ReferenceSink {
    /// Waits until no append to the objects of this batch seems to be running. Sends no request unless the batch has
    /// lost an append, or was begun by an earlier attempt. After an error, the same call continues the wait.
    pub(crate) async fn wait_for_lost_appends(&self, batch: &mut ReferenceBatch) -> Result<()> {
        let Some(wait) = &mut batch.append_wait else {
            return Ok(());
        };
        let awaited = batch.objects.iter().filter(|it| it.has_lost_append);
        let mut awaited = Vec::from_iter(awaited);
        awaited.sort_by_key(|object| &object.links.key);

        let outcome = self.read_until_quiet(wait, &awaited).await;
        batch.most_awaited_reads = batch.most_awaited_reads.max(wait.objects_read);
        match outcome {
            // The server cannot show some object, which the write of that object is going to report.
            Err(error) if wait.suspicion.grows_certain(&error) => {}
            outcome => outcome?,
        }
        batch.end_append_wait();
        Ok(())
    }

    async fn read_until_quiet(
        &self,
        wait: &mut AppendWait,
        awaited: &[&ObjectWriteProgress],
    ) -> Result<()> {
        let keys = Vec::from_iter(awaited.iter().map(|it| it.links.key.clone()));
        let mut size = ListingSize::default();
        while Instant::now() < wait.deadline {
            tokio::time::sleep_until(wait.next_read.into()).await;
            if wait.current.objects < keys.len() {
                self.read_next_lists(wait, awaited, &keys, &mut size)
                    .await?;
                continue;
            }

            let is_comparison = wait.previous.is_some();
            let has_paused = self.has_paused.fetch_or(is_comparison, Ordering::Relaxed);
            if wait.finish_read(has_paused) {
                break;
            }
            // The first pause is always finished, so that even an attempt of one second can write its batch.
            if is_comparison && self.stop.is_cancelled() {
                let message = "interrupted while the server was still adding references";
                return Err(Error::new(Kind::Interrupted, message));
            }
        }
        Ok(())
    }

    /// Adds one listing to the current read. `keys` are those of the `awaited` objects, which are sorted.
    async fn read_next_lists(
        &self,
        wait: &mut AppendWait,
        awaited: &[&ObjectWriteProgress],
        keys: &[Key],
        size: &mut ListingSize,
    ) -> Result<()> {
        let first = wait.current.objects;
        let listing = self.list_stored_references(&keys[first..], size).await?;
        for object in &awaited[first..first + listing.covered] {
            let stored = listing.find(&object.links.key);
            wait.current.add(&object.links, stored);
        }
        wait.objects_read += listing.covered;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sandbox::{Fault, Rule, When};
    use crate::weaviate::references::tests::world::{Given, World, list};

    #[tokio::test]
    async fn a_link_that_fails_every_read_holds_the_batch_only_until_the_deadline() {
        let world = World::new().await;
        let sink = world.sink("Book", true).await;
        let given = Given::default().with("", 1, serde_json::json!({"by": list(&["Author/1"])}));
        let mut batch = given.into_repeated_batch(&sink);
        let cut = Rule::new("GET", "/v1/objects", When::Always, Fault::ResetBefore);
        world.sandbox().faults().add(cut);

        let deadline = batch.append_wait.as_ref().unwrap().deadline;
        assert!(sink.wait_for_lost_appends(&mut batch).await.is_err());
        let wait = batch.append_wait.as_mut().unwrap();
        assert_eq!(wait.deadline, deadline);

        wait.deadline = Instant::now();
        sink.wait_for_lost_appends(&mut batch).await.unwrap();
        assert!(batch.append_wait.is_none());
    }
}
