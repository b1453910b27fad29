//! Decides how large the groups of requests to a remote server may be: a group that meets trouble gives way.
//!
//! A *group* is a set of requests, each about one tenant or collection, that wait together only to save round trips. It
//! needs more connections than single requests, and on a link that breaks, none of its replies may be whole. So after a
//! failed or dropped reply of a group, a command sends no groups for a *pause*. Each pause is twice as long as the one
//! before it. Then groups grow again by one request for each answer.
//!
//! A pause is counted in answers, so it does not pass during an outage. A request that a limit refuses, and that
//! succeeds when it is repeated, has not failed: `throttle` deals with that.

use tokio::sync::Notify;

use crate::sync::Mutex;

/// The number of answers that end the first pause.
const FIRST_PAUSE_ANSWERS: usize = 128;

/// What one command has learnt from the groups that it has sent to one server.
#[derive(Default)]
pub(crate) struct GroupPause {
    state: Mutex<PauseState>,
    has_begun: Notify,
}

#[derive(Default)]
struct PauseState {
    open_groups: usize,
    has_opened_group: bool,
    /// The number of answers that end the last pause; 0 before the first.
    length: usize,
    /// The number of answers since the last pause began.
    answers: usize,
}

/// A group whose requests are under way until this is dropped.
pub(crate) struct OpenGroup<'a>(&'a GroupPause);

impl GroupPause {
    /// The number of requests that may wait together now: from the `usual` number without groups up to `most`.
    pub fn group_size(&self, usual: usize, most: usize) -> usize {
        let state = self.state.lock();
        if state.length == 0 {
            return most;
        }
        let answers_since_end = state.answers.saturating_sub(state.length);
        answers_since_end.max(usual).min(most)
    }

    /// Makes every failed request count as trouble of a group, until the result is dropped.
    pub fn open_group(&self) -> OpenGroup<'_> {
        let mut state = self.state.lock();
        state.open_groups += 1;
        state.has_opened_group = true;
        OpenGroup(self)
    }

    pub fn note_answer(&self) {
        let mut state = self.state.lock();
        state.answers = state.answers.saturating_add(1);
    }

    /// Records a transient failure of any request, which begins a pause if a group is open.
    pub fn note_failure(&self) {
        let mut state = self.state.lock();
        if state.open_groups > 0 {
            state.begin_unless_paused();
            self.has_begun.notify_waiters();
        }
    }

    pub fn has_opened_group(&self) -> bool {
        self.state.lock().has_opened_group
    }

    /// True once a pause has begun, also after its end.
    pub fn has_met_trouble(&self) -> bool {
        self.state.lock().length > 0
    }

    /// Begins a pause, because a reply of a group cannot be used.
    pub fn note_dropped_reply(&self) {
        self.state.lock().begin_unless_paused();
        self.has_begun.notify_waiters();
    }

    /// Waits until a pause begins. Returns at once during a pause.
    pub async fn wait_until_paused(&self) {
        let has_begun = self.has_begun.notified();
        let is_paused = self.state.lock().is_paused();
        if !is_paused {
            has_begun.await;
        }
    }
}

impl PauseState {
    fn is_paused(&self) -> bool {
        self.answers < self.length
    }

    /// Requests that fail together begin only one pause.
    fn begin_unless_paused(&mut self) {
        if !self.is_paused() {
            self.length = self.length.saturating_mul(2).max(FIRST_PAUSE_ANSWERS);
            self.answers = 0;
        }
    }
}

impl Drop for OpenGroup<'_> {
    fn drop(&mut self) {
        self.0.state.lock().open_groups -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives answers until a group may have two requests, and returns their number.
    fn answers_until_groups(pause: &GroupPause) -> usize {
        let mut answers = 0;
        while pause.group_size(1, 32) < 2 {
            pause.note_answer();
            answers += 1;
        }
        answers
    }

    #[test]
    fn each_group_that_meets_trouble_doubles_the_pause_once() {
        let pause = GroupPause::default();
        assert_eq!(pause.group_size(1, 32), 32);
        for length in [128, 256, 512] {
            let _group = pause.open_group();
            pause.note_failure();
            pause.note_failure();
            pause.note_dropped_reply();
            assert_eq!(answers_until_groups(&pause), length + 2);
        }
    }

    #[test]
    fn a_failure_without_a_group_begins_no_pause() {
        let pause = GroupPause::default();
        drop(pause.open_group());
        pause.note_failure();
        assert_eq!(pause.group_size(1, 32), 32);
        assert!(!pause.has_met_trouble());
    }

    #[test]
    fn after_a_pause_each_group_is_twice_as_large_as_the_last() {
        let pause = GroupPause::default();
        pause.note_dropped_reply();
        assert_eq!(pause.group_size(8, 32), 8);
        answers_until_groups(&pause);
        assert!(pause.has_met_trouble());
        for size in [2, 4, 8, 16, 32, 32] {
            assert_eq!(pause.group_size(1, 32), size);
            (0..size).for_each(|_| pause.note_answer());
        }
    }
}
