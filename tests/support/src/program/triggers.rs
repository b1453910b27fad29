//! Actions that run when the sandbox has received a number of requests.

use std::sync::{Arc, Mutex, PoisonError};

use elysiactl::sandbox::RequestInfo;

pub(super) type Action = Box<dyn FnOnce() + Send>;

/// An action and the request that triggers it.
pub(super) struct Trigger {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) left: u64,
    pub(super) action: Action,
}

#[derive(Clone, Default)]
pub(super) struct Triggers(pub(super) Arc<Mutex<Vec<Trigger>>>);

impl Triggers {
    pub(super) fn on_request(&self, request: &RequestInfo) {
        if request.status.is_some() {
            return;
        }
        let mut triggers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut due = Vec::new();
        for (at, trigger) in triggers.iter_mut().enumerate() {
            if request.matches(&trigger.method, &trigger.path) {
                trigger.left -= 1;
                if trigger.left == 0 {
                    due.push(at);
                }
            }
        }
        let actions: Vec<Action> = due
            .into_iter()
            .rev()
            .map(|at| triggers.remove(at).action)
            .collect();
        drop(triggers);
        actions.into_iter().for_each(|action| action());
    }
}
