//! Samples of long sweeps. `ELYSIACTL_TEST_WHOLE=1` takes every case, and prints a line for each, so they can be counted.
//!
//! Only ranges of numbers ([`one_in`], [`points`]) and products of lists ([`table`]) are thinned out. The sample is the
//! same in every run, so an entry of a written list that it left out would never run.
//!
//! The name of the test is the seed, so a test always takes the same cases, and its variants take different ones.
//! `ELYSIACTL_TEST_SEED` gives other samples.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{Range, RangeFrom, RangeInclusive};

pub fn is_whole() -> bool {
    std::env::var_os("ELYSIACTL_TEST_WHOLE").is_some()
}

/// The size of the sample, or that of the whole sweep.
pub fn size<T>(sample: T, whole: T) -> T {
    if is_whole() { whole } else { sample }
}

/// A number below `bound` that follows from the seeds and `case`.
pub fn draw(case: impl Hash, bound: usize) -> usize {
    let mut hasher = DefaultHasher::new();
    let test = std::thread::current();
    (std::env::var_os("ELYSIACTL_TEST_SEED"), test.name(), case).hash(&mut hasher);
    hasher.finish() as usize % bound
}

/// A range of numbered points, such as requests, bytes or seeds. A list is none, so it cannot be thinned out.
pub trait Numbered: Iterator {}

impl<T> Numbered for Range<T> where Self: Iterator {}
impl<T> Numbered for RangeFrom<T> where Self: Iterator {}
impl<T> Numbered for RangeInclusive<T> where Self: Iterator {}

/// One of each `step` consecutive numbers, and at least one.
pub fn one_in<N: Numbered>(step: usize, numbers: N) -> impl Iterator<Item = N::Item> {
    of_row(0, step, numbers)
}

/// The same for one of several sweeps over the same numbers. Any `step` consecutive rows together take every number.
pub fn of_row<N: Numbered>(row: usize, step: usize, numbers: N) -> impl Iterator<Item = N::Item> {
    thin_out(row, step, numbers).inspect(|_| report("a point"))
}

fn thin_out<N: Numbered>(row: usize, step: usize, numbers: N) -> impl Iterator<Item = N::Item> {
    let step = size(step, 1).min(numbers.size_hint().0);
    let numbered = numbers.enumerate();
    numbered.filter_map(move |(at, it)| ((at + row) % step == draw(at / step, step)).then_some(it))
}

/// The product of two lists: every row, with one in `step` of the columns. The step is at most the length of the shorter
/// list, so every row gets a column, and every column gets a row.
pub fn table<R, C: Clone>(
    step: usize,
    rows: impl IntoIterator<Item = R>,
    columns: impl IntoIterator<Item = C>,
) -> Vec<(R, Vec<C>)> {
    let rows = Vec::from_iter(rows);
    let columns = Vec::from_iter(columns);
    let step = size(step, 1).min(rows.len()).min(columns.len());
    assert!(step > 0, "a list is empty");
    (0..rows.len() * columns.len()).for_each(|_| report("a cell"));
    let taken = |row| thin_out(row, step, 0..step).flat_map(|it| (it..columns.len()).step_by(step));
    let with_columns = |(at, row)| (row, taken(at).map(|it| columns[it].clone()).collect());
    rows.into_iter().enumerate().map(with_columns).collect()
}

/// Rising numbers from 1 on, for a sweep whose end is not known: all of them, or one in `step`. The first is at most
/// `latest_start`, so that no seed lets a short job finish without an interruption.
pub fn points(step: usize, latest_start: usize) -> impl Iterator<Item = usize> {
    let step = size(step, 1);
    let start = 1 + draw("start", step);
    let early = (start > latest_start).then(|| 1 + draw("early", latest_start));
    let all = early.into_iter().chain((start..).step_by(step));
    all.inspect(|_| report("a point"))
}

#[expect(clippy::print_stdout, reason = "the test runner captures it")]
fn report(case: &str) {
    if is_whole() {
        println!("the whole sweep takes {case}");
    }
}
