//! The budget of the quick tier, and the samples of the thorough tier.

use std::panic::{AssertUnwindSafe, catch_unwind};

use support::program::{World, start};
use support::{budget, sample};

#[test]
fn a_quick_test_fails_when_it_starts_too_many_processes() {
    let world = World::with(0);
    let run = || start(world.command_of("true")).wait().with(0);
    for _ in 0..budget::LIMIT {
        run();
    }
    let has_failed = catch_unwind(AssertUnwindSafe(run)).is_err();
    assert_eq!(has_failed, budget::is_enforced());
}

#[test]
fn a_sample_of_points_starts_early_and_leaves_no_gap_above_its_step() {
    for step in 5..100 {
        let points = Vec::from_iter(sample::points(step, 5).take(4));
        assert!((1..=5).contains(&points[0]), "{points:?}");
        let mut gaps = points.windows(2).map(|it| it[1] - it[0]);
        assert!(gaps.all(|it| (1..=step).contains(&it)), "{points:?}");
    }
}
