//! Measures how long the transfers of this process have been without a byte, for the display and the history.
//!
//! No time-out depends on it. Each kind of link is measured alone, so that the answers of one do not hide the silence
//! of another.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::sync::Mutex;

/// A shorter silence is ordinary, and is not shown.
pub(crate) const NOTABLE_SILENCE: Duration = Duration::from_secs(10);

/// A silence lasts this long beyond its last transfer, so that a retry continues it, even over another link.
const AFTER_TRANSFER: Duration = Duration::from_secs(3);

/// The kinds of links, which can fail apart from each other.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    Rest,
    Grpc,
    Store,
}

static ROUTES: Mutex<[Traffic; 3]> = Mutex::new([Traffic::NONE; 3]);

struct Traffic {
    open: usize,
    /// The time of the last byte, or the start of the first transfer after a rest.
    moved: Option<Instant>,
    /// When the last transfer ended.
    ended: Option<Instant>,
    /// The last notable silence that a byte has ended.
    last_silence: Option<Range<Instant>>,
}

impl Traffic {
    const NONE: Traffic = Traffic {
        open: 0,
        moved: None,
        ended: None,
        last_silence: None,
    };

    fn has_just_ended(&self, now: Instant) -> bool {
        self.ended.is_some_and(|it| now - it < AFTER_TRANSFER)
    }

    /// `None` while nothing is transferred.
    fn silence(&self, now: Instant) -> Option<Duration> {
        let is_busy = self.open > 0 || self.has_just_ended(now);
        if !is_busy {
            return None;
        }
        self.moved.map(|it| now - it)
    }

    /// `earlier` is the silence that the transfer continues, because it follows one that has failed on any link.
    fn begin(&mut self, now: Instant, earlier: Duration) {
        if self.open == 0 {
            self.moved = now.checked_sub(earlier);
        }
        self.open += 1;
    }

    fn note_data(&mut self, now: Instant) {
        if let Some(moved) = self.moved.replace(now)
            && now - moved >= NOTABLE_SILENCE
        {
            self.last_silence = Some(moved..now);
        }
    }

    fn end(&mut self, now: Instant) {
        self.open -= 1;
        self.ended = Some(now);
    }
}

/// A transfer, which is under way until this value is dropped.
pub(crate) struct UnderWay(pub Route);

impl Route {
    pub fn begin_transfer(self) -> UnderWay {
        let earlier = silence_before_failure();
        ROUTES.lock()[self as usize].begin(Instant::now(), earlier);
        UnderWay(self)
    }

    /// Records that a byte was sent or received.
    pub fn note_data(self) {
        ROUTES.lock()[self as usize].note_data(Instant::now());
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        ROUTES.lock()[self.0 as usize].end(Instant::now());
    }
}

/// The longest time for which a link with a transfer under way has been silent.
pub(crate) fn silence() -> Duration {
    longest_silence(|_, _| true)
}

/// The silence that has led to the failure of a transfer just now; zero unless it is notable.
pub(crate) fn silence_before_failure() -> Duration {
    let silence = longest_silence(Traffic::has_just_ended);
    if silence < NOTABLE_SILENCE {
        return Duration::ZERO;
    }
    silence
}

/// The last notable silence of each link that a byte has ended.
pub(crate) fn ended_silences() -> Vec<Range<Instant>> {
    let routes = ROUTES.lock();
    routes
        .iter()
        .filter_map(|it| it.last_silence.clone())
        .collect()
}

fn longest_silence(counts: impl Fn(&Traffic, Instant) -> bool) -> Duration {
    let routes = ROUTES.lock();
    let now = Instant::now();
    let counted = routes.iter().filter(|it| counts(it, now));
    let longest = counted.filter_map(|it| it.silence(now)).max();
    longest.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_lasts_through_a_retry_but_not_through_a_rest() {
        let mut traffic = Traffic::NONE;
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let silence = |it: &Traffic, second| it.silence(at(second)).map(|it| it.as_secs());
        assert_eq!(silence(&traffic, 5), None);
        traffic.begin(at(5), Duration::ZERO);
        traffic.end(at(50));
        traffic.begin(at(51), traffic.silence(at(51)).unwrap());
        assert_eq!(silence(&traffic, 60), Some(55));
        traffic.end(at(60));
        assert_eq!(silence(&traffic, 70), None);
        traffic.begin(at(80), Duration::ZERO);
        assert_eq!(silence(&traffic, 82), Some(2));
    }

    #[test]
    fn only_a_notable_silence_is_remembered_after_its_end() {
        let mut traffic = Traffic::NONE;
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        traffic.begin(at(0), Duration::ZERO);
        traffic.note_data(at(9));
        assert_eq!(traffic.last_silence, None);
        traffic.note_data(at(54));
        traffic.note_data(at(55));
        assert_eq!(traffic.last_silence, Some(at(9)..at(54)));
    }
}
