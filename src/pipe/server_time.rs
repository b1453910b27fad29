//! Carries the time that a server says it has worked on a write from the sink to the engine, past the sinks that wrap it.

use std::cell::Cell;
use std::time::Duration;

tokio::task_local! {
    static STATED: Cell<Duration>;
}

/// Adds the seconds that a reply states. Does nothing outside of [`measure`].
pub(crate) fn add(seconds: f32) {
    let time = Duration::try_from_secs_f32(seconds).unwrap_or_default();
    let _ = STATED.try_with(|sum| sum.set(sum.get().saturating_add(time)));
}

/// Returns the result of `write`, and the sum of the times that the server has stated, if it has stated any.
pub(crate) async fn measure<T>(write: impl Future<Output = T>) -> (T, Option<Duration>) {
    let measured = async {
        (
            write.await,
            Some(STATED.with(Cell::get)).filter(|it| !it.is_zero()),
        )
    };
    STATED.scope(Cell::default(), measured).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_possible_times_within_a_measurement_count() {
        add(9.0);
        let sum = async |all: &[f32]| measure(async { all.iter().copied().for_each(add) }).await.1;
        assert_eq!(sum(&[0.5, 1.5]).await, Some(Duration::from_secs(2)));
        assert_eq!(sum(&[0.0, -1.0, f32::NAN, f32::MAX]).await, None);
    }
}
