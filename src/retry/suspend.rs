//! Notices that the process has not run for a while: it was stopped, or its machine was paused.
//!
//! Its connections are dead afterwards, and the time limit of retries may have passed without a single attempt.

use std::time::{Duration, Instant};

use crate::sync::Mutex;

const TICK: Duration = Duration::from_secs(1);
/// A longer time between two ticks was a suspend.
const GAP: Duration = Duration::from_secs(5);

struct Watch {
    tick: Instant,
    awake_since: Option<Instant>,
}

static WATCH: Mutex<Option<Watch>> = Mutex::new(None);

/// Starts the thread that notices suspends, unless it runs already.
pub(crate) fn watch_for_suspends() -> std::io::Result<()> {
    let mut watch = WATCH.lock();
    if watch.is_none() {
        std::thread::Builder::new()
            .name("clock".to_owned())
            .spawn(|| {
                loop {
                    awake_since();
                    std::thread::sleep(TICK);
                }
            })?;
        let tick = Instant::now();
        *watch = Some(Watch {
            tick,
            awake_since: None,
        });
    }
    Ok(())
}

/// The end of the last suspend, if one was noticed. Counts as a tick, because the caller may wake up first.
pub(super) fn awake_since() -> Option<Instant> {
    let mut watch = WATCH.lock();
    let watch = watch.as_mut()?;
    let now = Instant::now();
    if now - std::mem::replace(&mut watch.tick, now) > GAP {
        watch.awake_since = Some(now);
    }
    watch.awake_since
}
