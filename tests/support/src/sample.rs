//! Samples of long sweeps. `ELYSIACTL_TEST_WHOLE=1` takes every case.
//!
//! The name of the test is the seed, so a test always takes the same cases, and its variants take different ones.
//! `ELYSIACTL_TEST_SEED` gives other samples.

use std::hash::{DefaultHasher, Hash, Hasher};

pub fn is_whole() -> bool {
    std::env::var_os("ELYSIACTL_TEST_WHOLE").is_some()
}

/// The size of the sample, or that of the whole sweep.
pub fn size<T>(sample: T, whole: T) -> T {
    if is_whole() { whole } else { sample }
}

/// A number below `bound` that follows from the seeds and `case`.
pub fn draw(case: impl Hash, bound: usize) -> usize {
    let (mut hasher, test) = (DefaultHasher::new(), std::thread::current());
    (std::env::var_os("ELYSIACTL_TEST_SEED"), test.name(), case).hash(&mut hasher);
    hasher.finish() as usize % bound
}

/// True for about one in `step` cases.
pub fn is_chosen(case: impl Hash, step: usize) -> bool {
    is_whole() || draw(case, step) == 0
}

/// One of each `step` consecutive cases.
pub fn one_in<T>(step: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    of_row(0, step, cases)
}

/// The same for a row of a table. Any `step` consecutive rows together take every column.
pub fn of_row<T>(
    row: usize,
    step: usize,
    columns: impl IntoIterator<Item = T>,
) -> impl Iterator<Item = T> {
    let step = size(step, 1);
    let numbered = columns.into_iter().enumerate();
    numbered.filter_map(move |(at, it)| ((at + row) % step == draw(at / step, step)).then_some(it))
}

/// Rising numbers from 1 on, for a sweep whose end is not known: all of them, or one in `step`. The first is at most
/// `latest_start`, so that no seed lets a short job finish without an interruption.
pub fn points(step: usize, latest_start: usize) -> impl Iterator<Item = usize> {
    let step = size(step, 1);
    let start = 1 + draw("start", step);
    let early = (start > latest_start).then(|| 1 + draw("early", latest_start));
    early.into_iter().chain((start..).step_by(step))
}
