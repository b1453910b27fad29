//! How long the commands take at a destination with thousands of archives.

use std::time::Instant;

use jiff::{SignedDuration, Timestamp};

use crate::stores::backups::places;
use crate::stores::desk::Desk;

/// Prints the times; `cargo test --test formats -- --ignored --nocapture thousands`.
#[test]
#[ignore = "a measurement"]
#[expect(clippy::print_stdout, reason = "the times are the result")]
fn thousands_of_archives() {
    let desk = Desk::with(100);
    for (place, count) in places(&desk).into_iter().zip([5_000, 1_000]) {
        let start: Timestamp = "2016-01-01T02:00:00Z".parse().unwrap();
        for night in 0..count {
            let started = start + SignedDuration::from_hours(12 * night);
            let collection = ["Article", "Author"][night as usize % 2];
            place.add((collection, &started.to_string()), |_, _| {});
        }
        let from = place.address;
        for words in [
            &format!("backups ls --from {from}"),
            &format!("backups ls --from {from}"),
            &format!("backups prune --from {from} --keep-last 5 --dry-run"),
            &format!("backups check --from {from}"),
            &format!("col backup Article -o {from} --format jsonl"),
            &format!("backups show latest:Article --from {from}"),
            &format!("backups prune --from {from} --keep-last 5 --force"),
        ] {
            desk.store.requests();
            let began = Instant::now();
            let ended = desk.run(words);
            println!(
                "{:6.2} s, exit code {:?}, {} requests: {words}",
                began.elapsed().as_secs_f64(),
                ended.code,
                desk.store.requests().len()
            );
        }
    }
}
