//! Takes the collections of a job through a step that only reads, several at a time if their server is remote.
//!
//! The caller gets what a loop would give it: the results and messages in the order of the collections, or the first
//! error in that order. A step must be safe to drop and to repeat. `sync::turns` keeps its flushes and any other write in
//! order, and [`GroupPause`] decides how many steps may run after a failed request. `collections.md` has the reasons.

mod messages;
#[cfg(test)]
mod tests;

use futures_util::StreamExt;
use futures_util::future::select_all;
use futures_util::stream::FuturesOrdered;

use crate::job::Tuning;
use crate::session::{OperationFuture, Session};
use crate::sync::erased;
use crate::sync::turns::Turns;
use crate::weaviate::{Client, GroupPause, SharedContact, may_repeat_now};
pub(crate) use messages::InOrderOfCollections;
use messages::Messages;

const MAX_COLLECTIONS_AT_ONCE: usize = 8;
/// The part of `--max-memory` that each collection gets, which is that of one range of a comparison.
const MEMORY_PER_COLLECTION: u64 = 32 << 20;
/// The most objects in a small collection: one page of a comparison, and one search.
const SMALL_OBJECTS: u64 = 1_000;
/// The most tenants in a small collection. All collections together then ask about no more tenants than a group does.
const SMALL_TENANTS: usize = 4;

/// True if a collection with this many objects and tenants may run beside others.
pub(crate) fn is_small_collection(objects: u64, tenants: usize) -> bool {
    objects <= SMALL_OBJECTS && tenants <= SMALL_TENANTS
}

/// Runs `step` for each of the `collections`, which sends its requests to the servers of the `clients`. A collection
/// runs alone unless it `is_small`.
pub(crate) fn for_each_collection<'a, C, T>(
    session: &'a Session,
    clients: Vec<&'a Client>,
    collections: impl IntoIterator<Item = C>,
    is_small: impl Fn(&C) -> bool,
    step: impl Fn(C) -> OperationFuture<'a, T> + Send + Sync + 'a,
) -> OperationFuture<'a, Vec<T>>
where
    C: Clone + Send + Sync + 'a,
    T: Send + 'a,
{
    let collections = Vec::from_iter(collections);
    let is_remote = clients.iter().any(|it| it.has_high_latency());
    let most = most_at_once(&session.tuning);
    if !is_remote || most == 1 || collections.len() == 1 {
        return erased(async move {
            let mut results = Vec::new();
            for collection in collections {
                results.push(step(collection).await?);
            }
            Ok(results)
        });
    }

    let pauses = clients.iter().map(|it| it.group_pause()).collect();
    let are_small = collections.iter().map(is_small).collect();
    let contacts = Vec::from_iter(clients.iter().copied().map(SharedContact::begin));
    let steps = CollectionGroup::new(session, pauses, most, are_small).run(collections, step);
    erased(async move {
        let _contacts = contacts;
        let results = steps.await;
        // Both clients of a copy may be behind one limit on connections, where the idle ones of each keep the other out.
        if clients.iter().any(|it| it.group_pause().has_met_trouble()) {
            for client in clients {
                client.close_connections_of_groups();
            }
        }
        results
    })
}

/// The number of collections that the limits of the job allow at a time. Each collection has a rate limiter of its own,
/// so with `--rate` that is one.
fn most_at_once(tuning: &Tuning) -> usize {
    if tuning.objects_per_second.is_some() || tuning.bytes_per_second.is_some() {
        return 1;
    }
    let by_memory = tuning.max_memory / MEMORY_PER_COLLECTION;
    let most = by_memory.min(tuning.workers.map_or(u64::MAX, u64::from));
    most.clamp(1, MAX_COLLECTIONS_AT_ONCE as u64) as usize
}

/// The collections that go through one step side by side, by their numbers.
struct CollectionGroup<'a> {
    session: &'a Session,
    /// The pause of groups at each server. There is at least one.
    pauses: Vec<&'a GroupPause>,
    most: usize,
    are_small: Vec<bool>,
    messages: Vec<Messages>,
    turns: Turns,
}

impl<'a> CollectionGroup<'a> {
    fn new(
        session: &'a Session,
        pauses: Vec<&'a GroupPause>,
        most: usize,
        are_small: Vec<bool>,
    ) -> Self {
        CollectionGroup {
            messages: are_small.iter().map(|_| Messages::default()).collect(),
            turns: Turns::new(),
            session,
            pauses,
            most,
            are_small,
        }
    }

    fn run<C, T>(
        self,
        collections: Vec<C>,
        step: impl Fn(C) -> OperationFuture<'a, T> + Send + Sync + 'a,
    ) -> OperationFuture<'a, Vec<T>>
    where
        C: Clone + Send + Sync + 'a,
        T: Send + 'a,
    {
        erased(async move {
            let reporter = &*self.session.reporter;
            let step = &step;
            let mut waiting = collections.into_iter().enumerate();
            let mut running = FuturesOrdered::new();
            let mut results = Vec::new();
            while let Some(messages) = self.messages.get(results.len()) {
                messages.release(reporter);
                self.turns.make_first(results.len());
                while running.len() < self.most
                    && let Some((number, collection)) = waiting.next()
                {
                    running.push_back(self.finish_step(number, move || step(collection.clone())));
                }

                match running.next().await {
                    Some(Ok(result)) => results.push(result),
                    Some(Err(error)) => {
                        for later in &self.messages {
                            later.release_warnings(reporter);
                        }
                        return Err(error);
                    }
                    None => break,
                }
            }
            Ok(results)
        })
    }

    /// Runs the step of one collection, and starts it again whenever it has had to give way. A step in a group that gets
    /// no reply is also repeated once, so that the results of the others are kept.
    fn finish_step<'s, T: Send + 's>(
        &'s self,
        number: usize,
        step: impl Fn() -> OperationFuture<'a, T> + Send + Sync + 's,
    ) -> OperationFuture<'s, T> {
        erased(async move {
            let messages = &self.messages[number];
            let progress = &self.session.policy.progress;
            let mut may_repeat = true;
            loop {
                let may_join = |first| self.may_run_together(first, number);
                self.turns.wait_to_begin(number, may_join).await;
                if !self.are_small[number] {
                    return step().await;
                }

                let is_in_group = self.group_size() > 1;
                let mut open = Vec::new();
                if !self.turns.is_first(number) {
                    for pause in &self.pauses {
                        open.push(pause.open_group());
                    }
                }
                let attempt = self.turns.run(number, messages.collect_from(step()));
                // A failure that ends here counts as a retry, because it may be the only sign of the server's restart.
                tokio::select! {
                    biased;
                    () = self.wait_for_trouble(number) => progress.count_retry(),
                    outcome = attempt => match outcome {
                        Some(Err(error)) if is_in_group && may_repeat && may_repeat_now(&error) => {
                            may_repeat = false;
                            progress.count_retry();
                        }
                        Some(outcome) => return outcome,
                        None => {}
                    },
                }
                messages.expect_repeats();
            }
        })
    }

    fn group_size(&self) -> usize {
        let sizes = self.pauses.iter().map(|it| it.group_size(1, self.most));
        sizes.min().unwrap_or(1)
    }

    /// True if the collections from the number `first` to the number `last` may run at the same time now.
    fn may_run_together(&self, first: usize, last: usize) -> bool {
        last - first < self.group_size() && !self.are_small[first..=last].contains(&false)
    }

    /// Waits until a server gets no groups any more. Never returns for the first collection, which continues alone.
    async fn wait_for_trouble(&self, number: usize) {
        let mut pauses = Vec::new();
        for pause in &self.pauses {
            pauses.push(erased(pause.wait_until_paused()));
        }
        select_all(pauses).await;
        if self.turns.is_first(number) {
            std::future::pending::<()>().await;
        }
    }
}
