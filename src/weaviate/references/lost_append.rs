//! Waits until the server has finished an append whose reply was lost.
//!
//! The server finishes an append even after its connection has closed (1.39). If a retry replaced the lists first, the
//! rest of the append would double them. So the lists are read until they are complete, or until two reads a second
//! apart are equal. That is no proof, because a stalled server may continue later.
//!
//! These reads decide only when the batch continues. They change the state of no object.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::error::{Error, Kind, Result};
use crate::model::Key;
use crate::pipe::Suspicion;
use crate::weaviate::references::batch::{ObjectWriteProgress, ReferenceBatch};
use crate::weaviate::references::links::ObjectReferences;
use crate::weaviate::references::read_back::ListingSize;
use crate::weaviate::references::sink::ReferenceSink;

/// The time between two reads of the lists.
const PAUSE: Duration = Duration::from_secs(1);
/// The maximum time of one wait, including all its retries. An application may change a list for ever.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// One wait of a batch for its lost appends. It outlasts failed requests, so a retry continues it.
#[derive(Debug)]
pub(super) struct AppendWait {
    deadline: Instant,
    /// True if this attempt has sent the append. Otherwise an earlier attempt may have sent one.
    is_own: bool,
    previous: Option<ListsRead>,
    current: ListsRead,
    next_read: Instant,
    /// The number of objects in all reads so far.
    objects_read: usize,
    listing_size: ListingSize,
    suspicion: Suspicion,
}

/// What one read of the awaited lists has shown so far.
#[derive(Clone, Debug, Default)]
struct ListsRead {
    objects: usize,
    contents: DefaultHasher,
    has_incomplete: bool,
    has_references: bool,
}

impl ListsRead {
    /// Adds an object that should get the references `sent`. `stored` is `None` if the server does not show it.
    fn add(&mut self, sent: &ObjectReferences, stored: Option<&ObjectReferences>) {
        self.objects += 1;
        self.has_incomplete |= !stored.is_some_and(|stored| sent.matches_stored(stored));
        let mut lists = Vec::from_iter(stored.into_iter().flat_map(|stored| &stored.lists));
        lists.sort_by_key(|list| &list.property);
        for list in lists {
            self.has_references |= !list.targets.is_empty();
            (self.objects, &list.property, &list.targets).hash(&mut self.contents);
        }
    }
}

impl AppendWait {
    /// Starts the wait for an append that this attempt has sent.
    pub fn for_own_append() -> Self {
        let now = Instant::now();
        AppendWait {
            deadline: now + MAX_WAIT,
            is_own: true,
            previous: None,
            current: ListsRead::default(),
            next_read: now,
            objects_read: 0,
            listing_size: ListingSize::default(),
            suspicion: Suspicion::default(),
        }
    }

    /// Starts the wait for an append that an earlier attempt may have sent.
    pub fn for_earlier_attempt() -> Self {
        AppendWait {
            is_own: false,
            ..AppendWait::for_own_append()
        }
    }

    /// Ends the current read, and schedules the next one. True if no append seems to be running.
    ///
    /// `has_paused` is true if this attempt has already let a pause pass. An earlier attempt's append would have stored
    /// something by now, so a batch that is written in parts does not pause for each of them.
    fn finish_read(&mut self, has_paused: bool) -> bool {
        let read = std::mem::take(&mut self.current);
        let previous = self.previous.as_ref();
        let is_quiet = !read.has_incomplete
            || previous.is_some_and(|it| it.contents.finish() == read.contents.finish())
            || has_paused && !self.is_own && !read.has_references;
        self.previous = Some(read);
        self.next_read = Instant::now() + PAUSE;
        is_quiet
    }
}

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
        while Instant::now() < wait.deadline {
            tokio::time::sleep_until(wait.next_read.into()).await;
            if wait.current.objects < keys.len() {
                self.read_next_lists(wait, awaited, &keys).await?;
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
    ) -> Result<()> {
        let first = wait.current.objects;
        let listing = self
            .list_stored_references(&keys[first..], &mut wait.listing_size)
            .await?;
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
    use crate::model::ObjectId;
    use crate::weaviate::references::links::ReferenceList;
    use crate::weaviate::references::tests::world::{Given, World, list};

    /// An object with one list, which has a target for each letter.
    fn object(targets: &str) -> ObjectReferences {
        let list = ReferenceList {
            property: "by".into(),
            targets: targets.chars().map(String::from).collect(),
        };
        ObjectReferences {
            key: Key::of(ObjectId::NIL),
            lists: Vec::from_iter((!targets.is_empty()).then_some(list)),
            faults: Vec::new(),
        }
    }

    /// The number of `reads` of two objects after which the wait for the lists `abc` is over.
    fn reads_needed(mut wait: AppendWait, has_paused: bool, reads: &[[&str; 2]]) -> Option<usize> {
        let last = reads.iter().position(|stored| {
            for targets in stored {
                wait.current.add(&object("abc"), Some(&object(targets)));
            }
            wait.finish_read(has_paused)
        });
        last.map(|at| at + 1)
    }

    #[test]
    fn the_wait_ends_when_the_lists_are_complete_or_stay_equal() {
        for (reads, expected) in [
            (&[["abc", "abc"]][..], Some(1)),
            (&[["abc", "a"], ["abc", "abc"]], Some(2)),
            (&[["", ""], ["", ""]], Some(2)),
            (&[["a", ""], ["abc", "a"], ["abc", "a"]], Some(3)),
            (&[["a", ""], ["", "a"], ["", "x"]], None),
        ] {
            let needed = reads_needed(AppendWait::for_own_append(), false, reads);
            assert_eq!(needed, expected, "{reads:?}");
        }
    }

    #[test]
    fn one_pause_serves_all_untouched_parts_of_a_repeated_batch() {
        let untouched = [["", ""]; 2];
        let earlier = AppendWait::for_earlier_attempt;
        assert_eq!(reads_needed(earlier(), false, &untouched), Some(2));
        assert_eq!(reads_needed(earlier(), true, &untouched), Some(1));
        assert_eq!(reads_needed(earlier(), true, &[["a", ""]; 2]), Some(2));
        let own = AppendWait::for_own_append();
        assert_eq!(reads_needed(own, true, &untouched), Some(2));
    }

    #[tokio::test]
    async fn a_link_that_fails_every_read_holds_the_batch_only_until_the_deadline() {
        use crate::sandbox::{Fault, Rule, When};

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
