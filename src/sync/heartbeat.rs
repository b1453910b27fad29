//! A thread that renews something at an interval.

use std::ops::ControlFlow;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// Dropping it waits for a beat that is running, and no other follows.
pub(crate) struct Heartbeat(Option<(Sender<()>, JoinHandle<()>)>);

impl Heartbeat {
    pub fn start(
        name: &str,
        every: Duration,
        mut beat: impl FnMut() -> ControlFlow<()> + Send + 'static,
    ) -> std::io::Result<Self> {
        let (end, ended) = channel();
        let is_due = move || ended.recv_timeout(every) == Err(RecvTimeoutError::Timeout);
        let thread = std::thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(move || while is_due() && beat().is_continue() {})?;
        Ok(Heartbeat(Some((end, thread))))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        if let Some((end, thread)) = self.0.take() {
            drop(end);
            let _ = thread.join();
        }
    }
}
