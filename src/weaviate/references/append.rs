//! Appends the references of many objects in one request.
//!
//! The server locks an object for an append, so a simultaneous change of another property survives. It takes no lock to
//! replace a list. But a repeated append doubles the references, so each object gets at most one. Whatever an append
//! leaves open, `sink` writes by replacing lists.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::Key;
use crate::weaviate::references::batch::{
    ObjectWriteProgress, ReferenceBatch, ReferenceWriteState,
};
use crate::weaviate::references::links::ObjectReferences;
use crate::weaviate::references::sink::ReferenceSink;

/// The maximum number of references in one call that appends.
const MAX_REFERENCES_PER_APPEND: usize = 3_000;
/// The same where the server's lookups are slow. They store nothing, so they must end before the wait for a lost append
/// has seen two equal reads. For 3,000 references, two nodes of 1.39 need up to ten seconds.
const MAX_REFERENCES_WITH_SLOW_LOOKUPS: usize = 100;

impl ReferenceSink {
    /// Appends references that were never sent, in a collection that only the job writes.
    pub(super) async fn append_unsent_references(&self, batch: &mut ReferenceBatch) -> Result<()> {
        loop {
            let chosen = self.next_to_append(&batch.objects).await;
            if chosen.is_empty() {
                return Ok(());
            }
            self.send_append_request(batch, &chosen).await?;
        }
    }

    /// Appends references that were never sent to the objects that the
    /// [lookout](crate::weaviate::write::lookout::ConcurrentWriteLookout) allows right before each request.
    pub(super) async fn append_where_guard_allows(&self, batch: &mut ReferenceBatch) -> Result<()> {
        let Some(lookout) = batch.lookout.clone() else {
            return Ok(());
        };
        // Neighbours can be read as one range. The sort is stable, so the later object of a repeated id stays last.
        batch
            .objects
            .sort_by(|one, two| one.links.key.cmp(&two.links.key));
        loop {
            let most = batch.objects_per_look.min(lookout.max_objects());
            let mut chosen = self.next_to_append(&batch.objects).await;
            chosen.truncate(most);
            if chosen.is_empty() {
                return Ok(());
            }
            let keys = chosen
                .iter()
                .map(|at| batch.objects[*at].links.key.clone())
                .collect();
            let allowed: HashSet<Key> = match lookout.keys_to_append_to(keys).await {
                Ok(allowed) => allowed.into_iter().collect(),
                Err(error) => {
                    // A look can take a request for each object, and on a bad link only a short one gets through.
                    batch.objects_per_look = chosen.len().div_ceil(2);
                    return Err(error);
                }
            };
            batch.objects_per_look = most.saturating_mul(2);
            for at in &chosen {
                batch.objects[*at].state = ReferenceWriteState::Replacing(0);
            }
            chosen.retain(|at| allowed.contains(&batch.objects[*at].links.key));
            if !chosen.is_empty() {
                self.send_append_request(batch, &chosen).await?;
            }
        }
    }

    /// Sends one request for the objects at these positions. Lists that the server refuses are replaced later.
    async fn send_append_request(
        &self,
        batch: &mut ReferenceBatch,
        chosen: &[usize],
    ) -> Result<()> {
        for at in chosen {
            let object = &mut batch.objects[*at];
            // Marked before the request, so that it is never sent again, whatever its outcome.
            object.state = ReferenceWriteState::Replacing(0);
            if let Some(lookout) = &batch.lookout {
                lookout.note_append_request(&object.links.key);
            }
        }

        let links: Vec<&ObjectReferences> =
            chosen.iter().map(|at| &batch.objects[*at].links).collect();
        let count = links.iter().map(|links| links.count()).sum();
        let began = Instant::now();
        let mut failures = match self.client.append_references(&self.name, &links).await {
            Ok(failures) => failures.into_iter(),
            Err(error) if is_whole_request_refused(&error) => return Ok(()),
            Err(error) => {
                for at in chosen {
                    batch.objects[*at].is_doubted = true;
                    batch.objects[*at].has_lost_append = true;
                }
                batch.begin_append_wait();
                if error.is_time_out() {
                    self.portion.lock().halve(count, began.elapsed());
                }
                return Err(error);
            }
        };

        self.portion.lock().went_well(count, began.elapsed());
        for at in chosen {
            let object = &mut batch.objects[*at];
            let of_object = failures.by_ref().take(object.links.count());
            // `all` would stop at the first failure and not consume the remaining results of this object.
            let is_accepted = of_object.flatten().count() == 0;
            if let Some(lookout) = &batch.lookout {
                lookout.note_append_reply(&object.links.key, is_accepted);
            }
            if is_accepted {
                // In a collection that is in use, an application may have written the same list meanwhile.
                object.state = if self.are_new {
                    ReferenceWriteState::Settled
                } else {
                    ReferenceWriteState::Unproven
                };
                self.written.fetch_add(1, Ordering::Relaxed);
            }
        }
        Ok(())
    }

    /// True if the server may ask other nodes for both ends of each reference before it stores any of an append. Appends
    /// must then be short, and a batch must send one at a time, because several are as slow as one long append.
    pub(super) async fn has_slow_lookups(&self) -> bool {
        // Short appends are right on any server, so a failed question stops nothing and is not repeated.
        let ask = || async { self.client.may_be_cluster().await.unwrap_or(true) };
        self.append_rule.looks_up_ends && *self.may_be_cluster.get_or_init(ask).await
    }

    /// The first objects that can be appended to, up to the size of one request.
    async fn next_to_append(&self, objects: &[ObjectWriteProgress]) -> Vec<usize> {
        let limit = if self.has_slow_lookups().await {
            MAX_REFERENCES_WITH_SLOW_LOOKUPS
        } else {
            MAX_REFERENCES_PER_APPEND
        };
        let most = self.portion.lock().most().min(limit);
        let can_append = |object: &ObjectWriteProgress| {
            object.state == ReferenceWriteState::New && self.append_rule.allows(&object.links)
        };
        let mut count = 0;
        let candidates = objects.iter().enumerate();
        let chosen = candidates
            .filter(|(_, object)| can_append(object))
            .take_while(|(_, object)| {
                let is_first = count == 0;
                count += object.links.count();
                is_first || count <= most
            });
        chosen.map(|(index, _)| index).collect()
    }
}

/// True if the whole request was refused and nothing was changed, for a reason that may lie in one object.
fn is_whole_request_refused(error: &Error) -> bool {
    let reaction = error.reaction();
    matches!(
        reaction,
        Reaction::Permanent | Reaction::Split | Reaction::TooLarge
    ) && error.kind() != Kind::Unauthorised
}
