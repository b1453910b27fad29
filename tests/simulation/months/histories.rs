//! Written histories that ended wrongly with earlier releases. Each is a script in the folder `histories`.
//!
//! All rules of the judge apply, and a script adds what its own end must be.

use std::path::{Path, PathBuf};

use elysiactl::api::Connection;

use super::month::play;
use super::vault::entries;
use super::{real_server, report};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulation/months/histories")
}

/// The steps of a script, which are separated by line breaks or semicolons. A comment begins with `#`.
fn steps_in(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|it| !it.starts_with('#'));
    let steps = lines.flat_map(|it| it.split(';')).map(str::trim);
    steps
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Plays the histories whose names start with `prefix`. `ELYSIACTL_TEST_SCRIPT` narrows them down by a part of the name.
fn assert_all_end_right(prefix: &str, real: Option<&Connection>) {
    let only = std::env::var("ELYSIACTL_TEST_SCRIPT").unwrap_or_default();
    let name = |path: &PathBuf| path.file_stem().unwrap().to_string_lossy().into_owned();
    let mut files = entries(&folder());
    files.retain(|it| name(it).starts_with(prefix));
    assert!(!files.is_empty(), "no history starts with `{prefix}`");
    files.sort();
    files.retain(|file| {
        name(file).contains(&only)
            && !ends_right(&name(file), &std::fs::read_to_string(file).unwrap(), real)
    });
    assert!(
        files.is_empty(),
        "failed: {:?}",
        Vec::from_iter(files.iter().map(name))
    );
}

fn ends_right(name: &str, text: &str, real: Option<&Connection>) -> bool {
    let script = steps_in(text);
    let played = play(&script, real).map_err(|failure| report(script, failure, real));
    match &played {
        Ok(transcript) => println!("history {name}: passed\n{transcript}"),
        Err(report) => println!("history {name}: {report}"),
    }
    played.is_ok()
}

#[test]
#[ignore = "thorough"]
fn repairs_of_inactive_tenants_are_saved_or_reported() {
    assert_all_end_right("repair", None);
}

#[test]
#[ignore = "thorough"]
fn going_back_in_time_returns_a_whole_point_and_leaves_no_trace() {
    assert_all_end_right("past", None);
}

#[test]
#[ignore = "thorough"]
fn a_customer_in_two_collections_returns_whole() {
    assert_all_end_right("customer", None);
}

#[test]
#[ignore = "thorough"]
fn a_killed_backup_does_not_block_one_that_treats_inactive_tenants_otherwise() {
    assert_all_end_right("cron", None);
}

#[test]
#[ignore = "thorough"]
fn status_judges_whole_restore_points() {
    assert_all_end_right("status", None);
}

#[test]
#[ignore = "thorough"]
fn a_restore_beside_an_unfinished_backup_or_after_a_deletion_is_saved() {
    assert_all_end_right("holder", None);
}

#[test]
#[ignore = "thorough"]
fn the_repair_of_a_loss_leaves_no_damaged_tenant_unnamed() {
    assert_all_end_right("loss", None);
}

#[test]
#[ignore = "needs a real server at ELYSIACTL_TEST_URL"]
fn on_a_real_server_every_history_ends_right() {
    assert_all_end_right("", Some(&real_server()));
}
