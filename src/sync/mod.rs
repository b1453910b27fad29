//! Locks that stay usable after a panic, the thread that renews a lease, the turns of collections to write, and the end
//! of a runtime.
//!
//! After a panic under a lock, the standard library returns an error from every later lock call. In this program the
//! data under a lock is consistent after each statement, so later callers can continue. The thread that panicked
//! reports the panic.

mod heartbeat;
mod runtime;
pub(crate) mod turns;

use std::sync::{MutexGuard, PoisonError, RwLockReadGuard, RwLockWriteGuard};

use futures_util::future::BoxFuture;

pub(crate) use heartbeat::Heartbeat;
pub(crate) use runtime::shut_down;

/// Hides the type of a future that many others await. The compiler would prove again for each caller that it can move
/// between threads, which takes much of the time of a build.
pub(crate) fn erased<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(future)
}

/// Like [`std::sync::Mutex`].
#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(std::sync::Mutex<T>);

impl<T> Mutex<T> {
    /// A mutex around `value`.
    pub const fn new(value: T) -> Self {
        Mutex(std::sync::Mutex::new(value))
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Waits for the lock.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Like [`std::sync::RwLock`].
#[derive(Debug, Default)]
pub struct RwLock<T: ?Sized>(std::sync::RwLock<T>);

impl<T> RwLock<T> {
    /// A lock around `value`.
    pub const fn new(value: T) -> Self {
        RwLock(std::sync::RwLock::new(value))
    }
}

impl<T: ?Sized> RwLock<T> {
    /// Waits for shared access.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for exclusive access.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_usable_after_its_holder_panicked() {
        let mutex = Mutex::new(1);
        let lock = RwLock::new(1);
        std::thread::scope(|scope| {
            let panicking = scope.spawn(|| {
                let mut one = mutex.lock();
                let mut two = lock.write();
                *one = 2;
                *two = 2;
                panic!("with both locks held");
            });
            assert!(panicking.join().is_err());
        });
        assert_eq!(*mutex.lock(), 2);
        // Each guard is dropped at the end of its statement; otherwise the next line would wait forever.
        assert_eq!(*lock.read(), 2);
        assert_eq!(*lock.write(), 2);
    }
}
