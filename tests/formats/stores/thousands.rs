//! What the commands cost at a destination with thousands of archives or parts.

use std::time::Instant;

use jiff::{SignedDuration, Timestamp};

use crate::stores::backups::places;
use crate::stores::desk::Desk;
use crate::stores::object_store::StoreFault;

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
            place.add(collection, &started.to_string(), |_, _| {});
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

/// Each open archive holds the list of its parts in memory.
#[test]
#[ignore = "thorough"]
fn archives_with_many_parts_are_opened_one_at_a_time() {
    let desk = Desk::with(1_001);
    let backup = format!(
        "col backup Article --format jsonl -o {}",
        desk.store.file("a").display()
    );
    let archive = desk
        .run(&format!("{backup} --batch-size 1 --part-size 1"))
        .succeeds()
        .path();
    for day in 1..=3 {
        let copy = archive.with_file_name(format!("Article_full_2020010{day}_000000"));
        let mut link = std::process::Command::new("cp");
        assert!(
            link.arg("-Rl")
                .args([&archive, &copy])
                .status()
                .unwrap()
                .success()
        );
    }
    // The newest archive is small, as a differential would be.
    desk.run(&backup).succeeds();

    let late = StoreFault::Late(std::time::Duration::from_millis(100));
    desk.store
        .fail(move |_, path| path.ends_with("/manifest.json").then_some(late));
    desk.run("backups prune --from s3://backups/a --keep-last 1 --dry-run")
        .succeeds();

    let mut reads = desk.store.requests();
    reads.retain(|(method, path)| {
        *method == "GET"
            && ["/manifest.json", "/schema.json"]
                .iter()
                .any(|end| path.ends_with(end))
    });
    let archives = Vec::from_iter(
        reads
            .iter()
            .map(|(_, path)| path.rsplit_once('/').unwrap().0),
    );
    assert!(archives.len() >= 10, "{reads:?}");
    assert!(archives.chunks(2).all(|it| it[0] == it[1]), "{reads:?}");
}
