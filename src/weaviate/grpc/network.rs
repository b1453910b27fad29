//! The thread that runs the gRPC connections.
//!
//! A page arrives in hundreds of frames. In a runtime with several threads, almost every frame would wake a thread
//! for a moment. With a single thread for the connection and the code that collects the frames, a lane is woken once,
//! when its page is complete. Encoding runs on other threads and delays no frame.

use std::future::Future;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use crate::error::{IoContext, Result};

/// The thread that runs the gRPC connections. Dropping it ends the thread and all its calls.
pub(super) struct NetworkThread {
    thread: NetworkThreadHandle,
    _alive: oneshot::Sender<()>,
}

/// A handle for running gRPC calls on the [`NetworkThread`].
#[derive(Clone)]
pub(super) struct NetworkThreadHandle(Handle);

impl NetworkThreadHandle {
    /// Runs a closure that needs the reactor of the thread.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.0.enter();
        work()
    }

    /// Runs a call on the thread. Dropping the result ends the call.
    pub fn run<T: Send + 'static>(
        &self,
        call: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(self.0.spawn(call))
    }
}

impl NetworkThread {
    pub fn start() -> Result<Self> {
        let doing = || "cannot start a thread for the network".to_owned();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .doing(doing)?;
        let thread = NetworkThreadHandle(runtime.handle().clone());
        let (alive, is_over) = oneshot::channel();
        std::thread::Builder::new()
            .name("network".to_owned())
            .spawn(move || {
                // No message is ever sent: the wait ends when the sender is dropped.
                let _ = runtime.block_on(is_over);
                crate::sync::shut_down(runtime);
            })
            .doing(doing)?;
        Ok(NetworkThread {
            thread,
            _alive: alive,
        })
    }

    pub fn thread(&self) -> &NetworkThreadHandle {
        &self.thread
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn calls_run_on_its_thread() {
        let network = NetworkThread::start().unwrap();
        let name = network
            .thread()
            .run(async { std::thread::current().name().map(str::to_owned) })
            .await;
        assert_eq!(name.unwrap().as_deref(), Some("network"));
    }

    #[tokio::test]
    async fn dropping_a_call_ends_it_and_dropping_the_network_ends_all() {
        let network = NetworkThread::start().unwrap();
        let (mut dropped, held) = oneshot::channel::<()>();
        let mut call = Box::pin(network.thread().run(async move {
            let _held = held;
            std::future::pending::<()>().await;
        }));
        let waited = tokio::time::timeout(Duration::from_millis(1), &mut call).await;
        assert!(waited.is_err());
        drop(call);
        ended(&mut dropped).await;

        let (mut dropped, held) = oneshot::channel::<()>();
        let _call = network.thread().run(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        drop(network);
        ended(&mut dropped).await;
    }

    /// Waits until the call has ended. Fails after some time instead of waiting forever.
    async fn ended(call: &mut oneshot::Sender<()>) {
        let ended = tokio::time::timeout(Duration::from_secs(60), call.closed());
        ended.await.expect("the call still runs");
    }
}
