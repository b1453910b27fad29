//! Keeps `cargo test` quick by limiting the processes that one test may start.
//!
//! The budget is a count, because a limit in seconds would fail on a busy machine. It covers what the test's own thread
//! starts through [`crate::program`]. A run that includes ignored tests or other samples has no limit.

use std::cell::Cell;

/// The number of processes that a quick test may start.
pub const LIMIT: usize = 12;

thread_local! {
    static STARTED: Cell<usize> = const { Cell::new(0) };
    static ALLOWED: Cell<usize> = const { Cell::new(LIMIT) };
}

/// Raises the limit of this test. Use it only for a guarantee that no cheaper test can check.
pub fn raise_to(limit: usize) {
    ALLOWED.set(limit);
}

/// False if this run includes the thorough tier, or takes other samples than the usual ones.
pub fn is_enforced() -> bool {
    let has_ignored = std::env::args_os().any(|it| it == "--ignored" || it == "--include-ignored");
    !has_ignored && !crate::sample::is_whole() && std::env::var_os("ELYSIACTL_TEST_SEED").is_none()
}

/// Counts one process, and fails the test if that exceeds its limit.
pub(crate) fn spend() {
    STARTED.set(STARTED.get() + 1);
    assert!(
        STARTED.get() <= ALLOWED.get() || !is_enforced(),
        "a quick test may start {} processes; start fewer, or mark the test with #[ignore = \"thorough\"]",
        ALLOWED.get()
    );
}
