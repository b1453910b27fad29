//! Keeps the writes of collections in order while their steps run side by side in one task.
//!
//! The collections are numbered, and the *first* is the lowest whose step has not ended. A step may do two things
//! besides reading. It may flush once, after all earlier collections have done so. And the first may write, which makes
//! all others *give way*: their steps are dropped, and start again later. Any other collection that wants to write gives
//! way too, so its write follows the checks of a new step.
//!
//! A step finds its turn in a task-local value, so that the client can guard every write. Outside a step, as in a task
//! that it spawns, nothing waits. `session::side_by_side` decides which steps run.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;

/// How many collections run alone after one that has had to write. If all of them have to write, as after a crash of the
/// server, no further step is dropped.
const ALONE_AFTER_WRITER: usize = 8;

tokio::task_local! {
    static CURRENT: Turn;
}

/// The order of the collections that go through one step. Clones share it.
#[derive(Clone)]
pub(crate) struct Turns(Arc<watch::Sender<TurnState>>);

#[derive(Default)]
struct TurnState {
    first: usize,
    /// The collections below this number run alone.
    alone_until: usize,
    flushing: Option<usize>,
    /// The collections that have flushed, or whose step has ended.
    flushed: BTreeSet<usize>,
}

/// The place of one collection in the order.
#[derive(Clone)]
struct Turn {
    turns: Turns,
    number: usize,
}

/// Allows the current step to flush, until it is dropped.
pub(crate) struct FlushTurn(Option<Turn>);

impl TurnState {
    fn is_first_alone(&self) -> bool {
        self.first < self.alone_until
    }

    fn may_flush(&self, number: usize) -> bool {
        self.flushing.is_none() && (self.first..number).all(|it| self.flushed.contains(&it))
    }
}

impl Turns {
    pub fn new() -> Self {
        Turns(Arc::new(watch::Sender::new(TurnState::default())))
    }

    pub fn is_first(&self, number: usize) -> bool {
        self.0.borrow().first == number
    }

    /// Records that the steps of all collections before this one have ended.
    pub fn make_first(&self, number: usize) {
        self.0.send_modify(|state| {
            state.first = number;
            state.flushed.retain(|it| *it >= number);
        });
    }

    /// Waits until this collection is the first, or may run beside it. `may_join` gets the number of the first.
    pub async fn wait_to_begin(&self, number: usize, may_join: impl Fn(usize) -> bool) {
        self.until(|state| {
            state.first == number || !state.is_first_alone() && may_join(state.first)
        })
        .await;
    }

    /// Runs the `step` of this collection. Returns `None` if it has had to give way to a write.
    pub async fn run<T>(&self, number: usize, step: impl Future<Output = T>) -> Option<T> {
        self.0
            .send_modify(|state| _ = state.flushed.remove(&number));
        let turn = Turn {
            turns: self.clone(),
            number,
        };
        let outcome = tokio::select! {
            biased;
            () = self.until(|state| state.first != number && state.is_first_alone()) => return None,
            outcome = CURRENT.scope(turn, step) => outcome,
        };
        self.0.send_modify(|state| _ = state.flushed.insert(number));
        Some(outcome)
    }

    async fn until(&self, is_reached: impl Fn(&TurnState) -> bool) {
        // The wait cannot fail, because `self` keeps the sender.
        let _ = self.0.subscribe().wait_for(is_reached).await;
    }
}

/// Makes the current collection run alone, because it is about to write. Returns only if that is the first: the step of
/// any other is dropped instead.
pub(crate) async fn run_alone_to_write() {
    let Ok(Turn { turns, number }) = CURRENT.try_with(Turn::clone) else {
        return;
    };
    if turns.0.borrow().flushing == Some(number) {
        return;
    }
    let end = number + 1 + ALONE_AFTER_WRITER;
    turns
        .0
        .send_modify(|state| state.alone_until = state.alone_until.max(end));
    // If all earlier collections end before this step is polled again, nothing drops it.
    turns.until(|state| state.first == number).await;
}

/// Waits until all earlier collections have flushed. A step gets one such turn, and any later flush counts as a write.
pub(crate) async fn wait_for_flush_turn() -> FlushTurn {
    let Ok(turn) = CURRENT.try_with(Turn::clone) else {
        return FlushTurn(None);
    };
    let number = turn.number;
    if turn.turns.0.borrow().flushed.contains(&number) {
        return FlushTurn(None);
    }
    turn.turns.until(|state| state.may_flush(number)).await;
    turn.turns
        .0
        .send_modify(|state| state.flushing = Some(number));
    FlushTurn(Some(turn))
}

impl Drop for FlushTurn {
    fn drop(&mut self) {
        if let Some(Turn { turns, number }) = &self.0 {
            turns.0.send_modify(|state| {
                state.flushing = None;
                state.flushed.insert(*number);
            });
        }
    }
}
