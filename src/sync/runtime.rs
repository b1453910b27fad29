//! Ends a runtime without detaching a thread that is about to end.
//!
//! Dropping the handle of a thread detaches it. In glibc, `pthread_detach` reads the thread's memory after it has
//! allowed the thread to free it (bug 19951), so the process can crash if the thread ends at that moment.
//! `Runtime::shutdown_background` wakes its threads and then detaches them, and `clippy.toml` forbids it.

use std::time::Duration;

use tokio::runtime::Runtime;

/// A thread that takes longer is stuck in a call such as a DNS lookup, and is left behind.
const PATIENCE: Duration = Duration::from_millis(200);

/// Drops the tasks of the runtime and joins its threads. It may be called within a task of another runtime.
pub(crate) fn shut_down(runtime: Runtime) {
    let mut runtime = Some(runtime);
    std::thread::scope(|scope| {
        // A task must not wait for a runtime, but it may wait for a thread that does.
        let end = || runtime.take().map(|it| it.shutdown_timeout(PATIENCE));
        if let Ok(thread) = std::thread::Builder::new().spawn_scoped(scope, end) {
            let _ = thread.join();
        }
    });
    if let Some(runtime) = runtime {
        #[allow(clippy::disallowed_methods, reason = "no thread could be started")]
        runtime.shutdown_background();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[tokio::test]
    async fn a_task_can_end_another_runtime_and_drops_its_tasks() {
        struct Dropped(Arc<AtomicBool>);
        impl Drop for Dropped {
            fn drop(&mut self) {
                self.0.store(true, Ordering::SeqCst);
            }
        }
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let runtime = runtime.unwrap();
        let is_dropped = Arc::<AtomicBool>::default();
        let held = Dropped(is_dropped.clone());
        runtime.spawn(async move { drop(held) });
        super::shut_down(runtime);
        assert!(is_dropped.load(Ordering::SeqCst));
    }
}
