//! The budget of the quick tier, and the samples of the thorough tier.

use std::panic::{AssertUnwindSafe, catch_unwind};

use support::program::{World, start};
use support::{budget, sample};

#[test]
fn a_quick_test_fails_when_it_starts_too_many_processes() {
    let world = World::with_objects(0);
    let run = || start(world.command_of("true")).wait().succeeds();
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

#[test]
fn a_sample_of_a_product_has_every_entry_of_both_lists() {
    for (rows, columns) in (1..8).flat_map(|rows| (1..8).map(move |columns| (rows, columns))) {
        for step in 1..10 {
            let table = sample::table(step, 0..rows, 0..columns);
            assert!(table.iter().map(|(row, _)| *row).eq(0..rows), "{table:?}");
            assert!(
                table.iter().all(|(_, taken)| !taken.is_empty()),
                "{table:?}"
            );
            let is_taken = |column| table.iter().any(|(_, taken)| taken.contains(&column));
            assert!((0..columns).all(is_taken), "{table:?}");
        }
    }
}

#[test]
fn a_sample_of_a_short_range_is_not_empty() {
    for step in 1..20 {
        assert!(sample::one_in(step, 2..4).count() > 0);
    }
}
